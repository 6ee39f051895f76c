//! Checks that a node refuses each message that its sender is not entitled to send.

use std::collections::BTreeSet;

use zipnet_core::machine::{Effect, Input, Outbox, Report};
use zipnet_core::step::Step;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::wire::message::Message;
use zipnet_core::{aggregator, wire};

use super::{Verdict, need};

/// The kinds of messages, by their numbers in section 7 of `docs/protocol.md`, that a role takes from servers, from
/// aggregators or relays, and from clients. The fourth list has those that it may answer or ignore from any peer.
type Kinds = [&'static [u8]; 4];

const SERVER: Kinds = [&[0, 6, 10, 14], &[0, 6, 10], &[], &[1, 13, 18]];
const AGGREGATOR: Kinds = [&[2, 3, 7, 8, 9, 11, 12, 15, 16], &[10, 13, 65, 68], &[1, 5, 13, 17], &[]];
const RELAY: Kinds = [&[], &[11, 12, 15, 16, 64, 66, 67], &[1, 5, 13, 17], &[]];
const CLIENT: Kinds = [&[], &[2, 4, 11, 12, 15, 16, 69], &[], &[]];
const READER: Kinds = [&[4, 11, 12, 15, 16], &[4, 11, 12, 15, 16], &[], &[]];

/// The links of one process.
#[derive(Debug)]
pub(super) struct Senders {
    kinds: Kinds,
    links: BTreeSet<(PeerId, Role)>,
    trust: Option<Trust>,
    is_stopped: bool,
}

/// An upper bound on the servers that an aggregator trusts.
#[derive(Debug)]
struct Trust {
    /// Those that its operator or its previous process has named, and the rosters that these have sent.
    servers: BTreeSet<PeerId>,
    bootstrap: Vec<PeerId>,
    /// Whether it may still trust every server, for lack of a known one.
    is_open: bool,
}

impl Senders {
    /// `None` unless the step starts a machine.
    pub(super) fn start(step: Step<'_>) -> Option<Self> {
        let (kinds, trust) = match step {
            Step::Server(_) => (SERVER, None),
            Step::Aggregator(aggregator::Config { pins, bootstrap, believed, .. }) => {
                let servers = pins.iter().chain(bootstrap).chain(&believed.servers).copied().collect();
                let is_open = pins.is_empty() && believed.servers.is_empty();
                (AGGREGATOR, Some(Trust { servers, bootstrap: bootstrap.clone(), is_open }))
            }
            Step::Relay(_) => (RELAY, None),
            Step::Client(_) => (CLIENT, None),
            Step::Reader(_) => (READER, None),
            _ => return None,
        };
        Some(Self { kinds, links: BTreeSet::new(), trust, is_stopped: false })
    }

    pub(super) fn see(&mut self, input: &Input, effects: &Outbox) -> Verdict {
        match input {
            Input::Stop => self.is_stopped = true,
            Input::Linked { peer, role } => {
                self.links.insert((*peer, *role));
                if let (Some(trust), Role::Server) = (&mut self.trust, role) {
                    trust.is_open &= !trust.bootstrap.contains(peer);
                }
            }
            Input::Unlinked { peer } => {
                Role::ALL.iter().for_each(|role| _ = self.links.remove(&(*peer, *role)))
            }
            Input::Received { from, bytes } if !self.is_stopped && !self.is_entitled(*from, bytes) => {
                let refuses = |effect: &Effect| matches!(effect, Effect::Report(Report::Refused { from: Some(peer), .. }) if peer == from);
                let (kind, sender) = (bytes.get(1).unwrap_or(&0), from.short());
                need(
                    effects.iter().any(refuses),
                    &format!("takes a message of kind {kind} that {sender} must not send"),
                )?;
            }
            _ => {}
        }
        Ok(())
    }

    fn is_entitled(&mut self, from: PeerId, bytes: &[u8]) -> bool {
        let [1, kind, ..] = bytes else { return false };
        let is_sent_by =
            |role: &Role| self.kinds[*role as usize].contains(kind) && self.links.contains(&(from, *role));
        match (Role::ALL.into_iter().rfind(is_sent_by), &mut self.trust) {
            (Some(Role::Server), Some(trust)) => trust.admits(from, *kind, bytes),
            (role, _) => role.is_some() || self.kinds[3].contains(kind),
        }
    }
}

impl Trust {
    fn admits(&mut self, from: PeerId, kind: u8, bytes: &[u8]) -> bool {
        let is_trusted = self.is_open || self.servers.contains(&from);
        match matches!(kind, 2 | 3).then(|| wire::decode(bytes)) {
            Some(Ok(Message::BundleRefused { reason: aggregator::STAND_BY, .. })) => return true,
            Some(Ok(Message::Live(live))) if is_trusted => {
                self.servers.extend(live.header.servers.iter().map(|it| it.peer))
            }
            _ => {}
        }
        is_trusted
    }
}
