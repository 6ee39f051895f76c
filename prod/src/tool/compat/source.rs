//! Reads the build-info of a binary or a saved JSON file, and recognizes releases that do not name their formats.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::process::Command;
use zipnet_process::about::About;

use crate::error::{CliError, Context as _};
use crate::files;

/// The most that is read of a file. Saved build-info has less than a kilobyte.
const BYTES_MAX: u64 = 1 << 20;
/// How long a binary may take to answer.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A release whose build-info names neither its commit nor its formats.
#[derive(Debug)]
pub(super) struct Release {
    pub(super) commit: &'static str,
    /// How its `--help` describes `build-info`, in the nodes and in `zipnet`.
    help: &'static str,
    formats: &'static [(&'static str, u32)],
}

/// All such releases, oldest first. They print the same build-info.
pub(super) const RELEASES: [Release; 2] = [
    Release {
        commit: "d345382",
        help: "Print what this binary was built as",
        formats: &[("link", 1), ("state", 1), ("secrets", 1)],
    },
    Release {
        commit: "8f9bb1c",
        help: "Print the versions and parameters of this binary",
        formats: &[
            ("link", 2),
            ("state", 2),
            ("secrets", 2),
            ("audit_log", 1),
            ("log_lines", 1),
            ("receipt", 1),
            ("evidence", 1),
            ("manifest", 1),
        ],
    },
];

/// The versions that these releases share.
const SHARED_FORMATS: [(&str, u32); 4] = [("frame", 1), ("gossip", 1), ("consensus", 1), ("backup", 1)];

impl Release {
    /// Adds the commit and the formats of this release to what its binary printed.
    fn complete(&self, about: &About) -> About {
        let printed = [("wire", about.wire_version.into()), ("machine", about.machine_version)];
        let formats = self.formats.iter().chain(&SHARED_FORMATS).chain(&printed);
        About {
            commit: Some(self.commit.to_owned()),
            formats: formats.map(|(name, version)| ((*name).to_owned(), *version)).collect(),
            ..about.clone()
        }
    }
}

/// The builds that a path may stand for: one, or each of [`RELEASES`] if they cannot be told apart.
///
/// # Errors
/// If the path is neither a binary that prints build-info nor a file that holds it.
pub(super) async fn candidates(path: &Path) -> Result<Vec<About>, CliError> {
    let failed = || format!("failed to read the build-info of {}", path.display());
    let mut content = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut content));
    read.with_context(failed)?;
    let executable = is_executable(&content);
    if executable {
        let output = run(path, &["build-info", "--format", "json"]).await.with_context(failed)?;
        if !output.status.success() {
            let reason =
                format!("it exited with {}; pass the `zipnet` binary of the same build", output.status);
            return Err(reason).with_context(failed);
        }
        content = output.stdout;
    }
    let about: About = serde_json::from_str(&files::decode(&content))
        .map_err(|reason| files::json_mistake(&reason))
        .advice("pass a node's binary, or the output of its `build-info --format json`")
        .with_context(failed)?;
    if !about.formats.is_empty() {
        return Ok(vec![about]);
    }
    if executable {
        let help = run(path, &["--help"]).await.with_context(failed)?.stdout;
        let help = String::from_utf8_lossy(&help).split_whitespace().collect::<Vec<_>>().join(" ");
        if let Some(release) = RELEASES.iter().find(|release| help.contains(release.help)) {
            return Ok(vec![release.complete(&about)]);
        }
    }
    Ok(RELEASES.iter().map(|release| release.complete(&about)).collect())
}

/// Whether a file begins like an ELF or Mach-O binary, or a script.
fn is_executable(content: &[u8]) -> bool {
    let magics: [&[u8]; 4] = [b"\x7fELF", b"\xcf\xfa\xed\xfe", b"\xca\xfe\xba\xbe", b"#!"];
    magics.iter().any(|magic| content.starts_with(magic))
}

async fn run(path: &Path, arguments: &[&str]) -> Result<Output, CliError> {
    // A bare file name would be looked up in PATH, where the other version may be installed.
    let mut command = Command::new(Path::new(".").join(path));
    let output = command.args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    let output = tokio::time::timeout(TIMEOUT, output).await;
    let output = output.map_err(|_| format!("timed out after {} s", TIMEOUT.as_secs()))?;
    output.context("it cannot be run")
}
