//! Quotes of those with whom pads are shared: an aggregator hands them on, and whoever asks for evidence has them judged.

use std::collections::BTreeSet;
use std::time::Duration;

use zipnet_core::attestation::Rejection;
use zipnet_core::checks::Checks;
use zipnet_core::id::{Digest, PeerId, Role};
use zipnet_core::message::{Bundle, RosterServer};
use zipnet_core::pad::End;
use zipnet_core::time::Time;
use zipnet_core::{client, server};

use super::links::Entry;
use super::step::Stepping as _;
use super::{Machine, Node, lock};
use crate::admit::ConnectionId;
use crate::admit::evidence::{Flaw, Judged, Question, Subject, process};
use crate::allowance::{Deed, Rate};
use crate::event::{Event, Observer};
use crate::frame::Frame;

/// How often requests of servers for quotes are answered: after a restart, a server asks for those of all clients.
const SERVERS_ASK: Rate = Rate { most: 4_096, every: Duration::from_millis(50) };
/// The same of others, who ask for those of a roster.
const OTHERS_ASK: Rate = Rate { most: 16, every: Duration::from_millis(250) };

impl<W: Observer, C: Checks> Node<W, C> {
    /// Has counterparts judged that are new. Costs nothing if there are none.
    pub(super) fn follow_counterparts(&mut self, now: Time) {
        let asks = self.config.attestation.asks();
        let (instance, checks) = (self.own.instance, &self.checks);
        let process = |peer: &PeerId, key: Option<&[u8; 32]>| Some(process(&instance, peer, key?, checks));
        let counterparts = &mut self.attesting.counterparts;
        let fresh = match &self.machine {
            Machine::Server { member, .. } if asks.clients => {
                let registry = lock(member).server.committee().clients().clone();
                let of = |client: &Bundle| process(&client.peer, client.boot_key());
                let ends = registry.bundles().iter().map(|client| (End::from(client), || of(client)));
                counterparts.follow(now, registry.set().root, ends)
            }
            Machine::Client(machine) if asks.servers => {
                let of = |server: &RosterServer| process(&server.peer, server.boot_key(&instance));
                let ends = machine.to_be_judged().map(|server| (End::from(server), || of(server)));
                let [shown, sealed] = machine.rosters();
                let list = blake3::Hasher::new().update(&shown.0).update(&sealed.0).finalize();
                counterparts.follow(now, Digest(list.into()), ends)
            }
            _ => return,
        };
        if fresh.is_empty() {
            return;
        }
        for peer in fresh {
            let Some(question) = self.attesting.counterparts.question(&peer) else { continue };
            match self.attesting.docket.recall(&question, self.wall(), &self.checks) {
                Some(judged) => self.counterpart_judged(peer, &question, Ok(judged)),
                None => self.attesting.docket.enter(Subject::Counterpart(peer)),
            }
        }
        self.look_after_counterparts(now);
        self.judge_next();
    }

    /// Asks for quotes that are missing, and parts from those whose verdict has ended.
    pub(super) fn look_after_counterparts(&mut self, now: Time) {
        // Who was out of the registry or the roster for a moment has lost its verdict there.
        let unjudged = match &self.machine {
            Machine::Server { member, .. } => lock(member).server.unjudged(),
            Machine::Client(machine) => machine.unjudged(),
            Machine::Aggregator(_) | Machine::Reader(_) => Vec::new(),
        };
        for end in unjudged {
            if let Some(admitted) = self.attesting.counterparts.verdict(&end) {
                self.hand_verdict(end, admitted);
            }
        }
        for end in self.attesting.counterparts.silent(now) {
            self.tell_verdict(end, Err(Flaw::Missing.into()));
        }
        for (end, then) in self.attesting.counterparts.ended(now, self.wall(), &self.checks) {
            self.tell_verdict(end, Err(then));
        }
        self.ask_for_quotes(now);
    }

    fn ask_for_quotes(&mut self, now: Time) {
        let Some((attempts, peers)) = self.attesting.counterparts.missing(now) else { return };
        let of =
            |role| self.links.linked().filter(move |(_, hello)| hello.role == role).map(|(peer, _)| *peer);
        let aggregator = of(Role::Aggregator).filter(|peer| self.vouches(peer, Role::Aggregator));
        // Servers have quotes of clients only.
        let servers = of(Role::Server).filter(|_| self.own.role == Role::Server);
        let mut nodes: Vec<PeerId> = aggregator.chain(servers).collect();
        // A client may have left the servers before one of them has vouched for the aggregator.
        if let (Machine::Client(machine), true) = (&self.machine, nodes.is_empty()) {
            nodes.extend(of(Role::Aggregator).filter(|peer| machine.pending_aggregator() == Some(*peer)));
        }
        let turn = usize::try_from(attempts).unwrap_or_default().checked_rem(nodes.len());
        let Some(node) = turn.and_then(|turn| nodes.get(turn)).copied() else { return };
        self.links.send_frame(&node, &Frame::QuotesWanted { peers: peers.clone() });
        self.attesting.counterparts.ask(now, node, peers);
    }

    /// Another node asks for quotes. They name machines: those of clients are for servers only, and whoever calls itself one may
    /// be a stranger to an aggregator.
    pub(super) fn quotes_wanted(&mut self, id: ConnectionId, asker: PeerId, peers: &BTreeSet<PeerId>) {
        let role = self.links.get(id).and_then(Entry::role);
        if self.own.role == Role::Client || role == Some(Role::Aggregator) {
            return self.rejected("quotes-wanted", "wrong-role", asker);
        }
        let believes = |server: &PeerId| match &self.machine {
            Machine::Aggregator(machine) => machine.believes(server),
            Machine::Server { .. } | Machine::Client(_) | Machine::Reader(_) => true,
        };
        let is_server = role == Some(Role::Server) && believes(&asker);
        let rate = if role == Some(Role::Server) { SERVERS_ASK } else { OTHERS_ASK };
        if !self.allowances.take(self.world.now(), asker, Deed::QuotesWanted, rate) {
            return self.rejected("quotes-wanted", "too-often", asker);
        }
        for peer in peers {
            let shown = self.links.quote(peer).filter(|(role, _)| match role {
                Role::Server => believes(peer),
                Role::Aggregator | Role::Client => is_server,
            });
            let judged = self.attesting.counterparts.quote(peer).filter(|_| is_server);
            let quote = shown.map(|(_, quote)| quote).or(judged).map(|quote| quote.to_vec());
            self.links.send(id, &Frame::Quote { peer: *peer, quote: quote.unwrap_or_default() });
        }
    }

    /// Shows an aggregator a quote that was made after the hello.
    pub(super) fn show_quote(&self, aggregator: ConnectionId, quote: &[u8]) {
        self.links.send(aggregator, &Frame::Quote { peer: self.own.peer, quote: quote.to_vec() });
    }

    /// A node has answered, or shows its own.
    pub(super) fn quote_shown(&mut self, id: ConnectionId, node: PeerId, peer: PeerId, quote: Vec<u8>) {
        if node == peer && self.own.role == Role::Aggregator {
            if let Some(entry) = self.links.get_mut(id).filter(|_| !quote.is_empty()) {
                entry.quote = Some(quote.into());
            }
            return;
        }
        let Some(helps) = self.attesting.counterparts.answered(&node, &peer, quote) else { return };
        if helps {
            self.attesting.docket.enter(Subject::Counterpart(peer));
            self.judge_next();
        }
        self.ask_for_quotes(self.world.now());
    }

    /// The quote of a counterpart was judged.
    pub(super) fn counterpart_judged(
        &mut self,
        peer: PeerId,
        question: &Question,
        result: Result<Judged, Rejection>,
    ) {
        let rejection = result.as_ref().err().cloned();
        if let Ok(judged) = &result {
            self.attesting.docket.remember(judged);
        }
        let news =
            self.attesting.counterparts.judged(self.world.now(), &peer, question, result.map_err(drop));
        if let Some((end, _)) = news {
            self.tell_verdict(end, rejection.map_or(Ok(()), Err));
        }
    }

    fn tell_verdict(&mut self, end: End, verdict: Result<(), Rejection>) {
        let admitted = verdict.is_ok();
        if let Err(rejection) = verdict {
            let is_server = self.own.role == Role::Client;
            let rejection = if is_server { rejection } else { rejection.of_client() };
            self.world.observe(Event::EvidenceRejected { peer: end.peer, rejection });
        }
        self.hand_verdict(end, admitted);
    }

    /// Tells the protocol, and nobody else.
    fn hand_verdict(&mut self, end: End, admitted: bool) {
        self.effects();
        match &mut self.machine {
            Machine::Server { member, .. } => {
                lock(member).handle(server::Input::ClientJudged { client: end, admitted });
            }
            Machine::Client(machine) => {
                let input = client::Input::ServerJudged { server: end, admitted };
                machine.step(&self.world, input, &mut self.outbox);
                self.effects();
            }
            Machine::Aggregator(_) | Machine::Reader(_) => {}
        }
    }

    /// Keeps the quotes of registered clients and known servers that are away: whoever restarts may ask for them.
    pub(super) fn look_after_quotes(&mut self) {
        if let Machine::Aggregator(machine) = &self.machine {
            let (registry, servers) = (machine.registry(), machine.believed().servers);
            let is_client = |peer: &PeerId| registry.is_some_and(|registry| registry.get(peer).is_some());
            self.links.keep_quotes(|peer| is_client(peer) || servers.contains(peer));
        }
    }
}
