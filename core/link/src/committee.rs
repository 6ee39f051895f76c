//! What events, status pages and operator commands say about a committee. The logic is in `zipnet-node`.

pub mod consensus;
pub mod founding;
pub mod members;
