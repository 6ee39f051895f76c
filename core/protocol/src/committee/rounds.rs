//! The open round: its header, header signatures, aggregate and partials, and its abandonment.
//!
//! At most one round is open. It becomes *live* when its whole roster has signed the header. It then accepts one
//! aggregate, and one partial per server for that aggregate. The last partial finalizes it (see [`super::records`]).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Abandonment, Committee, Transition, refused_max};
use crate::checks::{Check, Checks};
use crate::layout::fold::xor_into;
use crate::signatures::signed::{Attributed, Signed, is_majority};
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::types::refused::Refused;
use crate::wire::message::{Aggregate, Header, HeaderSignature, LiveHeader, Partial, RosterServer};
use crate::wire::registry::ClientRegistry;

/// A round that has been opened, and is neither finalized nor abandoned.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OpenRound {
    /// The header that opened the round.
    pub header: Arc<Header>,
    /// The header's digest, by which commands name the round.
    pub digest: Digest,
    /// The client registry that the header pins. Later changes to the registry do not affect it.
    pub clients: ClientRegistry,
    /// The header signatures applied so far, by server.
    pub signatures: BTreeMap<PeerId, HeaderSignature>,
    /// The union of the clients that the signatures refuse. It is `None` until the whole roster has signed.
    pub refused: Option<Bitmap>,
    /// The round's aggregate, once it has been applied.
    pub aggregate: Option<Applied>,
    /// The digests of the partials applied so far, by server.
    pub partials: BTreeMap<PeerId, Digest>,
}

/// A round's aggregate, from which each applied partial strips one server's pads.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Applied {
    /// The digest of the aggregate as it was submitted. Every partial must name it.
    pub digest: Digest,
    /// The clients whose envelopes it contains, by index in the pinned registry.
    pub participants: Bitmap,
    /// The aggregate's vector XOR the partials applied so far.
    #[serde(with = "serde_bytes")]
    pub body: Vec<u8>,
}

impl OpenRound {
    /// Whether the server is in the roster.
    #[must_use]
    pub fn lists(&self, server: &PeerId) -> bool {
        self.header.servers.iter().any(|listed| listed.peer == *server)
    }

    /// The header with its signatures, once the whole roster has signed.
    #[must_use]
    pub fn live(&self) -> Option<LiveHeader> {
        self.refused.as_ref()?;
        let signatures = self.signatures.values().cloned().collect();
        Some(LiveHeader { header: Header::clone(&self.header), signatures })
    }

    /// Checks that the round is live, and an aggregate's lengths and participants. Does not verify its signature.
    /// `series` has the participants of the first round, if this one is a repeat.
    pub(crate) fn validate_aggregate(
        &self,
        aggregate: &Aggregate,
        series: Option<&Bitmap>,
        checks: &impl Checks,
    ) -> Result<(), Refused> {
        let refused = self.refused.as_ref().ok_or(Refused::NotLive)?;
        let (header, participants) = (&self.header, &aggregate.participants);
        if aggregate.body.len() != header.params.vector_bytes() || participants.len() != header.clients.count
        {
            return Err(Refused::WrongLength);
        }
        if !participants.is_disjoint(refused) {
            return Err(Refused::RefusedClient);
        }
        if participants.count_ones() < header.min_participants && checks.enforce(Check::ParticipantFloor) {
            return Err(Refused::TooFewParticipants);
        }
        if series.is_some_and(|first| first != participants) && checks.enforce(Check::RepeatClients) {
            return Err(Refused::WrongAggregate);
        }
        Ok(())
    }

    /// The reason to report if the round were abandoned at this point, and the servers that it waits for.
    #[must_use]
    pub fn awaited(&self) -> (Abandonment, Vec<PeerId>) {
        let roster = || self.header.roster();
        if self.refused.is_none() {
            (Abandonment::Unsigned, roster().filter(|peer| !self.signatures.contains_key(peer)).collect())
        } else if self.aggregate.is_none() {
            (Abandonment::NoAggregate, Vec::new())
        } else {
            (Abandonment::MissingPartial, roster().filter(|peer| !self.partials.contains_key(peer)).collect())
        }
    }
}

impl<C: Checks> Committee<C> {
    /// The number of the last opened round.
    #[must_use]
    pub fn opened(&self) -> Round {
        self.state.opened
    }

    /// The open round, if there is one.
    #[must_use]
    pub fn open(&self) -> Option<&OpenRound> {
        self.state.open.as_ref()
    }

    /// Opens the next round. A first round abandons any open round. The header's `previous` is not checked here: each
    /// server compares it with its own state before it signs.
    pub(super) fn open_round(
        &mut self,
        index: u64,
        header: &Header,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        self.require_log(header.log)?;
        if header.group != self.config.group {
            return Err(Refused::WrongGroup);
        }
        if header.params != self.config.params {
            return Err(Refused::ParamsMismatch);
        }
        if header.round != self.state.opened.next() && self.checks.enforce(Check::RoundRises) {
            return Err(Refused::WrongRound);
        }
        let clients = if header.repeat.is_some() {
            self.check_repeat(header)?
        } else {
            self.check_first_round(header)?;
            self.abandon(index, transitions);
            self.state.series = None;
            self.state.clients.clone()
        };
        let digest = header.digest();
        let header = Arc::new(header.clone());
        self.state.opened = header.round;
        self.state.open = Some(OpenRound {
            header: Arc::clone(&header),
            digest,
            clients,
            signatures: BTreeMap::new(),
            refused: None,
            aggregate: None,
            partials: BTreeMap::new(),
        });
        transitions.push(Transition::RoundOpened { index, header, digest });
        Ok(())
    }

    fn check_first_round(&self, header: &Header) -> Result<(), Refused> {
        if header.clients != self.state.clients.set() {
            return Err(Refused::WrongRegistry);
        }
        if self.state.aggregator.as_ref().map(|bundle| bundle.peer) != Some(header.aggregator) {
            return Err(Refused::NotAggregator);
        }
        self.check_roster(&header.servers)?;
        if self.checks.enforce(Check::ParticipantFloor) {
            let roster = header.servers.iter().map(|server| &server.peer);
            if header.min_participants < self.participant_floor(roster) {
                return Err(Refused::BelowFloor);
            }
            if header.clients.count < header.min_participants {
                return Err(Refused::TooFewParticipants);
            }
        }
        Ok(())
    }

    /// Checks that a roster is strictly sorted, meets the roster floor, and lists only active servers with their
    /// current keys.
    pub(super) fn check_roster(&self, roster: &[RosterServer]) -> Result<(), Refused> {
        if roster.is_empty() || !roster.is_sorted_by(|a, b| a.peer < b.peer) {
            return Err(Refused::UnsortedRoster);
        }
        for listed in roster {
            let server = self.state.servers.get(&listed.peer).ok_or(Refused::WrongRoster)?;
            if !server.takes_part() || RosterServer::from(&server.bundle) != *listed {
                return Err(Refused::WrongRoster);
            }
        }
        if roster.len() < self.roster_floor() {
            return Err(Refused::RosterTooSmall);
        }
        Ok(())
    }

    pub(super) fn sign_header(
        &mut self,
        signature: &HeaderSignature,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        let checks = self.checks.clone();
        let kept_out = self.kept_out_by(&signature.server);
        let open = self.current(signature.log, signature.round, signature.header)?;
        if !open.lists(&signature.server) {
            return Err(Refused::NotInRoster);
        }
        if open.signatures.contains_key(&signature.server) {
            return Err(Refused::Duplicate);
        }
        if signature.refused.len() != open.header.clients.count {
            return Err(Refused::WrongLength);
        }
        // A repeat must have the participants of its first round, so no server may refuse any.
        if open.header.repeat.is_some() && !signature.refused.is_empty() {
            return Err(Refused::RefusedClient);
        }
        let (named, most) = (signature.refused.iter_ones(), refused_max(open.header.clients.count));
        let named = named.filter_map(|place| open.clients.at(place));
        let more = named.filter(|(client, _)| !kept_out.contains(*client)).count();
        let all = kept_out.len().saturating_add(more);
        // Clients and the aggregator, which do not see the log, can check the first condition too.
        let too_many = index(signature.refused.count_ones()) > most || (more > 0 && all > most);
        if too_many && checks.enforce(Check::FewRefused) {
            return Err(Refused::TooMany);
        }
        signature.verified(&checks)?;
        open.signatures.insert(signature.server, signature.clone());
        if open.signatures.len() == open.header.servers.len() {
            let mut refused = Bitmap::new(open.header.clients.count);
            for signature in open.signatures.values() {
                refused.union_with(&signature.refused);
            }
            open.refused = Some(refused.clone());
            transitions.push(Transition::HeaderLive {
                round: signature.round,
                header: signature.header,
                refused,
            });
        }
        Ok(())
    }

    /// Accepts the first valid aggregate of the round, and no other: partials for two different sets of participants
    /// would reveal the messages of the clients in their difference.
    pub(super) fn submit_aggregate(
        &mut self,
        index: u64,
        aggregate: &Aggregate,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        let checks = self.checks.clone();
        let series = self.state.series.as_ref().map(|series| series.participants.clone());
        let open = self.current(aggregate.log, aggregate.round, aggregate.header)?;
        if open.aggregate.is_some() && checks.enforce(Check::OneAggregate) {
            return Err(Refused::AggregateIn);
        }
        open.validate_aggregate(aggregate, series.as_ref(), &checks)?;
        let digest = aggregate.verified_by(&open.header.aggregator, &checks)?.digest();
        let mut body = aggregate.body.clone();
        if let Some(applied) = &open.aggregate {
            xor_into(&mut body, &applied.body);
        }
        open.aggregate = Some(Applied { digest, participants: aggregate.participants.clone(), body });
        transitions.push(Transition::AggregateApplied {
            index,
            round: aggregate.round,
            header: aggregate.header,
            aggregate: digest,
            participants: aggregate.participants.clone(),
        });
        Ok(())
    }

    pub(super) fn submit_partial(
        &mut self,
        index: u64,
        partial: &Partial,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        let vector_bytes = self.config.params.vector_bytes();
        let strict = self.checks.enforce(Check::PartialOfRound);
        let complete_roster = self.checks.enforce(Check::CompleteRoster);
        let checks = self.checks.clone();
        let open = if strict {
            self.current(partial.log, partial.round, partial.header)?
        } else {
            self.state.open.as_mut().ok_or(Refused::NoRound)?
        };
        if !open.lists(&partial.server) {
            return Err(Refused::NotInRoster);
        }
        let applied = open.aggregate.as_mut().ok_or(Refused::WrongAggregate)?;
        if applied.digest != partial.aggregate && strict {
            return Err(Refused::WrongAggregate);
        }
        if open.partials.contains_key(&partial.server) {
            return Err(Refused::Duplicate);
        }
        if partial.body.len() != vector_bytes {
            return Err(Refused::WrongLength);
        }
        let digest = partial.verified(&checks)?.digest();
        xor_into(&mut applied.body, &partial.body);
        open.partials.insert(partial.server, digest);
        transitions.push(Transition::PartialApplied {
            index,
            round: partial.round,
            header: partial.header,
            aggregate: partial.aggregate,
            server: partial.server,
        });
        let (have, all) = (open.partials.len(), open.header.servers.len());
        if have == all || (!complete_roster && is_majority(have, all)) {
            self.finalize(index, transitions);
        }
        Ok(())
    }

    /// Abandons the open round if it still needs this server's partial.
    pub(super) fn abandon_without(&mut self, index: u64, server: &PeerId, transitions: &mut Vec<Transition>) {
        let lacks = |open: &OpenRound| open.lists(server) && !open.partials.contains_key(server);
        if self.state.open.as_ref().is_some_and(lacks) {
            self.abandon(index, transitions);
        }
    }

    pub(super) fn abandon(&mut self, index: u64, transitions: &mut Vec<Transition>) {
        if let Some(open) = self.state.open.take() {
            self.state.series = None;
            let (reason, missing) = open.awaited();
            transitions.push(Transition::RoundAbandoned {
                index,
                round: open.header.round,
                header: open.digest,
                reason,
                missing,
            });
        }
    }

    /// The open round, provided that a command's log, round and header digest all match it.
    fn current(&mut self, log: LogId, round: Round, header: Digest) -> Result<&mut OpenRound, Refused> {
        self.require_log(log)?;
        let open = self.state.open.as_mut().ok_or(Refused::NoRound)?;
        if open.header.round != round {
            return Err(Refused::WrongRound);
        }
        if open.digest != header {
            return Err(Refused::WrongHeader);
        }
        Ok(open)
    }
}
