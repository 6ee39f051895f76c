"""Watches how long rounds pause while a page is executed."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass

from .traffic import POLL_SECONDS

# The port of ZIPNET_METRICS in the pages.
PORT = 10443
# At least three default round periods. Polls are counted instead of seconds, because a busy machine delays them too.
PAUSE_POLLS_MAX = 9
# Three of the start page's periods, for runs that do not shorten them.
SLOW_PAUSE_POLLS_MAX = 23


@dataclass
class Pauses:
    """A pause is a number of successive polls that show no further round."""

    finalized: int | None = None
    current: int = 0
    longest: int = 0

    def record(self, finalized: int | None) -> None:
        """Takes a server's count of rounds, or None if it did not answer."""
        if finalized is None or finalized == self.finalized:
            self.current += 1
            self.longest = max(self.longest, self.current)
        else:
            self.finalized, self.current = finalized, 0

    def problems(self, has_default_timing: bool = False) -> list[str]:
        too_long = self.longest > (SLOW_PAUSE_POLLS_MAX if has_default_timing else PAUSE_POLLS_MAX)
        return [f"no round was finalized for at least {self.longest * POLL_SECONDS} s"] if too_long else []


@contextlib.asynccontextmanager
async def watching(server: str) -> AsyncIterator[Pauses]:
    """Polls the server at this address."""
    pauses = Pauses()

    async def poll() -> None:
        while True:
            pauses.record(await _finalized(server))
            await asyncio.sleep(POLL_SECONDS)

    task = asyncio.create_task(poll())
    try:
        yield pauses
    finally:
        if task.done():
            task.result()
        task.cancel()
        await asyncio.wait([task])


async def _finalized(server: str) -> int | None:
    try:
        reader, writer = await asyncio.open_connection(server, PORT)
        with contextlib.closing(writer):
            writer.write(f"GET /status HTTP/1.0\r\nHost: {server}:{PORT}\r\n\r\n".encode())
            _, _, body = (await reader.read()).partition(b"\r\n\r\n")
        return int(json.loads(body)["finalized_count"])
    except (OSError, ValueError, KeyError):
        return None
