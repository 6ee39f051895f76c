//! Renders a broadcast or a gap as text or as JSON.

use std::fmt::Write as _;

use serde_json::{Value, json};
use zipnet::{Broadcast, Decoding, Doubt, Message, Verdict};

use crate::tool::records::message;

/// How broadcasts are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    Human,
    Json,
}

impl Style {
    /// Renders a round, including the final newline.
    pub(crate) fn render(self, broadcast: &Broadcast, decoding: Option<Decoding>) -> String {
        match self {
            Self::Human => human(broadcast, decoding),
            Self::Json => record(broadcast, decoding).to_string() + "\n",
        }
    }
}

fn human(broadcast: &Broadcast, decoding: Option<Decoding>) -> String {
    let standing = if broadcast.confirmed { "confirmed" } else { "provisional" };
    let remarks = decoding.map(remarks).unwrap_or_default();
    let mut text =
        format!("{}  {} participants  {standing}{remarks}\n", broadcast.round, broadcast.participants);
    for message in &broadcast.messages {
        text += &message::indented(if decoding.is_some() { &message.bytes } else { message.trimmed() });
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

pub(super) fn record(broadcast: &Broadcast, decoding: Option<Decoding>) -> Value {
    let form = if decoding.is_some() { message::exact } else { message::slot };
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
    if let Some(Decoding { verdict, is_repeat, continues }) = decoding {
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
