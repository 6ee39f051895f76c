//! Tells live messages from those that a member has missed. Records carry no time, so it uses the member's own clocks.

use super::{Arrival, Moment};

/// A process without a tick for this many seconds was suspended. A shorter interruption is no absence.
const ABSENCE_S: u64 = 10;
/// The nodes send their recent records like live ones, so all count as missed for this many seconds after the first.
const BACKLOG_S: u64 = 3;

#[derive(Debug, Default)]
pub(super) struct Presence {
    state: State,
    /// The date of the last live record. Every later record was published after it.
    pub(super) read_at: Option<u64>,
    /// The elapsed time of the last tick or record.
    running_at: u64,
    /// The elapsed time at which this process was last present.
    present_at: Option<u64>,
    /// Whether the current absence has been noticed, and whether its first message is still to come.
    is_noticed: bool,
    is_mark_due: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Away,
    /// Records have been arriving since this elapsed time.
    Returning(u64),
    Present,
}

impl Presence {
    pub(super) fn tick(&mut self, now: Moment, is_following: bool) {
        self.notice_suspension(now);
        match self.state {
            _ if !is_following => self.state = State::Away,
            State::Away => {}
            State::Returning(since) if now.elapsed.saturating_sub(since) < BACKLOG_S => {}
            State::Returning(_) | State::Present => {
                self.state = State::Present;
                self.present_at = Some(now.elapsed);
                self.is_noticed = false;
            }
        }
    }

    /// A confirmed record arrives in its turn.
    pub(super) fn note_record(&mut self, now: Moment) {
        self.notice_suspension(now);
        match self.state {
            State::Away => self.state = State::Returning(now.elapsed),
            State::Returning(_) => {}
            State::Present => self.read_at = Some(now.date),
        }
        if self.is_absent(now) && !self.is_noticed {
            self.is_noticed = true;
            self.is_mark_due = self.read_at.is_some();
        }
    }

    pub(super) fn arrival(&self, now: Moment) -> Arrival {
        if !self.is_absent(now) {
            return Arrival::at(now);
        }
        Arrival { fetched: true, after: self.read_at.filter(|date| *date <= now.date), ..Arrival::at(now) }
    }

    /// Whether the message that is being listed is the first after an absence.
    pub(super) fn take_mark(&mut self) -> bool {
        core::mem::take(&mut self.is_mark_due)
    }

    fn is_absent(&self, now: Moment) -> bool {
        self.state != State::Present
            && self.present_at.is_none_or(|at| now.elapsed.saturating_sub(at) >= ABSENCE_S)
    }

    fn notice_suspension(&mut self, now: Moment) {
        if now.elapsed.saturating_sub(self.running_at) >= ABSENCE_S {
            self.state = State::Away;
        }
        self.running_at = now.elapsed;
    }
}
