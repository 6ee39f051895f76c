//! The configuration of publishers and readers: which instance to join, how to reach it, and which servers to trust.

use core::num::NonZeroU32;
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::layout::params::{Layout, RoundParams};
use zipnet_core::types::id::{PeerId, Role, Round, UniqueId};
use zipnet_facts::url::redacted;
use zipnet_facts::variable::{
    CADENCE, DESCRIPTOR, LAYOUT, MAX_MESSAGE_BYTES, MESSAGE, NUM_SLOTS, ROW_BYTES, SECRET_FILE, SEND_DELAY,
    SEND_DELAY_MOST, SLOT_BYTES, TAG_LEN, TEST_SWITCH,
};
use zipnet_link::config::{
    Build, Config as NodeConfig, ConfigError, Derivations, Part, PeerAddress, ProxyChoice,
    Warning as NodeWarning, parameter_settings, read_parameters,
};
use zipnet_link::connection::transport::Address;
use zipnet_link::status::CONNECT_TIMEOUT;
use zipnet_reader::conversation::Conversation;
use zipnet_reader::{ARCHIVE_WAIT, Downloader, MemberStart, Position, Positions, Settings};
use zipnet_transport::addresses::{default_folder, homes};
use zipnet_transport::archive::Source;
use zipnet_transport::attestation::Trust;
use zipnet_transport::settings::{CONFIG, Sources, UnreadableFile, read_named_files};
use zipnet_transport::shared_reading::RunningClient;
use zipnet_transport::{environment, platform, proxy};

use crate::warning::{Warn, Warning};

/// The settings of a [`crate::Publisher`] or a [`crate::Reader`].
///
/// [`Config::new`] and [`Config::from_variables`] validate their input, so that its mistakes do not surface later.
#[derive(Clone, Debug)]
pub struct Config {
    /// Always a client's configuration.
    node: NodeConfig,
    pub(crate) connect_timeout: Duration,
    /// See [`Config::for_page`].
    pub(crate) is_for_page: bool,
    /// See [`Config::for_member`].
    pub(crate) member: Option<MemberStart>,
    pub(crate) from: Option<Round>,
    after: Option<Position>,
    earlier: Vec<Position>,
    archives: Vec<Location>,
    archive_wait: Duration,
    /// The folder of the queue, if this is the reader of an archive.
    pub(crate) queue: Option<PathBuf>,
    /// See [`Config::client_folders`].
    client_folders: Vec<PathBuf>,
    /// Where an archive or a member resumes.
    archived: Option<Positions>,
    /// The warnings about the variables, from before any setter was called.
    warnings: Vec<NodeWarning>,
    /// About the lines of the configuration file that are ignored.
    file_warnings: Vec<String>,
    pub(crate) warn: Warn,
    pub(crate) trust: Trust,
}

/// The URL or folder of an archive. Its debug form has no credentials.
#[derive(Clone, PartialEq)]
struct Location(String);

impl core::fmt::Debug for Location {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        redacted(&self.0).fmt(f)
    }
}

/// Every error in a configuration. It is displayed with one error per line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
pub struct Mistakes(pub Vec<ConfigError>);

impl Config {
    /// The [archive](Config::archive) that an aggregator with `ZIPNET_HISTORY_DAYS` serves over its links.
    pub const HISTORY: &str = "zipnet:history";

    /// A configuration for the instance with this name, such as `acme.mixer.mainnet`. The defaults are a fresh
    /// identity, no bootstrap peers, no pinned servers, a port chosen by the system, and no state folder. Its
    /// publisher sends only cover traffic, because writing needs [a descriptor](Self::from_descriptor).
    ///
    /// # Errors
    /// If the name is not a valid instance name.
    pub fn new(instance: &str) -> Result<Self, Mistakes> {
        Self::from_variables(&BTreeMap::from([("ZIPNET_INSTANCE".to_owned(), instance.to_owned())]))
    }

    /// Takes the instance, its layout, addresses, pins, floors and client settings from a descriptor file, like
    /// `ZIPNET_DESCRIPTOR`. The pins then follow the operators' signed statements. Setters can add pins and raise floors,
    /// but not lower them. A cadence or send delay that differs from the descriptor's is an error.
    ///
    /// # Errors
    /// If the file cannot be read, or is not a valid descriptor.
    pub fn from_descriptor(path: impl AsRef<Path>) -> Result<Self, Mistakes> {
        let path = path.as_ref().to_string_lossy().into_owned();
        Self::from_variables(&BTreeMap::from([(DESCRIPTOR.to_owned(), path)]))
    }

    /// Reads a client's settings as `zipnet-client` does; `docs/reference/settings.md` lists them. Environment
    /// variables override the file that `ZIPNET_CONFIG` names, which overrides `zipnet-secret` in
    /// `CREDENTIALS_DIRECTORY`.
    ///
    /// # Errors
    /// With every invalid or missing setting.
    pub fn from_env() -> Result<Self, Mistakes> {
        let unreadable = |UnreadableFile { path, reasons }| {
            let mistake = |why| ConfigError::Unreadable { file: CONFIG, path: path.clone(), why };
            Mistakes(reasons.into_iter().map(mistake).collect())
        };
        let environment = environment::of_process().map_err(Mistakes)?;
        let sources = Sources::collect(Role::Client, None, &environment).map_err(unreadable)?;
        let mut config = Self::from_variables(&sources.variables()).map_err(|Mistakes(mistakes)| {
            Mistakes(mistakes.into_iter().map(|mistake| sources.locate(mistake).1).collect())
        })?;
        config.node.proxy.clone_from(&sources.proxy);
        let file_warnings = sources.other_folder().into_iter().chain(sources.warnings).collect();
        Ok(Self { file_warnings, ..config })
    }

    /// Reads the settings from this map. An empty value counts as unset, and `…_FILE` variables are read. Of the
    /// environment, only `DANGER_ZIPNET_TEST` and the [proxy](Self::proxy) count.
    ///
    /// # Errors
    /// With every invalid or missing setting.
    pub fn from_variables(variables: &BTreeMap<String, String>) -> Result<Self, Mistakes> {
        let mut variables = variables.clone();
        // A publisher's messages come from `send`, which returns a receipt.
        variables.remove(MESSAGE);
        variables.extend(std::env::var(TEST_SWITCH).map(|value| (TEST_SWITCH.to_owned(), value)));
        let folder = variables.get(SECRET_FILE).and_then(|file| Path::new(file).parent()).map(Path::to_owned);
        read_named_files(Role::Client, &mut variables).map_err(Mistakes)?;
        let (mut node, warnings) =
            NodeConfig::from_env(Role::Client, &variables, Build::CURRENT).map_err(Mistakes)?;
        node.proxy.folder = folder;
        Ok(Self {
            node,
            connect_timeout: CONNECT_TIMEOUT,
            is_for_page: false,
            member: None,
            from: None,
            after: None,
            earlier: Vec::new(),
            archives: Vec::new(),
            archive_wait: ARCHIVE_WAIT,
            queue: None,
            client_folders: Vec::new(),
            archived: None,
            warnings,
            file_warnings: Vec::new(),
            warn: Warn::default(),
            trust: platform::trust(),
        })
    }

    /// Replaces the default universe, `mosaik.universe`. Only federations that must be isolated from others need this.
    #[must_use]
    pub fn universe(mut self, name: &str) -> Self {
        self.node.universe = UniqueId::from_text(name);
        self.node.universe_name = name.to_owned();
        self
    }

    /// Uses the coded layout with these sizes, like `ZIPNET_LAYOUT=coded`. They must be those of the instance.
    ///
    /// # Errors
    /// If a size is out of range, or the descriptor has other round parameters.
    pub fn coded_layout(self, row_bytes: u32, max_message_bytes: u32) -> Result<Self, Mistakes> {
        self.layout(Layout::Coded, &[(ROW_BYTES, row_bytes), (MAX_MESSAGE_BYTES, max_message_bytes)])
    }

    /// Uses the slot layout with these sizes instead of 64, 256 and 16. They must be those of the instance.
    ///
    /// # Errors
    /// If a size is out of range, or the descriptor has other round parameters.
    pub fn slot_layout(self, num_slots: u32, slot_bytes: u32, tag_len: u32) -> Result<Self, Mistakes> {
        self.layout(Layout::Slots, &[(NUM_SLOTS, num_slots), (SLOT_BYTES, slot_bytes), (TAG_LEN, tag_len)])
    }

    fn layout(mut self, layout: Layout, sizes: &[(&str, u32)]) -> Result<Self, Mistakes> {
        let sizes = sizes.iter().map(|(name, size)| ((*name).to_owned(), size.to_string()));
        let variables = sizes.chain([(LAYOUT.to_owned(), layout.to_string())]).collect();
        let params = read_parameters(&variables, &RoundParams::DEFAULT).map_err(Mistakes)?;
        if let Some(descriptor) = &self.node.descriptor
            && let Some(((variable, value), (_, described))) = parameter_settings(&params)
                .into_iter()
                .zip(parameter_settings(&descriptor.params))
                .find(|(given, described)| given != described)
        {
            let expected = format!("{described}, as in the descriptor");
            return Err(Mistakes(vec![ConfigError::Invalid { variable, value, expected }]));
        }
        self.node.build.params = params;
        Ok(self)
    }

    /// Sets this node's identity. By default each run draws a fresh one, so it cannot be linked to other runs by its
    /// identity, and has to register again. [`NodeSecret::from_legacy_text`] gives the identity that a text had in
    /// release d345382. A reader always draws a fresh identity, and uses the secret only as its key to a private instance.
    #[must_use]
    pub fn secret(mut self, secret: NodeSecret) -> Self {
        self.node.secret = Some(Arc::new(secret));
        self.node.derivations = Derivations::default();
        self.warnings.retain(|warning| *warning != NodeWarning::ShortSecret);
        self
    }

    /// Adds a bootstrap peer: any server or the aggregator. Parse the `peer=` value that the node prints at startup, as
    /// in `"…@host:port".parse()`.
    #[must_use]
    pub fn bootstrap(mut self, peer: PeerAddress) -> Self {
        self.node.bootstrap.push(peer);
        self
    }

    /// A relay through which a publisher reaches the aggregator, like an entry of `ZIPNET_RELAYS`. Call it for each; a relay
    /// without an address is ignored. While none is usable, the publisher dials the aggregator. A reader ignores it.
    #[must_use]
    pub fn relay(mut self, relay: PeerAddress) -> Self {
        if let (Part::Client(part), Some(_)) = (&mut self.node.part, &relay.address) {
            part.relays.push(relay);
        }
        self
    }

    /// Pins a server, which must then be in every roster. Call it for each. Without pins, anonymity depends on what the
    /// network claims about the servers, and a reader trusts the first roster that it sees.
    #[must_use]
    pub fn server(mut self, server: PeerId) -> Self {
        if let Part::Client(part) = &mut self.node.part {
            part.pins.insert(server);
        }
        self
    }

    /// Sets the minimum roster size. The default is the number of pins or, without pins, the largest roster accepted so
    /// far.
    #[must_use]
    pub fn min_servers(mut self, count: NonZeroU32) -> Self {
        let least = self.node.descriptor.as_ref().and_then(|descriptor| descriptor.min_servers);
        if let Part::Client(part) = &mut self.node.part {
            part.min_servers = least.max(Some(count.get()));
        }
        self
    }

    /// Messages go only into rounds that the servers finish with at least this many participants; other rounds carry cover
    /// traffic. The default is 1, which allows a round that names its author. A floor that few clients share can identify
    /// them. A reader ignores it.
    #[must_use]
    pub fn min_participants(mut self, count: NonZeroU32) -> Self {
        let least = self.node.least_participants();
        if let Part::Client(part) = &mut self.node.part {
            part.min_participants = least.max(count.get());
        }
        self
    }

    /// Sends messages only in every n-th period, and cover traffic in the others. The default is the descriptor's, or
    /// else 1. A cadence that few clients share can identify them, so a publisher does not connect with another than its
    /// descriptor's. A reader ignores it.
    #[must_use]
    pub fn cadence(mut self, rounds: NonZeroU32) -> Self {
        if let Part::Client(part) = &mut self.node.part {
            part.cadence = rounds.get();
        }
        self.warnings.retain(|warning| !matches!(warning, NodeWarning::Cadence { .. }));
        let described = self.node.descriptor.as_ref().and_then(|it| it.client_settings.get(CADENCE));
        if described.is_none() && rounds.get() > 1 {
            self.warnings.push(NodeWarning::Cadence { cadence: rounds.get() });
        }
        self
    }

    /// Delays messages by a random number of rounds with this mean, like `ZIPNET_SEND_DELAY`, so that the time
    /// of writing says less about their author. One message then leaves in `rounds + 1` rounds on average.
    /// The default is the descriptor's, or else 0. All clients should have the same value. A reader ignores it.
    ///
    /// # Errors
    /// If `rounds` exceeds 1,000, or differs from the descriptor's.
    pub fn send_delay(mut self, rounds: u32) -> Result<Self, Mistakes> {
        if rounds > SEND_DELAY_MOST {
            let expected = format!("a number of rounds from 0 to {SEND_DELAY_MOST}");
            return Err(Mistakes(vec![ConfigError::Invalid {
                variable: SEND_DELAY,
                value: rounds.to_string(),
                expected,
            }]));
        }
        if let Part::Client(part) = &mut self.node.part {
            part.send_delay = rounds;
        }
        self.compare_with_descriptor(SEND_DELAY, rounds)?;
        Ok(self)
    }

    fn compare_with_descriptor(&self, name: &'static str, value: u32) -> Result<(), Mistakes> {
        let settings = self.node.descriptor.as_ref().map(|descriptor| &descriptor.client_settings);
        let error = settings.and_then(|settings| settings.contradiction(name, &value.to_string()));
        error.map_or(Ok(()), |error| Err(Mistakes(vec![error])))
    }

    /// Presents quotes of the TDX guest that this program runs in, like `ZIPNET_ATTESTATION=tdx`. An instance that gates
    /// its clients requires them; see `docs/operating/attestation.md`.
    #[must_use]
    pub const fn tdx_attestation(mut self) -> Self {
        self.node.wanted.quotes = true;
        self
    }

    /// Replaces the platform and Intel's root in zipnet's own tests. It is not part of the stable API, and no setting
    /// leads here.
    #[doc(hidden)]
    #[must_use]
    pub fn trust_for_tests(mut self, trust: Trust) -> Self {
        self.trust = trust;
        self
    }

    /// Sets the address of the UDP socket. The default is `[::]:0`, which covers IPv4 and IPv6.
    #[must_use]
    pub fn listen(mut self, address: SocketAddr) -> Self {
        self.node.listen = Address(address.to_string());
        self
    }

    /// Connects only through this proxy, like `--proxy`: `socks5://127.0.0.1:9050` for Tor, or
    /// `http://user:password@proxy.example:3128`. The program then sends no UDP and resolves no other name, also for
    /// archives. With `none`, it connects directly.
    ///
    /// The default is the proxy of `ZIPNET_PROXY`, `all_proxy` or the last `zipnet join`. If those disagree, connecting
    /// fails with [`ConnectError::Config`](crate::ConnectError::Config).
    ///
    /// # Errors
    /// If the URL has another scheme, or no port.
    pub fn proxy(mut self, url: &str) -> Result<Self, Mistakes> {
        self.node.proxy.explicit = Some(url.parse().map_err(|mistake| Mistakes(vec![mistake]))?);
        Ok(self)
    }

    /// Chooses the proxy once, so that links and archives get the same one.
    pub(crate) fn choose_proxy(&mut self) -> Result<ProxyChoice, Mistakes> {
        let choice = proxy::choose(&self.node.proxy).map_err(|mistake| Mistakes(vec![mistake]))?;
        Ok(self.node.proxy.explicit.insert(choice).clone())
    }

    /// Sets the state folder, which holds the address book. By default, a node with a [`Config::secret`] uses a folder
    /// below the user's state folder, and one without keeps no state. A reader uses the subfolder `reader`.
    #[must_use]
    pub fn state_dir(mut self, folder: &Path) -> Self {
        self.node.state_dir = Some(folder.to_string_lossy().into_owned());
        self
    }

    /// Sets how long [`crate::Publisher::connect`] and [`crate::Reader::connect`] may take. The default is 30 seconds.
    #[must_use]
    pub const fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// Sets a reader's first round. The default is the oldest that the nodes keep. A publisher ignores it.
    ///
    /// To continue where an earlier reader has stopped, use [`Config::resume_after`]: a round number cannot tell logs apart.
    #[must_use]
    pub const fn from(mut self, round: Round) -> Self {
        self.from = Some(round);
        self
    }

    /// Makes a reader continue after this broadcast, overriding [`Config::from`]. If the instance has begun another log
    /// since, the reader warns and reads that one from its first round. With an [archive](Config::archive), the rest of
    /// the old log comes first.
    #[must_use]
    pub const fn resume_after(mut self, position: Position) -> Self {
        self.after = Some(position);
        self
    }

    /// The last position in a log before that of [`Config::resume_after`]. Call it for each, oldest first. A node that still
    /// serves that log then cannot make the reader repeat it, even if the operators have not declared its end.
    #[must_use]
    pub fn earlier_position(mut self, position: Position) -> Self {
        self.earlier.push(position);
        self
    }

    /// How long a reader retries archives that are unavailable or lag, before it reports a gap. The default is ten minutes.
    #[must_use]
    pub const fn archive_wait(mut self, wait: Duration) -> Self {
        self.archive_wait = wait;
        self
    }

    /// An archive from which a reader fetches the records that the nodes no longer keep: an `http://` or `https://` URL, or a
    /// folder. Call it for each. They are tried in order, before those of the descriptor, and need not be trusted.
    /// The aggregator's history comes last, unless [`Config::HISTORY`] gives it another place.
    #[must_use]
    pub fn archive(mut self, url_or_folder: impl Into<String>) -> Self {
        self.archives.push(Location(url_or_folder.into()));
        self
    }

    /// Makes [`crate::Publisher::connect_with_reader`] return at once and outlast refusals, and makes its reader give
    /// previews, for `zipnet join`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn for_page(mut self) -> Self {
        if let Part::Client(part) = &mut self.node.part {
            part.outlasts_refusals = true;
        }
        Self { is_for_page: true, ..self }
    }

    /// Like [`Self::for_page`], with a reader that continues this conversation. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn for_member(self, conversation: &Conversation) -> Self {
        Self {
            member: Some(conversation.start()),
            archived: Some(conversation.positions()),
            ..self.for_page()
        }
    }

    /// Puts the aggregator's history before the other archives, unless it is among them.
    pub(crate) fn with_history(mut self) -> Self {
        let history = Location(Self::HISTORY.to_owned());
        if !self.archives.contains(&history) {
            self.archives.insert(0, history);
        }
        self
    }

    /// Puts it after all others instead, unless it is among them.
    pub(crate) fn with_history_last(mut self) -> Self {
        let described = self.node.descriptor.iter().flat_map(|descriptor| descriptor.archives.clone());
        for location in described.chain([Self::HISTORY.to_owned()]).map(Location) {
            if !self.archives.contains(&location) {
                self.archives.push(location);
            }
        }
        self
    }

    /// Replaces all archives by one, for `zipnet archive --verify`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn only_archive(mut self, url_or_folder: impl Into<String>) -> Self {
        self.node.descriptor.iter_mut().for_each(|descriptor| Arc::make_mut(descriptor).archives.clear());
        self.archives.clear();
        self.archive(url_or_folder)
    }

    /// Further state folders in which the member's client may run, for `zipnet tail`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn client_folders(self, client_folders: Vec<PathBuf>) -> Self {
        Self { client_folders, ..self }
    }

    /// The member's client, if it runs and a reader of a private instance should read through it. An archive reads all
    /// the time, and needs a status of its own.
    pub(crate) async fn running_client(&self) -> Option<RunningClient> {
        if !self.node.is_private() || self.queue.is_some() {
            return None;
        }
        let by_secret = self.node.secret.as_ref().and_then(|secret| {
            default_folder(&homes(), self.node.instance.name(), Identity::from_secret(secret).peer()).ok()
        });
        let own = self.node.state_dir.as_ref().map(PathBuf::from).or(by_secret);
        for folder in own.iter().chain(&self.client_folders) {
            if let Some(client) = RunningClient::connect(folder).await {
                return Some(client);
            }
        }
        None
    }

    /// Refuses a reader to which no node would send a round.
    pub(crate) fn check_key(&self) -> Result<(), Mistakes> {
        if self.node.is_private() && self.node.secret.is_none() {
            return Err(Mistakes(vec![ConfigError::NoReaderKey]));
        }
        Ok(())
    }

    /// Makes a reader that of `zipnet archive`, whose queue is in this folder. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn archive_queue(mut self, folder: &Path) -> Self {
        self.queue = Some(folder.to_owned());
        self
    }

    /// Resumes where the files of `zipnet archive` say. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn archive_positions(mut self, positions: Positions) -> Self {
        self.archived = Some(positions);
        self
    }

    /// The settings of a reader's catch-up, and its archives in the order in which they are tried. `None` stands for
    /// the aggregator's history.
    pub(crate) fn catch_up(&self, proxy: &ProxyChoice) -> (Settings, Vec<Option<Source>>) {
        let own = Vec::from_iter(self.archives.iter().map(|location| &location.0));
        let described = self.node.descriptor.iter().flat_map(|descriptor| &descriptor.archives);
        let locations = own.iter().copied().chain(described.filter(|url| !own.contains(url)));
        let queue = self.queue.iter().map(|folder| Some(Source::folder(folder)));
        let source = |location: &String| Source::new(location, proxy);
        let sources =
            Vec::from_iter(locations.map(|it| (it != Self::HISTORY).then(|| source(it))).chain(queue));
        let name =
            |source: &Option<Source>| source.as_ref().map_or(Downloader::NAME.to_owned(), Source::to_string);
        let is_earlier = |it: &&Position| self.after.is_some_and(|after| after.parts().0 != it.parts().0);
        let settings = Settings {
            instance: self.node.instance.name().to_owned(),
            params: self.node.build.params,
            pins: if let Part::Client(part) = &self.node.part { part.pins.clone() } else { [].into() },
            positions: self.archived.clone().unwrap_or_else(|| {
                self.earlier.iter().filter(is_earlier).copied().chain(self.after).collect()
            }),
            archives: sources.iter().map(name).collect(),
            archive_wait: self.archive_wait,
        };
        (settings, sources)
    }

    /// The name and round parameters of the instance, for `zipnet archive`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn instance(&self) -> (&str, RoundParams) {
        (self.node.instance.name(), self.node.build.params)
    }

    /// Calls `handler` with every [`Warning`], from the call of `connect` on. It must not block. Without it, warnings go to
    /// the `log` facade, with the target `zipnet`.
    #[must_use]
    pub fn on_warning(mut self, handler: impl Fn(&Warning) + Send + Sync + 'static) -> Self {
        self.warn = Warn::to(handler);
        self
    }

    /// The unsafe or questionable settings for a publisher, such as a missing descriptor.
    #[must_use]
    pub fn warnings(&self) -> Vec<Warning> {
        let of_file = self.file_warnings.iter().map(|text| Warning::new("config", text));
        of_file.chain(self.warnings.iter().map(|warning| Warning::new("config", warning))).collect()
    }

    /// The maximum length of a message, in bytes.
    #[must_use]
    pub const fn payload_bytes(&self) -> usize {
        self.node.build.params.payload_bytes()
    }

    /// Reports the warnings, and returns the node configuration of a publisher.
    pub(crate) fn publisher(self) -> Result<NodeConfig, Mistakes> {
        if let Part::Client(part) = &self.node.part {
            self.compare_with_descriptor(CADENCE, part.cadence)?;
        }
        self.warnings().iter().for_each(|warning| self.warn.tell(warning));
        Ok(self.node)
    }

    /// Refuses a reader that could not tell genuine records from forged ones.
    pub(crate) fn check_trust(&self) -> Result<(), Mistakes> {
        self.node.check_reader().map_err(|mistake| Mistakes(vec![mistake]))
    }

    /// Like [`Self::publisher`], for a reader.
    pub(crate) fn reader(self) -> NodeConfig {
        self.file_warnings.iter().for_each(|text| self.warn.tell(&Warning::new("config", text)));
        for warning in self.warnings.iter().filter(|warning| !warning.concerns_writing()) {
            self.warn.tell(&Warning::new("config", warning));
        }
        self.node.into_reader(self.from)
    }
}

#[cfg(test)]
mod tests {
    use zipnet_link::config::descriptor::Descriptor;

    use super::*;

    #[test]
    fn every_mistake_is_told_at_once() {
        let variables = [("ZIPNET_CADENCE", "0"), ("ZIPNET_BOOTSTRAP", "nobody")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let mistakes = Config::from_variables(&variables).expect_err("three mistakes").to_string();
        assert_eq!(mistakes.lines().count(), 3, "{mistakes}");
        assert!(mistakes.starts_with("ZIPNET_INSTANCE is not set"), "{mistakes}");
        assert!(Config::new("").is_err());
    }

    #[test]
    fn a_missing_descriptor_is_a_warning_and_a_reader_needs_pins_then() {
        let config = Config::new("acme.mainnet").unwrap();
        let [warning] = &config.warnings()[..] else { panic!("{:?}", config.warnings()) };
        assert!(warning.to_string().starts_with("ZIPNET_DESCRIPTOR is not set"), "{warning}");
        assert!(config.check_trust().is_err() && config.server(PeerId([1; 32])).check_trust().is_ok());
    }

    #[test]
    fn a_cadence_above_one_is_a_warning() {
        let with = |cadence| {
            let variables =
                [("ZIPNET_INSTANCE", "acme.mainnet"), ("ZIPNET_CADENCE", cadence), (TEST_SWITCH, "true")];
            Config::from_variables(&variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
                .unwrap()
        };
        for config in [with("3"), with("").cadence(NonZeroU32::new(3).unwrap())] {
            let [warning] = &config.warnings()[..] else { panic!("{:?}", config.warnings()) };
            assert!(warning.to_string().starts_with("ZIPNET_CADENCE=3: "), "{warning}");
            assert_eq!(config.cadence(NonZeroU32::MIN).warnings(), []);
        }
    }

    #[test]
    fn setters_cannot_contradict_a_descriptor() {
        let config = || Config::from_descriptor("../tests/fixtures/descriptor-3.json").unwrap();
        config().send_delay(3).unwrap().cadence(NonZeroU32::MIN).publisher().unwrap();

        let error = config().send_delay(0).unwrap_err().to_string();
        assert!(error.starts_with("ZIPNET_SEND_DELAY=0 is invalid: expected 3"), "{error}");
        let error = config().cadence(NonZeroU32::new(2).unwrap()).publisher().unwrap_err().to_string();
        assert!(error.starts_with("ZIPNET_CADENCE=2 is invalid: expected 1"), "{error}");
    }

    #[test]
    fn a_layout_sets_the_message_limit_and_cannot_contradict_a_descriptor() {
        let config = || Config::new("acme.mainnet").unwrap();
        assert_eq!(config().coded_layout(32, 4096).unwrap().payload_bytes(), 4096);
        assert_eq!(config().slot_layout(8, 512, 16).unwrap().payload_bytes(), 496);
        let error = config().coded_layout(129, 4096).unwrap_err().to_string();
        assert!(error.starts_with("ZIPNET_ROW_BYTES=129 is invalid"), "{error}");

        let descriptor = Descriptor::parse(include_str!("../../tests/fixtures/descriptor-1.json")).unwrap();
        let mut described = config();
        described.node.descriptor = Some(Arc::new(descriptor));
        let described = described.slot_layout(64, 256, 16).unwrap();
        assert_eq!(
            described.coded_layout(32, 1024).unwrap_err().to_string(),
            "ZIPNET_LAYOUT=coded is invalid: expected slots, as in the descriptor"
        );
    }

    #[test]
    fn setters_say_what_the_variables_say() {
        let peer = format!("{}@127.0.0.1:7", "ab".repeat(32));
        let pin = "cd".repeat(32);
        let variables = [
            ("ZIPNET_INSTANCE", "acme.mainnet"),
            ("ZIPNET_UNIVERSE", "elsewhere"),
            ("ZIPNET_BOOTSTRAP", &peer),
            ("ZIPNET_SERVERS", &pin),
            ("ZIPNET_MIN_SERVERS", "2"),
            ("ZIPNET_CADENCE", "3"),
            ("ZIPNET_MIN_PARTICIPANTS", "3"),
            ("ZIPNET_SEND_DELAY", "1000"),
            ("ZIPNET_ATTESTATION", "tdx"),
            ("ZIPNET_LISTEN", "127.0.0.1:0"),
            ("ZIPNET_STATE_DIR", "/tmp/state"),
            ("ZIPNET_PROXY", "socks5://me:password@127.0.0.1:9050"),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let read = Config::from_variables(&variables).unwrap();
        assert!(!format!("{read:?}").contains("password"));
        let (two, three) = (NonZeroU32::new(2).unwrap(), NonZeroU32::new(3).unwrap());
        let set = Config::new("acme.mainnet").unwrap().universe("elsewhere").bootstrap(peer.parse().unwrap());
        let set = set.server(PeerId([0xcd; 32])).min_servers(two).cadence(three).min_participants(three);
        let set =
            set.listen("127.0.0.1:0".parse().unwrap()).state_dir(Path::new("/tmp/state")).tdx_attestation();
        assert!(set.clone().send_delay(1_001).is_err());
        let set = set.send_delay(1_000).unwrap().proxy("socks5://me:password@127.0.0.1:9050").unwrap();
        assert!(!format!("{set:?}").contains("password"));
        let sorted = |config: &Config| {
            let mut config = config.clone();
            // A variable is one source among others, whereas the setter decides.
            let named = config.node.proxy.sources.pop().map(|source| source.choice.unwrap());
            config.node.proxy.explicit = config.node.proxy.explicit.or(named);
            config.warnings.sort_by_key(ToString::to_string);
            format!("{config:?}")
        };
        assert_eq!(sorted(&set), sorted(&read));
        let reader = set.from(Round(7)).reader();
        let Part::Reader(part) = reader.part else { panic!("a reader has its part") };
        assert_eq!((part.from, part.min_servers, part.pins.len()), (Some(Round(7)), Some(2), 1));
    }
}
