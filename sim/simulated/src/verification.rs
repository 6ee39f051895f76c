//! Reads an archive's folder offline, as `zipnet archive --verify` does.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::FutureExt as _;
use zipnet_core::archive::Link;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::Pins;
use zipnet_core::types::id::{LogId, PeerId};
use zipnet_core::types::time::Time;
use zipnet_properties::remembered::Remembering;
use zipnet_reader::layout::INDEX;
use zipnet_reader::{Catalog, CatchUp, Feed, FetchError, Io, Item, Limits, Positions, Settings, Store as _};

use crate::archive::{Archive, Folder};

/// How many logs an intact archive holds, or else its first flaw, in words that follow its name.
pub(super) fn verify(
    archive: &Archive,
    instance: &str,
    params: RoundParams,
    pins: BTreeSet<PeerId>,
) -> Result<u64, String> {
    let folder = || Folder { archive: archive.clone(), disk: None };
    let unreadable = |error| format!("cannot be read: {error}");
    let catalog = Catalog::open(Box::new(folder()), instance, params).map_err(unreadable)?;
    if let Some(log) = catalog.unlisted().first() {
        return Err(format!("does not list log {}", log.short()));
    }
    let copy = Box::new(Folder { archive: archive.without(INDEX), disk: None });
    if Catalog::open(copy, instance, params).map_err(unreadable)?.index() != catalog.index() {
        return Err("would get another index if that were rebuilt".to_owned());
    }
    let anchors = Pins { servers: pins.iter().copied().collect(), ..Pins::default() };
    let settings = Settings {
        instance: instance.to_owned(),
        params,
        pins,
        positions: Positions::default(),
        archives: vec!["folder".to_owned()],
        archive_wait: Duration::ZERO,
    };
    let mut read = Offline { folder: folder(), ends: Vec::new(), flaw: None };
    let reader = CatchUp::new(&settings, Arc::new(Feed::new(&settings)), &mut read, Remembering);
    reader.run_offline(None).now_or_never().expect("reading a folder never waits");
    if let Some(flaw) = read.flaw {
        return Err(flaw);
    }
    // The command cannot notice that its reader has stopped early, so the files are compared with the stream.
    let mut logs = 0;
    for (log, files) in catalog.index().logs {
        let Some(files) = files else { continue };
        let (file, _) = catalog.read(log, *files.end()).map_err(unreadable)?;
        let newest = file.newest_confirmed(&anchors, &params, &Remembering);
        if newest.is_some_and(|newest| !read.ends.contains(&(log, newest))) {
            return Err(format!("was not read to the end of log {}", log.short()));
        }
        logs += 1;
    }
    Ok(logs)
}

struct Offline {
    folder: Folder,
    /// The last confirmed record that was delivered of each log.
    ends: Vec<(LogId, Link)>,
    flaw: Option<String>,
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
            Item::Record(delivered) if delivered.confirmed => {
                let (log, round, digest) = delivered.position().parts();
                self.ends.pop_if(|(last, _)| *last == log);
                self.ends.push((log, Link { round, digest }));
            }
            Item::Gap(gap) => {
                self.flaw
                    .get_or_insert_with(|| format!("has a gap at {} of log {}", gap.from, gap.log.short()));
            }
            Item::Record(_) | Item::NewLog { .. } | Item::Doubt(_) | Item::Dropped(_) => {}
        }
    }

    fn warn(&mut self, name: &'static str, text: String) {
        if name == "archive" {
            self.flaw.get_or_insert_with(|| format!("is damaged ({text})"));
        }
    }
}
