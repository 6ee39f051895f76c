//! The settings that make up the round parameters.

use std::collections::BTreeMap;
use std::num::IntErrorKind;

use zipnet_core::layout::coded::{Code, CodeError, PIECES_MAX, ROW_BYTES_MAX, TAG_BYTES};
use zipnet_core::layout::params::{Layout, ParamsError, RoundParams, VECTOR_BYTES_MAX};
use zipnet_facts::variable::{LAYOUT, MAX_MESSAGE_BYTES, NUM_SLOTS, ROW_BYTES, SLOT_BYTES, TAG_LEN};

use super::mistake::ConfigError;

/// The variables of both layouts.
pub const PARAMETER_VARIABLES: [&str; 6] =
    [LAYOUT, NUM_SLOTS, SLOT_BYTES, TAG_LEN, ROW_BYTES, MAX_MESSAGE_BYTES];

/// The settings that produce these parameters: the layout, then its sizes.
#[must_use]
pub fn parameter_settings(params: &RoundParams) -> Vec<(&'static str, String)> {
    let sizes = sizes(params).into_iter().map(|(variable, size)| (variable, size.to_string()));
    [(LAYOUT, params.layout().to_string())].into_iter().chain(sizes).collect()
}

/// The settings in which a peer's parameters differ from this node's, with both values. The sizes of different layouts are
/// not compared.
#[must_use]
pub(crate) fn parameter_differences(own: &RoundParams, peer: &RoundParams) -> String {
    let pairs = parameter_settings(own).into_iter().zip(parameter_settings(peer));
    let differences = pairs.filter(|(own, peer)| own.0 == peer.0 && own.1 != peer.1);
    let describe = |((variable, own), (_, peer))| format!("{variable} is {own} here and {peer} on the peer");
    Vec::from_iter(differences.map(describe)).join(", ")
}

/// Reads the round parameters. `defaults` supplies the layout if none is set, and the sizes of that layout.
///
/// # Errors
/// If a value is malformed or out of range, or belongs to the other layout.
pub fn read_parameters(
    env: &BTreeMap<String, String>,
    defaults: &RoundParams,
) -> Result<RoundParams, Vec<ConfigError>> {
    let get = |variable: &str| env.get(variable).map(String::as_str).filter(|value| !value.is_empty());
    let invalid = |variable: &'static str, expected: String| {
        let value = get(variable).unwrap_or_default().to_owned();
        ConfigError::Invalid { variable, value, expected }
    };
    let layout = get(LAYOUT).map_or(Ok(defaults.layout()), str::parse);
    let layout = layout.map_err(|_| vec![invalid(LAYOUT, "slots or coded".to_owned())])?;
    let (standard, other) = match layout {
        Layout::Slots => (RoundParams::DEFAULT, Layout::Coded),
        Layout::Coded => (RoundParams::coded(Code::DEFAULT), Layout::Slots),
    };
    let mut sizes = sizes(if layout == defaults.layout() { defaults } else { &standard });
    let mut errors = Vec::new();
    for variable in PARAMETER_VARIABLES.into_iter().filter(|variable| *variable != LAYOUT) {
        let Some(text) = get(variable) else { continue };
        match (sizes.iter_mut().find(|(name, _)| *name == variable), text.parse::<u32>()) {
            (Some((_, size)), Ok(number)) if number > 0 => *size = number,
            // The range checks below name the limit.
            (Some((_, size)), Err(error)) if *error.kind() == IntErrorKind::PosOverflow => *size = u32::MAX,
            (Some(_), _) => errors.push(invalid(variable, "a positive whole number".to_owned())),
            (None, _) => errors.push(invalid(
                variable,
                format!("no value with the {layout} layout; remove it, or set {LAYOUT}={other}"),
            )),
        }
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    let size = |variable| sizes.iter().find(|(name, _)| *name == variable).map_or(0, |(_, size)| *size);
    let params = match layout {
        Layout::Slots => RoundParams::new(size(NUM_SLOTS), size(SLOT_BYTES), size(TAG_LEN))
            .map_err(|error| slots_range(error, |variable| get(variable).is_some())),
        Layout::Coded => Code::new(size(ROW_BYTES), size(MAX_MESSAGE_BYTES))
            .map(RoundParams::coded)
            .map_err(|error| coded_range(error, get(MAX_MESSAGE_BYTES).is_some())),
    };
    params.map_err(|(variable, expected)| vec![invalid(variable, expected)])
}

fn sizes(params: &RoundParams) -> Vec<(&'static str, u32)> {
    let narrow = |size: usize| u32::try_from(size).expect("a round parameter exceeds 32 bits");
    match params.code() {
        None => vec![
            (NUM_SLOTS, params.num_slots()),
            (SLOT_BYTES, narrow(params.slot_bytes())),
            (TAG_LEN, narrow(params.tag_len())),
        ],
        Some(code) => {
            vec![(ROW_BYTES, narrow(code.row_bytes())), (MAX_MESSAGE_BYTES, narrow(code.max_message_bytes()))]
        }
    }
}

/// The variable to correct, and its range. Of two variables that conflict, it names one that is set.
fn slots_range(error: ParamsError, is_set: impl Fn(&str) -> bool) -> (&'static str, String) {
    match error {
        ParamsError::Zero => (NUM_SLOTS, "a positive whole number".to_owned()),
        ParamsError::Tag { slot_bytes, .. } if is_set(TAG_LEN) => {
            (TAG_LEN, format!("1 to 32, and less than {SLOT_BYTES} ({slot_bytes})"))
        }
        ParamsError::Tag { tag_len, .. } => (SLOT_BYTES, format!("more than {TAG_LEN} ({tag_len})")),
        ParamsError::TooLarge { .. } => (
            if is_set(NUM_SLOTS) { NUM_SLOTS } else { SLOT_BYTES },
            format!("a product of {NUM_SLOTS} and {SLOT_BYTES} of at most {VECTOR_BYTES_MAX} bytes"),
        ),
    }
}

fn coded_range(error: CodeError, is_limit_set: bool) -> (&'static str, String) {
    match error {
        CodeError::RowBytes { .. } => (ROW_BYTES, format!("1 to {ROW_BYTES_MAX}")),
        CodeError::MaxMessageBytes { row_bytes, .. } => {
            let most = PIECES_MAX * usize::try_from(row_bytes).expect("the row size does not fit a usize")
                - TAG_BYTES;
            if is_limit_set {
                (MAX_MESSAGE_BYTES, format!("1 to {most} with {ROW_BYTES}={row_bytes}"))
            } else {
                (ROW_BYTES, format!("longer rows, or {MAX_MESSAGE_BYTES} lowered to at most {most}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn coded(row_bytes: u32, max_message_bytes: u32) -> RoundParams {
        RoundParams::coded(Code::new(row_bytes, max_message_bytes).unwrap())
    }

    fn read(settings: &[(&str, &str)], defaults: RoundParams) -> Result<RoundParams, String> {
        let env = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        read_parameters(&env, &defaults).map_err(|errors| errors[0].to_string())
    }

    #[test]
    fn settings_override_the_defaults_of_their_layout() {
        let slots = RoundParams::new(8, 64, 8).unwrap();
        assert_eq!(read(&[(LAYOUT, "")], slots), Ok(slots));
        assert_eq!(read(&[(NUM_SLOTS, "9")], slots), Ok(RoundParams::new(9, 64, 8).unwrap()));
        assert_eq!(read(&[(LAYOUT, "Coded")], slots), Ok(coded(32, 1024)));
        assert_eq!(read(&[(ROW_BYTES, "64")], coded(8, 100)), Ok(coded(64, 100)));
        assert_eq!(read(&[(LAYOUT, "slots")], coded(8, 100)), Ok(RoundParams::DEFAULT));
        for params in [slots, coded(32, 14_832)] {
            let env = parameter_settings(&params).into_iter().map(|(name, value)| (name.to_owned(), value));
            assert_eq!(read_parameters(&env.collect(), &RoundParams::DEFAULT), Ok(params));
        }
    }

    #[test]
    fn differences_have_both_values() {
        assert_eq!(
            parameter_differences(&coded(32, 1024), &RoundParams::DEFAULT),
            "ZIPNET_LAYOUT is coded here and slots on the peer"
        );
        assert_eq!(
            parameter_differences(&RoundParams::new(32, 256, 8).unwrap(), &RoundParams::DEFAULT),
            "ZIPNET_NUM_SLOTS is 32 here and 64 on the peer, ZIPNET_TAG_LEN is 8 here and 16 on the peer"
        );
    }

    #[test]
    fn an_error_names_the_variable_and_its_range() {
        for (layout, variable, value, expected) in [
            ("", LAYOUT, "code", "slots or coded"),
            ("", ROW_BYTES, "32", "remove it, or set ZIPNET_LAYOUT=coded"),
            ("coded", NUM_SLOTS, "64", "remove it, or set ZIPNET_LAYOUT=slots"),
            ("", NUM_SLOTS, "0", "a positive whole number"),
            ("", SLOT_BYTES, "1k", "a positive whole number"),
            ("", SLOT_BYTES, "16", "more than ZIPNET_TAG_LEN (16)"),
            ("", TAG_LEN, "33", "1 to 32, and less than ZIPNET_SLOT_BYTES (256)"),
            ("", NUM_SLOTS, "99999999999999999999", "ZIPNET_SLOT_BYTES of at most 67108864 bytes"),
            ("", SLOT_BYTES, "2000000", "ZIPNET_SLOT_BYTES of at most 67108864 bytes"),
            ("coded", ROW_BYTES, "129", "1 to 128"),
            ("coded", ROW_BYTES, "4294967328", "1 to 128"),
            ("coded", ROW_BYTES, "1", "ZIPNET_MAX_MESSAGE_BYTES lowered to at most 448"),
            ("coded", MAX_MESSAGE_BYTES, "14833", "1 to 14832 with ZIPNET_ROW_BYTES=32"),
        ] {
            let error = read(&[(LAYOUT, layout), (variable, value)], RoundParams::DEFAULT).unwrap_err();
            assert!(
                error.starts_with(&format!("{variable}={value} ")) && error.ends_with(expected),
                "{error}"
            );
        }
    }
}
