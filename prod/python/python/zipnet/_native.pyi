import os
from asyncio import Future
from collections.abc import Sequence
from typing import Self, final

from ._values import Broadcast, Delivery, Doubt, Notice, Status

__all__ = ["Config", "Publisher", "Reader", "Receipt", "Warnings", "parse_position", "shut_down"]

def parse_position(text: str) -> str: ...
def shut_down() -> None: ...

@final
class Config:
    @staticmethod
    def from_variables(variables: dict[str, str]) -> Config: ...
    @staticmethod
    def from_env() -> Config: ...
    def with_options(
        self,
        *,
        bootstrap: Sequence[str] | None = None,
        servers: Sequence[str] | None = None,
        min_servers: int | None = None,
        min_participants: int | None = None,
        cadence: int | None = None,
        listen: str | None = None,
        state_dir: str | os.PathLike[str] | None = None,
        connect_timeout: float | None = None,
        tdx_attestation: bool = False,
        archives: Sequence[str | os.PathLike[str]] | None = None,
        archive_wait: float | None = None,
        relays: Sequence[str] | None = None,
    ) -> Config: ...
    def warnings(self) -> list[Notice]: ...
    def payload_bytes(self) -> int: ...

@final
class Warnings:
    def __new__(cls) -> Self: ...
    def wait(self) -> Future[bool]: ...
    def take(self) -> Notice | None: ...

@final
class Publisher:
    @staticmethod
    def connect(config: Config, warnings: Warnings, wait_ready: bool) -> Future[Publisher]: ...
    def send(self, payload: bytes, within: float | None) -> Future[Receipt]: ...
    def status(self) -> Future[Status | None]: ...
    def close(self) -> Future[object]: ...

@final
class Receipt:
    def delivery(self) -> Future[Delivery]: ...

@final
class Reader:
    @staticmethod
    def connect(
        config: Config,
        warnings: Warnings,
        after: str | None,
        from_round: int | None,
        earlier: Sequence[str],
        offline: bool,
    ) -> Future[Reader]: ...
    def is_behind(self) -> Future[bool]: ...
    def wait(self) -> Future[bool]: ...
    def take(self) -> Broadcast | Doubt | None: ...
    def status(self) -> Future[Status | None]: ...
    def close(self) -> Future[object]: ...
