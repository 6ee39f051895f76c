//! Injects faults into machines, disks, clocks and the network.

use core::time::Duration;

use zipnet_properties::{Fault, Request, Seen};
use zipnet_scenarios_format::words::{self, Deviation, DiskFate};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::wires::Paths;
use zipnet_sim_engine::site::{Faults, NodeFault, Refusal, Site, Stop};
use zipnet_sim_world::disk::{Crash, Trouble};

use crate::machines::Machines;

impl Faults for Machines {
    /// The defect was already injected before the run began.
    fn inject_defect(&mut self, _: &str) -> Result<(), Refusal> {
        Ok(())
    }

    fn schedule_disk_failure(&mut self, node: NodeId, operations: u64) -> bool {
        self.get(node).host.platter().arm(operations);
        true
    }

    fn disk_operations(&self, node: NodeId) -> Option<u64> {
        let counts = self.get(node).host.platter().counts();
        Some(counts.writes + counts.syncs)
    }

    fn cancel_disk_failure(&mut self, node: NodeId) {
        self.get(node).host.platter().disarm();
    }

    fn has_disk_failed(&self, node: NodeId) -> bool {
        self.get(node).host.is_frozen()
    }

    fn crash(&mut self, node: NodeId, disk: DiskFate) -> Result<(), Stop> {
        self.crashes += 1;
        let crash = match disk {
            DiskFate::Torn => Crash::Torn,
            DiskFate::Prefix => Crash::Prefix,
            DiskFate::LoseAll => Crash::LoseAll,
            DiskFate::KeepAll => Crash::KeepAll,
        };
        self.cut_off(node, crash);
        Ok(())
    }

    fn pause(&mut self, node: NodeId) {
        self.collector.paused(node, self.simulation.now(), false);
        self.get_mut(node).host.pause();
    }

    fn suspend(&mut self, node: NodeId) -> Result<(), Refusal> {
        self.collector.paused(node, self.now(), false);
        self.get(node).host.suspend();
        Ok(())
    }

    fn hide_suspension(&mut self, node: NodeId) {
        if let Some(slept) = self.get(node).host.processor().hide_suspension(self.now()) {
            self.collector.look(node, self.now(), Seen::Fault(Fault::ClocksStood { slept }));
        }
    }

    fn resume(&mut self, node: NodeId) {
        if let Some(slept) = self.get(node).host.processor().suspended_for(self.now()) {
            self.collector.look(node, self.now(), Seen::Fault(Fault::Suspended { slept }));
        }
        self.collector.paused(node, self.simulation.now(), true);
        self.get_mut(node).host.resume();
        self.read_status(node);
    }

    fn inject_fault(&mut self, node: NodeId, node_fault: NodeFault) -> bool {
        self.ail(node, node_fault, true);
        true
    }

    fn remove_fault(&mut self, node: NodeId, node_fault: NodeFault) {
        self.ail(node, node_fault, false);
    }

    fn reset_connections(&mut self, node: NodeId) -> bool {
        self.break_connections(node);
        true
    }

    fn damage(&mut self, node: NodeId, how: words::Damage, pages: u64) -> Result<(), Refusal> {
        self.get(node).host.platter().damage(how, pages);
        Ok(())
    }

    fn change_disk(&mut self, node: NodeId, state: words::Disk) -> Result<(), Refusal> {
        self.collector.hindered(node, self.simulation.now(), "a bad disk", state == words::Disk::Sound);
        if state == words::Disk::Full {
            self.get_mut(node).unsaved_intervals = crate::monitoring::UNSAVED_INTERVALS;
        }
        self.get(node).host.platter().lie_about_syncs(state == words::Disk::Forgetful);
        self.get(node).host.platter().set_trouble(match state {
            words::Disk::Sound | words::Disk::Forgetful => None,
            words::Disk::Dead => Some(Trouble::Dead),
            words::Disk::Full => Some(Trouble::Full),
            words::Disk::Failing => Some(Trouble::Failing),
        });
        Ok(())
    }

    fn set_clock(&mut self, node: NodeId, seconds: i64) -> bool {
        self.collector.hindered(node, self.simulation.now(), "another time", true);
        self.move_wall_clock(node, seconds);
        true
    }

    fn change_hosting(&mut self, node: NodeId, hosting: words::Hosting) -> Result<(), Refusal> {
        self.archive(node).map(|archive| archive.serve(hosting))
    }

    fn corrupt(&mut self, node: NodeId, what: words::Corruption) -> Result<bool, Refusal> {
        self.corrupt_files(node, what)
    }

    fn delay_signatures(&mut self, node: NodeId, records: u64, lasts: Duration) -> Result<(), Refusal> {
        self.sign_late(node, records, lasts);
        Ok(())
    }

    fn has_withheld(&self, node: NodeId) -> bool {
        self.get(node).late.has_withheld()
    }

    /// A key is copied from the first honest node of its role that is not itself.
    fn deviate(&mut self, node: NodeId, deviation: Deviation) -> Result<bool, Refusal> {
        let member = self.cast.get(node);
        let mut others = self.cast.of_role(member.home, member.role).filter(|other| *other != node);
        let other = others.find(|other| !self.get(*other).liar.is_lying());
        let random = self.simulation.random(&format!("lies {node}"));
        self.get(node).liar.deviate(deviation, other.map(|other| &self.get(other).liar), &random);
        self.send_unprompted(node, deviation);
        if deviation == Deviation::LeakIdentityKey {
            self.collector.look(node, self.simulation.now(), Seen::Fault(Fault::LeaksKey));
        }
        let lies = self.get(node).liar.is_lying();
        self.collector.lies(node, self.simulation.now(), lies);
        Ok(lies)
    }

    fn set_network(&mut self, paths: Paths) {
        self.rewire(paths);
    }

    fn equivocate(&mut self, operator: NodeId, servers: &[NodeId], except: &[NodeId]) -> Result<(), Refusal> {
        let machines = &self.machines;
        let statements = self
            .cast
            .sign_two_statements(operator, servers, &|node| machines[node].host.address().to_string());
        statements
            .iter()
            .for_each(|it| self.collector.look(operator, self.now(), Seen::Request(Request::Statement(it))));
        self.publish_history(operator, &statements[0]);
        for (node, _) in self.cast.all().filter(|(_, member)| member.home == self.cast.get(operator).home) {
            let Some(handle) = self.get(node).handle.clone() else { continue };
            let statement = statements[usize::from(except.contains(&node))].clone();
            madsim::task::spawn(async move { _ = handle.offer_statement(statement).await });
        }
        Ok(())
    }

    fn writes_were_lost(&self) -> bool {
        self.lost_writes() > 0
    }

    fn lost_writes(&self) -> u64 {
        self.machines.iter().map(|machine| machine.host.platter().counts().lost).sum()
    }
}
