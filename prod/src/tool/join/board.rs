//! What a member's page shows. It does no I/O, gets the time from its caller, and has a bounded size.

mod outbox;
#[cfg(test)]
mod tests;
mod wording;

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::Serialize;
use serde_json::{Value, json};
use zipnet::{Broadcast, Decoding, Doubt, LogId, PeerId, Round, Verdict};
use zipnet_node::descriptor::Descriptor;

use self::outbox::Outbox;
pub(super) use self::outbox::{Interruption, Refusal};
pub(super) use self::wording::Phase;
use crate::tool::deployment::rules::request::member_request;
use crate::tool::descriptor::show::sequences;
use crate::tool::invisible::displayed;

/// The list drops its oldest entries beyond either of these.
const ENTRIES_MAX: usize = 1_000;
const TEXT_BYTES_MAX: usize = 4 << 20;
const WARNINGS_MAX: usize = 8;
const UNCONFIRMED_MAX: usize = 4_096;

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
}

impl Membership {
    pub(in crate::tool) fn new(descriptor: &Descriptor, member: PeerId, message_bytes_max: usize) -> Self {
        let instance = descriptor.operators.instance().name();
        Self {
            instance: instance.to_owned(),
            fingerprint: descriptor.fingerprint().to_string(),
            sequences: sequences(descriptor),
            request: member_request(instance, member),
            floor: descriptor.min_participants,
            message_bytes_max,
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
    phase: Phase,
    causes: Vec<String>,
    has_just_joined: bool,
    has_taken_part: bool,
    /// Oldest first, with consecutive ids.
    entries: VecDeque<Entry>,
    text_bytes: usize,
    newest: Option<Confirmed>,
    /// The rounds that have arrived only as provisional.
    unconfirmed: BTreeSet<(LogId, Round)>,
    /// The first contradiction between signed records. It stays, however many entries follow.
    contradiction: Option<String>,
    warnings: VecDeque<String>,
    pub(super) outbox: Outbox,
}

#[derive(Serialize)]
struct Entry {
    id: u64,
    arrived: u64,
    #[serde(flatten)]
    kind: Kind,
    text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
enum Kind {
    Message {
        round: u64,
    },
    /// A message that is not UTF-8, in hexadecimal.
    Binary {
        round: u64,
    },
    Gap,
    /// Consecutive losses share an entry.
    Lost {
        rounds: u64,
    },
    Note,
}

#[derive(Clone, Copy)]
struct Confirmed {
    log: LogId,
    round: Round,
    participants: u32,
    arrived: u64,
}

impl Board {
    pub(super) fn new(membership: Membership) -> Self {
        Self {
            membership,
            phase: Phase::Connecting,
            causes: Vec::new(),
            has_just_joined: true,
            has_taken_part: false,
            entries: VecDeque::new(),
            text_bytes: 0,
            newest: None,
            unconfirmed: BTreeSet::new(),
            contradiction: None,
            warnings: VecDeque::new(),
            outbox: Outbox::default(),
        }
    }

    /// Everything for the page, with the entries from this id on. Only the newest entry can change.
    pub(super) fn snapshot(&self, now: u64, from: u64) -> Value {
        let last = self.newest.map(|it| (it.participants, now.saturating_sub(it.arrived)));
        let first = self.entries.front().map_or(0, |entry| entry.id);
        let unconfirmed =
            self.unconfirmed.first().map(|(_, round)| wording::unconfirmed(self.unconfirmed.len(), *round));
        json!({
            "membership": self.membership,
            "phase": self.phase,
            "title": self.phase.title(),
            "advice": self.phase.advice(),
            "knowledge": wording::knowledge(self.membership.floor, last),
            "shows_request": self.phase == Phase::Excluded || !self.has_taken_part,
            "has_just_joined": self.has_just_joined || self.phase != Phase::TakingPart,
            "alerts": Vec::from_iter(self.contradiction.clone().into_iter().chain(unconfirmed)),
            "causes": self.causes,
            "warnings": self.warnings,
            "first": first,
            "entries": Vec::from_iter(self.entries.iter().filter(|entry| entry.id >= from)),
            "own": self.outbox.listed,
        })
    }

    pub(super) const fn phase(&self) -> Phase {
        self.phase
    }

    pub(super) const fn message_bytes_max(&self) -> usize {
        self.membership.message_bytes_max
    }

    /// Returns the new phase, if it has changed.
    pub(super) fn set_status(
        &mut self,
        phase: Phase,
        causes: &[String],
        has_just_joined: bool,
    ) -> Option<Phase> {
        self.causes = causes.iter().map(|text| displayed(text)).collect();
        self.has_just_joined = has_just_joined;
        self.has_taken_part |= phase == Phase::TakingPart;
        let phase = match phase {
            Phase::NotAdmitted if self.has_taken_part => Phase::Excluded,
            // A client that was just admitted has seen no round for a long time, although rounds go on.
            Phase::Stalled if !self.has_taken_part => Phase::Registering,
            phase => phase,
        };
        (std::mem::replace(&mut self.phase, phase) != phase).then_some(phase)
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

    pub(super) fn receive(&mut self, now: u64, broadcast: &Broadcast, decoding: Option<Decoding>) {
        let Broadcast { log, round, participants, .. } = *broadcast;
        if !broadcast.confirmed {
            if self.unconfirmed.len() < UNCONFIRMED_MAX {
                self.unconfirmed.insert((log, round));
            }
            return;
        }
        self.unconfirmed.remove(&(log, round));
        match self.newest {
            None => self.push(now, Kind::Note, wording::beginning(round)),
            Some(newest) if newest.log != log => self.push(now, Kind::Note, wording::NEW_LOG.to_owned()),
            Some(_) => {}
        }
        if self.newest.is_none_or(|newest| newest.log != log || newest.round < round) {
            self.newest = Some(Confirmed { log, round, participants, arrived: now });
        }
        for payload in broadcast.payloads() {
            match str::from_utf8(payload) {
                Ok(text) => self.push(now, Kind::Message { round: round.0 }, displayed(text)),
                Err(_) => self.push(now, Kind::Binary { round: round.0 }, hex::encode(payload)),
            }
        }
        let has_failed = broadcast.garbled > 0 || decoding.is_some_and(|it| it.verdict != Verdict::Delivered);
        if has_failed && !decoding.is_some_and(|it| it.continues) {
            self.note_loss(now, round);
        }
    }

    pub(super) fn doubt(&mut self, now: u64, doubt: &Doubt) {
        match doubt {
            Doubt::Missing { from, oldest, .. } => self.push(now, Kind::Gap, wording::gap(*from, *oldest)),
            Doubt::Behind { .. } => self.push(now, Kind::Gap, wording::BEHIND.to_owned()),
            Doubt::Contradicted { round, .. } => {
                self.contradiction.get_or_insert_with(|| wording::contradiction(*round));
                self.warn(&doubt.to_string());
            }
            // Any peer can cause these, so they must not push messages out of the list.
            Doubt::Refused { .. } => _ = self.warn(&doubt.to_string()),
        }
    }

    fn note_loss(&mut self, now: u64, round: Round) {
        if let Some(Entry { kind: Kind::Lost { rounds }, text, arrived, .. }) = self.entries.back_mut() {
            *rounds += 1;
            let earlier = std::mem::replace(text, wording::lost(*rounds, round));
            (*arrived, self.text_bytes) = (now, self.text_bytes - earlier.len() + text.len());
            self.trim();
        } else {
            self.push(now, Kind::Lost { rounds: 1 }, wording::lost(1, round));
        }
    }

    fn push(&mut self, arrived: u64, kind: Kind, text: String) {
        let id = self.entries.back().map_or(0, |entry| entry.id + 1);
        self.text_bytes += text.len();
        self.entries.push_back(Entry { id, arrived, kind, text });
        self.trim();
    }

    fn trim(&mut self) {
        while self.entries.len() > ENTRIES_MAX || self.text_bytes > TEXT_BYTES_MAX && self.entries.len() > 1 {
            self.text_bytes -= self.entries.pop_front().map_or(0, |entry| entry.text.len());
        }
    }
}
