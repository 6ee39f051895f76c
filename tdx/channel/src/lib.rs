//! The control channel between a TDX guest and its host: HTTP/2 over one virtio serial port.
//!
//! The guest's init process is the server ([`guest`]), and `zipnet-tdx image boot` is the client ([`host`]). The host is
//! untrusted, so every limit is enforced in the guest.
//!
//! | request | effect |
//! |---|---|
//! | `PUT`, `DELETE /files/NAME` | changes a host file; after `/start`, only one that [`is_reloaded`] |
//! | `POST /start`, `/stop`, `/power-off` | starts the node, stops it gracefully, and ends the guest |
//! | `GET /exit` | waits for the node's exit code |
//! | `GET /quote` | takes a quote with zeros as report data, which shows the registers but binds no key |
//! | `GET /audit`, `/audit/NAME/OFFSET`, `DELETE /audit/NAME` | lists, reads and removes audit logs |
//! | `/node/PATH` | goes to the node's admin socket, unless it would override a measured setting |

#![forbid(unsafe_code)]

pub mod guest;
pub mod host;

/// The name of the virtio serial port.
pub const PORT: &str = "org.zipnet.control";

/// The host file with the release manifest.
pub const MANIFEST: &str = "release-manifest.json";
/// The host folder with collateral.
pub const COLLATERAL: &str = "collateral";

/// The size limit of a host file.
pub const FILE_BYTES_MAX: usize = 16 << 20;

/// The guest sends this first. Its kernel discards anything that arrives before the port is open.
const GREETING: &[u8] = b"zipnet control 1\n";

/// Whether the host may replace this file while the node runs. These files are signed, and the node verifies them.
#[must_use]
pub fn is_reloaded(name: &str) -> bool {
    match name.split_once('/') {
        None => name == MANIFEST,
        Some((folder, file)) => folder == COLLATERAL && is_file_name(file) && file.ends_with(".json"),
    }
}

/// Whether this names an entry of a folder, rather than a path that could lead out of it.
fn is_file_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && !name.contains(['/', '\0'])
}

/// Whether this is the name of an audit log. Both sides check it, because both use it in a path.
fn is_audit_log(name: &str) -> bool {
    name.strip_suffix(".audit")
        .is_some_and(|stem| stem.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-'))
}
