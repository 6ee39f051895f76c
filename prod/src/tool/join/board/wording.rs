//! The sentences of a member's page. They state what the client knows, and never promise that writing is safe.

use serde::Serialize;
use zipnet::{Outcome, Round};

use super::Interruption;

/// The client's status, as a member needs to know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::tool::join) enum Phase {
    /// No node has answered yet.
    Connecting,
    Disconnected,
    NotAdmitted,
    /// The client has taken part, and is refused now.
    Excluded,
    Registering,
    Stalled,
    /// The offered rounds do not meet the client's conditions, which is how the absence of a pinned server shows.
    Declining,
    /// The client takes no part, or sends only cover traffic, for another reason.
    Unable,
    TakingPart,
}

impl Phase {
    /// `causes` are the names of the client's stall causes.
    pub(in crate::tool::join) fn of(is_ready: bool, causes: &[&str]) -> Self {
        let has = |names: &[&str]| names.iter().any(|name| causes.contains(name));
        if has(&["no-aggregator-known", "aggregator-unreachable", "no-usable-relay", "resuming"]) {
            Self::Disconnected
        } else if has(&["maybe-unlisted", "barred"]) {
            Self::NotAdmitted
        } else if has(&["declines"]) {
            Self::Declining
        } else if has(&["cover-only", "not-countersigned", "evidence-refused"]) {
            Self::Unable
        } else if has(&["no-broadcast"]) {
            Self::Stalled
        } else if has(&["not-enrolled", "connect-timeout"]) || causes.is_empty() && !is_ready {
            Self::Registering
        } else if is_ready {
            Self::TakingPart
        } else {
            Self::Unable
        }
    }

    pub(in crate::tool::join) const fn title(self) -> &'static str {
        match self {
            Self::Connecting => "Connecting",
            Self::Disconnected => "Not connected",
            Self::NotAdmitted => "Waiting to be admitted",
            Self::Excluded => "No longer admitted",
            Self::Registering => "Waiting to take part",
            Self::Stalled => "Rounds have stalled",
            Self::Declining => "Rounds have stalled for you",
            Self::Unable => "Unable to send",
            Self::TakingPart => "Taking part in rounds",
        }
    }

    pub(super) const fn advice(self) -> &'static str {
        match self {
            Self::Connecting | Self::Disconnected => {
                "The instance does not answer. The program keeps trying. If this lasts, check that your network \
                 allows UDP, and ask the operators. Also withdraw your waiting messages: one that appears just as you \
                 return points to you."
            }
            Self::NotAdmitted => {
                "You can read already. Once the operators admit you, the program takes part by itself."
            }
            Self::Excluded => {
                "An operator has removed or refused you. You can still read. Ask the operators why, and withdraw \
                 your waiting messages."
            }
            Self::Registering => {
                "No round has included you yet. This lasts while the operators have not admitted you, or while a \
                 server or too many members are offline. If it lasts, withdraw your waiting messages."
            }
            Self::Stalled => {
                "A server may be unreachable, or too few members may be online. Stay connected, because rounds also \
                 need you. If this lasts, withdraw your waiting messages: few others may have one when rounds resume."
            }
            Self::Declining => {
                "Your program declines the rounds on offer, usually because one of the servers that protect you is \
                 missing. Stay connected. If this lasts, withdraw your waiting messages, and tell the operators."
            }
            Self::Unable => {
                "Give the technical details on this page to the operators. If this lasts, withdraw your waiting messages."
            }
            Self::TakingPart => "",
        }
    }
}

pub(super) const WAITING: &str = "Waiting for a round. While you take part, it goes out after a random delay. \
     It expires if no round takes it. Withdraw it if rounds stall for long, because it would then hide among fewer members.";
pub(super) const REPEATED: &str =
    "You have sent this text before. If others read both copies, they can narrow down who wrote it.";
pub(super) const RETURNED: &str = "Not sent, because your computer slept while this message waited. Do not send it \
     again at once: a message that appears just as you return points to you.";
const UNREVEALED: &str =
    "It was not revealed, so you can send it again, but not just after you return or rounds resume.";
pub(super) const NEW_LOG: &str = "The instance has started a new log, so its rounds count from 1 again.";
pub(super) const BEHIND: &str =
    "Some rounds are missing here, because they arrived faster than they were read.";

/// `last` is the number of participants of the last confirmed round, and the seconds since it arrived.
pub(super) fn knowledge(floor: u32, last: Option<(u32, u64)>) -> String {
    let floor = match floor {
        0 | 1 => "Your messages can go into a round in which you are alone.".to_owned(),
        floor => format!("Your messages go only into rounds with at least {floor} participants."),
    };
    match last {
        None => format!("{floor} No confirmed round has arrived yet."),
        Some((participants, age_s)) => {
            format!("{floor} The last confirmed round had {participants}, and arrived {} ago.", age(age_s))
        }
    }
}

pub(super) fn outcome(
    outcome: Outcome,
    place: Option<(Round, u32)>,
    interruption: Option<Interruption>,
) -> String {
    let is_withdrawn = interruption == Some(Interruption::Withdrawal);
    match (outcome, place) {
        (Outcome::Landed, Some((Round(round), participants))) => {
            return format!("Published in round {round}, which had {}.", count(participants.into(), "participant"));
        }
        (Outcome::Landed, None) => "Published.",
        (Outcome::Collided, _) => {
            "Not published, because it collided with another message or was garbled. Others may still have read it. \
             Do not send it again: that would narrow down who wrote it."
        }
        (Outcome::Dropped, _) if interruption == Some(Interruption::Suspension) => RETURNED,
        (Outcome::Dropped, _) if is_withdrawn => return format!("Withdrawn. {UNREVEALED}"),
        (Outcome::Dropped, _) => return format!("Not sent, because no round took it in time. {UNREVEALED}"),
        (Outcome::Unknown, _) if is_withdrawn => {
            "Outcome unknown. It had gone into a round before you withdrew it, so it may have been read and may \
             still appear. Sending it again would narrow down who wrote it."
        }
        (Outcome::Unknown, _) => {
            "Outcome unknown. It was sent, but its round was not confirmed in time, so it may have been read and may \
             still appear. Sending it again would narrow down who wrote it."
        }
    }
    .to_owned()
}

pub(super) fn removed(characters: usize) -> String {
    if characters == 0 {
        return String::new();
    }
    format!(
        "The program removed {} from your message. Such characters can mark your copy of a document, and so can \
         its wording.",
        count(characters as u64, "hidden character")
    )
}

pub(super) fn beginning(Round(round): Round) -> String {
    format!("This list begins with round {round}. Messages are not kept when the program stops.")
}

/// `next` is the round after the last missing one, or `from` if the extent is unknown.
pub(super) fn gap(Round(from): Round, Round(next): Round) -> String {
    match next.saturating_sub(from) {
        0 => format!("Rounds from {from} on may be missing here, with any messages that they had."),
        1 => format!("Round {from} is missing here, with any messages that it had."),
        _ => format!("Rounds {from} to {} are missing here, with any messages that they had.", next - 1),
    }
}

pub(super) fn lost(rounds: u64, Round(last): Round) -> String {
    match rounds {
        1 => format!("Messages collided or were garbled in round {last}."),
        _ => format!("Messages collided or were garbled in {rounds} rounds, most recently in round {last}."),
    }
}

pub(super) fn unconfirmed(rounds: usize, Round(first): Round) -> String {
    match rounds {
        1 => format!("Not every server has signed round {first}, so its messages are not shown."),
        _ => format!(
            "Not every server has signed round {first} and some later ones, so their messages are not shown."
        ),
    }
}

pub(super) fn contradiction(Round(round): Round) -> String {
    format!(
        "Servers have signed two different versions of round {round}, so some of them are dishonest. Tell the operators."
    )
}

fn age(seconds: u64) -> String {
    match seconds {
        0..120 => count(seconds, "second"),
        120..7_200 => count(seconds / 60, "minute"),
        7_200..172_800 => count(seconds / 3_600, "hour"),
        _ => count(seconds / 86_400, "day"),
    }
}

fn count(number: u64, unit: &str) -> String {
    format!("{number} {unit}{}", if number == 1 { "" } else { "s" })
}
