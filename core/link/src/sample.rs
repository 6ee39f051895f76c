//! Shared test fixtures.

mod basics;
mod no_link;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::CommitteeSecret;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::attestation::Clearance;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, StoreId, UniqueId};
use zipnet_core::types::time::Time;

pub(crate) use self::basics::{Without, broken, peer};
use self::no_link::NoLink;
use crate::connection::admit::evidence::Flaw;
use crate::connection::admit::hello::{Own, Present};
use crate::connection::frame::Hello;
use crate::connection::transport::Address;
use crate::event::Event;
use crate::host::{Files, Host, lock};

pub(crate) const fn at(millis: u64) -> Time {
    Time(millis * 1_000_000)
}

pub(crate) fn clearance() -> Clearance {
    Clearance {
        release: "v1".to_owned(),
        status: "UpToDate".to_owned(),
        until: 1_800_000_000,
        then: Flaw::Missing.into(),
        early: None,
    }
}

pub(crate) const EXPORTER: [u8; 32] = [7; 32];
pub(crate) const A: PeerId = PeerId([1; 32]);
pub(crate) const B: PeerId = PeerId([2; 32]);

pub(crate) fn own(peer: PeerId, role: Role) -> Own {
    let secret = Arc::new(CommitteeSecret::from_bytes([0x5c; 32]));
    Own {
        peer,
        role,
        instance: UniqueId([3; 32]),
        universe: UniqueId([4; 32]),
        wire_version: 1,
        params: RoundParams::DEFAULT,
        machine_signature: Digest([5; 32]),
        committee_secret: (role == Role::Server).then_some(secret),
        incarnation: [peer.0[0]; 16],
        succession: Digest([peer.0[0]; 32]),
    }
}

pub(crate) fn present(role: Role) -> Present {
    match role {
        Role::Server => Present {
            log: Some(LogId([6; 32])),
            has_records: true,
            steadfast: false,
            store: Some(StoreId(9)),
            address: Some(Address("10.0.0.7:4000".to_owned())),
        },
        Role::Aggregator => {
            Present { address: Some(Address("10.0.0.8:4000".to_owned())), ..Present::default() }
        }
        Role::Client => Present::default(),
    }
}

pub(crate) fn hello(role: Role) -> Hello {
    own(B, role).hello(&EXPORTER, &A, present(role))
}

/// Small files in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Folder {
    files: Arc<Mutex<BTreeMap<String, String>>>,
    is_read_only: bool,
}

impl Folder {
    pub(crate) fn read_only() -> Self {
        Self { is_read_only: true, ..Self::default() }
    }

    /// An independent copy of the folder.
    pub(crate) fn copy(&self) -> Self {
        Self { files: Arc::new(Mutex::new(lock(&self.files).clone())), ..*self }
    }
}

impl Files for Folder {
    fn read(&self, name: &str) -> io::Result<Option<String>> {
        Ok(lock(&self.files).get(name).cloned())
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        if self.is_read_only {
            return Err(io::ErrorKind::ReadOnlyFilesystem.into());
        }
        lock(&self.files).insert(name.to_owned(), text.to_owned());
        Ok(())
    }
}

/// A host without peers or files, whose clock stands still.
#[derive(Clone, Debug)]
pub(crate) struct Offline;

impl Host for Offline {
    type Runtime = openraft_rt_tokio::TokioRuntime;
    type Link = NoLink;
    type Files = Option<Folder>;
    type Checks = Strict;

    fn link(&self) -> &NoLink {
        &NoLink
    }

    fn files(&self) -> Option<Folder> {
        None
    }

    fn checks(&self) -> &Strict {
        &Strict
    }

    fn now(&self) -> Time {
        Time(0)
    }

    fn wall_clock(&self) -> u64 {
        0
    }

    fn entropy(&self) -> [u8; 32] {
        [7; 32]
    }

    fn observe(&self, _: Event) {}
}
