//! The test vector of a compact record.

use serde_json::json;
use zipnet_core::wire::compact::compress;

use super::{check, hex};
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
