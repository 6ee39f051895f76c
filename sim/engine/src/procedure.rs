//! Runs the steps of a scenario in order, including `for_each` groups, and tracks `eventually` expectations.

use zipnet_facts::ExitCode;
use zipnet_reports_format::{Class, Item, Seconds, Step, StepOutcome, Verdict};
use zipnet_scenarios_format::scenario::{self, Expectation, ForEach, Placed, StepId, Until};
use zipnet_scenarios_format::verbs::{Check as Examined, Condition, Do};

use super::condition::Wait;
use super::effect::{Effect, Use, item_of};
use super::evidence::{EARLY, EARLY_EVIDENCE};
use super::{End, Found, Going, Mark, Pending, Run};
use crate::site::cast::NodeId;
use crate::site::{Judged, Site};

/// The last action of a step other than `wait`. The step's conditions count only what follows it.
struct LastAction {
    began: Mark,
    ended: Mark,
}

impl<S: Site> Run<'_, S> {
    /// Runs all steps.
    pub(super) async fn procedure(&mut self) -> Going {
        let steps = &self.scenario.steps;
        self.expect_workloads();
        let mut next = 0;
        while let Some(step) = steps.get(next) {
            let Some(for_each) = &step.for_each else {
                self.carry_out_step(next).await?;
                next += 1;
                continue;
            };
            let body = steps
                .iter()
                .skip(next + 1)
                .take_while(|other| other.with.as_ref().is_some_and(|with| with.0 == step.id));
            let end = next + 1 + body.count();
            let turns = self.turns(for_each);
            if steps[next..end].iter().any(|step| self.scenario.executes(step)) {
                let effect = self.effect_of_loop(&steps[next..end], &turns);
                self.note_effect(step, Item::new(&step.id, "for_each", step.place.line, None), effect);
            }
            for node in turns {
                self.each = Some(node);
                for step in next..end {
                    self.carry_out_step(step).await?;
                }
            }
            self.each = None;
            next = end;
        }
        self.step = None;
        // The final checks report the running nodes that still need a restart.
        self.use_changes(|site, node, awaits| {
            matches!(awaits, Use::Start | Use::Running) && site.is_up(node)
        });
        for expect in &self.scenario.expects {
            if let Expectation::Eventually { condition, after: Some(StepId(after)), .. } = &expect.what {
                let why_not = (!self.begun.contains_key(after))
                    .then(|| format!("it was never checked, because the step {after} did not run"));
                let what = format!("eventually.{}", condition.verb());
                self.items.note(Item::new(&expect.id, &what, expect.place.line, why_not));
            }
        }
        if let Some(first) = steps.first().filter(|_| !steps.iter().any(|step| self.scenario.executes(step)))
        {
            let why = "every step is skipped because of its `hardened`".to_owned();
            self.not_judged(&first.id, &first.say, first.place.line, why);
        }
        Ok(())
    }

    /// The nodes that a `for_each` group iterates over.
    fn turns(&self, for_each: &ForEach) -> Vec<NodeId> {
        match for_each {
            ForEach::Role(role) => self.up(0, *role),
            ForEach::Nodes(nodes) => nodes.iter().filter_map(|node| self.site.cast().find(node)).collect(),
        }
    }

    async fn carry_out_step(&mut self, place: usize) -> Going {
        let step = &self.scenario.steps[place];
        if !self.scenario.executes(step) {
            return Ok(());
        }
        let turn = self.each.map(|node| format!("[{}]", self.name(node))).unwrap_or_default();
        self.site.note(&format!("step {}{turn}", step.id));
        let now = self.now();
        self.steps.push(Step {
            id: format!("{}{turn}", step.id),
            say: step.say.clone(),
            started_s: Seconds::from_nanos(now.0),
            ended_s: None,
            outcome: StepOutcome::Unfinished,
        });
        self.step = Some(place);
        self.mark = self.witness.mark(now);
        self.mark_situations();
        self.acted.clear();
        self.begun.entry(step.id.clone()).or_insert(now);
        // A refused node may take until a later step to exit.
        self.allowed_exits.retain(|(_, code)| *code == u64::from(ExitCode::Refused.number()));
        let exits = self.exits_of(place);
        self.allowed_exits.extend(exits);
        self.turn_faults(Some(&step.id))?;
        let done = self.do_and_see(place).await;
        let now = self.now();
        if let Some(record) = self.steps.last_mut() {
            record.outcome = match &done {
                Ok(()) => StepOutcome::Done,
                Err(End::Found(found)) if found.property == step.id => StepOutcome::Failed,
                Err(End::Found(_) | End::Interrupted | End::Broken(_)) => StepOutcome::Unfinished,
            };
            if done.is_ok() {
                record.ended_s = Some(Seconds::from_nanos(now.0));
            }
        }
        done?;
        // A step may end without a poll after its last action.
        self.note_situations();
        let mut groups = Vec::new();
        for node in 0..self.site.cast().len() {
            groups.push(self.site.group(node).await);
        }
        self.groups.insert(step.id.clone(), groups);
        // Asking for a status is an event, so it is done only where the answer is needed.
        let mut checks = self.scenario.steps.iter().flat_map(|later| &later.checks);
        if checks.any(|check| matches!(&check.verb, Examined::LogId { since, .. } if since.0 == step.id)) {
            let mut logs = Vec::new();
            for node in 0..self.site.cast().len() {
                logs.push(self.log_of(node).await);
            }
            self.logs.insert(step.id.clone(), logs);
        }
        for expect in 0..self.scenario.expects.len() {
            self.begin_eventually(expect, Some(&step.id)).await?;
        }
        Ok(())
    }

    async fn do_and_see(&mut self, place: usize) -> Going {
        let step = &self.scenario.steps[place];
        let last = self.do_actions(place).await?;
        let mut waits = Vec::new();
        for until in &step.untils {
            self.verb = until.condition.verb();
            // An action causes its log events while it lasts, but only later rounds show that it did no harm.
            let is_for_rounds = matches!(until.condition, Condition::RoundsFinalized { .. });
            let mark = if is_for_rounds { last.ended.clone() } else { last.began.clone() };
            let wait = self.begin_wait(&until.condition, mark).await?;
            self.wait_until(step, until, &wait).await?;
            self.use_running_changes();
            self.note_wait_for_restart();
            waits.push(wait);
        }
        self.judge_outcomes(step, &waits);
        for (index, check) in step.checks.iter().enumerate() {
            self.selected.clear();
            self.verb = check.verb.verb();
            self.look()?;
            match self.examine(&check.verb).await? {
                Judged::Holds => {
                    let item = item_of(step, &step.checks, index, |check| format!("check.{}", check.verb()));
                    self.note_effect(step, item, self.effect_of_check(&check.verb, &self.selected));
                }
                Judged::Fails { node, how } => {
                    let detail = format!("{}: {how}", check.verb.verb());
                    return Err(self.failed_on(Verdict::Violated, check.place.line, node, detail));
                }
                Judged::Unseen(why) => {
                    let why = format!("{}: {why}", check.verb.verb());
                    self.not_judged(&step.id, &step.say, check.place.line, why);
                }
            }
        }
        Ok(())
    }

    /// Carries out the actions of a step.
    async fn do_actions(&mut self, place: usize) -> Going<LastAction> {
        let step = &self.scenario.steps[place];
        let changes = |act: &Placed<Do>| !matches!(act.verb, Do::Wait { .. });
        let first = step.acts.iter().position(changes).unwrap_or(0);
        let mut last = LastAction { began: self.mark.clone(), ended: self.mark.clone() };
        let mut held = None;
        for (index, act) in step.acts.iter().enumerate() {
            if changes(act) && index > 0 {
                last.began = self.mark_now()?;
            }
            if index == first {
                held = self.held_before(place, &last.began).await;
            }
            if changes(act) && !matches!(act.verb, Do::Publish { .. }) {
                self.settle_outcomes();
            }
            self.verb = act.verb.verb();
            self.record_act(&act.verb);
            let effect = self.act(&act.verb, act.place.line).await?;
            if let Effect::Missing(why) | Effect::Needless(why) = &effect
                && changes(act)
            {
                self.remark(&format!("no effect: {why}"));
            }
            self.note_effect(
                step,
                item_of(step, &step.acts, index, |act| format!("do.{}", act.verb())),
                effect,
            );
            if changes(act) {
                last.ended = self.mark_now()?;
            }
        }
        if let Some(held) = held {
            self.judge_held(step, held).await?;
        }
        Ok(last)
    }

    /// A mark behind everything that the nodes have reported so far.
    fn mark_now(&mut self) -> Going<Mark> {
        self.take_in()?;
        Ok(self.witness.mark(self.now()))
    }

    async fn wait_until(&mut self, step: &scenario::Step, until: &Until, wait: &Wait) -> Going {
        let (line, end) = (until.place.line, self.now().after(until.within.duration()));
        let earlier = wait.counted_from(&self.mark);
        loop {
            self.look()?;
            if self.is_met(wait, line).await? {
                return Ok(());
            }
            let is_met_earlier = match &earlier {
                Some(earlier) => self.is_met(earlier, line).await?,
                None => false,
            };
            let too_early = || format!("{} came before the last action of the step {}", wait.goal(), step.id);
            if is_met_earlier && self.scenario.strict.is_none() {
                self.warn(EARLY_EVIDENCE, format!("{}, {EARLY}", too_early()));
                return Ok(());
            }
            if self.now() >= end {
                let (mut detail, class) = self.timed_out(wait, until.within).await;
                if is_met_earlier {
                    detail.push_str(&format!("\nnote: {}; wait for it in a step of its own", too_early()));
                }
                let found = self.step_failure(Verdict::NotConverged, line, wait.about(), detail);
                return Err(Found { class, ..found }.into());
            }
            self.pass_for(S::LOOK).await?;
        }
    }

    /// The exit codes that a step expects from its nodes.
    fn exits_of(&self, place: usize) -> Vec<(NodeId, u64)> {
        let step = &self.scenario.steps[place];
        let refused = u64::from(ExitCode::Refused.number());
        let waited = step.untils.iter().filter_map(|until| match &until.condition {
            Condition::Exited { node, code } => Some((node, code.get())),
            Condition::Refused { node, .. } => Some((node, refused)),
            _ => None,
        });
        let checked = step.checks.iter().filter_map(|check| match &check.verb {
            Examined::ExitCode { node: Some(node), equals } => Some((node, equals.get())),
            Examined::Refused { node, .. } => Some((node, refused)),
            _ => None,
        });
        let mut exits = Vec::new();
        for (nodes, code) in waited.chain(checked) {
            exits.extend(nodes.0.iter().flat_map(|node| self.everyone(node)).map(|node| (node, code)));
        }
        exits
    }

    /// The exit codes that the current step expects from this node without naming it.
    pub(super) fn exits_of_acted(&self, node: NodeId) -> impl Iterator<Item = u64> {
        let step = self.current_step().filter(|_| self.acted.contains(&node));
        step.into_iter().flat_map(|step| &step.checks).filter_map(|check| match &check.verb {
            Examined::ExitCode { node: None, equals } => Some(equals.get()),
            _ => None,
        })
    }

    /// Ends the run with a failure of the current step, on the current node of a `for_each`, if any.
    pub(super) fn failed(&self, verdict: Verdict, line: u32, detail: String) -> End {
        self.failed_on(verdict, line, None, detail)
    }

    /// Ends the run with a failure of the current step, on this node if there is one.
    pub(super) fn failed_on(&self, verdict: Verdict, line: u32, node: Option<NodeId>, detail: String) -> End {
        self.step_failure(verdict, line, node, detail + &self.story()).into()
    }

    fn step_failure(&self, verdict: Verdict, line: u32, node: Option<NodeId>, detail: String) -> Found {
        let (id, say) = self.current_step().map_or(("procedure", ""), |step| (&step.id, &step.say));
        let node = node.or(self.each).map(|node| self.name(node).to_owned());
        Found { line, node, class: Class::of(self.verb), ..Found::new(verdict, id, say, detail) }
    }

    /// Starts the timeout of an `eventually`, if it is due to start after this step. `None` means the last step.
    pub(super) async fn begin_eventually(&mut self, expect: usize, step: Option<&str>) -> Going {
        let Some(expected) = self.scenario.expects.get(expect) else { return Ok(()) };
        let Expectation::Eventually { condition, within, after } = &expected.what else { return Ok(()) };
        if after.as_ref().map(|StepId(id)| id.as_str()) != step {
            return Ok(());
        }
        let mark = self.witness.mark(self.now());
        let wait = self.begin_wait(condition, mark).await?;
        let until = self.now().after(within.duration());
        self.pending.retain(|pending| pending.expect != expect);
        self.pending.push(Pending { expect, wait, until });
        Ok(())
    }

    /// Evaluates every `eventually` whose timeout has started.
    pub(super) async fn check_pending(&mut self) -> Going {
        let mut open = Vec::new();
        for pending in core::mem::take(&mut self.pending) {
            let Some(expected) = self.scenario.expects.get(pending.expect) else { continue };
            if self.is_met(&pending.wait, expected.place.line).await? {
                continue;
            }
            if self.now() >= pending.until {
                let Expectation::Eventually { within, .. } = &expected.what else { continue };
                let (detail, class) = self.timed_out(&pending.wait, *within).await;
                let node = pending.wait.about().map(|node| self.name(node).to_owned());
                let found = Found::new(Verdict::NotConverged, &expected.id, &expected.say, detail);
                return Err(Found { line: expected.place.line, node, class, ..found }.into());
            }
            open.push(pending);
        }
        self.pending = open;
        Ok(())
    }
}
