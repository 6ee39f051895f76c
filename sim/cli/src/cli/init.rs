//! `zipnet-sim init`: a starter scenario and a CI workflow that runs it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use zipnet_reports::Exit;

use crate::sweep::one::quoted;
use crate::ui::output;
use crate::ui::say::{say, warn};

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
}

/// Writes both files or neither, and prints what to do next.
pub(crate) fn run(flags: &Flags) -> Exit {
    let files = FILES.map(|(name, template)| (flags.folder.join(name), template));
    if let Err(exit) = write_all(&files) {
        return exit;
    }
    files.iter().for_each(|(path, _)| say(&format!("created {}", path.display())));
    say("\nNext, check the scenario and run it:\n");
    if flags.folder != Path::new(".") {
        say(&format!("    cd {}", quoted(&flags.folder.display().to_string())));
    }
    say("    zipnet-sim check scenarios\n    zipnet-sim run scenarios --seeds 5\n");
    say("To run it on GitHub, set the repository variable ZIPNET_GIT_URL to the git URL\nof zipnet:\n");
    say("    gh variable set ZIPNET_GIT_URL --body URL");
    Exit::Held
}

fn write_all(files: &[(PathBuf, &str)]) -> Result<(), Exit> {
    if let Some((path, _)) = files.iter().find(|(path, _)| path.symlink_metadata().is_ok()) {
        warn(&format!("error: {} already exists; nothing was written", path.display()));
        return Err(Exit::Configuration);
    }
    files.iter().try_for_each(|(path, _)| output::prepare_file(path))?;
    for (index, (path, template)) in files.iter().enumerate() {
        if let Err(reason) = create(path, &template.replace("@RUST_VERSION@", env!("CARGO_PKG_RUST_VERSION")))
        {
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
