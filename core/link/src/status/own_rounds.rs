//! Measures the progress of rounds for every role except the server.
//!
//! It tracks the rounds that this process was involved in, so that old records, which peers resend after a restart, do
//! not count as progress.

use std::collections::VecDeque;
use std::time::Duration;

use zipnet_core::committee::RECORDS_KEPT;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::Round;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;
use zipnet_core::wire::series::REPEATS_MAX;

pub use super::round::series_status;
use super::round::{Finalized, RecordView};
use crate::config::Config;

/// The upper bound of [`OwnRounds::patience`], because a leader can name any period.
const PATIENCE_MAX: Duration = Duration::from_secs(10 * 60);

const _: () = assert!(KEPT >= RECORDS_KEPT, "a record that servers still show is recognised");

/// How many rounds a record may lag behind what the aggregator or a client has done since.
const KEPT: usize = 16;

/// For how many of its own rounds a client remembers the number of participants. An outcome comes at the end of a series,
/// and may name its first round. The series' last record may itself be many rounds late.
const SIZES_KEPT: usize = 64;

const _: () =
    assert!(SIZES_KEPT > KEPT + REPEATS_MAX as usize, "a series' first round is forgotten too soon");

/// The most recent rounds of this process.
#[derive(Clone, Debug, Default)]
pub struct OwnRounds {
    /// Needed to decode records.
    pub(crate) params: RoundParams,
    /// Rounds that it contributed to, or saw open, and when.
    taken: VecDeque<(Round, Time)>,
    /// Rounds that it declined. Kept separately, because any self-declared aggregator can name arbitrary rounds.
    declined: VecDeque<Round>,
    /// The newest record seen of these rounds, or of any round for a reader, and when it arrived.
    last: Option<(Finalized, Time)>,
    /// The round period in the node's descriptor. It takes precedence.
    described: Option<Duration>,
    /// The period that the headers name.
    shown: Duration,
    /// The newest records that a client has seen, oldest first.
    records: VecDeque<RecordView>,
    /// The newest rounds that it contributed to, each with its number of participants once its record has arrived.
    sizes: VecDeque<(Round, Option<u32>)>,
    /// The number of records counted.
    pub(crate) finalized: u64,
}

impl OwnRounds {
    pub(crate) fn new(params: RoundParams) -> Self {
        Self { params, ..Self::default() }
    }

    /// Takes the round period from the node's descriptor, if that has one.
    pub fn describe(&mut self, config: &Config) {
        self.described = config.described_period();
    }

    /// Notes the period that the headers name.
    pub const fn saw_period(&mut self, period: Duration) {
        self.shown = period;
    }

    /// Notes that the process contributed to a round.
    pub(crate) fn takes_part(&mut self, now: Time, round: Round) {
        remember(&mut self.taken, (round, now), KEPT);
        remember(&mut self.sizes, (round, None), SIZES_KEPT);
    }

    /// Notes that a round is open, on a standby or a relay, which need not contribute to it. Harmless if repeated.
    pub fn saw_open(&mut self, now: Time, round: Round) {
        if self.taken.back().is_none_or(|(last, _)| *last != round) {
            remember(&mut self.taken, (round, now), KEPT);
        }
    }

    /// Notes that the process declined a round's header.
    pub(crate) fn declines(&mut self, round: Round) {
        remember(&mut self.declined, round, KEPT);
    }

    /// Counts a record as progress if this process contributed to its round, declined it or saw it open.
    pub(crate) fn saw_record(&mut self, now: Time, record: &Record) {
        if self.has(record.round) {
            self.count_record(now, record);
        }
    }

    /// Counts a record as progress, unless it is the last one again.
    pub fn count_record(&mut self, now: Time, record: &Record) {
        // An aggregator calls this after every envelope, and reading the record takes time for each client.
        if self.last.is_some_and(|(seen, _)| seen.round == record.round) {
            return;
        }
        self.finalized = self.finalized.saturating_add(1);
        let participants = record.participants.count_ones();
        self.last = Some((Finalized { round: record.round, participants, age: Duration::ZERO }, now));
    }

    /// Lists a record that a client has seen, or updates its signatures.
    pub(crate) fn list(&mut self, record: RecordView) {
        self.records.retain(|listed| listed.digest != record.digest);
        if let Some((_, size)) = self.sizes.iter_mut().rfind(|(round, _)| *round == record.round) {
            *size = Some(record.participants);
        }
        remember(&mut self.records, record, RECORDS_KEPT);
    }

    /// As many of the newest records as a server shows.
    pub(crate) fn records(&self) -> impl Iterator<Item = &RecordView> {
        self.records.iter()
    }

    /// The number of participants in a round that the process contributed to.
    pub(crate) fn participants(&self, round: Round) -> Option<u32> {
        self.sizes.iter().rev().find_map(|(own, size)| size.filter(|_| *own == round))
    }

    /// The round of the last record counted.
    #[must_use]
    pub fn last_round(&self) -> Option<Round> {
        self.last.map(|(seen, _)| seen.round)
    }

    /// Whether no round has come and gone since this one. A record may cross the next round's header.
    pub(crate) fn is_current(&self, round: Round) -> bool {
        self.taken.back().is_some_and(|(newest, _)| *newest <= round.next())
    }

    /// Whether the process contributed to the round of the last record.
    pub(crate) fn took_part_in_last(&self) -> bool {
        self.sizes.iter().any(|(round, _)| Some(*round) == self.last_round())
    }

    /// The last record counted.
    pub(crate) fn last(&self, now: Time) -> Option<Finalized> {
        self.last.map(|(seen, at)| Finalized { age: now.since(at), ..seen })
    }

    /// When the round of the last record was seen open.
    pub(crate) fn last_opened_at(&self) -> Option<Time> {
        self.taken.iter().rfind(|(round, _)| Some(*round) == self.last_round()).map(|(_, at)| *at)
    }

    /// How long a round may take: `usual`, or two periods if that is longer.
    pub(crate) fn patience(&self, usual: Duration) -> Duration {
        usual.max(self.described.unwrap_or(self.shown).saturating_mul(2).min(PATIENCE_MAX))
    }

    /// Asserts the invariants that hold between loop events.
    pub(crate) fn check(&self, now: Time) {
        assert!(
            self.taken.len() <= KEPT && self.declined.len() <= KEPT,
            "the status keeps the history of more than {KEPT} rounds"
        );
        assert!(
            self.last.is_none_or(|(_, at)| at <= now),
            "the last record's time is after the current time {now:?}"
        );
        assert!(
            (self.finalized == 0) == self.last.is_none(),
            "the count of {} finalized rounds disagrees with whether there is a last record",
            self.finalized
        );
    }

    /// Whether the process contributed to or declined a round.
    fn has(&self, round: Round) -> bool {
        self.taken.iter().any(|(own, _)| *own == round) || self.declined.contains(&round)
    }
}

/// Appends an item, dropping the oldest beyond the limit.
fn remember<T>(items: &mut VecDeque<T>, item: T, limit: usize) {
    items.push_back(item);
    if items.len() > limit {
        items.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::tree::Tree;
    use zipnet_core::layout::coded::Decoded;
    use zipnet_core::types::bitmap::Bitmap;
    use zipnet_core::types::id::{Digest, LogId};
    use zipnet_core::wire::broadcast::encode;

    use super::*;
    use crate::sample::broken;

    fn record(round: u64, is_repeat: bool) -> Record {
        Record {
            log: LogId::default(),
            round: Round(round),
            header: Digest::default(),
            participants: Bitmap::from_ones(3, [0, 1, 2]).expect("within the length"),
            servers: Vec::new(),
            broadcast: encode(&Decoded::Unreadable, is_repeat, true),
            messages: Tree::default(),
            previous: Digest::default(),
            aggregate: Digest::default(),
            partials: Vec::new(),
            index: 0,
            chain: Digest::default(),
        }
    }

    #[test]
    fn headers_of_strangers_displace_no_round_of_its_own() {
        let mut rounds = OwnRounds::default();
        rounds.takes_part(Time(0), Round(7));
        for round in 1_000..2_000 {
            rounds.declines(Round(round));
        }
        assert!(rounds.has(Round(7)), "its record is news");
        assert!(rounds.has(Round(1_999)) && !rounds.has(Round(1_000)), "of the others the newest are kept");
        for round in 8..8 + 16 {
            rounds.takes_part(Time(0), Round(round));
        }
        assert!(!rounds.has(Round(7)) && rounds.has(Round(8)), "no more than a record may lag behind");
    }

    #[test]
    fn the_first_record_of_the_longest_series_is_remembered() {
        let mut rounds = OwnRounds::default();
        for round in 1..=REPEATS_MAX + 1 {
            rounds.takes_part(Time(0), Round(round.into()));
            rounds.list(RecordView::of(&record(round.into(), round > 1), Digest([round; 32]), true));
        }
        assert_eq!(rounds.participants(Round(1)), Some(3));
        assert_eq!(rounds.records().count(), RECORDS_KEPT);
        assert_eq!(rounds.records().last().map(|record| record.round), Some(Round(17)));
    }

    #[test]
    fn rounds_that_a_client_is_left_out_of_do_not_displace_the_size_of_its_own() {
        let mut rounds = OwnRounds::default();
        rounds.takes_part(Time(0), Round(1));
        for round in 1..=200 {
            rounds.list(RecordView::of(&record(round.into(), false), Digest([round; 32]), true));
        }
        assert_eq!(rounds.participants(Round(1)), Some(3));
    }

    #[test]
    fn rounds_that_are_rare_on_purpose_do_not_stall() {
        let (usual, seconds) = (Duration::from_secs(18), Duration::from_secs);
        for (described, shown, patience) in [
            (None, 0, usual),
            (None, 3, usual),
            (None, 60, seconds(120)),
            (None, 9_000, seconds(600)),
            (Some(60), 0, seconds(120)),
            (Some(3), 600, usual),
        ] {
            let rounds = OwnRounds {
                described: described.map(seconds),
                shown: seconds(shown),
                ..OwnRounds::default()
            };
            assert_eq!(rounds.patience(usual), patience, "{described:?} {shown}");
        }
    }

    #[test]
    fn a_record_counts_once_and_only_if_the_process_had_a_part_in_it() {
        let mut rounds = OwnRounds::default();
        rounds.saw_record(Time(1), &record(7, false));
        assert_eq!((rounds.finalized, rounds.last(Time(2))), (0, None), "it is an old one");
        rounds.takes_part(Time(0), Round(8));
        for at in 3..5 {
            rounds.saw_record(Time(at), &record(8, false));
        }
        rounds.count_record(Time(9), &record(10, false));
        let last = Finalized { round: Round(10), participants: 3, age: Duration::from_nanos(1) };
        assert_eq!((rounds.finalized, rounds.last(Time(10))), (2, Some(last)));
    }

    #[test]
    fn each_clause_is_tripped_by_what_it_is_about() {
        let seen = Finalized { round: Round(1), participants: 3, age: Duration::ZERO };
        let many = || (0..=KEPT as u64).map(Round);
        let taken = many().map(|round| (round, Time(0))).collect();
        let too_many = format!("the status keeps the history of more than {KEPT} rounds");
        for (rounds, sentence) in [
            (OwnRounds::default(), ""),
            (OwnRounds { taken, ..OwnRounds::default() }, &too_many),
            (OwnRounds { declined: many().collect(), ..OwnRounds::default() }, &too_many),
            (
                OwnRounds { last: Some((seen, Time(2))), finalized: 1, ..OwnRounds::default() },
                "the last record's time is after the current time Time(1)",
            ),
            (
                OwnRounds { finalized: 1, ..OwnRounds::default() },
                "the count of 1 finalized rounds disagrees with whether there is a last record",
            ),
        ] {
            assert_eq!(broken(|| rounds.check(Time(1))), sentence);
        }
    }

    #[test]
    fn a_record_is_current_until_two_later_rounds_have_opened() {
        let mut rounds = OwnRounds::default();
        for (opened, is_current) in [(7, true), (8, true), (9, false)] {
            rounds.saw_open(Time(opened), Round(opened));
            assert_eq!(rounds.is_current(Round(7)), is_current, "{opened}");
        }
        rounds.saw_record(Time(20), &record(7, false));
        assert_eq!(rounds.last_opened_at(), Some(Time(7)));
    }
}
