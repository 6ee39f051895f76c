//! `zipnet-sim` with the nodes of the previous release. `.ci/releases` builds it.
//!
//! The crates named `old_…` are those of that release. The two releases share no type, so every module here converts:
//!
//! - `world`, `runtime`: the simulated machine, as the old node expects it
//! - `process`: an old node's settings, life and queries; `commands`: the requests of today's handle
//! - `observations`: its events and its keyring's work
//! - `attestation`: its platform and verifier
//! - `history`: an old aggregator's archive
//! - `known`: what that release lacks, and its faults
#![forbid(unsafe_code)]

mod attestation;
mod commands;
mod history;
mod known;
mod observations;
mod process;
mod runtime;
mod world;

use std::process::ExitCode;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use zipnet_core::types::id::Role;
use zipnet_link::connection::transport::ALPN;
use zipnet_scenarios_format::Scenario;
use zipnet_sim_simulated::previous::{Launch, Process, Program, Release, Waiver};

/// Gives a value of this release the traits of the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Old<T>(T);

/// Converts to the other release's type of the same name, as its tools would read it.
fn by_json<T: DeserializeOwned>(value: &impl Serialize) -> T {
    let text = serde_json::to_string(value).expect("it is plain data");
    serde_json::from_str(&text)
        .unwrap_or_else(|error| panic!("the other release cannot read {text}: {error}"))
}

/// Converts to the other release's type of the same name, as its nodes would receive it.
fn by_wire<T: DeserializeOwned>(value: &impl Serialize) -> T {
    let bytes = postcard::to_vec(value).expect("it is plain data");
    let name = std::any::type_name::<T>();
    postcard::from_bytes(&bytes)
        .unwrap_or_else(|error| panic!("the releases encode {name} differently: {error}"))
}

#[derive(Debug)]
struct Previous;

impl Release for Previous {
    fn commit(&self) -> &'static str {
        env!("PREVIOUS_COMMIT")
    }

    fn lacks(&self, scenario: &Scenario, role: Role) -> Option<&'static str> {
        known::lacks(scenario, role)
    }

    fn can_link(&self) -> bool {
        old_link::connection::transport::LinkVersion::ALL.iter().any(|version| version.alpn() == ALPN)
    }

    fn unknown_variables(&self) -> &'static [&'static str] {
        known::UNKNOWN_VARIABLES
    }

    fn waivers(&self) -> &'static [Waiver] {
        known::WAIVERS
    }

    fn launch(&self, launch: Launch<'_>) -> (Arc<dyn Process>, Program) {
        process::launch(launch)
    }
}

fn main() -> ExitCode {
    zipnet_sim_cli::add_previous(&Previous);
    zipnet_sim::cli::main().into()
}
