//! Evaluates the conditions that `until` and `eventually` wait for, and explains why one does not hold.

use zipnet_core::machine::Outcome;
use zipnet_reports_format::Verdict;
use zipnet_reports_format::words::counted;
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::verbs::Condition;
use zipnet_scenarios_format::words::{self, Since, Word as _};

pub(crate) use self::wait::{Wait, WaitNodes};
use crate::cluster::{Cluster, MAIN};
use crate::failure::{Failures, Stall, StepResult};
use crate::observed::{Mark, in_seconds};
use crate::queries;
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::state::{Messages, Progress};

mod wait;

pub(crate) struct Conditions<'r, S> {
    cluster: &'r Cluster<S>,
    progress: &'r Progress<'r>,
    messages: &'r Messages,
    failures: Failures<'r, S>,
}

impl<'r, S: Site> Conditions<'r, S> {
    pub(crate) const fn new(
        cluster: &'r Cluster<S>,
        progress: &'r Progress<'r>,
        messages: &'r Messages,
        failures: Failures<'r, S>,
    ) -> Self {
        Self { cluster, progress, messages, failures }
    }

    /// Whether a condition holds at this moment. It fails at `line` if the condition can never hold again.
    pub(crate) async fn is_met(&self, wait: &Wait, line: u32) -> StepResult<bool> {
        let cluster = self.cluster;
        let mut nodes = wait.nodes().subjects.iter().copied();
        Ok(match wait.condition() {
            Condition::RoundsFinalized { count, .. } => {
                let mut deployments = wait.nodes().all_servers_of.iter();
                let has_servers = deployments.all(|home| !cluster.running_servers(*home).is_empty());
                has_servers
                    && self
                        .finalizers(wait)
                        .all(|node| self.new_rounds(node, wait.mark()) >= count.get().get())
            }
            Condition::LogEvent { event, count, since, .. } => nodes.all(|node| {
                cluster.observed().count_lines(node, event.name(), *since, wait.mark()) >= count.get()
            }),
            Condition::Leader {} => self.has_agreed_leader(),
            Condition::Voters { count, .. } => self.voters(wait) == Ok(count.get()),
            Condition::Registered { servers, clients } => {
                queries::registries(cluster, *servers, *clients).is_ok()
            }
            Condition::Exited { code, .. } => self.have_exited(wait, code.get(), line)?,
            Condition::Stalled { r#for } => {
                let last_round = cluster.observed().rounds().last_finalized_at().unwrap_or_default();
                cluster.now().since(last_round.max(wait.began())) >= r#for.duration()
            }
            Condition::Status { cause, .. } => {
                for node in nodes {
                    if queries::cause(cluster, node, *cause, wait.nodes().named).await.is_err() {
                        return Ok(false);
                    }
                }
                true
            }
            Condition::Refused { reason, .. } => {
                nodes.all(|node| queries::is_refused(cluster, node, *reason, wait.mark()))
            }
            Condition::Outcome { equals, .. } => {
                nodes.all(|node| self.outcome(node) == Some(as_reported(*equals)))
            }
            Condition::Metric { name, equals, at_least, .. } => {
                nodes.all(|node| queries::metric(cluster, node, *name, *equals, *at_least).is_ok())
            }
            Condition::CaughtUp { gaps, .. } => nodes.all(|node| {
                cluster
                    .site()
                    .caught_up(node)
                    .is_ok_and(|reported| gaps.is_none_or(|gaps| gaps.get() == reported))
            }),
            Condition::Readiness { ready, .. } => {
                queries::readiness(cluster, &wait.nodes().subjects, *ready).await.is_ok()
            }
        })
    }

    /// Explains a wait that has timed out.
    pub(crate) async fn explain_timeout(&self, wait: &Wait, within: Span) -> Stall {
        let state = self.describe(wait).await;
        let summary = format!("timed out after {within} waiting for {}: {state}", wait.goal());
        let mut stall = self.failures.explain_stall(summary, wait.condition().verb()).await;

        // The states of the messages set this failure apart from others with the same stall causes.
        for client in wait.publishers().unwrap_or_default() {
            let (name, _) = self.message_state(*client);
            stall.class.causes.insert(format!("message-{name}"));
        }
        stall
    }

    /// Describes the current state of an unmet condition.
    async fn describe(&self, wait: &Wait) -> String {
        let cluster = self.cluster;
        let nodes = &wait.nodes().subjects;
        match wait.condition() {
            Condition::RoundsFinalized { .. } => {
                let slowest =
                    self.finalizers(wait).map(|node| (self.new_rounds(node, wait.mark()), node)).min();
                match slowest {
                    Some((rounds, node)) => {
                        format!("{} finalized {}", cluster.name(node), counted(rounds, "new round"))
                    }
                    None => "no server is up".to_owned(),
                }
            }
            Condition::LogEvent { event, since, .. } => self.describe_each(nodes, |node| {
                let lines = cluster.observed().count_lines(node, event.name(), *since, wait.mark());
                format!("printed {event} {lines} times")
            }),
            Condition::Leader {} => {
                self.describe_each(&cluster.running_servers(MAIN), |server| self.describe_leader(server))
            }
            Condition::Voters { .. } => match self.voters(wait) {
                Ok(count) => format!("the committee has {}", counted(count, "voter")),
                Err(state) => state,
            },
            Condition::Registered { servers, clients } => {
                queries::registries(cluster, *servers, *clients).err().unwrap_or_default()
            }
            Condition::Exited { .. } => self.describe_each(nodes, |node| {
                if cluster.is_up(node) { "runs" } else { "did not exit on its own" }.to_owned()
            }),
            Condition::Stalled { .. } => match cluster.observed().rounds().last_finalized_at() {
                Some(last) => format!("the last round was finalized at {}", in_seconds(last)),
                None => "no round was finalized at all".to_owned(),
            },
            Condition::Status { cause, .. } => {
                let mut states = Vec::new();
                for node in nodes {
                    states.extend(queries::cause(cluster, *node, *cause, wait.nodes().named).await.err());
                }
                states.join(", ")
            }
            Condition::Refused { reason, .. } => self.describe_each(nodes, |node| {
                let is_refused = queries::is_refused(cluster, node, *reason, wait.mark());
                format!("{} refused for {reason}", if is_refused { "was" } else { "was not" })
            }),
            Condition::Outcome { .. } => self.describe_each(nodes, |node| {
                let (_, description) = self.message_state(node);
                description.to_owned()
            }),
            Condition::Metric { name, equals, at_least, .. } => self.describe_each(nodes, |node| {
                let state = queries::metric(cluster, node, *name, *equals, *at_least).err();
                state.unwrap_or_else(|| "has the expected value".to_owned())
            }),
            Condition::CaughtUp { .. } => {
                self.describe_each(nodes, |node| match cluster.site().caught_up(node) {
                    Ok(gaps) => format!("has caught up (gaps: {gaps})"),
                    Err(state) => state,
                })
            }
            Condition::Readiness { ready, .. } => {
                queries::readiness(cluster, nodes, *ready).await.err().unwrap_or_default()
            }
        }
    }

    /// The name of each node, followed by its state.
    fn describe_each(&self, nodes: &[NodeId], state: impl Fn(NodeId) -> String) -> String {
        Vec::from_iter(nodes.iter().map(|node| format!("{} {}", self.cluster.name(*node), state(*node))))
            .join(", ")
    }

    fn describe_leader(&self, server: NodeId) -> String {
        if let Some(leadership) = self.cluster.node(server).leadership()
            && let Some(leader) = leadership.leader
        {
            return format!(
                "reports that {} leads term {}",
                self.cluster.cast().name_of_peer(&leader),
                leadership.term
            );
        }
        "knows of no leader".to_owned()
    }

    /// The servers that must finalize the awaited rounds.
    fn finalizers(&self, wait: &Wait) -> impl Iterator<Item = NodeId> {
        let running = wait.nodes().all_servers_of.iter().flat_map(|home| self.cluster.running_servers(*home));
        wait.nodes().subjects.iter().copied().chain(running)
    }

    /// How many rounds a server has finalized since a mark.
    fn new_rounds(&self, server: NodeId, mark: &Mark) -> u64 {
        let observed = self.cluster.observed();
        let mut rounds = observed.count_lines(server, "round-finalized", Since::Step, mark);
        // A server finishes the open round as it stops, which says nothing about its next process.
        if self.progress.acted_on().contains(&server) {
            rounds = rounds.min(observed.count_lines(server, "round-finalized", Since::Start, mark));
        }
        // A server that catches up reports rounds that honest servers have finalized before.
        if !observed.node(server).is_byzantine() {
            rounds = rounds.min(observed.rounds_since(server, mark));
        }
        rounds
    }

    /// Whether exactly one server of the main deployment leads, and the others that are up follow it.
    fn has_agreed_leader(&self) -> bool {
        let servers = self.cluster.running_servers(MAIN);
        let leaders = Vec::from_iter(servers.iter().filter(|server| self.cluster.node(**server).leads()));
        let [leader] = leaders[..] else { return false };
        let peer = self.cluster.cast().peer(*leader);
        servers.iter().all(|server| self.cluster.node(*server).known_leader() == Some(peer))
    }

    fn voters(&self, wait: &Wait) -> Result<u64, String> {
        queries::voters(self.cluster, &wait.nodes().includes, &wait.nodes().excludes)
    }

    fn have_exited(&self, wait: &Wait, code: u64, line: u32) -> StepResult<bool> {
        for &node in &wait.nodes().subjects {
            let Some(exit) = self.cluster.site().exit(node) else { return Ok(false) };
            if !exit.is(code) {
                let detail = format!("{} ended with {}", self.cluster.name(node), exit.how);
                return Err(self.failures.at_line(line, Verdict::Violated, Some(node), detail));
            }
        }
        Ok(true)
    }

    /// The outcome of the latest message that a step gave to a client.
    fn outcome(&self, client: NodeId) -> Option<Outcome> {
        self.messages.last_of(client)?.outcome(self.cluster.observed())
    }

    /// The name and the description of the state of that message.
    fn message_state(&self, client: NodeId) -> (&'static str, &'static str) {
        match self.outcome(client) {
            Some(Outcome::Landed) => ("landed", "reports that it landed"),
            Some(Outcome::Unknown) => ("unknown", "does not know what became of its message"),
            Some(Outcome::Collided) => ("collided", "reports a collision"),
            Some(Outcome::Dropped) => (
                "dropped",
                "dropped its message, because rounds ended without its envelope or its deadline passed",
            ),
            None if self.messages.last_of(client).is_some() => ("pending", "has not reported an outcome"),
            None => ("missing", "was never given a message"),
        }
    }
}

const fn as_reported(outcome: words::Outcome) -> Outcome {
    match outcome {
        words::Outcome::Landed => Outcome::Landed,
        words::Outcome::Unknown => Outcome::Unknown,
        words::Outcome::Dropped => Outcome::Dropped,
    }
}
