//! A hostile peer, which sends a node arbitrary frames over a real connection.

use std::net::Ipv4Addr;
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::timeout;
use zipnet_core::crypto::key::{CommitteeSecret, Identity, NodeSecret};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, Role, StoreId, UNIVERSE, UniqueId};
use zipnet_link::config::Build;
use zipnet_link::connection::admit::{Own, Present};
use zipnet_link::connection::frame::{Frame, Hello, Refusal};
use zipnet_link::connection::transport::{Address, Channel, Connection, Link, LinkError};
use zipnet_transport::network::{Limits, QuicConnection, QuicLink};

use super::{NAME, Node, PATIENCE, secret_of};

/// The size limits that the nodes of an [`Instance`] apply.
pub(crate) const LIMITS: Limits = Limits { vector_bytes: 16 << 10 };

/// A peer that knows the instance's public settings, and perhaps the committee secret.
pub(crate) struct Attacker {
    pub(crate) own: Own,
    pub(crate) identity: Identity,
    pub(crate) link: QuicLink,
}

impl Attacker {
    /// Call it within a runtime.
    pub(crate) fn new(name: &str, role: Role, committee_secret: Option<&str>) -> Self {
        Self::from(Ipv4Addr::LOCALHOST, name, role, committee_secret)
    }

    /// Like `new`, bound to this loopback address.
    pub(crate) fn from(address: Ipv4Addr, name: &str, role: Role, committee_secret: Option<&str>) -> Self {
        let identity = identity(name);
        let build = Build::CURRENT;
        let instance = zipnet_core::types::instance::Instance::new(NAME).expect("it is a name");
        let own = Own {
            peer: identity.peer(),
            role,
            instance: instance.id(),
            universe: UNIVERSE,
            wire_version: build.wire_version,
            params: RoundParams::DEFAULT,
            machine_signature: build.signature(),
            committee_secret: committee_secret
                .map(|secret| Arc::new(CommitteeSecret::from_text(secret, &instance))),
            incarnation: [7; 16],
            succession: Digest([7; 32]),
        };
        let link =
            QuicLink::bind(&identity, (address, 0).into(), None, LIMITS).expect("loopback has free ports");
        Self { own, identity, link }
    }

    pub(crate) async fn dial(&self, to: &Address) -> QuicConnection {
        // Under attack a handshake may take its time.
        for _ in 0..20 {
            if let Ok(connection) = self.link.dial(to).await {
                return connection;
            }
        }
        panic!("{to} does not answer any more");
    }

    /// Dials until the node's hello arrives. Under a flood, the node may give up a handshake that this end has completed.
    pub(crate) async fn dial_until_greeted(&self, to: &Address) -> QuicConnection {
        for _ in 0..20 {
            let connection = self.dial(to).await;
            if hear(&connection).await.is_ok() {
                return connection;
            }
        }
        panic!("{to} sends no hello any more");
    }

    pub(crate) fn hello(&self, connection: &QuicConnection) -> Hello {
        let server = self.own.role == Role::Server;
        let address = server.then(|| self.link.address());
        let store = server.then_some(StoreId(77));
        let present = Present { store, address, ..Present::default() };
        self.own.hello(&connection.exporter(), &connection.peer(), present)
    }

    /// Dials and sends a valid hello.
    pub(crate) async fn greet(&self, to: &Address) -> QuicConnection {
        let connection = self.dial(to).await;
        say(&connection, &Frame::Hello(Box::new(self.hello(&connection))));
        connection
    }

    /// Dials, sends a valid hello, and returns why the node refuses it.
    pub(crate) async fn refusal(&self, to: &Address) -> Refusal {
        let connection = self.greet(to).await;
        loop {
            let (_, frame) = hear(&connection).await.expect("a reason comes before the end");
            match Frame::decode(&frame) {
                Ok(Frame::HelloRefused { reason }) => return reason,
                Ok(Frame::Welcome) => panic!("{to} lets it in"),
                _ => {}
            }
        }
    }

    /// Dials and completes the handshake, unless the node is down or stopping.
    pub(crate) async fn try_enter(&self, to: &Address) -> Option<QuicConnection> {
        let connection = self.link.dial(to).await.ok()?;
        let hello = Frame::Hello(Box::new(self.hello(&connection)));
        connection.send(Channel::Control, hello.encode().into()).ok()?;
        loop {
            let (channel, frame) = connection.receive().await.ok()?;
            if channel == Channel::Control && matches!(Frame::decode(&frame), Ok(Frame::Welcome)) {
                break;
            }
        }
        connection.send(Channel::Control, Frame::Welcome.encode().into()).ok()?;
        Some(connection)
    }

    /// Dials and completes the handshake.
    pub(crate) async fn enter(&self, to: &Address) -> QuicConnection {
        let connection = self.greet(to).await;
        loop {
            match hear(&connection).await {
                Ok((Channel::Control, frame)) => match Frame::decode(&frame) {
                    Ok(Frame::Welcome) => break,
                    Ok(Frame::HelloRefused { reason }) => panic!("refused: {reason}"),
                    _ => {}
                },
                Ok(_) => {}
                Err(error) => panic!("failed to {error}"),
            }
        }
        say(&connection, &Frame::Welcome);
        connection
    }
}

pub(crate) fn identity(name: &str) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes(UniqueId::from_text(&secret_of(name)).0))
}

pub(crate) fn say(connection: &QuicConnection, frame: &Frame) {
    connection.send(Channel::Control, frame.encode().into()).expect("it is open");
}

/// Sends a frame on a connection that the node may have closed.
pub(crate) fn try_say(connection: &QuicConnection, frame: &Frame) {
    connection.send(Channel::Control, frame.encode().into()).unwrap_or_default();
}

pub(crate) async fn hear(connection: &QuicConnection) -> Result<(Channel, Bytes), LinkError> {
    timeout(PATIENCE, connection.receive()).await.expect("a node says something, or closes")
}

/// Waits until the node has closed the connection.
pub(crate) async fn shown_out(connection: &QuicConnection) {
    while hear(connection).await.is_ok() {}
}

pub(crate) fn address(node: &Node) -> Address {
    Address(node.peer.split('@').nth(1).expect("it is up").to_owned())
}
