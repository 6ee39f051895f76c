//! A second connection with one identity.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::{Check, Checks};
use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;

use crate::connection::transport::ConnectionId;

/// How long the older of two connections with one identity has to answer.
pub const CHALLENGE: Duration = Duration::from_secs(2);
/// How many predecessors a process can prove to succeed.
pub(crate) const BEFORE_MAX: usize = 64;

/// An action on a connection. The caller executes them in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Use this connection for the peer.
    Use(ConnectionId),
    /// Send [`Frame::Ping`](crate::connection::frame::Frame::Ping) with this nonce.
    Challenge(ConnectionId, u64),
    /// Close: another connection of the same two processes is kept.
    CloseSpare(ConnectionId),
    /// Close: a newer process of this identity has replaced the connection's process.
    CloseGhost(ConnectionId),
    /// Refuse with [`Refusal::DuplicateIdentity`](crate::connection::frame::Refusal::DuplicateIdentity) and close.
    Refuse(ConnectionId),
}

/// Keeps one connection per peer. If two processes share an identity, the newcomer waits until the older one answers a
/// challenge or [`CHALLENGE`] passes. A newcomer that proves [succession](crate::state_files::succession) does not wait.
#[derive(Clone, Debug)]
pub struct Duplicates {
    own: PeerId,
    peers: BTreeMap<PeerId, Kept>,
    /// The peers with a running challenge, by deadline.
    challenged: BTreeSet<(Time, PeerId)>,
    /// The nonce of the last challenge.
    nonce: u64,
}

#[derive(Clone, Copy, Debug)]
struct Kept {
    current: Arrival,
    /// The newcomer that waits for the decision.
    challenge: Option<Challenge>,
}

#[derive(Clone, Copy, Debug)]
struct Challenge {
    newcomer: Arrival,
    nonce: u64,
    until: Time,
}

/// A connection whose hello passed all other checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The connection.
    pub connection: ConnectionId,
    /// The incarnation in its hello.
    pub incarnation: [u8; 16],
    /// The succession value in its hello.
    pub succession: Digest,
    /// Whether this node opened it.
    pub dialled: bool,
}

impl Duplicates {
    /// Starts without connections. Nonces count up from `seed`, so that peers cannot guess them.
    #[must_use]
    pub const fn new(own: PeerId, seed: u64) -> Self {
        Self { own, peers: BTreeMap::new(), challenged: BTreeSet::new(), nonce: seed }
    }

    /// A connection is up and its hello was accepted.
    pub fn arrive(
        &mut self,
        now: Time,
        peer: PeerId,
        arrival: Arrival,
        checks: &impl Checks,
        out: &mut Vec<Order>,
    ) {
        let own = self.own;
        let Some(kept) = self.peers.get_mut(&peer) else {
            self.peers.insert(peer, Kept { current: arrival, challenge: None });
            out.push(Order::Use(arrival.connection));
            return;
        };
        let is_same = kept.current.incarnation == arrival.incarnation;
        if is_same && is_spare(kept.current, arrival, own < peer) {
            out.push(Order::CloseSpare(arrival.connection));
            return;
        }
        if is_same || follows(&arrival.succession, &kept.current.succession) {
            let former = kept.current.connection;
            out.push(if is_same { Order::CloseSpare(former) } else { Order::CloseGhost(former) });
            kept.current = arrival;
            out.push(Order::Use(arrival.connection));
            // A connection that was queued while this node was paused may belong to a dead process, so challenge it again.
            if let Some(challenge) = &mut kept.challenge {
                self.challenged.remove(&(challenge.until, peer));
                self.nonce = self.nonce.wrapping_add(1);
                (challenge.nonce, challenge.until) = (self.nonce, now.after(CHALLENGE));
                self.challenged.insert((challenge.until, peer));
                out.push(Order::Challenge(arrival.connection, challenge.nonce));
            }
            return;
        }
        if !checks.enforce(Check::UniqueIdentity) {
            kept.current = arrival;
            out.push(Order::Use(arrival.connection));
            return;
        }
        match &mut kept.challenge {
            None => {
                self.nonce = self.nonce.wrapping_add(1);
                let until = now.after(CHALLENGE);
                kept.challenge = Some(Challenge { newcomer: arrival, nonce: self.nonce, until });
                self.challenged.insert((until, peer));
                out.push(Order::Challenge(kept.current.connection, self.nonce));
            }
            Some(challenge) if challenge.newcomer.incarnation == arrival.incarnation => {
                if is_spare(challenge.newcomer, arrival, own < peer) {
                    out.push(Order::CloseSpare(arrival.connection));
                } else {
                    out.push(Order::CloseSpare(challenge.newcomer.connection));
                    challenge.newcomer = arrival;
                }
            }
            // The latest newcomer is the most likely to be alive.
            Some(challenge) => {
                out.push(Order::CloseGhost(challenge.newcomer.connection));
                challenge.newcomer = arrival;
            }
        }
    }

    /// Handles a pong.
    pub fn answer(&mut self, peer: PeerId, connection: ConnectionId, nonce: u64, out: &mut Vec<Order>) {
        let Some(kept) = self.peers.get_mut(&peer) else { return };
        let Some(challenge) = kept.challenge else { return };
        if kept.current.connection == connection && challenge.nonce == nonce {
            kept.challenge = None;
            self.challenged.remove(&(challenge.until, peer));
            out.push(Order::Refuse(challenge.newcomer.connection));
        }
    }

    /// A connection is gone, for whatever reason. Returns whether it was the last one used for the peer.
    pub fn closed(&mut self, peer: PeerId, connection: ConnectionId, out: &mut Vec<Order>) -> bool {
        let Some(kept) = self.peers.get_mut(&peer) else { return false };
        if kept.current.connection == connection {
            let Some(challenge) = kept.challenge.take() else {
                self.peers.remove(&peer);
                return true;
            };
            self.challenged.remove(&(challenge.until, peer));
            kept.current = challenge.newcomer;
            out.push(Order::Use(challenge.newcomer.connection));
        } else if let Some(challenge) =
            kept.challenge.take_if(|challenge| challenge.newcomer.connection == connection)
        {
            self.challenged.remove(&(challenge.until, peer));
        }
        false
    }

    /// Ends the challenges that have timed out. Safe to call at any time.
    pub fn tick(&mut self, now: Time, out: &mut Vec<Order>) {
        while let Some((until, peer)) = self.challenged.first().copied().filter(|(until, _)| *until <= now) {
            self.challenged.remove(&(until, peer));
            let Some(kept) = self.peers.get_mut(&peer) else { continue };
            let Some(challenge) = kept.challenge.take() else { continue };
            out.push(Order::CloseGhost(kept.current.connection));
            out.push(Order::Use(challenge.newcomer.connection));
            kept.current = challenge.newcomer;
        }
    }

    /// When to call [`Duplicates::tick`]. Called after every loop event, so it must not scan the peers.
    #[must_use]
    pub fn deadline(&self) -> Time {
        self.challenged.first().map_or(Time::NEVER, |(until, _)| *until)
    }

    /// `admitted` has every connection whose hello was accepted, and whether it waits for a challenge to end.
    pub(crate) fn check_state(
        &self,
        now: Time,
        admitted: impl Iterator<Item = (PeerId, ConnectionId, bool)>,
    ) {
        let mut connections = 0;
        for (peer, id, waits) in admitted {
            let kept = self.peers.get(&peer);
            let arrival =
                kept.and_then(|kept| if waits { Some(kept.challenge?.newcomer) } else { Some(kept.current) });
            assert_eq!(
                arrival.map(|it| it.connection),
                Some(id),
                "a connection of {peer} is neither the current one nor a challenger"
            );
            connections += 1;
        }
        let running = self.peers.iter().filter_map(|(peer, kept)| Some((kept.challenge?.until, *peer)));
        assert_eq!(
            BTreeSet::from_iter(running),
            self.challenged,
            "the challenge deadlines differ from the running challenges"
        );
        assert_eq!(
            self.peers.len() + self.challenged.len(),
            connections,
            "the number of tracked connections differs from the number of admitted ones"
        );
        for (until, _) in &self.challenged {
            assert!(
                now < *until && *until <= now.after(CHALLENGE),
                "a challenge's deadline {until:?} is out of range at {now:?}"
            );
        }
    }

    /// The connection that is used for a peer.
    #[must_use]
    pub fn current(&self, peer: &PeerId) -> Option<ConnectionId> {
        self.peers.get(peer).map(|kept| kept.current.connection)
    }
}

/// Whether the process that sent `later` succeeds the one that sent `earlier` in the same state folder.
#[must_use]
pub fn follows(later: &Digest, earlier: &Digest) -> bool {
    core::iter::successors(Some(before(later)), |value| Some(before(value)))
        .take(BEFORE_MAX)
        .any(|value| value == *earlier)
}

/// The succession value of the preceding process.
#[must_use]
pub fn before(value: &Digest) -> Digest {
    Fields::new(Context::Succession).bytes(&value.0).digest()
}

/// Whether to close the later of two connections between the same two processes.
///
/// Both dialled at once, or one side has lost a connection and the other does not know yet. Both sides keep the one that
/// the lower peer dialled, and among equals the later one.
const fn is_spare(earlier: Arrival, later: Arrival, prefers_dialled: bool) -> bool {
    earlier.dialled == prefers_dialled && later.dialled != prefers_dialled
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;
    use zipnet_core::crypto::random::Random;

    use super::ConnectionId as Id;
    use super::Order::{Challenge, CloseGhost, CloseSpare, Refuse, Use};
    use super::*;
    use crate::sample::{Without, peer};

    const SECOND: u64 = 1_000_000_000;

    fn arrival(connection: u64, incarnation: u8, dialled: bool) -> Arrival {
        let succession = Digest([incarnation; 32]);
        Arrival { connection: Id(connection), incarnation: [incarnation; 16], succession, dialled }
    }

    /// Peer 5's table of connections with peer 7. Each method returns the orders that it causes.
    #[derive(Clone)]
    struct Table(Duplicates);

    impl Table {
        /// Connection 1 is in use and challenged with nonce 101. Connection 2, of another process, waits.
        fn challenged() -> Self {
            let mut table = Self(Duplicates::new(peer(5), 100));
            assert_eq!(table.arrive(0, arrival(1, 1, false)), [Use(Id(1))]);
            assert_eq!(table.arrive(0, arrival(2, 2, false)), [Challenge(Id(1), 101)]);
            assert_eq!(table.0.deadline(), Time(2 * SECOND));
            table
        }

        fn arrive(&mut self, now: u64, arrival: Arrival) -> Vec<Order> {
            orders(|out| self.0.arrive(Time(now), peer(7), arrival, &Strict, out))
        }

        fn answer(&mut self, connection: u64, nonce: u64) -> Vec<Order> {
            orders(|out| self.0.answer(peer(7), Id(connection), nonce, out))
        }

        fn tick(&mut self, now: u64) -> Vec<Order> {
            orders(|out| self.0.tick(Time(now), out))
        }

        /// Also returns whether it was the peer's last connection.
        fn closed(&mut self, connection: u64) -> (bool, Vec<Order>) {
            let mut out = Vec::new();
            (self.0.closed(peer(7), Id(connection), &mut out), out)
        }
    }

    fn orders(act: impl FnOnce(&mut Vec<Order>)) -> Vec<Order> {
        let mut out = Vec::new();
        act(&mut out);
        out
    }

    #[test]
    fn a_living_node_keeps_its_identity() {
        let mut table = Table::challenged();
        assert_eq!(table.answer(2, 101), [], "only the older connection can answer");
        assert_eq!(table.answer(1, 99), [], "the nonce must match");
        assert_eq!(table.answer(1, 101), [Refuse(Id(2))]);
        assert_eq!(table.0.current(&peer(7)), Some(Id(1)));
        assert_eq!(table.0.deadline(), Time::NEVER);
    }

    #[test]
    fn a_fast_restart_wins_over_its_ghost() {
        let mut table = Table::challenged();
        assert_eq!(table.tick(2 * SECOND - 1), []);
        assert_eq!(table.tick(2 * SECOND), [CloseGhost(Id(1)), Use(Id(2))]);
        assert!(!table.closed(1).0, "the ghost was not in use any more");
        assert!(table.closed(2).0);
    }

    #[test]
    fn a_successor_does_not_wait_for_its_predecessor() {
        let mut table = Table::challenged();
        let older = Arrival { succession: before(&Digest([9; 32])), ..arrival(3, 1, false) };
        table.arrive(1, older);
        // The waiting newcomer is unrelated to both, and keeps waiting.
        let replaced = [CloseGhost(Id(3)), Use(Id(4)), Challenge(Id(4), 103)];
        assert_eq!(table.arrive(2, arrival(4, 9, false)), replaced);
        assert_eq!(table.answer(4, 103), [Refuse(Id(2))]);
        // A late connection of the predecessor does not replace its successor.
        assert_eq!(table.arrive(3, older), [Challenge(Id(4), 104)]);
    }

    #[test]
    fn a_ghost_that_breaks_off_makes_room_at_once() {
        assert_eq!(Table::challenged().closed(1), (false, vec![Use(Id(2))]));
    }

    #[test]
    fn an_old_connection_that_is_read_late_is_no_sign_of_life() {
        let mut table = Table::challenged();
        let asked_anew = [CloseSpare(Id(1)), Use(Id(3)), Challenge(Id(3), 102)];
        assert_eq!(table.arrive(SECOND, arrival(3, 1, false)), asked_anew);
        assert_eq!(table.answer(3, 101), [], "that nonce was for the earlier connection");
        assert_eq!(table.tick(3 * SECOND - 1), []);

        assert_eq!(table.clone().tick(3 * SECOND), [CloseGhost(Id(3)), Use(Id(2))], "it is dead");
        assert_eq!(table.answer(3, 102), [Refuse(Id(2))], "it is alive");
    }

    #[test]
    fn a_newcomer_that_gives_up_leaves_the_older_one_alone() {
        let mut table = Table::challenged();
        assert_eq!(table.closed(2), (false, vec![]));
        assert_eq!(table.tick(Time::NEVER.0), []);
        assert_eq!(table.0.current(&peer(7)), Some(Id(1)));
    }

    #[test]
    fn of_several_newcomers_the_last_one_waits() {
        let mut table = Table::challenged();
        assert_eq!(table.arrive(1, arrival(3, 3, false)), [CloseGhost(Id(2))]);
        assert_eq!(table.tick(2 * SECOND), [CloseGhost(Id(1)), Use(Id(3))]);
    }

    #[test]
    fn crossed_connections_of_one_newcomer_are_one_newcomer() {
        let mut table = Table::challenged();
        // Peer 5 is the lower one, so its own dial is kept.
        assert_eq!(table.arrive(1, arrival(3, 2, true)), [CloseSpare(Id(2))]);
        assert_eq!(table.arrive(2, arrival(4, 2, false)), [CloseSpare(Id(4))]);
        assert_eq!(table.tick(2 * SECOND), [CloseGhost(Id(1)), Use(Id(3))]);
    }

    #[test]
    fn both_sides_keep_the_same_of_two_crossed_connections() {
        // Connection 1 was dialled by peer 5, connection 2 by peer 7.
        for (own, other) in [(5, 7), (7, 5)] {
            for order in [[1, 2], [2, 1]] {
                let mut duplicates = Duplicates::new(peer(own), 0);
                let mut out = Vec::new();
                for connection in order {
                    let arrival = arrival(connection, 1, (connection == 1) == (own == 5));
                    duplicates.arrive(Time(0), peer(other), arrival, &Strict, &mut out);
                }
                assert_eq!(duplicates.current(&peer(other)), Some(Id(1)), "{own} saw {order:?}");
                assert!(out.contains(&CloseSpare(Id(2))));
            }
        }
    }

    #[test]
    fn the_deadline_is_that_of_the_challenge_that_ends_first() {
        let mut random = Random::new([9; 32]);
        let mut duplicates = Duplicates::new(peer(5), 0);
        let (mut now, mut challenged) = (0, 0);
        for connection in 0..20_000 {
            now += random.below(SECOND / 4);
            let who = peer(u8::try_from(10 + random.below(40)).unwrap());
            let mut out = Vec::new();
            match random.below(8) {
                0..=3 => {
                    let incarnation = u8::try_from(random.below(3)).unwrap();
                    let arrival = arrival(connection, incarnation, random.below(2) == 0);
                    duplicates.arrive(Time(now), who, arrival, &Strict, &mut out);
                }
                4 => {
                    if let Some(kept) = duplicates.peers.get(&who).copied() {
                        let nonce = kept.challenge.map_or(0, |challenge| challenge.nonce);
                        duplicates.answer(who, kept.current.connection, nonce, &mut out);
                    }
                }
                5 | 6 => {
                    if let Some(kept) = duplicates.peers.get(&who).copied() {
                        let newcomer = kept.challenge.map(|challenge| challenge.newcomer);
                        let gone = newcomer.filter(|_| random.below(2) == 0).unwrap_or(kept.current);
                        duplicates.closed(who, gone.connection, &mut out);
                    }
                }
                _ => {
                    duplicates.tick(Time(now), &mut out);
                    assert!(duplicates.deadline() > Time(now), "what was due is done");
                }
            }
            let pending = duplicates.peers.values().filter_map(|kept| kept.challenge);
            let first = pending.map(|challenge| challenge.until).min();
            assert_eq!(duplicates.deadline(), first.unwrap_or(Time::NEVER), "after {connection} steps");
            challenged += u32::from(first.is_some());
        }
        assert!(challenged > 1000, "{challenged}");
    }

    #[test]
    fn a_build_without_the_rule_lets_a_second_node_in() {
        let mut duplicates = Duplicates::new(peer(5), 0);
        let mut out = Vec::new();
        let checks = Without(Check::UniqueIdentity);
        duplicates.arrive(Time(0), peer(7), arrival(1, 1, false), &checks, &mut out);
        duplicates.arrive(Time(0), peer(7), arrival(2, 2, false), &checks, &mut out);
        assert_eq!(out, [Use(Id(1)), Use(Id(2))]);
    }
}
