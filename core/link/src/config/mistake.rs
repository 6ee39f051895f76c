//! Configuration errors and warnings, with their messages.

use core::fmt;
use core::time::Duration;

use zipnet_core::types::id::Role;
use zipnet_facts::duration::Ambiguity;
use zipnet_facts::variable::{ALLOWED_CLIENTS, DESCRIPTOR, Holds, INSTANCE, MESSAGE, SERVERS, TEST_SWITCH};
use zipnet_facts::{VARIABLES, Variable, pasted};

use super::plain::{is_harmless, is_path, is_plain_name, is_plain_value};
use crate::connection::transport::Address;

/// Shorter durations cause a warning.
pub(super) const TIME_USUAL: Duration = Duration::from_millis(50);

/// A setting that works, but that the operator should know about.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Warning {
    /// The node secret is short.
    ShortSecret,
    /// The committee secret is short.
    ShortCommitteeSecret,
    /// `ZIPNET_MIN_PARTICIPANTS` allows rounds with one participant.
    NoAnonymity { min_participants: u32 },
    /// Any aggregator will do.
    AnyAggregator,
    /// An aggregator has no configured server.
    NobodyToBelieve,
    /// A client has no descriptor, so it cannot write.
    NoDescriptor,
    /// A client publishes only in some rounds.
    Cadence { cadence: u32 },
    /// `ZIPNET_METRICS` listens on every interface.
    MetricsOnWildcard { address: Address },
    /// A variable that this role does not read.
    Unused { variable: &'static str, role: Role },
    /// A variable that a reader does not read.
    UnusedByReader { variable: &'static str },
    /// `ZIPNET_FIRST_VOTERS` is below three.
    FewFirstVoters { first_voters: u32 },
    /// A new log is started on request.
    NewLog,
    /// A name or secret that can be written in two ways which look the same.
    NotAscii { variable: &'static str },
    /// A node lists itself as a bootstrap peer.
    OwnBootstrap,
    /// `ZIPNET_ROUND_PERIOD` exceeds `ZIPNET_ROUND_DEADLINE`.
    PeriodAboveDeadline { period: Duration, deadline: Duration },
    /// A duration that is too short for a round trip.
    ShortTime { variable: &'static str, time: Duration },
    /// A floor exceeds the largest possible number.
    FloorTooHigh { variable: &'static str, floor: u32, most: u32 },
    /// A value seems to end with a comment, which is part of it.
    TrailingComment { variable: &'static str },
    /// A list has an empty entry.
    EmptyEntry { variable: &'static str },
    /// A text secret is almost a hexadecimal key.
    DamagedSecret { variable: &'static str },
    /// A server's floor is lower than its descriptor's, which applies instead.
    BelowDescriptor { variable: &'static str, floor: u32 },
    /// A server's attestation settings fall short of what its descriptor requires.
    Unattested,
    /// The descriptor's `parameters` have a field that is not a parameter of its layout.
    MisplacedField { field: String },
}

impl Warning {
    /// Whether it means nothing to a reader.
    #[must_use]
    pub const fn concerns_writing(&self) -> bool {
        matches!(self, Self::Cadence { .. } | Self::NoDescriptor)
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ShortSecret => f.write_str(
                "ZIPNET_SECRET is short: an attacker who guesses it can impersonate this node; use 64 \
                 random hexadecimal digits",
            ),
            Self::ShortCommitteeSecret => f.write_str(
                "ZIPNET_COMMITTEE_SECRET is short: an attacker who guesses it can join the committee; use \
                 64 random hexadecimal digits",
            ),
            Self::NoAnonymity { min_participants } => write!(
                f,
                "ZIPNET_MIN_PARTICIPANTS={min_participants}: clients write only in rounds that require at least 2 participants; set it to at least 2"
            ),
            Self::AnyAggregator => f.write_str(
                "ZIPNET_AGGREGATOR is not set: the first aggregator seen is approved, and it chooses who takes part",
            ),
            Self::NobodyToBelieve => f.write_str(
                "neither ZIPNET_SERVERS nor ZIPNET_BOOTSTRAP is set: on its first start this aggregator \
                 trusts the first servers that it discovers",
            ),
            Self::NoDescriptor => f.write_str(
                "ZIPNET_DESCRIPTOR is not set: this client sends only cover traffic, and refuses messages",
            ),
            Self::Cadence { cadence } => write!(
                f,
                "ZIPNET_CADENCE={cadence}: a cadence that few clients share links their messages, and can \
                 identify their author; give all clients the same value"
            ),
            Self::UnusedByReader { variable } => write!(f, "{variable} has no effect on a reader"),
            Self::MetricsOnWildcard { address } => write!(
                f,
                "ZIPNET_METRICS={address} listens on every interface: bind it to an address that only your monitoring reaches"
            ),
            Self::Unused { variable: SERVERS, role: Role::Server } => f.write_str(
                "ZIPNET_SERVERS has no effect on a server: it lists the servers that a client requires; to limit who \
                 may be a server, set ZIPNET_ALLOWED_SERVERS",
            ),
            Self::Unused { variable, role } => {
                write!(f, "{variable} has no effect on {}", role_with_article(*role))
            }
            Self::FewFirstVoters { first_voters } => write!(
                f,
                "ZIPNET_FIRST_VOTERS={first_voters}: a committee of fewer than 3 servers stops if any of \
                 them stops"
            ),
            Self::NewLog => f.write_str(
                "ZIPNET_NEW_LOG is set: this server starts a new log and will not join any other; existing \
                 state is set aside. Remove the variable before the next start",
            ),
            Self::NotAscii { variable } => write!(
                f,
                "{variable} contains non-ASCII characters: some of them have two encodings that look the \
                 same but do not match"
            ),
            Self::OwnBootstrap => f.write_str(
                "ZIPNET_BOOTSTRAP names this node itself: name only other nodes",
            ),
            Self::PeriodAboveDeadline { period, deadline } => write!(
                f,
                "ZIPNET_ROUND_PERIOD is {} ms but ZIPNET_ROUND_DEADLINE is only {} ms: a deadline is \
                 usually several periods; check that the two are not swapped",
                period.as_millis(),
                deadline.as_millis()
            ),
            Self::ShortTime { variable, time } => write!(
                f,
                "{variable} is {} ms: that is barely enough for a network round trip; set it to at least \
                 {} ms",
                time.as_millis(),
                TIME_USUAL.as_millis()
            ),
            Self::TrailingComment { variable } => write!(
                f,
                "{variable} contains a space and a #, which are read as part of its value: put comments on \
                 their own lines"
            ),
            Self::EmptyEntry { variable } => {
                write!(f, "{variable} has an empty entry: check that no peer is missing from the list")
            }
            Self::DamagedSecret { variable } => write!(
                f,
                "{variable} resembles a key, but does not have exactly 64 hexadecimal digits, so it is read as text \
                 and gives a different key: check that it was copied correctly"
            ),
            Self::BelowDescriptor { variable, floor } => write!(
                f,
                "{variable} is below the descriptor's floor of {floor}, which applies instead: only a new \
                 descriptor can lower it"
            ),
            Self::Unattested => f.write_str(
                "the descriptor requires attested servers, and clients decline a round with any other: set \
                 ZIPNET_ATTESTATION=tdx, and a manifest with the descriptor's ZIPNET_RELEASE_KEY",
            ),
            Self::MisplacedField { field } => write!(
                f,
                "the descriptor has `{field}` inside `parameters`, where it has no effect: its operators should \
                 move or remove it"
            ),
            Self::FloorTooHigh { variable, floor, most } => write!(
                f,
                "{variable}={floor}: there can be at most {most}, so no round will run"
            ),
        }
    }
}

/// A mistake in the configuration. Its text names the variable and what to write, and never repeats a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum ConfigError {
    /// A required variable is not set.
    Missing { variable: &'static str, role: Role },
    /// A variable that has no effect without the `missing` one.
    Incomplete { variable: &'static str, missing: &'static Variable },
    /// No variable has this name. `nearest` is the most similar one.
    Unknown { variable: String, nearest: &'static str },
    /// A value that cannot be read.
    Invalid { variable: &'static str, value: String, expected: String },
    /// The committee secret belongs to servers only.
    SecretForOtherRole { variable: &'static str, role: Role },
    /// A variable that is not valid Unicode.
    NoText {
        /// Its name, as far as that is one.
        variable: String,
    },
    /// A name or secret that contains invisible or misleading characters.
    Hidden { variable: &'static str },
    /// A message has more bytes than a payload holds.
    MessageTooLong { len: usize, len_max: usize },
    /// A variable and its `…_FILE` are both set.
    Twice { variable: &'static str, file: &'static str },
    /// The `path` in the `…_FILE` variable `file` could not be read.
    Unreadable { file: &'static str, path: String, why: String },
    /// A node lacks a list that its descriptor needs.
    Unlisted { variable: &'static str },
    /// A reader has neither a descriptor nor pins.
    NobodyTrusted,
    /// A reader of a private instance has neither a key nor a running client.
    NoReaderKey,
    /// A variable or a file names a proxy that cannot be used, or another one than a second source.
    UnclearProxy {
        /// What the sources say, without any password.
        reason: String,
    },
    /// A variable or a flag that publishes as the client starts.
    OnlyForTests { what: &'static str },
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing { variable, role } => {
                write!(f, "{variable} is not set: {} requires it", role_with_article(*role))
            }
            Self::Incomplete { variable, missing: Variable { name, holds, .. } } => {
                let value = holds.placeholder();
                write!(f, "{variable} is set and {name} is not: set {name}={value} as well")
            }
            Self::Unknown { variable, nearest } if is_plain_name(variable) => {
                write!(f, "{variable} is not a zipnet variable: did you mean {nearest}?")
            }
            Self::Unknown { nearest, .. } => {
                write!(f, "a variable similar to {nearest} is not a zipnet variable: did you mean {nearest}?")
            }
            Self::Invalid { variable, value, expected } if value.contains(pasted::is_artifact) => write!(
                f,
                "{variable} is invalid: expected {expected}. It has an invisible character or a no-break space"
            ),
            Self::Invalid { variable, value, expected } if is_harmless(value) => {
                write!(f, "{variable}={value} is invalid: expected {expected}")?;
                match Ambiguity::of(value) {
                    Some(ambiguity) if holds_duration(variable) => write!(f, "; {}", ambiguity.advice()),
                    _ => Ok(()),
                }
            }
            Self::Invalid { variable, expected, .. } => {
                write!(f, "{variable} is invalid: expected {expected}")
            }
            Self::NoText { variable } if is_plain_name(variable) => {
                write!(f, "{variable} is not valid UTF-8: write it as text")
            }
            Self::NoText { variable } => {
                write!(f, "a variable similar to {} is not valid UTF-8: write it as text", nearest(variable))
            }
            Self::Hidden { variable } => write!(
                f,
                "{variable} begins or ends with a space, or contains an invisible character: remove it"
            ),
            Self::SecretForOtherRole { variable, role } => write!(
                f,
                "{variable} was given to {}: only committee servers may hold it; remove it from this machine",
                role_with_article(*role)
            ),
            Self::MessageTooLong { len, len_max } => {
                write!(f, "ZIPNET_MESSAGE has {len} bytes: a payload holds at most {len_max}")
            }
            Self::Unlisted { variable } => write!(
                f,
                "{variable} is not set: members rely on a node with a descriptor to admit only known peers; list \
                 them there, or use the files of zipnet deployment"
            ),
            Self::NobodyTrusted => f.write_str(
                "a reader cannot tell genuine records from forged ones without the operators' descriptor: pass it as \
                 --descriptor or ZIPNET_DESCRIPTOR, or name the servers in ZIPNET_SERVERS",
            ),
            Self::UnclearProxy { reason } => write!(
                f,
                "{reason}. Nothing was sent: correct that, or choose with --proxy URL or --proxy none (in a library, \
                 with the proxy of its Config)"
            ),
            Self::NoReaderKey => f.write_str(
                "this instance is private, so a reader needs a key that its operators have listed: pass a member's or \
                 a reader's secret as --secret-file or ZIPNET_SECRET_FILE",
            ),
            Self::OnlyForTests { what } => write!(
                f,
                "{what} publishes as the client starts, which identifies the author: keep the client running, and use \
                 zipnet publish. For a test, set {TEST_SWITCH}=true"
            ),
            Self::Twice { variable, file } => {
                write!(f, "{variable} and {file} are both set: set one of them")
            }
            Self::Unreadable { file, path, why } if is_path(path) || is_public_file(file, path) => {
                write!(f, "{file}={path} cannot be read: {why}")
            }
            Self::Unreadable { file, why, .. } => write!(
                f,
                "{file} cannot be read: {why}; its value is not shown, because it may be a secret: write the path of a \
                 file, beginning with /"
            ),
        }
    }
}

impl core::error::Error for ConfigError {}

impl ConfigError {
    /// The variable that is wrong, if it is one of this table.
    #[must_use]
    pub const fn variable(&self) -> Option<&'static str> {
        match self {
            Self::Missing { variable, .. }
            | Self::Incomplete { variable, .. }
            | Self::Invalid { variable, .. }
            | Self::SecretForOtherRole { variable, .. }
            | Self::Hidden { variable }
            | Self::Unlisted { variable }
            | Self::Twice { variable, .. }
            | Self::Unreadable { file: variable, .. } => Some(variable),
            Self::MessageTooLong { .. } => Some(MESSAGE),
            Self::Unknown { .. }
            | Self::NoText { .. }
            | Self::NobodyTrusted
            | Self::NoReaderKey
            | Self::UnclearProxy { .. }
            | Self::OnlyForTests { .. } => None,
        }
    }
}

fn holds_duration(variable: &str) -> bool {
    Variable::named(variable).is_some_and(|variable| variable.holds == Holds::Time)
}

/// Whether a variable names a file without secrets, and its value is too short to be a misplaced one or has an extension.
fn is_public_file(variable: &str, path: &str) -> bool {
    [DESCRIPTOR, ALLOWED_CLIENTS].contains(&variable)
        && (is_harmless(path) || is_plain_value(path) && path.contains(['.', '/']))
}

/// The variable whose name is closest to what was written.
pub(super) fn nearest(written: &str) -> &'static str {
    let nearest = VARIABLES.iter().min_by_key(|variable| strsim::levenshtein(variable.name, written));
    nearest.map_or(INSTANCE, |variable| variable.name)
}

const fn role_with_article(role: Role) -> &'static str {
    match role {
        Role::Server => "a server",
        Role::Aggregator => "the aggregator",
        Role::Client => "a client",
    }
}
