//! Tests of the diagnostics for invalid scenario files: position, expected value and suggestion.

use zipnet_scenarios_format::{Kind, read};

/// A small valid scenario.
const GOOD: &str = r#"schema = 1
title = "Rolling restart of the committee, one server at a time"
tags = ["runbook", "smoke"]
runbook = "rotations-and-upgrades#rolling-a-committee-server"
prose = "Servers are replaced one by one."

[topology]
servers = 3
aggregators = 1
clients = 24
[topology.env]
ZIPNET_MIN_PARTICIPANTS = "2"

[network]
latency = { median = "20ms", p99 = "150ms" }
loss = { min_permille = 0, max_permille = 20 }

[[workload]]
id = "chatter"
say = "Two thirds of the clients publish in every round; the rest send cover traffic."
do.publish = { permille = 660, payload_bytes = { min = 1, max = 240 } }

[[fault]]
id = "bystander-crash"
say = "Now and then a client that is not part of the procedure dies and returns."
during = ["swap"]
do.crash = { target = "client:any", mean_gap = "20s", down = { min = "1s", max = "30s" } }

[[step]]
id = "baseline"
say = "Do not start unless the instance is healthy: three rounds finalized, one leader."
until.rounds-finalized = { count = 3, within = "60s" }

[[step]]
id = "swap"
say = "Stop the server with SIGTERM. It leaves within five seconds and says goodbye."
for_each = "server"
do.stop = { node = "server:each", signal = "TERM", within = "5s" }
check = [{ exit-code = { equals = 0 } }, { announced-departure = {} }]

[[step]]
id = "start-again"
say = "Start it again with its identity and its settings."
with = "swap"
do.start = { node = "server:each", identity = "same" }
until.log-event = { node = "server:each", event = "round-finalized", within = "60s" }

[[expect]]
id = "one-output-per-round"
say = "No two nodes ever disagree about the output of a finalized round."
always.agreement = { on = "round-output" }

[[expect]]
id = "roll-hits-open-rounds"
say = "If no seed ever stops a server in the middle of a round, this scenario tests too little."
sometimes.round-abandoned = { during = "swap" }

[[threshold]]
id = "pause-budget"
say = "Each server costs at most 20 seconds of stalled rounds."
metric = "zipnet_round_stalled_seconds"
stat = "p99"
max = "20s"
"#;

#[test]
fn a_property_that_is_not_promised_can_not_be_expected() {
    let acts = r#"do = [{ lie = { node = "server-1", deviation = "fork-log" } }, { wait = { for = "9s" } }]"#;
    let lie = GOOD.replace("do.stop", &format!("{acts}\n# do.stop"));
    assert_ne!(lie, GOOD);
    let found = all(&lie);
    let expected = "expected a property that is guaranteed despite \"fork-log\", found `agreement`";
    assert!(found.contains(expected), "{found}");
    assert_eq!(all(&lie.replace("fork-log", "stale-partial")), "ok");
}

#[test]
fn images_are_admitted_where_nodes_run_in_guests_and_boot_them() {
    let gated = GOOD.replace("clients = 24\n", "clients = 24\nimage = \"v1\"\n");
    let with = |text: &str, act: &str| all(&text.replace("do.stop", &format!("do.{act}\n# do.stop")));
    let admit = |image: &str| format!("admit = {{ images = [\"{image}\"] }}");
    assert_eq!(with(&gated, &admit("v1")), "ok");
    let found = with(&gated, &admit("v3"));
    assert!(found.contains("expected an image that some node boots: v1, found `v3`"), "{found}");
    let found = with(GOOD, &admit("v1"));
    let expected = "expected `image` in `[topology]`: without it, no node runs in a TDX guest, found `admit`";
    assert!(found.contains(expected), "{found}");
    let found = with(&gated, &admit("v 1"));
    assert!(found.contains("the name of a TDX image, such as \"v1.2\", found the text \"v 1\""), "{found}");
    let found = all(&GOOD.replace("clients = 24\n", "clients = 24\nguests = \"server-1\"\n"));
    assert!(found.contains("`image` together with `guests`"), "{found}");
}

#[test]
fn an_image_measures_variables_that_a_scenario_can_set() {
    let with = |lines: &str| all(&GOOD.replace("clients = 24\n", &format!("clients = 24\n{lines}\n")));
    let measured = |name: &str| with(&format!("image = \"v1\"\nmeasured = [\"{name}\"]"));
    assert_eq!(measured("ZIPNET_AGGREGATOR"), "ok");
    for name in ["ZIPNET_AGREGATOR", "ZIPNET_STATE_DIR"] {
        let found = measured(name);
        assert!(
            found.contains("expected a variable that a scenario can set") && found.contains(name),
            "{found}"
        );
    }
    let found = with("measured = [\"ZIPNET_AGGREGATOR\"]");
    assert!(found.contains("`image` together with `measured`"), "{found}");
}

#[test]
fn what_the_seed_adds_begins_with_the_nodes_as_they_are() {
    let with = |text: &str, actions: &str| {
        all(&text.replace("[[workload]]", &format!("[generated]\nactions = {actions}\n\n[[workload]]")))
    };
    let (quiet, _) = GOOD.split_once("[[step]]\nid = \"swap\"").expect("the step is there");
    let quiet = quiet.replace("during = [\"swap\"]\n", "");
    assert_eq!(with(&quiet, "{ min = 1, max = 200 }"), "ok");
    let found = with(GOOD, "3");
    assert!(
        found.contains("steps that only `wait`, because the seed generates the other actions, found `stop`"),
        "{found}"
    );
    for (actions, expected) in [("0", "from 1 to 200"), ("201", "from 1 to 200"), ("\"3\"", "found the text")]
    {
        let found = with(&quiet, actions);
        assert!(found.contains(expected), "{found}");
    }
    let found = all(&quiet.replace("[[workload]]", "[generated]\n\n[[workload]]"));
    assert!(found.contains("`actions`"), "{found}");
}

fn all(text: &str) -> String {
    match read("x.toml", text) {
        Ok(_) => "ok".to_owned(),
        Err(diagnostics) => diagnostics.iter().map(|d| format!("{d}\n")).collect(),
    }
}

#[test]
fn the_sample_is_right() {
    assert_eq!(all(GOOD), "ok");
}

/// Replaces the first occurrence of one text in [`GOOD`] with another.
#[derive(Clone, Copy)]
struct Edit(&'static str, &'static str);

/// An edit and the diagnostic that it must cause.
struct Case {
    edit: Edit,
    kind: Kind,
    /// Line and column.
    at: (u32, u32),
    /// Substrings of the diagnostic's fields of the same names.
    expected: &'static str,
    found: &'static str,
    suggestion: Option<&'static str>,
}

impl Edit {
    fn reports(self, kind: Kind, at: (u32, u32)) -> Case {
        Case { edit: self, kind, at, expected: "", found: "", suggestion: None }
    }
}

impl Case {
    fn says(self, expected: &'static str, found: &'static str) -> Self {
        Self { expected, found, ..self }
    }

    fn suggests(self, suggestion: &'static str) -> Self {
        Self { suggestion: Some(suggestion), ..self }
    }
}

#[test]
fn each_slip_is_named_where_it_stands() {
    let table = [
        Edit("schema = 1", "schema = 3").reports(Kind::OutOfRange, (1, 10)).says("from 1 to 2", "3"),
        Edit("tags =", "tag =")
            .reports(Kind::UnknownKey, (3, 1))
            .says("one of the keys", "`tag`")
            .suggests("tags"),
        Edit("do.stop", "do.stpo")
            .reports(Kind::UnknownVerb, (38, 4))
            .says("a verb of `step.do`", "`stpo`")
            .suggests("stop"),
        Edit("until.rounds-finalized", "until.round-finalised")
            .reports(Kind::UnknownVerb, (32, 7))
            .says("a verb of `step.until`", "`round-finalised`")
            .suggests("rounds-finalized"),
        Edit("always.agreement", "always.agrement")
            .reports(Kind::UnknownVerb, (51, 8))
            .says("a verb of `expect.always`", "`agrement`")
            .suggests("agreement"),
        Edit("always.agreement", "allways.agreement")
            .reports(Kind::UnknownKey, (51, 1))
            .says("one of the keys", "`allways`")
            .suggests("always"),
        Edit("signal =", "signl =")
            .reports(Kind::UnknownKey, (38, 35))
            .says("node, signal, within", "`signl`")
            .suggests("signal"),
        Edit("\"TERM\"", "\"TREM\"")
            .reports(Kind::UnknownWord, (38, 44))
            .says("TERM, KILL", "`TREM`")
            .suggests("TERM"),
        Edit("\"server:each\", signal", "\"server-9\", signal")
            .reports(Kind::UnknownNode, (38, 20))
            .says("a server from server-1 to server-3", "`server-9`")
            .suggests("server-1"),
        Edit("\"server:each\", signal", "\"sever-2\", signal")
            .reports(Kind::UnknownNode, (38, 20))
            .says("a node of the topology", "`sever-2`")
            .suggests("server-2"),
        Edit("for_each = \"server\"\n", "")
            .reports(Kind::UnknownNode, (37, 20))
            .says("only in a step with `for_each`", "`server:each`"),
        Edit("for_each = \"server\"", "for_each = \"servers\"")
            .reports(Kind::UnknownWord, (37, 12))
            .says("a role or a list of nodes", "`servers`")
            .suggests("server"),
        Edit(
            "within = \"60s\" }\n\n[[step]]\nid = \"swap\"",
            "within = \"3 parsecs\" }\n\n[[step]]\nid = \"swap\"",
        )
        .reports(Kind::WrongUnit, (32, 48))
        .says("a duration with its unit", "3 parsecs"),
        Edit("within = \"5s\"", "within = \"5 Sec\"")
            .reports(Kind::WrongUnit, (38, 61))
            .says("a duration with its unit", "5 Sec")
            .suggests("5s"),
        Edit("within = \"5s\"", "within = 5")
            .reports(Kind::WrongUnit, (38, 61))
            .says("a duration with its unit", "the number 5 without a unit"),
        Edit("within = \"5s\"", "within = \"48h\"")
            .reports(Kind::OutOfRange, (38, 61))
            .says("at most 24h", "48h"),
        Edit("within = \"5s\"", "within = \"0.5ms\"")
            .reports(Kind::OutOfRange, (38, 61))
            .says("whole milliseconds", "0.5ms"),
        Edit("within = \"5s\"", "within = true")
            .reports(Kind::WrongType, (38, 61))
            .says("a duration", "true"),
        Edit("count = 3", "count = 0")
            .reports(Kind::OutOfRange, (32, 36))
            .says("from 1 to 1000", "the number 0"),
        Edit("count = 3", "count = 1.5")
            .reports(Kind::WrongType, (32, 36))
            .says("a whole number", "the fraction 1.5"),
        Edit("permille = 660", "permille = 66000")
            .reports(Kind::OutOfRange, (21, 27))
            .says("from 0 to 1000", "66000"),
        Edit("{ min = 1, max = 240 }", "{ min = 9, max = 2 }")
            .reports(Kind::OutOfRange, (21, 48))
            .says("`min` not above `max`", "an empty range"),
        Edit("payload_bytes = { min = 1, max = 240 }", "payload_bytes = 241")
            .reports(Kind::OutOfRange, (21, 1))
            .says("at most 240", "241"),
        Edit("servers = 3", "servers = 0")
            .reports(Kind::ImpossibleTopology, (8, 11))
            .says("at least 1", "servers = 0"),
        Edit("aggregators = 1", "aggregators = 0")
            .reports(Kind::ImpossibleTopology, (9, 15))
            .says("at least 1", "aggregators = 0"),
        Edit("servers = 3", "servers = 2")
            .reports(Kind::ImpossibleTopology, (8, 1))
            .says("waits for that many voters", "never form a majority"),
        Edit("servers = 3", "servers = 2\nfirst_voters = 2")
            .reports(Kind::ImpossibleTopology, (4, 11))
            .says("at least 3 servers for this procedure", "servers = 2"),
        Edit("until.rounds-finalized = { count = 3, within = \"60s\" }", "until.voters = { count = 4 }")
            .reports(Kind::ImpossibleTopology, (32, 1))
            .says("at most 3", "4 servers"),
        Edit("ZIPNET_MIN_PARTICIPANTS = \"2\"", "ZIPNET_MIN_PARTICIPANTS = \"25\"")
            .reports(Kind::ImpossibleTopology, (11, 11))
            .says("at most 24", "25"),
        Edit("ZIPNET_MIN_PARTICIPANTS", "ZIPNET_MIN_PARTICIPENTS")
            .reports(Kind::UnknownVariable, (12, 1))
            .says("a documented variable", "`ZIPNET_MIN_PARTICIPENTS`")
            .suggests("ZIPNET_MIN_PARTICIPANTS"),
        Edit("[topology.env]", "[topology.aggregator_env]")
            .reports(Kind::UnknownVariable, (12, 1))
            .says("a variable of the aggregator", "only the server and the client read"),
        Edit("ZIPNET_MIN_PARTICIPANTS = \"2\"", "ZIPNET_ROUND_PERIOD = \"3\"")
            .reports(Kind::WrongUnit, (12, 23))
            .says("ZIPNET_ROUND_PERIOD", "3"),
        Edit("ZIPNET_MIN_PARTICIPANTS = \"2\"", "ZIPNET_STATE_DIR = \"/tmp\"")
            .reports(Kind::UnknownVariable, (12, 20))
            .says("set for each node by the engine", "/tmp"),
        Edit("ZIPNET_MIN_PARTICIPANTS = \"2\"", "ZIPNET_MIN_PARTICIPANTS = 2")
            .reports(Kind::WrongType, (12, 27))
            .says("as a string, as in a shell", "the number 2"),
        Edit("say = \"Stop the server with SIGTERM. It leaves within five seconds and says goodbye.\"\n", "")
            .reports(Kind::Missing, (34, 1))
            .says("`say`", "nothing"),
        Edit(
            "say = \"Stop the server with SIGTERM. It leaves within five seconds and says goodbye.\"",
            "say = \" \"",
        )
        .reports(Kind::Missing, (36, 7))
        .says("`say`", "an empty text"),
        Edit("prose = \"Servers are replaced one by one.\"\n", "")
            .reports(Kind::Missing, (1, 1))
            .says("`prose`", "nothing"),
        Edit("with = \"swap\"", "with = \"sawp\"")
            .reports(Kind::UnknownId, (44, 8))
            .says("the id of a step", "`sawp`")
            .suggests("swap"),
        Edit("with = \"swap\"", "with = \"baseline\"")
            .reports(Kind::Unreachable, (44, 8))
            .says("`swap`, whose group is open here", "`baseline`")
            .suggests("swap"),
        Edit("during = [\"swap\"]", "during = [\"swop\"]")
            .reports(Kind::UnknownId, (26, 11))
            .says("the id of a step", "`swop`")
            .suggests("swap"),
        Edit("during = \"swap\" }", "during = \"swpa\" }")
            .reports(Kind::UnknownId, (56, 40))
            .says("the id of a step", "`swpa`")
            .suggests("swap"),
        Edit("id = \"start-again\"", "id = \"swap\"")
            .reports(Kind::DuplicateId, (42, 6))
            .says("a unique id", "`swap` again"),
        Edit("id = \"start-again\"", "id = \"Start again\"")
            .reports(Kind::UnknownId, (42, 6))
            .says("lower-case", "Start again"),
        Edit("rotations-and-upgrades#rolling-a-committee-server", "procedures/restart-a-sever")
            .reports(Kind::UnknownWord, (4, 11))
            .says("the name of a procedure page", "sever")
            .suggests("procedures/restart-a-server"),
        Edit("max = \"20s\"", "max = 20")
            .reports(Kind::WrongUnit, (63, 7))
            .says("a duration", "the number 20 without a unit"),
        Edit("metric = \"zipnet_round_stalled_seconds\"", "metric = \"zipnet_round_stalled_second\"")
            .reports(Kind::UnknownWord, (61, 10))
            .says("one of", "zipnet_round_stalled_second")
            .suggests("zipnet_round_stalled_seconds"),
        Edit("target = \"client:any\"", "target = \"client:leader\"")
            .reports(Kind::UnknownNode, (27, 23))
            .says("only servers lead", "`client:leader`"),
        Edit(
            "{ exit-code = { equals = 0 } }, ",
            "{ exit-code = { equals = 0 }, leaders = { exactly = 1 } }, ",
        )
        .reports(Kind::UnknownKey, (39, 40))
        .says("one verb per table", "`leaders`"),
        Edit("p99 = \"150ms\"", "p99 = \"10ms\"")
            .reports(Kind::OutOfRange, (15, 11))
            .says("`median` not above `p99`", "impossible"),
        Edit("title = ", "title == ").reports(Kind::Syntax, (2, 8)).says("TOML", ""),
    ];
    let mut wrong = String::new();
    for Case { edit: Edit(old, new), kind, at, expected, found, suggestion } in table {
        assert!(GOOD.contains(old), "the sample has no `{old}`");
        let text = GOOD.replacen(old, new, 1);
        let diagnostics = read("x.toml", &text).expect_err(new);
        let hit = diagnostics.iter().any(|d| {
            d.kind == kind
                && (d.line, d.column) == at
                && d.expected.contains(expected)
                && d.found.contains(found)
                && d.suggestion.as_deref() == suggestion
        });
        if !hit {
            wrong += &format!("`{new}` wants {kind:?} at {at:?} with {suggestion:?}:\n{}\n", all(&text));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn one_slip_is_one_error() {
    for (old, new) in [
        ("do.stop", "do.stpo"),
        ("within = \"5s\"", "within = \"5\""),
        ("\"server:each\", signal", "\"server-9\", signal"),
        ("for_each = \"server\"", "for_each = \"servers\""),
        ("with = \"swap\"", "with = \"sawp\""),
        ("servers = 3", "servers = 0"),
    ] {
        let text = GOOD.replacen(old, new, 1);
        assert_eq!(read("x.toml", &text).expect_err(new).len(), 1, "{}", all(&text));
    }
}

#[test]
fn several_errors_come_in_one_go_and_in_the_order_of_the_file() {
    let text = GOOD.replace("tags =", "tag =").replace("do.stop", "do.stpo").replace("\"p99\"", "\"p98\"");
    let lines: Vec<u32> = read("x.toml", &text).expect_err("bad").iter().map(|d| d.line).collect();
    assert_eq!(lines, [3, 38, 62]);
}

#[test]
fn a_literal_secret_is_refused_and_not_repeated() {
    let text = GOOD.replacen("ZIPNET_MIN_PARTICIPANTS = \"2\"", "ZIPNET_COMMITTEE_SECRET = \"hunter2\"", 1);
    let diagnostics = read("x.toml", &text).expect_err("a secret");
    assert_eq!(diagnostics[0].kind, Kind::SecretLiteral);
    assert_eq!((diagnostics[0].line, diagnostics[0].column), (12, 27));
    assert!(!all(&text).contains("hunter2"));
    assert_eq!(all(&text.replacen("hunter2", "secret:old", 1)), "ok");
}

#[test]
fn another_error_in_the_line_of_a_secret_does_not_repeat_it() {
    for start in [
        "do.start = { node = \"server-9\", env = { ZIPNET_SECRET = \"hunter2\" } }",
        "do.start = { node = \"server-9\", env = { ZIPNET_SECERT = \"x\", ZIPNET_SECRETS = \"hunter2\" } }",
        "do.start = { nod = \"server-1\", env = { ZIPNET_SECRET = 'hunter2' } }",
        "do.start = { node = \"server-1\" env = { ZIPNET_SECRET = 'hunter2' } }",
        "do.start = { node = \"server-1\", env = { ZIPNET_SECRET = [\"a\", \"hunter2\"] } }",
    ] {
        let text = GOOD.replacen("do.start = { node = \"server:each\", identity = \"same\" }", start, 1);
        assert_ne!(all(&text), "ok");
        assert!(!all(&text).contains("hunter2"), "{}", all(&text));
    }
}

#[test]
fn an_error_reads_like_this() {
    let text = GOOD.replacen("\"TERM\"", "\"TREM\"", 1);
    let want = "\
error: expected one of: TERM, KILL, found `TREM`
  --> x.toml:38:44
   |
38 | do.stop = { node = \"server:each\", signal = \"TREM\", within = \"5s\" }
   |                                            ^^^^^^ did you mean `TERM`?
";
    assert_eq!(all(&text), want);
    let diagnostics = read("x.toml", &text).expect_err("bad");
    let json = serde_json::to_value(&diagnostics[0]).expect("it is data");
    assert_eq!(json["kind"], "unknown-word");
    assert_eq!(json["line"], 38);
    assert_eq!(json["suggestion"], "TERM");
}
