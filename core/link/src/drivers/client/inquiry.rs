//! When a client that is linked with an aggregator asks the servers for addresses again.
//!
//! That aggregator may be false, replaced or cut off, and it alone would tell the client of others. Only a header that
//! the client can seal proves that it is the right one. No decision depends on whether the client has a message.

use std::time::Duration;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;

/// The shortest time without a sealed round before an inquiry, unless rounds are rarer.
pub(super) const PAUSE: Duration = Duration::from_secs(60);
/// How long an inquiry lasts.
const LASTS: Duration = Duration::from_secs(10);
/// How many times the pause doubles. All clients inquire during a stall, which must not overload the servers.
const DOUBLINGS: u32 = 3;

#[derive(Debug)]
pub(super) struct Inquiry {
    /// When the client last sealed, or started.
    pub(super) sealed_at: Time,
    /// The client's pause is longer by this many 256ths, so that clients do not all inquire at once.
    spread: u8,
    is_open: bool,
}

impl Inquiry {
    pub(super) const fn new(now: Time, client: &PeerId) -> Self {
        Self { sealed_at: now, spread: client.0[0], is_open: false }
    }

    pub(super) const fn is_open(&self) -> bool {
        self.is_open
    }

    /// Opens or ends an inquiry. Returns whether one has ended.
    pub(super) fn update(&mut self, now: Time, pause: Duration) -> bool {
        let silence = now.since(self.sealed_at).as_millis();
        let first = pause.as_millis() * (256 + u128::from(self.spread)) / 256;
        let pause = (0..=DOUBLINGS).map(|times| first << times).rfind(|pause| *pause <= silence);
        let is_due = pause.is_some_and(|pause| silence % pause < LASTS.as_millis());
        core::mem::replace(&mut self.is_open, is_due) && !is_due
    }

    /// Whether no inquiry is open, and none can open until this time.
    pub(super) fn rests_until(&self, later: Time, pause: Duration) -> bool {
        !self.is_open && later.since(self.sealed_at) < pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of the first half hour at which inquiries end.
    fn ends(client: u8) -> Vec<u64> {
        let mut inquiry = Inquiry::new(Time(0), &PeerId([client; 32]));
        (0..1800).filter(|at| inquiry.update(Time(0).after(Duration::from_secs(*at)), PAUSE)).collect()
    }

    #[test]
    fn inquiries_are_spread_and_become_rarer_but_never_stop() {
        assert_eq!(ends(0), [70, 130, 250, 490, 970, 1450]);
        assert_eq!(ends(128), [100, 190, 370, 730, 1450]);
    }
}
