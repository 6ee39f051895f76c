"""The package keeps everything that a release made public.

If a test fails, users' programs break too: undo the change to the package, and add a new item
instead. Only add to the declarations in this file. A function may gain arguments with defaults,
and a dataclass may gain such fields at its end.
"""

import dataclasses
import enum
import inspect
import os
import typing
from collections.abc import Callable, Generator, Sequence
from importlib import resources
from inspect import Parameter
from typing import Literal, Self, TypedDict, Unpack

import pytest

import zipnet

WarningHandler = Callable[[zipnet.Notice], object]


class Options(TypedDict, total=False):
    bootstrap: Sequence[str] | None
    servers: Sequence[str] | None
    min_servers: int | None
    min_participants: int | None
    cadence: int | None
    listen: str | None
    state_dir: str | os.PathLike[str] | None
    connect_timeout: float | None
    tdx_attestation: bool
    archives: Sequence[str | os.PathLike[str]] | None
    archive_wait: float | None
    relays: Sequence[str] | None
    send_delay: int | None


class Config:
    def __init__(
        self,
        instance: str,
        *,
        universe: str | None = None,
        secret: str | None = None,
        layout: Literal["slots", "coded"] | None = None,
        num_slots: int | None = None,
        slot_bytes: int | None = None,
        tag_len: int | None = None,
        row_bytes: int | None = None,
        max_message_bytes: int | None = None,
        **options: Unpack[Options],
    ) -> None: ...
    @classmethod
    def from_descriptor(
        cls, path: str | os.PathLike[str], *, secret: str | None = None, **options: Unpack[Options]
    ) -> Self: ...
    @classmethod
    def from_env(cls, **options: Unpack[Options]) -> Self: ...
    @property
    def warnings(self) -> list[zipnet.Notice]: ...
    @property
    def payload_bytes(self) -> int: ...


class Connection:
    async def connect(self) -> Self: ...
    async def status(self) -> zipnet.Status: ...
    async def close(self) -> None: ...
    async def __aenter__(self) -> Self: ...
    async def __aexit__(self, *exception: object) -> None: ...


class Publisher(Connection):
    def __init__(
        self,
        config: zipnet.Config,
        *,
        wait_ready: bool = False,
        on_warning: WarningHandler | None = None,
    ) -> None: ...
    async def send(
        self, message: str | bytes | bytearray | memoryview, *, within: float | None = None
    ) -> zipnet.Receipt: ...
    async def linger(self) -> None: ...


class Receipt:
    def __await__(self) -> Generator[object, None, zipnet.Delivery]: ...
    def withdraw(self) -> None: ...


class Reader(Connection):
    def __init__(
        self,
        config: zipnet.Config,
        *,
        after: zipnet.Position | None = None,
        from_round: int | None = None,
        earlier: Sequence[zipnet.Position] = (),
        offline: bool = False,
        on_warning: WarningHandler | None = None,
    ) -> None: ...
    async def is_behind(self) -> bool: ...
    def __aiter__(self) -> Self: ...
    async def __anext__(self) -> zipnet.Broadcast | zipnet.Doubt: ...


class Position:
    @classmethod
    def parse(cls, text: str) -> Self: ...
    def follows(self, earlier: zipnet.Position) -> bool: ...


class Broadcast:
    @property
    def position(self) -> zipnet.Position: ...


CLASSES = [Config, Publisher, Receipt, Reader, Position, Broadcast]

# The fields of each dataclass, in order.
FIELDS = {
    "Behind": {"text": str, "lost": int},
    "Broadcast": {
        "log": str,
        "round": int,
        "digest": str,
        "previous": str,
        "confirmed": bool,
        "participants": int,
        "servers": tuple[str, ...],
        "messages": tuple[zipnet.Message, ...],
        "garbled": int,
        "decoding": zipnet.Decoding | None,
    },
    "Contradicted": {
        "text": str,
        "log": str,
        "round": int,
        "seen": str,
        "other": str,
        "servers": tuple[str, ...],
    },
    "Decoding": {"verdict": zipnet.Verdict, "is_repeat": bool, "continues": bool},
    "Delivery": {"outcome": zipnet.Outcome, "round": int | None, "participants": int | None},
    "Doubt": {"text": str},
    "Message": {"slot": int, "data": bytes, "padded": bytes},
    "Missing": {"text": str, "log": str, "first": int, "oldest": int},
    "Notice": {"name": str, "text": str},
    "Position": {"log": str, "round": int, "digest": str},
    "Refused": {"text": str, "reason": str, "peer": str},
    "Status": {
        "ready": bool,
        "causes": tuple[zipnet.Notice, ...],
        "notes": tuple[zipnet.Notice, ...],
        "last_round": int | None,
        "last_participants": int | None,
        "last_round_age": int | None,
        "text": str,
        "route": str | None,
    },
}
FIELD_DEFAULTS = {"Broadcast": {"decoding": None}, "Status": {"route": None}}
DOUBTS = {"Behind", "Contradicted", "Doubt", "Missing", "Refused"}

# The values of each enum. A member's name is its value in capitals.
ENUMS = {
    "Outcome": ["landed", "collided", "dropped", "unknown"],
    "Verdict": ["delivered", "full", "unreadable", "garbled"],
}

# Each exception's ancestors below `Exception`, and the fields that follow its message.
EXCEPTIONS = {
    "ZipnetError": (set(), {}),
    "ClosedError": ({"ZipnetError"}, {}),
    "ConfigError": ({"ZipnetError", "ValueError"}, {}),
    "ConnectError": ({"ZipnetError"}, {}),
    "ConnectTimeoutError": ({"ZipnetError", "ConnectError"}, {"answered": True}),
    "RefusedError": ({"ZipnetError", "ConnectError"}, {"peer": "ab", "reason": "instance"}),
    "StartupError": ({"ZipnetError", "ConnectError"}, {}),
    "SendError": ({"ZipnetError"}, {}),
    "MessageTooLongError": ({"ZipnetError", "SendError", "ValueError"}, {"size": 9, "limit": 8}),
    "QueueFullError": ({"ZipnetError", "SendError"}, {"limit": 8}),
    "StoppedError": ({"ZipnetError"}, {"code": 77}),
}


def test_the_package_exports_the_declared_names_and_its_types():
    declared = {released.__name__ for released in CLASSES} | {*FIELDS, *ENUMS, *EXCEPTIONS}
    assert set(zipnet.__all__) == declared
    assert resources.files(zipnet).joinpath("py.typed").is_file()


@pytest.mark.parametrize("released", CLASSES)
def test_methods_and_properties_keep_their_signatures(released):
    kinds = (classmethod, property, type(lambda: None))
    members = inspect.getmembers_static(released, lambda member: isinstance(member, kinds))
    members = [(name, member) for name, member in members if not name.startswith("__annotate")]
    assert members
    for name, old in members:
        new = inspect.getattr_static(getattr(zipnet, released.__name__), name)
        assert type(new) is type(old), name
        assert breaks(function_of(old), function_of(new)) == [], name


@pytest.mark.parametrize("name", FIELDS)
def test_values_keep_their_fields_and_stay_immutable(name):
    cls, fields = getattr(zipnet, name), FIELDS[name]
    hints = typing.get_type_hints(cls)
    assert {field: hints[field] for field in fields} == fields
    assert cls.__match_args__[: len(fields)] == tuple(fields)

    arguments = {field: f"the {field}" for field in fields}
    value = cls(*arguments.values())
    assert {field: getattr(value, field) for field in fields} == arguments
    assert {value, cls(**arguments)} == {value}
    assert isinstance(value, zipnet.Doubt) == (name in DOUBTS)
    for field in fields:
        with pytest.raises(dataclasses.FrozenInstanceError):
            setattr(value, field, None)
    for field, default in FIELD_DEFAULTS.get(name, {}).items():
        assert inspect.signature(cls).parameters[field].default == default
    if "text" in fields:
        assert str(value) == "the text"


@pytest.mark.parametrize("name", ENUMS)
def test_enums_keep_exactly_their_members(name):
    cls = getattr(zipnet, name)
    assert issubclass(cls, enum.StrEnum)
    assert dict(cls.__members__) == {value.upper(): value for value in ENUMS[name]}


@pytest.mark.parametrize("name", EXCEPTIONS)
def test_exceptions_keep_their_ancestors_and_fields(name):
    cls, (ancestors, fields) = getattr(zipnet, name), EXCEPTIONS[name]
    # A further ancestor would change which `except` clause catches it.
    names = {ancestor.__name__ for ancestor in cls.__mro__}
    assert names == {name, *ancestors, "Exception", "BaseException", "object"}
    for error in [cls("the message", *fields.values()), cls("the message", **fields)]:
        assert str(error) == "the message"
        assert error.args[: 1 + len(fields)] == ("the message", *fields.values())
        assert {field: getattr(error, field) for field in fields} == fields
    hints = typing.get_type_hints(cls.__init__)
    assert all(hints[field] is type(value) for field, value in fields.items())


def test_a_position_keeps_its_text():
    log, digest = "ab" * 32, "cd" * 32
    position = zipnet.Position.parse(f"{log}:r7:{digest}")
    assert position == zipnet.Position(log, 7, digest)
    assert str(position) == f"{log}:r7:{digest}"


def test_only_an_optional_argument_may_be_added_to_a_signature():
    def old(a: int, b: int = 1) -> int: ...
    def extended(a: int, b: int = 1, c: int = 2, *, d: int = 3) -> int: ...
    def required(a: int, b: int = 1, *, c: int) -> int: ...
    def inserted(a: int, c: int = 2, b: int = 1) -> int: ...
    def removed(a: int) -> int: ...
    def retyped(a: str, b: int = 1) -> int: ...
    def keyword_only(a: int, *, b: int = 1) -> int: ...
    def other_default(a: int, b: int = 2) -> int: ...
    def other_result(a: int, b: int = 1) -> str: ...
    async def awaited(a: int, b: int = 1) -> int: ...

    assert breaks(old, extended) == []
    for new in [required, inserted, removed, retyped, keyword_only, other_default, other_result]:
        assert breaks(old, new), new.__name__
    assert breaks(old, awaited)


def function_of(member):
    return member.fget if isinstance(member, property) else getattr(member, "__func__", member)


def breaks(old, new):
    """List the differences between two functions that can break a caller of the first."""
    olds, news = parameters(old), parameters(new)
    found = [f"{it} is gone or has changed" for name, it in olds.items() if news.get(name) != it]
    added = [it for name, it in news.items() if name not in olds]
    found += [f"{it} has no default" for it in added if it.default is Parameter.empty]
    positional = [name for name, it in olds.items() if it.kind is not Parameter.KEYWORD_ONLY]
    if list(news)[: len(positional)] != positional:
        found.append("positional arguments have moved")
    if typing.get_type_hints(old)["return"] != typing.get_type_hints(new)["return"]:
        found.append("the result has another type")
    if inspect.iscoroutinefunction(old) != inspect.iscoroutinefunction(new):
        found.append("only one of them is async")
    return found


def parameters(function):
    """Give a function's parameters by name, with each key of `**options` as one of them."""
    hints, found = typing.get_type_hints(function), {}
    for name, parameter in inspect.signature(function).parameters.items():
        if parameter.kind is not Parameter.VAR_KEYWORD:
            found[name] = parameter.replace(annotation=hints.get(name, Parameter.empty))
            continue
        [options] = typing.get_args(hints[name])
        for key, hint in typing.get_type_hints(options).items():
            default = Parameter.empty if key in options.__required_keys__ else ...
            found[key] = Parameter(key, Parameter.KEYWORD_ONLY, default=default, annotation=hint)
    return found
