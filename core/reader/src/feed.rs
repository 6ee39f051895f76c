//! The bounded queue between a reader node, which must never block, and its catch-up, which may.

use core::future::poll_fn;
use core::task::Poll;
use std::collections::VecDeque;
use std::sync::Mutex;

use futures_util::task::AtomicWaker;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::Report;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_link::control::Consumer;
use zipnet_link::host::lock;

use crate::trust::Trust;
use crate::{Delivered, Position, Settings};

/// The most bytes of broadcasts that wait to be read.
const WAITING_BYTES: usize = 64 << 20;
/// The fewest and the most broadcasts that wait to be read.
const WAITING: (usize, usize) = (16, 4096);

/// Takes what a reader node reports. Give it to the node with [`zipnet_link::control::Controls::read_with`].
#[derive(Debug)]
pub struct Feed {
    capacity: usize,
    has_archives: bool,
    state: Mutex<State>,
    waker: AtomicWaker,
    queue_waker: AtomicWaker,
    params: RoundParams,
    first_round: Option<Round>,
}

#[derive(Debug, Default)]
struct State {
    events: VecDeque<Event>,
    /// Reports that were dropped since the last one that fit.
    dropped: u64,
    /// How often a report has found the queue full.
    overflows: u64,
    trust: Trust,
    /// Positions that the node has not been told yet.
    reached: Vec<Position>,
    /// The log in which the node waits for earlier records.
    lacking: Option<LogId>,
    /// The saved position, until reading has gone on from it.
    resumed: Option<Position>,
    /// While an archive's catch-up fetches records: the live log, and the record that it is trying to reach, if any.
    goal: Option<(LogId, Option<Delivered>)>,
    /// The last record that was given to the archive's queue.
    queued: Option<Digest>,
    /// See [`Feed::bytes_left`].
    bytes_left: Option<u64>,
    is_filling: bool,
    is_closed: bool,
}

/// What a catch-up reacts to.
#[derive(Debug)]
pub(crate) enum Event {
    Report(Box<Report>),
    Dropped(u64),
    /// The node has begun to wait for earlier records of this log.
    Lacks(LogId),
}

impl Feed {
    /// An empty queue for a reader with these settings.
    #[must_use]
    pub fn new(settings: &Settings) -> Self {
        let fit = WAITING_BYTES.checked_div(settings.params.vector_bytes()).unwrap_or(WAITING.1);
        let trust = Trust { local: settings.pins.clone(), ..Trust::default() };
        Self {
            capacity: fit.clamp(WAITING.0, WAITING.1),
            has_archives: !settings.archives.is_empty(),
            state: Mutex::new(State {
                trust,
                resumed: settings.positions.current(),
                reached: settings.positions.for_node(),
                ..State::default()
            }),
            waker: AtomicWaker::new(),
            queue_waker: AtomicWaker::new(),
            params: settings.params,
            first_round: None,
        }
    }

    /// The same queue with room for this many reports, so that a short simulation can fill it.
    #[must_use]
    pub fn with_capacity(self, capacity: usize) -> Self {
        Self { capacity: capacity.max(1), ..self }
    }

    /// The same queue for a client's reader that begins at this round.
    #[must_use]
    pub fn starting_at(self, first_round: Option<Round>) -> Self {
        Self { first_round, ..self }
    }

    /// How many reports were dropped because the queue was full.
    #[must_use]
    pub fn overflows(&self) -> u64 {
        lock(&self.state).overflows
    }

    /// Whether the reader knows of confirmed records that it cannot deliver yet, because earlier ones are missing.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        let state = lock(&self.state);
        let has_later_end = |at: Position| state.trust.end_of(at.log).is_some_and(|end| end.round > at.round);
        state.is_filling || state.lacking.is_some() || state.resumed.is_some_and(has_later_end)
    }

    /// About how much the current catch-up has yet to download, by an archive's index and its files so far.
    #[must_use]
    pub fn bytes_left(&self) -> Option<u64> {
        lock(&self.state).bytes_left
    }

    pub(crate) fn set_bytes_left(&self, bytes: u64) {
        lock(&self.state).bytes_left = Some(bytes);
    }

    /// Whether the node has ended.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        lock(&self.state).is_closed
    }

    /// Whether a confirmed live record of this log waits to be read.
    pub(crate) fn has_waiting(&self, log: LogId) -> bool {
        lock(&self.state).events.iter().any(|event| {
            let Event::Report(report) = event else { return false };
            matches!(&**report, Report::RecordSeen { record, confirmed: true, .. } if record.log == log)
        })
    }

    /// The next event, or `None` once the node has ended.
    pub(crate) async fn next(&self) -> Option<Event> {
        poll_fn(|context| {
            self.waker.register(context.waker());
            let mut state = lock(&self.state);
            match state.events.pop_front() {
                None if state.dropped > 0 => {
                    Poll::Ready(Some(Event::Dropped(core::mem::take(&mut state.dropped))))
                }
                None if !state.is_closed => Poll::Pending,
                event => Poll::Ready(event),
            }
        })
        .await
    }

    /// The next confirmed live record that waits for an [archive's](crate::CatchUp::for_archive) catch-up, or for one
    /// [with previews](crate::CatchUp::with_previews). Cancel-safe.
    pub async fn next_to_queue(&self) -> Delivered {
        poll_fn(|context| {
            self.queue_waker.register(context.waker());
            let state = &mut *lock(&self.state);
            let Some((live, goal)) = &state.goal else { return Poll::Pending };
            let later = state.events.iter().filter_map(|event| event.confirmed(self.params));
            let is_replayed = |log| log != *live && state.trust.claimed_end_of(log).is_some();
            let waiting = goal.clone().into_iter().chain(later.filter(|it| !is_replayed(it.record.log)));
            let Some(next) = waiting.rev().take_while(|it| Some(it.digest) != state.queued).last() else {
                return Poll::Pending;
            };
            state.queued = Some(next.digest);
            Poll::Ready(next)
        })
        .await
    }

    /// Offers the waiting records to the queue, for as long as the catch-up is filling.
    pub(crate) fn set_goal(&self, live: LogId, goal: Option<Delivered>) {
        lock(&self.state).goal = Some((live, goal));
        self.queue_waker.wake();
    }

    pub(crate) fn trust<T>(&self, read: impl FnOnce(&Trust) -> T) -> T {
        read(&lock(&self.state).trust)
    }

    /// Whether the node still waits for records of this log, and has reported none meanwhile.
    pub(crate) fn still_lacks(&self, log: LogId) -> bool {
        let state = lock(&self.state);
        state.lacking == Some(log) && !state.events.iter().any(Event::is_record)
    }

    pub(crate) fn set_filling(&self, is_filling: bool) {
        let mut state = lock(&self.state);
        (state.is_filling, state.resumed, state.goal) = (is_filling, None, None);
        state.bytes_left = None;
    }

    /// Tells the node that it need not wait for the records up to this one.
    pub(crate) fn reach(&self, position: Position) {
        lock(&self.state).reached.push(position);
    }

    fn push(&self, state: &mut State, event: Event) {
        if state.events.len() >= self.capacity {
            state.overflows = state.overflows.saturating_add(1);
            let records = state.events.iter().filter(|event| event.is_record()).count();
            if records == 0 || !self.has_archives {
                state.dropped = state.dropped.saturating_add(1);
                return;
            }
            // Archives can supply an old record again, but may never get the newest one. Half of them go, or else the
            // queue would overflow during each fetch that is slower than a round, and leave the next gap.
            let mut evicted = 0..records.div_ceil(2);
            state.events.retain(|event| !event.is_record() || evicted.next().is_none());
        }
        if state.dropped > 0 && state.events.len() < self.capacity {
            state.events.push_back(Event::Dropped(core::mem::take(&mut state.dropped)));
        }
        state.events.push_back(event);
        self.waker.wake();
        self.queue_waker.wake();
    }
}

impl Event {
    fn confirmed(&self, params: RoundParams) -> Option<Delivered> {
        let Self::Report(report) = self else { return None };
        let Report::RecordSeen { record, digest, confirmed: true, note } = &**report else { return None };
        Some(Delivered {
            record: record.clone(),
            digest: *digest,
            confirmed: true,
            note: note.clone(),
            params,
        })
    }

    fn is_record(&self) -> bool {
        matches!(self, Self::Report(report) if matches!(**report, Report::RecordSeen { .. }))
    }
}

impl Consumer for Feed {
    fn report(&self, report: &Report) {
        let mut state = lock(&self.state);
        match report {
            Report::RecordSeen { record, confirmed: true, .. } => {
                state.resumed.take_if(|at| at.log == record.log);
                state.trust.roster.clone_from(&record.servers);
            }
            Report::RecordSeen { .. } | Report::RecordsMissing { .. } | Report::RecordContradicted { .. } => {
            }
            Report::Refused { kind: "record" | "record-signature", from: from @ Some(_), reason } => {
                // A peer repeats its answer every second, which must not displace records.
                let is_same = |event: &Event| {
                    let Event::Report(queued) = event else { return false };
                    matches!(&**queued, Report::Refused { from: peer, reason: why, .. } if (peer, why) == (from, reason))
                };
                if state.events.iter().any(is_same) {
                    return;
                }
            }
            _ => return,
        }
        self.push(&mut state, Event::Report(Box::new(report.clone())));
    }

    fn statements(&self, current: &Operators, _: &[Statement]) {
        lock(&self.state).trust.operators = Some(current.clone());
    }

    fn lacks(&self, log: Option<LogId>) {
        let mut state = lock(&self.state);
        if core::mem::replace(&mut state.lacking, log) != log
            && let Some(log) = log.filter(|_| self.has_archives)
        {
            self.push(&mut state, Event::Lacks(log));
        }
    }

    fn take_positions(&self) -> Vec<(LogId, Round, Digest)> {
        lock(&self.state).reached.drain(..).map(|position| position.parts()).collect()
    }

    fn first_round(&self) -> Option<Round> {
        self.first_round
    }

    fn close(&self) {
        lock(&self.state).is_closed = true;
        self.waker.wake();
    }
}
