//! Remembers which of a server's latest rounds were damaged, and words the note about them.

use zipnet_core::wire::broadcast::Damage;

use super::Diagnostic;

/// How many rounds the note considers.
const ROUNDS: usize = 8;

/// The damage of the rounds that a server's process has finalized last, newest first.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecentDamage([Option<Damage>; ROUNDS]);

impl RecentDamage {
    /// Adds a finalized round, and forgets the oldest.
    pub fn push(&mut self, damage: Option<Damage>) {
        self.0.rotate_right(1);
        self.0[0] = damage;
    }

    /// The note, if most of these rounds were damaged.
    pub(super) fn note(&self) -> Option<Diagnostic> {
        let damaged = self.0.iter().flatten().count();
        let spoiled = self.0.iter().filter(|damage| **damage == Some(Damage::Spoiled)).count();
        let (name, text) = if spoiled > ROUNDS / 2 {
            let text = format!(
                "{spoiled} of the last {ROUNDS} rounds were spoiled by noise that load does not explain: a \
                 client or another node disrupts them. Follow the procedure \"Find a disruptor\""
            );
            ("rounds-spoiled", text)
        } else {
            let text = format!(
                "{damaged} of the last {ROUNDS} rounds were too full to deliver their messages: lower the load, \
                 or choose a larger vector. If few members publish, follow the procedure \"Find a disruptor\""
            );
            ("rounds-saturated", text)
        };
        (damaged > ROUNDS / 2).then(|| Diagnostic::new(name, &[], text))
    }
}
