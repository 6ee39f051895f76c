//! The step of the workflow of `zipnet-sim init` that downloads a release, against a web server on this machine.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use crate::folder::Folder;
use crate::support::{Said, has};

const COMMIT: &str = "c0ffee0000000000000000000000000000000000";
const TAG_OBJECT: &str = "7a60000000000000000000000000000000000000";
const FILES: &str = "site/zipnet/releases/download/v1.2.3";

#[test]
fn a_release_is_downloaded_by_its_commit_or_its_tag() {
    let site = Site::with_build_of(COMMIT);
    for rev in [COMMIT, "c0ffee00", "v1.2.3"] {
        site.download(rev).exits(0);
        assert!(site.has_installed(), "{rev}");
    }
}

#[test]
fn another_commit_or_a_release_without_files_is_left_to_the_compiler() {
    let site = Site::with_build_of(COMMIT);
    site.download(&"1".repeat(40)).exits(0);
    assert!(!site.has_installed());

    fs::remove_dir_all(site.folder.0.join(FILES)).unwrap();
    has(&site.download(COMMIT).exits(0).out, "so the simulator is compiled");
    assert!(!site.has_installed());
}

#[test]
fn a_changed_or_unlisted_file_fails_the_job() {
    for damage in ["echo >>zipnet-*.tar.gz", "echo >SHA256SUMS"] {
        let site = Site::with_build_of(COMMIT);
        site.shell(&format!("cd {FILES} && {damage}")).exits(0);
        has(&site.download(COMMIT).exits(1).out, "does not have the checksum");
        assert!(!site.has_installed());
    }
}

#[test]
fn a_build_of_another_commit_fails_the_job() {
    let site = Site::with_build_of(TAG_OBJECT);
    has(&site.download(COMMIT).exits(1).out, "is not a build of");
    assert!(!site.has_installed());
}

/// A git repository with an annotated tag, and the files of that release.
struct Site {
    folder: Folder,
    server: Child,
    url: String,
}

impl Site {
    /// Its simulator is a script that names this commit.
    fn with_build_of(commit: &str) -> Self {
        let folder = Folder::temporary();
        folder.exits("init project", 0);
        let refs = format!("{TAG_OBJECT}\trefs/tags/v1.2.3\n{COMMIT}\trefs/tags/v1.2.3^{{}}\n");
        folder.write("site/zipnet.git/info/refs", &refs);

        let mut server = Command::new("python3")
            .args(["-u", "-m", "http.server", "--bind", "127.0.0.1", "--directory", "site", "0"])
            .current_dir(&folder.0)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let greeting = BufReader::new(server.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        let url = format!("{}zipnet.git", greeting.split(['(', ')']).nth(1).unwrap());

        let site = Self { folder, server, url };
        site.shell(&format!(
            "name=zipnet-1.2.3-$(uname -m)-linux
             mkdir -p {FILES} $name/bin
             printf '#!/bin/sh\\necho commit {commit}\\n' >$name/bin/zipnet-sim
             chmod +x $name/bin/zipnet-sim
             tar --create --gzip --file {FILES}/$name.tar.gz $name
             cd {FILES} && sha256sum $name.tar.gz >SHA256SUMS"
        ))
        .exits(0);
        site
    }

    /// Runs the step on a new runner.
    fn download(&self, rev: &str) -> Said {
        let workflow = self.folder.read("project/.github/workflows/zipnet-scenarios.yml");
        let step = workflow.split("\n      - ").find(|step| step.contains("id: download")).unwrap();
        let (_, script) = step.split_once("run: |\n").unwrap();
        self.shell(&format!("rm -rf ~/.cargo \"$GITHUB_OUTPUT\"\nREV={rev}\n{script}"))
    }

    /// Whether the step has put the simulator in place. Exactly then it must have told the later steps.
    fn has_installed(&self) -> bool {
        let is_there = self.folder.0.join(".cargo/bin/zipnet-sim").is_file();
        let output = fs::read_to_string(self.folder.0.join("output")).unwrap_or_default();
        assert_eq!(output == "done=true\n", is_there);
        is_there
    }

    fn shell(&self, script: &str) -> Said {
        Said::of(
            Command::new("bash")
                .args(["--noprofile", "--norc", "-eo", "pipefail", "-c", script])
                .current_dir(&self.folder.0)
                .envs([("HOME", &self.folder.0), ("TMPDIR", &self.folder.0)])
                .env("GITHUB_OUTPUT", self.folder.0.join("output"))
                .envs([("ZIPNET_GIT_URL", self.url.as_str()), ("no_proxy", "*")]),
        )
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.server.kill().unwrap();
        self.server.wait().unwrap();
    }
}
