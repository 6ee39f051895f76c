//! Turns on the crate's self-checks in the dev and test profiles.
//!
//! `debug_assert!` cannot do that: the dev profile has no debug assertions, because those of the standard library slow down
//! both the compiler and the simulations.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(self_checks)");
    if std::env::var_os("PROFILE").is_some_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=self_checks");
    }
}
