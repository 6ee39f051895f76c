//! The first section of a report: each cluster of failures, with its smallest run.

use maud::{Html, html};
use zipnet_reports_format::Failure;
use zipnet_reports_format::words::{counted, one_line, printable};

use super::overview::url;
use super::{Report, detail, label, verbatim};
use crate::render::cluster::{Alike, Cluster, Clusters, Example};

impl Report {
    pub(super) fn failed(&self) -> Html {
        let clusters = self.unexpected();
        let mut failing = clusters.by_size();
        failing.sort_by_key(|(alike, _)| clusters.trend(alike));
        let findings: Vec<_> = self
            .scenarios
            .iter()
            .flat_map(|it| it.findings.iter().map(move |finding| (it, finding)))
            .collect();
        let of_whole: Vec<_> = self.sweeps.iter().flat_map(|sweep| &sweep.findings).collect();
        html! {
            @if !failing.is_empty() || !findings.is_empty() || !of_whole.is_empty() {
                section id="failures" class="is-failed" {
                    h2 { "What failed" }
                    @if !failing.is_empty() { p { (clusters.headline()) "." } }
                    @for (place, (alike, cluster)) in failing.into_iter().enumerate() {
                        (self.cluster(&clusters, alike, cluster, place == 0))
                    }
                    @for (scenario, finding) in findings {
                        @let trend = clusters.trend_of(&scenario.scenario, finding);
                        p {
                            @if let Some(trend) = trend { span class={ "trend " (trend) } { (trend) } " " }
                            a href={ "#" (scenario.name) } { (scenario.name) } ": " span class="failed" { (finding) }
                        }
                    }
                    @for finding in of_whole { p class="failed" { (finding) } }
                }
            }
            @if clusters.earlier().next().is_some() {
                section {
                    h2 { "Earlier failures" }
                    ul { @for (alike, trend) in clusters.earlier() { li { span class={ "trend " (trend) } { (trend) } " " (described(alike)) } } }
                }
            }
        }
    }

    /// Only the first cluster shows its diagram at once, so that the others are not far below.
    fn cluster(&self, clusters: &Clusters, alike: &Alike, cluster: &Cluster, is_first: bool) -> Html {
        let Example { scenario, seed, failure, .. } = &cluster.smallest;
        let name = self.scenarios.iter().find(|it| it.scenario == *scenario).map_or(scenario, |it| &it.name);
        let (key, others) = ((scenario.clone(), *seed), cluster.scenarios.len() - 1);
        html! {
            article {
                h3 class="failed" {
                    @if let Some(trend) = clusters.trend(alike) { span class={ "trend " (trend) } { (trend) } " " }
                    (described(alike)) " in " (name) @if others > 0 { " and " (others) " more" }
                }
                p {
                    (counted(cluster.runs, "run"))
                    @for difference in clusters.differences(alike) { "; " (difference) } "."
                    @if cluster.runs > 1 { " Seed " (seed) " has the fewest events." }
                    @if let Some(path) = self.viewers.get(&key) { " " a href=(url(path)) { "Open its trace" } "." }
                    @if let Some(path) = self.traces.get(&key) { " " a href=(url(path)) download { "Download the trace file" } "." }
                }
                (self.causes_in_cluster(alike, name))
                (found(failure, self.sources.get(scenario).map_or("", String::as_str)))
                @match self.diagrams.get(alike) {
                    Some(Ok(diagram)) => { details open[is_first] { summary { "Timeline" } (diagram) } }
                    Some(Err(reason)) => { p class="note" { "There is no diagram: " (reason) "." } }
                    None => {}
                }
            }
        }
    }
}

/// The key of a cluster, which begins with the name of its verdict, with that name in words.
fn described(alike: &Alike) -> String {
    alike.to_string().replacen(alike.verdict.name(), label(alike.verdict.name(), Some(&alike.property)), 1)
}

/// `source` is the text of the scenario.
pub(super) fn found(failure: &Failure, source: &str) -> Html {
    html! {
        p { "Expected: " (printable(&one_line(&failure.sentence))) }
        p { "Found after " (failure.at_s) " s" @if let Some(node) = &failure.node { ", on " (printable(node)) } ":" }
        (detail::render(&failure.detail))
        @if !failure.events.is_empty() {
            p { "Related events:" }
            ol { @for event in &failure.events { li { (event) } } }
        }
        (excerpt(failure, source))
        (verbatim(&failure.reproduce))
    }
}

/// The lines of the scenario around the one that failed. A property that is always on has none.
fn excerpt(failure: &Failure, source: &str) -> Html {
    let around = failure.line.saturating_sub(3)..=failure.line.saturating_add(1);
    let lines = (1..).zip(source.lines()).filter(|(number, _)| around.contains(number));
    html! {
        @if failure.line > 1 && !source.is_empty() {
            p { code { (failure.file) ":" (failure.line) } }
            pre {
                @for (number, line) in lines {
                    @let line = format!("{number:>4}  {}\n", zipnet_reports_format::words::shortened(line, 400));
                    @if number == failure.line { mark { (line) } } @else { (line) }
                }
            }
        }
    }
}
