//! The sentences of a member's page. They state what the client knows, and never promise that writing is safe.

use zipnet::{Outcome, Round};
use zipnet_link::connection::frame::Shortage;
use zipnet_link::status::Standing;
use zipnet_operator::words::DISCARDS;

use super::Interruption;
use crate::tool::join::period::Period;

/// What the page says about the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tool::join) enum Phase {
    /// The program has just started, and no node has answered yet.
    Connecting,
    /// The client takes part, and the reader is fetching earlier rounds.
    CatchingUp,
    Client(Standing),
}

impl Phase {
    pub(super) const fn name(self) -> &'static str {
        self.names().0
    }

    pub(in crate::tool::join) const fn title(self) -> &'static str {
        self.names().1
    }

    const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Connecting => ("connecting", "Connecting"),
            Self::CatchingUp => ("catching-up", "Taking part, and catching up"),
            Self::Client(standing) => match standing {
                Standing::Disconnected => ("disconnected", "Not connected"),
                Standing::OutdatedDescriptor => ("outdated-descriptor", "Outdated descriptor"),
                Standing::ConnectedElsewhere => ("connected-elsewhere", "Connected elsewhere"),
                Standing::Refused(_) => ("refused", "Refused"),
                Standing::NotAdmitted => ("not-admitted", "Waiting to be admitted"),
                Standing::Excluded => ("excluded", "No longer admitted"),
                Standing::Registering => ("registering", "Waiting to take part"),
                Standing::WaitingForMembers(_) => ("waiting-for-members", "Waiting for members"),
                Standing::Stalled => ("stalled", "Rounds have stalled"),
                Standing::Declining => ("declining", "Rounds have stalled for you"),
                Standing::LeftOut => ("left-out", "Left out of rounds"),
                Standing::Unable => ("unable", "Unable to send"),
                Standing::TakingPart => ("taking-part", "Taking part in rounds"),
            },
        }
    }

    /// Why the member takes no part, and what to do about it. It is empty if there is nothing to say.
    pub(super) fn advice(self) -> String {
        let Self::Client(standing) = self else { return String::new() };
        let cause = match standing {
            Standing::TakingPart => return String::new(),
            Standing::Disconnected => {
                "The instance does not answer, and the program keeps trying. Check your network, and any proxy."
            }
            Standing::OutdatedDescriptor => {
                "The nodes claim that your descriptor does not match them. Ask the operators for the current one, and \
                 take its fingerprint only from an operator whom you trust."
            }
            Standing::ConnectedElsewhere => {
                "The aggregator says that your secret is in use on another computer. Stop zipnet there, which discards \
                 its waiting messages. If you have no other copy, tell the operators that your secret may be stolen."
            }
            Standing::Refused(reason) => &format!(
                "A node refuses your program, and gives the reason \"{}\". Tell the operators. Take a new fingerprint \
                 only from an operator whom you trust.",
                reason.name()
            ),
            Standing::NotAdmitted => {
                "Send the operators your request, and you take part once they admit you."
            }
            Standing::Excluded => "An operator has removed or refused you. Ask the operators why.",
            Standing::Registering => {
                "No confirmed round includes you yet. The operators may not have admitted you, or a server or its \
                 signature may be missing."
            }
            Standing::WaitingForMembers(Shortage { online, needed }) => &format!(
                "{online} online, {needed} needed, according to the aggregator. Stay connected, and ask others to connect."
            ),
            Standing::Stalled => {
                "No recent confirmed round includes you. A server or its signature may be missing. Stay connected, \
                 because rounds also need you."
            }
            Standing::Declining => {
                "Your program declines the rounds on offer, usually because a server that protects you is missing \
                 or was replaced. Stay connected for now."
            }
            Standing::LeftOut => {
                "Rounds finish without you. Your uplink may be too slow, so try a better network. If that does not help, \
                 tell the operators that the aggregator leaves you out."
            }
            Standing::Unable => "Give the technical details on this page to the operators.",
        };
        let remedy = descriptor_advice(standing);
        format!("{cause}{remedy} Until you take part, your messages may come back unsent.")
    }
}

pub(super) const fn audience(is_private: bool) -> &'static str {
    if is_private {
        "Members, operators and listed readers can read every message, and can pass it on."
    } else {
        "Anybody can read and keep every message, even people outside the group."
    }
}

/// How the client is connected, by the name in its status. It is empty without a link.
pub(super) fn route(name: Option<&str>) -> &'static str {
    match name {
        Some("udp") => "Connected over UDP.",
        Some("tcp") => "Connected over TCP, because UDP failed or was too slow.",
        Some("proxy") => "Connected through your proxy.",
        Some(_) | None => "",
    }
}

/// Replaces the advice while there is no link. The note begins with "the proxy", and ends with a next step.
pub(super) fn proxy_failure(note: &str) -> String {
    format!("You are not connected, because {note}. The program keeps trying, and never bypasses the proxy.")
}

/// Precedes the advice of a member who takes no part while its link is slow.
pub(super) const SLOW_LINK: &str = "Your connection may be too slow for the group's rounds. The technical details on \
                                    this page say what the operators can change.";

/// A client cannot tell an outage from a change of operators, floors or addresses, which lasts until its member acts.
fn descriptor_advice(standing: Standing) -> String {
    match standing {
        Standing::Disconnected
        | Standing::Registering
        | Standing::WaitingForMembers(_)
        | Standing::Stalled
        | Standing::Declining
        | Standing::Unable => format!(
            " If this lasts, ask an operator whom you trust whether to restart with a new descriptor and \
             fingerprint. {DISCARDS}"
        ),
        Standing::OutdatedDescriptor | Standing::Refused(_) => format!(" {DISCARDS}"),
        Standing::ConnectedElsewhere
        | Standing::NotAdmitted
        | Standing::Excluded
        | Standing::LeftOut
        | Standing::TakingPart => String::new(),
    }
}

pub(super) const UNCLEAR_PERIOD: &str =
    "Your file keep has no clear duration, so the last one applies. Run zipnet join with --keep.";
pub(super) const FORGOTTEN: &str =
    "A message of yours came back unsent, and the page has since forgotten its text.";
pub(super) const JUST_JOINED: &str = "You have just joined or returned, and a message that appears right after that \
     points to you. Wait at least until this notice is gone.";
pub(super) const WAITING: &str = "Waiting for its round, which was drawn at random. If you miss that round, the message comes back unsent.";
pub(super) const REPEATED: &str =
    "You have sent this text before. If others read both copies, they can narrow down who wrote it.";
pub(super) const RETURNED: &str = "This text came back unsent. Do not send it again at once: a message that appears \
     just as you return, or as rounds resume, points to you.";
const UNREVEALED: &str =
    "It was not revealed, so you can send it again, but not just after you return or rounds resume.";

/// `last` is the number of participants of the last confirmed round, and the seconds since it arrived.
pub(super) fn knowledge(last: Option<(u32, u64)>) -> String {
    match last {
        None => "No confirmed round has arrived yet.".to_owned(),
        Some((participants, age_s)) => {
            format!(
                "The last round had {}, and arrived {} ago.",
                count(participants.into(), "participant"),
                age(age_s)
            )
        }
    }
}

/// Names one floor. Once the servers' is known and higher, it is the one at which rounds stop.
pub(super) fn floor(own_floor: u32, round_floor: u32) -> String {
    if round_floor > own_floor {
        format!("The servers currently require at least {round_floor} participants in a round.")
    } else {
        format!("Your messages go only into rounds with at least {own_floor} participants.")
    }
}

pub(in crate::tool::join) fn kept(period: Period) -> String {
    if period.length.is_zero() {
        return "Not kept when the program stops".to_owned();
    }
    format!("Kept on this computer for {}", age(period.length.as_secs()))
}

/// The notice before a period that the member has not chosen deletes anything.
pub(in crate::tool::join) fn default_period(period: Period, today: u64) -> Option<String> {
    Some(format!(
        "In {}, the program begins to delete messages that are older than {}. To choose the period yourself, repeat \
         your zipnet join command once with --keep, such as --keep 90d.",
        age(period.notice_left(today)?),
        age(period.length.as_secs())
    ))
}

pub(super) fn not_saved(reason: &str) -> String {
    format!("New messages are not being saved on this computer: {reason}.")
}

/// `reached` is the last round that has arrived in its turn, and `newest` the last one of all.
pub(super) fn progress(
    reached: Option<Round>,
    newest: Option<Round>,
    bytes: u64,
    bytes_left: Option<u64>,
) -> String {
    let place = match reached.zip(newest).filter(|(reached, newest)| reached < newest) {
        Some((Round(reached), Round(newest))) => format!("{} to go, ", count(newest - reached, "round")),
        None => String::new(),
    };
    let megabytes = |bytes: u64| format!("{:.1} MB", bytes as f64 / 1e6);
    let total = match bytes_left {
        Some(left) => format!("of about {}", megabytes(bytes.saturating_add(left))),
        None => "so far".to_owned(),
    };
    format!("Fetching what you have missed: {place}{} {total}.", megabytes(bytes))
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
        (Outcome::Dropped, _) if interruption == Some(Interruption::Suspension) => {
            return format!("Not sent, because your computer slept while this message waited. {UNREVEALED}");
        }
        (Outcome::Dropped, _) if is_withdrawn => return format!("Withdrawn. {UNREVEALED}"),
        (Outcome::Dropped, _) => return format!("Not sent, because you missed its round, or that round failed. {UNREVEALED}"),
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
