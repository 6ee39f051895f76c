//! The part of a [`Site`](super::Site) that is [`Faults`].

use core::time::Duration;

use zipnet_scenarios_format::words::{self, Deviation, DiskFate, Hosting};

use super::cast::NodeId;
use super::wires::Paths;
use super::{NO_READERS, NodeFault, Refusal, Stop};

/// Injects faults into machines, disks, clocks and the network.
pub trait Faults {
    /// Injects a defect.
    ///
    /// # Errors
    /// If that is not possible here.
    fn inject_defect(&mut self, defect: &str) -> Result<(), Refusal>;

    /// Schedules a disk failure at one of the next operations. Returns whether that is supported.
    fn schedule_disk_failure(&mut self, node: NodeId, operations: u64) -> bool;

    /// How many operations the disk of a node has made, if that is known.
    fn disk_operations(&self, node: NodeId) -> Option<u64>;

    /// Cancels a scheduled disk failure.
    fn cancel_disk_failure(&mut self, node: NodeId);

    /// Whether the disk has failed.
    fn has_disk_failed(&self, node: NodeId) -> bool;

    /// Cuts the power of a machine.
    ///
    /// # Errors
    /// If the host fails to do it.
    fn crash(&mut self, node: NodeId, disk: DiskFate) -> Result<(), Stop>;

    /// Freezes a process.
    fn pause(&mut self, node: NodeId);

    /// Suspends the machine of a process until [`Faults::resume`].
    ///
    /// # Errors
    /// If that is not supported here.
    fn suspend(&mut self, _: NodeId) -> Result<(), Refusal> {
        Err(Refusal("these machines cannot be suspended".to_owned()))
    }

    /// Keeps the monotonic clocks of a suspended machine from counting that time. Call it just before [`Faults::resume`].
    fn hide_suspension(&mut self, _: NodeId) {}

    /// Lets a frozen process go on.
    fn resume(&mut self, node: NodeId);

    /// Injects a machine fault that persists across processes. Returns false if it is not supported here.
    fn inject_fault(&mut self, node: NodeId, node_fault: NodeFault) -> bool;

    /// Removes that fault.
    fn remove_fault(&mut self, node: NodeId, node_fault: NodeFault);

    /// Resets the connections of a node, which counts as a fault of every node. Returns whether that is supported.
    fn reset_connections(&mut self, node: NodeId) -> bool;

    /// Corrupts this many pages on the disk of a machine.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn damage(&mut self, node: NodeId, how: words::Damage, pages: u64) -> Result<(), Refusal>;

    /// Changes the fault state of a machine's disk.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn change_disk(&mut self, node: NodeId, state: words::Disk) -> Result<(), Refusal>;

    /// Steps the clock of a machine forward or back. Returns whether that is supported.
    fn set_clock(&mut self, node: NodeId, seconds: i64) -> bool;

    /// Changes how the web server of an archive answers.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn change_hosting(&mut self, _: NodeId, _: Hosting) -> Result<(), Refusal> {
        Err(Refusal(NO_READERS.to_owned()))
    }

    /// Damages the files of a reader that is down. Returns whether it had stored anything.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn corrupt(&mut self, _: NodeId, _: words::Corruption) -> Result<bool, Refusal> {
        Err(Refusal(NO_READERS.to_owned()))
    }

    /// Withholds a server's signatures of its next records for a while.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn delay_signatures(&mut self, _: NodeId, _records: u64, _: Duration) -> Result<(), Refusal> {
        Err(Refusal("only a simulation can delay signatures".to_owned()))
    }

    /// Whether a server has withheld a signature since the last [`Faults::delay_signatures`].
    fn has_withheld(&self, _: NodeId) -> bool {
        false
    }

    /// Sets a node's Byzantine behaviour. Returns whether its reports can no longer be trusted.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn deviate(&mut self, node: NodeId, deviation: Deviation) -> Result<bool, Refusal>;

    /// Applies these network conditions.
    fn set_network(&mut self, paths: Paths);

    /// Like [`publish_statement`](super::Processes::publish_statement), but hands the statement to every running node. Those in `except` get another one
    /// with the same number, which keeps the operator's servers.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn equivocate(&mut self, operator: NodeId, servers: &[NodeId], except: &[NodeId]) -> Result<(), Refusal>;

    /// Whether writes that were not synced were ever lost.
    fn writes_were_lost(&self) -> bool;

    /// How many such writes were lost. By default, only the first counts.
    fn lost_writes(&self) -> u64 {
        self.writes_were_lost().into()
    }
}
