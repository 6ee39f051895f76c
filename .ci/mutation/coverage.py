"""Checks which functions the suites enter, and how often they take each outcome of a decision with a guarantee."""

import tomllib
from collections.abc import Set
from dataclasses import dataclass, field

from . import ROOT, Failure, say
from .sites import Site, Slot
from .suites import Run

UNSIMULATED = ROOT / ".ci/unsimulated.txt"
GUARANTEES = ROOT / ".ci/guarantees.toml"
# With fewer runs, a change to a scenario or to the generator can lose an outcome unnoticed.
RUNS_MIN = 3


@dataclass(frozen=True)
class Place:
    """Selects outcomes by the start of their path, and by a part of their code. An empty field matches all."""

    path: str
    function: str = ""
    code: str = ""
    outcome: str = ""
    # The code is the whole condition, not a part of it.
    whole: bool = False

    def has(self, site: Site, slot: Slot) -> bool:
        is_there = site.file.startswith(self.path) and self.function in ("", site.function)
        has_code = self.code == site.code if self.whole else self.code in site.code
        return is_there and has_code and self.outcome in ("", slot.outcome)

    def __str__(self) -> str:
        return " ".join(filter(None, (self.path, self.function, self.code and f"`{self.code}`", self.outcome)))


@dataclass
class Outcome:
    site: Site
    slot: Slot
    number: int

    def runs(self, runs: list[Run]) -> int:
        bit = 1 << self.number
        return sum(run.slots & bit != 0 for run in runs)


@dataclass
class Guarantees:
    """The content of guarantees.toml."""

    listed: list[Place]
    exceptions: list[Place] = field(default_factory=list)
    # The modules in which only the listed decisions count.
    exempt: list[Place] = field(default_factory=list)
    # The modules in which a unit test may take an outcome instead of the runs.
    unit_tested: list[Place] = field(default_factory=list)


def outcomes_of(sites: list[Site]) -> list[Outcome]:
    return [Outcome(site, slot, n) for site in sites for n, slot in enumerate(site.slots, site.first) if slot.outcome]


def places(lines: list[str]) -> list[Place]:
    """Reads lines of the form `PATH [FUNCTION...]`."""
    rows = [line.split() for line in lines if line.strip() and not line.startswith("#")]
    return [Place(path, function) for path, *functions in rows for function in functions or [""]]


def modules(by_folder: dict[str, str]) -> list[Place]:
    return [Place(f"{folder}/{name}.rs") for folder, names in by_folder.items() for name in names.split()]


def read_guarantees(text: str) -> Guarantees:
    table = tomllib.loads(text)
    exceptions = []
    for entry in table.get("exception", []):
        if not entry.pop("reason", "") or "path" not in entry or entry.keys() - Place.__annotations__.keys():
            optional = "`function`, `code`, `whole` and `outcome`"
            raise Failure(f"an exception has `path` and `reason`, and may have {optional}: {entry}")
        exceptions.append(Place(**entry))
    listed = places([line for lines in table["decisions"].values() for line in lines])
    return Guarantees(listed, exceptions, modules(table["exempt"]), modules(table.get("unit-tested", {})))


def functions(sites: list[Site], runs: list[Run], exceptions: list[Place]) -> list[str]:
    """The errors about functions."""
    entries = [outcome for outcome in outcomes_of(sites) if outcome.slot.outcome == "entered"]
    missed = [entry for entry in entries if entry.runs(runs) == 0]
    say(f"{len(entries) - len(missed)} of {len(entries)} functions are entered")
    unlisted, needless = compare(missed, exceptions)
    errors = [f"no simulation enters {entry.site.file} {entry.site.function}" for entry in unlisted]
    return errors + [f"needless exception in {UNSIMULATED.name}: {place}" for place in needless]


def decisions(sites: list[Site], runs: list[Run], guarantees: Guarantees, tested: Set[int] = frozenset()) -> list[str]:
    """The errors about decisions. `tested` has the slots that the unit tests set."""
    branches = [outcome for outcome in outcomes_of(sites) if outcome.slot.outcome != "entered"]
    others, empty = compare(branches, guarantees.listed)
    exempt_files = {place.path for place in guarantees.exempt}
    skipped = {outcome.number for outcome in others if outcome.site.file in exempt_files}
    wanted = [outcome for outcome in branches if outcome.number not in skipped]

    # A run with a planted defect is meant to fail, so it does not count.
    runs = [run for run in runs if not run.has_defect]
    # Several sweeps may make the same run.
    runs = list({run.chain: run for run in runs}.values())
    rare = [outcome for outcome in wanted if outcome.runs(runs) < RUNS_MIN]
    tested_files = {place.path for place in guarantees.unit_tested}
    untested = [outcome for outcome in rare if outcome.number not in tested or outcome.site.file not in tested_files]
    unexcused, needless = compare(untested, guarantees.exceptions)
    needless += compare([outcome for outcome in rare if outcome.number in tested], guarantees.unit_tested)[1]
    say(
        f"{len(wanted) - len(rare)} of {len(wanted)} outcomes of decisions with a guarantee are taken in at least "
        f"{RUNS_MIN} runs. Unit tests take {len(rare) - len(untested)} others, and "
        f"{len(untested) - len(unexcused)} are exceptions"
    )

    errors = [
        f"{it.site.file}:{it.site.line} {it.site.function}: `{it.site.code}` is {it.slot.outcome} in "
        f"{it.runs(runs)} of the runs" + " and in no unit test" * (it.number not in tested)
        for it in unexcused
    ]
    errors += [f"no decision is at {place}" for place in empty + compare(others, guarantees.exempt)[1]]
    return errors + [f"needless exception in {GUARANTEES.name}: {place}" for place in needless]


def compare(outcomes: list[Outcome], listed: list[Place]) -> tuple[list[Outcome], list[Place]]:
    """The outcomes that no place has, and the places that have no outcome."""
    return (
        [outcome for outcome in outcomes if not any(place.has(outcome.site, outcome.slot) for place in listed)],
        [place for place in listed if not any(place.has(outcome.site, outcome.slot) for outcome in outcomes)],
    )
