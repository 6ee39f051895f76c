"""The exceptions. Their fields are also in `args`, so that they can be pickled."""


class ZipnetError(Exception):
    """The base class of zipnet's exceptions."""

    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""


class ConfigError(ZipnetError, ValueError):
    """A setting, descriptor or position is invalid. The message has one line per problem."""


class ConnectError(ZipnetError):
    """A publisher or reader could not connect."""


class StartupError(ConnectError):
    """The state folder or the port is unavailable, or a bootstrap peer has no address."""


class ConnectTimeoutError(ConnectError):
    """The instance is unreachable, misnamed or retired, or no round included the publisher.

    `answered` is true in the last case. This is not a `TimeoutError`, so that it cannot be
    mistaken for the caller's own `asyncio.timeout`.
    """

    def __init__(self, message: str, answered: bool) -> None:
        super().__init__(message, answered)
        self.answered = answered


class RefusedError(ConnectError):
    """`peer` refused the connection. `reason` is a name such as "instance" or "attestation"."""

    def __init__(self, message: str, peer: str, reason: str) -> None:
        super().__init__(message, peer, reason)
        self.peer = peer
        self.reason = reason


class SendError(ZipnetError):
    """The publisher rejected a message. Nothing was sent."""


class MessageTooLongError(SendError, ValueError):
    """The message has `size` bytes, which is more than `limit`."""

    def __init__(self, message: str, size: int, limit: int) -> None:
        super().__init__(message, size, limit)
        self.size = size
        self.limit = limit


class QueueFullError(SendError):
    """`limit` messages are already waiting for a round."""

    def __init__(self, message: str, limit: int) -> None:
        super().__init__(message, limit)
        self.limit = limit


class ClosedError(ZipnetError):
    """The publisher or reader is not connected yet, or no longer."""


class StoppedError(ZipnetError):
    """The client failed. `code` is the exit code that `zipnet-client` would have had."""

    def __init__(self, message: str, code: int) -> None:
        super().__init__(message, code)
        self.code = code
