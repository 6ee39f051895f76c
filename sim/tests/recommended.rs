//! A scenario of schema 2 gets what `zipnet deployment create` writes.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    ADVERTISE, ALLOWED_CLIENTS, COMMITTEE_SECRET, COMMITTEE_SECRET_FILE, DESCRIPTOR, LISTEN, METRICS, SECRET,
    SECRET_FILE, STATE_DIR,
};
use zipnet_link::config::descriptor::Descriptor;
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::cast::{Cast, Hint, NodeId};
use zipnet_sim_engine::site::round_params;
use zipnet_sim_world::random::Random;

use crate::folder::Folder;
use crate::support::{SIM, Said};

/// The secrets, sockets and folders, which each machine has in its own way.
const OF_THE_MACHINE: [&str; 8] =
    [SECRET, SECRET_FILE, COMMITTEE_SECRET, COMMITTEE_SECRET_FILE, LISTEN, ADVERTISE, METRICS, STATE_DIR];

/// By name: a node's variables, with the content of a file in place of its path.
type Settings = BTreeMap<String, String>;

#[test]
fn the_smallest_instance_is_simulated_as_it_is_created() {
    compare("servers = 3\naggregators = 1\nclients = 2");
}

#[test]
fn a_standby_and_an_even_committee_are_simulated_as_they_are_created() {
    compare("servers = 4\naggregators = 2\nclients = 5");
}

#[test]
fn relays_are_simulated_as_they_are_created() {
    compare("servers = 5\naggregators = 4\nrelays = ['aggregator-3', 'aggregator-4']\nclients = 11");
}

#[test]
fn archives_are_simulated_as_they_are_created() {
    compare(
        "servers = 3\naggregators = 2\nrelays = 'aggregator-2'\nclients = 8\narchives = ['client-7', 'client-8']",
    );
}

#[test]
fn the_keys_of_a_deployment_are_simulated_as_their_flags_create_it() {
    let topology = "servers = 3\naggregators = 1\nclients = 5";
    for (keys, flags) in [
        ("[deployment]\nmin_operators = 2", "--min-operators 2"),
        ("env.ZIPNET_ROUND_PERIOD = '3s'", "--round-period 3s"),
        ("params.layout = 'slots'", "--layout slots"),
        ("params.num_slots = 8", "--num-slots 8"),
    ] {
        compare_with(topology, keys, flags);
    }
}

#[test]
fn create_names_one_participant_floor() {
    let cast = cast("servers = 3\naggregators = 1\nclients = 8", "");
    let summary = RealDeployment::create(&cast, "").summary;

    for text in
        ["floors        7 participants", "at least 7 of the 8", "7 of 8 members", "min_participants 4"]
    {
        assert!(summary.contains(text), "{text} is not in {summary}");
    }
}

fn compare(topology: &str) {
    compare_with(topology, "", "");
}

/// `keys` follow the topology, and `flags` those of the command.
fn compare_with(topology: &str, keys: &str, flags: &str) {
    let cast = cast(topology, keys);
    let real = RealDeployment::create(&cast, flags);

    for (node, member) in cast.all() {
        let simulated = comparable(simulated_settings(&cast, node), &BTreeMap::new());
        let created = comparable(real.settings(node), &real.simulated_ids);
        assert_eq!(simulated, created, "{} is simulated as on the left", member.name);
    }
}

fn cast(topology: &str, keys: &str) -> Cast {
    let text = format!(
        "schema = 2\ntitle = 't'\nprose = 'p'\nstep = [{{ id = 'a', say = 's', until.leader = {{}} }}]\n\
         [topology]\n{topology}\n{keys}"
    );
    let scenario = zipnet_scenarios_format::read("", &text).unwrap_or_else(|wrong| panic!("{}", wrong[0]));
    Cast::new(&scenario, Random::new(1))
}

fn simulated_settings(cast: &Cast, node: NodeId) -> Settings {
    let mut settings = cast.variables(node, &Hint::Default, &address);
    let files = cast.files(node, &settings, round_params(cast.deployment(node)), &address);
    settings.extend(files.into_iter().map(|(variable, text)| (variable.to_owned(), text)));

    // A scenario lists its readers' key and its spare identities from the start. Operators add them when needed.
    if let Some(mut list) = cast.client_list(node) {
        list.readers.retain(|reader| cast.all().any(|(node, _)| cast.peer(node) == *reader));
        settings.insert(ALLOWED_CLIENTS.to_owned(), list.to_string());
    }
    settings
}

/// No node is started, so nothing listens there.
fn address(node: NodeId) -> String {
    format!("127.0.0.1:{}", 4100 + node)
}

/// The folders that the real commands write for the nodes of a scenario, each as on its own machine.
struct RealDeployment {
    root: Folder,
    /// By node: the folder with its `node.env`.
    folders: BTreeMap<NodeId, PathBuf>,
    /// The simulated peer id for each real one.
    simulated_ids: BTreeMap<String, String>,
    /// What `create` has printed.
    summary: String,
}

impl RealDeployment {
    fn create(cast: &Cast, flags: &str) -> Self {
        let mut real = Self {
            root: Folder::temporary(),
            folders: BTreeMap::new(),
            simulated_ids: BTreeMap::new(),
            summary: String::new(),
        };
        let (archives, nodes): (Vec<_>, Vec<_>) = (0..cast.len()).partition(|node| cast.is_archive(*node));
        let requests = Vec::from_iter(nodes.iter().map(|node| real.request(cast, *node))).join(" ");

        let audience = if archives.is_empty() { "" } else { "--public" };
        real.summary = real.run(&format!("create server-1 {requests} {flags} {audience}"));
        for archive in archives {
            let before = real.folders_in("server-1");
            real.run(&format!("add server-1 archive https://{}.invalid", cast.name(archive)));
            let added = (&real.folders_in("server-1") - &before).pop_first().unwrap();
            real.folders.insert(archive, added);
        }

        let fingerprint =
            Descriptor::parse(&real.root.read("server-1/descriptor.json")).unwrap().fingerprint();
        let secret = real.root.read("server-1/server/committee-secret");
        for node in &nodes[1..] {
            let name = cast.name(*node);
            if cast.get(*node).role == Role::Server {
                real.root.write(&format!("{name}/server/committee-secret"), &secret);
            }
            real.run(&format!("apply {name} server-1/deployment.toml --fingerprint {fingerprint}"));
        }
        real
    }

    /// Returns the name of the request's file.
    fn request(&mut self, cast: &Cast, node: NodeId) -> String {
        let (name, role) = (cast.name(node), cast.get(node).role);
        let kind = if cast.is_relay(node) { "relay".to_owned() } else { role.to_string() };
        let more = match role {
            Role::Server => format!("{} --key {name}.key", address(node)),
            Role::Aggregator => address(node),
            Role::Client => String::new(),
        };
        let said =
            self.run(&format!("request {name} {kind} {more} --instance acme.mainnet --to {name}.request"));

        let peer = said.lines().find_map(|line| line.strip_prefix("peer id: ")).unwrap();
        self.simulated_ids.insert(peer.to_owned(), cast.peer(node).to_string());
        self.folders.insert(node, self.root.0.join(name).join(kind));
        format!("{name}.request")
    }

    fn run(&self, arguments: &str) -> String {
        let program = Path::new(SIM).with_file_name("zipnet");
        assert!(program.is_file(), "{} is missing: test with --workspace", program.display());

        let mut command = Command::new(program);
        command.env_clear().env("HOME", &self.root.0).current_dir(&self.root.0);
        Said::of(command.arg("deployment").args(arguments.split_whitespace())).exits(0).out
    }

    fn folders_in(&self, name: &str) -> BTreeSet<PathBuf> {
        let paths = fs::read_dir(self.root.0.join(name)).unwrap().map(|entry| entry.unwrap().path());
        paths.filter(|path| path.join("node.env").is_file()).collect()
    }

    fn settings(&self, node: NodeId) -> Settings {
        let read = |name: &str| fs::read_to_string(self.folders[&node].join(name)).unwrap();
        let text = read("node.env");
        let lines = text.lines().filter(|line| line.starts_with("ZIPNET_"));
        let setting = |line: &str| {
            let (name, value) = line.split_once('=').unwrap();
            let is_file = [DESCRIPTOR, ALLOWED_CLIENTS].contains(&name);
            (name.to_owned(), if is_file { read(value) } else { value.to_owned() })
        };
        lines.map(setting).collect()
    }
}

/// The settings with other peer ids, and without what makes no difference: defaults, and the order within lists.
fn comparable(mut settings: Settings, ids: &BTreeMap<String, String>) -> BTreeMap<String, BTreeSet<String>> {
    settings.retain(|name, value| {
        let is_default = Variable::named(name).unwrap().default() == Some(value);
        !is_default && !OF_THE_MACHINE.contains(&name.as_str())
    });

    let entries = |name: &str, value: &str| {
        let value = ids.iter().fold(value.to_owned(), |value, (from, to)| value.replace(from, to));
        if name == DESCRIPTOR {
            descriptor_entries(&value)
        } else {
            value.trim().split([',', '\n']).map(str::to_owned).collect()
        }
    };
    settings.iter().map(|(name, value)| (name.clone(), entries(name, value))).collect()
}

/// Each field of a descriptor, and each statement without its operator's key and signature.
fn descriptor_entries(text: &str) -> BTreeSet<String> {
    let mut fields: BTreeMap<String, Value> = serde_json::from_str(text).unwrap();
    let statements: Vec<BTreeMap<String, Value>> =
        serde_json::from_value(fields.remove("statements").unwrap()).unwrap();

    let mut entries = BTreeSet::from_iter(fields.iter().map(|(name, value)| format!("{name}: {value}")));
    for mut statement in statements {
        statement.retain(|name, _| !["operator", "signature"].contains(&name.as_str()));
        entries.insert(serde_json::to_string(&statement).unwrap());
    }
    entries
}
