//! A client's network throttles UDP at the end of a procedure, for long enough that the client must change its route.

use zipnet_scenarios_format::node::{NodeRef, Which};
use zipnet_scenarios_format::scenario::{Fault, Place, StepId};
use zipnet_sim_world::random::Random;

use super::{Committee, name};
use crate::strike::span;
use crate::swarm::throttled_udp;

impl Committee {
    /// Sometimes appends the steps, and returns their fault. It draws only from `random`.
    pub(super) fn perhaps_throttle(&mut self, mut random: Random, place: Place) -> Option<Fault> {
        if !random.permille(150) {
            return None;
        }
        let client @ (role, number) = *random.pick(&self.clients())?;

        // The properties excuse missed rounds for 45 s after the last action.
        self.step("calm", "The last action has no more effects.", &rounds(16));
        self.step("throttle", &format!("Rounds go on while {} has little UDP.", name(client)), &rounds(24));
        Some(Fault {
            id: format!("{}-fault", self.last_step),
            say: "The client's network throttles UDP.".to_owned(),
            place,
            during: vec![StepId(self.last_step.clone())],
            at_once: 1,
            times: Some(1),
            act: throttled_udp(&mut random, NodeRef::new(role, Which::Number(number)), span(100)),
        })
    }
}

fn rounds(count: u32) -> String {
    format!("until.rounds-finalized = {{ count = {count}, within = \"15m\" }}")
}
