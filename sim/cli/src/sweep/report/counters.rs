//! The counters that `--verbose` prints, summed over all runs of a scenario.

use std::collections::BTreeMap;

use zipnet_reports::{Counts, RunResult, Seconds};

/// The totals over the runs of a scenario.
#[derive(Debug, Default)]
pub(super) struct Sums {
    pub(super) simulated: Seconds,
    pub(super) cpu: Seconds,
    pub(super) counts: Counts,
    faults: BTreeMap<String, u64>,
    /// Coded rounds by kind and verdict.
    verdicts: BTreeMap<String, u64>,
    /// Whether the runs used real processes.
    live: bool,
    /// The actions that live runs skipped, without duplicates.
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
            for (fault, times) in &result.faults {
                let sum = sums.faults.entry(fault.clone()).or_default();
                *sum = sum.saturating_add(*times);
            }
            for (name, rounds) in result.verdicts.named() {
                let sum = sums.verdicts.entry(name).or_default();
                *sum = sum.saturating_add(rounds);
            }
            for what in &result.not_controlled {
                if !sums.not_controlled.contains(what) {
                    sums.not_controlled.push(what.clone());
                }
            }
        }
        sums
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
    use zipnet_reports::Verdict;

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
    fn what_runs_did_adds_up() {
        let one = RunResult { faults: [("crash".to_owned(), 2)].into(), ..result(0, Verdict::Held) };
        let sums = Sums::of(&[&one, &one]);
        assert_eq!(sums.simulated, Seconds::from_millis(120_000));
        assert!(sums.to_string().ends_with("; faults: crash 4"), "{sums}");
    }
}
