//! What a sweep prints while it goes on, and what it leaves behind.

use core::fmt::Write as _;
use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zipnet_reports::cluster::{Alike, Example};
use zipnet_reports::coverage::Coverage;
use zipnet_reports::words::{counted, printable, time};
use zipnet_reports::{
    Build, Case, Counts, Exit, Finding, Hunt, Line, Outcome as CaseOutcome, Report, RunResult,
    ScenarioResult, Seconds, Suite, SweepResult, Verdict, junit,
};

use super::judge::{Judgement, count, judge};
use super::process::{self, Broken, Fence, Job, Outcome, Part};
use super::task::{Task, trace_path};
use super::{INTERRUPTED, Options};
use crate::about;
use crate::say::{Format, note, say, say_coloured, warn};
use crate::stopwatch::Stopwatch;

/// Failures shown in full per scenario; the rest is counted.
const SHOWN: usize = 3;

/// Lines that are shown of the beginning of a broken run's own words, and of their end.
const SAID: usize = 12;

/// Prints what happens. Results go to standard output, progress to standard error.
#[derive(Debug)]
pub(crate) struct Reporter<'o> {
    options: &'o Options,
    watch: Stopwatch,
    /// By task: when its first run began, and how many failures were shown.
    started: BTreeMap<usize, Stopwatch>,
    shown: BTreeMap<usize, usize>,
    /// Tasks before this one have their line.
    settled: usize,
    exit: Exit,
    tally: Tally,
    suites: Vec<Suite>,
    page: Report,
    /// What made the runs.
    builds: Vec<Build>,
    width: usize,
    has_progress: bool,
    progress_is_shown: bool,
    is_coloured: bool,
}

#[derive(Debug, Default)]
struct Tally {
    scenarios: u64,
    runs: u64,
    passed: u64,
    failed: u64,
    repeated: u64,
    unlinked: u64,
    simulated: Seconds,
    cpu: Seconds,
}

impl<'o> Reporter<'o> {
    /// A reporter that has printed nothing.
    pub(crate) fn new(options: &'o Options, tasks: &[Task]) -> Self {
        let is_human = options.format == Format::Human;
        Self {
            options,
            watch: Stopwatch::start(),
            started: BTreeMap::new(),
            shown: BTreeMap::new(),
            settled: 0,
            exit: Exit::Held,
            tally: Tally::default(),
            suites: Vec::new(),
            page: Report::default(),
            builds: vec![about::build().clone()],
            width: tasks.iter().map(|task| task.scenario.name.chars().count()).max().unwrap_or(0),
            has_progress: std::io::stderr().is_terminal(),
            progress_is_shown: false,
            is_coloured: is_human && std::io::stdout().is_terminal() && !is_set("NO_COLOR"),
        }
    }

    /// Notes that a run of this task begins.
    pub(crate) fn begin(&mut self, task: usize) {
        self.started.entry(task).or_insert_with(Stopwatch::start);
    }

    /// Shows how far the sweep is, on a terminal.
    pub(crate) fn progress(&mut self, tasks: &[Task]) {
        if !self.has_progress {
            return;
        }
        let runs: usize = tasks.iter().map(Task::runs).sum();
        let planned: u64 = tasks.iter().map(|task| task.sweep.len()).sum();
        let current = tasks.iter().find(|task| !task.is_finished());
        let current = current.map_or("", |task| task.scenario.name.as_str());
        let line =
            format!("{runs} runs of about {planned}, {}: {current}", time(self.watch.elapsed().into()));
        let mut to = std::io::stderr().lock();
        drop(write!(to, "\r\x1b[2K{line}").and_then(|()| to.flush()));
        self.progress_is_shown = true;
    }

    /// Prints what came of one run: a result line, or a failure in full.
    pub(crate) fn run(&mut self, task: &Task, job: &Job, outcome: &Outcome) {
        match outcome {
            Outcome::Cut => {}
            Outcome::Broken(broken) => {
                self.clear();
                warn(&describe_broken(&task.scenario.path, job.seed, broken));
                annotate(&task.scenario.path, 1, &broken.what);
            }
            Outcome::Finished(result) => {
                let line = Line::Run(Box::new(result.without_checkpoints()));
                self.page.add(&line);
                self.data(&line);
                if job.part == Part::Sweep {
                    self.failure(task, job.task, result);
                }
            }
        }
    }

    /// Takes in runs that these sweeps made, and prints those that did not hold. The whole ends no better than with `exit`.
    pub(crate) fn recall(&mut self, tasks: &[Task], sweeps: &[SweepResult], exit: Exit) {
        self.builds = sweeps.iter().map(|sweep| sweep.build.clone()).collect();
        self.exit = self.exit.and(exit);
        for (index, task) in tasks.iter().enumerate() {
            for result in results(task) {
                self.page.add_run(result);
            }
            for result in task.sweep.results() {
                self.failure(task, index, result);
            }
        }
    }

    /// Prints a run that did not hold.
    fn failure(&mut self, task: &Task, index: usize, result: &RunResult) {
        if result.verdict == Verdict::Held {
            return;
        }
        let shown = self.shown.entry(index).or_default();
        *shown += 1;
        if *shown > SHOWN {
            return;
        }
        if self.options.format == Format::Human {
            let word = self.word(result.verdict.name(), result.verdict.exit());
            let mut text =
                format!("{word} {} seed {}\n{}", task.scenario.name, result.seed, describe(result));
            if let Some(traces) = &self.options.traces {
                let trace = trace_path(traces, &task.scenario.name, result.seed);
                write!(text, "\n{INDENT}zipnet-sim show {}", trace.display())
                    .expect("text grows without limit");
            }
            self.line(&text);
        }
        if let Some(failure) = &result.failure {
            let text = format!("{}: {} {}", failure.property, failure.sentence, failure.detail);
            annotate(&failure.file, failure.line, &text);
        }
    }

    /// Prints the line of each scenario that is finished, in the order of the selection.
    pub(crate) fn settle(&mut self, tasks: &[Task]) {
        while let Some(task) = tasks.get(self.settled).filter(|task| task.is_finished()) {
            self.scenario(task, None);
        }
    }

    /// Prints the rest and the summary, writes what was asked for, and returns the exit code.
    /// `unwritten` says what could not be written meanwhile.
    pub(crate) fn conclude(mut self, tasks: &mut [Task], cut: Option<&str>, unwritten: Option<&str>) -> Exit {
        while let Some(task) = tasks.get(self.settled) {
            self.scenario(task, cut);
        }
        self.clear();
        if let Some(path) = &self.options.junit {
            self.exit = self.exit.and(written(path, std::fs::write(path, junit(&self.suites))));
        }
        if let Some(sentence) = unwritten {
            warn(&format!("{sentence}\nThe results of this and perhaps of other runs are not complete."));
            self.exit = self.exit.and(Exit::Violated);
        }
        let tally = &self.tally;
        let elapsed: Seconds = self.watch.elapsed().into();
        let line = Line::Sweep(Box::new(SweepResult {
            build: about::build().clone(),
            exit: self.exit.code(),
            outcome: self.exit.to_string(),
            stopped: cut.map(str::to_owned),
            live: self.options.live.as_ref().map(|folder| folder.display().to_string()),
            shard: self.options.shard.name(),
            scenarios: tally.scenarios,
            runs: tally.runs,
            passed: tally.passed,
            failed: tally.failed,
            repeated: tally.repeated,
            simulated_s: tally.simulated,
            cpu_s: tally.cpu,
            wall_s: elapsed,
        }));
        self.page.add(&line);
        if let Some(path) = &self.options.statement {
            self.exit =
                self.exit.and(written(path, std::fs::write(path, self.page.to_statement(&self.builds))));
        }
        if let Some(path) = &self.options.report {
            self.page.draw(|alike, run| match cut {
                Some(INTERRUPTED) => Err(INTERRUPTED.to_owned()),
                Some(_) | None => events(tasks, self.options, alike, run),
            });
            self.exit = self.exit.and(written(path, std::fs::write(path, self.page.to_html())));
        }
        if let Some(path) = step_summary() {
            self.exit = self.exit.and(written(&path, append(&path, &self.page.to_markdown())));
        }
        self.data(&line);
        let tally = &self.tally;
        let mut summary = String::new();
        let clusters = self.page.unexpected();
        if clusters.runs() > 1 {
            writeln!(summary, "{clusters}").expect("text grows without limit");
        }
        if let Some(reason) = cut {
            writeln!(summary, "stopped early: {reason}").expect("text grows without limit");
        }
        let (how, passed) = match &self.options.live {
            None if tally.unlinked > 0 || self.options.unlink => {
                let (repeated, unlinked) = (tally.repeated, tally.unlinked);
                (
                    format!("{repeated} made twice and compared, {unlinked} with clients that do not write"),
                    "simulated",
                )
            }
            None => (format!("{} made twice and compared", tally.repeated), "simulated"),
            Some(folder) => (format!("on processes of {}", folder.display()), "of runs"),
        };
        write!(
            summary,
            "{}, {}, {how}: {}; {} {passed} in {}, {} CPU\n{} passed, {} failed",
            counted(tally.scenarios, "scenario"),
            counted(tally.runs, "run"),
            self.exit,
            time(tally.simulated),
            time(elapsed),
            time(tally.cpu),
            tally.passed,
            tally.failed,
        )
        .expect("text grows without limit");
        self.line(&summary);
        self.exit
    }

    fn scenario(&mut self, task: &Task, cut: Option<&str>) {
        let judgement = judge(task, cut);
        let elapsed = self.started.get(&self.settled).map_or(Seconds::ZERO, |watch| watch.elapsed().into());
        let hidden = self.shown.get(&self.settled).copied().unwrap_or(0).saturating_sub(SHOWN);
        self.settled += 1;
        self.exit = self.exit.and(judgement.exit);
        self.suites.push(suite(task, &judgement, self.options));
        for finding in &judgement.findings {
            annotate(&task.scenario.path, finding.line.into(), &finding.to_string());
        }

        let all = results(task);
        let sums = Sums::of(&all);
        self.tally.scenarios += 1;
        self.tally.runs += count(task.runs());
        let held = task.sweep.results().filter(|result| result.verdict == Verdict::Held).count();
        self.tally.passed += count(held);
        self.tally.failed += count(task.sweep.done.len() - held + judgement.findings.len());
        if let Some(hunt) = &task.hunt {
            // What a hunt had to find counts as one run that passed; what it should not have seen is a finding.
            let broken = hunt.done.values().filter(|done| done.is_err()).count();
            self.tally.failed += count(broken);
            self.tally.passed += count(hunt.done.len() - broken);
        }
        let repeated = count(all.iter().filter(|result| result.repeated).count());
        self.tally.repeated += repeated;
        self.tally.unlinked += count(all.iter().filter(|result| result.unlinked).count());
        self.tally.simulated = self.tally.simulated + sums.simulated;
        self.tally.cpu = self.tally.cpu + sums.cpu;

        let word = self.word(outcome_word(judgement.exit), judgement.exit);
        let passed = if self.options.live.is_some() { "of runs" } else { "simulated" };
        let mut text = format!(
            "{word} {:width$}  {:>9}  {:>12} {passed}  {:>8} wall  {:>8} CPU",
            task.scenario.name,
            counted(count(seeds(task)), "seed"),
            time(sums.simulated),
            time(elapsed),
            time(sums.cpu),
            width = self.width,
        );
        let mut more = |line: &str| write!(text, "\n{INDENT}{line}").expect("text grows without limit");
        more(&sums.to_string());
        let coverage = Coverage::of(task.sweep.results());
        if task.until_saturated {
            more(&coverage.to_string());
        }
        if !sums.not_controlled.is_empty() {
            more(&format!("not controlled: {}", sums.not_controlled.join(", ")));
        }
        // A finding about the hunt says the same at more length.
        if let Some(hunt) =
            judgement.hunt.as_ref().filter(|hunt| judgement.findings.iter().all(|f| f.detail != **hunt))
        {
            more(hunt);
        }
        for finding in &judgement.findings {
            more(&finding.to_string());
            more(&format!("{}:{}", task.scenario.path, finding.line));
        }
        if hidden > 0 {
            more(&format!("and {} that did not hold", counted(count(hidden), "further run")));
        }
        let line = Line::Scenario(Box::new(ScenarioResult {
            scenario: task.scenario.path.clone(),
            name: task.scenario.name.clone(),
            title: task.scenario.title.clone(),
            text: about::digest(task.scenario.text.as_bytes()),
            outcome: outcome_word(judgement.exit).to_owned(),
            seeds: count(seeds(task)),
            runs: count(task.runs()),
            held: count(held),
            repeated,
            simulated_s: sums.simulated,
            cpu_s: sums.cpu,
            wall_s: elapsed,
            counts: sums.counts,
            coverage,
            sometimes: judgement.sometimes,
            faults: judgement.faults,
            thresholds: judgement.thresholds,
            hunt: task.hunt.as_ref().map(|hunt| Hunt {
                defect: hunt.planted.defect.clone(),
                expected: hunt.planted.property.clone(),
                found: hunt.end(),
                said: judgement.hunt.unwrap_or_default(),
            }),
            not_controlled: sums.not_controlled,
            findings: judgement.findings,
        }));
        self.page.add(&line);
        self.data(&line);
        self.line(&text);
    }

    /// Prints a line for machines, if these are asked for.
    fn data(&mut self, line: &Line) {
        if self.options.format == Format::Json {
            self.clear();
            note(line.write(std::io::stdout().lock()));
        }
    }

    /// Prints a line for people: with the results, or beside them where these are for machines.
    fn line(&mut self, text: &str) {
        self.clear();
        match self.options.format {
            Format::Human if self.is_coloured => say_coloured(text),
            Format::Human => say(text),
            Format::Json => warn(text),
        }
    }

    fn clear(&mut self) {
        if self.progress_is_shown {
            let mut to = std::io::stderr().lock();
            drop(write!(to, "\r\x1b[2K").and_then(|()| to.flush()));
            self.progress_is_shown = false;
        }
    }

    fn word(&self, word: &str, exit: Exit) -> String {
        if !self.is_coloured {
            return format!("{word:13}");
        }
        let colour = match exit {
            Exit::Held => 32,
            Exit::Inconclusive => 33,
            Exit::Violated
            | Exit::Usage
            | Exit::NothingSelected
            | Exit::Diverged
            | Exit::NotConverged
            | Exit::InvalidScenario
            | Exit::Internal
            | Exit::Configuration => 31,
        };
        format!("\x1b[{colour}m{word:13}\x1b[0m")
    }
}

/// Marks a line of a file, if this is a job of GitHub Actions.
pub(crate) fn annotate(file: &str, line: u64, message: &str) {
    if is_set("GITHUB_ACTIONS") {
        warn(&annotation(file, line, message));
    }
}

/// The events of a run up to its failure. Runs do not keep theirs, so it is made again.
fn events(tasks: &[Task], options: &Options, alike: &Alike, run: &Example) -> Result<String, String> {
    if options.live.is_some() {
        return Err("runs on real processes cannot be repeated".to_owned());
    }
    let task =
        tasks.iter().find(|task| task.scenario.path == run.scenario).ok_or("its scenario is unknown")?;
    let text = Arc::clone(&task.scenario.text);
    let alone = Job::alone(PathBuf::from(&run.scenario), text, run.seed, alike.defect.clone());
    let window = 0..run.failure.event.saturating_add(1);
    let again = process::again(&Job { extra: options.extra, ..alone }, Some(&window), &Fence::default())?;
    if again.chain != run.chain {
        Err("the run did something else when it was made again".to_owned())
    } else if Alike::of(&again).as_ref() != Some(alike) {
        Err("the failure shows only when two runs are compared".to_owned())
    } else {
        Ok(again.window.join("\n"))
    }
}

/// Aligned with what stands behind the verdict.
const INDENT: &str = "              ";

/// What the runs of a scenario add up to.
#[derive(Debug, Default)]
struct Sums {
    simulated: Seconds,
    cpu: Seconds,
    counts: Counts,
    faults: BTreeMap<String, u64>,
    /// They were made on real processes.
    live: bool,
    /// What those left out, each once.
    not_controlled: Vec<String>,
}

impl Sums {
    fn of(results: &[&RunResult]) -> Self {
        let mut sums = Self::default();
        for result in results {
            sums.simulated = sums.simulated + result.simulated_s;
            sums.cpu = sums.cpu + result.cpu_s;
            sums.counts.add(&result.counts);
            sums.live |= result.live;
            for (fault, times) in &result.faults {
                let sum = sums.faults.entry(fault.clone()).or_default();
                *sum = sum.saturating_add(*times);
            }
            for what in &result.not_controlled {
                if !sums.not_controlled.contains(what) {
                    sums.not_controlled.push(what.clone());
                }
            }
        }
        sums
    }
}

impl core::fmt::Display for Sums {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let mut counts = self.counts.named().to_vec();
        if self.live {
            // Disks and links are the system's: nobody counts there.
            let elsewhere =
                ["syncs", "messages", "drops", "duplicates", "bytes sent", "bytes written", "dials"];
            counts.retain(|(name, _)| !elsewhere.contains(name));
        }
        let counts: Vec<_> = counts.into_iter().map(|(name, count)| format!("{name} {count}")).collect();
        f.write_str(&counts.join(", "))?;
        let faults: Vec<_> = self.faults.iter().map(|(fault, times)| format!("{fault} {times}")).collect();
        if faults.is_empty() { Ok(()) } else { write!(f, "; faults: {}", faults.join(", ")) }
    }
}

fn results(task: &Task) -> Vec<&RunResult> {
    let hunted = task.hunt.iter().flat_map(|hunt| hunt.done.values()).filter_map(|done| done.as_ref().ok());
    task.sweep.results().chain(hunted).collect()
}

/// How many different seeds a scenario was run with.
fn seeds(task: &Task) -> usize {
    let hunted = task.hunt.iter().flat_map(|hunt| hunt.done.keys());
    task.sweep.done.keys().chain(hunted).collect::<std::collections::BTreeSet<_>>().len()
}

const fn outcome_word(exit: Exit) -> &'static str {
    match exit {
        Exit::Held => Verdict::Held.name(),
        Exit::Violated => Verdict::Violated.name(),
        Exit::Inconclusive => Verdict::Inconclusive.name(),
        Exit::Diverged => Verdict::Diverged.name(),
        Exit::NotConverged => Verdict::NotConverged.name(),
        Exit::Usage
        | Exit::NothingSelected
        | Exit::InvalidScenario
        | Exit::Internal
        | Exit::Configuration => "broken",
    }
}

pub(crate) fn describe(result: &RunResult) -> String {
    let Some(failure) = &result.failure else {
        return format!("{INDENT}the run does not say why");
    };
    let node = failure.node.as_ref().map(|node| format!(", on {node}")).unwrap_or_default();
    let place = if result.live { "line" } else { "event" };
    let mut lines =
        vec![format!("{} at {place} {}, {} s{node}", failure.property, failure.event, failure.at_s)];
    lines.extend(failure.sentence.lines().chain(failure.detail.lines()).map(str::to_owned));
    lines.extend(result.strike.clone());
    if !result.tuning.is_empty() {
        let values: Vec<_> = result.tuning.iter().map(|(name, value)| format!("{name} {value}")).collect();
        lines.push(format!("not as in production: {}", values.join(", ")));
    }
    lines.push(format!("{}:{}", failure.file, failure.line));
    lines.push(failure.reproduce.clone());
    lines.iter().map(|line| format!("{INDENT}{}", printable(line))).collect::<Vec<_>>().join("\n")
}

fn describe_broken(scenario: &str, seed: u64, broken: &Broken) -> String {
    let mut lines = vec![format!("error: {scenario} with seed {seed} broke: {}", broken.what)];
    lines.extend(shortened(&broken.said).iter().map(|line| format!("  | {line}")));
    lines.push(format!("  reproduce: {}", broken.reproduce));
    lines.join("\n")
}

/// The beginning and the end of what a process said: the first of its errors is the cause of the others.
fn shortened(said: &str) -> Vec<String> {
    let lines: Vec<&str> = said.lines().collect();
    let left_out = lines.len().saturating_sub(2 * SAID);
    let (first, rest) = lines.split_at(if left_out == 0 { lines.len() } else { SAID });
    let gap = (left_out > 0).then(|| format!("… {left_out} more …"));
    let whole = |line: &&str| (*line).to_owned();
    first.iter().map(whole).chain(gap).chain(rest.iter().skip(left_out).map(whole)).collect()
}

fn suite(task: &Task, judgement: &Judgement, options: &Options) -> Suite {
    let mut cases: Vec<Case> =
        task.sweep.done.iter().map(|(seed, done)| case(task, *seed, done.as_ref(), options)).collect();
    if let Some(hunt) = &task.hunt {
        let wall = hunt.done.values().filter_map(|done| done.as_ref().ok()).map(|result| result.wall_s).sum();
        let broken = hunt.done.values().find_map(|done| done.as_ref().err());
        let settled = hunt.end().and_then(|seed| hunt.done.get(&seed)).and_then(|done| done.as_ref().ok());
        let found = settled.is_some_and(|result| hunt.is_find(result));
        let outcome = match broken {
            Some(broken) => CaseOutcome::Broken { message: broken.what.clone(), text: broken.said.clone() },
            None if found => CaseOutcome::Passed,
            None => CaseOutcome::Skipped { message: "judged over all seeds".to_owned() },
        };
        let properties = judgement.hunt.iter().map(|clause| ("hunt".to_owned(), clause.clone())).collect();
        cases.push(Case {
            name: format!("without {}", hunt.planted.defect),
            outcome,
            wall,
            properties,
            attachment: None,
        });
    }
    let verdict =
        judgement.findings.iter().fold(Verdict::Held, |verdict, finding| verdict.and(finding.verdict));
    let outcome = match judgement.findings.first() {
        None => CaseOutcome::Passed,
        Some(first) => CaseOutcome::Failed {
            verdict,
            message: first.to_string(),
            text: judgement.findings.iter().map(Finding::to_string).collect::<Vec<_>>().join("\n"),
        },
    };
    cases.push(Case {
        name: "over all seeds".to_owned(),
        outcome,
        wall: Seconds::ZERO,
        properties: Vec::new(),
        attachment: None,
    });
    Suite { name: task.scenario.path.clone(), cases }
}

fn case(task: &Task, seed: u64, done: Result<&RunResult, &Broken>, options: &Options) -> Case {
    let name = format!("seed {seed}");
    let result = match done {
        Ok(result) => result,
        Err(broken) => {
            let outcome = CaseOutcome::Broken { message: broken.what.clone(), text: broken.said.clone() };
            let properties = vec![("command".to_owned(), broken.reproduce.clone())];
            return Case { name, outcome, wall: Seconds::ZERO, properties, attachment: None };
        }
    };
    let outcome = if result.verdict == Verdict::Held {
        CaseOutcome::Passed
    } else {
        let message =
            result.failure.as_ref().map(|failure| format!("{}: {}", failure.property, failure.sentence));
        CaseOutcome::Failed {
            verdict: result.verdict,
            message: message.unwrap_or_else(|| result.verdict.to_string()),
            text: describe(result),
        }
    };
    let mut properties = vec![
        ("seed".to_owned(), result.seed.to_string()),
        ("chain".to_owned(), result.chain.clone()),
        ("events".to_owned(), result.events.to_string()),
        ("simulated_s".to_owned(), result.simulated_s.to_string()),
        ("build".to_owned(), result.build.clone()),
        ("text".to_owned(), result.text.clone()),
    ];
    properties.extend(result.failure.iter().map(|failure| ("command".to_owned(), failure.reproduce.clone())));
    if result.live {
        properties.push(("not_controlled".to_owned(), result.not_controlled.join(", ")));
    }
    // A trace of a run that holds may be left from an earlier sweep.
    let traces = options.traces.as_ref().filter(|_| options.trace_all || result.verdict != Verdict::Held);
    let trace =
        traces.map(|traces| trace_path(traces, &task.scenario.name, seed)).filter(|trace| trace.is_file());
    let attachment = trace.map(|trace| trace.display().to_string());
    Case { name, outcome, wall: result.wall_s, properties, attachment }
}

/// A workflow command of GitHub Actions. Its own separators are escaped as it demands.
fn annotation(file: &str, line: u64, message: &str) -> String {
    let data = |text: &str| text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    let property = |text: &str| data(text).replace(':', "%3A").replace(',', "%2C");
    format!("::error file={},line={line}::{}", property(file), data(message))
}

/// What became of writing a file: nothing held if nobody can read that it did.
fn written(path: &Path, outcome: std::io::Result<()>) -> Exit {
    match outcome {
        Ok(()) => Exit::Held,
        Err(reason) => {
            warn(&format!("error: failed to write {}: {reason}", path.display()));
            Exit::Violated
        }
    }
}

fn append(path: &Path, text: &str) -> std::io::Result<()> {
    std::fs::OpenOptions::new().create(true).append(true).open(path)?.write_all(text.as_bytes())
}

/// The file whose text GitHub Actions shows on the page of a job.
#[expect(clippy::disallowed_methods, reason = "asks where to print, which no run depends on")]
fn step_summary() -> Option<PathBuf> {
    std::env::var_os("GITHUB_STEP_SUMMARY").filter(|path| !path.is_empty()).map(PathBuf::from)
}

#[expect(clippy::disallowed_methods, reason = "asks how to print, which no run depends on")]
fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_words_of_a_broken_run_are_kept_as_well_as_its_last() {
        let said = |count: usize| (0..count).map(|number| format!("{number}\n")).collect::<String>();
        assert_eq!(shortened(&said(2 * SAID)).len(), 2 * SAID);
        let short = shortened(&said(100));
        assert_eq!(short.len(), 2 * SAID + 1);
        assert_eq!((short[0].as_str(), short[SAID].as_str()), ("0", "… 76 more …"));
        assert_eq!(short.last().map(String::as_str), Some("99"));
        assert!(shortened("").is_empty());
    }
    use crate::sweep::tests::{failed, options, plain, result};

    #[test]
    fn an_annotation_keeps_its_separators() {
        assert_eq!(
            annotation("a,b:c.toml", 7, "100 %\nno: yes"),
            "::error file=a%2Cb%3Ac.toml,line=7::100 %25%0Ano: yes"
        );
    }

    #[test]
    fn a_failure_says_what_where_and_how_to_see_it_again() {
        let text = describe(&failed(7, "agreement"));
        for part in [
            "agreement at event 999, 41.310 s, on server-2",
            "It must hold.",
            "found, it did not",
            "scenarios/runbooks/sample.toml:79",
            "zipnet-sim run scenarios/runbooks/sample.toml --seed 7",
        ] {
            assert!(text.contains(part), "{part} is missing in {text}");
        }
    }

    #[test]
    fn a_suite_has_a_case_for_each_seed_and_one_for_all() {
        let mut task = Task::new(plain(), &options());
        while let Some(job) = task.next(0) {
            let done = if job.seed == 3 { failed(3, "agreement") } else { result(job.seed, Verdict::Held) };
            task.take(&job, Outcome::Finished(Box::new(done)));
        }
        let suite = suite(&task, &judge(&task, None), &options());
        assert_eq!(suite.cases.len(), 21);
        let failures = suite.cases.iter().filter(|case| case.outcome != CaseOutcome::Passed);
        assert_eq!(failures.map(|case| case.name.as_str()).collect::<Vec<_>>(), ["seed 3"]);
    }

    #[test]
    fn runs_on_processes_say_what_they_left_out_once() {
        let one = RunResult {
            live: true,
            not_controlled: vec!["the network".to_owned()],
            ..result(0, Verdict::Held)
        };
        let sums = Sums::of(&[&one, &one]);
        assert_eq!(sums.not_controlled, ["the network"]);
        assert!(
            !sums.to_string().contains("syncs") && sums.to_string().contains("rounds finalized"),
            "{sums}"
        );
        assert!(Sums::of(&[&result(0, Verdict::Held)]).to_string().contains("syncs"));
    }

    #[test]
    fn what_runs_did_adds_up() {
        let one = RunResult { faults: [("crash".to_owned(), 2)].into(), ..result(0, Verdict::Held) };
        let sums = Sums::of(&[&one, &one]);
        assert_eq!(sums.simulated, Seconds::from_millis(120_000));
        assert!(sums.to_string().ends_with("; faults: crash 4"), "{sums}");
    }
}
