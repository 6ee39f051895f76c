//! Reads the files that `zipnet-tdx` commands take: quotes, collateral and release manifests.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use zipnet_facts::pasted;
use zipnet_operator::error::{CliError, Context as _};
use zipnet_process::terminal;
use zipnet_tdx::collateral::{COLLATERAL_BYTES_MAX, Collateral, Selection};
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::{MANIFEST_BYTES_MAX, SignedManifest};
use zipnet_tdx::quote::text;
use zipnet_tdx::verifier::Verifier;

/// Leaves room for hex in UTF-16, and for an event log beside the quote in JSON.
const FILE_BYTES_MAX: usize = 4 << 20;

/// The context of an error about a file that holds no TDX quote.
pub(super) const MALFORMED_QUOTE: &str = "failed to read a quote from";

pub(super) fn read(path: &Path, bytes_max: usize) -> Result<Vec<u8>, CliError> {
    zipnet_input::bytes(path, bytes_max as u64).path_context("failed to read", path)
}

pub(super) fn read_text(path: &Path, bytes_max: usize) -> Result<String, CliError> {
    zipnet_input::text(path, bytes_max as u64).path_context("failed to read", path)
}

pub(super) fn read_collateral(path: &Path) -> Result<Collateral, CliError> {
    let text = read_text(path, COLLATERAL_BYTES_MAX)?;
    Collateral::from_json(&text).failed_to().context(path.display())
}

/// The newest valid collateral in these files for each platform. Warns about forged files and ignored expired ones.
pub(super) fn read_all_collateral(paths: &[PathBuf], now: Date) -> Result<Vec<Collateral>, CliError> {
    let files = paths.iter().map(|path| Ok((path.display().to_string(), read_collateral(path)?)));
    let Selection { selected, forged, warnings, .. } =
        Selection::new(&Verifier::intel(), files.collect::<Result<_, CliError>>()?, now);
    warnings.iter().for_each(|text| terminal::to_stderr(&format!("warning: {text}")));
    // A forged file stays if its platform has no other, so that the verdict names what is wrong with it.
    let is_alone = |one: &Collateral| selected.iter().all(|other| other.fmspc() != one.fmspc());
    let alone: Vec<_> = forged.into_iter().map(|(_, collateral, _)| collateral).filter(is_alone).collect();
    Ok(selected.into_iter().map(Collateral::from).chain(alone).collect())
}

pub(super) fn read_manifest(path: &Path) -> Result<SignedManifest, CliError> {
    let text = read_text(path, MANIFEST_BYTES_MAX)?;
    text.parse().or_else(|_| pasted::plain(&text).parse()).failed_to().context(path.display())
}

/// Reads a quote that was saved as binary or as text. Its structure is not checked.
pub(super) fn read_quote(path: &Path) -> Result<Vec<u8>, CliError> {
    let content = read(path, FILE_BYTES_MAX)?;
    // A binary quote starts with its version, which is a control character.
    let is_text = |text: &Cow<'_, str>| !text.contains(|c: char| c.is_control() && !c.is_whitespace());
    let Some(decoded) = zipnet_facts::text::decode(&content).ok().filter(is_text) else { return Ok(content) };
    text::decode(&pasted::plain(&decoded)).path_context(MALFORMED_QUOTE, path)
}
