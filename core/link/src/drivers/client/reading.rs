//! The reader of a client that also reads. It gets the records that arrive on the client's links.
//!
//! It sees only what peers send, so nothing that it does depends on the client's messages. Its reports go to its consumer
//! and not into the node's log, which has the client's view of the same records.

use std::sync::Arc;
use std::time::Duration;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Effect, Input};
use zipnet_core::reader::{self, Reader};
use zipnet_core::signatures::descriptor::{Operators, Pins};
use zipnet_core::step::Step;
use zipnet_core::types::id::{LogId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire;

use crate::config::ClientPart;
use crate::control::Consumer;
use crate::drivers::feeder::Feeder;
use crate::endpoint::RESEND;
use crate::host::Host;

/// How long the link with a server outlasts the need for it. An aggregator that withholds one record may withhold the next.
const SERVER_KEPT: Duration = Duration::from_secs(30);

pub(super) struct Reading<H: Host> {
    reader: Feeder<H::Checks>,
    /// What the reader was last told to expect.
    expected: Option<(LogId, Round)>,
    /// Until when it wants a link with a server, as of the last housekeeping.
    server_until: Option<Time>,
}

impl<H: Host> Reading<H> {
    pub(super) fn new(host: &H, part: &ClientPart, params: RoundParams, consumer: Arc<dyn Consumer>) -> Self {
        let pins = part.pins.iter().copied().collect();
        let settings = reader::Config {
            pins,
            min_servers: part.min_servers,
            from: consumer.first_round(),
            params,
            resend: RESEND,
        };
        host.follow(Step::Shared(&Step::Reader(&settings)));
        let mut reader = Reader::new(settings, host.checks().clone());
        reader.share_links();
        Self { reader: Feeder::new(reader, consumer), expected: None, server_until: None }
    }

    pub(super) fn deadline(&self) -> Time {
        self.reader.machine.deadline().at
    }

    /// Takes an input that the client has handled. `finalized` is the last round with a record, as far as the client knows.
    pub(super) fn step(&mut self, host: &H, input: Input, finalized: Option<(LogId, Round)>) {
        let news = finalized.filter(|_| self.expected != finalized);
        let input = match input {
            Input::Received { ref bytes, .. } if wire::is_about_record(bytes) => input,
            Input::Linked { .. } | Input::Unlinked { .. } => input,
            _ if news.is_some() || self.deadline() <= host.now() => Input::Tick,
            _ => return,
        };
        if let Some((log, round)) = news {
            host.follow(Step::Shared(&Step::Expects(log, round)));
            self.reader.machine.expect(log, round);
            self.expected = news;
        }
        self.reader.handle(host.now(), input, H::FOLLOWS.then_some(&follower(host)));
    }

    pub(super) fn next_request(&mut self) -> Option<Effect> {
        self.reader.next_request()
    }

    pub(super) fn statements_changed(&mut self, host: &H, operators: &Operators, pins: Pins) {
        self.reader.follow_statements(host.now(), operators, pins, H::FOLLOWS.then_some(&follower(host)));
    }

    /// Decides whether a server is wanted.
    pub(super) fn review(&mut self, now: Time) {
        self.server_until.take_if(|until| *until <= now);
        if self.reader.machine.needs_server() {
            self.server_until = Some(now.after(SERVER_KEPT));
        }
    }

    pub(super) const fn wants_server(&self) -> bool {
        self.server_until.is_some()
    }

    /// Whether [`Self::review`] has nothing to do.
    pub(super) fn is_quiet(&self) -> bool {
        !self.wants_server() && !self.reader.machine.needs_server()
    }
}

fn follower(host: &impl Host) -> impl Fn(&Step<'_>) {
    |step| host.follow(Step::Shared(step))
}
