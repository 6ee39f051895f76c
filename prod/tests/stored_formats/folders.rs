//! Runs commands in the stored folders of operators and members.

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use super::{entries, fixture, unpack};
use crate::support::{Ended, Process, command, variables};

/// A writable copy of all stored folders. Nodes are installed below its `machine`.
pub(super) struct Folders(TempDir);

impl Folders {
    pub(super) fn unpack(stored: &str) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        unpack(fixture(stored), &scratch.path().join("copy"));
        Self(scratch)
    }

    /// Each node has the peer id and the settings that the release printed into `expected/OWNER/NODE.{id,env}`.
    pub(super) fn assert_nodes(&self, expected: &str, count: usize) {
        let expected = fixture(expected);
        let files = entries(&expected).into_iter().filter(|path| path.is_dir()).flat_map(entries);
        let ids: Vec<_> = files.filter(|path| path.extension().unwrap() == "id").collect();
        assert_eq!(ids.len(), count);

        for path in ids {
            let folder = path.strip_prefix(&expected).unwrap().with_extension("").display().to_string();
            let role = folder.split(['/', '-']).nth(1).unwrap();
            let id = self.run(&folder, role, "keys id --config node.env");
            assert_eq!(id.assert_code(0).stdout, fs::read_to_string(&path).unwrap());

            let shown = self.run(&folder, role, "config show --config node.env").stdout;
            for setting in fs::read_to_string(path.with_extension("env")).unwrap().lines() {
                assert!(shown.lines().any(|line| line == setting), "{folder}: lost {setting}");
            }
        }
    }

    pub(super) fn zipnet(&self, arguments: &str) -> Ended {
        self.run(".", "zipnet", arguments)
    }

    pub(super) fn run(&self, folder: &str, binary: &str, arguments: &str) -> Ended {
        let environment = variables([
            ("DESTDIR", self.path("machine").to_str().unwrap()),
            ("HOME", self.path("home").to_str().unwrap()),
        ]);
        let mut command = command(binary, &environment);
        let ended =
            command.args(arguments.split_whitespace()).current_dir(self.path(folder)).output().unwrap();
        let code = ended.status.code().unwrap();
        let [stdout, stderr] = [ended.stdout, ended.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        Ended { code, stdout, stderr }
    }

    /// Lists a member's folder in the home folder, as joining with it has done since release 0.1.3.
    pub(super) fn list_membership(&self, folder: &str) {
        let parent = self.path("home/.local/state/zipnet/acme.fixtures");
        fs::create_dir_all(&parent).unwrap();
        let folder = self.path(folder).canonicalize().unwrap();
        fs::write(parent.join("member-folders"), format!("{}\n", folder.display())).unwrap();
    }

    pub(super) fn join(&self, descriptor: &str, folder: &str) -> Process {
        let [descriptor, path] = [descriptor, folder].map(|it| self.path(it).display().to_string());
        self.list_membership(folder);
        self.start(&["join", &descriptor, "--state-dir", &path])
    }

    pub(super) fn start(&self, arguments: &[&str]) -> Process {
        Process::of("zipnet", arguments, &variables([("HOME", self.path("home").to_str().unwrap())]))
    }

    /// The peer id in a request.
    pub(super) fn requester(&self, path: &str) -> String {
        self.read(path).lines().last().unwrap().to_owned()
    }

    pub(super) fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap()
    }

    pub(super) fn path(&self, path: &str) -> PathBuf {
        self.0.path().join("copy").join(path)
    }
}
