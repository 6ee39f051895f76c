//! `zipnet local`: runs a whole instance on this machine, as separate processes on loopback.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::value_parser;
use zipnet::{Config, Doubt, NodeSecret, PeerAddress, Reader, Round};
use zipnet_core::crypto::key::Identity;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::{Declaration, ENTRIES_MAX};
use zipnet_facts::deployment::{self, MESSAGES_PER_DAY};
use zipnet_facts::duration::canonical;
use zipnet_facts::variable::{ROUND_PERIOD, SEND_DELAY};
use zipnet_flags::table::Values;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_operator::descriptor::settings::with_defaults;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_operator::parameters;
use zipnet_operator::parameters::DeploymentDefaults;
use zipnet_operator::secret::{fresh_secret, identity};
use zipnet_operator::shell::quoted;
use zipnet_process::{flags, terminal};

use self::demo::Demo;
use super::processes::{Binaries, Network, Node};
use crate::files;
use crate::tool::join::page::Page;
use crate::tool::join::{self, Membership};
use crate::tool::records::tail::style::Style;
use crate::tool::signals;
use crate::tool::system::host;
use zipnet_operator::descriptor;

mod demo;

/// Run a complete instance on this machine until Ctrl-C, with servers, an aggregator and clients as separate
/// processes.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Number of servers.
    #[arg(long, value_name = "N", default_value = "3", value_parser = value_parser!(u16).range(1..=1000))]
    servers: u16,
    /// Number of clients; each publishes one message after another.
    #[arg(long, value_name = "N", default_value = "4", value_parser = value_parser!(u16).range(1..=1000))]
    clients: u16,
    /// Add a client with the page of zipnet join, and publish only one demo message.
    #[arg(long)]
    page: bool,
    /// Publish no demo messages.
    #[arg(long)]
    silent: bool,
    /// Stop after this many rounds.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    rounds: Option<u64>,
    /// Interval between rounds.
    #[arg(long, value_name = "TIME", value_parser = flags::duration, default_value = "2s")]
    period: Duration,
    /// Mean number of rounds that a message waits, at random.
    #[arg(long, value_name = "N", default_value = deployment::SEND_DELAY)]
    send_delay: String,
    #[command(flatten)]
    parameters: Values<DeploymentDefaults>,
    #[command(flatten)]
    binaries: Binaries,
    /// Keep the nodes' state folders, their audit logs and the descriptor in this folder, which a later run cannot
    /// resume [default: a temporary folder]
    #[arg(long, value_name = "FOLDER")]
    keep: Option<PathBuf>,
}

/// # Errors
/// If a node cannot be started, or exits by itself.
pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let &Arguments { rounds, period, .. } = arguments;
    let [servers, clients] = [arguments.servers, arguments.clients].map(usize::from);
    let messages_per_day = clients as u64 * u64::from(MESSAGES_PER_DAY);
    let params =
        parameters::read_for_deployment(&arguments.parameters, environment, messages_per_day, period)?;
    let mut settings = ClientSettings::recommended();
    settings.set(ROUND_PERIOD, &canonical(period))?;
    settings.set(SEND_DELAY, &arguments.send_delay)?;
    let demo = Demo { period, is_silent: arguments.silent, has_page: arguments.page };
    let asked = signals::termination()?;

    let mut network = Network::new(
        &arguments.binaries,
        arguments.keep.as_deref(),
        "local.demo",
        "info,zipnet_node::roles::client=debug",
    )?;
    let time = format!("{}ms", period.as_millis());
    network.servers = vec![
        ("ZIPNET_MIN_PARTICIPANTS", clients.min(2).to_string()),
        ("ZIPNET_FIRST_VOTERS", servers.min(3).to_string()),
    ];
    network.aggregator = vec![("ZIPNET_FOLD_DEADLINE", time)];
    if arguments.keep.is_some() {
        let audit = ("ZIPNET_AUDIT_LOG", network.folder("audit").display().to_string());
        network.servers.push(audit.clone());
        network.aggregator.push(audit);
    }
    let mut nodes = Vec::new();
    let outcome = tokio::select! {
        outcome = run_network(&mut network, &mut nodes, (servers, clients), (params, settings), demo, rounds) => outcome,
        () = asked => Ok(0),
        () = terminal::cut_off() => Ok(0),
    };
    terminal::to_stderr("stopping every node gracefully");
    let ended = network.stop(nodes).await;
    outcome.and_then(|code| ended.map(|()| code))
}

async fn run_network(
    network: &mut Network,
    nodes: &mut Vec<Node>,
    (servers, clients): (usize, usize),
    (params, settings): (RoundParams, ClientSettings),
    demo: Demo,
    rounds: Option<u64>,
) -> Outcome {
    let path = start(network, nodes, servers, clients, (params, settings)).await?;
    terminal::to_stderr("every node is up. Ctrl-C stops them all");
    if !demo.is_silent && !demo.has_page {
        terminal::to_stderr("client-1 publishes alone first, and then each client does in every round");
    }
    terminal::to_stderr(&format!("descriptor: {}", path.display()));
    terminal::to_stderr(&format!(
        "try this in another terminal:\n    zipnet publish --state-dir {} hello\n    zipnet nodes --state-dir {} --watch\n    zipnet tail --proxy none --descriptor {}",
        quoted(&network.folder("client-1")),
        quoted(&network.folder("server-1")),
        quoted(&path)
    ));
    let clients = nodes.iter().filter(|node| node.name.starts_with("client"));
    let clients: Vec<_> = clients.map(|node| (node.name.clone(), node.folder.clone())).collect();
    let (config, folder) = (Config::from_descriptor(&path)?.proxy("none")?, network.folder("member"));
    let config =
        config.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).state_dir(&network.folder("reader"));
    let mut reader = Reader::connect(config.clone()).await?;
    let member = async {
        if !demo.has_page {
            terminal::to_stderr("to read and write in a browser, start zipnet local with --page");
            return std::future::pending().await;
        }
        serve_page(config, &path, &folder).await
    };
    let outcome = tokio::select! {
        outcome = watch(network, nodes, &mut reader, rounds, demo.expects_message(&params), demo.has_page) => outcome,
        () = demo.publish(&clients) => unreachable!("the clients stopped publishing"),
        ended = member => ended.map(|()| 0),
    };
    let closed = reader.close().await.map_err(CliError::from);
    outcome.and_then(|code| closed.map(|()| code))
}

/// Runs one more client in this process, with the page of `zipnet join`.
async fn serve_page(config: Config, descriptor: &Path, folder: &Path) -> Result<(), CliError> {
    let secret = NodeSecret::from_bytes(zipnet_transport::system::random());
    let descriptor = descriptor::read(&host(), descriptor, Descriptor::parse)?;
    let membership =
        Membership::new(&descriptor, Identity::from_secret(&secret).peer(), config.payload_bytes());
    let page = Page::bind(0).await?;
    join::show_page(&page.address());
    let config = config.secret(secret).state_dir(folder);
    join::session::run(page, config, membership, None, Duration::from_secs(600), std::future::pending()).await
}

/// Starts every node, and returns the path of the descriptor.
///
/// The system picks the ports, so the servers and the aggregator start with a descriptor without addresses. They get
/// the second statement, which adds those, from the clients.
async fn start(
    network: &mut Network,
    nodes: &mut Vec<Node>,
    servers: usize,
    clients: usize,
    (params, settings): (RoundParams, ClientSettings),
) -> Result<PathBuf, CliError> {
    let names = |role: &'static str, count| (1..=count).map(move |number| (role, format!("{role}-{number}")));
    let key = identity(&fresh_secret(&host())).expect("a fresh secret has 64 hexadecimal digits");
    let write = |path: &Path, declaration: &Declaration| {
        let floor = if clients > 1 { 2 } else { 1 };
        let bare = with_defaults(vec![declaration.clone().sign(&key)], params, None, floor)?;
        let text = Descriptor { client_settings: settings.clone(), ..bare }.text();
        files::replace(path, text.as_bytes()).path_context("failed to write", path)?;
        Ok::<_, CliError>(("ZIPNET_DESCRIPTOR", path.display().to_string()))
    };
    let mut declaration = Declaration {
        instance: network.instance().to_owned(),
        sequence: 1,
        servers: names("server", servers).map(|(_, name)| network.peer(&name)).collect(),
        ..Declaration::default()
    };
    let setting = write(&network.folder("descriptor-without-addresses.json"), &declaration)?;
    network.servers.push(setting.clone());
    network.aggregator.push(setting);
    for (role, name) in names("server", servers).chain(names("aggregator", 1)) {
        start_node(network, nodes, role, &name).await?;
    }
    declaration.sequence = 2;
    // A statement has limited room for addresses. The reverse order makes sure that the aggregator's is included.
    for node in nodes.iter().rev().take(ENTRIES_MAX) {
        let PeerAddress { peer, address } = node.peer.parse()?;
        declaration.addresses.extend(address.map(|address| (peer, address.0)));
    }
    let path = network.folder(descriptor::FILE);
    network.clients = vec![write(&path, &declaration)?];
    for (role, name) in names("client", clients) {
        start_node(network, nodes, role, &name).await?;
    }
    Ok(path)
}

async fn start_node(
    network: &mut Network,
    nodes: &mut Vec<Node>,
    role: &str,
    name: &str,
) -> Result<(), CliError> {
    let node = network.start(role, name).await?;
    terminal::to_stderr(&format!("{:<14}peer={}", node.name, node.peer));
    nodes.push(node);
    Ok(())
}

/// Prints the broadcasts, the clients' outcomes and the nodes' errors, until enough rounds were read.
///
/// If it `expects_message`, it skips the empty rounds that began before the first message was queued. If it
/// `has_page`, it prints no empty round, so that the page's address stays on the screen.
async fn watch(
    network: &mut Network,
    nodes: &mut [Node],
    reader: &mut Reader,
    rounds: Option<u64>,
    expects_message: bool,
    has_page: bool,
) -> Outcome {
    let mut seen = 0;
    let mut first_round: Option<Round> = None;
    // A user may stop a node to see what happens, but a run with a number of rounds would then never end.
    let check = if rounds.is_some() { Node::check } else { Node::check_unless_stopped };
    let mut look = tokio::time::interval(Duration::from_millis(500));
    loop {
        tokio::select! {
            said = network.log_lines.recv() => {
                let Some((name, line)) = said else { bail!("every node has exited") };
                let text = line["message"].as_str().unwrap_or_default();
                if line["event"] == "published" || line["level"] == "ERROR" {
                    terminal::to_stdout_async(format!("{name:<14}{}\n", terminal::one_line(text))).await;
                }
            }
            item = reader.next() => match item {
                None => bail!("the reader stopped unexpectedly"),
                Some(Err(Doubt::Unconfirmed { .. })) => {}
                Some(Err(doubt)) => return Err(doubt.into()),
                Some(Ok(broadcast)) => {
                    let is_empty = broadcast.messages.is_empty() && broadcast.garbled == 0;
                    if !expects_message || !is_empty {
                        first_round = first_round.or(Some(broadcast.round));
                    }
                    if first_round.is_none_or(|first| broadcast.round < first) {
                        continue;
                    }
                    if !(has_page && is_empty) {
                        terminal::raw_to_stdout_async(Style::Human.render(&broadcast)).await;
                    }
                    seen += 1;
                    if rounds.is_some_and(|rounds| seen >= rounds) {
                        return Ok(0);
                    }
                }
            },
            _ = look.tick() => nodes.iter_mut().try_for_each(check)?,
        }
    }
}
