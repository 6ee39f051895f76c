//! The committee's replicated state machine, which defines what the commands in the consensus log mean.
//!
//! Every server applies the same commands in the same order and reaches the same state, without a clock or I/O.
//! Proposers are untrusted, so each command is validated when it is applied. A refused command changes nothing.
//! A replayed command is refused, except an approval of an aggregator that the state has dropped, which counts again.
//! Section 9 of `docs/protocol.md` specifies the rules.
//!
//! This file has the state and dispatches commands to `servers`, `aggregators`, `clients`, `rounds` and `records`.
//! `series` adds the repeats of the coded layout, and `snapshot` encodes the state and checks its invariants.
//!
//! ```text
//! StartLog → RegisterServer… → ApproveAggregator… → ChangeClients…
//!          ┌──────────────────────────────────────────────────────────────┐
//!          ▼                                                              │
//!      OpenRound → SignHeader (all) = live → SubmitAggregate → SubmitPartial (all) = finalized → SignRecord
//!          │                                                   ▲
//!          └── OpenRound, departure, new key before the end: abandoned
//! ```

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::checks::Checks;
use crate::crypto::digest::{chain_digest, state_digest};
use crate::layout::params::RoundParams;
use crate::signatures::signed::{Attributed, SignedRecord};
use crate::types::id::{Digest, GroupId, LogId, PeerId, Round, UniqueId};
use crate::types::refused::Refused;
use crate::wire::message::{Announcement, Bundle, Command, Previous};
use crate::wire::registry::ClientRegistry;
pub use crate::wire::registry::refused_max;

mod aggregators;
mod clients;
pub mod parts;
mod records;
mod rounds;
mod series;
mod servers;
mod snapshot;
mod transition;

use aggregators::Candidate;
pub use clients::BARRED_ROUNDS;
pub use records::RECORDS_KEPT;
pub use rounds::{Applied, OpenRound};
pub use series::Series;
pub use servers::{FAREWELLS_KEPT, Server};
pub use snapshot::{BadSnapshot, first_snapshot};
pub use transition::{Abandonment, Transition};

/// The version of the state machine's rules. Raise it with any change to what a command does or when it is refused. It
/// is part of the machine signature, so nodes whose states would diverge refuse each other.
pub const MACHINE_VERSION: u32 = 1;

/// The settings that all servers of a committee share.
#[derive(Clone, Debug)]
pub struct Config {
    /// The instance that every registered bundle must name.
    pub instance: UniqueId,
    /// The committee's identifier, which every header must name.
    pub group: GroupId,
    /// The layout of a round's vector, which every header must repeat.
    pub params: RoundParams,
}

/// One server's copy of the replicated state machine.
#[derive(Clone, Debug)]
pub struct Committee<C> {
    config: Config,
    checks: C,
    state: State,
}

/// The replicated state. The order of its fields is part of the snapshot format.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct State {
    log: Option<LogId>,
    voters: BTreeSet<PeerId>,
    servers: BTreeMap<PeerId, Server>,
    retired: BTreeSet<PeerId>,
    /// The latest retirement notices, by which clients lower their roster floors.
    farewells: VecDeque<Announcement>,
    aggregator: Option<Bundle>,
    /// The last bundle of each replaced aggregator. It needs a later epoch to return, so old approvals cannot be
    /// replayed.
    replaced: BTreeMap<PeerId, Bundle>,
    candidates: BTreeMap<PeerId, Candidate>,
    clients: ClientRegistry,
    /// For each refused client, the servers that refuse it. A refused client is not in the registry.
    refusals: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// For each client and each server that refused it, the round whose opening ends the bar on its registration.
    barred: BTreeMap<PeerId, BTreeMap<PeerId, Round>>,
    opened: Round,
    open: Option<OpenRound>,
    previous: Previous,
    records: VecDeque<SignedRecord>,
    /// The hash chain over all command entries since the newest record, starting from that record's digest.
    chain: Digest,
    /// Only a coded instance has a series. A snapshot appends it, if there is one.
    #[serde(skip)]
    series: Option<Series>,
}

impl<C: Checks> Committee<C> {
    /// Creates the state machine of an empty log.
    pub fn new(config: Config, checks: C) -> Self {
        Self { config, checks, state: State::default() }
    }

    /// Extends the hash chain with a command entry. Call it for every such entry before [`Self::apply`], even if the
    /// command is undecodable or will be refused.
    pub fn chain(&mut self, index: u64, entry: &[u8]) {
        self.state.chain = chain_digest(&self.state.chain, index, entry);
    }

    /// Applies the command at log position `index`, and appends its effects to `transitions`.
    ///
    /// # Errors
    /// The reason for refusing the command. The state is then unchanged.
    pub fn apply(
        &mut self,
        index: u64,
        command: &Command,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        self.change(index, command, transitions)?;
        self.check();
        Ok(())
    }

    /// Asserts the state's invariants, apart from digests and signatures.
    fn check(&self) {
        let flaw = self.state.flaw(&self.checks);
        assert_eq!(flaw, None, "the committee's state violates an invariant");
    }

    fn change(
        &mut self,
        index: u64,
        command: &Command,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        match command {
            Command::StartLog { log } => self.start_log(*log, transitions),
            Command::OpenRound(header) => self.open_round(index, header, transitions),
            Command::SignHeader(signature) => self.sign_header(signature, transitions),
            Command::SubmitAggregate(aggregate) => self.submit_aggregate(index, aggregate, transitions),
            Command::SubmitPartial(partial) => self.submit_partial(index, partial, transitions),
            Command::SignRecord(signature) => self.sign_record(signature, transitions),
            Command::RegisterServer { bundle, announcement } => {
                self.register_server(index, bundle, announcement, transitions)
            }
            Command::DepartServer(announcement) => self.depart_server(index, announcement, transitions),
            Command::RetireServer(announcement) => self.retire_server(announcement, transitions),
            Command::TestifyDead(testimony) => self.testify_dead(index, testimony, transitions),
            Command::ApproveAggregator(approval) => self.approve_aggregator(index, approval, transitions),
            Command::ChangeClients(batch) => self.change_clients(batch, transitions),
            Command::RefuseClient(refusal) => self.refuse_client(refusal, transitions),
        }
    }

    /// Sets the voters of the consensus group. Majorities are not recounted until the next testimony or approval.
    pub fn set_voters(&mut self, voters: BTreeSet<PeerId>) {
        self.state.voters = voters;
    }

    /// The log's identifier, once `StartLog` has been applied.
    #[must_use]
    pub fn log(&self) -> Option<LogId> {
        self.state.log
    }

    /// The voters of the consensus group, which may still include retired servers.
    #[must_use]
    pub fn voters(&self) -> &BTreeSet<PeerId> {
        &self.state.voters
    }

    fn start_log(&mut self, log: LogId, transitions: &mut Vec<Transition>) -> Result<(), Refused> {
        if self.state.log.is_some() {
            return Err(Refused::LogStarted);
        }
        self.state.log = Some(log);
        transitions.push(Transition::LogStarted { log });
        Ok(())
    }

    /// The state digest, which headers name so that servers detect divergence. It covers everything that later commands
    /// depend on. It is taken when no round is open, and the newest record's digest covers the earlier records.
    fn digest(&self) -> Digest {
        let state = &self.state;
        let covered = (
            (state.log, &state.voters, &state.servers, &state.retired, &state.farewells),
            (
                &state.aggregator,
                &state.replaced,
                &state.candidates,
                state.clients.set(),
                state.clients.counter(),
            ),
            (&state.refusals, &state.barred, state.opened, state.previous.round, state.previous.record),
        );
        let series = state.series.as_ref().map(Series::covered);
        state_digest(&snapshot::encode(&covered, series.as_ref()))
    }

    /// Checks a bundle's instance and signature, and refuses a round key of small order, whose shared secrets are
    /// predictable.
    fn check_bundle(&self, bundle: &Bundle) -> Result<(), Refused> {
        if bundle.instance != self.config.instance {
            return Err(Refused::WrongInstance);
        }
        if !bundle.round_key.is_contributory() {
            return Err(Refused::WeakKey);
        }
        bundle.verified(&self.checks).map(drop)
    }

    fn require_log(&self, log: LogId) -> Result<(), Refused> {
        if self.state.log == Some(log) { Ok(()) } else { Err(Refused::WrongLog) }
    }
}

#[cfg(test)]
pub(crate) mod tests;
