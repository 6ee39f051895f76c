"""Builds the tests of the mutated crates and those of single nodes, and runs them with or without a mutant."""

import os
import re
import signal
import subprocess
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from . import COPY, FOLDERS, Failure, digest, say
from .build import SIMULATOR, cargo
from .suites import MEMORY_MAX, STOPPING

# Property tests repeat their cases, and leave no file that would change a later run.
PROPTEST = {"PROPTEST_RNG_SEED": "0", "PROPTEST_DISABLE_FAILURE_PERSISTENCE": "1", "PROPTEST_MAX_SHRINK_ITERS": "0"}
FAILED = re.compile(r"^test (\S+).* \.\.\. FAILED$", re.MULTILINE)


@dataclass
class Target:
    """A test binary."""

    # The command that runs the same tests in the repository.
    command: str
    binary: Path
    folder: Path
    # Elapsed time, not CPU time, because a mutant can make a test wait forever.
    timeout_s: float = 3600

    @property
    def identity(self) -> str:
        return digest(self.binary.read_bytes())

    def calibrate(self) -> None:
        """Checks that the tests pass without a mutant, and notes how long they take."""
        start = time.monotonic()
        self.must_pass([])
        self.timeout_s = 60 + 5 * (time.monotonic() - start)

    def find(self, slot: int) -> str:
        """What fails twice with the mutant, and passes without it. Empty if nothing does."""
        mutant = {"MUTANT_SLOT": str(slot)}
        names, ending = self.run([], mutant)
        # A hang or a crash names no test, so all are repeated.
        candidates = [(name, ["--exact", name]) for name in names] or [(ending, [])]
        for failure, arguments in candidates:
            if failure and self.run(arguments, mutant)[1]:
                self.must_pass(arguments)
                return failure
        return ""

    def must_pass(self, arguments: list[str]) -> None:
        names, ending = self.run(arguments, {})
        if ending:
            raise Failure(f"this fails without a mutant: {self.command} ({', '.join(names) or ending})")

    def run(self, arguments: list[str], variables: dict[str, str]) -> tuple[list[str], str]:
        """The failed tests, and how the process failed. Both are empty if it passed."""
        if STOPPING.is_set():
            raise KeyboardInterrupt
        command = ["prlimit", f"--as={MEMORY_MAX}", "--core=0", str(self.binary), "--test-threads=4", *arguments]
        env = {"PATH": os.environ["PATH"], **PROPTEST, **variables}
        try:
            done = subprocess.run(command, cwd=self.folder, env=env, capture_output=True, timeout=self.timeout_s)
        except subprocess.TimeoutExpired as expired:
            output, ending = expired.stdout or b"", "a hang"
        else:
            if done.returncode == -signal.SIGINT:
                raise KeyboardInterrupt
            output, ending = done.stdout, f"exit code {done.returncode}" if done.returncode else ""
        return sorted(FAILED.findall(output.decode(errors="replace"))), ending


def prepare(pool: ThreadPoolExecutor) -> list[Target]:
    """The test binaries of the instrumented copy, the fastest first."""
    targets = build_targets([COPY / folder for folder in FOLDERS]) + targets_of(SIMULATOR)
    list(pool.map(Target.calibrate, targets))
    say(f"the {len(targets)} test binaries pass without a mutant")
    return sorted(targets, key=lambda target: target.timeout_s)


def build_targets(folders: list[Path]) -> list[Target]:
    # Selecting packages compiles some dependencies again, but spares the tests of all other crates.
    return targets_of(["test", "--no-run", "--tests", *(f"--package={package(folder)}" for folder in folders)])


def targets_of(command: list[str]) -> list[Target]:
    """The test binaries that a cargo command builds."""
    lines, errors = cargo(command)
    if errors:
        raise Failure("the tests of the copy do not compile:\n" + "".join(error["rendered"] for error in errors))
    targets = []
    for line in lines:
        if line.get("executable") and line["profile"]["test"]:
            folder, target = Path(line["manifest_path"]).parent, line["target"]
            flag = "--lib" if "lib" in target["kind"] else f"--{target['kind'][0]} {target['name']}"
            targets.append(Target(f"cargo test -p {package(folder)} {flag}", Path(line["executable"]), folder))
    if not targets:
        raise Failure("cargo has built no test binary")
    return targets


def package(folder: Path) -> str:
    return str(tomllib.loads((folder / "Cargo.toml").read_text())["package"]["name"])
