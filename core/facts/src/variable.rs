//! The table of a node's settings. Configuration, flags, scenarios and the manual all take from it each variable's
//! name, the roles that read it, its type, its default and its [`Policy`].

#![expect(
    rustdoc::bare_urls,
    reason = "the help texts double as documentation, and show URLs as users type them"
)]

mod policy;
mod weaker;

use alloc::string::{String, ToString};

use zipnet_core::types::id::Role;
use zipnet_core::wire::SERVERS_MAX;
use zipnet_core::wire::registry::CLIENTS_MAX;

pub use self::policy::{Origin, Policy, Recommended, Reload, Scope, Weakens, recommended_floor};
pub use self::weaker::GroupSize;
use crate::deployment;

/// The type of a variable's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holds {
    /// A name: text without spaces.
    Name,
    /// A message to broadcast. It must never appear next to its sender's identity.
    Message,
    /// A value that must stay confidential.
    Secret,
    /// The path of a file that holds a secret.
    SecretFile,
    /// The path of a file.
    File,
    /// The path of a folder.
    Folder,
    /// A public key: 64 hexadecimal digits.
    Key,
    /// A node: its peer id, or the value that it prints after `peer=`.
    Peer,
    /// Nodes, separated by commas.
    Peers,
    /// A host and a port.
    Address,
    /// A duration, like `500ms`.
    Time,
    /// A whole number from 1.
    Count {
        /// The largest allowed value.
        most: u32,
    },
    /// A number of rounds from 0 to [`SEND_DELAY_MOST`].
    Rounds,
    /// A whole number from 0, or a share below `100%`.
    NumberOrShare,
    /// `true` or `false`.
    Flag,
    /// `human` or `json`.
    Format,
    /// `tdx` or `none`.
    Platform,
    /// `standard` or `legacy`.
    Derivation,
    /// Which lines are printed, in the syntax of `RUST_LOG`.
    Filter,
    /// `slots` or `coded`.
    Layout,
    /// A size among the round parameters. Its range depends on the other sizes.
    Size,
}

impl Holds {
    /// Whether the value must never be printed.
    #[must_use]
    pub const fn is_confidential(self) -> bool {
        matches!(self, Self::Secret | Self::Message)
    }

    /// The placeholder for the value in help texts.
    #[must_use]
    pub const fn placeholder(self) -> &'static str {
        match self {
            Self::Name => "NAME",
            Self::Message | Self::Secret => "TEXT",
            Self::SecretFile | Self::File => "FILE",
            Self::Folder => "FOLDER",
            Self::Key => "HEX",
            Self::Peer => "PEER",
            Self::Peers => "PEER,…",
            Self::Address => "ADDRESS",
            Self::Time => "TIME",
            Self::Count { .. } | Self::Size => "N",
            Self::Rounds => "ROUNDS",
            Self::NumberOrShare => "N|N%",
            Self::Flag => "true|false",
            Self::Format => "human|json",
            Self::Platform => "tdx|none",
            Self::Derivation => "standard|legacy",
            Self::Filter => "FILTER",
            Self::Layout => "slots|coded",
        }
    }
}

/// What applies if a variable is not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unset {
    /// The node refuses to start, or generates the value itself.
    Required,
    /// There is no default.
    Nothing,
    /// The default is this literal value.
    Value(&'static str),
    /// The default is not a literal value, and this text describes it.
    Words(&'static str),
}

/// A setting of a node, named after its environment variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Variable {
    /// The name, which starts with `ZIPNET_` except for `RUST_LOG`.
    pub name: &'static str,
    /// The roles that read it.
    pub roles: &'static [Role],
    /// The type of its value.
    pub holds: Holds,
    /// What applies if it is not set.
    pub unset: Unset,
    /// Its description in help texts.
    pub help: &'static str,
}

impl Variable {
    /// The variable with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        VARIABLES.iter().find(|variable| variable.name == name)
    }

    /// The default value or its description, if there is a default.
    #[must_use]
    pub const fn default(&self) -> Option<&'static str> {
        match self.unset {
            Unset::Required | Unset::Nothing => None,
            Unset::Value(default) | Unset::Words(default) => Some(default),
        }
    }

    /// How deployments treat it.
    #[must_use]
    pub fn policy(&self) -> Policy {
        Policy::of(self.name)
    }

    /// The number or duration that a new deployment with this many listed clients sets, if it sets one.
    #[must_use]
    pub fn recommended(&self, listed: u32) -> Option<String> {
        match self.policy().recommended {
            Recommended::Default | Recommended::Generated | Recommended::Coded => None,
            Recommended::Fixed(value) => Some(value.to_string()),
            Recommended::Floor => {
                let max_absent = Policy::of(MAX_ABSENT).recommended.fixed()?.parse().ok()?;
                Some(recommended_floor(listed, max_absent).to_string())
            }
        }
    }
}

/// Defines the table of variables, and a constant for each name. The brackets hold the fields of its [`Policy`].
/// Lifts the rules that protect authors and readers, if it is `true`. It is no setting, so no configuration file can
/// have it.
pub const TEST_SWITCH: &str = "DANGER_ZIPNET_TEST";

macro_rules! variables {
    ($(
        $constant:ident = $name:literal, $roles:expr, $holds:expr, $unset:expr, $help:literal,
        [$recommended:ident $(($value:expr))?, $scope:ident, $weakens:ident, $reload:ident, $origin:ident]
        $($mark:ident)*;
    )+) => {
        $(#[doc = $help] pub const $constant: &str = $name;)+

        /// Every variable, in the order of help texts.
        pub const VARIABLES: &[Variable] =
            &[$(Variable { name: $name, roles: $roles, holds: $holds, unset: $unset, help: $help },)+];

        impl Policy {
            /// The policy of the variable with this name. One that no node reads is local.
            #[must_use]
            pub fn of(name: &str) -> Self {
                match name {
                    $($name => Self::new(
                        Recommended::$recommended $(($value))?,
                        Scope::$scope,
                        Weakens::$weakens,
                        Reload::$reload,
                        Origin::$origin,
                    )$(.$mark())*,)+
                    _ => Self::new(Recommended::Default, Scope::Local, Weakens::Never, Reload::Restart, Origin::Node),
                }
            }
        }
    };
}

const ALL: &[Role] = &Role::ALL;
const SERVER: &[Role] = &[Role::Server];
const AGGREGATOR_ONLY: &[Role] = &[Role::Aggregator];
const CLIENT: &[Role] = &[Role::Client];
const DIALLED: &[Role] = &[Role::Server, Role::Aggregator];

/// A number of servers.
#[expect(clippy::cast_possible_truncation, reason = "a few hundred")]
const SERVER_COUNT: Holds = Holds::Count { most: SERVERS_MAX as u32 };
/// The highest configurable limit on unregistered peers, which leaves room for registered clients.
pub const STRANGERS_MOST: u32 = 12_288;
/// The longest mean delay of a message, in rounds.
pub const SEND_DELAY_MOST: u32 = 1_000;

variables! {
    INSTANCE = "ZIPNET_INSTANCE", ALL, Holds::Name, Unset::Required,
        "Name of the instance, such as acme.mixer.mainnet; must be the same on all of its nodes",
        [Generated, Shared, Never, Restart, Descriptor];
    DESCRIPTOR = "ZIPNET_DESCRIPTOR", ALL, Holds::File, Unset::Nothing,
        "Instance descriptor. It gives a client its instance, peers, pins and floors, and a server its \
         floors; servers and aggregators serve its operators' statements",
        [Generated, Own, Dropping, Restart, Node];
    UNIVERSE = "ZIPNET_UNIVERSE", ALL, Holds::Name, Unset::Value("mosaik.universe"),
        "Network namespace; change it only to isolate a federation from all others",
        [Default, Shared, Never, Restart, Descriptor];
    SECRET = "ZIPNET_SECRET", ALL, Holds::Secret, Unset::Required,
        "Secret from which this node's identity is derived. Other users of this machine can see flags, so \
         prefer a file",
        [Generated, Own, Never, Restart, Node];
    SECRET_FILE = "ZIPNET_SECRET_FILE", ALL, Holds::SecretFile, Unset::Required,
        "File that contains this node's secret",
        [Generated, Own, Never, Restart, Node];
    COMMITTEE_SECRET = "ZIPNET_COMMITTEE_SECRET", SERVER, Holds::Secret, Unset::Required,
        "Secret shared by all servers of the instance. Other users of this machine can see flags, so \
         prefer a file",
        [Generated, Shared, Never, Restart, Node];
    COMMITTEE_SECRET_FILE = "ZIPNET_COMMITTEE_SECRET_FILE", SERVER, Holds::SecretFile, Unset::Required,
        "File that contains the committee secret",
        [Generated, Shared, Never, Restart, Node];
    SECRET_DERIVATION = "ZIPNET_SECRET_DERIVATION", ALL, Holds::Derivation, Unset::Words("as recorded in the state folder"),
        "How the key is derived from a text secret; legacy keeps an identity created by release d345382",
        [Default, Own, Never, Restart, Node];
    COMMITTEE_SECRET_DERIVATION = "ZIPNET_COMMITTEE_SECRET_DERIVATION", SERVER, Holds::Derivation,
        Unset::Words("as recorded in the state folder"),
        "How the key is derived from a text committee secret; legacy joins a committee created by release \
         d345382",
        [Default, Shared, Never, Restart, Node];
    // A server without bootstrap peers starts a second log if it loses its disk.
    BOOTSTRAP = "ZIPNET_BOOTSTRAP", ALL, Holds::Peers, Unset::Nothing,
        "Nodes to contact first, each given as the peer= value that it prints at startup",
        [Generated, Own, DroppingOnServer, NextStart, Membership];
    LISTEN = "ZIPNET_LISTEN", ALL, Holds::Address, Unset::Value("[::]:0"),
        "Address to listen on for UDP and TCP, by default on IPv4 and IPv6. With port 0, the system picks a port and \
         the node reuses it after a restart",
        [Generated, Own, Never, Restart, Node];
    ADVERTISE = "ZIPNET_ADVERTISE", ALL, Holds::Address, Unset::Words("derived"),
        "Address at which other nodes reach this node, if it differs from the listen address",
        [Generated, Own, Never, Restart, Node];
    TCP = "ZIPNET_TCP", ALL, Holds::Flag, Unset::Value("true"),
        "Whether servers, aggregators and relays also listen on TCP, and clients use that when UDP fails",
        [Default, Local, Never, Restart, Node];
    // It counts as a secret, because it may have a password.
    PROXY = "ZIPNET_PROXY", CLIENT, Holds::Secret, Unset::Nothing,
        "Connect only through this proxy, such as socks5://127.0.0.1:9050 for Tor or http://proxy.example:3128, \
         or directly with `none`. A flag cannot have a password",
        [Default, Own, Dropping, Restart, Node];
    STATE_DIR = "ZIPNET_STATE_DIR", ALL, Holds::Folder, Unset::Words("per user, instance and peer"),
        "State folder of this node",
        [Generated, Own, Never, Restart, Node];
    AUDIT_LOG = "ZIPNET_AUDIT_LOG", DIALLED, Holds::Folder, Unset::Nothing,
        "Folder for the audit logs that zipnet audit reads; if unset, none are written",
        [Default, Local, Never, Restart, Node];
    MIN_PARTICIPANTS = "ZIPNET_MIN_PARTICIPANTS", &[Role::Server, Role::Client], Holds::Count { most: CLIENTS_MAX },
        Unset::Value("1"),
        "Minimum number of participants in a round that a server joins or a client publishes in; below 2 \
         there is no anonymity",
        [Floor, Equal, Lowering, Restart, Descriptor];
    // With 100 independent clients that are each online 90 % of the time, fewer than 1 in 1,000 rounds lacks over 20 %.
    MAX_ABSENT = "ZIPNET_MAX_ABSENT", SERVER, Holds::NumberOrShare, Unset::Words("no limit"),
        "How many of the allowed clients a round may lack, as a number or a share like 20%; the participant \
         floor then follows that list",
        [Fixed("20%"), Shared, Raising, Value, Description];
    MIN_SERVERS = "ZIPNET_MIN_SERVERS", &[Role::Server, Role::Client], SERVER_COUNT, Unset::Words("server: all running ones; client: its pins"),
        "Minimum number of servers in a round",
        [Default, Shared, Lowering, Restart, Descriptor] per_role;
    AGGREGATOR = "ZIPNET_AGGREGATOR", SERVER, Holds::Peers, Unset::Words("the first one seen"),
        "The aggregator that this server approves and signs rounds for, then its standbys",
        [Generated, Shared, Dropping, Restart, Membership];
    SERVERS = "ZIPNET_SERVERS", &[Role::Aggregator, Role::Client], Holds::Peers, Unset::Nothing,
        "On a client: servers that must be in every roster (pins). On the aggregator: servers that it trusts",
        [Default, Shared, Dropping, Restart, Descriptor] per_role;
    RELAYS = "ZIPNET_RELAYS", &[Role::Aggregator, Role::Client], Holds::Peers, Unset::Nothing,
        "On the aggregator: relays that may collect envelopes for it. On a client: relays to use, with \
         their addresses",
        [Generated, Shared, Never, Restart, Membership] per_role for_publishing;
    RELAY_OF = "ZIPNET_RELAY_OF", AGGREGATOR_ONLY, Holds::Peers, Unset::Nothing,
        "Run as a relay of this aggregator and its standbys, given with their addresses",
        [Generated, Shared, Never, Restart, Membership];
    ALLOWED_SERVERS = "ZIPNET_ALLOWED_SERVERS", SERVER, Holds::Peers,
        Unset::Words("any server with the committee secret"),
        "Peer ids of the servers that may join this committee, or a path like ./FILE with one per line; reloaded \
         when that file or the --config file changes",
        [Generated, Shared, Dropping, ContentOrValue, Membership];
    ALLOWED_CLIENTS = "ZIPNET_ALLOWED_CLIENTS", DIALLED, Holds::File, Unset::Words("any client"),
        "File with the peer ids of the clients that may take part, one per line; reloaded when it changes. \
         An id after #zipnet:pending does not count toward a server's floor",
        [Generated, Shared, Dropping, Content, Membership];
    LAYOUT = "ZIPNET_LAYOUT", ALL, Holds::Layout, Unset::Value("slots"),
        "How messages share a round: random slots, or a code without collisions. Like the sizes, it must be \
         the same on all nodes",
        [Coded, Shared, Never, Restart, Descriptor];
    NUM_SLOTS = "ZIPNET_NUM_SLOTS", ALL, Holds::Size, Unset::Value("64"),
        "Slot layout: number of slots in a round",
        [Default, Shared, Never, Restart, Descriptor];
    SLOT_BYTES = "ZIPNET_SLOT_BYTES", ALL, Holds::Size, Unset::Value("256"),
        "Slot layout: bytes in a slot, including its tag",
        [Default, Shared, Never, Restart, Descriptor];
    TAG_LEN = "ZIPNET_TAG_LEN", ALL, Holds::Size, Unset::Value("16"),
        "Slot layout: bytes in the tag that detects collisions",
        [Default, Shared, Never, Restart, Descriptor];
    ROW_BYTES = "ZIPNET_ROW_BYTES", ALL, Holds::Size, Unset::Value("32"),
        "Coded layout: bytes in each of a round's 480 rows, at most 128",
        [Coded, Shared, Never, Restart, Descriptor];
    MAX_MESSAGE_BYTES = "ZIPNET_MAX_MESSAGE_BYTES", ALL, Holds::Size, Unset::Value("1024"),
        "Coded layout: length of the longest message",
        [Default, Shared, Never, Restart, Descriptor];
    ROUND_PERIOD = "ZIPNET_ROUND_PERIOD", SERVER, Holds::Time, Unset::Value("3s"),
        "Interval between rounds",
        [Fixed(deployment::ROUND_PERIOD), Shared, Never, Restart, Description];
    ROUND_DEADLINE = "ZIPNET_ROUND_DEADLINE", SERVER, Holds::Time, Unset::Value("15s"),
        "Time after which an unfinished round is abandoned",
        [Default, Shared, Never, Restart, Node];
    // 15 minutes is the shortest round figure at which key changes cost every role under 5 % of its CPU time, with 1,000
    // clients. See `docs/reference/performance.md`.
    KEY_LIFETIME = "ZIPNET_KEY_LIFETIME", &[Role::Server, Role::Client], Holds::Time, Unset::Value("24h"),
        "Age at which a round key is replaced, from 2m to 24h; a stolen key opens the rounds of that time",
        [Fixed("15m"), Shared, Raising, Restart, Description];
    FOLD_DEADLINE = "ZIPNET_FOLD_DEADLINE", AGGREGATOR_ONLY, Holds::Time,
        Unset::Words("2/3 of the round period, from 2s to 6s"),
        "How long the aggregator collects envelopes in each round",
        [Default, Shared, Never, Restart, Node];
    HISTORY_DAYS = "ZIPNET_HISTORY_DAYS", AGGREGATOR_ONLY, Holds::Count { most: 3_650 }, Unset::Nothing,
        "For how many days the aggregator keeps records and serves them to readers; if unset, it keeps no history",
        [Fixed("7"), Local, Never, Restart, Node];
    ANNOUNCE_INTERVAL = "ZIPNET_ANNOUNCE_INTERVAL", ALL, Holds::Time, Unset::Value("15s"),
        "Interval at which the node announces itself (the gossip cycle)",
        [Default, Shared, Never, Restart, Node];
    MESSAGE = "ZIPNET_MESSAGE", CLIENT, Holds::Message, Unset::Nothing,
        "Message to publish; if unset, the client sends cover traffic in every round",
        [Default, Own, Enabling, Restart, Node] for_publishing;
    CADENCE = "ZIPNET_CADENCE", CLIENT, Holds::Count { most: u32::MAX }, Unset::Value("1"),
        "Publish in every N-th period",
        [Default, Equal, Raising, Restart, Node] for_publishing;
    SEND_DELAY = "ZIPNET_SEND_DELAY", CLIENT, Holds::Rounds, Unset::Value("0"),
        "Mean number of rounds that a message waits at random, at most 1000; give all clients the same value",
        [Fixed(deployment::SEND_DELAY), Equal, Lowering, Restart, Description] for_publishing;
    STRANGERS_MAX = "ZIPNET_STRANGERS_MAX", DIALLED, Holds::Count { most: STRANGERS_MOST }, Unset::Value("4096"),
        "Maximum number of connections from unregistered peers",
        [Default, Shared, Never, Restart, Node];
    METRICS = "ZIPNET_METRICS", ALL, Holds::Address, Unset::Words("off"),
        "Address on which to serve metrics, readiness and status over HTTP",
        [Generated, Own, Never, Restart, Node];
    FORMAT = "ZIPNET_FORMAT", ALL, Holds::Format, Unset::Value("human"),
        "Log format",
        [Default, Local, Never, Restart, Node];
    FIRST_VOTERS = "ZIPNET_FIRST_VOTERS", SERVER, SERVER_COUNT, Unset::Value("3"),
        "Number of voting servers required before the first round of a new log",
        [Default, Shared, Never, Restart, Node];
    FOUNDER = "ZIPNET_FOUNDER", SERVER, Holds::Flag, Unset::Value("false"),
        "Start the first log, once all other servers are linked and none has one",
        [Generated, Own, Never, NextStart, Node];
    NEW_LOG = "ZIPNET_NEW_LOG", SERVER, Holds::Flag, Unset::Value("false"),
        "Start a new log: set existing state aside, and do not join any other log",
        [Default, Own, Enabling, Restart, Node];
    ATTESTATION = "ZIPNET_ATTESTATION", ALL, Holds::Platform, Unset::Words("unset"),
        "Kind of attestation evidence that this node presents",
        [Default, Shared, Disabling, Restart, Gating] per_role;
    MANIFEST = "ZIPNET_MANIFEST", ALL, Holds::File, Unset::Nothing,
        "Signed release manifest; servers must prove that they run a release listed in it",
        [Default, Shared, Dropping, Content, Release];
    RELEASE_KEY = "ZIPNET_RELEASE_KEY", ALL, Holds::Key, Unset::Nothing,
        "Public key that must have signed the manifest",
        [Default, Shared, Replacing, Restart, Release];
    COLLATERAL = "ZIPNET_COLLATERAL", ALL, Holds::Folder, Unset::Nothing,
        "Folder with Intel's collateral for verifying evidence: *.json, and early*.json for collateral \
         that is not in force yet",
        [Default, Shared, Never, Content, Release];
    GATED_CLIENTS = "ZIPNET_GATED_CLIENTS", DIALLED, Holds::Flag, Unset::Value("false"),
        "Require attestation from clients as well as servers",
        [Default, Shared, Disabling, Restart, Gating];
    GATED_READERS = "ZIPNET_GATED_READERS", DIALLED, Holds::Flag, Unset::Words("as ZIPNET_GATED_CLIENTS"),
        "Require attestation from readers; false lets them read without it although clients need it",
        [Default, Shared, Disabling, Restart, Node];
    REQUIRE_COUNTERSIGNATURES = "ZIPNET_REQUIRE_COUNTERSIGNATURES", CLIENT, Holds::Flag, Unset::Value("false"),
        "Trust a server's signatures only if its attested boot key countersigns them; needs a manifest",
        [Default, Shared, Disabling, Restart, Descriptor] for_publishing;
    RUST_LOG = "RUST_LOG", ALL, Holds::Filter, Unset::Value("info"),
        "Log filter, such as info,zipnet_node=debug; the variable is RUST_LOG",
        [Default, Local, Never, Restart, Node];
}

#[cfg(test)]
mod tests {
    use std::format;
    use std::vec::Vec;

    use super::*;

    #[test]
    fn documents_say_who_reads_a_variable_and_what_applies_without_it() {
        let page = include_str!("../../../docs/reference/settings.md");
        let page = page.split("\n## In a deployment").next().expect("a split has a first part");
        for variable in VARIABLES {
            let name = format!("`{}`", variable.name);
            let rows = page.lines().filter_map(|line| {
                let cells: Vec<_> = line.strip_prefix("| ")?.split(" | ").collect();
                cells.first()?.split(", ").any(|cell| cell == name).then_some(cells)
            });
            let [row] = &rows.collect::<Vec<_>>()[..] else { panic!("{name} has one row") };
            let roles: Vec<_> = variable.roles.iter().map(|role| role.name()).collect();
            let who = if variable.roles == ALL { "all".into() } else { roles.join(", ") };
            assert_eq!(row[1], who, "{name}");
            let default = row[2].replace('`', "");
            match variable.unset {
                Unset::Required => assert!(default.starts_with("required"), "{name}: {default}"),
                Unset::Nothing => assert_eq!(default, "none", "{name}"),
                Unset::Value(value) | Unset::Words(value) => assert_eq!(default, value, "{name}"),
            }
        }
    }
}
