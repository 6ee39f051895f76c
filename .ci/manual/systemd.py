"""A stand-in for the service manager of one host. It applies no sandbox, and restarts nothing by itself."""

import asyncio
import fnmatch
import shlex
import shutil
import signal
import socket
from asyncio.subprocess import DEVNULL, STDOUT, Process
from pathlib import Path

from . import Failure, units
from .layout import Layout

# Shorter than the defaults, to save time. An environment file overrides them.
TIMING = {
    "zipnet-server": {"ZIPNET_ROUND_PERIOD": "1s", "ZIPNET_ANNOUNCE_INTERVAL": "3s"},
}
# Nodes end even if the runner is killed.
TIED_TO_RUNNER = ("setpriv", "--pdeathsig", "KILL")
START_SECONDS = 90


class Systemd:
    def __init__(self, layout: Layout, journals: Path, timing: dict[str, dict[str, str]]) -> None:
        self.layout = layout
        self.journals = journals
        self.timing = timing
        self.processes: dict[str, Process] = {}
        # The environment of each unit at its last start.
        self.started_with: dict[str, dict[str, str]] = {}

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answers one call of relay.py."""
        try:
            code, text = 0, await self._call((await reader.readline()).decode().rstrip("\n").split("\0"))
        except (Failure, OSError) as error:
            code, text = 1, f"{error}\n"
        writer.write(bytes([code]) + text.encode())
        writer.close()

    async def _call(self, arguments: list[str]) -> str:
        match arguments:
            case ["systemctl", "start", unit] | ["systemctl", "enable", "--now", unit]:
                await self._start(unit)
            case ["systemctl", "stop", unit] | ["systemctl", "disable", "--now", unit]:
                await self._stop(unit)
            case ["systemctl", "restart", unit]:
                await self._stop(unit)
                await self._start(unit)
            case ["systemctl", "kill", "--signal=KILL", unit]:
                await _kill(self.processes.pop(unit))
            case ["systemctl", "--user", "enable", "--now", path]:
                await self._start_for_user(Path(path).name)
            case ["systemctl", "--user", "stop", pattern] | ["systemctl", "--user", "disable", "--now", pattern]:
                await self._stop_for_user(pattern)
            case ["systemctl", "--user", "restart", pattern]:
                for unit in await self._stop_for_user(pattern):
                    await self._start_for_user(unit)
            case ["systemctl", "daemon-reload"] | ["systemctl", "--user", "daemon-reload"]:
                pass
            case ["journalctl", "-u", unit]:
                return self._journal(unit).read_text(encoding="utf-8")
            case _:
                raise Failure(f"the stand-in does not support: {' '.join(arguments)}")
        return ""

    def running(self) -> list[str]:
        """The units that run. Fails if one has ended with an error."""
        for name, process in self.processes.items():
            if process.returncode:
                raise Failure(f"{name} on {self.layout.host} ended with code {process.returncode}")
        return [name for name, process in self.processes.items() if process.returncode is None]

    def user_command(self, name: str) -> list[str]:
        """The command line of a unit that `zipnet join` has written."""
        text = self.layout.path(f"/root/.config/systemd/user/{name}").read_text(encoding="utf-8")
        return shlex.split(units.Unit(units.assignments(text)).one("ExecStart").removeprefix(":"))

    async def power_off(self) -> None:
        while self.processes:
            await _kill(self.processes.popitem()[1])

    async def _start(self, name: str) -> None:
        if name in self.running():
            return
        unit = units.load(name)
        for drop_in in self.layout.path(f"/etc/systemd/system/{name}.service.d/").glob("*.conf"):
            unit.settings += units.assignments(
                drop_in.read_text(encoding="utf-8").replace("%i", name.partition("@")[2])
            )
        self._create_state_directory(unit)
        self.started_with[name] = self._environment(name, unit)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, self._journal(name).open("a") as journal:
            address = self.layout.path("/run/notify")
            address.unlink(missing_ok=True)
            notify.bind(str(address))
            notify.setblocking(False)
            process = self.processes[name] = await asyncio.create_subprocess_exec(
                *TIED_TO_RUNNER,
                self.layout.path(unit.one("ExecStart")),
                env=self.started_with[name] | {"NOTIFY_SOCKET": str(address)},
                stdin=DEVNULL,
                stdout=journal,
                stderr=STDOUT,
                umask=int(unit.one("UMask"), 8),
                start_new_session=True,
            )
            ready, ended = asyncio.create_task(_ready(notify)), asyncio.create_task(process.wait())
            done, pending = await asyncio.wait([ready, ended], timeout=START_SECONDS, return_when="FIRST_COMPLETED")
            for task in pending:
                task.cancel()
            await asyncio.gather(*pending, return_exceptions=True)
        if ready not in done:
            raise Failure(f"{name} did not start:\n{self._journal(name).read_text(encoding='utf-8')[-1000:]}")

    async def _stop(self, name: str) -> None:
        if name not in self.running():
            return
        unit, process = units.load(name), self.processes[name]
        process.send_signal(signal.Signals[unit.one("KillSignal")])
        try:
            async with asyncio.timeout(int(unit.one("TimeoutStopSec").removesuffix("s"))):
                await process.wait()
        except TimeoutError:
            raise Failure(f"{name} did not stop within TimeoutStopSec") from None
        shutil.rmtree(self.layout.path(f"/run/credentials/{name}"))

    async def _start_for_user(self, name: str) -> None:
        if name in self.running():
            return
        with self._journal(name).open("a") as journal:
            self.processes[name] = await asyncio.create_subprocess_exec(
                *TIED_TO_RUNNER,
                *self.user_command(name),
                env={"HOME": str(self.layout.path("/root/")), "ZIPNET_LISTEN": self.layout.addresses("127.0.0.1:0")},
                stdin=DEVNULL,
                stdout=DEVNULL,
                stderr=journal,
                start_new_session=True,
            )

    async def _stop_for_user(self, pattern: str) -> list[str]:
        """Returns the units that were running."""
        names = fnmatch.filter(self.running(), f"{pattern.removesuffix('.service')}.service")
        for name in names:
            self.processes[name].terminate()
            await self.processes[name].wait()
        return names

    def _create_state_directory(self, unit: units.Unit) -> None:
        """With `DynamicUser`, the folder is in /var/lib/private, and /var/lib has a link to it."""
        folder = self.layout.path(f"/var/lib/private/{unit.one('StateDirectory')}")
        folder.mkdir(int(unit.one("StateDirectoryMode"), 8), parents=True, exist_ok=True)
        link = self.layout.path(f"/var/lib/{unit.one('StateDirectory')}")
        link.parent.mkdir(exist_ok=True)
        if not link.is_symlink():
            link.symlink_to(folder)

    def _environment(self, name: str, unit: units.Unit) -> dict[str, str]:
        credentials = self.layout.path(f"/run/credentials/{name}")
        credentials.mkdir(0o700, parents=True, exist_ok=True)
        for credential in unit.all("LoadCredential"):
            key, _, source = credential.partition(":")
            shutil.copy(self.layout.path(source), credentials / key)
        settings = {"ZIPNET_LISTEN": "127.0.0.1:0"} | self.timing.get(name.partition("@")[0], {}) | unit.environment()
        settings |= units.assignments(self.layout.path(unit.one("EnvironmentFile")).read_text(encoding="utf-8"))
        mapped = {key: self.layout.addresses(self.layout.paths(value)) for key, value in settings.items()}
        return mapped | {"CREDENTIALS_DIRECTORY": str(credentials)}

    def _journal(self, name: str) -> Path:
        return self.journals / f"{self.layout.host}.{name}.log"


async def _ready(notify: socket.socket) -> None:
    while b"READY=1" not in await asyncio.get_running_loop().sock_recv(notify, 4096):
        pass


async def _kill(process: Process) -> None:
    if process.returncode is None:
        process.kill()
    await process.wait()
