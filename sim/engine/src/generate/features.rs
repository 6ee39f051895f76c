//! What a seed adds to the topology. A feature is on unless the seed turns it off, so that every few of them meet.

use zipnet_facts::variable::{
    AGGREGATOR, GATED_CLIENTS, GATED_READERS, KEY_LIFETIME, MAX_ABSENT, MIN_PARTICIPANTS,
    REQUIRE_COUNTERSIGNATURES, ROUND_DEADLINE, ROUND_PERIOD,
};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::env::{Env, Setting};
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::{Deployment, Floors, Gated, Image};
use zipnet_scenarios_format::tuning::{
    ARCHIVE_WAIT, KEEP_ROUNDS, MEMBER_KEEP, MESSAGE_OVERHEAD, MESSAGE_OVERHEAD_MIN, READER_QUEUE,
    ROUNDS_PER_FILE,
};
use zipnet_scenarios_format::value::{Drawn, Spread};
use zipnet_scenarios_format::verbs::WorkloadDo;
use zipnet_scenarios_format::words::Layout;
use zipnet_sim_world::random::Random;

use crate::site::tuning;
use crate::strike::span;

/// What suspends some properties for the rest of a run, and is therefore off in most.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Threats {
    pub(super) byzantine: bool,
    pub(super) tampering: bool,
}

pub(super) fn draw(scenario: &mut Scenario, mut random: Random) -> Threats {
    // Written actions may depend on the topology as it is written.
    if scenario.steps.iter().all(|step| step.acts.is_empty()) {
        draw_configuration(scenario, &mut random);
        add_aggregators(&mut scenario.deployments[0], &mut random);
        add_guests(&mut scenario.deployments[0], &mut random);
        add_readers(&mut scenario.deployments[0], &mut random);
        draw_messages(scenario, &mut random);
        draw_tuning(scenario, &mut random);
    }
    Threats { byzantine: random.permille(250), tampering: random.permille(250) }
}

fn draw_configuration(scenario: &mut Scenario, random: &mut Random) {
    let has_own_descriptor = !scenario.operators.is_empty() || scenario.floors != Floors::default();
    let main = scenario.main();
    let clients =
        (1..=main.clients).filter(|it| main.starts(Role::Client, *it) && !main.reads(Role::Client, *it));
    if clients.count() < 2 {
        return;
    }

    if !has_own_descriptor && random.permille(100) {
        scenario.recommended = None;
        scenario.hardened = false;
        scenario.exact_lists = false;
        scenario.network.compact_records = random.permille(500);
        set_default(&mut scenario.deployments[0].server_env, MIN_PARTICIPANTS, "2");
    } else if random.permille(500) {
        scenario.recommend(&[MAX_ABSENT]);
        set_default(&mut scenario.deployments[0].server_env, MAX_ABSENT, "34%");
    } else {
        scenario.recommend(&[]);
    }
    scenario.network.ordered |= random.permille(200);

    // Short periods let more rounds meet each row.
    let main = &mut scenario.deployments[0];
    if main.env_of(Role::Server).get(ROUND_PERIOD).is_none() && random.permille(850) {
        set_default(&mut main.env, ROUND_PERIOD, "2s");
        set_default(&mut main.env, ROUND_DEADLINE, if random.permille(700) { "6s" } else { "15s" });
    }
    if random.permille(600) {
        set_default(&mut main.env, KEY_LIFETIME, "2m");
    }
    if scenario.layout.is_none() && random.permille(400) {
        main.params.layout = Layout::Slots;
    }
}

/// Adds a standby and up to two relays. Every aggregator and client lists the relays.
fn add_aggregators(main: &mut Deployment, random: &mut Random) {
    main.aggregators += u32::from(random.permille(750));
    let is_listed = |it: &u32| main.starts(Role::Aggregator, *it) && !main.is_relay(Role::Aggregator, *it);
    let listed =
        Vec::from_iter((1..=main.aggregators).filter(is_listed).map(|it| format!("aggregator-{it}")));
    main.server_env.0.insert(AGGREGATOR, Setting::Fixed(listed.join(",")));

    for _ in 0..one_of(random, &[0, 0, 1, 1, 2]) {
        main.aggregators += 1;
        main.relays.push(NodeRef::new(Role::Aggregator, Which::Number(main.aggregators)));
    }
}

/// Lets the servers attest, or all nodes so far.
fn add_guests(main: &mut Deployment, random: &mut Random) {
    if main.gated.is_some() || random.permille(500) {
        return;
    }
    let mut guests = vec![NodeRef::new(Role::Server, Which::All)];
    if random.permille(500) {
        guests.push(NodeRef::new(Role::Aggregator, Which::All));
        guests.extend((1..=main.clients).map(client));
        for env in [&mut main.server_env, &mut main.aggregator_env] {
            set_default(env, GATED_CLIENTS, "true");
            set_default(env, GATED_READERS, "false");
        }
        if random.permille(500) {
            set_default(&mut main.client_env, REQUIRE_COUNTERSIGNATURES, "true");
        }
    }
    main.gated = Some(Gated { image: Image("v1".to_owned()), guests, measured: Vec::new() });
}

/// Adds a reader, and up to two archives. An instance with an archive is public.
fn add_readers(main: &mut Deployment, random: &mut Random) {
    if !main.archives.is_empty() || random.permille(250) {
        return;
    }
    let reader = main.clients + 1;
    let archives = one_of(random, &[0, 0, 0, 1, 1, 2]);
    main.clients = reader + archives;
    if main.client_env.get(REQUIRE_COUNTERSIGNATURES).is_some()
        && let Some(gated) = &mut main.gated
    {
        gated.guests.extend((reader..=main.clients).map(client));
    }
    main.archives.extend((reader + 1..=main.clients).map(client));
    if archives > 0 || random.permille(500) {
        main.resuming.push(client(reader));
    } else {
        main.readers.push(client(reader));
    }
}

/// Lets messages expire within a few rounds, or be withdrawn, so that some end in the queue and some in an envelope.
fn draw_messages(scenario: &mut Scenario, random: &mut Random) {
    let wait = |most_ms| Spread(Drawn::Range { min: span(1), max: span(most_ms) });
    let longest_deadline = one_of(random, &[None, Some(15_000), Some(120_000)]);
    let withdraws = random.permille(300);
    for workload in &mut scenario.workloads {
        let WorkloadDo::Publish { deadline, withdraw_after, .. } = &mut workload.act;
        *deadline = deadline.take().or(longest_deadline.map(wait));
        *withdraw_after = withdraw_after.take().or_else(|| withdraws.then(|| wait(30_000)));
    }
}

/// Makes files, retention and queues so small that a short run exceeds them.
fn draw_tuning(scenario: &mut Scenario, random: &mut Random) {
    let mut drawn = tuning::draw(random);
    // A queue that fills while its reader waits for archives causes the next gap and the next wait. If the archives do not
    // get those records either, the reader never catches up. `faults/damaged-archive` fills one beside an archive that does.
    let small_queue = if scenario.main().archives.is_empty() { 300 } else { 0 };
    let choices: [(&str, u32, &[u64]); 6] = [
        (ROUNDS_PER_FILE, 850, &[2, 4, 8]),
        (KEEP_ROUNDS, 300, &[8, 24]),
        (READER_QUEUE, small_queue, &[2, 4, 8]),
        (ARCHIVE_WAIT, 150, &[120]),
        (MEMBER_KEEP, 500, &[20, 60]),
        (MESSAGE_OVERHEAD, 300, &[MESSAGE_OVERHEAD_MIN]),
    ];
    for (name, permille, values) in choices {
        let value = one_of(random, values);
        drawn.0.extend(random.permille(permille).then_some((name, value)));
    }
    scenario.tuning.get_or_insert(drawn);
}

fn set_default(env: &mut Env, variable: &'static str, value: &str) {
    env.0.entry(variable).or_insert_with(|| Setting::Fixed(value.to_owned()));
}

fn client(number: u32) -> NodeRef {
    NodeRef::new(Role::Client, Which::Number(number))
}

fn one_of<T: Copy>(random: &mut Random, values: &[T]) -> T {
    values[random.index(values.len())]
}
