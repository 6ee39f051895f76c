//! The `slots` property: the slot or lot of a message reveals nothing about its sender.
//!
//! A violation reveals a biased or predictable random choice, with which an observer could sort messages by sender.

use std::collections::BTreeMap;

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::layout::coded::Entry;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::digests::{hash, messages};
use crate::observation::{Fault, Internal, Seen, Subject};
use crate::property::Property;

/// A pattern is a violation if chance would produce it in fewer than one of this many runs.
const CHANCE: f64 = 1e12;

/// Lots are checked like slots, by dividing their range into this many equal sections.
const SECTIONS: u32 = 256;

/// The section of an entry's lot.
#[must_use]
pub fn section(entry: Entry) -> u32 {
    entry.0.to_be_bytes()[0].into()
}

/// Tests statistically that clients draw slots uniformly and independently.
///
/// With n slots, each of these coincidences should occur once in n messages: a client reuses the slot of its last
/// message; it moves by the same offset as last time; two clients are as far apart as in the last round in which both
/// wrote. One that occurs far too often shows that slots follow a rule.
///
/// A rule may also look random, such as a hash of the sender. An attacker that runs the same code then guesses slots
/// too often.
#[derive(Debug, Default)]
pub struct Slots {
    /// For each header without a record: its parameters, and the hash of each client's message.
    sealed: BTreeMap<Digest, (RoundParams, BTreeMap<PeerId, Digest>)>,
    /// For first rounds of a coded instance: the section that each writer drew. Records would show only the lots of one
    /// range.
    lots: BTreeMap<Digest, BTreeMap<PeerId, u32>>,
    /// The number of slots per round. The statistics are reset when it changes.
    of: u32,
    clients: LiteMap<PeerId, Habit>,
    /// The distances between the slots of each pair of clients.
    pairs: BTreeMap<(PeerId, PeerId), Series>,
    /// By header: the client whose slot the attacker has guessed, and the guess.
    guesses: BTreeMap<Digest, (PeerId, u32)>,
    /// How far off the guesses were.
    errors: Series,
    messages: u64,
}

/// Where one client writes.
#[derive(Debug, Default)]
struct Habit {
    slots: Series,
    steps: Series,
}

/// A sequence of numbers that should be uniformly random.
#[derive(Debug, Default)]
struct Series {
    last: Option<u32>,
    /// How many numbers had a predecessor, and how many were equal to it.
    drawn: u32,
    repeated: u32,
}

impl Series {
    /// Takes the next number, and says whether repeats have become too many for chance.
    fn next(&mut self, number: u32, of: u32) -> bool {
        if let Some(last) = self.last.replace(number) {
            self.drawn += 1;
            self.repeated += u32::from(last == number);
        }
        is_no_chance(self.repeated, self.drawn, of)
    }
}

/// Whether `hits` in `draws` trials with probability `1 / of` are too many for chance. By the union bound, the
/// probability of at least that many is at most `binomial(draws, hits) / of^hits`.
fn is_no_chance(hits: u32, draws: u32, of: u32) -> bool {
    let bound = (0..hits).map(|hit| f64::from(draws - hit) / f64::from(hit + 1) / f64::from(of));
    of > 1 && bound.product::<f64>() < 1.0 / CHANCE
}

impl Slots {
    fn record(&mut self, record: &Record) -> Result<(), String> {
        let Some((params, sealed)) = self.sealed.remove(&record.header) else { return Ok(()) };
        let (of, drawn) = if params.code().is_some() {
            (SECTIONS, self.lots.remove(&record.header).unwrap_or_default())
        } else {
            let mut written = messages(&params, record);
            let slots =
                sealed.into_iter().filter_map(|(client, payload)| Some((client, written.remove(&payload)?)));
            (params.num_slots(), slots.collect())
        };
        if core::mem::replace(&mut self.of, of) != of {
            self.clients.clear();
            self.pairs.clear();
            self.errors = Series::default();
        }
        let guess = self.guesses.remove(&record.header);
        let found = |what: &str| Err(format!("slots are predictable: {what}, far more often than by chance"));
        let mut before: Option<(PeerId, u32)> = None;
        for (client, slot) in drawn {
            self.messages += 1;
            let habit = self.clients.entry(client).or_default();
            let step = habit.slots.last.map(|last| (slot + of - last) % of);
            if habit.slots.next(slot, of) {
                return found("a client writes where it wrote before");
            }
            if step.is_some_and(|step| habit.steps.next(step, of)) {
                return found("a client moves on by the same number of slots");
            }
            if guess.is_some_and(|(whose, guess)| {
                whose == client && self.errors.next((slot + of - guess) % of, of)
            }) {
                return found("an observer without access to a client's memory guesses its slot");
            }
            if let Some((other, at)) = before.replace((client, slot)) {
                let pair = self.pairs.entry((other, client)).or_default();
                if pair.next((slot + of - at) % of, of) {
                    return found("two clients are the same number of slots apart");
                }
            }
        }
        Ok(())
    }
}

impl Property for Slots {
    fn name(&self) -> &'static str {
        "slots"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        if let Some((header, entry)) = seen.entry()
            && self.sealed.get(&header).is_some_and(|(_, writers)| writers.contains_key(&subject.peer))
        {
            self.lots.entry(header).or_default().insert(subject.peer, section(entry));
        }
        match seen {
            Seen::Internal(Internal::Mixed(Mixed {
                header,
                digest,
                what: Mixture::Envelope { payload: Some(payload) },
                ..
            })) if !subject.is_byzantine && header.repeat.is_none() => {
                let (_, sealed) =
                    self.sealed.entry(*digest).or_insert_with(|| (header.params, BTreeMap::new()));
                sealed.insert(subject.peer, hash(payload));
            }
            Seen::Fault(Fault::SlotGuessed { header, slot }) if self.sealed.contains_key(&header) => {
                self.guesses.insert(header, (subject.peer, slot));
            }
            Seen::Internal(Internal::Record(record)) => return self.record(record),
            _ => {
                if let Some(Fact::RoundAbandoned { header, .. }) = seen.fact() {
                    self.sealed.remove(header);
                    self.lots.remove(header);
                    self.guesses.remove(header);
                }
            }
        }
        Ok(())
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.messages
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.messages == 0).then_some("the senders of messages are not visible")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::layout::slot::write_slot;

    use super::super::sample::{Judge, coded_record, delivered, first_header, header_digest, peer, record};
    use super::*;

    /// Runs `count` rounds in which two clients choose slots by `rule`, and returns the first round with a violation.
    fn rounds(count: u64, rule: impl Fn(u64, u64) -> u64) -> Option<u64> {
        let mut judge = Judge::new(Slots::default());
        let slots = u64::from(RoundParams::DEFAULT.num_slots());
        (1..=count).find(|round| {
            let mut sample = record(*round, Digest::default());
            for (client, name) in [(0, "client-1"), (1, "client-2")] {
                let byte = u8::try_from(client * 100 + round % 100).expect("below 200");
                let payload = [byte; 240];
                judge.envelope(name, *round, Some(&payload)).expect("a message");
                let guess = u32::try_from(drawn(7, *round) % slots).expect("below the number of slots");
                judge
                    .see(
                        "client-1",
                        Seen::Fault(Fault::SlotGuessed { header: header_digest(*round, 1), slot: guess }),
                    )
                    .expect("a guess");
                let slot = u32::try_from(rule(client, *round) % slots).expect("below the number of slots");
                let vector = &mut sample.0.broadcast;
                write_slot(&RoundParams::DEFAULT, &header_digest(*round, 1), slot, &payload, 0xff, vector);
            }
            judge.see("server-1", sample.whole()).is_err()
        })
    }

    /// A pseudorandom number for a client and a round.
    fn drawn(client: u64, round: u64) -> u64 {
        let seed = [client.to_le_bytes(), round.to_le_bytes()].concat();
        u64::from(blake3::hash(&seed).as_bytes()[0])
    }

    #[test]
    fn what_is_drawn_holds() {
        assert_eq!(rounds(2_000, drawn), None);
    }

    #[test]
    fn rules_are_found_within_a_few_rounds() {
        let always = rounds(20, |client, _| 7 * client);
        let steps = rounds(20, |client, round| client + 5 * round);
        let apart = rounds(20, |client, round| drawn(0, round) + 9 * client);
        let guessed = rounds(20, |client, round| drawn(client + 7, round));
        for found in [always, steps, apart, guessed] {
            assert!(found.is_some_and(|round| round <= 10), "{found:?}");
        }
    }

    #[test]
    fn a_habit_among_other_slots_is_found() {
        let rule = |client, round| if round % 3 == 0 { drawn(client, round) } else { 4 + client };
        assert!(rounds(200, rule).is_some(), "two of three messages go to one slot");
    }

    #[test]
    fn habits_end_with_the_shape_of_the_rounds() {
        let mut slots = Slots::default();
        let few = RoundParams::new(4, 256, 16).expect("a shape");
        for (round, (params, slot)) in (1..).zip([(RoundParams::DEFAULT, 63), (few, 0), (few, 3)]) {
            let mut record = record(round, Digest::default()).0;
            record.broadcast = vec![0; params.vector_bytes()];
            write_slot(&params, &record.header, slot, &[1; 240], 0xff, &mut record.broadcast);
            let sealed = [(peer("client-1"), hash(&[1; 240]))].into();
            slots.sealed.insert(record.header, (params, sealed));
            assert_eq!(slots.record(&record), Ok(()));
            assert_eq!(slots.clients[&peer("client-1")].slots.last, Some(slot));
        }
        assert_eq!(slots.clients[&peer("client-1")].slots.drawn, 1);
    }

    #[test]
    fn without_messages_nothing_is_said() {
        assert!(Judge::new(Slots::default()).cannot_tell().is_some());
    }

    #[test]
    fn lots_are_drawn_from_their_whole_range() {
        for (shift, holds) in [(40, true), (8, false)] {
            let mut judge = Judge::new(Slots::default());
            let found = (1..=50).map(first_header).try_for_each(|header| {
                judge.seal("client-1", &header, (drawn(0, header.round.0) << shift, Some(b"a")))?;
                judge.see("server-1", coded_record(&header, &delivered(&[])).whole())
            });
            assert_eq!(found.is_ok(), holds, "{shift}");
        }
    }
}
