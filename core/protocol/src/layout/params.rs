//! The round parameters, which fix the layout and size of the vector. All nodes of an instance must agree on them.

use core::fmt;

use crate::crypto::digest::{Context, Fields};
use crate::layout::coded::{Code, ROWS, TAG_BYTES};
use crate::types::id::Digest;

mod encoding;

/// How messages are placed in the vector. An instance cannot change its layout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Layout {
    /// Each message takes a random slot: [`crate::layout::slot`].
    #[default]
    Slots,
    /// Messages share the vector through an erasure code: [`crate::layout::coded`].
    Coded,
}

impl Layout {
    /// All layouts, the default first.
    pub const ALL: [Self; 2] = [Self::Slots, Self::Coded];

    /// The stable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Slots => "slots",
            Self::Coded => "coded",
        }
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl core::str::FromStr for Layout {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|layout| layout.name().eq_ignore_ascii_case(text));
        found.ok_or("the layout must be slots or coded")
    }
}

/// The layout and the size of the broadcast vector. Checked at construction.
///
/// For the coded layout, the slot accessors describe its rows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoundParams {
    num_slots: u32,
    slot_bytes: u32,
    tag_len: u32,
    code: Option<Code>,
}

/// The longest vector that [`RoundParams`] accepts: 64 MiB.
pub const VECTOR_BYTES_MAX: u32 = 64 << 20;

impl RoundParams {
    /// 64 slots of 256 bytes with tags of 16 bytes: a vector of 16 KiB, payloads of 240 bytes.
    pub const DEFAULT: Self = Self { num_slots: 64, slot_bytes: 256, tag_len: 16, code: None };

    /// Validates the parameters of the slot layout.
    ///
    /// # Errors
    /// If a number is zero, the tag does not leave room for a payload or is longer than a blake3 hash (32 bytes), or
    /// the vector is longer than [`VECTOR_BYTES_MAX`].
    pub const fn new(num_slots: u32, slot_bytes: u32, tag_len: u32) -> Result<Self, ParamsError> {
        if num_slots == 0 || slot_bytes == 0 || tag_len == 0 {
            return Err(ParamsError::Zero);
        }
        if tag_len >= slot_bytes || tag_len > 32 {
            return Err(ParamsError::Tag { tag_len, slot_bytes });
        }
        match num_slots.checked_mul(slot_bytes) {
            Some(bytes) if bytes <= VECTOR_BYTES_MAX => {
                Ok(Self { num_slots, slot_bytes, tag_len, code: None })
            }
            _ => Err(ParamsError::TooLarge { num_slots, slot_bytes }),
        }
    }

    /// The parameters for the coded layout with this code.
    #[must_use]
    #[expect(clippy::as_conversions, reason = "constant, and all three are small")]
    pub const fn coded(code: Code) -> Self {
        Self {
            num_slots: ROWS as u32,
            slot_bytes: code.row_bytes() as u32,
            tag_len: TAG_BYTES as u32,
            code: Some(code),
        }
    }

    /// The parameters of the coded layout; `None` for slots.
    #[must_use]
    pub const fn code(&self) -> Option<Code> {
        self.code
    }

    /// The layout.
    #[must_use]
    pub const fn layout(&self) -> Layout {
        if self.code.is_some() { Layout::Coded } else { Layout::Slots }
    }

    /// The three numbers that are digested and sent. A first number of zero marks the coded layout.
    pub(crate) fn numbers(&self) -> [u32; 3] {
        match self.code {
            None => [self.num_slots, self.slot_bytes, self.tag_len],
            Some(code) => {
                let most = u32::try_from(code.max_message_bytes())
                    .expect("the maximum message size does not fit 32 bits");
                [0, self.slot_bytes, most]
            }
        }
    }

    /// The number of slots.
    #[must_use]
    pub const fn num_slots(&self) -> u32 {
        self.num_slots
    }

    /// The size of a slot, including its tag.
    #[must_use]
    #[expect(clippy::as_conversions, reason = "constant, and a usize has at least 32 bits here")]
    pub const fn slot_bytes(&self) -> usize {
        self.slot_bytes as usize
    }

    /// The size of the tag at the end of a slot.
    #[must_use]
    #[expect(clippy::as_conversions, reason = "constant, and a usize has at least 32 bits here")]
    pub const fn tag_len(&self) -> usize {
        self.tag_len as usize
    }

    /// The longest message: the payload at the start of a slot, or the limit of the coded layout.
    #[must_use]
    pub const fn payload_bytes(&self) -> usize {
        match self.code {
            None => self.slot_bytes().saturating_sub(self.tag_len()),
            Some(code) => code.max_message_bytes(),
        }
    }

    /// The size of the whole vector.
    #[must_use]
    #[expect(clippy::as_conversions, reason = "constant, and a usize has at least 32 bits here")]
    pub const fn vector_bytes(&self) -> usize {
        match self.code {
            None => (self.num_slots as usize).saturating_mul(self.slot_bytes()),
            Some(code) => code.vector_bytes(),
        }
    }
}

impl fmt::Debug for RoundParams {
    /// Traces hold this text, so each layout prints only its own fields.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("RoundParams");
        match &self.code {
            None => fields
                .field("num_slots", &self.num_slots)
                .field("slot_bytes", &self.slot_bytes)
                .field("tag_len", &self.tag_len),
            Some(code) => fields.field("code", code),
        }
        .finish()
    }
}

impl Fields {
    /// Appends `num_slots`, `slot_bytes` and `tag_len` as four bytes each. The coded layout has zero, `row_bytes` and
    /// `max_message_bytes` in their place.
    pub fn params(&mut self, value: &RoundParams) -> &mut Self {
        let [first, second, third] = value.numbers();
        self.u32(first).u32(second).u32(third)
    }
}

impl Default for RoundParams {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// Why parameters were refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParamsError {
    /// A number is zero.
    Zero,
    /// The tag leaves no payload, or is longer than 32 bytes.
    Tag {
        /// The requested tag size.
        tag_len: u32,
        /// The requested slot size.
        slot_bytes: u32,
    },
    /// The vector would be longer than [`VECTOR_BYTES_MAX`].
    TooLarge {
        /// The requested number of slots.
        num_slots: u32,
        /// The requested slot size.
        slot_bytes: u32,
    },
}

impl fmt::Display for ParamsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Zero => f.write_str("accept round parameters: a number is zero"),
            Self::Tag { tag_len, slot_bytes } => write!(
                f,
                "accept round parameters: a tag of {tag_len} bytes must be shorter than a slot of {slot_bytes} and at most 32"
            ),
            Self::TooLarge { num_slots, slot_bytes } => write!(
                f,
                "accept round parameters: {num_slots} slots of {slot_bytes} bytes exceed {VECTOR_BYTES_MAX} bytes"
            ),
        }
    }
}

impl core::error::Error for ParamsError {}

/// Digests what servers must share to replicate one state machine: the wire version, the machine version and the round
/// parameters. It excludes floors, accepted measurements and type names, so these can change in a rolling restart.
#[must_use]
pub fn machine_signature(wire_version: u8, machine_version: u32, params: &RoundParams) -> Digest {
    let mut fields = Fields::new(Context::MachineSignature);
    fields.byte(wire_version).u32(machine_version).params(params);
    fields.digest()
}
