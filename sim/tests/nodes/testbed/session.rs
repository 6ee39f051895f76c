//! A scripted peer's end of a connection.

use bytes::Bytes;
use futures_util::FutureExt as _;
use zipnet_link::connection::frame::{Farewell, Frame, Hello, Refusal};
use zipnet_link::connection::gossip::book::PeerEntry;
use zipnet_link::connection::transport::{Channel, Connection as _};
use zipnet_sim_world::network::SimConnection;

use super::{Machine, settle};

/// Dropping it closes the connection.
pub(crate) struct Session {
    connection: SimConnection,
    hello: Frame,
    /// What has arrived and was not taken yet.
    frames: Vec<Frame>,
    messages: Vec<(Channel, Bytes)>,
    is_closed: bool,
}

/// Takes the frames that match a pattern from a [`Session`], and returns a value for each.
#[macro_export]
macro_rules! take {
    ($session:expr, $pattern:pat => $value:expr) => {
        $session.take_frames(|frame| match frame.clone() {
            $pattern => Some($value),
            _ => None,
        })
    };
}

impl Session {
    pub(super) const fn new(connection: SimConnection, hello: Frame) -> Self {
        Self { connection, hello, frames: Vec::new(), messages: Vec::new(), is_closed: false }
    }

    /// Sends a frame, and waits for any answer.
    pub(crate) async fn send(&self, frame: Frame) {
        self.flood(frame, 1).await;
    }

    /// Sends a frame many times at once.
    pub(crate) async fn flood(&self, frame: Frame, times: usize) {
        for _ in 0..times {
            self.queue(Channel::Control, frame.encode().into());
        }
        settle().await;
    }

    pub(crate) async fn send_bytes(&self, channel: Channel, bytes: impl Into<Bytes>) {
        self.queue(channel, bytes.into());
        settle().await;
    }

    pub(crate) async fn send_entries(&self, entries: &[PeerEntry]) {
        for frame in Frame::peers(entries) {
            self.send(frame).await;
        }
    }

    /// The node may have closed the connection already.
    fn queue(&self, channel: Channel, bytes: Bytes) {
        self.connection.send(channel, bytes).unwrap_or_default();
    }

    pub(crate) async fn greet(&self) {
        self.send(self.hello.clone()).await;
    }

    /// Completes the handshake.
    pub(crate) async fn into_link(mut self) -> Self {
        self.greet().await;
        assert!(self.is_welcomed(), "expected a welcome, found {:?}", self.frames);
        self.send(Frame::Welcome).await;
        self
    }

    pub(crate) async fn refuse(self, reason: Refusal) {
        self.greet().await;
        self.send(Frame::HelloRefused { reason }).await;
    }

    /// The node's answer to a request for one quote. It is empty if the node withholds the quote or has none.
    pub(crate) async fn ask_for_quote(&mut self, owner: &Machine) -> Option<Vec<u8>> {
        self.send(Frame::QuotesWanted { peers: [owner.id()].into() }).await;
        let mut answers = take!(self, Frame::Quote { peer, quote } => (peer, quote));
        answers.retain(|(peer, _)| *peer == owner.id());
        answers.pop().map(|(_, quote)| quote)
    }

    /// Removes the frames for which `select` has a value, and returns those values.
    pub(crate) fn take_frames<T>(&mut self, select: impl Fn(&Frame) -> Option<T>) -> Vec<T> {
        self.read();
        let selected = self.frames.iter().filter_map(&select).collect();
        self.frames.retain(|frame| select(frame).is_none());
        selected
    }

    /// Removes the messages of a channel other than that of frames.
    pub(crate) fn take_messages(&mut self, channel: Channel) -> Vec<Bytes> {
        self.read();
        let taken = self.messages.extract_if(.., |(of, _)| *of == channel);
        taken.map(|(_, message)| message).collect()
    }

    pub(crate) fn take_entries(&mut self) -> Vec<PeerEntry> {
        take!(self, Frame::Peers { entries } => entries).concat()
    }

    /// The node's hello.
    pub(crate) fn take_hello(&mut self) -> Hello {
        take!(self, Frame::Hello(hello) => *hello).pop().unwrap()
    }

    pub(crate) fn is_welcomed(&mut self) -> bool {
        self.read();
        self.frames.contains(&Frame::Welcome)
    }

    pub(crate) fn refusal(&mut self) -> Option<Refusal> {
        take!(self, Frame::HelloRefused { reason } => reason).pop()
    }

    pub(crate) fn farewell(&mut self) -> Option<Farewell> {
        take!(self, Frame::Goodbye { reason } => reason).pop()
    }

    pub(crate) fn is_closed(&mut self) -> bool {
        self.read();
        self.is_closed
    }

    fn read(&mut self) {
        while !self.is_closed
            && let Some(received) = self.connection.receive().now_or_never()
        {
            match received {
                Ok((Channel::Control, bytes)) => {
                    self.frames.extend(Frame::decode_known(&bytes).unwrap());
                }
                Ok(message) => self.messages.push(message),
                Err(_) => self.is_closed = true,
            }
        }
    }
}
