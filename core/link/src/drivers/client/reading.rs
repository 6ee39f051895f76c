//! The reader of a client that also reads. It gets the records that arrive on the client's links.
//!
//! It sees only what peers send, so nothing that it does depends on the client's messages. Its reports go to its consumer
//! and not into the node's log, which has the client's view of the same records.

use std::sync::Arc;
use std::time::Duration;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Effect, Input, Outbox};
use zipnet_core::reader::{self, Reader};
use zipnet_core::signatures::descriptor::{Operators, Pins};
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::{LogId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire;

use crate::config::ClientPart;
use crate::control::Consumer;
use crate::endpoint::RESEND;
use crate::host::Host;

/// How long the link with a server outlasts the need for it. An aggregator that withholds one record may withhold the next.
const SERVER_KEPT: Duration = Duration::from_secs(30);

pub(super) struct Reading<H: Host> {
    reader: Reader<H::Checks>,
    consumer: Arc<dyn Consumer>,
    outbox: Outbox,
    /// The requests that have not been sent yet.
    requests: Vec<Effect>,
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
        Self {
            reader,
            consumer,
            outbox: Outbox::new(),
            requests: Vec::new(),
            expected: None,
            server_until: None,
        }
    }

    pub(super) fn deadline(&self) -> Time {
        self.reader.deadline().at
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
            self.reader.expect(log, round);
            self.expected = news;
        }
        self.handle(host, input);
    }

    fn handle(&mut self, host: &H, input: Input) {
        for (log, round, digest) in self.consumer.take_positions() {
            host.follow(Step::Shared(&Step::Resumed(log, round, digest)));
            self.reader.resume_after(log, round, digest);
        }
        let (now, copy) = (host.now(), H::FOLLOWS.then(|| step::Input::Common(input.clone())));
        self.reader.handle(now, input, &mut self.outbox);
        if let Some(input) = &copy {
            host.follow(Step::Shared(&Step::Took {
                now,
                input,
                effects: &self.outbox,
                wakes: self.deadline(),
            }));
        }
        self.consumer.lacks(self.reader.lacking());
        while let Some(effect) = self.outbox.pop() {
            match effect {
                Effect::Report(report) => self.consumer.report(&report),
                request => self.requests.insert(0, request),
            }
        }
    }

    pub(super) fn next_request(&mut self) -> Option<Effect> {
        self.requests.pop()
    }

    pub(super) fn statements_changed(&mut self, host: &H, operators: &Operators, pins: Pins) {
        host.follow(Step::Shared(&Step::Pinned(&pins)));
        self.reader.set_pins(pins);
        self.consumer.statements(operators, &[]);
        self.handle(host, Input::Tick);
    }

    /// Decides whether a server is wanted.
    pub(super) fn review(&mut self, now: Time) {
        self.server_until.take_if(|until| *until <= now);
        if self.reader.needs_server() {
            self.server_until = Some(now.after(SERVER_KEPT));
        }
    }

    pub(super) const fn wants_server(&self) -> bool {
        self.server_until.is_some()
    }

    /// Whether [`Self::review`] has nothing to do.
    pub(super) fn is_quiet(&self) -> bool {
        !self.wants_server() && !self.reader.needs_server()
    }
}
