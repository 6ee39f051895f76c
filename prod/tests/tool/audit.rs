//! `zipnet audit` on the logs of real processes, both unchanged and tampered with.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod verdicts;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use serde_json::{Value, json};
use tempfile::TempDir;
use zipnet_core::signatures::checkpoint::{Note, Origin};
use zipnet_core::types::id::Digest;
use zipnet_facts::{Fact, RoundEnd};
use zipnet_reports_format::audit_log::{Entry, Header, Reader, Writer};

use crate::support::attacker::identity;
use crate::support::{Ended, Instance, NAME, until, zipnet};

/// The node whose log is tampered with. It has one file.
const CULPRIT: &str = "server-1";

static RUN: LazyLock<Run> = LazyLock::new(Run::live);

/// The output of an instance in which `server-3` was killed and restarted.
#[derive(Clone)]
struct Run {
    /// By node, the oldest first.
    files: BTreeMap<String, Vec<Vec<u8>>>,
    /// What a reader has printed.
    broadcasts: Vec<Value>,
}

struct AuditLog {
    header: Header,
    entries: Vec<Entry>,
}

type Change = fn(&mut Vec<Entry>);

#[test]
fn honest_logs_are_verified_also_those_of_a_killed_server() {
    let honest = RUN.audit(&[]);
    for check in [
        "integrity",
        "signatures",
        "witnesses",
        "completeness",
        "agreement",
        "complete-roster",
        "chain",
        "one-leader",
    ] {
        finds(&honest, 0, "verified", check, "");
    }
    // The killed server may have truncated its log after its last line.
    finds(&honest, 0, "no cases", "durability", "");
    let mut alone = RUN.clone();
    alone.files.retain(|node, _| node == CULPRIT);
    finds(&alone.audit(&[]), 3, "cannot tell", "witnesses", "no other log vouches");
    zipnet(&["audit", "/nowhere"]).assert_code(3).assert_stdout("/nowhere");
}

#[test]
fn an_emptied_log_is_named_and_one_of_another_instance_is_refused() {
    let mut run = RUN.clone();
    run.rewrite(CULPRIT, CULPRIT, |log| log.header.instance = "other".to_owned());
    assert!(run.audit(&[]).stderr.contains("one instance at a time"));
    run.of(CULPRIT)[0].clear();
    let said = run.audit(&[]).stdout;
    assert!(
        said.contains(&format!("not audited: the log of {}", identity(CULPRIT).peer().short())),
        "{said}"
    );
    assert!(said.contains("it ends before its first line"), "{said}");
}

#[test]
fn a_flipped_bit_breaks_the_chain() {
    let mut run = RUN.clone();
    *run.of(CULPRIT)[0].iter_mut().nth_back(40).unwrap() ^= 1;
    finds(&run.audit(&[]), 1, "VIOLATED", "integrity", "damaged from byte");
}

#[test]
fn an_edit_with_a_repaired_chain_lacks_the_signature_and_frames_nobody() {
    let mut run = RUN.clone();
    run.rewrite(CULPRIT, "a thief", |log| end(&mut log.entries).record.0[0] ^= 1);
    let audit = run.audit(&[]);
    finds(&audit, 1, "VIOLATED", "signatures", &identity(CULPRIT).peer().short());
    finds(&audit, 1, "verified", "integrity", "");
    finds(&audit, 1, "verified", "agreement", "");
}

#[test]
fn a_log_that_its_own_node_has_rewritten_contradicts_the_witnesses() {
    let mut same = RUN.clone();
    same.rewrite(CULPRIT, CULPRIT, |_| {});
    finds(&same.audit(&[]), 0, "verified", "witnesses", "");
    let changes: [Change; 4] = [
        |entries| entries[3].at += 1,
        |entries| drop(entries.remove(3)),
        |entries| entries.swap(3, 4),
        |entries| entries.insert(3, entries[3].clone()),
    ];
    for change in changes {
        let mut run = RUN.clone();
        run.rewrite(CULPRIT, CULPRIT, |log| change(&mut log.entries));
        // One witness is enough.
        run.files.remove("server-3");
        let audit = run.audit(&[]);
        finds(&audit, 1, "verified", "signatures", "");
        finds(
            &audit,
            1,
            "VIOLATED",
            "witnesses",
            &format!("{} was rewritten", identity(CULPRIT).peer().short()),
        );
    }
}

#[test]
fn witnesses_expose_a_truncated_withheld_or_renamed_log() {
    let changes: [fn(&mut Run); 3] = [
        |run| run.rewrite(CULPRIT, CULPRIT, |log| log.entries.truncate(5)),
        |run| drop(run.of("server-3").pop()),
        |run| run.rewrite(CULPRIT, CULPRIT, |log| log.header.process = "07".repeat(8)),
    ];
    for change in changes {
        let mut run = RUN.clone();
        change(&mut run);
        finds(&run.audit(&[]), 3, "cannot tell", "completeness", "has seen");
    }
}

#[test]
fn a_witness_that_makes_up_a_checkpoint_is_the_one_accused() {
    let mut run = RUN.clone();
    run.rewrite(CULPRIT, CULPRIT, |log| {
        let Fact::Witnessed { checkpoint, .. } = last(&mut log.entries, "witnessed") else { panic!() };
        let mut note: Note = checkpoint.parse().unwrap();
        note.checkpoint.tree.root = Digest([7; 32]);
        *checkpoint = note.to_string();
    });
    finds(
        &run.audit(&[]),
        1,
        "VIOLATED",
        "witnesses",
        &format!("{} has forged", identity(CULPRIT).peer().short()),
    );
}

#[test]
fn misbehaviour_in_logs_that_are_whole_violates_its_property() {
    let deeds: [(&str, &str, Change); 6] = [
        ("complete-roster", "2 of 3 partials", |entries| end(entries).partials.truncate(2)),
        ("agreement", "", |entries| end(entries).record.0[0] ^= 1),
        ("chain", "", |entries| end(entries).previous.0[0] ^= 1),
        ("participant-floor", "its floor is 2", |entries| {
            let Fact::PartialMade { participants, .. } = last(entries, "partial-made") else { panic!() };
            *participants = 1;
        }),
        ("keystream-once", "two aggregates", |entries| {
            let place = entries.iter().rposition(|it| it.account.fact.name() == "partial-made").unwrap();
            entries.insert(place, entries[place].clone());
            let Fact::PartialMade { aggregate, .. } = last(entries, "partial-made") else { panic!() };
            aggregate.0[0] ^= 1;
        }),
        ("round-numbers", "a second header", |entries| {
            let Fact::RoundOpened { round, .. } = last(entries, "round-opened") else { panic!() };
            round.0 -= 1;
        }),
    ];
    // As if the servers had told it like this from the beginning, and witnessed nothing.
    let mut whole = RUN.clone();
    for server in ["server-1", "server-2", "server-3"] {
        whole.rewrite(server, server, |log| log.entries.retain(|it| it.account.fact.name() != "witnessed"));
    }
    let before = whole.audit(&[]);
    for (check, words, deed) in deeds {
        finds(&before, 0, "verified", check, "");
        let mut run = whole.clone();
        run.rewrite(CULPRIT, CULPRIT, |log| deed(&mut log.entries));
        finds(&run.audit(&[]), 1, "VIOLATED", check, words);
    }
}

#[test]
fn broadcasts_are_compared_with_their_signatures_and_with_the_logs() {
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("broadcasts");
    let audit = |run: &Run, lines: &[Value]| {
        fs::write(&file, lines.iter().map(|line| format!("{line}\n")).collect::<String>()).unwrap();
        run.audit(&["--broadcasts", file.to_str().unwrap()])
    };
    let all = &RUN.broadcasts;
    finds(&audit(&RUN, all), 0, "verified", "broadcasts", "");
    let good = all.iter().find(|it| it["confirmed"] == true && it["slots"][0]["text"].is_string()).unwrap();
    let note: Note = good["checkpoint"].as_str().unwrap().parse().unwrap();
    let fewer = Note { signatures: note.signatures[1..].to_vec(), ..note };
    // The whole committee has shown this reader another record than it has written down.
    let (mut checkpoint, other) = (note.checkpoint, Digest([7; 32]));
    let Origin::Round { record, .. } = &mut checkpoint.origin else { panic!() };
    *record = other;
    let signatures =
        ["server-1", "server-2", "server-3"].map(identity).map(|it| (it.peer(), checkpoint.sign(&it)));
    let second = Note { checkpoint, signatures: signatures.into() };
    for (change, words) in [
        (json!({ "slots": [{ "slot": 0, "text": "never said" }] }), "signed different messages"),
        (json!({ "slots": [] }), "signed different messages"),
        (json!({ "Slots": [] }), "an extra field"),
        (json!({ "participants": 200 }), "a different number of participants"),
        (json!({ "servers": [good["servers"][0]] }), "a different roster"),
        (json!({ "checkpoint": fewer.to_string() }), "lacks signatures"),
        (json!({ "digest": other }), "belongs to a different record"),
        (json!({ "digest": other, "checkpoint": second.to_string() }), "the logs have a different record"),
    ] {
        let mut line = good.clone();
        line.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        finds(&audit(&RUN, &[line]), 1, "VIOLATED", "broadcasts", words);
    }
    // One log that tells the same lie does not outvote the others, wherever it stands among them.
    for liar in ["server-1", "server-2", "server-3"] {
        let (mut run, mut line, alone) = (RUN.clone(), good.clone(), [identity(liar).peer()]);
        line["servers"] = json!(alone);
        run.rewrite(liar, liar, |log| {
            for entry in &mut log.entries {
                if let Fact::RoundFinalized { end } = &mut entry.account.fact {
                    end.servers = alone.into();
                }
            }
        });
        finds(&audit(&run, &[line]), 1, "VIOLATED", "broadcasts", "a different roster");
    }
    let ends = [all[0].clone(), all.last().unwrap().clone()];
    finds(&audit(&RUN, &ends), 3, "cannot tell", "broadcasts", "lacks records between");
    let reversed = Vec::from_iter(all.iter().rev().cloned());
    finds(&audit(&RUN, &reversed), 1, "VIOLATED", "broadcasts", "after a later round");
    finds(&audit(&RUN, &[]), 3, "cannot tell", "broadcasts", "no broadcast");
    let mut serverless = RUN.clone();
    serverless.files.retain(|node, _| node == "aggregator-1");
    finds(&audit(&serverless, all), 3, "cannot tell", "broadcasts", "no log shows");
    let wrong = audit(&RUN, &[good.clone(), json!("a secret")]);
    finds(&wrong, 3, "cannot tell", "broadcasts", "line 2");
    assert!(![wrong.stdout, wrong.stderr].concat().contains("secret"));
}

#[test]
fn what_happened_becomes_a_scenario() {
    let folder = TempDir::new().unwrap();
    let extract = |run: &Run, name: &str, code: i32| {
        let file = folder.path().join(name);
        let flags = ["--extract", file.to_str().unwrap()];
        assert_eq!([run.audit(&flags).code, run.audit(&flags).code], [code, 78], "no file is replaced");
        let text = fs::read_to_string(&file).unwrap();
        zipnet_scenarios_format::read(name, &text).unwrap_or_else(|mistakes| panic!("{mistakes:?}\n{text}"));
        for part in ["servers = 3\naggregators = 1\nclients = 2\n", r#"ZIPNET_ROUND_PERIOD = "1000ms""#] {
            assert!(text.contains(part), "{part}: {text}");
        }
        text
    };
    let text = extract(&RUN, "all.toml", 0);
    let legend = format!(" is {}", identity("server-3").peer());
    let killed = text.lines().find_map(|line| line.strip_prefix("# ")?.strip_suffix(&legend)).unwrap();
    let deeds: Vec<_> = text
        .lines()
        .filter_map(|line| Some(line.split_once(&format!(" s, {killed} "))?.1.trim_end_matches(".\"")))
        .collect();
    assert!(
        deeds.ends_with(&["exits without a clean shutdown", "is started", "shuts down cleanly"]),
        "{text}"
    );
    let mut alone = RUN.clone();
    alone.files.retain(|node, _| node == CULPRIT);
    assert!(!extract(&alone, "alone.toml", 3).contains("KILL"));
}

impl Run {
    fn live() -> Self {
        let mut instance = Instance::start(2, |node| {
            // Witnesses take seconds, and each round in that time makes every audit slower.
            if node.role == "server" {
                node.set("ZIPNET_ROUND_PERIOD", "1s");
            }
            if node.role != "client" {
                let folder = node.folder.with_extension("logs").display().to_string();
                node.set("ZIPNET_AUDIT_LOG", folder);
            } else if node.name == "client-1" {
                node.set("ZIPNET_MESSAGE", "no\ttext");
            }
        });
        let state = instance.folder().join("reader");
        let (peer, round) = (&instance.aggregator.peer, instance.clients[0].assert_own_message_lands());
        let from = ["tail", "--instance", NAME, "--bootstrap", peer, "--from", &round, "--count", "4"];
        let to = ["--format", "json", "--state-dir", state.to_str().unwrap()];
        let read = zipnet(&[&from[..], &to].concat());
        read.assert_code(0);
        let broadcasts = read.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        wait_witnessed(&instance);
        instance.servers[2].process_mut().kill();
        drop_torn_block(&instance.servers[2].folder);
        instance.servers[2].start();
        instance.wait_rounds(2);
        wait_witnessed(&instance);
        let mut files = BTreeMap::new();
        for node in instance.nodes_mut().filter(|node| node.role != "client") {
            node.stop();
            files.insert(node.name.clone(), files_beside(&node.folder));
        }
        Self { files, broadcasts }
    }

    fn of(&mut self, node: &str) -> &mut Vec<Vec<u8>> {
        self.files.get_mut(node).unwrap()
    }

    /// Rewrites a node's files with consistent sequence numbers and hash chain, signed with the key of `signer`.
    fn rewrite(&mut self, node: &str, signer: &str, change: impl Fn(&mut AuditLog)) {
        for bytes in self.of(node) {
            let mut log = read(bytes);
            change(&mut log);
            bytes.clear();
            let mut writer = Writer::new(bytes, &log.header, identity(signer)).unwrap();
            for (mut entry, seq) in log.entries.into_iter().zip(0..) {
                entry.account.seq = seq;
                writer.tell(&entry).unwrap();
            }
            writer.flush().unwrap();
        }
    }

    fn audit(&self, flags: &[&str]) -> Ended {
        let folder = TempDir::new().unwrap();
        for (number, bytes) in self.files.values().flatten().enumerate() {
            fs::write(folder.path().join(format!("{number}.audit")), bytes).unwrap();
        }
        zipnet(&[&["audit", folder.path().to_str().unwrap()], flags].concat())
    }
}

/// Waits until the first two servers have written down a checkpoint of each file of the others.
fn wait_witnessed(instance: &Instance) {
    for witness in &instance.servers[..2] {
        let others = instance.servers_and_aggregator().filter(|it| it.name != witness.name);
        for process in others.flat_map(|it| files_beside(&it.folder)).map(|file| read(&file).header.process) {
            let names = |it: &Entry| matches!(&it.account.fact, Fact::Witnessed { checkpoint, .. } if checkpoint.contains(&process));
            until("a file is witnessed", || {
                read(&files_beside(&witness.folder)[0]).entries.into_iter().find(names)
            });
        }
    }
}

/// SIGKILL can end a write between two pages, and the audit rightly calls such a log incomplete. No witness has the
/// checkpoint of that block, so the log without it is that of a slightly earlier kill.
fn drop_torn_block(state: &Path) {
    let path = fs::read_dir(state.with_extension("logs")).unwrap().next().unwrap().unwrap().path();
    let bytes = fs::read(&path).unwrap();
    let mut reader = Reader::open(std::io::Cursor::new(&bytes)).unwrap().unwrap();
    reader.entries().unwrap();
    if let Some(damage) = reader.damage() {
        fs::write(&path, &bytes[..usize::try_from(damage.offset).unwrap()]).unwrap();
    }
}

fn files_beside(state: &Path) -> Vec<Vec<u8>> {
    let files = fs::read_dir(state.with_extension("logs")).unwrap();
    let mut paths: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    paths.sort();
    paths.iter().map(|path| fs::read(path).unwrap()).collect()
}

fn read(bytes: &[u8]) -> AuditLog {
    let mut reader = Reader::open(std::io::Cursor::new(bytes)).unwrap().unwrap();
    AuditLog { entries: reader.entries().unwrap(), header: reader.header }
}

fn last<'a>(entries: &'a mut [Entry], name: &str) -> &'a mut Fact {
    entries.iter_mut().map(|entry| &mut entry.account.fact).rfind(|fact| fact.name() == name).unwrap()
}

fn end(entries: &mut [Entry]) -> &mut RoundEnd {
    let Fact::RoundFinalized { end } = last(entries, "round-finalized") else { panic!() };
    end
}

/// Asserts the audit's exit code, its verdict on a check, and these words in the following line.
#[track_caller]
fn finds(audit: &Ended, code: i32, judgement: &str, check: &str, words: &str) {
    let begin = format!("{judgement:<12} {check} ");
    let detail = audit.stdout.lines().skip_while(|line| !line.starts_with(&begin)).nth(1);
    let is_found = detail.is_some_and(|detail| detail.contains(words));
    assert!(audit.code == code && is_found, "{begin}{words}:\n{}{}", audit.stdout, audit.stderr);
}
