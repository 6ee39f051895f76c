//! Renders a broadcast or a gap as text or as JSON.

use std::fmt::Write as _;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use zipnet::{Broadcast, Decoding, Doubt, Message, Verdict};

use crate::tool::records::message;

/// The width that a round's first line must fit.
const COLUMNS: usize = 80;
/// The end of the year 9999, after which RFC 3339 has no dates.
const LATEST: Duration = Duration::from_secs(253_402_300_799);

/// How broadcasts are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    Human,
    Json,
}

impl Style {
    /// Renders a round, including the final newline.
    pub(crate) fn render(self, broadcast: &Broadcast) -> String {
        self.render_at(broadcast, None)
    }

    /// Like [`Self::render`], with the time at which the round was read.
    pub(super) fn render_at(self, broadcast: &Broadcast, received: Option<SystemTime>) -> String {
        let received = received.map(timestamp);
        match self {
            Self::Human => human(broadcast, received),
            Self::Json => {
                let mut record = record(broadcast);
                if let Some(received) = received {
                    record["received"] = received.into();
                }
                message::json_line(&record)
            }
        }
    }
}

fn timestamp(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time.clamp(UNIX_EPOCH, UNIX_EPOCH + LATEST)).to_string()
}

fn human(broadcast: &Broadcast, received: Option<String>) -> String {
    let standing = if broadcast.confirmed { "confirmed" } else { "provisional" };
    let remarks = broadcast.decoding.map(remarks).unwrap_or_default();
    let time = received.map(|time| time + "  ").unwrap_or_default();
    let first = format!("{time}{}  {} participants  {standing}", broadcast.round, broadcast.participants);
    // On a line of their own, remarks are indented less than a message, so an author cannot forge them.
    let is_wrapped = !time.is_empty() && !remarks.is_empty() && first.len() + remarks.len() > COLUMNS;
    let mut text = format!("{first}{}{remarks}\n", if is_wrapped { "\n" } else { "" });
    for message in &broadcast.messages {
        text +=
            &message::indented(if broadcast.decoding.is_some() { &message.bytes } else { message.trimmed() });
    }
    if broadcast.garbled > 0 {
        writeln!(text, "    ({} garbled)", broadcast.garbled).expect("writing to a string does not fail");
    }
    text
}

/// What distinguishes a coded round from a first round that has delivered everything.
pub(super) fn remarks(Decoding { verdict, is_repeat, continues }: Decoding) -> String {
    let remarks =
        [(is_repeat, "repeat"), (verdict != Verdict::Delivered, verdict.name()), (continues, "continues")];
    remarks.iter().filter(|(applies, _)| *applies).flat_map(|(_, remark)| ["  ", remark]).collect()
}

pub(super) fn record(broadcast: &Broadcast) -> Value {
    let form = if broadcast.decoding.is_some() { message::exact } else { message::slot };
    let slot = |message: &Message| form(message.slot, &message.bytes);
    let servers: Vec<_> = broadcast.servers.iter().map(ToString::to_string).collect();
    let slots: Vec<_> = broadcast.messages.iter().map(slot).collect();
    let mut record = json!({
        "round": broadcast.round.0,
        "log": broadcast.log.to_string(),
        "digest": broadcast.digest.to_string(),
        "previous": broadcast.previous.to_string(),
        "participants": broadcast.participants,
        "servers": servers,
        "confirmed": broadcast.confirmed,
        "slots": slots,
        "collisions": broadcast.garbled,
        "checkpoint": broadcast.note.to_string(),
    });
    if let Some(Decoding { verdict, is_repeat, continues }) = broadcast.decoding {
        record["verdict"] = verdict.name().into();
        record["repeat"] = is_repeat.into();
        record["continues"] = continues.into();
    }
    record
}

pub(super) fn gap(doubt: &Doubt) -> Option<Value> {
    let Doubt::Missing { log, from, oldest } = doubt else { return None };
    Some(json!({ "gap": { "log": log.to_string(), "from": from.0, "oldest": oldest.0 } }))
}
