"""Every program and library follows every source of the proxy, and sends nothing past it."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

PROXY = "socks5://127.0.0.1:9050"
OTHER = "socks5://127.0.0.1:9051"
NAMESPACE = ["unshare", "--map-root-user", "--net"]
READER = "--descriptor descriptor.json --secret-file client-1/secret"
PYTHON = """
import asyncio, sys, zipnet
kind, proxy = sys.argv[1], sys.argv[3] if sys.argv[2:] else None
secret = open("client-1/secret").read().strip()
config = zipnet.Config.from_descriptor("descriptor.json", secret=secret, proxy=proxy)
asyncio.run(getattr(zipnet, kind)(config).connect())
"""

PROGRAMS = {
    "join": "zipnet join descriptor.json --fingerprint FINGERPRINT --state-dir client-1",
    "tail": f"zipnet tail {READER}",
    "download": "zipnet tail --descriptor descriptor.json --offline --archive http://archive.example",
    "archive": f"zipnet archive files {READER}",
    "statement": f"zipnet descriptor publish statement.json {READER} --force",
    "deployment": "zipnet deployment publish . --secret-file client-1/secret --force",
    "client": "zipnet-client --config client.env",
    "rust-variables": "examples/chat descriptor.json client-1/secret",
    "rust-environment": "env ZIPNET_CONFIG=client.env examples/publish",
    "python-publisher": "PYTHON Publisher",
    "python-reader": "PYTHON Reader",
}
WITHOUT_FLAG = {"rust-variables", "rust-environment"}
# These get their secret as text, or need none.
WITHOUT_FOLDER = {"download", "python-publisher", "python-reader"}

# What the sources say, and whether the program then uses the proxy, stops, or connects directly.
CASES = [
    ({"flag": PROXY}, "proxy"),
    ({"ZIPNET_PROXY": PROXY}, "proxy"),
    ({"all_proxy": "socks5h://localhost:9050"}, "proxy"),
    ({"ALL_PROXY": PROXY, "no_proxy": "*"}, "proxy"),
    ({"stored": PROXY, "XDG_STATE_HOME": "state"}, "proxy"),
    ({"settings": PROXY}, "proxy"),
    ({"folder": PROXY}, "proxy"),
    ({"flag": PROXY, "stored": OTHER, "all_proxy": "socks4://127.0.0.1:9051"}, "proxy"),
    ({"ZIPNET_PROXY": PROXY, "all_proxy": OTHER}, "stops"),
    ({"all_proxy": PROXY, "stored": OTHER}, "stops"),
    ({"ZIPNET_PROXY": PROXY, "settings": OTHER}, "stops"),
    ({"ZIPNET_PROXY": "none", "stored": PROXY}, "stops"),
    ({"all_proxy": "socks4://127.0.0.1:9050"}, "stops"),
    ({"stored": ""}, "stops"),
    # These also show that the capture sees each program's packets.
    ({"ZIPNET_PROXY": "none", "all_proxy": PROXY}, "direct"),
    ({"flag": "none", "stored": PROXY, "all_proxy": PROXY}, "direct"),
]


def rows():
    for program in PROGRAMS:
        for sources, expected in CASES:
            lacks_flag = "flag" in sources and program in WITHOUT_FLAG
            lacks_folder = sources.keys() & {"settings", "folder"} and program in WITHOUT_FOLDER
            if not lacks_flag and not lacks_folder:
                name = "-".join([program, *sources, expected])
                yield pytest.param(program, sources, expected, id=name)


@pytest.fixture(scope="module")
def group(binaries: Path, tmp_path_factory: pytest.TempPathFactory):
    """A deployment with names and IP addresses, in which a statement waits to be published."""
    if not shutil.which("ip") or subprocess.call([*NAMESPACE, "true"]):
        pytest.skip("\nleft out: the capture needs iproute2 and network namespaces")

    def zipnet(arguments):
        command = [binaries / "zipnet", *arguments.split()]
        return subprocess.check_output(command, cwd=folder, text=True)

    folder = tmp_path_factory.mktemp("proxy")
    nodes = "--servers 192.0.2.1:443,b.example:443,c.example:443 --aggregators d.example:443"
    zipnet(f"init group --instance acme.test --clients 3 {nodes}")
    zipnet("deployment add group server e.example:443")
    folder /= "group"
    shutil.copy(next(folder.glob("statements/*.json")), folder / "statement.json")
    client = "ZIPNET_DESCRIPTOR=descriptor.json\nZIPNET_SECRET_FILE=client-1/secret\n"
    (folder / "client.env").write_text(client)
    return folder, re.findall(r"\b[0-9a-f]{64}\b", zipnet("descriptor show descriptor.json"))[0]


@pytest.mark.parametrize(("program", "sources", "expected"), list(rows()))
def test_no_packet_passes_the_proxy(binaries, group, tmp_path, program, sources, expected):
    folder = shutil.copytree(group[0], tmp_path / "group")
    environment = {"HOME": str(tmp_path), "PATH": f"{binaries}:{os.environ['PATH']}:/usr/sbin"}
    words = {"FINGERPRINT": [group[1]], "PYTHON": [sys.executable, "-c", PYTHON]}
    words |= {name: [str(binaries / name)] for name in ("examples/chat", "examples/publish")}
    command = [part for word in PROGRAMS[program].split() for part in words.get(word, [word])]
    for source, value in sources.items():
        if source == "flag":
            command += ["--proxy", value]
        elif source == "stored":
            (tmp_path / ".local/state").mkdir(parents=True)
            (tmp_path / ".local/state/zipnet-proxy").write_text(value)
        elif source == "settings":
            path = folder / "client-1/node.env"
            path.write_text(f"{path.read_text()}ZIPNET_PROXY={value}\n")
        elif source == "folder":
            (folder / "client-1/proxy").write_text(value)
        else:
            environment[source] = value

    capture = [*NAMESPACE, sys.executable, Path(__file__).with_name("capture.py"), *command]
    ran = subprocess.run(capture, cwd=folder, env=environment, capture_output=True, text=True)
    assert ran.returncode == 0, ran.stderr
    seen = json.loads(ran.stdout)

    assert bool(seen["direct"]) == (expected == "direct"), (seen, ran.stderr)
    assert bool(seen["requests"]) == (expected == "proxy"), (seen, ran.stderr)
    assert all(len(password) == 64 for password, _ in seen["requests"]), "Tor would share a circuit"
    if expected == "stops":
        assert seen["code"] not in (None, 0)
        assert "Nothing was sent" in " ".join(ran.stderr.split())
