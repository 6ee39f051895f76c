"""Clients that keep publishing while a page is executed."""

import asyncio
import contextlib
import itertools
import json
import time
from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path

from .hosts import Host

# Three default round periods.
PAUSE_SECONDS = 9


@dataclass
class Traffic:
    outcomes: Counter[str] = field(default_factory=Counter)
    # When the traffic began, and when each message was in a round.
    times: list[float] = field(default_factory=lambda: [time.monotonic()])

    def pause(self) -> float:
        """The longest time so far without a message in a round."""
        return max(later - earlier for earlier, later in itertools.pairwise([*self.times, time.monotonic()]))

    def problems(self) -> list[str]:
        """What users must not notice while a server is added, removed or rotated."""
        lost = self.outcomes.keys() - {"landed", "collided"}
        found = [f"{self.outcomes[outcome]} messages ended as {outcome}" for outcome in sorted(lost)]
        if self.pause() > PAUSE_SECONDS:
            found.append(f"no message was delivered for {self.pause():.1f} s")
        return found

    def record(self, printed: str) -> None:
        answers = [json.loads(line) for line in printed.splitlines() if line.startswith("{")]
        outcome = answers[0]["outcome"] if answers else "an error"
        self.outcomes[outcome] += 1
        if outcome in ("landed", "collided"):
            self.times.append(time.monotonic())


@contextlib.asynccontextmanager
async def publishing(clients: list[Host], folder: Path) -> AsyncIterator[Traffic]:
    traffic = Traffic()

    async def publish(client: Host) -> None:
        for number in itertools.count():
            code, printed = await client.run(f"zipnet publish --format json --within 2m message-{number}", {}, folder)
            traffic.record(printed)
            # The page may have stopped this client.
            await asyncio.sleep(0.5 if code else 0)

    tasks = [asyncio.create_task(publish(client)) for client in clients]
    try:
        yield traffic
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
