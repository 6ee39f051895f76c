//! Prints what a pass does not cover. Without `--verbose`, it leaves out what needs no action.

use zipnet_reports::report::{CaveatGroup, NAMED_MAX, NOT_COVERED};
use zipnet_reports_format::Caveat;
use zipnet_reports_format::words::counted_len;

use super::lines::Layout;

/// The kinds that need no action: a scenario declares them itself, or every sweep of that sort has them.
const ROUTINE: [&str; 11] = [
    Caveat::PROPERTY_WITHOUT_CASE,
    "declared-cause",
    "declared-leftover",
    "declared-pause",
    "may-do-nothing",
    "precaution",
    "previous-partly-judged",
    "previous-unjudged",
    "previous-waived",
    "skipped-step",
    "weaker-setting",
];

/// The kind of a scenario that is no procedure. Its subject is the reason.
const MECHANISM: &str = "mechanism";

const WHOLE_LIST: &str = "--verbose, --report and --statement list all that a pass does not cover.";

/// The list and an empty line, or nothing. `show` writes the name of a scenario.
pub(super) fn describe<'a>(
    groups: &[CaveatGroup<'a>],
    layout: Layout,
    is_verbose: bool,
    show: impl Fn(&'a str) -> &'a str,
) -> Vec<String> {
    if groups.is_empty() {
        return Vec::new();
    }
    let named_max = if is_verbose { usize::MAX } else { NAMED_MAX };
    let shown = Vec::from_iter(groups.iter().filter(|group| is_verbose || !ROUTINE.contains(&group.kind)));
    let mut is_whole = shown.len() == groups.len();

    let mut lines = Vec::from_iter((!shown.is_empty()).then(|| format!("{NOT_COVERED}:")));
    for group in shown {
        lines.push(layout.bullet(&group.heading()));
        if group.kind == MECHANISM && group.scenario_count() > named_max {
            let scenarios = counted_len(group.scenario_count(), "scenario");
            lines.push(layout.below_bullet(&format!("{scenarios}, whose reasons --verbose lists")));
            is_whole = false;
        } else {
            let texts = group.occurrences.iter().map(|occurrence| occurrence.describe(named_max, &show));
            lines.extend(texts.filter(|text| !text.is_empty()).map(|text| layout.below_bullet(&text)));
        }
    }

    if !is_whole {
        lines.push(layout.plain(WHOLE_LIST));
    }
    lines.push(String::new());
    lines
}

#[cfg(test)]
mod tests {
    use zipnet_reports::Report;
    use zipnet_reports_format::{Line, ScenarioResult};

    use super::*;

    /// The list for scenarios `s0`, `s1` and so on, each with one caveat of this kind and a subject of its own.
    fn listed(kind: &str, scenarios: usize, is_verbose: bool) -> String {
        let mut report = Report::default();
        for index in 0..scenarios {
            let caveat = Caveat { subject: Some(format!("reason {index}")), ..Caveat::new(kind, "Waived") };
            let scenario =
                ScenarioResult { name: format!("s{index}"), not_covered: vec![caveat], ..Default::default() };
            report.add(&Line::Scenario(Box::new(scenario)));
        }
        let layout = Layout::new(80, false, core::iter::empty());
        describe(&report.not_covered(), layout, is_verbose, |name| name).join("\n")
    }

    #[test]
    fn a_routine_entry_is_left_to_verbose_and_any_other_is_shown() {
        assert_eq!(listed("skipped-step", 1, false), format!("{WHOLE_LIST}\n"));
        let whole = "What a pass does not cover:\n  - Waived:\n      reason 0\n";
        assert_eq!(listed("skipped-step", 1, true), whole);
        assert_eq!(listed("unheard-of", 1, false), whole);
    }

    #[test]
    fn the_reasons_of_more_than_three_mechanisms_are_counted() {
        assert!(listed(MECHANISM, 3, false).ends_with("reason 2 (in s2)\n"));
        let folded = format!("Waived:\n      4 scenarios, whose reasons --verbose lists\n{WHOLE_LIST}\n");
        assert!(listed(MECHANISM, 4, false).ends_with(&folded));
        assert!(listed(MECHANISM, 4, true).ends_with("reason 3 (in s3)\n"));
    }
}
