use proptest::prelude::*;
use zipnet::{Digest, LogId, Outcome, Round, Tree};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::layout::slot::{pad_payload, write_slot};
use zipnet_core::machine::Report;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::wire::message::Record;
use zipnet_link::config::read_parameters;
use zipnet_link::connection::frame::Shortage;
use zipnet_reader::Delivered;
use zipnet_reader::conversation::Kind;

use super::*;

const LOG: LogId = LogId([1; 32]);

#[test]
fn only_confirmed_messages_are_listed_and_an_unconfirmed_round_is_named() {
    let mut board = board();
    board.set_status(Standing::TakingPart, &[], false);
    board.receive(10, &Delivered { confirmed: false, ..broadcast(5, &[b"forged"]) });
    board.receive(11, &broadcast(6, &[b"later"]));
    assert_eq!(messages(&board.conversation), ["later"]);
    assert!(board.snapshot(11, 0)["alerts"][0].as_str().unwrap().contains("round 5"));

    board.receive(20, &edited(broadcast(5, &[b"genuine"]), |it| it.participants = all_of(9)));
    assert_eq!(messages(&board.conversation), ["later", "genuine"]);
    let snapshot = board.snapshot(21, 0);
    assert_eq!(snapshot["alerts"], json!([]));
    assert_eq!(snapshot["knowledge"], "The last round had 4 participants, and arrived 10 seconds ago.");
}

#[test]
fn the_page_names_the_higher_floor() {
    let mut board = board();
    assert_eq!(
        board.snapshot(0, 0)["floor"],
        "Your messages go only into rounds with at least 3 participants."
    );

    board.round_floor = 7;
    assert_eq!(
        board.snapshot(0, 0)["floor"],
        "The servers currently require at least 7 participants in a round."
    );
}

#[test]
fn an_earlier_log_that_is_being_fetched_does_not_count_as_the_last_round() {
    let mut board = board();
    board.conversation.preview(
        at(0),
        &edited(broadcast(7, &[]), |it| {
            it.log = LogId([2; 32]);
            it.participants = all_of(9);
        }),
    );
    board.receive(5, &broadcast(3, &[]));
    assert_eq!(
        board.snapshot(5, 0)["knowledge"],
        "The last round had 9 participants, and arrived 5 seconds ago."
    );
    assert_eq!(board.conversation.reached(), None);
}

#[test]
fn a_run_of_rounds_that_stay_provisional_is_one_entry() {
    for count in [1, 40, 10_000] {
        let mut board = board();
        for round in 1..count + 200 {
            board.receive(
                0,
                &Delivered { confirmed: round == 1 || round > count + 1, ..broadcast(round, &[]) },
            );
        }
        let gaps = board.conversation.list().entries().filter(|entry| entry.kind == Kind::Gap);
        assert_eq!(Vec::from_iter(gaps.map(|entry| entry.text.contains("round 2"))), [true], "{count}");
    }
}

#[test]
fn a_new_message_appears_during_a_catch_up_and_only_once() {
    let mut board = board();
    board.set_status(Standing::TakingPart, &[], false);
    board.receive(0, &broadcast(1, &[b"old"]));
    board.set_progress(at(100), true, 1_000_000, Some(4_000_000));
    board.conversation.preview(at(100), &broadcast(901, &[b"new"]));
    board.set_progress(at(103), true, 3_500_000, Some(4_000_000));
    let snapshot = board.snapshot(103, 0);
    assert_eq!((&snapshot["phase"], &snapshot["ahead"][0]["text"]), (&json!("catching-up"), &json!("new")));
    assert_eq!(
        snapshot["progress"],
        "Fetching what you have missed: 900 rounds to go, 2.5 MB of about 6.5 MB."
    );

    board.receive(104, &broadcast(500, &[b"missed"]));
    board.receive(105, &broadcast(901, &[b"new"]));
    board.conversation.preview(at(105), &broadcast(901, &[b"new"]));
    board.set_progress(at(105), false, 3_500_000, Some(4_000_000));
    let snapshot = board.snapshot(105, 0);
    assert_eq!(messages(&board.conversation), ["old", "missed", "new"]);
    assert_eq!((&snapshot["phase"], &snapshot["ahead"]), (&json!("taking-part"), &json!([])));
    assert_eq!(snapshot["message_count"], 3);
}

#[test]
fn a_message_cannot_hide_or_reorder_text() {
    let mut board = board();
    board.receive(0, &broadcast(1, &["a\u{202e}b\r\n\tc\x1b ❤\u{fe0f}".as_bytes(), &[0xff, 0, 1]]));
    assert_eq!(messages(&board.conversation), ["a\u{fffd}b\n\tc\u{fffd} ❤\u{fe0f}"]);
    assert_eq!(
        board.snapshot(0, 2)["entries"],
        json!([{ "id": 2, "arrived": 0, "fetched": true, "kind": "binary", "log": LOG, "round": 1, "text": "ff0001" }])
    );
}

#[test]
fn a_disruptor_or_a_faulty_peer_does_not_push_messages_out() {
    let mut board = board();
    board.receive(0, &broadcast(1, &[b"kept"]));
    for round in 2..3_000_u64 {
        board.receive(0, &edited(broadcast(round, &[]), |it| it.broadcast.fill(1)));
        let from = PeerId([round.to_le_bytes()[0]; 32]);
        let report =
            Report::Refused { kind: "record", reason: zipnet::Refused::PinMissing, from: Some(from) };
        board.take(at(0), Item::Doubt(Box::new(report)));
    }
    assert_eq!(messages(&board.conversation), ["kept"]);
    assert!(board.conversation.list().entries().next_back().unwrap().text.contains("in 2998 rounds"));
    assert_eq!(board.warnings.len(), 8);
}

#[test]
fn a_coded_round_is_a_loss_only_when_no_repeat_follows() {
    let mut board = board();
    // The verdict is "full". The first round announces a repeat, which the second one is.
    for (round, flags, entries) in [(1, 2, 1), (2, 1, 2)] {
        let full = edited(broadcast(round, &[]), |it| it.broadcast = vec![1, flags, 0]);
        board.receive(0, &Delivered { params: params("ZIPNET_LAYOUT", "coded"), ..full });
        assert_eq!(board.conversation.list().entries().len(), entries);
    }
}

#[test]
fn only_a_message_that_was_not_revealed_may_be_sent_again() {
    for outcome in [Outcome::Landed, Outcome::Collided, Outcome::Dropped, Outcome::Unknown] {
        for interruption in [None, Some(Interruption::Withdrawal), Some(Interruption::Suspension)] {
            let state = wording::outcome(outcome, None, interruption);
            for words in ["can send it again", "not just after you return"] {
                assert_eq!(state.contains(words), outcome == Outcome::Dropped, "{state}");
            }
            assert_eq!(
                state.contains("narrow down"),
                matches!(outcome, Outcome::Collided | Outcome::Unknown)
            );
        }
    }
}

#[test]
fn every_state_but_taking_part_says_what_to_do() {
    let (mut board, mut titles) = (board(), std::collections::BTreeSet::new());
    for (standing, words) in [
        (Standing::Disconnected, "any proxy"),
        (Standing::OutdatedDescriptor, "only from an operator whom you trust"),
        (Standing::ConnectedElsewhere, "another computer"),
        (Standing::Refused(zipnet_facts::Refusal::Attestation), "only from an operator whom you trust"),
        (Standing::NotAdmitted, "your request"),
        (Standing::Excluded, "Ask the operators"),
        (Standing::Registering, "No confirmed round includes you"),
        (
            Standing::WaitingForMembers(Shortage { online: 6, needed: 7 }),
            "6 online, 7 needed, according to the aggregator",
        ),
        (Standing::Stalled, "Stay connected"),
        (Standing::Declining, "Stay connected"),
        (Standing::LeftOut, "uplink"),
        (Standing::Unable, "operators"),
    ] {
        board.set_status(standing, &[], false);
        let phase = board.phase(CONNECTING_S);
        assert!(
            phase.advice().contains(words) && phase.advice().contains("come back unsent"),
            "{standing:?}"
        );
        assert_eq!(phase.advice().contains("any proxy"), standing == Standing::Disconnected);
        assert!(titles.insert(phase.title()) && !phase.title().contains("Taking part"), "{standing:?}");
    }
}

#[test]
fn a_stall_names_the_descriptor_and_the_cost_of_a_restart() {
    let shortage = Standing::WaitingForMembers(Shortage { online: 1, needed: 2 });
    for standing in [
        Standing::Declining,
        Standing::Stalled,
        Standing::Registering,
        Standing::OutdatedDescriptor,
        shortage,
    ] {
        let advice = Phase::Client(standing).advice();
        assert!(advice.contains("descriptor") && advice.contains("discards any waiting"), "{advice}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// The page asks from its newest entry on, at any moments. It must end up with the newest messages, each once.
    #[test]
    fn a_page_that_polls_has_the_newest_messages_in_bounded_memory(
        rounds in prop::collection::vec((0..640_usize, any::<bool>(), any::<bool>(), any::<bool>()), 1..120),
    ) {
        let (mut board, mut sent) = (board(), Vec::new());
        let mut page = std::collections::BTreeMap::new();
        for (round, (count, confirmed, is_garbled, polls)) in (1..).zip(rounds.into_iter().chain([(0, false, false, true)])) {
            let texts = Vec::from_iter((0..count).map(|index| format!("{round}.{index}")));
            let payloads = Vec::from_iter(texts.iter().map(String::as_bytes));
            let delivered = edited(broadcast(round, &payloads), |it| *it.broadcast.last_mut().unwrap() = is_garbled.into());
            board.receive(0, &Delivered { confirmed, ..delivered });
            sent.extend(texts.into_iter().filter(|_| confirmed));
            if polls {
                let snapshot = board.snapshot(0, page.keys().copied().last().unwrap_or(0));
                page.extend(snapshot["entries"].as_array().unwrap().iter().map(|it| (it["id"].as_u64().unwrap(), it.clone())));
                page.retain(|id, _| Some(*id) >= snapshot["first"].as_u64());
            }
        }
        let shown = page.values().filter(|it| it["kind"] == "message").map(|it| it["text"].as_str().unwrap().to_owned());
        let shown = Vec::from_iter(shown);
        prop_assert!(sent.ends_with(&shown));
        prop_assert!(page.len() == 10_000 || page.len() < 10_000 && shown == sent);
    }
}

pub(in crate::tool::join) fn board() -> Board {
    let (instance, fingerprint, sequences, request) = Default::default();
    let membership = Membership {
        audience: "",
        instance,
        fingerprint,
        sequences,
        request,
        floor: 3,
        message_bytes_max: 240,
    };
    Board::new(0, membership)
}

impl Board {
    pub(in crate::tool::join) fn receive(&mut self, now: u64, delivered: &Delivered) {
        self.take(at(now), Item::Record(delivered.clone()));
    }
}

pub(in crate::tool::join) const fn at(date: u64) -> Moment {
    Moment { date, elapsed: date }
}

/// A confirmed record whose last slot is empty.
pub(in crate::tool::join) fn broadcast(round: u64, payloads: &[&[u8]]) -> Delivered {
    let params = params("ZIPNET_NUM_SLOTS", &(payloads.len() + 2).to_string());
    let digest = Digest::default();
    let mut broadcast = vec![0; params.vector_bytes()];
    for (slot, payload) in (0..).zip(payloads) {
        write_slot(&params, &digest, slot, &pad_payload(payload, &params).unwrap(), 0xff, &mut broadcast);
    }
    let signed = SignedRecord::new(Arc::new(Record {
        log: LOG,
        round: Round(round),
        header: digest,
        participants: all_of(4),
        servers: Vec::new(),
        messages: Tree::of(payloads.iter().copied()),
        broadcast,
        previous: digest,
        aggregate: digest,
        partials: Vec::new(),
        index: round,
        chain: digest,
    }));
    Delivered { note: Box::new(signed.note()), record: signed.record, digest, confirmed: true, params }
}

fn edited(mut delivered: Delivered, edit: impl FnOnce(&mut Record)) -> Delivered {
    edit(Arc::make_mut(&mut delivered.record));
    delivered
}

fn all_of(count: u32) -> Bitmap {
    Bitmap::from_ones(count, 0..count).unwrap()
}

fn params(variable: &str, value: &str) -> RoundParams {
    read_parameters(&[(variable.to_owned(), value.to_owned())].into(), &RoundParams::DEFAULT).unwrap()
}

pub(in crate::tool::join) fn messages(conversation: &Conversation) -> Vec<&str> {
    let texts = conversation.list().entries().filter(|entry| entry.kind == Kind::Message);
    texts.map(|entry| entry.text.as_str()).collect()
}
