//! Uses every public item of the library, in the strictest way that a program can.
//!
//! If this file stops compiling, so do users' programs: undo the change to the library, and add a new item instead. Only
//! add to this file. Matches have no wildcard arm and structs are built from all their fields, so a new variant, a new
//! field and `#[non_exhaustive]` are caught too.
#![expect(clippy::type_complexity, reason = "signatures are spelled out on purpose")]
#![allow(deprecated, reason = "deprecated items must keep working")]

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use futures_core::Stream;
use serde::Serialize;
use serde::de::DeserializeOwned;
use zipnet::{
    Broadcast, Checkpoint, Config, ConfigError, ConnectError, Contradiction, Digest, Doubt, Ended, ExitCode,
    InclusionProof, LogId, Message, Mistakes, NoEvidence, NoProof, NodeSecret, Note, Origin, Outcome,
    PeerAddress, PeerId, Publication, Publisher, Reader, Receipt, RecordSignature, Refusal, Refused, Round,
    SendError, Tree, Unreadable,
};
// The library does not export these, but its signatures and fields contain them.
use zipnet_core::checks::Strict;
use zipnet_core::id::Role;
use zipnet_core::instance::Instance;
use zipnet_core::key::{Identity, Signature};
use zipnet_facts::Variable;
use zipnet_facts::exit::NoExitCode;
use zipnet_node::world::Address;
use zipnet_world::ground::GroundError;

const _: fn(GroundError) -> StartupError = |same| same;
const _: fn(FolderError) -> GroundError = GroundError::Folder;

/// Compiles if each of the types has the bounds.
macro_rules! implement {
    ($($type:ty),+ => $($bounds:tt)+) => {
        const _: () = {
            const fn check<T: $($bounds)+>() {}
            $(check::<$type>();)+
        };
    };
}

/// Compiles if the struct or variant has exactly these public fields with these types.
macro_rules! fields {
    ($type:ident $(:: $variant:ident)? { $($field:ident: $field_type:ty),+ $(,)? }) => {
        const _: fn($($field_type),+) -> $type = |$($field),+| $type $(:: $variant)? { $($field),+ };
    };
}

implement!(Config, Publisher, Reader, Receipt, ConnectError, GroundError => Debug + Send + Sync + Unpin + 'static);
implement!(Config => Clone);
implement!(
    Broadcast, Checkpoint, ConfigError, Contradiction, Digest, Doubt, Ended, ExitCode, InclusionProof, LogId,
    Message, Mistakes, NoEvidence, NoProof, NodeSecret, Note, Origin, Outcome, PeerAddress, PeerId, Publication,
    RecordSignature, Refusal, Refused, Round, SendError, Tree, Unreadable, Address, Role, Signature
    => Clone + Debug + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + 'static
);
implement!(
    Checkpoint, Contradiction, Digest, ExitCode, LogId, NoEvidence, NoProof, Origin, Outcome, PeerId, Publication,
    RecordSignature, Refusal, Refused, Round, SendError, Tree, Unreadable, Role, Signature
    => Copy
);
implement!(
    ConfigError, ConnectError, Doubt, Ended, Mistakes, NoEvidence, NoProof, Refused, SendError, Unreadable,
    GroundError, NoExitCode
    => Error
);
implement!(
    Checkpoint, Digest, ExitCode, InclusionProof, LogId, Note, PeerId, Refusal, Round, Address, Role => Display
);
implement!(Digest, ExitCode, LogId, Outcome, PeerId, Refusal, Refused, Round, Address, Role => Ord + Hash);
implement!(Origin, PeerAddress => Ord);
implement!(Digest, LogId, PeerId, Round, Tree, Signature => Default);
implement!(
    Digest, ExitCode, LogId, Outcome, PeerId, RecordSignature, Refusal, Refused, Round, Tree, Address, Role, Signature
    => Serialize + DeserializeOwned
);
implement!(InclusionProof, Note => FromStr<Err = Unreadable>);
implement!(PeerAddress => FromStr<Err = String>);
implement!(ConnectError => From<Mistakes>);
implement!(ExitCode => TryFrom<u8, Error = NoExitCode>);
implement!(u8 => From<ExitCode>);
implement!(Receipt => Future<Output = Publication>);
implement!(Reader => Stream<Item = Result<Broadcast, Doubt>>);

fields!(Broadcast {
    log: LogId,
    round: Round,
    digest: Digest,
    previous: Digest,
    confirmed: bool,
    participants: u32,
    servers: Vec<PeerId>,
    messages: Vec<Message>,
    garbled: u32,
    note: Note,
});
fields!(Checkpoint { origin: Origin, tree: Tree });
fields!(Contradiction { one: RecordSignature, other: RecordSignature });
fields!(Ended { code: ExitCode, reason: String });
fields!(InclusionProof { message: Vec<u8>, index: u64, path: Vec<Digest>, note: Note });
fields!(Message { slot: u32, bytes: Vec<u8> });
fields!(Note { checkpoint: Checkpoint, signatures: Vec<(PeerId, Signature)> });
fields!(PeerAddress { peer: PeerId, address: Option<Address> });
fields!(Publication { outcome: Outcome, round: Option<Round> });
fields!(RecordSignature {
    log: LogId,
    round: Round,
    record: Digest,
    messages: Tree,
    server: PeerId,
    signature: Signature,
});
fields!(Tree { size: u64, root: Digest });

fields!(ConfigError::Missing { variable: &'static str, role: Role });
fields!(ConfigError::Incomplete { variable: &'static str, missing: &'static Variable });
fields!(ConfigError::Unknown { variable: String, nearest: &'static str });
fields!(ConfigError::Invalid { variable: &'static str, value: String, expected: String });
fields!(ConfigError::SecretForOtherRole { variable: &'static str, role: Role });
fields!(ConfigError::NoText { variable: String });
fields!(ConfigError::Hidden { variable: &'static str });
fields!(ConfigError::MessageTooLong { len: usize, len_max: usize });
fields!(ConfigError::Twice { variable: &'static str, file: &'static str });
fields!(ConfigError::Unreadable { file: &'static str, path: String, why: String });
fields!(ConnectError::ConnectTimeout { instance: String, after: Duration, answered: bool });
fields!(ConnectError::Refused { peer: PeerId, reason: Refusal });
fields!(Doubt::Missing { log: LogId, from: Round, oldest: Round });
fields!(Doubt::Contradicted {
    log: LogId,
    round: Round,
    seen: Digest,
    other: Digest,
    servers: Vec<PeerId>,
    evidence: Vec<Contradiction>,
});
fields!(Doubt::Refused { reason: Refused, from: PeerId });
fields!(Doubt::Behind { lost: u64 });
fields!(Origin::Round { log: LogId, round: Round, record: Digest });
fields!(Origin::Audit { node: PeerId, process: u64, file: u32 });
fields!(SendError::TooLong { bytes: usize, payload_bytes: usize });
fields!(SendError::QueueFull { queue_max: usize });

// Tuple structs and tuple variants.
const _: fn([u8; 32]) -> Digest = Digest;
const _: fn([u8; 32]) -> LogId = LogId;
const _: fn([u8; 32]) -> PeerId = PeerId;
const _: fn(u64) -> Round = Round;
const _: fn(Vec<ConfigError>) -> Mistakes = Mistakes;
const _: fn([u8; 64]) -> Signature = Signature;
const _: fn(String) -> Address = Address;
const _: fn(u8) -> NoExitCode = NoExitCode;
const _: fn(Mistakes) -> ConnectError = ConnectError::Config;
const _: fn(GroundError) -> ConnectError = ConnectError::Ground;
const _: fn(Ended) -> ConnectError = ConnectError::Ended;
const _: fn(PeerId) -> NoProof = NoProof::Unsigned;

// Enums with data. Those without are matched in the tests below.
const _: fn(ConfigError) = |error| match error {
    ConfigError::Missing { .. }
    | ConfigError::Incomplete { .. }
    | ConfigError::Unknown { .. }
    | ConfigError::Invalid { .. }
    | ConfigError::SecretForOtherRole { .. }
    | ConfigError::NoText { .. }
    | ConfigError::Hidden { .. }
    | ConfigError::MessageTooLong { .. }
    | ConfigError::Twice { .. }
    | ConfigError::Unreadable { .. } => {}
};
const _: fn(ConnectError) = |error| match error {
    ConnectError::Config(_)
    | ConnectError::Ground(_)
    | ConnectError::ConnectTimeout { .. }
    | ConnectError::Refused { .. }
    | ConnectError::Ended(_) => {}
};
const _: fn(Doubt) = |doubt| match doubt {
    Doubt::Missing { .. } | Doubt::Contradicted { .. } | Doubt::Refused { .. } | Doubt::Behind { .. } => {}
};
const _: fn(NoEvidence) = |error| match error {
    NoEvidence::Servers | NoEvidence::Rounds | NoEvidence::SameRecord | NoEvidence::BadSignature => {}
};
const _: fn(NoProof) = |error| match error {
    NoProof::NoRound | NoProof::NoServers | NoProof::Unsigned(_) | NoProof::NotIncluded => {}
};
const _: fn(Origin) = |origin| match origin {
    Origin::Round { .. } | Origin::Audit { .. } => {}
};
const _: fn(SendError) = |error| match error {
    SendError::TooLong { .. } | SendError::QueueFull { .. } | SendError::Closed => {}
};

// Functions.
const _: fn(&str) -> Result<Config, Mistakes> = Config::new;
const _: fn() -> Result<Config, Mistakes> = Config::from_env;
const _: fn(&BTreeMap<String, String>) -> Result<Config, Mistakes> = Config::from_variables;
const _: fn(Config, &str) -> Config = Config::universe;
const _: fn(Config, NodeSecret) -> Config = Config::secret;
const _: fn(Config, PeerAddress) -> Config = Config::bootstrap;
const _: fn(Config, PeerAddress) -> Config = Config::relay;
const _: fn(Config, PeerId) -> Config = Config::server;
const _: fn(Config, NonZeroU32) -> Config = Config::min_servers;
const _: fn(Config, NonZeroU32) -> Config = Config::cadence;
const _: fn(Config, u32) -> Result<Config, Mistakes> = Config::send_delay;
const _: fn(Config, SocketAddr) -> Config = Config::listen;
const _: fn(Config, &Path) -> Config = Config::state_dir;
const _: fn(Config) -> Config = Config::tdx_attestation;
const _: fn(&Broadcast) -> Result<Vec<InclusionProof>, NoProof> = Broadcast::proofs;
const _: fn(&Checkpoint, &Identity) -> Signature = Checkpoint::sign;
const _: fn(&Checkpoint, &PeerId, &Signature, &Strict) -> bool = Checkpoint::is_signed;
const _: fn(&Contradiction) -> Result<(), NoEvidence> = Contradiction::verify;
const _: fn(&Digest) -> String = Digest::short;
const _: fn(&LogId) -> String = LogId::short;
const _: fn(&PeerId) -> String = PeerId::short;
const _: fn(&[&[u8]], &Note) -> Result<Vec<InclusionProof>, NoProof> = InclusionProof::all;
const _: fn(&InclusionProof, &[PeerId]) -> Result<(LogId, Round), NoProof> = InclusionProof::verify;
const _: fn(&Message) -> &[u8] = Message::trimmed;
const _: fn(&str, &Instance) -> NodeSecret = NodeSecret::from_text;
const _: fn(&str) -> bool = NodeSecret::is_short;
const _: fn(&NodeSecret) -> [u8; 32] = |secret| *secret.state_key();
const _: fn(&Note, &PeerId) -> bool = Note::is_signed_by;
const _: fn(&RecordSignature) -> Result<(Digest, &RecordSignature), Refused> =
    |signature| signature.verified(&Strict).map(|verified| (verified.digest(), verified.into_inner()));
const _: fn(Vec<&[u8]>) -> Tree = |entries| Tree::of(entries.into_iter().skip(1));
const _: fn(&Tree, &[u8], u64, &[Digest]) -> bool = Tree::includes;
const _: fn(&'static Variable) -> (&'static str, &'static str) = |variable| (variable.name, variable.help);

/// Compiles if the function has this signature and is `const`.
macro_rules! const_fn {
    ($function:path: fn($($argument:ident: $type:ty),*) -> $output:ty) => {
        const _: fn($($type),*) -> $output = {
            const fn call($($argument: $type),*) -> $output {
                $function($($argument),*)
            }
            call
        };
    };
}

const_fn!(Config::connect_timeout: fn(config: Config, timeout: Duration) -> Config);
const_fn!(Config::from: fn(config: Config, round: Round) -> Config);
const_fn!(Config::payload_bytes: fn(config: &Config) -> usize);
const_fn!(ConfigError::variable: fn(error: &ConfigError) -> Option<&'static str>);
const_fn!(Contradiction::server: fn(contradiction: &Contradiction) -> PeerId);
const_fn!(Digest::as_bytes: fn(digest: &Digest) -> &[u8; 32]);
const_fn!(ExitCode::number: fn(code: ExitCode) -> u8);
const_fn!(ExitCode::sentence: fn(code: ExitCode) -> &'static str);
const_fn!(GroundError::is_config: fn(error: &GroundError) -> bool);
const_fn!(LogId::as_bytes: fn(log: &LogId) -> &[u8; 32]);
const_fn!(NodeSecret::from_bytes: fn(bytes: [u8; 32]) -> NodeSecret);
const_fn!(Outcome::name: fn(outcome: Outcome) -> &'static str);
const_fn!(PeerId::as_bytes: fn(peer: &PeerId) -> &[u8; 32]);
const_fn!(RecordSignature::checkpoint: fn(signature: &RecordSignature) -> Checkpoint);
const_fn!(Refusal::exit_code: fn(refusal: Refusal) -> Option<ExitCode>);
const_fn!(Refusal::name: fn(refusal: Refusal) -> &'static str);
const_fn!(Refused::name: fn(refused: Refused) -> &'static str);
const_fn!(Role::name: fn(role: Role) -> &'static str);
const_fn!(Round::next: fn(round: Round) -> Round);

// Async functions. Their futures can be spawned on a multi-threaded runtime.
fn resolves_to<T>(_: impl Future<Output = T> + Send) {}
fn spawnable<T>(_: impl Future<Output = T> + Send + 'static) {}

const _: fn(Config, Publisher, &str) = |config, mut publisher, text| {
    spawnable::<Result<Publisher, ConnectError>>(Publisher::connect(config));
    resolves_to::<Result<(), ConnectError>>(publisher.ready());
    let shared: &Publisher = &publisher;
    resolves_to::<Result<Receipt, SendError>>(shared.send(text));
    resolves_to::<Result<Receipt, SendError>>(shared.send(text.to_owned()));
    resolves_to::<Result<Receipt, SendError>>(shared.send(text.as_bytes()));
    resolves_to::<Result<Receipt, SendError>>(shared.send(vec![0_u8]));
    resolves_to::<Result<Receipt, SendError>>(shared.send([0_u8; 4]));
    spawnable::<Result<(), Ended>>(publisher.close());
};
const _: fn(Config) = |config| {
    let _: &'static str = Config::HISTORY;
    spawnable::<Result<(Publisher, Reader), ConnectError>>(Publisher::connect_with_reader(config));
};
const _: fn(Config, Reader) = |config, mut reader| {
    spawnable::<Result<Reader, ConnectError>>(Reader::connect(config));
    resolves_to::<Option<Result<Broadcast, Doubt>>>(reader.next());
    spawnable::<Result<(), Ended>>(reader.close());
};

#[test]
fn outcomes_keep_their_names() {
    let all: [Outcome; 4] = Outcome::ALL;
    for outcome in all {
        let name = match outcome {
            Outcome::Landed => "landed",
            Outcome::Collided => "collided",
            Outcome::Dropped => "dropped",
            Outcome::Unknown => "unknown",
        };
        assert_eq!(outcome.name(), name);
    }
}

#[test]
fn exit_codes_keep_their_numbers() {
    let all: &'static [ExitCode] = ExitCode::ALL;
    assert_eq!(all.len(), 7);
    for code in all {
        let number = match code {
            ExitCode::Stopped => 0,
            ExitCode::Failed => 1,
            ExitCode::Usage => 2,
            ExitCode::Data => 65,
            ExitCode::Broken => 70,
            ExitCode::Refused => 77,
            ExitCode::Config => 78,
        };
        assert_eq!((code.number(), ExitCode::try_from(number)), (number, Ok(*code)));
    }
}

#[test]
fn reasons_to_refuse_a_connection_keep_their_names() {
    let all: [Refusal; 15] = Refusal::ALL;
    for refusal in all {
        let name = match refusal {
            Refusal::Malformed => "malformed",
            Refusal::Universe => "universe",
            Refusal::Instance => "instance",
            Refusal::WireVersion => "wire-version",
            Refusal::Parameters => "parameters",
            Refusal::MachineSignature => "machine-signature",
            Refusal::Role => "role",
            Refusal::GroupProof => "group-proof",
            Refusal::Attestation => "attestation",
            Refusal::Retired => "retired",
            Refusal::DuplicateIdentity => "duplicate-identity",
            Refusal::TwoLogs => "two-logs",
            Refusal::Myself => "myself",
            Refusal::NotListed => "not-listed",
            Refusal::Full => "full",
        };
        assert_eq!(refusal.name(), name);
    }
}

#[test]
fn reasons_to_refuse_a_message_keep_their_names() {
    let all: &'static [Refused] = Refused::ALL;
    assert_eq!(all.len(), 43);
    for refused in all {
        let name = match refused {
            Refused::WrongLog => "wrong-log",
            Refused::LogStarted => "log-started",
            Refused::WrongGroup => "wrong-group",
            Refused::WrongInstance => "wrong-instance",
            Refused::ParamsMismatch => "params-mismatch",
            Refused::WrongRound => "wrong-round",
            Refused::WrongHeader => "wrong-header",
            Refused::WrongAggregate => "wrong-aggregate",
            Refused::WrongRegistry => "wrong-registry",
            Refused::WrongPrevious => "wrong-previous",
            Refused::WrongLength => "wrong-length",
            Refused::WrongRole => "wrong-role",
            Refused::Malformed => "malformed",
            Refused::BadSignature => "bad-signature",
            Refused::WeakKey => "weak-key",
            Refused::StaleEpoch => "stale-epoch",
            Refused::StaleCounter => "stale-counter",
            Refused::Duplicate => "duplicate",
            Refused::Equivocation => "equivocation",
            Refused::NotRegistered => "not-registered",
            Refused::NotVoter => "not-voter",
            Refused::NotInRoster => "not-in-roster",
            Refused::UnsortedRoster => "unsorted-roster",
            Refused::WrongRoster => "wrong-roster",
            Refused::RosterTooSmall => "roster-too-small",
            Refused::BelowFloor => "below-floor",
            Refused::TooFewParticipants => "too-few-participants",
            Refused::NotLive => "not-live",
            Refused::NoRound => "no-round",
            Refused::AggregateIn => "aggregate-in",
            Refused::RefusedClient => "refused-client",
            Refused::NotAggregator => "not-aggregator",
            Refused::AggregatorNotConfigured => "aggregator-not-configured",
            Refused::UnknownRecord => "unknown-record",
            Refused::Retired => "retired",
            Refused::Barred => "barred",
            Refused::TooMany => "too-many",
            Refused::ForeignKey => "foreign-key",
            Refused::AlreadyPromised => "already-promised",
            Refused::NotInRegistry => "not-in-registry",
            Refused::PinMissing => "pin-missing",
            Refused::Stopping => "stopping",
            Refused::UnfitServer => "unfit-server",
        };
        assert_eq!((refused.name(), refused.to_string().as_str()), (name, name));
    }
}

#[test]
fn identifiers_keep_their_text() {
    let digits = "ab".repeat(32);
    let texts =
        [Digest([0xab; 32]).to_string(), LogId([0xab; 32]).to_string(), PeerId([0xab; 32]).to_string()];
    assert_eq!(texts, [digits.as_str(); 3]);
    assert_eq!(PeerId([0xab; 32]).short(), "ababababab");
    assert_eq!(Round(7).next().to_string(), "r8");
    let address = Some(Address("example.org:7000".to_owned()));
    assert_eq!(
        format!("{digits}@example.org:7000").parse(),
        Ok(PeerAddress { peer: PeerId([0xab; 32]), address })
    );
}

#[test]
fn what_came_after_8f9bb1c_keeps_its_types() {
    let _: fn(Config, NonZeroU32) -> Config = Config::min_participants;
    let _: fn(Config, Position) -> Config = Config::resume_after;
    let _: fn(Config, fn(&Warning)) -> Config = Config::on_warning;
    let _: fn(&Config) -> Vec<Warning> = Config::warnings;
    let _: fn(&Broadcast) -> Position = Broadcast::position;
    let _: fn(&Position, &Position) -> bool = Position::follows;
    let _: fn(&Warning) -> &str = Warning::name;
    let _: fn(&Status) -> bool = Status::is_ready;
    let _: [fn(&Status) -> Vec<Warning>; 2] = [Status::causes, Status::notes];
    let _: fn(&Status) -> Option<Round> = Status::last_round;
    let _: fn(&Status) -> Option<u32> = Status::last_participants;
    let _: fn(&Status) -> Option<Duration> = Status::last_round_age;
    let _uses = async |publisher: &Publisher, reader: &Reader| -> Result<(), SendError> {
        let _: [Option<Status>; 2] = [publisher.status().await, reader.status().await];
        let receipt: Receipt = publisher.send_within("", Duration::ZERO).await?;
        let Delivery { outcome, round, participants, .. } = receipt.delivery().await;
        let _: (Outcome, Option<Round>, Option<u32>) = (outcome, round, participants);
        Ok(())
    };
    let text = format!("{}:r7:{}", "ab".repeat(32), "cd".repeat(32));
    let parsed: Result<Position, NoPosition> = text.parse();
    assert_eq!(parsed.map(|position| position.to_string()), Ok(text));
}

const _: fn(Config, String) -> Config = Config::archive;
const _: fn(LogId, Round, Digest) -> Position = Position::new;

// The coded layout.
use zipnet::{Decoding, Verdict};

implement!(Decoding, Verdict => Copy + Debug + Eq + Send + Sync + 'static);
fields!(Decoding { verdict: Verdict, is_repeat: bool, continues: bool });
const _: fn(&Broadcast) -> Vec<&[u8]> = Broadcast::payloads;
const _: fn(Reader) = |mut reader| {
    resolves_to::<Option<Result<(Broadcast, Option<Decoding>), Doubt>>>(reader.next_with_decoding());
};
const _: fn(Verdict) -> &'static str = |verdict| match verdict {
    Verdict::Delivered | Verdict::Full | Verdict::Unreadable | Verdict::Garbled => verdict.name(),
};
const _: fn(Config, u32, u32) -> Result<Config, Mistakes> = Config::coded_layout;
const _: fn(Config, u32, u32, u32) -> Result<Config, Mistakes> = Config::slot_layout;

// The rest of release 07d5a64b. Items with `#[doc(hidden)]` are not part of the API.
use zipnet::{Delivery, FolderError, NoPosition, Position, StartupError, Status, Warning};

implement!(FolderError, StartupError => Error + Send + Sync + Unpin + 'static);
implement!(StartupError => From<FolderError>);
implement!(
    Decoding, Verdict, Delivery, NoPosition, Position, Status, Warning
    => Clone + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + 'static
);
implement!(Delivery, NoPosition, Position => Copy + Eq);
implement!(Warning => Eq);
implement!(Position, Status, Warning => Display);
implement!(NoPosition => Error);
implement!(Position => FromStr<Err = NoPosition>);
implement!(Verdict => Ord + Hash + Serialize + DeserializeOwned);
implement!(ExitCode => PartialEq<u8>);
implement!(i32 => From<ExitCode>);

fields!(FolderError::Taken { path: PathBuf });
fields!(FolderError::Unusable { path: PathBuf, reason: std::io::Error });
const _: [fn(String) -> StartupError; 4] =
    [StartupError::Attestation, StartupError::NoFolder, StartupError::Bootstrap, StartupError::Listen];
const _: fn(FolderError) = |error| match error {
    FolderError::Taken { .. } | FolderError::Unusable { .. } => {}
};
const _: fn(StartupError) = |error| match error {
    StartupError::Attestation(_)
    | StartupError::NoFolder(_)
    | StartupError::Folder(_)
    | StartupError::Bootstrap(_)
    | StartupError::Listen(_) => {}
};

const _: fn(&str) -> NodeSecret = NodeSecret::from_legacy_text;
const_fn!(Broadcast::position: fn(broadcast: &Broadcast) -> Position);
const_fn!(Config::resume_after: fn(config: Config, position: Position) -> Config);
const_fn!(Config::tdx_attestation: fn(config: Config) -> Config);
const_fn!(Verdict::name: fn(verdict: Verdict) -> &'static str);
const_fn!(Position::new: fn(log: LogId, round: Round, digest: Digest) -> Position);
const_fn!(Position::parts: fn(position: &Position) -> (LogId, Round, Digest));
const_fn!(Status::is_ready: fn(status: &Status) -> bool);
const_fn!(Status::last_participants: fn(status: &Status) -> Option<u32>);

// Generic functions accept every type with their bounds.
const _: () = {
    fn from_descriptor(path: impl AsRef<Path>) -> Result<Config, Mistakes> {
        Config::from_descriptor(path)
    }
    fn archive(config: Config, location: impl Into<String>) -> Config {
        config.archive(location)
    }
    fn on_warning(config: Config, handler: impl Fn(&Warning) + Send + Sync + 'static) -> Config {
        config.on_warning(handler)
    }
    fn send(publisher: &Publisher, [one, other]: [impl Into<Vec<u8>> + Send; 2]) {
        resolves_to::<Result<Receipt, SendError>>(publisher.send(one));
        resolves_to::<Result<Receipt, SendError>>(publisher.send_within(other, Duration::ZERO));
    }
    let _: fn(PathBuf) -> Result<Config, Mistakes> = from_descriptor;
    let _: fn(Config, String) -> Config = archive;
    let _: fn(Config, fn(&Warning)) -> Config = on_warning;
    let _: fn(&Publisher, [String; 2]) = send;
};
const _: fn(&Publisher, &Reader, Receipt) = |publisher, reader, receipt| {
    resolves_to::<Option<Status>>(publisher.status());
    resolves_to::<Option<Status>>(reader.status());
    spawnable::<Delivery>(receipt.delivery());
};

// Release 3998179a.
const _: fn(Config, Position) -> Config = Config::earlier_position;
const_fn!(Config::archive_wait: fn(config: Config, wait: Duration) -> Config);
const _: fn(Config) -> Result<Reader, ConnectError> = Reader::offline;
const _: fn(&Reader) -> bool = Reader::is_behind;

// Release 9ac9bf62.
const _: fn(&Publisher) = |publisher| resolves_to::<()>(publisher.linger());

// The rest of release 4881d415.
use zipnet::{Settled, Withdrawer};

implement!(Settled, Withdrawer => Clone + Debug + Send + Sync + Unpin + 'static);
implement!(Settled => Copy + Eq + UnwindSafe + RefUnwindSafe);
const_fn!(Config::drop_at_suspension: fn(config: Config, drops: bool) -> Config);
const _: fn(Round) -> Option<Round> = Round::checked_next;
const _: fn(&Receipt) -> Withdrawer = Receipt::withdrawer;
const _: fn(&Withdrawer) = Withdrawer::withdraw;
const _: fn(Receipt) = |receipt| spawnable::<Settled>(receipt.settled());
const _: fn(Settled) -> (Delivery, bool) = |settled| (settled.delivery, settled.by_suspension);

#[test]
fn the_aggregators_history_keeps_its_location() {
    assert_eq!(Config::HISTORY, "zipnet:history");
}

#[test]
fn verdicts_keep_their_names() {
    let all: [Verdict; 4] = Verdict::ALL;
    assert_eq!(all.map(Verdict::name), ["delivered", "full", "unreadable", "garbled"]);
    assert_eq!(all, [Verdict::Delivered, Verdict::Full, Verdict::Unreadable, Verdict::Garbled]);
}
