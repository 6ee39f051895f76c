//! Lets a member's other programs read a private instance through its running client.
//!
//! A link of their own would show the nodes when the member reads. The client passes on what it receives anyway, and the
//! reader verifies it. Only a download of the history causes traffic.

mod client;
mod reader;

use std::io;

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::net::UnixStream;
use tokio_util::codec::{Framed, LengthDelimitedCodec};
use zipnet_core::wire::MESSAGE_BYTES_MAX;
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::frame::Frame;

pub use self::client::Sharing;
pub use self::reader::RunningClient;
use crate::socket::Socket;

/// Where a client of a private instance serves its readers.
pub const SOCKET: Socket = Socket("reader.sock");

/// What the two ends send, in the encodings of a link.
enum Packet {
    /// A record or its signatures. From the reader, a request for the recent ones.
    Message(Bytes),
    /// A statement, or the reader's request for a chunk.
    Frame(Frame),
    /// The answer to the request with this number.
    Chunk(u32, Chunk),
}

const MESSAGE: u8 = 0;
const FRAME: u8 = 1;
const CHUNK: u8 = 2;

struct Packets(Framed<UnixStream, LengthDelimitedCodec>);

impl Packets {
    fn new(stream: UnixStream) -> Self {
        Self(LengthDelimitedCodec::builder().max_frame_length(MESSAGE_BYTES_MAX + 1).new_framed(stream))
    }

    async fn send(&mut self, packet: Packet) -> io::Result<()> {
        let (kind, body) = match packet {
            Packet::Message(bytes) => (MESSAGE, bytes),
            Packet::Frame(frame) => (FRAME, frame.encode().into()),
            Packet::Chunk(request, chunk) => (CHUNK, chunk.encode(request)),
        };
        self.0.send(Bytes::from([&[kind], &body[..]].concat())).await
    }

    /// `None` once the other end has gone, or has sent anything else. Cancel-safe.
    async fn receive(&mut self) -> Option<Packet> {
        let bytes = self.0.next().await?.ok()?.freeze();
        let kind = *bytes.first()?;
        let body = bytes.slice(1..);
        match kind {
            MESSAGE => Some(Packet::Message(body)),
            FRAME => Frame::decode(&body).ok().map(Packet::Frame),
            CHUNK => Chunk::decode(&body).map(|(request, chunk)| Packet::Chunk(request, chunk)),
            _ => None,
        }
    }
}
