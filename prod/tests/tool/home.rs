//! A user's home folder, in which `zipnet` runs.

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use crate::support::{Ended, Process, reserved_address, run, variables};

pub(super) struct Home(TempDir);

impl Home {
    pub(super) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(super) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Creates a deployment whose nodes do not run, and returns its fingerprint.
    pub(super) fn init(&self, folder: &str, instance: &str) -> String {
        let [one, two, three, aggregator] = [(); 4].map(|()| reserved_address());
        let nodes = format!("--servers {one},{two},{three} --aggregators {aggregator} --clients 5");
        self.run(&format!("init ~/{folder} --instance {instance} {nodes}")).assert_code(0);
        let shown = self.run(&format!("descriptor show ~/{folder}/descriptor.json --format json")).json();
        shown["fingerprint"].as_str().unwrap().to_owned()
    }

    /// Plain spaces separate the arguments, and `~` stands for this folder.
    pub(super) fn run(&self, arguments: &str) -> Ended {
        let arguments = arguments.replace('~', self.root());
        run("zipnet", &Vec::from_iter(arguments.split(' ')), &variables([("HOME", self.root())]))
    }

    /// Like [`Self::run`], without waiting for its end.
    pub(super) fn start(&self, arguments: &str) -> Process {
        let arguments = arguments.replace('~', self.root());
        Process::of("zipnet", &Vec::from_iter(arguments.split(' ')), &variables([("HOME", self.root())]))
    }

    fn root(&self) -> &str {
        self.0.path().to_str().unwrap()
    }
}
