//! A running node uses only the file formats of `zipnet-reports`, never its properties, audits or rendering.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The file of a module and those of its submodules. `module` has no extension.
fn files(module: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(module).into_iter().flatten();
    let below = entries.flat_map(|entry| files(&entry.unwrap().path().with_extension("")));
    below.chain(Some(module.with_extension("rs")).filter(|file| file.is_file())).collect()
}

fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

/// Asserts that in `file`, each path that begins with `prefix` continues with one of the `allowed` names.
fn assert_uses_only(file: &Path, prefix: &str, allowed: &BTreeSet<&str>) {
    for rest in fs::read_to_string(file).unwrap().split(prefix).skip(1) {
        let paths = rest
            .strip_prefix('{')
            .map_or_else(|| vec![rest], |list| list[..list.find('}').unwrap()].split(',').collect());
        for name in paths.into_iter().filter_map(|path| identifiers(path).next()) {
            assert!(allowed.contains(name), "{} uses {prefix}{name}, which is not a format", file.display());
        }
    }
}

#[test]
fn nodes_use_only_the_formats_of_reports() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let (prod, reports) = (root.join("prod/src"), root.join("reports/src"));
    let library = fs::read_to_string(reports.join("lib.rs")).unwrap();
    let exports = library
        .split("pub use format::")
        .skip(1)
        .flat_map(|rest| identifiers(&rest[..rest.find(';').unwrap()]));
    let allowed: BTreeSet<_> = exports.chain(["format", "words"]).collect();

    let nodes = &files(&prod) - &files(&prod.join("tool"));
    let formats = &files(&reports.join("format")) | &files(&reports.join("words"));
    assert!(
        nodes.contains(&prod.join("journal.rs")) && formats.contains(&reports.join("format/audit_log.rs"))
    );
    nodes.iter().for_each(|file| assert_uses_only(file, "zipnet_reports::", &allowed));
    formats.iter().for_each(|file| assert_uses_only(file, "crate::", &allowed));
}
