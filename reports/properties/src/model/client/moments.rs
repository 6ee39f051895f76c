//! Models which message a client writes in a first round.
//!
//! It takes the windows and the moments from the client's own `Timeline`. The property `receipts` compares them with
//! the true time.

use core::time::Duration;

use zipnet_core::client::{Delay, Timeline, Window};
use zipnet_core::machine::RequestId;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Header;

use super::{Client, Letter};

#[derive(Debug, Default)]
pub(super) struct Moments {
    pub(super) timeline: Timeline,
    pub(super) delay: Delay,
    /// The time that the client's clock has missed.
    pub(super) uncounted: Duration,
    /// The window of the header that is being considered.
    window: Option<Window>,
}

/// A message's place in time.
#[derive(Clone, Copy, Debug)]
pub(super) enum Moment {
    /// It was sent before the client's first round, with this delay.
    Undecided(u32),
    At(Duration),
    /// A window has included or followed it.
    Past,
}

impl Moments {
    fn elapsed_at(&self, now: Time) -> Duration {
        now.since(Time::default()) + self.uncounted
    }

    fn after(&self, letters: &[Letter], sent: Duration, delay: u32, cadence: u32) -> Moment {
        let pending = letters.iter().filter(|letter| letter.is_waiting());
        let last =
            pending.filter_map(|it| if let Moment::At(at) = it.moment { Some(at) } else { None }).max();
        self.timeline.moment(sent, last, delay, cadence).map_or(Moment::Undecided(delay), Moment::At)
    }
}

impl Client {
    /// The moment of a message that is sent now.
    pub(super) fn draw_moment(&mut self, now: Time) -> Moment {
        let delay = self.moments.delay.draw();
        self.moments.after(&self.letters, self.moments.elapsed_at(now), delay, self.config.cadence)
    }

    /// Whether the client can give a first round its window.
    pub(super) fn admit(&mut self, header: &Header, now: Time) -> bool {
        let now = self.moments.elapsed_at(now);
        let Ok(window) = self.moments.timeline.admit(header.ticks(), now) else { return false };
        self.moments.window = window;

        let end = self.moments.timeline.last_end().unwrap_or_default();
        for place in 0..self.letters.len() {
            if let Moment::Undecided(delay) = self.letters[place].moment {
                self.letters[place].moment =
                    self.moments.after(&self.letters, end, delay, self.config.cadence);
            }
        }
        true
    }

    /// Uses up the admitted window, and returns its earliest message.
    pub(super) fn use_window(&mut self) -> Option<RequestId> {
        let window = self.moments.window.take()?;
        let mut covered = Vec::new();
        for letter in self.letters.iter_mut().filter(|letter| letter.is_waiting()) {
            if let Moment::At(moment) = letter.moment
                && moment <= *window.end()
            {
                covered.extend(window.contains(&moment).then_some((moment, letter.request)));
                letter.moment = Moment::Past;
            }
        }
        covered.into_iter().min_by_key(|(moment, _)| *moment).map(|(_, request)| request)
    }
}
