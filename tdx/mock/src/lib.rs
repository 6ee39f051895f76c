//! Simulates TDX hardware and Intel's services: it issues quotes, certificates and collateral under its own root.
//!
//! The production verifier checks these quotes; only the root differs. No shipped package may depend on this crate, and
//! a test enforces that. Keys are derived from a seed, signatures are deterministic (RFC 6979), and time is an
//! argument, so the same calls produce the same bytes.
//!
//! Start at [`vendor::Vendor`].
//!
//! - [`vendor`]: the root, the certificates below it, and collateral.
//! - [`platform`]: a machine and the quotes of its guests.
//! - [`placement`]: a serializable description of a guest and its machine.
//! - [`timeline`]: the collateral that the vendor publishes over time.
//! - [`firmware`]: small images that can be measured.
//! - `certificates`, `key`: X.509 and ECDSA helpers.

mod certificates;
pub mod firmware;
mod key;
pub mod placement;
pub mod platform;
pub mod timeline;
pub mod vendor;

/// Appears in every simulated certificate. Shipped binaries must not contain it.
pub const MARKER: &str = "Simulated TDX, not of Intel";
