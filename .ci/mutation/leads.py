"""Chooses the sweeps in which the baseline is likely to find a mutant, from what single runs have shown.

A sweep costs six to ten runs, and most mutants change the nodes' activity in only a few scenarios. This module only
orders the work: the simulator decides whether a sweep fails.
"""

import json
from functools import cache
from pathlib import Path
from typing import Any

from . import COPY


@cache
def entries(baseline: Path) -> dict[str, Any]:
    """The ranges of each scenario's activity."""
    return {line["scenario"]: line.get("activity") for line in map(json.loads, baseline.read_text().splitlines())}


def outliers(sweep: list[str], run: Any) -> set[str]:
    """The counts of a run that are further from their ranges in the sweep's baseline than these are wide."""
    if "--baseline" not in sweep:
        return set()
    scenario = Path(sweep[0])
    saved = entries(COPY / sweep[sweep.index("--baseline") + 1]).get(f"{scenario.parent.name}/{scenario.stem}")
    if not saved:
        return set()
    counts, minutes = run.get("activity", {}), (run["simulated_s"] - run.get("lingered_s", 0)) / 60

    def is_outside(name: str) -> bool:
        least, most = saved["per_minute"].get(name) or saved["per_run"].get(name) or (0, 0)
        value: float = counts.get(name, 0) / (minutes if name in saved["per_minute"] else 1)
        margin: float = max(most - least, least // 7)
        return not least - margin <= value <= most + margin or value == 0 < least

    return set(filter(is_outside, {*counts, *saved["per_run"], *saved["per_minute"]}))
