"""The command line."""

import argparse
import os
import subprocess
import sys
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import FOLDERS, ROOT, Failure, coverage, say, score, suites, units
from .build import Build, build
from .trial import Tests


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"expected a number above 0, found `{text}`")
    return int(text)


def folder(text: str) -> str:
    if not text.startswith(FOLDERS) or not (ROOT / text).exists():
        raise argparse.ArgumentTypeError(f"expected a path in {', '.join(FOLDERS)}, found `{text}`")
    return text


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=".ci/mutants", description="See docs/internals/testing.md.")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("build", help="only build the instrumented simulator")
    sample = commands.add_parser("score", help="try a random sample of mutants")
    covered = commands.add_parser("coverage", help="check which functions the simulations enter")
    one = commands.add_parser("with", help="run zipnet-sim with one mutant")
    one.add_argument("name", help="the mutant's name")
    one.add_argument("arguments", nargs=argparse.REMAINDER, help="the arguments of zipnet-sim")

    add = sample.add_argument
    add("path", nargs="*", type=folder, default=FOLDERS[:3], help=f"where to mutate (default: {' '.join(FOLDERS[:3])})")
    add("--seed", type=int, default=0, metavar="N", help="chooses the sample (default: 0)")
    add("--count", type=positive, default=40, metavar="N", help="the size of the sample (default: 40)")
    add("--only", nargs="+", metavar="NAME", help="try these mutants instead of a sample")
    add("--runs", type=positive, default=200, metavar="N", help="the limit on runs per mutant (default: 200)")
    add("--at-least", type=positive, default=0, metavar="N", help="fail if fewer mutants are found")
    for add in (sample.add_argument, covered.add_argument):
        add("--reuse", action="store_true", help="keep the records and finds of earlier builds")
        add("--suites", type=Path, default=ROOT / ".ci/suites.sh", metavar="FILE", help="instead of .ci/suites.sh")
        add("--jobs", type=positive, default=os.cpu_count(), metavar="N", help="parallel runs (default: one per core)")
    return parser.parse_args()


def check_score(built: Build, options: argparse.Namespace, pool: ThreadPoolExecutor) -> list[str]:
    mutants = score.mutants_of(built.sites)
    excused, sample = score.harmless(mutants), score.named(mutants, options.only or [])
    targets = units.prepare(pool)
    sweeps = suites.record_all(built, options.suites.resolve(), pool, options.reuse)
    if not sample:
        chosen = [mutant for mutant in mutants if mutant.site.file.startswith(tuple(options.path))]
        sample = score.draw(chosen, sweeps, excused, options.seed, options.count)
    found = score.measure(sample, Tests.of(built, sweeps, targets), pool, options.runs, options.reuse)
    return failed(sweeps) + [f"expected at least {options.at_least} to be found"] * (found < options.at_least)


def check_coverage(built: Build, options: argparse.Namespace, pool: ThreadPoolExecutor) -> list[str]:
    unsimulated = coverage.places(coverage.UNSIMULATED.read_text().splitlines())
    sweeps = suites.record_all(built, options.suites.resolve(), pool, options.reuse)
    runs = [run for sweep in sweeps for run in sweep.runs]
    return failed(sweeps) + coverage.functions(built.sites, runs, unsimulated)


def failed(sweeps: list[suites.Sweep]) -> list[str]:
    return ["the suites fail without a mutant"] * any(not sweep.passed for sweep in sweeps)


def main(options: argparse.Namespace) -> int:
    built = build()
    if options.command == "build":
        return 0
    if options.command == "with":
        [mutant] = score.named(score.mutants_of(built.sites), [options.name])
        with suites.simulator(mutant.number) as binary:
            return subprocess.run([binary, *options.arguments]).returncode
    pool = ThreadPoolExecutor(options.jobs)
    try:
        errors = (check_score if options.command == "score" else check_coverage)(built, options, pool)
    finally:
        suites.STOPPING.set()
        pool.shutdown(cancel_futures=True)
    for error in errors:
        say(f"error: {error}")
    return 1 if errors else 0


if __name__ == "__main__":
    try:
        sys.exit(main(arguments()))
    except (Failure, OSError, tomllib.TOMLDecodeError) as failure:
        print(f"error: {failure}", file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        print("interrupted; the same command continues from here", file=sys.stderr)
        sys.exit(130)
