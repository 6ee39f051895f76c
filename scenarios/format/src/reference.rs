//! Generates the lists of verbs and values in `docs/reference/scenario-format.md`, and tests that they are up to date.

use crate::body::{Argument, Shape};
use crate::node::Nodes;
use crate::verbs::{PlaceTable, Row, tables};
use crate::words::{
    Apply, Cause, Corruption, Damage, Deviation, Disk, DiskFate, Foretold, Hosting, Layout, Leftover,
    LogEvent, Metric, Outcome, Plan, Platform, Reason, Signal, Since, State, Subject, Update,
};

#[path = "../../../core/facts/src/manual.rs"]
mod manual;

const PAGE: &str = "scenario-format.md";

#[test]
fn the_reference_of_verbs_is_current() {
    for table in tables() {
        // The conditions are listed once, under `until`.
        let verbs = if table.name == "expect.eventually" { String::new() } else { verbs(&table) };
        manual::assert_current(PAGE, table.name, &(common(&table) + &verbs));
    }
    let section = |(title, shape): &(&str, Shape)| format!("### {title}\n\n{}\n", values(shape));
    manual::assert_current(PAGE, "values", &value_lists().iter().map(section).collect::<String>());
    manual::assert_current(PAGE, "leftovers", &values(&Leftover::shape()));
}

/// The lists of values that arguments take, with the title of each one's section.
fn value_lists() -> Vec<(&'static str, Shape)> {
    vec![
        ("Signal", Signal::shape()),
        ("Initial state", State::shape()),
        ("Fate of writes", DiskFate::shape()),
        ("Disk condition", Disk::shape()),
        ("Page damage", Damage::shape()),
        ("Web server behavior", Hosting::shape()),
        ("File corruption", Corruption::shape()),
        ("Layout", Layout::shape()),
        ("Binary behavior", Apply::shape()),
        ("Platform condition", Platform::shape()),
        ("Collateral update", Update::shape()),
        ("Deviation", Deviation::shape()),
        ("Start of a count", Since::shape()),
        ("Outcome", Outcome::shape()),
        ("Planned change", Plan::shape()),
        ("Prediction", Foretold::shape()),
        ("Subject of agreement", Subject::shape()),
        ("Reason", Reason::shape()),
        ("Cause", Cause::shape()),
        ("Metric", Metric::shape()),
    ]
}

/// The arguments that every verb of a place takes.
fn common_rows(table: &PlaceTable) -> Vec<&Row> {
    let is_in_all = |row: &&Row| {
        table.verbs.len() > 1
            && table.verbs.iter().all(|verb| verb.arguments.iter().any(|own| own.name == row.name))
    };
    table.verbs[0].arguments.iter().filter(is_in_all).chain(&table.common).collect()
}

fn common(table: &PlaceTable) -> String {
    let rows: String = common_rows(table).into_iter().map(argument).collect();
    if rows.is_empty() { rows } else { format!("Each one takes these arguments:\n\n{rows}\n") }
}

fn verbs(table: &PlaceTable) -> String {
    let common = common_rows(table);
    let mut text = if common.is_empty() { String::new() } else { "These are the verbs:\n\n".to_owned() };
    for verb in &table.verbs {
        text += &format!("- **`{}`**: {}\n", verb.name, manual::meaning(verb.name, verb.doc));
        let own = verb.arguments.iter().filter(|row| !common.contains(row));
        text.extend(own.map(|row| format!("  {}", argument(row))));
    }
    text
}

fn argument(row: &Row) -> String {
    let presence = match row.default {
        Some(default) => format!("default `{}`", default.replace('\'', "\"")),
        None if row.required => "required".to_owned(),
        None => "optional".to_owned(),
    };
    format!("- `{}` ({}; {presence}): {}\n", row.name, kind(&row.shape), manual::meaning(row.name, row.doc))
}

/// The short name of an argument's type, with a link to its values if it has a list of them.
fn kind(shape: &Shape) -> String {
    if let Some((title, _)) = value_lists().iter().find(|(_, listed)| listed == shape) {
        let title = title.to_lowercase();
        return format!("[{title}](#{})", title.replace(' ', "-"));
    }
    match shape {
        _ if *shape == LogEvent::shape() => "[log event](log-events.md#events)".to_owned(),
        _ if *shape == Nodes::shape() => "nodes".to_owned(),
        Shape::Integer { min, max } => format!("{min} to {max}"),
        Shape::Duration => "duration".to_owned(),
        Shape::Text => "text".to_owned(),
        Shape::Node => "one node".to_owned(),
        Shape::Image => "image name".to_owned(),
        Shape::Env => "[variables](#variables)".to_owned(),
        Shape::Share => "[probability](#network)".to_owned(),
        Shape::Latency => "[latency](#network)".to_owned(),
        Shape::Truth | Shape::Step | Shape::Fault => shape.words(),
        Shape::Word(words) => panic!("`value_lists` lacks the list {words:?}"),
        Shape::Either(first, second) => match &**first {
            // The argument's own description explains these words.
            Shape::Word(words) => {
                let names: Vec<_> = words.iter().map(|(name, _)| format!("`\"{name}\"`")).collect();
                format!("{} or {}", names.join(", "), kind(second))
            }
            first => format!("{} or {}", kind(first), kind(second)),
        },
        Shape::List(item) => format!("{}, as a list", kind(item)),
        Shape::Drawn(literal) => format!("{}, fixed or random", kind(literal)),
    }
}

fn values(shape: &Shape) -> String {
    let Shape::Word(words) = shape else { panic!("{shape:?} is not a list of values") };
    let rows = words.iter().map(|(name, doc)| format!("| `{name}` | {} |\n", manual::meaning(name, doc)));
    format!("| value | meaning |\n|---|---|\n{}", rows.collect::<String>())
}
