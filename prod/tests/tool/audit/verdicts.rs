//! Exit 0 means that everything expected was present and unchanged, and the output says what that was.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use zipnet_core::signatures::checkpoint::{Note, Origin};
use zipnet_facts::{Fact, RoundEnd};
use zipnet_reports_format::audit_log::{Entry, Header, MAGIC, Reader};

use super::{RUN, Run, finds, identity, read};
use crate::support::sample;

/// Changes the entry at a place.
type Edit = fn(&mut Vec<Entry>, usize);

const EDITS: [(&str, Edit); 4] = [
    ("edited", |entries, place| entries[place].at += 1),
    ("dropped", |entries, place| drop(entries.remove(place))),
    ("swapped", |entries, place| entries.swap(place, place.checked_sub(1).unwrap_or(1))),
    ("inserted", |entries, place| {
        entries.insert(place, entries[place].clone());
        entries[place].account.fact = Fact::Warning { text: "inserted".to_owned() };
    }),
];

/// One file of the run, chosen by a seed.
struct Case {
    run: Run,
    node: String,
    file: usize,
    random: u64,
}

#[test]
fn a_dropped_log_or_file_is_inconclusive() {
    for (node, files) in &RUN.files {
        let mut run = RUN.clone();
        run.files.remove(node);
        ends_with(&run, &[3], &format!("without {node}"));
        for file in (0..files.len()).filter(|_| files.len() > 1) {
            let mut run = RUN.clone();
            run.of(node).remove(file);
            ends_with(&run, &[3], &format!("without file {file} of {node}"));
        }
    }
}

#[test]
fn a_file_that_is_cut_before_a_witnessed_checkpoint_is_inconclusive() {
    for seed in sample(0..16_u64) {
        let mut case = Case::new(seed);
        let (witnessed, ends) = (case.witnessed(), block_ends(case.bytes()));
        let needed = ends.partition_point(|end| entries_in(&case.bytes()[..*end]) < witnessed);
        // Only the witnesses notice a cut between two blocks.
        let length = if seed.is_multiple_of(2) { ends[case.below(needed)] } else { case.below(ends[needed]) };
        case.bytes().truncate(length);
        case.ends_with(&[3], &format!("seed {seed}: cut to {length} bytes"));
    }
}

#[test]
fn a_flipped_bit_never_passes() {
    for seed in sample(100..116) {
        let mut case = Case::new(seed);
        let length = case.bytes().len();
        let (place, bit) = (case.below(length), case.below(8));
        case.bytes()[place] ^= 1_u8 << bit;
        case.ends_with(&[1, 3], &format!("seed {seed}: bit {bit} of byte {place} flipped"));
    }
}

#[test]
fn a_changed_entry_with_repaired_hashes_never_passes() {
    let mut unchanged = RUN.clone();
    for node in RUN.files.keys() {
        unchanged.rewrite(node, node, |_| {});
    }
    ends_with(&unchanged, &[0], "written again without a change");
    for (seed, (what, edit)) in sample((200..232).zip(EDITS.into_iter().cycle())) {
        let mut case = Case::new(seed);
        let (witnessed, process) = (case.witnessed(), case.header().process);
        let place = case.below(witnessed);
        let signer = if seed < 208 { "another key" } else { case.node.as_str() };
        // With the node's own key, a file without its last witnessed entry looks cut.
        let codes = if signer == case.node { [1, 3].as_slice() } else { [1].as_slice() };
        case.run.rewrite(&case.node, signer, |log| {
            if log.header.process == process {
                edit(&mut log.entries, place);
            }
        });
        case.ends_with(codes, &format!("seed {seed}: entry {place} {what}, signed by {signer}"));
    }
}

#[test]
fn without_the_log_of_a_server_nothing_passes() {
    let mut run = RUN.clone();
    run.files.retain(|node, _| !node.starts_with("server"));
    finds(&run.audit(&[]), 3, "cannot tell", "completeness", "no server log");
    run.files.clear();
    let empty = run.audit(&[]);
    finds(&empty, 3, "cannot tell", "completeness", "no server log");
    assert_eq!(empty.stdout.lines().last(), Some("inconclusive: 0 of 0 servers, no finalized round"));
}

#[test]
fn the_named_servers_and_aggregator_must_be_those_of_every_round() {
    let (rounds, other) = (finalized(), identity("another node").peer().to_string());
    // A round may have been finalized while a server was away.
    let always = rounds[0].servers.iter().filter(|it| rounds.iter().all(|end| end.servers.contains(it)));
    let servers = always.map(ToString::to_string).collect::<Vec<_>>().join(",");
    finds(&RUN.audit(&["--servers", &servers]), 0, "verified", "servers", "");
    finds(&RUN.audit(&["--servers", &format!("{servers},{other}")]), 1, "VIOLATED", "servers", &other);
    let aggregator = identity("aggregator-1").peer().to_string();
    finds(&RUN.audit(&["--aggregator", &aggregator]), 0, "verified", "aggregator", "");
    finds(&RUN.audit(&["--aggregator", &other]), 1, "VIOLATED", "aggregator", &aggregator);
    assert_eq!(RUN.audit(&["--servers", "server-1"]).code, 78, "a name is no peer id");
}

#[test]
fn a_round_with_fewer_participants_than_expected_is_a_violation() {
    finds(&RUN.audit(&["--min-participants", "2"]), 0, "verified", "anonymity-set", "");
    finds(
        &RUN.audit(&["--min-participants", "3"]),
        1,
        "VIOLATED",
        "anonymity-set",
        "of 2, below --min-participants 3",
    );
}

#[test]
fn the_last_line_states_the_coverage() {
    let rounds = || finalized().into_iter().map(|end| end.round);
    let (first, last) = (rounds().min().unwrap(), rounds().max().unwrap());
    let coverage = format!("3 of 3 servers, rounds {first} to {last}, smallest anonymity set 2");
    let line = |run: &Run, flags: &[&str]| run.audit(flags).stdout.lines().last().unwrap().to_owned();
    assert_eq!(line(&RUN, &[]), format!("passed: {coverage}"));
    assert_eq!(line(&RUN, &["--min-participants", "3"]), format!("failed: {coverage}"));
    let mut run = RUN.clone();
    run.files.remove("server-2");
    let partial = line(&run, &[]);
    assert!(partial.starts_with("inconclusive: 2 of 3 servers, rounds "), "{partial}");
}

#[test]
fn json_has_the_exit_code_the_checks_and_the_coverage() {
    let mut partial = RUN.clone();
    partial.files.remove("server-2");
    for (run, least, code, name, result, servers) in [
        (&*RUN, "2", 0, "completeness", "verified", 3),
        (&*RUN, "3", 1, "anonymity-set", "violated", 3),
        (&partial, "2", 3, "completeness", "cannot-tell", 2),
    ] {
        let audit = run.audit(&["--format", "json", "--min-participants", least]);
        let object = audit.json();
        let check = object["checks"].as_array().unwrap().iter().find(|check| check["name"] == name).unwrap();
        let coverage = &object["coverage"];
        assert_eq!(
            json!([
                audit.code,
                object["exit"],
                check["result"],
                coverage["servers_audited"],
                coverage["servers"]
            ]),
            json!([code, code, result, servers, 3]),
            "{object}"
        );
    }
}

#[test]
fn gzip_files_give_the_same_output() {
    let mut run = RUN.clone();
    for bytes in run.files.values_mut().flatten() {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(bytes).unwrap();
        *bytes = encoder.finish().unwrap();
    }
    let audit = run.audit(&[]);
    assert_eq!((audit.code, audit.stdout), (0, RUN.audit(&[]).stdout));
    let bytes = &mut run.of("server-1")[0];
    bytes.truncate(bytes.len() / 2);
    ends_with(&run, &[3], "half of a gzip file");
}

impl Case {
    fn new(seed: u64) -> Self {
        let mut case = Self { run: RUN.clone(), node: String::new(), file: 0, random: seed };
        let files = RUN.files.iter().flat_map(|(node, files)| (0..files.len()).map(move |file| (node, file)));
        let files: Vec<_> = files.collect();
        let (node, file) = files[case.below(files.len())];
        Self { node: node.clone(), file, ..case }
    }

    /// A number below `limit`, from the `SplitMix64` generator.
    fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % limit as u64).unwrap()
    }

    fn bytes(&mut self) -> &mut Vec<u8> {
        &mut self.run.of(&self.node)[self.file]
    }

    fn header(&self) -> Header {
        read(&RUN.files[&self.node][self.file]).header
    }

    /// How many entries of the file another server has a checkpoint of.
    fn witnessed(&self) -> usize {
        let Header { node, process, file, .. } = self.header();
        let origin = Origin::Audit { node, process: u64::from_str_radix(&process, 16).unwrap(), file };
        let sizes = facts().filter_map(|fact| {
            let Fact::Witnessed { checkpoint, .. } = fact else { return None };
            let Note { checkpoint, .. } = checkpoint.parse::<Note>().unwrap();
            (checkpoint.origin == origin).then_some(checkpoint.tree.size)
        });
        // The first line is the header.
        usize::try_from(sizes.max().unwrap() - 1).unwrap()
    }

    #[track_caller]
    fn ends_with(&self, codes: &[i32], what: &str) {
        ends_with(&self.run, codes, &format!("file {} of {}, {what}", self.file, self.node));
    }
}

#[track_caller]
fn ends_with(run: &Run, codes: &[i32], what: &str) {
    let audit = run.audit(&[]);
    assert!(codes.contains(&audit.code), "{what}: exit {}\n{}{}", audit.code, audit.stdout, audit.stderr);
}

/// The facts of all files.
fn facts() -> impl Iterator<Item = Fact> {
    RUN.files.values().flatten().flat_map(|bytes| read(bytes).entries).map(|entry| entry.account.fact)
}

/// Each finalized round, once for each server that logged it.
fn finalized() -> Vec<RoundEnd> {
    let facts = facts().map(|fact| if let Fact::ReadAgain { again } = fact { *again } else { fact });
    let ends = facts.filter_map(|fact| match fact {
        Fact::RoundFinalized { end } | Fact::RoundApplied { end } => Some(end),
        _ => None,
    });
    ends.collect()
}

/// Where the first line of a file ends, and each block: a length, so many bytes, and a hash.
fn block_ends(bytes: &[u8]) -> Vec<usize> {
    let next = |end: &usize| {
        let length = u32::from_le_bytes(*bytes[*end..].first_chunk::<4>()?);
        Some(end + 4 + usize::try_from(length).ok()? + 32)
    };
    std::iter::successors(Some(MAGIC.len()), next).collect()
}

fn entries_in(bytes: &[u8]) -> usize {
    Reader::open(bytes).unwrap().map_or(0, |mut reader| reader.entries().unwrap().len())
}
