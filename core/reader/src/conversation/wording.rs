//! The sentences that a conversation lists between its messages.

use zipnet_core::types::id::Round;

use crate::Gap;

pub(super) const NEW_LOG: &str = "The instance has started a new log, so its rounds count from 1 again.";
pub(super) const DAMAGED: &str =
    "The saved conversation was damaged, so some earlier messages may be missing.";
pub(super) const DELETED: &str = "Earlier messages were deleted from this computer, or were not kept.";
pub(super) const BEHIND: &str =
    "Some rounds are missing here, because they arrived faster than they were read.";
pub(super) const START_UNKNOWN: &str =
    "Earlier messages may be missing, because the history was unavailable.";
pub(super) const LOG_UNREAD: &str =
    "A whole log may be missing here. The operators have declared its end, but no history lists it.";
pub(super) const RECOVERED: &str =
    "Missing rounds have arrived after all, so some messages here are out of order.";
pub(super) const CALENDAR_JUMPED: &str = "This computer's date has jumped ahead. If it is wrong, correct it now. \
     Messages that are too old by this date are deleted an hour after the jump, or at the next start.";

pub(super) fn beginning(Round(round): Round) -> String {
    format!("This list begins with round {round}.")
}

pub(super) fn gap(Gap { from: Round(from), oldest: Round(next), .. }: Gap) -> String {
    match next.saturating_sub(from) {
        0 => format!("Rounds from {from} on may be missing here, with any messages that they had."),
        1 => format!("Round {from} is missing here, with any messages that it had."),
        _ => format!("Rounds {from} to {} are missing here, with any messages that they had.", next - 1),
    }
}

pub(super) fn undeclared_end(Round(from): Round) -> String {
    format!(
        "Rounds from {from} on may be missing here. Your operators have not declared where this log ended, so its \
         last rounds cannot be verified."
    )
}

pub(super) fn expired(round: u64) -> String {
    format!("What round {round} had is deleted, because its period is over.")
}

pub(super) fn lost(rounds: u64, last: u64) -> String {
    match rounds {
        1 => format!("Messages collided or were garbled in round {last}."),
        _ => format!("Messages collided or were garbled in {rounds} rounds, most recently in round {last}."),
    }
}

pub(super) fn unconfirmed(Gap { from: Round(first), oldest: Round(next), .. }: Gap) -> String {
    let is_single = next.saturating_sub(first) <= 1;
    let (more, whose) = if is_single { ("", "its") } else { (" and some later ones", "their") };
    format!(
        "The servers that you rely on have not all signed round {first}{more}, so {whose} messages are not shown. \
         A server may have failed, or joined later."
    )
}

pub(super) fn overdue(messages: usize) -> String {
    let subject =
        if messages == 1 { "1 message was".to_owned() } else { format!("{messages} messages were") };
    format!("{subject} deleted as too old by this computer's date.")
}
