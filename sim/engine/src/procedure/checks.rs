//! Evaluates the checks at the end of a step.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_reports_format::words::counted;
use zipnet_scenarios_format::node::Nodes;
use zipnet_scenarios_format::scenario::{Step, StepId};
use zipnet_scenarios_format::verbs::Check;
use zipnet_scenarios_format::words::{Cause, Foretold, LogEvent, Plan, Word as _};
use zipnet_sim_world::util::count;

use self::ids::EarlierIds;
use self::result::{CheckResult, Violation, check_each, expect_equal};
use crate::cluster::{Cluster, MAIN};
use crate::failure::{Past, StepResult};
use crate::observed::ObservedNode;
use crate::queries;
use crate::run::Run;
use crate::select::{self, NO_SUBJECT, Purpose};
use crate::site::cast::NodeId;
use crate::site::{Judged, Site};
use crate::vacuity::{effect_of_check, item_of};

mod goals;
mod ids;
mod result;
mod rounds;

/// A process exits as soon as it has announced its departure, which may then be in transit for this long.
const DEPARTURE_WAIT: Duration = Duration::from_secs(2);

/// What checks remember of earlier steps.
#[derive(Default)]
pub(super) struct Checks {
    ids: EarlierIds,
}

/// Makes the site record all writes to the disks that a check will scan for keys.
pub(crate) fn record_disk_histories<S: Site>(run: &mut Run<'_, S>) {
    for check in run.scenario().steps.iter().flat_map(|step| &step.checks) {
        let Check::OpensNoPastRound { node: references } = &check.verb else { continue };
        for reference in &references.0 {
            for node in run.progress.possible_nodes(run.cluster.cast(), reference) {
                run.site().keep_history(node);
            }
        }
    }
}

impl Checks {
    /// Called at the end of each step.
    pub(super) async fn remember_ids<S: Site>(&mut self, run: &Run<'_, S>, step: &Step) {
        self.ids.remember(&run.cluster, run.scenario(), &step.id).await;
    }

    pub(super) async fn run_all<S: Site>(&self, run: &mut Run<'_, S>, step: &Step) -> StepResult {
        for (index, placed) in step.checks.iter().enumerate() {
            let check = &placed.verb;
            run.progress.begin_verb(check.verb(), placed.place.line);
            run.poll()?;

            let nodes = select_subjects(run, check).await?;
            match self.evaluate(run, check, &nodes).await? {
                Judged::Holds => {
                    let item = item_of(step, &step.checks, index, |check| format!("check.{}", check.verb()));
                    let effect =
                        effect_of_check(&run.cluster, &run.progress, check, &BTreeSet::from_iter(nodes));
                    run.effects.record(run.cluster.cast(), step, item, effect);
                }
                Judged::Fails { node, how } => {
                    return Err(run.failures().violated(node, format!("{}: {how}", check.verb())));
                }
                Judged::Unseen(reason) => {
                    let reason = format!("{}: {reason}", check.verb());
                    run.caveats.add_unchecked(&step.id, &step.say, placed.place.line, reason);
                }
            }
        }
        Ok(())
    }

    /// Evaluates one check against the current state. `nodes` are those of its argument `node`.
    async fn evaluate<S: Site>(
        &self,
        run: &mut Run<'_, S>,
        check: &Check,
        nodes: &[NodeId],
    ) -> StepResult<Judged> {
        let cluster = &run.cluster;
        let mark = run.progress.step_start();
        Ok(match check {
            Check::ExitCode { node: None, .. } | Check::AnnouncedDeparture { node: None }
                if nodes.is_empty() =>
            {
                let how = format!(
                    "{NO_SUBJECT}, because the step has started, stopped or crashed none: give `node`"
                );
                Judged::Fails { node: None, how }
            }
            Check::ExitCode { equals, .. } => {
                check_each(cluster, nodes, |node| match cluster.site().exit(node) {
                    Some(exit) if exit.is(equals.get()) => Ok(()),
                    Some(exit) => Err(format!("ended with {}", exit.how)),
                    None => Err("did not exit on its own".to_owned()),
                })
            }
            Check::RunsWith { .. } => goals::check(run, check, nodes).await?,
            Check::AnnouncedDeparture { .. } => announced_departure(run, nodes).await?,

            Check::Leaders { exactly } => {
                let leaders =
                    cluster.running_servers(MAIN).into_iter().filter(|server| cluster.node(*server).leads());
                expect_equal("leaders", count(leaders.count()), exactly.get()).into()
            }
            Check::Voters { exactly, includes, excludes } => {
                let includes = select::optional_nodes(run, includes.as_ref(), Purpose::Observe).await?;
                let excludes = select::optional_nodes(run, excludes.as_ref(), Purpose::Observe).await?;
                let voters = queries::voters(&run.cluster, &includes, &excludes);
                voters.and_then(|voters| expect_equal("voters", voters, exactly.get())).into()
            }
            Check::Registry { servers, clients } => queries::registries(cluster, *servers, *clients).into(),
            Check::Roster { count, includes, excludes } => {
                let includes = select::optional_nodes(run, includes.as_ref(), Purpose::Observe).await?;
                let excludes = select::optional_nodes(run, excludes.as_ref(), Purpose::Observe).await?;
                rounds::roster(&run.cluster, count.map(|count| count.get()), &includes, &excludes).into()
            }

            Check::NoRoundFinalized {} => looking_back(run, rounds::none_finalized(cluster, mark))?,
            Check::RoundNumbersContinue {} => looking_back(run, rounds::numbers_continue(cluster, mark))?,
            Check::RoundsWentOn { since: StepId(since), gap } => {
                let gap = run.scenario().gap_between_rounds(*gap);
                looking_back(run, rounds::went_on(cluster, run.progress.first_start_of(since), gap))?
            }

            Check::LogEvent { event, at_least, since, .. } => {
                check_each(cluster, nodes, |node| {
                    match cluster.observed().count_lines(node, event.name(), *since, mark) {
                        lines if lines >= at_least.get() => Ok(()),
                        lines => Err(format!("printed {event} {lines} times")),
                    }
                })
            }
            Check::NoLogEvent { event, since, .. } => looking_back_at(run, nodes, |node| {
                let lines = cluster.observed().count_lines(node, event.name(), *since, mark);
                no_log_event(cluster.node(node), *event, lines)
            })?,
            Check::LogOrder { events, .. } => {
                looking_back_at(run, nodes, |node| log_order(cluster.node(node), events))?
            }
            Check::Refused { reason, .. } => check_each(cluster, nodes, |node| {
                let is_refused = queries::is_refused(cluster, node, *reason, mark);
                if is_refused { Ok(()) } else { Err(format!("was not refused for {reason}")) }
            }),
            Check::Metric { name, equals, at_least, .. } => {
                check_each(cluster, nodes, |node| queries::metric(cluster, node, *name, *equals, *at_least))
            }

            Check::Status { cause, names, .. } => {
                let named = select::optional_node(run, names.as_ref()).await?;
                status(&run.cluster, nodes, *cause, named).await.into()
            }
            Check::Readiness { ready, cause, .. } => readiness(cluster, nodes, *ready, *cause).await.into(),
            Check::Plan { step, server, rounds, .. } => {
                let server = select::node(run, server, Purpose::Observe).await?;
                plan(&run.cluster, nodes, *step, server, *rounds).await.into()
            }

            Check::GroupId { since: StepId(since), changed, .. } => {
                self.ids.check_group(cluster, nodes, since, *changed).await
            }
            Check::LogId { since: StepId(since), changed, .. } => {
                self.ids.check_log(cluster, nodes, since, *changed).await
            }
            Check::SameLog { .. } => ids::same_log(cluster, nodes).await.into(),

            Check::ArchiveIntact { pins, logs, .. } => {
                let pins = select::nodes(run, pins, Purpose::Observe).await?;
                check_each(&run.cluster, nodes, |node| {
                    match run.cluster.site().verify_archive(node, &pins)? {
                        held if held == logs.get() => Ok(()),
                        held => Err(format!("holds {}", counted(held, "log"))),
                    }
                })
            }
            Check::Wiped { .. } => {
                check_each(cluster, nodes, |node| match cluster.site().left_on_disk(node)? {
                    None => Ok(()),
                    Some(remains) => Err(format!("still has {remains}")),
                })
            }
            Check::OpensNoPastRound { .. } => opens_no_past_round(run, nodes).await?,
        })
    }
}

/// The nodes of a check's argument `node`, if it has one.
async fn select_subjects<S: Site>(run: &mut Run<'_, S>, check: &Check) -> StepResult<Vec<NodeId>> {
    let references: &Nodes = match check {
        // These nodes are down. By default, they are those of the step's actions.
        Check::ExitCode { node, .. } | Check::AnnouncedDeparture { node } => {
            return match node {
                Some(references) => select::nodes(run, references, Purpose::Configure).await,
                None => Ok(run.progress.acted_on().iter().copied().collect()),
            };
        }
        Check::RunsWith { node, .. }
        | Check::LogEvent { node, .. }
        | Check::NoLogEvent { node, .. }
        | Check::LogOrder { node, .. }
        | Check::Status { node, .. }
        | Check::Readiness { node, .. }
        | Check::Plan { node, .. }
        | Check::GroupId { node, .. }
        | Check::LogId { node, .. }
        | Check::ArchiveIntact { node, .. }
        | Check::SameLog { node }
        | Check::Refused { node, .. }
        | Check::Metric { node, .. }
        | Check::Wiped { node }
        | Check::OpensNoPastRound { node } => node,
        Check::Leaders { .. }
        | Check::Voters { .. }
        | Check::NoRoundFinalized {}
        | Check::Registry { .. }
        | Check::Roster { .. }
        | Check::RoundNumbersContinue {}
        | Check::RoundsWentOn { .. } => return Ok(Vec::new()),
    };
    select::nodes(run, references, Purpose::Observe).await
}

async fn announced_departure<S: Site>(run: &mut Run<'_, S>, nodes: &[NodeId]) -> StepResult<Judged> {
    let is_seen = |run: &Run<'_, S>, node: NodeId| {
        run.cluster.observed().has_departed_since(run.cluster.cast().peer(node), run.progress.step_start())
    };
    let deadline = run.now().after(DEPARTURE_WAIT);
    while run.now() < deadline && !nodes.iter().all(|node| is_seen(run, *node)) {
        run.wait_briefly().await?;
        run.poll()?;
    }

    Ok(check_each(&run.cluster, nodes, |node| {
        if run.cluster.node(node).log().count_since_start("departing") == 0 {
            return Err("did not print departing".to_owned());
        }
        if is_seen(run, node) { Ok(()) } else { Err("left, but no peer saw its departure".to_owned()) }
    }))
}

fn no_log_event(node: &ObservedNode, event: LogEvent, lines: u64) -> Result<(), Violation> {
    match node.log().last_at(event.name()) {
        Some(at) if lines > 0 => {
            Err(Violation::at(Past::Event(at), format!("printed {event} {lines} times")))
        }
        Some(_) | None => Ok(()),
    }
}

fn log_order(node: &ObservedNode, events: &[LogEvent]) -> Result<(), Violation> {
    let mut previous = 0;
    for event in events {
        let Some(first) = node.log().first(event.name()) else {
            return Err(Violation::missing(&format!("did not print {event} since its start")));
        };
        if first.sequence < previous {
            return Err(Violation::at(Past::Event(first.at), format!("printed {event} too early")));
        }
        previous = first.sequence;
    }
    Ok(())
}

/// Ends the run for a violation that has a time, so that the failure explains that time.
fn looking_back<S: Site>(run: &Run<'_, S>, result: Result<(), Violation>) -> StepResult<Judged> {
    match result {
        Ok(()) => Ok(Judged::Holds),
        Err(Violation { node, how, past: None }) => Ok(Judged::Fails { node, how }),
        Err(Violation { node, how, past: Some(past) }) => {
            Err(run.failures().violated_earlier(node, format!("{}: {how}", run.progress.verb()), past))
        }
    }
}

/// The same for each of several nodes.
fn looking_back_at<S: Site>(
    run: &Run<'_, S>,
    nodes: &[NodeId],
    check: impl Fn(NodeId) -> Result<(), Violation>,
) -> StepResult<Judged> {
    let check = |node: &NodeId| check(*node).map_err(|violation| violation.of_node(&run.cluster, *node));
    looking_back(run, nodes.iter().try_for_each(check))
}

// The next three ask every node, also after one has failed. The first failure is the result.

async fn status<S: Site>(
    cluster: &Cluster<S>,
    nodes: &[NodeId],
    cause: Cause,
    named: Option<NodeId>,
) -> CheckResult {
    let mut result = Ok(());
    for node in nodes {
        result = result.and(queries::cause(cluster, *node, cause, named).await);
    }
    result
}

async fn readiness<S: Site>(
    cluster: &Cluster<S>,
    nodes: &[NodeId],
    is_ready: bool,
    cause: Option<Cause>,
) -> CheckResult {
    let mut result = Ok(());
    for node in nodes {
        result = result.and(queries::readiness(cluster, &[*node], is_ready).await);
        if let Some(cause) = cause {
            result = result.and(queries::cause(cluster, *node, cause, None).await);
        }
    }
    result
}

async fn plan<S: Site>(
    cluster: &Cluster<S>,
    nodes: &[NodeId],
    step: Plan,
    server: NodeId,
    rounds: Foretold,
) -> CheckResult {
    let peer = cluster.cast().peer(server);
    let mut result = Ok(());
    for node in nodes {
        let name = cluster.name(*node);
        result = result.and(match cluster.site().plan(*node, step, peer).await {
            Err(answer) => Err(format!("{name} {answer}")),
            Ok(plan) if plan.rounds == rounds.name() => Ok(()),
            Ok(plan) => Err(format!("{name} foretells {}: {:?}", plan.rounds, plan.consequences)),
        });
    }
    result
}

async fn opens_no_past_round<S: Site>(run: &mut Run<'_, S>, nodes: &[NodeId]) -> StepResult<Judged> {
    for node in nodes {
        let scan = run.cluster.site().scan_for_keys(*node);
        let result = run.wait_for(scan).await?;
        if result != Judged::Holds {
            return Ok(result);
        }
    }
    Ok(Judged::Holds)
}
