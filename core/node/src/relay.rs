//! The driver of a relay, which serves clients on behalf of an aggregator.
//!
//! On the wire a relay has the role of an aggregator, but it is in no address book: only clients that list it dial it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_channel::oneshot;
use zipnet_core::checks::Checks;
use zipnet_core::machine::{Effect, Input};
use zipnet_core::relay::{self, Relay};
use zipnet_core::step::Step;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::relay::RelayMessage;
use zipnet_link::config::{AggregatorPart, Config};
use zipnet_link::connection::admit::ConnectionId;
use zipnet_link::connection::admit::evidence::Question;
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::frame::{Frame, Refusal};
use zipnet_link::connection::transport::Channel;
use zipnet_link::control::{Control, Controls, Exit};
use zipnet_link::drivers::runner::Runner;
use zipnet_link::endpoint::driver::{Counterparts, DialTargets, Driver, Handshake, Peers, Status};
use zipnet_link::endpoint::{Entry, Mailbox, RESEND, Startup};
use zipnet_link::host::{Conn, Host};
use zipnet_link::status::{RecordView, RelayView, View};

use crate::event::Observer;
use crate::host::{Node, NodeHost};
use crate::services::downloads::{self, Downloads, Request};
use crate::services::quotes::{self, Forwarding};
use crate::services::shortage::Announced;
use crate::services::survey;

pub(crate) async fn run<W: Observer, C: Checks>(
    host: &NodeHost<W, C>,
    config: &Config,
    part: &AggregatorPart,
    controls: &mut Controls,
) -> Result<Exit, Exit> {
    let startup = Startup::new(host, config, Vec::new()).await;
    let aggregators: BTreeSet<_> = part.relay_of.iter().map(|aggregator| aggregator.peer).collect();
    let settings = relay::Config {
        me: startup.own.peer,
        instance: startup.own.instance,
        params: startup.own.params,
        aggregators: aggregators.clone(),
        gates_clients: config.attestation.asks().clients,
        resend: RESEND,
    };
    host.follow(Step::Relay(&settings));
    let mut driver = RelayDriver {
        runner: Runner::new(Relay::new(settings, host.checks.clone()), startup.own.params),
        aggregators,
        serves: true,
        quotes: Forwarding::default(),
        downloads: Downloads::default(),
        served: startup.mailbox(),
        shortage: Announced::default(),
    };
    if let Some(list) = config.client_list() {
        driver.runner.machine.allow_clients(Arc::new(list.admitted()));
    }
    let mut node = startup.unannounced().finish(Vec::new()).await?;
    node.uplinks.clone_from(&part.relay_of);
    // The time without an aggregator counts from here.
    driver.step(host, Input::Tick);
    Ok(node.run(&mut driver, controls).await)
}

struct RelayDriver<W: Observer, C: Checks> {
    runner: Runner<Relay<C>>,
    /// `ZIPNET_RELAY_OF`.
    aggregators: BTreeSet<PeerId>,
    /// [`Relay::serves`], as of the last input or housekeeping.
    serves: bool,
    /// Clients' requests for the quotes of servers.
    quotes: Forwarding,
    /// Clients' requests for the files of the aggregator's archive.
    downloads: Downloads,
    served: Mailbox<NodeHost<W, C>, downloads::Progress>,
    shortage: Announced,
}

impl<W: Observer, C: Checks> RelayDriver<W, C> {
    /// Passes the next request for a chunk on to the aggregator, if its turn has come.
    fn serve(&mut self, node: &mut Node<W, C>) {
        let Some(request) = self.downloads.next() else { return };
        let (reply, answer) = oneshot::channel();
        node.download(self, request.range.clone(), reply);
        let chunk = async { answer.await.map_or(Chunk::Unavailable, |downloaded| downloaded.chunk) };
        downloads::answer(&request, chunk, &self.served, |progress| progress);
    }

    /// An aggregator gets the quotes of clients. A client gets those of the roster, through the aggregator.
    fn quotes_wanted(
        &mut self,
        node: &mut Node<W, C>,
        id: ConnectionId,
        asker: PeerId,
        owners: BTreeSet<PeerId>,
    ) {
        let is_aggregator = self.aggregators.contains(&asker);
        if !quotes::may_ask(node, id, is_aggregator) {
            return;
        }
        let relay = &self.runner.machine;
        let is_rostered =
            |owner: &PeerId| relay.header().is_some_and(|it| it.servers.iter().any(|it| it.peer == *owner));
        let source = |owner: &PeerId| relay.aggregator().filter(|_| !is_aggregator && is_rostered(owner));
        let owners = self.quotes.request(node, asker, owners, source);
        quotes::send(node, id, &owners, |owner| {
            node.links.link(owner).filter(|_| is_aggregator)?.quote.clone()
        });
    }
}

impl<W: Observer, C: Checks> Driver<NodeHost<W, C>> for RelayDriver<W, C> {
    fn deadline(&self) -> Time {
        self.runner.deadline()
    }

    fn step(&mut self, host: &NodeHost<W, C>, input: Input) {
        self.runner.news.take_input(host.now(), &input);
        self.runner.step(host, input);
        self.serves = self.runner.machine.serves(host.now());

        if let Some(header) = self.runner.machine.header() {
            self.runner.rounds.saw_open(host.now(), header.round);
            if header.repeat.is_none() {
                self.runner.rounds.saw_period(header.ticks().period());
            }
        }
        self.runner.note_newest_record(host.now(), |relay| Some(relay.records().next_back()?.0));
    }

    fn next_effect(&mut self, node: &Node<W, C>) -> Option<Effect> {
        self.runner.next_effect(&node.host)
    }

    fn control(&mut self, node: &mut Node<W, C>, control: Control) -> Option<Control> {
        let Control::ListClients(list) = control else { return Some(control) };
        self.runner.machine.allow_clients(Arc::new(list.admitted()));
        self.step(&node.host, Input::Tick);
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
            node.links.send(id, &Frame::Vitals(survey::vitals(node, None)));
        }
        match frame {
            Frame::QuotesWanted { peers } => self.quotes_wanted(node, id, peer, peers),
            Frame::Quote { peer: owner, quote } if owner == peer && !quote.is_empty() => {
                node.links.get_mut(id)?.quote = Some(quote.into());
            }
            Frame::Quote { peer: owner, quote } => _ = self.quotes.answer(node, peer, owner, &quote),
            Frame::ChunkWanted { request, range } => {
                self.downloads.push(Request { id, number: request, range }, self.is_registered(&peer));
                self.serve(node);
            }
            other => return Some(other),
        }
        None
    }

    fn mail(&mut self, node: &mut Node<W, C>) {
        if let Some(progress) = self.served.take() {
            self.downloads.advance(node, progress);
            self.serve(node);
        }
    }

    fn housekeep(&mut self, node: &mut Node<W, C>, now: Time) {
        let shortage = self.upstream(node).and_then(|aggregator| node.links.link(&aggregator)?.shortage);
        self.shortage.update(node, &[Role::Client], shortage);
        self.downloads.retain(|id| node.links.get(id).is_some());
        self.serves = self.runner.machine.serves(now);
        self.quotes.expire(now);
    }

    fn check(&self, node: &Node<W, C>, ticked: Time) {
        self.runner.check(node.host.now(), ticked);
    }

    fn check_state(&self, node: &Node<W, C>, now: Time) {
        let relay = &self.runner.machine;
        relay.check_state(&node.links.linked().map(|(peer, hello)| (*peer, hello.role)).collect());
        self.quotes.check_state(now);
        for (peer, hello) in node.links.linked() {
            let is_client = hello.role == Role::Client;
            assert!(
                hello.role != Role::Server && is_client != self.aggregators.contains(peer),
                "{peer} is linked with the relay in the wrong role, {}",
                hello.role
            );
        }
        assert_eq!(
            self.serves,
            relay.serves(now),
            "the driver and the relay disagree on whether it can serve clients"
        );
        if let Some((record, ..)) = relay.records().next_back()
            && relay.header().is_some_and(|header| header.round == record.round)
        {
            assert_eq!(
                self.runner.rounds.last_round(),
                Some(record.round),
                "the relay has not counted the newest record"
            );
        }
    }
}

impl<W: Observer, C: Checks> Handshake<NodeHost<W, C>> for RelayDriver<W, C> {
    fn bars(&self, peer: &PeerId, role: Role) -> Option<Refusal> {
        let expected = if self.aggregators.contains(peer) { Role::Aggregator } else { Role::Client };
        if role != expected {
            return Some(Refusal::Role);
        }
        // Clients of every release retry after this refusal, with a pause.
        (role == Role::Client && !self.serves).then_some(Refusal::Full)
    }

    fn examined(
        &self,
        entry: &mut Entry<Conn<NodeHost<W, C>>>,
        evidence: Option<&[u8]>,
        question: Option<&Question>,
    ) {
        entry.quote = quotes::of_hello(evidence, question);
    }

    /// Whether the aggregator has an archive shows in the answers.
    fn linked(&mut self, node: &Node<W, C>, _: ConnectionId, peer: PeerId, role: Role) {
        if role == Role::Client {
            self.shortage.greet(node, &peer);
            node.links.send_frame(&peer, &Frame::ArchiveOffered);
        }
    }

    /// The machine sends a delegation only once, and this one was withheld.
    fn served(&self, node: &Node<W, C>, peer: PeerId) {
        self.shortage.greet(node, &peer);
        if let Some(delegation) = self.runner.machine.delegation_for(&peer) {
            let message = RelayMessage::Delegation(delegation).encode();
            node.links.send_to(&peer, Channel::Protocol, message.to_vec().into());
        }
    }

    fn stale_links(&self, node: &Node<W, C>) -> Vec<ConnectionId> {
        if self.serves { Vec::new() } else { node.links.of_role(Role::Client) }
    }
}

impl<W: Observer, C: Checks> Peers<NodeHost<W, C>> for RelayDriver<W, C> {
    fn dial_targets(&self, _: &Node<W, C>) -> DialTargets {
        DialTargets { servers: false, expired: false, aggregators: false }
    }

    fn upstream(&self, _: &Node<W, C>) -> Option<PeerId> {
        self.runner.machine.aggregator()
    }

    fn listed_nodes(&self, _: &Node<W, C>) -> BTreeSet<PeerId> {
        self.aggregators.clone()
    }

    fn is_registered(&self, peer: &PeerId) -> bool {
        self.runner.machine.registry().is_some_and(|registry| registry.get(peer).is_some())
    }
}

impl<W: Observer, C: Checks> Counterparts<NodeHost<W, C>> for RelayDriver<W, C> {}

impl<W: Observer, C: Checks> Status<NodeHost<W, C>> for RelayDriver<W, C> {
    fn is_stalled(&self, node: &Node<W, C>, now: Time) -> bool {
        self.runner.progress_since(node.started, now).is_stalled()
    }

    fn view(&self, node: &Node<W, C>, now: Time) -> View {
        let relay = &self.runner.machine;
        let records = relay.records().map(|(record, digest, confirmed)| {
            RecordView::with_params(&node.own.params, record, digest, confirmed)
        });
        View::Relay(RelayView {
            common: self.runner.common_view(node, relay.aggregator(), now),
            aggregators: node.uplinks.iter().map(|aggregator| aggregator.peer).collect(),
            unaccepted_by: relay.unaccepted_by().collect(),
            served_clients: relay.clients(),
            registered_clients: relay.registry().map_or(0, |registry| registry.len()),
            log: relay.log(),
            records: records.collect(),
            with_client_list: node.peers_with_list(|lists| lists.clients, |_| false),
        })
    }
}
