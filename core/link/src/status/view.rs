//! A node's state, by its role.

use std::collections::BTreeSet;

use zipnet_core::types::id::{LogId, PeerId, Role};

use super::aggregator::AggregatorView;
use super::client::ClientView;
use super::common::CommonView;
use super::reader::ReaderView;
use super::relay::RelayView;
use super::round::{RecordView, RoundView};
use super::server::ServerView;

/// The state of a node. Its status, with the causes of stalls and the notes, is derived from this.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "each variant is named after its role")]
pub enum View {
    Server(Box<ServerView>),
    Aggregator(AggregatorView),
    Relay(RelayView),
    Client(ClientView),
    Reader(ReaderView),
}

impl View {
    /// The role on the wire, where a relay is an aggregator and a reader is a client.
    #[must_use]
    pub const fn role(&self) -> Role {
        match self {
            Self::Server(_) => Role::Server,
            Self::Aggregator(_) | Self::Relay(_) => Role::Aggregator,
            Self::Client(_) | Self::Reader(_) => Role::Client,
        }
    }

    /// The part that all roles have.
    #[must_use]
    pub const fn common(&self) -> &CommonView {
        match self {
            Self::Server(server) => &server.common,
            Self::Aggregator(AggregatorView { common, .. })
            | Self::Relay(RelayView { common, .. })
            | Self::Client(ClientView { common, .. })
            | Self::Reader(ReaderView { common, .. }) => common,
        }
    }

    /// The state of a server.
    #[must_use]
    pub const fn server(&self) -> Option<&ServerView> {
        if let Self::Server(server) = self { Some(server) } else { None }
    }

    /// The state of an aggregator that is no relay.
    #[must_use]
    pub const fn aggregator(&self) -> Option<&AggregatorView> {
        if let Self::Aggregator(aggregator) = self { Some(aggregator) } else { None }
    }

    /// The state of a client that is no reader.
    #[must_use]
    pub const fn client(&self) -> Option<&ClientView> {
        if let Self::Client(client) = self { Some(client) } else { None }
    }

    /// The linked peers other than clients. An aggregator lists only servers, and a relay lists none.
    #[must_use]
    pub const fn linked(&self) -> &BTreeSet<PeerId> {
        match self {
            Self::Server(server) => &server.linked,
            Self::Aggregator(AggregatorView { linked, .. })
            | Self::Client(ClientView { linked, .. })
            | Self::Reader(ReaderView { linked, .. }) => linked,
            Self::Relay(_) => const { &BTreeSet::new() },
        }
    }

    /// Whether this peer is the node itself, or one of [`Self::linked`].
    #[must_use]
    pub fn reaches(&self, peer: &PeerId) -> bool {
        *peer == self.common().me || self.linked().contains(peer)
    }

    /// The log that the node follows. A client reports none.
    #[must_use]
    pub const fn log(&self) -> Option<LogId> {
        match self {
            Self::Server(server) => server.log,
            Self::Aggregator(AggregatorView { log, .. })
            | Self::Relay(RelayView { log, .. })
            | Self::Reader(ReaderView { log, .. }) => *log,
            Self::Client(_) => None,
        }
    }

    /// The current round, for the roles that run rounds.
    #[must_use]
    pub const fn round(&self) -> Option<&RoundView> {
        match self {
            Self::Server(server) => Some(&server.round),
            Self::Aggregator(aggregator) => Some(&aggregator.round),
            Self::Relay(_) | Self::Client(_) | Self::Reader(_) => None,
        }
    }

    /// The roster of the open round, or of the last one.
    #[must_use]
    pub fn roster(&self) -> &[PeerId] {
        match self {
            Self::Client(client) => &client.roster,
            _ => self.round().map_or(&[], |round| &round.roster),
        }
    }

    /// The number of registered clients, as far as the node knows it.
    #[must_use]
    pub fn clients(&self) -> u32 {
        match self {
            Self::Relay(relay) => relay.registered_clients,
            _ => self.round().map_or(0, |round| round.clients),
        }
    }

    /// The participant floor of the open round, or of a client's last one. It is 1 if the node knows none.
    #[must_use]
    pub fn min_participants(&self) -> u32 {
        match self {
            Self::Client(client) => client.floors.map_or(1, |floors| floors.round),
            _ => self.round().map_or(1, |round| round.min_participants),
        }
    }

    /// The newest finalized rounds, oldest first. A reader lists none.
    #[must_use]
    pub fn records(&self) -> &[RecordView] {
        match self {
            Self::Server(server) => &server.records,
            Self::Aggregator(AggregatorView { records, .. })
            | Self::Relay(RelayView { records, .. })
            | Self::Client(ClientView { records, .. }) => records,
            Self::Reader(_) => &[],
        }
    }

    /// The aggregators that may take over, as far as a server or a reader knows them.
    #[must_use]
    pub fn standbys(&self) -> &[PeerId] {
        match self {
            Self::Server(server) => &server.aggregators.standbys,
            Self::Reader(reader) => &reader.standbys,
            Self::Aggregator(_) | Self::Relay(_) | Self::Client(_) => &[],
        }
    }

    /// An aggregator's relays, each with its number of clients if it is linked and accepted.
    #[must_use]
    pub fn relays(&self) -> &[(PeerId, Option<usize>)] {
        self.aggregator().map_or(&[], |aggregator| &aggregator.relays)
    }

    /// The leader, if a server knows it.
    #[must_use]
    pub fn leader(&self) -> Option<PeerId> {
        self.server()?.consensus.leader
    }

    /// The servers that are not retired. A server takes them from its log, other roles from the last roster, and an
    /// aggregator also from its links.
    #[must_use]
    pub fn known_servers(&self) -> BTreeSet<PeerId> {
        match self {
            Self::Server(server) => server.members().collect(),
            Self::Aggregator(_) => self.roster().iter().chain(self.linked()).copied().collect(),
            Self::Relay(_) | Self::Client(_) | Self::Reader(_) => self.roster().iter().copied().collect(),
        }
    }
}
