//! Models which repeat follows a round of a coded instance, and what the round's record must contain.

use std::collections::BTreeSet;

use zipnet_core::checks::Checks as _;
use zipnet_core::layout::coded::{Code, Decoded, Entry, LotRange};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::Digest;
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::broadcast::{Contents, Status, Verdict as Reading};
use zipnet_core::wire::message::{Header, Record, Repeat, RosterServer};
use zipnet_core::wire::registry::ClientRegistry;

use super::{Log, Open, Validity, rule};
use crate::model::turn::{Verdict, need};
use crate::model::words::has_same_parties;
use crate::remembered::Remembering;

const REPEATS_MAX: u32 = 16;
const UNREADABLE_MAX: u32 = 3;
/// The capacity of a vector.
const PIECES_MAX: usize = 464;
const ENTRIES_MAX: usize = 127;

/// A series with undelivered lots.
#[derive(Clone, Debug)]
pub(in crate::model) struct Series {
    pub(in crate::model) first: Header,
    digest: Digest,
    pub(super) clients: ClientRegistry,
    pub(super) participants: Bitmap,
    plan: Plan,
}

/// The range of the next round, and what later ranges depend on.
#[derive(Clone, Debug)]
struct Plan {
    lots: LotRange,
    /// The undelivered entries below the lot `listed_to`, if a full vector has listed them.
    listed: BTreeSet<Entry>,
    listed_to: u64,
    /// The width of a range whose entries are unknown.
    width: u64,
    repeats: u32,
    unreadable: u32,
}

impl Plan {
    fn first() -> Self {
        let lots = LotRange::ALL;
        Self { lots, listed: BTreeSet::new(), listed_to: 0, width: lots.end, repeats: 0, unreadable: 0 }
    }

    /// The plan for the next repeat, or `None` if the series ends with this result.
    fn after(mut self, code: &Code, decoded: &Decoded) -> Option<Self> {
        let (LotRange { mut start, end }, was_guess) = (self.lots, self.listed.is_empty());
        let pieces = |entry: &Entry| (entry.length() + 16).div_ceil(code.row_bytes());
        self.listed.retain(|entry| entry.lot() >= end);
        self.repeats += 1;
        self.unreadable = if *decoded == Decoded::Unreadable { self.unreadable + 1 } else { 0 };
        match decoded {
            Decoded::Garbled => return None,
            Decoded::Unreadable => (self.listed, self.width) = (BTreeSet::new(), (end - start).div_ceil(4)),
            Decoded::Full(entries) => {
                if self.listed.is_empty() || self.listed.len() + entries.len() > ENTRIES_MAX {
                    (self.listed, self.listed_to) = (BTreeSet::new(), end);
                }
                self.listed.extend(entries);
            }
            Decoded::Delivered { entries, .. } => {
                start = end;
                let load: usize = entries.iter().map(pieces).sum();
                if was_guess && 2 * load < PIECES_MAX && 2 * entries.len() < ENTRIES_MAX {
                    self.width *= 2;
                }
            }
        }
        let fits = |end: &u64| {
            self.listed.iter().filter(|entry| entry.lot() < *end).map(pieces).sum::<usize>() <= PIECES_MAX
        };
        let end = match self.listed.first() {
            None => (start + self.width).min(LotRange::ALL.end),
            Some(lowest) => {
                let ends = self.listed.iter().map(|entry| entry.lot()).chain([self.listed_to]);
                ends.filter(|end| *end > lowest.lot()).take_while(fits).last()?
            }
        };
        self.lots = LotRange { start, end };
        (start < end && self.repeats <= REPEATS_MAX && self.unreadable < UNREADABLE_MAX).then_some(self)
    }
}

impl Log {
    /// The series whose repeat is open, or may be opened.
    pub(in crate::model) fn series(&self) -> Option<&Series> {
        self.series.as_ref().filter(|series| self.open.is_some() || self.has_parties(&series.first))
    }

    /// Whether the aggregator and the servers of a header are still there, with the same keys.
    fn has_parties(&self, header: &Header) -> bool {
        let is_present = |listed| self.present().any(|bundle| &RosterServer::from(bundle) == listed);
        self.aggregator == Some(header.aggregator) && header.servers.iter().all(is_present)
    }

    pub(super) fn allows_repeat(&self, header: &Header, repeat: Repeat) -> Validity {
        let series = self.series().filter(|_| self.open.is_none()).ok_or(Refused::NoRound)?;
        rule((repeat.first, repeat.lots) == (series.digest, series.plan.lots), Refused::WrongHeader)?;
        rule(header.clients == series.first.clients, Refused::WrongRegistry)?;
        rule(has_same_parties(header, &series.first), Refused::WrongRoster)
    }

    /// Decodes a finalized round, advances its series, and compares both with the record.
    pub(super) fn decode(&mut self, code: &Code, open: Open, record: &Record) -> Verdict {
        let (params, is_repeat) = (open.header.params, open.header.repeat.is_some());
        let series = self.series.take().unwrap_or_else(|| Series {
            first: open.header,
            digest: open.digest,
            clients: open.clients,
            participants: record.participants.clone(),
            plan: Plan::first(),
        });
        let decoded = Remembering.decode(code, &open.digest, series.plan.lots, &open.sum);
        let plan = series.plan.after(code, &decoded).filter(|_| self.has_parties(&series.first));
        self.series = plan.map(|plan| Series { plan, ..series });
        let (verdict, messages, dropped) = match &decoded {
            Decoded::Delivered { entries, messages } => {
                (Reading::Delivered, &messages[..], entries.len() - messages.len())
            }
            Decoded::Full(_) => (Reading::Full, &[][..], 0),
            Decoded::Unreadable => (Reading::Unreadable, &[][..], 0),
            Decoded::Garbled => (Reading::Garbled, &[][..], 0),
        };
        let contents = Contents::of(&params, record).ok_or("makes a malformed record")?;
        need(
            contents.status == Some(Status { verdict, is_repeat, continues: self.series.is_some() }),
            "makes a record with the wrong verdict, or the wrong end of its series",
        )?;
        let listed = contents.messages.iter().map(|message| (message.entry, message.payload));
        need(
            listed.eq(messages.iter().map(|(entry, bytes)| (Some(*entry), &bytes[..])))
                && contents.garbled as usize == dropped,
            "makes a record whose messages are not those of the vector",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const END: u64 = LotRange::ALL.end;

    /// The range after each result, until the series ends.
    fn ranges(results: &[Decoded]) -> Vec<(u64, u64)> {
        let plans = results.iter().scan(Plan::first(), |plan, decoded| {
            *plan = plan.clone().after(&Code::DEFAULT, decoded)?;
            Some((plan.lots.start, plan.lots.end))
        });
        plans.collect()
    }

    fn empty() -> Decoded {
        Decoded::Delivered { entries: Vec::new(), messages: Vec::new() }
    }

    #[test]
    fn listed_entries_are_delivered_in_the_longest_prefixes_that_fit() {
        // Each takes 33 pieces, so 14 fit.
        let full = Decoded::Full((1..=30).map(|lot| Entry::new(10 * lot, 1024)).collect());
        assert_eq!(ranges(&[full, empty(), empty(), empty()]), [(1, 150), (150, 290), (290, END)]);
    }

    #[test]
    fn guessed_ranges_shrink_and_grow() {
        let quarter = END / 4;
        assert_eq!(
            ranges(&[Decoded::Unreadable, empty(), empty(), empty()]),
            [(1, 1 + quarter), (1 + quarter, 1 + 3 * quarter), (1 + 3 * quarter, END)]
        );
    }

    #[test]
    fn a_series_ends_at_its_limits() {
        assert_eq!(ranges(&vec![Decoded::Unreadable; 9]).len(), 2);
        assert_eq!(ranges(&vec![Decoded::Full(vec![Entry::new(7, 1)]); 99]).len(), 16);
        assert_eq!(ranges(&[Decoded::Garbled]), []);
    }
}
