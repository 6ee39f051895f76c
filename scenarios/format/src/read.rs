//! Parses and validates a scenario file, producing a [`Scenario`] or a list of all its errors.

use std::collections::{BTreeMap, BTreeSet};

use toml::de::DeTable;

use crate::argument::text;
use crate::body::{Argument as _, Body};
use crate::choice::{Choice, EXAMPLE};
use crate::diagnostic::{Diagnostic, Kind};
use crate::floors::Floors;
use crate::node::Role;
use crate::reader::{Place, Reader};
use crate::runbook::{FORMER_PAGE, RUNBOOKS};
use crate::scenario::{
    Amount, Canary, Control, Deployment, End, Expect, Expectation, Fault, Generated, Limits, Network,
    Scenario, Schema, Step, StepId, Threshold, Workload,
};
use crate::tuning::Tuning;
use crate::value::{Int, Span};
use crate::verbs::{Do, WorkloadDo, read_call};
use crate::words::{Deviation, Metric, Property, Stat, Word as _};

mod commands;
mod deviations;
mod effect;
mod mutant;
mod rehearsal;
mod setup;
mod step;
mod tables;
mod timeline;
mod topology;
mod version;

pub use effect::can_take_effect;
use setup::Setup;
use step::condition_fits;
use tables::{act, calls, each, id, one, one_or_defaults, optional_sentence, sentence};

/// Reads a scenario, or returns all its errors in file order. Faults, deviations and selectors that cannot take effect are
/// reported once the file has no other error.
pub fn read(file: &str, text: &str) -> Result<Scenario, Vec<Diagnostic>> {
    let scenario = read_recorded(file, text)?;
    let mut reader = Reader::new(file, text);
    effect::check(&mut reader, &scenario);
    if reader.diagnostics.is_empty() { Ok(scenario) } else { Err(reader.into_diagnostics()) }
}

/// Like [`read`], for the scenario of a run that was recorded or generated. Its faults and deviations need not take effect.
pub fn read_recorded(file: &str, text: &str) -> Result<Scenario, Vec<Diagnostic>> {
    let mut reader = Reader::new(file, text);
    let (root, errors) = DeTable::parse_recoverable(text);
    if !errors.is_empty() {
        for error in errors {
            let span = error.span().unwrap_or(0..0);
            reader.error(Kind::Syntax, span, "TOML 1.0", error.message().replace('\n', ", "));
        }
        return Err(reader.into_diagnostics());
    }
    let scenario = root_of(&mut reader, root.get_ref());
    match scenario {
        Some(scenario) if reader.diagnostics.is_empty() => Ok(scenario),
        Some(_) | None => Err(reader.into_diagnostics()),
    }
}

/// An error that a caller has found in a scenario which was read from this text.
#[must_use]
pub fn error_at(file: &str, text: &str, place: Place, expected: &str, found: &str) -> Vec<Diagnostic> {
    let mut reader = Reader::new(file, text);
    reader.error(Kind::Syntax, reader.word_at(place), expected, found);
    reader.into_diagnostics()
}

fn root_of(reader: &mut Reader<'_>, root: &DeTable<'_>) -> Option<Scenario> {
    let mut body = Body::new(reader, root, 0..0);
    let schema = version::read(&mut body);
    let title = sentence(&mut body, "title");
    let prose = sentence(&mut body, "prose");
    let tags = body.take::<Option<Vec<String>>>("tags", None);
    let judged_by = body.take::<Option<Vec<Property>>>("judged_by", None);
    let seeds = body.take::<Option<Vec<Int<0, { u64::MAX }>>>>("seeds", None);
    let choices = choices(&mut body);
    let limits = one_or_defaults(&mut body, "limits", limits);
    let mut deployments = topology::deployments(&mut body);
    let setup = Setup::read(&mut body, deployments.as_deref().unwrap_or_default());
    if let Some(setup) = &setup {
        setup.size_rounds(deployments.as_deref_mut().unwrap_or_default());
    }
    let runbook = runbook(&mut body, deployments.as_ref().and_then(|all| all.first()));
    let network = one_or_defaults(&mut body, "network", network);
    let tuning = one(&mut body, "tuning", Tuning::read);
    let generated = one(&mut body, "generated", |body| {
        let place = body.reader.place(body.span().start);
        let actions = body.take("actions", None);
        // Stored scenarios have the other keys. Every procedure has mistakes now, and `features` covers the rest.
        let [features, swarm, attacks, recommended, mistakes] =
            ["features", "swarm", "attacks", "recommended", "mistakes"]
                .map(|key| body.take::<bool>(key, Some("false")));
        mistakes?;
        Some(Generated {
            place,
            actions: actions?,
            features: features? || swarm? || attacks? || recommended?,
        })
    });

    collect_ids(&mut body);
    collect_images(&mut body);
    let room = deployments
        .iter()
        .flatten()
        .map(|deployment| deployment.params.payload_len())
        .min()
        .unwrap_or(u64::MAX);
    let workloads = each(&mut body, "workload", |body, place| workload(body, place, room));
    let faults = each(&mut body, "fault", fault);
    let mild_faults = match body.reader.schema {
        Schema::One => Some(false),
        Schema::Two => body.take("mild_faults", Some("true")),
    };
    let steps = step::steps(&mut body);
    if let Some(Some(_)) = generated {
        only_waits(&mut body, steps.as_deref().unwrap_or_default());
    }
    let overruled = overruled(steps.as_deref().unwrap_or_default());
    let expects = each(&mut body, "expect", |body, place| {
        let span = body.span();
        let found = expect(body, place)?;
        if let Expectation::Always(always) = &found.what
            && let Some(deviation) = overruled.get(always.verb())
        {
            let expected = format!("a property that is guaranteed despite \"{deviation}\"");
            body.reader.error(Kind::Unreachable, span, expected, format!("`{}`", always.verb()));
            return None;
        }
        if let Expectation::Always(always) = &found.what
            && let Some(Some(judged)) = &judged_by
            && judged.iter().all(|property| property.name() != always.verb())
        {
            let found = format!("`{}`", always.verb());
            body.reader.error(Kind::Unreachable, span, "a property of `judged_by`", found);
            return None;
        }
        Some(found)
    });
    let thresholds = each(&mut body, "threshold", threshold);
    let canary = one(&mut body, "canary", |body| {
        let defect = body.take("defect", None);
        let nodes = body.take("nodes", None);
        let property = body.take("property", None);
        let median_seeds = body.take::<Option<Int<1, 25>>>("median_seeds", None)?.map(Int::get);
        Some(Canary { defect: defect?, nodes: nodes?, property: property?, median_seeds })
    });
    let control = one(&mut body, "control", |body| {
        let guard = body.take("guard", None);
        let nodes = body.take("nodes", None);
        Some(Control { guard: guard?, nodes: nodes? })
    });
    let end_table = body.reader.schema.end_table();
    let end = one(&mut body, end_table, end);
    let mutant = one(&mut body, "mutant", |body| body.take::<Int<0, { u64::MAX }>>("number", None));
    body.finish();
    let mut scenario = Scenario {
        schema: schema?,
        mistake: None,
        title: title?,
        prose: prose?,
        tags: tags?.unwrap_or_default(),
        runbook: runbook?,
        judged_by: judged_by?,
        seeds: seeds?.into_iter().flatten().map(Int::get).collect(),
        choices: choices?,
        limits: limits?,
        deployments: deployments?,
        hardened: false,
        recommended: None,
        operators: Vec::new(),
        floors: Floors::default(),
        exact_lists: false,
        layout: None,
        network: network?,
        tuning: tuning?,
        generated: generated?,
        workloads: workloads?,
        faults: faults?,
        mild_faults: mild_faults?,
        steps: steps?,
        expects: expects?,
        thresholds: thresholds?,
        canary: canary?,
        control: control?,
        end: end?.unwrap_or_default(),
    };
    scenario.exact_lists = is_complete(root) && admits_newcomer(&scenario);
    setup?.apply(&mut scenario, &mut Body::new(reader, root, 0..0));
    rehearsal::upgrade(&mut scenario);
    commands::check(reader, &scenario);
    match mutant? {
        Some(number) => mutant::select(&scenario, number.get(), &mut Body::new(reader, root, 0..0)),
        None => Some(scenario),
    }
}

/// Whether `[strict]` has `complete = true`, which in schema 1 also decides the first allow-lists.
fn is_complete(root: &DeTable<'_>) -> bool {
    let complete = root.get("strict").and_then(|table| table.get_ref().get("complete"));
    complete.and_then(|value| value.get_ref().as_bool()).unwrap_or(false)
}

fn admits_newcomer(scenario: &Scenario) -> bool {
    let main = scenario.main();
    let has_newcomer = (1..=main.clients).any(|number| !main.starts(Role::Client, number));
    let mut actions = scenario.steps.iter().flat_map(|step| &step.acts);
    has_newcomer && actions.any(|action| matches!(action.verb, Do::AllowClients { .. }))
}

/// Generated actions assume the initial topology, so the steps before them may only wait.
fn only_waits(body: &mut Body<'_, '_, '_>, steps: &[Step]) {
    let mut acts = steps.iter().flat_map(|step| &step.acts);
    if let Some(act) = acts.find(|act| !act.verb.is_wait()) {
        let span = body.value_span("generated");
        let expected = "steps that only `wait`, because the seed generates the other actions";
        body.reader.error(Kind::Unreachable, span, expected, format!("`{}`", act.verb.verb()));
    }
}

/// The properties that the deviations in these steps void, each with the deviation that voids it.
fn overruled(steps: &[Step]) -> BTreeMap<&'static str, Deviation> {
    let acts = steps.iter().flat_map(|step| &step.acts);
    let deviations = acts.filter_map(|act| match &act.verb {
        Do::Lie { deviation, .. } => Some(*deviation),
        _ => None,
    });
    let properties =
        |deviation: Deviation| deviation.overrules().iter().map(move |of| (of.name(), deviation));
    deviations.flat_map(properties).collect()
}

fn limits(body: &mut Body<'_, '_, '_>) -> Option<Limits> {
    let time = body.take::<Span>("time_limit", Some(version::default_time_limit(body.reader.schema)));
    let events = body.take::<Int<1, 1_000_000_000>>("max_events", Some("5000000"));
    let compute = body.take::<Span>("compute_limit", Some("'10s'"));
    if compute.is_some_and(|limit| limit.millis() < 1_000) {
        let span = body.value_span("compute_limit");
        body.reader.error(Kind::OutOfRange, span, "at least 1s", "a time that honest nodes may need");
    }
    Some(Limits { time_limit: time?, max_events: events?.get(), compute_limit: compute? })
}

fn end(body: &mut Body<'_, '_, '_>) -> Option<End> {
    let mechanism = optional_sentence(body, "mechanism");
    let ends_stalled = optional_sentence(body, "ends_stalled");
    let leaves = body.take::<Option<Vec<_>>>("leaves", None);
    let causes = body.take::<Option<Vec<_>>>("causes", None);
    match body.reader.schema {
        Schema::One => _ = body.take::<Option<bool>>("complete", None),
        Schema::Two => body.refuse("complete", "no such key, because omissions always fail"),
    }

    Some(End {
        mechanism: mechanism?,
        ends_stalled: ends_stalled?,
        leaves: leaves?.unwrap_or_default(),
        place: body.value("leaves").map(|value| body.reader.place(value.span().start)),
        causes: causes?.unwrap_or_default(),
    })
}

fn runbook(body: &mut Body<'_, '_, '_>, main: Option<&Deployment>) -> Option<Option<String>> {
    let Some(value) = body.value("runbook") else {
        return Some(None);
    };
    let name = String::read(body.reader, value)?;
    let Some((_, least)) = RUNBOOKS.iter().find(|(known, _)| *known == name) else {
        let known = RUNBOOKS.iter().map(|(known, _)| *known).filter(|known| known.starts_with("procedures/"));
        let known = known.filter(|known| *known != FORMER_PAGE);
        body.reader.unknown(Kind::UnknownWord, value.span(), "the name of a procedure page", &name, known);
        return None;
    };
    if let Some(main) = main.filter(|main| main.servers < *least) {
        let expected = format!("at least {least} servers for this procedure");
        let found = format!("`servers = {}`", main.servers);
        body.reader.error(Kind::ImpossibleTopology, value.span(), expected, found);
        return None;
    }
    Some(Some(name))
}

fn network(body: &mut Body<'_, '_, '_>) -> Option<Network> {
    const LATENCY: &str = "{ median = '20ms', p99 = '150ms' }";
    const NONE: &str = "{ permille = 0 }";
    let latency = body.take("latency", Some(LATENCY));
    let loss = body.take("loss", Some(NONE));
    let duplicate = body.take("duplicate", Some(NONE));
    let reorder = body.take("reorder", Some(NONE));
    let bandwidth = body.take("bandwidth_kib", Some("0"));
    let compact_records = body.take("compact_records", Some("false"));
    let ordered = body.take("ordered", Some("false"));
    Some(Network {
        latency: latency?,
        loss: loss?,
        duplicate: duplicate?,
        reorder: reorder?,
        bandwidth_kib: bandwidth?,
        compact_records: compact_records?,
        ordered: ordered?,
    })
}

/// Collects all ids before references to them are read, and reports duplicates.
fn collect_ids(body: &mut Body<'_, '_, '_>) {
    let mut seen: BTreeSet<String> = BTreeSet::new();
    for table in ["step", "fault", "workload", "expect", "threshold"] {
        let Some(items) = body.value(table).and_then(|value| value.get_ref().as_array()) else {
            continue;
        };
        for item in items {
            let Some(value) = item.get_ref().get("id") else {
                continue;
            };
            let Some(id) = value.get_ref().as_str() else {
                continue;
            };
            if !seen.insert(id.to_owned()) {
                let found = format!("`{}` again", id.escape_debug());
                body.reader.error(Kind::DuplicateId, value.span(), "a unique id", found);
            }
            match table {
                "step" => body.reader.steps.push(id.to_owned()),
                "fault" => body.reader.faults.push(id.to_owned()),
                _ => {}
            }
        }
    }
}

/// Collects the images that nodes boot, before any `admit` that refers to them is read.
fn collect_images(body: &mut Body<'_, '_, '_>) {
    let deployments = [calls(body.value("topology")), calls(body.value("instance"))].concat();
    let first = deployments.into_iter().filter_map(|deployment| deployment.get_ref().get("image"));
    body.reader.images = first.map(|image| image.get_ref().as_str().unwrap_or_default().to_owned()).collect();
    if body.reader.images.is_empty() {
        return;
    }
    for step in calls(body.value("step")) {
        for call in calls(step.get_ref().get("do")) {
            let image = call.get_ref().get("upgrade").and_then(|upgrade| upgrade.get_ref().get("image"));
            let image = image.and_then(|image| image.get_ref().as_str());
            body.reader.images.extend(image.map(str::to_owned));
        }
    }
}

/// `room` is how many bytes a payload may have.
fn workload(body: &mut Body<'_, '_, '_>, place: Place, room: u64) -> Option<Workload> {
    let id = id(body);
    let say = sentence(body, "say");
    let during = body.take::<Option<Vec<StepId>>>("during", None);
    let act = act(body, "workload.do");
    if let Some(WorkloadDo::Publish { payload_bytes, .. }) = &act {
        let greatest = payload_bytes.0.greatest().get();
        if greatest > room {
            let span = body.key_span("do");
            let expected =
                format!("payloads of at most {room} bytes, which is the longest that a round carries");
            body.reader.error(Kind::OutOfRange, span, expected, format!("{greatest} bytes"));
        }
    }
    Some(Workload { id: id?, say: say?, place, during: during?.unwrap_or_default(), act: act? })
}

fn fault(body: &mut Body<'_, '_, '_>, place: Place) -> Option<Fault> {
    let id = id(body);
    let say = sentence(body, "say");
    let during = body.take::<Option<Vec<StepId>>>("during", None);
    let at_once = body.take::<Int<1, 64>>("at_once", Some("1"));
    let times = body.take::<Option<Int<1, 64>>>("times", None);
    let act = act(body, "fault.do");
    Some(Fault {
        id: id?,
        say: say?,
        place,
        during: during?.unwrap_or_default(),
        at_once: at_once?.get(),
        times: times?.map(Int::get),
        act: act?,
    })
}

fn expect(body: &mut Body<'_, '_, '_>, place: Place) -> Option<Expect> {
    let id = id(body);
    let say = sentence(body, "say");
    let always = body.value("always");
    let eventually = body.value("eventually");
    let sometimes = body.value("sometimes");
    let what = match (always, eventually, sometimes) {
        (Some(value), None, None) => read_call(body.reader, value, "expect.always", |_| Some(()))
            .map(|(_, property, ())| Expectation::Always(property)),
        (None, Some(value), None) => {
            let common = |body: &mut Body<'_, '_, '_>| {
                let within = body.take::<Span>("within", Some(version::default_within(body.reader.schema)));
                let after = body.take::<Option<StepId>>("after", None);
                Some((within?, after?))
            };
            let read = read_call(body.reader, value, "expect.eventually", common);
            if let Some((_, condition, _)) = &read {
                condition_fits(body.reader, value, condition);
            }
            read.map(|(_, condition, (within, after))| Expectation::Eventually { condition, within, after })
        }
        (None, None, Some(value)) => {
            let common = |body: &mut Body<'_, '_, '_>| body.take::<Option<StepId>>("during", None);
            read_call(body.reader, value, "expect.sometimes", common)
                .map(|(_, situation, during)| Expectation::Sometimes { situation, during })
        }
        (None, None, None) => {
            // The check for unknown keys reports a misspelled kind. This error reports a missing one.
            let expected = "`always`, `eventually` or `sometimes`";
            body.reader.error(Kind::Missing, body.span(), expected, "an empty expectation");
            None
        }
        (Some(_), Some(_), _) | (Some(_), _, Some(_)) | (_, Some(_), Some(_)) => {
            let expected = "one of `always`, `eventually` and `sometimes`";
            body.reader.error(Kind::UnknownKey, body.span(), expected, "several");
            None
        }
    };
    Some(Expect { id: id?, say: say?, place, what: what? })
}

fn threshold(body: &mut Body<'_, '_, '_>, place: Place) -> Option<Threshold> {
    let id = id(body);
    let say = sentence(body, "say");
    let metric = body.take::<Metric>("metric", None);
    let stat = body.take::<Stat>("stat", None);
    let mut bound = |key: &'static str| {
        let Some(value) = body.value(key) else {
            return Some(None);
        };
        if metric?.is_time() {
            Span::read(body.reader, value).map(|span| Some(Amount::Time(span)))
        } else {
            Int::<0, 1_000_000_000>::read(body.reader, value).map(|count| Some(Amount::Count(count.get())))
        }
    };
    let min = bound("min");
    let max = bound("max");
    if min == Some(None) && max == Some(None) {
        body.reader.error(Kind::Missing, body.span(), "`min` or `max`", "nothing");
        return None;
    }
    Some(Threshold { id: id?, say: say?, place, metric: metric?, stat: stat?, min: min?, max: max? })
}

/// Reads `choices`, a list that may be missing or empty. `None` after an error.
fn choices(body: &mut Body<'_, '_, '_>) -> Option<Option<Vec<Choice>>> {
    let Some(value) = body.value("choices") else { return Some(None) };
    let Some(items) = value.get_ref().as_array() else {
        body.reader.wrong_type(value, format!("a list, each {EXAMPLE}"));
        return None;
    };
    let mut seen = BTreeSet::new();
    let read = items.iter().map(|item| {
        let line = text(body.reader, item, || EXAMPLE.to_owned())?;
        let (kind, expected) = match line.parse::<Choice>() {
            Ok(one) if seen.insert((one.concern, one.subject.clone(), one.index)) => return Some(one),
            Ok(_) => (Kind::DuplicateId, "one choice for each decision point".to_owned()),
            Err(expected) => (Kind::UnknownWord, expected),
        };
        body.reader.error(kind, item.span(), expected, format!("\"{}\"", line.escape_debug()));
        None
    });
    // Every item is read, so that every item's error is seen.
    let read: Vec<_> = read.collect();
    read.into_iter().collect::<Option<_>>().map(Some)
}
