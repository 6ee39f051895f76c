//! The files that variables name: secrets, the descriptor and the allow-lists.

use std::collections::BTreeMap;

use zipnet_facts::variable::{
    ALLOWED_CLIENTS, ALLOWED_SERVERS, COMMITTEE_SECRET, COMMITTEE_SECRET_FILE, DESCRIPTOR, SECRET,
    SECRET_FILE,
};

use super::mistake::ConfigError;
use super::plain::{has_hidden, is_path};

/// Replaces each `…_FILE` variable by the content of its file, without the line break at the end. Stores the
/// descriptor and the allow-lists under their [`content_key`], unless they are there already.
///
/// # Errors
/// If a variable and its `…_FILE` are both set, or `read` fails.
pub fn read_files(
    env: &mut BTreeMap<String, String>,
    mut read: impl FnMut(&str) -> Result<String, String>,
) -> Result<(), Vec<ConfigError>> {
    let mut errors = Vec::new();
    for (file, variable) in [(SECRET_FILE, SECRET), (COMMITTEE_SECRET_FILE, COMMITTEE_SECRET)] {
        let Some(path) = env.remove(file).filter(|path| !path.is_empty()) else { continue };
        if env.get(variable).is_some_and(|value| !value.is_empty()) {
            errors.push(ConfigError::Twice { variable, file });
            continue;
        }
        match read(&path).and_then(|text| Ok(secret_of_file(&text)?.to_owned())) {
            Ok(secret) => drop(env.insert(variable.to_owned(), secret)),
            Err(why) => errors.push(ConfigError::Unreadable { file, path, why }),
        }
    }
    let servers = env.get(ALLOWED_SERVERS).is_some_and(|value| is_path(value)).then_some(ALLOWED_SERVERS);
    for file in [DESCRIPTOR, ALLOWED_CLIENTS].into_iter().chain(servers) {
        let is_unread = !env.contains_key(&content_key(file));
        let Some(path) = env.get(file).filter(|path| is_unread && !path.is_empty()).cloned() else {
            continue;
        };
        match read(&path) {
            Ok(text) => drop(env.insert(content_key(file), text)),
            Err(why) => errors.push(ConfigError::Unreadable { file, path, why }),
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// Where [`read_files`] stores the content of the file that a variable names. It is not the name of a variable.
#[must_use]
pub fn content_key(variable: &str) -> String {
    format!("content of {variable}")
}

/// The path and content of the file that a variable names. A file that was not read counts as empty, never as unset.
pub(super) fn content<'a>(env: &'a BTreeMap<String, String>, variable: &str) -> Option<(&'a str, &'a str)> {
    let path = env.get(variable).filter(|path| !path.is_empty())?;
    Some((path, env.get(&content_key(variable)).map_or("", String::as_str)))
}

/// The secret in the text of a file, without the white space around it.
///
/// # Errors
/// Why that is not one secret.
pub fn secret_of_file(text: &str) -> Result<&str, &'static str> {
    let text = text.trim();
    if text.is_empty() {
        Err("it is empty: write the secret into it")
    } else if text.contains(['\n', '\r']) {
        Err("it has several lines: keep only the one with the secret")
    } else if text.starts_with("ZIPNET_") {
        Err("it begins with the name of a variable: keep only the secret")
    } else if has_hidden(text) {
        Err("it contains an invisible character: keep only the secret")
    } else {
        Ok(text)
    }
}
