//! The driver of a reader, which follows the broadcasts without taking part in rounds.

use std::collections::BTreeSet;
use std::sync::Arc;

use zipnet_core::crypto::key::Identity;
use zipnet_core::machine::{Effect, Input, Report};
use zipnet_core::reader::{self, Reader};
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::step::Step;
use zipnet_core::types::id::{LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;

use crate::config::{Config, ReaderPart};
use crate::connection::admit::ConnectionId;
use crate::connection::frame::Frame;
use crate::control::{Consumer, Controls, Exit, Output};
use crate::drivers::outbound::{Warnings, check_state_of_search, dial_targets, finds_aggregator};
use crate::drivers::runner::Runner;
use crate::endpoint::driver::{Counterparts, DialTargets, Driver, Handshake, Peers, Status};
use crate::endpoint::{Endpoint, RESEND, Startup};
use crate::event::Event;
use crate::host::Host;
use crate::status::{ReaderView, View, start_ahead_of_log};

/// Runs a reader until it is stopped. `output` receives its machine's reports, which include the records.
///
/// # Errors
/// If the reader cannot start.
pub async fn run<H: Host>(
    host: &H,
    config: &Config,
    part: &ReaderPart,
    controls: &mut Controls,
    output: Output,
) -> Result<Exit, Exit> {
    let startup = Startup::new(host, config, config.bootstrap.clone()).await;
    let settings = reader::Config {
        pins: part.pins.iter().copied().collect(),
        min_servers: part.min_servers,
        from: part.from,
        params: startup.own.params,
        resend: RESEND,
    };
    host.follow(Step::Reader(&settings));
    let mut reader = Reader::new(settings, host.checks().clone());
    let consumer = controls.consumer.clone();
    let positions = consumer.iter().flat_map(|consumer| consumer.take_positions()).chain(part.after);
    let mut from = part.from;
    for (log, round, digest) in positions {
        host.follow(Step::Resumed(log, round, digest));
        reader.resume_after(log, round, digest);
        from = Some(Round(round.0.saturating_add(1)));
    }
    let mut endpoint = startup.finish(part.pins.iter().copied().collect()).await?;
    let runner = Runner::new(reader, endpoint.own.params);
    let warnings = Warnings::new(endpoint.started);
    let (local_pins, pins) = (part.pins.clone(), part.pins.clone());
    let mut driver = ReaderDriver {
        runner,
        local_pins,
        pins,
        from,
        warnings,
        unlisted_by: BTreeSet::new(),
        output,
        consumer,
    };
    driver.runner.rounds.describe(config);
    Ok(endpoint.run(&mut driver, controls).await)
}

/// Any peer can claim not to list a reader, so only this many are reported.
const UNLISTED_WARNINGS_MAX: usize = 8;

fn unlisted(config: &Config, peer: PeerId) -> String {
    let peer = peer.short();
    match config.reader_key.as_deref().map(|secret| Identity::from_secret(secret).peer()) {
        Some(key) => {
            format!("peer={peer} sends no rounds to this reader: ask the operators to list its key {key}")
        }
        None => format!(
            "peer={peer} sends no rounds, because the instance is private: read it with its current descriptor and \
             a listed key"
        ),
    }
}

struct ReaderDriver<H: Host> {
    runner: Runner<Reader<H::Checks>>,
    /// `ZIPNET_SERVERS`.
    local_pins: BTreeSet<PeerId>,
    /// The local pins, and the servers of the operators' statements.
    pins: BTreeSet<PeerId>,
    /// The round at which the owner asked to start.
    from: Option<Round>,
    warnings: Warnings,
    /// The peers that have said that they do not list this reader.
    unlisted_by: BTreeSet<PeerId>,
    output: Output,
    consumer: Option<Arc<dyn Consumer>>,
}

impl<H: Host> ReaderDriver<H> {
    /// See [`ReaderView::behind_start`].
    fn behind_start(&self) -> Option<(Round, LogId, Round)> {
        let (from, (log, newest)) = self.from.zip(self.runner.machine.behind_start())?;
        Some((from, log, newest))
    }
}

impl<H: Host> Driver<H> for ReaderDriver<H> {
    fn deadline(&self) -> Time {
        self.runner.deadline()
    }

    fn step(&mut self, host: &H, input: Input) {
        for (log, round, digest) in self.consumer.iter().flat_map(|consumer| consumer.take_positions()) {
            host.follow(Step::Resumed(log, round, digest));
            self.runner.machine.resume_after(log, round, digest);
        }
        self.runner.news.take_input(host.now(), &input);

        let old_tip = self.runner.machine.tip();
        let held_before = Vec::from_iter(self.runner.machine.held());
        self.runner.step(host, input);
        let tip = self.runner.machine.tip();
        if let Some((log, round, digest)) = tip
            && tip != old_tip
        {
            self.runner.news.take_chained(log, round, held_before.contains(&digest));
        }

        self.consumer.iter().for_each(|consumer| consumer.lacks(self.runner.machine.lacking()));
    }

    fn next_effect(&mut self, endpoint: &Endpoint<H>) -> Option<Effect> {
        let effect = self.runner.next_effect(&endpoint.host)?;
        if let Effect::Report(report) = &effect {
            // A reader takes part in no round, so every record counts as progress.
            if let Report::RecordSeen { record, confirmed, .. } = report {
                self.runner.rounds.count_record(endpoint.host.now(), record);
                // Without the honest server's signature, the round may never have happened.
                if *confirmed {
                    self.runner.news.take_record(endpoint.host.now(), record);
                }
            } else if let Report::Refused { reason: Refused::PinMissing | Refused::WrongRoster, .. } = report
            {
                self.runner.news.take_refusal(endpoint.host.now());
            }
            (self.output)(report);
            self.consumer.iter().for_each(|consumer| consumer.report(report));
        }
        Some(effect)
    }

    fn frame(
        &mut self,
        endpoint: &mut Endpoint<H>,
        _: ConnectionId,
        peer: PeerId,
        frame: Frame,
    ) -> Option<Frame> {
        if frame == Frame::Unlisted
            && self.unlisted_by.len() < UNLISTED_WARNINGS_MAX
            && self.unlisted_by.insert(peer)
        {
            endpoint.host.observe(Event::Warned(unlisted(&endpoint.config, peer)));
        }
        Some(frame)
    }

    fn statements_changed(&mut self, host: &H, operators: &Operators) {
        let pins = operators.pins(&self.local_pins);
        host.follow(Step::Pinned(&pins));
        self.pins = pins.servers.iter().copied().collect();
        self.runner.machine.set_pins(pins);
        self.consumer.iter().for_each(|consumer| consumer.statements(operators, &[]));
    }

    fn housekeep(&mut self, endpoint: &mut Endpoint<H>, now: Time) {
        self.warnings.check_connection(endpoint, now, endpoint.links.linked().next().is_some(), true);
        self.warnings.check_setting(&endpoint.host, start_ahead_of_log(self.behind_start()));
    }

    fn check(&self, endpoint: &Endpoint<H>, ticked: Time) {
        self.runner.check(endpoint.host.now(), ticked);
    }

    fn check_state(&self, endpoint: &Endpoint<H>, now: Time) {
        let linked: BTreeSet<PeerId> = endpoint.links.linked().map(|(peer, _)| *peer).collect();
        self.runner.machine.check_state(&linked, &self.pins);
        self.warnings.check_state(endpoint, now, !linked.is_empty(), self.behind_start().is_some());
        let [servers, aggregators] =
            [Role::Server, Role::Aggregator].map(|role| endpoint.links.peers(role).count());
        assert!(
            aggregators == 0 || servers <= 1,
            "the reader is linked with {servers} servers although it has an aggregator"
        );
        if servers == 0 {
            assert!(self.dial_targets(endpoint).servers, "the reader has no link to a server and dials none");
        } else {
            check_state_of_search(endpoint, self, None);
        }
    }
}

impl<H: Host> Handshake<H> for ReaderDriver<H> {
    /// Besides its aggregator, a reader keeps one server, a pinned one if possible. The aggregator could withhold
    /// records.
    fn spare_links(&self, endpoint: &Endpoint<H>, role: Role) -> Vec<ConnectionId> {
        if role == Role::Client || endpoint.links.peers(Role::Aggregator).next().is_none() {
            return Vec::new();
        }
        let kept = endpoint.links.peers(Role::Server).position(|peer| self.pins.contains(&peer)).unwrap_or(0);
        let servers = endpoint.links.of_role(Role::Server).into_iter().enumerate();
        servers.filter(|(place, _)| *place != kept).map(|(_, id)| id).collect()
    }
}

impl<H: Host> Peers<H> for ReaderDriver<H> {
    fn dial_targets(&self, endpoint: &Endpoint<H>) -> DialTargets {
        let lacks_server = endpoint.links.peers(Role::Server).next().is_none();
        dial_targets(endpoint, self, lacks_server || !finds_aggregator(endpoint, None))
    }
}

impl<H: Host> Counterparts<H> for ReaderDriver<H> {}

impl<H: Host> Status<H> for ReaderDriver<H> {
    fn is_stalled(&self, endpoint: &Endpoint<H>, now: Time) -> bool {
        self.runner.progress_since(endpoint.started, now).is_stalled()
    }

    fn view(&self, endpoint: &Endpoint<H>, now: Time) -> View {
        View::Reader(ReaderView {
            common: self.runner.common_view(endpoint, endpoint.links.peers(Role::Aggregator).next(), now),
            linked: endpoint.linked_listeners(),
            standbys: endpoint.links.peers(Role::Aggregator).skip(1).collect(),
            disconnected_for: self.warnings.disconnected_for(endpoint, now),
            log: self.runner.machine.tip().map(|(log, ..)| log),
            behind_start: self.behind_start(),
        })
    }
}
