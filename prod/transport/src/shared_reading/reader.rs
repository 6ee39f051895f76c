//! The reader's end, which runs the reader's state machine with the client as its only peer.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_channel::oneshot;
use futures_util::StreamExt as _;
use tokio::task::JoinHandle;
use zipnet_core::checks::Strict;
use zipnet_core::machine::{Effect, Input};
use zipnet_core::reader::{self, Reader};
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_link::config::ReaderPart;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::frame::Frame;
use zipnet_link::control::{Consumer, Control, Controls, Downloaded, Exit, Handle, control};
use zipnet_link::drivers::feeder::Feeder;
use zipnet_link::endpoint::RESEND;

use super::{Packet, Packets, SOCKET};
use crate::clock::Clock;

/// The id under which the state machine knows the client.
const CLIENT: PeerId = PeerId([0; 32]);
/// The pause between two attempts to reach a client that has stopped. It is also the longest sleep.
const RETRY: Duration = Duration::from_secs(1);
/// After this long without a message, the user is told.
const SILENCE: Duration = Duration::from_secs(60);

/// A connection to a running client.
pub struct RunningClient {
    folder: PathBuf,
    packets: Packets,
}

impl core::fmt::Debug for RunningClient {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("RunningClient").field("folder", &self.folder).finish_non_exhaustive()
    }
}

impl RunningClient {
    /// Connects to the client whose state is in this folder, if it runs.
    pub async fn connect(folder: &Path) -> Option<Self> {
        let stream = SOCKET.connect(folder).await.ok()?;
        Some(Self { folder: folder.to_owned(), packets: Packets::new(stream) })
    }

    /// Starts a reader on the current runtime. It outlasts restarts of the client. Its handle can only download and stop.
    pub fn read(
        self,
        descriptor: &Descriptor,
        part: &ReaderPart,
        consumer: Arc<dyn Consumer>,
        warn: impl Fn(String) + Send + Sync + 'static,
    ) -> (Handle, JoinHandle<Exit>) {
        let settings = reader::Config {
            pins: part.pins.iter().copied().collect(),
            min_servers: part.min_servers,
            from: part.from,
            params: descriptor.params,
            resend: RESEND,
        };
        let (handle, mut controls) = control();
        controls.read_with(Arc::clone(&consumer));
        let mut session = Session {
            folder: self.folder,
            client: Some(self.packets),
            reader: Feeder::new(Reader::new(settings, Strict), consumer),
            operators: descriptor.operators.clone(),
            local_pins: part.pins.clone(),
            clock: Clock::start(),
            downloads: BTreeMap::new(),
            last_request: 0,
            heard_at: Some(Instant::now()),
            warn: Box::new(warn),
        };
        let task = tokio::spawn(async move {
            session.run(controls).await;
            Exit::clean()
        });
        (handle, task)
    }
}

struct Session {
    folder: PathBuf,
    /// `None` while the client does not run.
    client: Option<Packets>,
    reader: Feeder<Strict>,
    operators: Operators,
    local_pins: BTreeSet<PeerId>,
    clock: Clock,
    /// The unanswered requests by their numbers, each with the time at which it was sent.
    downloads: BTreeMap<u32, (oneshot::Sender<Downloaded>, Instant)>,
    last_request: u32,
    /// When the last message came. `None` once the user was told of the silence since then.
    heard_at: Option<Instant>,
    warn: Box<dyn Fn(String) + Send + Sync>,
}

impl Session {
    async fn run(&mut self, mut controls: Controls) {
        let mut requests = controls.requests();
        self.follow_statements().await;
        self.step(Input::Linked { peer: CLIENT, role: Role::Aggregator }).await;
        loop {
            let pause = self.reader.machine.deadline().at.since(self.clock.now()).min(RETRY);
            let packet = async { Some(self.client.as_mut()?.receive().await) };
            tokio::select! {
                Some(packet) = packet => match packet {
                    Some(packet) => self.received(packet).await,
                    None => self.disconnected().await,
                },
                request = requests.next() => match request {
                    Some(Control::Download { range, reply }) => {
                        self.last_request = self.last_request.wrapping_add(1);
                        self.downloads.insert(self.last_request, (reply, Instant::now()));
                        self.send(Packet::Frame(Frame::ChunkWanted { request: self.last_request, range })).await;
                    }
                    Some(Control::Stop) | None => return,
                    Some(_) => {}
                },
                () = tokio::time::sleep(pause) => self.tick().await,
            }
        }
    }

    async fn received(&mut self, packet: Packet) {
        match packet {
            Packet::Message(bytes) => {
                self.heard_at = Some(Instant::now());
                self.step(Input::Received { from: CLIENT, bytes }).await;
            }
            Packet::Frame(Frame::Statement(statement)) => self.adopt(*statement).await,
            Packet::Frame(_) => {}
            Packet::Chunk(request, chunk) => {
                if let Some((reply, sent)) = self.downloads.remove(&request) {
                    drop(reply.send(Downloaded { chunk, took: sent.elapsed() }));
                }
            }
        }
    }

    async fn adopt(&mut self, statement: Statement) {
        if self.operators.merge(statement, &Strict) == Ok(true) {
            self.follow_statements().await;
        }
    }

    async fn follow_statements(&mut self) {
        let pins = self.operators.pins(&self.local_pins);
        self.reader.follow_statements(self.clock.now(), &self.operators, pins, None);
        self.send_requests().await;
    }

    async fn disconnected(&mut self) {
        self.client = None;
        self.fail_downloads();
        (self.warn)("the client through which this reader reads has stopped; waiting for it".to_owned());
        self.step(Input::Unlinked { peer: CLIENT }).await;
    }

    fn fail_downloads(&mut self) {
        for (reply, sent) in std::mem::take(&mut self.downloads).into_values() {
            drop(reply.send(Downloaded { chunk: Chunk::Unavailable, took: sent.elapsed() }));
        }
    }

    async fn tick(&mut self) {
        if self.client.is_none() {
            self.fail_downloads();
            self.client = RunningClient::connect(&self.folder).await.map(|client| client.packets);
            if self.client.is_some() {
                self.step(Input::Linked { peer: CLIENT, role: Role::Aggregator }).await;
            }
        } else if self.heard_at.take_if(|at| at.elapsed() >= SILENCE).is_some() {
            (self.warn)(
                "the client through which this reader reads gets no rounds; see its status".to_owned(),
            );
        }
        self.step(Input::Tick).await;
    }

    async fn step(&mut self, input: Input) {
        self.reader.handle(self.clock.now(), input, None);
        self.send_requests().await;
    }

    async fn send_requests(&mut self) {
        while let Some(request) = self.reader.next_request() {
            if let Effect::Send { bytes, .. } = request {
                self.send(Packet::Message(Bytes::from_owner(bytes))).await;
            }
        }
    }

    /// A client that has gone is noticed when the next packet is read.
    async fn send(&mut self, packet: Packet) {
        if let Some(client) = &mut self.client {
            client.send(packet).await.unwrap_or_default();
        }
    }
}
