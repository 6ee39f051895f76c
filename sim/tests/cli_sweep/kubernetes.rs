//! The commands of `sim/kubernetes.yaml`, run as its pods would, with a folder for the volume.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::folder::Folder;
use crate::support::{SIM, Said, has, has_all, json_runs, root};

const SHARD: usize = 0;
const MERGE: usize = 1;

fn manifest() -> String {
    fs::read_to_string(root().join("sim/kubernetes.yaml")).unwrap()
}

/// The container of a job, with two shards and these arguments in the config map.
fn pod(job: usize, folder: &Folder, arguments: &str) -> Command {
    let manifest = manifest();
    let script = manifest.split("- |\n").nth(job + 1).unwrap().split("\n---").next().unwrap();
    let path = format!("{}:/usr/bin:/bin", Path::new(SIM).parent().unwrap().display());
    let mut pod = Command::new("sh");
    pod.args(["-c", script]).current_dir(&folder.0).env_clear().env("PATH", path).env("RESULTS", &folder.0);
    pod.envs([("ARGUMENTS", arguments), ("SHARDS", "2"), ("WAIT_SECONDS", "600")]);
    pod
}

fn run_shard(index: u8, folder: &Folder, arguments: &str) {
    Said::of(pod(SHARD, folder, arguments).env("JOB_COMPLETION_INDEX", index.to_string())).exits(0);
}

#[test]
fn the_merge_waits_for_all_shards_and_has_every_seed_once() {
    has_all(&manifest(), &["completionMode: Indexed", "completions: 4\n", "SHARDS: \"4\""]);
    let (folder, arguments) = (Folder::new("kubernetes", &[]), "a.toml --seeds 3");
    run_shard(1, &folder, arguments);
    Said::of(pod(MERGE, &folder, arguments).env("WAIT_SECONDS", "0")).exits(3);

    let merge = pod(MERGE, &folder, arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    run_shard(0, &folder, arguments);
    has_all(
        &Said::from(merge.wait_with_output().unwrap()).exits(0).all(),
        &["2 of 2 shards", "3 passed, 0 failed"],
    );
    has(&folder.read("report.html"), "Every expectation held");
    let runs = ["shard-1.jsonl", "shard-2.jsonl"].map(|name| json_runs(&folder.read(name)));
    assert!(runs.iter().all(|runs| !runs.is_empty()));
}

#[test]
fn a_failed_run_fails_the_merge_and_is_not_retried() {
    let (folder, arguments) =
        (Folder::new("kubernetes-failure", &[]), "a.toml --seeds 2 --defect chain-records");
    run_shard(0, &folder, arguments);
    run_shard(1, &folder, arguments);
    Said::of(&mut pod(MERGE, &folder, arguments)).exits(1);
    has(&folder.read("junit.xml"), "-seed-0.trace]]");
}

#[test]
fn the_merge_does_not_wait_on_a_volume_that_it_cannot_write() {
    let folder = Folder::new("kubernetes-volume", &[]);
    let said = Said::of(pod(MERGE, &folder, "a.toml").env("RESULTS", "/proc")).exits(78);
    has(&said.err, "the volume must be writable");
}

#[test]
fn the_merge_reads_only_the_folder_of_its_own_sweep() {
    let (folder, arguments) = (Folder::new("kubernetes-earlier", &[]), "a.toml --seeds 2");
    run_shard(0, &folder, arguments);
    run_shard(1, &folder, arguments);
    let mut merge = pod(MERGE, &folder, arguments);
    let said = Said::of(merge.envs([("SWEEP", "later"), ("WAIT_SECONDS", "0")])).exits(3);
    has(&said.err, "no shard has finished");
}
