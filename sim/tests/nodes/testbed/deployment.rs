//! A committee with its aggregator and one client.

use zipnet_facts::variable as var;

use super::{Machine, Node, Testbed, locators, sleep_ms};

pub(crate) struct Deployment {
    /// The first one founds the log.
    pub(crate) servers: Vec<Node>,
    pub(crate) aggregator: Node,
    pub(crate) client: Node,
}

impl Deployment {
    /// Its nodes have not been started yet.
    pub(crate) fn new(testbed: &Testbed, size: usize) -> Self {
        let aggregator = testbed.aggregator("aggregator");
        let mut servers: Vec<Node> = Vec::new();
        for number in 1..=size {
            let server = testbed.server(&format!("server-{number}"));
            let server = server.with(var::FIRST_VOTERS, size).with(var::AGGREGATOR, aggregator.id());
            let founder = servers.first().map(|founder| founder.locator());
            servers.push(server.with(var::BOOTSTRAP, founder.unwrap_or_default()));
        }

        let bootstrap = locators(&Vec::from_iter(servers.iter().map(|server| &**server as &Machine)));
        let aggregator = aggregator.with(var::BOOTSTRAP, &bootstrap);
        let client = testbed.client("client").with(var::BOOTSTRAP, &bootstrap);
        Self { servers, aggregator, client }
    }

    /// Starts all nodes, and waits until the client has taken part in a round.
    pub(crate) async fn started(mut self) -> Self {
        self.start_committee().await;
        self.client.start().await;
        self.client.await_round().await;
        self
    }

    /// Starts the servers and the aggregator.
    pub(crate) async fn start_committee(&mut self) {
        for server in &mut self.servers {
            server.start().await;
        }
        self.aggregator.start().await;
    }

    /// Removes the leader from [`Self::servers`].
    pub(crate) async fn take_leader(&mut self) -> Node {
        let leader = self.servers[0].view().await.leader();
        let place = self.servers.iter().position(|server| Some(server.id()) == leader);
        self.servers.remove(place.unwrap())
    }
}

impl Node {
    /// Waits until it has seen one more round finish.
    pub(crate) async fn await_round(&self) {
        let before = self.view().await.common().progress.finalized_count;
        for _ in 0..600 {
            sleep_ms(100).await;
            if self.view().await.common().progress.finalized_count > before {
                return;
            }
        }
        panic!("{} has seen no round for a minute", self.host.name());
    }
}
