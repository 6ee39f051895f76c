//! The safety check for retiring a server.

use core::fmt;
use std::collections::BTreeSet;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::id::PeerId;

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
    let voting = removal.voters.iter().filter(|voter| removal.alive.contains(*voter)).count();
    let (needed, voters, present) = (majority(removal.voters.len()), removal.voters.len(), voting);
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

    #[test]
    fn retiring_is_refused_where_the_majority_would_be_lost() {
        let removal = |voters: &[u8], alive: &[u8], target: u8, dead: bool| Removal {
            voters: voters.iter().map(|number| peer(*number)).collect(),
            alive: alive.iter().map(|number| peer(*number)).collect(),
            target: peer(target),
            listed: voters.contains(&target),
            dead,
            asked: peer(1),
        };
        let refused = |removal: Removal| may_retire(&removal, &Strict).expect_err("refused").to_string();
        assert!(refused(removal(&[1, 2, 3], &[1, 2, 3], 9, false)).contains("has no vote"));
        assert!(refused(removal(&[1, 2, 3], &[1, 2, 3], 3, true)).contains("it is still reachable"));
        assert!(refused(removal(&[1, 2, 3], &[1, 2], 3, false)).contains("use --dead"));
        assert!(refused(removal(&[1, 2, 3], &[1, 3], 3, false)).contains("majority would be lost"));
        assert!(
            refused(removal(&[1, 2, 3], &[1], 3, true))
                .contains("1 of 3 voters are reachable and 2 are needed")
        );
        assert!(refused(removal(&[1], &[1], 1, false)).contains("majority would be lost"));

        assert_eq!(may_retire(&removal(&[1, 2, 3, 4], &[1, 2, 3, 4], 4, false), &Strict), Ok(None));
        let advice = may_retire(&removal(&[1, 2, 3], &[1, 2, 3], 3, false), &Strict)
            .expect("allowed")
            .expect("advice");
        assert!(advice.contains("add a server before removing one"));
        let advice =
            may_retire(&removal(&[1, 2, 3], &[1, 2], 3, true), &Strict).expect("allowed").expect("advice");
        assert!(advice.starts_with("two servers remain"));
        // Two cannot agree that one of them is gone, nor can two of four.
        assert!(refused(removal(&[1, 2], &[1, 2], 2, false)).contains("majority would be lost"));
        assert!(refused(removal(&[1, 2, 3, 4], &[1, 2, 4], 4, false)).contains("majority would be lost"));
        let advice =
            may_retire(&removal(&[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5], 5, false), &Strict).expect("allowed");
        assert_eq!(
            advice.expect("advice"),
            "4 servers remain: an even number tolerates no more failures than 3"
        );
    }

    #[test]
    fn a_dead_server_without_a_vote_is_retired_as_long_as_it_is_listed() {
        let left = Removal {
            voters: [peer(1), peer(2)].into(),
            alive: [peer(1), peer(2)].into(),
            asked: peer(1),
            target: peer(3),
            listed: true,
            dead: true,
        };
        assert!(may_retire(&left, &Strict).is_ok());
        let refused = |removal: Removal| may_retire(&removal, &Strict).expect_err("refused").to_string();
        assert!(refused(Removal { listed: false, ..left.clone() }).contains("has no vote"));
        assert!(refused(Removal { dead: false, ..left.clone() }).contains("has no vote"));
        assert!(
            refused(Removal { alive: [1, 2, 3].map(peer).into(), ..left.clone() })
                .contains("it is still reachable")
        );
        assert!(refused(Removal { asked: peer(4), ..left.clone() }).contains("the queried server"));
        assert!(refused(Removal { alive: [peer(1)].into(), ..left }).contains("1 of 2 voters are reachable"));
    }

    #[test]
    fn a_build_without_the_rule_loses_the_majority() {
        let removal = Removal {
            voters: [peer(1), peer(2), peer(3)].into(),
            alive: [peer(1), peer(3)].into(),
            asked: peer(3),
            target: peer(3),
            listed: true,
            dead: false,
        };
        assert!(may_retire(&removal, &Strict).is_err());
        assert!(may_retire(&removal, &Without(Check::MajorityKept)).is_ok());
    }
}
