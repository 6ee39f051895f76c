//! Runs a client or a reader inside another program. It needs no state folder.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_facts::{ExitCode, Fact};
use zipnet_link::config::descriptor::STATEMENTS_FILE;
use zipnet_link::config::{Config, Derivations, Part};
use zipnet_link::connection::admit::edition;
use zipnet_link::control::{Consumer, Exit, Handle, Output};
use zipnet_link::event::Event;
use zipnet_link::host::{Host, is_disk_full};
use zipnet_link::{drivers::client, drivers::reader, state_files::remembered};

use crate::addresses::default_folder;
use crate::attestation::{Criteria, Trust};
use crate::clock::Clock;
use crate::folder::{FolderError, StateFolder};
use crate::network::{FAREWELL, QuicLink};
use crate::runtime::Runtime;
use crate::shared_reading::Sharing;
use crate::startup::{Prepared, StartupError, open_link};
use crate::{derivation, platform, system};

/// A client or reader that has its port, and its state folder if it uses one.
#[derive(Debug)]
pub struct Embedded {
    /// With a secret, and with an address for every bootstrap peer.
    pub config: Config,
    /// Dials only.
    pub link: QuicLink,
    /// What the operator should know about the settings.
    pub warnings: Vec<String>,
    folder: Option<StateFolder>,
    criteria: Option<Criteria>,
    consumer: Option<Arc<dyn Consumer>>,
}

impl Embedded {
    /// Completes the configuration and opens the port. Call it within a runtime.
    ///
    /// A configured state folder must be usable, unless the disk is too full to create it. Without one, an ephemeral
    /// identity uses no folder, and a fixed identity uses the default folder, by `HOME` and `XDG_STATE_HOME` in
    /// `environment`, if it is writable.
    ///
    /// # Errors
    /// See [`StartupError`].
    pub fn new(config: Config, environment: &BTreeMap<String, String>) -> Result<Self, StartupError> {
        Self::with_trust(config, environment, platform::trust())
    }

    /// Like [`Self::new`], with another platform or root than this machine's and Intel's.
    ///
    /// # Errors
    /// See [`StartupError`].
    pub fn with_trust(
        mut config: Config,
        environment: &BTreeMap<String, String>,
        trust: Trust,
    ) -> Result<Self, StartupError> {
        if config.is_private() && matches!(config.part, Part::Reader(_)) {
            give_up_identity(&mut config, environment);
        }
        let (is_required, is_ephemeral) = (config.state_dir.is_some(), config.secret.is_none());
        let Prepared { mut config, identity, path, criteria, derivation_warnings: mut warnings } =
            Prepared::new(config, environment, trust, |_| None)?;
        let place = path.as_ref().ok().cloned();
        let opened = (is_required || !is_ephemeral).then(|| Ok(open_folder(&path?, &config)?));
        let folder = match opened.transpose() {
            Err(error) if can_run_without_folder(&error, is_required) => {
                warnings.push(format!(
                    "running without a state folder, so peer addresses and the newest release manifest are \
                     forgotten at a restart: {error}"
                ));
                None
            }
            opened => opened?,
        };
        let link = open_link(&mut config, &identity, place.as_deref(), folder.as_ref())?;
        warnings.extend(folder.iter().flat_map(StateFolder::take_warnings));
        Ok(Self {
            config,
            link,
            warnings,
            folder,
            criteria: criteria.map(|(criteria, _)| criteria),
            consumer: None,
        })
    }

    /// Like [`Self::with_trust`], for a reader whose configuration a publisher may be using too. It gets a fresh identity,
    /// and a subfolder of the publisher's state folder.
    ///
    /// # Errors
    /// See [`StartupError`].
    pub fn beside_publisher(
        mut config: Config,
        environment: &BTreeMap<String, String>,
        trust: Trust,
    ) -> Result<Self, StartupError> {
        let peer = give_up_identity(&mut config, environment);
        let folder = match &config.state_dir {
            Some(parent) => Some(reader_folder(Path::new(parent))?),
            None => peer.and_then(|peer| {
                reader_folder(&default_folder(environment, config.instance.name(), peer).ok()?).ok()
            }),
        };
        Self::with_trust(Config { state_dir: folder, ..config }, environment, trust)
    }

    /// Has a reader pass its records on to this consumer. A client then reads too.
    #[must_use]
    pub fn read_with(self, consumer: Arc<dyn Consumer>) -> Self {
        Self { consumer: Some(consumer), ..self }
    }

    /// Starts the node on the current runtime, and returns its handle and its task. `observe` receives every event, and must
    /// not block.
    pub fn spawn(
        self,
        observe: Arc<dyn Fn(Event) + Send + Sync>,
        output: Output,
    ) -> (Handle, tokio::task::JoinHandle<Exit>) {
        let Self { config, link, folder, criteria, consumer, .. } = self;
        let host = ClientHost { link, folder, clock: Clock::start(), observe };
        let (handle, mut controls) = zipnet_link::control::control();
        consumer.into_iter().for_each(|consumer| controls.read_with(consumer));
        let observe = Arc::clone(&host.observe);
        let warn = move |fact| {
            if let Fact::Warning { text } = fact {
                observe(Event::Warned(text));
            }
        };
        let watching = criteria.map(|criteria| tokio::spawn(criteria.watch(handle.clone(), warn)));
        let sharing = host.folder.as_ref().and_then(|folder| {
            let started = Sharing::start(&config, folder.path(), handle.clone());
            started.map_err(|text| (host.observe)(Event::Warned(text))).ok()?
        });
        let task = tokio::spawn(async move {
            let (Ok(exit) | Err(exit)) = match &config.part {
                Part::Client(part) => client::run(&host, &config, part, &mut controls, output).await,
                Part::Reader(part) => reader::run(&host, &config, part, &mut controls, output).await,
                Part::Server(_) | Part::Aggregator(_) => {
                    Err(Exit { code: ExitCode::Config, reason: "this role needs a database".to_owned() })
                }
            };
            drop((controls, sharing));
            if let Some(watching) = watching {
                watching.abort();
            }
            host.link.shut_down(FAREWELL).await;
            exit
        });
        (handle, task)
    }
}

/// Has a reader link under a fresh identity, and returns the id of its secret. In a private instance, that secret becomes
/// its listed key. So it does in a test without a descriptor, whose instance may be private.
fn give_up_identity(config: &mut Config, environment: &BTreeMap<String, String>) -> Option<PeerId> {
    derivation::choose(config, environment, |_| None);
    config.derivations = Derivations::default();
    let secret = config.secret.take()?;
    let peer = Identity::from_secret(&secret).peer();
    config.reader_key =
        (config.is_private() || config.is_test && config.descriptor.is_none()).then_some(secret);
    Some(peer)
}

fn can_run_without_folder(error: &StartupError, is_required: bool) -> bool {
    if let StartupError::Folder(FolderError::Unusable { path, reason }) = error {
        // Ignoring stored files could bring back an older statement or manifest.
        let has_state = [STATEMENTS_FILE, edition::FILE].iter().any(|name| path.join(name).exists());
        return !is_required || is_disk_full(reason) && !has_state;
    }
    !is_required && matches!(error, StartupError::NoFolder(_))
}

/// Prepares a reader's subfolder. Readers of release 07d5a64b kept their files in the parent, so it starts with copies.
fn reader_folder(parent: &Path) -> Result<String, FolderError> {
    let path = parent.join("reader");
    let folder = StateFolder::open(&path)?;
    for name in [STATEMENTS_FILE, edition::FILE, remembered::FILE] {
        if parent.join(name).exists() && !path.join(name).exists() {
            let copied =
                std::fs::read_to_string(parent.join(name)).and_then(|text| folder.write(name, &text));
            copied.map_err(|reason| FolderError::Unusable { path: parent.to_owned(), reason })?;
        }
    }
    Ok(path.to_string_lossy().into_owned())
}

fn open_folder(path: &Path, config: &Config) -> Result<StateFolder, FolderError> {
    let folder = StateFolder::open(path)?;
    derivation::remember(&folder, config)
        .map_err(|reason| FolderError::Unusable { path: path.to_owned(), reason })?;
    Ok(folder)
}

#[derive(Clone)]
struct ClientHost {
    link: QuicLink,
    folder: Option<StateFolder>,
    clock: Clock,
    observe: Arc<dyn Fn(Event) + Send + Sync>,
}

impl Host for ClientHost {
    type Runtime = Runtime;
    type Link = QuicLink;
    type Files = Option<StateFolder>;
    type Checks = Strict;

    fn link(&self) -> &QuicLink {
        &self.link
    }

    fn files(&self) -> Option<StateFolder> {
        self.folder.clone()
    }

    fn checks(&self) -> &Strict {
        &Strict
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn awake(&self) -> Time {
        self.clock.awake()
    }

    fn wall_clock(&self) -> u64 {
        system::wall_clock()
    }

    fn entropy(&self) -> [u8; 32] {
        system::random()
    }

    fn threads(&self) -> usize {
        system::threads()
    }

    fn observe(&self, event: Event) {
        (self.observe)(event);
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;
    use zipnet_link::config::{Build, ProxyChoice};

    use super::*;

    /// Whether a client with these variables uses a folder, and how many warnings it has.
    fn start(variables: &[(&str, &str)]) -> Result<(bool, usize), StartupError> {
        let all = [("ZIPNET_INSTANCE", "acme"), ("ZIPNET_LISTEN", "127.0.0.1:0")].iter().chain(variables);
        let all = all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let (mut config, _) = Config::from_env(Role::Client, &all, Build::CURRENT)
            .unwrap_or_else(|mistakes| panic!("{mistakes:?}"));
        config.proxy.explicit = Some(ProxyChoice::Direct);
        Embedded::new(config, &all).map(|client| (client.folder.is_some(), client.warnings.len()))
    }

    #[tokio::test]
    async fn only_a_configured_state_folder_is_required() {
        let (scratch, key) = (tempfile::tempdir().unwrap(), "07".repeat(32));
        let (home, secret) = (("HOME", scratch.path().to_str().unwrap()), ("ZIPNET_SECRET", key.as_str()));
        assert_eq!(start(&[]).unwrap(), (false, 0));
        assert_eq!(start(&[home]).unwrap(), (false, 0));
        assert_eq!(start(&[home, secret]).unwrap(), (true, 0));
        assert_eq!(start(&[secret]).unwrap(), (false, 1));
        assert_eq!(start(&[("HOME", "/dev/null"), secret]).unwrap(), (false, 1));
        assert!(matches!(start(&[("ZIPNET_STATE_DIR", "/dev/null/state")]), Err(StartupError::Folder(_))));
    }
}
