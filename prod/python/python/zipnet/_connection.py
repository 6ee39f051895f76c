"""What publishers and readers share: connecting, warnings, status and closing."""

import abc
import asyncio
import atexit
import logging
from collections.abc import Awaitable, Callable
from typing import Generic, Self, TypeVar

from . import _native
from ._errors import ClosedError
from ._values import Notice, Status

Node = TypeVar("Node", _native.Publisher, _native.Reader)
WarningHandler = Callable[[Notice], object]

logger = logging.getLogger("zipnet")
atexit.register(_native.shut_down)


class WarningRelay:
    """Calls a handler on the event loop with each warning of one connection."""

    def __init__(self, handler: WarningHandler | None) -> None:
        self.queue = _native.Warnings()
        self._handler = handler or (lambda notice: logger.warning("%s", notice))
        self._task = asyncio.create_task(self._run(), name="zipnet warnings")

    async def _run(self) -> None:
        while await self.queue.wait():
            self.flush()

    def flush(self) -> None:
        while (notice := self.queue.take()) is not None:
            try:
                self._handler(notice)
            except Exception:
                logger.exception("on_warning failed for: %s", notice)

    def stop(self) -> None:
        self._task.cancel()
        self.flush()


class Connection(abc.ABC, Generic[Node]):
    def __init__(self, on_warning: WarningHandler | None) -> None:
        self._on_warning = on_warning
        self._relay: WarningRelay | None = None
        self._node: Node | None = None
        self._closed = False

    @abc.abstractmethod
    def _start(self, warnings: _native.Warnings) -> Awaitable[Node]: ...

    def _connected(self) -> Node:
        if self._node is None:
            name = type(self).__name__
            raise ClosedError(f"this {name} is not connected: use `async with` or `connect()`")
        return self._node

    async def connect(self) -> Self:
        """Connect, or raise a `ConnectError`. `async with` calls this and `close`."""
        if self._closed:
            raise ClosedError(f"this {type(self).__name__} is closed: create a new one")
        if self._relay is not None:
            raise RuntimeError(f"this {type(self).__name__} is already connected")
        self._relay = relay = WarningRelay(self._on_warning)
        try:
            self._node = await self._start(relay.queue)
        except BaseException:
            self._relay = None
            relay.stop()
            raise
        if self._closed:
            await self.close()
            raise ClosedError(f"this {type(self).__name__} was closed while it connected")
        relay.flush()
        return self

    async def status(self) -> Status:
        """Report whether rounds finish, and why not."""
        status = await self._connected().status()
        if status is None:
            raise ClosedError(f"this {type(self).__name__} has stopped")
        return status

    async def close(self) -> None:
        """Stop the client, and raise `StoppedError` if it had failed. Safe to repeat."""
        self._closed = True
        if self._node is not None and self._relay is not None:
            try:
                await self._node.close()
            finally:
                self._relay.stop()

    async def __aenter__(self) -> Self:
        return await self.connect()

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
