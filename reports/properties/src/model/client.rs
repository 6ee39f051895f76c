//! The reference model of a client: what it seals under which headers, and which outcomes it reports to its publisher.

mod evidence;
mod keys;
mod moments;
mod series;
mod traffic;

use std::collections::BTreeSet;
use std::sync::Arc;

use litemap::LiteMap;
use zipnet_core::client::{Config, Delay, Input};
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::layout::slot::{SlotContent, read_slots, trimmed};
use zipnet_core::machine::{self, Done, Effect, Job, Outcome, Report, RequestId};
use zipnet_core::signatures::countersign::{Exchange, Kind};
use zipnet_core::signatures::delegation::Delegation;
use zipnet_core::signatures::descriptor::Pins;
use zipnet_core::signatures::signed::Signed;
use zipnet_core::step;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::broadcast;
use zipnet_core::wire::message::{Disclaimer, Header, LiveHeader, Message, Proof, Record};
use zipnet_core::wire::relay::RelayMessage;

use self::evidence::Evidence;
use self::keys::Keys;
use self::moments::{Moment, Moments};
use self::series::Series;
use self::traffic::Traffic;
use super::countersignatures::Required;
use super::turn::{Broken, Turn, Verdict, exactly, need};
use super::words::{
    Shown, delegates, disclaim, fits, is_delegation, is_farewell, is_live, roster, signatures, signers,
};
use crate::lite_set::LiteSet;

const ROUNDS_WAITED: u64 = 16;
const ROUNDS_KEPT: usize = 32;
/// In multiples of `resend`: the wait for disclaimers, and the longest pause between two requests for a record.
const DISCLAIMERS_WAITED: u32 = 5;
const ASKING_PAUSE: u32 = 8;
/// How many such intervals without a header make it introduce itself to standbys, one of which may begin a new log.
const SILENCE: u32 = 10;
/// For how many such intervals a held header keeps out those of less reliable senders.
const PRECEDENCE: u32 = 10;

#[derive(Debug)]
pub(super) struct Client {
    config: Config,
    told: Told,
    own: Own,
    keys: Keys,
    traffic: Traffic,
    evidence: Evidence,
    moments: Moments,
    /// The publisher's messages, oldest first.
    letters: Vec<Letter>,
    /// Empty unless the instance is coded, where a series holds the envelopes in place of a letter.
    series: Vec<Series>,
    /// The outcomes that must be reported in this step.
    outcomes: Vec<(RequestId, Outcome)>,
}

#[derive(Debug, Default)]
struct Told {
    participant_floor: u32,
    suspended: bool,
    aggregators: BTreeSet<PeerId>,
    /// The latest delegation of each linked relay.
    delegations: LiteMap<PeerId, Delegation>,
    /// The peer that sent the header that is being considered.
    shown_by: PeerId,
    farewells: LiteSet<(LogId, PeerId)>,
    verdicts: LiteMap<PadParty, bool>,
    signatures: Shown,
    /// Set if it requires countersignatures.
    required: Option<Required>,
    /// A header that a retirement notice, an attestation verdict or a countersignature may still justify.
    held: Option<(PeerId, LiveHeader, Option<Proof>)>,
    /// The header that was held last, and since when.
    held_since: (Digest, Time),
    /// The log, with the headers and records that it trusts.
    log: Option<LogId>,
    headers: LiteMap<Round, (Header, Digest)>,
    records: LiteMap<Round, (Digest, Option<Arc<Record>>)>,
}

#[derive(Debug, Default)]
struct Own {
    sealed: LiteMap<LogId, Round>,
    largest: Vec<PeerId>,
    current: Option<Envelope>,
    /// Whether the round may still need the current envelope, and whether it must be sent in this step.
    is_needed: bool,
    is_asked_for: bool,
    /// The peer to which the envelope is sent.
    recipient: PeerId,
    /// With slots: the envelopes whose fate is not known yet, oldest first, with or without a message.
    in_slots: Vec<Envelope>,
    /// The linked aggregators that got its newest bundle as standbys, and when it last trusted a header.
    introduced: BTreeSet<PeerId>,
    header_at: Time,
}

#[derive(Clone, Debug)]
struct Envelope {
    header: Header,
    digest: Digest,
    place: u32,
    /// Known once the envelope is sealed.
    slot: Option<u32>,
    message: Option<RequestId>,
    /// The earliest and the latest time at which the client gives it up.
    may_end: Time,
    must_end: Time,
}

/// A message of the publisher.
#[derive(Debug)]
struct Letter {
    request: RequestId,
    text: Vec<u8>,
    moment: Moment,
    envelope: Option<Envelope>,
    is_in_series: bool,
    deadline: Option<Time>,
    was_suspended: bool,
    /// Whether its expiry was reported. The envelope or series that holds it continues, but it gets no further envelope
    /// and no second outcome.
    is_expired: bool,
}

impl Letter {
    fn is_overdue(&self, now: Time) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now) || self.was_suspended
    }

    const fn is_waiting(&self) -> bool {
        self.envelope.is_none() && !self.is_in_series && !self.is_expired
    }
}

impl Told {
    fn hold(&mut self, live: LiveHeader, place: Option<Proof>, now: Time) {
        let digest = live.header.digest();
        if self.held_since.0 != digest {
            self.held_since = (digest, now);
        }
        self.held = Some((self.shown_by, live, place));
    }

    /// Whether a header has all the countersignatures that the client requires.
    fn is_shown(&self, live: &LiveHeader) -> bool {
        let covered = live.signatures.iter().map(Signed::signed_digest);
        self.required.as_ref().is_none_or(|shown| shown.confirm(Kind::Header, &live.header, covered))
    }

    /// Takes the held header, to be considered again.
    fn take_held(&mut self) -> Option<(LiveHeader, Option<Proof>)> {
        let (from, live, place) = self.held.take()?;
        self.shown_by = from;
        Some((live, place))
    }

    /// The peer that gets the envelope if `from` sends the header.
    fn recipient(&self, header: &Header, from: PeerId) -> PeerId {
        let is_delegated = self.delegations.get(&from).is_some_and(|it| delegates(it, &from, header));
        if is_delegated { from } else { header.aggregator }
    }

    /// Whether the record with this digest may decide an outcome, as far as countersignatures go.
    fn is_countersigned(&self, header: &Header, digest: Digest) -> Verdict {
        need(
            self.required
                .as_ref()
                .is_none_or(|it| it.confirm(Kind::Record, header, core::iter::repeat(digest))),
            "takes an outcome from a record that part of the roster has not countersigned",
        )
    }
}

impl Client {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            config: config.clone(),
            told: Told::default(),
            own: Own::default(),
            keys: Keys::default(),
            traffic: Traffic::default(),
            evidence: Evidence::default(),
            moments: Moments::default(),
            letters: Vec::new(),
            series: Vec::new(),
            outcomes: Vec::new(),
        }
    }

    pub(super) fn judge(&mut self, turn: &Turn<'_>) -> Verdict {
        let step::Input::Client(input) = turn.input else { return Ok(()) };
        self.judge_message(turn)?;
        let seals = turn.jobs().find(|job| is_seal(job));
        let shown = self.hear(input, turn)?.ok_or_else(|| Broken::from("it received no new header"));
        if let Input::Publish { .. } = input {
            return need(
                turn.sent.is_empty() && turn.jobs().next().is_none(),
                "acts when it is given a message",
            );
        }
        if let Input::Limit { .. } | Input::Resumed | Input::UncountedTime(_) = input {
            return need(turn.effects.is_empty(), "acts when it learns of a deadline or a suspension");
        }
        if let Input::Expire { request } = input {
            return self.judge_expiry(*request, turn);
        }
        let considered = shown.as_ref().ok().map(|(live, _)| live.header.digest());
        let was_listed = self.keys.listed;
        match (shown.and_then(|(live, place)| self.consider(live, place, turn)), seals) {
            (Ok(envelope), Some(job)) => self.seal(envelope, job, turn.now)?,
            (Ok(_), None) => return Err(Broken::from("fails to seal under a header that it has to trust")),
            (Err(why), Some(_)) => return Err(why.after("seals, although")),
            (Err(_), None) => {}
        }
        self.evidence.wait.take_if(|_| self.told.held.is_none());
        self.judge_answer(considered, turn)?;
        exactly(
            &[(
                self.keys.listed.is_some() && self.keys.listed != was_listed,
                "its bundle is not new in the client set",
            )],
            turn.reports().any(|report| matches!(report, Report::Enrolled { .. })),
            "report its registration",
        )?;
        for report in turn.reports() {
            if let Report::RecordSeen { record, digest, confirmed, .. } = report {
                self.believe(record, *digest, *confirmed, turn.now)?;
            }
        }
        self.judge_envelopes(turn)?;
        self.settle_series(turn)?;
        self.judge_outcomes(turn)?;
        self.judge_link(turn)?;
        self.judge_keys(turn)?;
        self.judge_bundles(turn)?;
        self.judge_subscription(turn)?;
        self.judge_requests(turn)
    }

    /// Applies an input. Returns the header on which the client must decide in this step, if any.
    fn hear(
        &mut self,
        input: &Input,
        turn: &Turn<'_>,
    ) -> Result<Option<(LiveHeader, Option<Proof>)>, Broken> {
        let is_reliable =
            matches!(turn.common, Some(machine::Input::Exchanged { from, .. }) if self.relies_on(from));
        let (told, own) = (&mut self.told, &mut self.own);
        let named = own.current.as_ref().map(|current| current.header.aggregator);
        match input {
            Input::Publish { request, payload } if turn.refusal().is_none() => {
                let waiting = self.letters.iter().filter(|letter| letter.is_waiting()).count();
                // One of the waiting messages may be in the process of being sealed.
                let is_sealing =
                    own.current.as_ref().is_some_and(|it| it.message.is_some() && it.slot.is_none());
                need(
                    waiting < self.config.queue_max + usize::from(is_sealing),
                    "accepts a message although its queue is full",
                )?;
                let is_coded = self.config.params.code().is_some();
                let moment = self.draw_moment(turn.now);
                self.letters.push(Letter {
                    request: *request,
                    text: if is_coded { payload.clone() } else { trimmed(payload).to_vec() },
                    moment,
                    envelope: None,
                    is_in_series: false,
                    deadline: None,
                    was_suspended: false,
                    is_expired: false,
                });
            }
            Input::Limit { request, deadline } => {
                if let Some(letter) = self.letters.last_mut().filter(|letter| letter.request == *request) {
                    letter.deadline = Some(*deadline);
                }
            }
            Input::UncountedTime(time) => {
                self.moments.uncounted += *time;
                for deadline in self.letters.iter_mut().filter_map(|letter| letter.deadline.as_mut()) {
                    *deadline = crate::time::earlier_by(*deadline, *time);
                }
            }
            Input::Resumed => {
                self.letters.iter_mut().for_each(|letter| letter.was_suspended = true);
                self.moments.timeline.resume();
            }
            Input::ParticipantFloor(floor) => told.participant_floor = *floor,
            Input::RoundPeriod(period) => self.moments.timeline.describe(*period),
            Input::SendDelay { rounds, seed } => self.moments.delay = Delay::new(*rounds, *seed),
            Input::Relays(relays) => self.traffic.relays.clone_from(relays),
            Input::RequireCountersignatures => told.required = Some(Required::default()),
            Input::Common(machine::Input::Exchanged { from, exchange })
                if told.aggregators.contains(from) =>
            {
                if let (Some(required), Exchange::Signatures(set)) = (&mut told.required, &**exchange) {
                    required.add(set, is_reliable);
                    self.disclaimed(&[]);
                    let is_complete =
                        self.told.held.as_ref().is_some_and(|(_, live, _)| self.told.is_shown(live));
                    return Ok(if is_complete { self.told.take_held() } else { None });
                }
            }
            Input::ServerJudged { server, admitted } => {
                told.verdicts.insert(*server, *admitted);
                self.evidence.judged(*server, *admitted);
                return Ok(told.take_held());
            }
            Input::Common(machine::Input::Linked { peer, role: Role::Aggregator }) => {
                told.aggregators.insert(*peer);
                (own.is_asked_for, own.recipient) = (named == Some(*peer), *peer);
                let introduces = turn.tells(peer, |sent| matches!(sent, Message::Bundle(_)));
                let may_wait = self.keys.newest().is_none()
                    || turn.jobs().next().is_some()
                    || told.aggregators.len() > 1;
                need(introduces || may_wait, "fails to send its bundle on a new link")?;
            }
            Input::Common(machine::Input::Unlinked { peer }) => {
                told.aggregators.remove(peer);
                own.introduced.remove(peer);
                told.delegations.remove(peer);
            }
            Input::Common(machine::Input::Done(done)) => self.finish(done, turn.now),
            _ => {}
        }
        if let (Some((from, RelayMessage::Delegation(delegation))), None) =
            (turn.relay_received(), turn.refusal())
        {
            need(is_delegation(&delegation, &from), "accepts an invalid delegation")?;
            self.told.delegations.insert(from, delegation);
        }
        let Some((from, message)) =
            turn.received.as_ref().filter(|(from, _)| self.told.aggregators.contains(from))
        else {
            return Ok(None);
        };
        match message {
            Message::LiveFor { live, .. }
                if self.own.current.as_ref().is_some_and(|current| current.header == live.header) =>
            {
                self.own.recipient = self.told.recipient(&live.header, *from);
                self.own.is_asked_for = self.own.recipient == *from;
            }
            Message::LiveFor { live, .. } if self.yields_to_held(*from, &live.header, turn.now) => {}
            Message::LiveFor { live, place } => {
                self.told.shown_by = *from;
                return Ok(Some(((**live).clone(), place.clone())));
            }
            Message::Retired { announcements } => {
                let farewells = &mut self.told.farewells;
                let are_true = announcements.iter().all(|said| {
                    farewells.contains(&(said.log, said.server))
                        || is_farewell(said) && farewells.insert((said.log, said.server))
                });
                return Ok(if are_true { self.told.take_held() } else { None });
            }
            Message::Disclaimed { disclaimers } => self.disclaimed(disclaimers),
            Message::Record { .. } | Message::RecordSigned { .. } => {
                self.told.signatures.add(message);
                let confirms =
                    turn.reports().any(|report| matches!(report, Report::RecordSeen { confirmed: true, .. }));
                need(
                    confirms || self.told.required.is_some() || !self.is_confirmation(message),
                    "fails to confirm a record that has all signatures",
                )?;
            }
            _ => {}
        }
        Ok(None)
    }

    /// Whether a more reliable peer has lately shown a header that is still held.
    fn yields_to_held(&self, from: PeerId, header: &Header, now: Time) -> bool {
        let rank = |from, header| (self.relies_on(&from), self.told.recipient(header, from) == from);
        now < self.told.held_since.1.after(self.config.resend * PRECEDENCE)
            && self
                .told
                .held
                .as_ref()
                .is_some_and(|(by, held, _)| rank(from, header) < rank(*by, &held.header))
    }

    fn finish(&mut self, done: &Done, now: Time) {
        let own = &mut self.own;
        match (done, &mut own.current) {
            (Done::BundleMade(bundle) | Done::KeyPrepared(bundle), _) => {
                self.keys.made(bundle, matches!(done, Done::KeyPrepared(_)), now);
                own.introduced.clear();
                self.traffic.register_at = now;
            }
            (Done::Sealed { slot, .. }, Some(current)) if own.is_needed => {
                (current.slot, own.is_asked_for) = (Some(*slot), true);
                own.in_slots.push(current.clone());
                own.in_slots.drain(..own.in_slots.len().saturating_sub(ROUNDS_KEPT));
                let is_sealed =
                    |letter: &&mut Letter| Some(letter.request) == current.message && !letter.is_expired;
                for letter in self.letters.iter_mut().filter(is_sealed) {
                    letter.envelope = Some(current.clone());
                }
            }
            (Done::SealedCoded { entry, .. }, _) => self.join_series(*entry),
            (Done::Withheld { .. }, _) => (own.current, own.is_needed) = (None, false),
            _ => {}
        }
    }

    /// The envelope that is due under a header, or why none is.
    fn consider(
        &mut self,
        live: LiveHeader,
        place: Option<Proof>,
        turn: &Turn<'_>,
    ) -> Result<Envelope, Broken> {
        let (header, digest, servers) = (live.header.clone(), live.header.digest(), roster(&live.header));
        let is_same_log = self.told.log == Some(header.log);
        let newest = self.told.headers.last().filter(|_| is_same_log);
        let (round, known) = newest.map(|(round, (_, known))| (*round, *known)).unzip();
        self.demand(round <= Some(header.round), Refused::WrongRound, "the header is not the newest")?;
        let is_ahead =
            is_same_log || self.own.sealed.get(&header.log).is_none_or(|last| *last < header.round);
        self.demand(is_ahead, Refused::WrongRound, "it has left that log after this round")?;
        let is_only = round < Some(header.round) || known == Some(digest);
        self.demand(is_only, Refused::Equivocation, "its round has another header")?;
        self.demand(is_live(&live, digest), Refused::BadSignature, "part of the roster has not signed")?;
        self.demand(
            header.params == self.config.params,
            Refused::ParamsMismatch,
            "the round parameters differ",
        )?;
        self.demand(self.has_pins(&servers), Refused::PinMissing, "a pinned server is missing")?;
        let listed = place.as_ref().filter(|proof| self.is_own_place(proof, &header, turn.now));
        let (own, epoch) = listed.map(|proof| (proof.index, proof.bundle.epoch)).unzip();
        let is_refused = own.is_some_and(|own| live.signatures.iter().any(|one| one.refused.get(own)));
        if servers.len() < self.floor(header.log) {
            self.told.hold(live, place, turn.now);
            (self.evidence.wait, self.traffic.objection) = (None, Some(Refused::RosterTooSmall));
            return Err(Broken::from("the roster is too small"));
        }
        if !is_same_log && own.is_none() {
            self.introduce_elsewhere(header.aggregator, turn);
            self.traffic.objection =
                Some(self.told.log.map_or(Refused::NotInRegistry, |_| Refused::WrongLog));
            return Err(Broken::from("the header may belong to an earlier log"));
        }
        let keeps_boot_keys = self.told.required.is_none() || !self.evidence.changes_boot_key(&header);
        self.demand(keeps_boot_keys, Refused::UnfitServer, "a known round key has another boot key")?;
        let wait = self.evidence.wait.take();
        let is_convinced = !self.config.gates_servers || self.is_convinced(&live, wait, turn);
        if !is_convinced && !self.has_evidence(&header, turn) {
            self.told.hold(live, place, turn.now);
            return Err(Broken::from("a server has not presented attestation evidence"));
        }
        (self.evidence.wait, self.told.held) = (None, None);
        if !self.told.is_shown(&live) {
            self.told.hold(live, place, turn.now);
            return Err(Broken::from("part of the roster has not countersigned"));
        }
        self.trust(&header, digest, turn.now);
        self.may_repeat(&header).inspect_err(|_| self.traffic.objection = Some(Refused::WrongHeader))?;
        if epoch.is_some() || self.relies_on(&self.told.shown_by) {
            self.keys.list(epoch);
        }
        if own.is_some() && core::mem::take(&mut self.traffic.is_barred) {
            self.own.introduced.clear();
        }
        self.demand(own.is_some(), Refused::NotInRegistry, "none of its keys is in the client set")?;
        self.demand(!is_refused, Refused::RefusedClient, "a server refuses it")?;
        self.demand(
            self.own.sealed.get(&header.log).map_or(0, |last| last.0) < header.round.0,
            Refused::AlreadyPromised,
            "it has sealed in that round or a later one",
        )?;
        self.own.recipient = self.told.recipient(&header, self.told.shown_by);
        self.demand(
            self.told.aggregators.contains(&self.own.recipient),
            Refused::NotAggregator,
            "no aggregator or delegated relay is linked",
        )?;
        let has_window = header.repeat.is_some() || self.admit(&header, turn.now);
        self.demand(has_window, Refused::WrongTime, "the header is late, or overlaps an earlier one")?;
        Ok(Envelope {
            header,
            digest,
            place: own.unwrap_or_default(),
            slot: None,
            message: None,
            may_end: Time::NEVER,
            must_end: Time::NEVER,
        })
    }

    /// Like [`need`], and notes the reason that the client gives if the condition does not hold.
    #[track_caller]
    fn demand(&mut self, holds: bool, reason: Refused, otherwise: &str) -> Verdict {
        self.traffic.objection = (!holds).then_some(reason);
        need(holds, otherwise)
    }

    pub(super) fn pin(&mut self, pins: &Pins) {
        (self.config.pins, self.told.suspended) = (pins.servers.clone(), pins.suspended);
    }

    fn has_pins(&self, roster: &[PeerId]) -> bool {
        !self.told.suspended && self.config.pins.iter().all(|pin| roster.contains(pin))
    }

    fn floor(&self, log: LogId) -> usize {
        match self.config.min_servers {
            Some(floor) => floor as usize,
            None if self.config.pins.is_empty() => self.staying(log, &self.own.largest),
            None => self.config.pins.len(),
        }
    }

    fn staying(&self, log: LogId, roster: &[PeerId]) -> usize {
        roster.iter().filter(|server| !self.told.farewells.contains(&(log, **server))).count()
    }

    /// Whether all servers of the header are attested. A client may forget a verdict and silently wait for another.
    fn has_evidence(&self, header: &Header, turn: &Turn<'_>) -> bool {
        let goes_on = turn.jobs().any(is_seal)
            || turn.says(
                |sent| matches!(sent, Message::Declined { reason, .. } if *reason != Refused::UnfitServer),
            );
        let is_admitted = |server| self.told.verdicts.get(&PadParty::from(server)) == Some(&true);
        goes_on && header.servers.iter().all(is_admitted)
    }

    /// Adopts a header as the newest, which shows which earlier rounds were abandoned.
    fn trust(&mut self, header: &Header, digest: Digest, now: Time) {
        let is_successor = self.named().is_some_and(|named| named != header.aggregator);
        self.traffic
            .introductions
            .extend(self.told.aggregators.get(&header.aggregator).filter(|_| is_successor));
        if self.told.log.replace(header.log) != Some(header.log) {
            (self.told.headers, self.told.records, self.traffic.asked) = Default::default();
        }
        keep(&mut self.told.headers, header.round, (header.clone(), digest));
        (self.own.current, self.own.is_needed, self.own.header_at) = (None, false, now);
        self.advance_series(header, digest, now);
        let patience = now.after(self.config.resend * DISCLAIMERS_WAITED);
        for envelope in self.letters.iter_mut().filter_map(|letter| letter.envelope.as_mut()) {
            let round = envelope.header.round;
            let (may, must) = if envelope.header.log != header.log {
                (now, now)
            } else if round.0 + ROUNDS_WAITED < header.round.0 {
                (now, patience)
            } else if header.previous.round < round && round < header.round {
                (patience, patience)
            } else {
                continue;
            };
            (envelope.may_end, envelope.must_end) = (envelope.may_end.min(may), envelope.must_end.min(must));
        }
    }

    fn seal(&mut self, mut envelope: Envelope, job: &Job, now: Time) -> Verdict {
        let (Job::Seal { header, .. } | Job::SealCoded { header, .. }) = job else { return Ok(()) };
        need(**header == envelope.header, "seals under a header other than the one it received")?;
        match header.repeat {
            None => envelope.message = self.judge_first(header, job, now)?,
            Some(_) => self.judge_repeat(job)?,
        }
        if self.staying(header.log, &roster(header)) >= self.staying(header.log, &self.own.largest) {
            self.own.largest = roster(header);
        }
        self.own.sealed.insert(header.log, header.round);
        self.evidence.sealed.clone_from(&header.servers);
        (self.own.current, self.own.is_needed) = (Some(envelope), true);
        Ok(())
    }

    /// Checks the seal job of a round that is not a repeat, and returns the request that it carries.
    fn judge_first(&mut self, header: &Header, job: &Job, now: Time) -> Result<Option<RequestId>, Broken> {
        let (sealed, cover) = match (job, header.params.code()) {
            (Job::Seal { payload, cover, .. }, None) => (trimmed(payload.as_bytes()), cover),
            (Job::SealCoded { payload, cover, lot: None, .. }, Some(_)) => {
                (&payload.as_bytes()[..payload.text_len()], cover)
            }
            _ => return Err("does not draw a slot or a lot as the layout requires".into()),
        };
        let due = self.use_window();
        let letter = self.letters.iter().find(|letter| Some(letter.request) == due);
        let conditions = [
            (letter.is_some(), "the round covers the moment of no message"),
            (letter.is_none_or(|letter| !letter.is_overdue(now)), "its message is overdue"),
            (header.min_participants >= self.told.participant_floor, "the round's floor is below its own"),
        ];
        exactly(&conditions, !cover, "write in this round")?;
        let letter = letter.filter(|_| !cover);
        let text = letter.map(|letter| &*letter.text).unwrap_or_default();
        need(sealed == text, "seals something other than the earliest message that the round covers")?;
        Ok(letter.map(|letter| letter.request))
    }

    fn disclaimed(&mut self, disclaimers: &[Disclaimer]) {
        let is_signed = |envelope: &Envelope| disclaim(disclaimers, &envelope.header, envelope.digest);
        if let Some(required) = &mut self.told.required {
            let sealed =
                self.letters.iter().filter_map(|letter| letter.envelope.as_ref()).chain(&self.own.current);
            sealed
                .chain(self.series.iter().flat_map(|series| &series.pending))
                .chain(&self.own.in_slots)
                .filter(|envelope| is_signed(envelope))
                .for_each(|it| required.hold(it.digest, disclaimers));
        }
        let is_meant = |envelope: &Envelope| match &self.told.required {
            Some(required) => required.is_disclaimed(&envelope.header, envelope.digest),
            None => is_signed(envelope),
        };
        let current = self.own.current.as_ref().filter(|current| is_meant(current));
        self.own.is_needed &= current.is_none();
        let repeat = current.and_then(|current| current.header.repeat);
        let unread: Vec<_> = self.awaited().filter(|it| is_meant(it)).map(|it| it.digest).collect();
        for letter in &mut self.letters {
            if letter.envelope.take_if(|envelope| is_meant(envelope)).is_some() {
                self.outcomes.push((letter.request, Outcome::Dropped));
            }
        }
        if let Some(repeat) = repeat {
            self.leave_series(Some(repeat.first));
        }
        unread.into_iter().for_each(|header| self.stays_unread(header));
    }

    /// Checks that a record that the client has not seen before is consistent with what it knows.
    fn may_believe(&self, record: &Record) -> Verdict {
        let Told { headers, records, log, .. } = &self.told;
        need(*log == Some(record.log), "of another log")?;
        need(!records.contains_key(&record.round), "of a round that already has one")?;
        let before = record.round.0.checked_sub(1).and_then(|round| records.get(&Round(round)));
        need(
            before.is_none_or(|(digest, _)| *digest == record.previous),
            "that does not link to the previous one",
        )?;
        if let Some((header, digest)) = headers.get(&record.round) {
            return need(fits(record, header, *digest), "that does not match its header");
        }
        let is_known = |server| headers.values().any(|(header, _)| roster(header).contains(server));
        let servers = &record.servers;
        need(broadcast::fits(&self.config.params, &record.broadcast), "of the wrong length")?;
        need(
            servers.iter().all(is_known) && self.has_pins(servers) && servers.len() >= self.floor(record.log),
            "of servers that it has no reason to trust",
        )
    }

    /// Whether this message by itself confirms a record that the client does not have confirmed.
    fn is_confirmation(&self, message: &Message) -> bool {
        let all = signatures(message);
        let Some(first) = all.first() else { return false };
        let record = match (message, self.told.records.get(&first.round)) {
            (Message::Record { record, .. }, None) if self.may_believe(record).is_ok() => record,
            (Message::Record { record, .. }, Some((_, Some(provisional)))) if **provisional == *record => {
                record
            }
            (Message::RecordSigned { .. }, Some((_, Some(provisional)))) => provisional,
            _ => return false,
        };
        all.len() == record.servers.len() && signers(all, record, record.digest()).len() == all.len()
    }

    fn believe(&mut self, record: &Arc<Record>, digest: Digest, confirmed: bool, now: Time) -> Verdict {
        need(
            self.told.signatures.suffice(record, digest, confirmed),
            "accepts a record without enough signatures",
        )?;
        if !matches!(self.told.records.get(&record.round), Some((known, Some(_))) if *known == digest) {
            self.may_believe(record).map_err(|what| what.after("accepts a record"))?;
            self.own.is_needed &=
                self.own.current.as_ref().is_some_and(|current| current.header.round != record.round);
        }
        let Told { headers, records, .. } = &mut self.told;
        keep(records, record.round, (digest, (!confirmed).then(|| Arc::clone(record))));
        let before = records
            .iter()
            .take_while(|(round, _)| **round < record.round)
            .find(|(_, (known, _))| *known == record.previous)
            .map(|(round, _)| *round);
        let before = before.or_else(|| Some(headers.get(&record.round)?.0.previous.round));
        if !confirmed {
            return Ok(());
        }
        if let Some(before) = before {
            self.skip_rounds(before, record.round, now);
        }
        self.tally(record, digest)?;
        for letter in &mut self.letters {
            let Some(envelope) = &mut letter.envelope else { continue };
            if before
                .is_some_and(|before| before < envelope.header.round && envelope.header.round < record.round)
            {
                envelope.may_end = envelope.may_end.min(now.after(self.config.resend * DISCLAIMERS_WAITED));
            }
            if (envelope.header.round, envelope.digest) != (record.round, record.header) {
                continue;
            }
            self.told.is_countersigned(&envelope.header, digest)?;
            let slot = envelope.slot.and_then(|slot| {
                read_slots(&self.config.params, &record.header, &record.broadcast).nth(slot as usize)
            });
            let outcome = match slot {
                _ if !record.participants.get(envelope.place) => Outcome::Dropped,
                Some(SlotContent::Message(text)) if trimmed(text) == letter.text => Outcome::Landed,
                _ => Outcome::Collided,
            };
            self.outcomes.push((letter.request, outcome));
            letter.envelope = None;
        }
        Ok(())
    }

    fn judge_envelopes(&mut self, turn: &Turn<'_>) -> Verdict {
        let is_asked_for = core::mem::take(&mut self.own.is_asked_for);
        let is_due = is_asked_for && self.own.is_needed;
        let due =
            self.own.current.iter().filter(|_| is_due).map(|current| (self.own.recipient, current.digest));
        let sent = turn.sent.iter().filter_map(|(to, sent)| {
            if let Message::Envelope(one) = &**sent { Some((*to, one.header)) } else { None }
        });
        let conditions = [
            (self.own.is_needed, "no open round needs it"),
            (is_asked_for, "it is not new, and its recipient has not asked for it"),
        ];
        exactly(&conditions, sent.clone().next().is_some(), "send its envelope")?;
        need(sent.eq(due), "sends its aggregator an envelope other than that of the open round")
    }

    /// At its deadline, a message that is in no envelope is dropped, and the outcome of any other is unknown.
    fn judge_expiry(&mut self, request: RequestId, turn: &Turn<'_>) -> Verdict {
        need(turn.sent.is_empty() && turn.jobs().next().is_none(), "acts at the deadline of a message")?;
        let is_sealing = self.own.is_needed
            && self.own.current.as_ref().is_some_and(|it| it.message == Some(request) && it.slot.is_none());
        let letter = self.letters.iter_mut().find(|letter| letter.request == request && !letter.is_expired);
        let due = letter.map(|letter| {
            let is_queued = letter.is_waiting() && !is_sealing;
            (letter.is_expired, letter.envelope) = (true, None);
            (request, if is_queued { Outcome::Dropped } else { Outcome::Unknown })
        });
        let reported = turn.reports().filter_map(|report| match *report {
            Report::Published { request, outcome, .. } => Some((request, outcome)),
            _ => None,
        });
        need(reported.eq(due), "fails to report the right outcome at the deadline of a message")
    }

    /// A stop drops the messages that cannot have been read, and sends none of them.
    pub(super) fn judge_stop(&self, turn: &Turn<'_>) -> Verdict {
        let waiting =
            self.letters.iter().filter(|letter| letter.is_waiting()).map(|letter| Some(letter.request));
        let effects = turn.effects.iter().filter(|effect| !matches!(effect, Effect::Stopped));
        let dropped = effects.map(|effect| match effect {
            Effect::Report(Report::Published { request, outcome: Outcome::Dropped, .. }) => Some(*request),
            _ => None,
        });
        need(dropped.eq(waiting), "does not drop exactly its waiting messages when it stops")
    }

    /// Drops the outcomes of expired messages, and forgets those that no envelope or series holds.
    fn forget_expired(&mut self) {
        let Self { letters, outcomes, own, series, .. } = self;
        outcomes.retain(|(request, _)| !letters.iter().any(|it| it.request == *request && it.is_expired));
        let held = || own.current.iter().chain(series.iter().map(|series| &series.first));
        letters.retain(|it| !it.is_expired || held().any(|envelope| envelope.message == Some(it.request)));
    }

    fn judge_outcomes(&mut self, turn: &Turn<'_>) -> Verdict {
        self.forget_expired();
        for report in turn.reports() {
            let Report::Published { request, outcome, .. } = *report else { continue };
            let letter = self.letters.extract_if(.., |letter| letter.request == request).next();
            let (has_grounds, otherwise) = match letter.and_then(|letter| letter.envelope) {
                Some(envelope) => (
                    outcome == Outcome::Unknown && envelope.may_end <= turn.now,
                    "the result of its round is still awaited",
                ),
                None => (
                    self.outcomes.extract_if(.., |due| *due == (request, outcome)).count() == 1,
                    "no record or disclaimer gives it that outcome",
                ),
            };
            if !has_grounds {
                return Err(Broken::from(format!(
                    "reports message {} as {} without a reason: {otherwise}",
                    request.0,
                    outcome.name()
                )));
            }
        }
        need(self.outcomes.is_empty(), "fails to report the outcome of a message")?;
        let mut envelopes = self.letters.iter().filter_map(|letter| letter.envelope.as_ref());
        envelopes.try_for_each(|envelope| turn.by(envelope.must_end, "give up on a message"))
    }
}

const fn is_seal(job: &Job) -> bool {
    matches!(job, Job::Seal { .. } | Job::SealCoded { .. })
}

/// Inserts a round's value, evicting the oldest if `ROUNDS_KEPT` are already kept.
fn keep<T>(kept: &mut LiteMap<Round, T>, round: Round, new: T) {
    if kept.len() == ROUNDS_KEPT
        && !kept.contains_key(&round)
        && let Some((&oldest, _)) = kept.first()
    {
        kept.remove(&oldest);
    }
    kept.insert(round, new);
}
