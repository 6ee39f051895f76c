//! The tests that take too long for every change. `cargo test --test slow` runs them.

#[expect(dead_code, reason = "the target `integration` uses the rest")]
mod fixture;
#[expect(dead_code, reason = "the target `integration` uses the rest")]
#[expect(clippy::unwrap_used, reason = "a test fails by panicking")]
mod roles {
    pub(crate) mod cast;
    mod timing;
}

// The target `integration` has these and `roles::timing` too, with fewer cases.
mod rounds;
