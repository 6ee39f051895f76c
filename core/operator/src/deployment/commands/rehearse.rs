//! The file that `--scenario` names.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::deployment::files::folder::Deployment;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::Step;
use crate::deployment::rules::rehearsal::{HEADING, Rehearsal, State};
use crate::error::{CliError, Context as _, bail};
use crate::shell::quoted;
use crate::system::{Entry, Host};
use crate::words::fill;

/// Writes the rehearsal of a change if the flag is given, and returns the text that tells the operator how to run it.
pub(crate) fn write(
    deployment: &Deployment,
    steps: &[Step],
    scenario: Option<&Path>,
) -> Result<String, CliError> {
    let Some(path) = scenario else { return Ok(String::new()) };
    let [mut before, mut after] = [&deployment.applied, &deployment.next].map(|it| State {
        description: it.clone(),
        local: BTreeMap::new(),
        archives: Vec::new(),
        bots: &deployment.newcomers.bots & &it.pending,
    });
    for folder in &deployment.folders {
        if let Some(mistake) = folder.next.mistake(folder.kind).filter(|_| !folder.is_removed) {
            bail!("failed to write a rehearsal, because {} cannot start: {mistake}", folder.name);
        }
        let stored = if folder.is_new { &folder.next } else { &folder.stored };
        for (state, configuration) in [(&mut before, stored), (&mut after, &folder.next)] {
            let peer = folder.peer.filter(|peer| state.description.kind_of(*peer).is_some());
            state.local.extend(peer.map(|peer| (peer, configuration.clone())));
            let is_listed =
                |url: &str| state.description.descriptor.archives.iter().any(|listed| listed == url);
            if folder.kind == Kind::Archive && folder.url().is_none_or(is_listed) {
                state.archives.push(configuration.clone());
            }
        }
    }
    let Rehearsal { scenario, notes } =
        Rehearsal::new(&before, &after, steps).context("failed to write a rehearsal")?;
    if !is_replaceable(deployment.host(), path).path_context("failed to read", path)? {
        bail!("{} exists and is not a rehearsal: give --scenario another file", path.display());
    }
    deployment.host().disk().replace(path, scenario.as_bytes()).path_context("failed to write", path)?;
    let notes = String::from_iter(notes.iter().map(|note| fill(note, "- ", "  ") + "\n"));
    // A relative path could look like a flag or like one of the simulator's prefixes.
    let path = quoted(&Path::new(".").join(path).components().collect::<PathBuf>());
    Ok(format!("\nTo rehearse these steps:\n  zipnet-sim run {path}\n{notes}"))
}

/// Whether there is no such file, or an earlier rehearsal.
fn is_replaceable(host: &Host, path: &Path) -> io::Result<bool> {
    match host.disk().entry(path) {
        Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(reason) => Err(reason),
        Ok(Entry::File { .. }) => Ok(host.disk().read(path)?.starts_with(HEADING.as_bytes())),
        Ok(Entry::Folder | Entry::Special) => Ok(false),
    }
}
