//! An operator's private list of whose peer id is whose. Records show which ids took part, so it is never shared.

use std::collections::BTreeSet;
use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_node::config::{list_lines, parse_peer_line};

use super::writes::{Files, Mode};
use crate::error::CliError;

/// Each line is `ID # NAME`.
const FILE: &str = "member-names";

/// Names members after the files of their requests.
pub(crate) fn record(files: &mut Files, requests: &[(PeerId, &Path)]) -> Result<(), CliError> {
    let text = files.text(Path::new(FILE))?.unwrap_or_default();
    let known = BTreeSet::from_iter(entries(&text).map(|(peer, _)| peer));
    let name =
        |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().replace(char::is_control, " ");
    let new = requests.iter().filter(|(peer, _)| !known.contains(peer));
    let lines = String::from_iter(new.map(|(peer, path)| format!("{peer} # {}\n", name(path))));
    if !lines.is_empty() {
        files.write(FILE, format!("{}\n{lines}", text.trim_end()).trim_start(), Mode::Secret);
    }
    Ok(())
}

pub(crate) fn find(files: &Files, name: &str) -> Result<BTreeSet<PeerId>, CliError> {
    let text = files.text(Path::new(FILE))?.unwrap_or_default();
    Ok(entries(&text).filter(|(_, it)| *it == name).map(|(peer, _)| peer).collect())
}

fn entries(text: &str) -> impl Iterator<Item = (PeerId, &str)> {
    list_lines(text).filter_map(|line| Some((parse_peer_line(line).ok()??, line.split_once('#')?.1.trim())))
}
