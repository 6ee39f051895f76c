//! A format cannot change without a new version. See `docs/reference/compatibility.md`.
//!
//! `format_versions/digests.txt` ties test vectors and fixtures to the version of their format. JSON schemas are
//! compared with those of each release instead, because they may grow within a version.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;
use zipnet_core::crypto::tree::Tree;
use zipnet_facts::formats::{self, Format};

mod schemas;

const DIGESTS: &str = "prod/tests/format_versions/digests.txt";
const VECTOR_FOLDERS: [&str; 2] = ["core/protocol/tests/vectors", "core/node/tests/vectors"];

/// Files or folders that a release wrote, with the format and the version that they have.
const FIXTURES: &[(Format<'_>, u32, &str)] = &[
    (formats::STATE, 1, "prod/world/tests/fixtures/state-format-1"),
    (formats::STATE, 2, "prod/tests/fixtures/8f9bb1c/state"),
    (formats::BACKUP, 1, "prod/tests/fixtures/d345382/backups"),
    (formats::BACKUP, 1, "prod/tests/fixtures/8f9bb1c/backups"),
    (formats::AUDIT_LOG, 1, "prod/tests/fixtures/8f9bb1c/audit"),
    (formats::LOG_LINES, 1, "prod/tests/fixtures/8f9bb1c/schemas/log_lines.v1.json.gz"),
    (formats::RECEIPT, 1, "prod/tests/fixtures/8f9bb1c/receipts"),
    (formats::EVIDENCE, 1, "prod/tests/fixtures/8f9bb1c/evidence.json"),
    (formats::MANIFEST, 1, "prod/tests/fixtures/8f9bb1c/manifest"),
    (formats::MANIFEST, 2, "prod/tests/fixtures/manifest-2.json"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/archive-1"),
    (formats::DESCRIPTOR, 1, "prod/tests/fixtures/descriptor-1.json"),
    (formats::DESCRIPTOR, 2, "prod/tests/fixtures/descriptor-2.json"),
    (formats::DESCRIPTOR, 3, "prod/tests/fixtures/descriptor-3.json"),
    (formats::DEPLOYMENT, 1, "prod/tests/fixtures/checksum.request"),
    (formats::DEPLOYMENT, 1, "prod/tests/fixtures/own-key"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/extents"),
    (formats::STATEMENT, 1, "prod/tests/fixtures/statement-1.json"),
    (formats::HISTORY, 1, "prod/tests/fixtures/history-1.json"),
    (formats::CONVERSATION, 1, "prod/tests/fixtures/conversation-1"),
    (formats::CONVERSATION, 2, "prod/tests/fixtures/conversation-2"),
    (formats::CONVERSATION, 2, "prod/tests/fixtures/conversation-2-open-gap"),
    (formats::OFFER, 1, "prod/tests/fixtures/offer-1.toml"),
    (formats::OFFER, 2, "prod/tests/fixtures/offer-2.toml"),
    (formats::DEPLOYMENT, 1, "prod/tests/fixtures/deployment-1"),
    (formats::DEPLOYMENT, 2, "prod/tests/fixtures/deployment-2"),
    (formats::DEPLOYMENT, 3, "prod/tests/fixtures/deployment-3"),
    (formats::DEPLOYMENT, 3, "prod/tests/fixtures/deployment-3-private"),
    (formats::DEPLOYMENT_FOLDER, 1, "prod/tests/fixtures/5214ca64/offers/alice"),
    (formats::DEPLOYMENT_FOLDER, 2, "prod/tests/fixtures/folder-versions/deployment"),
    (formats::MEMBER_FOLDER, 1, "prod/tests/fixtures/5214ca64/offers/frank"),
    (formats::MEMBER_FOLDER, 2, "prod/tests/fixtures/folder-versions/member"),
    (formats::DESCRIPTOR, 4, "prod/tests/fixtures/deployment-3/descriptor.json"),
    (formats::SCENARIO, 1, "prod/tests/fixtures/8f9bb1c/schemas/scenario.v1.json.gz"),
    (formats::SCENARIO, 1, "sim/tests/fixtures/d345382/scenarios"),
    (formats::SCENARIO, 1, "sim/tests/fixtures/8f9bb1c/scenarios"),
    (formats::TRACE, 1, "sim/tests/fixtures/8f9bb1c/cold-start.trace"),
    (formats::TRACE, 2, "sim/tests/fixtures/trace-2.trace"),
    (formats::RESULTS, 1, "prod/tests/fixtures/8f9bb1c/schemas/results.v1.json.gz"),
    (formats::RESULTS, 1, "sim/tests/fixtures/8f9bb1c/shard-1.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/8f9bb1c/shard-2.jsonl"),
    (formats::BASELINE, 1, "sim/tests/fixtures/8f9bb1c/baseline.jsonl"),
    // These deployments and positions have no version. They are listed under the format that they go with.
    (formats::DESCRIPTOR, 2, "prod/tests/fixtures/3998179a/changed/deployment"),
    (formats::DESCRIPTOR, 2, "prod/tests/fixtures/3998179a/changed/descriptor.json"),
    (formats::STATE, 2, "prod/tests/fixtures/3998179a/changed/state"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/3998179a/changed/archive"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/3998179a/changed/position"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/3998179a/changed/position.logs"),
    (formats::LOG_LINES, 1, "prod/tests/fixtures/3998179a/schemas/log_lines.v1.json.gz"),
    (formats::SCENARIO, 1, "prod/tests/fixtures/3998179a/schemas/scenario.v1.json.gz"),
    (formats::SCENARIO, 1, "sim/tests/fixtures/3998179a/scenarios"),
    (formats::TRACE, 2, "sim/tests/fixtures/3998179a/short-coded.trace"),
    (formats::RESULTS, 1, "prod/tests/fixtures/3998179a/schemas/results.v1.json.gz"),
    (formats::RESULTS, 1, "sim/tests/fixtures/3998179a/results.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/3998179a/shard-1.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/3998179a/shard-2.jsonl"),
    (formats::BASELINE, 2, "sim/tests/fixtures/3998179a/baseline.jsonl"),
    (formats::LOG_LINES, 1, "prod/tests/fixtures/07d5a64b/schemas/log_lines.v1.json.gz"),
    (formats::MANIFEST, 2, "prod/tests/fixtures/07d5a64b/manifest-2"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/07d5a64b/slots/archive"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/07d5a64b/coded/archive"),
    (formats::DESCRIPTOR, 1, "prod/tests/fixtures/07d5a64b/descriptor-1.json"),
    (formats::DESCRIPTOR, 2, "prod/tests/fixtures/07d5a64b/descriptor-2.json"),
    (formats::DESCRIPTOR, 1, "prod/tests/fixtures/07d5a64b/slots/deployment"),
    (formats::DESCRIPTOR, 2, "prod/tests/fixtures/07d5a64b/coded/deployment"),
    (formats::STATEMENT, 1, "prod/tests/fixtures/07d5a64b/statements"),
    (formats::STATEMENT, 1, "prod/tests/fixtures/07d5a64b/slots/statement-2.json"),
    (formats::STATE, 2, "prod/tests/fixtures/07d5a64b/slots/statements"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/07d5a64b/slots/position"),
    (formats::STATEMENT, 1, "prod/tests/fixtures/07d5a64b/coded/statement-2.json"),
    (formats::STATE, 2, "prod/tests/fixtures/07d5a64b/coded/statements"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/07d5a64b/coded/position"),
    (formats::SCENARIO, 1, "prod/tests/fixtures/07d5a64b/schemas/scenario.v1.json.gz"),
    (formats::SCENARIO, 1, "sim/tests/fixtures/07d5a64b/scenarios"),
    (formats::TRACE, 2, "sim/tests/fixtures/07d5a64b/short-coded.trace"),
    (formats::RESULTS, 1, "prod/tests/fixtures/07d5a64b/schemas/results.v1.json.gz"),
    (formats::RESULTS, 1, "sim/tests/fixtures/07d5a64b/shard-1.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/07d5a64b/shard-2.jsonl"),
    (formats::BASELINE, 1, "sim/tests/fixtures/07d5a64b/baseline.jsonl"),
    (formats::TRACE, 2, "sim/tests/fixtures/07d5a64b/failing.trace"),
    (formats::BASELINE, 2, "sim/tests/fixtures/baseline-2.jsonl"),
    (formats::BASELINE, 3, "sim/tests/fixtures/baseline-3.jsonl"),
    (formats::DEPLOYMENT, 1, "prod/tests/fixtures/9ac9bf62/independent"),
    (formats::HISTORY, 1, "prod/tests/fixtures/9ac9bf62/independent/archive/history"),
    (formats::DEPLOYMENT, 1, "prod/tests/fixtures/9ac9bf62/schemas/deployment.v1.json.gz"),
    (formats::LOG_LINES, 1, "prod/tests/fixtures/9ac9bf62/schemas/log_lines.v1.json.gz"),
    (formats::SCENARIO, 1, "prod/tests/fixtures/9ac9bf62/schemas/scenario.v1.json.gz"),
    (formats::RESULTS, 1, "prod/tests/fixtures/9ac9bf62/schemas/results.v1.json.gz"),
    (formats::SCENARIO, 1, "sim/tests/fixtures/9ac9bf62/scenarios"),
    (formats::TRACE, 2, "sim/tests/fixtures/9ac9bf62/short-coded.trace"),
    (formats::RESULTS, 1, "sim/tests/fixtures/9ac9bf62/results.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/9ac9bf62/shard-1.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/9ac9bf62/shard-2.jsonl"),
    (formats::BASELINE, 3, "sim/tests/fixtures/9ac9bf62/baseline.jsonl"),
    (formats::DEPLOYMENT, 1, "prod/tests/fixtures/member-folders"),
    (formats::RESULTS, 1, "sim/tests/fixtures/optional-fields"),
    (formats::RESULTS, 1, "sim/tests/fixtures/two-releases"),
    (formats::DEPLOYMENT, 2, "prod/tests/fixtures/4881d415/members"),
    (formats::DESCRIPTOR, 3, "prod/tests/fixtures/4881d415/members/descriptor.json"),
    (formats::STATE, 2, "prod/tests/fixtures/4881d415/members/state"),
    (formats::ARCHIVE, 1, "prod/tests/fixtures/4881d415/members/state/aggregator/history"),
    (formats::CONVERSATION, 1, "prod/tests/fixtures/4881d415/members/frank/conversation"),
    (formats::DEPLOYMENT, 2, "prod/tests/fixtures/4881d415/schemas/deployment.v2.json.gz"),
    (formats::LOG_LINES, 1, "prod/tests/fixtures/4881d415/schemas/log_lines.v1.json.gz"),
    (formats::SCENARIO, 1, "prod/tests/fixtures/4881d415/schemas/scenario.v1.json.gz"),
    (formats::RESULTS, 1, "prod/tests/fixtures/4881d415/schemas/results.v1.json.gz"),
    (formats::SCENARIO, 1, "sim/tests/fixtures/4881d415/scenarios"),
    (formats::TRACE, 2, "sim/tests/fixtures/4881d415/short-coded.trace"),
    (formats::RESULTS, 1, "sim/tests/fixtures/4881d415/results.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/4881d415/shard-1.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/4881d415/shard-2.jsonl"),
    (formats::BASELINE, 3, "sim/tests/fixtures/4881d415/baseline.jsonl"),
    (formats::DEPLOYMENT, 2, "prod/tests/fixtures/5214ca64/offers"),
    (formats::CONVERSATION, 2, "prod/tests/fixtures/5214ca64/offers/frank/conversation"),
    (formats::OFFER, 1, "prod/tests/fixtures/5214ca64/offers/alice/server/offer.toml"),
    (formats::HISTORY, 1, "prod/tests/fixtures/5214ca64/offers/keys/bob.key.history"),
    (formats::DEPLOYMENT, 2, "prod/tests/fixtures/5214ca64/schemas/deployment.v2.json.gz"),
    (formats::LOG_LINES, 1, "prod/tests/fixtures/5214ca64/schemas/log_lines.v1.json.gz"),
    (formats::SCENARIO, 1, "prod/tests/fixtures/5214ca64/schemas/scenario.v1.json.gz"),
    (formats::RESULTS, 1, "prod/tests/fixtures/5214ca64/schemas/results.v1.json.gz"),
    (formats::SCENARIO, 1, "sim/tests/fixtures/5214ca64/scenarios"),
    (formats::TRACE, 2, "sim/tests/fixtures/5214ca64/short-deployed.trace"),
    (formats::RESULTS, 1, "sim/tests/fixtures/5214ca64/results.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/5214ca64/mutants"),
    (formats::RESULTS, 1, "sim/tests/fixtures/5214ca64/shard-1.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/5214ca64/shard-2.jsonl"),
    (formats::BASELINE, 3, "sim/tests/fixtures/5214ca64/baseline.jsonl"),
    (formats::RESULTS, 1, "sim/tests/fixtures/5214ca64/prefixes"),
    (formats::SCENARIO, 2, "prod/tests/fixtures/scenario-2/schemas/scenario.v2.json.gz"),
    (formats::SCENARIO, 2, "sim/tests/fixtures/scenario-2/scenarios"),
];

/// The format that a top-level key of a file of test vectors belongs to.
fn format_of(file: &str, key: &str) -> Format<'static> {
    match (file, key) {
        ("identifiers.json", "stretched") => formats::SECRETS,
        ("machine.json", _) => formats::MACHINE,
        ("links.json", "frames") => formats::FRAME,
        ("links.json", "announcement") => formats::GOSSIP,
        ("links.json", "consensus") => formats::CONSENSUS,
        ("links.json", _) => formats::LINK,
        _ => formats::WIRE,
    }
}

/// Digests by format name, version and source.
type Digests = BTreeMap<(String, u32, String), String>;

#[test]
fn vectors_and_fixtures_have_the_digests_of_their_versions() {
    let path = root().join(DIGESTS);
    let mut text = fs::read_to_string(&path).unwrap();
    let (pinned, actual) = (parse(&text), actual());
    let changes = changes(&pinned, &actual);
    assert!(
        changes.is_empty(),
        "\n{}\n\nA format has changed without a new version. Undo the change, or raise the version in\n\
         core/facts/src/formats.rs and follow \"Change a format\" in docs/reference/compatibility.md.\n\
         New test cases go under a new key. Never edit a fixture or a line of {DIGESTS}.\n",
        changes.join("\n")
    );
    let unpinned = actual.iter().filter(|(key, _)| !pinned.contains_key(key));
    let lines: String = unpinned
        .map(|((name, version, source), digest)| format!("{name} {version} {source} {digest}\n"))
        .collect();
    if env::var_os("UPDATE").is_some() {
        text.push_str(&lines);
        fs::write(path, text).unwrap();
    } else {
        assert!(lines.is_empty(), "{DIGESTS} lacks these lines; UPDATE=1 appends them:\n{lines}");
    }
}

#[test]
fn the_current_version_of_every_format_has_vectors_or_a_fixture() {
    let actual = actual();
    for format in all_formats() {
        assert!(
            actual
                .keys()
                .any(|(name, version, _)| (name.as_str(), *version) == (format.name, format.version)),
            "version {} of the {} format has no fixture: add one to FIXTURES, with a test that opens it",
            format.version,
            format.name
        );
    }
}

#[test]
fn a_changed_or_removed_vector_needs_a_new_version() {
    let pinned = parse("wire 1 a.json#x 00\nwire 1 a.json#y 11\n");
    let changes = |actual: &str| changes(&pinned, &parse(actual));
    assert_eq!(changes("wire 1 a.json#x 00\nwire 1 a.json#y 11\nwire 1 a.json#z 22"), [""; 0]);
    assert_eq!(changes("wire 1 a.json#x 00\nwire 1 a.json#y 99"), ["wire version 1: a.json#y has changed"]);
    assert_eq!(changes("wire 1 a.json#x 00"), ["wire version 1: a.json#y is gone"]);
    assert_eq!(changes("wire 2 a.json#x 99"), [""; 0]);
}

#[test]
fn the_manual_lists_every_format_with_its_version() {
    let page = fs::read_to_string(root().join("docs/reference/compatibility.md")).unwrap();
    for Format { name, version, .. } in all_formats() {
        let row = format!("\n| `{name}` | {version} |");
        assert!(page.contains(&row), "docs/reference/compatibility.md lacks the row{row}");
    }
}

fn all_formats() -> Vec<Format<'static>> {
    [formats::NETWORK, formats::STORED, formats::SIMULATOR].concat()
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn parse(text: &str) -> Digests {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines
        .map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
            [name, version, source, digest] => {
                ((name.to_owned(), version.parse().unwrap(), source.to_owned()), digest.to_owned())
            }
            _ => panic!("expected `format version source digest`, found `{line}`"),
        })
        .collect()
}

/// What differs from its pinned digest. Vectors of superseded versions no longer exist, and are skipped.
fn changes(pinned: &Digests, actual: &Digests) -> Vec<String> {
    let change = |(key, digest): (&(String, u32, String), &String)| {
        let (name, version, source) = key;
        let is_superseded =
            source.contains('#') && actual.keys().any(|(other, newer, _)| other == name && newer > version);
        match actual.get(key) {
            Some(actual) if actual != digest => {
                Some(format!("{name} version {version}: {source} has changed"))
            }
            None if !is_superseded => Some(format!("{name} version {version}: {source} is gone")),
            Some(_) | None => None,
        }
    };
    pinned.iter().filter_map(change).collect()
}

fn actual() -> Digests {
    let mut digests = Digests::new();
    for path in VECTOR_FOLDERS.iter().flat_map(|folder| files(&root().join(folder))) {
        let file = path.file_name().unwrap().to_str().unwrap();
        if !file.ends_with(".json") {
            continue;
        }
        let vectors = without_comments(serde_json::from_slice(&fs::read(&path).unwrap()).unwrap());
        for (key, value) in vectors.as_object().unwrap() {
            let Format { name, version, .. } = format_of(file, key);
            let digest = digest(&[value.to_string().into_bytes()]);
            digests.insert((name.to_owned(), version, format!("{file}#{key}")), digest);
        }
    }
    for (format, version, source) in FIXTURES {
        let named_content = |path: PathBuf| {
            let name = path.strip_prefix(root()).unwrap().to_str().unwrap();
            [name.as_bytes().to_vec(), fs::read(&path).unwrap()]
        };
        let parts: Vec<_> = files(&root().join(source)).into_iter().flat_map(named_content).collect();
        digests.insert((format.name.to_owned(), *version, (*source).to_owned()), digest(&parts));
    }
    digests
}

/// The file at a path, or all files below it in sorted order.
fn files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    let mut files: Vec<_> = entries.flat_map(|entry| files(&entry.unwrap().path())).collect();
    files.sort();
    files
}

fn without_comments(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.into_iter().filter(|(name, _)| name != "_comment" && name != "why");
            Value::Object(fields.map(|(name, field)| (name, without_comments(field))).collect())
        }
        Value::Array(items) => items.into_iter().map(without_comments).collect(),
        other => other,
    }
}

fn digest(parts: &[Vec<u8>]) -> String {
    format!("{:.16}", Tree::of(parts.iter().map(Vec::as_slice)).root.to_string())
}
