//! The `votes` property: a server gets one Raft vote once it is allowed and has the log, and keeps it until it leaves
//! permanently or a majority declares it dead.
//!
//! A violation reveals a faulty membership change, which could cost the committee its quorum or admit an unlisted
//! server.

mod leading;

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::types::id::{LogId, PeerId, Role, StoreId};
use zipnet_core::types::time::Time;
use zipnet_facts::{Change, Fact};

use self::leading::Leading;
use crate::cluster::{Cluster, grace};
use crate::digests::{Fingerprint, fingerprint, hash};
use crate::lite_set::LiteSet;
use crate::observation::{Seen, Setting, Subject};
use crate::property::Property;
use crate::recent::Recent;

/// Checks the membership changes that each server applies, in its own order. Checking stops once a server is Byzantine,
/// because Raft trusts its leader.
#[derive(Debug, Default)]
pub(crate) struct Votes {
    servers: LiteMap<usize, Applied>,
    leading: LiteMap<usize, Leading>,
    /// The disk of each server, and how far the log on each disk has ever reached.
    disks: LiteMap<PeerId, StoreId>,
    kept: LiteMap<(PeerId, StoreId), u64>,
    /// By log, index and digest of a command: the membership entry in force at the first server that applied it.
    members: Recent<Fingerprint, u64>,
    /// The membership entry in force at each server.
    members_of: LiteMap<usize, u64>,
    /// Every server that has had a vote.
    ever: BTreeSet<PeerId>,
    /// For each process with a server allow-list: until when each server was on it.
    allowed: LiteMap<usize, LiteMap<PeerId, Time>>,
    cases: u64,
}

/// How long a simulated server without a recent fault may take to notice a new allow-list.
const RELOAD: Duration = Duration::from_secs(1);

/// How many entries may lie between the last one that a leader has applied and the change that it then decides on.
const ON_THE_WAY: u64 = 16;

/// How many entries a promoted server may lack: 16 when the promotion is decided, plus those in flight.
const BEHIND_MAX: u64 = 16 + ON_THE_WAY;

/// What one server has applied of its log.
#[derive(Debug, Default)]
struct Applied {
    /// The id of the log. Another log may have the same command at the same index.
    log: Option<LogId>,
    voters: BTreeSet<PeerId>,
    /// The registered servers that have not announced their retirement, with the entry that registered each.
    staying: LiteMap<PeerId, u64>,
    /// The voters with their stores.
    stores: LiteSet<(PeerId, StoreId)>,
    retired: BTreeSet<PeerId>,
    /// By server: the witnesses that have voted it dead since it registered.
    testified: LiteMap<PeerId, BTreeSet<PeerId>>,
    /// The index of the last applied entry.
    last: u64,
    /// The entry that began the membership change in progress.
    change: Option<u64>,
}

impl Applied {
    fn members(&mut self, voters: &[PeerId], joint: bool, at: u64, name: &str) -> Result<(), String> {
        // In a joint configuration, both the old and the replacement store of a server vote.
        if joint {
            self.change.get_or_insert(at);
            return Ok(());
        }
        let decided = self.change.take().unwrap_or(at).saturating_sub(ON_THE_WAY);
        let distinct: BTreeSet<PeerId> = voters.iter().copied().collect();
        if distinct.len() != voters.len() {
            let twice = voters.iter().find(|peer| voters.iter().filter(|other| other == peer).count() > 1);
            let twice = twice.map(PeerId::short).unwrap_or_default();
            return Err(format!("{name} applied a membership in which {twice} has two votes"));
        }
        let lost = self
            .voters
            .difference(&distinct)
            .find(|peer| self.staying.get(*peer).is_some_and(|since| *since <= decided));
        if let Some(lost) = lost {
            return Err(format!("{name} applied that {} lost its vote without leaving", lost.short()));
        }
        self.voters = distinct;
        Ok(())
    }

    /// Records the voters, and returns the pairs of server and store that had no vote before.
    fn newcomers(&mut self, voters: &[PeerId], stores: &[StoreId]) -> Vec<(PeerId, StoreId)> {
        let now: LiteSet<_> = voters.iter().copied().zip(stores.iter().copied()).collect();
        let before = core::mem::replace(&mut self.stores, now);
        // The founders of a log are not newcomers.
        let new = self.stores.iter().filter(|store| !before.is_empty() && !before.contains(*store));
        new.copied().collect()
    }

    /// Whether a majority of the other voters have voted a server dead. `None` if some votes may not have been
    /// observed.
    fn is_said_dead(&self, server: &PeerId) -> Option<bool> {
        let is_known = self.staying.contains_key(server) && self.change.is_none() && !self.voters.is_empty();
        let others = || self.voters.iter().filter(|voter| *voter != server && !self.retired.contains(*voter));
        let witnesses = self.testified.get(server);
        let said = others().filter(|other| witnesses.is_some_and(|those| those.contains(*other))).count();
        is_known.then(|| 2 * said > others().count())
    }
}

impl Property for Votes {
    fn name(&self) -> &'static str {
        "votes"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        if cluster.has_had_byzantine_server() || subject.role != Role::Server {
            return Ok(());
        }
        if seen.begins() || seen.is_gap() {
            self.servers.remove(&subject.node);
            self.members_of.remove(&subject.node);
            self.leading.remove(&subject.node);
        }
        if let Seen::Started(_) = seen {
            self.allowed.remove(&subject.node);
        } else if let Seen::Setting(Setting::AllowedServers(servers)) = seen {
            let allowed = self.allowed.entry(subject.node).or_default();
            allowed.iter_mut().for_each(|(_, until)| *until = now.min(*until));
            for server in servers {
                allowed.insert(*server, Time::NEVER);
            }
        }
        let Some(fact) = seen.fact() else { return Ok(()) };
        let is_timely = !cluster.was_faulty_within(subject.node, grace::SERVER_REACTION, now);
        let verdict = self.leading.entry(subject.node).or_default().see(now, subject.peer, fact, is_timely);
        // A real log may lack the facts about links.
        if let (Err(flaw), true) = (verdict, cluster.is_simulated()) {
            return Err(format!("{} {flaw}", subject.name));
        }
        let reached = match fact {
            // A process may die between a write and its report. The next process then finds what was written.
            Fact::Opened { store, last_log, .. } => {
                self.disks.insert(subject.peer, *store);
                Some(last_log.unwrap_or(0))
            }
            Fact::Appended { index, .. }
            | Fact::SnapshotInstalled { index }
            | Fact::EntryApplied { index, .. } => Some(*index),
            _ => None,
        };
        if let (Some(reached), Some(store)) = (reached, self.disks.get(&subject.peer)) {
            let kept = self.kept.entry((subject.peer, *store)).or_default();
            *kept = reached.max(*kept);
        }
        let applied = self.servers.entry(subject.node).or_default();
        match fact {
            Fact::MembersChanged { voters, stores, joint, index, .. } => {
                self.cases += 1;
                self.members_of.insert(subject.node, *index);
                self.ever.extend(voters);
                for new in applied.newcomers(voters, stores) {
                    let kept = self.kept.get(&new).copied().filter(|_| cluster.is_simulated());
                    let behind = kept.map_or(0, |kept| index.saturating_sub(kept));
                    if behind > BEHIND_MAX {
                        return Err(format!("{} got a vote while it lacked {behind} entries", new.0.short()));
                    }
                }
                return applied.members(voters, *joint, *index, &subject.name);
            }
            // A voter with a new disk needs no entry.
            Fact::MembershipChange { change: Change::AddLearner(new) } if !self.ever.contains(&new.peer) => {
                let list = self.allowed.get(&subject.node);
                let may_lag = !cluster.is_simulated()
                    || cluster.was_faulty_within(subject.node, grace::SERVER_REACTION, now);
                let is_noticed =
                    |until: &Time| now.since(*until) > if may_lag { grace::SERVER_REACTION } else { RELOAD };
                if list.is_some_and(|list| list.get(&new.peer).is_none_or(is_noticed)) {
                    return Err(format!(
                        "{} admits {}, which is not on its list",
                        subject.name,
                        new.peer.short()
                    ));
                }
            }
            Fact::Founding { voters } if cluster.is_simulated() && !self.ever.is_empty() => {
                if let Some(stranger) =
                    voters.iter().find(|voter| **voter != subject.peer && !self.ever.contains(voter))
                {
                    return Err(format!(
                        "{} starts a log with {}, which never had a vote",
                        subject.name,
                        stranger.short()
                    ));
                }
            }
            Fact::LogStarted { log } | Fact::RoundOpened { log, .. } => applied.log = Some(*log),
            Fact::ServerTestified { server, witness } => {
                applied.testified.entry(*server).or_default().insert(*witness);
            }
            Fact::EntryApplied { index, digest, .. } => {
                applied.last = *index;
                // Blank entries are the same in every log.
                if let Some(own) = self.members_of.get(&subject.node)
                    && let Some(log) = applied.log
                    && let first = self
                        .members
                        .entry(fingerprint(&[&log.0, &index.to_le_bytes(), &digest.0]))
                        .or_insert(*own)
                    && first != own
                    && *digest != hash(&[])
                {
                    return Err(format!(
                        "at entry {index}, {} has the members of entry {own}, and another server those of entry {first}",
                        subject.name
                    ));
                }
            }
            Fact::ServerRegistered { server, .. } => {
                // An entry's effects are reported before the entry itself.
                applied.staying.entry(*server).or_insert(applied.last + 1);
                applied.testified.remove(server);
            }
            Fact::ServerRetired { server, forced: true } if applied.is_said_dead(server) == Some(false) => {
                return Err(format!("{} was retired without the agreement of a majority", server.short()));
            }
            Fact::ServerLeaving { server } => {
                applied.staying.remove(server);
            }
            Fact::ServerRetired { server, .. } => {
                applied.staying.remove(server);
                applied.retired.insert(*server);
            }
            // The skipped entries are not reported, and another log has other members.
            Fact::SnapshotInstalled { .. } | Fact::LogYielded { .. } | Fact::Restored { .. } => {
                *applied = Applied::default();
            }
            _ => {}
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn forget(&mut self) {
        self.members.forget();
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no membership was reported")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::types::id::{Digest, Epoch, StoreId};

    use super::super::sample::{Judge, lines_lost, peer};
    use super::*;
    use crate::observation::{Fault, Internal};

    fn members(names: &[&str], joint: bool) -> Fact {
        let voters: Vec<PeerId> = names.iter().map(|name| peer(name)).collect();
        let stores = (0..).map(StoreId).take(voters.len()).collect();
        Fact::MembersChanged { index: 100, voters, stores, learners: Vec::new(), joint }
    }

    fn registered(name: &str) -> Fact {
        Fact::ServerRegistered { server: peer(name), epoch: Epoch(1) }
    }

    fn judge() -> Judge<Votes> {
        let mut judge = Judge::new(Votes::default());
        for fact in [members(&["a", "b"], false), registered("a"), registered("b")] {
            judge.fact("server-1", fact).expect("two servers");
        }
        judge
    }

    #[test]
    fn a_vote_before_the_log_is_a_violation() {
        let opened = |last_log| Fact::Opened { store: StoreId(2), last_log, term: 1 };
        for (last, simulated, is_so) in [(60, true, false), (70, true, true), (60, false, true)] {
            let mut judge = judge();
            if simulated {
                judge.see("a", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).expect("a key");
            }
            judge.fact("c", opened(None)).expect("an empty disk");
            judge.fact("c", Fact::Appended { index: last, term: 1 }).expect("the beginning of the log");
            let promoted = judge.fact("server-1", members(&["a", "b", "c"], false));
            assert_eq!(promoted.is_ok(), is_so, "with {last} of 100 entries, simulated: {simulated}");
        }
    }

    #[test]
    fn what_a_process_wrote_and_could_not_tell_counts() {
        let mut judge = judge();
        judge.see("a", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).expect("a key");
        for last_log in [None, Some(70)] {
            judge.fact("c", Fact::Opened { store: StoreId(2), last_log, term: 1 }).expect("it starts");
        }
        judge.fact("server-1", members(&["a", "b", "c"], false)).expect("it has most of the log");
    }

    #[test]
    fn a_server_is_declared_dead_by_a_majority_of_the_others() {
        let dead = || Fact::ServerRetired { server: peer("c"), forced: true };
        let says = |name: &str| Fact::ServerTestified { server: peer("c"), witness: peer(name) };
        let judge = || {
            let mut judge = Judge::new(Votes::default());
            for fact in [members(&["a", "b", "c"], false), registered("c"), says("a")] {
                judge.fact("server-1", fact).expect("one of two says so");
            }
            judge
        };
        judge().fact("server-1", dead()).expect_err("one of two is no majority");
        let mut both = judge();
        both.fact("server-1", says("b")).expect("the other one");
        both.fact("server-1", dead()).expect("both say so");
        let mut back = judge();
        back.fact("server-1", registered("c")).expect("it is back");
        back.fact("server-1", says("b")).expect("it is gone again");
        back.fact("server-1", dead()).expect_err("the first word was about another time");
        let mut late = Judge::new(Votes::default());
        late.fact("server-1", registered("c")).expect("who votes was told before");
        late.fact("server-1", dead()).expect("and so was who says what");
    }

    #[test]
    fn a_vote_moves_to_another_disk_and_ends_with_a_farewell() {
        let mut judge = judge();
        judge.fact("server-1", members(&["a", "b", "b"], true)).expect("a change under way");
        judge.fact("server-1", members(&["a", "b"], false)).expect("the new disk");
        judge.fact("server-1", Fact::ServerLeaving { server: peer("b") }).expect("a farewell");
        judge.fact("server-1", members(&["a"], false)).expect("it has left");
    }

    #[test]
    fn a_leader_admits_only_servers_on_its_list() {
        let admits = |name| {
            let id = zipnet_core::types::id::RaftId { peer: peer(name), store: StoreId(9) };
            Fact::MembershipChange { change: Change::AddLearner(id) }
        };
        let mut judge = judge();
        for name in ["a", "b", "c"] {
            judge.fact("server-1", Fact::Linked { peer: peer(name), role: Role::Server }).expect("a link");
        }
        judge.fact("server-1", admits("d")).expect("it has no list");
        judge.see("server-1", Seen::Setting(Setting::AllowedServers(&[peer("c")].into()))).expect("a list");
        judge.fact("server-1", admits("c")).expect("c is listed");
        judge.fact("server-1", admits("b")).expect("b has a vote");
        judge.fact("server-1", admits("d")).expect_err("d is not listed");
        judge
            .see("server-1", Seen::Setting(Setting::RoundTiming { period: RELOAD, deadline: RELOAD }))
            .expect("a simulation");
        judge
            .see("server-1", Seen::Setting(Setting::AllowedServers(&BTreeSet::new())))
            .expect("another list");
        judge.fact("server-1", admits("c")).expect("it has not read the list yet");
        judge.pass(2 * RELOAD);
        judge.lie("client-1", Fact::GoesOn).expect("a Byzantine client has no say");
        judge.fact("server-1", admits("c")).expect_err("it had the time");
        judge.see("server-1", Seen::Fault(Fault::Changed { over: true })).expect("a freeze");
        judge.fact("server-1", admits("c")).expect("it may not have had the time");
    }

    #[test]
    fn two_votes_of_one_server_are_a_violation() {
        judge().fact("server-1", members(&["a", "b", "b"], false)).expect_err("b votes twice");
    }

    #[test]
    fn a_vote_that_is_taken_from_a_server_is_a_violation() {
        judge().fact("server-1", members(&["a"], false)).expect_err("b stays");
    }

    #[test]
    fn whoever_comes_while_its_vote_is_taken_is_too_late() {
        for (last, late) in [(80, false), (90, true), (100, true)] {
            let mut judge = Judge::new(Votes::default());
            judge.fact("server-1", members(&["a", "b"], false)).expect("two founders");
            let entry = Fact::EntryApplied { index: last, term: 1, digest: Digest::default() };
            judge.fact("server-1", entry).expect("anything");
            let registers = |judge: &mut Judge<Votes>| judge.fact("server-1", registered("b"));
            if last < 100 {
                registers(&mut judge).expect("b comes");
            }
            judge.fact("server-1", members(&["a", "b"], true)).expect("it was decided that b has not come");
            registers(&mut judge).expect("b comes");
            assert_eq!(judge.fact("server-1", members(&["a"], false)).is_ok(), late, "after {last}");
        }
    }

    #[test]
    fn who_was_never_there_may_lose_its_vote() {
        let mut judge = Judge::new(Votes::default());
        judge.fact("server-1", members(&["a", "b"], false)).expect("two founders");
        judge.fact("server-1", members(&["a"], false)).expect("b has not come");
    }

    #[test]
    fn after_a_gap_and_among_liars_nothing_is_judged() {
        for fact in [lines_lost(), Fact::SnapshotInstalled { index: 9 }] {
            let mut judge = judge();
            judge.fact("server-1", fact).expect("something is missing");
            judge.fact("server-1", members(&["a"], false)).expect("b may have left");
        }
        let mut judge = judge();
        judge.lie("server-2", lines_lost()).expect("a liar");
        judge.fact("server-1", members(&["a"], false)).expect("it may have led");
    }

    #[test]
    fn a_later_log_is_founded_only_with_earlier_voters() {
        let founding = |other: &str| Fact::Founding { voters: vec![peer("server-1"), peer(other)] };
        judge().fact("server-1", founding("c")).expect("real logs may lack earlier memberships");
        let (mut first, mut later) = (Judge::new(Votes::default()), judge());
        for judge in [&mut first, &mut later] {
            judge.see("a", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).expect("a simulation");
        }
        first.fact("server-1", founding("c")).expect("the first log");
        later.fact("server-1", founding("b")).expect("b has had a vote");
        later.fact("server-1", founding("c")).expect_err("c never had one");
    }
}
