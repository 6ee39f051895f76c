//! Keeps a statement from being sent if it would stop all rounds, or hide the live log from readers.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::descriptor::adoption::adopt;
use crate::descriptor::changes::statement_risks;
use crate::error::{CliError, bail};
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::Descriptor;

use super::POLL;
use super::sightings::Sightings;
use crate::system::Host;
use crate::tools::Reader;

/// How long a linked reader may take to show the nodes' records.
pub(super) const RECORDS: Duration = Duration::from_secs(4);
/// Without a new record for this long, rounds count as stalled: three default periods.
const STALLED: Duration = Duration::from_secs(9);

/// Whether a statement names a server or ends a log that the descriptor does not.
pub(super) fn needs_records(descriptor: &Descriptor, statement: &Statement) -> bool {
    let operators = &descriptor.operators;
    let pinned = operators.pins(&BTreeSet::new()).servers;
    statement.declares.servers.iter().any(|server| !pinned.contains(server))
        || statement.declares.ended_logs.keys().any(|log| operators.end_of(log).is_none())
}

pub(super) struct Guard<'a> {
    host: &'a Host,
    descriptor: &'a Descriptor,
    statement: &'a Statement,
    reader: &'a dyn Reader,
    sightings: &'a Sightings,
    is_forced: bool,
    /// The new servers that are not in the roster yet.
    awaited: Vec<PeerId>,
    /// The statement ends a log, and no record has shown yet which log is live.
    awaits_record: bool,
}

impl<'a> Guard<'a> {
    pub(super) fn new(
        host: &'a Host,
        descriptor: &'a Descriptor,
        statement: &'a Statement,
        reader: &'a dyn Reader,
        sightings: &'a Sightings,
        is_forced: bool,
    ) -> Self {
        Self {
            host,
            descriptor,
            statement,
            reader,
            sightings,
            is_forced,
            awaited: Vec::new(),
            awaits_record: false,
        }
    }

    /// How long [`Self::check_ended_logs`] watches the records.
    pub(super) fn delay(&self) -> Duration {
        if self.is_forced || self.statement.declares.ended_logs.is_empty() { Duration::ZERO } else { RECORDS }
    }

    /// Refuses to end the live log. An aggregator may still serve an ended log beside the servers' new one. `None` if
    /// the reader has stopped.
    pub(super) async fn check_ended_logs(&mut self) -> Option<Result<(), CliError>> {
        if self.delay().is_zero() {
            return Some(Ok(()));
        }
        let handle = self.reader.handle();
        while handle.statements().await?.peers.is_empty() {
            self.host.sleep(POLL).await;
        }
        self.host.sleep(RECORDS).await;

        // Later statements repeat an end, and must be publishable while rounds stall.
        let known = handle.statements().await?;
        let published = &known.operators.get(&self.statement.operator)?.declares.ended_logs;
        if self.statement.declares.ended_logs.keys().any(|log| !published.contains_key(log)) {
            self.awaits_record = true;
            self.host.until(POLL, || !self.sightings.newest().is_empty()).await;
            self.awaits_record = false;
        }

        let served = self.sightings.newest();
        let refusal = served.iter().find_map(|(log, record)| {
            let (end, _) = self.statement.declares.ended_logs.get(log)?;
            (*end < record.round || served.len() == 1).then(|| {
                format!(
                    "the statement ends log {} at {end}, but the nodes still serve it, up to {}. Sign again with \
                     --remove {log}, and take the ended log's position from zipnet archive --list; --force publishes it \
                     anyway",
                    log.short(),
                    record.round
                )
            })
        });
        Some(refusal.map_or(Ok(()), |refusal| Err(refusal.into())))
    }

    /// Returns once clients would keep taking part after the statement. `current` are the statements that the nodes
    /// serve.
    pub(super) async fn check_rounds(&mut self, current: &Operators) -> Result<(), CliError> {
        if self.is_forced {
            return Ok(());
        }
        let mut next = current.clone();
        adopt(&mut next, self.statement)?;
        if let Some(risk) = statement_risks(self.descriptor, current, &next).first() {
            bail!(
                "the statement was not sent, because it would stop all rounds: {risk}. Name another server first, or \
                 give users a descriptor with a lower floor; --force publishes it anyway"
            );
        }
        let pinned = current.pins(&BTreeSet::new()).servers;
        self.awaited =
            self.statement.declares.servers.iter().filter(|it| !pinned.contains(it)).copied().collect();
        if let Some(server) = self.awaited.first() {
            self.host.to_stderr(&format!("checking that server {} takes part in rounds", server.short()));
        }
        loop {
            let served = self.sightings.newest();
            for record in served.values() {
                self.awaited.retain(|server| !record.servers.contains(server));
            }
            if self.awaited.is_empty() {
                return Ok(());
            }
            // While clients wait for a dead server, no record can show its replacement.
            let next_record = self.host.until(POLL, || self.sightings.newest() != served);
            let is_stalled = self.host.timeout(STALLED, next_record).await.is_none();
            if is_stalled && self.awaited_servers_answer().await {
                self.awaited.clear();
            }
        }
    }

    /// Why the statement was not sent, if the time ran out in one of the checks.
    pub(super) fn timed_out(&self) -> Option<String> {
        if self.awaits_record {
            let refusal = "the statement was not sent, because it may end the live log: no node has shown a confirmed \
                           record. Wait for a round of the new log; --force publishes it anyway";
            return Some(refusal.to_owned());
        }
        let server = self.awaited.first()?.short();
        Some(format!(
            "the statement was not sent, because it would stop all rounds: clients would wait for server {server}, \
             which takes part in no round. Start it, and check zipnet status there; --force publishes it anyway"
        ))
    }

    /// Whether each awaited server proves its identity at the address that the statement gives.
    async fn awaited_servers_answer(&self) -> bool {
        for server in &self.awaited {
            let Some(address) = self.statement.declares.addresses.get(server) else { return false };
            if !self.reader.reaches(*server, address).await {
                return false;
            }
        }
        true
    }
}
