//! An operator's folder and machine under drawn commands, with kills, repeats, stale copies and edits by hand.
//!
//! After each command, the files have all of its change, or none of it. The rules for several operators have a test of
//! their own, in `deployment::rules::state_machine`.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::{env, fs, thread};

use proptest::prelude::{Just, any, prop_oneof};
use proptest::test_runner::{Config, RngSeed, TestRunner};

use super::Folder;
use super::independent::{MEMBERS, founded};
use crate::support::{NAME, size};

type Ids = BTreeSet<String>;

/// The folder is changed on a machine without the service, so that installing is a step of its own.
const DESK: usize = 9;

#[derive(Clone, Copy, Debug)]
enum Action {
    Admit,
    Remove,
    SetFloor,
    AddServer,
    Cancel,
    Publish,
    /// Deletes a member from the server's own list.
    EditList,
    /// Merges another operator's admission as git does.
    MergeLines,
    Install,
    InstallEarlier,
}

#[derive(Clone, Copy, Debug)]
enum Manner {
    Once,
    Twice,
    /// It is killed when this file appears, and is run again if it has had no effect.
    Killed(&'static str),
}

/// What a server runs with.
#[derive(Clone, Debug, PartialEq, Eq)]
struct View {
    clients: Ids,
    servers: Ids,
    pins: Ids,
    floor: usize,
}

struct Run {
    world: Folder,
    /// What the folder should have.
    model: View,
    /// The same for each folder `copyN`.
    copies: Vec<View>,
    /// Every member in the order of admission, because ids are random and a seed must choose the same ones.
    members: Vec<String>,
    /// The peers that the machine has dropped.
    dropped: Ids,
}

#[test]
fn every_sequence_of_commands_ends_as_the_model_says() {
    use Action::*;
    let actions = &[
        Admit,
        Admit,
        Remove,
        Remove,
        SetFloor,
        AddServer,
        Cancel,
        Publish,
        EditList,
        MergeLines,
        Install,
        Install,
        InstallEarlier,
    ];
    let manner = prop_oneof![
        3 => Just(Manner::Once),
        1 => Just(Manner::Twice),
        1 => Just(Manner::Killed(".zipnet-begun")),
        1 => Just(Manner::Killed(".zipnet-committed")),
    ];
    let step = (proptest::sample::select(actions), 0..1000_usize, manner, any::<bool>());
    let seed = env::var("SEED").map_or(0, |seed| seed.parse().unwrap());
    let config = Config {
        cases: size(2, 4, 100),
        rng_seed: RngSeed::Fixed(seed),
        max_shrink_iters: 30,
        failure_persistence: None,
        ..Config::default()
    };
    let outcome = TestRunner::new(config).run(&proptest::collection::vec(step, 1..30), |steps| {
        let mut run = Run::new();
        for (action, choice, manner, is_forced) in steps {
            run.step(action, choice, manner, is_forced);
            run.keep_copy();
        }
        run.step(Install, 0, Manner::Once, true);
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("SEED={seed}: {failure:?}"));
}

impl Run {
    fn new() -> Self {
        let world = founded();
        let members = Vec::from_iter((0..MEMBERS).map(|n| world.id(&format!("m{n}/client"))));
        let (clients, servers) =
            (members.iter().cloned().collect(), world.ids("o0/server o1/server o2/server"));
        let model = View { clients, pins: servers.clone(), servers, floor: MEMBERS / 2 };
        let mut run = Self { world, model, copies: Vec::new(), members, dropped: Ids::new() };
        run.keep_copy();
        run
    }

    fn shell(&self, script: &str) {
        assert!(
            Command::new("sh").args(["-c", script]).current_dir(&self.world.path).status().unwrap().success()
        );
    }

    fn keep_copy(&mut self) {
        self.shell(&format!("cp -r o0 copy{}", self.copies.len()));
        self.copies.push(self.model.clone());
    }

    fn step(&mut self, action: Action, choice: usize, manner: Manner, is_forced: bool) {
        let (old, mut new) = (self.model.clone(), self.model.clone());
        let fresh = format!("new{}", self.copies.len());
        let members =
            Vec::from_iter(self.members.iter().filter(|member| old.clients.contains(*member)).cloned());
        let (member, copy) = (members.get(choice % members.len().max(1)), choice % self.copies.len());
        let force = if is_forced { "--force" } else { "" };
        // The second value says whether the command may be refused.
        let (arguments, may_fail) = match (action, member) {
            (Action::Admit, _) | (Action::Remove | Action::EditList, None) => {
                new.clients.insert(self.new_member(&fresh));
                (format!("add o0 client --request {fresh}.request"), false)
            }
            (Action::Remove, Some(member)) => {
                new.clients.remove(member);
                (format!("remove o0 {member}"), members.len() <= old.floor)
            }
            (Action::EditList, Some(member)) => {
                self.shell(&format!("sed -i /{member}/d o0/server/allowed-clients"));
                self.model.clients.remove(member);
                return assert!(self.world.attempt(0, "check o0").unwrap_err().contains("lacks"));
            }
            (Action::SetFloor, _) => {
                new.floor = 2 + choice % 4;
                (format!("set o0 --min-participants {} --force", new.floor), false)
            }
            // A kill may leave a key's copy of a statement that the folder lacks. Only `--force` supersedes it.
            (Action::AddServer, _) => {
                new.servers.insert(self.world.request(&fresh, &format!("server {fresh}.example:1")));
                (format!("add o0 server --request {fresh}.request --key k0 --force"), false)
            }
            (Action::Cancel, _) => {
                new.servers.clone_from(&old.pins);
                ("cancel o0 --key k0 --force".to_owned(), old == new)
            }
            (Action::Publish, _) => {
                self.world.ok(
                    "descriptor create ./k0.last --refresh ./o0/descriptor.json --to ./o0/descriptor.json",
                );
                new.pins.clone_from(&old.servers);
                ("apply o0".to_owned(), false)
            }
            (Action::MergeLines, _) => {
                new.clients.insert(format!("#zipnet:pending {}", self.new_member(&fresh)));
                self.shell(&format!("cp -r copy{copy} branch-{fresh}"));
                self.world.must(DESK, &format!("add branch-{fresh} client --request {fresh}.request"));
                self.shell(&format!(
                    "git merge-file --union o0/deployment.toml copy{copy}/deployment.toml branch-{fresh}/deployment.toml"
                ));
                ("apply o0".to_owned(), false)
            }
            (Action::Install, _) => return self.install("o0", &old, manner, force),
            (Action::InstallEarlier, _) => {
                return self.install(&format!("copy{copy}"), &self.copies[copy].clone(), manner, "");
            }
        };
        match self.execute(&arguments, manner, "o0", &new, &|| self.in_folder()) {
            Ok(()) => self.model = new,
            Err(reason) => assert!(may_fail, "{arguments}: {reason}"),
        }
    }

    fn new_member(&mut self, name: &str) -> String {
        let member = self.world.request(name, "client");
        self.members.push(member.clone());
        member
    }

    fn install(&mut self, folder: &str, wanted: &View, manner: Manner, force: &str) {
        let (before, arguments) = (self.installed(), format!("install {folder}/server {force}"));
        let outcome = self.execute(&arguments, manner, "root0/etc", wanted, &|| self.installed());
        let peers = |view: &View| &view.clients | &view.servers;
        let is_weaker = wanted.floor < before.floor
            || !peers(wanted).is_disjoint(&self.dropped)
            || !wanted.pins.is_superset(&before.pins);
        if is_weaker || !folder.starts_with("copy") {
            assert_eq!(outcome.is_ok(), !is_weaker || !force.is_empty(), "{arguments}: {outcome:?}");
        }
        self.dropped.extend(&peers(&before) - &peers(&self.installed()));
    }

    /// Runs a command that changes `folder`. It must leave the old state with an error, or the wanted one.
    fn execute(
        &self,
        arguments: &str,
        manner: Manner,
        folder: &str,
        wanted: &View,
        look: &dyn Fn() -> View,
    ) -> Result<(), String> {
        let before = look();
        let machine = if folder == "o0" { DESK } else { 0 };
        if let Manner::Killed(marker) = manner {
            let mut child = self
                .world
                .on_machine(machine, arguments)
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .unwrap();
            while child.try_wait().unwrap().is_none() && !self.world.path.join(folder).join(marker).exists() {
                thread::sleep(std::time::Duration::from_micros(100));
            }
            child.kill().unwrap();
            child.wait().unwrap();
            // Any command on that folder recovers it, even one that fails.
            drop(self.world.attempt(0, &format!("check {folder}")));
            if look() != before {
                assert_eq!(look(), *wanted, "{arguments} was killed");
                return Ok(());
            }
        }
        let outcome = match self.world.attempt(machine, arguments) {
            Err(reason) if reason.contains("has been removed already") => Ok(()),
            outcome => {
                outcome.map(drop).inspect_err(|reason| assert!(reason.contains("error: "), "{reason}"))
            }
        };
        if let Manner::Twice = manner {
            drop(self.world.attempt(machine, arguments));
        }
        assert_eq!(look(), *if outcome.is_ok() { wanted } else { &before }, "{arguments}: {outcome:?}");
        outcome
    }

    fn in_folder(&self) -> View {
        self.view("o0/server", "o0/server/node.env", self.world.list("o0/server", "ALLOWED_SERVERS"))
    }

    fn installed(&self) -> View {
        let public = format!("root0/etc/zipnet-public/{NAME}");
        self.view(
            &public,
            &format!("root0/etc/zipnet/{NAME}.env"),
            self.lines(&format!("{public}/allowed-servers")),
        )
    }

    fn view(&self, folder: &str, settings: &str, servers: Ids) -> View {
        let descriptor = self.world.json(&format!("{folder}/descriptor.json"));
        let named = descriptor["statements"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|it| it["servers"].as_array().unwrap());
        let floor = descriptor["min_participants"].to_string().parse().unwrap();
        assert!(self.lines(settings).contains(&format!("ZIPNET_MIN_PARTICIPANTS={floor}")));
        let pins = named.map(|it| it.as_str().unwrap().to_owned()).collect();
        let lines = self.lines(&format!("{folder}/allowed-clients"));
        let clients =
            lines.iter().map(|line| line.trim_start_matches("#zipnet:accepted ").to_owned()).collect();
        View { clients, servers, pins, floor }
    }

    fn lines(&self, file: &str) -> Ids {
        fs::read_to_string(self.world.file(file)).unwrap().lines().map(str::to_owned).collect()
    }
}
