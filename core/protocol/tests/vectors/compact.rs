//! The test vectors of compact records and abridged messages.

use serde_json::json;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::wire::compact::compress;
use zipnet_core::wire::encode;

use super::{check, hex};
use crate::primitives::abridged::{forms, round};
use crate::primitives::compact::{record_message, small};

#[test]
fn compact() {
    let mut broadcast = vec![0; 20];
    (broadcast[2], broadcast[3], broadcast[19]) = (0xaa, 0xbb, 0xcc);
    let message = record_message(broadcast);
    let vector = json!({
        "_comment": "Compact records, in section 13 of docs/protocol.md.",
        "num_slots": small().num_slots(),
        "slot_bytes": small().slot_bytes(),
        "record": hex(&message),
        "compact": hex(&compress(&small(), &message).expect("it is a slot record")),
    });
    check("compact.json", &vector);
}

#[test]
fn abridged() {
    let absent = Bitmap::from_ones(300, [2, 3, 200]).expect("within the length");
    let messages = round(2, absent.complement()).map(|message| {
        let [first, again] = forms(&small(), &message);
        json!({ "message": hex(&encode(&message)), "first": hex(&first), "again": hex(&again) })
    });
    let vector = json!({
        "_comment": "Abridged messages, in section 13 of docs/protocol.md. Each is sent twice on a new link.",
        "num_slots": small().num_slots(),
        "slot_bytes": small().slot_bytes(),
        "messages": messages,
    });
    check("abridged.json", &vector);
}
