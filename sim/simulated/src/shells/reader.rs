//! The reader through which a command sends a statement. It is a real node, on a host of its own.

use std::cell::RefCell;
use std::sync::Arc;

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_link::config::Config;
use zipnet_link::connection::transport::{Address, Connection as _, Link as _};
use zipnet_link::control::{self, Exit, Handle};
use zipnet_node::world::World as _;
use zipnet_operator::error::CliError;
use zipnet_operator::system::{Pending, System as _};
use zipnet_operator::tools::{Observer, Reader};
use zipnet_properties::access::Access;
use zipnet_properties::{Request, Seen};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_node::defect::Defects;
use zipnet_sim_world::disk::Crash;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::{Host, Process, SimWorld};

use super::session::Session;
use crate::collector::Collector;

pub(super) struct SimulatedReader {
    /// Where its command runs.
    machine: NodeId,
    collector: Collector,
    host: Host,
    world: SimWorld,
    handle: Handle,
    process: RefCell<Option<Process<Exit>>>,
}

impl SimulatedReader {
    pub(super) fn start(session: &Session, mut config: Config, observer: Observer) -> Self {
        let secret = Arc::new(NodeSecret::from_bytes(session.random()));
        let reader = Identity::from_secret(&secret).peer();
        config.reader_key = config.secret.replace(secret);
        if let Some(key) = &config.reader_key {
            let access = Access::Reads { reader, key: Identity::from_secret(key).peer() };
            session.collector.look(session.node, now(), Seen::Access(access));
        }

        let mut host =
            session.simulation.host(&session.name, Address(format!("{}:7000", session.name)), reader);
        session.collector.forward(host.index(), observer);
        let (handle, controls) = control::control();
        let mut own = None;
        let process = host.start(|world| {
            own = Some(world.clone());
            zipnet_sim_node::run(world, Defects::default(), config, controls)
        });
        Self {
            machine: session.node,
            collector: session.collector.clone(),
            host,
            world: own.expect("the program was made"),
            handle,
            process: RefCell::new(Some(process)),
        }
    }
}

impl Reader for SimulatedReader {
    fn handle(&self) -> &Handle {
        &self.handle
    }

    fn offer<'a>(&'a self, statement: &'a Statement) -> Pending<'a, Option<bool>> {
        self.collector.look(self.machine, now(), Seen::Request(Request::Statement(statement)));
        Box::pin(async { Some(self.handle.offer_statement(statement.clone()).await? == Ok(true)) })
    }

    fn reaches<'a>(&'a self, server: PeerId, address: &'a str) -> Pending<'a, bool> {
        Box::pin(async move {
            let Ok(connection) = self.world.link().dial(&Address(address.to_owned())).await else {
                return false;
            };
            connection.close(0);
            connection.peer() == server
        })
    }

    fn proxy_failure(&self) -> Option<String> {
        None
    }

    fn exit(&self) -> Pending<'_, Result<Exit, CliError>> {
        let process = self.process.take().expect("it is awaited once");
        Box::pin(async { Ok(process.await) })
    }
}

/// It ends with its command.
impl Drop for SimulatedReader {
    fn drop(&mut self) {
        if self.host.is_running() && madsim::runtime::Handle::try_current().is_ok() {
            self.host.kill(Crash::KeepAll);
        }
    }
}
