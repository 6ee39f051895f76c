//! What each kind of fault does to a node, and how that is undone.

use core::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::value::{Span, Spread};
use zipnet_scenarios_format::verbs::FaultDo;
use zipnet_scenarios_format::words::{Aspect, DiskFate};
use zipnet_sim_world::chance::Occasion;

use crate::failure::StepResult;
use crate::processes::Processes;
use crate::site::cast::NodeId;
use crate::site::wires::LinkFault;
use crate::site::{NodeFault, Site};

/// The maximum number of disk operations between arming a power failure and the failure.
pub(crate) const OPERATIONS_MAX: u64 = 24;
/// The maximum time between arming a power failure and the failure.
const POWER_WAIT: Duration = Duration::from_millis(600);
/// The same two limits for an archive or a resuming reader, which writes only once or twice in a round.
pub(crate) const READER_OPERATIONS_MAX: u64 = 4;
pub(crate) const READER_POWER_WAIT: Duration = Duration::from_secs(12);

/// A fault that currently affects a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Injection {
    pub(super) node: NodeId,
    pub(super) ends: Time,
    pub(super) impairment: Impairment,
}

/// The effect of a fault on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Impairment {
    /// The power fails at one of the next disk operations, or at the deadline.
    PowerFailing {
        /// What happens to unsynced writes.
        disk: DiskFate,
        deadline: Time,
    },
    Down,
    /// The node's network paths are cut or degraded.
    Link(LinkFault),
    /// The node is paused or suspended.
    Frozen,
    /// The node keeps running, but is degraded or misbehaves.
    Node(NodeFault),
}

/// The result of injecting a fault.
pub(super) enum Attempt {
    /// The site cannot do it.
    Unsupported,
    /// It is over at once.
    Complete,
    /// It counts only once the disk reaches a given operation.
    Armed(Injection),
    Lasting(Injection),
}

impl Impairment {
    /// Whether it stops the node, so that no other fault can be injected into it.
    pub(super) const fn stops(self) -> bool {
        match self {
            Self::PowerFailing { .. } | Self::Down | Self::Frozen => true,
            Self::Link(_) | Self::Node(_) => false,
        }
    }

    /// Whether it freezes the node, or holds back its timers.
    pub(super) const fn suspends(self) -> bool {
        matches!(self, Self::Frozen | Self::Node(NodeFault::Drift(..1_000)))
    }
}

impl Injection {
    pub(super) fn next_deadline(&self) -> Time {
        match self.impairment {
            Impairment::PowerFailing { deadline, .. } => deadline.min(self.ends),
            Impairment::Down | Impairment::Link(_) | Impairment::Frozen | Impairment::Node(_) => self.ends,
        }
    }

    /// Ends it, and starts its node again unless a step has stopped that.
    pub(super) fn lift<S: Site>(self, processes: &mut Processes<'_, S>) -> StepResult {
        match self.impairment {
            Impairment::Down if processes.cluster().cast().is_kept_down(self.node) => {}
            Impairment::Down => processes.start_again(self.node)?,
            Impairment::Frozen => processes.site().resume(self.node),
            Impairment::PowerFailing { .. } => processes.site().cancel_disk_failure(self.node),
            Impairment::Node(fault) => processes.site().remove_fault(self.node, fault),
            Impairment::Link(_) => {}
        }
        Ok(())
    }

    /// Ends it, and leaves any start to a step.
    pub(super) fn cancel<S: Site>(self, processes: &mut Processes<'_, S>) -> StepResult {
        match self.impairment {
            Impairment::Down => Ok(()),
            // A disk failure that has already triggered cannot be disarmed.
            Impairment::PowerFailing { disk, .. } if processes.site().has_disk_failed(self.node) => {
                processes.crash(self.node, disk)
            }
            _ => self.lift(processes),
        }
    }
}

/// Injects a fault into a node. The caller applies a link fault to the network.
pub(super) fn attempt(
    site: &mut impl Site,
    fault: &FaultDo,
    node: NodeId,
    occasion: &mut Occasion,
) -> Attempt {
    let (lasts, impairment) = match fault {
        FaultDo::Crash { down, disk, at_operation: Some(operation), .. } => {
            return crash_at_operation(site, node, operation.get(), down, *disk, occasion);
        }
        FaultDo::Crash { down, disk, .. } => return crash_soon(site, node, down, *disk, occasion),
        FaultDo::Reset { .. } => return complete_if(site.reset_connections(node)),
        FaultDo::Clock { jump, back, .. } => {
            let seconds = i64::try_from(draw(occasion, jump).as_secs()).unwrap_or(i64::MAX);
            return complete_if(site.set_clock(node, if *back { -seconds } else { seconds }));
        }

        FaultDo::Pause { lasts, .. } => {
            site.pause(node);
            (lasts, Impairment::Frozen)
        }
        FaultDo::Suspend { lasts, .. } => match site.suspend(node) {
            Ok(()) => (lasts, Impairment::Frozen),
            Err(_) => return Attempt::Unsupported,
        },

        FaultDo::Partition { lasts, one_way, .. } => {
            (lasts, Impairment::Link(LinkFault::CutOff { one_way: *one_way }))
        }
        FaultDo::Slow { lasts, latency, .. } => (lasts, Impairment::Link(LinkFault::slow(latency))),
        FaultDo::Lossy { lasts, loss, .. } => (lasts, Impairment::Link(LinkFault::lossy(loss))),
        FaultDo::Narrow { lasts, kib, .. } => (lasts, Impairment::Link(LinkFault::Narrow(kib.get() * 1_024))),

        FaultDo::Throttle { lasts, route, kib, .. } => {
            (lasts, Impairment::Node(NodeFault::Throttled(*route, kib.get() * 1_024)))
        }
        FaultDo::SlowDisk { lasts, takes, .. } => {
            (lasts, Impairment::Node(NodeFault::SlowDisk(takes.duration())))
        }
        FaultDo::SlowCpu { lasts, takes, .. } => {
            (lasts, Impairment::Node(NodeFault::SlowCpu(takes.duration())))
        }
        FaultDo::Drift { lasts, permille, .. } => (lasts, Impairment::Node(NodeFault::Drift(permille.get()))),
        FaultDo::Repeat { lasts, .. } => (lasts, Impairment::Node(NodeFault::Repeats)),
        FaultDo::Forge { lasts, .. } => (lasts, Impairment::Node(NodeFault::Forges)),
        FaultDo::Omit { lasts, .. } => (lasts, Impairment::Node(NodeFault::Omits)),
    };

    let ends = site.now().after(draw(occasion, lasts));
    if let Impairment::Node(fault) = impairment
        && !site.inject_fault(node, fault)
    {
        return Attempt::Unsupported;
    }
    Attempt::Lasting(Injection { node, ends, impairment })
}

fn crash_at_operation(
    site: &mut impl Site,
    node: NodeId,
    operation: u64,
    down: &Spread<Span>,
    disk: DiskFate,
    occasion: &mut Occasion,
) -> Attempt {
    let now = site.now();
    let remaining = site.disk_operations(node).map_or(0, |made| operation.saturating_sub(made));
    if remaining == 0 || !site.schedule_disk_failure(node, remaining) {
        return Attempt::Unsupported;
    }

    let deadline = now.after(Span::MAX.duration());
    let ends = deadline.after(draw(occasion, down));
    Attempt::Armed(Injection { node, ends, impairment: Impairment::PowerFailing { disk, deadline } })
}

/// Power fails in the middle of a write as well as between two.
fn crash_soon(
    site: &mut impl Site,
    node: NodeId,
    down: &Spread<Span>,
    disk: DiskFate,
    occasion: &mut Occasion,
) -> Attempt {
    let now = site.now();
    let down = draw(occasion, down);
    let is_reader = site.cast().stores_records(node);
    let operations = occasion.count(Aspect::Operations, |random| {
        if is_reader { random.range(1, READER_OPERATIONS_MAX) } else { random.range(0, OPERATIONS_MAX) }
    });

    let is_armed = operations > 0 && site.schedule_disk_failure(node, operations);
    let wait = if is_reader { READER_POWER_WAIT } else { POWER_WAIT };
    let deadline = if is_armed { now.after(wait) } else { now };
    let impairment = Impairment::PowerFailing { disk, deadline };
    Attempt::Lasting(Injection { node, ends: deadline.after(down), impairment })
}

const fn complete_if(is_supported: bool) -> Attempt {
    if is_supported { Attempt::Complete } else { Attempt::Unsupported }
}

fn draw(occasion: &mut Occasion, spread: &Spread<Span>) -> Duration {
    Duration::from_millis(occasion.within(Aspect::For, spread))
}
