//! The services of this machine, which systemd runs.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use zipnet_facts::variable::{DESCRIPTOR, STATE_DIR};
use zipnet_link::config::env_file::PREFIX;
use zipnet_operator::error::{CliError, Context as _, bail};
use zipnet_operator::system::{Pending, Services, Trial};
use zipnet_process::{admin, terminal};

use super::milliseconds;

pub(super) struct Systemd;

impl Services for Systemd {
    fn root(&self) -> PathBuf {
        env::var_os("DESTDIR").and_then(|it| std::path::absolute(it).ok()).unwrap_or_else(|| "/".into())
    }

    fn systemctl<'a>(&'a self, arguments: &'a [&'a str]) -> Pending<'a, Result<(), CliError>> {
        Box::pin(async move {
            let command = format!("systemctl {}", arguments.join(" "));
            let status = Command::new("systemctl").args(arguments).status();
            if !status.context(format!("failed to run {command}"))?.success() {
                bail!("{command} has failed");
            }
            Ok(())
        })
    }

    /// A node creates its socket at each start, and systemd keeps a link for each running unit.
    fn started_at(&self, unit: &str, state: Option<&Path>) -> Option<u64> {
        let socket = state.and_then(|state| state.join(admin::SOCKET.0).metadata().ok());
        let link = self.root().join(format!("run/systemd/units/invocation:{unit}.service"));
        socket.or_else(|| link.symlink_metadata().ok())?.modified().ok().map(milliseconds)
    }

    /// `keys id` validates all settings in every release, and needs neither the port nor the state of the running node.
    fn try_settings(&self, trial: &Trial) -> Result<(), CliError> {
        let name = &trial.program;
        let beside = env::current_exe().ok().map(|own| own.with_file_name(name));
        let Some(binary) =
            [self.root().join("usr/bin").join(name)].into_iter().chain(beside).find(|it| it.exists())
        else {
            terminal::to_stderr(&format!(
                "warning: {name} is not installed, so the settings are not checked"
            ));
            return Ok(());
        };

        let scratch = tempfile::tempdir().context("failed to create a temporary folder")?;
        let variables = stage(trial, scratch.path())?;
        let mut command = Command::new(&binary);
        match (trial.is_archive, variables.get(DESCRIPTOR)) {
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
}

/// Writes the unsaved files below `scratch`, and returns the variables that name them there.
fn stage<'a>(trial: &'a Trial, scratch: &Path) -> Result<BTreeMap<&'a str, OsString>, CliError> {
    let mut variables = BTreeMap::from_iter(
        trial.variables.iter().map(|(name, value)| (name.as_str(), OsString::from(value))),
    );
    variables.insert(STATE_DIR, scratch.join("state").into());
    for (variable, files) in &trial.unsaved {
        // A node refuses a path that has the name of a variable.
        let copy = scratch.join(variable.trim_start_matches(PREFIX).to_lowercase());
        for (below, content) in files {
            let file = PathBuf::from_iter(copy.components().chain(below.components()));
            file.parent()
                .map_or(Ok(()), fs::create_dir_all)
                .and_then(|()| fs::write(&file, content))
                .path_context("failed to write", &file)?;
            variables.insert(variable, copy.clone().into());
        }
    }
    Ok(variables)
}
