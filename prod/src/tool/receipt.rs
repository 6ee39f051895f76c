//! Receipts: files that show to anybody that a message was broadcast.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use clap::{Arg, ArgAction, ArgMatches, Command};
use zipnet::{Broadcast, InclusionProof, PeerId};
use zipnet_core::checkpoint::verifier_key;
use zipnet_node::config::parse_peer;

use super::{Outcome, message};
use crate::flags;

/// The longest file that is read: one with three signatures has less than two kilobytes.
const BYTES_MAX: u64 = 1 << 20;

/// The command line.
pub(super) fn command() -> Command {
    let servers = Arg::new("servers")
        .long("servers")
        .required(true)
        .value_name("PEERS")
        .action(ArgAction::Append)
        .value_delimiter(',')
        .value_parser(|text: &str| parse_peer(text).ok_or("write peer ids of 64 hexadecimal digits"));
    Command::new("receipt")
        .about("Receipts, which show that a message was broadcast")
        .subcommand_required(true)
        .subcommand(
            Command::new("verify")
                .about("Check whether a file proves that a message was broadcast, and print the message; works offline")
                .after_help("Exit codes: 0 it does, 1 it does not, 2 a flag is wrong, 78 a value is wrong.")
                .arg(Arg::new("file").required(true).value_name("FILE").help("A file that zipnet tail --receipts has written"))
                .arg(servers.clone().help("Servers that must all have signed, separated by commas")),
        )
        .subcommand(
            Command::new("keys")
                .about("Print the public keys of servers as other verifiers of signed notes want them")
                .arg(servers.help("Their peer ids, separated by commas")),
        )
}

/// Judges a file, or prints keys.
///
/// # Errors
/// If the file proves nothing.
pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let Some((name, matches)) = matches.subcommand() else { unreachable!("clap requires a command") };
    let servers: Vec<PeerId> = matches.get_many("servers").expect("it is required").copied().collect();
    if name == "keys" {
        servers.iter().for_each(|server| flags::print(&format!("{}\n", verifier_key(server))));
        return Ok(0);
    }
    let path = matches.get_one::<String>("file").expect("it is required");
    let proof = read(Path::new(path)).map_err(|reason| format!("{path} is no receipt: {reason}"))?;
    let (log, round) = proof.verify(&servers).map_err(|reason| format!("{path} fails to {reason}"))?;
    flags::print(&format!(
        "every named server has signed that this message is in the record of {round} in log {log}:\n    {}\n",
        message::shown(&proof.message)
    ));
    Ok(0)
}

fn read(path: &Path) -> Result<InclusionProof, String> {
    let mut file = File::open(path).map_err(|reason| reason.to_string())?.take(BYTES_MAX + 1);
    let text = io::read_to_string(&mut file).map_err(|reason| reason.to_string())?;
    if file.limit() == 0 {
        return Err(format!("it has more than {BYTES_MAX} bytes"));
    }
    text.parse().map_err(|reason| format!("failed to {reason}"))
}

/// Writes a file for each message into the folder.
///
/// # Errors
/// What the system says, or that the servers have signed other messages.
pub(super) fn write(folder: &Path, broadcast: &Broadcast) -> Result<(), String> {
    let Broadcast { log, round, messages, .. } = broadcast;
    let failed = |reason: io::Error| format!("failed to write receipts to {}: {reason}", folder.display());
    let proofs = broadcast.proofs().map_err(|reason| format!("the record of {round} fails to {reason}"))?;
    fs::create_dir_all(folder).map_err(failed)?;
    for (message, proof) in messages.iter().zip(proofs) {
        let name = format!("{}-{round}-{}.tlog-proof", log.short(), message.slot);
        fs::write(folder.join(name), proof.to_string()).map_err(failed)?;
    }
    Ok(())
}
