//! Checks that each instance delivers a new message after the procedure.

use core::time::Duration;

use zipnet_core::machine::Outcome;
use zipnet_reports_format::Verdict;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Strict;
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::words::Leftover;

use super::timeout::Timeout;
use crate::cluster::{Cluster, MAIN};
use crate::failure::{Finding, StepResult, main_cause};
use crate::leftovers::Note;
use crate::observed::Totals;
use crate::run::Run;
use crate::site::cast::NodeId;
use crate::site::{Site, Submission};
use crate::state::SubmittedMessage;

const NAME: &str = "ends-healthy";
const SENTENCE: &str = "When the procedure and its faults are over, the instance delivers a new message.";

/// A message has this time to land before another client is given one as well.
const ATTEMPT: Timeout = Timeout::new(10, 3);
/// An instance has this time to deliver a message. It covers an election, a failover and the longest pause between dials.
const DELIVERY: Timeout = Timeout::new(120, 40);

/// Collisions and faults do not explain the loss of this many messages, if none lands.
const LOST_MANY: u64 = 20;

/// Returns whether every instance has delivered. If one has not, a strict scenario fails.
pub(super) async fn check<S: Site>(run: &mut Run<'_, S>) -> StepResult<bool> {
    let mut all_deliver = true;
    for home in instances_in_service(&run.cluster) {
        let Some(summary) = why_undelivered(run, home).await? else { continue };
        if run.scenario().strict.is_some() {
            let stall = run.failures().explain_stall(summary, NAME).await;
            return Err(Finding::new(Verdict::NotConverged, NAME, SENTENCE, stall.detail)
                .of_class(stall.class)
                .into());
        }

        let cause = main_cause(&run.cluster).await.map(|cause| format!("\n{cause}")).unwrap_or_default();
        run.caveats.warn(NAME, summary + &cause);
        all_deliver = false;
    }
    Ok(all_deliver)
}

/// A note on the messages so far, if many were lost and none has landed.
pub(super) fn losses(totals: Totals, declared: &Strict) -> Option<Note> {
    if totals.landed > 0 || totals.lost < LOST_MANY {
        return None;
    }

    let mut text = format!("{} messages were lost, and none landed", totals.lost);
    if totals.lost - totals.unsent < LOST_MANY {
        if declared.leftovers().iter().any(|entry| entry.kind == Leftover::ExpiredMessages) {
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
fn publishers<S: Site>(cluster: &Cluster<S>, home: usize) -> Vec<NodeId> {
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

/// Gives messages to these clients in turn, until one lands.
async fn delivers<S: Site>(run: &mut Run<'_, S>, clients: &[NodeId], within: Duration) -> StepResult<bool> {
    let attempt = ATTEMPT.duration(run.cluster.cast());
    let mut next_attempt = run.now();
    let mut deadline = run.now().after(within);
    let mut accounted = OutcomeCounts::of(&run.cluster, clients);
    let mut turns = clients.iter().copied().cycle();
    // The messages of this check that have no outcome yet.
    let mut probes = Vec::<SubmittedMessage>::new();

    while run.now() < deadline {
        let outcome = |probe: &SubmittedMessage| probe.outcome(run.cluster.observed());
        if probes.iter().any(|probe| outcome(probe) == Some(Outcome::Landed)) {
            return Ok(true);
        }
        let has_last_failed = probes.last().is_some_and(|probe| outcome(probe).is_some());
        accounted.collided += probes.iter().filter(|probe| outcome(probe) == Some(Outcome::Collided)).count();
        probes.retain(|probe| outcome(probe).is_none());

        if has_last_failed || run.now() >= next_attempt {
            next_attempt = run.now().after(attempt);
            let is_free = |client: &NodeId| probes.iter().all(|probe| probe.client() != *client);
            if let Some(client) = turns.by_ref().take(clients.len()).find(is_free) {
                probes.extend(submit(run, client).await);
            }
        }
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
