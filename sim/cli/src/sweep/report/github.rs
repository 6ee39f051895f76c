//! Writes annotations and the job summary for GitHub Actions.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::sweep::variant::Variant;
use crate::ui::output;
use crate::ui::streams::workflow_command;
use crate::ui::terminal::is_set;

/// Marks a line of a file, if this is a job of GitHub Actions.
pub(crate) fn annotate(file: &str, line: u64, message: &str) {
    if is_set("GITHUB_ACTIONS") {
        workflow_command(&annotation("error", file, line, message));
    }
}

/// Marks a file with a warning, if this is a job of GitHub Actions.
pub(super) fn warn(file: &str, message: &str) {
    if is_set("GITHUB_ACTIONS") {
        workflow_command(&annotation("warning", file, 1, message));
    }
}

/// A workflow command of GitHub Actions. Its own separators are escaped as it demands.
fn annotation(level: &str, file: &str, line: u64, message: &str) -> String {
    let data = |text: &str| text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    let property = |text: &str| data(text).replace(':', "%3A").replace(',', "%2C");
    let file = Variant::split(Path::new(file)).1.to_string_lossy();
    format!("::{level} file={},line={line}::{}", property(&file), data(message))
}

/// The file whose text GitHub Actions shows on the page of a job.
#[expect(clippy::disallowed_methods, reason = "asks where to print, which no run depends on")]
pub(super) fn step_summary() -> Option<PathBuf> {
    std::env::var_os("GITHUB_STEP_SUMMARY").filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Adds to the summary page.
pub(super) fn append(path: &Path, text: &str) -> io::Result<()> {
    output::create_parent(path)?;
    OpenOptions::new().create(true).append(true).open(path)?.write_all(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_annotation_keeps_its_separators() {
        assert_eq!(
            annotation("error", "a,b:c.toml", 7, "100 %\nno: yes"),
            "::error file=a%2Cb%3Ac.toml,line=7::100 %25%0Ano: yes"
        );
    }
}
