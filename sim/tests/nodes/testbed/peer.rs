//! A peer that sends only what a test tells it to.

use std::ops::Deref;

use futures_util::FutureExt as _;
use zipnet_core::signatures::attestation::{BootKey, Prover, report_data};
use zipnet_core::types::id::{Digest, Role, StoreId};
use zipnet_link::config::{Build, Config, Part};
use zipnet_link::connection::admit::{Own, Present};
use zipnet_link::connection::frame::{Frame, Refusal};
use zipnet_link::connection::gossip::book::PeerEntry;
use zipnet_link::connection::transport::{Connection as _, Link as _};
use zipnet_sim_world::network::{Network, SimConnection, SimLink};

use super::{FakePlatform, Machine, Session, sleep_ms};

pub(crate) struct Peer {
    machine: Machine,
    link: SimLink,
    /// What its hellos say.
    pub(crate) own: Own,
    pub(crate) present: Present,
    /// Set if its hellos have evidence.
    platform: Option<FakePlatform>,
}

impl Peer {
    pub(super) fn new(network: &Network, machine: Machine, role: Role) -> Self {
        let link = network.bind(machine.host.index(), 1, machine.id(), machine.address());
        let own = own(&machine, role);
        let present = Present {
            store: (role == Role::Server).then_some(StoreId(1)),
            address: (role != Role::Client).then(|| machine.address()),
            ..Present::default()
        };
        Self { machine, link, own, present, platform: None }
    }

    pub(crate) fn attested_by(self, platform: &FakePlatform) -> Self {
        Self { platform: Some(platform.clone()), ..self }
    }

    /// The quote in its hellos.
    pub(crate) fn quote(&self) -> Vec<u8> {
        let data = report_data(&self.own.instance, &self.id(), &self.boot_key().public());
        self.platform.as_ref().unwrap().quote_of(data)
    }

    fn boot_key(&self) -> BootKey {
        BootKey::from_seed(&self.id().0)
    }

    /// Its signed entry with its true role and address.
    pub(crate) fn own_entry(&self, sequence: u64) -> PeerEntry {
        self.entry(self.own.role, Some(self.address()), sequence)
    }

    /// Opens a connection, and sends nothing.
    pub(crate) async fn dial(&self, node: &Machine) -> Session {
        self.session(self.link.dial(&node.address()).await.unwrap())
    }

    /// The connection that a node has opened since the last call, if any.
    pub(crate) fn take_dial(&self) -> Option<Session> {
        let connection = self.link.accept().now_or_never()?;
        Some(self.session(connection.unwrap()))
    }

    /// Waits for a node to dial.
    pub(crate) async fn accept(&self) -> Session {
        for _ in 0..1_500 {
            if let Some(session) = self.take_dial() {
                return session;
            }
            sleep_ms(10).await;
        }
        panic!("no node has dialed {}", self.address());
    }

    /// Dials a node, which must accept it.
    pub(crate) async fn link_with(&self, node: &Machine) -> Session {
        self.dial(node).await.into_link().await
    }

    /// Waits for a node to dial, and accepts it.
    pub(crate) async fn accept_link(&self) -> Session {
        self.accept().await.into_link().await
    }

    /// Waits for a node to dial, and refuses it.
    pub(crate) async fn refuse_dial(&self, reason: Refusal) {
        self.accept().await.refuse(reason).await;
    }

    /// Dials a node, and returns the reason for which it is refused, if any.
    pub(crate) async fn refusal_by(&self, node: &Machine) -> Option<Refusal> {
        let mut session = self.dial(node).await;
        session.greet().await;
        session.refusal()
    }

    fn session(&self, connection: SimConnection) -> Session {
        let exporter = &connection.exporter();
        let verifier = &connection.peer();
        let mut hello = self.own.hello(exporter, verifier, self.present.clone());
        if self.platform.is_some() {
            let prover = Prover { exporter, role: self.own.role, peer: &self.id(), verifier };
            hello.attestation = Some(self.boot_key().evidence(&prover, &self.quote()).encode());
        }
        Session::new(connection, Frame::Hello(Box::new(hello)))
    }
}

impl Deref for Peer {
    type Target = Machine;

    fn deref(&self) -> &Machine {
        &self.machine
    }
}

/// The hello of a node with the default settings. Each machine counts as one process.
fn own(machine: &Machine, role: Role) -> Own {
    let (config, _) = Config::from_env(role, &machine.required_settings(role), Build::CURRENT).unwrap();
    let process = blake3::hash(machine.host.name().as_bytes());
    Own {
        peer: machine.id(),
        role,
        instance: config.instance.id(),
        universe: config.universe,
        wire_version: config.build.wire_version,
        params: config.build.params,
        machine_signature: config.build.signature(),
        committee_secret: match config.part {
            Part::Server(part) => Some(part.committee_secret),
            _ => None,
        },
        incarnation: *process.as_bytes().first_chunk().unwrap(),
        succession: Digest(process.into()),
    }
}
