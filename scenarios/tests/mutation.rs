//! Which mutants a scenario has, and what each of them changes.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::mutation::mutants;

const HEAD: &str = "schema = 1\ntitle = 't'\nprose = 'p'\n\
                    [topology]\nservers = 4\naggregators = 1\nclients = 3\ndown = 'server-4'\n";

/// A scenario with one step for each line, called `a`, `b` and so on.
fn text(steps: &str) -> String {
    let step =
        |(id, row): (char, &str)| format!("[[step]]\nid = '{id}'\nsay = 's'\n{}\n", row.replace(';', "\n"));
    HEAD.to_owned() + &('a'..).zip(steps.trim().lines()).map(step).collect::<String>()
}

fn listed(steps: &str) -> Vec<String> {
    let scenario = zipnet_scenarios_format::read("", &text(steps)).unwrap();
    let all = mutants(&scenario).into_iter();
    all.map(|mutant| format!("{}: {}", scenario.steps[mutant.step].id, mutant.describe(&scenario))).collect()
}

/// Reads the mutant with this description as a run does.
fn mutant(steps: &str, description: &str) -> Result<Scenario, String> {
    let number = listed(steps).iter().position(|it| it == description).unwrap() + 1;
    let text = format!("{}[mutant]\nnumber = {number}\n", text(steps));
    zipnet_scenarios_format::read("", &text).map_err(|errors| errors[0].to_string())
}

const ROLLOUT: &str = "
until.leader = {}
for_each = 'server'; do.stop = { node = 'server:each' }
with = 'b'; do = [{ wait = { for = '1s' } }, { start = { node = 'server:each' } }]; until.leader = {}
do.restart = { node = ['client-1', 'client-2'] }; until.rounds-finalized = { count = 1 }
check.rounds-went-on = { since = 'b', gap = '1m' }";

#[test]
fn every_step_action_wait_and_role_gets_a_mutant() {
    let expected = [
        "b: skipped",
        "b: server-3 left out",
        "b: exchanged with `c`",
        "b: exchanged with `d`",
        "c: skipped",
        "c: without `do.start`",
        "c: without `do.wait`",
        "c: without `until.leader`",
        "d: skipped",
        "d: without `do.restart`",
        "d: client-2 left out",
    ];
    assert_eq!(listed(ROLLOUT), expected);
}

#[test]
fn an_operator_cannot_skip_an_incident_and_a_message_only_asserts() {
    let steps = "
do.crash = { node = 'client:all' }; until.stalled = { for = '9s' }
do.start = { node = 'client:all' }
do.publish = { node = 'client-1', payload = 'x' }";
    assert_eq!(listed(steps), ["a: without `do.crash`", "b: skipped", "b: client-3 left out"]);
}

#[test]
fn the_omitted_node_is_one_that_the_step_selects() {
    let steps = "
do.stop = { node = ['server-1', 'server-2'] }
do.stop = { node = ['server:all', 'aggregator:all'] }";
    assert_eq!(listed(steps)[3..], ["b: skipped", "b: server-3 left out", "b: aggregator-1 left out"]);
    assert_eq!(mutant(steps, "b: server-3 left out").unwrap().steps[1].except[0].to_string(), "server-3");
    assert_eq!(
        mutant(steps, "a: server-2 left out").unwrap().steps[0].acts[0].verb.to_string(),
        "stop server-1"
    );
}

#[test]
fn an_exchange_keeps_a_loop_together() {
    let order = |description| {
        let steps = mutant(ROLLOUT, description).unwrap().steps;
        let mark = |is_head: bool| if is_head { "*" } else { "" };
        steps.iter().map(|step| format!("{}{}", step.id, mark(step.for_each.is_some()))).collect::<String>()
    };
    assert_eq!(order("b: exchanged with `c`"), "ac*bde");
    assert_eq!(order("b: exchanged with `d`"), "adb*ce");
}

#[test]
fn a_skipped_step_keeps_its_id_and_the_lines_of_the_others() {
    let original = zipnet_scenarios_format::read("", &text(ROLLOUT)).unwrap();
    let skipped = mutant(ROLLOUT, "c: skipped").unwrap();
    assert_eq!(skipped.steps[2].acts[0].verb.to_string(), r#"wait for="1ms""#);
    assert_eq!(skipped.steps[2].untils, []);
    assert_eq!(skipped.steps[3..], original.steps[3..]);
}

#[test]
fn a_mutant_that_does_not_exist_is_refused() {
    let errors =
        zipnet_scenarios_format::read("", &format!("{}[mutant]\nnumber = 12\n", text(ROLLOUT))).unwrap_err();
    assert_eq!(errors[0].expected, "one of the 11 mutants of this scenario, counted from 1");
}
