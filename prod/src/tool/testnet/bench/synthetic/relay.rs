//! The driver of a synthetic relay. It repairs nothing: whatever a real relay would have to repeat ends the measurement.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::block_in_place;
use zipnet_core::machine::{Effect, Input, Outbox};
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_core::wire::relay::{Assignment, RelayMessage, Sum};
use zipnet_link::config::{Config, Part};
use zipnet_link::control::Controls;
use zipnet_link::endpoint::driver::{Counterparts, DialTargets, Driver, Handshake, Peers, Status};
use zipnet_link::endpoint::{Endpoint, Startup};
use zipnet_link::host::{Host as _, lock};
use zipnet_link::status::{RelayView, View};

use super::Seen;
use super::clients::Clients;
use super::records::Records;
use crate::tool::testnet::bench::host::BenchHost;

/// The interval between reports of clients.
const REPORTS: Duration = Duration::from_millis(100);

pub(super) struct Relay {
    clients: Clients,
    records: Records,
    seen: Arc<Mutex<Seen>>,
    /// The aggregator that has accepted this relay.
    aggregator: Option<PeerId>,
    report_at: Time,
    /// That of the newest assignment.
    sum: Option<Sum>,
    outbox: Outbox,
}

impl Relay {
    pub(super) fn new(clients: Clients, records: Records, seen: Arc<Mutex<Seen>>) -> Self {
        Self {
            clients,
            records,
            seen,
            aggregator: None,
            report_at: Time::NEVER,
            sum: None,
            outbox: Outbox::new(),
        }
    }

    pub(super) async fn run(mut self, host: BenchHost, config: Config, mut controls: Controls) {
        let Part::Aggregator(part) = &config.part else { unreachable!("it was read for an aggregator") };
        let exit = match Startup::new(&host, &config, Vec::new()).await.finish(Vec::new()).await {
            Ok(mut node) => {
                node.uplinks.clone_from(&part.relay_of);
                node.run(&mut self, &mut controls).await
            }
            Err(exit) => exit,
        };
        lock(&self.seen).failure.get_or_insert(exit.reason);
    }

    fn handle(&mut self, now: Time, input: Input) -> Result<(), String> {
        match input {
            Input::Linked { peer, .. } => {
                let exchange = Arc::new(Exchange::RelayOffered { gates_clients: false });
                self.outbox.push(Effect::Exchange { to: peer, exchange });
            }
            Input::Unlinked { .. } => return Err("its link with the aggregator was closed".to_owned()),
            Input::Received { from, bytes } => match (RelayMessage::decode(&bytes), wire::decode(&bytes)) {
                (Some(Ok(RelayMessage::Accepted)), _) => {
                    (self.aggregator, self.report_at) = (Some(from), now)
                }
                (Some(Ok(RelayMessage::Assignment(assignment))), _) => {
                    block_in_place(|| self.fold(&assignment))?
                }
                (Some(Ok(RelayMessage::ClientRefused { reason, .. })), _) => {
                    return Err(format!("the aggregator refused a client: {}", reason.name()));
                }
                (_, Ok(Message::Record { record, signatures })) => {
                    self.records.check(record, &signatures)?;
                    lock(&self.seen).records += 1;
                }
                _ => {}
            },
            Input::Tick => {
                for joined in self.clients.due(now) {
                    self.send(&RelayMessage::Clients { joined, left: Vec::new() });
                }
                self.report_at = now.after(REPORTS);
            }
            Input::Stop => self.outbox.push(Effect::Stopped),
            Input::Exchanged { .. } | Input::Done(_) => {}
        }
        Ok(())
    }

    fn fold(&mut self, Assignment { live, clients, registry, .. }: &Assignment) -> Result<(), String> {
        let (header, digest) = (&live.header, live.header.digest());
        let changed = self.clients.follow(registry, header)?;
        lock(&self.seen).client_keys += changed;
        for server in self.clients.agree(header) {
            *lock(&self.seen).server_keys.entry(server).or_default() += 1;
        }
        let mut sum = self.sum.take().filter(|sum| sum.header == digest).unwrap_or_else(|| Sum {
            header: digest,
            participants: Bitmap::new(header.clients.count),
            body: vec![0; header.params.vector_bytes()],
            declined: Vec::new(),
        });
        if !clients.is_subset(&sum.participants) {
            self.clients
                .fold(header, clients, &mut sum)
                .ok_or("it was assigned a client or key that is not its own")?;
            self.send(&RelayMessage::Sum(sum.clone()));
        }
        self.sum = Some(sum);
        Ok(())
    }

    fn send(&mut self, message: &RelayMessage) {
        if let Some(to) = self.aggregator {
            self.outbox.push(Effect::Send { to, bytes: message.encode() });
        }
    }
}

impl Driver<BenchHost> for Relay {
    fn deadline(&self) -> Time {
        self.report_at
    }

    fn step(&mut self, host: &BenchHost, input: Input) {
        if let Err(failure) = self.handle(host.now(), input) {
            lock(&self.seen).failure.get_or_insert(failure);
        }
    }

    fn next_effect(&mut self, _: &Endpoint<BenchHost>) -> Option<Effect> {
        self.outbox.pop()
    }

    fn housekeep(&mut self, _: &mut Endpoint<BenchHost>, _: Time) {}

    fn check(&self, _: &Endpoint<BenchHost>, _: Time) {}
}

impl Peers<BenchHost> for Relay {
    fn dial_targets(&self, _: &Endpoint<BenchHost>) -> DialTargets {
        DialTargets { servers: false, expired: false, aggregators: false }
    }
}

impl Handshake<BenchHost> for Relay {}

impl Counterparts<BenchHost> for Relay {}

/// It has no operator who would read a status.
impl Status<BenchHost> for Relay {
    fn is_stalled(&self, _: &Endpoint<BenchHost>, _: Time) -> bool {
        false
    }

    fn view(&self, _: &Endpoint<BenchHost>, _: Time) -> View {
        View::Relay(RelayView::default())
    }
}
