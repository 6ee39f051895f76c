//! Generates `docs/lines.schema.json` and the tables of `docs/reference/log-events.md` from the table of facts, and
//! tests that the checked-in files are up to date.

use std::collections::BTreeSet;
use std::string::{String, ToString as _};
use std::vec::Vec;
use std::{env, format, fs, vec};

use serde_json::{Map, Value, json};
use zipnet_core::committee::Abandonment;
use zipnet_core::machine::Outcome;
use zipnet_core::types::id::Role;
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::broadcast::Verdict;

use crate::exit::ExitCode;
use crate::fact::{Fact, ROUND_END, Row, TABLE};
use crate::line::Level;
use crate::manual;
use crate::refusal::{Farewell, Refusal};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/lines.schema.json");

/// Types that the schema defines once.
const NAMED: [&str; 13] = [
    "PeerId",
    "LogId",
    "Digest",
    "StoreId",
    "Role",
    "Refused",
    "Refusal",
    "Farewell",
    "Abandonment",
    "Outcome",
    "Stall",
    "Change",
    "ExitCode",
];

/// The descriptions of common fields, used where the table gives none.
const USUAL: [(&str, &str); 15] = [
    ("aggregate", "Digest of the aggregate."),
    ("aggregator", "The peer id of the aggregator."),
    ("client", "The peer id of the client."),
    ("header", "Digest of the header."),
    ("index", "The index of the log entry, counted from 0."),
    ("log", "The log's id, chosen at random when the log starts. Each log numbers its own rounds."),
    ("participants", "The number of envelopes in the aggregate."),
    ("peer", "The peer id of the other node, or of this one where the event is about itself."),
    ("reason", "The reason, as a stable name."),
    ("record", "Digest of the record."),
    ("role", "The node's role."),
    ("round", "The round's number, counted from 1 in each log."),
    ("server", "The peer id of the server."),
    ("servers", "The roster: the servers that the round needs."),
    ("term", "The Raft term, which rises with each election."),
];

/// The schema of a type, by its name in the table.
fn of(name: &str) -> Value {
    if NAMED.contains(&name) {
        return json!({ "$ref": format!("#/$defs/{name}") });
    }
    definition(name)
}

fn definition(name: &str) -> Value {
    let name: String = name.split_whitespace().collect();
    let inner = |of: &str| name.strip_prefix(of)?.strip_prefix('<')?.strip_suffix('>');
    if let Some(inner) = inner("Option") {
        return json!({ "anyOf": [of(inner), { "type": "null" }] });
    }
    if let Some(inner) = inner("Vec") {
        return json!({ "type": "array", "items": of(inner) });
    }
    let names = |names: Vec<&str>| json!({ "enum": names });
    match name.as_str() {
        "u32" | "u64" | "Round" | "Epoch" | "RegistryVersion" | "RequestId" => {
            json!({ "type": "integer", "minimum": 0 })
        }
        "bool" => json!({ "type": "boolean" }),
        "String" | "Name" => json!({ "type": "string" }),
        "PeerId" | "LogId" | "Digest" => json!({ "type": "string", "pattern": "^[0-9a-f]{64}$" }),
        "StoreId" => json!({ "type": "string", "pattern": "^[0-9a-f]{1,16}$" }),
        "Role" => names(vec![Role::Server.name(), Role::Aggregator.name(), Role::Client.name()]),
        "Refused" => names(Refused::ALL.iter().map(|reason| reason.name()).collect()),
        "Refusal" => names(Refusal::ALL.iter().map(|reason| reason.name()).collect()),
        "Farewell" => names(Farewell::ALL.iter().map(|reason| reason.name()).collect()),
        "Abandonment" => names(Abandonment::ALL.iter().map(|reason| reason.name()).collect()),
        "Outcome" => names(Outcome::ALL.iter().map(|outcome| outcome.name()).collect()),
        "BTreeMap<Refused,u32>" => {
            json!({ "type": "object", "propertyNames": of("Refused"), "additionalProperties": of("u32") })
        }
        "ExitCode" => {
            let code = |code: &ExitCode| json!({ "const": code, "description": code.sentence() });
            json!({ "oneOf": ExitCode::ALL.iter().map(code).collect::<Vec<_>>() })
        }
        "Stall" => {
            // Within a version of the schema, a new field must be optional.
            let mut stall = object([("cause", of("Name")), ("text", of("String"))]);
            stall["properties"]["peers"] = of("Vec<PeerId>");
            stall
        }
        "Change" => {
            let member = || object([("peer", of("PeerId")), ("store", of("StoreId"))]);
            let both = object([("old", member()), ("new", member())]);
            let one = ["add-learner", "promote", "remove-voter", "remove-learner"];
            let one = one.map(|change| object([(change, member())])).into_iter();
            json!({ "oneOf": one.chain([object([("replace-store", both)])]).collect::<Vec<_>>() })
        }
        "Box<Fact>" => json!({ "$ref": "#/$defs/fact" }),
        other => panic!("the schema does not know the type {other}"),
    }
}

fn object<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    let properties: Map<String, Value> =
        fields.into_iter().map(|(name, schema)| (name.to_string(), schema)).collect();
    let required: Vec<_> = properties.keys().cloned().collect();
    json!({ "type": "object", "properties": properties, "required": required })
}

fn described(mut schema: Value, text: &str) -> Value {
    schema["description"] = text.trim().into();
    schema
}

/// The name, type and description of each field of a fact's JSON object.
fn fields(row: &Row) -> impl Iterator<Item = &'static (&'static str, &'static str, &'static str)> {
    let own = row.fields.iter().filter(|(_, name, _)| *name != "RoundEnd");
    let end = row.fields.iter().any(|(_, name, _)| *name == "RoundEnd");
    own.chain(ROUND_END.iter().filter(move |_| end))
}

fn schema() -> Value {
    let facts = TABLE.iter().map(|row| {
        let usual = |field| USUAL.iter().find(|(name, _)| *name == field).map(|(_, meaning)| *meaning);
        let fields = fields(row).map(|(field, name, meaning)| {
            let meaning =
                if meaning.is_empty() { usual(*field).expect("a field says what it is") } else { meaning };
            (*field, described(of(name), meaning))
        });
        described(
            object([("event", json!({ "const": row.event }))].into_iter().chain(fields)),
            &row.doc.concat(),
        )
    });
    let levels = [Level::Error, Level::Warn, Level::Info, Level::Debug, Level::Trace].map(Level::name);
    let line = [
        (
            "timestamp",
            json!({ "type": "string", "format": "date-time" }),
            "The time in UTC, by the node's clock, which may be wrong.",
        ),
        ("level", json!({ "enum": levels }), "The severity."),
        ("target", of("String"), "The component that reported the event. RUST_LOG filters by it."),
        (
            "process",
            json!({ "type": "string", "pattern": "^[0-9a-f]{16}$" }),
            "A random id of the process, which changes when the node restarts.",
        ),
        (
            "seq",
            of("u64"),
            "A counter of the process's events, including those that the log filter drops, except `published`.",
        ),
        ("message", of("String"), "The event as a sentence. Its wording may change between releases."),
    ];
    let mut whole = object(line.map(|(field, schema, text)| (field, described(schema, text))));
    whole["properties"]["node"] = described(
        of("PeerId"),
        "The peer id of the reporting node. It is absent until the process has loaded its identity.",
    );
    let mut definitions: Map<String, Value> =
        NAMED.iter().map(|name| ((*name).to_string(), definition(name))).collect();
    definitions.insert("fact".to_string(), json!({ "oneOf": facts.collect::<Vec<_>>() }));
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "A line of a zipnet node with ZIPNET_FORMAT=json",
        "allOf": [whole, { "$ref": "#/$defs/fact" }],
        "$defs": definitions,
    })
}

/// With `UPDATE=1` in the environment the file is written instead.
#[test]
fn the_schema_of_lines_is_that_of_the_facts() {
    let mut text = serde_json::to_string_pretty(&schema()).expect("a value has a text");
    text.push('\n');
    if env::var_os("UPDATE").is_some() {
        fs::write(PATH, &text).expect("the folder can be written");
    }
    let kept = fs::read_to_string(PATH).unwrap_or_default();
    assert!(kept == text, "{PATH} is not what the facts say; UPDATE=1 writes it");
}

#[test]
fn the_reference_of_events_is_current() {
    let mut rows: Vec<_> = TABLE.iter().collect();
    rows.sort_by_key(|row| row.event);
    let heading = "| event | level | meaning | fields |\n|---|---|---|---|\n";
    let (mut own, mut applied) = (heading.to_string(), heading.to_string());
    for row in rows {
        let summary: String = row.doc.iter().copied().take_while(|line| !line.is_empty()).collect();
        let (table, meaning) = match summary.strip_prefix(" Applied: ") {
            Some(rest) => (&mut applied, rest[..1].to_uppercase() + &rest[1..]),
            None => (&mut own, summary),
        };
        let levels: Vec<_> = levels(row).iter().map(|level| level.name().to_lowercase()).collect();
        let fields: Vec<_> = fields(row).map(|(field, ..)| format!("`{field}`")).collect();
        let meaning = manual::meaning(row.event, &meaning);
        *table +=
            &format!("| `{}` | {} | {meaning} | {} |\n", row.event, levels.join(", "), fields.join(", "));
    }
    manual::assert_current("log-events.md", "node events", &own);
    manual::assert_current("log-events.md", "committee events", &applied);
}

/// The levels that a fact has with any combination of the examples of its fields.
fn levels(row: &Row) -> BTreeSet<Level> {
    let mut facts = vec![json!({ "event": row.event })];
    for (field, name, _) in fields(row) {
        let with = |fact: &Value, value: &Value| {
            let mut fact = fact.clone();
            fact[*field] = value.clone();
            fact
        };
        let values = examples(name);
        facts = facts.iter().flat_map(|fact| values.iter().map(move |value| with(fact, value))).collect();
    }
    facts.into_iter().map(|fact| serde_json::from_value::<Fact>(fact).expect(row.event).level()).collect()
}

/// Values of a type, which include all that `Fact::level` tells apart.
fn examples(name: &str) -> Vec<Value> {
    let name: String = name.split_whitespace().collect();
    let id = "0".repeat(64);
    match name.as_str() {
        "bool" => vec![json!(false), json!(true)],
        "String" | "Name" => vec![json!(""), json!(Verdict::Delivered.name())],
        "Vec<String>" => vec![json!([]), json!([""])],
        "ExitCode" => ExitCode::ALL.iter().map(|code| json!(code)).collect(),
        "PeerId" | "LogId" | "Digest" => vec![json!(id)],
        "StoreId" => vec![json!("1")],
        "Change" => vec![json!({ "promote": { "peer": id, "store": "1" } })],
        "Box<Fact>" => vec![json!(Fact::Departing)],
        _ if name.starts_with("Option<") => vec![Value::Null],
        _ if name.starts_with("Vec<") => vec![json!([])],
        _ if name.starts_with("BTreeMap<") => vec![json!({})],
        _ => definition(&name)["enum"].as_array().cloned().unwrap_or_else(|| vec![json!(1)]),
    }
}

#[test]
fn each_fact_has_a_name_of_its_own() {
    let names: BTreeSet<_> = TABLE.iter().map(|row| row.event).collect();
    assert_eq!(names.len(), TABLE.len());
}

#[test]
fn names_are_those_that_serde_writes() {
    fn written(value: impl serde::Serialize) -> String {
        serde_json::to_value(value).expect("a name").as_str().expect("a string").into()
    }
    for reason in Refused::ALL {
        assert_eq!(written(reason), reason.name());
    }
    for reason in Refusal::ALL {
        assert_eq!(written(reason), reason.name());
    }
    for reason in Farewell::ALL {
        assert_eq!(written(reason), reason.name());
    }
    for reason in Abandonment::ALL {
        assert_eq!(written(reason), reason.name());
    }
    for outcome in Outcome::ALL {
        assert_eq!(written(outcome), outcome.name());
    }
    for role in [Role::Server, Role::Aggregator, Role::Client] {
        assert_eq!(written(role), role.name());
    }
}
