//! Synthetic relays, which stand in for more clients than this machine could connect.
//!
//! Each has one real connection to the aggregator. It reports its clients' bundles, sends the sum of their cover traffic,
//! and checks every record.
//!
//! - `clients`: their identities, keys and pads; `relay`: the driver; `records`: the checks

mod clients;
mod records;
mod relay;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_link::control::{Handle, control};
use zipnet_link::host::lock;
use zipnet_operator::error::CliError;

use super::host::{self, BenchHost};
use super::workers::Workers;

/// What a measurement with synthetic clients does not show.
pub(super) const LIMITS: &str = "Synthetic clients have their own identities, key changes and pads, but no connections, \
    and send only cover traffic. So this leaves out the cost of their relays, and their delays and losses.";

/// What one relay has seen. The counts are of the measured rounds.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    pub(super) records: usize,
    /// How many new keys of its clients the headers have pinned.
    pub(super) client_keys: usize,
    /// How often each server has changed its key.
    pub(super) server_keys: BTreeMap<PeerId, usize>,
    failure: Option<String>,
}

/// A running relay. Dropping it ends it.
pub(super) struct SyntheticRelay {
    seen: Arc<Mutex<Seen>>,
    _handle: Handle,
    _workers: Workers,
}

impl SyntheticRelay {
    /// Starts a relay with these settings for so many `clients`. At most `writers` other clients publish in a round.
    pub(super) fn start(
        variables: &BTreeMap<String, String>,
        key_lifetime: Duration,
        clients: usize,
        writers: usize,
    ) -> Result<Self, CliError> {
        let (config, workers) = (host::config(Role::Aggregator, variables)?, Workers::new()?);
        let host = {
            let _runtime = workers.handle().enter();
            BenchHost::bind(0, &config, |_| {})?
        };
        let (seen, (handle, controls)) = (Arc::default(), control());
        let clients = clients::Clients::new(config.instance.id(), clients, key_lifetime);
        let records = records::Records::new(config.build.params, writers);
        drop(
            workers
                .handle()
                .spawn(relay::Relay::new(clients, records, Arc::clone(&seen)).run(host, config, controls)),
        );
        Ok(Self { seen, _handle: handle, _workers: workers })
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        lock(&self.seen)
    }

    /// Fails once a record was wrong, or the relay has lost its link.
    pub(super) fn check(&self) -> Result<(), CliError> {
        self.seen()
            .failure
            .as_ref()
            .map_or(Ok(()), |it| Err(format!("a synthetic relay failed: {it}").into()))
    }

    /// The counts since the last call.
    pub(super) fn take(&self) -> Seen {
        let mut seen = self.seen();
        let fresh = Seen { failure: seen.failure.clone(), ..Seen::default() };
        core::mem::replace(&mut seen, fresh)
    }
}
