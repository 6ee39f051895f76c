//! `zipnet descriptor show`: prints a descriptor or a statement. Other commands reuse its summaries.

use std::collections::BTreeSet;

use clap::{ArgMatches, Command};
use serde_json::{Value, json};
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_node::descriptor::{ClientSettings, Descriptor, statement_text};

use super::{Document, file_argument, read, required_path};
use crate::error::Outcome;
use crate::{flags, terminal};

pub(super) fn command() -> Command {
    Command::new("show")
        .about("Print a descriptor with its fingerprint, or a statement")
        .arg(file_argument("file", "FILE").required(true).help("A descriptor or a statement"))
        .arg(flags::format_argument())
}

pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let document = read(required_path(matches, "file"), Document::parse)?;
    let parsed = |text: String| serde_json::from_str::<Value>(&text).expect("it was written as JSON");
    let text = match (&document, flags::is_json(matches)) {
        (Document::Statement(statement), true) => parsed(statement_text(statement)).to_string(),
        (Document::Descriptor(descriptor), true) => {
            let mut fields = parsed(descriptor.text());
            fields["fingerprint"] = json!(descriptor.fingerprint());
            fields["sequences"] = json!(sequences(descriptor));
            fields["pins"] = json!(descriptor.operators.pins(&BTreeSet::new()).servers);
            fields.to_string()
        }
        (Document::Statement(statement), false) => {
            [vec![row("instance", &statement.declares.instance)], statement_rows(statement)]
                .concat()
                .join("\n")
        }
        (Document::Descriptor(descriptor), false) => descriptor_rows(descriptor).join("\n"),
    };
    let print = if flags::is_json(matches) { terminal::raw_to_stdout } else { terminal::to_stdout };
    print(&format!("{text}\n"));
    if let Document::Descriptor(descriptor) = &document
        && let Some(reason) = unusable(descriptor)
    {
        terminal::to_stderr(&format!("warning: {reason}"));
    }
    Ok(0)
}

/// What operators announce over another channel. The fingerprint proves the settings, and the sequences prove
/// freshness.
pub(in crate::tool) fn announcement(descriptor: &Descriptor) -> String {
    format!("fingerprint: {}\nsequences: {}", descriptor.fingerprint(), sequences(descriptor))
}

/// The sequence number of each statement, in the order of the operators' keys.
pub(in crate::tool) fn sequences(descriptor: &Descriptor) -> String {
    Vec::from_iter(descriptor.operators.sequences().values().map(u64::to_string)).join(".")
}

pub(in crate::tool) fn floors(descriptor: &Descriptor) -> String {
    let Descriptor { operators, min_participants, min_servers, .. } = descriptor;
    let servers =
        min_servers.map_or_else(|| "the pinned servers".to_owned(), |floor| format!("{floor} servers"));
    let (least, all) = (operators.min_operators(), operators.statements().len());
    format!("{min_participants} participants, {servers}, {least} of {all} operators")
}

pub(super) const fn attestation(descriptor: &Descriptor) -> &'static str {
    match descriptor.attestation {
        None => "not required",
        Some(required) if required.countersignatures => "required, with countersignatures",
        Some(_) => "required",
    }
}

/// Why clients cannot take part with a descriptor.
pub(in crate::tool) fn unusable(descriptor: &Descriptor) -> Option<String> {
    let operators = &descriptor.operators;
    operators.is_suspended().then(|| {
        format!(
            "too many operators have resigned, so clients accept no round: {} still name servers, and the \
             descriptor requires {}",
            operators.active().count(),
            operators.min_operators()
        )
    })
}

pub(in crate::tool) fn row(label: &str, value: &dyn std::fmt::Display) -> String {
    format!("{label:<14}{value}")
}

fn descriptor_rows(descriptor: &Descriptor) -> Vec<String> {
    let mut rows = vec![
        row("instance", &descriptor.operators.instance().name()),
        row("fingerprint", &descriptor.fingerprint()),
        row("sequences", &sequences(descriptor)),
    ];
    rows.extend(parameter_rows(descriptor));
    for statement in descriptor.operators.statements() {
        rows.push(String::new());
        rows.extend(statement_rows(statement));
    }
    rows
}

/// What the fingerprint covers besides the instance and the operators.
pub(in crate::tool) fn parameter_rows(descriptor: &Descriptor) -> Vec<String> {
    let Descriptor { universe, params, archives, .. } = descriptor;
    let rounds = match params.code() {
        None => {
            let (count, size, tag) = (params.num_slots(), params.slot_bytes(), params.tag_len());
            format!("{count} slots of {size} bytes, including a {tag}-byte tag")
        }
        Some(code) => {
            format!(
                "coded: {}-byte rows, messages of up to {} bytes",
                code.row_bytes(),
                code.max_message_bytes()
            )
        }
    };
    let mut rows = vec![
        row("universe", universe),
        row("rounds", &rounds),
        row("floors", &floors(descriptor)),
        row("attestation", &attestation(descriptor)),
    ];
    rows.extend(descriptor.attestation.map(|required| row("release key", &PeerId(required.release_key))));
    let settings = descriptor.client_settings.iter();
    rows.extend(
        settings.map(|(variable, value)| row(&ClientSettings::key(variable).replace('_', " "), &value)),
    );
    rows.extend(archives.iter().map(|archive| row("archive", &zipnet_transport::http::redacted(archive))));
    rows
}

fn statement_rows(statement: &Statement) -> Vec<String> {
    let Declaration { sequence, servers, addresses, ended_logs, .. } = &statement.declares;
    let mut rows = vec![row("operator", &statement.operator), row("  sequence", sequence)];
    if statement.resigns() {
        rows.push(row("  servers", &"none: this operator has resigned"));
    }
    let hints = addresses.keys().filter(|peer| !servers.contains(peer)).map(|peer| ("  hint", peer));
    for (label, peer) in servers.iter().map(|server| ("  server", server)).chain(hints) {
        rows.push(row(label, peer));
        rows.extend(addresses.get(peer).map(|address| row("    at", address)));
    }
    for (log, (round, record)) in ended_logs {
        rows.extend([row("  ended log", log), row("    round", round), row("    record", record)]);
    }
    rows
}
