//! Stops a node that loops without waiting, and reports it as a finding.
//!
//! Such a loop takes no simulated time and may cause no event, so the limits of a run never end it. There are two kinds:
//!
//! - A task that wakes itself again and again is recognized by its number of polls.
//! - A poll that never returns cannot be interrupted. Polls are therefore numbered, so that another thread can see
//!   [`progress`] stand still, and the run can be repeated up to that poll.

use core::cell::{Cell, RefCell};
use core::sync::atomic::{AtomicU64, Ordering};
use core::task::Poll;

use crate::runtime;

/// A task is in a busy loop if it is polled this often while the whole run has fewer than `EVENTS_MIN` events. Ordinary
/// tasks are polled less than once per event.
const POLLS_MAX: u32 = 100_000;
const EVENTS_MIN: u64 = 1_000;

/// The number of the latest poll of a node's task, doubled, plus one while that poll lasts.
static PROGRESS: AtomicU64 = AtomicU64::new(0);

type Witness = Box<dyn FnOnce(Loop)>;

thread_local! {
    static WITNESS: RefCell<Option<Witness>> = const { RefCell::new(None) };
    /// The polls of this thread so far.
    static POLLS: Cell<u64> = const { Cell::new(0) };
    /// No task of a node runs from this poll on.
    static HALT_AT: Cell<u64> = const { Cell::new(u64::MAX) };
}

/// How a task fails to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loop {
    /// Its poll does not return.
    Computes,
    /// It is polled again and again, although nothing happens.
    WakesItself,
}

/// How far the simulation of this process has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of the latest poll of a node's task, counted from one.
    pub poll: u64,
    /// Whether that poll has not returned yet.
    pub is_in_node: bool,
}

/// How far the simulation of this process has come. Any thread may ask.
pub fn progress() -> Progress {
    let progress = PROGRESS.load(Ordering::Relaxed);
    Progress { poll: progress / 2, is_in_node: progress % 2 == 1 }
}

/// While `run` runs on this thread, the first busy loop stops all nodes and goes to the witness, from the task that
/// loops. `endless_poll` is the poll that did not return in an earlier process.
pub fn witnessed<T>(
    endless_poll: Option<u64>,
    witness: impl FnOnce(Loop) + 'static,
    run: impl FnOnce() -> T,
) -> T {
    HALT_AT.set(endless_poll.filter(|poll| *poll > POLLS.get()).unwrap_or(u64::MAX));
    WITNESS.set(Some(Box::new(witness)));
    let ran = run();
    WITNESS.take();
    HALT_AT.set(u64::MAX);
    ran
}

/// Counts the polls of one task of a node.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    polls: u32,
    /// The events of the run when `polls` was last zero, except at the task's start.
    events: Option<u64>,
}

impl Meter {
    /// Polls the task, unless the nodes have been stopped.
    pub(crate) fn poll<T>(&mut self, poll: impl FnOnce() -> Poll<T>) -> Poll<T> {
        if !self.begin() {
            return Poll::Pending;
        }
        let polled = poll();
        PROGRESS.store(2 * POLLS.get(), Ordering::Relaxed);
        polled
    }

    /// Numbers the next poll, and returns whether it may take place.
    fn begin(&mut self) -> bool {
        let number = POLLS.get() + 1;
        POLLS.set(number);
        if number >= HALT_AT.get() {
            report(Loop::Computes);
            return false;
        }
        if self.wakes_itself() && report(Loop::WakesItself) {
            HALT_AT.set(number);
            return false;
        }
        PROGRESS.store(2 * number + 1, Ordering::Relaxed);
        true
    }

    fn wakes_itself(&mut self) -> bool {
        self.polls = (self.polls + 1) % POLLS_MAX;
        if self.polls > 0 {
            return false;
        }
        let events = runtime::activity();
        self.events.replace(events).is_some_and(|before| events - before < EVENTS_MIN)
    }
}

/// Tells the witness, and returns whether there still was one.
fn report(kind: Loop) -> bool {
    WITNESS.take().map(|witness| witness(kind)).is_some()
}
