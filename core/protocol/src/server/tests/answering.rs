//! Tests of how a server publishes records and the registry, and of its rate limits.

use super::*;

#[test]
fn records_reach_the_aggregator_confirmed_or_late_with_a_majority() {
    let published = |effects: &[Effect]| {
        sent(effects)
            .into_iter()
            .filter_map(|(_, message)| match message {
                Message::Record { signatures, .. } => Some(("record", signatures.len())),
                Message::RecordSigned { signatures } => Some(("signatures", signatures.len())),
                _ => None,
            })
            .collect::<Vec<_>>()
    };
    let mut play = Play::at(Step::Enrolled);
    play.lead(0);
    assert!(published(&play.go(Step::Finalized)).is_empty());
    assert!(published(&play.commit_next(Step::Confirmed)).is_empty(), "the last signature may come at once");
    assert_eq!(published(&play.wait(RESEND)), [("record", 2)]);
    assert_eq!(published(&play.commit_next(Step::Confirmed)), [("signatures", 3)]);
    let client = play.cast.client(0);
    assert_eq!(published(&play.hear(client, &Message::RecordsWanted { from: Round(1) })), [("record", 3)]);
    assert!(published(&play.hear(client, &Message::RecordsWanted { from: Round(2) })).is_empty());
}

#[test]
fn requests_are_answered_so_often_and_no_more() {
    let mut play = Play::at(Step::Confirmed);
    let (aggregator, rival) = (play.cast.aggregator.peer(), play.cast.rival.peer());
    let (client, other) = (play.cast.client(0), play.cast.client(1));
    let ask = |play: &mut Play, who, message: &Message| sent(&play.hear(who, message)).len();
    let records = Message::RecordsWanted { from: Round(1) };
    assert_eq!([(); 3].map(|()| ask(&mut play, client, &records)), [1, 0, 0]);
    assert_eq!(ask(&mut play, other, &records), 1, "others are answered");
    play.feed(machine::Input::Unlinked { peer: client });
    play.feed(machine::Input::Linked { peer: client, role: Role::Client });
    assert_eq!(ask(&mut play, client, &records), 0, "another link changes nothing");
    play.wait(RESEND);
    assert_eq!([(); 3].map(|()| ask(&mut play, client, &records)), [1, 0, 0]);

    let registry = |effects: &[Effect]| {
        sent(effects).iter().filter(|(_, message)| matches!(message, Message::Registry { .. })).count()
    };
    let own = Message::Bundle(play.cast.aggregator.bundle.clone());
    let asked = [&Message::RegistryWanted, &own, &Message::RegistryWanted, &own];
    assert_eq!(asked.map(|asked| registry(&play.hear(aggregator, asked))), [1, 1, 0, 0]);
    play.wait(RESEND);
    assert_eq!(asked.map(|asked| registry(&play.hear(aggregator, asked))), [1, 1, 0, 0]);

    let offer = Message::Bundle(play.cast.rival.bundle.clone());
    assert_eq!([(); 6].map(|()| ask(&mut play, rival, &offer)), [1, 1, 1, 1, 0, 0]);
    play.wait(RESEND);
    assert_eq!(ask(&mut play, rival, &offer), 1);
}

#[test]
fn what_peers_have_asked_for_is_forgotten() {
    let mut play = Play::at(Step::Confirmed);
    for number in 0..50 {
        play.hear(PeerId([number; 32]), &Message::RecordsWanted { from: Round(1) });
    }
    assert_eq!(play.server.rate_limiter.answered().len(), 50);
    play.wait(RESEND);
    play.hear(PeerId([1; 32]), &Message::RecordsWanted { from: Round(1) });
    assert_eq!(play.server.rate_limiter.answered().len(), 1);
}

#[test]
fn the_registry_is_for_the_aggregator_alone() {
    let mut play = Play::at(Step::Enrolled);
    let (aggregator, rival) = (play.cast.aggregator.peer(), play.cast.rival.peer());
    assert_eq!(refusals(&play.hear(rival, &Message::RegistryWanted)), [Refused::NotAggregator]);
    let effects = play.hear(aggregator, &Message::RegistryWanted);
    assert!(matches!(sent(&effects)[..], [(_, Message::Registry { log: LOG, .. })]));
    let own = play.cast.aggregator.bundle.clone();
    let effects = play.hear(rival, &Message::Bundle(own));
    assert!(!sent(&effects).iter().any(|(_, message)| matches!(message, Message::Registry { .. })));
}
