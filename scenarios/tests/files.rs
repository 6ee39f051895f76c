//! Checks the scenario files of this repository, and their agreement with the schema and the documentation.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use proptest::prelude::*;
use zipnet_scenarios_format::scenario::Expectation;
use zipnet_scenarios_format::words::{Guard, Property, Word as _};
use zipnet_scenarios_format::{Scenario, list, read, schema, verbs};

#[expect(dead_code, reason = "other crates use the rest")]
#[path = "../../core/facts/src/manual.rs"]
mod manual;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn folder(name: &str) -> Vec<PathBuf> {
    list(&root().join(name)).expect("the folder is part of the repository")
}

fn contents(path: &Path) -> String {
    std::fs::read_to_string(path).expect("the file can be read")
}

/// Parses a file, or returns its diagnostics as text.
fn try_load(path: &Path) -> Result<Scenario, String> {
    let name = path.strip_prefix(root()).unwrap_or(path).display().to_string();
    read(&name, &contents(path)).map_err(|all| all.iter().map(|one| format!("{one}\n")).collect())
}

fn load(path: &Path) -> Scenario {
    try_load(path).unwrap_or_else(|diagnostics| panic!("{diagnostics}"))
}

fn all() -> Vec<PathBuf> {
    zipnet_scenarios_format::folder::FOLDERS.into_iter().flat_map(folder).collect()
}

/// A deterministic source of draws.
fn draws() -> impl FnMut(u64) -> u64 {
    let mut state = 7_u64;
    move |below| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % below.max(1)
    }
}

#[test]
fn every_file_is_right() {
    let wrong: String = all().iter().filter_map(|path| try_load(path).err()).collect();
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn a_file_and_its_resolved_form_say_the_same() {
    for path in all() {
        let scenario = load(&path);
        let again = read("again", &scenario.to_toml()).expect("what is written can be read");
        assert_eq!(again.to_toml(), scenario.to_toml(), "{}", path.display());

        let resolved = scenario.resolve(&mut draws());
        assert_eq!(resolved, scenario.resolve(&mut draws()), "{}", path.display());
        let text = resolved.to_toml();
        let again = match read("resolved", &text) {
            Ok(again) => again,
            Err(diagnostics) => panic!("{}: {}\n{text}", path.display(), diagnostics[0]),
        };
        assert_eq!(again.to_toml(), text, "{}", path.display());
        // A resolved scenario draws nothing more.
        let mut drawn = 0;
        let twice = again.resolve(&mut |_| {
            drawn += 1;
            0
        });
        assert_eq!((drawn, twice.to_toml()), (0, text), "{}", path.display());
    }
}

#[test]
fn every_row_of_the_table_has_its_runbook_and_its_misuse() {
    for row in ["01", "02", "03", "04", "05", "06", "07", "08", "09", "10", "11", "12", "13"] {
        for name in ["runbooks", "misuse"] {
            let found = folder(name).iter().any(|path| {
                let file = path.file_name().expect("a file has a name").to_string_lossy().into_owned();
                file.starts_with(row)
            });
            assert!(found, "row {row} has no file in {name}");
        }
    }
}

#[test]
fn runbooks_have_faults_and_misuses_have_controls() {
    for path in folder("runbooks") {
        let scenario = load(&path);
        assert!(!scenario.faults.is_empty(), "{}", path.display());
        assert!(scenario.runbook.is_some(), "{}", path.display());
        assert!(scenario.control.is_none() && scenario.canary.is_none(), "{}", path.display());
        for fault in &scenario.faults {
            let watched = scenario.expects.iter().any(|expect| {
                matches!(&expect.what, Expectation::Sometimes {
                    situation: verbs::Sometimes::FaultFired { fault: id }, ..
                } if id.0 == fault.id)
            });
            assert!(watched, "{}: nobody looks whether `{}` fires", path.display(), fault.id);
        }
    }
    for path in folder("misuse") {
        let scenario = load(&path);
        assert!(scenario.control.is_some() && scenario.canary.is_none(), "{}", path.display());
        assert!(scenario.runbook.is_some(), "{}", path.display());
    }
}

#[test]
fn the_runbook_names_are_the_procedure_pages() {
    let pages = std::fs::read_dir(root().join("../docs/procedures")).expect("the manual has procedures");
    let pages =
        pages.filter_map(|page| Some(page.ok()?.file_name().to_str()?.strip_suffix(".md")?.to_owned()));
    let mut pages: BTreeSet<_> = pages.filter(|page| page != "README").collect();
    // Scenario files of release 0.1.3 may name this former page.
    pages.insert("start-with-independent-operators".to_owned());
    let schema: serde_json::Value = serde_json::from_str(&schema::text()).expect("the schema is JSON");
    let names = schema["properties"]["runbook"]["enum"].as_array().expect("it lists the names");
    let names = names.iter().filter_map(|name| Some(name.as_str()?.strip_prefix("procedures/")?.to_owned()));
    assert_eq!(names.collect::<BTreeSet<_>>(), pages, "update scenarios/format/src/runbook.rs");
}

#[test]
fn the_reference_of_procedures_is_current() {
    let pages = std::fs::read_dir(root().join("../docs/procedures")).expect("the manual has procedures");
    let names =
        pages.filter_map(|page| Some(page.ok()?.file_name().to_str()?.strip_suffix(".md")?.to_owned()));
    for name in names.filter(|name| name != "README") {
        let page = format!("procedures/{name}");
        let text = contents(&root().join(format!("../docs/{page}.md")));
        let part =
            text.lines().find_map(|line| line.strip_prefix("<!-- begin generated: ")?.strip_suffix(" -->"));
        let part = part.unwrap_or_else(|| panic!("{page} names no runbook"));

        let runbook = load(&root().join(format!("{part}.toml")));
        assert_eq!(runbook.runbook.as_deref(), Some(page.as_str()), "{part} is another procedure");
        manual::assert_current(&format!("../{page}.md"), part, &runbook.to_markdown());
    }
}

#[test]
fn each_property_has_a_canary() {
    let canaries: Vec<_> =
        folder("canaries").iter().map(|path| load(path).canary.expect("a canary")).collect();
    assert!(canaries.len() >= 10);
    for (property, name, _) in Property::ALL.iter().filter(|(property, ..)| !property.is_optional()) {
        assert!(canaries.iter().any(|canary| canary.property == *property), "{name} has none");
    }
    let defects: BTreeSet<Guard> = canaries.iter().map(|canary| canary.defect).collect();
    assert_eq!(defects.len(), canaries.len(), "one defect each");
}

#[test]
fn every_verb_is_used() {
    let text: String = all().iter().map(|path| contents(path)).collect();
    for table in verbs::tables() {
        let key = table.name.rsplit('.').next().expect("a place has a name");
        for verb in table.verbs {
            let used = text.lines().any(|line| {
                line.starts_with(&format!("{key}.{} = ", verb.name))
                    || line.starts_with(&format!("  {{ {} = ", verb.name))
            });
            // A condition is one verb for `until` and `eventually`.
            assert!(used || key == "eventually", "`{key}.{}` is used by no file", verb.name);
        }
    }
}

const ROLLING: &str = "02-rolling-restart-client-floor";
const SECRET: &str = "06-rotate-committee-secret-open";

/// A runbook, the id of one of its steps, and what that step must do or wait for. A runbook's rows are in order.
const ESSENTIAL_STEPS: &[(&str, &str, &[&str])] = &[
    ("01-cold-start-open", "first", &["server-1$ systemctl enable --now", r#"event = "booting""#]),
    ("01-cold-start-open", "others", &["ZIPNET_BOOTSTRAP=$server1@"]),
    ("01-cold-start-open", "healthy", &[r#""opening-round""#, r#""partial-submitted", "round-finalized""#]),
    ("01-cold-start-open", "healthy", &[r#"name = "mosaik_groups_leader_is_local", equals = 1"#]),
    (ROLLING, "swap", &[r#"for_each = "server""#, r#"signal = "TERM", within = "5s""#]),
    (ROLLING, "replace", &[r#"upgrade = { node = "server:each" }"#]),
    (ROLLING, "start-again", &["do.start", r#"identity = "same""#]),
    (ROLLING, "settle", &["until.leader"]),
    (ROLLING, "back", &[r#"with = "swap""#, r#"event = "round-finalized""#]),
    ("03-add-server-open", "start", &[r#"identity = "fresh""#, r#"bootstrap = "server:any""#]),
    ("03-add-server-open", "caught-up", &[r#"node = "server-4", event = "round-finalized""#]),
    ("03-add-server-open", "registries", &["registry = { servers = 4", "roster = { count = 4"]),
    ("04-remove-server-open", "announce", &["retire = {", r#"wait = { for = "15s" }"#]),
    ("04-remove-server-open", "terminate", &["do.stop", r#"signal = "TERM""#]),
    ("04-remove-server-open", "verify", &["voters = { count = 3", "rounds-finalized"]),
    ("04-remove-server-open", "wipe", &["do.wipe", "opens-no-past-round"]),
    ("05-rotate-long-term-key-open", "remove", &[r#"do.stop = { node = "server-3" }"#]),
    ("05-rotate-long-term-key-open", "add", &["do.start", r#"identity = "fresh""#]),
    ("05-rotate-long-term-key-open", "verify", &["group-id", "changed = false"]),
    (SECRET, "stop-clients", &[r#"do.stop = { node = "client:all" }"#]),
    (SECRET, "stop", &[r#"stop = { node = "aggregator:all""#]),
    (SECRET, "stop", &[r#"stop = { node = "server:all""#]),
    (SECRET, "distribute", &[r#""server:all""#, "ZIPNET_COMMITTEE_SECRET"]),
    (SECRET, "committee-first", &[r#"do.start = { node = "server:all" }"#]),
    (SECRET, "then-aggregator", &[r#"do.start = { node = "aggregator:all" }"#]),
    (SECRET, "then-clients", &[r#"do.start = { node = "client:all" }"#]),
    ("07-change-round-parameters-open", "committee-first", &["group-id", "changed = true"]),
    ("08-rebuild-tdx-image", "accept-both", &["do.admit", r#"images = ["v1", "v2"]"#]),
    ("08-rebuild-tdx-image", "boot", &[r#"node = "server:each", image = "v2""#]),
    ("08-rebuild-tdx-image", "drop-old", &[r#"do.admit = { images = ["v2"] }"#]),
    ("09-retire-and-replace", "stand-up", &[r#"start = { node = "v2-server:all""#]),
    ("09-retire-and-replace", "retire", &["server-1..3,aggregator-1$ systemctl disable --now"]),
    ("09-retire-and-replace", "old-name", &[r#"cause = "connect-timeout""#]),
    ("09-retire-and-replace", "rebuild", &[r#"ZIPNET_INSTANCE = "acme.mainnet.v2""#]),
    ("11-stuck-rounds", "counted", &[r#"name = "zipnet_client_registry_size""#]),
];

#[test]
fn the_runbooks_have_their_essential_steps_in_order() {
    let mut previous = ("", 0);
    for &(runbook, id, facts) in ESSENTIAL_STEPS {
        let text = contents(&root().join(format!("runbooks/{runbook}.toml")));
        let Some(start) = text.find(&format!("[[step]]\nid = \"{id}\"\n")) else {
            panic!("{runbook} has no step `{id}`");
        };
        assert!(previous.0 != runbook || previous.1 <= start, "{runbook}: `{id}` comes too early");
        previous = (runbook, start);

        let step = text[start..].lines().take_while(|line| !line.is_empty());
        let step: String = step.filter(|line| !line.starts_with("say = ")).collect();
        for fact in facts {
            assert!(step.contains(fact), "{runbook}: step `{id}` lacks `{fact}`");
        }
    }
}

#[test]
fn canaries_must_be_named() {
    let runs = list(root()).expect("the folder is there");
    assert!(runs.iter().any(|path| path.ends_with("misuse/02-majority-restart.toml")));
    assert!(!runs.iter().any(|path| path.components().any(|part| part.as_os_str() == "canaries")));
    assert!(!folder("canaries").is_empty());
    let file = root().join("canaries/chain-records.toml");
    assert_eq!(list(&file).expect("it is there"), [file]);
    assert!(list(&root().join("nowhere")).is_err());

    // A folder of user scenarios may have any name.
    let own = Path::new(env!("CARGO_TARGET_TMPDIR")).join("own");
    std::fs::create_dir_all(own.join("canaries")).expect("it is writable");
    for file in ["a.toml", "canaries/b.toml"] {
        std::fs::write(own.join(file), "").expect("it is writable");
    }
    assert_eq!(list(&own.join("canaries")).expect("it is there"), [own.join("canaries/b.toml")]);
    assert_eq!(list(&own).expect("it is there"), Vec::<PathBuf>::new(), "canaries must be named");
    std::fs::remove_dir_all(own.join("canaries")).expect("it is there");
    assert_eq!(list(&own).expect("it is there"), [own.join("a.toml")]);
    assert_eq!(list(&root().join("src")).expect("it is there"), Vec::<PathBuf>::new());
}

#[test]
fn the_schema_is_current() {
    let path = root().join("schema/scenario.v2.json");
    let now = schema::text();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &now).expect("the schema can be written");
    }
    let stored = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        stored == now,
        "schema/scenario.v2.json is old: UPDATE=1 cargo test --workspace the_schema rewrites it"
    );
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(300) })]

    #[test]
    fn arbitrary_text_never_panics(text in any::<String>()) {
        if let Err(diagnostics) = read("any", &text) {
            for diagnostic in diagnostics {
                prop_assert!(!diagnostic.to_string().is_empty());
            }
        }
    }

    #[test]
    fn a_damaged_scenario_never_panics(
        file in any::<prop::sample::Index>(),
        at in any::<prop::sample::Index>(),
        len in 0_usize..40,
        put in "[\\PC\n\"{}\\[\\]=.0-9-]{0,12}",
    ) {
        let files = all();
        let text = contents(&files[file.index(files.len())]);
        let chars: Vec<char> = text.chars().collect();
        let at = at.index(chars.len());
        let damaged: String = chars[..at]
            .iter()
            .copied()
            .chain(put.chars())
            .chain(chars[chars.len().min(at + len)..].iter().copied())
            .collect();
        match read("damaged", &damaged) {
            Ok(scenario) => {
                let text = scenario.resolve(&mut draws()).to_toml();
                prop_assert!(zipnet_scenarios_format::read_recorded("again", &text).is_ok(), "{}", text);
            }
            Err(diagnostics) => {
                prop_assert!(!diagnostics.is_empty());
                for diagnostic in diagnostics {
                    prop_assert!(diagnostic.line >= 1 && diagnostic.column >= 1);
                    prop_assert!(!diagnostic.to_string().is_empty());
                }
            }
        }
    }
}
