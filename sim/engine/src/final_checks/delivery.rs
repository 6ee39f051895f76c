//! Checks that each instance delivers a new message after the procedure.

use core::time::Duration;
use std::collections::VecDeque;

use zipnet_core::machine::Outcome;
use zipnet_core::types::time::Time;
use zipnet_reports_format::Verdict;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::End;
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::words::Leftover;

use super::declarations;
use super::timeout::Timeout;
use crate::cluster::{Cluster, MAIN};
use crate::failure::{Finding, StepResult};
use crate::leftovers::Note;
use crate::observed::{ObservedState, Totals};
use crate::run::Run;
use crate::site::cast::NodeId;
use crate::site::{Site, Submission};
use crate::state::SubmittedMessage;

pub(super) const NAME: &str = "ends-healthy";
const SENTENCE: &str = "When the procedure and its faults are over, the instance delivers a new message.";

/// An instance has this time to deliver a message. It covers an election, a failover and the longest pause between dials.
pub(super) const DELIVERY: Timeout = Timeout::new(120, 40);

/// Within that time, this many clients can try again, however long each delays its message.
const RETRIES_AT_LEAST: u32 = 10;

/// Collisions and faults do not explain the loss of this many messages, if none lands.
const LOST_MANY: u64 = 20;

pub(super) async fn check<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    for home in instances_in_service(&run.cluster) {
        let Some(summary) = why_undelivered(run, home).await? else { continue };
        let stall = run.failures().explain_stall(summary, NAME).await;
        let advice = declarations::advice(run.scenario(), &["ends_stalled = \"the reason\"".to_owned()]);
        let finding = Finding::new(Verdict::NotConverged, NAME, SENTENCE, stall.detail + &advice);
        return Err(finding.of_class(stall.class).into());
    }
    Ok(())
}

/// A note on the messages so far, if many were lost and none has landed.
pub(super) fn losses(totals: Totals, declared: &End) -> Option<Note> {
    if totals.landed + totals.delivered_unreported > 0 || totals.lost < LOST_MANY {
        return None;
    }

    let mut text = format!("{} messages were lost, and none landed", totals.lost);
    if totals.lost - totals.unsent < LOST_MANY {
        if declared.declares(Leftover::ExpiredMessages) {
            return Some(Note::on(Leftover::ExpiredMessages, Vec::new(), text));
        }
        text += &format!("; {} were never sent, which `expired-messages` can declare", totals.unsent);
    }
    Some(Note::on(Leftover::LostMessages, Vec::new(), text))
}

/// The instances in which a server and a publisher are running, or else the main one.
fn instances_in_service<S: Site>(cluster: &Cluster<S>) -> Vec<usize> {
    let mut instances = Vec::from_iter(0..cluster.cast().deployments().len());
    instances
        .retain(|home| !cluster.running_servers(*home).is_empty() && !publishers(cluster, *home).is_empty());
    if instances.is_empty() { vec![MAIN] } else { instances }
}

/// The running clients of an instance that are honest and can publish.
pub(super) fn publishers<S: Site>(cluster: &Cluster<S>, home: usize) -> Vec<NodeId> {
    let mut clients = cluster.running(home, Role::Client);
    clients.retain(|client| !cluster.cast().reads(*client) && !cluster.node(*client).is_byzantine());
    clients
}

async fn why_undelivered<S: Site>(run: &mut Run<'_, S>, home: usize) -> StepResult<Option<String>> {
    let name = &run.cluster.cast().deployments()[home].name;
    let instance = if name.is_empty() { "the instance".to_owned() } else { format!("instance {name}") };
    let clients = publishers(&run.cluster, home);
    if clients.is_empty() {
        return Ok(Some(format!("{instance} cannot deliver a message: no honest client is running")));
    }

    let within = DELIVERY.duration(run.cluster.cast());
    if delivers(run, &clients, within).await? {
        return Ok(None);
    }
    let within = u64::try_from(within.as_millis()).ok().and_then(Span::from_millis).unwrap_or(Span::MAX);
    Ok(Some(format!("{instance} delivered no new message in the {within} after the procedure")))
}

/// Gives each of these clients a message, and waits until one lands.
async fn delivers<S: Site>(run: &mut Run<'_, S>, clients: &[NodeId], within: Duration) -> StepResult<bool> {
    let mut deadline = run.now().after(within);
    let mut accounted = OutcomeCounts::of(&run.cluster, clients);
    let mut probes = Probes::new(clients, within / RETRIES_AT_LEAST);

    while run.now() < deadline {
        let outcomes = probes.take_outcomes(run.cluster.observed());
        if outcomes.contains(&Outcome::Landed) {
            return Ok(true);
        }
        accounted.collided += outcomes.iter().filter(|outcome| **outcome == Outcome::Collided).count();

        probes.submit(run).await;
        run.wait_briefly().await?;

        // A message waits behind those that workloads have queued, and with few slots all of those may collide. One
        // collision per client does not show a queue.
        if run.now() >= deadline {
            let current = OutcomeCounts::of(&run.cluster, clients);
            if current.landed > accounted.landed || current.collided > accounted.collided + clients.len() {
                deadline = run.now().after(within);
                accounted = current;
            }
        }
    }
    Ok(false)
}

/// The messages of this check.
struct Probes {
    /// The clients that have not accepted one yet.
    unserved: Vec<NodeId>,
    /// The messages that have no outcome yet.
    waiting: Vec<SubmittedMessage>,
    retries: Retries,
}

impl Probes {
    fn new(clients: &[NodeId], patience: Duration) -> Self {
        Self { unserved: clients.to_vec(), waiting: Vec::new(), retries: Retries::new(patience) }
    }

    fn take_outcomes(&mut self, observed: &ObservedState) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        self.waiting.retain(|probe| {
            let Some(outcome) = probe.outcome(observed) else { return true };
            outcomes.push(outcome);
            self.retries.failed.push_back(probe.client());
            false
        });
        outcomes
    }

    async fn submit<S: Site>(&mut self, run: &mut Run<'_, S>) {
        let is_waiting = |client| self.waiting.iter().any(|probe| probe.client() == client);
        self.unserved.extend(self.retries.next(run.now(), is_waiting));

        for client in core::mem::take(&mut self.unserved) {
            match submit(run, client).await {
                Some(probe) => self.waiting.push(probe),
                None => self.unserved.push(client),
            }
        }
    }
}

/// Clients try again one after the other, because messages that have collided could otherwise do so forever.
struct Retries {
    /// The clients whose last message has failed.
    failed: VecDeque<NodeId>,
    /// The client that tried again last, and until when the next one waits for its outcome.
    last: Option<(NodeId, Time)>,
    /// How long that wait is. A send delay is random, and can hold one message for the whole check.
    patience: Duration,
}

impl Retries {
    fn new(patience: Duration) -> Self {
        Self { failed: VecDeque::new(), last: None, patience }
    }

    /// The client that gets a further message now, if any.
    fn next(&mut self, now: Time, is_waiting: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        if self.last.is_some_and(|(client, until)| is_waiting(client) && now < until) {
            return None;
        }

        let client = self.failed.pop_front()?;
        self.last = Some((client, now.after(self.patience)));
        Some(client)
    }
}

async fn submit<S: Site>(run: &mut Run<'_, S>, client: NodeId) -> Option<SubmittedMessage> {
    let mut payload = format!("{client} asks at {} ns whether messages land", run.now().0).into_bytes();
    payload.truncate(run.cluster.site().payload_bytes(client));
    let request = run.site().publish(client, Submission { payload, ..Submission::default() }).await.ok()?;
    Some(SubmittedMessage::new(run.cluster.observed(), client, request))
}

/// How many messages of some clients have landed or collided so far.
struct OutcomeCounts {
    landed: usize,
    collided: usize,
}

impl OutcomeCounts {
    fn of<S: Site>(cluster: &Cluster<S>, clients: &[NodeId]) -> Self {
        let count = |outcome| clients.iter().map(|client| cluster.node(*client).count_of(outcome)).sum();
        Self { landed: count(Outcome::Landed), collided: count(Outcome::Collided) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_secs(12);
    const START: Time = Time(0);

    /// Two clients have failed, and the first has tried again.
    fn after_the_first_retry() -> Retries {
        let mut retries = Retries::new(PATIENCE);
        retries.failed.extend([1, 2]);
        assert_eq!(retries.next(START, |_| false), Some(1));
        retries
    }

    #[test]
    fn the_next_client_tries_again_once_the_last_message_has_an_outcome() {
        let mut retries = after_the_first_retry();
        let soon = START.after(PATIENCE / 2);

        assert_eq!(retries.next(soon, |client| client == 1), None);
        assert_eq!(retries.next(soon, |_| false), Some(2));
    }

    #[test]
    fn a_message_that_is_held_back_does_not_keep_the_next_client_waiting() {
        let mut retries = after_the_first_retry();

        assert_eq!(retries.next(START.after(PATIENCE), |client| client == 1), Some(2));
    }
}
