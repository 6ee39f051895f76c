//! Records what this process has signed and unblinded, so that it never equivocates.
//!
//! This state is kept outside the replicated state, which a dishonest leader could roll back. It limits the server to
//! one header per round, one partial or disclaimer per header, and one record per round.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{DISCLAIMERS_KEPT, RECORDS_SIGNED};
use crate::checks::{Check, Checks};
use crate::committee::{Committee, OpenRound};
use crate::crypto::pad::PadParty;
use crate::machine::{Effect, Job, Outbox, Report};
use crate::signatures::signed::SignedRecord;
use crate::types::id::{Digest, Epoch, LogId, PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Command, Disclaimer, Header, HeaderSignature, Message, Partial};

#[derive(Debug, Default)]
pub(super) struct Promises {
    current: Option<Promise>,
    /// Partials that are being made: the number of participants and the floor of each, by header.
    making: BTreeMap<Digest, (u32, u32)>,
    /// The last round whose header this process began to sign, and its log. Never forgotten.
    signed: Option<(LogId, Round)>,
    /// This server's participant floor when it last began to sign a first round. It also applies to the repeats.
    pub(super) floor: u32,
    /// The clients that were pending at that time, and so do not count toward that floor.
    pub(super) pending: Arc<BTreeSet<PeerId>>,
    /// The newest records that this process began to sign, by round.
    records_signed: BTreeMap<Round, Digest>,
    /// Headers for which a disclaimer is being signed.
    disclaiming: BTreeSet<Digest>,
    /// The newest disclaimers, oldest first, for an aggregator that was away.
    disclaimers: VecDeque<Disclaimer>,
}

/// This server's commitment to the open round.
#[derive(Clone, Debug)]
pub(super) struct Promise {
    pub(super) header: Digest,
    /// The result of validating the header, at the log position of the opening.
    pub(super) verdict: Result<(), Refused>,
    /// The epoch of the bundle whose key the header lists.
    pub(super) key_epoch: Epoch,
    pub(super) signature: Option<HeaderSignature>,
    pub(super) partial: Option<Box<Partial>>,
    /// The keyring lacks the key that the header lists, or has made a conflicting promise with it.
    pub(super) withheld: bool,
    /// From then on, no partial is begun. A round that stayed open could otherwise be shown to one client much later
    /// than to the others, and cover another time for it.
    lapses_at: Time,
}

impl Promises {
    pub(super) fn current(&self) -> Option<&Promise> {
        self.current.as_ref()
    }

    /// A round was opened. `verdict` is the result of validating its header.
    pub(super) fn opened(
        &mut self,
        header: Digest,
        verdict: Result<(), Refused>,
        key_epoch: Epoch,
    ) -> &mut Promise {
        self.current.insert(Promise {
            header,
            verdict,
            key_epoch,
            signature: None,
            partial: None,
            withheld: false,
            lapses_at: Time::NEVER,
        })
    }

    pub(super) fn finalized(&mut self) {
        self.current = None;
    }

    /// Drops the current promise. With a snapshot's open round and a key, assumes the promise that the snapshot shows.
    pub(super) fn restore(&mut self, round: Option<(&OpenRound, Epoch)>, me: &PeerId) {
        self.current = None;
        if let Some((open, key_epoch)) = round {
            self.opened(open.digest, Ok(()), key_epoch).signature = open.signatures.get(me).cloned();
        }
    }

    /// Refuses a second header of a signed round, and headers of earlier rounds or other logs.
    pub(super) fn may_sign_header(&self, header: &Header, checks: &impl Checks) -> Result<(), Refused> {
        let promised = self.signed.is_some_and(|(log, round)| {
            if log == header.log {
                round >= header.round && checks.enforce(Check::RoundRises)
            } else {
                checks.enforce(Check::PromiseKept)
            }
        });
        if promised { Err(Refused::AlreadyPromised) } else { Ok(()) }
    }

    pub(super) fn signs_header(&mut self, log: LogId, round: Round) {
        self.signed = Some((log, round));
    }

    pub(super) fn lapse_at(&mut self, time: Time) {
        if let Some(promise) = &mut self.current {
            promise.lapses_at = time;
        }
    }

    /// Whether the open round's partial may still be begun, or was begun in time.
    pub(super) fn is_in_time(&self, now: Time) -> bool {
        self.current.as_ref().is_some_and(|promise| {
            now < promise.lapses_at || promise.partial.is_some() || self.making.contains_key(&promise.header)
        })
    }

    /// Whether this process has begun to sign the open round's header, and can keep that promise.
    pub(super) fn has_signed(&self, open: &OpenRound) -> bool {
        let holds = |promise: &Promise| promise.verdict.is_ok() && !promise.withheld;
        self.signed == Some((open.header.log, open.header.round)) && self.current.as_ref().is_some_and(holds)
    }

    pub(super) fn header_signed(&mut self, signature: HeaderSignature, out: &mut Outbox) {
        let current = self.current.as_mut().filter(|promise| promise.header == signature.header);
        if let Some(promise) = current.filter(|promise| !promise.withheld) {
            let (round, header) = (signature.round, signature.header);
            promise.signature = Some(signature.clone());
            out.report(Report::HeaderSigned { round, header });
            out.push(Effect::Propose(Command::SignHeader(signature)));
        }
    }

    /// Proposes the open round's partial, or requests it from the keyring if it is neither made nor in progress.
    pub(super) fn attempt_partial(&mut self, open: Option<&OpenRound>, out: &mut Outbox) {
        let (Some(open), Some(promise)) = (open, &self.current) else { return };
        let Some(applied) = &open.aggregate else { return };
        match &promise.partial {
            Some(partial) => {
                out.push(Effect::Propose(Command::SubmitPartial(Partial::clone(partial))));
            }
            // Under load, computing a partial can take longer than the resend interval.
            None if self.making.contains_key(&open.digest) => {}
            None => {
                let disclaimed = self.disclaimers.iter().any(|kept| kept.header == open.digest);
                assert!(
                    !disclaimed,
                    "a partial would be made for round {} after signing its abort",
                    open.header.round
                );
                let participants = applied.participants.iter_ones();
                let clients: Arc<[PadParty]> = participants
                    .filter_map(|index| Some(PadParty::from(open.clients.at(index)?.1)))
                    .collect();
                let (header, aggregate) = (Arc::clone(&open.header), applied.digest);
                let (key_epoch, registry) = (promise.key_epoch, open.clients.clone());
                self.making.insert(open.digest, (applied.participants.count_ones(), self.floor));
                out.push(Effect::Work(Job::MakePartial { key_epoch, header, aggregate, clients, registry }));
            }
        }
    }

    /// Reports a partial, and proposes it if its round is still open. Returns whether it was proposed.
    pub(super) fn partial_made(&mut self, partial: Box<Partial>, out: &mut Outbox) -> bool {
        let Some((participants, floor)) = self.making.remove(&partial.header) else { return false };
        out.report(Report::PartialMade {
            log: partial.log,
            round: partial.round,
            header: partial.header,
            aggregate: partial.aggregate,
            participants,
            floor,
        });
        let Some(promise) = self.current.as_mut().filter(|promise| promise.header == partial.header) else {
            return false;
        };
        promise.partial = Some(partial.clone());
        out.push(Effect::Propose(Command::SubmitPartial(*partial)));
        true
    }

    /// Ends the promise of an abandoned round. If it was signed and no partial was made, none ever will be, and a
    /// disclaimer tells the clients so. Only the process that promised can know that. Returns the header that is being
    /// disclaimed.
    pub(super) fn abandoned(&mut self, out: &mut Outbox) -> Option<Digest> {
        if let Some(Promise {
            header,
            key_epoch,
            signature: Some(signed),
            partial: None,
            withheld: false,
            ..
        }) = self.current.take()
            && !self.making.contains_key(&header)
        {
            self.disclaiming.insert(header);
            out.push(Effect::Work(Job::Disclaim { key_epoch, log: signed.log, round: signed.round, header }));
            return Some(header);
        }
        None
    }

    /// Keeps a signed disclaimer, and sends it to the aggregator if that is linked.
    pub(super) fn disclaimed(
        &mut self,
        disclaimer: Disclaimer,
        aggregator: Option<PeerId>,
        out: &mut Outbox,
    ) {
        self.disclaiming.remove(&disclaimer.header);
        if self.disclaimers.len() == DISCLAIMERS_KEPT {
            self.disclaimers.pop_front();
        }
        self.disclaimers.push_back(disclaimer);
        out.report(Report::Disclaimed { round: disclaimer.round, header: disclaimer.header });
        if let Some(aggregator) = aggregator {
            out.send(aggregator, &Message::Disclaimed { disclaimers: [disclaimer].into() });
        }
    }

    pub(super) fn disclaimers(&self) -> Vec<Disclaimer> {
        self.disclaimers.iter().copied().collect()
    }

    pub(super) fn is_disclaiming(&self) -> bool {
        !self.disclaiming.is_empty()
    }

    /// The keyring has refused a job under this header.
    pub(super) fn withheld(&mut self, header: Digest) {
        self.making.remove(&header);
        self.disclaiming.remove(&header);
        if let Some(promise) = self.current.as_mut().filter(|promise| promise.header == header) {
            promise.withheld = true;
        }
    }

    pub(super) fn key_forgotten(&mut self) {
        self.making.clear();
        if let Some(promise) = &mut self.current {
            promise.withheld = true;
        }
    }

    /// Whether this process has signed another record of the same round.
    pub(super) fn contradicts(&self, kept: &SignedRecord) -> bool {
        self.records_signed.get(&kept.record.round).is_some_and(|signed| *signed != kept.digest)
    }

    /// False for a record that contradicts a signed one, or is too old to tell.
    pub(super) fn may_sign_record(&self, kept: &SignedRecord) -> bool {
        let oldest =
            self.records_signed.keys().next().filter(|_| self.records_signed.len() >= RECORDS_SIGNED);
        oldest.is_none_or(|oldest| *oldest <= kept.record.round) && !self.contradicts(kept)
    }

    pub(super) fn signs_record(&mut self, round: Round, record: Digest) {
        self.records_signed.insert(round, record);
        if self.records_signed.len() > RECORDS_SIGNED {
            self.records_signed.pop_first();
        }
    }

    /// `signing` has the records whose signatures are being proposed.
    pub(super) fn check_state(&self, open: Option<&OpenRound>, has_key: bool, signing: &[&SignedRecord]) {
        if let Some(promise) = &self.current {
            assert!(
                open.is_some(),
                "the promise for header {} is kept although no round is open",
                promise.header
            );
            assert!(
                has_key || promise.withheld || promise.verdict.is_err(),
                "the promise for header {} is kept although its round key is gone",
                promise.header
            );
            let round = open.map(|open| (open.header.log, open.header.round));
            assert!(
                promise.signature.is_none() || self.signed == round,
                "the header of {round:?} is signed, but the last one recorded as signed is {:?}",
                self.signed
            );
        }
        for kept in signing {
            let remembered = self.records_signed.get(&kept.record.round);
            assert_eq!(
                remembered,
                Some(&kept.digest),
                "the signed record of round {} is not recorded as signed",
                kept.record.round
            );
        }
    }

    pub(super) fn check<C: Checks>(&self, committee: &Committee<C>) {
        if let Some(promise) = &self.current {
            let open = committee.open().is_none_or(|open| open.digest == promise.header);
            assert!(open, "the promised header {} is not that of the open round", promise.header);
            let signed = promise.signature.iter().all(|signature| signature.header == promise.header);
            assert!(signed, "the stored signature is not for the promised header {}", promise.header);
            let given = promise.partial.iter().all(|partial| partial.header == promise.header);
            assert!(given, "the stored partial is not for the promised header {}", promise.header);
            let once = promise.partial.is_none() || !self.making.contains_key(&promise.header);
            assert!(once, "a second partial is being made for header {}", promise.header);
        }
        for disclaimer in &self.disclaimers {
            let made = self.making.contains_key(&disclaimer.header)
                || self.current.as_ref().is_some_and(|promise| {
                    promise.header == disclaimer.header
                        && (promise.verdict.is_ok() || promise.partial.is_some())
                });
            assert!(!made, "header {} has both a signed abort and a promise or partial", disclaimer.header);
        }
        assert!(
            self.disclaimers.len() <= DISCLAIMERS_KEPT,
            "{} signed aborts are kept, above the limit of {DISCLAIMERS_KEPT}",
            self.disclaimers.len()
        );
        assert!(
            self.records_signed.len() <= RECORDS_SIGNED,
            "{} signed records are remembered, above the limit of {RECORDS_SIGNED}",
            self.records_signed.len()
        );
        let signed = self.signed.filter(|(log, _)| committee.log() == Some(*log));
        assert!(
            signed.is_none_or(|(_, round)| round <= committee.opened()),
            "the header of {signed:?} is signed, but the log has opened only round {}",
            committee.opened()
        );
    }
}

/// Lets tests break the invariants.
#[cfg(test)]
impl Promises {
    pub(super) fn round_mut(&mut self) -> (&mut Promise, &mut BTreeMap<Digest, (u32, u32)>) {
        (self.current.as_mut().expect("the server has no promise for the open round"), &mut self.making)
    }

    pub(super) fn history_mut(&mut self) -> (&mut VecDeque<Disclaimer>, &mut BTreeMap<Round, Digest>) {
        (&mut self.disclaimers, &mut self.records_signed)
    }
}
