//! The delivery rule of the `links` property: while both ends know of a link, every message arrives unchanged.

use std::collections::{BTreeMap, VecDeque};

use zipnet_core::machine::{Effect, Input};
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;

use super::{Processes, WITHIN};
use crate::model::common_input;
use crate::{Seen, Subject, hash};

#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The links that each machine knows of, by its own peer id and the other one.
    ends: BTreeMap<(PeerId, PeerId), End>,
    pub(super) delivered: u64,
}

#[derive(Debug)]
struct End {
    node: usize,
    /// What it has sent and the other end has not received, oldest first.
    pending: VecDeque<Sent>,
}

#[derive(Debug)]
struct Sent {
    at: Time,
    digest: Digest,
    len: usize,
    /// The receiving node.
    to: usize,
}

impl Delivery {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        if seen.begins() {
            self.ends.retain(|_, end| end.node != subject.node);
        }
        let Seen::Step(Step::Took { input, effects, .. }) = seen else { return };
        let (own, input) = (subject.peer, common_input(input));
        if let Some(Input::Linked { peer, .. } | Input::Unlinked { peer }) = input {
            self.ends.remove(&(own, *peer));
            self.ends.entry((*peer, own)).and_modify(|end| end.pending.clear());
        }
        match input {
            Some(Input::Linked { peer, .. }) => {
                self.ends.insert((own, *peer), End { node: subject.node, pending: VecDeque::new() });
            }
            Some(Input::Received { from, bytes }) => self.receive(*from, own, bytes),
            _ => {}
        }
        // A broadcast shares its bytes, so they are hashed once.
        let mut last: Option<(&[u8], Digest)> = None;
        for effect in effects.iter() {
            let Effect::Send { to, bytes } = effect else { continue };
            let Some(receiver) = self.ends.get(&(*to, own)).map(|end| end.node) else { continue };
            let Some(end) = self.ends.get_mut(&(own, *to)) else { continue };
            last.take_if(|(hashed, _)| !core::ptr::eq(*hashed, &**bytes));
            let (_, digest) = *last.get_or_insert_with(|| (bytes, hash(bytes)));
            end.pending.push_back(Sent { at: now, digest, len: bytes.len(), to: receiver });
        }
    }

    fn receive(&mut self, from: PeerId, to: PeerId, bytes: &[u8]) {
        let Some(End { pending, .. }) = self.ends.get_mut(&(from, to)) else { return };
        let digest = hash(bytes);
        if let Some(place) = pending.iter().position(|sent| sent.digest == digest) {
            pending.remove(place);
            self.delivered += 1;
        }
    }

    pub(super) fn check(&mut self, now: Time, processes: &Processes) -> Result<(), String> {
        for End { node, pending } in self.ends.values_mut() {
            while let Some(sent) = pending.pop_front_if(|sent| now.since(sent.at) >= WITHIN) {
                let healthy = |node| processes.get(node).filter(|process| process.healthy_since <= sent.at);
                if let (Some(sender), Some(receiver)) = (healthy(node), healthy(&sent.to)) {
                    return Err(format!(
                        "{} has not received the {} bytes that {} sent {} s ago, although their link has had no fault",
                        receiver.name,
                        sent.len,
                        sender.name,
                        WITHIN.as_secs()
                    ));
                }
            }
        }
        Ok(())
    }
}
