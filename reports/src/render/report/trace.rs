//! The page about one run.

use maud::html;
use zipnet_reports_format::Seconds;
use zipnet_reports_format::trace::Trace;
use zipnet_reports_format::words::{one_line, printable};

use super::diagram::{self, End};
use super::failures::found;
use super::{capitalized, class, label, not_modeled, noticed, page, verbatim, viewer};
use crate::events::Events;

/// A page about one run. It ends with the event at the place `until`, or else with the failure or the last event.
#[must_use]
pub fn of_trace(trace: &Trace, events: &Events<'_>, until: Option<usize>) -> String {
    let failure = trace.result.as_ref().and_then(|result| result.failure.as_ref());
    let outcome = trace.result.as_ref().map_or("damaged", |result| result.verdict.name());
    let title = printable(&format!(
        "{} seed {}: {}",
        trace.header.scenario,
        trace.header.seed,
        label(outcome, failure.map(|failure| &*failure.property))
    ));
    let until = until.filter(|place| *place < events.all().len()).map(End::Caused);
    let failed = trace.result.as_ref().filter(|_| until.is_none());
    let (noticed, focus) = failed.and_then(|result| noticed(events, result.verdict, failure?)).unzip();
    let end = until.or(noticed).or_else(|| events.all().len().checked_sub(1).map(End::Moment));
    let first_whole = events.place(trace.header.whole_from).filter(|_| trace.header.whole_from > 0);
    let body = html! {
        header { h1 class=(class(outcome)) { (title) } }
        main class="run" {
            @if let Some(damage) = &trace.damage { p class="failed" { (capitalized(&damage.to_string())) "." } }
            @if let Some(first) = first_whole.map(|place| events.all()[place]) {
                p class="warning" {
                    "Before " (Seconds::from_nanos(first.nanos)) " s (event " (first.number) "), the trace has only starts, "
                    "steps and faults. The rounds and leaders of that time are missing from this page, not from the run. "
                    code { "zipnet-sim replay --out FILE" } " writes all events."
                }
            }
            @if let Some(failure) = failure {
                p {
                    b { (printable(&failure.property)) } ": " (printable(&one_line(&failure.sentence))) " "
                    span class="failed" { (printable(failure.detail.lines().next().unwrap_or_default())) } " "
                    a href="#details" { "Details" }
                }
            }
            @if let Some(end) = end { (viewer::section(events, trace.result.as_ref(), end.place(), focus.as_ref())) }
            @if let Some(failure) = failure { h2 id="details" { "The failure" } (found(failure, &trace.header.text)) }
            @if let Some(end) = end {
                h2 { "Timeline" }
                (diagram::draw(events, end))
            }
            details { summary { "The scenario" } (verbatim(&trace.header.text)) }
            (not_modeled())
        }
        footer { p { "zipnet-sim " (printable(&trace.header.build.to_string())) } }
    };
    page(&title, &body, end.map(|_| viewer::SCRIPT))
}
