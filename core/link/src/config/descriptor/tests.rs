//! Tests of descriptors and operator statements, and fixtures that other tests share.

use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::layout::coded::Code;
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::types::id::{LogId, Round};
use zipnet_core::types::instance::Instance;

use super::*;
use crate::sample::peer;

/// A statement of operator `number`, which names these servers.
pub(crate) fn statement(number: u8, sequence: u64, servers: &[u8]) -> Statement {
    let declaration = Declaration {
        instance: "acme.mainnet".to_owned(),
        sequence,
        servers: servers.iter().copied().map(peer).collect(),
        addresses: servers.iter().map(|server| (peer(*server), format!("server-{server}:7000"))).collect(),
        ended_logs: [(LogId([3; 32]), (Round(9), Digest([4; 32])))].into(),
    };
    declaration.sign(&Identity::from_secret(&NodeSecret::from_bytes([100 + number; 32])))
}

/// A descriptor with two operators. Each runs the server with its own number.
pub(crate) fn descriptor() -> Descriptor {
    let statements = vec![statement(1, 1, &[1]), statement(2, 1, &[2])];
    Descriptor {
        operators: Operators::new(Instance::new("acme.mainnet").unwrap(), statements, None, &Strict).unwrap(),
        universe: "mosaik.universe".to_owned(),
        params: RoundParams::DEFAULT,
        min_participants: 5,
        min_servers: Some(2),
        attestation: None,
        is_private: false,
        archives: vec!["https://example.org/archive".to_owned()],
        client_settings: ClientSettings::default(),
    }
}

pub(crate) fn with_settings() -> Descriptor {
    Descriptor { client_settings: ClientSettings::recommended(), ..descriptor() }
}

fn coded() -> Descriptor {
    Descriptor { params: RoundParams::coded(Code::DEFAULT), ..descriptor() }
}

#[test]
fn a_descriptor_has_the_oldest_format_that_can_hold_it() {
    for (written, label) in [
        (descriptor(), "zipnet descriptor 1"),
        (coded(), "zipnet descriptor 2"),
        (with_settings(), "zipnet descriptor 3"),
    ] {
        assert!(written.text().contains(label));
        assert_eq!(Descriptor::parse(&written.text()).unwrap(), written);
    }
}

#[test]
fn files_are_read_however_an_editor_saves_them() {
    let attestation = Some(Required { release_key: [7; 32], countersignatures: true });
    let written = Descriptor { attestation, ..descriptor() };
    let text = written.text();
    let reordered = serde_json::from_str::<serde_json::Value>(&text).unwrap().to_string();
    for text in [format!("\u{feff}{text}"), text.replace('\n', "\r\n"), format!("\n{text}\n\n"), reordered] {
        assert_eq!(Descriptor::parse(&text).unwrap(), written);
    }
    let one = statement(1, 7, &[1, 3]);
    for text in [statement_text(&one), statement_line(&one)] {
        assert_eq!(parse_statement(&text).unwrap(), one);
    }
}

#[test]
fn an_error_names_its_cause() {
    let text = descriptor().text();
    let secret = "1".repeat(64);
    for (bad, cause) in [
        (String::new(), "it is not a zipnet descriptor"),
        (secret.clone(), "it is not a zipnet descriptor"),
        (statement_text(&statement(1, 1, &[1])), "it is not a zipnet descriptor, but a statement"),
        (text[..text.len() / 2].to_owned(), "it is damaged or incomplete: EOF"),
        (text.replace("descriptor 1\"", "descriptor 99\", \"layout\": 1"), "format version 99"),
        (
            with_settings().text().replace("descriptor 3", "descriptor 2"),
            "need the format `zipnet descriptor 3`",
        ),
        (with_settings().text().replace("cadence", "message"), "`message` is unknown"),
        (with_settings().text().replace("15m", "1s"), "key_lifetime=1s is invalid"),
        (with_settings().text().replace("15m", ""), "has no value"),
        (coded().text().replace("descriptor 2", "descriptor 1"), "needs the format `zipnet descriptor 2`"),
        (coded().text().replace("\"row_bytes\": 32", "\"row_bytes\": 129"), "a row must have 1 to 128 bytes"),
        (text.replace("min_servers", "min_server"), "unknown field `min_server`"),
        (text.replace("server-1:7000", "server-9:7000"), "was changed after it was signed"),
        (text.replacen("acme.mainnet", "acme.testnet", 1), "is for another instance"),
        (text.replace("\"min_operators\": 2", "\"min_operators\": 0"), "min_operators must be between 1"),
        (text.replace("\"signature\": \"", "\"signature\": \"é"), "128 hexadecimal digits"),
        (text.replace("https://example.org", "/etc"), "must be an http:// or https:// URL"),
    ] {
        let error = Descriptor::parse(&bad).unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains(&secret[..8]), "{error}");
    }
}

#[test]
fn the_fingerprint_covers_what_no_signature_does() {
    let changes: [fn(&mut Descriptor); 9] = [
        |it| *it = coded(),
        |it| it.universe.push('x'),
        |it| it.params = RoundParams::new(32, 512, 16).unwrap(),
        |it| it.min_participants = 1,
        |it| it.min_servers = None,
        |it| it.attestation = Some(Required { release_key: [7; 32], countersignatures: false }),
        |it| it.archives.clear(),
        |it| it.operators = operators(vec![statement(1, 1, &[1]), statement(3, 1, &[2])], None),
        |it| it.operators = operators(vec![statement(1, 1, &[1]), statement(2, 1, &[2])], Some(1)),
    ];
    for change in changes {
        let mut changed = descriptor();
        change(&mut changed);
        assert_ne!(changed.fingerprint(), descriptor().fingerprint());
    }
    let mut updated = descriptor();
    assert_eq!(updated.operators.update(statement(1, 2, &[3]), &Strict), Ok(true));
    assert_eq!(updated.fingerprint(), descriptor().fingerprint());
}

#[test]
fn the_fingerprint_covers_each_client_setting_but_not_its_spelling() {
    let (text, original) = (with_settings().text(), with_settings().fingerprint());
    assert_ne!(original, descriptor().fingerprint());
    for variable in ClientSettings::variables() {
        let mut changed = with_settings();
        let larger = format!("1{}", changed.client_settings.get(variable.name).unwrap());
        changed.client_settings.set(variable.name, &larger).unwrap();
        assert_ne!(changed.fingerprint(), original);
    }
    let respelled = text.replace("15m", "0.25h").replace("\"3\"", "3");
    assert_eq!(Descriptor::parse(&respelled).unwrap().fingerprint(), original);
}

fn operators(statements: Vec<Statement>, min_operators: Option<u32>) -> Operators {
    Operators::new(Instance::new("acme.mainnet").unwrap(), statements, min_operators, &Strict).unwrap()
}
