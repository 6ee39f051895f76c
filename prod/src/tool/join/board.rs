//! What a member's page shows. It does no I/O, gets the time from its caller, and has a bounded size.

mod outbox;
#[cfg(test)]
pub(super) mod tests;
pub(super) mod wording;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::Serialize;
use serde_json::{Value, json};
use zipnet::{Doubt, PeerId};
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::status::Standing;
use zipnet_operator::descriptor::summary::sequences;
use zipnet_operator::member_request;
use zipnet_reader::Item;
use zipnet_reader::conversation::{Conversation, Moment};

use self::outbox::Outbox;
pub(super) use self::outbox::{Interruption, Refusal};
pub(super) use self::wording::Phase;
use super::period::Period;
use crate::tool::invisible::displayed;

/// For how many seconds a finished message is known as the member's own.
const OWN_S: u64 = 300;
/// The same for a member who stores nothing, and must still be able to read the outcome.
const OWN_UNSTORED_S: u64 = 60;
const WARNINGS_MAX: usize = 8;
/// For how many seconds after the start the lack of a link is normal.
const CONNECTING_S: u64 = 10;
/// A reader that is behind for fewer seconds is only waiting for a late record.
const BEHIND_S: u64 = 2;

/// What stays the same while a member's program runs.
#[derive(Serialize)]
pub(in crate::tool) struct Membership {
    instance: String,
    fingerprint: String,
    sequences: String,
    /// What the member sends to the operators.
    pub(super) request: String,
    /// The client writes only into rounds with at least this many participants.
    floor: u32,
    message_bytes_max: usize,
    /// Who can read the messages, as a sentence.
    audience: &'static str,
}

impl Membership {
    pub(in crate::tool) fn new(descriptor: &Descriptor, member: PeerId, message_bytes_max: usize) -> Self {
        let instance = descriptor.operators.instance().name();
        Self {
            instance: instance.to_owned(),
            fingerprint: descriptor.fingerprint().to_string(),
            sequences: sequences(descriptor),
            request: member_request(instance, member),
            floor: descriptor.min_participants.max(2),
            message_bytes_max,
            audience: wording::audience(descriptor.is_private),
        }
    }
}

#[derive(Clone)]
pub(super) struct SharedBoard(Arc<Mutex<Board>>);

impl SharedBoard {
    pub(super) fn new(board: Board) -> Self {
        Self(Arc::new(Mutex::new(board)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Board> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Times are seconds since 1970 by this machine's clock, which goes on while the machine is suspended.
pub(super) struct Board {
    membership: Membership,
    pub(super) period: Period,
    /// Whether the file with the period has no clear duration.
    pub(super) is_period_unclear: bool,
    /// Why the conversation is not being saved.
    pub(super) save_failure: Option<String>,
    /// The participant floor of the client's last round, or 1 before it.
    pub(super) round_floor: u32,
    /// What carries the client's link, by the name in its status.
    pub(super) route: Option<String>,
    /// The client's note that its proxy gives it no connection.
    pub(super) proxy_failure: Option<String>,
    /// The client's note that its link is too slow.
    pub(super) slow_link: Option<String>,
    /// The client's note that its descriptor has another period than the rounds.
    pub(super) other_period: Option<String>,
    started: u64,
    standing: Standing,
    has_connected: bool,
    has_taken_part: bool,
    causes: Vec<String>,
    has_just_joined: bool,
    /// Since when the reader has been behind, and the bytes that it had downloaded before and has now.
    behind: Option<(u64, [u64; 2])>,
    /// About how much it has yet to download.
    bytes_left: Option<u64>,
    /// The first contradiction between signed records. It stays, however many entries follow.
    contradiction: Option<String>,
    warnings: VecDeque<String>,
    pub(super) conversation: Conversation,
    pub(super) outbox: Outbox,
}

impl Board {
    pub(super) fn new(now: u64, membership: Membership) -> Self {
        Self {
            membership,
            period: Period::default(),
            is_period_unclear: false,
            save_failure: None,
            round_floor: 1,
            route: None,
            proxy_failure: None,
            slow_link: None,
            other_period: None,
            started: now,
            standing: Standing::Disconnected,
            has_connected: false,
            has_taken_part: false,
            causes: Vec::new(),
            has_just_joined: true,
            behind: None,
            bytes_left: None,
            contradiction: None,
            warnings: VecDeque::new(),
            conversation: Conversation::new(displayed),
            outbox: Outbox::default(),
        }
    }

    /// Everything for the page, with the entries from this id on. Only the newest entry can change.
    pub(super) fn snapshot(&self, now: u64, from: u64) -> Value {
        let list = self.conversation.list();
        let newest = self.conversation.newest();
        let phase = self.phase(now);
        let has_just_joined = self.has_just_joined || self.standing != Standing::TakingPart;
        // The page shows one notice: an alert, or else the advice.
        let is_calm = phase.advice().is_empty() && !has_just_joined;
        let unconfirmed = if is_calm { self.conversation.unconfirmed().next() } else { None };
        let alert = self.contradiction.clone().or(unconfirmed.map(|(_, sentence)| sentence));
        let advice = if let (Some(failure), None) = (&self.proxy_failure, &self.route) {
            wording::proxy_failure(failure)
        } else if phase.advice().is_empty() && has_just_joined {
            wording::JUST_JOINED.to_owned()
        } else if !phase.advice().is_empty() && self.slow_link.is_some() && self.may_be_late() {
            format!("{} {}", wording::SLOW_LINK, phase.advice())
        } else {
            phase.advice()
        };
        let progress = self.catching_up(now).map(|bytes| {
            wording::progress(self.conversation.reached(), newest.map(|it| it.round), bytes, self.bytes_left)
        });
        json!({
            "membership": self.membership,
            "phase": phase.name(),
            "title": phase.title(),
            "advice": advice,
            "alerts": Vec::from_iter(alert),
            "knowledge": wording::knowledge(newest.map(|it| (it.participants, now.saturating_sub(it.arrived)))),
            "floor": wording::floor(self.membership.floor, self.round_floor),
            "kept": wording::kept(self.period),
            "storage": self.warnings(now).join(" "),
            "progress": progress.unwrap_or_default(),
            "shows_request": self.standing == Standing::Excluded || !self.has_taken_part,
            "has_just_joined": has_just_joined,
            "route": wording::route(self.route.as_deref()),
            "causes": Vec::from_iter(self.causes.iter().chain(&self.slow_link)),
            "warnings": self.warnings,
            "first": list.first_id(),
            "entries": Vec::from_iter(list.entries_from(from)),
            "entry_count": list.entries().len(),
            "ahead": Vec::from_iter(self.conversation.ahead().entries()),
            "message_count": self.conversation.message_count(),
            "own": self.outbox.listed,
        })
    }

    /// Forgets the member's finished messages after a few minutes, or sooner if the group's are kept for less.
    pub(super) fn forget_own(&mut self, now: Moment) {
        let kept_s = self.period.length.as_secs();
        self.outbox.forget(now, if kept_s == 0 { OWN_UNSTORED_S } else { kept_s.min(OWN_S) });
    }

    fn warnings(&self, now: u64) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.save_failure.as_deref().map(wording::not_saved));
        warnings.extend(self.conversation.calendar_warning().map(str::to_owned));
        warnings.extend(self.is_period_unclear.then(|| wording::UNCLEAR_PERIOD.to_owned()));
        warnings.extend(wording::default_period(self.period, now));
        warnings.extend(self.outbox.has_lost_text.then(|| wording::FORGOTTEN.to_owned()));
        warnings.extend(self.other_period.as_ref().map(|note| format!("Do not write now: {note}.")));
        warnings
    }

    pub(super) fn phase(&self, now: u64) -> Phase {
        match self.standing {
            Standing::Disconnected
                if !self.has_connected && now < self.started.saturating_add(CONNECTING_S) =>
            {
                Phase::Connecting
            }
            Standing::TakingPart if self.catching_up(now).is_some() => Phase::CatchingUp,
            standing => Phase::Client(standing),
        }
    }

    /// The bytes that a lasting catch-up has downloaded so far.
    fn catching_up(&self, now: u64) -> Option<u64> {
        let (_, [before, bytes]) = self.behind.filter(|(since, _)| now >= since.saturating_add(BEHIND_S))?;
        Some(bytes.saturating_sub(before))
    }

    /// Whether the client has had a link. A message that is accepted before would appear just as its author arrives.
    pub(super) const fn has_connected(&self) -> bool {
        self.has_connected
    }

    pub(super) const fn message_bytes_max(&self) -> usize {
        self.membership.message_bytes_max
    }

    pub(super) fn set_status(&mut self, standing: Standing, causes: &[String], has_just_joined: bool) {
        self.causes = causes.iter().map(|text| displayed(text)).collect();
        (self.standing, self.has_just_joined) = (standing, has_just_joined);
        self.has_taken_part |= standing == Standing::TakingPart;
        self.has_connected |= self.is_connected();
    }

    /// Whether late envelopes can explain the client's standing.
    const fn may_be_late(&self) -> bool {
        matches!(
            self.standing,
            Standing::LeftOut | Standing::Stalled | Standing::Registering | Standing::WaitingForMembers(_)
        )
    }

    const fn is_connected(&self) -> bool {
        !matches!(
            self.standing,
            Standing::Disconnected
                | Standing::OutdatedDescriptor
                | Standing::ConnectedElsewhere
                | Standing::Refused(_)
        )
    }

    /// `bytes` is what the reader has downloaded since its start.
    pub(super) fn set_progress(&mut self, now: Moment, is_behind: bool, bytes: u64, bytes_left: Option<u64>) {
        self.conversation.tick(now, !is_behind && self.is_connected());
        self.bytes_left = bytes_left;
        let (since, [before, _]) = self.behind.unwrap_or((now.date, [bytes; 2]));
        self.behind = is_behind.then_some((since, [before, bytes]));
    }

    /// Returns whether the warning differs from the recent ones.
    pub(super) fn warn(&mut self, text: &str) -> bool {
        let text = displayed(text);
        if self.warnings.contains(&text) {
            return false;
        }
        self.warnings.push_front(text);
        self.warnings.truncate(WARNINGS_MAX);
        true
    }

    pub(super) fn take(&mut self, now: Moment, item: Item) {
        self.conversation.take(now, &item);
        if let Item::Doubt(report) = item
            && let Some(doubt) = Doubt::of_report(*report)
        {
            if let Doubt::Contradicted { round, .. } = doubt {
                self.contradiction.get_or_insert_with(|| wording::contradiction(round));
            }
            self.warn(&doubt.to_string());
        }
    }
}
