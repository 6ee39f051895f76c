//! The page `/started`, by which `zipnet deployment check` finds a node that still needs a restart, and the order
//! `/max-absent`, which saves a server one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{get, post};
use serde::{Deserialize, Serialize};
use zipnet_core::server::MaxAbsent;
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
    /// The values in force of the variables that a description decides, apart from lists. An unset one is empty.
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
                (Origin::Description | Origin::Membership, Reload::Restart | Reload::Value)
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
}

/// Shows [`Started`], and keeps it true when a server takes another `ZIPNET_MAX_ABSENT`.
#[derive(Clone)]
pub(crate) struct InForce {
    shown: Arc<Mutex<Started>>,
    handle: Handle,
}

impl InForce {
    pub(crate) fn new(started: Started, handle: Handle) -> Self {
        Self { shown: Arc::new(Mutex::new(started)), handle }
    }

    pub(crate) fn routes(self) -> Router {
        let shown = Arc::clone(&self.shown);
        let order = async move |value: String| {
            let is_taken = value.parse().is_ok_and(|most| self.allow_absent(most));
            if is_taken { StatusCode::OK } else { StatusCode::CONFLICT }
        };
        Router::new()
            .route("/started", get(async move || json(&*lock(&shown))))
            .route("/max-absent", post(order))
    }

    /// Returns `false` unless the node has started with the setting, because only then has it the list that this needs.
    pub(crate) fn allow_absent(&self, most: MaxAbsent) -> bool {
        let mut shown = lock(&self.shown);
        let setting = shown.settings.get_mut(MAX_ABSENT).filter(|former| !former.is_empty());
        let Some(setting) = setting else { return false };
        self.handle.allow_absent(most);
        *setting = most.to_string();
        true
    }
}
