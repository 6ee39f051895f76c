//! QUIC packets on a byte stream. Each follows its length, in two big-endian bytes.

use tokio_util::codec::LengthDelimitedCodec;

/// The longest packet. It is longer than over UDP, because TCP adds headers of its own.
pub const PACKET_LEN_MAX: u16 = 4_096;

/// Writes and reads the frames. A longer packet is an error, before any memory is reserved for it.
#[must_use]
pub fn codec() -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder()
        .length_field_type::<u16>()
        .max_frame_length(PACKET_LEN_MAX.into())
        .new_codec()
}
