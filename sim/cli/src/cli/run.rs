//! `zipnet-sim run`: converts its flags into the options of a sweep.

use core::time::Duration;
use std::path::{Path, PathBuf};

use clap::Args;
use zipnet_reports_format::Exit;
use zipnet_sim_node::defect::Defect;

use super::select::{SelectFlags, select};
use crate::live::{self, Binaries, Folders};
use crate::search::flags::defects;
use crate::sweep::choice::{Choice, Permille, Seeds, Shard};
use crate::sweep::memory::Memory;
use crate::sweep::mutation::DEFAULT_MUTANT_SEEDS;
use crate::sweep::selection::Selected;
use crate::sweep::{self, baselines, cores, one};
use crate::ui::streams::{fail, to_stderr};
use crate::ui::values;

#[derive(Debug, Args)]
#[command(mut_arg("format", |format| format.help_heading("Output")))]
pub(super) struct RunFlags {
    #[command(flatten, next_help_heading = "Selection")]
    select: SelectFlags,
    /// The seeds: a count N for 0 to N-1, or A..B for A to B, inclusive [default: 20; a canary: up to 50; with
    /// --live: seed 0].
    #[arg(long, value_name = "N|A..B", value_parser = seeds, conflicts_with = "seed", help_heading = "Seeds")]
    seeds: Option<Seeds>,
    /// Run only this seed. Checks over all seeds are skipped.
    #[arg(long, value_name = "S", value_parser = values::seed, help_heading = "Seeds")]
    seed: Option<u64>,
    /// Give a scenario no further seed once its runs have N events, repetitions included, and its checks over all seeds
    /// pass. The seeds that its file names always run, and all do with a percentile threshold or a baseline. The runs are
    /// the same on every machine.
    #[arg(long, value_name = "N", value_parser = events, conflicts_with_all = ["seed", "shard", "live", "until_saturated", "save_baseline"], help_heading = "Seeds")]
    event_budget: Option<u64>,
    /// Run shard I of N equal shards of the seeds. Each shard is a separate sweep with its own verdict.
    #[arg(long, value_name = "I/N", value_parser = shard, help_heading = "Seeds")]
    shard: Option<Shard>,
    /// Check that every step is needed: rerun each passing procedure with one mistake at a time.
    ///
    /// A mistake omits a step, an action, a wait or a node, or exchanges two steps. The sweep is inconclusive if the
    /// omission of a step, action or node goes unnoticed, unless the step has a `precaution`.
    #[arg(long, conflicts_with_all = ["live", "strike", "swarm", "defect", "until_saturated", "event_budget", "save_baseline"], help_heading = "Searches")]
    mutate: bool,
    /// With --mutate, try each mistake with the first N seeds, until a run fails.
    #[arg(long, value_name = "N", requires = "mutate", default_value_t = DEFAULT_MUTANT_SEEDS, value_parser = clap::value_parser!(u16).range(1..), help_heading = "Searches")]
    mutant_seeds: u16,
    #[command(flatten, next_help_heading = "Searches")]
    extra: one::Extra,
    /// Run each scenario, 50 seeds at a time, until every required event has occurred and more seeds rarely inject a
    /// fault in a new situation. --seeds then sets the maximum [default: 10000].
    #[arg(long, conflicts_with_all = ["seed", "shard", "live"], help_heading = "Searches")]
    until_saturated: bool,
    /// Check unlinkability: repeat each run with no client publishing, and require the same traffic pattern and logs. Applies to
    /// scenarios with a workload or a `publish` step.
    #[arg(long, conflicts_with = "live", help_heading = "Searches")]
    unlink: bool,
    /// Also run every scenario that has a `[control]` with its guard removed. That run must fail.
    #[arg(long, conflicts_with_all = ["strike", "swarm"], help_heading = "Searches")]
    control: bool,
    /// Plant this defect in every run, to see whether the checks detect it.
    #[arg(long, value_name = "NAME", conflicts_with = "control", value_parser = defects(), hide_possible_values = true, help_heading = "Searches")]
    defect: Option<String>,
    /// The fraction of runs, from 0 to 1, that are repeated and must produce identical events. These runs are
    /// also checked as with --unlink.
    #[arg(long, value_name = "F", value_parser = permille, default_value = "0.05", help_heading = "Searches")]
    check_determinism: Permille,
    /// How many runs to execute in parallel [default: one per core; with --live: one].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..), help_heading = "Execution")]
    jobs: Option<u16>,
    /// Stop after this time, for example 90s or 1h30m. If runs remain, the sweep is inconclusive.
    #[arg(long, value_name = "TIME", value_parser = values::budget, help_heading = "Execution")]
    wall_budget: Option<Duration>,
    /// Start no more runs after the first failure.
    #[arg(long, help_heading = "Execution")]
    fail_fast: bool,
    /// Run real processes instead of a simulation. The seed still determines every random choice of the scenario.
    #[arg(long, conflicts_with_all = ["control", "defect", "check_determinism"], help_heading = "Execution")]
    live: bool,
    /// The folder with zipnet, zipnet-server, zipnet-aggregator and zipnet-client [default: that of this binary].
    #[arg(long, value_name = "DIR", requires = "live", help_heading = "Execution")]
    bin_dir: Option<PathBuf>,
    /// Start the nodes on the binaries in this folder, so that an `upgrade` step installs those of --bin-dir.
    #[arg(long, value_name = "DIR", requires = "live", help_heading = "Execution")]
    upgrade_from: Option<PathBuf>,
    /// Results of earlier sweeps. Their failed seeds run first, and each failure cluster is marked as new, ongoing or
    /// resolved; repeat for several files.
    #[arg(long, value_name = "FILE", help_heading = "Earlier sweeps")]
    previous: Vec<PathBuf>,
    /// Compare the share of messages that land, each scenario's per-minute rates, and what its nodes log and send, with
    /// the baseline that an earlier sweep saved in this file.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["live", "strike", "swarm", "defect", "seed"], help_heading = "Earlier sweeps")]
    baseline: Option<PathBuf>,
    /// Save a baseline if the sweep passes with at least five seeds. Entries of scenarios that were not run are kept.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["live", "strike", "swarm", "defect", "seed", "baseline", "shard"], help_heading = "Earlier sweeps")]
    save_baseline: Option<PathBuf>,
    /// Print the counters of each scenario: rounds, faults, where planted defects were found, and messages, timers,
    /// writes and syncs per round and per idle second. Also print all that a pass does not cover.
    #[arg(long, short, help_heading = "Output")]
    verbose: bool,
    /// Write the result lines, as --format json prints them. This may be the file of --previous.
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    results: Option<PathBuf>,
    /// Write a JUnit file.
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
    /// Write a report as one self-contained HTML file.
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    report: Option<PathBuf>,
    /// Write the verdict as an in-toto result, with the predicate test-result.
    #[arg(long, value_name = "FILE", conflicts_with = "live", help_heading = "Output")]
    statement: Option<PathBuf>,
    /// Write the resolved scenario, the result and the event log (with --live: the logs of all nodes) of each run into a
    /// folder.
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    out: Option<PathBuf>,
    /// Write a trace of each failed run into this folder, for `show` and `replay`.
    ///
    /// A trace never replaces that of another scenario file or of other flags: its name then ends with -2, -3 and so on.
    #[arg(long, value_name = "DIR", conflicts_with = "live", help_heading = "Output")]
    traces: Option<PathBuf>,
    /// Also keep traces of passing runs, and every event of long runs, for `diff` and `query`. This executes each run twice.
    #[arg(long, requires = "traces", help_heading = "Output")]
    trace_all: bool,
}

pub(super) fn run(flags: RunFlags) -> Result<Exit, Exit> {
    let scenarios = select(&flags.select)?;
    let misconfigured = |reason| fail(Exit::Configuration, reason);
    for scenario in &scenarios {
        let planted = scenario.canary.iter().chain(scenario.control.iter().filter(|_| flags.control));
        if let Some(gone) = planted.map(|it| &it.defect).find(|name| Defect::named(name).is_none()) {
            return Err(misconfigured(format!(
                "{}: no node has the rule {gone} any more, so delete this scenario",
                scenario.path
            )));
        }
    }
    // clap waives `requires` if another flag conflicts with the required one.
    if !flags.live && (flags.bin_dir.is_some() || flags.upgrade_from.is_some()) {
        return Err(fail(
            Exit::Usage,
            "--bin-dir and --upgrade-from need --live: a simulation runs no other binaries",
        ));
    }
    let conflicts = [
        (flags.live, "--live: use --upgrade-from"),
        (flags.unlink, "--unlink: old clients cannot be silenced"),
        (flags.defect.is_some(), "--defect: old nodes cannot have one"),
    ];
    if let Some((_, why)) = conflicts.into_iter().find(|(is_set, _)| *is_set)
        && scenarios.iter().any(Selected::has_two_releases)
    {
        return Err(fail(Exit::Usage, format!("--releases does not work with {why}")));
    }
    if flags.upgrade_from.is_some() && !scenarios.iter().any(|scenario| scenario.has_upgrade) {
        return Err(fail(
            Exit::Usage,
            "--upgrade-from needs a scenario with an upgrade, such as\n--builtin runbooks/10-patch-upgrade",
        ));
    }
    if flags.trace_all && flags.traces.is_none() {
        to_stderr("warning: --trace-all has no effect, because a live run has no trace");
    }
    let find = || find_binaries(flags.bin_dir.as_deref(), flags.upgrade_from.as_deref());
    let live = flags.live.then(find).transpose().map_err(misconfigured)?;
    let baselines = flags.baseline.as_deref().map(baselines::read).transpose().map_err(misconfigured)?;
    let plants = |defect: &str| flags.defect.as_deref() == Some(defect);
    let previous = Memory::read(&flags.previous, &scenarios, plants).map_err(misconfigured)?;
    let seeds = match (flags.seed, flags.seeds) {
        (Some(seed), _) => Choice::One(seed),
        (None, Some(seeds)) => Choice::Sweep(seeds),
        (None, None) if flags.live => Choice::One(0),
        (None, None) => Choice::Default,
    };
    let jobs = || if flags.live { 1 } else { cores() };
    sweep::run(
        scenarios,
        &sweep::Options {
            seeds,
            until_saturated: flags.until_saturated,
            event_budget: flags.event_budget,
            jobs: flags.jobs.map_or_else(jobs, usize::from),
            live,
            shard: flags.shard.unwrap_or_default(),
            wall_budget: flags.wall_budget,
            fail_fast: flags.fail_fast,
            check_determinism: if flags.live { Permille(0) } else { flags.check_determinism },
            control: flags.control,
            mutant_seeds: flags.mutate.then_some(flags.mutant_seeds),
            defect: flags.defect,
            extra: flags.extra,
            unlink: flags.unlink,
            junit: flags.junit,
            report: flags.report,
            statement: flags.statement,
            format: flags.select.format,
            verbose: flags.verbose,
            out: flags.out,
            traces: flags.traces,
            trace_all: flags.trace_all,
            baselines,
            save_baseline: flags.save_baseline,
            previous,
            inputs: flags.baseline.into_iter().collect(),
            results: flags.results,
        },
    )
}

/// Checks the binaries in these folders. The default for the first is that of this binary.
fn find_binaries(folder: Option<&Path>, upgrade_from: Option<&Path>) -> Result<Folders, String> {
    let own = || {
        let own = live::process::own_path().ok().and_then(|path| Some(path.parent()?.to_owned()));
        own.ok_or_else(|| {
            format!(
                "cannot find the path of this binary; build with `{}` and use --bin-dir",
                live::build_command()
            )
        })
    };
    let folder = folder.map_or_else(own, |folder| Ok(folder.to_owned()))?;
    // Processes are started by their path, and a run may have another working directory.
    let absolute = |folder: &Path| folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    let folders = Folders { bin: absolute(&folder), upgrade_from: upgrade_from.map(absolute) };
    Binaries::find(&folders)?;
    if folders.are_the_same() {
        return Err(format!(
            "--upgrade-from has the same binaries as {}: name those of another release",
            folders.bin.display()
        ));
    }
    Ok(folders)
}

fn seeds(text: &str) -> Result<Seeds, String> {
    let number = |text: &str| {
        let decimal = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        decimal.then(|| text.parse::<u64>().ok()).flatten()
    };
    let expected = || {
        format!(
            "expected a count such as 20 or a range such as 100..199, in decimal and up to {}, found `{text}`",
            u64::MAX
        )
    };
    match text.split_once("..") {
        None => number(text).map(Seeds::count).ok_or_else(expected),
        Some((first, last)) => {
            let (first, last) = (number(first).ok_or_else(expected)?, number(last).ok_or_else(expected)?);
            if first > last {
                return Err(format!("expected the smaller seed first, found `{text}`"));
            }
            Ok(Seeds::Through { first, last })
        }
    }
}

fn events(text: &str) -> Result<u64, String> {
    let count = text.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| format!("expected a whole number above zero, such as 100000, found `{text}`"))
}

fn shard(text: &str) -> Result<Shard, String> {
    let expected = || format!("expected a shard such as 1/4, from 1/N to N/N, found `{text}`");
    let (index, count) = text.split_once('/').ok_or_else(expected)?;
    let index: u64 = index.parse().ok().ok_or_else(expected)?;
    let count: u64 = count.parse().ok().ok_or_else(expected)?;
    match index.checked_sub(1) {
        Some(index) if index < count => Ok(Shard { index, count }),
        Some(_) | None => Err(expected()),
    }
}

fn permille(text: &str) -> Result<Permille, String> {
    let expected = || format!("expected a fraction from 0 to 1 with at most three decimals, found `{text}`");
    let seconds: zipnet_reports_format::Seconds = text.parse().ok().ok_or_else(expected)?;
    match u16::try_from(seconds.millis()) {
        Ok(permille @ 0..=1_000) => Ok(Permille(permille)),
        Ok(_) | Err(_) => Err(expected()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_of_seeds_begins_with_zero_and_a_range_includes_both_ends() {
        assert_eq!(seeds("20"), Ok(Seeds::Through { first: 0, last: 19 }));
        assert_eq!(seeds("1"), Ok(Seeds::Through { first: 0, last: 0 }));
        assert_eq!(seeds("0"), Ok(Seeds::None));
        assert_eq!(seeds("5..5"), Ok(Seeds::Through { first: 5, last: 5 }));
        assert_eq!(seeds("0..18446744073709551615"), Ok(Seeds::Through { first: 0, last: u64::MAX }));
        for wrong in ["", "x", "-1", "+1", "0x10", "1..", "..1", "2..1", "1...2", "18446744073709551616"] {
            assert!(seeds(wrong).is_err(), "{wrong} was read");
        }
    }

    #[test]
    fn shards_are_counted_from_one() {
        assert_eq!(shard("1/4"), Ok(Shard { index: 0, count: 4 }));
        assert_eq!(shard("4/4"), Ok(Shard { index: 3, count: 4 }));
        for wrong in ["", "1", "0/4", "5/4", "1/0", "a/b"] {
            assert!(shard(wrong).is_err(), "{wrong} was read");
        }
    }

    #[test]
    fn a_fraction_is_read_without_rounding() {
        for (text, expected) in [("0", 0), ("0.05", 50), ("0.001", 1), ("1", 1_000), ("1.000", 1_000)] {
            assert_eq!(permille(text), Ok(Permille(expected)));
        }
        for wrong in ["", "1.001", "2", "-0.1", "0.0001", "5%", "nan"] {
            assert!(permille(wrong).is_err(), "{wrong} was read");
        }
    }
}
