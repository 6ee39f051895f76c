"""Draws the sample of mutants, and reports how many of them the suites and the unit tests find."""

import shlex
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from . import ROOT, Failure, digest, say
from .sites import Site, Slot
from .suites import Sweep
from .trial import BY_BASELINE, BY_UNIT_TEST, Tests, Verdict, attempt

HARMLESS = ROOT / ".ci/harmless-mutants.toml"


@dataclass
class Mutant:
    site: Site
    slot: Slot
    number: int

    @property
    def name(self) -> str:
        return self.site.name(self.slot)


def mutants_of(sites: list[Site]) -> list[Mutant]:
    return [Mutant(site, slot, n) for site in sites for n, slot in enumerate(site.slots, site.first) if slot.change]


def named(mutants: list[Mutant], names: list[str]) -> list[Mutant]:
    known = {mutant.name: mutant for mutant in mutants}
    if unknown := [name for name in names if name not in known]:
        raise Failure(f"there is no mutant {', '.join(unknown)}; a name changes with the mutated code")
    return [known[name] for name in names]


def harmless(mutants: list[Mutant], path: Path = HARMLESS) -> set[str]:
    reasons = tomllib.loads(path.read_text())
    known = {mutant.name for mutant in mutants}
    for name, reason in reasons.items():
        if not isinstance(reason, str) or not reason:
            raise Failure(f"expected a reason for {name} in {path.name}")
        if name not in known:
            raise Failure(f"the code of {name} has changed; remove it from {path.name}")
    return set(reasons)


def draw(mutants: list[Mutant], sweeps: list[Sweep], excused: set[str], seed: int, count: int) -> list[Mutant]:
    """The first mutants in the seed's order that affect a run. An edit elsewhere does not change their order."""
    affected = 0
    for sweep in sweeps:
        for run in sweep.runs:
            affected |= 0 if run.has_defect else run.slots
    reached = [mutant for mutant in mutants if affected >> mutant.number & 1]
    say(f"{len(reached)} of {len(mutants)} mutants affect a run")
    reached.sort(key=lambda mutant: digest(str(seed), mutant.name))
    sample: list[Mutant] = []
    for mutant in reached:
        if mutant.name in excused:
            say(f"{mutant.name} is listed as harmless, and is left out")
        else:
            sample.append(mutant)
        if len(sample) == count:
            return sample
    raise Failure(f"a sample of {count} is larger than that")


def measure(sample: list[Mutant], tests: Tests, pool: ThreadPoolExecutor, limit: int, reuse: bool) -> int:
    """Prints each verdict, then the survivors and the score. Returns the number of mutants found."""
    verdicts = pool.map(lambda mutant: attempt(mutant.name, mutant.number, tests, limit, reuse), sample)
    survivors, failures = [], []
    for mutant, verdict in zip(sample, verdicts, strict=True):
        site = mutant.site
        say(f"{mutant.name} {site.file}:{site.line} {mutant.slot.change}")
        if verdict.failure:
            earlier = "" if verdict.tests == tests.identity else " of an earlier build"
            is_unit = verdict.failure.startswith(BY_UNIT_TEST)
            when = f"after {verdict.runs} runs" if is_unit else f"in run {verdict.runs}"
            say(f"found {when}{earlier} ({verdict.failure}): {verdict.command}", "  ")
            failures.append(verdict.failure)
        else:
            say(f"SURVIVED {verdict.runs} runs and the unit tests", "  ")
            survivors.append((mutant, verdict))
    for mutant, verdict in survivors:
        describe(mutant, verdict, tests)
    print()
    by_units = sum(failure.startswith(BY_UNIT_TEST) for failure in failures)
    say(f"{len(failures)} of {len(sample)} mutants were found.")
    say(f"The simulations found {len(failures) - by_units}, and the unit tests {by_units} of the rest.")
    if by_baseline := sum(failure.startswith(BY_BASELINE) for failure in failures):
        say(f"The baseline was the first to find {by_baseline}.")
    if limited := sum(verdict.is_limited for _, verdict in survivors):
        say(f"That is a lower bound: {limited} of the survivors stopped at the limit of {limit} runs.")
    return len(failures)


def describe(mutant: Mutant, verdict: Verdict, tests: Tests) -> None:
    site = mutant.site
    print()
    say(f"survivor {mutant.name} in `{site.function}`, {site.file}:{site.line}")
    say(f"- {site.code}")
    if mutant.slot.replacement:
        say(f"+ {mutant.slot.replacement}")
    affected = [test for test in tests.short if test.is_affected(mutant.number)]
    extent = "The limit allowed" if verdict.is_limited else "Their scenarios were swept in"
    say(f"It affects {len(affected)} runs. {extent} {verdict.runs} runs, and {verdict.changed} had other events.", "  ")
    if affected:
        say(f"The cheapest: {shlex.join(min(affected, key=lambda test: test.cpu_s).arguments)}", "  ")
