//! Which servers reach which others: who should lead, and which links are cut.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zipnet_core::checks::Checks;
use zipnet_core::id::{PeerId, Role};
use zipnet_core::time::Time;
use zipnet_link::endpoint::BACKOFF_MAX;
use zipnet_link::host::Host;

use super::ServerDriver;
use crate::consensus;
use crate::event::{Event, Observer};
use crate::frame::{FRAME_BYTES_MAX, Frame, VOTERS_LEN_MAX};
use crate::host::Node;
use crate::members::{CAUGHT_UP_LAG, cut_links, farther_reaching};

/// How long another server has reached more voters than the leader before it is asked to lead.
const LASTS: Duration = Duration::from_secs(5);

/// After how long a link that is down counts as cut. The server that says it reaches both ends may have died since, and its
/// own link outlives it by ten seconds.
const CUT_AFTER: Duration = Duration::from_secs(11);

const _: () = assert!(VOTERS_LEN_MAX * (32 + 10) < FRAME_BYTES_MAX, "voters with their disks fit a frame");
const _: () =
    assert!(BACKOFF_MAX.as_millis() <= LASTS.as_millis(), "whoever can be reached was dialled again");

/// What this server knows of it, and has told.
#[derive(Debug, Default)]
pub(super) struct Reach {
    /// The servers that linked servers were told last that this one is linked with.
    pub(super) told: BTreeSet<PeerId>,
    /// Since when another server reaches more of the voters than this one, which leads.
    outreached: Option<Time>,
    /// Links between voters that are cut, each by the lower and the higher of the two, and since when.
    cut: BTreeMap<(PeerId, PeerId), Time>,
}

impl Reach {
    /// Another server reaches more of the voters than this one, which leads. Whether that has lasted; if so, it is asked
    /// again after as long.
    fn is_outreached(&mut self, now: Time) -> bool {
        let since = *self.outreached.get_or_insert(now);
        self.outreached.take_if(|_| now.since(since) >= LASTS).is_some()
    }

    /// Takes note of the links that are down.
    fn miss(&mut self, now: Time, cut: BTreeSet<(PeerId, PeerId)>) {
        self.cut.retain(|link, _| cut.contains(link));
        for link in cut {
            self.cut.entry(link).or_insert(now);
        }
    }

    /// The links that are cut.
    pub(super) fn cut(&self, now: Time) -> BTreeSet<(PeerId, PeerId)> {
        let lasts = self.cut.iter().filter(|(_, since)| now.since(**since) >= CUT_AFTER);
        lasts.map(|(link, _)| *link).collect()
    }

    /// What holds between any two happenings.
    pub(super) fn check(&self, now: Time, me: PeerId) {
        assert!(!self.told.contains(&me), "a server is said to be linked with itself");
        assert!(self.told.len() <= VOTERS_LEN_MAX, "more servers are reached than can be told");
        assert!(self.outreached.is_none_or(|since| since <= now), "another server will reach more voters");
        assert!(self.cut.keys().all(|(low, high)| low < high), "a cut link is known by another name");
    }
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    /// Who of the servers is linked with which servers: this one as it is, the linked ones as they say.
    pub(super) fn reach(&self) -> BTreeMap<PeerId, BTreeSet<PeerId>> {
        let mut reach: BTreeMap<_, _> =
            self.servers.iter().map(|(peer, it)| (*peer, it.reach.clone())).collect();
        reach.insert(self.me.peer, self.servers.keys().copied().take(VOTERS_LEN_MAX).collect());
        reach
    }

    /// Tells the linked servers whom this one reaches; a leader that others outreach hands over to the one that reaches
    /// most.
    pub(super) fn review_reach(&mut self, node: &Node<W, C>, now: Time) {
        let mut reach = self.reach();
        let own = reach.remove(&node.own.peer).unwrap_or_default();
        if own != self.reach.told {
            self.reach.told.clone_from(&own);
            let frame = Frame::Reach { servers: own.clone() };
            for id in node.links.of_role(Role::Server) {
                node.links.send(id, &frame);
            }
        }
        let state = self.raft.state();
        if state.role != consensus::Role::Leader || node.stopping {
            self.reach.outreached = None;
            return;
        }
        // Only who can take over: with the disk that has the vote, with the log, and alive.
        let committed = state.committed.unwrap_or(0);
        let can_lead = |peer: &PeerId| {
            let follower = self.servers.get(peer).and_then(|it| state.followers.get(&it.id));
            let matched = follower
                .filter(|follower| follower.answers(&node.config.tuning))
                .and_then(|follower| follower.matched);
            matched.is_some_and(|matched| matched.saturating_add(CAUGHT_UP_LAG) >= committed)
        };
        reach.retain(|peer, _| can_lead(peer));
        let Some(better) = farther_reaching(node.own.peer, &own, &reach, &state.members) else {
            self.reach.outreached = None;
            return;
        };
        if self.reach.is_outreached(now) {
            node.host.observe(Event::Warned(format!(
                "server {} can reach servers that this one cannot: transferring leadership to it",
                better.peer.short()
            )));
            self.transfer_to(better);
        }
    }

    /// Notes which links between voters are down.
    pub(super) fn look_for_cut_links(&mut self, now: Time) {
        let voters = self.raft.state().members.voters.iter().map(|voter| voter.peer).collect();
        let cut = cut_links(&voters, &self.reach());
        self.reach.miss(now, cut);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{broken, peer};

    #[test]
    fn what_lasts_counts_and_is_forgotten_when_it_is_over() {
        let mut reach = Reach::default();
        let (now, later) = (Time(1), Time(1).after(LASTS));
        let link = (peer(1), peer(2));
        reach.miss(now, [link].into());
        assert_eq!((reach.cut(later), reach.cut(now.after(CUT_AFTER))), (BTreeSet::new(), [link].into()));
        reach.miss(later, BTreeSet::new());
        assert_eq!(reach.cut(later.after(CUT_AFTER)), BTreeSet::new());
        assert!(!reach.is_outreached(now) && reach.is_outreached(later));
        assert!(!reach.is_outreached(later), "it is asked again after as long");
    }

    #[test]
    fn each_clause_is_tripped_by_what_it_is_about() {
        let many = (0..=VOTERS_LEN_MAX).map(|number| {
            let mut peer = [9; 32];
            peer[..8].copy_from_slice(&(number as u64).to_le_bytes());
            PeerId(peer)
        });
        let cut = BTreeMap::from([((peer(2), peer(1)), Time(0))]);
        for (reach, sentence) in [
            (Reach::default(), ""),
            (
                Reach { told: [peer(1)].into(), ..Reach::default() },
                "a server is said to be linked with itself",
            ),
            (Reach { told: many.collect(), ..Reach::default() }, "more servers are reached than can be told"),
            (
                Reach { outreached: Some(Time(2)), ..Reach::default() },
                "another server will reach more voters",
            ),
            (Reach { cut, ..Reach::default() }, "a cut link is known by another name"),
        ] {
            assert_eq!(broken(|| reach.check(Time(1), peer(1))), sentence);
        }
    }
}
