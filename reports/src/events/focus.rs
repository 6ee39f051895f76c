//! Finds the event at which to start reading a failure.
//!
//! A violation is noticed at the event that causes it. A timeout, a failed check and an unexpected exit are noticed
//! later, so their last event is usually unrelated. A check that looks back in time names the event at which its failure
//! began.

use zipnet_facts::Level;
use zipnet_reports_format::effect::Effect;
use zipnet_reports_format::words::printable;
use zipnet_reports_format::{Failure, Verdict};

use super::{Event, Events};

/// The event that says most about a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Focus {
    /// Its index in [`Events::all`].
    pub place: usize,
    /// A sentence that says why it was chosen.
    pub reason: String,
}

impl Events<'_> {
    /// The event at which to start reading a failure. `None` if the trace lacks the failure.
    #[must_use]
    pub fn focus(&self, verdict: Verdict, failure: &Failure) -> Option<Focus> {
        let end = self.place(failure.event)?;
        let is_timeout = verdict == Verdict::NotConverged;
        let found = |place: usize, reason: &str| Focus { place, reason: printable(reason) };
        if let Some(place) = self.beginning(failure, end) {
            return Some(found(place, "The failure begins here. A later check has found it."));
        }
        if !is_timeout && self.noticed(failure).is_some() {
            return Some(found(end, "The failure was detected at this event."));
        }
        let unchecked = || {
            let place = self.failed_step(failure, end).filter(|_| verdict == Verdict::Inconclusive)?;
            Some(found(place, "The inconclusive step begins here."))
        };
        let at_node = || {
            let (node, (place, what)) = match &failure.node {
                Some(node) => {
                    (node.as_str(), self.halt(node, end, is_timeout).or_else(|| self.last_line(node, end))?)
                }
                None => reporters(failure)
                    .into_iter()
                    .find_map(|node| Some((node, self.halt(node, end, is_timeout)?)))?,
            };
            Some(found(place, &format!("{node} {what}.")))
        };
        let last_action = || {
            let place = self.latest(end, is_action)?;
            Some(found(place, "This is the last action before the failure."))
        };
        let last_event = || found(end, "This is the last event before the failure.");
        Some(unchecked().or_else(at_node).or_else(last_action).unwrap_or_else(last_event))
    }

    /// The places of the last `count` log lines and actions of a machine, up to its event at `place` and in order.
    #[must_use]
    pub fn last_at_node_of(&self, place: usize, count: usize) -> Vec<usize> {
        let notable = self.at_node_of(place).filter(|(_, event)| event.is_at_machine() && event.is_notable());
        let mut places: Vec<_> = notable.map(|(place, _)| place).take(count).collect();
        places.reverse();
        places
    }

    /// Where the step that has failed begins. `None` if something else has failed, such as a property.
    fn failed_step(&self, failure: &Failure, end: usize) -> Option<usize> {
        self.latest(end, |event| {
            event.step().is_some_and(|id| id.split('[').next() == Some(failure.property.as_str()))
        })
    }

    /// The related event of a step's failure, or the next one if the trace has left that out.
    fn beginning(&self, failure: &Failure, end: usize) -> Option<usize> {
        let related = failure.events.first()?;
        self.failed_step(failure, end)?;
        Some(self.all[..end].partition_point(|event| event.number < related.event))
    }

    /// Where a node stopped for good or, with `or_stall`, reported a stall that never ended.
    fn halt(&self, node: &str, end: usize, or_stall: bool) -> Option<(usize, &'static str)> {
        let is_own = |event: &Event<'_>| self.name(event.node) == node;
        let changed = self.latest(end, |event| is_own(event) && event.kind == "note")?;
        match self.all[changed].detail.split(' ').next() {
            Some("kill") => return Some((changed, "crashed here, and was not started again")),
            Some("exit") => return Some((changed, "exited here, and was not started again")),
            Some("pause") => return Some((changed, "was paused here, and did not resume")),
            _ => {}
        }
        let is_named = |event: &Event<'_>, name: &str| event.name().is_some_and(|it| it == name);
        let ends_stall = |event: &Event<'_>| {
            is_named(event, "goes-on") || event.kind == "note" && event.detail.starts_with("start ")
        };
        let place =
            self.latest(end, |event| is_own(event) && (is_named(event, "stalled") || ends_stall(event)))?;
        let last = Some(&self.all[place]).filter(|last| or_stall && !ends_stall(last))?;
        // The causes may alternate during a stall.
        let stall = self.at_node_of(place).take_while(|(_, event)| !ends_stall(event));
        let (first, _) = stall.filter(|(_, event)| event.detail == last.detail).last()?;
        Some((first, "reported a stall here that lasted until the failure"))
    }

    /// A node's last warning in the current step, or else its last log line at the default level.
    fn last_line(&self, node: &str, end: usize) -> Option<(usize, &'static str)> {
        let last = |levels: &[Level]| {
            self.latest(end, |event| {
                event.kind == "effect"
                    && self.name(event.node) == node
                    && matches!(Effect::read(event.detail), Some(Effect::Logged(it)) if levels.contains(&it.level()))
            })
        };
        let step = self.latest(end, |event| event.step().is_some());
        let warning = last(&[Level::Error, Level::Warn]).filter(|place| Some(*place) > step);
        let line = || {
            last(&[Level::Error, Level::Warn, Level::Info])
                .or_else(|| self.latest(end, |event| event.is_notable() && self.name(event.node) == node))
        };
        warning
            .map(|place| (place, "logged its last warning here"))
            .or_else(|| Some((line()?, "logged its last line before the failure here")))
    }

    /// The place of the last matching event up to `end`.
    fn latest(&self, end: usize, is_match: impl Fn(&Event<'_>) -> bool) -> Option<usize> {
        self.all[..=end].iter().rposition(is_match)
    }
}

/// The nodes in a timeout's lines `CAUSE on NODE, NODE: TEXT`, which have the likely root cause first. Servers come
/// before the others, because a standby aggregator reports a cause even while rounds go on.
fn reporters(failure: &Failure) -> Vec<&str> {
    let lines = failure.detail.lines().filter_map(|line| line.split_once(": ")?.0.split_once(" on "));
    let causes = lines.filter(|(cause, _)| failure.class.causes.contains(*cause));
    let mut nodes: Vec<_> = causes.flat_map(|(_, nodes)| nodes.split(", ")).collect();
    nodes.sort_by_key(|node| !node.contains("server"));
    nodes
}

fn is_action(event: &Event<'_>) -> bool {
    let is_act = event.detail.starts_with("do ") || event.step().is_some();
    matches!(event.kind, "note" | "fault") && (event.is_at_machine() || is_act)
}

#[cfg(test)]
mod tests {
    use zipnet_reports_format::{Class, Seconds};

    use super::*;
    use crate::sample;

    const RUN: &str = r#"0 0 server-1 note start server-1 1 #00
1 0 server-2 note start server-2 1 #00
2 0 server-3 note start server-3 1 #00
3 0 client-1 note start client-1 1 #00
4 0 client-2 note start client-2 1 #00
5 1 - note step first[server-1] #00
6 2 client-2 effect {"event":"stalled","causes":[]} #00
7 3 - note step second #00
8 4 client-2 effect {"event":"goes-on"} #00
9 5 - note do crash server-3 #00
10 5 server-3 note kill server-3 torn #00
11 6 server-2 effect {"event":"stalled","causes":[]} #00
12 7 client-1 effect {"event":"stalled","causes":[]} #00
13 8 server-1 effect {"event":"warning","text":"careful"} #00
14 9 server-1 effect {"event":"departing"} #00
15 9000000 client-1 timer  #00
"#;

    #[test]
    fn a_failure_is_read_from_the_node_and_moment_that_it_is_about() {
        let stall = "timed out\nno-quorum on client-1, server-1, server-2: text";
        for (verdict, node, detail, place) in [
            (Verdict::Violated, Some("client-1"), "", 15),
            (Verdict::NotConverged, Some("client-1"), stall, 12),
            (Verdict::NotConverged, Some("client-2"), stall, 8),
            (Verdict::NotConverged, Some("server-1"), stall, 13),
            (Verdict::Violated, Some("server-3"), "", 10),
            (Verdict::NotConverged, None, stall, 11),
            (Verdict::NotConverged, None, "timed out\nnote on client-1: text", 10),
            (Verdict::Inconclusive, None, "", 5),
        ] {
            let failure = Failure {
                property: "first".to_owned(),
                event: 15,
                at_s: Seconds::from_millis(9),
                node: node.map(str::to_owned),
                detail: detail.to_owned(),
                class: Class { rule: String::new(), causes: ["no-quorum".to_owned()].into() },
                events: Vec::new(),
                ..sample::run().failure.unwrap()
            };
            let focus = Events::read(RUN).focus(verdict, &failure).unwrap();
            assert_eq!(focus.place, place, "{verdict} on {node:?}: {}", focus.reason);
        }
    }
}
