//! Expands a path on the command line into scenario files.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use toml::de::DeTable;

/// The scenario folders, in the order in which they are listed. The last one is included only when it is named explicitly.
pub const FOLDERS: [&str; 5] = ["runbooks", "misuse", "faults", "regressions", CANARIES];

/// The folder of scenarios that run with a defect and must fail.
pub const CANARIES: &str = "canaries";

/// A TOML file with one of these keys is meant to be a scenario.
const KEYS: [&str; 3] = ["prose", "topology", "step"];

/// How much of a file is read to find its keys.
const BYTES_MAX: u64 = 32 << 20;

/// The TOML files that a path stands for. A folder's own files come first, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The files to run.
    pub scenarios: Vec<PathBuf>,
    /// The canaries in subfolders named [`CANARIES`], which run only if they are named.
    pub canaries: Vec<PathBuf>,
}

/// The [scenarios](Listing::scenarios) that a path stands for.
///
/// # Errors
/// As [`Listing::of`].
pub fn list(path: &Path) -> io::Result<Vec<PathBuf>> {
    Listing::of(path).map(|listing| listing.scenarios)
}

impl Listing {
    /// A file stands for itself, whatever its name and place. A folder stands for the scenarios in it at any depth, except
    /// in hidden folders and caches. It may have none.
    ///
    /// Every TOML file counts as a scenario in the subfolders named in [`FOLDERS`] or, without these, in the folder itself.
    /// Elsewhere, a file is left out if it can be read and has none of the keys of a scenario.
    ///
    /// # Errors
    /// If the path does not exist, or a folder cannot be read.
    pub fn of(path: &Path) -> io::Result<Self> {
        let mut listing = Self::default();
        if !path.metadata()?.is_dir() {
            listing.scenarios.push(path.to_owned());
            return Ok(listing);
        }
        let suites = FOLDERS.map(|name| path.join(name));
        let has_suites = suites.iter().any(|suite| suite.is_dir());
        // Links may form a cycle.
        let (mut waiting, mut visited) = (vec![path.to_owned()], BTreeSet::new());
        while let Some(folder) = waiting.pop() {
            if !visited.insert(folder.canonicalize()?) {
                continue;
            }
            let (mut folders, files) = entries(&folder).map_err(|reason| {
                let place = if folder == path { String::new() } else { format!("{}: ", folder.display()) };
                io::Error::new(reason.kind(), format!("{place}{reason}"))
            })?;
            let has_canaries =
                folder.strip_prefix(path).is_ok_and(|it| it.iter().any(|part| part == CANARIES));
            let has_only_scenarios = if has_suites { suites.contains(&folder) } else { folder == path };
            for file in files {
                if has_only_scenarios && !has_canaries {
                    listing.scenarios.push(file);
                } else {
                    listing.add_by_content(file, has_canaries);
                }
            }
            folders.sort_by_key(|folder| suites.iter().position(|it| it == folder).unwrap_or(suites.len()));
            waiting.extend(folders.into_iter().rev().filter(|folder| !is_ignored(folder)));
        }
        Ok(listing)
    }

    /// A file that cannot be read counts as a scenario, so that its error is reported.
    fn add_by_content(&mut self, file: PathBuf, is_among_canaries: bool) {
        let list = match keys(&file) {
            Some(keys) if is_among_canaries && keys.contains("canary") => &mut self.canaries,
            Some(keys) if !KEYS.iter().any(|key| keys.contains(*key)) => return,
            Some(_) | None => &mut self.scenarios,
        };
        list.push(file);
    }
}

/// The subfolders and the TOML files of a folder, sorted. A broken link counts as a file.
fn entries(folder: &Path) -> io::Result<(Vec<PathBuf>, Vec<PathBuf>)> {
    let mut paths = folder.read_dir()?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    let (folders, mut files): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| path.is_dir());
    files.retain(|file| {
        let is_toml = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
        is_toml && (file.is_file() || !file.exists())
    });
    Ok((folders, files))
}

/// Whether a subfolder belongs to a tool: it is hidden, a cache such as cargo's `target`, or a run's folder from `--out`.
fn is_ignored(folder: &Path) -> bool {
    let has = |name: &str| folder.join(name).exists();
    let name = folder.file_name().unwrap_or_default();
    name.as_encoded_bytes().starts_with(b".")
        || name == "lost+found"
        || has("CACHEDIR.TAG")
        || has("scenario.toml") && ["result.json", "events.log", "nodes"].into_iter().any(has)
}

/// The top-level keys of a file. `None` if it cannot be read as TOML.
fn keys(file: &Path) -> Option<BTreeSet<String>> {
    let text = zipnet_input::text(file, BYTES_MAX).ok()?;
    let table = DeTable::parse(&text).ok()?;
    Some(table.get_ref().iter().map(|(key, _)| key.get_ref().to_string()).collect())
}
