//! Predicts, for the operator, the consequences of stopping, removing or adding a server, or of replacing its disk.
//!
//! [`Plan::of`] is a pure function of a server's current [`View`]. It only advises, and enforces nothing.

use core::fmt;
use std::collections::BTreeSet;

use serde::Serialize;
use zipnet_core::checks::Strict;
use zipnet_core::types::id::PeerId;
use zipnet_link::admin::Answer;
use zipnet_link::committee::members::may_retire;
use zipnet_link::config::parse_peer;
use zipnet_link::status::{ServerView, View};

use crate::server::members::majority;

/// An operation that the operator is considering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Stop a server that will come back.
    Stop(PeerId),
    /// Replace a server's disk with an empty one, losing its stored state.
    ReplaceDisk(PeerId),
    /// Remove a server permanently.
    Remove(PeerId),
    /// Add a server.
    Add,
}

impl Step {
    /// The operation that the page `/plan/<step>/<peer>` of this node is about.
    ///
    /// # Errors
    /// The answer to an invalid path.
    pub fn of_path(view: &View, step: &str, peer: &str) -> Result<Self, Answer> {
        let invalid = |status, text: &str| Answer { status, body: format!("{text}\n") };
        // The status page shows only a prefix of the aggregator's peer id.
        let aggregator =
            view.common().aggregator.filter(|known| peer.len() >= 10 && known.to_string().starts_with(peer));
        let peer = parse_peer(peer).or(aggregator).ok_or_else(|| invalid(400, "invalid peer id"))?;
        match step {
            "stop" => Ok(Self::Stop(peer)),
            "replace-disk" => Ok(Self::ReplaceDisk(peer)),
            "remove" => Ok(Self::Remove(peer)),
            "add" => Ok(Self::Add),
            _ => Err(invalid(404, "no such step: stop, replace-disk, remove or add")),
        }
    }
}

/// The effect of an operation on rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rounds {
    /// Rounds continue.
    GoOn,
    /// Rounds are opened, and each client decides by its own pins and minimum number of servers. Clients with neither
    /// do not take part.
    ClientsDecide,
    /// No round is finalized for a while, because too few servers remain or there is no aggregator.
    Pause,
    /// The committee has no majority, and cannot commit anything.
    Stop,
    /// The operation is refused, so nothing changes.
    Refused,
}

/// How a server's absence appears to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Going {
    /// It stops and is expected back.
    Departs,
    /// It has announced its retirement.
    Leaves,
    /// It is gone without notice.
    Dead,
}

/// The predicted outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// Whether the committee keeps running, or at least recovers without intervention.
    pub safe: bool,
    /// The effect on rounds.
    pub rounds: Rounds,
    /// The consequences, one sentence each, the most serious first.
    pub consequences: Vec<String>,
    /// How many more servers may then fail without costing the majority.
    pub may_leave: usize,
}

impl Plan {
    /// Predicts the outcome of `step`.
    #[must_use]
    pub fn of(view: &View, step: Step) -> Self {
        let Some(view) = view.server().filter(|view| !view.consensus.voters.is_empty()) else {
            return Self {
                safe: false,
                rounds: Rounds::Stop,
                consequences: vec![
                    "this server is not in a committee yet, so it cannot predict the effect".to_owned(),
                ],
                may_leave: 0,
            };
        };
        match step {
            Step::Stop(peer) if view.common.aggregator == Some(peer) => stop_aggregator(view),
            Step::Stop(peer) | Step::ReplaceDisk(peer) if !is_server(view, peer) => {
                let refusal = format!("refused: {} is not a server of this committee", peer.short());
                refused(vec![refusal], alive(view, None), view.consensus.voters.len())
            }
            Step::Stop(server) => stop(view, server),
            Step::ReplaceDisk(server) => replace_disk(view, server),
            Step::Remove(server) => remove(view, server),
            Step::Add => add(view),
        }
    }
}

/// The number of voters that can vote, excluding `away`.
fn alive(view: &ServerView, away: Option<PeerId>) -> usize {
    view.consensus.voters.iter().filter(|voter| view.can_vote(voter) && Some(**voter) != away).count()
}

/// Whether `peer` is a known server of this committee.
fn is_server(view: &ServerView, peer: PeerId) -> bool {
    view.common.me == peer
        || view.consensus.voters.contains(&peer)
        || view.consensus.learners.contains(&peer)
        || view.servers.contains_key(&peer)
}

/// The plan for a refused operation, when `left` of the voters can vote.
const fn refused(refusals: Vec<String>, left: usize, voters: usize) -> Plan {
    Plan { safe: false, rounds: Rounds::Refused, consequences: refusals, may_leave: spare(left, voters) }
}

/// How many of the `alive` voters may fail without costing the majority.
const fn spare(alive: usize, voters: usize) -> usize {
    alive.saturating_sub(majority(voters))
}

/// The effect on rounds when `server` has gone. Its own floor goes with it.
fn rounds(view: &ServerView, server: PeerId, going: Going, consequences: &mut Vec<String>) -> Rounds {
    let remaining = view.round.roster.iter().filter(|listed| **listed != server).count();
    if let Some(floor) = floor_without(view, server)
        && remaining < floor
    {
        consequences.push(format!("rounds pause: {remaining} servers remain and {floor} are required"));
        return Rounds::Pause;
    }
    let (outcome, clients) = match going {
        Going::Departs => (
            Rounds::ClientsDecide,
            "clients that pin this server wait until it is back, and so do clients with neither pins nor \
             ZIPNET_MIN_SERVERS; the others take part if their ZIPNET_MIN_SERVERS allows it",
        ),
        Going::Leaves => (
            Rounds::GoOn,
            "clients are notified of the retirement and continue, except those that pin the server or \
             whose ZIPNET_MIN_SERVERS requires more",
        ),
        Going::Dead => (
            Rounds::ClientsDecide,
            "clients whose ZIPNET_MIN_SERVERS and pins allow it take part; all others wait until another server has joined \
             or they are restarted, so no round finishes unless clients set one of the two",
        ),
    };
    let what = if outcome == Rounds::GoOn { "rounds continue" } else { "rounds are still opened" };
    consequences.push(format!("{what} with the {remaining} servers that remain: {clients}"));
    outcome
}

/// The largest roster floor that a server other than `server` sets.
fn floor_without(view: &ServerView, server: PeerId) -> Option<usize> {
    let others = view.server_floors.iter().filter(|(other, _)| **other != server);
    others.filter_map(|(_, floor)| usize::try_from(*floor).ok()).max()
}

/// The effect on rounds until a server is back.
fn without(view: &ServerView, server: PeerId, consequences: &mut Vec<String>) -> Rounds {
    if view.round.roster.contains(&server) {
        rounds(view, server, Going::Departs, consequences)
    } else {
        Rounds::GoOn
    }
}

fn stop_aggregator(view: &ServerView) -> Plan {
    let voters = view.consensus.voters.len();
    let left = alive(view, None);
    let needed = majority(voters);
    let safe = left >= needed;
    let (rounds, consequence) = if safe {
        let pause = if view.aggregators.standbys.iter().any(|standby| view.linked.contains(standby)) {
            "no round is finalized until a standby has taken over; clients keep their messages until then"
        } else {
            "no round is finalized until the aggregator is back; clients keep their messages until then"
        };
        (Rounds::Pause, pause.to_owned())
    } else {
        (
            Rounds::Stop,
            format!(
                "the committee has already stopped: {left} of {voters} votes remain and {needed} are needed"
            ),
        )
    };
    Plan { safe, rounds, consequences: vec![consequence], may_leave: spare(left, voters) }
}

fn stop(view: &ServerView, server: PeerId) -> Plan {
    let voters = view.consensus.voters.len();
    let name = server.short();
    let mut consequences = Vec::new();
    let is_voter = view.consensus.voters.contains(&server);
    let left = alive(view, Some(server));
    let quorum = left >= majority(voters);
    if !is_voter {
        consequences.push(format!("server {name} has no vote: the committee is unaffected"));
    } else if quorum {
        consequences.push(format!(
            "{left} of {voters} votes remain and {} are needed: the committee keeps its majority",
            majority(voters)
        ));
        if view.consensus.leader == Some(server) {
            consequences.push(format!(
                "server {name} is the leader and hands over; a new leader is elected within seconds"
            ));
        }
    } else {
        consequences.push(format!(
            "the committee stops until it is back: {left} of {voters} votes remain and {} are needed",
            majority(voters)
        ));
    }
    let rounds = if quorum { without(view, server, &mut consequences) } else { Rounds::Stop };
    if is_voter {
        consequences.push(format!("the vote of server {name} still counts while it is away"));
    }
    Plan { safe: quorum, rounds, consequences, may_leave: spare(left, voters) }
}

/// Disks are replaced one at a time, because a majority of the voters must keep the committed log.
fn replace_disk(view: &ServerView, server: PeerId) -> Plan {
    let voters = view.consensus.voters.len();
    let name = server.short();
    let left = alive(view, Some(server));
    let others: Vec<_> =
        view.consensus.old_disks.iter().filter(|other| **other != server).map(PeerId::short).collect();
    let mut refusals = Vec::new();
    if !others.is_empty() {
        refusals.push(format!(
            "refused: the vote of server {} still belongs to its lost disk: run zipnet wait vote there first",
            others.join(", ")
        ));
    } else if !view.consensus.is_settled {
        refusals.push("refused: a membership change is in progress: try again in a few seconds".to_owned());
    }
    if view.consensus.voters.contains(&server) && left < majority(voters) {
        refusals.push(format!(
            "refused: replacing this disk would lose the log, since {left} of {voters} votes remain and {} \
             are needed",
            majority(voters)
        ));
    }
    if !refusals.is_empty() {
        return refused(refusals, left, voters);
    }
    let mut consequences = Vec::new();
    if view.consensus.voters.contains(&server) {
        consequences.push(format!(
            "{left} of {voters} votes remain and {} are needed: the committee keeps its majority",
            majority(voters)
        ));
    }
    let rounds = without(view, server, &mut consequences);
    consequences.push(format!(
        "server {name} rejoins as a new member: it receives the log first, and then its vote moves to the \
         new disk"
    ));
    consequences.push(
        "do not replace another disk or stop another server until zipnet wait vote has succeeded there"
            .to_owned(),
    );
    Plan { safe: true, rounds, consequences, may_leave: spare(left, voters) }
}

fn remove(view: &ServerView, server: PeerId) -> Plan {
    let dead = !view.removal(server, false).alive.contains(&server);
    let remaining: BTreeSet<_> = view.consensus.voters.iter().filter(|voter| **voter != server).collect();
    let left = alive(view, Some(server));
    match may_retire(&view.removal(server, dead), &Strict) {
        Err(sentence) => refused(vec![format!("refused: {sentence}")], left, view.consensus.voters.len()),
        Ok(advice) => {
            let mut consequences = vec![format!(
                "{} servers have a vote afterwards and {} are needed; {left} of them are reachable",
                remaining.len(),
                majority(remaining.len())
            )];
            consequences.extend(advice);
            if dead {
                consequences.push(format!(
                    "server {} is unreachable: use --dead; the other servers confirm it once they have \
                     failed to reach it",
                    server.short()
                ));
            }
            let going = if dead { Going::Dead } else { Going::Leaves };
            let rounds = rounds(view, server, going, &mut consequences);
            consequences.push(
                "its identity is barred permanently; after a removal for cause, rotate the committee secret"
                    .to_owned(),
            );
            Plan { safe: true, rounds, consequences, may_leave: spare(left, remaining.len()) }
        }
    }
}

fn add(view: &ServerView) -> Plan {
    let present = view.consensus.voters.len();
    let answering = alive(view, None);
    if answering < majority(present) {
        let refusal = format!(
            "refused: {answering} of {present} voters are reachable and {} are needed to add a voter",
            majority(present)
        );
        return refused(vec![refusal], answering, present);
    }
    let (voters, left) = (present + 1, answering + 1);
    let mut consequences = vec![format!(
        "{voters} servers have a vote afterwards and {} are needed; {left} of them are reachable",
        majority(voters)
    )];
    if voters.is_multiple_of(2) {
        consequences.push(format!("an even number tolerates no more failures than {}", voters - 1));
    }
    consequences.push(
        "it receives the log first and gets a vote once it has caught up; until then nothing depends on it"
            .to_owned(),
    );
    consequences
        .push("clients share a pad with it from the next round on; pinned clients need no change".to_owned());
    Plan { safe: true, rounds: Rounds::GoOn, consequences, may_leave: spare(left, voters) }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for sentence in &self.consequences {
            writeln!(f, "- {sentence}")?;
        }
        match self.may_leave {
            0 => writeln!(f, "afterwards the committee loses its majority if any other server fails"),
            1 => writeln!(f, "afterwards the committee keeps its majority if 1 more server fails"),
            many => writeln!(f, "afterwards the committee keeps its majority if {many} more servers fail"),
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;

    use super::*;
    use crate::sample::peer;
    use crate::server::members::ServerState;
    use crate::view_sample::{self as sample, edit, parts};

    fn committee(size: u8) -> View {
        edit!(
            sample::lonely("acme.mainnet", peer(1), Role::Server),
            consensus.leader = Some(peer(2)),
            consensus.voters = (1..=size).map(peer).collect(),
            server.servers = (1..=size).map(|number| (peer(number), ServerState::Registered)).collect(),
            linked = (2..=size).map(peer).collect(),
            roster = (1..=size).map(peer).collect()
        )
    }

    #[test]
    fn stopping_one_of_three_leaves_no_spare_and_of_five_one() {
        let plan = Plan::of(&committee(3), Step::Stop(peer(2)));
        assert!(plan.safe && plan.may_leave == 0, "{plan}");
        assert!(plan.consequences[1].contains("is the leader and hands over"), "{plan}");
        let plan = Plan::of(&committee(5), Step::Stop(peer(3)));
        assert!(plan.safe && plan.may_leave == 1, "{plan}");
    }

    #[test]
    fn stopping_a_second_one_stops_the_committee() {
        let mut view = committee(3);
        parts(&mut view).linked().remove(&peer(3));
        let plan = Plan::of(&view, Step::Stop(peer(2)));
        assert!(!plan.safe && plan.rounds == Rounds::Stop, "{plan}");
        assert!(plan.consequences[0].starts_with("the committee stops until it is back: 1 of 3"), "{plan}");
    }

    #[test]
    fn disks_are_replaced_one_at_a_time() {
        let plan = Plan::of(&committee(3), Step::ReplaceDisk(peer(2)));
        assert!(plan.safe && plan.to_string().contains("until zipnet wait vote"), "{plan}");
        // Server 2's disk is being replaced: it is linked, but cannot vote.
        for size in [3, 5] {
            let view = edit!(committee(size), consensus.old_disks = [peer(2)].into());
            let plan = Plan::of(&view, Step::ReplaceDisk(peer(3)));
            assert!(
                !plan.safe && plan.consequences[0].contains("run zipnet wait vote there first"),
                "{plan}"
            );
            assert!(Plan::of(&view, Step::ReplaceDisk(peer(2))).safe, "there is nothing on it that counts");
        }
        let view = edit!(committee(3), consensus.old_disks = [peer(2)].into());
        let plan = Plan::of(&view, Step::ReplaceDisk(peer(3)));
        assert!(plan.consequences[1].contains("would lose the log, since 1 of 3 votes remain"), "{plan}");
        assert!(!Plan::of(&view, Step::Stop(peer(3))).safe, "nor may another one be away");
        // A membership change is in progress.
        let view = edit!(committee(3), consensus.is_settled = false);
        assert!(!Plan::of(&view, Step::ReplaceDisk(peer(3))).safe);
        // Another server is unreachable.
        let mut view = committee(3);
        parts(&mut view).linked().remove(&peer(2));
        assert!(!Plan::of(&view, Step::ReplaceDisk(peer(3))).safe);
        assert!(Plan::of(&view, Step::ReplaceDisk(peer(2))).safe, "it is the one that lost its disk");
    }

    #[test]
    fn without_floors_clients_sit_rounds_out() {
        let plan = Plan::of(&committee(3), Step::Stop(peer(3)));
        assert!(plan.to_string().contains("so do clients with neither pins nor"), "{plan}");
        assert_eq!(plan.rounds, Rounds::ClientsDecide);
    }

    #[test]
    fn clients_go_on_without_whoever_has_said_that_it_leaves() {
        let mut view = committee(4);
        let plan = Plan::of(&view, Step::Remove(peer(3)));
        assert_eq!(plan.rounds, Rounds::GoOn, "{plan}");
        assert!(plan.to_string().contains("clients are notified of the retirement and continue"), "{plan}");
        parts(&mut view).linked().remove(&peer(3));
        let plan = Plan::of(&view, Step::Remove(peer(3)));
        assert_eq!(plan.rounds, Rounds::ClientsDecide, "{plan}");
        assert!(plan.to_string().contains("until another server has joined or they are restarted"), "{plan}");
    }

    #[test]
    fn floors_decide_whether_rounds_go_on() {
        let mut view = committee(4);
        parts(&mut view).server().server_floors = [(peer(1), 3), (peer(2), 4)].into();
        assert_eq!(Plan::of(&view, Step::Stop(peer(2))).rounds, Rounds::ClientsDecide);
        parts(&mut view).server().server_floors.insert(peer(3), 4);
        let plan = Plan::of(&view, Step::Stop(peer(2)));
        assert_eq!(plan.rounds, Rounds::Pause);
        assert!(plan.to_string().contains("rounds pause"), "{plan}");
        assert_eq!(Plan::of(&view, Step::Remove(peer(2))).rounds, Rounds::Pause);
    }

    #[test]
    fn removing_follows_the_rule_of_retirement() {
        let plan = Plan::of(&committee(5), Step::Remove(peer(5)));
        assert!(plan.safe && plan.may_leave == 1, "{plan}");
        assert!(plan.to_string().contains("4 servers remain: an even number"), "{plan}");
        let mut view = committee(3);
        parts(&mut view).linked().remove(&peer(2));
        let plan = Plan::of(&view, Step::Remove(peer(3)));
        assert!(!plan.safe && plan.consequences[0].contains("majority would be lost"), "{plan}");
        assert_eq!(plan.rounds, Rounds::Refused);
        assert!(Plan::of(&view, Step::Remove(peer(2))).to_string().contains("use --dead"));
        assert!(!Plan::of(&view, Step::Remove(peer(9))).safe);
    }

    #[test]
    fn adding_counts_the_newcomer() {
        let plan = Plan::of(&committee(3), Step::Add);
        assert!(plan.safe && plan.may_leave == 1, "{plan}");
        assert!(plan.to_string().contains("an even number tolerates no more failures than 3"), "{plan}");
    }

    #[test]
    fn nobody_is_added_without_a_majority() {
        let view = edit!(committee(3), linked = BTreeSet::new());
        let plan = Plan::of(&view, Step::Add);
        assert!(!plan.safe && plan.rounds == Rounds::Refused, "{plan}");
        assert!(
            plan.consequences[0].starts_with("refused: 1 of 3 voters are reachable and 2 are needed"),
            "{plan}"
        );
    }

    #[test]
    fn rounds_pause_without_the_aggregator_and_strangers_are_refused() {
        let view = edit!(committee(3), common.aggregator = Some(peer(9)));
        let plan = Plan::of(&view, Step::Stop(peer(9)));
        assert!(plan.safe && plan.rounds == Rounds::Pause, "{plan}");
        assert!(
            plan.consequences[0].starts_with("no round is finalized until the aggregator is back"),
            "{plan}"
        );
        let lonely = edit!(view.clone(), linked = BTreeSet::new());
        let plan = Plan::of(&lonely, Step::Stop(peer(9)));
        assert!(!plan.safe && plan.rounds == Rounds::Stop, "{plan}");
        for step in [
            Step::Stop(peer(8)),
            Step::ReplaceDisk(peer(8)),
            Step::ReplaceDisk(peer(9)),
            Step::Remove(peer(8)),
        ] {
            let plan = Plan::of(&view, step);
            assert!(!plan.safe && plan.rounds == Rounds::Refused, "{step:?}: {plan}");
            assert!(plan.consequences[0].starts_with("refused: "), "{step:?}: {plan}");
        }
    }

    #[test]
    fn a_server_outside_any_committee_does_not_guess() {
        let plan = Plan::of(&sample::lonely("a", peer(1), Role::Server), Step::Add);
        assert!(!plan.safe, "{plan}");
    }
}
