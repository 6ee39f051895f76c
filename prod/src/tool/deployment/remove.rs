//! `zipnet deployment remove`: removes a node from every list, and marks its folder as removed.

use std::collections::BTreeSet;
use std::path::Path;

use clap::{ArgMatches, Command};
use zipnet_core::signatures::descriptor::Declaration;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::MIN_SERVERS;
use zipnet_node::descriptor::Descriptor;

use super::folder::{Deployment, REMOVED};
use super::node::{Kind, Node};
use super::report::names;
use super::statements::key_flag;
use super::writes::Mode;
use super::{node_argument, subcommand};
use crate::error::{CliError, bail};

/// Fewer digits of a peer id could match another node after a typing mistake.
const DIGITS_MIN: usize = 6;

const REMOVED_NOTE: &str = "This node was removed from the deployment. Wipe its state and destroy its secrets, then delete\n\
     this folder.\n";

/// A node of the deployment, whose folder may be elsewhere.
pub(super) struct Member {
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) peer: Option<PeerId>,
    /// Where an archive is served.
    url: Option<String>,
}

pub(super) fn command() -> Command {
    subcommand("remove", "Remove a server, client, aggregator, relay or archive")
        .after_help("An archive can also be named by its URL. The node's folder is marked as removed, and is not deleted.")
        .arg(node_argument())
        .arg(key_flag())
}

pub(super) fn run(deployment: &mut Deployment, matches: &ArgMatches) -> Result<(), CliError> {
    let member = find(deployment, matches)?;
    let name = format!("remove-{}", member.name);
    match (member.kind, member.peer) {
        (Kind::Server, Some(peer)) => {
            let unname = |declares: &mut Declaration| {
                declares.servers.remove(&peer);
                declares.addresses.remove(&peer);
            };
            let signed = deployment
                .key_of(matches, peer)?
                .map(|key| deployment.sign(&key, &name, unname))
                .transpose()?;
            let is_own = signed.is_some() || deployment.node(peer).is_some();
            remove_server(deployment, peer)?;
            if is_own {
                deployment.steps_to_retire(&member, peer, signed.as_deref())?;
            } else {
                deployment.steps_to_delist(peer);
            }
        }
        (Kind::Archive, _) => {
            let mut archives = deployment.descriptor.archives.clone();
            archives.retain(|url| Some(url) != member.url.as_ref());
            forget(deployment, &member.name);
            let descriptor = Descriptor { archives, ..deployment.descriptor.clone() };
            deployment.replace_descriptor(descriptor, &[Kind::Client, Kind::Archive])?;
            deployment.steps_to_remove(&member)?;
        }
        (kind, peer) => {
            let (_, before) = deployment.participant_floor()?;
            forget(deployment, &member.name);
            peer.map_or(Ok(()), |peer| deployment.delist(kind, peer))?;
            check_floors(deployment, kind)?;
            if kind == Kind::Client {
                let mut note = "the client counts as absent until the servers have the new list".to_owned();
                let (_, floor) = deployment.participant_floor()?;
                if floor < before {
                    note += &format!(
                        ". A message then hides among {floor} clients instead of {before}, so ask a member who only looks \
                         absent first"
                    );
                }
                deployment.note_absences(&note)?;
            }
            deployment.steps_to_remove(&member)?;
            if let Some(peer) = peer.filter(|_| kind == Kind::Aggregator)
                && let Some(key) =
                    deployment.key(matches, |declares| declares.addresses.contains_key(&peer))?
            {
                let statement =
                    deployment.sign(&key, &name, |declares| drop(declares.addresses.remove(&peer)))?;
                deployment.report.publish_step("Withdraw its address:", &statement);
            }
        }
    }
    Ok(())
}

/// Removes a server that the planned statements no longer name.
pub(super) fn remove_server(deployment: &mut Deployment, peer: PeerId) -> Result<(), CliError> {
    forget(deployment, &deployment.name(peer));
    deployment.delist(Kind::Server, peer)?;
    check_floors(deployment, Kind::Server)
}

/// Marks a node's folder, if it is here.
fn forget(deployment: &mut Deployment, name: &str) {
    if let Some(index) = deployment.nodes.iter().position(|node| node.name == name) {
        deployment.nodes.remove(index);
        deployment.files.write(Path::new(name).join(REMOVED), REMOVED_NOTE, Mode::Public);
        deployment.report.changed(name, "marked as removed".to_owned());
    }
}

/// Records a risk if too few nodes of this kind remain for any round.
fn check_floors(deployment: &mut Deployment, kind: Kind) -> Result<(), CliError> {
    let (remaining, floor) = match kind {
        Kind::Server => {
            let floors =
                deployment.nodes.iter().filter_map(|node| node.settings.get(MIN_SERVERS)?.parse().ok());
            // Neither of two servers can leave, because the other is no majority.
            (deployment.planned.pins(&BTreeSet::new()).servers.len(), floors.fold(2, u32::max))
        }
        Kind::Client => deployment.participant_floor().map(|(listed, floor)| (listed as usize, floor))?,
        Kind::Aggregator => (deployment.members(kind)?.len(), 1),
        Kind::Relay | Kind::Archive => return Ok(()),
    };
    if remaining < floor as usize {
        let kind = kind.name();
        deployment.risks.push(format!(
            "this stops all rounds: the number of {kind}s would be {remaining}, and {floor} are needed. Add another one first"
        ));
    }
    Ok(())
}

/// The node that the argument NODE names.
pub(super) fn find(deployment: &Deployment, matches: &ArgMatches) -> Result<Member, CliError> {
    let written = matches.get_one::<String>("node").expect("clap requires it");
    // A shell completes the name as a path.
    let name = written.trim_end_matches('/');
    let (name, digits) = (
        name.rsplit('/').next().filter(|_| !name.contains("://")).unwrap_or(name),
        written.to_ascii_lowercase(),
    );
    if deployment.removed.iter().any(|removed| removed == name) {
        bail!("{name} has been removed already");
    }
    let has_id = |peer: PeerId| digits.len() >= DIGITS_MIN && peer.to_string().starts_with(&digits);
    let is_named =
        |it: &Member| it.name == name || it.url.as_ref() == Some(written) || it.peer.is_some_and(has_id);
    let (mut found, others): (Vec<_>, Vec<_>) = all(deployment)?.into_iter().partition(is_named);
    match (found.pop(), found.is_empty()) {
        (Some(member), true) => Ok(member),
        (Some(_), false) => Err("several nodes have a peer id with these digits: give more".into()),
        (None, _) => Err(format!(
            "the deployment has no such node; it has {}",
            names(&Vec::from_iter(others.into_iter().map(|member| member.name)))
        )
        .into()),
    }
}

/// The nodes that have a folder here, and those that only a list or the descriptor names.
pub(super) fn all(deployment: &Deployment) -> Result<Vec<Member>, CliError> {
    let with_folder = |node: &Node| Member {
        name: node.name.clone(),
        kind: node.kind,
        peer: node.peer,
        url: node.url().map(str::to_owned),
    };
    let mut all = Vec::from_iter(deployment.nodes.iter().map(with_folder));
    let here = BTreeSet::from_iter(all.iter().filter_map(|member| member.peer));
    for kind in [Kind::Server, Kind::Aggregator, Kind::Relay, Kind::Client] {
        let others =
            deployment.members(kind)?.into_iter().map(|it| it.peer).filter(|peer| !here.contains(peer));
        all.extend(others.map(|peer| Member { name: peer.short(), kind, peer: Some(peer), url: None }));
    }
    for url in &deployment.descriptor.archives {
        if all.iter().all(|member| member.url.as_ref() != Some(url)) {
            let name = zipnet_transport::http::redacted(url);
            all.push(Member { name, kind: Kind::Archive, peer: None, url: Some(url.clone()) });
        }
    }
    Ok(all)
}
