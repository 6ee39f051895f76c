"""The library and both chat examples on the output of `zipnet init`, which has an allow-list."""

import contextlib
import ipaddress
import itertools
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from subprocess import DEVNULL, PIPE

import pytest

import zipnet

ROOT = Path(__file__).parents[1]
FIXTURE_SERVER = "77e799b7951fae6582536c9cd6da9b99ff8d47aa84edb52d8aaee25991f7b4dd"


def reserved_addresses() -> Iterator[str]:
    """Addresses for UDP and TCP that no other socket takes while nothing listens there.

    The host contains the process id, and the ports are below those that Linux picks.
    """
    host = str(ipaddress.IPv4Address("127.64.0.0") + os.getpid())
    for port in range(5_000, 32_768):
        try:
            # Only a service that listens on all addresses can hold the port.
            for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
                with socket.socket(type=kind) as probe:
                    probe.bind((host, port))
        except OSError:
            continue
        yield f"{host}:{port}"


@pytest.fixture(scope="module")
def deployment(binaries, tmp_path_factory):
    folder = tmp_path_factory.mktemp("init") / "acme"
    addresses = list(itertools.islice(reserved_addresses(), 4))
    init = [binaries / "zipnet", "init", folder, "--instance=acme.test", "--clients=4"]
    init += ["--servers", ",".join(addresses[:3]), "--aggregators", addresses[3]]
    # Only client-1 and the client of one test run at a time.
    init += ["--max-absent=2"]
    subprocess.run(init, check=True, capture_output=True)
    with contextlib.ExitStack() as nodes:
        for name in ["server-1", "server-2", "server-3", "aggregator-1", "client-1"]:
            command = [binaries / f"zipnet-{name[:-2]}", "--config", "node.env"]
            node = subprocess.Popen(command, cwd=folder / name, stdout=DEVNULL, stderr=DEVNULL)
            nodes.callback(nodes.enter_context(node).kill)
        yield folder


async def test_a_publisher_and_a_reader_share_a_configuration(deployment, tmp_path):
    secret = (deployment / "client-2/secret").read_text()
    config = zipnet.Config.from_descriptor(
        deployment / "descriptor.json",
        secret=secret,
        state_dir=tmp_path,
        connect_timeout=120,
        send_delay=1,
    )
    async with zipnet.Reader(config) as reader, zipnet.Publisher(config) as publisher:
        delivery = await (await publisher.send("hello", within=120))
        assert delivery.outcome is zipnet.Outcome.LANDED
        while not (broadcast := await anext(reader)).messages:
            pass
        assert broadcast.messages[0].data == b"hello"
        await publisher.linger()


@pytest.mark.parametrize(("language", "client"), [("python", "client-3"), ("rust", "client-4")])
def test_the_chat_takes_a_secret(language, client, deployment, binaries, tmp_path):
    python = [sys.executable, ROOT / "examples/chat.py"]
    command = python if language == "python" else [binaries / "examples/chat"]
    command += [deployment / "descriptor.json", deployment / client / "secret"]
    with subprocess.Popen(
        command, stdin=PIPE, stdout=PIPE, text=True, env={"HOME": tmp_path}
    ) as chat:
        try:
            # A round is lost if it still counts on the client of the previous test.
            print(f"from {language}\n" * 3, end="", file=chat.stdin, flush=True)
            assert any(f"from {language}" in line for line in chat.stdout)
        finally:
            chat.kill()


async def test_an_archive_of_format_1_is_read_offline():
    config = zipnet.Config(
        "test.publisher", servers=[FIXTURE_SERVER], archives=[ROOT / "../tests/fixtures/archive-1"]
    )
    async with zipnet.Reader(config, offline=True) as reader:
        assert [(it.round, it.confirmed) async for it in reader] == [
            (r, True) for r in (1023, 1024, 1025)
        ]
