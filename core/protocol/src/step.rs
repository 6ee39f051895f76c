//! What a machine takes and gives, for whoever follows it from outside.
//!
//! The steps of a client hold its messages. Only simulations look at them.

use alloc::collections::BTreeSet;

use crate::machine::{self, Outbox};
use crate::signatures::descriptor::Pins;
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::types::time::Time;
use crate::wire::registry::ClientRegistry;
use crate::{aggregator, client, reader, server};

/// Something that was done with a machine.
#[derive(Clone, Copy, Debug)]
pub enum Step<'a> {
    /// A server begins.
    Server(&'a server::Config),
    /// An aggregator begins.
    Aggregator(&'a aggregator::Config),
    /// A relay begins.
    Relay(&'a aggregator::relay::Config),
    /// A client begins.
    Client(&'a client::Config),
    /// A reader begins.
    Reader(&'a reader::Config),
    /// See [`reader::Reader::resume_after`].
    Resumed(LogId, Round, Digest),
    /// A client or reader has these pins from now on.
    Pinned(&'a Pins),
    /// A server or aggregator has this client allow-list from now on.
    Allows(&'a BTreeSet<PeerId>),
    /// It has handled an input.
    Took {
        /// By its own clock.
        now: Time,
        /// What.
        input: &'a Input,
        /// All that it wants done about that.
        effects: &'a Outbox,
        /// Its deadline from here on.
        wakes: Time,
    },
    /// Which log an aggregator serves, and its newest registry, after the input that is told next.
    Serves(Option<LogId>, Option<&'a ClientRegistry>),
    /// See [`server::Server::follow`].
    Follows(Option<Round>),
    /// A server has made this snapshot.
    Saved(&'a [u8]),
    /// It has started from this one, which was on its disk.
    Restored(&'a [u8]),
    /// It has taken this one from a peer, with these effects.
    Installed(&'a [u8], &'a Outbox),
}

/// The input of any machine.
#[derive(Clone, Debug)]
pub enum Input {
    /// Of a server.
    Server(server::Input),
    /// Of a client.
    Client(client::Input),
    /// Of an aggregator, a relay or a reader.
    Common(machine::Input),
}
