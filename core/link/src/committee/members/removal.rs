//! The safety check for retiring a server.

use core::fmt;
use std::collections::BTreeSet;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::PeerId;

use super::majority;

/// The input of the safety check.
#[derive(Clone, Debug, Default)]
pub struct Removal {
    /// The servers whose vote counts.
    pub voters: BTreeSet<PeerId>,
    /// The reachable voters, and the target if it is reachable.
    pub alive: BTreeSet<PeerId>,
    /// The server that received the command.
    pub asked: PeerId,
    /// The server to retire.
    pub target: PeerId,
    /// Whether the target is registered and not retired, with or without a vote.
    pub listed: bool,
    /// Whether the operator declares the target permanently dead.
    pub dead: bool,
}

/// A refused retirement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoRemoval {
    /// The server that was to be retired.
    pub target: PeerId,
    /// The reason.
    pub why: WhyNot,
}

/// Why a server cannot be retired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhyNot {
    /// It has no vote, and rounds do not wait for it.
    NoVote,
    /// The queried server has no vote, so it cannot declare another one dead.
    NoWord,
    /// It is declared dead, but is reachable.
    StillAlive,
    /// It is unreachable, but not declared dead.
    Silent,
    /// Too few voters are reachable for a majority.
    NoQuorum {
        /// Reachable voters.
        present: usize,
        /// All voters.
        voters: usize,
        /// The size of a majority.
        needed: usize,
    },
    /// The remaining reachable voters would not be a majority.
    MajorityLost {
        /// Reachable voters other than the target.
        alive: usize,
        /// All voters.
        voters: usize,
        /// The size of a majority.
        needed: usize,
    },
}

impl WhyNot {
    /// The stable name used in scenarios.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoVote => "no-vote",
            Self::NoWord => "no-word",
            Self::StillAlive => "still-alive",
            Self::Silent => "silent",
            Self::NoQuorum { .. } | Self::MajorityLost { .. } => "no-majority",
        }
    }
}

impl fmt::Display for NoRemoval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let target = self.target.short();
        match self.why {
            WhyNot::NoVote => write!(f, "retire server {target}: it has no vote in this committee"),
            WhyNot::NoWord => write!(
                f,
                "retire server {target} as dead: the queried server has no vote; run the command on a \
                 voting server"
            ),
            WhyNot::StillAlive => {
                write!(
                    f,
                    "retire server {target} as dead: it is still reachable; retire it without --dead instead"
                )
            }
            WhyNot::Silent => write!(
                f,
                "retire server {target}: it is unreachable, so it cannot sign its retirement; if it is \
                 permanently down, use --dead"
            ),
            WhyNot::NoQuorum { present, voters, needed } => write!(
                f,
                "retire server {target}: {present} of {voters} voters are reachable and {needed} are \
                 needed for a majority"
            ),
            WhyNot::MajorityLost { alive, voters, needed } => write!(
                f,
                "retire server {target}: the majority would be lost: {needed} of {voters} voters would be \
                 needed, with only {alive} reachable; add or restart servers first"
            ),
        }
    }
}

/// Checks that a server can be retired safely. May return advice for the operator, which does not block the command.
///
/// # Errors
/// If the retirement is unsafe or impossible.
pub fn may_retire(removal: &Removal, checks: &impl Checks) -> Result<Option<String>, NoRemoval> {
    let refused = |why| Err(NoRemoval { target: removal.target, why });
    // A server that crashed after announcing its retirement has no vote, but rounds may still wait for it.
    let has_vote = removal.voters.contains(&removal.target);
    let is_listed = removal.dead && removal.listed;
    if !has_vote && !is_listed {
        return refused(WhyNot::NoVote);
    }
    if removal.dead && !removal.voters.contains(&removal.asked) {
        return refused(WhyNot::NoWord);
    }
    let answers = removal.alive.contains(&removal.target);
    if removal.dead && answers && checks.enforce(Check::ProbedDead) {
        return refused(WhyNot::StillAlive);
    }
    if !removal.dead && !answers {
        return refused(WhyNot::Silent);
    }
    let remaining: BTreeSet<_> = removal.voters.iter().filter(|voter| **voter != removal.target).collect();
    let alive = remaining.iter().filter(|voter| removal.alive.contains(**voter)).count();
    let present = removal.voters.intersection(&removal.alive).count();
    let (needed, voters) = (majority(removal.voters.len()), removal.voters.len());
    if present < needed {
        return refused(WhyNot::NoQuorum { present, voters, needed });
    }
    // The target's vote counts until it is gone, so the others must be a majority of all voters.
    if alive < needed && checks.enforce(Check::MajorityKept) {
        return refused(WhyNot::MajorityLost { alive, voters, needed });
    }
    Ok(match remaining.len() {
        2 => Some(
            "two servers remain, and rounds stop if either of them stops: add a server before removing one"
                .to_owned(),
        ),
        even if even.is_multiple_of(2) => Some(format!(
            "{even} servers remain: an even number tolerates no more failures than {}",
            even - 1
        )),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;

    use super::*;
    use crate::sample::{Without, peer};

    fn removal(voters: &[u8], alive: &[u8], target: u8, dead: bool) -> Removal {
        Removal {
            voters: voters.iter().copied().map(peer).collect(),
            alive: alive.iter().copied().map(peer).collect(),
            target: peer(target),
            listed: voters.contains(&target),
            dead,
            asked: peer(1),
        }
    }

    #[track_caller]
    fn assert_refused(removal: Removal, reason: &str) {
        let text = may_retire(&removal, &Strict).expect_err(reason).to_string();
        assert!(text.contains(reason), "{text}");
    }

    #[test]
    fn retiring_is_refused_where_the_majority_would_be_lost() {
        assert_refused(removal(&[1, 2, 3], &[1, 2, 3], 9, false), "has no vote");
        assert_refused(removal(&[1, 2, 3], &[1, 2, 3], 3, true), "it is still reachable");
        assert_refused(removal(&[1, 2, 3], &[1, 2], 3, false), "use --dead");
        assert_refused(removal(&[1, 2, 3], &[1, 3], 3, false), "majority would be lost");
        assert_refused(removal(&[1, 2, 3], &[1], 3, true), "1 of 3 voters are reachable and 2 are needed");
        assert_refused(removal(&[1], &[1], 1, false), "majority would be lost");
        // One of two voters is no majority, and neither are two of four.
        assert_refused(removal(&[1, 2], &[1, 2], 2, false), "majority would be lost");
        assert_refused(removal(&[1, 2, 3, 4], &[1, 2, 4], 4, false), "majority would be lost");

        assert_eq!(may_retire(&removal(&[1, 2, 3, 4], &[1, 2, 3, 4], 4, false), &Strict), Ok(None));
        let advice = |removal| may_retire(&removal, &Strict).expect("allowed").expect("advice");
        assert!(
            advice(removal(&[1, 2, 3], &[1, 2, 3], 3, false)).contains("add a server before removing one")
        );
        assert!(advice(removal(&[1, 2, 3], &[1, 2], 3, true)).starts_with("two servers remain"));
        assert_eq!(
            advice(removal(&[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5], 5, false)),
            "4 servers remain: an even number tolerates no more failures than 3"
        );
    }

    #[test]
    fn a_dead_server_without_a_vote_is_retired_as_long_as_it_is_listed() {
        let left = Removal { listed: true, ..removal(&[1, 2], &[1, 2], 3, true) };
        assert!(may_retire(&left, &Strict).is_ok());
        assert_refused(Removal { listed: false, ..left.clone() }, "has no vote");
        assert_refused(Removal { dead: false, ..left.clone() }, "has no vote");
        assert_refused(
            Removal { alive: [1, 2, 3].map(peer).into(), ..left.clone() },
            "it is still reachable",
        );
        assert_refused(Removal { asked: peer(4), ..left.clone() }, "the queried server");
        assert_refused(Removal { alive: [peer(1)].into(), ..left }, "1 of 2 voters are reachable");
    }

    #[test]
    fn a_build_without_the_rule_loses_the_majority() {
        let removal = Removal { asked: peer(3), ..removal(&[1, 2, 3], &[1, 3], 3, false) };
        assert!(may_retire(&removal, &Strict).is_err());
        assert!(may_retire(&removal, &Without(Check::MajorityKept)).is_ok());
    }
}
