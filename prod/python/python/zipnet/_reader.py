"""Reading broadcasts."""

from collections.abc import Awaitable, Sequence
from typing import Self

from . import _native
from ._config import Config
from ._connection import Connection, WarningHandler
from ._values import Broadcast, Doubt, Position


class Reader(Connection[_native.Reader]):
    """An async iterator over an instance's verified broadcasts. It takes no part in rounds.

    A failed check or a gap yields a `Doubt`, and iteration continues. It ends after `close`, or
    raises `StoppedError` if the reader fails. Cancelling a wait for the next item loses nothing.

    It starts after the position `after`, else at `from_round`, else at the oldest available
    round. `earlier` has its last position in each earlier log, which it then never repeats. With
    `offline`, it reads only the archives, and ends after their newest record.

    `on_warning` is called on the event loop; without it, warnings go to the logger "zipnet".
    """

    def __init__(
        self,
        config: Config,
        *,
        after: Position | None = None,
        from_round: int | None = None,
        on_warning: WarningHandler | None = None,
        earlier: Sequence[Position] = (),
        offline: bool = False,
    ) -> None:
        super().__init__(on_warning)
        self._config = config
        self._after = None if after is None else str(after)
        self._from_round = from_round
        self._earlier = [str(position) for position in earlier]
        self._offline = offline

    async def is_behind(self) -> bool:
        """Whether the reader knows of a backlog that the program has not received."""
        return await self._connected().is_behind()

    def _start(self, warnings: _native.Warnings) -> Awaitable[_native.Reader]:
        return _native.Reader.connect(
            self._config._native,
            warnings,
            self._after,
            self._from_round,
            self._earlier,
            self._offline,
        )

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Broadcast | Doubt:
        node = self._connected()
        while await node.wait():
            # A "new-log" warning must come before that log's first broadcast.
            if self._relay is not None:
                self._relay.flush()
            # Another task may have taken the item.
            if (item := node.take()) is not None:
                return item
        await self.close()
        raise StopAsyncIteration
