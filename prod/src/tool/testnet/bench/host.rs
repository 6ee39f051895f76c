//! The environment of the nodes that run in the benchmark's own process. They have no log or state folder.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use zipnet_core::crypto::key::Identity;
use zipnet_core::machine::Report;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_facts::variable::TEST_SWITCH;
use zipnet_link::config::{Build, Config};
use zipnet_link::connection::transport::{Address, Link, LinkError};
use zipnet_link::event::Event;
use zipnet_link::host::{Host, lock};
use zipnet_operator::error::CliError;
use zipnet_properties::remembered::Remembering;
use zipnet_transport::folder::StateFolder;
use zipnet_transport::network::{Limits, QuicConnection, QuicLink};
use zipnet_transport::runtime::Runtime;
use zipnet_transport::system;

use super::workers::bind_client;

pub(super) fn config(role: Role, variables: &BTreeMap<String, String>) -> Result<Config, CliError> {
    let mut variables = variables.clone();
    variables.insert(TEST_SWITCH.to_owned(), true.to_string());
    let (config, _) = Config::from_env(role, &variables, Build::CURRENT)
        .map_err(|mistakes| Vec::from_iter(mistakes.iter().map(ToString::to_string)).join("; "))?;
    Ok(config)
}

/// It is its own link, so that it sees the connections that the node dials.
#[derive(Clone)]
pub(super) struct BenchHost {
    link: QuicLink,
    dialled: Arc<Mutex<Vec<QuicConnection>>>,
    /// On the first node, the IP bytes that it had sent and received when it sealed each envelope.
    traffic_at_seals: Option<Arc<Mutex<Vec<[u64; 2]>>>>,
    started: Instant,
    observe: Arc<dyn Fn(Event) + Send + Sync>,
}

impl BenchHost {
    /// Opens the socket of the node with this number, which only dials. Call it within the runtime of the node.
    pub(super) fn bind(
        number: usize,
        config: &Config,
        observe: impl Fn(Event) + Send + Sync + 'static,
    ) -> Result<Self, CliError> {
        let identity = Identity::from_secret(config.secret.as_ref().ok_or("a node has no secret")?);
        let limits = Limits { vector_bytes: config.build.params.vector_bytes() };
        let link = bind_client(number, |source| QuicLink::bind(&identity, source, None, limits))?;
        link.only_dial();
        Ok(Self {
            link,
            dialled: Arc::default(),
            traffic_at_seals: (number == 0).then(Arc::default),
            started: Instant::now(),
            observe: Arc::new(observe),
        })
    }

    /// The IP bytes that the first node has sent and received in its last rounds, or in all if it was in fewer.
    ///
    /// They are counted from seal to seal, because a reading at any other time races with an envelope.
    pub(super) fn traffic_of_last(&self, rounds: usize) -> Option<[u64; 2]> {
        let readings = lock(self.traffic_at_seals.as_ref()?);
        let start = readings.iter().rev().take(rounds + 1).next_back()?;
        let end = readings.last()?;
        Some([0, 1].map(|direction| end[direction] - start[direction]))
    }

    fn traffic(&self) -> [u64; 2] {
        [0, 1].map(|direction| lock(&self.dialled).iter().map(|it| it.ip_bytes()[direction]).sum())
    }
}

impl Link for BenchHost {
    type Connection = QuicConnection;

    fn address(&self) -> Address {
        self.link.address()
    }

    async fn dial(&self, address: &Address) -> Result<QuicConnection, LinkError> {
        self.dial_for(address, &[]).await
    }

    async fn dial_for(&self, address: &Address, wanted: &[PeerId]) -> Result<QuicConnection, LinkError> {
        self.link.dial_for(address, wanted).await.inspect(|it| lock(&self.dialled).push(it.clone()))
    }

    fn can_fall_back(&self) -> bool {
        self.link.can_fall_back()
    }

    async fn dial_over_tcp(&self, address: &Address, wanted: &[PeerId]) -> Result<QuicConnection, LinkError> {
        self.link.dial_over_tcp(address, wanted).await.inspect(|it| lock(&self.dialled).push(it.clone()))
    }

    async fn accept(&self) -> Result<QuicConnection, LinkError> {
        self.link.accept().await
    }
}

impl Host for BenchHost {
    type Runtime = Runtime;
    type Link = Self;
    type Files = Option<StateFolder>;
    type Checks = Remembering;

    fn link(&self) -> &Self {
        self
    }

    fn files(&self) -> Option<StateFolder> {
        None
    }

    fn checks(&self) -> &Remembering {
        &Remembering
    }

    fn now(&self) -> Time {
        system::time_since(self.started)
    }

    fn wall_clock(&self) -> u64 {
        system::wall_clock()
    }

    fn entropy(&self) -> [u8; 32] {
        system::random()
    }

    fn observe(&self, event: Event) {
        if let Some(readings) = &self.traffic_at_seals
            && matches!(event, Event::Core(Report::Sealed { .. }))
        {
            lock(readings).push(self.traffic());
        }
        (self.observe)(event);
    }
}
