//! Starts a server: reads its disk, opens consensus, and starts a log if this server should.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee;
use zipnet_core::server::{self, Server};
use zipnet_core::step::Step;
use zipnet_core::types::id::{GroupId, PeerId, RaftId};
use zipnet_link::committee::consensus::Fault;
use zipnet_link::config::{Config, PeerAddress, ServerPart};
use zipnet_link::control::Exit;
use zipnet_link::endpoint::{Mailbox, RESEND, Startup};
use zipnet_link::event::Event;
use zipnet_link::host::{Host, lock};

use super::connectivity::Reach;
use super::heartbeats::Heartbeats;
use super::identity::{self, Settled};
use super::leader_contact::{LeaderContact, QuorumContact};
use super::links::Routes;
use super::membership::Strangers;
use super::newcomers::Newcomers;
use super::state_machine::Member;
use super::unjoined::Founding;
use super::{ServerDriver, ServerEvent};
use crate::consensus::{self, Consensus};
use crate::event::Observer;
use crate::gossip::Gossip;
use crate::host::{Node, NodeHost};
use crate::server::members::majority;
use crate::services::shortage::Announced;
use crate::services::survey::Survey;

/// How long an orderly stop may take.
const STOP_BUDGET: Duration = Duration::from_secs(4);
/// How much of that the open round may take. That is enough for a fold that lasts until its default deadline of 2 s.
const PARTIAL_BUDGET: Duration = Duration::from_secs(3);

const _: () = assert!(PARTIAL_BUDGET.as_millis() < STOP_BUDGET.as_millis(), "goodbyes take time as well");
const _: () = assert!(RESEND.as_millis() < PARTIAL_BUDGET.as_millis(), "a lost partial is resent in time");

/// Builds a server's endpoint and driver. `yields` is the number of logs that this process has given up.
pub(super) async fn start<W: Observer, C: Checks>(
    host: &NodeHost<W, C>,
    config: &Config,
    part: &ServerPart,
    bootstrap: &[PeerAddress],
    yields: u32,
) -> Result<(Node<W, C>, ServerDriver<W, C>), Exit> {
    let startup = Startup::new(host, config, bootstrap.to_vec()).await;
    let (NodeHost { world, checks }, me) = (host, startup.own.peer);
    let committee = config.group().expect("the server's configuration has no committee secret");
    let is_forced = part.new_log && yields == 0;
    // A log that needs no second server may have records although none has joined it.
    let undoable = part.first_voters > 1;
    let pending = if is_forced { identity::replace(world, me, committee, undoable).await? } else { None };
    let Settled { store, former, .. } = settle(host, me, committee, is_forced).await?;
    let own = RaftId { peer: me, store };
    let was_member = former.is_some();
    if let Some(pending) = &pending {
        identity::found(world, own, [own].into(), pending.retired.clone()).await?;
    }
    let is_founded = pending.is_some();
    let inherited = pending.or_else(|| former.as_ref()?.inherited.clone());
    let founders = former.map(|former| former.founders()).filter(|founders| founders.contains(&own));
    let founders = founders.unwrap_or_default();
    // Two majorities of the former voters overlap, so one is enough. A single former voter was not a committee yet.
    let mut first_voters = usize::try_from(part.first_voters).unwrap_or(usize::MAX);
    // A migrated log with an aggregator belonged to a working committee, even if it had a single voter.
    let was_in_use = inherited.as_ref().is_some_and(|inherited| inherited.aggregator.is_some());
    if founders.len() > 1 || (was_in_use && !founders.is_empty()) {
        first_voters = first_voters.min(majority(founders.len()));
    }

    let settings = server::Config {
        committee: committee::Config {
            instance: startup.own.instance,
            group: committee,
            params: startup.own.params,
        },
        me,
        floors: part.floors,
        max_absent: part.max_absent,
        round_period: part.round_period,
        round_deadline: part.round_deadline,
        aggregator: part.aggregator,
        standbys: part.standbys.clone(),
        gates_clients: config.attestation.asks().clients,
        first_round_voters: first_voters,
        resend: RESEND,
        rekey_after: config.tuning.rekey(),
        key_age_max: config.tuning.key_age_max(part.round_deadline),
        partial_budget: PARTIAL_BUDGET,
        stop_budget: STOP_BUDGET,
    };
    host.follow(Step::Server(&settings));
    let mut server = Server::new(settings, checks.clone(), host.entropy());
    if let Some(aggregator) = inherited.as_ref().and_then(|inherited| inherited.aggregator) {
        server.expect_aggregator(aggregator);
    }
    let mut newcomers = Newcomers::read(host, config).await;
    newcomers.list_clients(host, config, &mut server);
    let (mailbox, routes) = (startup.mailbox(), Routes(Arc::default()));
    let member = Arc::new(Mutex::new(Member::new(host.clone(), me, server, mailbox.clone())));
    let on_event = on_event(host.clone(), mailbox.clone());
    let (world, machine) = (world.clone(), Arc::clone(&member));
    let raft = Consensus::open(world, checks.clone(), own, &config.tuning, machine, routes.clone(), on_event)
        .await?;
    let state = raft.state();
    host.observe(Event::Opened { store, last_log: state.last_log, term: state.term });
    lock(&member).opened(state.last_log.unwrap_or(0));
    // A former member of a committee never starts a log alone unless it is forced to, even if it has lost the voters'
    // names.
    let alone = if checks.enforce(Check::FoundTogether) {
        bootstrap.is_empty() && !was_member
    } else {
        bootstrap.is_empty() || !founders.is_empty()
    };
    let starts_log = raft.was_fresh() && !is_founded && (alone && yields == 0 || is_forced);
    let is_sole_founder = starts_log || is_founded || raft.voters() == (Some(0), [own].into());
    let may_found = part.is_founder && !was_member && yields == 0;
    if starts_log {
        let started = raft.start_group().await;
        started.map_err(|error| Exit::broken(Fault::Disk, &format!("start a group: {error}")))?;
    }
    let now = host.now();
    let mut driver = ServerDriver {
        member,
        raft,
        routes,
        mailbox,
        part: part.clone(),
        me: own,
        is_forced,
        is_sole_founder,
        yields,
        first_voters,
        founding: Founding::new(founders, inherited.map(|inherited| inherited.retired), may_found, now),
        founders_seen: BTreeMap::new(),
        restart: None,
        orders: super::Orders::default(),
        servers: BTreeMap::new(),
        leader: None,
        led_since: now,
        leader_lost_at: now,
        leader_contact: LeaderContact::new(now),
        quorum_contact: QuorumContact::default(),
        unlinked_leader: None,
        batch: super::Batch::default(),
        changing: false,
        told_voters: BTreeMap::new(),
        named: BTreeSet::new(),
        reach: Reach::default(),
        strangers: Strangers::default(),
        newcomers,
        restored: false,
        unlisted: BTreeSet::new(),
        other_log: None,
        last_aggregator: None,
        survey: Survey::default(),
        shortage: Announced::default(),
        heartbeats: Heartbeats::default(),
    };
    let node = startup.listening(Gossip::new).finish(part.aggregators().collect()).await?;
    driver.update_trusted(&node);
    Ok((node, driver))
}

/// Reads which server this disk belongs to, or claims it for this one.
async fn settle<W: Observer, C: Checks>(
    host: &NodeHost<W, C>,
    me: PeerId,
    committee: GroupId,
    new_log: bool,
) -> Result<Settled, Exit> {
    let mut entropy = host.entropy();
    if !host.checks.enforce(Check::FreshStore) {
        entropy = me.0;
    }
    let settled = identity::settle(&host.world, me, committee, entropy, new_log).await?;
    if settled.is_still_forced {
        let text = "ZIPNET_NEW_LOG has already started this log, so it continues. To start another one, first start \
             this server once without the variable";
        host.observe(Event::Warned(text.to_owned()));
    } else if settled.taken_back {
        let text = "restored the log that was set aside by an earlier start with different settings";
        host.observe(Event::Warned(text.to_owned()));
    } else if let Some(read) = &settled.moved {
        let text = "the state folder belongs to a different committee secret, instance, machine or round \
             parameters: it was set aside, and this server joins as a new one. If that is a mistake, \
             restart it with the previous settings";
        host.observe(Event::Warned(text.to_owned()));
        if let Err(reason) = read {
            let text = format!("cannot find the voters in the state that was set aside: failed to {reason}");
            host.observe(Event::Warned(text));
        }
    }
    Ok(settled)
}

/// Logs what consensus reports, and wakes the event loop if the driver has to act.
fn on_event<H: Host>(host: H, mailbox: Mailbox<H, ServerEvent>) -> consensus::OnEvent {
    Arc::new(move |event| {
        let mail = match &event {
            consensus::Event::Refused { from, refusal } => {
                host.observe(Event::Rejected { kind: "consensus", reason: refusal.name(), peer: from.peer });
                if *refusal == consensus::Refusal::Contradiction {
                    mailbox.send(ServerEvent::Contradicted(from.peer));
                }
                return;
            }
            consensus::Event::Leader { leader, .. } => {
                Some(ServerEvent::Leader(leader.map(|leader| leader.peer)))
            }
            consensus::Event::MembersChanged { .. } => Some(ServerEvent::MembersChanged),
            consensus::Event::Failed { fault, reason } => {
                Some(ServerEvent::Failed { fault: *fault, reason: reason.clone() })
            }
            _ => None,
        };
        host.observe(Event::Consensus(event));
        if let Some(mail) = mail {
            mailbox.send(mail);
        }
    })
}
