//! A member's folder. None of its files depends on whether or what the member writes.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet::PeerId;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::secret_of_file;
use zipnet_operator::error::{CliError, Context as _, bail};
use zipnet_operator::secret::{fresh_secret, identity};
use zipnet_operator::shell::word;
use zipnet_process::terminal;
use zipnet_transport::folder::{FolderError, StateFolder};

use super::upgrade;
use crate::tool::memberships::{CLIENT, REQUEST, SECRET, has_identity};
use crate::tool::system::host;
use zipnet_operator::descriptor;
use zipnet_operator::member::consent::joined_with;

/// The address of the page, with its token. It is valid only while the folder is locked.
const PAGE: &str = "page-address";

/// How long a program that was just started may take to serve its page.
const START: Duration = Duration::from_secs(30);
/// The pause before the address is written again after a failure.
const RETRY: Duration = Duration::from_secs(5);

/// The folder, locked until this is dropped.
pub(super) struct MemberFolder(StateFolder);

impl MemberFolder {
    /// Creates the folder if necessary. `None` if another process has locked it. Fails for one of a later release.
    pub(super) fn lock(path: &Path) -> Result<Option<Self>, CliError> {
        upgrade::is_due(path)?;
        let folder = match StateFolder::open(path) {
            Ok(folder) => Self(folder),
            Err(FolderError::Taken { .. }) => return Ok(None),
            Err(FolderError::Unusable { reason, .. }) => {
                return Err(reason).path_context("failed to use", path).advice("choose another --state-dir");
            }
        };
        folder.forget_page();
        Ok(Some(folder))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    /// For a task that writes a file of its own. The folder stays locked until that is dropped too.
    pub(super) fn files(&self) -> StateFolder {
        self.0.clone()
    }

    /// The copy of the descriptor that the member has joined with.
    pub(super) fn descriptor(&self) -> PathBuf {
        self.path().join(descriptor::FILE)
    }

    /// The state folder of the member's client.
    pub(super) fn client(&self) -> PathBuf {
        self.path().join(CLIENT)
    }

    /// A copy with another fingerprint is set aside, because it may be the only one that confirms earlier records.
    pub(super) fn keep(&self, descriptor: &Descriptor) -> Result<(), CliError> {
        if let Ok(Some(old)) = joined_with(&host(), self.path()) {
            if old.fingerprint() == descriptor.fingerprint() {
                // The old copy records the same consent, so a full disk need not stop the member.
                if let Err(error) = self.write(descriptor::FILE, &descriptor.text()) {
                    super::warn(&host(), &error.to_string());
                }
                return Ok(());
            }
            let path = self.write(&format!("descriptor-{}.json", old.fingerprint().short()), &old.text())?;
            terminal::to_stdout(&format!("The earlier descriptor is kept as:\n  {}\n\n", word(&path)));
        }
        self.write(descriptor::FILE, &descriptor.text()).map(drop)
    }

    /// The member's secret and peer id. A secret is created only for a member that has never had one.
    pub(super) fn identity(&self) -> Result<(String, PeerId), CliError> {
        if !has_identity(self.path()) {
            self.write(SECRET, &fresh_secret(&host()))?;
        }
        read_identity(self.path())
    }

    /// Returns the path of the file.
    pub(super) fn write_request(&self, request: &str) -> Result<PathBuf, CliError> {
        self.write(REQUEST, request)
    }

    pub(super) fn write_page(&self, address: &str) -> Result<(), CliError> {
        self.write(PAGE, &format!("{address}\n")).map(drop)
    }

    /// Writes the address once the disk has room. A service's member has no other way to learn it.
    pub(super) async fn retry_page(&self, address: &str) -> Infallible {
        while self.write_page(address).is_err() {
            tokio::time::sleep(RETRY).await;
        }
        std::future::pending().await
    }

    fn forget_page(&self) {
        // Usually there is no such file. One that cannot be removed cannot be replaced either, which is reported.
        drop(std::fs::remove_file(self.path().join(PAGE)));
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result<PathBuf, CliError> {
        let path = self.path().join(name);
        // A link is replaced, because its target could change without the member's consent.
        if !path.is_symlink() && self.0.read(name).is_ok_and(|stored| stored.as_deref() == Some(text)) {
            return Ok(path);
        }
        self.0.write(name, text).path_context("failed to write", &path).map(|()| path)
    }
}

impl Drop for MemberFolder {
    fn drop(&mut self) {
        self.forget_page();
    }
}

/// Whether the member's client has ever started with this folder.
pub(super) fn has_run(folder: &Path) -> bool {
    folder.join(CLIENT).exists()
}

/// Whether the member has asked to join, and has no descriptor yet.
pub(super) fn is_request(folder: &Path) -> bool {
    has_identity(folder) && !folder.join(descriptor::FILE).exists()
}

pub(super) fn read_identity(folder: &Path) -> Result<(String, PeerId), CliError> {
    let path = folder.join(SECRET);
    let remedy = format!(
        "restore it. To ask for admission as a new member instead, remove it if it exists, and also {}",
        folder.join(REQUEST).display()
    );
    let text = zipnet_input::text(&path, zipnet_input::FILE_BYTES_MAX)
        .path_context("failed to read", &path)
        .advice(&remedy)?;
    let secret = secret_of_file(&text).unwrap_or_default();
    let Some(identity) = identity(secret) else {
        bail!("{} does not hold 64 hexadecimal digits; {remedy}", path.display());
    };
    Ok((secret.to_owned(), identity.peer()))
}

/// The address of the page of the program that runs, or is about to run, with this folder.
pub(super) async fn await_page(folder: &Path) -> Result<String, CliError> {
    let waiting = async {
        loop {
            match std::fs::read_to_string(folder.join(PAGE)) {
                Ok(address) => return address.trim().to_owned(),
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    };
    tokio::time::timeout(START, waiting).await.map_err(|_| {
        format!(
            "the program that uses {} served no page within {} s, or its disk is full",
            folder.display(),
            START.as_secs()
        )
        .into()
    })
}
