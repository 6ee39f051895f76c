//! The list of steps and the time axis of a run's page. `viewer.js` makes them move the selection.

use std::collections::BTreeMap;

use maud::{Html, html};
use zipnet_reports_format::words::{one_line, shortened, time};
use zipnet_reports_format::{RunResult, Seconds};

use super::diagram::{class, percent};
use crate::events::{Event, Events};
use crate::render::timeline::{self, Track};

/// The most steps in the list, and the most spans on the axis. The last ones are kept.
const STEPS_MAX: usize = 2_000;
const SPANS_MAX: usize = 1_000;

const LETTERS_MAX: usize = 300;

/// The note with which the time after the last step begins.
const AFTER_STEPS: &str = "procedure done";

/// The steps of a run up to one of its events.
pub(super) struct Navigation<'n, 'a> {
    events: &'n Events<'a>,
    last: usize,
    /// The place at which each step begins, and the time after the last one.
    starts: Vec<usize>,
    /// The index in `starts` of the step that failed.
    failed: Option<usize>,
}

impl<'n, 'a> Navigation<'n, 'a> {
    /// `failed_at` is the place of an event in the step that failed.
    pub(super) fn new(events: &'n Events<'a>, last: usize, failed_at: Option<usize>) -> Self {
        let is_start =
            |event: &Event<'_>| event.step().is_some() || event.kind == "note" && event.detail == AFTER_STEPS;
        let mut starts: Vec<_> = (0..=last).filter(|place| is_start(&events.all()[*place])).collect();
        starts.drain(..starts.len().saturating_sub(STEPS_MAX));
        let failed = failed_at.and_then(|place| starts.iter().rposition(|start| *start <= place));
        Self { events, last, starts, failed }
    }

    pub(super) fn starts(&self) -> &[usize] {
        &self.starts
    }

    /// The buttons are disabled until the script runs.
    pub(super) fn steps(&self, result: Option<&RunResult>) -> Html {
        let steps = result.iter().flat_map(|result| &result.steps);
        let says: BTreeMap<_, _> = steps.map(|step| (step.id.as_str(), step.say.as_str())).collect();
        html! {
            nav id="steps" aria-label="Steps" hidden[self.starts.is_empty()] {
                ol {
                    @for (index, (from, to)) in self.extents().enumerate() {
                        @let (event, is_failed) = (&self.events.all()[from], self.failed == Some(index));
                        @let say = event.step().and_then(|id| says.get(id)).copied().unwrap_or_default();
                        li {
                            button.failed-step[is_failed] data-event=(event.number) aria-current=[is_failed.then_some("step")] disabled {
                                b { (shortened(event.step().unwrap_or("after the last step"), LETTERS_MAX)) }
                                @if is_failed { " " span class="failed" { "failed" } }
                                " " span class="when" { (self.time(from)) " to " (self.time(to)) }
                                " " small { (shortened(&one_line(say), LETTERS_MAX)) }
                            }
                        }
                    }
                }
            }
        }
    }

    /// A slider over a drawing of the steps, rounds and faults.
    pub(super) fn axis(&self) -> Html {
        let end = self.nanos(self.last);
        let bar = |class: &str, row: usize, (from, to): (usize, usize)| {
            let (start, lasts) = (self.nanos(from), self.nanos(to).saturating_sub(self.nanos(from)));
            html! { rect class=(class) x=(percent(start, end)) y=(12 * row + 4) width=(percent(lasts, end)) height="10" {} }
        };
        let mut spans = timeline::spans(self.events);
        spans.retain(|span| {
            span.from <= self.last && matches!(span.track, Track::Rounds | Track::Faults { .. })
        });
        html! {
            div id="axis" hidden {
                svg height="58" aria-hidden="true" {
                    @for (row, name) in ["steps", "rounds", "faults"].into_iter().enumerate() {
                        text x="-8" y=(12 * row + 13) text-anchor="end" { (name) }
                    }
                    @for (index, extent) in self.extents().enumerate() {
                        (bar(if self.failed == Some(index) { "step failed-step" } else { "step" }, 0, extent))
                    }
                    @for span in spans.iter().rev().take(SPANS_MAX) {
                        (bar(class(span), if span.track == Track::Rounds { 1 } else { 2 }, (span.from, span.to)))
                    }
                    line class="lane" x2="100%" y1="42" y2="42" {}
                    @for (quarter, anchor) in (0..).zip(["start", "middle", "middle", "middle", "end"]) {
                        @let x = percent(quarter, 4);
                        line class="lane" x1=(x) x2=(x) y1="42" y2="46" {}
                        text.narrow[quarter % 2 == 1] x=(x) y="56" text-anchor=(anchor) { (time(Seconds::from_nanos(end / 4 * quarter))) }
                    }
                }
                input id="time" type="range" min="0" max=(end) step="any" aria-label="Time";
            }
        }
    }

    /// The first and last place of each step.
    fn extents(&self) -> impl Iterator<Item = (usize, usize)> {
        self.starts.iter().copied().zip(self.starts.iter().copied().skip(1).chain([self.last]))
    }

    fn nanos(&self, place: usize) -> u64 {
        self.events.all()[place.min(self.last)].nanos
    }

    fn time(&self, place: usize) -> String {
        time(Seconds::from_nanos(self.nanos(place)))
    }
}
