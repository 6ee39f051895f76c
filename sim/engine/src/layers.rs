//! Tests that each module imports only from those below it in the table of `lib.rs`.

use std::fs;
use std::path::{Path, PathBuf};

#[test]
fn imports_run_one_way() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let modules = modules_in_order(&fs::read_to_string(source.join("lib.rs")).unwrap());
    assert!(modules.len() > 20, "the table was not found: {modules:?}");

    for (index, module) in modules.iter().enumerate() {
        let mut files = files_below(&source.join(module));
        files.push(source.join(format!("{module}.rs")));
        for file in files {
            for imported in imported_modules(&fs::read_to_string(&file).unwrap()) {
                assert!(modules[index..].contains(&imported), "{} imports {imported}", file.display());
            }
        }
    }
}

/// The names in the first column of the table.
fn modules_in_order(root: &str) -> Vec<String> {
    let cells = root.lines().filter_map(|line| line.strip_prefix("//! | ")?.split('|').next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// The first segment after each `crate::`, or each name in the braces that follow it.
fn imported_modules(text: &str) -> Vec<String> {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let mut modules = Vec::new();
    for path in text.split("crate::").skip(1) {
        let end =
            if path.starts_with('{') { path.find('}') } else { path.find(|letter| !is_in_name(letter)) };
        let names = path[..end.unwrap()].split(|letter| !is_in_name(letter));
        modules.extend(names.filter(|name| !name.is_empty()).map(str::to_owned));
    }
    modules
}
