//! Selects the events that `show` prints: those that led to a failure, and the last ones that may bear on it.

use std::collections::BTreeSet;

use zipnet_facts::Level;
use zipnet_reports::events::{Event, Events};
use zipnet_reports_format::{Failure, RunResult};
use zipnet_sim_engine::fold_repeats;

use super::{causal_chain, split_after_time};
use crate::ui::streams::to_stdout;
use crate::ui::terminal;

/// The most events that are considered from before the end.
const LAST_MAX: usize = 20;

/// The most events that are printed of the node that a failure is about.
const AT_NODE_MAX: usize = 5;

pub(super) fn print(events: &Events<'_>, result: Option<&RunResult>) {
    let failure = result.and_then(|result| result.failure.as_ref());
    let said = failure.map(|failure| failure.detail.clone()).unwrap_or_default();
    let mut printer = Printer { events, said, printed: Vec::new() };
    if let Some((result, failure)) = result.zip(failure) {
        printer.lead_up(result, failure);
    }

    let end = failure.map_or(u64::MAX, |failure| failure.event);
    let earlier = events.last(usize::MAX, end).iter().rev();
    let is_new = |event: &&Event<'_>| !printer.printed.contains(&event.number);
    let related = earlier.filter(is_new).filter(|event| bears_on(events, event, failure));
    let mut last = Vec::from_iter(related.take(LAST_MAX));
    // Of the log lines of one kind, the newest stands for all.
    let mut kinds = BTreeSet::new();
    last.retain(|event| event.name().is_none_or(|name| kinds.insert(name)));
    last.reverse();

    to_stdout("\nthe last log lines and actions (--events prints all):");
    printer.print(&last);
}

/// Whether an event is an action or a warning, or an ordinary log line of the failure's node. Without a failure, the
/// ordinary lines of all nodes count.
fn bears_on(events: &Events<'_>, event: &Event<'_>, failure: Option<&Failure>) -> bool {
    let node = events.name(event.node);
    match event.level() {
        None => event.is_notable(),
        Some(Level::Error | Level::Warn) => true,
        Some(Level::Info) => failure.is_none_or(|failure| failure.node.as_deref() == Some(node)),
        Some(Level::Debug | Level::Trace) => false,
    }
}

/// Prints events, and nothing twice.
struct Printer<'e> {
    events: &'e Events<'e>,
    /// The text that the reader has seen.
    said: String,
    /// The numbers of the events in it.
    printed: Vec<u64>,
}

impl Printer<'_> {
    /// Prints the causal chain of a failure. If it was noticed later, prints the last events of the node that it is about.
    fn lead_up(&mut self, result: &RunResult, failure: &Failure) {
        let events = self.events;
        let Some(focus) = events.focus(result.verdict, failure) else { return };
        if events.noticed(failure) == Some(focus.place) {
            return causal_chain(events, failure);
        }

        let event = &events.all()[focus.place];
        let places = events.last_at_node_of(focus.place, usize::MAX).into_iter().rev();
        let earlier = places.filter(|place| *place < focus.place).map(|place| &events.all()[place]);
        let mut shown = vec![event];
        shown.extend(earlier.filter(|event| bears_on(events, event, None)).take(AT_NODE_MAX - 1));
        shown.reverse();

        to_stdout(&format!("\n{}", terminal::wrap(&format!("event {}: ", event.number), &focus.reason)));
        self.print(&shown);
    }

    fn print(&mut self, shown: &[&Event<'_>]) {
        let words = Vec::from_iter(shown.iter().map(|event| self.events.words(event)));
        let lines =
            words.iter().map(|words| split_after_time(words)).map(|(lead, text)| (lead, text.to_owned()));
        for (lead, text) in fold_repeats(&self.said, lines) {
            to_stdout(&terminal::wrap_item(lead, &text));
        }
        self.said.push_str(&words.join("\n"));
        self.printed.extend(shown.iter().map(|event| event.number));
    }
}
