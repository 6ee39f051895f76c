//! Runs a reader's state machine for a [`Consumer`], where no endpoint of its own does: beside a client, or behind the
//! socket of one.

use std::collections::VecDeque;
use std::sync::Arc;

use zipnet_core::checks::Checks;
use zipnet_core::machine::{Effect, Input, Outbox};
use zipnet_core::reader::Reader;
use zipnet_core::signatures::descriptor::{Operators, Pins};
use zipnet_core::step::{self, Step};
use zipnet_core::types::time::Time;

use crate::control::Consumer;

/// Shows each step of the machine to a simulation. A real node has none.
pub type Follower<'a> = Option<&'a dyn Fn(&Step<'_>)>;

/// A reader whose reports go to a consumer, which in turn says where to resume.
#[expect(missing_debug_implementations, reason = "it holds a trait object")]
pub struct Feeder<C> {
    /// The state machine.
    pub machine: Reader<C>,
    consumer: Arc<dyn Consumer>,
    /// The requests that have not been sent yet.
    requests: VecDeque<Effect>,
}

impl<C: Checks> Feeder<C> {
    /// Wraps a machine that has had no input.
    pub fn new(machine: Reader<C>, consumer: Arc<dyn Consumer>) -> Self {
        Self { machine, consumer, requests: VecDeque::new() }
    }

    /// Gives the machine an input. Take its requests with [`Self::next_request`].
    pub fn handle(&mut self, now: Time, input: Input, follower: Follower<'_>) {
        for (log, round, digest) in self.consumer.take_positions() {
            follower.inspect(|follow| follow(&Step::Resumed(log, round, digest)));
            self.machine.resume_after(log, round, digest);
        }

        let followed = follower.map(|follow| (follow, step::Input::Common(input.clone())));
        let mut effects = Outbox::new();
        self.machine.handle(now, input, &mut effects);
        if let Some((follow, input)) = &followed {
            follow(&Step::Took { now, input, effects: &effects, wakes: self.machine.deadline().at });
        }

        self.consumer.lacks(self.machine.lacking());
        while let Some(effect) = effects.pop() {
            match effect {
                Effect::Report(report) => self.consumer.report(&report),
                request => self.requests.push_back(request),
            }
        }
    }

    /// Follows the operators' statements, with the pins that they give.
    pub fn follow_statements(
        &mut self,
        now: Time,
        operators: &Operators,
        pins: Pins,
        follower: Follower<'_>,
    ) {
        follower.inspect(|follow| follow(&Step::Pinned(&pins)));
        self.machine.set_pins(pins);
        self.consumer.statements(operators, &[]);
        self.handle(now, Input::Tick, follower);
    }

    /// The oldest request that has not been sent.
    pub fn next_request(&mut self) -> Option<Effect> {
        self.requests.pop_front()
    }
}
