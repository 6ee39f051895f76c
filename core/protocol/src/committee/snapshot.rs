//! The encoding of the replicated state, its invariants, and the validation of a peer's snapshot.
//!
//! Snapshots are unsigned, so a Byzantine leader, or a server posing as the leader, can forge one. Most of the content
//! cannot be verified: the open round's vector, standings, testimonies and approvals appear without the signed messages
//! that produced them. A server therefore bases no promise on a snapshot (see [`crate::server::Server::install`]). The
//! checks here only prevent a snapshot from switching a server to another log, rolling it back, or breaking the
//! invariants that its code relies on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;

use serde::Serialize;

use super::aggregators::CANDIDATES_MAX;
use super::{Committee, FAREWELLS_KEPT, OpenRound, RECORDS_KEPT, Series, Server, State};
use crate::checks::{Check, Checks};
use crate::layout::params::RoundParams;
use crate::signatures::signed::{Attributed, SignedRecord};
use crate::types::id::{LogId, PeerId, Role, Round};
use crate::wire::is_canonical;
use crate::wire::message::AnnouncedState;

/// A peer's snapshot must keep the numbers that its receiver increments below this bound, so that they cannot run out.
const NUMBER_MAX: u64 = 1 << 62;

/// Why a snapshot is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadSnapshot {
    /// The bytes are not the canonical encoding of a state.
    Malformed,
    /// The state breaks an invariant, so no sequence of commands can have produced it.
    Inconsistent,
    /// A signature in it is invalid.
    BadSignature,
    /// A number that the log counts, or the receiver's own epoch or counter, is close to overflowing.
    OutOfRange,
    /// It belongs to another log.
    OtherLog,
    /// It would roll the local state back.
    GoesBack,
    /// It omits a server that is known to be retired.
    LacksRetired,
    /// It conflicts with a record or a round's header that this server has seen.
    Contradicts,
}

impl BadSnapshot {
    /// The stable name, as metrics spell it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::Inconsistent => "inconsistent",
            Self::BadSignature => "bad-signature",
            Self::OutOfRange => "out-of-range",
            Self::OtherLog => "other-log",
            Self::GoesBack => "goes-back",
            Self::LacksRetired => "lacks-retired",
            Self::Contradicts => "contradicts",
        }
    }
}

impl fmt::Display for BadSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "take the snapshot: {}", self.name())
    }
}

impl core::error::Error for BadSnapshot {}

/// The snapshot of a log that has not been started yet and already has retired servers.
#[must_use]
pub fn first_snapshot(voters: BTreeSet<PeerId>, retired: BTreeSet<PeerId>) -> Vec<u8> {
    State { voters, retired, ..State::default() }.to_bytes()
}

/// The encoding of a state, followed by that of its series if it has one.
pub(super) fn encode(state: &impl Serialize, series: Option<&impl Serialize>) -> Vec<u8> {
    let bytes = match series {
        None => postcard::to_vec(state),
        Some(series) => postcard::to_vec(&(state, series)),
    };
    bytes.expect("failed to encode the committee's snapshot")
}

impl<C: Checks> Committee<C> {
    /// The whole state as bytes.
    #[must_use]
    pub fn snapshot(&self) -> Vec<u8> {
        self.state.to_bytes()
    }

    /// Replaces the state with a snapshot from this node's own store. Use [`Self::examine`] for a peer's snapshot.
    ///
    /// # Errors
    /// If the bytes are not the canonical encoding of a state, or the state breaks an invariant. The state is then
    /// unchanged.
    pub fn restore(&mut self, snapshot: &[u8]) -> Result<(), BadSnapshot> {
        let state = self.read(snapshot)?;
        if state.flaw(&self.checks).is_some() {
            return Err(BadSnapshot::Inconsistent);
        }
        self.state = state;
        Ok(())
    }

    /// Describes the broken invariant for which [`Self::restore`] would refuse a snapshot as inconsistent.
    #[must_use]
    pub fn flaw_in(&self, snapshot: &[u8]) -> Option<&'static str> {
        match self.read(snapshot) {
            Ok(state) => state.flaw(&self.checks),
            Err(BadSnapshot::Inconsistent) => Some("a round or a series that does not fit the parameters"),
            Err(_) => None,
        }
    }

    /// Validates a peer's snapshot for the server `me`, and returns the state machine that it would yield.
    ///
    /// # Errors
    /// The reason why the snapshot must not replace this state.
    pub fn examine(&self, snapshot: &[u8], me: &PeerId) -> Result<Self, BadSnapshot> {
        let state = self.read(snapshot)?;
        state.check_numbers(me)?;
        if !state.coheres(&self.checks) {
            return Err(BadSnapshot::Inconsistent);
        }
        self.verify_signatures(&state)?;
        let own = &self.state;
        if own.log.is_some() && state.log != own.log {
            return Err(BadSnapshot::OtherLog);
        }
        let gone = |mine: &Server| match state.servers.get(me) {
            Some(theirs) => {
                theirs.bundle.epoch < mine.bundle.epoch
                    || theirs.counter < mine.counter
                    || theirs.refusal_counter < mine.refusal_counter
            }
            None => !state.retired.contains(me),
        };
        if state.opened < own.opened
            || (state.previous.round < own.previous.round && self.checks.enforce(Check::RecordsApplied))
            || state.clients.version() < own.clients.version()
            || state.clients.counter() < own.clients.counter()
            || own.servers.get(me).is_some_and(gone)
        {
            return Err(BadSnapshot::GoesBack);
        }
        if !own.retired.is_subset(&state.retired) {
            return Err(BadSnapshot::LacksRetired);
        }
        if own.contradicts(&state, &self.checks) {
            return Err(BadSnapshot::Contradicts);
        }
        Ok(Self { config: self.config.clone(), checks: self.checks.clone(), state })
    }

    fn read(&self, snapshot: &[u8]) -> Result<State, BadSnapshot> {
        let (mut state, rest) =
            postcard::take_from_bytes::<State>(snapshot).map_err(|_| BadSnapshot::Malformed)?;
        let is_exact = if rest.is_empty() || self.config.params.code().is_none() {
            is_canonical(&state, snapshot)
        } else {
            let series = postcard::from_bytes(rest).map_err(|_| BadSnapshot::Malformed)?;
            let is_exact = is_canonical(&(&state, &series), snapshot);
            state.series = Some(series);
            is_exact
        };
        if !is_exact {
            return Err(BadSnapshot::Malformed);
        }
        if state.fits(&self.config.params) { Ok(state) } else { Err(BadSnapshot::Inconsistent) }
    }

    /// Verifies the signatures of the servers and the aggregator, which are few. Client bundles are skipped: each
    /// client checks its own when it is shown its registry proof.
    fn verify_signatures(&self, state: &State) -> Result<(), BadSnapshot> {
        let open = state.open.iter().flat_map(|open| open.signatures.values());
        let mut records = state.records.iter().flat_map(|kept| kept.signatures.values());
        let bundles = state.servers.values().map(|server| &server.bundle).chain(&state.aggregator);
        let good = are_verified(bundles, &self.checks)
            && are_verified(&state.farewells, &self.checks)
            && are_verified(open, &self.checks)
            && records.all(|signature| signature.verified(&self.checks).is_ok());
        if good { Ok(()) } else { Err(BadSnapshot::BadSignature) }
    }
}

impl State {
    fn to_bytes(&self) -> Vec<u8> {
        encode(self, self.series.as_ref())
    }

    /// Whether the vectors and bitmaps have the lengths that later commands rely on.
    fn fits(&self, params: &RoundParams) -> bool {
        self.open.as_ref().is_none_or(|open| open.fits(params))
            && self.series.as_ref().is_none_or(|series| series.fits(params))
    }

    /// Whether all invariants hold, including the stored digests.
    fn coheres(&self, checks: &impl Checks) -> bool {
        self.flaw(checks).is_none()
            && self.records.iter().all(|kept| kept.digest == kept.record.digest())
            && self.open.iter().all(|open| open.digest == open.header.digest())
            && self.series.iter().all(|series| series.digest == series.first.digest())
    }

    /// Describes the first broken invariant. This runs after every command, so it skips the costly digests and
    /// signatures.
    pub(super) fn flaw(&self, checks: &impl Checks) -> Option<&'static str> {
        let log = self.log.unwrap_or_default();
        let rounds = self.records.iter().map(|kept| kept.record.round);
        let newest = self.records.back().map_or(Round::default(), |kept| kept.record.round);
        let last = self.records.back().map(|kept| kept.digest).unwrap_or_default();
        let mut pairs = self.records.iter().zip(self.records.iter().skip(1));
        let chained = pairs.all(|(one, next)| next.record.previous == one.digest);
        let rising = rounds.clone().zip(rounds.skip(1)).all(|(one, next)| one < next)
            && self.open.as_ref().is_none_or(|open| newest < open.header.round);
        let barred = |peer: &PeerId| self.retired.contains(peer) && checks.enforce(Check::RetiredBarred);
        let mut approved: BTreeMap<&PeerId, usize> = BTreeMap::new();
        for server in self.candidates.values().flat_map(|candidate| &candidate.approvals) {
            let count = approved.entry(server).or_default();
            *count = count.saturating_add(1);
        }
        let clauses = [
            ("more records than are kept", self.records.len() <= RECORDS_KEPT),
            ("more farewells than are kept", self.farewells.len() <= FAREWELLS_KEPT),
            ("a server that approves too many", approved.values().all(|count| *count <= CANDIDATES_MAX)),
            (
                "a candidate that nobody approves",
                self.candidates.values().all(|candidate| !candidate.approvals.is_empty()),
            ),
            ("a record of another log", self.records.iter().all(|kept| kept.record.log == log)),
            ("a signature under another record", self.records.iter().all(SignedRecord::is_signed_by_its_own)),
            ("another newest record", (self.previous.round, self.previous.record) == (newest, last)),
            ("a record of a round that was not opened", newest <= self.opened),
            ("records that do not follow each other", chained || !checks.enforce(Check::ChainRecords)),
            ("rounds that do not rise", rising || !checks.enforce(Check::RoundRises)),
            (
                "a server under another name or role",
                self.servers
                    .iter()
                    .all(|(peer, server)| server.bundle.peer == *peer && server.bundle.role == Role::Server),
            ),
            ("a server that is barred", !self.servers.keys().any(barred)),
            (
                "a farewell of somebody who stays, or to another log",
                self.farewells.iter().all(|word| word.standing == AnnouncedState::Leaving && word.log == log),
            ),
            (
                "an aggregator of another role",
                self.aggregator.iter().all(|bundle| bundle.role == Role::Aggregator),
            ),
            (
                "an open round that is not the last one opened",
                self.open.iter().all(|open| open.header.round == self.opened),
            ),
            (
                "an open round that does not fit the series",
                self.open.iter().all(|open| open.header.repeat == self.series.as_ref().map(Series::repeat)),
            ),
        ];
        let broken = clauses.iter().find(|(_, holds)| !holds).map(|(flaw, _)| *flaw);
        broken.or_else(|| self.open.as_ref()?.flaw(log))
    }

    /// Checks that the numbers which the log or the server `me` increments are below [`NUMBER_MAX`]. The epochs and
    /// counters of other nodes have no bound: the log accepts any that they sign, and `me` only compares them.
    fn check_numbers(&self, me: &PeerId) -> Result<(), BadSnapshot> {
        let own = self.servers.get(me).map(|own| [own.bundle.epoch.0, own.counter.0, own.refusal_counter.0]);
        let mut numbers = [self.opened.0, self.clients.version().0, self.clients.counter().0]
            .into_iter()
            .chain(own.into_iter().flatten())
            .chain(self.records.iter().map(|kept| kept.record.index))
            .chain(self.barred.values().flat_map(|bars| bars.values()).map(|until| until.0));
        if numbers.all(|number| number < NUMBER_MAX) { Ok(()) } else { Err(BadSnapshot::OutOfRange) }
    }

    /// Whether `other` has a conflicting record or header for a round that this state knows.
    fn contradicts(&self, other: &Self, checks: &impl Checks) -> bool {
        let known = |round: Round| self.records.iter().find(|kept| kept.record.round == round);
        let record = other
            .records
            .iter()
            .any(|kept| known(kept.record.round).is_some_and(|known| known.digest != kept.digest));
        // States with the same newest round must agree on its history. Within the range of the kept records, a round
        // without a record was abandoned, so `other` must not have one for it either.
        let common = self.previous.round;
        let skipped = common == other.previous.round && self.previous != other.previous;
        let invented = self.records.front().is_some_and(|oldest| {
            let inside = |round: Round| oldest.record.round <= round && round <= common;
            other.records.iter().any(|kept| inside(kept.record.round) && known(kept.record.round).is_none())
        });
        let header = match (&self.open, &other.open) {
            (Some(own), Some(theirs)) => {
                own.header.round == theirs.header.round && own.digest != theirs.digest
            }
            (Some(_) | None, Some(_) | None) => false,
        };
        ((record || skipped || invented) && checks.enforce(Check::RecordsApplied)) || header
    }
}

impl OpenRound {
    /// Whether all vectors and bitmaps are as long as the header says.
    fn fits(&self, params: &RoundParams) -> bool {
        let count = self.header.clients.count;
        self.header.params == *params
            && self.clients.set() == self.header.clients
            && self.signatures.values().all(|signed| signed.refused.len() == count)
            && self.refused.iter().all(|refused| refused.len() == count)
            && self.aggregate.iter().all(|applied| {
                applied.participants.len() == count && applied.body.len() == params.vector_bytes()
            })
    }

    /// Describes the first broken invariant of the open round. See [`State::flaw`].
    fn flaw(&self, log: LogId) -> Option<&'static str> {
        let header = &self.header;
        let roster: BTreeSet<PeerId> = header.roster().collect();
        let complete = self.signatures.len() == roster.len();
        let signed = self.signatures.iter().all(|(peer, signed)| {
            let place = (signed.log, signed.round, signed.header);
            roster.contains(peer) && signed.server == *peer && place == (log, header.round, self.digest)
        });
        let sorted = header.servers.is_sorted_by(|one, next| one.peer < next.peer);
        let clauses = [
            ("an open round of another log", header.log == log),
            ("a roster of nobody, or out of order", !roster.is_empty() && sorted),
            ("a signature under another header, or of a stranger", signed),
            (
                "a round that is live without every signature, or not with them",
                self.refused.is_some() == complete,
            ),
            ("an aggregate in a round that is not live", self.aggregate.is_none() || complete),
            ("a partial without an aggregate", self.partials.is_empty() || self.aggregate.is_some()),
            ("an open round with every partial", self.partials.len() < roster.len()),
            ("a partial of a stranger", self.partials.keys().all(|peer| roster.contains(peer))),
        ];
        clauses.iter().find(|(_, holds)| !holds).map(|(flaw, _)| *flaw)
    }
}

fn are_verified<'a, M: Attributed + 'a>(
    messages: impl IntoIterator<Item = &'a M>,
    checks: &impl Checks,
) -> bool {
    messages.into_iter().all(|message| message.verified(checks).is_ok())
}
