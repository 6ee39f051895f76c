//! Asks the nodes of a folder that run on this machine how far they have followed it.

use std::path::Path;
use std::rc::Rc;

use zipnet_facts::variable::FOUNDER;
use zipnet_link::admin::Started;
use zipnet_link::config::descriptor::{Descriptor, STATEMENTS_FILE, parse_statement};
use zipnet_link::config::parse_peer;
use zipnet_link::status::Status;

use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::site::Site;
use crate::deployment::rules::configuration::Configuration;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::installation::restore_carried;
use crate::deployment::rules::plan::progress::{self, Running, Seen};
use crate::error::CliError;
use crate::node::Target;
use crate::system::Host;
use crate::writes::Files;

/// Opens a folder, and brings it up to date with what its nodes have seen.
pub(super) async fn open(files: Files) -> Result<Deployment, CliError> {
    let mut deployment = Deployment::open(files)?;
    let seen = Vec::from_iter(ask(&deployment).await.into_iter().map(|node| node.seen));
    progress::catch_up(&mut deployment.next, &seen, &deployment.folders)?;
    if seen.iter().any(|node| node.has_had_round) {
        deployment.folders.iter_mut().for_each(|folder| folder.next.settings.set(FOUNDER, ""));
    }
    Ok(deployment)
}

/// The last kind of node that is asked. An operator's folder may have thousands of clients, which run elsewhere.
pub(super) fn last_asked(deployment: &Deployment) -> Kind {
    if deployment.is_member() { Kind::Client } else { Kind::Relay }
}

/// The nodes that answer.
pub(super) async fn ask(deployment: &Deployment) -> Vec<Running<'_>> {
    let mut all = Vec::new();
    let host = deployment.host();
    let last = last_asked(deployment);
    for folder in deployment.folders.iter().filter(|folder| folder.kind <= last) {
        let Some((peer, site)) = folder.peer.zip(Site::find(&deployment.files, folder)) else { continue };
        let state = deployment.files.root().join(site.state);
        let Ok(status) = Target::local(host, &state).page::<Status>("/status").await else { continue };
        let voters = status
            .servers
            .iter()
            .filter(|server| server.vote == "voter" && !["leaving", "retired"].contains(&&*server.standing))
            .filter_map(|server| Some((parse_peer(&server.peer)?, server.linked)));

        let Some(started) = started(host, folder, &state).await else { continue };
        all.push(Running {
            folder,
            peer,
            started,
            voters: voters.collect(),
            seen: seen(host, &status, &state),
        });
    }
    all
}

/// The files of a folder, with what its running node has started with instead.
pub(super) async fn started(host: &Host, folder: &NodeFolder, state: &Path) -> Option<Configuration> {
    let Started { settings, descriptor, .. } = Target::local(host, state).page("/started").await.ok()?;
    let mut started = folder.stored.clone();
    // A variable that the folder lacks may come from a flag or the unit, which a restart would not change.
    for (variable, value) in settings.iter().filter(|(name, _)| folder.stored.settings.get(name).is_some()) {
        started.settings.set(variable, value);
    }
    started.descriptor = descriptor.and_then(|text| Descriptor::parse(&text).ok()).map(Rc::new);
    // The descriptors are compared as well.
    restore_carried(folder.kind, &mut started, &folder.stored.settings);
    Some(started)
}

fn seen(host: &Host, status: &Status, state: &Path) -> Seen {
    let stored = Files::new(host, state).text(Path::new(STATEMENTS_FILE)).ok().flatten().unwrap_or_default();
    let counted = status.accepted_clients.iter().filter(|(_, counts)| **counts);
    let committee = status.servers.iter().filter(|server| server.vote != "none");
    Seen {
        statements: stored.lines().filter_map(|line| parse_statement(line).ok()).collect(),
        counted: counted.filter_map(|(member, _)| parse_peer(member)).collect(),
        committee: status.votes.then(|| committee.filter_map(|server| parse_peer(&server.peer)).collect()),
        has_had_round: status.finalized_count > 0,
    }
}
