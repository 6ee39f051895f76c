//! Reads an archive's folder offline, as `zipnet archive --verify` does.

use core::time::Duration;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use futures_util::FutureExt as _;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_properties::remembered::Remembering;
use zipnet_reader::layout::{FileSize, INDEX};
use zipnet_reader::{
    Catalog, CatchUp, Feed, FetchError, Io, Item, Limits, Positions, Settings, Store as _, Verification,
};
use zipnet_sim_world::util::count;

use crate::archive::{Archive, Folder};

/// How many logs an intact archive holds, or else its first flaw, in words that follow its name.
pub(super) fn verify(
    archive: &Archive,
    instance: &str,
    params: RoundParams,
    pins: BTreeSet<PeerId>,
) -> Result<u64, String> {
    let unreadable = |error| format!("cannot be read: {error}");
    let catalog = open(archive.clone(), instance, params).map_err(unreadable)?;
    let settings = Settings {
        instance: instance.to_owned(),
        params,
        pins,
        positions: Positions::default(),
        archives: vec!["folder".to_owned()],
        archive_wait: Duration::ZERO,
    };
    let verification = Verification::new(&catalog).map_err(unreadable)?;
    let mut read = Offline { folder: Folder { archive: archive.clone(), disk: None }, verification };
    let reader = CatchUp::new(&settings, Arc::new(Feed::new(&settings)), &mut read, Remembering);
    reader.run_offline(None).now_or_never().expect("reading a folder never waits");
    let verdict = read.verification.conclude();
    if let Some(failure) = verdict.failure() {
        return Err(format!("fails its verification: {failure}"));
    }
    // This checks the writer and not the archive: the folders of earlier releases do not state their order.
    if open(archive.without(INDEX), instance, params).map_err(unreadable)?.index() != catalog.index() {
        return Err("would get another index if that were rebuilt".to_owned());
    }
    Ok(count(verdict.logs.len()))
}

/// Whether a verification names this file as damaged.
pub(super) fn finds_damage(archive: &Archive, instance: &str, params: RoundParams, name: &str) -> bool {
    let verification = open(archive.clone(), instance, params).and_then(|it| Verification::new(&it));
    verification.map_or(true, |it| it.conclude().flaws.iter().any(|flaw| flaw.starts_with(name)))
}

fn open(archive: Archive, instance: &str, params: RoundParams) -> io::Result<Catalog> {
    Catalog::open(Box::new(Folder { archive, disk: None }), instance, params)
}

struct Offline {
    folder: Folder,
    verification: Verification,
}

impl Io for &mut Offline {
    fn now(&self) -> Time {
        Time::default()
    }

    async fn sleep(&mut self, _: Duration) {}

    async fn fetch(&mut self, _: usize, name: &str, _: Limits) -> Result<Vec<u8>, FetchError> {
        self.folder.read(name).ok().flatten().ok_or_else(|| FetchError::NotFound("no such file".to_owned()))
    }

    async fn deliver(&mut self, item: Item) {
        match item {
            Item::Record(delivered) => self.verification.record(&delivered),
            Item::Gap(gap) => {
                self.verification.doubt(format!("it has a gap at {} of log {}", gap.from, gap.log.short()));
            }
            Item::Doubt(_) | Item::Dropped(_) | Item::Notice(_) => {
                self.verification.doubt(format!("{item:?}"))
            }
            Item::NewLog { .. } => {}
        }
    }

    fn warn(&mut self, name: &'static str, text: String) {
        self.verification.warning(name, text);
    }

    fn file_size(&self) -> FileSize {
        self.folder.file_size()
    }
}
