//! `zipnet-tdx doctor`: checks that a guest or a host has what it needs to produce quotes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use zipnet_operator::error::{CliError, Context as _, Outcome};
use zipnet_process::flags::Output;
use zipnet_process::terminal;
use zipnet_tdx::measurement::ReportData;
use zipnet_transport::platform::Platform;
use zipnet_transport::platform::kernel::REPORTS;
use zipnet_transport::platform::service::{DEVICE, Service};

use super::quote_service::{self, ServiceFlag};
use super::text::line;
use crate::files;

/// How long a test quote may take.
const QUOTE_WITHIN: Duration = Duration::from_secs(30);

/// Check this machine's prerequisites for producing quotes; exit code 1 if a required one is missing.
#[derive(clap::Subcommand)]
pub(super) enum Command {
    Guest(Guest),
    Host(Host),
}

/// Check, from inside a TDX guest, the TDX device, configfs and the host's quote service, and request a test quote.
#[derive(clap::Args)]
pub(super) struct Guest {
    /// Root folder that contains dev and sys.
    #[arg(long, value_name = "FOLDER", default_value = "/")]
    root: PathBuf,
    /// The host's quote service: vsock:CID:PORT or unix:PATH.
    #[arg(long, value_name = "ADDRESS", default_value = "vsock:2:4050")]
    quote_service: Service,
    /// Save the test quote, for fetching collateral and for tcb-status.
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

/// Check on a host that KVM has TDX enabled, that the SGX devices exist, and that the quote service is listening.
#[derive(clap::Args)]
pub(super) struct Host {
    /// Root folder that contains dev and sys.
    #[arg(long, value_name = "FOLDER", default_value = "/")]
    root: PathBuf,
    #[command(flatten)]
    service: ServiceFlag,
    #[command(flatten)]
    output: Output,
}

/// The result of one check.
struct Finding {
    what: &'static str,
    /// What was found, or what is missing and its remedy.
    found: Result<String, CliError>,
    /// Whether a failure is an error, and not only a warning.
    is_needed: bool,
}

pub(super) fn run(command: &Command) -> Outcome {
    let ((findings, quote), output) = match command {
        Command::Guest(Guest { root, quote_service, save, output }) => {
            (guest(root, quote_service, save.as_ref()), output)
        }
        Command::Host(Host { root, service, output }) => {
            let candidates =
                service.quote_service.clone().map_or_else(quote_service::usual, |service| vec![service]);
            ((host(root, candidates), None), output)
        }
    };
    let is_well = findings.iter().all(|finding| finding.found.is_ok() || !finding.is_needed);
    if output.is_json() {
        let values: Vec<_> = findings
            .iter()
            .map(|Finding { what, found, is_needed }| {
                let said = found.as_ref().map_or_else(ToString::to_string, String::clone);
                json!({ "what": what, "ok": found.is_ok(), "needed": is_needed, "said": said })
            })
            .collect();
        // A guest without a disk can hand its quote out only as text.
        terminal::raw_to_stdout(&format!(
            "{}\n",
            json!({ "ok": is_well, "findings": values, "quote": quote })
        ));
    } else {
        let mut text = String::new();
        for Finding { what, found, is_needed } in &findings {
            let (word, said) = match (found, is_needed) {
                (Ok(said), _) => ("ok", said.clone()),
                (Err(said), true) => ("MISSING", said.to_string()),
                (Err(said), false) => ("warning", said.to_string()),
            };
            line(&mut text, format_args!("{word:<8} {what:<14} {said}"));
        }
        terminal::to_stdout(&text);
    }
    Ok(u8::from(!is_well))
}

/// The findings, and the test quote in hexadecimal.
fn guest(root: &Path, service: &Service, save: Option<&PathBuf>) -> (Vec<Finding>, Option<String>) {
    let device = root.join(DEVICE);
    let reports = root.join(REPORTS);
    // The report data is all zeros, so the quote vouches for no process.
    let quote = Platform::new(root.to_owned(), service.clone()).quote(&ReportData([0; 64]), QUOTE_WITHIN);
    let saved = |quote: &[u8]| match save {
        Some(path) => files::replace(path, quote).path_context("failed to write", path),
        None => Ok(()),
    };
    let digits = quote.as_ref().ok().map(|(quote, _)| hex::encode(quote));
    let findings = vec![
        Finding {
            what: "device",
            found: exists(&device, "this is not a TDX guest, or the module tdx-guest is not loaded"),
            is_needed: true,
        },
        Finding {
            what: "configfs",
            found: exists(&reports, "mount configfs, and load the modules tsm and tdx-guest"),
            is_needed: true,
        },
        Finding {
            what: "test quote",
            found: quote
                .map_err(CliError::from)
                .and_then(|(quote, way)| saved(&quote).map(|()| format!("{} bytes, {way}", quote.len()))),
            is_needed: true,
        },
        // A host may answer the kernel and not listen here; then a quote takes a second instead of milliseconds.
        Finding {
            what: "quote service",
            found: reach(vec![service.clone()], "quotes come through the kernel, which is slower"),
            is_needed: false,
        },
    ];
    (findings, digits)
}

fn host(root: &Path, services: Vec<Service>) -> Vec<Finding> {
    let parameter = root.join("sys/module/kvm_intel/parameters/tdx");
    let kernel: Result<String, CliError> = match fs::read_to_string(&parameter) {
        Ok(text) if matches!(text.trim(), "Y" | "1") => Ok("KVM can start TDX guests".to_owned()),
        Ok(_) => {
            Err("KVM cannot start TDX guests: enable TDX in the BIOS, and boot with kvm_intel.tdx=1".into())
        }
        Err(_) => {
            Err(format!("{} is missing: run a kernel that can host TDX, 6.16 or newer", parameter.display())
                .into())
        }
    };
    let enclaves = |name: &str| {
        exists(&root.join("dev").join(name), "enable SGX in the BIOS; the quoting enclaves need it")
    };
    vec![
        Finding { what: "kernel", found: kernel, is_needed: true },
        Finding { what: "enclaves", found: enclaves("sgx_enclave"), is_needed: true },
        Finding { what: "provisioning", found: enclaves("sgx_provision"), is_needed: true },
        Finding { what: "quote service", found: reach(services, "start qgsd on the host"), is_needed: true },
    ]
}

/// The path if it exists, or else a message with the remedy.
fn exists(path: &Path, remedy: &str) -> Result<String, CliError> {
    let shown = path.display();
    if path.exists() { Ok(shown.to_string()) } else { Err(format!("{shown} is missing: {remedy}").into()) }
}

/// Where the quote service listens, or else a message that ends with `advice`.
fn reach(candidates: Vec<Service>, advice: &str) -> Result<String, CliError> {
    let service = quote_service::find(candidates).advice(advice)?;
    Ok(format!("listening at {}", quote_service::address(&service)))
}
