//! Tests the guest binary's setup and error messages. Scenarios on real processes cover the rest.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::UNIX_EPOCH;

use zipnet_tdx::collateral::Collateral;
use zipnet_tdx::date::Date;
use zipnet_tdx::measurement::{Measurement, ReportData};
use zipnet_tdx::verifier::Verifier;
use zipnet_tdx_mock::placement::{Placement, Quotes};

fn run(placement: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zipnet-sim-guest"));
    command.arg(placement).args(arguments).env_clear().output().unwrap()
}

#[test]
fn it_is_the_node_that_ships_in_another_place() {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("placement.json");
    let placement = Placement {
        vendor: vec![7; 32],
        since: Date(1_700_000_000),
        machine: "server-1".to_owned(),
        sgx: [0; 16],
        image: Measurement([1; 48]),
        debug: false,
        quotes: Quotes::Made,
        loot: path.with_extension("quote"),
    };
    fs::write(&path, serde_json::to_string(&placement).unwrap()).unwrap();
    let told = run(&path, &["server", "build-info", "--format", "json"]);
    assert!(told.status.success(), "{told:?}");
    let info: serde_json::Value = serde_json::from_slice(&told.stdout).unwrap();
    assert!(info["wire_version"].is_u64(), "{info}");

    fs::write(&path, "{").unwrap();
    let told = run(&path, &["server"]);
    let said = String::from_utf8(told.stderr).unwrap();
    assert!(!told.status.success() && said.contains("failed to read") && said.contains("EOF"), "{said}");
    let told = run(&path, &["king"]);
    assert!(String::from_utf8(told.stderr).unwrap().contains("expected server, aggregator or client"));
}

#[test]
fn a_script_can_place_guests_that_trust_each_other() {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("placed");
    fs::create_dir_all(&folder).unwrap();
    let command = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_zipnet-sim-guest"));
        command.current_dir(&folder).env_clear();
        command
    };
    let place = |machine: &str, mr_td: &str| {
        let flags = ["--mr-td", mr_td, "--machine", machine, "--vendor", "test"];
        command().args(["place", &format!("{machine}.json")]).args(flags).output().unwrap()
    };
    let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap();
    let [one, two] = ["one", "two"].map(|machine| {
        let told = place(machine, &"AB".repeat(48));
        assert!(told.status.success(), "{told:?}");
        serde_json::from_str::<Placement>(&read(&format!("{machine}.json"))).unwrap()
    });
    assert_eq!(one.quote_file(), None);
    let told = command().args(["collateral", "one.json", "collateral.json"]).output().unwrap();
    assert!(told.status.success(), "{told:?}");

    let collateral = [Collateral::from_json(&read("collateral.json")).unwrap()];
    let quote = two.machine().quote(&two.guest(), &ReportData([0; 64]));
    let now = Date(UNIX_EPOCH.elapsed().unwrap().as_secs());
    let genuine = Verifier::new(one.vendor().root()).examine(&quote, &collateral, now).unwrap();
    assert_eq!(genuine.mr_td(), Measurement([0xab; 48]));
    assert_ne!(genuine.platform(), one.machine().platform());

    let said = String::from_utf8(place("three", "ab").stderr).unwrap();
    assert!(said.contains("expected 96 hexadecimal digits"), "{said}");

    // The init process of an image passes variables only. The error shows that the server has read its settings.
    let env =
        [("SIM_GUEST_PLACEMENT", "one.json"), ("SIM_GUEST_ROLE", "server"), ("ZIPNET_ROUND_PERIOD", "soon")];
    let told = command().envs(env).output().unwrap();
    assert_eq!(told.status.code(), Some(78), "{told:?}");
}
