//! Parses the events of a trace, resolves node names, and derives causal chains.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zipnet_facts::Level;
use zipnet_reports_format::effect::{Effect, Unlogged};
use zipnet_reports_format::words::{printable, shortened, with_names};
use zipnet_reports_format::{Failure, Seconds};

use crate::effect::{self, Milestone};

mod focus;

pub use focus::Focus;

/// The longest that a node's work, such as a disk write, takes in a simulation. The work ends with a timer event.
const WORK_NANOS: u64 = 2_000_000;

/// The most characters of an event that are shown, because records and headers are long.
const LETTERS: usize = 160;

/// More characters than a node's stall report has, with the remedy for each of its causes.
const REMEDY_LETTERS: usize = 8_000;

/// No node has a longer name. A name is repeated wherever its node is mentioned.
const NAME_LEN_MAX: usize = 64;

/// One event, parsed from its line: `<number> <nanoseconds> <node> <kind> <detail> #<digits of a hash>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event<'a> {
    /// Its sequence number in the run.
    pub number: u64,
    /// When it happened, in virtual nanoseconds.
    pub nanos: u64,
    /// The node at which it happened, or `-` for none. Traces of version 1 have `n` and a number.
    pub node: &'a str,
    /// The kind of event, such as `sent`, `timer` or `effect`.
    pub kind: &'a str,
    /// The rest of the line. For a message: connection, remote machine, channel, name and length. For an effect: an
    /// [`Effect`].
    pub detail: &'a str,
    /// The first digits of the hash of its bytes.
    pub hash: &'a str,
}

/// The events of a trace in order, with the messages and node names derived from them.
#[derive(Clone, Debug)]
pub struct Events<'a> {
    all: Vec<Event<'a>>,
    /// The scenario's names for machines and peers.
    names: BTreeMap<String, &'a str>,
    /// Maps the place of each delivery to the place of the event that sent the message.
    sent: BTreeMap<usize, usize>,
    messages: Vec<Message<'a>>,
}

/// A message from one machine to another. A *place* is an index into [`Events::all`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message<'a> {
    /// The place of the event that sent it.
    pub sent: usize,
    /// The sending machine.
    pub from: &'a str,
    /// The receiving machine.
    pub to: &'a str,
    /// The kind of message, in one word.
    pub name: &'a str,
    /// What became of it.
    pub fate: Fate,
    connection: &'a str,
}

/// What became of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It arrived, with the event at this place.
    Delivered(usize),
    /// It was lost, with the event at this place.
    Dropped(usize),
    /// Its connection or the run ended first.
    Untold,
}

impl Fate {
    /// The place of the delivery or drop event.
    #[must_use]
    pub const fn place(self) -> Option<usize> {
        match self {
            Self::Delivered(place) | Self::Dropped(place) => Some(place),
            Self::Untold => None,
        }
    }
}

impl<'a> Event<'a> {
    /// Parses a line, or returns `None` if it is not an event.
    #[must_use]
    pub fn read(line: &'a str) -> Option<Self> {
        let mut words = line.splitn(5, ' ');
        let (number, nanos) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        let (node, kind, rest) = (words.next()?, words.next()?, words.next()?);
        let (detail, hash) = rest.rsplit_once('#')?;
        Some(Self { number, nanos, node, kind, detail: detail.trim_end(), hash })
    }

    /// The name of an effect in logs and scenarios, like `round-finalized`. `None` for other events.
    #[must_use]
    pub fn name(&self) -> Option<Cow<'a, str>> {
        effect::name(self.detail).filter(|_| self.kind == "effect")
    }

    /// What the event contributes to names and timelines, if anything.
    pub(crate) fn milestone(&self) -> Option<Milestone> {
        (self.kind == "effect").then(|| Milestone::of(self.detail))?
    }

    /// The id of the step that begins with this event, if one does.
    pub(crate) fn step(&self) -> Option<&'a str> {
        self.detail.strip_prefix("step ").filter(|_| self.kind == "note")
    }

    /// How many characters to show of this event, if most events get `usual`. A remedy is never cut off.
    pub(crate) fn letters(&self, usual: usize) -> usize {
        let has_remedy = |name: Cow<'_, str>| matches!(&*name, "stalled" | "warning" | "fatal" | "exiting");
        if self.name().is_some_and(has_remedy) { REMEDY_LETTERS } else { usual }
    }

    /// Whether later events cannot be understood without it: it identifies a node, or records an action on one.
    #[must_use]
    pub fn is_landmark(&self) -> bool {
        matches!(self.kind, "note" | "fault" | "disk-crash")
            || self.name().is_some_and(|name| name == "spawning")
    }

    /// Whether it happened at a machine, and not in the simulator around them.
    #[must_use]
    pub fn is_at_machine(&self) -> bool {
        self.node != "-"
    }

    /// Whether it is a node's effect or an action on a node, as opposed to link, timer and disk activity.
    #[must_use]
    pub fn is_notable(&self) -> bool {
        matches!(self.kind, "effect" | "note" | "disk-crash")
            || (self.kind == "fault" && self.is_at_machine())
    }

    /// The level at which a node logs this event. `None` if it is no log line, or one that this build cannot read.
    #[must_use]
    pub fn level(&self) -> Option<Level> {
        if self.kind != "effect" {
            return None;
        }
        Some(match Effect::read(self.detail)? {
            Effect::Logged(fact) => fact.level(),
            Effect::Unlogged(Unlogged::Panicked { .. }) => Level::Error,
            Effect::Unlogged(Unlogged::Voted { .. } | Unlogged::Metrics { .. }) => Level::Trace,
        })
    }

    /// Whether the event is an input to the machine, rather than a result of its own actions.
    fn is_arrival(&self) -> bool {
        match self.kind {
            "delivered" | "timer" | "note" => true,
            "connection" => !self.detail.starts_with("dial ") && !self.detail.starts_with("close "),
            _ => false,
        }
    }
}

impl<'a> Events<'a> {
    /// Parses the events of a trace, skipping lines that are not events.
    #[must_use]
    pub fn read(lines: &'a str) -> Self {
        let all: Vec<_> = lines.lines().filter_map(Event::read).collect();
        let (names, messages) = (names(&all), messages(&all));
        let sent = messages.iter().filter_map(|message| match message.fate {
            Fate::Delivered(place) => Some((place, message.sent)),
            Fate::Dropped(_) | Fate::Untold => None,
        });
        Self { all, names, sent: sent.collect(), messages }
    }

    /// All events, in order.
    #[must_use]
    pub fn all(&self) -> &[Event<'a>] {
        &self.all
    }

    /// The index in [`Events::all`] of the event with this number.
    #[must_use]
    pub fn place(&self, number: u64) -> Option<usize> {
        self.all.binary_search_by_key(&number, |event| event.number).ok()
    }

    /// The machines at which something happened, servers first, then aggregators, then clients.
    #[must_use]
    pub fn machines(&self) -> Vec<&'a str> {
        let at_machines = self.all.iter().filter(|event| event.is_at_machine());
        let mut machines = Vec::from_iter(at_machines.map(|event| event.node).collect::<BTreeSet<_>>());
        machines.sort_by_key(|node| {
            let name = self.name(node);
            (!name.contains("server"), name.contains("client"), name.len(), name)
        });
        machines
    }

    /// What the scenario calls a machine or a peer. Any other word stays as it is.
    #[must_use]
    pub fn name(&self, word: &'a str) -> &'a str {
        self.names.get(word).copied().unwrap_or(word)
    }

    /// What the scenario calls a machine or a peer, if the word is one.
    pub(crate) fn known_name(&self, word: &str) -> Option<&'a str> {
        self.names.get(word).copied()
    }

    /// All messages, in the order in which they were sent.
    #[must_use]
    pub fn messages(&self) -> &[Message<'a>] {
        &self.messages
    }

    /// The message that the event at this place sent or delivered.
    #[must_use]
    pub fn message(&self, place: usize) -> Option<&Message<'a>> {
        let sent = self.sent.get(&place).unwrap_or(&place);
        self.messages.get(self.messages.binary_search_by_key(sent, |message| message.sent).ok()?)
    }

    /// The messages in flight after the event at this place. One that is never delivered or dropped is in flight until
    /// its connection ends, or the process that it is for.
    #[must_use]
    pub fn in_flight(&self, place: usize) -> Vec<&Message<'a>> {
        let mut ended = BTreeMap::new();
        for (earlier, event) in self.all.iter().enumerate().take(place.saturating_add(1)) {
            let mut words = event.detail.split(' ');
            match (event.kind, words.next(), words.next()) {
                ("connection", Some("broken" | "close" | "closed"), Some(connection)) => {
                    ended.insert(connection, earlier)
                }
                ("note", Some("kill" | "exit" | "start"), _) => ended.insert(event.node, earlier),
                _ => None,
            };
        }
        let is_under_way = |message: &&Message<'_>| {
            let lasts = |what| ended.get(what).is_none_or(|end| *end < message.sent);
            message
                .fate
                .place()
                .map_or_else(|| lasts(message.connection) && lasts(message.to), |end| end > place)
        };
        self.messages.iter().take_while(|message| message.sent <= place).filter(is_under_way).collect()
    }

    /// At most `count` events, ending with the one that has this number.
    #[must_use]
    pub fn last(&self, count: usize, number: u64) -> &[Event<'a>] {
        let end = self.all.partition_point(|event| event.number <= number);
        self.all.get(end.saturating_sub(count)..end).unwrap_or_default()
    }

    /// The causal chain of an event, from the first cause to the event itself. Empty if it did not happen at a machine.
    ///
    /// The chain follows the last message or timer that reached the machine, then the last input of that message's
    /// sender, and so on. It includes what these machines logged in between. This is a heuristic: the last input is not
    /// always the real cause.
    #[must_use]
    pub fn led_to(&self, number: u64) -> Vec<&Event<'a>> {
        let causes = self.place(number).map(|place| self.causes(place)).unwrap_or_default();
        causes.into_iter().filter_map(|place| self.all.get(place)).collect()
    }

    /// The place of the event at which a failure was noticed, if that event is what failed. After a timeout it is not.
    #[must_use]
    pub fn noticed(&self, failure: &Failure) -> Option<usize> {
        self.place(failure.event).filter(|place| {
            let event = &self.all[*place];
            failure.node.as_deref() == Some(self.name(event.node))
                && failure.at_s == Seconds::from_nanos(event.nanos)
        })
    }

    /// Like [`Events::led_to`], but takes and returns places.
    #[must_use]
    pub fn causes(&self, place: usize) -> Vec<usize> {
        let mut next = self.all.get(place).is_some_and(Event::is_at_machine).then_some(place);
        let mut chain = Vec::new();
        while let Some(place) = next {
            let reason = self.reason(place);
            let said = self
                .at_node_of(place)
                .take_while(|(earlier, _)| reason.is_none_or(|reason| *earlier >= reason));
            let tells = |earlier: usize, event: &Event<'_>| {
                earlier == place || Some(earlier) == reason || event.kind == "effect"
            };
            chain.extend(said.filter(|(earlier, event)| tells(*earlier, event)).map(|(earlier, _)| earlier));
            next = reason.and_then(|reason| self.sent.get(&reason).copied());
        }
        chain.reverse();
        chain
    }

    /// The last input of an event's machine. If that timer ended some work, the input that started the work.
    fn reason(&self, place: usize) -> Option<usize> {
        let mut timer: Option<(usize, u64)> = None;
        for (earlier, event) in self.at_node_of(place) {
            if timer.is_some_and(|(_, nanos)| event.nanos.saturating_add(WORK_NANOS) < nanos) {
                break;
            }
            if event.kind == "timer" {
                timer = Some((earlier, event.nanos));
            } else if event.is_arrival() {
                return Some(earlier);
            }
        }
        timer.map(|(earlier, _)| earlier)
    }

    /// The events at the same machine, with their places, from this one backward.
    fn at_node_of(&self, place: usize) -> impl Iterator<Item = (usize, &Event<'a>)> {
        let node = self.all.get(place).map(|event| event.node);
        self.all.iter().enumerate().take(place + 1).rev().filter(move |(_, event)| Some(event.node) == node)
    }

    /// An event as a shortened, human-readable line with the scenario's names. An effect is shown as the node's log
    /// line. Lines that end with a remedy, such as a stall report, stay whole.
    #[must_use]
    pub fn words(&self, event: &Event<'a>) -> String {
        let (number, seconds) = (event.number, Seconds::from_nanos(event.nanos).to_string());
        let line = format!("{number:>7} {seconds:>9} s  {:<13} {}", self.name(event.node), self.said(event));
        shortened(line.trim_end(), event.letters(LETTERS))
    }

    /// Like [`Events::words`], but in full, and without number and time.
    #[must_use]
    pub fn sentence(&self, event: &Event<'a>) -> String {
        printable(format!("{} {}", self.name(event.node), self.said(event)).trim_end())
    }

    /// The line of an event with the names of the scenario, and with an effect in words.
    #[must_use]
    pub fn line(&self, event: &Event<'a>) -> String {
        let Event { number, nanos, node, kind, hash, .. } = event;
        let name = event.name().map(|name| format!("{name}: ")).unwrap_or_default();
        format!("{number} {nanos} {} {kind} {name}{} #{hash}", self.name(node), self.detail(event))
    }

    /// Whether a search finds an event: by its [sentence](Self::sentence), or by the other spellings of an effect.
    #[must_use]
    pub fn matches(&self, event: &Event<'a>, is_match: impl Fn(&str) -> bool) -> bool {
        let Some(name) = event.name() else { return is_match(&self.sentence(event)) };
        let (node, detail) = (self.name(event.node), printable(&self.detail(event)));
        [format!("{name}:"), format!("effect {name}:"), format!("effect {}", effect::alias(&name))]
            .iter()
            .any(|name| is_match(&format!("{node} {name} {detail}")))
    }

    /// The detail of an event with the names of the scenario.
    #[must_use]
    pub fn detail(&self, event: &Event<'a>) -> String {
        let logged = (event.kind == "effect").then(|| Effect::read(event.detail)).flatten();
        let text = logged.map_or(Cow::Borrowed(event.detail), |effect| effect.text().into());
        with_names(&text, |word| self.names.get(word).copied())
    }

    /// The kind of an event or the name of an effect, and its detail.
    #[must_use]
    pub fn said(&self, event: &Event<'a>) -> String {
        let detail = self.detail(event);
        event.name().map_or_else(|| format!("{} {detail}", event.kind), |name| format!("{name}: {detail}"))
    }
}

/// Machines are named when they start, and peers when their nodes do.
fn names<'a>(all: &[Event<'a>]) -> BTreeMap<String, &'a str> {
    let mut names = BTreeMap::new();
    for event in all {
        if let ("note", Some(start)) = (event.kind, event.detail.strip_prefix("start ")) {
            names.insert(event.node.to_owned(), start.split(' ').next().unwrap_or(start));
        }
        if event.is_landmark()
            && let Some(Milestone::Spawned { peer }) = event.milestone()
        {
            names.insert(peer, names.get(event.node).copied().unwrap_or(event.node));
        }
    }
    names.retain(|_, name| name.len() <= NAME_LEN_MAX);
    names
}

/// Matches deliveries and drops with sends. A channel delivers in order. For datagrams, the oldest one that looks the
/// same is taken.
fn messages<'a>(all: &[Event<'a>]) -> Vec<Message<'a>> {
    let mut under_way: BTreeMap<_, VecDeque<usize>> = BTreeMap::new();
    let mut messages = Vec::new();
    for (place, event) in all.iter().enumerate() {
        let mut words = event.detail.splitn(4, ' ');
        let (Some(connection), Some(other), Some(channel), Some(message)) =
            (words.next(), words.next(), words.next(), words.next())
        else {
            continue;
        };
        let from = if event.kind == "delivered" { other } else { event.node };
        let alike = (connection, from, channel, message);
        match event.kind {
            "sent" | "duplicated" => {
                under_way.entry(alike).or_default().push_back(messages.len());
                let name = message.split(' ').next().unwrap_or(message);
                messages.push(Message { sent: place, from, to: other, name, fate: Fate::Untold, connection });
            }
            "delivered" | "dropped" => {
                let Some(oldest) = under_way.get_mut(&alike).and_then(VecDeque::pop_front) else { continue };
                messages[oldest].fate =
                    if event.kind == "delivered" { Fate::Delivered(place) } else { Fate::Dropped(place) };
            }
            _ => {}
        }
    }
    messages
}

#[cfg(test)]
pub(crate) const SAMPLE: &str = "\
0 0 n0 note start server-1 1 #00
1 0 n1 note start aggregator-1 1 #00
2 0 n2 note start client-1 1 #00
3 100 n2 effect Spawning { role: Client, peer: PeerId(b23d30c051) } #00
4 1000000 - note step baseline #00
5 2100000 n0 timer  #00
6 2100100 n0 effect Opened { of: PeerId(b23d30c051) } #00
7 2100200 n0 sent c7 n1 Protocol live 900 bytes #00
8 2100300 n0 sent c7 n1 Protocol record 20 bytes #00
9 2500000 n2 timer  #00
10 3000000 n1 delivered c7 n0 Protocol live 900 bytes #00
11 3000100 n1 sent c9 n2 Protocol live-for 950 bytes #00
12 3000200 n1 delivered c7 n0 Protocol record 20 bytes #00
13 4000000 n2 delivered c9 n1 Protocol live-for 950 bytes #00
14 4000100 n1 disk-write log.redb write 0+4096 #00
15 5000200 n2 timer  #00
16 5000300 n2 effect Sealed #00
17 9000000 n2 timer  #00
";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_in_flight_until_it_arrives_or_its_connection_ends() {
        let more =
            "18 9000001 n0 sent c7 n1 Protocol late 1 bytes #00\n19 9000002 n0 connection close c7 0 #00\n";
        let lines = [SAMPLE, more].concat();
        let events = Events::read(&lines);
        for (place, names) in [(6, ""), (8, "live record"), (10, "record"), (13, ""), (18, "late"), (19, "")]
        {
            let found: Vec<_> = events.in_flight(place).iter().map(|message| message.name).collect();
            assert_eq!(found.join(" "), names, "after {place}");
        }
    }

    #[test]
    fn an_event_is_followed_back_over_messages_to_what_came_first() {
        let events = Events::read(SAMPLE);
        let numbers = |number| events.led_to(number).iter().map(|event| event.number).collect::<Vec<_>>();
        assert_eq!(numbers(16), [5, 6, 7, 10, 11, 13, 16], "sealing took a millisecond");
        assert_eq!(numbers(12), [5, 6, 8, 12]);
        assert_eq!(numbers(17), [17]);
        assert!(numbers(4).is_empty() && numbers(99).is_empty(), "at no machine");
    }

    #[test]
    fn an_effect_is_shown_as_its_log_line_and_found_by_each_of_its_names() {
        let peer = "ab".repeat(32);
        let lines = format!(
            "0 0 server-3 effect {{\"event\":\"spawning\",\"role\":\"server\",\"peer\":\"{peer}\"}} #00\n\
             1 5 server-1 effect {{\"event\":\"server-departed\",\"server\":\"{peer}\",\"more\":1}} #00\n"
        );
        let events = Events::read(&lines);
        let departed = &events.all()[1];
        assert_eq!(
            events.sentence(departed),
            "server-1 server-departed: committee: server departed server=server-3"
        );
        for pattern in
            ["server-1 server-departed", "effect server-departed", "effect ServerDeparted", "=server-3"]
        {
            assert!(events.matches(departed, |text| text.contains(pattern)), "{pattern}");
        }
        let old = Events::read("0 0 n0 effect Core(Applied(HeaderLive { round: Round(1) })) #00");
        assert!(old.matches(&old.all()[0], |text| text.contains("round-live")));
    }

    #[test]
    fn names_are_those_of_the_scenario() {
        let events = Events::read(SAMPLE);
        let [opened, sent] = events.last(2, 7) else { panic!("two were asked for") };
        assert_eq!(
            events.words(opened),
            "      6     0.002 s  server-1      opened: Opened { of: PeerId(client-1) }"
        );
        assert_eq!(
            events.words(sent),
            "      7     0.002 s  server-1      sent c7 aggregator-1 Protocol live 900 bytes"
        );
        assert_eq!(events.last(99, 99).len(), 18);
    }
}
