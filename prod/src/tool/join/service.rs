//! Installs `zipnet join` as a systemd user service.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use tokio::process::Command;
use zipnet::PeerId;
use zipnet_facts::variable::PROXY;
use zipnet_operator::error::{CliError, Context as _, bail};
use zipnet_transport::http;
use zipnet_transport::proxy::{self, ALL_PROXY};

use crate::files;

const NO_SYSTEMD: &str = "it needs systemd, and this system has no systemctl";

/// Writes, enables and starts a unit that runs this program with these arguments. Returns the unit's name.
pub(super) async fn install(
    member: PeerId,
    arguments: &[PathBuf],
    environment: &BTreeMap<String, String>,
) -> Result<String, CliError> {
    let not_installed = |error: CliError| {
        let advice =
            "without a systemd user session, leave out --install-service and keep the command running";
        error.context("failed to install the service").advice(advice)
    };
    if !cfg!(target_os = "linux") {
        return Err(not_installed(NO_SYSTEMD.into()));
    }
    let (folder, name) = place(member, environment)?;
    let path = folder.join(format!("{name}.service"));
    let variables = http_variables()?;
    let text = unit(&std::env::current_exe().context("failed to find this command")?, arguments, &variables)?;
    // A proxy's URL may have a password.
    files::replace_privately(&folder, &path, &text).path_context("failed to write", &path)?;
    if let Err(error) = systemctl(&["daemon-reload"]).await {
        // The first error is the one to report.
        drop(std::fs::remove_file(&path));
        return Err(not_installed(error));
    }
    // systemd does not search this folder if only the shell sets XDG_CONFIG_HOME.
    systemctl(&["enable", "--now", &path.to_string_lossy()]).await.path_context("failed to start", &path)?;
    if !variables.is_empty() {
        let names = Vec::from_iter(variables.into_keys()).join(", ");
        super::say(&format!(
            "The service fetches archives with these variables of your shell: {names}. They do not apply to links, or with a chosen proxy."
        ));
    }
    Ok(name)
}

/// Stops the member's service, if it has one.
pub(super) async fn stop(member: PeerId, environment: &BTreeMap<String, String>) -> Result<(), CliError> {
    let (folder, name) = place(member, environment)?;
    if folder.join(format!("{name}.service")).exists() {
        systemctl(&["stop", &name]).await.context("failed to stop the service")?;
        super::say("The service was stopped for this update. Messages that were still queued are not sent.");
    }
    Ok(())
}

/// Whether the user has a unit for the member in this folder.
pub(super) fn is_installed(folder: &Path, environment: &BTreeMap<String, String>) -> bool {
    let place = super::folder::read_identity(folder).and_then(|(_, member)| place(member, environment));
    place.is_ok_and(|(units, name)| units.join(format!("{name}.service")).exists())
}

/// The folder and the name of the member's unit.
pub(super) fn place(
    member: PeerId,
    environment: &BTreeMap<String, String>,
) -> Result<(PathBuf, String), CliError> {
    let set = |name: &str| environment.get(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = set("XDG_CONFIG_HOME").or_else(|| Some(set("HOME")?.join(".config")));
    let folder = base.ok_or("failed to install the service: HOME is not set")?.join("systemd/user");
    let folder = std::path::absolute(&folder).path_context("failed to use", &folder)?;
    Ok((folder, format!("zipnet-join-{}", member.short())))
}

/// The variables with which this command would fetch archives. A service does not inherit them.
fn http_variables() -> Result<BTreeMap<&'static str, OsString>, CliError> {
    let mut variables = BTreeMap::new();
    for name in http::VARIABLES {
        let Some(value) = std::env::var_os(name).filter(|value| !value.is_empty()) else { continue };
        // A service has another working directory.
        let value = if name.starts_with("SSL_CERT_") {
            std::env::join_paths(std::env::split_paths(&value).flat_map(std::path::absolute)).context(name)?
        } else {
            value
        };
        variables.insert(name, value);
    }
    Ok(variables)
}

fn unit(
    program: &Path,
    arguments: &[PathBuf],
    variables: &BTreeMap<&str, OsString>,
) -> Result<String, CliError> {
    let mut environment = environment_lines(variables)?;
    // This command has stored or overruled the shell's choice, which systemd may have imported.
    for name in ALL_PROXY.into_iter().chain([PROXY]).filter(|name| proxy::variable(name).is_some()) {
        environment.push_str(&format!("UnsetEnvironment={name}\n"));
    }
    let words = [program].into_iter().chain(arguments.iter().map(PathBuf::as_path)).map(quoted);
    let command = words.collect::<Result<Vec<_>, _>>()?.join(" ");
    Ok(format!(
        "# Written by `zipnet join --install-service`.\n\
         [Unit]\n\
         Description=zipnet member\n\
         \n\
         [Service]\n\
         # The colon turns off the expansion of variables.\n\
         ExecStart=:{command}\n\
         {environment}\
         # The output has the page's token, and other users may be able to read the journal.\n\
         StandardOutput=null\n\
         StandardError=journal\n\
         # The command also exits with 0 while another one holds the folder.\n\
         Restart=always\n\
         RestartSec=5s\n\
         RestartPreventExitStatus=2 78\n\
         # The memory holds round keys and this member's messages.\n\
         MemorySwapMax=0\n\
         LimitCORE=0\n\
         NoNewPrivileges=yes\n\
         \n\
         [Install]\n\
         WantedBy=default.target\n"
    ))
}

fn environment_lines(variables: &BTreeMap<&str, OsString>) -> Result<String, CliError> {
    let is_proxy = |name: &str| name.to_ascii_lowercase().ends_with("_proxy");
    let has_proxy = variables.keys().any(|name| is_proxy(name) && !name.eq_ignore_ascii_case("no_proxy"));
    let line = |name| match variables.get(name) {
        Some(value) => {
            let mut assignment = OsString::from(format!("{name}="));
            assignment.push(value);
            // The error must not show a password.
            let word = quoted(Path::new(&assignment))
                .map_err(|_| format!("{name} is not plain text: correct or unset it"))?;
            Ok(format!("Environment={word}\n"))
        }
        // A variable of systemd's own environment could take precedence over the shell's proxy.
        None if has_proxy && is_proxy(name) => Ok(format!("UnsetEnvironment={name}\n")),
        None => Ok(String::new()),
    };
    http::VARIABLES.into_iter().map(line).collect()
}

/// One word of a unit's command line or environment.
fn quoted(word: &Path) -> Result<String, CliError> {
    let Some(text) = word.to_str().filter(|text| !text.contains(char::is_control)) else {
        bail!("a service cannot have the argument {word:?}, which is not plain text");
    };
    Ok(format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%")))
}

pub(super) async fn systemctl(order: &[&str]) -> Result<(), CliError> {
    let done = match Command::new("systemctl").arg("--user").args(order).output().await {
        Err(reason) if reason.kind() == std::io::ErrorKind::NotFound => return Err(NO_SYSTEMD.into()),
        done => done.context("systemctl")?,
    };
    if !done.status.success() {
        bail!("systemctl {}: {}", order.join(" "), String::from_utf8_lossy(&done.stderr).trim());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_has_only_the_shells_proxy() {
        let with = |name, value: &str| unit(Path::new("/zipnet"), &[], &[(name, value.into())].into());
        let text = with("https_proxy", "socks5h://me:%40@proxy:1").unwrap();
        assert!(text.contains("\nEnvironment=\"https_proxy=socks5h://me:%%40@proxy:1\"\n"), "{text}");
        assert!(text.contains("\nUnsetEnvironment=no_proxy\n"), "{text}");
        assert!(!with("no_proxy", "localhost").unwrap().contains("UnsetEnvironment=http"));
        let error = with("https_proxy", "password\nExecStartPre=b").unwrap_err().to_string();
        assert!(error.starts_with("https_proxy") && !error.contains("password"), "{error}");
    }

    #[test]
    fn a_path_stays_one_literal_argument() {
        assert_eq!(quoted(Path::new(r#"/a b/100%/"\$x"#)).unwrap(), r#""/a b/100%%/\"\\$x""#);
        assert!(quoted(Path::new("a\nExecStartPre=b")).is_err());
    }
}
