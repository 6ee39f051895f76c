"""Tests that need no simulator."""

import contextlib
import io
import json
import shlex
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import patch

from . import FOLDERS, ROOT, Failure, build, coverage, score, sites, suites, trial, units, write
from .sites import Site
from .suites import Run, Sweep
from .trial import Test, Tests

RULE = """
fn rule(a: u32, b: u32, other: Option<u32>) -> u32 {
    let mut sum = 0;
    if a < b && b != 2 || a >= 2 {
        sum += 1;
    } else if let Some(1) = other {
        sum += 2;
    }
    match other {
        Some(c) if c > a => sum + 10,
        _ => sum,
    }
}
"""
# Prints the results for all small inputs, and whether each input set the slot, without and then with each mutant.
HARNESS = """
fn table(rule: fn(u32, u32, Option<u32>) -> u32, slot: usize) -> Vec<(u32, bool)> {
    (0..64).map(|n| {
        probe::SLOTS[slot].store(false, Relaxed);
        (rule(n % 4, n / 4 % 4, (n / 16_u32).checked_sub(1)), probe::SLOTS[slot].load(Relaxed))
    }).collect()
}
fn compare(slot: usize, edited: fn(u32, u32, Option<u32>) -> u32) {
    probe::ACTIVE.store(usize::MAX, Relaxed);
    let plain = table(rule, slot);
    probe::ACTIVE.store(slot, Relaxed);
    for (n, (mutated, _)) in table(rule, slot).into_iter().enumerate() {
        assert_eq!(plain[n].0, table(original, slot)[n].0, "the probes change input {n}");
        assert_eq!(mutated, table(edited, slot)[n].0, "mutant {slot} is not its diff for input {n}");
        assert!(plain[n].1 || mutated == plain[n].0, "mutant {slot} changes input {n} without setting its slot");
    }
}
"""


def sites_of(source: str) -> list[Site]:
    found = sites.find("core/a.rs", source.encode())
    build.number(found)
    return found


def run(seed: int, *slots: int, has_defect: bool = False, cpu_s: float = 1) -> Run:
    return Run(seed, has_defect, False, True, cpu_s, f"chain {seed}", sum(1 << slot for slot in slots))


class Quiet(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))


class Probes(Quiet):
    def test_each_switch_behaves_like_its_diff(self) -> None:
        found = sites_of(RULE)
        mutants = score.mutants_of(found)
        kinds = {"true", "false", "negated", "operator", "boundary", "deleted"}
        self.assertEqual({mutant.slot.change for mutant in mutants}, kinds)
        program = f'#[path = "{build.HERE}/probe.rs"] mod probe; use std::sync::atomic::Ordering::Relaxed;'
        program += sites.instrument(RULE.encode(), found, "probe")[0].decode() + RULE.replace("rule", "original")
        for mutant in mutants:
            replacement = mutant.slot.replacement and f"({mutant.slot.replacement})"
            program += RULE.replace(mutant.site.code, replacement).replace("rule", f"edited_{mutant.number}")
        calls = "".join(f"compare({mutant.number}, edited_{mutant.number});" for mutant in mutants)
        (self.folder / "main.rs").write_text(f"{program}{HARNESS}fn main() {{ {calls} }}")
        compiler = ["rustc", "--edition=2024", "-Awarnings", f"--out-dir={self.folder}", f"{self.folder}/main.rs"]
        subprocess.run(compiler, check=True)
        subprocess.run([self.folder / "main"], check=True)

    def test_tests_assertions_texts_and_hooks_have_no_mutants(self) -> None:
        source = """
            #[cfg(test)] mod tests { fn a() { b(); } }
            const fn constant() -> bool { 1 < 2 }
            impl Display for A { fn fmt(&self) { b(); } }
            fn text() -> String { if a { b } else { c } }
            fn check(&self) { self.other.verify(); }
            fn handle() { assert!(a < b); self.check(); if kept && checks.enforce(Check::A) { return; } }
        """
        self.assertEqual({mutant.site.code for mutant in score.mutants_of(sites_of(source))}, {"kept"})

    def test_a_name_survives_edits_elsewhere(self) -> None:
        before, after = (
            {mutant.name for mutant in score.mutants_of(sites_of(source))}
            for source in ("fn a() { b(); b(); }", "fn c() { b(); }\nfn a() { d(); b(); b(); }")
        )
        self.assertEqual((len(before), len(after - before)), (2, 2))

    def test_an_error_drops_the_probe_that_causes_it(self) -> None:
        source = "fn a() { let held = b(); if c < d { consume(held); } if later {} after(); }"
        found = sites_of(source)
        output, spans = sites.instrument(source.encode(), found, "probe")

        def causes(code: str, *words: bytes) -> list[str]:
            starts = [output.index(word) for word in words]
            places = [{"file_name": "a.rs", "byte_start": start, "byte_end": start + 1} for start in starts]
            error = {"code": {"code": code}, "spans": places, "children": []}
            dropped = build.causes_of(error, {"a.rs": list(zip(spans, found, strict=True))})
            return [site.slots[0].replacement or site.code for site in dropped]

        self.assertEqual(causes("E0277", b"partial_cmp"), ["c <= d"])
        self.assertEqual(causes("E0502", b"held", b"later"), ["consume(held);"])
        self.assertEqual(causes("E0425", b"held"), [])


class Choices(Quiet):
    def test_sweeps_are_split_by_scenario(self) -> None:
        (self.folder / "scenarios/a").mkdir(parents=True)
        for name in ("x.toml", "y.toml", "README.md"):
            (self.folder / "scenarios/a" / name).touch()
        file = self.folder / "suites.sh"
        file.write_text("stage_a() { sweep a --builtin a --seeds 2; sweep b coded:scenarios/a/x.toml; }")
        expected = [["scenarios/a/x.toml", "--seeds", "2"], ["scenarios/a/y.toml", "--seeds", "2"]]
        self.assertEqual(suites.sweeps_of(file, self.folder), [*expected, ["coded:scenarios/a/x.toml"]])
        file.write_text("stage_a() { sweep a scenarios/b; }")
        self.assertRaisesRegex(Failure, "no scenario at scenarios/b", suites.sweeps_of, file, self.folder)

    def test_the_large_and_the_short_stage_are_left_out(self) -> None:
        (self.folder / "x.toml").touch()
        file = self.folder / "suites.sh"
        file.write_text("stage_a() { sweep a x.toml; }; stage_large() { stage_a; }; stage_sweeps() { stage_a; }")
        self.assertEqual(suites.sweeps_of(file, self.folder), [["x.toml"]])

    def test_the_first_seeds_of_the_short_stage_are_recorded(self) -> None:
        (self.folder / "x.toml").touch()
        file = self.folder / "suites.sh"
        file.write_text("first_seeds() { sweep a x.toml --seed 0; }; stage_a() { sweep a x.toml --seed 1; }")
        expected = [["x.toml", "--seed", "1"], ["x.toml", "--seed", "0"]]
        self.assertEqual(suites.sweeps_of(file, self.folder), expected)

    def test_a_single_run_keeps_only_its_own_flags(self) -> None:
        single = trial.single(shlex.split("a --seeds 3 --recommended --control --baseline b --layout coded"), run(2))
        self.assertEqual(" ".join(single.arguments), "a --recommended --layout coded --seed 2 --check-determinism 0")

    def test_a_plan_says_whether_the_limit_cut_it(self) -> None:
        runs = {"a": [run(0, 1), run(1, 1), run(2)], "b": [run(0, 1, 2, 3), run(1, 1)], "c": [run(0, 2)]}
        short = [trial.single([name], one) for name in runs for one in runs[name]]
        tests = Tests([*short, Test(["canary"], [run(0, 1, has_defect=True)])], [Test([n], runs[n]) for n in runs], "")
        for limit in range(1, 20):
            chosen, is_limited = trial.plan(tests, 1, limit)
            self.assertLessEqual(sum(len(test.runs) for test in chosen), limit)
            self.assertEqual(is_limited, not all(test in chosen for test in tests.long[:2]))
        self.assertFalse(is_limited)
        self.assertEqual([test.arguments[0] for test in chosen[:2]], ["b", "a"])
        self.assertEqual({test.arguments[0] for test in chosen}, {"a", "b"})

    def test_a_sweep_follows_two_runs_with_the_same_outlier(self) -> None:
        baseline = self.folder / "baseline.jsonl"
        ranges = {"per_run": {"warned": [1, 1], "dialed": [4, 6]}, "per_minute": {"sent": [100, 110]}}
        baseline.write_text(json.dumps({"scenario": "faults/a", "activity": ranges}))
        sweep = Test(["scenarios/faults/a.toml", "--baseline", str(baseline)], [run(0, 1), run(1), run(2, 1)])
        first, second = (trial.single(sweep.arguments, sweep.runs[seed]) for seed in (0, 2))

        def follows(*changes: dict[str, int]) -> list[Test]:
            follower, usual = trial.Follower(Tests([], [sweep], ""), 1), {"warned": 1, "dialed": 8, "sent": 230}
            lines = [{"activity": usual | change, "simulated_s": 120} for change in changes]
            return [follower.after(test, [line]) for test, line in zip((first, second), lines, strict=False)][-1]

        self.assertEqual(follows({}), [])
        self.assertEqual(follows({"warned": 0}), [second])
        self.assertEqual(follows({"warned": 0}, {"sent": 300}), [])
        self.assertEqual(follows({"new": 1, "dialed": 9}, {"new": 2}), [sweep])

    def test_a_sample_has_only_reached_mutants_that_are_not_harmless(self) -> None:
        mutants = score.mutants_of(sites_of("fn a() { b(); c(); d(); e(); }"))
        sweeps = [Sweep([], "", True, [run(0, 1, 2, 3), run(0, 4, has_defect=True)])]
        sample = score.draw(mutants, sweeps, {mutants[0].name}, 7, 2)
        self.assertEqual({mutant.site.code for mutant in sample}, {"c();", "d();"})
        self.assertRaises(Failure, score.draw, mutants, sweeps, {mutants[0].name}, 7, 3)


class Units(Quiet):
    def test_the_report_names_the_test_that_finds_a_mutant(self) -> None:
        source = "pub fn fill(a: &mut [u8; 3]) { a[0] = 1; a[1] = 1; a[2] = 1; }"
        test = "#[test] fn sets_{0}() {{ let mut a = [0; 3]; fill(&mut a); assert_eq!(a[{0}], 1); }}"
        found = sites_of(source)
        library = sites.instrument(source.encode(), found, "crate::probe")[0].decode()
        for name, text in {
            "Cargo.toml": '[package]\nname = "a"\nedition = "2024"\n[workspace]',
            "Cargo.lock": 'version = 4\n[[package]]\nname = "a"\nversion = "0.0.0"',
            "rust-toolchain.toml": (ROOT / "rust-toolchain.toml").read_text(),
            "src/lib.rs": f"#![no_std] #![forbid(unsafe_code)] pub mod probe; {library} {test.format(0)}",
            "src/probe.rs": (build.HERE / "probe.rs").read_text(),
            "tests/outer.rs": f"use a::fill; {test.format(1)}",
        }.items():
            write(self.folder / name, text.encode())
        self.enterContext(patch.multiple(build, COPY=self.folder, WORK=self.folder / "target"))
        self.enterContext(patch.multiple(trial, WORK=self.folder, simulator=contextlib.nullcontext))
        tests = Tests([], [], "", units.build_targets([self.folder]))
        with ThreadPoolExecutor(1) as pool, contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(score.measure(score.mutants_of(found), tests, pool, 1, reuse=False), 2)
        self.assertIn("(unit test: sets_0): cargo test -p a --lib", output.getvalue())
        self.assertIn("(unit test: sets_1): cargo test -p a --test outer", output.getvalue())
        self.assertIn("The simulations found 0, and the unit tests 2 of the rest.", output.getvalue())

    def test_a_failure_counts_only_if_it_repeats_and_needs_the_mutant(self) -> None:
        def find(script: str, timeout_s: float = 60) -> str:
            write(self.folder / "tests", f"#!/bin/sh\n{script}".encode())
            (self.folder / "tests").chmod(0o700)
            return units.Target("", self.folder / "tests", self.folder, timeout_s).find(0)

        self.assertEqual(find('[ -z "$MUTANT_SLOT" ] || exit 3'), "exit code 3")
        self.assertEqual(find('[ -z "$MUTANT_SLOT" ] || exec sleep 60', timeout_s=2), "a hang")
        self.assertEqual(find("! mkdir once"), "")
        self.assertRaisesRegex(Failure, "fails without a mutant", find, "false")


class Coverage(Quiet):
    def test_the_functions_that_no_run_enters_are_exactly_those_listed(self) -> None:
        errors = coverage.functions(
            sites_of("fn a() {} fn b() {} fn c() {}"), [run(0, 0)], coverage.places(["core a b"])
        )
        self.assertEqual(errors, ["no simulation enters core/a.rs c", "needless exception in unsimulated.txt: core a"])


class Repository(Quiet):
    def test_the_committed_lists_fit_the_source_and_the_suites(self) -> None:
        files = build.read_repository()
        names = [name for folder in FOLDERS for name in build.crate(files, f"{folder}/src/lib.rs")]
        found = [site for name in names for site in sites.find(name, files[name])]
        build.number(found)
        score.harmless(score.mutants_of(found))
        exceptions = coverage.places(coverage.UNSIMULATED.read_text().splitlines())
        self.assertEqual([place for place in exceptions if not any(map(place.has, found))], [])

    def test_the_instrumented_simulator_can_run_the_real_suites(self) -> None:
        words = {word for sweep in suites.sweeps_of(ROOT / ".ci/suites.sh", ROOT) for word in sweep}
        self.assertIn("--seeds", words)
        self.assertEqual(words & {"--releases", "--mutate"}, set())
