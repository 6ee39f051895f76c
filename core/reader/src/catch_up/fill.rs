//! Fetches the missing records of one log.
//!
//! A record that the currently pinned servers have signed is an *anchor*: it is as good as a live one. Anchors are read
//! forward, one file at a time. Any other record may be signed with stolen keys, so it is verified backward along the hash
//! chain from the next anchor.

use zipnet_core::archive::{Flaw, Link, Progress, Span, Start, Walk};
use zipnet_core::checks::Checks;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, Round};

use super::{CatchUp, after, follows};
use crate::archives::Fetched;
use crate::trust::Trust;
use crate::{Delivered, Io};

/// A search with no known end stops after this many files, or this many missing ones. An index can claim any number.
const SEARCH_MAX: (u32, u32) = (4096, 64);

/// What the archives hold beyond the records that could be read forward.
#[derive(Default)]
pub(super) struct Beyond {
    /// The oldest anchor.
    pub(super) anchor: Option<Link>,
    /// The round of the newest record, verified or not.
    pub(super) claimed: Option<Round>,
    /// An archive that has gone on to a later log was read to its end.
    pub(super) is_final: bool,
    /// The archives that may still get records.
    pub(super) lagging: Vec<usize>,
}

impl<I: Io, C: Checks> CatchUp<I, C> {
    /// Delivers the records up to an authentic one, or reports them as missing.
    pub(super) async fn fill(&mut self, log: LogId, goal: Link) {
        while !self.has_reached(log, goal) {
            self.archives.asks_once = false;
            let beyond = self.read_forward(log, Some(goal)).await;
            if self.has_reached(log, goal) {
                break;
            }
            let anchor = beyond.anchor.unwrap_or(goal);
            let walk = self.walk(log, anchor).await;
            if let Progress::Needs(missing) = walk.progress() {
                self.archives.lag(&beyond.lagging, log, Some(missing.round)).await;
                if self.retry().await {
                    continue;
                }
            }
            self.read_walk(log, &walk, anchor).await;
            if anchor == goal {
                break;
            }
        }
    }

    fn has_reached(&mut self, log: LogId, goal: Link) -> bool {
        let cursor = self.cursor(log);
        Walk::new(cursor.start, goal).progress() == Progress::Complete
            || cursor.round_of(goal.digest).is_some()
    }

    /// Delivers the anchors that follow without a gap, from any archive.
    pub(super) async fn read_forward(&mut self, log: LogId, goal: Option<Link>) -> Beyond {
        'sources: loop {
            let mut beyond = Beyond::default();
            for (place, source) in self.archives.order().enumerate() {
                let start = self.cursor(log).start;
                if goal.is_some_and(|goal| !matches!(Walk::new(start, goal).progress(), Progress::Needs(_))) {
                    break;
                }
                self.scan(source, log, goal, &mut beyond).await;
                if self.cursor(log).start != start && place > 0 {
                    self.archives.preferred = source;
                    continue 'sources;
                }
            }
            return beyond;
        }
    }

    /// Reads one archive forward, up to the first anchor that does not follow.
    async fn scan(
        &mut self,
        source: usize,
        log: LogId,
        goal: Option<Link>,
        beyond: &mut Beyond,
    ) -> Option<()> {
        let index = self.archives.index(source).await?;
        let has_later_log = index.logs.iter().skip_while(|(listed, _)| *listed != log).nth(1).is_some();
        let is_growing = self
            .archives
            .live
            .is_some_and(|live| live == log || !(has_later_log || index.files(live).is_some()));
        let is_queue = self.archives.is_queue(source);
        let Some(files) = index.files(log) else {
            beyond.lagging.extend((is_growing && !is_queue).then_some(source));
            self.archives.complain(source, &format!("it has no records of log {}", log.short()));
            return None;
        };
        let last = goal.map_or(Round(u64::MAX), |goal| goal.round);
        let size = self.archives.io.file_size();
        let first = size.file_of(self.cursor(log).start.round()).min(*files.end()).max(*files.start());
        let (mut searched, mut missing, mut newest, mut is_sound) = (0, 0, None, true);
        for number in first..=size.file_of(last).min(*files.end()) {
            let fetched = self.archives.file(source, log, number).await?;
            let entries = fetched.file.entries();
            newest = newest.max(entries.last().map(|entry| entry.round));
            beyond.claimed = beyond.claimed.max(newest);
            for entry in entries.iter().filter(|entry| entry.round <= last) {
                let start = self.cursor(log).start;
                if entry.round < start.round() {
                    continue;
                }
                // A statement may arrive during a long scan.
                let pins = Some(self.feed.trust(Trust::anchors)).filter(|pins| !pins.is_empty())?;
                match entry.open_confirmed(&pins, &fetched.params, &self.checks) {
                    Ok(Some(signed)) if follows(start, entry.round, entry.previous) => {
                        self.trust_current_operators().await;
                        self.deliver_archived(signed, true, fetched.params).await;
                        (searched, missing) = (0, 0);
                    }
                    // A walk from the position's own record would be empty, and would be repeated forever.
                    Ok(Some(_)) if matches!(start, Start::After(_, own) if own == entry.digest) => {
                        self.warn_of_position(log);
                        let cursor = self.cursor(log);
                        (cursor.start, cursor.is_resumed) = (Start::After(entry.round, entry.digest), false);
                    }
                    Ok(Some(_)) => {
                        let anchor = Link { round: entry.round, digest: entry.digest };
                        beyond.anchor =
                            beyond.anchor.filter(|known| known.round < anchor.round).or(Some(anchor));
                        return None;
                    }
                    Ok(None) => {}
                    Err(flaw) if core::mem::take(&mut is_sound) => self.archives.reject(&fetched, &flaw),
                    Err(_) => {}
                }
            }
            is_sound &= fetched.file.flaw.is_none() && !entries.is_empty();
            (searched, missing) = (searched + 1, missing + u32::from(entries.is_empty()));
            if goal.is_none() && (searched >= SEARCH_MAX.0 || missing >= SEARCH_MAX.1) {
                return None;
            }
        }
        if is_queue {
            return None;
        }
        beyond.is_final |= !is_growing && is_sound;
        if is_growing && newest < Some(last) && *files.end() <= size.file_of(last) {
            beyond.lagging.push(source);
        }
        Some(())
    }

    /// Verifies backward from an anchor as far as any archive allows.
    async fn walk(&mut self, log: LogId, anchor: Link) -> Walk {
        let mut walk = Walk::new(self.cursor(log).start, anchor);
        'steps: while let Progress::Needs(next) = walk.progress() {
            for source in self.archives.order() {
                if self.step(source, log, next, &mut walk).await.is_some() {
                    continue 'steps;
                }
            }
            break;
        }
        walk
    }

    async fn step(&mut self, source: usize, log: LogId, next: Link, walk: &mut Walk) -> Option<()> {
        let files = self.archives.index(source).await?.files(log)?;
        // The record is in an earlier file if the rounds up to `next.round` were abandoned.
        let numbers =
            (*files.start()..=self.archives.io.file_size().file_of(next.round).min(*files.end())).rev();
        for (number, _) in numbers.zip(0..SEARCH_MAX.1) {
            let fetched = self.archives.file(source, log, number).await?;
            if fetched.file.entries().first().is_some_and(|entry| entry.round <= next.round) {
                let Err(flaw) = walk.step(&fetched.file) else { return Some(()) };
                // An archive would blame itself for what it is fetching.
                if !(self.archives.has_queue() && matches!(flaw, Flaw::Lacks(_))) {
                    self.archives.reject(&fetched, &flaw);
                }
                break;
            }
        }
        None
    }

    /// Delivers what a walk has verified, after a gap for the rest.
    async fn read_walk(&mut self, log: LogId, walk: &Walk, anchor: Link) {
        let oldest = walk.spans().next().map_or(after(anchor.round), |span| span.first);
        let name = log.short();
        match walk.progress() {
            Progress::Forked if self.cursor(log).is_resumed => self.warn_of_position(log),
            Progress::Forked => {
                self.warn(format!("{oldest} of log {name} does not descend from the last record that was read"));
            }
            Progress::Needs(_) if !self.archives.is_empty() => self.warn(format!(
                "records before {oldest} of log {name} are unverified: no archive links them to the verified chain"
            )),
            Progress::Needs(_) | Progress::Complete => {}
        }

        match walk.progress() {
            Progress::Needs(last) => self.skip_through(log, last).await,
            Progress::Forked => self.skip(log, oldest).await,
            Progress::Complete => {}
        }

        for span in walk.spans() {
            while !self.read_span(log, span).await {
                if self.retry().await {
                    continue;
                }
                let Some(readable) = self.next_readable(log, span).await else {
                    self.skip_through(log, span.last).await;
                    break;
                };
                self.skip(log, readable).await;
            }
        }
    }

    fn warn_of_position(&mut self, log: LogId) {
        if let Start::After(round, _) = self.cursor(log).start {
            self.warn(format!(
                "the saved position does not match log {}, which has another record of {round} or none. To read \
                 rounds again, start from a round instead of editing the position",
                log.short()
            ));
        }
    }

    /// The first record of a span after the next one that some archive has with valid signatures.
    async fn next_readable(&mut self, log: LogId, span: Span) -> Option<Round> {
        let (next, number) =
            (self.cursor(log).start.round(), self.archives.io.file_size().file_of(span.first));
        let mut rounds = Vec::new();
        for source in self.archives.order() {
            let Some(copy) = self.archives.file(source, log, number).await else { continue };
            let mut entries = span.entries(&copy.file).unwrap_or_default().iter();
            let found = entries.find(|it| it.round > next && it.open(&copy.params, &self.checks).is_ok());
            rounds.extend(found.map(|entry| entry.round));
        }
        rounds.into_iter().min()
    }

    /// Delivers the rest of a span, and returns whether that was possible. Copies with more signatures come first, because
    /// an archive could strip some.
    async fn read_span(&mut self, log: LogId, span: Span) -> bool {
        let (mut incomplete, number) = (Vec::new(), self.archives.io.file_size().file_of(span.first));
        for source in self.archives.order() {
            let Some(copy) = self.archives.file(source, log, number).await else { continue };
            let Ok(entries) = span.entries(&copy.file) else { continue };
            match entries.iter().filter(|entry| !entry.confirmed).count() {
                0 if self.read_copy(log, span, &copy).await => return true,
                0 => {}
                provisional => incomplete.push((provisional, copy)),
            }
        }
        incomplete.sort_by_key(|(provisional, _)| *provisional);
        for (_, copy) in incomplete {
            if self.read_copy(log, span, &copy).await {
                return true;
            }
        }
        false
    }

    /// Delivers the rest of a span from one copy of its file, and returns whether it reached the end.
    async fn read_copy(&mut self, log: LogId, span: Span, copy: &Fetched) -> bool {
        let first = self.cursor(log).start.round();
        for entry in span.entries(&copy.file).unwrap_or_default().iter().filter(|entry| entry.round >= first)
        {
            let opened = entry.open(&copy.params, &self.checks);
            let Ok(signed) = opened.inspect_err(|flaw| self.archives.reject(copy, flaw)) else { break };
            let confirmed = self.is_confirmed(&signed, copy.source()).await;
            self.deliver_archived(signed, confirmed, copy.params).await;
        }
        self.cursor(log).start.round() > span.last.round
    }

    pub(super) async fn deliver_archived(
        &mut self,
        signed: SignedRecord,
        confirmed: bool,
        params: RoundParams,
    ) {
        self.archives.progressed();
        let note = Box::new(signed.note());
        self.deliver(
            Delivered { record: signed.record, digest: signed.digest, confirmed, note, params },
            true,
        )
        .await;
    }
}
