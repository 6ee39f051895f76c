//! `zipnet rounds --legacy`: the records that a server stored in state format 1.

use std::path::Path;

use serde_json::{Value, json};
use zipnet_core::layout::slot::{SlotContent, read_slots, trimmed};
use zipnet_core::legacy::StoredRecord;
use zipnet_link::config::Build;
use zipnet_operator::error::Outcome;
use zipnet_process::terminal;
use zipnet_world::migration;

use crate::tool::records::message::{json_line, shown, slot};

/// Prints the records. The server need not run.
///
/// # Errors
/// If the folder holds no readable state of format 1.
pub(super) fn rounds(folder: &Path, is_json: bool) -> Outcome {
    let records = migration::records(folder)?;
    terminal::to_stderr("note: these records have state format 1. They are printed as stored, unverified");
    if is_json {
        terminal::raw_to_stdout(&json_line(&records.iter().map(data).collect()));
    } else {
        terminal::raw_to_stdout(&records.iter().map(text).collect::<String>());
    }
    Ok(0)
}

/// The messages of a record with their slots, and the number of garbled slots.
fn messages(stored: &StoredRecord) -> (Vec<(u32, &[u8])>, usize) {
    let (mut messages, mut garbled) = (Vec::new(), 0);
    let slots = read_slots(&Build::CURRENT.params, &stored.record.header, &stored.record.broadcast);
    for (number, content) in (0..).zip(slots) {
        match content {
            SlotContent::Message(payload) => messages.push((number, payload)),
            SlotContent::Garbled => garbled += 1,
            SlotContent::Empty => {}
        }
    }
    (messages, garbled)
}

fn text(stored: &StoredRecord) -> String {
    let record = &stored.record;
    let (messages, garbled) = messages(stored);
    let mut text = format!(
        "{}  {} participants  {} of {} signatures stored\n",
        record.round,
        record.participants.count(),
        stored.signers.len(),
        record.servers.len()
    );
    text.extend(messages.iter().map(|(_, payload)| format!("    {}\n", shown(trimmed(payload)))));
    text.extend((garbled > 0).then(|| format!("    ({garbled} garbled)\n")));
    text
}

fn data(stored: &StoredRecord) -> Value {
    let record = &stored.record;
    let (messages, garbled) = messages(stored);
    json!({
        "log": record.log,
        "round": record.round.0,
        "digest": stored.digest,
        "previous": record.previous,
        "participants": record.participants.count(),
        "servers": record.servers,
        "signers": stored.signers,
        "verified": false,
        "slots": messages.iter().map(|(number, payload)| slot(*number, payload)).collect::<Value>(),
        "collisions": garbled,
    })
}
