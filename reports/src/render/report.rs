//! Renders a sweep as a self-contained HTML page that needs no scripts or network.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use maud::{DOCTYPE, Html, html};
use sha2::{Digest as _, Sha256};
use zipnet_reports_format::sweep::{Line, Measured, ScenarioResult, Seen, SweepResult};
use zipnet_reports_format::words::{amount, counted, counted_len, markdown, markdown_code, printable, time};
use zipnet_reports_format::{Failure, NOTHING_LEFT_BEHIND, RunResult, Seconds, StepOutcome, Verdict};

use crate::events::{Events, Focus};
use crate::render::cluster::{Alike, Clusters, Example};

mod causes;
mod detail;
mod diagram;
mod disruptions;
mod failures;
mod mutation;
mod navigation;
mod not_covered;
mod overview;
mod spread;
mod statement;
mod trace;
mod viewer;

use causes::Causes;
pub use causes::{in_short, leftovers};
use diagram::End;
pub use disruptions::Disruptions;
pub use not_covered::{CaveatGroup, NAMED_MAX, NOT_COVERED, Occurrence};
use overview::Checked;
use spread::Spreads;
pub use trace::of_trace;

/// No further diagram is drawn once they take this many bytes: half the size budget of a page about 500 runs.
const DIAGRAMS_LEN_MAX: usize = 1_000_000;

/// The last section of `docs/reference/simulator.md` in short, with its headings.
const NOT_MODELED: [(&str, &str); 6] = [
    (
        "Features that no simulation runs",
        "HTTP, audit logs, the databases of state format 1, and the commands that read or publish messages.",
    ),
    ("Network", "single packets, congestion, corruption in transit, the handshake, NAT and DNS."),
    (
        "Time and load",
        "the real cost of computation, races within a millisecond, memory limits, more than 1,000 \
         clients, and random faults among more than about 30 nodes. Tasks are scheduled in random order, so each seed is one sample.",
    ),
    ("Disk", "damage to small files, torn sectors, and file systems that lose a rename."),
    (
        "Adversaries",
        "Byzantine behavior beyond that in the scenario, the load of a flood, and inference from timing or \
         from participation patterns.",
    ),
    (
        "Builds and environment",
        "other versions of the code, real TDX machines, and everything around the node, such as secret files and the HTTP pages.",
    ),
];

/// Everything that a page shows. Feed it the lines of one sweep, or of several that were shards of one.
#[derive(Debug, Default)]
pub struct Report {
    sweeps: Vec<SweepResult>,
    scenarios: Vec<ScenarioResult>,
    /// By scenario file and whether faults were drawn, and then by the defect that was planted.
    runs: BTreeMap<(String, bool), BTreeMap<Option<String>, Runs>>,
    failures: Clusters,
    /// The smallest run of each cluster, or why it is not drawn.
    diagrams: BTreeMap<Alike, Result<Html, String>>,
    /// What each property has checked, by its name.
    properties: BTreeMap<String, Checked>,
    /// The text of each scenario file.
    sources: BTreeMap<String, String>,
    /// By scenario file and seed: the kept trace, relative to the page.
    traces: BTreeMap<(String, u64), String>,
    /// The same for the pages that show these traces.
    viewers: BTreeMap<(String, u64), String>,
    /// The chain hashes of all runs.
    chains: BTreeSet<String>,
    diverged: u64,
    unlinked: u64,
}

/// What is kept of the runs of one scenario.
#[derive(Debug, Default)]
struct Runs {
    stages: Vec<Stage>,
    spreads: Spreads,
    /// The first seed in which each `sometimes` happened, by its id.
    sometimes: BTreeMap<String, u64>,
    /// The number of runs, and the seeds of those that failed.
    count: u64,
    failed: BTreeSet<u64>,
    causes: Causes,
    disruptions: Disruptions,
}

/// A step over all runs. Times are in milliseconds since the beginning of the run.
#[derive(Debug)]
struct Stage {
    id: String,
    say: String,
    started: Vec<u64>,
    ended: Vec<u64>,
    failed: u64,
    /// The longest gap between two rounds after its actions.
    pause: Option<Seconds>,
}

impl Report {
    /// Adds a result line.
    pub fn add(&mut self, line: &Line) {
        match line {
            Line::Run(run) => self.add_run(run),
            Line::Scenario(scenario) => self.scenarios.push((**scenario).clone()),
            Line::Sweep(sweep) => self.sweeps.push((**sweep).clone()),
        }
    }

    /// Adds the result of one run.
    pub fn add_run(&mut self, run: &RunResult) {
        let Runs { stages, spreads, sometimes, count, failed, causes, disruptions } = self
            .runs
            .entry((run.scenario.clone(), run.strike.is_some()))
            .or_default()
            .entry(run.defect.clone())
            .or_default();
        for step in &run.steps {
            let place = stages.iter().position(|stage| stage.id == step.id).unwrap_or_else(|| {
                stages.push(Stage {
                    id: step.id.clone(),
                    say: step.say.clone(),
                    started: Vec::new(),
                    ended: Vec::new(),
                    failed: 0,
                    pause: None,
                });
                stages.len() - 1
            });
            let stage = &mut stages[place];
            stage.started.push(step.started_s.millis());
            stage.ended.extend(step.ended_s.map(Seconds::millis));
            stage.failed += u64::from(step.outcome == StepOutcome::Failed);
            stage.pause = stage.pause.max(step.pause_s);
        }
        spreads.add(run);
        causes.add(run);
        disruptions.add(run);
        *count += 1;
        failed.extend((run.verdict != Verdict::Held).then_some(run.seed));
        for (name, cases) in &run.checked {
            self.properties.entry(name.clone()).or_default().add(*cases);
        }
        for name in &run.waived {
            self.properties.entry(name.clone()).or_default().runs_off += 1;
        }
        for (id, _) in run.sometimes.iter().filter(|(_, happened)| **happened) {
            let first = sometimes.entry(id.clone()).or_insert(run.seed);
            *first = run.seed.min(*first);
        }
        self.failures.add(run);
        self.chains.insert(run.chain.clone());
        self.diverged += u64::from(run.verdict == Verdict::Diverged);
        self.unlinked += u64::from(run.unlinked);
    }

    /// Adds the text of a scenario file, so that a failure can show its line.
    pub fn add_source(&mut self, scenario: &str, text: &str) {
        self.sources.insert(scenario.to_owned(), text.to_owned());
    }

    /// Records the path of a run's trace, relative to the page.
    pub fn add_trace(&mut self, scenario: &str, seed: u64, path: &str) {
        self.traces.insert((scenario.to_owned(), seed), path.to_owned());
    }

    /// Records the path of the page that shows a run's trace, relative to this page.
    pub fn add_viewer(&mut self, scenario: &str, seed: u64, path: &str) {
        self.viewers.insert((scenario.to_owned(), seed), path.to_owned());
    }

    /// Unexpected failures: all but those of a planted defect that was searched for.
    #[must_use]
    pub fn unexpected(&self) -> Clusters {
        let mut clusters = self.failures.clone();
        for hunt in self.scenarios.iter().filter_map(|scenario| scenario.hunt.as_ref()) {
            clusters.forget(&hunt.defect);
        }
        self.sweeps.iter().flat_map(|sweep| &sweep.clusters).for_each(|cluster| clusters.mark(cluster));
        clusters
    }

    /// Draws the smallest run of each cluster, after all lines have been added. `events` returns a run's event lines up
    /// to its failure, or the reason why they are unavailable.
    pub fn draw(&mut self, mut events: impl FnMut(&Alike, &Example) -> Result<String, String>) {
        let mut len = 0;
        for (alike, cluster) in self.unexpected().by_size() {
            let lines = if len < DIAGRAMS_LEN_MAX {
                events(alike, &cluster.smallest)
            } else {
                Err("the report has reached its size limit".to_owned())
            };
            let drawn = lines.and_then(|lines| {
                let events = Events::read(&lines);
                let (end, _) = noticed(&events, alike.verdict, &cluster.smallest.failure)
                    .ok_or("the event of the failure is missing")?;
                Ok(diagram::draw(&events, end))
            });
            len += drawn.clone().map_or(0, |drawn| drawn.into_string().len());
            self.diagrams.insert(alike.clone(), drawn);
        }
    }

    /// The runs of a scenario that had to hold, with the defect that was planted in them by hand.
    fn runs_of(&self, scenario: &ScenarioResult) -> Option<(&Option<String>, &Runs)> {
        let hunted = scenario.hunt.as_ref().map(|hunt| &hunt.defect);
        let of = |is_struck| self.runs.get(&(scenario.scenario.clone(), is_struck));
        // Older results have no mode.
        of(scenario.mode.draws_faults())
            .or_else(|| of(!scenario.mode.draws_faults()))?
            .iter()
            .find(|(defect, _)| defect.is_none() || defect.as_ref() != hunted)
    }

    /// The most severe outcome, as text.
    fn outcome(&self) -> (&str, bool) {
        let worst = self.sweeps.iter().find(|sweep| sweep.exit != 0).or(self.sweeps.first());
        worst.map_or(("the sweep did not finish", false), |sweep| (sweep.outcome.as_str(), sweep.exit == 0))
    }

    /// Renders the report as a self-contained HTML page.
    #[must_use]
    pub fn to_html(&self) -> String {
        let (outcome, held) = self.outcome();
        let sum = |of: fn(&SweepResult) -> u64| self.sweeps.iter().map(of).sum::<u64>();
        let simulated: Seconds = self.sweeps.iter().map(|sweep| sweep.simulated_s).sum();
        let is_live = self.sweeps.iter().any(|sweep| sweep.live.is_some());
        let body = html! {
            header {
                h1 class=(if held { "held" } else { "failed" }) { (capitalized(outcome)) }
                (self.totals())
                p {
                    (counted(sum(|sweep| sweep.scenarios), "scenario")) ", "
                    (counted(sum(|sweep| sweep.runs), "run")) ", "
                    (time(simulated)) @if is_live { " on real processes." } @else { " simulated." }
                }
                (disruptions::paragraphs(&self.disruptions(|name| name)))
                @for sweep in self.sweeps.iter().filter(|sweep| !sweep.scope.seeds.is_empty()) {
                    p class="note" { "The verdict covers " (sweep.scope) "." }
                }
                @for sweep in self.sweeps.iter().filter(|sweep| sweep.stopped.is_some()) {
                    p class="failed" { "Stopped early: " (sweep.stopped.as_deref().unwrap_or_default()) }
                }
                @for command in self.sweeps.iter().filter_map(|sweep| sweep.command.as_ref()) { (verbatim(command)) }
            }
            main {
                (self.failed())
                (self.not_covered_html())
                (self.overview())
                (self.properties())
                (self.anonymity())
                section {
                    h2 { "Details of the scenarios" }
                    @for scenario in self.failed_first() { (self.scenario(scenario)) }
                }
                @if !is_live {
                    (self.determinism(sum(|sweep| sweep.runs), sum(|sweep| sweep.repeated)))
                    (not_modeled())
                }
            }
            footer {
                @for build in self.sweeps.iter().map(|sweep| sweep.build.to_string()).collect::<BTreeSet<_>>() {
                    p { "zipnet-sim " (build) }
                }
            }
        };
        page(&format!("zipnet scenarios: {outcome}"), &body, None)
    }

    fn anonymity(&self) -> Html {
        let rows = html! {
            @for (scenario, (_, runs)) in self.scenarios.iter().filter_map(|scenario| Some((scenario, self.runs_of(scenario)?))) {
                @let crowds = &runs.spreads.crowds;
                (crowds.row(&format!("{} ({})", scenario.title, counted(crowds.samples(), "round")), false))
            }
        };
        let has_rows = !rows.clone().into_string().is_empty();
        html! {
            @if has_rows {
                section {
                    h2 { "Anonymity of rounds" }
                    p {
                        "The number of honest participants of each finalized round. This is an upper bound on \
                         the anonymity of a message: one that has waited through a stall or an absence can hide among fewer. "
                        "A size of 1 means no anonymity. Rounds after the end of the procedure count too."
                    }
                    (spread::table("scenario", &rows))
                }
            }
        }
    }

    fn determinism(&self, runs: u64, repeated: u64) -> Html {
        html! {
            section {
                h2 { "Determinism" }
                ul {
                    @if self.diverged > 0 { li class="failed" { (counted(self.diverged, "run")) " diverged when repeated." } }
                    @if repeated > 0 {
                        li { "Repeated with identical events: " (repeated) " of " (counted(runs, "run")) "." }
                    } @else if self.diverged == 0 {
                        li { "No run was repeated. " code { "--check-determinism" } " sets the fraction of runs to repeat." }
                    }
                    @if self.unlinked > 0 {
                        li { (counted(self.unlinked, "run")) " looked the same to an outside observer when one client published nothing." }
                    }
                    li { "Distinct event sequences: " (self.chains.len()) "." }
                    li { "A seed reproduces its run only with the same build." }
                }
            }
        }
    }

    fn scenario(&self, scenario: &ScenarioResult) -> Html {
        let runs = self.runs_of(scenario).map(|(_, runs)| runs);
        html! {
            details class={ "scenario " (overview::filter(scenario)) } {
                summary { span class=(class(&scenario.outcome)) { (self.label_of(scenario)) } " " (scenario.title)
                    @if let count @ 1.. = scenario.not_covered.iter().filter(|it| it.is_warning()).count() { " (" (counted_len(count, "warning")) ")" }
                }
                // A link to an element inside opens the details.
                p id=(scenario.name) {
                    (self.passed(scenario)) " · " code { (scenario.scenario) }
                    @if !scenario.mode.is_plain() { " " code { (scenario.mode) } }
                }
                (self.failed_seeds(scenario))
                (self.causes_in_full(scenario))
                @for finding in &scenario.findings {
                    p class="failed" { (finding) " (line " (finding.line) ")" }
                }
                @if let Some(hunt) = &scenario.hunt { p { "Planted defect: " (hunt.said) "." } }
                @if scenario.coverage.seen > 0 { p { (capitalized(&scenario.coverage.to_string())) "." } }
                @if let Some(runs) = runs {
                    (disruptions::paragraphs(&runs.disruptions.lines(None)))
                    (procedure(&runs.stages))
                }
                (mutation::mistakes(&scenario.mutation))
                (expectations(scenario, runs))
                @if let Some(runs) = runs { (runs.spreads.show(scenario)) }
                details {
                    summary { "Totals over all runs" }
                    ul { @for (name, count) in scenario.counts.named() { li { (name) ": " (count) } } }
                }
            }
        }
    }

    /// Renders a short version of the report as Markdown, for the summary page of a CI job.
    #[must_use]
    pub fn to_markdown(&self) -> String {
        let (outcome, _) = self.outcome();
        let mut lines = vec![format!("### zipnet scenarios: {outcome}"), String::new()];
        let clusters = self.unexpected();
        for (alike, cluster) in clusters.by_size() {
            let trend = clusters.trend(alike).map(|trend| format!(" ({trend})")).unwrap_or_default();
            let Failure { sentence, reproduce, .. } = &cluster.smallest.failure;
            let runs = counted(cluster.runs, "run");
            let (property, sentence) = (markdown(&alike.property), markdown(sentence));
            lines.push(format!("- **{property}**{trend} in {runs}: {sentence} {}", markdown_code(reproduce)));
        }
        lines.extend(
            clusters.earlier().map(|(alike, trend)| format!("- {} ({trend})", markdown(&alike.property))),
        );
        for scenario in &self.scenarios {
            lines.extend(scenario.findings.iter().map(|finding| {
                let trend = clusters.trend_of(&scenario.scenario, finding);
                let trend = trend.map(|trend| format!(" ({trend})")).unwrap_or_default();
                format!("- **{}**{trend}: {}", markdown(&scenario.name), markdown(&finding.to_string()))
            }));
            let name = markdown(&scenario.name);
            lines.extend(
                self.causes_in_short(scenario)
                    .iter()
                    .map(|cause| format!("- **{name}**: {}", markdown(cause))),
            );
        }
        let of_whole = self.sweeps.iter().flat_map(|sweep| &sweep.findings);
        lines.extend(of_whole.map(|finding| format!("- {}", markdown(&finding.to_string()))));
        if lines.len() > 2 {
            lines.push(String::new());
        }
        lines.push(
            "| scenario | outcome | seeds | rounds | simulated | smallest anonymity set of a round |"
                .to_owned(),
        );
        lines.push("|---|---|---:|---:|---:|---:|".to_owned());
        lines.extend(self.scenarios.iter().map(|scenario| {
            let ScenarioResult { title, seeds, counts, simulated_s, .. } = scenario;
            let (title, outcome) = (markdown(title), self.label_of(scenario));
            format!(
                "| {title} | {outcome} | {seeds} | {} | {} | {} |",
                counts.rounds_finalized,
                time(*simulated_s),
                scenario.smallest_anonymity_set.map(|size| size.to_string()).unwrap_or_default(),
            )
        }));
        lines.push(String::new());
        lines.extend(self.not_covered_markdown());
        lines.join("\n")
    }
}

/// Wraps `body` in a document whose content security policy allows only `script`.
fn page(title: &str, body: &Html, script: Option<&str>) -> String {
    let allowed =
        script.map(|script| format!("; script-src 'sha256-{}'", STANDARD.encode(Sha256::digest(script))));
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="Content-Security-Policy" content={ "default-src 'none'; style-src 'unsafe-inline'" (allowed.unwrap_or_default()) };
                title { (title) }
                style { (Html::from_already_escaped_const(include_str!("report.css"))) (Html::from_already_escaped(diagram::style())) }
            }
            body {
                (diagram::definitions()) (body)
                @if let Some(script) = script { script type="module" { (Html::from_already_escaped(script.to_owned())) } }
            }
        }
    };
    // Markup is escaped, but control characters and changes of direction would still act.
    page.into_string().split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// Where a failure was noticed, and where to start reading. If time ran out, for example, the last event has nothing to
/// do with it.
fn noticed(events: &Events<'_>, verdict: Verdict, failure: &Failure) -> Option<(End, Focus)> {
    let (last, focus) = (events.place(failure.event)?, events.focus(verdict, failure)?);
    let is_cause = focus.place == last && events.noticed(failure).is_some();
    Some((if is_cause { End::Caused(last) } else { End::After { last, focus: focus.place } }, focus))
}

fn verbatim(text: &str) -> Html {
    html! { pre { @for line in text.lines() { (printable(&line.replace('\t', "    "))) "\n" } } }
}

fn not_modeled() -> Html {
    html! {
        section {
            h2 { "What the simulation does not model" }
            p { "The nodes run the production code; the clock, network and disks are simulated. A passing run shows nothing about:" }
            ul { @for (area, what) in NOT_MODELED { li { b { (area) ": " } (what) } } }
            p class="note" { "The full list is in " code { "docs/reference/simulator.md" } "." }
        }
    }
}

/// The steps as bars over the time of a run: from the median beginning to the median end, and thin lines to the
/// extremes.
fn procedure(stages: &[Stage]) -> Html {
    let end =
        stages.iter().flat_map(|stage| stage.ended.iter().chain(&stage.started)).max().copied().unwrap_or(0);
    let has_pauses = stages.iter().any(|stage| stage.pause.is_some());
    html! {
        @if end > 0 {
            h3 { "Procedure" }
            table class="steps" {
                thead {
                    tr { th { "step" } @if has_pauses { th class="number" { "pause" } } th class="number" { "begins" } th {} }
                }
                tbody {
                    @for stage in stages {
                        @let (from, to) = (median(&stage.started), median(&stage.ended).unwrap_or(end));
                        @let (first, last) = (stage.started.iter().min(), stage.ended.iter().max().unwrap_or(&end));
                        tr {
                            td { (stage.say) @if stage.failed > 0 { " " span class="failed" { "failed in " (counted(stage.failed, "run")) } } }
                            @if has_pauses { td class="number" { (stage.pause.map(time).unwrap_or_default()) } }
                            td class="number" { (time(Seconds::from_millis(from.unwrap_or(0)))) }
                            td class="bar" {
                                span class="extremes" style=(extent(first.copied().unwrap_or(0), *last, end)) {}
                                span class="usual" style=(extent(from.unwrap_or(0), to, end)) {}
                            }
                        }
                    }
                }
            }
            p class="note" {
                "When each step begins, and how long it takes: the median over the runs, and thin lines from the earliest "
                "beginning to the latest end. The right edge is " (time(Seconds::from_millis(end))) "."
                @if has_pauses { " A pause is the longest gap between two rounds after the step's actions, in any run." }
            }
        }
    }
}

fn expectations(scenario: &ScenarioResult, runs: Option<&Runs>) -> Html {
    let is_empty =
        scenario.sometimes.is_empty() && scenario.thresholds.is_empty() && scenario.faults.is_empty();
    let seen = |what: &str, seen: &Seen, first: Option<&u64>| {
        html! {
            tr {
                td { (seen.say) }
                td class=(if seen.runs > 0 { "held" } else { "failed" }) {
                    (what) " in " (seen.runs) " of " (counted(scenario.seeds, "seed"))
                    @if seen.times > seen.runs { ", " (seen.times) " times" }
                    @if let Some(seed) = first { ", first in seed " (seed) }
                }
            }
        }
    };
    html! {
        @if !is_empty {
            h3 { "Over all seeds" }
            table {
                tbody {
                    @for threshold in &scenario.thresholds {
                        tr { td { (threshold.say) } td class=(if is_met(threshold) { "held" } else { "failed" }) { (measured(threshold)) } }
                    }
                    @for demand in &scenario.sometimes { (seen("happened", demand, runs.and_then(|runs| runs.sometimes.get(&demand.id)))) }
                    @for fault in &scenario.faults { (seen("injected", fault, None)) }
                }
            }
        }
    }
}

fn is_met(threshold: &Measured) -> bool {
    let Measured { value, min, max, .. } = threshold;
    value.is_some_and(|value| min.is_none_or(|min| value >= min) && max.is_none_or(|max| value <= max))
}

/// The value beside its bounds.
fn measured(threshold: &Measured) -> String {
    let shown = |value: u64| amount(value, threshold.is_time);
    let mut text = threshold.value.map_or_else(|| "no value".to_owned(), shown);
    text.push_str(&format!(" ({} of {}", threshold.stat, threshold.metric));
    for (bound, side) in [(threshold.min, "at least"), (threshold.max, "at most")] {
        if let Some(bound) = bound {
            text.push_str(&format!(", {side} {}", shown(bound)));
        }
    }
    text.push(')');
    text
}

/// The CSS position and width of a bar, as percentages of `whole`.
fn extent(from: u64, to: u64, whole: u64) -> String {
    let share = |part: u64| u128::from(part) * 1_000 / u128::from(whole.max(1));
    let (left, width) = (share(from), share(to.saturating_sub(from)));
    format!("left:{}.{}%;width:{}.{}%", left / 10, left % 10, width / 10, width % 10)
}

fn median(samples: &[u64]) -> Option<u64> {
    let mut sorted = samples.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied()
}

/// The name of a verdict in words that need no manual. `property` is what has failed.
fn label<'a>(outcome: &'a str, property: Option<&str>) -> &'a str {
    let not_converged = if property == Some(NOTHING_LEFT_BEHIND) { "unfinished" } else { "timed out" };
    let labels = [(Verdict::Held, "passed"), (Verdict::NotConverged, not_converged)];
    labels.into_iter().find(|(verdict, _)| verdict.name() == outcome).map_or(outcome, |(_, label)| label)
}

fn class(outcome: &str) -> &'static str {
    if outcome == Verdict::Held.name() { "held" } else { "failed" }
}

fn capitalized(text: &str) -> String {
    let mut rest = text.chars();
    rest.next().map(|first| first.to_uppercase().chain(rest).collect()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use crate::sample::run as sample;
    use crate::sample::{scenario, sweep};

    use super::*;

    fn report() -> Report {
        let mut report = Report::default();
        for seed in 0..3 {
            let failure = sample().failure.map(|failure| Failure { event: 100 - seed, ..failure });
            report.add(&Line::Run(Box::new(RunResult { seed, defect: None, failure, ..sample() })));
        }
        report.add(&Line::Run(Box::new(RunResult { defect: Some("hunted".into()), ..sample() })));
        report.add(&Line::Scenario(Box::new(scenario())));
        report.add(&Line::Sweep(Box::new(sweep())));
        report.add_source(
            &sample().scenario,
            &(1..20).map(|number| format!("line {number}\n")).collect::<String>(),
        );
        report.add_trace(&sample().scenario, 1, "my traces/a#.trace");
        report
    }

    #[test]
    fn runs_that_fail_alike_are_one_entry_with_the_earliest_of_them() {
        let clusters = report().unexpected();
        let [(alike, cluster)] = &clusters.by_size()[..] else {
            panic!("a planted defect that was searched for is no failure")
        };
        assert_eq!((alike.property.as_str(), alike.role.as_deref()), ("floor", Some("server")));
        assert_eq!((cluster.runs, cluster.smallest.failure.event), (3, 98));
    }

    #[test]
    fn every_scenario_of_a_cluster_shows_its_own_cause() {
        let (mut report, verdict) = (Report::default(), Verdict::NotConverged);
        for kind in ["partition", "no-anonymity"] {
            let mut run = RunResult { scenario: kind.into(), verdict, defect: None, ..sample() };
            let failure = run.failure.as_mut().unwrap();
            (failure.property, failure.detail) = (NOTHING_LEFT_BEHIND.into(), format!("{kind}: its text"));
            failure.class.causes = [kind.into()].into();
            report.add_run(&run);
            let result =
                ScenarioResult { scenario: kind.into(), outcome: verdict.name().into(), ..scenario() };
            report.add(&Line::Scenario(Box::new(result)));
        }
        for page in [report.to_html(), report.to_markdown().replace('\\', "")] {
            assert!(
                page.contains("partition: its text") && page.contains("no-anonymity: its text"),
                "{page}"
            );
            assert!(page.contains("unfinished") && !page.contains("timed out"), "{page}");
        }
    }

    #[test]
    fn a_page_holds_what_matters_and_loads_nothing() {
        let page = report().to_html();
        for part in [
            "Never &quot;below&quot; the floor.",
            "1 participant, floor 2",
            "--seed 1",
            "injected in 2 of 3 seeds",
            "30.0 s",
            "first in seed 0",
            "Cold | start (9 rounds)",
            "Variation across seeds",
            "No run was repeated",
            "3 of 3 failed",
            "--seeds 12 --shard 1/4",
            "<a href=\"my%20traces/a%23.trace\" download>1</a>",
            "<mark>  12  line 12",
            "event 4095, 61.000 s, server-1: made partial",
            "<td class=\"number\">36</td>",
        ] {
            assert!(page.contains(part), "{part} is missing in {page}");
        }
        assert!(page.find("What failed").unwrap() < page.find("<h2>Scenarios").unwrap());
        for loads in ["<script", "src=", "http:", "https:", "@import", "url("] {
            assert!(!page.replace("url(#", "").contains(loads), "the page has {loads}");
        }
    }

    #[test]
    fn a_page_stays_below_two_megabytes_if_500_long_runs_fail_each_in_its_own_way() {
        let event = |number: u64| {
            let what = ["note kill", "note start node", "effect"][usize::try_from(number % 3).unwrap()];
            format!("{number} {number}000000 n{} {what} {} #00\n", number % 100, "<".repeat(400))
        };
        let lines: String = (0..3_000).map(event).collect();
        let mut report = Report::default();
        for seed in 0..500 {
            let file = format!("{}.toml", seed / 5);
            let failure = sample().failure.map(|failure| Failure {
                event: 2_999,
                property: format!("p{seed}"),
                ..failure
            });
            report.add_run(&RunResult { scenario: file.clone(), seed, failure, ..sample() });
            if seed % 5 == 4 {
                report.add(&Line::Scenario(Box::new(ScenarioResult { scenario: file, ..scenario() })));
            }
        }
        report.draw(|_, _| Ok(lines.clone()));
        let page = report.to_html();
        assert!(
            page.contains("Only 40 of 100 nodes") && page.contains("the report has reached its size limit")
        );
        assert!(page.len() < 2_000_000, "{}", page.len());
    }

    #[test]
    fn what_is_not_modeled_has_the_headings_of_the_guide() {
        let guide =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/simulator.md"))
                .unwrap();
        let (_, section) = guide.split_once("## What the simulation does not model").unwrap();
        let headings: Vec<_> =
            section.split("\n\n").filter_map(|paragraph| paragraph.strip_suffix(':')).collect();
        assert_eq!(headings, NOT_MODELED.map(|(area, _)| area));
    }

    #[test]
    fn a_summary_is_markdown_with_a_row_for_each_scenario() {
        let text = report().to_markdown();
        assert!(text.starts_with("### zipnet scenarios: an expectation was violated\n"), "{text}");
        assert!(text.contains("- **floor** in 3 runs: Never \"below\" the floor. `zipnet-sim run"), "{text}");
        assert!(text.contains("| Cold \\| start | violated | 3 | 9 | 1 m 30 s | 4 |"), "{text}");
    }

    #[test]
    fn bars_lie_within_the_whole() {
        assert_eq!(extent(0, 50, 200), "left:0.0%;width:25.0%");
        assert_eq!(extent(150, 200, 200), "left:75.0%;width:25.0%");
        assert_eq!(extent(0, 0, 0), "left:0.0%;width:0.0%");
        assert_eq!(median(&[3, 1, 2]), Some(2));
    }
}
