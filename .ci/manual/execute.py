"""Executes a page on an instance of its own, which the page start-an-instance sets up."""

import asyncio
import contextlib
import re
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import TextIO

from . import Failure, effort, hosts, output, pages, protections, staging, traffic
from .layout import Layout, Network, reserve_network
from .pages import Command, Follow, Page, Session

FIRST_PAGE = "start-an-instance"
HOST = re.compile(r"(new)?(server|aggregator|relay|client|operator)(\d+)|releaser")
# These commands change nothing, so they are repeated until they show what the page expects.
QUERY = re.compile(r"journalctl |curl |zipnet (status|members|nodes|plan|health)\b")
QUERY_SECONDS = 90
# These commands only copy files.
COPYING = re.compile(r"cp |\S+/install$")


@dataclass
class Rehearsal:
    binaries: Path
    folder: Path
    results: Path
    transcript: TextIO
    cleanup: contextlib.AsyncExitStack
    new_instance: str
    network: Network
    has_default_timing: bool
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
        """After every procedure, no node has failed, and every node that runs sees new rounds and lacks no list."""
        running = [name for name, host in self.machines.items() if host.systemd.running()]
        check = Command("zipnet wait rounds; ! zipnet status --format json | grep list-missing")
        waits = [self._command(name, check) for name in running]
        for error in filter(None, await asyncio.gather(*waits, return_exceptions=True)):
            raise error

    async def procedure(self, page: Page) -> str:
        """Executes a page on a running instance, checks what it must preserve, and returns a summary."""
        staged, before, processes = staging.load(page.name), self._protections(), self._processes()
        async with traffic.publishing([self.machines["client1"], self.machines["client2"]], self.folder) as messages:
            await self.page(page)
            await self.check_rounds()
            summary = f", {len(messages.times) - 1} messages, longest pause {messages.pause():.1f} s"
            problems = messages.problems() if staged.commands_max else []
        if staged.commands_max:
            problems += [
                f"{name} restarted" for name, pid in self._processes().items() if processes.get(name, pid) != pid
            ]
            summary += f", {count_commands(page)} commands"
            if count_commands(page) > staged.commands_max:
                problems.append(f"the page has more than {staged.commands_max} commands")
        # A statement takes a moment to reach every node.
        deadline = time.monotonic() + QUERY_SECONDS
        while changed := protections.differences(before, self._protections(), staged.changes):
            if time.monotonic() >= deadline:
                break
            await asyncio.sleep(0.5)
        if problems or changed:
            raise Failure("\n".join([*problems, *changed]))
        return summary

    def _protections(self) -> protections.Protections:
        return protections.collect(self.machines.values(), self.folder)

    def _processes(self) -> dict[str, int]:
        systems = {name: host.systemd for name, host in self.machines.items()}
        return {name: systemd.processes[unit].pid for name, systemd in systems.items() for unit in systemd.running()}

    async def _session(self, session: Session, prefix: str) -> None:
        for name in pages.machines(session):
            for command in session.commands:
                text = HOST.sub(lambda found: prefix + found[0], command.text)
                await self._command(prefix + name, Command(text, command.expected))

    async def _command(self, name: str, command: Command) -> None:
        host = await self._host(name)
        deadline = time.monotonic() + (QUERY_SECONDS if QUERY.match(command.text) else 0)
        while True:
            code, printed = await host.run(command.text, self.variables, self.folder)
            values = output.match(command.expected, printed) if code == 0 else None
            # A message can collide with those of the other clients. Its author then sends it again.
            if command.text.startswith("zipnet publish") and "collided" in printed:
                continue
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
            role = "aggregator" if kind[2] == "relay" else kind[2]
            definitions = re.sub(r"\brole=\w+ node=\S+", f"role={role} node={kind[2]}-{kind[3]}", pages.definitions())
            if kind[1]:
                definitions = re.sub(r"\bname=\S+", f"name={self.new_instance}", definitions)
            layout = Layout(name, self.folder / name, self.binaries, self.network)
            self.machines[name] = await self.cleanup.enter_async_context(
                hosts.boot(layout, definitions, self.results, self.has_default_timing)
            )
        return self.machines[name]


def count_commands(page: Page) -> int:
    """How many commands the operators run, on all machines together, besides copying files."""
    sessions = [action for step in page.steps for action in step.actions if isinstance(action, Session)]
    return sum(
        len(pages.machines(session))
        for session in sessions
        for command in session.commands
        if not COPYING.match(command.text)
    )


async def execute(page: Page, binaries: Path, results: Path, has_default_timing: bool) -> str:
    """Returns a summary."""
    results.mkdir(parents=True)
    async with contextlib.AsyncExitStack() as cleanup:
        # Not below `results`, because the path of a socket has at most 107 bytes.
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="zn")))
        transcript = cleanup.enter_context((results / "transcript.txt").open("w", encoding="utf-8"))
        network, new_instance = cleanup.enter_context(reserve_network()), staging.load(page.name).new_instance
        rehearsal = Rehearsal(binaries, folder, results, transcript, cleanup, new_instance, network, has_default_timing)
        is_start = page.name.startswith("start-")
        await rehearsal.page(page if is_start else pages.load(FIRST_PAGE))
        await rehearsal.check_rounds()
        if limits := staging.load(page.name).limits:
            problems = [*(text for limit in limits for text in effort.excess(page, limit)), *effort.leaks(folder)]
            if problems:
                raise Failure("\n".join(problems))
        return "" if is_start else await rehearsal.procedure(page)
