//! Statistics of rounds, from the log lines of the first server.

use std::collections::BTreeMap;
use std::time::SystemTime;

use hdrhistogram::Histogram;
use serde::Deserialize as _;
use serde_json::Value;
use zipnet_core::types::id::Round;
use zipnet_facts::{Account, Fact};

/// What a log line reports about a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// With the sizes of its roster and of its client set.
    Opened {
        servers: usize,
        clients: usize,
    },
    Finalized,
    Abandoned,
}

/// The rounds since the last [`Rounds::reset`].
pub(super) struct Rounds {
    micros: Histogram<u64>,
    opened: BTreeMap<Round, SystemTime>,
    /// The number of participants in each finalized round.
    pub(super) participants: Vec<u64>,
    pub(super) abandoned: u64,
    /// How many rounds were abandoned after a restart had begun.
    pub(super) excused: u64,
    pub(super) restarting: bool,
}

impl Default for Rounds {
    fn default() -> Self {
        Self {
            micros: Histogram::new_with_bounds(1, 3_600_000_000, 3).expect("the bounds are in order"),
            opened: BTreeMap::new(),
            participants: Vec::new(),
            abandoned: 0,
            excused: 0,
            restarting: false,
        }
    }
}

impl Rounds {
    /// Forgets the rounds that have ended.
    pub(super) fn reset(&mut self) {
        *self = Self { opened: core::mem::take(&mut self.opened), ..Self::default() };
    }

    pub(super) fn hear(&mut self, name: &str, line: &Value) -> Option<Step> {
        if name != "server-1" {
            return None;
        }
        let at = humantime::parse_rfc3339(line["timestamp"].as_str()?).ok()?;
        match Account::deserialize(line).ok()?.fact {
            Fact::RoundOpened { round, servers, clients, .. } => {
                self.opened.insert(round, at);
                Some(Step::Opened { servers: servers.len(), clients: clients.try_into().ok()? })
            }
            Fact::RoundFinalized { end } => {
                let took = self.opened.remove(&end.round).and_then(|opened| at.duration_since(opened).ok());
                if let Some(took) = took {
                    self.micros.saturating_record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
                }
                self.participants.push(end.participants.into());
                Some(Step::Finalized)
            }
            Fact::RoundAbandoned { round, .. } => {
                self.opened.remove(&round);
                self.abandoned += 1;
                self.excused += u64::from(self.restarting);
                Some(Step::Abandoned)
            }
            _ => None,
        }
    }

    pub(super) fn finalized(&self) -> u64 {
        self.participants.len() as u64
    }

    pub(super) fn participants_min(&self) -> u64 {
        self.participants.iter().copied().min().unwrap_or(0)
    }

    /// A quantile of the time from opening to finalization.
    pub(super) fn duration_ms(&self, quantile: f64) -> f64 {
        self.micros.value_at_quantile(quantile) as f64 / 1000.0
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::committee::Abandonment;
    use zipnet_core::types::id::{Digest, LogId, PeerId};
    use zipnet_facts::RoundEnd;

    use super::*;

    #[test]
    fn rounds_are_timed_by_what_the_first_server_says() {
        let mut rounds = Rounds::default();
        let line = |at: &str, fact: Fact| {
            let mut line = serde_json::to_value(Account { process: String::new(), seq: 0, node: None, fact })
                .expect("it is data");
            line["timestamp"] = at.into();
            line
        };
        let (log, header, server) = (LogId::default(), Digest::default(), PeerId::default());
        let opened = Fact::RoundOpened {
            log,
            round: Round(7),
            index: 4,
            header,
            servers: vec![server],
            clients: 3,
            min_participants: 2,
            aggregator: server,
        };
        let opened = line("2026-01-01T00:00:00.000000Z", opened);
        let end = RoundEnd {
            log,
            round: Round(7),
            index: 9,
            term: Some(1),
            header,
            record: header,
            previous: header,
            participants: 3,
            servers: vec![server],
            signed: vec![server],
            partials: vec![server],
        };
        let finalized = line("2026-01-01T00:00:00.250000Z", Fact::RoundFinalized { end });
        assert_eq!(rounds.hear("server-2", &opened), None);
        assert_eq!(rounds.hear("server-1", &opened), Some(Step::Opened { servers: 1, clients: 3 }));
        rounds.reset();
        rounds.hear("server-1", &finalized);
        let abandoned = Fact::RoundAbandoned {
            round: Round(8),
            index: 12,
            header,
            reason: Abandonment::Unsigned,
            missing: vec![],
        };
        rounds.hear("server-1", &line("2026-01-01T00:00:01Z", abandoned));
        assert_eq!((rounds.finalized(), rounds.abandoned, rounds.excused), (1, 1, 0));
        assert_eq!(rounds.participants_min(), 3);
        assert!((249.0..=251.0).contains(&rounds.duration_ms(0.5)));
    }
}
