//! Sends the files of the `--host` folder to the guest, and keeps its copies of the manifest and collateral current.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use zipnet_channel::host::Guest;
use zipnet_channel::{COLLATERAL, FILE_BYTES_MAX, MANIFEST, is_reloaded};
use zipnet_operator::error::{CliError, Context as _};
use zipnet_process::terminal;

use crate::tdx::input::read;

const SECRETS: [&str; 2] = ["zipnet-secret", "zipnet-committee-secret"];

pub(super) struct HostFolder {
    path: PathBuf,
    /// The files that the guest has, by their path inside the folder.
    files: BTreeMap<String, Bytes>,
}

impl HostFolder {
    pub(super) fn open(path: &Path) -> Result<Self, CliError> {
        let read = |name: String| Ok((name.clone(), read(&path.join(name), FILE_BYTES_MAX)?.into()));
        let files: BTreeMap<_, Bytes> =
            names(path)?.into_iter().map(read).collect::<Result<_, CliError>>()?;
        let settings = zipnet_facts::text::salvage(files.get("node.env").map_or(&[], |content| content));
        for name in files.keys().filter(|name| name.contains("secret") && !settings.contains(*name)) {
            if !SECRETS.contains(&name.as_str()) {
                terminal::to_stderr(&format!(
                    "warning: nodes do not read {name}, only {}",
                    SECRETS.join(" and ")
                ));
            }
        }
        Ok(Self { path: path.to_owned(), files })
    }

    pub(super) async fn send_all(&self, guest: &Guest) -> Result<(), CliError> {
        for (name, content) in &self.files {
            send(guest, name, Some(content.clone())).await?;
        }
        Ok(())
    }

    /// Passes on changes to the manifest and collateral. A file that cannot be read does not hold up the others.
    pub(super) async fn send_changes(&mut self, guest: &Guest) -> Result<(), CliError> {
        let present = names(&self.path)?;
        let mut outcome = Ok(());
        for name in present.iter().filter(|name| is_reloaded(name)) {
            match read(&self.path.join(name), FILE_BYTES_MAX).map(Bytes::from) {
                Ok(content) if self.files.get(name) == Some(&content) => {}
                Ok(content) => {
                    send(guest, name, Some(content.clone())).await?;
                    terminal::to_stderr(&format!("sent {name} to the guest"));
                    self.files.insert(name.clone(), content);
                }
                Err(error) => outcome = Err(error),
            }
        }
        // A missing manifest is usually about to be replaced.
        let is_removed = |name: &&String| is_reloaded(name) && *name != MANIFEST && !present.contains(name);
        for name in Vec::from_iter(self.files.keys().filter(is_removed).cloned()) {
            send(guest, &name, None).await?;
            self.files.remove(&name);
        }
        outcome
    }
}

async fn send(guest: &Guest, name: &str, content: Option<Bytes>) -> Result<(), CliError> {
    guest.set_file(name, content).await.with_context(|| format!("failed to send {name} to the guest"))
}

/// The files in a folder and its subfolders. Of links to folders, only `collateral` is followed, which rules out loops.
fn names(folder: &Path) -> Result<Vec<String>, CliError> {
    let (mut found, mut prefixes) = (Vec::new(), vec![String::new()]);
    while let Some(prefix) = prefixes.pop() {
        let folder = folder.join(&prefix);
        let failed = || format!("failed to read {}", folder.display());
        for entry in fs::read_dir(&folder).with_context(failed)? {
            let entry = entry.with_context(failed)?;
            let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
            if entry.path().is_file() {
                found.push(name);
            } else if entry.path().is_dir() && (name == COLLATERAL || !entry.path().is_symlink()) {
                prefixes.push(name + "/");
            }
        }
    }
    Ok(found)
}
