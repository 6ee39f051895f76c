//! Models what a server must get into the log: when it may start, and that it keeps retrying.

use core::time::Duration;

use zipnet_core::machine::{Effect, Job};
use zipnet_core::types::id::{Digest, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{AnnouncedState, Command, Header};

use super::{PROBES, Promise, Server};
use crate::model::turn::{Condition, PAUSE_MAX, Turn, Verdict, exactly, need, obstacle, unjustified};
use crate::model::words::roster;

/// How long a server must stay unreachable if only other servers report it as dead.
const HEARSAY: Duration = Duration::from_secs(600);

/// How long a joining server waits for a signed round that the aggregator does not answer.
const UNANSWERED: Duration = Duration::from_secs(8);

const AT_ONCE: Time = Time(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Deed {
    Open(Round),
    SignHeader(Digest),
    Aggregate(Digest),
    Partial(Digest),
    SignRecord(Digest),
    Announce(AnnouncedState),
    Testify(PeerId),
    Carry(PeerId),
}

impl Deed {
    /// The deed that an effect attempts, and whether the server decides on it here rather than passing it on.
    fn of(effect: &Effect, me: PeerId) -> Option<(Self, bool)> {
        Some(match effect {
            Effect::Work(Job::SignHeader { header, .. }) => (Self::SignHeader(*header), true),
            Effect::Work(Job::MakePartial { header, .. }) => (Self::Partial(header.digest()), true),
            Effect::Work(Job::SignRecord { record, .. }) => (Self::SignRecord(*record), true),
            Effect::Work(Job::MakeBundle { .. }) => (Self::Announce(AnnouncedState::Registered), true),
            Effect::Work(Job::Announce { standing, .. }) => (Self::Announce(*standing), true),
            Effect::Work(Job::Testify { server, .. }) => (Self::Testify(*server), true),
            Effect::Propose(Command::OpenRound(header)) => (Self::Open(header.round), true),
            Effect::Propose(Command::SignHeader(one)) if one.server == me => {
                (Self::SignHeader(one.header), false)
            }
            Effect::Propose(Command::SubmitPartial(one)) if one.server == me => {
                (Self::Partial(one.header), false)
            }
            Effect::Propose(Command::SubmitAggregate(one)) => (Self::Aggregate(one.header), false),
            Effect::Propose(Command::DepartServer(said) | Command::RetireServer(said)) => {
                (Self::Carry(said.server), false)
            }
            _ => return None,
        })
    }

    const fn words(self) -> &'static str {
        match self {
            Self::Open(_) => "open a round",
            Self::SignHeader(_) => "sign a header",
            Self::Aggregate(_) => "propose the aggregate",
            Self::Partial(_) => "give its partial",
            Self::SignRecord(_) => "sign a record",
            Self::Announce(AnnouncedState::Registered) => "register",
            Self::Announce(AnnouncedState::Departed) => "depart",
            Self::Announce(AnnouncedState::Leaving) => "announce its retirement",
            Self::Testify(_) => "vote that a server is dead",
            Self::Carry(_) => "propose another server's final announcement",
        }
    }
}

/// What a server owes and from when, and why it does not owe the rest.
#[derive(Debug, Default)]
struct Duties {
    owed: Vec<(Deed, Time)>,
    barred: Vec<(Deed, &'static str)>,
}

impl Duties {
    fn add(&mut self, conditions: &[Condition], deed: Deed, from: Time) {
        match obstacle(conditions) {
            Some(why) => self.barred.push((deed, why)),
            None => self.owed.push((deed, from)),
        }
    }

    #[track_caller]
    fn allow(&self, deed: Deed, turn: &Turn<'_>) -> Verdict {
        if let Some(from) = self.owed.iter().filter(|(it, _)| *it == deed).map(|(_, from)| *from).min() {
            return turn.at(from, true, deed.words());
        }
        let why = self.barred.iter().find(|(it, _)| *it == deed).map(|(_, why)| *why);
        Err(unjustified(deed.words(), why.unwrap_or("the log does not await that from it")))
    }
}

impl Server {
    pub(super) fn judge_deeds(&mut self, turn: &Turn<'_>) -> Verdict {
        let mut duties = Duties::default();
        if self.log.id.is_some() && !self.log.retired.contains(&self.config.me) {
            self.in_rounds(&mut duties, turn.now);
            self.as_a_member(&mut duties);
        }
        for effect in turn.effects.iter() {
            let Some((deed, decides)) = Deed::of(effect, self.config.me) else { continue };
            if decides {
                duties.allow(deed, turn)?;
            }
            self.own.tried.insert(deed, turn.now.after(self.config.resend * PAUSE_MAX));
            if let Effect::Propose(Command::OpenRound(header)) = effect {
                self.judge_opening(header, turn.now)?;
            }
        }
        // A server that is over its quota checks again at every retry, not as soon as the quota changes.
        if let Some(open) = &self.log.open
            && open.header.repeat.is_none()
            && self.own.promise == Some(Promise::Fit)
            && self.unlisted(&open.clients).is_none()
        {
            self.own
                .tried
                .insert(Deed::SignHeader(open.digest), turn.now.after(self.config.resend * PAUSE_MAX));
        }
        self.own.tried.retain(|_, again| *again > turn.now);
        duties.owed.into_iter().filter(|(deed, _)| self.can(*deed, turn.now)).try_for_each(|(deed, from)| {
            turn.by(self.own.tried.get(&deed).map_or(from, |again| from.max(*again)), deed.words())
        })
    }

    fn in_rounds(&self, duties: &mut Duties, now: Time) {
        let Self { config, log, told, own, .. } = self;
        let mut next = own.opened_at.map_or(AT_ONCE, |last| last.after(config.round_period));
        if let Some(open) = &log.open {
            let promised = (own.promise.is_some(), "it has not accepted the header");
            let is_folded = open.aggregate.is_some();
            let is_repeat = open.header.repeat.is_some();
            duties.add(
                &[
                    promised,
                    (open.unsigned.contains(&config.me), "the log does not lack its signature"),
                    (told.stop.is_none() || is_repeat || self.has_signed(), "it is stopping"),
                ],
                Deed::SignHeader(open.digest),
                AT_ONCE,
            );
            duties.add(
                &[
                    promised,
                    (is_folded, "the log has no aggregate"),
                    (open.blinding.contains(&config.me), "the log does not lack its partial"),
                ],
                Deed::Partial(open.digest),
                AT_ONCE,
            );
            if let Some(since) = told.aggregate {
                duties.add(
                    &[(!is_folded, "the log has one")],
                    Deed::Aggregate(open.digest),
                    if told.leads { since } else { since.after(config.resend) },
                );
            }
            let is_outdated = open.header.previous.round < log.previous().0;
            let since = own.opened_at.unwrap_or_default().max(own.elected_at);
            let is_hopeless = told.hopeless == Some(open.digest)
                && !is_folded
                && told.aggregate.is_none()
                && (is_repeat || open.clients.version() != log.clients.version());
            let deadline =
                if is_repeat { self.series_deadline() } else { since.after(config.round_deadline) };
            next = match (is_outdated, is_hopeless) {
                (true, _) => AT_ONCE,
                (false, true) => next.min(deadline),
                (false, false) => deadline,
            };
            // A server that joins ends only a round that is stuck.
            if own.newcomer && !is_repeat && !is_folded && told.aggregate.is_none() {
                if told.lacking == Some(open.digest) {
                    next = AT_ONCE;
                } else if !open.unsigned.is_empty() {
                    next = next.min(since.after(config.resend));
                } else {
                    next = next.min(since.after(UNANSWERED));
                }
            }
        }
        let (leads, opening) = ((told.leads, "it does not lead"), Deed::Open(log.opened.next()));
        duties.add(&[leads, (told.stop.is_none(), "it is stopping")], opening, next);
        duties.add(&[leads, (self.is_repeat_due(now), "no repeat is due")], opening, AT_ONCE);
        for kept in log.records.iter().filter(|kept| kept.unsigned.contains(&config.me)) {
            let has_seen_it = own.followed.is_some_and(|followed| kept.record.round > followed);
            let conditions =
                [(has_seen_it, "it has not followed that round"), (self.takes_part(), "it has departed")];
            duties.add(&conditions, Deed::SignRecord(kept.digest), AT_ONCE);
        }
    }

    fn as_a_member(&self, duties: &mut Duties) {
        let Self { config, log, told, .. } = self;
        let (votes, leaves) =
            (log.voters.contains(&config.me), self.standing() == Some(AnnouncedState::Leaving));
        let (caught_up, lacks_key) =
            ((told.caught_up, "it has not caught up"), (!self.is_registered(), "its key is registered"));
        duties.add(
            &[
                (votes, "it has no vote"),
                caught_up,
                lacks_key,
                (!leaves, "it has announced its retirement"),
                (told.stop.is_none(), "it is stopping"),
            ],
            Deed::Announce(AnnouncedState::Registered),
            AT_ONCE,
        );
        let departure = Deed::Announce(AnnouncedState::Departed);
        let retires = [
            (told.retire, "its operator has not asked for that"),
            (self.standing() == Some(AnnouncedState::Registered), "it is not registered"),
        ];
        duties.add(&retires, Deed::Announce(AnnouncedState::Leaving), AT_ONCE);
        if let Some(since) = told.stop {
            let conditions = [
                (self.takes_part(), "it takes no part in rounds"),
                (obstacle(&retires).is_some(), "it must announce its retirement first"),
            ];
            duties.add(&conditions, departure, self.needed_until().min(since.after(config.partial_budget)));
        }
        duties.add(&[(leaves, "it neither stops nor retires"), caught_up, lacks_key], departure, AT_ONCE);
        for (peer, member) in log.servers.iter().filter(|(peer, _)| **peer != config.me) {
            let (is_away, standing) = (!told.links.contains_key(peer), member.said.standing);
            let is_entrusted = (told.entrusted.contains_key(peer), "that server has left none with it");
            duties.add(&[(is_away, "that server is linked"), is_entrusted], Deed::Carry(*peer), AT_ONCE);
            let (votes, is_new) =
                ((votes, "it has no vote"), (!member.witnesses.contains(&config.me), "it has already voted"));
            let is_silent =
                told.failures.get(peer) >= Some(&PROBES) || is_away && standing == AnnouncedState::Departed;
            let has_left =
                standing == AnnouncedState::Leaving && (is_away && is_silent || !log.voters.contains(peer));
            let is_gone = (has_left || is_silent, "that server may still answer");
            let is_dead =
                (has_left || told.dead.contains(peer), "its operator has not declared that server dead");
            duties.add(&[votes, is_new, is_gone, is_dead], Deed::Testify(*peer), AT_ONCE);
            if let Some(since) = told.reported.get(peer) {
                let conditions = [votes, is_new, (is_silent, "that server may still answer")];
                duties.add(&conditions, Deed::Testify(*peer), since.after(HEARSAY));
            }
        }
    }

    /// Whether it has begun to sign the open round's header, and can keep that promise.
    fn has_signed(&self) -> bool {
        self.own.promise.is_some()
            && self.log.open.as_ref().is_some_and(|open| self.own.signed == Some(open.digest))
    }

    /// Until when its departure could cost a round or the confirmation of a record.
    fn needed_until(&self) -> Time {
        let Self { config, log, own, .. } = self;
        let has_seen = |round| own.followed.is_some_and(|followed| round > followed);
        let owes_signature =
            log.records.iter().any(|kept| kept.unsigned.contains(&config.me) && has_seen(kept.record.round));
        if self.has_signed() || self.is_in_series() || owes_signature {
            Time::NEVER
        } else if log.records.back().is_some_and(|kept| !kept.unsigned.is_empty()) {
            own.finalized_at.after(config.resend)
        } else {
            AT_ONCE
        }
    }

    /// Whether the server certainly has everything that a deed requires.
    fn can(&self, deed: Deed, now: Time) -> bool {
        let Self { config, log, told, own, .. } = self;
        match deed {
            Deed::Open(_) if self.is_repeat_due(now) => true,
            Deed::Open(round) => {
                let Some(unlisted) = self.unlisted(&log.clients) else { return false };
                let clients = (log.clients.len() as usize).saturating_sub(told.unwanted.len() + unlisted);
                !config.gates_clients
                    && log.aggregator.is_some()
                    && log.present().count() >= log.roster_floor()
                    && clients >= log.participant_floor(log.present().map(|bundle| &bundle.peer)) as usize
                    && (round.0 > 1
                        || self.within_reach().len().min(log.voters.len()) >= config.first_round_voters)
            }
            Deed::SignHeader(_) => {
                !config.gates_clients || own.promise > Some(Promise::Fit) || log.series().is_some()
            }
            Deed::Partial(_) => own.promise != Some(Promise::Unblinding),
            _ => true,
        }
    }

    fn judge_opening(&self, header: &Header, now: Time) -> Verdict {
        let allowed = self.log.allows(&self.config.committee, &Command::OpenRound(header.clone()));
        allowed.map_err(|why| why.after("proposes a header, although"))?;
        let (roster, near) = (roster(header), self.within_reach());
        need(
            (header.previous.round, header.previous.record) == self.log.previous(),
            "proposes a header with a stale previous round or record",
        )?;
        exactly(
            &[(self.is_repeat_due(now), "no series continues")],
            header.repeat.is_some(),
            "open a repeat",
        )?;
        if header.repeat.is_some() {
            return Ok(());
        }
        need(
            header.min_participants == self.log.participant_floor(&roster),
            "proposes a participant floor that does not match those of its servers",
        )?;
        need(
            header.round.0 > 1 || roster.len() >= self.config.first_round_voters,
            "opens the first round too early",
        )?;
        let listed =
            self.unlisted(&self.log.clients).map(|unlisted| header.clients.count as usize - unlisted);
        need(
            self.told.allowed.is_none() || listed >= Some(header.min_participants as usize),
            "opens a round although too many clients are not on its allow-list",
        )?;
        let is_late = |server| self.own.late.contains(server) || self.awaited().contains(server);
        need(
            near.iter().all(|server| roster.contains(server) || is_late(server)),
            "omits a server without a reason",
        )?;
        let is_near =
            near.len() < self.log.roster_floor() || roster.iter().all(|server| near.contains(server));
        need(is_near, "lists a server that is unreachable and not needed")
    }

    pub(super) fn within_reach(&self) -> Vec<PeerId> {
        let present = self.log.present().map(|bundle| bundle.peer);
        present.filter(|peer| *peer == self.config.me || self.told.links.contains_key(peer)).collect()
    }
}
