"""Publish into a zipnet instance and read its broadcasts, with asyncio."""

from ._config import Config
from ._errors import (
    ClosedError,
    ConfigError,
    ConnectError,
    ConnectTimeoutError,
    MessageTooLongError,
    QueueFullError,
    RefusedError,
    SendError,
    StartupError,
    StoppedError,
    ZipnetError,
)
from ._publisher import Publisher, Receipt
from ._reader import Reader
from ._values import (
    Behind,
    Broadcast,
    Contradicted,
    Delivery,
    Doubt,
    Message,
    Missing,
    Notice,
    Outcome,
    Position,
    Refused,
    Status,
)

__all__ = [
    "Behind",
    "Broadcast",
    "ClosedError",
    "Config",
    "ConfigError",
    "ConnectError",
    "ConnectTimeoutError",
    "Contradicted",
    "Delivery",
    "Doubt",
    "Message",
    "MessageTooLongError",
    "Missing",
    "Notice",
    "Outcome",
    "Position",
    "Publisher",
    "QueueFullError",
    "Reader",
    "Receipt",
    "Refused",
    "RefusedError",
    "SendError",
    "StartupError",
    "Status",
    "StoppedError",
    "ZipnetError",
]
