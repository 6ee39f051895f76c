//! Plain values that every layer uses: identifiers, the instance, time, bitmaps and the reasons for a refusal.

pub mod bitmap;
pub mod id;
pub mod instance;
pub mod refused;
pub mod time;
