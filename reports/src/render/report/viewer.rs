//! The event viewer of a run's page: the steps, a time axis, a list to search, and the state of a node before and after
//! the selected event.
//!
//! Without scripts, the page lists the steps, and the last log lines and actions. `viewer.js` replaces the latter with
//! all events.

use std::collections::BTreeSet;

use maud::{Html, html};
use serde_json::json;
use zipnet_reports_format::words::shortened;
use zipnet_reports_format::{RunResult, Seconds, Verdict};

use super::navigation::Navigation;
use crate::events::{Events, Focus};
use crate::render::state::{Changes, States};

pub(super) const SCRIPT: &str = include_str!("viewer.js");

/// The most events in the viewer, and in the list that needs no script.
const EVENTS_MAX: usize = 65_536;
const LISTED_MAX: usize = 100;

const LETTERS_MAX: usize = 400;

/// Renders the viewer for the events up to index `last`. It opens at the focus of the failure, or else at `last`.
pub(super) fn section(
    events: &Events<'_>,
    result: Option<&RunResult>,
    last: usize,
    focus: Option<&Focus>,
) -> Html {
    let (all, first) = (&events.all()[..=last], (last + 1).saturating_sub(EVENTS_MAX));
    let mut notable: Vec<_> = all.iter().rev().filter(|event| event.is_notable()).take(LISTED_MAX).collect();
    notable.reverse();
    // A run goes on after an inconclusive step, and ends at any other failure.
    let goes_on = result.is_some_and(|result| result.verdict == Verdict::Inconclusive);
    let navigation = Navigation::new(events, last, focus.map(|it| if goes_on { it.place } else { last }));
    let targets = navigation.starts().iter().copied().chain(focus.map(|focus| focus.place));
    let earlier = targets.filter(|place| *place < first).collect();
    html! {
        section id="viewer" aria-label="Steps and events" {
            @if first > 0 {
                p class="warning" {
                    "Only the last " (EVENTS_MAX) " events are listed. " code { "export --until" } " selects earlier ones."
                }
            }
            @if let Some(focus) = focus {
                @let event = &all[focus.place];
                p id="focus" {
                    button id="failure" data-event=(event.number) disabled {
                        "Event " (event.number) " at " (Seconds::from_nanos(event.nanos)) " s"
                    }
                    " " (shortened(&focus.reason, LETTERS_MAX))
                }
            }
            (navigation.axis())
            div class="panes" {
                (navigation.steps(result))
                div id="list" {
                    form id="controls" role="search" hidden {
                        input id="search" type="search" placeholder="Search, or #event" aria-label="Search the events";
                        select id="node" aria-label="Node" { option value="" { "All nodes" } }
                        label { input id="everything" type="checkbox"; " Messages, timers and disks" }
                    }
                    ol id="events" aria-label="Events" {
                        @for event in &notable {
                            li {
                                span class="when" { (event.number) " · " (Seconds::from_nanos(event.nanos)) " s" } " "
                                (shortened(&events.sentence(event), event.letters(LETTERS_MAX)))
                            }
                        }
                    }
                    p id="count" class="note" aria-live="polite" {
                        "The last " (notable.len()) " log lines and actions. Search and node states need scripts."
                    }
                }
                div id="state" aria-live="polite" hidden {}
            }
            script id="data" type="application/json" { (Html::from_already_escaped(data(events, &earlier, first, last))) }
        }
    }
}

/// Each event is `[number, nanoseconds, node, text, is notable, changes]`. The list begins with the `earlier` events, at
/// which no state is known. `initial` has the states before the others.
fn data(events: &Events<'_>, earlier: &BTreeSet<usize>, first: usize, last: usize) -> String {
    let mut states = States::default();
    events.all()[..first].iter().for_each(|event| drop(states.apply(events, event)));
    let initial = json!(states.all());
    let row = |place: usize| {
        let event = &events.all()[place];
        let changes = if place < first { Changes::new() } else { states.apply(events, event) };
        let node = if event.is_at_machine() {
            shortened(events.name(event.node), LETTERS_MAX)
        } else {
            String::new()
        };
        let text = shortened(events.said(event).trim_end(), event.letters(LETTERS_MAX));
        json!([event.number, event.nanos, node, text, u8::from(event.is_notable()), changes]).to_string()
    };
    let rows: Vec<_> = earlier.iter().copied().chain(first..=last).map(row).collect();
    // Only strings contain `<`. Escaped, it can neither end the element nor begin a comment.
    format!("{{\"initial\":{initial},\"earlier\":{},\"events\":[{}]}}", earlier.len(), rows.join(","))
        .replace('<', "\\u003c")
}
