//! The recommended configuration: how a seed selects it, and what its participant floor allows.

use zipnet_core::server::MaxAbsent;
use zipnet_facts::variable::{KEY_LIFETIME, MAX_ABSENT, MIN_PARTICIPANTS};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::env::Setting;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::value::{Drawn, Int, Span};
use zipnet_scenarios_format::verbs::{Condition, WorkloadDo};
use zipnet_scenarios_format::words::Leftover;
use zipnet_sim_world::random::Random;

use super::{CLIENTS_MIN, Committee};

/// The fewest listed clients of which one may be absent.
const CLIENTS_FOR_ABSENCE: u32 = 5;

/// The highest share of rounds in which a client gets a message. The send delay lets it write in a quarter of them, so
/// more messages would only lengthen its queue.
pub(super) const DELAYED_PERMILLE: u64 = 200;

/// The values of `zipnet join --within`, in seconds: its default, and two that a stall can outlast.
const JOIN_DEADLINES_S: [u64; 4] = [3_600, 3_600, 120, 30];

/// Selects the configuration in two thirds of the seeds, if the scenario's clients can meet its floor.
pub(super) fn draw(scenario: &mut Scenario, mut random: Random) {
    let main = scenario.main();
    let members = Vec::from_iter((1..=main.clients).filter(|number| !main.reads(Role::Client, *number)));
    let all_start = members.iter().all(|number| main.starts(Role::Client, *number));
    if members.len() < CLIENTS_MIN || !all_start || !random.permille(667) {
        return;
    }
    let added = if random.permille(700) { CLIENTS_FOR_ABSENCE.saturating_sub(main.clients) } else { 0 };
    scenario.recommend(&[]);
    scenario.deployments[0].clients += added;
    for until in scenario.steps.iter_mut().flat_map(|step| &mut step.untils) {
        if let Condition::Registered { clients: Some(count), .. } = &mut until.condition {
            *count = Int::new(count.get() + u64::from(added)).unwrap_or(*count);
        }
    }
    for workload in &mut scenario.workloads {
        let WorkloadDo::Publish { permille, .. } = &mut workload.act;
        let share = permille.0.draw(&mut |bound| random.below(bound)).get();
        permille.0 = Drawn::Fixed(Int::new(share.min(DELAYED_PERMILLE)).expect("it is a share"));
    }
    send_as_join(scenario, &mut random);
    if random.permille(300) {
        shorten_key_lifetime(scenario);
    }
}

fn send_as_join(scenario: &mut Scenario, random: &mut Random) {
    let seconds = random.pick(&JOIN_DEADLINES_S).expect("there are some");
    let deadline = Span::from_millis(seconds * 1_000).expect("it is a valid duration");
    scenario.recommended.get_or_insert_default().send_as_join.get_or_insert(deadline);
    scenario.end.allow(Leftover::ExpiredMessages);
}

/// Lets round keys expire within a stall or a suspension, unless the scenario sets their lifetime.
fn shorten_key_lifetime(scenario: &mut Scenario) {
    let main = &mut scenario.deployments[0];
    if Role::ALL.into_iter().all(|role| !main.env_of(role).0.contains_key(KEY_LIFETIME)) {
        main.env.0.insert(KEY_LIFETIME, Setting::Fixed("2m".to_owned()));
    }
}

/// The servers' participant floor.
pub(super) struct Floor {
    /// The least number of clients that an action leaves.
    pub(super) fixed: usize,
    /// Set if the floor follows the lists, so that a client that leaves must be taken off them.
    pub(super) max_absent: Option<MaxAbsent>,
}

impl Floor {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let env = scenario.deployed(scenario.main()).env_of(Role::Server);
        let fixed = scenario.recommended.as_ref().and_then(|_| env.get(MIN_PARTICIPANTS)?.parse().ok());
        Self {
            fixed: fixed.unwrap_or(0).max(CLIENTS_MIN),
            max_absent: env.get(MAX_ABSENT).and_then(|text| text.parse().ok()),
        }
    }

    /// How many of this many listed clients can be away while rounds continue.
    pub(super) fn spare_clients(&self, listed: usize) -> usize {
        let count = u32::try_from(listed).unwrap_or(u32::MAX);
        let allowed = self.max_absent.map_or(count, |absent| absent.of(count));
        listed.saturating_sub(self.fixed).min(allowed as usize)
    }
}

impl Committee {
    /// Whether a refusal keeps rounds below the floor, if the lists have the refused client and this many others.
    pub(super) fn refusal_stalls(&self, others: usize) -> bool {
        let listed = u32::try_from(others + 1).unwrap_or(u32::MAX);
        self.refused.is_some() && self.floor.max_absent.is_some_and(|absent| absent.of(listed) == 0)
    }
}
