//! Whose peer id is whose. Records show which ids took part, so only the servers' operators have this list.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_link::config::{is_hidden, list_lines, parse_peer_line};

use super::folder::Deployment;
use super::node_folder::MEMBER_NAMES;
use crate::error::CliError;
use crate::tool::deployment::rules::names::{self, Received};
use crate::tool::writes::{Files, Mode};

/// The name of the request in every member's folder, which says nothing about its member.
const UNNAMED: &str = "member";

/// The list, for looking up in both directions.
pub(crate) struct MemberNames {
    /// If several lines name a member, this has the last one.
    by_peer: BTreeMap<PeerId, String>,
    by_name: BTreeMap<String, Vec<PeerId>>,
}

impl MemberNames {
    pub(crate) fn read(files: &Files) -> Result<Self, CliError> {
        let text = files.text(Path::new(MEMBER_NAMES))?.unwrap_or_default();
        let mut names = Self { by_peer: BTreeMap::new(), by_name: BTreeMap::new() };
        for (peer, name) in entries(&text) {
            names.by_peer.insert(peer, name.to_owned());
            names.by_name.entry(name.to_owned()).or_default().push(peer);
        }
        Ok(names)
    }

    pub(crate) fn name(&self, peer: PeerId) -> Option<&str> {
        self.by_peer.get(&peer).map(String::as_str)
    }

    /// The present and former members with this name, which may end like the file of a request.
    pub(crate) fn peers(&self, name: &str) -> &[PeerId] {
        self.by_name.get(bare(name)).map_or(&[], Vec::as_slice)
    }
}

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
        let (name, client) = (name_of(path), format!("client {}", peer.short()));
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

/// Replaces the lines of these members, and keeps the others.
fn store(files: &mut Files, changed: &BTreeMap<PeerId, String>) -> Result<(), CliError> {
    if !changed.is_empty() {
        let text = files.text(Path::new(MEMBER_NAMES))?.unwrap_or_default();
        let kept = list_lines(&text)
            .map(str::trim_end)
            .filter(|line| !line.is_empty() && entries(line).all(|(peer, _)| !changed.contains_key(&peer)));
        let lines = kept
            .map(|line| format!("{line}\n"))
            .chain(changed.iter().map(|(peer, name)| format!("{peer} # {name}\n")));
        files.write(MEMBER_NAMES, String::from_iter(lines), Mode::Secret);
    }
    Ok(())
}

pub(crate) fn all(files: &Files) -> Result<BTreeMap<PeerId, String>, CliError> {
    let text = files.text(Path::new(MEMBER_NAMES))?.unwrap_or_default();
    Ok(entries(&text).map(|(peer, name)| (peer, name.to_owned())).collect())
}

fn name_of(path: &Path) -> String {
    bare(&path.file_stem().unwrap_or_default().to_string_lossy()).replace(is_hidden, " ").trim().to_owned()
}

fn bare(name: &str) -> &str {
    name.strip_suffix(".request").unwrap_or(name)
}

fn entries(text: &str) -> impl Iterator<Item = (PeerId, &str)> {
    list_lines(text).filter_map(|line| Some((parse_peer_line(line).ok()??, line.split_once('#')?.1.trim())))
}
