//! The list of clients that a server's operator refuses. A file in the state folder is the source of truth, and both
//! `zipnet refuse` and the operator may edit it.

use core::fmt::Write as _;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use zipnet_core::types::id::PeerId;
use zipnet_link::config::{list_lines, parse_peer_line, parse_peer_list};
use zipnet_link::control::Handle;
use zipnet_world::disk::Folder;

/// The name of the file. Each line has a peer id of 64 hexadecimal digits, and `#` begins a comment.
pub const FILE: &str = "refused-clients";

/// How often the file is read.
const LOOK: Duration = Duration::from_secs(2);

/// Parses the text of the file.
///
/// # Errors
/// The number, counted from 1, and the content of each invalid line.
pub fn parse(text: &str) -> Result<BTreeSet<PeerId>, Vec<(usize, String)>> {
    parse_peer_list(text)
}

/// The text with one more client at its end.
fn with(text: &str, client: &PeerId) -> String {
    let gap = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    format!("{text}{gap}{client}\n")
}

/// The text without the lines of a client; everything else stays as it is.
fn without(text: &str, client: &PeerId) -> String {
    list_lines(text).filter(|line| parse_peer_line(line) != Ok(Some(*client))).collect()
}

/// The list of a running server. Clones share it.
#[derive(Clone, Debug)]
pub struct Refusals {
    folder: Folder,
    handle: Handle,
    /// The clients that were last passed to the node.
    told: Arc<Mutex<BTreeSet<PeerId>>>,
}

impl Refusals {
    /// Reads the file, and passes its clients to the node.
    ///
    /// # Errors
    /// If the file is unreadable or invalid.
    pub fn start(folder: Folder, handle: Handle) -> Result<Self, String> {
        let refusals = Self { folder, handle, told: Arc::default() };
        let clients = refusals.clients()?;
        if !clients.is_empty() {
            refusals.tell(&mut refusals.told(), clients);
        }
        Ok(refusals)
    }

    /// Reads the file in a state folder.
    ///
    /// # Errors
    /// If the file is unreadable or invalid.
    pub fn check(folder: &Folder) -> Result<BTreeSet<PeerId>, String> {
        Self::check_in(folder.path())
    }

    /// Like [`Self::check`], for a folder that this process has not locked, and that need not exist.
    pub(crate) fn check_in(folder: &Path) -> Result<BTreeSet<PeerId>, String> {
        let path = folder.join(FILE);
        match zipnet_input::text(&path, zipnet_input::FILE_BYTES_MAX) {
            Ok(text) => Self::read_at(&path.display().to_string(), &text),
            Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
            Err(reason) => Err(format!("failed to read {}: {reason}", path.display())),
        }
    }

    /// Polls the file for as long as the process runs. An invalid file causes one warning, and the previous list stays
    /// in effect.
    pub async fn watch(self, warn: impl Fn(String)) {
        let mut warned = None;
        loop {
            tokio::time::sleep(LOOK).await;
            match self.look() {
                Ok(()) => warned = None,
                Err(sentence) => {
                    if warned.as_ref() != Some(&sentence) {
                        warn(format!("{sentence}; the previous refusals remain in effect"));
                        warned = Some(sentence);
                    }
                }
            }
        }
    }

    fn look(&self) -> Result<(), String> {
        let mut told = self.told();
        let clients = self.clients()?;
        // An unchanged list is passed again, because a node forgets it when it gives up its log and joins another.
        if !clients.is_empty() || !told.is_empty() {
            self.tell(&mut told, clients);
        }
        Ok(())
    }

    /// Adds a client to the list, or removes it. Returns whether the list has changed.
    ///
    /// # Errors
    /// If the file is invalid, or cannot be read or written.
    pub fn change(&self, client: &PeerId, refuse: bool) -> Result<bool, String> {
        // The lock serializes changes.
        let mut told = self.told();
        let text = self.text()?;
        let mut clients = self.read(&text)?;
        let changed = if refuse { clients.insert(*client) } else { clients.remove(client) };
        if changed {
            let text = if refuse { with(&text, client) } else { without(&text, client) };
            self.folder.write(FILE, &text).map_err(|reason| self.failed("write", &reason))?;
        }
        self.tell(&mut told, clients);
        Ok(changed)
    }

    /// Reads the clients from the file.
    ///
    /// # Errors
    /// If the file is unreadable or invalid.
    pub fn clients(&self) -> Result<BTreeSet<PeerId>, String> {
        self.read(&self.text()?)
    }

    fn tell(&self, told: &mut BTreeSet<PeerId>, clients: BTreeSet<PeerId>) {
        self.handle.refuse(clients.clone());
        *told = clients;
    }

    fn told(&self) -> MutexGuard<'_, BTreeSet<PeerId>> {
        self.told.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn text(&self) -> Result<String, String> {
        let text = self.folder.read(FILE).map_err(|reason| self.failed("read", &reason))?;
        Ok(text.unwrap_or_default())
    }

    fn read(&self, text: &str) -> Result<BTreeSet<PeerId>, String> {
        Self::read_at(&self.path(), text)
    }

    fn read_at(path: &str, text: &str) -> Result<BTreeSet<PeerId>, String> {
        parse(text).map_err(|wrong| {
            let mut sentence = format!("failed to read {path}: ");
            for (place, (line, found)) in wrong.iter().enumerate() {
                let gap = if place == 0 { "" } else { "; " };
                write!(
                    sentence,
                    "{gap}line {line}: `{}` is not a peer id of 64 hexadecimal digits",
                    found.escape_debug()
                )
                .expect("writing to a string does not fail");
            }
            sentence
        })
    }

    fn failed(&self, what: &str, reason: &io::Error) -> String {
        format!("failed to {what} {}: {reason}", self.path())
    }

    fn path(&self) -> String {
        self.folder.path().join(FILE).display().to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8) -> PeerId {
        PeerId([number; 32])
    }

    #[test]
    fn a_file_is_ids_and_comments() {
        let text = format!("# who\n\n{}  # a garbler\n\t{}\n", peer(1), peer(2).to_string().to_uppercase());
        assert_eq!(parse(&text), Ok([peer(1), peer(2)].into()));
        assert_eq!(parse(""), Ok(BTreeSet::new()));
        let text = format!("{}\nclient-1\n# fine\n{}0 # too long\n", peer(1), peer(2));
        let wrong = parse(&text).expect_err("two lines are no ids");
        assert_eq!(wrong, [(2, "client-1".to_owned()), (4, format!("{}0", peer(2)))]);
    }

    #[test]
    fn a_change_leaves_everything_else_as_it_is() {
        let text = format!("# kept\n{} # why\n{}", peer(1), peer(2));
        let more = with(&text, &peer(3));
        assert_eq!(more, format!("{text}\n{}\n", peer(3)));
        assert_eq!(without(&more, &peer(2)), format!("# kept\n{} # why\n{}\n", peer(1), peer(3)));
        assert_eq!(without(&more, &peer(9)), more);
        assert_eq!(with("", &peer(1)), format!("{}\n", peer(1)));
    }

    #[test]
    fn a_wrong_line_is_named_and_nothing_is_lost() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = Folder::open(scratch.path()).unwrap();
        let handle = zipnet_link::control::control().0;
        let refusals = Refusals::start(folder.clone(), handle.clone()).expect("there is no file yet");
        assert_eq!(refusals.change(&peer(1), true), Ok(true));
        assert_eq!(refusals.change(&peer(1), true), Ok(false), "it is there");
        assert_eq!(refusals.change(&peer(2), false), Ok(false), "it is not there");
        let text = folder.read(FILE).unwrap().unwrap();
        folder.write(FILE, &format!("{text}rubbish\n")).unwrap();
        let sentence = refusals.change(&peer(3), true).expect_err("a line is wrong");
        assert!(
            sentence
                .ends_with("/refused-clients: line 2: `rubbish` is not a peer id of 64 hexadecimal digits"),
            "{sentence}"
        );
        assert_eq!(folder.read(FILE).unwrap().unwrap(), format!("{text}rubbish\n"));
        assert_eq!(*refusals.told(), [peer(1)].into());
        assert_eq!(Refusals::start(folder.clone(), handle.clone()).map(drop), Err(sentence.clone()));
        assert_eq!(Refusals::check(&folder), Err(sentence));
        folder.write(FILE, &text).unwrap();
        assert_eq!(Refusals::start(folder, handle).unwrap().clients(), Ok([peer(1)].into()));
    }
}
