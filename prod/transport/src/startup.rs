//! What every node does before it runs: it completes its configuration, and opens its port.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::types::id::Role;
use zipnet_facts::Fact;
use zipnet_link::config::{Config, ConfigError, ProxyChoice};

use crate::attestation::{Criteria, Trust};
use crate::derivation::{self, ReadOwner};
use crate::folder::{FolderError, StateFolder};
use crate::network::{Limits, QuicLink};
use crate::{addresses, proxy, system};

/// Why a node cannot start. Each text is a whole sentence for operators.
#[derive(Debug, thiserror::Error)]
pub enum StartupError {
    /// The attestation settings, the manifest or the collateral are missing or wrong.
    #[error("{0}")]
    Attestation(String),
    /// No state folder is configured, and there is no default.
    #[error("{0}")]
    NoFolder(String),
    /// The state folder cannot be used.
    #[error("failed to {0}")]
    Folder(#[from] FolderError),
    /// A bootstrap peer has no address.
    #[error("{0}")]
    Bootstrap(String),
    /// It is not clear which proxy a client is to use.
    #[error(transparent)]
    Proxy(ConfigError),
    /// The port cannot be opened.
    #[error("{0}")]
    Listen(String),
}

impl StartupError {
    /// Whether a setting is wrong or missing, as opposed to a failure of the system.
    #[must_use]
    pub const fn is_config(&self) -> bool {
        match self {
            Self::Attestation(_) | Self::NoFolder(_) | Self::Bootstrap(_) | Self::Proxy(_) => true,
            Self::Folder(_) | Self::Listen(_) => false,
        }
    }
}

/// A completed configuration. Making it changes no file.
#[derive(Debug)]
pub struct Prepared {
    /// It has a secret, which is random if none was set.
    pub config: Config,
    /// Derived from that secret.
    pub identity: Identity,
    /// The configured or default state folder, which need not exist.
    pub path: Result<PathBuf, StartupError>,
    /// The attestation policy, if the node has one, and the event that describes it.
    pub criteria: Option<(Criteria, Fact)>,
    /// Warnings about the derivation of text secrets, and about ignored collateral files.
    pub derivation_warnings: Vec<String>,
}

impl Prepared {
    /// Reads `HOME` and `XDG_STATE_HOME` from `environment`.
    ///
    /// # Errors
    /// If the manifest or the collateral is not acceptable.
    pub fn new(
        mut config: Config,
        environment: &BTreeMap<String, String>,
        trust: Trust,
        owner: ReadOwner,
    ) -> Result<Self, StartupError> {
        let criteria = Criteria::supply(&mut config, trust).map_err(StartupError::Attestation)?;
        let mut derivation_warnings = derivation::choose(&mut config, environment, owner);
        derivation_warnings.extend(criteria.iter().flat_map(|(criteria, _)| criteria.warnings()).cloned());
        let secret = config.secret.get_or_insert_with(|| Arc::new(NodeSecret::from_bytes(system::random())));
        let identity = Identity::from_secret(secret);
        let path = match &config.state_dir {
            Some(path) => Ok(PathBuf::from(path)),
            None => addresses::default_folder(environment, config.instance.name(), identity.peer())
                .map_err(StartupError::NoFolder),
        };
        Ok(Self { config, identity, path, criteria, derivation_warnings })
    }
}

/// How a node dials. Only clients and readers use a proxy.
///
/// # Errors
/// See [`proxy::choose`].
pub fn proxy_of(config: &Config) -> Result<ProxyChoice, StartupError> {
    match config.role() {
        Role::Client => proxy::choose(&config.proxy).map_err(StartupError::Proxy),
        Role::Server | Role::Aggregator => Ok(ProxyChoice::Direct),
    }
}

/// Finds an address for every bootstrap peer, in and next to `path`, and opens the port. Call it within a runtime.
///
/// # Errors
/// If a bootstrap peer has no address, a client's proxy is not clear, or the port cannot be opened.
pub fn open_link(
    config: &mut Config,
    identity: &Identity,
    path: Option<&Path>,
    folder: Option<&StateFolder>,
) -> Result<QuicLink, StartupError> {
    config.bootstrap = addresses::bootstrap_with(path, &config.bootstrap).map_err(StartupError::Bootstrap)?;
    let limits = Limits { vector_bytes: config.build.params.vector_bytes() };
    if let ProxyChoice::Through(proxy) = proxy_of(config)? {
        return Ok(QuicLink::through_proxy(identity, proxy, limits));
    }

    let link = addresses::listen_with(identity, folder, &config.listen, config.advertise.clone(), limits)
        .map_err(StartupError::Listen)?;
    if config.role() == Role::Client {
        link.only_dial();
        if config.uses_tcp {
            link.fall_back_to_tcp();
        }
    }
    Ok(link)
}
