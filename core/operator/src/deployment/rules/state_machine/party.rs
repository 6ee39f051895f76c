//! A folder with one node. It calls the rules in the order in which the commands do.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::Identity;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::{Declaration, Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::instance::Instance;
use zipnet_facts::variable::{ADVERTISE, LISTEN};
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};

use crate::deployment::rules::configuration::Configuration;
use crate::deployment::rules::derive::{Derivation, Overrides};
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::{Kind, Node};
use crate::deployment::rules::plan::ownership::Ownership;
use crate::deployment::rules::plan::review::Holder;
use crate::deployment::rules::plan::risk::{Consent, Risk};
use crate::deployment::rules::plan::{Plan, receive};
use crate::deployment::rules::settings::SHARED;
use crate::secret::identity;

/// The party that runs the aggregator. Those before it run a server each.
const HOST: usize = 3;
/// The last party.
pub(super) const MEMBER: usize = 4;
/// The number of a further operator, who is dishonest or has vanished.
pub(super) const OUTSIDER: usize = 20;
const INSTANCE: &str = "acme.test";

/// An error is a refusal, which changes nothing.
pub(super) type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

#[derive(Clone)]
pub(super) struct Party {
    pub(super) number: usize,
    pub(super) peer: PeerId,
    pub(super) kind: Kind,
    /// What it signed at the founding, if it runs a server.
    pub(super) request: Option<Statement>,
    pub(super) description: Description,
    pub(super) node: Configuration,
    /// Every member that its description has listed.
    pub(super) known: BTreeSet<PeerId>,
    /// The risks that are dropped, to show that the promises can fail.
    pub(super) overlooks: fn(&Risk) -> bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Manner {
    Merge,
    KeepSettings,
    /// The file is copied over the folder's own.
    Replace,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Flags {
    pub(super) force: bool,
    /// Whether the party names the resulting fingerprint.
    pub(super) fingerprint: bool,
}

impl Flags {
    pub(super) const ALL: Self = Self { force: true, fingerprint: true };
}

impl Party {
    pub(super) fn new(number: usize, description: &Description) -> Self {
        let (peer, mut node) = (id(number), Configuration::default());
        let kind = description.kind_of(peer).unwrap();
        if kind != Kind::Client {
            node.settings.set(ADVERTISE, &address(number));
            node.settings.set(LISTEN, &format!("[::]:{}", 4000 + number));
        }
        Derivation::new(description, description, &Overrides::default()).create(kind, Some(peer), &mut node);
        Self {
            number,
            peer,
            kind,
            request: (kind == Kind::Server).then(|| request(number)),
            description: description.clone(),
            known: description.members.clone(),
            node,
            overlooks: |_| false,
        }
    }

    pub(super) fn address(&self, peer: PeerId) -> Option<String> {
        self.description.node(peer)?.address.clone()
    }

    pub(super) fn apply(&self, copy: &Description, manner: Manner, flags: Flags) -> Outcome<Self> {
        let holder =
            Holder { nodes: [self.peer].into(), is_member: self.number == MEMBER, ..Holder::default() };
        let own = &self.description;
        let received = match manner {
            Manner::Replace => receive::replace(own, copy.clone(), &holder)?,
            _ => receive::merge(own, own, copy, manner == Manner::KeepSettings, &holder)?,
        };
        self.change(received.description, received.risks, flags)
    }

    pub(super) fn change(&self, mut next: Description, mut risks: Vec<Risk>, flags: Flags) -> Outcome<Self> {
        let (applied, mut new) = (&self.description, self.clone());
        let ownership = Ownership {
            keys: self.request.iter().map(|request| request.operator).collect(),
            signed: self.request.iter().cloned().collect(),
            servers: self.request.iter().map(|_| self.peer).collect(),
        };
        ownership.verify(&next.descriptor.operators, &next.planned)?;
        risks.extend(ownership.risks(Some(applied), &next));
        next.settle(applied)?;
        if next == *applied {
            return Ok(new);
        }
        let consent = Consent {
            fingerprint: flags.fingerprint.then(|| next.descriptor.fingerprint()),
            is_forced: flags.force,
        };
        let decide = |risks: Vec<Risk>| {
            consent.decide(risks.into_iter().filter(|risk| !(self.overlooks)(risk)).collect(), &next)
        };
        // Planning takes most of the time, so it is skipped where it cannot change the outcome.
        decide(risks)?;
        if !(flags.force && flags.fingerprint) {
            decide(Plan::new(applied, &next, BTreeMap::new()).risks)?;
        }
        // A folder whose node is removed gets no further files, and so leaves nothing to check.
        if next.kind_of(self.peer) != Some(self.kind) && (flags.force || self.number == MEMBER) {
            return Err("the party leaves".into());
        }
        Derivation::new(applied, &next, &Overrides::default()).update(
            self.kind,
            Some(self.peer),
            &mut new.node,
        )?;
        new.known.extend(&next.members);
        Ok(Self { description: next, ..new })
    }
}

/// A recent deployment has the clients' settings in its descriptor, and a pending member.
pub(super) fn founded(is_recent: bool) -> Description {
    let statements = (0..HOST).chain([OUTSIDER]).map(request).collect();
    let mut description = Description::new(Descriptor {
        operators: Operators::new(Instance::new(INSTANCE).unwrap(), statements, Some(3), &Strict).unwrap(),
        universe: "test".to_owned(),
        params: RoundParams::DEFAULT,
        min_participants: 3,
        min_servers: Some(3),
        attestation: None,
        is_private: false,
        archives: Vec::new(),
        client_settings: if is_recent { ClientSettings::recommended() } else { ClientSettings::default() },
    });
    description.settings =
        SHARED.iter().map(|shared| (shared.variable, shared.recommended().to_owned())).collect();
    description.admit(node(Kind::Aggregator, HOST)).unwrap();
    description.members.extend((MEMBER..MEMBER + 6).map(id));
    if is_recent {
        description.admit_pending(id(MEMBER + 6)).unwrap();
    }
    description.follow_statements().unwrap();
    description
}

/// The first statement of an operator, whose server has the same number.
pub(super) fn request(number: usize) -> Statement {
    let (servers, addresses) =
        ([id(number)].into(), [number, HOST].map(|node| (id(node), address(node))).into());
    Declaration { instance: INSTANCE.to_owned(), sequence: 1, servers, addresses, ..Declaration::default() }
        .sign(&key(number))
}

pub(super) fn key(number: usize) -> Identity {
    identity(&id(number).to_string()).unwrap()
}

pub(super) fn node(kind: Kind, number: usize) -> Node {
    Node::new(kind, id(number), Some(address(number)))
}

pub(super) fn id(number: usize) -> PeerId {
    PeerId(blake3::hash(number.to_string().as_bytes()).into())
}

pub(super) fn address(number: usize) -> String {
    format!("host{number}.example:{}", 4000 + number)
}
