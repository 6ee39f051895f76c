//! Measures whether the memory and open files of the node processes grow during `zipnet bench live`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::usage::{open_files, resident_kib};
use crate::tool::testnet::processes::Node;

/// The growth that is tolerated while a process is watched. Samples differ by this much anyway.
const FLAT_KIB: f64 = 3.0 * 1024.0;
const FLAT_FILES: f64 = 2.0;

/// Memory and open files of one process.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Usage {
    pub(super) name: String,
    pub(super) rss_kib_max: f64,
    pub(super) rss_kib_per_minute: f64,
    pub(super) files_max: f64,
    pub(super) files_per_minute: f64,
    /// The time that the samples span. If it is 0, the growth is unknown.
    pub(super) watched_s: u64,
    /// The most growth per minute that passes, unless the growth is unknown.
    pub(super) tolerated: Option<Growth>,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Growth {
    pub(super) rss_kib_per_minute: f64,
    pub(super) files_per_minute: f64,
}

impl Usage {
    /// Says what the process uses more and more of.
    pub(super) fn leaks(&self) -> Vec<String> {
        let Self { name, rss_kib_per_minute, files_per_minute, tolerated: Some(tolerated), .. } = self else {
            return Vec::new();
        };

        let mut leaks = Vec::new();
        if *rss_kib_per_minute > tolerated.rss_kib_per_minute {
            leaks.push(format!("the memory of {name} grows by {rss_kib_per_minute:.0} KiB per minute"));
        }
        if *files_per_minute > tolerated.files_per_minute {
            leaks.push(format!("the open files of {name} grow by {files_per_minute:.1} per minute"));
        }
        leaks
    }
}

/// What processes use, over time.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// (minutes, KiB, files) by name.
    samples: BTreeMap<String, Vec<(f64, f64, f64)>>,
}

impl Watch {
    pub(super) fn new(nodes: &[Node]) -> Self {
        Self { samples: nodes.iter().map(|node| (node.name.clone(), Vec::new())).collect() }
    }

    pub(super) fn look(&mut self, elapsed: Duration, nodes: &[Node]) {
        for node in nodes {
            let Some(process) = node.process() else { continue };
            if let (Ok(rss), Ok(files)) = (resident_kib(process), open_files(process)) {
                let sample = (elapsed.as_secs_f64() / 60.0, rss, files as f64);
                self.samples.entry(node.name.clone()).or_default().push(sample);
            }
        }
    }

    /// Discards the samples of a process that was restarted.
    pub(super) fn forget(&mut self, name: &str) {
        self.samples.insert(name.to_owned(), Vec::new());
    }

    pub(super) fn usage(&self) -> Vec<Usage> {
        let usage = self.samples.iter().map(|(name, samples)| {
            // The first fifth is skipped, because caches fill during it.
            let steady = &samples[samples.len() / 5..];
            let column = |pick: fn(&(f64, f64, f64)) -> f64| {
                steady.iter().map(|sample| (sample.0, pick(sample))).collect::<Vec<_>>()
            };
            let (memory, files) = (column(|sample| sample.1), column(|sample| sample.2));
            let max = |column: &[(f64, f64)]| column.iter().map(|(_, value)| *value).fold(0.0, f64::max);

            let minutes = steady.first().zip(steady.last()).map_or(0.0, |(first, last)| last.0 - first.0);
            let watched_s = (minutes * 60.0).round() as u64;
            let tolerated =
                Growth { rss_kib_per_minute: FLAT_KIB / minutes, files_per_minute: FLAT_FILES / minutes };
            Usage {
                name: name.clone(),
                rss_kib_max: max(&memory),
                rss_kib_per_minute: slope(&memory),
                files_max: max(&files),
                files_per_minute: slope(&files),
                watched_s,
                tolerated: (watched_s > 0).then_some(tolerated),
            }
        });
        usage.collect()
    }
}

/// The slope of the least-squares line through the points.
fn slope(points: &[(f64, f64)]) -> f64 {
    let count = points.len() as f64;
    let mean = |pick: fn(&(f64, f64)) -> f64| points.iter().map(pick).sum::<f64>() / count;
    let (x, y) = (mean(|point| point.0), mean(|point| point.1));
    let spread: f64 = points.iter().map(|point| (point.0 - x).powi(2)).sum();
    let shared: f64 = points.iter().map(|point| (point.0 - x) * (point.1 - y)).sum();
    if spread > 0.0 { shared / spread } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slopes_are_those_of_the_nearest_line() {
        let line: Vec<_> = (0..10).map(|x| (f64::from(x), 7.0 + 2.0 * f64::from(x))).collect();
        assert!((slope(&line) - 2.0).abs() < 1e-9);
        assert!(slope(&[(0.0, 1.0), (1.0, 2.0), (2.0, 1.0)]).abs() < 1e-9);
        assert!(slope(&[]).abs() < 1e-9 && slope(&[(1.0, 5.0)]).abs() < 1e-9);
    }

    /// A process that gains 1,000 KiB and one file in each minute.
    fn growing_for(minutes: u32) -> Usage {
        let samples = (0..=minutes).map(f64::from).map(|minute| (minute, 1e3 * minute, minute)).collect();
        Watch { samples: [("server-1".to_owned(), samples)].into() }.usage().remove(0)
    }

    #[test]
    fn a_slow_leak_shows_only_in_a_long_run() {
        assert!(growing_for(0).tolerated.is_none());
        assert!(growing_for(1).tolerated.is_some() && growing_for(1).leaks().is_empty());
        assert_eq!(
            growing_for(5).leaks(),
            [
                "the memory of server-1 grows by 1000 KiB per minute",
                "the open files of server-1 grow by 1.0 per minute"
            ]
        );
    }
}
