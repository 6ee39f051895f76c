//! Asks the binary that a service runs whether it accepts the settings. It may belong to another release.

use std::collections::BTreeMap;

use zipnet_facts::variable::{COMMITTEE_SECRET, SECRET};

use super::machine::{Machine, Service};
use super::source::{PUBLIC, SECRETS};
use crate::deployment::rules::env_file::EnvFile;
use crate::deployment::rules::node::Kind;
use crate::error::CliError;
use crate::secret::fresh_secret;
use crate::system::Trial;

pub(crate) fn ask(machine: &Machine, service: &Service, settings: &EnvFile) -> Result<(), CliError> {
    let host = machine.files.host();
    let own = settings.names().filter(|name| name.starts_with("ZIPNET_"));
    let mut variables =
        BTreeMap::from_iter(own.filter_map(|name| Some((name.to_owned(), settings.get(name)?.to_owned()))));

    // The real secrets stay where they are.
    let secrets = if service.kind == Kind::Server { 2 } else { 1 };
    for (variable, (file, _)) in [SECRET, COMMITTEE_SECRET].into_iter().zip(SECRETS).take(secrets) {
        variables.remove(file);
        variables.insert(variable.to_owned(), fresh_secret(host).trim().to_owned());
    }

    let mut unsaved = BTreeMap::new();
    for (variable, _) in PUBLIC {
        let Some(value) = settings.get(variable).filter(|value| value.starts_with('/')) else { continue };
        let path = machine.path(value);
        variables
            .insert(variable.to_owned(), machine.files.root().join(&path).to_string_lossy().into_owned());
        let written = machine.files.written_below(&path);
        unsaved.insert(
            variable.to_owned(),
            written.map(|(below, content)| (below.to_owned(), content.to_vec())).collect(),
        );
    }

    let is_archive = service.kind == Kind::Archive;
    let program = if is_archive { "zipnet".to_owned() } else { format!("zipnet-{}", service.kind.unit()) };
    host.services().try_settings(&Trial { program, is_archive, variables, unsaved })
}
