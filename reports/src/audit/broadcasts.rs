//! Compares what a reader was given with what the servers have signed, and with what their logs say.

use std::collections::BTreeMap;

use serde::Deserialize;
use zipnet_core::checkpoint::{Note, Origin};
use zipnet_core::id::{Digest, LogId, PeerId, Round};
use zipnet_core::signed::is_majority;
use zipnet_core::slot::trimmed;
use zipnet_core::tree::Tree;
use zipnet_facts::{Fact, RoundEnd};

use super::check::{Check, Judgement};

/// A line of `zipnet tail --format json`.
#[derive(Clone, Debug, Deserialize)]
pub struct Broadcast {
    log: LogId,
    round: Round,
    digest: Digest,
    previous: Digest,
    participants: u32,
    servers: Vec<PeerId>,
    confirmed: bool,
    slots: Vec<Slot>,
    checkpoint: String,
}

#[derive(Clone, Debug, Deserialize)]
struct Slot {
    text: Option<String>,
    hex: Option<String>,
}

/// What the logs say became of each round, every one of them: nothing if it was abandoned.
type Ends<'a> = BTreeMap<(LogId, Round), Vec<&'a RoundEnd>>;

pub(super) fn check<'a>(broadcasts: &[Broadcast], facts: impl Iterator<Item = &'a Fact>) -> Check {
    let sentence = "The reader was given what the servers have signed, and what their logs say.";
    Check { name: "broadcasts", sentence, judgement: judge(broadcasts, &ends(facts)) }
}

fn ends<'a>(facts: impl Iterator<Item = &'a Fact>) -> Ends<'a> {
    let (mut ends, mut opened) = (Ends::new(), BTreeMap::new());
    for fact in facts {
        match if let Fact::ReadAgain { again } = fact { again } else { fact } {
            Fact::RoundOpened { log, round, header, .. } => drop(opened.insert(header, (*log, *round))),
            Fact::RoundAbandoned { header, .. } => {
                if let Some(place) = opened.get(header) {
                    ends.entry(*place).or_default();
                }
            }
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
                ends.entry((end.log, end.round)).or_default().push(end);
            }
            _ => {}
        }
    }
    ends
}

fn judge(broadcasts: &[Broadcast], ends: &Ends<'_>) -> Judgement {
    let mut why = broadcasts.is_empty().then(|| "the file has no broadcast".to_owned());
    let read: BTreeMap<_, _> = broadcasts.iter().map(|it| ((it.log, it.round), it)).collect();
    for broadcast in broadcasts {
        let Broadcast { log, round, .. } = *broadcast;
        let end = ends.get(&(log, round));
        if let Err(reason) = broadcast.verify().and(end.map_or(Ok(()), |end| broadcast.compare_all(end))) {
            return Judgement::Violated {
                detail: format!("{round} of log {}: {reason}", log.short()),
                at: None,
            };
        }
        if end.is_none() {
            why.get_or_insert_with(|| format!("no log tells how {round} of log {} ended", log.short()));
        }
    }
    for (one, next) in read.values().zip(read.values().skip(1)) {
        if one.log == next.log && next.previous != one.digest {
            why.get_or_insert_with(|| {
                format!("the file lacks records between {} and {}", one.round, next.round)
            });
        }
    }
    why.map_or(Judgement::Verified, |why| Judgement::CannotTell { why })
}

impl Broadcast {
    /// Whether the servers that it names have signed it.
    fn verify(&self) -> Result<(), &'static str> {
        let note: Note = self.checkpoint.parse().map_err(|_| "its checkpoint cannot be read")?;
        if note.checkpoint.origin != (Origin::Round { log: self.log, round: self.round, record: self.digest })
        {
            return Err("its checkpoint is that of another record");
        }
        let signed = self.servers.iter().filter(|server| note.is_signed_by(server)).count();
        if !is_majority(signed, self.servers.len()) || (self.confirmed && signed < self.servers.len()) {
            return Err("it lacks signatures of its roster");
        }
        let messages: Option<Vec<_>> = self.slots.iter().map(Slot::payload).collect();
        let messages = messages.ok_or("a slot cannot be read")?;
        if Tree::of(messages.iter().map(|payload| trimmed(payload))) != note.checkpoint.tree {
            return Err("the servers have signed other messages");
        }
        Ok(())
    }

    /// One log that agrees proves nothing: it may be the forger's.
    fn compare_all(&self, ends: &[&RoundEnd]) -> Result<(), &'static str> {
        if ends.is_empty() {
            return Err("the logs say that it was abandoned");
        }
        ends.iter().try_for_each(|end| self.compare(end))
    }

    fn compare(&self, end: &RoundEnd) -> Result<(), &'static str> {
        let differences = [
            (end.record != self.digest, "the logs have another record"),
            (end.previous != self.previous, "the logs have another record before it"),
            (end.servers != self.servers, "the logs have another roster"),
            (end.participants != self.participants, "the logs have another number of participants"),
        ];
        differences.into_iter().find(|(differs, _)| *differs).map_or(Ok(()), |(_, reason)| Err(reason))
    }
}

impl Slot {
    fn payload(&self) -> Option<Vec<u8>> {
        match (&self.text, &self.hex) {
            (Some(text), None) => Some(text.clone().into_bytes()),
            (None, Some(digits)) => hex::decode(digits).ok(),
            (Some(_), Some(_)) | (None, None) => None,
        }
    }
}
