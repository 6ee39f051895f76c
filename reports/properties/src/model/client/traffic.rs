//! Models what a client sends besides envelopes, and which messages it refuses. No rule here reads the publisher's
//! messages, so a client that follows them behaves alike with and without one.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::machine::{Input, Report};
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::types::id::{Digest, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Message, Record, RecordSignature};
use zipnet_core::wire::relay::RelayMessage;

use super::{ASKING_PAUSE, Client, Envelope, SILENCE, is_seal};
use crate::model::turn::{Turn, Verdict, exactly, need};
use crate::model::words::{are_most, disclaim, is_delegation, is_farewell, is_roster, signers};

/// How often a client requests a record that none of its envelopes depends on.
const IDLE_REQUESTS: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct Traffic {
    pub(super) relays: BTreeSet<PeerId>,
    /// The aggregators that get the bundle in this step.
    pub(super) introductions: Vec<PeerId>,
    /// When the bundle is repeated, and when it may next go to the aggregator of another log.
    pub(super) register_at: Time,
    elsewhere_at: Time,
    /// How often the record of each trusted header was requested, and when the next request is due.
    pub(super) asked: LiteMap<Round, u32>,
    ask_at: Option<Time>,
    /// Why the header of this step gets no envelope. `None` if it gets one, or if the client waits for evidence.
    pub(super) objection: Option<Refused>,
    /// What the operator has been told: the last declined header, and that servers refuse this client.
    declined: Option<(Digest, Refused)>,
    pub(super) is_barred: bool,
}

impl Client {
    /// The envelopes whose fate is not known yet, with or without a message.
    pub(super) fn awaited(&self) -> impl Iterator<Item = &Envelope> {
        self.own.in_slots.iter().chain(self.pending())
    }

    /// The aggregator that the newest trusted header names.
    pub(super) fn named(&self) -> Option<PeerId> {
        self.told.headers.values().next_back().map(|(header, _)| header.aggregator)
    }

    /// Whether the client takes a peer's word. If it is linked to the named aggregator or to a relay, it takes only
    /// theirs.
    pub(super) fn relies_on(&self, peer: &PeerId) -> bool {
        let Some(named) = self.named() else { return true };
        let known = || self.traffic.relays.iter().chain([&named]);
        known().any(|known| known == peer) || !known().any(|known| self.told.aggregators.contains(known))
    }

    /// Checks that a message is refused exactly if it is invalid. It must be called before the message is applied.
    pub(super) fn judge_message(&mut self, turn: &Turn<'_>) -> Verdict {
        let Some(Input::Received { from, .. } | Input::Exchanged { from, .. }) = turn.common else {
            return Ok(());
        };
        let is_valid = match (turn.common, &turn.received, turn.relay_received()) {
            _ if !self.told.aggregators.contains(from) => false,
            (Some(Input::Exchanged { exchange, .. }), ..) => {
                self.told.required.is_some() && matches!(**exchange, Exchange::Signatures(_))
            }
            (.., Some((_, RelayMessage::Delegation(delegation)))) => {
                self.traffic.relays.contains(from) && is_delegation(&delegation, from)
            }
            (_, Some((_, message)), _) => match self.is_valid(from, message, turn) {
                Some(is_valid) => is_valid,
                None => return Ok(()),
            },
            _ => false,
        };
        exactly(&[(!is_valid, "it is valid")], turn.refusal().is_some(), "refuse a message")
    }

    /// Whether an aggregator's message is valid. `None` if a client need not examine it, or another rule applies.
    fn is_valid(&mut self, from: &PeerId, message: &Message, turn: &Turn<'_>) -> Option<bool> {
        match message {
            Message::LiveFor { .. } | Message::RecordSigned { .. } => None,
            Message::Retired { announcements } => announcements.iter().all(is_farewell).then_some(true),
            Message::BundleRefused { reason: Refused::Barred | Refused::StaleEpoch, .. }
                if !self.relies_on(from) =>
            {
                Some(true)
            }
            Message::BundleRefused { reason: Refused::Barred, .. } => {
                Some(core::mem::replace(&mut self.traffic.is_barred, true))
            }
            Message::BundleRefused { reason: Refused::StaleEpoch, last } => {
                last.as_ref().filter(|last| self.keys.is_superseded_by(last)).is_none().then_some(true)
            }
            Message::Disclaimed { disclaimers } => {
                let Some(first) = disclaimers.first() else { return Some(false) };
                let awaited = self.awaited().filter(|it| it.header.round == first.round);
                let meant = self.own.current.iter().chain(awaited).find(|it| it.digest == first.header);
                Some(meant.is_none_or(|it| disclaim(disclaimers, &it.header, it.digest)))
            }
            Message::Record { record, signatures } => {
                let is_taken = turn.reports().any(|report| matches!(report, Report::RecordSeen { .. }));
                if is_taken { Some(true) } else { self.is_valid_record(record, signatures) }
            }
            _ => Some(false),
        }
    }

    fn is_valid_record(&self, record: &Record, signatures: &[RecordSignature]) -> Option<bool> {
        let digest = record.digest();
        let are_true = signers(signatures, record, digest).len() == signatures.len();
        match self.told.records.get(&record.round) {
            Some((known, _)) if *known == digest => are_true.then_some(true),
            _ => Some(
                are_true
                    && are_most(signatures.len(), record.servers.len())
                    && is_roster(&record.servers)
                    && self.may_believe(record).is_ok(),
            ),
        }
    }

    /// Checks the answer to a header. `considered` is the digest of the one that the client may decide on in this step.
    pub(super) fn judge_answer(&mut self, considered: Option<Digest>, turn: &Turn<'_>) -> Verdict {
        let objection = self.traffic.objection.take();
        let declined = turn.sent.iter().find_map(|(to, sent)| match **sent {
            Message::Declined { header, reason, .. } => Some((*to, header, reason)),
            _ => None,
        });
        let is_shown = matches!(turn.received, Some((_, Message::LiveFor { .. })));
        let is_stale = objection == Some(Refused::WrongRound);
        if is_shown && considered.is_some() {
            exactly(&[(is_stale, "it is the newest")], turn.refusal().is_some(), "refuse a header as old")?;
            need(declined.is_some() || objection.is_none() || is_stale, "fails to decline a header")?;
        }
        let warns = turn.reports().any(|report| matches!(report, Report::HeaderUntrusted { .. }));
        let Some((to, header, reason)) = declined else {
            let has_decided =
                turn.jobs().any(is_seal) || !matches!(turn.common, Some(Input::Exchanged { .. }));
            self.traffic.declined.take_if(|_| considered.is_some() && objection.is_none() && has_decided);
            return need(!warns, "warns about a header that it does not decline");
        };
        need(considered.is_some() || !is_shown, "declines the header of its envelope")?;
        // Each flaw of a header's signatures has a reason of its own.
        let is_right = objection == Some(reason) || objection == Some(Refused::BadSignature);
        need(
            considered.is_none_or(|digest| is_right && (to, header) == (self.told.shown_by, digest)),
            "declines a header for the wrong reason, or to the wrong peer",
        )?;
        // It is normal to miss a series, so that causes no warning.
        let declined = (objection != Some(Refused::WrongHeader)).then_some((header, reason));
        let is_news =
            core::mem::replace(&mut self.traffic.declined, declined) != declined && declined.is_some();
        exactly(&[(is_news, "nothing is new about it")], warns, "warn about a declined header")
    }

    /// Notes that a header of another log lacks this client. Its aggregator gets the bundle, once per interval.
    pub(super) fn introduce_elsewhere(&mut self, aggregator: PeerId, turn: &Turn<'_>) {
        if turn.says(|sent| matches!(sent, Message::Declined { .. }))
            && self.named().is_some_and(|named| named != aggregator)
            && self.told.aggregators.contains(&aggregator)
            && self.traffic.elsewhere_at <= turn.now
        {
            self.traffic.elsewhere_at = turn.now.after(self.config.resend);
            self.traffic.introductions.push(aggregator);
        }
    }

    /// Follows a new link with an aggregator. A key that expires in the same step is replaced only afterwards.
    pub(super) fn judge_link(&mut self, turn: &Turn<'_>) -> Verdict {
        let Some(Input::Linked { peer, role: Role::Aggregator }) = turn.common else { return Ok(()) };
        if !self.is_listed() {
            self.traffic.register_at = turn.now;
        } else if self.needs_bundle(peer) {
            self.traffic.introductions.push(*peer);
        }

        let asks_relay = turn.exchanged().any(|sent| sent == (*peer, &Exchange::RelayWanted));
        exactly(
            &[(self.traffic.relays.contains(peer), "it is not listed")],
            asks_relay,
            "use a peer as its relay",
        )
    }

    /// Whether a header lists the newest key.
    fn is_listed(&self) -> bool {
        self.keys.newest().is_some_and(|bundle| Some(bundle.epoch) == self.keys.listed)
    }

    /// While the named aggregator is linked, only it and the relays need the bundle.
    fn needs_bundle(&self, peer: &PeerId) -> bool {
        let direct = self.named().filter(|named| self.told.aggregators.contains(named));
        direct.is_none_or(|named| named == *peer) || self.traffic.relays.contains(peer)
    }

    /// Checks who gets the bundle.
    pub(super) fn judge_bundles(&mut self, turn: &Turn<'_>) -> Verdict {
        let has_key = self.keys.newest().is_some();
        let is_listed = self.is_listed();
        let named = self.named();
        let addressees =
            Vec::from_iter(self.told.aggregators.iter().copied().filter(|peer| self.needs_bundle(peer)));
        let Self { config, told, own, traffic, .. } = self;
        let mut due = core::mem::take(&mut traffic.introductions);
        if has_key && !is_listed && !told.aggregators.is_empty() {
            if traffic.register_at <= turn.now {
                traffic.register_at = turn.now.after(config.resend);
                due.extend(addressees);
            }
            turn.by(traffic.register_at, "ask to be registered")?;
        }
        let is_standby = |peer: &PeerId| has_key && named.is_some_and(|named| named != *peer);
        let standbys =
            Vec::from_iter(told.aggregators.difference(&own.introduced).copied().filter(is_standby));
        let silent_at = own.header_at.after(config.resend * SILENCE);
        if silent_at <= turn.now {
            own.introduced.extend(&standbys);
            due.extend(standbys);
        } else if !standbys.is_empty() {
            turn.by(silent_at, "introduce itself to a standby")?;
        }
        let sent = turn.sent.iter().filter(|(_, sent)| matches!(**sent, Message::Bundle(_)));
        let gets = |peer: &PeerId| sent.clone().filter(|(to, _)| to == peer).count();
        need(
            due.iter().all(|peer| gets(peer) > 0),
            "fails to send its bundle to an aggregator that needs it",
        )?;
        need(sent.count() == due.len(), "sends its bundle without a reason")
    }

    /// Checks that the first overdue record is requested with backoff, and any awaited one on a new link.
    pub(super) fn judge_requests(&mut self, turn: &Turn<'_>) -> Verdict {
        let (headers, records) = (&self.told.headers, &self.told.records);
        let awaited = || self.awaited().filter(|it| it.must_end == Time::NEVER).map(|it| it.header.round);
        let mut due = Vec::new();
        if let Some(Input::Linked { peer, role: Role::Aggregator }) = turn.common {
            due.extend(awaited().min().map(|round| (*peer, round)));
        }
        let newest = headers.keys().next_back();
        let overdue = awaited().filter(|round| Some(round) < newest || records.contains_key(round)).min();
        let wanted = headers.last().and_then(|(_, (header, _))| {
            let previous = Some(header.previous.round).filter(|round| {
                headers.contains_key(round)
                    && records.get(round).is_none_or(|(_, provisional)| provisional.is_some())
                    && self.traffic.asked.get(round).is_none_or(|asked| *asked < IDLE_REQUESTS)
            });
            overdue.into_iter().chain(previous).min()
        });
        let (traffic, resend) = (&mut self.traffic, self.config.resend);
        traffic.ask_at = wanted.map(|_| traffic.ask_at.unwrap_or(turn.now.after(resend)));
        if let Some(round) = wanted.filter(|_| traffic.ask_at <= Some(turn.now)) {
            let asked = traffic.asked.entry(round).or_default();
            let pause = if headers.contains_key(&round) { 2_u32.saturating_pow(*asked) } else { 1 };
            (*asked, traffic.ask_at) = (*asked + 1, Some(turn.now.after(resend * pause.min(ASKING_PAUSE))));
            due.extend(self.told.aggregators.iter().map(|peer| (*peer, round)));
        }
        let sent = turn.sent.iter().filter_map(|(to, sent)| match **sent {
            Message::RecordsWanted { from } => Some((*to, from)),
            _ => None,
        });
        need(sent.clone().count() >= due.len(), "fails to ask for a record")?;
        need(sent.eq(due), "asks for a record other than the first overdue one, or too early")?;
        let may_end =
            overdue.is_none() && wanted.and_then(|round| traffic.asked.get(&round)) == Some(&IDLE_REQUESTS);
        turn.by(traffic.ask_at.filter(|_| !may_end).unwrap_or(Time::NEVER), "ask for a record")
    }
}
