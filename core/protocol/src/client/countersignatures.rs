//! A client that requires countersignatures acts on a header, disclaimers or a record only once it has those of the
//! whole roster. There is no exemption for a restarted server: a host could claim the restart.
//!
//! What is awaited and requested depends on the client's envelopes, never on their content.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Client;
use crate::checks::{Check, Checks};
use crate::machine::retry::Retry;
use crate::machine::{Handled, Outbox};
use crate::signatures::countersign::{Countersignatures, Exchange, Kind, Topic};
use crate::signatures::signed::Signed;
use crate::types::id::{Digest, PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Disclaimer, Header, LiveHeader, Record, RosterServer};

/// How many received sets are kept of each kind of sender. They use a different channel from the values that they
/// cover, and usually arrive first.
const RECENT_MAX: usize = 8;

/// A server, and the digest of the value that its boot key has to countersign.
type Claim = (RosterServer, Digest);

/// Exists only in a client that requires countersignatures.
#[derive(Default)]
pub(super) struct Requirement {
    /// The headers of the envelopes under way, by digest. They list the boot keys.
    sealed: BTreeMap<Digest, Arc<Header>>,
    pending: BTreeMap<Topic, Pending>,
    /// The recently received sets, unverified and oldest first. Those of the peers that the client relies on are in the
    /// second queue, where no other peer can evict them.
    recent: [VecDeque<Countersignatures>; 2],
    /// Whether the linked aggregators have been asked, so that they send later countersignatures unasked.
    is_subscribed: bool,
    /// See [`Client::uncountersigned`].
    overdue: Option<(Round, Vec<PeerId>)>,
}

/// A header, disclaimer set or record that the roster's identity keys have signed, and that awaits countersignatures.
struct Pending {
    header: Digest,
    claims: Vec<Claim>,
    missing: Vec<Claim>,
    retry: Retry,
}

impl Pending {
    fn add(&mut self, set: &Countersignatures, checks: &impl Checks) {
        self.missing.retain(|(server, covered)| !set.confirms(server, covered, checks));
    }

    fn missing_servers(&self) -> Vec<PeerId> {
        self.missing.iter().map(|(server, _)| server.peer).collect()
    }
}

impl Requirement {
    pub(super) fn sealed_under(&mut self, header: &Arc<Header>, digest: Digest) {
        self.sealed.insert(digest, Arc::clone(header));
    }

    /// A new link has no subscription, and may replace one that lost messages.
    pub(super) fn linked(&mut self, now: Time) {
        self.is_subscribed = false;
        self.pending.values_mut().for_each(|pending| pending.retry.due = now);
    }

    /// When countersignatures are requested next.
    pub(super) fn due(&self) -> Time {
        let incomplete = self.pending.values().filter(|pending| !pending.missing.is_empty());
        incomplete.map(|pending| pending.retry.due).min().unwrap_or(Time::NEVER)
    }
}

impl<C: Checks> Client<C> {
    /// The last round whose header's countersignatures did not arrive in time, and the servers that lack one. `None`
    /// once a header has all of them.
    #[must_use]
    pub fn uncountersigned(&self) -> Option<&(Round, Vec<PeerId>)> {
        self.requirement.as_ref()?.overdue.as_ref()
    }

    pub(super) fn require_countersignatures(&mut self) {
        // Without a verified quote, a boot key is just a key that the host may have made.
        self.config.gates_servers = true;
        if self.checks.enforce(Check::Countersigned) {
            self.requirement.get_or_insert_default();
        }
    }

    pub(super) fn is_header_countersigned(&mut self, live: &LiveHeader, digest: Digest) -> bool {
        if self.requirement.is_none() {
            return true;
        }
        let covered = live.signatures.iter().map(Signed::signed_digest);
        let is_complete = self.is_countersigned(Kind::Header, &live.header, digest, covered);
        if let Some(requirement) = self.requirement.as_mut().filter(|_| is_complete) {
            requirement.overdue = None;
        }
        is_complete
    }

    /// `disclaimers` are those of the whole roster of a sealed header, in its order.
    pub(super) fn are_disclaimers_countersigned(
        &mut self,
        header: Digest,
        disclaimers: &[Disclaimer],
    ) -> bool {
        self.is_sealed_countersigned(Kind::Disclaimer, header, disclaimers.iter().map(Signed::signed_digest))
    }

    /// A record on which no envelope's outcome depends needs no countersignatures.
    pub(super) fn is_record_countersigned(&mut self, record: &Record, digest: Digest) -> bool {
        !self.awaited.contains_key(&(record.round, record.header))
            || self.is_sealed_countersigned(Kind::Record, record.header, core::iter::repeat(digest))
    }

    fn is_sealed_countersigned(
        &mut self,
        kind: Kind,
        digest: Digest,
        covered: impl Iterator<Item = Digest>,
    ) -> bool {
        let Some(requirement) = &self.requirement else { return true };
        let header = requirement.sealed.get(&digest).cloned();
        header.is_some_and(|header| self.is_countersigned(kind, &header, digest, covered))
    }

    /// Whether each server of the header has countersigned its value of `covered`. If not, the rest are awaited.
    fn is_countersigned(
        &mut self,
        kind: Kind,
        header: &Header,
        digest: Digest,
        covered: impl Iterator<Item = Digest>,
    ) -> bool {
        let Some(requirement) = &mut self.requirement else { return true };
        let topic = Topic { log: header.log, round: header.round, kind };
        let claims: Vec<Claim> = header.servers.iter().copied().zip(covered).collect();
        assert_eq!(
            claims.len(),
            header.servers.len(),
            "the countersignatures required for round {} do not cover its roster",
            header.round
        );
        if let Some(pending) = requirement.pending.get(&topic).filter(|pending| pending.claims == claims) {
            return pending.missing.is_empty();
        }
        let due = if requirement.is_subscribed { self.now.after(self.config.resend) } else { self.now };
        let mut pending = Pending { header: digest, missing: claims.clone(), claims, retry: Retry::at(due) };
        for set in requirement.recent.iter().flatten().filter(|set| set.topic == topic) {
            pending.add(set, &self.checks);
        }
        let is_complete = pending.missing.is_empty();
        requirement.pending.insert(topic, pending);
        is_complete
    }

    /// Verifies countersignatures that something waits for, and resumes it if they are complete.
    pub(super) fn exchanged(&mut self, from: PeerId, exchange: &Exchange, out: &mut Outbox) -> Handled {
        let queue = usize::from(self.relies_on(&from));
        let requirement = self.requirement.as_mut().filter(|_| self.aggregators.contains(&from));
        let (Exchange::Signatures(set), Some(requirement)) = (exchange, requirement) else {
            return Err(("countersignatures", Refused::WrongRole));
        };
        let recent = &mut requirement.recent[queue];
        if recent.len() == RECENT_MAX {
            recent.pop_front();
        }
        recent.push_back(set.clone());
        let Some(pending) = requirement.pending.get_mut(&set.topic) else { return Ok(()) };
        pending.add(set, &self.checks);
        let (Topic { round, kind, .. }, header) = (set.topic, pending.header);
        match kind {
            _ if !pending.missing.is_empty() => {}
            // The header may have come from another peer, so no refusal is reported against this one.
            Kind::Header => self.retry_held(out).unwrap_or_default(),
            Kind::Disclaimer => self.abandon(round, header, out),
            Kind::Record => self.confirm(round, out),
        }
        Ok(())
    }

    /// Drops the state that no header or envelope depends on, and requests the countersignatures that are due.
    pub(super) fn request_countersignatures(&mut self, out: &mut Outbox) {
        let Some(requirement) = self.requirement.as_deref_mut() else { return };
        requirement.sealed.retain(|digest, header| {
            self.awaited.contains_key(&(header.round, *digest))
                || self.current.as_ref().is_some_and(|current| current.digest == *digest)
        });
        let held = self.held.as_ref().map(|(_, live, _)| (live.header.log, live.header.round));
        requirement.pending.retain(|topic, pending| {
            let is_awaited = match topic.kind {
                Kind::Header => held == Some((topic.log, topic.round)),
                Kind::Disclaimer | Kind::Record => self.awaited.contains_key(&(topic.round, pending.header)),
            };
            let is_incomplete = !pending.missing.is_empty();
            let is_due = is_awaited && is_incomplete && pending.retry.due <= self.now;
            // The first request on a link is made at once, so nothing is late by then.
            let is_late = if is_awaited { is_due && requirement.is_subscribed } else { is_incomplete };
            if topic.kind == Kind::Header && is_late {
                requirement.overdue = Some((topic.round, pending.missing_servers()));
            }
            if is_due {
                pending.retry.back_off(self.now, self.config.resend);
                requirement.is_subscribed = true;
                out.exchange(&self.aggregators, Exchange::Wanted(*topic));
            }
            is_awaited
        });
    }

    pub(super) fn check_state_of_countersignatures(&self) {
        let Some(requirement) = &self.requirement else { return };
        let awaited = self.awaited.keys().map(|(_, digest)| digest);
        let needed: BTreeSet<_> =
            awaited.chain(self.current.as_ref().map(|current| &current.digest)).collect();
        assert!(
            requirement.sealed.keys().eq(needed),
            "the headers kept for countersignatures differ from those of the envelopes"
        );
        assert!(
            requirement.recent.iter().all(|sets| sets.len() <= RECENT_MAX),
            "more than {RECENT_MAX} recent sets of countersignatures are kept"
        );
        let overdue = requirement.overdue.as_ref();
        assert!(
            overdue.is_none_or(|(_, servers)| !servers.is_empty()),
            "countersignatures are overdue, but no server is listed as late"
        );
        for (topic, pending) in &requirement.pending {
            let is_needed = match topic.kind {
                Kind::Header => {
                    self.held.as_ref().is_some_and(|(_, live, _)| live.header.round == topic.round)
                }
                Kind::Disclaimer | Kind::Record => self.awaited.contains_key(&(topic.round, pending.header)),
            };
            assert!(
                is_needed,
                "countersignatures are collected for round {}, which does not need them",
                topic.round
            );
            if pending.missing.is_empty() {
                assert_ne!(
                    topic.kind,
                    Kind::Disclaimer,
                    "the countersigned aborts of round {} were not applied",
                    topic.round
                );
            } else {
                assert!(
                    requirement.is_subscribed,
                    "the missing countersignatures of round {} were never requested",
                    topic.round
                );
                assert!(
                    self.deadline().at <= pending.retry.due,
                    "no timer retries the request for the countersignatures of round {}",
                    topic.round
                );
            }
        }
        for (round, header) in self.awaited.keys() {
            let signed = self.records.get(round).and_then(|kept| kept.unconfirmed.as_ref());
            if let Some(signed) =
                signed.filter(|signed| signed.confirmed() && signed.record.header == *header)
            {
                let topic = Topic { log: signed.record.log, round: *round, kind: Kind::Record };
                let waits =
                    requirement.pending.get(&topic).is_some_and(|pending| !pending.missing.is_empty());
                assert!(waits, "the record of round {round} is fully countersigned, but is not confirmed");
            }
        }
    }
}
