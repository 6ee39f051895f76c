//! A member's proxy. It is stored in the member's folder, so that a forgotten flag never causes a direct connection, and a
//! service's unit needs no password.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use clap::{Arg, ArgMatches};
use zipnet_facts::Variable;
use zipnet_facts::variable::PROXY;
use zipnet_link::config::{ConfigError, Proxy};

use super::{DISCARDS, say};
use crate::error::{CliError, Context as _, bail};
use crate::{files, flags};

/// It has the URL, and does not exist if the member connects directly.
const FILE: &str = "proxy";
/// The value that ends the use of a proxy.
const NONE: &str = "none";

/// What this command says about the proxy.
pub(super) enum Choice {
    /// Nothing, so the stored one applies.
    Unchanged,
    Direct,
    Url(String),
}

pub(super) fn argument() -> Arg {
    flags::argument(Variable::named(PROXY).expect("it is in the table")).help(
        "Connect only through this proxy, such as socks5://127.0.0.1:9050 for Tor. The choice is stored, and `none` \
         ends it. Pass a URL with a password in ZIPNET_PROXY [default: the last choice, or none]",
    )
}

impl Choice {
    pub(super) fn read(
        matches: &ArgMatches,
        environment: &BTreeMap<String, String>,
    ) -> Result<Self, CliError> {
        let inherited = environment.get(PROXY).filter(|url| !url.is_empty());
        match matches.get_one::<String>(PROXY).or(inherited).map(|url| url.trim()) {
            None => Ok(Self::Unchanged),
            Some(NONE) => Ok(Self::Direct),
            Some(url) => match url.parse::<Proxy>() {
                Ok(_) => Ok(Self::Url(url.to_owned())),
                Err(mistake) => Err(CliError::config([about_proxy(&mistake)])),
            },
        }
    }

    /// Stores the choice, and returns the URL that applies from now on. A running program cannot follow a change.
    pub(super) fn settle(&self, folder: &Path, is_running: bool) -> Result<Option<String>, CliError> {
        let wanted = match self {
            Self::Unchanged => return stored(folder),
            Self::Direct => None,
            Self::Url(url) => Some(url.clone()),
        };
        if stored(folder).is_ok_and(|stored| stored == wanted) {
            return Ok(wanted);
        }
        if is_running {
            bail!(
                "zipnet join is running, and does not connect as you have asked: stop it first,\nor update its service \
                 with --install-service.\n{DISCARDS}"
            );
        }

        let path = folder.join(FILE);
        match &wanted {
            Some(url) => files::replace_privately(folder, &path, &format!("{url}\n")),
            None => std::fs::remove_file(&path),
        }
        .path_context("failed to store the choice of a proxy in", &path)?;
        Ok(wanted)
    }
}

/// Tells the member that it uses this proxy.
pub(super) fn announce(url: &str) {
    if let Ok(proxy) = url.parse::<Proxy>() {
        say(&format!(
            "This program connects only through the proxy {proxy}, also at later starts, until you pass --proxy {NONE}."
        ));
    }
}

/// A file that cannot be used is an error, and never means a direct connection.
pub(super) fn stored(folder: &Path) -> Result<Option<String>, CliError> {
    let path = folder.join(FILE);
    if path.symlink_metadata().is_err_and(|reason| reason.kind() == ErrorKind::NotFound) {
        return Ok(None);
    }

    let advice = format!("pass --proxy with a URL, or with {NONE}");
    let url = zipnet_input::text(&path, zipnet_input::FILE_BYTES_MAX)
        .path_context("failed to read", &path)
        .advice(&advice)?;
    url.parse::<Proxy>()
        .map_err(|mistake| about_proxy(&mistake))
        .path_context("failed to use", &path)
        .advice(&advice)?;
    Ok(Some(url.trim().to_owned()))
}

/// The URL may also have come from the flag or the file.
fn about_proxy(mistake: &ConfigError) -> String {
    mistake.to_string().replace(PROXY, "the proxy")
}
