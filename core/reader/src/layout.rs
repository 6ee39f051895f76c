//! The names of an archive's files, and the small files that describe a log.

use std::collections::BTreeMap;

use zipnet_core::archive::{Flaw, HEADER, Index};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::history::History;
use zipnet_core::types::id::{LogId, PeerId};
use zipnet_core::types::instance::Instance;
use zipnet_facts::text::{decode, salvage};
use zipnet_link::config::descriptor::parse_history;
use zipnet_link::config::{parameter_settings, parse_peer, read_parameters};

mod extents;
mod files;

pub(crate) use self::extents::Extents;
pub use self::files::FileSize;

/// The list of logs.
pub const INDEX: &str = zipnet_link::connection::download::INDEX;
/// The rounds that the archive has stored, by which a verification notices a loss.
pub const EXTENTS: &str = "extents";
/// The folder of the operators' histories.
pub const HISTORIES: &str = "history";
/// The folder of an archive's [`Queue`](crate::Queue).
pub const QUEUE: &str = "queue";
/// The file in that folder with the position of the last queued record. It tells other archives that this one is waiting too.
pub(crate) const NEWEST: &str = "newest";
/// The extension of a complete file, which never changes again.
pub const SEALED: &str = "records";
/// The extension of a file that can still gain records or signatures.
pub const PARTIAL: &str = "partial";

/// The path of a record file below the archive's root.
#[must_use]
pub fn file_name(log: LogId, number: u64, extension: &str) -> String {
    format!("{log}/{number:08}.{extension}")
}

/// Both paths that a record file can have.
pub(crate) fn file_names(log: LogId, number: u64) -> [String; 2] {
    [SEALED, PARTIAL].map(|extension| file_name(log, number, extension))
}

/// The log and the number of the record file with this path.
pub(crate) fn parse_file_name(name: &str) -> Option<(LogId, u64)> {
    let (folder, file) = name.split_once('/')?;
    let log = parse_log(folder)?;
    let number = file.split_once('.')?.0.parse().ok()?;
    file_names(log, number).iter().any(|known| known == name).then_some((log, number))
}

/// The path of a copy of a damaged record file. `count` is the number of earlier copies.
pub(crate) fn damaged_name(log: LogId, number: u64, count: u64) -> String {
    let name = file_name(log, number, "damaged");
    if count == 0 { name } else { format!("{name}.{count}") }
}

/// The path of an operator's history, which the operator puts there.
#[must_use]
pub fn history_name(operator: PeerId) -> String {
    format!("{HISTORIES}/{operator}.json")
}

/// Whether a reader may ask for a file of this name. No such name leads out of the archive.
pub(crate) fn is_public(name: &str) -> bool {
    let Some((folder, file)) = name.split_once('/') else { return name == INDEX };
    let stem = file.split_once('.').map_or(file, |(stem, _)| stem);
    match parse_log(folder) {
        Some(log) => name == parameters_name(log) || parse_file_name(name).is_some(),
        None => parse_peer(stem).is_some_and(|operator| name == history_name(operator)),
    }
}

/// Reads the file [`INDEX`].
///
/// # Errors
/// If it is no text, or no valid index.
pub fn parse_index(bytes: &[u8]) -> Result<Index, Flaw> {
    Index::parse(&decode(bytes).map_err(|_| Flaw::Format)?)
}

/// Reads the history at this path of an instance's archive, or says what is wrong with it.
pub(crate) fn parse_history_at(name: &str, bytes: &[u8], instance: &str) -> Result<History, String> {
    let history = parse_history(&salvage(bytes)).map_err(|flaw| format!("{name}: {flaw}"))?;
    if history.instance.trim() != instance.trim() {
        Err(format!("{name}: it belongs to another instance"))
    } else if name == history_name(history.operator) {
        Ok(history)
    } else {
        Err(format!("{name}: it must be named {}", history_name(history.operator)))
    }
}

/// Whether this log belongs to another instance than the one of this name. An editor may have left spaces around the name.
pub(crate) fn is_foreign_log(instance: &str, log: LogId) -> bool {
    let is_foreign = |name| Instance::new(name).is_ok_and(|instance| instance.is_foreign(log));
    is_foreign(instance) && is_foreign(instance.trim())
}

pub(crate) fn parameters_name(log: LogId) -> String {
    format!("{log}/parameters")
}

pub(crate) fn parameters_text(params: &RoundParams) -> String {
    let lines = parameter_settings(params).into_iter().map(|(name, value)| format!("{name}={value}\n"));
    [HEADER.to_owned()].into_iter().chain(lines).collect()
}

/// The file is not signed. With false parameters, a record's messages do not match its signed tree.
pub(crate) fn parse_parameters(bytes: &[u8]) -> Option<RoundParams> {
    let setting = |line: &str| line.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    let text = decode(bytes).ok()?;
    let settings: BTreeMap<_, _> = body(&text)?.map(setting).collect::<Option<_>>()?;
    read_parameters(&settings, &RoundParams::DEFAULT).ok()
}

/// The file that lists a log with those before and after it. It keeps their order when the folder is copied.
pub(crate) fn order_name(log: LogId) -> String {
    format!("{log}/order")
}

pub(crate) fn order_text(logs: &[LogId]) -> String {
    [HEADER.to_owned()].into_iter().chain(logs.iter().map(|log| format!("{log}\n"))).collect()
}

pub(crate) fn parse_order(bytes: &[u8]) -> Option<Vec<LogId>> {
    body(&decode(bytes).ok()?)?.map(parse_log).collect()
}

/// The log with this id, which is also the name of its folder.
#[must_use]
pub fn parse_log(id: &str) -> Option<LogId> {
    Some(LogId(parse_peer(id)?.0))
}

/// The lines after the header, without blank ones.
fn body(text: &str) -> Option<impl Iterator<Item = &str>> {
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    (lines.next()? == HEADER.trim()).then_some(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_files_that_readers_need_are_public() {
        let (log, operator) = (LogId([1; 32]), PeerId([2; 32]));
        let public = [
            INDEX.to_owned(),
            file_name(log, 3, SEALED),
            file_name(log, 0, PARTIAL),
            parameters_name(log),
            history_name(operator),
        ];
        for name in public {
            assert!(is_public(&name), "{name}");
            for other in [
                format!("../{name}"),
                format!("/{name}"),
                format!("{name}/../../secret"),
                format!("{name}\0"),
            ] {
                assert!(!is_public(&other), "{other}");
            }
        }
        for name in [
            String::new(),
            "..".to_owned(),
            ".lock".to_owned(),
            format!("{log}/../../secret"),
            damaged_name(log, 1, 0),
        ] {
            assert!(!is_public(&name), "{name}");
        }
    }
}
