//! `zipnet-tdx quote show`: prints what a quote contains, without verifying it.

use std::path::PathBuf;

use serde_json::json;
use zipnet_operator::error::{Context as _, Outcome};
use zipnet_process::flags::Output;
use zipnet_process::terminal;
use zipnet_tdx::quote::Quote;

use super::input::{MALFORMED_QUOTE, read_quote};
use super::text::line;

/// The bits of a trust domain's attributes that operators act on.
const ATTRIBUTES: [(u32, &str); 4] =
    [(0, "debug"), (28, "sept-ve-disable"), (29, "migratable"), (63, "perfmon")];

/// Inspect quotes, in which a TDX processor reports what a guest runs.
#[derive(clap::Subcommand)]
pub(super) enum Command {
    Show(Arguments),
}

/// Show the measurements and platform in a quote, without verifying it.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Quote file: binary, hex, base64 or JSON.
    quote: PathBuf,
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(Command::Show(arguments): &Command) -> Outcome {
    let path = &arguments.quote;
    let bytes = read_quote(path)?;
    let quote = Quote::read(&bytes).path_context(MALFORMED_QUOTE, path)?;
    let (fmspc, ppid) = quote.platform().path_context(MALFORMED_QUOTE, path)?;
    let (attributes, bits) = (hex::encode(quote.attributes()), u64::from_le_bytes(quote.attributes()));
    let names: Vec<_> =
        ATTRIBUTES.iter().filter(|(bit, _)| bits >> bit & 1 == 1).map(|(_, name)| *name).collect();
    if arguments.output.is_json() {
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
        terminal::raw_to_stdout(&format!("{value}\n"));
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
    terminal::to_stdout(&text);
    Ok(0)
}
