//! Space-time diagrams of a run: an overview to scale, and a close-up of its last events.
//!
//! Highlighting uses only CSS. Row `i` has the class `r<i>`, and its causes have `c<i>`.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use zipnet_reports_format::Seconds;
use zipnet_reports_format::words::{shortened, time};

use crate::events::{Events, Fate, Message};
use crate::render::timeline::{self, Span, Track};

// These keep a diagram small, however long and wide the run was.
const CAUSES_MAX: usize = 36;
const NOTES_MAX: usize = 4;
const OTHERS_MAX: usize = 8;
const MESSAGES_MAX: usize = 150;
const SPANS_MAX: usize = 400;
const LANES_MAX: usize = 40;
const LETTERS_MAX: usize = 100;
const LABEL_LETTERS_MAX: usize = 40;

/// Of consecutive log events of a node in the causal chain, only this many of the last get a row.
const SAID_MAX: usize = 3;

// In pixels.
const ROW: usize = 20;
const LANE: usize = 20;
const HEAD: usize = 96;
const MARGIN: usize = 40;
const TEXT: usize = 750;
const LETTER: usize = 8;

/// The last event of a diagram, by its place.
#[derive(Clone, Copy)]
pub(super) enum End {
    /// The diagram shows the causes of this event.
    Caused(usize),
    /// The event merely happens to be the last one, so no causes are shown.
    Moment(usize),
    /// Like `Moment`, and the diagram also has the last events of the node at the earlier place `focus`.
    After { last: usize, focus: usize },
}

impl End {
    pub(super) const fn place(self) -> usize {
        let (Self::Caused(place) | Self::Moment(place) | Self::After { last: place, .. }) = self;
        place
    }
}

/// Draws the overview and the close-up of a run. `end` must be one of its events.
pub(super) fn draw(events: &Events<'_>, end: End) -> Html {
    let (last, causes, focused) = match end {
        End::Caused(place) => (place, events.causes(place), Vec::new()),
        End::Moment(place) => (place, Vec::new(), Vec::new()),
        End::After { last, focus } => (last, Vec::new(), events.last_at_node_of(focus, OTHERS_MAX)),
    };
    let mut spans = timeline::spans(events);
    spans.retain(|span| span.from <= last);
    let machines = events.machines();
    let rows = rows(events, &causes, &focused, last);
    let has_row = |node: &&str| rows.iter().any(|row| events.all()[*row].node == *node);
    let involved = machines.iter().copied().filter(has_row).collect();
    let lanes = machines.iter().copied().take(LANES_MAX).collect();
    let diagram = Diagram { events, last, spans: latest(&spans, SPANS_MAX), lanes, involved, rows, causes };
    let drawn = diagram.causes.iter().filter(|cause| diagram.rows.contains(cause)).count();
    let left_out = [
        (machines.len(), LANES_MAX, "nodes"),
        (spans.len(), SPANS_MAX, "steps, rounds and faults"),
        (diagram.causes.len(), drawn, "events that led to it"),
    ];
    html! {
        (diagram.whole())
        (diagram.close_up())
        @for (count, most, what) in left_out {
            @if count > most { p class="note" { "Only " (most) " of " (count) " " (what) " are drawn." } }
        }
    }
}

/// The CSS that highlights the causes of the focused row.
pub(super) fn style() -> String {
    let rows: Vec<_> = (0..=CAUSES_MAX + NOTES_MAX + OTHERS_MAX)
        .map(|row| format!("svg:has(.r{row}:focus) .c{row}"))
        .collect();
    format!("{} {{ --ink: var(--bar); --text: var(--bar); --weight: 700; --thick: 2.5; }}\n", rows.join(","))
}

/// The SVG definitions that all diagrams of a page share.
pub(super) fn definitions() -> Html {
    html! {
        svg class="definitions" aria-hidden="true" {
            pattern id="hatch" width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)" {
                rect width="2" height="5" {}
            }
        }
    }
}

/// The indices of the events that get a row, in order: the last one, its causes, the `focused` ones, and other recent
/// notable events.
fn rows(events: &Events<'_>, causes: &[usize], focused: &[usize], last: usize) -> Vec<usize> {
    let all = events.all();
    let in_one_go = causes.chunk_by(|one, next| all[*one].kind == "effect" && all[*next].kind == "effect");
    let told: Vec<usize> = in_one_go.flat_map(|said| latest(said, SAID_MAX)).copied().collect();
    let mut rows: BTreeSet<usize> = latest(&told, CAUSES_MAX).iter().copied().chain([last]).collect();
    let others =
        (0..last).rev().filter(|place| all[*place].is_notable() && causes.binary_search(place).is_err());
    rows.extend(others.clone().take(OTHERS_MAX).chain(focused.iter().copied()));
    // Faults injected into the node often explain a failure, however long ago they were.
    let befell = |place: &usize| {
        all[*place].node == all[last].node && all[*place].kind != "effect" && all[*place].nanos > 0
    };
    if !causes.is_empty() {
        rows.extend(others.filter(befell).take(NOTES_MAX));
    }
    rows.into_iter().collect()
}

struct Diagram<'d, 'a> {
    events: &'d Events<'a>,
    last: usize,
    spans: &'d [Span<'a>],
    /// The machines in the picture of the whole run.
    lanes: Vec<&'a str>,
    /// The machines in the close-up.
    involved: Vec<&'a str>,
    /// The places of the events that get a row. Never empty.
    rows: Vec<usize>,
    /// The causes of the last event, in order.
    causes: Vec<usize>,
}

impl Diagram<'_, '_> {
    /// Draws the overview, in which time runs to the right across the width of the page.
    fn whole(&self) -> Html {
        let end = self.nanos(self.last);
        let share = |nanos: u64| percent(nanos, end);
        let top = |lane: usize| (lane + 2) * ROW;
        let bottom = top(self.lanes.len());
        let forwards =
            self.events.all().iter().filter(|it| it.name().is_some_and(|name| name == "sum-forwarded"));
        let relays: BTreeSet<_> = forwards.map(|event| event.node).collect();
        let label = |node: &&str| {
            format!("{}{}", self.events.name(node), if relays.contains(node) { " (relay)" } else { "" })
        };
        let names = ["steps", "rounds"].map(str::to_owned).into_iter().chain(self.lanes.iter().map(label));
        let extent = |span: &Span<'_>| match span.track {
            Track::Steps => Some((0, ROW - 2)),
            Track::Rounds => Some((ROW, bottom - ROW)),
            Track::Leads { node } => self.lane(node).map(|lane| (top(lane) + ROW / 2 - 2, 4)),
            Track::Faults { node, .. } => self.lane(node).map(|lane| (top(lane) + 3, ROW - 6)),
        };
        html! {
            figure {
                svg.whole."has-relays"[!relays.is_empty()] height=(bottom + ROW) role="img" aria-label="Steps, rounds, leaders and faults over the time of the run" {
                    @for (row, name) in names.enumerate() {
                        text x="-8" y=(row * ROW + 14) text-anchor="end" { (shortened(&name, LABEL_LETTERS_MAX)) }
                    }
                    @for y in (0..self.lanes.len()).map(|lane| top(lane) + ROW / 2) {
                        line class="lane" x2="100%" y1=(y) y2=(y) {}
                    }
                    @for (span, (y, height)) in self.spans.iter().filter_map(|span| Some((span, extent(span)?))) {
                        @let lasts = self.nanos(span.to).saturating_sub(self.nanos(span.from));
                        @let (x, width) = (share(self.nanos(span.from)), share(lasts));
                        rect class=(class(span)) x=(x) y=(y) width=(width) height=(height) data-event=(self.events.all()[span.from].number) {
                            title { (self.about(span)) }
                        }
                        @if is_labelled(span) && lasts > end / 28 {
                            svg.narrow[lasts < end / 8] x=(x) y=(y) width=(width) height=(ROW) {
                                text x="3" y="13" { (first_word(span)) }
                            }
                        }
                    }
                    @let first = self.nanos(self.rows[0]);
                    rect class="shown" x=(share(first)) y=(bottom) width=(share(end.saturating_sub(first))) height="2" {}
                    @for (nanos, anchor) in [(0, "start"), (end / 2, "middle"), (end, "end")] {
                        text x=(share(nanos)) y=(bottom + 17) text-anchor=(anchor) { (time(Seconds::from_nanos(nanos))) }
                    }
                }
                figcaption class="note" {
                    "The run up to event " (self.events.all()[self.last].number) ". Rounds are bands, with a dashed edge if they "
                    "were abandoned. The leader and the aggregator in use have a green line. A node is hatched while it is down, or its disk or links are bad. The red line marks the "
                    "part below."
                }
            }
            @if self.spans.iter().any(is_fault) {
                details {
                    summary { "The faults as a list" }
                    ul { @for span in self.spans.iter().filter(|span| is_fault(span)) { li { (self.about(span)) } } }
                }
            }
        }
    }

    /// Draws the close-up, in which time runs down, with a row for each event.
    fn close_up(&self) -> Html {
        let (right, bottom) = (MARGIN + self.involved.len() * LANE, HEAD + self.rows.len() * ROW);
        let said = |place: usize, letters: usize| {
            let event = &self.events.all()[place];
            let said = format!("{} s {}", Seconds::from_nanos(event.nanos), self.events.sentence(event));
            shortened(&said, event.letters(letters))
        };
        // A line with a remedy is not shortened, and may make the figure wider.
        let longest = self.rows.iter().map(|place| said(*place, LETTERS_MAX).chars().count()).max();
        let text =
            longest.filter(|longest| *longest > LETTERS_MAX + 1).map_or(TEXT, |longest| longest * LETTER);
        let lights = self.lights();
        let light = |place: usize| lights.get(&place).map_or("", String::as_str);
        let extent = |span: &Span<'_>| match span.track {
            Track::Steps => None,
            Track::Rounds => Some((0, right)),
            Track::Leads { node } => self.x(node).map(|x| (x - 2, 4)),
            Track::Faults { node, .. } => self.x(node).map(|x| (x - 7, 14)),
        };
        let spans = self.spans.iter().filter(|span| span.to >= self.rows[0]);
        let mut messages: Vec<_> = self
            .events
            .messages()
            .iter()
            .filter_map(|message| Some((self.end_of(message)?, message)))
            .collect();
        // Causes are the last to be left out, and lie on top.
        messages.sort_by_key(|(end, _)| (self.causes.binary_search(end).is_ok(), lights.contains_key(end)));
        html! {
            details open {
                summary { @if self.causes.is_empty() { "The last events" } @else { "What led to it" } }
                figure {
                    div class="wide" {
                        svg class="close" width=(right + text) height=(bottom) role="list" aria-label="Events, the earliest first" {
                            g aria-hidden="true" {
                                @for (span, (x, width)) in spans.filter_map(|span| Some((span, extent(span)?))) {
                                    @let (from, to) = (self.y(span.from), self.y(span.to));
                                    rect class=(class(span)) x=(x) y=(from) width=(width) height=(to - from) { title { (self.about(span)) } }
                                    @if is_labelled(span) && to - from >= ROW { text x="3" y=(from + 14) { (first_word(span)) } }
                                }
                                @for (node, x) in self.involved.iter().filter_map(|node| Some((node, self.x(node)?))) {
                                    text transform={ "translate(" (x + 4) " " (HEAD - 5) ")rotate(-90)" } {
                                        (shortened(self.events.name(node), LABEL_LETTERS_MAX))
                                    }
                                    path class="lane" d={ "M" (x) " " (HEAD) "V" (bottom) } {}
                                }
                                @for (end, message) in latest(&messages, MESSAGES_MAX) { (self.message(message, *end, light(*end))) }
                            }
                            @for (row, place) in self.rows.iter().copied().enumerate() {
                                @let (event, y) = (&self.events.all()[place], self.y(place));
                                g class={ "row r" (row) (light(place)) } tabindex="0" role="listitem" {
                                    title { "event " (event.number) ", " (said(place, 3 * LETTERS_MAX)) }
                                    rect x=(right) y=(y - ROW / 2) width=(text - 1) height=(ROW - 1) {}
                                    @if let Some(x) = self.x(event.node) { circle cx=(x) cy=(y) r="4" {} }
                                    text x=(right + 8) y=(y + 4) { (said(place, LETTERS_MAX)) }
                                }
                            }
                        }
                    }
                    figcaption class="note" {
                        "Time runs down, not to scale. Lines are messages between these nodes, dashed if they were lost"
                        @if messages.len() > MESSAGES_MAX { "; " (MESSAGES_MAX) " of " (messages.len()) " are drawn" } ". "
                        @if !self.causes.is_empty() { "What led to the last event is bold. " }
                        "Click an event, or reach it with Tab, to highlight its causes. A cause is what \
                         reached the node "
                        "last, so it may be a coincidence."
                    }
                }
            }
        }
    }

    fn message(&self, message: &Message<'_>, end: usize, light: &str) -> Html {
        html! {
            @if let Some((from, to)) = self.x(message.from).zip(self.x(message.to)) {
                path class={ "message" @if message.fate == Fate::Dropped(end) { " lost" } (light) }
                    d={ "M" (from) " " (self.y(message.sent)) "L" (to) " " (self.y(end)) } {
                    title { (shortened(message.name, LABEL_LETTERS_MAX)) }
                }
            }
        }
    }

    /// Where a message arrived or was lost, if that is in the close-up.
    fn end_of(&self, message: &Message<'_>) -> Option<usize> {
        let end = message.fate.place().filter(|end| (self.rows[0]..=self.last).contains(end))?;
        (self.involved.contains(&message.from) && self.involved.contains(&message.to)).then_some(end)
    }

    /// The CSS classes that mark which rows an event caused, by event index.
    fn lights(&self) -> BTreeMap<usize, String> {
        let mut lights: BTreeMap<_, _> =
            self.causes.iter().map(|place| (*place, " cause".to_owned())).collect();
        for (row, place) in self.rows.iter().enumerate() {
            for cause in self.events.causes(*place) {
                lights.entry(cause).or_default().push_str(&format!(" c{row}"));
            }
        }
        lights
    }

    fn lane(&self, node: &str) -> Option<usize> {
        self.lanes.iter().position(|lane| *lane == node)
    }

    fn x(&self, node: &str) -> Option<usize> {
        self.involved.iter().position(|lane| *lane == node).map(|lane| MARGIN + lane * LANE + LANE / 2)
    }

    /// Events without a row are spread evenly between those that have one. A later event is never higher.
    fn y(&self, place: usize) -> usize {
        let Some(row) = self.rows.partition_point(|row| *row <= place).checked_sub(1) else { return HEAD };
        let above = self.rows[row];
        let beyond = self.rows.get(row + 1).map_or(0, |below| ROW * (place - above) / (below - above));
        HEAD + row * ROW + ROW / 2 + beyond
    }

    fn nanos(&self, place: usize) -> u64 {
        self.events.all()[place.min(self.last)].nanos
    }

    fn about(&self, span: &Span<'_>) -> String {
        let what = match span.track {
            Track::Faults { node, .. } | Track::Leads { node } => {
                format!("{}: {}", self.events.name(node), span.label)
            }
            Track::Steps | Track::Rounds => span.label.clone(),
        };
        let [from, to] = [span.from, span.to].map(|place| Seconds::from_nanos(self.nanos(place)));
        format!("{}, {from} s to {to} s", shortened(&what, LABEL_LETTERS_MAX))
    }
}

const fn is_fault(span: &Span<'_>) -> bool {
    matches!(span.track, Track::Faults { .. })
}

const fn is_labelled(span: &Span<'_>) -> bool {
    matches!(span.track, Track::Steps | Track::Rounds)
}

/// A part of `whole` as an SVG length.
pub(super) fn percent(part: u64, whole: u64) -> String {
    let share = u128::from(part.min(whole)) * 10_000 / u128::from(whole.max(1));
    format!("{}.{:02}%", share / 100, share % 100)
}

pub(super) fn class(span: &Span<'_>) -> &'static str {
    match span.track {
        Track::Steps => "step",
        Track::Rounds if span.is_abandoned => "round abandoned",
        // The label of a round gains a second word when it ends.
        Track::Rounds if !span.label.contains(' ') => "round open",
        Track::Rounds => "round",
        Track::Leads { .. } => "leads",
        Track::Faults { .. } => "fault",
    }
}

fn first_word(span: &Span<'_>) -> String {
    shortened(span.label.split(' ').next().unwrap_or_default(), LABEL_LETTERS_MAX)
}

fn latest<T>(all: &[T], most: usize) -> &[T] {
    &all[all.len().saturating_sub(most)..]
}

#[cfg(test)]
mod tests {
    use crate::events::SAMPLE;

    use super::*;

    #[test]
    fn causes_are_marked_and_bystanders_are_not() {
        let events = Events::read(SAMPLE);
        let drawn = draw(&events, End::Caused(16)).into_string();
        let marked = |element: &str| -> Vec<&str> {
            let causes = drawn
                .split(element)
                .skip(1)
                .filter(|rest| rest.split('"').next().unwrap().contains(" cause"));
            causes
                .map(|rest| rest.split_once("<title>").unwrap().1.split([',', '<']).next().unwrap())
                .collect()
        };
        assert_eq!(marked("class=\"row"), [5, 6, 7, 10, 11, 13, 16].map(|number| format!("event {number}")));
        assert_eq!(marked("class=\"message"), ["live", "live-for"]);
        assert!(drawn.contains("<title>record</title>"), "{drawn}");
        assert!(
            drawn.contains("class=\"message cause c10 c11\""),
            "it led to its delivery and to the seal: {drawn}"
        );
        assert!(!draw(&events, End::Moment(16)).into_string().contains(" cause c"));
    }

    #[test]
    fn the_last_events_include_the_node_that_exited() {
        let later = (19..40).map(|number| format!("{number} 9000002 n0 effect Sealed #00\n"));
        let lines = format!("{SAMPLE}18 9000001 n1 note exit #00\n{}", String::from_iter(later));
        let drawn = draw(&Events::read(&lines), End::After { last: 39, focus: 18 }).into_string();
        assert!(drawn.contains("aggregator-1 note exit") && drawn.contains("event 39,"), "{drawn}");
    }
}
