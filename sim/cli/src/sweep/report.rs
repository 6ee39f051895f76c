//! What a sweep prints while it runs, and the files that it writes at the end.
//!
//! - [`lines`]: the columns; [`summary`]: the counts; [`counters`]: what `--verbose` adds.
//! - [`failure`]: a run that failed; [`backlog`]: when it is printed; [`explained`]: at what length.
//! - [`caveats`]: what a pass does not cover; [`warnings`]: the warnings among that; [`not_covered`]: what is printed.
//! - [`mutation`]: what `--mutate` has found.
//! - [`page`]: the diagrams and traces of the HTML report.
//! - [`progress`]: the progress bar.
//! - [`junit`], [`github`]: output for CI systems.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use zipnet_reports::report::Disruptions;
use zipnet_reports::{Report, Suite};
use zipnet_reports_format::coverage::Coverage;
use zipnet_reports_format::mutation::MutatedStep;
use zipnet_reports_format::words::{counted, counted_len};
use zipnet_reports_format::{
    Build, Caveat, ClusterResult, Exit, Finding, Hunt, Line, NOTHING_LEFT_BEHIND, Plan, RunResult,
    ScenarioResult, Scope, Seconds, SweepResult, Verdict,
};
use zipnet_sim_world::util::count;

use super::judge::{BASELINE, DEFECT_IS_FOUND, Judgement, judge, judge_together};
use super::process::{Broken, Job, Outcome, Part};
use super::task::Task;
use super::variant::Variant;
use super::{INTERRUPTED, Options, baselines, memory};
use crate::about;
use crate::stopwatch::Stopwatch;
use crate::sweep::one;
use crate::ui::streams::{Format, colored_to_stderr, colored_to_stdout, json_to_stdout, to_stderr};
use crate::ui::{output, terminal};

mod backlog;
mod caveats;
mod counters;
mod explained;
mod failure;
mod github;
mod junit;
mod lines;
mod mutation;
mod not_covered;
mod page;
mod progress;
mod summary;
mod warnings;

use backlog::Backlog;
use counters::Sums;
use explained::{Explained, Novelty};
pub(crate) use failure::{describe, gloss};
pub(crate) use github::annotate;
use lines::{Label, Layout, short_time, verbatim};
use progress::Progress;
use summary::Tally;

/// The most seeds that are listed for a scenario.
const SEEDS_LISTED: usize = 20;

/// The outcome of a sweep whose files are missing or incomplete.
const UNWRITTEN: &str = "results could not be written";

/// Prints what happens. Results go to standard output, progress to standard error.
#[derive(Debug)]
pub(crate) struct Reporter<'o> {
    options: &'o Options,
    watch: Stopwatch,
    /// By task: when its first run began.
    started: BTreeMap<usize, Stopwatch>,
    backlog: Backlog,
    explained: Explained,
    /// The tasks and reasons of the aborted runs that were printed.
    aborted: BTreeSet<(usize, String)>,
    /// Tasks before this one have their line.
    settled: usize,
    /// The verdict of the runs, regardless of write errors.
    verdict: Exit,
    has_write_error: bool,
    tally: Tally,
    /// The lines of the scenarios that did not pass, to be repeated at the end.
    recap: Vec<String>,
    suites: Vec<Suite>,
    page: Report,
    /// This binary, and those that made the runs.
    build: Build,
    builds: Vec<Build>,
    plan: Option<Plan>,
    scope: Scope,
    clusters: Vec<ClusterResult>,
    /// The failures that only all scenarios together show.
    findings: Vec<Finding>,
    /// The result lines so far, if they go to a file.
    results: String,
    /// Further lines of the summary, about what was covered.
    covered: Vec<String>,
    /// The steps of all scenarios that were mutated.
    mutated: Vec<MutatedStep>,
    /// The smallest anonymity set so far, and the first scenario that had it.
    smallest_set: Option<(u64, String)>,
    /// How long the slowest shard took, if shards are merged.
    shard_time: Option<Seconds>,
    /// How the names of all scenarios begin because of flags such as `--recommended`, which the summary names once.
    shared_prefix: String,
    layout: Layout,
    progress: Progress,
}

impl<'o> Reporter<'o> {
    /// A reporter that has printed nothing.
    pub(crate) fn new(options: &'o Options, tasks: &[Task]) -> Self {
        let has_color = match options.format {
            Format::Human => console::colors_enabled(),
            Format::Json => console::colors_enabled_stderr(),
        };
        let shared_prefix = shared_prefix(tasks);
        let names = tasks.iter().filter_map(|task| task.scenario.name.strip_prefix(&shared_prefix));
        let layout = Layout::new(terminal::width(), has_color, names);
        let is_for_tools =
            options.statement.is_some() || options.results.is_some() || options.format == Format::Json;
        let build = if is_for_tools { about::build_with_sha256() } else { about::build().clone() };
        Self {
            options,
            watch: Stopwatch::start(),
            started: BTreeMap::new(),
            backlog: Backlog::default(),
            explained: Explained::default(),
            aborted: BTreeSet::new(),
            settled: 0,
            verdict: Exit::Held,
            has_write_error: false,
            tally: Tally::default(),
            recap: Vec::new(),
            suites: Vec::new(),
            page: Report::default(),
            builds: vec![build.clone()],
            build,
            plan: None,
            scope: Scope::default(),
            clusters: Vec::new(),
            findings: Vec::new(),
            results: String::new(),
            covered: Vec::new(),
            mutated: Vec::new(),
            smallest_set: None,
            shard_time: None,
            shared_prefix,
            layout,
            progress: Progress::new(options.wall_budget),
        }
    }

    /// Prints what is about to run.
    pub(crate) fn start(&mut self, tasks: &[Task], plan: Plan) {
        self.plan = Some(plan);
        let (scenarios, jobs) = (counted_len(tasks.len(), "scenario"), counted_len(self.options.jobs, "run"));
        let shard = self.options.shard.name().map(|shard| format!(", shard {shard}")).unwrap_or_default();
        let live = self.options.live.as_ref().map(|folders| format!(", with the binaries in {folders}"));
        let text = format!("{scenarios}{shard}, {jobs} at a time{}", live.unwrap_or_default());
        self.line(&self.layout.labelled(Label::Running, None, &text));
    }

    /// Notes that a run begins.
    pub(crate) fn begin(&mut self, job: &Job) {
        self.started.entry(job.task).or_insert_with(Stopwatch::start);
        if job.part == Part::Sweep {
            self.backlog.begin(job.task, job.seed);
        }
    }

    /// Shows how far the sweep is.
    pub(crate) fn progress(&mut self, tasks: &[Task]) {
        self.progress.update(tasks);
    }

    /// Takes the outcome of one run, and prints its result line. [`settle`](Self::settle) prints its failure.
    pub(crate) fn run(&mut self, task: &Task, job: &Job, outcome: &Outcome) {
        let mut failed = None;
        match outcome {
            Outcome::Cut => {}
            Outcome::Broken(broken) => self.abort(task, job, broken),
            // The line of the scenario has the results of its mutants.
            Outcome::Finished(_) if matches!(job.part, Part::Mutant(_)) => {}
            Outcome::Finished(result) => {
                let line = Line::Run(Box::new(result.without_checkpoints()));
                self.page.add(&line);
                self.data(&line);
                failed = (result.verdict != Verdict::Held).then(|| result.without_checkpoints());
            }
        }
        if job.part == Part::Sweep {
            self.backlog.end(job.task, job.seed, failed);
        }
    }

    /// Prints a run that ended without a result. Only the first with its reason shows its output.
    fn abort(&mut self, task: &Task, job: &Job, broken: &Broken) {
        let is_first = self.aborted.insert((job.task, broken.what.clone()));
        let mut shown = broken.clone();
        if !is_first && !self.options.verbose {
            shown.said.clear();
        }
        self.progress.suspend(|| {
            to_stderr(&failure::describe_broken(&job.scenario.display().to_string(), job.seed, &shown));
            if is_first {
                annotate(&task.scenario.path, 1, &broken.what);
            }
        });
    }

    /// Takes the runs of these sweeps, out of `expected` shards, and prints those that failed. The overall exit code is
    /// at least as severe as `exit`.
    pub(crate) fn recall(&mut self, tasks: &[Task], sweeps: &[SweepResult], expected: u64, exit: Exit) {
        self.covered.push(format!("{} of {}", sweeps.len(), counted(expected, "shard")));
        self.tally.lacking += u64::from(exit != Exit::Held);
        self.builds = sweeps.iter().map(|sweep| sweep.build.clone()).collect();
        self.shard_time = sweeps.iter().map(|sweep| sweep.wall_s).max();
        self.verdict = self.verdict.and(exit);
        self.findings.extend(sweeps.iter().flat_map(|sweep| &sweep.findings).cloned());
        for (index, task) in tasks.iter().enumerate() {
            for result in task.results() {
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
        let trace = super::traces::written(self.options, task, result);
        if let Some(link) = trace.as_deref().and_then(|trace| page::link(self.options, trace)) {
            self.page.add_trace(&task.scenario.path, result.seed, &link);
        }

        let name = format!("{} seed {}", self.shown_name(&task.scenario.name), result.seed);
        let novelty = self.explained.add(index, &name, result);
        let text = match &novelty {
            Novelty::Seed => return,
            _ if self.options.verbose => failure::describe_verbosely(result),
            Novelty::Cluster => describe(result),
            Novelty::Variation { of } => failure::mention(result, of),
        };

        if self.options.format == Format::Human {
            let lead = self.layout.paint(result.exit(), &format!("{:>7} {}", "---", result.verdict)) + " ";
            let mut lines = vec![terminal::wrap_to(self.layout.width, &lead, &(name + gloss(result))), text];
            lines.extend(trace.map(|it| verbatim(&format!("zipnet-sim show {}", one::quoted_path(&it)))));
            self.line(&(lines.join("\n") + "\n"));
        }
        if novelty == Novelty::Cluster
            && let Some(failure) = &result.failure
        {
            let text = format!("{}: {} {}", failure.property, failure.sentence, failure.detail);
            self.progress.suspend(|| annotate(&failure.file, failure.line, &text));
        }
    }

    /// Prints the failures that are due, and the line of each scenario that is finished, in the order of the selection.
    pub(crate) fn settle(&mut self, tasks: &[Task]) {
        while let Some(task) = tasks.get(self.settled).filter(|task| task.is_finished()) {
            self.scenario(task, None);
        }
        while let Some((index, result)) = self.backlog.next_in_order() {
            self.failure(&tasks[index], index, &result);
        }
    }

    /// Prints the rest and the summary, writes what was asked for, and returns the exit code.
    /// `unwritten` says what could not be written meanwhile.
    pub(crate) fn conclude(mut self, tasks: &mut [Task], cut: Option<&str>, unwritten: Option<&str>) -> Exit {
        self.progress.finish();
        while let Some(task) = tasks.get(self.settled) {
            self.scenario(task, cut);
        }
        self.judge_whole(tasks, cut);
        if let Some(path) = &self.options.junit {
            self.written(path, fs::write(path, zipnet_reports::junit(&self.suites)));
        }
        if let Some(sentence) = unwritten {
            to_stderr(&format!(
                "{sentence}\nThe results of this run, and possibly of others, are incomplete."
            ));
            self.has_write_error = true;
        }
        let elapsed: Seconds = self.watch.elapsed().into();
        self.scope = scope(tasks);
        self.clusters = memory::clusters(tasks, self.options.previous.as_ref());
        self.page.add(&self.last_line(cut, elapsed));
        if let Some(path) = &self.options.statement {
            self.written(path, fs::write(path, self.page.to_statement(&self.builds)));
        }
        if let Some(path) = &self.options.report {
            self.page.draw(|alike, run| match cut {
                Some(INTERRUPTED) => Err(INTERRUPTED.to_owned()),
                Some(_) | None => page::events(tasks, alike, run),
            });
            for (file, written) in page::write_viewers(&mut self.page, tasks, self.options) {
                self.written(&file, written);
            }
            self.written(path, fs::write(path, self.page.to_html()));
        }
        if let Some(path) = github::step_summary() {
            self.written(&path, github::append(&path, &self.page.to_markdown()));
        }
        if let Some(path) = &self.options.results {
            self.written(path, self.save_results(path, tasks, self.last_line(cut, elapsed)));
        }
        self.data(&self.last_line(cut, elapsed));
        self.line(&self.summary(cut, self.shard_time.unwrap_or(elapsed)));
        self.exit()
    }

    /// Makes the checks that belong to no scenario.
    fn judge_whole(&mut self, tasks: &[Task], cut: Option<&str>) {
        let mut reason = cut.filter(|_| self.tally.lacking > 0).map(str::to_owned);
        if self.options.unlink && self.verdict == Exit::Held && self.tally.unlinked == 0 {
            (self.verdict, self.tally.lacking) = (Exit::Inconclusive, 1);
            reason = Some("--unlink compared no run".to_owned());
            self.covered.extend(reason.clone());
        }
        self.findings.extend(judge_together(tasks));
        for finding in &self.findings {
            (self.verdict, self.tally.lacking) = (self.verdict.and(finding.exit()), 1);
            self.covered.push(finding.to_string());
        }
        if self.tally.lacking > 0 {
            self.suites.push(junit::of_whole(&self.findings, reason.unwrap_or_else(|| self.outcome())));
        }
    }

    /// If the file is also that of `--previous`, the failures that another sweep has saved in it meanwhile are kept.
    fn save_results(&self, path: &Path, tasks: &[Task], mut last: Line) -> io::Result<()> {
        let write = |last: &Line| output::replace(path, &[self.results.as_str(), &last.to_text()].concat());
        let Some(previous) = &self.options.previous else { return write(&last) };
        output::exclusively(path, || {
            if let Line::Sweep(sweep) = &mut last {
                sweep.clusters = memory::clusters(tasks, Some(&previous.refreshed(path, tasks)));
            }
            write(&last)
        })
    }

    fn written(&mut self, path: &Path, outcome: io::Result<()>) {
        self.has_write_error |= outcome.map_err(|reason| output::refuse(path, &reason)).is_err();
    }

    /// A write error shares exit code 1 with a violation: a sweep without its results must not pass.
    fn exit(&self) -> Exit {
        if self.has_write_error { self.verdict.and(Exit::Violated) } else { self.verdict }
    }

    fn outcome(&self) -> String {
        let clusters = self.page.unexpected();
        let is_unfinished = clusters.runs() > 0
            && clusters.by_size().iter().all(|(alike, _)| alike.property == NOTHING_LEFT_BEHIND);
        match (self.has_write_error, self.verdict) {
            (false, Exit::NotConverged) if is_unfinished => {
                "no convergence: a procedure is unfinished".to_owned()
            }
            (false, verdict) => verdict.to_string(),
            (true, Exit::Held) => UNWRITTEN.to_owned(),
            (true, verdict) => format!("{verdict}, and {UNWRITTEN}"),
        }
    }

    fn last_line(&self, cut: Option<&str>, elapsed: Seconds) -> Line {
        let tally = &self.tally;
        Line::Sweep(Box::new(SweepResult {
            build: self.build.clone(),
            exit: self.exit().code(),
            outcome: self.outcome(),
            stopped: cut.map(str::to_owned),
            live: self.options.live.as_ref().map(|folders| folders.bin.display().to_string()),
            shard: self.options.shard.name(),
            plan: self.plan.clone(),
            command: Some(command()),
            scope: self.scope.clone(),
            clusters: self.clusters.clone(),
            findings: self.findings.clone(),
            scenarios: tally.scenarios,
            runs: tally.runs,
            passed: tally.passed(),
            failed: tally.failed(),
            repeated: tally.repeated,
            simulated_s: tally.simulated,
            cpu_s: tally.cpu,
            wall_s: elapsed,
        }))
    }

    fn summary(&self, cut: Option<&str>, elapsed: Seconds) -> String {
        let (layout, tally) = (self.layout, &self.tally);
        let mut lines = vec![String::new()];
        let is_verbose = self.options.verbose;
        if tally.passed() > 0 {
            let groups = self.page.not_covered();
            lines.extend(not_covered::describe(&groups, layout, is_verbose, |name| self.shown_name(name)));
        }
        let clusters = self.page.unexpected();
        if clusters.runs() > 1 || self.clusters.iter().any(|cluster| cluster.trend.is_some()) {
            for line in clusters.to_string().lines() {
                let is_command = line.trim_start().starts_with("smallest:");
                lines.push(if is_command {
                    line.to_owned()
                } else {
                    terminal::wrap_to(layout.width, "", line)
                });
            }
            lines.push(String::new());
        }
        let mut counts = tally.summary(self.options).into_iter();
        lines.extend(
            counts.next().map(|first| layout.labelled(Label::Summary(self.exit()), Some(elapsed), &first)),
        );
        let label = if self.shard_time.is_some() { "incomplete" } else { "stopped early" };
        let stopped = cut.map(|reason| format!("{label}: {reason}"));
        let anonymity = self.smallest_set.as_ref().map(|(size, name)| match tally.scenarios {
            1 => describe_set(*size),
            _ => format!("{}, in {}", describe_set(*size), self.shown_name(name)),
        });
        let set_limit = (is_verbose && anonymity.is_some()).then(|| SET_LIMIT.to_owned());
        // A failure can be repeated only with its build, and a rehearsal is about the releases that it names.
        let needs_scope = is_verbose || self.exit() != Exit::Held || !self.scope.upgrades.is_empty();
        lines.extend(
            counts
                .chain(mutation::summarize(&self.mutated))
                .chain(self.page.disruptions(|name| self.shown_name(name)))
                .chain(anonymity)
                .chain(set_limit)
                .chain(needs_scope.then(|| self.scope.to_string()))
                .chain(self.covered.clone())
                .chain(stopped)
                .chain([self.outcome()])
                .map(|line| layout.continued(&line)),
        );
        if tally.scenarios > 1 {
            lines.extend(self.recap.iter().cloned());
        }
        // CI scripts read this line.
        lines.push(format!("{} passed, {} failed", tally.passed(), tally.failed()));
        lines.join("\n")
    }

    /// A scenario's name without the prefix that all have.
    fn shown_name<'n>(&self, name: &'n str) -> &'n str {
        name.strip_prefix(&self.shared_prefix).unwrap_or(name)
    }

    fn scenario(&mut self, task: &Task, cut: Option<&str>) {
        while let Some(result) = self.backlog.next_of(self.settled) {
            self.failure(task, self.settled, &result);
        }

        let judgement = judge(task, cut);
        let elapsed = self.started.get(&self.settled).map_or(Seconds::ZERO, |watch| watch.elapsed().into());
        self.settled += 1;
        self.page.add_source(&task.scenario.path, &task.scenario.text);
        self.verdict = self.verdict.and(judgement.exit);
        self.suites.push(junit::suite(task, &judgement, self.options));
        self.tally.add(task, &judgement);
        for finding in &judgement.findings {
            self.progress
                .suspend(|| annotate(&task.scenario.path, finding.line.into(), &finding.to_string()));
        }

        let sums = Sums::of(&task.results().collect::<Vec<_>>());
        let coverage = Coverage::of(task.sweep.results());
        let smallest_anonymity_set = smallest_set(task);
        let smallest = smallest_anonymity_set.map(|size| (size, task.scenario.name.clone()));
        self.smallest_set =
            self.smallest_set.take().into_iter().chain(smallest).min_by_key(|(size, _)| *size);
        let mut own = Tally::default();
        own.add(task, &judgement);
        let time = self.shard_time.map_or(elapsed, |_| task.results().map(|result| result.wall_s).sum());
        let name = self.shown_name(&task.scenario.name);
        let first = self.layout.scenario(judgement.exit, time, name, &own.column(task.planned()));
        // Those that were only stopped early need no second mention.
        if own.has_failures() {
            self.recap.push(first.clone());
        }
        let text = [vec![first], self.details(task, &judgement, &sums, coverage)].concat().join("\n");

        let scope = scope(core::slice::from_ref(task));
        let not_covered = caveats::of(task, &judgement, &scope.unchecked);
        for warning in not_covered.iter().filter_map(Caveat::warning_text) {
            self.progress.suspend(|| github::warn(&task.scenario.path, warning));
        }
        self.mutated.extend_from_slice(&judgement.steps);

        let held = task.sweep.results().filter(|result| result.verdict == Verdict::Held).count();
        let line = Line::Scenario(Box::new(ScenarioResult {
            scenario: task.scenario.path.clone(),
            name: task.scenario.name.clone(),
            title: task.scenario.title.clone(),
            text: about::digest(task.scenario.text.as_bytes()),
            outcome: outcome_word(judgement.exit).to_owned(),
            mode: task.mode.clone(),
            scope,
            seeds: count(seeds(task)),
            runs: count(task.runs()),
            runs_left_out: (task.left_out > 0).then_some(task.left_out),
            held: count(held),
            repeated: own.repeated,
            simulated_s: sums.simulated,
            cpu_s: sums.cpu,
            wall_s: elapsed,
            counts: sums.counts,
            smallest_anonymity_set,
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
            without_effect: judgement.without_effect,
            not_covered,
            mutation: judgement.steps,
            findings: judgement.findings,
        }));
        self.page.add(&line);
        self.data(&line);
        self.line(&text);
    }

    /// The lines below that of a scenario. Most scenarios that pass have none.
    fn details(&self, task: &Task, judgement: &Judgement, sums: &Sums, coverage: Coverage) -> Vec<String> {
        let mut prose = Vec::new();
        if self.options.verbose {
            let passed = if self.options.live.is_some() { "on real processes" } else { "simulated" };
            let (time, cpu) = (short_time(sums.simulated), short_time(sums.cpu));
            prose.push(format!("{}, {time} {passed}, {cpu} of CPU time", counted_len(seeds(task), "seed")));
            prose.push(sums.to_string());
            prose.extend(smallest_set(task).map(|size| format!("{} {SET_LIMIT}", describe_set(size))));
            let mut disruptions = Disruptions::default();
            task.sweep.results().for_each(|result| disruptions.add(result));
            prose.extend(disruptions.lines(None));
            prose.extend(sums.rates());
        }
        if task.until_saturated {
            prose.push(coverage.to_string());
        }
        let previous = || task.results().filter_map(|result| result.previous_release.as_ref());
        if let Some(first) = previous().next() {
            let old: u64 = previous().map(|it| it.processes).sum();
            let all = old + previous().map(|it| it.other_processes).sum::<u64>();
            prose.push(format!("{old} of {all} processes ran release {:.8}", first.commit));
        }
        // A finding about the hunt says the same at more length.
        let hunt =
            judgement.hunt.clone().filter(|hunt| judgement.findings.iter().all(|it| it.detail != *hunt));
        prose.extend(
            hunt.filter(|_| self.options.verbose || judgement.exit != Exit::Held && task.is_finished()),
        );
        let failed: Vec<_> = task.failed_seeds().collect();
        if failed.len() > 1 {
            let listed: Vec<_> = failed.iter().take(SEEDS_LISTED).map(u64::to_string).collect();
            let more = failed.len() - listed.len();
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            prose.push(format!("failed seeds: {}{more}", listed.join(", ")));
        }
        let mut lines: Vec<_> = prose.iter().map(|line| self.layout.detail(line)).collect();
        lines.extend(mutation::describe(&judgement.steps, self.options.verbose));
        // If it is unfinished, the first finding says so, as the scenario's line and the summary do.
        for finding in judgement.findings.iter().skip(usize::from(!task.is_finished())) {
            if (finding.verdict, &*finding.property) == (Verdict::Violated, BASELINE) {
                let changes = baselines::describe(finding, self.options.verbose);
                lines.extend(changes.iter().map(|line| self.layout.detail(line)));
            } else {
                lines.push(self.layout.detail(&finding.to_string()));
            }
            lines.push(verbatim(&format!("{}:{}", task.scenario.path, finding.line)));
            lines.extend(repeat_hunt(task, finding).as_deref().map(verbatim));
        }
        lines
    }

    /// Prints a line for machines, if these are asked for.
    fn data(&mut self, line: &Line) {
        if self.options.results.is_some() {
            self.results.push_str(&line.to_text());
        }
        if self.options.format == Format::Json {
            self.progress.suspend(|| json_to_stdout(&line.to_text()));
        }
    }

    /// Prints text for people, which [`Layout`] has made printable: with the results, or beside them if these are JSON.
    fn line(&self, text: &str) {
        self.progress.suspend(|| match self.options.format {
            Format::Human => colored_to_stdout(text),
            Format::Json => colored_to_stderr(text),
        });
    }
}

/// The command line of this process, quoted for the shell.
fn command() -> String {
    let arguments =
        std::env::args_os().skip(1).map(|argument| zipnet_facts::shell::word(&argument.to_string_lossy()));
    ["zipnet-sim".to_owned()].into_iter().chain(arguments).collect::<Vec<_>>().join(" ")
}

/// If a finding is about a planted defect: the command for the run that ended the search, or else for its first run.
fn repeat_hunt(task: &Task, finding: &Finding) -> Option<String> {
    let hunt = task.hunt.as_ref().filter(|_| finding.property.starts_with(DEFECT_IS_FOUND))?;
    let seed = hunt.end().or_else(|| hunt.done.keys().next().copied())?;
    let path = Path::new(&task.scenario.path);
    Some(one::reproduce(path, seed, one::Extra::default(), Some(&hunt.planted.defect)))
}

fn scope(tasks: &[Task]) -> Scope {
    let scope = Scope::of(tasks.iter().flat_map(|task| task.results().map(move |run| (&task.mode, run))));
    let modes = tasks.iter().filter(|task| task.results().next().is_some()).map(flags).collect();
    Scope { modes, ..scope }
}

/// The flags of a task's variant and mode, or `plain`. A deployment that the file selects counts as one.
fn flags(task: &Task) -> String {
    let variant = Variant::split(Path::new(&task.scenario.path)).0;
    let mut flags = Vec::from_iter(variant.flags());
    if !variant.recommended
        && let Ok(scenario) = zipnet_scenarios_format::read_recorded("", &task.scenario.text)
        && scenario.recommended.is_some()
    {
        flags.push(if scenario.is_as_created() { "[deployment]" } else { "[recommended]" }.to_owned());
    }
    if flags.is_empty() || !task.mode.is_plain() {
        flags.push(task.mode.to_string());
    }
    flags.join(" ")
}

/// The smallest anonymity set in a scenario's runs without a planted defect.
fn smallest_set(task: &Task) -> Option<u64> {
    task.sweep.results().filter_map(RunResult::smallest_anonymity_set).min()
}

/// The prefix that the variant gives to the names of all scenarios. Empty if they differ in their variants.
fn shared_prefix(tasks: &[Task]) -> String {
    let prefix = |task: &Task| Variant::split(Path::new(&task.scenario.path)).0.prefix('-');
    let mut prefixes = BTreeSet::from_iter(tasks.iter().map(prefix));
    if prefixes.len() == 1 { prefixes.pop_first().unwrap_or_default() } else { String::new() }
}

/// What the smallest anonymity set measures, and what it does not.
const SET_LIMIT: &str =
    "(the clients of one round, among which an author hides; a message that has waited can hide among fewer)";

fn describe_set(size: u64) -> String {
    format!("smallest anonymity set: {}", counted(size, "client"))
}

/// How many different seeds a scenario was run with.
fn seeds(task: &Task) -> usize {
    let hunted = task.hunt.iter().flat_map(|hunt| hunt.done.keys());
    task.sweep.done.keys().chain(hunted).collect::<BTreeSet<_>>().len()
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
