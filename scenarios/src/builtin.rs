//! The scenario files of this package, embedded so that they can be run without a checkout.

use core::fmt;
use std::path::{Path, PathBuf};

use zipnet_scenarios_format::builtin_path::{self, PREFIX, name_in};
use zipnet_scenarios_format::diagnostic::nearest;
use zipnet_scenarios_format::folder::FOLDERS;

/// The most names that an error suggests.
const SUGGESTIONS_MAX: usize = 10;

/// Every built-in scenario, ordered by suite and then by name.
pub static ALL: &[Builtin] = include!(concat!(env!("OUT_DIR"), "/builtin.rs"));

/// An embedded scenario file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Builtin {
    /// Its suite and file name without the extension, such as `runbooks/01-cold-start`.
    pub name: &'static str,
    /// The contents of the file.
    pub text: &'static str,
}

/// Why a name selects no built-in scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotFound {
    /// The name as it was given.
    pub name: String,
    /// Whether it matches several scenarios rather than none.
    pub is_ambiguous: bool,
    /// The scenarios that it matches, or else similar names.
    pub candidates: Vec<&'static str>,
}

impl Builtin {
    /// What results and traces record in place of a file name, such as `builtin:runbooks/01-cold-start.toml`.
    #[must_use]
    pub fn path(self) -> PathBuf {
        builtin_path::of(self.name)
    }

    /// The scenario with this [path](Self::path).
    #[must_use]
    pub fn at(path: &Path) -> Option<Self> {
        let name = name_in(path)?;
        ALL.iter().copied().find(|builtin| builtin.name == name)
    }

    fn parts(self) -> (&'static str, &'static str) {
        self.name.split_once('/').expect("the build script writes `suite/file`")
    }
}

/// The scenarios of a suite (`misuse`), or one scenario: by its name (`runbooks/01-cold-start`), by an unambiguous end of its
/// name (`01-cold-start`, `cold-start`), or by its path in the repository.
pub fn find(given: &str) -> Result<Vec<Builtin>, NotFound> {
    let name = [PREFIX, "./", "scenarios/"].iter().fold(given, |name, start| name.trim_start_matches(start));
    let name = name.trim_end_matches('/').trim_end_matches(".toml");
    let matching =
        |test: &dyn Fn(Builtin) -> bool| Vec::from_iter(ALL.iter().copied().filter(|it| test(*it)));
    if FOLDERS.contains(&name) {
        return Ok(matching(&|builtin| builtin.parts().0 == name));
    }
    let mut found = matching(&|builtin| builtin.name == name || builtin.parts().1 == name);
    if found.is_empty() {
        found = matching(&|builtin| builtin.name.ends_with(&format!("-{name}")));
    }
    let candidates = match found.len() {
        1 => return Ok(found),
        0 => similar(name),
        _ => found.iter().map(|builtin| builtin.name).collect(),
    };
    Err(NotFound { name: given.to_owned(), is_ambiguous: !found.is_empty(), candidates })
}

/// The names that contain the text, or else the nearest one.
fn similar(text: &str) -> Vec<&'static str> {
    let names = || FOLDERS.into_iter().chain(ALL.iter().map(|builtin| builtin.name));
    if let Some(suite) = FOLDERS.into_iter().find(|suite| suite.starts_with(text) && !text.is_empty()) {
        return vec![suite];
    }
    let containing: Vec<_> = names().filter(|name| !text.is_empty() && name.contains(text)).collect();
    if !containing.is_empty() {
        return containing;
    }
    let spellings = |name: &'static str| {
        let file = name.split_once('/').map_or(name, |(_, file)| file);
        [name, file, file.trim_start_matches(|c: char| c.is_ascii_digit() || c == '-')]
    };
    let near = nearest(text, names().flat_map(spellings));
    names().filter(|name| near.as_deref().is_some_and(|near| spellings(name).contains(&near))).collect()
}

impl fmt::Display for NotFound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, is_ambiguous, candidates } = self;
        if *is_ambiguous {
            write!(f, "`{name}` matches several built-in scenarios:")?;
        } else if candidates.is_empty() {
            write!(f, "no built-in suite or scenario is named `{name}`; the suites are:")?;
        } else {
            write!(f, "no built-in suite or scenario is named `{name}`; did you mean:")?;
        }
        let names = if candidates.is_empty() { &FOLDERS[..] } else { candidates };
        names.iter().take(SUGGESTIONS_MAX).try_for_each(|name| write!(f, "\n    {name}"))?;
        match names.len().saturating_sub(SUGGESTIONS_MAX) {
            0 => Ok(()),
            more => write!(f, "\n    and {more} more"),
        }
    }
}

impl core::error::Error for NotFound {}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]
mod tests {
    use super::*;

    #[test]
    fn every_file_of_every_suite_is_embedded() {
        for suite in FOLDERS {
            let files =
                zipnet_scenarios_format::list(&Path::new(env!("CARGO_MANIFEST_DIR")).join(suite)).unwrap();
            let texts: Vec<_> = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
            assert!(!texts.is_empty());
            assert!(find(suite).unwrap().iter().map(|builtin| builtin.text).eq(&texts), "{suite}");
        }
    }

    #[test]
    fn every_scenario_is_found_by_its_name_and_its_path() {
        for builtin in ALL {
            assert_eq!(find(builtin.name), Ok(vec![*builtin]));
            assert_eq!(Builtin::at(&builtin.path()), Some(*builtin));
        }
    }

    #[test]
    fn the_end_of_a_name_is_enough_if_it_is_unambiguous() {
        for name in ["01-cold-start", "cold-start", "./scenarios/runbooks/01-cold-start.toml"] {
            assert_eq!(find(name), find("runbooks/01-cold-start"), "{name}");
        }
        let ambiguous = find("crossed").unwrap_err();
        assert!(ambiguous.is_ambiguous && ambiguous.candidates.contains(&"misuse/10-wire-crossed"));
    }

    #[test]
    fn an_unknown_name_gets_suggestions() {
        for (name, meant) in [
            ("runbook", "runbooks"),
            ("misues", "misuse"),
            ("cold-strat", "runbooks/01-cold-start"),
            ("stuck", "runbooks/11-stuck-rounds"),
        ] {
            assert_eq!(find(name).unwrap_err().candidates, [meant], "{name}");
        }
        for name in ["", "zzzzzz"] {
            assert!(find(name).unwrap_err().to_string().contains("the suites are:\n    runbooks\n"));
        }
    }
}
