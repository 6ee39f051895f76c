//! Acquires what a node needs before it starts: the state folder, the port and the completed configuration.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::Fact;
use zipnet_link::config::{Config, is_wildcard};
use zipnet_link::connection::transport::{Address, Link};
use zipnet_transport::attestation::{Criteria, Trust};
use zipnet_transport::network::QuicLink;
use zipnet_transport::startup::StartupError;
use zipnet_transport::startup::{Prepared, open_link};

use crate::derivation;
use crate::disk::Folder;

/// The resources of a node that is ready to start.
#[derive(Debug)]
pub struct Ground {
    /// The configuration, with a secret and with an address for every bootstrap peer.
    pub config: Config,
    /// The state folder, which stays locked until its last clone is dropped.
    pub folder: Folder,
    /// The endpoint, which is already listening. A client's endpoint only dials.
    pub link: QuicLink,
    /// The node's peer id.
    pub me: PeerId,
    /// The state folder to remove afterwards, if the identity is ephemeral.
    pub passing: Passing,
    /// The attestation policy, if evidence is required, and the event that describes it. [`Criteria::watch`] reloads
    /// it.
    pub criteria: Option<(Criteria, Fact)>,
    /// Warnings about the derivation of text secrets, and about ignored collateral files.
    pub derivation_warnings: Vec<String>,
}

/// The state folder of a client without a secret, whose identity is never used again.
#[derive(Clone, Debug, Default)]
pub struct Passing(Option<PathBuf>);

impl Passing {
    /// Removes it, if there is one. Call it once the node has ended.
    pub fn forget(self) {
        if let Some(path) = self.0 {
            // A leftover folder is harmless.
            drop(std::fs::remove_dir_all(path));
        }
    }
}

/// A node's startup settings, resolved without locking or changing anything.
#[derive(Debug)]
pub struct Resolved {
    /// The configuration, with a secret.
    pub config: Config,
    /// The identity derived from that secret.
    pub identity: Identity,
    /// The state folder, which need not exist.
    pub path: PathBuf,
    /// As [`Ground::criteria`].
    pub criteria: Option<(Criteria, Fact)>,
    /// As [`Ground::derivation_warnings`].
    pub derivation_warnings: Vec<String>,
}

impl Resolved {
    /// The first part of [`Ground::take`].
    ///
    /// # Errors
    /// If the manifest or the collateral is not acceptable, or no state folder can be determined.
    pub fn of(
        config: Config,
        environment: &BTreeMap<String, String>,
        trust: Trust,
    ) -> Result<Self, StartupError> {
        let Prepared { config, identity, path, criteria, derivation_warnings } =
            Prepared::new(config, environment, trust, derivation::owner)?;
        Ok(Self { config, identity, path: path?, criteria, derivation_warnings })
    }
}

impl Ground {
    /// Locks the state folder, opens the port, loads the manifest and collateral, and completes the configuration from
    /// them. Call it within a runtime. It reads `HOME` and `XDG_STATE_HOME` from `environment`.
    ///
    /// # Errors
    /// If the manifest or the collateral is not acceptable, the folder or the port is unavailable, or a bootstrap peer
    /// has no address.
    pub fn take(
        config: Config,
        environment: &BTreeMap<String, String>,
        trust: Trust,
    ) -> Result<Self, StartupError> {
        let drawn = config.secret.is_none();
        let Resolved { mut config, identity, path, criteria, derivation_warnings } =
            Resolved::of(config, environment, trust)?;
        let me = identity.peer();
        let folder = Folder::open(&path).map_err(StartupError::Folder)?;
        let passing = Passing((drawn && config.state_dir.is_none()).then_some(path));
        match open_link(&mut config, &identity, Some(folder.path()), Some(&folder)) {
            Ok(link) => Ok(Self { config, folder, link, me, passing, criteria, derivation_warnings }),
            Err(refusal) => {
                passing.forget();
                Err(refusal)
            }
        }
    }

    /// A warning if this node has to guess the address that it advertises.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        guess_warning(&self.config, &self.link.address())
    }
}

/// The warning for a node that others dial, and that has to guess its own address.
#[must_use]
pub fn guess_warning(config: &Config, guessed: &Address) -> Option<String> {
    (config.role() != Role::Client && config.advertise.is_none() && is_wildcard(&config.listen)).then(|| {
        format!(
            "ZIPNET_ADVERTISE is not set and this node listens on every interface: it advertises \
             {guessed}; set ZIPNET_ADVERTISE=host:port if other nodes cannot reach it there"
        )
    })
}
