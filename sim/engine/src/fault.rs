//! Injects a scenario's faults into nodes and lifts them again. `firing` schedules the injections.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Fault;
use zipnet_scenarios_format::value::{Span, Spread};
use zipnet_scenarios_format::verbs::FaultDo;
use zipnet_scenarios_format::words::{Aspect, DiskFate};
use zipnet_sim_world::chance::{Chance, Occasion};

use super::firing::{self, Firing};
use super::{Going, Run};
use crate::site::cast::NodeId;
use crate::site::wires::LinkFault;
use crate::site::{NodeFault, Site};

/// The maximum number of disk operations between arming a power failure and the failure.
pub(super) const ARMED_MAX: u64 = 24;
/// The maximum time between arming a power failure and the failure.
const ARMED: Duration = Duration::from_millis(600);
/// The same two limits for an archive or a resuming reader, which writes only once or twice in a round.
pub(super) const READER_ARMED_MAX: u64 = 4;
pub(super) const READER_ARMED: Duration = Duration::from_secs(12);

/// All faults of a run.
#[derive(Debug)]
pub(super) struct Faults {
    active: Vec<Firing<Trouble>>,
    /// When a fault with a limited number of injections last affected a node.
    pub(super) passing_until: Time,
}

/// A node that a fault currently affects.
type Hold = firing::Hold<Trouble>;

/// The effect of a fault on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    /// The power fails at one of the next disk operations, or at `by` at the latest.
    Dying {
        /// What happens to unsynced writes.
        disk: DiskFate,
        by: Time,
    },
    /// The node is down.
    Down,
    /// The node's network paths are cut or degraded.
    Hindered(LinkFault),
    /// The node is frozen or suspended.
    Paused,
    /// The node keeps running, but is degraded or misbehaves.
    Ails(NodeFault),
}

impl Trouble {
    /// Whether the effect stops the node, so that no other fault can be injected into it.
    const fn stops(self) -> bool {
        match self {
            Self::Dying { .. } | Self::Down | Self::Paused => true,
            Self::Hindered(_) | Self::Ails(_) => false,
        }
    }
}

impl Faults {
    pub(super) fn new(scenario: &Scenario, chance: &Chance) -> Self {
        Self {
            active: scenario.faults.iter().map(|fault| Firing::new(fault, chance)).collect(),
            passing_until: Time::default(),
        }
    }

    /// The next time at which a fault starts or ends.
    pub(super) fn due(&self) -> Time {
        let end = |hold: &Hold| match hold.trouble {
            Trouble::Dying { by, .. } => by.min(hold.ends),
            Trouble::Down | Trouble::Hindered(_) | Trouble::Paused | Trouble::Ails(_) => hold.ends,
        };
        let ends = |active: &Firing<Trouble>| active.holds.iter().map(end).min().unwrap_or(Time::NEVER);
        self.active.iter().map(|active| active.due().min(ends(active))).min().unwrap_or(Time::NEVER)
    }

    /// The nodes whose network paths are cut or degraded.
    pub(super) fn hindered(&self) -> impl Iterator<Item = (NodeId, LinkFault)> {
        self.active.iter().flat_map(|active| &active.holds).filter_map(|hold| match hold.trouble {
            Trouble::Hindered(link_fault) => Some((hold.node, link_fault)),
            Trouble::Dying { .. } | Trouble::Down | Trouble::Paused | Trouble::Ails(_) => None,
        })
    }

    /// Whether a fault has frozen a node, or holds back its timers.
    pub(super) fn suspends(&self, node: NodeId) -> bool {
        self.active.iter().flat_map(|active| &active.holds).any(|hold| {
            hold.node == node
                && matches!(hold.trouble, Trouble::Paused | Trouble::Ails(NodeFault::Drift(..1_000)))
        })
    }

    /// How often a fault fired.
    pub(super) fn fired(&self, id: &str) -> u64 {
        self.active.iter().find(|active| active.fault.id == id).map_or(0, |active| active.fired)
    }

    /// How often each fault fired.
    pub(super) fn counts(&self) -> BTreeMap<String, u64> {
        self.active.iter().map(|active| (active.fault.id.clone(), active.fired)).collect()
    }

    /// The nodes that this fault cannot target, because it already affects them or another fault has stopped them.
    fn held_against(&self, place: usize) -> Vec<NodeId> {
        let mut held = Vec::new();
        for (other, active) in self.active.iter().enumerate() {
            let against = active.holds.iter().filter(|hold| other == place || hold.trouble.stops());
            held.extend(against.map(|hold| hold.node));
        }
        held
    }
}

impl<S: Site> Run<'_, S> {
    /// Activates the faults of this step and ends the others. `None` means that the last step has ended.
    pub(super) fn turn_faults(&mut self, step: Option<&str>) -> Going {
        let now = self.now();
        for place in 0..self.faults.active.len() {
            // Complete any power failure since the last poll, so that the node gets restarted.
            self.cut_power(place)?;
            for hold in self.faults.active[place].turn(now, step) {
                self.release(hold)?;
            }
        }
        self.rewire();
        Ok(())
    }

    /// Lifts the faults that have expired, and injects those that are due.
    pub(super) fn drive_faults(&mut self) -> Going {
        let now = self.now();
        let mut changed = false;
        for place in 0..self.faults.active.len() {
            changed |= self.cut_power(place)?;
            let active = &mut self.faults.active[place];
            if active.fault.times.is_some() && !active.holds.is_empty() {
                self.faults.passing_until = now;
            }
            let over = active.over(now);
            let fires = active.fires(now).map(|at| (at, active.strikes.clone()));
            changed |= fires.is_some() || !over.is_empty();
            for hold in over {
                self.release(hold)?;
            }
            if let Some((at, strikes)) = fires {
                strikes.decide(|strike| {
                    strike.choose(Aspect::At, |_| Some(at));
                    self.fire(place, strike)
                })?;
                self.faults.active[place].plan(now);
            }
        }
        if changed {
            self.rewire();
        }
        Ok(())
    }

    fn fire(&mut self, place: usize, strike: &mut Occasion) -> Going {
        let fault = self.faults.active[place].fault.clone();
        let (target, _) = fault.act.aim();
        let held = self.faults.held_against(place);
        let mut candidates = self.candidates(target);
        candidates.retain(|node| !held.contains(node));
        let now = self.now();
        let Some(node) = self.pick(strike, &candidates) else { return Ok(()) };
        let mut lasting =
            |spread: &Spread<Span>| now.after(Duration::from_millis(strike.within(Aspect::For, spread)));
        let (ends, trouble) = match &fault.act {
            FaultDo::Crash { down, disk, at_operation: Some(operation), .. } => {
                let left = self.site.operations(node).map_or(0, |made| operation.get().saturating_sub(made));
                if left > 0 && self.site.arm(node, left) {
                    // The injection counts only once the disk reaches that operation.
                    let never = Span::MAX.duration();
                    let trouble = Trouble::Dying { disk: *disk, by: now.after(never) };
                    let ends = lasting(down).after(never);
                    self.faults.active[place].holds.push(Hold { node, ends, trouble });
                }
                return Ok(());
            }
            FaultDo::Crash { down, disk, .. } => {
                let ends = lasting(down);
                // Power fails in the middle of a write as well as between two.
                let (least, most, armed) = if self.site.cast().stores_records(node) {
                    (1, READER_ARMED_MAX, READER_ARMED)
                } else {
                    (0, ARMED_MAX, ARMED)
                };
                let operations = strike.count(Aspect::Operations, |random| random.range(least, most));
                let dies = operations > 0 && self.site.arm(node, operations);
                let by = if dies { now.after(armed) } else { now };
                (ends.after(by.since(now)), Trouble::Dying { disk: *disk, by })
            }
            FaultDo::Partition { lasts, one_way, .. } => {
                (lasting(lasts), Trouble::Hindered(LinkFault::CutOff { one_way: *one_way }))
            }
            FaultDo::Slow { lasts, latency, .. } => {
                (lasting(lasts), Trouble::Hindered(LinkFault::slow(latency)))
            }
            FaultDo::Lossy { lasts, loss, .. } => (lasting(lasts), Trouble::Hindered(LinkFault::lossy(loss))),
            FaultDo::Pause { lasts, .. } => {
                let ends = lasting(lasts);
                self.site.pause(node);
                (ends, Trouble::Paused)
            }
            FaultDo::Suspend { lasts, .. } => {
                if self.site.suspend(node).is_err() {
                    return Ok(());
                }
                (lasting(lasts), Trouble::Paused)
            }
            FaultDo::Narrow { lasts, kib, .. } => {
                (lasting(lasts), Trouble::Hindered(LinkFault::Narrow(kib.get() * 1_024)))
            }
            FaultDo::SlowDisk { lasts, takes, .. } => {
                (lasting(lasts), Trouble::Ails(NodeFault::SlowDisk(takes.duration())))
            }
            FaultDo::SlowCpu { lasts, takes, .. } => {
                (lasting(lasts), Trouble::Ails(NodeFault::SlowCpu(takes.duration())))
            }
            FaultDo::Drift { lasts, permille, .. } => {
                (lasting(lasts), Trouble::Ails(NodeFault::Drift(permille.get())))
            }
            FaultDo::Repeat { lasts, .. } => (lasting(lasts), Trouble::Ails(NodeFault::Repeats)),
            FaultDo::Forge { lasts, .. } => (lasting(lasts), Trouble::Ails(NodeFault::Forges)),
            FaultDo::Omit { lasts, .. } => (lasting(lasts), Trouble::Ails(NodeFault::Omits)),
            FaultDo::Reset { .. } => {
                if self.site.reset(node) {
                    self.fired(place, node);
                }
                return Ok(());
            }
            FaultDo::Clock { jump, back, .. } => {
                let seconds = strike.within(Aspect::For, jump) / 1_000;
                let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
                if self.site.set_clock(node, if *back { -seconds } else { seconds }) {
                    self.fired(place, node);
                }
                return Ok(());
            }
        };
        if let Trouble::Ails(node_fault) = trouble
            && !self.site.afflict(node, node_fault)
        {
            return Ok(());
        }
        self.fired(place, node);
        self.faults.active[place].holds.push(Hold { node, ends, trouble });
        self.cut_power(place)?;
        Ok(())
    }

    fn fired(&mut self, place: usize, node: NodeId) {
        let active = &mut self.faults.active[place];
        active.count();
        let Fault { id, act, .. } = active.fault.clone();
        // `Run::crash` records the coverage of a crash, when the power fails.
        if !matches!(act, FaultDo::Crash { .. }) {
            self.cover(act.verb(), node);
        }
        self.record_fault(format!("fault {id} on {}", self.name(node)));
    }

    /// Cuts the power of machines whose armed failure has triggered or timed out. Returns whether there were any.
    fn cut_power(&mut self, place: usize) -> Going<bool> {
        let now = self.now();
        let mut cut = false;
        for held in 0..self.faults.active[place].holds.len() {
            let hold = self.faults.active[place].holds[held];
            let Hold { node, ends, trouble: Trouble::Dying { disk, by } } = hold else { continue };
            if by > now && !self.site.is_frozen(node) {
                continue;
            }
            let early = u64::try_from(by.since(now).as_nanos()).unwrap_or(0);
            if matches!(self.faults.active[place].fault.act, FaultDo::Crash { at_operation: Some(_), .. }) {
                self.fired(place, node);
            }
            self.crash(node, disk)?;
            let ends = Time(ends.0.saturating_sub(early));
            self.faults.active[place].holds[held] = Hold { node, ends, trouble: Trouble::Down };
            cut = true;
        }
        Ok(cut)
    }

    /// Hands a node over to a step, by ending the faults that would freeze, stop or restart it.
    pub(super) fn let_go(&mut self, node: NodeId) -> Going {
        let mut taken = Vec::new();
        for active in &mut self.faults.active {
            taken.extend(active.holds.extract_if(.., |hold| hold.node == node && hold.trouble.stops()));
        }
        for hold in taken {
            match hold.trouble {
                // A disk failure that has already triggered cannot be disarmed.
                Trouble::Dying { disk, .. } if self.site.is_frozen(node) => self.crash(node, disk)?,
                Trouble::Dying { .. } => self.site.disarm(node),
                Trouble::Paused => self.site.resume(node),
                Trouble::Down | Trouble::Hindered(_) | Trouble::Ails(_) => {}
            }
        }
        Ok(())
    }

    fn release(&mut self, hold: Hold) -> Going {
        match hold.trouble {
            Trouble::Down if self.site.cast().is_kept_down(hold.node) => {}
            Trouble::Down => self.start_again(hold.node)?,
            Trouble::Paused => self.site.resume(hold.node),
            Trouble::Dying { .. } => self.site.disarm(hold.node),
            Trouble::Ails(node_fault) => self.site.cure(hold.node, node_fault),
            Trouble::Hindered(_) => {}
        }
        Ok(())
    }
}
