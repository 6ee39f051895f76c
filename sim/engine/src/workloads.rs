//! Drives the workloads, which submit messages to clients as rounds open.

use core::time::Duration;

use zipnet_reports_format::Item;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::Workload;
use zipnet_scenarios_format::verbs::WorkloadDo;
use zipnet_scenarios_format::words::{Aspect, Concern};
use zipnet_sim_world::chance::{Chance, Occasion};

use crate::cluster::Cluster;
use crate::selectors::{Selectors, pick};
use crate::site::cast::NodeId;
use crate::site::{Site, Submission};
use crate::state::{Phase, Progress, join_deadline};
use crate::vacuity::Effects;

pub(crate) struct Workloads {
    chance: Chance,
    /// How many of the opened rounds have had their messages.
    rounds_handled: usize,
}

impl Workloads {
    pub(crate) fn new(chance: &Chance) -> Self {
        Self { chance: chance.clone(), rounds_handled: 0 }
    }

    /// For each round other than a repeat that has opened since the last poll, hands payloads to some clients of its
    /// deployment.
    pub(crate) fn poll<S: Site>(
        &mut self,
        cluster: &mut Cluster<S>,
        progress: &Progress<'_>,
        effects: &mut Effects,
    ) {
        let opened = &cluster.observed().rounds().opened()[self.rounds_handled..];
        if opened.is_empty() {
            return;
        }
        self.rounds_handled += opened.len();
        let new_rounds = opened.iter().filter(|round| !cluster.site().is_repeat(&round.header));
        let homes = Vec::from_iter(new_rounds.map(|round| round.home));

        for workload in progress.scenario().workloads.iter().filter(|workload| is_active(workload, progress))
        {
            let WorkloadDo::Publish { node, .. } = &workload.act;
            for reference in &node.0 {
                let home = cluster.cast().home(reference);
                for _ in homes.iter().filter(|of_round| **of_round == home) {
                    for client in self.writers(cluster, progress, workload, reference) {
                        let subject = format!("{} {}", workload.id, cluster.name(client));
                        let decisions = self.chance.stream(Concern::Workload, &subject);
                        decisions.decide(|round| write(cluster, progress, effects, workload, client, round));
                    }
                }
            }
        }
    }

    /// The clients that a workload's reference means in one round.
    fn writers<S: Site>(
        &self,
        cluster: &Cluster<S>,
        progress: &Progress<'_>,
        workload: &Workload,
        reference: &NodeRef,
    ) -> Vec<NodeId> {
        let cast = cluster.cast();
        let selectors = Selectors::new(cluster, progress);
        match (reference.role, reference.which) {
            (_, Which::Number(_)) => Vec::from_iter(cast.find(reference)),
            (Role::Client, Which::Any) => {
                let decisions =
                    self.chance.stream(Concern::Workload, &format!("{} {reference}", workload.id));
                Vec::from_iter(decisions.decide(|round| pick(cast, round, &selectors.candidates(reference))))
            }
            (Role::Client, Which::Rest | Which::Target) => selectors.candidates(reference),
            // Stopped clients are included, so that a crash does not shift the messages that a seed draws for them.
            _ => cast.of_role(cast.home(reference), Role::Client).collect(),
        }
    }
}

/// Notes that no workload has had an effect yet.
pub(crate) fn note_items(scenario: &Scenario, effects: &mut Effects) {
    for workload in &scenario.workloads {
        effects
            .note(item(workload, Some("no round opened in its steps while one of its clients could write")));
    }
}

fn is_active(workload: &Workload, progress: &Progress<'_>) -> bool {
    let during = &workload.during;
    match progress.step_id() {
        Some(step) => during.is_empty() || during.iter().any(|id| id.0 == step),
        None => during.is_empty() && progress.phase() == Phase::Lingering,
    }
}

/// Draws whether a client writes in this round, and what.
fn write<S: Site>(
    cluster: &mut Cluster<S>,
    progress: &Progress<'_>,
    effects: &mut Effects,
    workload: &Workload,
    client: NodeId,
    round: &mut Occasion,
) {
    let WorkloadDo::Publish { permille, payload_bytes, deadline, withdraw_after, .. } = &workload.act;
    let share = u32::try_from(permille.get().get()).unwrap_or(1_000);
    let len = round.choose(Aspect::Bytes, |random| {
        random.permille(share).then(|| payload_bytes.draw(&mut |bound| random.below(bound)).get())
    });

    let can_write = cluster.is_up(client) && !cluster.cast().reads(client);
    if can_write && progress.step().is_some() {
        // A few short runs may draw no message by chance.
        let why_not = len.is_none().then_some("its `permille` was too low for any message");
        effects.note(Item { precautionary: share > 0, ..item(workload, why_not) });
    }
    let Some(len) = len else { return };

    let len_max = cluster.site().payload_bytes(client);
    let mut payload = vec![0; usize::try_from(len).unwrap_or(len_max).min(len_max)];
    round.fill(&mut payload);
    // The slot layout refuses a message that ends in zero.
    if let Some(last) = payload.last_mut() {
        *last = (*last).max(1);
    }
    let deadline = deadline.as_ref().map(|span| Duration::from_millis(round.within(Aspect::For, span)));
    let withdraw_after =
        withdraw_after.as_ref().map(|span| Duration::from_millis(round.within(Aspect::Withdrawn, span)));

    let message =
        Submission { payload, deadline: deadline.or(join_deadline(progress.scenario())), withdraw_after };
    cluster.site_mut().submit(client, message);
}

fn item(workload: &Workload, why_not: Option<&str>) -> Item {
    Item::new(&workload.id, "do.publish", workload.place.line, why_not.map(str::to_owned))
}
