//! Which node is meant.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::ArgMatches;
use serde::de::DeserializeOwned;
use serde_json::Value;
use zipnet_core::types::id::Role;
use zipnet_node::config::parse_address;

use crate::admin;
use zipnet_world::addresses::instance_folder;

/// Why the node that the flags mean is not found, as the sentence that says what to do.
pub(super) enum NotFound {
    /// It does not answer. It may be starting.
    Silent(String),
    /// The flags mean none, another one, or several.
    Wrong(String),
}

impl From<NotFound> for String {
    fn from(reason: NotFound) -> Self {
        match reason {
            NotFound::Silent(sentence) | NotFound::Wrong(sentence) => sentence,
        }
    }
}

/// A node whose pages are read.
pub(super) enum Target {
    /// On this machine, by its state folder.
    Folder(PathBuf),
    /// By the `host:port` of its `ZIPNET_METRICS`.
    Endpoint(String),
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Folder(folder) => folder.display().fmt(f),
            Self::Endpoint(endpoint) => f.write_str(endpoint),
        }
    }
}

impl Target {
    pub(super) async fn ask(&self, path: &str) -> Result<admin::Answer, String> {
        match self {
            Self::Folder(folder) => admin::ask(folder, path, None).await,
            Self::Endpoint(endpoint) => admin::ask_remote(endpoint, path).await,
        }
    }

    /// The text of a page, or the sentence that says why there is none.
    pub(super) async fn text(&self, path: &str) -> Result<String, String> {
        match self.ask(path).await? {
            admin::Answer { status: 200, body } => Ok(body),
            admin::Answer { status: 404, body } if body.is_empty() || matches!(self, Self::Endpoint(_)) => {
                Err(format!(
                    "{self} has no page {path}: it is not a zipnet node, or it runs an earlier release"
                ))
            }
            admin::Answer { body, .. } => Err(body.trim().chars().take(500).collect()),
        }
    }

    /// A page of data.
    pub(super) async fn page<T: DeserializeOwned>(&self, path: &str) -> Result<T, String> {
        serde_json::from_str(&self.text(path).await?)
            .map_err(|reason| format!("failed to read the answer of the node: {reason}"))
    }
}

/// Reads `--endpoint`: `host:port`, or the same as a URL.
pub(super) fn endpoint(text: &str) -> Result<String, String> {
    let address = text.trim().strip_prefix("http://").unwrap_or(text.trim()).trim_end_matches('/');
    let address = parse_address(address).filter(|_| !address.contains('/'));
    address
        .map(|address| address.0)
        .ok_or_else(|| "expected the host:port of a node's ZIPNET_METRICS; it serves plain HTTP".to_owned())
}

/// The node that the flags of a reading command mean.
///
/// # Errors
/// As [`find`].
pub(super) async fn target(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Result<Target, NotFound> {
    match matches.get_one::<String>("endpoint") {
        Some(endpoint) => Ok(Target::Endpoint(endpoint.clone())),
        None => find(matches, environment).await.map(Target::Folder),
    }
}

/// The state folder of the node that the flags mean. If they name an instance, the node that runs there has said that it
/// is of it.
///
/// # Errors
/// If there is not exactly one.
pub(super) async fn find(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Result<PathBuf, NotFound> {
    find_role(matches, environment, None).await
}

/// The same. Among the nodes of an instance, only those of this role count.
pub(super) async fn find_role(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
    role: Option<Role>,
) -> Result<PathBuf, NotFound> {
    let Meant { folder, instance } = Meant::read(matches, environment);
    if let Some(folder) = folder {
        if let Some(instance) = matches.get_one::<String>("instance") {
            belongs(&folder, instance).await?;
        }
        return Ok(folder);
    }
    let (instance, parent) = beside(instance, environment).map_err(NotFound::Wrong)?;
    let mut running = Vec::new();
    for folder in folders(&parent) {
        // One that was killed leaves its socket behind.
        let fits = match role {
            Some(role) => {
                page::<Value>(&folder, "/status").await.is_ok_and(|status| status["role"] == role.name())
            }
            None => admin::is_answered(&folder).await,
        };
        if fits {
            running.push(folder);
        }
    }
    let what = role.map_or("node", Role::name);
    let folder = only(running, &format!("{what} of {instance} runs with its state in {}", parent.display()))?;
    belongs(&folder, &instance).await?;
    Ok(folder)
}

/// The state folder that the flags mean, whether its node runs or not.
///
/// # Errors
/// The sentence that says what to write.
pub(super) fn folder(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Result<PathBuf, String> {
    let Meant { folder, instance } = Meant::read(matches, environment);
    if let Some(folder) = folder {
        return Ok(folder);
    }
    let (instance, parent) = beside(instance, environment)?;
    Ok(only(folders(&parent), &format!("node of {instance} has its state in {}", parent.display()))?)
}

/// What flags and variables say.
struct Meant {
    folder: Option<PathBuf>,
    instance: Option<String>,
}

impl Meant {
    /// A flag for the instance is more than a variable for the folder.
    fn read(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Self {
        let flag = |flag: &str| matches.get_one::<String>(flag).cloned();
        let variable = |name: &str| environment.get(name).filter(|value| !value.is_empty()).cloned();
        let instance = flag("instance");
        let folder = flag("state-dir")
            .or_else(|| if instance.is_some() { None } else { variable("ZIPNET_STATE_DIR") })
            .map(PathBuf::from);
        Self { folder, instance: instance.or_else(|| variable("ZIPNET_INSTANCE")) }
    }
}

/// An instance, and where the state folders of its nodes lie.
fn beside(
    instance: Option<String>,
    environment: &BTreeMap<String, String>,
) -> Result<(String, PathBuf), String> {
    let instance =
        instance.ok_or_else(|| "select a node with --state-dir FOLDER or --instance NAME".to_owned())?;
    let parent = instance_folder(environment, &instance)?;
    Ok((instance, parent))
}

fn folders(parent: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(parent).into_iter().flatten();
    let mut folders: Vec<_> =
        entries.filter_map(Result::ok).map(|entry| entry.path()).filter(|path| path.is_dir()).collect();
    folders.sort();
    folders
}

fn only(mut found: Vec<PathBuf>, what: &str) -> Result<PathBuf, NotFound> {
    match found.len() {
        0 => Err(NotFound::Silent(format!("no {what}; for another folder, pass --state-dir"))),
        1 => Ok(found.remove(0)),
        _ => {
            let found: Vec<_> = found.iter().map(|path| path.display().to_string()).collect();
            let found = found.join(", ");
            Err(NotFound::Wrong(format!("more than one {what}: choose one with --state-dir: {found}")))
        }
    }
}

/// Whether the node that runs there is of this instance, by its own word.
async fn belongs(folder: &Path, instance: &str) -> Result<(), NotFound> {
    let status: Value = page(folder, "/status").await.map_err(NotFound::Silent)?;
    match status["instance"].as_str() {
        Some(said) if said == instance => Ok(()),
        said => Err(NotFound::Wrong(format!(
            "the node in {} belongs to instance {}, not to {instance}",
            folder.display(),
            said.unwrap_or("(unknown)")
        ))),
    }
}

/// Asks for a page of data.
///
/// # Errors
/// The sentence that says that nobody answers, or what was answered.
pub(super) async fn page<T: DeserializeOwned>(folder: &Path, path: &str) -> Result<T, String> {
    Target::Folder(folder.to_owned()).page(path).await
}

/// Gives a node an order. What it says about it, or why it refuses.
///
/// # Errors
/// The sentence that says that nobody answers.
pub(super) async fn order(folder: &Path, path: &str) -> Result<Result<Value, String>, String> {
    order_with(folder, path, Vec::new()).await
}

/// The same with a body.
pub(super) async fn order_with(
    folder: &Path,
    path: &str,
    body: Vec<u8>,
) -> Result<Result<Value, String>, String> {
    let answer = admin::ask(folder, path, Some(body)).await?;
    if answer.status == 404 {
        return Err("the node does not support this command: it runs an earlier release".to_owned());
    }
    let page: Value = serde_json::from_str(&answer.body).unwrap_or_default();
    if !matches!(answer.status, 200 | 202) {
        let sentence = page["refused"].as_str().or(page["error"].as_str()).unwrap_or(answer.body.trim());
        return Ok(Err(sentence.to_owned()));
    }
    Ok(Ok(page))
}
