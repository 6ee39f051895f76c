"""Checks that every released public path still compiles. Start it with .ci/paths.

cargo-semver-checks cannot do this: it ignores hidden items, and items that a crate re-exports from another.
"""

from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LISTS = Path(__file__).with_name("paths")


class Failure(Exception):
    """A tool has failed, or a list cannot be read."""


@dataclass(frozen=True, order=True)
class Entry:
    """One line of a list, which is described in README.md."""

    path: str
    kind: str
    members: tuple[str, ...] = ()

    def line(self) -> str:
        return " ".join((self.kind, self.path, *self.members))

    @staticmethod
    def parse(line: str) -> "Entry":
        match line.split():
            case [kind, path, *members]:
                return Entry(path, kind, tuple(members))
        raise Failure(f"expected a kind and a path, found `{line}`")
