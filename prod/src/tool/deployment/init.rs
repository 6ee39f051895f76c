//! `zipnet init`: the keys, descriptor and settings of a new deployment.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use clap::{ArgAction, ArgMatches, Command};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::server::MaxAbsent;
use zipnet_core::signatures::descriptor::{Declaration, ENTRIES_MAX, Statement};
use zipnet_core::types::instance::Instance;
use zipnet_core::wire::SERVERS_MAX;
use zipnet_facts::variable::{
    AGGREGATOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, BOOTSTRAP, COMMITTEE_SECRET_FILE, KEY_LIFETIME, MAX_ABSENT,
    MIN_PARTICIPANTS,
};
use zipnet_node::descriptor::{Descriptor, statement_text};

use super::env_file::EnvFile;
use super::folder::Deployment;
use super::new_node::{Neighbors, NewNode};
use super::node::{Kind, Node, address};
use super::statements::OFFLINE;
use super::writes::{Files, Mode};
use super::{anonymity, folder_argument, report, set};
use crate::error::{CliError, Outcome, bail};
use crate::tool::descriptor::show::announcement;
use crate::tool::descriptor::{self, last_statement_path};
use crate::tool::parameters;
use crate::tool::secret::{fresh_secret, identity};
use crate::tool::shell::quoted;
use crate::{flags, terminal};

/// The default of `ZIPNET_FIRST_VOTERS`, and the smallest committee that survives the loss of a server.
const SERVERS_MIN: usize = 3;

/// The shortest round figure at which key changes cost every role under 5 % of its CPU time, with 1,000 clients. See
/// `docs/internals/profiles.md`.
const LIFETIME: &str = "15m";

/// With 100 independent clients that are each online 90 % of the time, fewer than 1 in 1,000 rounds lacks more.
const ABSENT: MaxAbsent = MaxAbsent::Percent(20);

const OFFLINE_NOTE: &str = "Move these operator keys to offline storage, and delete them here. No node needs them.\n\
     A key decides which servers the clients pin. Keep its .last file beside it.\n";

pub(in crate::tool) fn command() -> Command {
    let addresses = |name| {
        flags::option(name, "HOST:PORT,...")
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
        .arg(folder_argument("Folder to create; it must not exist"))
        .arg(
            flags::option("instance", "NAME")
                .required(true)
                .value_parser(instance_name)
                .help("Name of the instance, such as acme.mixer.mainnet"),
        )
        .arg(addresses("servers").required(true).help("UDP addresses of at least three servers"))
        .arg(addresses("aggregators").required(true).help("UDP addresses of the aggregator, then of its standbys"))
        .arg(addresses("relays").help("UDP addresses of relays"))
        .arg(flags::option("archive", "URL").action(ArgAction::Append).help("Base URL of an archive; may be repeated"))
        .arg(count("clients", 2).required(true).help("Number of clients; only these may take part"))
        .arg(count("min-participants", 2).help(
            "Fixed participant floor of servers and clients [default: half of the clients, at least 2]",
        ))
        .arg(anonymity::max_absent_flag().help(format!(
            "Number or share of the listed clients that a round may lack [default: {ABSENT}, or no limit with \
             --min-participants]"
        )))
        .arg(anonymity::send_delay_flag().default_value("3"))
        .arg(
            count("operators", 1)
                .default_value("1")
                .help("Number of operator keys; servers are assigned in turn"),
        )
        .arg(count("min-operators", 1).help("Number of operators that must keep a server [default: all]"))
        .arg(set::key_lifetime_flag().default_value(LIFETIME))
        .args(parameters::arguments())
        .arg(flags::switch("dry-run").help("Print the summary and the next steps, and write nothing"))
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

/// Writes the folder, or nothing.
pub(in crate::tool) fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let params = parameters::read(matches, environment)?;
    let folder: &PathBuf = matches.get_one("folder").expect("clap requires it");
    let nodes = Nodes::new(matches)?;
    let exists = || format!("{} exists, and init never overwrites: choose a new folder", folder.display());
    if folder.exists() {
        return Err(exists().into());
    }
    let mut deployment = nodes.deployment(folder, params, matches)?;
    let is_dry = matches.get_flag("dry-run");
    if !is_dry {
        DirBuilder::new().mode(0o700).create(folder).map_err(|reason| match reason.kind() {
            ErrorKind::AlreadyExists => exists().into(),
            _ => CliError::from(reason).context(format!("failed to create {}", folder.display())),
        })?;
        // This call created the folder, so it holds nothing else.
        deployment.save().inspect_err(|_| drop(fs::remove_dir_all(folder)))?;
    }
    let (listed, floor) = deployment.participant_floor()?;
    terminal::to_stdout(&terminal::escape(&next_steps(&mut deployment, &promise(listed, floor), is_dry)));
    if floor == listed && floor > deployment.descriptor.min_participants {
        terminal::to_stderr(&format!(
            "warning: rounds stall unless all {listed} clients run; see --max-absent"
        ));
    }
    Ok(0)
}

fn count(matches: &ArgMatches, name: &str) -> usize {
    usize::from(*matches.get_one::<u16>(name).expect("it is required or has a default"))
}

/// The fixed participant floor, and the limit on absent clients.
fn floors(matches: &ArgMatches) -> (u32, Option<MaxAbsent>) {
    let number = |name| matches.get_one::<u16>(name).copied().map(u32::from);
    let max_absent = matches.get_one::<MaxAbsent>("max-absent").copied();
    if let Some(floor) = number("min-participants") {
        return (floor, max_absent);
    }
    let max_absent = max_absent.unwrap_or(ABSENT);
    (anonymity::lower_bound(number("clients").expect("clap requires it"), max_absent), Some(max_absent))
}

struct Nodes(Vec<NewNode>);

impl Nodes {
    fn new(matches: &ArgMatches) -> Result<Self, CliError> {
        let given =
            |name| Vec::from_iter(matches.get_many::<String>(name).into_iter().flatten().cloned().map(Some));
        let kinds = [
            (Kind::Server, given("servers")),
            (Kind::Aggregator, given("aggregators")),
            (Kind::Relay, given("relays")),
            (Kind::Client, vec![None; count(matches, "clients")]),
            (Kind::Archive, given("archive")),
        ];
        let mut seen = BTreeSet::new();
        let mut addresses = kinds.iter().flat_map(|(_, addresses)| addresses).flatten();
        if let Some(twice) = addresses.find(|it| !seen.insert(it.to_ascii_lowercase())) {
            let twice = zipnet_transport::http::redacted(twice);
            bail!("{twice} is given twice: each node needs its own address");
        }
        let (servers, aggregators, operators) =
            (kinds[0].1.len(), kinds[1].1.len(), count(matches, "operators"));
        if servers < SERVERS_MIN {
            bail!("--servers needs at least {SERVERS_MIN} addresses, to survive the loss of a server");
        }
        if servers > SERVERS_MAX {
            bail!("--servers has {servers} addresses, but a committee has at most {SERVERS_MAX} servers");
        }
        if operators > servers {
            bail!("--operators exceeds the number of servers: each operator needs one");
        }
        if servers.div_ceil(operators) + aggregators > ENTRIES_MAX {
            bail!("a statement holds at most {ENTRIES_MAX} addresses: use more --operators or fewer nodes");
        }
        if floors(matches).0 as usize > count(matches, "clients") {
            bail!("--min-participants exceeds --clients, so no round could finish");
        }
        let numbered = |(kind, addresses): (Kind, Vec<_>)| {
            addresses.into_iter().zip(1..).map(move |(address, number)| NewNode::new(kind, number, address))
        };
        Ok(Self(kinds.into_iter().flat_map(numbered).collect()))
    }

    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &NewNode> {
        self.0.iter().filter(move |node| node.kind == kind)
    }

    fn deployment(
        &self,
        folder: &Path,
        params: RoundParams,
        matches: &ArgMatches,
    ) -> Result<Deployment, CliError> {
        let mut files = Files::new(folder);
        let min_operators = matches.get_one::<u16>("min-operators").copied().map(u32::from);
        let statements = self.operators(&mut files, matches);
        let descriptor = Descriptor {
            archives: self.of_kind(Kind::Archive).filter_map(|archive| archive.address.clone()).collect(),
            ..descriptor::with_defaults(statements, params, min_operators, floors(matches).0)?
        };
        let text = descriptor.text();
        Descriptor::parse(&text)?;
        files.write(descriptor::FILE, text, Mode::Public);

        let template = self.first_server(&mut files, matches);
        let mut deployment = Deployment::new(files, descriptor);
        let entries = |kind| self.of_kind(kind).map(NewNode::entry).collect();
        let neighbors = Neighbors {
            servers: entries(Kind::Server),
            aggregators: entries(Kind::Aggregator),
            relays: entries(Kind::Relay),
        };
        self.0.iter().try_for_each(|node| deployment.create(node, &template, &neighbors))?;

        let first = &mut deployment.nodes[0].settings;
        let bootstrap = first.get(BOOTSTRAP).unwrap_or_default().to_owned();
        first.set(BOOTSTRAP, "");
        first.comment("This server starts the log. Uncomment the next line after the first round,");
        first.comment("or it would start a second log if it lost its disk.");
        first.set_disabled(BOOTSTRAP, &bootstrap);
        Ok(deployment)
    }

    /// Writes each operator's key and first statement, and returns those statements.
    fn operators(&self, files: &mut Files, matches: &ArgMatches) -> Vec<Statement> {
        let (folder, operators) = (Path::new(OFFLINE), count(matches, "operators"));
        files.write(folder.join("README"), OFFLINE_NOTE, Mode::Public);
        let sign = |index: usize| {
            let servers = || self.of_kind(Kind::Server).skip(index).step_by(operators);
            let dialed = servers().chain(self.of_kind(Kind::Aggregator));
            let declaration = Declaration {
                instance: matches.get_one::<String>("instance").expect("clap requires it").clone(),
                sequence: 1,
                servers: servers().map(|server| server.peer).collect(),
                addresses: dialed.filter_map(|node| Some((node.peer, node.address.clone()?))).collect(),
                ..Declaration::default()
            };
            let (path, secret) = (folder.join(format!("operator-{}.key", index + 1)), fresh_secret());
            let statement =
                declaration.sign(&identity(&secret).expect("a fresh secret has 64 hexadecimal digits"));
            files.write(last_statement_path(&path), statement_text(&statement), Mode::Public);
            files.write(path, secret, Mode::Secret);
            statement
        };
        (0..operators).map(sign).collect()
    }

    /// The hardened settings of the first server, from which every node inherits those of its role.
    fn first_server(&self, files: &mut Files, matches: &ArgMatches) -> Node {
        let ids = |kind| Vec::from_iter(self.of_kind(kind).map(|node| node.peer.to_string()));
        let (name, mut settings) = (self.0[0].name.clone(), EnvFile::default());
        files.write(
            Path::new(&name).join("allowed-clients"),
            ids(Kind::Client).join("\n") + "\n",
            Mode::Public,
        );
        files.write(Path::new(&name).join("committee-secret"), fresh_secret(), Mode::Secret);
        settings.set(ALLOWED_CLIENTS, "./allowed-clients");
        let (floor, max_absent) = floors(matches);
        settings.set(MIN_PARTICIPANTS, &floor.to_string());
        settings.set(MAX_ABSENT, &max_absent.map(|it| it.to_string()).unwrap_or_default());
        settings.set(KEY_LIFETIME, matches.get_one::<String>("key-lifetime").expect("it has a default"));
        settings.set(COMMITTEE_SECRET_FILE, "./committee-secret");
        settings.set(AGGREGATOR, &ids(Kind::Aggregator).join(","));
        settings.set(ALLOWED_SERVERS, &ids(Kind::Server).join(","));
        let mut server = Node { name, kind: Kind::Server, peer: None, settings, is_edited: false };
        server.set_send_delay(&matches.get_one::<u32>("send-delay").expect("it has a default").to_string());
        server
    }
}

fn promise(listed: u32, floor: u32) -> String {
    let sentence = format!(
        "A message hides among at least {floor} of the {listed} clients, less any dishonest ones, but its author can be \
         identified by all servers together, by a holder of all operator keys, or by comparing the participants of \
         many rounds."
    );
    report::fill(&sentence, "", "")
}

fn next_steps(deployment: &mut Deployment, promise: &str, is_dry: bool) -> String {
    let counts = [Kind::Server, Kind::Aggregator, Kind::Relay, Kind::Client, Kind::Archive]
        .map(|kind| (kind.name(), deployment.of_kind(kind).count()));
    let counts =
        counts.iter().filter(|(_, count)| *count > 0).map(|(kind, count)| format!("{kind}s: {count}"));
    let mut summary = format!(
        "{} {} for {}\n{}\n",
        if is_dry { "would create" } else { "created" },
        quoted(deployment.files.root()),
        deployment.instance(),
        Vec::from_iter(counts).join(", ")
    );
    // The keys of a dry run are discarded.
    if !is_dry {
        summary += &(announcement(&deployment.descriptor) + "\n");
    }
    let (report, file) = (&mut deployment.report, descriptor::FILE);
    report.step("Move offline/ to offline storage. It has the operator keys.", &[]);
    report.step(
        "Copy each node's folder to its machine. Unless the node runs here, then delete its files secret and committee-secret: together they \
         let their holder impersonate the committee. Keep the rest, which `zipnet deployment` changes.",
        &[],
    );
    report.step(
        "Start the nodes in any order, each from its folder. For a server:",
        &[
            "sudo ./install                     # as a systemd service, or",
            "zipnet-server --config node.env    # by hand",
        ],
    );
    report.step(
        "Try it:",
        &["zipnet publish --state-dir client-1/state hello", &format!("zipnet tail --descriptor {file}")],
    );
    report.step("After the first round, uncomment ZIPNET_BOOTSTRAP in server-1/node.env, and run its ./install again.", &[]);
    report.step(&format!("Give readers {file}, and its fingerprint over another channel."), &[]);
    report.step(
        "Monitor the servers, aggregators and relays at their ZIPNET_METRICS, which has a status page too.",
        &[],
    );
    let operators = &deployment.descriptor.operators;
    let note = match operators.statements().len() {
        all @ 2.. if all == operators.min_operators() as usize => {
            "\nClients stop if any operator gives up its last server. See --min-operators.\n"
        }
        _ => "",
    };
    format!("{summary}\n{promise}\n{}{note}", report.steps())
}
