//! Tests that a fault, deviation or selector is refused exactly if it cannot take effect.

use zipnet_scenarios_format::{Kind, read, read_recorded};

/// A scenario with these additions to its topology, these actions in its second step, and these tables.
fn scenario(topology: &str, acts: &[&str], tables: &str) -> String {
    let acts: String = acts.iter().map(|act| format!("{{ {act} }}, ")).collect();
    format!(
        r#"schema = 1
title = "t"
prose = "p"
[topology]
servers = 4
aggregators = 3
clients = 3
relays = "aggregator-2"
readers = "client-3"
down = ["server-4", "aggregator-3"]
{topology}
[[step]]
id = "look"
say = "s"
check.same-log = {{}}
[[step]]
id = "act"
say = "s"
do = [{acts}{{ wait = {{ for = "9s" }} }}]
[[step]]
id = "only-hardened"
say = "s"
hardened = true
do.wait = {{ for = "9s" }}
[[step]]
id = "last"
say = "s"
until.leader = {{}}
{tables}"#
    )
}

/// Asserts that the file is accepted if `needed` is empty, and otherwise that its only error says what is needed.
fn assert_needs(text: &str, needed: &str) {
    read_recorded("t", text).unwrap_or_else(|errors| panic!("{}", errors[0]));
    let errors = read("t", text).err().unwrap_or_default();
    let fits = match &errors[..] {
        [] => needed.is_empty(),
        [only] => !needed.is_empty() && only.kind == Kind::Unreachable && only.expected.contains(needed),
        _ => false,
    };
    assert!(fits, "expected {needed:?}, found {errors:#?} in\n{text}");
}

fn lie(node: &str, deviation: &str) -> String {
    format!("lie = {{ node = {:?}, deviation = {deviation:?} }}", Vec::from_iter(node.split(' ')))
}

#[test]
fn a_deviation_needs_its_role_its_layout_and_its_accomplices() {
    let (coded, guests) = ("params = { layout = \"coded\" }", "image = \"v1\"");
    for (topology, node, deviation, needed) in [
        ("", "client-1", "take-back-aggregate", "one of several servers"),
        ("", "server:leader", "take-back-aggregate", ""),
        ("", "server:any", "exclude-client", "an aggregator"),
        ("", "server-1 aggregator-1", "exclude-client", ""),
        ("", "server-1", "single-participant", "an aggregator"),
        ("", "aggregator-1", "sign-two-records", "a server"),
        ("", "aggregator-1", "write-noise", "or a relay"),
        ("", "aggregator-2", "write-noise", ""),
        ("", "client-3", "write-noise", "a client that writes"),
        ("", "server-1", "usurp", "both a server and a client"),
        ("", "server-1 client-1", "usurp", ""),
        ("", "server:all", "leak-identity-key", "an aggregator that uses its key"),
        ("", "client-1", "overfill", "the coded layout"),
        (coded, "client-1", "overfill", ""),
        (coded, "aggregator-1", "alter-repeats", "a server"),
        ("", "aggregator-1", "withhold-records", ""),
        ("", "server-1", "reflect-evidence", "`image`"),
        (guests, "server-1", "reflect-evidence", ""),
    ] {
        assert_needs(&scenario(topology, &[&lie(node, deviation)], ""), needed);
    }
    let overridden = scenario(coded, &[&lie("client-1", "overfill")], "[override]\nlayout = \"slots\"");
    assert_needs(&overridden, "the coded layout");
}

#[test]
fn an_action_must_suit_its_node() {
    for (act, needed) in [
        ("delay-signatures = { node = 'server-1', for = '0s' }", "above zero"),
        ("pause = { node = 'server-1', for = '0s' }", "above zero"),
        ("damage = { node = 'client-1', how = 'bit-rot' }", "databases"),
        ("change-address = { node = 'server-1' }", ""),
        ("change-address = { node = 'client-1' }", "has an address"),
        ("serve = { node = 'client-3', state = 'down' }", "`archives`"),
    ] {
        assert_needs(&scenario("", &[act], ""), needed);
    }
}

#[test]
fn a_fault_needs_a_running_target_some_time_and_a_strength() {
    let (start, stop) = ("start = { node = \"server-4\" }", "stop = { node = \"server-1\" }");
    type Case<'a> = (&'a [&'a str], &'a str, &'a str, &'a str, &'a str, &'a str);
    let table: &[Case<'_>] = &[
        (&[], "act", "reset", "server-1", "", ""),
        (&[], "look", "reset", "server-1", "", "time passes"),
        (&[], "only-hardened", "reset", "server-1", "", "skipped"),
        (&[], "act", "reset", "server-4", "", "the target runs"),
        (&[start], "last", "reset", "server-4", "", ""),
        (&[stop], "last", "reset", "server-1", "", "the target runs"),
        (&[stop], "last", "reset", "server:any", "", ""),
        (&[], "act", "pause", "server-1", ", lasts = '0s'", "`lasts`"),
        (&[], "act", "pause", "server-1", ", lasts = { min = '0s', max = '1s' }", ""),
        (&[], "act", "clock", "server-1", ", jump = '999ms'", "`jump`"),
        (&[], "act", "drift", "server-1", ", lasts = '1s', permille = 1000", "`permille`"),
        (&[], "act", "lossy", "server-1", ", lasts = '1s', loss = { permille = 0 }", "`loss`"),
        (&[], "act", "slow-cpu", "server-1", ", lasts = '1s', takes = '0s'", "`takes`"),
    ];
    for (acts, step, verb, target, more, needed) in table {
        let fault = format!(
            "[[fault]]\nid = 'f'\nsay = 's'\nduring = ['{step}']\n\
             do.{verb} = {{ target = '{target}', mean_gap = '1s'{more} }}"
        );
        assert_needs(&scenario("", acts, &fault), needed);
    }
}

#[test]
fn a_topology_takes_no_random_selector() {
    assert_needs(&scenario("archives = 'client:any'", &[], ""), "names or `:all`");
    assert_needs(&scenario("image = 'v1'\nguests = 'server:leader'", &[], ""), "names or `:all`");
}

#[test]
fn only_a_plan_to_add_needs_no_server() {
    for (step, is_read) in [("add", true), ("remove", false)] {
        let check = format!("check.plan = {{ node = 'server-2', step = '{step}', rounds = 'go-on' }}");
        assert_eq!(read("t", &scenario("", &[], &check)).is_ok(), is_read, "{step}");
    }
}

#[test]
fn servers_fit_a_roster_and_operators_fit_the_servers() {
    let is_read = |text: String| read("t", &text).is_ok();
    let with_servers = |count| scenario("", &[], "").replace("servers = 4", &format!("servers = {count}"));
    assert!(is_read(with_servers(256)) && !is_read(with_servers(257)));
    let with_operators = |counts| scenario("", &[], &format!("[hardened]\noperators = {counts}"));
    assert!(!is_read(with_operators("[2, 2]")), "only three servers run at first");
    assert!(is_read(with_operators("[2]\nmin_operators = 2")));
    assert!(!is_read(with_operators("[2]\nmin_operators = 3")), "there are only two operators");
    let scenario = read("t", &with_operators("[2]")).expect("they fit");
    assert_eq!(scenario.servers_by_operator(scenario.main()), [vec![1, 2], vec![3]]);
}
