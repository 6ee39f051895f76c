//! Interprets the input lines of the aggregator's golden conversations.

use std::collections::BTreeMap;

use zipnet_core::aggregator::Aggregator;
use zipnet_core::checks::Strict;
use zipnet_core::machine::Effect;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{RegistryVersion, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{AnnouncedState, ClientBatch, Command, LiveHeader, Message, Record};

use super::runner;
use super::words::{common_input, effects, index, list, number, signed_record, waits};
use crate::fixture::LOG;
use crate::roles::cast::{Cast, Plan, Play, sent};

pub(crate) struct Stage {
    play: Play<Aggregator<Strict>>,
    batch: Option<ClientBatch>,
    rounds: BTreeMap<u64, (Plan, LiveHeader)>,
    records: BTreeMap<u64, Record>,
}

impl Stage {
    pub(crate) fn new() -> Self {
        let cast = Cast::new();
        let machine = Aggregator::new(cast.aggregator_config(), Strict);
        Self {
            play: Play::new(cast, machine),
            batch: None,
            rounds: BTreeMap::new(),
            records: BTreeMap::new(),
        }
    }

    fn act(&mut self, words: &[&str]) -> Vec<Effect> {
        let Self { play, .. } = self;
        match *words {
            [name, "sends", what, ..] => {
                let from = play.cast.peer(name);
                let message = self.message(name, what, words);
                self.play.hear(from, &message)
            }
            _ => play.feed(common_input(&play.cast, words)),
        }
    }

    fn message(&mut self, name: &str, what: &str, words: &[&str]) -> Message {
        let cast = &mut self.play.cast;
        match what {
            "bundle" => {
                let member = &mut cast.clients[index(name)];
                let bundle = member.make_bundle(number(words, "epoch", 1), false);
                if !words.contains(&"again") {
                    member.bundle = bundle.clone();
                }
                Message::Bundle(bundle)
            }
            "registry" => {
                cast.registry_message(LOG, number(words, "version", 0), &list(words, "clients", &[]))
            }
            "changed" => {
                let batch = self.batch.clone().expect("a batch was proposed");
                Message::RegistryChanged { version: RegistryVersion(number(words, "version", 1)), batch }
            }
            "refused" => {
                let last = cast.aggregator.make_bundle(number(words, "last", 1), false);
                Message::BundleRefused { reason: Refused::StaleEpoch, last: Some(last) }
            }
            "live" => {
                let round = number(words, "round", 1);
                let mut plan = Plan::round(round);
                plan.clients = list(words, "clients", &[0, 1, 2]);
                plan.version = number(words, "version", 1);
                plan.refused = list(words, "refused", &[]).iter().map(|place| *place as u32).collect();
                let before = number(words, "previous", 0);
                plan.previous = (before, self.records.get(&before).map(Record::digest).unwrap_or_default());
                let live = cast.live(&plan);
                self.rounds.insert(round, (plan, live.clone()));
                Message::Live(live)
            }
            "envelope" => {
                let (_, live) = &self.rounds[&number(words, "round", 1)];
                let mut envelope = cast.envelope(index(name), live);
                if words.contains(&"different") {
                    envelope.body[0] ^= 1;
                }
                Message::Envelope(envelope)
            }
            "aggregate-applied" => {
                let round = number(words, "round", 1);
                Message::AggregateApplied {
                    round: Round(round),
                    header: self.rounds[&round].1.header.digest(),
                }
            }
            "record" | "signatures" => {
                let round = number(words, "round", 1);
                let (plan, live) = self.rounds[&round].clone();
                let participants = Bitmap::from_ones(live.header.clients.count, [0, 1]).unwrap();
                let record = self.records.entry(round).or_insert_with(|| {
                    let mut record = cast.record(&plan, &live, &[]);
                    record.participants = participants;
                    record
                });
                signed_record(cast, what, record.clone(), &list(words, "signed", &[0, 1]))
            }
            "records-wanted" => Message::RecordsWanted { from: Round(number(words, "from", 1)) },
            "disclaimed" => {
                let header = self.rounds[&number(words, "round", 1)].1.header.clone();
                let own = index(name);
                Message::Disclaimed { disclaimers: cast.disclaim(&header, &list(words, "servers", &[own])) }
            }
            "retired" => {
                let server = list(words, "server", &[])[0];
                Message::Retired { announcements: vec![cast.announce(server, AnnouncedState::Leaving)] }
            }
            _ => panic!("`{what}` is no message"),
        }
    }
}

impl runner::Stage for Stage {
    fn act(&mut self, now: Time, words: &[&str]) -> Vec<String> {
        self.play.now = now;
        let done = self.act(words);
        for (_, message) in sent(&done) {
            if let Message::Propose(Command::ChangeClients(batch)) = message {
                self.batch = Some(batch);
            }
        }
        effects(&self.play.cast, &done)
    }

    fn waits(&self) -> String {
        waits(self.play.machine.deadline())
    }
}
