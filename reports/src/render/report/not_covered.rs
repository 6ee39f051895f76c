//! Joins the scenarios' lists of what a pass does not cover, so that each thing is said once.

use std::collections::BTreeSet;

use maud::{Html, html};
use zipnet_reports_format::words::{counted_len, markdown};
use zipnet_reports_format::{Caveat, ScenarioResult};

use super::Report;

/// The title of the list.
pub const NOT_COVERED: &str = "What a pass does not cover";

/// The most scenarios that are named for one subject, unless the reader asks for all.
pub const NAMED_MAX: usize = 3;

/// The caveats of all scenarios that have the same summary.
#[derive(Debug)]
pub struct CaveatGroup<'a> {
    /// The kind of the first of them.
    pub kind: &'a str,
    /// That summary.
    pub summary: &'a str,
    /// What it is about, and where.
    pub occurrences: Vec<Occurrence<'a>>,
}

/// The subjects of a [`CaveatGroup`] that occur in exactly the same scenarios.
#[derive(Debug)]
pub struct Occurrence<'a> {
    /// Empty if the summary says everything.
    subjects: Vec<&'a str>,
    scenarios: Vec<&'a ScenarioResult>,
    /// The number of scenarios in the report.
    total: usize,
}

impl<'a> CaveatGroup<'a> {
    /// The summary, with a colon if subjects follow.
    #[must_use]
    pub fn heading(&self) -> String {
        let has_subjects = self.occurrences.iter().any(|occurrence| !occurrence.subjects.is_empty());
        if has_subjects { format!("{}:", self.summary) } else { self.summary.to_owned() }
    }

    /// How many scenarios have one of its caveats.
    #[must_use]
    pub fn scenario_count(&self) -> usize {
        BTreeSet::from_iter(self.occurrences.iter().flat_map(Occurrence::names)).len()
    }

    fn add(&mut self, caveat: &'a Caveat, scenario: &'a ScenarioResult, total: usize) {
        let subjects = Vec::from_iter(caveat.subject.as_deref());
        match self.occurrences.iter_mut().find(|known| known.subjects == subjects) {
            Some(known) => known.scenarios.push(scenario),
            None => self.occurrences.push(Occurrence { subjects, scenarios: vec![scenario], total }),
        }
    }

    fn join_subjects_of_the_same_scenarios(&mut self) {
        for occurrence in core::mem::take(&mut self.occurrences) {
            match self.occurrences.iter_mut().find(|known| known.names().eq(occurrence.names())) {
                Some(known) => known.subjects.extend(occurrence.subjects),
                None => self.occurrences.push(occurrence),
            }
        }
        self.occurrences.sort_by_key(|occurrence| core::cmp::Reverse(occurrence.scenarios.len()));
    }
}

impl<'a> Occurrence<'a> {
    /// The subjects, and the names of their scenarios as `show` writes them. More than `named_max` are only counted.
    /// The text is empty if there is neither a subject nor a second scenario.
    pub fn describe(&self, named_max: usize, show: impl Fn(&'a str) -> &'a str) -> String {
        let subjects = self.joined_subjects();
        let place = if self.total == 1 {
            return subjects;
        } else if self.scenarios.len() == self.total {
            "every scenario".to_owned()
        } else if self.scenarios.len() > named_max {
            counted_len(self.scenarios.len(), "scenario")
        } else {
            Vec::from_iter(self.names().map(show)).join(", ")
        };
        if subjects.is_empty() { format!("in {place}") } else { format!("{subjects} (in {place})") }
    }

    fn names(&self) -> impl Iterator<Item = &'a str> {
        self.scenarios.iter().map(|scenario| scenario.name.as_str())
    }

    fn joined_subjects(&self) -> String {
        let has_commas = self.subjects.iter().any(|subject| subject.contains(','));
        self.subjects.join(if has_commas { "; " } else { ", " })
    }

    fn to_html(&self) -> Html {
        let links = html! {
            @for (index, name) in self.names().enumerate() {
                @if index > 0 { ", " }
                a href={ "#" (name) } { (name) }
            }
        };
        html! {
            @if self.total == 1 || self.scenarios.len() == self.total {
                div { (self.describe(0, |name| name)) }
            } @else if self.scenarios.len() > NAMED_MAX {
                details { summary { (self.describe(0, |name| name)) } small { (links) } }
            } @else {
                div { (self.joined_subjects()) small { "in " (links) } }
            }
        }
    }
}

impl Report {
    /// What the passes of all scenarios do not cover. Warnings come last.
    #[must_use]
    pub fn not_covered(&self) -> Vec<CaveatGroup<'_>> {
        let mut groups = Vec::<CaveatGroup<'_>>::new();
        for scenario in &self.scenarios {
            for caveat in &scenario.not_covered {
                let summary = caveat.summary.as_str();
                let index = groups.iter().position(|group| group.summary == summary).unwrap_or(groups.len());
                if index == groups.len() {
                    groups.push(CaveatGroup { kind: &caveat.kind, summary, occurrences: Vec::new() });
                }
                groups[index].add(caveat, scenario, self.scenarios.len());
            }
        }

        groups.iter_mut().for_each(CaveatGroup::join_subjects_of_the_same_scenarios);
        groups.sort_by_key(|group| group.kind == Caveat::WARNING);
        groups
    }

    pub(super) fn not_covered_html(&self) -> Html {
        let groups = self.not_covered();
        html! {
            @if !groups.is_empty() {
                section {
                    h2 { (NOT_COVERED) }
                    ul class="caveats" {
                        @for group in &groups {
                            li {
                                b { (group.heading()) }
                                @for occurrence in &group.occurrences { (occurrence.to_html()) }
                            }
                        }
                    }
                }
            }
        }
    }

    pub(super) fn not_covered_markdown(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for group in self.not_covered() {
            lines.push(format!("- {}", markdown(&group.heading())));
            let texts = group.occurrences.iter().map(|it| it.describe(NAMED_MAX, |name| name));
            lines
                .extend(texts.filter(|text| !text.is_empty()).map(|text| format!("  - {}", markdown(&text))));
        }
        if lines.is_empty() {
            return lines;
        }
        [vec![format!("#### {NOT_COVERED}"), String::new()], lines, vec![String::new()]].concat()
    }
}

#[cfg(test)]
mod tests {
    use zipnet_reports_format::Line;

    use super::*;

    #[test]
    fn each_subject_is_listed_once_with_its_scenarios() {
        let mut report = Report::default();
        for (name, subjects) in [("a", "x y z"), ("b", "x y z"), ("c", "z w")] {
            let about = |subject: &str| Caveat { subject: Some(subject.into()), ..Caveat::new("off", "Off") };
            let mut not_covered = Vec::from_iter((name == "a").then(|| Caveat::warning("late")));
            not_covered.extend(subjects.split(' ').map(about));
            let scenario = ScenarioResult { name: name.into(), not_covered, ..ScenarioResult::default() };
            report.add(&Line::Scenario(Box::new(scenario)));
        }

        let expected = [
            "- Off:",
            "  - z (in every scenario)",
            "  - x, y (in a, b)",
            "  - w (in c)",
            "- warning: late",
            "  - in a",
        ];
        assert_eq!(report.not_covered_markdown()[2..8], expected);
        assert_eq!(report.not_covered()[0].occurrences[1].describe(1, |name| name), "x, y (in 2 scenarios)");
    }
}
