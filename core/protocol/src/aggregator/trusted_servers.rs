//! Decides which servers an aggregator trusts.
//!
//! An aggregator lacks the committee secret, so it cannot verify a peer's claim to be a server. It starts from the
//! servers that the operator named and those that the previous process stored or, without either, trusts the first
//! committee that it sees. Trust then follows membership changes: a live header that a majority of the trusted servers
//! supports adds its roster. So does one that the operators' current servers support, because a committee can change
//! while no round opens.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::signatures::descriptor::Pins;
use crate::signatures::signed::is_majority;
use crate::types::id::{PeerId, Round};

/// The servers that an aggregator has learned to trust, as it stores them across restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustedServers {
    /// The learned servers, in ascending order.
    pub servers: Vec<PeerId>,
    /// The peers that the operator had named when `servers` were learned, in ascending order. Empty if the servers were
    /// trusted on first use.
    pub named: Vec<PeerId>,
    /// The members of `servers` that the last accepted header did not list, in ascending order.
    pub left_out: Vec<PeerId>,
}

impl TrustedServers {
    /// The servers of the last accepted header. A former server stays trusted for a while, but signs no more records.
    #[must_use]
    pub fn last_roster(&self) -> Vec<PeerId> {
        self.servers.iter().filter(|server| !self.left_out.contains(server)).copied().collect()
    }
}

/// A server is forgotten after this many accepted headers without it. That outlasts a temporary omission from rosters,
/// and keeps dead servers from outnumbering live ones.
const HEADERS_REMEMBERED: u64 = 64;

/// The trusted servers of a running aggregator: pinned, bootstrapped and learned.
#[derive(Clone, Debug)]
pub(crate) struct Belief {
    /// The operator's pins. A majority of them suffices to accept a header.
    pins: BTreeSet<PeerId>,
    /// The servers that the operators' statements name now.
    stated: Pins,
    /// The operator's bootstrap peers, whose roles are unknown until they link.
    bootstrap: BTreeSet<PeerId>,
    /// The bootstrap peers that have linked as servers.
    vouched: BTreeSet<PeerId>,
    /// The servers of the newest accepted headers, each with the number of the last header that listed it.
    learnt: BTreeMap<PeerId, u64>,
    /// The roster of the last accepted header, a subset of `learnt`.
    roster: BTreeSet<PeerId>,
    /// The server that was last dropped from `learnt`. Its signature can only break a tie in `roster`, which lets a
    /// voter that was away for long take the place of one that has just failed.
    forgotten: Option<PeerId>,
    /// The round of the last header that lacked support, unless one was accepted since.
    rejected: Option<Round>,
    /// How many headers were accepted.
    headers: u64,
    /// The peers that the operator had named for the committee in `learnt`.
    named: Vec<PeerId>,
}

impl Belief {
    /// Starts from the set that the previous process stored. Pins identify the committee, so with pins, a set that was
    /// learned for other named peers, or for none, is discarded.
    pub(crate) fn new(pins: &[PeerId], bootstrap: &[PeerId], kept: TrustedServers) -> Self {
        let mut belief = Self {
            pins: pins.iter().copied().collect(),
            stated: Pins::default(),
            bootstrap: bootstrap.iter().copied().collect(),
            vouched: BTreeSet::new(),
            learnt: BTreeMap::new(),
            roster: BTreeSet::new(),
            forgotten: None,
            rejected: None,
            headers: 0,
            named: kept.named,
        };
        if belief.pins.is_empty() || belief.named == belief.operator() {
            belief.learnt = kept.servers.into_iter().map(|server| (server, 0)).collect();
            let listed = belief.learnt.keys().filter(|server| !kept.left_out.contains(server));
            belief.roster = listed.copied().collect();
        }
        belief
    }

    pub(crate) fn set_stated(&mut self, stated: Pins) {
        self.stated = stated;
    }

    /// The peers that the operator has named, in ascending order: the pins, or else the bootstrap peers.
    fn operator(&self) -> Vec<PeerId> {
        let named = if self.pins.is_empty() { &self.bootstrap } else { &self.pins };
        named.iter().copied().collect()
    }

    /// Whether no server is known yet. Every server is then trusted, until the first live header.
    pub(crate) fn is_blank(&self) -> bool {
        self.pins.is_empty() && self.vouched.is_empty() && self.learnt.is_empty()
    }

    /// Whether a peer that claims to be a server is trusted.
    pub(crate) fn believes(&self, server: &PeerId) -> bool {
        self.is_blank()
            || self.pins.contains(server)
            || self.vouched.contains(server)
            || self.learnt.contains_key(server)
    }

    /// Records that a peer has linked as a server. Returns true if it is a bootstrap peer that replaces the servers
    /// trusted so far. The caller must then discard what those have sent.
    pub(crate) fn meet(&mut self, server: PeerId) -> bool {
        if !self.pins.is_empty() || !self.bootstrap.contains(&server) {
            return false;
        }
        let was_blank = self.is_blank();
        self.vouched.insert(server);
        if self.learnt.is_empty() {
            return was_blank;
        }
        if self.named == self.operator() {
            return false;
        }
        self.named = self.operator();
        if self.learnt.contains_key(&server) {
            // The operator's bootstrap peer belongs to the committee that is already learned.
            return false;
        }
        self.learnt.clear();
        self.roster.clear();
        self.forgotten = None;
        true
    }

    /// Whether the supporters of a header or record are a majority of the trusted servers, not counting those that have
    /// signed a farewell.
    ///
    /// It may be a majority of the pins, of the operators, or of all learned servers. But those may include dead ones, and the last
    /// roster may have only two. So it also suffices that a server of the last roster and other known servers together
    /// outnumber the rest of that roster. Unknown servers never count. Before anything is learned, only the bootstrap
    /// servers that name the log count, because another may still be joining or may have lost contact with the
    /// committee.
    pub(crate) fn is_vouched(
        &self,
        vouchers: &BTreeSet<PeerId>,
        has_left: impl Fn(&PeerId) -> bool,
        speaks: impl Fn(&PeerId) -> bool,
    ) -> bool {
        let holds = |believed: &mut dyn Iterator<Item = &PeerId>| {
            let (mut some, mut all) = (0_usize, 0_usize);
            for server in believed.filter(|server| !has_left(server)) {
                all = all.saturating_add(1);
                some = some.saturating_add(usize::from(vouchers.contains(server)));
            }
            is_majority(some, all)
        };
        let is_stated = !self.stated.by_operator.is_empty()
            && self.stated.are_convinced(|server| vouchers.contains(server));
        if self.is_blank() || is_stated || holds(&mut self.pins.iter()) {
            return true;
        }
        if self.learnt.is_empty() {
            return self.pins.is_empty() && holds(&mut self.vouched.iter().filter(|server| speaks(server)));
        }
        let continues = self.roster.iter().any(|server| vouchers.contains(server) && !has_left(server));
        let is_known = |server: &PeerId| self.learnt.contains_key(server) || self.forgotten == Some(*server);
        let returned = vouchers.difference(&self.roster).filter(|server| is_known(server));
        holds(&mut self.learnt.keys()) || (continues && holds(&mut self.roster.iter().chain(returned)))
    }

    /// Records that this round's header lacks support.
    pub(crate) const fn reject(&mut self, round: Round) {
        self.rejected = Some(round);
    }

    /// The round of the last header that lacked support, unless one was accepted since.
    pub(crate) const fn rejected(&self) -> Option<Round> {
        self.rejected
    }

    /// Learns the roster of an accepted header. Returns whether the set of learned servers has changed.
    pub(crate) fn learn(&mut self, roster: impl IntoIterator<Item = PeerId>) -> bool {
        if self.learnt.is_empty() {
            self.named = if self.is_blank() { Vec::new() } else { self.operator() };
        }
        self.headers = self.headers.saturating_add(1);
        self.roster = roster.into_iter().collect();
        let mut changed = false;
        for server in &self.roster {
            changed |= self.learnt.insert(*server, self.headers).is_none();
        }
        let oldest = self.headers.saturating_sub(HEADERS_REMEMBERED);
        let expired = self.learnt.iter().find(|(_, last)| **last < oldest).map(|(server, _)| *server);
        self.learnt.retain(|_, last| *last >= oldest);
        self.forgotten = expired.or(self.forgotten);
        self.rejected = None;
        changed || expired.is_some()
    }

    /// The set to store for the next process. It is empty if no server has been learned.
    pub(crate) fn kept(&self) -> TrustedServers {
        let servers = self.learnt.keys().copied().collect();
        let named = if self.learnt.is_empty() { Vec::new() } else { self.named.clone() };
        let left_out = self.learnt.keys().filter(|server| !self.roster.contains(server)).copied().collect();
        TrustedServers { servers, named, left_out }
    }

    /// Asserts the invariants that always hold.
    pub(crate) fn check(&self) {
        assert!(
            self.roster.iter().all(|server| self.learnt.contains_key(server)),
            "a server of the last roster is missing from the learned servers"
        );
        assert!(
            self.vouched.is_subset(&self.bootstrap),
            "a server is vouched for although it is not a bootstrap peer"
        );
    }

    /// `newest` is the round and roster of the log's last accepted header.
    pub(crate) fn check_state<'a>(
        &self,
        linked: impl Iterator<Item = &'a PeerId>,
        newest: Option<(Round, &[PeerId])>,
    ) {
        for server in linked.filter(|server| self.bootstrap.contains(server)) {
            assert_eq!(
                self.vouched.contains(server),
                self.pins.is_empty(),
                "bootstrap server {server} is vouched for despite pins, or not vouched for without pins"
            );
        }
        for (server, last) in &self.learnt {
            let age = self.headers.saturating_sub(*last);
            assert!(
                age <= HEADERS_REMEMBERED,
                "server {server} is remembered after {age} headers, above the limit of {HEADERS_REMEMBERED}"
            );
            assert!(
                self.headers == 0 || (age == 0) == self.roster.contains(server),
                "the age of server {server}, {age} headers, disagrees with the last roster"
            );
        }
        if self.learnt.is_empty() {
            assert!(self.forgotten.is_none(), "a server of a replaced committee is remembered");
        } else if !self.pins.is_empty() || !self.vouched.is_empty() {
            assert_eq!(
                self.named,
                self.operator(),
                "the pins and bootstrap servers have changed since the servers were learned"
            );
        }
        if let Some((round, roster)) = newest {
            assert!(
                self.roster.iter().eq(roster),
                "the last roster is not that of the newest header, of round {round}"
            );
            assert!(
                self.rejected.is_none_or(|it| it > round),
                "the rejection of round {:?} is kept after the header of round {round}",
                self.rejected
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::committee::tests::cast::complaint;

    fn peer(number: u8) -> PeerId {
        PeerId([number; 32])
    }

    fn peers(numbers: &[u8]) -> Vec<PeerId> {
        numbers.iter().copied().map(peer).collect()
    }

    fn set(numbers: &[u8]) -> BTreeSet<PeerId> {
        peers(numbers).into_iter().collect()
    }

    fn stayed(_: &PeerId) -> bool {
        false
    }

    fn speaks(_: &PeerId) -> bool {
        true
    }

    fn kept(servers: &[u8], named: &[u8]) -> TrustedServers {
        TrustedServers { servers: peers(servers), named: peers(named), left_out: Vec::new() }
    }

    fn believed(belief: &Belief) -> Vec<u8> {
        (0..=u8::MAX).filter(|number| belief.believes(&peer(*number))).collect()
    }

    #[test]
    fn the_last_roster_has_no_former_server() {
        let trusted = TrustedServers { left_out: peers(&[2]), ..kept(&[1, 2, 3], &[]) };

        assert_eq!(trusted.last_roster(), peers(&[1, 3]));
    }

    #[test]
    fn every_flaw_of_a_belief_is_noticed() {
        let mut belief = Belief::new(&[], &peers(&[1]), kept(&[4, 5], &[1]));
        belief.check();
        belief.learnt.clear();
        assert_eq!(
            complaint(|| belief.check()),
            "a server of the last roster is missing from the learned servers"
        );
        belief.roster.clear();
        belief.vouched.insert(peer(9));
        assert_eq!(
            complaint(|| belief.check()),
            "a server is vouched for although it is not a bootstrap peer"
        );
    }

    #[test]
    fn pins_go_before_bootstrap_before_the_disk_before_the_first_seen() {
        let mut belief = Belief::new(&peers(&[1, 2, 3]), &peers(&[4]), kept(&[7, 8], &[4]));
        assert_eq!(believed(&belief), [1, 2, 3]);
        assert!(!belief.meet(peer(4)), "pins were there before");
        assert_eq!(believed(&belief), [1, 2, 3]);

        let mut belief = Belief::new(&[], &peers(&[4, 5]), kept(&[7, 8], &[]));
        assert_eq!(believed(&belief), [7, 8]);
        assert!(!belief.meet(peer(6)), "the operator did not name it");
        assert!(belief.meet(peer(4)));
        assert_eq!(believed(&belief), [4], "5 is no server until it is linked as one");
        assert!(!belief.meet(peer(5)));
        assert_eq!(believed(&belief), [4, 5]);

        let mut belief = Belief::new(&[], &[], TrustedServers::default());
        assert!(belief.is_blank());
        assert_eq!(believed(&belief).len(), 256);
        assert!(belief.learn(peers(&[1, 2])));
        assert_eq!(believed(&belief), [1, 2]);
        assert_eq!(belief.kept(), kept(&[1, 2], &[]));
    }

    #[test]
    fn what_was_learnt_by_the_same_word_of_the_operator_stays() {
        // The bootstrap peer left the committee long ago, but is still running.
        let mut belief = Belief::new(&[], &peers(&[1]), kept(&[4, 5, 6], &[1]));
        assert!(!belief.meet(peer(1)));
        assert_eq!(believed(&belief), [1, 4, 5, 6]);
        assert!(!belief.is_vouched(&set(&[1]), stayed, speaks), "alone it says nothing about headers");
        // The operator names another server of the same committee.
        let mut belief = Belief::new(&[], &peers(&[4]), kept(&[4, 5, 6], &[1]));
        assert!(!belief.meet(peer(4)));
        assert_eq!((believed(&belief), belief.kept().named), (vec![4, 5, 6], peers(&[4])));
        // The operator names a server of another committee.
        let mut belief = Belief::new(&[], &peers(&[9]), kept(&[4, 5, 6], &[1]));
        assert!(belief.meet(peer(9)));
        assert_eq!(believed(&belief), [9]);
        let belief = Belief::new(&peers(&[1, 2]), &[], kept(&[4, 5, 6], &[1, 2]));
        assert_eq!(believed(&belief), [1, 2, 4, 5, 6]);
        let belief = Belief::new(&peers(&[1, 2, 3]), &[], kept(&[4, 5, 6], &[1, 2]));
        assert_eq!(believed(&belief), [1, 2, 3]);
    }

    #[test]
    fn vouching_needs_a_majority_of_the_trusted_servers() {
        let mut belief = Belief::new(&[], &[], kept(&[1, 2, 3, 4], &[]));
        assert!(!belief.is_vouched(&set(&[]), stayed, speaks));
        assert!(!belief.is_vouched(&set(&[1, 2]), stayed, speaks));
        assert!(!belief.is_vouched(&set(&[1, 2, 7, 8, 9]), stayed, speaks), "strangers count for nothing");
        assert!(belief.is_vouched(&set(&[1, 2, 3]), stayed, speaks));
        assert!(belief.is_vouched(&set(&[1, 2]), |server| *server == peer(4), speaks), "4 said farewell");
        assert!(!belief.is_vouched(&set(&[]), |_| true, speaks), "nobody is left to vouch");

        // Two are left out, then two others: all four still count.
        belief.learn(peers(&[1, 2, 3]));
        assert!(belief.is_vouched(&set(&[2, 3, 4]), stayed, speaks));
        assert!(belief.is_vouched(&set(&[1, 2]), stayed, speaks), "a majority of the last roster");
        let mut pointed = Belief::new(&[], &peers(&[1, 2]), TrustedServers::default());
        pointed.meet(peer(1));
        pointed.meet(peer(2));
        assert!(!pointed.is_vouched(&set(&[1, 3, 4]), stayed, speaks));
        assert!(pointed.is_vouched(&set(&[1, 3, 4]), stayed, |server| *server == peer(1)), "2 says nothing");
        assert!(!pointed.is_vouched(&set(&[3, 4]), stayed, |server| *server == peer(1)));
        let pinned = Belief::new(&peers(&[1, 2, 3]), &[], TrustedServers::default());
        assert!(!pinned.is_vouched(&set(&[1]), stayed, speaks));
        assert!(pinned.is_vouched(&set(&[1, 2]), stayed, speaks));
    }

    #[test]
    fn a_returning_server_takes_the_place_of_one_that_has_failed() {
        // Server 1 is dead, 4 has replaced it, and 2 is away.
        let mut belief = Belief::new(&[], &[], kept(&[1, 2, 3], &[]));
        belief.learn(peers(&[2, 3, 4]));
        belief.learn(peers(&[3, 4]));
        let restarted = Belief::new(&[], &[], belief.kept());
        for belief in [&belief, &restarted] {
            assert!(belief.is_vouched(&set(&[2, 3]), stayed, speaks));
            assert!(!belief.is_vouched(&set(&[3, 8, 9]), stayed, speaks), "unknown servers break no tie");
            assert!(!belief.is_vouched(&set(&[1, 2]), stayed, speaks), "no server of the last roster");
            assert!(!belief.is_vouched(&set(&[2, 3]), |server| *server == peer(2), speaks), "2 has retired");
        }
        for _ in 0..=HEADERS_REMEMBERED {
            belief.learn(peers(&[3, 4]));
        }
        assert_eq!(believed(&belief), [3, 4]);
        assert!(belief.is_vouched(&set(&[2, 3]), stayed, speaks), "however long it was away");
        assert!(!belief.is_vouched(&set(&[1, 3]), stayed, speaks), "only the last one that was forgotten");
    }

    #[test]
    fn belief_follows_the_committee_one_majority_at_a_time() {
        let mut belief = Belief::new(&[], &peers(&[1]), TrustedServers::default());
        assert!(belief.meet(peer(1)), "whoever was heard before may have been a stranger");
        assert!(belief.is_vouched(&set(&[1, 2, 3]), stayed, speaks));
        assert!(belief.learn(peers(&[1, 2, 3])));
        assert!(!belief.learn(peers(&[1, 2, 3])));
        for next in 4..200_u8 {
            let roster = [next - 2, next - 1, next];
            assert!(
                belief.is_vouched(&set(&roster), stayed, speaks),
                "{next} comes and {} is dead",
                next - 3
            );
            assert!(belief.learn(peers(&roster)));
            assert!(!belief.is_vouched(&set(&[1, 250, 251]), stayed, speaks));
            belief.check();
        }
        for _ in 0..=HEADERS_REMEMBERED {
            belief.learn(peers(&[197, 198, 199]));
        }
        assert_eq!(
            believed(&belief),
            [1, 197, 198, 199],
            "the dead are forgotten, the operator's word is not"
        );
    }
}
