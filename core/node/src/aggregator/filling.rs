//! Decides when an aggregator asks the other aggregators for records that its history lacks.
//!
//! A *pass* downloads one peer's listing, and then each file that the archive wants of it. One pass runs at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::connection::download::{CHUNK_BYTES_MAX, Chunk, LISTING, Range};
use zipnet_link::control::WantedFile;

use super::listing::LISTING_AGE_MAX;

/// The pause between two passes with one peer. It doubles while they find nothing.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(10 * 60);
/// The interval of attempts with a peer that has no link or no listing. It may be another aggregator's relay, which refuses
/// every link, or run a release without listings.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// A pass that adds nothing for this long is given up, so that a slow peer cannot keep the others from their turn.
const FRUITLESS_MAX: Duration = Duration::from_secs(10 * 60);
/// For how long after the last sign of progress readers are told to come back.
const READERS_WAIT: Duration = Duration::from_secs(30);
/// Enough for 50,000 files.
const LISTING_BYTES_MAX: u64 = 4 << 20;

#[derive(Debug)]
pub(super) struct Filling {
    peers: BTreeMap<PeerId, Schedule>,
    pass: Option<Pass>,
    /// When the process started, lost records or last added some. A peer's mere claims do not move it.
    progress_at: Time,
}

#[derive(Debug)]
struct Schedule {
    known_since: Time,
    due: Time,
    pause: Duration,
}

#[derive(Debug)]
struct Pass {
    peer: PeerId,
    started: Time,
    /// The files to fetch, of which the last one is under way. Empty while the listing is.
    files: Vec<WantedFile>,
    downloaded: Vec<u8>,
}

/// What the driver has to do next. It reports the result to the method that is named.
#[derive(Debug)]
pub(super) enum FillStep {
    /// [`Filling::received`]
    Download(PeerId, Range),
    /// [`Filling::planned`]
    Plan { listing: Vec<u8> },
    /// [`Filling::stored`]
    Store(WantedFile, Vec<u8>),
}

impl Filling {
    pub(super) const fn new(now: Time) -> Self {
        Self { peers: BTreeMap::new(), pass: None, progress_at: now }
    }

    pub(super) fn set_peers(&mut self, now: Time, peers: &BTreeSet<PeerId>) {
        self.peers.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            self.peers.entry(*peer).or_insert(Schedule { known_since: now, due: now, pause: PAUSE_MIN });
        }
    }

    /// True for one second in each [`RETRY_INTERVAL`].
    pub(super) fn dials(&self, peer: &PeerId, now: Time) -> bool {
        let Some(schedule) = self.peers.get(peer) else { return false };
        now.since(schedule.known_since).as_secs().is_multiple_of(RETRY_INTERVAL.as_secs())
    }

    /// Either side of a new link may have been away.
    pub(super) fn linked(&mut self, peer: PeerId, now: Time) {
        self.peers.entry(peer).and_modify(|schedule| schedule.hurry(now));
    }

    /// Asks every peer soon, because the archive has lost or missed records.
    pub(super) fn hurry(&mut self, now: Time) {
        self.progress_at = now;
        self.peers.values_mut().for_each(|schedule| schedule.hurry(now));
    }

    /// Whether records are arriving that a reader would otherwise give up.
    pub(super) fn keeps_readers_waiting(&self, now: Time) -> bool {
        let is_fetching = self.pass.as_ref().is_some_and(|pass| !pass.files.is_empty());
        is_fetching && now.since(self.progress_at) < READERS_WAIT
    }

    /// Begins a pass, if one is due.
    pub(super) fn begin(&mut self, now: Time, is_linked: impl Fn(&PeerId) -> bool) -> Option<FillStep> {
        if self.pass.is_some() {
            return None;
        }
        let due = self.peers.iter_mut().filter(|(peer, schedule)| schedule.due <= now && is_linked(peer));
        let (peer, schedule) = due.min_by_key(|(_, schedule)| schedule.due)?;

        schedule.due = now.after(schedule.pause);
        schedule.pause = (schedule.pause * 2).min(PAUSE_MAX);
        let pass = Pass { peer: *peer, started: now, files: Vec::new(), downloaded: Vec::new() };
        Some(self.pass.insert(pass).next_chunk())
    }

    pub(super) fn received(&mut self, now: Time, chunk: Chunk) -> Option<FillStep> {
        let pass = self.pass.as_mut()?;
        let Chunk::Content { bytes, is_last } = chunk else {
            self.fail(now);
            return None;
        };
        pass.downloaded.extend_from_slice(&bytes);

        let bytes_max = pass.files.last().map_or(LISTING_BYTES_MAX, |file| file.bytes_max);
        let is_fruitless = now.since(pass.started.max(self.progress_at)) > FRUITLESS_MAX;
        if pass.downloaded.len() as u64 > bytes_max || is_fruitless {
            self.pass = None;
            return None;
        }
        if !is_last {
            return Some(pass.next_chunk());
        }

        let downloaded = std::mem::take(&mut pass.downloaded);
        let Some(mut file) = pass.files.last().cloned() else {
            return Some(FillStep::Plan { listing: downloaded });
        };
        // The peer has measured the age at its last sweep before the pass.
        file.age = file.age.saturating_add(LISTING_AGE_MAX + now.since(pass.started));
        Some(FillStep::Store(file, downloaded))
    }

    pub(super) fn planned(&mut self, files: Vec<WantedFile>) -> Option<FillStep> {
        self.pass.as_mut()?.files = files;
        self.next_file()
    }

    /// The file has added this many records.
    pub(super) fn stored(&mut self, now: Time, added: usize) -> Option<FillStep> {
        if added > 0 {
            // They may be what verifies another peer's records.
            self.hurry(now);
        }
        self.pass.as_mut()?.files.pop();
        self.next_file()
    }

    /// Ends the pass after a failure that may not last.
    pub(super) fn fail(&mut self, now: Time) {
        if let Some(schedule) = self.pass.take().and_then(|pass| self.peers.get_mut(&pass.peer)) {
            schedule.due = schedule.due.min(now.after(RETRY_INTERVAL));
        }
    }

    fn next_file(&mut self) -> Option<FillStep> {
        self.pass.take_if(|pass| pass.files.is_empty());
        self.pass.as_ref().map(Pass::next_chunk)
    }
}

impl Schedule {
    fn hurry(&mut self, now: Time) {
        self.due = self.due.min(now);
        self.pause = PAUSE_MIN;
    }
}

impl Pass {
    fn next_chunk(&self) -> FillStep {
        let name = self.files.last().map_or(LISTING, |file| &file.name).to_owned();
        FillStep::Download(
            self.peer,
            Range { name, offset: self.downloaded.len() as u64, len: CHUNK_BYTES_MAX },
        )
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::layout::params::RoundParams;
    use zipnet_core::types::id::LogId;

    use super::*;
    use crate::sample::peer;

    #[test]
    fn passes_that_find_nothing_become_rare() {
        let mut filling = with_peers(&[1]);
        let mut passes = Vec::new();
        for second in 0..100 {
            if filling.begin(at(second * 1_000), |_| true).is_some() {
                passes.push(second);
                assert!(filling.planned(Vec::new()).is_none());
            }
        }
        assert_eq!(passes, [0, 2, 6, 14, 30, 62]);

        filling.hurry(at(100_000));
        assert!(filling.begin(at(100_000), |_| true).is_some());
    }

    #[test]
    fn an_endless_or_slow_answer_gives_the_next_peer_its_turn() {
        for (chunk_bytes, chunk_ms, chunks_max) in [(CHUNK_BYTES_MAX as usize, 1, 33), (1, 20_000, 31)] {
            let mut filling = with_peers(&[1, 2]);
            filling.begin(at(0), |_| true).unwrap();

            let chunk = Chunk::Content { bytes: vec![0; chunk_bytes].into(), is_last: false };
            let last = (1..100).find(|count| filling.received(at(count * chunk_ms), chunk.clone()).is_none());
            assert_eq!(last, Some(chunks_max));

            let next = filling.begin(at(chunks_max * chunk_ms), |_| true);
            assert!(matches!(next, Some(FillStep::Download(from, _)) if from == peer(2)), "{next:?}");
        }
    }

    #[test]
    fn a_peer_that_is_no_longer_listed_is_not_asked_again() {
        let mut filling = with_peers(&[1]);
        filling.begin(at(0), |_| true).unwrap();
        filling.set_peers(at(0), &BTreeSet::new());
        filling.fail(at(0));

        assert!(filling.begin(at(60_000), |_| true).is_none());
    }

    #[test]
    fn readers_wait_only_for_files_and_only_for_a_while() {
        let mut filling = with_peers(&[1]);
        filling.begin(at(0), |_| true).unwrap();
        assert!(!filling.keeps_readers_waiting(at(0)));

        let file = WantedFile {
            name: String::new(),
            bytes_max: 1,
            log: LogId([1; 32]),
            number: 0,
            params: RoundParams::DEFAULT,
            next_log: None,
            age: Duration::ZERO,
        };
        filling.planned(vec![file]).unwrap();
        assert_eq!([29_999, 30_000].map(|millis| filling.keeps_readers_waiting(at(millis))), [true, false]);
    }

    fn at(millis: u64) -> Time {
        Time::default().after(Duration::from_millis(millis))
    }

    fn with_peers(numbers: &[u8]) -> Filling {
        let mut filling = Filling::new(at(0));
        filling.set_peers(at(0), &numbers.iter().copied().map(peer).collect());
        filling
    }
}
