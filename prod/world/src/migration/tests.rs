//! Tests of the migration, on stored state folders of format 1.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;

use redb::{ReadableTable, Table, TableDefinition};
use serde_json::Value;
use tempfile::TempDir;
use zipnet_core::crypto::key::{Identity, Signature};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, LogId, Role, Round};
use zipnet_core::wire;
use zipnet_core::wire::message::{self, HeaderSignature};
use zipnet_link::config::{Build, parse_peer};
use zipnet_node::consensus::{codec, types};

use super::*;
use crate::disk::Content;

const YOUNG: &str = "hex-young";
const SNAPSHOT: &str = "text-snapshot";

/// An unpacked archive of `tests/fixtures/state-format-1`.
struct Fixture {
    scratch: TempDir,
    archive: String,
    facts: Value,
    /// The configuration for each set of variables so far, because text secrets are slow to stretch.
    configs: RefCell<BTreeMap<BTreeMap<String, String>, Config>>,
}

fn unpack(archive: &str, into: &Path) {
    assert!(Command::new("tar").args(["-xJf", archive, "-C"]).arg(into).status().unwrap().success());
}

impl Fixture {
    fn new(name: &str) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let archive = format!("{}/tests/fixtures/state-format-1/{name}.tar.xz", env!("CARGO_MANIFEST_DIR"));
        unpack(&archive, scratch.path());
        let facts = serde_json::from_slice(&fs::read(scratch.path().join("facts.json")).unwrap()).unwrap();
        Self { scratch, archive, facts, configs: RefCell::default() }
    }

    /// Undoes all changes to a node's folder.
    fn restore(&self, node: &str) {
        fs::remove_dir_all(self.path(node)).unwrap();
        unpack(&self.archive, self.scratch.path());
    }

    fn path(&self, node: &str) -> PathBuf {
        self.scratch.path().join(node)
    }

    fn peer(&self, node: &str) -> PeerId {
        parse_peer(self.facts["peers"][node].as_str().unwrap()).unwrap()
    }

    /// The configuration that a node had, with changes, after its derivation was chosen.
    fn config(&self, node: &str, changes: &[(&str, &str)]) -> Config {
        let role = Role::ALL.into_iter().find(|role| node.starts_with(role.name())).unwrap();
        let path = self.path(node);
        let mut variables = vec![
            ("ZIPNET_INSTANCE", "acme.tests"),
            ("ZIPNET_SECRET", self.facts["secrets"][node].as_str().unwrap()),
            ("ZIPNET_STATE_DIR", path.to_str().unwrap()),
        ];
        if role == Role::Server {
            variables.push(("ZIPNET_COMMITTEE_SECRET", self.facts["committee_secret"].as_str().unwrap()));
        }
        let variables =
            variables.iter().chain(changes).map(|(name, value)| ((*name).into(), (*value).into()));
        let variables: BTreeMap<String, String> = variables.collect();
        let read = || Config::from_env(role, &variables, Build::CURRENT).unwrap().0;
        let mut config = self.configs.borrow_mut().entry(variables.clone()).or_insert_with(read).clone();
        derivation::choose(&mut config, &variables);
        config
    }

    fn plan(&self, node: &str, config: &Config) -> Result<Plan, MigrationError> {
        Plan::of(&self.path(node), config, peer_of(config))
    }

    fn former(&self, node: &str) -> Former {
        match self.plan(node, &self.config(node, &[])).unwrap() {
            Plan::Migrate(former) => former,
            other => panic!("{node}: {other:?}"),
        }
    }
}

fn peer_of(config: &Config) -> PeerId {
    Identity::from_secret(config.secret.as_ref().unwrap()).peer()
}

/// The bytes of the databases in a folder.
fn databases(folder: &Path) -> [Option<Vec<u8>>; 3] {
    DATABASES.map(|name| fs::read(folder.join(name)).ok())
}

fn edit_log<T>(folder: &Path, edit: impl FnOnce(&mut Table<'_, u64, &'static [u8]>) -> T) -> T {
    let database = redb::Database::open(folder.join(LOG_FILE)).unwrap();
    let transaction = database.begin_write().unwrap();
    let result = edit(&mut transaction.open_table(TableDefinition::new("log")).unwrap());
    transaction.commit().unwrap();
    result
}

#[test]
fn servers_with_unequal_logs_name_the_same_founders() {
    for name in [YOUNG, SNAPSHOT] {
        let fixture = Fixture::new(name);
        let servers = ["server-1", "server-2", "server-3"];
        let before = servers.map(|server| databases(&fixture.path(server)));
        let former = fixture.former("server-1");
        let voters: BTreeSet<_> = former.voters.iter().map(|id| id.peer).collect();
        assert_eq!(voters, servers.map(|server| fixture.peer(server)).into(), "{name}");
        let inherited = former.inherited.clone().unwrap();
        assert_eq!(inherited.retired, [fixture.peer("server-4")].into(), "{name}");
        assert_eq!(inherited.aggregator, Some(fixture.peer("aggregator-1")), "{name}");
        assert_eq!(fixture.former("server-2"), former, "{name}");
        assert_eq!(fixture.former("server-3"), former, "{name}");
        assert!(before == servers.map(|server| databases(&fixture.path(server))), "{name}: a file changed");

        let log = read_only::open(&fixture.path("server-1"), LOG_FILE).unwrap().unwrap();
        let log = redb::ReadableDatabase::begin_read(&log).unwrap();
        let log = log.open_table(TableDefinition::<u64, &[u8]>::new("log")).unwrap();
        assert_eq!(log.get(0).unwrap().is_none(), name == SNAPSHOT, "only a snapshot purges entries");
    }
}

#[test]
fn a_log_cut_at_any_entry_founds_the_same_log_or_shares_no_founder() {
    let fixture = Fixture::new(YOUNG);
    let (config, folder) = (fixture.config("server-1", &[]), fixture.path("server-1"));
    let retired = fixture.peer("server-4");
    let mut views = vec![fixture.former("server-1")];
    let mut rounds = vec![records(&folder).unwrap().len()];
    loop {
        edit_log(&folder, |log| drop(log.pop_last().unwrap()));
        // The first entries of a log are the same in both formats.
        let Plan::Migrate(former) = fixture.plan("server-1", &config).unwrap() else { break };
        rounds.push(records(&folder).unwrap().len());
        views.push(former);
    }
    rounds.dedup();
    assert_eq!(rounds, [2, 1, 0]);
    let state = |former: &Former| (former.voters.clone(), former.inherited.clone().unwrap().retired);
    views.dedup_by_key(|former| state(former));
    let has_vote = |former: &Former| former.voters.iter().any(|id| id.peer == retired);
    let stages: Vec<_> = views.iter().map(|former| (has_vote(former), state(former).1.len())).collect();
    assert_eq!(stages[..3], [(false, 1), (true, 1), (true, 0)], "removed, announced, a member");
    for (place, one) in views.iter().enumerate() {
        assert!(views[..place].iter().all(|other| other.founders().is_disjoint(&one.founders())), "{one:?}");
    }
}

#[test]
fn the_next_start_completes_a_migration_that_crashed_after_any_step() {
    let fixture = Fixture::new(SNAPSHOT);
    let path = fixture.path("server-1");
    let (before, config) = (databases(&path), fixture.config("server-1", &[]));
    for done in 0.. {
        fixture.restore("server-1");
        let (folder, plan) = (Folder::open(&path).unwrap(), fixture.plan("server-1", &config).unwrap());
        let steps = plan.steps(&folder, &config);
        steps[..done].iter().for_each(|step| step().unwrap());

        let restarted = fixture.config("server-1", &[]);
        assert_eq!((peer_of(&restarted), restarted.group()), (fixture.peer("server-1"), config.group()));
        fixture.plan("server-1", &restarted).unwrap().apply(&folder, &restarted).unwrap();
        assert!(databases(&path.join(KEPT)) == before, "after step {done}");
        assert_eq!(databases(&path), [None, None, None], "after step {done}");
        let noted = Former::from_text(&folder.read(founding::FILE).unwrap().unwrap()).unwrap();
        assert_eq!(Plan::Migrate(noted), plan, "after step {done}");
        assert_eq!(fixture.plan("server-1", &restarted).unwrap(), Plan::Keep, "after step {done}");
        if done == steps.len() {
            break;
        }
    }
}

#[test]
fn a_second_migration_keeps_both_sets_of_files_and_does_not_reuse_a_store_id() {
    let fixture = Fixture::new(YOUNG);
    let (path, config) = (fixture.path("server-1"), fixture.config("server-1", &[]));
    let (before, former) = (databases(&path), fixture.former("server-1"));
    let folder = Folder::open(&path).unwrap();
    Plan::Migrate(former.clone()).apply(&folder, &config).unwrap();
    let taken = Former { taken: true, ..former };
    folder.write(founding::FILE, &taken.text()).unwrap();
    for name in DATABASES {
        fs::copy(path.join(KEPT).join(name), path.join(name)).unwrap();
    }
    assert_eq!(fixture.former("server-1"), taken);
    Plan::Migrate(taken).apply(&folder, &config).unwrap();
    assert!(databases(&path.join(KEPT)) == before && databases(&path.join("format-1.1")) == before);
    assert_eq!(folder.wipe().unwrap(), Content::default());
    assert!(!path.exists());
}

#[test]
fn a_log_that_a_later_release_has_continued_is_not_migrated() {
    let fixture = Fixture::new(YOUNG);
    let (path, config) = (fixture.path("server-1"), fixture.config("server-1", &[]));
    // Release 8f9bb1c writes this file even if it appends nothing.
    fs::write(path.join(succession::FILE), format!("999 {}\n", Digest([1; 32]))).unwrap();
    assert!(fixture.plan("server-1", &config).unwrap().migrates());

    let command = wire::encode_command(&message::Command::SignHeader(HeaderSignature {
        log: LogId([1; 32]),
        round: Round(1),
        header: Digest([2; 32]),
        server: fixture.peer("server-1"),
        refused: Bitmap::new(2),
        signature: Signature([3; 64]),
    }));
    edit_log(&path, |log| {
        let mut entry = codec::decode_entry(log.last().unwrap().unwrap().1.value()).unwrap();
        entry.log_id.index += 1;
        entry.payload = types::Payload::Normal(types::Command(command.to_vec().into()));
        log.insert(entry.log_id.index, codec::encode_entry(&entry).as_slice()).unwrap();
    });
    assert_eq!(fixture.plan("server-1", &config).unwrap(), Plan::Keep);
}

#[test]
fn a_damaged_folder_is_refused_and_left_alone() {
    type Damage = fn(&Path);
    let damages: [(&str, Damage); 4] = [
        ("missing", |file| fs::remove_file(file).unwrap()),
        ("empty", |file| fs::write(file, "").unwrap()),
        ("cut off", |file| fs::write(file, &fs::read(file).unwrap()[..5_000]).unwrap()),
        ("overwritten", |file| {
            let mut bytes = fs::read(file).unwrap();
            bytes.iter_mut().skip(4_100).step_by(4_096).for_each(|byte| *byte ^= 0x55);
            fs::write(file, bytes).unwrap();
        }),
    ];
    for name in [YOUNG, SNAPSHOT] {
        let fixture = Fixture::new(name);
        let (path, config) = (fixture.path("server-3"), fixture.config("server-3", &[]));
        let refuse = |file: &str, damage: &str| {
            let damaged = databases(&path);
            let error = fixture.plan("server-3", &config).expect_err(&format!("{name}: {file} {damage}"));
            assert_eq!(error.code, ExitCode::Data, "{name}: {file} {damage}: {error}");
            assert!(error.to_string().contains(file), "{name}: {file} {damage}: {error}");
            assert!(databases(&path) == damaged, "{name}: {file} {damage}");
        };
        for file in DATABASES {
            let sound = fs::read(path.join(file)).unwrap();
            for (damage, act) in damages {
                act(&path.join(file));
                refuse(file, damage);
                fs::write(path.join(file), &sound).unwrap();
            }
        }
        edit_log(&path, |log| {
            let last = log.last().unwrap().unwrap().0.value();
            drop(log.remove(last - 1).unwrap());
        });
        refuse(LOG_FILE, "with a gap");
    }
}

#[test]
fn other_settings_and_a_retired_identity_are_refused() {
    let fixture = Fixture::new(YOUNG);
    let other = "5c".repeat(32);
    let table = [
        ("server-1", Some("ZIPNET_SECRET"), ExitCode::Data, "it belongs to peer"),
        ("server-1", Some("ZIPNET_COMMITTEE_SECRET"), ExitCode::Config, "another committee"),
        ("server-4", None, ExitCode::Refused, "retired"),
    ];
    for (node, variable, code, reason) in table {
        let changes = variable.map(|variable| (variable, other.as_str()));
        let error = fixture.plan(node, &fixture.config(node, changes.as_slice())).unwrap_err();
        assert!(error.code == code && error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn the_state_folder_decides_the_derivation_unless_the_operator_does() {
    let fixture = Fixture::new(SNAPSHOT);
    for node in ["aggregator-1", "client-1"] {
        assert_eq!(peer_of(&fixture.config(node, &[])), fixture.peer(node));
    }
    let (node, peer) = ("client-1", fixture.peer("client-1"));
    let standard = peer_of(&fixture.config(node, &[("ZIPNET_SECRET_DERIVATION", "standard")]));
    assert_ne!(standard, peer);

    // Default folders are named after the peer id.
    let home = fixture.path("home");
    let by_default = [("ZIPNET_STATE_DIR", ""), ("XDG_STATE_HOME", home.to_str().unwrap())];
    let default_of = |peer: PeerId| home.join("zipnet/acme.tests").join(peer.short());
    assert_eq!(peer_of(&fixture.config(node, &by_default)), standard);
    fs::create_dir_all(default_of(standard)).unwrap();
    fs::rename(fixture.path(node), default_of(peer)).unwrap();
    assert_eq!(peer_of(&fixture.config(node, &by_default)), peer);
    fs::write(default_of(standard).join("peers"), "").unwrap();
    assert_eq!(peer_of(&fixture.config(node, &by_default)), standard, "release 8f9bb1c has run since");

    // A new folder remembers the setting.
    assert_eq!(peer_of(&fixture.config(node, &[])), standard);
    let config = fixture.config(node, &[("ZIPNET_SECRET_DERIVATION", "legacy")]);
    derivation::remember(&Folder::open(&fixture.path(node)).unwrap(), &config).unwrap();
    assert_eq!(peer_of(&fixture.config(node, &[])), peer);
}

#[test]
fn a_rotated_committee_secret_has_the_standard_derivation() {
    let fixture = Fixture::new(SNAPSHOT);
    let config = fixture.config("server-1", &[("ZIPNET_COMMITTEE_SECRET", "another text for the committee")]);
    assert_eq!(peer_of(&config), fixture.peer("server-1"));
    assert!(matches!(config.derivations.committee, Derivation::Standard));
}
