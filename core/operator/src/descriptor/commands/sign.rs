//! `zipnet descriptor sign`: signs an operator's next statement with its offline key.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::descriptor::statements::{changes, last_statement_path, read_key};
use crate::error::{CliError, Context as _, Outcome, bail};
use clap::value_parser;
use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::instance::Instance;
use zipnet_flags::Peers;
use zipnet_link::config::PeerAddress;
use zipnet_link::config::descriptor::{Descriptor, parse_statement, statement_text};
use zipnet_reader::Position;

use super::{Destination, Document};
use crate::descriptor::adoption::adopt;
use crate::descriptor::changes::{Force, accept, statement_risks};
use crate::descriptor::read;
use crate::system::{Entry, Host};

/// Sign a statement that names an operator's servers; works offline.
#[derive(clap::Args)]
#[command(
    after_help = "What the flags do not change is copied from the previous statement, and the sequence number is \
        the next one. A copy of each statement is kept beside the key, as KEY.last, and counts as the \
        previous statement unless --previous or --to has a newer one."
)]
pub(crate) struct Arguments {
    /// The operator's offline key.
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Name of the instance; needed for the first statement.
    #[arg(long, value_name = "NAME")]
    instance: Option<String>,
    /// The previous statement, or a descriptor that contains it.
    #[arg(long, value_name = "FILE")]
    previous: Option<PathBuf>,
    /// All of this operator's servers, as ID@HOST:PORT, separated by commas.
    #[arg(long, value_name = "PEERS", value_parser = zipnet_flags::peers)]
    servers: Vec<Peers>,
    /// Name no servers, so that clients stop waiting for this operator.
    #[arg(long, conflicts_with = "servers")]
    resign: bool,
    /// Add addresses of other nodes, such as aggregators, as ID@HOST:PORT.
    #[arg(long, value_name = "PEERS", value_parser = zipnet_flags::peers)]
    hints: Vec<Peers>,
    /// Add the last record of an ended log: a line of zipnet archive --list, or a file with a position.
    #[arg(long, value_name = "POSITION")]
    ended_log: Vec<String>,
    /// Remove the hints or ended logs with these ids.
    #[arg(long, value_name = "IDS", value_parser = zipnet_flags::peers)]
    remove: Vec<Peers>,
    /// Skip to this sequence number, if the previous statement is lost.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    sequence: Option<u64>,
    #[command(flatten)]
    force: Force,
    /// Output file [default: standard output]
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
}

pub(super) fn run(host: &Host, arguments: &Arguments) -> Outcome {
    let key_path = &arguments.key;
    let key = read_key(host, key_path)?;
    let last_path = last_statement_path(key_path);
    let previous = previous(host, arguments, &last_path, key.peer())?;
    let statement = edit(host, previous.clone(), arguments)?.sign(&key);
    statement.verify(&Strict)?;
    let destination = Destination::new(
        host,
        arguments.to.as_deref(),
        |there| matches!(there, Document::Statement(there) if there.operator == statement.operator),
    )?;
    if let Some(descriptor) =
        arguments.previous.as_ref().and_then(|path| read(host, path, Descriptor::parse).ok())
    {
        let mut operators = descriptor.operators.clone();
        adopt(&mut operators, &statement)?;
        accept(host, &statement_risks(&descriptor, &descriptor.operators, &operators), &arguments.force)?;
    }
    let text = statement_text(&statement);
    // The copy is written first, so that the sequence number of a signed statement is never reused.
    if let Err(reason) = host.disk().replace(&last_path, text.as_bytes()) {
        host.to_stderr(&format!(
            "warning: failed to write {}: {reason}; pass this statement as --previous when you sign the next one",
            last_path.display()
        ));
    }
    destination.write(host, &text).advice(format!("the signed statement is in {}", last_path.display()))?;
    host.to_stderr(&format!(
        "signed statement {} of operator {} for {}\n{}",
        statement.declares.sequence,
        statement.operator.short(),
        statement.declares.instance,
        Vec::from_iter(changes(&previous, &statement.declares).iter().map(|line| format!("  {line}")))
            .join("\n")
    ));
    Ok(0)
}

/// The operator's newest known declaration, or an empty one with sequence number 0.
fn previous(
    host: &Host,
    arguments: &Arguments,
    last_path: &Path,
    operator: PeerId,
) -> Result<Declaration, CliError> {
    let mut known: Vec<(&Path, Option<Statement>)> = Vec::new();
    if let Some(path) = &arguments.previous {
        known.push((path, read(host, path, Document::parse)?.statement(&operator)));
    }
    // A key that was restored without its copy must not replace a newer statement. A pipe is not read.
    if let Some(path) =
        arguments.to.as_ref().filter(|path| matches!(host.disk().entry(path), Ok(Entry::File { .. })))
        && let Some(statement) = read(host, path, parse_statement).ok().filter(|it| it.operator == operator)
    {
        known.push((path, Some(statement)));
    }
    if host.exists(last_path) {
        let advice = "delete it, and pass your newest statement as --previous";
        known.push((last_path, Some(read(host, last_path, parse_statement).advice(advice)?)));
    }
    let mut newest = Declaration::default();
    if let Some(name) = &arguments.instance {
        Instance::new(name).context("--instance is invalid")?;
        newest.instance.clone_from(name);
    }
    for (path, statement) in known {
        let Some(Statement { declares, .. }) = statement.filter(|it| it.operator == operator) else {
            bail!("{} has no statement of this key, {}", path.display(), operator.short());
        };
        if !newest.instance.is_empty() && newest.instance != declares.instance {
            bail!(
                "{} is for instance {}, not {}: use a separate key for each instance",
                path.display(),
                declares.instance,
                newest.instance
            );
        }
        if declares.sequence >= newest.sequence {
            newest = declares;
        }
    }
    if newest.instance.is_empty() {
        bail!("this key has no known statement: pass --previous, or --instance for its first one");
    }
    Ok(newest)
}

/// Applies the flags to the previous declaration.
fn edit(host: &Host, mut declares: Declaration, arguments: &Arguments) -> Result<Declaration, CliError> {
    let next = declares.sequence.checked_add(1).ok_or("this key has used its last sequence number")?;
    declares.sequence = arguments.sequence.unwrap_or(next);
    if declares.sequence < next {
        bail!("--sequence must be at least {next}: lower numbers have been used");
    }

    if arguments.resign || !arguments.servers.is_empty() {
        let servers: BTreeSet<_> = arguments.servers.iter().flatten().map(|server| server.peer).collect();
        declares.addresses.retain(|peer, _| servers.contains(peer) || !declares.servers.contains(peer));
        declares.servers = servers;
    } else if declares.servers.is_empty() {
        bail!("the statement would name no server: pass --servers, or --resign");
    }
    for id in arguments.remove.iter().flatten().map(|entry| &entry.peer) {
        if declares.servers.contains(id) {
            bail!("{} is a server: to remove it, pass the others as --servers", id.short());
        }
        if declares.addresses.remove(id).is_none() && declares.ended_logs.remove(&LogId(id.0)).is_none() {
            bail!("--remove {}: the previous statement has no such hint or log", id.short());
        }
    }
    for PeerAddress { peer, address } in arguments.servers.iter().chain(&arguments.hints).flatten() {
        match address {
            Some(address) => drop(declares.addresses.insert(*peer, address.0.clone())),
            None if declares.addresses.contains_key(peer) => {}
            None => bail!("{} has no address: write ID@HOST:PORT", peer.short()),
        }
    }
    for given in &arguments.ended_log {
        let (log, end) = ended_log(host, given)?;
        declares.ended_logs.insert(log, end);
    }
    Ok(declares)
}

/// Reads a position from the argument, or from the file that it names.
fn ended_log(host: &Host, given: &str) -> Result<(LogId, (Round, Digest)), CliError> {
    let from_file = |_| -> Result<Position, CliError> {
        let text = host.text(Path::new(given))?;
        Ok(text.parse()?)
    };
    let position: Position = given
        .parse()
        .or_else(from_file)
        .with_context(|| format!("--ended-log {given} is neither a position nor a file that contains one"))?;
    let (log, round, digest) = position.parts();
    Ok((log, (round, digest)))
}
