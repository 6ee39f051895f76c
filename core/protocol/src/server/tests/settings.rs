//! Tests that a server enforces its own anonymity settings when it signs, whatever the log has agreed on.

use super::*;

/// Has the two other servers approve the aggregator that is not in use.
fn outvote(play: &mut Play) {
    let rival = play.cast.rival.bundle.clone();
    for server in [1, 2] {
        let approval = play.cast.servers[server].approve(&rival);
        play.commit(&Command::ApproveAggregator(approval));
    }
    core::mem::swap(&mut play.cast.aggregator, &mut play.cast.rival);
    assert_eq!(play.header().aggregator, rival.peer);
}

fn signs_next_header(play: &mut Play) -> bool {
    kinds(&play.open_next()).contains(&"sign-header")
}

#[test]
fn majority_does_not_replace_the_named_aggregator() {
    for (is_named, signs) in [(true, false), (false, true)] {
        let mut play = Play::new();
        play.server.config.aggregator = is_named.then(|| play.cast.aggregator.peer());
        play.go(Step::Confirmed);
        outvote(&mut play);
        assert_eq!(signs_next_header(&mut play), signs);
    }
}

#[test]
fn approval_names_an_aggregator_and_ends_the_old_one_with_the_first_round_of_the_new() {
    for is_named in [true, false] {
        let mut play = Play::new();
        let (old, new) = (play.cast.aggregator.peer(), play.cast.rival.peer());
        play.server.config.aggregator = is_named.then_some(old);
        play.go(Step::Confirmed);
        play.feed(Input::Approve { aggregator: new });
        assert!(signs_next_header(&mut play), "the old one is still in use");
        assert!(!play.server.accepts_aggregator(PeerId([7; 32])));
        outvote(&mut play);
        assert!(signs_next_header(&mut play));
        assert!(!play.server.accepts_aggregator(old));
    }
}

#[test]
fn no_partial_covers_a_client_that_this_process_has_left_out() {
    let mut play = Play::new();
    play.server.config.gates_clients = true;
    play.go(Step::Enrolled);
    for client in 0..3 {
        let end = PadParty::from(&play.cast.clients[client].bundle);
        play.feed(Input::ClientJudged { client: end, admitted: client != 1 });
    }
    assert!(signs_next_header(&mut play));
    // Its host signs in its name first, and leaves no client out.
    let (header, mut hosts) = (play.server.committee().open().unwrap().header.clone(), Cast::new());
    play.commit(&Command::SignHeader(hosts.servers[0].sign_header(&header, &[])));
    for server in [1, 2] {
        play.sign_header(server);
    }
    let open = play.open();
    let aggregate = play.cast.fold(&open, &[0, 1], b"x");
    assert_eq!(kinds(&play.commit(&Command::SubmitAggregate(aggregate))), [""; 0]);
    assert!(play.server.committee().open().unwrap().aggregate.is_some());
}
