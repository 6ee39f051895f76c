//! Runs a node with the driver of its role. The binaries and the simulator both call [`run`].

use zipnet_core::checks::Checks;
use zipnet_link::config::{Config, Part};
use zipnet_link::control::{Controls, Exit};
use zipnet_link::drivers::{client, reader};
use zipnet_link::event::Event;

use crate::event::Observer;
use crate::host::NodeHost;
pub use crate::server::identity::other_peer;
use crate::{aggregator, consensus, relay, server};

/// The names of all databases that a node may create on its [`Disk`](crate::world::Disk).
pub const DATABASES: [&str; 4] =
    [consensus::LOG_FILE, consensus::MACHINE_FILE, server::identity::FILE, aggregator::trusted::FILE];

/// Runs a node until it is stopped, is refused by its peers, or fails.
///
/// The caller has validated the configuration, and the world's link is listening. `checks` is
/// [`zipnet_core::checks::Strict`] everywhere but in the simulator.
pub async fn run<W: Observer, C: Checks>(
    world: W,
    checks: C,
    config: Config,
    mut controls: Controls,
) -> Exit {
    let (host, controls) = (&NodeHost { world, checks }, &mut controls);
    let (Ok(exit) | Err(exit)) = match &config.part {
        Part::Server(part) => server::run(host, config.clone(), part, controls).await,
        Part::Aggregator(part) if !part.relay_of.is_empty() => {
            relay::run(host, &config, part, controls).await
        }
        Part::Aggregator(part) => aggregator::run(host, &config, part, controls).await,
        Part::Client(part) => client::run(host, &config, part, controls, Box::new(|_| {})).await,
        Part::Reader(part) => reader::run(host, &config, part, controls, Box::new(|_| {})).await,
    };
    host.world.observe(Event::Exiting { code: exit.code, reason: exit.reason.clone() });
    exit
}
