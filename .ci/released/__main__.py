"""The command line."""

import argparse
import sys
import tempfile
import textwrap
from pathlib import Path

from . import LISTS, Entry, Failure, check, listing, workspace


def run(extend: bool, scratch: Path) -> None:
    lines = [line for file in sorted(LISTS.glob("*.txt")) for line in file.read_text(encoding="utf-8").splitlines()]
    if not lines and not extend:
        raise Failure(f"{LISTS} has no lists")
    entries = [Entry.parse(line) for line in lines]
    libraries = workspace.build()
    if breaks := check.breaks(entries, libraries, scratch):
        for name, message in breaks.items():
            print(name, textwrap.fill(message, 80, initial_indent="  ", subsequent_indent="  "), sep="\n")
        raise Failure("these released names no longer compile; see docs/reference/compatibility.md")
    members = sum(len(entry.members) for entry in entries)
    print(f"{len(entries)} released paths compile, with {members} members")

    # The check has passed, so the new lists have everything that the old ones have.
    if extend:
        for name, current in listing.entries(libraries, scratch).items():
            (LISTS / f"{name}.txt").write_text("".join(f"{entry.line()}\n" for entry in current), encoding="utf-8")
        run(False, scratch)


def main() -> None:
    parser = argparse.ArgumentParser(prog=".ci/paths", description="Checks that every released public path compiles.")
    parser.add_argument("--extend", action="store_true", help="then add the paths of this checkout, for a release")
    extend = parser.parse_args().extend
    with tempfile.TemporaryDirectory() as scratch:
        try:
            run(extend, Path(scratch))
        except Failure as failure:
            sys.exit(f"error: {failure}")


if __name__ == "__main__":
    main()
