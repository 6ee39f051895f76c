//! How round parameters are serialized.
//!
//! Binary formats have three numbers: `num_slots`, `slot_bytes` and `tag_len`, or else 0, `row_bytes` and
//! `max_message_bytes`. Text formats name their fields, and add `layout` for the coded one.

use alloc::string::String;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Layout, RoundParams};
use crate::layout::coded::Code;

#[derive(Default, Serialize, Deserialize)]
struct Named {
    #[serde(skip_serializing_if = "Option::is_none")]
    layout: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    num_slots: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    slot_bytes: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tag_len: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    row_bytes: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_message_bytes: Option<u32>,
}

impl Serialize for RoundParams {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            return self.numbers().serialize(serializer);
        }
        let named = match (self.layout(), self.numbers().map(Some)) {
            (Layout::Slots, [num_slots, slot_bytes, tag_len]) => {
                Named { num_slots, slot_bytes, tag_len, ..Named::default() }
            }
            (Layout::Coded, [_, row_bytes, max_message_bytes]) => Named {
                layout: Some(Layout::Coded.name().into()),
                row_bytes,
                max_message_bytes,
                ..Named::default()
            },
        };
        named.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RoundParams {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let slots = |count, bytes, tag| Self::new(count, bytes, tag).map_err(D::Error::custom);
        let coded = |row, most| Code::new(row, most).map(Self::coded).map_err(D::Error::custom);
        if !deserializer.is_human_readable() {
            return match <[u32; 3]>::deserialize(deserializer)? {
                [0, row_bytes, max_message_bytes] => coded(row_bytes, max_message_bytes),
                [num_slots, slot_bytes, tag_len] => slots(num_slots, slot_bytes, tag_len),
            };
        }
        let named = Named::deserialize(deserializer)?;
        let layout = named.layout.map_or(Ok(Layout::Slots), |name| name.parse()).map_err(D::Error::custom)?;
        let of_slots = [named.num_slots, named.slot_bytes, named.tag_len];
        match (layout, of_slots, [named.row_bytes, named.max_message_bytes]) {
            (Layout::Slots, [Some(count), Some(bytes), Some(tag)], [None, None]) => slots(count, bytes, tag),
            (Layout::Coded, [None, None, None], [Some(row), Some(most)]) => coded(row, most),
            (Layout::Slots, ..) => {
                Err(D::Error::custom("the slot layout needs exactly num_slots, slot_bytes and tag_len"))
            }
            (Layout::Coded, ..) => {
                Err(D::Error::custom("the coded layout needs exactly row_bytes and max_message_bytes"))
            }
        }
    }
}
