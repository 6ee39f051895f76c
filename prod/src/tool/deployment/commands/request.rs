//! `zipnet deployment request`: creates a node's secret on its own machine, and the public file that asks for its admission.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_facts::variable::{ADVERTISE, INSTANCE};
use zipnet_link::config::descriptor::{parse_statement, statement_text};
use zipnet_process::terminal;

use super::add;
use super::arguments::kind;
use super::init::InstanceFlag;
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::files;
use crate::tool::deployment::files::folder::{is_described, read_folders};
use crate::tool::deployment::files::new_node::fresh_identity;
use crate::tool::deployment::files::node_folder::{NodeFolder, REQUEST, SETTINGS};
use crate::tool::deployment::files::statements::record_signed;
use crate::tool::deployment::rules::node::{Kind, Node};
use crate::tool::deployment::rules::request::{Request, request_text};
use crate::tool::descriptor::sign::read_key;
use crate::tool::descriptor::{self, last_statement_path};
use crate::tool::memberships::location::{Locations, warn_of_second};
use crate::tool::secret::fresh_secret;
use crate::tool::shell::word;
use crate::tool::words::fill;
use crate::tool::writes::{Files, Mode};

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

pub(crate) fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let &Arguments { folder: ref root, kind, .. } = arguments;
    let address = add::address(kind, arguments.address.as_ref())?;
    let instance = &arguments.instance.name;
    let [key, copy] = [&arguments.key, &arguments.to].map(Option::as_ref);
    if key.is_some() && kind != Kind::Server {
        bail!("only the request of a server is signed: leave out --key");
    } else if key.is_some() && key == copy {
        bail!("--to would overwrite the key: choose another name");
    }
    DirBuilder::new().recursive(true).mode(0o700).create(root).path_context("failed to create", root)?;
    let mut files = Files::lock(root)?;
    if key.is_some() && is_described(&files) {
        bail!(
            "this instance has its operators already: leave out --key, and pass it to zipnet deployment add or rotate"
        );
    }
    let folder = pending_folder(&mut files, kind, instance, address.as_deref())?;
    let node =
        Node::new(kind, folder.peer.ok_or_else(|| format!("{} has lost its peer id", folder.name))?, address);
    // This may create the key, which the next check must protect too.
    let signed =
        key.map(|key| sign(key, instance, &node).map(|it| (last_statement_path(key), it))).transpose()?;
    copy.map_or(Ok(()), |path| Request::check_destination(path, node.peer))?;
    let text = match &signed {
        Some((_, statement)) => statement_text(statement),
        None => request_text(instance, &node),
    };
    let operator = String::from_iter(
        signed.iter().map(|(_, statement)| format!("operator key: {}\n", statement.operator)),
    );
    files.write(folder.path(REQUEST), text.clone(), Mode::Public);
    files.commit(|| record_signed(&signed.into_iter().collect()))?;
    copy.map_or(Ok(()), |path| files::replace(path, text.as_bytes()).path_context("failed to write", path))?;

    let mut alternative = String::new();
    if kind == Kind::Client {
        let (locations, path) = (Locations::new(environment, instance), root.join(&folder.name));
        locations.default_identity().inspect(|first| warn_of_second(first));
        locations.remember(&path);
        alternative = format!(
            "To read and write on a page instead, you need only the descriptor:\n  \
             zipnet join descriptor.json --fingerprint DIGITS \\\n    --state-dir {}\n",
            word(&path)
        );
    }
    let offline = if key.is_some() { " Keep the key and its .last file offline." } else { "" };
    let sentence = format!(
        "The secret of this {} is in {}, and stays here.{offline} Give {} to an operator, and tell all operators \
         what is printed above. Once you have the deployment.toml that lists it, and the fingerprint from an operator \
         whom you trust, run:",
        kind.name(),
        word(&root.join(&folder.name)),
        word(copy.unwrap_or(&root.join(folder.path(REQUEST))))
    );
    let command =
        format!("zipnet deployment apply {} deployment.toml \\\n    --fingerprint DIGITS", word(root));
    terminal::to_stdout(&format!(
        "peer id: {}\n{operator}{}\n  {command}\n{alternative}",
        node.peer,
        fill(&sentence, "", "")
    ));
    Ok(0)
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
            let identity = fresh_identity();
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
fn sign(key: &Path, instance: &str, server: &Node) -> Result<Statement, CliError> {
    if !key.exists() {
        files::create_secret(key, fresh_secret().as_bytes()).path_context("failed to create", key)?;
    }
    let (identity, copy) = (read_key(key)?, last_statement_path(key));
    let mut declares = Declaration {
        instance: instance.to_owned(),
        sequence: 1,
        servers: [server.peer].into(),
        addresses: server.address.iter().map(|it| (server.peer, it.clone())).collect(),
        ..Declaration::default()
    };
    if let Some(last) = copy.exists().then(|| descriptor::read(&copy, parse_statement)).transpose()? {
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
