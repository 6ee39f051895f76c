//! Diagnoses why a server finalizes no rounds. It checks, in order: consensus, the server's own membership, what a
//! round needs in order to open, and what the open round waits for.

use zipnet_core::server::LATE;
use zipnet_core::types::id::PeerId;

use super::Cause;
use super::shared::{late, too_few_clients, too_few_envelopes};
use crate::committee::members::{ServerState, majority};
use crate::status::round::{Awaits, OpenRound};
use crate::status::server::{Admission, ConsensusView, ServerView};

pub(super) fn causes(view: &ServerView) -> Vec<Cause> {
    if let Some(cause) = overriding(view) {
        return vec![cause];
    }
    // Outdated voters tell neither that consensus works, nor that it does not.
    let consensus = (!view.is_catching_up()).then(|| of_consensus(view));
    let has_consensus = consensus.as_ref().is_some_and(Vec::is_empty);
    let mut causes = consensus.unwrap_or_default();
    add_membership(view, &mut causes);
    if !view.consensus.voters.contains(&view.common.me) {
        // Its knowledge of the other nodes may be far out of date.
        return causes;
    }
    add_preconditions(view, &mut causes);
    // Without consensus, no single peer is at fault for a waiting round.
    if has_consensus && view.common.progress.is_stalled() {
        add_stalled_round(view, &mut causes);
        add_differing_lists(view, &mut causes);
    }
    if view.common.progress.is_stalled() {
        // It comes first, because the other causes follow from it.
        causes.splice(..0, view.restored_server());
    }
    if view.round.min_participants < 2 {
        causes.push(Cause::NoAnonymity);
    }
    causes
}

/// A cause that rules out any other diagnosis.
fn overriding(view: &ServerView) -> Option<Cause> {
    if view.servers.get(&view.common.me) == Some(&ServerState::Retired) {
        Some(Cause::Retired)
    } else if let Some(round) = view.diverged_at {
        // Every other cause would be derived from a state that the leader does not share.
        Some(Cause::Diverged(round))
    } else if view.consensus.voters.is_empty() {
        let unlisted_by = view.common.unlisted_by.iter().copied().collect();
        Some(Cause::NotInCommittee { astray: view.unjoined.clone(), unlisted_by })
    } else {
        None
    }
}

/// Why the log cannot grow.
fn of_consensus(view: &ServerView) -> Vec<Cause> {
    let ConsensusView { leader, voters, old_disks, slow_voters, .. } = &view.consensus;
    let mut causes = Vec::new();
    let alive = voters.difference(old_disks).filter(|voter| view.reaches(voter)).count();
    let led = leader.is_some();
    if alive < majority(voters.len()) && (!led || view.common.progress.is_stalled()) {
        let absent = voters.iter().filter(|voter| !view.reaches(voter)).copied().collect();
        let forgot = || old_disks.iter().copied().collect();
        causes.push(Cause::NoQuorum { led, alive, voters: voters.len(), absent, forgot: forgot() });
        causes.extend(view.is_majority_lost().then(|| Cause::MajorityLost(forgot())));
    } else if !led {
        let election = || Cause::Election { far: slow_voters.iter().copied().collect() };
        causes.push(cut_to(view, view.common.me).unwrap_or_else(election));
    }
    causes
}

/// Adds why this server is not a full member of the committee.
fn add_membership(view: &ServerView, causes: &mut Vec<Cause>) {
    let me = &view.common.me;
    if view.consensus.old_disks.contains(me) {
        // Without a majority it will never catch up.
        causes.extend((!view.is_majority_lost()).then_some(Cause::VoteOfOldDisk));
    } else if !view.consensus.voters.contains(me) {
        // The part of the log that it has so far may not even list it as a learner.
        causes.push(Cause::CatchingUp);
    }
    match view.servers.get(me) {
        Some(ServerState::Registered) => {}
        Some(ServerState::Leaving) => causes.push(Cause::Leaving),
        Some(ServerState::Departed | ServerState::Retired) | None => causes.push(Cause::NotRegistered),
    }
}

/// Adds the servers, aggregator and clients that rounds lack.
fn add_preconditions(view: &ServerView, causes: &mut Vec<Cause>) {
    let (common, ConsensusView { voters, new_voters, first_voters, .. }) = (&view.common, &view.consensus);
    let is_first_round = common.progress.finalized.is_none() && view.records.is_empty();
    let is_due = |voter: &PeerId| is_first_round || !new_voters.contains(voter);
    let is_missing =
        |voter: &&PeerId| **voter != common.me && !view.servers.contains_key(*voter) && is_due(voter);
    let missing: Vec<PeerId> = voters.intersection(&view.linked).filter(is_missing).copied().collect();
    if !missing.is_empty() {
        causes.push(Cause::BundlesMissing(missing));
    }
    if is_first_round && u32::try_from(voters.len()).is_ok_and(|voters| voters < *first_voters) {
        causes.push(Cause::FirstVoters { voters: voters.len(), wanted: *first_voters });
    }
    match (common.aggregator, view.aggregators.appointed) {
        (None, _) => causes.push(Cause::NoAggregator),
        (Some(in_log), Some(named)) if view.aggregators.rejects_current => {
            causes.push(Cause::AggregatorNotNamed { in_log, named });
        }
        (Some(aggregator), _) if common.progress.is_stalled() && !view.linked.contains(&aggregator) => {
            causes.push(Cause::AggregatorAway(aggregator));
        }
        (Some(_), _) => {}
    }
    causes.extend(too_few_clients(&view.round));
    let servers = view.servers.values().filter(|state| state.takes_part()).count();
    if view.round.open.is_none() && servers > 0 && servers < view.roster_floor {
        causes.push(Cause::TooFewServers { servers, floor: view.roster_floor });
    }
    // This applies even without a stall, because other servers may be finishing rounds without this one.
    let quota = view.exclusions.quota;
    causes.extend(view.exclusions.unlisted.map(|clients| Cause::UnlistedClients { clients, quota }));
}

/// Adds what holds up the open round. Until that is late, it reports what the last round was abandoned for.
fn add_stalled_round(view: &ServerView, causes: &mut Vec<Cause>) {
    if let Some(clients) = view.exclusions.unattested {
        causes.push(Cause::UnfitClients(clients));
    } else if let Some(open) = late(&view.round).filter(|_| view.exclusions.unlisted.is_none()) {
        causes.extend(awaited(view, open));
    } else if causes.is_empty() {
        match view.abandoned.as_ref().filter(|abandoned| abandoned.age <= view.common.progress.stall_after) {
            Some(abandoned) => causes.extend(awaited(view, abandoned)),
            None if view.unexplained_for < LATE => {}
            // Rounds can also keep ending before any of them is late.
            None if view.round.open.is_some() && view.unexplained_for < LATE * 2 => {}
            None => causes.push(Cause::NoRounds),
        }
    }
}

/// Names the servers whose lists of clients seem to differ from this one's, if that can explain the other causes.
fn add_differing_lists(view: &ServerView, causes: &mut Vec<Cause>) {
    // A leader opens no round if it lists too few of the registered clients.
    let lacks_clients = |cause: &Cause| {
        matches!(
            cause,
            Cause::TooFewClients { .. }
                | Cause::TooFewEnvelopes { .. }
                | Cause::TooFewCounted(_)
                | Cause::NoRounds
        )
    };
    let Admission { excluding, other_floors, .. } = &view.admission;
    if causes.iter().any(lacks_clients) && !(excluding.is_empty() && other_floors.is_empty()) {
        let (excluding, other_floors) = (excluding.clone(), other_floors.clone());
        causes.push(Cause::ListsDiffer { excluding, floor: view.own_floor, other_floors });
    }
}

/// Names the nodes that a round waits for.
fn awaited(view: &ServerView, open: &OpenRound) -> Vec<Cause> {
    let (common, consensus, round) = (&view.common, &view.consensus, open.round);
    // If the log holds nothing from any reachable server, the log itself is stuck: the majority is gone, although
    // this server has not noticed yet.
    let is_stuck = |missing: &[PeerId]| {
        missing.len() > 1
            && consensus.voters.iter().all(|voter| missing.contains(voter) || !view.reaches(voter))
    };
    let silent_leader = consensus.leader.filter(|_| consensus.leader_is_silent);
    // A server that answers is not named while its part cannot reach the log.
    let linked = |missing: &[PeerId]| {
        let spares =
            silent_leader.is_some() || is_stuck(missing) && !missing.iter().all(|peer| view.reaches(peer));
        let named = missing.iter().map(|peer| (*peer, view.reaches(peer)));
        named
            .filter(|(peer, answers)| !(spares && *answers) || silent_leader == Some(*peer))
            .collect::<Vec<_>>()
    };
    // A server that others reach but this one does not indicates a cut link.
    let cut = |missing: &[PeerId]| missing.iter().find_map(|peer| cut_to(view, *peer));
    let servers = |cause: Cause, missing: &[PeerId]| [cause].into_iter().chain(cut(missing)).collect();
    let of_leader = || vec![cut(silent_leader.as_slice()).unwrap_or(Cause::NoRounds)];
    match &open.awaits {
        Awaits::LongerDeadline if silent_leader.is_some() => of_leader(),
        Awaits::LongerDeadline => vec![Cause::DeadlineTooShort],
        Awaits::HeaderSignatures(missing) | Awaits::Partials(missing) if linked(missing).is_empty() => {
            of_leader()
        }
        Awaits::HeaderSignatures(missing)
            if is_stuck(missing) && missing.iter().all(|peer| view.reaches(peer)) =>
        {
            vec![Cause::NoRounds]
        }
        Awaits::HeaderSignatures(missing) => {
            servers(Cause::Unsigned { round, missing: linked(missing) }, missing)
        }
        Awaits::Partials(missing) => match view.admission.shortfall {
            Some(shortfall) if shortfall.round >= round => vec![Cause::TooFewCounted(shortfall)],
            _ => servers(Cause::MissingPartial { round, missing: linked(missing) }, missing),
        },
        Awaits::Aggregate => match &view.round.turnout {
            // Ignore the turnout of an earlier round. After an abandoned round, the next one may already have the same
            // shortfall.
            Some(turnout) if turnout.round >= round => {
                let departed = view.servers.iter().filter(|(_, state)| **state == ServerState::Departed);
                vec![too_few_envelopes(&view.round, turnout, departed.map(|(peer, _)| *peer).collect())]
            }
            // An absent aggregator is reported as a separate cause.
            _ if common.aggregator.is_some_and(|aggregator| !view.linked.contains(&aggregator)) => Vec::new(),
            // The round has waited for the link, not for the aggregator.
            _ if common.aggregator_just_linked => Vec::new(),
            // The next round's aggregate has just arrived, and has replaced the turnout.
            _ if matches!(view.round.open, Some(OpenRound { awaits: Awaits::Servers(_), .. })) => Vec::new(),
            // The aggregate may have gone to the leader alone.
            _ if silent_leader.is_some() => of_leader(),
            // The aggregator tells only the servers that it knows from a roster when it waits for clients.
            _ if !view.round.roster.contains(&common.me) => {
                Vec::from_iter(too_few_clients(&view.round).is_none().then_some(Cause::NoRounds))
            }
            _ => vec![Cause::NoAggregate { round, aggregator: common.aggregator }],
        },
        Awaits::Servers(missing) => vec![Cause::AggregateNotApplied { round, missing: missing.clone() }],
    }
}

/// A cut link between a server and another voter.
fn cut_to(view: &ServerView, server: PeerId) -> Option<Cause> {
    let (one, other) =
        *view.consensus.cut_links.iter().find(|(one, other)| *one == server || *other == server)?;
    Some(Cause::LinkCut { one, other })
}
