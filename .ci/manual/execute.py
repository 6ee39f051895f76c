"""Executes a page on an instance of its own, which the page start-an-instance sets up."""

import asyncio
import contextlib
import re
import tempfile
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TextIO

from . import Failure, effort, hosts, output, pages, protections, rounds, staging, traffic
from .layout import Layout, Network, reserve_network
from .members import Browser
from .pages import Command, Follow, Page, Session

FIRST_PAGE = "start-an-instance"
HOST = re.compile(r"(new)?(server|aggregator|relay|client|member)(\d+)|releaser")
# These commands are safe to repeat, so they run until they show what the page expects.
QUERY = re.compile(r"journalctl |curl |zipnet (status|members|nodes|plan|health|wait)\b")
# This only ends a hang.
QUERY_SECONDS = 240
# A routine step must take effect sooner.
ROUTINE_QUERY_SECONDS = 90
# Where the start page only sets up an instance for another page, it gets a shorter period.
CREATE = "zipnet deployment create"
SHORT_PERIOD_FLAGS = "--round-period 1s --send-delay 1"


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
    shortens_period: bool = False
    machines: dict[str, hosts.Host] = field(default_factory=dict)
    variables: dict[str, str] = field(default_factory=dict)
    began: float = field(default_factory=time.monotonic)

    async def page(self, page: Page, is_second_instance: bool = False) -> None:
        staged = staging.load(page.name)
        seconds = ROUTINE_QUERY_SECONDS if staged.is_routine else QUERY_SECONDS
        for step in page.steps:
            try:
                for action in [*staged.sessions(step), *step.actions]:
                    if isinstance(action, Session):
                        for name in pages.machines(action):
                            for command in action.commands:
                                await self._command(name, command, is_second_instance, seconds)
                            # The next operator may be late, so rounds must not depend on it.
                            if staged.is_routine and effort.commands(action):
                                await self._command("server1", Command("zipnet wait rounds --count 2"), seconds=seconds)
                    elif isinstance(action, Follow):
                        await self.page(action.load(), is_second_instance or bool(staged.new_instance))
            except Failure as failure:
                raise Failure(f"{page.name}, step {step.number}: {failure}") from None

    async def check_rounds(self) -> None:
        """No program has failed, every member who is online takes part, and every node sees new rounds."""
        await _eventually(self._idle_members)
        check = Command("zipnet wait rounds; ! zipnet status --format json | grep list-missing")
        waits = [self._command(name, check) for name in self._processes().keys() - self._members().keys()]
        for error in filter(None, await asyncio.gather(*waits, return_exceptions=True)):
            raise error

    async def procedure(self, page: Page) -> str:
        """Executes a page on a running instance, checks what it must preserve, and returns a summary."""
        staged, before, processes = staging.load(page.name), self._protections(), self._processes()
        await _eventually(self._idle_members)
        async with traffic.writing(list(self._members().values())) as messages:
            async with rounds.watching(self.network.address("server1")) as pauses:
                await self.page(page)
            earlier = set(messages.outcomes)
            await self.check_rounds()

            async def silence() -> list[str]:
                return [] if messages.landed() - earlier else ["no message has landed since the last step"]

            await _eventually(silence)

        async def differences() -> list[str]:
            found = protections.differences(before, self._protections(), staged.changes)
            for name, host in self._members().items():
                # A program keeps messages only in memory.
                has_stayed = processes.get(name) == self._processes()[name]
                expected = messages.landed() - (set() if has_stayed and not staged.starts_log else earlier)
                wrong = traffic.misread(expected, await Browser.open(host).messages())
                found += (f"{name} does not show `{text}` exactly once" for text in wrong)
            return found

        await _eventually(differences)
        restarts = [f"{name} restarted" for name, pid in self._processes().items() if processes.get(name, pid) != pid]
        problems = [*restarts, *messages.losses(), *pauses.problems(self.has_default_timing)]
        if staged.is_routine and problems:
            raise Failure("\n".join(problems))
        pause = f", longest pause {pauses.longest} polls" if staged.is_routine else ""
        return f", {len(messages.landed())} messages, {effort.total(page)} commands{pause}"

    def _members(self) -> dict[str, hosts.Host]:
        """The members who are online."""
        return {name: self.machines[name] for name in self._processes() if name.startswith("member")}

    async def _idle_members(self) -> list[str]:
        phases = {name: await Browser.open(host).phase() for name, host in self._members().items()}
        return [f"the page of {name} says {phase}" for name, phase in phases.items() if phase != "taking-part"]

    def _protections(self) -> protections.Protections:
        return protections.collect(list(self.machines.values()))

    def _processes(self) -> dict[str, int]:
        systems = {name: host.systemd for name, host in self.machines.items()}
        return {name: systemd.processes[unit].pid for name, systemd in systems.items() for unit in systemd.running()}

    async def _command(
        self, name: str, command: Command, is_second_instance: bool = False, seconds: int = QUERY_SECONDS
    ) -> None:
        """A second instance has the same members, but its own machines and handed-over files."""
        if is_second_instance and not name.startswith("member"):
            name = f"new{name}"
        host, text = await self._host(name), command.text
        if self.shortens_period:
            text = text.replace(CREATE, f"{CREATE} {SHORT_PERIOD_FLAGS}")
        if is_second_instance:
            text = f"name={self.new_instance}; mkdir -p second; cd second\n{text}"
        deadline = time.monotonic() + (seconds if QUERY.match(command.text) else 0)
        while True:
            code, printed = await host.run(text, self.variables, self.folder)
            values = output.match(command.expected, printed) if code == 0 else None
            # A message can collide with those of the other clients. Its author then sends it again.
            if command.text.startswith("zipnet publish") and "collided" in printed:
                continue
            if values is not None or time.monotonic() >= deadline:
                break
            await asyncio.sleep(traffic.POLL_SECONDS)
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
            if kind[1] and self.new_instance:
                definitions = re.sub(r"\bname=\S+", f"name={self.new_instance}", definitions)
            layout = Layout(name, self.folder / name, self.binaries, self.network)
            self.machines[name] = await self.cleanup.enter_async_context(
                hosts.boot(layout, definitions, self.results, self.has_default_timing)
            )
        return self.machines[name]


async def _eventually(problems: Callable[[], Awaitable[list[str]]]) -> None:
    """Waits until there are no problems."""
    deadline = time.monotonic() + QUERY_SECONDS
    while True:
        try:
            found = await problems()
        except OSError as error:
            found = [str(error)]
        if not found:
            return
        if time.monotonic() >= deadline:
            raise Failure("\n".join(found))
        await asyncio.sleep(traffic.POLL_SECONDS)


async def execute(page: Page, binaries: Path, results: Path, has_default_timing: bool) -> str:
    """Returns a summary."""
    results.mkdir(parents=True)
    async with contextlib.AsyncExitStack() as cleanup:
        # Not below `results`, because the path of a socket has at most 107 bytes.
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="zn")))
        transcript = cleanup.enter_context((results / "transcript.txt").open("w", encoding="utf-8"))
        network, new_instance = cleanup.enter_context(reserve_network()), staging.load(page.name).new_instance
        rehearsal = Rehearsal(binaries, folder, results, transcript, cleanup, new_instance, network, has_default_timing)
        if not staging.load(page.name).founds:
            rehearsal.shortens_period = not has_default_timing
            await rehearsal.page(pages.load(FIRST_PAGE))
            summary = await rehearsal.procedure(page)
        else:
            await rehearsal.page(page)
            await rehearsal.check_rounds()
            summary = ""
        if leaks := list(effort.leaks(folder)):
            raise Failure("\n".join(leaks))
        return summary
