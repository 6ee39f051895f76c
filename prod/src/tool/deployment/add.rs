//! `zipnet deployment add`: adds a node to every list, and writes its folder.

use std::collections::BTreeSet;
use std::path::Path;

use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgMatches, Command};
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::MANIFEST;
use zipnet_node::config::{PeerAddress, parse_peer};
use zipnet_node::descriptor::Descriptor;

use super::folder::Deployment;
use super::new_node::{Neighbors, NewNode};
use super::node::{self, Kind};
use super::statements::key_flag;
use super::{remove, set, subcommand};
use crate::error::{CliError, bail};
use crate::flags;

pub(super) fn command() -> Command {
    subcommand("add", "Add a server, client, standby aggregator, relay or archive")
        .arg(
            Arg::new("kind")
                .required(true)
                .value_name("KIND")
                .value_parser(PossibleValuesParser::new(["server", "client", "standby", "relay", "archive"]))
                .help("What to add"),
        )
        .arg(address_argument("Its UDP address as HOST:PORT, or an archive's URL. A client has none"))
        .arg(key_flag())
        .arg(
            flags::option("id", "PEER")
                .value_parser(|text: &str| parse_peer(text.trim()).ok_or("expected 64 hexadecimal digits"))
                .help("Only list the node with this peer id, whose folder and secret are elsewhere"),
        )
}

pub(super) fn address_argument(help: &'static str) -> Arg {
    Arg::new("address").value_name("ADDRESS").help(help)
}

pub(super) fn run(deployment: &mut Deployment, matches: &ArgMatches) -> Result<(), CliError> {
    let kind =
        Kind::named(matches.get_one::<String>("kind").expect("clap requires it")).unwrap_or(Kind::Aggregator);
    add(deployment, kind, matches.get_one("id").copied(), None, matches)
}

pub(super) fn add(
    deployment: &mut Deployment,
    kind: Kind,
    id: Option<PeerId>,
    replaced: Option<PeerId>,
    matches: &ArgMatches,
) -> Result<(), CliError> {
    let mut new =
        NewNode::new(kind, next_number(deployment, kind)?, checked_address(deployment, kind, matches)?);
    if let Some(peer) = id {
        (new.peer, new.name) = (peer, peer.short());
        if kind == Kind::Archive || remove::all(deployment)?.iter().any(|it| it.peer == id && it.kind != kind)
        {
            bail!("--id {} cannot be that of a new {}", new.name, kind.name());
        }
    }
    let neighbors = Neighbors {
        servers: deployment.bootstrap(None),
        aggregators: deployment.members(Kind::Aggregator)?,
        relays: deployment.members(Kind::Relay)?,
    };
    if let (Kind::Archive, Some(url)) = (kind, &new.address) {
        let archives = deployment.descriptor.archives.iter().chain([url]).cloned().collect();
        let descriptor = Descriptor { archives, ..deployment.descriptor.clone() };
        deployment.replace_descriptor(descriptor, &[Kind::Client, Kind::Archive])?;
    } else {
        deployment.enlist(kind, &new.entry())?;
    }
    if id.is_none() {
        create(deployment, &new, replaced, &neighbors)?;
    }
    let statement = sign(deployment, &new, replaced, matches)?;
    if kind == Kind::Client {
        deployment.note_absences("a new client counts as absent until it runs")?;
        for server in deployment.removed.iter().filter(|name| name.starts_with(Kind::Server.name())) {
            deployment
                .report
                .note(server, "is removed and gets no update: it refuses new clients until it has left");
        }
    }
    deployment.steps_to_add(&new, id.is_none(), statement.as_deref())
}

/// The number of a new node. It exceeds that of every folder, including removed ones, and the count of known nodes.
fn next_number(deployment: &Deployment, kind: Kind) -> Result<usize, CliError> {
    let names = deployment.files.names(Path::new(""))?;
    let number =
        |name: &Path| name.to_str()?.strip_prefix(kind.name())?.strip_prefix('-')?.parse::<u32>().ok();
    let highest = names.iter().filter_map(|name| number(name)).max().unwrap_or(0);
    Ok(deployment.members(kind)?.len().max(highest as usize) + 1)
}

fn checked_address(
    deployment: &Deployment,
    kind: Kind,
    matches: &ArgMatches,
) -> Result<Option<String>, CliError> {
    let (address, taken) = match (kind, matches.get_one::<String>("address")) {
        (Kind::Client, None) => return Ok(None),
        (Kind::Client, Some(_)) => bail!("a client has no address: leave it out"),
        (Kind::Archive, None) => {
            bail!("pass the URL at which a web server will serve the archive");
        }
        (_, None) => bail!("pass the new {}'s UDP address, as HOST:PORT", kind.name()),
        (Kind::Archive, Some(url)) => (url.clone(), deployment.descriptor.archives.clone()),
        (_, Some(address)) => {
            let id = matches.try_get_one::<PeerId>("id").ok().flatten();
            let mut taken = Vec::new();
            for kind in [Kind::Server, Kind::Aggregator, Kind::Relay] {
                let others = deployment.members(kind)?.into_iter().filter(|it| Some(&it.peer) != id);
                taken.extend(others.filter_map(|it| Some(it.address?.0)));
            }
            (node::address(address)?, taken)
        }
    };
    if taken
        .iter()
        .any(|other| other.trim_end_matches('/').eq_ignore_ascii_case(address.trim_end_matches('/')))
    {
        bail!("another node has this address: choose another port, or remove that node first");
    }
    Ok(Some(address))
}

fn create(
    deployment: &mut Deployment,
    new: &NewNode,
    replaced: Option<PeerId>,
    neighbors: &Neighbors,
) -> Result<(), CliError> {
    let template = replaced.and_then(|peer| deployment.node(peer)).or_else(|| deployment.template(new.kind));
    let template = template.cloned().ok_or(
        "a new node inherits its settings, but no server's folder is here: copy one into the deployment folder. Its \
         secrets and state are not needed",
    )?;
    let is_located = |peers: &[PeerAddress]| !peers.is_empty() && peers.iter().all(|it| it.address.is_some());
    if new.kind == Kind::Relay && !is_located(&neighbors.aggregators) {
        bail!(
            "a relay needs the addresses of all aggregators: copy their folders into the deployment folder"
        );
    }
    let is_reader = matches!(new.kind, Kind::Client | Kind::Archive);
    if is_reader && deployment.descriptor.attestation.is_some() && template.settings.get(MANIFEST).is_none() {
        deployment.risks.push(format!(
            "{} cannot start: {}, but {} has no {MANIFEST}",
            new.name,
            set::ATTESTED,
            template.name
        ));
    }
    deployment.create(new, &template, neighbors)?;
    let id =
        if new.kind == Kind::Archive { String::new() } else { format!(", peer id {}", new.peer.short()) };
    deployment.report.changed(&new.name, format!("new{id}, with the settings of {}", template.name));
    Ok(())
}

/// Signs the statement that names a server. An aggregator's address is only a hint, so its statement is optional.
fn sign(
    deployment: &mut Deployment,
    new: &NewNode,
    replaced: Option<PeerId>,
    matches: &ArgMatches,
) -> Result<Option<String>, CliError> {
    let is_server = new.kind == Kind::Server;
    let (Some(address), Kind::Server | Kind::Aggregator) = (&new.address, new.kind) else { return Ok(None) };
    if deployment.planned.statements().any(|it| it.declares.addresses.contains_key(&new.peer)) {
        return Ok(None);
    }
    let replaced = replaced.filter(|_| is_server);
    let key = match replaced {
        Some(old) if !deployment.planned.pins(&BTreeSet::new()).servers.contains(&old) => {
            bail!("{} has a successor already: remove it", deployment.name(old));
        }
        Some(old) => deployment.key_of(matches, old)?,
        None => deployment.key(matches, |declares| is_server || !declares.servers.is_empty())?,
    };
    let Some(key) = key else {
        return if is_server {
            Err("pass the offline key of the new server's operator as --key".into())
        } else {
            Ok(None)
        };
    };
    let signed = deployment.sign(&key, &format!("add-{}", new.name), |declares| {
        declares.servers.retain(|server| Some(*server) != replaced);
        declares.addresses.retain(|peer, _| Some(*peer) != replaced);
        declares.servers.extend(is_server.then_some(new.peer));
        declares.addresses.insert(new.peer, address.clone());
    });
    signed.map(Some)
}
