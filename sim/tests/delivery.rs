//! `zipnet-sim delivery`, and the coded layout on the command line.

use crate::folder::{Folder, HEALTHY};
use crate::support::{has, has_all, json_lines};

const SMALL: &str = "delivery --clients 4 --messages 4 --loads 5 --jobs 2";

#[test]
fn delivery_draws_both_layouts() {
    let folder = Folder::empty("delivery-plot");
    let said = folder.exits(&format!("{SMALL} --out plot.svg --scenarios points"), 0).out;
    has_all(&said, &["slots with churn", "coded with churn", "100.00", "100% |"]);
    assert!(said.lines().all(|line| line.len() <= 80), "{said}");
    assert_eq!(folder.read("plot.svg").matches("% load</title>").count(), 4);
    folder.exits("check points/coded-churn-5.toml", 0);
}

#[test]
fn delivery_refuses_what_it_cannot_measure() {
    let folder = Folder::empty("delivery-refused");
    has(&folder.exits("delivery --clients 4 --loads 80", 78).err, "at most 5%");
    has(&folder.exits("delivery --messages 1000000 --loads 1", 78).err, "need more than");
}

#[test]
fn the_layout_flag_reaches_the_run_and_its_trace() {
    // The small slots give rows of one byte, so two of these messages need a repeat.
    let workload = "[[workload]]\nid = \"long\"\nsay = \"Both write.\"\ndo.publish = { permille = 1000, payload_bytes = 250 }";
    let wait = "[[step]]\nid = \"wait\"\nsay = \"Time passes.\"\ndo.wait = { for = \"10s\" }";
    let folder = Folder::empty("layout-flag");
    folder.write("own/a.toml", format!("{HEALTHY}\n{wait}\n{workload}\n"));
    folder.exits("check own/a.toml", 65);
    let said = folder.exits("run own/a.toml --layout coded --seed 0 --format json --traces t --trace-all", 0);
    let lines = json_lines(&said.out);
    let run = lines.iter().find(|line| line["chain"].is_string()).unwrap();
    assert_eq!(run["scenario"], "coded:own/a.toml");
    assert!(run["verdicts"]["first"]["full"].is_u64(), "{run}");
    assert!(run["verdicts"]["repeats"]["delivered"].is_u64(), "{run}");
    folder.exits("replay t/coded-own-a-seed-0.trace", 0);
}
