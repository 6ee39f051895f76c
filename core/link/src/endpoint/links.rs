//! The connection table of a node.
//!
//! A connection becomes a *link* once each end has accepted the other's hello, chosen this connection for the peer
//! ([`crate::connection::admit::Duplicates`]), and sent a welcome. There is at most one link per peer.

use core::mem;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{LogId, PeerId, Role};
use zipnet_core::types::time::Time;

use super::access::Access;
use super::offers::LinkOffers;
use super::records::Forms;
use crate::connection::admit::evidence::{Judged, Question};
use crate::connection::admit::{Admitted, ConnectionId, Heard};
use crate::connection::frame::{Farewell, Frame, Hello, Lists, Shortage, Stage};
use crate::connection::limits::ConnectionLimits;
use crate::connection::transport::{Channel, Connection};

/// The time limit for the exchange of hellos.
pub(super) const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection, with the state of its handshake.
#[derive(Debug)]
pub struct Entry<N> {
    /// The transport's handle.
    pub connection: N,
    /// The peer at the other end.
    pub peer: PeerId,
    pub(super) opened: Time,
    /// The log that this node named in its hello.
    pub said: Option<LogId>,
    pub(super) farewell: Option<Farewell>,
    /// The quote that the peer sent, to be relayed to the nodes that share pads with it.
    pub quote: Option<Arc<[u8]>>,
    /// The peer's round parameters, if its hello was refused for them.
    pub(super) other_params: Option<RoundParams>,
    pub(super) forms: Forms,
    pub(super) access: Access,
    /// The allow-lists that the peer claims to have.
    pub(super) lists: Lists,
    pub(super) offers: LinkOffers,
    /// Whether the peer has sent [`Frame::ArchiveOffered`].
    pub(super) offers_archive: bool,
    /// The peer's last [`Frame::Shortage`].
    pub shortage: Option<Shortage>,
    progress: Progress,
    /// Whether the peer's welcome has arrived.
    welcomed: bool,
}

/// The data that a connection holds at each [`Stage`].
#[derive(Debug)]
enum Progress {
    Fresh,
    Examined(Heard, Question),
    Refused,
    Waiting(Admitted),
    Used(Admitted),
    Linked(Admitted),
}

impl<N> Entry<N> {
    /// The progress of the handshake.
    pub const fn stage(&self) -> Stage {
        match self.progress {
            Progress::Fresh => Stage::Fresh,
            Progress::Examined(..) => Stage::Examined,
            Progress::Refused => Stage::Refused,
            Progress::Waiting(_) => Stage::Waiting,
            Progress::Used(_) => Stage::Used,
            Progress::Linked(_) => Stage::Linked,
        }
    }

    /// The peer's hello, once this node has accepted it.
    pub(super) fn hello(&self) -> Option<&Hello> {
        self.admitted().map(Admitted::hello)
    }

    pub(super) const fn admitted(&self) -> Option<&Admitted> {
        match &self.progress {
            Progress::Fresh | Progress::Examined(..) | Progress::Refused => None,
            Progress::Waiting(admitted) | Progress::Used(admitted) | Progress::Linked(admitted) => {
                Some(admitted)
            }
        }
    }

    /// The peer's quote and the report data that it must match.
    pub(super) fn question(&self) -> Option<&Question> {
        match &self.progress {
            Progress::Examined(_, question) => Some(question),
            _ => self.admitted()?.judged().map(Judged::question),
        }
    }

    /// The role that the peer claims, once its hello has been validated.
    pub fn role(&self) -> Option<Role> {
        match &self.progress {
            Progress::Examined(heard, _) => Some(heard.hello().role),
            _ => self.hello().map(|hello| hello.role),
        }
    }

    /// Holds the hello until the peer's evidence is verified.
    pub(super) fn examine(&mut self, heard: Heard, question: Question) {
        self.progress = Progress::Examined(heard, question);
    }

    /// Records verified evidence. Returns the hello that was waiting for it, or renews an earlier admission.
    pub(super) fn judged(&mut self, judged: Judged) -> Option<(Heard, Judged)> {
        match mem::replace(&mut self.progress, Progress::Fresh) {
            Progress::Examined(heard, _) => return Some((heard, judged)),
            progress => self.progress = progress,
        }
        if let Progress::Waiting(admitted) | Progress::Used(admitted) | Progress::Linked(admitted) =
            &mut self.progress
        {
            admitted.renew(judged);
        }
        None
    }

    /// Records that this node has sent a refusal and waits for the peer's answer.
    pub(super) fn refuse(&mut self) {
        self.progress = Progress::Refused;
    }

    /// Records that this node accepts the peer.
    pub(super) fn admit(&mut self, admitted: Admitted) {
        self.progress = Progress::Waiting(admitted);
    }

    /// Chooses this connection for the peer.
    pub(super) fn take_up(&mut self) {
        self.progress = match mem::replace(&mut self.progress, Progress::Fresh) {
            Progress::Waiting(admitted) if self.welcomed => Progress::Linked(admitted),
            Progress::Waiting(admitted) => Progress::Used(admitted),
            progress => progress,
        };
    }

    /// Records that the peer has chosen this connection.
    pub(super) fn welcome(&mut self) {
        self.welcomed = true;
        self.progress = match mem::replace(&mut self.progress, Progress::Fresh) {
            Progress::Used(admitted) => Progress::Linked(admitted),
            progress => progress,
        };
    }
}

/// A borrowed link, with the peer's hello.
#[derive(Debug)]
#[expect(missing_docs, reason = "the types say what the fields are")]
pub struct Linked<'a, N> {
    pub id: ConnectionId,
    pub entry: &'a Entry<N>,
    pub hello: &'a Hello,
}

/// A closed link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gone {
    /// The peer at the other end.
    pub peer: PeerId,
    /// The role in its hello.
    pub role: Role,
    /// The close reason that the peer gave, if any.
    pub farewell: Option<Farewell>,
    /// See [`Entry::quote`].
    pub quote: Option<Arc<[u8]>>,
}

/// All connections of a node, with an index of those that are links.
#[derive(Debug)]
pub struct Links<N> {
    entries: BTreeMap<ConnectionId, Entry<N>>,
    links: BTreeMap<PeerId, ConnectionId>,
    /// The links with servers and aggregators, so that periodic work does not visit every client.
    listeners: BTreeMap<PeerId, ConnectionId>,
    /// Counts inbound connections only.
    pub(super) limits: ConnectionLimits,
    last: u64,
}

impl<N: Connection> Links<N> {
    pub(super) fn new(limits: ConnectionLimits) -> Self {
        Self { entries: BTreeMap::new(), links: BTreeMap::new(), listeners: BTreeMap::new(), limits, last: 0 }
    }

    /// Asserts the invariants that hold between loop events.
    pub(super) fn check(&self) {
        assert!(
            self.links.len() <= self.entries.len(),
            "there are {} links, but only {} connections",
            self.links.len(),
            self.entries.len()
        );
        let newest = self.entries.last_key_value().map_or(0, |(id, _)| id.0);
        assert!(newest <= self.last, "connection id {newest} is above the last assigned id {}", self.last);
    }

    /// Asserts that both indexes agree with the table. It visits every link, so only housekeeping calls it.
    pub(super) fn check_indexes(&self) {
        for (peer, id) in &self.links {
            let entry = self.entries.get(id).filter(|entry| entry.peer == *peer);
            let hello = entry.expect("a link has no connection with its peer").hello();
            let is_listener = self.listeners.contains_key(peer);
            assert!(
                hello.is_none_or(|hello| is_listener == (hello.role != Role::Client)),
                "the link with {peer} is indexed under the wrong role"
            );
        }
        assert!(
            self.listeners.iter().all(|(peer, id)| self.links.get(peer) == Some(id)),
            "the index of listening peers has an entry without a link"
        );
    }

    pub(super) fn check_state(&self, now: Time) {
        for entry in self.entries.values() {
            let stage = entry.stage();
            match entry.hello() {
                Some(hello) => assert!(
                    hello.attestation.is_none(),
                    "the stored hello of {} still holds its attestation evidence",
                    entry.peer
                ),
                None => assert!(
                    now.since(entry.opened) < HELLO_TIMEOUT,
                    "the handshake with {} continues after its timeout",
                    entry.peer
                ),
            }
            assert!(
                stage != Stage::Linked || entry.welcomed,
                "{} is linked without having sent a welcome",
                entry.peer
            );
            assert!(
                stage != Stage::Used || !entry.welcomed,
                "the connection with {} is used by both ends, but is not a link",
                entry.peer
            );
            assert!(
                stage == Stage::Refused || entry.other_params.is_none(),
                "{} has different round parameters, but is not refused",
                entry.peer
            );
        }
        assert_eq!(self.linked_entries().count(), self.links.len(), "a link has not finished its handshake");
    }

    /// Allocates a connection id.
    pub(super) fn number(&mut self) -> ConnectionId {
        self.last = self.last.checked_add(1).expect("the connection id overflowed 64 bits");
        ConnectionId(self.last)
    }

    /// Adds a newly opened connection.
    pub(super) fn add(&mut self, now: Time, id: ConnectionId, connection: N, said: Option<LogId>) {
        let peer = connection.peer();
        self.entries.insert(
            id,
            Entry {
                connection,
                peer,
                opened: now,
                said,
                farewell: None,
                quote: None,
                other_params: None,
                forms: Forms::default(),
                access: Access::default(),
                lists: Lists::default(),
                offers: LinkOffers::default(),
                offers_archive: false,
                shortage: None,
                progress: Progress::Fresh,
                welcomed: false,
            },
        );
    }

    /// A connection by its id.
    pub fn get(&self, id: ConnectionId) -> Option<&Entry<N>> {
        self.entries.get(&id)
    }

    /// Like [`Links::get`], but mutable.
    pub fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Entry<N>> {
        self.entries.get_mut(&id)
    }

    /// The link with a peer.
    pub fn link(&self, peer: &PeerId) -> Option<&Entry<N>> {
        self.entries.get(self.links.get(peer)?)
    }

    pub(super) fn link_mut(&mut self, peer: &PeerId) -> Option<&mut Entry<N>> {
        self.entries.get_mut(self.links.get(peer)?)
    }

    /// Whether there is a link with this peer.
    pub fn is_linked(&self, peer: &PeerId) -> bool {
        self.links.contains_key(peer)
    }

    /// Whether any connection with this peer exists, linked or not.
    pub fn is_connected(&self, peer: &PeerId) -> bool {
        self.is_linked(peer) || self.entries.values().any(|entry| entry.peer == *peer)
    }

    /// Every linked peer with its hello, ordered by peer id.
    pub fn linked(&self) -> impl Iterator<Item = (&PeerId, &Hello)> {
        self.links.iter().filter_map(|(peer, id)| Some((peer, self.entries.get(id)?.hello()?)))
    }

    /// Like [`Links::linked`], without clients.
    pub(super) fn listeners(&self) -> impl Iterator<Item = (&PeerId, &Hello)> {
        self.listeners.iter().filter_map(|(peer, id)| Some((peer, self.entries.get(id)?.hello()?)))
    }

    fn with_role(&self, role: Role) -> impl Iterator<Item = (&PeerId, &ConnectionId)> {
        let candidates = if role == Role::Client { &self.links } else { &self.listeners };
        candidates.iter().filter(move |(_, id)| {
            self.entries.get(id).and_then(Entry::hello).is_some_and(|hello| hello.role == role)
        })
    }

    /// The hello of a linked peer.
    pub fn hello(&self, peer: &PeerId) -> Option<&Hello> {
        self.link(peer)?.hello()
    }

    /// The linked peers of a role, ordered by peer id.
    pub fn peers(&self, role: Role) -> impl Iterator<Item = PeerId> {
        self.with_role(role).map(|(peer, _)| *peer)
    }

    /// The links with peers of a role.
    pub fn of_role(&self, role: Role) -> Vec<ConnectionId> {
        self.with_role(role).map(|(_, id)| *id).collect()
    }

    /// Every link, ordered by peer id.
    pub fn linked_entries(&self) -> impl Iterator<Item = Linked<'_, N>> {
        self.links.values().filter_map(|id| {
            let entry = self.entries.get(id)?;
            let Progress::Linked(admitted) = &entry.progress else { return None };
            Some(Linked { id: *id, entry, hello: admitted.hello() })
        })
    }

    /// Every connection, whatever its stage.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ConnectionId, &Entry<N>)> {
        self.entries.iter().map(|(id, entry)| (*id, entry))
    }

    /// Connections that have exceeded [`HELLO_TIMEOUT`].
    pub(super) fn overdue(&self, now: Time) -> Vec<ConnectionId> {
        let overdue = |entry: &Entry<N>| entry.hello().is_none() && entry.opened.after(HELLO_TIMEOUT) <= now;
        self.entries.iter().filter(|(_, entry)| overdue(entry)).map(|(id, _)| *id).collect()
    }

    /// Makes a connection the link of its peer if both ends have chosen it. Returns the peer and role of a new link.
    pub(super) fn establish(&mut self, id: ConnectionId) -> Option<(PeerId, Role)> {
        let entry = self.entries.get(&id)?;
        let Progress::Linked(admitted) = &entry.progress else { return None };
        let hello = admitted.hello();
        let (peer, role) = (entry.peer, hello.role);
        if role == Role::Client {
            self.listeners.remove(&peer);
        } else {
            self.listeners.insert(peer, id);
        }
        (self.links.insert(peer, id) != Some(id)).then_some((peer, role))
    }

    /// Closes and removes a connection. Returns the link, if it was one.
    pub(super) fn close(&mut self, id: ConnectionId, farewell: Option<Farewell>) -> Option<Gone> {
        if let Some(reason) = farewell {
            self.send(id, &Frame::Goodbye { reason });
        }
        let entry = self.entries.remove(&id)?;
        self.limits.leave(id);
        entry.connection.close(0);
        if self.links.get(&entry.peer) != Some(&id) {
            return None;
        }
        self.links.remove(&entry.peer);
        self.listeners.remove(&entry.peer);
        let hello = entry.hello()?;
        Some(Gone { peer: entry.peer, role: hello.role, farewell: entry.farewell, quote: entry.quote })
    }

    /// Closes everything with a goodbye.
    pub(super) fn close_all(&mut self, farewell: Farewell) {
        let all: Vec<_> = self.entries.keys().copied().collect();
        for id in all {
            self.close(id, Some(farewell));
        }
    }

    /// Sends a frame on a connection. Errors are ignored: the reader task reports a closed connection, and dropped
    /// frames are resent.
    pub fn send(&self, id: ConnectionId, frame: &Frame) {
        if let Some(entry) = self.entries.get(&id) {
            entry.connection.send(Channel::Control, frame.encode().into()).unwrap_or_default();
        }
    }

    /// Sends a part of a file on a connection, if its peer may read rounds.
    pub fn send_chunk_if_served(&self, id: ConnectionId, chunk: Bytes) {
        if let Some(entry) = self.entries.get(&id).filter(|entry| entry.access.is_served()) {
            entry.connection.send(Channel::Bulk, chunk).unwrap_or_default();
        }
    }

    /// Sends a frame to a linked peer.
    pub fn send_frame(&self, peer: &PeerId, frame: &Frame) {
        self.send_to(peer, Channel::Control, frame.encode().into());
    }

    /// Like [`Self::send_frame`], for a frame that tells of rounds, and so is only for the peers that may read them.
    pub fn send_if_served(&self, peer: &PeerId, frame: &Frame) {
        if self.link(peer).is_some_and(|entry| entry.access.is_served()) {
            self.send_frame(peer, frame);
        }
    }

    /// Sends a message to a linked peer. Delivery is best effort: the sender retries.
    pub fn send_to(&self, peer: &PeerId, channel: Channel, message: Bytes) {
        if let Some(entry) = self.link(peer) {
            entry.connection.send(channel, message).unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::transport::{Address, LinkError};
    use crate::sample::{A, broken};

    #[derive(Clone)]
    struct Idle;

    impl Connection for Idle {
        fn peer(&self) -> PeerId {
            A
        }

        fn exporter(&self) -> [u8; 32] {
            [0; 32]
        }

        fn dialled(&self) -> Option<Address> {
            None
        }

        fn send(&self, _: Channel, _: Bytes) -> Result<(), LinkError> {
            Ok(())
        }

        async fn receive(&self) -> Result<(Channel, Bytes), LinkError> {
            std::future::pending().await
        }

        fn close(&self, _: u32) {}
    }

    #[test]
    fn an_index_that_disagrees_with_the_table_is_noticed() {
        let mut links = Links::new(ConnectionLimits::new(1));
        let id = links.number();
        links.listeners.insert(A, id);
        assert_eq!(
            broken(|| links.check_indexes()),
            "the index of listening peers has an entry without a link"
        );
        links.links.insert(A, id);
        assert_eq!(broken(|| links.check_indexes()), "a link has no connection with its peer");
        links.add(Time(0), id, Idle, None);
        assert_eq!(broken(|| links.check_indexes()), "");
    }
}
