//! The node processes of a benchmark.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::time::timeout;
use zipnet_core::types::id::Role;
use zipnet_facts::variable::{BOOTSTRAP, INSTANCE, KEY_LIFETIME, RELAY_OF, RELAYS, SECRET};
use zipnet_link::config::parameter_settings;
use zipnet_link::config::tuning::ROUND_DEADLINE;
use zipnet_operator::error::CliError;
use zipnet_process::terminal;
use zipnet_reports_format::words::counted_len;

use super::cost::AGGREGATOR;
use super::generator::Generator;
use super::rounds::{Rounds, Step};
use super::synthetic::SyntheticRelay;
use super::{Shape, host};
use crate::tool::node;
use crate::tool::testnet::processes::{Binaries, Network, Node};

/// The longest wait in [`Instance::poll`].
const POLL: Duration = Duration::from_millis(50);
/// After this many round deadlines without progress, the benchmark gives up.
const DEADLINES_WAITED: u32 = 8;

/// The nodes, and the rounds that they have logged.
pub(super) struct Instance {
    network: Network,
    shape: Shape,
    /// How long to wait for progress.
    pub(super) patience: Duration,
    /// In the order of their start.
    pub(super) nodes: Vec<Node>,
    pub(super) synthetic: Vec<SyntheticRelay>,
    pub(super) rounds: Rounds,
}

impl Instance {
    /// Prepares the settings, and starts nothing.
    pub(super) fn new(
        binaries: &Binaries,
        name: &'static str,
        shape: Shape,
        fold_deadline: Duration,
        key_lifetime: Option<&str>,
    ) -> Result<Self, CliError> {
        let mut network = Network::new(binaries, None, name, "info,zipnet_node::committee=debug")?;
        network.is_dumpable = true;
        let millis = |time: Duration| format!("{}ms", time.as_millis());
        let round_deadline = ROUND_DEADLINE.max(2 * fold_deadline.max(shape.period));
        network.servers = vec![
            ("ZIPNET_ROUND_PERIOD", millis(shape.period)),
            ("ZIPNET_ROUND_DEADLINE", millis(round_deadline)),
            ("ZIPNET_MIN_PARTICIPANTS", "2".to_owned()),
            ("ZIPNET_FIRST_VOTERS", shape.servers.min(3).to_string()),
        ];
        network.aggregator = vec![("ZIPNET_FOLD_DEADLINE", millis(fold_deadline))];
        network.clients = vec![("RUST_LOG", "info".to_owned())];
        for variables in [&mut network.servers, &mut network.aggregator, &mut network.clients] {
            variables.extend(parameter_settings(&shape.params));
        }
        if let Some(lifetime) = key_lifetime {
            for variables in [&mut network.servers, &mut network.clients] {
                variables.push((KEY_LIFETIME, lifetime.to_owned()));
            }
        }
        let patience = DEADLINES_WAITED * round_deadline;
        Ok(Self {
            network,
            shape,
            patience,
            nodes: Vec::new(),
            synthetic: Vec::new(),
            rounds: Rounds::default(),
        })
    }

    /// Starts `count` nodes, named `<role>-1` and so on.
    pub(super) async fn start(&mut self, role: &str, count: usize) -> Result<(), CliError> {
        for number in 1..=count {
            self.nodes.push(self.network.start(role, &format!("{role}-{number}")).await?);
        }
        Ok(())
    }

    /// Starts the aggregator and its relays, and lists the real relays for all clients that start later.
    pub(super) async fn start_aggregator(&mut self, relays: usize, synthetic: usize) -> Result<(), CliError> {
        if relays + synthetic == 0 {
            return self.start("aggregator", 1).await;
        }
        let names = Vec::from_iter((1..=relays + synthetic).map(|number| format!("relay-{number}")));
        let ids = Vec::from_iter(names.iter().map(|name| self.network.peer(name).to_string()));
        self.network.aggregator.push((RELAYS, ids.join(",")));
        let aggregator = self.network.start("aggregator", AGGREGATOR).await?;
        self.network.aggregator.pop();
        self.network.aggregator.push((RELAY_OF, aggregator.peer.clone()));
        self.nodes.push(aggregator);
        let mut addresses = Vec::new();
        for name in &names[..relays] {
            let relay = self.network.start("aggregator", name).await?;
            addresses.push(relay.peer.clone());
            self.nodes.push(relay);
        }
        self.network.clients.extend((relays > 0).then(|| (RELAYS, addresses.join(","))));
        Ok(())
    }

    /// Starts the `count` synthetic relays that follow the `real` ones, and divides the synthetic clients among them.
    pub(super) fn start_synthetic(&mut self, real: usize, count: usize) -> Result<(), CliError> {
        let lifetime = host::config(Role::Client, &self.client_variables(AGGREGATOR)?)?.tuning.rekey();
        for number in 0..count {
            let secret = self.network.secret(&format!("relay-{}", real + number + 1)).to_owned();
            let variables = self.variables(&self.network.aggregator, (SECRET, secret));
            let clients = (self.shape.synthetic + number) / count;
            self.synthetic.push(SyntheticRelay::start(
                &variables,
                lifetime,
                clients,
                self.shape.clients - 1,
            )?);
        }
        Ok(())
    }

    /// The settings of a node in this process: those of its role, and one of its own.
    fn variables(&self, of_role: &[(&str, String)], own: (&str, String)) -> BTreeMap<String, String> {
        let all = of_role.iter().cloned().chain([(INSTANCE, self.network.instance().to_owned()), own]);
        all.map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// A generator whose clients have the settings of a client process, and bootstrap from the running node `entry`.
    pub(super) fn generator(&self, clients: usize, entry: &str) -> Result<Generator, CliError> {
        Generator::new(&self.client_variables(entry)?, clients)
    }

    fn client_variables(&self, entry: &str) -> Result<BTreeMap<String, String>, CliError> {
        let entry = self
            .nodes
            .iter()
            .find(|node| node.name == entry)
            .ok_or_else(|| format!("{entry} is not running"))?;
        Ok(self.variables(&self.network.clients, (BOOTSTRAP, entry.peer.clone())))
    }

    /// Waits briefly for a log line, and returns what it reports about a round. Fails once a node has exited.
    /// Cancel-safe.
    pub(super) async fn poll(&mut self) -> Result<Option<Step>, CliError> {
        self.nodes.iter_mut().try_for_each(Node::check)?;
        self.synthetic.iter().try_for_each(SyntheticRelay::check)?;
        let said = timeout(POLL, self.network.log_lines.recv()).await.ok().flatten();
        Ok(said.and_then(|(name, line)| self.rounds.hear(&name, &line)))
    }

    /// Waits until a round opens or ends. Calls `waiting` before each [`Self::poll`].
    pub(super) async fn next_step(
        &mut self,
        mut waiting: impl AsyncFnMut(&[Node]),
    ) -> Result<Step, CliError> {
        let since = Instant::now();
        while since.elapsed() < self.patience {
            waiting(&self.nodes).await;
            if let Some(step) = self.poll().await? {
                return Ok(step);
            }
        }
        Err(self.stalled("no round opened or ended").await)
    }

    /// Starts the generator's clients, and waits until rounds are finalized and list all servers and clients, including
    /// those of the synthetic relays that have started. Returns how many rounds were opened meanwhile.
    pub(super) async fn enroll(&mut self, generator: &mut Generator) -> Result<usize, CliError> {
        let (servers, mut opened) = (self.shape.servers, 0);
        let clients = if self.synthetic.is_empty() { self.shape.clients } else { self.shape.all_clients() };
        terminal::to_stderr(&format!(
            "registering {clients} clients with {}",
            counted_len(servers, "server")
        ));
        let (mut listed, mut progress, mut since) = ((0, 0), None, Instant::now());
        loop {
            let waiting = generator.ramp_up()?;
            if waiting == 0 && listed == (servers, clients) && self.rounds.finalized() > 0 {
                return Ok(opened);
            }
            if progress.replace((waiting, listed)) != Some((waiting, listed)) {
                since = Instant::now();
            } else if since.elapsed() > self.patience {
                let counts =
                    format!("{} of {servers} servers and {} of {clients} clients", listed.0, listed.1);
                return Err(self.stalled(&format!("registration stayed at {counts}")).await);
            }
            if let Some(Step::Opened { servers, clients }) = self.poll().await? {
                (listed, opened) = ((servers, clients), opened + 1);
            }
        }
    }

    /// The name of the server that the first server reports as the leader.
    pub(super) async fn leader(&self) -> Option<String> {
        let status = self.status().await.ok()?;
        let leader = status["servers"].as_array()?.iter().find(|server| server["leader"] == true)?;
        let peer = leader["peer"].as_str()?;
        self.nodes.iter().find(|node| node.peer.starts_with(peer)).map(|node| node.name.clone())
    }

    /// The error for a lack of progress, with the causes that the first server knows.
    async fn stalled(&self, what: &str) -> CliError {
        let causes = match self.status().await {
            Ok(status) => status["causes"].to_string(),
            Err(reason) => reason.to_string(),
        };
        format!("{what} for {} s: {causes}", self.patience.as_secs()).into()
    }

    /// The status page of the first server.
    async fn status(&self) -> Result<Value, CliError> {
        node::local(&self.nodes[0].folder).page("/status").await
    }

    /// Waits until the outcome of every message is known, or the patience is used up.
    pub(super) async fn settle(&mut self, generator: &Generator) -> Result<(), CliError> {
        let since = Instant::now();
        while generator.ledger().pending() > 0 && since.elapsed() < self.patience {
            self.poll().await?;
        }
        generator.check()
    }

    /// Restarts a server with the same secrets, and waits until it has finalized a round.
    pub(super) async fn restart(&mut self, name: &str) -> Result<(), CliError> {
        let Some(place) = self.nodes.iter().position(|node| node.name == name) else { return Ok(()) };
        let node = self.nodes.remove(place);
        terminal::to_stderr(&format!("restarting {name}"));
        self.rounds.restarting = true;
        self.network.stop(vec![node]).await?;
        self.nodes.insert(place, self.network.start("server", name).await?);
        let finalized = async {
            while let Some((who, line)) = self.network.log_lines.recv().await {
                self.rounds.hear(&who, &line);
                if who == name && line["event"] == "round-finalized" {
                    return;
                }
            }
        };
        timeout(Duration::from_secs(60), finalized)
            .await
            .map_err(|_| format!("{name} did not finalize a round within a minute of its restart").into())
    }

    /// Stops the nodes and returns `measured`, whose error takes precedence.
    pub(super) async fn stop<T>(self, measured: Result<T, CliError>) -> Result<T, CliError> {
        let stopped = self.network.stop(self.nodes).await;
        measured.and_then(|measured| stopped.map(|()| measured))
    }
}
