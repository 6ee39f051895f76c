"""One `zipnet local` per layout. BIN names the folder with the binaries and examples/chat."""

import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

import zipnet

# Background jobs start with SIGINT ignored, and the programs under test would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.fixture(scope="session", autouse=True)
def without_proxy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """The instances are on this machine, whatever proxy the shell or the account has."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ZIPNET_PROXY", "none")
        patch.setenv("HOME", str(tmp_path_factory.mktemp("home")))
        patch.delenv("XDG_STATE_HOME", raising=False)
        yield


@pytest.fixture(scope="session")
def binaries() -> Path:
    return Path(os.environ.get("BIN", Path(__file__).parents[3] / "target/debug"))


@contextlib.contextmanager
def local_instance(binaries: Path, folder: Path, *flags: str) -> Iterator[Path]:
    """Run `zipnet local` without demo messages, which could collide, and give its descriptor."""
    log = folder / "output.txt"
    command = [binaries / "zipnet", "local", "--clients=2", "--period=1s", "--keep", folder / "run"]
    command.extend(["--silent", *flags])
    with log.open("w") as out, subprocess.Popen(command, stdout=out, stderr=out) as local:
        try:
            deadline = time.monotonic() + 120
            while not (line := re.search(r"^descriptor: (.+)\n", log.read_text(), re.MULTILINE)):
                assert local.poll() is None, log.read_text()
                assert time.monotonic() < deadline, log.read_text()
                time.sleep(0.1)
            yield Path(line[1])
        finally:
            local.send_signal(signal.SIGINT)


@pytest.fixture(scope="session")
def descriptor(binaries: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with local_instance(binaries, tmp_path_factory.mktemp("local"), "--layout=slots") as path:
        yield path


@pytest.fixture
def coded_config(binaries: Path, tmp_path: Path) -> Iterator[zipnet.Config]:
    with local_instance(binaries, tmp_path) as path:
        yield zipnet.Config.from_descriptor(path, connect_timeout=60)


@pytest.fixture
def config(descriptor: Path) -> zipnet.Config:
    return zipnet.Config.from_descriptor(descriptor, connect_timeout=60)
