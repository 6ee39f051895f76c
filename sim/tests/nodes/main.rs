//! Tests of single behaviors of production nodes, in the simulated world and against scripted peers.
//!
//! A scenario checks the properties that hold in every run. These tests check what a node does in one situation that
//! honest peers rarely cause, such as a refusal, a flood of frames or a late answer.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod addresses;
mod attestation;
mod clients;
mod dialing;
mod downloads;
mod handshake;
mod history;
mod offers;
mod readers;
mod refusals;
mod relays;
mod servers;
mod services;
mod statements;
mod statuses;
mod testbed;
