//! Catch-ups and writers on histories with many files, which simulated runs are too short for.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};

use futures_util::FutureExt as _;
use proptest::prelude::*;
use zipnet_core::archive::{Entry, HEADER};
use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::layout::slot::message_tree;
use zipnet_core::machine::Report;
use zipnet_core::signatures::descriptor::{Declaration, Operators, Statement};
use zipnet_core::signatures::history::{History, Term};
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_core::types::instance::Instance;
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;
use zipnet_link::config::descriptor::history_text;
use zipnet_link::control::Consumer as _;
use zipnet_link::host::lock;

use super::*;
use crate::trust::Trust;

mod conversation;
mod damage;
mod download;
mod filling;
mod member;
mod node_archive;
mod queue;

const INSTANCE: &str = "acme.test";
const PINNED: u8 = 1;
const RETIRED: u8 = 2;

fn key(number: u8) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes([number; 32]))
}

fn params() -> RoundParams {
    let text = "zipnet archive 1\nZIPNET_LAYOUT=slots\nZIPNET_NUM_SLOTS=2\nZIPNET_SLOT_BYTES=64\nZIPNET_TAG_LEN=16\n";
    layout::parse_parameters(text.as_bytes()).unwrap()
}

/// A log with these rounds, each signed by one server.
fn history(log: u8, rounds: impl IntoIterator<Item = (u64, u8)>) -> Vec<Delivered> {
    records_of(LogId([log; 32]), rounds)
}

fn records_of(log: LogId, rounds: impl IntoIterator<Item = (u64, u8)>) -> Vec<Delivered> {
    signed_by_rosters(log, rounds.into_iter().map(|(round, server)| (round, vec![server])))
}

fn signed_by_rosters(log: LogId, rounds: impl IntoIterator<Item = (u64, Vec<u8>)>) -> Vec<Delivered> {
    let (params, header, mut previous) = (params(), Digest([2; 32]), Digest::default());
    let next = |(round, roster): (u64, Vec<u8>)| {
        let mut keys = Vec::from_iter(roster.into_iter().map(key));
        keys.sort_by_key(Identity::peer);

        let broadcast = vec![0; params.vector_bytes()];
        let signed = SignedRecord::new(Arc::new(Record {
            log,
            round: Round(round),
            header,
            participants: Bitmap::from_ones(1, [0]).unwrap(),
            servers: keys.iter().map(Identity::peer).collect(),
            messages: message_tree(&params, &header, &broadcast),
            broadcast,
            previous,
            aggregate: header,
            partials: Vec::new(),
            index: round,
            chain: header,
        }));
        let mut note = Box::new(signed.note());
        note.signatures = keys.iter().map(|key| (key.peer(), note.checkpoint.sign(key))).collect();
        previous = signed.digest;
        Delivered { record: signed.record, digest: signed.digest, confirmed: true, note, params }
    };
    rounds.into_iter().map(next).collect()
}

fn pinned(log: u8, rounds: impl IntoIterator<Item = u64>) -> Vec<Delivered> {
    history(log, rounds.into_iter().map(|round| (round, PINNED)))
}

type Files = BTreeMap<String, Vec<u8>>;

/// A folder, and its contents after each change.
#[derive(Clone, Debug, Default)]
struct Memory(Arc<Mutex<Vec<Files>>>);

impl From<Files> for Memory {
    fn from(files: Files) -> Self {
        Self(Arc::new(Mutex::new(vec![files])))
    }
}

impl Memory {
    fn files(&self) -> Files {
        lock(&self.0).last().cloned().unwrap_or_default()
    }

    fn change<T>(&self, change: impl FnOnce(&mut Files) -> T) -> io::Result<()> {
        let mut files = self.files();
        change(&mut files);
        lock(&self.0).push(files);
        Ok(())
    }

    fn write<'a>(&self, records: impl IntoIterator<Item = &'a Delivered>) -> Writer {
        let mut writer =
            Writer::new(Catalog::open(Box::new(self.clone()), INSTANCE, RoundParams::DEFAULT).unwrap())
                .unwrap();
        records.into_iter().for_each(|it| writer.add(Entry::new(&it.record, &it.note), &it.params).unwrap());
        writer
    }
}

impl Store for Memory {
    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let child = |name: &String| {
            name.strip_prefix(folder)?.split('/').find(|it| !it.is_empty()).map(str::to_owned)
        };
        Ok(Vec::from_iter(self.files().keys().filter_map(child).collect::<BTreeSet<_>>()))
    }

    fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(self.files().remove(name))
    }

    fn age(&self, _: &str) -> Option<Duration> {
        Some(Duration::MAX)
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.change(|files| files.insert(name.to_owned(), bytes.to_vec()))
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        bytes
            .chunks(bytes.len() - 1)
            .try_for_each(|part| self.change(|files| files.get_mut(name).unwrap().extend(part)))
    }

    fn sync(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.change(|files| files.remove(from).map(|bytes| files.insert(to.to_owned(), bytes)).unwrap())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.change(|files| files.remove(name))
    }
}

fn archive<'a>(records: impl IntoIterator<Item = &'a Delivered>) -> Files {
    let memory = Memory::default();
    memory.write(records);
    memory.files()
}

/// Web servers that together answer one request in each `spacing`, and what a reader says.
#[derive(Default)]
struct World {
    archives: Vec<Files>,
    /// The reader is an archive, whose queue is the last of them.
    is_archive: bool,
    spacing: Duration,
    /// How long each of the first archives takes for a file.
    delays: Vec<Duration>,
    busy_until: Time,
    now: Time,
    items: Vec<String>,
    records: Vec<Delivered>,
    warnings: String,
}

impl Io for &mut World {
    fn now(&self) -> Time {
        self.now
    }

    async fn sleep(&mut self, duration: Duration) {
        self.now = self.now.after(duration);
    }

    async fn fetch(&mut self, archive: usize, name: &str, limits: Limits) -> Result<Vec<u8>, FetchError> {
        let delay = self.delays.get(archive).copied().unwrap_or_default();
        self.now = self.now.after(delay.min(limits.time));
        if self.now < self.busy_until || delay > limits.time {
            return Err(FetchError::Unavailable { cause: "busy".to_owned(), retry_after: None });
        }
        self.busy_until = self.now.after(self.spacing);
        self.archives[archive].get(name).cloned().ok_or_else(|| FetchError::NotFound("absent".to_owned()))
    }

    async fn deliver(&mut self, item: Item) {
        if let Item::Record(record) = &item {
            self.records.push(record.clone());
        }
        self.items.push(match item {
            Item::Record(it) => format!("{}{}", it.record.round, if it.confirmed { "" } else { "?" }),
            Item::Gap(gap) => format!("{}..{}", gap.from, gap.oldest),
            Item::NewLog { new, .. } => format!("log{}", new.0[0]),
            other => format!("{other:?}"),
        });
    }

    fn warn(&mut self, _: &'static str, text: String) {
        self.warnings += &(text + "\n");
    }
}

impl World {
    fn new(archives: impl Into<Vec<Files>>) -> Self {
        Self { archives: archives.into(), ..Self::default() }
    }

    /// The stream of a reader whose one operator has replaced the retired server, and has declared these ends.
    fn read(&mut self, after: &[Position], live: &[&Delivered], ends: &[&Delivered]) -> String {
        self.read_under(&operators(ends), after, live)
    }

    fn read_under(&mut self, operators: &Operators, after: &[Position], live: &[&Delivered]) -> String {
        let settings = settings(live[0].params, after, self.archives.len());
        let feed = Arc::new(Feed::new(&settings));
        feed.statements(operators, &[]);
        for Delivered { record, digest, confirmed, note, .. } in live.iter().copied().cloned() {
            feed.report(&Report::RecordSeen { record, digest, confirmed, note });
        }
        feed.close();
        let (is_archive, reader) = (self.is_archive, CatchUp::new(&settings, feed, &mut *self, Strict));
        if is_archive { reader.for_archive() } else { reader }.run().now_or_never().unwrap();
        core::mem::take(&mut self.items).join(" ")
    }
}

fn settings(params: RoundParams, after: &[Position], archives: usize) -> Settings {
    Settings {
        instance: INSTANCE.to_owned(),
        params,
        pins: BTreeSet::new(),
        positions: after.iter().copied().collect(),
        archives: (0..archives).map(|number| number.to_string()).collect(),
        archive_wait: ARCHIVE_WAIT,
    }
}

fn statement(server: u8, ends: &[&Delivered]) -> Statement {
    let ended_logs = ends.iter().map(|it| (it.record.log, (it.record.round, it.digest))).collect();
    let (instance, servers) = (INSTANCE.to_owned(), [key(server).peer()].into());
    Declaration { instance, servers, ended_logs, ..Declaration::default() }.sign(&key(100))
}

fn operators(ends: &[&Delivered]) -> Operators {
    operators_of(vec![statement(PINNED, ends)])
}

fn operators_of(statements: Vec<Statement>) -> Operators {
    Operators::new(Instance::new(INSTANCE).unwrap(), statements, None, &Strict).unwrap()
}

/// Adds the one operator's history, with a server and a last round of log 1 for each term.
fn add_history(files: &mut Files, signer: &Identity, terms: &[(u8, u64)]) {
    let term = |&(server, last): &_| Term {
        servers: [key(server).peer()].into(),
        until: [(LogId([1; 32]), Round(last))].into(),
    };
    let history = History::sign(INSTANCE.to_owned(), (1..).zip(terms.iter().map(term)).collect(), signer);
    files.insert(layout::history_name(key(100).peer()), history_text(&history).into());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// Each record has a distance from the last one, a signer, and a bit for each archive that holds it.
    #[test]
    fn every_verifiable_record_comes_and_the_rest_is_reported(
        records in prop::collection::vec((prop_oneof![Just(1), 1..1500_u64], 1..=3_u8, 0..8_u8), 3..14),
        spacing in prop_oneof![Just(0), 0..1500_u64],
    ) {
        let (mut round, last) = (0, records.len() - 1);
        let log = history(1, records.iter().enumerate().map(|(at, (distance, signer, _))| {
            round += distance;
            (round, if at == last { PINNED } else { *signer })
        }));
        let holding = |bit: u8| archive(log.iter().zip(&records).filter(|(_, it)| it.2 & bit > 0).map(|(it, _)| it));
        let mut world = World { spacing: Duration::from_millis(spacing), ..World::new([1, 2, 4].map(holding)) };
        world.archives.iter_mut().for_each(|files| add_history(files, &key(100), &[(RETIRED, round)]));
        let mut verifiable = vec![last];
        for at in (1..last).rev().filter(|at| records[*at].2 > 0) {
            if records[at].1 == PINNED || verifiable[0] == at + 1 {
                verifiable.insert(0, at);
            }
        }
        let (mut expected, mut before) = (Vec::new(), 0);
        for at in verifiable {
            let round = log[at].record.round;
            expected.extend((before + 1 < at).then(|| format!("{}..{round}", log[before].record.round.next())));
            expected.push(format!("{round}{}", if at < last && records[at].1 > RETIRED { "?" } else { "" }));
            before = at;
        }
        prop_assert_eq!(world.read(&[log[0].position()], &[&log[last]], &[]), expected.join(" "), "{}", world.warnings);
    }
}

#[test]
fn a_stale_copy_is_read_as_far_as_it_goes_and_awaited_before_the_gap() {
    let log = pinned(1, 1..=5);
    let mut world = World::new([archive(&log[..3])]);
    assert_eq!(world.read(&[log[0].position()], &[&log[4]], &[]), "r2 r3 r4..r5 r5");
    assert_eq!(world.now, Time::default().after(ARCHIVE_WAIT));
}

#[test]
fn a_log_is_finished_with_its_own_parameters_and_never_repeated() {
    let (old, between) = (pinned(1, 1..=4), pinned(2, 1..=1));
    let new = Delivered { params: RoundParams::DEFAULT, ..pinned(3, 1..=1).remove(0) };
    let mut world = World::new([archive(old.iter().chain(&between).chain([&new]))]);
    assert_eq!(world.read(&[old[0].position()], &[&new, &old[3]], &[&old[1]]), "r2 r3 r4 log2 r1 log3 r1");
    assert!(world.warnings.contains("has records after r2"), "{}", world.warnings);

    let mut alone = World::default();
    assert_eq!(alone.read(&[old[0].position()], &[&new], &[&old[3]]), "r2..r5 log3 r1");
    assert_eq!(alone.read(&[new.position()], &[&old[0]], &[&old[3]]), "");
    assert_eq!(alone.read(&[old[3].position(), new.position()], &[&old[0], &old[3]], &[]), "");
}

#[test]
fn confirmed_records_replace_forged_provisional_ones() {
    let log = pinned(1, 1..=4);
    let provisional = |mut log: Vec<Delivered>| Delivered { confirmed: false, ..log.pop().unwrap() };
    let (near, other_log) = (provisional(pinned(1, [1, 3])), provisional(pinned(2, [1])));
    assert_eq!(
        World::new([archive(&log)]).read(&[], &[&log[0], &near, &other_log, &log[3]], &[]),
        "r1 r3? r2 r3 r4"
    );
    let (late, forged) = (provisional(pinned(1, [1, 2])), provisional(pinned(1, [1, 2, 4])));
    let live = [&log[0], &late, &forged, &log[2], &log[1]];
    assert_eq!(World::default().read(&[], &live, &[]), "r1 r2? r4? r3 r2");
}

#[test]
fn a_full_queue_makes_room_for_the_records_that_arrive_during_the_next_fetch() {
    let feed = Feed::new(&settings(params(), &[], 1)).with_capacity(8);
    for Delivered { record, digest, confirmed, note, .. } in pinned(1, 1..=12) {
        feed.report(&Report::RecordSeen { record, digest, confirmed, note });
    }
    assert_eq!(feed.overflows(), 1);
}

#[test]
fn an_edited_position_is_named() {
    let (log, mut world) = (pinned(1, 1..=7), World::default());
    let edited = Position::new(log[0].record.log, Round(3), log[6].digest);
    assert_eq!(world.read(&[edited], &[&log[3]], &[]), "r4..r4 r4");
    assert!(world.warnings.starts_with("the saved position does not match"), "{}", world.warnings);
}

#[test]
fn a_position_whose_round_is_too_early_continues_after_its_record() {
    let log = pinned(1, 1..=6);
    let mut world = World::new([archive(&log)]);
    let edited = Position::new(log[0].record.log, Round(2), log[2].digest);
    assert_eq!(world.read(&[edited], &[&log[5]], &[]), "r4 r5 r6");
    assert!(world.warnings.starts_with("the saved position does not match"), "{}", world.warnings);
}

#[test]
fn a_writer_that_is_killed_at_any_change_loses_nothing() {
    let (all, memory) =
        ([pinned(1, [1, 2, 1024, 1025, 1026]), pinned(2, [1, 2])].concat(), Memory::default());
    memory.write(&all);
    for files in lock(&memory.0).iter() {
        let restarted = Memory::from(files.clone());
        let resumed = restarted.write([]).catalog().positions().unwrap().current();
        restarted
            .write(&all[all.iter().position(|it| Some(it.position()) == resumed).map_or(0, |at| at + 1)..]);
        assert!(restarted.files().keys().any(|name| name.ends_with("00000000.records")), "{resumed:?}");
        let read = World::new([restarted.files()]).read(&[all[0].position()], &[&all[6]], &[]);
        assert_eq!(read, "r2 r1024 r1025 r1026 log2 r1 r2");
    }
}

#[test]
fn provisional_records_neither_move_an_archive_nor_delete_from_it() {
    let (memory, genuine) = (Memory::default(), pinned(1, 1..=2));
    let mut forged = pinned(1, (1..=4).map(|number| number << 40));
    forged.iter_mut().for_each(|it| Arc::make_mut(&mut it.record).servers.push(key(3).peer()));
    for mut writer in [memory.write(genuine.iter().chain(&forged)), memory.write([])] {
        writer.prune(Retention { age: Some(Duration::ZERO), rounds: Some(1) }).unwrap();
        assert_eq!(writer.catalog().positions().unwrap().current(), Some(genuine[1].position()));
        assert_eq!(writer.catalog().index().files(LogId([1; 32])), Some(0..=0));
    }
}

#[test]
fn a_record_with_an_invalid_signature_costs_no_other() {
    let mut log = pinned(1, 1..=5);
    log[2].note.signatures = log[1].note.signatures.clone();
    assert_eq!(World::new([archive(&log)]).read(&[log[0].position()], &[&log[4]], &[]), "r2 r3..r4 r4 r5");
}

#[test]
fn an_incomplete_copy_of_a_sealed_file_is_completed() {
    let (log, memory) = (pinned(1, 1..=3), Memory::default());
    memory.write(&log[..1]);
    let [partial, sealed] =
        [layout::PARTIAL, layout::SEALED].map(|it| layout::file_name(LogId([1; 32]), 0, it));
    memory.rename(&partial, &sealed).unwrap();
    assert_eq!(memory.write(&log[1..]).catalog().positions().unwrap().current(), Some(log[2].position()));
}

#[test]
fn a_slow_archive_delays_a_fast_one_by_a_minute_and_is_awaited_if_all_are_slow() {
    let (log, slow) = (pinned(1, 1..=3), Duration::from_secs(1000));
    let world =
        |delays: &[Duration]| World { delays: delays.to_vec(), ..World::new([archive(&log), archive(&log)]) };
    let (mut one, mut both) = (world(&[slow]), world(&[slow, slow]));
    assert_eq!(one.read(&[log[0].position()], &[&log[2]], &[]), "r2 r3");
    assert_eq!(one.now, Time::default().after(Duration::from_secs(60)));
    assert_eq!(one.warnings, "archive 0: it is too slow: a download took over 60 s\n");
    assert_eq!(both.read(&[log[0].position()], &[&log[2]], &[]), "r2 r3");
}

#[test]
fn an_index_cannot_keep_a_reader_looking_for_files_before_its_own() {
    let log = pinned(1, [1, 2, 1 << 40]);
    let mut files = archive(&log[..1]);
    files.insert(
        layout::INDEX.to_owned(),
        format!("zipnet archive 1\ninstance {INSTANCE}\n{} {} {}\n", log[0].record.log, 1 << 20, u64::MAX)
            .into(),
    );
    let after = Position::new(log[0].record.log, Round((1 << 40) - 2), log[0].digest);
    let read = World::new([files]).read(&[after], &[&log[2]], &[]);
    assert_eq!(read, "r1099511627775..r1099511627776 r1099511627776");
}

#[test]
fn logs_keep_their_order_when_a_folder_is_copied_or_the_index_is_lost() {
    let logs = [3, 1, 4, 2].map(|log| pinned(log, [1]).remove(0));
    let order = |files: Files| {
        let index = Memory::from(files).write([]).catalog().index();
        Vec::from_iter(index.logs.iter().map(|(log, _)| log.0[0]))
    };
    let mut whole = archive(&logs);
    whole.remove(layout::INDEX);
    assert_eq!(order(whole.clone()), [3, 1, 4, 2]);
    for missed in 0..logs.len() {
        let mut repaired = archive(logs[..missed].iter().chain(&logs[missed + 1..]));
        let folder = logs[missed].record.log.to_string();
        repaired.extend(whole.clone().into_iter().filter(|(name, _)| name.starts_with(&folder)));
        assert_eq!(order(repaired.clone()), [3, 1, 4, 2], "without log {missed}");
        repaired.remove(layout::INDEX);
        assert_eq!(order(repaired), [3, 1, 4, 2], "without log {missed} and the index");
    }
    let (first, last) = (logs[0].record.log, logs[3].record.log);
    whole.insert(layout::order_name(first), layout::order_text(&[last, first]).into());
    assert_eq!(order(whole).len(), 4, "a cycle loses no log");
}

#[test]
fn the_parameters_of_a_log_change_only_for_a_record_that_does_not_fit_them() {
    let (log, memory) = (pinned(1, 1..=2), Memory::default());
    let stated = |memory: &Memory| {
        layout::parse_parameters(&memory.files()[&layout::parameters_name(log[0].record.log)])
    };
    let same_size = RoundParams::new(1, 128, 16).unwrap();
    memory.write([&log[0], &Delivered { params: same_size, ..log[1].clone() }]);
    assert_eq!(stated(&memory), Some(params()));

    let misled = Memory::default();
    misled.write([&Delivered { params: RoundParams::DEFAULT, ..log[0].clone() }, &log[1]]);
    assert_eq!(stated(&misled), Some(params()));
}

#[test]
fn a_reader_is_behind_while_its_position_precedes_the_declared_end() {
    let log = pinned(1, 1..=2);
    let is_behind = |at: &Delivered| {
        let feed = Feed::new(&settings(params(), &[at.position()], 0));
        feed.statements(&operators(&[&log[1]]), &[]);
        feed.is_behind()
    };
    assert!(is_behind(&log[0]) && !is_behind(&log[1]));
}

#[test]
fn a_missed_log_is_named_with_the_archive_that_lacks_it() {
    let [old, missed, live] = [1, 2, 3].map(|log| pinned(log, [1]).remove(0));
    let (whole, mut lacking) = (archive([&old, &missed, &live]), archive([&old, &live]));
    let edited = String::from_utf8_lossy(&lacking[layout::INDEX]).replace('\n', " \r\n");
    lacking.insert(layout::INDEX.to_owned(), edited.into());
    let mut both = World::new([whole.clone(), lacking.clone()]);
    assert_eq!(both.read(&[old.position()], &[&live], &[]), "r1..r1 log3 r1");
    assert!(both.warnings.contains("archive 1: it disagrees"), "{}", both.warnings);

    for (files, after, is_named) in
        [(lacking, &old, true), (whole.clone(), &old, false), (whole, &missed, false)]
    {
        let mut world = World::new([files]);
        world.read(&[after.position()], &[&live], &[&old, &missed]);
        assert_eq!(world.warnings.contains("has ended, but was not read"), is_named, "{}", world.warnings);
    }
}

/// The next statement of the one operator, in which it resigns.
fn resignation() -> Statement {
    Declaration { instance: INSTANCE.to_owned(), sequence: 1, ..Declaration::default() }.sign(&key(100))
}

#[test]
fn suspended_pins_anchor_no_record() {
    let local = [key(3).peer()].into();
    let mut trust = Trust { local, operators: Some(operators(&[])), ..Trust::default() };
    assert_eq!(trust.anchors().len(), 2);
    trust.operators.as_mut().unwrap().update(resignation(), &Strict).unwrap();
    assert_eq!(trust.anchors().len(), 0);
}

#[test]
fn former_servers_confirm_only_the_rounds_that_their_operator_has_signed_for() {
    let log = history(1, [(1, RETIRED), (2, RETIRED), (3, RETIRED), (4, 3), (5, PINNED)]);
    let cases: [(_, &[_], _); 5] = [
        (100, &[(RETIRED, 3), (3, 4)], "r2 r3 r4 r5"),
        (100, &[(RETIRED, 2)], "r2 r3? r4? r5"),
        (100, &[(3, 2), (RETIRED, 4)], "r2? r3 r4? r5"),
        (100, &[], "r2? r3? r4? r5"),
        (RETIRED, &[(RETIRED, 3)], "r2? r3? r4? r5"),
    ];
    for (signer, terms, expected) in cases {
        let mut world = World::new([archive(&log), archive([])]);
        add_history(&mut world.archives[1], &key(signer), terms);
        assert_eq!(world.read(&[log[0].position()], &[&log[4]], &[]), expected, "{terms:?}");
        let needs = format!("an archive needs {}", layout::history_name(key(100).peer()));
        assert_eq!(world.warnings.contains(&needs), expected.contains('?'), "{}", world.warnings);
    }
}

#[test]
fn the_servers_of_two_conflicting_statements_must_all_have_signed() {
    let unsigned = SignedRecord::new(pinned(1, [1]).remove(0).record);
    let mut both = operators(&[]);
    assert_eq!(both.merge(statement(RETIRED, &[]), &Strict), Ok(true));
    let missing = Trust { operators: Some(both), ..Trust::default() }.missing_signers(&unsigned);
    assert!(
        [PINNED, RETIRED]
            .into_iter()
            .all(|server| missing.contains(&(Some(key(100).peer()), key(server).peer())))
    );
}

#[test]
fn a_log_has_not_ended_until_all_operators_name_its_end() {
    let [one, other] = [1, 2].map(|log| pinned(log, [1]).remove(0));
    let ended_logs = |end: &Delivered| {
        let statements = vec![statement(PINNED, &[&one]), statement(3, &[end]).declares.sign(&key(101))];
        let operators = operators_of(statements);
        Trust { operators: Some(operators), ..Trust::default() }.ended_logs()
    };
    assert_eq!(ended_logs(&one), [one.record.log]);
    assert_eq!(ended_logs(&other).len(), 0);
}

#[test]
fn one_operator_cannot_reopen_an_ended_log() {
    let [old, live] = [1, 2].map(|log| pinned(log, [1]).remove(0));
    let statements = vec![statement(PINNED, &[&old]), statement(PINNED, &[]).declares.sign(&key(101))];
    let operators = operators_of(statements);
    let mut world = World::new([]);
    assert_eq!(world.read_under(&operators, &[live.position()], &[&old]), "");
    assert!(world.warnings.contains("which has ended; its records are ignored"), "{}", world.warnings);
}

#[test]
fn a_log_of_another_instance_is_refused_although_the_pinned_server_has_signed_it() {
    let [own, foreign] = [INSTANCE, "acme.other"]
        .map(|name| records_of(Instance::new(name).unwrap().new_log([7; 32]), [(1, PINNED)]).remove(0));
    let (old, mut world) = (pinned(1, [1]).remove(0), World::default());
    assert_eq!(world.read(&[], &[&foreign, &own], &[]), "r1");
    assert_eq!(world.records[0].position(), own.position());

    let mut files = archive([&old, &foreign, &own]);
    let mut world = World::new([files.clone()]);
    assert_eq!(world.read(&[old.position()], &[&own], &[&old]), "log7 r1");
    assert!(world.warnings.contains("it lists a log of another instance"), "{}", world.warnings);

    files.remove(layout::INDEX);
    let error = Catalog::open(Box::new(Memory::from(files)), INSTANCE, params()).unwrap_err();
    assert!(error.to_string().contains("belongs to another instance"), "{error}");
}

#[test]
fn a_record_that_is_only_early_raises_no_doubt() {
    for (kind, doubts) in [("record", 1), ("early-record", 0)] {
        let (settings, mut world) = (settings(params(), &[], 0), World::default());
        let feed = Arc::new(Feed::new(&settings));
        feed.report(&Report::Refused { kind, from: Some(key(PINNED).peer()), reason: Refused::BadSignature });
        feed.close();
        CatchUp::new(&settings, feed, &mut world, Strict).run().now_or_never().unwrap();
        assert_eq!(world.items.len(), doubts, "{kind}: {:?}", world.items);
    }
}
