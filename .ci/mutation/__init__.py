"""Mutation tests and coverage of `core`, both with one instrumented simulator; see docs/internals/testing.md."""

import hashlib
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
WORK = ROOT / "target/mutants"
# The instrumented copy of the repository. Simulations run in it, so that edits do not disturb them.
COPY = WORK / "source"
FOLDERS = ("core/protocol", "core/link", "core/node", "core/reader")


class Failure(Exception):
    """An error that is reported without a traceback."""


def digest(*parts: str | bytes) -> str:
    joined = b"\0".join(part.encode() if isinstance(part, str) else part for part in parts)
    return hashlib.sha256(joined).hexdigest()[:16]


def write(path: Path, content: bytes) -> None:
    """Replaces a file in one step. An unchanged file keeps its time, so that cargo does not compile it again."""
    if not path.is_file() or path.read_bytes() != content:
        path.parent.mkdir(parents=True, exist_ok=True)
        partial = path.with_name(path.name + ".partial")
        partial.write_bytes(content)
        partial.replace(path)


def say(text: str, indent: str = "") -> None:
    lines = textwrap.fill(text, 80, initial_indent=indent, subsequent_indent=indent + "  ", break_on_hyphens=False)
    print(lines, flush=True)
