//! Fetches and verifies the quotes of a node's counterparts: the nodes that share pads with it. A client and its
//! servers need not be linked, so the quotes are requested from the peers that the driver names.

use zipnet_core::crypto::pad::PadParty;
use zipnet_core::signatures::attestation::Rejection;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

use super::Endpoint;
use crate::connection::admit::ConnectionId;
use crate::connection::admit::evidence::{Flaw, Judged, Question, Subject};
use crate::connection::frame::Frame;
use crate::endpoint::driver::Driver;
use crate::event::Event;
use crate::host::Host;

impl<H: Host> Endpoint<H> {
    /// Starts to verify new counterparts. Cheap if there are none.
    pub(super) fn follow_counterparts(&mut self, driver: &mut dyn Driver<H>, now: Time) {
        let fresh = driver.follow_counterparts(self, now);
        if fresh.is_empty() {
            return;
        }
        for peer in fresh {
            let Some(question) = self.counterparts.question(&peer) else { continue };
            match self.attesting.queue.recall(&question, self.wall(), self.host.checks()) {
                Some(judged) => self.counterpart_judged(driver, peer, &question, Ok(judged)),
                None => self.attesting.queue.enter(Subject::Counterpart(peer)),
            }
        }
        self.review_counterparts(driver, now);
        self.judge_next();
    }

    /// Asks for missing quotes, and rejects counterparts whose verdict has expired.
    pub(super) fn review_counterparts(&mut self, driver: &mut dyn Driver<H>, now: Time) {
        // The machine forgets the verdict on a node that briefly left the registry or the roster.
        for end in driver.unjudged() {
            if let Some(admitted) = self.counterparts.verdict(&end) {
                self.give_verdict(driver, end, admitted);
            }
        }
        for end in self.counterparts.silent(now) {
            self.reject_counterpart(driver, end, Flaw::Missing.into());
        }
        for (end, rejection) in self.counterparts.ended(now, self.wall(), self.host.checks()) {
            self.reject_counterpart(driver, end, rejection);
        }
        self.ask_for_quotes(driver, now);
    }

    /// Asks the driver's sources in turn.
    fn ask_for_quotes(&mut self, driver: &dyn Driver<H>, now: Time) {
        let Some((attempts, peers)) = self.counterparts.missing(now) else { return };
        let sources = driver.quote_sources(self);
        let turn = usize::try_from(attempts).unwrap_or_default().checked_rem(sources.len());
        let Some(source) = turn.and_then(|turn| sources.get(turn)).copied() else { return };
        self.links.send_frame(&source, &Frame::QuotesWanted { peers: peers.clone() });
        self.counterparts.sources = u32::try_from(sources.len()).unwrap_or(u32::MAX);
        self.counterparts.ask(now, source, peers);
    }

    /// Sends an aggregator a quote that is newer than the one in the hello.
    pub(super) fn show_quote(&self, aggregator: ConnectionId, quote: &[u8]) {
        self.links.send(aggregator, &Frame::Quote { peer: self.own.peer, quote: quote.to_vec() });
    }

    /// Handles a source's answer with the quote of `owner`.
    pub(super) fn quote_received(
        &mut self,
        driver: &dyn Driver<H>,
        source: PeerId,
        owner: PeerId,
        quote: Vec<u8>,
    ) {
        let Some(is_new) = self.counterparts.answered(&source, &owner, quote) else { return };
        self.check_state_after_answer(&source, &owner);
        if is_new {
            self.attesting.queue.enter(Subject::Counterpart(owner));
            self.judge_next();
        }
        self.ask_for_quotes(driver, self.host.now());
    }

    fn check_state_after_answer(&self, source: &PeerId, owner: &PeerId) {
        if H::FOLLOWS {
            self.counterparts.check_state_after_answer(source, owner);
        }
    }

    pub(super) fn counterpart_judged(
        &mut self,
        driver: &mut dyn Driver<H>,
        peer: PeerId,
        question: &Question,
        result: Result<Judged, Rejection>,
    ) {
        let rejection = result.as_ref().err().cloned();
        if let Ok(judged) = &result {
            self.attesting.queue.remember(judged);
        }
        match (self.counterparts.judged(self.host.now(), &peer, question, result.map_err(drop)), rejection) {
            (Some((end, _)), Some(rejection)) => self.reject_counterpart(driver, end, rejection),
            (Some((end, _)), None) => self.give_verdict(driver, end, true),
            (None, _) => {}
        }
    }

    fn reject_counterpart(&mut self, driver: &mut dyn Driver<H>, end: PadParty, rejection: Rejection) {
        let is_client = driver.counterpart_role() == Role::Client;
        let rejection = if is_client { rejection.of_client() } else { rejection };
        self.host.observe(Event::EvidenceRejected { peer: end.peer, rejection });
        self.give_verdict(driver, end, false);
    }

    fn give_verdict(&mut self, driver: &mut dyn Driver<H>, end: PadParty, admitted: bool) {
        self.run_effects(driver);
        driver.judged(self, end, admitted);
    }
}
