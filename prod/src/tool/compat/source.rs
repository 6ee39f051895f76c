//! Reads the build-info of a binary or a saved JSON file.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::process::Command;
use zipnet_operator::error::{CliError, Context as _};
use zipnet_process::about::About;

use crate::files;

/// The most that is read of a file. Saved build-info has less than a kilobyte.
const BYTES_MAX: u64 = 1 << 20;
/// How long a binary may take to answer.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The build that a path stands for.
///
/// # Errors
/// If the path is neither a binary that prints build-info nor a file that holds it.
pub(super) async fn read(path: &Path) -> Result<About, CliError> {
    let failed = || format!("failed to read the build-info of {}", path.display());
    let mut content = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut content));
    read.with_context(failed)?;
    if is_executable(&content) {
        let output = run(path, &["build-info", "--format", "json"]).await.with_context(failed)?;
        if !output.status.success() {
            let reason =
                format!("it exited with {}; pass the `zipnet` binary of the same build", output.status);
            return Err(reason).with_context(failed);
        }
        content = output.stdout;
    }
    serde_json::from_str(&zipnet_facts::text::salvage(&content))
        .map_err(|reason| files::json_mistake(&reason))
        .advice("pass a node's binary, or the output of its `build-info --format json`")
        .with_context(failed)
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
