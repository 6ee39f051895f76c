//! Which seeds a scenario runs with, and which of its runs are repeated.

use core::ops::RangeInclusive;

/// Which seeds were asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Choice {
    /// None in particular: [`DEFAULT_SEEDS`] for a sweep, up to [`HUNT_SEEDS`] for a canary.
    #[default]
    Default,
    /// A single seed. Checks over all seeds are skipped.
    One(u64),
    /// A range of seeds.
    Sweep(Seeds),
}

/// How many seeds a scenario is run with.
pub(crate) const DEFAULT_SEEDS: u64 = 20;

/// The maximum number of seeds when running until saturation.
pub(crate) const SEARCH_SEEDS: u64 = 10_000;

/// Within how many seeds a planted defect must be found.
pub(crate) const HUNT_SEEDS: u64 = 50;

/// The number of seeds that a canary may always take, whatever its median. Every code change gives different runs, and
/// chance alone exceeds twice the median in up to one build of four.
pub(crate) const HUNT_SEEDS_MIN: u64 = 10;

/// Consecutive seeds; possibly none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seeds {
    /// No seeds.
    None,
    /// From the first to the last, both included.
    Through {
        /// The first seed.
        first: u64,
        /// The last seed, not below the first.
        last: u64,
    },
}

/// One of several equal shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    /// Which one, counted from zero.
    pub(crate) index: u64,
    /// Of how many; at least one.
    pub(crate) count: u64,
}

/// A share in thousandths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Permille(pub(crate) u16);

impl Choice {
    /// At most this many of the seeds, from the first one on.
    pub(crate) fn first(self, count: usize) -> Vec<u64> {
        let seeds = match self {
            Self::Default => Seeds::count(DEFAULT_SEEDS),
            Self::One(seed) => return vec![seed],
            Self::Sweep(seeds) => seeds,
        };
        seeds.range().into_iter().flatten().take(count).collect()
    }
}

impl Default for Shard {
    /// All seeds.
    fn default() -> Self {
        Self { index: 0, count: 1 }
    }
}

impl Shard {
    /// The shard as the command line writes it, or `None` if it is the whole sweep.
    pub(crate) fn name(self) -> Option<String> {
        (self.count > 1).then(|| format!("{}/{}", self.index + 1, self.count))
    }
}

impl Seeds {
    /// The first `count` seeds.
    pub(crate) const fn count(count: u64) -> Self {
        match count.checked_sub(1) {
            Some(last) => Self::Through { first: 0, last },
            None => Self::None,
        }
    }

    /// The range, if there is a seed in it.
    pub(crate) const fn range(self) -> Option<RangeInclusive<u64>> {
        match self {
            Self::None => None,
            Self::Through { first, last } => Some(first..=last),
        }
    }
}
