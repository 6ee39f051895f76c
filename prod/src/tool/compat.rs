//! `zipnet compat`: tells how an instance can be upgraded from one build to another.

use std::path::PathBuf;

use zipnet_facts::formats::{MACHINE, NETWORK, SECRETS, STATE, STORED, WIRE};
use zipnet_operator::error::Outcome;
use zipnet_process::about::About;
use zipnet_process::terminal;

mod source;

const EXIT_CODES: &str =
    "Exit codes: 0 a rolling upgrade works; 1 it does not work, or compatibility is unknown.";

/// Check whether the formats of two builds allow a rolling upgrade, given their binaries or their build-info saved
/// as JSON.
#[derive(clap::Args)]
#[command(after_help = EXIT_CODES)]
pub(super) struct Arguments {
    /// Binary of the old version, or a file with its build-info as JSON.
    old: PathBuf,
    /// Binary of the new version, or a file with its build-info as JSON.
    new: PathBuf,
}

/// Compares two binaries, or their saved build-info.
///
/// # Errors
/// If the build-info of one of them cannot be read.
pub(super) async fn run(arguments: &Arguments) -> Outcome {
    let old = source::read(&arguments.old).await?;
    let new = source::read(&arguments.new).await?;
    let comparison = Comparison::of(&old, &new);
    terminal::to_stdout(&(comparison.lines().join("\n") + "\n"));
    Ok(u8::from(comparison.procedure != Procedure::Roll))
}

/// How to get from the old build to the new one, from the least disruptive way to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Procedure {
    Roll,
    /// They differ in a format that this binary does not know, or one omits a format that every node has.
    AskNewerBuild,
    RestartAll,
    /// The new build cannot open the state folders.
    Unsupported,
    ReplaceInstance,
}

/// What differs between two builds.
#[derive(Debug)]
struct Comparison<'a> {
    old: &'a About,
    new: &'a About,
    /// Differences that rule out a rolling upgrade.
    boundaries: Vec<String>,
    /// Differences that do not.
    notes: Vec<String>,
    procedure: Procedure,
}

impl<'a> Comparison<'a> {
    fn of(old: &'a About, new: &'a About) -> Self {
        let boundaries = old.boundaries(new);
        let procedure = if boundaries.is_empty() { Procedure::Roll } else { Procedure::ReplaceInstance };
        let mut this = Self { old, new, boundaries, notes: Vec::new(), procedure };
        for (name, from) in &old.formats {
            match new.formats.get(name) {
                Some(to) if to != from => this.add_difference(name, *from, *to),
                // The formats that both builds need are checked below.
                Some(_) | None => {}
            }
        }
        for format in NETWORK.iter().chain(&[STATE, SECRETS]) {
            if old.version_of(*format).is_none() || new.version_of(*format).is_none() {
                this.cross(Procedure::AskNewerBuild, format!("{} format: not reported", format.name));
            }
        }
        this
    }

    fn add_difference(&mut self, name: &str, from: u32, to: u32) {
        if name == WIRE.name || name == MACHINE.name {
            // `About::boundaries` has reported it.
            return;
        }
        let difference = format!("{name} format: {from} and {to}");
        let is_readable = self.new.reads(name, from);
        if NETWORK.iter().any(|format| format.name == name) {
            self.cross(Procedure::RestartAll, difference);
        } else if !STORED.iter().any(|format| format.name == name) {
            self.cross(Procedure::AskNewerBuild, difference);
        } else if name == STATE.name && is_readable {
            self.notes.push(format!("state folders are migrated from format {from} to {to} on first start"));
        } else if name == STATE.name {
            self.cross(Procedure::Unsupported, format!("{difference}; NEW cannot open format {from}"));
        } else if name == SECRETS.name && is_readable {
            self.notes
                .push(format!("NEW still supports how OLD derives keys from text secrets (format {from})"));
        } else if name == SECRETS.name {
            self.cross(Procedure::RestartAll, format!("{difference}; text secrets give other peer ids"));
        } else if is_readable {
            self.notes.push(format!("{difference}; NEW reads both"));
        } else {
            self.notes.push(format!("{difference}; NEW cannot read format {from}"));
        }
    }

    fn cross(&mut self, procedure: Procedure, boundary: String) {
        self.procedure = self.procedure.max(procedure);
        self.boundaries.push(boundary);
    }

    fn lines(&self) -> Vec<String> {
        let mut lines: Vec<_> =
            self.boundaries.iter().map(|boundary| format!("boundary crossed: {boundary}")).collect();
        let is_downgrade = self.new.version_of(STATE) < self.old.version_of(STATE);
        let advice = match self.procedure {
            Procedure::Roll => {
                let (old, new) = (name(self.old), name(self.new));
                lines.push(format!("{old} and {new} may serve one instance: roll one node at a time"));
                "measurement: not compared; where attestation is on, accept both measurements first"
            }
            Procedure::AskNewerBuild => {
                "cannot interpret this difference: run `zipnet compat` from the newer build"
            }
            Procedure::RestartAll => {
                "nodes of the two builds refuse each other: stop all nodes, upgrade, start"
            }
            Procedure::Unsupported if is_downgrade => {
                "NEW is the older build: it cannot use state folders that OLD has written"
            }
            Procedure::Unsupported => {
                "do not start NEW on these state folders: use a build that migrates them"
            }
            Procedure::ReplaceInstance => {
                "nodes of the two builds refuse each other: retire and replace the instance"
            }
        };
        lines.push(advice.to_owned());
        if self.procedure <= Procedure::RestartAll {
            lines.extend(self.notes.iter().cloned());
        }
        if matches!(self.procedure, Procedure::RestartAll | Procedure::Unsupported) {
            lines.push("see docs/operating/upgrading.md".to_owned());
        }
        lines
    }
}

/// The short commit of a build, or else its version.
fn name(about: &About) -> String {
    about.commit.as_ref().map_or_else(|| about.version.clone(), |commit| format!("{commit:.7}"))
}
