//! Notices the situations that `sometimes` expectations require.

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::scenario::{Expectation, StepId};
use zipnet_scenarios_format::verbs::Sometimes;

use super::Run;
use crate::site::Site;

impl<S: Site> Run<'_, S> {
    /// Records which `sometimes` expectations have been met.
    pub(super) fn note_situations(&mut self) {
        for expect in &self.scenario.expects {
            let Expectation::Sometimes { situation, during } = &expect.what else { continue };
            if self.sometimes.get(&expect.id) == Some(&true) {
                continue;
            }
            let (before, since) = match during {
                None => (0, Time::default()),
                Some(StepId(id)) if self.step_id() == Some(id) => {
                    (self.occurred_before[&expect.id], self.mark.at)
                }
                Some(_) => continue,
            };
            let happened = match situation {
                Sometimes::RoundStalled { r#for } => {
                    let last = self.witness.last_finalized().unwrap_or_default().max(since);
                    self.now().since(last) >= r#for.duration()
                }
                event => self.occurred(event) > before,
            };
            if happened {
                self.site.note(&format!("sometimes {}", expect.id));
                self.sometimes.insert(expect.id.clone(), true);
            }
        }
    }

    /// Sets aside what has occurred so far, at the beginning of a step.
    pub(super) fn mark_situations(&mut self) {
        for expect in &self.scenario.expects {
            if let Expectation::Sometimes { situation, during: Some(StepId(id)) } = &expect.what
                && self.step_id() == Some(id)
            {
                self.occurred_before.insert(expect.id.clone(), self.occurred(situation));
            }
        }
    }

    /// A number that starts at 0, and rises whenever the situation occurs. A stall is measured in time instead.
    fn occurred(&self, situation: &Sometimes) -> u64 {
        match situation {
            Sometimes::RoundAbandoned {} => self.witness.abandoned_last(),
            Sometimes::LeaderChanged {} => self.witness.leader_changed(),
            Sometimes::WritesLost {} => self.site.lost_writes(),
            Sometimes::DamageNoticed {} => self.disks_replaced,
            Sometimes::FaultFired { fault } => self.faults.fired(&fault.0),
            Sometimes::RoundStalled { .. } => 0,
        }
    }
}
