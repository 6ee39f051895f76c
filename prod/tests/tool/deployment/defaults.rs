//! The rounds that a new deployment gets, and those that a stored one keeps.

use serde_json::json;

use super::{ADDRESSES, Folder, fixture};

const NARROW_DELAY: &str = "which is weaker than the default";

#[test]
fn a_new_deployment_is_coded_and_gives_every_node_its_timing() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 12"));

    let descriptor = folder.json("descriptor.json");
    let parameters = json!({ "layout": "coded", "row_bytes": 16, "max_message_bytes": 1024 });
    assert_eq!(descriptor["parameters"], parameters);
    assert_eq!(descriptor["client_settings"]["send_delay"], "1");
    assert_eq!(folder.settings("server-3")["ROUND_PERIOD"], "7.5s");
    assert_eq!(folder.settings("client-12")["SEND_DELAY"], "1");
}

#[test]
fn flags_choose_the_layout_and_its_sizes() {
    for (flags, size, value) in [
        ("--layout slots", "num_slots", 64),
        ("--num-slots 8", "num_slots", 8),
        ("--slot-bytes 512", "slot_bytes", 512),
        ("--tag-len 8", "tag_len", 8),
        ("--metered 60 --slot-bytes 512", "slot_bytes", 512),
        ("--layout coded", "row_bytes", 16),
        ("--row-bytes 4", "row_bytes", 4),
        ("--max-message-bytes 14832", "row_bytes", 32),
        ("--per-day 10000", "row_bytes", 24),
        ("--metered 60", "row_bytes", 3),
        ("--metered 10000", "row_bytes", 16),
    ] {
        let folder = Folder::init(&format!("{ADDRESSES} --clients 2 {flags}"));
        assert_eq!(folder.json("descriptor.json")["parameters"][size], value, "{flags}");
    }
}

#[test]
fn a_budget_below_the_coded_layout_gets_slots_and_a_warning() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 2"));
    let init = format!("init ./club --instance club {ADDRESSES} --clients 50 --metered 20");

    folder.refuses(&format!("{init} --layout coded"), "at least 22 MB");
    folder.ok(&init).assert_stderr("allows only slots").assert_stderr("--metered 22");
    assert_eq!(folder.json("club/descriptor.json")["parameters"]["num_slots"], 8);
}

#[test]
fn the_send_delay_follows_the_period_unless_it_is_given() {
    for (flags, period, delay) in [
        ("--round-period 3s", "3s", "3"),
        ("--round-period 1s", "1s", "10"),
        ("--round-period 30s", "30s", "1"),
        ("--round-period 1s --send-delay 0", "1s", "0"),
        ("--layout slots", "7.5s", "1"),
        ("--layout slots --metered 100", "7.5s", "1"),
    ] {
        let folder = Folder::init(&format!("{ADDRESSES} --clients 2 {flags}"));
        assert_eq!(folder.settings("server-1")["ROUND_PERIOD"], period, "{flags}");
        assert_eq!(folder.json("descriptor.json")["client_settings"]["send_delay"], delay, "{flags}");
    }
}

#[test]
fn a_first_description_is_weak_only_if_its_delay_is_narrow() {
    for (flags, is_narrow) in [("--per-day 5", false), ("--round-period 3s --send-delay 1", true)] {
        let founder = Folder::init(&format!("{ADDRESSES} --clients 3"));
        founder.request_nodes();

        let said = founder.ok(&format!("deployment create ./s1 {} {flags}", Folder::REQUESTS)).stdout;
        let said = Vec::from_iter(said.split_whitespace()).join(" ");
        assert_eq!(said.contains(NARROW_DELAY), is_narrow, "{said}");
    }
}

#[test]
fn a_shorter_period_names_the_delay_that_it_needs() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 3"));
    let names_a_delay = |flags: &str| {
        let said = folder.ok(&format!("deployment set ./ {flags} --dry-run")).stdout;
        Vec::from_iter(said.split_whitespace()).join(" ").contains("was written: set --send-delay 3")
    };

    assert!(names_a_delay("--round-period 3s"));
    assert!(!names_a_delay("--round-period 3s --send-delay 3"));
    assert!(!names_a_delay("--round-period 10s"));
}

#[test]
fn stored_node_folders_keep_their_slots_and_get_no_period() {
    let folder = Folder::copy_of(&fixture("07d5a64b/slots/deployment"));
    let fingerprint = folder.fingerprint();

    folder.ok("deployment add ./ server new.example:4100");

    assert_eq!(folder.fingerprint(), fingerprint);
    assert!(folder.json("descriptor.json")["parameters"]["num_slots"].is_u64());
    assert!(!folder.read("deployment.toml").contains("round_period"));
    assert!(!folder.settings("server-4").contains_key("ROUND_PERIOD"));
}

#[test]
fn stored_descriptions_keep_the_meaning_of_missing_keys() {
    // Release 0.1.4 derives these fingerprints from the same files.
    for (name, fingerprint) in [
        ("deployment-1", "b2441f222a798f4a85061f1c0414a59a27ddc32eac7893d633667147322e4806"),
        ("deployment-2", "de95d57ca542e08ac01b6f6bf421220ddff210178f7a7d83c746d2f738f306d3"),
    ] {
        let folder = Folder::copy_of(&fixture(name));
        folder.edit("deployment.toml", |text| {
            String::from_iter(text.split_inclusive('\n').filter(|line| !line.starts_with("send_delay")))
        });
        drop(std::fs::remove_file(folder.file("descriptor.json")));

        let said = folder.ok("deployment apply ./ --force").stdout;

        assert_eq!(folder.fingerprint(), fingerprint, "{name}: {said}");
        let description = folder.read("deployment.toml");
        assert!(
            !description.contains("round_period") && !description.contains("send_delay ="),
            "{description}"
        );
    }
}

#[test]
fn a_member_without_described_settings_keeps_its_delay() {
    crate::support::zipnet(&["join", "--help"]).assert_code(0).assert_stdout("or else 3]");
}

impl Folder {
    const REQUESTS: &str = "./s1.request ./s2.request ./s3.request ./g.request ./c1.request ./c2.request";

    /// Writes [`Self::REQUESTS`], and a folder for each.
    fn request_nodes(&self) {
        let servers =
            ["s1", "s2", "s3"].map(|name| (name, format!("server {name}.example:1 --key ./{name}.key")));
        let others = [("g", "aggregator g.example:1"), ("c1", "client"), ("c2", "client")];
        for (name, node) in servers.into_iter().chain(others.map(|(name, node)| (name, node.to_owned()))) {
            self.run(&format!("deployment request ./{name} {node} --instance a --to ./{name}.request"))
                .assert_code(0);
        }
    }

    fn fingerprint(&self) -> String {
        let shown = self.run("descriptor show ./descriptor.json").stdout;
        let line = shown.lines().find_map(|line| line.strip_prefix("fingerprint"));
        line.unwrap().trim().to_owned()
    }
}
