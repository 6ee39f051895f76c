//! Tests of the aggregator, relay, client and reader state machines against scripted peers.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod aggregator;
pub(crate) mod cast;
mod client;
mod noise;
mod reader;
mod relays;
mod timing;
