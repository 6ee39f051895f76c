//! What the tests share: processes, nodes within the test process, and stand-ins for peers, disks and the kernel.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

pub(crate) mod attacker;
pub(crate) mod disk;
pub(crate) mod kernel;
mod left_out;
mod machine;
mod processes;
mod publishing;
pub(crate) mod world;

pub(crate) use left_out::leave_out;
pub(crate) use machine::*;
pub(crate) use processes::*;
pub(crate) use publishing::*;

/// The ways of saving a text that must not change its meaning.
pub(crate) const SAVINGS: [fn(&str) -> Vec<u8>; 8] = [
    |text| text.replace('\n', "\r\n").into(),
    |text| text.trim_end().into(),
    |text| text.replace('\n', " \n").into(),
    |text| format!("\u{feff}{text}").into(),
    |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
    |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
    |text| text.replace('\n', "\r").into(),
    |text| format!("\n{}\n", text.replace('\n', "\n\n")).into(),
];

/// The savings that keep a file's lines. The others apply only to files that people write or paste.
pub(crate) const SAVINGS_WITH_SAME_LINES: &[fn(&str) -> Vec<u8>] = SAVINGS.split_at(6).0;

/// Chooses a test's size: for `cargo test`, for the test target `slow`, or for that target with `ZIPNET_FULL_SEARCH`.
pub(crate) fn size<T>(usual: T, slow: T, full: T) -> T {
    match (env!("CARGO_CRATE_NAME"), std::env::var_os("ZIPNET_FULL_SEARCH")) {
        ("slow", None) => slow,
        ("slow", Some(_)) => full,
        _ => usual,
    }
}

/// Every fifth case, or all of them in the test target `slow`.
pub(crate) fn sample<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(size(5, 1, 1))
}
