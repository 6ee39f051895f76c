//! Receipts: files that show to anybody that a message was broadcast.

use std::path::Path;

use clap::{Arg, ArgAction, ArgMatches, Command};
use zipnet::{Broadcast, InclusionProof, PeerId};
use zipnet_core::signatures::checkpoint::verifier_key;
use zipnet_reports::input;

use super::{Outcome, descriptor, message};
use crate::flags;

/// The command line.
pub(super) fn command() -> Command {
    let servers = flags::peer_list("servers").required_unless_present("descriptor");
    let descriptor = flags::option("descriptor", "FILE")
        .help("Use the servers that this instance descriptor pins, besides any in --servers");
    Command::new("receipt")
        .about("Check receipts, which prove that a message was broadcast")
        .subcommand_required(true)
        .subcommand(
            Command::new("verify")
                .about("Check whether a file proves that a message was broadcast, and print the message; works offline")
                .after_help("Exit codes: 0 the receipts are valid, 1 a receipt is not, 2 invalid arguments, \
                     78 invalid value.")
                .arg(Arg::new("file").required(true).action(ArgAction::Append).value_name("FILE").help("Files written by zipnet tail --receipts"))
                .arg(servers.clone().help("Servers that must all have signed, separated by commas"))
                .arg(descriptor.clone()),
        )
        .subcommand(
            Command::new("keys")
                .about("Print the servers' public keys in the format that other signed-note verifiers accept")
                .arg(servers.help("Peer ids of the servers, separated by commas"))
                .arg(descriptor),
        )
}

/// Judges files, or prints keys.
pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let Some((name, matches)) = matches.subcommand() else { unreachable!("clap requires a command") };
    let mut servers: Vec<PeerId> = flags::listed(matches, "servers").map(|server| server.peer).collect();
    if let Some(path) = matches.get_one::<String>("descriptor") {
        let pinned = descriptor::pinned_servers(Path::new(path))?;
        servers.retain(|server| !pinned.contains(server));
        servers.extend(pinned);
    }
    if name == "keys" {
        servers.iter().for_each(|server| flags::print(&format!("{}\n", verifier_key(server))));
        return Ok(0);
    }
    let mut code = 0;
    for path in matches.get_many::<String>("file").expect("it is required") {
        match verify(path, &servers) {
            Ok(said) => flags::print(&said),
            Err(reason) => {
                flags::say(&format!("error: {reason}"));
                code = 1;
            }
        }
    }
    Ok(code)
}

fn verify(path: &str, servers: &[PeerId]) -> Result<String, String> {
    let proof = read(Path::new(path)).map_err(|reason| format!("{path} is not a receipt: {reason}"))?;
    let (log, round) = proof.verify(servers).map_err(|reason| format!("{path} fails to {reason}"))?;
    let message = message::indented(&proof.message);
    Ok(format!(
        "every named server has signed that this message is in the record of {round} in log {log}:\n{message}"
    ))
}

/// Mail and editors change line ends, and the space around lines and around the whole. No signature covers these.
fn read(path: &Path) -> Result<InclusionProof, String> {
    let text = input::text(path, input::MIB).map_err(|reason| reason.to_string())?;
    let text: String = text.trim().lines().flat_map(|line| [line.trim(), "\n"]).collect();
    text.parse().map_err(|reason| format!("failed to {reason}"))
}

/// Writes a file for each message into the folder.
///
/// # Errors
/// What the system says, or that the servers have signed other messages.
pub(super) fn write(folder: &Path, broadcast: &Broadcast) -> Result<(), String> {
    let round = broadcast.round;
    let proofs = broadcast.proofs().map_err(|reason| format!("the record of {round} fails to {reason}"))?;
    message::write_each(folder, broadcast, "tlog-proof", proofs.iter().map(ToString::to_string))
        .map_err(|reason| format!("failed to write receipts to {}: {reason}", folder.display()))
}
