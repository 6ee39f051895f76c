//! Lists the scenario files for `src/builtin.rs`, which embeds them.

use std::path::Path;
use std::{env, fs, io};

#[expect(unreachable_pub, dead_code, reason = "the library exports this module")]
#[path = "src/folder.rs"]
mod folder;

fn main() -> io::Result<()> {
    let mut entries = String::new();
    for suite in folder::FOLDERS {
        println!("cargo::rerun-if-changed={suite}");
        for file in folder::list(Path::new(suite))? {
            let name = format!("{suite}/{}", file.file_stem().unwrap_or_default().display());
            let path = format!("/{name}.toml");
            let text = format!("include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))");
            entries.push_str(&format!("Builtin {{ name: {name:?}, text: {text} }},\n"));
        }
    }
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    fs::write(Path::new(&out).join("builtin.rs"), format!("&[\n{entries}]\n"))
}
