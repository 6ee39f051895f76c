//! How an input gets into a machine: always in a way that the world can follow.

use zipnet_core::aggregator::Aggregator;
use zipnet_core::checks::Checks;
use zipnet_core::client::{self, Client};
use zipnet_core::machine::{Deadline, Input, Outbox};
use zipnet_core::reader::Reader;
use zipnet_core::server::{self, Server};
use zipnet_core::step::{self, Step};
use zipnet_core::time::Time;

use crate::event::Observer;

/// The machine of a role.
pub(super) trait Stepping {
    type Input;

    /// Handles an input now.
    fn step<W: Observer>(&mut self, world: &W, input: Self::Input, out: &mut Outbox);
}

impl<C: Checks> Stepping for Server<C> {
    type Input = server::Input;

    fn step<W: Observer>(&mut self, world: &W, input: server::Input, out: &mut Outbox) {
        let (now, copy) = (world.now(), W::FOLLOWS.then(|| step::Input::Server(input.clone())));
        self.handle(now, input, out);
        show(world, now, copy, out, || self.deadline());
    }
}

impl<C: Checks> Stepping for Client<C> {
    type Input = client::Input;

    fn step<W: Observer>(&mut self, world: &W, input: client::Input, out: &mut Outbox) {
        let (now, copy) = (world.now(), W::FOLLOWS.then(|| step::Input::Client(input.clone())));
        self.handle(now, input, out);
        show(world, now, copy, out, || self.deadline());
    }
}

impl<C: Checks> Stepping for Aggregator<C> {
    type Input = Input;

    fn step<W: Observer>(&mut self, world: &W, input: Input, out: &mut Outbox) {
        let (now, copy) = (world.now(), W::FOLLOWS.then(|| step::Input::Common(input.clone())));
        self.handle(now, input, out);
        world.follow(Step::Serves(self.log(), self.registry()));
        show(world, now, copy, out, || self.deadline());
    }
}

impl<C: Checks> Stepping for Reader<C> {
    type Input = Input;

    fn step<W: Observer>(&mut self, world: &W, input: Input, out: &mut Outbox) {
        let (now, copy) = (world.now(), W::FOLLOWS.then(|| step::Input::Common(input.clone())));
        self.handle(now, input, out);
        show(world, now, copy, out, || self.deadline());
    }
}

fn show(
    world: &impl Observer,
    now: Time,
    input: Option<step::Input>,
    effects: &Outbox,
    deadline: impl FnOnce() -> Deadline,
) {
    if let Some(input) = &input {
        world.follow(Step::Took { now, input, effects, wakes: deadline().at });
    }
}
