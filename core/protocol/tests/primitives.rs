//! Tests of keys, pads, layouts, signatures and encodings through the public API.

pub(crate) mod abridged;
mod algebra;
mod bitmaps;
pub(crate) mod coded;
pub(crate) mod compact;
mod identifiers;
mod inclusions;
mod keyrings;
mod keys;
mod overhead;
mod randomness;
mod registries;
pub(crate) mod sample;
mod signatures;
mod slots;
mod wires;
