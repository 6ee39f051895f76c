//! A server's link policy: which peers it links with and trusts, and the state that it keeps for each linked server.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use zipnet_core::checks::{Check, Checks};
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::server::Input;
use zipnet_core::types::id::{PeerId, RaftId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{AnnouncedState, Bundle};
use zipnet_link::config::PeerAddress;
use zipnet_link::connection::admit::evidence::{Question, process};
use zipnet_link::connection::admit::{ConnectionId, LogView, Present, Verdict, YIELDS_MAX, two_logs};
use zipnet_link::connection::frame::{Farewell, Frame, Hello, Refusal};
use zipnet_link::connection::transport::{Channel, Connection, LinkError};
use zipnet_link::endpoint::driver::{Counterparts, DialTargets, Handshake, Peers};
use zipnet_link::endpoint::{Entry, Gone, Linked};
use zipnet_link::event::Event;
use zipnet_link::host::{Conn, Host, lock};

use super::view::unlisted_voter;
use super::{Restart, ServerDriver};
use crate::consensus::Transport;
use crate::event::Observer;
use crate::host::{Node, NodeHost};
use crate::services::quotes;

/// After this much uptime, a server has learned the address of every other server that has one.
const ADDRESSES_KNOWN: Duration = Duration::from_secs(10);

/// A linked server, and its claims about the committee.
#[derive(Debug)]
pub(super) struct LinkedServer {
    pub(super) id: RaftId,
    /// The voters of its log, and the index of the entry that made them voters.
    pub(super) voters: Option<(u64, BTreeSet<RaftId>)>,
    /// The servers that it is linked with.
    pub(super) reach: BTreeSet<PeerId>,
    /// Whether it has reported them on this link, which it does as soon as its end is up.
    pub(super) has_reported: bool,
    /// Whether the link began after the server's farewell. It may be a new process that does not know of that.
    after_farewell: bool,
    /// Identifies its process.
    incarnation: [u8; 16],
}

/// The connections of linked servers, shared with the tasks of consensus.
#[derive(Clone, Debug)]
pub(super) struct Routes<N>(pub(super) Arc<Mutex<BTreeMap<RaftId, N>>>);

impl<N: Connection> Transport for Routes<N> {
    fn send(&self, to: RaftId, channel: Channel, message: Bytes) -> Result<(), LinkError> {
        lock(&self.0).get(&to).ok_or(LinkError::Unreachable)?.send(channel, message)
    }
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    /// The voters, the learners and the servers of the replicated state.
    pub(super) fn known_servers(&self) -> BTreeSet<PeerId> {
        let members = self.raft.state().members;
        let mut servers: BTreeSet<_> =
            members.voters.iter().chain(&members.learners).map(|id| id.peer).collect();
        servers.extend(lock(&self.member).server.committee().servers().keys());
        servers
    }

    /// The aggregator of the log.
    pub(super) fn aggregator(&self) -> Option<PeerId> {
        lock(&self.member).server.committee().aggregator().map(|bundle| bundle.peer)
    }

    /// Answers a request for attestation quotes. Clients' quotes identify machines, so only servers get them. The
    /// aggregator gets those of linked servers.
    pub(super) fn quotes_wanted(
        &self,
        node: &mut Node<W, C>,
        id: ConnectionId,
        asker: PeerId,
        owners: &BTreeSet<PeerId>,
    ) {
        if !quotes::may_ask(node, id, self.vouches(node, &asker, Role::Aggregator)) {
            return;
        }
        quotes::send(node, id, owners, |owner| match node.links.get(id)?.role()? {
            Role::Server => node.counterparts.quote(owner).cloned(),
            Role::Aggregator if self.servers.contains_key(owner) => node.links.link(owner)?.quote.clone(),
            Role::Aggregator | Role::Client => None,
        });
    }

    /// Whether a server is on the operator's list, or there is no list.
    pub(super) fn is_listed(&self, peer: &PeerId) -> bool {
        self.part.allowed.as_ref().is_none_or(|allowed| allowed.contains(peer))
    }

    /// Replaces the operator's allow-list, and closes the links that the list excludes.
    pub(super) fn allow_servers(&mut self, node: &mut Node<W, C>, servers: BTreeSet<PeerId>) {
        if !node.host.checks.enforce(Check::ServersReloaded) {
            return;
        }
        self.part.allowed = Some(servers);
        let is_unlisted =
            |link: &Linked<'_, _>| self.bars(&link.entry.peer, link.hello.role) == Some(Refusal::NotListed);
        for id in Vec::from_iter(node.links.linked_entries().filter(is_unlisted).map(|link| link.id)) {
            node.closed(self, id, None);
        }
        self.update_trusted(node);
    }

    /// Counts a rejection for each voter that is not on the allow-list, on every call, and warns once per voter.
    pub(super) fn report_unlisted_voters(&mut self, node: &Node<W, C>) {
        let mut unlisted = self.raft.state().members.peers();
        unlisted.retain(|peer| *peer != self.me.peer && !self.is_listed(peer));
        for peer in &unlisted {
            node.rejected("voter", Refusal::NotListed.name(), *peer);
            if !self.unlisted.contains(peer) {
                node.host.observe(Event::Warned(unlisted_voter(peer)));
            }
        }
        self.unlisted = unlisted;
    }

    /// Tells the machine which servers cannot be dialled, because they have withdrawn their address or never had one.
    pub(super) fn report_unlocated(&self, node: &Node<W, C>, now: Time) {
        if now.since(node.started) < ADDRESSES_KNOWN {
            return;
        }
        let located: BTreeSet<PeerId> = node.places().map(|(peer, _)| peer).chain([self.me.peer]).collect();
        let mut member = lock(&self.member);
        let servers = member.server.committee().servers().keys().copied();
        for peer in
            Vec::from_iter(servers.filter(|peer| !located.contains(peer) && !node.links.is_connected(peer)))
        {
            member.handle(Input::Unlocated { peer });
        }
    }
}

impl<W: Observer, C: Checks> Handshake<NodeHost<W, C>> for ServerDriver<W, C> {
    fn examined(
        &self,
        entry: &mut Entry<Conn<NodeHost<W, C>>>,
        evidence: Option<&[u8]>,
        question: Option<&Question>,
    ) {
        entry.quote = quotes::of_hello(evidence, question);
    }

    fn present(&self) -> Present {
        let member = lock(&self.member);
        let committee = member.server.committee();
        let (log, has_records) = (committee.log(), !committee.records().is_empty());
        Present { log, has_records, steadfast: self.is_forced, store: Some(self.me.store), address: None }
    }

    fn bars(&self, peer: &PeerId, role: Role) -> Option<Refusal> {
        match role {
            Role::Server if self.is_retired(peer) => Some(Refusal::Retired),
            // A voter that is not listed here was admitted by other servers.
            Role::Server if self.is_listed(peer) || self.raft.state().members.peers().contains(peer) => None,
            Role::Server => Some(Refusal::NotListed),
            // Less is required of these roles, so a stolen server key could otherwise take the server's link.
            Role::Aggregator | Role::Client => self.known_servers().contains(peer).then_some(Refusal::Role),
        }
    }

    fn sends_batches(&self, _: &Node<W, C>, peer: &PeerId, _: Role) -> bool {
        self.part.aggregators().chain(self.aggregator()).any(|aggregator| aggregator == *peer)
    }

    fn compare_logs(&mut self, node: &mut Node<W, C>, peer: PeerId, hello: &Hello) -> Verdict {
        let checks = &node.host.checks;
        if hello.role != Role::Server && checks.enforce(Check::ServersHaveLogs) {
            return Verdict::Same;
        }
        let Present { log, has_records, steadfast, .. } = self.present();
        // A new log gets its id only from an entry. On a link before that, each leader would recruit the other server.
        let has_own_log = hello.log.is_some() || hello.steadfast;
        if self.is_sole_founder && has_own_log && log.and(hello.log).is_none() {
            return Verdict::Keep;
        }
        let other = LogView { log: hello.log, has_records: hello.has_records, steadfast: hello.steadfast };
        // The only voter of a log without records is this server, which is about to give it up.
        let is_named = self.pointers(node, &node.config.bootstrap, false).points_to(&peer);
        let may_yield = self.yields < YIELDS_MAX && (is_named || !checks.enforce(Check::NamedJudges));
        let verdict = two_logs(LogView { log, has_records, steadfast }, other, may_yield, checks);
        match verdict {
            Verdict::Yield => {
                let (own, other) = (log.unwrap_or_default(), hello.log.unwrap_or_default());
                node.host.observe(Event::LogYielded { own, other, store: self.me.store });
                self.restart(node, Restart::Join(PeerAddress { peer, address: hello.address.clone() }));
            }
            Verdict::RefuseLink => self.other_log = hello.log.map(|log| (peer, log, node.host.now())),
            Verdict::Same | Verdict::Keep => {}
        }
        verdict
    }

    fn linked(&mut self, node: &Node<W, C>, connection: ConnectionId, peer: PeerId, role: Role) {
        self.other_log.take_if(|(other, ..)| *other == peer);
        if role == Role::Aggregator {
            self.shortage.greet(node, &peer);
        }
        let (Role::Server, Some(entry)) = (role, node.links.get(connection)) else { return };
        let Some(&Hello { store: Some(store), incarnation, .. }) = node.links.hello(&peer) else { return };
        let id = RaftId { peer, store };
        if let Some((leader, process)) = self.unlinked_leader.take_if(|(leader, _)| leader.peer == peer)
            && process != incarnation
        {
            self.replace_leader(node, leader);
        }
        lock(&self.routes.0).insert(id, entry.connection.clone());
        self.raft.linked(id);
        let standing = lock(&self.member).server.committee().servers().get(&peer).map(|it| it.standing);
        let after_farewell = standing == Some(AnnouncedState::Leaving);
        let server = LinkedServer {
            id,
            voters: None,
            reach: BTreeSet::new(),
            has_reported: false,
            after_farewell,
            incarnation,
        };
        self.servers.insert(peer, server);
        self.reach.linked(self.me.peer, peer);
        self.name_voters(node, connection);
        node.links.send(connection, &Frame::Reach { servers: self.reach.told.clone() });
        self.update_trusted(node);
    }

    /// Two servers may link before they have logs, and then join different ones. A new handshake makes one of them
    /// yield. For a server that the leader reaches, the leader's link is enough.
    ///
    /// A retired server gets no more entries, so only a new handshake tells it of a retirement that it has missed.
    fn stale_links(&self, node: &Node<W, C>) -> Vec<ConnectionId> {
        let Some(own) = self.log() else { return Vec::new() };
        let members = self.raft.state().members;
        let is_stale = |Linked { entry, hello, .. }: &Linked<'_, _>| {
            let Some(LinkedServer { id, reach, after_farewell, .. }) = self.servers.get(&entry.peer) else {
                return false;
            };
            if *after_farewell && self.is_retired(&entry.peer) {
                return true;
            }
            let reaches_leader =
                self.leader.is_some_and(|leader| leader != self.me.peer && reach.contains(&leader));
            let is_member = members.voters.contains(id) || members.learners.contains(id);
            hello.log.map_or(entry.said != Some(own) && !is_member && !reaches_leader, |log| log != own)
        };
        node.links.linked_entries().filter(is_stale).map(|link| link.id).collect()
    }

    fn waits_to_register(&self) -> bool {
        let server = &lock(&self.member).server;
        !server.is_registered() && !server.is_retiring()
    }

    fn served(&self, node: &Node<W, C>, peer: PeerId) {
        if node.links.link(&peer).and_then(Entry::role) == Some(Role::Aggregator) {
            self.shortage.greet(node, &peer);
        }
    }

    fn unlinked(&mut self, node: &Node<W, C>, gone: &Gone) {
        if let Some(LinkedServer { id, incarnation, .. }) = self.servers.remove(&gone.peer) {
            lock(&self.routes.0).remove(&id);
            self.raft.parted(id);
            if self.leader == Some(id.peer) && node.end.is_none() {
                match gone.farewell {
                    Some(Farewell::Departing | Farewell::Yielding) => self.replace_leader(node, id),
                    // Anybody on the path can break a link, so only the leader's next hello tells.
                    Some(Farewell::Spare | Farewell::Replaced) | None => {
                        self.unlinked_leader = Some((id, incarnation))
                    }
                }
            }
            self.reach.invalidate_search();
            self.update_trusted(node);
            // If this waited for a timer that is late, the others would take a dead voter for a cut link.
            if self.told_voters.keys().any(|voter| voter.peer == id.peer) {
                self.tell_reach(node);
            }
        }
    }

    fn explain_refusal(&self, reason: Refusal) -> Option<String> {
        let member = lock(&self.member);
        let announced =
            member.server.committee().farewells().iter().any(|notice| notice.server == self.me.peer);
        let advice = "this server announced its retirement and has been removed. Make sure that nothing restarts it; \
            to run a server here again, give it a fresh ZIPNET_SECRET and add it as a new server";
        (announced && reason == Refusal::Retired).then(|| advice.to_owned())
    }
}

impl<W: Observer, C: Checks> Peers<NodeHost<W, C>> for ServerDriver<W, C> {
    fn offer_peers(&self, node: &Node<W, C>) -> BTreeMap<PeerId, Role> {
        let servers = self.part.allowed.iter().flatten().map(|server| (*server, Role::Server));
        let aggregators = self.part.aggregators().map(|aggregator| (aggregator, Role::Aggregator));
        servers.chain(aggregators).filter(|(peer, _)| *peer != node.own.peer).collect()
    }

    fn dial_targets(&self, _: &Node<W, C>) -> DialTargets {
        DialTargets { servers: true, expired: self.leader.is_none(), aggregators: false }
    }

    fn dial_failed(&mut self, peer: PeerId, failures: u32) {
        lock(&self.member).handle(Input::ProbesFailed { peer, failures });
    }

    /// A server trusts every peer that has proven the committee secret, and the aggregator of its log or its settings.
    fn vouches(&self, node: &Node<W, C>, peer: &PeerId, role: Role) -> bool {
        match role {
            Role::Server => true,
            Role::Aggregator => node.is_named(peer) || self.aggregator() == Some(*peer),
            Role::Client => false,
        }
    }

    fn accepts_hearsay(&self) -> bool {
        false
    }

    fn members(&self) -> BTreeSet<PeerId> {
        self.known_servers().into_iter().chain(self.aggregator()).collect()
    }

    fn listed_nodes(&self, _: &Node<W, C>) -> BTreeSet<PeerId> {
        let mut nodes = self.members();
        nodes.extend(self.part.allowed.iter().flatten());
        nodes.extend(self.part.aggregator.iter().chain(&self.part.standbys));
        nodes
    }

    fn servers_of_log(&self) -> BTreeSet<PeerId> {
        // A server that its own log has retired needs no confirmation from servers that may have moved since.
        let is_retired = lock(&self.member).server.committee().retired().contains(&self.me.peer);
        if is_retired { BTreeSet::new() } else { self.known_servers() }
    }

    fn is_registered(&self, peer: &PeerId) -> bool {
        lock(&self.member).server.committee().clients().get(peer).is_some()
    }

    fn is_retired(&self, peer: &PeerId) -> bool {
        let server = &lock(&self.member).server;
        server.committee().retired().contains(peer) && server.checks().enforce(Check::RetiredBarred)
    }
}

impl<W: Observer, C: Checks> Counterparts<NodeHost<W, C>> for ServerDriver<W, C> {
    fn follow_counterparts(&self, node: &mut Node<W, C>, now: Time) -> Vec<PeerId> {
        if !node.config.attestation.asks().clients {
            return Vec::new();
        }
        let registry = lock(&self.member).server.committee().clients().clone();
        let report_data = |client: &Bundle| {
            Some(process(&node.own.instance, &client.peer, client.boot_key()?, &node.host.checks))
        };
        let ends = registry.iter().map(|(_, client)| (PadParty::from(client), || report_data(client)));
        node.counterparts.follow(now, registry.set().root, ends)
    }

    fn unjudged(&self) -> Vec<PadParty> {
        lock(&self.member).server.unjudged()
    }

    fn quote_sources(&self, node: &Node<W, C>) -> Vec<PeerId> {
        let aggregators =
            node.links.peers(Role::Aggregator).filter(|peer| self.vouches(node, peer, Role::Aggregator));
        // Until the first round, the aggregator may trust no other server than the leader with quotes.
        let mut servers = Vec::from_iter(self.servers.keys().copied());
        servers.sort_by_key(|server| Some(*server) != self.leader);
        aggregators.chain(servers).collect()
    }

    fn judged(&mut self, _: &mut Node<W, C>, client: PadParty, admitted: bool) {
        lock(&self.member).handle(Input::ClientJudged { client, admitted });
    }
}
