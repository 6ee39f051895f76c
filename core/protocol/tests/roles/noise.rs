//! Arbitrary bytes from any peer must neither panic a state machine nor stop it from working.

use proptest::prelude::*;
use zipnet_core::aggregator::Aggregator;
use zipnet_core::checks::Strict;
use zipnet_core::client::{self, Client};
use zipnet_core::machine::{self, RequestId};
use zipnet_core::reader::{Config, Reader};
use zipnet_core::types::id::Round;
use zipnet_core::types::refused::Refused;
use zipnet_core::wire;
use zipnet_core::wire::message::{AnnouncedState, Message};

use super::cast::{Cast, Machine, Plan, Play};
use crate::fixture::LOG;

/// Correctly signed samples of the messages that the machines handle.
fn valid(cast: &mut Cast) -> Vec<Vec<u8>> {
    let mut messages = Vec::new();
    for round in 1..4 {
        let plan = Plan::round(round);
        let (live, record) = cast.covered_round(&plan);
        let signatures = cast.sign_record(&record, &[0, 1, 2]);
        let place = cast.registry(1, &plan.clients).proof(&cast.client(0));
        messages.push(Message::LiveFor { live: Box::new(live.clone()), place });
        messages.push(Message::AggregateApplied { round: Round(round), header: live.header.digest() });
        messages.push(Message::Disclaimed { disclaimers: cast.disclaim(&live.header, &[0, 1, 2]) });
        messages.extend((0..3).map(|client| Message::Envelope(cast.envelope(client, &live))));
        messages.push(Message::Live(live));
        messages.push(Message::Record { record, signatures: signatures[..2].to_vec() });
        messages.push(Message::RecordSigned { signatures });
        messages.push(Message::RecordsWanted { from: Round(round) });
    }
    for (version, clients) in
        [(1, vec![0, 1, 2]), (2, vec![0]), (u64::MAX, vec![0, 1]), (u64::MAX - 1, vec![])]
    {
        messages.push(cast.registry_message(LOG, version, &clients));
    }
    messages.push(Message::Retired { announcements: vec![cast.announce(2, AnnouncedState::Leaving)] });
    messages.extend(cast.clients.iter().map(|client| Message::Bundle(client.bundle.clone())));
    let last = Some(cast.clients[0].bundle.clone());
    messages.push(Message::BundleRefused { reason: Refused::StaleEpoch, last });
    messages.push(Message::RegistryWanted);
    messages.iter().map(|message| wire::encode(message).to_vec()).collect()
}

#[derive(Clone, Debug)]
enum Deed {
    /// A whole message, or one with a byte changed, or cut short.
    Say {
        who: usize,
        what: prop::sample::Index,
        change: Option<(prop::sample::Index, u8)>,
        cut: bool,
    },
    Noise {
        who: usize,
        bytes: Vec<u8>,
    },
    Link {
        who: usize,
    },
    Unlink {
        who: usize,
    },
    Wait {
        ms: u64,
    },
}

fn deed() -> impl Strategy<Value = Deed> {
    let change = prop::option::weighted(0.3, (any::<prop::sample::Index>(), any::<u8>()));
    prop_oneof![
        8 => (0..8usize, any::<prop::sample::Index>(), change, prop::bool::weighted(0.05))
            .prop_map(|(who, what, change, cut)| Deed::Say { who, what, change, cut }),
        1 => (0..8usize, prop::collection::vec(any::<u8>(), 0..80)).prop_map(|(who, bytes)| Deed::Noise { who, bytes }),
        2 => (0..8usize).prop_map(|who| Deed::Link { who }),
        1 => (0..8usize).prop_map(|who| Deed::Unlink { who }),
        2 => (0..90_000u64).prop_map(|ms| Deed::Wait { ms }),
    ]
}

fn run<M: Machine>(mut play: Play<M>, deeds: &[Deed]) {
    let valid = valid(&mut play.cast);
    let names: Vec<_> = play.cast.members().map(|member| member.name.clone()).collect();
    for name in &names {
        play.feed(play.cast.link(name));
    }
    for deed in deeds {
        match deed {
            Deed::Say { who, what, change, cut } => {
                let mut bytes = what.get(&valid).clone();
                if let Some((place, value)) = change {
                    let place = place.index(bytes.len());
                    bytes[place] = *value;
                }
                if *cut {
                    bytes.pop();
                }
                let from = play.cast.peer(&names[*who]);
                play.feed(machine::Input::Received { from, bytes: bytes.into() });
            }
            Deed::Noise { who, bytes } => {
                let from = play.cast.peer(&names[*who]);
                play.feed(machine::Input::Received { from, bytes: bytes.clone().into() });
            }
            Deed::Link { who } => {
                play.feed(play.cast.link(&names[*who]));
            }
            Deed::Unlink { who } => {
                let peer = play.cast.peer(&names[*who]);
                play.feed(machine::Input::Unlinked { peer });
            }
            Deed::Wait { ms } => {
                play.wait(std::time::Duration::from_millis(*ms));
            }
        }
        assert!(play.machine.deadline().at > play.now, "what is due was left open");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_bytes_stop_an_aggregator(deeds in prop::collection::vec(deed(), 0..60)) {
        let cast = Cast::new();
        let machine: Aggregator<Strict> = Aggregator::new(cast.aggregator_config(), Strict);
        let mut play = Play::new(cast, machine);
        play.feed(machine::Input::Tick);
        run(play, &deeds);
    }

    #[test]
    fn no_bytes_stop_a_client(deeds in prop::collection::vec(deed(), 0..60)) {
        let cast = Cast::new();
        let machine: Client<Strict> = Client::new(cast.client_config(), Strict);
        let mut play = Play::new(cast, machine);
        for request in 0..4 {
            let request = RequestId(request);
            play.feed(client::Input::Publish { request, payload: vec![7; 20] });
        }
        run(play, &deeds);
    }

    #[test]
    fn no_bytes_stop_a_reader(
        deeds in prop::collection::vec(deed(), 0..60),
        from in prop::option::of(0..4u64),
        pins in 0..3usize,
    ) {
        let cast = Cast::new();
        let pins = (0..pins).map(|index| cast.server(index)).collect();
        let config = Config { pins, from: from.map(Round), ..cast.reader_config() };
        let machine: Reader<Strict> = Reader::new(config, Strict);
        run(Play::new(cast, machine), &deeds);
    }
}
