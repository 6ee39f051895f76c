//! Drives the workloads, which submit messages to clients as rounds open.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_reports_format::Item;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::Workload;
use zipnet_scenarios_format::verbs::WorkloadDo;
use zipnet_scenarios_format::words::{Aspect, Concern};
use zipnet_sim_world::random::Random;

use super::{Phase, Run};
use crate::site::cast::NodeId;
use crate::site::{Site, Submission};

impl<S: Site> Run<'_, S> {
    /// Notes that no workload has had an effect yet.
    pub(super) fn expect_workloads(&mut self) {
        for workload in &self.scenario.workloads {
            self.items.note(item(
                workload,
                Some("no round opened in its steps while one of its clients could write"),
            ));
        }
    }

    /// For each round other than a repeat that has opened since the last look, hands payloads to some clients of its deployment.
    pub(super) fn drive_workloads(&mut self) {
        let opened = self.witness.opened_from(self.answered);
        if opened.is_empty() {
            return;
        }
        let mut rounds: BTreeMap<usize, usize> = BTreeMap::new();
        for round in opened.iter().filter(|round| !self.site.is_repeat(&round.header)) {
            *rounds.entry(round.home).or_default() += 1;
        }
        self.answered += opened.len();
        let step = self.step_id();
        let join_deadline = self.join_deadline();
        for workload in &self.scenario.workloads {
            let during = &workload.during;
            let on = match step {
                Some(step) => during.is_empty() || during.iter().any(|id| id.0 == step),
                None => during.is_empty() && matches!(self.phase, Phase::Lingering(_)),
            };
            if !on {
                continue;
            }
            let WorkloadDo::Publish {
                node,
                permille,
                payload_bytes,
                deadline,
                withdraw_after,
                expires_at_suspension,
            } = &workload.act;
            let share = u32::try_from(permille.get().get()).unwrap_or(1_000);
            let draw = |random: &mut Random| {
                random.permille(share).then(|| payload_bytes.draw(&mut |bound| random.below(bound)).get())
            };
            for reference in &node.0 {
                let home = self.site.cast().home(reference);
                for _ in 0..rounds.get(&home).copied().unwrap_or(0) {
                    for client in &self.writers(&workload.id, reference) {
                        let subject = format!("{} {}", workload.id, self.name(*client));
                        self.chance.stream(Concern::Workload, &subject).decide(|round| {
                            let len = round.choose(Aspect::Bytes, draw);
                            if step.is_some() && self.site.is_up(*client) && !self.site.cast().reads(*client)
                            {
                                // A few short runs may draw no message by chance.
                                let why_not =
                                    len.is_none().then_some("its `permille` was too low for any message");
                                self.items.note(Item { precautionary: share > 0, ..item(workload, why_not) });
                            }
                            let Some(len) = len else { return };
                            let longest = self.site.payload_bytes(*client);
                            let mut payload = vec![0; usize::try_from(len).unwrap_or(longest).min(longest)];
                            round.fill(&mut payload);
                            let mut time = |aspect, span| Duration::from_millis(round.within(aspect, span));
                            let message = Submission {
                                payload,
                                deadline: deadline
                                    .as_ref()
                                    .map(|span| time(Aspect::For, span))
                                    .or(join_deadline),
                                withdraw_after: withdraw_after
                                    .as_ref()
                                    .map(|span| time(Aspect::Withdrawn, span)),
                                expires_at_suspension: expires_at_suspension
                                    .unwrap_or(join_deadline.is_some()),
                            };
                            self.site.chat(*client, message);
                        });
                    }
                }
            }
        }
    }

    /// The default deadline of a message, if clients send like `zipnet join`.
    pub(super) fn join_deadline(&self) -> Option<Duration> {
        Some(self.scenario.recommended.as_ref()?.send_as_join?.duration())
    }

    /// The clients that a workload's reference means in one round.
    fn writers(&self, workload: &str, reference: &NodeRef) -> Vec<NodeId> {
        let cast = self.site.cast();
        match (reference.role, reference.which) {
            (_, Which::Number(_)) => cast.find(reference).into_iter().collect(),
            (Role::Client, Which::Any) => {
                let stream = self.chance.stream(Concern::Workload, &format!("{workload} {reference}"));
                stream.decide(|round| self.pick(round, &self.candidates(reference))).into_iter().collect()
            }
            (Role::Client, Which::Rest | Which::Target) => self.candidates(reference),
            // Stopped clients are included, so that a crash does not shift the messages that a seed draws for them.
            _ => cast.of_role(cast.home(reference), Role::Client).collect(),
        }
    }
}

fn item(workload: &Workload, why_not: Option<&str>) -> Item {
    Item::new(&workload.id, "do.publish", workload.place.line, why_not.map(str::to_owned))
}
