//! `zipnet-tdx collateral`: verifies collateral files, and shows when each part expires.

use std::path::PathBuf;

use clap::{ArgAction, ArgMatches, Command};
use serde_json::json;
use zipnet_process::{flags, terminal};
use zipnet_tdx::collateral::Validity;
use zipnet_tdx::verifier::Verifier;

use super::arguments::{at_argument, file_argument, time};
use super::input::read_collateral;
use super::text::{line, span};
use crate::error::{Context as _, Outcome};

mod fetch;

pub(super) fn command() -> Command {
    Command::new("collateral")
        .about(
            "Verify collateral files and show when each part expires; for genuine files, the exit code is 2 if a \
             part has expired or is not valid yet, else 1 if one expires soon, else 0")
        .subcommand(fetch::command())
        .args_conflicts_with_subcommands(true)
        .subcommand_negates_reqs(true)
        .disable_help_subcommand(true)
        .arg(
            file_argument("file", "FILE", "Collateral files")
                .action(ArgAction::Append)
                .num_args(1..)
                .required(true),
        )
        .arg(at_argument())
        .arg(flags::format_argument())
}

/// Lists the parts of collateral.
///
/// # Errors
/// If a file cannot be read, or fails verification.
pub(super) fn run(matches: &ArgMatches) -> Outcome {
    if let Some(matches) = matches.subcommand_matches("fetch") {
        return fetch::run(matches);
    }
    let now = time(matches);
    let (mut text, mut values, mut worst) = (String::new(), Vec::new(), Validity::Ok);
    for path in matches.get_many::<PathBuf>("file").into_iter().flatten() {
        let collateral =
            Verifier::intel().verify_collateral(read_collateral(path)?).context(path.display())?;
        let standing = collateral.standing(now);
        worst = worst.max(standing);
        let (fmspc, number) = (collateral.fmspc(), collateral.evaluation_number());
        line(&mut text, format_args!("{}: FMSPC {fmspc}, evaluation number {number}", path.display()));
        let mut parts = Vec::new();
        for part in collateral.parts() {
            let standing = part.standing(now);
            let left = match standing {
                Validity::Expired if now < part.issued => format!("valid from {} on", part.issued),
                Validity::Expired => format!("expired {} ago", span(part.until.until(now))),
                Validity::Ok | Validity::Soon => format!("{} left", span(now.until(part.until))),
            };
            line(
                &mut text,
                format_args!("  {:<8} {:<20} {}  {left}", standing.name(), part.name, part.until),
            );
            parts.push(json!({ "name": part.name, "issued": part.issued, "until": part.until, "standing": standing }));
        }
        values.push(json!({
            "file": path.display().to_string(),
            "fmspc": fmspc,
            "evaluation_number": number,
            "standing": standing,
            "parts": parts,
        }));
    }
    if flags::is_json(matches) {
        terminal::raw_to_stdout(&format!(
            "{}\n",
            json!({ "at": now, "standing": worst, "collateral": values })
        ));
    } else {
        terminal::to_stdout(&text);
    }
    Ok(code(worst))
}

const fn code(standing: Validity) -> u8 {
    match standing {
        Validity::Ok => 0,
        Validity::Soon => 1,
        Validity::Expired => 2,
    }
}
