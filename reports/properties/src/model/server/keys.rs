//! Models a server's round keys and its floor: when it prepares, registers, activates and wipes a key, and when a leader
//! holds a registration.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::crypto::pad::PadParty;
use zipnet_core::machine::{Done, Effect, Input, Job};
use zipnet_core::types::id::{Digest, Epoch, PeerId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{AnnouncedState, Bundle, Command};

use super::Server;
use crate::anonymity::allowed_absences;
use crate::model::turn::{Turn, Verdict, exactly, need};
use crate::model::words::roster;

#[derive(Debug, Default)]
pub(super) struct Keys {
    /// When the current key's lifetime ends. `None` before the first key.
    due: Option<Time>,
    pub(super) next: Option<Next>,
    /// The highest epoch that it has prepared a key for.
    prepared: Epoch,
    /// The floor that it has last given to its keyring.
    floor: Option<u32>,
    /// When it last saw a round end, or heard of an election.
    pub(super) idle_since: Time,
    /// As the leader: the servers whose last proposal was a partial, with its header, and those whose
    /// registration it holds.
    pub(super) after_partial: BTreeMap<PeerId, Digest>,
    held: BTreeSet<PeerId>,
    /// In the present step it proposes its own held registration.
    releases_own: bool,
}

#[derive(Debug)]
pub(super) struct Next {
    made: Time,
    bundle: Option<Bundle>,
    is_agreed: bool,
    is_signed: bool,
    resend_at: Time,
}

impl Keys {
    /// Notes a signed registration. Returns whether it is that of the next key.
    pub(super) fn signed(&mut self, epoch: Epoch) -> bool {
        self.next.as_mut().filter(|_| epoch == self.prepared).map(|next| next.is_signed = true).is_some()
    }

    pub(super) fn forget_held(&mut self) {
        self.after_partial.clear();
        self.held.clear();
    }
}

impl Server {
    /// The fewest participants that a first round's header must demand.
    pub(super) fn floor(&self) -> u32 {
        let listed = self.told.allowed.as_ref().map_or(0, BTreeSet::len);
        let absent = self.config.max_absent.map_or(listed, |setting| allowed_absences(setting, listed));
        u32::try_from(listed.saturating_sub(absent)).unwrap_or(u32::MAX).max(self.config.floors.participants)
    }

    /// Whether the open round is a first round that demands less than its floor.
    pub(super) fn is_below_floor(&self) -> bool {
        let mut first = self.log.open.iter().filter(|open| open.header.repeat.is_none());
        first.any(|open| open.header.min_participants < self.floor())
    }

    /// Whether the open round's aggregate meets its floor without pending clients.
    pub(super) fn has_enough_counted(&self) -> bool {
        let (Some(open), Some((counted, floor))) = (&self.log.open, &self.own.required) else { return true };
        let places = open.aggregate.iter().flat_map(|(_, participants)| participants.iter_ones());
        let participants = places.filter_map(|place| open.clients.at(place));
        participants.filter(|(client, _)| counted.contains(client)).count() >= *floor as usize
    }

    /// Takes a key that replaces all others. The first one lives between half and all of the lifetime.
    pub(super) fn take_key(&mut self, bundle: &Bundle, now: Time) {
        let lifetime = self.config.rekey_after;
        let cut = if self.keys.due.is_none() { bundle.round_key.0[0].into() } else { 0 };
        self.keys.due = Some(now.after(lifetime.saturating_sub(lifetime / 512 * cut)));
        self.own.agreed.clear();
        (self.own.key, self.own.has_boot_key) = (Some((bundle.clone(), now)), bundle.boot.is_some());
    }

    pub(super) fn take_next_key(&mut self, bundle: &Bundle, turn: &Turn<'_>) -> Verdict {
        if let Some(next) = self.keys.next.as_mut().filter(|_| bundle.epoch == self.keys.prepared) {
            next.bundle = Some(bundle.clone());
        }
        self.judge_announcement(bundle.epoch, self.log.clients.is_empty(), turn)
    }

    /// It signs the registration of its next key once, as soon as that key `is_agreed` with the clients.
    pub(super) fn judge_announcement(&mut self, key: Epoch, is_agreed: bool, turn: &Turn<'_>) -> Verdict {
        let next = self.keys.next.as_mut().filter(|next| key == self.keys.prepared && !next.is_agreed);
        let conditions = [
            (next.map(|next| next.is_agreed = is_agreed).is_some(), "it has wiped that key or signed for it"),
            (is_agreed, "the next partial would have to wait for the key agreements"),
            (self.standing().is_some(), "it is not a member"),
        ];
        let signs = turn.jobs().any(|job| {
            matches!(job, Job::Announce { epoch, standing: AnnouncedState::Registered, .. } if *epoch == key)
        });
        exactly(&conditions, signs, "sign the registration of its next key")
    }

    /// Once it has caught up, it agrees on a key with each client, once for each of its own keys. It starts on its next
    /// key at once.
    pub(super) fn judge_agreement(&mut self, turn: &Turn<'_>) -> Verdict {
        let current = self.own.key.as_ref().map(|(bundle, _)| bundle.epoch);
        let next = self.keys.next.as_ref().and_then(|next| Some(next.bundle.as_ref()?.epoch));
        self.own.agreed.retain(|epoch, _| [current, next].contains(&Some(*epoch)));
        for epoch in current.into_iter().chain(next) {
            let (clients, mut due) = (&self.log.clients, Vec::new());
            if self.told.caught_up || Some(epoch) == next && !self.own.agreed.contains_key(&epoch) {
                let known = self.own.agreed.insert(epoch, clients.clone());
                if known.as_ref() != Some(clients) {
                    let before = |client: &PadParty| known.as_ref()?.get(&client.peer).map(PadParty::from);
                    due.extend(
                        clients.iter().map(|(_, it)| PadParty::from(it)).filter(|it| before(it) != Some(*it)),
                    );
                }
            }
            let requested = turn.jobs().filter_map(|job| match job {
                Job::Agree { key_epoch, clients } if *key_epoch == epoch => Some(&clients[..]),
                _ => None,
            });
            need(
                requested.eq((!due.is_empty()).then_some(&due[..])),
                "does not agree on keys with exactly the new clients",
            )?;
        }
        judge_epochs(current, next, turn)
    }

    /// It activates its next key when it applies that very bundle, after all that it owes with the old key.
    pub(super) fn judge_activation(&mut self, bundle: &Bundle, turn: &Turn<'_>) -> Verdict {
        let next = self.keys.next.take_if(|next| next.bundle.as_ref() == Some(bundle));
        if let Some(Next { made, .. }) = next {
            (self.own.key, self.keys.due) =
                (Some((bundle.clone(), made)), Some(made.after(self.config.rekey_after)));
        }
        let mut rest = turn.jobs().skip_while(|job| **job != Job::ActivateKey { epoch: bundle.epoch });
        exactly(
            &[(next.is_some(), "the log has another one")],
            rest.next().is_some(),
            "activate its next key",
        )?;
        let is_late = |job: &Job| matches!(job, Job::Disclaim { .. } | Job::Countersign(_));
        need(!rest.any(is_late), "wipes its round key before it has disclaimed a round")
    }

    pub(super) fn judge_key(&mut self, turn: &Turn<'_>) -> Verdict {
        let releases_own = core::mem::take(&mut self.keys.releases_own);
        let Some((_, made)) = self.own.key else { return Ok(()) };
        let stays = self.standing() != Some(AnnouncedState::Leaving);
        let overlaps = stays
            && self.is_registered()
            && self.told.stop.is_none()
            && self.log.voters.contains(&self.config.me);
        let due = if self.announced_floor() == self.floor() { self.keys.due } else { Some(turn.now) };
        let (due, mut end) = (due.unwrap_or(Time::NEVER), made.after(self.config.key_age_max));
        if !overlaps && stays && self.log.open.is_none() && !self.is_in_series() {
            end = end.min(due);
        }
        if end <= turn.now {
            (self.own.key, self.own.promise, self.keys.next) = (None, None, None);
        } else if turn.effects.iter().any(|effect| matches!(effect, Effect::Stopped)) {
            return Ok(());
        }
        turn.at(end, turn.jobs().any(|job| *job == Job::ForgetKey), "wipe its round key")?;
        if self.own.key.is_none() {
            return Ok(());
        }
        let prepares = turn.jobs().any(|job| matches!(job, Job::PrepareKey { .. }));
        let may_prepare = overlaps && self.keys.next.is_none();
        turn.at(if may_prepare { due } else { Time::NEVER }, prepares, "prepare its next key")?;
        self.judge_registration(overlaps, releases_own, turn)
    }

    /// Checks a job that makes a key, or sets the floor for it.
    pub(super) fn judge_key_job(&mut self, job: &Job, now: Time) -> Verdict {
        let (Job::MakeBundle { epoch, .. } | Job::PrepareKey { epoch }) = job else {
            if let Job::SetFloor { participants } = job {
                self.keys.floor = Some(*participants);
            }
            return Ok(());
        };
        let used = self.own.key.as_ref().map(|(bundle, _)| bundle.epoch).max(Some(self.keys.prepared));
        self.keys.next = None;
        if let Job::PrepareKey { .. } = job {
            let next = Next { made: now, bundle: None, is_agreed: false, is_signed: false, resend_at: now };
            (self.keys.next, self.keys.prepared) = (Some(next), *epoch);
        }
        need(used < Some(*epoch), "makes a round key under the epoch of another one")?;
        need(!matches!(job, Job::MakeBundle { fresh_key: false, .. }), "registers with an old round key")?;
        need(self.announced_floor() == self.floor(), "announces a floor that does not follow its list")
    }

    /// Follows a server's proposal that the leader accepts. Returns whether it holds or drops it.
    pub(super) fn holds(&mut self, from: PeerId, command: &Command) -> bool {
        let (after, open) = (self.keys.after_partial.remove(&from), self.log.open.as_ref());
        if let (Command::SubmitPartial(partial), Some(open)) = (command, open)
            && partial.header == open.digest
            && roster(&open.header).contains(&from)
        {
            self.keys.after_partial.insert(from, open.digest);
        }
        let (Command::RegisterServer { .. }, Some(header)) = (command, after) else { return false };
        let Some(open) = open.filter(|open| open.digest == header) else { return true };
        self.keys.held.extend(open.header.params.code().map(|_| from));
        open.header.params.code().is_some()
    }

    /// A finalization without a series releases the held registrations, ahead of the next opening.
    pub(super) fn judge_release(&mut self, turn: &Turn<'_>) -> Verdict {
        let mut due = core::mem::take(&mut self.keys.held);
        due.retain(|_| self.told.leads && self.log.series().is_none());
        self.keys.releases_own = due.contains(&self.config.me);
        let early =
            turn.effects.iter().take_while(|it| !matches!(it, Effect::Propose(Command::OpenRound(_))));
        let mut proposed = BTreeSet::from_iter(early.filter_map(registered));
        proposed.retain(|server| *server != self.config.me || self.keys.releases_own);
        need(proposed == due, "does not propose exactly the held registrations that end no series")
    }

    /// The next key's registration follows its partial's first proposal, and is otherwise sent when it costs no round.
    fn judge_registration(&mut self, overlaps: bool, releases_own: bool, turn: &Turn<'_>) -> Verdict {
        let (me, what) = (self.config.me, "register its next key");
        let Some(next) = self.keys.next.as_ref().filter(|_| self.is_registered()) else { return Ok(()) };
        let is_own = |effect: &&Effect| registered(effect) == Some(me);
        let sends = turn.effects.iter().filter(is_own).count() > usize::from(releases_own);
        if !(overlaps && next.is_signed) {
            return turn.at(Time::NEVER, sends, what);
        }
        let at = self.registers_at(next.resend_at, turn.now);
        let is_partial =
            |it: &&Effect| matches!(it, Effect::Propose(Command::SubmitPartial(one)) if one.server == me);
        let mut rest = turn.effects.iter().skip_while(|effect| !is_partial(effect));
        let follows = matches!(turn.common, Some(Input::Done(Done::PartialMade(_)))) && rest.next().is_some();
        if let Some(next) = self.keys.next.as_mut().filter(|_| follows || sends) {
            next.resend_at = turn.now.after(self.config.resend);
        }
        if !follows {
            return turn.at(at, sends, what);
        }
        let holds = self.told.leads && self.config.committee.params.code().is_some();
        self.keys.held.extend(holds.then_some(me));
        exactly(&[(!holds, "a series may follow")], rest.any(|effect| is_own(&effect)), what)
    }

    fn registers_at(&self, resend_at: Time, now: Time) -> Time {
        let Self { config, log, told, .. } = self;
        let (logged, floor) = (log.participant_floor([&config.me]), self.floor());
        let from = if !told.caught_up || logged == floor && (log.open.is_some() || self.is_in_series()) {
            Time::NEVER
        } else if let Some(open) = &log.open {
            let is_folded = open.aggregate.is_some() || told.aggregate.is_some();
            let is_short = self.turnout().is_some() && open.header.repeat.is_none() && !is_folded;
            let is_stuck = is_short || self.is_below_floor() && !self.has_signed();
            if is_stuck { now } else { self.round_began().after(config.round_deadline) }
        } else if self.is_in_series() {
            self.repeat_lapses_at()
        } else {
            let period_ends = self.clock.next_tick_at();
            let opening = period_ends.unwrap_or_default().max(self.keys.idle_since);
            let is_early = now.max(resend_at).after(config.resend) <= opening;
            let wait = if logged == floor { config.round_deadline } else { config.resend };
            if is_early || logged < floor { now } else { opening.after(wait) }
        };
        from.max(resend_at)
    }

    fn announced_floor(&self) -> u32 {
        self.keys.floor.unwrap_or(self.config.floors.participants)
    }
}

/// The server whose registration an effect proposes.
const fn registered(effect: &Effect) -> Option<PeerId> {
    if let Effect::Propose(Command::RegisterServer { bundle, .. }) = effect {
        Some(bundle.peer)
    } else {
        None
    }
}

/// A server agrees on keys only with a round key that it has.
fn judge_epochs(current: Option<Epoch>, next: Option<Epoch>, turn: &Turn<'_>) -> Verdict {
    // A next key may be wiped in the step that takes it.
    let prepared = match turn.common {
        Some(Input::Done(Done::KeyPrepared(bundle))) => Some(bundle.epoch),
        _ => None,
    };
    let is_stray = |job: &Job| matches!(job, Job::Agree { key_epoch, .. } if ![current, next, prepared].contains(&Some(*key_epoch)));
    need(!turn.jobs().any(is_stray), "agrees on keys for an epoch of which it has no round key")
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::Outbox;
    use zipnet_core::step;

    use super::*;

    #[test]
    fn an_agreement_needs_the_current_or_the_next_key() {
        let (input, mut effects) = (step::Input::Common(Input::Tick), Outbox::new());
        effects.push(Effect::Work(Job::Agree { key_epoch: Epoch(2), clients: [].into() }));
        let turn = Turn::new(Time(10), &input, &effects, Time(20));
        for (current, next, is_right) in
            [(Some(2), None, true), (Some(1), Some(2), true), (Some(3), Some(4), false), (None, None, false)]
        {
            assert_eq!(judge_epochs(current.map(Epoch), next.map(Epoch), &turn).is_ok(), is_right);
        }
    }
}
