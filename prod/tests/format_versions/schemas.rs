//! Within a version, a JSON schema may only gain optional properties, definitions, enum values and alternatives.

use std::collections::BTreeSet;
use std::fs::{self, File};

use flate2::read::GzDecoder;
use serde_json::{Value, json};
use zipnet_facts::formats;

use super::root;
use crate::support::zipnet;

/// Keywords that constrain nothing.
const ANNOTATIONS: [&str; 4] = ["description", "title", "examples", "deprecated"];

/// Changes that accept everything that was accepted before, where this test cannot prove it: the keyword, its
/// released value and its new value, as JSON.
const WIDENED: &[(&str, &str, &str)] = &[
    // Durations may have fractions, several terms and days.
    ("pattern", r#""^[0-9]+(ms|s|m|h)$""#, r#""^([0-9]+(\\.[0-9]+)?(ms|s|m|h|d))+$""#),
    ("pattern", r#""^([0-9]+(ms|s|m|h))?$""#, r#""^([0-9]+(\\.[0-9]+)?(ms|s|m|h|d))*$""#),
    ("pattern", r#""^([0-9]+(\\.[0-9]+)?(ms|s|m|h))+$""#, r#""^([0-9]+(\\.[0-9]+)?(ms|s|m|h|d))+$""#),
    ("pattern", r#""^([0-9]+(\\.[0-9]+)?(ms|s|m|h))*$""#, r#""^([0-9]+(\\.[0-9]+)?(ms|s|m|h|d))*$""#),
    // The check `plan` needs no server for an addition.
    ("required", r#"["node","step","server","rounds"]"#, r#"["node","step","rounds"]"#),
];

#[test]
fn schemas_only_grow_within_a_version() {
    let files = [
        (formats::LOG_LINES, "docs/lines.schema.json".to_owned()),
        (formats::RESULTS, format!("reports/schema/results.v{}.json", formats::RESULTS.version)),
        (formats::SCENARIO, format!("scenarios/schema/scenario.v{}.json", formats::SCENARIO.version)),
    ];
    let files = files.map(|(format, path)| {
        let current: Value = serde_json::from_slice(&fs::read(root().join(&path)).unwrap()).unwrap();
        (format, path, current)
    });
    let printed = (
        formats::DEPLOYMENT,
        "`zipnet deployment schema`".to_owned(),
        zipnet(&["deployment", "schema"]).json(),
    );
    for (format, path, current) in files.into_iter().chain([printed]) {
        let name = format!("schemas/{}.v{}.json.gz", format.name, format.version);
        let releases = fs::read_dir(root().join("prod/tests/fixtures")).unwrap();
        let copies = releases.filter_map(|release| File::open(release.unwrap().path().join(&name)).ok());
        let copies: Vec<Value> =
            copies.map(|file| serde_json::from_reader(GzDecoder::new(file)).unwrap()).collect();
        assert!(!copies.is_empty(), "no folder of prod/tests/fixtures has {name}: add a copy of {path}");
        for released in copies {
            let breaks = breaks(&released, &current, format.name);
            assert!(
                breaks.is_empty(),
                "\n{}\n\n{path} has changed in a way that is not an addition. Undo the change, or raise the\n\
                 version in core/facts/src/formats.rs and follow \"Change a format\" in docs/reference/compatibility.md.\n\
                 If a keyword only accepts more than before, list it in WIDENED in {}.\n",
                breaks.join("\n"),
                file!()
            );
        }
    }
}

#[test]
fn additions_pass_and_other_changes_do_not() {
    let old = json!({
        "properties": { "title": { "type": "string" }, "kind": { "enum": ["a"] } },
        "required": ["title"],
        "oneOf": [{ "const": 1 }],
    });
    for (pointer, value, is_addition) in [
        ("/properties/title", json!({ "type": "string", "description": "Any." }), true),
        (
            "/properties",
            json!({ "title": { "type": "string" }, "kind": { "enum": ["a"] }, "more": {} }),
            true,
        ),
        ("/properties/kind/enum", json!(["b", "a"]), true),
        ("/oneOf", json!([{ "const": 2 }, { "const": 1 }]), true),
        ("/properties", json!({ "kind": { "enum": ["a"] } }), false),
        ("/properties/title/type", json!("integer"), false),
        ("/properties/title", json!({ "type": "string", "minLength": 1 }), false),
        ("/properties/kind/enum", json!(["b"]), false),
        ("/required", json!(["title", "kind"]), false),
        ("/required", json!([]), false),
        ("/oneOf", json!([{ "const": 2 }]), false),
    ] {
        let mut new = old.clone();
        *new.pointer_mut(pointer).unwrap() = value;
        assert_eq!(breaks(&old, &new, "").is_empty(), is_addition, "{new}");
        assert_eq!(breaks(&old, &json!({"anyOf": [new]}), "").is_empty(), is_addition, "any of {new}");
    }
}

/// The changes from one schema to another that are not additions.
fn breaks(old: &Value, new: &Value, path: &str) -> Vec<String> {
    let (Some(old_keywords), Some(new_keywords)) = (old.as_object(), new.as_object()) else {
        return if old == new { Vec::new() } else { vec![format!("{path} is gone or has changed")] };
    };
    // A schema may become one of several alternatives, if no other keyword restricts them.
    let alternatives = new["anyOf"].as_array().filter(|_| new_keywords.len() == 1);
    if alternatives.into_iter().flatten().any(|alternative| breaks(old, alternative, path).is_empty()) {
        return Vec::new();
    }
    let keywords: BTreeSet<_> = old_keywords.keys().chain(new_keywords.keys()).map(String::as_str).collect();
    let mut found = Vec::new();
    for keyword in keywords.into_iter().filter(|keyword| !ANNOTATIONS.contains(keyword)) {
        let (old, new, path) = (&old[keyword], &new[keyword], format!("{path}/{keyword}"));
        if WIDENED.contains(&(keyword, old.to_string().as_str(), new.to_string().as_str())) {
            continue;
        }
        match (keyword, old, new) {
            ("properties" | "patternProperties" | "$defs", Value::Object(named), _) => {
                for (name, old) in named {
                    found.extend(breaks(old, &new[name], &format!("{path}/{name}")));
                }
            }
            ("properties" | "$defs", Value::Null, _) => {}
            ("items" | "additionalProperties" | "propertyNames", ..) => found.extend(breaks(old, new, &path)),
            ("oneOf" | "anyOf" | "allOf", Value::Array(olds), Value::Array(news))
                if keyword != "allOf" || olds.len() == news.len() =>
            {
                for (index, old) in olds.iter().enumerate() {
                    let path = format!("{path}/{index}");
                    let closest = news.iter().map(|new| breaks(old, new, &path)).min_by_key(Vec::len);
                    found.extend(closest.unwrap_or_else(|| vec![format!("{path} is gone")]));
                }
            }
            ("enum" | "required", Value::Array(olds), Value::Array(news))
                if olds.iter().all(|old| news.contains(old))
                    && (keyword == "enum" || olds.len() == news.len()) => {}
            // A default object gains a field with its type.
            ("default", Value::Object(fields), _) if fields.iter().all(|(name, old)| new[name] == *old) => {}
            _ if old == new => {}
            _ => found.push(format!("{path} was {old} and is {new}")),
        }
    }
    found
}
