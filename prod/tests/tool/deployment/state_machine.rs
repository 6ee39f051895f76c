//! Three operators run drawn commands, with kills, repeats, stale copies, merges and edits by hand.
//!
//! After each command, the folder's lists, pins and floor equal those of a simple model, or the command has failed and said
//! why. Nothing gets weaker without `--force`. In the end, all machines have installed what all operators have done.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::{env, fs, thread};

use proptest::prelude::{Just, any, prop_oneof};
use proptest::test_runner::{Config, RngSeed, TestRunner};

use super::Folder;
use super::independent::{MEMBERS, founded};
use crate::support::{NAME, size};

type Ids = BTreeSet<String>;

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
    /// Applies another operator's current description.
    Follow,
    /// Applies any earlier description.
    Merge,
    /// Merges it as git does.
    MergeLines,
    /// Copies it over the operator's own.
    Replace,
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

/// What one operator has done or heard of.
#[derive(Clone, Debug, Default)]
struct Model {
    admitted: Ids,
    servers: Ids,
    removed: Ids,
    /// By operator: how many statements it has signed, and the servers of the last published one.
    pins: [(usize, Ids); 3],
    floor: usize,
    revision: usize,
    /// This is never passed on.
    deleted_by_hand: Ids,
}

/// What a server runs with.
#[derive(Clone, Debug, PartialEq, Eq)]
struct View {
    clients: Ids,
    servers: Ids,
    pins: Ids,
    floor: usize,
}

impl Model {
    fn members(&self) -> Ids {
        &self.admitted - &self.removed
    }

    fn view(&self) -> View {
        let pins = self.pins.iter().flat_map(|(_, servers)| servers).cloned().collect();
        View {
            clients: &self.members() - &self.deleted_by_hand,
            servers: &self.servers - &self.removed,
            pins,
            floor: self.floor,
        }
    }

    fn hear(&mut self, other: &Self) {
        self.admitted = &self.admitted | &other.admitted;
        self.servers = &self.servers | &other.servers;
        self.removed = &self.removed | &other.removed;
        self.pins.iter_mut().zip(&other.pins).for_each(|(own, theirs)| *own = theirs.max(own).clone());
        if other.revision >= self.revision {
            self.set_floor(other.floor);
            self.revision = self.revision.max(other.revision);
        }
    }

    fn set_floor(&mut self, floor: usize) {
        self.revision += usize::from(floor != self.floor);
        self.floor = floor;
    }
}

struct Run {
    world: Folder,
    models: [Model; 3],
    /// By operator: how many statements it has signed, and the servers of the last one.
    signed: [(usize, Ids); 3],
    /// The operator and the model of each folder `copyN`.
    copies: Vec<(usize, Model)>,
    /// Every member in the order of admission, because ids are random and a seed must choose the same ones.
    members: Vec<String>,
    /// The peers that each machine has dropped.
    dropped: [Ids; 3],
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
        Follow,
        Follow,
        Merge,
        MergeLines,
        Replace,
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
    let step = (0..3_usize, proptest::sample::select(actions), 0..1000_usize, manner, any::<bool>());
    let seed = env::var("SEED").map_or(0, |seed| seed.parse().unwrap());
    let config = Config {
        cases: size(2, 6, 100),
        rng_seed: RngSeed::Fixed(seed),
        max_shrink_iters: 30,
        failure_persistence: None,
        ..Config::default()
    };
    let outcome = TestRunner::new(config).run(&proptest::collection::vec(step, 1..60), |steps| {
        let mut run = Run::new();
        for (operator, action, choice, manner, is_forced) in steps {
            run.step(operator, action, choice, manner, is_forced);
            run.keep_copy(operator);
        }
        run.converge();
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("SEED={seed}: {failure:?}"));
}

impl Run {
    fn new() -> Self {
        let world = founded();
        let pins = [0, 1, 2].map(|n| (0, world.ids(&format!("o{n}/server"))));
        let members = Vec::from_iter((0..MEMBERS).map(|n| world.id(&format!("m{n}/client"))));
        let (admitted, servers) =
            (members.iter().cloned().collect(), world.ids("o0/server o1/server o2/server"));
        let model = Model { admitted, servers, pins: pins.clone(), floor: MEMBERS / 2, ..Model::default() };
        let mut run = Self {
            world,
            models: [(); 3].map(|()| model.clone()),
            signed: pins,
            copies: Vec::new(),
            members,
            dropped: Default::default(),
        };
        (0..3).for_each(|operator| run.keep_copy(operator));
        run
    }

    fn shell(&self, script: &str) {
        assert!(
            Command::new("sh").args(["-c", script]).current_dir(&self.world.path).status().unwrap().success()
        );
    }

    fn keep_copy(&mut self, operator: usize) {
        self.shell(&format!("cp -r o{operator} copy{}", self.copies.len()));
        self.copies.push((operator, self.models[operator].clone()));
    }

    fn step(&mut self, n: usize, action: Action, choice: usize, manner: Manner, is_forced: bool) {
        let (old, mut new) = (self.models[n].clone(), self.models[n].clone());
        let fresh = format!("new{}", self.copies.len());
        let members = Vec::from_iter(self.members.iter().filter(|it| old.members().contains(*it)).cloned());
        let (member, copy) = (members.get(choice % members.len().max(1)), choice % self.copies.len());
        let force = if is_forced { "--force" } else { "" };
        // The second value says whether the command may be refused.
        let (arguments, may_fail) = match (action, member) {
            (Action::Admit, _) | (Action::Remove | Action::EditList, None) => {
                self.members.push(self.world.request(&fresh, "client"));
                new.admitted.extend(self.members.last().cloned());
                (format!("add o{n} client --request {fresh}.request"), false)
            }
            (Action::Remove, Some(member)) => {
                new.removed.insert(member.clone());
                (format!("remove o{n} {member}"), old.view().clients.len() <= old.floor)
            }
            (Action::EditList, Some(member)) => {
                self.shell(&format!("sed -i /{member}/d o{n}/server/allowed-clients"));
                self.models[n].deleted_by_hand.insert(member.clone());
                return assert!(self.world.attempt(n, &format!("check o{n}")).unwrap_err().contains("lacks"));
            }
            (Action::SetFloor, _) => {
                new.set_floor(2 + choice % 4);
                let is_risky = new.floor < old.floor || new.floor > members.len();
                (format!("set o{n} --min-participants {} {force}", new.floor), is_risky && !is_forced)
            }
            // A kill may leave a key's copy of a statement that the folder lacks. Only `--force` supersedes it.
            (Action::AddServer, _) => {
                let server = self.world.request(&fresh, &format!("server {fresh}.example:1"));
                self.signed[n].0 += 1;
                self.signed[n].1.insert(server.clone());
                new.servers.insert(server);
                (format!("add o{n} server --request {fresh}.request --key k{n} --force"), false)
            }
            (Action::Cancel, _) => {
                let planned = &self.signed[n].1 - &old.pins[n].1;
                self.signed[n] = (self.signed[n].0 + 1, old.pins[n].1.clone());
                new.removed.extend(planned.clone());
                (format!("cancel o{n} --key k{n} --force"), planned.is_empty())
            }
            (Action::Publish, _) => {
                let descriptor = format!("./o{n}/descriptor.json");
                self.world
                    .ok(&format!("descriptor create ./k{n}.last --refresh {descriptor} --to {descriptor}"));
                new.pins[n] = self.signed[n].clone();
                (format!("apply o{n}"), false)
            }
            (Action::Follow, _) => {
                new.hear(&self.models[choice % 3]);
                (format!("apply o{n} o{}/deployment.toml {force}", choice % 3), !is_forced)
            }
            (Action::Merge, _) => {
                new.hear(&self.copies[copy].1);
                (format!("apply o{n} copy{copy}/deployment.toml {force}"), !is_forced)
            }
            (Action::MergeLines | Action::Replace, _) => {
                return self.receive_file(n, copy, matches!(action, Action::Replace));
            }
            (Action::Install, _) => return self.install(n, &format!("o{n}"), &old.view(), manner, force),
            (Action::InstallEarlier, _) => {
                let own = Vec::from_iter((0..self.copies.len()).filter(|it| self.copies[*it].0 == n));
                let copy = own[choice % own.len()];
                return self.install(n, &format!("copy{copy}"), &self.copies[copy].1.view(), manner, "");
            }
        };
        let outcome =
            self.execute(n, &arguments, manner, &format!("o{n}"), &new.view(), &|| self.in_folder(n));
        assert!(outcome.is_ok() || may_fail, "{arguments}: {outcome:?}");
        if outcome.is_ok() {
            assert!(is_forced || new.floor >= old.floor, "{arguments} has lowered the floor");
            self.models[n] = new;
        }
    }

    /// Unless it is refused, it must lose nothing that either copy has.
    fn receive_file(&mut self, n: usize, copy: usize, replaces: bool) {
        let (own, theirs) = (format!("o{n}/deployment.toml"), format!("copy{copy}/deployment.toml"));
        self.shell(&if replaces {
            format!("cp {theirs} {own}")
        } else {
            format!("git merge-file --union {own} copy0/deployment.toml {theirs}")
        });
        let (old, mut new) = (&self.models[n], self.models[n].clone());
        new.hear(&self.copies[copy].1);
        if self.world.attempt(n, &format!("apply o{n}")).is_ok() {
            // Git does not merge the settings by their revision.
            let floor = self.in_folder(n).floor;
            assert!(floor == old.floor || floor == self.copies[copy].1.floor.max(old.floor));
            new.floor = floor;
            let text = self.world.read(&own);
            new.revision = text
                .lines()
                .find_map(|line| {
                    line.strip_prefix("  [\"min_participants\",")?.strip_suffix("],")?.parse().ok()
                })
                .unwrap_or(0);
            self.models[n] = new;
        } else {
            self.world.must(n, &format!("cancel o{n} --edits"));
        }
        assert_eq!(self.in_folder(n), self.models[n].view());
    }

    fn install(&mut self, n: usize, folder: &str, wanted: &View, manner: Manner, force: &str) {
        let (before, arguments) = (self.installed(n), format!("install {folder}/server {force}"));
        let outcome =
            self.execute(n, &arguments, manner, &format!("root{n}/etc"), wanted, &|| self.installed(n));
        let peers = |view: &View| &view.clients | &view.servers;
        let is_weaker = wanted.floor < before.floor
            || !peers(wanted).is_disjoint(&self.dropped[n])
            || !wanted.pins.is_superset(&before.pins);
        if is_weaker || !folder.starts_with("copy") {
            assert_eq!(outcome.is_ok(), !is_weaker || !force.is_empty(), "{arguments}: {outcome:?}");
        }
        self.dropped[n].extend(&peers(&before) - &peers(&self.installed(n)));
    }

    /// Runs a command that changes `folder`. It must leave the old state with an error, or the wanted one.
    fn execute(
        &self,
        n: usize,
        arguments: &str,
        manner: Manner,
        folder: &str,
        wanted: &View,
        look: &dyn Fn() -> View,
    ) -> Result<(), String> {
        let before = look();
        if let Manner::Killed(marker) = manner {
            let mut child = self
                .world
                .on_machine(n, arguments)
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
            drop(self.world.attempt(n, &format!("check {folder}")));
            if look() != before {
                assert_eq!(look(), *wanted, "{arguments} was killed");
                return Ok(());
            }
        }
        let outcome = match self.world.attempt(n, arguments) {
            Err(reason) if reason.contains("has been removed already") => Ok(()),
            outcome => {
                outcome.map(drop).inspect_err(|reason| assert!(reason.contains("error: "), "{reason}"))
            }
        };
        if let Manner::Twice = manner {
            drop(self.world.attempt(n, arguments));
        }
        assert_eq!(look(), *if outcome.is_ok() { wanted } else { &before }, "{arguments}: {outcome:?}");
        outcome
    }

    fn converge(&mut self) {
        for (operator, from) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
            self.step(operator, Action::Follow, from, Manner::Once, true);
        }
        for n in 0..3 {
            self.world.must(n, &format!("apply o{n} --overwrite"));
            self.world.must(n, &format!("install o{n}/server --force"));
            assert_eq!(
                self.installed(n),
                Model { deleted_by_hand: Ids::new(), ..self.models[0].clone() }.view()
            );
        }
    }

    fn in_folder(&self, n: usize) -> View {
        let node = format!("o{n}/server");
        self.view(&node, &format!("{node}/node.env"), self.world.list(&node, "ALLOWED_SERVERS"))
    }

    fn installed(&self, n: usize) -> View {
        let public = format!("root{n}/etc/zipnet-public/{NAME}");
        self.view(
            &public,
            &format!("root{n}/etc/zipnet/{NAME}.env"),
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
        View { clients: self.lines(&format!("{folder}/allowed-clients")), servers, pins, floor }
    }

    fn lines(&self, file: &str) -> Ids {
        fs::read_to_string(self.world.file(file)).unwrap().lines().map(str::to_owned).collect()
    }
}
