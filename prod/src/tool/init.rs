//! `zipnet init`: the keys, descriptor and settings of a new deployment.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, ArgMatches, Command};
use zipnet_core::descriptor::{Declaration, ENTRIES_MAX};
use zipnet_core::id::{PeerId, Role};
use zipnet_core::instance::Instance;
use zipnet_core::params::RoundParams;
use zipnet_node::config::parse_peer_address;
use zipnet_node::descriptor::{Descriptor, statement_text};

use super::descriptor::{self, identity, last_statement_path, new_key};
use super::{Outcome, fresh_secret, parameters, quoted};
use crate::{files, flags};

/// The default of `ZIPNET_FIRST_VOTERS`, and the smallest committee that survives the loss of a server.
const SERVERS_MIN: usize = 3;

const INSTALL: &str = include_str!("init/install.sh");
const OFFLINE_NOTE: &str = "Move these operator keys to offline storage, and delete them here. No node needs them.\n\
     A key decides which servers the clients pin. Keep its .last file beside it.\n";

/// The command line.
pub(super) fn command() -> Command {
    let addresses = |name| {
        flags::option(name, "HOST:PORT,...")
            .required(true)
            .action(ArgAction::Append)
            .value_delimiter(',')
            .value_parser(address)
    };
    let count = |name, least: i64| {
        flags::option(name, "N").value_parser(clap::value_parser!(u16).range(least..=10_000))
    };
    Command::new("init")
        .override_usage("zipnet init [OPTIONS] <FOLDER> --instance <NAME> --clients <N>\n       --servers <HOST:PORT,...> --aggregators <HOST:PORT,...>")
        .about("Write the keys, descriptor and hardened settings of a new deployment into a new folder")
        .arg(
            Arg::new("folder")
                .required(true)
                .value_name("FOLDER")
                .value_parser(clap::value_parser!(PathBuf))
                .help("Folder to create; it must not exist"),
        )
        .arg(
            flags::option("instance", "NAME")
                .required(true)
                .value_parser(instance_name)
                .help("Name of the instance, such as acme.mixer.mainnet"),
        )
        .arg(addresses("servers").help("UDP addresses of at least three servers"))
        .arg(addresses("aggregators").help("UDP addresses of the aggregator, then of its standbys"))
        .arg(count("clients", 2).required(true).help("Number of clients; only these may take part"))
        .arg(count("min-participants", 2).default_value("2").help("Participant floor of servers and clients"))
        .arg(
            count("operators", 1)
                .default_value("1")
                .help("Number of operator keys; servers are assigned in turn"),
        )
        .args(parameters::arguments())
}

/// The name becomes part of a unit name and of file names.
fn instance_name(text: &str) -> Result<String, String> {
    Instance::new(text).map_err(|reason| reason.to_string())?;
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    is_plain.then(|| text.to_owned()).ok_or_else(|| {
        "expected letters, digits, '.', '_' and '-', starting with a letter or digit".to_owned()
    })
}

fn address(text: &str) -> Result<String, &'static str> {
    let parsed = parse_peer_address(&format!("{}@{}", PeerId::default(), text.trim())).ok();
    let address = parsed.and_then(|peer| peer.address).map(|address| address.0);
    address.ok_or("expected a host and port that other nodes can reach, such as server1.example:4100")
}

struct Node {
    role: Role,
    /// The name of its folder.
    name: String,
    secret: String,
    peer: PeerId,
    /// Clients have none.
    address: Option<String>,
}

struct Deployment {
    instance: String,
    params: RoundParams,
    min_participants: u16,
    operators: usize,
    nodes: Vec<Node>,
}

/// Writes the folder, or nothing.
pub(super) fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let params = match parameters::read(matches, environment) {
        Ok(params) => params,
        Err(code) => return Ok(code),
    };
    let deployment = Deployment::new(matches, params)?;
    let folder: &PathBuf = matches.get_one("folder").expect("clap requires it");
    DirBuilder::new().mode(0o700).create(folder).map_err(|reason| match reason.kind() {
        ErrorKind::AlreadyExists => {
            format!("{} exists, and init never overwrites: choose a new folder", folder.display())
        }
        _ => format!("failed to create {}: {reason}", folder.display()),
    })?;
    let descriptor = deployment.write(folder).map_err(|reason| {
        // This call created the folder, so it holds nothing else.
        drop(fs::remove_dir_all(folder));
        format!("failed to write {}: {reason}", folder.display())
    })?;
    flags::print(&deployment.next_steps(folder, &descriptor));
    Ok(0)
}

impl Deployment {
    fn new(matches: &ArgMatches, params: RoundParams) -> Result<Self, String> {
        let count = |name| *matches.get_one::<u16>(name).expect("it is required or has a default");
        let addresses =
            |name| Vec::from_iter(matches.get_many::<String>(name).into_iter().flatten().cloned());
        let (servers, aggregators) = (addresses("servers"), addresses("aggregators"));
        let (clients, min_participants, operators) =
            (count("clients"), count("min-participants"), usize::from(count("operators")));
        let mut seen = BTreeSet::new();
        if let Some(twice) =
            servers.iter().chain(&aggregators).find(|it| !seen.insert(it.to_ascii_lowercase()))
        {
            return Err(format!("{twice} is given twice: each node needs its own address"));
        }
        if servers.len() < SERVERS_MIN {
            return Err(format!(
                "--servers needs at least {SERVERS_MIN} addresses, to survive the loss of a server"
            ));
        }
        if operators > servers.len() {
            return Err("--operators exceeds the number of servers: each operator needs one".to_owned());
        }
        if servers.len().div_ceil(operators) + aggregators.len() > ENTRIES_MAX {
            return Err(format!(
                "a statement holds at most {ENTRIES_MAX} addresses: use more --operators or fewer nodes"
            ));
        }
        if min_participants > clients {
            return Err("--min-participants exceeds --clients, so no round could finish".to_owned());
        }
        let mut nodes = Vec::new();
        for (role, addresses) in [
            (Role::Server, Vec::from_iter(servers.into_iter().map(Some))),
            (Role::Aggregator, Vec::from_iter(aggregators.into_iter().map(Some))),
            (Role::Client, vec![None; usize::from(clients)]),
        ] {
            nodes.extend(addresses.into_iter().zip(1_u32..).map(|(address, number)| {
                let secret = fresh_secret();
                let peer = identity(&secret).expect("a fresh secret has 64 hexadecimal digits").peer();
                Node { role, name: format!("{}-{number}", role.name()), secret, peer, address }
            }));
        }
        let instance = matches.get_one::<String>("instance").expect("clap requires it").clone();
        Ok(Self { instance, params, min_participants, operators, nodes })
    }

    fn with_role(&self, role: Role) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.role == role)
    }

    fn write(&self, folder: &Path) -> io::Result<Descriptor> {
        let descriptor = self.write_operators(&folder.join("offline"))?;
        let text = descriptor.text();
        fs::write(folder.join(descriptor::FILE), &text)?;
        let committee_secret = fresh_secret();
        let clients: String =
            self.with_role(Role::Client).map(|client| format!("{}\n", client.peer)).collect();
        for node in &self.nodes {
            let folder = folder.join(&node.name);
            DirBuilder::new().mode(0o700).create(&folder)?;
            files::create_secret(&folder.join("secret"), node.secret.as_bytes())?;
            if node.role == Role::Server {
                files::create_secret(&folder.join("committee-secret"), committee_secret.as_bytes())?;
            }
            if node.role != Role::Client {
                fs::write(folder.join("allowed-clients"), &clients)?;
            }
            fs::write(folder.join(descriptor::FILE), &text)?;
            fs::write(folder.join("node.env"), self.settings(node))?;
            let script = INSTALL.replace("@ROLE@", node.role.name()).replace("@INSTANCE@", &self.instance);
            let mut file =
                OpenOptions::new().write(true).create_new(true).mode(0o700).open(folder.join("install"))?;
            file.write_all(script.as_bytes())?;
        }
        Ok(descriptor)
    }

    /// Writes each operator's key and first statement, and returns the descriptor with those statements.
    fn write_operators(&self, folder: &Path) -> io::Result<Descriptor> {
        DirBuilder::new().mode(0o700).create(folder)?;
        fs::write(folder.join("README"), OFFLINE_NOTE)?;
        let mut statements = Vec::new();
        for index in 0..self.operators {
            let servers = || self.with_role(Role::Server).skip(index).step_by(self.operators);
            let dialed = servers().chain(self.with_role(Role::Aggregator));
            let declaration = Declaration {
                instance: self.instance.clone(),
                sequence: 1,
                servers: servers().map(|server| server.peer).collect(),
                addresses: dialed.filter_map(|node| Some((node.peer, node.address.clone()?))).collect(),
                ..Declaration::default()
            };
            let path = folder.join(format!("operator-{}.key", index + 1));
            let statement = declaration.sign(&new_key(&path).map_err(io::Error::other)?);
            fs::write(last_statement_path(&path), statement_text(&statement))?;
            statements.push(statement);
        }
        descriptor::with_defaults(statements, self.params, None, self.min_participants.into())
            .map_err(io::Error::other)
    }

    /// A node's env file. The install script rewrites the paths that start with `./`.
    fn settings(&self, node: &Node) -> String {
        let ids = |role| Vec::from_iter(self.with_role(role).map(|node| node.peer.to_string())).join(",");
        let others = self.with_role(Role::Server).filter(|server| server.peer != node.peer);
        let bootstrap =
            others.filter_map(|server| Some(format!("{}@{}", server.peer, server.address.as_ref()?)));
        let bootstrap = format!("ZIPNET_BOOTSTRAP={}", Vec::from_iter(bootstrap).join(","));
        let mut lines = vec![
            format!("# {} of {}, with the peer id\n# {}", node.name, self.instance, node.peer),
            format!("ZIPNET_INSTANCE={}", self.instance),
            format!("ZIPNET_DESCRIPTOR=./{}", descriptor::FILE),
            "ZIPNET_STATE_DIR=./state".to_owned(),
            "ZIPNET_SECRET_FILE=./secret".to_owned(),
        ];
        if let Some(address) = &node.address {
            lines.extend([
                format!("ZIPNET_LISTEN={}", listen_address(address)),
                format!("ZIPNET_ADVERTISE={address}"),
                "ZIPNET_ALLOWED_CLIENTS=./allowed-clients".to_owned(),
            ]);
        }
        if node.role != Role::Aggregator {
            lines.push(format!("ZIPNET_MIN_PARTICIPANTS={}", self.min_participants));
        }
        if node.role == Role::Server {
            lines.extend([
                "ZIPNET_COMMITTEE_SECRET_FILE=./committee-secret".to_owned(),
                format!("ZIPNET_AGGREGATOR={}", ids(Role::Aggregator)),
                format!("ZIPNET_ALLOWED_SERVERS={}", ids(Role::Server)),
            ]);
        }
        if self.with_role(Role::Server).next().is_some_and(|first| first.peer == node.peer) {
            lines.push(format!(
                "# This server starts the log. Uncomment the next line after the first round,\n\
                 # or it would start a second log if it lost its disk.\n#{bootstrap}"
            ));
        } else if node.role != Role::Client {
            lines.push(bootstrap);
        }
        lines.join("\n") + "\n"
    }

    fn next_steps(&self, folder: &Path, descriptor: &Descriptor) -> String {
        let count = |role| self.with_role(role).count();
        format!(
            "created {folder} for {instance}\n\
             servers: {servers}, aggregators: {aggregators}, clients: {clients}\n\
             fingerprint: {fingerprint}\n\
             \n\
             Next, in that folder:\n\
             1. Move offline/ to offline storage. It has the operator keys.\n\
             2. Move each node's folder to its machine, and keep no copy: the servers'\n   \
                secrets together let their holder impersonate the committee.\n\
             3. Start the nodes in any order, each from its folder. For a server:\n     \
                  sudo ./install                     # as a systemd service, or\n     \
                  zipnet-server --config node.env    # by hand\n\
             4. Try it:\n     \
                  zipnet publish --state-dir client-1/state hello\n     \
                  zipnet tail --descriptor {file}\n\
             5. After the first round, uncomment ZIPNET_BOOTSTRAP in server-1's env file.\n\
             6. Give readers {file}, and its fingerprint over another channel.\n",
            folder = flags::tame(&quoted(folder)),
            instance = self.instance,
            servers = count(Role::Server),
            aggregators = count(Role::Aggregator),
            clients = count(Role::Client),
            fingerprint = descriptor.fingerprint(),
            file = descriptor::FILE,
        )
    }
}

/// Every interface, because the advertised address may belong to a NAT. A loopback address stays private.
fn listen_address(advertised: &str) -> String {
    if advertised.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback()) {
        return advertised.to_owned();
    }
    format!("[::]:{}", advertised.rsplit(':').next().unwrap_or_default())
}
