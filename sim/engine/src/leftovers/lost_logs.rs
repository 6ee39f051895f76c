//! Logs that had rounds, and that the servers have replaced by another.

use zipnet_scenarios_format::words::Leftover;

use super::note::Note;
use super::survey::Survey;
use crate::observed::in_seconds;

/// Another committee secret or other round parameters make another group, which always has a log of its own.
pub(crate) fn lost_logs(survey: &Survey<'_>) -> Option<Note> {
    let logs = survey.observed.rounds().logs();
    let replaces_one = |index: &usize| {
        let previous = logs[..*index].iter().rfind(|earlier| earlier.group == logs[*index].group);
        previous.is_some_and(|previous| !previous.is_migrated)
    };
    let new = logs[(0..logs.len()).find(replaces_one)?];

    let text = format!(
        "a new log finalized its first round at {}, so the earlier rounds, registrations and refusals are lost",
        in_seconds(new.first_round_at)
    );
    Some(Note::on(Leftover::LostLog, Vec::new(), text))
}
