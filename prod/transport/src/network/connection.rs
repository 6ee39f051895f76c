//! A QUIC connection with one lazily opened stream per channel and direction.

use core::fmt;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::future::join_all;
use quinn::{ConnectionError, SendDatagramError, VarInt};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use zipnet_core::id::PeerId;
use zipnet_core::wire::MESSAGE_BYTES_MAX;
use zipnet_link::frame::FRAME_BYTES_MAX;
use zipnet_link::transport::{Address, Channel, Connection, LinkError, LinkVersion, Origin, Violation};

use super::framing::{Deframer, channel_byte, header};
use super::{Limits, tls};

/// The close code for a violation of [`super::framing`].
const PROTOCOL_VIOLATION: u32 = 1;

/// How long a closing connection waits for queued messages to be delivered and for the peer to close.
const LINGER: Duration = Duration::from_millis(500);

/// The capacity of the inbound message queue.
const INBOUND_MAX: usize = 16;

/// An established connection.
#[derive(Clone)]
pub struct QuicConnection(Arc<Inner>);

struct Inner {
    peer: PeerId,
    version: LinkVersion,
    exporter: [u8; 32],
    dialled: Option<Address>,
    quic: quinn::Connection,
    limits: Limits,
    outgoing: Mutex<Outgoing>,
    /// The number of bytes queued for sending, across all channels.
    queued: Arc<AtomicUsize>,
    inbound: tokio::sync::Mutex<mpsc::Receiver<(Channel, Bytes)>>,
    shared: Arc<Shared>,
}

/// State shared by the tasks of a connection.
#[derive(Debug, Default)]
struct Shared {
    /// Whether the size and rate limits for untrusted peers are lifted.
    trusted: AtomicBool,
    /// Whether the peer has finished its control stream, and so has nothing more to send.
    finished: AtomicBool,
    /// Wakes the stream and datagram tasks when `finished` is set.
    done: Notify,
    /// The channels for which the peer has opened a stream.
    opened: Mutex<BTreeSet<Channel>>,
    /// The protocol violation that closed the connection, if any.
    violation: Mutex<Option<Violation>>,
}

#[derive(Debug, Default)]
struct Outgoing {
    channels: BTreeMap<Channel, mpsc::UnboundedSender<Bytes>>,
    writers: Vec<JoinHandle<()>>,
    closed: bool,
}

impl QuicConnection {
    /// Wraps a connection after its handshake. Returns `None` if the peer presented no key.
    pub(super) fn new(quic: quinn::Connection, dialled: Option<Address>, limits: Limits) -> Option<Self> {
        let (peer, version) = (tls::peer(&quic)?, tls::version(&quic)?);
        let mut exporter = [0; 32];
        quic.export_keying_material(&mut exporter, b"EXPORTER-zipnet-link-v1", b"").ok()?;
        let (arrived, inbound) = mpsc::channel(INBOUND_MAX);
        let shared = Arc::new(Shared::default());
        drop(tokio::spawn(accept_streams(quic.clone(), arrived.clone(), Arc::clone(&shared), limits)));
        drop(tokio::spawn(read_datagrams(quic.clone(), arrived, Arc::clone(&shared))));
        let is_outbound = dialled.is_some();
        let connection = Self(Arc::new(Inner {
            peer,
            version,
            exporter,
            dialled,
            quic,
            limits,
            outgoing: Mutex::default(),
            queued: Arc::default(),
            inbound: tokio::sync::Mutex::new(inbound),
            shared,
        }));
        if is_outbound {
            connection.trust();
        }
        Some(connection)
    }
}

impl fmt::Debug for QuicConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QuicConnection").field("peer", &self.0.peer).finish_non_exhaustive()
    }
}

impl Connection for QuicConnection {
    fn peer(&self) -> PeerId {
        self.0.peer
    }

    fn exporter(&self) -> [u8; 32] {
        self.0.exporter
    }

    fn dialled(&self) -> Option<Address> {
        self.0.dialled.clone()
    }

    fn version(&self) -> LinkVersion {
        self.0.version
    }

    fn origin(&self) -> Option<Origin> {
        Some(Origin::of(self.0.quic.remote_address().ip()))
    }

    fn trust(&self) {
        if !self.0.shared.trusted.swap(true, Ordering::Relaxed) {
            self.0.quic.set_receive_window(self.0.limits.window(true));
        }
    }

    fn send(&self, channel: Channel, message: Bytes) -> Result<(), LinkError> {
        let Inner { quic, queued, limits, shared, outgoing, .. } = &*self.0;
        let Some(byte) = channel_byte(channel) else {
            return quic.send_datagram(message).map_err(|error| match error {
                SendDatagramError::ConnectionLost(_) => LinkError::Closed(close_code(quic)),
                SendDatagramError::UnsupportedByPeer
                | SendDatagramError::Disabled
                | SendDatagramError::TooLarge => LinkError::TooLarge,
            });
        };
        let len = message.len();
        if len > MESSAGE_BYTES_MAX {
            return Err(LinkError::TooLarge);
        }
        let mut outgoing = lock(outgoing);
        if outgoing.closed || quic.close_reason().is_some() {
            return Err(LinkError::Closed(close_code(quic)));
        }
        // An empty queue accepts any message, even one that exceeds the queue limit.
        let waiting = queued.load(Ordering::Relaxed);
        if waiting > 0 && waiting.saturating_add(len) > limits.queue(shared.trusted.load(Ordering::Relaxed)) {
            return Err(LinkError::Full);
        }
        let queue = match outgoing.channels.get(&channel) {
            Some(queue) => queue.clone(),
            None => {
                let (queue, messages) = mpsc::unbounded_channel();
                let writer = write(quic.clone(), channel, byte, messages, Arc::clone(queued));
                outgoing.writers.push(tokio::spawn(writer));
                outgoing.channels.insert(channel, queue.clone());
                queue
            }
        };
        queued.fetch_add(len, Ordering::Relaxed);
        queue.send(message).map_err(|_| LinkError::Closed(close_code(quic)))
    }

    async fn receive(&self) -> Result<(Channel, Bytes), LinkError> {
        let arrived = self.0.inbound.lock().await.recv().await;
        arrived.ok_or_else(|| match *lock(&self.0.shared.violation) {
            Some(violation) => LinkError::Violation(violation),
            None => LinkError::Closed(close_code(&self.0.quic)),
        })
    }

    fn close(&self, code: u32) {
        self.0.close(code);
    }
}

impl Inner {
    /// Delivers the queued messages, then closes the connection. Idempotent.
    fn close(&self, code: u32) {
        let writers = {
            let mut outgoing = lock(&self.outgoing);
            outgoing.closed = true;
            outgoing.channels.clear();
            core::mem::take(&mut outgoing.writers)
        };
        if writers.is_empty() {
            // Either `close` was already called, or nothing was ever sent. Closing twice has no effect.
            if self.quic.close_reason().is_none() && self.queued.load(Ordering::Relaxed) == 0 {
                self.quic.close(VarInt::from_u32(code), b"");
            }
            return;
        }
        let (quic, shared) = (self.quic.clone(), Arc::clone(&self.shared));
        let closing = async move {
            let delivered = async {
                drop(join_all(writers).await);
                if !shared.finished.load(Ordering::Relaxed) {
                    // The peer may not have read the delivered data yet. It closes the connection once it has.
                    drop(quic.closed().await);
                }
            };
            drop(timeout(LINGER, delivered).await);
            quic.close(VarInt::from_u32(code), b"");
        };
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) => drop(runtime.spawn(closing)),
            Err(_) => self.quic.close(VarInt::from_u32(code), b""),
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.close(0);
    }
}

/// Writes one channel's messages in order, until the queue or the connection closes.
async fn write(
    quic: quinn::Connection,
    channel: Channel,
    byte: u8,
    mut messages: mpsc::UnboundedReceiver<Bytes>,
    queued: Arc<AtomicUsize>,
) {
    let Ok(mut stream) = quic.open_uni().await else { return };
    // Heartbeats take priority over vectors, and vectors over snapshots.
    let priority = match channel {
        Channel::Control | Channel::Consensus => 2,
        Channel::Protocol | Channel::Datagram => 1,
        Channel::Bulk => 0,
    };
    if stream.set_priority(priority).is_err() || stream.write_all(&[byte]).await.is_err() {
        return;
    }
    while let Some(message) = messages.recv().await {
        let len = message.len();
        let header = header(len).expect("messages are checked before they are queued");
        let mut chunks = [Bytes::copy_from_slice(&header), message];
        let written = stream.write_all_chunks(&mut chunks).await;
        queued.fetch_sub(len, Ordering::Relaxed);
        if written.is_err() {
            return;
        }
    }
    if stream.finish().is_ok() {
        drop(stream.stopped().await);
    }
}

/// Spawns a reader for each stream that the peer opens.
async fn accept_streams(
    quic: quinn::Connection,
    arrived: mpsc::Sender<(Channel, Bytes)>,
    shared: Arc<Shared>,
    limits: Limits,
) {
    loop {
        let stream = tokio::select! {
            biased;
            stream = quic.accept_uni() => stream,
            () = shared.done.notified() => return,
        };
        let Ok(stream) = stream else { return };
        let reading = read(stream, arrived.clone(), Arc::clone(&shared), limits);
        let (quic, shared) = (quic.clone(), Arc::clone(&shared));
        drop(tokio::spawn(async move {
            if let Err(violation) = reading.await {
                lock(&shared.violation).get_or_insert(violation);
                quic.close(VarInt::from_u32(PROTOCOL_VIOLATION), b"");
            }
        }));
    }
}

/// Reads the messages of one stream until it ends.
async fn read(
    mut stream: quinn::RecvStream,
    arrived: mpsc::Sender<(Channel, Bytes)>,
    shared: Arc<Shared>,
    limits: Limits,
) -> Result<(), Violation> {
    let mut deframer = Deframer::default();
    let mut throttle = Throttle::default();
    let mut messages = Vec::new();
    loop {
        let chunk = match stream.read_chunk(limits.chunk(), true).await {
            Ok(Some(chunk)) => chunk.bytes,
            // Only a broken connection may truncate a message; a finished stream may not.
            Ok(None) if !deframer.is_between_messages() => return Err(Violation::CutOff),
            Ok(None) => break,
            Err(_) => return Ok(()),
        };
        let trusted = shared.trusted.load(Ordering::Relaxed);
        if !trusted {
            throttle.pass(chunk.len(), limits).await;
        }
        let before = deframer.channel();
        deframer.push(chunk, |channel| message_limit(channel, trusted, limits), &mut messages)?;
        let Some(channel) = deframer.channel() else { continue };
        if before.is_none() && !lock(&shared.opened).insert(channel) {
            return Err(Violation::SecondStream);
        }
        for message in messages.drain(..) {
            if arrived.send((channel, message)).await.is_err() {
                return Ok(());
            }
        }
    }
    // A peer signals a graceful close by finishing the control stream, the first one that it opened.
    if deframer.channel() == Some(Channel::Control) {
        shared.finished.store(true, Ordering::Relaxed);
        shared.done.notify_waiters();
        shared.done.notify_one();
    }
    Ok(())
}

/// The maximum message size on a channel.
fn message_limit(channel: Channel, trusted: bool, limits: Limits) -> usize {
    match channel {
        Channel::Control => FRAME_BYTES_MAX,
        Channel::Consensus | Channel::Bulk | Channel::Protocol | Channel::Datagram => {
            if trusted {
                MESSAGE_BYTES_MAX
            } else {
                limits.untrusted_message()
            }
        }
    }
}

async fn read_datagrams(
    quic: quinn::Connection,
    arrived: mpsc::Sender<(Channel, Bytes)>,
    shared: Arc<Shared>,
) {
    loop {
        let datagram = tokio::select! {
            biased;
            datagram = quic.read_datagram() => datagram,
            () = shared.done.notified() => return,
        };
        let Ok(datagram) = datagram else { return };
        // Datagrams are unreliable, so drop them when the queue is full rather than delay reliable messages.
        if let Err(mpsc::error::TrySendError::Closed(_)) = arrived.try_send((Channel::Datagram, datagram)) {
            return;
        }
    }
}

/// Limits the byte rate, with a burst of one second's worth (the generic cell rate algorithm).
#[derive(Debug, Default)]
struct Throttle {
    /// The theoretical arrival time: when all bytes so far would have arrived at the steady rate.
    due: Option<Instant>,
}

impl Throttle {
    const BURST: Duration = Duration::from_secs(1);

    async fn pass(&mut self, bytes: usize, limits: Limits) {
        let now = Instant::now();
        let due = self.due.map_or(now, |due| due.max(now)) + limits.untrusted_time(bytes);
        self.due = Some(due);
        if let Some(early) = due.checked_sub(Self::BURST).filter(|early| *early > now) {
            sleep_until(early).await;
        }
    }
}

/// The peer's application close code, or 0 if there is none.
fn close_code(quic: &quinn::Connection) -> u32 {
    match quic.close_reason() {
        Some(ConnectionError::ApplicationClosed(close)) => {
            u32::try_from(close.error_code.into_inner()).unwrap_or(u32::MAX)
        }
        Some(_) | None => 0,
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
