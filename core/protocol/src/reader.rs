//! The reader: follows and verifies the broadcasts of an instance without taking part in rounds.
//!
//! A reader holds no secret, does not register, and sends only requests for records. It asks the aggregator, which
//! keeps the newest 64, and the servers in turn, which keep 8. It trusts no sender, only the signatures of its *trusted
//! servers*: the pins or, without pins, the last accepted roster. A record is *provisional* once a majority of these
//! and of its roster have signed, and *confirmed* once its whole roster has.
//!
//! ```text
//! received ──▶ believed: signatures, roster, length ──▶ chained: names the record before it ──▶ shown
//! ```
//!
//! Records are delivered in chain order. One that lacks its predecessor waits for it. If no peer supplies that, the
//! reader reports the gap and continues after it. Two records of one round are reported with the signers of the second,
//! and with an equivocation proof for each server that signed both.
//!
//! A majority can sign any record. One that is neither confirmed nor followed by a confirmed one therefore crosses no
//! gap, begins no further log, and is at most [`UNCONFIRMED_MAX`] rounds ahead. A confirmed record that contradicts it
//! replaces it.

mod chain;
mod sharing;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use self::chain::{Chain, Growth, Kept, Seen, Stage};
use self::sharing::Sharing;
use crate::aggregator::RECORD_BYTES_KEPT;
use crate::checks::{Check, Checks};
use crate::committee::RECORDS_KEPT;
use crate::layout::params::RoundParams;
use crate::machine::{Deadline, Effect, Handled, Input, Outbox, Report};
use crate::signatures::descriptor::Pins;
use crate::signatures::evidence::Contradiction;
use crate::signatures::signed::{SignedRecord, Verified, is_majority};
use crate::types::bitmap::index;
use crate::types::id::{Digest, LogId, PeerId, Role, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire;
use crate::wire::broadcast;
use crate::wire::message::{Message, Record, RecordSignature};

/// A reader's configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The servers that must be in every roster, and a majority of which must have signed (`ZIPNET_SERVERS`). If empty,
    /// the first roster is trusted on first use, and a majority of each roster must be in the next one and sign its
    /// record.
    pub pins: Vec<PeerId>,
    /// The minimum roster size (`ZIPNET_MIN_SERVERS`). `None` means the number of pins.
    pub min_servers: Option<u32>,
    /// The first round to deliver, in the first log seen. `None` means the oldest available.
    pub from: Option<Round>,
    /// The shape of the vector; records with another one are refused.
    pub params: RoundParams,
    /// The resend interval: the time between requests for records.
    pub resend: Duration,
}

/// How many resend intervals a reader waits for older records before it starts the chain at the oldest one received.
pub const START_PATIENCE: u32 = 2;

/// How many resend intervals a reader waits for a missing record before it reports a gap.
pub const GAP_PATIENCE: u32 = 8;

/// How many resend intervals a reader waits for a record's last signatures before it delivers the record as
/// provisional.
pub const CONFIRM_PATIENCE: u32 = 5;

/// How many rounds provisional records may be ahead of the last confirmed one.
pub const UNCONFIRMED_MAX: u64 = 64;

/// Every n-th request also covers the records that were delivered as provisional.
const LATE_PACE: u32 = 4;

/// After this many unsuccessful requests, and at each doubling of that count, the reader asks from round 1, in case the
/// instance has started another log.
const QUIET: u32 = 8;

/// How many digests of accepted records are remembered per log, to detect conflicting records.
const SEEN_MAX: usize = 1024;

/// For how many rounds per log signatures are remembered, to build equivocation proofs.
const SIGNED_MAX: usize = 64;

/// The maximum number of full records kept per log.
const KEPT_MAX: usize = 64;

/// The maximum number of logs that are followed. Normal operation never reaches it.
const LOGS_MAX: usize = 64;

const _: () = assert!(START_PATIENCE < GAP_PATIENCE && CONFIRM_PATIENCE < GAP_PATIENCE);
const _: () = assert!(KEPT_MAX <= SIGNED_MAX && SIGNED_MAX <= SEEN_MAX, "what is kept is remembered");
const _: () = assert!(KEPT_MAX >= RECORDS_KEPT, "there is room for all that a server sends");

/// The sans-IO state machine of a reader.
#[derive(Debug)]
pub struct Reader<C> {
    config: Config,
    checks: C,
    /// The latest time that this machine was given.
    now: Time,
    /// Linked aggregators and servers.
    peers: BTreeMap<PeerId, Role>,
    chains: BTreeMap<LogId, Chain>,
    /// The newest accepted record of the log that grew last, and its roster.
    newest: Option<Newest>,
    /// When records are asked for again.
    ask_due: Time,
    /// The total number of requests.
    asks: u32,
    /// The number of requests since the last accepted record.
    in_vain: u32,
    /// A valid record has arrived, wanted or not.
    answered: bool,
    /// The first round wanted of logs other than the first; `None`: any.
    later_from: Option<Round>,
    /// What a descriptor adds to [`Config::pins`].
    described: Pins,
    /// Set if this reader shares a client's links.
    sharing: Option<Sharing>,
    stopped: bool,
}

/// The newest accepted record. Without pins, its roster is the set of trusted servers.
#[derive(Clone, Debug)]
struct Newest {
    log: LogId,
    round: Round,
    roster: Vec<PeerId>,
}

impl<C: Checks> Reader<C> {
    /// Creates a reader that has no links and no position.
    ///
    /// # Panics
    /// If the configuration contradicts itself.
    pub fn new(config: Config, checks: C) -> Self {
        assert!(!config.resend.is_zero(), "the resend interval is zero");
        Self {
            config,
            checks,
            now: Time::default(),
            peers: BTreeMap::new(),
            chains: BTreeMap::new(),
            newest: None,
            ask_due: Time::default(),
            asks: 0,
            in_vain: 0,
            answered: false,
            later_from: None,
            described: Pins::default(),
            sharing: None,
            stopped: false,
        }
    }

    /// Resumes after a record that was already delivered, instead of at [`Config::from`]. The next record of that log
    /// must follow it, and any other log is read from its first round. Call it at startup for each log that was read,
    /// the current one last, and directly before an input if an archive has supplied records.
    pub fn resume_after(&mut self, log: LogId, round: Round, digest: Digest) {
        let (from, is_resumed) = (Some(Round(round.0.saturating_add(1))), !self.chains.contains_key(&log));
        if is_resumed {
            (self.config.from, self.later_from) = (from, Some(Round(1)));
        }
        let chain = self.chains.entry(log).or_default();
        if Some(round) > chain.settled() && chain.seen.get(&round).is_none_or(|seen| seen.digest != digest) {
            chain.rewind(chain.settled());
        }
        if chain.tip.is_none_or(|(tip, _)| tip < round) {
            (chain.from, chain.tip, chain.authentic) = (from, Some((round, digest)), Some(round));
            (chain.is_resumed, chain.is_disputed) = (is_resumed, false);
            chain.kept.retain(|kept, _| *kept > round);
            chain.remember(round, Seen { digest, previous: Digest::default(), contradicted: false });
        }
    }

    /// Replaces [`Config::pins`], after the operators' statements have changed.
    pub fn set_pins(&mut self, pins: Pins) {
        self.config.pins.clone_from(&pins.servers);
        self.described = pins;
        // Records that lacked a former pin were refused, and only a request brings them again.
        self.answered &= self.sharing.is_none();
    }

    /// Applies one input.
    ///
    /// # Panics
    /// If effects of an earlier call were not drained, or an invariant of the core is broken.
    pub fn handle(&mut self, now: Time, input: Input, out: &mut Outbox) {
        assert!(out.is_empty(), "the driver has not drained the outbox before the next input");
        self.now = self.now.max(now);
        if self.stopped {
            return;
        }
        match input {
            Input::Tick => {}
            Input::Received { from, bytes } => {
                if let Err((kind, reason)) = self.received(from, &bytes, out) {
                    out.refuse(kind, reason, from);
                }
            }
            Input::Exchanged { from, .. } => out.refuse("countersignatures", Refused::WrongRole, from),
            Input::Linked { peer, role } => self.linked(peer, role, out),
            Input::Unlinked { peer } => {
                self.peers.remove(&peer);
            }
            Input::Done(_) => unreachable!("a reader received the result of a keyring job, but starts none"),
            Input::Stop => {
                self.stopped = true;
                out.push(Effect::Stopped);
                return;
            }
        }
        self.advance(out);
        self.check();
        self.deadline().check(self.now);
    }

    /// When to call `handle` with `Tick` if nothing else happens first, and what for.
    #[must_use]
    pub fn deadline(&self) -> Deadline {
        let mut deadline = Deadline::NONE;
        if self.stopped {
            return deadline;
        }
        if !self.peers.is_empty() {
            deadline = deadline.or(self.ask_due, "a record");
        }
        for chain in self.chains.values() {
            if let Some(since) = chain.waiting {
                deadline = deadline.or(since.after(self.patience(chain)), "the record before one that came");
            }
            for kept in chain.kept.values() {
                if let Stage::Chained(since) = kept.stage {
                    deadline =
                        deadline.or(since.after(self.times(CONFIRM_PATIENCE)), "the signatures of a record");
                }
            }
        }
        deadline
    }

    /// The log, round and digest of the newest chained record, which is delivered or about to be.
    #[must_use]
    pub fn tip(&self) -> Option<(LogId, Round, Digest)> {
        let log = self.newest.as_ref()?.log;
        let (round, digest) = self.chains.get(&log)?.tip?;
        Some((log, round, digest))
    }

    /// The log and its newest known round, if [`Config::from`] lies beyond the round after it. A position that was
    /// saved in an earlier log looks like this.
    #[must_use]
    pub fn behind_start(&self) -> Option<(LogId, Round)> {
        self.chains.iter().filter(|(_, chain)| chain.from == self.config.from).find_map(|(log, chain)| {
            let newest = chain.seen.keys().rfind(|round| !chain.resumes_at(**round))?;
            (newest.0.saturating_add(1) < chain.from?.0).then_some((*log, *newest))
        })
    }

    /// The digests of the records that are waiting for a missing predecessor.
    pub fn held(&self) -> impl Iterator<Item = Digest> {
        let kept = self.chains.values().flat_map(|chain| chain.kept.values());
        kept.filter(|kept| kept.stage == Stage::Held).map(|kept| kept.signed.digest)
    }

    /// A log in which a confirmed record waits for earlier ones that are wanted.
    #[must_use]
    pub fn lacking(&self) -> Option<LogId> {
        let waits = |kept: &Kept| kept.stage == Stage::Held && kept.signed.confirmed();
        let lacks =
            |chain: &Chain| (chain.tip.is_some() || chain.from.is_some()) && chain.kept.values().any(waits);
        self.chains.iter().find(|(_, chain)| lacks(chain)).map(|(log, _)| *log)
    }

    fn times(&self, patience: u32) -> Duration {
        self.config.resend.saturating_mul(patience)
    }

    /// How long a record waits for the one before it.
    fn patience(&self, chain: &Chain) -> Duration {
        self.times(if chain.tip.is_some() { GAP_PATIENCE } else { START_PATIENCE })
    }

    fn linked(&mut self, peer: PeerId, role: Role, out: &mut Outbox) {
        match role {
            Role::Server | Role::Aggregator => {}
            Role::Client => return,
        }
        self.peers.insert(peer, role);
        let from = self.wanted();
        out.send(peer, &Message::RecordsWanted { from });
        if self.peers.len() == 1 || self.sharing.is_some() {
            self.ask_due = self.now.after(self.config.resend);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "every other kind of message is refused")]
    fn received(&mut self, from: PeerId, bytes: &[u8], out: &mut Outbox) -> Handled {
        let message = wire::decode(bytes).map_err(|_| ("message", Refused::Malformed))?;
        let known = self.peers.contains_key(&from);
        match message {
            Message::Record { record, signatures } if known => self.record(from, record, &signatures, out),
            Message::RecordSigned { signatures } if known => self.record_signed(&signatures, out),
            // An aggregator sends these to all clients, and cannot tell a reader from one.
            Message::LiveFor { .. } | Message::Retired { .. } | Message::Disclaimed { .. } if known => Ok(()),
            _ => Err(("message", Refused::WrongRole)),
        }
    }

    /// Validates a record and its signatures, and holds it for chaining.
    fn record(
        &mut self,
        from: PeerId,
        record: Record,
        signatures: &[RecordSignature],
        out: &mut Outbox,
    ) -> Handled {
        let refused = |reason| Err(("record", reason));
        let mut signed = SignedRecord::new(Arc::new(record));
        let (record, digest) = (Arc::clone(&signed.record), signed.digest);
        let (log, round) = (record.log, record.round);
        let seen = self.chains.get_mut(&log).and_then(|chain| chain.compare(round, digest));
        if seen.is_some_and(|seen| seen.digest == digest) {
            self.answered = true;
            return self.more_signatures(log, round, signatures, out);
        }
        self.judge_record(&record).map_err(|reason| ("record", reason))?;
        signed.add(signatures, &self.checks).map_err(|reason| ("record", reason))?;
        let trusted = self.trusted(&record);
        let theirs = signed.signatures_of(&trusted);
        let is_trusted = is_majority(theirs.len(), trusted.len())
            && self.described.are_convinced(|pin| signed.is_signed_by(pin));
        let flaw = if signed.provisional() && is_trusted {
            // Otherwise its inclusion proofs would cover other messages than its broadcast contains.
            (!broadcast::matches_tree(&self.config.params, &record)).then_some(Refused::Malformed)
        } else {
            Some(Refused::BadSignature)
        };
        let prevails = flaw.is_none()
            && self.checks.enforce(Check::ConfirmedPrevails)
            && self.chains.get_mut(&log).is_some_and(|chain| chain.make_way_for(&signed));
        if seen.is_some() && !prevails {
            return self.contradicted(log, round, digest, theirs, out);
        }
        if signed.provisional() && !is_trusted {
            // Honest nodes send a record as soon as any majority has signed it. The reader asks for it again.
            return Err(("early-record", Refused::BadSignature));
        }
        flaw.map_or(Ok(()), refused)?;
        self.answered = true;
        if !self.chains.contains_key(&log) {
            if self.chains.len() >= LOGS_MAX {
                // A majority can invent any number of logs, but cannot start their chains, so logs without a tip are
                // evicted.
                let newest = self.newest.as_ref().map(|newest| newest.log);
                self.chains.retain(|log, chain| chain.tip.is_some() || newest == Some(*log));
            }
            if self.chains.len() >= LOGS_MAX {
                return refused(Refused::TooMany);
            }
            let from = if self.chains.is_empty() { self.config.from } else { self.later_from };
            self.chains.insert(log, Chain { from, ..Chain::default() });
        }
        let kept_max = self.kept_max();
        let Some(chain) = self.chains.get_mut(&log) else { return Ok(()) };
        let previous = record.previous;
        if chain.from.is_some_and(|first| round < first) {
            // This record is not wanted, but the first wanted one may name it as its predecessor.
            chain.remember(round, Seen { digest, previous, contradicted: false });
            return Ok(());
        }
        if chain.tip.is_some_and(|(tip, _)| round < tip) {
            // A record that is too old to compare, or is inside a reported gap, is ignored. One that falls between a
            // record and its predecessor is rejected.
            return if chain.has_room_at(round) { Ok(()) } else { refused(Refused::WrongRound) };
        }
        if !chain.keep(Kept { signed, from, stage: Stage::Held }, previous, kept_max) {
            return Ok(());
        }
        // These signatures may conflict with those of a discarded record of this round.
        let evidence: Vec<_> = theirs.into_iter().filter_map(|signature| chain.note(signature)).collect();
        if let Some(pair) = evidence.first() {
            let (other, servers) = (pair.one.record, evidence.iter().map(Contradiction::server).collect());
            out.report(Report::RecordContradicted { log, round, seen: digest, other, servers, evidence });
        }
        self.in_vain = 0;
        if self.newest.as_ref().is_none_or(|newest| newest.log != log || newest.round < round) {
            self.newest = Some(Newest { log, round, roster: record.servers.clone() });
        }
        Ok(())
    }

    /// Checks a record's length and round, and its roster against the pins, the floor and the last accepted roster.
    fn judge_record(&self, record: &Record) -> Result<(), Refused> {
        if !broadcast::fits(&self.config.params, &record.broadcast) {
            return Err(Refused::WrongLength);
        }
        if record.round == Round(0) {
            return Err(Refused::WrongRound);
        }
        let roster = &record.servers;
        if roster.is_empty() || !roster.is_sorted_by(|one, next| one < next) {
            return Err(Refused::UnsortedRoster);
        }
        if self.described.suspended || !self.config.pins.iter().all(|pin| roster.contains(pin)) {
            return Err(Refused::PinMissing);
        }
        if roster.len() < self.floor() {
            return Err(Refused::RosterTooSmall);
        }
        if let (Some(newest), true) = (&self.newest, self.config.pins.is_empty()) {
            let shared = newest.roster.iter().filter(|server| roster.contains(server)).count();
            if !is_majority(shared, newest.roster.len()) {
                return Err(Refused::WrongRoster);
            }
        }
        Ok(())
    }

    fn floor(&self) -> usize {
        let pins: BTreeSet<&PeerId> = self.config.pins.iter().collect();
        self.config.min_servers.map_or(pins.len(), index)
    }

    /// The servers whose signatures count for a record. A record states its own roster, so its other servers may be
    /// invented.
    fn trusted(&self, record: &Record) -> BTreeSet<PeerId> {
        if !self.config.pins.is_empty() {
            return self.config.pins.iter().copied().collect();
        }
        let roster = self.newest.as_ref().map_or(&record.servers, |newest| &newest.roster);
        roster.iter().copied().collect()
    }

    /// Handles signatures that arrive without their records. They may cover several records.
    fn record_signed(&mut self, signatures: &[RecordSignature], out: &mut Outbox) -> Handled {
        for signature in signatures {
            let (log, round, record) = (signature.log, signature.round, signature.record);
            // Signatures of an unknown record are skipped, because that is requested as a whole.
            let seen = self.chains.get_mut(&log).and_then(|chain| chain.compare(round, record));
            let Some(seen) = seen else { continue };
            if seen.digest == record {
                self.more_signatures(log, round, core::slice::from_ref(signature), out)?;
            } else {
                let pinned = self.config.pins.contains(&signature.server);
                let newest = self.newest.as_ref();
                let rostered = newest.is_some_and(|newest| newest.roster.contains(&signature.server));
                let verified = signature.verified(&self.checks).ok().filter(|_| pinned || rostered);
                let verified = verified.ok_or(("record-signature", Refused::BadSignature))?;
                self.contradicted(log, round, record, [verified.cloned()].into(), out)
                    .map_err(|(_, why)| ("record-signature", why))?;
            }
        }
        Ok(())
    }

    /// Adds signatures to an accepted record.
    fn more_signatures(
        &mut self,
        log: LogId,
        round: Round,
        signatures: &[RecordSignature],
        out: &mut Outbox,
    ) -> Handled {
        let kept = self.chains.get_mut(&log).and_then(|chain| chain.kept.get_mut(&round));
        let Some(Kept { signed, .. }) = kept else { return Ok(()) };
        signed.add(signatures, &self.checks).map_err(|reason| ("record-signature", reason))?;
        let signed = signed.clone();
        let trusted = self.trusted(&signed.record);
        let Some(chain) = self.chains.get_mut(&log) else { return Ok(()) };
        for signature in signed.signatures_of(&trusted) {
            // This server has already signed another record of the round.
            if let Some(pair) = chain.note(signature) {
                let (other, servers, evidence) = (pair.one.record, [pair.server()].into(), [pair].into());
                let seen = signed.digest;
                out.report(Report::RecordContradicted { log, round, seen, other, servers, evidence });
            }
        }
        Ok(())
    }

    /// Handles valid signatures of a record that conflicts with the accepted one. The conflict is reported once per
    /// round, and again for each server that has signed both.
    fn contradicted(
        &mut self,
        log: LogId,
        round: Round,
        other: Digest,
        signatures: Vec<Verified<RecordSignature>>,
        out: &mut Outbox,
    ) -> Handled {
        // Without a trusted server's signature, the conflicting record proves nothing.
        let chain = self.chains.get_mut(&log).filter(|_| !signatures.is_empty());
        let Some(chain) = chain else { return Err(("record", Refused::BadSignature)) };
        let evidence: Vec<_> = signatures.iter().filter_map(|signature| chain.note(*signature)).collect();
        let Some(seen) = chain.seen.get_mut(&round) else { return Err(("record", Refused::BadSignature)) };
        if !seen.contradicted || !evidence.is_empty() {
            seen.contradicted = true;
            let servers = signatures.iter().map(|signature| signature.server).collect();
            out.report(Report::RecordContradicted {
                log,
                round,
                seen: seen.digest,
                other,
                servers,
                evidence,
            });
        }
        Err(("record", Refused::Equivocation))
    }

    /// How many records of a log are kept: fewer if they are large.
    fn kept_max(&self) -> usize {
        let fit = RECORD_BYTES_KEPT.checked_div(self.config.params.vector_bytes()).unwrap_or(KEPT_MAX);
        fit.clamp(2, KEPT_MAX)
    }

    /// The first round whose record is missing or still awaits signatures.
    fn wanted(&self) -> Round {
        // The preceding record shows whether the first wanted one is missing or its round was abandoned.
        let before =
            |from: Option<Round>| from.map_or(Round(1), |from| Round(from.0.saturating_sub(1).max(1)));
        let first = before(self.config.from);
        let chain = self.newest.as_ref().and_then(|newest| self.chains.get(&newest.log));
        let Some(chain) = chain else { return first };
        let unsigned = chain.kept.iter().find(|(_, kept)| matches!(kept.stage, Stage::Chained(_)));
        if let Some((round, _)) = unsigned {
            return *round;
        }
        match chain.tip {
            Some((round, _)) => round.0.checked_add(1).map_or(round, Round),
            None => before(chain.from),
        }
    }

    /// The round to request next. It is periodically earlier than the first missing one, to find late signatures, the
    /// genuine records of rounds whose provisional ones are forged, or another log.
    fn next_request(&self) -> Round {
        let chain = self.newest.as_ref().and_then(|newest| self.chains.get(&newest.log));
        let shown = chain.and_then(|chain| {
            let kept = if self.asks.is_multiple_of(LATE_PACE) {
                chain.kept.keys().next()
            } else {
                // A peer ignores a request that arrives less than an interval after the last one, but never two in a
                // row. So the reader asks twice for the signatures that servers can still have.
                let is_second = self.asks.wrapping_add(1).is_multiple_of(LATE_PACE);
                let recent = chain.seen.keys().rev().take(RECORDS_KEPT).min().filter(|_| is_second)?;
                chain.kept.keys().find(|round| *round >= recent)
            };
            kept.copied().into_iter().chain(chain.first_unsettled()).min()
        });
        // The configured first round may belong to an earlier log, and be ahead of the current one.
        let probes = !self.answered && self.in_vain < START_PATIENCE;
        if probes || (self.in_vain >= QUIET && self.in_vain.is_power_of_two()) {
            return Round(1);
        }
        shown.map_or_else(|| self.wanted(), |shown| shown.min(self.wanted()))
    }

    /// Requests records from all aggregators and from the next server in rotation.
    fn ask(&mut self, out: &mut Outbox) {
        let from = self.next_request();
        self.asks = self.asks.wrapping_add(1);
        self.in_vain = self.in_vain.saturating_add(1);
        let servers: Vec<PeerId> =
            self.peers.iter().filter(|(_, role)| **role == Role::Server).map(|(peer, _)| *peer).collect();
        let turn = index(self.asks).checked_rem(servers.len()).and_then(|turn| servers.get(turn)).copied();
        let aggregators =
            self.peers.iter().filter(|(_, role)| **role == Role::Aggregator).map(|(peer, _)| *peer);
        for peer in aggregators.chain(turn) {
            out.send(peer, &Message::RecordsWanted { from });
        }
    }

    /// Chains and delivers records, and sends a request if one is due.
    fn advance(&mut self, out: &mut Outbox) {
        let (now, confirm) = (self.now, self.times(CONFIRM_PATIENCE));
        let (start, gap) = (self.times(START_PATIENCE), self.times(GAP_PATIENCE));
        // Servers keep no more records than this, and provisional records must leave room for others.
        let shown_max = RECORDS_KEPT.min(self.kept_max().div_ceil(2));
        let (is_only_log, is_strict) = (self.chains.len() == 1, self.checks.enforce(Check::GapsConfirmed));
        for (log, chain) in &mut self.chains {
            chain.grow(*log, now, Growth { start, gap, is_only_log, is_strict }, out);
            chain.show(now, confirm, shown_max, out);
        }
        self.schedule_request();
        if !self.peers.is_empty() && self.ask_due <= self.now {
            self.ask_due = self.now.after(self.pause());
            self.ask(out);
        }
    }

    /// Asserts that the reader's peers are among its driver's `linked` ones, that its pins are `pins`, and that its
    /// summaries agree with its chains. Only simulations call it.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_state(&self, linked: &BTreeSet<PeerId>, pins: &BTreeSet<PeerId>) {
        assert!(
            self.peers.keys().all(|peer| linked.contains(peer)),
            "the reader still tracks an unlinked peer"
        );
        assert!(self.config.pins.iter().eq(pins), "the reader and its driver disagree on the pins");
        let mut lacking = BTreeSet::new();
        for (log, chain) in &self.chains {
            let position = chain.tip.map(|(tip, _)| tip);
            let is_ahead =
                chain.kept.iter().any(|(round, kept)| Some(*round) > position && kept.signed.confirmed());
            lacking.extend(position.or(chain.from).filter(|_| is_ahead).map(|_| *log));
        }
        assert_eq!(
            self.lacking(),
            lacking.first().copied(),
            "the log requested from archives is not the first one with a gap"
        );
        if let Some((log, newest)) = self.behind_start() {
            assert!(
                Some(newest.next()) < self.config.from,
                "log {log} counts as behind the start, but has reached round {newest}"
            );
            assert!(
                self.chains[&log].kept.is_empty(),
                "log {log} counts as behind the start, but has records to deliver"
            );
        }
    }

    /// Asserts the invariants that hold between inputs.
    fn check(&self) {
        assert!(
            self.chains.len() <= LOGS_MAX,
            "{} logs are followed, above the limit of {LOGS_MAX}",
            self.chains.len()
        );
        let followed = self.newest.as_ref().is_none_or(|newest| self.chains.contains_key(&newest.log));
        assert!(followed, "the newest record is from a log that is not followed");
        for chain in self.chains.values() {
            assert!(
                chain.seen.len() <= SEEN_MAX,
                "{} record digests are kept, above the limit of {SEEN_MAX}",
                chain.seen.len()
            );
            assert!(
                chain.kept.len() <= self.kept_max(),
                "{} records are kept, above the limit of {}",
                chain.kept.len(),
                self.kept_max()
            );
            assert!(
                chain.signed.len() <= SIGNED_MAX,
                "{} entries of record signatures are kept, above the limit of {SIGNED_MAX}",
                chain.signed.len()
            );
            let believed = chain.kept.values().all(|kept| kept.signed.provisional());
            assert!(believed, "a record is kept without a majority of signatures");
            let tip = chain.tip.map(|(tip, _)| tip);
            let chained =
                |(round, kept): (&Round, &Kept)| (kept.stage != Stage::Held) == (Some(*round) <= tip);
            assert!(
                chain.kept.iter().all(chained),
                "the chained records are not exactly those up to the chain's tip {tip:?}"
            );
            let held = chain.kept.values().any(|kept| kept.stage == Stage::Held);
            assert_eq!(
                chain.waiting.is_some(),
                held,
                "the chain waits for a predecessor without holding a record, or the reverse"
            );
        }
    }
}

#[cfg(test)]
mod tests;
