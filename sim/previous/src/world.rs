//! The simulated network, disk and clocks, behind the previous release's traits.

use std::io;

use bytes::Bytes;
use old_core::step::Step as OldStep;
use old_core::types::id::PeerId;
use old_core::types::time::Time;
use old_node::event::{Event, Observer};
use old_node::world as old;
use redb::StorageBackend as _;
use zipnet_core::step::Step;
use zipnet_link::connection::transport::{self, Connection as _, Link as _};
use zipnet_node::event::Observer as _;
use zipnet_node::world::{Disk as _, World as _};
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::disk::{SimBackend, SimDisk};
use zipnet_sim_world::network::{SimConnection, SimLink};
use zipnet_sim_world::runtime::SimRuntime;

use crate::observations::Events;
use crate::{Old, by_wire};

/// Converts between the two releases' versions of an enum without fields.
macro_rules! convert {
    ($value:expr, $from:ident => $to:ident, $name:ident: $($variant:ident),*) => {
        match $value { $($from::$name::$variant => $to::$name::$variant,)* }
    };
}

#[derive(Clone, Debug)]
pub(crate) struct World {
    machine: SimWorld,
    link: Old<SimLink>,
    disk: Old<SimDisk>,
    events: Events,
}

impl World {
    pub(crate) fn new(machine: SimWorld, events: Events) -> Self {
        Self { link: Old(machine.link().clone()), disk: Old(machine.disk().clone()), machine, events }
    }
}

impl old::World for World {
    type Runtime = Old<SimRuntime>;
    type Link = Old<SimLink>;
    type Disk = Old<SimDisk>;

    fn link(&self) -> &Self::Link {
        &self.link
    }

    fn disk(&self) -> &Self::Disk {
        &self.disk
    }

    fn now(&self) -> Time {
        Time(self.machine.now().0)
    }

    fn awake(&self) -> Time {
        Time(self.machine.awake().0)
    }

    fn wall_clock(&self) -> u64 {
        self.machine.wall_clock()
    }

    fn entropy(&self) -> [u8; 32] {
        self.machine.entropy()
    }
}

impl Observer for World {
    fn observe(&self, event: Event) {
        self.events.observe(&self.machine, &event);
    }

    /// Only this step is passed on. It tells the property `blame` why a server may withhold its partial.
    fn follow(&self, step: OldStep<'_>) {
        if let OldStep::Pending(clients) = step {
            self.machine.follow(Step::Pending(&by_wire(clients)));
        }
    }
}

const fn link_error(error: transport::LinkError) -> old::LinkError {
    match error {
        transport::LinkError::Full => old::LinkError::Full,
        transport::LinkError::Closed(code) => old::LinkError::Closed(code),
        transport::LinkError::Unreachable => old::LinkError::Unreachable,
        transport::LinkError::TooLarge => old::LinkError::TooLarge,
        transport::LinkError::Violation(violation) => old::LinkError::Violation(
            convert!(violation, transport => old, Violation: TooLong, NoChannel, CutOff, SecondStream),
        ),
    }
}

impl old::Link for Old<SimLink> {
    type Connection = Old<SimConnection>;

    fn address(&self) -> old::Address {
        old::Address(self.0.address().0)
    }

    async fn dial(&self, address: &old::Address) -> Result<Self::Connection, old::LinkError> {
        self.0.dial(&transport::Address(address.0.clone())).await.map(Old).map_err(link_error)
    }

    async fn accept(&self) -> Result<Self::Connection, old::LinkError> {
        self.0.accept().await.map(Old).map_err(link_error)
    }
}

impl old::Connection for Old<SimConnection> {
    fn peer(&self) -> PeerId {
        PeerId(self.0.peer().0)
    }

    fn exporter(&self) -> [u8; 32] {
        self.0.exporter()
    }

    fn dialled(&self) -> Option<old::Address> {
        self.0.dialled().map(|address| old::Address(address.0))
    }

    fn version(&self) -> old::LinkVersion {
        old::LinkVersion::V2
    }

    fn allows_compression(&self) -> bool {
        self.0.allows_compression()
    }

    fn trust(&self) {
        self.0.trust();
    }

    fn send(&self, channel: old::Channel, message: Bytes) -> Result<(), old::LinkError> {
        let channel =
            convert!(channel, old => transport, Channel: Control, Consensus, Bulk, Protocol, Datagram);
        self.0.send(channel, message).map_err(link_error)
    }

    fn is_backlogged(&self, bytes: usize) -> bool {
        self.0.is_backlogged(bytes)
    }

    async fn receive(&self) -> Result<(old::Channel, Bytes), old::LinkError> {
        let (channel, message) = self.0.receive().await.map_err(link_error)?;
        Ok((
            convert!(channel, transport => old, Channel: Control, Consensus, Bulk, Protocol, Datagram),
            message,
        ))
    }

    fn close(&self, code: u32) {
        self.0.close(code);
    }
}

impl old::Disk for Old<SimDisk> {
    type Backend = Old<SimBackend>;

    fn open(&self, name: &str) -> io::Result<Self::Backend> {
        self.0.open(name).map(Old)
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        self.0.exists(name)
    }

    fn set_aside(&self, names: &[&str]) -> io::Result<()> {
        self.0.set_aside(names)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn read(&self, name: &str) -> io::Result<Option<String>> {
        self.0.read(name)
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.0.write(name, text)
    }

    fn is_frozen(&self) -> bool {
        self.0.is_frozen()
    }
}

impl old_redb::StorageBackend for Old<SimBackend> {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.len()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        Ok(self.0.read(offset, out)?)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        Ok(self.0.set_len(len)?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        Ok(self.0.write(offset, data)?)
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(self.0.sync_data()?)
    }

    fn close(&self) -> io::Result<()> {
        Ok(self.0.close()?)
    }
}
