//! What a process holds before its node begins: the state folder, the port, and a configuration that both complete.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::Fact;
use zipnet_node::config::{Config, is_wildcard};
use zipnet_node::world::{Address, Link};
pub use zipnet_transport::startup::StartupError as GroundError;
use zipnet_transport::startup::{Prepared, open_link};

use crate::attestation::{Criteria, Trust};
use crate::derivation;
use crate::disk::Folder;
use crate::network::QuicLink;

/// A node that could begin.
#[derive(Debug)]
pub struct Ground {
    /// With a secret, and with an address for every peer to start from.
    pub config: Config,
    /// Held until the last clone of it is dropped.
    pub folder: Folder,
    /// Listens already, or, for a client, only dials.
    pub link: QuicLink,
    /// Who the node is.
    pub me: PeerId,
    /// The folder of a node that nobody will be again.
    pub passing: Passing,
    /// What evidence is judged by, if it is asked for, and what is told of that. [`Criteria::watch`] follows the files.
    pub criteria: Option<(Criteria, Fact)>,
    /// Warnings about the derivation of text secrets, and about ignored collateral files.
    pub derivation_warnings: Vec<String>,
}

/// The state folder of a client without a secret: nobody will be this client again.
#[derive(Clone, Debug, Default)]
pub struct Passing(Option<PathBuf>);

impl Passing {
    /// Removes it, if there is one. Call it once the node has ended.
    pub fn forget(self) {
        if let Some(path) = self.0 {
            // What cannot be removed does no harm.
            drop(std::fs::remove_dir_all(path));
        }
    }
}

/// What a node would begin with, found out without taking or changing anything.
#[derive(Debug)]
pub struct Resolved {
    /// With a secret.
    pub config: Config,
    /// Of that secret.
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
    /// If manifest or collateral will not do, or nothing says where state belongs.
    pub fn of(
        config: Config,
        environment: &BTreeMap<String, String>,
        trust: Trust,
    ) -> Result<Self, GroundError> {
        let Prepared { config, identity, path, criteria, derivation_warnings } =
            Prepared::new(config, environment, trust, derivation::owner)?;
        Ok(Self { config, identity, path: path?, criteria, derivation_warnings })
    }
}

impl Ground {
    /// Takes the state folder and the port, and completes the configuration by what both say, and by release manifest and
    /// collateral. Call it within a runtime. Of `environment` it looks at `HOME` and `XDG_STATE_HOME`.
    ///
    /// # Errors
    /// If manifest or collateral will not do, the folder or the port cannot be had, or a peer to start from has no address.
    pub fn take(
        config: Config,
        environment: &BTreeMap<String, String>,
        trust: Trust,
    ) -> Result<Self, GroundError> {
        let drawn = config.secret.is_none();
        let Resolved { mut config, identity, path, criteria, derivation_warnings } =
            Resolved::of(config, environment, trust)?;
        let me = identity.peer();
        let folder = Folder::open(&path).map_err(GroundError::Folder)?;
        let passing = Passing((drawn && config.state_dir.is_none()).then_some(path));
        match open_link(&mut config, &identity, Some(folder.path()), Some(&folder)) {
            Ok(link) => Ok(Self { config, folder, link, me, passing, criteria, derivation_warnings }),
            Err(refusal) => {
                passing.forget();
                Err(refusal)
            }
        }
    }

    /// What an operator should know about where this node is reached.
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
