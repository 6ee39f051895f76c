"""Compares the pauses that the procedure pages state with the results of `zipnet-sim run --results`.

With --update, it writes the measured pauses into the pages instead.
"""

import argparse
import json
import re
import statistics
import sys
from collections import defaultdict
from pathlib import Path

PAGES = Path(__file__).resolve().parents[1] / "docs/procedures"
STATED = re.compile(r"\[(\d+) s median, (\d+) s maximum\]\(\.\./\.\./(scenarios/runbooks/[^)]+)\)")
SEEDS = 20
# A change of the code also changes what each seed does, so a figure may be off by this factor.
TOLERANCE = 1.5


def read_pauses(results: Path) -> dict[str, list[float]]:
    """Each run's longest pause in seconds, by runbook."""
    pauses = defaultdict(list)
    for run in map(json.loads, results.read_text().splitlines()):
        if run["kind"] == "run":
            pauses[run["scenario"]].append(max(step.get("pause_s", 0) for step in run["steps"]))
    return pauses


def update(page: Path, pauses: dict[str, list[float]]) -> None:
    def measured(stated: re.Match[str]) -> str:
        runbook = stated[3]
        runs = pauses[runbook]
        if len(runs) != SEEDS:
            sys.exit(f"error: {runbook} has {len(runs)} runs, and needs {SEEDS}")
        return f"[{statistics.median(runs):.0f} s median, {max(runs):.0f} s maximum](../../{runbook})"

    page.write_text(STATED.sub(measured, page.read_text()))


def differences(page: Path, pauses: dict[str, list[float]]) -> list[str]:
    found = []
    for median, maximum, runbook in STATED.findall(page.read_text()):
        longest = max(pauses[runbook], default=0)
        if not int(median) / TOLERANCE <= longest <= int(maximum) * TOLERANCE:
            found.append(f"{page.name} states {median} s to {maximum} s, but {runbook} has paused for {longest:.0f} s")
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", type=Path)
    parser.add_argument("--update", action="store_true")
    arguments = parser.parse_args()

    pauses = read_pauses(arguments.results)
    stale = []
    for page in sorted(PAGES.glob("*.md")):
        if arguments.update:
            update(page, pauses)
        stale += differences(page, pauses)
    if stale:
        sys.exit("\n".join([*stale, "Measure them again, as docs/internals/testing.md describes."]))


if __name__ == "__main__":
    main()
