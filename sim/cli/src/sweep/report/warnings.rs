//! The warnings of a scenario's runs.

use std::collections::BTreeMap;

use zipnet_reports_format::words::counted_len;
use zipnet_reports_format::{Item, RunResult};

/// Each kind of warning once, in the words of the first run that has it.
pub(super) fn of(results: &[&RunResult]) -> Vec<String> {
    let mut kinds = BTreeMap::new();
    for result in results {
        for (kind, text) in &result.warnings {
            kinds.entry(kind).or_insert((text, result.seed, 0)).2 += 1;
        }
    }
    let describe = |(kind, (text, seed, runs)): (&String, (&String, u64, usize))| {
        let some = format!(", in {runs} of {}, first with seed {seed}", counted_len(results.len(), "run"));
        format!("{kind}{}: {text}", if runs < results.len() { &some } else { "" })
    };
    kinds.into_iter().map(describe).collect()
}

/// One warning for all items that had no effect for the same reason.
pub(super) fn of_items(items: &[Item]) -> impl Iterator<Item = String> {
    let mut reasons: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for Item { id, what, line, why_not, .. } in items {
        reasons
            .entry(why_not.as_deref().unwrap_or_default())
            .or_default()
            .push(format!("`{what}` in {id} (line {line})"));
    }
    reasons.into_iter().map(|(why, places)| format!("no-effect: {}: {why}", places.join(", ")))
}

#[cfg(test)]
mod tests {
    use zipnet_reports_format::Verdict;

    use super::*;
    use crate::sweep::tests::result;

    #[test]
    fn each_kind_is_shown_once_with_the_runs_that_have_it() {
        let run = |seed: u64, kinds: &[&str]| RunResult {
            warnings: kinds.iter().map(|kind| ((*kind).to_owned(), format!("text {seed}"))).collect(),
            ..result(seed, Verdict::Held)
        };
        let runs = [run(0, &["always"]), run(1, &["always", "rare"]), run(2, &["always", "rare"])];
        let expected = ["always: text 0", "rare, in 2 of 3 runs, first with seed 1: text 1"];
        assert_eq!(of(&runs.each_ref()), expected);
    }
}
