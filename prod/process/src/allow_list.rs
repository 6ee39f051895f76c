//! Reloads an allow-list, or how many of its clients may be absent, when its file changes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{ALLOWED_CLIENTS, ALLOWED_SERVERS, MAX_ABSENT};
use zipnet_link::config::{ClientList, parse_allowed_servers, parse_client_list, parse_peer_addresses};
use zipnet_transport::settings;

use crate::admin::InForce;
use crate::observation::Observed;

/// How often the file is read.
const POLL: Duration = Duration::from_secs(1);

/// The text of the list, or why it cannot be read.
type Content = Result<String, String>;

/// The peers in a list, or the limit on their absences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum List {
    Clients(ClientList),
    Servers(BTreeSet<PeerId>),
    Absences(MaxAbsent),
}

/// Where a list is stored.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    /// A file with one client per line.
    Clients(PathBuf),
    /// A file with one server per line.
    Servers(PathBuf),
    /// A configuration file that has the server list as a value.
    Settings(PathBuf),
    /// A configuration file that has `ZIPNET_MAX_ABSENT`.
    Absences(PathBuf),
}

impl Source {
    fn read(&self) -> Content {
        match self {
            Self::Clients(path) | Self::Servers(path) => {
                zipnet_input::text(path.as_ref(), zipnet_input::FILE_BYTES_MAX)
                    .map_err(|reason| reason.to_string())
            }
            Self::Settings(path) => read_setting(path, ALLOWED_SERVERS),
            Self::Absences(path) => read_setting(path, MAX_ABSENT),
        }
    }

    fn parse(&self, text: &str) -> Result<List, String> {
        match self {
            Self::Clients(_) => parse_client_list(text).map(List::Clients),
            Self::Servers(_) => parse_allowed_servers(text).map(List::Servers),
            Self::Settings(_) => parse_peer_addresses(text)
                .map(|servers| List::Servers(servers.into_iter().map(|server| server.peer).collect()))
                .map_err(|form| format!("expected {form}")),
            Self::Absences(_) => text.parse().map(List::Absences).map_err(|reason| reason.to_string()),
        }
    }

    fn name(&self) -> String {
        match self {
            Self::Clients(path) => format!("{ALLOWED_CLIENTS}={}", path.display()),
            Self::Servers(path) => format!("{ALLOWED_SERVERS}={}", path.display()),
            Self::Settings(path) => format!("{ALLOWED_SERVERS} from {}", path.display()),
            Self::Absences(path) => format!("{MAX_ABSENT} from {}", path.display()),
        }
    }
}

fn read_setting(path: &Path, name: &str) -> Content {
    let all = settings::read(path).map_err(|unreadable| unreadable.reasons.join("; "))?;
    let last = all.into_iter().rfind(|setting| setting.name == name);
    last.map(|setting| setting.value).ok_or_else(|| "it is no longer set".to_owned())
}

/// A file to watch, and what the node has started with.
pub(crate) struct Watched {
    pub(crate) source: Source,
    pub(crate) first: List,
}

/// Gives the node each new valid list, for as long as the process runs.
pub(crate) async fn watch(watched: Watched, node: Observed, in_force: InForce, warn: impl Fn(String)) {
    let Watched { source, first: mut peers } = watched;
    let name = source.name();
    let warn_if_empty = |peers: &List| {
        if *peers == List::Clients(ClientList::default()) {
            warn(format!("{name} is empty, so no client may take part"));
        }
    };
    warn_if_empty(&peers);
    let mut debouncer = Debouncer::default();
    loop {
        tokio::time::sleep(POLL).await;
        let file = source.clone();
        let Ok(content) = tokio::task::spawn_blocking(move || file.read()).await else { return };
        let Some(content) = debouncer.settled(content) else { continue };
        match content.and_then(|text| source.parse(&text)) {
            Ok(new) if new == peers => {}
            Ok(new) => {
                warn_if_empty(&new);
                peers = new;
                match peers.clone() {
                    List::Clients(list) => node.handle.list_clients(list),
                    List::Servers(servers) => node.allow_servers(servers),
                    List::Absences(most) => _ = in_force.allow_absent(most),
                }
            }
            Err(why) => warn(format!("failed to reload {name}: {why}; the previous value remains in effect")),
        }
    }
}

/// Holds back new content until two consecutive reads agree. A file that is being written can look like a valid,
/// shorter list.
#[derive(Debug, Default)]
struct Debouncer {
    last: Option<Content>,
    is_reported: bool,
}

impl Debouncer {
    /// Returns the content once, on the second read that finds it.
    fn settled(&mut self, content: Content) -> Option<Content> {
        if self.last.as_ref() != Some(&content) {
            *self = Self { last: Some(content), is_reported: false };
            return None;
        }
        (!std::mem::replace(&mut self.is_reported, true)).then_some(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_promises_only_these_reloads() {
        use zipnet_facts::variable::{COLLATERAL, MANIFEST, VARIABLES};

        let promised = VARIABLES.iter().filter(|variable| variable.policy().reload.follows_content());
        // The transport watches the last two.
        assert!(promised.map(|variable| variable.name).eq([
            ALLOWED_SERVERS,
            ALLOWED_CLIENTS,
            MANIFEST,
            COLLATERAL
        ]));
    }

    #[test]
    fn a_half_written_file_is_skipped_and_a_lasting_error_is_reported_once() {
        let reads =
            [Ok("a"), Ok("a"), Ok(""), Ok("b"), Ok("bc"), Ok("bc"), Err("gone"), Err("gone"), Err("gone")];
        let owned = |read: Result<&str, &str>| read.map(str::to_owned).map_err(str::to_owned);
        let mut debouncer = Debouncer::default();
        let settled: Vec<_> = reads.into_iter().filter_map(|read| debouncer.settled(owned(read))).collect();
        assert_eq!(settled, [Ok("a"), Ok("bc"), Err("gone")].map(owned));
    }
}
