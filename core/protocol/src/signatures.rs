//! What is signed, and how each signature is verified.
//!
//! - [`signing`] defines the signed fields of each message, and [`signed`] verifies a message once.
//! - [`descriptor`]: operators sign which servers are pinned, and in a [`history`] which ones were.
//! - [`delegation`]: an aggregator authorizes a relay.
//! - [`attestation`] binds a quote to a connection, and an attested boot key can [`countersign`] a signature.
//! - [`checkpoint`], [`inclusion`] and [`evidence`] are proofs for third parties: that a message was broadcast, or that
//!   a server equivocated.

pub mod attestation;
pub mod checkpoint;
pub mod countersign;
pub mod delegation;
pub mod descriptor;
pub mod evidence;
pub mod history;
pub mod inclusion;
pub mod signed;
pub mod signing;
