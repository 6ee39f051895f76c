//! A sweep says each thing once, and keeps on the screen what needs action.

use serde_json::json;

use crate::folder::Folder;
use crate::support::{Said, assert_says, json_lines};

const FORGOTTEN_SERVER: &str = r#"do = [
  { stop = { node = "server:all" } },
  { set-env = { node = ["server-1", "server-2"], env = { ZIPNET_COMMITTEE_SECRET = "secret:new" } } },
  { start = { node = "server:all" } },
]
until.rounds-finalized = { count = 2, within = "1m" }"#;

#[test]
fn a_cluster_is_explained_and_annotated_once() {
    let here = Folder::new("said-once", &[FORGOTTEN_SERVER]);
    here.write("b.toml", here.read("a.toml"));
    let run = "run a.toml b.toml --seeds 3 --check-determinism 0 --traces traces --results all";
    for command in [run, "merge all"] {
        let said = Said::of(here.command(command).env("GITHUB_ACTIONS", "true")).exits(1);
        let words = Vec::from_iter(said.out.split_whitespace()).join(" ");
        assert_eq!(words.matches("does not know the committee secret").count(), 2, "{}", said.out);
        assert_eq!(said.all().matches("::error ").count(), 1, "{}", said.all());
        assert_eq!(words.matches("--- violated").count(), 2, "{}", said.out);
        assert_says(&said.out, "in the same cluster as a seed 0 zipnet-sim run b.toml --seed 0");
        assert_says(&said.out, "failed seeds: 0, 1, 2");
    }
    here.exits("merge all", 1).fits();

    let shown = here.exits("show traces/a-seed-0.trace", 0);
    shown.fits();
    assert!(!shown.out.contains("gossip-alive"), "{}", shown.out);
}

#[test]
fn pauses_and_mild_faults_are_summed_up() {
    let here = Folder::new("pauses", &[]);
    here.write("b.toml", here.read("a.toml"));
    here.exits("run a.toml b.toml --seeds 2 --check-determinism 0 --results all", 0);

    let mut lines = json_lines(&here.read("all"));
    for run in lines.iter_mut().filter(|line| line["kind"] == "run") {
        let (pause, faults) = match (run["scenario"].as_str().unwrap(), run["seed"].as_u64().unwrap()) {
            ("a.toml", 0) => (4.0, json!({ "lossy-link": 2 })),
            ("b.toml", 1) => (12.5, json!({ "lossy-link": 1, "new-leader": 1 })),
            _ => (3.0, json!({})),
        };
        run["steps"][0]["pause_s"] = json!(pause);
        run["mild_faults"] = faults;
    }
    here.write("all", lines.iter().map(|line| format!("{line}\n")).collect::<String>());

    let said = here.exits("merge all --report report.html", 0);
    said.fits();
    let report = here.read("report.html");
    for text in [&said.out, &report] {
        assert_says(text, "pause between rounds: 12.5 s, after step healthy (b, seed 1)");
        assert_says(text, "faults in 2 of 4 runs: 3 lossy-link, 1 new-leader");
    }
    assert_says(&report, r#"Rounds are finalized.</td><td class="number">4.0 s</td>"#);
    assert_says(&here.exits("merge all --verbose", 0).out, "4.0 s, after step healthy (seed 0)");
}
