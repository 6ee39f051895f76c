//! When a change stops the rounds, if as many members are absent as the floor allows, and one operator acts late.
//!
//! A client takes part once every node lists it, and each server requires its own floor of the members that it counts.

use std::fmt;
use std::ops::RangeInclusive;

use zipnet_core::committee::refused_max;

use super::operators::turnover;
use super::order::Step;
use super::protections::Effect;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::traffic::period;

/// Rounds may stop from when any node does the first of these steps until all nodes have done the last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pause {
    pub(crate) steps: RangeInclusive<usize>,
    pub(crate) cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    NewLog,
    Operators,
    /// Newcomers raise the floor before they can take part.
    Admission,
    /// Pending members raise the floor, which matters only if they do not take part.
    Counting,
    /// Members are excluded before every server has lowered its floor.
    Removal,
    /// The lists differ by more clients than a server may exclude.
    Quota,
    /// A server that starts without the removed aggregator signs no round until the others have approved the next one.
    Approval,
    /// A server signs no headers faster than its own period, so a leader with a much shorter one finishes no round.
    Period,
    /// Fewer members may be absent than before. This outlasts the last step.
    Absences,
    /// A node restarts, joins or leaves. Rounds resume without another operator.
    Interruption,
}

pub(crate) fn pauses(before: &Description, after: &Description, steps: &[Step]) -> Vec<Pause> {
    let mut pauses = Vec::new();
    let mut span = |cause, applies: bool, is_part: &dyn Fn(&Step) -> bool| {
        let ends = steps.iter().position(is_part).zip(steps.iter().rposition(is_part));
        pauses.extend(ends.filter(|_| applies).map(|(first, last)| Pause { steps: first..=last, cause }));
    };
    let updates_list = |step: &Step| matches!(step, Step::Update { kind, .. } if *kind <= Kind::Relay);
    let (old, new) = (before.counted(), after.counted());
    let (entering, leaving) = (&new - &old, (&old - &after.members).len());
    let (present, needed) = ((before.floor() as usize).saturating_sub(leaving), after.floor() as usize);
    let differing = (&before.members - &after.members).len().max((&after.members - &old).len());

    span(Cause::NewLog, true, &|step| matches!(step, Step::StopAll | Step::StartAll));
    span(Cause::Operators, turnover(&before.descriptor, &after.descriptor).is_some(), &|step| {
        matches!(step, Step::Update { .. } | Step::DeclareDead(_) | Step::Start(..) | Step::Announce)
    });
    span(Cause::Admission, needed > present && !entering.is_subset(&before.members), &|step| {
        updates_list(step) || matches!(step, Step::Start(Kind::Client, _))
    });
    span(Cause::Counting, needed > present && !entering.is_disjoint(&before.members), &updates_list);
    span(Cause::Removal, leaving > 0, &updates_list);
    span(
        Cause::Quota,
        before.members != after.members && differing > refused_max(before.floor()),
        &updates_list,
    );
    let needs_approval = steps.iter().any(|step| matches!(step, Step::Approve(_)));
    span(Cause::Approval, needs_approval, &|step| matches!(step, Step::Share | Step::Approve(_)));
    span(Cause::Period, raises_period(before, after), &|step| {
        matches!(step, Step::Update { kind: Kind::Server, .. })
    });
    span(Cause::Absences, needed > present + entering.len(), &|step| *step != Step::Share);
    let interruptions = steps.iter().enumerate().filter(|(_, step)| interrupts(step));
    pauses.extend(interruptions.map(|(index, _)| Pause { steps: index..=index, cause: Cause::Interruption }));
    pauses
}

pub(crate) fn raises_period(before: &Description, after: &Description) -> bool {
    period(&after.settings) > period(&before.settings)
}

fn interrupts(step: &Step) -> bool {
    match step {
        Step::Update { kind, effect } => *effect == Effect::Restart && *kind != Kind::Archive,
        Step::Start(kind, _) => *kind == Kind::Server,
        Step::Stop(kind, _) => *kind != Kind::Client,
        Step::Move(_) | Step::Retire(_) | Step::Approve(_) => true,
        Step::Share
        | Step::StopAll
        | Step::StartAll
        | Step::StartArchive(_)
        | Step::StopArchive(_)
        | Step::SignHistory
        | Step::Sign(_)
        | Step::Publish(_)
        | Step::DeclareDead(_)
        | Step::Remove(_)
        | Step::Count(_)
        | Step::Announce => false,
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NewLog => "Rounds pause from the first stop until all nodes run again.",
            Self::Operators => {
                "Rounds pause, at worst until all operators have done their steps, and enough members have accepted the \
                 new fingerprint."
            }
            Self::Admission => {
                "Rounds pause until all operators have applied this and the new members run, unless enough others are \
                 online."
            }
            Self::Counting => "Rounds pause while these members do not take part, unless enough others are online.",
            Self::Removal => {
                "Rounds pause if the removed members still take part and too few others are online. They resume \
                 once all servers have applied this."
            }
            Self::Quota => {
                "Rounds pause while an aggregator lists this many members that a server lacks. Admit them on the \
                 aggregators last, and remove them there first."
            }
            Self::Approval => {
                "Rounds pause if the removed aggregator is in use, and a server restarts before all have approved the next \
                 one."
            }
            Self::Period => "Rounds may pause while some servers have the longer period, and the leader does not.",
            Self::Absences => "Rounds pause if as many members are absent as were allowed so far, until some return.",
            Self::Interruption => "Rounds pause briefly when a node restarts, joins or leaves, and for as long as one is down for a move.",
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use zipnet_core::types::id::PeerId;
    use zipnet_facts::variable::MAX_ABSENT;

    use super::*;
    use crate::deployment::rules::plan::Plan;

    const STORED: &str =
        include_str!("../../../../../../prod/tests/fixtures/9ac9bf62/independent/bob/deployment.toml");

    #[test]
    fn a_change_of_the_members_pauses_only_if_a_floor_or_the_quota_can_be_missed() {
        let group = |(counted, pending): (u8, u8)| {
            let mut group = Description::parse(STORED).unwrap();
            group.settings.insert(MAX_ABSENT, "20%".to_owned());
            group.members = (0..counted + pending).map(|number| PeerId([number; 32])).collect();
            group.pending = group.members.iter().copied().skip(counted.into()).collect();
            group
        };
        for (old, new, expected) in [
            ((12, 0), (12, 2), &[][..]),
            ((12, 2), (12, 0), &[]),
            ((12, 0), (13, 0), &[Cause::Admission]),
            // The fifteenth member allows a third absence.
            ((14, 0), (15, 0), &[]),
            ((12, 1), (13, 0), &[Cause::Counting]),
            ((12, 16), (12, 17), &[Cause::Quota]),
            ((12, 0), (11, 0), &[Cause::Removal]),
            ((10, 0), (9, 0), &[Cause::Removal, Cause::Absences]),
        ] {
            let (before, after) = (group(old), group(new));
            let found = pauses(&before, &after, &Plan::new(&before, &after, BTreeMap::new()).steps);
            assert_eq!(Vec::from_iter(found.iter().map(|pause| pause.cause)), expected, "{old:?} to {new:?}");
        }
    }
}
