//! A member's list has each message of each confirmed record that was delivered to it exactly once, and marks whatever may
//! be missing. A message stays for the member's period, and no longer.
//!
//! Messages are compared with the tree that the servers have signed, and holes are found from the records' hash chain.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use zipnet_core::crypto::tree::Tree;
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;

use super::{Verdict, need};
use crate::observation::MemberList;

/// The manual lets a list drop its oldest entries beyond 10,000 or 4 MiB. Notes and hexadecimal take some of that room.
const MESSAGES_KEPT: usize = 5_000;
const BYTES_KEPT: usize = 1 << 20;

/// A list dates its entries in whole seconds.
const ROUNDING: Duration = Duration::from_secs(1);

/// The confirmed records that any process of one member has received.
#[derive(Debug, Default)]
pub(super) struct Listing {
    records: BTreeMap<(LogId, Round), Received>,
    first_log: Option<LogId>,
    received: usize,
}

#[derive(Debug)]
struct Received {
    /// How many records came before it.
    index: usize,
    at: Time,
    digest: Digest,
    previous: Digest,
    messages: Tree,
    /// It came after later ones, so no position says whether it was saved.
    is_recovered: bool,
}

impl Listing {
    pub(super) fn receive(&mut self, now: Time, record: &Record) {
        self.add(now, record, false);
    }

    pub(super) fn recover(&mut self, now: Time, record: &Record) {
        self.add(now, record, true);
    }

    fn add(&mut self, now: Time, record: &Record, is_recovered: bool) {
        let index = self.received;
        self.received += 1;
        let received = Received {
            index,
            at: now,
            digest: record.digest(),
            previous: record.previous,
            messages: record.messages,
            is_recovered,
        };
        self.records.entry((record.log, record.round)).or_insert(received);
        self.first_log.get_or_insert(record.log);
    }

    /// A new process gets the records after its positions and in its gaps again, so it need not have saved them.
    pub(super) fn restart(&mut self, list: &MemberList) {
        let is_passed =
            |place: &(LogId, Round)| list.positions.iter().any(|at| at.0 == place.0 && place.1 <= at.1);
        self.records.retain(|place, record| {
            let is_in_gap = record.is_recovered && is_marked(list, place.0, &(place.1..place.1.next()));
            is_passed(place) && !is_in_gap || list.messages.contains_key(place)
        });
        if self.records.is_empty() {
            self.first_log = None;
        }
    }

    /// `last_round` gives the true end of a log, and `finalized_at` the time of a round, if these are known.
    pub(super) fn check(
        &self,
        list: &MemberList,
        last_round: impl Fn(LogId) -> Option<Round>,
        finalized_at: impl Fn(&(LogId, Round)) -> Option<Time>,
    ) -> Verdict {
        if let Some((_, round)) = list.messages.keys().find(|place| !self.records.contains_key(place)) {
            return Err(("list", format!("lists messages of {round}, which it has not confirmed")));
        }

        let is_expired =
            |place: &&(LogId, Round)| Some(self.records[place].at.after(ROUNDING)) < list.kept_since;
        if let Some((_, round)) = list.messages.keys().find(is_expired) {
            return Err(("list", format!("still lists messages of {round}, which have expired")));
        }

        // A member can have seen a round at any time since it was finalized.
        let may_be_expired = |place: &(LogId, Round)| {
            list.kept_since
                .is_some_and(|since| finalized_at(place).is_none_or(|at| at <= since.after(ROUNDING)))
        };
        let first_kept = self.first_kept(list);
        for (place, record) in self.records.iter().filter(|(_, record)| record.index >= first_kept) {
            if may_be_expired(place) && !list.messages.contains_key(place) {
                continue;
            }
            let listed = list.messages.get(place).into_iter().flatten().map(Vec::as_slice);
            need(Tree::of(listed) == record.messages, "list", || {
                format!("does not list each message of {} exactly once", place.1)
            })?;
        }

        for &(log, position) in &list.positions {
            // A member may begin anywhere in its first log.
            let mut before = (self.first_log != Some(log)).then_some((Round(0), Digest::default()));
            let mut is_kept = false;
            for (&(_, round), record) in self.records.range((log, Round(0))..=(log, position)) {
                is_kept = record.index >= first_kept;
                if let Some((last, digest)) = before
                    && is_kept
                    && !may_be_expired(&(log, last))
                    && record.previous != digest
                {
                    check_marked(list, log, last.next()..round)?;
                }
                before = Some((round, record.digest));
            }

            let has_left = list.positions.last() != Some(&(log, position));
            if let Some(last) = last_round(log)
                && has_left
                && is_kept
                && !may_be_expired(&(log, position))
            {
                check_marked(list, log, position.next()..last.next())?;
            }
        }
        Ok(())
    }

    /// The index of the first record that the list must have whole.
    fn first_kept(&self, list: &MemberList) -> usize {
        let messages = || list.messages.values().flatten();
        if messages().count() < MESSAGES_KEPT && messages().map(Vec::len).sum::<usize>() < BYTES_KEPT {
            return 0;
        }
        list.messages.keys().map(|place| self.records[place].index + 1).min().unwrap_or_default()
    }
}

/// Some rounds of a hole may have been abandoned, so a mark need not cover all.
fn check_marked(list: &MemberList, log: LogId, hole: Range<Round>) -> Verdict {
    need(hole.is_empty() || is_marked(list, log, &hole), "list", || {
        format!("lacks records from {} of log {}, and its list marks no gap", hole.start, log.short())
    })
}

fn is_marked(list: &MemberList, log: LogId, rounds: &Range<Round>) -> bool {
    list.marks.iter().any(|(of, mark)| *of == log && mark.start < rounds.end && rounds.start < mark.end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::record;

    #[test]
    fn a_message_is_listed_exactly_once() {
        let record = Record { messages: Tree::of([&b"hello"[..]]), ..record(1, Digest::default()).0 };
        let mut listing = Listing::default();
        listing.receive(Time(0), &record);
        for copies in 0..3 {
            let messages = [((record.log, record.round), vec![b"hello".to_vec(); copies])].into();
            let list = MemberList { messages, ..MemberList::default() };
            assert_eq!(listing.check(&list, |_| None, |_| None).is_ok(), copies == 1);
            assert!(Listing::default().check(&list, |_| None, |_| None).is_err());
        }
    }

    #[test]
    fn a_message_is_listed_until_it_expires_and_no_longer() {
        let at = |seconds| Time(0).after(Duration::from_secs(seconds));
        let record = Record { messages: Tree::of([&b"hello"[..]]), ..record(1, Digest::default()).0 };
        let mut listing = Listing::default();
        listing.receive(at(20), &record);
        for (kept_since, must_be_listed) in [(at(10), true), (at(30), false)] {
            for is_listed in [false, true] {
                let mut list = MemberList { kept_since: Some(kept_since), ..MemberList::default() };
                list.messages
                    .extend(is_listed.then(|| ((record.log, record.round), vec![b"hello".to_vec()])));
                assert_eq!(
                    listing.check(&list, |_| None, |_| Some(at(19))).is_ok(),
                    is_listed == must_be_listed
                );
            }
        }
    }

    #[test]
    fn a_hole_and_an_unread_end_each_need_a_mark() {
        let mut listing = Listing::default();
        for round in [1, 3] {
            listing.receive(
                Time(0),
                &Record { messages: Tree::of([&b""[..]; 0]), ..record(round, Digest([7; 32])).0 },
            );
        }
        let log = listing.first_log.expect("it has records");
        for (marked, holds) in [(&[2, 4][..], true), (&[2], false), (&[4], false)] {
            let list = MemberList {
                marks: marked.iter().map(|round| (log, Round(*round)..Round(round + 1))).collect(),
                positions: vec![(log, Round(3)), (LogId([99; 32]), Round(1))],
                ..MemberList::default()
            };
            assert_eq!(listing.check(&list, |_| Some(Round(4)), |_| None).is_ok(), holds, "{marked:?}");
        }
    }
}
