//! The names of a scenario: in the output, in baselines, and in the names of its traces.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use super::selection::Selected;
use super::variant::Variant;
use crate::{about, embedded};

/// The last `folders` folders of a path and its file, without the extension and behind the variant's prefix.
fn name(path: &Path, folders: usize) -> String {
    let (variant, path) = Variant::split(path);
    let path = embedded::scenario_at(path).map_or(path, |(name, _)| Path::new(name));
    let above = path.parent().into_iter().flat_map(|folder| folder.components().rev());
    let above = above.map_while(|part| if let Component::Normal(part) = part { Some(part) } else { None });
    let mut parts: Vec<_> =
        path.file_stem().into_iter().chain(above.take(folders)).map(|part| part.to_string_lossy()).collect();
    parts.reverse();
    variant.prefix('-') + &parts.join("/")
}

/// `folder/stem`, or the stem if the path has no folder.
pub(super) fn short(path: &Path) -> String {
    name(path, 1)
}

/// The name without a folder.
pub(super) fn stem(path: &Path) -> String {
    name(path, 0)
}

/// The names under which a baseline may have this file, from whichever folder it was saved.
pub(super) fn stored(path: &Path) -> Vec<String> {
    let (variant, plain) = Variant::split(path);
    let real = plain.canonicalize().ok().map(|real| short(&variant.path(&real)));
    [Some(short(path)), real, Some(stem(path))].into_iter().flatten().collect()
}

/// Makes the names in the output and those of the traces unique. The result does not depend on the order of the selection.
pub(super) fn disambiguate(scenarios: &mut [Selected]) {
    let deepest = scenarios.iter().map(|it| Path::new(&it.path).components().count()).max().unwrap_or(0);
    for folders in 2..deepest {
        change_equal(scenarios, |it| &mut it.name, |path, _| name(Path::new(path), folders));
    }
    let with_digest = |path: &str, name: &str| format!("{name}-{:.8}", about::digest(path.as_bytes()));
    change_equal(scenarios, |it| &mut it.name, with_digest);
    for scenario in &mut *scenarios {
        scenario.trace_stem = scenario.name.replace('/', "-");
    }
    change_equal(scenarios, |it| &mut it.trace_stem, with_digest);
}

/// Replaces a field in all scenarios that share its value with another one. `other` gets the path and the old value.
fn change_equal(
    scenarios: &mut [Selected],
    field: fn(&mut Selected) -> &mut String,
    other: impl Fn(&str, &str) -> String,
) {
    let mut counts = BTreeMap::<String, usize>::new();
    scenarios.iter_mut().for_each(|it| *counts.entry(field(it).clone()).or_default() += 1);
    for scenario in scenarios {
        let old = field(scenario).clone();
        if counts[&old] > 1 {
            *field(scenario) = other(&scenario.path, &old);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::sweep::tests::plain;

    #[test]
    fn names_are_unique_and_the_same_in_any_order() {
        let mut paths =
            ["east/x/a.toml", "west/x/a.toml", "n-a/b.toml", "n/a-b.toml", "../c.toml", "c.toml", "y/d.toml"];
        let mut all = BTreeSet::new();
        for _ in 0..paths.len() {
            paths.rotate_left(1);
            let selected = |path: &str| Selected { path: path.into(), name: short(path.as_ref()), ..plain() };
            let mut scenarios = paths.map(selected);
            disambiguate(&mut scenarios);
            all.extend(scenarios.map(|it| (it.name, it.trace_stem)));
        }
        let (names, stems): (BTreeSet<_>, BTreeSet<_>) = all.iter().cloned().unzip();
        assert_eq!([all.len(), names.len(), stems.len()], [paths.len(); 3], "{all:?}");
        assert!(names.contains("east/x/a") && names.contains("n-a/b") && stems.contains("y-d"), "{all:?}");
    }
}
