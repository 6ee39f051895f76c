//! Resolves `HEAD` from the files of a repository, because `cargo install --git` also works without git installed.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commit checked out in `root`. Repositories above `root` are ignored.
///
/// Only existing paths are added to `watched`: cargo treats a missing one as changed in every build.
pub(crate) fn head(root: &Path, watched: &mut Vec<PathBuf>) -> Option<String> {
    let dot_git = root.join(".git");
    // In a worktree or a submodule, `.git` is a file that names the folder.
    let git_dir = match read(&dot_git) {
        Some(link) => root.join(link.strip_prefix("gitdir: ")?),
        None => dot_git,
    };
    let common_dir =
        read(&git_dir.join("commondir")).map_or_else(|| git_dir.clone(), |path| git_dir.join(path));
    let head = read(&git_dir.join("HEAD"))?;
    watched.push(git_dir.join("HEAD"));

    if common_dir.join("reftable").is_dir() {
        let tables = [&git_dir, &common_dir].map(|folder| folder.join("reftable"));
        watched.extend(tables.into_iter().filter(|folder| folder.is_dir()));
        let output = Command::new("git").arg("--git-dir").arg(&git_dir).args(["rev-parse", "HEAD"]).output();
        return object_id(String::from_utf8(output.ok()?.stdout).ok()?.trim());
    }
    let Some(branch) = head.strip_prefix("ref: ") else { return object_id(&head) };
    let loose = common_dir.join(branch);
    // The next commit on a packed branch creates the loose file, which shows as a change of its folder.
    watched.extend(loose.ancestors().find(|path| path.exists()).map(Path::to_owned));
    if let Some(id) = read(&loose) {
        return object_id(&id);
    }
    let packed = read(&common_dir.join("packed-refs"))?;
    watched.push(common_dir.join("packed-refs"));
    packed.lines().find_map(|line| object_id(line.strip_suffix(branch)?.strip_suffix(' ')?))
}

/// The text, if it is a SHA-1 or SHA-256 object id.
pub(crate) fn object_id(text: &str) -> Option<String> {
    let is_id = matches!(text.len(), 40 | 64) && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_id.then(|| text.to_owned())
}

fn read(path: &Path) -> Option<String> {
    Some(fs::read_to_string(path).ok()?.trim().to_owned())
}
