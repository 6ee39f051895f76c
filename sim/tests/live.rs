//! Runs on real processes, with scripts in the place of the nodes.
#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use zipnet_reports_format::{Failure, RunResult, Verdict};

use crate::folder::Folder;
use crate::support::{Said, has, has_all, simulator};

/// A folder with binaries, and with a scenario.
struct Stage {
    folder: PathBuf,
}

/// What a script does before it reports `booting`, by role. So a step that waits for that line comes after it.
#[derive(Clone, Copy, Default)]
struct Cast<'a> {
    server: &'a str,
    client: &'a str,
    reader: &'a str,
}

const STARTS: &str = r#"
[[step]]
id = "start"
say = "Everybody boots."
until.log-event = { node = ["server:all", "aggregator-1", "client-1"], event = "booting", since = "run", within = "2m" }
check.log-order = { node = "server:all", events = ["spawning", "up", "booting"] }
"#;

impl Stage {
    fn new(name: &str, cast: Cast<'_>, steps: &str) -> Self {
        let folder = Folder::empty(&format!("live-{name}")).0;
        fs::create_dir_all(folder.join("bin")).unwrap();
        let stage = Self { folder };
        stage.script("server", cast.server);
        stage.script("aggregator", "");
        stage.script("client", cast.client);
        stage.reader(cast.reader);
        let scenario = format!(
            "schema = 1\ntitle = \"A stage\"\nprose = \"Scripts in the place of nodes.\"\n\
             [topology]\nservers = 3\naggregators = 1\nclients = 1\n{steps}\n\
             [strict]\nends_stalled = \"Scripts deliver no message.\"\n\
             leaves = [{{ kind = 'not-restarted', optional = true }}, {{ kind = 'differing-binaries', optional = true }}]\n"
        );
        fs::write(stage.folder.join("scenario.toml"), scenario).unwrap();
        stage
    }

    fn reader(&self, act: &str) {
        let pids = self.folder.join("readers");
        self.binary("zipnet", &format!("echo $$ >> '{}'\n{act}\nexec sleep 600\n", pids.display()));
    }

    /// Writes a script whose `build-info` reports 64 slots.
    fn binary(&self, name: &str, script: &str) {
        let script = format!(
            "#!/bin/sh\nif [ \"$1\" = build-info ]; then\n  echo '{{\"wire_version\":1,\"machine_version\":1,\
             \"params\":{{\"num_slots\":64,\"slot_bytes\":256,\"tag_len\":16}}}}'\n  exit 0\nfi\n{script}"
        );
        self.install(name, &script);
    }

    /// Copies the scripts into a folder below `bin`, with these replacements.
    fn copy_binaries(&self, folder: &str, replacements: &[(&str, &str)]) {
        fs::create_dir_all(self.folder.join("bin").join(folder)).unwrap();
        for name in ["zipnet", "zipnet-server", "zipnet-aggregator", "zipnet-client"] {
            let script = fs::read_to_string(self.folder.join("bin").join(name)).unwrap();
            let script = replacements.iter().fold(script, |script, (from, to)| script.replace(from, to));
            self.install(&format!("{folder}/{name}"), &script);
        }
    }

    fn install(&self, name: &str, script: &str) {
        let path = self.folder.join("bin").join(name);
        // A child process writes it: a file that this process had open while another test forked could not be executed.
        let write = r#"printf %s "$1" >"$0"; chmod 755 "$0""#;
        Said::of(Command::new("sh").args(["-ec", write]).arg(path).arg(script)).exits(0);
    }

    /// The same scripts as another build, with another machine version.
    fn other_build(&self) {
        let replacements =
            [("\"machine_version\":1", "\"machine_version\":2"), ("booting\"", "booting anew\"")];
        self.copy_binaries("builds/next-machine", &replacements);
    }

    fn script(&self, role: &str, act: &str) {
        let pids = self.folder.join("pids");
        let text = format!(
            r#"echo $$ >> '{}'
say() {{ printf '{{"event":"%s","message":"%s"}}\n' "$1" "$2" >&2; }}
say spawning "spawning zipnet {role}"
printf '{{"seq":1,"event":"up","network":"n","instance":"i","peer":"{peer}","address":"127.0.0.1:1","role":"{role}","message":"zipnet up"}}\n' >&2
{act}
say booting "{role} booting"
exec sleep 600
"#,
            pids.display(),
            peer = "0".repeat(64)
        );
        self.binary(&format!("zipnet-{role}"), &text);
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = simulator();
        command.arg("run").arg(self.folder.join("scenario.toml")).arg("--live").args(arguments);
        command.arg("--bin-dir").arg(self.folder.join("bin")).env("TMPDIR", &self.folder);
        command
    }

    fn run(&self, arguments: &[&str]) -> Said {
        let said = Said::of(&mut self.command(arguments));
        self.is_empty();
        said
    }

    /// Makes a run that passes, and keeps its artefacts for [`Self::artefact`]. Returns what it printed.
    #[track_caller]
    fn passes(&self) -> String {
        self.run(&["--out", self.folder.join("out").to_str().unwrap()]).exits(0).out
    }

    fn artefact(&self, name: &str) -> String {
        let scenario = Path::new(self.folder.file_name().unwrap()).join("scenario");
        fs::read_to_string(self.folder.join("out").join(scenario).join("0").join(name)).unwrap()
    }

    /// The result line of a run that ends with this exit code.
    #[track_caller]
    fn result(&self, code: i32) -> RunResult {
        let said = self.run(&["--format", "json"]).exits(code);
        let line = said.out.split_inclusive('\n').next().unwrap_or_default();
        RunResult::from_line(line).unwrap_or_else(|_| panic!("{}", said.all()))
    }

    /// The failure of a run that ends with this verdict and exit code.
    #[track_caller]
    fn failure(&self, verdict: Verdict, code: i32) -> Failure {
        let result = self.result(code);
        assert_eq!(result.verdict, verdict, "{:?}", result.failure);
        result.failure.unwrap()
    }

    fn pids(&self) -> Vec<u32> {
        self.pids_in("pids")
    }

    fn pids_in(&self, file: &str) -> Vec<u32> {
        let text = fs::read_to_string(self.folder.join(file)).unwrap_or_default();
        text.lines().map(|pid| pid.parse().unwrap()).collect()
    }

    /// Asserts that no process was left behind.
    fn is_empty(&self) {
        let all = || self.pids().into_iter().chain(self.pids_in("readers"));
        assert!(soon(|| !all().any(lives)), "a process was left behind");
    }

    /// Starts a run and waits until its nodes are up.
    fn start(&self) -> Child {
        let run = self.command(&[]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        assert!(soon(|| self.pids().len() == 5), "the nodes were not started");
        run
    }
}

/// Whether a process is running. A zombie is not.
fn lives(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with('Z'))
}

fn soon(happens: impl Fn() -> bool) -> bool {
    (0..2_400).any(|_| {
        #[expect(clippy::disallowed_methods, reason = "waits for real processes")]
        std::thread::sleep(Duration::from_millis(50));
        happens()
    })
}

#[test]
fn missing_binaries_are_78_with_the_command_that_builds_them() {
    let stage = Stage::new("missing", Cast::default(), STARTS);
    fs::remove_file(stage.folder.join("bin/zipnet-client")).unwrap();
    let said = stage.run(&[]).exits(78);
    has_all(&said.err, &["cargo build --bins", "zipnet-client"]);
    assert!(said.out.is_empty() && stage.pids().is_empty());
}

#[test]
fn a_procedure_that_is_seen_to_go_well_holds_and_says_what_was_left_out() {
    let fault = "[[fault]]\nid = \"jump\"\nsay = \"Clocks jump.\"\n\
                 do.clock = { target = \"server:any\", mean_gap = \"1s\", jump = \"1s\" }\n";
    let stage = Stage::new("held", Cast::default(), &format!("{fault}{STARTS}"));
    let text = stage.passes();
    assert!(text.contains("\n   PASS ["), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    assert!(text.contains("the fault jump (clock)"), "{text}");
    assert_eq!(text.lines().last(), Some("1 passed, 0 failed"));
    let result = RunResult::from_line(&stage.artefact("result.json")).unwrap();
    assert!(result.live && result.verdict == Verdict::Held && result.counts.starts == 5);
    has(&stage.artefact("nodes/server-1.log"), "server booting");
    assert_eq!(stage.pids().len(), 5);
}

#[test]
fn faults_of_the_network_fire() {
    let lasting = "target = \"server:any\", mean_gap = \"100ms\", lasts = \"50ms\"";
    let faults = [
        format!("partition = {{ {lasting} }}"),
        format!("slow = {{ {lasting}, latency = {{ median = \"10ms\", p99 = \"20ms\" }} }}"),
        format!("lossy = {{ {lasting}, loss = {{ permille = 500 }} }}"),
    ];
    let faults = faults.iter().enumerate().map(|(number, act)| {
        format!("[[fault]]\nid = \"fault-{number}\"\nsay = \"The network is bad.\"\ndo.{act}\n")
    });
    let steps = "[[step]]\nid = \"cut\"\nsay = \"It is alone.\"\ndo.partition = { node = \"server-1\" }\n\
                 [[step]]\nid = \"heal\"\nsay = \"It is not.\"\ndo.heal = {}\n\
                 [[step]]\nid = \"wait\"\nsay = \"Time passes.\"\n";
    // A stalled process could miss all of one long wait. Each short one fires the faults that are due.
    let waits = ["{ wait = { for = \"100ms\" } }"; 20].join(", ");
    let scenario = format!("{}{steps}do = [{waits}]\n", faults.collect::<String>());
    let result = Stage::new("network", Cast::default(), &scenario).result(0);
    assert!(
        result.faults.len() == 3 && result.faults.values().all(|fired| *fired > 0),
        "{:?}",
        result.faults
    );
    assert!(result.not_controlled.is_empty(), "{:?}", result.not_controlled);
}

#[test]
fn a_step_that_only_a_simulation_can_make_is_inconclusive() {
    for (name, verb, what) in [
        (
            "lie",
            "lie = { node = \"aggregator-1\", deviation = \"honest\" }",
            "a Byzantine node is not controlled",
        ),
        (
            "drift",
            "upgrade = { node = \"server-1\", apply = \"drifted\" }",
            "a build that changes the state differently from what it declares is not controlled",
        ),
    ] {
        let step = format!("[[step]]\nid = \"switch\"\nsay = \"It is needed.\"\ndo.{verb}\n");
        let stage = Stage::new(name, Cast::default(), &step);
        let failure = stage.failure(Verdict::Inconclusive, 3);
        assert!(failure.property == "switch" && failure.detail.contains(what), "{failure:?}");
    }
    let patch =
        "[[step]]\nid = \"patch\"\nsay = \"It is the same build.\"\ndo.upgrade = { node = \"server-1\" }\n";
    let result = Stage::new("same-build", Cast::default(), patch).result(0);
    assert_eq!(result.not_controlled, ["another release (the upgrade was only imitated)"]);
}

#[test]
fn guests_need_a_node_that_believes_in_them() {
    let stage = Stage::new("guests", Cast::default(), &format!("image = \"v1\"\n{STARTS}"));
    let failure = stage.failure(Verdict::Inconclusive, 3);
    assert!(failure.detail.contains("there is no zipnet-sim-guest in "), "{failure:?}");
}

#[test]
fn nodes_are_upgraded_to_another_build_where_there_is_one() {
    let steps = "[[step]]\nid = \"upgrade\"\nsay = \"It gets another binary.\"\ndo = [\n\
                 { upgrade = { node = \"client-1\", machine_version = 2 } },\n\
                 { restart = { node = \"client-1\", signal = \"KILL\" } },\n]\n\
                 until.log-event = { node = \"client-1\", event = \"booting\", since = \"step\", within = \"2m\" }\n";
    let stage = Stage::new("builds", Cast::default(), &format!("{STARTS}{steps}"));
    let failure = stage.failure(Verdict::Inconclusive, 3);
    let missing = "another build of the binaries (wire version 1, machine version 2) is not controlled";
    assert_eq!(failure.property, "upgrade", "{failure:?}");
    assert!(failure.detail.contains(missing), "{failure:?}");
    stage.other_build();
    stage.passes();
    has(&stage.artefact("nodes/client-1.log"), "client booting anew");
    assert!(!stage.artefact("nodes/server-1.log").contains("anew"));
}

const PATCH: &str = "[[step]]\nid = \"upgrade\"\nsay = \"It gets another binary.\"\ndo = [\n\
                 { upgrade = { node = \"client-1\" } },\n\
                 { restart = { node = \"client-1\", signal = \"KILL\" } },\n]\n\
                 until.log-event = { node = \"client-1\", event = \"booting\", since = \"step\", within = \"2m\" }\n";

#[test]
fn a_patch_upgrade_installs_the_binaries_of_the_upgrade_folder() {
    let stage = Stage::new("patch", Cast::default(), &format!("{STARTS}{PATCH}"));
    fs::create_dir(stage.folder.join("bin/upgrade")).unwrap();
    assert_eq!(stage.run(&[]).code, 78, "the folder lacks binaries");
    stage.copy_binaries("upgrade", &[("booting\"", "booting patched\"")]);
    stage.passes();
    let read = |name: &str| stage.artefact(&format!("nodes/{name}"));
    assert_eq!(read("client-1.log").matches("client booting").count(), 2);
    assert_eq!(read("client-1.log").matches("client booting patched").count(), 1);
    assert!(!read("server-1.log").contains("patched"));
    assert_eq!(
        [read("client-1.binaries"), read("server-1.binaries")].map(|text| text.lines().count()),
        [2, 1]
    );
}

#[test]
fn nodes_start_on_the_earlier_release_and_the_results_name_both() {
    let without_upgrade = Stage::new("from-none", Cast::default(), STARTS).run(&["--upgrade-from", "old"]);
    has(&without_upgrade.exits(2).all(), "needs a scenario with an upgrade");
    let unused =
        "[[step]]\nid = \"patch\"\nsay = \"It keeps running.\"\ndo.upgrade = { node = \"client-1\" }\n";
    let resized = PATCH.replacen("\"client-1\"", "\"client-1\", num_slots = 32", 1);
    for (name, steps) in [("from", PATCH), ("from-resized", &resized), ("from-unused", unused)] {
        let stage = Stage::new(name, Cast::default(), &format!("{STARTS}{steps}"));
        let [old, out] = ["bin/old", "out"].map(|name| stage.folder.join(name).display().to_string());
        has(&stage.run(&["--upgrade-from", &old]).exits(78).all(), "--upgrade-from needs the folder");
        stage.copy_binaries("old", &[]);
        has(&stage.run(&["--upgrade-from", &old]).exits(78).all(), "the same binaries");

        let named = r#"{"version":"0.1.2","commit":"9ac9bf6200","wire"#;
        stage.copy_binaries("old", &[("booting\"", "booting old\""), ("{\"wire", named)]);
        let report = format!("{out}.html");
        let is_upgraded = steps != unused;
        let code = if is_upgraded { 0 } else { 3 };
        let said = stage.run(&["--upgrade-from", &old, "--out", &out, "--report", &report]).exits(code);
        assert_eq!(fs::read_to_string(report).unwrap().contains("from 0.1.2 (9ac9bf62) to"), is_upgraded);
        has(
            &Vec::from_iter(said.out.split_whitespace()).join(" "),
            if is_upgraded { "upgrade from 0.1.2 (9ac9bf62) to" } else { "no node ran the new binaries" },
        );
        for (node, new_starts) in [("client", usize::from(is_upgraded)), ("server", 0)] {
            let log = stage.artefact(&format!("nodes/{node}-1.log"));
            assert_eq!(
                ["booting old\"}", " booting\"}"].map(|words| log.matches(words).count()),
                [1, new_starts],
                "{log}"
            );
        }
    }
}

#[test]
fn a_simulation_says_that_it_imitates_an_upgrade_and_takes_no_binaries() {
    let statement = Folder::empty("live-imitated").0.join("statement.json");
    let run = |more: &[&str]| {
        let arguments = ["run", "--builtin", "runbooks/10-patch-upgrade", "--seed", "0", "--statement"];
        Said::of(simulator().args(arguments).arg(&statement).args(more))
    };
    for flag in ["--bin-dir", "--upgrade-from"] {
        has(&run(&[flag, "no-such-folder"]).exits(2).all(), "need --live");
    }
    has(&run(&[]).exits(0).out, "Upgrades were only imitated");
    has(&fs::read_to_string(&statement).unwrap(), "the upgrade was only imitated");
}

#[test]
fn a_binary_without_the_previous_release_says_how_to_get_it() {
    for arguments in
        [&["--builtin", "--releases", "mixed"][..], &["upgrade:builtin:runbooks/10-patch-upgrade"]]
    {
        has(&Said::of(simulator().arg("run").args(arguments)).exits(78).all(), "`.ci/releases`");
    }
}

#[test]
fn the_round_parameters_are_passed_as_settings() {
    let client = r#"say settings "settings=$ZIPNET_LAYOUT/$ZIPNET_NUM_SLOTS/$ZIPNET_ROW_BYTES.""#;
    for (params, expected) in
        [("", "slots/64/"), ("num_slots = 32", "slots/32/"), ("layout = \"coded\"", "coded//32")]
    {
        let cast = Cast { client, ..Cast::default() };
        let stage = Stage::new("shape", cast, &format!("params = {{ {params} }}\n{STARTS}"));
        stage.passes();
        has(&stage.artefact("nodes/client-1.log"), &format!("settings={expected}."));
    }
}

#[test]
fn a_broadcast_with_a_message_that_nobody_was_given_is_a_violation() {
    let round = r#"{"log":"00","round":1,"slots":[{"slot":1,"text":"from nowhere"}],"collisions":0}"#;
    let cast = Cast { reader: &format!("echo '{round}'"), ..Cast::default() };
    let wait = "[[step]]\nid = \"wait\"\nsay = \"Time passes.\"\ndo.wait = { for = \"2m\" }\n";
    let stage = Stage::new("nowhere", cast, wait);
    let failure = stage.failure(Verdict::Violated, 1);
    assert_eq!(failure.property, "validity", "{failure:?}");
    assert!(failure.detail.contains("r1 contains a message that no client was given"), "{failure:?}");
    assert_eq!(stage.pids_in("readers").len(), 1);
}

#[test]
fn what_leaves_no_trace_is_inconclusive_and_the_run_goes_on() {
    let expect = "[[expect]]\nid = \"same\"\nsay = \"Nobody disagrees.\"\nalways.agreement = {}\n";
    let blind = "[[step]]\nid = \"keys\"\nsay = \"Nothing is found.\"\ncheck.opens-no-past-round = { node = \"server-1\" }\n";
    let stage = Stage::new("unseen", Cast::default(), &format!("{blind}{STARTS}{expect}"));
    let result = stage.result(3);
    let failure = result.failure.unwrap();
    assert_eq!(failure.property, "keys", "{failure:?}");
    assert!(failure.detail.contains("not judged: opens-no-past-round: "), "{failure:?}");
    assert!(failure.detail.contains("not judged: agreement: no record was reported"), "{failure:?}");
    assert_eq!(result.steps.len(), 2, "the step behind it was made");
}

#[test]
fn a_process_that_ends_by_itself_is_a_violation() {
    for (name, act, how) in [
        ("panic", "say warning 'all is lost'; exit 101", "code 101, which is a panic"),
        ("signal", "kill -SEGV $$", "the signal SIGSEGV"),
    ] {
        let wait = "[[step]]\nid = \"wait\"\nsay = \"Nothing happens.\"\ndo.wait = { for = \"2m\" }\n";
        let act = format!("say booting 'client booting'; {act}");
        let stage = Stage::new(name, Cast { client: &act, ..Cast::default() }, wait);
        let failure = stage.failure(Verdict::Violated, 1);
        assert_eq!(
            (failure.property.as_str(), failure.node.as_deref()),
            ("unexpected-exit", Some("client-1"))
        );
        assert!(failure.detail.contains(how) && failure.detail.contains("client booting"), "{failure:?}");
        let logs = failure.detail.rsplit_once("logs of all nodes: ").unwrap().1;
        assert!(Path::new(logs).starts_with(&stage.folder), "{logs}");
        assert!(Path::new(logs).join("client-1.log").is_file(), "the logs of a failure are kept");
        assert!(!Path::new(logs).with_file_name("state").exists(), "the state is not");
    }
}

#[test]
fn a_log_with_a_secret_in_it_is_a_violation() {
    let cast = Cast { server: "say warning \"the secret is $ZIPNET_SECRET\"", ..Cast::default() };
    let failure = Stage::new("discretion", cast, STARTS).failure(Verdict::Violated, 1);
    assert_eq!(failure.property, "discretion");
}

#[test]
fn a_server_that_does_not_stop_in_time_is_a_violation_and_is_killed() {
    let stop =
        "[[step]]\nid = \"stop\"\nsay = \"It leaves.\"\ndo.stop = { node = \"server-1\", within = \"1s\" }\n";
    // An ignored signal stays ignored across `exec`.
    let cast = Cast { server: "trap '' TERM", ..Cast::default() };
    let failure = Stage::new("stubborn", cast, &format!("{STARTS}{stop}")).failure(Verdict::Violated, 1);
    assert_eq!(failure.property, "stop", "{failure:?}");
    assert!(failure.detail.contains("server-1 did not stop within 1s"), "{failure:?}");
}

#[test]
fn a_condition_that_does_not_come_true_is_no_convergence() {
    let step = "[[step]]\nid = \"rounds\"\nsay = \"Rounds go on.\"\nuntil.rounds-finalized = { count = 1, within = \"1s\" }\n";
    let failure = Stage::new("stuck", Cast::default(), step).failure(Verdict::NotConverged, 6);
    has_all(&failure.detail, &["server-1 finalized 0 new rounds", "no-answer on server-1"]);
}

#[test]
fn nobody_outlives_a_run_however_it_ends() {
    let wait = "[[step]]\nid = \"wait\"\nsay = \"Nothing happens.\"\ndo.wait = { for = \"5m\" }\n";
    for (signal, code) in [("TERM", Some(3)), ("INT", Some(3)), ("KILL", None)] {
        let stage = Stage::new(&format!("end-{signal}"), Cast::default(), wait);
        let run = stage.start();
        Said::of(Command::new("kill").args([&format!("-{signal}"), &run.id().to_string()])).exits(0);
        let output = run.wait_with_output().unwrap();
        assert_eq!(output.status.code(), code, "{}", String::from_utf8_lossy(&output.stderr));
        stage.is_empty();
    }
}

#[test]
fn canaries_need_a_simulation() {
    let canary = "[canary]\ndefect = \"fold-once\"\nproperty = \"validity\"\n";
    let stage = Stage::new("canary", Cast::default(), &format!("{STARTS}{canary}"));
    has(&stage.failure(Verdict::Inconclusive, 3).detail, "the defect fold-once is not controlled");
}
