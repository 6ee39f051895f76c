//! How the runs of a scenario differ from seed to seed.

use std::collections::BTreeMap;

use maud::{Html, html};
use zipnet_reports_format::words::amount;
use zipnet_reports_format::{RunResult, ScenarioResult};

/// Bars of a histogram.
const BARS: u64 = 16;

/// What was measured in the runs of one scenario.
#[derive(Debug, Default)]
pub(super) struct Spreads {
    millis: Spread,
    /// By the name of the count.
    counts: BTreeMap<&'static str, Spread>,
    /// By the id of the threshold.
    thresholds: BTreeMap<String, Spread>,
    /// The anonymity set size (honest clients) of each finalized round.
    pub(super) crowds: Spread,
}

/// How often each value occurred, and the first seed with it.
#[derive(Debug, Default)]
pub(super) struct Spread(BTreeMap<u64, (u64, u64)>);

impl Spreads {
    pub(super) fn add(&mut self, run: &RunResult) {
        // Like the counts, this excludes the time for which a run continues after its last step.
        self.millis.add(run.simulated_s.millis().saturating_sub(run.lingered_s.millis()), 1, run.seed);
        let counts = [
            ("elections", run.counts.elections),
            ("messages between nodes", run.counts.messages),
            ("rounds abandoned", run.counts.rounds_abandoned),
            ("rounds finalized", run.counts.rounds_finalized),
            ("coded series", run.verdicts.first.values().copied().fold(0, u64::saturating_add)),
            ("repeats finalized", run.verdicts.repeats.values().copied().fold(0, u64::saturating_add)),
        ];
        for (name, count) in counts {
            self.counts.entry(name).or_default().add(count, 1, run.seed);
        }
        for (id, samples) in &run.thresholds {
            let spread = self.thresholds.entry(id.clone()).or_default();
            samples.iter().for_each(|sample| spread.add(*sample, 1, run.seed));
        }
        for (crowd, rounds) in &run.crowds {
            self.crowds.add(*crowd, *rounds, run.seed);
        }
    }

    /// The table of variation across seeds, which is omitted for a single run.
    pub(super) fn show(&self, scenario: &ScenarioResult) -> Html {
        let rows = html! {
            (self.millis.row("length of the procedure", true))
            @for (name, spread) in &self.counts {
                @if spread.0.keys().any(|count| *count > 0) { (spread.row(name, false)) }
            }
            @for threshold in &scenario.thresholds {
                @if let Some(spread) = self.thresholds.get(&threshold.id) { (spread.row(&threshold.metric, threshold.is_time)) }
            }
        };
        html! { @if self.millis.samples() > 1 { h3 { "Variation across seeds" } (table("measured", &rows)) } }
    }
}

/// Rows of spreads under their headings.
pub(super) fn table(what: &str, rows: &Html) -> Html {
    html! {
        div class="wide" {
            table class="spreads" {
                thead { tr { th { (what) } @for name in ["least", "median", "most"] { th class="number" { (name) } } th { "spread" } } }
                tbody { (rows) }
            }
        }
    }
}

impl Spread {
    fn add(&mut self, value: u64, times: u64, seed: u64) {
        let (count, first) = self.0.entry(value).or_insert((0, seed));
        (*count, *first) = (count.saturating_add(times), seed.min(*first));
    }

    pub(super) fn samples(&self) -> u64 {
        self.0.values().fold(0, |sum, (times, _)| sum.saturating_add(*times))
    }

    /// A row of [`table`]; none without samples.
    pub(super) fn row(&self, name: &str, is_time: bool) -> Html {
        let (Some(least), Some(median), Some(most)) =
            (self.0.first_key_value(), self.median(), self.0.last_key_value())
        else {
            return html! {};
        };
        let varies = self.0.len() > 1;
        let extreme = |(value, (_, seed)): (&u64, &(u64, u64))| {
            html! { td class="number" { (amount(*value, is_time)) @if varies { small { "seed " (seed) } } } }
        };
        html! {
            tr {
                td { (name) } (extreme(least)) td class="number" { (amount(median, is_time)) } (extreme(most))
                td { @if varies { (histogram(&self.bars(*least.0, *most.0))) } @else { "none" } }
            }
        }
    }

    fn median(&self) -> Option<u64> {
        let mut before = self.samples() / 2;
        for (value, (times, _)) in &self.0 {
            let Some(rest) = before.checked_sub(*times) else { return Some(*value) };
            before = rest;
        }
        None
    }

    /// How many samples lie in each of some ranges of equal width.
    fn bars(&self, least: u64, most: u64) -> Vec<u64> {
        let width = (most - least) / BARS + 1;
        let bar = |index: u64| {
            let from = least + index * width;
            let within = self.0.range(from..=from.saturating_add(width - 1));
            within.fold(0_u64, |sum, (_, (times, _))| sum.saturating_add(*times))
        };
        (0..=(most - least) / width).map(bar).collect()
    }
}

fn histogram(bars: &[u64]) -> Html {
    let highest = u128::from(bars.iter().copied().fold(1, u64::max));
    let counts: Vec<_> = bars.iter().map(u64::to_string).collect();
    html! {
        svg class="histogram" viewBox={ "0 0 " (10 * bars.len()) " 20" } preserveAspectRatio="none" role="img" {
            title { "Runs per bin, from the lowest value to the highest: " (counts.join(", ")) }
            path d={ @for (index, count) in bars.iter().enumerate().filter(|(_, count)| **count > 0) {
                "M" (10 * index) " 20v-" ((20 * u128::from(*count)).div_ceil(highest)) "h9V20z"
            } } {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_sample_is_in_one_bar_and_extremes_name_their_first_seed() {
        let mut spread = Spread::default();
        for (value, times, seed) in [(2, 1, 9), (2, 1, 4), (3, 1, 0), (5, 4, 7)] {
            spread.add(value, times, seed);
        }
        assert_eq!((spread.bars(2, 5), spread.median()), (vec![2, 1, 0, 4], Some(5)));
        let row = spread.row("crowd", false).into_string();
        assert!(row.contains(">2<small>seed 4<") && row.contains(">5<small>seed 7<"), "{row}");
        spread.add(u64::MAX, 1, 0);
        let bars = spread.bars(2, u64::MAX);
        assert_eq!((bars.len(), bars[0], bars[15]), (16, 7, 1));
    }
}
