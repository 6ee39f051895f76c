//! Evaluates the conditions that `until` and `eventually` wait for, and explains why one does not hold.

use zipnet_core::machine::Outcome as Fate;
use zipnet_core::types::id::{PeerId, StoreId};
use zipnet_core::types::time::Time;
use zipnet_node::status::{Diagnostic, Status};
use zipnet_reports_format::Verdict;
use zipnet_reports_format::words::counted;
use zipnet_scenarios_format::node::{NodeRef, Nodes, Role, Which};
use zipnet_scenarios_format::value::Int;
use zipnet_scenarios_format::verbs::Condition;
use zipnet_scenarios_format::words::{Cause, Outcome, Reason, Since, Word as _};

use super::examine::shown;
use super::select::Purpose;
use super::{Going, Mark, Run};
use crate::site::Site;
use crate::site::cast::NodeId;

/// The log events that every round causes. They say nothing about an action that came after them.
const OF_EVERY_ROUND: [&str; 8] = [
    "opening-round",
    "sealed",
    "sum-forwarded",
    "aggregate-forwarded",
    "partial-submitted",
    "round-finalized",
    "round-decoded",
    "record-seen",
];

/// A pending condition, with its resolved nodes and the moment at which the wait began.
#[derive(Clone, Debug)]
pub(super) struct Wait {
    condition: Condition,
    /// The nodes that it is about, apart from `:all` of [`Condition::RoundsFinalized`].
    nodes: Vec<NodeId>,
    /// The deployments whose running servers must all meet the condition.
    all_of: Vec<usize>,
    /// The node that a stall cause must name.
    names: Option<NodeId>,
    includes: Vec<NodeId>,
    excludes: Vec<NodeId>,
    mark: Mark,
    since: Time,
}

impl Wait {
    pub(super) const fn verb(&self) -> &'static str {
        self.condition.verb()
    }

    pub(super) fn is_for(&self, condition: &Condition) -> bool {
        self.condition == *condition
    }

    /// The clients whose outcomes are awaited, if that is the condition.
    pub(super) fn publishers(&self) -> Option<&[NodeId]> {
        matches!(self.condition, Condition::Outcome { .. }).then_some(&self.nodes)
    }

    /// This wait counted from an earlier mark, if it is for something that an earlier action may cause just once.
    pub(super) fn counted_from(&self, mark: &Mark) -> Option<Self> {
        let is_single = match &self.condition {
            Condition::LogEvent { event, since: Since::Step, .. } => !OF_EVERY_ROUND.contains(&event.name()),
            Condition::Refused { .. } => true,
            _ => false,
        };
        (is_single && mark.seq < self.mark.seq).then(|| Self { mark: mark.clone(), ..self.clone() })
    }

    /// Describes the awaited condition, for a failure message.
    pub(super) fn goal(&self) -> String {
        match &self.condition {
            Condition::RoundsFinalized { count, .. } => counted(count.get().get(), "round"),
            Condition::LogEvent { event, .. } => format!("the log event {event}"),
            Condition::Leader {} => "a leader".to_owned(),
            Condition::Voters { count, .. } => counted(count.get(), "voter"),
            Condition::Registered { .. } => "nodes to register".to_owned(),
            Condition::Exited { code, .. } => format!("the exit code {}", code.get()),
            Condition::Stalled { r#for } => format!("a stall of {}", r#for),
            Condition::Status { cause, .. } => format!("the status {cause}"),
            Condition::Refused { reason, .. } => format!("the refusal {reason}"),
            Condition::Outcome { equals, .. } => format!("the outcome {equals}"),
            Condition::Metric { name, .. } => format!("a value of {name}"),
            Condition::CaughtUp { gaps: None, .. } => "readers to catch up".to_owned(),
            Condition::CaughtUp { gaps: Some(gaps), .. } => {
                format!("readers to catch up (gaps: {})", gaps.get())
            }
            Condition::Readiness { ready, .. } => {
                if *ready { "readiness" } else { "the end of readiness" }.to_owned()
            }
        }
    }

    /// The node whose log is most likely to tell more.
    pub(super) fn about(&self) -> Option<NodeId> {
        self.nodes.first().copied()
    }
}

impl<S: Site> Run<'_, S> {
    /// Resolves the nodes of a condition. Counts start at `mark`.
    pub(super) async fn begin_wait(&mut self, condition: &Condition, mark: Mark) -> Going<Wait> {
        let mut wait = Wait {
            condition: condition.clone(),
            nodes: Vec::new(),
            all_of: Vec::new(),
            names: None,
            includes: Vec::new(),
            excludes: Vec::new(),
            mark,
            since: self.now(),
        };
        match condition {
            Condition::RoundsFinalized { node, .. } => {
                let (all, some): (Vec<_>, Vec<_>) = node
                    .0
                    .iter()
                    .cloned()
                    .partition(|node| node.which == Which::All && node.role == Role::Server);
                wait.all_of = all.iter().map(|node| self.site.cast().home(node)).collect();
                if !some.is_empty() {
                    wait.nodes = self.choose(&Nodes(some), Purpose::Look).await?;
                }
            }
            Condition::LogEvent { node, .. }
            | Condition::Exited { node, .. }
            | Condition::Refused { node, .. }
            | Condition::Metric { node, .. }
            | Condition::Readiness { node, .. }
            | Condition::CaughtUp { node, .. }
            | Condition::Outcome { node, .. } => wait.nodes = self.choose(node, Purpose::Look).await?,
            Condition::Status { node, names, .. } => {
                wait.nodes = self.choose(node, Purpose::Look).await?;
                wait.names = self.choose_optional(names.as_ref()).await?;
            }
            Condition::Voters { includes, excludes, .. } => {
                wait.includes = self.choose_some(includes.as_ref()).await?;
                wait.excludes = self.choose_some(excludes.as_ref()).await?;
            }
            Condition::Leader {} | Condition::Registered { .. } | Condition::Stalled { .. } => {}
        }
        Ok(wait)
    }

    /// Resolves an optional list of nodes.
    pub(super) async fn choose_some(&mut self, nodes: Option<&Nodes>) -> Going<Vec<NodeId>> {
        match nodes {
            Some(nodes) => self.choose(nodes, Purpose::Look).await,
            None => Ok(Vec::new()),
        }
    }

    /// Resolves an optional node.
    pub(super) async fn choose_optional(&mut self, node: Option<&NodeRef>) -> Going<Option<NodeId>> {
        let Some(node) = node else { return Ok(None) };
        self.choose_one(node, Purpose::Look).await.map(Some)
    }

    /// Whether the condition holds at this moment.
    pub(super) async fn is_met(&self, wait: &Wait, line: u32) -> Going<bool> {
        let nodes = &wait.nodes;
        Ok(match &wait.condition {
            Condition::RoundsFinalized { count, .. } => {
                let mut all = nodes.clone();
                for home in &wait.all_of {
                    let up = self.servers_up(*home);
                    if up.is_empty() {
                        return Ok(false);
                    }
                    all.extend(up);
                }
                all.iter().all(|node| self.new_rounds(*node, &wait.mark) >= count.get().get())
            }
            Condition::LogEvent { event, count, since, .. } => {
                nodes.iter().all(|node| self.lines(*node, event.name(), *since, &wait.mark) >= count.get())
            }
            Condition::Leader {} => self.is_led(),
            Condition::Voters { count, .. } => {
                self.voters(&wait.includes, &wait.excludes).is_ok_and(|voters| voters == count.get())
            }
            Condition::Registered { servers, clients } => self.registries(*servers, *clients).is_ok(),
            Condition::Exited { code, .. } => {
                for node in nodes {
                    match self.site.exit(*node) {
                        Some(exit) if exit.is(code.get()) => {}
                        Some(exit) => {
                            let detail = format!("{} ended with {}", self.name(*node), exit.how);
                            return Err(self.failed_on(Verdict::Violated, line, Some(*node), detail));
                        }
                        None => return Ok(false),
                    }
                }
                true
            }
            Condition::Stalled { r#for } => {
                let last = self.witness.last_finalized().unwrap_or_default().max(wait.since);
                self.now().since(last) >= r#for.duration()
            }
            Condition::Status { cause, .. } => {
                for node in nodes {
                    if self.has_cause(*node, *cause, wait.names).await.is_err() {
                        return Ok(false);
                    }
                }
                true
            }
            Condition::Refused { reason, .. } => {
                nodes.iter().all(|node| self.is_refused(*node, *reason, &wait.mark))
            }
            Condition::Outcome { equals, .. } => {
                nodes.iter().all(|node| self.outcome(*node) == Some(*equals))
            }
            Condition::Metric { name, equals, at_least, .. } => {
                nodes.iter().all(|node| self.has_metric(*node, *name, *equals, *at_least).is_ok())
            }
            Condition::CaughtUp { gaps, .. } => nodes.iter().all(|node| {
                self.site.caught_up(*node).is_ok_and(|count| gaps.is_none_or(|gaps| gaps.get() == count))
            }),
            Condition::Readiness { ready, .. } => self.unready(nodes, *ready).await.is_none(),
        })
    }

    /// Describes the current state of an unmet condition, for a failure message.
    pub(super) async fn told(&self, wait: &Wait) -> String {
        let named = |node: &NodeId| self.name(*node).to_owned();
        let each = |tell: &dyn Fn(NodeId) -> String| {
            let told: Vec<_> =
                wait.nodes.iter().map(|node| format!("{} {}", named(node), tell(*node))).collect();
            told.join(", ")
        };
        match &wait.condition {
            Condition::RoundsFinalized { .. } => {
                let mut all = wait.nodes.clone();
                all.extend(wait.all_of.iter().flat_map(|home| self.servers_up(*home)));
                let counts = all.iter().map(|node| (self.new_rounds(*node, &wait.mark), node));
                counts.min().map_or_else(
                    || "no server is up".to_owned(),
                    |(count, node)| format!("{} finalized {}", named(node), counted(count, "new round")),
                )
            }
            Condition::LogEvent { event, since, .. } => each(&|node| {
                format!("printed {} {} times", event, self.lines(node, event.name(), *since, &wait.mark))
            }),
            Condition::Leader {} => {
                let all = self.servers_up(0);
                let told: Vec<_> = all
                    .iter()
                    .map(|node| match self.witness.of(*node).leader {
                        Some((term, Some(leader), _)) => {
                            format!("{} reports that {} leads term {term}", named(node), self.called(&leader))
                        }
                        Some((_, None, _)) | None => format!("{} knows of no leader", named(node)),
                    })
                    .collect();
                told.join(", ")
            }
            Condition::Voters { .. } => match self.voters(&wait.includes, &wait.excludes) {
                Ok(count) => format!("the committee has {}", counted(count, "voter")),
                Err(told) => told,
            },
            Condition::Registered { servers, clients } => {
                self.registries(*servers, *clients).err().unwrap_or_default()
            }
            Condition::Exited { .. } => each(&|node| {
                if self.site.is_up(node) { "runs".to_owned() } else { "did not exit on its own".to_owned() }
            }),
            Condition::Stalled { .. } => match self.witness.last_finalized() {
                Some(last) => format!("the last round was finalized at {}", shown(last)),
                None => "no round was finalized at all".to_owned(),
            },
            Condition::Status { cause, .. } => {
                let mut told = Vec::new();
                for node in &wait.nodes {
                    if let Err(text) = self.has_cause(*node, *cause, wait.names).await {
                        told.push(text);
                    }
                }
                told.join(", ")
            }
            Condition::Refused { reason, .. } => each(&|node| {
                let is = self.is_refused(node, *reason, &wait.mark);
                format!("{} refused for {reason}", if is { "was" } else { "was not" })
            }),
            Condition::Outcome { .. } => each(&|node| self.message_state(node).1.to_owned()),
            Condition::Metric { name, equals, at_least, .. } => each(&|node| {
                self.has_metric(node, *name, *equals, *at_least)
                    .err()
                    .unwrap_or_else(|| "has the expected value".to_owned())
            }),
            Condition::CaughtUp { .. } => each(&|node| {
                self.site
                    .caught_up(node)
                    .map_or_else(|how| how, |gaps| format!("has caught up (gaps: {gaps})"))
            }),
            Condition::Readiness { ready, .. } => self.unready(&wait.nodes, *ready).await.unwrap_or_default(),
        }
    }

    /// How many rounds a server has finalized since a mark.
    fn new_rounds(&self, node: NodeId, mark: &Mark) -> u64 {
        let reported = |since| self.lines(node, "round-finalized", since, mark);
        let mut rounds = reported(Since::Step);
        // A server finishes the open round as it stops, which says nothing about its next process.
        if self.acted.contains(&node) {
            rounds = rounds.min(reported(Since::Start));
        }
        // A server that catches up reports rounds that honest servers have finalized before.
        if !self.witness.of(node).is_byzantine() {
            rounds = rounds.min(self.witness.rounds_since(node, mark));
        }
        rounds
    }

    /// Counts a node's log lines with this event.
    pub(super) fn lines(&self, node: NodeId, event: &str, since: Since, mark: &Mark) -> u64 {
        match since {
            Since::Step => self.witness.lines_since(node, event, mark),
            Since::Start => self.witness.of(node).lines_since_start(event),
            Since::Run => self.witness.of(node).lines_in_all(event),
        }
    }

    /// Whether exactly one server of the main deployment leads, and the others that are up follow it.
    fn is_led(&self) -> bool {
        let up = self.servers_up(0);
        let leaders: Vec<_> = up.iter().filter(|node| self.witness.of(**node).leads()).collect();
        let [leader] = leaders.as_slice() else { return false };
        let peer = self.site.cast().peer(**leader);
        let follows =
            |node: &NodeId| self.witness.of(*node).leader.and_then(|(_, leader, _)| leader) == Some(peer);
        up.iter().all(follows)
    }

    /// The number of voters in the committed membership, as applied by the leader of the main deployment.
    pub(super) fn voters(&self, includes: &[NodeId], excludes: &[NodeId]) -> Result<u64, String> {
        let leader = self.leader(0).ok_or("there is no leader")?;
        let members = self.witness.of(leader).members.as_ref();
        let members = members.ok_or("the leader has not applied a membership")?;
        if members.joint {
            return Err("a change of voters is in progress".to_owned());
        }
        if let Some(owner) = self.lost_votes(&members.voters).next() {
            return Err(format!("the vote of {} belongs to a lost disk", self.name(owner)));
        }
        let votes =
            |node: &NodeId| members.voters.iter().any(|(voter, _)| *voter == self.site.cast().peer(*node));
        if let Some(missing) = includes.iter().find(|node| !votes(node)) {
            return Err(format!("{} has no vote", self.name(*missing)));
        }
        if let Some(left) = excludes.iter().find(|node| votes(node)) {
            return Err(format!("{} has a vote", self.name(*left)));
        }
        Ok(u64::try_from(members.voters.len()).unwrap_or(u64::MAX))
    }

    /// The servers among these voters that have lost the disk which holds their vote.
    pub(super) fn lost_votes(&self, voters: &[(PeerId, StoreId)]) -> impl Iterator<Item = NodeId> {
        voters.iter().filter_map(|(voter, store)| {
            let cast = self.site.cast();
            let owners = || cast.of_role(0, Role::Server).filter(|node| cast.peer(*node) == *voter);
            owners().next().filter(|_| !owners().any(|node| self.witness.of(node).store == Some(*store)))
        })
    }

    /// What sets a failure of this wait apart from others with the same stall causes.
    pub(super) fn states(&self, wait: &Wait) -> Vec<String> {
        let Condition::Outcome { .. } = wait.condition else { return Vec::new() };
        wait.nodes.iter().map(|node| format!("message-{}", self.message_state(*node).0)).collect()
    }

    /// The name and description of the state of a client's last message.
    fn message_state(&self, node: NodeId) -> (&'static str, &'static str) {
        match self.fate(node) {
            Some(Fate::Landed) => ("landed", "reports that it landed"),
            Some(Fate::Unknown) => ("unknown", "does not know what became of its message"),
            Some(Fate::Collided) => ("collided", "reports a collision"),
            Some(Fate::Dropped) => (
                "dropped",
                "dropped its message, because rounds ended without its envelope or its deadline passed",
            ),
            None if self.requests.contains_key(&node) => ("pending", "has not reported an outcome"),
            None => ("missing", "was never given a message"),
        }
    }

    /// Whether the registries of every server of the main deployment that is up hold as many nodes.
    pub(super) fn registries(
        &self,
        servers: Option<Int<0, 64>>,
        clients: Option<Int<0, 10_000>>,
    ) -> Result<(), String> {
        let (servers, clients) = (servers.map(Int::get), clients.map(Int::get));
        let up = self.servers_up(0);
        if up.is_empty() {
            return Err("no server is up".to_owned());
        }
        for node in up {
            for (wanted, metric) in
                [(servers, "zipnet_server_registry_size"), (clients, "zipnet_client_registry_size")]
            {
                let Some(wanted) = wanted else { continue };
                let name = self.name(node);
                let size = self.site.metric(node, metric).map(|thousandths| thousandths / 1_000);
                let size = size.ok_or_else(|| format!("{name} does not export {metric}"))?;
                if size != wanted {
                    return Err(format!("{metric} of {name} is {size}, expected {wanted}"));
                }
            }
        }
        Ok(())
    }

    /// Describes the first of these nodes whose readiness differs from `ready`.
    pub(super) async fn unready(&self, nodes: &[NodeId], ready: bool) -> Option<String> {
        for node in nodes {
            let name = self.name(*node);
            match self.site.readiness(*node).await {
                Ok((is, _)) if is == ready => {}
                Ok((is, why)) => {
                    return Some(format!("{name} is {}: {why}", if is { "ready" } else { "not ready" }));
                }
                Err(answer) => return Some(format!("{name} {answer}")),
            }
        }
        None
    }

    /// Checks that a node's status reports this cause, and that the cause names the given node, if any.
    pub(super) async fn has_cause(
        &self,
        node: NodeId,
        cause: Cause,
        names: Option<NodeId>,
    ) -> Result<(), String> {
        let name = self.name(node);
        let Some(status) = self.site.status(node).await else {
            return Err(format!("{name} does not answer"));
        };
        let named = names.map(|named| self.site.cast().peer(named).to_string());
        if tells(&status, cause, named.as_deref()) {
            return Ok(());
        }
        Err(format!(
            "{name} reports the causes [{}] and the notes [{}]",
            said(&status.causes),
            said(&status.notes)
        ))
    }

    /// Whether a node was refused for this reason since `mark`.
    pub(super) fn is_refused(&self, node: NodeId, reason: Reason, mark: &Mark) -> bool {
        self.witness.refused_since(self.site.cast().peer(node), mark, |name| fits(name, reason))
    }

    /// The outcome of the latest message that a step gave to a client.
    fn outcome(&self, node: NodeId) -> Option<Outcome> {
        match self.fate(node)? {
            Fate::Landed => Some(Outcome::Landed),
            Fate::Unknown => Some(Outcome::Unknown),
            Fate::Dropped => Some(Outcome::Dropped),
            Fate::Collided => None,
        }
    }

    pub(super) fn fate(&self, node: NodeId) -> Option<Fate> {
        let request = self.requests.get(&node)?;
        self.witness.of(node).outcome(request.process, request.id)
    }
}

/// Joins the diagnostics of a status into one text.
fn said(matters: &[Diagnostic]) -> String {
    matters.iter().map(|matter| matter.text.as_str()).collect::<Vec<_>>().join("; ")
}

/// Whether a node's name for a refusal matches the scenario's reason.
fn fits(name: &str, reason: Reason) -> bool {
    match reason {
        Reason::RosterTooSmall => name == "roster-too-small" || name == "pin-missing",
        Reason::TooFewParticipants => name == "too-few-participants" || name == "below-floor",
        _ => name == reason.name(),
    }
}

/// Whether a status reports this cause, and names the given peer with it.
fn tells(status: &Status, cause: Cause, named: Option<&str>) -> bool {
    let names = cause.names();
    let led = status.leader.is_some();
    let fits = |matter: &Diagnostic| {
        names.contains(&&*matter.name)
            && named.is_none_or(|named| matter.peers.iter().any(|peer| peer == named))
            && !(led && cause == Cause::NoLeader)
    };
    status.causes.iter().chain(&status.notes).any(fits)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use zipnet_node::status;
    use zipnet_scenarios_format::{list, read};

    use super::*;

    #[test]
    fn the_events_of_every_round_exist() {
        for name in OF_EVERY_ROUND {
            assert!(zipnet_scenarios_format::words::LogEvent::parse(name).is_some(), "{name}");
        }
    }

    #[test]
    fn every_cause_of_a_node_can_be_asked_for() {
        for &name in status::Cause::ALL_NAMES {
            assert!(Cause::ALL.iter().any(|(_, word, _)| *word == name), "no scenario can ask for {name}");
        }
    }

    #[test]
    fn whatever_a_scenario_asks_for_a_node_can_say() {
        let others = ["vote-still-counts", "rounds-spoiled", "clients-absent", "members-missing"];
        let notes = [&crate::story::NOTES[..], &others].concat();
        for (cause, word, _) in Cause::ALL {
            for name in cause.names() {
                assert!(status::Cause::ALL_NAMES.contains(&name) || notes.contains(&name), "{word}: {name}");
            }
        }
    }

    #[test]
    fn a_cause_is_told_by_its_name_and_whom_it_is_about() {
        let about = |name: &'static str, peers: &[&str]| Diagnostic {
            name: name.into(),
            peers: peers.iter().map(|peer| (*peer).to_owned()).collect(),
            text: String::new(),
        };
        let status = Status {
            causes: vec![about("no-quorum", &["aa"])],
            notes: vec![about("vote-still-counts", &["bb"])],
            ..Status::default()
        };
        assert!(tells(&status, Cause::NoQuorum, Some("aa")) && !tells(&status, Cause::NoQuorum, Some("bb")));
        assert!(tells(&status, Cause::VoteStillCounts, Some("bb")) && !tells(&status, Cause::Election, None));
        assert!(tells(&status, Cause::NoLeader, None));
        let led = Status { leader: Some("cc".to_owned()), ..status };
        assert!(tells(&led, Cause::NoQuorum, None) && !tells(&led, Cause::NoLeader, None));
    }

    #[test]
    fn every_cause_of_a_node_is_brought_about_by_a_scenario() {
        let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
        let mut waited_for = BTreeSet::new();
        for path in list(&files).unwrap() {
            let text = fs::read_to_string(&path).unwrap();
            let scenario = read(&path.display().to_string(), &text).unwrap();
            for until in scenario.steps.iter().flat_map(|step| &step.untils) {
                if let Condition::Status { cause, .. } = &until.condition {
                    waited_for.insert(cause.name());
                }
            }
        }
        let missing: Vec<_> =
            status::Cause::ALL_NAMES.iter().copied().filter(|name| !waited_for.contains(name)).collect();
        assert!(missing.is_empty(), "no scenario brings about {missing:?}");
    }
}
