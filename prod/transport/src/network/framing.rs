//! Length-prefixed framing of messages on a stream.
//!
//! A stream carries one channel in one direction. Its first byte identifies the channel. Each message follows as a
//! four-byte big-endian length and a body.
//!
//! ```text
//! ┌─────────┬────────┬───────────┬────────┬──────────
//! │ channel │ length │ message … │ length │ …
//! │ 1 byte  │ 4      │ length    │ 4      │
//! └─────────┴────────┴───────────┴────────┴──────────
//! ```

use bytes::{Buf, Bytes};
use zipnet_link::connection::transport::{Channel, Violation};

/// The size of the length prefix.
const HEADER: usize = 4;
/// The buffer of an incomplete message grows by this factor, so that the first packet of a default envelope makes room for
/// all of it.
const FAST_GROWTH: usize = 16;
/// Beyond this size, the buffer only doubles.
const FAST_GROWTH_MAX: usize = 64 << 10;

/// The stream tag of a channel, or `None` for datagrams, which use no stream.
#[must_use]
pub const fn channel_byte(channel: Channel) -> Option<u8> {
    match channel {
        Channel::Control => Some(1),
        Channel::Consensus => Some(2),
        Channel::Bulk => Some(3),
        Channel::Protocol => Some(4),
        Channel::Datagram => None,
    }
}

/// The channel that a stream tag identifies.
#[must_use]
pub const fn channel_of(byte: u8) -> Option<Channel> {
    match byte {
        1 => Some(Channel::Control),
        2 => Some(Channel::Consensus),
        3 => Some(Channel::Bulk),
        4 => Some(Channel::Protocol),
        _ => None,
    }
}

/// The length prefix for a message of `len` bytes, or `None` if `len` does not fit in it.
#[must_use]
pub fn header(len: usize) -> Option<[u8; HEADER]> {
    u32::try_from(len).ok().map(u32::to_be_bytes)
}

/// A framing error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// The declared length exceeds the limit.
    TooLong(u32),
    /// The stream tag identifies no channel.
    NoChannel(u8),
}

impl From<Malformed> for Violation {
    fn from(malformed: Malformed) -> Self {
        match malformed {
            Malformed::TooLong(_) => Self::TooLong,
            Malformed::NoChannel(_) => Self::NoChannel,
        }
    }
}

/// Splits a stream into messages. Its memory is bounded by the bytes received, whatever length they declare.
#[derive(Debug, Default)]
pub struct Deframer {
    channel: Option<Channel>,
    /// The incomplete message, including its length prefix.
    partial: Vec<u8>,
}

impl Deframer {
    /// The channel of the stream, once its first byte was read.
    #[must_use]
    pub const fn channel(&self) -> Option<Channel> {
        self.channel
    }

    /// Consumes `chunk` and appends the completed messages to `out`. `limit` gives a channel's maximum message size,
    /// which is checked before any of the body is buffered.
    ///
    /// # Errors
    /// If the stream tag is unknown or a message exceeds the limit. The stream is unusable afterwards.
    pub fn push(
        &mut self,
        mut chunk: Bytes,
        limit: impl Fn(Channel) -> usize,
        out: &mut Vec<Bytes>,
    ) -> Result<(), Malformed> {
        let channel = match self.channel {
            Some(channel) => channel,
            None if chunk.is_empty() => return Ok(()),
            None => {
                let byte = chunk.get_u8();
                *self.channel.insert(channel_of(byte).ok_or(Malformed::NoChannel(byte))?)
            }
        };
        let limit = limit(channel);
        loop {
            if self.partial.is_empty()
                && let Some(len) = declared_len(&chunk, limit)?
                && chunk.len() - HEADER >= len
            {
                // Whole messages are not copied.
                chunk.advance(HEADER);
                out.push(chunk.split_to(len));
                continue;
            }
            let known = if self.partial.is_empty() { &chunk[..] } else { &self.partial };
            let wanted = HEADER + declared_len(known, limit)?.unwrap_or(0);
            let taken = chunk.len().min(wanted - self.partial.len());
            self.reserve(self.partial.len() + taken, wanted);
            self.partial.extend_from_slice(&chunk[..taken]);
            chunk.advance(taken);
            if self.partial.len() < wanted {
                return Ok(());
            }
            // If only the prefix was just completed, the body is still missing, unless it is empty.
            if let Some(len) = declared_len(&self.partial, limit)?
                && self.partial.len() == HEADER + len
            {
                let mut message = Bytes::from(core::mem::take(&mut self.partial));
                message.advance(HEADER);
                out.push(message);
            }
            if chunk.is_empty() {
                return Ok(());
            }
        }
    }

    /// Makes room for the `received` bytes of a message of `total` bytes.
    fn reserve(&mut self, received: usize, total: usize) {
        if received > self.partial.capacity() {
            let fast = received.saturating_mul(FAST_GROWTH).min(FAST_GROWTH_MAX);
            let capacity = fast.max(received.saturating_mul(2)).min(total);
            self.partial.reserve_exact(capacity - self.partial.len());
        }
    }

    /// Whether the stream can end here without truncating a message.
    #[must_use]
    pub fn is_between_messages(&self) -> bool {
        self.partial.is_empty()
    }
}

/// Parses and checks the length prefix. Returns `None` if it is incomplete.
fn declared_len(bytes: &[u8], limit: usize) -> Result<Option<usize>, Malformed> {
    let Some(header) = bytes.first_chunk::<HEADER>() else { return Ok(None) };
    let declared_len = u32::from_be_bytes(*header);
    match usize::try_from(declared_len) {
        Ok(len) if len <= limit => Ok(Some(len)),
        Ok(_) | Err(_) => Err(Malformed::TooLong(declared_len)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream(messages: &[&[u8]]) -> Vec<u8> {
        let mut bytes = vec![4];
        for message in messages {
            bytes.extend(header(message.len()).unwrap());
            bytes.extend(*message);
        }
        bytes
    }

    fn read(bytes: &[u8], size: usize, limit: usize) -> Result<Vec<Bytes>, Malformed> {
        let (mut deframer, mut out) = (Deframer::default(), Vec::new());
        for chunk in bytes.chunks(size) {
            deframer.push(Bytes::copy_from_slice(chunk), |_| limit, &mut out)?;
        }
        assert!(deframer.is_between_messages());
        assert_eq!(deframer.channel(), Some(Channel::Protocol));
        Ok(out)
    }

    #[test]
    fn messages_are_the_same_however_the_stream_is_cut() {
        let messages: [&[u8]; 6] = [b"one", b"", b"three", &[7; 1000], b"", b"last"];
        let bytes = stream(&messages);
        for size in (1..40).chain([999, 1003, 1004, 1005, bytes.len()]) {
            assert_eq!(read(&bytes, size, 1000).unwrap(), messages, "in pieces of {size}");
        }
    }

    #[test]
    fn a_length_beyond_the_limit_is_refused_before_the_message_arrives() {
        for size in [1, 3, 100] {
            let bytes = [stream(&[b"ok"]), 1001_u32.to_be_bytes().to_vec()].concat();
            assert_eq!(read(&bytes, size, 1000), Err(Malformed::TooLong(1001)));
        }
        let bytes = [vec![4], vec![0xff; 4]].concat();
        assert_eq!(read(&bytes, 9, 80 << 20), Err(Malformed::TooLong(u32::MAX)));
    }

    #[test]
    fn the_buffer_grows_with_the_received_bytes_and_an_envelope_needs_one_allocation() {
        let capacity = |declared: usize, received: usize| {
            let mut deframer = Deframer::default();
            let start = [&[4][..], &header(declared).unwrap(), &vec![7; received - HEADER]].concat();
            deframer.push(start.into(), |_| usize::MAX, &mut Vec::new()).unwrap();
            deframer.partial.capacity()
        };
        assert_eq!(capacity(16_520, 1_100), HEADER + 16_520);
        assert_eq!([4, 10_000, 100_000].map(|received| capacity(80 << 20, received)), [64, 65_536, 200_000]);
    }

    #[test]
    fn a_stream_of_no_channel_is_refused() {
        for byte in [0, 5, 255] {
            let refused = Deframer::default().push(Bytes::copy_from_slice(&[byte]), |_| 10, &mut Vec::new());
            assert_eq!(refused, Err(Malformed::NoChannel(byte)));
        }
        for channel in [Channel::Control, Channel::Consensus, Channel::Bulk, Channel::Protocol] {
            assert_eq!(channel_of(channel_byte(channel).unwrap()), Some(channel));
        }
        assert_eq!(channel_byte(Channel::Datagram), None);
    }

    #[test]
    fn a_cut_off_message_is_noticed() {
        let bytes = stream(&[b"message"]);
        for len in 2..bytes.len() {
            let mut deframer = Deframer::default();
            let mut out = Vec::new();
            deframer.push(Bytes::copy_from_slice(&bytes[..len]), |_| 100, &mut out).unwrap();
            assert!(out.is_empty() && !deframer.is_between_messages(), "after {len}");
        }
    }
}
