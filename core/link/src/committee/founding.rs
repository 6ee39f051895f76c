//! What a server without a log is waiting for, and the advice that its operator gets.

use zipnet_core::types::id::PeerId;

use crate::committee::members::majority;

/// The next step of a server without a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Create a log.
    Found,
    /// Wait for this server's log.
    Follow(PeerId),
    /// Wait for this server's log, which cannot continue because too many of its voters have lost their disks.
    MajorityLost(PeerId),
    /// Wait for the log of the server that it voted for.
    Chose,
    /// Wait for a majority of the former voters.
    Wait {
        /// The size of that majority, including this server.
        needed: usize,
        /// The unreachable voters, in order.
        missing: Vec<PeerId>,
    },
    /// Wait for the operator; do not create a log.
    Ask,
}

/// Whether the voters that still have their disks can never be a majority again.
#[must_use]
pub const fn is_majority_lost(voters: usize, lost: usize) -> bool {
    lost > 0 && voters.saturating_sub(lost) < majority(voters)
}

/// The operator's advice for a lost majority.
pub const MAJORITY_LOST: &str = "the majority is lost: too many voters are running without the disks that hold their votes. \
    If those disks still exist, start the servers on them (check ZIPNET_STATE_DIR). Otherwise the log cannot continue: start \
    a new one with ZIPNET_NEW_LOG=true, as docs/procedures/recover-from-losing-most-disks.md describes";

/// The status text for a server that has been without a log for some time.
#[must_use]
pub fn explain(step: &Step) -> Option<String> {
    let decide =
        "restart exactly one of the servers with ZIPNET_NEW_LOG=true, and remove the variable afterwards";
    match step {
        Step::Found => None,
        Step::MajorityLost(peer) => {
            Some(format!("not in the committee: server {} has a log, but {MAJORITY_LOST}", peer.short()))
        }
        Step::Follow(peer) => Some(format!(
            "not in the committee yet: server {} has a log, but the leader has not sent it to this server. \
             Check that the leader can reach this server, and check ZIPNET_ALLOWED_SERVERS there",
            peer.short()
        )),
        Step::Chose => Some(format!(
            "not in the committee yet: this server voted for another server, but has not received the log \
             from it. Start the servers that had a log; if they are permanently lost, {decide}"
        )),
        Step::Wait { needed, missing } => {
            let missing: Vec<_> = missing.iter().map(PeerId::short).collect();
            Some(format!(
                "not in the committee yet: the log was set aside, and starting a new one takes a majority \
                 of its former voters; {needed} are needed, not reached: {}. Start these with the same \
                 committee secret and build; if most of the servers are permanently lost, {decide}",
                missing.join(", ")
            ))
        }
        Step::Ask => Some(format!(
            "not in the committee yet: no reachable server has a log. In a new instance, start all \
             servers. Otherwise, start the servers that have the log, or check ZIPNET_BOOTSTRAP; if the \
             committee is new, or most of its state is permanently lost, {decide}"
        )),
    }
}
