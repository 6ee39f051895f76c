//! A socket for quinn whose datagrams are frames on a stream.

use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Bytes, BytesMut};
use futures_util::{SinkExt as _, StreamExt as _};
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio_util::codec::{FramedRead, FramedWrite};

use crate::network::packets::codec;

/// How many packets wait for quinn. At the limit, the stream is not read.
const RECEIVED_MAX: usize = 16;

#[derive(Debug)]
pub(super) struct Socket {
    local: SocketAddr,
    remote: SocketAddr,
    outgoing: mpsc::Sender<Bytes>,
    received: Mutex<mpsc::Receiver<BytesMut>>,
}

/// Returns the socket, and the work that moves its packets until the stream ends or has a malformed frame.
pub(super) fn over<S: AsyncRead + AsyncWrite>(
    stream: S,
    local: SocketAddr,
    remote: SocketAddr,
    queued_max: usize,
) -> (Socket, impl Future<Output = ()>) {
    let (outgoing, to_write) = mpsc::channel(queued_max);
    let (read, received) = mpsc::channel(RECEIVED_MAX);
    let (reader, writer) = tokio::io::split(stream);

    let pump = async move {
        let writing = async {
            // After a failed write, the peer's last packets can still be read.
            drop(write_packets(writer, to_write).await);
            core::future::pending().await
        };
        tokio::select! {
            () = read_packets(reader, read) => {}
            () = writing => {}
        }
    };
    (Socket { local, remote, outgoing, received: Mutex::new(received) }, pump)
}

async fn read_packets(reader: impl AsyncRead + Unpin, received: mpsc::Sender<BytesMut>) {
    let mut packets = FramedRead::new(reader, codec());
    while let Some(Ok(packet)) = packets.next().await {
        if received.send(packet).await.is_err() {
            return;
        }
    }
}

async fn write_packets(
    writer: impl AsyncWrite + Unpin,
    mut outgoing: mpsc::Receiver<Bytes>,
) -> io::Result<()> {
    let mut packets = futures_util::stream::poll_fn(|context| outgoing.poll_recv(context)).map(Ok);
    // It flushes whenever no further packet waits.
    FramedWrite::new(writer, codec()).send_all(&mut packets).await
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(AlwaysWritable)
    }

    /// A full queue drops the packet, as a router would, and QUIC sends its content again.
    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        drop(self.outgoing.try_send(Bytes::copy_from_slice(transmit.contents)));
        Ok(())
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        descriptions: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let mut received = self.received.lock().unwrap_or_else(PoisonError::into_inner);
        // The tunnel notices the end of the stream, and closes the connection.
        let Some(packet) = ready!(received.poll_recv(context)) else { return Poll::Pending };

        let len = packet.len();
        let buffer = buffers.first_mut().and_then(|buffer| buffer.get_mut(..len));
        let Some((buffer, description)) = buffer.zip(descriptions.first_mut()) else {
            return Poll::Ready(Ok(0));
        };
        buffer.copy_from_slice(&packet);
        *description = RecvMeta { addr: self.remote, len, stride: len, ..RecvMeta::default() };
        Poll::Ready(Ok(1))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.local)
    }
}

#[derive(Debug)]
struct AlwaysWritable;

impl UdpPoller for AlwaysWritable {
    fn poll_writable(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
