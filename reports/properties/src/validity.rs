//! The `validity` property: every message of a broadcast was submitted, and none is lost without a collision or a full
//! vector.
//!
//! A violation reveals a bug in sealing, folding, unblinding or decoding, such as pads that do not cancel.

mod pads;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::layout::coded::{Code, ENTRIES_MAX, TAG_BYTES};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{self, Done};
use zipnet_core::step::{Input, Step};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::broadcast::{Contents, Verdict};
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;

use self::pads::Pads;
use crate::cluster::Cluster;
use crate::observation::{Internal, Seen, Subject};
use crate::property::Property;

/// A system of at most so many pieces has several solutions in far fewer than one of 10^12 rounds.
const PIECES_SOLVED: usize = 400;

/// Compares each record with what clients sealed. It applies only while every node is honest: a Byzantine node can
/// garble rounds, which costs only availability.
#[derive(Debug, Default)]
pub(crate) struct Validity {
    /// The parameters of each header that has an envelope or a partial.
    params: BTreeMap<Digest, RoundParams>,
    /// What each client sealed under each header; `None` is cover traffic.
    sealed: BTreeMap<Digest, BTreeMap<PeerId, Option<Vec<u8>>>>,
    /// The vectors of each header, until its record is checked.
    pads: BTreeMap<Digest, Pads>,
    /// The headers whose record was checked. `agreement` checks that a round has only one record.
    judged: BTreeSet<Digest>,
}

impl Validity {
    fn judge(&self, record: &Record, params: &RoundParams, pads: &Pads) -> Result<(), String> {
        let nobody = BTreeMap::new();
        let sealed = self.sealed.get(&record.header).unwrap_or(&nobody).iter();
        // Without a partial that shows who took part, any of the envelopes may be one that came too late.
        let sealed: Vec<_> = sealed
            .filter(|(client, _)| pads.includes(&record.aggregate, client) != Some(false))
            .map(|(_, payload)| payload)
            .collect();
        let participants = usize::try_from(record.participants.count_ones()).unwrap_or(usize::MAX);
        let round = record.round;
        if participants > sealed.len() {
            return Err(format!("{round} has {participants} participants, {} clients sealed", sealed.len()));
        }
        let mut submitted: BTreeMap<&[u8], usize> = BTreeMap::new();
        for payload in sealed.iter().copied().flatten() {
            *submitted.entry(payload).or_default() += 1;
        }
        let contents =
            Contents::of(params, record).ok_or_else(|| format!("{round} has a malformed record"))?;
        for message in &contents.messages {
            match submitted.get_mut(message.payload) {
                Some(left) if *left > 0 => *left -= 1,
                Some(_) | None => {
                    return Err(format!("{round} contains a message that no participant submitted"));
                }
            }
        }
        let (garbled, late) = (contents.garbled as usize, sealed.len() - participants);
        if let Some((code, status)) = params.code().zip(contents.status) {
            let missing = submitted.iter().flat_map(|(payload, left)| core::iter::repeat_n(*payload, *left));
            let missing: Vec<_> = missing.collect();
            if garbled == 0 && explains(&code, status.verdict, &missing, late) {
                return Ok(());
            }
            return Err(format!(
                "{round} has the verdict {} and {garbled} dropped messages, but {} are missing and {late} were late",
                status.verdict.name(),
                missing.len()
            ));
        }
        // A payload that several clients sent can cancel itself out.
        let missing: usize = submitted.values().filter(|left| **left == 1).sum();
        let doubled: usize = submitted.values().filter(|left| **left > 1).sum();
        if garbled == 0 && missing > late {
            return Err(format!(
                "{missing} messages of {round} are lost without a collision, {late} were late"
            ));
        }
        if missing + doubled < 2 * garbled {
            return Err(format!("{round} has {garbled} garbled slots, {missing} messages are missing"));
        }
        Ok(())
    }
}

/// Whether honest clients can cause this verdict of a coded round, if these messages were sealed and not delivered.
fn explains(code: &Code, verdict: Verdict, missing: &[&[u8]], late: usize) -> bool {
    let pieces = missing.iter().map(|payload| (TAG_BYTES + payload.len()).div_ceil(code.row_bytes()));
    match verdict {
        Verdict::Delivered => missing.len() <= late,
        Verdict::Full => pieces.sum::<usize>() > PIECES_SOLVED,
        Verdict::Unreadable => missing.len() > ENTRIES_MAX,
        Verdict::Garbled => false,
    }
}

impl Property for Validity {
    fn name(&self) -> &'static str {
        "validity"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        match seen {
            Seen::Step(Step::Took {
                input: Input::Common(machine::Input::Done(Done::AggregateSigned(aggregate))),
                ..
            }) => {
                if let Some(pads) = self.pads.get_mut(&aggregate.header) {
                    pads.folded(aggregate);
                }
            }
            Seen::Internal(Internal::Mixed(mixed @ Mixed { header, digest, what, .. })) => {
                if !cluster.has_had_byzantine_node() && !self.judged.contains(digest) {
                    self.pads.entry(*digest).or_default().mixed(mixed);
                }
                self.params.entry(*digest).or_insert(header.params);
                if let Mixture::Envelope { payload } = what {
                    let sealed = self.sealed.entry(*digest).or_default();
                    sealed.entry(subject.peer).or_insert_with(|| payload.map(<[u8]>::to_vec));
                }
            }
            Seen::Internal(Internal::Record(record)) if !cluster.has_had_byzantine_node() => {
                if let Some(params) = self.params.get(&record.header)
                    && self.judged.insert(record.header)
                {
                    let pads = self.pads.remove(&record.header).unwrap_or_default();
                    self.judge(record, params, &pads).map_err(|wrong| {
                        [vec![wrong], pads.uncancelled(&record.aggregate)].concat().join("; ")
                    })?;
                    self.sealed.remove(&record.header);
                }
            }
            _ => {
                if let Some(Fact::RoundAbandoned { header, .. }) = seen.fact() {
                    self.sealed.remove(header);
                    self.pads.remove(header);
                }
            }
        }
        Ok(())
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.judged.len() as u64
    }

    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str> {
        if !self.judged.is_empty() {
            return None;
        }
        Some(match (self.params.is_empty(), cluster.has_had_byzantine_node()) {
            (true, _) => "the contents of envelopes and partials are not visible",
            (false, false) => "the inputs of no complete record are visible",
            (false, true) => "a Byzantine node can garble rounds at will",
        })
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::layout::slot::write_slot;
    use zipnet_core::types::bitmap::Bitmap;

    use zipnet_core::layout::coded::Decoded;

    use super::super::sample::{
        Judge, RecordSample, coded_record, delivered, first_header, header_digest, record,
    };
    use super::*;

    const PAYLOAD: [u8; 240] = [5; 240];

    fn broadcast(fill: impl FnOnce(&mut [u8])) -> RecordSample {
        let mut sample = record(1, Digest::default());
        sample.0.header = header_digest(1, 1);
        sample.0.participants = Bitmap::from_ones(2, [0, 1]).expect("in range");
        fill(&mut sample.0.broadcast);
        sample
    }

    fn judge() -> Judge<Validity> {
        let mut judge = Judge::new(Validity::default());
        judge.envelope("client-1", 1, Some(&PAYLOAD)).expect("a message");
        judge.envelope("client-2", 1, None).expect("cover");
        judge
    }

    fn write(vector: &mut [u8], payload: &[u8]) {
        write_slot(&RoundParams::DEFAULT, &header_digest(1, 1), 3, payload, 0xff, vector);
    }

    #[test]
    fn what_was_submitted_holds() {
        let sample = broadcast(|vector| write(vector, &PAYLOAD));
        judge().see("server-1", sample.whole()).expect("the message is there");
    }

    #[test]
    fn a_round_in_which_nobody_is_seen_to_mix_is_not_judged() {
        let mut judge = Judge::new(Validity::default());
        let sample = broadcast(|vector| write(vector, &PAYLOAD));
        judge.see("server-1", sample.whole()).expect("its shape is not known");
    }

    #[test]
    fn a_message_of_nobody_is_a_violation() {
        let sample = broadcast(|vector| write(vector, &[6; 240]));
        judge().see("server-1", sample.whole()).expect_err("nobody sent that");
    }

    #[test]
    fn a_lost_message_is_a_violation() {
        judge().see("server-1", broadcast(|_| {}).whole()).expect_err("the message is gone");
    }

    #[test]
    fn garbage_without_a_collision_is_a_violation() {
        let sample = broadcast(|vector| vector[0] = 1);
        judge().see("server-1", sample.whole()).expect_err("one message makes no collision");
    }

    #[test]
    fn more_participants_than_envelopes_are_a_violation() {
        let mut sample = broadcast(|vector| write(vector, &PAYLOAD));
        sample.0.participants = Bitmap::from_ones(3, [0, 1, 2]).expect("in range");
        judge().see("server-1", sample.whole()).expect_err("only two sealed");
    }

    #[test]
    fn a_late_message_may_be_missing() {
        let mut sample = broadcast(|_| {});
        sample.0.participants = Bitmap::from_ones(2, [1]).expect("in range");
        judge().see("server-1", sample.whole()).expect("it came too late");
    }

    #[test]
    fn without_what_is_mixed_and_whole_records_nothing_is_said() {
        let sample = broadcast(|vector| write(vector, &PAYLOAD));
        let mut judge = Judge::new(Validity::default());
        judge.see("server-1", sample.whole()).expect("its shape is not known");
        assert_eq!(judge.cannot_tell(), Some("the contents of envelopes and partials are not visible"));
        judge.envelope("client-1", 1, Some(&PAYLOAD)).expect("a message");
        judge.envelope("client-2", 1, None).expect("cover");
        assert_eq!(judge.cannot_tell(), Some("the inputs of no complete record are visible"));
        judge.see("server-1", sample.whole()).expect("the message is there");
        assert_eq!(judge.cannot_tell(), None);
    }

    #[test]
    fn a_coded_round_delivers_everything_that_fits() {
        let holds = |payload: &[u8], decoded| {
            let (mut judge, header) = (Judge::new(Validity::default()), first_header(1));
            judge.seal("client-1", &header, (1, Some(payload))).expect("a message");
            judge.seal("client-2", &header, (2, None)).expect("cover");
            judge.see("server-1", coded_record(&header, &decoded).whole()).is_ok()
        };
        assert!(holds(b"a\0", delivered(&[b"a\0"])));
        assert!(holds(&[1; 15_000], Decoded::Full(Vec::new())));
        let wrong = [
            delivered(&[]),
            delivered(&[b"a"]),
            Decoded::Full(Vec::new()),
            Decoded::Unreadable,
            Decoded::Garbled,
        ];
        for decoded in wrong {
            assert!(!holds(b"a\0", decoded.clone()), "{decoded:?}");
        }
    }

    #[test]
    fn a_late_envelope_explains_only_the_loss_of_its_own_message() {
        for (participant, holds) in [("client-1", false), ("client-2", true)] {
            let (mut judge, mut sample) = (judge(), broadcast(|_| {}));
            (sample.0.participants, sample.0.aggregate) =
                (Bitmap::from_ones(2, [1]).expect("in range"), Digest::default());
            judge.partial("server-1", 1, &[participant]).expect("a partial");
            assert_eq!(judge.see("server-1", sample.whole()).is_ok(), holds, "{participant}");
        }
    }
}
