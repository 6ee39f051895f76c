//! `zipnet deployment remove`: removes a node, or members.

use std::path::PathBuf;

use zipnet_facts::pasted;
use zipnet_link::config::parse_peer;

use super::arguments::ChangeFlags;
use super::select::{self, NodeIndex, Selected};
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::statements::OFFLINE;
use crate::deployment::rules::node::{self, Kind};
use crate::descriptor::Fingerprint;
use crate::error::{CliError, Context as _, bail};

/// Remove a server, client, aggregator, relay, reader or archive from deployment.toml, update the nodes' files, and
/// print the remaining steps; stops no node.
#[derive(clap::Args)]
#[command(
    after_help = "Several members can be removed at once. An archive can also be named by its URL. The node's \
        folder is marked as removed, and is not deleted. Naming another operator's server without --key, \
        or that operator's public key, drops the operator."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// Name of the node, its folder or its member, such as server-3, or at least six digits of its peer id.
    #[arg(required = true)]
    node: Vec<String>,
    /// The operator's offline key [default: one in FOLDER/offline]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    #[command(flatten)]
    pub(super) fingerprint: Fingerprint,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

pub(crate) fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<(), CliError> {
    let all = &arguments.node;
    if let [written] = &all[..] {
        return remove_one(deployment, written, arguments);
    }

    let index = NodeIndex::new(deployment).context(&all[0])?;
    let mut members = Vec::new();
    for written in all {
        let Selected { name, kind, peer, .. } = index.find(written).context(written)?;
        let (Kind::Client, Some(member)) = (kind, peer) else {
            bail!("only members can be removed together, so remove {name} on its own");
        };
        members.push(member);
    }

    let names = deployment.names_of(&members);
    for (member, name) in members.into_iter().zip(names) {
        deployment.next.remove(member, &name);
    }
    Ok(())
}

fn remove_one(deployment: &mut Deployment, written: &str, arguments: &Arguments) -> Result<(), CliError> {
    if let Some(key) =
        parse_peer(&pasted::digits(written)).filter(|key| deployment.next.planned.get(key).is_some())
    {
        return Ok(deployment.next.remove_operator(key)?);
    }
    let Selected { name, kind, peer, url } = select::find(deployment, written)?;
    let Some(peer) = peer else {
        if kind != Kind::Archive {
            bail!("{name} has neither a secret nor a comment with its peer id: name it by that id");
        }
        deployment.next.descriptor.archives.retain(|it| Some(it) != url.as_ref());
        for folder in deployment.folders.iter_mut().filter(|it| it.name == name) {
            folder.mark(&mut deployment.files, true);
            deployment.report.changed(&name, "marked as removed".to_owned());
        }
        return Ok(());
    };
    let description = &deployment.next;
    if kind == Kind::Aggregator && description.of_kind(kind).all(|it| it.peer == peer) {
        bail!("{name} is the only aggregator: add another aggregator first");
    }
    let is_foreign =
        arguments.key.is_none() && !deployment.files.exists(OFFLINE) && deployment.folder(peer).is_none();
    if let Some(key) = description.node(peer).and_then(|node| node.operator)
        && is_foreign
        && description.is_published(peer)
        && description.pins().contains(&peer)
        && !deployment.ownership()?.keys.contains(&key)
    {
        return Ok(deployment.next.remove_operator(key)?);
    }
    // Removing a successor that clients do not pin yet cancels the rotation. Otherwise, its operator would resign.
    let operator = description
        .node(peer)
        .and_then(|it| it.operator)
        .filter(|_| kind == Kind::Server && !description.is_published(peer));
    let (pins, replaces) = (description.pins(), description.node(peer).and_then(|it| it.replaces));
    let has_successor = |old| description.nodes.iter().any(|it| it.replaces == Some(old));
    let published = operator.map(|it| description.descriptor.operators.servers_of(&it)).unwrap_or_default();
    let unpinned = published
        .into_iter()
        .find(|it| !pins.contains(it) && !has_successor(*it) && !description.is_removed(*it));
    let predecessor = operator.and(replaces).or(unpinned).and_then(|it| description.node(it)).cloned();

    let key = match kind {
        Kind::Server => deployment.key_of(arguments.key.as_ref(), peer)?,
        Kind::Aggregator => deployment
            .keys(arguments.key.as_ref(), |it| it.declares.addresses.contains_key(&peer))?
            .into_iter()
            .next(),
        Kind::Relay | Kind::Client | Kind::Archive | Kind::Reader => None,
    };
    let name = Some(deployment.name(peer)).filter(|it| node::is_plain(it)).unwrap_or_else(|| peer.short());
    if let Some(key) = key {
        let label = name.rsplit("-id-").next().unwrap_or_default();
        deployment.sign(&key, &format!("remove-{label}"), |declares| {
            declares.servers.remove(&peer);
            declares.addresses.remove(&peer);
            declares.servers.extend(predecessor.iter().map(|it| it.peer));
            declares.addresses.extend(predecessor.and_then(|it| Some((it.peer, it.address?))));
        })?;
    }
    deployment.next.remove(peer, &name);
    Ok(())
}
