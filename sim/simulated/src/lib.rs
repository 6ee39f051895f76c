//! The machines of a simulation, handled as an operator handles them.
//!
//! Processes are started with the documented variables, stopped with signals, and end with exit codes. Their events go
//! to a `Collector`, which checks them immediately.
//!
//! - `run`: one run of a scenario; `site`: what the engine does to the machines
//! - `machines`: their state; `start`: a new process and its settings
//! - `shells`: the machines' files, and the operators' commands
//! - [`previous`], `releases`: nodes of the previous release
//! - `collector`: the nodes' events
//! - `activity`: what the nodes of each role do, for baselines
//! - `monitoring`: the operators' periodic queries
//! - `ledger`: the verdicts of coded rounds, and the fate of messages
//! - `platforms`: attestation evidence and its verification
//! - `paths`: network partitions and degraded paths
//! - `node_faults`: faults that degrade a running node
//! - `late_signatures`: a server whose signatures of records are delayed
//! - `impostor`: what can be guessed without the memory of a client
//! - `inspector`, `remains`: what a server acknowledges as durable, and what is on its disk
//! - `traffic`: the messages that nodes send, and control frames in runs with forgeries
//! - `key_scan`: round keys that can be recovered from a disk
//! - `submissions`: the messages of workloads
//! - `answers`: what clients tell the steps that publish, which a silent run replays
//! - `expanding`: shortened messages, for adversaries
//! - `readers`, `archive`: the applications of readers, and an archive's folder and web server
//! - `migration`: a start from state format 1
//! - `checkpoints`: what members send to the witnesses of their audit logs
#![forbid(unsafe_code)]

mod activity;
mod answers;
mod archive;
mod checkpoints;
mod collector;
mod descriptions;
mod expanding;
mod history;
mod impostor;
mod inspector;
mod key_scan;
mod late_signatures;
mod ledger;
mod machines;
mod migration;
mod monitoring;
mod node_faults;
mod paths;
mod platforms;
pub mod previous;
mod readers;
mod releases;
mod remains;
mod run;
mod shells;
mod site;
mod start;
mod submissions;
mod traffic;
mod unprompted;
mod verification;

pub use run::{Options, Speech, resolve, run};
