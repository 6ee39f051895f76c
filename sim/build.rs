//! Checks for madsim's compiler flag, and tells the simulator its compiler, profile, commit and lock file: results name
//! the build that they belong to.
#![expect(clippy::disallowed_methods, reason = "cargo tells a build script what it builds with by variables")]

use std::env;
use std::process::Command;

const MISSING_FLAG: [&str; 3] = [
    "the compiler flag `--cfg madsim` is missing. Install with:",
    r#"RUSTFLAGS="--cfg madsim" cargo install --locked --git URL zipnet-sim"#,
    "In a checkout, unset RUSTFLAGS and run cargo inside the repository.",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if env::var_os("CARGO_CFG_MADSIM").is_none() {
        for line in MISSING_FLAG {
            println!("cargo::error={line}");
        }
        return;
    }
    println!("cargo::rustc-env=PROFILE={}", env::var("PROFILE").expect("cargo names the profile"));
    zipnet_build::emit_commit();
    zipnet_build::copy_lock_file();
    let compiler = env::var_os("RUSTC").expect("cargo names the compiler");
    let output = Command::new(compiler).arg("--version").output().expect("the compiler can be started");
    println!("cargo::rustc-env=COMPILER={}", String::from_utf8_lossy(&output.stdout).trim());
}
