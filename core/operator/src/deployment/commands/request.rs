//! `zipnet deployment request`: creates a node's secret on its own machine, and the public file that asks for its admission.

use std::path::{Path, PathBuf};

use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_facts::variable::{ADVERTISE, INSTANCE};
use zipnet_link::config::descriptor::{parse_statement, statement_text};

use super::add;
use super::arguments::kind;
use super::init::InstanceFlag;
use crate::deployment::files::folder::{is_described, read_folders};
use crate::deployment::files::new_node::fresh_identity;
use crate::deployment::files::node_folder::{NodeFolder, REQUEST, SETTINGS};
use crate::deployment::files::request::check_destination;
use crate::deployment::files::statements::record_signed;
use crate::deployment::rules::node::{Kind, Node};
use crate::deployment::rules::request::request_text;
use crate::descriptor;
use crate::descriptor::statements::{last_statement_path, read_key};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::secret::fresh_secret;
use crate::shell::word;
use crate::system::{Host, Mode};
use crate::tools::Tools;
use crate::words::fill;
use crate::writes::Files;

/// Create a node's secret on this machine, and a public file that asks the operators to add the node.
#[derive(clap::Args)]
#[command(
    after_help = "FOLDER is created if necessary. Until the node is admitted, repeating this keeps its secret. A \
        person who reads and writes uses zipnet join instead."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    folder: PathBuf,
    /// The kind of node.
    #[arg(value_parser = kind(&["server", "aggregator", "relay", "client"]))]
    kind: Kind,
    /// Its address as HOST:PORT. A client has none.
    address: Option<String>,
    #[command(flatten)]
    instance: InstanceFlag,
    /// For a new operator's server: its offline key, which is created if necessary.
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Where to put a copy of the public file. All servers' operators know a member by this file's name.
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
}

/// A request whose files are written.
struct Saved {
    folder: NodeFolder,
    /// The lines that its sender tells the operators.
    identities: String,
}

pub(crate) fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let Saved { folder, identities } = save(host, arguments)?;
    let root = &arguments.folder;

    let mut alternative = String::new();
    if arguments.kind == Kind::Client {
        let path = root.join(&folder.name);
        tools.remember_member(&arguments.instance.name, &path);
        alternative = format!(
            "To read and write on a page instead, you need only the descriptor:\n  \
             zipnet join descriptor.json --fingerprint DIGITS \\\n    --state-dir {}\n",
            word(&path)
        );
    }
    let offline = if arguments.key.is_some() { " Keep the key and its .last file offline." } else { "" };
    let sentence = format!(
        "The secret of this {} is in {}, and stays here.{offline} Give {} to an operator, and tell all operators \
         what is printed above. Once you have the deployment.toml that lists it, and the fingerprint from an operator \
         whom you trust, run:",
        arguments.kind.name(),
        word(&root.join(&folder.name)),
        word(arguments.to.as_ref().unwrap_or(&root.join(folder.path(REQUEST))))
    );
    let command =
        format!("zipnet deployment apply {} deployment.toml \\\n    --fingerprint DIGITS", word(root));
    host.to_stdout(&format!("{identities}{}\n  {command}\n{alternative}", fill(&sentence, "", "")));
    Ok(0)
}

fn save(host: &Host, arguments: &Arguments) -> Result<Saved, CliError> {
    let &Arguments { folder: ref root, kind, .. } = arguments;
    let address = add::address(kind, arguments.address.as_ref())?;
    let instance = &arguments.instance.name;
    let [key, copy] = [&arguments.key, &arguments.to].map(Option::as_ref);
    if key.is_some() && kind != Kind::Server {
        bail!("only the request of a server is signed: leave out --key");
    } else if key.is_some() && key == copy {
        bail!("--to would overwrite the key: choose another name");
    }
    host.create_root(root, Mode::Secret).path_context("failed to create", root)?;
    let mut files = Files::lock(host, root)?;
    if key.is_some() && is_described(&files) {
        bail!(
            "this instance has its operators already: leave out --key, and pass it to zipnet deployment add or rotate"
        );
    }
    let folder = pending_folder(&mut files, kind, instance, address.as_deref())?;
    let node =
        Node::new(kind, folder.peer.ok_or_else(|| format!("{} has lost its peer id", folder.name))?, address);
    // This may create the key, which the next check must protect too.
    let signed = key
        .map(|key| sign(host, key, instance, &node).map(|it| (last_statement_path(key), it)))
        .transpose()?;
    copy.map_or(Ok(()), |path| check_destination(host, path, node.peer))?;
    let text = match &signed {
        Some((_, statement)) => statement_text(statement),
        None => request_text(instance, &node),
    };
    let operator = String::from_iter(
        signed.iter().map(|(_, statement)| format!("operator key: {}\n", statement.operator)),
    );
    files.write(folder.path(REQUEST), text.clone(), Mode::Public);
    // The secret is stored first, because the key names no other server once it has recorded this one.
    files.commit(|| ())?;
    record_signed(host, &signed.into_iter().collect());
    copy.map_or(Ok(()), |path| {
        host.disk().replace(path, text.as_bytes()).path_context("failed to write", path)
    })?;
    Ok(Saved { folder, identities: format!("peer id: {}\n{operator}", node.peer) })
}

/// The folder of an earlier request with these arguments, or a new one.
fn pending_folder(
    files: &mut Files,
    kind: Kind,
    instance: &str,
    address: Option<&str>,
) -> Result<NodeFolder, CliError> {
    let folders = read_folders(files)?;
    if let Some(other) =
        folders.iter().filter_map(|it| it.stored.settings.get(INSTANCE)).find(|it| *it != instance)
    {
        bail!("{} belongs to the instance {other}: choose another folder", files.root().display());
    }
    match folders.into_iter().find(|it| it.is_new && !it.is_removed && it.kind == kind) {
        Some(earlier) if earlier.stored.settings.get(ADVERTISE) == address => Ok(earlier),
        Some(earlier) => bail!(
            "{} is a request with another address: delete that folder first",
            files.root().join(earlier.name).display()
        ),
        None => {
            let identity = fresh_identity(files.host());
            let name = if files.exists(kind.name()) {
                Node::new(kind, identity.0, None).name
            } else {
                kind.name().to_owned()
            };
            let folder = NodeFolder::create(files, &name, instance, address, identity);
            files.write(folder.path(SETTINGS), folder.next.settings.text(), Mode::Public);
            Ok(folder)
        }
    }
}

/// The statement that names this server alone. The key must not have signed a different one.
fn sign(host: &Host, key: &Path, instance: &str, server: &Node) -> Result<Statement, CliError> {
    if !host.exists(key) {
        host.create_secret(key, fresh_secret(host).as_bytes()).path_context("failed to create", key)?;
    }
    let identity = read_key(host, key)?;
    let copy = last_statement_path(key);
    let mut declares = Declaration {
        instance: instance.to_owned(),
        sequence: 1,
        servers: [server.peer].into(),
        addresses: server.address.iter().map(|it| (server.peer, it.clone())).collect(),
        ..Declaration::default()
    };
    if let Some(last) =
        host.exists(&copy).then(|| descriptor::read(host, &copy, parse_statement)).transpose()?
    {
        if last.operator != identity.peer() || last.declares.instance != instance {
            bail!("{} belongs to another key or instance", copy.display());
        }
        declares.sequence = last.declares.sequence;
        if declares != last.declares {
            bail!(
                "this key has named another server. For a further server, leave out --key. To correct a request that was never \
                 used, choose a new key"
            );
        }
    }
    let statement = declares.sign(&identity);
    statement.verify(&Strict)?;
    Ok(statement)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::sample;

    #[test]
    fn a_signed_request_can_be_repeated_after_a_power_failure() {
        let arguments = Arguments {
            folder: "acme".into(),
            kind: Kind::Server,
            address: Some("a.example:443".to_owned()),
            instance: InstanceFlag { name: "acme.test".to_owned() },
            key: Some("operator.key".into()),
            to: Some("a.request".into()),
        };
        for survives in [false, true] {
            for writes in 0.. {
                let (host, disk) = sample::host();
                disk.fail_after(Some(writes));
                _ = save(&host, &arguments);
                if !disk.has_failed() {
                    break;
                }
                disk.restart(|| survives);

                let repeated = save(&host, &arguments).map(drop).map_err(|error| error.to_string());
                assert_eq!(repeated, Ok(()), "after {writes} writes");
            }
        }
    }
}
