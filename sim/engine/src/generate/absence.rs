//! Clients are away during another action: one member while rounds continue, or so many that rounds stall.

use zipnet_scenarios_format::node::Role;

use super::aggregators::list;
use super::overlap::{Action, KEEP_VOTES, always};
use super::{Committee, name, names};

/// The actions that need no particular client or aggregator.
const COMMITTEE_CHANGES: [Action; 7] = [
    Committee::add,
    Committee::remove,
    Committee::replace_server,
    Committee::replace_disk,
    Committee::rotate,
    |it| always(it, Committee::transfer),
    |it| always(it, Committee::change_and_recover),
];

/// The actions that need every aggregator.
const AGGREGATOR_CHANGES: [Action; 3] = [
    Committee::replace_aggregator,
    |it| it.aggregators().len() > 1 && always(it, Committee::fail_over),
    |it| it.aggregators().len() > 1 && always(it, Committee::switch),
];

/// A server keeps eight records.
const OUTLAST_RECORDS: &str = "until.rounds-finalized = { count = 9, within = \"15m\" }";

/// Longer than the shortest lifetime of a round key, and than 16 rounds that each reach a deadline of 15 s.
const LONG_STALL_S: u64 = 270;

impl Committee {
    /// A member misses an action, and rounds that it can get only from the files of a history. An aggregator may miss them
    /// too. Returns whether the floor allows it.
    pub(super) fn act_during_absence(&mut self) -> bool {
        if self.refused.is_some() || self.floor.spare_clients(self.clients().len()) == 0 {
            return false;
        }
        let Some(member) = self.a_member() else { return false };
        let is_aggregator_away = self.aggregators().len() > 1 && self.random.permille(600);
        let aggregator = if is_aggregator_away { self.an_aggregator() } else { None };

        self.settle();
        let absent = Vec::from_iter([member].into_iter().chain(aggregator));
        self.take_down("leave", &format!("Away during the next action: {}.", list(&absent)), &absent);
        self.absent = absent;

        let mut actions = COMMITTEE_CHANGES.to_vec();
        if !is_aggregator_away {
            actions.extend(AGGREGATOR_CHANGES);
        }
        self.one_of(actions);
        self.start_all();
        self.step("missed", "More rounds pass than a server keeps.", OUTLAST_RECORDS);
        self.restart_aggregators();

        if let Some(aggregator) = aggregator {
            self.bring_back_aggregator(aggregator);
        }
        self.absent.clear();
        self.up.insert(member, true);
        self.step("back", &format!("{} returns.", name(member)), &format!("do.{}", self.starts(member, "")));
        if self.random.permille(400) {
            self.interrupt_among(&[member]);
        } else {
            self.perhaps_interrupt();
        }
        true
    }

    /// Clients leave until rounds stall, and an operator acts meanwhile. They stay down until an action needs rounds.
    pub(super) fn act_during_stall(&mut self) {
        self.settle();
        let mut leaving = self.clients();
        self.random.shuffle(&mut leaving);
        let count = self.floor.spare_clients(leaving.len()) + 1;
        let staying = leaving.split_off(count.min(leaving.len()));
        self.take_down("stall", &format!("Too many clients leave: {}.", list(&leaving)), &leaving);

        let seconds = if self.random.permille(400) { LONG_STALL_S } else { self.random.range(20, 70) };
        let before = self.random.range(1, seconds - 1);
        self.wait_in_stall(before);

        self.is_hurried = true;
        self.one_of([&KEEP_VOTES[..], &[Self::add as Action, Self::replace_disk]].concat());
        self.is_hurried = false;
        if self.random.permille(500) {
            self.interrupt_among(&staying);
        } else {
            self.perhaps_interrupt();
        }
        self.wait_in_stall(seconds - before);
    }

    /// These running nodes are stopped, or lose power.
    fn take_down(&mut self, id: &str, say: &str, nodes: &[(Role, u32)]) {
        let act = if self.random.permille(500) {
            format!("do.stop = {{ node = {} }}", names(nodes))
        } else {
            format!("do.crash = {{ node = {}, disk = \"{}\" }}", names(nodes), self.disk())
        };
        self.step(id, say, &act);
        for node in nodes {
            self.up.insert(*node, false);
        }
    }

    fn restart_aggregators(&mut self) {
        let mut nodes = self.running();
        nodes.retain(|(role, _)| *role == Role::Aggregator);
        let act = format!("do.restart = {{ node = {}, signal = \"{}\" }}", names(&nodes), self.signal());
        self.step("restart", "Restart the aggregators and relays, which empties their memory.", &act);
    }

    /// An aggregator returns with a hole in its history, or with no history, and may have to take over.
    fn bring_back_aggregator(&mut self, node: (Role, u32)) {
        self.absent.retain(|other| *other != node);
        self.up.insert(node, true);

        let state = if self.random.permille(400) { ", state = \"empty\"" } else { "" };
        let start = format!("{{ {} }}", self.starts(node, state));
        self.pausing("aggregator-back", &format!("{} returns.", name(node)), &start);
        match self.random.below(3) {
            0 => self.fail_over(),
            1 => self.switch(),
            _ => {}
        }
    }

    fn wait_in_stall(&mut self, seconds: u64) {
        self.step("wait", "The clients stay away.", &format!("do.wait = {{ for = \"{seconds}s\" }}"));
    }
}
