//! The verifier's integration tests, with real quotes, simulated quotes and mutated inputs.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

mod collateral;
mod dependencies;
mod firmware;
mod manifests;
mod mutations;
mod quotes;
mod real;
mod scene;
mod simulated;
mod timelines;
mod uki;
