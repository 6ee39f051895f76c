//! Conflict resolution between two servers of one group that have different logs.

use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::LogId;

/// One server's description of its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogView {
    /// The log, if the server has one.
    pub log: Option<LogId>,
    /// Whether it holds a finalized round.
    pub has_records: bool,
    /// Whether the server was force-bootstrapped, and so yields to no other log.
    pub steadfast: bool,
}

/// The result of comparing two logs, for the local side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The logs are the same, or one side has none: link.
    Same,
    /// This side sets its log aside, draws a new store id and joins the other.
    Yield,
    /// The other side must yield; do not link until it has.
    Keep,
    /// Both sides keep their logs; do not link.
    RefuseLink,
}

/// Decides what a server does when it meets another server of its group.
///
/// Each side decides independently, and at most one yields. The peer's claims are unverified, so they never stop this
/// server. At worst it gives up a log without records, and only if `may_yield` says that its operator configured the peer.
#[must_use]
pub fn two_logs(own: LogView, other: LogView, may_yield: bool, checks: &impl Checks) -> Verdict {
    let (Some(own_log), Some(other_log)) = (own.log, other.log) else { return Verdict::Same };
    if own_log == other_log {
        return Verdict::Same;
    }
    match (own.steadfast, other.steadfast) {
        (true, true) => return Verdict::RefuseLink,
        (true, false) => return Verdict::Keep,
        // The peer was force-bootstrapped after a majority of the stores was lost. A server that still has records joins it
        // only by operator action.
        (false, true) if own.has_records => return Verdict::RefuseLink,
        (false, true | false) => {}
    }
    let yields = match (own.has_records, other.has_records) {
        (true, true) => return Verdict::RefuseLink,
        (true, false) => false,
        (false, true) => true,
        (false, false) => other.steadfast || other_log < own_log,
    };
    if yields && may_yield && checks.enforce(Check::LogYields) { Verdict::Yield } else { Verdict::Keep }
}

/// How often one process may give up a log without records. Servers that were bootstrapped by mistake need one or two
/// yields, and each leaves a folder behind.
pub const YIELDS_MAX: u32 = 3;

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;

    use super::*;
    use crate::sample::Without;

    fn view(log: u8, has_records: bool, steadfast: bool) -> LogView {
        LogView { log: Some(LogId([log; 32])), has_records, steadfast }
    }

    #[test]
    fn meetings_of_two_logs_follow_the_table() {
        let none = LogView { log: None, ..view(0, false, false) };
        let table = [
            (view(1, true, false), view(1, true, false), Verdict::Same),
            (none, view(1, true, false), Verdict::Same),
            (view(1, true, false), none, Verdict::Same),
            (view(1, false, false), view(2, true, false), Verdict::Yield),
            (view(1, true, false), view(2, false, false), Verdict::Keep),
            (view(1, false, false), view(2, false, false), Verdict::Keep),
            (view(2, false, false), view(1, false, false), Verdict::Yield),
            (view(1, true, false), view(2, true, false), Verdict::RefuseLink),
            (view(9, false, true), view(1, true, false), Verdict::Keep),
            (view(9, true, true), view(1, true, false), Verdict::Keep),
            (view(1, false, false), view(9, false, true), Verdict::Yield),
            (view(1, true, false), view(9, false, true), Verdict::RefuseLink),
            (view(1, false, true), view(9, false, true), Verdict::RefuseLink),
        ];
        for (own, other, expected) in table {
            assert_eq!(two_logs(own, other, true, &Strict), expected, "{own:?} meets {other:?}");
        }
    }

    #[test]
    fn never_do_both_yield_nor_both_talk_across_logs() {
        let options = [false, true];
        for (a, b) in [(1, 2), (2, 1)] {
            for bits in 0..64_u8 {
                let bit = |n: u8| options[usize::from(bits >> n & 1)];
                let left = view(a, bit(0), bit(1));
                let right = view(b, bit(2), bit(3));
                let verdicts =
                    (two_logs(left, right, bit(4), &Strict), two_logs(right, left, bit(5), &Strict));
                assert_ne!(verdicts, (Verdict::Yield, Verdict::Yield), "{left:?} {right:?}");
                assert!(verdicts.0 != Verdict::Same && verdicts.1 != Verdict::Same, "{left:?} {right:?}");
                if verdicts.0 == Verdict::Yield {
                    assert_eq!(verdicts.1, Verdict::Keep, "{left:?} {right:?}");
                }
            }
        }
    }

    #[test]
    fn a_build_without_the_rule_does_not_yield() {
        let verdict = two_logs(view(1, false, false), view(2, true, false), true, &Without(Check::LogYields));
        assert_eq!(verdict, Verdict::Keep);
    }

    #[test]
    fn a_log_is_given_up_only_for_one_to_whom_the_operator_pointed() {
        let (own, other) = (view(2, false, false), view(1, true, false));
        assert_eq!(two_logs(own, other, true, &Strict), Verdict::Yield);
        assert_eq!(two_logs(own, other, false, &Strict), Verdict::Keep);
    }

    #[test]
    fn two_logs_with_records_end_nobody() {
        for own in [view(1, true, false), view(1, true, true)] {
            for other in [view(2, true, false), view(2, true, true)] {
                let verdict = two_logs(own, other, true, &Strict);
                assert!(matches!(verdict, Verdict::RefuseLink | Verdict::Keep), "{own:?} meets {other:?}");
            }
        }
    }
}
