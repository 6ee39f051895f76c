//! Keeps a peer that redials repeatedly from flooding the log with one refusal. Metrics and audit logs get them all.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use zipnet_core::types::id::PeerId;
use zipnet_facts::Fact;

/// How long the same line is held back.
const PAUSE: Duration = Duration::from_secs(60);
/// The most distinct lines in that time, which bounds peers that keep changing their identity.
const LINES_MAX: usize = 64;

/// When each refusal was printed last, by peer, reason, and whether this node was the one that refused.
#[derive(Debug, Default)]
pub(super) struct Repeats(BTreeMap<(PeerId, &'static str, bool), Instant>);

impl Repeats {
    /// Whether a fact is printed now.
    pub(super) fn admits(&mut self, now: Instant, fact: &Fact) -> bool {
        let key = match fact {
            Fact::PeerRefused { peer, reason } => (*peer, reason.name(), true),
            Fact::RefusedByPeer { peer, reason } => (*peer, reason.name(), false),
            _ => return true,
        };
        self.0.retain(|_, printed| now.duration_since(*printed) < PAUSE);
        // A flood of one kind must not hide the first line of another.
        let is_new_kind = !self.0.keys().any(|(_, reason, own)| (*reason, *own) == (key.1, key.2));
        let admits = !self.0.contains_key(&key) && (self.0.len() < LINES_MAX || is_new_kind);
        if admits {
            self.0.insert(key, now);
        }
        admits
    }
}

#[cfg(test)]
mod tests {
    use zipnet_facts::Refusal;

    use super::*;

    #[test]
    fn a_refusal_is_printed_once_a_minute_and_hides_no_other() {
        let refused = |peer, reason| Fact::PeerRefused { peer: PeerId([peer; 32]), reason };
        let (mut repeats, now) = (Repeats::default(), Instant::now());
        let printed = (0..300)
            .filter(|halves| repeats.admits(now + PAUSE / 120 * *halves, &refused(1, Refusal::Instance)));
        assert_eq!(printed.count(), 3);
        let mut repeats = Repeats::default();
        assert_eq!(
            (0..=255).filter(|peer| repeats.admits(now, &refused(*peer, Refusal::Instance))).count(),
            LINES_MAX
        );
        assert!(repeats.admits(now, &refused(1, Refusal::GroupProof)));
    }
}
