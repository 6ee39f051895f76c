//! Features that each seed turns on or off independently, so that every pair of them is tested together: attestation,
//! attested clients, pins, new releases, Byzantine nodes, relays, a standby aggregator, the hardened configuration,
//! compact records, ordered links, messages that expire or are withdrawn, a reader and archives.

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::env::Setting;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::{Deployment, Gated, Image};
use zipnet_scenarios_format::value::{Drawn, Span, Spread};
use zipnet_scenarios_format::verbs::WorkloadDo;
use zipnet_scenarios_format::words::Leftover;
use zipnet_sim_world::random::Random;

use super::aggregators::{add_relay, add_standby};
use super::maintenance::Maintenance;
use super::{Committee, name};

/// The server that clients pin at first.
const PINNED: (Role, u32) = (Role::Server, 1);

/// The longest deadline of a message: a few rounds, so that some expire in the queue, some in an envelope, and most land.
const DEADLINE_MAX_MS: u64 = 15_000;

/// What a Byzantine node does for a while. Each of these lets the procedure go on once the node is honest again.
const DEVIATIONS: [(Role, &str); 12] = [
    (Role::Aggregator, "exclude-client"),
    (Role::Aggregator, "single-participant"),
    (Role::Aggregator, "forge-participants"),
    (Role::Aggregator, "invent-committee"),
    (Role::Aggregator, "sign-anything"),
    (Role::Client, "sign-anything"),
    (Role::Server, "say-nothing"),
    (Role::Server, "stale-partial"),
    (Role::Aggregator, "forge-signatures"),
    (Role::Server, "forge-signatures"),
    (Role::Server, "forge-group-proof"),
    (Role::Aggregator, "strip-signatures"),
];

/// The same for a relay.
pub(super) const RELAY_DEVIATIONS: [&str; 7] = [
    "exclude-client",
    "single-participant",
    "forge-participants",
    "write-noise",
    "sign-anything",
    "forge-signatures",
    "strip-signatures",
];

/// The features that are enabled for a procedure.
#[derive(Clone, Debug, Default)]
pub(super) struct Features {
    /// The servers that clients pin in their own settings. None of them leaves the committee.
    pub(super) pins: Vec<(Role, u32)>,
    pub(super) maintenance: Option<Maintenance>,
    byzantine: bool,
    /// The roles that run in TDX guests.
    guests: Vec<Role>,
    /// The images that the manifest admits; none if there is to be no release.
    images: Vec<String>,
}

impl Features {
    /// Draws them, and sets up the topology for them.
    pub(super) fn draw(scenario: &mut Scenario, random: &Random) -> Self {
        // Written actions may depend on the topology as it is written.
        let is_extended = scenario.steps.iter().all(|step| step.acts.is_empty());
        if is_extended {
            extend_topology(scenario, &mut random.fork("topology"));
            extend_clients(scenario, &mut random.fork("clients"));
        }
        let mut random = random.fork("features");
        let [attests, attests_clients, releases, pins, byzantine] =
            [650, 500, 600, 500, 500].map(|it| random.permille(it));
        let main = &mut scenario.deployments[0];
        let mut features = Self { byzantine, ..Self::default() };
        if pins {
            features.pins.push(PINNED);
            main.client_env.0.insert("ZIPNET_SERVERS", Setting::Fixed(name(PINNED)));
        }
        if attests && main.gated.is_none() {
            features.guests = if attests_clients { Role::ALL.to_vec() } else { vec![Role::Server] };
            features.images.extend(releases.then(|| "v1".to_owned()));
            let guests = features.guests.iter().map(|role| NodeRef::new(*role, Which::All)).collect();
            main.gated = Some(Gated { image: Image("v1".to_owned()), guests, measured: Vec::new() });
            for env in
                [&mut main.server_env, &mut main.aggregator_env].into_iter().filter(|_| attests_clients)
            {
                env.0.insert("ZIPNET_GATED_CLIENTS", Setting::Fixed("true".to_owned()));
            }
        }
        if is_extended {
            if random.permille(600) && main.archives.is_empty() {
                add_readers(main, &mut random);
                super::readers::draw_tuning(scenario, random.fork("tuning"));
            }
            features.maintenance = Some(Maintenance::new(scenario, random));
        }
        features
    }
}

/// Adds a reader, and up to two archives. Where all clients must attest, half of the readers are exempt and run outside a guest.
fn add_readers(main: &mut Deployment, random: &mut Random) {
    let (client, all) =
        (|number| NodeRef::new(Role::Client, Which::Number(number)), NodeRef::new(Role::Client, Which::All));
    if let Some(gated) = &mut main.gated
        && (!gated.guests.contains(&all) || random.permille(500))
    {
        if gated.guests.extract_if(.., |guest| *guest == all).count() > 0 {
            gated.guests.extend((1..=main.clients).map(client));
        }
        for env in [&mut main.server_env, &mut main.aggregator_env] {
            env.0.insert("ZIPNET_GATED_READERS", Setting::Fixed("false".to_owned()));
        }
    }
    let (reader, archives) =
        (main.clients + 1, *random.pick(&[0, 1, 1, 1, 1, 2, 2]).expect("there are some"));
    main.clients = reader + archives;
    if archives > 0 || random.permille(500) { &mut main.resuming } else { &mut main.readers }
        .push(client(reader));
    main.archives.extend((reader + 1..=main.clients).map(client));
}

fn extend_topology(scenario: &mut Scenario, random: &mut Random) {
    // With a standby, each history can lack records that the other one has.
    let standby_permille = if super::history::is_kept(scenario) { 600 } else { 400 };
    let [hardened, standby, relay, second_relay] =
        [400, standby_permille, 500, 400].map(|it| random.permille(it));
    scenario.hardened |= hardened;
    // One operator has a majority of the servers, and so can convince a node that counts servers instead of operators.
    let servers = scenario.main().initial_servers().count() as u64;
    if scenario.hardened && scenario.operators.is_empty() && servers > 2 && random.permille(500) {
        scenario.operators = vec![servers / 2 + 1];
    }
    let main = &mut scenario.deployments[0];
    if standby {
        add_standby(main);
    }
    for _ in [relay, relay && second_relay].into_iter().filter(|is_drawn| *is_drawn) {
        add_relay(main);
    }
}

fn extend_clients(scenario: &mut Scenario, random: &mut Random) {
    // Without the unused draw, the seeds that files name would give other procedures.
    let [compact_records, deadlines, withdrawals, _, ordered] =
        [500, 400, 300, 500, 400].map(|share| random.permille(share));
    scenario.network.compact_records |= compact_records;
    scenario.network.ordered |= ordered;
    let span = |millis| Span::from_millis(millis).expect("it is a valid duration");
    let wait = || Spread(Drawn::Range { min: span(1), max: span(DEADLINE_MAX_MS) });
    for workload in &mut scenario.workloads {
        let WorkloadDo::Publish { deadline, withdraw_after, .. } = &mut workload.act;
        *deadline = deadline.take().or_else(|| deadlines.then(wait));
        *withdraw_after = withdraw_after.take().or_else(|| withdrawals.then(wait));
    }
    if deadlines || withdrawals {
        scenario.end.allow(Leftover::ExpiredMessages);
    }
}

/// An action that only some topologies allow.
#[derive(Clone, Copy)]
enum Action {
    FailOver,
    Switch,
    ListRelays,
    LoseRelay,
    Misname,
    Delist,
    ReplaceServer,
}

impl Committee {
    /// Does what a feature adds to the actions. Returns whether there was such an action.
    pub(super) fn use_feature(&mut self) -> bool {
        let by_feature: [(bool, &[Action]); 3] = [
            (self.aggregators().len() > 1, &[Action::FailOver, Action::Switch]),
            (!self.relays.is_empty(), &[Action::ListRelays, Action::LoseRelay]),
            (self.operators.is_some(), &[Action::Misname, Action::Delist, Action::ReplaceServer]),
        ];
        let actions: Vec<_> =
            by_feature.into_iter().filter(|(is_on, _)| *is_on).flat_map(|(_, it)| it).copied().collect();
        let (byzantine, releases) = (self.features.byzantine, !self.features.images.is_empty());
        if !actions.is_empty() && (!(byzantine || releases) || self.random.permille(600)) {
            match *self.random.pick(&actions).expect("there are some") {
                Action::FailOver => self.fail_over(),
                Action::Switch => self.switch(),
                Action::ListRelays => self.list_relays(),
                Action::LoseRelay => self.lose_relay(),
                Action::Misname => self.misname(),
                Action::Delist => return self.delist(),
                Action::ReplaceServer => return self.replace_server(),
            }
            return true;
        }
        match (byzantine, releases) {
            (false, false) => return false,
            (true, releases) if !releases || self.random.permille(500) => self.deviate(),
            _ => self.release(),
        }
        true
    }

    /// All nodes but the readers.
    fn participants(&self) -> impl Iterator<Item = (Role, u32)> {
        self.up.keys().copied().filter(|node| !self.readers.contains(node))
    }

    /// Admits a new image, and moves one guest to it.
    fn release(&mut self) {
        self.settle();
        let guests: Vec<_> =
            self.participants().filter(|(role, _)| self.features.guests.contains(role)).collect();
        let node = name(*self.random.pick(&guests).expect("servers are guests"));
        let image = format!("v{}", self.features.images.len() + 1);
        self.features.images.push(image.clone());
        let (images, all) = (&self.features.images, ["server:all", "aggregator:all", "client:all"]);
        let acts = format!(
            "{{ admit = {{ images = {images:?}, node = {all:?} }} }}, {{ wait = {{ for = \"5s\" }} }}, \
             {{ upgrade = {{ node = \"{node}\", image = \"{image}\" }} }}, {{ restart = {{ node = \"{node}\" }} }}"
        );
        self.pausing("release", &format!("Admit the image {image}, and restart {node} with it."), &acts);
    }

    /// One node is Byzantine for a while, and is then replaced by an honest process.
    fn deviate(&mut self) {
        self.settle();
        let (role, mut deviation) = *self.random.pick(&DEVIATIONS).expect("there are some");
        let mut nodes: Vec<_> =
            self.participants().filter(|node| node.0 == role && !self.relays.contains(node)).collect();
        if !self.relays.is_empty() && self.random.permille(400) {
            deviation = self.random.pick(&RELAY_DEVIATIONS).expect("there are some");
            nodes.clone_from(&self.relays);
        }
        let (node, seconds) =
            (name(*self.random.pick(&nodes).expect("each role has a node")), self.random.range(3, 40));
        let lie =
            |deviation: &str| format!("{{ lie = {{ node = \"{node}\", deviation = \"{deviation}\" }} }}");
        let restart = format!("{{ restart = {{ node = \"{node}\", signal = \"KILL\" }} }}");
        // Only a new link has a handshake.
        let begin = if deviation == "forge-group-proof" {
            format!("{}, {restart}", lie(deviation))
        } else {
            lie(deviation)
        };
        let acts = format!("{begin}, {{ wait = {{ for = \"{seconds}s\" }} }}, {}, {restart}", lie("honest"));
        self.pausing("byzantine", &format!("{node} is Byzantine for {seconds} s: {deviation}."), &acts);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    const SEEDS_OF_CI: core::ops::Range<usize> = 12..52;

    static PROCEDURES: LazyLock<Vec<String>> = LazyLock::new(|| {
        let text = include_str!("../../../../scenarios/faults/mixed-features.toml");
        let scenario =
            zipnet_scenarios_format::read("mixed", text).unwrap_or_else(|wrong| panic!("{}", wrong[0]));
        (0..300).map(|seed| super::super::whole(&scenario, seed).to_toml()).collect()
    });

    #[test]
    fn naming_a_seed_does_not_change_its_procedure() {
        let text = include_str!("../../../../scenarios/faults/mixed-features.toml");
        let mut scenario = zipnet_scenarios_format::read("mixed", text).unwrap();
        scenario.seeds = (0..20).collect();

        for (seed, unnamed) in scenario.seeds.iter().zip(PROCEDURES.iter()) {
            let mut named = super::super::whole(&scenario, *seed).into_owned();
            named.seeds.clear();
            assert_eq!(named.to_toml(), *unnamed, "seed {seed}");
        }
    }

    #[test]
    fn every_pair_of_features_meets() {
        let signs = [
            "image = \"v1\"",
            "ZIPNET_GATED_CLIENTS",
            "ZIPNET_SERVERS",
            "admit = ",
            "lie = ",
            "[hardened]",
            "[recommended]",
            "operators = [2]",
            "relays = ",
            "aggregator-1,aggregator-3",
            "compact_records = true",
            "ordered = true",
            "deadline = { min",
            "withdraw_after = ",
            "suspend = ",
            "resuming = ",
            "archives = ",
            "rounds_per_file = ",
            "id = \"leave-",
            "id = \"stall-",
            "id = \"full-disk-",
        ];
        let pairs = signs.iter().flat_map(|one| signs.iter().map(move |other| [*one, *other]));
        let meets =
            |pair: &[&str; 2]| PROCEDURES.iter().any(|text| pair.iter().all(|sign| text.contains(sign)));
        let missing = Vec::from_iter(pairs.filter(|pair| !meets(pair)));
        assert!(missing.is_empty(), "{missing:?}");
    }

    #[test]
    fn every_generated_fault_can_take_effect() {
        for text in &PROCEDURES[..60] {
            zipnet_scenarios_format::read("generated", text).unwrap_or_else(|wrong| panic!("{}", wrong[0]));
        }
    }

    #[test]
    fn a_migration_meets_the_hardened_configuration() {
        assert!(
            PROCEDURES[SEEDS_OF_CI]
                .iter()
                .any(|text| text.contains("[hardened]") && text.contains("format-1"))
        );
    }

    #[test]
    fn situations_have_their_shares() {
        for (sign, percent_min) in [
            ("[recommended]", 55),
            ("id = \"moment-", 70),
            ("id = \"exchange-", 15),
            ("id = \"succeed-", 10),
            ("id = \"repin-", 3),
            ("-some-", 5),
            ("id = \"changed-", 25),
            ("suspend = ", 30),
            ("sign-extremes", 5),
            ("send_as_join", 55),
            ("rounds_per_file", 60),
            ("id = \"leave-", 20),
            ("id = \"aggregator-back-", 5),
            ("id = \"stall-", 15),
            ("id = \"result-", 30),
            ("id = \"full-disk-", 15),
            ("may_exit", 10),
        ] {
            let percent =
                PROCEDURES.iter().filter(|text| text.contains(sign)).count() * 100 / PROCEDURES.len();
            println!("{percent:3}% {sign}");
            assert!(percent >= percent_min, "{sign} is in {percent}% of the procedures");
            assert!(PROCEDURES[SEEDS_OF_CI].iter().any(|text| text.contains(sign)), "CI lacks {sign}");
        }
    }

    #[test]
    fn every_action_of_a_feature_is_drawn() {
        let all = PROCEDURES.concat();
        for id in [
            "failover",
            "switch",
            "relays",
            "fallback",
            "statement",
            "delist",
            "pin",
            "unpin",
            "transfer",
            "migrate",
            "away",
            "serve",
            "end-logs",
            "forge",
            "resume",
            "unlisted",
            "republish",
            "reconfigure",
            "new-log",
            "forget",
            "refuse-too",
        ] {
            assert!(all.contains(&format!("id = \"{id}-")), "{id}");
        }
    }
}
