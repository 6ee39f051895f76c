"""Maps the paths and addresses of a page to a temporary folder and to loopback."""

import contextlib
import re
import socket
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from . import ROOT, Failure


@dataclass
class Network:
    """Gives each host its own loopback address, so that ports stay as the page prints them."""

    prefix: str
    addresses: dict[str, str] = field(default_factory=dict)

    def address(self, host: str) -> str:
        return self.addresses.setdefault(host, f"{self.prefix}.{len(self.addresses) + 1}")


@contextlib.contextmanager
def reserve_network() -> Iterator[Network]:
    """Reserves addresses that no other page uses, in this or in another runner. An abstract socket is the lock."""
    with socket.socket(socket.AF_UNIX) as lock:
        for number in range(256):
            try:
                lock.bind(f"\0zipnet-procedures-{number}")
            except OSError:
                continue
            yield Network(f"127.1.{number}")
            return
    raise Failure("no range of loopback addresses is free")


@dataclass
class Layout:
    host: str
    root: Path
    binaries: Path
    network: Network

    def paths(self, text: str) -> str:
        """Redirects every absolute path. Only /dev and paths that are already redirected stay as they are."""
        packaged = {"/usr/bin": self.binaries, "/usr/share/doc/zipnet/examples": ROOT / "prod/deploy/env"}
        folders = "|".join([*packaged, "/(?:etc|var|usr|run|opt|srv|home|root|tmp)"])
        return re.sub(
            rf"(?<![\w./}}])(?!{re.escape(str(self.root))}/)(?:{folders})(?=/)",
            lambda found: str(packaged.get(found[0], f"{self.root}{found[0]}")),
            text,
        )

    def path(self, text: str) -> Path:
        return Path(self.paths(text))

    def addresses(self, text: str) -> str:
        text = re.sub(r"\b(0\.0\.0\.0|127\.0\.0\.1)\b", self.network.address(self.host), text)
        return re.sub(r"\b(\w+)\.example\b", lambda found: self.network.address(found[1]), text)
