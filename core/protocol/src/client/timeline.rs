//! Maps the [ticks](crate::wire::ticks) of first rounds to a client's own time, and gives each message its moment.
//!
//! A message can go only into the round whose window has its moment. The participants of a round had the same chance to
//! write in it if their windows are equally long, and no earlier round has used up a part of one. A client that cannot
//! give a round its whole window therefore declines it. None of this depends on messages.
//!
//! All times are those that have really passed since the client's start.

use core::ops::RangeInclusive;
use core::time::Duration;

use crate::crypto::random::Random;
use crate::types::refused::Refused;
use crate::wire::ticks::{self, Ticks};

/// A header is declined if it comes this much later than the least delayed one of its timeline.
const LATENESS_MAX: Duration = Duration::from_secs(15);

/// A gap of this length between two windows is closed. It is also the most that overlaps may add up to.
const JITTER_MAX: Duration = Duration::from_secs(2);

/// A window that is shorter than this, and than the period, is allowed proportionally less jitter. Otherwise a leader could
/// open a round so short that the jitter is all of one client's chance, or none of it.
const FULL_JITTER_SPAN: Duration = Duration::from_secs(8);

/// The client's clock may be faster than the leader's by one part in this many.
const DRIFT: u32 = 100;

/// The allowance for overlaps recovers by one part in this many of the time, which must exceed the drift.
const RECOVERY: u32 = 50;

/// So many first windows may overlap, because a client that has just started can get its headers late.
const WARM_UP: u8 = 3;

/// The moments that a first round covers.
pub type Window = RangeInclusive<Duration>;

/// What a client has learned about time from the first rounds that it was shown.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// The period in the descriptor. It takes precedence, so that no leader can change a client's delays.
    described_ms: Option<u32>,
    /// The newest ticks that were not too late, and when the least delayed header would have brought them.
    anchor: Option<(Ticks, Duration)>,
    /// The ticks that were declined last. They stay declined, although they may have ended the anchor.
    declined: Option<Ticks>,
    /// The newest admitted ticks, and when they ended.
    grid: Option<(Ticks, Duration)>,
    /// The end of all windows so far.
    covered: Duration,
    /// The longest period that a header has named.
    longest: Duration,
    /// How much of [`JITTER_MAX`] overlaps have used.
    overlaps: Duration,
    windows: u8,
}

impl Timeline {
    /// Takes the period from the descriptor, instead of from the headers.
    pub fn describe(&mut self, period: Duration) {
        self.described_ms = Some(period.as_millis().try_into().unwrap_or(u32::MAX));
    }

    /// The round period. Zero if neither the descriptor nor a header has told it.
    #[must_use]
    pub fn period(&self) -> Duration {
        let period_ms = self.described_ms.or(self.grid.map(|(ticks, _)| ticks.period_ms));
        Duration::from_millis(period_ms.unwrap_or(0).into())
    }

    /// The period of the last round, if the descriptor has another.
    #[must_use]
    pub fn other_period(&self) -> Option<Duration> {
        let (described_ms, (ticks, _)) = self.described_ms.zip(self.grid)?;
        (ticks.period_ms != described_ms).then(|| ticks.period())
    }

    /// Takes the ticks of a first round that the client is about to seal. `None` if they cover no time.
    ///
    /// # Errors
    /// If the header is too late, or its window overlaps earlier ones.
    pub fn admit(&mut self, ticks: Ticks, now: Duration) -> Result<Option<Window>, Refused> {
        if self.declined == Some(ticks) {
            return Err(Refused::WrongTime);
        }
        self.place(ticks, now).inspect_err(|_| self.declined = Some(ticks))
    }

    fn place(&mut self, ticks: Ticks, now: Duration) -> Result<Option<Window>, Refused> {
        let opened = self.expected_at(ticks).map_or(now, |expected| expected.min(now));
        if now.saturating_sub(opened) > LATENESS_MAX {
            // One of the two clocks may be wrong, so the next header starts over.
            self.anchor = None;
            return Err(Refused::WrongTime);
        }
        self.anchor = Some((ticks, opened));

        let end = opened.saturating_sub(ticks.lag());
        let start = end.saturating_sub(ticks.span());
        if self.grid.is_none() {
            self.covered = start;
        }
        self.longest = self.longest.max(ticks.period());
        let jitter = self.jitter_of(ticks.span());
        if self.windows >= WARM_UP {
            self.allow_overlap(start, end, jitter)?;
        }
        self.grid = Some((ticks, end));
        if ticks.count == 0 {
            return Ok(None);
        }

        let has_gap = start.saturating_sub(self.covered) > jitter;
        let window = if has_gap { start..=end } else { start.min(self.covered)..=end };
        self.covered = self.covered.max(end);
        self.windows = self.windows.saturating_add(1);
        Ok(Some(window))
    }

    /// When these ticks would arrive if they took as long as the anchor's. `None` on another timeline.
    fn expected_at(&self, ticks: Ticks) -> Option<Duration> {
        let (anchor, at) = self.anchor.filter(|(anchor, _)| anchor.timeline == ticks.timeline)?;
        let passed = Duration::from_millis(ticks.opened_ms.checked_sub(anchor.opened_ms)?);
        Some(at.saturating_add(passed).saturating_add(part(passed, DRIFT)))
    }

    /// The longest gap that is closed before a window of this length, and its longest overlap.
    fn jitter_of(&self, span: Duration) -> Duration {
        let full = self.longest.max(self.period()).min(FULL_JITTER_SPAN);
        let millis = JITTER_MAX.as_millis().saturating_mul(span.min(full).as_millis());
        Duration::from_millis(millis.checked_div(full.as_millis()).unwrap_or(0).try_into().unwrap_or(0))
    }

    fn allow_overlap(&mut self, start: Duration, end: Duration, jitter: Duration) -> Result<(), Refused> {
        let recovered = part(end.saturating_sub(self.covered), RECOVERY);
        let overlap = self.covered.min(end).saturating_sub(start);
        let overlaps = self.overlaps.saturating_sub(recovered).saturating_add(overlap);
        if overlaps > JITTER_MAX || overlap > jitter {
            return Err(Refused::WrongTime);
        }
        self.overlaps = overlaps;
        Ok(())
    }

    /// Forgets the least delayed header, because the length of a suspension is only an estimate.
    pub const fn resume(&mut self) {
        self.anchor = None;
    }

    /// When the newest admitted ticks ended. `None` before the first round.
    #[must_use]
    pub fn last_end(&self) -> Option<Duration> {
        self.grid.map(|(_, end)| end)
    }

    /// The moment of a message that is sent at `now`, and waits for `delay` of its ticks. `after` is the moment of the
    /// last queued message, and only every `cadence`-th tick counts. `None` before the first round.
    #[must_use]
    pub fn moment(
        &self,
        now: Duration,
        after: Option<Duration>,
        delay: u32,
        cadence: u32,
    ) -> Option<Duration> {
        let (ticks, end) = self.grid?;
        let ticks = Ticks { period_ms: self.described_ms.unwrap_or(ticks.period_ms), ..ticks };
        let (period, cadence) = (ticks.period(), cadence.max(1));

        let first = match after.filter(|after| after.saturating_add(period) > now) {
            Some(after) => {
                let next = after.saturating_add(period).saturating_sub(part(period, 4));
                middle_of_next_tick(ticks, end, next.max(now), cadence)
            }
            None if cadence > 1 => middle_of_next_tick(ticks, end, now, cadence),
            None => now,
        };
        Some(first.saturating_add(period.saturating_mul(cadence).saturating_mul(delay)))
    }

    /// For how long after its moment a message waits for a round. No later one can cover it.
    #[must_use]
    pub fn patience(&self) -> Duration {
        let period = self.period();
        ticks::span_max(period).saturating_add(period.max(LATENESS_MAX)).saturating_add(LATENESS_MAX)
    }
}

/// The first middle of a tick from `earliest` on, among the ticks whose number is a multiple of `cadence`. A moment
/// there stays in its tick although the windows move with the network's delay.
fn middle_of_next_tick(ticks: Ticks, end: Duration, earliest: Duration, cadence: u32) -> Duration {
    let (period, half) = (ticks.period(), part(ticks.period(), 2));
    let ahead = earliest.saturating_add(half).saturating_sub(end).as_nanos().div_ceil(period.as_nanos());

    let last = u128::from(ticks.last());
    let ahead = last.saturating_add(ahead).next_multiple_of(cadence.into()).saturating_sub(last);
    end.saturating_add(period.saturating_mul(ahead.try_into().unwrap_or(u32::MAX))).saturating_sub(half)
}

fn part(duration: Duration, divisor: u32) -> Duration {
    duration.checked_div(divisor).unwrap_or_default()
}

/// The send delay: a secret, geometrically distributed number of ticks for each message.
pub struct Delay {
    mean: u32,
    random: Random,
}

impl Delay {
    /// `seed` must be secret.
    #[must_use]
    pub const fn new(mean: u32, seed: [u8; 32]) -> Self {
        Self { mean, random: Random::new(seed) }
    }

    /// The delay of the next message.
    pub fn draw(&mut self) -> u32 {
        let sides = u64::from(self.mean).saturating_add(1);
        (0..u32::MAX).find(|_| self.random.below(sides) == 0).unwrap_or(u32::MAX)
    }
}

impl Default for Delay {
    fn default() -> Self {
        Self::new(0, [0; 32])
    }
}

impl core::fmt::Debug for Delay {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Delay({})", self.mean)
    }
}
