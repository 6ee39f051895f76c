//! A run records which of its actions, loops, checks and expectations had no effect, and why.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use zipnet_scenarios_format::words::{Leftover, Word as _};

use crate::support::{Said, json_runs, scratch, simulator};

const HEAD: &str = r#"
schema = 1
title = "Some steps do nothing"
prose = "The test supplies the rest."
[tuning]
[strict]
mechanism = "Only the steps matter."
ends_stalled = "Only the steps matter."
[hardened]
[topology]
servers = 4
aggregators = 1
clients = 2
down = "server-4"
server_env = { ZIPNET_COMMITTEE_SECRET = "secret:old" }
"#;

/// Runs a table with one step on each line. Behind a `#` is what the result must say about a step without effect.
/// Returns the output of the sweep, which must be inconclusive.
fn assert_effects(name: &str, topology: &str, table: &str, tables: &str) -> String {
    let rows = || table.trim().lines().enumerate();
    let steps: String = rows()
        .map(|(number, row)| format!("[[step]]\nid = 's{number}'\nsay = 's'\n{}\n", row.replace(';', "\n")))
        .collect();
    let path = scratch(&format!("effects-{name}")).join("scenario.toml");
    let leaves = Leftover::ALL.iter().map(|(_, kind, _)| format!("{{ kind = '{kind}', optional = true }}"));
    let head =
        HEAD.replace("[strict]", &format!("[strict]\nleaves = [{}]", Vec::from_iter(leaves).join(", ")));
    std::fs::write(&path, format!("{head}{topology}\n{steps}{tables}")).unwrap();
    let flags = ["--seeds=1..1", "--check-determinism=0", "--format=json"];
    let said = Said::of(simulator().arg("run").arg(path).args(flags));
    let run = json_runs(&said.out).pop().unwrap_or_else(|| panic!("{}", said.all()));
    assert!(run["failure"].is_null(), "{}", run["failure"]);
    for (number, row) in rows() {
        let own = run["items"].as_array().unwrap().iter().filter(|item| item["id"] == format!("s{number}"));
        let found = Vec::from_iter(
            own.filter_map(|item| Some((item["why_not"].as_str()?, item["precautionary"] == true))),
        );
        let fits = match (row.split_once(" # "), &found[..]) {
            (None, []) => true,
            (Some((_, expected)), [(why, only_warns)]) => {
                why.contains(expected.trim_start_matches("warning: "))
                    && *only_warns == expected.starts_with("warning")
            }
            _ => false,
        };
        assert!(fits, "{row}: {found:?}");
    }
    assert!(said.out.contains("inconclusive"), "{}", said.all());
    said.out
}

#[test]
fn a_scenario_withdraws_only_refusals_that_it_has_made() {
    let table = "
until.rounds-finalized = { count = 1 }
do.refuse = { node = 'server-1', client = 'client-1', withdraw = true } # client-1 was not refused
do.refuse = { node = 'server-1', client = 'client-1' }
do.refuse = { node = 'server-1', client = 'client-1', withdraw = true }
do.refuse = { node = 'server-1', client = 'client-1', withdraw = true } # warning: client-1 was not refused";
    assert_effects("withdrawal", "", table, "");
}

#[test]
fn steps_say_why_they_did_nothing() {
    let table = "
until.rounds-finalized = { count = 1 }
do.start = { node = 'server-1' } # server-1 was already running
do.start = { node = 'server-1' }; may_do_nothing = true
do.start = { node = 'client:all' } # warning: already running
do.start = { node = 'client:all', state = 'empty' } # not applied
do.crash = { node = 'server-4' } # never been started
do.pause = { node = 'server-4', for = '1ms' } # was down
do.wipe = { node = 'server-4' } # never started afterwards
do.set-env = { node = 'server-1', env = { ZIPNET_ROUND_PERIOD = '3000ms' } } # already had this
do.set-env = { node = 'server-1', env = { ZIPNET_ROUND_PERIOD = '4s' } } # replaced it before server-1 was started
do.set-env = { node = 'server-1', env = { ZIPNET_ROUND_PERIOD = '' } }
do.upgrade = { node = 'server-4' } # never started afterwards
do.heal = {} # warning: no step had left a partition
do = [{ partition = { node = 'server-1' } }, { heal = {} }] # while it lasted
do = [{ partition = { node = 'server-1' } }, { wait = { for = '1ms' } }, { heal = {} }]
do.partition = { node = 'server-1', from = 'server-1' } # no link
do.disk = { node = 'server-2', state = 'full' } # replaced it
do.disk = { node = 'server-2', state = 'sound' }
do.lie = { node = 'server-4', deviation = 'say-nothing' } # never ran
do.approve = { node = 'server:all', aggregator = 'aggregator-1' } # all along
do.allow-clients = { node = 'server:all', clients = 'client:all' } # already allowed
do.allow-servers = { node = 'server:all', servers = 'server:all' }
do.set-descriptor = { node = 'client:all', min_servers = 3 }
do.publish-statement = { operator = 'server-1', servers = 'server-1' } # warning: already listed
do.transfer-leadership = { to = 'server:leader' } # already the leader
do.delay-signatures = { node = 'server:leader', for = '3s' } # no signature
do.delay-signatures = { node = 'server:follower', for = '3s' }; until.rounds-finalized = { count = 1 }
do.publish = { node = 'client:any', payload = 'hi' }
do.stop = { node = 'server:target' }; check.exit-code = { node = 'server:target', equals = 0 }
do.stop = { node = 'server:target' } # already down
do.start = { node = 'server:target', env = { ZIPNET_COMMITTEE_SECRET = 'secret:old' } } # already had this
for_each = 'client'; do.pause = { node = 'client-1', for = '1ms' } # write `client:each`
do.stop = { node = 'client:all' }
for_each = 'client'; check.leaders = { exactly = 3 } # never ran
do.start = { node = 'client:any' }
check.no-round-finalized = {} # no time passed
check.no-log-event = { node = 'client-1', event = 'round-abandoned', since = 'run' } # only servers log
check.same-log = { node = 'server:leader' } # only one server
check.wiped = { node = 'server-4' } # never started afterwards
";
    let tables = "
[[step]]
id = 'skipped'
say = 's'
hardened = false
do.heal = {}
[[expect]]
id = 'one-voter'
say = 's'
eventually.voters = { count = 1, after = 'skipped' }
[[workload]]
id = 'silent'
say = 's'
during = ['s1']
do.publish = { permille = 1000 }
";
    let output = assert_effects("steps", "", table, tables);
    assert!(
        output.contains("the step skipped did not run") && output.contains("no round opened"),
        "{output}"
    );
}

#[test]
fn so_do_actions_on_guests() {
    let table = "
do.admit = { images = ['v1'] } # already admitted
do.admit = { images = ['v1', 'v2'] }
do.admit = { images = ['v2'], number = 3 } # which admits v1, v2
do.upgrade = { node = 'server-1', image = 'v1' } # already had this
do.upgrade = { node = 'server-1', image = 'v2' }
do.fetch-collateral = {} # warning: already had
do = [{ raise-bar = { update = 'early' } }, { fetch-collateral = {} }]
do.revoke = { node = 'server-2' } # no `fetch-collateral` followed
";
    assert_effects("guests", "image = 'v1'", table, "");
}
