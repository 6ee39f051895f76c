//! Tests how the recommended settings combine with a scenario's own.

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::{Diagnostic, Kind, Scenario, read};

fn scenario(topology: &str, keys: &str) -> Result<Scenario, Vec<Diagnostic>> {
    let text = format!(
        "schema = 1\ntitle = 't'\nprose = 'p'\nstep = [{{ id = 'a', say = 's', check.same-log = {{}} }}]\n\
         [topology]\nservers = 3\naggregators = 1\nclients = 10\n{topology}\n[recommended]\n{keys}"
    );
    read("a.toml", &text)
}

fn value(topology: &str, keys: &str, role: Role, name: &str) -> Option<String> {
    let written = scenario(topology, keys).expect("the scenario is valid").to_toml();
    let scenario = read("written.toml", &written).expect("the scenario is valid");
    assert!(scenario.hardened && scenario.network.compact_records);
    scenario.deployed(scenario.main()).env_of(role).get(name).map(str::to_owned)
}

#[test]
fn a_weaker_value_is_refused_replaced_or_kept() {
    for (role, name, weaker, recommended) in [
        (Role::Server, "ZIPNET_MIN_PARTICIPANTS", "4", Some("5")),
        (Role::Server, "ZIPNET_MAX_ABSENT", "3", Some("20%")),
        (Role::Server, "ZIPNET_MAX_ABSENT", "", Some("20%")),
        (Role::Server, "ZIPNET_MIN_SERVERS", "2", None),
        (Role::Server, "ZIPNET_ALLOWED_SERVERS", "", None),
        (Role::Client, "ZIPNET_KEY_LIFETIME", "3600000ms", Some("15m")),
        (Role::Client, "ZIPNET_SEND_DELAY", "0", Some("3")),
    ] {
        let env = format!("env.{name} = '{weaker}'");
        assert!(scenario(&env, "").expect_err("the scenario is invalid")[0].found.contains(name), "{env}");
        assert_eq!(value(&env, "replace = true", role, name).as_deref(), recommended);
        assert_eq!(value(&env, &format!("keep = ['{name}']"), role, name).as_deref(), Some(weaker));
    }
}

#[test]
fn an_error_points_at_each_weaker_value() {
    let lines = |topology: &str| {
        Vec::from_iter(scenario(topology, "").expect_err("the scenario is invalid").iter().map(|it| it.line))
    };
    let instance = "[[instance]]\nname = 'b'\nservers = 3\naggregators = 1\nclients = 10";
    let weak = "env.ZIPNET_KEY_LIFETIME = '1h'";
    let strict = "env.ZIPNET_KEY_LIFETIME = '2m'";

    assert_eq!(lines(weak), [9]);
    assert_eq!(lines(&format!("{strict}\nserver_{weak}")), [10]);
    assert_eq!(lines(&format!("{weak}\nserver_{strict}")), [9]);
    assert_eq!(lines(&format!("{weak}\n{instance}\nclient_{weak}")), [9, 15]);
}

#[test]
fn a_stricter_value_stays() {
    for (name, own) in
        [("ZIPNET_MIN_PARTICIPANTS", "6"), ("ZIPNET_MAX_ABSENT", "1"), ("ZIPNET_KEY_LIFETIME", "2m")]
    {
        assert_eq!(value(&format!("env.{name} = '{own}'"), "", Role::Server, name).as_deref(), Some(own));
    }
}

#[test]
fn the_floor_follows_the_list() {
    for (topology, keys, floor) in [
        ("down = ['client-1', 'client-2']", "", "5"),
        ("down = ['client-1', 'client-2']", "[hardened]\nexact_lists = true", "4"),
        ("readers = ['client-1', 'client-2']", "", "4"),
        ("env.ZIPNET_MAX_ABSENT = '7'", "keep = ['ZIPNET_MAX_ABSENT']", "3"),
    ] {
        assert_eq!(value(topology, keys, Role::Client, "ZIPNET_MIN_PARTICIPANTS").as_deref(), Some(floor));
    }
}

#[test]
fn contradictions_are_refused() {
    for (tables, kind) in [
        ("[hardened]\nmin_participants = 2", Kind::Unreachable),
        ("[network]\ncompact_records = false", Kind::Unreachable),
        ("readers = 'client:all'", Kind::ImpossibleTopology),
    ] {
        assert_eq!(scenario(tables, "").expect_err("the scenario is invalid")[0].kind, kind, "{tables}");
    }
}

#[test]
fn only_the_key_selects_the_metered_instance() {
    for (keys, period, send_delay, vector_bytes) in
        [("", None, "3", 16_384), ("metered = {}", Some("7.5s"), "1", 2_464)]
    {
        assert_eq!(value("", keys, Role::Server, "ZIPNET_ROUND_PERIOD").as_deref(), period);
        assert_eq!(value("", keys, Role::Client, "ZIPNET_SEND_DELAY").as_deref(), Some(send_delay));

        let params = scenario("", keys).expect("the scenario is valid").main().params;
        assert_eq!(params.round().expect("nodes accept them").vector_bytes(), vector_bytes);
    }
}

#[test]
fn a_shorter_period_weakens_the_metered_instance() {
    let topology = "env.ZIPNET_ROUND_PERIOD = '3s'";
    let errors = scenario(topology, "metered = {}").expect_err("it narrows the delay");
    assert_eq!(errors[0].kind, Kind::Unreachable);

    for (key, period) in [("replace = true", "7.5s"), ("keep = ['ZIPNET_ROUND_PERIOD']", "3s")] {
        let keys = format!("metered = {{}}\n{key}");
        assert_eq!(value(topology, &keys, Role::Server, "ZIPNET_ROUND_PERIOD").as_deref(), Some(period));
    }
}

#[test]
fn limits_on_rounds_grow_only_with_a_replaced_period() {
    let short = "env.ZIPNET_ROUND_PERIOD = '3s'";
    let written = Span::from_millis(10_000).expect("it is short enough");
    for (topology, keys, timeout_ms, gap_ms) in [
        (short, "replace = true", 10_000, 10_000),
        ("", "metered = {}", 10_000, 10_000),
        (short, "metered = {}\nkeep = ['ZIPNET_ROUND_PERIOD']", 10_000, 10_000),
        (short, "metered = {}\nreplace = true", 25_000, 19_000),
    ] {
        let scenario = scenario(topology, keys).expect("the scenario is valid");
        assert_eq!(scenario.timeout_for_rounds(written).millis(), timeout_ms, "{keys}");
        assert_eq!(scenario.gap_between_rounds(written).millis(), gap_ms, "{keys}");
    }
}

#[test]
fn only_the_key_makes_clients_send_as_join() {
    for (keys, seconds) in
        [("", None), ("send_as_join = {}", Some(3_600)), ("send_as_join.within = '2m'", Some(120))]
    {
        let written = scenario("", keys).expect("the scenario is valid").to_toml();
        let table = read("written.toml", &written).expect("the scenario is valid").recommended;
        let deadline = table.and_then(|table| table.send_as_join);
        assert_eq!(deadline.map(|span| span.duration().as_secs()), seconds, "{keys}");
    }
    let errors = scenario("", "send_as_join.within = '0s'").expect_err("no message could be sent");
    assert_eq!(errors[0].kind, Kind::OutOfRange);
}
