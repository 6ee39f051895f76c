//! The round parameters of a deployment: `params`.

use zipnet_core::layout::coded::{Code, PIECES_MAX, ROW_BYTES_MAX, TAG_BYTES};
use zipnet_core::layout::params::RoundParams;

use crate::body::Body;
use crate::diagnostic::Kind;
use crate::value::Int;
use crate::words::Layout;

/// The range of `row_bytes`.
pub type RowBytes = Int<1, { ROW_BYTES_MAX as u64 }>;

/// The range of `max_message_bytes` with the largest rows.
pub(crate) type MessageBytes = Int<1, { longest_message(ROW_BYTES_MAX as u64) }>;

/// In a deployment, each of these keys asks for the slot layout, as its flag does in `zipnet deployment create`.
const SLOT_KEYS: [&str; 3] = ["num_slots", "slot_bytes", "tag_len"];

const fn longest_message(row_bytes: u64) -> u64 {
    (PIECES_MAX as u64).saturating_mul(row_bytes).saturating_sub(TAG_BYTES as u64)
}

/// The parameters of a round. They describe both layouts, so that every scenario can run with either.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Params {
    /// The number of slots.
    pub num_slots: u64,
    /// The size of a slot in bytes.
    pub slot_bytes: u64,
    /// The size of a slot's tag in bytes.
    pub tag_len: u64,
    /// The layout in use.
    pub layout: Layout,
    /// Bytes of a coded row. By default, the coded vector is about as long as that of the slots.
    pub row_bytes: Option<u64>,
    /// The longest coded message. By default, it is as long as four slots, if the rows allow that.
    pub max_message_bytes: Option<u64>,
}

impl Params {
    /// The parameters of a deployment without `params`.
    pub const DEFAULT: Self = Self {
        num_slots: 64,
        slot_bytes: 256,
        tag_len: 16,
        layout: Layout::Slots,
        row_bytes: None,
        max_message_bytes: None,
    };

    /// The length of the longest payload.
    #[must_use]
    pub const fn payload_len(&self) -> u64 {
        match self.layout {
            Layout::Slots => self.slot_bytes.saturating_sub(self.tag_len),
            Layout::Coded => self.code().1,
        }
    }

    /// The row size and the message limit. The default slots give the default code.
    #[must_use]
    pub const fn code(&self) -> (u64, u64) {
        const fn min(one: u64, other: u64) -> u64 {
            if one < other { one } else { other }
        }
        let row_bytes = match self.row_bytes {
            Some(bytes) => bytes,
            None => min(self.num_slots.saturating_mul(self.slot_bytes).div_ceil(512), ROW_BYTES_MAX as u64),
        };
        match self.max_message_bytes {
            Some(bytes) => (row_bytes, bytes),
            None => (row_bytes, min(self.slot_bytes.saturating_mul(4), longest_message(row_bytes))),
        }
    }

    /// The parameters that nodes use.
    ///
    /// # Errors
    /// The reason why nodes would refuse them.
    pub fn round(&self) -> Result<RoundParams, String> {
        let small = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
        match self.layout {
            Layout::Slots => {
                RoundParams::new(small(self.num_slots), small(self.slot_bytes), small(self.tag_len))
                    .map_err(|reason| reason.to_string())
            }
            Layout::Coded => {
                let (row_bytes, max_message_bytes) = self.code();
                let code = Code::new(small(row_bytes), small(max_message_bytes));
                code.map(RoundParams::coded).map_err(|reason| reason.to_string())
            }
        }
    }

    /// Reads `params` from the table of a deployment. `None` after an error.
    pub(crate) fn read(body: &mut Body<'_, '_, '_>) -> Option<Self> {
        let value = body.value("params");
        let sizes_slots =
            value.is_some_and(|table| SLOT_KEYS.iter().any(|key| table.get_ref().get(*key).is_some()));
        let default = if body.reader.is_deployment && !sizes_slots { Layout::Coded } else { Layout::Slots };
        let Some(value) = value else { return Some(Self { layout: default, ..Self::DEFAULT }) };

        let mut table = Body::of(body.reader, value, "a table of round parameters")?;
        let num_slots = table.take::<Int<1, 4096>>("num_slots", Some("64"));
        let slot_bytes = table.take::<Int<32, 65_536>>("slot_bytes", Some("256"));
        let tag_len = table.take::<Int<8, 31>>("tag_len", Some("16"));
        let layout = table.take::<Option<Layout>>("layout", None);
        let row_bytes = table.take::<Option<RowBytes>>("row_bytes", None);
        let max_message_bytes = table.take::<Option<MessageBytes>>("max_message_bytes", None);
        let limit_span = table.key_span("max_message_bytes");
        table.finish();
        let params = Self {
            num_slots: num_slots?.get(),
            slot_bytes: slot_bytes?.get(),
            tag_len: tag_len?.get(),
            layout: layout?.unwrap_or(default),
            row_bytes: row_bytes?.map(Int::get),
            max_message_bytes: max_message_bytes?.map(Int::get),
        };
        let (row_bytes, limit) = params.code();
        let longest = longest_message(row_bytes);
        if limit > longest {
            let expected = format!("at most {longest} bytes, which fill a vector with {row_bytes}-byte rows");
            body.reader.error(Kind::OutOfRange, limit_span, expected, format!("{limit} bytes"));
            return None;
        }
        Some(params)
    }

    /// The value of `params`. Coded parameters are written only if they are set.
    pub(crate) fn write(&self) -> String {
        let Self { num_slots, slot_bytes, tag_len, layout, row_bytes, max_message_bytes } = *self;
        let keys = [
            Some(format!("num_slots = {num_slots}, slot_bytes = {slot_bytes}, tag_len = {tag_len}")),
            (layout != Layout::Slots).then(|| format!("layout = \"{layout}\"")),
            row_bytes.map(|bytes| format!("row_bytes = {bytes}")),
            max_message_bytes.map(|bytes| format!("max_message_bytes = {bytes}")),
        ];
        format!("{{ {} }}", Vec::from_iter(keys.into_iter().flatten()).join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Scenario;

    /// A scenario with these parameters, followed by more tables, or its first error.
    fn read(params: &str, tables: &str) -> Result<Scenario, String> {
        let text = format!(
            "schema = 1\ntitle = \"Layouts\"\nprose = \"Layouts.\"\n\
             [[step]]\nid = \"wait\"\nsay = \"Wait.\"\ndo.wait = {{ for = \"1s\" }}\n\
             [topology]\nservers = 3\naggregators = 1\nclients = 3\nparams = {{ {params} }}\n{tables}"
        );
        crate::read("layouts", &text).map_err(|wrong| wrong[0].to_string())
    }

    fn round(params: &str, tables: &str) -> RoundParams {
        let scenario = read(params, tables).expect("it is valid");
        let again = crate::read("written", &scenario.to_toml()).expect("what is written can be read");
        assert_eq!(again.main().params, scenario.main().params);
        scenario.main().params.round().expect("nodes accept them")
    }

    fn coded(row_bytes: u32, max_message_bytes: u32) -> RoundParams {
        RoundParams::coded(Code::new(row_bytes, max_message_bytes).expect("they fit"))
    }

    #[test]
    fn coded_parameters_default_to_the_size_of_the_slots() {
        assert_eq!(round("", ""), RoundParams::DEFAULT);
        for (params, expected) in [
            ("", RoundParams::coded(Code::DEFAULT)),
            (", num_slots = 32", coded(16, 1024)),
            (", num_slots = 32, slot_bytes = 512", coded(32, 2048)),
            (", num_slots = 1, slot_bytes = 32", coded(1, 128)),
            (", num_slots = 4096, slot_bytes = 65536", coded(128, 59_376)),
            (", row_bytes = 1", coded(1, 448)),
            (", row_bytes = 4, max_message_bytes = 100", coded(4, 100)),
        ] {
            assert_eq!(round(&format!("layout = \"coded\"{params}"), ""), expected, "{params}");
        }
    }

    #[test]
    fn the_override_replaces_the_layout() {
        assert_eq!(round("row_bytes = 4", "[override]\nlayout = \"coded\""), coded(4, 1024));
        assert_eq!(round("layout = \"coded\"", "[override]\nlayout = \"slots\""), RoundParams::DEFAULT);
    }

    #[test]
    fn a_message_limit_must_fit_the_rows() {
        let error = read("row_bytes = 1, max_message_bytes = 449", "").expect_err("it is too long");
        assert!(error.contains("at most 448 bytes"), "{error}");
    }
}
