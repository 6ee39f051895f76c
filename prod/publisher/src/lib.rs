//! Publish into a zipnet instance and read its broadcasts, from any program.
//!
//! A [`Publisher`] is a client of the instance: it takes part in every round, with a message or with cover traffic, and
//! reports the outcome of each message. A [`Reader`] takes no part: it follows the broadcasts and checks every
//! signature. Both use the same driver as the binaries and the simulator, inside the calling process, on its tokio
//! runtime.
//!
//! **Keep a publisher running for as long as the program runs**, and pin the servers. Who takes part in a round is public, so
//! a publisher that connects, sends and leaves is identified as the author.
//!
//! ```no_run
//! # async fn publish(mut messages: tokio::sync::mpsc::Receiver<String>) -> Result<(), Box<dyn std::error::Error>> {
//! use zipnet::{Config, Publisher};
//!
//! // ZIPNET_INSTANCE, ZIPNET_BOOTSTRAP, ZIPNET_SERVERS (the pins) and ZIPNET_MIN_PARTICIPANTS
//! let config = Config::from_env()?.on_warning(|warning| eprintln!("warning: {warning}"));
//! let publisher = Publisher::connect(config).await?;
//! // It sends cover traffic while the program has nothing to say.
//! while let Some(message) = messages.recv().await {
//!     let receipt = publisher.send(message).await?;
//!     tokio::spawn(async move { println!("{:?}", receipt.delivery().await.outcome) });
//! }
//! # Ok(())
//! # }
//! ```
//!
//! `docs/concepts/threat-model.md` states what a publisher can promise its users, and `docs/publishing.md` explains
//! each outcome.
//!
//! - [`Config`]: which instance to join, how to reach it, and which servers to trust.
//! - [`Publisher`]: sends messages; each has a [`Receipt`].
//! - [`Reader`]: a stream of [`Broadcast`]s, which can resume at a [`Position`]. A program that also publishes gets
//!   it from [`Publisher::connect_with_reader`].
//! - [`InclusionProof`]: proves to a third party that a message was broadcast.
//! - [`Warning`] and [`Status`]: what to show an operator.
//! - [`ConnectError`]: why a publisher or a reader could not start.
#![forbid(unsafe_code)]

mod attestation;
mod config;
mod publisher;
mod reader;
mod running;
mod warning;

pub use zipnet_core::crypto::key::NodeSecret;
pub use zipnet_core::crypto::tree::Tree;
pub use zipnet_core::machine::Outcome;
pub use zipnet_core::signatures::checkpoint::{Checkpoint, Note, Origin, Unreadable};
pub use zipnet_core::signatures::evidence::{Contradiction, NoEvidence};
pub use zipnet_core::signatures::inclusion::{InclusionProof, NoProof};
pub use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
pub use zipnet_core::types::refused::Refused;
pub use zipnet_core::wire::broadcast::{Status as Decoding, Verdict};
pub use zipnet_core::wire::message::RecordSignature;
pub use zipnet_facts::ExitCode;
pub use zipnet_link::config::{ConfigError, PeerAddress};
pub use zipnet_link::connection::frame::Refusal;
pub use zipnet_reader::{NoPosition, Position};
pub use zipnet_transport::folder::FolderError;
pub use zipnet_transport::startup::StartupError;

pub use self::config::{Config, Mistakes};
pub use self::publisher::{Delivery, Publisher, Receipt, SendError, Withdrawer};
pub use self::reader::{Broadcast, Doubt, Message, Reader};
pub use self::running::{ConnectError, Ended};
pub use self::warning::{Status, Warning};
