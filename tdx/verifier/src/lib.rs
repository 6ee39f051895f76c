//! Verifies Intel TDX quotes. The inputs are a quote, collateral, a policy and the time; the result is
//! [`verifier::Attested`] or [`refused::Refused`].
//!
//! The crate uses no clock, file or network, so a verdict can be reproduced years later from recorded inputs.
//! `docs/operating/attestation.md` explains what a quote does and does not prove.
//!
//! Start at [`verifier::Verifier::judge`].
//!
//! - [`verifier`]: verifies a quote's signatures and applies the policy.
//! - [`policy`]: the requirements on a genuine quote's image, TCB status and time.
//! - [`manifest`]: the signed list of admitted images.
//! - [`gate`]: the adapter through which nodes verify each other's quotes.
//! - [`refused`]: every reason for a refusal, with its remedy.
//! - [`quote`]: parses a quote without verifying it.
//! - [`collateral`]: Intel's signed, expiring data about a platform type.
//! - [`tcb`]: a platform's TCB status and its outdated components.
//! - [`firmware`]: predicts the MR_TD of a firmware image.
//! - [`uki`]: the RTMR1 and RTMR2 that booting a unified kernel image will produce.
//! - [`certificate`], [`date`], [`measurement`]: supporting types.

pub mod certificate;
pub mod collateral;
pub mod date;
pub mod firmware;
pub mod gate;
pub mod manifest;
pub mod measurement;
pub mod policy;
pub mod quote;
pub mod refused;
pub mod tcb;
pub mod uki;
pub mod verifier;
