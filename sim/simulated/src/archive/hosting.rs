//! The web server in front of a simulated archive.

use core::ops::Range;
use core::time::Duration;

use zipnet_core::archive::{Entry, HEADER};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{LogId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;
use zipnet_properties::remembered::Remembering;
use zipnet_reader::FetchError;
use zipnet_reader::layout::{INDEX, PARTIAL, QUEUE, SEALED, file_name, parse_index};
use zipnet_scenarios_format::words::{Hosting, Metric};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::random::Random;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

use super::{Archive, Files, State, lengthen, place};

/// The time between two requests that a throttled server answers.
const THROTTLE: Duration = Duration::from_secs(2);
/// One in this many records or files is damaged.
const SPACING: u64 = 5;
/// What a `forged` server may do.
const FORGERIES: [Hosting; 6] = [
    Hosting::Altered,
    Hosting::Unsigned,
    Hosting::Missigned,
    Hosting::Gapped,
    Hosting::Corrupt,
    Hosting::Fileless,
];

#[derive(Debug)]
pub(super) struct WebServer {
    hosting: Hosting,
    /// What `forged` stands for in this run.
    forgery: Hosting,
    /// The remainder of the rounds or files that are damaged.
    offset: u64,
    /// Whether it has ever denied or altered records.
    has_lied: bool,
    /// When its behaviour last changed, or a file was damaged.
    pub(super) changed: Time,
    /// The files that it serves while it is stale.
    copy: Files,
    busy_until: Time,
}

impl WebServer {
    pub(super) fn new(random: &Random, node: NodeId) -> Self {
        Self {
            hosting: Hosting::Sound,
            forgery: *random.fork("forgery").pick(&FORGERIES).expect("there are some"),
            offset: random.fork(&node.to_string()).below(SPACING),
            has_lied: false,
            changed: Time::default(),
            copy: Files::new(),
            busy_until: Time::default(),
        }
    }

    /// A record as it is served.
    fn encode(&self, entry: &Entry, params: &RoundParams) -> Vec<u8> {
        let mut bytes = entry.as_bytes().to_vec();
        let signed = (entry.round.0 % SPACING == self.offset).then(|| entry.open(params, &Remembering));
        let Some(Ok(signed)) = signed else { return bytes };
        let (mut record, mut note) = (Record::clone(&signed.record), signed.note());
        match (self.hosting, &mut note.signatures[..]) {
            (Hosting::Altered, _) => record.index ^= 1,
            (Hosting::Unsigned, _) => _ = note.signatures.pop(),
            (Hosting::Missigned, [first, .., last]) => first.1 = last.1,
            (Hosting::Gapped, _) => return Vec::new(),
            (Hosting::Corrupt, _) => {
                lengthen(&mut bytes);
                return bytes;
            }
            _ => return bytes,
        }
        // The hash chain would hide from the properties that a signature is not verified.
        let forged = Entry::new(&record, &note);
        let passes = if self.hosting == Hosting::Unsigned {
            forged.confirmed || matches!(forged.open_confirmed(&[], params, &Remembering), Ok(Some(_)))
        } else {
            forged.open(params, &Remembering).is_ok()
        };
        assert!(!passes, "a forged record of {} passes a reader's verification", entry.round);
        forged.as_bytes().to_vec()
    }
}

impl Archive {
    pub(crate) fn serve(&self, hosting: Hosting) {
        let State { server, files, .. } = &mut *lock(&self.0);
        server.hosting = if hosting == Hosting::Forged { server.forgery } else { hosting };
        server.has_lied |=
            !matches!(hosting, Hosting::Sound | Hosting::Down | Hosting::Throttled | Hosting::Stale);
        (server.copy, server.changed) = (files.clone(), now());
    }

    /// The web server's answer.
    pub(crate) fn get(&self, name: &str, params: &RoundParams) -> Result<Vec<u8>, FetchError> {
        let mut state = lock(&self.0);
        let unavailable =
            |cause: &str, retry_after| Err(FetchError::Unavailable { cause: cause.to_owned(), retry_after });
        match state.server.hosting {
            Hosting::Down => return unavailable("connection refused", None),
            Hosting::Throttled if now() < state.server.busy_until => {
                return unavailable("status 429", Some(THROTTLE));
            }
            _ => state.server.busy_until = now().after(THROTTLE),
        }
        if let Some((QUEUE, name)) = name.split_once('/')
            && let Some(queue) = state.queue.as_ref().filter(|_| state.server.hosting != Hosting::Stale)
        {
            return queue.get(name, params);
        }
        let answer = state.answer(name, params);
        let stored = state.files.get(name).map(|stored| &stored.bytes);
        if state.server.hosting != Hosting::Stale && answer.as_ref() != stored {
            state.counters.add(Metric::ArchiveBadAnswers);
        }
        answer.ok_or_else(|| FetchError::NotFound("status 404".to_owned()))
    }

    /// The first record of these rounds, if it is fully signed and a reader would get it by waiting.
    pub(crate) fn first_of(&self, log: LogId, rounds: &Range<Round>, params: &RoundParams) -> Option<Record> {
        let state = lock(&self.0);
        let read = |name: &str| Some(state.files.get(name).filter(|_| !state.server.has_lied)?.bytes.clone());
        fully_signed(state.entries(log, rounds, params, read).first()?, params)
    }

    /// The fully signed records of these rounds that the web server gives at once, each with the time since when it has.
    pub(crate) fn served(
        &self,
        log: LogId,
        rounds: &Range<Round>,
        params: &RoundParams,
    ) -> Vec<(Record, Time)> {
        let state = lock(&self.0);
        let WebServer { hosting, changed, .. } = state.server;
        // Other readers may use up a rate limit, and the first half of a file grows with it.
        if matches!(hosting, Hosting::Down | Hosting::Throttled | Hosting::Truncated) {
            return Vec::new();
        }
        let entries = state.entries(log, rounds, params, |name| state.answer(name, params));
        let served = |entry: &Entry| {
            Some((fully_signed(entry, params)?, state.inventory.stored_at(entry)?.max(changed)))
        };
        entries.iter().filter_map(served).collect()
    }
}

impl State {
    /// What a request that is answered gets.
    fn answer(&self, name: &str, params: &RoundParams) -> Option<Vec<u8>> {
        let server = &self.server;
        let bytes = if server.hosting == Hosting::Stale { &server.copy } else { &self.files }
            .get(name)?
            .bytes
            .clone();
        let (log, number) = match (server.hosting, place(name)) {
            (Hosting::Empty, _) => return None,
            (Hosting::Fileless, Some((_, number))) if number % SPACING == server.offset => return None,
            (Hosting::Sound | Hosting::Down | Hosting::Throttled | Hosting::Stale | Hosting::Fileless, _)
            | (_, None) => return Some(bytes),
            (_, Some(place)) => place,
        };
        let file = self.sizes.file.parse(bytes, log, number, params);
        let count = file.entries().len() / if server.hosting == Hosting::Truncated { 2 } else { 1 };
        let entries = file.entries()[..count].iter().flat_map(|entry| server.encode(entry, params));
        Some(HEADER.bytes().chain(entries).collect())
    }

    /// The entries of these rounds in the files that the index lists.
    fn entries(
        &self,
        log: LogId,
        rounds: &Range<Round>,
        params: &RoundParams,
        read: impl Fn(&str) -> Option<Vec<u8>>,
    ) -> Vec<Entry> {
        let listed = read(INDEX).and_then(|bytes| parse_index(&bytes).ok()?.files(log));
        let (size, mut entries) = (self.sizes.file, Vec::new());
        let Some((first, last)) = listed.map(|listed| listed.into_inner()) else { return entries };
        for number in first.max(size.file_of(rounds.start))..=last.min(size.file_of(rounds.end)) {
            if let Some(bytes) = [SEALED, PARTIAL].iter().find_map(|it| read(&file_name(log, number, it))) {
                let file = size.parse(bytes, log, number, params);
                entries.extend(file.entries().iter().filter(|entry| rounds.contains(&entry.round)).cloned());
            }
        }
        entries
    }
}

fn fully_signed(entry: &Entry, params: &RoundParams) -> Option<Record> {
    Some(Record::clone(&entry.open(params, &Remembering).ok().filter(|it| it.confirmed())?.record))
}
