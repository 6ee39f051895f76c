"""Runs the instrumented simulator, and records which slots each run of the suites sets."""

import json
import os
import shlex
import subprocess
import tempfile
import threading
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from . import COPY, WORK, Failure, digest, say, write
from .build import BINARY, Build

# Prints the arguments of each sweep instead of running it. One run of `large` costs as much as a suite, `sweeps` is a
# short version of the other stages apart from `first_seeds`, `releases` needs another binary, and the runs of `steps`
# must fail.
LIST_SWEEPS = """
set -eu
. "$1"
simulator=true
sweep() { printf '%q ' "${@:2}"; echo; }
for stage in $(compgen -A function stage_) $(compgen -A function first_seeds); do
  case $stage in stage_large | stage_sweeps | stage_releases | stage_steps) ;; *) "$stage" ;; esac
done
"""
# A mutant may allocate without end.
MEMORY_MAX = 8 << 30
# Keeps the other threads from starting more runs after an error or an interrupt.
STOPPING = threading.Event()


@dataclass
class Run:
    seed: int
    has_defect: bool
    is_compared: bool
    held: bool
    cpu_s: float
    chain: str
    # One bit per slot.
    slots: int


@dataclass
class Sweep:
    """The runs of one scenario in one suite."""

    arguments: list[str]
    binary: str
    passed: bool
    runs: list[Run]


@dataclass
class Ended:
    code: int
    lines: list[Any]
    said: str


def sweeps_of(suites: Path, root: Path) -> list[list[str]]:
    """The arguments of each sweep in a file like suites.sh, with one scenario each, which comes first."""
    done = subprocess.run(["bash", "-c", LIST_SWEEPS, "bash", suites], cwd=root, stdout=subprocess.PIPE, text=True)
    sweeps = []
    for line in done.stdout.splitlines():
        flags, paths = shlex.split(line.replace("--builtin ", "scenarios/")), []
        while flags and not flags[0].startswith("-"):
            paths.append(flags.pop(0))
        files = [file for path in paths for file in files_of(path, root)]
        if not files:
            raise Failure(f"expected scenario files or their folders at the start of `sweep NAME {line.strip()}`")
        sweeps += [[file, *flags] for file in files]
    if done.returncode != 0 or not sweeps:
        raise Failure(f"failed to list the sweeps of {suites}")
    return sweeps


def files_of(path: str, root: Path) -> list[str]:
    plain = path.rpartition(":")[2]
    if (root / plain).is_file():
        return [path]
    if files := sorted((root / plain).glob("*.toml")):
        return [f"{path}/{file.name}" for file in files]
    raise Failure(f"there is no scenario at {plain}")


def scenario_text(arguments: list[str]) -> str:
    return (COPY / arguments[0].rpartition(":")[2]).read_text()


@contextmanager
def simulator(mutant: int | None = None) -> Iterator[Path]:
    """A link to the binary in a folder of its own; see main.rs."""
    with tempfile.TemporaryDirectory(prefix="run-", dir=WORK) as folder:
        os.link(BINARY, Path(folder, "zipnet-sim"))
        if mutant is not None:
            Path(folder, "mutant").write_text(str(mutant))
        yield Path(folder, "zipnet-sim")


def simulate(binary: Path, arguments: list[str], cpu_s: int = 3600) -> Ended:
    """Runs a sweep. The limit on CPU time applies to each of its runs."""
    if STOPPING.is_set():
        raise KeyboardInterrupt
    command = ["prlimit", f"--cpu={cpu_s}:{cpu_s + 5}", f"--as={MEMORY_MAX}", "--core=0", str(binary), "run"]
    command += [*arguments, "--jobs", "1", "--format", "json"]
    # Under GitHub Actions, the simulator would annotate each mutant's failure.
    done = subprocess.run(command, cwd=COPY, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    if done.returncode < 0 or any("interrupted" in line.get("stopped", "") for line in lines):
        raise KeyboardInterrupt
    if not lines:
        raise Failure(f"`zipnet-sim run {shlex.join(arguments)}` has no result:\n{done.stderr}")
    return Ended(done.returncode, lines, done.stderr)


def record_all(build: Build, suites: Path, pool: ThreadPoolExecutor, reuse: bool) -> list[Sweep]:
    """Runs each sweep without a mutant, unless its record is there."""
    wanted = sweeps_of(suites, COPY)
    sweeps = []
    for sweep in pool.map(lambda arguments: recorded(build, arguments, reuse), wanted):
        sweeps.append(sweep)
        if not sweep.passed:
            say(f"error: this fails without a mutant: zipnet-sim run {shlex.join(sweep.arguments)}")
        if len(sweeps) % 50 == 0:
            say(f"recorded {len(sweeps)} of {len(wanted)} scenarios")
    runs = [run for sweep in sweeps for run in sweep.runs]
    say(f"the suites have {len(runs)} runs, which take {sum(run.cpu_s for run in runs):.0f} CPU seconds")
    return sweeps


def recorded(build: Build, arguments: list[str], reuse: bool) -> Sweep:
    path = WORK / "records" / digest(build.layout, scenario_text(arguments), *arguments)
    if path.exists():
        saved = json.loads(path.read_text())
        if saved["passed"] and (saved["binary"] == build.binary or reuse):
            return Sweep(**saved | {"runs": [Run(**run | {"slots": int(run["slots"], 16)}) for run in saved["runs"]]})
    sweep = record(build, arguments)
    runs = [asdict(run) | {"slots": f"{run.slots:x}"} for run in sweep.runs]
    write(path, json.dumps(asdict(sweep) | {"runs": runs}).encode())
    return sweep


def record(build: Build, arguments: list[str]) -> Sweep:
    # A run has several processes if it is repeated, or compared with a silent run.
    slots: dict[tuple[int, bool], int] = defaultdict(int)
    processes: Counter[tuple[int, bool]] = Counter()
    compared = set()
    with simulator() as binary:
        binary.with_name("runs").mkdir()
        ended = simulate(binary, arguments)
        for file in binary.with_name("runs").iterdir():
            line, _, bits = file.read_text().rpartition("\n")
            words = line.split("\0")
            if words[0] == "one":
                key = (int(words[words.index("--seed") + 1]), "--defect" in words)
                slots[key] |= int(bits, 2)
                processes[key] += 1
                if "--outside" in words:
                    compared.add(key)
    runs = []
    for line in ended.lines:
        if line["kind"] == "run":
            key, held = (line["seed"], "defect" in line), line["verdict"] == "held"
            runs.append(Run(*key, key in compared, held, line["cpu_s"] * processes[key], line["chain"], slots[key]))
    if ended.code == 0 and not any(run.slots for run in runs):
        raise Failure(f"the runs of {arguments[0]} have left no slots; see main.rs")
    return Sweep(arguments, build.binary, ended.code == 0, runs)
