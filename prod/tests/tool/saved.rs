//! Files as editors and shells save them.

use std::fs;
use std::process::Command;

use super::home::Home;
use crate::support::{SAVINGS, binary};

#[test]
fn a_node_and_the_tool_read_every_saving_of_a_file_alike() {
    let home = Home::new();
    let fingerprint = home.init("group", "acme");
    let server = |command: &[&str]| {
        let mut server = Command::new(binary("server"));
        let output = server
            .args(["--config", "node.env"])
            .args(command)
            .current_dir(home.path("group/server-1"))
            .output()
            .unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    };
    let outputs = || {
        let verified =
            home.run(&format!("descriptor verify ~/group/descriptor.json --fingerprint {fingerprint}"));
        [server(&["keys", "id"]), server(&["check"]), (verified.code, verified.stdout)]
    };
    let expected = outputs();
    assert!(expected.iter().all(|(code, _)| *code == 0), "{expected:?}");

    let of_node =
        ["node.env", "secret", "committee-secret", "allowed-clients"].map(|name| format!("server-1/{name}"));
    for file in of_node.iter().map(String::as_str).chain(["descriptor.json"]) {
        let file = format!("group/{file}");
        let text = home.read(&file);
        for (number, save) in SAVINGS.iter().enumerate() {
            fs::write(home.path(&file), save(&text)).unwrap();
            assert_eq!(outputs(), expected, "{file}, saving {number}");
        }
        fs::write(home.path(&file), text).unwrap();
    }
}

#[test]
fn the_check_of_a_folder_names_a_secret_that_its_node_would_refuse() {
    let home = Home::new();
    home.init("group", "acme");
    for (name, content, reason) in
        [("secret", &b"zq7\xa0"[..], "not UTF-8"), ("committee-secret", b"", "empty")]
    {
        fs::write(home.path(&format!("group/server-1/{name}")), content).unwrap();
        let ended = home.run("deployment check ~/group");
        let said = Vec::from_iter(ended.assert_code(1).stdout.split_whitespace()).join(" ");
        assert!(said.contains(&format!("cannot start with server-1/{name}: it is {reason}")), "{said}");
    }
}
