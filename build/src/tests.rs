//! Tests against repositories that git creates.

use std::process::Command;

use super::*;

fn git(folder: &Path, arguments: &[&str]) -> String {
    let output = Command::new("git")
        .env_clear()
        .envs(env::var_os("PATH").map(|path| ("PATH", path)))
        .args(["-c", "user.name=Test", "-c", "user.email=test@example.org"])
        .args(arguments)
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Creates a workspace with the package `sim`, and returns the package.
fn create_workspace(root: &Path) -> PathBuf {
    for package in ["build", "sim"] {
        fs::create_dir_all(root.join(package)).unwrap();
        fs::write(root.join(package).join("Cargo.toml"), format!("name = \"zipnet-{package}\"\n")).unwrap();
    }
    fs::write(root.join("Cargo.lock"), "").unwrap();
    root.join("sim")
}

fn commit_all(root: &Path) -> String {
    git(root, &["init", "--quiet"]);
    git(root, &["add", "--all"]);
    git(root, &["commit", "--quiet", "--allow-empty", "--message", "Test"]);
    git(root, &["rev-parse", "HEAD"])
}

/// The content of the watched files, and of all files below the watched folders.
fn contents(paths: &[PathBuf]) -> Vec<Vec<u8>> {
    let content = |path: &PathBuf| match fs::read_dir(path) {
        Ok(entries) => contents(&entries.map(|entry| entry.unwrap().path()).collect::<Vec<_>>()),
        Err(_) => vec![fs::read(path).unwrap()],
    };
    paths.iter().flat_map(content).collect()
}

/// The commit is found; the watched files change with the next commit, but not with an edit.
fn assert_follows_head(root: &Path) {
    let (package, mut watched) = (root.join("sim"), Vec::new());
    assert_eq!(commit(&package, &mut watched), Some(git(root, &["rev-parse", "HEAD"])));
    let before = contents(&watched);
    fs::write(root.join("edited"), git(root, &["rev-parse", "HEAD"])).unwrap();
    git(root, &["add", "--all"]);
    assert_eq!(contents(&watched), before);
    let next = commit_all(root);
    assert_ne!(contents(&watched), before);
    assert_eq!(commit(&root.join("prod/process"), &mut Vec::new()).as_ref(), Some(&next));
    assert_eq!(commit(&package, &mut Vec::new()), Some(next));
}

#[test]
fn the_commit_follows_head_in_a_checkout_and_in_a_worktree() {
    let scratch = tempfile::tempdir().unwrap();
    let (checkout, worktree) = (scratch.path().join("checkout"), scratch.path().join("worktree"));
    create_workspace(&checkout);
    commit_all(&checkout);
    git(&checkout, &["worktree", "add", "--quiet", "-b", "topic/nested", "../worktree"]);
    for root in [&checkout, &worktree] {
        assert_follows_head(root);
        git(root, &["pack-refs", "--all"]);
        assert_follows_head(root);
        git(root, &["checkout", "--quiet", "--detach"]);
        assert_follows_head(root);
    }
}

#[test]
fn an_enclosing_repository_is_ignored() {
    let scratch = tempfile::tempdir().unwrap();
    let root = scratch.path();
    let copied = create_workspace(&root.join("third-party"));
    let unpacked = root.join("zipnet-sim-0.1.0");
    fs::create_dir(&unpacked).unwrap();
    fs::write(root.join("Cargo.lock"), "").unwrap();
    commit_all(root);
    assert_eq!(commit(&copied, &mut Vec::new()), None);
    assert_eq!(commit(&unpacked, &mut Vec::new()), None);
    assert_eq!(lock_file(&copied), Some(root.join("third-party/Cargo.lock")));
    assert_eq!(lock_file(&unpacked), None);
}

#[test]
fn a_packaged_crate_uses_its_own_files() {
    let scratch = tempfile::tempdir().unwrap();
    create_workspace(scratch.path());
    commit_all(scratch.path());
    let package = scratch.path().join("target/package/zipnet-sim-0.1.0");
    fs::create_dir_all(&package).unwrap();
    let id = "ab".repeat(20);
    let json = format!("{{\n  \"git\": {{\n    \"sha1\": \"{id}\"\n  }},\n  \"path_in_vcs\": \"sim\"\n}}");
    fs::write(package.join(".cargo_vcs_info.json"), json).unwrap();
    fs::write(package.join("Cargo.lock"), "").unwrap();
    assert_eq!(commit(&package, &mut Vec::new()), Some(id));
    assert_eq!(lock_file(&package), Some(package.join("Cargo.lock")));
}
