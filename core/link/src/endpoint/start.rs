//! Builds an endpoint in two steps. The driver is constructed in between, because it needs the node's identity and
//! queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_channel::mpsc;
use futures_util::SinkExt;
use futures_util::future::abortable;
use openraft_rt::AsyncRuntime;
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::crypto::random::Random;
use zipnet_core::keyring::Keyring;
use zipnet_core::types::id::{Digest, PeerId};

use super::downloads::Downloads;
use super::evidence::Attesting;
use super::inbox::{Inbox, LoopEvent, Mailbox};
use super::last_seen::Remembered;
use super::links::Links;
use super::offers::Offers;
use super::overload::Overload;
use super::peers::RENEWAL_MIN;
use super::routes::RouteChoice;
use super::{ClockLag, Endpoint, Freezes, Listener, Stalls};
use crate::config::descriptor::address_hints;
use crate::config::tuning::count;
use crate::config::{Config, Part, PeerAddress};
use crate::connection::admit::counterparts::Counterparts;
use crate::connection::admit::{Admission, Duplicates, Own};
use crate::connection::gossip::FailureDetector;
use crate::connection::gossip::book::PeerBook;
use crate::connection::limits::ConnectionLimits;
use crate::connection::rate_limit::RateLimiter;
use crate::connection::transport::{Address, Link};
use crate::control::Exit;
use crate::event::Event;
use crate::host::{Conn, Host};
use crate::state_files::statement_store::Statements;
use crate::{state_files::remembered, state_files::succession};

/// How long a state machine waits before it resends a message that had no effect.
pub const RESEND: Duration = Duration::from_secs(1);

/// A node that has its identity and does not accept connections yet.
#[expect(missing_debug_implementations, reason = "it holds keys and trait objects")]
pub struct Startup<H: Host> {
    /// The fixed part of the node's hello.
    pub own: Own,
    host: H,
    config: Config,
    bootstrap: Vec<PeerAddress>,
    identity: Identity,
    keyring: Keyring<H::Checks>,
    random: Random,
    /// The addresses that the last process saved.
    known: BTreeMap<PeerId, Address>,
    listener: Option<Listener>,
    /// Where others dial this node.
    address: Option<Address>,
    inbox: Inbox<Conn<H>>,
}

impl<H: Host> Startup<H> {
    /// Derives the node's keys and reads the files of the last process.
    pub async fn new(host: &H, config: &Config, bootstrap: Vec<PeerAddress>) -> Self {
        let mut random = Random::new(host.entropy());
        let secret =
            config.secret.clone().unwrap_or_else(|| Arc::new(NodeSecret::from_bytes(host.entropy())));
        let identity = Identity::from_secret(&secret);
        let (me, role, build) = (identity.peer(), config.role(), config.build);
        host.observe(Event::Spawning { role, peer: me });

        let (committee_secret, floors) = match &config.part {
            Part::Server(part) => (Some(Arc::clone(&part.committee_secret)), Some(part.floors)),
            Part::Aggregator(_) | Part::Client(_) | Part::Reader(_) => (None, None),
        };
        let mut incarnation = [0; 16];
        random.fill(&mut incarnation);
        let fresh = Digest(host.entropy());
        // An ephemeral identity has no previous process.
        let succession = if config.secret.is_some() { succession::next(host, fresh).await } else { fresh };
        let own = Own {
            peer: me,
            role,
            instance: config.instance.id(),
            universe: config.universe,
            wire_version: build.wire_version,
            params: build.params,
            machine_signature: build.signature(),
            committee_secret,
            incarnation,
            succession,
        };
        let (checks, group) = (host.checks().clone(), config.group());
        let keyring =
            Keyring::with_checks(checks, &secret, role, own.instance, group, floors, host.entropy());
        let mut known = remembered::load(host).await;
        // A saved address may be newer than the operator's, so both are dialed if they differ.
        known.retain(|peer, address| {
            let is_same =
                |named: &PeerAddress| named.peer == *peer && named.address.as_ref() == Some(address);
            *peer != me && !bootstrap.iter().any(is_same)
        });
        let (host, inbox) = (host.clone(), Inbox::new(count(config.tuning.arrivals_max)));
        Self {
            own,
            host,
            config: config.clone(),
            bootstrap,
            identity,
            keyring,
            random,
            known,
            listener: None,
            address: None,
            inbox,
        }
    }

    /// A queue for the driver's own events.
    #[must_use]
    pub fn mailbox<E: Send + 'static>(&self) -> Mailbox<H, E> {
        Mailbox::new(&self.inbox)
    }

    /// Makes this a node that others dial: it announces its address and takes part in gossip. `gossip` is called with
    /// the node's id, an incarnation number and a source of randomness.
    #[must_use]
    pub fn listening<G: FailureDetector + 'static>(self, gossip: fn(PeerId, u64, Random) -> G) -> Self {
        let gossip = Box::new(gossip(self.own.peer, self.host.wall_clock(), self.random.fork("gossip")));
        let listener = Listener { address: self.advertised(), gossip, contacts: BTreeSet::new() };
        Self { listener: Some(listener), ..self.unannounced() }
    }

    /// Makes this a node that others dial only if their settings have its address: it logs the address, and tells no
    /// peer.
    #[must_use]
    pub fn unannounced(self) -> Self {
        Self { address: Some(self.advertised()), ..self }
    }

    fn advertised(&self) -> Address {
        self.config.advertise.clone().unwrap_or_else(|| self.host.link().address())
    }

    /// Requests the first attestation quote and starts to accept connections. `pins` are the peers that the operator
    /// named besides the bootstrap peers.
    ///
    /// # Errors
    /// If attestation is misconfigured, or its manifest or collateral is older than the last process's, or the stored
    /// operator statements are unreadable.
    pub async fn finish(self, pins: Vec<PeerId>) -> Result<Endpoint<H>, Exit> {
        let Self {
            own,
            host,
            config,
            bootstrap,
            identity,
            mut keyring,
            mut random,
            known,
            listener,
            address,
            inbox,
        } = self;
        let (me, role) = (own.peer, own.role);
        let (network, instance) = (config.universe_name.clone(), config.instance.name().to_owned());
        host.observe(Event::Up { network, instance, peer: me, address, role });
        host.observe(Event::Booting { role });

        let statements = Statements::load(&host, &config).await?;
        let attesting = Attesting::start(&host, &config, &own).await?;
        if let Some(boot) = attesting.boot() {
            keyring.attest_by(boot.clone());
        }
        let now = host.now();
        let (accepting, acceptor) = abortable(accept(host.link().clone(), inbox.arrivals.clone()));
        drop(H::Runtime::spawn(async move { accepting.await.unwrap_or_default() }));
        let hints = config.descriptor.as_ref().map(|it| address_hints(&it.operators)).unwrap_or_default();
        let mut endpoint = Endpoint {
            own_bootstrap: bootstrap.iter().filter(|first| !hints.contains(first)).cloned().collect(),
            links: Links::new(ConnectionLimits::new(config.strangers_max)),
            overload: Overload::default(),
            duplicates: Duplicates::new(me, random.next_u64()),
            book: PeerBook::new(me, own.instance, config.announce_interval.max(RENEWAL_MIN)),
            host,
            config,
            own,
            identity,
            keyring,
            backlog: BTreeMap::new(),
            random,
            bootstrap,
            uplinks: Vec::new(),
            pins,
            admission: Admission::new(),
            pending_exit: None,
            attesting,
            counterparts: Counterparts::default(),
            rate_limiter: RateLimiter::new(),
            refusals: BTreeMap::new(),
            other_params: BTreeMap::new(),
            dials: BTreeMap::new(),
            routes: RouteChoice::default(),
            listener,
            members: BTreeSet::new(),
            remembered: Remembered::new(known),
            statements,
            downloads: Downloads::default(),
            offers: Offers::default(),
            record_copies: None,
            stalls: Stalls { logged: Vec::new(), explained_at: now, unagreed_at: now },
            started: now,
            housekeeping_at: now,
            freezes: Freezes::default(),
            clock_lag: ClockLag::default(),
            active_until: now,
            announce_at: now,
            has_outbid: false,
            pull_from: now,
            stopping: false,
            end: None,
            inbox,
            acceptor,
        };
        endpoint.announce();
        Ok(endpoint)
    }
}

async fn accept<L: Link>(link: L, mut arrivals: mpsc::Sender<LoopEvent<L::Connection>>) {
    while let Ok(connection) = link.accept().await {
        if arrivals.send(LoopEvent::Accepted(connection)).await.is_err() {
            return;
        }
    }
}
