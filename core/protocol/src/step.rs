//! The calls that a driver makes on a role machine, as values that an observer can check.
//!
//! A client's steps contain its messages, so only simulations observe them.

use alloc::collections::BTreeSet;

use crate::machine::{self, Outbox};
use crate::signatures::descriptor::Pins;
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::types::time::Time;
use crate::wire::registry::ClientRegistry;
use crate::{aggregator, client, reader, relay, server};

/// One operation on a machine.
#[derive(Clone, Copy, Debug)]
pub enum Step<'a> {
    /// A server starts with this configuration.
    Server(&'a server::Config),
    /// An aggregator starts with this configuration.
    Aggregator(&'a aggregator::Config),
    /// A relay starts with this configuration.
    Relay(&'a relay::Config),
    /// A client starts with this configuration.
    Client(&'a client::Config),
    /// A reader starts with this configuration.
    Reader(&'a reader::Config),
    /// See [`reader::Reader::resume_after`].
    Resumed(LogId, Round, Digest),
    /// A client or reader was given these pins.
    Pinned(&'a Pins),
    /// An aggregator was told that the operators' statements name these servers.
    Stated(&'a Pins),
    /// A server or aggregator was given this client allow-list. On a server, it omits the pending clients.
    Allows(&'a BTreeSet<PeerId>),
    /// A server's list also has these pending clients. It follows every [`Step::Allows`] of a server.
    Pending(&'a BTreeSet<PeerId>),
    /// See [`server::Server::allow_absent`].
    AllowsAbsent(server::MaxAbsent),
    /// The machine has handled an input.
    Took {
        /// The time on the node's own clock.
        now: Time,
        /// The handled input.
        input: &'a Input,
        /// The effects that the input caused.
        effects: &'a Outbox,
        /// The machine's next deadline.
        wakes: Time,
    },
    /// An aggregator's log and newest registry after an input. It precedes the [`Step::Took`] of that input.
    Serves(Option<LogId>, Option<&'a ClientRegistry>),
    /// See [`server::Server::follow`].
    Follows(Option<Round>),
    /// A server has made this snapshot.
    Saved(&'a [u8]),
    /// A server has restored this snapshot from its disk.
    Restored(&'a [u8]),
    /// A server has installed this snapshot from a peer, with these effects.
    Installed(&'a [u8], &'a Outbox),
    /// An operation on the reader that shares a client's links.
    Shared(&'a Self),
    /// See [`reader::Reader::expect`].
    Expects(LogId, Round),
}

/// The input of any machine.
#[derive(Clone, Debug)]
pub enum Input {
    /// A server's input.
    Server(server::Input),
    /// A client's input.
    Client(client::Input),
    /// The input of an aggregator, a relay or a reader.
    Common(machine::Input),
}
