//! Tests of the comparison between audit logs and the checkpoints that their witnesses have logged.

use zipnet_reports_format::audit_log::Writer;

use super::*;
use crate::audit::Input;
use crate::audit::merge::merge;
use crate::sample::{entry, identity, signing};

const SECOND: u64 = 1_000_000;

/// What a witness logs, and when.
type Shown = Vec<(u64, Fact)>;

#[test]
fn a_witness_that_has_all_its_files_misses_every_file_that_it_has_seen() {
    let files: Vec<_> = (0..3).map(|process| file(process, &[process * 100, process * 100 + 5])).collect();
    let witness = witness(files.iter().flat_map(|(_, shown)| shown));
    for (given, missing) in [(&[0, 1, 2][..], 0), (&[1, 2], 1), (&[0, 2], 1), (&[0], 2)] {
        let logs: Vec<_> = given.iter().map(|it| &files[*it].0).chain([&witness]).collect();
        assert_eq!(testimony(&logs).missing.len(), missing, "{given:?}");
    }
}

#[test]
fn a_node_that_stops_showing_checkpoints_is_not_vouched_for() {
    let (log, shown) = file(0, &[0, 5, 50, 100]);
    for (count, is_said) in [(1, true), (2, true), (3, false)] {
        let found = testimony(&[&log, &log, &witness(&shown[..count])]);
        assert_eq!(found.vouched[&signing(1).node][&signing(2).name()], count);
        let Judgement::CannotTell { why } = found.judgement else { panic!("the witness has no witness") };
        assert_eq!(why.contains("the last "), is_said, "{why}");
    }
}

#[test]
fn a_past_that_was_witnessed_is_not_replaced_by_one_that_is_made_up() {
    let (_, real) = file(0, &[100, 200, 300]);
    let (backdated, shown) = file(1, &[0, 405]);
    let made_up = [file(2, &[100, 150]).0, file(3, &[200, 250]).0];
    let found = testimony(&[&made_up[0], &made_up[1], &backdated, &witness(real.iter().chain(&shown[1..]))]);
    assert_eq!(found.missing.len(), 1);
    assert!(matches!(found.judgement, Judgement::CannotTell { why } if why.contains("100 s in short files")));
}

#[test]
fn two_versions_of_a_log_are_a_violation_without_that_log() {
    let (one, other) = (file(0, &[1]).1, file(0, &[2]).1);
    let found = testimony(&[&witness(one.iter().chain(&other))]);
    assert!(matches!(found.judgement, Judgement::Violated { .. }));
    assert_eq!(found.absent, [signing(1).node].into());
}

fn testimony(logs: &[&Vec<u8>]) -> Testimony {
    let input = |bytes: &&Vec<u8>| Input { path: "a.audit".into(), bytes: Some(bytes.as_slice().into()) };
    let inputs: Vec<_> = logs.iter().map(input).collect();
    let files = Files::read(&inputs);
    let mut witnesses = Witnesses::new(&files);
    merge(&files, &mut witnesses, drop);
    witnesses.conclude(&files)
}

/// A file with a fact at each of these seconds, and what a witness logs after each.
fn file(process: u64, seconds: &[u64]) -> (Vec<u8>, Shown) {
    written(1, process, seconds.iter().map(|second| (second * SECOND, Fact::GoesOn)))
}

fn witness<'a>(shown: impl IntoIterator<Item = &'a (u64, Fact)>) -> Vec<u8> {
    written(2, 0, shown.into_iter().cloned()).0
}

fn written(node: u8, process: u64, facts: impl Iterator<Item = (u64, Fact)>) -> (Vec<u8>, Shown) {
    let header = Header { process: format!("{process:016x}"), ..signing(node) };
    let (mut bytes, mut shown) = (Vec::new(), Vec::new());
    let mut writer = Writer::new(&mut bytes, &header, identity(node)).unwrap();
    for ((at, fact), seq) in facts.zip(0..) {
        writer.tell(&entry(&header, at, seq, fact)).unwrap();
        let (checkpoint, signature) = writer.flush().unwrap();
        let note = Note { checkpoint, signatures: vec![(header.node, signature)] };
        shown.push((at, Fact::Witnessed { peer: header.node, checkpoint: note.to_string() }));
    }
    drop(writer);
    (bytes, shown)
}
