//! The client's end, which keeps the recent records and passes them on.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::net::UnixListener;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use zipnet_core::signatures::descriptor::Operators;
use zipnet_link::config::{Config, Part};
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::frame::Frame;
use zipnet_link::control::Handle;

use super::{Packet, Packets, SOCKET};

/// How many records and sets of signatures are kept. That covers about as many rounds as a server keeps.
const KEPT: usize = 32;
/// The pause after a connection could not be accepted, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// Serves readers until it is dropped.
#[derive(Debug)]
pub struct Sharing {
    folder: PathBuf,
    task: AbortHandle,
}

impl Sharing {
    /// Opens the socket in a locked state folder. `None` unless this is a client of a private instance.
    ///
    /// # Errors
    /// A warning for the member, if the socket cannot be created.
    pub fn start(config: &Config, folder: &Path, client: Handle) -> Result<Option<Self>, String> {
        if !config.is_private() || !matches!(config.part, Part::Client(_)) {
            return Ok(None);
        }
        let listener = SOCKET.open(folder).map_err(|reason| {
            format!("failed to open {}: {reason}; this member's readers need links of their own", SOCKET.0)
        })?;
        let task = tokio::spawn(serve(listener, client)).abort_handle();
        Ok(Some(Self { folder: folder.to_owned(), task }))
    }
}

impl Drop for Sharing {
    fn drop(&mut self) {
        self.task.abort();
        SOCKET.close(&self.folder);
    }
}

/// The last messages, numbered from 1.
#[derive(Default)]
struct Recent(VecDeque<(u64, Bytes)>);

impl Recent {
    fn push(&mut self, message: Bytes) {
        let number = self.0.back().map_or(1, |(last, _)| last + 1);
        self.0.push_back((number, message));
        if self.0.len() > KEPT {
            self.0.pop_front();
        }
    }

    fn after(&self, sent: u64) -> Vec<(u64, Bytes)> {
        self.0.iter().filter(|(number, _)| *number > sent).cloned().collect()
    }
}

async fn serve(listener: UnixListener, client: Handle) {
    let mut messages = client.record_messages(KEPT);
    let recent = watch::Sender::new(Recent::default());
    let mut readers = JoinSet::new();
    loop {
        tokio::select! {
            message = messages.next() => match message {
                Some(message) => recent.send_modify(|recent| recent.push(message)),
                None => return,
            },
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    readers.spawn(serve_reader(Packets::new(stream), client.clone(), recent.subscribe()));
                }
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            },
            Some(_) = readers.join_next() => {}
        }
    }
}

async fn serve_reader(
    mut reader: Packets,
    client: Handle,
    mut recent: watch::Receiver<Recent>,
) -> io::Result<()> {
    let mut downloads = FuturesUnordered::new();
    let mut sent_statements: Option<Operators> = None;
    let mut sent = 0;
    loop {
        // Statements go first, because they say who must have signed the records.
        let Some(known) = client.statements().await else { return Ok(()) };
        if sent_statements.as_ref() != Some(&known.operators) {
            for statement in known.operators.held() {
                reader.send(Packet::Frame(Frame::Statement(Box::new(statement.clone())))).await?;
            }
            sent_statements = Some(known.operators);
        }
        let unsent = recent.borrow_and_update().after(sent);
        for (number, message) in unsent {
            reader.send(Packet::Message(message)).await?;
            sent = number;
        }

        tokio::select! {
            changed = recent.changed() => changed.map_err(io::Error::other)?,
            Some((request, chunk)) = downloads.next() => reader.send(Packet::Chunk(request, chunk)).await?,
            packet = reader.receive() => match packet {
                Some(Packet::Message(_)) => sent = 0,
                Some(Packet::Frame(Frame::ChunkWanted { request, range })) => {
                    let client = client.clone();
                    downloads.push(async move {
                        (request, client.download(range).await.map_or(Chunk::Unavailable, |got| got.chunk))
                    });
                }
                Some(Packet::Frame(_) | Packet::Chunk(..)) | None => return Ok(()),
            },
        }
    }
}
