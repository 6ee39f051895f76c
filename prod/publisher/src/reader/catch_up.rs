//! Fills the gaps between a reader's live records from its archives.
//!
//! It runs on a thread of its own, between the node and the application. A live record that does not follow the last
//! delivered one waits until the records before it have been fetched. If the node's queue overflows meanwhile, that is
//! only another gap.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use tokio::runtime;
use tokio::sync::mpsc;
use zipnet_core::archive::{Link, Progress, Start};
use zipnet_core::descriptor::Pins;
use zipnet_core::id::{Digest, LogId, PeerId, Round};
use zipnet_core::message::Record;
use zipnet_core::refused::Refused;
use zipnet_core::signed::SignedRecord;
use zipnet_link::control::Handle;

use super::archives::{Archives, End};
use super::{Doubt, Seen, Sight};
use crate::position::Position;
use crate::warning::{Warn, Warning};

/// The most live items that wait for a confirmed record, from which the archives can be verified.
const HELD_MAX: usize = 64;

/// How long records may lack a pinned server before that is a doubt, unless an acceptable one arrives.
const PIN_WAIT: Duration = Duration::from_secs(10);

/// The state of the thread.
pub(super) struct CatchUp {
    archives: Archives,
    live: mpsc::Receiver<Seen>,
    held: VecDeque<Seen>,
    out: mpsc::Sender<Seen>,
    /// Where each log continues.
    starts: BTreeMap<LogId, Start>,
    /// The newest log that was read.
    log: Option<LogId>,
    /// The newest records that were delivered as provisional.
    provisional: VecDeque<Digest>,
    /// When a record was first refused for a missing pin, since the last one that was accepted.
    lacked_pin: Option<Instant>,
    node: Node,
    warn: Warn,
}

/// The source of the current pins and statements.
pub(super) struct Node {
    pub(super) handle: Handle,
    pub(super) runtime: runtime::Handle,
    pub(super) local_pins: BTreeSet<PeerId>,
}

/// The application or the node has gone.
struct Closed;

impl CatchUp {
    pub(super) fn new(
        archives: Archives,
        (live, out): (mpsc::Receiver<Seen>, mpsc::Sender<Seen>),
        after: Option<Position>,
        node: Node,
        warn: Warn,
    ) -> Self {
        let starts = after.iter().map(|at| (at.log, Start::After(at.round, at.digest))).collect();
        let log = after.map(|at| at.log);
        let (held, provisional) = Default::default();
        Self { archives, live, held, out, starts, log, provisional, lacked_pin: None, node, warn }
    }

    /// Runs until the application or the node has gone.
    pub(super) fn run(mut self) {
        while let Some(seen) = self.held.pop_front().or_else(|| self.live.blocking_recv()) {
            if self.take(seen).is_err() {
                return;
            }
        }
    }

    fn take(&mut self, Seen { lost, sight }: Seen) -> Result<(), Closed> {
        if lost > 0 {
            self.send(Sight::Doubt(Doubt::Behind { lost }))?;
        }
        match &sight {
            Sight::Record { record, digest, confirmed, .. } => {
                self.lacked_pin = None;
                if self.starts.get(&record.log).is_none_or(|start| start.round() <= record.round) {
                    self.reach(record, *digest, *confirmed)?;
                    remember(&mut self.provisional, *digest, *confirmed);
                } else if !self.provisional.contains(digest) {
                    // A late confirmation of a record that an archive has supplied as confirmed.
                    return Ok(());
                }
            }
            // The next record reveals the gap, which is reported if it cannot be filled.
            Sight::Doubt(Doubt::Missing { log, from, .. }) => {
                if self.log.is_none() {
                    self.log = Some(*log);
                    self.starts.insert(*log, Start::From(*from));
                }
                return Ok(());
            }
            // After a rotation, nodes still offer records of the old roster. Those come from the archives instead.
            Sight::Doubt(doubt @ Doubt::Refused { reason: Refused::PinMissing, .. }) => {
                if self.lacked_pin.is_none() {
                    self.tell(format!("{doubt}; waiting for a record that the pinned servers have signed"));
                }
                if self.lacked_pin.get_or_insert_with(Instant::now).elapsed() < PIN_WAIT {
                    return Ok(());
                }
            }
            Sight::Doubt(_) => {}
        }
        self.send(sight)
    }

    /// Delivers everything that belongs before a live record.
    fn reach(&mut self, record: &Record, digest: Digest, confirmed: bool) -> Result<(), Closed> {
        let Record { log, round, previous, .. } = *record;
        let start = match self.starts.get(&log).copied() {
            Some(Start::After(_, last)) if last == previous => None,
            Some(start) => Some(start),
            None => match self.log.replace(log) {
                Some(old) => {
                    self.finish_logs(old, record)?;
                    (previous != Digest::default()).then_some(Start::From(Round(1)))
                }
                None => None,
            },
        };
        if let Some(start) = start {
            if confirmed || self.is_confirmed_later(digest)? {
                self.fill(log, start, Link::before(round, previous))?;
            } else {
                self.tell(format!("the archives are unverified: no record from {round} on is confirmed"));
                self.missing(log, start.round(), round)?;
            }
        }
        self.archives.reset();
        self.starts.insert(log, Start::After(round, digest));
        Ok(())
    }

    /// Waits until a provisional record, or one that descends from it, is confirmed.
    fn is_confirmed_later(&mut self, provisional: Digest) -> Result<bool, Closed> {
        let mut chain = BTreeSet::from([provisional]);
        for at in 0..HELD_MAX {
            if at == self.held.len() {
                self.held.push_back(self.live.blocking_recv().ok_or(Closed)?);
            }
            if let Sight::Record { record, digest, confirmed, .. } = &self.held[at].sight
                && (chain.contains(digest) || chain.contains(&record.previous))
            {
                if *confirmed {
                    return Ok(true);
                }
                chain.insert(*digest);
            }
        }
        Ok(false)
    }

    /// Delivers the rest of the old log, and any logs between it and that of a live record.
    fn finish_logs(&mut self, old: LogId, live: &Record) -> Result<(), Closed> {
        let mut between = self.archives.between(old, live.log);
        between.retain(|(log, _)| !self.starts.contains_key(log));
        self.finish_log(old, live)?;
        for (log, is_agreed) in between {
            if is_agreed {
                self.tell(format!("only the archives' indexes say that log {} comes next", log.short()));
                self.finish_log(log, live)?;
            } else {
                self.tell(format!("the archives disagree on whether log {} comes next", log.short()));
                self.missing(log, Round(1), Round(1))?;
            }
        }
        Ok(())
    }

    fn finish_log(&mut self, log: LogId, live: &Record) -> Result<(), Closed> {
        let start = *self.starts.entry(log).or_insert(Start::From(Round(1)));
        let Node { handle, runtime, local_pins } = &self.node;
        let operators = runtime.block_on(handle.statements()).map(|known| known.operators);
        if let Some((round, digest)) = operators.as_ref().and_then(|operators| operators.end_of(&log)) {
            return if round < start.round() {
                Ok(())
            } else {
                self.fill(log, start, Link { round, digest })
            };
        }
        let pins = match operators {
            Some(operators) => operators.pins(local_pins),
            // Without pins, a reader trusts the current roster.
            None if local_pins.is_empty() => Pins { servers: live.servers.clone(), ..Pins::default() },
            None => Pins { servers: local_pins.iter().copied().collect(), ..Pins::default() },
        };
        let End { anchor, claimed } = self.archives.end(log, &pins);
        let mut next = start.round();
        if let Some(anchor) = anchor.filter(|anchor| anchor.round >= next) {
            self.fill(log, start, anchor)?;
            next = after(anchor.round);
        }
        let name = log.short();
        match claimed {
            Some(last) if last >= next => {
                self.tell(format!(
                    "{next} to {last} of log {name} are unverified: the pinned servers have not confirmed them, \
                     and the operators' statements do not name the log's last record"
                ));
                self.missing(log, next, after(last))
            }
            None => {
                self.tell(format!("no archive can supply log {name} from {next} on"));
                self.missing(log, next, next)
            }
            Some(_) => {
                self.tell(format!(
                    "log {name} may have records from {next} on: no operators' statements name its last one"
                ));
                Ok(())
            }
        }
    }

    /// Delivers the records from `start` up to `anchor`, and reports those that cannot be verified as missing.
    fn fill(&mut self, log: LogId, start: Start, anchor: Link) -> Result<(), Closed> {
        let walk = self.archives.walk(log, start, anchor, || self.out.is_closed());
        if self.out.is_closed() {
            return Err(Closed);
        }
        let oldest = walk.spans().next().map_or(after(anchor.round), |span| span.first);
        let cause = match walk.progress() {
            Progress::Complete => None,
            Progress::Needs(_) => Some("no archive links them to the verified chain"),
            Progress::Forked => Some("the verified chain does not contain the last record that was read"),
        };
        if let Some(cause) = cause {
            self.tell(format!("records before {oldest} of log {} are unverified: {cause}", log.short()));
            self.missing(log, start.round(), oldest)?;
        }
        let mut provisional = 0_u64;
        for span in walk.spans() {
            let deliver = |signed: SignedRecord| {
                let (confirmed, note) = (signed.confirmed(), Box::new(signed.note()));
                provisional += u64::from(!confirmed);
                remember(&mut self.provisional, signed.digest, confirmed);
                let sight = Sight::Record { record: signed.record, digest: signed.digest, confirmed, note };
                self.out.blocking_send(Seen { lost: 0, sight }).is_ok()
            };
            if let Err(from) = self.archives.read(log, span, deliver) {
                self.missing(log, from, after(span.last.round))?;
            }
            if self.out.is_closed() {
                return Err(Closed);
            }
            self.starts.insert(log, Start::After(span.last.round, span.last.digest));
        }
        if provisional > 0 {
            self.tell(format!(
                "{provisional} archived records lack signatures: they are verified by the chain, but stay provisional"
            ));
        }
        Ok(())
    }

    fn missing(&self, log: LogId, from: Round, oldest: Round) -> Result<(), Closed> {
        self.send(Sight::Doubt(Doubt::Missing { log, from, oldest }))
    }

    fn send(&self, sight: Sight) -> Result<(), Closed> {
        self.out.blocking_send(Seen { lost: 0, sight }).map_err(|_| Closed)
    }

    fn tell(&self, text: String) {
        self.warn.tell(&Warning::new("unverified", text));
    }
}

fn remember(provisional: &mut VecDeque<Digest>, digest: Digest, confirmed: bool) {
    if !confirmed {
        provisional.push_front(digest);
        provisional.truncate(HELD_MAX);
    }
}

const fn after(round: Round) -> Round {
    Round(round.0.saturating_add(1))
}
