//! Where the members' names come from, and which of them go to the other operators.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_link::config::is_hidden;

use super::Deployment;
use crate::deployment::files::member_names::{all, bare, store};
use crate::deployment::files::node_folder::MEMBER_NAMES;
use crate::deployment::rules::names::{self, Received};
use crate::error::CliError;

/// The name of the request in every member's folder, which says nothing about its member.
const UNNAMED: &str = "member";

/// Names present members after the files of their requests, and reports those names. A renamed file corrects a name.
pub(crate) fn record(deployment: &mut Deployment, requests: &[(PeerId, &Path)]) -> Result<(), CliError> {
    let Deployment { files, next, report, .. } = deployment;
    let mut names = all(files)?;
    // The present members that have each name.
    let mut bearers = BTreeMap::<String, BTreeSet<PeerId>>::new();
    for (peer, name) in names.iter().filter(|(peer, _)| next.kind_of(**peer).is_some()) {
        bearers.entry(name.clone()).or_default().insert(*peer);
    }

    let mut changed = BTreeMap::new();
    for (peer, path) in requests {
        let name = name_of(path);
        let client = format!("client {}", peer.short());
        if names.get(peer).is_some_and(|known| *known == name || name == UNNAMED) {
            continue;
        }
        report.note(&client, &format!("is named {name} in this folder"));
        if bearers.get(&name).is_some_and(|others| !others.is_empty()) {
            let note = format!(
                "has the same name as another member. If that is its lost key, remove that one by its id; the next \
                 time, use rotate {name}. Otherwise rename its request, and add it again"
            );
            report.note(&client, &note);
        }
        changed.insert(*peer, name.clone());
        if let Some(former) = names.insert(*peer, name.clone()) {
            bearers.entry(former).or_default().remove(peer);
        }
        bearers.entry(name).or_default().insert(*peer);
    }

    store(files, &changed)
}

/// Takes the names that another operator has for unnamed members, and reports them. `source` says where they come from.
pub(crate) fn receive(
    deployment: &mut Deployment,
    offered: &BTreeMap<PeerId, String>,
    source: &str,
) -> Result<(), CliError> {
    let Received { taken, refused } = names::receive(&deployment.next, &all(&deployment.files)?, offered);
    refused.iter().for_each(|reason| deployment.report.note(source, reason));
    for (member, name) in &taken {
        deployment.report.changed(MEMBER_NAMES, format!("{name:?} is {member}"));
    }
    store(&mut deployment.files, &taken)
}

/// The names that the other servers' operators can take.
pub(super) fn shared(deployment: &Deployment) -> Result<BTreeMap<PeerId, String>, CliError> {
    let mut all = all(&deployment.files)?;
    all.retain(|peer, name| {
        deployment.next.members.contains(peer) && name != UNNAMED && names::is_usable(name)
    });
    Ok(all)
}

fn name_of(path: &Path) -> String {
    bare(&path.file_stem().unwrap_or_default().to_string_lossy()).replace(is_hidden, " ").trim().to_owned()
}
