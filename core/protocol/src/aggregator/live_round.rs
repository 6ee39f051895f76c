//! The fold of one live round: its envelopes, its turnout, and its aggregate on the way into the log.

mod attendance;
mod sums;

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use core::time::Duration;

use super::fold_timer::{FoldTimer, fold_deadline_at};
use super::participants::Participants;
use super::{TURNOUT_PACE, Waiting};
use crate::checks::{Check, Checks};
use crate::layout::fold::Fold;
use crate::layout::params::RoundParams;
use crate::machine::retry::Retry;
use crate::machine::{Deadline, Effect, Job, Outbox, Report};
use crate::signatures::signed::is_majority;
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Aggregate, Envelope, Header, LiveHeader, Message, Turnout};
use crate::wire::registry::ClientRegistry;
use crate::wire::{self, ShownHeader};

#[derive(Debug)]
pub(crate) struct LiveRound {
    header: Header,
    /// The header with its signatures, encoded for clients.
    shown: ShownHeader,
    digest: Digest,
    /// The clients that may not take part. In a repeat: all but the participants of the first round.
    refused: Bitmap,
    /// How many clients may take part.
    eligible: usize,
    /// The minimum number of participants.
    floor: u32,
    /// When the header arrived.
    since: Time,
    /// When the fold ends, if it has reached the participant floor.
    timer: FoldTimer,
    /// The registry as the header pins it, once known.
    clients: Option<ClientRegistry>,
    participants: Participants,
    /// What [`Self::last_attempt`] was for the previous round.
    earlier_attempt: Option<(ClientRegistry, Bitmap)>,
    /// The turnout that was last sent to the servers.
    told: Option<Turnout>,
    /// The previous round's turnout if its fold never ended, then this round's last turnout below the floor.
    lacked: Option<Turnout>,
    /// When the turnout is sent next. Never, once the participant floor is reached.
    tell_at: Time,
    stage: Stage,
}

/// The round's progress.
#[derive(Clone, Debug)]
enum Stage {
    Folding(Fold),
    Signing,
    Forwarding { since: Time, message: Arc<[u8]>, retry: Retry, applied: BTreeSet<PeerId> },
    Over,
}

impl LiveRound {
    /// Starts the fold under a verified header, in place of the `previous` round.
    pub(crate) fn new(
        live: LiveHeader,
        digest: Digest,
        refused: Bitmap,
        previous: Option<&Self>,
        now: Time,
        fold_deadline: Option<Duration>,
    ) -> Self {
        let (shown, header) = (ShownHeader::new(&live), live.header);
        // Only a first header names the period.
        let inherited = previous.filter(|_| header.repeat.is_some()).map(|it| it.timer.fold_deadline());
        let fold_deadline =
            fold_deadline.or(inherited).unwrap_or_else(|| fold_deadline_at(header.ticks().period()));
        let mut timer = FoldTimer::new(now, fold_deadline);
        if let Some(previous) = previous {
            timer.follow(&previous.timer, header.previous.round >= previous.header.round);
        }
        Self {
            shown,
            digest,
            eligible: index(header.clients.count.saturating_sub(refused.count_ones())),
            refused,
            floor: header.min_participants,
            since: now,
            timer,
            clients: None,
            participants: Participants::new(header.clients.count),
            earlier_attempt: previous
                .and_then(Self::last_attempt)
                .map(|(clients, folded)| (clients.clone(), folded.clone())),
            told: None,
            lacked: previous
                .filter(|previous| previous.is_folding())
                .and_then(|previous| previous.told.clone()),
            tell_at: now.after(fold_deadline),
            stage: Stage::Folding(Fold::new(header.params.vector_bytes())),
            header,
        }
    }

    pub(crate) fn header(&self) -> &Header {
        &self.header
    }

    pub(crate) fn digest(&self) -> Digest {
        self.digest
    }

    pub(crate) fn participants(&self) -> &Participants {
        &self.participants
    }

    pub(crate) fn eligible(&self) -> usize {
        self.eligible
    }

    fn is_folding(&self) -> bool {
        matches!(self.stage, Stage::Folding(_))
    }

    pub(crate) fn is_pinned(&self) -> bool {
        self.clients.is_some()
    }

    /// Supplies the registry that the header pins. Until then, no envelope is accepted.
    pub(crate) fn pin(&mut self, clients: ClientRegistry) {
        self.clients = Some(clients);
    }

    /// Makes a repeat wait for exactly the participants of the previous round of its series. If this process has not
    /// folded that round, the repeat takes no envelope, and its turnout counts every client as absent.
    pub(crate) fn continue_series(&mut self, previous: Option<Self>, checks: &impl Checks) {
        let first = |round: &Self| round.header.repeat.map_or(round.digest, |repeat| repeat.first);
        let previous = previous.filter(|previous| {
            first(previous) == first(self)
                && previous.header.clients == self.header.clients
                && !previous.is_folding()
        });
        let Some(Self { clients: Some(clients), participants, .. }) = previous else {
            (self.clients, self.eligible) = (Some(ClientRegistry::default()), 0);
            return;
        };
        if checks.enforce(Check::RepeatClients) {
            let folded = participants.bitmap();
            (0..folded.len()).filter(|place| !folded.get(*place)).for_each(|place| self.refused.set(place));
            (self.eligible, self.floor) = (participants.count(), folded.count_ones());
        }
        self.clients = Some(clients);
    }

    /// Whether it is a repeat of a round that this process has not folded.
    fn is_orphan(&self) -> bool {
        self.header.repeat.is_some() && self.eligible == 0
    }

    /// Sends a client the header with its place, unless the fold is over.
    pub(crate) fn show(&self, client: PeerId, out: &mut Outbox) {
        if let (Stage::Folding(_), Some(clients)) = (&self.stage, &self.clients)
            && !self.is_orphan()
        {
            out.push(Effect::Send { to: client, bytes: self.shown.to(clients.proof(&client).as_ref()) });
        }
    }

    /// Folds an envelope. Its signature is not checked, because the link authenticates the sender.
    pub(crate) fn add(
        &mut self,
        from: PeerId,
        envelope: &Envelope<&[u8]>,
        checks: &impl Checks,
    ) -> Result<(), Refused> {
        let header = &self.header;
        if envelope.log != header.log {
            return Err(Refused::WrongLog);
        }
        if envelope.round != header.round {
            return Err(Refused::WrongRound);
        }
        if envelope.header != self.digest {
            return Err(Refused::WrongHeader);
        }
        let Some(clients) = &self.clients else { return Err(Refused::WrongRegistry) };
        let Some(place) = clients.index_of(&from) else { return Err(Refused::NotInRegistry) };
        if clients.at(place).is_none_or(|(_, bundle)| bundle.epoch != envelope.epoch) {
            return Err(Refused::StaleEpoch);
        }
        if self.refused.get(place) {
            return Err(Refused::RefusedClient);
        }
        if envelope.body.len() != header.params.vector_bytes() {
            return Err(Refused::WrongLength);
        }
        if self.participants.bitmap().get(place) && checks.enforce(Check::FoldOnce) {
            return if self.participants.is_resend(place, &from, envelope, checks) {
                Ok(())
            } else {
                Err(Refused::Equivocation)
            };
        }
        let Stage::Folding(fold) = &mut self.stage else { return Err(Refused::AggregateIn) };
        if fold.add(envelope.body).is_err() {
            return Err(Refused::WrongLength);
        }
        self.participants.insert(place, envelope.signature);
        Ok(())
    }

    /// Records why a client has declined the round.
    pub(crate) fn decline(&mut self, client: &PeerId, reason: Refused) {
        let place = self.place_of(client);
        // A repeat does not depend on clients outside its series.
        if let Some(place) = place.filter(|place| self.header.repeat.is_none() || !self.refused.get(*place)) {
            self.participants.decline(place, reason, !self.refused.get(place));
        }
    }

    /// See [`Aggregator::turnout`](super::Aggregator::turnout).
    pub(crate) fn turnout(&self, is_linked: impl Fn(&PeerId) -> bool) -> Option<Turnout> {
        match &self.stage {
            Stage::Folding(_) if self.told.is_some() && self.tell_at == Time::NEVER => self.told.clone(),
            Stage::Folding(_) if self.told.is_some() => self.count_turnout(is_linked),
            Stage::Folding(_) | Stage::Signing | Stage::Forwarding { .. } => self.lacked.clone(),
            Stage::Over => None,
        }
    }

    fn count_turnout(&self, is_linked: impl Fn(&PeerId) -> bool) -> Option<Turnout> {
        let folded = self.participants.bitmap();
        let is_absent = |(place, peer): &(u32, &PeerId)| {
            !is_linked(peer) && !folded.get(*place) && !self.refused.get(*place)
        };
        let absent = (0..).zip(self.clients.as_ref()?.iter().map(|(peer, _)| peer)).filter(is_absent).count();
        Some(Turnout {
            round: self.header.round,
            header: self.digest,
            envelopes: folded.count_ones(),
            absent: if self.is_orphan() {
                self.header.clients.count
            } else {
                absent.try_into().unwrap_or(u32::MAX)
            },
            declined: self.participants.declines(),
        })
    }

    /// The turnout to send to the servers now, if the fold is late. It tells them that the round waits for clients and
    /// not for the aggregator.
    pub(crate) fn due_turnout(
        &mut self,
        now: Time,
        resend: Duration,
        is_linked: impl Fn(&PeerId) -> bool,
        out: &mut Outbox,
    ) -> Option<Turnout> {
        if !self.is_folding() || now < self.tell_at {
            return None;
        }
        self.tell_at = now.after(resend.saturating_mul(TURNOUT_PACE));
        let turnout = self.count_turnout(is_linked)?;
        if self.told.as_ref() != Some(&turnout) {
            self.told = Some(turnout.clone());
            out.report(Report::TurnoutLow { floor: self.floor, turnout: turnout.clone() });
        }
        Some(turnout)
    }

    /// Whether the participant floor is reached. Called after every envelope, so it counts no bits.
    fn has_enough(&self, checks: &impl Checks) -> bool {
        let floor = if checks.enforce(Check::ParticipantFloor) { self.floor } else { 0 };
        self.participants.count() >= index(floor.max(1))
    }

    /// Ends the fold if enough clients are in, once all others have declined or its time is up. If declines put the floor
    /// out of reach, the servers are told at once.
    pub(crate) fn finish(&mut self, now: Time, checks: &impl Checks, out: &mut Outbox) {
        if !self.is_folding() {
            return;
        }
        let count = self.participants.count();
        let lost = if checks.enforce(Check::DeclinesEndFold) { self.participants.lost() } else { 0 };
        let expected = self.eligible.saturating_sub(lost);
        if !self.has_enough(checks) {
            if lost > 0 && expected < index(self.floor) && self.told.is_none() {
                self.tell_at = self.tell_at.min(now);
            }
            return;
        }
        self.tell_at = Time::NEVER;
        self.timer.update(now, count, self.eligible);
        if (count == expected || self.timer.ends_at() <= now)
            && let Stage::Folding(fold) = &mut self.stage
        {
            let participants = self.participants.bitmap().clone();
            assert!(
                index(participants.count_ones()) == count,
                "round {} has {} participants, but evidence for {count}",
                self.header.round,
                participants.count_ones()
            );
            assert!(
                participants.is_disjoint(&self.refused),
                "a refused client is folded in round {}",
                self.header.round
            );
            let body = core::mem::replace(fold, Fold::new(0)).into_body();
            self.stage = Stage::Signing;
            self.lacked = self.told.take();
            let Header { log, round, .. } = self.header;
            out.push(Effect::Work(Job::SignAggregate {
                log,
                round,
                header: self.digest,
                participants,
                body,
            }));
        }
    }

    /// Takes the signed aggregate from the keyring.
    pub(crate) fn signed(&mut self, aggregate: Aggregate, now: Time, out: &mut Outbox) {
        if matches!(self.stage, Stage::Signing) {
            let (round, participants) = (aggregate.round, aggregate.participants.count_ones());
            let (message, retry) = (wire::encode(&Message::Aggregate(aggregate)), Retry::at(now));
            self.stage = Stage::Forwarding { since: now, message, retry, applied: BTreeSet::new() };
            out.report(Report::AggregateForwarded { round, participants });
        }
    }

    /// The encoded aggregate, from when it is signed until a majority has applied it.
    pub(crate) fn unapplied_aggregate(&self) -> Option<&Arc<[u8]>> {
        if let Stage::Forwarding { message, .. } = &self.stage { Some(message) } else { None }
    }

    /// Sends the aggregate, with backoff, to those of `servers` that have not applied it.
    pub(crate) fn forward<'a>(
        &mut self,
        now: Time,
        resend: Duration,
        servers: impl Iterator<Item = &'a PeerId>,
        out: &mut Outbox,
    ) {
        if let Stage::Forwarding { message, retry, applied, .. } = &mut self.stage
            && retry.due <= now
        {
            retry.back_off(now, resend);
            for server in servers.filter(|server| !applied.contains(*server)) {
                out.push(Effect::Send { to: *server, bytes: Arc::clone(message) });
            }
        }
    }

    /// Records that a server has applied the aggregate. The round ends here once a majority of the roster has.
    pub(crate) fn applied_by(&mut self, server: PeerId, round: Round) {
        if let Stage::Forwarding { applied, .. } = &mut self.stage
            && round == self.header.round
        {
            applied.insert(server);
            let confirmed = self.header.roster().filter(|server| applied.contains(server)).count();
            if is_majority(confirmed, self.header.servers.len()) {
                self.end();
            }
        }
    }

    pub(crate) fn end(&mut self) {
        self.stage = Stage::Over;
    }

    pub(crate) fn waiting(&self) -> Option<Waiting<'_>> {
        let header = &self.header;
        let (since, missing) = match &self.stage {
            Stage::Folding(_) | Stage::Signing => (self.since, None),
            Stage::Forwarding { since, applied, .. } => {
                let roster = header.roster();
                (*since, Some(roster.filter(|server| !applied.contains(server)).collect()))
            }
            Stage::Over => return None,
        };
        Some(Waiting { header, since, missing })
    }

    /// The earlier of `deadline` and this round's next timer.
    pub(crate) fn deadline(&self, deadline: Deadline, now: Time, checks: &impl Checks) -> Deadline {
        let missing = || (!self.has_enough(checks)).then_some("more envelopes");
        match &self.stage {
            Stage::Folding(_) => deadline
                .or_from(now, self.timer.ends_at(), "the fold deadline", missing)
                .or(self.tell_at, "the turnout of the round"),
            Stage::Forwarding { retry, .. } => deadline.or(retry.due, "the aggregate in the log"),
            Stage::Signing | Stage::Over => deadline,
        }
    }

    pub(crate) fn check(&self) {
        assert!(
            self.participants.count() <= self.eligible,
            "round {} has {} participants, but only {} eligible clients",
            self.header.round,
            self.participants.count(),
            self.eligible
        );
    }

    pub(crate) fn check_state(&self, params: RoundParams) {
        let (header, folded) = (&self.header, self.participants.bitmap());
        assert_eq!(header.params, params, "round {} is folded with different round parameters", header.round);
        self.participants.check_state();
        assert!(folded.is_disjoint(&self.refused), "a refused client is folded in round {}", header.round);
        if header.repeat.is_none() {
            let admitted = header.clients.count.saturating_sub(self.refused.count_ones());
            assert_eq!(
                self.eligible,
                index(admitted),
                "the eligible clients of round {} are miscounted",
                header.round
            );
        }
        if let Some(clients) = self.clients.as_ref().filter(|clients| !clients.is_empty()) {
            assert_eq!(
                clients.set().root,
                header.clients.root,
                "the registry of round {} differs from the one in its header",
                header.round
            );
        }
    }

    #[cfg(test)]
    pub(crate) fn parts_mut(&mut self) -> (&mut Header, &mut Participants) {
        (&mut self.header, &mut self.participants)
    }
}
