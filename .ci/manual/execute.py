"""Executes a page on an instance of its own, which the page start-an-instance sets up."""

import asyncio
import contextlib
import re
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import TextIO

from . import Failure, hosts, output, pages, staging
from .layout import Layout, Network, reserve_network
from .pages import Command, Follow, Page, Session

FIRST_PAGE = "start-an-instance"
GROUPS = {f"{kind}s": [f"{kind}{number}" for number in (1, 2, 3)] for kind in ("server", "client", "operator")}
HOST = re.compile(r"(new)?(server|aggregator|client|operator)\d|releaser")
# These commands change nothing, so they are repeated until they show what the page expects.
QUERY = re.compile(r"journalctl |curl |zipnet (status|members|nodes|plan|health)\b")
QUERY_SECONDS = 90


@dataclass
class Rehearsal:
    binaries: Path
    folder: Path
    results: Path
    transcript: TextIO
    cleanup: contextlib.AsyncExitStack
    new_instance: str
    network: Network
    machines: dict[str, hosts.Host] = field(default_factory=dict)
    variables: dict[str, str] = field(default_factory=dict)
    began: float = field(default_factory=time.monotonic)

    async def page(self, page: Page, prefix: str = "") -> None:
        """Executes the steps. `prefix` is put before the name of every host."""
        staged = staging.load(page.name)
        for step in page.steps:
            try:
                for action in [*staged.sessions(step), *step.actions]:
                    if isinstance(action, Session):
                        await self._session(action, prefix)
                    elif isinstance(action, Follow):
                        await self.page(action.load(), "new" if staged.new_instance else prefix)
            except Failure as failure:
                raise Failure(f"{page.name}, step {step.number}: {failure}") from None

    async def check_rounds(self) -> None:
        """After every procedure, no node has failed, and every node that runs sees new rounds."""
        running = [name for name, host in self.machines.items() if host.systemd.running()]
        waits = [self._command(name, Command("zipnet wait rounds")) for name in running]
        for error in filter(None, await asyncio.gather(*waits, return_exceptions=True)):
            raise error

    async def _session(self, session: Session, prefix: str) -> None:
        for name in (name for group in session.hosts for name in GROUPS.get(group, [group])):
            for command in session.commands:
                text = HOST.sub(lambda found: prefix + found[0], command.text)
                await self._command(prefix + name, Command(text, command.expected))

    async def _command(self, name: str, command: Command) -> None:
        host = await self._host(name)
        deadline = time.monotonic() + (QUERY_SECONDS if QUERY.match(command.text) else 0)
        while True:
            code, printed = await host.run(command.text, self.variables, self.folder)
            values = output.match(command.expected, printed) if code == 0 else None
            if values is not None or time.monotonic() >= deadline:
                break
            await asyncio.sleep(0.5)
        shown = f"{name}$ {command.text}\n{printed}"
        print(f"[{time.monotonic() - self.began:.1f} s] {shown}", end="", file=self.transcript, flush=True)
        if values is None:
            raise Failure("\n".join([f"\n{shown}exit code {code}; expected 0 and:", *command.expected]))
        self.variables |= {name if key == "id" else key: value for key, value in values.items()}

    async def _host(self, name: str) -> hosts.Host:
        if name not in self.machines:
            kind = HOST.fullmatch(name)
            if not kind:
                raise Failure(f"unknown host {name}")
            definitions = re.sub(r"\brole=\w+", f"role={kind[2] or 'none'}", pages.definitions())
            if kind[1]:
                definitions = re.sub(r"\bname=\S+", f"name={self.new_instance}", definitions)
            layout = Layout(name, self.folder / name, self.binaries, self.network)
            self.machines[name] = await self.cleanup.enter_async_context(hosts.boot(layout, definitions, self.results))
        return self.machines[name]


async def execute(page: Page, binaries: Path, results: Path) -> None:
    results.mkdir(parents=True)
    async with contextlib.AsyncExitStack() as cleanup:
        # Not below `results`, because the path of a socket has at most 107 bytes.
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="zn")))
        transcript = cleanup.enter_context((results / "transcript.txt").open("w", encoding="utf-8"))
        network, new_instance = cleanup.enter_context(reserve_network()), staging.load(page.name).new_instance
        rehearsal = Rehearsal(binaries, folder, results, transcript, cleanup, new_instance, network)
        if page.name != FIRST_PAGE:
            await rehearsal.page(pages.load(FIRST_PAGE))
        await rehearsal.page(page)
        await rehearsal.check_rounds()
