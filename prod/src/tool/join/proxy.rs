//! Stores a member's choice of a proxy, so that a forgotten flag or variable never causes a direct connection, and a
//! service's unit needs no password.

use std::collections::BTreeMap;
use std::path::Path;

use zipnet_facts::variable::PROXY;
use zipnet_flags::table::Values;
use zipnet_link::config::ProxyChoice;
use zipnet_operator::error::{CliError, Context as _, bail};
use zipnet_operator::words::DISCARDS;

use super::folder::MemberFolder;
use super::{say, warn};
use crate::tool::system::host;
use crate::tool::{memberships, proxy};
use zipnet_operator::member::StoredProxyFlag;

/// This file says how the running program connects, which may no longer be the account's choice.
const IN_USE: &str = "proxy-in-use";

/// How this command's member connects.
pub(super) struct MemberProxy {
    pub(super) choice: ProxyChoice,
    has_flag: bool,
}

/// Whether the member has named a proxy for this program in particular.
pub(super) fn is_given(flags: &Values<StoredProxyFlag>, environment: &BTreeMap<String, String>) -> bool {
    flags.contains_key(PROXY) || environment.get(PROXY).is_some_and(|url| !url.is_empty())
}

impl MemberProxy {
    pub(super) fn choose(flags: &Values<StoredProxyFlag>, folder: &Path) -> Result<Self, CliError> {
        let choice = proxy::choose(flags, Some(folder))?;
        Ok(Self { choice, has_flag: flags.contains_key(PROXY) })
    }

    /// Fails unless the program that runs in this folder connects as chosen, because it cannot follow a change.
    pub(super) fn check_running(&self, folder: &Path) -> Result<(), CliError> {
        let in_use = zipnet_transport::proxy::read(&folder.join(IN_USE))
            .map_or(Ok(ProxyChoice::Direct), |it| it.choice);
        if in_use.as_ref() != Ok(&self.choice) {
            bail!(
                "zipnet join is running, and does not connect as you have chosen: stop it first,\nor update its \
                 service with --install-service.\n{DISCARDS}"
            );
        }
        Ok(())
    }

    /// Without a flag, a failure is only a warning: a member who leaves can be identified, so a full disk must not stop it.
    pub(super) fn store(&self, folder: &Path) -> Result<(), CliError> {
        match proxy::store(&self.choice, folder).context("failed to store the choice of a proxy") {
            Err(error) if !self.has_flag => warn(&host(), &error.to_string()),
            stored => stored?,
        }
        Ok(())
    }

    /// Notes the choice for [`Self::check_running`].
    pub(super) fn begin_use(&self, folder: &MemberFolder) {
        if let Err(reason) = zipnet_transport::proxy::write(&folder.path().join(IN_USE), &self.choice) {
            warn(&host(), &format!("failed to write {reason}"));
        }
    }

    pub(super) fn announce(&self, environment: &BTreeMap<String, String>) {
        let choice = match &self.choice {
            ProxyChoice::Through(proxy) => format!(
                "Your zipnet programs connect only through the proxy {proxy}, also at later starts, until you pass \
                 --proxy none to zipnet join."
            ),
            ProxyChoice::Direct if self.has_flag => {
                "No proxy is stored, so the operators see your network address.".to_owned()
            }
            ProxyChoice::Direct => return,
        };
        let has_others = memberships::all(environment).len() > 1;
        let others =
            if has_others { " Another membership that runs now follows at its next start." } else { "" };
        say(&format!("{choice}{others}"));
    }
}
