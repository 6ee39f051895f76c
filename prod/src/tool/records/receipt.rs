//! `zipnet receipt`: inclusion proofs, which show offline that a message was broadcast.

use std::path::{Path, PathBuf};

use zipnet::{Broadcast, InclusionProof, PeerId};
use zipnet_core::signatures::checkpoint::verifier_key;
use zipnet_core::types::instance::Instance;
use zipnet_facts::pasted;
use zipnet_operator::error::{CliError, Context as _, Outcome};
use zipnet_process::flags::{self, Peers};
use zipnet_process::terminal;
use zipnet_reports_format::input;

use super::message;
use crate::tool::system::host;
use zipnet_operator::descriptor;

/// Check receipts, which prove that a message was broadcast.
#[derive(clap::Subcommand)]
pub(crate) enum Command {
    Verify(Verify),
    Keys(Keys),
}

/// Check that all servers that you name have signed each receipt, and if so print its message; works offline.
#[derive(clap::Args)]
#[command(
    after_help = "Exit codes: 0 the receipts are valid, 1 a receipt is not, 2 invalid arguments, 78 invalid or \
        missing value."
)]
pub(crate) struct Verify {
    /// Files written by zipnet tail --receipts.
    #[arg(required = true)]
    file: Vec<PathBuf>,
    /// Servers that must all have signed, separated by commas.
    #[arg(long, value_name = "PEERS", value_parser = flags::peers, required_unless_present = "descriptor")]
    servers: Vec<Peers>,
    /// Use the servers that this instance descriptor pins, besides any in --servers.
    #[arg(long, value_name = "FILE")]
    descriptor: Option<PathBuf>,
}

/// Print the public keys of the servers that you name in the signed-note format, for other tools that verify
/// receipts.
#[derive(clap::Args)]
pub(crate) struct Keys {
    /// Peer ids of the servers, separated by commas.
    #[arg(long, value_name = "PEERS", value_parser = flags::peers, required_unless_present = "descriptor")]
    servers: Vec<Peers>,
    /// Use the servers that this instance descriptor pins, besides any in --servers.
    #[arg(long, value_name = "FILE")]
    descriptor: Option<PathBuf>,
}

/// Verifies files, or prints the servers' keys.
pub(crate) fn run(command: &Command) -> Outcome {
    let (Command::Verify(Verify { servers, descriptor, .. }) | Command::Keys(Keys { servers, descriptor })) =
        command;
    let mut servers = Vec::from_iter(servers.iter().flatten().map(|server| server.peer));
    let operators = descriptor.as_deref().map(|path| descriptor::operators(&host(), path)).transpose()?;
    if let Some(operators) = &operators {
        let pinned = operators.pins(&[].into()).servers;
        servers.retain(|server| !pinned.contains(server));
        servers.extend(pinned);
    }
    let Command::Verify(Verify { file: paths, .. }) = command else {
        servers.iter().for_each(|server| terminal::to_stdout(&format!("{}\n", verifier_key(server))));
        return Ok(0);
    };
    let mut code = 0;
    for path in paths {
        match verify(path, &servers, operators.as_ref().map(|it| it.instance())) {
            Ok(said) => terminal::raw_to_stdout(&said),
            Err(reason) => {
                terminal::to_stderr(&format!("error: {reason}"));
                code = 1;
            }
        }
    }
    Ok(code)
}

fn verify(file: &Path, servers: &[PeerId], instance: Option<&Instance>) -> Result<String, CliError> {
    let path = file.display();
    let proof = read(file).with_context(|| format!("{path} is not a receipt"))?;
    let (log, round) = proof.verify(servers).prefix(format!("{path} fails to"))?;
    if let Some(instance) = instance.filter(|instance| instance.is_foreign(log)) {
        return Err(format!("{path} is a receipt of another instance than {instance}").into());
    }
    let message = message::indented(&proof.message);
    Ok(format!(
        "every named server has signed that this message is in the record of {round} in log {log}:\n{message}"
    ))
}

/// Mail and editors change line endings and surrounding white space. No signature covers these, so they are ignored.
fn read(path: &Path) -> Result<InclusionProof, CliError> {
    let text = pasted::plain(&input::text(path, input::MIB)?);
    let text: String = text.trim().lines().flat_map(|line| [line.trim(), "\n"]).collect();
    text.parse().failed_to()
}

/// Writes a receipt for each message into the folder.
///
/// # Errors
/// If a file cannot be written, or the servers have signed other messages.
pub(super) fn write(folder: &Path, broadcast: &Broadcast) -> Result<(), CliError> {
    let round = broadcast.round;
    let proofs = broadcast.proofs().prefix(format!("the record of {round} fails to"))?;
    message::write_each(folder, broadcast, "tlog-proof", proofs.iter().map(ToString::to_string))
        .path_context("failed to write receipts to", folder)
}
