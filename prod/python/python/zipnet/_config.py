"""The settings of a publisher or reader."""

import os
import re
from collections.abc import Sequence
from typing import Literal, Self, TypedDict, Unpack, cast

from . import _native
from ._errors import ConfigError
from ._values import Notice


class Options(TypedDict, total=False):
    """The keyword arguments of every `Config` constructor."""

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
    proxy: str | None


class Config:
    """Which instance to use, how to reach it, and which servers to trust. Immutable.

    Every constructor raises `ConfigError` for invalid settings, and takes these options. They
    can add to a descriptor's pins and raise its floors, but not lower them.

    - `bootstrap`: peers to connect to first, each as "ID@HOST:PORT".
    - `servers`: ids of servers that must be in every roster (pins).
    - `min_servers`: the smallest acceptable roster.
    - `min_participants`: send only in rounds that guarantee this many participants.
    - `cadence`: send only in every n-th round. A cadence or floor that few
      clients share can identify them.
    - `send_delay`: the mean number of rounds that a message waits at random. The default is the
      descriptor's, or else 0. A delay or cadence that differs from the descriptor's is an error.
    - `listen`: the local UDP address, by default "[::]:0".
    - `proxy`: connect only through this proxy, such as "socks5://127.0.0.1:9050" for Tor, or
      directly with "none". The default is the proxy of `ZIPNET_PROXY`, `all_proxy` or the last
      `zipnet join`. If those disagree, connecting raises `ConfigError`.
    - `state_dir`: a folder for peer addresses and operator statements.
    - `connect_timeout`: in seconds, by default 30.
    - `tdx_attestation`: present quotes of the TDX guest that the program runs in.
    - `archives`: URLs or folders from which a reader fetches records that nodes no longer keep.
    - `archive_wait`: seconds for which a reader retries archives before a gap, by default 600.
    - `relays`: relays through which a publisher reaches the aggregator, each as "ID@HOST:PORT".

    `secret` gives a lasting identity instead of a random one: 64 hexadecimal digits, or a
    passphrase. Stretching a passphrase is slow and releases the GIL, so `asyncio.to_thread`
    keeps the event loop responsive. A reader uses it only as its key to a private instance.
    """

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
    ) -> None:
        """Configure the instance with this name, such as "acme.mainnet", without a descriptor.

        `layout` and the five sizes must be those of the instance. They are the settings
        `ZIPNET_LAYOUT`, `ZIPNET_NUM_SLOTS` and so on.
        """
        native = _load(
            instance=instance,
            universe=universe,
            secret=secret,
            layout=layout,
            num_slots=num_slots,
            slot_bytes=slot_bytes,
            tag_len=tag_len,
            row_bytes=row_bytes,
            max_message_bytes=max_message_bytes,
        )
        self._native = _with_options(native, options)

    @classmethod
    def from_descriptor(
        cls, path: str | os.PathLike[str], *, secret: str | None = None, **options: Unpack[Options]
    ) -> Self:
        """Take the instance, layout, addresses, pins, floors and client settings from this file."""
        return cls._wrap(_with_options(_load(descriptor=os.fspath(path), secret=secret), options))

    @classmethod
    def from_env(cls, **options: Unpack[Options]) -> Self:
        """Read the `ZIPNET_*` variables and files as `zipnet-client` does."""
        return cls._wrap(_with_options(_native.Config.from_env(), options))

    @classmethod
    def _wrap(cls, native: _native.Config) -> Self:
        config = cls.__new__(cls)
        config._native = native
        return config

    @property
    def warnings(self) -> list[Notice]:
        """The settings that are unsafe for a publisher, such as a short secret."""
        return self._native.warnings()

    @property
    def payload_bytes(self) -> int:
        """The maximum size of a message."""
        return self._native.payload_bytes()


def _with_options(native: _native.Config, options: Options) -> _native.Config:
    """Apply one option at a time, so that an error can name it."""
    for name, value in options.items():
        if name not in Options.__annotations__:
            raise TypeError(f"there is no option {name!r}")
        try:
            native = native.with_options(**cast(Options, {name: value}))
        except TypeError as error:
            is_list = name in ("bootstrap", "servers", "archives", "relays")
            reason = "expected a list of strings" if is_list else error
            raise TypeError(f"{name}: {reason}") from None
    return native


def _load(**settings: str | int | None) -> _native.Config:
    variables = {}
    for name, value in settings.items():
        # The library would treat it as unset, and for example draw a random identity.
        if value == "":
            raise ConfigError(f"{name} must not be empty")
        # The contents of a key file end with a line break. In a passphrase, that counts.
        if name == "secret" and (key := re.fullmatch(r"\ufeff?([0-9a-fA-F]{64})\s*", str(value))):
            value = key[1]
        if value is not None:
            variables[f"ZIPNET_{name.upper()}"] = str(value)
    return _native.Config.from_variables(variables)
