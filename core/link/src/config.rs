//! A node's configuration, parsed and validated from a map of variables.
//!
//! This module does no I/O. The caller merges flags, variables and files into one map (in that order of precedence), calls
//! [`read_files`] for the `…_FILE` variables, then [`Config::from_env`]. The versions and the default round parameters are
//! passed as [`Build`], so that mixed-version committees can be simulated.
//!
//! - `reader`: parses variables and collects errors
//! - `common`: the names, addresses and output format, which every role has
//! - `aggregator`: the aggregator's settings
//! - `attesting`: the attestation settings
//! - `parameters`: the round parameters
//! - `proxy`: a client's proxy
//! - `relays`: the settings of relays
//! - `derivation`: how text secrets become keys
//! - `value`: parsers for durations, peers and addresses
//! - `plain`: which texts are unambiguous and safe to echo
//! - `files`: the files that variables name
//! - `peer_list`: files of peer ids
//! - `described`: what a descriptor supplies
//! - `mistake`: errors and warnings

mod aggregator;
mod attesting;
mod common;
mod derivation;
mod described;
pub mod descriptor;
pub mod env_file;
mod files;
mod mistake;
mod parameters;
mod peer_list;
mod plain;
mod proxy;
mod reader;
mod relays;
#[cfg(test)]
mod tests;
mod trust;
pub mod tuning;
mod value;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zipnet_core::crypto::key::{CommitteeSecret, Identity, NodeSecret};
use zipnet_core::layout::params::{RoundParams, machine_signature};
use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::{Digest, GroupId, LogId, PeerId, Role, Round, UniqueId};
use zipnet_core::types::instance::Instance;
use zipnet_core::wire::message::Floors;
pub use zipnet_facts::untrusted::is_hidden;
use zipnet_facts::variable::{
    ANNOUNCE_INTERVAL, AUDIT_LOG, CADENCE, LISTEN, MESSAGE, RUST_LOG, STATE_DIR, TCP,
};

pub use self::attesting::{GateFiles, Wanted};
pub use self::derivation::{Derivation, Derivations};
pub use self::files::{content_key, read_files, secret_of_file};
pub use self::mistake::{ConfigError, Warning};
pub(crate) use self::parameters::parameter_differences;
pub use self::parameters::{PARAMETER_VARIABLES, parameter_settings, read_parameters};
pub use self::peer_list::{
    ACCEPTED_PREFIX, BOT_PREFIX, ClientList, PENDING_PREFIX, READER_PREFIX, list_lines,
    parse_allowed_clients, parse_allowed_servers, parse_client_list, parse_marked_clients, parse_peer_line,
    parse_peer_list,
};
pub use self::plain::{is_harmless, is_path, is_plain_name, is_plain_value};
pub use self::proxy::{Proxy, ProxyChoice, ProxyProtocol, ProxySettings, ProxySource};
use self::reader::Reader;
pub use self::trust::is_test;
pub use self::value::{
    PeerAddress, is_wildcard, parse_address, parse_duration, parse_peer, parse_peer_address,
    parse_peer_addresses,
};
use crate::config::descriptor::Descriptor;
use crate::config::tuning::Tuning;
use crate::connection::attestation::Attestation;
use crate::connection::transport::Address;

/// The versions and round parameters. Nodes whose builds differ refuse each other and name the difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Build {
    /// The shape of a round.
    pub params: RoundParams,
    /// How messages are encoded.
    pub wire_version: u8,
    /// How the committee machine applies commands.
    pub machine_version: u32,
}

impl Build {
    /// This source's build, with the default round parameters.
    pub const CURRENT: Self = Self {
        params: RoundParams::DEFAULT,
        wire_version: zipnet_core::wire::WIRE_VERSION,
        machine_version: zipnet_core::committee::MACHINE_VERSION,
    };

    /// The digest that distinguishes incompatible committee machines.
    #[must_use]
    pub fn signature(&self) -> Digest {
        machine_signature(self.wire_version, self.machine_version, &self.params)
    }
}

/// Everything that an operator can set for one node.
#[derive(Clone, Debug)]
pub struct Config {
    /// The versions, and the round parameters from the settings or the descriptor.
    pub build: Build,
    /// `ZIPNET_INSTANCE`.
    pub instance: Instance,
    /// `ZIPNET_DESCRIPTOR`. The other fields already include its floors, addresses and attestation, but not its pins.
    pub descriptor: Option<Arc<Descriptor>>,
    /// `ZIPNET_UNIVERSE` as text, for log lines.
    pub universe_name: String,
    /// The identifier of that text.
    pub universe: UniqueId,
    /// `ZIPNET_SECRET`. `None` only for a client: a fresh identity is drawn at every start.
    pub secret: Option<Arc<NodeSecret>>,
    /// The listed key with which a reader of a private instance proves that it may read. Its links have another identity.
    pub reader_key: Option<Arc<NodeSecret>>,
    /// How `secret` and the committee secret were derived.
    pub derivations: Derivations,
    /// `ZIPNET_BOOTSTRAP`, in the order given.
    pub bootstrap: Vec<PeerAddress>,
    /// `ZIPNET_LISTEN`; port 0 means that the system chooses.
    pub listen: Address,
    /// `ZIPNET_ADVERTISE`; `None`: derived from where the node listens.
    pub advertise: Option<Address>,
    /// `ZIPNET_TCP`.
    pub uses_tcp: bool,
    /// `ZIPNET_PROXY`, which only a client has. A chosen proxy overrides `listen` and `uses_tcp`.
    pub proxy: ProxySettings,
    /// `ZIPNET_STATE_DIR`; `None`: the driver's folder for this user, instance and peer.
    pub state_dir: Option<String>,
    /// `ZIPNET_AUDIT_LOG`: the folder for audit logs; `None`: the driver writes none.
    pub audit_log: Option<String>,
    /// `ZIPNET_ANNOUNCE_INTERVAL`: the gossip cycle.
    pub announce_interval: Duration,
    /// `ZIPNET_STRANGERS_MAX`: see [`crate::connection::limits`].
    pub strangers_max: u32,
    /// The counted clients in `ZIPNET_ALLOWED_CLIENTS`; `None`: any client may take part.
    pub allowed_clients: Option<Arc<BTreeSet<PeerId>>>,
    /// The path of that file, which the caller watches.
    pub allowed_clients_file: Option<String>,
    /// The pending clients in that file.
    pub pending_clients: BTreeSet<PeerId>,
    /// Those of them that a server counts once they take part.
    pub accepted_clients: BTreeSet<PeerId>,
    /// The readers in that file.
    pub allowed_readers: BTreeSet<PeerId>,
    /// `ZIPNET_METRICS`; `None`: off.
    pub metrics: Option<Address>,
    /// `RUST_LOG`.
    pub log_filter: String,
    /// `ZIPNET_FORMAT`: how lines are printed.
    pub format: Format,
    /// The attestation settings. The caller must still add what `wanted` lists.
    pub attestation: Attestation,
    /// The parts of `attestation` that need files or a platform, which the caller supplies.
    pub wanted: Wanted,
    /// `ZIPNET_KEY_LIFETIME`, and internal values that operators cannot set. The caller may override them.
    pub tuning: Tuning,
    /// Whether [the switch](zipnet_facts::variable::TEST_SWITCH) has lifted the rules that protect authors and readers.
    pub is_test: bool,
    /// The role's own settings.
    pub part: Part,
}

/// The part of a [`Config`] that depends on the role.
#[derive(Clone, Debug)]
pub enum Part {
    /// A committee server's settings.
    Server(ServerPart),
    /// An aggregator's or relay's settings.
    Aggregator(AggregatorPart),
    /// A client's settings.
    Client(ClientPart),
    /// The settings of a client that only reads.
    Reader(ReaderPart),
}

/// The settings of a committee server.
#[derive(Clone, Debug)]
pub struct ServerPart {
    /// `ZIPNET_COMMITTEE_SECRET`.
    pub committee_secret: Arc<CommitteeSecret>,
    /// `ZIPNET_MIN_PARTICIPANTS` and `ZIPNET_MIN_SERVERS`.
    pub floors: Floors,
    /// `ZIPNET_MAX_ABSENT`: how many of the allowed clients a round may lack. If it is set, there is an allow-list.
    pub max_absent: Option<MaxAbsent>,
    /// `ZIPNET_ALLOWED_SERVERS`: the permitted servers; `None`: any that knows the committee secret.
    pub allowed: Option<BTreeSet<PeerId>>,
    /// The first entry of `ZIPNET_AGGREGATOR`; `None`: this server approves the first aggregator seen.
    pub aggregator: Option<PeerId>,
    /// The other entries, in their order.
    pub standbys: Vec<PeerId>,
    /// `ZIPNET_ROUND_PERIOD`.
    pub round_period: Duration,
    /// `ZIPNET_ROUND_DEADLINE`.
    pub round_deadline: Duration,
    /// `ZIPNET_FIRST_VOTERS`: how many voters the first round of a log waits for.
    pub first_voters: u32,
    /// `ZIPNET_NEW_LOG`: start a log, set older state aside, and yield to no other log.
    pub new_log: bool,
    /// `ZIPNET_FOUNDER`: start the first log, once all other servers turn out to have none.
    pub is_founder: bool,
}

impl ServerPart {
    /// All entries of `ZIPNET_AGGREGATOR`.
    pub fn aggregators(&self) -> impl Iterator<Item = PeerId> {
        self.aggregator.iter().chain(&self.standbys).copied()
    }
}

/// The settings of the aggregator.
#[derive(Clone, Debug)]
pub struct AggregatorPart {
    /// `ZIPNET_FOLD_DEADLINE`.
    pub fold_deadline: Option<Duration>,
    /// `ZIPNET_SERVERS`: trusted servers.
    pub pins: BTreeSet<PeerId>,
    /// `ZIPNET_RELAYS`: the relays that it delegates to.
    pub relays: BTreeSet<PeerId>,
    /// `ZIPNET_RELAY_OF`. If there are any, this node is their relay, and the other fields are unused.
    pub relay_of: Vec<PeerAddress>,
    /// `ZIPNET_HISTORY_DAYS`; `None`: it keeps no history.
    pub history: Option<Duration>,
}

/// The settings of a client.
#[derive(Clone, Debug)]
pub struct ClientPart {
    /// `ZIPNET_SERVERS`: servers that must be in every roster.
    pub pins: BTreeSet<PeerId>,
    /// `ZIPNET_MIN_SERVERS`: the smallest roster; `None`: every pin, else the largest roster accepted.
    pub min_servers: Option<u32>,
    /// `ZIPNET_MIN_PARTICIPANTS`: messages go only into rounds that require at least this many.
    pub min_participants: u32,
    /// `ZIPNET_REQUIRE_COUNTERSIGNATURES`: servers' signatures count only if their boot keys countersign them.
    pub requires_countersignatures: bool,
    /// `ZIPNET_MESSAGE`; `None`: cover traffic in every round.
    pub message: Option<String>,
    /// `ZIPNET_CADENCE`: a message in every round whose turn it is, cover in the others.
    pub cadence: u32,
    /// `ZIPNET_SEND_DELAY`: the mean number of rounds that a message waits.
    pub send_delay: u32,
    /// `ZIPNET_RELAYS`: the relays that it uses instead of the aggregator.
    pub relays: Vec<PeerAddress>,
    /// Whether it keeps trying when the committee refuses it, instead of exiting. Set by the caller, not by a variable.
    pub outlasts_refusals: bool,
}

/// The settings of a reader: a client that follows the broadcasts, but does not register or send envelopes.
#[derive(Clone, Debug)]
pub struct ReaderPart {
    /// `ZIPNET_SERVERS`: servers that must be in every roster.
    pub pins: BTreeSet<PeerId>,
    /// `ZIPNET_MIN_SERVERS`: the smallest roster; `None`: every pin.
    pub min_servers: Option<u32>,
    /// The first round to read; `None`: the oldest available. Set by the caller, not by a variable.
    pub from: Option<Round>,
    /// The last record that an earlier reader delivered, with its log and digest. It overrides `from`.
    pub after: Option<(LogId, Round, Digest)>,
}

/// How lines are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// For people.
    #[default]
    Human,
    /// One JSON object per line.
    Json,
}

impl Config {
    /// The round period in the node's descriptor, if it has one.
    #[must_use]
    pub fn described_period(&self) -> Option<Duration> {
        self.descriptor.as_ref()?.client_settings.round_period()
    }

    /// Reads and checks everything at once, so that an operator sees every mistake and not only the first.
    ///
    /// An empty value counts as unset. Variables that do not begin with `ZIPNET_` are ignored, except `RUST_LOG`
    /// and the switch for tests.
    /// `build` supplies the round parameters that neither a variable nor a descriptor sets.
    ///
    /// # Errors
    /// Every mistake; the node exits with [`ExitCode::Config`](zipnet_facts::ExitCode::Config).
    pub fn from_env(
        role: Role,
        env: &BTreeMap<String, String>,
        build: Build,
    ) -> Result<(Self, Vec<Warning>), Vec<ConfigError>> {
        let env = &mut env.clone();
        let mut warnings = Vec::new();
        let descriptor = described::apply(role, env, &mut warnings)?.map(Arc::new);
        let derivations = Derivations::default();
        let mut reader = Reader { role, env, errors: Vec::new(), warnings, derivations };
        reader.names();

        let instance = reader.instance();
        let universe_name = reader.universe_name();
        let universe = UniqueId::from_text(&universe_name);
        let params = read_parameters(env, &build.params).map_err(|errors| reader.errors.extend(errors)).ok();
        let secret = reader.secret(instance.as_ref());
        let me = secret.as_ref().map(|secret| Identity::from_secret(secret).peer());
        let bootstrap = reader.bootstrap(descriptor.as_deref(), me);
        let listen = reader.address(LISTEN);
        let advertise = reader.advertise();
        let uses_tcp = reader.flag(TCP);
        let proxy = reader.proxy();
        let state_dir = reader.text(STATE_DIR).map(str::to_owned);
        // A client's audit log would show in which rounds it has written.
        let audit_log = reader.text(AUDIT_LOG).filter(|_| role != Role::Client).map(str::to_owned);
        let announce_interval = reader.duration(ANNOUNCE_INTERVAL);
        let strangers_max = reader.strangers_max();
        let (allowed_clients_file, clients) = reader.allowed_clients().unzip();
        let has_list = clients.is_some();
        let clients = clients.unwrap_or_default();
        let metrics = reader.metrics();
        let log_filter = reader.text(RUST_LOG).unwrap_or_default().to_owned();
        let format = reader.format();
        let (attestation, wanted) = reader.attestation();
        let tuning = reader.tuning();
        let part = match role {
            Role::Server => {
                reader.server(instance.as_ref(), has_list.then_some(&clients.counted)).map(Part::Server)
            }
            Role::Aggregator => Some(Part::Aggregator(reader.aggregator(me, &bootstrap))),
            Role::Client => Some(Part::Client(reader.client(params.as_ref()))),
        };

        let Reader { errors, mut warnings, derivations, .. } = reader;
        // The descriptor's cadence is that of all clients.
        if descriptor.as_ref().is_some_and(|descriptor| descriptor.client_settings.get(CADENCE).is_some()) {
            warnings.retain(|warning| !matches!(warning, Warning::Cadence { .. }));
        }
        let config = match (instance, part, listen, params) {
            (Some(instance), Some(part), Some(listen), Some(params)) if errors.is_empty() => Self {
                build: Build { params, ..build },
                instance,
                descriptor,
                universe_name,
                universe,
                secret,
                reader_key: None,
                derivations,
                bootstrap,
                listen,
                advertise,
                uses_tcp,
                proxy,
                state_dir,
                audit_log,
                announce_interval,
                strangers_max,
                allowed_clients: has_list.then(|| Arc::new(clients.counted)),
                allowed_clients_file,
                pending_clients: clients.pending,
                accepted_clients: clients.accepted,
                allowed_readers: clients.readers,
                metrics,
                log_filter,
                format,
                attestation,
                wanted,
                tuning,
                is_test: is_test(env),
                part,
            },
            _ => return Err(errors),
        };

        let errors = config.unsafe_settings();
        warnings.extend((role == Role::Client && !config.may_write()).then_some(Warning::NoDescriptor));
        if errors.is_empty() { Ok((config, warnings)) } else { Err(errors) }
    }

    /// Like [`Self::from_env`] for a reader, which uses a client's variables except those that only concern publishing.
    ///
    /// # Errors
    /// Every mistake.
    pub fn reader_from_env(
        env: &BTreeMap<String, String>,
        build: Build,
    ) -> Result<(Self, Vec<Warning>), Vec<ConfigError>> {
        let without_message = env.iter().filter(|(name, _)| *name != MESSAGE);
        let read = without_message.map(|(name, value)| (name.clone(), value.clone())).collect();
        let (config, mut warnings) = Self::from_env(Role::Client, &read, build)?;
        config.check_reader().map_err(|error| vec![error])?;
        warnings.retain(|warning| !warning.concerns_writing());
        let set = |name: &&str| env.get(*name).is_some_and(|value| !value.is_empty());
        let publishing =
            zipnet_facts::VARIABLES.iter().filter(|variable| variable.policy().is_for_publishing);
        let unused = publishing.map(|variable| variable.name).filter(set);
        warnings.extend(unused.map(|variable| Warning::UnusedByReader { variable }));
        Ok((config.into_reader(None), warnings))
    }

    /// Turns a client's configuration into a reader's. Other roles are unchanged.
    #[must_use]
    pub fn into_reader(mut self, from: Option<Round>) -> Self {
        if let Part::Client(ClientPart { pins, min_servers, .. }) = self.part {
            self.part = Part::Reader(ReaderPart { pins, min_servers, from, after: None });
        }
        self
    }

    /// The committee that a server belongs to.
    #[must_use]
    pub fn group(&self) -> Option<GroupId> {
        let Part::Server(part) = &self.part else { return None };
        Some(part.committee_secret.group_id(&self.instance, &self.build.signature()))
    }

    /// The smallest roster that a client accepts, if it is configured or follows from pins.
    #[must_use]
    pub fn server_floor(&self) -> Option<usize> {
        let Part::Client(part) = &self.part else { return None };
        let floor = part.min_servers.and_then(|floor| usize::try_from(floor).ok());
        floor.max(Some(part.pins.len()).filter(|pins| *pins > 0))
    }

    /// The content of `ZIPNET_ALLOWED_CLIENTS`, if that is set.
    #[must_use]
    pub fn client_list(&self) -> Option<ClientList> {
        Some(ClientList {
            counted: self.allowed_clients.as_deref()?.clone(),
            pending: self.pending_clients.clone(),
            accepted: self.accepted_clients.clone(),
            readers: self.allowed_readers.clone(),
        })
    }

    /// Replaces that content.
    pub fn set_client_list(&mut self, list: ClientList) {
        self.allowed_clients = Some(Arc::new(list.counted));
        self.pending_clients = list.pending;
        self.accepted_clients = list.accepted;
        self.allowed_readers = list.readers;
    }

    /// The role on the wire, where a reader is a client.
    #[must_use]
    pub const fn role(&self) -> Role {
        match self.part {
            Part::Server(_) => Role::Server,
            Part::Aggregator(_) => Role::Aggregator,
            Part::Client(_) | Part::Reader(_) => Role::Client,
        }
    }
}
