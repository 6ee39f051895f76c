//! Files with one peer id per line: the allow-lists and a server's refused clients.

use std::collections::BTreeSet;
use std::fmt;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::pasted;
use zipnet_facts::variable::{ALLOWED_CLIENTS, ALLOWED_SERVERS};

use super::files::content;
use super::mistake::ConfigError;
use super::plain::is_path;
use super::reader::Reader;
use super::value::parse_peer_address;

/// The most line numbers in an error.
const LINES_NAMED: usize = 5;

/// Begins the line of a pending client.
pub const PENDING_PREFIX: &str = "#zipnet:pending";

/// Begins the line of a pending client that is to count once it takes part.
pub const ACCEPTED_PREFIX: &str = "#zipnet:accepted";

/// Begins the line of a client that is to stay pending.
pub const BOT_PREFIX: &str = "#zipnet:bot";

/// Begins the line of an id that may read a private instance, but not take part.
pub const READER_PREFIX: &str = "#zipnet:reader";

/// The clients in the file that `ZIPNET_ALLOWED_CLIENTS` names. It is displayed as such a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientList {
    /// The clients from which a server derives its participant floor, and which alone can meet it.
    pub counted: BTreeSet<PeerId>,
    /// The other clients that may take part.
    pub pending: BTreeSet<PeerId>,
    /// The pending clients that a server counts once they take part.
    pub accepted: BTreeSet<PeerId>,
    /// The ids that may only read.
    pub readers: BTreeSet<PeerId>,
}

impl ClientList {
    /// All clients that may take part.
    #[must_use]
    pub fn admitted(&self) -> BTreeSet<PeerId> {
        &self.counted | &self.pending
    }
}

impl fmt::Display for ClientList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.counted.iter().try_for_each(|client| writeln!(f, "{client}"))?;
        for client in &self.pending {
            let prefix = if self.accepted.contains(client) { ACCEPTED_PREFIX } else { PENDING_PREFIX };
            writeln!(f, "{prefix} {client}")?;
        }
        self.readers.iter().try_for_each(|reader| writeln!(f, "{READER_PREFIX} {reader}"))
    }
}

/// The lines of a list, each with its line break. Every kind of line break counts, or a comment would hide the next entry.
pub fn list_lines(text: &str) -> impl Iterator<Item = &str> {
    const BREAKS: [char; 6] = ['\r', '\u{b}', '\u{c}', '\u{85}', '\u{2028}', '\u{2029}'];
    text.split_inclusive('\n').flat_map(|line| {
        let content = line.trim_end_matches(['\r', '\n']);
        let last =
            content.rmatch_indices(BREAKS).next().map_or(0, |(at, found)| at.saturating_add(found.len()));
        let (earlier, last) = line.split_at(last);
        earlier.split_inclusive(BREAKS).chain([last])
    })
}

/// Parses one line: a peer id or the `peer=` value that a node prints, and an optional `#` comment.
///
/// # Errors
/// The text before the comment, if it is neither empty nor a peer.
pub fn parse_peer_line(line: &str) -> Result<Option<PeerId>, &str> {
    let entry = line.split_once('#').map_or(line, |(entry, _)| entry);
    // Concatenated files have a byte order mark on later lines too.
    match entry.trim_matches(pasted::is_blank) {
        "" => Ok(None),
        entry => parse_peer_address(&entry.to_ascii_lowercase()).map(|it| Some(it.peer)).map_err(|_| entry),
    }
}

/// Parses all lines of a file.
///
/// # Errors
/// The number, from one, and the text of each invalid line.
pub fn parse_peer_list(text: &str) -> Result<BTreeSet<PeerId>, Vec<(usize, String)>> {
    let (mut peers, mut invalid) = (BTreeSet::new(), Vec::new());
    for (number, line) in (1..).zip(list_lines(text)) {
        match parse_peer_line(line) {
            Ok(peer) => peers.extend(peer),
            Err(entry) => invalid.push((number, entry.to_owned())),
        }
    }
    if invalid.is_empty() { Ok(peers) } else { Err(invalid) }
}

/// Parses the file that `ZIPNET_ALLOWED_CLIENTS` names. Of several lines for one client, the one that makes it count
/// soonest applies.
///
/// # Errors
/// As [`parse_allowed_clients`].
pub fn parse_client_list(text: &str) -> Result<ClientList, String> {
    let counted = parse_allowed_clients(text)?;
    let marked = |prefix| parse_marked_clients(text, prefix).map(|all| &all - &counted);
    let accepted = marked(ACCEPTED_PREFIX)?;
    let pending = &(&marked(PENDING_PREFIX)? | &marked(BOT_PREFIX)?) | &accepted;
    Ok(ClientList { pending, accepted, readers: marked(READER_PREFIX)?, counted })
}

/// The ids on those lines of a client list that begin with this prefix.
///
/// # Errors
/// As [`parse_allowed_clients`].
pub fn parse_marked_clients(text: &str, prefix: &str) -> Result<BTreeSet<PeerId>, String> {
    // The other lines stay as comments, so that an error has the right number.
    let unmarked = list_lines(text)
        .map(|line| line.trim_start_matches(pasted::is_blank).strip_prefix(prefix).unwrap_or("#\n"));
    parse_allowed_clients(&String::from_iter(unmarked))
}

/// Like [`parse_client_list`], but ignores pending clients and readers.
///
/// # Errors
/// A message that names the invalid lines. It does not quote them, because the path may lead to a secret by mistake.
pub fn parse_allowed_clients(text: &str) -> Result<BTreeSet<PeerId>, String> {
    parse_peer_list(text).map_err(|invalid| {
        let numbers: Vec<_> = invalid.iter().take(LINES_NAMED).map(|(line, _)| line.to_string()).collect();
        let lines = match (invalid.len(), numbers.join(", ")) {
            (1, number) => format!("line {number}"),
            (..=LINES_NAMED, numbers) => format!("lines {numbers}"),
            (all, numbers) => format!("lines {numbers} and {} more", all.saturating_sub(LINES_NAMED)),
        };
        format!("{lines}: expected one peer id of 64 hexadecimal digits, or a # comment")
    })
}

/// Parses a file that `ZIPNET_ALLOWED_SERVERS` names.
///
/// # Errors
/// As [`parse_allowed_clients`], or if it is empty.
pub fn parse_allowed_servers(text: &str) -> Result<BTreeSet<PeerId>, String> {
    let servers = parse_allowed_clients(text)?;
    if servers.is_empty() { Err("it lists no server".to_owned()) } else { Ok(servers) }
}

impl Reader<'_> {
    /// The server allow-list, from the variable or from the file that it names.
    pub(super) fn allowed_servers(&mut self) -> Option<BTreeSet<PeerId>> {
        let (value, text) = content(self.env, ALLOWED_SERVERS)?;
        if !is_path(value) {
            return Some(self.peers(ALLOWED_SERVERS).into_iter().map(|server| server.peer).collect());
        }
        let unreadable = |why| ConfigError::Unreadable { file: ALLOWED_SERVERS, path: value.to_owned(), why };
        parse_allowed_servers(text).map_err(|why| self.errors.push(unreadable(why))).ok()
    }

    /// The path and content of the allow-list, if this role has one.
    pub(super) fn allowed_clients(&mut self) -> Option<(String, ClientList)> {
        let (path, text) = content(self.env, ALLOWED_CLIENTS).filter(|_| self.role != Role::Client)?;
        let path = path.to_owned();
        match parse_client_list(text) {
            Ok(clients) => Some((path, clients)),
            Err(why) => {
                self.errors.push(ConfigError::Unreadable { file: ALLOWED_CLIENTS, path, why });
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use zipnet_facts::variable::{INSTANCE, SECRET};

    use super::*;
    use crate::config::{Build, Config, content_key};
    use crate::sample::peer;

    #[test]
    fn a_list_is_read_as_people_save_it() {
        let [one, two, three, four] = [0xa1, 0xa2, 0xa3, 0xa4].map(peer);
        let upper = two.to_string().to_uppercase();
        let text = format!(
            "\u{feff}{one}\r\n\r\n# staff\r\n\t{upper} # Ann\npeer={three}@10.0.0.7:4000\n{one}\n{four}@[::1]:9"
        );
        assert_eq!(parse_allowed_clients(&text), Ok([one, two, three, four].into()));
        assert_eq!(parse_allowed_clients("\u{feff}# empty\n"), Ok(BTreeSet::new()));
    }

    #[test]
    fn a_heading_hides_no_entry_whatever_ends_its_line() {
        for end in ["\n", "\r\n", "\r", "\r\r\n", "\u{85}", "\u{2028}"] {
            let text = format!("# staff{end}{}{end}{end}{}{end}", peer(1), peer(2));
            assert_eq!(parse_allowed_clients(&text), Ok([peer(1), peer(2)].into()), "{end:?}");
            assert_eq!(String::from_iter(list_lines(&text)), text);
            let error = parse_allowed_clients(&format!("# staff{end}x{end}")).unwrap_err();
            assert!(error.starts_with("line 2: "), "{end:?}: {error}");
        }
    }

    #[test]
    fn only_the_prefix_makes_a_client_pending() {
        let [one, two, three, four, five] = [1, 2, 3, 4, 5].map(peer);
        let text = format!(
            "\u{feff} #zipnet:pending {two} # Ann\r{one} # pending\n# pending {three}\n#zipnet:pending {one}\n\
             #zipnet:reader {three}\n#zipnet:accepted {four}\n#zipnet:accepted {one}\n#zipnet:bot {five}"
        );
        let list = ClientList {
            counted: [one].into(),
            pending: [two, four, five].into(),
            accepted: [four].into(),
            readers: [three].into(),
        };
        assert_eq!(parse_client_list(&text).as_ref(), Ok(&list));
        assert_eq!(parse_client_list(&list.to_string()).as_ref(), Ok(&list));
        assert_eq!(parse_peer_list(&list.to_string()), Ok(list.counted), "as earlier releases read it");
        assert!(parse_client_list("\n#zipnet:pending Ann").unwrap_err().starts_with("line 2: "));
    }

    #[test]
    fn invalid_lines_are_named_and_not_quoted() {
        let (one, two) = (peer(1), peer(2));
        for (text, lines) in [
            (format!("{one}\nhunter2\n"), "line 2"),
            (format!("{one} {two}\n\n{one}0\n{one}@a:1,{two}@b:2"), "lines 1, 3, 4"),
            ("x\n".repeat(7), "lines 1, 2, 3, 4, 5 and 2 more"),
        ] {
            let expected = format!("{lines}: expected one peer id of 64 hexadecimal digits, or a # comment");
            assert_eq!(parse_allowed_clients(&text), Err(expected));
        }
    }

    #[test]
    fn an_unset_list_is_open_and_an_empty_one_admits_no_client() {
        let list = |role, text: Option<&str>| {
            let mut env =
                BTreeMap::from([(INSTANCE.into(), "acme.test".into()), (SECRET.into(), "ab".repeat(32))]);
            if let Some(text) = text {
                env.insert(ALLOWED_CLIENTS.into(), "./clients".into());
                env.insert(content_key(ALLOWED_CLIENTS), text.into());
            }
            let read = Config::from_env(role, &env, Build::CURRENT).map_err(|errors| errors[0].to_string());
            read.map(|(config, _)| config.allowed_clients.map(|clients| clients.len()))
        };
        assert_eq!(list(Role::Aggregator, None), Ok(None));
        assert_eq!(list(Role::Aggregator, Some("")), Ok(Some(0)));
        assert_eq!(list(Role::Aggregator, Some(&peer(1).to_string())), Ok(Some(1)));
        let error = list(Role::Aggregator, Some("\nx")).unwrap_err();
        assert!(error.starts_with("ZIPNET_ALLOWED_CLIENTS=./clients cannot be read: line 2: "), "{error}");
        assert_eq!(list(Role::Client, Some("x")), Ok(None));
    }
}
