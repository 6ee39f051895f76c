//! Injects faults into machines, disks, clocks and the network.

use zipnet_scenarios_format::words::{self, Deviation, DiskFate};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::wires::Paths;
use zipnet_sim_engine::site::{Faults, NodeFault, Processes, Refusal, Stop};

use crate::live::machines::Machines;

impl Faults for Machines<'_> {
    fn inject_defect(&mut self, defect: &str) -> Result<(), Refusal> {
        Err(self.uncontrolled(format!("the defect {defect}")))
    }

    fn schedule_disk_failure(&mut self, _: NodeId, _: u64) -> bool {
        false
    }

    fn disk_operations(&self, _: NodeId) -> Option<u64> {
        None
    }

    fn cancel_disk_failure(&mut self, _: NodeId) {}

    fn has_disk_failed(&self, _: NodeId) -> bool {
        false
    }

    /// A power failure is approximated by killing the process.
    fn crash(&mut self, node: NodeId, disk: DiskFate) -> Result<(), Stop> {
        if disk != DiskFate::KeepAll {
            self.leave_out("the effect of a power failure on a disk".to_owned());
        }
        self.crashes += 1;
        self.kill(node)
    }

    fn pause(&mut self, node: NodeId) {
        if let Some(process) = &mut self.get_mut(node).process {
            process.pause();
        }
    }

    fn suspend(&mut self, _: NodeId) -> Result<(), Refusal> {
        Err(self.uncontrolled("a suspension".to_owned()))
    }

    fn resume(&mut self, node: NodeId) {
        if let Some(process) = &mut self.get_mut(node).process {
            process.resume();
        }
    }

    /// A slow disk is skipped too, but counts as injected, so that later random choices match those of a simulation.
    fn inject_fault(&mut self, _: NodeId, node_fault: NodeFault) -> bool {
        matches!(node_fault, NodeFault::SlowDisk(_))
    }

    fn remove_fault(&mut self, _: NodeId, _: NodeFault) {}

    fn reset_connections(&mut self, _: NodeId) -> bool {
        false
    }

    fn damage(&mut self, _: NodeId, _: words::Damage, _: u64) -> Result<(), Refusal> {
        Err(self.uncontrolled("a disk".to_owned()))
    }

    fn change_disk(&mut self, _: NodeId, _: words::Disk) -> Result<(), Refusal> {
        Err(self.uncontrolled("a disk".to_owned()))
    }

    fn set_clock(&mut self, _: NodeId, _: i64) -> bool {
        false
    }

    fn deviate(&mut self, _: NodeId, _: Deviation) -> Result<bool, Refusal> {
        Err(self.uncontrolled("a Byzantine node".to_owned()))
    }

    fn set_network(&mut self, paths: Paths) {
        self.proxy.set(paths);
    }

    fn equivocate(&mut self, _: NodeId, _: &[NodeId], _: &[NodeId]) -> Result<(), Refusal> {
        Err(self.uncontrolled("two statements with one number".to_owned()))
    }

    fn writes_were_lost(&self) -> bool {
        false
    }
}
