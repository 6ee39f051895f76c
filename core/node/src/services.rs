//! Link-level services that several drivers share: passing on attestation `quotes`, the `survey` behind `zipnet nodes`,
//! and the `witness` protocol for audit logs.

pub(crate) mod downloads;
pub(crate) mod quotes;
pub(crate) mod shortage;
pub(crate) mod survey;
pub(crate) mod witness;
