//! How a node of each role begins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::abortable;
use openraft_rt::AsyncRuntime;
use zipnet_core::aggregator::{self, Aggregator, Believed};
use zipnet_core::checks::{Check, Checks};
use zipnet_core::client::{self, Client};
use zipnet_core::committee;
use zipnet_core::id::{Digest, Epoch, GroupId, RaftId, Role};
use zipnet_core::key::{Identity, NodeSecret};
use zipnet_core::keyring::Keyring;
use zipnet_core::machine::Outbox;
use zipnet_core::random::Random;
use zipnet_core::reader::{self, Reader};
use zipnet_core::server::{self, Server};
use zipnet_core::step::Step;

use super::astray::Founding;
use super::control::Exit;
use super::evidence::Attesting;
use super::identity::Settled;
use super::inbox::Inbox;
use super::links::Links;
use super::member::Member;
use super::own_rounds::OwnRounds;
use super::peers::{Bond, Remembered};
use super::seat::Seat;
use super::survey::Survey;
use super::view::Stalls;
use super::written::Written;
use super::{Conn, Group, Machine, Node, accept, believed, identity, on_event};
use crate::admit::{Admission, Duplicates, Own};
use crate::allowance::Allowances;
use crate::config::{AggregatorPart, ClientPart, Config, Part, PeerAddress, ReaderPart, ServerPart};
use crate::consensus::{Consensus, Fault, lock};
use crate::event::{Event, Observer};
use crate::gossip::Gossip;
use crate::gossip::book::PeerBook;
use crate::members::majority;
use crate::slots::Slots;
use crate::tuning::{ROUND_DEADLINE, count};
use crate::world::Link as _;
use crate::{remembered, succession};

/// After how long something that did not show up is sent again.
const RESEND: Duration = Duration::from_secs(1);
/// How long an orderly stop of a server may take.
const STOP_BUDGET: Duration = Duration::from_secs(4);
/// How long of that the partial of the open round may take.
const PARTIAL_BUDGET: Duration = Duration::from_secs(2);

const _: () = assert!(PARTIAL_BUDGET.as_millis() < STOP_BUDGET.as_millis(), "goodbyes take time as well");
const _: () =
    assert!(RESEND.as_millis() < PARTIAL_BUDGET.as_millis(), "a partial that is lost is sent again in time");

impl<W: Observer, C: Checks> Node<W, C> {
    /// Starts a node from these peers. Its process has given up so many logs before.
    pub(super) async fn start(
        world: &W,
        checks: &C,
        config: &Config,
        bootstrap: Vec<PeerAddress>,
        yields: u32,
    ) -> Result<Self, Exit> {
        let mut random = Random::new(world.entropy());
        let drawn = || Arc::new(NodeSecret::from_bytes(world.entropy()));
        let secret = config.secret.clone().unwrap_or_else(drawn);
        let identity = Identity::from_secret(&secret);
        let (me, role, build) = (identity.peer(), config.role(), config.build);
        world.observe(Event::Spawning { role, peer: me });

        let (committee_secret, floors) = match &config.part {
            Part::Server(part) => (Some(Arc::clone(&part.committee_secret)), Some(part.floors)),
            Part::Aggregator(_) | Part::Client(_) | Part::Reader(_) => (None, None),
        };
        let mut incarnation = [0; 16];
        random.fill(&mut incarnation);
        let fresh = Digest(world.entropy());
        // Whoever draws its secret follows nobody.
        let succession = if config.secret.is_some() { succession::next(world, fresh).await } else { fresh };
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
        let group = config.group();
        let mut keyring =
            Keyring::with_checks(checks.clone(), &secret, role, own.instance, group, floors, world.entropy());
        let inbox = Inbox::new(count(config.tuning.arrivals_max));
        let links = Links::new(Slots::new(config.strangers_max));
        let mut known = remembered::load(world).await;
        // What the operator wrote goes before what was known.
        known.retain(|peer, _| *peer != me && !bootstrap.iter().any(|named| named.peer == *peer));

        let start = Start { world, checks, config, own: &own, bootstrap: &bootstrap, yields };
        let (mut seat, mut believed) = (Seat::default(), Written::default());
        let machine = match &config.part {
            Part::Server(part) => {
                let (machine, taken) = start.server(part, &links, &inbox).await?;
                seat = taken;
                machine
            }
            Part::Aggregator(part) => {
                let kept = believed::load(world, own.instance).await;
                believed = Written::new(kept.clone());
                let settings = start.aggregator(part, kept);
                world.follow(Step::Aggregator(&settings));
                Machine::Aggregator(Box::new(Aggregator::new(settings, checks.clone())))
            }
            Part::Client(part) => {
                let settings = start.client(part);
                world.follow(Step::Client(&settings));
                Machine::Client(Box::new(Client::new(settings, checks.clone())))
            }
            Part::Reader(part) => {
                let settings = start.reader(part);
                world.follow(Step::Reader(&settings));
                let mut reader = Reader::new(settings, checks.clone());
                if let Some((log, round, digest)) = part.after {
                    reader.resume_after(log, round, digest);
                }
                Machine::Reader(Box::new(reader))
            }
        };

        let gossips = role != Role::Client;
        let gossip = gossips.then(|| Gossip::new(me, world.wall_clock(), random.fork("gossip")));
        let address = gossips.then(|| config.advertise.clone().unwrap_or_else(|| world.link().address()));
        let network = config.universe_name.clone();
        let instance = config.instance.name().to_owned();
        world.observe(Event::Up { network, instance, peer: me, address, role });
        world.observe(Event::Booting { role });

        let attesting = Attesting::start(world, checks, config, &own).await?;
        if let Some(boot) = attesting.boot() {
            keyring.attest_by(boot.clone());
        }
        let now = world.now();
        let (accepting, acceptor) = abortable(accept(world.link().clone(), inbox.arrivals.clone()));
        drop(W::Runtime::spawn(async move { accepting.await.unwrap_or_default() }));
        let mut node = Self {
            world: world.clone(),
            checks: checks.clone(),
            config: config.clone(),
            duplicates: Duplicates::new(me, random.next_u64()),
            book: PeerBook::new(me, own.instance, config.announce_interval),
            own,
            identity,
            keyring: Arc::new(Mutex::new(keyring)),
            random,
            bootstrap,
            machine,
            outbox: Outbox::new(),
            links,
            admission: Admission::new(),
            attesting,
            gossip,
            members: BTreeSet::new(),
            rumoured: BTreeSet::new(),
            allowances: Allowances::new(),
            turned_away: BTreeMap::new(),
            dials: BTreeMap::new(),
            seat,
            own_rounds: OwnRounds::default(),
            stalls: Stalls::new(now),
            bond: Bond::new(now),
            survey: Survey::default(),
            warned: BTreeSet::new(),
            waiting: BTreeMap::new(),
            fates: Vec::new(),
            believed,
            remembered: Remembered::new(known),
            stopping: false,
            end: None,
            started: now,
            housekeeping_at: now,
            announce_at: now,
            inbox,
            acceptor,
        };
        node.announce();
        node.look_whom_to_believe();
        Ok(node)
    }
}

/// What a node of any role begins with.
struct Start<'a, W, C> {
    world: &'a W,
    checks: &'a C,
    config: &'a Config,
    own: &'a Own,
    bootstrap: &'a [PeerAddress],
    yields: u32,
}

impl<W: Observer, C: Checks> Start<'_, W, C> {
    /// A server reads its disk, and consensus goes on from there.
    async fn server(
        &self,
        part: &ServerPart,
        links: &Links<Conn<W>>,
        inbox: &Inbox<Conn<W>>,
    ) -> Result<(Machine<W, C>, Seat), Exit> {
        let (world, checks, me) = (self.world, self.checks, self.own.peer);
        let committee = self.config.group().expect("servers have a committee secret");
        let steadfast = part.new_log && self.yields == 0;
        // A log that needs no second server may have records although none has joined it.
        let undoable = part.first_voters > 1;
        let pending = if steadfast { identity::replace(world, me, committee, undoable).await? } else { None };
        let Settled { store, former, .. } = self.settle(committee, steadfast).await?;
        let own = RaftId { peer: me, store };
        let had_place = former.is_some();
        if let Some(pending) = &pending {
            identity::found(world, own, [own].into(), pending.retired.clone()).await?;
        }
        let is_founded = pending.is_some();
        let inherited = pending.or_else(|| former.as_ref()?.inherited.clone());
        let founders = former.map(|former| former.founders()).filter(|founders| founders.contains(&own));
        let founders = founders.unwrap_or_default();
        // There are no two majorities of those who had a vote, so nobody else has to be waited for. Whoever was alone has not
        // had a committee yet.
        let mut first_voters = usize::try_from(part.first_voters).unwrap_or(usize::MAX);
        // A migrated committee with an aggregator has had one, whatever its size.
        let was_in_use = inherited.as_ref().is_some_and(|inherited| inherited.aggregator.is_some());
        if founders.len() > 1 || (was_in_use && !founders.is_empty()) {
            first_voters = first_voters.min(majority(founders.len()));
        }

        let settings = self.server_config(part, committee, first_voters);
        world.follow(Step::Server(&settings));
        let mut server = Server::new(settings, checks.clone(), world.entropy());
        if let Some(aggregator) = inherited.as_ref().and_then(|inherited| inherited.aggregator) {
            server.expect_aggregator(aggregator);
        }
        let member = Arc::new(Mutex::new(Member::new(world.clone(), me, server, inbox.sender.clone())));
        let opened = Consensus::open(
            world.clone(),
            checks.clone(),
            own,
            &self.config.tuning,
            Arc::clone(&member),
            links.routes(),
            on_event(world.clone(), inbox.sender.clone()),
        );
        let group: Group<W, C> = opened.await?;
        let state = group.state();
        world.observe(Event::Opened { store, last_log: state.last_log, term: state.term });
        lock(&member).opened(state.last_log.unwrap_or(0));
        // Whoever belonged to a committee begins anew with that one, also if it cannot tell any more who that was, unless its
        // operator says otherwise.
        let alone = if checks.enforce(Check::FoundTogether) {
            self.bootstrap.is_empty() && !had_place
        } else {
            self.bootstrap.is_empty() || !founders.is_empty()
        };
        if group.was_fresh() && !is_founded && (alone && self.yields == 0 || steadfast) {
            let started = group.start_group().await;
            started.map_err(|error| Exit::broken(Fault::Disk, &format!("start a group: {error}")))?;
        }
        let now = world.now();
        let seat = Seat {
            store: Some(store),
            steadfast,
            yields: self.yields,
            first_voters,
            founding: Founding::new(founders, inherited.map(|inherited| inherited.retired), now),
            led_since: now,
            ..Seat::default()
        };
        Ok((Machine::Server { member, group }, seat))
    }

    /// Reads whose disk this is, or makes it this server's.
    async fn settle(&self, committee: GroupId, new_log: bool) -> Result<Settled, Exit> {
        let mut entropy = self.world.entropy();
        if !self.checks.enforce(Check::FreshStore) {
            entropy = self.own.peer.0;
        }
        let settled = identity::settle(self.world, self.own.peer, committee, entropy, new_log).await?;
        if settled.taken_back {
            let text = "restored the log that was set aside by an earlier start with different settings";
            self.world.observe(Event::Warned(text.to_owned()));
        } else if let Some(read) = &settled.moved {
            let text = "the state folder belongs to a different committee secret, instance, machine or round \
                 parameters: it was set aside, and this server joins as a new one. If that is a mistake, \
                 restart it with the previous settings";
            self.world.observe(Event::Warned(text.to_owned()));
            if let Err(reason) = read {
                let text =
                    format!("cannot find the voters in the state that was set aside: failed to {reason}");
                self.world.observe(Event::Warned(text));
            }
        }
        Ok(settled)
    }

    fn server_config(&self, part: &ServerPart, group: GroupId, first_voters: usize) -> server::Config {
        let (instance, params) = (self.own.instance, self.own.params);
        server::Config {
            committee: committee::Config { instance, group, params },
            me: self.own.peer,
            floors: part.floors,
            round_period: part.round_period,
            round_deadline: part.round_deadline,
            aggregator: part.aggregator,
            gates_clients: self.config.attestation.asks().clients,
            first_round_voters: first_voters,
            resend: RESEND,
            rekey_after: self.config.tuning.rekey(),
            key_age_max: self.config.tuning.key_age_max(part.round_deadline),
            partial_budget: PARTIAL_BUDGET,
            stop_budget: STOP_BUDGET,
        }
    }

    fn aggregator(&self, part: &AggregatorPart, believed: Believed) -> aggregator::Config {
        aggregator::Config {
            instance: self.own.instance,
            me: self.own.peer,
            epoch: Epoch(1),
            params: self.own.params,
            pins: part.pins.iter().copied().collect(),
            bootstrap: self.bootstrap.iter().map(|peer| peer.peer).collect(),
            believed,
            fold_deadline: part.fold_deadline,
            resend: RESEND,
            expire_after: self.config.announce_interval.saturating_mul(2),
        }
    }

    fn client(&self, part: &ClientPart) -> client::Config {
        client::Config {
            instance: self.own.instance,
            me: self.own.peer,
            epoch: Epoch(1),
            queue_max: count(self.config.tuning.messages_max),
            params: self.own.params,
            pins: part.pins.iter().copied().collect(),
            min_servers: part.min_servers,
            gates_servers: self.config.attestation.asks().servers,
            cadence: part.cadence,
            resend: RESEND,
            rekey_after: self.config.tuning.rekey(),
            key_age_max: self.config.tuning.key_age_max(ROUND_DEADLINE),
        }
    }

    fn reader(&self, part: &ReaderPart) -> reader::Config {
        reader::Config {
            pins: part.pins.iter().copied().collect(),
            min_servers: part.min_servers,
            from: part.from,
            params: self.own.params,
            resend: RESEND,
        }
    }
}
