//! Values in the syntax of scenario files.

use std::fmt::Display;
use std::time::Duration;

use toml_writer::{ToTomlValue as _, TomlStringBuilder};

/// The longest duration that a scenario may state.
const SPAN_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// An entry of `do`, `until` or `check`.
pub(super) fn verb(name: &str, arguments: &str) -> String {
    format!("{{ {name} = {{ {arguments} }} }}")
}

/// A verb whose only argument is `node`.
pub(super) fn on(name: &str, nodes: impl IntoIterator<Item = impl Display>) -> String {
    verb(name, &format!("node = {}", list(nodes)))
}

pub(super) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    format!("[{}]", Vec::from_iter(items.into_iter().map(|item| quoted(&item.to_string()))).join(", "))
}

/// A duration, rounded up to seconds.
pub(super) fn span(time: Duration) -> String {
    format!("\"{}s\"", time.min(SPAN_MAX).as_millis().div_ceil(1000))
}

pub(super) fn quoted(text: &str) -> String {
    TomlStringBuilder::new(text).as_basic().to_toml_value()
}

/// Command lines, which have no three quotes in a row.
pub(super) fn literal(text: &str) -> String {
    format!("'''\n{text}'''")
}

/// A string that keeps its line breaks.
pub(super) fn paragraphs(text: &str) -> String {
    TomlStringBuilder::new(text).as_ml_basic().to_toml_value()
}
