//! A stand-in for the configfs interface through which a guest's kernel issues quotes.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use tempfile::TempDir;
use zipnet_prod::tdx::platform::kernel::REPORTS;
use zipnet_tdx::measurement::ReportData;

/// A folder that imitates configfs: a thread fills each new entry with its attributes shortly after it is created.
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
        let serving = thread::spawn(move || {
            // Each entry is handled once, so that a removed entry is not created again.
            let (mut met, mut answered) = (BTreeSet::new(), BTreeSet::new());
            while !until.load(Ordering::Relaxed) {
                for entry in fs::read_dir(&reports).unwrap() {
                    let entry = entry.unwrap().path();
                    if met.insert(entry.clone()) {
                        // A real kernel never shows an empty one.
                        fs::write(entry.join("new"), format!("{provider}\n")).unwrap();
                        fs::rename(entry.join("new"), entry.join("provider")).unwrap();
                    }
                    let asked = fs::read(entry.join("inblob")).ok().and_then(|asked| asked.try_into().ok());
                    if let Some(asked) = asked
                        && answered.insert(entry.clone())
                    {
                        // The entry may be removed meanwhile.
                        drop(answer(&entry, generation, &serve(&ReportData(asked))));
                    }
                }
                thread::sleep(Duration::from_millis(2));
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

fn answer(entry: &Path, generation: &str, quote: &[u8]) -> std::io::Result<()> {
    fs::write(entry.join("generation"), format!("{generation}\n"))?;
    fs::write(entry.join("outblob.new"), quote)?;
    fs::rename(entry.join("outblob.new"), entry.join("outblob"))
}
