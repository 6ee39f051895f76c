//! The state of the `explore` viewer: handles keys and renders lines, without I/O.

use std::collections::BTreeMap;

use console::{Key, Style};
use regex_lite::Regex;
use zipnet_reports::events::{Event, Events, Fate, Focus, Message};
use zipnet_reports_format::words::{printable, shortened};
use zipnet_reports_format::{Failure, Seconds};

use crate::inspect::query::pattern;

const HINT: &str = "j k step  / search  c cause  d detail  m messages  s state  ? help  q quit";

const HELP: &str = "\
j k  step forward, back (or arrows)    d    the event in full
Space b  a page forward, back          w    what led to it
g G  the first, the last event         m    messages in flight
f    the failure                       s    state of the nodes
:    an event (1024) or a time (2.5s)  J K  scroll this pane
/    search; n N next, previous        o    only this node, or all
c    the cause (causes have a *)       h    hide links, timers and disks
a    where this message arrives        u    undo the last jump";

/// The cursor position in a trace and the display state.
pub(super) struct View<'a> {
    title: String,
    events: &'a Events<'a>,
    failure: Option<&'a Failure>,
    /// The index of the selected event. Always valid.
    place: usize,
    /// The origins of jumps, most recent last.
    history: Vec<usize>,
    only_node: Option<&'a str>,
    only_notable: bool,
    pane: Pane,
    /// Lines of the pane that are above the screen.
    scroll: usize,
    /// How many events the screen had room for.
    page: usize,
    search: Option<Regex>,
    /// What is being typed, beginning with the key that asked for it.
    prompt: Option<String>,
    /// Why the last key had no effect.
    notice: Option<String>,
    /// Node statuses, by event index.
    states: BTreeMap<usize, String>,
}

/// What the lower part of the screen shows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pane {
    Detail,
    Causes,
    Messages,
    State,
    Help,
}

/// What the caller must do after a key press.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Draw,
    /// Find out the state of the nodes after [`View::event`], and call [`View::answer`].
    Ask,
    Quit,
}

/// A line of the screen, free of terminal control sequences.
pub(super) struct Line {
    pub(super) text: String,
    pub(super) style: Style,
}

impl<'a> View<'a> {
    /// Starts at the failure, or else at the first event. `None` if there are no events.
    pub(super) fn new(title: String, events: &'a Events<'a>, failure: Option<&'a Failure>) -> Option<Self> {
        (!events.all().is_empty()).then(|| Self {
            title,
            events,
            failure,
            place: failure.and_then(|failure| events.place(failure.event)).unwrap_or(0),
            history: Vec::new(),
            only_node: None,
            only_notable: false,
            pane: Pane::Detail,
            scroll: 0,
            page: 1,
            search: None,
            prompt: None,
            notice: None,
            states: BTreeMap::new(),
        })
    }

    /// Selects the event that says most about the failure, and says why if it is not the failure's own.
    pub(super) fn start_at(&mut self, focus: Focus) {
        self.notice = (focus.place != self.place).then_some(focus.reason);
        self.place = focus.place;
    }

    /// The selected event.
    pub(super) fn event(&self) -> &'a Event<'a> {
        &self.events.all()[self.place]
    }

    pub(super) fn press(&mut self, key: &Key) -> Next {
        self.notice = None;
        let before = (self.place, self.pane);
        let next = match (self.prompt.take(), key) {
            (_, Key::CtrlC) | (None, Key::Char('q')) => Next::Quit,
            (Some(prompt), _) => {
                self.type_in(prompt, key);
                Next::Draw
            }
            (None, _) => self.command(key),
        };
        if before != (self.place, self.pane) {
            self.scroll = 0;
        }
        next
    }

    /// Stores the status of each node, or the error.
    pub(super) fn answer(&mut self, statuses: Result<BTreeMap<String, String>, String>) {
        let own = self.events.name(self.event().node);
        let text = statuses.map(|statuses| {
            let mut statuses: Vec<_> = statuses.into_iter().collect();
            statuses.sort_by_key(|(node, _)| node != own);
            statuses.iter().map(|(node, status)| format!("{node}\n{}\n\n", status.trim_end())).collect()
        });
        self.states.insert(self.place, text.unwrap_or_else(|reason| reason));
    }

    /// Exactly `height` lines of `width` letters.
    pub(super) fn lines(&mut self, width: usize, height: usize) -> Vec<Line> {
        let line = |text: &str, style: Style| Line {
            text: format!("{:width$.width$}", shortened(text, width)),
            style,
        };
        let blank = || line("", Style::new());
        let room = height.saturating_sub(3);
        self.page = (room / if self.pane == Pane::State { 4 } else { 2 }).max(1);
        let pane_height = room.saturating_sub(self.page);

        let node =
            self.only_node.map(|node| format!("[only {}] ", self.events.name(node))).unwrap_or_default();
        let hidden = if self.only_notable { "[no links, timers, disks] " } else { "" };
        let mut lines = vec![line(&format!("{node}{hidden}{}", self.title), Style::new().reverse())];
        let causes = self.events.causes(self.place);
        let mut places: Vec<_> = self.earlier().take(self.page * 2 / 3).collect();
        places.reverse();
        for place in places.into_iter().chain([self.place]).chain(self.later()).take(self.page) {
            let (mark, style) = if place == self.place {
                ('>', Style::new().reverse())
            } else if causes.contains(&place) {
                ('*', Style::new().bold())
            } else {
                (' ', Style::new())
            };
            lines.push(line(&format!("{mark}{}", self.words(place)), style));
        }
        lines.resize_with(1 + self.page, blank);

        let (name, pane) = self.pane(&causes, width);
        self.scroll = self.scroll.min(pane.len().saturating_sub(pane_height));
        let more = if pane.len() > pane_height {
            format!("(from line {} of {}, J K scroll) ", self.scroll + 1, pane.len())
        } else {
            String::new()
        };
        lines.push(line(&format!("── {name} {more}{}", "─".repeat(width)), Style::new().bold()));
        lines.extend(pane.iter().skip(self.scroll).take(pane_height).map(|text| line(text, Style::new())));
        lines.resize_with(height.saturating_sub(1), blank);
        lines.push(line(
            self.prompt.as_deref().or(self.notice.as_deref()).unwrap_or(HINT),
            Style::new().reverse(),
        ));
        lines.truncate(height);
        lines
    }

    fn command(&mut self, key: &Key) -> Next {
        match key {
            Key::Char('j') | Key::ArrowDown => self.step(true, 1),
            Key::Char('k') | Key::ArrowUp => self.step(false, 1),
            Key::Char(' ') | Key::PageDown => self.step(true, self.page),
            Key::Char('b') | Key::PageUp => self.step(false, self.page),
            Key::Char('g') | Key::Home => self.jump(self.earlier().last(), "This is the first event."),
            Key::Char('G') | Key::End => self.jump(self.later().last(), "This is the last event."),
            Key::Char('f') => {
                let failure = self.failure.and_then(|failure| self.events.place(failure.event));
                self.jump(failure, "There is no failure in this trace.");
            }
            Key::Char('c') | Key::ArrowLeft => {
                // A node's own log events are not causes of what it did next.
                let mut causes = self.events.causes(self.place).into_iter().rev().skip(1);
                let cause = causes.find(|place| self.events.all()[*place].kind != "effect");
                self.jump(cause, "No cause of this event is known.");
            }
            Key::Char('a') | Key::ArrowRight => {
                let sent = self.events.message(self.place).filter(|message| message.sent == self.place);
                let otherwise = if sent.is_some() {
                    "This message never arrives."
                } else {
                    "This event sends no message."
                };
                self.jump(sent.and_then(|message| message.fate.place()), otherwise);
            }
            Key::Char('u') | Key::Backspace => self.place = self.history.pop().unwrap_or(self.place),
            Key::Char(letter @ ('/' | ':')) => self.prompt = Some(letter.to_string()),
            Key::Char(letter @ ('n' | 'N')) => self.find(*letter == 'n'),
            Key::Char('o') => self.only_node = self.only_node.is_none().then_some(self.event().node),
            Key::Char('h') => self.only_notable = !self.only_notable,
            Key::Char('J') => self.scroll += self.page.div_ceil(2),
            Key::Char('K') => self.scroll = self.scroll.saturating_sub(self.page.div_ceil(2)),
            Key::Char('d') => self.pane = Pane::Detail,
            Key::Char('w') => self.pane = Pane::Causes,
            Key::Char('m') => self.pane = Pane::Messages,
            Key::Char('?') => self.pane = Pane::Help,
            Key::Char('s') => {
                self.pane = Pane::State;
                if !self.states.contains_key(&self.place) {
                    self.answer(Err("Replaying the run …".to_owned()));
                    return Next::Ask;
                }
            }
            _ => {}
        }
        Next::Draw
    }

    fn type_in(&mut self, mut prompt: String, key: &Key) {
        match key {
            Key::Escape => return,
            Key::Enter => return self.submit(&prompt),
            Key::Backspace => drop(prompt.pop()),
            Key::Char(letter) if !letter.is_control() => prompt.push(*letter),
            _ => {}
        }
        self.prompt = Some(prompt).filter(|prompt| !prompt.is_empty());
    }

    fn submit(&mut self, prompt: &str) {
        match prompt.split_at(1) {
            ("/", "") => self.find(true),
            ("/", text) => match pattern(text) {
                Ok(search) => {
                    self.search = Some(search);
                    self.find(true);
                }
                Err(reason) => self.notice = Some(format!("Invalid regular expression: {reason}.")),
            },
            (_, text) => {
                self.jump(self.named(text.trim()), "Expected an event (1024) or a time (2.5s) of this run.")
            }
        }
    }

    /// The event with a number, or the first one from a time on.
    fn named(&self, text: &str) -> Option<usize> {
        let Some(seconds) = text.strip_suffix('s') else { return self.events.place(text.parse().ok()?) };
        let at: Seconds = seconds.trim().parse().ok()?;
        self.events.all().iter().position(|event| Seconds::from_nanos(event.nanos) >= at)
    }

    /// Searches with wraparound, as editors do.
    fn find(&mut self, forward: bool) {
        let Some(search) = &self.search else { return self.jump(None, "Search with / first.") };
        let all = self.events.all();
        let mut around = (1..=all.len())
            .map(|steps| (self.place + if forward { steps } else { all.len() - steps }) % all.len());
        let found = around.find(|place| {
            self.shows(*place) && self.events.matches(&all[*place], |text| search.is_match(text))
        });
        self.jump(found, "No event matches.");
    }

    fn step(&mut self, forward: bool, count: usize) {
        let reached =
            if forward { self.later().take(count).last() } else { self.earlier().take(count).last() };
        self.place = reached.unwrap_or(self.place);
    }

    fn jump(&mut self, to: Option<usize>, otherwise: &str) {
        match to {
            Some(place) => self.history.push(core::mem::replace(&mut self.place, place)),
            None => self.notice = Some(otherwise.to_owned()),
        }
    }

    /// The places of the events that are not hidden, the nearest first.
    fn earlier(&self) -> impl Iterator<Item = usize> {
        (0..self.place).rev().filter(|place| self.shows(*place))
    }

    fn later(&self) -> impl Iterator<Item = usize> {
        (self.place + 1..self.events.all().len()).filter(|place| self.shows(*place))
    }

    fn shows(&self, place: usize) -> bool {
        let event = &self.events.all()[place];
        self.only_node.is_none_or(|node| node == event.node) && (!self.only_notable || event.is_notable())
    }

    /// Its name and all of its lines.
    fn pane(&self, causes: &[usize], width: usize) -> (String, Vec<String>) {
        let number = self.event().number;
        match self.pane {
            Pane::Detail => {
                let failure = self.failure.filter(|failure| failure.event == number);
                let found = failure.map(|failure| {
                    format!("{}: {}\n{}\n\n", failure.property, failure.sentence, failure.detail)
                });
                let text = found.unwrap_or_default() + self.events.sentence(self.event()).as_str();
                (format!("event {number} of {}", self.events.all().len()), wrapped(&text, width))
            }
            Pane::Causes => {
                let lines = causes.iter().rev().skip(1).map(|place| format!("*{}", self.words(*place)));
                ("causal chain, latest first".to_owned(), lines.collect())
            }
            Pane::Messages => {
                let lines: Vec<_> = self
                    .events
                    .in_flight(self.place)
                    .into_iter()
                    .map(|message| self.flight(message))
                    .collect();
                (format!("{} in flight after event {number}", lines.len()), lines)
            }
            Pane::State => {
                let text = self.states.get(&self.place).map_or("Press s to ask the nodes.", String::as_str);
                (format!("state after event {number}"), wrapped(text, width))
            }
            Pane::Help => ("keys".to_owned(), wrapped(HELP, width)),
        }
    }

    fn flight(&self, message: &Message<'a>) -> String {
        let all = self.events.all();
        let left = |place: usize| Seconds::from_nanos(all[place].nanos.saturating_sub(self.event().nanos));
        let fate = match message.fate {
            Fate::Delivered(place) => format!("arrives in {} s", left(place)),
            Fate::Dropped(place) => format!("is lost in {} s", left(place)),
            Fate::Untold => "does not arrive".to_owned(),
        };
        let (from, to) = (self.events.name(message.from), self.events.name(message.to));
        format!("{:>8}  {from:<12} → {to:<12}  {:<18} {fate}", all[message.sent].number, message.name)
    }

    fn words(&self, place: usize) -> String {
        self.events.words(&self.events.all()[place])
    }
}

fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for line in text.lines() {
        lines.extend(textwrap::wrap(&printable(line), width.max(1)).into_iter().map(String::from));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::export::SAMPLE;

    #[test]
    fn keys_lead_to_events() {
        let events = Events::read(SAMPLE);
        for (keys, number) in [
            ("k", 0),
            ("jjk", 1),
            ("Gj", 7),
            (":6\nc", 5),
            (":6\ncc", 3),
            (":6\ncccc", 2),
            (":6\nccuu", 6),
            (":3\na", 5),
            (":1.5s\n", 4),
            ("/start\nn", 7),
            ("/start\nnn", 0),
            ("/start\nNN", 7),
            ("joj", 5),
            ("jooj", 2),
            ("jhj", 4),
        ] {
            assert_eq!(after(&events, keys).event().number, number, "{keys:?}");
        }
    }

    #[test]
    fn the_screen_says_what_was_asked_for_or_why_not() {
        let events = Events::read(SAMPLE);
        for (keys, part) in [
            (":4\nm", "3 server-1 → client-1 live arrives in 1.000 s"),
            (":5\nm", "0 in flight"),
            (":6\n", "* 3 1.000 s server-1 sent"),
            (":8\n", "Expected an event"),
            ("/(\n", "open group"),
            ("/q\n", "No event matches"),
        ] {
            let screen = screen(&mut after(&events, keys));
            assert!(screen.contains(part), "{part} is missing in {screen}");
        }
    }

    #[test]
    fn a_state_is_asked_for_once_and_shown_only_at_its_event() {
        let events = Events::read(SAMPLE);
        let mut view = after(&events, "");
        assert_eq!(view.press(&Key::Char('s')), Next::Ask);
        view.answer(Ok([("client-1".into(), "waits".into()), ("server-1".into(), "leads".into())].into()));
        assert_eq!(view.press(&Key::Char('s')), Next::Draw);
        assert!(screen(&mut view).contains("server-1 leads client-1 waits"));
        view.press(&Key::Char('j'));
        assert!(!screen(&mut view).contains("leads"));
    }

    #[test]
    fn no_trace_commands_the_terminal_or_leaves_the_screen() {
        let lines =
            SAMPLE.replace("server", "\x1b[2J").replace("live", "\u{9b}\x07ü").replace("5 3000000000", "0 0");
        let events = Events::read(&lines);
        for keys in ["", "jjjm", "Gkw", "Gkcco", "?JJJJ"] {
            for (width, height) in [(0, 0), (1, 1), (3, 4), (200, 50)] {
                let lines = after(&events, keys).lines(width, height);
                assert_eq!(lines.len(), height);
                for Line { text, .. } in lines {
                    assert!(text.chars().count() == width && !text.contains(char::is_control), "{text:?}");
                }
            }
        }
    }

    fn after<'a>(events: &'a Events<'a>, keys: &str) -> View<'a> {
        let mut view = View::new("\x1b]0;title\x07".to_owned(), events, None).unwrap();
        for key in keys.chars() {
            assert_eq!(view.press(&if key == '\n' { Key::Enter } else { Key::Char(key) }), Next::Draw);
        }
        view
    }

    /// Its words, with one space between them.
    fn screen(view: &mut View<'_>) -> String {
        view.lines(100, 24).iter().flat_map(|line| line.text.split_whitespace()).collect::<Vec<_>>().join(" ")
    }
}
