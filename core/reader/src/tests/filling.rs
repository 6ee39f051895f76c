//! Histories that expire, run out of space, and fill each other's gaps.

use zipnet_link::connection::download::{Chunk, Range};
use zipnet_link::control::Archive as _;
use zipnet_link::status::HistoryStatus;

use super::*;
use crate::layout::{FileSize, INDEX, SEALED, damaged_name, file_name};

mod disks;
mod peers;

const DAY: Duration = Duration::from_secs(86_400);
const PERIOD_DAYS: u32 = 7;
const LOG: LogId = LogId([1; 32]);

#[test]
fn filling_neither_extends_a_life_nor_fetches_twice() {
    let calendar = Calendar::default();
    let mut nodes = [Node::new(&calendar), Node::new(&calendar)];
    let records = pinned(1, 1..=u64::from(3 * PERIOD_DAYS) * 4);

    // Each day has one file. The nodes take turns, and see each other only on every third day.
    for (day, records) in (1_u64..).zip(records.chunks(4)) {
        calendar.pass(DAY);
        let active = usize::from((day - 1) / 3 % 2 == 1);
        nodes[active].add(records);
        if day % 3 != 0 {
            continue;
        }

        nodes.iter_mut().for_each(Node::restart);
        assert_eq!(nodes[1 - active].fill_from(&nodes[active]), 3, "day {day}");
        assert_eq!(nodes[active].fill_from(&nodes[1 - active]), 0, "day {day}");

        let oldest_day = day.saturating_sub(PERIOD_DAYS.into()) + 1;
        for node in &nodes {
            assert_eq!(node.ranges(), [[4 * oldest_day - 3, 4 * day]], "day {day}");
            assert_eq!(node.status().holes, []);
        }
    }
}

#[test]
fn holes_and_damage_are_shown_until_they_are_filled() {
    let calendar = Calendar::default();
    let [mut own, peer] = [Node::new(&calendar), Node::new(&calendar)];
    let records = history(1, (1..=17).map(|round| (round, if round < 12 { RETIRED } else { PINNED })));
    peer.add(&records);
    own.add(&records[..5]);
    own.add(&records[9..]);
    own.disk.replace(&file_name(LOG, 3, SEALED), &[0; 100]).unwrap();
    own.disk.replace(INDEX, &[0; 100]).unwrap();
    own.restart();

    let status = own.status();
    assert_eq!(Vec::from_iter(status.holes.iter().map(|hole| [hole.first, hole.last])), [[6, 9], [13, 16]]);
    assert_eq!(status.damaged_files.len(), 1);

    // The damage is shown until the operator has deleted the copy.
    own.fill_from(&peer);
    assert_eq!(own.status().damaged_files.len(), 1);
    own.disk.remove(&damaged_name(LOG, 3, 0)).unwrap();
    own.restart();
    assert_eq!(own.status(), peer.status());
}

#[test]
fn a_new_standby_gets_earlier_logs_in_order() {
    let calendar = Calendar::default();
    let [own, peer] = [Node::new(&calendar), Node::new(&calendar)];
    let live = pinned(2, 1..=6);
    peer.add(&[pinned(3, 1..=5), pinned(1, 1..=2), live.clone()].concat());
    own.add(&live[5..]);

    own.fill_from(&peer);
    assert_eq!(own.status(), peer.status());
}

#[test]
fn records_of_other_servers_are_not_added() {
    let calendar = Calendar::default();
    let [own, forger] = [Node::new(&calendar), Node::new(&calendar)];
    own.add(&pinned(1, 1..=6)[5..]);
    forger.add(&history(1, (1..=9).map(|round| (round, RETIRED))));

    assert!(own.fill_from(&forger) > 0);
    assert_eq!(own.ranges(), [[6, 6]]);
    assert!(own.archive.plan_fill(b"{", None).unwrap().files.is_empty());
}

#[test]
fn a_peers_dates_cannot_prolong_or_shorten_what_is_stored() {
    let records = pinned(1, 1..=7);
    for (own_days, peer_days) in [(6, 0), (0, 6)] {
        let [own, peer] = [Node::new(&Calendar::default()), Node::new(&Calendar::default())];
        own.add(&records[5..]);
        own.disk.calendar.pass(own_days * DAY);
        peer.add(&records);
        peer.disk.calendar.pass(peer_days * DAY);

        own.fill_from(&peer);
        assert_eq!(own.ranges(), [[1, 7]]);
        own.disk.calendar.pass(DAY);
        assert_eq!(own.ranges(), if own_days == 0 { vec![[5, 7]] } else { Vec::new() });
        assert_eq!(own.fill_from(&peer), 0);
    }
}

#[test]
fn every_file_expires_without_a_record_or_free_space() {
    let calendar = Calendar::default();
    let mut node = Node::new(&calendar);
    node.add(&pinned(1, 1..=9));
    node.disk.replace(&file_name(LOG, 0, "damaged"), b"a message").unwrap();
    node.disk.leave_free(0);
    node.restart();

    calendar.pass(30 * DAY);
    let report = node.archive.sweep().unwrap();
    assert_eq!(node.disk.list(&LOG.to_string()).unwrap(), ["order", "parameters"]);
    assert!(report.warnings[0].contains("30 days old"), "{report:?}");
}

#[test]
fn a_date_in_the_future_expires_after_one_period() {
    let calendar = Calendar::default();
    let node = Node::new(&calendar);
    calendar.pass(365 * DAY);
    node.add(&pinned(1, 1..=2));
    *lock(&calendar.0) -= 365 * DAY;

    assert_eq!(node.ranges(), [[1, 2]]);
    calendar.pass(PERIOD_DAYS * DAY);
    assert!(node.ranges().is_empty());
}

#[test]
fn a_history_leaves_a_reserve_and_recovers_its_records() {
    let calendar = Calendar::default();
    let [own, peer] = [Node::new(&calendar), Node::new(&calendar)];
    let records = pinned(1, 1..=30);
    peer.add(&records);
    own.add(&records[..15]);
    own.disk.leave_free(0);

    records[15..].chunks(1).for_each(|record| own.add(record));
    assert!(matches!(own.ranges()[..], [[16..30, 30]]));
    let space = own.disk.space().unwrap();
    assert!(space.free >= space.total / 8, "{space:?}");

    own.disk.leave_free(1 << 30);
    own.fill_from(&peer);
    assert_eq!(own.ranges(), [[1, 30]]);
}

fn signed(records: &[Delivered]) -> Vec<SignedRecord> {
    records.iter().map(|it| Entry::new(&it.record, &it.note).open(&params(), &Strict).unwrap()).collect()
}

struct Node {
    disk: Disk,
    archive: NodeArchive,
}

impl Node {
    fn new(calendar: &Calendar) -> Self {
        let disk = Disk { calendar: calendar.clone(), ..Disk::default() };
        disk.leave_free(1 << 30);
        Self::start(disk)
    }

    fn start(disk: Disk) -> Self {
        let folder = disk.clone();
        let open = move || Ok(Box::new(folder.clone()) as Box<dyn Store>);
        let retention = Retention { age: Some(PERIOD_DAYS * DAY), rounds: None };
        Self {
            archive: NodeArchive::new(Box::new(disk.clone()), open, (INSTANCE, params()), retention),
            disk,
        }
    }

    fn restart(&mut self) {
        *self = Self::start(self.disk.clone());
    }

    fn add(&self, records: &[Delivered]) {
        self.archive.add(&signed(records)).unwrap();
    }

    fn listing(&self) -> String {
        String::from_utf8(self.archive.sweep().unwrap().listing.unwrap()).unwrap()
    }

    /// Runs one pass, and returns the number of downloaded files.
    fn fill_from(&self, peer: &Self) -> usize {
        let plan = self.archive.plan_fill(peer.listing().as_bytes(), None).unwrap();
        for file in plan.files.iter().rev() {
            let range = Range { name: file.name.clone(), offset: 0, len: u32::MAX };
            let Chunk::Content { bytes, .. } = peer.archive.read(&range).unwrap() else { panic!("{file:?}") };
            self.archive.fill(file, bytes.to_vec(), &[key(PINNED).peer()]).unwrap();
        }
        plan.files.len()
    }

    fn status(&self) -> HistoryStatus {
        self.archive.sweep().unwrap().status
    }

    fn ranges(&self) -> Vec<[u64; 2]> {
        self.status().ranges.iter().map(|range| [range.first, range.last]).collect()
    }
}

#[derive(Clone, Debug, Default)]
struct Calendar(Arc<Mutex<Duration>>);

impl Calendar {
    fn now(&self) -> Duration {
        *lock(&self.0) + 1_000 * DAY
    }

    fn pass(&self, time: Duration) {
        *lock(&self.0) += time;
    }
}

/// A folder with dates, a capacity, and four rounds in a file.
#[derive(Clone, Debug, Default)]
struct Disk {
    memory: Memory,
    calendar: Calendar,
    dates: Arc<Mutex<BTreeMap<String, Duration>>>,
    capacity: Arc<Mutex<u64>>,
}

impl Disk {
    fn used(&self) -> u64 {
        self.memory.files().values().map(|file| file.len() as u64).sum()
    }

    fn leave_free(&self, bytes: u64) {
        *lock(&self.capacity) = self.used() + bytes;
    }

    fn begin_write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        if self.used() + bytes.len() as u64 > *lock(&self.capacity) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.set_age(name, Duration::ZERO)
    }
}

impl Store for Disk {
    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.memory.list(folder)
    }

    fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.memory.read(name)
    }

    fn age(&self, name: &str) -> Option<Duration> {
        self.calendar.now().checked_sub(*lock(&self.dates).get(name)?)
    }

    fn set_age(&self, name: &str, age: Duration) -> io::Result<()> {
        lock(&self.dates).insert(name.to_owned(), self.calendar.now() - age);
        Ok(())
    }

    fn space(&self) -> Option<Space> {
        let total = *lock(&self.capacity);
        Some(Space { free: total - self.used(), total })
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.begin_write(name, bytes)?;
        self.memory.replace(name, bytes)
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.begin_write(name, bytes)?;
        self.memory.append(name, bytes)
    }

    fn sync(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut dates = lock(&self.dates);
        let date = dates.remove(from).ok_or(io::ErrorKind::NotFound)?;
        dates.insert(to.to_owned(), date);
        self.memory.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        lock(&self.dates).remove(name);
        self.memory.remove(name)
    }

    fn file_size(&self) -> FileSize {
        FileSize::at_most(4)
    }
}
