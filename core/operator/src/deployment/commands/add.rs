//! `zipnet deployment add`: adds a node or members, and creates a folder unless they have their own secrets.

use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_flags::digits;
use zipnet_link::config::descriptor::Descriptor;

use super::arguments::{ChangeFlags, kind};
use crate::deployment::files::folder::inheritance::inherit;
use crate::deployment::files::folder::{Deployment, naming};
use crate::deployment::files::new_node::fresh_identity;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::{self, Kind, Node};
use crate::deployment::rules::plan::review;
use crate::deployment::rules::request::Request;
use crate::descriptor::Fingerprint;
use crate::error::{CliError, Context as _, bail};
use crate::system::Mode;

/// Add a server, client, standby aggregator, relay, reader or archive to deployment.toml, update the nodes' files,
/// and print the remaining steps.
#[derive(clap::Args)]
#[command(after_help = "A server's request that is signed with a new key adds its operator.")]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// The kind of node.
    #[arg(value_parser = kind(&["server", "client", "standby", "relay", "reader", "archive"]))]
    kind: Kind,
    /// Its address as HOST:PORT, or an archive's URL. A client or reader has none.
    address: Option<String>,
    /// The operator's offline key [default: one in FOLDER/offline]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Never count the new members for the floor [default: once they take part]
    #[arg(long)]
    bot: bool,
    /// What zipnet deployment request has written for a node that keeps its own secret.
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["address", "id"])]
    request: Vec<PathBuf>,
    /// Only list the node with this peer id, whose folder and secret are elsewhere.
    #[arg(long, value_name = "PEER", value_parser = digits::id)]
    id: Option<PeerId>,
    #[command(flatten)]
    pub(super) fingerprint: Fingerprint,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

/// What `add` and `rotate` say about a new node.
pub(super) struct Newcomer<'a> {
    pub(super) address: Option<&'a String>,
    pub(super) requests: &'a [PathBuf],
    pub(super) key: Option<&'a PathBuf>,
    /// Whether a member is to count once it takes part.
    pub(super) counts: bool,
    /// Its id, if it is only to be listed.
    pub(super) id: Option<PeerId>,
}

/// The address in the argument ADDRESS, which only clients and readers lack.
pub(crate) fn address(kind: Kind, given: Option<&String>) -> Result<Option<String>, CliError> {
    match (kind, given) {
        (Kind::Client | Kind::Reader, None) => Ok(None),
        (Kind::Client | Kind::Reader, Some(_)) => bail!("a {} has no address: leave it out", kind.name()),
        (_, None) => bail!("pass the new {}'s address, as HOST:PORT", kind.name()),
        (_, Some(address)) => Ok(Some(node::address(address)?)),
    }
}

pub(crate) fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<(), CliError> {
    let newcomer = &Newcomer {
        address: arguments.address.as_ref(),
        requests: &arguments.request,
        key: arguments.key.as_ref(),
        counts: !arguments.bot,
        id: arguments.id,
    };
    match (arguments.kind, arguments.id) {
        (kind, _) if kind != Kind::Client && arguments.bot => bail!("only a client can be a bot"),
        (Kind::Archive, _) => add_archive(deployment, newcomer),
        (Kind::Reader, _) => add_reader(deployment, newcomer),
        (kind, Some(peer)) => {
            enlist(deployment, Node::new(kind, peer, address(kind, newcomer.address)?), newcomer)
        }
        (kind, None) => add(deployment, kind, None, newcomer),
    }
}

/// Adds the nodes of `--request`, or else one with a new folder.
pub(super) fn add(
    deployment: &mut Deployment,
    kind: Kind,
    replaces: Option<PeerId>,
    newcomer: &Newcomer<'_>,
) -> Result<(), CliError> {
    let name = next_name(deployment, kind)?;
    let paths = newcomer.requests;
    if paths.is_empty() {
        let identity = fresh_identity(deployment.host());
        let address = address(kind, newcomer.address)?;
        enlist(
            deployment,
            Node { name: name.clone(), replaces, ..Node::new(kind, identity.0, address.clone()) },
            newcomer,
        )?;
        return create(deployment, &name, address.as_deref(), identity, replaces);
    }
    if paths.len() > 1 && kind != Kind::Client {
        bail!("add one {} at a time", kind.name());
    }
    let mut members = Vec::new();
    for path in paths {
        let node = match Request::read(deployment.host(), path)? {
            Request::Operator(statement) if kind == Kind::Server => {
                return add_operator(deployment, &statement, name, replaces)
                    .path_context("failed to use", path);
            }
            request => request.node(&deployment.next, kind).path_context("failed to use", path)?,
        };
        if replaces.is_some() && deployment.next.kind_of(node.peer).is_some() {
            bail!(
                "{} is in the deployment already, and a successor needs a new key",
                deployment.name(node.peer)
            );
        }
        deployment.risks.extend(review::request(&deployment.next, node.peer, &path.to_string_lossy()));
        members.extend((kind == Kind::Client).then_some((node.peer, path.as_path())));
        enlist(deployment, Node { name: name.clone(), replaces, ..node }, newcomer)?;
    }
    naming::record(deployment, &members)
}

/// Adds the operator of a signed request, in place of the operator of the server that it `replaces`.
fn add_operator(
    deployment: &mut Deployment,
    statement: &Statement,
    name: String,
    replaces: Option<PeerId>,
) -> Result<(), CliError> {
    let next = &mut deployment.next;
    let owner = |server| {
        next.node(server).and_then(|node| node.operator).ok_or("the replaced server has no operator")
    };
    let leaving = replaces.map(owner).transpose()?;
    next.add_operator(statement)?;
    if let Some(server) = next.nodes.iter_mut().find(|node| statement.declares.servers.contains(&node.peer)) {
        server.name = name;
    }
    Ok(leaving.map_or(Ok(()), |key| next.remove_operator(key))?)
}

/// Lists a key that may only read. Without an id, it makes the key.
fn add_reader(deployment: &mut Deployment, newcomer: &Newcomer<'_>) -> Result<(), CliError> {
    if !deployment.next.descriptor.is_private {
        bail!("anybody can read this instance, so it lists no readers: see zipnet deployment set --private");
    } else if !newcomer.requests.is_empty() {
        bail!("a reader needs no request: pass its peer id as --id, or leave that out to make a key");
    }
    let name = next_name(deployment, Kind::Reader)?;
    let peer = newcomer.id.unwrap_or_else(|| {
        let (peer, secret) = fresh_identity(deployment.host());
        let file = format!("{name}.secret");
        deployment.files.write(&file, secret, Mode::Secret);
        deployment
            .report
            .note(&file, "give it only to the reader, who passes it as --secret-file, and delete it here");
        peer
    });
    let address = address(Kind::Reader, newcomer.address)?;
    enlist(deployment, Node { name, ..Node::new(Kind::Reader, peer, address) }, newcomer)
}

fn add_archive(deployment: &mut Deployment, newcomer: &Newcomer<'_>) -> Result<(), CliError> {
    if newcomer.id.is_some() || !newcomer.requests.is_empty() {
        bail!("an archive has no peer id: pass only its URL");
    }
    let url = newcomer.address.ok_or("pass the URL at which a web server will serve the archive")?;
    deployment.next.check_unused(url, None)?;
    let name = next_name(deployment, Kind::Archive)?;
    deployment.next.descriptor.archives.push(url.clone());
    Descriptor::parse(&deployment.next.descriptor.text())?;
    create(deployment, &name, Some(url), fresh_identity(deployment.host()), None)
}

fn create(
    deployment: &mut Deployment,
    name: &str,
    address: Option<&str>,
    identity: (PeerId, String),
    replaces: Option<PeerId>,
) -> Result<(), CliError> {
    let mut folder =
        NodeFolder::create(&mut deployment.files, name, deployment.next.instance(), address, identity);
    inherit(deployment, &mut folder, replaces)?;
    deployment.folders.push(folder);
    Ok(())
}

/// Its number exceeds that of every folder and node, including removed ones, and the count of nodes.
fn next_name(deployment: &Deployment, kind: Kind) -> Result<String, CliError> {
    let (description, folders) = (&deployment.next, deployment.files.names(Path::new(""))?);
    let described = description.nodes.iter().map(|it| it.name.as_str());
    let removed = description.removals.values().filter_map(|it| it.name.as_deref());
    let names = folders.iter().filter_map(|it| it.to_str()).chain(described).chain(removed);
    let highest = names.filter_map(|name| node::number(kind, name)).max().unwrap_or(0);
    let first = description.entries(kind).len().max(highest as usize) + 1;
    let mut free = (first..).map(|number| format!("{}-{number}", kind.name()));
    Ok(free.find(|name| !deployment.files.exists(name)).expect("there are fewer folders than numbers"))
}

fn enlist(deployment: &mut Deployment, mut node: Node, newcomer: &Newcomer<'_>) -> Result<(), CliError> {
    let (description, kind) = (&deployment.next, node.kind);
    if description.kind_of(node.peer).is_some_and(|known| known != kind) {
        bail!("{} cannot be the id of a new {}", node.peer.short(), kind.name());
    } else if let Some(address) = &node.address {
        description.check_unused(address, Some(node.peer))?;
    }
    let is_located = |all: Vec<&Node>| !all.is_empty() && all.iter().all(|it| it.address.is_some());
    if kind == Kind::Relay
        && newcomer.id.is_none()
        && !is_located(description.of_kind(Kind::Aggregator).collect())
    {
        bail!("a relay needs the addresses of all aggregators: add them to deployment.toml");
    }
    sign(deployment, &mut node, newcomer)?;
    deployment.overrides.peers.insert(node.peer);
    if node.kind == Kind::Client {
        deployment.newcomers.decide(node.peer, newcomer.counts);
        return Ok(deployment.next.admit_pending(node.peer)?);
    }
    Ok(deployment.next.admit(node)?)
}

/// Signs the statement that names a server. An aggregator's address is only a hint, so its statement is optional.
fn sign(deployment: &mut Deployment, node: &mut Node, newcomer: &Newcomer<'_>) -> Result<(), CliError> {
    let (Some(address), Kind::Server | Kind::Aggregator) = (&node.address, node.kind) else { return Ok(()) };
    let (is_server, pins) = (node.kind == Kind::Server, deployment.next.pins());
    let is_hinted =
        deployment.next.planned.statements().any(|it| it.declares.addresses.contains_key(&node.peer));
    if if is_server { pins.contains(&node.peer) } else { is_hinted } {
        return Ok(());
    }
    let replaced = node.replaces.filter(|_| is_server);
    let key = match replaced {
        Some(old) if !pins.contains(&old) => bail!(
            "{} has a successor already. To choose another one, run zipnet deployment cancel first",
            deployment.name(old)
        ),
        Some(old) => deployment.key_of(newcomer.key, old)?,
        None => deployment.keys(newcomer.key, |it| is_server || !it.resigns())?.into_iter().next(),
    };
    let Some(key) = key else {
        return if is_server {
            Err("pass the offline key of the new server's operator as --key".into())
        } else {
            Ok(())
        };
    };
    let name = if newcomer.id.is_some() { node.peer.short() } else { node.name.clone() };
    deployment.sign(&key, &format!("add-{name}"), |declares| {
        declares.servers.retain(|server| Some(*server) != replaced);
        declares.addresses.retain(|peer, _| Some(*peer) != replaced);
        declares.servers.extend(is_server.then_some(node.peer));
        declares.addresses.insert(node.peer, address.clone());
    })?;
    node.operator = Some(key.identity.peer());
    Ok(())
}
