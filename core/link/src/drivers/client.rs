//! The driver of a client, which takes part in every round with a message or with cover traffic.

mod envelopes;
mod failed_rounds;
mod inquiry;
mod omissions;
mod reading;
mod relays;
mod suspension;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_channel::oneshot;
use zipnet_core::checks::{Check, Checks as _};
use zipnet_core::client::{self, Client, Overdue, PublishError};
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::machine::{Effect, Input, Outcome, Report, RequestId};
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, Epoch, PeerId, Role};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::RosterServer;

use self::envelopes::Envelopes;
use self::failed_rounds::FailedRounds;
use self::inquiry::{Inquiry, PAUSE};
use self::omissions::Omissions;
use self::reading::Reading;
use self::relays::{Reach, Routing, SILENCE, by_preference};
use self::suspension::{Clocks, SuspensionDetector};
use crate::config::tuning::{ROUND_DEADLINE, count};
use crate::config::{ClientPart, Config, Part};
use crate::connection::admit::ConnectionId;
use crate::connection::admit::evidence::process;
use crate::connection::frame::Shortage;
use crate::connection::transport::Connection as _;
use crate::control::{Control, Controls, Exit, Fate, Output, Replies, Settled};
use crate::drivers::outbound::{Warnings, check_state_of_search, dial_targets, finds_aggregator};
use crate::drivers::runner::Runner;
use crate::endpoint::driver::{Counterparts, DialTargets, Driver, Handshake, Peers, Status};
use crate::endpoint::{Endpoint, Entry, RESEND, Startup};
use crate::event::Event;
use crate::host::{Conn, Host};
use crate::status::{Attendance, Cause, ClientView, Declined, Floors, Progress, RoutingView, View, diagnose};

/// Runs a client until it is stopped. `output` receives its machine's reports, except the outcomes of messages, which
/// go to their receipts. With a [consumer](Controls::read_with), it also runs a reader on its links.
///
/// # Errors
/// If the client cannot start.
pub async fn run<H: Host>(
    host: &H,
    config: &Config,
    part: &ClientPart,
    controls: &mut Controls,
    output: Output,
) -> Result<Exit, Exit> {
    let startup = Startup::new(host, config, config.bootstrap.clone()).await;
    let settings = client::Config {
        instance: startup.own.instance,
        me: startup.own.peer,
        epoch: Epoch(1),
        queue_max: count(config.tuning.messages_max),
        params: startup.own.params,
        pins: part.pins.iter().copied().collect(),
        min_servers: part.min_servers,
        gates_servers: config.attestation.asks().servers || part.requires_countersignatures,
        cadence: part.cadence,
        resend: RESEND,
        rekey_after: config.tuning.rekey(),
        key_age_max: config.tuning.key_age_max(ROUND_DEADLINE),
    };
    host.follow(Step::Client(&settings));
    let mut endpoint = startup.finish(part.pins.iter().copied().collect()).await?;
    let mut driver = ClientDriver {
        runner: Runner::new(Client::new(settings, host.checks().clone()), endpoint.own.params),
        min_participants: part.min_participants,
        send_delay: part.send_delay,
        local_pins: part.pins.clone(),
        is_unpinned: part.pins.is_empty() && config.descriptor.is_none(),
        may_write: config.may_write(),
        receipts: BTreeMap::new(),
        outcomes: Vec::new(),
        warnings: Warnings::new(endpoint.started),
        output,
        routing: None,
        suspensions: SuspensionDetector::new(Clocks::read(host)),
        dropped_by_suspension: None,
        inquiry: Inquiry::new(endpoint.started, &endpoint.own.peer),
        envelopes: Envelopes::default(),
        omissions: Omissions::default(),
        failed_rounds: FailedRounds::default(),
        leaves_route_at: Time::NEVER,
        reading: controls
            .consumer
            .clone()
            .map(|consumer| Reading::new(host, part, endpoint.own.params, consumer)),
    };
    if part.outlasts_refusals {
        endpoint.outlast_refusals();
    }
    if !part.relays.is_empty() {
        endpoint.uplinks = by_preference(&part.relays, &endpoint.own.peer);
        driver.routing = Some(Routing::new(endpoint.started, endpoint.uplinks.len()));
        driver.runner.step(host, client::Input::Relays(part.relays.iter().map(|relay| relay.peer).collect()));
        endpoint.run_effects(&mut driver);
    }
    if part.min_participants > 1 {
        driver.runner.step(host, client::Input::ParticipantFloor(part.min_participants));
        endpoint.run_effects(&mut driver);
    }
    driver.runner.rounds.describe(config);
    if let Some(period) = config.described_period() {
        driver.runner.step(host, client::Input::RoundPeriod(period));
        endpoint.run_effects(&mut driver);
    }
    if part.send_delay > 0 {
        driver.runner.step(host, client::Input::SendDelay { rounds: part.send_delay, seed: host.entropy() });
        endpoint.run_effects(&mut driver);
    }
    if part.requires_countersignatures {
        driver.runner.step(host, client::Input::RequireCountersignatures);
        endpoint.run_effects(&mut driver);
    }
    if let Some(message) = part.message.clone() {
        // Its length was checked with the configuration, and the queue is empty.
        driver.publish(host, RequestId(0), message.into_bytes(), None).unwrap_or_default();
    }
    Ok(endpoint.run(&mut driver, controls).await)
}

struct ClientDriver<H: Host> {
    runner: Runner<Client<H::Checks>>,
    min_participants: u32,
    send_delay: u32,
    /// `ZIPNET_SERVERS`.
    local_pins: BTreeSet<PeerId>,
    is_unpinned: bool,
    may_write: bool,
    /// Where to send each message's outcome and the size of its anonymity set.
    receipts: BTreeMap<RequestId, oneshot::Sender<Settled>>,
    /// Outcomes that wait until all other effects are done. Only an author has any, so they must not delay an envelope.
    outcomes: Vec<Report>,
    warnings: Warnings,
    output: Output,
    /// `None` without `ZIPNET_RELAYS`.
    routing: Option<Routing>,
    inquiry: Inquiry,
    envelopes: Envelopes,
    omissions: Omissions,
    failed_rounds: FailedRounds,
    /// When the client has decided to leave its route. [`Time::NEVER`] once it has done so.
    leaves_route_at: Time,
    reading: Option<Reading<H>>,
    suspensions: SuspensionDetector,
    /// The message that is being expired because of a suspension.
    dropped_by_suspension: Option<RequestId>,
}

impl<H: Host> ClientDriver<H> {
    /// Every input takes this path once messages can wait, so that no header overtakes the news of a suspension.
    fn feed(&mut self, host: &H, input: client::Input) {
        self.check_clocks(host);
        self.runner.step(host, input);
    }

    fn check_clocks(&mut self, host: &H) {
        let Some(suspension) = self.suspensions.check(Clocks::read(host)) else { return };
        if !suspension.uncounted.is_zero() {
            self.runner.step(host, client::Input::UncountedTime(suspension.uncounted));
        }
        self.runner.step(host, client::Input::Resumed);
    }

    fn publish(
        &mut self,
        host: &H,
        request: RequestId,
        payload: Vec<u8>,
        within: Option<Duration>,
    ) -> Result<(), PublishError> {
        if !self.may_write {
            return Err(PublishError::NoDescriptor);
        }
        self.runner.machine.accepts(&payload)?;
        let deadline = within.map(|within| host.now().after(within));
        self.feed(host, client::Input::Publish { request, payload });
        if let Some(deadline) = deadline {
            self.feed(host, client::Input::Limit { request, deadline });
        }
        Ok(())
    }

    fn submit(
        &mut self,
        host: &H,
        request: RequestId,
        payload: Vec<u8>,
        within: Option<Duration>,
        reply: Option<Replies>,
    ) {
        // A refusal is not logged, because it would identify an author.
        let accepted = self.publish(host, request, payload, within);
        if let Some(Replies { accepted: answer, fate }) = reply {
            if accepted.is_ok() {
                self.receipts.insert(request, fate);
            }
            answer.send(accepted).ok();
        }
    }

    /// The relay that the client's envelopes take.
    fn relay(&self, endpoint: &Endpoint<H>) -> Option<PeerId> {
        let rank = self.routing.as_ref()?.in_use()?;
        endpoint.uplinks.get(rank).map(|relay| relay.peer)
    }

    /// The links with servers, if the client has found its aggregator. It needs servers for nothing else.
    fn spare_servers(&self, endpoint: &Endpoint<H>) -> Vec<ConnectionId> {
        let is_found = endpoint.links.peers(Role::Aggregator).next().is_some()
            && self.runner.machine.wanted_aggregator().is_none()
            && !self.inquiry.is_open();
        let spare = endpoint
            .links
            .linked_entries()
            .filter(|link| is_found && link.entry.role() == Some(Role::Server));
        let kept = self.readers_server(endpoint);
        spare.filter(|link| Some(link.entry.peer) != kept).map(|link| link.id).collect()
    }

    /// The linked server that the reader asks, while it wants one.
    fn readers_server(&self, endpoint: &Endpoint<H>) -> Option<PeerId> {
        let roster = self.runner.machine.last_roster();
        let servers = self
            .reading
            .iter()
            .filter(|it| it.wants_server())
            .flat_map(|_| endpoint.links.peers(Role::Server));
        servers.min_by_key(|server| !roster.contains(server))
    }

    /// Whether the reader wants a server, and none is linked.
    fn reader_lacks_server(&self, endpoint: &Endpoint<H>) -> bool {
        self.reading.as_ref().is_some_and(Reading::wants_server) && self.readers_server(endpoint).is_none()
    }

    /// How long a round may take.
    fn patience(&self) -> Duration {
        self.runner.rounds.patience(Progress::STALL_AFTER)
    }

    /// Notes what a report of the machine says about the client's part in rounds.
    fn follow(&mut self, now: Time, report: &Report) {
        match report {
            Report::Sealed { round, .. } => {
                self.runner.rounds.saw_period(self.runner.machine.period());
                self.inquiry.sealed_at = now;
                self.omissions.sealed(*round);
                self.envelopes.begin(*round);
            }
            Report::RecordSeen { record, confirmed, .. } => {
                self.envelopes.end(record.round);
                if *confirmed {
                    self.omissions.confirmed(now, record.round, self.patience());
                }
            }
            _ => {}
        }
    }

    /// Notes what a report says about the client's route, and decides between two rounds whether to leave it.
    fn judge_route(&mut self, endpoint: &Endpoint<H>, now: Time, report: &Report) {
        if !endpoint.has_two_routes() {
            return;
        }
        let client = &self.runner.machine;
        let Some(link) = self.upstream_link(endpoint) else { return };
        let Some((log, _)) = client.last_finalized() else { return };
        let lacks_headers = self.lacks_headers(now);
        let rounds = &mut self.failed_rounds;
        rounds.follow(link.connection.route(), log);

        let is_between_rounds = match report {
            // The machine sends this envelope again on the next link, but a repeat must take the path of its first round.
            Report::Sealed { round, .. } => {
                rounds.sealed(now, *round);
                !client.is_in_repeat()
            }
            Report::HeaderUntrusted { round, reason } => {
                let is_too_late = *reason == Refused::WrongTime;
                rounds.declined(*round, is_too_late);
                is_too_late && !client.is_in_series()
            }
            Report::RecordSeen { record, confirmed, .. } => {
                rounds.recorded(record.round);
                if *confirmed {
                    rounds.confirmed(record.round, client.left_out() > 0);
                }
                if *confirmed && lacks_headers {
                    rounds.omitted(record.round);
                }
                *confirmed && !rounds.is_past(record.round) && !client.is_in_series()
            }
            _ => false,
        };
        if is_between_rounds && rounds.verdict().is_some() && endpoint.may_leave_route(now) {
            self.leaves_route_at = now;
        }
    }

    /// The link that the client's envelopes take.
    fn upstream_link<'a>(&self, endpoint: &'a Endpoint<H>) -> Option<&'a Entry<Conn<H>>> {
        endpoint.links.link(&self.upstream(endpoint)?)
    }

    /// Whether records keep arriving without the headers that this client should get.
    fn lacks_headers(&self, now: Time) -> bool {
        let client = &self.runner.machine;
        let expects_headers =
            client.is_enrolled() && !client.is_barred() && client.pending_aggregator().is_none();
        expects_headers && self.omissions.go_on(now, self.patience())
    }

    /// Whether no round finishes that could carry a message.
    fn lacks_rounds(&self, endpoint: &Endpoint<H>, now: Time) -> bool {
        self.runner.progress_since(endpoint.started, now).is_stalled()
            || self.floors().is_some_and(Floors::is_cover_only)
    }

    /// Whether records arrive, but none has listed the client for as long as a round may take.
    fn may_be_left_out(&self, endpoint: &Endpoint<H>, now: Time) -> bool {
        if self.runner.machine.is_recently_included(now) {
            return false;
        }
        let causes = diagnose(&self.view(endpoint, now));
        matches!(causes[..], [Cause::LeftOut { .. } | Cause::Unconfirmed])
    }

    fn floors(&self) -> Option<Floors> {
        self.runner.machine.round_floor().map(|round| Floors { own: self.min_participants, round })
    }

    /// What the aggregator in use says about missing members.
    fn shortage(&self, endpoint: &Endpoint<H>) -> Option<Shortage> {
        let claim_of = |peer: PeerId| endpoint.links.link(&peer)?.shortage;
        match self.upstream(endpoint) {
            Some(upstream) => claim_of(upstream),
            // Until a header names one, any linked aggregator may be a standby, which claims nothing.
            None => endpoint.links.peers(Role::Aggregator).find_map(claim_of),
        }
    }
}

impl<H: Host> Driver<H> for ClientDriver<H> {
    fn deadline(&self) -> Time {
        let reading = self.reading.as_ref().map_or(Time::NEVER, Reading::deadline);
        let route = self.failed_rounds.deadline().min(self.leaves_route_at);
        self.runner.deadline().min(self.envelopes.deadline()).min(reading).min(route)
    }

    fn review_route(&mut self, endpoint: &mut Endpoint<H>, now: Time) {
        let link = self.upstream_link(endpoint);
        let is_backlogged =
            || link.is_some_and(|link| link.connection.is_backlogged(envelopes::BACKLOG_BYTES));
        self.failed_rounds.check_envelope(now, || self.envelopes.is_holding() || is_backlogged());

        if self.leaves_route_at == Time::NEVER {
            return;
        }
        self.leaves_route_at = Time::NEVER;
        let Some(route) = self.failed_rounds.verdict() else { return };
        self.failed_rounds = FailedRounds::default();
        if let Some(routing) = &mut self.routing {
            routing.excuse_loss();
        }
        endpoint.leave_route(self, route, now);
    }

    fn next_expiry(&self) -> Option<Time> {
        self.runner.machine.next_expiry()
    }

    fn expire(&mut self, endpoint: &mut Endpoint<H>) {
        let now = endpoint.host.now();
        self.check_clocks(&endpoint.host);
        self.suspensions.expect_wake_up(self.deadline().min(endpoint.due()));

        while let Some((request, cause)) = self.runner.machine.overdue(now) {
            self.dropped_by_suspension = (cause == Overdue::Suspension).then_some(request);
            self.feed(&endpoint.host, client::Input::Expire { request });
            endpoint.run_effects(self);
        }
    }

    fn step(&mut self, host: &H, input: Input) {
        if self.reading.is_none() {
            return self.feed(host, input.into());
        }
        let (copy, is_readers) = match &input {
            // Only the reader asks servers for records.
            Input::Received { from, bytes } => {
                (input.clone(), wire::is_about_record(bytes) && !self.runner.machine.is_aggregator(from))
            }
            Input::Linked { .. } | Input::Unlinked { .. } => (input.clone(), false),
            _ => (Input::Tick, false),
        };
        if !is_readers {
            self.feed(host, input.into());
        }
        let finalized = self.runner.machine.last_finalized();
        self.reading.iter_mut().for_each(|reading| reading.step(host, copy.clone(), finalized));
    }

    fn next_effect(&mut self, endpoint: &Endpoint<H>) -> Option<Effect> {
        let now = endpoint.host.now();
        loop {
            let is_backlogged = |peer: &PeerId| {
                endpoint
                    .links
                    .link(peer)
                    .is_some_and(|link| link.connection.is_backlogged(envelopes::BACKLOG_BYTES))
            };
            if let Some((to, bytes)) = self.envelopes.release(now, is_backlogged) {
                return Some(Effect::Send { to, bytes });
            }
            let Some(effect) = self.runner.next_effect(&endpoint.host) else {
                return self.reading.as_mut()?.next_request();
            };
            match effect {
                Effect::Send { to, bytes } if wire::is_envelope(&bytes) => {
                    self.envelopes.hold(now, to, bytes)
                }
                Effect::Report(outcome @ Report::Published { .. }) => self.outcomes.push(outcome),
                Effect::Report(report) => {
                    self.follow(now, &report);
                    self.judge_route(endpoint, now, &report);
                    (self.output)(&report);
                    return Some(Effect::Report(report));
                }
                effect => return Some(effect),
            }
        }
    }

    fn effects_done(&mut self, endpoint: &mut Endpoint<H>) {
        for report in self.outcomes.drain(..) {
            if let Report::Published { request, outcome, round } = report
                && let Some(receipt) = self.receipts.remove(&request)
            {
                let is_in_record = matches!(outcome, Outcome::Landed | Outcome::Collided);
                let participants = self.runner.rounds.participants(round).filter(|_| is_in_record);
                let by_suspension = self.dropped_by_suspension.take() == Some(request);
                receipt.send(Settled { fate: Fate { outcome, round }, participants, by_suspension }).ok();
            }
            endpoint.host.observe(Event::Core(report));
        }
    }

    fn control(&mut self, endpoint: &mut Endpoint<H>, control: Control) -> Option<Control> {
        // A request for the status can be the first event after a suspension.
        self.check_clocks(&endpoint.host);

        match control {
            Control::Publish { request, payload, reply } => {
                self.submit(&endpoint.host, request, payload, None, reply);
            }
            Control::Submit { request, payload, within, reply } => {
                self.submit(&endpoint.host, request, payload, within, Some(reply));
            }
            Control::Expire(request) => self.feed(&endpoint.host, client::Input::Expire { request }),
            other => return Some(other),
        }
        None
    }

    fn statements_changed(&mut self, host: &H, operators: &Operators) {
        let pins = operators.pins(&self.local_pins);
        host.follow(Step::Pinned(&pins));
        self.reading.iter_mut().for_each(|reading| reading.statements_changed(host, operators, pins.clone()));
        self.runner.machine.set_pins(pins);
    }

    fn housekeep(&mut self, endpoint: &mut Endpoint<H>, now: Time) {
        let answers = endpoint.links.peers(Role::Aggregator).next().is_some();
        self.warnings.check_connection(endpoint, now, answers, self.runner.machine.is_enrolled());
    }

    fn is_quiet_until(&self, endpoint: &Endpoint<H>, later: Time) -> bool {
        let client = &self.runner.machine;
        self.routing.is_none()
            && self.reading.as_ref().is_none_or(Reading::is_quiet)
            && client.is_enrolled()
            && client.wanted_aggregator().is_none()
            && endpoint.links.peers(Role::Aggregator).next().is_some()
            && endpoint.links.peers(Role::Server).next().is_none()
            && !self.lacks_rounds(endpoint, later)
            && self.inquiry.rests_until(later, self.runner.rounds.patience(PAUSE))
    }

    fn check(&self, endpoint: &Endpoint<H>, ticked: Time) {
        self.runner.check(endpoint.host.now(), ticked);
    }

    fn check_state(&self, endpoint: &Endpoint<H>, now: Time) {
        let client = &self.runner.machine;
        let aggregators: BTreeSet<PeerId> = endpoint.links.peers(Role::Aggregator).collect();
        client.check_state(&self.receipts.keys().copied().collect());
        client.check_state_of_links(&aggregators, &endpoint.links.linked().map(|(peer, _)| *peer).collect());
        assert!(self.outcomes.is_empty(), "a message's outcome was not delivered to the publisher");
        if let Part::Client(part) = &endpoint.config.part {
            let relays = part.relays.iter().map(|relay| relay.peer).collect();
            client.check_state_of_settings(&relays, part.min_participants, part.requires_countersignatures);
            assert_eq!(
                self.routing.is_some(),
                !relays.is_empty(),
                "the client has a route without relays, or relays without a route"
            );
            let has_pins = !part.pins.is_empty() || endpoint.config.descriptor.is_some();
            assert_ne!(self.is_unpinned, has_pins, "the status misstates whether servers are pinned");
        }
        let is_connected = client.is_enrolled() && !aggregators.is_empty();
        let lacks_named = client.named_aggregator().filter(|named| !aggregators.contains(named));
        if self.is_quiet_until(endpoint, now) {
            assert!(
                self.routing.is_none(),
                "housekeeping is paused although the client routes through relays"
            );
            assert!(is_connected && lacks_named.is_none(), "housekeeping is paused during an outage");
            assert!(!self.lacks_rounds(endpoint, now), "housekeeping is paused while rounds are stalled");
        }
        match &self.routing {
            None if self.inquiry.is_open() || self.reader_lacks_server(endpoint) => {
                assert!(
                    self.dial_targets(endpoint).servers,
                    "the client has an open inquiry or an overdue record, but dials no server"
                );
            }
            None => check_state_of_search(endpoint, self, lacks_named),
            Some(routing) => {
                routing.check_state(now);
                let targets = self.dial_targets(endpoint);
                assert_eq!(
                    targets.aggregators,
                    routing.falls_back(now),
                    "the client dials aggregators without falling back from its relays, or the reverse"
                );
                let has_direct = aggregators.iter().any(|peer| rank(endpoint, peer).is_none());
                assert!(
                    !targets.aggregators || has_direct || targets.servers,
                    "the client falls back from its relays, but has no aggregator and dials no server"
                );
            }
        }
        // A verdict on evidence can close a link or admit a header after housekeeping has looked at them.
        if endpoint.config.attestation.gate.is_none() {
            self.warnings.check_state(endpoint, now, is_connected, false);
            let in_use = self.routing.as_ref().and_then(|routing| endpoint.uplinks.get(routing.in_use()?));
            let silence = now.since(client.header_at().max(endpoint.started));
            let delivers =
                |relay| client.can_use_relay(relay) && silence <= self.runner.rounds.patience(SILENCE);
            assert!(
                in_use.is_none_or(|relay| delivers(&relay.peer)),
                "the relay in use is unusable, or has delivered no header for {silence:?}"
            );
        }
    }
}

impl<H: Host> Handshake<H> for ClientDriver<H> {
    fn spare_links(&self, endpoint: &Endpoint<H>, role: Role) -> Vec<ConnectionId> {
        if role == Role::Aggregator { self.spare_servers(endpoint) } else { Vec::new() }
    }

    /// A client that has a usable relay needs no other link, except to relays that it prefers. One that has fallen back
    /// needs none to a relay that it avoids. It keeps its links during a series, whose repeats take the path of the
    /// first round.
    fn unused_links(&mut self, endpoint: &Endpoint<H>, now: Time) -> Vec<ConnectionId> {
        let has_inquired = endpoint.host.checks().enforce(Check::ServersAsked)
            && self.inquiry.update(now, self.runner.rounds.patience(PAUSE));
        self.reading.iter_mut().for_each(|reading| reading.review(now));
        let readers_server = self.readers_server(endpoint);
        let (Some(routing), client) = (&mut self.routing, &self.runner.machine) else {
            // A server that has linked after the aggregator stays until a header proves that one right.
            let is_done = has_inquired || self.runner.machine.is_enrolled();
            return if is_done { self.spare_servers(endpoint) } else { Vec::new() };
        };
        let is_silent =
            now.since(client.header_at().max(endpoint.started)) > self.runner.rounds.patience(SILENCE);
        let relays = endpoint.uplinks.iter().map(|relay| {
            if !endpoint.links.is_linked(&relay.peer) {
                Reach::Unlinked
            } else if !is_silent && client.can_use_relay(&relay.peer) {
                Reach::Usable
            } else {
                Reach::Unusable
            }
        });
        let is_direct = client.named_aggregator().is_some_and(|named| endpoint.links.is_linked(&named));
        if endpoint.is_resuming(now) {
            routing.excuse_loss();
        }
        routing.update(now, &Vec::from_iter(relays), is_direct);
        if client.is_in_series() {
            return Vec::new();
        }
        let links = endpoint.links.linked_entries();
        links
            .filter(|link| {
                !routing.keeps(now, rank(endpoint, &link.entry.peer))
                    && Some(link.entry.peer) != readers_server
            })
            .map(|link| link.id)
            .collect()
    }
}

/// A relay's rank in the client's order of preference.
fn rank<H: Host>(endpoint: &Endpoint<H>, peer: &PeerId) -> Option<usize> {
    endpoint.uplinks.iter().position(|relay| relay.peer == *peer)
}

impl<H: Host> Peers<H> for ClientDriver<H> {
    fn dial_targets(&self, endpoint: &Endpoint<H>) -> DialTargets {
        let for_reader = self.reader_lacks_server(endpoint);
        let is_found = !for_reader
            && !self.inquiry.is_open()
            && finds_aggregator(endpoint, self.runner.machine.wanted_aggregator());
        match &self.routing {
            None => dial_targets(endpoint, self, !is_found),
            Some(routing) if routing.falls_back(endpoint.host.now()) => {
                // A relay has the role of an aggregator, but may not know where one is.
                let is_relay = |peer| endpoint.uplinks.iter().any(|relay| relay.peer == peer);
                dial_targets(
                    endpoint,
                    self,
                    !is_found || endpoint.links.peers(Role::Aggregator).all(is_relay),
                )
            }
            Some(_) => DialTargets { servers: for_reader, expired: false, aggregators: false },
        }
    }

    fn upstream(&self, endpoint: &Endpoint<H>) -> Option<PeerId> {
        self.relay(endpoint).or(self.runner.machine.named_aggregator())
    }

    fn uplinks_to_dial(&self, now: Time) -> usize {
        self.routing.as_ref().map_or(0, |routing| routing.relays_to_dial(now))
    }

    fn avoids_uplink(&self, endpoint: &Endpoint<H>, peer: &PeerId) -> bool {
        let ranked = self.routing.as_ref().zip(rank(endpoint, peer));
        ranked.is_some_and(|(routing, rank)| routing.avoids(endpoint.host.now(), rank))
    }
}

impl<H: Host> Counterparts<H> for ClientDriver<H> {
    fn counterpart_role(&self) -> Role {
        Role::Server
    }

    fn follow_counterparts(&self, endpoint: &mut Endpoint<H>, now: Time) -> Vec<PeerId> {
        if !endpoint.config.attestation.asks().servers {
            return Vec::new();
        }
        let (instance, checks) = (endpoint.own.instance, endpoint.host.checks());
        let report_data = |server: &RosterServer| {
            Some(process(&instance, &server.peer, server.boot_key(&instance)?, checks))
        };
        let ends =
            self.runner.machine.to_be_judged().map(|server| (PadParty::from(server), || report_data(server)));
        let [shown, sealed] = self.runner.machine.rosters();
        let list = blake3::Hasher::new().update(&shown.0).update(&sealed.0).finalize();
        endpoint.counterparts.follow(now, Digest(list.into()), ends)
    }

    fn unjudged(&self) -> Vec<PadParty> {
        self.runner.machine.unjudged()
    }

    fn quote_sources(&self, endpoint: &Endpoint<H>) -> Vec<PeerId> {
        let aggregators = || endpoint.links.peers(Role::Aggregator);
        let mut sources =
            Vec::from_iter(aggregators().filter(|peer| self.vouches(endpoint, peer, Role::Aggregator)));
        // The client may have left the servers before one of them vouched for the aggregator.
        if sources.is_empty() {
            sources
                .extend(aggregators().filter(|peer| self.runner.machine.pending_aggregator() == Some(*peer)));
        }
        sources
    }

    fn judged(&mut self, endpoint: &mut Endpoint<H>, server: PadParty, admitted: bool) {
        self.feed(&endpoint.host, client::Input::ServerJudged { server, admitted });
        endpoint.run_effects(self);
    }
}

impl<H: Host> Status<H> for ClientDriver<H> {
    fn is_stalled(&self, endpoint: &Endpoint<H>, now: Time) -> bool {
        self.lacks_rounds(endpoint, now) || self.may_be_left_out(endpoint, now)
    }

    fn view(&self, endpoint: &Endpoint<H>, now: Time) -> View {
        let client = &self.runner.machine;
        let true_now = client.included_at().map_or(now, |at| now.after(endpoint.missed_since(at, now)));
        let aggregator = client.named_aggregator().or_else(|| endpoint.links.peers(Role::Aggregator).next());
        View::Client(ClientView {
            common: endpoint.common_view(self.runner.progress_since(endpoint.started, now), aggregator),
            linked: endpoint.linked_listeners(),
            routing: self.routing.as_ref().map(|routing| RoutingView {
                relays: endpoint.uplinks.iter().map(|relay| relay.peer).collect(),
                // The route follows a lost link only at the next housekeeping.
                in_use: self.relay(endpoint).filter(|relay| endpoint.links.is_linked(relay)),
                has_tried_aggregator: routing.has_tried_aggregator(now),
            }),
            disconnected_for: self.warnings.disconnected_for(endpoint, now),
            is_registered: client.is_enrolled(),
            is_refused: client.is_barred(),
            is_unpinned: self.is_unpinned,
            floors: self.floors(),
            rounds_in_a_row: client.rounds_in_a_row(true_now),
            attendance: Attendance {
                was_included: client.was_included(),
                is_recently_included: client.is_recently_included(true_now),
                left_out: client.left_out(),
                gets_no_headers: self.omissions.go_on(now, self.patience()),
                refusals: endpoint.refusal_reasons(),
                shortage: self.shortage(endpoint),
            },
            send_delay: self.send_delay,
            other_period: client.other_period(),
            roster: client.last_roster().to_vec(),
            declined: client.untrusted().map(|untrusted| Declined {
                reason: untrusted.reason,
                servers: untrusted.roster.len(),
                floor: client.roster_floor(),
                missing: client.missed_in(&untrusted.roster),
            }),
            uncountersigned: client.uncountersigned().cloned(),
            records: self.runner.rounds.records().cloned().collect(),
        })
    }
}

#[cfg(test)]
mod tests;
