//! An operator's history as JSON.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use zipnet_core::checks::Strict;
use zipnet_core::signatures::history::{History, Term};
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_facts::formats::HISTORY;
use zipnet_facts::pasted;

use super::file::{Unreadable, label, parse_signature, pretty, read, signature_text};

/// The size of the largest history that readers fetch.
pub const HISTORY_BYTES_MAX: u64 = 1 << 20;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HistoryFile {
    format: String,
    instance: String,
    operator: PeerId,
    terms: BTreeMap<u64, TermFile>,
    signature: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TermFile {
    servers: BTreeSet<PeerId>,
    until: BTreeMap<LogId, u64>,
}

/// Reads a history and verifies its signature.
///
/// # Errors
/// The first problem.
pub fn parse_history(text: &str) -> Result<History, Unreadable> {
    pasted::parse_signed(text, parse_exact)
}

fn parse_exact(text: &str) -> Result<History, Unreadable> {
    let HistoryFile { instance, operator, terms, signature, .. } = read(text, HISTORY)?;
    let term = |(sequence, TermFile { servers, until })| {
        (sequence, Term { servers, until: until.into_iter().map(|(log, last)| (log, Round(last))).collect() })
    };
    let (terms, signature) = (terms.into_iter().map(term).collect(), parse_signature(&signature)?);
    let history = History { instance, operator, terms, signature };
    if history.is_signed(&Strict) {
        Ok(history)
    } else {
        Err(Unreadable::Field("it was changed after it was signed"))
    }
}

/// The content of a history's file.
#[must_use]
pub fn history_text(history: &History) -> String {
    let History { instance, operator, terms, signature } = history.clone();
    let term = |(sequence, Term { servers, until })| {
        (sequence, TermFile { servers, until: until.into_iter().map(|(log, last)| (log, last.0)).collect() })
    };
    let (terms, signature) = (terms.into_iter().map(term).collect(), signature_text(&signature));
    pretty(&HistoryFile { format: label(HISTORY), instance, operator, terms, signature })
}
