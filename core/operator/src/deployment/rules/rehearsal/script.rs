//! The `[[step]]` tables. Each requires rounds, because an operator may stop there, unless the plan announces a pause.

use std::time::Duration;

use super::toml::{literal, quoted, span, verb};
use crate::deployment::rules::plan::pauses::{Cause, Pause};

pub(super) struct Script {
    pub(super) pace: Pace,
    /// The ids of the steps after which no round is required.
    pub(super) paused: Vec<String>,
    pub(super) ids: Vec<String>,
    pub(super) text: String,
}

/// The longest round period and deadline of any server.
#[derive(Clone, Copy, Default)]
pub(super) struct Pace {
    pub(super) period: Duration,
    pub(super) deadline: Duration,
}

/// A step of the scenario.
#[derive(Default)]
pub(super) struct Task {
    /// The index of the planner's step, if it is part of one.
    pub(super) planned: Option<usize>,
    /// Whether the committee is too small to keep a majority while a server is down.
    pub(super) needs_all_servers: bool,
    pub(super) id: String,
    pub(super) say: String,
    pub(super) actions: Vec<String>,
    /// The command lines that follow the actions.
    pub(super) lines: Vec<String>,
    pub(super) until: Vec<String>,
}

impl Task {
    /// Lets time pass at its end.
    fn linger(&mut self, time: Duration) {
        if self.lines.is_empty() {
            self.actions.push(verb("wait", &format!("for = {}", span(time))));
        } else {
            self.lines.push(format!("server-1$ sleep {}", time.as_secs()));
        }
    }
}

impl Pace {
    /// The time for a step: an election or a reconnection, an abandoned round for the step and each fault, and five rounds.
    pub(super) fn patience(self) -> Duration {
        Duration::from_secs(30) + self.deadline * 3 + self.period * 5
    }
}

impl Script {
    pub(super) const fn new(pace: Pace) -> Self {
        Self { pace, paused: Vec::new(), ids: Vec::new(), text: String::new() }
    }

    /// Writes the tasks of one plan, which has announced these pauses.
    pub(super) fn extend(&mut self, tasks: Vec<Task>, pauses: &[Pause]) {
        let order = Vec::from_iter(tasks.iter().map(|task| task.planned));
        let longest_pause = self.pace.patience() * u32::try_from(tasks.len()).unwrap_or(u32::MAX);
        for (index, mut task) in tasks.into_iter().enumerate() {
            let (done, open) = order.split_at(index + 1);
            task.id = format!("{}-{}", self.ids.len(), task.id);
            let may_pause = pauses.iter().any(|pause| is_in_force(pause, done, open));
            if may_pause {
                task.say += " Rounds may pause.";
                task.linger(self.pace.deadline + self.pace.period);
                self.paused.push(task.id.clone());
            } else {
                // Two rounds may have begun before every node has learned of the step.
                task.until.push(verb(
                    "rounds-finalized",
                    &format!("count = 3, within = {}", span(self.pace.patience())),
                ));
            }
            let is_interruption = |pause: &Pause| task.planned.is_some_and(|it| pause.steps.contains(&it));
            let loses_majority = task.needs_all_servers && pauses.iter().any(is_interruption);
            let max_pause =
                if may_pause { Some(longest_pause) } else { loses_majority.then(|| self.pace.patience()) };
            self.write(task, max_pause);
        }
    }

    fn write(&mut self, Task { id, say, actions, lines, until, .. }: Task, max_pause: Option<Duration>) {
        let gap = if self.ids.is_empty() { "" } else { "\n" };
        self.text += &format!("{gap}[[step]]\nid = \"{id}\"\nsay = {}\n", quoted(&say));
        let verbs =
            |verbs: &[String]| (!verbs.is_empty()).then(|| format!("[\n  {},\n]", verbs.join(",\n  ")));
        let run = (!lines.is_empty()).then(|| literal(&(lines.join("\n") + "\n")));
        for (key, value) in [
            ("max_pause", max_pause.map(span)),
            ("do", verbs(&actions)),
            ("run", run),
            ("until", verbs(&until)),
        ] {
            self.text.extend(value.map(|value| format!("{key} = {value}\n")));
        }
        self.ids.push(id);
    }
}

fn is_in_force(Pause { steps, cause }: &Pause, done: &[Option<usize>], open: &[Option<usize>]) -> bool {
    let has_begun = done.iter().flatten().any(|index| index >= steps.start());
    match cause {
        // A step's time limit allows for the first, and the simulated members take part before they count.
        Cause::Interruption | Cause::Counting => false,
        Cause::Absences => has_begun,
        _ => has_begun && open.iter().flatten().any(|index| index <= steps.end()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_announced_pause_excuses_missing_rounds() {
        for (cause, excused) in [
            (None, 0..0),
            (Some(Cause::Interruption), 0..0),
            (Some(Cause::Removal), 1..4),
            (Some(Cause::Absences), 1..6),
        ] {
            // The late operator does step 1 after the others have done step 3.
            let tasks = [0, 1, 2, 3, 1, 4].map(|index| Task { planned: Some(index), ..Task::default() });
            let mut script = Script::new(Pace::default());
            script.extend(tasks.into(), cause.map(|cause| Pause { steps: 1..=2, cause }).as_slice());
            let required = script.text.split("\n\n").map(|table| table.contains("rounds-finalized"));
            assert!(required.eq((0..6).map(|index| !excused.contains(&index))), "{}", script.text);
        }
    }
}
