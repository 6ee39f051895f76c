//! Orders a reader's live records, and fills the gaps between them.
//!
//! A record that does not follow the last one waits until it or a descendant is confirmed. Then `logs` finishes the logs
//! before it, and `fill` fetches what is missing from its own. `confirm` checks the signers of older records,
//! and `member` and `recovery` add what only `zipnet join` does.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use zipnet_core::archive::{Link, Start};
use zipnet_core::checks::{Check, Checks};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::Report;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;

pub(crate) use self::member::OperatorPins;
pub use self::member::{MemberStart, Notice};
pub use self::recovery::OpenGap;
use self::recovery::Recovery;
use crate::archives::Archives;
use crate::feed::Event;
use crate::{Delivered, Feed, Gap, Io, Item, Position, Positions};

mod confirm;
mod fill;
mod logs;
mod member;
mod recovery;

/// The default of [`Settings::archive_wait`].
pub const ARCHIVE_WAIT: Duration = Duration::from_secs(600);
/// The most provisional records that are remembered for their confirmation.
const PROVISIONAL_MAX: usize = 128;
/// How long records may lack a pinned server before that is a doubt, unless an acceptable one arrives.
const PIN_WAIT: Duration = Duration::from_secs(10);
/// How long the nodes get to fill a gap before the archives are asked too.
const NODES_FIRST: Duration = Duration::from_secs(1);

/// What a reader is told at its start.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The name of the instance.
    pub instance: String,
    /// The round parameters of the live log.
    pub params: RoundParams,
    /// The servers that its own settings pin.
    pub pins: BTreeSet<PeerId>,
    /// Where it resumes.
    pub positions: Positions,
    /// The names of its archives in warnings.
    pub archives: Vec<String>,
    /// How long it retries archives that are unavailable or lag, before it reports a gap.
    pub archive_wait: Duration,
}

/// Produces a reader's stream. Dropping its future stops it.
#[derive(Debug)]
pub struct CatchUp<I, C> {
    archives: Archives<I>,
    checks: C,
    feed: Arc<Feed>,
    params: RoundParams,
    /// The log that is being read.
    log: Option<LogId>,
    cursors: BTreeMap<LogId, Cursor>,
    /// Provisional live records that do not follow the last delivered one.
    held: VecDeque<Delivered>,
    /// When a record was first refused for a missing pin, since the last one that was accepted.
    lacked_pin: Option<Time>,
    /// Whether this process has delivered a live record.
    has_been_live: bool,
    /// See [`Self::with_previews`].
    previews: bool,
    /// See [`Self::for_member`].
    member: Option<MemberStart>,
    recovery: Recovery,
}

/// How far a log was delivered.
#[derive(Debug)]
struct Cursor {
    /// After the last record that is known to be authentic. A gap is filled from here.
    start: Start,
    /// The newest records that were delivered as provisional, in order. Those after `start` may be forged.
    provisional: VecDeque<Link>,
    /// `start` is still the saved position.
    is_resumed: bool,
}

impl Cursor {
    const fn new(start: Start) -> Self {
        Self { start, provisional: VecDeque::new(), is_resumed: matches!(start, Start::After(..)) }
    }

    /// The round of a provisional record that was delivered after the last authentic one.
    fn round_of(&self, digest: Digest) -> Option<Round> {
        let known = self.provisional.iter().find(|known| known.digest == digest);
        known.map(|known| known.round).filter(|round| *round >= self.start.round())
    }

    /// The provisional records before `start`, which are authentic.
    fn passed(&self) -> impl Iterator<Item = Link> {
        self.provisional.iter().copied().filter(|known| known.round < self.start.round())
    }

    /// Continues after a gap. The records before it may still be confirmed.
    fn skip_to(&mut self, round: Round) {
        *self = Self { provisional: self.passed().collect(), ..Self::new(Start::From(round)) };
    }

    /// After the last delivered record.
    fn tip(&self) -> Start {
        let last = self.provisional.back().filter(|last| last.round >= self.start.round());
        last.map_or(self.start, |last| Start::After(last.round, last.digest))
    }
}

/// Whether the record with this round and predecessor is certainly the first one from `start` on.
fn follows(start: Start, round: Round, previous: Digest) -> bool {
    round >= start.round()
        && match start {
            Start::After(_, digest) => previous == digest,
            Start::From(_) => round == start.round() || previous == Digest::default(),
        }
}

impl<I: Io, C: Checks> CatchUp<I, C> {
    /// A catch-up at the positions of the settings.
    pub fn new(settings: &Settings, feed: Arc<Feed>, io: I, checks: C) -> Self {
        let cursor = |at: Position| (at.log, Cursor::new(Start::After(at.round, at.digest)));
        let mut cursors = BTreeMap::from_iter(settings.positions.iter().map(cursor));
        if let Some(unconfirmed) = &settings.positions.unconfirmed
            && let Some(cursor) = cursors.get_mut(&unconfirmed.after.log)
        {
            cursor.provisional.extend(&unconfirmed.records);
            if !checks.enforce(Check::ProvisionalResumed) {
                settings.positions.iter().for_each(|position| feed.reach(position));
            }
        }
        Self {
            archives: Archives::new(io, settings, Arc::clone(&feed)),
            checks,
            feed,
            params: settings.params,
            log: settings.positions.current().map(|at| at.log),
            cursors,
            held: VecDeque::new(),
            lacked_pin: None,
            has_been_live: false,
            previews: false,
            member: None,
            recovery: Recovery::default(),
        }
    }

    /// The catch-up of an archive, whose own [`Queue`](crate::Queue) is the last of [`Settings::archives`]. It does not wait
    /// for archives that wait themselves, one of which may be this one, but reads their queues.
    #[must_use]
    pub fn for_archive(mut self) -> Self {
        self.archives.use_queues();
        self
    }

    /// Offers the live records that wait for earlier ones to [`Feed::next_to_queue`], so that a program can show them at
    /// once. They still come in the stream, in order.
    #[must_use]
    pub const fn with_previews(mut self) -> Self {
        self.previews = true;
        self
    }

    /// Follows the node until it ends.
    pub async fn run(mut self) {
        while let Some(event) = self.feed.next().await {
            match event {
                Event::Report(report) => self.take(*report).await,
                Event::Dropped(count) => self.archives.io.deliver(Item::Dropped(count)).await,
                Event::Lacks(log) => self.prefetch(log).await,
            }
        }
    }

    async fn take(&mut self, report: Report) {
        match report {
            Report::RecordSeen { record, digest, confirmed, note } => {
                self.lacked_pin = None;
                self.take_record(Delivered { record, digest, confirmed, note, params: self.params }).await;
            }
            // The next record reveals the gap, which is reported if it cannot be filled.
            Report::RecordsMissing { log, from, .. } => {
                if self.log.is_none() {
                    self.cursors.entry(log).or_insert(Cursor::new(Start::From(from)));
                }
            }
            // After a rotation, nodes still offer records of the old roster. Those come from the archives instead.
            Report::Refused { reason: Refused::PinMissing, .. } if self.awaits_pins() => {}
            doubt => self.archives.io.deliver(Item::Doubt(Box::new(doubt))).await,
        }
    }

    fn awaits_pins(&mut self) -> bool {
        if self.archives.is_empty() {
            return false;
        }
        if self.lacked_pin.is_none() {
            self.warn(
                "a record was refused: pin-missing; waiting for one that the pinned servers have signed"
                    .to_owned(),
            );
        }
        let now = self.archives.io.now();
        now < self.lacked_pin.get_or_insert(now).after(PIN_WAIT)
    }

    async fn take_record(&mut self, live: Delivered) {
        let (log, round) = (live.record.log, live.record.round);
        if self.archives.is_foreign(log) {
            let text =
                format!("a node serves log {} of another instance; its records are ignored", log.short());
            return self.archives.warn("unverified", text);
        }
        if self.is_replayed(log, round) {
            return;
        }
        if self.log.is_none() && !self.is_newcomer() {
            self.cursors.entry(log).or_insert(Cursor::new(Start::From(round)));
            self.log = Some(log);
        }
        let is_current = self.log == Some(log);
        let cursor = self.cursors.get(&log);
        let is_old = cursor.is_some_and(|cursor| round < cursor.start.round());
        let is_next = |cursor: &Cursor| {
            follows(cursor.tip(), round, live.record.previous)
                || cursor.provisional.iter().any(|known| known.digest == live.digest)
        };
        if is_current && cursor.is_some_and(is_next) {
            let is_authentic = live.confirmed;
            self.has_been_live = true;
            if live.confirmed {
                self.trust_current_operators().await;
            }
            self.deliver(live, is_authentic).await;
            if is_authentic {
                self.recover_gaps(log).await;
                self.recover_signatures(log).await;
            }
        } else if !is_old && (live.confirmed || !self.checks.enforce(Check::GapsConfirmed)) {
            self.reach(live).await;
        } else if !is_old {
            self.held.push_front(live);
            self.held.truncate(PROVISIONAL_MAX);
        }
    }

    /// Delivers a confirmed record, after everything that belongs before it.
    async fn reach(&mut self, live: Delivered) {
        let log = live.record.log;
        self.begin_filling(log, Some(&live));
        let (mut chain, mut later) = (VecDeque::from([live]), Vec::new());
        for held in core::mem::take(&mut self.held) {
            if held.digest == chain[0].record.previous {
                chain.push_front(held);
            } else if held.record.log == log {
                later.push(held);
            }
        }
        self.archives.live_round = chain[0].record.round;
        if self.log.is_none() {
            self.start_at_oldest(log, chain[0].record.round).await;
        }
        // An archive that has followed the old log and sees the new one begin is unlikely to have missed anything.
        let sees_start = self.log != Some(log) && chain[0].record.previous == Digest::default();
        self.archives.asks_once = self.archives.has_queue() && self.has_been_live && sees_start;
        if self.log == Some(log) || self.change_log(log).await {
            self.has_been_live = true;
            for next in chain {
                if next.record.round >= self.cursor(log).start.round() {
                    self.fill(log, Link::before(next.record.round, next.record.previous)).await;
                    if next.confirmed {
                        self.trust_current_operators().await;
                    }
                    self.deliver(next, true).await;
                }
            }
            for next in later.into_iter().rev() {
                if follows(self.cursor(log).tip(), next.record.round, next.record.previous) {
                    self.deliver(next, false).await;
                }
            }
        }
        self.end_filling();
    }

    /// Delivers what the archives have while the node still waits for it. The node may yet get the rest, so nothing is
    /// reported as missing.
    async fn prefetch(&mut self, log: LogId) {
        if self.log != Some(log) || !self.feed.still_lacks(log) {
            return;
        }
        self.archives.io.sleep(NODES_FIRST).await;
        if self.feed.still_lacks(log) {
            self.begin_filling(log, None);
            self.read_forward(log, None).await;
            if let Start::After(round, digest) = self.cursor(log).start {
                self.feed.reach(Position::new(log, round, digest));
            }
            self.end_filling();
        }
    }

    fn begin_filling(&mut self, live: LogId, goal: Option<&Delivered>) {
        self.feed.set_filling(true);
        self.archives.live = Some(live);
        if self.previews || self.archives.has_queue() && self.checks.enforce(Check::LiveQueued) {
            self.feed.set_goal(live, goal.cloned());
        }
    }

    fn end_filling(&mut self) {
        self.archives.reset();
        self.feed.set_filling(false);
    }

    /// Delivers a record, unless that would only repeat it. It is authentic if it or a descendant is confirmed.
    async fn deliver(&mut self, delivered: Delivered, is_authentic: bool) {
        let link = Link { round: delivered.record.round, digest: delivered.digest };
        let cursor = self.cursor(delivered.record.log);
        let known = cursor.provisional.iter().position(|known| *known == link);
        if is_authentic && link.round >= cursor.start.round() {
            if known.is_none() && !follows(cursor.tip(), link.round, delivered.record.previous) {
                // The provisional records after its predecessor are not in this chain.
                let first = cursor.round_of(delivered.record.previous).map_or(cursor.start.round(), after);
                cursor.provisional.retain(|known| known.round < first);
            }
            (cursor.start, cursor.is_resumed) = (Start::After(link.round, link.digest), false);
        }
        match (known, delivered.confirmed) {
            (Some(_), false) => return,
            (Some(at), true) => _ = cursor.provisional.remove(at),
            (None, false) => cursor.provisional.push_back(link),
            (None, true) => {}
        }
        if cursor.provisional.len() > PROVISIONAL_MAX {
            cursor.provisional.pop_front();
        }

        if self.recovery.attempt.is_some() {
            self.notify(Notice::Recovered(Box::new(delivered))).await;
        } else {
            self.archives.io.deliver(Item::Record(delivered)).await;
        }
    }

    /// Reports the rounds before `oldest` as missing, and continues with that one.
    async fn skip(&mut self, log: LogId, oldest: Round) {
        let from = self.cursor(log).start.round();
        self.cursor(log).skip_to(oldest);
        match &mut self.recovery.attempt {
            Some(attempt) => attempt.has_failed = true,
            None => self.archives.io.deliver(Item::Gap(Gap { log, from, oldest })).await,
        }
    }

    fn cursor(&mut self, log: LogId) -> &mut Cursor {
        self.cursors.entry(log).or_insert(Cursor::new(Start::From(Round(1))))
    }

    async fn retry(&mut self) -> bool {
        let may_wait = self.recovery.attempt.is_none();
        may_wait && self.checks.enforce(Check::ArchivesRetried) && self.archives.retry().await
    }

    fn warn(&mut self, text: String) {
        self.archives.io.warn("unverified", text);
    }
}

const fn after(round: Round) -> Round {
    Round(round.0.saturating_add(1))
}
