//! The listening port, bootstrap addresses and the default location of the state folder.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::{PeerId, UniqueId};
use zipnet_link::config::PeerAddress;
use zipnet_link::connection::transport::Address;
use zipnet_link::state_files::remembered;

use crate::folder::{OWN, PORT, StateFolder};
use crate::network::{Limits, QuicLink};

/// Opens the port. If `address` has port 0, the port saved in `folder` is reused when it is free.
///
/// # Errors
/// A message for the operator if the address cannot be resolved or bound, or the port cannot be saved.
/// A full disk only causes a [warning](StateFolder::take_warnings).
pub fn listen(
    identity: &Identity,
    folder: &StateFolder,
    address: &Address,
    advertise: Option<Address>,
    limits: Limits,
) -> Result<QuicLink, String> {
    listen_with(identity, Some(folder), address, advertise, limits)
}

pub(crate) fn listen_with(
    identity: &Identity,
    folder: Option<&StateFolder>,
    address: &Address,
    advertise: Option<Address>,
    limits: Limits,
) -> Result<QuicLink, String> {
    let wanted = resolve(address)?;
    let bind = |at| QuicLink::bind(identity, at, advertise.clone(), limits);
    let saved = folder.and_then(|folder| folder.read(PORT).ok()??.trim().parse().ok());
    let link = match saved.filter(|_| wanted.port() == 0) {
        Some(port) => bind(SocketAddr::new(wanted.ip(), port)).or_else(|_| bind(wanted)),
        None => bind(wanted),
    };
    let link = link.map_err(|reason| not_bound(wanted, &reason))?;
    let local = link.local_address().map_err(|reason| format!("failed to listen on {wanted}: {reason}"))?;
    if let Some(folder) = folder.filter(|_| wanted.port() == 0 && saved != Some(local.port())) {
        folder
            .write_optional(PORT, &format!("{}\n", local.port()), "the next start may use another port")
            .map_err(|reason| format!("failed to save the port in {}: {reason}", folder.path().display()))?;
    }
    Ok(link)
}

/// The operator's message for a port that cannot be bound.
#[must_use]
pub fn not_bound(wanted: SocketAddr, reason: &std::io::Error) -> String {
    let remedy = match reason.kind() {
        ErrorKind::PermissionDenied => {
            "a port below 1024 needs the capability CAP_NET_BIND_SERVICE, which the systemd units grant. Run the node \
             as a service"
        }
        ErrorKind::AddrNotAvailable => "give this machine that address",
        _ => "stop the process that uses it",
    };
    format!("failed to listen on {wanted} (UDP): {reason}; {remedy}, or set another ZIPNET_LISTEN")
}

/// The operator's message for a TCP port that cannot be bound.
#[must_use]
pub fn tcp_not_bound(address: SocketAddr, reason: &std::io::Error) -> String {
    format!(
        "failed to listen on {address} (TCP): {reason}; members without UDP cannot reach this node, which keeps \
         trying. Free that port, or set ZIPNET_TCP=false"
    )
}

/// Resolves `host:port` to its first socket address.
///
/// # Errors
/// A message for the operator if the name does not resolve.
pub fn resolve(address: &Address) -> Result<SocketAddr, String> {
    let found =
        address.0.to_socket_addrs().map_err(|reason| format!("failed to resolve {address}: {reason}"))?;
    found.into_iter().next().ok_or_else(|| format!("failed to resolve {address}: the name has no address"))
}

/// Writes `peer@address` to [`OWN`], where operators and other nodes on this machine can find it.
///
/// # Errors
/// If the file cannot be written. A full disk only causes a [warning](StateFolder::take_warnings).
pub fn leave_note(folder: &StateFolder, peer: PeerId, address: &Address) -> std::io::Result<()> {
    let consequence = "other programs on this machine may not find this node's address";
    folder.write_optional(OWN, &format!("{peer}@{address}\n"), consequence)
}

/// Finds an address for each configured bootstrap peer.
///
/// A bare peer id is looked up in the saved address book, then in the sibling state folders.
///
/// # Errors
/// If a bare peer id is not found. The message shows how to add its address.
pub fn bootstrap(folder: &StateFolder, asked: &[PeerAddress]) -> Result<Vec<PeerAddress>, String> {
    bootstrap_from(folder.path(), asked)
}

/// Like [`bootstrap`], for a folder that this process has not locked and that need not exist.
///
/// # Errors
/// As [`bootstrap`].
pub fn bootstrap_from(folder: &Path, asked: &[PeerAddress]) -> Result<Vec<PeerAddress>, String> {
    bootstrap_with(Some(folder), asked)
}

pub(crate) fn bootstrap_with(
    folder: Option<&Path>,
    asked: &[PeerAddress],
) -> Result<Vec<PeerAddress>, String> {
    let saved = folder.and_then(|folder| std::fs::read_to_string(folder.join(remembered::FILE)).ok());
    let saved = saved.map(|text| remembered::peers(&text)).unwrap_or_default();
    let mut all = Vec::new();
    for PeerAddress { peer, address } in asked {
        let found =
            address.clone().or_else(|| saved.get(peer).cloned()).or_else(|| sibling_address(folder?, peer));
        let Some(address) = found else {
            let searched = folder
                .map(|folder| format!(", and found no state folder for it next to {}", folder.display()));
            return Err(format!(
                "ZIPNET_BOOTSTRAP={peer} needs an address: this node has never connected to that peer{}; write \
                 {}…@host:port, as that node prints it after peer= at startup",
                searched.unwrap_or_default(),
                peer.short()
            ));
        };
        all.push(PeerAddress { peer: *peer, address: Some(address) });
    }
    Ok(all)
}

/// Looks up a peer's address in the sibling state folders.
fn sibling_address(folder: &Path, wanted: &PeerId) -> Option<Address> {
    let siblings = std::fs::read_dir(folder.parent()?).ok()?;
    let notes = siblings.filter_map(Result::ok).map(|sibling| sibling.path().join(OWN));
    let notes = notes.filter_map(|note| std::fs::read_to_string(note).ok());
    notes
        .filter_map(|note| remembered::entry(&note))
        .find(|(peer, _)| peer == wanted)
        .map(|(_, address)| address)
}

/// The variables of this process that locate the default state folders.
#[must_use]
pub fn homes() -> BTreeMap<String, String> {
    let names = ["HOME", "XDG_STATE_HOME"].into_iter();
    names.filter_map(|name| Some((name.to_owned(), std::env::var(name).ok()?))).collect()
}

/// The default state folder: `<instance folder>/<short peer id>`.
///
/// # Errors
/// If neither `XDG_STATE_HOME` nor `HOME` is set. The message names the variable to set.
pub fn default_folder(
    environment: &BTreeMap<String, String>,
    instance: &str,
    peer: PeerId,
) -> Result<PathBuf, String> {
    Ok(instance_folder(environment, instance)?.join(peer.short()))
}

/// The parent of an instance's default state folders, under the user's XDG state directory.
///
/// # Errors
/// If neither `XDG_STATE_HOME` nor `HOME` is set. The message names the variable to set.
pub fn instance_folder(environment: &BTreeMap<String, String>, instance: &str) -> Result<PathBuf, String> {
    let set = |name: &str| environment.get(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let home = || set("HOME").map(|home| home.join(".local/state"));
    let base = set("XDG_STATE_HOME").or_else(home);
    let base =
        base.ok_or("ZIPNET_STATE_DIR is not set, and no default is available from HOME or XDG_STATE_HOME")?;
    Ok(base.join("zipnet").join(file_name(instance)))
}

/// Longer names are truncated and hashed, because file names are limited to 255 bytes.
const NAME_BYTES_MAX: usize = 200;

/// Percent-encodes an instance name as a file name. Distinct names stay distinct.
fn file_name(instance: &str) -> String {
    let mut name = String::new();
    for (place, byte) in instance.bytes().enumerate() {
        if byte.is_ascii_alphanumeric() || b"_-".contains(&byte) || byte == b'.' && place > 0 {
            name.push(char::from(byte));
        } else {
            name.push_str(&format!("%{byte:02X}"));
        }
    }
    if name.len() > NAME_BYTES_MAX {
        let digest = UniqueId::from_text(instance);
        name.truncate(NAME_BYTES_MAX / 2);
        // `%%` never occurs in an untruncated name, so the two forms cannot collide.
        name.push_str(&format!("%%{digest}"));
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8) -> PeerId {
        PeerId([number; 32])
    }

    fn asked(number: u8, address: Option<&str>) -> PeerAddress {
        PeerAddress { peer: peer(number), address: address.map(|address| Address(address.to_owned())) }
    }

    #[test]
    fn bare_peers_are_found_in_the_book_and_beside_or_refused_with_what_to_write() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = StateFolder::open(&scratch.path().join("me")).unwrap();
        let refused = bootstrap(&folder, &[asked(2, None)]).expect_err("the peer is unknown");
        assert!(refused.contains("write 0202020202…@host:port"), "{refused}");

        let other = StateFolder::open(&scratch.path().join("other")).unwrap();
        leave_note(&other, peer(2), &Address("127.0.0.1:7".to_owned())).unwrap();
        let found = bootstrap(&folder, &[asked(2, None)]).unwrap();
        assert_eq!(found, [asked(2, Some("127.0.0.1:7"))]);

        folder.write(remembered::FILE, &format!("rubbish\n{}@b:2\n{}@c:3\n", peer(2), peer(3))).unwrap();
        let found = bootstrap(&folder, &[asked(2, None)]).unwrap();
        assert_eq!(found, [asked(2, Some("b:2"))], "the book goes first");
        let found = bootstrap(&folder, &[asked(2, Some("d:4"))]).unwrap();
        assert_eq!(found, [asked(2, Some("d:4"))], "what was written wins");
    }

    #[test]
    fn state_lies_where_users_keep_state() {
        let env = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let folder = default_folder(&env(&[("HOME", "/home/a")]), "acme.mainnet", peer(1)).unwrap();
        assert_eq!(folder, Path::new("/home/a/.local/state/zipnet/acme.mainnet/0101010101"));
        let folder =
            default_folder(&env(&[("HOME", "/h"), ("XDG_STATE_HOME", "/s")]), "../a b", peer(1)).unwrap();
        assert_eq!(folder, Path::new("/s/zipnet/%2E.%2Fa%20b/0101010101"));
        assert!(default_folder(&env(&[]), "a", peer(1)).expect_err("no home").contains("ZIPNET_STATE_DIR"));
    }

    #[test]
    fn names_that_differ_have_folders_that_differ() {
        let long = "\u{e9}".repeat(100);
        let names = [
            "acme:prod",
            "acme/prod",
            "acme_prod",
            "acme.prod",
            ".acme.prod",
            "..acme.prod",
            "acme%3Aprod",
            "acme prod",
            "Acme.prod",
            "caf\u{e9}",
            "cafe\u{301}",
            ".",
            "..",
            "%2E",
            &long,
            &long.replacen('\u{e9}', "e", 1),
            &(long.clone() + "x"),
        ];
        let folders: std::collections::BTreeSet<_> = names.iter().map(|name| file_name(name)).collect();
        assert_eq!(folders.len(), names.len(), "{folders:?}");
        for folder in &folders {
            assert!(folder.len() <= 255 && !folder.starts_with('.') && !folder.contains('/'), "{folder}");
        }
    }

    #[test]
    fn the_port_that_the_system_chose_is_used_again() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = StateFolder::open(scratch.path()).unwrap();
        let identity = Identity::from_secret(&zipnet_core::crypto::key::NodeSecret::from_bytes([0x11; 32]));
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _entered = runtime.enter();
        // This process has a loopback address of its own, because process ids have at most 22 bits.
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        let host = std::net::Ipv4Addr::new(127, 64 | high, middle, low);
        let any = Address(format!("{host}:0"));
        let limits = Limits { vector_bytes: 1024 };
        let chosen = listen(&identity, &folder, &any, None, limits).unwrap();
        let port = chosen.local_address().unwrap().port();
        assert_eq!(folder.read(PORT).unwrap(), Some(format!("{port}\n")));

        // Another socket could get that port once it is released. The system hands out none below 32768.
        let port = (5_000..32_768).find(|port| std::net::UdpSocket::bind((host, *port)).is_ok()).unwrap();
        folder.write(PORT, &format!("{port}\n")).unwrap();
        let again = listen(&identity, &folder, &any, None, limits).unwrap();
        let second = again.local_address().unwrap();
        assert_eq!(second.port(), port);
        let taken = Address(second.to_string());
        let refused = listen(&identity, &folder, &taken, None, limits).expect_err("in use");
        assert!(refused.contains("stop the process that uses it, or set another ZIPNET_LISTEN"), "{refused}");
        assert!(resolve(&Address("no.such.host.invalid:1".to_owned())).is_err());
    }
}
