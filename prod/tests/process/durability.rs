//! A server makes its state durable before it sends a message that relies on it, and rounds ignore the wall clock.
//!
//! Three servers run on disks whose syncs are slow and recorded. For every outgoing message, the test inspects the disk
//! as a power failure would leave it at that moment. What the message claims must be there.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use zipnet_core::committee::Transition;
use zipnet_core::machine::Report;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::wire;
use zipnet_core::wire::message::{Command, Message};
use zipnet_facts::ExitCode;
use zipnet_link::connection::transport::Channel;
use zipnet_link::event::Event;
use zipnet_node::consensus::codec::{self, Frame, Reply, Request};
use zipnet_node::consensus::types::{Payload, Vote};

use crate::support::PATIENCE;
use crate::support::attacker::identity;
use crate::support::disk::{Kept, Syncs, TestDisk, lock};
use crate::support::world::{Task, Watch, variables};

/// The kinds of claim that are checked against the disks.
const CLAIMS: [&str; 5] = ["vote", "append", "commit", "partial", "record"];

/// The checker's state for all servers.
#[derive(Default)]
struct Court {
    disks: BTreeMap<PeerId, TestDisk>,
    /// The last offered entry or the requested vote, by sender, recipient and request number.
    offered: BTreeMap<(PeerId, PeerId, u64), u64>,
    asked: BTreeMap<(PeerId, PeerId, u64), Vote>,
    /// The log index of each round's aggregate.
    aggregates: BTreeMap<u64, u64>,
    /// By server and round: the entry that made the record.
    records: BTreeMap<(PeerId, u64), u64>,
    /// How many claims of each kind were checked.
    seen: BTreeMap<&'static str, u64>,
    /// Claims that the disks contradict.
    broken: Vec<String>,
}

impl Court {
    fn kept(&self, server: PeerId) -> Kept {
        self.disks.get(&server).map(TestDisk::kept).unwrap_or_default()
    }

    fn judge(&mut self, what: &'static str, holds: bool, detail: impl FnOnce() -> String) {
        *self.seen.entry(what).or_default() += 1;
        if !holds {
            self.broken.push(format!("{what}: {}", detail()));
        }
    }

    /// A server has voted, and may never vote otherwise in this term or an earlier one.
    fn voted(&mut self, server: PeerId, vote: Vote) {
        let kept = self.kept(server).vote;
        let same = |kept: Vote| {
            kept.leader_id.term > vote.leader_id.term
                || kept.leader_id.term == vote.leader_id.term
                    && kept.leader_id.voted_for == vote.leader_id.voted_for
        };
        self.judge("vote", kept.is_some_and(same), || {
            format!("{vote} left {}, {kept:?} is kept", server.short())
        });
    }

    fn appended(&mut self, server: PeerId, last: u64) {
        let kept = self.kept(server).last;
        self.judge("append", kept >= Some(last), || {
            format!("{last} left {}, {kept:?} is kept", server.short())
        });
    }

    /// Checks that a majority has a committed entry on disk.
    fn committed(&mut self, what: &'static str, index: u64) {
        // While the committee is forming, its majority is smaller.
        if self.disks.len() < 3 || !self.aggregates.values().any(|first| *first <= index) {
            return;
        }
        let kept: Vec<_> = self.disks.values().map(|disk| disk.kept().last).collect();
        let holders = kept.iter().filter(|last| **last >= Some(index)).count();
        self.judge(what, holders >= 2, || format!("{index} is said to be committed, kept are {kept:?}"));
    }

    /// Checks an outgoing message.
    fn leaves(&mut self, from: PeerId, to: PeerId, channel: Channel, message: &Bytes) {
        match channel {
            Channel::Consensus | Channel::Bulk => match codec::decode_frame(message) {
                Ok(Frame::Request(number, request)) => self.asks(from, to, number, request),
                Ok(Frame::Reply(number, reply)) => self.answers(from, to, number, reply),
                Err(error) => self.broken.push(format!("an honest server sent rubbish: {error}")),
            },
            Channel::Protocol => {
                if let Ok(Message::Propose(command)) = wire::decode(message) {
                    self.proposes(from, &command);
                }
            }
            Channel::Control | Channel::Datagram => {}
        }
    }

    fn asks(&mut self, from: PeerId, to: PeerId, number: u64, request: Request) {
        match request {
            Request::Append { vote, entries, commit, .. } => {
                // A leader has voted for itself.
                self.voted(from, vote);
                if let Some(commit) = commit {
                    self.committed("commit", commit.index);
                }
                for entry in &entries {
                    if let Payload::Normal(command) = &entry.payload
                        && let Ok(command) = wire::decode_command(&command.0)
                    {
                        self.proposes(from, &command);
                    }
                }
                if let Some(last) = entries.last() {
                    self.offered.insert((from, to, number), last.log_id.index);
                }
            }
            Request::Vote(ballot) => {
                self.voted(from, ballot.vote);
                self.asked.insert((from, to, number), ballot.vote);
            }
            Request::PreVote(_) | Request::Snapshot(..) | Request::Transfer { .. } => {}
        }
    }

    fn answers(&mut self, from: PeerId, to: PeerId, number: u64, reply: Reply) {
        let (offered, asked) =
            (self.offered.remove(&(to, from, number)), self.asked.remove(&(to, from, number)));
        match reply {
            Reply::Appended => {
                if let Some(last) = offered {
                    self.appended(from, last);
                }
            }
            Reply::AppendedUpTo(Some(last)) => self.appended(from, last.index),
            Reply::Voted { granted: true, .. } => {
                if let Some(vote) = asked {
                    self.voted(from, vote);
                }
            }
            _ => {}
        }
    }

    /// A partial irreversibly opens a round, so the aggregate must be committed first. A server must also not sign a
    /// record that it could compute differently after a power failure.
    fn proposes(&mut self, from: PeerId, command: &Command) {
        match command {
            Command::SubmitPartial(partial) => {
                if let Some(index) = self.aggregates.get(&partial.round.0).copied() {
                    self.committed("partial", index);
                }
            }
            // The leader also forwards the signatures of other servers.
            Command::SignRecord(signed) if signed.server == from => {
                if let Some(made) = self.records.get(&(from, signed.round.0)).copied() {
                    let kept = self.kept(from).committed;
                    self.judge("record", kept >= Some(made), || {
                        format!("{} signed what entry {made} made, {kept:?} is kept", from.short())
                    });
                }
            }
            _ => {}
        }
    }
}

fn nothing() -> Watch {
    Arc::new(|_, _, _| None)
}

/// The event in the middle of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Middle {
    /// The leader stops gracefully, and another one is elected.
    Election,
    /// Wall clocks jump ahead, and some jump back.
    Jumps,
}

/// Runs a committee in this process for some rounds before and after an event, and returns the checker's state.
async fn rounds(syncs: Syncs, count: u64, middle: Middle) -> Court {
    let scratch = tempfile::tempdir().expect("the machine has a temporary folder");
    let court = Arc::new(Mutex::new(Court::default()));
    let finalized = Arc::new(Mutex::new(BTreeMap::<usize, u64>::new()));
    let over = Arc::new(AtomicBool::new(false));
    let mut tasks = Vec::new();
    let roles = [Role::Server, Role::Server, Role::Server, Role::Aggregator, Role::Client, Role::Client];
    let mut bootstrap: Option<String> = None;
    for (number, role) in roles.into_iter().enumerate() {
        let name = format!("node-{number}");
        let folder = scratch.path().join(&name);
        let variables = variables(role, &name, &folder, bootstrap.as_deref());
        let task = if role == Role::Server {
            let disk = TestDisk::new(&folder, syncs);
            let me = identity(&name).peer();
            lock(&court).disks.insert(me, disk.clone());
            let (watched, ended) = (Arc::clone(&court), Arc::clone(&over));
            let watch: Watch = Arc::new(move |to, channel, message| {
                if !ended.load(Ordering::Relaxed) {
                    lock(&watched).leaves(me, to, channel, message);
                }
                None
            });
            let (noted, counted) = (Arc::clone(&court), Arc::clone(&finalized));
            let sink = Arc::new(move |event: Event| match event {
                Event::Core(Report::Applied(Transition::AggregateApplied { index, round, .. })) => {
                    lock(&noted).aggregates.insert(round.0, index);
                }
                Event::Core(Report::Applied(Transition::RoundFinalized {
                    rostered: true,
                    index,
                    record,
                    ..
                })) => {
                    lock(&noted).records.insert((me, record.round.0), index);
                    *lock(&counted).entry(number).or_default() += 1;
                }
                _ => {}
            });
            Task::start(role, &variables, disk, watch, sink)
        } else {
            let disk = TestDisk::new(&folder, Syncs::Prompt);
            Task::start(role, &variables, disk, nothing(), Arc::new(|_| {}))
        };
        bootstrap.get_or_insert_with(|| task.peer.clone());
        tasks.push(task);
    }
    let wait = async |servers: &[usize], more: u64| {
        let finalized = |number: &usize| lock(&finalized).get(number).copied().unwrap_or(0);
        let wanted: Vec<_> = servers.iter().map(|number| finalized(number) + more).collect();
        let end = Instant::now() + PATIENCE;
        while servers.iter().zip(&wanted).any(|(number, wanted)| finalized(number) < *wanted) {
            let now: Vec<_> = servers.iter().map(finalized).collect();
            assert!(Instant::now() < end, "after {PATIENCE:?}: {now:?} of {wanted:?} rounds");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    wait(&[0, 1, 2], count).await;
    match middle {
        Middle::Election => {
            // A stalled leader may have caused an election since the last round.
            let end = Instant::now() + PATIENCE;
            let leader = loop {
                if let Some(leader) = tasks[0].handle.view().await.expect("the server runs").leader() {
                    break leader;
                }
                assert!(Instant::now() < end, "after {PATIENCE:?}: there is no leader");
                tokio::time::sleep(Duration::from_millis(20)).await;
            };
            let number = tasks.iter().position(|task| task.peer.starts_with(&leader.to_string()));
            let number = number.expect("it is one of the servers");
            let others: Vec<_> = (0..3).filter(|other| *other != number).collect();
            assert_eq!(tasks.remove(number).stop().await.code, ExitCode::Stopped);
            wait(&others, count).await;
        }
        Middle::Jumps => {
            for (number, task) in tasks.iter().enumerate() {
                let hours = 1 + u64::from(number % 2 == 0);
                task.ahead.store(hours * 3_600, Ordering::Relaxed);
            }
            // Longer than the gossip cycle, so that announcements carry these times.
            tokio::time::sleep(Duration::from_millis(2_500)).await;
            for task in &tasks[1..] {
                task.ahead.store(0, Ordering::Relaxed);
            }
            wait(&[0, 1, 2], count).await;
        }
    }
    over.store(true, Ordering::Relaxed);
    for task in tasks.into_iter().rev() {
        assert_eq!(task.stop().await.code, ExitCode::Stopped);
    }
    drop(scratch);
    std::mem::take(&mut *lock(&court))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn nothing_leaves_a_server_before_it_is_on_disk() {
    let court = rounds(Syncs::Wait, 5, Middle::Election).await;
    for what in CLAIMS {
        assert!(court.seen.get(what).is_some_and(|count| *count >= 5), "too few to tell: {:?}", court.seen);
    }
    assert!(court.broken.is_empty(), "{} of {:?}: {:#?}", court.broken.len(), court.seen, court.broken);
}

/// Shows that the test above can fail.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn disks_that_lie_are_found_out() {
    let court = rounds(Syncs::Lie, 3, Middle::Election).await;
    for what in CLAIMS {
        let found = court.broken.iter().filter(|broken| broken.starts_with(what)).count();
        assert!(found > 0, "no {what} was found out: {:?}", court.seen);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_clock_that_jumps_changes_nothing() {
    let court = rounds(Syncs::Wait, 3, Middle::Jumps).await;
    assert!(court.broken.is_empty(), "{:#?}", court.broken);
}
