//! What one node runs with: its settings, and the lists and the descriptor that they name.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use zipnet_core::types::id::PeerId;
use zipnet_facts::pasted;
use zipnet_facts::variable::{
    AGGREGATOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, BOOTSTRAP, COMMITTEE_SECRET, COMMITTEE_SECRET_FILE,
    DESCRIPTOR, GroupSize, MIN_PARTICIPANTS, RELAY_OF, RELAYS, SECRET, SECRET_FILE,
};
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::{
    ACCEPTED_PREFIX, BOT_PREFIX, Build, ClientList, Config, PENDING_PREFIX, PeerAddress, READER_PREFIX,
    content_key, is_path, list_lines, parse_client_list, parse_marked_clients, parse_peer_addresses,
    parse_peer_line,
};

use super::env_file::{EnvFile, line_end};
use super::error::Error;
use super::newcomers::Newcomers;
use super::node::{Kind, list_value};

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Configuration {
    pub(crate) settings: EnvFile,
    /// The lists that are files, by variable. Those that are elsewhere are missing.
    pub(crate) files: BTreeMap<&'static str, Rc<ListFile>>,
    pub(crate) descriptor: Option<Rc<Descriptor>>,
}

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct ListFile {
    pub(crate) text: String,
    peers: BTreeSet<PeerId>,
    /// Those of `peers` that do not count for the floor.
    pending: BTreeSet<PeerId>,
    /// What its operator has decided about those.
    newcomers: Newcomers,
    /// The ids that may only read.
    readers: BTreeSet<PeerId>,
}

impl ListFile {
    fn parse(text: &str) -> Result<Self, String> {
        let ClientList { counted, pending, accepted, readers } = parse_client_list(text)?;
        let bots = &(&parse_marked_clients(text, BOT_PREFIX)? & &pending) - &accepted;
        let newcomers = Newcomers { accepted, bots };
        Ok(Self { text: text.to_owned(), peers: &counted | &pending, pending, newcomers, readers })
    }
}

/// A setting in which one kind of node names another.
pub(crate) struct List {
    pub(crate) keeper: Kind,
    pub(crate) variable: &'static str,
    pub(crate) members: Kind,
    pub(crate) has_addresses: bool,
}

pub(crate) const LISTS: [List; 8] = {
    const fn list(keeper: Kind, variable: &'static str, members: Kind) -> List {
        List { keeper, variable, members, has_addresses: false }
    }
    [
        list(Kind::Server, ALLOWED_CLIENTS, Kind::Client),
        list(Kind::Aggregator, ALLOWED_CLIENTS, Kind::Client),
        list(Kind::Relay, ALLOWED_CLIENTS, Kind::Client),
        list(Kind::Server, AGGREGATOR, Kind::Aggregator),
        list(Kind::Server, ALLOWED_SERVERS, Kind::Server),
        List { has_addresses: true, ..list(Kind::Relay, RELAY_OF, Kind::Aggregator) },
        list(Kind::Aggregator, RELAYS, Kind::Relay),
        List { has_addresses: true, ..list(Kind::Client, RELAYS, Kind::Relay) },
    ]
};

pub(crate) fn lists_of(keeper: Kind) -> impl Iterator<Item = &'static List> {
    LISTS.iter().filter(move |list| list.keeper == keeper)
}

/// Parses each distinct file once, because thousands of nodes may have the same one.
#[derive(Default)]
pub(crate) struct Parser {
    descriptors: BTreeMap<String, Rc<Descriptor>>,
    lists: BTreeMap<String, Rc<ListFile>>,
}

impl Parser {
    /// `read` takes the value of a setting, and returns the path and the text of its file, if that is available.
    pub(crate) fn parse<E: From<Error>>(
        &mut self,
        settings: EnvFile,
        read: impl Fn(&str) -> Result<Option<(String, String)>, E>,
    ) -> Result<Configuration, E> {
        let mut parsed = Configuration { settings, ..Configuration::default() };
        for variable in
            [DESCRIPTOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, AGGREGATOR, RELAYS, RELAY_OF, BOOTSTRAP]
        {
            let Some(value) = parsed.settings.get(variable) else { continue };
            if variable != DESCRIPTOR && !parsed.is_file(variable) {
                parse_peer_addresses(value)
                    .map_err(|form| format!("expected {form}"))
                    .map_err(Error::at(format!("{variable} is invalid")))?;
                continue;
            }
            let Some((path, text)) = read(value)? else { continue };
            let failed = format!("failed to read {path}");
            if variable == DESCRIPTOR {
                parsed.descriptor =
                    Some(cached(&mut self.descriptors, text, Descriptor::parse).map_err(Error::at(failed))?);
            } else {
                parsed.files.insert(
                    variable,
                    cached(&mut self.lists, text, ListFile::parse).map_err(Error::at(failed))?,
                );
            }
        }
        Ok(parsed)
    }
}

fn cached<T, E>(
    cache: &mut BTreeMap<String, Rc<T>>,
    text: String,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<Rc<T>, E> {
    if let Some(known) = cache.get(&text) {
        return Ok(Rc::clone(known));
    }
    let parsed = Rc::new(parse(&text)?);
    cache.insert(text, Rc::clone(&parsed));
    Ok(parsed)
}

impl Configuration {
    /// Why a node of this release would refuse these settings. Its secrets are not checked, and neither is an archive or a
    /// node with a file elsewhere.
    pub(crate) fn mistake(&self, kind: Kind) -> Option<String> {
        let own = self.settings.names().filter(|name| ![SECRET_FILE, COMMITTEE_SECRET_FILE].contains(name));
        let mut variables = BTreeMap::from_iter(
            own.filter_map(|name| Some((name.to_owned(), self.settings.get(name)?.to_owned()))),
        );
        variables.insert(SECRET.to_owned(), "12".repeat(32));
        variables.extend((kind == Kind::Server).then(|| (COMMITTEE_SECRET.to_owned(), "34".repeat(32))));
        variables.insert(
            content_key(DESCRIPTOR),
            self.descriptor.as_ref().filter(|_| kind != Kind::Archive)?.text(),
        );
        for List { variable, .. } in
            lists_of(kind).filter(|it| self.settings.get(it.variable).is_some() && self.is_file(it.variable))
        {
            variables.insert(content_key(variable), self.files.get(variable)?.text.clone());
        }
        Config::from_env(kind.role(), &variables, Build::CURRENT).err()?.first().map(ToString::to_string)
    }

    /// Its fixed participant floor.
    pub(crate) fn floor(&self) -> usize {
        let own = self.settings.get(MIN_PARTICIPANTS).and_then(|it| it.parse().ok());
        own.max(self.descriptor.as_ref().map(|it| it.min_participants as usize)).unwrap_or(1)
    }

    /// Whether a list is a file, and not the setting's value.
    pub(crate) fn is_file(&self, variable: &str) -> bool {
        variable == ALLOWED_CLIENTS
            || variable == ALLOWED_SERVERS && self.settings.get(variable).is_some_and(is_path)
    }

    /// The entries of a list. `None` if its file is elsewhere, or if it is unset and therefore admits every node.
    pub(crate) fn entries(&self, variable: &str) -> Option<Vec<PeerAddress>> {
        match self.settings.get(variable) {
            None => (variable == RELAYS).then(Vec::new),
            Some(_) if self.is_file(variable) => {
                let peers = self.files.get(variable)?.peers.iter();
                Some(peers.map(|peer| PeerAddress { peer: *peer, address: None }).collect())
            }
            Some(value) => parse_peer_addresses(value).ok(),
        }
    }

    /// Like [`Self::entries`], without order and addresses.
    pub(crate) fn peers(&self, variable: &str) -> Option<BTreeSet<PeerId>> {
        self.entries(variable).as_deref().map(ids)
    }

    /// Replaces the entries of a list. A file keeps its comments, and the lines of the entries that remain.
    pub(crate) fn set_entries(&mut self, variable: &'static str, entries: &[PeerAddress]) {
        if !self.is_file(variable) {
            return self.settings.set(variable, &list_value(entries));
        }
        let (old, peers) = (self.files.remove(variable).unwrap_or_default(), ids(entries));
        let is_dropped = |line: &&str| listed(line).is_some_and(|(peer, _)| !peers.contains(&peer));
        let mut text = old.text.clone();
        if !old.peers.is_subset(&peers) {
            text = list_lines(&old.text).filter(|line| !is_dropped(line)).collect();
        }
        append_lines(&mut text, peers.difference(&old.peers).map(PeerId::to_string));
        let pending = &old.pending & &peers;
        let newcomers = old.newcomers.among(&pending);
        self.files.insert(
            variable,
            Rc::new(ListFile { text, peers, pending, newcomers, readers: old.readers.clone() }),
        );
    }

    /// The ids in the client list that may only read.
    pub(crate) fn readers(&self) -> BTreeSet<PeerId> {
        self.files.get(ALLOWED_CLIENTS).map(|list| list.readers.clone()).unwrap_or_default()
    }

    /// Replaces them. The file keeps its other lines.
    pub(crate) fn set_readers(&mut self, readers: BTreeSet<PeerId>) {
        let Some(list) = self.files.get_mut(ALLOWED_CLIENTS).filter(|list| list.readers != readers) else {
            return;
        };
        let is_dropped = |line: &&str| {
            let rest = line.trim_start_matches(pasted::is_blank).strip_prefix(READER_PREFIX);
            rest.and_then(|rest| parse_peer_line(rest).ok()?).is_some_and(|peer| !readers.contains(&peer))
        };
        let mut text = if list.readers.is_subset(&readers) {
            list.text.clone()
        } else {
            list_lines(&list.text).filter(|line| !is_dropped(line)).collect()
        };
        let added = readers.difference(&list.readers);
        append_lines(&mut text, added.map(|reader| format!("{READER_PREFIX} {reader}")));
        *list = Rc::new(ListFile { text, readers, ..ListFile::clone(list) });
    }

    /// The listed clients that may take part, but do not count for the floor.
    pub(crate) fn pending(&self) -> BTreeSet<PeerId> {
        self.files.get(ALLOWED_CLIENTS).map(|list| list.pending.clone()).unwrap_or_default()
    }

    /// The other listed clients.
    pub(crate) fn counted(&self) -> BTreeSet<PeerId> {
        self.files.get(ALLOWED_CLIENTS).map(|list| &list.peers - &list.pending).unwrap_or_default()
    }

    pub(crate) fn size(&self) -> GroupSize {
        let list = self.files.get(ALLOWED_CLIENTS);
        list.map(|list| GroupSize::new(list.peers.len(), list.pending.len())).unwrap_or_default()
    }

    pub(crate) fn newcomers(&self) -> Newcomers {
        self.files.get(ALLOWED_CLIENTS).map(|list| list.newcomers.clone()).unwrap_or_default()
    }

    /// Makes those listed clients pending that are in this set, and no others.
    pub(crate) fn set_pending(&mut self, pending: &BTreeSet<PeerId>) {
        self.mark(pending, &self.newcomers());
    }

    /// Records these decisions about the pending clients.
    pub(crate) fn set_newcomers(&mut self, newcomers: &Newcomers) {
        self.mark(&self.pending(), newcomers);
    }

    fn mark(&mut self, pending: &BTreeSet<PeerId>, newcomers: &Newcomers) {
        let Some(list) = self.files.get_mut(ALLOWED_CLIENTS) else { return };
        let pending = pending & &list.peers;
        let newcomers = newcomers.among(&pending);
        if list.pending == pending && list.newcomers == newcomers {
            return;
        }
        let mark = |line: &str| match listed(line) {
            Some((peer, rest)) if newcomers.accepted.contains(&peer) => format!("{ACCEPTED_PREFIX} {rest}"),
            Some((peer, rest)) if newcomers.bots.contains(&peer) => format!("{BOT_PREFIX} {rest}"),
            Some((peer, rest)) if pending.contains(&peer) => format!("{PENDING_PREFIX} {rest}"),
            Some((_, rest)) => rest.to_owned(),
            None => line.to_owned(),
        };
        let text = list_lines(&list.text).map(mark).collect();
        *list = Rc::new(ListFile { text, pending, newcomers, ..ListFile::clone(list) });
    }
}

/// Adds lines, with the line end that the text has.
fn append_lines(text: &mut String, lines: impl Iterator<Item = String>) {
    // This searches the whole text, so it must stay out of the loop.
    let end = line_end(text);
    for line in lines {
        if !text.is_empty() && !text.ends_with(['\r', '\n']) {
            text.push_str(end);
        }
        text.push_str(&line);
        text.push_str(end);
    }
}

/// The peer on a line of a list, and the line without the mark of a pending member.
fn listed(line: &str) -> Option<(PeerId, &str)> {
    let unmarked = |prefix| line.trim_start_matches(pasted::is_blank).strip_prefix(prefix);
    let rest = [PENDING_PREFIX, ACCEPTED_PREFIX, BOT_PREFIX]
        .into_iter()
        .find_map(unmarked)
        .map_or(line, str::trim_start);
    Some((parse_peer_line(rest).ok()??, rest))
}

pub(crate) fn ids(entries: &[PeerAddress]) -> BTreeSet<PeerId> {
    entries.iter().map(|entry| entry.peer).collect()
}
