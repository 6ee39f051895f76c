//! The event viewer of a run's page: a list to search, and the state of a node before and after the selected event.
//!
//! Without scripts, the page lists the last log lines and actions. `viewer.js` replaces them with all events.

use maud::{Markup, PreEscaped, html};
use serde_json::json;

use crate::Seconds;
use crate::events::Events;
use crate::render::state::States;
use crate::words::shortened;

pub(super) const SCRIPT: &str = include_str!("viewer.js");

/// The most events in the viewer, and in the list that needs no script.
const EVENTS_MAX: usize = 65_536;
const LISTED_MAX: usize = 100;

const LETTERS_MAX: usize = 400;

/// Renders the viewer for the events up to index `last`, which is initially selected.
pub(super) fn section(events: &Events<'_>, last: usize) -> Markup {
    let (all, first) = (&events.all()[..=last], (last + 1).saturating_sub(EVENTS_MAX));
    let mut notable: Vec<_> = all.iter().rev().filter(|event| event.is_notable()).take(LISTED_MAX).collect();
    notable.reverse();
    html! {
        section id="viewer" {
            h2 { "Events" }
            @if first > 0 {
                p class="warning" {
                    "Only the last " (EVENTS_MAX) " events are listed. " code { "export --until" } " selects earlier ones."
                }
            }
            form id="controls" role="search" hidden {
                input id="search" type="search" placeholder="Search, or #event" aria-label="Search the events";
                select id="node" aria-label="Node" { option value="" { "All nodes" } }
                label { input id="everything" type="checkbox"; " Messages, timers and disks" }
            }
            p id="count" class="note" aria-live="polite" {
                "The last " (notable.len()) " log lines and actions. Search and node states need scripts."
            }
            div class="panes" {
                ol id="events" {
                    @for event in notable {
                        li {
                            span class="when" { (event.number) " · " (Seconds::from_nanos(event.nanos)) " s" } " "
                            (shortened(&events.sentence(event), LETTERS_MAX))
                        }
                    }
                }
                div id="state" aria-live="polite" hidden {}
            }
            script id="data" type="application/json" { (PreEscaped(data(events, first, last))) }
        }
    }
}

/// Each event is `[number, nanoseconds, node, text, is notable, changes]`. `initial` has the states before the first.
fn data(events: &Events<'_>, first: usize, last: usize) -> String {
    let mut states = States::default();
    events.all()[..first].iter().for_each(|event| drop(states.apply(events, event)));
    let initial = json!(states.all());
    let row = |event| {
        let changes = states.apply(events, event);
        let node = if event.is_at_machine() {
            shortened(events.name(event.node), LETTERS_MAX)
        } else {
            String::new()
        };
        let text = shortened(events.said(event).trim_end(), LETTERS_MAX);
        json!([event.number, event.nanos, node, text, u8::from(event.is_notable()), changes]).to_string()
    };
    let rows: Vec<_> = events.all()[first..=last].iter().map(row).collect();
    // Only strings contain `<`. Escaped, it can neither end the element nor begin a comment.
    format!("{{\"initial\":{initial},\"events\":[{}]}}", rows.join(",")).replace('<', "\\u003c")
}
