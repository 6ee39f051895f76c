//! The delivery rule of the `links` property: until the sender loses a link, its messages arrive unchanged and in order.
//!
//! A fault of the network delays messages or ends the link, but drops none in between. A message that another one has
//! overtaken is therefore lost, whatever the faults are, unless a fault had let the sender's queue fill, or a private
//! instance does not list the receiver.
//!
//! A message counts as sent when a machine emits it. A client may hold an envelope back behind a backlog, so such an
//! envelope counts only when it reaches the transport.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use zipnet_core::machine::{Effect, Input};
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::is_envelope;

use super::nodes::{Nodes, Process};
use crate::audience::Audiences;
use crate::cluster::grace;
use crate::digests::hash;
use crate::model::common_input;
use crate::observation::{Seen, Subject};

/// The backlog from which a send queue may be full: half of the smallest queue, because other channels share it. It is
/// not derived from the nodes' limit, so that it does not shrink with a wrong one.
const BACKLOG_BYTES: usize = 256 << 10;

/// The backlog that explains why a client holds back even a larger envelope.
const HOLDING_BYTES: usize = 4 << 10;

/// How long after a fault a node may still answer the requests that the fault has delayed.
const LATE_ANSWERS: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The links that each machine knows of, by its own peer id and the other one.
    ends: BTreeMap<(PeerId, PeerId), End>,
    audiences: Audiences,
    pub(super) delivered: u64,
}

#[derive(Debug)]
struct End {
    node: usize,
    linked_at: Time,
    has_delivered: bool,
    /// What it has sent and the other end has not received, oldest first.
    pending: VecDeque<Sent>,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    at: Time,
    digest: Digest,
    len: usize,
    is_envelope: bool,
    /// Whether it was seen to reach the transport. Only a client's messages are.
    is_transmitted: bool,
    /// Whether a queue that a fault had filled refused a message at that moment, or the receiver was not listed.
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
        if seen.begins() {
            self.ends.retain(|_, end| end.node != subject.node);
        }
        let own = subject.peer;
        if let Seen::Transmits { to, bytes } = seen
            && let Some(end) = self.ends.get_mut(&(own, to))
        {
            end.transmit(now, bytes);
        }
        if let Seen::Overflowed(to) = seen
            && let Some(end) = self.ends.get_mut(&(own, to))
            && [own, to].iter().filter_map(|peer| nodes.of(peer)).any(|it| end.is_filled_by(it, nodes, now))
        {
            end.pending
                .iter_mut()
                .rev()
                .take_while(|sent| sent.at == now)
                .for_each(|sent| sent.may_be_dropped = true);
        }
        if let Seen::Step(Step::Shared(Step::Took { input, effects, .. })) = seen {
            // A client's reader alone gets the records that a server sends.
            if let Some(Input::Received { from, bytes }) = common_input(input)
                && nodes.of(from).is_none_or(|sender| sender.role == Role::Server)
            {
                self.receive((*from, own), bytes, nodes)?;
            }
            self.send(now, subject, effects.iter().filter(|effect| matches!(effect, Effect::Send { .. })));
        }
        let Seen::Step(Step::Took { input, effects, .. }) = seen else { return Ok(()) };
        match common_input(input) {
            Some(Input::Linked { peer, .. }) => {
                let end = End {
                    node: subject.node,
                    linked_at: now,
                    has_delivered: false,
                    pending: VecDeque::new(),
                };
                self.ends.insert((own, *peer), end);
            }
            Some(Input::Unlinked { peer }) => _ = self.ends.remove(&(own, *peer)),
            Some(Input::Received { from, bytes }) => self.receive((*from, own), bytes, nodes)?,
            _ => {}
        }
        self.send(now, subject, effects.iter());
        Ok(())
    }

    fn send<'a>(&mut self, now: Time, subject: &Subject, effects: impl Iterator<Item = &'a Effect>) {
        // A broadcast shares its bytes, so they are hashed once.
        let mut last: Option<(&[u8], Digest)> = None;
        let (own, is_client) = (subject.peer, subject.role == Role::Client);
        for effect in effects {
            let Effect::Send { to, bytes } = effect else { continue };
            let Some(end) = self.ends.get_mut(&(own, *to)) else { continue };
            if is_client && is_envelope(bytes) && end.backlog() >= bytes.len().min(HOLDING_BYTES) {
                continue;
            }

            last.take_if(|(hashed, _)| !core::ptr::eq(*hashed, &**bytes));
            let (_, digest) = *last.get_or_insert_with(|| (bytes, hash(bytes)));
            let may_be_dropped = !self.audiences.must_serve(subject, *to, end.has_delivered);
            end.pending.push_back(Sent { may_be_dropped, ..Sent::new(now, digest, bytes) });
        }
    }

    fn receive(&mut self, pair: (PeerId, PeerId), bytes: &[u8], nodes: &Nodes<'_>) -> Result<(), String> {
        let Some(End { linked_at, has_delivered, pending, .. }) = self.ends.get_mut(&pair) else {
            return Ok(());
        };
        let digest = hash(bytes);
        let Some(place) = pending.iter().position(|sent| sent.digest == digest) else { return Ok(()) };
        self.delivered += 1;
        *has_delivered = true;
        let matched = pending[place];
        let overtaken = pending.drain(..=place).take(place).rfind(|sent| !sent.may_be_dropped);
        // If the match could be discarded, the receiver may have got a later copy instead.
        for copy in pending.iter_mut().filter(|sent| sent.digest == digest) {
            if responsible(nodes, pair, *linked_at, matched).is_none() {
                (copy.at, copy.may_be_dropped) = (matched.at, copy.may_be_dropped || matched.may_be_dropped);
            }
        }
        let Some(lost) = overtaken else { return Ok(()) };
        let Some([sender, receiver]) = responsible(nodes, pair, *linked_at, lost) else { return Ok(()) };
        Err(format!(
            "{} has received a message from {}, but not the {} bytes that came before it on the same link",
            receiver.name, sender.name, lost.len
        ))
    }

    pub(super) fn check(&self, now: Time, nodes: &Nodes<'_>) -> Result<(), String> {
        for (pair, End { linked_at, pending, .. }) in &self.ends {
            // The newest overdue message is the least likely to be excused.
            let overdue = pending.iter().take_while(|sent| now.since(sent.at) >= grace::LINK_OR_DELIVERY);
            if let Some(sent) = overdue.filter(|sent| !sent.may_be_dropped).last()
                && let Some([sender, receiver]) = responsible(nodes, *pair, *linked_at, *sent)
                && nodes.healthy_since(sender).max(nodes.healthy_since(receiver)) <= sent.at
            {
                return Err(format!(
                    "{} has not received the {} bytes that {} sent {} s ago, although their link has had no fault",
                    receiver.name,
                    sent.len,
                    sender.name,
                    grace::LINK_OR_DELIVERY.as_secs()
                ));
            }
        }
        Ok(())
    }
}

impl Sent {
    fn new(at: Time, digest: Digest, bytes: &[u8]) -> Self {
        Self {
            at,
            digest,
            len: bytes.len(),
            is_envelope: is_envelope(bytes),
            is_transmitted: false,
            may_be_dropped: false,
        }
    }
}

impl End {
    /// Notes that a client passes a message to its transport, which gives an envelope its place on the link.
    fn transmit(&mut self, now: Time, bytes: &[u8]) {
        let message = Sent { is_transmitted: true, ..Sent::new(now, hash(bytes), bytes) };

        // The machine emits all messages of a step before the first one is transmitted.
        let is_waiting = |sent: &Sent| sent.at == now && !sent.is_transmitted;
        let first_waiting =
            self.pending.iter().rposition(|sent| !is_waiting(sent)).map_or(0, |last| last + 1);
        let mut waiting = self.pending.range_mut(first_waiting..);

        if message.is_envelope {
            // It may be an earlier envelope, behind which the client holds the one of this step.
            if let Some(offset) = waiting.position(|sent| sent.is_envelope) {
                self.pending.remove(first_waiting + offset);
            }
            self.pending.insert(first_waiting, message);
        } else if let Some(sent) = waiting.find(|sent| sent.digest == message.digest) {
            sent.is_transmitted = true;
        }
    }

    /// The bytes that have not arrived.
    fn backlog(&self) -> usize {
        self.pending.iter().map(|sent| sent.len).sum()
    }

    /// Whether there is a backlog that began during a fault of this process, and has not drained since.
    fn is_filled_by(&self, process: &Process, nodes: &Nodes<'_>, now: Time) -> bool {
        nodes.cluster.was_faulty_within(process.node, grace::LINK_OR_DELIVERY, now)
            && self
                .pending
                .front()
                .is_some_and(|oldest| oldest.at.since(nodes.healthy_since(process)) < LATE_ANSWERS)
            && self.backlog() >= BACKLOG_BYTES
    }
}

/// The sender and the receiver of a message, unless one of them had a reason to lose it.
fn responsible<'a>(
    nodes: &'a Nodes<'_>,
    (from, to): (PeerId, PeerId),
    linked_at: Time,
    sent: Sent,
) -> Option<[&'a Process; 2]> {
    let ends @ [_, receiver] = [nodes.of(&from)?, nodes.of(&to)?];
    let is_intact = ends.iter().all(|end| nodes.is_untampered_since(end, linked_at));
    (is_intact && !sent.may_be_dropped && !nodes.may_have_discarded(receiver, sent.at)).then_some(ends)
}
