//! Attacks on anonymity: each party is dishonest in turn, while the floor follows the list and keys are short-lived.

use zipnet_facts::variable::{
    GATED_CLIENTS, KEY_LIFETIME, MAX_ABSENT, REQUIRE_COUNTERSIGNATURES, SEND_DELAY,
};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::env::Setting;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::{Gated, Image};
use zipnet_sim_world::random::Random;

use super::features::RELAY_DEVIATIONS;
use super::{CLIENTS_MIN, Committee, ROUNDS_CONTINUE, name, names};

/// The deviations of each party. Each lets the procedure go on once the node is honest again.
const FOLLOWER: [&str; 5] =
    ["replay-approvals", "say-nothing", "stale-partial", "forge-signatures", "forge-offers"];
const LEADER: [&str; 4] = ["sign-anything", "say-nothing", "forge-signatures", "cover-failed-rounds"];
const AGGREGATOR: [&str; 7] = [
    "forge-offers",
    "exclude-client",
    "single-participant",
    "forge-participants",
    "invent-committee",
    "withhold-records",
    "strip-signatures",
];
const SECOND_AGGREGATOR: [&str; 2] = ["replay-bundles", "send-junk-headers"];
const CLIENT: [&str; 3] = ["sign-anything", "write-noise", "say-nothing"];

/// These leave a follower with a forged state, so rounds that need that server do not go on.
const ROLLBACKS: [&str; 3] = ["take-back-aggregate", "take-back-participant", "take-back-record"];

/// Something that happens once in each procedure.
pub(super) type Turn = fn(&mut Committee);

/// Hardens the scenario, draws the settings that it leaves open, and returns the turns in a random order.
pub(super) fn draw(scenario: &mut Scenario, mut random: Random) -> Vec<Turn> {
    scenario.hardened = true;
    let main = &mut scenario.deployments[0];
    let mut one_of =
        |values: &[&str]| Setting::Fixed((*random.pick(values).expect("there are some")).to_owned());
    // One client may be refused at any time, so every value allows one of three to be absent.
    let (lifetime, absent, delay) = (one_of(&["2m"]), one_of(&["1", "2", "34%"]), one_of(&["0", "1", "3"]));
    let yes = one_of(&["true"]);
    let mut settings = vec![
        (Role::Server, KEY_LIFETIME, lifetime.clone()),
        (Role::Client, KEY_LIFETIME, lifetime),
        (Role::Server, MAX_ABSENT, absent),
        (Role::Client, SEND_DELAY, delay),
    ];
    if main.gated.is_none() && random.permille(200) {
        let guests = Role::ALL.map(|role| NodeRef::new(role, Which::All)).to_vec();
        main.gated = Some(Gated { image: Image("v1".to_owned()), guests, measured: Vec::new() });
        settings.extend([Role::Server, Role::Aggregator].map(|role| (role, GATED_CLIENTS, yes.clone())));
        settings.push((Role::Client, REQUIRE_COUNTERSIGNATURES, yes));
    }
    for (role, variable, value) in settings {
        if main.env_of(role).get(variable).is_none() {
            let env = match role {
                Role::Server => &mut main.server_env,
                Role::Aggregator => &mut main.aggregator_env,
                Role::Client => &mut main.client_env,
            };
            env.0.insert(variable, value);
        }
    }
    let mut turns: Vec<Turn> = vec![
        Committee::dishonest_server,
        Committee::dishonest_leader,
        Committee::dishonest_aggregator,
        Committee::dishonest_relay,
        Committee::dishonest_client,
        Committee::shorten_list,
    ];
    random.shuffle(&mut turns);
    turns
}

impl Committee {
    /// Follows the action that has `left` actions after it with its share of the remaining turns.
    pub(super) fn attack(&mut self, left: u64) {
        for _ in 0..(self.turns.len() as u64).div_ceil(left + 1) {
            self.await_rounds();
            self.turns.remove(0)(self);
        }
    }

    /// Ends some procedures with a leader that rolls a follower back.
    pub(super) fn perhaps_roll_back(&mut self, scenario: &mut Scenario) {
        if !self.random.permille(250) {
            return;
        }
        scenario.end.ends_stalled = Some("The leader has isolated a server that clients pin.".to_owned());
        let deviation = self.random.pick(&ROLLBACKS).expect("there are some");
        let lie = format!("{{ lie = {{ node = \"server:leader\", deviation = \"{deviation}\" }} }}");
        let acts = format!("do = [{lie}, {{ wait = {{ for = \"15s\" }} }}]");
        self.step("roll-back", &format!("The leader is Byzantine for good: {deviation}."), &acts);
    }

    fn dishonest_server(&mut self) {
        match self.random.below(6) {
            0 => self.refuse_after_outage(),
            1 => self.sign_two_statements(),
            _ => self.lie("\"server:follower\"", "\"server:target\"", &FOLLOWER),
        }
    }

    fn dishonest_leader(&mut self) {
        self.lie("\"server:leader\"", "\"server:target\"", &LEADER);
    }

    fn dishonest_aggregator(&mut self) {
        let aggregators = self.aggregators();
        if aggregators.len() == 1 || self.random.permille(600) {
            // The model does not know which one is in use.
            return self.lie(&names(&aggregators), &names(&aggregators), &AGGREGATOR);
        }
        // Only clients without a relay link with the standby.
        for relay in self.relays.clone() {
            self.stop(relay);
        }
        let last = names(&aggregators[aggregators.len() - 1..]);
        self.lie(&last, &last, &SECOND_AGGREGATOR);
    }

    fn dishonest_relay(&mut self) {
        if let Some(relay) = self.random.pick(&self.relays).map(|relay| names(&[*relay])) {
            self.lie(&relay, &relay, &RELAY_DEVIATIONS);
        }
    }

    fn dishonest_client(&mut self) {
        let client = names(&[self.a_client()]);
        self.lie(&client, &client, &CLIENT);
    }

    /// The nodes `first` deviate for a while, and are then replaced by honest processes. `again` names the same nodes.
    fn lie(&mut self, first: &str, again: &str, deviations: &[&str]) {
        let deviation = self.random.pick(deviations).expect("there are some");
        let (who, seconds) = (first.replace(['"', '[', ']'], ""), self.random.range(4, 16));
        self.step(
            "attack",
            &format!("Byzantine for {seconds} s: {who}, with {deviation}."),
            &format!(
                "do = [\n  {{ lie = {{ node = {first}, deviation = \"{deviation}\" }} }},\n  \
                 {{ wait = {{ for = \"{seconds}s\" }} }},\n  \
                 {{ lie = {{ node = {again}, deviation = \"honest\" }} }},\n  \
                 {{ restart = {{ node = {again}, signal = \"KILL\" }} }},\n]"
            ),
        );
    }

    /// A client can reach only one server, which refuses it.
    fn refuse_after_outage(&mut self) {
        let (client, server) = (self.a_client(), *self.random.pick(&self.servers()).expect("there are some"));
        let others = self.up.keys().copied().filter(|node| node.0 != Role::Client && *node != server);
        let (others, client, server) = (names(&Vec::from_iter(others)), name(client), name(server));
        self.step(
            "taking-part",
            &format!("{client} takes part."),
            &format!("until.log-event = {{ node = \"{client}\", event = \"sealed\", within = \"180s\" }}"),
        );
        self.step(
            "outage",
            &format!("{client} can reach only {server}."),
            &format!(
                "do = [{{ partition = {{ node = \"{client}\", from = {others} }} }}, {{ wait = {{ for = \"15s\" }} }}]"
            ),
        );
        self.is_cut = true;
        let server = format!("\"{server}\"");
        self.lie(&server, &server, &["refuse-everybody"]);
    }

    /// An operator gives some clients a harmless statement, and all other nodes one that pins an absent server.
    fn sign_two_statements(&mut self) {
        let victims = &self.clients()[..CLIENTS_MIN];
        self.misname_except(victims);
    }

    /// A client fails, and is taken off the lists. Then it comes back, and is listed again.
    fn shorten_list(&mut self) {
        let left = self.clients().len() - 1;
        if left <= CLIENTS_MIN || left < self.floor.fixed || self.refusal_stalls(left) {
            return;
        }
        let client = self.a_client();
        let shorten = self.allow(&self.list_keepers(), &[client]);
        let (lengthen, name) = (self.allow(&self.list_keepers(), &[]), name(client));
        self.step(
            "shorten",
            &format!("{name} fails, and is taken off the lists: rounds continue."),
            &format!("do = [{{ crash = {{ node = \"{name}\" }} }}, {shorten}]\n{ROUNDS_CONTINUE}"),
        );
        let start = self.starts(client, "");
        self.step(
            "lengthen",
            &format!("List {name} again, and start it."),
            &format!("do = [{lengthen}, {{ {start} }}]"),
        );
    }

    /// Starts all nodes, and waits for rounds. Clients that an attack has barred need not be back.
    fn await_rounds(&mut self) {
        if !self.is_settled {
            self.start_all();
        }
    }

    pub(super) fn a_client(&mut self) -> (Role, u32) {
        *self.random.pick(&self.clients()).expect("there are some")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_attack_and_setting_is_drawn_and_can_take_effect() {
        let read = |text: &str| {
            zipnet_scenarios_format::read("attacks", text).unwrap_or_else(|wrong| panic!("{}", wrong[0]))
        };
        let scenario = read(include_str!("../../../../scenarios/faults/dishonest-parties.toml"));
        let written = (0..100).map(|seed| super::super::whole(&scenario, seed).to_toml());
        let all: String = written.inspect(|text| drop(read(text))).collect();
        let others = [
            "sign-extremes",
            "refuse-everybody",
            "except = ",
            "shorten-",
            "34%",
            SEND_DELAY,
            REQUIRE_COUNTERSIGNATURES,
        ];
        for word in
            [&FOLLOWER[..], &LEADER, &AGGREGATOR, &SECOND_AGGREGATOR, &CLIENT, &ROLLBACKS, &others].concat()
        {
            assert!(all.contains(word), "{word}");
        }
    }
}
