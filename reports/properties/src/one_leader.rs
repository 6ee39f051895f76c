//! The `one-leader` property: one leader per term, one vote per server and term, one command and one set of voters
//! per index.
//!
//! These are Raft's safety guarantees. A violation reveals a split brain, a forgotten vote or diverging logs.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::{Digest, LogId, PeerId, RaftId, StoreId};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::digests::{Fingerprint, fingerprint};
use crate::observation::{Fault, Seen, Subject};
use crate::property::Property;
use crate::recent::Recent;

/// Checks leaders, votes and applied entries. Terms and indexes belong to a log, whose id a server learns from the log
/// itself, so its earlier reports are checked as soon as that id is known.
#[derive(Debug, Default)]
pub struct OneLeader {
    leaders: LiteMap<(LogId, u64), RaftId>,
    /// By log and index: the term and digest of the command.
    commands: Recent<Fingerprint, (u64, Digest)>,
    votes: BTreeMap<(PeerId, StoreId, u64), RaftId>,
    /// The entries that have changed the members of a log.
    changes: BTreeSet<(LogId, u64)>,
    /// The processes of which every line has been seen.
    processes: LiteMap<PeerId, Process>,
    servers: LiteMap<PeerId, Server>,
    /// The state of a server's earlier processes, by store. A server may return to a log that it had set aside.
    earlier: LiteMap<(PeerId, StoreId), Server>,
    /// Whether any node has reported a leader.
    told: bool,
    cases: u64,
}

/// What is known of one server.
#[derive(Debug, Default)]
struct Server {
    /// `None` until it has opened its disk.
    store: Option<StoreId>,
    log: Option<LogId>,
    waiting: Vec<Claim>,
    /// Whether the process is replaying stored entries and has not yet reported which store it opened.
    replays: bool,
}

/// What a process has said about its members.
#[derive(Debug, Default)]
struct Process {
    /// The entry that they are from.
    change: Option<u64>,
    /// The last entry of a snapshot that it has installed, until it applies the next one.
    installed: Option<u64>,
}

/// What a server says about its log.
#[derive(Clone, Copy, Debug)]
enum Claim {
    Leads { term: u64, leader: RaftId },
    Applied { index: u64, term: u64, digest: Digest },
    Changed { index: u64 },
    HasMembers { at: u64, change: Option<u64> },
}

impl OneLeader {
    fn judge(&mut self, log: LogId, claim: Claim, name: &str) -> Result<(), String> {
        self.cases += 1;
        match claim {
            Claim::Leads { term, leader } => {
                let first = self.leaders.entry((log, term)).or_insert(leader);
                if *first != leader {
                    return Err(format!("{name} saw {leader} lead term {term}, which {first} leads"));
                }
            }
            Claim::Applied { index, term, digest } => {
                let first = self
                    .commands
                    .entry(fingerprint(&[&log.0, &index.to_le_bytes()]))
                    .or_insert((term, digest));
                if *first != (term, digest) {
                    return Err(format!(
                        "{name} applied a different command at index {index}: term {term} {}, elsewhere term {} {}",
                        digest.short(),
                        first.0,
                        first.1.short()
                    ));
                }
            }
            Claim::Changed { index } => _ = self.changes.insert((log, index)),
            Claim::HasMembers { at, change } => {
                let newest = self.changes.range((log, 0)..=(log, at)).next_back();
                if let Some((_, missed)) = newest.filter(|(_, index)| change < Some(*index)) {
                    return Err(format!("{name} is at index {at}, without the members of index {missed}"));
                }
            }
        }
        Ok(())
    }

    /// A snapshot replaces entries, and must leave a server with the members that they have set.
    fn follow_members(&mut self, subject: &Subject, fact: &Fact) -> Result<(), String> {
        match fact {
            Fact::Spawning { .. } => _ = self.processes.insert(subject.peer, Process::default()),
            Fact::LinesLost { .. } | Fact::LogYielded { .. } => _ = self.processes.remove(&subject.peer),
            _ => {}
        }
        let Some(process) = self.processes.get_mut(&subject.peer) else { return Ok(()) };

        match *fact {
            Fact::SnapshotInstalled { index } => process.installed = Some(index),
            Fact::MembersChanged { index, .. } => {
                process.change = Some(index);
                return self.claim(subject, Claim::Changed { index });
            }
            Fact::EntryApplied { .. } if let Some(at) = process.installed.take() => {
                let change = process.change;
                return self.claim(subject, Claim::HasMembers { at, change });
            }
            _ => {}
        }
        Ok(())
    }

    fn claim(&mut self, subject: &Subject, claim: Claim) -> Result<(), String> {
        let server = self.servers.entry(subject.peer).or_default();
        match server.log {
            Some(log) => self.judge(log, claim, &subject.name),
            None => {
                server.waiting.push(claim);
                Ok(())
            }
        }
    }

    /// Saves a server's state under its store. If the server is still replaying, returns its pending claims instead.
    fn put_aside(&mut self, peer: PeerId) -> Vec<Claim> {
        let server = self.servers.remove(&peer).unwrap_or_default();
        let Some(store) = server.store else {
            return if server.replays { server.waiting } else { Vec::new() };
        };
        self.earlier.insert((peer, store), server);
        Vec::new()
    }

    fn named(&mut self, subject: &Subject, log: LogId) -> Result<(), String> {
        let server = self.servers.entry(subject.peer).or_default();
        server.log = Some(log);
        let waiting = std::mem::take(&mut server.waiting);
        waiting.into_iter().try_for_each(|claim| self.judge(log, claim, &subject.name))
    }

    fn voted(&mut self, subject: &Subject, term: u64, candidate: RaftId) -> Result<(), String> {
        // A vote belongs to a store, so it cannot be checked while the store is unknown.
        let Some(store) = self.servers.entry(subject.peer).or_default().store else { return Ok(()) };
        let first = self.votes.entry((subject.peer, store, term)).or_insert(candidate);
        if *first == candidate {
            return Ok(());
        }
        Err(format!("{} voted for {candidate} in term {term}, after {first}", subject.name))
    }
}

impl Property for OneLeader {
    fn name(&self) -> &'static str {
        "one-leader"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        if let Seen::Fault(Fault::DiskLost) = seen {
            self.servers.remove(&subject.peer);
            self.earlier.retain(|(peer, _), _| *peer != subject.peer);
            self.votes.retain(|(peer, ..), _| *peer != subject.peer);
        }
        seen.fact().map_or(Ok(()), |fact| self.follow_members(subject, fact))?;
        match seen.fact() {
            Some(Fact::Spawning { .. }) => {
                self.put_aside(subject.peer);
                self.servers.insert(subject.peer, Server { replays: true, ..Server::default() });
                Ok(())
            }
            Some(Fact::Opened { store, .. }) => {
                let replayed = self.put_aside(subject.peer);
                let known = self.earlier.remove(&(subject.peer, *store));
                self.servers.insert(
                    subject.peer,
                    known.unwrap_or(Server { store: Some(*store), ..Server::default() }),
                );
                replayed.into_iter().try_for_each(|claim| self.claim(subject, claim))
            }
            Some(Fact::Leader { leader: Some(peer), store: Some(store), term, .. }) => {
                self.told = true;
                let leader = RaftId { peer: *peer, store: *store };
                self.claim(subject, Claim::Leads { term: *term, leader })
            }
            Some(Fact::EntryApplied { index, term, digest }) => {
                self.claim(subject, Claim::Applied { index: *index, term: *term, digest: *digest })
            }
            Some(Fact::VoteSynced { term, candidate, store }) => {
                self.voted(subject, *term, RaftId { peer: *candidate, store: *store })
            }
            Some(Fact::LogStarted { log } | Fact::RoundOpened { log, .. }) => self.named(subject, *log),
            // Its earlier claims concern its own log. Its next log becomes known with its next store.
            Some(Fact::LogYielded { own, .. }) => {
                let has_id = *own != LogId::default();
                let judged = if has_id { self.named(subject, *own) } else { Ok(()) };
                self.servers.remove(&subject.peer);
                judged
            }
            // Its log and its store may have changed during the gap.
            Some(Fact::LinesLost { .. }) => {
                self.servers.remove(&subject.peer);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn forget(&mut self) {
        self.commands.forget();
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (!self.told).then_some("no node reported a leader")
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{Judge, again, lines_lost, log_started, peer};
    use super::*;

    fn id(name: &str) -> RaftId {
        RaftId { peer: peer(name), store: StoreId(1) }
    }

    fn leads(term: u64, name: &str) -> Fact {
        let RaftId { peer, store } = id(name);
        Fact::Leader { leader: Some(peer), store: Some(store), term, local: false }
    }

    fn applied(index: u64, content: u8) -> Fact {
        Fact::EntryApplied { index, term: 1, digest: Digest([content; 32]) }
    }

    fn voted(term: u64, name: &str) -> Fact {
        let RaftId { peer, store } = id(name);
        Fact::VoteSynced { term, candidate: peer, store }
    }

    fn opened(store: u64) -> Fact {
        Fact::Opened { store: StoreId(store), last_log: None, term: 0 }
    }

    #[test]
    fn one_of_each_holds() {
        let mut judge = Judge::new(OneLeader::default());
        for name in ["server-1", "server-2"] {
            judge.fact(name, opened(1)).expect("a disk");
            judge.fact(name, leads(1, "server-1")).expect("one leader");
            judge.fact(name, applied(1, 1)).expect("one command");
            judge.fact(name, voted(1, "server-1")).expect("one vote");
            judge.fact(name, log_started(1)).expect("one log");
            judge.fact(name, leads(2, "server-2")).expect("the next leader");
        }
    }

    #[test]
    fn two_leaders_of_a_term_are_a_violation() {
        let mut judge = Judge::new(OneLeader::default());
        judge.fact("server-1", log_started(1)).expect("a log");
        judge.fact("server-2", log_started(1)).expect("the same log");
        judge.fact("server-1", leads(1, "server-1")).expect("one leader");
        judge.fact("server-2", leads(1, "server-2")).expect_err("another leader");
    }

    #[test]
    fn two_logs_may_have_a_leader_each() {
        let mut judge = Judge::new(OneLeader::default());
        judge.fact("server-1", log_started(1)).expect("a log");
        judge.fact("server-2", log_started(2)).expect("another log");
        judge.fact("server-1", leads(1, "server-1")).expect("its leader");
        judge.fact("server-2", leads(1, "server-2")).expect("its own leader");
    }

    #[test]
    fn two_commands_at_an_index_are_a_violation_even_if_the_log_is_named_later() {
        let mut judge = Judge::new(OneLeader::default());
        judge.fact("server-1", applied(1, 1)).expect("a command");
        judge.fact("server-2", applied(1, 2)).expect("its log is unknown");
        judge.fact("server-1", log_started(1)).expect("a log");
        judge.fact("server-2", log_started(1)).expect_err("another command of the same log");
    }

    #[test]
    fn a_snapshot_brings_the_members_of_its_entries() {
        let changed = |index| Fact::MembersChanged {
            index,
            voters: Vec::new(),
            stores: Vec::new(),
            learners: Vec::new(),
            joint: false,
        };
        for (reported, snapshot, holds) in [(5, 9, true), (2, 4, true), (2, 9, false)] {
            let mut judge = Judge::new(OneLeader::default());
            for name in ["server-1", "server-2"] {
                let role = zipnet_core::types::id::Role::Server;
                for fact in [Fact::Spawning { role, peer: peer(name) }, opened(1), log_started(1)] {
                    judge.fact(name, fact).unwrap();
                }
            }
            judge.fact("server-1", changed(5)).unwrap();
            judge.fact("server-2", Fact::SnapshotInstalled { index: snapshot }).unwrap();
            judge.fact("server-2", changed(reported)).unwrap();
            assert_eq!(judge.fact("server-2", applied(snapshot + 1, 1)).is_ok(), holds);
        }
    }

    #[test]
    fn two_votes_in_a_term_are_a_violation() {
        let mut judge = Judge::new(OneLeader::default());
        judge.fact("server-1", opened(1)).expect("a disk");
        judge.fact("server-1", voted(1, "server-1")).expect("a vote");
        judge.fact("server-1", voted(1, "server-2")).expect_err("another vote");
    }

    #[test]
    fn votes_of_two_disks_are_not_two_votes() {
        let mut judge = Judge::new(OneLeader::default());
        judge.fact("server-1", voted(1, "server-1")).expect("of a disk that is not known");
        judge.fact("server-1", voted(1, "server-2")).expect("nor is this one's");
        judge.fact("server-1", opened(1)).expect("a disk");
        judge.fact("server-1", voted(1, "server-1")).expect("its first vote");
        judge.see("server-1", Seen::Fault(Fault::DiskLost)).expect("a lost disk");
        judge.fact("server-1", opened(2)).expect("another disk");
        judge.fact("server-1", voted(1, "server-2")).expect("its first vote as well");
    }

    #[test]
    fn a_log_that_is_read_again_has_a_name_as_well() {
        let mut judge = Judge::new(OneLeader::default());
        for (name, leader) in [("server-1", "server-1"), ("server-2", "server-2")] {
            judge.fact(name, leads(1, leader)).expect("of a log without a name");
        }
        judge.fact("server-1", log_started(1)).expect("a log");
        judge.fact("server-2", again(log_started(1))).expect_err("another leader of the same log");
    }

    #[test]
    fn what_is_replayed_belongs_to_the_log_that_a_server_takes_back() {
        let applied = |digest| Fact::EntryApplied { index: 0, term: 0, digest: Digest([digest; 32]) };
        let spawning =
            || Fact::Spawning { role: zipnet_core::types::id::Role::Server, peer: peer("server-1") };
        for (replayed, holds) in [(1, true), (2, false)] {
            let mut judge = Judge::new(OneLeader::default());
            for store in [1, 2] {
                for fact in [spawning(), opened(store.into()), applied(store), log_started(store)] {
                    judge.fact("server-1", fact).expect("each disk has its own log");
                }
            }
            judge.fact("server-1", spawning()).expect("a third process");
            judge.fact("server-1", applied(replayed)).expect("its disk is not known yet");
            assert_eq!(judge.fact("server-1", opened(1)).is_ok(), holds);
        }
    }

    #[test]
    fn whoever_led_a_log_that_it_gives_up_did_not_lead_the_other_one() {
        let yielded = || Fact::LogYielded { own: LogId([2; 32]), other: LogId([1; 32]), store: StoreId(9) };
        let mut judge = Judge::new(OneLeader::default());
        for name in ["server-1", "server-2"] {
            judge.fact(name, opened(1)).expect("a disk");
            judge.fact(name, leads(1, name)).expect("each leads its own log");
        }
        judge.fact("server-1", log_started(1)).expect("one log");
        judge.fact("server-2", yielded()).expect("another one");
        judge.fact("server-2", leads(1, "server-2")).expect("consensus ends a moment later");
        judge.fact("server-2", opened(9)).expect("its new disk");
        judge.fact("server-2", log_started(1)).expect("the other log");
        // Another server led the log that was given up.
        judge.fact("server-3", log_started(2)).expect("the log that was given up");
        judge.fact("server-3", leads(1, "server-3")).expect_err("another leader of its term");
    }

    #[test]
    fn logs_that_are_given_up_without_an_id_are_not_one_log() {
        let mut judge = Judge::new(OneLeader::default());
        for (store, leader) in [(1, "server-1"), (2, "server-2")] {
            judge.fact("server-3", opened(store)).expect("a disk");
            judge.fact("server-3", leads(1, leader)).expect("the log is not known");
            let yielded =
                Fact::LogYielded { own: LogId::default(), other: LogId([1; 32]), store: StoreId(store) };
            judge.fact("server-3", yielded).expect("it is still not known");
        }
    }

    #[test]
    fn behind_a_gap_the_log_and_the_disk_are_not_known() {
        let mut judge = Judge::new(OneLeader::default());
        for name in ["server-1", "server-2"] {
            judge.fact(name, opened(1)).expect("a disk");
            judge.fact(name, log_started(1)).expect("one log");
        }
        judge.fact("server-1", leads(1, "server-1")).expect("one leader");
        judge.fact("server-2", voted(1, "server-1")).expect("one vote");
        judge.fact("server-2", lines_lost()).expect("a gap, with another log on another disk in it");
        judge.fact("server-2", leads(1, "server-2")).expect("of which log?");
        judge.fact("server-2", voted(1, "server-2")).expect("of which disk?");
        judge.fact("server-2", log_started(2)).expect("of another one");
    }

    #[test]
    fn without_a_leader_nothing_is_said() {
        let mut judge = Judge::new(OneLeader::default());
        let none = Fact::Leader { leader: None, store: None, term: 1, local: false };
        judge.fact("server-1", none).expect("nobody leads");
        assert_eq!(judge.cannot_tell(), Some("no node reported a leader"));
        judge.fact("server-1", leads(1, "server-1")).expect("one leader");
        assert_eq!(judge.cannot_tell(), None);
    }
}
