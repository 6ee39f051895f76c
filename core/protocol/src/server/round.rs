//! A server's part in a round: it validates and signs the header and contributes its partial. The leader also decides
//! when to open or abandon a round, and chooses its roster.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::{PendingAggregate, Server, Want};
use crate::checks::{Check, Checks};
use crate::committee::{self, OpenRound};
use crate::crypto::pad::PadParty;
use crate::machine::{Effect, Job, Outbox};
use crate::signatures::countersign::Request;
use crate::signatures::signed::SignedRecord;
use crate::types::bitmap::Bitmap;
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Command, Header, RosterServer};
use crate::wire::registry::ClientRegistry;

/// A signed round is stuck if the aggregator has not answered for this long, which exceeds every default fold deadline. The
/// aggregator may have rejected its roster as too small.
const UNANSWERED: Duration = Duration::from_secs(8);

/// How long after the round deadline a server still makes its partial for a first round. That allows for an election.
const ELECTION: Duration = Duration::from_secs(10);

impl<C: Checks> Server<C> {
    /// The header policy: whether this server signs the header, evaluated at the log position of the opening, before
    /// the opening is applied.
    pub(super) fn judge_header(&self, header: &Header) -> Result<(), Refused> {
        let me = self.config.me;
        let listed = header.servers.iter().find(|server| server.peer == me).ok_or(Refused::NotInRoster)?;
        if self.stopping.is_some() && header.repeat.is_none() {
            return Err(Refused::Stopping);
        }
        if self.committee.log() != Some(header.log) {
            return Err(Refused::WrongLog);
        }
        if header.group != self.config.committee.group {
            return Err(Refused::WrongGroup);
        }
        if self.bundle.as_ref().map(RosterServer::from) != Some(*listed) {
            return Err(Refused::ForeignKey);
        }
        if header.previous != self.committee.previous() && self.checks.enforce(Check::StateDigest) {
            return Err(Refused::WrongPrevious);
        }
        // The aggregator chooses the anonymity set, so a majority must not be able to choose the aggregator.
        if !self.accepts_aggregator(header.aggregator) && self.checks.enforce(Check::AggregatorNamed) {
            return Err(Refused::AggregatorNotConfigured);
        }
        if header.min_participants < self.config.floors.participants
            && self.checks.enforce(Check::ParticipantFloor)
        {
            return Err(Refused::BelowFloor);
        }
        let all = self.committee.roster().len();
        let floor = self.config.floors.servers.and_then(|floor| usize::try_from(floor).ok()).unwrap_or(all);
        // A repeat keeps the roster that this server accepted for the first round, even if another server has joined.
        if header.servers.len() < floor && header.repeat.is_none() {
            return Err(Refused::RosterTooSmall);
        }
        self.promises.may_sign_header(header, &self.checks)
    }

    /// Whether this server may sign a record: it has applied the round's entries from the opening on, and has signed no
    /// other record of that round.
    pub(super) fn vouches_for(&self, kept: &SignedRecord) -> bool {
        if !self.checks.enforce(Check::RecordsApplied) {
            return true;
        }
        self.followed().is_some_and(|followed| kept.record.round > followed)
            && self.promises.may_sign_record(kept)
    }

    /// The records that lack this server's signature and that it may sign.
    pub(super) fn records_to_sign(&self) -> impl Iterator<Item = Digest> {
        let me = &self.config.me;
        let listing = self.committee.records().iter().filter(move |kept| kept.record.servers.contains(me));
        listing.filter(move |kept| !kept.is_signed_by(me) && self.vouches_for(kept)).map(|kept| kept.digest)
    }

    pub(super) fn want_for_round(&self, open: &OpenRound, wanted: &mut Vec<Want>) {
        let me = self.config.me;
        // The leader proposes the aggregate. Followers do so after one resend interval, in case the leader lacks it.
        let late = |pending: &PendingAggregate| pending.received_at.after(self.config.resend) <= self.now;
        if self.pending.as_ref().is_some_and(|pending| self.leads() || late(pending))
            && open.aggregate.is_none()
        {
            wanted.push(Want::Aggregate(open.digest));
        }
        let Some(promise) = self.promises.current().filter(|promise| promise.header == open.digest) else {
            return;
        };
        if !open.lists(&me) || promise.verdict.is_err() || promise.withheld {
            return;
        }
        let signs = self.stopping.is_none() || open.header.repeat.is_some() || self.promises.has_signed(open);
        if signs && !open.signatures.contains_key(&me) {
            wanted.push(Want::SignHeader(open.digest));
        }
        if let Some(applied) = &open.aggregate {
            // The signature has fixed the floor together with the excluded clients, whatever the list says by now.
            let floor = open.header.min_participants.max(self.config.floors.participants);
            let enough =
                applied.participants.count_ones() >= floor || !self.checks.enforce(Check::ParticipantFloor);
            // The log may hold another signature in this server's name: its host knows the signing key. It may even
            // hold the aggregate before the keyring has returned this process's own signature.
            let as_signed =
                promise.signature.as_ref().is_some_and(|own| applied.participants.is_disjoint(&own.refused));
            let is_allowed = enough && as_signed && self.promises.is_in_time(self.now);
            if !open.partials.contains_key(&me) && is_allowed && self.shortfall_of(open).is_none() {
                wanted.push(Want::Partial(open.digest));
            }
        }
    }

    pub(super) fn refused_max(&self, registered: u32) -> usize {
        if self.checks.enforce(Check::FewRefused) { committee::refused_max(registered) } else { usize::MAX }
    }

    /// Whether this server requires attestation of clients.
    fn gates_clients(&self) -> bool {
        self.config.gates_clients && self.checks.enforce(Check::ClientsJudged)
    }

    /// The clients that this server excludes from a round: all that are unattested or not on its allow-list, and then
    /// those that its operator refuses, up to its quota. `None` if the first group alone exceeds the quota.
    pub(super) fn leaves_out(&self, clients: &ClientRegistry) -> Option<Bitmap> {
        let mut left_out = Bitmap::new(clients.len());
        let unlisted = self.unlisted(clients);
        if self.unwanted.is_empty() && unlisted.is_empty() && !self.gates_clients() {
            return Some(left_out);
        }
        let kept_out = self.committee.kept_out_by(&self.config.me);
        // `kept_out` may exceed the quota, if the registry was larger when those clients were refused.
        let mut most = self.refused_max(clients.len());
        let mut room = most.saturating_sub(kept_out.len());
        let unwanted = self.unwanted.iter().filter_map(|client| clients.index_of(client));
        let unfit = self.unfit(clients).into_iter().filter_map(|client| clients.index_of(&client.peer));
        let mandatory = unfit.chain(unlisted.iter().copied()).map(|place| (place, true));
        for (place, must) in mandatory.chain(unwanted.map(|place| (place, false))) {
            let Some((client, _)) = clients.at(place).filter(|_| !left_out.get(place)) else { continue };
            let taken = usize::from(!kept_out.contains(client));
            if let (Some(fewer), Some(less)) = (most.checked_sub(1), room.checked_sub(taken)) {
                (most, room) = (fewer, less);
                left_out.set(place);
            } else if must {
                return None;
            }
        }
        Some(left_out)
    }

    /// The clients of a registry whose attestation is required, and is rejected or not yet verified.
    pub(super) fn unfit(&self, clients: &ClientRegistry) -> Vec<PadParty> {
        self.judged_as(clients, |verdict| verdict != Some(true))
    }

    /// The clients of a registry whose attestation result satisfies `is`. Empty unless attestation is required.
    pub(super) fn judged_as(
        &self,
        clients: &ClientRegistry,
        is: impl Fn(Option<bool>) -> bool,
    ) -> Vec<PadParty> {
        if !self.gates_clients() {
            return Vec::new();
        }
        let mut judged = self.judged.iter().peekable();
        let mut verdict = |client: &PadParty| {
            while judged.next_if(|(known, _)| *known < client).is_some() {}
            judged.next_if(|(known, _)| *known == client).map(|(_, admitted)| *admitted)
        };
        clients
            .iter()
            .map(|(_, client)| PadParty::from(client))
            .filter(|client| is(verdict(client)))
            .collect()
    }

    /// Whether a round allows fewer participants than this server's present floor. A repeat has those of its first round.
    pub(super) fn is_below_floor(&self, open: &OpenRound) -> bool {
        open.header.repeat.is_none()
            && open.header.min_participants < self.participant_floor()
            && self.checks.enforce(Check::ParticipantFloor)
    }

    /// Until when the signature of a first round waits, if it does.
    fn delays_signature(&self, open: &OpenRound) -> Option<Time> {
        if open.header.repeat.is_some() {
            return None;
        }
        let is_paced = !self.promises.has_signed(open) && self.checks.enforce(Check::PaceKept);
        if is_paced && self.now < self.pace.earliest() {
            return Some(self.pace.earliest());
        }

        // A client that has just registered would miss this round without its attestation.
        let until = self.opened_at.after(self.config.resend);
        let lacks_verdict = || !self.judged_as(&open.clients, |verdict| verdict.is_none()).is_empty();
        (self.now < until && lacks_verdict()).then_some(until)
    }

    pub(super) fn attempt_sign_header(&mut self, log: LogId, header: Digest, out: &mut Outbox) {
        let (Some(open), Some(promise)) = (self.committee.open(), self.promises.current()) else { return };
        match &promise.signature {
            Some(signature) => out.push(Effect::Propose(Command::SignHeader(signature.clone()))),
            None => {
                let round = open.header.round;
                let is_repeat = open.header.repeat.is_some();
                if let Some(due) = self.delays_signature(open) {
                    self.tried.entry(Want::SignHeader(header)).and_modify(|retry| retry.due = due);
                    return;
                }
                // The list may change again before the round ends, so this is not part of the lasting verdict.
                if self.is_below_floor(open) {
                    return;
                }
                // If the header is signed again, the keyring repeats its first bitmap, even if the operator's list has
                // changed.
                let refused = if is_repeat {
                    Some(Bitmap::new(open.clients.len()))
                } else {
                    self.leaves_out(&open.clients)
                };
                let Some(refused) = refused else { return };
                let key_epoch = promise.key_epoch;
                if !is_repeat && !self.promises.has_signed(open) {
                    self.pace.signs(self.now);
                    self.promises.pending = Arc::clone(&self.pending_clients.listed);
                    self.promises.floor = self.participant_floor();
                    self.promises
                        .lapse_at(self.now.after(self.config.round_deadline.saturating_add(ELECTION)));
                }
                self.promises.signs_header(log, round);
                out.push(Effect::Work(Job::SignHeader { key_epoch, log, round, header, refused }));
                self.countersign(Request::Header(header), out);
            }
        }
    }

    pub(super) fn next_round(&self) -> Round {
        let opened = self.committee.opened();
        if self.checks.enforce(Check::RoundRises) || opened == Round::default() {
            opened.next()
        } else {
            opened
        }
    }

    pub(super) fn next_opening(&self) -> Time {
        if self.due_series().is_some() {
            self.now
        } else if let (None, Some(due)) = (self.committee.open(), self.clock.next_tick_at())
            && self.has_lost_a_pin()
        {
            due.after(self.config.round_deadline)
        } else {
            self.next_first_round()
        }
    }

    /// Whether a pinned server of the last round has gone. A round without it would fail, and cost the messages of its
    /// time. The leader waits for one deadline only, because its statements may be outdated, and a failed round shows
    /// the cause of the stall.
    fn has_lost_a_pin(&self) -> bool {
        let Some(last) = self.committee.records().back() else { return false };
        let is_present = |server: &PeerId| {
            (*server == self.config.me || self.links.contains_key(server))
                && self.committee.servers().get(server).is_some_and(|entry| entry.takes_part())
        };
        self.pins.iter().any(|pin| last.record.servers.contains(pin) && !is_present(pin))
    }

    pub(super) fn next_first_round(&self) -> Time {
        self.clock.next_tick_at().unwrap_or(self.now)
    }

    /// Whether this server leads and a round is due and possible.
    pub(super) fn wants_to_open(&self) -> bool {
        if !self.leads() || (self.stopping.is_some() && self.due_series().is_none()) {
            return false;
        }
        let due = match self.committee.open() {
            None => self.next_opening() <= self.now,
            Some(open) => {
                // The previous round was finalized while this opening was in flight, so no server will sign its header.
                let is_stale = open.header.previous.round < self.committee.previous().round;
                is_stale || self.gives_up_at(open) <= self.now
            }
        };
        due && self.missing_to_open().is_none()
    }

    /// When a leader replaces the open round: at its deadline, or after one period if it cannot reach its floor and a
    /// round over the changed client registry might. A server that has joined ends only a round that is stuck, because
    /// the header of the next one could reach the log after an aggregate, and make the outcome of every message
    /// unknown.
    pub(super) fn gives_up_at(&self, open: &OpenRound) -> Time {
        if open.header.repeat.is_some() {
            return self.gives_up_repeat_at(open);
        }
        let deadline = self.opened_at.after(self.config.round_deadline);
        let turnout = self.turnout.as_ref().filter(|turnout| turnout.header == open.digest);
        let is_hopeless = turnout.is_some_and(|turnout| {
            let lost = turnout
                .declined
                .iter()
                .map(|(_, clients)| *clients)
                .fold(turnout.absent, u32::saturating_add);
            open.clients.len().saturating_sub(lost) < open.header.min_participants
        });
        let is_folded = open.aggregate.is_some() || self.pending.is_some();
        if is_folded {
            deadline
        } else if self.newcomer && turnout.is_some() {
            self.now
        } else if self.newcomer && open.refused.is_none() {
            deadline.min(self.opened_at.after(self.config.resend))
        } else if self.newcomer {
            deadline.min(self.opened_at.after(UNANSWERED))
        } else if is_hopeless && open.clients.version() != self.committee.clients().version() {
            deadline.min(self.next_opening())
        } else {
            deadline
        }
    }

    fn is_overdue(&self) -> bool {
        self.opened_at.after(self.config.round_deadline) <= self.now
    }

    /// The first prerequisite for opening a round that this leader lacks, if any.
    pub(super) fn missing_to_open(&self) -> Option<&'static str> {
        if self.committee.log().is_none() {
            return Some("the start of the log");
        }
        if self.is_barred() {
            return Some("its end: it is barred");
        }
        if self.due_series().is_some() {
            return None;
        }
        if self.committee.aggregator().is_none() {
            return Some("an aggregator");
        }
        // The first rosters of a log must not race the registration of the voters that the first round waits for.
        let first = self.committee.opened() == Round::default();
        let gathered = if first { self.config.first_round_voters } else { 0 };
        if self.committee.voters().len() < gathered {
            return Some("the first voters");
        }
        let roster = self.next_roster();
        if roster.is_empty() || roster.len() < self.committee.roster_floor().max(gathered) {
            return Some("servers");
        }
        let floor = self.committee.participant_floor(roster.iter().map(|server| &server.peer));
        let clients = self.committee.clients();
        let Some(left_out) = self.leaves_out(clients) else {
            return Some(if self.unlisted(clients).is_empty() {
                "evidence of clients"
            } else {
                "fewer unlisted clients"
            });
        };
        let left = clients.len().saturating_sub(left_out.count_ones());
        (left < floor && self.checks.enforce(Check::ParticipantFloor)).then_some("clients")
    }

    /// The participant floor of the open round, or else that of the next roster. A server outside it does not count.
    #[must_use]
    pub fn round_floor(&self) -> u32 {
        match self.committee.open() {
            Some(open) => open.header.min_participants,
            None => self.committee.participant_floor(self.next_roster().iter().map(|server| &server.peer)),
        }
    }

    /// The next roster: all active servers except the unlinked and the late ones, as far as the roster floor allows.
    pub(super) fn next_roster(&self) -> Vec<RosterServer> {
        let all = self.committee.roster();
        let floor = self.committee.roster_floor();
        let is_linked =
            |server: &&RosterServer| server.peer == self.config.me || self.links.contains_key(&server.peer);
        // An overdue round is abandoned only by the next opening, so the servers that it awaits have no backoff yet.
        let overdue = self.committee.open().filter(|_| self.is_overdue());
        let awaited = overdue.map(|open| open.awaited().1).unwrap_or_default();
        let left = |server: &RosterServer| {
            let is_awaited = server.peer != self.config.me && awaited.contains(&server.peer);
            if is_awaited { u64::MAX } else { self.late.rounds_left(&server.peer) }
        };
        let mut linked: Vec<_> = all.iter().filter(is_linked).copied().collect();
        if linked.len() < floor {
            return all;
        }
        // If the floor needs late servers, take those with the shortest remaining backoff first.
        let mut waits: Vec<u64> = linked.iter().map(left).collect();
        waits.sort_unstable();
        let most = floor.checked_sub(1).and_then(|last| waits.get(last)).copied().unwrap_or_default();
        linked.retain(|server| left(server) <= most);
        linked
    }

    pub(super) fn attempt_open(&mut self, log: LogId, out: &mut Outbox) {
        let Some(aggregator) = self.committee.aggregator().map(|bundle| bundle.peer) else { return };
        let mut nonce = [0; 32];
        if self.checks.enforce(Check::FreshNonce) {
            self.random.fill(&mut nonce);
        }
        let mut header = match self.due_series() {
            Some(series) => self.repeat_header(series, nonce),
            None => self.first_header(log, nonce, aggregator),
        };
        if header.repeat.is_none() {
            let fresh = header.ticks().timeline;
            self.clock.ticks(self.now, fresh).write(&mut header.nonce);
        }
        self.checks.opening(&mut header);
        self.own_opening = Some(header.digest());
        out.push(Effect::Propose(Command::OpenRound(header)));
    }

    fn first_header(&self, log: LogId, nonce: [u8; 32], aggregator: PeerId) -> Header {
        let servers = self.next_roster();
        let roster = servers.iter().map(|server| &server.peer);
        let floor = self.committee.participant_floor(roster);
        let min_participants = if self.checks.enforce(Check::ParticipantFloor) { floor } else { 0 };
        Header {
            log,
            round: self.next_round(),
            nonce,
            group: self.config.committee.group,
            params: self.config.committee.params,
            previous: self.committee.previous(),
            servers,
            clients: self.committee.clients().set(),
            min_participants,
            aggregator,
            repeat: None,
        }
    }
}
