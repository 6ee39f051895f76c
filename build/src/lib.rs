//! For build scripts: finds the commit and the lock file that a package is built from.
//!
//! Cargo recompiles a package whenever its build script runs. So only files that change with the commit are watched, and
//! uncommitted changes are not detected.
#![forbid(unsafe_code)]
#![expect(clippy::print_stdout, reason = "build scripts talk to cargo through standard output")]

use std::path::{Path, PathBuf};
use std::{env, fs};

mod git;
#[cfg(test)]
mod tests;

/// Sets `env!("BUILD_COMMIT")` for the package being built. It is empty if the commit is unknown.
///
/// The first of these decides: the variable `SOURCE_COMMIT`, even if empty; the `.cargo_vcs_info.json` of a packaged
/// crate; the git repository whose root is the root of the zipnet workspace.
pub fn emit_commit() {
    println!("cargo::rerun-if-env-changed=SOURCE_COMMIT");
    let mut watched = Vec::new();
    let commit = env::var("SOURCE_COMMIT").ok().or_else(|| commit(&package(), &mut watched));
    for path in watched {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    println!("cargo::rustc-env=BUILD_COMMIT={}", commit.unwrap_or_default().trim());
}

/// Copies the lock file of the package being built to `$OUT_DIR/Cargo.lock`. The copy is empty if there is none.
///
/// # Panics
/// Outside a build script, or if a file cannot be read or written.
pub fn copy_lock_file() {
    let content = lock_file(&package()).map_or_else(Vec::new, |path| {
        println!("cargo::rerun-if-changed={}", path.display());
        fs::read(path).expect("cargo has read the lock file")
    });
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it for build scripts"));
    fs::write(out.join("Cargo.lock"), content).expect("OUT_DIR is writable");
}

fn package() -> PathBuf {
    env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it for build scripts").into()
}

/// The commit of a package. Adds the paths that change when the commit does to `watched`.
fn commit(package: &Path, watched: &mut Vec<PathBuf>) -> Option<String> {
    let vcs_info = package.join(".cargo_vcs_info.json");
    match fs::read_to_string(&vcs_info) {
        Ok(json) => {
            watched.push(vcs_info);
            // `"sha1": "<id>"`. A JSON parser would be compiled a second time, for the host, to read this one field.
            git::object_id(json.split_once("\"sha1\"")?.1.split('"').nth(1)?)
        }
        Err(_) => git::head(workspace(package)?, watched),
    }
}

fn lock_file(package: &Path) -> Option<PathBuf> {
    Some(workspace(package).unwrap_or(package).join("Cargo.lock")).filter(|path| path.is_file())
}

/// The root of the zipnet workspace, if the package is one or two levels below it. A packaged or vendored crate is not.
fn workspace(package: &Path) -> Option<&Path> {
    package.ancestors().skip(1).take(2).find(|root| {
        let manifest = fs::read_to_string(root.join("build/Cargo.toml")).unwrap_or_default();
        manifest.contains(concat!("name = \"", env!("CARGO_PKG_NAME"), "\""))
    })
}
