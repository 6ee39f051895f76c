//! Reads quote files, and shows what a quote contains.

use std::path::Path;

use clap::{ArgMatches, Command};
use serde_json::json;
use zipnet_tdx::quote::{Quote, text};
use zipnet_tdx::refused::Refused;

use super::{Outcome, file_argument, line, path, read};
use crate::{files, flags};

/// Leaves room for hex in UTF-16, and for an event log beside the quote in JSON.
const FILE_BYTES_MAX: usize = 4 << 20;

/// The bits of a trust domain's attributes that operators act on.
const ATTRIBUTES: [(u32, &str); 4] =
    [(0, "debug"), (28, "sept-ve-disable"), (29, "migratable"), (63, "perfmon")];

pub(super) fn command() -> Command {
    Command::new("quote")
        .about("Inspect quotes")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(
            Command::new("show")
                .about("Show the measurements and platform in a quote, without verifying it")
                .arg(
                    file_argument("quote", "QUOTE", "Quote file: binary, hex, base64 or JSON").required(true),
                )
                .arg(flags::format_argument()),
        )
}

pub(super) fn act(matches: &ArgMatches) -> Outcome {
    match matches.subcommand() {
        Some(("show", matches)) => show(matches),
        _ => unreachable!("clap requires one of the commands"),
    }
}

/// Reads a quote that was saved as binary or as text. Its structure is not checked.
pub(super) fn read_quote(path: &Path) -> Result<Vec<u8>, String> {
    let failed = |reason: String| format!("failed to read a quote from {}: {reason}", path.display());
    let content = read(path, FILE_BYTES_MAX)?;
    let decoded = files::decode(&content);
    // A binary quote starts with its version, which is a control character.
    if decoded.contains(|c: char| c.is_control() && !c.is_whitespace()) {
        return Ok(content);
    }
    if content.len() > FILE_BYTES_MAX {
        return Err(failed(format!("it exceeds {FILE_BYTES_MAX} bytes")));
    }
    text::decode(&decoded).map_err(|reason| failed(reason.to_string()))
}

/// The error for a file whose bytes are not a TDX quote.
pub(super) fn malformed(path: &Path, refused: &Refused) -> String {
    format!("failed to read a quote from {}: {refused}", path.display())
}

fn show(matches: &ArgMatches) -> Outcome {
    let path = path(matches, "quote");
    let bytes = read_quote(path)?;
    let quote = Quote::read(&bytes).map_err(|refused| malformed(path, &refused))?;
    let (fmspc, ppid) = quote.platform().map_err(|refused| malformed(path, &refused))?;
    let (attributes, bits) = (hex::encode(quote.attributes()), u64::from_le_bytes(quote.attributes()));
    let names: Vec<_> =
        ATTRIBUTES.iter().filter(|(bit, _)| bits >> bit & 1 == 1).map(|(_, name)| *name).collect();
    if flags::is_json(matches) {
        let value = json!({
            "verified": false,
            "version": quote.version(),
            "mr_td": quote.mr_td(),
            "rtmr": quote.rtmr(),
            "attributes": attributes,
            "attribute_names": names,
            "report_data": quote.report_data(),
            "fmspc": fmspc,
            "platform": ppid,
        });
        flags::print(&format!("{value}\n"));
        return Ok(0);
    }
    let mut text = String::new();
    let mut row = |name: &str, value: &str| line(&mut text, format_args!("{name:<13}{}", value.trim_end()));
    // These values are too long for one line of a terminal.
    let halves = |digits: String| {
        let (first, second) = digits.split_at(digits.len() / 2);
        format!("{first}\n{:13}{second}", "")
    };
    row("version", &quote.version().to_string());
    row("MR_TD", &halves(quote.mr_td().to_string()));
    for (number, value) in quote.rtmr().iter().enumerate() {
        row(&format!("RTMR{number}"), &halves(value.to_string()));
    }
    row("attributes", &format!("{attributes} {}", names.join(", ")));
    row("report data", &halves(quote.report_data().to_string()));
    row("FMSPC", &fmspc.to_string());
    row("PPID", &ppid.to_string());
    line(&mut text, "\nNothing was verified: these values may be forged. See `zipnet-tdx verify`.");
    flags::print(&text);
    Ok(0)
}
