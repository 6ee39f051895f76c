//! `zipnet deployment remove`.

use std::collections::BTreeSet;
use std::path::Path;

use clap::{ArgMatches, Command};
use zipnet_core::id::PeerId;
use zipnet_facts::variable::MIN_SERVERS;
use zipnet_node::descriptor::Descriptor;

use super::folder::{Deployment, REMOVED};
use super::node::{Kind, Node};
use super::report::names;
use super::statements::key_flag;
use super::writes::Mode;
use super::{node_argument, set, subcommand};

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

pub(super) fn run(deployment: &mut Deployment, matches: &ArgMatches) -> Result<(), String> {
    let member = find(deployment, matches)?;
    let name = format!("remove-{}", member.name);
    match (member.kind, member.peer) {
        (Kind::Server, Some(peer)) => {
            let statement = match deployment.key_of(matches, peer)? {
                Some(key) => Some(deployment.sign(&key, &name, |declares| {
                    declares.servers.remove(&peer);
                    declares.addresses.remove(&peer);
                })?),
                None => deployment.unpublished_removal(peer)?,
            };
            if let Some(statement) = &statement {
                deployment.report.publish_step(
                    "Publish the statement, so that clients stop waiting for the server:",
                    statement,
                );
            }
            let is_elsewhere = |other: &PeerId| *other != peer && deployment.node(*other).is_none();
            let has_other_folders = deployment.bootstrap(None).iter().any(|it| is_elsewhere(&it.peer));
            remove_server(deployment, peer)?;
            if let Some(statement) = statement.filter(|_| has_other_folders) {
                let text = "Where the folders of the other servers are kept, run this and follow its steps:";
                deployment.report.step(text, &[&format!("zipnet deployment apply FOLDER {statement}")]);
            }
        }
        (Kind::Archive, _) => {
            let mut archives = deployment.descriptor.archives.clone();
            archives.retain(|url| Some(url) != member.url.as_ref());
            forget(deployment, &member.name);
            let descriptor = Descriptor { archives, ..deployment.descriptor.clone() };
            deployment.replace_descriptor(descriptor, &[Kind::Client, Kind::Archive])?;
            deployment
                .report
                .update_step(&[Kind::Client, Kind::Archive], "Readers among them need a restart.");
            deployment.report.announce_step(&deployment.descriptor);
            deployment
                .report
                .step(&format!("Stop {}. Keep any records that no other archive has.", member.name), &[]);
        }
        (kind, peer) => {
            forget(deployment, &member.name);
            peer.map_or(Ok(()), |peer| deployment.delist(kind, peer))?;
            check_floors(deployment, kind)?;
            other_steps(deployment, &member)?;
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
pub(super) fn remove_server(deployment: &mut Deployment, peer: PeerId) -> Result<(), String> {
    let name = deployment.name(peer);
    let runs_here = deployment.files.root().join(&name).join("state").exists();
    forget(deployment, &name);
    deployment.delist(Kind::Server, peer)?;
    check_floors(deployment, Kind::Server)?;

    let state = if runs_here { format!("{name}/state") } else { "/var/lib/zipnet/NAME".to_owned() };
    let leave = format!("zipnet leave --wait --state-dir {state}");
    let disable = if runs_here { "" } else { "systemctl disable --now zipnet-server@NAME" };
    let wipe = format!("zipnet wipe --yes --state-dir {state}");
    let service = if runs_here { "" } else { " NAME is the name that it was installed under." };
    let text = format!(
        "Unless {name} has left already, retire it on its machine. If it is dead, run `zipnet retire --dead {}` on the \
         other servers instead. Then destroy its secrets, and delete its folder.{service}",
        peer.short()
    );
    deployment.report.step(&text, &[&leave, disable, &wipe]);
    deployment
        .report
        .update_step(&[Kind::Server, Kind::Aggregator, Kind::Relay, Kind::Client], "No restart is needed.");
    Ok(())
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
fn check_floors(deployment: &mut Deployment, kind: Kind) -> Result<(), String> {
    let (remaining, floor) = match kind {
        Kind::Server => {
            let floors =
                deployment.nodes.iter().filter_map(|node| node.settings.get(MIN_SERVERS)?.parse().ok());
            // Neither of two servers can leave, because the other is no majority.
            (deployment.planned.pins(&BTreeSet::new()).servers.len(), floors.fold(2, u32::max))
        }
        Kind::Client => {
            let floors = deployment.of_kind(Kind::Server).map(Node::floor);
            (deployment.members(kind)?.len(), floors.fold(deployment.descriptor.min_participants, u32::max))
        }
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

fn other_steps(deployment: &mut Deployment, member: &Member) -> Result<(), String> {
    let stop = format!("Stop {}, wipe its state, destroy its secret, and delete its folder.", member.name);
    let successor = deployment.members(Kind::Aggregator)?.first().map(|aggregator| aggregator.peer);
    let has_other_folders = deployment.bootstrap(None).iter().any(|it| deployment.node(it.peer).is_none());
    let report = &mut deployment.report;
    match member.kind {
        Kind::Aggregator => {
            if let Some(successor) = successor {
                let text =
                    "If `zipnet status` on a server shows that it is in use, first run this on every server:";
                report.step(text, &[&format!("zipnet approve \\\n  {successor}")]);
            }
            report.update_step(&[Kind::Server], set::ROLLING);
            report.update_step(&[Kind::Relay], "Restart them.");
            report.step(&stop, &[]);
        }
        Kind::Relay => {
            report.step(&format!("{stop} Its clients move to another relay or to the aggregator."), &[]);
            report.update_step(&[Kind::Aggregator], "Restart the standbys, then the aggregator.");
            report.update_step(&[Kind::Client], "They warn of the missing relay until their next restart.");
        }
        Kind::Server | Kind::Client | Kind::Archive => {
            report.update_step(&[Kind::Aggregator, Kind::Relay], "They reload the list without a restart.");
            report.update_step(&[Kind::Server], "They need no restart either.");
            report.step(&stop, &[]);
        }
    }
    if let Some(peer) = member.peer.filter(|_| has_other_folders) {
        let text = "Where the folders of the other nodes are kept, run this and follow its steps:";
        report.step(text, &[&format!("zipnet deployment remove FOLDER {}", peer.short())]);
    }
    Ok(())
}

/// The node that the argument NODE names.
pub(super) fn find(deployment: &Deployment, matches: &ArgMatches) -> Result<Member, String> {
    let written = matches.get_one::<String>("node").expect("clap requires it");
    let (name, digits) = (written.trim_end_matches('/'), written.to_ascii_lowercase());
    let has_id = |peer: PeerId| digits.len() >= DIGITS_MIN && peer.to_string().starts_with(&digits);
    let is_named =
        |it: &Member| it.name == name || it.url.as_ref() == Some(written) || it.peer.is_some_and(has_id);
    let (mut found, others): (Vec<_>, Vec<_>) = all(deployment)?.into_iter().partition(is_named);
    match (found.pop(), found.is_empty()) {
        (Some(member), true) => Ok(member),
        (Some(_), false) => Err("several nodes have a peer id with these digits: give more".to_owned()),
        (None, _) => Err(format!(
            "the deployment has no such node; it has {}",
            names(&Vec::from_iter(others.into_iter().map(|member| member.name)))
        )),
    }
}

/// The nodes that have a folder here, and those that only a list or the descriptor names.
pub(super) fn all(deployment: &Deployment) -> Result<Vec<Member>, String> {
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
