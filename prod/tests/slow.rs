//! The tests that take too long for every change. `cargo test --test slow` runs them.

#[expect(dead_code, reason = "the target `integration` uses the rest")]
mod support;

// The target `integration` has these too, with fewer cases.
mod secrets;
mod tool {
    mod archive;
    mod audit;
    mod deployment;
    mod descriptor;
}
