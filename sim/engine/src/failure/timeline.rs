//! What steps and faults have done, of which a failure lists the part around the last finalized round, or around the
//! earlier time at which it happened.

use zipnet_core::types::time::Time;
use zipnet_facts::variable;
use zipnet_reports_format::Seconds;
use zipnet_reports_format::words::{counted, counted_len};
use zipnet_scenarios_format::scenario::{Bootstrap, Identity};
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::State;

use crate::observed::LastRound;
use crate::site::cast::{Cast, NodeId};

/// How many actions are listed from before the last finalized round, and from after it.
const EARLIER_MAX: usize = 4;
const LATER_MAX: usize = 8;

/// When a failure happened that a check has found by looking back.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Past {
    /// A node did something that it should not have done.
    Event(Time),
    /// No round was finalized. `to` is `None` if that still holds.
    Pause { from: Time, to: Option<Time> },
}

#[derive(Debug, Default)]
pub(crate) struct Timeline {
    /// Oldest first.
    entries: Vec<Entry>,
}

/// Something that a step or a fault did.
#[derive(Debug)]
struct Entry {
    at: Time,
    text: String,
    /// The current node of a `for_each`.
    loop_node: Option<NodeId>,
    persistence: Persistence,
    /// A step did it, and not a fault.
    is_step: bool,
}

/// How long the effect of an action lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Persistence {
    /// Later rounds show that it is over, or the state at the end of the run shows that it is not.
    Transient,
    /// It outlasts later rounds, like that of a new setting.
    Lasting,
    /// It lasts until a step heals the network.
    UntilHealed,
}

impl Past {
    pub(super) const fn began(self) -> Time {
        match self {
            Self::Event(at) | Self::Pause { from: at, .. } => at,
        }
    }
}

impl Timeline {
    pub(crate) fn record_action(&mut self, at: Time, action: &Do, loop_node: Option<NodeId>) {
        match action {
            Do::SetEnv { env, .. } if env.0.keys().eq([&variable::RUST_LOG]) => return,
            Do::Heal {} => self.heal(),
            _ => {}
        }
        let persistence = Persistence::of(action);
        self.entries.push(Entry { at, text: action.to_string(), loop_node, persistence, is_step: true });
    }

    pub(crate) fn record_fault(&mut self, at: Time, text: String) {
        self.entries.push(Entry {
            at,
            text,
            loop_node: None,
            persistence: Persistence::Transient,
            is_step: false,
        });
    }

    /// Adds a remark to the action that is being carried out.
    pub(crate) fn remark(&mut self, remark: &str) {
        if let Some(entry) = self.entries.iter_mut().rfind(|entry| entry.is_step) {
            entry.text.push_str(&format!(" ({remark})"));
            entry.persistence = Persistence::Lasting;
        }
    }

    /// The last finalized round and the actions around it. Each line has a line end before it.
    pub(super) fn lines(&self, cast: &Cast, last_round: Option<LastRound>) -> String {
        let split = last_round.map_or(0, |last| self.entries.partition_point(|entry| entry.at < last.at));
        let (earlier, later) = self.entries.split_at(split);

        let mut text = earlier_lines(cast, earlier, 0);
        text.extend(last_round.map(round_line));
        text + &later_lines(cast, later)
    }

    /// The actions that led to a past failure. Those after it are left out. Each line has a line end before it.
    pub(super) fn lines_around(&self, cast: &Cast, past: Past) -> String {
        let split = self.entries.partition_point(|entry| entry.at < past.began());
        let (earlier, later) = self.entries.split_at(split);

        // The current state no longer shows what was stopped or cut off then, so transient actions matter too.
        let mut text = earlier_lines(cast, earlier, EARLIER_MAX);
        match past {
            Past::Event(at) => text += &line(at, "what the check has found happens"),
            Past::Pause { from, to } => {
                let during = later.partition_point(|entry| to.is_none_or(|to| entry.at < to));
                text += &line(from, "the pause begins");
                text += &later_lines(cast, &later[..during]);
                text.extend(to.map(|to| line(to, "the next round is finalized")));
            }
        }
        text
    }

    fn heal(&mut self) {
        for entry in &mut self.entries {
            if entry.persistence == Persistence::UntilHealed {
                entry.persistence = Persistence::Transient;
            }
        }
    }
}

impl Persistence {
    fn of(action: &Do) -> Self {
        match action {
            Do::Start {
                env,
                identity: Identity::Same,
                state: State::Keep,
                bootstrap: Bootstrap::Default,
                ..
            } if env.0.is_empty() => Self::Transient,
            Do::Stop { .. }
            | Do::Crash { .. }
            | Do::Restart { .. }
            | Do::TryStart { .. }
            | Do::Pause { .. }
            | Do::Suspend { .. }
            | Do::Publish { .. }
            | Do::TransferLeadership { .. }
            | Do::Heal {} => Self::Transient,
            Do::Partition { .. } => Self::UntilHealed,
            _ => Self::Lasting,
        }
    }
}

/// The newest lasting actions, and then the `recent` last ones of any kind. The iterations of a loop share a line.
fn earlier_lines(cast: &Cast, entries: &[Entry], recent: usize) -> String {
    let (entries, recent) = entries.split_at(entries.len().saturating_sub(recent));
    let lasting = Vec::from_iter(entries.iter().filter(|entry| entry.persistence != Persistence::Transient));
    let groups =
        Vec::from_iter(lasting.chunk_by(|one, next| one.loop_node.is_some() && one.text == next.text));
    let newest = &groups[groups.len().saturating_sub(EARLIER_MAX)..];

    let recent = recent.iter().map(|entry| action_line(cast, &[entry]));
    newest.iter().map(|group| action_line(cast, group)).chain(recent).collect()
}

/// Lasting actions matter most. Of the others, this keeps the first, which stopped the rounds, and the last, which did not
/// help.
fn later_lines(cast: &Cast, entries: &[Entry]) -> String {
    let mut shown = Vec::from_iter(0..entries.len());
    shown.sort_by_key(|&index| {
        let distance_from_ends = index.min(entries.len() - 1 - index);
        (entries[index].persistence == Persistence::Transient, distance_from_ends)
    });
    shown.truncate(LATER_MAX);
    shown.sort_unstable();

    let mut text: String = shown.iter().map(|index| action_line(cast, &[&entries[*index]])).collect();
    let left_out = entries.len() - shown.len();
    if left_out > 0 {
        text.push_str(&format!("\n{:12}and {}", "", counted_len(left_out, "other action")));
    }
    text
}

/// One line for entries that differ only in their time and loop node.
fn action_line(cast: &Cast, entries: &[&Entry]) -> String {
    let first = entries[0];
    let mut text = first.text.clone();

    let loop_nodes = Vec::from_iter(entries.iter().filter_map(|entry| entry.loop_node));
    if !loop_nodes.is_empty() {
        text.push_str(&format!(" (for {})", cast.names(&loop_nodes)));
    }
    if first.persistence == Persistence::UntilHealed {
        text.push_str(" (never healed)");
    }
    line(first.at, &text)
}

fn round_line(last: LastRound) -> String {
    let clients = counted(last.participants.into(), "client");
    let mut text = format!("the last round is finalized: {}, with {clients}", last.round);
    if last.abandoned_since > 0 {
        text.push_str(&format!("; {} abandoned since", counted(last.abandoned_since, "round")));
    }
    line(last.at, &text)
}

fn line(at: Time, text: &str) -> String {
    format!("\n{:>8} s  {text}", Seconds::from_nanos(at.0).to_string())
}
