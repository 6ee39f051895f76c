"""An instance from `zipnet init` with its generated settings, and its members."""

import itertools
import json
import os
import shutil
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .site import NODES_NAME, Site

# These clients run beside the nodes, so that rounds go on without any member.
DAEMONS = 2
LISTENERS = ["server-1", "server-2", "server-3", "aggregator-1"]
NODES = [*LISTENERS, "client-1", "client-2"]
FAST = "--round-period 1s --send-delay 0"

_ports = itertools.count(4100)
_opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def until(what: str, is_done: Callable[[], object], seconds: float = 90) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        assert time.monotonic() < deadline, f"waited in vain until {what}; see out/networks"
        time.sleep(0.1)


def start(log: Path, command: str, **variables: str) -> "subprocess.Popen[bytes]":
    environment = {"PATH": os.environ["PATH"], "HOME": str(log.resolve().with_suffix(".home")), **variables}
    with log.open("ab") as errors, log.with_suffix(".out").open("ab") as output:
        return subprocess.Popen(
            command, shell=True, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=errors
        )


def listens(port: int, prefix: str = "") -> bool:
    """Whether a program accepts TCP connections on this port, beside the nodes or at the site with this prefix."""
    return bool(subprocess.check_output(f"{prefix} ss --no-header --listening --tcp sport {port}", shell=True))


def get(url: str) -> str:
    with _opener.open(url, timeout=20) as response:
        return str(response.read().decode())


class Instance:
    def __init__(
        self, name: str, members: int, flags: str = "", fold_deadline: str = "", *, port: int | None = None
    ) -> None:
        """With a `port`, each server and the aggregator listens on it, at a site of its own."""
        self.folder = Path(name)
        self.descriptor = self.folder / "descriptor.json"
        if port is None:
            self.sites = {}
            self.ports = [next(_ports) for _ in LISTENERS]
            addresses = [f"{NODES_NAME}:{port}" for port in self.ports]
        else:
            self.sites = {node: Site() for node in LISTENERS}
            self.ports = [port for _ in LISTENERS]
            addresses = [f"{site.address}:{port}" for site in self.sites.values()]
        self.aggregator_port = self.ports[-1]

        *servers, aggregator = addresses
        subprocess.run(
            f"zipnet init {name} --instance {name}.test --servers {','.join(servers)} --aggregators {aggregator} "
            f"--clients {DAEMONS + members} --min-participants {DAEMONS} --max-absent {members} {flags}",
            shell=True,
            check=True,
            capture_output=True,
        )

        shown = subprocess.check_output(["zipnet", "descriptor", "show", self.descriptor, "--format", "json"])
        self.fingerprint = json.loads(shown)["fingerprint"]

        self.fold_deadline = fold_deadline
        self.nodes = [self.start_node(node) for node in NODES]
        tail = f"exec zipnet tail --descriptor {self.descriptor} --format json"
        start(self.folder / "reader.log", tail, ZIPNET_SECRET_FILE=str(self.folder / "server-1/secret"))
        until("a round has finished", self.participants)

    def start_node(self, node: str) -> "subprocess.Popen[bytes]":
        role = node.split("-")[0]
        variables = {"ZIPNET_FOLD_DEADLINE": self.fold_deadline} if role == "aggregator" else {}
        prefix = self.sites[node].prefix if node in self.sites else ""
        command = f"cd {self.folder / node} && exec {prefix} zipnet-{role} --config node.env"
        return start(self.folder / f"{node}.log", command, **variables)

    def setting(self, node: str, name: str) -> str:
        lines = (self.folder / node / "node.env").read_text().splitlines()
        (value,) = [line.removeprefix(f"{name}=") for line in lines if line.startswith(f"{name}=")]
        return value

    def rounds(self) -> dict[int, int]:
        """The number of each confirmed round so far, and how many clients took part in it."""
        lines = (self.folder / "reader.out").read_text().split("\n")[:-1]
        records = [record for record in map(json.loads, lines) if record.get("confirmed")]
        return {record["round"]: record["participants"] for record in records}

    def participants(self) -> list[int]:
        return list(self.rounds().values())


class Member:
    """`zipnet join` at a site, and the requests that its page makes."""

    def __init__(self, instance: Instance, number: int, site: Site, **variables: str) -> None:
        self.instance = instance
        self.site = site
        self.folder = instance.folder / f"member-{number}"
        self.log = self.folder.with_suffix(".log")
        self.folder.mkdir(mode=0o700)
        shutil.copy(instance.folder / f"client-{DAEMONS + number}" / "secret", self.folder)
        self.start(**variables)

    def start(self, **variables: str) -> None:
        trusted = f"{self.instance.descriptor} --fingerprint {self.instance.fingerprint}"
        command = f"exec {self.site.prefix} zipnet join {trusted} --state-dir {self.folder}"
        self.process = start(self.log, command, **variables)
        until("join serves its page", (self.folder / "page-address").exists)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()

    def page(self) -> Any:
        return json.loads(self._request("state/0"))

    def headline(self) -> str:
        """The state at the top of the page, and its advice."""
        page = self.page()
        return f"{page['title']} {page['advice']}"

    def messages(self) -> list[str]:
        return [entry["text"] for entry in self.page()["entries"] if entry["kind"] == "message"]

    def send(self, text: str) -> None:
        self._request("own", "--data-binary", text)

    def await_route(self, words: str) -> None:
        until(f"{self.folder} is connected {words}", lambda: words in self.page()["route"])

    def await_round(self) -> None:
        until(f"{self.folder} takes part", lambda: self.page()["phase"] == "taking-part")

    def await_message(self, text: str, seconds: float = 90) -> None:
        until(f"{self.folder} lists {text!r}", lambda: text in self.messages(), seconds)

    def _request(self, path: str, *options: str) -> bytes:
        page, token = (self.folder / "page-address").read_text().strip().split("#")
        curl = ["curl", "--silent", "--fail", "--noproxy", "*", "--header", f"Authorization: Bearer {token}"]
        return subprocess.check_output([*self.site.prefix.split(), *curl, *options, f"{page}api/{path}"])
