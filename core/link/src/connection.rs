//! The sans-IO rules for connections between nodes.
//!
//! A [`transport`] carries [`frame`]s. [`admit`] decides whether a connection becomes a link, with the [`attestation`]
//! that the owner supplies. [`limits`], [`allowance`] and [`rate_limit`] bound what peers can use, and
//! [`gossip`] finds their addresses. An [`offer`] tells them which description an operator has applied. A reader of
//! a private instance shows a [`credential`].

pub mod admit;
pub mod allowance;
pub mod attestation;
pub mod credential;
pub mod download;
pub mod frame;
pub mod gossip;
pub mod limits;
pub mod offer;
pub mod rate_limit;
pub mod route;
pub mod transport;
