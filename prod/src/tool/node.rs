//! Finds the running node that a command's flags select.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;
use zipnet_core::types::id::Role;
use zipnet_operator::error::CliError;
use zipnet_operator::node::arguments::{NodeFlags, Query};
use zipnet_operator::node::{NotFound, Target};
use zipnet_process::admin;
use zipnet_transport::addresses::instance_folder;

use super::memberships;
use crate::tool::system::host;

/// The node that the flags of a read-only command select.
///
/// # Errors
/// As for [`find`].
pub(super) async fn target(
    query: &Query,
    environment: &BTreeMap<String, String>,
) -> Result<Target, NotFound> {
    match &query.endpoint {
        Some(endpoint) => Ok(Target::remote(&host(), endpoint)),
        None => find(&query.node, environment).await.map(|folder| local(&folder)),
    }
}

/// The node that uses a state folder.
pub(super) fn local(folder: &Path) -> Target {
    Target::local(&host(), folder)
}

/// The state folder of the node that the flags select. With `--instance`, the node must confirm that it belongs to it.
///
/// # Errors
/// If there is not exactly one such node.
pub(super) async fn find(
    flags: &NodeFlags,
    environment: &BTreeMap<String, String>,
) -> Result<PathBuf, NotFound> {
    find_role(flags, environment, None).await
}

/// Like [`find`], but a search among an instance's nodes considers only this role.
pub(super) async fn find_role(
    flags: &NodeFlags,
    environment: &BTreeMap<String, String>,
    role: Option<Role>,
) -> Result<PathBuf, NotFound> {
    let Selection { folder, instance } = Selection::read(flags, environment);
    if let Some(folder) = folder {
        refuse_member(&folder).await?;
        if let Some(instance) = &flags.instance {
            belongs(&folder, instance).await?;
        }
        return Ok(folder);
    }
    let (instance, parent) = instance_parent(instance, environment).map_err(NotFound::Wrong)?;
    let mut running = Vec::new();
    for folder in folders(&parent) {
        // A killed node leaves its socket behind.
        let fits = match role {
            Some(role) => local(&folder)
                .page::<Value>("/status")
                .await
                .is_ok_and(|status| status["role"] == role.name()),
            None => admin::is_answered(&folder).await,
        };
        if fits {
            running.push(folder);
        }
    }
    if running.is_empty() {
        refuse_member(&parent.join(memberships::FOLDER)).await?;
    }
    let what = role.map_or("node", Role::name);
    let folder = only(running, &format!("{what} of {instance} runs with its state in {}", parent.display()))?;
    belongs(&folder, &instance).await?;
    Ok(folder)
}

/// Fails for a folder of `zipnet join`, which has no admin socket even while it runs.
async fn refuse_member(folder: &Path) -> Result<(), NotFound> {
    if !memberships::owns(folder) || admin::is_answered(folder).await {
        return Ok(());
    }
    let advice = "Use its page instead, whose address zipnet join prints when you run it again. This command needs a \
                  node such as zipnet-client: select its folder with --state-dir.";
    let folder = folder.display();
    Err(NotFound::Silent(
        format!("this folder belongs to zipnet join, which takes no commands:\n  {folder}\n{advice}").into(),
    ))
}

/// The state folder that the flags select, whether or not its node runs.
///
/// # Errors
/// If there is not exactly one such folder.
pub(super) fn folder(flags: &NodeFlags, environment: &BTreeMap<String, String>) -> Result<PathBuf, CliError> {
    let Selection { folder, instance } = Selection::read(flags, environment);
    if let Some(folder) = folder {
        return Ok(folder);
    }
    let (instance, parent) = instance_parent(instance, environment)?;
    Ok(only(folders(&parent), &format!("node of {instance} has its state in {}", parent.display()))?)
}

/// The folder and the instance that the flags and variables select.
struct Selection {
    folder: Option<PathBuf>,
    instance: Option<String>,
}

impl Selection {
    /// `--instance` takes precedence over `ZIPNET_STATE_DIR`.
    fn read(flags: &NodeFlags, environment: &BTreeMap<String, String>) -> Self {
        let variable = |name: &str| environment.get(name).filter(|value| !value.is_empty()).cloned();
        let instance = flags.instance.clone();
        let inherited = variable("ZIPNET_STATE_DIR").filter(|_| instance.is_none());
        let folder = flags.state_dir.clone().or(inherited.map(PathBuf::from));
        Self { folder, instance: instance.or_else(|| variable("ZIPNET_INSTANCE")) }
    }
}

/// The instance's name, and the folder that holds its default state folders.
fn instance_parent(
    instance: Option<String>,
    environment: &BTreeMap<String, String>,
) -> Result<(String, PathBuf), CliError> {
    let instance =
        instance.ok_or_else(|| "select a node with --state-dir FOLDER or --instance NAME. In a node's folder, pass --state-dir state".to_owned())?;
    let parent = instance_folder(environment, &instance)?;
    Ok((instance, parent))
}

pub(super) fn folders(parent: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(parent).into_iter().flatten();
    let mut folders: Vec<_> =
        entries.filter_map(Result::ok).map(|entry| entry.path()).filter(|path| path.is_dir()).collect();
    folders.sort();
    folders
}

fn only(mut found: Vec<PathBuf>, what: &str) -> Result<PathBuf, NotFound> {
    match found.len() {
        0 => Err(NotFound::Silent(format!("no {what}; for another folder, pass --state-dir").into())),
        1 => Ok(found.remove(0)),
        _ => {
            let found: Vec<_> = found.iter().map(|path| path.display().to_string()).collect();
            let found = found.join(", ");
            Err(NotFound::Wrong(format!("more than one {what}: choose one with --state-dir: {found}").into()))
        }
    }
}

/// Checks that the node in a folder reports this instance.
async fn belongs(folder: &Path, instance: &str) -> Result<(), NotFound> {
    let status: Value = local(folder).page("/status").await.map_err(NotFound::Silent)?;
    match status["instance"].as_str() {
        Some(said) if said == instance => Ok(()),
        said => Err(NotFound::Wrong(
            format!(
                "the node in {} belongs to instance {}, not to {instance}",
                folder.display(),
                said.unwrap_or("(unknown)")
            )
            .into(),
        )),
    }
}
