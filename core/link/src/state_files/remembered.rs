//! The file of last known peer addresses in the state folder: one line per peer, in the syntax of `--bootstrap`.
//!
//! The addresses are hints: they are dialled, but imply no trust.

use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;

use crate::config::{PeerAddress, parse_peer_address};
use crate::connection::transport::Address;
use crate::host::{Files, Host, with_files};

/// The file's name in the state folder.
pub const FILE: &str = "peers";

/// Formats the file.
#[must_use]
pub fn text(peers: &BTreeMap<PeerId, Address>) -> String {
    peers.iter().map(|(peer, address)| format!("{peer}@{address}\n")).collect()
}

/// Parses the file, skipping malformed lines.
#[must_use]
pub fn peers(text: &str) -> BTreeMap<PeerId, Address> {
    text.lines().filter_map(entry).collect()
}

/// Parses one line.
#[must_use]
pub fn entry(line: &str) -> Option<(PeerId, Address)> {
    let PeerAddress { peer, address } = parse_peer_address(line.trim()).ok()?;
    Some((peer, address?))
}

/// Loads the file. A missing or unreadable one counts as empty.
pub(crate) async fn load<H: Host>(host: &H) -> BTreeMap<PeerId, Address> {
    let read = with_files::<H::Runtime, _, _>(host.files(), |files| files.read(FILE)).await;
    let text = read.ok().flatten().unwrap_or_default();
    peers(&text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::peer;

    #[test]
    fn what_was_written_is_read_and_rubbish_is_left_out() {
        let known: BTreeMap<_, _> =
            [(peer(1), "a:1"), (peer(2), "[::1]:2")].map(|(peer, at)| (peer, Address(at.to_owned()))).into();
        assert_eq!(peers(&text(&known)), known);
        let damaged = format!("rubbish\n{}@a:1\n{}\n", peer(1), peer(3));
        assert_eq!(peers(&damaged).len(), 1);
    }
}
