//! Tests that imports go one way, and that only the planner finds risks.
#![expect(clippy::disallowed_methods, reason = "it reads the source code")]

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

const PROGRAM: &str = "../../../../prod/src/tool";

#[test]
fn no_layer_uses_what_belongs_above_it() {
    for (layer, forbidden) in [
        ("rules", "commands:: files:: writes:: crate::error clap:: flags:: system:: std::io"),
        ("files", "commands:: clap:: flags:: Risk::"),
        ("commands", "Risk::"),
    ] {
        for (path, text) in sources(Path::new(layer)) {
            assert_eq!(forbidden.split(' ').find(|word| text.contains(word)), None, "{}", path.display());
        }
    }
}

#[test]
fn the_modules_of_a_layer_form_no_cycle() {
    for layer in ["rules", "files", "commands"] {
        let mut imports = BTreeMap::<String, BTreeSet<String>>::new();
        for (path, text) in sources(Path::new(layer)) {
            let start = if path.iter().count() == 2 {
                "use super::".to_owned()
            } else {
                format!("deployment::{layer}::")
            };
            let module = path.with_extension("").iter().nth(1).unwrap().display().to_string();
            let names = first_names(&text, &start).filter(|name| *name != module);
            imports.entry(module.clone()).or_default().extend(names);
        }
        assert_no_cycle(imports);
    }
}

#[test]
fn the_modules_of_the_crate_and_the_commands_of_the_program_form_no_cycle() {
    let trees =
        [("..", "crate::", "deployment", "descriptor"), (PROGRAM, "crate::tool::", "operator", "signals")];
    for (folder, start, user, used) in trees {
        let mut imports = BTreeMap::<String, BTreeSet<String>>::new();
        for (path, text) in sources(Path::new(folder)) {
            let path = path.strip_prefix(folder).unwrap();
            let module = path.with_extension("").iter().next().unwrap().display().to_string();
            let text = if path.iter().count() == 1 { text.replace("use super::", start) } else { text };
            let names = first_names(&text, start).filter(|name| *name != module);
            imports.entry(module.clone()).or_default().extend(names);
        }
        assert!(imports[user].contains(used));
        assert_no_cycle(imports);
    }
}

/// The modules that the paths name after this start.
fn first_names(text: &str, start: &str) -> impl Iterator<Item = String> {
    let lists = text.split(start).skip(1).map(|rest| rest.split([':', ';']).next().unwrap());
    lists.flat_map(|list| list.split(['{', ',', '}'])).map(|name| name.trim().to_owned())
}

fn assert_no_cycle(mut imports: BTreeMap<String, BTreeSet<String>>) {
    while let Some((leaf, _)) =
        imports.iter().find(|(_, used)| used.iter().all(|name| !imports.contains_key(name)))
    {
        imports.remove(&leaf.clone());
    }
    assert!(imports.is_empty(), "there is a cycle among {imports:?}");
}

fn is_source(name: &OsStr) -> bool {
    Path::new(name).extension().is_none_or(|extension| extension == "rs")
}

/// The files below a folder, without their tests.
fn sources(path: &Path) -> Vec<(PathBuf, String)> {
    let full = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/deployment").join(path);
    if full.is_dir() {
        let names = fs::read_dir(full).unwrap().map(|entry| entry.unwrap().file_name());
        return names
            .filter(|name| {
                name != "tests.rs"
                    && name != "layers.rs"
                    && is_source(name)
                    && !name.to_string_lossy().starts_with("state_machine")
            })
            .flat_map(|name| sources(&path.join(name)))
            .collect();
    }
    let text = fs::read_to_string(full).unwrap();
    vec![(path.to_owned(), text.split("\nmod tests {").next().unwrap().to_owned())]
}
