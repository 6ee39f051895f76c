"""Tries one mutant: chooses the runs that it affects, and makes them until one fails. The unit tests follow."""

import json
import re
import shlex
from collections import Counter, deque
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from functools import reduce
from itertools import islice
from operator import or_
from pathlib import Path
from typing import Any

from . import WORK, Failure, digest, leads, write
from .build import Build
from .suites import Ended, Run, Sweep, simulate, simulator
from .units import Target

# The flags of a sweep that do not apply to one of its runs, and how many values each has.
SWEEP_FLAGS = {"--seeds": 1, "--baseline": 1, "--check-determinism": 1, "--control": 0}
BY_BASELINE = "across seeds: baseline"
BY_UNIT_TEST = "unit test"
# The first of the seeds with which a failed baseline is compared again.
OTHER_SEEDS = 1000


@dataclass
class Test:
    """A command, and the runs that it made without a mutant."""

    arguments: list[str]
    runs: list[Run]
    slots: int = field(init=False)
    cpu_s: float = field(init=False)

    def __post_init__(self) -> None:
        self.slots = reduce(or_, (run.slots for run in self.runs), 0)
        self.cpu_s = sum(run.cpu_s for run in self.runs)

    def is_affected(self, slot: int) -> bool:
        """Code that only runs with a planted defect does not count."""
        return any(run.slots >> slot & 1 for run in self.runs if not run.has_defect)


@dataclass
class Tests:
    # Single runs, and canaries.
    short: list[Test]
    # Scenarios with all their seeds, which adds the baseline, the controls and the other checks across seeds.
    long: list[Test]
    identity: str
    units: list[Target] = field(default_factory=list)

    @staticmethod
    def of(build: Build, sweeps: list[Sweep], units: list[Target]) -> "Tests":
        short, long = [], []
        for sweep in sweeps:
            whole = [Test(sweep.arguments, sweep.runs)] if sweep.passed else []
            is_canary = "--control" not in sweep.arguments and any(run.has_defect for run in sweep.runs)
            if is_canary or "--seed" in sweep.arguments:
                short += whole
            else:
                short += [single(sweep.arguments, run) for run in sweep.runs if run.held and not run.has_defect]
                long += whole
        commands = [shlex.join(test.arguments) for test in short + long]
        return Tests(short, long, digest(build.binary, *commands, *sorted(unit.identity for unit in units)), units)


@dataclass
class Verdict:
    tests: str
    # What failed, and the arguments of that command. Empty for a survivor.
    failure: str = ""
    command: str = ""
    passed: list[str] = field(default_factory=list)
    runs: int = 0
    # How many passing runs had other events than without the mutant.
    changed: int = 0
    cpu_s: float = 0
    is_limited: bool = False


def single(arguments: list[str], run: Run) -> Test:
    kept, rest = [], iter(arguments)
    for word in rest:
        if word in SWEEP_FLAGS:
            list(islice(rest, SWEEP_FLAGS[word]))
        elif word != "--unlink":
            kept.append(word)
    return Test([*kept, "--seed", str(run.seed), "--check-determinism", "0", *["--unlink"] * run.is_compared], [run])


def plan(tests: Tests, slot: int, limit: int) -> tuple[list[Test], bool]:
    """The tests to try within a limit on runs, and whether the limit left out a run or a check."""
    short, long = ([test for test in group if test.is_affected(slot)] for group in (tests.short, tests.long))
    swept = {id(run) for test in long for run in test.runs}
    chosen: list[Test] = []

    def fill(group: list[Test], room: int) -> None:
        room -= sum(len(test.runs) for test in chosen)
        for test in by_novelty(group):
            if room <= 0:
                break
            if len(test.runs) <= room:
                chosen.append(test)
                room -= len(test.runs)

    def left(group: list[Test]) -> list[Test]:
        made = {id(run) for test in chosen for run in test.runs}
        return [test for test in group if id(test.runs[0]) not in made]

    # Single runs reach more scenarios for their cost, so they come first, although sweeps repeat them.
    fill(short, min(limit // 2, 2 * len(long)))
    unswept = [test for test in short if id(test.runs[0]) not in swept]
    fill(long, limit - min(limit // 4, sum(len(test.runs) for test in left(unswept))))
    fill(left(short), limit)
    return chosen, bool(left(short)) or not {id(test) for test in long} <= {id(test) for test in chosen}


def by_novelty(tests: list[Test]) -> Iterator[Test]:
    """Each next test has the most slots that no earlier one has, for its cost. Other scenarios are preferred."""
    waiting, seen = list(tests), 0
    uses: Counter[str] = Counter()

    def worth(index: int) -> float:
        test = waiting[index]
        return ((test.slots & ~seen).bit_count() + 1) / (test.cpu_s + 0.1) / (1 + uses[test.arguments[0]])

    while waiting:
        best = waiting.pop(max(range(len(waiting)), key=worth))
        seen |= best.slots
        uses[best.arguments[0]] += 1
        yield best


class Follower:
    """Adds the tests that follow from a single run whose activity is outside the baseline."""

    def __init__(self, tests: Tests, slot: int) -> None:
        self.sweeps = {id(run): sweep for sweep in tests.long for run in sweep.runs}
        self.slot = slot
        # By sweep: the counts that were outside in each of its single runs so far.
        self.outliers: dict[int, set[str]] = {}

    def after(self, test: Test, lines: list[Any]) -> list[Test]:
        """Another seed if this was the scenario's first, and its sweep if a count was outside in both."""
        sweep = self.sweeps.get(id(test.runs[0]))
        if sweep is None or sweep is test:
            return []
        earlier, outliers = self.outliers.get(id(sweep)), leads.outliers(sweep.arguments, lines[0])
        self.outliers[id(sweep)] = outliers if earlier is None else outliers & earlier
        if not self.outliers[id(sweep)]:
            return []
        if earlier is not None:
            return [sweep]
        others = [run for run in sweep.runs if run is not test.runs[0] and run.slots >> self.slot & 1]
        return [single(sweep.arguments, run) for run in others[:1]]


def attempt(name: str, slot: int, tests: Tests, limit: int, reuse: bool) -> Verdict:
    """Continues from the mutant's saved verdict. With `reuse`, a mutant that any build has found stays found."""
    path = WORK / "verdicts" / name
    verdict = Verdict(**json.loads(path.read_text())) if path.exists() else Verdict(tests.identity)
    if verdict.failure and (reuse or verdict.tests == tests.identity):
        return verdict
    if verdict.tests != tests.identity:
        verdict = Verdict(tests.identity)
    chosen, verdict.is_limited = plan(tests, slot, limit)
    waiting, follower = deque(chosen), Follower(tests, slot)
    with simulator(slot) as binary:
        while waiting:
            test = waiting.popleft()
            command = shlex.join(test.arguments)
            if command in verdict.passed:
                continue
            if verdict.runs >= limit:
                verdict.is_limited = True
                break
            # A run that takes far longer than it did is taken to hang.
            cpu_s = int(20 + 10 * max(run.cpu_s for run in test.runs))
            ended = simulate(binary, [*test.arguments, "--fail-fast"], cpu_s)
            runs = [line for line in ended.lines if line["kind"] == "run"]
            verdict.runs += len(runs) or 1
            verdict.cpu_s += sum(run["cpu_s"] for run in runs)
            if ended.code == 0 or is_chance(ended, binary, test, cpu_s):
                verdict.passed.append(command)
                verdict.changed += len({run["chain"] for run in runs} - {run.chain for run in test.runs})
                waiting.extendleft(follower.after(test, runs))
            else:
                confirm(test, cpu_s)
                verdict.failure, verdict.command = failure_of(ended), command
            write(path, json.dumps(asdict(verdict)).encode())
            if verdict.failure:
                break
    # These come last, so that the report also shows what the simulations find alone.
    for unit in tests.units:
        if not verdict.failure and unit.command not in verdict.passed:
            if failure := unit.find(slot):
                verdict.failure, verdict.command = f"{BY_UNIT_TEST}: {failure}", unit.command
            else:
                verdict.passed.append(unit.command)
            write(path, json.dumps(asdict(verdict)).encode())
    return verdict


def is_chance(ended: Ended, binary: Path, test: Test, cpu_s: int) -> bool:
    """Whether only the baseline has failed, and does not fail again with other seeds.

    A mutant may change nothing but the random choices of a run, and other choices fail a small baseline now and then.
    """
    if not failure_of(ended).startswith(BY_BASELINE):
        return False
    arguments = [word for word in test.arguments if word != "--control"]
    count = int(arguments[arguments.index("--seeds") + 1])
    arguments[arguments.index("--seeds") + 1] = f"{OTHER_SEEDS}..{OTHER_SEEDS + count - 1}"
    return not failure_of(simulate(binary, arguments, cpu_s)).startswith(BY_BASELINE)


def confirm(test: Test, cpu_s: int) -> None:
    """A failure counts only if the same command passes without the mutant."""
    with simulator() as binary:
        if simulate(binary, test.arguments, cpu_s).code != 0:
            raise Failure(f"this fails without a mutant: zipnet-sim run {shlex.join(test.arguments)}")


def failure_of(ended: Ended) -> str:
    for line in ended.lines:
        if line["kind"] == "run" and "failure" in line and "defect" not in line:
            return f"{line['verdict']}: {line['failure']['property']}"
    if signal := re.search(r"\bSIG[A-Z]+", ended.said):
        return "a hang" if signal[0] == "SIGXCPU" else f"a crash with {signal[0]}"
    for line in ended.lines:
        for finding in line.get("findings", []):
            if finding["property"] == "baseline":
                return f"{BY_BASELINE}: {finding['detail'].partition(';')[0]}"
            if finding["property"] != "completeness":
                return f"across seeds: {finding['property']}"
    return f"exit code {ended.code}"
