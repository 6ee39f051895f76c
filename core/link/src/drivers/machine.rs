//! One interface to the state machines of all roles. It reports each step to the [`Host`], so that the simulator can
//! check the machine against a model.

use zipnet_core::aggregator::Aggregator;
use zipnet_core::checks::Checks;
use zipnet_core::client::{self, Client};
use zipnet_core::machine::{Input, Outbox};
use zipnet_core::reader::Reader;
use zipnet_core::relay::Relay;
use zipnet_core::server::{self, Server};
use zipnet_core::step::{self, Step};
use zipnet_core::types::time::Time;

use crate::host::Host;

/// The state machine of a role.
pub trait Machine {
    /// The machine's input type.
    type Input: Clone + From<Input>;

    /// Wraps an input for [`Host::follow`].
    const WRAP: fn(Self::Input) -> step::Input;

    /// Handles an input. Use [`Machine::step`] instead.
    fn apply(&mut self, host: &impl Host, now: Time, input: Self::Input, out: &mut Outbox);

    /// When the machine next needs a tick.
    fn due(&self) -> Time;

    /// Handles an input at the current time, and reports the step to the host.
    fn step<H: Host>(&mut self, host: &H, input: impl Into<Self::Input>, out: &mut Outbox) {
        let (now, input) = (host.now(), input.into());
        let copy = H::FOLLOWS.then(|| Self::WRAP(input.clone()));
        self.apply(host, now, input, out);
        if let Some(input) = &copy {
            host.follow(Step::Took { now, input, effects: out, wakes: self.due() });
        }
    }
}

impl<C: Checks> Machine for Server<C> {
    type Input = server::Input;
    const WRAP: fn(server::Input) -> step::Input = step::Input::Server;

    fn apply(&mut self, _: &impl Host, now: Time, input: server::Input, out: &mut Outbox) {
        self.handle(now, input, out);
    }

    fn due(&self) -> Time {
        self.deadline().at
    }
}

impl<C: Checks> Machine for Client<C> {
    type Input = client::Input;
    const WRAP: fn(client::Input) -> step::Input = step::Input::Client;

    fn apply(&mut self, _: &impl Host, now: Time, input: client::Input, out: &mut Outbox) {
        self.handle(now, input, out);
    }

    fn due(&self) -> Time {
        self.deadline().at
    }
}

impl<C: Checks> Machine for Aggregator<C> {
    type Input = Input;
    const WRAP: fn(Input) -> step::Input = step::Input::Common;

    fn apply(&mut self, host: &impl Host, now: Time, input: Input, out: &mut Outbox) {
        self.handle(now, input, out);
        host.follow(Step::Serves(self.log(), self.registry()));
    }

    fn due(&self) -> Time {
        self.deadline().at
    }
}

impl<C: Checks> Machine for Relay<C> {
    type Input = Input;
    const WRAP: fn(Input) -> step::Input = step::Input::Common;

    fn apply(&mut self, _: &impl Host, now: Time, input: Input, out: &mut Outbox) {
        self.handle(now, input, out);
    }

    fn due(&self) -> Time {
        self.deadline().at
    }
}

impl<C: Checks> Machine for Reader<C> {
    type Input = Input;
    const WRAP: fn(Input) -> step::Input = step::Input::Common;

    fn apply(&mut self, _: &impl Host, now: Time, input: Input, out: &mut Outbox) {
        self.handle(now, input, out);
    }

    fn due(&self) -> Time {
        self.deadline().at
    }
}
