//! Tells the simulator its compiler, commit and lock file: results name the build that they belong to.
#![expect(clippy::disallowed_methods, reason = "cargo tells a build script what it builds with by variables")]

use std::env;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    zipnet_build::emit_commit();
    zipnet_build::copy_lock_file();
    let compiler = env::var_os("RUSTC").expect("cargo names the compiler");
    let output = Command::new(compiler).arg("--version").output().expect("the compiler can be started");
    println!("cargo::rustc-env=COMPILER={}", String::from_utf8_lossy(&output.stdout).trim());
}
