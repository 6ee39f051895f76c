//! The page `/started`, by which `zipnet deployment check` finds a node that still needs a restart, and the order
//! `/max-absent`, which saves a server one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{get, post};
use serde::{Deserialize, Serialize};
use zipnet_facts::VARIABLES;
use zipnet_facts::variable::{ADVERTISE, MAX_ABSENT, Origin, Reload};
use zipnet_link::config::Config;
use zipnet_link::control::Handle;
use zipnet_link::host::lock;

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

    pub(crate) fn routes(self, handle: Handle) -> Router {
        let shown = Arc::new(Mutex::new(self));
        let changed = Arc::clone(&shown);
        Router::new().route("/started", get(async move || json(&*lock(&shown)))).route(
            "/max-absent",
            post(async move |value: String| lock(&changed).allow_absent(&handle, value)),
        )
    }

    /// Only a server that has started with the setting has the list that it needs.
    fn allow_absent(&mut self, handle: &Handle, value: String) -> StatusCode {
        let setting = self.settings.get_mut(MAX_ABSENT).filter(|former| !former.is_empty());
        let Some(setting) = setting else { return StatusCode::CONFLICT };
        let Ok(most) = value.parse() else { return StatusCode::CONFLICT };
        handle.allow_absent(most);
        *setting = value;
        StatusCode::OK
    }
}
