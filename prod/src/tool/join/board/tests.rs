use proptest::prelude::*;
use zipnet::{
    Broadcast, Checkpoint, Decoding, Digest, LogId, Message, Note, Origin, Outcome, Round, Tree, Verdict,
};
use zipnet_link::connection::frame::Shortage;

use super::*;

const LOG: LogId = LogId([1; 32]);

#[test]
fn only_confirmed_messages_are_listed_and_an_unconfirmed_round_is_named() {
    let mut board = board();
    board.set_status(Standing::TakingPart, &[], false);
    board.receive(10, &Broadcast { confirmed: false, ..broadcast(5, &[b"forged"]) }, None);
    board.receive(11, &broadcast(6, &[b"later"]), None);
    assert_eq!(messages(&board.conversation), ["later"]);
    assert!(board.snapshot(11, 0)["alerts"][0].as_str().unwrap().contains("round 5"));

    board.receive(20, &Broadcast { participants: 9, ..broadcast(5, &[b"genuine"]) }, None);
    assert_eq!(messages(&board.conversation), ["later", "genuine"]);
    let snapshot = board.snapshot(21, 0);
    assert_eq!(snapshot["alerts"], json!([]));
    assert_eq!(snapshot["knowledge"], "The last round had 4 participants, and arrived 10 seconds ago.");
}

#[test]
fn an_earlier_log_that_is_being_fetched_does_not_count_as_the_last_round() {
    let mut board = board();
    board.conversation.preview(0, &Broadcast { log: LogId([2; 32]), participants: 9, ..broadcast(7, &[]) });
    board.receive(5, &broadcast(3, &[]), None);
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
                &Broadcast { confirmed: round == 1 || round > count + 1, ..broadcast(round, &[]) },
                None,
            );
        }
        let gaps = board.conversation.list.entries.iter().filter(|entry| entry.kind == Kind::Gap);
        assert_eq!(Vec::from_iter(gaps.map(|entry| entry.text.contains("round 2"))), [true], "{count}");
    }
}

#[test]
fn a_new_message_appears_during_a_catch_up_and_only_once() {
    let mut board = board();
    board.set_status(Standing::TakingPart, &[], false);
    board.receive(0, &broadcast(1, &[b"old"]), None);
    board.set_progress(100, (true, 1_000_000));
    board.conversation.preview(100, &broadcast(901, &[b"new"]));
    board.set_progress(103, (true, 3_500_000));
    let snapshot = board.snapshot(103, 0);
    assert_eq!((&snapshot["phase"], &snapshot["ahead"][0]["text"]), (&json!("catching-up"), &json!("new")));
    assert_eq!(snapshot["progress"], "Fetching what you have missed: 900 rounds to go, 2.5 MB so far.");

    board.receive(104, &broadcast(500, &[b"missed"]), None);
    board.receive(105, &broadcast(901, &[b"new"]), None);
    board.conversation.preview(105, &broadcast(901, &[b"new"]));
    board.set_progress(105, (false, 3_500_000));
    let snapshot = board.snapshot(105, 0);
    assert_eq!(messages(&board.conversation), ["old", "missed", "new"]);
    assert_eq!((&snapshot["phase"], &snapshot["ahead"]), (&json!("taking-part"), &json!([])));
    assert_eq!(snapshot["message_count"], 3);
}

#[test]
fn a_message_cannot_hide_or_reorder_text() {
    let mut board = board();
    board.receive(0, &broadcast(1, &["a\u{202e}b\r\n\tc\x1b ❤\u{fe0f}".as_bytes(), &[0xff, 0]]), None);
    assert_eq!(messages(&board.conversation), ["a\u{fffd}b\n\tc\u{fffd} ❤\u{fe0f}"]);
    assert_eq!(
        board.snapshot(0, 2)["entries"],
        json!([{ "id": 2, "arrived": 0, "kind": "binary", "log": LOG, "round": 1, "text": "ff00" }])
    );
}

#[test]
fn a_disruptor_or_a_faulty_peer_does_not_push_messages_out() {
    let mut board = board();
    board.receive(0, &broadcast(1, &[b"kept"]), None);
    for round in 2..3_000_u64 {
        board.receive(0, &Broadcast { garbled: 64, ..broadcast(round, &[]) }, None);
        let from = PeerId([round.to_le_bytes()[0]; 32]);
        board.doubt(0, &Doubt::Refused { reason: zipnet::Refused::PinMissing, from });
    }
    assert_eq!(messages(&board.conversation), ["kept"]);
    assert!(board.conversation.list.entries.back().unwrap().text.contains("in 2998 rounds"));
    assert_eq!(board.warnings.len(), 8);
}

#[test]
fn a_coded_round_is_a_loss_only_when_no_repeat_follows() {
    let mut board = board();
    for (round, continues, entries) in [(1, true, 1), (2, false, 2)] {
        let decoding = Decoding { verdict: Verdict::Full, is_repeat: round > 1, continues };
        board.receive(0, &broadcast(round, &[]), Some(decoding));
        assert_eq!(board.conversation.list.entries.len(), entries);
    }
}

#[test]
fn only_a_message_that_was_not_revealed_may_be_sent_again() {
    for outcome in [Outcome::Landed, Outcome::Collided, Outcome::Dropped, Outcome::Unknown] {
        for interruption in [None, Some(Interruption::Withdrawal)] {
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
fn every_state_but_taking_part_says_what_to_do_and_advises_withdrawal() {
    let (mut board, mut titles) = (board(), std::collections::BTreeSet::new());
    for (standing, words) in [
        (Standing::Disconnected, "UDP"),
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
            phase.advice().contains(words) && phase.advice().contains("withdraw your waiting"),
            "{standing:?}"
        );
        assert_eq!(phase.advice().contains("UDP"), standing == Standing::Disconnected);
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
            board.receive(0, &Broadcast { confirmed, garbled: is_garbled.into(), ..broadcast(round, &payloads) }, None);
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

#[test]
fn long_messages_are_bounded_by_their_bytes() {
    let (mut board, long) = (board(), "x".repeat(1 << 20));
    (1..7).for_each(|round| board.receive(0, &broadcast(round, &[long.as_bytes()]), None));
    assert_eq!(board.conversation.list.entries.iter().map(|entry| entry.text.len()).sum::<usize>(), 4 << 20);
}

fn board() -> Board {
    let (instance, fingerprint, sequences, request) = Default::default();
    let membership =
        Membership { instance, fingerprint, sequences, request, floor: 3, message_bytes_max: 240 };
    Board::new(0, membership, Conversation::default(), None)
}

impl Board {
    fn receive(&mut self, now: u64, broadcast: &Broadcast, decoding: Option<Decoding>) {
        self.conversation.receive(now, broadcast, decoding);
    }
}

pub(in crate::tool::join) fn broadcast(round: u64, payloads: &[&[u8]]) -> Broadcast {
    let (round, digest) = (Round(round), Digest([0; 32]));
    let origin = Origin::Round { log: LOG, round, record: digest };
    let checkpoint = Checkpoint { origin, tree: Tree::of(payloads.iter().copied()) };
    Broadcast {
        log: LOG,
        round,
        digest,
        previous: digest,
        confirmed: true,
        participants: 4,
        servers: Vec::new(),
        messages: (0..).zip(payloads).map(|(slot, bytes)| Message { slot, bytes: bytes.to_vec() }).collect(),
        garbled: 0,
        note: Note { checkpoint, signatures: Vec::new() },
    }
}

pub(in crate::tool::join) fn messages(conversation: &Conversation) -> Vec<&str> {
    let texts = conversation.list.entries.iter().filter(|entry| entry.kind == Kind::Message);
    texts.map(|entry| entry.text.as_str()).collect()
}
