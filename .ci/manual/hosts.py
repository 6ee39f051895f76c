"""A machine with the package installed: a folder, a loopback address, a service manager and a shell."""

import asyncio
import contextlib
import os
import shlex
import signal
import sys
from asyncio.subprocess import DEVNULL, PIPE, STDOUT
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

from . import Failure
from .layout import Layout
from .systemd import TIMING, Systemd

# This only ends a hang.
COMMAND_SECONDS = 330
QUESTIONS_MAX = 8


@dataclass
class Host:
    layout: Layout
    systemd: Systemd
    definitions: str

    async def run(self, command: str, variables: dict[str, str], folder: Path) -> tuple[int, str]:
        """Runs a command in a new shell, and returns its exit code and output."""
        layout = self.layout
        script = "\n".join([layout.paths(self.definitions), layout.addresses(layout.paths(command))])
        environment = {
            "PATH": f"{layout.root}/bin:{layout.binaries}:{os.defpath}",
            "HOSTNAME": layout.network.address(layout.host),
            "DESTDIR": str(layout.root),
            "HOME": str(layout.path("/root/")),
        }
        # At a terminal, the operator agrees to what `apply` asks.
        keyboard, terminal = os.openpty()
        os.write(keyboard, b"yes\n" * QUESTIONS_MAX)
        shell = await asyncio.create_subprocess_exec(
            *("bash", "--norc", "-euo", "pipefail", "-c", script),
            env=variables | environment,
            cwd=folder,
            stdin=terminal if "deployment apply " in command else DEVNULL,
            stdout=PIPE,
            stderr=STDOUT,
            start_new_session=True,
        )
        try:
            async with asyncio.timeout(COMMAND_SECONDS):
                output, _ = await shell.communicate()
        except TimeoutError:
            raise Failure(f"{layout.host}$ {command}\ndid not end within {COMMAND_SECONDS} s") from None
        finally:
            os.close(keyboard)
            os.close(terminal)
            if shell.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(shell.pid, signal.SIGKILL)
                await shell.wait()
        return await shell.wait(), output.decode(errors="replace")


@contextlib.asynccontextmanager
async def boot(layout: Layout, definitions: str, journals: Path, has_default_timing: bool) -> AsyncIterator[Host]:
    for folder in ("/etc/zipnet", "/var/lib", "/run/", "/root/"):
        layout.path(folder).mkdir(0o700, parents=True)
    relay = [sys.executable, "-IS", str(Path(__file__).with_name("relay.py")), layout.paths("/run/systemd")]
    (layout.root / "bin").mkdir()
    for tool in ("systemctl", "journalctl"):
        stand_in = layout.root / "bin" / tool
        stand_in.write_text(f'#!/bin/sh\nexec {shlex.join(relay)} {tool} "$@"\n')
        stand_in.chmod(0o700)
    systemd = Systemd(layout, journals, {} if has_default_timing else TIMING)
    try:
        async with await asyncio.start_unix_server(systemd.serve, layout.path("/run/systemd")):
            yield Host(layout, systemd, definitions)
    finally:
        await systemd.power_off()
