//! The JSON Schema of the format, made from the table of verbs.

use serde_json::{Map, Value as Json, json};
use zipnet_core::wire::SERVERS_MAX;
use zipnet_facts::VARIABLES;
use zipnet_facts::duration::TERM_PATTERN;
use zipnet_facts::variable::Holds;

use crate::argument::IMAGE_LEN_MAX;
use crate::body::{Argument as _, Shape};
use crate::env::is_set_by_engine;
use crate::floors::{MinOperators, MinParticipants, MinServers};
use crate::node::Nodes;
use crate::omission::LeavesKind;
use crate::params::{MessageBytes, RowBytes};
use crate::runbook::RUNBOOKS;
use crate::scenario::{ACTIONS_MAX, BANDWIDTH_KIB_MAX, Schema};
use crate::value::{Draw, Int, Span};
use crate::verbs::{PlaceTable, Row, tables};
use crate::words::{Cause, Guard, Layout, Metric, Property, Stat, Word};
use crate::{doc, tuning};

/// The schema as text, as it is checked in under `schema/scenario.v2.json`.
#[must_use]
pub fn text() -> String {
    let mut text = serde_json::to_string_pretty(&schema()).expect("the schema is a JSON value");
    text.push('\n');
    text
}

fn schema() -> Json {
    let tables = tables();
    let mut defs = Map::new();
    for table in &tables {
        defs.insert(table.name.to_owned(), place(table));
    }
    let units = format!("^({TERM_PATTERN})+$");
    defs.insert("duration".to_owned(), json!({ "type": "string", "pattern": units }));
    defs.insert("id".to_owned(), json!({ "type": "string", "pattern": "^[a-z0-9-]{1,64}$" }));
    let image = format!("^[A-Za-z0-9.-]{{1,{IMAGE_LEN_MAX}}}$");
    defs.insert("image".to_owned(), json!({ "type": "string", "pattern": image }));
    defs.insert(
        "node".to_owned(),
        json!({ "type": "string",
            "pattern": "^([a-z0-9]+-)?(server|aggregator|client)(-[1-9][0-9]*|:(all|any|each|rest|leader|follower|target))$" }),
    );
    let share = json!({ "type": "integer", "minimum": 0, "maximum": 1000 });
    defs.insert(
        "share".to_owned(),
        json!({ "anyOf": [
            object(&[("permille", share.clone(), true)]),
            object(&[("min_permille", share.clone(), true), ("max_permille", share, true)]),
        ] }),
    );
    defs.insert("env".to_owned(), env());
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "zipnet scenario",
        "$defs": defs,
        "type": "object",
        "additionalProperties": false,
        "required": ["schema", "title", "prose", "topology", "step"],
        "properties": {
            "schema": { "const": Schema::Two as u8 },
            "open": bool::shape().schema(),
            "mild_faults": bool::shape().schema(),
            "title": sentence(),
            "prose": sentence(),
            "tags": { "type": "array", "items": { "type": "string" } },
            "runbook": { "enum": RUNBOOKS.iter().map(|(name, _)| *name).collect::<Vec<_>>() },
            "judged_by": { "type": "array", "items": names::<Property>(), "minItems": 1 },
            "seeds": { "type": "array", "items": integer(0, u64::MAX), "minItems": 1 },
            "choices": { "type": "array", "items": { "type": "string", "pattern": "^[a-z]+ .+ #[0-9]+( [a-z_]+=[0-9]+)*$" } },
            "limits": object(&[
                ("time_limit", Shape::Duration.schema(), false),
                ("max_events", integer(1, 1_000_000_000), false),
                ("compute_limit", Shape::Duration.schema(), false),
            ]),
            "topology": deployment(&[]),
            "instance": list(deployment(&[("name", json!({ "type": "string", "pattern": "^[a-z0-9]{1,16}$" }), true)])),
            "deployment": object(&[
                ("operators", Vec::<Int<1, { SERVERS_MAX as u64 }>>::shape().schema(), false),
                ("min_operators", MinOperators::shape().schema(), false),
                ("min_servers", MinServers::shape().schema(), false),
                ("min_participants", MinParticipants::shape().schema(), false),
                ("keep", variable_names(), false),
            ]),
            "override": object(&[("layout", Layout::shape().schema(), false), ("deployed", object(&[]), false)]),
            "mutant": object(&[("number", integer(1, u64::MAX), true)]),
            "network": object(&[
                ("latency", Shape::Latency.schema(), false),
                ("loss", Shape::Share.schema(), false),
                ("duplicate", Shape::Share.schema(), false),
                ("reorder", Shape::Share.schema(), false),
                ("bandwidth_kib", Draw::<Int<0, BANDWIDTH_KIB_MAX>>::shape().schema(), false),
                ("compact_records", bool::shape().schema(), false),
                ("ordered", bool::shape().schema(), false),
            ]),
            "tuning": object(&Vec::from_iter(tuning::all().map(|(name, min, max)| (name, integer(min, max), false)))),
            "generated": object(&[
                ("actions", Draw::<Int<1, ACTIONS_MAX>>::shape().schema(), true),
                ("swarm", bool::shape().schema(), false),
                ("mistakes", bool::shape().schema(), false),
                ("features", bool::shape().schema(), false),
                ("attacks", bool::shape().schema(), false),
                ("recommended", bool::shape().schema(), false),
            ]),
            "workload": entries(&[
                ("during", list(reference("id")), false),
                ("do", reference("workload.do"), true),
            ]),
            "fault": entries(&[
                ("during", list(reference("id")), false),
                ("at_once", integer(1, 64), false),
                ("times", integer(1, 64), false),
                ("do", reference("fault.do"), true),
            ]),
            "step": entries(&[
                ("for_each", json!({ "anyOf": [
                    { "enum": ["server", "aggregator", "client"] },
                    { "type": "array", "items": { "$ref": "#/$defs/node" }, "minItems": 1 },
                ] }), false),
                ("with", reference("id"), false),
                ("max_pause", Span::shape().schema(), false),
                ("may_do_nothing", bool::shape().schema(), false),
                ("precaution", sentence(), false),
                ("by_hand", sentence(), false),
                ("page", bool::shape().schema(), false),
                ("except", nodes(), false),
                ("run", sentence(), false),
                ("do", one_or_several("step.do"), false),
                ("until", one_or_several("step.until"), false),
                ("check", one_or_several("step.check"), false),
            ]),
            "expect": entries(&[
                ("always", reference("expect.always"), false),
                ("eventually", reference("expect.eventually"), false),
                ("sometimes", reference("expect.sometimes"), false),
            ]),
            "threshold": entries(&[
                ("metric", names::<Metric>(), true),
                ("stat", names::<Stat>(), true),
                ("min", amount(), false),
                ("max", amount(), false),
            ]),
            "canary": object(&[
                ("defect", names::<Guard>(), true),
                ("nodes", nodes(), false),
                ("property", names::<Property>(), true),
                ("median_seeds", integer(1, 25), false),
            ]),
            "control": object(&[("guard", names::<Guard>(), true), ("nodes", nodes(), false)]),
            "end": object(&[
                ("mechanism", sentence(), false),
                ("ends_stalled", sentence(), false),
                ("leaves", leftovers(), false),
                ("causes", json!({ "type": "array", "items": names::<Cause>(), "minItems": 1 }), false),
            ]),
        },
    })
}

fn leftovers() -> Json {
    let table = object(&[
        ("kind", names::<LeavesKind>(), true),
        ("node", nodes(), false),
        ("setting", sentence(), false),
        ("optional", bool::shape().schema(), false),
    ]);
    json!({ "type": "array", "items": { "anyOf": [LeavesKind::shape().schema(), table] }, "minItems": 1 })
}

fn object(fields: &[(&str, Json, bool)]) -> Json {
    let required: Vec<&str> =
        fields.iter().filter(|(_, _, required)| *required).map(|(name, _, _)| *name).collect();
    let properties: Map<String, Json> =
        fields.iter().map(|(name, schema, _)| ((*name).to_owned(), schema.clone())).collect();
    json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false })
}

/// A list of tables that have `id`, `say` and these fields.
fn entries(fields: &[(&str, Json, bool)]) -> Json {
    list(object(&[&[("id", reference("id"), true), ("say", sentence(), true)], fields].concat()))
}

fn sentence() -> Json {
    json!({ "type": "string", "minLength": 1 })
}

fn integer(min: u64, max: u64) -> Json {
    Shape::Integer { min, max }.schema()
}

fn nodes() -> Json {
    Nodes::shape().schema()
}

fn amount() -> Json {
    json!({ "anyOf": [{ "type": "integer", "minimum": 0 }, { "$ref": "#/$defs/duration" }] })
}

fn list(items: Json) -> Json {
    json!({ "type": "array", "items": items })
}

fn names<W: Word>() -> Json {
    json!({ "enum": W::ALL.iter().map(|(_, name, _)| *name).collect::<Vec<_>>() })
}

fn reference(name: &str) -> Json {
    json!({ "$ref": format!("#/$defs/{name}") })
}

fn one_or_several(name: &str) -> Json {
    json!({ "anyOf": [reference(name), { "type": "array", "items": reference(name), "minItems": 1 }] })
}

/// A table with exactly one of the verbs.
fn place(table: &PlaceTable) -> Json {
    let mut verbs = Map::new();
    for verb in &table.verbs {
        let rows: Vec<&Row> = verb.arguments.iter().chain(&table.common).collect();
        let fields: Vec<(&str, Json, bool)> =
            rows.iter().map(|row| (row.name, argument(row), row.required)).collect();
        let mut schema = object(&fields);
        schema["description"] = json!(description(verb.doc));
        verbs.insert(verb.name.to_owned(), schema);
    }
    json!({ "type": "object", "properties": verbs, "additionalProperties": false, "minProperties": 1, "maxProperties": 1 })
}

fn argument(row: &Row) -> Json {
    let mut schema = row.shape.schema();
    let mut doc = description(row.doc);
    if let Some(default) = row.default {
        doc = format!("{doc} Default: {default}.");
    }
    schema["description"] = json!(doc);
    schema
}

/// A doc comment as plain text, with one line for each paragraph.
fn description(comment: &str) -> String {
    let mut paragraphs = doc::paragraphs(comment);
    paragraphs.extend(doc::examples(comment).map(|example| format!("Example: {example}")));
    paragraphs.join("\n\n")
}

fn deployment(more: &[(&str, Json, bool)]) -> Json {
    let env = || Shape::Env.schema();
    let mut fields = vec![
        ("servers", integer(1, 10_000), true),
        ("aggregators", integer(1, 10_000), true),
        ("clients", integer(1, 10_000), true),
        ("down", nodes(), false),
        ("readers", nodes(), false),
        ("resuming", nodes(), false),
        ("archives", nodes(), false),
        ("relays", nodes(), false),
        ("image", Shape::Image.schema(), false),
        ("guests", nodes(), false),
        ("measured", variable_names(), false),
        ("first_voters", integer(1, 64), false),
        (
            "params",
            object(&[
                ("num_slots", integer(1, 4096), false),
                ("slot_bytes", integer(32, 65_536), false),
                ("tag_len", integer(8, 31), false),
                ("layout", Layout::shape().schema(), false),
                ("row_bytes", RowBytes::shape().schema(), false),
                ("max_message_bytes", MessageBytes::shape().schema(), false),
            ]),
            false,
        ),
        ("env", env(), false),
        ("server_env", env(), false),
        ("aggregator_env", env(), false),
        ("client_env", env(), false),
    ];
    fields.extend(more.iter().cloned());
    object(&fields)
}

fn variable_names() -> Json {
    let variables = VARIABLES.iter().filter(|variable| !is_set_by_engine(variable));
    let names: Vec<_> = variables.map(|variable| variable.name).collect();
    json!({ "type": "array", "items": { "enum": names }, "minItems": 1 })
}

fn env() -> Json {
    let fields: Vec<(&str, Json, bool)> = VARIABLES
        .iter()
        .filter(|variable| !is_set_by_engine(variable))
        .map(|variable| {
            let literal = match variable.holds {
                Holds::Secret => json!({ "type": "string", "pattern": "^(secret:.{1,32})?$" }),
                Holds::Time => json!({ "type": "string", "pattern": format!("^({TERM_PATTERN})*$") }),
                Holds::Count { .. } | Holds::Rounds => json!({ "type": "string", "pattern": "^[0-9]*$" }),
                Holds::NumberOrShare => json!({ "type": "string", "pattern": "^([0-9]+%?)?$" }),
                Holds::Flag => json!({ "type": "string", "pattern": "^(true|false)?$" }),
                _ => json!({ "type": "string" }),
            };
            let schema = json!({ "anyOf": [literal, { "type": "array", "items": literal, "minItems": 1 }] });
            (variable.name, schema, false)
        })
        .collect();
    object(&fields)
}
