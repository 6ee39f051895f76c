//! Models which of the servers' registries and changes an aggregator takes, and when it has to ask for the whole registry.

use zipnet_core::types::id::RegistryVersion;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{ClientSet, Message};
use zipnet_core::wire::registry::ClientRegistry;

use super::Aggregator;
use crate::model::signatures::is_signed_by;
use crate::model::turn::{Turn, Verdict, need};

#[derive(Debug, Default)]
pub(super) struct Replica {
    /// The newest registry before this step, and its version when the last first round began.
    pub(super) before: Option<ClientRegistry>,
    settled: Option<RegistryVersion>,
    /// Whether a header may have contradicted a registry. It may then ignore the servers that sent that.
    has_doubts: bool,
    /// By when it has to ask for the registry, and how often it has asked since it took one.
    due: Option<Time>,
    asked: usize,
}

impl Replica {
    /// A first round pins these clients. `known` are the registries after this step.
    pub(super) fn compare(&mut self, pinned: ClientSet, known: &[ClientRegistry]) {
        let is_false = |it: &ClientRegistry| {
            it.set() != pinned
                && (pinned.version..=self.settled.unwrap_or_default().max(pinned.version))
                    .contains(&it.version())
        };
        self.has_doubts |= self.before.as_ref() != known.last() || known.iter().any(is_false);
        self.settled = known.last().map(ClientRegistry::version);
    }

    pub(super) fn ask_by(&mut self, due: Time) {
        self.due.get_or_insert(due);
    }
}

impl Aggregator {
    pub(super) fn judge_replica(&mut self, turn: &Turn<'_>) -> Verdict {
        let cannot_ask = self.is_standby() || self.servers.of_log().next().is_none();
        let (replica, after) = (&mut self.log.replica, self.log.registries.last());
        let before = replica.before.as_ref().map(|it| (it.version(), it.counter()));
        let is_taken = replica.before.as_ref() != after;
        match turn.received.as_ref().filter(|(from, _)| self.servers.trusts(from)) {
            Some((_, Message::Registry { log, version, .. })) => {
                let is_valid = Some(*log) == self.log.id && turn.refusal().is_none();
                let is_newer = before.is_none_or(|(known, _)| known < *version);
                need(is_valid || !is_taken, "takes the registry of another log")?;
                need(is_taken || !(is_valid && is_newer) || replica.has_doubts, "ignores a newer registry")?;
                let goes_back = is_taken && before.is_some_and(|(known, _)| known > *version);
                let has_asked_all = replica.asked > self.servers.trusted().count();
                need(
                    has_asked_all || !goes_back,
                    "takes an older registry before it has asked every server",
                )?;
                (replica.due, replica.asked) = (None, if is_taken { 0 } else { replica.asked });
            }
            Some((_, Message::RegistryChanged { version, batch })) => {
                let before = before.filter(|(known, _)| known < version && Some(batch.log) == self.log.id);
                let is_next = before
                    .is_some_and(|it| (it.0.next(), it.1.next()) == (*version, batch.counter))
                    && version.0.max(batch.counter.0) < u64::MAX
                    && is_signed_by(batch, &self.config.me);
                need(is_next || !is_taken, "applies a change that is not its own next one")?;
                if before.is_some() && !is_taken && !replica.has_doubts {
                    need(!is_next, "ignores its own change of the registry")?;
                    replica.ask_by(turn.now.after(self.config.resend));
                }
            }
            _ => {}
        }
        let asks = turn.says(|sent| *sent == Message::RegistryWanted);
        replica.asked += usize::from(asks);
        replica.due.take_if(|_| asks || cannot_ask);
        turn.by(replica.due.unwrap_or(Time::NEVER), "ask for the registry")
    }
}
