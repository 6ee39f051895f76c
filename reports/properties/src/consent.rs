//! The `consent` property: a client seals only for a roster that has signed the header and that it has reason to trust.
//!
//! A violation reveals a missing check in the client, through which an aggregator could present a roster without an
//! honest server.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::machine::{Effect, Job};
use zipnet_core::step::Step;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::digests::{Fingerprint, fingerprint};
use crate::observation::{Internal, Seen, Setting, Subject};
use crate::property::Property;

/// Checks the premise of `anonymity`: that the client could count on an honest server in the roster.
///
/// Every server must have signed the header, and the roster must contain the client's pins. Unless the client has a
/// server floor, the roster may shrink only by servers that have announced their retirement. The client must also seal
/// in ascending rounds.
#[derive(Debug, Default)]
pub(crate) struct Consent {
    clients: LiteMap<usize, Client>,
    /// Each header with each server that has signed it.
    signed: BTreeSet<Fingerprint>,
    farewells: BTreeSet<PeerId>,
    cases: u64,
}

/// One process of a client.
#[derive(Debug, Default)]
struct Client {
    has_floor: bool,
    pins: BTreeSet<PeerId>,
    /// The pins that applied when each unfinished envelope was requested. A statement may arrive in between.
    requested: LiteMap<(LogId, Round), BTreeSet<PeerId>>,
    /// The last roster that it has sealed for.
    roster: BTreeSet<PeerId>,
    sealed: LiteMap<LogId, Round>,
}

impl Consent {
    fn sealed(&mut self, node: usize, mixed: &Mixed<'_>, cluster: &Cluster) -> Result<(), String> {
        let (client, header) = (self.clients.entry(node).or_default(), mixed.header);
        let roster: BTreeSet<_> = header.servers.iter().map(|server| server.peer).collect();
        let has_signed = |server: &PeerId| self.signed.contains(&fingerprint(&[&mixed.digest.0, &server.0]));
        if let Some(server) = roster.difference(cluster.once_byzantine()).find(|server| !has_signed(server)) {
            return Err(format!("under a header that {} has not signed", server.short()));
        }
        let requested = client.requested.remove(&(header.log, header.round));
        if let Some(pin) = requested.as_ref().unwrap_or(&client.pins).difference(&roster).next() {
            return Err(format!("for a roster without its pinned server {}", pin.short()));
        }
        let staying = client.roster.difference(&self.farewells).count();
        if roster.is_empty() || !client.has_floor && roster.len() < staying {
            return Err(format!(
                "for {} servers, although {staying} of the previous roster have not announced their retirement",
                roster.len()
            ));
        }
        client.roster = roster;
        if let Some(last) = client.sealed.insert(header.log, header.round).filter(|last| *last > header.round)
        {
            return Err(format!("after it has sealed in {last}"));
        }
        Ok(())
    }
}

impl Property for Consent {
    fn name(&self) -> &'static str {
        "consent"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        match (seen, seen.fact()) {
            (Seen::Started(start), _) => {
                let has_floor = start.server_floor.is_some();
                self.clients.insert(subject.node, Client { has_floor, ..Client::default() });
            }
            (Seen::Setting(Setting::Pins { pins }), _) => {
                self.clients.entry(subject.node).or_default().pins = pins.clone()
            }
            (Seen::Step(Step::Pinned(pins)), _) => {
                let client = self.clients.entry(subject.node).or_default();
                (client.pins, client.has_floor) = (pins.servers.iter().copied().collect(), true);
            }
            (Seen::Step(Step::Took { effects, .. }), _) if !subject.is_byzantine => {
                for effect in effects.iter() {
                    if let Effect::Work(Job::Seal { header, .. } | Job::SealCoded { header, .. }) = effect {
                        let client = self.clients.entry(subject.node).or_default();
                        client.requested.insert((header.log, header.round), client.pins.clone());
                    }
                }
            }
            (Seen::Internal(Internal::Mixed(mixed @ Mixed { what: Mixture::Envelope { .. }, .. })), _)
                if !subject.is_byzantine =>
            {
                self.cases += 1;
                let judged = self.sealed(subject.node, mixed, cluster);
                return judged
                    .map_err(|how| format!("in {}, {} seals {how}", mixed.header.round, subject.name));
            }
            (_, Some(Fact::HeaderSigned { header, .. })) => {
                self.signed.extend([fingerprint(&[&header.0, &subject.peer.0])])
            }
            (_, Some(Fact::ServerLeaving { server } | Fact::ServerRetired { server, forced: false })) => {
                self.farewells.insert(*server);
            }
            _ => {}
        }
        Ok(())
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("the headers under which clients seal are not visible")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::client;
    use zipnet_core::layout::slot::Payload;
    use zipnet_core::machine::{Input, Outbox};
    use zipnet_core::signatures::descriptor::Pins;
    use zipnet_core::types::id::Epoch;

    use super::super::sample::{Judge, header, header_digest, peer, subject};
    use super::*;

    /// The property after these servers have signed the headers of rounds 1 and 2.
    fn signed_by(servers: &[&str]) -> Judge<Consent> {
        let mut judge = Judge::new(Consent::default());
        for (server, round) in servers.iter().flat_map(|server| [(server, 1), (server, 2)]) {
            judge
                .fact(server, Fact::HeaderSigned { round: Round(round), header: header_digest(round, 1) })
                .unwrap();
        }
        judge
    }

    #[test]
    fn every_server_has_signed_and_rounds_rise() {
        assert!(signed_by(&[]).cannot_tell().is_some());
        signed_by(&["server-1"]).envelope("client-1", 1, None).expect_err("one has not");
        let mut judge = signed_by(&["server-1", "server-2"]);
        judge.envelope("client-1", 2, None).expect("both have");
        judge.envelope("client-1", 1, None).expect_err("an earlier round");
    }

    #[test]
    fn a_client_keeps_to_its_pins() {
        for (pin, holds) in [("server-1", true), ("server-3", false)] {
            let mut judge = signed_by(&["server-1", "server-2"]);
            judge.see("client-1", Seen::Setting(Setting::Pins { pins: &[peer(pin)].into() })).unwrap();
            assert_eq!(judge.envelope("client-1", 2, Some(b"a")).is_ok(), holds, "{pin}");
        }
    }

    #[test]
    fn the_pins_of_a_statement_apply_to_envelopes_that_are_requested_after_it() {
        let mut judge = signed_by(&["server-1", "server-2"]);
        let (header, mut effects) = (header(1, 1), Outbox::new());
        let payload = Payload::new(b"a", &header.params).unwrap();
        effects.push(Effect::Work(Job::Seal {
            header: header.into(),
            epoch: Epoch(1),
            payload,
            cover: true,
        }));
        judge.step("client-1", client::Input::Common(Input::Tick), &effects).unwrap();
        let pins = Pins { servers: vec![peer("server-3")], ..Pins::default() };
        judge.see("client-1", Seen::Step(Step::Pinned(&pins))).unwrap();
        judge.envelope("client-1", 1, None).expect("requested before the statement");
        assert!(judge.envelope("client-1", 2, None).unwrap_err().contains("without its pinned server"));
    }

    #[test]
    fn a_roster_shrinks_by_farewells_alone() {
        let mut judge = signed_by(&["server-1", "server-2"]);
        let roster = ["server-1", "server-2", "server-3"].map(peer).into();
        judge.property.clients.insert(subject("client-1").node, Client { roster, ..Client::default() });
        judge.fact("server-1", Fact::ServerRetired { server: peer("server-3"), forced: true }).unwrap();
        judge.envelope("client-1", 1, None).expect_err("others say that it is dead");
        judge.fact("server-1", Fact::ServerLeaving { server: peer("server-3") }).unwrap();
        judge.envelope("client-1", 1, None).expect("it has said farewell");
    }
}
