//! A transport without peers. The tests of `zipnet-node` include it as well.

use std::future::pending;

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::transport::{Address, Channel, Connection, Link, LinkError};

/// Every dial fails, and no connection arrives.
#[derive(Clone, Debug, Default)]
pub(crate) struct NoLink;

impl Link for NoLink {
    type Connection = NoConnection;

    fn address(&self) -> Address {
        Address(String::new())
    }

    async fn dial(&self, _: &Address) -> Result<NoConnection, LinkError> {
        Err(LinkError::Unreachable)
    }

    async fn accept(&self) -> Result<NoConnection, LinkError> {
        pending().await
    }
}

/// A connection that cannot exist.
#[derive(Clone, Debug)]
pub(crate) enum NoConnection {}

impl Connection for NoConnection {
    fn peer(&self) -> PeerId {
        match *self {}
    }

    fn exporter(&self) -> [u8; 32] {
        match *self {}
    }

    fn dialled(&self) -> Option<Address> {
        match *self {}
    }

    fn send(&self, _: Channel, _: Bytes) -> Result<(), LinkError> {
        match *self {}
    }

    async fn receive(&self) -> Result<(Channel, Bytes), LinkError> {
        match *self {}
    }

    fn close(&self, _: u32) {
        match *self {}
    }
}
