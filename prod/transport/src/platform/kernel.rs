//! Obtains a quote from the kernel through configfs-tsm.
//!
//! An entry is a folder below `tsm/report`. The report data is written to its `inblob`, and reading `outblob` requests
//! the quote. The file system root is a parameter, so that tests can use a plain folder.
//!
//! Only root can create entries. In an image, init creates [`SHARED_ENTRY`] for the unprivileged node.

use std::fs;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use zipnet_core::signatures::attestation::QUOTE_BYTES_MAX;
use zipnet_tdx::measurement::ReportData;

use super::service::DEVICE;
use super::{QuoteError, checked};

/// The folder in which entries are created, relative to the root.
pub const REPORTS: &str = "sys/kernel/config/tsm/report";

/// The entry below [`REPORTS`] that a process uses if it may not create its own. It must be able to write its `inblob`.
pub const SHARED_ENTRY: &str = "zipnet";

/// The kernel's name for the TDX quote provider.
pub(super) const PROVIDER: &str = "tdx_guest";

/// How long to wait for an entry's attribute files to appear.
const ATTRIBUTES: Duration = Duration::from_secs(1);
const LOOK: Duration = Duration::from_millis(5);

/// A counter that gives each entry of this process a unique name.
static ENTRIES: AtomicU64 = AtomicU64::new(0);

/// Held during a request to the shared entry, until the kernel answers, even if the caller has timed out.
static SHARED_IN_USE: Mutex<()> = Mutex::new(());

/// Requests a quote with this report data. It takes about a second, because the kernel polls the host once a second.
///
/// # Errors
/// If the kernel returns no quote, or not the requested one.
pub fn take(root: &Path, report_data: &ReportData) -> Result<Vec<u8>, QuoteError> {
    take_with(root, report_data, |entry| fs::create_dir(entry))
}

/// Tests replace `create`, because a folder of files does not fail as configfs does.
fn take_with(
    root: &Path,
    report_data: &ReportData,
    create: fn(&Path) -> io::Result<()>,
) -> Result<Vec<u8>, QuoteError> {
    let reports = root.join(REPORTS);
    if !reports.is_dir() {
        return Err(QuoteError::NoReports(reports));
    }
    let number = ENTRIES.fetch_add(1, Ordering::Relaxed);
    let entry = reports.join(format!("zipnet-{}-{number}", std::process::id()));
    let Err(reason) = create(&entry) else {
        let taken = ask(&entry, 0, report_data);
        put_away(&entry);
        return taken;
    };
    let (shared, is_denied) = (reports.join(SHARED_ENTRY), reason.kind() == ErrorKind::PermissionDenied);
    if is_denied && shared.is_dir() {
        return ask_shared(&shared, report_data);
    }
    // The kernel checks permissions first, so only root sees ENXIO.
    if reason.raw_os_error() == Some(libc::ENXIO) || is_denied && !root.join(DEVICE).exists() {
        return Err(QuoteError::NotTdx);
    }
    Err(QuoteError::System("create a configfs entry", reason))
}

fn ask_shared(entry: &Path, report_data: &ReportData) -> Result<Vec<u8>, QuoteError> {
    let _in_use = SHARED_IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
    ask(entry, generation(entry)?, report_data)
}

/// `before` is the generation of the entry before this request.
fn ask(entry: &Path, before: u64, report_data: &ReportData) -> Result<Vec<u8>, QuoteError> {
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
    let after = generation(entry)?;
    if after.checked_sub(before) != Some(1) {
        return Err(QuoteError::Generation(after.to_string()));
    }
    checked(quote, report_data)
}

/// The entry's generation counter, which each write increments.
fn generation(entry: &Path) -> Result<u64, QuoteError> {
    const WHAT: &str = "read the generation of the entry";
    let text = attribute(entry, "generation", WHAT)?;
    text.parse().map_err(|reason| QuoteError::System(WHAT, io::Error::new(ErrorKind::InvalidData, reason)))
}

fn attribute(entry: &Path, name: &str, what: &'static str) -> Result<String, QuoteError> {
    let text =
        soon(|| fs::read_to_string(entry.join(name))).map_err(|reason| QuoteError::System(what, reason))?;
    Ok(text.trim().chars().take(40).collect())
}

/// Retries `look` while the file does not exist yet, for up to [`ATTRIBUTES`].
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

/// Removes an entry. configfs removes its attributes with it, but in a test's plain folder they are ordinary files.
fn put_away(entry: &Path) {
    if fs::remove_dir(entry).is_err() {
        drop(fs::remove_dir_all(entry));
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use nix::sys::stat::Mode;
    use nix::unistd::mkfifo;
    use tempfile::TempDir;
    use zipnet_tdx::date::Date;
    use zipnet_tdx::measurement::Measurement;
    use zipnet_tdx::quote::Quote;
    use zipnet_tdx_mock::platform::{Build, Guest, Machine};
    use zipnet_tdx_mock::vendor::Vendor;

    use super::*;

    fn denied(_: &Path) -> io::Result<()> {
        Err(io::Error::from_raw_os_error(libc::EACCES))
    }

    fn root() -> TempDir {
        let root = TempDir::new().unwrap();
        fs::create_dir_all(root.path().join(REPORTS)).unwrap();
        root
    }

    /// A shared entry at generation 7. Its blobs are pipes, so the test decides when the kernel answers.
    struct Entry(PathBuf);

    impl Entry {
        fn new(root: &Path) -> Self {
            let entry = root.join(REPORTS).join(SHARED_ENTRY);
            fs::create_dir(&entry).unwrap();
            fs::write(entry.join("provider"), "tdx_guest\n").unwrap();
            fs::write(entry.join("generation"), "7\n").unwrap();
            for name in ["inblob", "outblob"] {
                mkfifo(&entry.join(name), Mode::S_IRWXU).unwrap();
            }
            Self(entry)
        }

        fn request(&self) -> ReportData {
            ReportData(fs::read(self.0.join("inblob")).unwrap().try_into().unwrap())
        }

        fn answer(&self, asked: &ReportData, generation: &str) {
            let machine =
                Machine::new(&Vendor::new(b"kernel", Date(1_767_225_600)), "machine", Build::default());
            let quote = machine.quote(&Guest::new(Measurement([1; 48])), asked);
            fs::write(self.0.join("generation"), generation).unwrap();
            fs::write(self.0.join("outblob"), quote).unwrap();
        }
    }

    fn start(root: &Path, byte: u8) -> thread::JoinHandle<Result<Vec<u8>, QuoteError>> {
        let root = root.to_owned();
        thread::spawn(move || take_with(&root, &ReportData([byte; 64]), denied))
    }

    #[test]
    fn the_shared_entry_takes_one_request_at_a_time() {
        let root = root();
        let entry = Entry::new(root.path());
        // As after a timeout, nothing waits for the first request.
        drop(start(root.path(), 1));
        let first = entry.request();
        assert!(SHARED_IN_USE.try_lock().is_err());
        let second = start(root.path(), 2);
        entry.answer(&first, "8\n");
        entry.answer(&entry.request(), "9\n");
        let quote = second.join().unwrap().unwrap();
        assert_eq!(Quote::read(&quote).unwrap().report_data(), ReportData([2; 64]));
        assert!(entry.0.is_dir(), "the entry is kept");
    }

    #[test]
    fn the_generation_must_grow_by_exactly_one() {
        for (generation, message) in [
            ("1", "its generation is 1,"),
            ("7", "its generation is 7,"),
            ("9", "its generation is 9,"),
            ("eight", "failed to read the generation"),
        ] {
            let root = root();
            let (entry, request) = (Entry::new(root.path()), start(root.path(), 1));
            entry.answer(&entry.request(), generation);
            let error = request.join().unwrap().unwrap_err().to_string();
            assert!(error.contains(message), "{error}");
        }
    }

    #[test]
    fn a_kernel_without_a_provider_is_not_a_tdx_guest() {
        let root = root();
        let error = |create| take_with(root.path(), &ReportData([1; 64]), create).unwrap_err().to_string();
        let not_tdx = "this is not a TDX guest: its kernel has no quote provider";
        assert_eq!(error(|_| Err(io::Error::from_raw_os_error(libc::ENXIO))), not_tdx);
        assert_eq!(error(denied), not_tdx);
        fs::create_dir(root.path().join("dev")).unwrap();
        fs::write(root.path().join(DEVICE), "").unwrap();
        assert!(error(denied).starts_with("failed to create a configfs entry: Permission denied"));
    }
}
