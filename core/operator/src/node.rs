//! Sends requests to a running node.
//!
//! `arguments` has the flags that select one, and `status` interprets its status page.

pub mod arguments;
pub mod status;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::Value;
use zipnet_core::types::id::PeerId;
use zipnet_link::admin::Answer;
use zipnet_link::control::KnownOffers;

use crate::error::{CliError, Context as _, bail};
use crate::system::{Host, Place};

/// Why no node was found.
#[derive(Debug)]
pub enum NotFound {
    /// The node does not answer. It may be starting, so a retry can succeed.
    Silent(CliError),
    /// The flags select no node, a node of another instance, or several nodes.
    Wrong(CliError),
}

impl From<NotFound> for CliError {
    fn from(reason: NotFound) -> Self {
        match reason {
            NotFound::Silent(error) | NotFound::Wrong(error) => error,
        }
    }
}

/// A node that is asked.
#[derive(Clone, Debug)]
pub struct Target {
    host: Host,
    /// Where it answers.
    pub place: Place,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Place::Folder(folder) => folder.display().fmt(f),
            Place::Endpoint(endpoint) => f.write_str(endpoint),
        }
    }
}

impl Target {
    /// The node that uses a state folder.
    pub fn local(host: &Host, folder: &Path) -> Self {
        Self { host: host.clone(), place: Place::Folder(folder.to_owned()) }
    }

    /// The node that serves its metrics at `host:port`.
    pub fn remote(host: &Host, endpoint: &str) -> Self {
        Self { host: host.clone(), place: Place::Endpoint(endpoint.to_owned()) }
    }

    /// The answer to a `GET`, whatever its status.
    pub async fn ask(&self, path: &str) -> Result<Answer, CliError> {
        Ok(self.host.nodes().ask(&self.place, path, None).await?)
    }

    /// The body of a page. Any status other than 200 is an error.
    pub async fn text(&self, path: &str) -> Result<String, CliError> {
        match self.ask(path).await? {
            Answer { status: 200, body } => Ok(body),
            Answer { status: 404, body } if body.is_empty() || matches!(self.place, Place::Endpoint(_)) => {
                bail!("{self} has no page {path}: it is not a zipnet node, or it runs another release")
            }
            Answer { body, .. } => Err(body.trim().chars().take(500).collect::<String>().into()),
        }
    }

    /// A page, parsed as JSON.
    pub async fn page<T: DeserializeOwned>(&self, path: &str) -> Result<T, CliError> {
        serde_json::from_str(&self.text(path).await?).context("failed to read the answer of the node")
    }

    /// What a server's operator calls the members. It is empty for any other node, and over the network.
    pub async fn member_names(&self) -> BTreeMap<PeerId, String> {
        let KnownOffers { own, .. } = self.page("/offers").await.unwrap_or_default();
        own.map(|offer| offer.names().members).unwrap_or_default()
    }

    /// Sends a `POST`. The inner result is the node's response or its refusal.
    ///
    /// # Errors
    /// If the node does not answer, or does not know the request.
    pub async fn order(&self, path: &str) -> Result<Result<Value, CliError>, CliError> {
        self.order_with(path, Vec::new()).await
    }

    /// Like [`Self::order`], with a body.
    pub async fn order_with(&self, path: &str, body: Vec<u8>) -> Result<Result<Value, CliError>, CliError> {
        let answer = self.host.nodes().ask(&self.place, path, Some(body)).await?;
        if answer.status == 404 {
            bail!("the node does not support this command: it runs an earlier release");
        }
        let page: Value = serde_json::from_str(&answer.body).unwrap_or_default();
        if !matches!(answer.status, 200 | 202) {
            let sentence = page["refused"].as_str().or(page["error"].as_str()).unwrap_or(answer.body.trim());
            return Ok(Err(sentence.into()));
        }
        Ok(Ok(page))
    }
}
