//! What nodes and scripted peers have in common: a host, an identity and settings.

use std::collections::BTreeMap;

use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::instance::Instance;
use zipnet_facts::variable as var;
use zipnet_link::connection::gossip::book::PeerEntry;
use zipnet_link::connection::transport::Address;
use zipnet_sim_world::util::identity_of;
use zipnet_sim_world::{Host, Simulation};

use super::INSTANCE;

pub(crate) struct Machine {
    pub(crate) host: Host,
    pub(crate) identity: Identity,
    secret: String,
}

impl Machine {
    pub(super) fn new(simulation: &Simulation, name: &str) -> Self {
        Self::with_identity(simulation, name, name)
    }

    pub(super) fn twin(simulation: &Simulation, name: &str) -> Self {
        Self::with_identity(simulation, &format!("twin-of-{name}"), name)
    }

    fn with_identity(simulation: &Simulation, name: &str, owner: &str) -> Self {
        let secret = blake3::hash(owner.as_bytes()).to_string();
        let identity = identity_of(&secret);
        let host = simulation.host(name, Address(format!("{name}:7000")), identity.peer());
        Self { host, identity, secret }
    }

    pub(crate) const fn id(&self) -> PeerId {
        self.host.peer()
    }

    pub(crate) fn address(&self) -> Address {
        self.host.address().clone()
    }

    /// The id and the address, as in `ZIPNET_BOOTSTRAP`.
    pub(crate) fn locator(&self) -> String {
        format!("{}@{}", self.id(), self.address())
    }

    /// Its signed entry for an address book.
    pub(crate) fn entry(&self, role: Role, address: Option<Address>, sequence: u64) -> PeerEntry {
        let instance = Instance::new(INSTANCE).unwrap();
        PeerEntry::sign(&self.identity, instance.id(), role, address, sequence)
    }

    /// The variables without which it cannot start in this role.
    pub(super) fn required_settings(&self, role: Role) -> BTreeMap<String, String> {
        let mut settings = BTreeMap::new();
        settings.insert(var::INSTANCE.to_owned(), INSTANCE.to_owned());
        settings.insert(var::SECRET.to_owned(), self.secret.clone());
        settings.insert(var::TEST_SWITCH.to_owned(), true.to_string());
        if role == Role::Server {
            settings.insert(var::COMMITTEE_SECRET.to_owned(), "c3".repeat(32));
        }
        settings
    }
}

/// A value for `ZIPNET_BOOTSTRAP`.
pub(crate) fn locators(machines: &[&Machine]) -> String {
    Vec::from_iter(machines.iter().map(|machine| machine.locator())).join(",")
}
