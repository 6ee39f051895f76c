//! The faults that a scenario of schema 2 gets on odd seeds, if it has none of its own.
//!
//! One begins just before a step, and only where it cannot fail a correct procedure. `tolerance` decides which steps
//! leave room for it, and `room` whether the instance does. The instance recovers before the next step that leaves none.

use core::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::choice::Choice;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::{Fault, Step};
use zipnet_scenarios_format::value::{Int, Share};
use zipnet_scenarios_format::verbs::FaultDo;
use zipnet_scenarios_format::words::{Aspect, Concern, DiskFate};
use zipnet_sim_world::chance::Occasion;

use self::tolerance::Tolerance;
use crate::cluster::{Cluster, MAIN};
use crate::failure::StepResult;
use crate::pauses;
use crate::run::Run;
use crate::site::cast::NodeId;
use crate::site::{Order, Site};
use crate::strike::{range, span};

mod room;
mod tolerance;

/// The share of its messages that a lossy link loses.
const LOSS_PERMILLE: u64 = 100;

/// How long a new leader may take to become known.
const ELECTION_WITHIN: Duration = Duration::from_secs(15);

pub(super) struct MildFaults {
    /// `None` if the scenario gets no mild fault.
    tolerance: Option<Tolerance>,
    active: Option<ActiveFault>,
}

/// A fault from which the instance may not have recovered yet.
struct ActiveFault {
    /// The index of the last step that it may affect.
    last_step: usize,
    /// How many clients took part before it.
    participants: u32,
}

/// The numbers are those of a choice's `kind`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    MemberCrash = 1,
    LossyLink = 2,
    NewLeader = 3,
}

/// A kind of fault, and the nodes on which there is room for it.
struct Candidate {
    kind: Kind,
    nodes: Vec<NodeId>,
}

impl MildFaults {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let is_wanted = scenario.mild_faults && scenario.faults.is_empty();
        Self { tolerance: if is_wanted { Tolerance::of(scenario) } else { None }, active: None }
    }

    /// Called before the step with this index begins.
    pub(super) async fn perhaps_inject<S: Site>(&mut self, run: &mut Run<'_, S>, index: usize) -> StepResult {
        let Some(tolerance) = &self.tolerance else { return Ok(()) };
        let Some(last_step) = tolerance.last_step_from(index) else { return Ok(()) };
        let has_room = self.active.is_none() && room::is_undisturbed(run);
        let candidates = if has_room { candidates(run, tolerance) } else { Vec::new() };

        let participants = room::participants(&run.cluster);
        let step = &run.scenario().steps[index];
        let stream = run.progress.chance().stream(Concern::Fault, Choice::MILD);
        let Some((kind, node)) = stream.decide(|occasion| inject(run, step, &candidates, occasion))? else {
            return Ok(());
        };

        self.active = Some(ActiveFault { last_step, participants });
        run.pauses.set_disturbed(true);
        if kind == Kind::NewLeader { replace_leader(run, node).await } else { Ok(()) }
    }

    /// Called after the step with this index has ended.
    pub(super) async fn perhaps_recover<S: Site>(
        &mut self,
        run: &mut Run<'_, S>,
        index: usize,
    ) -> StepResult {
        let Some(active) = self.active.take_if(|active| active.last_step == index) else { return Ok(()) };
        let (mut processes, faults) = run.processes_and_faults();
        faults.end_mild(&mut processes)?;

        // If the procedure has stopped the rounds, its next wait or the final checks say so.
        let ended = run.pauses.excused_until();
        let deadline = run.now().after(2 * pauses::bound(run.cluster.cast()));
        while run.now() < deadline && !has_recovered(&run.cluster, ended, active.participants) {
            run.wait_briefly().await?;
        }
        run.pauses.set_disturbed(false);
        Ok(())
    }
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::MemberCrash => "member-crash",
            Self::LossyLink => "lossy-link",
            Self::NewLeader => "new-leader",
        }
    }

    /// The fault that lasts into the step. A new leader is elected before it.
    fn lasting_fault(self, step: &Step) -> Option<Fault> {
        // The caller has already chosen the node and the time.
        let target = NodeRef::new(Role::Client, Which::Any);
        let mean_gap = span(1);

        let act = match self {
            Self::MemberCrash => {
                let down = range(1_000, 10_000);
                FaultDo::Crash { target, mean_gap, down, disk: DiskFate::Torn, at_operation: None }
            }
            Self::LossyLink => {
                let permille = Int::new(LOSS_PERMILLE)?;
                let loss = Share { min: permille, max: permille };
                FaultDo::Lossy { target, mean_gap, lasts: range(5_000, 15_000), loss }
            }
            Self::NewLeader => return None,
        };
        let id = self.name().to_owned();
        Some(Fault {
            id,
            say: String::new(),
            place: step.place,
            during: Vec::new(),
            at_once: 1,
            times: None,
            act,
        })
    }
}

fn candidates<S: Site>(run: &Run<'_, S>, tolerance: &Tolerance) -> Vec<Candidate> {
    let members = room::spare_members(run);
    let mut servers = run.cluster.running_servers(MAIN);
    // A server's lossy link can also cost it the leadership.
    if tolerance.needs_its_leader() || servers.len() < 2 {
        servers.clear();
    }
    let leader = run.cluster.leader(MAIN).filter(|leader| servers.contains(leader));

    let mut candidates = vec![
        Candidate { kind: Kind::MemberCrash, nodes: members.clone() },
        Candidate { kind: Kind::LossyLink, nodes: [servers, members].concat() },
        Candidate { kind: Kind::NewLeader, nodes: Vec::from_iter(leader) },
    ];
    candidates.retain(|candidate| !candidate.nodes.is_empty());
    candidates
}

/// Returns the kind and the node of the fault, if the seed draws one.
fn inject<S: Site>(
    run: &mut Run<'_, S>,
    step: &Step,
    candidates: &[Candidate],
    occasion: &mut Occasion,
) -> StepResult<Option<(Kind, NodeId)>> {
    let is_odd_seed = run.progress.chance().seed() % 2 == 1;
    let number = occasion.choose(Aspect::Kind, |random| {
        let drawn = random.pick(candidates)?;
        is_odd_seed.then_some(drawn.kind as u64)
    });
    let Some(Candidate { kind, nodes }) = candidates.iter().find(|it| Some(it.kind as u64) == number) else {
        return Ok(None);
    };

    // The nodes have several roles, so each is known by its place among all nodes.
    let node = occasion.node(nodes, |node| node as u64 + 1).expect("a candidate has nodes");
    let (mut processes, faults) = run.processes_and_faults();
    faults.inject_mild(&mut processes, kind.name(), kind.lasting_fault(step), node, occasion)?;
    Ok(Some((*kind, node)))
}

/// Makes the leader hand over, and waits until every server knows the next one.
async fn replace_leader<S: Site>(run: &mut Run<'_, S>, leader: NodeId) -> StepResult {
    // A leader that refuses has just lost its leadership, or keeps it, and neither concerns the procedure.
    drop(run.site().send_command(leader, &Order::Transfer(None)).await);

    let deadline = run.now().after(ELECTION_WITHIN);
    while run.now() < deadline && !has_other_leader(&run.cluster, leader) {
        run.wait_briefly().await?;
        run.pauses.excuse_until(run.cluster.now());
    }
    Ok(())
}

fn has_other_leader<S: Site>(cluster: &Cluster<S>, former: NodeId) -> bool {
    let Some(leader) = cluster.leader(MAIN).filter(|leader| *leader != former) else { return false };
    let leader = cluster.cast().peer(leader);
    cluster.running_servers(MAIN).iter().all(|server| cluster.node(*server).known_leader() == Some(leader))
}

fn has_recovered<S: Site>(cluster: &Cluster<S>, ended: Time, participants: u32) -> bool {
    cluster.observed().rounds().has_whole_round_since(MAIN, ended)
        && room::participants(cluster) >= participants
}
