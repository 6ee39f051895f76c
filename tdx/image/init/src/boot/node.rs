//! Runs the node as an unprivileged user. Measured settings go into its environment, which overrides the host's `node.env`.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::Command;
use zipnet_channel::{COLLATERAL, MANIFEST};
use zipnet_facts::variable;

use super::{HOST, STATE, read};
use crate::say;

/// The user and group id of the node.
pub(crate) const USER: u32 = 1000;

const PROGRAM: &str = "/bin/node";
/// The program's arguments, each followed by a NUL byte.
const ARGUMENTS: &str = "/etc/zipnet/arguments";
/// Lines of `NAME=value`, which the build has validated.
const SETTINGS: &str = "/etc/zipnet/node.env";
/// The public release key; empty if this image requires no evidence.
const RELEASE_KEY: &str = "/etc/zipnet/release-key";

pub(crate) type Settings = BTreeMap<String, String>;

/// The settings that are measured with the image.
pub(crate) fn measured_settings() -> Result<Settings, String> {
    let mut settings = Settings::new();
    let mut set = |name: &str, value: String| settings.insert(name.to_owned(), value);
    let release_key = read(RELEASE_KEY)?.trim().to_owned();
    if !release_key.is_empty() {
        set(variable::RELEASE_KEY, release_key);
        set(variable::MANIFEST, format!("{HOST}/{MANIFEST}"));
        set(variable::COLLATERAL, format!("{HOST}/{COLLATERAL}"));
    }
    for (name, value) in read(SETTINGS)?.lines().filter_map(|line| line.split_once('=')) {
        set(name, value.to_owned());
    }
    // Readers follow clients by default, so the host must not exempt them either.
    if let Some(gates_clients) = settings.get(variable::GATED_CLIENTS).cloned() {
        settings.entry(variable::GATED_READERS.to_owned()).or_insert(gates_clients);
    }
    Ok(settings)
}

pub(crate) fn admin_socket(settings: &Settings) -> PathBuf {
    let folder = settings.get(variable::STATE_DIR);
    folder.map_or_else(|| Path::new(STATE).join("node"), PathBuf::from).join("admin.sock")
}

/// Runs the node, sends it SIGTERM when `stop` completes, and returns its exit code: 128 + N after signal N.
pub(crate) async fn run(settings: &Settings, stop: impl Future) -> Result<u8, String> {
    let mut command = Command::new(PROGRAM);
    command.args(read(ARGUMENTS)?.split_terminator('\0')).uid(USER).gid(USER).stdin(Stdio::null());
    command.env_clear().env("CREDENTIALS_DIRECTORY", HOST);
    let config = Path::new(HOST).join("node.env");
    if config.exists() {
        command.env("ZIPNET_CONFIG", config);
    }
    let mut node = command.envs(settings).spawn().map_err(|reason| format!("start {PROGRAM}: {reason}"))?;
    let status = tokio::select! {
        status = node.wait() => status,
        _ = stop => {
            say("stopping the node");
            if let Some(id) = node.id() {
                kill(Pid::from_raw(id.cast_signed()), Signal::SIGTERM)
                    .map_err(|reason| format!("stop the node: {reason}"))?;
            }
            node.wait().await
        }
    };
    let status = status.map_err(|reason| format!("wait for the node: {reason}"))?;
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
    say(&format!("the node ended with exit code {code}"));
    Ok(u8::try_from(code).unwrap_or(1))
}
