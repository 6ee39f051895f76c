//! Why a run ends early, and the text that explains it.
//!
//! [`Failures`] builds the [`Finding`] of a step, an exit or a property. Its detail can have the leftovers so far, the
//! `timeline` of actions, and the `causes` that nodes give for a stall. `repeats` folds the log lines in it.

use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_reports_format::{Class, Failure, Related, Seconds, Verdict};
use zipnet_scenarios_format::scenario::Expectation;

#[cfg(test)]
pub(crate) use self::causes::STALL_NOTES;
pub(crate) use self::causes::{StallCauses, lasting_cause_candidates};
pub use self::repeats::fold_repeats;
pub(crate) use self::timeline::{Past, Timeline};
use crate::cluster::Cluster;
use crate::leftovers::{self, Note, Survey};
use crate::site::cast::{Cast, NodeId};
use crate::site::{Breach, Ended, Refusal, Site, Stop};
use crate::state::{Machines, Progress};

mod causes;
mod repeats;
mod timeline;

/// A result whose error ends the run.
pub(crate) type StepResult<T = ()> = Result<T, EarlyEnd>;

/// Why a run stops before it is complete.
#[derive(Clone, Debug)]
pub(crate) enum EarlyEnd {
    /// The run failed or is inconclusive.
    Failed(Box<Finding>),
    /// The run was interrupted from outside.
    Interrupted,
    /// The host failed, which implies nothing about the nodes.
    HostFailed(String),
}

/// What has made a run fail, or inconclusive.
#[derive(Clone, Debug)]
pub(crate) struct Finding {
    verdict: Verdict,
    /// The always-on property, or the id of the step or expectation.
    property: String,
    sentence: String,
    line: u32,
    node: Option<String>,
    detail: String,
    /// The event number and time at which it was noticed, if not the current ones.
    place: Option<(u64, Time)>,
    class: Class,
    events: Vec<Related>,
}

/// The detail and the class of a failure to make progress.
pub(crate) struct Stall {
    pub(crate) detail: String,
    pub(crate) class: Class,
}

impl Finding {
    /// A finding that is noticed now, at no particular node or line.
    pub(crate) fn new(verdict: Verdict, property: &str, sentence: &str, detail: String) -> Self {
        Self {
            verdict,
            property: property.to_owned(),
            sentence: sentence.to_owned(),
            line: 1,
            node: None,
            detail,
            place: None,
            class: Class::default(),
            events: Vec::new(),
        }
    }

    pub(crate) fn at_line(self, line: u32) -> Self {
        Self { line, ..self }
    }

    pub(crate) fn on_node(self, name: Option<&str>) -> Self {
        Self { node: name.map(str::to_owned), ..self }
    }

    pub(crate) fn of_class(self, class: Class) -> Self {
        Self { class, ..self }
    }

    pub(crate) const fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// The always-on property, or the id of the step or expectation.
    pub(crate) fn property(&self) -> &str {
        &self.property
    }
}

impl From<Finding> for EarlyEnd {
    fn from(finding: Finding) -> Self {
        Self::Failed(Box::new(finding))
    }
}

/// Builds failures from the current state of a run.
pub(crate) struct Failures<'r, S> {
    cluster: &'r Cluster<S>,
    progress: &'r Progress<'r>,
    machines: &'r Machines,
    timeline: &'r Timeline,
}

impl<'r, S: Site> Failures<'r, S> {
    pub(crate) const fn new(
        cluster: &'r Cluster<S>,
        progress: &'r Progress<'r>,
        machines: &'r Machines,
        timeline: &'r Timeline,
    ) -> Self {
        Self { cluster, progress, machines, timeline }
    }

    /// The current verb has seen something that must not happen.
    pub(crate) fn violated(&self, node: Option<NodeId>, detail: String) -> EarlyEnd {
        self.at_line(self.progress.verb_line(), Verdict::Violated, node, detail)
    }

    /// The current check has looked back, and found something that must not have happened.
    pub(crate) fn violated_earlier(&self, node: Option<NodeId>, summary: String, past: Past) -> EarlyEnd {
        let finding = self.of_step(Verdict::Violated, node, summary).at_line(self.progress.verb_line());
        self.looking_back(finding, past).into()
    }

    /// Adds a text that explains an earlier time instead of the present. The related event is where that time began.
    pub(crate) fn looking_back(&self, finding: Finding, past: Past) -> Finding {
        let cast = self.cluster.cast();
        let causes = match past {
            Past::Event(_) => StallCauses::new(),
            Past::Pause { from, to } => {
                causes::logged_between(self.cluster.observed(), from, to.unwrap_or(self.cluster.now()))
            }
        };
        let timeline = self.timeline.lines_around(cast, past);
        let detail = finding.detail + &self.leftovers() + &with_causes(cast, &timeline, causes);

        let beginning = self.cluster.site().first_line_since(past.began()).map(|line| Related {
            event: line.event,
            at_s: Seconds::from_nanos(line.at.0),
            node: cast.name(line.node).to_owned(),
            text: "the failure begins here".to_owned(),
        });
        Finding { detail, events: Vec::from_iter(beginning), ..finding }
    }

    /// The current verb could not do its work.
    pub(crate) fn not_converged(&self, node: Option<NodeId>, detail: String) -> EarlyEnd {
        self.at_line(self.progress.verb_line(), Verdict::NotConverged, node, detail)
    }

    /// The site does not support the current verb, which makes the run inconclusive.
    pub(crate) fn unsupported(&self, refusal: Refusal) -> EarlyEnd {
        self.unsupported_at(self.progress.verb(), self.progress.verb_line(), refusal)
    }

    /// The same for something other than the current verb.
    pub(crate) fn unsupported_at(&self, verb: &str, line: u32, Refusal(reason): Refusal) -> EarlyEnd {
        self.at_line(line, Verdict::Inconclusive, None, format!("{verb}: {reason}, so the run ends here"))
    }

    /// A failure of the current step. Without a node, it is on the current one of a `for_each`, if any.
    pub(crate) fn at_line(
        &self,
        line: u32,
        verdict: Verdict,
        node: Option<NodeId>,
        detail: String,
    ) -> EarlyEnd {
        self.of_step(verdict, node, detail + &self.context()).at_line(line).into()
    }

    /// A wait of the current step has timed out.
    pub(crate) fn timed_out(&self, node: Option<NodeId>, stall: Stall) -> EarlyEnd {
        let finding = self.of_step(Verdict::NotConverged, node, stall.detail);
        finding.at_line(self.progress.verb_line()).of_class(stall.class).into()
    }

    pub(crate) fn unexpected_exit(&self, node: NodeId, exit: &Ended) -> EarlyEnd {
        let name = self.cluster.name(node);
        let mut detail = format!("{name} ended with {}{}", exit.how, self.context());
        // A site with further diagnostics already shows these lines with every failure.
        if self.cluster.site().further_diagnostics().is_none() {
            let lines = self.last_lines(node, &detail);
            detail.push_str(&format!("\nits last lines:{lines}"));
        }

        let sentence = "A process exits only if a step stops it or expects its exit code.";
        let rule = exit.code.map_or_else(|| "signal".to_owned(), |code| format!("exit-{code}"));
        Finding::new(Verdict::Violated, "unexpected-exit", sentence, detail)
            .at_line(self.progress.step_line())
            .on_node(Some(name))
            .of_class(Class::of(&rule))
            .into()
    }

    /// Converts the site's reason for stopping into the end of the run.
    pub(crate) fn site_stopped(&self, stop: Stop) -> EarlyEnd {
        match stop {
            Stop::Interrupted => EarlyEnd::Interrupted,
            Stop::Broken(reason) => EarlyEnd::HostFailed(reason),
            Stop::Breach(breach) => self.property_violated(*breach).into(),
        }
    }

    /// Explains a failure to make progress. `summary` is its first line, and `rule` the rule of its class.
    pub(crate) async fn explain_stall(&self, summary: String, rule: &str) -> Stall {
        let mut detail = summary + &Note::lines(leftovers::unfinished(&self.survey()));
        let reports = causes::specific_reports(self.cluster).await;
        let mut class = Class { causes: causes::distinctive(&reports.causes), ..Class::of(rule) };

        let survey = self.survey();
        detail += &differences(&survey, &reports.aggregators);
        detail += &with_causes(self.cluster.cast(), &self.timeline(), reports.causes);

        // A wrong setting and a setting that never took effect are different mistakes.
        if self.cluster.cast().all().any(|(node, _)| survey.has_stale_settings(node)) {
            class.causes.insert("not-restarted".to_owned());
        }
        Stall { detail, class }
    }

    /// The last finalized round and the actions around it. Each line has a line end before it.
    pub(crate) fn timeline(&self) -> String {
        self.timeline.lines(self.cluster.cast(), self.cluster.observed().rounds().last())
    }

    /// The form in which a result has a finding. It also writes the finding into the record of the run.
    pub(crate) fn report(&self, finding: Finding) -> Failure {
        let site = self.cluster.site();
        let cast = self.cluster.cast();
        let (event, at) = finding.place.unwrap_or((site.events().saturating_sub(1), site.now()));

        let mut detail = cast.with_names(&finding.detail);
        let summary = detail.lines().next().unwrap_or_default();
        site.note(&format!("{} {}: {summary}", finding.verdict, finding.property));

        if let Some(diagnostics) = site.further_diagnostics() {
            let failed = cast.all().find(|(_, member)| Some(&member.name) == finding.node.as_ref());
            if let Some((node, member)) = failed {
                let lines = self.last_lines(node, &detail);
                detail.push_str(&format!("\nthe last lines of {}:{lines}", member.name));
            }
            detail.push_str(&format!("\n{diagnostics}"));
        }

        let events =
            finding.events.into_iter().map(|event| Related { text: cast.with_names(&event.text), ..event });
        Failure {
            property: finding.property,
            event,
            at_s: Seconds::from_nanos(at.0),
            node: finding.node,
            sentence: finding.sentence,
            file: String::new(),
            line: u64::from(finding.line),
            detail,
            reproduce: String::new(),
            class: finding.class,
            events: events.collect(),
        }
    }

    /// The newest log lines of a node, without what they repeat of each other or of `said`. Each has a line end before it.
    fn last_lines(&self, node: NodeId, said: &str) -> String {
        let timed = |line: String| {
            let (time, text) = line.split_once(' ').unwrap_or((&line, ""));
            (time.to_owned(), text.to_owned())
        };
        let lines = fold_repeats(said, self.cluster.node(node).log().newest_lines().map(timed));
        lines.into_iter().map(|(time, text)| format!("\n  {time} {text}")).collect()
    }

    fn of_step(&self, verdict: Verdict, node: Option<NodeId>, detail: String) -> Finding {
        let (id, sentence) = self.progress.step().map_or(("procedure", ""), |step| (&step.id, &step.say));
        let node = node.or(self.progress.loop_node());
        Finding::new(verdict, id, sentence, detail)
            .on_node(node.map(|node| self.cluster.name(node)))
            .of_class(Class::of(self.progress.verb()))
    }

    /// If an `always` of the scenario names the property, the finding has its words and its line.
    fn property_violated(&self, breach: Breach) -> Finding {
        let named = self.progress.scenario().expects.iter().find(|expect| match &expect.what {
            Expectation::Always(always) => always.verb() == breach.property,
            Expectation::Eventually { .. } | Expectation::Sometimes { .. } => false,
        });
        Finding {
            verdict: Verdict::Violated,
            property: breach.property.to_owned(),
            sentence: named.map_or_else(|| breach.sentence.to_owned(), |expect| expect.say.clone()),
            line: named.map_or(1, |expect| expect.place.line),
            node: Some(breach.node),
            detail: breach.detail + &differences(&self.survey(), &BTreeMap::new()),
            place: breach.place,
            class: Class::of(&breach.rule),
            events: breach.events,
        }
    }

    /// The leftovers, and then the timeline. Each line has a line end before it.
    fn context(&self) -> String {
        self.leftovers() + &self.timeline()
    }

    fn leftovers(&self) -> String {
        let survey = self.survey();
        Note::lines(leftovers::unfinished(&survey)) + &differences(&survey, &BTreeMap::new())
    }

    fn survey(&self) -> Survey<'r> {
        Survey::new(self.cluster, self.progress, self.machines)
    }
}

/// The most specific cause, the timeline, and then the other causes. Each line has a line end before it.
fn with_causes(cast: &Cast, timeline: &str, causes: StallCauses) -> String {
    let mut causes = causes::ranked(cast, causes).into_iter().map(|line| format!("\n{line}"));
    let mut text = causes.next().unwrap_or_default() + timeline;
    text.extend(causes);
    text
}

/// Inconsistencies, and the table of what the nodes use if it shows any.
fn differences(survey: &Survey<'_>, aggregators: &BTreeMap<NodeId, String>) -> String {
    Note::lines(leftovers::inconsistencies(survey)) + &leftovers::explain_usage(survey, aggregators)
}
