//! `zipnet-tdx collateral`: verifies collateral files, and shows when each part expires.

use std::path::PathBuf;

use serde_json::json;
use zipnet_operator::error::{Context as _, Outcome};
use zipnet_process::flags::Output;
use zipnet_process::terminal;
use zipnet_tdx::collateral::Validity;
use zipnet_tdx::verifier::Verifier;

use super::input::read_collateral;
use super::text::{line, span};
use crate::tdx::arguments::At;

mod fetch;

/// Verify collateral files and show when each part expires; for genuine files, the exit code is 2 if a part has
/// expired or is not valid yet, else 1 if one expires soon, else 0.
#[derive(clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    disable_help_subcommand = true
)]
pub(super) struct Arguments {
    #[command(subcommand)]
    subcommand: Option<Subcommand>,
    /// Collateral files.
    #[arg(required = true)]
    file: Vec<PathBuf>,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    output: Output,
}

#[derive(clap::Subcommand)]
enum Subcommand {
    Fetch(fetch::Arguments),
}

/// Lists the parts of collateral.
///
/// # Errors
/// If a file cannot be read, or fails verification.
pub(super) fn run(arguments: &Arguments) -> Outcome {
    if let Some(Subcommand::Fetch(arguments)) = &arguments.subcommand {
        return fetch::run(arguments);
    }
    let now = arguments.at.time();
    let (mut text, mut values, mut worst) = (String::new(), Vec::new(), Validity::Ok);
    for path in &arguments.file {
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
    if arguments.output.is_json() {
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
