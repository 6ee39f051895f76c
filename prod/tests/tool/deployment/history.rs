//! An operator's history: where its terms end, how they survive a change of machine, and how they are repaired.

use std::collections::BTreeMap;
use std::fs;

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::signatures::history::{History, Term};
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_link::config::descriptor::parse_history;

use super::{ADDRESSES, Folder};
use crate::support::{NAME, Process, assert_lands, reserved_address};
use crate::tool::descriptor::init::{SHORT_ROUNDS, start};

const KEY: &str = "./offline/operator-3.key";
const KEY_COPY: &str = "offline/operator-3.key.history";
const SERVED: &str = "aggregator-1/state/history";
const LOG: LogId = LogId([1; 32]);

#[test]
fn a_history_replaces_only_one_whose_terms_it_keeps() {
    let stored = signed(&[(2, 20)]);
    for terms in [&[(2, 20), (3, 30)][..], &[(1, 10), (2, 20)], &[(2, 15)]] {
        assert!(signed(terms).supersedes(&stored), "{terms:?}");
        assert!(!stored.supersedes(&signed(terms)), "a replay undoes {terms:?}");
    }
    for terms in [&[(2, 20)][..], &[(3, 30)], &[(2, 25), (3, 30)], &[]] {
        assert!(!signed(terms).supersedes(&stored), "{terms:?}");
    }
}

#[test]
fn the_terms_follow_the_key() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 2 --operators 3"));
    sign_two_statements(&folder);
    folder.ok(&end_term("./descriptor.json", 10));
    fs::remove_dir_all(folder.file("history")).unwrap();

    folder.ok(&end_term("./second", 20)).assert_stderr("from r11 until r20");
    assert_eq!(ends(&folder, "."), [(1, 10), (2, 20)]);
    folder.ok(&format!("descriptor show ./{KEY_COPY}")).assert_stdout("from r1 until r10");

    folder.refuses(&end_term("./second", 15), "Pass --shorten");
    folder.refuses(&(end_term("./second", 25) + " --shorten"), "already ends at r20");
    let foreign = format!("descriptor history --key ./offline/operator-1.key --merge ./{KEY_COPY} --to ./");
    folder.refuses(&foreign, "another key or instance");
}

#[test]
fn a_repaired_history_reaches_the_aggregator() {
    let (folder, _nodes) = running();
    sign_two_statements(&folder);
    let blind = "descriptor publish ./third --descriptor ./descriptor.json";
    let publish = || folder.ok(&format!("{blind} --secret-file ./server-3/secret"));
    folder.ok(&end_term("./second", 900));
    folder.run(blind).assert_code(1).assert_stderr("--secret-file");
    publish();

    lose_own_copies(&folder);
    folder.ok(&end_term("./descriptor.json", 10));
    let refused = publish();
    refused.assert_stderr("your history was not sent");
    assert_eq!(ends(&folder, SERVED), [(2, 900)]);

    let served = refused.stderr.split_once("--merge ").unwrap().1.trim();
    folder.ok(&format!("descriptor history --key {KEY} --to ./ --merge {served}"));
    publish();
    assert_eq!(ends(&folder, SERVED), [(1, 10), (2, 900)]);

    folder.ok(&(end_term("./second", 20) + " --shorten"));
    publish();
    assert_eq!(ends(&folder, SERVED), [(1, 10), (2, 20)]);
}

#[test]
fn a_second_rotation_keeps_the_aggregators_terms() {
    let (folder, mut nodes) = running();
    let mut rotate = |old: &str, new: &str| {
        folder.ok(&format!("deployment rotate ./ {old} {}", reserved_address()));
        nodes.push(start(&folder.path, new, &[]));
        folder.ok("deployment publish ./").assert_stderr("signed your history");
        ends(&folder, SERVED)
    };

    let first = rotate("server-3", "server-4");
    lose_own_copies(&folder);
    let second = rotate("server-4", "server-5");

    assert_eq!(second.len(), 2);
    assert_eq!(second[..1], first);
}

#[test]
fn no_term_ends_without_a_record_of_the_new_server() {
    let (folder, _nodes) = running();
    folder.ok(&format!("deployment rotate ./ server-3 {}", reserved_address()));

    let published = folder.ok("deployment publish ./ --force --within 20s");

    published.assert_stderr("your history is not signed").assert_stderr(":ROUND");
    assert!(!folder.path.join("history").exists());
    assert!(folder.path.join("replaced-statement-1.json").exists());
}

/// A deployment of three operators in which a message has landed.
fn running() -> (Folder, Vec<Process>) {
    let [one, two, three, aggregator] = [(); 4].map(|()| reserved_address().to_string());
    let folder = Folder::init(&format!(
        "--servers {one},{two},{three} --aggregators {aggregator} --clients 2 --operators 3 {SHORT_ROUNDS}"
    ));
    let names = ["server-1", "server-2", "server-3", "aggregator-1", "client-1", "client-2"];
    let nodes = names.map(|name| start(&folder.path, name, &[]));
    assert_lands(&folder.path.join("client-1/state"), "early");
    (folder, nodes.into())
}

fn sign_two_statements(folder: &Folder) {
    for name in ["second", "third"] {
        folder.ok(&format!("descriptor sign --key {KEY} --to ./{name}"));
    }
}

/// The command that ends the term of the statement in a file.
fn end_term(previous: &str, last: u64) -> String {
    format!("descriptor history --key {KEY} --to ./ --previous {previous} --until {LOG}:{last}")
}

fn lose_own_copies(folder: &Folder) {
    fs::remove_dir_all(folder.file("history")).unwrap();
    fs::remove_file(folder.file(KEY_COPY)).unwrap();
}

/// The statements and last rounds of the only history in an archive's folder.
fn ends(folder: &Folder, archive: &str) -> Vec<(u64, u64)> {
    let mut files = fs::read_dir(folder.path.join(archive).join("history")).unwrap();
    let text = fs::read_to_string(files.next().unwrap().unwrap().path()).unwrap();
    let terms = parse_history(&text).unwrap().terms;
    terms.iter().flat_map(|(sequence, term)| term.until.values().map(|last| (*sequence, last.0))).collect()
}

/// A history with these statements and last rounds.
fn signed(ends: &[(u64, u64)]) -> History {
    let mut terms = BTreeMap::new();
    for &(sequence, last) in ends {
        terms
            .insert(sequence, Term { servers: [PeerId([2; 32])].into(), until: [(LOG, Round(last))].into() });
    }
    History::sign(NAME.to_owned(), terms, &Identity::from_secret(&NodeSecret::from_bytes([3; 32])))
}
