//! Executes one run of a scenario, from the seed to the verdict, on simulated nodes or real processes.
//!
//! The engine is a single polling task, which sleeps for a fraction of a second or until something is due. Each poll
//! (`Run::look`) collects the nodes' reports and exits, drives faults and workloads, and checks whether the run is
//! over. All waiting goes through `Run::pass`. A [`Site`] provides the nodes. The engine decides what to do and what to
//! check, and draws the same random numbers in the same order on every site.
//!
//! - `procedure`: runs the steps in order
//! - `act`, `condition`, `examine`: a step's actions, waits and checks
//! - `effect`: whether these have had an effect
//! - `ending`: the checks after the last step; `sometimes`: the situations that a run must reach
//! - `select`: resolves node names and selectors
//! - `fault`, `firing`, `workload`: background faults and traffic
//! - `witness`: the state of the run, as the nodes report it; `idle`: what they do between rounds
//! - `usage`, `oversights`, `leftover`, `rolling`: what a procedure has left half done; `story`: the cause of a failure
//! - [`site`]: the interface to the nodes, and what both backends share
//! - [`generate`], [`strike`], [`swarm`]: procedures and faults that are drawn from the seed
#![forbid(unsafe_code)]

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::machine::RequestId;
use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;
use zipnet_reports_format::{
    Class, Counts, Failure, Item, Items, Related, RunResult, Seconds, Step, Verdict,
};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{self, Expectation, Resolved};
use zipnet_scenarios_format::verbs::Check as Examined;
use zipnet_scenarios_format::words::{Aspect, Concern, Property, Word as _};
use zipnet_sim_world::chance::{Chance, Stream};
use zipnet_sim_world::random::Random;

use crate::site::cast::{Hint, NodeId};
use crate::site::wires::Wires;
use crate::site::{Breach, Heard, Outcome, Site, Stop};

mod act;
mod condition;
mod effect;
mod ending;
mod evidence;
mod examine;
mod fault;
mod firing;
pub mod generate;
mod idle;
mod leftover;
mod oversights;
mod procedure;
mod properties;
mod rolling;
mod select;
pub mod site;
mod sometimes;
mod story;
pub mod strike;
pub mod swarm;
mod thresholds;
mod usage;
mod witness;
mod workload;

use condition::Wait;
pub use ending::NOTHING_LEFT_BEHIND;
use fault::Faults;
use idle::Idle;
use story::Action;
use thresholds::Samples;
pub use thresholds::lowest_key;
use witness::{Mark, Witness};

/// One run in 16 continues without faults after its procedure, which more than doubles its cost. Nearly all cases of the
/// property `calm` come from such runs.
const LINGERING_PERMILLE: u32 = 62;

/// Lines of a node's log that a failure shows.
const LINES_SHOWN: usize = 10;

/// How long to wait for outstanding events at the end of a run.
const HEARING: Duration = Duration::from_secs(5);

/// A failure that ends a run before its procedure is complete.
#[derive(Clone, Debug)]
struct Found {
    verdict: Verdict,
    /// The always-on property, or the id of the step or expectation.
    property: String,
    sentence: String,
    line: u32,
    node: Option<String>,
    detail: String,
    /// The event number and time at which it was noticed, if not the current ones.
    place: Option<(u64, Time)>,
    class: Class,
    events: Vec<Related>,
}

impl Found {
    /// A finding that is noticed now, at no particular node or line.
    fn new(verdict: Verdict, property: &str, sentence: &str, detail: String) -> Self {
        Self {
            verdict,
            property: property.to_owned(),
            sentence: sentence.to_owned(),
            line: 1,
            node: None,
            detail,
            place: None,
            class: Class::default(),
            events: Vec::new(),
        }
    }
}

impl From<Found> for End {
    fn from(found: Found) -> Self {
        Self::Found(Box::new(found))
    }
}

/// Why a run stops.
#[derive(Clone, Debug)]
enum End {
    /// The run failed or is inconclusive.
    Found(Box<Found>),
    /// The run was interrupted from outside.
    Interrupted,
    /// The host failed, which implies nothing about the nodes.
    Broken(String),
}

/// A result whose error ends the run.
type Going<T = ()> = Result<T, End>;

/// A part of the scenario that could not be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NotJudged {
    property: String,
    sentence: String,
    line: u32,
    why: String,
}

/// Runs a scenario that was resolved for a seed. Returns `None` if the run was interrupted.
///
/// The result lacks what only the caller knows: the file name, the seed, the command that reproduces the run, and
/// measured times.
///
/// # Errors
/// If the host fails to execute the run.
pub async fn carry_out<S: Site>(
    scenario: &Scenario,
    site: S,
    chance: &Chance,
) -> Result<Option<RunResult>, String> {
    let mut run = Run::new(scenario, site, chance);
    let found = match run.carry_out().await {
        Err(End::Broken(reason)) => return Err(reason),
        Err(End::Interrupted) => return Ok(None),
        Err(End::Found(found)) => Some(*found),
        Ok(()) => run.unseen(),
    };
    let mut result = run.finish(found);
    run.site.weigh(&mut result.counts).await;
    Ok(Some(result))
}

/// Generates the scenario's steps, and draws all values that are fixed for a run.
pub fn resolve(scenario: &Scenario, seed: u64) -> Resolved {
    let mut random = Random::new(seed).fork("scenario");
    generate::whole(scenario, seed).resolve(&mut |bound| random.below(bound))
}

/// The state of one run.
struct Run<'a, S> {
    scenario: &'a Scenario,
    site: S,
    witness: Witness,
    chance: Chance,
    faults: Faults,
    wires: Wires,
    /// How many opened rounds the workloads have handled.
    answered: usize,
    /// The index of the current step.
    step: Option<usize>,
    /// The verb that is being executed.
    verb: &'static str,
    /// When the step began.
    mark: Mark,
    /// The nodes that the step's `do` acted on.
    acted: BTreeSet<NodeId>,
    /// The current node of a `for_each`.
    each: Option<NodeId>,
    /// By deployment and role: the node that a `do` chose last.
    targets: BTreeMap<(usize, Role), NodeId>,
    /// The nodes that were selected since the last check began.
    selected: BTreeSet<NodeId>,
    /// The changes that have not taken effect yet, each with the action that made it.
    unused: Vec<(effect::Change, Item)>,
    history: effect::History,
    /// When each step began for the first time.
    begun: BTreeMap<String, Time>,
    /// The group of each server at the end of each step.
    groups: BTreeMap<String, Vec<Option<String>>>,
    /// The log of each server at the end of each step that a `log-id` check names.
    logs: BTreeMap<String, Vec<Option<String>>>,
    /// The nodes of the `try-start` that is under way.
    on_trial: BTreeSet<NodeId>,
    /// The exit codes that the current step allows.
    allowed_exits: Vec<(NodeId, u64)>,
    /// The bootstrap peers that a step gave each node. Restarts reuse them.
    hints: LiteMap<NodeId, Hint>,
    /// The nodes whose disks are damaged, and how many such disks were replaced.
    damaged: BTreeSet<NodeId>,
    disks_replaced: u64,
    is_migrated: bool,
    /// The last message that a step gave to each client.
    requests: LiteMap<NodeId, Request>,
    /// The `eventually` expectations that are awaited in the background.
    pending: Vec<Pending>,
    sometimes: BTreeMap<String, bool>,
    /// By `sometimes` expectation: how often its situation had occurred when the current step began.
    occurred_before: BTreeMap<String, u64>,
    situations: BTreeSet<String>,
    samples: Samples,
    steps: Vec<Step>,
    actions: Vec<Action>,
    machines: oversights::Machines,
    not_judged: Vec<NotJudged>,
    /// Whether each thing that the scenario asks for has had an effect.
    items: Items,
    /// The warnings, by their kind.
    warnings: BTreeMap<String, String>,
    phase: Phase,
    /// Whether the run continues after the procedure.
    lingers: bool,
    /// Stops changing at the end of the procedure.
    idle: Idle,
}

/// The parts of a run, in order.
#[derive(Clone, Debug)]
enum Phase {
    /// The steps, and the wait for each `eventually`.
    Procedure,
    /// Only workloads are active.
    Lingering(Counted),
    /// The final checks, which count neither toward the scenario's time limit nor toward its expectations.
    Ending(Counted),
}

/// The counters at the end of the procedure, and the time of that end.
#[derive(Clone, Debug)]
struct Counted {
    counts: Counts,
    sent: BTreeMap<String, u64>,
    activity: BTreeMap<String, u64>,
    at: Time,
}

/// A message that a step gave to a client.
#[derive(Clone, Copy, Debug)]
struct Request {
    /// The number of the client's process.
    process: u64,
    id: RequestId,
    /// Whether it had its outcome before the last action other than `publish`.
    is_settled: bool,
}

/// An `eventually` whose timeout has started.
#[derive(Clone, Debug)]
struct Pending {
    /// Its index among the expectations.
    expect: usize,
    wait: Wait,
    until: Time,
}

impl<'a, S: Site> Run<'a, S> {
    fn new(scenario: &'a Scenario, site: S, chance: &Chance) -> Self {
        Self {
            scenario,
            faults: Faults::new(scenario, chance),
            wires: Wires::new(scenario, site.cast().len()),
            answered: 0,
            chance: chance.clone(),
            witness: Witness::new(site.cast()),
            machines: oversights::Machines::new(site.cast()),
            site,
            step: None,
            verb: "",
            mark: Mark::default(),
            acted: BTreeSet::new(),
            each: None,
            targets: BTreeMap::new(),
            selected: BTreeSet::new(),
            unused: Vec::new(),
            history: effect::History::new(scenario),
            begun: BTreeMap::new(),
            groups: BTreeMap::new(),
            logs: BTreeMap::new(),
            on_trial: BTreeSet::new(),
            allowed_exits: Vec::new(),
            hints: LiteMap::new(),
            damaged: BTreeSet::new(),
            disks_replaced: 0,
            is_migrated: false,
            requests: LiteMap::new(),
            pending: Vec::new(),
            sometimes: BTreeMap::new(),
            occurred_before: BTreeMap::new(),
            situations: BTreeSet::new(),
            samples: Samples::default(),
            steps: Vec::new(),
            actions: Vec::new(),
            not_judged: Vec::new(),
            items: Items::default(),
            warnings: BTreeMap::new(),
            phase: Phase::Procedure,
            lingers: S::LINGERS > Duration::ZERO
                && chance.stream(Concern::Run, "end").decide(|end| {
                    // Mix in the title, so that the same seed decides differently for each scenario of a suite.
                    end.count(Aspect::Lingers, |random| {
                        random.fork(&scenario.title).permille(LINGERING_PERMILLE).into()
                    }) > 0
                }),
            idle: Idle::default(),
        }
    }

    /// Runs the whole scenario.
    async fn carry_out(&mut self) -> Going {
        for expect in &self.scenario.expects {
            if let Expectation::Sometimes { .. } = expect.what {
                self.sometimes.insert(expect.id.clone(), false);
            }
        }
        if let Some(judged) = &self.scenario.judged_by {
            for (_, name, _) in Property::ALL.iter().filter(|(property, ..)| !judged.contains(property)) {
                self.site.waive(name);
            }
        }
        if let Some(canary) = &self.scenario.canary {
            let planted = self.site.plant(canary.defect.name());
            planted.map_err(|refusal| self.impossible("canary", 1, refusal))?;
        }
        self.keep_histories();
        let starting: Vec<_> =
            (0..self.site.cast().len()).filter(|node| self.site.cast().starts(*node)).collect();
        for node in starting {
            self.start(node, &Hint::Default)?;
        }
        self.procedure().await?;
        self.site.note("procedure done");
        self.turn_faults(None)?;
        for expect in 0..self.scenario.expects.len() {
            self.begin_eventually(expect, None).await?;
        }
        while !self.pending.is_empty() {
            self.pass_for(S::LOOK).await?;
        }
        let counted = self.count();
        if self.lingers {
            self.phase = Phase::Lingering(counted.clone());
            self.linger().await?;
        }
        self.sample();
        self.note_situations();
        self.phase = Phase::Ending(counted);
        self.check_ending().await?;
        let end = self.now().after(HEARING);
        while self.site.is_awaited() && self.now() < end {
            self.pass_for(S::LOOK).await?;
        }
        self.site.conclude().map_err(|stop| self.stopped(stop))
    }

    /// Lets the nodes run undisturbed after the procedure. Stops early if the run approaches its limits.
    async fn linger(&mut self) -> Going {
        let limits = self.scenario.limits;
        let limit = Time::default().after(limits.time_limit.duration().saturating_sub(HEARING));
        let end = self.now().after(S::LINGERS).min(limit);
        while self.now() < end && self.site.events() < limits.max_events / 10 * 9 {
            self.pass(self.now().after(S::LOOK).min(end)).await?;
        }
        Ok(())
    }

    /// The current counters and time.
    fn count(&self) -> Counted {
        let (counts, sent) = self.site.counted();
        let totals = self.witness.totals();
        let counts = Counts {
            elections: totals.elections,
            rounds_opened: totals.opened,
            rounds_finalized: totals.finalized,
            rounds_abandoned: totals.abandoned,
            messages_landed: totals.landed,
            messages_lost: totals.lost,
            ..counts
        };
        let mut activity = self.site.activity();
        // The steps of real processes take other times, and no baseline is made of them.
        if !activity.is_empty() {
            let millis = |step: &Step| Some(step.ended_s?.millis() - step.started_s.millis());
            let durations = self.steps.iter().filter_map(|step| Some((&step.id, millis(step)?)));
            activity.extend(durations.map(|(id, millis)| (format!("ms in step {id}"), millis)));
        }
        Counted { counts, sent, activity, at: self.now() }
    }

    /// Enables the write history of the disks that a check will scan for keys.
    fn keep_histories(&mut self) {
        let checks = self.scenario.steps.iter().flat_map(|step| &step.checks);
        for check in checks {
            if let Examined::OpensNoPastRound { node } = &check.verb {
                let nodes: Vec<_> = node.0.iter().flat_map(|node| self.everyone(node)).collect();
                nodes.into_iter().for_each(|node| self.site.keep_history(node));
            }
        }
    }

    fn now(&self) -> Time {
        self.site.now()
    }

    fn name(&self, node: NodeId) -> &str {
        self.site.cast().name(node)
    }

    /// Advances time, polling whenever something is due.
    async fn pass(&mut self, until: Time) -> Going {
        loop {
            self.look()?;
            self.check_pending().await?;
            let now = self.now();
            if now >= until {
                return Ok(());
            }
            let next = until.min(now.after(S::LOOK)).min(self.faults.due());
            self.site.sleep(next.since(now).max(Duration::from_millis(1))).await;
            self.use_running_changes();
        }
    }

    /// [`Self::pass`] for a length of time.
    async fn pass_for(&mut self, time: Duration) -> Going {
        self.pass(self.now().after(time)).await
    }

    /// One poll, which does everything that needs no waiting.
    fn look(&mut self) -> Going {
        self.take_in()?;
        let now = self.now();
        if matches!(self.phase, Phase::Procedure) {
            self.idle.look(now, self.witness.pause(), || self.site.counted());
        }
        let limits = self.scenario.limits;
        let is_ending = matches!(self.phase, Phase::Ending(_));
        let limit = if self.site.events() > limits.max_events * if is_ending { 2 } else { 1 } {
            Some(("max_events", format!("more than {} events happened", limits.max_events)))
        } else if !is_ending && now > Time::default().after(limits.time_limit.duration()) {
            Some(("time_limit", format!("more than {} passed", limits.time_limit)))
        } else {
            None
        };
        if let Some((limit, detail)) = limit {
            let sentence = "The scenario ends within its limits.";
            return Err(Found::new(Verdict::Inconclusive, limit, sentence, detail).into());
        }
        self.replace_damaged_disks()?;
        self.drive_faults()?;
        if is_ending {
            return Ok(());
        }
        self.drive_workloads();
        self.machines.watch_archives(now, |node| self.site.is_up(node));
        self.sample_if_due();
        self.note_situations();
        Ok(())
    }

    /// Collects the nodes' reports, and checks their exits.
    fn take_in(&mut self) -> Going {
        let heard = self.site.hear().map_err(|stop| self.stopped(stop))?;
        for heard in heard {
            match heard {
                Heard::Told { node, at, told } => self.witness.told(node, at, told),
                Heard::Ended { node, asked } => {
                    self.witness.ended(node);
                    self.judge_end(node, asked)?;
                }
            }
        }
        Ok(())
    }

    /// Fails the run if a process exits without being stopped or expected to exit.
    fn judge_end(&self, node: NodeId, asked: bool) -> Going {
        let Some(ended) = self.site.exit(node) else { return Ok(()) };
        let mut allowed = self.allowed_exits.iter();
        let is_retired =
            self.witness.of(node).may_be_retired() && ended.is(ExitCode::Refused.number().into());
        let refusals = [ExitCode::Data, ExitCode::Refused, ExitCode::Config];
        let refuses_to_run =
            self.on_trial.contains(&node) && refusals.iter().any(|code| ended.is(code.number().into()));
        if asked && ended.is(0)
            || refuses_to_run
            || self.has_noticed_damage(node)
            || is_retired
            || allowed.any(|(other, code)| *other == node && ended.is(*code))
            || self.exits_of_acted(node).any(|code| ended.is(code))
        {
            return Ok(());
        }
        let name = self.name(node).to_owned();
        // A site with further diagnostics already shows these lines with every failure.
        let lines = if self.site.more().is_some() {
            String::new()
        } else {
            let lines: Vec<_> = self.witness.of(node).newest_lines(LINES_SHOWN).collect();
            format!("\nits last lines:\n  {}", lines.join("\n  "))
        };
        let sentence = "A process exits only if a step stops it or expects its exit code.";
        let detail = format!("{name} ended with {}{}{lines}", ended.how, self.story());
        let class = Class::of(&ended.code.map_or_else(|| "signal".to_owned(), |code| format!("exit-{code}")));
        let found = Found::new(Verdict::Violated, "unexpected-exit", sentence, detail);
        Err(Found { line: self.line(), node: Some(name), class, ..found }.into())
    }

    /// Converts the site's reason for stopping into the end of the run.
    fn stopped(&self, stop: Stop) -> End {
        match stop {
            Stop::Interrupted => End::Interrupted,
            Stop::Broken(reason) => End::Broken(reason),
            Stop::Breach(breach) => self.broken_by(*breach),
        }
    }

    /// Ends the run because a property is violated.
    fn broken_by(&self, breach: Breach) -> End {
        let named = self.scenario.expects.iter().find(|expect| match &expect.what {
            Expectation::Always(always) => always.verb() == breach.property,
            Expectation::Eventually { .. } | Expectation::Sometimes { .. } => false,
        });
        End::Found(Box::new(Found {
            verdict: Verdict::Violated,
            property: breach.property.to_owned(),
            sentence: named.map_or_else(|| breach.sentence.to_owned(), |expect| expect.say.clone()),
            line: named.map_or(1, |expect| expect.place.line),
            node: Some(breach.node),
            detail: breach.detail + &self.differences(),
            place: breach.place,
            class: Class::of(&breach.rule),
            events: breach.events,
        }))
    }

    /// Records that part of the scenario could not be checked.
    fn not_judged(&mut self, property: &str, sentence: &str, line: u32, why: String) {
        let one = NotJudged { property: property.to_owned(), sentence: sentence.to_owned(), line, why };
        if !self.not_judged.contains(&one) {
            self.not_judged.push(one);
        }
    }

    /// Records a warning.
    fn warn(&mut self, kind: &str, text: String) {
        let known = self.warnings.entry(kind.to_owned()).or_default();
        if known.is_empty() {
            *known = text;
        } else if !known.contains(&text) {
            known.push_str(&format!("\n{text}"));
        }
    }

    /// Reports what could not be checked in a run that otherwise passed.
    fn unseen(&mut self) -> Option<Found> {
        self.note_hidden_properties();
        let first = self.not_judged.first()?;
        let all: Vec<_> = self.not_judged.iter().map(|one| format!("not judged: {}", one.why)).collect();
        let found = Found::new(Verdict::Inconclusive, &first.property, &first.sentence, all.join("\n"));
        Some(Found { line: first.line, class: Class::of("not-judged"), ..found })
    }

    fn current_step(&self) -> Option<&'a scenario::Step> {
        self.scenario.steps.get(self.step?)
    }

    fn step_id(&self) -> Option<&'a str> {
        self.current_step().map(|step| step.id.as_str())
    }

    /// The random decisions of the current step, or of the time after the last one.
    fn step_stream(&self) -> Stream {
        self.chance.stream(Concern::Step, self.step_id().unwrap_or("end"))
    }

    /// The line of the current step in the scenario file.
    fn line(&self) -> u32 {
        self.current_step().map_or(1, |step| step.place.line)
    }

    /// The servers of a deployment that are up.
    fn servers_up(&self, home: usize) -> Vec<NodeId> {
        self.up(home, Role::Server)
    }

    /// The leader of a deployment. If several servers claim to lead, the one with the highest term.
    fn leader(&self, home: usize) -> Option<NodeId> {
        let term = |node: &NodeId| {
            let known = self.witness.of(*node);
            known.leader.filter(|_| known.leads())
        };
        self.servers_up(home).into_iter().filter(|node| term(node).is_some()).max_by_key(term)
    }

    /// Records the state in which an action or fault hits a node, for coverage.
    fn cover(&mut self, what: &str, node: NodeId) {
        if self.site.is_up(node) {
            let servers = self.servers_up(self.site.cast().get(node).home);
            let is_repeat = |header| self.site.is_repeat(header);
            let in_repeat =
                servers.iter().flat_map(|server| self.witness.of(*server).open_rounds()).any(is_repeat);
            let during = if in_repeat { " during a repeat" } else { "" };
            self.situations.insert(format!("{what} {}{during}", self.witness.of(node).situation()));
        }
    }

    /// Applies the current partitions and link faults to the network.
    fn rewire(&mut self) {
        self.site.wire(self.wires.paths(self.faults.hindered()));
    }

    /// Builds the result of the run.
    fn finish(&mut self, found: Option<Found>) -> RunResult {
        if !matches!(self.phase, Phase::Ending(_)) {
            self.sample();
            self.note_situations();
        }
        let now = self.now();
        let verdict = found.as_ref().map_or(Verdict::Held, |found| found.verdict);
        let failure = found.map(|found| self.failure(found));
        let Counted { mut counts, sent, activity, at: counted_at } = match &self.phase {
            Phase::Procedure => self.count(),
            Phase::Lingering(counted) | Phase::Ending(counted) => counted.clone(),
        };
        let idle_sent = self.idle.report(&mut counts);
        let outcome = self.site.outcome();
        self.note_properties(&outcome);
        let (thresholds, waived) = (self.threshold_values(&outcome), properties::waived(&outcome));
        let Outcome {
            live,
            upgrade,
            previous_release,
            chain,
            events,
            checkpoints,
            crowds,
            verdicts,
            delivery,
            checked,
            held_back,
            statuses,
        } = outcome;
        RunResult {
            scenario: String::new(),
            text: String::new(),
            build: String::new(),
            title: self.scenario.title.clone(),
            seed: 0,
            defect: None,
            live,
            upgrade,
            previous_release,
            verdict,
            chain,
            events,
            nodes: zipnet_sim_world::util::count(self.site.cast().len()),
            simulated_s: Seconds::from_nanos(now.0),
            cpu_s: Seconds::ZERO,
            wall_s: Seconds::ZERO,
            repeated: false,
            unlinked: held_back > 0,
            counts,
            sent,
            idle_sent,
            activity,
            lingered_s: Seconds::from_nanos(now.since(counted_at).as_nanos().try_into().unwrap_or(u64::MAX)),
            faults: self.faults.counts(),
            situations: self.situations.clone(),
            sometimes: self.sometimes.clone(),
            thresholds,
            crowds: crowds.into_iter().collect(),
            verdicts,
            delivery,
            waived,
            checked,
            items: core::mem::take(&mut self.items),
            strict: self.scenario.strict.is_some(),
            steps: self.steps.clone(),
            draws: self.draws(),
            tuning: self.tuning(live),
            strike: None,
            not_controlled: self
                .site
                .left_out()
                .into_iter()
                .chain(self.unfollowed())
                .chain(self.ignored_settings().map(|note| note.text))
                .collect(),
            warnings: core::mem::take(&mut self.warnings),
            failure,
            checkpoints,
            window: Vec::new(),
            choices: self.chance.recorded().iter().map(ToString::to_string).collect(),
            statuses,
        }
    }

    /// The tuning values that differ from production. Real processes are never tuned.
    fn tuning(&self, live: bool) -> BTreeMap<String, u64> {
        let values = self.scenario.tuning.iter().flat_map(|tuning| &tuning.0).filter(|_| !live);
        values.map(|(name, value)| ((*name).to_owned(), *value)).collect()
    }

    /// The position of each random stream.
    fn draws(&self) -> BTreeMap<String, String> {
        let standing = |concern| (format!("{concern}s"), format!("{:016x}", self.chance.standing(concern)));
        [Concern::Step, Concern::Fault, Concern::Workload].map(standing).into()
    }

    /// Describes the scenario's choices that the run never reached, if any.
    fn unfollowed(&self) -> Option<String> {
        let unused = self.chance.unused();
        let (first, others) = unused.split_first()?;
        let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        Some(format!("the choice `{first}`{others}, which the run never reached"))
    }

    fn failure(&self, found: Found) -> Failure {
        let here = (self.site.events().saturating_sub(1), self.now());
        let (event, at) = found.place.unwrap_or(here);
        let mut detail = self.named(&found.detail);
        self.site.note(&format!(
            "{} {}: {}",
            found.verdict,
            found.property,
            detail.lines().next().unwrap_or_default()
        ));
        if let Some(more) = self.site.more() {
            let named = |name: &String| self.site.cast().all().find(|(_, member)| member.name == *name);
            if let Some((node, member)) = found.node.as_ref().and_then(named) {
                detail.push_str(&format!("\nthe last lines of {}:", member.name));
                for line in self.witness.of(node).newest_lines(LINES_SHOWN) {
                    detail.push_str(&format!("\n  {line}"));
                }
            }
            detail.push_str(&format!("\n{more}"));
        }
        Failure {
            property: found.property,
            event,
            at_s: Seconds::from_nanos(at.0),
            node: found.node,
            sentence: found.sentence,
            file: String::new(),
            line: u64::from(found.line),
            detail,
            reproduce: String::new(),
            class: found.class,
            events: found.events.into_iter().map(|it| Related { text: self.named(&it.text), ..it }).collect(),
        }
    }
}
