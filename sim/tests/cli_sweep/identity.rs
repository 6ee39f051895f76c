//! A scenario keeps its traces, whatever its path and its text are.

use std::fs;

use super::{finish, spawn};
use crate::folder::{Folder, HEALTHY};
use crate::support::{Said, has};

#[test]
fn every_failure_keeps_its_trace_and_its_command() {
    let folder = Folder::empty("identity-traces");
    let files = ["net-a/loss.toml", "net/a-loss.toml", "-x.toml"];
    files.iter().for_each(|file| folder.write(file, format!("{HEALTHY}check.leaders = {{ exactly = 0 }}\n")));
    let said = folder.exits(&format!("run --seed 0 --traces=-t --out=-o -- {}", files.join(" ")), 1).out;
    assert_eq!(fs::read_dir(folder.0.join("-t")).unwrap().count(), files.len());
    let commands: Vec<_> = said.lines().filter_map(|line| line.trim().strip_prefix("zipnet-sim ")).collect();
    assert_eq!(commands.len(), 2 * files.len(), "{said}");
    for command in commands {
        folder.exits(command, i32::from(command.starts_with("run ")));
    }
}

#[test]
fn sweeps_that_share_a_folder_keep_each_others_traces() {
    let folder = Folder::empty("identity-shared");
    let text = |side: &str| format!("# {side}\n{HEALTHY}check.leaders = {{ exactly = 0 }}\n");
    let inside = |side: &str| Folder::at(folder.0.join(side));
    let run = "run a.toml --seed 0 --jobs 1 --traces ../t";
    let trace =
        |said: Said| said.out.split_once("zipnet-sim show ../").unwrap().1.lines().next().unwrap().to_owned();
    let scenario = |trace: &str| folder.exits(&format!("show {trace} --scenario"), 0).out;

    // Both sweeps run at once, and name their files alike.
    let sweeps = ["east", "west"].map(|side| {
        folder.write(&format!("{side}/a.toml"), text(side));
        spawn(&inside(side), run)
    });
    let [east, west] = sweeps.map(|sweep| trace(finish(sweep)));
    let planted = inside("east").exits(&format!("{run} --defect chain-records"), 1);
    has(&planted.err, "note: ../t/a-seed-0.trace is from another scenario file");
    assert_eq!(trace(planted), "t/a-seed-0-3.trace");

    // An edited file replaces its own trace.
    folder.write("east/a.toml", text("edited"));
    assert_eq!(trace(inside("east").exits(run, 1)), east);
    assert_eq!([scenario(&east), scenario(&west)], [text("edited"), text("west")]);
    assert_eq!(fs::read_dir(folder.0.join("t")).unwrap().count(), 3);
}

#[test]
fn line_breaks_in_a_title_a_sentence_or_a_path_start_no_line() {
    let folder = Folder::empty("identity-lines");
    let text =
        HEALTHY.replace("A small instance", "A\\r\\nBROKEN\\t\\u001b").replace("are finalized.", "\\nBROKEN");
    folder.write("s/a\nBROKEN.toml", text + "check.leaders = { exactly = 0 }\n");
    assert_eq!(folder.exits("list s", 0).out, "s/a\u{fffd}BROKEN.toml  A BROKEN \u{fffd}\n");
    folder.write("invalid/a\nBROKEN.toml", "");
    let trace = "t/s-a\nBROKEN-seed-0.trace";
    for (command, code) in [
        ("check s", 0),
        ("check invalid", 65),
        ("check missing\nBROKEN", 78),
        ("run s --seed 0 --traces t", 1),
        ("query t", 0),
        (&format!("show {trace}"), 0),
        (&format!("show {trace}.missing"), 78),
    ] {
        let said = folder.exits(command, code).all();
        has(&said, "BROKEN");
        assert!(!said.lines().any(|line| line.trim_start().starts_with("BROKEN")), "{said}");
    }
}

#[test]
fn the_text_of_a_scenario_is_no_workflow_command() {
    let folder = Folder::empty("identity-text");
    let text = HEALTHY.replace("say = \"Rounds are finalized.\"", "say = \"A\\n::notice::b ##[error]c\"");
    folder.write("a.toml", text + "check.leaders = { exactly = 0 }\n");
    for format in ["human", "json"] {
        let mut run = folder.command(&format!("run a.toml --seed 0 --format {format}"));
        let said = Said::of(run.env("GITHUB_ACTIONS", "true")).exits(1).all();
        let mut lines = said.lines().filter(|line| !line.starts_with("::error file="));
        assert_eq!(lines.find(|line| line.trim_start().starts_with("::") || line.contains("##[")), None);
    }
}

#[test]
fn no_output_replaces_an_input_or_another_output() {
    let folder = Folder::new("identity-outputs", &[]);
    folder.exits("run a.toml --seed 0 --results r.jsonl", 0);
    folder.write("b.jsonl", "");
    let before = ["a.toml", "r.jsonl"].map(|file| folder.read(file));
    for command in [
        "run coded:a.toml --results ./a.toml",
        "run a.toml --baseline b.jsonl --results b.jsonl",
        "run a.toml --previous r.jsonl --report r.jsonl",
        "run a.toml --results new/x --junit new/../new/x",
        "merge r.jsonl --results r.jsonl",
        "merge r.jsonl --statement a.toml",
    ] {
        has(&folder.exits(command, 78).err, "would be overwritten");
    }
    assert_eq!(["a.toml", "r.jsonl"].map(|file| folder.read(file)), before);
}
