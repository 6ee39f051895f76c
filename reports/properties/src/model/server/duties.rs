//! Models what a server must get into the log: when it may start, and that it keeps retrying.

use core::time::Duration;

use zipnet_core::aggregator::STAND_BY;
use zipnet_core::machine::{self, Done, Effect, Job};
use zipnet_core::types::id::{Digest, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{AnnouncedState, Command, Header, Message};

use super::messages::Item;
use super::{PROBES, Promise, Server};
use crate::model::turn::{Broken, Condition, PAUSE_MAX, Turn, Verdict, exactly, need, obstacle, unjustified};
use crate::model::words::{refused_max, roster};

/// How long a server must stay unreachable if only other servers report it as dead.
const HEARSAY: Duration = Duration::from_secs(600);

/// How long a joining server waits for a signed round that the aggregator does not answer.
const UNANSWERED: Duration = Duration::from_secs(8);

const AT_ONCE: Time = Time(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Deed {
    StartLog,
    Open(Round),
    SignHeader(Digest),
    Aggregate(Digest),
    Partial(Digest),
    SignRecord(Digest),
    Announce(AnnouncedState),
    Testify(PeerId),
    ReportDead(PeerId),
    Carry(PeerId),
    Approve(PeerId),
    Revoke(PeerId),
    /// The refusal of a client, or with `false` its withdrawal.
    Refuse(PeerId, bool),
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
            Effect::Work(Job::Approve { bundle, .. }) => (Self::Approve(bundle.peer), true),
            Effect::Work(Job::Refuse { client, refuse, .. }) => (Self::Refuse(*client, *refuse), true),
            Effect::Propose(Command::StartLog { .. }) => (Self::StartLog, true),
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

    /// Whether the pause between its attempts doubles, up to four resend intervals.
    const fn backs_off(self) -> bool {
        matches!(self, Self::Aggregate(_) | Self::Partial(_) | Self::ReportDead(_))
    }

    const fn words(self) -> &'static str {
        match self {
            Self::StartLog => "start the log",
            Self::ReportDead(_) => "report a server as dead",
            Self::Approve(_) => "approve an aggregator",
            Self::Revoke(_) => "revoke its approval of a standby",
            Self::Refuse(_, true) => "refuse a client",
            Self::Refuse(_, false) => "withdraw the refusal of a client",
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

/// For how long after the round deadline a server may still begin its partial.
const ELECTION: Duration = Duration::from_secs(10);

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
        let (mut duties, now, resend) = (Duties::default(), turn.now, self.config.resend);
        if self.log.id.is_none() {
            let conditions =
                [(self.told.leads, "it does not lead"), (self.told.new_log.is_some(), "it founds none")];
            duties.add(&conditions, Deed::StartLog, AT_ONCE);
        } else if !self.log.retired.contains(&self.config.me) {
            self.in_rounds(&mut duties, now);
            self.as_a_member(&mut duties);
            self.for_its_operator(&mut duties, now);
        }
        // A proposal in such a step may be a job's result or a peer's proposal, and so no attempt of its own.
        let passes_on = matches!(turn.common, Some(machine::Input::Done(_)))
            || matches!(turn.received, Some((_, Message::Propose(_))));
        for (deed, decides) in self.deeds(turn) {
            let is_first = matches!(deed, Deed::SignHeader(_)) && self.log.series().is_none();
            if decides && is_first && self.own.signed_at.is_none() {
                self.own.signed_at = Some(now);
                self.pace.signs(now);
            }
            self.own.tried.insert(deed, now.after(resend * if deed.backs_off() { PAUSE_MAX } else { 1 }));
            if decides || !passes_on {
                duties.allow(deed, turn)?;
                let (from, wait) = self.own.paused.entry(deed).or_insert((now, resend));
                need(*from <= now, "repeats an attempt before its pause has ended")?;
                (*from, *wait) =
                    (now.after(*wait), if deed.backs_off() { (*wait * 2).min(resend * 4) } else { resend });
            }
        }
        // A server that is over its quota checks again at every retry, not as soon as the quota changes.
        if let Some(open) = &self.log.open
            && open.header.repeat.is_none()
            && self.own.promise == Some(Promise::Fit)
        {
            let is_unable = || self.excluded(&open.clients).is_none() || self.is_below_floor();
            if let Some(again) =
                self.awaits_evidence(now).or_else(|| is_unable().then_some(now.after(resend)))
            {
                self.own.tried.insert(Deed::SignHeader(open.digest), again);
            }
        }
        for (deed, _) in &duties.owed {
            if matches!(deed, Deed::ReportDead(_)) && self.linked_servers().is_empty() {
                self.own.tried.insert(*deed, now.after(resend * PAUSE_MAX));
            }
        }
        self.own.tried.retain(|_, again| *again > now);
        duties.owed.retain(|(deed, _)| self.can(*deed, now));
        self.own.paused.retain(|deed, _| duties.owed.iter().any(|(it, from)| it == deed && *from <= now));
        for effect in turn.effects.iter() {
            if let Effect::Propose(Command::OpenRound(header)) = effect {
                self.own.opening = Some(header.digest());
                self.judge_opening(header, now)?;
                let ticks = header.ticks();
                let is_right = header.repeat.is_some() || ticks == self.clock.ticks(now, ticks.timeline);
                need(is_right, "does not cover exactly the ticks since the last first round")?;
            }
        }
        duties.owed.into_iter().try_for_each(|(deed, from)| {
            turn.by(self.own.tried.get(&deed).map_or(from, |again| from.max(*again)), deed.words())
        })
    }

    /// The deeds of a step. For those that are messages, it notes who must get them.
    fn deeds(&mut self, turn: &Turn<'_>) -> Vec<(Deed, bool)> {
        let mut deeds =
            Vec::from_iter(turn.effects.iter().filter_map(|effect| Deed::of(effect, self.config.me)));
        // `keys` checks the registration of the next key.
        if let Some(machine::Input::Done(Done::KeyPrepared(_) | Done::NextKeyAgreed(_))) = turn.common
            && self.keys.next.is_some()
        {
            deeds.retain(|(deed, _)| *deed != Deed::Announce(AnnouncedState::Registered));
        }
        for (to, message) in &turn.sent {
            match &**message {
                Message::TestifyWanted { server } if !deeds.contains(&(Deed::ReportDead(*server), true)) => {
                    deeds.push((Deed::ReportDead(*server), true));
                    self.owe(self.linked_servers(), &[Item::DeathReport(*server)]);
                }
                Message::BundleRefused { reason: STAND_BY, last: Some(last) }
                    if self.failover.offers.get(to) == Some(last)
                        && self.log.aggregators.get(to) != Some(last) =>
                {
                    deeds.push((Deed::Revoke(*to), true));
                    self.owe([*to], &[Item::rejection(STAND_BY, Some(last))]);
                }
                _ => {}
            }
        }
        deeds
    }

    /// Makes the matching deeds due again at once, because an attempt may have been lost or can now succeed.
    pub(super) fn hurry(&mut self, is_it: fn(&Deed) -> bool) {
        self.own.tried.retain(|deed, _| !is_it(deed));
        self.own.paused.retain(|deed, _| !is_it(deed));
    }

    fn for_its_operator(&self, duties: &mut Duties, now: Time) {
        let Self { config, log, told, .. } = self;
        let votes = (log.voters.contains(&config.me), "it has no vote");
        if let Some(offer) = &told.offer {
            let is_in_use =
                log.aggregator == Some(offer.peer) && log.aggregators.get(&offer.peer) == Some(offer);
            let is_new = (!is_in_use && !log.has_approval(&config.me, offer), "the log has its approval");
            duties.add(&[votes, is_new], Deed::Approve(offer.peer), AT_ONCE);
        }
        for deed in self.failover_deeds(now) {
            duties.add(&[votes], deed, AT_ONCE);
        }
        for server in told.dead.iter().filter(|server| log.servers.contains_key(*server)) {
            duties.add(&[votes], Deed::ReportDead(*server), AT_ONCE);
        }
        let has_room = |_: &&PeerId| log.kept_out(&config.me).len() < refused_max(log.clients.len());
        let refused = told.unwanted.iter().find(|client| log.clients.get(client).is_some()).filter(has_room);
        let withdrawn = || log.refused_by(config.me).find(|client| !told.unwanted.contains(*client));
        if let Some(client) = refused.or_else(withdrawn) {
            let conditions = [
                (self.takes_part(), "it takes no part in rounds"),
                (told.caught_up, "it has not caught up"),
                (told.stop.is_none(), "it is stopping"),
                (
                    log.open.iter().all(|it| !it.unsigned.contains(&config.me)),
                    "its header signature may need the quota",
                ),
            ];
            duties.add(&conditions, Deed::Refuse(*client, refused.is_some()), AT_ONCE);
        }
    }

    fn in_rounds(&self, duties: &mut Duties, now: Time) {
        let Self { config, log, told, own, .. } = self;
        let mut next = self.clock.next_tick_at().unwrap_or(AT_ONCE);
        let last_roster = log.records.iter().last().map_or(&[][..], |kept| &kept.record.servers);
        let is_away = |pin: &PeerId| last_roster.contains(pin) && !self.within_reach().contains(pin);
        if log.open.is_none() && told.pins.iter().any(is_away) {
            next = self.clock.next_tick_at().map_or(AT_ONCE, |due| due.after(config.round_deadline));
        }
        if let Some(open) = &log.open {
            let promised = (own.promise.is_some(), "it has not accepted the header");
            let is_folded = open.aggregate.is_some();
            let is_repeat = open.header.repeat.is_some();
            let lapses_at =
                own.signed_at.map_or(Time::NEVER, |at| at.after(config.round_deadline + ELECTION));
            duties.add(
                &[
                    promised,
                    (open.unsigned.contains(&config.me), "the log does not lack its signature"),
                    (told.stop.is_none() || is_repeat || self.has_signed(), "it is stopping"),
                ],
                Deed::SignHeader(open.digest),
                if is_repeat || own.signed_at.is_some() { AT_ONCE } else { self.pace.earliest() },
            );
            duties.add(
                &[
                    promised,
                    (is_folded, "the log has no aggregate"),
                    (
                        now < lapses_at || own.promise >= Some(Promise::Unblinding),
                        "it has signed too long ago",
                    ),
                    (self.has_enough_counted(), "too few of the participants count"),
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
            let (since, deadline) = (self.round_began(), self.round_deadline());
            let is_hopeless = self.turnout().is_some_and(|turnout| {
                let declined: u64 = turnout.declined.iter().map(|(_, clients)| u64::from(*clients)).sum();
                let left = u64::from(open.clients.len()).saturating_sub(declined + u64::from(turnout.absent));
                if is_repeat {
                    turnout.absent > 0 || !turnout.declined.is_empty()
                } else {
                    left < open.header.min_participants.into()
                        && open.clients.version() != log.clients.version()
                }
            }) && !is_folded
                && told.aggregate.is_none();
            next = match (is_outdated, is_hopeless) {
                (true, _) => AT_ONCE,
                (false, true) => next.min(deadline),
                (false, false) => deadline,
            };
            // A server that joins ends only a round that is stuck.
            if own.newcomer && !is_repeat && !is_folded && told.aggregate.is_none() {
                if self.turnout().is_some() {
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
    pub(super) fn has_signed(&self) -> bool {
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

    /// Whether the server has everything that a deed requires.
    fn can(&self, deed: Deed, now: Time) -> bool {
        let Self { config, log, own, .. } = self;
        match deed {
            Deed::Open(_) if self.is_repeat_due(now) => true,
            Deed::Open(round) => {
                let (roster, voters) =
                    (self.next_roster(now), if round.0 > 1 { 0 } else { config.first_round_voters });
                let floor = log.participant_floor(&roster) as usize;
                log.aggregator.is_some()
                    && log.voters.len() >= voters
                    && roster.len() >= log.roster_floor().max(voters)
                    && self
                        .excluded(&log.clients)
                        .is_some_and(|out| log.clients.len() as usize - out.len() >= floor)
            }
            Deed::Partial(_) => own.promise != Some(Promise::Unblinding),
            _ => true,
        }
    }

    fn judge_opening(&self, header: &Header, now: Time) -> Verdict {
        let allowed = self.log.allows(&self.config.committee, &Command::OpenRound(header.clone()));
        allowed.map_err(|why| Broken::from(format!("proposes a header that is invalid: {}", why.name())))?;
        let roster = roster(header);
        need(
            (header.previous.round, header.previous.record) == self.log.previous(),
            "proposes a header with a stale previous round or record",
        )?;
        need(
            self.log.state.is_none_or(|state| state == header.previous.state),
            "proposes a header with a wrong state digest",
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
            roster == self.next_roster(now),
            "omits a server without a reason, or lists one that is late or unreachable",
        )?;
        need(
            self.can(Deed::Open(header.round), now),
            "opens a round without enough voters, servers or admitted clients",
        )
    }
}
