//! Fetches and caches the files of a reader's archives, and decides when a failure is retried.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use zipnet_core::archive::{File, Flaw, Index};
use zipnet_core::committee::RECORDS_KEPT;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::history::History;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_link::config::descriptor::HISTORY_BYTES_MAX;

use crate::layout::{
    INDEX, NEWEST, PARTIAL, QUEUE, SEALED, file_name, history_name, is_foreign_log, parameters_name,
    parse_history_at, parse_index, parse_parameters,
};
use crate::{Feed, FetchError, Io, Limits, Position, Settings};

/// The pause after the first failure. It doubles up to the maximum.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(30));
/// The minimum number of retries. Even a missing or damaged file may only be in the middle of a copy.
const RETRIES: u32 = 3;
/// A download that is not retried is abandoned for the next archive after this time, plus twice the duration of the
/// slowest required download so far.
const IMPATIENCE: Duration = Duration::from_secs(60);
/// How long an archive waits for the index of another one, if it has probably missed nothing.
const SHORT_WAIT: Duration = Duration::from_secs(3);
/// The limits of the cache: its number of files, and its size in bytes without the newest file.
const CACHE: (usize, usize) = (4, 32 << 20);
/// The largest file that an archive can make a reader accept by claiming other round parameters.
const FOREIGN_BYTES_MAX: u64 = 1 << 30;
/// The maximum number of distinct warnings in one catch-up.
const WARNINGS_MAX: usize = 256;

/// The archives of a reader. A method that returns `None` has reported why.
#[derive(Debug)]
pub(crate) struct Archives<I> {
    pub(crate) io: I,
    feed: Arc<Feed>,
    sources: Vec<Source>,
    instance: String,
    params: RoundParams,
    wait: Duration,
    /// The log that the nodes serve, which has this reader's round parameters.
    pub(crate) live: Option<LogId>,
    /// The round of the live record that the catch-up is trying to reach.
    pub(crate) live_round: Round,
    /// For an archive, the source that is its own queue. The queues of the sources before it follow, in their order.
    own_queue: Option<usize>,
    /// Nothing is retried, until there is a sign that records are missing.
    pub(crate) asks_once: bool,
    /// An archive without an index causes no warning, because no record is known to be missing.
    pub(crate) may_be_absent: bool,
    /// How many record files this catch-up has fetched, and their total size.
    fetched_files: u64,
    fetched_bytes: u64,
    /// The source that is tried first: the last one that worked.
    pub(crate) preferred: usize,
    cache: VecDeque<Arc<Fetched>>,
    warned: BTreeSet<String>,
    /// When the first attempt since the last progress failed, and how many have.
    failures: Option<(Time, u32)>,
    /// The current attempt has met a failure that may pass.
    may_pass: bool,
    /// The longest download that a retry has needed. If the reader's own link is slow, every archive takes that long.
    slowest: Duration,
}

#[derive(Debug, Default)]
struct Source {
    name: String,
    index: Option<Arc<Index>>,
    params: Option<(LogId, RoundParams)>,
    /// By operator; `None` if it has no usable one.
    histories: BTreeMap<PeerId, Option<History>>,
    /// From its last `Retry-After`.
    not_before: Time,
    /// It is not asked again in the current attempt.
    is_down: bool,
}

/// One archive's copy of a record file. It is empty if the archive has none.
#[derive(Debug)]
pub(crate) struct Fetched {
    key: (usize, LogId, u64),
    bytes: usize,
    pub(crate) file: File,
    pub(crate) params: RoundParams,
}

impl Fetched {
    pub(crate) const fn source(&self) -> usize {
        self.key.0
    }
}

impl<I: Io> Archives<I> {
    pub(crate) fn new(io: I, settings: &Settings, feed: Arc<Feed>) -> Self {
        let source = |name: &String| Source { name: name.clone(), ..Source::default() };
        Self {
            io,
            feed,
            sources: settings.archives.iter().map(source).collect(),
            instance: settings.instance.clone(),
            params: settings.params,
            wait: settings.archive_wait,
            live: None,
            live_round: Round(0),
            own_queue: None,
            asks_once: false,
            may_be_absent: false,
            fetched_files: 0,
            fetched_bytes: 0,
            preferred: 0,
            cache: VecDeque::new(),
            warned: BTreeSet::new(),
            failures: None,
            may_pass: false,
            slowest: Duration::ZERO,
        }
    }

    /// Makes the last source this archive's own queue, and adds the queues of the others.
    pub(crate) fn use_queues(&mut self) {
        self.own_queue = self.sources.len().checked_sub(1);
        self.sources.extend((1..self.sources.len()).map(|_| Source::default()));
    }

    /// Whether this reader is an archive.
    pub(crate) const fn has_queue(&self) -> bool {
        self.own_queue.is_some()
    }

    /// A queue supplies records, but is usually absent, and says nothing about where a log ends.
    pub(crate) fn is_queue(&self, source: usize) -> bool {
        self.own_queue.is_some_and(|own| source >= own)
    }

    /// Whether there is none besides the own queue.
    pub(crate) fn is_empty(&self) -> bool {
        self.own_queue.unwrap_or(self.sources.len()) == 0
    }

    /// Whether a source has failed to answer in the current attempt.
    pub(crate) fn is_any_down(&self) -> bool {
        self.sources.iter().any(|source| source.is_down)
    }

    pub(crate) fn is_foreign(&self, log: LogId) -> bool {
        is_foreign_log(&self.instance, log)
    }

    /// The sources in the order in which they are tried.
    pub(crate) fn order(&self) -> impl Iterator<Item = usize> + use<I> {
        (self.preferred..self.sources.len()).chain(0..self.preferred)
    }

    /// Forgets the catch-up that has ended.
    pub(crate) fn reset(&mut self) {
        self.forget_answers();
        self.sources.iter_mut().for_each(|source| source.histories.clear());
        self.warned.clear();
        self.fetched_files = 0;
        self.fetched_bytes = 0;
        self.progressed();
    }

    /// The next failure gets the whole waiting time again.
    pub(crate) const fn progressed(&mut self) {
        (self.failures, self.may_pass, self.asks_once) = (None, false, false);
    }

    /// Ends an attempt that has failed. Returns true, after a pause, if another one should follow.
    pub(crate) async fn retry(&mut self) -> bool {
        let now = self.io.now();
        let (since, count) = self.failures.unwrap_or((now, 0));
        if self.is_empty()
            || self.asks_once
            || since.after(self.wait) <= now
            || !(self.may_pass || count < RETRIES)
        {
            return false;
        }
        if count >= RETRIES {
            self.warn(
                "archive",
                format!("retrying for up to {} s before reporting a gap", self.wait.as_secs()),
            );
        }
        self.failures = Some((since, count.saturating_add(1)));
        self.io.sleep(pause(count).min(since.after(self.wait).since(now))).await;
        self.forget_answers();
        true
    }

    fn forget_answers(&mut self) {
        self.cache.clear();
        self.may_pass = false;
        for source in &mut self.sources {
            (source.index, source.params, source.is_down) = (None, None, false);
        }
    }

    pub(crate) async fn index(&mut self, source: usize) -> Option<Arc<Index>> {
        if self.sources[source].index.is_none() {
            let cause = match self.get(source, INDEX, Index::BYTES_MAX).await?.map(|it| parse_index(&it)) {
                Err(_) if self.may_be_absent => return None,
                Err(cause) => format!("it has no index: {cause}"),
                Ok(Err(flaw)) => format!("its index is unusable: {flaw}"),
                Ok(Ok(index)) if !index.is_of(&self.instance) => {
                    format!("it belongs to instance {}", index.instance)
                }
                Ok(Ok(index)) if index.logs.iter().any(|(log, _)| self.is_foreign(*log)) => {
                    "it lists a log of another instance".to_owned()
                }
                Ok(Ok(index)) => return Some(Arc::clone(self.sources[source].index.insert(Arc::new(index)))),
            };
            self.complain(source, &cause);
        }
        self.sources[source].index.clone()
    }

    pub(crate) async fn file(&mut self, source: usize, log: LogId, number: u64) -> Option<Arc<Fetched>> {
        let key = (source, log, number);
        if let Some(cached) = self.cache.iter().find(|cached| cached.key == key) {
            return Some(Arc::clone(cached));
        }
        let params = self.params(source, log).await?;
        let bytes_max = File::bytes_max(&params).min(File::bytes_max(&self.params).max(FOREIGN_BYTES_MAX));
        let index = self.index(source).await?;
        let is_last = index.files(log).is_some_and(|files| *files.end() == number);
        // A file may be sealed between two requests.
        let extensions = &[SEALED, PARTIAL, SEALED][usize::from(is_last)..];
        let (mut fetched, mut absent) = (Fetched { key, bytes: 0, file: File::default(), params }, None);
        for extension in extensions {
            absent = match self.get(source, &file_name(log, number, extension), bytes_max).await? {
                Ok(bytes) => {
                    (fetched.bytes, fetched.file) =
                        (bytes.len(), self.io.file_size().parse(bytes, log, number, &params));
                    // Some hosts answer a request for a missing file with their start page.
                    fetched.file.flaw.take_if(|flaw| *flaw == Flaw::Format).map(|flaw| flaw.to_string())
                }
                Err(cause) => Some(cause),
            };
            if absent.is_none() {
                break;
            }
        }
        if let Some(cause) = absent.or_else(|| fetched.file.flaw.map(|flaw| flaw.to_string())) {
            self.reject(&fetched, &cause);
        }
        self.estimate_rest(&index, &fetched);
        self.cache.truncate(CACHE.0 - 1);
        while self.cache.iter().map(|cached| cached.bytes).sum::<usize>() > CACHE.1 {
            self.cache.pop_back();
        }
        self.cache.push_front(Arc::new(fetched));
        self.cache.front().cloned()
    }

    /// Tells the feed how large the files after this one probably are.
    fn estimate_rest(&mut self, index: &Index, fetched: &Fetched) {
        self.fetched_files += 1;
        self.fetched_bytes += fetched.bytes as u64;

        let (_, log, number) = fetched.key;
        let mut files_left = 0_u64;
        for (listed, files) in index.logs.iter().skip_while(|(listed, _)| *listed != log) {
            let Some(files) = files else { continue };
            let first = if *listed == log { number.saturating_add(1) } else { *files.start() };
            files_left = files_left.saturating_add(files.end().saturating_add(1).saturating_sub(first));
        }
        self.feed.set_bytes_left(files_left.saturating_mul(self.fetched_bytes / self.fetched_files));
    }

    /// An archive's copy of an operator's history, if it has one.
    pub(crate) async fn history(&mut self, source: usize, operator: PeerId) -> Option<&Option<History>> {
        if self.is_queue(source) {
            return Some(&None);
        }
        if !self.sources[source].histories.contains_key(&operator) {
            let name = history_name(operator);
            // Some hosts answer a request for a missing file with their start page.
            let bytes = self.get(source, &name, HISTORY_BYTES_MAX).await?.ok();
            let bytes = bytes.filter(|bytes| !bytes.trim_ascii_start().starts_with(b"<"));
            let parsed = bytes.map(|bytes| parse_history_at(&name, &bytes, &self.instance));
            let history = parsed.and_then(|it| it.inspect_err(|flaw| self.complain(source, flaw)).ok());
            self.sources[source].histories.insert(operator, history);
        }
        self.sources[source].histories.get(&operator)
    }

    /// Keeps the next record from waiting for a history again.
    pub(crate) fn give_up_history(&mut self, source: usize, operator: PeerId) {
        self.sources[source].histories.entry(operator).or_default();
    }

    /// Archives of release 07d5a64b do not state a log's parameters.
    async fn params(&mut self, source: usize, log: LogId) -> Option<RoundParams> {
        if self.live == Some(log) {
            return Some(self.params);
        }
        if self.sources[source].params.is_none_or(|(of, _)| of != log) {
            let stated = self.get(source, &parameters_name(log), Index::BYTES_MAX).await?.ok();
            let params = stated.and_then(|bytes| parse_parameters(&bytes)).unwrap_or(self.params);
            self.sources[source].params = Some((log, params));
        }
        self.sources[source].params.map(|(_, params)| params)
    }

    /// A file, or why the archive has none. A failed request is repeated by itself, because an attempt that began again
    /// would spend a rate limit on the same first requests.
    async fn get(&mut self, source: usize, name: &str, bytes_max: u64) -> Option<Result<Vec<u8>, String>> {
        let owner = self.own_queue.and_then(|own| source.checked_sub(own + 1));
        let (source, name) =
            owner.map_or_else(|| (source, name.to_owned()), |it| (it, format!("{QUEUE}/{name}")));
        let end = self.io.now().after(self.wait);
        let retries = match self.failures {
            // Another archive may answer at once.
            None if self.sources.len() > 1 => 0,
            failures => failures.map_or(0, |(_, count)| count).saturating_add(RETRIES),
        };
        let mut limits = Limits::patient(bytes_max);
        if self.asks_once && name == INDEX {
            limits.time = SHORT_WAIT;
        } else if retries == 0 {
            limits.time = limits.time.min(IMPATIENCE + 2 * self.slowest);
        }
        for retry in 0..=retries {
            let (Source { not_before, is_down, .. }, now) = (&self.sources[source], self.io.now());
            if *is_down || *not_before > if retries == 0 { now } else { end } {
                break;
            }
            if *not_before > now {
                self.io.sleep(not_before.since(now)).await;
            }
            let began = self.io.now();
            let fetched = self.io.fetch(source, &name, limits).await;
            let took = self.io.now().since(began);
            match fetched {
                Ok(bytes) => {
                    if retries > 0 {
                        self.slowest = self.slowest.max(took);
                    }
                    return Some(Ok(bytes));
                }
                Err(FetchError::Unavailable { cause, retry_after }) => {
                    let cause = if took < limits.time {
                        format!("it is unavailable: {cause}")
                    } else {
                        format!("it is too slow: a download took over {} s", limits.time.as_secs())
                    };
                    self.complain(source, &cause);
                    let pause = pause(retry).max(retry_after.unwrap_or_default().min(self.wait));
                    self.sources[source].not_before = self.io.now().after(pause);
                }
                Err(error) => return Some(Err(error.to_string())),
            }
        }
        (self.sources[source].is_down, self.may_pass) = (true, true);
        None
    }

    /// Notes the archives that may yet get records of a log: these `sources`, which lack its newest ones, and a history
    /// that awaits the signatures of a `missing` one. Returns true if waiting is useless, because all of the sources wait
    /// like this one, and no other is unavailable.
    pub(crate) async fn lag(&mut self, sources: &[usize], log: LogId, missing: Option<Round>) -> bool {
        for source in sources {
            if !(self.has_queue() && self.waits_too(*source).await) {
                self.may_pass = true;
                self.complain(
                    *source,
                    &format!("it lags: it lacks the newest records of log {}", log.short()),
                );
            }
        }
        if let Some(missing) = missing
            && self.live == Some(log)
        {
            for source in self.order() {
                if self.io.is_history(source) && self.may_gain(source, log, missing).await {
                    self.may_pass = true;
                }
            }
        }
        !sources.is_empty() && !self.may_pass
    }

    /// An aggregator gets no record that most servers have not signed, and asks for it for as long as they keep it.
    async fn may_gain(&mut self, history: usize, log: LogId, missing: Round) -> bool {
        let Some(files) = self.index(history).await.and_then(|index| index.files(log)) else { return false };
        let first = self.io.file_size().file_of(missing).max(*files.start());
        let mut later = 0;
        for number in first..=*files.end() {
            let Some(fetched) = self.file(history, log, number).await else { return false };
            later += fetched.file.entries().iter().filter(|entry| entry.round > missing).count();
            // An index can claim any number of files.
            if later >= RECORDS_KEPT || number - first >= RECORDS_KEPT as u64 {
                return false;
            }
        }
        true
    }

    /// An outdated copy of an archive may show an earlier wait, so the position matters.
    async fn waits_too(&mut self, source: usize) -> bool {
        let Some(Ok(bytes)) = self.get(source, &format!("{QUEUE}/{NEWEST}"), Index::BYTES_MAX).await else {
            return false;
        };
        let newest = zipnet_facts::text::salvage(&bytes).parse::<Position>();
        newest.is_ok_and(|newest| Some(newest.log) == self.live && newest.round >= self.live_round)
    }

    pub(crate) fn reject(&mut self, fetched: &Fetched, cause: &dyn core::fmt::Display) {
        let (source, log, number) = fetched.key;
        self.complain(source, &format!("file {number} of log {} is unusable: {cause}", log.short()));
    }

    pub(crate) fn complain(&mut self, source: usize, cause: &str) {
        if !self.is_queue(source) {
            self.warn("archive", format!("archive {}: {cause}", self.sources[source].name));
        }
    }

    /// Reports a warning once in a catch-up.
    pub(crate) fn warn(&mut self, name: &'static str, text: String) {
        if self.warned.len() < WARNINGS_MAX && self.warned.insert(text.clone()) {
            self.io.warn(name, text);
        }
    }
}

fn pause(failures: u32) -> Duration {
    PAUSE.0.saturating_mul(2_u32.saturating_pow(failures)).min(PAUSE.1)
}
