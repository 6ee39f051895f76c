//! The invariants of attestation after housekeeping. Only the simulator checks them.

use zipnet_core::checks::{Check, Checks as _};
use zipnet_core::types::id::Role;
use zipnet_core::types::time::Time;

use super::{EXPIRY_WARNING, IN_FORCE_SOME_DAY, QUOTE_REFRESH, QUOTE_RETRY, REJECTED_TTL};
use crate::connection::admit::evidence::Subject;
use crate::connection::frame::Stage;
use crate::connection::limits::ConnectionClass;
use crate::endpoint::{Driver, Endpoint};
use crate::host::Host;

impl<H: Host> Endpoint<H> {
    pub(in crate::endpoint) fn check_state_of_evidence(&self, driver: &dyn Driver<H>, now: Time) {
        let it = &self.attesting;
        if it.boot.is_some() {
            assert_eq!(it.quoting, it.quote_at <= now, "a quote is due but not requested, or the reverse");
            if it.no_quote.is_some() {
                assert!(
                    it.quote_at <= now.after(QUOTE_RETRY),
                    "a failed request for a quote is not retried within {QUOTE_RETRY:?}"
                );
            } else {
                assert!(it.quote.is_some(), "the node has no quote and has not warned about it");
                assert_eq!(
                    it.quote_at,
                    it.quoted_at.after(QUOTE_REFRESH),
                    "the quote's renewal is not scheduled {QUOTE_REFRESH:?} after it was made"
                );
            }
        }
        let Some(gate) = &self.config.attestation.gate else { return };
        self.check_state_of_verdicts(driver, now);
        // Closing a reader's connection may have made another one a link since the warnings were updated.
        if !self.config.attestation.exempts_readers {
            self.check_state_of_warnings();
        }
        assert!(
            it.rejected.values().all(|(_, at)| now.since(*at) < REJECTED_TTL),
            "a rejected peer is listed for longer than {REJECTED_TTL:?}"
        );
        it.kept.check_state(|kept| it.kept.is_under_way() || *kept == it.seen);
        if self.announce_at == now.after(self.config.announce_interval) {
            let edition = gate.edition();
            let is_seen =
                edition.numbers.iter().all(|(name, number)| it.seen.numbers.get(name) == Some(number));
            assert!(
                is_seen && edition.newest <= it.seen.newest,
                "the attestation edition in use is not recorded, so it could be rolled back"
            );
        }
    }

    fn check_state_of_verdicts(&self, driver: &dyn Driver<H>, now: Time) {
        let (it, attestation, checks) = (&self.attesting, &self.config.attestation, self.host.checks());
        let wall = if checks.enforce(Check::VerdictsEnd) { self.wall() } else { 0 };
        let mut awaited = Vec::from_iter((it.quote.is_some() && it.own.is_none()).then_some(Subject::Own));
        for (id, entry) in self.links.iter() {
            awaited.extend(
                (entry.stage() == Stage::Examined).then_some(Subject::Peer(ConnectionClass::Member, id)),
            );
            let Some(admitted) = entry.admitted() else { continue };
            let role = admitted.hello().role;
            if let Some(judged) = admitted.judged() {
                assert!(
                    attestation.asks().of(role),
                    "the evidence of {} was verified although role {role} needs none",
                    entry.peer
                );
                assert!(
                    wall < judged.clearance().until,
                    "{} is still admitted after its evidence expired",
                    entry.peer
                );
            } else if attestation.asks().of(role) && checks.enforce(Check::EvidenceShown) {
                let is_reader = role == Role::Client && !driver.is_registered(&entry.peer);
                assert!(
                    attestation.exempts_readers && is_reader,
                    "{} is admitted without attestation evidence",
                    entry.peer
                );
            }
        }
        self.counterparts.check_state(now, wall, &it.queue, it.is_verifying);
        it.queue.check_state(&awaited, it.is_verifying);
        // A client may have come to trust a source of quotes later in this housekeeping.
        if self.own.role == Role::Server && self.counterparts.missing(now).is_some() {
            assert!(driver.quote_sources(self).is_empty(), "a missing quote is not requested");
        }
    }

    fn check_state_of_warnings(&self) {
        let (it, wall) = (&self.attesting, self.wall());
        let mut nodes = 0;
        for clearance in it.own.iter().flatten().chain(self.judged().map(|(.., clearance)| clearance)) {
            let is_soon = clearance.until.saturating_sub(wall) <= EXPIRY_WARNING;
            let early = clearance.early.iter().map(|early| (IN_FORCE_SOME_DAY, early.reason));
            for end in early.chain(is_soon.then_some((clearance.until, clearance.then.reason))) {
                assert!(
                    it.announced.contains(&end),
                    "the warning that evidence expires is missing, or would be repeated"
                );
                nodes += 1;
            }
        }
        assert_eq!(
            it.ending_nodes.values().sum::<u64>(),
            nodes,
            "the nodes with expiring evidence are miscounted"
        );
        assert_eq!(
            it.ending.is_empty(),
            nodes == 0,
            "the status's expiry warning does not match the {nodes} nodes with expiring evidence"
        );
    }
}
