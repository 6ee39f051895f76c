//! The replicated machine of the committee: what the log means.
//!
//! Every server applies the same commands in the same order and reaches the same state. A refused command changes
//! nothing and says why; every command is idempotent. There is no clock and no I/O here.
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
pub use crate::wire::registry::{REFUSED_MIN, REFUSED_SHARE, refused_max};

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

/// The version of the rules in this module. It is part of the machine signature: whoever changes what a command does, or
/// when it is refused, raises it, so that nodes which would disagree refuse each other.
pub const MACHINE_VERSION: u32 = 1;

/// What every server of a committee has in common.
#[derive(Clone, Debug)]
pub struct Config {
    /// The instance.
    pub instance: UniqueId,
    /// The committee.
    pub group: GroupId,
    /// The shape of the vector.
    pub params: RoundParams,
}

/// The replicated machine.
#[derive(Clone, Debug)]
pub struct Committee<C> {
    config: Config,
    checks: C,
    state: State,
}

/// What is replicated.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct State {
    log: Option<LogId>,
    voters: BTreeSet<PeerId>,
    servers: BTreeMap<PeerId, Server>,
    retired: BTreeSet<PeerId>,
    /// The words by which servers said that they leave for good; clients lower their floors by them.
    farewells: VecDeque<Announcement>,
    aggregator: Option<Bundle>,
    /// The newest bundle of every aggregator that another one replaced: approvals of it were said before.
    replaced: BTreeMap<PeerId, Bundle>,
    candidates: BTreeMap<PeerId, Candidate>,
    clients: ClientRegistry,
    /// Who refuses whom; a refused client is out of the registry.
    refusals: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// Until which round a refused client may not register, by the server that refused it.
    barred: BTreeMap<PeerId, BTreeMap<PeerId, Round>>,
    opened: Round,
    open: Option<OpenRound>,
    previous: Previous,
    records: VecDeque<SignedRecord>,
    /// Over every command entry since the newest record.
    chain: Digest,
    /// Only in a coded instance. A snapshot appends it if there is one.
    #[serde(skip)]
    series: Option<Series>,
}

impl<C: Checks> Committee<C> {
    /// The machine of an empty log.
    pub fn new(config: Config, checks: C) -> Self {
        Self { config, checks, state: State::default() }
    }

    /// Takes note of an entry of the log that carries a command, also of one that will be refused or cannot be read:
    /// called for each, before the command is applied.
    pub fn chain(&mut self, index: u64, entry: &[u8]) {
        self.state.chain = chain_digest(&self.state.chain, index, entry);
    }

    /// Applies a command.
    ///
    /// # Errors
    /// Why the command is refused; the state is unchanged then.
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

    /// Asserts what holds of the state between any two commands, but for digests and signatures.
    fn check(&self) {
        let flaw = self.state.flaw(&self.checks);
        assert_eq!(flaw, None, "the state of the committee has what no command brings about");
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

    /// Takes note of the voters of the group.
    pub fn set_voters(&mut self, voters: BTreeSet<PeerId>) {
        self.state.voters = voters;
    }

    /// The log, once started.
    #[must_use]
    pub fn log(&self) -> Option<LogId> {
        self.state.log
    }

    /// The voters of the group.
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

    /// Covers everything that later commands depend on, except what the open round and the kept records add: there is
    /// no open round when this is taken, and the records are covered by the chain.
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
