//! Asks the binary that a service runs whether it accepts the settings. It may belong to another release.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::{Command, Stdio};
use std::{env, fs};

use zipnet_facts::variable::{COMMITTEE_SECRET, DESCRIPTOR, SECRET, STATE_DIR};
use zipnet_process::terminal;

use super::machine::{Machine, Service};
use super::source::{PUBLIC, SECRETS};
use crate::error::{CliError, Context as _, bail};
use crate::tool::deployment::rules::env_file::EnvFile;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::secret::fresh_secret;

/// `keys id` validates all settings in every release, and needs neither the port nor the state of the running node.
pub(crate) fn ask(machine: &Machine, service: &Service, settings: &EnvFile) -> Result<(), CliError> {
    let is_archive = service.kind == Kind::Archive;
    let name = if is_archive { "zipnet".to_owned() } else { format!("zipnet-{}", service.kind.unit()) };
    let beside = env::current_exe().ok().map(|own| own.with_file_name(&name));
    let Some(binary) =
        [machine.root.join("usr/bin").join(&name)].into_iter().chain(beside).find(|it| it.exists())
    else {
        terminal::to_stderr(&format!("warning: {name} is not installed, so the settings are not checked"));
        return Ok(());
    };
    let scratch = tempfile::tempdir().context("failed to create a temporary folder")?;
    let own = settings.names().filter(|name| name.starts_with("ZIPNET_"));
    let mut variables =
        BTreeMap::from_iter(own.filter_map(|name| Some((name, OsString::from(settings.get(name)?)))));
    variables.insert(STATE_DIR, scratch.path().join("state").into());
    // The real secrets stay where they are.
    for (variable, (file, _)) in [SECRET, COMMITTEE_SECRET]
        .into_iter()
        .zip(SECRETS)
        .take(1 + usize::from(service.kind == Kind::Server))
    {
        variables.remove(file);
        variables.insert(variable, fresh_secret().trim().into());
    }
    for (variable, name) in PUBLIC {
        let Some(path) = settings.get(variable).filter(|it| it.starts_with('/')).map(|it| machine.path(it))
        else {
            continue;
        };
        let (copy, mut place) = (scratch.path().join(name), machine.files.root().join(&path));
        for (below, content) in machine.files.written_below(&path) {
            let file = std::path::PathBuf::from_iter(copy.components().chain(below.components()));
            file.parent()
                .map_or(Ok(()), fs::create_dir_all)
                .and_then(|()| fs::write(&file, content))
                .path_context("failed to write", &file)?;
            place.clone_from(&copy);
        }
        variables.insert(variable, place.into());
    }
    let mut command = Command::new(&binary);
    match (is_archive, variables.get(DESCRIPTOR)) {
        (false, _) => command.env_clear().envs(&variables).args(["keys", "id"]),
        (true, Some(descriptor)) => command.env_clear().args(["descriptor", "show"]).arg(descriptor),
        (true, None) => return Ok(()),
    };
    let answer = command.stdin(Stdio::null()).output().path_context("failed to run", &binary)?;
    if !answer.status.success() {
        bail!(
            "{} refuses the new settings, so nothing was installed. Correct them, or upgrade it first. It says:\n{}",
            binary.display(),
            String::from_utf8_lossy(&answer.stderr).trim_end()
        );
    }
    Ok(())
}
