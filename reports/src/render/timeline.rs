//! Derives time spans from the events of a run: steps, rounds, leadership and faults.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_facts::Fact;
use zipnet_reports_format::effect::Effect;
use zipnet_reports_format::trace::DISK_IS_SOUND;
use zipnet_reports_format::words::printable;

use crate::effect::{Decoded, Milestone};
use crate::events::{Event, Events};

/// A period between two events, such as a step, a round or a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span<'a> {
    /// The track on which it is drawn. Spans of one track do not overlap.
    pub track: Track<'a>,
    /// A short description.
    pub label: String,
    /// Whether it is a round that was abandoned.
    pub is_abandoned: bool,
    /// The place of the event with which it begins.
    pub from: usize,
    /// The place of the event with which it ends; the last one if it never does.
    pub to: usize,
}

/// What a span is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Track<'a> {
    /// The steps of the scenario.
    Steps,
    /// A round, from the first server that opens it to the first one that ends it.
    Rounds,
    /// A server reports that it is the leader, or rounds name an aggregator.
    Leads {
        /// The node, as events name it.
        node: &'a str,
    },
    /// A fault affects a machine.
    Faults {
        /// The node, as events name it.
        node: &'a str,
        /// The affected part, such as `process` or `disk`.
        part: &'static str,
    },
}

/// All spans of a run, in the order in which they begin.
#[must_use]
pub fn spans<'a>(events: &Events<'a>) -> Vec<Span<'a>> {
    let all = events.all();
    let mut timeline = Timeline { last: all.len().saturating_sub(1), ..Timeline::default() };
    let is_of_links = |event: &Event<'_>| event.kind == "fault" && !event.is_at_machine();
    for (place, event) in all.iter().enumerate() {
        timeline.place = place;
        timeline.see(event);
        if let Some(aggregator) = aggregator_of(events, event) {
            timeline.use_aggregator(aggregator);
        }
        // One fault changes many links, with an event for each.
        let goes_on = |next: &Event<'_>| is_of_links(next) && next.nanos == event.nanos;
        if is_of_links(event) && !all.get(place + 1).is_some_and(goes_on) {
            timeline.strike("cut links", &struck(&timeline.cut));
            timeline.strike("bad links", &struck(&timeline.bad));
        }
    }
    timeline.spans
}

/// The aggregator of the round that an event opens.
fn aggregator_of<'a>(events: &Events<'a>, event: &Event<'a>) -> Option<&'a str> {
    event.name().filter(|name| name == "round-opened")?;
    let Effect::Logged(Fact::RoundOpened { aggregator, .. }) = Effect::read(event.detail)? else {
        return None;
    };
    events.known_name(&aggregator.short())
}

/// Pairs of machines, the smaller one first.
type Links<'a> = BTreeSet<[&'a str; 2]>;

#[derive(Default)]
struct Timeline<'a> {
    place: usize,
    last: usize,
    spans: Vec<Span<'a>>,
    /// The index in `spans` of each track's unfinished span.
    open: BTreeMap<Track<'a>, usize>,
    /// Deduplicates round openings, which every server reports identically.
    openings: BTreeSet<String>,
    aggregator: Option<&'a str>,
    cut: Links<'a>,
    bad: Links<'a>,
}

impl<'a> Timeline<'a> {
    fn see(&mut self, event: &Event<'a>) {
        let faults = |part| Track::Faults { node: event.node, part };
        let (verb, rest) = event.detail.split_once(' ').unwrap_or((event.detail, ""));
        let link = || {
            let mut words = rest.split(' ');
            let (one, other) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
            [one.min(other), one.max(other)]
        };
        match (event.kind, verb) {
            ("note", "step") => self.begin(Track::Steps, rest),
            ("note", "kill" | "exit") => {
                self.end(Track::Leads { node: event.node });
                self.begin(faults("process"), if verb == "kill" { "crashed" } else { "stopped" });
            }
            ("note", "pause") => self.begin(faults("process"), "paused"),
            ("note", "start" | "resume") => self.end(faults("process")),
            ("fault", _) if event.detail == DISK_IS_SOUND => self.end(faults("disk")),
            ("fault", _) if event.is_at_machine() => self.begin(faults("disk"), event.detail),
            ("fault", "cut") => self.cut.extend([link()]),
            ("fault", "mend") => drop(self.cut.remove(&link())),
            ("fault", "model") => self.bad.extend([link()]),
            ("fault", "default") => self.bad.clear(),
            ("effect", _) => event.milestone().into_iter().for_each(|it| self.reach(event.node, it)),
            _ => {}
        }
    }

    fn reach(&mut self, node: &'a str, milestone: Milestone) {
        match milestone {
            Milestone::Opened { round, header } => {
                if self.openings.insert(header) {
                    self.begin(Track::Rounds, &round.to_string());
                }
            }
            Milestone::Ended { round, is_abandoned } => {
                let open = self.open.get(&Track::Rounds).map(|open| &mut self.spans[*open]);
                if let Some(span) = open.filter(|span| span.label == round.to_string()) {
                    span.label = format!("{round} {}", if is_abandoned { "abandoned" } else { "finalized" });
                    span.is_abandoned = is_abandoned;
                    self.end(Track::Rounds);
                }
            }
            Milestone::Decoded(Decoded { round, verdict, repeat }) => {
                let last = self.spans.iter_mut().rfind(|span| span.track == Track::Rounds);
                if let Some(span) = last.filter(|span| span.label == format!("{round} finalized")) {
                    span.label = format!("{round} {}{}", if repeat { "repeat " } else { "" }, verdict.name());
                }
            }
            Milestone::Leader { term, local: true } => {
                self.begin(Track::Leads { node }, &format!("leads term {term}"));
            }
            Milestone::Leader { local: false, .. } => self.end(Track::Leads { node }),
            Milestone::Spawned { .. } => {}
        }
    }

    fn use_aggregator(&mut self, node: &'a str) {
        if let Some(before) = self.aggregator.replace(node).filter(|before| *before != node) {
            self.end(Track::Leads { node: before });
        }
        if !self.open.contains_key(&Track::Leads { node }) {
            self.begin(Track::Leads { node }, "in use");
        }
    }

    /// Marks exactly these machines as having a fault in `part` from here on.
    fn strike(&mut self, part: &'static str, nodes: &BTreeSet<&'a str>) {
        let is_over = |track: &Track<'_>| matches!(track, Track::Faults { node, part: of } if *of == part && !nodes.contains(node));
        for track in self.open.keys().copied().filter(is_over).collect::<Vec<_>>() {
            self.end(track);
        }
        for track in nodes.iter().map(|node| Track::Faults { node, part }) {
            if !self.open.contains_key(&track) {
                self.begin(track, part);
            }
        }
    }

    fn begin(&mut self, track: Track<'a>, label: &str) {
        self.end(track);
        self.open.insert(track, self.spans.len());
        self.spans.push(Span {
            track,
            label: printable(label),
            is_abandoned: false,
            from: self.place,
            to: self.last,
        });
    }

    fn end(&mut self, track: Track<'a>) {
        if let Some(open) = self.open.remove(&track) {
            self.spans[open].to = self.place;
        }
    }
}

/// Attributes each faulty link to the end that has more faulty links, or to both in a tie. If one machine is cut off,
/// all others lack a link too, and marking them would hide which one it is.
fn struck<'a>(links: &Links<'a>) -> BTreeSet<&'a str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for node in links.iter().flatten() {
        *counts.entry(node).or_default() += 1;
    }
    let ends = links.iter().flat_map(|&[one, other]| [(one, other), (other, one)]);
    ends.filter(|(end, other)| counts[end] >= counts[other]).map(|(end, _)| end).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coded_round_is_labeled_with_its_verdict() {
        let mut timeline = Timeline::default();
        timeline.begin(Track::Rounds, "r7 finalized");
        let detail = r#"{"event":"round-decoded","round":7,"verdict":"full","repeat":true,"continues":true}"#;
        timeline.reach("n0", Milestone::of(detail).unwrap());
        assert_eq!(timeline.spans[0].label, "r7 repeat full");
    }

    #[test]
    fn steps_rounds_and_faults_last_from_event_to_event() {
        let events = Events::read(
            "\
0 0 - note step first #00
1 1 n0 effect Core(Applied(RoundOpened { header: Header { round: Round(7) } })) #00
2 2 n1 effect Core(Applied(RoundOpened { header: Header { round: Round(7) } })) #00
3 3 - fault cut n1 n0 One #00
4 3 - fault cut n1 n2 One #00
5 5 n2 effect Core(Applied(RoundAbandoned { round: Round(6) })) #00
6 6 n0 effect Core(Applied(RoundAbandoned { round: Round(7) })) #00
7 7 - fault mend n0 n1 #00
8 7 - fault mend n1 n2 #00
9 9 n2 note kill server-3 torn #00
10 10 n2 note start server-3 2 #00
11 11 n2 effect Past(Applied(RoundOpened { header: Header { round: Round(1) } })) #00
12 12 n0 fault the disk is full #00
13 13 - note step second #00
14 14 n1 effect {\"event\":\"leader\",\"leader\":null,\"store\":null,\"term\":4,\"local\":true} #00
15 15 n1 effect Consensus(Leader { term: 5, leader: None, me: false }) #00
",
        );
        let spans = spans(&events);
        let spans: Vec<_> =
            spans.iter().map(|span| (span.track, span.label.as_str(), span.from, span.to)).collect();
        let expected = [
            (Track::Steps, "first", 0, 13),
            (Track::Rounds, "r7 abandoned", 1, 6),
            (Track::Faults { node: "n1", part: "cut links" }, "cut links", 4, 8),
            (Track::Faults { node: "n2", part: "process" }, "crashed", 9, 10),
            (Track::Faults { node: "n0", part: "disk" }, "the disk is full", 12, 15),
            (Track::Steps, "second", 13, 15),
            (Track::Leads { node: "n1" }, "leads term 4", 14, 15),
        ];
        assert_eq!(spans, expected);
    }
}
