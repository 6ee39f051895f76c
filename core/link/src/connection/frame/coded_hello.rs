//! How a hello carries coded round parameters.
//!
//! Release 8f9bb1c decodes only valid slot parameters, and compares the wire version before them. So a coded node sets the
//! high bit of its wire version, and sends `max_message_bytes` slots of `row_bytes + 16` bytes with a 16-byte tag. That
//! release then reports `wire-version` instead of a malformed frame.

use std::borrow::Cow;

use zipnet_core::layout::coded::Code;
use zipnet_core::layout::params::RoundParams;

use super::{FrameError, Hello};

/// The bit of the wire version that marks the coded layout.
const CODED: u8 = 0x80;
const TAG_LEN: u32 = 16;

const _: () = assert!(zipnet_core::wire::WIRE_VERSION < CODED);

/// The hello as it is sent.
pub(super) fn pack(hello: &Hello) -> Cow<'_, Hello> {
    let Some(code) = hello.params.code() else { return Cow::Borrowed(hello) };
    let narrow = |size: usize| u32::try_from(size).expect("a size of the coded layout exceeds 32 bits");
    let params =
        RoundParams::new(narrow(code.max_message_bytes()), narrow(code.row_bytes()) + TAG_LEN, TAG_LEN)
            .expect("the coded layout does not fit the round parameters of a hello");
    Cow::Owned(Hello { wire_version: hello.wire_version | CODED, params, ..hello.clone() })
}

/// Reverses [`pack`]. If the numbers describe no code, the bit stays set, and the hello is refused for its wire version.
pub(super) fn unpack(hello: Hello) -> Result<Hello, FrameError> {
    if hello.params.code().is_some() {
        return Err(FrameError::Body);
    }
    Ok(match code_of(&hello.params).filter(|_| hello.wire_version & CODED != 0) {
        Some(code) => {
            Hello { wire_version: hello.wire_version & !CODED, params: RoundParams::coded(code), ..hello }
        }
        None => hello,
    })
}

fn code_of(params: &RoundParams) -> Option<Code> {
    let row_bytes = u32::try_from(params.payload_bytes()).ok()?;
    Code::new(row_bytes, params.num_slots()).ok().filter(|_| u32::try_from(params.tag_len()) == Ok(TAG_LEN))
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;

    use super::*;
    use crate::connection::frame::{Frame, HELLO, body};
    use crate::sample::hello;

    #[test]
    fn a_coded_hello_is_sent_as_a_slot_hello_of_another_wire_version() {
        for (row_bytes, most) in [(32, 1024), (1, 1), (128, 59_376)] {
            let params = RoundParams::coded(Code::new(row_bytes, most).unwrap());
            let coded = Hello { params, ..hello(Role::Server) };
            let slots = RoundParams::new(most, row_bytes + 16, 16).unwrap();
            let sent = body(HELLO, &Hello { wire_version: 0x81, params: slots, ..coded.clone() });
            assert_eq!(Frame::decode(&body(HELLO, &coded)), Err(FrameError::Body));
            let frame = Frame::Hello(Box::new(coded));
            assert_eq!(frame.encode(), sent);
            assert_eq!(Frame::decode(&sent), Ok(frame));
        }
    }

    #[test]
    fn other_hellos_are_unchanged() {
        for (wire_version, slot_bytes, tag_len) in [(1, 48, 16), (0x81, 256, 16), (0x81, 48, 8)] {
            let params = RoundParams::new(64, slot_bytes, tag_len).unwrap();
            let frame = Frame::Hello(Box::new(Hello { wire_version, params, ..hello(Role::Client) }));
            assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
        }
    }
}
