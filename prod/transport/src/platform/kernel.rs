//! A quote from the kernel, over configfs-tsm.
//!
//! An entry is a folder below `tsm/report`: what the guest wants to have in the quote is written to `inblob`, and reading
//! `outblob` asks the platform. The base is a parameter, so that tests serve it from a folder of files.

use std::fs;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use zipnet_tdx::measurement::ReportData;
use zipnet_tdx::quote::QUOTE_BYTES_MAX;

use super::{QuoteError, checked};

/// Where entries are made, below the root.
pub const REPORTS: &str = "sys/kernel/config/tsm/report";

/// What the kernel calls TDX.
pub(super) const PROVIDER: &str = "tdx_guest";

/// How long an attribute of an entry may take to be there.
const ATTRIBUTES: Duration = Duration::from_secs(1);
const LOOK: Duration = Duration::from_millis(5);

/// No two entries of a process have one name.
static ENTRIES: AtomicU64 = AtomicU64::new(0);

/// Asks the kernel for a quote with this in it. Takes about a second: the kernel looks once a second whether the host has answered.
///
/// # Errors
/// If there is none.
pub fn take(root: &Path, report_data: &ReportData) -> Result<Vec<u8>, QuoteError> {
    let reports = root.join(REPORTS);
    if !reports.is_dir() {
        return Err(QuoteError::NoReports(reports));
    }
    let number = ENTRIES.fetch_add(1, Ordering::Relaxed);
    let entry = reports.join(format!("zipnet-{}-{number}", std::process::id()));
    let taken = fs::create_dir(&entry)
        .map_err(|reason| QuoteError::System("create a configfs entry", reason))
        .and_then(|()| ask(&entry, report_data));
    put_away(&entry);
    taken
}

fn ask(entry: &Path, report_data: &ReportData) -> Result<Vec<u8>, QuoteError> {
    let provider = attribute(entry, "provider", "read the provider")?;
    if provider != PROVIDER {
        return Err(QuoteError::Provider(provider));
    }
    fs::write(entry.join("inblob"), report_data.0)
        .map_err(|reason| QuoteError::System("request a quote", reason))?;
    let mut quote = Vec::new();
    let limit = QUOTE_BYTES_MAX as u64 + 1;
    soon(|| fs::File::open(entry.join("outblob")))
        .and_then(|file| file.take(limit).read_to_end(&mut quote))
        .map_err(|reason| QuoteError::System("read the quote", reason))?;
    let quote = checked(quote, report_data)?;
    let generation = attribute(entry, "generation", "read the generation of the entry")?;
    if generation != "1" {
        return Err(QuoteError::Generation(generation));
    }
    Ok(quote)
}

fn attribute(entry: &Path, name: &str, what: &'static str) -> Result<String, QuoteError> {
    let text =
        soon(|| fs::read_to_string(entry.join(name))).map_err(|reason| QuoteError::System(what, reason))?;
    Ok(text.trim().chars().take(40).collect())
}

/// Tries until it is there.
fn soon<T>(look: impl Fn() -> io::Result<T>) -> io::Result<T> {
    let start = Instant::now();
    loop {
        match look() {
            Err(reason) if reason.kind() == ErrorKind::NotFound && start.elapsed() < ATTRIBUTES => {
                thread::sleep(LOOK)
            }
            seen => return seen,
        }
    }
}

/// The kernel puts the attributes away with the entry. In a folder of files, they are files.
fn put_away(entry: &Path) {
    if fs::remove_dir(entry).is_err() {
        drop(fs::remove_dir_all(entry));
    }
}
