//! The driver of an aggregator. Besides running its machine, it saves which servers it trusts, relays quotes, and
//! keeps the history.

mod archiving;
mod filling;
mod history;
mod listing;
pub(crate) mod trusted;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zipnet_core::aggregator::{self, Aggregator, TrustedServers};
use zipnet_core::checks::Checks;
use zipnet_core::committee::Transition;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Effect, Input, Report};
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::step::Step;
use zipnet_core::types::id::{Epoch, PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_link::config::{AggregatorPart, Config};
use zipnet_link::connection::admit::ConnectionId;
use zipnet_link::connection::admit::evidence::Question;
use zipnet_link::connection::frame::{ABSENT_MAX, Frame, Refusal, Shortage, Vitals};
use zipnet_link::control::{Control, Controls, Exit};
use zipnet_link::drivers::runner::Runner;
use zipnet_link::endpoint::driver::{Counterparts, DialTargets, Driver, Handshake, Peers, Status};
use zipnet_link::endpoint::{Entry, Gone, Mailbox, RESEND, Startup, Written};
use zipnet_link::event::Event;
use zipnet_link::host::{Conn, Host};
use zipnet_link::status::{AggregatorView, Awaits, OpenRound, RecordView, RoundView, View, announced_repeat};

use self::history::{History, TaskResult};
use crate::event::Observer;
use crate::gossip::Gossip;
use crate::host::{Node, NodeHost};
use crate::services::downloads::Request;
use crate::services::quotes::{self, Forwarding};
use crate::services::shortage::Announced;
use crate::services::survey::{self, Survey};
use crate::services::witness;

pub(crate) async fn run<W: Observer, C: Checks>(
    host: &NodeHost<W, C>,
    config: &Config,
    part: &AggregatorPart,
    controls: &mut Controls,
) -> Result<Exit, Exit> {
    let startup = Startup::new(host, config, config.bootstrap.clone()).await;
    let believed = trusted::load(&host.world, startup.own.instance).await;
    let saved = Written::new(believed.clone());
    let settings = aggregator::Config {
        instance: startup.own.instance,
        me: startup.own.peer,
        epoch: Epoch(1),
        params: startup.own.params,
        pins: part.pins.iter().copied().collect(),
        bootstrap: config.bootstrap.iter().map(|peer| peer.peer).collect(),
        believed,
        fold_deadline: part.fold_deadline,
        resend: RESEND,
        expire_after: config.announce_interval.saturating_mul(2),
    };
    host.follow(Step::Aggregator(&settings));
    let mailbox = startup.mailbox();
    let history = match controls.archive() {
        Some(archive) => Some(History::open(host, archive, mailbox.clone()).await),
        None => None,
    };
    let mut driver = AggregatorDriver {
        runner: Runner::new(Aggregator::new(settings, host.checks.clone()), startup.own.params),
        pins: part.pins.clone(),
        saved,
        mailbox,
        history,
        shortage: Announced::default(),
        unlinked_quotes: BTreeMap::new(),
        survey: Survey::default(),
        relays: part.relays.clone(),
        relayed_quotes: Forwarding::default(),
    };
    if !part.relays.is_empty() {
        driver.runner.machine.use_relays(part.relays.clone(), config.attestation.asks().clients);
    }
    if let Some(list) = config.client_list() {
        driver.allow_clients(host, Arc::new(list.admitted()));
    }
    let mut node = startup.listening(Gossip::new).finish(part.pins.iter().copied().collect()).await?;
    let exit = node.run(&mut driver, controls).await;
    if let Some(history) = driver.history {
        history.close(host, &driver.runner.machine).await;
    }
    Ok(exit)
}

/// The end of a background task.
enum Mail {
    /// The trusted servers were saved.
    Saved(Result<(), trusted::StoreError>),
    History(TaskResult),
}

struct AggregatorDriver<W: Observer, C: Checks> {
    runner: Runner<Aggregator<C>>,
    pins: BTreeSet<PeerId>,
    /// The trusted servers, as the state folder has them.
    saved: Written<TrustedServers>,
    mailbox: Mailbox<NodeHost<W, C>, Mail>,
    /// `None` without `ZIPNET_HISTORY_DAYS`.
    history: Option<History<W, C>>,
    shortage: Announced,
    /// The roles and quotes of registered clients and trusted servers that are offline. A node that restarts asks for
    /// them.
    unlinked_quotes: BTreeMap<PeerId, (Role, Arc<[u8]>)>,
    survey: Survey,
    /// `ZIPNET_RELAYS`.
    relays: BTreeSet<PeerId>,
    /// The requests for the quotes of clients behind relays, and of unlinked servers.
    relayed_quotes: Forwarding,
}

impl<W: Observer, C: Checks> AggregatorDriver<W, C> {
    fn allow_clients(&mut self, host: &NodeHost<W, C>, clients: Arc<BTreeSet<PeerId>>) {
        host.follow(Step::Allows(&clients));
        self.runner.machine.allow_clients(clients);
    }

    /// The servers of the newest accepted headers.
    fn servers(&self) -> BTreeSet<PeerId> {
        self.runner.machine.believed().servers.into_iter().collect()
    }

    /// Whether this aggregator fills its history from that peer: another one that a trusted node has introduced.
    fn shares_history_with(&self, node: &Node<W, C>, peer: &PeerId) -> bool {
        let is_aggregator = node.book.get(peer).is_some_and(|entry| entry.role == Role::Aggregator);
        let is_other = *peer != node.own.peer && !self.relays.contains(peer);
        self.history.is_some() && is_aggregator && is_other && node.book.hands_on(peer)
    }

    /// Sends the history's request to another aggregator, if it has one.
    fn request_chunk(&mut self, node: &mut Node<W, C>) {
        let Some((peer, range)) = self.history.as_mut().and_then(|history| history.wanted_chunk.take())
        else {
            return;
        };
        let answer = node.download_from(self, peer, range);
        self.mailbox.spawn(async { Some(Mail::History(TaskResult::Downloaded(answer.await.ok()?.chunk))) });
    }

    /// Whether too few clients are linked for the open round, or a server says that too few are registered or count.
    fn shortage(&self, node: &Node<W, C>) -> Option<Shortage> {
        let aggregator = &self.runner.machine;
        // A standby does not know who is online.
        let registered = aggregator.registry()?.len();
        let servers = node.links.peers(Role::Server).filter(|server| aggregator.believes(server));
        let claim =
            servers.filter_map(|server| node.links.link(&server)?.shortage).max_by_key(|claim| claim.needed);
        let in_round = || {
            let (header, turnout) = aggregator.header().zip(aggregator.turnout())?;
            Shortage::of(header.clients.count.saturating_sub(turnout.absent), header.min_participants)
        };
        claim.map_or_else(in_round, |claim| Shortage::of(registered.min(claim.online), claim.needed))
    }

    /// Answers with the quotes that this node holds, and requests those of relayed clients from their relays.
    fn quotes_wanted(
        &mut self,
        node: &mut Node<W, C>,
        id: ConnectionId,
        asker: PeerId,
        owners: BTreeSet<PeerId>,
    ) {
        let aggregator = &self.runner.machine;
        if quotes::may_ask(node, id, aggregator.is_relay(&asker)) {
            let is_server =
                node.links.get(id).and_then(Entry::role) == Some(Role::Server) && aggregator.believes(&asker);
            let relay = |owner: &PeerId| aggregator.relay_of(owner).filter(|_| is_server);
            let owners = self.relayed_quotes.request(node, asker, owners, relay);
            quotes::send(node, id, &owners, |owner| self.quote(node, owner, is_server));
            self.fetch_server_quotes(node, owners);
        }
    }

    /// Asks another server of the roster for the quotes of those without a link to this node. Rounds do not need that
    /// link, but clients need the quotes, and get them with their next request.
    fn fetch_server_quotes(&mut self, node: &mut Node<W, C>, mut owners: BTreeSet<PeerId>) {
        let Some(header) = self.runner.machine.header() else { return };
        let (linked, unlinked): (Vec<_>, Vec<_>) =
            header.servers.iter().map(|server| server.peer).partition(|peer| node.links.is_linked(peer));
        owners.retain(|owner| unlinked.contains(owner));
        if !owners.is_empty() {
            let source = linked.into_iter().min_by_key(|_| node.random.below(u64::MAX));
            self.relayed_quotes.request(node, node.own.peer, owners, |_| source);
        }
    }

    /// A quote identifies a machine. So only trusted servers get the quotes of clients, and the quotes of untrusted
    /// servers are not passed on.
    fn quote(&self, node: &Node<W, C>, peer: &PeerId, is_for_server: bool) -> Option<Arc<[u8]>> {
        let linked = node.links.link(peer).and_then(|entry| Some((entry.role()?, entry.quote.clone()?)));
        let (role, quote) = linked.or_else(|| self.unlinked_quotes.get(peer).cloned())?;
        if role == Role::Server { self.runner.machine.believes(peer) } else { is_for_server }.then_some(quote)
    }
}

impl<W: Observer, C: Checks> Driver<NodeHost<W, C>> for AggregatorDriver<W, C> {
    fn deadline(&self) -> Time {
        self.runner.deadline()
    }

    fn step(&mut self, host: &NodeHost<W, C>, input: Input) {
        let now = host.now();
        let before = self.runner.machine.registry().map(|registry| registry.version());
        self.runner.news.take_input(now, &input);
        self.runner.step(host, input);
        // The registry's size is a metric of the aggregator as well.
        if let Some(registry) = self.runner.machine.registry()
            && before != Some(registry.version())
        {
            let (version, count) = (registry.version(), registry.len());
            self.runner.outbox.report(Report::Applied(Transition::ClientsChanged { version, count }));
        }
        // A standby has no registry.
        if let (Some(version), Some(_)) = (before, self.runner.machine.stands_by_for()) {
            self.runner.outbox.report(Report::Applied(Transition::ClientsChanged { version, count: 0 }));
        }

        self.runner.rounds.saw_period(self.runner.machine.period());
        if let Some(round) = self.runner.machine.standby_round() {
            self.runner.rounds.saw_open(now, round);
        }
        self.runner.note_newest_record(now, Aggregator::newest);
    }

    fn next_effect(&mut self, node: &Node<W, C>) -> Option<Effect> {
        self.runner.next_effect(&node.host)
    }

    fn control(&mut self, node: &mut Node<W, C>, control: Control) -> Option<Control> {
        match control {
            Control::ShowCheckpoint(checkpoint, signature) => {
                witness::send(node, &self.servers(), &checkpoint, signature)
            }
            Control::Nodes(reply) => {
                drop(reply.send(self.survey.nodes(node, &self.view(node, node.host.now()), None)))
            }
            Control::ListClients(list) => {
                self.allow_clients(&node.host, Arc::new(list.admitted()));
                self.step(&node.host, Input::Tick);
            }
            Control::History(text) => _ = self.history.as_mut()?.offer(node, &text),
            other => return Some(other),
        }
        None
    }

    fn frame(
        &mut self,
        node: &mut Node<W, C>,
        id: ConnectionId,
        peer: PeerId,
        frame: Frame,
    ) -> Option<Frame> {
        if survey::is_asked(node, self, id, &frame) {
            let mut absent = self.runner.machine.absent_clients();
            absent.truncate(ABSENT_MAX);
            node.links.send(id, &Frame::Vitals(Vitals { absent, ..survey::vitals(node, None) }));
        }
        self.survey.note(peer, &frame);
        match frame {
            Frame::QuotesWanted { peers } => self.quotes_wanted(node, id, peer, peers),
            Frame::Quote { peer: owner, quote } if owner == peer && !quote.is_empty() => {
                node.links.get_mut(id)?.quote = Some(quote.into());
            }
            Frame::Quote { peer: owner, quote } if self.relayed_quotes.answer(node, peer, owner, &quote) => {
                // A server may ask again after the client has left its relay.
                let role =
                    if node.links.get(id)?.role()? == Role::Server { Role::Server } else { Role::Client };
                self.unlinked_quotes.extend((!quote.is_empty()).then(|| (owner, (role, quote.into()))));
            }
            Frame::ChunkWanted { request, range } if self.history.is_some() => {
                let is_known = self.is_registered(&peer)
                    || self.relays.contains(&peer)
                    || self.shares_history_with(node, &peer);
                let history = self.history.as_mut()?;
                history.downloads.push(Request { id, number: request, range }, is_known);
                history.serve(node);
            }
            Frame::History(text) if let Some(history) = &mut self.history => {
                history.offer(node, &text).unwrap_or_else(|reason| node.rejected("history", reason, peer));
            }
            other => return Some(other),
        }
        None
    }

    fn statements_changed(&mut self, host: &NodeHost<W, C>, operators: &Operators) {
        let stated = operators.pins(&BTreeSet::new());
        host.follow(Step::Stated(&stated));
        self.runner.machine.set_stated_servers(stated);

        if let Some(history) = &mut self.history {
            history.operators = operators.sequences().into_keys().collect();
        }
    }

    fn save(&mut self, node: &Node<W, C>) {
        let trusted = self.runner.machine.believed();
        if self.saved.begin(&trusted) {
            let saving = trusted::save::<W>(node.host.world.disk().clone(), node.own.instance, trusted);
            self.mailbox.spawn(async { Some(Mail::Saved(saving.await)) });
        }

        let known = node.book.iter().map(|entry| entry.peer);
        let aggregators = known.filter(|peer| self.shares_history_with(node, peer)).collect();
        if let Some(history) = &mut self.history {
            history.filling.set_peers(node.host.now(), &aggregators);
            history.advance(node, &self.runner.machine);
        }
    }

    fn mail(&mut self, node: &mut Node<W, C>) {
        match (self.mailbox.take(), &mut self.history) {
            (Some(Mail::Saved(result)), _) => {
                self.saved.end();
                if let Err(reason) = result {
                    node.host.observe(Event::FileFailed(format!(
                        "failed to save this aggregator's trusted servers: {reason}; check the disk of the state folder"
                    )));
                }
            }
            (Some(Mail::History(result)), Some(history)) => {
                history.finished(node, &self.runner.machine, result);
                self.request_chunk(node);
            }
            (None, _) | (_, None) => {}
        }
    }

    fn housekeep(&mut self, node: &mut Node<W, C>, now: Time) {
        self.request_chunk(node);
        self.relayed_quotes.expire(now);
        // Relays have the role of an aggregator.
        self.shortage.update(node, &[Role::Client, Role::Aggregator], self.shortage(node));
        self.history
            .iter_mut()
            .for_each(|history| history.downloads.retain(|id| node.links.get(id).is_some()));
        let (registry, servers) = (self.runner.machine.registry(), self.servers());
        let is_client = |peer: &PeerId| registry.is_some_and(|registry| registry.get(peer).is_some());
        self.unlinked_quotes
            .retain(|peer, _| (is_client(peer) || servers.contains(peer)) && !node.links.is_linked(peer));
    }

    fn check(&self, node: &Node<W, C>, ticked: Time) {
        self.runner.check(node.host.now(), ticked);
    }

    fn check_state(&self, node: &Node<W, C>, now: Time) {
        let (aggregator, servers) = (&self.runner.machine, self.servers());
        let linked: BTreeMap<_, _> = node.links.linked().map(|(peer, hello)| (*peer, hello.role)).collect();
        aggregator.check_state(&linked);
        self.relayed_quotes.check_state(now);
        for pin in &self.pins {
            assert!(
                linked.get(pin).is_none_or(|role| *role == Role::Server),
                "pinned server {pin} is linked with another role"
            );
        }
        for owner in self.unlinked_quotes.keys() {
            assert!(!linked.contains_key(owner), "an old quote of linked peer {owner} is kept");
            let is_registered = aggregator.registry().is_some_and(|registry| registry.get(owner).is_some());
            assert!(
                is_registered || servers.contains(owner),
                "the quote of {owner} is kept although it is neither a registered client nor a server"
            );
        }
        if let Some(record) = aggregator.newest()
            && aggregator.standby_round() == Some(record.round)
        {
            assert_eq!(
                self.runner.rounds.last_round(),
                Some(record.round),
                "the standby has not counted the newest record"
            );
        }
    }
}

impl<W: Observer, C: Checks> Handshake<NodeHost<W, C>> for AggregatorDriver<W, C> {
    /// A known server may connect only as a server. Other roles have to prove less, so an attacker with a stolen server
    /// key could otherwise take over its link.
    fn bars(&self, peer: &PeerId, role: Role) -> Option<Refusal> {
        (role != Role::Server && (self.pins.contains(peer) || self.servers().contains(peer)))
            .then_some(Refusal::Role)
    }

    fn examined(
        &self,
        entry: &mut Entry<Conn<NodeHost<W, C>>>,
        evidence: Option<&[u8]>,
        question: Option<&Question>,
    ) {
        entry.quote = quotes::of_hello(evidence, question);
    }

    /// A relay sends its clients' bundles, a server the whole registry, and another aggregator its history.
    fn sends_batches(&self, node: &Node<W, C>, peer: &PeerId, role: Role) -> bool {
        self.relays.contains(peer)
            || role == Role::Server && self.vouches(node, peer, role)
            || role == Role::Aggregator && self.shares_history_with(node, peer)
    }

    fn linked(&mut self, node: &Node<W, C>, _: ConnectionId, peer: PeerId, role: Role) {
        if role != Role::Server {
            self.shortage.greet(node, &peer);
            if let Some(history) = &mut self.history {
                node.links.send_frame(&peer, &Frame::ArchiveOffered);
                history.filling.linked(peer, node.host.now());
            }
        }
    }

    fn served(&self, node: &Node<W, C>, peer: PeerId) {
        self.shortage.greet(node, &peer);
    }

    fn unlinked(&mut self, _: &Node<W, C>, gone: &Gone) {
        self.unlinked_quotes.extend(gone.quote.clone().map(|quote| (gone.peer, (gone.role, quote))));
    }
}

impl<W: Observer, C: Checks> Peers<NodeHost<W, C>> for AggregatorDriver<W, C> {
    fn offer_peers(&self, node: &Node<W, C>) -> BTreeMap<PeerId, Role> {
        node.stated_servers().map(|server| (server, Role::Server)).collect()
    }

    fn dial_targets(&self, node: &Node<W, C>) -> DialTargets {
        DialTargets { servers: true, expired: !node.has_trusted_server(self), aggregators: false }
    }

    fn dials_aggregator(&self, peer: &PeerId, now: Time) -> bool {
        self.history.as_ref().is_some_and(|history| history.filling.dials(peer, now))
    }

    fn vouches(&self, node: &Node<W, C>, peer: &PeerId, role: Role) -> bool {
        self.runner.machine.believed().servers.contains(peer) || node.is_introduced(peer, role)
    }

    fn members(&self) -> BTreeSet<PeerId> {
        &self.servers() | &self.relays
    }

    fn listed_nodes(&self, node: &Node<W, C>) -> BTreeSet<PeerId> {
        let config = &node.config;
        let believed = self.runner.machine.believed();
        let described = config.descriptor.iter().flat_map(|descriptor| descriptor.operators.held());
        let mut known = BTreeSet::from_iter(described.flat_map(|it| it.declares.servers.iter().copied()));
        known.extend(config.bootstrap.iter().map(|peer| peer.peer));
        let mut nodes = &self.relays | &self.pins;

        // Any peer can show a first header to an aggregator that no bootstrap server has reached yet.
        if !believed.named.is_empty() || config.bootstrap.is_empty() {
            known.extend(&believed.servers);
            nodes.extend(believed.last_roster());
        }
        nodes.extend(node.stated_servers().filter(|server| known.contains(server)));
        nodes
    }

    fn is_registered(&self, peer: &PeerId) -> bool {
        self.runner.machine.registry().is_some_and(|registry| registry.get(peer).is_some())
    }
}

impl<W: Observer, C: Checks> Counterparts<NodeHost<W, C>> for AggregatorDriver<W, C> {}

impl<W: Observer, C: Checks> Status<NodeHost<W, C>> for AggregatorDriver<W, C> {
    fn is_stalled(&self, node: &Node<W, C>, now: Time) -> bool {
        self.runner.progress_since(node.started, now).is_stalled()
    }

    fn view(&self, node: &Node<W, C>, now: Time) -> View {
        let (aggregator, params) = (&self.runner.machine, &node.own.params);
        let in_use = aggregator.registry().map(|_| node.own.peer).or(aggregator.stands_by_for());
        let linked: BTreeSet<_> = node.links.peers(Role::Server).collect();
        let round = round_view(aggregator, params, now);
        let records = aggregator.records();
        let records = records
            .map(|(record, digest, confirmed)| RecordView::with_params(params, record, digest, confirmed));
        let mut common = self.runner.common_view(node, in_use, now);
        common.warnings.extend(self.history.iter().flat_map(History::warnings));
        View::Aggregator(AggregatorView {
            common,
            only_untrusted_servers: !linked.is_empty() && !aggregator.knows_server(),
            linked,
            disapproved: aggregator.disapproved().collect(),
            log: aggregator.log(),
            untrusted_round: aggregator.untrusted_round(),
            declines: aggregator.declines(),
            absent: aggregator.absent_clients(),
            unlisted_applicants: aggregator.unlisted_applicants(),
            history: self.history.as_ref().and_then(|history| history.status.clone()),
            relays: aggregator.relays(),
            records: records.collect(),
            with_client_list: node.peers_with_list(|lists| lists.clients, |peer| round.roster.contains(peer)),
            round,
        })
    }
}

fn round_view<C: Checks>(aggregator: &Aggregator<C>, params: &RoundParams, now: Time) -> RoundView {
    let (header, turnout) = (aggregator.header(), aggregator.turnout());
    let open = aggregator.waiting().and_then(|waiting| {
        let round = waiting.header.round;
        let lacks_envelopes = turnout.as_ref().is_some_and(|turnout| turnout.round == round);
        let awaits = waiting.missing.map(Awaits::Servers).or(lacks_envelopes.then_some(Awaits::Aggregate))?;
        Some(OpenRound { round, age: now.since(waiting.since), awaits })
    });
    RoundView {
        open,
        roster: header.iter().flat_map(|header| &header.servers).map(|server| server.peer).collect(),
        clients: aggregator.registry().map_or(0, |registry| registry.len()),
        min_participants: header.map_or(1, |header| header.min_participants),
        turnout,
        repeat: aggregator.newest().and_then(|record| announced_repeat(params, record)),
    }
}
