//! The tests that take too long for every change. `.ci/run slow` runs them, and the ignored ones of these modules.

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
