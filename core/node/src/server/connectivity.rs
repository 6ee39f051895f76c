//! Connectivity between servers: which links are cut, and whether a better connected server should lead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zipnet_core::checks::Checks;
use zipnet_core::types::id::{PeerId, RaftId, Role};
use zipnet_core::types::time::Time;
use zipnet_link::connection::frame::{FRAME_BYTES_MAX, Frame, VOTERS_LEN_MAX};
use zipnet_link::connection::transport::IDLE_TIMEOUT;
use zipnet_link::endpoint::BACKOFF_MAX;
use zipnet_link::event::Event;
use zipnet_link::host::Host;

use super::ServerDriver;
use super::links::LinkedServer;
use crate::consensus;
use crate::event::Observer;
use crate::host::Node;
use crate::server::members::{CAUGHT_UP_LAG, cut_links, farther_reaching};

/// Leadership is transferred to a server that has reached more voters than the leader for this long.
const TRANSFER_AFTER: Duration = Duration::from_secs(5);

/// A link counts as cut after being down for this long. The server that reports reaching both ends may have died, and
/// its own link has to time out first.
const CUT_AFTER: Duration = IDLE_TIMEOUT.saturating_add(Duration::from_secs(1));

const _: () = assert!(VOTERS_LEN_MAX * (32 + 10) < FRAME_BYTES_MAX, "voters with store ids fit a frame");
const _: () = assert!(BACKOFF_MAX.as_millis() <= TRANSFER_AFTER.as_millis(), "a redial comes first");

/// This server's view of the connectivity.
#[derive(Debug, Default)]
pub(super) struct Reach {
    /// The set of linked servers that was last sent to them.
    pub(super) told: BTreeSet<PeerId>,
    /// On a leader: since when another server has reached more voters.
    outreached_since: Option<Time>,
    /// When each link between voters went down. The lower peer id comes first.
    cut: BTreeMap<(PeerId, PeerId), Time>,
    /// The voters among which `cut` was searched. `None` if a link or a report has changed since.
    searched: Option<BTreeSet<PeerId>>,
}

impl Reach {
    /// Called on a leader while another server reaches more voters. Returns true once per [`TRANSFER_AFTER`].
    fn is_transfer_due(&mut self, now: Time) -> bool {
        let since = *self.outreached_since.get_or_insert(now);
        self.outreached_since.take_if(|_| now.since(since) >= TRANSFER_AFTER).is_some()
    }

    /// Replaces the set of links that are down. Those that stay down keep their time.
    fn set_down(&mut self, now: Time, cut: BTreeSet<(PeerId, PeerId)>) {
        self.cut.retain(|link, _| cut.contains(link));
        for link in cut {
            self.cut.entry(link).or_insert(now);
        }
    }

    /// Notes a handshake. The link is down until the peer reports it too, but that time counts from now.
    pub(super) fn linked(&mut self, me: PeerId, peer: PeerId) {
        self.cut.remove(&(me.min(peer), me.max(peer)));
        self.invalidate_search();
    }

    /// Notes that a link or a peer's report has changed, so that cut links are searched again.
    pub(super) fn invalidate_search(&mut self) {
        self.searched = None;
    }

    /// The links that have been down for [`CUT_AFTER`].
    fn cut(&self, now: Time) -> BTreeSet<(PeerId, PeerId)> {
        let expired = self.cut.iter().filter(|(_, since)| now.since(**since) >= CUT_AFTER);
        expired.map(|(link, _)| *link).collect()
    }

    /// Asserts the invariants that hold between events.
    pub(super) fn check(&self, now: Time, me: PeerId) {
        assert!(!self.told.contains(&me), "the server reports a link with itself");
        assert!(
            self.told.len() <= VOTERS_LEN_MAX,
            "the server reports {} links, above the limit of {VOTERS_LEN_MAX}",
            self.told.len()
        );
        assert!(
            self.outreached_since.is_none_or(|since| since <= now),
            "the leadership transfer timer starts at {:?}, after the current time {now:?}",
            self.outreached_since
        );
        assert!(
            self.cut.keys().all(|(low, high)| low < high),
            "a cut link is not stored with the lower peer id first"
        );
    }
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    /// The servers that each server is linked with: this one's own links, and those that its peers report.
    pub(super) fn reach(&self) -> BTreeMap<PeerId, BTreeSet<PeerId>> {
        let mut reach: BTreeMap<_, _> =
            self.servers.iter().map(|(peer, it)| (*peer, it.reach.clone())).collect();
        reach.insert(self.me.peer, self.own_reach());
        reach
    }

    /// Sends this server's links to the linked servers if they have changed.
    pub(super) fn tell_reach(&mut self, node: &Node<W, C>) {
        let own = self.own_reach();
        if own != self.reach.told {
            self.reach.told.clone_from(&own);
            let frame = Frame::Reach { servers: own };
            for id in node.links.of_role(Role::Server) {
                node.links.send(id, &frame);
            }
        }
    }

    fn own_reach(&self) -> BTreeSet<PeerId> {
        self.servers.keys().copied().take(VOTERS_LEN_MAX).collect()
    }

    /// Sends this server's links to its peers. A leader also transfers leadership to the best connected server, if that
    /// server reaches more voters.
    pub(super) fn review_reach(&mut self, node: &Node<W, C>, now: Time) {
        self.tell_reach(node);
        let state = self.raft.state();
        let is_reached =
            |voter: &RaftId| voter.peer == node.own.peer || self.reach.told.contains(&voter.peer);
        if state.role != consensus::Role::Leader
            || node.stopping
            || state.members.voters.iter().all(is_reached)
        {
            self.reach.outreached_since = None;
            return;
        }
        let mut reach = self.reach();
        let own = reach.remove(&node.own.peer).unwrap_or_default();
        // A candidate must have the store that holds its vote, be caught up, and respond.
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
            self.reach.outreached_since = None;
            return;
        };
        if self.reach.is_transfer_due(now) {
            node.host.observe(Event::Warned(format!(
                "server {} can reach servers that this one cannot: transferring leadership to it",
                better.peer.short()
            )));
            self.transfer_to(better);
        }
    }

    /// Records which links between voters are down. The search is quadratic, so it runs only after a change.
    pub(super) fn look_for_cut_links(&mut self, now: Time) {
        let voters = self.raft.state().members.voters.iter().map(|voter| voter.peer).collect();
        if self.reach.searched.as_ref() != Some(&voters) {
            let cut = cut_links(&voters, &self.reach());
            self.reach.set_down(now, cut);
            self.reach.searched = Some(voters);
        }
    }

    /// The cut links for the status. A server reports a lost link at once, but a new one only after a timer that may be
    /// late. So a link counts as up if either end reports it, or if it has carried a report to this server.
    pub(super) fn shown_cut_links(&self, now: Time) -> BTreeSet<(PeerId, PeerId)> {
        let confirms = |reporter: &PeerId, other: &PeerId| {
            let Some(server) = self.servers.get(reporter) else { return false };
            if *other == self.me.peer { server.has_reported } else { server.reach.contains(other) }
        };

        let mut cut = self.reach.cut(now);
        cut.retain(|(one, other)| !confirms(one, other) && !confirms(other, one));
        cut
    }

    pub(super) fn check_state_of_reach(&self, node: &Node<W, C>, state: &consensus::State, now: Time) {
        let (Reach { told, outreached_since, cut, searched }, voters) = (&self.reach, state.members.peers());
        assert!(
            told.iter().eq(self.servers.keys().take(VOTERS_LEN_MAX)),
            "the links reported to peers differ from the linked servers"
        );
        assert_eq!(
            searched.as_ref(),
            Some(&voters),
            "the last search for cut links did not cover the current voters"
        );

        let links = |peer: &PeerId| {
            (*peer == self.me.peer).then_some(told).or(self.servers.get(peer).map(|it| &it.reach))
        };
        let reports = Vec::from_iter(voters.iter().filter_map(|voter| Some((*voter, links(voter)?))));
        let mut down = BTreeSet::new();
        for (one, reached) in &reports {
            for other in voters.difference(reached).filter(|other| *other != one) {
                if reports.iter().any(|(_, third)| third.contains(one) && third.contains(other)) {
                    down.insert((*one.min(other), *one.max(other)));
                }
            }
        }
        assert!(
            cut.keys().eq(&down),
            "the cut links differ from the {} that follow from the reports",
            down.len()
        );
        let shown = self.reach.cut(now);
        for (link, since) in cut {
            let (is_shown, age) = (shown.contains(link), now.since(*since));
            assert!(
                !is_shown || age > IDLE_TIMEOUT,
                "link {link:?} counts as cut after {age:?}, within the idle timeout"
            );
            assert!(
                is_shown || age < IDLE_TIMEOUT * 2,
                "link {link:?} has been down for {age:?}, but is not shown as cut"
            );
        }

        if let Some(since) = *outreached_since {
            assert!(
                state.role == consensus::Role::Leader && !node.stopping,
                "a leadership transfer is pending on a server that is stopping or not the leader"
            );
            assert!(
                now.since(since) < TRANSFER_AFTER,
                "the leadership transfer pending since {since:?} is overdue at {now:?}"
            );
            let reaches_more = |it: &&LinkedServer| {
                let mut others = voters.iter().filter(|voter| ![self.me.peer, it.id.peer].contains(voter));
                others.clone().all(|voter| it.reach.contains(voter) || !told.contains(voter))
                    && others.any(|voter| it.reach.contains(voter) && !told.contains(voter))
            };
            let can_lead = |it: &LinkedServer| {
                let follower = state.followers.get(&it.id).copied().unwrap_or_default();
                let lag =
                    follower.matched.map(|matched| state.committed.unwrap_or(0).saturating_sub(matched));
                follower.answers(&node.config.tuning) && lag.is_some_and(|lag| lag <= CAUGHT_UP_LAG)
            };
            assert!(
                self.servers.values().filter(reaches_more).any(can_lead),
                "a leadership transfer is pending, but no better connected server can lead"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{broken, peer};

    #[test]
    fn what_lasts_counts_and_is_forgotten_when_it_is_over() {
        let mut reach = Reach::default();
        let (now, later) = (Time(1), Time(1).after(TRANSFER_AFTER));
        let link = (peer(1), peer(2));
        reach.set_down(now, [link].into());
        assert_eq!((reach.cut(later), reach.cut(now.after(CUT_AFTER))), (BTreeSet::new(), [link].into()));
        reach.set_down(later, BTreeSet::new());
        assert_eq!(reach.cut(later.after(CUT_AFTER)), BTreeSet::new());
        assert!(!reach.is_transfer_due(now) && reach.is_transfer_due(later));
        assert!(!reach.is_transfer_due(later), "it is asked again after as long");
    }

    #[test]
    fn each_clause_is_tripped_by_what_it_is_about() {
        let many = (0..=VOTERS_LEN_MAX).map(|number| {
            let mut peer = [9; 32];
            peer[..8].copy_from_slice(&(number as u64).to_le_bytes());
            PeerId(peer)
        });
        let cut = BTreeMap::from([((peer(2), peer(1)), Time(0))]);
        let too_many =
            format!("the server reports {} links, above the limit of {VOTERS_LEN_MAX}", VOTERS_LEN_MAX + 1);
        for (reach, sentence) in [
            (Reach::default(), ""),
            (Reach { told: [peer(1)].into(), ..Reach::default() }, "the server reports a link with itself"),
            (Reach { told: many.collect(), ..Reach::default() }, &too_many),
            (
                Reach { outreached_since: Some(Time(2)), ..Reach::default() },
                "the leadership transfer timer starts at Some(Time(2)), after the current time Time(1)",
            ),
            (Reach { cut, ..Reach::default() }, "a cut link is not stored with the lower peer id first"),
        ] {
            assert_eq!(broken(|| reach.check(Time(1), peer(1))), sentence);
        }
    }
}
