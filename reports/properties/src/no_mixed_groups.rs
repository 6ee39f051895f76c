//! The optional `no-mixed-groups` property: no record combines contributions from two groups or logs.
//!
//! A violation reveals that separate committees are not isolated from each other.

use litemap::LiteMap;
use zipnet_core::types::id::{GroupId, LogId, PeerId};
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, RoundEnd};

use crate::cluster::Cluster;
use crate::observation::{Fault, Seen, Start, Subject};
use crate::property::Property;

/// Checks that every server with a signature or partial in a round was started in the group of the server that
/// finalizes it, and has reported no other log.
///
/// Replayed rounds are not checked, because the groups at their time are unknown.
#[derive(Debug, Default)]
pub struct NoMixedGroups {
    members: LiteMap<PeerId, Member>,
    cases: u64,
}

/// What is known of one server.
#[derive(Clone, Copy, Debug, Default)]
struct Member {
    /// The group of its latest process.
    group: Option<GroupId>,
    /// The log that it last reported.
    log: Option<LogId>,
}

impl NoMixedGroups {
    fn judge(&mut self, subject: &Subject, end: &RoundEnd) -> Result<(), String> {
        let Some(group) = self.members.get(&subject.peer).and_then(|member| member.group) else {
            return Ok(());
        };
        self.cases += 1;
        let belongs = |peer: &PeerId| {
            self.members.get(peer).is_some_and(|member| {
                member.group == Some(group) && member.log.is_none_or(|log| log == end.log)
            })
        };
        match end.signed.iter().chain(&end.partials).find(|peer| !belongs(peer)) {
            Some(stranger) => Err(format!(
                "{} contains a contribution from {}, which is in a different group or log from {}",
                end.round,
                stranger.short(),
                subject.name
            )),
            None => Ok(()),
        }
    }
}

impl Property for NoMixedGroups {
    fn name(&self) -> &'static str {
        "no-mixed-groups"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        let mut learn = |log| self.members.entry(subject.peer).or_default().log = log;
        match seen {
            Seen::Started(Start { group, .. }) => {
                let member = self.members.entry(subject.peer).or_default();
                if member.group != group {
                    *member = Member { group, log: None };
                }
            }
            Seen::Fault(Fault::DiskLost) => learn(None),
            Seen::Fact(Fact::RoundFinalized { end } | Fact::RoundApplied { end })
                if !subject.is_byzantine =>
            {
                return self.judge(subject, end);
            }
            _ => match seen.fact() {
                Some(Fact::LinesLost { .. }) => learn(None),
                Some(Fact::LogStarted { log } | Fact::RoundOpened { log, .. }) => learn(Some(*log)),
                Some(Fact::LogYielded { other, .. }) => learn(Some(*other)),
                _ => {}
            },
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        if self.cases > 0 {
            None
        } else if self.members.values().any(|member| member.group.is_some()) {
            Some("no record was reported")
        } else {
            Some("the groups in which the servers were started are not known")
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Digest;

    use super::super::sample::{Judge, again, lines_lost, log_started, record, started, started_in};
    use super::*;

    /// The property after the record's two servers have started in these groups, along with an unrelated server.
    fn judge(groups: [u8; 2]) -> Judge<NoMixedGroups> {
        let mut judge = Judge::new(NoMixedGroups::default());
        for (name, group) in ["server-1", "server-2"].into_iter().zip(groups) {
            judge.see(name, started_in(group)).expect("a start");
        }
        judge
    }

    fn finished() -> Fact {
        record(1, Digest::default()).finalized()
    }

    #[test]
    fn contributions_of_one_group_hold() {
        judge([1, 1]).fact("server-1", finished()).expect("both are in it");
    }

    #[test]
    fn a_contribution_of_another_group_is_a_violation() {
        judge([1, 2]).fact("server-1", finished()).expect_err("the second is in another one");
    }

    #[test]
    fn a_contribution_of_nobody_is_a_violation() {
        let mut judge = Judge::new(NoMixedGroups::default());
        judge.see("server-1", started()).expect("a start");
        judge.fact("server-1", finished()).expect_err("the second was never started");
    }

    #[test]
    fn a_contribution_from_another_log_is_a_violation() {
        for (log, lost, holds) in [(1, false, true), (2, false, false), (2, true, true)] {
            let mut judge = judge([1, 1]);
            judge.fact("server-2", log_started(log)).expect("its log");
            if lost {
                judge.fact("server-2", lines_lost()).expect("a gap, with another log in it");
            }
            assert_eq!(judge.fact("server-1", finished()).is_ok(), holds, "{log} {lost}");
        }
    }

    #[test]
    fn an_identity_that_was_replaced_is_still_known() {
        let mut judge = judge([1, 1]);
        judge.see("server-3", started_in(1)).expect("the machine of the second, with another identity");
        judge.fact("server-1", finished()).expect("both were in it");
    }

    #[test]
    fn a_past_round_is_not_judged() {
        judge([1, 2]).fact("server-1", again(finished())).expect("who was in it then?");
    }

    #[test]
    fn without_groups_and_records_nothing_is_said() {
        let mut judge = Judge::new(NoMixedGroups::default());
        judge.fact("server-1", finished()).expect("nobody knows the groups");
        assert_eq!(judge.cannot_tell(), Some("the groups in which the servers were started are not known"));
        for name in ["server-1", "server-2"] {
            judge.see(name, started()).expect("a start");
        }
        assert_eq!(judge.cannot_tell(), Some("no record was reported"));
        judge.fact("server-1", finished()).expect("both are in it");
        assert_eq!(judge.cannot_tell(), None);
    }
}
