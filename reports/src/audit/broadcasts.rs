//! Compares what a reader was given with what the servers have signed, and with what their logs say.

use std::collections::BTreeMap;
use std::path::Path;

use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::wire::broadcast::Status;
use zipnet_facts::{Fact, RoundEnd};
use zipnet_reports_format::broadcast::{Broadcast, Order, Printed};

use super::check::{Check, Judgement};
use super::rounds::Range;

/// What a line says of its record, without the messages.
#[derive(PartialEq, Eq)]
struct Claim {
    record: Digest,
    previous: Digest,
    participants: u32,
    /// The index of its roster in `rosters`.
    roster: usize,
    /// Only in a coded instance. The checkpoint covers it only through the record's digest.
    status: Option<Status>,
}

#[derive(Default)]
pub(super) struct Broadcasts {
    /// The claim about each round, and whether any log contains that round.
    claims: BTreeMap<(LogId, Round), (Claim, bool)>,
    rosters: Vec<Vec<PeerId>>,
    order: Order,
    /// By node: the log of the round that it has opened last.
    logs: BTreeMap<usize, LogId>,
    violation: Option<String>,
    /// The first line that is a gap, or cannot be read.
    incomplete: Option<String>,
}

impl Broadcasts {
    pub(super) fn read(path: &Path) -> Self {
        let mut this = Self::default();
        for line in Printed::read(path) {
            match line {
                Ok(Printed::Record(line)) => this.add(*line),
                Ok(Printed::Gap(gap)) => drop(this.incomplete.get_or_insert_with(|| gap.to_string())),
                Err(reason) => drop(this.incomplete.get_or_insert(reason)),
            }
        }
        this
    }

    fn add(&mut self, line: Broadcast) {
        let (place, status) = ((line.log, line.round), line.status());
        let verified = line.verify().and(self.order.add(&line));
        if self.rosters.last() != Some(&line.servers) {
            self.rosters.push(line.servers);
        }
        let roster = self.rosters.len() - 1;
        let claim = Claim {
            record: line.digest,
            previous: line.previous,
            participants: line.participants,
            roster,
            status,
        };
        // A provisional record is printed again when it is confirmed.
        let content =
            |it: &Claim| (it.record, it.previous, it.participants, it.status, &self.rosters[it.roster]);
        let differs = self.claims.get(&place).is_some_and(|(before, _)| content(before) != content(&claim));
        self.claims.insert(place, (claim, false));
        self.violate(place, verified.err().or(differs.then_some("the file has two versions of it")));
    }

    /// Compares a fact with the claims. Every node's log is compared, because one that agrees may be the forger's.
    pub(super) fn see(&mut self, node: usize, fact: &Fact) {
        match if let Fact::ReadAgain { again } = fact { again } else { fact } {
            Fact::RoundOpened { log, .. } => drop(self.logs.insert(node, *log)),
            Fact::Spawning { .. } | Fact::SnapshotInstalled { .. } | Fact::LogYielded { .. } => {
                self.logs.remove(&node);
            }
            Fact::RoundAbandoned { round, .. } => {
                let place = self.logs.get(&node).map(|log| (*log, *round));
                if let Some(place) = place.filter(|place| self.claims.contains_key(place)) {
                    self.violate(place, Some("the logs show that it was abandoned"));
                }
            }
            Fact::RoundDecoded { round, verdict, repeat, continues, .. } => {
                let Some(place) = self.logs.get(&node).map(|log| (*log, *round)) else { return };
                let Some((claim, _)) = self.claims.get(&place) else { return };
                let claimed = claim.status.map(|it| (it.verdict.name(), it.is_repeat, it.continues));
                let differs = claimed != Some((verdict.as_ref(), *repeat, *continues));
                self.violate(
                    place,
                    differs.then_some("the logs have a different verdict or place in a series"),
                );
            }
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => self.compare(end),
            _ => {}
        }
    }

    fn compare(&mut self, end: &RoundEnd) {
        let Some((claim, is_logged)) = self.claims.get_mut(&(end.log, end.round)) else { return };
        *is_logged = true;
        let differences = [
            (end.record != claim.record, "the logs have a different record"),
            (end.previous != claim.previous, "the logs have a different previous record"),
            (end.servers != self.rosters[claim.roster], "the logs have a different roster"),
            (end.participants != claim.participants, "the logs have a different number of participants"),
        ];
        self.violate(
            (end.log, end.round),
            differences.into_iter().find(|(differs, _)| *differs).map(|it| it.1),
        );
    }

    fn violate(&mut self, (log, round): (LogId, Round), reason: Option<&str>) {
        if let Some(reason) = reason {
            self.violation.get_or_insert_with(|| format!("{round} of log {}: {reason}", log.short()));
        }
    }

    /// The first and the last round of each log in the file.
    pub(super) fn rounds(&self) -> Vec<Range> {
        let places = Vec::from_iter(self.claims.keys().copied());
        let logs = places.chunk_by(|one, next| one.0 == next.0);
        logs.filter_map(|log| Some(Range { log: log.first()?.0, first: log.first()?.1, last: log.last()?.1 }))
            .collect()
    }

    pub(super) fn check(self) -> Check {
        let claims = &self.claims;
        let unlogged = claims.iter().find(|(_, (_, is_logged))| !is_logged);
        let unlogged = unlogged
            .map(|((log, round), _)| format!("no log shows how {round} of log {} ended", log.short()));
        let gap = claims.iter().zip(claims.iter().skip(1)).find_map(
            |(((log, one), before), ((same, next), after))| {
                (log == same && after.0.previous != before.0.record)
                    .then(|| format!("the file lacks records between {one} and {next}"))
            },
        );
        let empty = claims.is_empty().then(|| "the file has no broadcast".to_owned());
        let judgement = match (self.violation, self.incomplete.or(empty).or(unlogged).or(gap)) {
            (Some(detail), _) => Judgement::Violated { detail, at: None },
            (None, Some(why)) => Judgement::CannotTell { why },
            (None, None) => Judgement::Verified,
        };
        Check::new("broadcasts", "the reader got the signed records", claims.len() as u64, judgement)
    }
}
