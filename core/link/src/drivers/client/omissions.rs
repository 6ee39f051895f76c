//! Notices that rounds finish while a client is shown none of their headers.

use std::time::Duration;

use zipnet_core::types::id::Round;
use zipnet_core::types::time::Time;

/// For how long such records must keep arriving. Those that a client fetches after an absence come at once.
const LASTING: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Omissions {
    /// The newest round that the client has sealed, or of which it has seen a record since.
    newest: Round,
    /// When the first and the last record of a later round than its last envelope's arrived.
    between: Option<(Time, Time)>,
}

impl Omissions {
    pub(super) const fn sealed(&mut self, round: Round) {
        *self = Self { newest: round, between: None };
    }

    pub(super) fn confirmed(&mut self, now: Time, round: Round, patience: Duration) {
        if round > self.newest {
            let first =
                self.between.filter(|(_, last)| now.since(*last) <= patience).map_or(now, |(first, _)| first);
            *self = Self { newest: round, between: Some((first, now)) };
        }
    }

    /// `patience` is how long a round may take.
    pub(super) fn go_on(&self, now: Time, patience: Duration) -> bool {
        self.between.is_some_and(|(first, last)| last.since(first) >= LASTING && now.since(last) <= patience)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::at;

    #[test]
    fn records_must_keep_arriving_without_an_envelope() {
        let (mut omissions, patience) = (Omissions::default(), Duration::from_secs(18));
        omissions.sealed(Round(1));
        for (time, round, go_on) in
            [(0, 1, false), (3, 2, false), (60, 9, false), (69, 10, false), (72, 11, true)]
        {
            omissions.confirmed(at(time * 1_000), Round(round), patience);
            assert_eq!(omissions.go_on(at(time * 1_000), patience), go_on, "r{round}");
        }
        assert!(!omissions.go_on(at(91_000), patience));
        omissions.sealed(Round(12));
        assert!(!omissions.go_on(at(73_000), patience));
    }
}
