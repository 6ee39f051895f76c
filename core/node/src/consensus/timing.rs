//! The heartbeat and election timers, which replace those of openraft.
//!
//! openraft uses fixed timeouts and ignores later replies, so distant servers would elect no leader, or one whose lease
//! has always expired. It is therefore configured with the longest acceptable timeouts, and its timers are disabled.
//! This module triggers frequent heartbeats, and elections after a timeout that adapts to the measured round trips.
//!
//! All constants are in heartbeat intervals. A voter that has not heard from its leader for [`SILENCE`] waits a random
//! one to two election timeouts more, and then starts a pre-vote. The election timeout is three round trips, so that
//! two candidates that collide rarely do so again.
//!
//! A voter that knows that its leader's process has ended waives the lease, and starts pre-votes at once. They succeed
//! only if a majority has the same evidence, or has timed out.
//!
//! Only a leader keeps openraft's election timer. There it fires only after a leadership transfer has expired, and it is
//! the only way out of that state: the leader sends no heartbeats, accepts no writes, and ignores a triggered election.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures_channel::mpsc::UnboundedReceiver;
use futures_util::{StreamExt, stream};
use openraft::ServerState;
use openraft::raft::TransferLeaderRequest;
use openraft_rt::{AsyncRuntime, Instant, Select2, WatchReceiver};
use zipnet_core::crypto::random::Random;

use super::machine::Machine;
use super::network::{Raft, Rpc};
use super::types::Vote;
use crate::world::World;

/// The leader lease. A voter grants no vote for this long after it last heard from the leader, and a leader that no
/// quorum has acknowledged for this long refuses writes. It exceeds a round trip plus a heartbeat interval.
pub(super) const LEASE: u32 = 8;
/// How long the leader may be silent before a follower's election timeout starts.
const SILENCE: u32 = 6;
/// The election timeout when round trips are short or unknown.
const ELECTION_TIMEOUT_MIN: u32 = 3;
/// Caps the election timeout, so that neither a slow path nor deliberately late replies postpone elections further.
const ELECTION_TIMEOUT_MAX: u32 = 12;
/// After a leader's process has ended, the first pre-vote waits for a heartbeat interval divided by this. Each further one
/// waits twice as long, because the other voters may learn of the end later.
const HURRY: u32 = 10;

const _: () = assert!(SILENCE + ELECTION_TIMEOUT_MIN > LEASE, "the first voter that is asked would refuse");

/// The randomized election timeout, if a majority replies within `round_trip`. `jitter` is in thousandths.
fn election_timeout(heartbeat: Duration, round_trip: Duration, jitter: u32) -> Duration {
    let base = (round_trip * 3).clamp(heartbeat * ELECTION_TIMEOUT_MIN, heartbeat * ELECTION_TIMEOUT_MAX);
    randomized(base, jitter)
}

fn randomized(base: Duration, jitter: u32) -> Duration {
    base + base * jitter / 1000
}

/// Triggers heartbeats while this node leads and elections while it does not, until consensus stops. `ended_terms` has
/// the votes of leaders whose processes have ended.
pub(super) async fn run<W: World, M: Machine, T>(
    raft: Raft<W, M>,
    rpc: Rpc<T>,
    heartbeat: Duration,
    mut random: Random,
    ended_terms: UnboundedReceiver<Vote>,
) {
    let mut draw = || u32::try_from(random.below(1000)).unwrap_or_default();
    // Consensus outlives its handles.
    let mut ended_terms = ended_terms.chain(stream::pending());
    let mut metrics = raft.server_metrics();
    // Start with an election, so that a sole voter does not wait for a timeout.
    let mut goes_on = raft.trigger().elect(true).await.is_ok();
    let (mut acted, mut jitter) = (Instant::now(), draw());
    // The vote of a leader that has ended, and the wait before the next pre-vote.
    let mut hurry: Option<(Vote, Duration)> = None;
    while goes_on {
        let (leads, voters) = {
            let metrics = metrics.borrow_and_update();
            let voters: BTreeSet<_> = metrics.membership_config.voter_ids().map(|id| id.0).collect();
            (metrics.state == ServerState::Leader, voters)
        };
        if raft.runtime_config().is_elect_enabled() != leads {
            raft.runtime_config().elect(leads);
        }
        let due = if leads {
            acted + heartbeat
        } else {
            let heard = raft.with_raft_state(move |state| {
                let vote = state.vote_ref();
                let follows = vote.committed && vote.leader_id.term > 0;
                let silence = if follows { heartbeat * SILENCE } else { Duration::ZERO };
                (*vote, state.vote_last_modified().map(|heard| heard + silence))
            });
            let Ok((vote, heard)) = heard.await else { return };
            let timeout = election_timeout(heartbeat, rpc.round_trip(&voters), jitter);
            hurry.take_if(|(ended, wait)| *ended != vote || *wait > timeout);
            match hurry {
                Some((_, wait)) => acted + randomized(wait, jitter),
                None => heard.map_or(acted, |heard| heard.max(acted)) + timeout,
            }
        };
        let left = due.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            let (changed, ended) = (pin!(metrics.changed()), pin!(ended_terms.next()));
            match W::Runtime::timeout(left, W::Runtime::select2(changed, ended)).await {
                Ok(Select2::First(Err(_))) => return,
                Ok(Select2::Second(Some(vote))) => {
                    // A transfer to another node is openraft's only way to end a lease.
                    let waiver = TransferLeaderRequest::new(vote, vote.leader_id.voted_for, None);
                    goes_on = raft.handle_transfer_leader(waiver).await.is_ok();
                    (acted, hurry) = (Instant::now(), Some((vote, heartbeat / HURRY)));
                }
                Ok(Select2::First(Ok(())) | Select2::Second(None)) | Err(_) => {}
            }
            continue;
        }
        hurry = hurry.map(|(vote, wait)| (vote, wait * 2));
        (acted, jitter) = (Instant::now(), draw());
        let trigger = raft.trigger();
        goes_on = if leads { trigger.heartbeat().await } else { trigger.elect(true).await }.is_ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_follow_the_paths_and_are_not_put_off_for_ever() {
        let election_timeout = |round_trip, jitter| {
            election_timeout(Duration::from_millis(500), Duration::from_millis(round_trip), jitter)
                .as_millis()
        };
        assert_eq!((election_timeout(0, 0), election_timeout(0, 999)), (1_500, 2_998));
        assert_eq!(
            (election_timeout(500, 0), election_timeout(500, 500)),
            (1_500, 2_250),
            "as if there were no path at all"
        );
        assert_eq!((election_timeout(1_000, 0), election_timeout(1_000, 500)), (3_000, 4_500));
        assert_eq!((election_timeout(2_000, 0), election_timeout(60_000, 1_000)), (6_000, 12_000));
    }
}
