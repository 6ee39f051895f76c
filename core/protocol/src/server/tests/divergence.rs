//! Tests of when a server reports that its state has diverged from the leader's.

use super::*;

/// Commits two changed copies of the header that would be opened next.
fn after_two(change: fn(&mut Header)) -> Play {
    let mut play = Play::at(Step::Enrolled);
    for _ in 0..2 {
        assert_eq!(play.server.diverged_at(), None);
        let mut header = play.header();
        change(&mut header);
        play.commit(&Command::OpenRound(header));
    }
    play
}

#[test]
fn two_openings_that_contradict_the_state_show_a_divergence() {
    assert_eq!(after_two(|header| header.round = Round(7)).server.diverged_at(), Some(Round(7)));
    assert_eq!(after_two(|header| header.previous.round = Round(7)).server.diverged_at(), Some(Round(1)));
    let other_state = after_two(|header| header.previous.state = Digest([9; 32]));
    assert_eq!(other_state.server.diverged_at(), Some(Round(1)));
}

#[test]
fn outdated_openings_and_those_of_another_log_show_none() {
    assert_eq!(after_two(|header| header.round = Round(0)).server.diverged_at(), None);
    let foreign = after_two(|header| (header.log, header.round) = (OTHER_LOG, Round(7)));
    assert_eq!(foreign.server.diverged_at(), None);
}
