//! `zipnet descriptor show`: prints a descriptor, a statement or a history.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::descriptor::summary::{parameter_rows, row, sequences, unusable};
use crate::error::Outcome;
use serde_json::{Value, json};
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::signatures::history::{History, Term};
use zipnet_flags::Output;
use zipnet_link::config::descriptor::{Descriptor, Unreadable, history_text, parse_history, statement_text};

use super::Document;
use crate::descriptor::read;
use crate::system::Host;

/// Print a descriptor with its fingerprint, a statement or a history.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// A descriptor, a statement or an operator's history.
    file: PathBuf,
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(host: &Host, arguments: &Arguments) -> Outcome {
    let document = match read(host, &arguments.file, Shown::parse)? {
        Shown::Document(document) => *document,
        Shown::History(history) => {
            print_history(host, &history, arguments);
            return Ok(0);
        }
    };
    let text = match (&document, arguments.output.is_json()) {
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
    if arguments.output.is_json() {
        host.raw_to_stdout(&format!("{text}\n"));
    } else {
        host.to_stdout(&format!("{text}\n"));
    }
    if let Document::Descriptor(descriptor) = &document
        && let Some(reason) = unusable(descriptor)
    {
        host.to_stderr(&format!("warning: {reason}"));
    }
    Ok(0)
}

/// A file that this command prints.
enum Shown {
    Document(Box<Document>),
    History(History),
}

impl Shown {
    fn parse(text: &str) -> Result<Self, Unreadable> {
        let reason = match Document::parse(text) {
            Ok(document) => return Ok(Self::Document(Box::new(document))),
            Err(reason @ Unreadable::OtherKind { .. }) => reason,
            Err(reason) => return Err(reason),
        };
        match parse_history(text) {
            Err(Unreadable::OtherKind { .. }) => Err(reason),
            history => history.map(Self::History),
        }
    }
}

fn parsed(text: String) -> Value {
    serde_json::from_str(&text).expect("it was written as JSON")
}

fn print_history(host: &Host, history: &History, arguments: &Arguments) {
    if arguments.output.is_json() {
        return host.raw_to_stdout(&format!("{}\n", parsed(history_text(history))));
    }
    let operator = history.operator.short();
    let terms = term_rows(&history.terms).join("\n");
    host.to_stdout(&format!("history of operator {operator} for {}\n{terms}\n", history.instance));
}

/// The servers of each term, and the rounds for which they count.
pub(super) fn term_rows(terms: &BTreeMap<u64, Term>) -> Vec<String> {
    let mut rows = Vec::new();
    let mut earlier_ends = BTreeMap::new();
    for (sequence, Term { servers, until }) in terms {
        rows.push(format!("  statement {sequence}"));
        rows.extend(servers.iter().map(|server| format!("    server {}", server.short())));
        for (log, last) in until {
            let earlier_end = earlier_ends.entry(log).or_insert(0);
            if last.0 > *earlier_end {
                rows.push(format!("    from r{} until {last} of log {}", *earlier_end + 1, log.short()));
                *earlier_end = last.0;
            } else {
                rows.push(format!("    until {last} of log {}, which leaves it no round", log.short()));
            }
        }
    }
    rows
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
