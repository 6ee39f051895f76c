//! What the link layer needs from a real process, on tokio. It has no database, so it is all that a client or a reader
//! needs. `zipnet-world` adds the storage of servers and aggregators.
//!
//! - [`network`]: authenticated connections over QUIC.
//! - [`runtime`], [`clock`], [`system`]: tasks, clocks and randomness; [`activity`]: the hook for counting work.
//! - [`folder`]: the state folder's lock and small files; [`addresses`]: the port and the peers that it remembers.
//! - [`file_lock`]: keeps two processes from writing the same files.
//! - [`environment`], [`settings`], [`derivation`], [`attestation`]: settings, secrets and the attestation policy.
//! - [`platform`]: quotes of the TDX guest that this process runs in.
//! - [`archive`]: writes and fetches archives; [`http`]: the HTTP client.
//! - [`proxy`]: chooses and stores the proxy of clients and readers.
//! - [`startup`]: what any node does before it runs; [`client`]: runs a client or a reader.
//! - [`presence`]: the precautions of a client that joins or leaves.

pub mod activity;
pub mod addresses;
pub mod archive;
pub mod attestation;
pub mod client;
pub mod clock;
pub mod derivation;
pub mod environment;
pub mod file_lock;
pub mod folder;
pub mod http;
pub mod network;
pub mod platform;
pub mod presence;
pub mod proxy;
pub mod runtime;
pub mod settings;
pub mod shared_reading;
pub mod socket;
pub mod startup;
pub mod system;
