//! Tests with Byzantine peers: a non-member is refused, and no message from a member can stop a node.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::select;
use openraft::entry::RaftEntry;
use tokio::time::Instant;
use zipnet_link::host::lock;
use zipnet_node::consensus::codec::{Ballot, Frame, Reply, Request, decode_frame};
use zipnet_node::consensus::types::{
    Entry, LogId, Membership, Payload, SnapshotMeta, StoredMembership, Vote,
};
use zipnet_node::consensus::validation::{COUNTER_MAX, TERM_AHEAD_MAX};
use zipnet_node::consensus::{AcceptedSenders, ChangeError, Command, Event, NodeId, Refusal, Role};

use super::{FOLLOW, Group, Node, block_on, change, eventually, heartbeat, id, send, send_reply};

#[test]
fn a_non_member_is_refused_and_changes_nothing() {
    block_on(async {
        let group = Group::with_commands(3, 10).await;
        let far = at(1000, 1_000_000);
        let vote = leader_vote(1000, 9);
        let ballot = ballot(1000, 9, Some(far), true);
        let requests = [
            snapshot(vote, far, members(&[9]), &[]),
            heartbeat(vote),
            Request::Append { vote, prev: None, entries: vec![entry(1000, 0, vec![1])], commit: Some(far) },
            Request::Vote(ballot),
            Request::PreVote(ballot),
        ];
        for number in 1..=3 {
            // Trusting the first server does not make a node accept other senders.
            group
                .node(number)
                .believe(AcceptedSenders { pointed: [id(1)].into(), ..AcceptedSenders::default() });
            group.wait_idle(number).await;
            let before = group.node(number).state();
            for request in &requests {
                let sent = send(&group.node(number), 9, request.clone());
                assert_eq!(sent, Err(Refusal::NotMember), "{request:?}");
            }
            let transfer = Request::Transfer { from: vote, to: id(number), last: None };
            assert_eq!(send(&group.node(number), 9, transfer), Err(Refusal::NotMember));
            let after = group.node(number).state();
            assert_eq!(
                (before.term, before.committed, before.members),
                (after.term, after.committed, after.members)
            );
        }
        group.propose(10..20).await;
        group.settle(&[1, 2, 3], 20).await;
        group.check_events();
    });
}

#[test]
fn whoever_is_about_to_found_a_group_gives_no_vote_before() {
    block_on(async {
        let group = Group::default();
        group.open(1).await;
        let voters: BTreeSet<_> = (1..=3).map(id).collect();
        let named = || AcceptedSenders { named: voters.clone(), ..AcceptedSenders::default() };
        group.node(1).believe(AcceptedSenders { holds_vote: true, ..named() });
        let first = ballot(1, 2, None, false);
        for request in [Request::Vote(first), Request::PreVote(first)] {
            assert_eq!(send(&group.node(1), 2, request), Err(Refusal::Busy));
        }
        // A leader's request is also refused if it has no entries, or does not start with a membership.
        let leads = leader_vote(1, 2);
        let blank = Entry::new(at(1, 0), Payload::Blank);
        for entries in [vec![], vec![blank]] {
            let append = Request::Append { vote: leads, prev: None, entries, commit: None };
            assert_eq!(send(&group.node(1), 2, append), Err(Refusal::Busy));
        }
        // A request that continues from an entry gets a conflict.
        let prev = Some(at(1, 7));
        let append = Request::Append { vote: leads, prev, entries: vec![], commit: None };
        assert_eq!(send(&group.node(1), 2, append), Ok(()));
        // An invalid snapshot does not count as a log either.
        let meta = SnapshotMeta { last_log_id: prev, last_membership: StoredMembership::default() };
        send(&group.node(1), 2, Request::Snapshot(leads, meta, Bytes::from_static(b"rubbish"))).ok();
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert_eq!(group.node(1).state().term, 0);
        group.node(1).found_group(voters.clone()).await.expect("it has given none");
        let later = ballot(9, 2, Some(at(0, 0)), false);
        eventually("it votes", || send(&group.node(1), 2, Request::Vote(later)).is_ok()).await;

        // A node that has voted cannot found a group, which is the reason for the rule.
        group.open(3).await;
        group.node(3).believe(named());
        send(&group.node(3), 2, Request::Vote(first)).expect("nothing holds it back");
        eventually("it has voted", || group.node(3).state().term == 1).await;
        assert_eq!(group.node(3).found_group(voters.clone()).await, Err(ChangeError::AlreadyStarted));
    });
}

#[test]
fn what_is_refused_leaves_no_vote_behind_in_whoever_is_about_to_found_a_group() {
    block_on(async {
        let voters: BTreeSet<_> = (1..=3).map(id).collect();
        let leads = leader_vote(1, 2);
        let append = |entries, commit| Request::Append { vote: leads, prev: None, entries, commit };
        let first = || membership(1, 0, &[1, 2, 3]);
        let nowhere = SnapshotMeta { last_log_id: None, last_membership: StoredMembership::default() };
        let rounds = Bytes::from(postcard::to_vec(&[vec![1_u8]]).expect("memory suffices"));
        let liars = [
            // Logs that no honest leader sends: a second membership before the first is committed, and a commit id that
            // is not in the log.
            append(vec![first(), membership(1, 1, &[1, 2])], None),
            append(vec![first()], Some(at(0, 0))),
            // Snapshots without a last log id, or without the log id of their membership.
            Request::Snapshot(leads, nowhere, rounds.clone()),
            Request::Snapshot(leads, meta_since(at(1, 7), None, members(&[1, 2, 3])), rounds),
        ];
        for request in liars {
            let group = Group::default();
            group.open(1).await;
            let node = group.node(1);
            node.believe(AcceptedSenders {
                named: voters.clone(),
                holds_vote: true,
                ..AcceptedSenders::default()
            });
            if send(&node, 2, request.clone()).is_ok() {
                eventually("it is refused", || !group.refused(1).is_empty()).await;
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
            assert_eq!(node.state().term, 0, "{request:?}");
            node.found_group(voters.clone()).await.expect("it has followed nobody");
        }
    });
}

#[test]
fn a_retired_voter_is_not_heard() {
    block_on(async {
        let group = Group::start(3).await;
        let retired = AcceptedSenders { retired: [id(2).peer].into(), ..AcceptedSenders::default() };
        group.node(1).believe(retired);
        let vote = leader_vote(9, 2);
        let append = heartbeat(vote);
        assert_eq!(send(&group.node(1), 2, append), Err(Refusal::Retired));
        assert_eq!(group.node(1).state().role, Role::Leader);
    });
}

#[test]
fn a_joiner_is_added_by_a_leader_that_its_pointer_names() {
    block_on(async {
        let group = Group::start(3).await;
        group.propose(0..10).await;
        group.open(4).await;
        let joiner = group.node(4);
        joiner.believe(AcceptedSenders { pointed: [id(2)].into(), ..AcceptedSenders::default() });
        let leader = group.node(1);
        assert!(leader.is_leader());
        change(async || leader.add_learner(id(4)).await).await;
        let refusals = || group.refused(4).iter().filter(|refusal| **refusal == Refusal::NotMember).count();
        eventually("the leader is refused again and again", || refusals() >= 3).await;
        assert_eq!(joiner.state().last_log, None, "it was not pointed to the leader, and nobody named it");

        // The driver passes on the voters that the bootstrap server reports.
        let voters: BTreeSet<_> = (1..=3).map(id).collect();
        eventually("it reports all voters", || group.node(2).voters().1 == voters).await;
        joiner.believe(AcceptedSenders {
            pointed: [id(2)].into(),
            named: voters,
            ..AcceptedSenders::default()
        });
        group.settle(&[4], 10).await;
        // From here on, the node's own log lists the voters.
        joiner.believe(AcceptedSenders::default());
        change(async || leader.change_voters((1..=4).map(id).collect(), false).await).await;
        group.propose(10..20).await;
        group.settle(&[1, 2, 3, 4], 20).await;
    });
}

#[test]
fn a_learner_may_stand_but_not_lead() {
    block_on(async {
        let group = Group::start(1).await;
        group.puppet(2);
        change(async || group.node(1).add_learner(id(2)).await).await;
        let node = group.node(1);
        eventually("it reports the learner", || node.state().members.learners.contains(&id(2))).await;
        node.believe(AcceptedSenders::default());
        let term = node.state().term;
        let ballot = ballot(term + 1, 2, None, true);
        assert_eq!(send(&node, 2, Request::PreVote(ballot)), Ok(()));
        assert_eq!(send(&node, 2, Request::Vote(ballot)), Ok(()));
        let vote = leader_vote(term + 1, 2);
        let append = heartbeat(vote);
        assert_eq!(send(&node, 2, append), Err(Refusal::NotMember));
        // A learner's claim of a leadership transfer is ignored.
        let replies = eventually_heard(&group, 2, 2).await;
        let refused = |reply: &Reply| matches!(reply, Reply::Voted { granted: false, .. });
        assert!(replies.iter().filter(|reply| refused(reply)).count() >= 1, "{replies:?}");
        assert!(node.is_leader());
    });
}

#[test]
fn impossible_numbers_are_refused_before_anything_is_believed() {
    block_on(async {
        let (_group, node) = followed_puppet().await;
        let term = node.state().term;
        let vote = |term| leader_vote(term, 1);
        let append = |vote, prev, entries, commit| Request::Append { vote, prev, entries, commit };
        let table = [
            append(vote(term + TERM_AHEAD_MAX + 1), None, vec![], None),
            append(vote(COUNTER_MAX + 1), None, vec![], None),
            append(vote(term), Some(at(term + 1, 3)), vec![], None),
            append(vote(term), None, vec![], Some(at(term + 1, 3))),
            append(vote(term), None, vec![], Some(at(term, COUNTER_MAX + 1))),
            snapshot(vote(term), at(term + 1, 300), members(&[1, 2]), &[]),
            snapshot(vote(term), at(term, COUNTER_MAX + 1), members(&[1, 2]), &[]),
            Request::Vote(ballot(term + TERM_AHEAD_MAX + 1, 1, None, true)),
        ];
        for request in table {
            assert_eq!(send(&node, 1, request.clone()), Err(Refusal::Numbers), "{request:?}");
        }
        // The membership has a higher index than the snapshot's end but a lower term, so comparing log ids misses it.
        let meta = meta_since(at(term, 300), Some(at(term - 1, 400)), members(&[1, 2]));
        assert_eq!(send(&node, 1, Request::Snapshot(vote(term), meta, Bytes::new())), Err(Refusal::Numbers));
        assert_eq!(node.state().term, term);
    });
}

#[test]
fn a_leader_cannot_contradict_committed_entries_or_its_own() {
    block_on(async {
        let (group, node) = followed_puppet().await;
        let term = 5;
        let vote = leader_vote(term, 1);
        let append =
            |prev, entries, commit| Request::Append { vote, prev: Some(prev), entries, commit: Some(commit) };
        let good = (1..=9).map(|index| entry(5, index, vec![1])).collect();
        ask(&group, &node, append(at(5, 0), good, at(5, 6))).await;
        eventually("it is applied", || node.state().applied == Some(6)).await;
        let contradictions = [
            // Conflicts at or below the commit index.
            append(at(4, 3), vec![], at(5, 6)),
            append(at(5, 5), vec![entry(5, 6, vec![2]), entry(5, 7, vec![2])], at(4, 7)),
            // A commit id that is not in the log, which would make the node apply all of it.
            append(at(5, 9), vec![], at(4, 8)),
            append(at(5, 8), vec![entry(5, 9, vec![])], at(3, 9)),
            // Two memberships, neither of which is committed.
            append(at(5, 9), vec![membership(5, 10, &[1, 2]), membership(5, 11, &[1, 2, 3])], at(5, 9)),
            // Snapshots that go back, in term or in membership.
            snapshot(vote, at(4, 6), members(&[1, 2]), &[]),
            snapshot(vote, at(4, 20), members(&[1, 2]), &[]),
        ];
        for request in contradictions {
            let before = node.state();
            let refused = group.refused(2).len();
            let sent = send(&node, 1, request.clone());
            assert_eq!(sent, Ok(()), "what it contradicts is found out at its turn");
            eventually("it is refused", || group.refused(2).len() > refused).await;
            assert_eq!(group.refused(2).last(), Some(&Refusal::Contradiction), "{request:?}");
            let after = node.state();
            assert_eq!((before.last_log, before.committed), (after.last_log, after.committed), "{request:?}");
        }
        // Another leader of the same term.
        let other = leader_vote(term, 3);
        let request = heartbeat(other);
        assert_eq!(send(&node, 3, request), Ok(()));
        eventually("it is refused", || group.refused(2).len() == 8).await;
        // A later leader may replace uncommitted entries.
        let vote = leader_vote(term + 1, 3);
        let entries = vec![entry(6, 8, vec![3])];
        let request = Request::Append { vote, prev: Some(at(5, 7)), entries, commit: Some(at(6, 8)) };
        assert_eq!(send(&node, 3, request), Ok(()));
        eventually("it is taken", || node.state().applied == Some(8)).await;
        assert!(!group.failed(2));
    });
}

#[test]
fn a_snapshot_that_the_machine_refuses_leaves_the_node_as_it_was() {
    block_on(async {
        let (group, node) = followed_puppet().await;
        let vote = leader_vote(5, 1);
        let entries = (1..=5).map(|index| entry(5, index, vec![index as u8])).collect();
        ask(&group, &node, Request::Append { vote, prev: Some(at(5, 0)), entries, commit: Some(at(5, 5)) })
            .await;
        // The snapshot lacks a command that was only just committed, so it must be examined after that is applied.
        let lacking: Vec<_> = (1..=4).map(|byte| vec![byte]).collect();
        assert_eq!(send(&node, 1, snapshot(vote, at(5, 50), members(&[1, 2]), &lacking)), Ok(()));
        eventually("it is refused", || group.refused(2) == [Refusal::Snapshot]).await;
        assert_eq!(group.journal(2).followed, None);
        let rubbish = Request::Snapshot(vote, meta(at(5, 50), members(&[1, 2])), Bytes::from_static(&[9]));
        for count in [2, 3] {
            assert_eq!(send(&node, 1, rubbish.clone()), Ok(()));
            eventually("it is refused", || group.refused(2).len() == count).await;
        }
        let reports =
            group.events(2).into_iter().filter(|event| matches!(event, Event::SnapshotRefused { .. }));
        assert_eq!(reports.count(), 2, "each reason is reported once");
        eventually("only the entries are applied", || node.state().applied == Some(5)).await;

        let whole: Vec<_> = (1..=7).map(|byte| vec![byte]).collect();
        let reply = ask(&group, &node, snapshot(vote, at(5, 50), members(&[1, 2]), &whole)).await;
        assert_eq!(reply, Reply::SnapshotInstalled(vote));
        assert_eq!(group.journal(2).followed, Some(7));
        eventually("the state shows it", || node.state().applied == Some(50)).await;
        // The same snapshot again, or an older one, changes nothing.
        for index in [50, 40] {
            let reply = ask(&group, &node, snapshot(vote, at(5, index), members(&[1, 2]), &lacking)).await;
            assert_eq!(reply, Reply::SnapshotInstalled(vote));
        }
        assert_eq!(group.journal(2).commands, whole);

        // `followed` is stored with the snapshot, and survives a crash.
        group.disk(2).crash();
        group.forget(2);
        group.open(2).await;
        assert_eq!((group.journal(2).commands, group.journal(2).followed), (whole, Some(7)));
    });
}

#[test]
fn what_a_command_makes_the_machine_rely_on_is_on_disk_before_the_next_is_applied() {
    block_on(async {
        let (group, node) = followed_puppet().await;
        let vote = leader_vote(5, 1);
        let entries = vec![entry(5, 1, [FOLLOW, &[9]].concat()), entry(5, 2, vec![1])];
        ask(&group, &node, Request::Append { vote, prev: Some(at(5, 0)), entries, commit: Some(at(5, 2)) })
            .await;
        eventually("it is applied", || node.state().applied == Some(2)).await;
        group.disk(2).crash();
        group.forget(2);
        group.open(2).await;
        assert_eq!(group.journal(2).followed, Some(9), "although no entry was applied again");
    });
}

#[test]
fn a_snapshot_replaces_a_longer_term_that_was_never_committed() {
    block_on(async {
        let (group, node) = followed_puppet().await;
        // The leader of term 7 fails before any of its entries is committed.
        let vote = leader_vote(7, 1);
        let entries = (1..=9).map(|index| entry(7, index, vec![1])).collect();
        ask(&group, &node, Request::Append { vote, prev: Some(at(5, 0)), entries, commit: None }).await;
        // The next leader has a longer log that ends in an earlier term.
        let vote = leader_vote(8, 3);
        let reply = ask_as(&group, &node, 3, snapshot(vote, at(6, 30), members(&[1, 2, 3]), &[])).await;
        assert_eq!(reply, Reply::SnapshotInstalled(vote));
        let is_shown = || (node.state().applied, node.state().last_log) == (Some(30), Some(30));
        eventually("the state shows it", is_shown).await;
        assert!(!group.failed(2));
    });
}

#[test]
fn answers_do_not_make_a_leader_out_of_the_one_who_asked() {
    block_on(async {
        let group = led_by_puppets().await;
        let node = group.node(1);
        let term = node.state().term;
        let me = NodeId(id(1));
        for (reply, expected) in [
            (Reply::HigherVote(Vote::new_committed(term + 1, me)), Refusal::Impersonation),
            (Reply::HigherVote(Vote::new(term + 9, me)), Refusal::Impersonation),
            (Reply::HigherVote(leader_vote(COUNTER_MAX + 1, 2)), Refusal::Numbers),
            (Reply::HigherVote(Vote::new(term + TERM_AHEAD_MAX + 1, NodeId(id(2)))), Refusal::Numbers),
        ] {
            // A reply is ignored if its request has timed out meanwhile.
            let mut ignored = 0;
            let (number, refusal) = loop {
                let number = group.asked(2).await;
                if let Err(refusal) = send_reply(&node, 2, number, reply) {
                    break (number, refusal);
                }
                ignored += 1;
                assert!(ignored < 100, "{reply:?} is never refused");
            };
            assert_eq!(refusal, expected, "{reply:?}");
            assert_eq!(send_reply(&node, 2, number, reply), Ok(()), "nobody waits for a second answer");
        }
        assert_eq!((node.state().term, node.state().role), (term, Role::Leader));
    });
}

/// Sends thousands of almost valid messages from two members that know the log.
#[test]
fn no_message_of_a_member_stops_a_follower() {
    let seen = Mutex::new(BTreeMap::<&str, u32>::new());
    for seed in 1..=6 {
        block_on(async {
            let (group, node) = followed_puppet().await;
            // Keep accepting both senders, whatever memberships they invent.
            node.believe(AcceptedSenders { pointed: [id(1), id(3)].into(), ..AcceptedSenders::default() });
            let mut random = Random(seed);
            let mut ids: BTreeMap<u64, LogId> = [(0, at(5, 0))].into();
            for turn in 0..700 {
                let request = any_request(&mut random, &node, &ids);
                let sender = match &request {
                    Request::Append { vote, .. } | Request::Snapshot(vote, ..) => vote,
                    Request::Vote(ballot) | Request::PreVote(ballot) => &ballot.vote,
                    Request::Transfer { from, .. } => from,
                };
                let from = if random.below(50) == 0 { 4 } else { sender.leader_id.voted_for.0.store.0 };
                let taken = send(&node, from, request.clone());
                // Most requests are sequential, and some are concurrent.
                if random.below(4) > 0 {
                    tokio::time::sleep(Duration::from_micros(500)).await;
                }
                // Track the entries that the node appears to have accepted.
                if let Request::Append { entries, .. } = &request
                    && entries.last().map(|entry| entry.log_id.index) == node.state().last_log
                {
                    ids.extend(entries.iter().map(|entry| (entry.log_id.index, entry.log_id)));
                }
                for event in lock(&group.member(2).events).iter() {
                    if let Event::Applied { index, term, .. } = event {
                        ids.insert(*index, at(*term, *index));
                    }
                }
                ids.retain(|index, _| Some(*index) <= node.state().last_log);
                assert!(
                    !group.failed(2),
                    "seed {seed}, turn {turn}: {request:?}, {taken:?}, {:?}",
                    group.events(2).last()
                );
                drop((group.take_heard(1), group.take_heard(3)));
            }
            // The node still works: it answers the next leader once the earlier requests are done.
            assert_ne!(node.state().role, Role::Stopped);
            let mut conflicts = false;
            for _ in 0..200 {
                let vote = leader_vote(node.state().term + 1, 1);
                let beyond = at(vote.leader_id.term, node.state().last_log.unwrap_or(0) + 9);
                let request = Request::Append { vote, prev: Some(beyond), entries: vec![], commit: None };
                drop(group.take_heard(1));
                if send(&node, 1, request) == Ok(()) {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                let answers = group.take_heard(1);
                conflicts =
                    answers.iter().any(|answer| decode_frame(answer) == Ok(Frame::Reply(7, Reply::Conflict)));
                if conflicts {
                    break;
                }
            }
            assert!(conflicts, "seed {seed}: {:?} {:?}", node.state(), group.refused(2).last());
            assert!(!group.failed(2));
            for event in group.events(2) {
                let kind = match event {
                    Event::Applied { .. } => "applied",
                    Event::Truncated { .. } => "truncated",
                    Event::SnapshotInstalled { .. } => "installed",
                    Event::Refused { refusal, .. } => refusal.name(),
                    _ => continue,
                };
                *lock(&seen).entry(kind).or_insert(0) += 1;
            }
            group.node(2).shutdown().await;
        });
    }
    // The messages must be close enough to valid that many are accepted.
    let seen = seen.into_inner().expect("no test panics with it");
    for (kind, least) in
        [("applied", 50), ("truncated", 10), ("installed", 5), ("contradiction", 100), ("snapshot", 5)]
    {
        assert!(seen.get(kind).is_some_and(|count| *count >= least), "{kind}: {seen:?}");
    }
}

/// The followers send random replies, and occasionally correct ones.
#[test]
fn no_answer_of_a_member_stops_a_leader() {
    for seed in 1..=4 {
        block_on(async {
            let group = led_by_puppets().await;
            let node = group.node(1);
            let mut random = Random(seed + 100);
            let mut led = 0;
            for turn in 0..1500_u64 {
                if node.is_leader() {
                    led += 1;
                    node.propose(turn.to_be_bytes().to_vec());
                }
                for puppet in [2, 3] {
                    for (number, request) in group.take_requests(puppet) {
                        let reply = if random.below(3) > 0 {
                            honest(&request)
                        } else {
                            any_reply(&mut random, &node, &request)
                        };
                        // It does not matter whether the reply is accepted.
                        send_reply(&node, puppet, number, reply).unwrap_or_default();
                    }
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
                assert!(!group.failed(1), "seed {seed}, turn {turn}: {:?}", group.events(1).last());
            }
            assert_ne!(node.state().role, Role::Stopped);
            assert!(led > 100, "it has hardly led: {led}");
            group.node(1).shutdown().await;
        });
    }
}

#[test]
fn a_node_that_is_busy_says_nothing_of_what_it_has() {
    block_on(async {
        let (group, node) = followed_puppet().await;
        let vote = leader_vote(5, 1);
        let append = |prev, entries| Request::Append { vote, prev: Some(prev), entries, commit: None };
        assert_eq!(ask(&group, &node, append(at(5, 999), vec![])).await, Reply::Conflict);
        // Whether the entry is still in progress when the heartbeat arrives depends on scheduling, so retry until it
        // is.
        for last in 0..500 {
            drop(group.take_heard(1));
            let heavy = append(at(5, last), vec![entry(5, last + 1, vec![1; 64 << 10])]);
            assert_eq!(send(&node, 1, heavy), Ok(()));
            assert_eq!(send(&node, 1, append(at(5, 999), vec![])), Ok(()));
            let replies = eventually_heard(&group, 1, 2).await;
            // If the heartbeat were acknowledged, the leader would keep sending entries that the node cannot append.
            assert_eq!(replies.iter().filter(|reply| **reply == Reply::Appended).count(), 1, "{replies:?}");
            if replies.contains(&Reply::AppendedUpTo(None)) {
                return;
            }
            assert!(replies.contains(&Reply::Conflict), "{replies:?}");
        }
        panic!("it was never busy");
    });
}

#[test]
fn pipelined_requests_are_executed_in_order() {
    block_on(async {
        let (group, node) = followed_puppet().await;
        let vote = leader_vote(5, 1);
        drop(group.take_heard(1));
        let append =
            |prev, entries, commit| Request::Append { vote, prev: Some(at(5, prev)), entries, commit };
        for request in [
            append(0, vec![entry(5, 1, vec![1; 64 << 10])], None),
            append(1, vec![entry(5, 2, vec![2])], None),
            append(2, vec![], Some(at(5, 2))),
        ] {
            assert_eq!(send(&node, 1, request), Ok(()));
        }

        assert_eq!(eventually_heard(&group, 1, 3).await, [Reply::Appended; 3]);
        eventually("the commit index has arrived", || node.state().committed == Some(2)).await;
    });
}

#[test]
fn a_leader_sends_ahead_and_survives_a_conflict_that_overtakes_an_acknowledgement() {
    block_on(async {
        let group = led_by_puppets().await;
        let node = group.node(1);
        let mut overtaken = 0;
        for turn in 0..30_000_u64 {
            for command in [turn, !turn] {
                node.propose(command.to_be_bytes().to_vec());
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            let mut requests = [2, 3].map(|puppet| group.take_requests(puppet));
            let ends_at = |request: &Request, id| matches!(request, Request::Append { entries, .. } if entries.last().is_some_and(|it| it.log_id == id));
            let ahead = requests[0].iter().position(|(_, request)| {
                let Request::Append { prev: Some(prev), .. } = request else { return false };
                requests[0].iter().any(|(_, earlier)| ends_at(earlier, *prev))
            });
            if let Some(ahead) = ahead {
                send_reply(&node, 2, requests[0].remove(ahead).0, Reply::Conflict).unwrap();
                tokio::time::sleep(Duration::from_millis(1)).await;
                overtaken += 1;
            }
            for (puppet, requests) in [2, 3].into_iter().zip(requests) {
                for (number, request) in requests {
                    send_reply(&node, puppet, number, honest(&request)).unwrap();
                }
            }
            assert!(!group.failed(1), "{:?}", group.events(1).last());
            if overtaken == 3 {
                return;
            }
        }
        panic!("it always waited for a reply");
    });
}

#[test]
fn only_the_end_of_the_leaders_process_waives_its_lease() {
    block_on(async {
        let (group, node) = followed_puppet_in(Group { heartbeat_ms: 10_000, ..Group::default() }).await;
        let ballot = Ballot { vote: Vote::new(6, NodeId(id(3))), last: Some(at(5, 0)), transfer: false };
        let is_granted = async || {
            drop(group.take_heard(3));
            assert_eq!(send(&node, 3, Request::PreVote(ballot)), Ok(()));
            matches!(eventually_heard(&group, 3, 1).await[..], [Reply::Voted { granted: true, .. }])
        };

        node.parted(id(1));
        node.process_ended(id(3));
        assert!(!is_granted().await);

        node.process_ended(id(1));
        let pre_votes = || group.take_requests(1).iter().any(|(_, it)| matches!(it, Request::PreVote(_)));
        eventually("it starts an election", pre_votes).await;
        assert!(is_granted().await);
    });
}

#[test]
fn a_node_that_is_too_busy_for_a_snapshot_says_so() {
    block_on(async {
        let (group, node) = followed_puppet().await;
        let vote = leader_vote(5, 1);
        let request = snapshot(vote, at(5, 50), members(&[1, 2]), &[vec![1]]);
        drop(group.take_heard(1));

        {
            // The first cannot be installed while the state machine is locked.
            let journal = group.member(2).journal;
            let _locked = lock(&journal);
            assert_eq!(send(&node, 1, request.clone()), Ok(()));
            assert_eq!(send(&node, 1, request), Err(Refusal::Busy));
        }

        assert_eq!(eventually_heard(&group, 1, 2).await, [Reply::Failed, Reply::SnapshotInstalled(vote)]);
    });
}

#[test]
fn a_leader_sends_no_heavy_entries_before_the_peer_has_what_they_go_on_from() {
    block_on(async {
        let group = Group::start(1).await;
        let node = group.node(1);
        // Too few entries for a snapshot, but enough that the leader probes for the end of the peer's log.
        for _ in 0..14 {
            node.propose(vec![1; 4 << 10]);
        }
        eventually("they are applied", || node.state().applied >= Some(14)).await;
        group.puppet(2);
        change(async || node.add_learner(id(2)).await).await;
        let (mut taken, mut guesses) = (None, 0);
        for _ in 0..30_000 {
            if taken == node.state().last_log {
                break;
            }
            for (number, request) in group.take_requests(2) {
                let Request::Append { prev, entries, .. } = request else { continue };
                let has = prev.is_none_or(|prev| Some(prev.index) <= taken);
                guesses += u64::from(!has);
                assert!(
                    has || entries.len() <= 4,
                    "{} entries after {prev:?}, with {taken:?}",
                    entries.len()
                );
                if has {
                    taken = taken.max(entries.last().map(|entry| entry.log_id.index));
                }
                let reply = if has { Reply::Appended } else { Reply::Conflict };
                send_reply(&node, 2, number, reply).expect("it was asked");
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(taken, node.state().last_log, "it has everything");
        assert!(guesses > 0, "the end of its log was looked for");
    });
}

#[test]
fn a_lost_link_is_not_waited_for() {
    block_on(async {
        let group = Group::start(1).await;
        group.propose(0..5).await;
        let node = group.node(1);
        group.puppet(2);
        let begun = Instant::now();
        change(async || node.add_learner(id(2)).await).await;
        let asked = || {
            let heard = group.heard(2);
            let requests = heard.iter().filter(|message| {
                let request = decode_frame(message);
                matches!(request, Ok(Frame::Request(_, Request::Append { entries, .. })) if !entries.is_empty())
            });
            requests.count()
        };
        // The peer never replies, so the timeout doubles from 75 ms. After the fifth request, it exceeds a second.
        eventually("it was asked again and again", || asked() >= 6).await;
        assert!(begun.elapsed() > Duration::from_secs(2), "it is waited for");
        // A busy machine can delay two requests, but only the initial timeout lets them come within a second.
        for _ in 0..10 {
            let (begun, before) = (Instant::now(), asked());
            node.parted(id(2));
            eventually("it is asked twice more", || asked() >= before + 2).await;
            if begun.elapsed() < Duration::from_secs(1) {
                return;
            }
            eventually("the timeout has grown again", || asked() >= before + 6).await;
        }
        panic!("the timeout of the lost link is kept");
    });
}

/// A follower in a group of three voters, whose leader is controlled by the test.
async fn followed_puppet() -> (Group, Node) {
    followed_puppet_in(Group::default()).await
}

async fn followed_puppet_in(group: Group) -> (Group, Node) {
    group.puppet(1);
    group.puppet(3);
    group.open(2).await;
    let node = group.node(2);
    let vote = leader_vote(5, 1);
    let entries = vec![membership(5, 0, &[1, 2, 3])];
    let commit = Some(at(5, 0));
    let reply = ask(&group, &node, Request::Append { vote, prev: None, entries, commit }).await;
    assert_eq!(reply, Reply::Appended);
    eventually("it is applied", || node.state().applied == Some(0)).await;
    node.believe(AcceptedSenders::default());
    (group, node)
}

/// A leader whose two followers are controlled by the test.
async fn led_by_puppets() -> Group {
    let group = Group::start(1).await;
    let node = group.node(1);
    group.puppet(2);
    group.puppet(3);
    let changing = async {
        for number in [2, 3] {
            change(async || node.add_learner(id(number)).await).await;
        }
        change(async || node.change_voters((1..=3).map(id).collect(), false).await).await;
    };
    let answering = async {
        loop {
            for puppet in [2, 3] {
                for (number, request) in group.take_requests(puppet) {
                    send_reply(&node, puppet, number, honest(&request)).expect("it was asked");
                }
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    select(pin!(changing), pin!(answering)).await;
    node.believe(AcceptedSenders::default());
    group
}

fn honest(request: &Request) -> Reply {
    match request {
        Request::Append { .. } => Reply::Appended,
        Request::Vote(ballot) => Reply::Voted { vote: ballot.vote, granted: true, last: None },
        Request::PreVote(ballot) => {
            let before = Vote::new(ballot.vote.leader_id.term - 1, NodeId(id(1)));
            Reply::Voted { vote: before, granted: true, last: None }
        }
        Request::Snapshot(vote, ..) => Reply::SnapshotInstalled(*vote),
        Request::Transfer { .. } => Reply::Transferring,
    }
}

fn any_reply(random: &mut Random, node: &Node, request: &Request) -> Reply {
    let state = node.state();
    let vote = any_vote(random, state.term);
    let near = [state.committed.unwrap_or(0), state.last_log.unwrap_or(0)];
    let place = any_id(random, state.term, &near);
    match random.below(9) {
        0 => Reply::AppendedUpTo(place),
        1 | 2 => Reply::Conflict,
        // Rare enough that the node stays leader most of the time.
        3 if random.below(8) == 0 => Reply::HigherVote(vote),
        4 => Reply::Voted { vote, granted: random.below(2) == 0, last: place },
        5 if random.below(8) == 0 => Reply::SnapshotInstalled(vote),
        6 => match request {
            Request::Append { prev, .. } => Reply::AppendedUpTo(*prev),
            _ => Reply::Appended,
        },
        7 => Reply::LogBehind(place, None),
        _ => Reply::Failed,
    }
}

fn any_request(random: &mut Random, node: &Node, ids: &BTreeMap<u64, LogId>) -> Request {
    let state = node.state();
    let leader = match state.leader {
        Some(leader) if leader != id(2) && random.below(6) > 0 => leader.store.0,
        _ => 1 + 2 * random.below(2),
    };
    let term = match random.below(12) {
        0 => state.term + 1,
        1 => state.term.saturating_sub(1),
        2 => any_number(random, &[state.term]),
        _ => state.term,
    };
    let vote = leader_vote(term, leader);
    let near = [state.committed.unwrap_or(0), state.last_log.unwrap_or(0), state.snapshot.unwrap_or(0)];
    let known = |random: &mut Random, index: u64| match ids.get(&index) {
        Some(known) if random.below(6) > 0 => *known,
        _ => at(any_number(random, &[term]).min(term), index),
    };
    match random.below(20) {
        0..=11 => {
            let place = any_number(random, &near).min(COUNTER_MAX);
            let prev = (random.below(12) > 0).then(|| known(random, place));
            let first = prev.map_or(0, |prev| prev.index + 1);
            let mut entries = Vec::new();
            let mut last = prev.map_or(0, |prev| prev.committed_leader_id().term);
            for index in first..first + random.below(5) {
                let of = match ids.get(&index) {
                    Some(known) if random.below(3) > 0 => known.committed_leader_id().term,
                    _ => term,
                };
                last = last.max(of);
                let made = if random.below(5) == 0 {
                    let voters: BTreeSet<u64> = (0..=random.below(3)).map(|_| 1 + random.below(4)).collect();
                    membership(last, index, &voters.into_iter().collect::<Vec<_>>())
                } else {
                    entry(last, index, vec![random.below(5) as u8])
                };
                entries.push(made);
            }
            let commit = match random.below(4) {
                0 => None,
                1 => entries.last().map(|entry| entry.log_id).or(prev),
                2 => {
                    let place = any_number(random, &near);
                    Some(known(random, place))
                }
                _ => any_id(random, term, &near),
            };
            Request::Append { vote, prev, entries, commit }
        }
        12..=15 => {
            let place = any_number(random, &near);
            let last = known(random, place);
            let since = match random.below(3) {
                0 => last,
                1 => at(5, 0),
                _ => any_id(random, term, &near).unwrap_or(last),
            };
            let voters: Vec<u64> = (1..=1 + random.below(3)).collect();
            let meta = meta_since(last, Some(since), members(&voters));
            let commands: Vec<Vec<u8>> = (0..random.below(7)).map(|byte| vec![byte as u8]).collect();
            Request::Snapshot(vote, meta, postcard::to_vec(&commands).expect("memory suffices").into())
        }
        16 | 17 => {
            let ballot =
                ballot(term + random.below(2), leader, any_id(random, term, &near), random.below(2) == 0);
            if random.below(2) == 0 { Request::Vote(ballot) } else { Request::PreVote(ballot) }
        }
        18 => Request::Transfer { from: vote, to: id(2), last: any_id(random, term, &near) },
        _ => Request::Append { vote, prev: None, entries: vec![], commit: any_id(random, term, &near) },
    }
}

fn any_id(random: &mut Random, term: u64, near: &[u64]) -> Option<LogId> {
    let of = if random.below(2) == 0 { term } else { any_number(random, &[term]) };
    (random.below(8) > 0).then(|| at(of.min(1 << 61), any_number(random, near)))
}

fn any_vote(random: &mut Random, term: u64) -> Vote {
    let node = NodeId(id(1 + random.below(4)));
    let term = if random.below(3) == 0 { any_number(random, &[term]) } else { term };
    if random.below(2) == 0 { Vote::new(term, node) } else { Vote::new_committed(term, node) }
}

/// A number close to one of `near`, or occasionally an extreme value.
fn any_number(random: &mut Random, near: &[u64]) -> u64 {
    let at = near[usize::try_from(random.below(near.len() as u64)).expect("it is short")];
    match random.below(24) {
        0 => (1 << 62) - 1 - random.below(2),
        // Never `COUNTER_MAX` itself, because no valid entry could follow a snapshot that ends there.
        1 => COUNTER_MAX + 1 + random.below(2),
        2 => 0,
        3 => at + TERM_AHEAD_MAX + random.below(2),
        4..=8 => at.saturating_sub(random.below(4)),
        _ => (at + random.below(3)).min((1 << 62) - 1),
    }
}

/// Sends a request as the first node and waits for the reply.
async fn ask(group: &Group, node: &Node, request: Request) -> Reply {
    ask_as(group, node, 1, request).await
}

async fn ask_as(group: &Group, node: &Node, from: u64, request: Request) -> Reply {
    drop(group.take_heard(from));
    assert_eq!(send(node, from, request), Ok(()));
    eventually_heard(group, from, 1).await[0]
}

/// Waits for `count` replies to a node that the test controls, and returns them.
async fn eventually_heard(group: &Group, puppet: u64, count: usize) -> Vec<Reply> {
    let replies = || {
        let heard = group.heard(puppet);
        let replies = heard.iter().filter_map(|message| match decode_frame(message) {
            Ok(Frame::Reply(_, reply)) => Some(reply),
            _ => None,
        });
        replies.collect::<Vec<_>>()
    };
    eventually("it answers", || replies().len() >= count).await;
    replies()
}

impl Group {
    /// Puts this node under the test's control.
    fn puppet(&self, number: u64) {
        lock(&self.members).entry(id(number)).or_default().is_puppet = true;
    }

    /// The messages sent to a node that the test controls.
    fn heard(&self, number: u64) -> Vec<Bytes> {
        lock(&lock(&self.members)[&id(number)].heard).clone()
    }

    /// Like [`Self::heard`], but also clears the messages.
    fn take_heard(&self, number: u64) -> Vec<Bytes> {
        std::mem::take(&mut *lock(&lock(&self.members)[&id(number)].heard))
    }

    /// Like [`Self::take_heard`], but returns only the requests, with their numbers.
    fn take_requests(&self, puppet: u64) -> Vec<(u64, Request)> {
        let request = |message: Bytes| match decode_frame(&message) {
            Ok(Frame::Request(number, request)) => Some((number, request)),
            _ => None,
        };
        self.take_heard(puppet).into_iter().filter_map(request).collect()
    }

    /// Waits for a request to a node that the test controls, and returns its number.
    async fn asked(&self, puppet: u64) -> u64 {
        for _ in 0..15_000 {
            let mut requests = self.take_requests(puppet).into_iter();
            if let Some((number, _)) = requests.rfind(|(_, it)| matches!(it, Request::Append { .. })) {
                return number;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        panic!("nothing was asked");
    }

    fn refused(&self, number: u64) -> Vec<Refusal> {
        let at_the_door = lock(&self.member(number).refused).clone();
        let later = self.events(number).into_iter().filter_map(|event| match event {
            Event::Refused { refusal, .. } => Some(refusal),
            _ => None,
        });
        at_the_door.into_iter().chain(later).collect()
    }

    fn failed(&self, number: u64) -> bool {
        let member = self.member(number);
        let failed = lock(&member.events).iter().any(|event| matches!(event, Event::Failed { .. }));
        failed || self.node(number).state().failure.is_some()
    }
}

/// A deterministic pseudorandom generator (Marsaglia's xorshift).
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) % bound
    }
}

fn at(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

fn leader_vote(term: u64, leader: u64) -> Vote {
    Vote::new_committed(term, NodeId(id(leader)))
}

fn ballot(term: u64, candidate: u64, last: Option<LogId>, transfer: bool) -> Ballot {
    Ballot { vote: Vote::new(term, NodeId(id(candidate))), last, transfer }
}

fn entry(term: u64, index: u64, command: Vec<u8>) -> Entry {
    Entry::new(at(term, index), Payload::Normal(Command(command.into())))
}

fn membership(term: u64, index: u64, voters: &[u64]) -> Entry {
    super::membership(term, index, &[voters])
}

fn members(voters: &[u64]) -> Membership {
    super::members(&[voters])
}

/// Snapshot metadata. The membership is dated to the first entry if it is the initial one, and otherwise to `last`.
fn meta(last: LogId, members: Membership) -> SnapshotMeta {
    let since = if members == self::members(&[1, 2, 3]) { at(5, 0) } else { last };
    meta_since(last, Some(since), members)
}

fn meta_since(last: LogId, since: Option<LogId>, members: Membership) -> SnapshotMeta {
    SnapshotMeta { last_log_id: Some(last), last_membership: StoredMembership::new(since, members) }
}

fn snapshot(vote: Vote, last: LogId, members: Membership, commands: &[Vec<u8>]) -> Request {
    let bytes = postcard::to_vec(commands).expect("memory suffices");
    Request::Snapshot(vote, meta(last, members), bytes.into())
}
