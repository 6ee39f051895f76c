//! Locates the node binaries of one or more builds, and queries their versions.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;
use zipnet_core::layout::params::RoundParams;
use zipnet_link::config::parameter_settings;
use zipnet_reports_format::Upgraded;
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::Upgrade;

use super::reader;

/// The command that builds the binaries, next to this one.
pub(crate) fn build_command() -> &'static str {
    if crate::embedded::get().is_dev { "cargo build --bins" } else { "cargo build --release --bins" }
}

/// The subfolder of the first build that holds the other builds, each in its own folder.
const OTHERS: &str = "builds";

/// The folder, below that of the first build, with the binaries that an `upgrade` without other changes installs.
const UPGRADE: &str = "upgrade";

/// Where the binaries of live runs are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Folders {
    pub(crate) bin: PathBuf,
    /// If there is one, nodes start on its binaries, and an `upgrade` installs those of `bin`.
    pub(crate) upgrade_from: Option<PathBuf>,
}

/// The binaries of all roles, for every available build.
#[derive(Clone, Debug)]
pub(crate) struct Binaries {
    folder: PathBuf,
    own: Build,
    others: Vec<(Build, PathBuf)>,
    upgrade: Option<(Build, PathBuf, Upgraded)>,
    /// Whether `--upgrade-from` was given, so that the run exists to test the binaries of `upgrade`.
    rehearses_release: bool,
}

/// The versions that binaries report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Build {
    pub(super) wire_version: u64,
    pub(super) machine_version: u64,
}

/// What a binary says about itself.
#[derive(Deserialize)]
struct Info {
    #[serde(flatten)]
    build: Build,
    version: Option<String>,
    commit: Option<String>,
}

impl Info {
    /// Such as `0.1.2 (9ac9bf62)`.
    fn name(&self) -> String {
        let commit = self.commit.as_ref().map(|commit| format!(" ({commit:.8})")).unwrap_or_default();
        format!("{}{commit}", self.version.as_deref().unwrap_or("an unknown version"))
    }
}

impl Build {
    /// Whether it has every version that an `upgrade` names.
    pub(super) fn can_stand_for(self, upgrade: &Upgrade) -> bool {
        upgrade.wire_version.is_none_or(|version| version == self.wire_version)
            && upgrade.machine_version.is_none_or(|version| version == self.machine_version)
    }

    /// Converts to the node's own type. `None` if no node can have these versions.
    pub(super) fn node(&self, params: RoundParams) -> Option<zipnet_link::config::Build> {
        Some(zipnet_link::config::Build {
            params,
            wire_version: u8::try_from(self.wire_version).ok()?,
            machine_version: u32::try_from(self.machine_version).ok()?,
        })
    }
}

/// The variables that select these round parameters.
pub(super) fn settings(params: RoundParams) -> BTreeMap<String, String> {
    parameter_settings(&params).into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

impl Binaries {
    /// Looks for the first binaries and for other builds, and asks all of them what they were built as.
    ///
    /// # Errors
    /// What is missing or does not fit, and what to do about it.
    pub(crate) fn find(folders: &Folders) -> Result<Self, String> {
        let folder = folders.upgrade_from.as_ref().unwrap_or(&folders.bin);
        let advice = &format!(
            "build it with `{}`, install it with `cargo install --locked --git URL zipnet-prod`, or name its \
             folder with --bin-dir",
            build_command()
        );
        let earlier = "--upgrade-from needs the folder with `zipnet` and the nodes of the earlier release";
        let (own, from) = build_in(folder, if folders.upgrade_from.is_some() { earlier } else { advice })?;
        let mut others = Vec::new();
        for entry in fs::read_dir(folder.join(OTHERS)).into_iter().flatten() {
            let folder =
                entry.map_err(|reason| format!("read {}/{OTHERS}: {reason}", folder.display()))?.path();
            if folder.is_dir() {
                others.push((build_in(&folder, advice)?.0, folder));
            }
        }
        others.sort_by(|(_, one), (_, other)| one.cmp(other));
        let next = match folders.upgrade_from {
            Some(_) => Some(folders.bin.clone()),
            None => Some(folder.join(UPGRADE)).filter(|next| next.is_dir()),
        };
        let upgrade = match next {
            Some(next) => {
                let (build, to) = build_in(&next, advice)?;
                Some((build, next, Upgraded { from, to }))
            }
            None => None,
        };
        let rehearses_release = folders.upgrade_from.is_some();
        Ok(Self { folder: folder.to_owned(), own, others, upgrade, rehearses_release })
    }

    /// Where the first build is.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The first build.
    pub(super) const fn own(&self) -> Build {
        self.own
    }

    /// Whether the run exists to test the new binaries.
    pub(super) const fn rehearses_release(&self) -> bool {
        self.rehearses_release
    }

    /// The new binaries that an `upgrade` installs, if there are any.
    pub(super) fn new_release(&self) -> Option<(Build, PathBuf)> {
        self.upgrade.as_ref().map(|(build, folder, _)| (*build, folder.clone()))
    }

    /// The names of the first build and of that one.
    pub(super) fn upgrade(&self) -> Option<Upgraded> {
        self.upgrade.as_ref().map(|(.., names)| names.clone())
    }

    /// Where the binaries of a build are, if they are anywhere.
    pub(super) fn of(&self, build: Build) -> Option<&Path> {
        if build == self.own {
            return Some(&self.folder);
        }
        self.others.iter().find(|(other, _)| *other == build).map(|(_, folder)| folder.as_path())
    }
}

/// The file name of the binary of a role.
pub(super) fn binary(role: Role) -> String {
    format!("zipnet-{role}")
}

/// What the binaries in a folder were built as, and the names of all their releases. `advice` is for a missing one.
fn build_in(folder: &Path, advice: &str) -> Result<(Build, String), String> {
    let mut infos = Vec::new();
    for name in Role::ALL.into_iter().map(binary).chain([reader::BINARY.to_owned()]) {
        let path = folder.join(&name);
        if !path.is_file() {
            return Err(format!("there is no {name} in {}; {advice}", folder.display()));
        }
        infos.push(asked(&path)?);
    }
    let names = Vec::from_iter(infos.iter().map(Info::name).collect::<BTreeSet<_>>()).join(" and ");
    match infos.as_slice() {
        [first, others @ ..] if others.iter().all(|other| other.build == first.build) => {
            Ok((first.build, names))
        }
        _ => Err(format!(
            "the binaries in {} come from different builds; build all of them with `{}`",
            folder.display(),
            build_command()
        )),
    }
}

/// Asks a binary what it was built as.
fn asked(path: &Path) -> Result<Info, String> {
    let command = build_command();
    let output = Command::new(path).args(["build-info", "--format", "json"]).env_clear().output();
    let output = output.map_err(|reason| format!("{} cannot be started: {reason}", path.display()))?;
    serde_json::from_slice(&output.stdout).map_err(|reason| {
        format!(
            "{} does not report its build (`build-info --format json`): {reason}; build it again with `{command}`",
            path.display()
        )
    })
}

impl Folders {
    /// Whether the two folders have the same programs, so that an upgrade would change nothing.
    pub(crate) fn are_the_same(&self) -> bool {
        let read = |folder: &Path, role| fs::read(folder.join(binary(role))).ok();
        self.upgrade_from
            .as_ref()
            .is_some_and(|old| Role::ALL.into_iter().all(|role| read(old, role) == read(&self.bin, role)))
    }
}

impl<P: AsRef<Path> + ?Sized> From<&P> for Folders {
    fn from(bin: &P) -> Self {
        Self { bin: bin.as_ref().to_owned(), upgrade_from: None }
    }
}

impl fmt::Display for Folders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.upgrade_from.iter().try_for_each(|old| write!(f, "{}, and then in ", old.display()))?;
        write!(f, "{}", self.bin.display())
    }
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "wire version {}, machine version {}", self.wire_version, self.machine_version)
    }
}
