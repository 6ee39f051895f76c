//! What an archive's node has confirmed is soon on its disk, and is never reported as missing after that.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;

use super::completeness::Completeness;
use super::{Read, Verdict, need};

/// Enough to store all records that the nodes keep, and less than a simulated archive waits for others.
const DELAY_MAX: Duration = Duration::from_secs(30);

/// The live records of one archive.
#[derive(Debug, Default)]
pub(super) struct Durability {
    /// A record that is only in memory, and since when.
    volatile: Option<(LogId, Round, Time)>,
    /// The records that it has queued, each with the servers that it pinned then.
    queued: BTreeMap<(LogId, Round), Vec<PeerId>>,
}

impl Durability {
    /// Its node passes on a confirmed record that it does not have yet.
    pub(super) fn receive(&mut self, now: Time, log: LogId, round: Round) -> Verdict {
        let (_, oldest, since) = *self.volatile.get_or_insert((log, round, now));
        need(now < since.after(DELAY_MAX), "archive", || {
            format!("keeps {oldest} only in memory, where a restart loses it")
        })
    }

    /// A fault may have kept it from writing.
    pub(super) const fn excuse(&mut self) {
        self.volatile = None;
    }

    pub(super) fn follow(&mut self, read: &Read<'_>, pins: &[PeerId], truth: &Completeness) -> Verdict {
        match *read {
            Read::Begins { .. } | Read::Overflows => self.excuse(),
            Read::Queued(log, round) | Read::Saved(log, round) => {
                self.volatile.take_if(|(of, oldest, _)| *of == log && *oldest <= round);
                if matches!(read, Read::Queued(..)) {
                    self.queued.insert((log, round), pins.to_vec());
                } else {
                    self.queued.retain(|(of, queued), _| *of != log || *queued > round);
                }
            }
            Read::Edited(_) => self.queued.clear(),
            Read::Gap { log, rounds: (from, oldest), .. } if from < oldest => {
                // Under other pins, it may be unable to verify them. A statement can also overtake an accepted record.
                let is_available =
                    |later: &(LogId, Round)| later.1 == oldest || self.queued.contains_key(later);
                let is_verifiable = |place| truth.is_verifiable(place, pins, is_available);
                let queued = self.queued.range((log, from)..(log, oldest));
                let mut lost = queued.filter(|(_, then)| !pins.is_empty() && *then == pins);
                if let Some(((_, round), _)) = lost.find(|(place, _)| is_verifiable(place)) {
                    return Err((
                        "archive",
                        format!("reports {round} as missing, although it has queued it"),
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_live_record_is_queued_in_time_and_then_is_not_lost() {
        let (log, pins, late) = (LogId([1; 32]), [PeerId([2; 32])], Time(0).after(DELAY_MAX));
        let mut archive = Durability::default();
        archive.receive(Time(0), log, Round(7)).expect("it has time");
        archive.receive(late, log, Round(8)).expect_err("r7 is only in memory");
        archive.follow(&Read::Queued(log, Round(7)), &pins, &Completeness::default()).expect("it is queued");
        archive.receive(late, log, Round(8)).expect("r7 is on disk");
        let gap = |oldest| Read::Gap { log, rounds: (Round(2), Round(oldest)), archived: &[] };
        archive.follow(&gap(7), &pins, &Completeness::default()).expect("it never had these");
        archive.follow(&gap(8), &pins, &Completeness::default()).expect_err("it has lost r7");
    }
}
