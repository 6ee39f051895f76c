//! The archive in an aggregator's state folder. It has the same files as any other.
//!
//! - `survey`: what its files hold
//! - `listing`: what another aggregator has beyond that
//! - `authentic`: which of those records are added
//! - `expired`: which are never added again

mod authentic;
mod expired;
mod listing;
mod survey;

use core::fmt;
use core::time::Duration;
use std::collections::BTreeSet;
use std::io;
use std::sync::Mutex;

use zipnet_core::archive::Entry;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::history::History;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_link::config::descriptor::history_text;
use zipnet_link::connection::download::{Chunk, Range};
use zipnet_link::control::{Archive, FillPlan, SweepReport, WantedFile};
use zipnet_link::host::lock;

use self::expired::Expired;
use self::listing::Listing;
use self::survey::Survey;
use crate::layout::{INDEX, history_name, is_public, parse_history_at, parse_index};
use crate::writer::expiry::expired_files;
use crate::{Catalog, Retention, Space, Store, Writer};

/// The oldest files are deleted beyond this size, whatever their age. Any member can fill every record with noise.
const BYTES_MAX: u64 = 4 << 30;
/// The history leaves this much of its volume to the node's other files, or an eighth if that is less.
const RESERVE_BYTES_MAX: u64 = 64 << 20;
/// A file that has less of its period left is not fetched. This node's copy may have expired a moment before the peer's.
const REMAINING_MIN: Duration = Duration::from_secs(60);

type Open = Box<dyn Fn() -> io::Result<Box<dyn Store>> + Send + Sync>;

/// Give it to an aggregator with [`zipnet_link::control::Controls::archive_in`].
pub struct NodeArchive {
    files: Box<dyn Store>,
    open: Open,
    instance: String,
    params: RoundParams,
    retention: Retention,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// `None` before the first write, and after one has failed: the files may then differ from what it remembers.
    writer: Option<Writer>,
    survey: Survey,
    expired: Expired,
    /// Those that no sweep has reported yet.
    warnings: BTreeSet<String>,
}

impl NodeArchive {
    /// `files` is the folder for reading, and `open` opens it for writing. `params` are those of the node.
    #[must_use]
    pub fn new(
        files: Box<dyn Store>,
        open: impl Fn() -> io::Result<Box<dyn Store>> + Send + Sync + 'static,
        (instance, params): (&str, RoundParams),
        retention: Retention,
    ) -> Self {
        let (open, instance) = (Box::new(open), instance.to_owned());
        Self { files, open, instance, params, retention, state: Mutex::default() }
    }

    fn with_writer<T>(&self, work: impl FnOnce(&mut Writer, &mut State) -> io::Result<T>) -> io::Result<T> {
        let state = &mut *lock(&self.state);
        let mut writer = match state.writer.take() {
            Some(writer) => writer,
            None => self.open_writer(state)?,
        };
        let result = work(&mut writer, state)?;
        state.writer = Some(writer);
        Ok(result)
    }

    fn open_writer(&self, state: &mut State) -> io::Result<Writer> {
        let store = (self.open)()?;
        state.expired.load(&*store)?;
        if store.read(INDEX)?.is_some_and(|index| parse_index(&index).is_err()) {
            store.remove(INDEX)?;
            state.warnings.insert("rebuilding its damaged index".to_owned());
        }

        let catalog = match Catalog::open(store, &self.instance, self.params) {
            Ok(catalog) => catalog,
            Err(error) => {
                // Its files are still served, so they must still expire.
                let store = (self.open)()?;
                let period = self.retention.age.unwrap_or(Duration::MAX);
                expired_files(&*store, period, drop)?.iter().try_for_each(|name| store.remove(name))?;
                return Err(error);
            }
        };

        let mut writer = Writer::without_index(catalog);
        self.delete_excess(&mut writer, state)?;
        writer.write_index()?;
        Ok(writer)
    }

    /// Deletes the expired files, and then the oldest ones for which there is no room.
    fn delete_excess(&self, writer: &mut Writer, state: &mut State) -> io::Result<()> {
        let before = BTreeSet::from_iter(writer.catalog().files());
        let swept = writer.sweep(self.retention, |warning| _ = state.warnings.insert(warning));
        let gone = Vec::from_iter(before.difference(&writer.catalog().files().collect()).copied());
        swept.and(state.expired.add(&gone, &*writer.catalog().store))?;

        let bytes_max = writer.catalog().bytes()?.saturating_sub(self.shortfall()).min(BYTES_MAX);
        if writer.shrink_to(bytes_max)? {
            state.warnings.insert(format!(
                "deleting the oldest records early, because they exceed {} GiB or the disk is almost full",
                BYTES_MAX >> 30
            ));
        }
        Ok(())
    }

    /// How many bytes the volume's reserve lacks.
    fn shortfall(&self) -> u64 {
        self.files.space().map_or(0, |space| reserve(space).saturating_sub(space.free))
    }

    /// Whether there is so much room that a fetched file would not be deleted again soon.
    fn has_room_to_fill(&self, catalog: &Catalog) -> io::Result<bool> {
        let has_space = self.files.space().is_none_or(|space| space.free >= 2 * reserve(space));
        Ok(has_space && catalog.bytes()? + RESERVE_BYTES_MAX <= BYTES_MAX)
    }
}

fn reserve(space: Space) -> u64 {
    RESERVE_BYTES_MAX.min(space.total / 8)
}

impl Archive for NodeArchive {
    fn last(&self) -> io::Result<Option<(LogId, Round)>> {
        self.with_writer(|writer, _| {
            Ok(writer.catalog().last_records()?.pop().map(|entry| (entry.log, entry.round)))
        })
    }

    fn last_if_complete(&self) -> io::Result<Option<(LogId, Round)>> {
        self.with_writer(|writer, _| {
            let catalog = writer.catalog();
            let Some(last) = catalog.last_records()?.pop() else { return Ok(None) };
            Ok(catalog.is_complete_before(&last)?.then_some((last.log, last.round)))
        })
    }

    fn add(&self, records: &[SignedRecord]) -> io::Result<()> {
        if self.shortfall() > 0 {
            self.with_writer(|writer, state| self.delete_excess(writer, state))?;
            if self.shortfall() > 0 {
                return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk is almost full"));
            }
        }

        self.with_writer(|writer, _| {
            for signed in records {
                writer.add(Entry::new(&signed.record, &signed.note()), &self.params)?;
            }
            writer.sync()
        })
    }

    fn sweep(&self) -> io::Result<SweepReport> {
        self.with_writer(|writer, state| {
            self.delete_excess(writer, state)?;
            state.survey.update(writer)?;

            let status = state.survey.status(writer.catalog());
            let mut listing = None;
            if status.unchecked_files == 0 {
                listing = Some(Listing::of(writer.catalog(), &state.survey)?.to_bytes());
            }
            let warnings = Vec::from_iter(std::mem::take(&mut state.warnings));
            Ok(SweepReport { status, listing, warnings })
        })
    }

    fn plan_fill(&self, listing: &[u8], live: Option<(LogId, Round)>) -> io::Result<FillPlan> {
        let listing = Listing::parse(listing);
        let age_max = self.retention.age.unwrap_or(Duration::MAX).saturating_sub(REMAINING_MIN);

        self.with_writer(|writer, state| {
            state.survey.update(writer)?;
            let mut plan = listing.beyond(writer.catalog(), &state.survey, live)?;

            plan.files.retain(|file| file.age < age_max && !state.expired.contains(file.log, file.number));
            if !self.has_room_to_fill(writer.catalog())? {
                // A history at its limit still closes its holes, at the cost of its oldest files.
                plan.files.retain(|file| {
                    writer.catalog().numbers(file.log).first().is_some_and(|first| *first < file.number)
                });
            }
            Ok(plan)
        })
    }

    fn fill(&self, wanted: &WantedFile, bytes: Vec<u8>, servers: &[PeerId]) -> io::Result<usize> {
        self.with_writer(|writer, state| {
            let entries = authentic::new_records(writer.catalog(), wanted, bytes, servers)?;
            let added = writer.merge(wanted, entries)?;
            state.survey.forget(wanted.log, wanted.number);

            self.delete_excess(writer, state)?;
            let is_kept = writer.catalog().numbers(wanted.log).contains(&wanted.number);
            Ok(if is_kept { added } else { 0 })
        })
    }

    fn add_history(&self, history: &History) -> io::Result<()> {
        self.with_writer(|writer, _| {
            let (store, name) = (&writer.catalog().store, history_name(history.operator));
            let known =
                store.read(&name)?.and_then(|bytes| parse_history_at(&name, &bytes, &self.instance).ok());
            if known.is_none_or(|known| history.supersedes(&known)) {
                store.replace(&name, history_text(history).as_bytes())?;
            }
            Ok(())
        })
    }

    fn read(&self, range: &Range) -> io::Result<Chunk> {
        if !is_public(&range.name) {
            return Ok(Chunk::NotFound);
        }
        // An empty chunk must be the last one.
        let part = self.files.read_at(&range.name, range.offset, range.len.max(1))?;
        Ok(part.map_or(Chunk::NotFound, |(bytes, is_last)| Chunk::Content { bytes: bytes.into(), is_last }))
    }
}

impl fmt::Debug for NodeArchive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeArchive").field("files", &self.files).finish_non_exhaustive()
    }
}
