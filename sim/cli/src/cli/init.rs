//! `zipnet-sim init`: a starter scenario and a CI workflow that runs it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use zipnet_reports_format::Exit;

use crate::embedded;
use crate::sweep::one::quoted_path;
use crate::ui::output;
use crate::ui::streams::{shown, to_stderr, to_stdout};

/// Each file's path below the folder, and its template.
const FILES: [(&str, &str); 2] = [
    ("scenarios/restart-a-server.toml", include_str!("init/scenario.toml")),
    (".github/workflows/zipnet-scenarios.yml", include_str!("init/workflow.yml")),
];

/// Where to write.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The root of your repository, or a new folder.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// The git URL of zipnet, from which the workflow installs the simulator.
    #[arg(long, value_name = "URL", value_parser = git_url)]
    git: Option<String>,
}

/// The URL goes into a YAML string and a workflow expression, and is committed.
fn git_url(text: &str) -> Result<String, String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "%+-./:@_~".contains(letter);
    let Some((scheme, rest)) = text.split_once("://").filter(|_| text.chars().all(is_plain)) else {
        return Err("expected a URL such as https://example.org/zipnet.git".to_owned());
    };
    if scheme.starts_with("http") && rest.split('/').next().is_some_and(|host| host.contains('@')) {
        return Err("the URL contains credentials, which must not be committed".to_owned());
    }
    Ok(text.to_owned())
}

/// Writes both files or neither, and prints what to do next.
pub(crate) fn run(flags: &Flags) -> Exit {
    let files = FILES.map(|(name, template)| {
        let text = template
            .replace("@RUST_VERSION@", env!("CARGO_PKG_RUST_VERSION"))
            .replace("@GIT_REV@", embedded::get().commit)
            .replace("@GIT_URL@", flags.git.as_deref().unwrap_or_default());
        (flags.folder.join(name), text)
    });
    if let Err(exit) = write_all(&files) {
        return exit;
    }
    files.iter().for_each(|(path, _)| to_stdout(&format!("created {}", shown(path))));
    to_stdout("\nNext, check the scenario and run it:\n");
    if flags.folder != Path::new(".") {
        to_stdout(&format!("    cd {}", quoted_path(&flags.folder)));
    }
    to_stdout("    zipnet-sim check scenarios\n    zipnet-sim run scenarios --seeds 5");
    if flags.git.is_none() {
        to_stdout("\nTo run it on GitHub, write the git URL of zipnet into the workflow, between the");
        to_stdout("quotes of ZIPNET_GIT_URL. The flag --git does that for you.");
    }
    Exit::Held
}

fn write_all(files: &[(PathBuf, String)]) -> Result<(), Exit> {
    if let Some((path, _)) = files.iter().find(|(path, _)| path.symlink_metadata().is_ok()) {
        to_stderr(&format!("error: {} already exists; nothing was written", shown(path)));
        return Err(Exit::Configuration);
    }
    files.iter().try_for_each(|(path, _)| output::prepare_file(path))?;
    for (index, (path, text)) in files.iter().enumerate() {
        if let Err(reason) = create(path, text) {
            // A file that is left behind would make the next attempt refuse.
            files[..index].iter().for_each(|(written, _)| drop(fs::remove_file(written)));
            return Err(output::refuse(path, &reason));
        }
    }
    Ok(())
}

fn create(path: &Path, text: &str) -> io::Result<()> {
    File::create_new(path)?.write_all(text.as_bytes()).inspect_err(|_| drop(fs::remove_file(path)))
}
