//! The aggregators' history: whether a scenario has one, the size of its files, and the clients that read it.

use zipnet_facts::variable::HISTORY_DAYS;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::tuning::ROUNDS_PER_FILE;
use zipnet_sim_world::random::Random;

use super::Committee;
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
