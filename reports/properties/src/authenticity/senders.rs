//! Checks that a server refuses each message that its sender is not entitled to send.
//!
//! The `model` does this for every role, but it cannot follow a server after a migration or a forged snapshot.

use std::collections::BTreeSet;

use zipnet_core::machine::{Effect, Input, Outbox, Report};
use zipnet_core::types::id::{PeerId, Role};

use super::{Verdict, need};

/// The links of one server's process.
#[derive(Debug, Default)]
pub(super) struct Senders {
    links: BTreeSet<(PeerId, Role)>,
    is_stopped: bool,
}

impl Senders {
    pub(super) fn see(&mut self, input: &Input, effects: &Outbox) -> Verdict {
        match input {
            Input::Stop => self.is_stopped = true,
            Input::Linked { peer, role } => _ = self.links.insert((*peer, *role)),
            Input::Unlinked { peer } => self.links.retain(|(linked, _)| linked != peer),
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

    /// The kinds of messages have the numbers of section 7 of `docs/protocol.md`.
    fn is_entitled(&self, from: PeerId, bytes: &[u8]) -> bool {
        let is = |role: Role| self.links.contains(&(from, role));
        match bytes {
            [1, 1 | 13 | 18, ..] => true,
            [1, 0 | 6 | 10, ..] => is(Role::Server) || is(Role::Aggregator),
            [1, 14, ..] => is(Role::Server),
            _ => false,
        }
    }
}
