//! The aggregators' history: whether a scenario has one, the size of its files, and the clients that read it.

use zipnet_facts::variable::HISTORY_DAYS;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::tuning::ROUNDS_PER_FILE;
use zipnet_sim_world::random::Random;

use super::{Committee, name};
use crate::site::tuning;

pub(super) fn is_kept(scenario: &Scenario) -> bool {
    let env = scenario.deployed(scenario.main()).env_of(Role::Aggregator);
    env.0.get(HISTORY_DAYS).is_some_and(|setting| setting.texts().iter().all(|days| !days.is_empty()))
}

/// A file with its own tuning or archives may rely on the size of their files.
pub(super) fn may_shrink_files(written: &Scenario) -> bool {
    written.tuning.is_none() && written.main().archives.is_empty()
}

/// Usually makes the files of a history so small that a short run fills several.
pub(super) fn draw_file_size(scenario: &mut Scenario, mut random: Random) {
    if is_kept(scenario) && random.permille(850) {
        let rounds = *random.pick(&[2, 4, 8]).expect("there are some");
        let values = scenario.tuning.get_or_insert_with(|| tuning::draw(&mut random));
        values.0.entry(ROUNDS_PER_FILE).or_insert(rounds);
    }
}

impl Committee {
    /// May follow the action that has `left` actions after it. An aggregator or a member keeps running on a full disk while
    /// rounds go on, and then has the time to make up for it.
    pub(super) fn perhaps_fill_store(&mut self, left: u64) {
        let mut random = self.random.fork(&format!("full store {left}"));
        if !self.has_history || !random.permille(120) {
            return;
        }
        self.settle();
        let node = if random.permille(650) { self.an_aggregator() } else { self.a_member() };
        let Some(node) = node else { return };

        let name = name(node);
        let rounds_with = |state: &str, count: u64| {
            format!(
                "do.disk = {{ node = \"{name}\", state = \"{state}\" }}\n\
                 until.rounds-finalized = {{ count = {count}, within = \"15m\" }}"
            )
        };
        self.step(
            "full-store",
            &format!("The disk of {name} is full."),
            &rounds_with("full", random.range(2, 12)),
        );

        // Without a restart, what the disk has missed is still in memory.
        let is_restarted_early = random.permille(400);
        if is_restarted_early {
            self.restart_one_of(&[node]);
        }
        let rounds = if node.0 == Role::Aggregator { 12 } else { 2 };
        self.step("room", &format!("The disk of {name} has room again."), &rounds_with("sound", rounds));
        if !is_restarted_early {
            self.restart_one_of(&[node]);
        }
    }

    /// A random client that also reads, like `zipnet join`. With a history, those with odd numbers do.
    pub(super) fn a_member(&mut self) -> Option<(Role, u32)> {
        if !self.has_history {
            return None;
        }
        let mut members = self.clients();
        members.retain(|(_, number)| number % 2 == 1);
        self.random.pick(&members).copied()
    }
}
