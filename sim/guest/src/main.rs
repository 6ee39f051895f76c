//! A node in a simulated TDX guest, for scenarios on real processes.
//!
//! It is the production node, with the same flags and settings. Only its root of trust and the source of its quotes
//! differ. Both come from the placement file.
#![forbid(unsafe_code)]

use std::ffi::OsString;
use std::fmt::Display;
use std::fs;
use std::future::ready;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use clap::error::ErrorKind;
use clap::{Parser, Subcommand};
use zipnet_core::types::id::Role;
use zipnet_input::Replacement;
use zipnet_link::connection::attestation::{Platform, Quoting};
use zipnet_process::{flags, process};
use zipnet_tdx::date::Date;
use zipnet_tdx::measurement::{Measurement, ReportData};
use zipnet_tdx::verifier::Verifier;
use zipnet_tdx_mock::placement::{Placement, Quotes};
use zipnet_tdx_mock::platform::{Guest, Machine};
use zipnet_transport::attestation::Trust;

/// A node in a simulated TDX guest. Only for tests: it trusts a vendor that does not exist.
#[derive(Debug, Parser)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    disable_help_subcommand = true
)]
struct Arguments {
    #[command(subcommand)]
    setup: Option<Setup>,
    /// Where it runs: a file that `place` or `zipnet-sim run --live` writes.
    #[arg(required = true, env = "SIM_GUEST_PLACEMENT")]
    placement: Option<PathBuf>,
    /// What it is: server, aggregator or client.
    #[arg(required = true, env = "SIM_GUEST_ROLE", value_parser = role)]
    role: Option<Role>,
    /// What the binary of this role is told.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Commands that write the files that a node needs.
#[derive(Debug, Subcommand)]
enum Setup {
    /// Write a placement file.
    Place {
        /// The file to write.
        placement: PathBuf,
        /// The MR_TD in the guest's quotes: 96 hexadecimal digits.
        #[arg(long, value_name = "HEX")]
        mr_td: Measurement,
        /// The name of the machine, from which its keys and PPID are derived.
        #[arg(long, value_name = "NAME")]
        machine: String,
        /// Any text. Nodes trust the machines of their own vendor only.
        #[arg(long, value_name = "SEED")]
        vendor: String,
    },
    /// Write the current collateral of a placement's vendor.
    Collateral {
        /// A placement file.
        placement: PathBuf,
        /// The file to write. It is replaced atomically.
        file: PathBuf,
    },
}

fn role(text: &str) -> Result<Role, String> {
    let known = Role::ALL.into_iter().find(|role| role.name() == text);
    known.ok_or_else(|| "expected server, aggregator or client".to_owned())
}

fn main() -> ExitCode {
    let done = match Arguments::parse() {
        Arguments { setup: Some(setup), .. } => set_up(setup).map(|()| ExitCode::SUCCESS),
        Arguments { placement: Some(path), role: Some(role), arguments, .. } => run(path, role, arguments),
        Arguments { .. } => unreachable!("both arguments are required without a subcommand"),
    };
    done.unwrap_or_else(|reason| clap::Error::raw(ErrorKind::Io, format!("failed to {reason}\n")).exit())
}

fn set_up(setup: Setup) -> Result<(), String> {
    match setup {
        Setup::Place { placement: path, mr_td, machine, vendor } => {
            let placement = Placement::new(vendor.as_bytes(), &machine, mr_td);
            let text = serde_json::to_string(&placement)
                .map_err(|reason| format!("encode a placement: {reason}"))?;
            replace(&path, text.as_bytes())
        }
        Setup::Collateral { placement, file } => {
            let now = Date(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
            replace(&file, read(&placement)?.collateral(now).as_bytes())
        }
    }
}

fn run(path: PathBuf, role: Role, arguments: Vec<OsString>) -> Result<ExitCode, String> {
    let placement = read(&path)?;
    let verifier = Verifier::new(placement.vendor().root());
    let (machine, guest) = (placement.machine(), placement.guest());
    let platform: Arc<dyn Platform> = Arc::new(Simulated { path, machine, guest });
    let binary = [flags::binary(role).into()].into_iter().chain(arguments);
    let matches = flags::command(role).get_matches_from(binary);
    Ok(process::act(role, &matches, &Trust { verifier, platform: Some(platform) }).into())
}

fn read(path: &Path) -> Result<Placement, String> {
    let failed = |reason: &dyn Display| format!("read {}: {reason}", path.display());
    let text = fs::read_to_string(path).map_err(|reason| failed(&reason))?;
    serde_json::from_str(&text).map_err(|reason| failed(&reason))
}

/// Replaces a file atomically, because other processes may read or write it at the same time.
fn replace(path: &Path, bytes: &[u8]) -> Result<(), String> {
    Replacement::of(path).write(bytes).map_err(|reason| format!("write {}: {reason}", path.display()))
}

/// The platform of this process. The guest and the machine are fixed at startup, but whether quotes succeed may change.
#[derive(Debug)]
struct Simulated {
    path: PathBuf,
    machine: Machine,
    guest: Guest,
}

impl Simulated {
    fn take(&self, report_data: [u8; 64]) -> Result<Vec<u8>, String> {
        let placement = read(&self.path)?;
        match placement.quotes {
            Quotes::Missing => Err("the quote service of the host does not answer".to_owned()),
            Quotes::Stolen => {
                let file = placement.quote_file().ok_or("the placement names no file with a quote")?;
                fs::read(file).map_err(|reason| reason.to_string())
            }
            Quotes::Made => {
                let quote = self.machine.quote(&self.guest, &ReportData(report_data));
                if let Some(file) = placement.quote_file() {
                    replace(file, &quote)?;
                }
                Ok(quote)
            }
        }
    }
}

impl Platform for Simulated {
    fn quote(&self, report_data: [u8; 64]) -> Quoting {
        Box::pin(ready(self.take(report_data).map_err(|reason| format!("get a quote: {reason}"))))
    }
}
