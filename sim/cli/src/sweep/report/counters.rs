//! The counters that `--verbose` prints, summed over all runs of a scenario.

use std::collections::BTreeMap;

use zipnet_reports_format::run::idle::MARGIN;
use zipnet_reports_format::{Counts, RunResult, Seconds};

/// The totals over the runs of a scenario.
#[derive(Debug, Default)]
pub(super) struct Sums {
    pub(super) simulated: Seconds,
    pub(super) cpu: Seconds,
    pub(super) counts: Counts,
    /// Messages by kind, in all and in idle time.
    sent: BTreeMap<String, u64>,
    idle_sent: BTreeMap<String, u64>,
    faults: BTreeMap<String, u64>,
    /// Coded rounds by kind and verdict.
    verdicts: BTreeMap<String, u64>,
    /// Whether the runs used real processes.
    live: bool,
    /// The actions that runs skipped or imitated, without duplicates.
    pub(super) not_controlled: Vec<String>,
}

impl Sums {
    pub(super) fn of(results: &[&RunResult]) -> Self {
        let mut sums = Self::default();
        for result in results {
            sums.simulated = sums.simulated + result.simulated_s;
            sums.cpu = sums.cpu + result.cpu_s;
            sums.counts.add(&result.counts);
            sums.live |= result.live;
            add(&mut sums.sent, result.sent.clone());
            add(&mut sums.idle_sent, result.idle_sent.clone());
            add(&mut sums.faults, result.faults.clone());
            add(&mut sums.verdicts, result.verdicts.named());
            for what in &result.not_controlled {
                if !sums.not_controlled.contains(what) {
                    sums.not_controlled.push(what.clone());
                }
            }
        }
        sums
    }

    /// A table of what all nodes did, per finalized round and per idle second. The first column includes idle time.
    /// What never happened or was not counted has no row, so live runs have no table.
    pub(super) fn rates(&self) -> Vec<String> {
        let counts = &self.counts;
        let totals = [
            ("timers", counts.timers, counts.idle_timers),
            ("writes", counts.writes, counts.idle_writes),
            ("syncs", counts.syncs, counts.idle_syncs),
            ("messages sent", self.sent.values().copied().fold(0, u64::saturating_add), counts.idle_messages),
        ];
        let kinds = self.sent.iter().map(|(kind, all)| {
            (format!("  {kind}"), *all, self.idle_sent.get(kind).copied().unwrap_or_default())
        });
        let rate = |count: u64, divisor: f64| {
            if divisor > 0.0 { format!("{:.2}", count as f64 / divisor) } else { "-".to_owned() }
        };
        let (rounds, seconds) = (counts.rounds_finalized as f64, counts.idle_ms as f64 / 1e3);
        let row = |name: &str, round: &str, idle: &str| format!("{name:<24} {round:>10} {idle:>16}");
        let rows = totals.into_iter().map(|(name, all, idle)| (name.to_owned(), all, idle)).chain(kinds);
        let mut rows: Vec<_> = rows
            .filter(|(_, all, _)| *all > 0)
            .map(|(name, all, idle)| row(&name, &rate(all, rounds), &rate(idle, seconds)))
            .collect();
        if !rows.is_empty() {
            rows.insert(0, row("all nodes", "per round", "per idle second"));
            rows.push(format!("idle for {seconds:.1} s: between rounds, and at least {MARGIN:?} from both"));
        }
        rows
    }
}

fn add(sums: &mut BTreeMap<String, u64>, counts: impl IntoIterator<Item = (String, u64)>) {
    for (name, count) in counts {
        let sum = sums.entry(name).or_default();
        *sum = sum.saturating_add(count);
    }
}

impl core::fmt::Display for Sums {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let mut counts = self.counts.named().to_vec();
        if self.live {
            // A live run uses the system's disks and links, so these counters are not available.
            let elsewhere =
                ["syncs", "messages", "drops", "duplicates", "bytes sent", "bytes written", "dials"];
            counts.retain(|(name, _)| !elsewhere.contains(name));
        }
        let verdicts = self.verdicts.iter().map(|(name, rounds)| (name.as_str(), *rounds));
        let counts: Vec<_> =
            counts.into_iter().chain(verdicts).map(|(name, count)| format!("{name} {count}")).collect();
        f.write_str(&counts.join(", "))?;
        let faults: Vec<_> = self.faults.iter().map(|(fault, times)| format!("{fault} {times}")).collect();
        if faults.is_empty() { Ok(()) } else { write!(f, "; faults: {}", faults.join(", ")) }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_reports_format::Verdict;

    use super::*;
    use crate::sweep::tests::result;

    #[test]
    fn runs_on_processes_say_what_they_left_out_once() {
        let one = RunResult {
            live: true,
            not_controlled: vec!["the network".to_owned()],
            ..result(0, Verdict::Held)
        };
        let sums = Sums::of(&[&one, &one]);
        assert_eq!(sums.not_controlled, ["the network"]);
        assert!(
            !sums.to_string().contains("syncs") && sums.to_string().contains("rounds finalized"),
            "{sums}"
        );
        assert!(Sums::of(&[&result(0, Verdict::Held)]).to_string().contains("syncs"));
    }

    #[test]
    fn counts_are_divided_by_rounds_and_by_idle_time() {
        let idle = Counts { idle_ms: 2_000, idle_timers: 6, idle_messages: 1, ..Counts::default() };
        let one = RunResult {
            counts: Counts { rounds_finalized: 4, timers: 40, writes: 30, syncs: 10, ..idle },
            sent: [("append".to_owned(), 8), ("gossip".to_owned(), 2)].into(),
            idle_sent: [("gossip".to_owned(), 1)].into(),
            ..result(0, Verdict::Held)
        };
        let table = "\
all nodes                 per round  per idle second
timers                        10.00             3.00
writes                         7.50             0.00
syncs                          2.50             0.00
messages sent                  2.50             0.50
  append                       2.00             0.00
  gossip                       0.50             0.50
idle for 4.0 s: between rounds, and at least 100ms from both";
        assert_eq!(Sums::of(&[&one, &one]).rates().join("\n"), table);
    }

    #[test]
    fn a_rate_needs_a_count_and_a_divisor() {
        let mut one = result(0, Verdict::Held);
        assert_eq!(Sums::of(&[&one]).rates(), [""; 0]);
        one.counts.syncs = 3;
        assert_eq!(Vec::from_iter(Sums::of(&[&one]).rates()[1].split_whitespace()), ["syncs", "-", "-"]);
    }

    #[test]
    fn what_runs_did_adds_up() {
        let one = RunResult { faults: [("crash".to_owned(), 2)].into(), ..result(0, Verdict::Held) };
        let sums = Sums::of(&[&one, &one]);
        assert_eq!(sums.simulated, Seconds::from_millis(120_000));
        assert!(sums.to_string().ends_with("; faults: crash 4"), "{sums}");
    }
}
