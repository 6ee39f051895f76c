"""Sending messages."""

from collections.abc import Awaitable, Generator

from . import _native
from ._config import Config
from ._connection import Connection, WarningHandler
from ._values import Delivery


class Receipt:
    """Await it for a message's `Delivery`, any number of times, also after a cancellation."""

    def __init__(self, native: _native.Receipt) -> None:
        self._native = native

    def __await__(self) -> Generator[object, None, Delivery]:
        return self._native.delivery().__await__()

    def withdraw(self) -> None:
        """Keep the message out of further rounds, as if its deadline had passed.

        Await the receipt afterwards: only `Outcome.DROPPED` shows that this was in time.
        """
        self._native.withdraw()


class Publisher(Connection[_native.Publisher]):
    """A client that takes part in every round, with a message or with cover traffic.

    Participation is public, so stay connected long before the first message and long after the
    last. Await receipts before closing: a queued message is then `Outcome.DROPPED`, and one in an
    unfinished round `Outcome.UNKNOWN`. For three rounds after a start or an absence, `status()`
    has the note "just-joined": an observer can attribute a message in those rounds to it.

    With `wait_ready`, connecting also waits until a round includes this client, for up to
    another `connect_timeout`. `on_warning` is called on the event loop; without it, warnings go
    to the logger "zipnet".
    """

    def __init__(
        self, config: Config, *, wait_ready: bool = False, on_warning: WarningHandler | None = None
    ) -> None:
        super().__init__(on_warning)
        self._config = config
        self._wait_ready = wait_ready

    def _start(self, warnings: _native.Warnings) -> Awaitable[_native.Publisher]:
        return _native.Publisher.connect(self._config._native, warnings, self._wait_ready)

    async def send(
        self, message: str | bytes | bytearray | memoryview, *, within: float | None = None
    ) -> Receipt:
        """Queue a message, or raise a `SendError`. Text is encoded as UTF-8.

        After `within` seconds the message enters no further round, and its receipt resolves. That
        time also passes while the machine sleeps. Cancelling this call or the wait for the receipt
        does not withdraw the message, but `Receipt.withdraw` does.
        """
        payload = message.encode() if isinstance(message, str) else bytes(memoryview(message))
        return Receipt(await self._connected().send(payload, within))

    async def linger(self) -> None:
        """Stay for a random number of further rounds, whose mean is the `send_delay`.

        Call it between the last receipt and closing, because leaving at once marks the message's
        round. This only blurs that round. It returns at once without a delay, or if rounds stall.
        Closing waits for it, unless it is cancelled.
        """
        await self._connected().linger()
