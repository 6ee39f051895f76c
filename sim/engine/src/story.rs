//! The explanation of a failure: the last good round, what was done to the nodes, and the stall causes that they report.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::time::Time;
use zipnet_facts::{Refusal, variable};
use zipnet_node::status::Diagnostic;
use zipnet_reports_format::words::{counted, counted_len, printable, with_names};
use zipnet_reports_format::{Class, Seconds};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{Bootstrap, Deployment, Identity};
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::State;

use super::Run;
use super::condition::Wait;
use super::leftover::Note;
use super::witness::LastRound;
use crate::site::Site;
use crate::site::cast::NodeId;

/// How many actions are listed from before the last finalized round, and from after it.
const EARLIER_MAX: usize = 4;
const SINCE_MAX: usize = 8;

/// Causes that usually follow from another one. They are listed last.
const SYMPTOMS: [&str; 14] = [
    "aggregator-away",
    "aggregator-unreachable",
    "another-aggregator",
    "connect-timeout",
    "evidence-refused",
    "no-aggregator",
    "no-aggregator-known",
    "no-quorum",
    "no-server",
    "no-usable-relay",
    "nobody-linked",
    "not-enrolled",
    "not-registered",
    "too-few-envelopes",
];

/// How the name of a refused connection begins. These causes are the most specific, and are listed first.
const REFUSED: &str = "refused-";

/// Causes that only point to another node, or that hold while rounds go on.
const UNSPECIFIC: [&str; 4] = ["no-anonymity", "no-broadcast", "no-header", "no-rounds"];

/// Notes of a status that can explain a stall.
pub(super) const NOTES: [&str; 4] =
    ["clients-decline", "another-aggregator", "list-missing", "relay-not-linked"];

/// Something that a step or a fault did.
#[derive(Debug)]
pub(super) struct Action {
    at: Time,
    text: String,
    /// The node whose turn it was in a `for_each`.
    turn: Option<NodeId>,
    effect: Effect,
    /// A step did it, and not a fault.
    is_step: bool,
}

/// By the name of each cause: the nodes that report it, and how the first of them puts it.
pub(super) type Causes = BTreeMap<String, (Vec<NodeId>, String)>;

/// What the running nodes say in their statuses.
#[derive(Default)]
struct Reports {
    causes: Causes,
    /// The peer id of each node's aggregator.
    aggregators: BTreeMap<NodeId, String>,
}

/// How long the effect of an action lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// Later rounds show that it is over, or the state at the end of the run shows that it is not.
    Passing,
    /// It outlasts later rounds, like that of a new setting.
    Lasting,
    /// It lasts until a step heals the network.
    Partition,
}

impl<S: Site> Run<'_, S> {
    /// Records that a step does something.
    pub(super) fn record_act(&mut self, act: &Do) {
        let effect = match act {
            Do::Wait { .. } => return,
            Do::Start {
                env,
                identity: Identity::Same,
                state: State::Keep,
                bootstrap: Bootstrap::Default,
                ..
            } if env.0.is_empty() => Effect::Passing,
            Do::Stop { .. } | Do::Crash { .. } | Do::Restart { .. } | Do::TryStart { .. } => Effect::Passing,
            Do::Pause { .. } | Do::Suspend { .. } | Do::Publish { .. } | Do::TransferLeadership { .. } => {
                Effect::Passing
            }
            Do::Partition { .. } => Effect::Partition,
            Do::Heal {} => {
                let partitions = self.actions.iter_mut().filter(|it| it.effect == Effect::Partition);
                partitions.for_each(|it| it.effect = Effect::Passing);
                Effect::Passing
            }
            _ => Effect::Lasting,
        };
        let turn = self.each.map(|node| format!(" (for {})", self.name(node))).unwrap_or_default();
        self.site.note(&format!("do {act}{turn}"));
        if matches!(act, Do::SetEnv { env, .. } if env.0.keys().eq([&variable::RUST_LOG])) {
            return;
        }
        self.actions.push(Action {
            at: self.now(),
            text: act.to_string(),
            turn: self.each,
            effect,
            is_step: true,
        });
    }

    /// Records that a fault was injected.
    pub(super) fn record_fault(&mut self, text: String) {
        self.site.note(&text);
        self.actions.push(Action {
            at: self.now(),
            text,
            turn: None,
            effect: Effect::Passing,
            is_step: false,
        });
    }

    /// Adds a remark to the action that is being carried out.
    pub(super) fn remark(&mut self, remark: &str) {
        if let Some(action) = self.actions.iter_mut().rfind(|action| action.is_step) {
            action.text.push_str(&format!(" ({remark})"));
            action.effect = Effect::Lasting;
        }
    }

    /// Leftovers, then the last finalized round and the actions around it. Each line has a line end before it.
    pub(super) fn story(&self) -> String {
        Note::lines(self.left_undone()) + &self.differences() + &self.timeline()
    }

    /// Inconsistencies, and the table of what the nodes use if it shows any.
    pub(super) fn differences(&self) -> String {
        Note::lines(self.inconsistencies()) + &self.usage(&BTreeMap::new())
    }

    /// The last finalized round and the actions around it.
    pub(super) fn timeline(&self) -> String {
        let last = self.witness.last_round();
        let (before, since) =
            self.actions.split_at(last.map_or(0, |last| self.actions.partition_point(|it| it.at < last.at)));
        let line = |at: Time, text: &str| format!("\n{:>8} s  {text}", Seconds::from_nanos(at.0).to_string());
        let listed = |alike: &[&Action]| {
            let (first, turns) = (alike[0], Vec::from_iter(alike.iter().filter_map(|it| it.turn)));
            let turns =
                if turns.is_empty() { String::new() } else { format!(" (for {})", self.names(&turns)) };
            let remark = if first.effect == Effect::Partition { " (never healed)" } else { "" };
            line(first.at, &format!("{}{turns}{remark}", first.text))
        };
        let lasting: Vec<_> = before.iter().filter(|it| it.effect != Effect::Passing).collect();
        let earlier: Vec<_> =
            lasting.chunk_by(|one, next| one.turn.is_some() && one.text == next.text).collect();
        let mut story: String =
            earlier[earlier.len().saturating_sub(EARLIER_MAX)..].iter().map(|it| listed(it)).collect();
        if let Some(LastRound { round, at, participants, abandoned_since }) = last {
            let clients = counted(participants.into(), "client");
            story.push_str(&line(at, &format!("the last round is finalized: {round}, with {clients}")));
            if abandoned_since > 0 {
                story.push_str(&format!("; {} abandoned since", counted(abandoned_since, "round")));
            }
        }
        // Lasting actions matter most. Of the others, keep the first, which stopped the rounds, and the last, which did
        // not help.
        let mut shown = Vec::from_iter(0..since.len());
        shown.sort_by_key(|at| (since[*at].effect == Effect::Passing, (*at).min(since.len() - 1 - at)));
        let left_out = shown.split_off(shown.len().min(SINCE_MAX)).len();
        shown.sort_unstable();
        story.extend(shown.into_iter().map(|at| listed(&[&since[at]])));
        if left_out > 0 {
            story.push_str(&format!("\n{:12}and {}", "", counted_len(left_out, "other action")));
        }
        story
    }

    /// The detail and the class of a wait that has timed out.
    pub(super) async fn timed_out(&self, wait: &Wait, within: Span) -> (String, Class) {
        let how = format!("timed out after {within} waiting for {}: {}", wait.goal(), self.told(wait).await);
        let (detail, mut class) = self.stalled(how, wait.verb()).await;
        class.causes.extend(self.states(wait));
        (detail, class)
    }

    /// The detail and the class of a failure to make progress. `how` is its first line.
    pub(super) async fn stalled(&self, how: String, rule: &str) -> (String, Class) {
        let (undone, reports) = (Note::lines(self.left_undone()), self.reports(&UNSPECIFIC).await);
        let mut class = Class { causes: reports.causes.keys().cloned().collect(), ..Class::of(rule) };
        let lines = Vec::from_iter(self.ranked(reports.causes).into_iter().map(|line| format!("\n{line}")));
        let (first, others) = lines.split_at(lines.len().min(1));
        let (differing, table) = (Note::lines(self.inconsistencies()), self.usage(&reports.aggregators));
        let detail =
            [how, undone, differing, table, first.concat(), self.timeline(), others.concat()].concat();
        // A wrong setting and a setting that never took effect are different mistakes.
        if self.site.cast().all().any(|(node, _)| self.has_stale_settings(node)) {
            class.causes.insert("not-restarted".to_owned());
        }
        (detail, class)
    }

    /// The most specific reason that a node gives for a stall.
    pub(super) async fn main_cause(&self) -> Option<String> {
        self.ranked(self.reports(&UNSPECIFIC).await.causes).into_iter().next()
    }

    /// A line for each cause, the most specific first.
    fn ranked(&self, causes: Causes) -> Vec<String> {
        let mut causes = Vec::from_iter(causes);
        causes.sort_by_key(|(cause, _)| (!cause.starts_with(REFUSED), SYMPTOMS.contains(&cause.as_str())));
        let line = |(cause, (nodes, text)): (String, (Vec<NodeId>, String))| {
            format!("{cause} on {}: {}", self.names(&nodes), printable(&self.named(&text)))
        };
        causes.into_iter().map(line).collect()
    }

    /// The causes in the statuses of honest nodes. A refused connection is left out, because it may be long past, and so
    /// is a floor of one that the topology has chosen.
    pub(super) async fn status_causes(&self) -> Causes {
        let has_floor = |deployment: &Deployment| {
            let env = deployment.env_of(Role::Server);
            env.get(variable::MIN_PARTICIPANTS)
                .map_or(self.scenario.hardened, |floor| !["", "1"].contains(&floor))
        };
        let ignored: &[_] =
            if self.site.cast().deployments().iter().all(has_floor) { &[] } else { &["no-anonymity"] };
        let mut causes = self.reports(ignored).await.causes;
        causes.retain(|name, (nodes, _)| {
            nodes.retain(|node| !self.witness.of(*node).is_byzantine());
            !nodes.is_empty() && !name.starts_with(REFUSED)
        });
        causes
    }

    async fn reports(&self, ignored: &[&str]) -> Reports {
        let mut reports = Reports::default();
        for (node, _) in self.site.cast().all().filter(|(node, _)| self.site.is_up(*node)) {
            let mut matters: Vec<_> = match self.site.status(node).await {
                None => vec![("no-answer".to_owned(), "the node does not answer".to_owned())],
                Some(status) => {
                    reports.aggregators.extend(status.aggregator.map(|peer| (node, peer)));
                    let notes = status.notes.into_iter().filter(|note| NOTES.contains(&&*note.name));
                    let causes = status.causes.into_iter().filter(|cause| !ignored.contains(&&*cause.name));
                    causes
                        .chain(notes)
                        .map(|Diagnostic { name, text, .. }| (name.into_owned(), text))
                        .collect()
                }
            };
            matters.extend(self.witness.refusals(node).map(|(peer, reason)| {
                let flaw =
                    self.witness.rejected_evidence.get(&peer).filter(|_| reason == Refusal::Attestation);
                let why =
                    flaw.map_or_else(|| reason.to_string(), |it| format!("its evidence is rejected: {it}"));
                (format!("{REFUSED}{}", reason.name()), format!("no link with {}: {why}", peer.short()))
            }));
            let mut named = BTreeSet::new();
            for (name, text) in matters.into_iter().filter(|(name, _)| named.insert(name.clone())) {
                reports.causes.entry(name).or_insert((Vec::new(), text)).0.push(node);
            }
        }
        reports
    }

    /// A text with the scenario's names in place of peer ids.
    pub(super) fn named(&self, text: &str) -> String {
        let members = || self.site.cast().all().map(|(_, member)| member);
        let current = members().map(|member| (member.peer, member.name.clone()));
        let former = members().flat_map(|member| {
            member.former_peers.iter().map(|peer| (*peer, format!("{} (old identity)", member.name)))
        });
        let mut names = BTreeMap::new();
        for (peer, name) in current.chain(former) {
            names.entry(peer.short()).or_insert(name);
        }
        with_names(text, |word| names.get(word).map(String::as_str))
    }
}
