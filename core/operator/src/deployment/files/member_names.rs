//! Whose peer id is whose. Records show which ids took part, so only the servers' operators have this list.

use std::collections::BTreeMap;
use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_link::config::{list_lines, parse_peer_line};

use super::node_folder::MEMBER_NAMES;
use crate::error::CliError;
use crate::system::Mode;
use crate::writes::Files;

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

/// Replaces the lines of these members, and keeps the others.
pub(super) fn store(files: &mut Files, changed: &BTreeMap<PeerId, String>) -> Result<(), CliError> {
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

pub(super) fn bare(name: &str) -> &str {
    name.strip_suffix(".request").unwrap_or(name)
}

fn entries(text: &str) -> impl Iterator<Item = (PeerId, &str)> {
    list_lines(text).filter_map(|line| Some((parse_peer_line(line).ok()??, line.split_once('#')?.1.trim())))
}
