"""Members who keep writing while a page is executed."""

import asyncio
import contextlib
import itertools
from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import dataclass, field

from .hosts import Host
from .members import Browser

POLL_SECONDS = 1


@dataclass
class Traffic:
    # The outcome of each text that a member has sent, or None while it waits.
    outcomes: dict[str, str | None] = field(default_factory=dict)

    def landed(self) -> set[str]:
        return {text for text, outcome in self.outcomes.items() if outcome == "landed"}

    def losses(self) -> list[str]:
        """Collisions happen without any procedure."""
        counts = Counter(outcome for outcome in self.outcomes.values() if outcome not in (None, "landed", "collided"))
        return [f"{count} messages ended as {outcome}" for outcome, count in counts.items()]


def misread(expected: set[str], shown: list[str]) -> list[str]:
    """The messages that a member's page lacks or repeats."""
    return sorted(text for text in {*expected, *shown} if shown.count(text) != 1)


@contextlib.asynccontextmanager
async def writing(members: list[Host]) -> AsyncIterator[Traffic]:
    traffic = Traffic()

    async def write(member: Host) -> None:
        for number in itertools.count():
            text = f"message {number} of {member.layout.host}"
            try:
                browser = Browser.open(member)
                await browser.send(text)
                traffic.outcomes[text] = None
                while not traffic.outcomes[text]:
                    await asyncio.sleep(POLL_SECONDS)
                    traffic.outcomes[text] = await browser.outcome(text)
            except OSError:
                # The procedure may have stopped this member's program.
                traffic.outcomes[text] = "an error"
                await asyncio.sleep(POLL_SECONDS)

    tasks = [asyncio.create_task(write(member)) for member in members]
    try:
        yield traffic
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
