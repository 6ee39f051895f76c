use proptest::prelude::*;
use zipnet::{Checkpoint, Digest, Message, Note, Origin, Outcome, Tree};

use super::*;

const LOG: LogId = LogId([1; 32]);

#[test]
fn only_confirmed_messages_are_listed_and_an_unconfirmed_round_is_named() {
    let mut board = board();
    board.receive(10, &Broadcast { confirmed: false, ..broadcast(5, &[b"forged"]) }, None);
    board.receive(11, &broadcast(6, &[b"later"]), None);
    assert_eq!(messages(&board), ["later"]);
    assert!(board.snapshot(11, 0)["alerts"][0].as_str().unwrap().contains("round 5"));

    board.receive(20, &Broadcast { participants: 9, ..broadcast(5, &[b"genuine"]) }, None);
    assert_eq!(messages(&board), ["later", "genuine"]);
    let snapshot = board.snapshot(21, 0);
    assert_eq!(snapshot["alerts"], json!([]));
    assert_eq!(
        snapshot["knowledge"],
        "Your messages go only into rounds with at least 3 participants. The last confirmed round had 4, and \
         arrived 10 seconds ago."
    );
}

#[test]
fn a_message_cannot_hide_or_reorder_text() {
    let mut board = board();
    board.receive(0, &broadcast(1, &["a\u{202e}b\r\n\tc\x1b ❤\u{fe0f}".as_bytes(), &[0xff, 0]]), None);
    assert_eq!(messages(&board), ["a\u{fffd}b\n\tc\u{fffd} ❤\u{fe0f}"]);
    assert_eq!(
        board.snapshot(0, 2)["entries"],
        json!([{ "id": 2, "arrived": 0, "kind": "binary", "round": 1, "text": "ff00" }])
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
    assert_eq!(messages(&board), ["kept"]);
    assert!(board.entries.back().unwrap().text.contains("in 2998 rounds"));
    assert_eq!(board.warnings.len(), 8);
}

#[test]
fn a_coded_round_is_a_loss_only_when_no_repeat_follows() {
    let mut board = board();
    for (round, continues, entries) in [(1, true, 1), (2, false, 2)] {
        let decoding = Decoding { verdict: Verdict::Full, is_repeat: round > 1, continues };
        board.receive(0, &broadcast(round, &[]), Some(decoding));
        assert_eq!(board.entries.len(), entries);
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
fn a_client_with_any_stall_cause_is_not_said_to_take_part() {
    assert_eq!(Phase::of(true, &[]), Phase::TakingPart);
    for cause in zipnet_link::status::Cause::NAMES {
        assert_ne!(Phase::of(false, &[cause]), Phase::TakingPart, "{cause}");
    }
    assert_eq!(Phase::of(false, &["connect-timeout", "barred", "maybe-unlisted"]), Phase::NotAdmitted);
}

#[test]
fn every_stall_advises_withdrawal() {
    let mut board = board();
    board.set_status(Phase::TakingPart, &[], false);
    for cause in zipnet_link::status::Cause::NAMES {
        board.set_status(Phase::of(false, &[cause]), &[], false);
        assert!(board.phase().advice().contains("withdraw your waiting messages"), "{cause}");
    }
}

#[test]
fn a_refusal_after_taking_part_is_an_exclusion() {
    let mut board = board();
    let phases = [Phase::NotAdmitted, Phase::Stalled, Phase::TakingPart, Phase::Stalled, Phase::NotAdmitted];
    assert_eq!(
        phases.map(|phase| board.set_status(phase, &[], false).unwrap()),
        [Phase::NotAdmitted, Phase::Registering, Phase::TakingPart, Phase::Stalled, Phase::Excluded]
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// The page asks from its newest entry on, at any moments. It must end up with the newest messages, each once.
    #[test]
    fn a_page_that_polls_has_the_newest_messages_in_bounded_memory(
        rounds in prop::collection::vec((0..64_usize, any::<bool>(), any::<bool>(), any::<bool>()), 1..120),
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
        prop_assert!(page.len() == 1_000 || page.len() < 1_000 && shown == sent);
    }
}

#[test]
fn long_messages_are_bounded_by_their_bytes() {
    let (mut board, long) = (board(), "x".repeat(1 << 20));
    (0..6).for_each(|round| board.push(0, Kind::Message { round }, long.clone()));
    assert_eq!(board.entries.iter().map(|entry| entry.text.len()).sum::<usize>(), 4 << 20);
}

fn board() -> Board {
    let (instance, fingerprint, sequences, request) = Default::default();
    Board::new(Membership { instance, fingerprint, sequences, request, floor: 3, message_bytes_max: 240 })
}

fn broadcast(round: u64, payloads: &[&[u8]]) -> Broadcast {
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

fn messages(board: &Board) -> Vec<&str> {
    let texts = board.entries.iter().filter(|entry| matches!(entry.kind, Kind::Message { .. }));
    texts.map(|entry| entry.text.as_str()).collect()
}
