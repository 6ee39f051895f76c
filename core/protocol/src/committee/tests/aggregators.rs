//! Approval and replacement of the aggregator.

use super::*;

#[test]
fn retired_voters_do_not_count_in_approvals_and_failure_votes() {
    let mut stage = Stage::at(Step::Registered);
    let gone = stage.cast.server(2);
    stage.announce(2, 2, AnnouncedState::Leaving);
    stage.announce(2, 3, AnnouncedState::Departed);
    assert!(stage.machine.retired().contains(&gone) && stage.machine.voters().contains(&gone));
    let bundle = stage.cast.aggregator.bundle.clone();
    let approval = stage.cast.servers[2].approve(&bundle);
    stage.refuses("its approval", Refused::NotVoter, &Command::ApproveAggregator(approval));
    let witness = stage.cast.server(0);
    let testimony = stage.cast.servers[2].testify(witness, 1);
    stage.refuses("its testimony", Refused::NotVoter, &Command::TestifyDead(testimony));
    // The retired server does not count toward the majority either, so both remaining voters must approve.
    stage.approve(0, &bundle);
    assert!(stage.machine.aggregator().is_none());
    stage.approve(1, &bundle);
    assert_eq!(stage.machine.aggregator(), Some(&bundle));
}

#[test]
fn most_servers_approve_the_aggregator() {
    let mut stage = Stage::at(Step::Registered);
    let bundle = stage.cast.aggregator.bundle.clone();
    let learner = stage.cast.servers[3].approve(&bundle);
    stage.refuses("a learner", Refused::NotVoter, &Command::ApproveAggregator(learner));
    let approval = stage.cast.servers[0].approve(&bundle);
    let wrong: &[Wrong<Approval>] = &[
        ("another log", Refused::WrongLog, |it| it.log = OTHER_LOG),
        ("a client", Refused::WrongRole, |it| it.bundle.role = Role::Client),
        ("another instance", Refused::WrongInstance, |it| it.bundle.instance = UniqueId([9; 32])),
        ("a weak key", Refused::WeakKey, |it| it.bundle.round_key = PublicKey([0; 32])),
        ("a broken bundle", Refused::BadSignature, |it| break_signature(&mut it.bundle.signature)),
        ("a broken approval", Refused::BadSignature, |it| break_signature(&mut it.signature)),
    ];
    only_right(&mut stage, &approval, Command::ApproveAggregator, wrong);
    stage.refuses("again", Refused::Duplicate, &Command::ApproveAggregator(approval));
    assert!(stage.machine.aggregator().is_none());
    let reports = stage.approve(1, &bundle);
    assert!(matches!(reports[..], [Transition::AggregatorRegistered { .. }]));
    assert_eq!(stage.machine.aggregator(), Some(&bundle));
    let late = stage.cast.servers[2].approve(&bundle);
    stage.refuses("when it is in", Refused::Duplicate, &Command::ApproveAggregator(late));
}

#[test]
fn a_newer_bundle_replaces_that_of_the_aggregator() {
    let mut stage = Stage::at(Step::Approved);
    let first = stage.cast.aggregator.bundle.clone();
    let third = stage.cast.aggregator.renew(3);
    stage.approve(0, &third);
    let second = stage.cast.aggregator.renew(2);
    let approval = stage.cast.servers[1].approve(&second);
    stage.refuses("older than a candidate", Refused::StaleEpoch, &Command::ApproveAggregator(approval));
    assert_eq!(stage.machine.aggregator(), Some(&first));
    stage.approve(1, &third);
    assert_eq!(stage.machine.aggregator(), Some(&third));
    let approval = stage.cast.servers[1].approve(&second);
    stage.refuses("older than the present", Refused::StaleEpoch, &Command::ApproveAggregator(approval));
}

#[test]
fn approvals_of_a_replaced_aggregator_do_not_bring_it_back() {
    let mut stage = Stage::at(Step::Approved);
    let rival = stage.cast.rival.bundle.clone();
    stage.elect(&rival);
    assert_eq!(stage.machine.aggregator(), Some(&rival));
    let old = stage.cast.aggregator.bundle.clone();
    let approval = stage.cast.servers[0].approve(&old);
    stage.refuses("said before", Refused::Duplicate, &Command::ApproveAggregator(approval));
    let back = stage.cast.aggregator.renew(2);
    stage.elect(&back);
    assert_eq!(stage.machine.aggregator(), Some(&back));
}

#[test]
fn candidates_for_aggregator_are_few() {
    let mut stage = Stage::at(Step::Registered);
    for number in 0..=CANDIDATES_MAX {
        let bundle = Member::new(&format!("candidate {number}"), Role::Aggregator, None).bundle;
        let command = Command::ApproveAggregator(stage.cast.servers[0].approve(&bundle));
        if number < CANDIDATES_MAX {
            stage.accepts(&command);
        } else {
            stage.refuses("one too many", Refused::TooMany, &command);
        }
    }
}

/// A voter that approves as many candidates as it can does not block others, and its approvals lapse with its vote.
#[test]
fn one_voter_does_not_keep_an_aggregator_out() {
    let mut stage = Stage::at(Step::Enrolled);
    for number in 0..CANDIDATES_MAX {
        let bundle = Member::new(&format!("candidate {number}"), Role::Aggregator, None).bundle;
        stage.approve(2, &bundle);
    }
    let rival = stage.cast.rival.bundle.clone();
    stage.approve(0, &rival);
    for honest in 0..2 {
        let culprit = stage.cast.server(2);
        stage.testify(honest, culprit);
    }
    stage.approve(1, &rival);
    assert_eq!(stage.machine.aggregator().map(|known| known.peer), Some(rival.peer));
}
