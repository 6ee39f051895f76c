//! Keeps a statement from being sent if it would stop all rounds, or hide the live log from readers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::{LogId, PeerId};
use zipnet_core::wire::message::Record;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::connection::transport::{Address, Connection as _, Link as _};
use zipnet_link::control::Handle;
use zipnet_operator::descriptor::adoption::adopt;
use zipnet_operator::descriptor::changes::statement_risks;
use zipnet_operator::error::{CliError, bail};
use zipnet_process::terminal;
use zipnet_transport::network::QuicLink;

use super::POLL;

/// How long a linked reader may take to show the nodes' records.
pub(super) const RECORDS: Duration = Duration::from_secs(4);
/// Without a new record for this long, rounds count as stalled: three default periods.
const STALLED: Duration = Duration::from_secs(9);

/// The newest confirmed record of each log that the nodes serve.
type Records = watch::Receiver<BTreeMap<LogId, Arc<Record>>>;

/// Whether a statement names a server or ends a log that the descriptor does not.
pub(super) fn needs_records(descriptor: &Descriptor, statement: &Statement) -> bool {
    let operators = &descriptor.operators;
    let pinned = operators.pins(&BTreeSet::new()).servers;
    statement.declares.servers.iter().any(|server| !pinned.contains(server))
        || statement.declares.ended_logs.keys().any(|log| operators.end_of(log).is_none())
}

pub(super) struct Guard<'a> {
    descriptor: &'a Descriptor,
    statement: &'a Statement,
    /// The reader's link, so that every dial takes its proxy.
    link: QuicLink,
    records: Records,
    is_forced: bool,
    /// The new servers that are not in the roster yet.
    awaited: Vec<PeerId>,
    /// The statement ends a log, and no record has shown yet which log is live.
    awaits_record: bool,
}

impl<'a> Guard<'a> {
    pub(super) fn new(
        descriptor: &'a Descriptor,
        statement: &'a Statement,
        link: QuicLink,
        records: Records,
        is_forced: bool,
    ) -> Self {
        Self { descriptor, statement, link, records, is_forced, awaited: Vec::new(), awaits_record: false }
    }

    /// How long [`Self::check_ended_logs`] watches the records.
    pub(super) fn delay(&self) -> Duration {
        if self.is_forced || self.statement.declares.ended_logs.is_empty() { Duration::ZERO } else { RECORDS }
    }

    /// Refuses to end the live log. An aggregator may still serve an ended log beside the servers' new one. `None` if
    /// the reader has stopped.
    pub(super) async fn check_ended_logs(&mut self, handle: &Handle) -> Option<Result<(), CliError>> {
        if self.delay().is_zero() {
            return Some(Ok(()));
        }
        while handle.statements().await?.peers.is_empty() {
            tokio::time::sleep(POLL).await;
        }
        tokio::time::sleep(RECORDS).await;

        // Later statements repeat an end, and must be publishable while rounds stall.
        let known = handle.statements().await?;
        let published = &known.operators.get(&self.statement.operator)?.declares.ended_logs;
        if self.statement.declares.ended_logs.keys().any(|log| !published.contains_key(log)) {
            self.awaits_record = true;
            self.records.wait_for(|served| !served.is_empty()).await.ok()?;
            self.awaits_record = false;
        }

        let served = self.records.borrow();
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
            terminal::to_stderr(&format!("checking that server {} takes part in rounds", server.short()));
        }
        loop {
            for record in self.records.borrow_and_update().values() {
                self.awaited.retain(|server| !record.servers.contains(server));
            }
            if self.awaited.is_empty() {
                return Ok(());
            }
            // While clients wait for a dead server, no record can show its replacement.
            let is_stalled =
                !matches!(tokio::time::timeout(STALLED, self.records.changed()).await, Ok(Ok(())));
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
            match self.link.dial_for(&Address(address.clone()), &[*server]).await {
                Ok(connection) => connection.close(0),
                Err(_) => return false,
            }
        }
        true
    }
}
