"""Immutable results. Ids and digests are 64 hexadecimal digits.

src/values.rs passes the fields by position.
"""

import enum
from dataclasses import dataclass, field
from typing import Self

from . import _native


class Outcome(enum.StrEnum):
    """What became of a message."""

    LANDED = "landed"
    """It is in a record that the whole roster signed."""
    COLLIDED = "collided"
    """It was lost: its slot was garbled, or no round of its coded series delivered it.

    Assume that everyone can read it; sending it again is risky.
    """
    DROPPED = "dropped"
    """No one has read it, so it is safe to send again."""
    UNKNOWN = "unknown"
    """It may have been read. Sending it again is risky."""


@dataclass(frozen=True)
class Delivery:
    """The result of sending a message."""

    outcome: Outcome
    round: int | None
    """The round that it landed in, or else the last one that it was sent in, without repeats."""
    participants: int | None
    """An upper bound on the anonymity set, if the message landed or collided."""


@dataclass(frozen=True)
class Position:
    """Where a reader stopped. Save it with `str`, and load it with `parse`."""

    log: str
    round: int
    digest: str

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse `<log>:<round>:<digest>`, or raise `ConfigError`."""
        log, number, digest = _native.parse_position(text).split(":")
        return cls(log, int(number.removeprefix("r")), digest)

    def follows(self, earlier: "Position") -> bool:
        """Whether this position is in a later round than `earlier`, or in another log."""
        return self.log != earlier.log or self.round > earlier.round

    def __str__(self) -> str:
        return f"{self.log}:r{self.round}:{self.digest}"


@dataclass(frozen=True)
class Message:
    """An anonymous message. It is untrusted, and may contain terminal escapes."""

    slot: int
    """Its slot, or its index among the messages of a coded round."""
    data: bytes
    """Exactly what was sent."""
    padded: bytes = field(repr=False)
    """The slot's whole payload, for formats that may end in zeros. Equals `data` if coded."""


class Verdict(enum.StrEnum):
    """What the servers found in a coded round. Only a delivered one has messages."""

    DELIVERED = "delivered"
    FULL = "full"
    """The messages did not fit."""
    UNREADABLE = "unreadable"
    """There were too many messages to list, or noise."""
    GARBLED = "garbled"
    """A participant broke the rules of the code."""


@dataclass(frozen=True)
class Decoding:
    """The verdict of a coded round, and its place in its series."""

    verdict: Verdict
    is_repeat: bool
    continues: bool
    """Whether a repeat is to follow."""


@dataclass(frozen=True)
class Broadcast:
    """The verified result of one round."""

    log: str
    round: int
    digest: str
    previous: str
    """The digest of the previous record."""
    confirmed: bool
    """Whether every server signed. If only a majority did, it comes again once confirmed."""
    participants: int
    servers: tuple[str, ...]
    messages: tuple[Message, ...]
    garbled: int
    """The number of slots with a collision or garbage, or of coded messages with a wrong tag."""
    decoding: Decoding | None = None
    """`None` with slots."""

    @property
    def position(self) -> Position:
        """Pass this to `Reader(after=...)` to resume after this broadcast."""
        return Position(self.log, self.round, self.digest)


@dataclass(frozen=True)
class Doubt:
    """A failed check or a gap in a reader's stream. The stream continues after it."""

    text: str

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Missing(Doubt):
    """The records from round `first` up to `oldest`, exclusive, are too old or withheld."""

    log: str
    first: int
    oldest: int


@dataclass(frozen=True)
class Contradicted(Doubt):
    """Two records of one round were signed. `seen` was accepted; `servers` signed `other`."""

    log: str
    round: int
    seen: str
    other: str
    servers: tuple[str, ...]


@dataclass(frozen=True)
class Refused(Doubt):
    """`peer` sent an invalid record or signature. `reason` is a name such as "pin-missing"."""

    reason: str
    peer: str


@dataclass(frozen=True)
class Unconfirmed(Doubt):
    """Only a majority has signed `broadcast`, so it may be forged. It comes again if all sign."""

    broadcast: Broadcast


@dataclass(frozen=True)
class Behind(Doubt):
    """The program read too slowly, and `lost` items were dropped."""

    lost: int


@dataclass(frozen=True)
class Notice:
    """A warning about anonymity or delivery, or a line of a `Status`."""

    name: str
    """Its kind, such as "config", "unreachable", "stalled", "just-joined" or "short-lived"."""
    text: str

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Status:
    """The state of a publisher or reader. `str` formats it as `zipnet status` does."""

    ready: bool
    """Whether rounds finish and, for a publisher, can take its messages."""
    causes: tuple[Notice, ...]
    """Why it is not ready."""
    notes: tuple[Notice, ...]
    last_round: int | None
    last_participants: int | None
    last_round_age: int | None
    """In seconds."""
    text: str = field(repr=False)
    route: str | None = None
    """What carries its link: "udp", "tcp" or "proxy"."""

    def __str__(self) -> str:
        return self.text
