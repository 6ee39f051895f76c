//! A stand-in for the configfs interface through which a guest's kernel issues quotes.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use tempfile::TempDir;
use zipnet_tdx::measurement::ReportData;
use zipnet_transport::platform::kernel::REPORTS;

use super::disk::lock;

/// A folder that imitates configfs: a thread fills each new entry with its attributes shortly after it is created.
///
/// A node waits only a second for an attribute to appear, but for as long as a read of it blocks. So `outblob` is a
/// pipe, and other threads make the quotes.
pub(crate) struct Kernel {
    pub(crate) root: TempDir,
    over: Arc<AtomicBool>,
    serving: Option<thread::JoinHandle<()>>,
}

impl Kernel {
    /// `serve` makes the quote for the requested report data.
    pub(crate) fn start(
        provider: &'static str,
        generation: &'static str,
        serve: impl Fn(&ReportData) -> Vec<u8> + Send + 'static,
    ) -> Self {
        let root = TempDir::new().unwrap();
        let reports = root.path().join(REPORTS);
        fs::create_dir_all(&reports).unwrap();
        let over = Arc::new(AtomicBool::new(false));
        let until = Arc::clone(&over);
        let serve = Arc::new(Mutex::new(serve));
        let serving = thread::spawn(move || {
            // Each entry is handled once, so that a removed entry is not created again.
            let (mut met, mut answered) = (BTreeSet::new(), BTreeSet::new());
            while !until.load(Ordering::Relaxed) {
                for entry in fs::read_dir(&reports).unwrap() {
                    let entry = entry.unwrap().path();
                    if met.insert(entry.clone()) {
                        // The entry may be removed meanwhile.
                        drop(fill(&entry, provider, generation));
                    }
                    let asked = fs::read(entry.join("inblob")).ok().and_then(|asked| asked.try_into().ok());
                    if let Some(asked) = asked
                        && answered.insert(entry.clone())
                    {
                        let serve = Arc::clone(&serve);
                        // It is not joined, because the write blocks for good if the node has been killed.
                        thread::spawn(move || {
                            let quote = lock(&serve)(&ReportData(asked));
                            drop(fs::write(entry.join("outblob"), quote));
                        });
                    }
                }
                thread::sleep(Duration::from_millis(20));
            }
        });
        Self { root, over, serving: Some(serving) }
    }

    /// The entries that have not been removed.
    pub(crate) fn entries(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.root.path().join(REPORTS)).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }
}

impl Drop for Kernel {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        drop(self.serving.take().map(thread::JoinHandle::join));
    }
}

fn fill(entry: &Path, provider: &str, generation: &str) -> std::io::Result<()> {
    mkfifo(&entry.join("outblob"), Mode::S_IRWXU)?;
    fs::write(entry.join("generation"), format!("{generation}\n"))?;
    // A node reads this one first, and a real kernel never shows it empty.
    fs::write(entry.join("new"), format!("{provider}\n"))?;
    fs::rename(entry.join("new"), entry.join("provider"))
}
