//! Lists the scenario files for `src/builtin.rs`, which embeds them.

use std::path::Path;
use std::{env, fs, io};

/// The library's `FOLDERS`. Importing them would compile its dependencies a second time, so a test compares the result.
const SUITES: [&str; 5] = ["runbooks", "misuse", "faults", "regressions", "canaries"];

fn main() -> io::Result<()> {
    let mut entries = String::new();
    for suite in SUITES {
        println!("cargo::rerun-if-changed={suite}");
        let mut files =
            fs::read_dir(suite)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        files.retain(|file| file.extension().is_some_and(|extension| extension == "toml") && file.is_file());
        files.sort();
        for file in files {
            let name = format!("{suite}/{}", file.file_stem().unwrap_or_default().display());
            let path = format!("/{name}.toml");
            let text = format!("include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))");
            entries.push_str(&format!("Builtin {{ name: {name:?}, text: {text} }},\n"));
        }
    }
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    fs::write(Path::new(&out).join("builtin.rs"), format!("&[\n{entries}]\n"))
}
