//! Reloads the client allow-list when its file changes.

use std::collections::BTreeSet;
use std::time::Duration;

use zipnet_core::id::PeerId;
use zipnet_facts::variable::ALLOWED_CLIENTS;
use zipnet_node::config::parse_allowed_clients;
use zipnet_node::node::Handle;

/// How often the file is read.
const POLL: Duration = Duration::from_secs(1);

/// The text of the file, or why it cannot be read.
type Content = Result<String, String>;

/// Gives the node each new valid list, for as long as the process runs. `clients` is the list that it started with.
pub(crate) async fn watch(
    path: String,
    mut clients: BTreeSet<PeerId>,
    handle: Handle,
    warn: impl Fn(String),
) {
    let warn_if_empty = |clients: &BTreeSet<PeerId>| {
        if clients.is_empty() {
            warn(format!("{ALLOWED_CLIENTS}={path} is empty, so no client may take part"));
        }
    };
    warn_if_empty(&clients);
    let mut debouncer = Debouncer::default();
    loop {
        tokio::time::sleep(POLL).await;
        let file = path.clone();
        let Ok(content) = tokio::task::spawn_blocking(|| std::fs::read_to_string(file)).await else { return };
        let Some(content) = debouncer.settled(content.map_err(|reason| reason.to_string())) else { continue };
        match content.and_then(|text| parse_allowed_clients(&text)) {
            Ok(new) if new == clients => {}
            Ok(new) => {
                warn_if_empty(&new);
                clients = new;
                handle.allow_clients(clients.clone());
            }
            Err(why) => warn(format!(
                "failed to reload {ALLOWED_CLIENTS}={path}: {why}; the previous list remains in effect"
            )),
        }
    }
}

/// Holds back new content until two consecutive reads agree. A file that is being written can look like a valid, shorter
/// list.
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
    fn a_half_written_file_is_skipped_and_a_lasting_error_is_reported_once() {
        let reads =
            [Ok("a"), Ok("a"), Ok(""), Ok("b"), Ok("bc"), Ok("bc"), Err("gone"), Err("gone"), Err("gone")];
        let owned = |read: Result<&str, &str>| read.map(str::to_owned).map_err(str::to_owned);
        let mut debouncer = Debouncer::default();
        let settled: Vec<_> = reads.into_iter().filter_map(|read| debouncer.settled(owned(read))).collect();
        assert_eq!(settled, [Ok("a"), Ok("bc"), Err("gone")].map(owned));
    }
}
