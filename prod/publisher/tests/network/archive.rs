//! Readers that fall back on archives. Old logs are synthesized, and the current one comes from a live instance.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use zipnet::{Digest, LogId, NodeSecret, Position};
use zipnet_core::archive::{Entry, File};
use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::Identity;
use zipnet_core::layout::slot::{message_tree, pad_payload, write_slot};
use zipnet_core::signatures::descriptor::{Declaration, Operators};
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::instance::Instance;
use zipnet_core::wire::message::Record;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_reader::Retention;
use zipnet_transport::archive::{Source, Writer};

use super::*;

const OLD: LogId = LogId([1; 32]);
const PARAMS: RoundParams = RoundParams::DEFAULT;

fn key(number: u8) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes([number; 32]))
}

/// The keys of the live servers.
fn servers() -> Vec<Identity> {
    let instance = Instance::new(INSTANCE).unwrap();
    let secret = |number| NodeSecret::from_text(&secret_of(&format!("server-{number}")), &instance);
    (1..=3).map(|number| Identity::from_secret(&secret(number))).collect()
}

/// Appends records to the old log, each with the message `<word> <round>`.
fn extend(log: &mut Vec<Entry>, rounds: RangeInclusive<u64>, word: &str, roster: &[Identity]) {
    let mut servers: Vec<_> = roster.iter().map(Identity::peer).collect();
    servers.sort();
    for round in rounds {
        let (header, mut broadcast) = (Digest([2; 32]), vec![0; PARAMS.vector_bytes()]);
        let payload = pad_payload(format!("{word} {round}").as_bytes(), &PARAMS).unwrap();
        write_slot(&PARAMS, &header, 5, &payload, 0xff, &mut broadcast);
        let record = Record {
            log: OLD,
            round: Round(round),
            header,
            participants: Bitmap::from_ones(2, [0, 1]).unwrap(),
            servers: servers.clone(),
            messages: message_tree(&PARAMS, &header, &broadcast),
            broadcast,
            previous: log.last().map_or(Digest::default(), |last| last.digest),
            aggregate: header,
            partials: Vec::new(),
            index: round,
            chain: header,
        };
        let mut note = SignedRecord::new(Arc::new(record.clone())).note();
        note.signatures = roster.iter().map(|key| (key.peer(), note.checkpoint.sign(key))).collect();
        log.push(Entry::new(&record, &note));
    }
}

fn history(rounds: RangeInclusive<u64>, word: &str, roster: &[Identity]) -> Vec<Entry> {
    let mut log = Vec::new();
    extend(&mut log, rounds, word, roster);
    log
}

fn write(folder: &Path, entries: &[Entry]) -> Writer {
    let mut writer = Writer::open(folder, INSTANCE, PARAMS).unwrap();
    entries.iter().for_each(|entry| writer.add(entry.clone()).unwrap());
    writer
}

fn path(folder: &Path, name: &str) -> PathBuf {
    folder.join(OLD.to_string()).join(name)
}

fn names(folder: &Path) -> Vec<String> {
    let name = |entry: std::io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string().unwrap();
    let mut names: BTreeSet<_> = fs::read_dir(path(folder, "")).unwrap().map(name).collect();
    assert!(names.remove("parameters") && names.remove("order"));
    names.into_iter().collect()
}

fn pinned(config: Config) -> Config {
    servers().iter().map(Identity::peer).fold(config, Config::server)
}

fn after(entry: &Entry) -> Position {
    Position::new(entry.log, entry.round, entry.digest)
}

fn texts(broadcast: &Broadcast) -> impl Iterator<Item = String> {
    broadcast.messages.iter().map(|message| String::from_utf8(message.trimmed().to_vec()).unwrap())
}

fn real(rounds: RangeInclusive<u64>) -> Vec<String> {
    rounds.map(|round| format!("real {round}")).collect()
}

async fn publishers(network: &Network) -> [Publisher; 2] {
    let one = Publisher::connect(network.config("one")).await.unwrap();
    [one, Publisher::connect(network.config("other")).await.unwrap()]
}

/// What a reader says before its first record of the live log: the messages and gaps of the old log, and its warnings.
async fn read_old(config: Config, archives: &[&Path]) -> (Vec<String>, String) {
    let warnings = Arc::new(Mutex::new(String::new()));
    let told = Arc::clone(&warnings);
    let config = config.on_warning(move |warning| told.lock().unwrap().push_str(&format!("{warning}\n")));
    let config = archives.iter().map(|folder| folder.to_str().unwrap()).fold(config, Config::archive);
    let (mut reader, mut items) =
        (Reader::connect(config.archive_wait(Duration::from_secs(1))).await.unwrap(), Vec::new());
    loop {
        match next(&mut reader).await.or_else(with_provisional) {
            Ok(broadcast) if broadcast.log == OLD => items.extend(texts(&broadcast)),
            Err(Doubt::Missing { log: OLD, from, oldest }) => items.push(format!("gap {from} {oldest}")),
            Ok(_) | Err(Doubt::Missing { .. }) => break,
            Err(doubt) => panic!("{doubt}"),
        }
    }
    reader.close().await.unwrap();
    (items, warnings.lock().unwrap().clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_reader_that_was_away_for_5000_rounds_and_a_new_log_gets_every_message_once() {
    // One server was rotated while the reader was away.
    let mut roster = servers();
    roster[0] = key(9);
    let mut old = history(1..=2000, "real", &roster);
    extend(&mut old, 2001..=5010, "real", &servers());
    let scratch = tempfile::tempdir().unwrap();
    let mut writer = write(scratch.path(), &old);

    let network = Network::start(Build::CURRENT).await;
    let [publisher, _cover] = publishers(&network).await;
    let mut archiver = Reader::connect(pinned(network.config("archiver"))).await.unwrap();
    let publish = async |text: &str| {
        let receipt = publisher.send(text).await.unwrap();
        assert_eq!(tokio::time::timeout(PATIENCE, receipt).await.unwrap().outcome, Outcome::Landed);
    };
    publish("archived").await;
    // Enough rounds for the aggregator to forget that message. Then the archive stops growing.
    let mut rounds_since = None;
    while rounds_since < Some(66) {
        let item = tokio::time::timeout(PATIENCE, archiver.next_delivered()).await.unwrap();
        let zipnet_reader::Delivered { record, note, .. } = item.unwrap().unwrap();
        writer.add(Entry::new(&record, &note)).unwrap();
        rounds_since = rounds_since.map(|rounds| rounds + 1).or((record.messages.size > 0).then_some(0));
    }
    archiver.close().await.unwrap();

    let config = pinned(network.config("reader")).archive(scratch.path().to_str().unwrap());
    let mut reader = Reader::connect(config.resume_after(after(&old[9]))).await.unwrap();
    let config = pinned(network.config("from")).archive(scratch.path().to_str().unwrap());
    let first = next(&mut Reader::connect(config.from(Round(1))).await.unwrap()).await.unwrap();
    assert_eq!(first.previous, Digest::default(), "the log's first record comes from the archive");
    // A publisher's own reader needs no archive on the web for that, and ends with the publisher.
    let config = pinned(network.config("member")).from(Round(1));
    let (member, mut shared) = Publisher::connect_with_reader(config).await.unwrap();
    assert_eq!(read(&mut shared, &["archived"]).await[0].digest, first.digest);
    member.close().await.unwrap();
    while tokio::time::timeout(PATIENCE, shared.next()).await.unwrap().is_some() {}
    publish("live").await;
    let (mut said, mut last) = (Vec::new(), (OLD, old[9].digest));
    while said.last().is_none_or(|text| text != "live") {
        let broadcast = next(&mut reader).await;
        assert!(broadcast.iter().all(|it| it.confirmed));
        let broadcast = broadcast.or_else(with_provisional).expect("nothing else to doubt");
        if broadcast.log == OLD {
            assert_eq!(broadcast.confirmed, broadcast.round > Round(2000), "only the pinned servers confirm");
        }
        if broadcast.confirmed || broadcast.log == OLD {
            assert_eq!(broadcast.previous, if broadcast.log == last.0 { last.1 } else { Digest::default() });
            last = (broadcast.log, broadcast.digest);
            said.extend(texts(&broadcast));
        }
        if broadcast.round == Round(5000) {
            let pins: Vec<_> = servers().iter().map(Identity::peer).collect();
            assert_eq!(broadcast.proofs().unwrap()[0].verify(&pins), Ok((OLD, Round(5000))));
        }
    }
    assert_eq!(said, [real(11..=5010), vec!["archived".to_owned(), "live".to_owned()]].concat());
    reader.close().await.unwrap();
    network.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn bad_archives_are_named_and_nothing_unverified_is_delivered() {
    let network = Network::start(Build::CURRENT).await;
    let _cover = publishers(&network).await;
    let live = next(&mut Reader::connect(network.config("live")).await.unwrap()).await.unwrap().log;
    let archive = |name: &str, entries: &[Entry]| {
        let folder = network.scratch.path().join(name);
        write(&folder, entries);
        let index = fs::read_to_string(folder.join("index")).unwrap();
        fs::write(folder.join("index"), format!("{index}{live} 0 0\n")).unwrap();
        folder
    };
    let retired = [key(9)];
    let mut old = history(1020..=1024, "real", &retired);
    extend(&mut old, 1025..=1028, "real", &servers());
    let config = || pinned(network.config("reader")).resume_after(after(&old[0]));
    let good = archive("good", &old);

    // The retired key was stolen, and has signed another history.
    let mut rewritten = old[..1].to_vec();
    extend(&mut rewritten, 1021..=1024, "forged", &retired);
    let forged = archive("forged", &[&rewritten[..], &old[5..]].concat());
    let (truncated, swapped) = (archive("truncated", &old), archive("swapped", &old));
    let bytes = fs::read(path(&good, "00000000.records")).unwrap();
    fs::write(path(&truncated, "00000000.records"), &bytes[..bytes.len() - 1]).unwrap();
    fs::copy(path(&good, "00000001.partial"), path(&swapped, "00000000.records")).unwrap();
    for (bad, cause) in [
        (&forged, "its record of r1024 is not in the verified chain"),
        (&truncated, "it lacks r1024"),
        (&swapped, "records that belong in another file"),
        (&network.scratch.path().join("absent"), "it has no index"),
    ] {
        let (items, warnings) = read_old(config(), &[bad, &good]).await;
        assert_eq!(items, real(1021..=1028), "{warnings}");
        let name = format!("archive {}: ", bad.display());
        assert!(warnings.lines().any(|line| line.starts_with(&name) && line.contains(cause)), "{warnings}");
    }
    let lagging = network.scratch.path().join("lagging");
    write(&lagging, &old[..6]);
    assert_eq!(read_old(config(), &[&lagging, &good]).await.0, real(1021..=1028));
    let (items, warnings) = read_old(config(), &[&lagging]).await;
    assert_eq!(items, [real(1021..=1025), vec!["gap r1026 r1026".to_owned()]].concat());
    assert!(warnings.contains("lagging: it lags"), "{warnings}");
    let (items, _) = read_old(config(), &[&network.scratch.path().join("absent")]).await;
    assert_eq!(items, ["gap r1021 r1021"], "without any archive, the rest of the old log is missing");

    // One archive strips a signature, and lists a log that the other does not have.
    let strip = |entry: &Entry| {
        let signed = entry.open(&PARAMS, &Strict).unwrap();
        let mut note = signed.note();
        note.signatures.truncate(2);
        Entry::new(&signed.record, &note)
    };
    let stripped = archive("stripped", &Vec::from_iter(old.iter().map(strip)));
    let index = fs::read_to_string(stripped.join("index")).unwrap();
    fs::write(stripped.join("index"), index.replace(&live.to_string(), &LogId([3; 32]).to_string())).unwrap();
    let (items, warnings) = read_old(config(), &[&stripped, &good]).await;
    assert_eq!(items, real(1021..=1028), "{warnings}");
    assert!(
        warnings.contains("good: it disagrees with another archive on whether log 0303030303"),
        "{warnings}"
    );
    assert_eq!(warnings.matches("stay provisional").count(), 1, "only for the retired key: {warnings}");

    let (items, warnings) = read_old(config(), &[&forged]).await;
    assert_eq!(items, [vec!["gap r1021 r1025".to_owned()], real(1025..=1028)].concat());
    assert!(warnings.contains("records before r1025 of log 0101010101 are unverified"), "{warnings}");

    // A log that only retired keys have signed is verified by the operators' statements, or not at all.
    let (ended, stolen) = (archive("ended", &old[..5]), archive("stolen", &rewritten));
    let (items, warnings) = read_old(config(), &[&stolen]).await;
    assert_eq!(items, ["gap r1021 r1025"]);
    assert!(warnings.contains("r1021 to r1024 of log 0101010101 are unverified"), "{warnings}");
    let declaration = Declaration {
        instance: INSTANCE.to_owned(),
        sequence: 1,
        servers: servers().iter().map(Identity::peer).collect(),
        addresses: BTreeMap::new(),
        ended_logs: [(OLD, (old[4].round, old[4].digest))].into(),
    };
    let statements = vec![declaration.sign(&key(100))];
    let descriptor = Descriptor {
        operators: Operators::new(Instance::new(INSTANCE).unwrap(), statements, None, &Strict).unwrap(),
        universe: "mosaik.universe".to_owned(),
        params: PARAMS,
        min_participants: 2,
        min_servers: None,
        attestation: None,
        is_private: false,
        archives: Vec::new(),
        client_settings: ClientSettings::default(),
    };
    let file = network.scratch.path().join("descriptor.json");
    fs::write(&file, descriptor.text()).unwrap();
    let config = Config::from_descriptor(&file)
        .unwrap()
        .proxy("none")
        .unwrap()
        .bootstrap(network.nodes[0].peer.parse().unwrap());
    let config = config.listen("127.0.0.1:0".parse().unwrap()).resume_after(after(&old[0]));
    let config = config.connect_timeout(PATIENCE);
    assert_eq!(read_old(config, &[&stolen, &ended]).await.0, real(1021..=1024));
    network.stop().await;
}

#[test]
fn a_writer_survives_a_crash_fills_gaps_and_seals_only_complete_files() {
    let scratch = tempfile::tempdir().unwrap();
    let (folder, all) = (scratch.path(), history(1021..=1026, "real", &[key(9)]));
    let writer = write(folder, &all[..3]);
    let second = Writer::open(folder, INSTANCE, PARAMS).unwrap_err();
    assert_eq!(second.to_string(), "another process is writing to it");
    drop(writer);
    let other = Writer::open(folder, "other", PARAMS).unwrap_err();
    assert_eq!(other.to_string(), format!("it belongs to instance {INSTANCE}"));

    let private = tempfile::tempdir().unwrap();
    fs::write(private.path().join("operator.key"), "secret").unwrap();
    assert!(Writer::open(private.path(), INSTANCE, PARAMS).unwrap_err().to_string().contains("other files"));

    let partial = path(folder, "00000000.partial");
    let bytes = fs::read(&partial).unwrap();
    fs::write(&partial, &bytes[..bytes.len() - 9]).unwrap();
    assert_eq!(write(folder, &[]).last().unwrap().unwrap().round, Round(1022));
    write(folder, &all[3..]);
    assert_eq!(names(folder), ["00000000.damaged", "00000000.partial", "00000001.partial"]);
    assert_eq!(fs::read(path(folder, "00000000.damaged")).unwrap(), bytes[..bytes.len() - 9]);

    // Zeros after a power failure.
    fs::write(&partial, [fs::read(&partial).unwrap(), vec![0; 100]].concat()).unwrap();
    write(folder, &all);
    assert_eq!(
        names(folder),
        ["00000000.damaged", "00000000.damaged.1", "00000000.records", "00000001.partial"]
    );
    let file = File::parse(fs::read(path(folder, "00000000.records")).unwrap(), OLD, 0, &PARAMS);
    let rounds: Vec<_> = file.entries().iter().map(|entry| entry.round.0).collect();
    assert_eq!((rounds, file.flaw), (vec![1021, 1022, 1023, 1024], None));
}

#[test]
fn retention_deletes_the_oldest_files_and_keeps_the_newest() {
    let (scratch, mut log) = (tempfile::tempdir().unwrap(), Vec::new());
    [1, 1025, 2049, 3073].into_iter().for_each(|round| extend(&mut log, round..=round, "real", &[key(9)]));
    let mut writer = write(scratch.path(), &log);
    let source = Source::folder(scratch.path());
    let day = Duration::from_secs(86_400);
    for (age, rounds, first) in
        [(None, None, 0), (Some(day), Some(2049), 0), (None, Some(2048), 1), (Some(Duration::ZERO), None, 3)]
    {
        writer.prune(Retention { age, rounds }).unwrap();
        assert_eq!(source.index(INSTANCE).unwrap().files(OLD), Some(first..=3));
        assert_eq!(names(scratch.path()).len() as u64, 4 - first);
    }
}

#[test]
fn an_archive_of_format_1_is_read() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fixtures/archive-1");
    let source = Source::folder(folder.as_ref());
    let files = source.index(INSTANCE).unwrap().files(OLD).unwrap();
    let entries =
        files.flat_map(|number| source.file(OLD, number, &PARAMS).unwrap().unwrap().entries().to_vec());
    let digests: Vec<_> = entries.map(|entry| entry.open(&PARAMS, &Strict).unwrap().digest).collect();
    assert_eq!(
        digests,
        Vec::from_iter(history(1023..=1025, "real", &[key(9)]).iter().map(|entry| entry.digest))
    );
}

#[expect(clippy::result_large_err, reason = "it is an item of a reader")]
fn with_provisional(doubt: Doubt) -> Result<Broadcast, Doubt> {
    match doubt {
        Doubt::Unconfirmed { broadcast, .. } => Ok(*broadcast),
        doubt => Err(doubt),
    }
}
