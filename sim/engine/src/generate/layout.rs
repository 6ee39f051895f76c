//! The layout that a seed draws for a generated procedure or a swarm.

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::params::Params;
use zipnet_scenarios_format::value::{Drawn, Int};
use zipnet_scenarios_format::verbs::{Do, WorkloadDo};
use zipnet_scenarios_format::words::Layout;
use zipnet_sim_world::random::Random;

/// The highest share of rounds in which a client with a send delay gets a message. It writes in as few as a quarter of
/// them, so more messages would only lengthen its queue.
const DELAYED_PERMILLE: u64 = 200;

/// Makes a third of the runs coded, and overloads half of all coded runs so that rounds are repeated.
///
/// It has its own random stream, so the seed's other draws stay the same.
pub(super) fn drawn(mut scenario: Scenario, seed: u64) -> Scenario {
    let mut random = Random::new(seed).fork("layout");
    let (is_coded, is_overloaded, row_bytes) =
        (random.permille(333), random.permille(500), random.range(1, 2));
    let has_room =
        |params: Params| Params { layout: Layout::Coded, ..params }.payload_len() >= params.payload_len();
    if is_coded && scenario.layout.is_none() && scenario.deployments.iter().all(|it| has_room(it.params)) {
        scenario.deployments.iter_mut().for_each(|deployment| deployment.params.layout = Layout::Coded);
    }
    if is_overloaded
        && !needs_its_params(&scenario)
        && let [main] = scenario.deployments.as_mut_slice()
        && main.params.layout == Layout::Coded
    {
        // Two or three messages fill such a vector.
        let longest = 300 * row_bytes;
        (main.params.row_bytes, main.params.max_message_bytes) = (Some(row_bytes), Some(longest));
        let share = if scenario.recommended.is_some() { DELAYED_PERMILLE } else { 750 };
        for workload in &mut scenario.workloads {
            let WorkloadDo::Publish { permille, payload_bytes, .. } = &mut workload.act;
            permille.0 = Drawn::Fixed(Int::new(share).expect("it is a share"));
            let length = |bytes| Int::new(bytes).expect("a payload may be that long");
            payload_bytes.0 = Drawn::Range { min: length(16), max: length(longest) };
        }
    }
    scenario
}

/// Whether a step publishes a message or changes the round parameters.
fn needs_its_params(scenario: &Scenario) -> bool {
    scenario.steps.iter().flat_map(|step| &step.acts).any(|act| {
        matches!(
            act.verb,
            Do::Publish { .. }
                | Do::Upgrade { layout: Some(_), .. }
                | Do::Upgrade { tag_len: Some(_), .. }
                | Do::Upgrade { num_slots: Some(_), .. }
                | Do::Upgrade { slot_bytes: Some(_), .. }
                | Do::Upgrade { row_bytes: Some(_), .. }
                | Do::Upgrade { max_message_bytes: Some(_), .. }
        )
    })
}
