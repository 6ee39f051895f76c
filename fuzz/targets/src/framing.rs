//! Fuzzes the deframer, which splits a QUIC stream into messages, and the codec that splits a tunnel into packets.

use bytes::{Bytes, BytesMut};
use tokio_util::codec::{Decoder as _, Encoder as _};
use zipnet_link::connection::transport::Channel;
use zipnet_transport::network::framing::{Deframer, Malformed, channel_byte, channel_of, header};
use zipnet_transport::network::packets::{PACKET_LEN_MAX, codec};

use crate::Verdict;
use crate::memory::bounded;

/// The first byte sets the size of the chunks in which the rest arrives. Asserts that the messages do not depend on the
/// chunking, that they account for the input, and that a declared length alone allocates no memory.
pub(crate) fn stream(bytes: &[u8]) -> Verdict {
    let Some((piece, stream)) = bytes.split_first() else { return Verdict::Refused };
    let piece = usize::from(*piece).max(1);
    let (messages, end) = bounded(stream, || read(stream, stream.len().max(1)));
    assert_eq!((&messages, end), (&read(stream, piece).0, read(stream, piece).1), "in pieces of {piece}");
    if end == Ok(true) {
        let mut again: Vec<u8> = stream.iter().take(1).copied().collect();
        for message in &messages {
            again.extend(header(message.len()).expect("it came with a header"));
            again.extend_from_slice(message);
        }
        assert_eq!(again, stream, "something was lost or added");
    }
    if messages.is_empty() { Verdict::Refused } else { Verdict::Taken }
}

/// The message size limit of each channel.
fn limit(channel: Channel) -> usize {
    match channel {
        Channel::Control => 16,
        Channel::Consensus | Channel::Bulk | Channel::Datagram => 300,
        Channel::Protocol => 80 << 20,
    }
}

/// The messages, and whether the stream ended between two of them or why it could not be read to its end.
fn read(stream: &[u8], piece: usize) -> (Vec<Bytes>, Result<bool, Malformed>) {
    let (mut deframer, mut messages) = (Deframer::default(), Vec::new());
    let refused = stream
        .chunks(piece)
        .find_map(|chunk| deframer.push(Bytes::copy_from_slice(chunk), limit, &mut messages).err());
    if let Some(channel) = deframer.channel() {
        assert_eq!(stream.first().copied().and_then(channel_of), Some(channel));
        assert!(messages.iter().all(|message| message.len() <= limit(channel)), "longer than the limit");
    }
    (messages, refused.map_or(Ok(deframer.is_between_messages()), Err))
}

pub(crate) fn seeds() -> Vec<(String, Vec<u8>)> {
    let stream = |channel, messages: &[&[u8]]| {
        let mut bytes: Vec<u8> = channel_byte(channel).into_iter().collect();
        for message in messages {
            bytes.extend(header(message.len()).expect("short"));
            bytes.extend_from_slice(message);
        }
        bytes
    };
    let all = [
        ("messages", 3, stream(Channel::Protocol, &[b"one", b"", b"three", &[7; 40]])),
        ("too-long", 5, stream(Channel::Control, &[b"short", &[7; 17]])),
        ("announced", 2, [stream(Channel::Protocol, &[]), vec![4, 0, 0, 0, 1]].concat()),
        ("no-channel", 1, vec![9, 0, 0, 0, 0]),
    ];
    all.into_iter().map(|(name, piece, stream)| (name.to_owned(), [vec![piece], stream].concat())).collect()
}

/// The first byte sets the size of the chunks in which the rest arrives. Asserts that the packets do not depend on the
/// chunking, that none is too long, and that they are the beginning of the input.
pub(crate) fn tunnel(bytes: &[u8]) -> Verdict {
    let Some((piece, stream)) = bytes.split_first() else { return Verdict::Refused };
    let packets = bounded(stream, || read_packets(stream, stream.len().max(1)));
    assert_eq!(packets, read_packets(stream, usize::from(*piece).max(1)), "in pieces of {piece}");

    assert!(packets.iter().all(|packet| packet.len() <= PACKET_LEN_MAX.into()), "longer than the limit");
    assert!(stream.starts_with(&write_packets(&packets)), "something was lost or added");
    if packets.is_empty() { Verdict::Refused } else { Verdict::Taken }
}

/// The packets before the end of the stream, or before its first malformed frame.
fn read_packets(stream: &[u8], piece: usize) -> Vec<Bytes> {
    let mut codec = codec();
    let mut buffer = BytesMut::new();
    let mut packets = Vec::new();
    for chunk in stream.chunks(piece) {
        buffer.extend_from_slice(chunk);
        loop {
            match codec.decode(&mut buffer) {
                Ok(Some(packet)) => packets.push(packet.freeze()),
                Ok(None) => break,
                Err(_) => return packets,
            }
        }
    }
    packets
}

fn write_packets(packets: &[Bytes]) -> Vec<u8> {
    let mut stream = BytesMut::new();
    for packet in packets {
        codec().encode(packet.clone(), &mut stream).expect("no packet is too long");
    }
    stream.into()
}

pub(crate) fn tunnel_seeds() -> Vec<(String, Vec<u8>)> {
    let packets = write_packets(&[Bytes::from("one"), Bytes::new(), vec![7; 300].into()]);
    let too_long = (PACKET_LEN_MAX + 1).to_be_bytes();
    let all = [
        ("packets", [&[3], packets.as_slice()].concat()),
        ("too-long", [&[1], too_long.as_slice(), &packets].concat()),
        ("announced", [&[2], PACKET_LEN_MAX.to_be_bytes().as_slice()].concat()),
    ];
    all.map(|(name, bytes)| (name.to_owned(), bytes)).into()
}
