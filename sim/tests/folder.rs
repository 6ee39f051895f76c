//! Folders in which tests run the simulator.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::process::Command;

use flate2::read::GzDecoder;
use tempfile::TempDir;

use crate::support::{Said, root, scratch, simulator};

/// A scenario of one step, to which tests append others.
///
/// The title takes part in deciding which runs go on after the last step. With this one none of seeds 0 to 7 does, which saves time.
pub(crate) const HEALTHY: &str = r#"schema = 1
title = "A small instance"
prose = "Rounds are finalized, and then an operator does something."

[topology]
servers = 3
aggregators = 1
clients = 2
params = { num_slots = 4, slot_bytes = 64 }
[topology.server_env]
ZIPNET_MIN_PARTICIPANTS = "2"

[[step]]
id = "healthy"
say = "Rounds are finalized."
until.rounds-finalized = { count = 2, within = "40s" }
"#;

pub(crate) const COLD_START: &str = "scenarios/runbooks/01-cold-start.toml";

/// The sentence of the property that the defect `chain-records` violates.
pub(crate) const CHAIN: &str = "Each record contains the digest of the previous record of its log";

/// One run of the scenario of [`Folder::new`].
pub(crate) const RUN: &str = "run a.toml --seed 0 --jobs 1";

/// A step that causes no failure.
pub(crate) const UNRELATED: &str = r#"do.publish = { node = "client-1", payload = "hello" }"#;

/// A folder in which commands run, and the guard that deletes it if it is temporary.
pub(crate) struct Folder(
    pub(crate) PathBuf,
    #[expect(dead_code, reason = "kept for its drop")] Option<TempDir>,
);

impl Folder {
    /// An existing folder.
    pub(crate) fn at(path: impl Into<PathBuf>) -> Self {
        Self(path.into(), None)
    }

    /// An empty scratch folder, which is kept after the test.
    pub(crate) fn empty(name: &str) -> Self {
        drop(fs::remove_dir_all(scratch(name)));
        Self::at(scratch(name))
    }

    /// An empty folder outside the repository, which is deleted after the test.
    pub(crate) fn temporary() -> Self {
        let guard = tempfile::tempdir().unwrap();
        Self(guard.path().to_owned(), Some(guard))
    }

    /// A scratch folder with a link to the repository's `scenarios`.
    pub(crate) fn with_scenarios(name: &str) -> Self {
        let folder = Self::empty(name);
        std::os::unix::fs::symlink(root().join("scenarios"), folder.0.join("scenarios")).unwrap();
        folder
    }

    /// A scratch folder with the scenario `a.toml`; see [`Self::steps`].
    pub(crate) fn new(name: &str, steps: &[&str]) -> Self {
        let folder = Self::empty(&format!("folder-{name}"));
        folder.steps(steps);
        folder
    }

    /// Writes `a.toml`: the healthy scenario, and a step with each of these bodies. They are called `step-1` and so on.
    pub(crate) fn steps(&self, bodies: &[&str]) {
        let mut text = HEALTHY.to_owned();
        for (number, body) in (1_u32..).zip(bodies) {
            text.push_str(&format!("\n[[step]]\nid = \"step-{number}\"\nsay = \"Go on.\"\n{body}\n"));
        }
        self.write("a.toml", text);
    }

    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.0.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap()
    }

    /// Unpacks these databases of a real server, and the records that a reader saved as `records.jsonl`.
    pub(crate) fn unpack_server(&self, databases: &[&str]) {
        let fixtures = root().join("prod/tests/fixtures/8f9bb1c");
        for name in databases {
            let packed = File::open(fixtures.join(format!("state/server-1/{name}.gz"))).unwrap();
            io::copy(&mut GzDecoder::new(packed), &mut File::create(self.0.join(name)).unwrap()).unwrap();
        }
        self.write("records.jsonl", fs::read(fixtures.join("records.jsonl")).unwrap());
    }

    /// The simulator in this folder. Arguments are separated by spaces.
    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut command = simulator();
        command.current_dir(&self.0).args(arguments.split(' ').filter(|word| !word.is_empty()));
        command
    }

    /// Runs the simulator.
    pub(crate) fn run(&self, arguments: &str) -> Said {
        Said::of(&mut self.command(arguments))
    }

    /// Runs the simulator, and expects this exit code.
    #[track_caller]
    pub(crate) fn exits(&self, arguments: &str, code: i32) -> Said {
        self.exits_in(arguments, &[code], "")
    }

    /// Runs the simulator, and expects one of these exit codes. `case` describes the input if it does not.
    #[track_caller]
    pub(crate) fn exits_in(&self, arguments: &str, codes: &[i32], case: &str) -> Said {
        let said = self.run(arguments);
        let code = said.code;
        assert!(codes.contains(&code), "`{arguments}` exits {code}, not {codes:?}: {case}\n{}", said.all());
        said
    }
}
