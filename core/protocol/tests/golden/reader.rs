//! Interprets the input lines of the reader's golden conversations. The reader is not a member of the cast.

use std::collections::BTreeMap;

use zipnet_core::checks::Strict;
use zipnet_core::machine::Effect;
use zipnet_core::reader::Reader;
use zipnet_core::types::id::{LogId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Message, Record};

use super::runner;
use super::words::{common_input, effects, list, number, option, signed_record, waits};
use crate::roles::cast::{Cast, Plan, Play};

pub(crate) struct Stage {
    play: Play<Reader<Strict>>,
    /// The records by log and round, each with its roster.
    records: BTreeMap<(u64, u64), (Record, Vec<usize>)>,
}

impl Stage {
    pub(crate) fn new() -> Self {
        let cast = Cast::new();
        let machine = Reader::new(cast.reader_config(), Strict);
        Self { play: Play::new(cast, machine), records: BTreeMap::new() }
    }

    fn act(&mut self, words: &[&str]) -> Vec<Effect> {
        match *words {
            // This recreates the reader, so it must precede all other input.
            ["set", ..] => {
                let mut config = self.play.cast.reader_config();
                config.min_servers = option(words, "min-servers").map(|floor| floor.parse().unwrap());
                config.pins =
                    list(words, "pins", &[]).iter().map(|pin| self.play.cast.server(*pin)).collect();
                config.from = option(words, "from").map(|round| Round(round.parse().unwrap()));
                self.play.machine = Reader::new(config, Strict);
                vec![]
            }
            ["hears", what, ..] => {
                let message = self.message(what, words);
                let from = self.play.cast.peer(option(words, "from").unwrap_or("aggregator"));
                self.play.hear(from, &message)
            }
            _ => self.play.feed(common_input(&self.play.cast, words)),
        }
    }

    /// The record of a round. It and its predecessors are made on first use.
    fn record(&mut self, log: u64, round: u64, previous: u64, roster: &[usize]) -> (Record, Vec<usize>) {
        if let Some(known) = self.records.get(&(log, round)) {
            return known.clone();
        }
        let mut plan = Plan::round(round);
        plan.log = LogId([u8::try_from(log).unwrap(); 32]);
        plan.roster = roster.to_vec();
        if previous > 0 {
            let (before, _) = self.record(log, previous, previous - 1, roster);
            plan.previous = (previous, before.digest());
        }
        let made = (self.play.cast.covered_round(&plan).1, plan.roster);
        self.records.insert((log, round), made.clone());
        made
    }

    fn message(&mut self, what: &str, words: &[&str]) -> Message {
        let (log, round) = (number(words, "log", 1), number(words, "round", 1));
        let previous = number(words, "previous", round - 1);
        let (mut record, roster) = self.record(log, round, previous, &list(words, "roster", &[0, 1, 2]));
        if words.contains(&"another") {
            record.broadcast[0] ^= 1;
        }
        signed_record(&mut self.play.cast, what, record, &list(words, "signed", &roster))
    }
}

impl runner::Stage for Stage {
    fn act(&mut self, now: Time, words: &[&str]) -> Vec<String> {
        self.play.now = now;
        let done = self.act(words);
        effects(&self.play.cast, &done)
    }

    fn waits(&self) -> String {
        waits(self.play.machine.deadline())
    }
}
