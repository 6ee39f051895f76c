//! When a leader reports, and when a voter stands for election.
//!
//! openraft has one time for all paths. What is answered later than that counts for nothing, so that servers far from each
//! other have no leader, or one that may write nothing. So it is told the longest times here, and its own clocks are off: this
//! module has it report often, and stand for election after a time that follows the replies.
//!
//! All times are in heartbeats. A voter that has heard nothing for [`SILENCE`] waits for one to two *turns* more, at random,
//! and asks the others. A turn is three round trips, so that two who ask at the same moment seldom do so again.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::ServerState;
use openraft_rt::{AsyncRuntime, Instant, WatchReceiver};
use zipnet_core::crypto::random::Random;

use super::machine::Machine;
use super::network::{Calls, Raft};
use crate::world::World;

/// openraft gives up a report after so long.
pub(super) const REPORT: u32 = 6;
/// For so long after it was heard last, nobody votes against a leader; and a leader that a majority has not answered for so
/// long writes nothing. Longer than a round trip and the wait for the next report.
pub(super) const LEASE: u32 = 8;
/// How long a leader may be silent before anybody wants to take over.
const SILENCE: u32 = 6;
/// A turn where replies are quick, or nobody has replied yet.
const TURN_MIN: u32 = 3;
/// No path makes a turn longer, and nobody who answers late on purpose.
const TURN_MAX: u32 = 12;

const _: () = assert!(SILENCE + TURN_MIN > LEASE, "whoever is asked first would refuse");

/// The longest round trip with which a group has a leader.
pub(super) fn reply_max(heartbeat: Duration) -> Duration {
    heard_within(heartbeat * REPORT)
}

/// How long a reply is waited for to a request that openraft drops after `given_up`. A little less, so that it is noted how
/// long the reply has taken.
pub(super) fn heard_within(given_up: Duration) -> Duration {
    given_up * 15 / 16
}

/// How long a voter waits that follows nobody, if a majority answers within `round_trip`. `share` is drawn, up to 1,000.
fn wait(heartbeat: Duration, round_trip: Duration, share: u32) -> Duration {
    let turn = (round_trip * 3).clamp(heartbeat * TURN_MIN, heartbeat * TURN_MAX);
    turn + turn * share / 1000
}

/// Has a node report while it leads, and stand for election when that is due, until consensus ends.
pub(super) async fn keep<W: World, M: Machine, T>(
    raft: Raft<W, M>,
    calls: Calls<T>,
    heartbeat: Duration,
    mut random: Random,
) {
    let mut draw = || u32::try_from(random.below(1000)).unwrap_or_default();
    let mut metrics = raft.server_metrics();
    // Whoever votes alone has nobody to wait for.
    let mut goes_on = raft.trigger().elect(true).await.is_ok();
    let (mut acted, mut share) = (Instant::now(), draw());
    while goes_on {
        let (leads, voters) = {
            let metrics = metrics.borrow_and_update();
            let voters: BTreeSet<_> = metrics.membership_config.voter_ids().map(|id| id.0).collect();
            (metrics.state == ServerState::Leader, voters)
        };
        let due = if leads {
            acted + heartbeat
        } else {
            let heard = raft.with_raft_state(move |state| {
                let vote = state.vote_ref();
                let follows = vote.committed && vote.leader_id.term > 0;
                let silence = if follows { heartbeat * SILENCE } else { Duration::ZERO };
                state.vote_last_modified().map(|heard| heard + silence)
            });
            let Ok(heard) = heard.await else { return };
            heard.map_or(acted, |heard| heard.max(acted)) + wait(heartbeat, calls.round_trip(&voters), share)
        };
        let left = due.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            match W::Runtime::timeout(left, metrics.changed()).await {
                Ok(Err(_)) => return,
                // Something is different, or it may be due.
                Ok(Ok(())) | Err(_) => continue,
            }
        }
        (acted, share) = (Instant::now(), draw());
        let trigger = raft.trigger();
        goes_on = if leads { trigger.heartbeat().await } else { trigger.elect(true).await }.is_ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_follow_the_paths_and_are_not_put_off_for_ever() {
        let wait = |round_trip, share| {
            wait(Duration::from_millis(500), Duration::from_millis(round_trip), share).as_millis()
        };
        assert_eq!((wait(0, 0), wait(0, 999)), (1_500, 2_998));
        assert_eq!((wait(500, 0), wait(500, 500)), (1_500, 2_250), "as if there were no path at all");
        assert_eq!((wait(1_000, 0), wait(1_000, 500)), (3_000, 4_500));
        assert_eq!((wait(2_000, 0), wait(60_000, 1_000)), (6_000, 12_000));
    }
}
