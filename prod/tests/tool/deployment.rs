//! `zipnet deployment`, on the folders of `zipnet init`.
#![expect(clippy::unwrap_used, clippy::unwrap_in_result, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::{Ended, NAME, zipnet};

mod changes;
mod defaults;
mod history;
mod independent;
mod install;
mod newcomers;
mod offers;
mod private;
mod running;
mod settings;
mod state_machine;

const ADDRESSES: &str = "--servers a.example:1,b.example:1,c.example:1 --aggregators g.example:1";

/// A deployment folder.
struct Folder {
    _scratch: TempDir,
    path: PathBuf,
}

impl Folder {
    fn init(flags: &str) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let folder = Self { path: scratch.path().join("acme"), _scratch: scratch };
        folder.ok(&format!("init ./ --instance {NAME} {flags}"));
        folder
    }

    fn copy_of(path: &Path) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let copy = scratch.path().join("acme");
        assert!(Command::new("cp").arg("-r").args([path, &copy]).status().unwrap().success());
        Self { path: copy, _scratch: scratch }
    }

    /// Runs `zipnet`. A word that starts with `./` is a path in this folder.
    fn run(&self, arguments: &str) -> Ended {
        let resolve =
            |word: &str| word.strip_prefix("./").map_or_else(|| word.to_owned(), |name| self.file(name));
        let words = Vec::from_iter(arguments.split(' ').map(resolve));
        zipnet(&Vec::from_iter(words.iter().map(String::as_str)))
    }

    #[track_caller]
    fn ok(&self, arguments: &str) -> Ended {
        let ended = self.run(arguments);
        // Only the line with the folder's path may be longer.
        assert!(ended.assert_code(0).stdout.lines().skip(1).all(|line| line.len() <= 80), "{}", ended.stdout);
        ended
    }

    /// The command must name the cause, and write nothing.
    #[track_caller]
    fn refuses(&self, arguments: &str, cause: &str) {
        let before = self.contents();
        self.run(arguments).assert_code(1).assert_stderr(cause);
        assert!(self.contents() == before, "{arguments} has changed the folder");
    }

    fn file(&self, name: &str) -> String {
        self.path.join(name).display().to_string()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path.join(name)).unwrap()
    }

    fn edit(&self, name: &str, edit: impl FnOnce(String) -> String) {
        fs::write(self.path.join(name), edit(self.read(name))).unwrap();
    }

    fn contents(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let (mut files, mut folders) = (BTreeMap::new(), vec![self.path.clone()]);
        while let Some(folder) = folders.pop() {
            for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
                if path.is_dir() {
                    folders.push(path)
                } else {
                    drop(files.insert(path.clone(), fs::read(path).unwrap()))
                }
            }
        }
        files
    }

    fn settings(&self, node: &str) -> BTreeMap<String, String> {
        let settings = zipnet_link::config::env_file::read(&self.read(&format!("{node}/node.env"))).unwrap();
        settings.into_iter().map(|it| (it.name.trim_start_matches("ZIPNET_").to_owned(), it.value)).collect()
    }

    fn id(&self, node: &str) -> String {
        self.read(&format!("{node}/node.env")).split(['\r', '\n']).find(|line| line.len() == 66).unwrap()[2..]
            .to_owned()
    }

    fn ids(&self, nodes: &str) -> BTreeSet<String> {
        nodes.split_whitespace().map(|node| self.id(node)).collect()
    }

    /// The ids in one of a node's lists.
    fn list(&self, node: &str, variable: &str) -> BTreeSet<String> {
        let value = self.settings(node).remove(variable).unwrap_or_default();
        let text = if value.starts_with("./") { self.read(&format!("{node}/{value}")) } else { value };
        let words = text.split(|c: char| !c.is_ascii_hexdigit());
        words.filter(|word| word.len() == 64).map(str::to_owned).collect()
    }

    fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).unwrap()
    }

    /// The servers that a statement names.
    fn named(&self, statement: &str) -> BTreeSet<String> {
        serde_json::from_value(self.json(&format!("statements/{statement}.json"))["servers"].take()).unwrap()
    }
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}
