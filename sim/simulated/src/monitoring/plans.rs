//! Checks a server's plans against its table of servers, which the `status` property compares with what has happened.

use zipnet_core::types::id::PeerId;
use zipnet_link::status::{ServerStatus, ServerView, View};
use zipnet_node::server::plan::{Plan, Rounds, Step};

/// The votes that exist, and how many of them can be cast.
#[derive(Clone, Copy)]
struct Votes {
    all: usize,
    able: usize,
}

impl Votes {
    /// How many more voters may fail. `None` without a majority.
    fn spare(self) -> Option<usize> {
        (0..self.able).rfind(|failed| 2 * (self.able - failed) > self.all)
    }
}

/// What the procedures promise for a step.
struct Promise {
    rounds: Rounds,
    /// The votes afterwards.
    votes: Votes,
    /// Words of warnings, and whether the plan must have them or must not.
    warnings: Vec<(&'static str, bool)>,
}

/// Describes the first wrong plan for any step, with any server, the aggregator or a stranger.
pub(super) fn flaw_in_plans(node: &View) -> Option<&'static str> {
    let view = node.server()?;
    let servers = ServerStatus::table(node);
    let known = view.consensus.voters.iter().chain(&view.consensus.learners).chain(view.servers.keys());
    let mut peers = Vec::from_iter(
        known.chain(&view.common.aggregator).chain([&view.common.me, &PeerId::default()]).copied(),
    );
    peers.sort_unstable();
    peers.dedup();
    let steps =
        peers.into_iter().flat_map(|peer| [Step::Stop(peer), Step::ReplaceDisk(peer), Step::Remove(peer)]);
    steps.chain([Step::Add]).find_map(|step| {
        let (plan, Promise { rounds, votes, mut warnings }) =
            (Plan::of(node, step), promise(view, &servers, step));
        let says = |words: &str| plan.consequences.iter().any(|sentence| sentence.contains(words));
        warnings.push(("refused: ", rounds == Rounds::Refused));
        warnings.push(("rounds are still opened", rounds == Rounds::ClientsDecide));
        if plan.rounds != rounds {
            Some("a plan with the wrong effect on rounds")
        } else if plan.safe == matches!(rounds, Rounds::Stop | Rounds::Refused) {
            Some("a plan that misjudges whether its step is safe")
        } else if plan.may_leave != votes.spare().unwrap_or(0) {
            Some("a plan that miscounts the servers that may fail afterwards")
        } else {
            warnings
                .iter()
                .any(|(words, applies)| says(words) != *applies)
                .then_some("a plan with a missing or false warning")
        }
    })
}

fn promise(view: &ServerView, servers: &[ServerStatus], step: Step) -> Promise {
    let target = match step {
        Step::Stop(peer) | Step::ReplaceDisk(peer) | Step::Remove(peer) => Some(peer),
        Step::Add => None,
    };
    let name = target.map(|peer| peer.to_string()).unwrap_or_default();
    let row = servers.iter().find(|row| row.peer == name);
    let others = || servers.iter().filter(|row| row.peer != name);
    let has_vote = |row: &ServerStatus| row.vote == "voter" || row.vote == "old-disk";
    let all = servers.iter().filter(|row| has_vote(row)).count();
    let without = Votes { all, able: others().filter(|row| row.vote == "voter" && row.linked).count() };
    let (is_voter, has_majority) = (row.is_some_and(has_vote), without.spare().is_some());
    let staying = others().filter(|row| row.in_roster).count();
    let pauses =
        view.server_floors.iter().any(|(peer, floor)| Some(*peer) != target && staying < *floor as usize);
    let while_away = match row {
        Some(row) if row.in_roster && pauses => Rounds::Pause,
        Some(row) if row.in_roster => Rounds::ClientsDecide,
        _ => Rounds::GoOn,
    };
    let promise = |rounds, warnings| Promise { rounds, votes: without, warnings };
    match step {
        _ if all == 0 => promise(Rounds::Stop, vec![("not in a committee", true)]),
        Step::Stop(peer) if view.common.aggregator == Some(peer) => {
            let has_standby = view.aggregators.standbys.iter().any(|standby| view.linked.contains(standby));
            let rounds = if has_majority { Rounds::Pause } else { Rounds::Stop };
            promise(
                rounds,
                vec![("standby", has_majority && has_standby), ("already stopped", !has_majority)],
            )
        }
        Step::Stop(peer) | Step::ReplaceDisk(peer) if row.is_none() && peer != view.common.me => {
            promise(Rounds::Refused, vec![("not a server", true)])
        }
        Step::Stop(_) => promise(
            if has_majority { while_away } else { Rounds::Stop },
            vec![
                ("has no vote", !is_voter),
                ("still counts", is_voter),
                ("keeps its majority", is_voter && has_majority),
                ("the committee stops", is_voter && !has_majority),
                ("hands over", is_voter && has_majority && row.is_some_and(|row| row.leader)),
                ("rounds pause", has_majority && while_away == Rounds::Pause),
            ],
        ),
        Step::ReplaceDisk(_) => {
            let (is_second, loses_log) =
                (others().any(|row| row.vote == "old-disk"), is_voter && !has_majority);
            let is_allowed = view.consensus.is_settled && !is_second && !loses_log;
            let warnings = vec![
                ("wait vote there first", is_second),
                ("change is in progress", !is_second && !view.consensus.is_settled),
                ("would lose the log", loses_log),
                ("keeps its majority", is_allowed && is_voter),
                ("rejoins as a new member", is_allowed),
                ("do not replace another disk", is_allowed),
            ];
            promise(if is_allowed { while_away } else { Rounds::Refused }, warnings)
        }
        Step::Remove(_) => {
            // Only a voter's word counts against an unreachable server, which rounds may await even without a vote.
            let is_dead = row.is_some_and(|row| !row.linked);
            let is_listed = row.is_some_and(|row| row.standing != "unknown" && row.standing != "retired");
            let is_removable = if is_dead {
                view.consensus.voters.contains(&view.common.me) && (is_voter || is_listed)
            } else {
                is_voter
            };
            if !is_removable || !has_majority {
                return promise(Rounds::Refused, Vec::new());
            }
            let votes = Votes { all: all - usize::from(is_voter), ..without };
            let rounds = match (pauses, is_dead) {
                (true, _) => Rounds::Pause,
                (false, true) => Rounds::ClientsDecide,
                (false, false) => Rounds::GoOn,
            };
            let warnings = vec![
                ("use --dead", is_dead),
                ("barred permanently", true),
                ("two servers remain", votes.all == 2),
                ("an even number", votes.all != 2 && votes.all.is_multiple_of(2)),
                ("rounds continue", rounds == Rounds::GoOn),
            ];
            Promise { rounds, votes, warnings }
        }
        Step::Add if !has_majority => promise(Rounds::Refused, Vec::new()),
        Step::Add => {
            let votes = Votes { all: all + 1, able: without.able + 1 };
            let warnings = vec![
                ("an even number", votes.all.is_multiple_of(2)),
                ("caught up", true),
                ("share a pad", true),
            ];
            Promise { rounds: Rounds::GoOn, votes, warnings }
        }
    }
}
