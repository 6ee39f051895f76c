//! The exit codes of `zipnet-sim` and their precedence.

use core::fmt;
use std::process;

use zipnet_facts::ExitCode;

/// The exit codes of `zipnet-sim`. The numbers are an interface: scripts and CI branch on them. Reasons for which a
/// node can also exit have the numbers of [`ExitCode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Exit {
    /// Every expectation held.
    Held,
    /// An expectation was violated: safety.
    Violated,
    /// A flag was mistyped.
    Usage,
    /// Inconclusive: a limit was hit, the sweep was interrupted, or something that must happen in at least one seed
    /// never did.
    Inconclusive,
    /// Nothing was selected to run. Never success.
    NothingSelected,
    /// A repeated run diverged from the original.
    Diverged,
    /// No convergence where the scenario demands it: liveness.
    NotConverged,
    /// A scenario file is invalid.
    InvalidScenario,
    /// A bug in the simulator: a run crashed, or returned an invalid result.
    Internal,
    /// A value is wrong or a required one is missing, whatever its source.
    Configuration,
}

impl Exit {
    /// Every exit code there is.
    pub const ALL: [Self; 10] = [
        Self::Held,
        Self::Violated,
        Self::Usage,
        Self::Inconclusive,
        Self::NothingSelected,
        Self::Diverged,
        Self::NotConverged,
        Self::InvalidScenario,
        Self::Internal,
        Self::Configuration,
    ];

    /// The number with which the process exits.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Held => 0,
            Self::Violated => 1,
            Self::Usage => ExitCode::Usage.number(),
            Self::Inconclusive => 3,
            Self::NothingSelected => 4,
            Self::Diverged => 5,
            Self::NotConverged => 6,
            Self::InvalidScenario => ExitCode::Data.number(),
            Self::Internal => ExitCode::Broken.number(),
            Self::Configuration => ExitCode::Config.number(),
        }
    }

    /// Whether this outcome takes precedence over `other`.
    ///
    /// Among the outcomes of a sweep, the order is 1 > 70 > 65 > 5 > 6 > 3 > 0, so that nothing hides a violation. The
    /// remaining three codes end a process before anything runs, so they outrank all others: 2, then 78, then 4.
    #[must_use]
    pub const fn outranks(self, other: Self) -> bool {
        self.rank() > other.rank()
    }

    /// The outcome of a process that has both to report.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        if other.outranks(self) { other } else { self }
    }

    const fn rank(self) -> u8 {
        match self {
            Self::Held => 0,
            Self::Inconclusive => 1,
            Self::NotConverged => 2,
            Self::Diverged => 3,
            Self::InvalidScenario => 4,
            Self::Internal => 5,
            Self::Violated => 6,
            Self::NothingSelected => 7,
            Self::Configuration => 8,
            Self::Usage => 9,
        }
    }
}

impl From<Exit> for process::ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self {
            Self::Held => "every expectation held",
            Self::Violated => "an expectation was violated",
            Self::Usage => "a flag was wrong",
            Self::Inconclusive => "inconclusive",
            Self::NothingSelected => "nothing was selected to run",
            Self::Diverged => "a repeated run diverged",
            Self::NotConverged => "no convergence: a wait timed out, or a command failed",
            Self::InvalidScenario => "a scenario file is invalid",
            Self::Internal => "a bug in the simulator",
            Self::Configuration => "a value is wrong or missing",
        };
        f.pad(what)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_codes_are_the_documented_numbers() {
        assert_eq!(Exit::ALL.map(Exit::code), [0, 1, 2, 3, 4, 5, 6, 65, 70, 78]);
    }

    #[test]
    fn precedence_is_the_documented_table() {
        // Each code outranks all later ones.
        let table = [1, 70, 65, 5, 6, 3, 0];
        let exit_of = |code: u8| Exit::ALL.into_iter().find(|exit| exit.code() == code).unwrap();
        for (position, greater) in table.iter().enumerate() {
            assert_eq!(exit_of(*greater).and(exit_of(*greater)), exit_of(*greater));
            for lesser in &table[position + 1..] {
                assert_eq!(exit_of(*greater).and(exit_of(*lesser)).code(), *greater);
                assert_eq!(exit_of(*lesser).and(exit_of(*greater)).code(), *greater);
            }
        }
    }

    #[test]
    fn only_held_is_success() {
        assert_eq!(Exit::ALL.into_iter().filter(|exit| exit.code() == 0).count(), 1);
        for exit in Exit::ALL {
            assert_ne!(exit.and(Exit::NothingSelected), Exit::Held);
        }
    }
}
