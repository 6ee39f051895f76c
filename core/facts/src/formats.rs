//! The version of every format that zipnet sends or stores, as `build-info` prints them.
//!
//! `docs/reference/compatibility.md` says how to change one. A format that writes its version into its bytes has that
//! constant next to its codec, with an assertion that ties it to this table.

use zipnet_core::archive;
use zipnet_core::committee::MACHINE_VERSION;
use zipnet_core::wire::WIRE_VERSION;

/// A format and its version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format<'a> {
    /// Its key in `build-info`. Never changes.
    pub name: &'a str,
    /// The version that this build writes.
    pub version: u32,
    /// The oldest version that this build reads, directly or by migrating it.
    pub oldest: u32,
}

impl Format<'static> {
    const fn new(name: &'static str, version: u32) -> Self {
        Self { name, version, oldest: version }
    }

    const fn reads_from(self, oldest: u32) -> Self {
        Self { oldest, ..self }
    }

    /// Whether the first line of a file, like `zipnet trace 1`, ends with this version.
    #[must_use]
    pub const fn is_named_by(self, line: &[u8]) -> bool {
        matches!(line.trim_ascii_end(), [.., b' ', digit] if *digit as u32 == b'0' as u32 + self.version)
    }
}

/// The protocol between two nodes as a whole, which the ALPN id of a link names. In version 3, a first header says
/// which time it covers.
pub const LINK: Format<'static> = Format::new("link", 3);
/// Hellos and other frames about a connection.
pub const FRAME: Format<'static> = Format::new("frame", 1);
/// Gossip datagrams.
pub const GOSSIP: Format<'static> = Format::new("gossip", 1);
/// Protocol messages and commands.
pub const WIRE: Format<'static> = Format::new("wire", WIRE_VERSION as u32);
/// The rules and snapshots of the committee's state machine.
pub const MACHINE: Format<'static> = Format::new("machine", MACHINE_VERSION);
/// Raft messages and stored Raft values.
pub const CONSENSUS: Format<'static> = Format::new("consensus", 1);
/// State folders. Version 1 is that of release d345382.
pub const STATE: Format<'static> = Format::new("state", 2).reads_from(1);
/// How a text secret becomes a key: BLAKE3 in version 1, Argon2id in version 2.
pub const SECRETS: Format<'static> = Format::new("secrets", 2).reads_from(1);
/// Files of `zipnet backup`.
pub const BACKUP: Format<'static> = Format::new("backup", 1);
/// Audit logs.
pub const AUDIT_LOG: Format<'static> = Format::new("audit_log", 1);
/// Log lines as JSON.
pub const LOG_LINES: Format<'static> = Format::new("log_lines", 1);
/// Files of `zipnet tail --receipts`.
pub const RECEIPT: Format<'static> = Format::new("receipt", 1);
/// Files of `zipnet tail --evidence`.
pub const EVIDENCE: Format<'static> = Format::new("evidence", 1);
/// TDX release manifests. One without `rtmr0` and `grace_until` is still written as version 1.
pub const MANIFEST: Format<'static> = Format::new("manifest", 2).reads_from(1);
/// Instance descriptors. Each is written in the oldest version that can hold it.
pub const DESCRIPTOR: Format<'static> = Format::new("descriptor", 4).reads_from(1);
/// Operator statements: in their own files, in descriptors and in state folders.
pub const STATEMENT: Format<'static> = Format::new("statement", 1);
/// Files of `zipnet descriptor history`.
pub const HISTORY: Format<'static> = Format::new("history", 1);
/// `deployment.toml`, and the requests of `zipnet deployment`.
pub const DEPLOYMENT: Format<'static> = Format::new("deployment", 3).reads_from(1);
/// The folders of `zipnet deployment`. Version 1 has no file with its version.
pub const DEPLOYMENT_FOLDER: Format<'static> = Format::new("deployment_folder", 2).reads_from(1);
/// The folders of `zipnet join`. Version 1 has no file with its version.
pub const MEMBER_FOLDER: Format<'static> = Format::new("member_folder", 2).reads_from(1);
/// The index and the record files of `zipnet archive`.
pub const ARCHIVE: Format<'static> = Format::new("archive", archive::VERSION);
const _: () = assert!(ARCHIVE.is_named_by(archive::HEADER.as_bytes()));
/// The messages that `zipnet join` keeps.
pub const CONVERSATION: Format<'static> = Format::new("conversation", 2).reads_from(1);
/// The description that a node offers to its peers. Version 2 also has members' names, which only servers get.
pub const OFFER: Format<'static> = Format::new("offer", 2).reads_from(1);
/// Scenario files. Version 1 simulates an open instance by default, and version 2 a deployment.
pub const SCENARIO: Format<'static> = Format::new("scenario", 2).reads_from(1);
/// Traces of simulated runs. Version 1 has Rust debug text in place of typed effects.
pub const TRACE: Format<'static> = Format::new("trace", 2).reads_from(1);
/// Result lines of `zipnet-sim run --format json`.
pub const RESULTS: Format<'static> = Format::new("results", 1);
/// Files of `zipnet-sim run --save-baseline`. They do not contain their version; entries have a title from
/// version 2 on, and the nodes' activity from version 3 on.
pub const BASELINE: Format<'static> = Format::new("baseline", 3).reads_from(1);

/// What nodes send to each other. Two nodes can talk only if all of these are equal.
pub const NETWORK: &[Format<'static>] = &[LINK, FRAME, GOSSIP, WIRE, MACHINE, CONSENSUS];
/// What nodes and their tools store.
pub const STORED: &[Format<'static>] = &[
    STATE,
    SECRETS,
    BACKUP,
    AUDIT_LOG,
    LOG_LINES,
    RECEIPT,
    EVIDENCE,
    MANIFEST,
    DESCRIPTOR,
    STATEMENT,
    ARCHIVE,
    HISTORY,
    DEPLOYMENT,
    DEPLOYMENT_FOLDER,
    MEMBER_FOLDER,
    CONVERSATION,
    OFFER,
];
/// What only the simulator stores.
pub const SIMULATOR: &[Format<'static>] = &[SCENARIO, TRACE, RESULTS, BASELINE];

impl core::fmt::Display for Format<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{:<19}{}", self.name, self.version)?;
        if self.oldest < self.version {
            write!(f, " (reads {} and later)", self.oldest)?;
        }
        Ok(())
    }
}
