//! The load generator: many clients in one process.
//!
//! Each client runs the production driver with its own keys, socket and QUIC connection, so nodes cannot tell it from a
//! `zipnet-client`. The clients share threads and the results of signature verification.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use zipnet_core::crypto::key::NodeSecret;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Report, RequestId};
use zipnet_core::types::id::Role;
use zipnet_link::config::{Config, Part};
use zipnet_link::connection::limits::STRANGERS_MAX;
use zipnet_link::control::{Fate, Handle, control};
use zipnet_link::event::Event;
use zipnet_operator::error::CliError;
use zipnet_transport::system;

use super::host::{self, BenchHost};
use super::ledger::{Ledger, MESSAGE};
use super::usage::allow_sockets;
use super::workers::Workers;

/// The most clients that connect at once. With more pending handshakes, a node answers with a QUIC retry.
pub(super) const CONNECTING_MAX: usize = 48;
/// The most clients that wait for their first round: half of a node's default limit on unregistered peers.
const ENROLLING_MAX: usize = STRANGERS_MAX as usize / 2;

/// The clients. Dropping it ends them without closing their connections.
pub(super) struct Generator {
    /// The settings of every client, without a secret.
    config: Config,
    wanted: usize,
    clients: Vec<Handle>,
    first: Option<BenchHost>,
    requests: u64,
    shared: Arc<Shared>,
    workers: Workers,
}

/// What the clients report.
#[derive(Default)]
struct Shared {
    /// How many have had a link.
    linked: AtomicUsize,
    /// How many have been in the client set of a round.
    enrolled: AtomicUsize,
    /// Why the first client to exit did so.
    exit: OnceLock<String>,
    ledger: Mutex<Ledger>,
}

impl Shared {
    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Generator {
    /// Prepares `wanted` clients with these settings. [`Self::ramp_up`] starts them.
    pub(super) fn new(variables: &BTreeMap<String, String>, wanted: usize) -> Result<Self, CliError> {
        allow_sockets(wanted)?;
        Ok(Self {
            config: host::config(Role::Client, variables)?,
            first: None,
            wanted,
            clients: Vec::new(),
            requests: 0,
            shared: Arc::default(),
            workers: Workers::new()?,
        })
    }

    /// Starts as many more clients as the nodes' limits allow now. Returns how many are not enrolled yet.
    pub(super) fn ramp_up(&mut self) -> Result<usize, CliError> {
        self.check()?;
        let linked = self.shared.linked.load(Ordering::Relaxed);
        let enrolled = self.shared.enrolled.load(Ordering::Relaxed);
        while self.clients.len() < self.wanted.min(linked + CONNECTING_MAX).min(enrolled + ENROLLING_MAX) {
            self.start_client()?;
        }
        Ok(self.wanted - enrolled)
    }

    fn start_client(&mut self) -> Result<(), CliError> {
        let number = self.clients.len();
        let mut config = self.config.clone();
        config.secret = Some(Arc::new(NodeSecret::from_bytes(system::random())));
        let (params, progress, shared) = (config.build.params, Progress::default(), Arc::clone(&self.shared));
        let _runtime = self.workers.handle().enter();
        let host = BenchHost::bind(number, &config, move |event| progress.observe(&shared, &params, event))?;
        self.first.get_or_insert_with(|| host.clone());
        let shared = Arc::clone(&self.shared);
        let (handle, mut controls) = control();
        drop(tokio::spawn(async move {
            let Part::Client(part) = &config.part else { unreachable!("it was read for a client") };
            let running =
                zipnet_link::drivers::client::run(&host, &config, part, &mut controls, Box::new(|_| {}));
            let (Ok(exit) | Err(exit)) = running.await;
            shared.exit.get_or_init(|| format!("client {number} exited: {}", exit.reason));
        }));
        self.clients.push(handle);
        Ok(())
    }

    /// The IP bytes that the first client has sent and received in its last rounds.
    pub(super) fn traffic_of_last(&self, rounds: usize) -> Option<[u64; 2]> {
        self.first.as_ref()?.traffic_of_last(rounds)
    }

    /// Fails once a client has exited.
    pub(super) fn check(&self) -> Result<(), CliError> {
        self.shared.exit.get().map_or(Ok(()), |exit| Err(exit.as_str().into()))
    }

    /// Has a running client publish a unique message of `bytes` bytes, at least [`MESSAGE`].
    pub(super) fn publish(&mut self, client: usize, bytes: usize) {
        self.requests += 1;
        let (request, message): (_, [u8; MESSAGE]) = (RequestId(self.requests), system::random());
        let (handle, shared, sent) =
            (self.clients[client].clone(), Arc::clone(&self.shared), (client, request));
        shared.ledger().sent(sent, message);
        drop(self.workers.handle().spawn(async move {
            match handle.submit(request, message.into_iter().cycle().take(bytes).collect()).await {
                Some(Ok(receipt)) => {
                    if let Some(Fate { outcome, round }) = receipt.await {
                        shared.ledger().decided(sent, outcome, round.0);
                    }
                }
                Some(Err(_)) | None => shared.ledger().refused(sent),
            }
        }));
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.shared.ledger()
    }

    /// Ends the clients, and waits until their sockets are closed.
    pub(super) async fn stop(self) {
        self.workers.stop().await;
    }
}

/// Which of the shared counters include a client.
#[derive(Default)]
struct Progress {
    linked: AtomicBool,
    enrolled: AtomicBool,
}

impl Progress {
    fn observe(&self, shared: &Shared, params: &RoundParams, event: Event) {
        let count_once = |is_counted: &AtomicBool, counter: &AtomicUsize| {
            if !is_counted.swap(true, Ordering::Relaxed) {
                counter.fetch_add(1, Ordering::Relaxed);
            }
        };
        match event {
            Event::Linked { .. } => count_once(&self.linked, &shared.linked),
            Event::Core(Report::Enrolled { .. }) => count_once(&self.enrolled, &shared.enrolled),
            Event::Core(Report::RecordSeen { record, confirmed: true, .. }) => {
                shared.ledger().confirmed(params, &record);
            }
            _ => {}
        }
    }
}
