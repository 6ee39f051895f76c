//! Fixtures that the unit tests and the integration tests share. `src/committee/tests.rs` includes this file by path,
//! so it has to compile in a `no_std` crate, and both kinds of tests have to use every item.

extern crate std;

use std::format;
use std::string::String;
use std::sync::Arc;
use std::vec::Vec;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::crypto::key::NodeSecret;
use zipnet_core::keyring::Keyring;
use zipnet_core::layout::slot::Payload;
use zipnet_core::machine::{Done, Job};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Epoch, GroupId, LogId, PeerId, Role, UniqueId};
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Bundle, Envelope, Floors, Header, HeaderSignature,
};

pub(crate) const LOG: LogId = LogId([0x10; 32]);
pub(crate) const GROUP: GroupId = GroupId([0x30; 32]);

/// Performs a job with a member's keyring, and unwraps the given variant of [`Done`].
macro_rules! done {
    ($member:expr, $job:expr, $variant:ident) => {
        match $member.keyring.perform(&$job, || [0x5a; 32]) {
            Done::$variant(made) => made,
            other => panic!("{other:?}"),
        }
    };
}
pub(crate) use done;

/// A peer with real keys, which signs what a test tells it to.
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) keyring: Keyring<Binding>,
    pub(crate) bundle: Bundle,
}

impl Member {
    /// A member with a bundle of epoch 1. All its keys derive from `name`.
    pub(crate) fn with(
        name: &str,
        role: Role,
        instance: UniqueId,
        floors: Option<Floors>,
        binding: Binding,
    ) -> Self {
        let group = (role == Role::Server).then_some(GROUP);
        let entropy = *blake3::hash(name.as_bytes()).as_bytes();
        let mut keyring =
            Keyring::with_checks(binding, &secret(name), role, instance, group, floors, entropy);
        let job = Job::MakeBundle { epoch: Epoch(1), fresh_key: true };
        let Done::BundleMade(bundle) = keyring.perform(&job, || [0x5a; 32]) else { panic!("it is a bundle") };
        Self { name: name.into(), keyring, bundle }
    }

    /// Makes `count` members named `"{kind} {number}"`, and sorts them by peer id.
    pub(crate) fn numbered(kind: &str, count: usize, make: impl Fn(&str) -> Self) -> Vec<Self> {
        let mut members: Vec<_> = (0..count).map(|number| make(&format!("{kind} {number}"))).collect();
        members.sort_by_key(Self::peer);
        members
    }

    pub(crate) fn peer(&self) -> PeerId {
        self.keyring.peer()
    }

    /// Makes a bundle, and leaves `self.bundle` as it is.
    pub(crate) fn make_bundle(&mut self, epoch: u64, fresh_key: bool) -> Bundle {
        done!(self, Job::MakeBundle { epoch: Epoch(epoch), fresh_key }, BundleMade)
    }

    pub(crate) fn announce(&mut self, counter: u64, standing: AnnouncedState) -> Announcement {
        let (epoch, counter) = (self.bundle.epoch, Counter(counter));
        done!(self, Job::Announce { log: LOG, epoch, counter, standing }, Announced)
    }

    /// Signs `header`, refusing the clients at the registry indices in `refused`.
    pub(crate) fn sign_header(&mut self, header: &Header, refused: &[u32]) -> HeaderSignature {
        let refused = Bitmap::from_ones(header.clients.count, refused.iter().copied())
            .expect("the indices are in the registry");
        let (log, round, header) = (header.log, header.round, header.digest());
        let key_epoch = self.bundle.epoch;
        done!(self, Job::SignHeader { key_epoch, log, round, header, refused }, HeaderSigned)
    }

    pub(crate) fn envelope(&mut self, header: Arc<Header>, payload: Payload, cover: bool) -> Envelope {
        let job = Job::Seal { header, epoch: self.bundle.epoch, payload, cover };
        match self.keyring.perform(&job, || [0x5a; 32]) {
            Done::Sealed { envelope, .. } => *envelope,
            other => panic!("{other:?}"),
        }
    }
}

/// Whether a keyring enforces [`Check::PromiseKept`]. One that is not bound can equivocate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Binding {
    pub(crate) bound: bool,
}

impl Checks for Binding {
    fn enforce(&self, check: Check) -> bool {
        self.bound || check != Check::PromiseKept
    }
}

/// Enforces every check but one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Without(pub(crate) Check);

impl Checks for Without {
    fn enforce(&self, check: Check) -> bool {
        check != self.0
    }
}

pub(crate) fn secret(name: &str) -> NodeSecret {
    NodeSecret::from_bytes(UniqueId::from_text(name).0)
}

/// Returns a copy of `value` with `change` applied.
pub(crate) fn changed<T: Clone>(value: &T, change: impl FnOnce(&mut T)) -> T {
    let mut copy = value.clone();
    change(&mut copy);
    copy
}
