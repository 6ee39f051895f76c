//! What a node says to its operator's commands. The admin socket carries it as HTTP, and the simulator calls it directly.

pub mod orders;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;
use zipnet_core::server::MaxAbsent;
use zipnet_facts::VARIABLES;
use zipnet_facts::variable::{ADVERTISE, MAX_ABSENT, Origin, Reload};

use crate::config::Config;
use crate::control::Handle;

/// A node's HTTP response.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The HTTP status code.
    pub status: u16,
    /// The body, decoded lossily as UTF-8.
    pub body: String,
}

impl Answer {
    /// A success, with this value as JSON.
    #[must_use]
    pub fn json(value: &impl Serialize) -> Self {
        let text = serde_json::to_string(value).expect("what is shown is plain data");
        Self { status: 200, body: text + "\n" }
    }

    /// The node will not do what the sentence begins with.
    #[must_use]
    pub fn refused(sentence: &str) -> Self {
        Self { status: 409, ..Self::json(&json!({ "refused": sentence })) }
    }

    /// The request is malformed.
    #[must_use]
    pub fn wrong(sentence: &str) -> Self {
        Self { status: 400, ..Self::json(&json!({ "error": sentence })) }
    }
}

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
    /// For a node that starts with these variables.
    #[must_use]
    pub fn new(variables: &BTreeMap<String, String>, config: &Config) -> Self {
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

    /// Gives a server another `ZIPNET_MAX_ABSENT`. Returns `false` unless it has started with the setting, because only
    /// then has it the list that this needs.
    pub fn allow_absent(&mut self, handle: &Handle, most: MaxAbsent) -> bool {
        let setting = self.settings.get_mut(MAX_ABSENT).filter(|former| !former.is_empty());
        let Some(setting) = setting else { return false };
        handle.allow_absent(most);
        *setting = most.to_string();
        true
    }
}
