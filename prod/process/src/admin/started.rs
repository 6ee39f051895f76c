//! The page `/started`, by which `zipnet deployment check` finds a node that still needs a restart.

use std::collections::BTreeMap;

use axum::Router;
use axum::routing::get;
use serde::{Deserialize, Serialize};
use zipnet_facts::VARIABLES;
use zipnet_facts::variable::{ADVERTISE, Origin, Reload};
use zipnet_link::config::Config;

use crate::observation::json;

/// What a node took from its deployment when it started. None of it is secret.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Started {
    /// The variables that a description decides and that are not reloaded. An unset one is empty.
    pub settings: BTreeMap<String, String>,
    /// The text of its descriptor.
    pub descriptor: Option<String>,
}

impl Started {
    pub(crate) fn new(variables: &BTreeMap<String, String>, config: &Config) -> Self {
        let described = VARIABLES.iter().filter(|variable| {
            let policy = variable.policy();
            matches!(
                (policy.origin, policy.reload),
                (Origin::Description | Origin::Membership, Reload::Restart)
            ) || variable.name == ADVERTISE
        });
        let settings = described
            .filter(|variable| variable.roles.contains(&config.role()))
            .map(|variable| {
                (variable.name.to_owned(), variables.get(variable.name).cloned().unwrap_or_default())
            })
            .collect();
        Self { settings, descriptor: config.descriptor.as_ref().map(|descriptor| descriptor.text()) }
    }

    pub(crate) fn route(self) -> Router {
        Router::new().route("/started", get(async move || json(&self)))
    }
}
