//! Generates the verbs and values in `docs/reference/scenario-format.md` and `docs/internals/scenario-language.md`, and
//! the properties in `docs/reference/simulator.md`. Tests that they are up to date and that the examples are valid.

use crate::body::{Argument, Shape};
use crate::doc;
use crate::node::Nodes;
use crate::omission::Omission;
use crate::verbs::{Always, PlaceTable, Row, Verb, Verbs as _, tables};
use crate::words::{
    Apply, Cause, Corruption, Damage, Deviation, Disk, DiskFate, Foretold, Hosting, Layout, Leftover,
    LogEvent, Metric, Outcome, Plan, Platform, Property, Reason, Route, Signal, Since, State, Subject,
    Update, Word,
};

#[path = "../../../core/facts/src/manual.rs"]
mod manual;

// Both paths also work as links on either page.
const USERS: &str = "../reference/scenario-format.md";
const INTERNALS: &str = "../internals/scenario-language.md";

/// The check that has its whole entry on the users' page.
const GOAL: &str = "runs-with";

/// The verbs that an operator's procedure needs, by place. The users' page has a table of them.
const PROCEDURE_VERBS: [(&str, &str); 6] = [
    (
        "step.do",
        "start stop crash restart wait wipe change-address publish partition heal upgrade admit skip-days",
    ),
    (
        "step.until",
        "rounds-finalized log-event leader voters registered stalled status refused outcome metric readiness",
    ),
    (
        "step.check",
        "exit-code leaders voters no-round-finalized log-event no-log-event status readiness group-id same-log \
         registry roster metric round-numbers-continue log-order announced-departure plan wiped \
         opens-no-past-round",
    ),
    ("fault.do", "crash partition slow lossy pause slow-disk repeat"),
    ("workload.do", "publish"),
    ("expect.sometimes", "round-abandoned round-stalled leader-changed fault-fired"),
];

/// The nodes that examples may name.
const TOPOLOGY: &str = "[topology]\nservers = 4\naggregators = 2\nclients = 4";
/// What some verbs need besides, but a deployment that commands found cannot have.
const ARCHIVE_AND_GUESTS: &str = "archives = ['client-4']\nimage = 'v1'";

#[test]
fn the_reference_of_verbs_is_current() {
    for table in tables() {
        manual::assert_current(INTERNALS, table.name, &(common(&table) + &verbs(&table)));
        if !procedure_verbs(&table).is_empty() {
            manual::assert_current(USERS, table.name, &overview(&table));
        }
        if let Some(goal) = table.verbs.iter().find(|verb| verb.name == GOAL) {
            manual::assert_current(USERS, "goal", &entry(&table, goal));
        }
    }

    let section = |(title, shape): &(&str, Shape)| format!("### {title}\n\n{}\n", values(shape));
    manual::assert_current(INTERNALS, "values", &value_lists().iter().map(section).collect::<String>());
    manual::assert_current(INTERNALS, "leftovers", &words::<Leftover>());
    manual::assert_current(INTERNALS, "omissions", &words::<Omission>());

    // The metrics that nodes export have a page of their own.
    let metrics = Metric::ALL.iter().map(|&(_, name, doc)| (name, doc));
    let simulated = metrics.filter(|(name, _)| !name.starts_with("zipnet_") && !name.starts_with("mosaik_"));
    manual::assert_current(INTERNALS, "metrics", &meanings("metric", simulated));
}

#[test]
fn the_reference_of_properties_is_current() {
    let verbs = Always::table();
    let properties = Property::ALL.iter().map(|&(_, name, doc)| (name, doc));
    let without_verb = properties.filter(|(name, _)| verbs.iter().all(|verb| verb.name != *name));
    let all = verbs.iter().map(|verb| (verb.name, verb.doc)).chain(without_verb);
    manual::assert_current("simulator.md", "properties", &meanings("property", all));
}

#[test]
fn every_verb_has_a_valid_example() {
    for table in tables() {
        let (header, key) = table.name.split_once('.').expect("a place is a key of a table");
        for verb in entries(&table) {
            let example = example(verb);
            assert!(example.starts_with(&format!("{key}.{} = ", verb.name)), "{example} shows another verb");
            assert_valid(&format!("[[{header}]]\nid = 'example'\nsay = 'An example.'\n{example}"));
        }
    }
}

#[test]
fn the_examples_of_tables_are_valid() {
    let users = include_str!("../../../docs/reference/scenario-format.md");
    let internals = include_str!("../../../docs/internals/scenario-language.md");
    for page in [users, internals] {
        let examples = Vec::from_iter(doc::examples(page).filter(|example| example.starts_with('[')));
        assert!(!examples.is_empty());
        for example in examples {
            assert_valid(example);
        }
    }
}

/// Reads these tables as part of a scenario that has the nodes, steps and fault that examples name.
fn assert_valid(example: &str) {
    let topology = if example.contains("[topology]") { "" } else { TOPOLOGY };
    let extras = if topology.is_empty() || example.contains("\nrun = ") { "" } else { ARCHIVE_AND_GUESTS };
    let step = |id| format!("[[step]]\nid = '{id}'\nsay = 'Wait.'\ndo.wait.for = '1m'");
    let schema = if example.contains("rounds-went-on") { "schema = 1" } else { "schema = 2" };
    let text = [
        schema,
        "title = 'Example'\nprose = 'An example.'",
        topology,
        extras,
        "[[fault]]\nid = 'power-cut'\nsay = 'A server loses power.'",
        "do.crash = { target = 'server:any', mean_gap = '10s', down = '1s' }",
        &step("healthy"),
        example,
        &step("restart"),
    ];
    if let Err(errors) = crate::read("example", &text.join("\n")) {
        panic!("this example is invalid:\n{example}\n\n{}", errors[0]);
    }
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
        ("Route", Route::shape()),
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

fn procedure_verbs(table: &PlaceTable) -> Vec<&Verb> {
    let listed = PROCEDURE_VERBS.iter().filter(|(place, _)| *place == table.name);
    let names = listed.flat_map(|(_, names)| names.split(' '));
    let find = |name| table.verbs.iter().find(|verb| verb.name == name);
    names.map(|name| find(name).unwrap_or_else(|| panic!("`{}` has no verb `{name}`", table.name))).collect()
}

/// The users' table of a place, which only names the arguments.
fn overview(table: &PlaceTable) -> String {
    let mut text = "| verb | arguments | meaning |\n|---|---|---|\n".to_owned();
    for verb in procedure_verbs(table) {
        let arguments = Vec::from_iter(own_rows(table, verb).into_iter().map(short_argument)).join(", ");
        text += &format!("| `{}` | {arguments} | {} |\n", verb.name, summary(verb.name, verb.doc));
    }
    text
}

/// The entries of a place on the page of internals.
fn verbs(table: &PlaceTable) -> String {
    entries(table).filter(|verb| verb.name != GOAL).map(|verb| entry(table, verb)).collect()
}

/// A verb's example and arguments, and its meaning unless the users' table has it.
fn entry(table: &PlaceTable, verb: &Verb) -> String {
    let title = if procedure_verbs(table).contains(&verb) {
        format!("[**`{}`**]({USERS}#{})", verb.name, users_section(table))
    } else {
        format!("**`{}`**: {}", verb.name, summary(verb.name, verb.doc))
    };
    let arguments: String = own_rows(table, verb).into_iter().map(argument).collect();
    let text = format!("{title}\n\n```toml\n{}\n```\n\n{arguments}", example(verb));
    format!("{}\n\n", text.trim_end())
}

/// The anchor of the users' table of a place.
fn users_section(table: &PlaceTable) -> &'static str {
    match table.name {
        "step.do" => "actions",
        "step.until" => "conditions",
        "step.check" => "checks",
        "fault.do" => "faults",
        "workload.do" => "workloads",
        _ => "expectations",
    }
}

fn own_rows<'a>(table: &PlaceTable, verb: &'a Verb) -> Vec<&'a Row> {
    let common = common_rows(table);
    verb.arguments.iter().filter(|row| !common.contains(row)).collect()
}

/// The verbs that have an entry in the section of this place.
fn entries(table: &PlaceTable) -> impl Iterator<Item = &Verb> {
    table.verbs.iter().filter(|verb| match table.name {
        // The conditions are listed once, under `until`.
        "expect.eventually" => false,
        // The list of properties lacks only their arguments.
        "expect.always" => !verb.arguments.is_empty(),
        _ => true,
    })
}

fn example(verb: &Verb) -> &'static str {
    let example = doc::examples(verb.doc).next();
    example.unwrap_or_else(|| panic!("the doc comment of `{}` needs an example in a TOML block", verb.name))
}

fn argument(row: &Row) -> String {
    let presence = match row.default {
        Some(default) => format!("; default `{}`", default.replace('\'', "\"")),
        None if row.required => String::new(),
        None => "; optional".to_owned(),
    };
    format!("- `{}` ({}{presence}): {}\n", row.name, kind(&row.shape), summary(row.name, row.doc))
}

/// An argument's name, in bold if it is required.
fn short_argument(row: &Row) -> String {
    match row.default {
        Some(default) => format!("`{}={}`", row.name, default.replace('\'', "\"")),
        None if row.required => format!("**`{}`**", row.name),
        None => format!("`{}`", row.name),
    }
}

/// The short name of an argument's type, with a link to its values if it has a list of them.
fn kind(shape: &Shape) -> String {
    if let Some((title, _)) = value_lists().iter().find(|(_, listed)| listed == shape) {
        let title = title.to_lowercase();
        return format!("[{title}](#{})", title.replace(' ', "-"));
    }
    match shape {
        _ if *shape == LogEvent::shape() => "[log event](../reference/log-events.md#events)".to_owned(),
        _ if *shape == Cause::shape() => "[cause](#cause)".to_owned(),
        _ if *shape == Metric::shape() => "[metric](#metric)".to_owned(),
        _ if *shape == Nodes::shape() => "nodes".to_owned(),
        Shape::Integer { min, max } => format!("{min} to {max}"),
        Shape::Duration => "duration".to_owned(),
        Shape::Text => "text".to_owned(),
        Shape::Node => "one node".to_owned(),
        Shape::Image => "image name".to_owned(),
        Shape::Env => format!("[variables]({USERS}#settings)"),
        Shape::Share => format!("[probability]({USERS}#network)"),
        Shape::Latency => format!("[latency]({USERS}#network)"),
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
    meanings("value", words.iter().copied())
}

fn words<W: Word>() -> String {
    meanings("value", W::ALL.iter().map(|&(_, name, doc)| (name, doc.trim())))
}

/// A table of names and the summaries of their doc comments.
fn meanings<'a>(title: &str, entries: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let rows = entries.map(|(name, doc)| format!("| `{name}` | {} |\n", summary(name, doc)));
    format!("| {title} | meaning |\n|---|---|\n{}", rows.collect::<String>())
}

/// The first paragraph of a doc comment.
fn summary(name: &str, comment: &str) -> String {
    manual::meaning(name, &doc::paragraphs(comment)[0]).to_owned()
}
