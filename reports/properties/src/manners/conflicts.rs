//! Describes, for the `manners` property, the two records or headers behind a report of equivocation.

use std::collections::BTreeMap;

use litemap::LiteMap;
use zipnet_core::machine::{Effect, Input, Report};
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::{self, message::Message};
use zipnet_facts::Fact;

use crate::lite_set::LiteSet;
use crate::model::common_input;
use crate::observation::Seen;

/// The word for a record or a header, and its round.
type Place = (&'static str, Round);

#[derive(Debug, Default)]
pub(super) struct Conflicts {
    /// The log and digest of everything that servers have reported.
    known: BTreeMap<Place, LiteSet<(LogId, Digest)>>,
    /// By node: what it has last refused as equivocation.
    refused: LiteMap<usize, (Place, LogId, Digest)>,
}

impl Conflicts {
    pub(super) fn see(&mut self, node: usize, seen: Seen<'_>) {
        if let Seen::Step(Step::Took { input, effects, .. }) = seen
            && let Some(Input::Received { bytes, .. }) = common_input(input)
            && effects.iter().any(is_equivocation)
        {
            self.refused.remove(&node);
            if let Some(refused) = identify(bytes) {
                self.refused.insert(node, refused);
            }
        }
        let (place, made) = match seen.fact() {
            Some(Fact::RoundOpened { log, round, header, .. }) => (("header", *round), (*log, *header)),
            Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) => {
                (("record", end.round), (end.log, end.record))
            }
            _ => return,
        };
        self.known.entry(place).or_default().insert(made);
    }

    /// What a node has last refused as equivocation, and what else is known for that round.
    pub(super) fn describe(&self, node: usize) -> Option<String> {
        let (place @ (word, round), log, digest) = *self.refused.get(&node)?;
        let name = |(log, digest): &(LogId, Digest)| format!("{} of log {}", digest.short(), log.short());
        let others =
            self.known.get(&place).into_iter().flat_map(LiteSet::iter).filter(|it| **it != (log, digest));
        let others = others.map(name).reduce(|all, next| format!("{all} and {next}"));
        Some(format!(
            "for {round} it has received the {word} {}, and servers have made {}",
            name(&(log, digest)),
            others.as_deref().unwrap_or("no other")
        ))
    }
}

const fn is_equivocation(effect: &Effect) -> bool {
    matches!(effect, Effect::Report(Report::Refused { reason: Refused::Equivocation, .. }))
}

fn identify(bytes: &[u8]) -> Option<(Place, LogId, Digest)> {
    let header = match wire::decode(bytes).ok()? {
        Message::Record { record, .. } => {
            return Some((("record", record.round), record.log, record.digest()));
        }
        Message::Live(live) => live.header,
        Message::LiveFor { live, .. } => live.header,
        _ => return None,
    };
    Some((("header", header.round), header.log, header.digest()))
}
