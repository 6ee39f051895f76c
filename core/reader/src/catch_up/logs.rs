//! Moves a reader from one log to the next.
//!
//! No record names the log before its own. Only the operators' statements prove that a log has ended, and only the archives'
//! unsigned indexes give the order of logs.

use zipnet_core::archive::{Index, Start};
use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::{LogId, Round};

use super::{CatchUp, Cursor, after};
use crate::trust::Trust;
use crate::{Gap, Io, Item, Notice};

/// The most logs that are read between two others. An index can invent them, and each one costs the reader time.
const LOGS_MAX: usize = 64;

impl<I: Io, C: Checks> CatchUp<I, C> {
    /// Reads the archives to their end without a node: from the saved position, or else from this round of their first log.
    /// The feed stays behind if there is nothing to read.
    pub async fn run_offline(mut self, from: Option<Round>) {
        self.feed.set_filling(true);
        if self.archives.is_empty() {
            return;
        }
        if self.log.is_none() {
            let Some((log, oldest)) = self.oldest().await else { return };
            self.cursors.insert(log, Cursor::new(Start::From(from.unwrap_or(oldest))));
            self.log = Some(log);
        }
        self.finish_logs().await;
        self.feed.set_filling(false);
    }

    async fn oldest(&mut self) -> Option<(LogId, Round)> {
        loop {
            let oldest = self.oldest_listed().await;
            if oldest.is_some() || !self.retry().await {
                return oldest;
            }
        }
    }

    /// The oldest record that any archive lists. If its file is lost, the first round of that file.
    pub(super) async fn oldest_listed(&mut self) -> Option<(LogId, Round)> {
        let mut oldest: Option<(LogId, Round)> = None;
        for source in self.archives.order() {
            let Some(index) = self.archives.index(source).await else { continue };
            let first = index.logs.iter().find_map(|(log, files)| Some((*log, *files.as_ref()?.start())));
            let Some((log, number)) = first else { continue };
            let Some(fetched) = self.archives.file(source, log, number).await else { continue };
            let listed = self.archives.io.file_size().first_round(number);
            let round = fetched.file.entries().first().map_or(listed, |entry| entry.round);
            let is_later =
                |(known, from)| if known == log { from > round } else { index.files(known).is_some() };
            if oldest.is_none_or(is_later) {
                oldest = Some((log, round));
            }
        }
        oldest
    }

    /// Whether a live record belongs to an ended log that this reader is not in. A new reader accepts a round after the
    /// declared end, which shows that the statements are wrong.
    ///
    /// One operator's word suffices here, or any one could reopen a log by withdrawing its own.
    pub(super) fn is_replayed(&mut self, log: LogId, round: Round) -> bool {
        let end = self.feed.trust(|trust| trust.claimed_end_of(log)).filter(|_| self.log != Some(log));
        let is_replayed = end.is_some_and(|end| self.log.is_some() || round <= end)
            && self.checks.enforce(Check::EndedLogsRefused);
        if is_replayed {
            let text = format!("a node serves log {}, which has ended; its records are ignored", log.short());
            self.archives.warn("ended-log", text);
        }
        is_replayed
    }

    /// Continues in the live log, and returns true, unless that one has ended meanwhile.
    pub(super) async fn change_log(&mut self, live: LogId) -> bool {
        if self.checks.enforce(Check::LogsFinished) {
            self.finish_logs().await;
        }
        let is_live = !self.is_replayed(live, Round(1));
        if is_live {
            self.enter(live).await;
        }
        is_live
    }

    /// Delivers the rest of the current log, and the logs between it and the live one.
    async fn finish_logs(&mut self) {
        let Some(mut old) = self.log else { return };
        let mut entered = 0;
        loop {
            self.finish(old).await;
            let end = self.feed.trust(|trust| trust.end_of(old));
            let mut between = self.between(old).await.into_iter();
            // A statement may have arrived during those requests.
            if self.feed.trust(|trust| trust.end_of(old)) != end {
                continue;
            }
            if end.is_none() {
                let from = self.cursor(old).start.round();
                self.notify(Notice::EndUndeclared { log: old, from }).await;
            }
            old = loop {
                let Some((log, dissenter)) = between.next() else { return };
                match dissenter {
                    None if entered < LOGS_MAX => break log,
                    None => self.warn(format!("the archives list more than {LOGS_MAX} logs to catch up on")),
                    Some(source) => {
                        let cause = format!(
                            "it disagrees with another archive on whether log {} comes next, so that log is skipped. If \
                             this one has missed the log, repair it or read without it",
                            log.short()
                        );
                        self.archives.complain(source, &cause);
                    }
                }
                self.skip(log, Round(1)).await;
            };
            self.warn(format!("only the archives' indexes say that log {} comes next", old.short()));
            self.enter(old).await;
            entered += 1;
        }
    }

    async fn enter(&mut self, new: LogId) {
        if let Some(old) = self.log.replace(new) {
            self.archives.progressed();
            self.archives.io.deliver(Item::NewLog { old, new }).await;
        }
    }

    /// The unread logs between the old one and the live one, each with an archive whose index disagrees. One archive could
    /// otherwise have a reader repeat an older log.
    async fn between(&mut self, old: LogId) -> Vec<(LogId, Option<usize>)> {
        let (live, mut indexes) = (self.archives.live.unwrap_or_default(), Vec::new());
        let (queues, archives): (Vec<_>, Vec<_>) =
            self.archives.order().partition(|it| self.archives.is_queue(*it));
        loop {
            for source in archives.iter().copied() {
                indexes.extend(self.archives.index(source).await.map(|index| (source, index)));
            }
            if !indexes.is_empty() || !self.retry().await {
                break;
            }
        }
        let lists = indexes.iter().filter_map(|(_, index)| index.between(old, live));
        let mut logs = lists.max_by_key(Vec::len).unwrap_or_default();
        for queue in queues {
            let Some(index) = self.archives.index(queue).await else { continue };
            let queued =
                Vec::from_iter(index.logs.iter().map(|(log, _)| *log).take_while(|log| *log != live));
            let later = queued.rsplit(|log| self.cursors.contains_key(log)).next().unwrap_or_default();
            logs.extend(Vec::from_iter(later.iter().filter(|log| !logs.contains(log))));
        }
        logs.retain(|log| !self.cursors.contains_key(log));
        // An archive that has missed the live log may already list its successor, which would never end.
        if indexes.iter().all(|(_, index)| index.files(live).is_none()) {
            let has_ended = |log| self.feed.trust(|trust| trust.claimed_end_of(log)).is_some();
            logs.retain(|log| has_ended(*log) || !self.feed.has_waiting(*log));
        }
        for ended in self.feed.trust(Trust::ended_logs) {
            let is_earlier = indexes.iter().any(|(_, index)| {
                index.logs.iter().map(|(log, _)| *log).take_while(|log| *log != old).any(|log| log == ended)
            });
            if !(is_earlier || logs.contains(&ended) || self.cursors.contains_key(&ended)) {
                self.warn(format!(
                    "log {} has ended, but was not read, and no archive lists it before this reader's logs or between them",
                    ended.short()
                ));
                // A newcomer's first catch-up begins with the oldest log that is kept.
                if self.has_been_live || !self.is_newcomer() {
                    self.notify(Notice::LogUnread).await;
                }
            }
        }
        // An archive that lags has no opinion.
        let agrees = |log: LogId, index: &Index| match index.between(old, live) {
            Some(between) if between.contains(&log) => true,
            Some(_) => index.logs.iter().all(|(listed, _)| ![log, live].contains(listed)),
            None => true,
        };
        let dissenter =
            |log| indexes.iter().find(|(_, index)| !agrees(log, index)).map(|(source, _)| *source);
        logs.into_iter().map(|log| (log, dissenter(log))).collect()
    }

    /// Delivers the rest of a log, or says what is missing from it.
    async fn finish(&mut self, log: LogId) {
        let name = log.short();
        let (end, beyond) = loop {
            let end = self.feed.trust(|trust| trust.end_of(log));
            if let Some(end) = end.filter(|end| end.round >= self.cursor(log).start.round()) {
                self.fill(log, end).await;
            }
            let mut beyond = self.read_forward(log, None).await;
            if let Some(anchor) = beyond.anchor {
                // A later pass must not find it again, even if it was delivered as provisional.
                self.cursor(log).provisional.retain(|known| *known != anchor);
                self.fill(log, anchor).await;
                continue;
            }
            let has_all = beyond.claimed < Some(self.cursor(log).tip().round());
            self.archives.asks_once &= has_all;
            beyond.is_final |= self.archives.asks_once;
            if end.is_none() && !(beyond.is_final && has_all) {
                beyond.is_final |= self.archives.lag(&beyond.lagging, log, None).await;
                if !(beyond.is_final && has_all) && self.retry().await {
                    continue;
                }
            }
            if self.feed.trust(|trust| trust.end_of(log)) == end {
                break (end, beyond);
            }
        };
        let next = self.cursor(log).tip().round();
        match (end, beyond.claimed) {
            (Some(end), _) if after(end.round) < next => self.warn(format!(
                "log {name} has records after {}, which the operators' statements name as its last one",
                end.round
            )),
            (Some(_), _) => {}
            (None, Some(last)) if last >= next => {
                self.warn(format!(
                    "{next} to {last} of log {name} are unverified: the pinned servers have not confirmed them, and the \
                     operators' statements do not name the log's last record"
                ));
                // The claim is not verified, so it does not move the cursor.
                self.archives.io.deliver(Item::Gap(Gap { log, from: next, oldest: after(last) })).await;
            }
            (None, _) if !beyond.is_final && !self.archives.is_empty() => {
                self.warn(format!("no archive can supply log {name} from {next} on"));
                self.archives.io.deliver(Item::Gap(Gap { log, from: next, oldest: next })).await;
            }
            (None, _) => self.warn(format!(
                "log {name} may have records from {next} on: no operators' statements name its last one"
            )),
        }
    }
}
