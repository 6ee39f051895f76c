//! Turns a member's settings into the configuration of its client, or into the flags of its service.

use std::path::{Path, PathBuf};

use zipnet::Config;
use zipnet_facts::variable::{SECRET, STATE_DIR};
use zipnet_link::config::ProxyChoice;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_operator::descriptor::client_settings::flag;
use zipnet_operator::error::CliError;
use zipnet_operator::member::settings::{Settings, is_path, with_flags};

use super::folder::MemberFolder;

/// Finds mistakes before anything is written or stopped. Returns the warnings.
pub(super) fn check(settings: &Settings, descriptor: &Descriptor) -> Result<Vec<String>, CliError> {
    let warnings = load(settings, descriptor, &[])?.warnings();
    Ok(warnings.iter().map(|warning| with_flags(warning.to_string())).collect())
}

pub(super) fn config(
    settings: &Settings,
    descriptor: &Descriptor,
    folder: &MemberFolder,
    secret: &str,
    proxy: &ProxyChoice,
) -> Result<Config, CliError> {
    let path = folder.client();
    let state = path.to_str().ok_or_else(|| format!("the path {} is not UTF-8", path.display()))?;
    Ok(load(settings, descriptor, &[(SECRET, secret), (STATE_DIR, state)])?.proxy(&proxy.danger_text())?)
}

fn load(settings: &Settings, descriptor: &Descriptor, own: &[(&str, &str)]) -> Result<Config, CliError> {
    let mut variables = settings.with_descriptor(descriptor);
    variables.extend(own.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    Config::from_variables(&variables)
        .map_err(|mistakes| CliError::config(with_flags(mistakes.to_string()).lines()))
}

/// The flags for a service, with absolute paths.
pub(super) fn words(settings: &Settings) -> Result<Vec<PathBuf>, CliError> {
    let mut words = Vec::new();
    for (variable, value) in settings.iter() {
        let value = if is_path(variable) { std::path::absolute(value)? } else { Path::new(value).to_owned() };
        words.extend([flag(variable).into(), value]);
    }
    Ok(words)
}
