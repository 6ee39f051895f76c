//! Requests that servers, aggregators and relays answer alike.

pub(crate) mod quotes;
pub(crate) mod survey;
pub(crate) mod witness;
