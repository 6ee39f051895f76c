//! The sending half of a connection. A message goes straight into quinn's buffer. Only a channel that has to wait, for its
//! stream or for flow control, has a backlog and a task that writes it.

use core::mem;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quinn::SendStream;
use tokio::task::JoinHandle;
use zipnet_link::connection::transport::{Channel, LinkError};

use super::SEND_WINDOW;
use super::framing::{channel_byte, header};

/// The streams to the peer. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Outbound(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// In the order of their first use.
    writers: Vec<Writer>,
    /// The bytes that quinn has not taken yet, across all channels.
    queued: usize,
    is_closed: bool,
}

#[derive(Debug)]
struct Writer {
    channel: Channel,
    /// The stream, unless a task has it or it is broken.
    idle: Option<SendStream>,
    backlog: VecDeque<Bytes>,
    task: Option<JoinHandle<()>>,
}

impl Outbound {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes or queues a message for a channel that has a stream. An empty queue accepts any message, even one that exceeds
    /// `queue_max`.
    pub(super) fn send(
        &self,
        quic: &quinn::Connection,
        channel: Channel,
        message: Bytes,
        queue_max: usize,
    ) -> Result<(), LinkError> {
        let header = header(message.len()).ok_or(LinkError::TooLarge)?;
        let State { writers, queued, is_closed } = &mut *self.lock();
        if *is_closed {
            return Err(LinkError::Closed(0));
        }
        if *queued > 0 && queued.saturating_add(message.len()) > queue_max {
            return Err(LinkError::Full);
        }
        let known = writers.iter().position(|writer| writer.channel == channel);
        if known.is_none() {
            writers.reserve_exact(1);
            writers.push(Writer { channel, idle: None, backlog: VecDeque::new(), task: None });
        }
        let index = known.unwrap_or(writers.len() - 1);
        let writer = &mut writers[index];
        let mut chunks = [Bytes::copy_from_slice(&header), message];
        if let Some(stream) = &mut writer.idle {
            // This leaves in `chunks` what it has not written.
            match stream.write_all_chunks(&mut chunks).now_or_never() {
                Some(written) => return written.map_err(|_| LinkError::Closed(0)),
                None => {
                    writer.task =
                        Some(tokio::spawn(self.clone().flush(quic.clone(), index, writer.idle.take())))
                }
            }
        } else if known.is_none() {
            writer.task = Some(tokio::spawn(self.clone().flush(quic.clone(), index, None)));
        } else if writer.task.is_none() {
            return Err(LinkError::Closed(0));
        }
        *queued += chunks.iter().map(Bytes::len).sum::<usize>();
        writer.backlog.extend(chunks.into_iter().filter(|chunk| !chunk.is_empty()));
        Ok(())
    }

    /// The task of a channel that has to wait.
    async fn flush(self, quic: quinn::Connection, index: usize, stream: Option<SendStream>) {
        if self.write_backlog(&quic, index, stream).await.is_none() {
            let State { writers, queued, .. } = &mut *self.lock();
            let writer = &mut writers[index];
            *queued -= mem::take(&mut writer.backlog).iter().map(Bytes::len).sum::<usize>();
            writer.task = None;
        }
    }

    /// Writes the backlog, and then hands the stream back or, after a close, finishes it. Returns `None` if it breaks.
    async fn write_backlog(
        &self,
        quic: &quinn::Connection,
        index: usize,
        stream: Option<SendStream>,
    ) -> Option<()> {
        let channel = self.lock().writers[index].channel;
        let mut stream = match stream {
            Some(stream) => stream,
            None => open(quic, channel).await?,
        };
        loop {
            let chunk = {
                let State { writers, is_closed, .. } = &mut *self.lock();
                let writer = &mut writers[index];
                match writer.backlog.pop_front() {
                    Some(chunk) => chunk,
                    None if *is_closed => break,
                    None => {
                        *writer =
                            Writer { channel, idle: Some(stream), backlog: VecDeque::new(), task: None };
                        return Some(());
                    }
                }
            };
            let len = chunk.len();
            let written = stream.write_chunk(chunk).await;
            self.lock().queued -= len;
            written.ok()?;
        }
        finish(stream).await;
        Some(())
    }

    /// Whether the peer has yet to acknowledge this many bytes.
    ///
    /// quinn does not report that number, but it blocks a write while the number is at the send window or above. So this
    /// narrows the window for a moment, and writes nothing.
    pub(super) fn is_backlogged(&self, quic: &quinn::Connection, bytes: usize) -> bool {
        let State { writers, queued, .. } = &mut *self.lock();
        let writer = writers.iter_mut().find(|writer| writer.channel == Channel::Protocol);
        let Some(stream) = writer.and_then(|writer| writer.idle.as_mut()) else { return *queued >= bytes };
        quic.set_send_window(bytes as u64);
        let is_blocked = stream.write(&[]).now_or_never().is_none();
        quic.set_send_window(SEND_WINDOW);
        is_blocked
    }

    /// Whether any message was accepted.
    pub(super) fn is_used(&self) -> bool {
        !self.lock().writers.is_empty()
    }

    /// Accepts no more messages. The first call returns a future that finishes the streams, and ends when the peer has
    /// acknowledged all their data.
    pub(super) fn close(&self) -> Option<impl Future<Output = ()> + use<>> {
        let State { writers, is_closed, .. } = &mut *self.lock();
        if mem::replace(is_closed, true) {
            return None;
        }
        let endings = join_all(writers.iter_mut().map(|writer| {
            let (idle, task) = (writer.idle.take(), writer.task.take());
            async move {
                if let Some(stream) = idle {
                    finish(stream).await;
                } else if let Some(task) = task {
                    drop(task.await);
                }
            }
        }));
        Some(endings.map(drop))
    }
}

async fn open(quic: &quinn::Connection, channel: Channel) -> Option<SendStream> {
    let mut stream = quic.open_uni().await.ok()?;
    // Heartbeats take priority over vectors, and vectors over snapshots.
    let priority = match channel {
        Channel::Control | Channel::Consensus => 2,
        Channel::Protocol | Channel::Datagram => 1,
        Channel::Bulk => 0,
    };
    stream.set_priority(priority).ok()?;
    stream.write_all(&[channel_byte(channel)?]).await.ok()?;
    Some(stream)
}

async fn finish(mut stream: SendStream) {
    if stream.finish().is_ok() {
        drop(stream.stopped().await);
    }
}
