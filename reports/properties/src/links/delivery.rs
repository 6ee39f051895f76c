//! The delivery rule of the `links` property: a node passes on what its state machine emits, in that order.
//!
//! The simulated network asserts the order from there on. A node may send further messages in between, and a private node
//! may drop those for a peer that it does not list. A client may hold an envelope back, which `participation` judges.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use zipnet_core::machine::{Effect, Input};
use zipnet_core::step::Step;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::is_envelope;

use super::nodes::Nodes;
use crate::audience::Audiences;
use crate::cluster::grace;
use crate::model::common_input;
use crate::observation::{Internal, Seen, Subject};

#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The links that each machine knows of, by its node and the other end.
    links: BTreeMap<(usize, PeerId), Link>,
    audiences: Audiences,
    pub(super) delivered: u64,
}

#[derive(Debug, Default)]
struct Link {
    has_delivered: bool,
    /// What the machine has emitted and the transport has not got, oldest first.
    pending: VecDeque<Emitted>,
}

#[derive(Debug)]
struct Emitted {
    at: Time,
    bytes: Arc<[u8]>,
    /// Whether the receiver was not listed.
    may_be_dropped: bool,
}

impl Delivery {
    pub(super) fn see(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        nodes: &Nodes<'_>,
    ) -> Result<(), String> {
        self.audiences.see(subject, seen);
        match seen {
            _ if seen.begins() => self.links.retain(|(node, _), _| *node != subject.node),
            Seen::Internal(Internal::Transmits { to, bytes })
                if nodes.tracked.processes.contains_key(&subject.node) =>
            {
                return self.transmit(subject, to, bytes);
            }
            Seen::Step(Step::Took { input, effects, .. }) => {
                match common_input(input) {
                    Some(Input::Linked { peer, .. }) => {
                        _ = self.links.insert((subject.node, *peer), Link::default())
                    }
                    Some(Input::Unlinked { peer }) => _ = self.links.remove(&(subject.node, *peer)),
                    _ => {}
                }
                effects.iter().for_each(|effect| self.emit(now, subject, effect, nodes));
            }
            // A client's reader uses the client's links.
            Seen::Step(Step::Shared(Step::Took { effects, .. })) => {
                effects.iter().for_each(|effect| self.emit(now, subject, effect, nodes));
            }
            _ => {}
        }
        Ok(())
    }

    fn emit(&mut self, now: Time, subject: &Subject, effect: &Effect, nodes: &Nodes<'_>) {
        let Effect::Send { to, bytes } = effect else { return };
        let Some(link) = self.links.get_mut(&(subject.node, *to)) else { return };
        if subject.role == Role::Client && is_envelope(bytes) {
            return;
        }
        // Of several nodes with one identity, any may be at the other end.
        let has_seen_key = link.has_delivered && !nodes.is_shared(to);
        let may_be_dropped = !self.audiences.must_serve(subject, *to, has_seen_key);
        link.pending.push_back(Emitted { at: now, bytes: Arc::clone(bytes), may_be_dropped });
    }

    fn transmit(&mut self, subject: &Subject, to: PeerId, bytes: &[u8]) -> Result<(), String> {
        let Some(link) = self.links.get_mut(&(subject.node, to)) else { return Ok(()) };
        // Of equal messages, an earlier one may have been dropped.
        let is_equal = |emitted: &Emitted| *emitted.bytes == *bytes;
        let owed = link.pending.iter().position(|emitted| !emitted.may_be_dropped && is_equal(emitted));
        let Some(place) = owed.or_else(|| link.pending.iter().position(is_equal)) else { return Ok(()) };
        self.delivered += 1;
        link.has_delivered = true;

        match link.pending.drain(..=place).take(place).find(|emitted| !emitted.may_be_dropped) {
            Some(skipped) => Err(format!(
                "{} sends a message to {}, but not the {} bytes that its state machine emitted before it",
                subject.name,
                to.short(),
                skipped.bytes.len()
            )),
            None => Ok(()),
        }
    }

    pub(super) fn check(&self, now: Time, nodes: &Nodes<'_>) -> Result<(), String> {
        for ((node, to), link) in &self.links {
            let Some(oldest) = link.pending.iter().find(|emitted| !emitted.may_be_dropped) else { continue };
            if let Some(sender) = nodes.tracked.processes.get(node)
                && now.since(oldest.at.max(nodes.healthy_since(sender))) >= grace::LINK_OR_DELIVERY
            {
                return Err(format!(
                    "{} has not sent {} the {} bytes that its state machine emitted {} s ago",
                    sender.name,
                    to.short(),
                    oldest.bytes.len(),
                    now.since(oldest.at).as_secs()
                ));
            }
        }
        Ok(())
    }
}
