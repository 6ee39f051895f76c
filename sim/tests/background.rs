//! Faults, workloads and `sometimes` expectations apply to the nodes and steps that the scenario names.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use serde_json::Value;

use crate::support::{Said, json_runs, scratch, simulator};

const HEAD: &str = r#"
schema = 1
title = "Something happens in the background"
prose = "The test supplies the rest."
[tuning]
[topology]
servers = 3
aggregators = 1
clients = 4
[topology.server_env]
ZIPNET_MIN_PARTICIPANTS = "2"
[[step]]
id = "choose"
say = "One client becomes the target."
do.restart = { node = "client:any" }
until.rounds-finalized = { count = 2 }
"#;

/// The result of seed 0 of the scenario with this ending.
fn run(name: &str, ending: &str) -> Value {
    let path = scratch(&format!("background-{}", name.replace(':', "-"))).join("scenario.toml");
    std::fs::write(&path, format!("{HEAD}{ending}")).unwrap();
    let flags = ["--seed=0", "--check-determinism=0", "--format=json"];
    let said = Said::of(simulator().arg("run").arg(path).args(flags));
    json_runs(&said.out).pop().unwrap_or_else(|| panic!("{name} has no result: {}", said.all()))
}

#[test]
fn an_earlier_occurrence_does_not_count_for_a_later_step() {
    let ending = r#"
[[step]]
id = "early"
say = "A follower's disk is damaged, and servers lose their power."
do = [
  { stop = { node = "server:follower" } },
  { damage = { node = "server:target", how = "bit-rot", pages = 64 } },
  { start = { node = "server:target" } },
  { wait = { for = "20s" } },
  { disk = { node = "server:leader", state = "forgetful" } },
  { wait = { for = "10s" } },
  { crash = { node = "server:target", disk = "lose-all" } },
]
[[step]]
id = "late"
say = "Nothing happens."
do.wait = { for = "5s" }
[[fault]]
id = "reset"
say = "Connections break."
during = ["early"]
do.reset = { target = "client-1", mean_gap = "2s" }
"#;
    let situations = [("writes-lost", ""), ("damage-noticed", ""), ("fault-fired", "fault = 'reset', ")];
    let mut text = ending.to_owned();
    for (verb, arguments) in situations {
        for step in ["early", "late"] {
            text += &format!(
                "[[expect]]\nid = '{verb}-{step}'\nsay = 'It occurs.'\n\
                 sometimes.{verb} = {{ {arguments}during = '{step}' }}\n"
            );
        }
    }
    let result = run("during", &text);
    for (verb, _) in situations {
        let seen = |step: &str| result["sometimes"][format!("{verb}-{step}")].as_bool();
        assert_eq!((seen("early"), seen("late")), (Some(true), Some(false)), "{verb}: {result}");
    }
}

#[test]
fn a_fault_spares_the_nodes_that_its_selector_excludes() {
    for (hit, spared) in [("client:target", "client:rest"), ("client:rest", "client:target")] {
        let ending = format!(
            "[[step]]\nid = 'crashes'\nsay = 'Clients crash.'\ndo.wait = {{ for = '30s' }}\n\
             check.no-log-event = {{ node = '{spared}', event = 'spawning' }}\n\
             [[fault]]\nid = 'crash'\nsay = 'A client crashes.'\nduring = ['crashes']\n\
             do.crash = {{ target = '{hit}', mean_gap = '1s', down = '100ms' }}\n"
        );
        let result = run(&format!("fault-{hit}"), &ending);
        assert_eq!(result["verdict"], "held", "{hit}: {result}");
        assert!(result["counts"]["crashes"].as_u64() > Some(10), "{hit} crashed too rarely: {result}");
    }
}

#[test]
fn a_workload_gives_messages_to_the_clients_that_it_selects() {
    for (selector, writers) in
        [("client:any", 1), ("client:target", 1), ("client:rest", 3), ("client:all", 4)]
    {
        let ending = format!(
            "[[step]]\nid = 'write'\nsay = 'Clients write.'\nuntil.rounds-finalized = {{ count = 10 }}\n\
             [[step]]\nid = 'drain'\nsay = 'Messages land.'\nuntil.rounds-finalized = {{ count = 5 }}\n\
             [[workload]]\nid = 'load'\nsay = 'Clients write.'\nduring = ['write']\n\
             do.publish = {{ node = '{selector}', permille = 1000 }}\n"
        );
        let result = run(&format!("workload-{selector}"), &ending);
        let count = |name: &str| result["counts"][name].as_u64().unwrap();
        let messages = count("messages_landed") + count("messages_lost");
        let expected = 9 * writers..=11 * writers;
        assert!(expected.contains(&messages), "{selector} wrote {messages} messages in 10 rounds: {result}");
    }
}
