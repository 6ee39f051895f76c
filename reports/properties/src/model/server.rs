//! The reference model of a server: what it signs, proposes and sends, and when.

use core::time::Duration;
use std::collections::{BTreeSet, VecDeque};

use litemap::LiteMap;
use zipnet_core::committee::{Abandonment, Transition};
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::machine::{self, Done, Effect, Job, Report};
use zipnet_core::server::{Clock, Config, Input, MaxAbsent, Pace};
use zipnet_core::signatures::countersign::Topic;
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::{Digest, Epoch, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Bundle, Command, Header, Previous, RosterServer, Turnout,
};
use zipnet_core::wire::registry::ClientRegistry;

use super::log::{Change, Log};
use super::turn::{Broken, Turn, Verdict, exactly, need, obstacle};
use super::words::roster;
use crate::digests::hash;

mod duties;
mod failover;
mod keys;
mod messages;
mod parties;
mod reports;
mod series;

use self::duties::Deed;
use self::failover::Failover;
use self::keys::Keys;
use self::messages::{Item, Request};
use self::parties::Pause;

/// After this many failed probes, a server counts as unreachable.
const PROBES: u32 = 3;

/// A step of a round is late after this long, or after half the round deadline.
const LATE: Duration = Duration::from_secs(3);

/// How many disclaimers and countersignatures a server keeps for the aggregator.
const DISCLAIMERS_KEPT: usize = 8;
const COUNTERSIGNATURES_KEPT: usize = 32;

/// How many snapshots are kept per server. A slow disk or follower may lag this far.
const SNAPSHOTS_KEPT: usize = 8;

/// The newest snapshots of each node: the hash, the state, and the last round in it that came from a peer.
pub(super) type Snapshots = LiteMap<usize, VecDeque<(Digest, Log, Round)>>;

#[derive(Debug)]
pub(super) struct Server {
    config: Config,
    log: Log,
    told: Told,
    own: Own,
    keys: Keys,
    failover: Failover,
    clock: Clock,
    pace: Pace,
    /// What the present step must send.
    mail: BTreeSet<(PeerId, Item)>,
}

/// What a process has heard from its operator, its links and consensus.
#[derive(Debug, Default)]
struct Told {
    links: LiteMap<PeerId, Role>,
    failures: LiteMap<PeerId, u32>,
    /// The end of each peer's current limit on requests, and their number so far.
    requests: LiteMap<(PeerId, Request), (Time, u32)>,
    leader: Option<PeerId>,
    leads: bool,
    new_log: Option<LogId>,
    caught_up: bool,
    retire: bool,
    stop: Option<Time>,
    unwanted: BTreeSet<PeerId>,
    pins: Vec<PeerId>,
    allowed: Option<BTreeSet<PeerId>>,
    pending: BTreeSet<PeerId>,
    verdicts: LiteMap<PadParty, bool>,
    /// The servers that its operator has declared dead, and since when other servers have reported each as dead.
    dead: BTreeSet<PeerId>,
    reported: LiteMap<PeerId, Time>,
    entrusted: LiteMap<PeerId, Announcement>,
    /// The bundle of an aggregator that asks for approval and is not in a list with standbys.
    offer: Option<Bundle>,
    /// The aggregator that was in use when its operator named another one, until a round of that one opens.
    outgoing: Option<PeerId>,
    /// The aggregator's last report of too few envelopes.
    turnout: Option<Turnout>,
    /// Since when it has held an aggregate that is not in the log.
    aggregate: Option<Time>,
}

/// What the process has observed and done itself.
#[derive(Debug, Default)]
struct Own {
    key: Option<(Bundle, Time)>,
    has_boot_key: bool,
    /// By the epoch of each key, the clients for which it has last requested key agreement.
    agreed: LiteMap<Epoch, ClientRegistry>,
    /// It has seen its own registration, and has installed no snapshot since.
    has_joined: bool,
    round_is_news: bool,
    /// The last header that it has proposed, and the last one under which it has begun a partial.
    opening: Option<Digest>,
    unblinded: Option<Digest>,
    /// `None` unless it may take part in the open round.
    promise: Option<Promise>,
    /// When it began to sign the open round, if that is a first one.
    signed_at: Option<Time>,
    /// The last header that it has begun to sign.
    signed: Option<Digest>,
    /// The counted clients and the floor with which it has last signed a first round, if any client was pending.
    required: Option<(BTreeSet<PeerId>, u32)>,
    /// The `previous` field of the last header that it has signed.
    past: Option<Previous>,
    followed: Option<Round>,
    adopted: Round,
    /// When it was last elected, and last saw a round finalized.
    elected_at: Time,
    finalized_at: Time,
    /// When it last saw any round opened, and a round become live or get its aggregate.
    round_at: Time,
    advanced_at: Time,
    newcomer: bool,
    pauses: LiteMap<PeerId, Pause>,
    disclaiming: BTreeSet<Digest>,
    disclaimed: VecDeque<Digest>,
    countersigned: VecDeque<Topic>,
    /// The last record that it has sent to the aggregator, and whether that had all signatures.
    published: Option<(Digest, bool)>,
    /// By when it must repeat each deed.
    tried: LiteMap<Deed, Time>,
    /// From when it may repeat each deed, and the pause after that attempt.
    paused: LiteMap<Deed, (Time, Duration)>,
    handed_over: bool,
    stopped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Promise {
    Fit,
    Signed,
    Unblinding,
    Unblinded,
}

impl Server {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            config: config.clone(),
            log: Log::default(),
            clock: Clock::new(config.round_period),
            pace: Pace::new(config.round_period, config.round_deadline),
            told: Told::default(),
            own: Own::default(),
            keys: Keys::default(),
            failover: Failover::new(config),
            mail: BTreeSet::new(),
        }
    }

    pub(super) fn allow(&mut self, clients: &BTreeSet<PeerId>) {
        self.told.allowed = Some(clients.clone());
        self.hurry_signature();
    }

    pub(super) fn allow_absent(&mut self, most: MaxAbsent) {
        self.config.max_absent = Some(most);
        self.hurry_signature();
    }

    pub(super) fn admit_pending(&mut self, clients: &BTreeSet<PeerId>) {
        self.told.pending.clone_from(clients);
    }

    /// A header signature that has waited for news about clients is due again.
    fn hurry_signature(&mut self) {
        if self.own.promise == Some(Promise::Fit) {
            self.hurry(|deed| matches!(deed, Deed::SignHeader(_)));
        }
    }

    /// Follows a step that saves, restores or installs a snapshot. Returns `false` if the resulting state is unknown.
    pub(super) fn resume(
        &mut self,
        step: Step<'_>,
        node: usize,
        snapshots: &mut Snapshots,
    ) -> Result<bool, Broken> {
        let name = match step {
            Step::Follows(followed) => {
                self.own.followed = followed;
                return Ok(true);
            }
            Step::Saved(bytes) | Step::Restored(bytes) | Step::Installed(bytes, _) => hash(bytes),
            _ => return Ok(true),
        };
        let own = &mut self.own;
        if let Step::Restored(_) = step {
            let mut kept = snapshots.get(&node).into_iter().flatten();
            let Some((_, log, adopted)) = kept.find(|(other, ..)| *other == name) else { return Ok(false) };
            (self.log, own.adopted) = (log.clone(), *adopted);
            need(
                own.followed.is_none_or(|followed| followed >= *adopted),
                "has forgotten that its state came from a peer",
            )?;
            return Ok(true);
        }
        if let Step::Installed(_, effects) = step {
            let forgets = effects.iter().any(|effect| matches!(effect, Effect::Work(Job::ForgetKey)));
            need(forgets, "keeps its round key after installing a peer's snapshot")?;
            let Some((_, log, _)) = snapshots.values().flatten().find(|(other, ..)| *other == name) else {
                return Ok(false);
            };
            (self.log, own.adopted, own.followed) =
                (log.clone(), log.opened, own.followed.map(|last| last.max(log.opened)));
            (own.key, own.promise, own.newcomer, self.told.aggregate) = (None, None, false, None);
            (own.has_joined, own.round_is_news) = (false, false);
            own.pauses.clear();
            self.clock = Clock::new(self.config.round_period);
            self.keys.next = None;
            self.keys.forget_held();
            self.forget_clients();
        }
        let kept = snapshots.entry(node).or_default();
        kept.push_back((name, self.log.clone(), self.own.adopted));
        kept.drain(..kept.len().saturating_sub(SNAPSHOTS_KEPT));
        Ok(true)
    }

    pub(super) fn judge(&mut self, turn: &Turn<'_>) -> Verdict {
        let step::Input::Server(input) = turn.input else { return Ok(()) };
        self.mail.clear();
        self.failover.hear(input, turn.now);
        self.hear(input, turn)?;
        self.follow_aggregator();
        if self.own.stopped {
            return Ok(());
        }
        self.told.entrusted.retain(|_, said| self.log.allows_word(said, said.standing).is_ok());
        self.judge_key(turn)?;
        turn.jobs().try_for_each(|job| self.judge_job(job, turn.now))?;
        self.judge_countersigning(turn)?;
        self.judge_stop(turn)?;
        if self.own.stopped {
            return Ok(());
        }
        // Each of these also updates the model, which goes on following a Byzantine server.
        let verdict =
            self.judge_deeds(turn).and(self.judge_agreement(turn)).and(self.judge_publication(turn));
        verdict.and_then(|()| self.judge_mail(turn))
    }

    fn hear(&mut self, input: &Input, turn: &Turn<'_>) -> Verdict {
        let told = &mut self.told;
        match input {
            Input::Common(machine::Input::Tick) | Input::Answered { .. } => {}
            Input::StartLog { log } => told.new_log = told.new_log.or(Some(*log)),
            Input::Common(machine::Input::Received { .. }) => return self.receive(turn),
            Input::Common(machine::Input::Exchanged { from, exchange }) => {
                return self.exchange(*from, exchange, turn);
            }
            Input::Common(machine::Input::Linked { peer, role }) => self.link(*peer, *role),
            Input::Common(machine::Input::Unlinked { peer }) => {
                told.links.remove(peer);
                told.offer.take_if(|offer| offer.peer == *peer);
            }
            Input::Common(machine::Input::Done(done)) => return self.finish(done, turn),
            Input::Common(machine::Input::Stop) => told.stop = told.stop.or(Some(turn.now)),
            Input::ProbesFailed { peer, failures } => _ = told.failures.insert(*peer, *failures),
            Input::Unlocated { peer } => _ = told.failures.insert(*peer, PROBES),
            Input::Committed { command, .. } => {
                let Ok(command) = wire::decode_command(command) else { return self.judge_news(None, turn) };
                return self.apply(&command, turn);
            }
            Input::Voters { voters } => self.log.voters.clone_from(voters),
            Input::Led { leader } => {
                self.keys.idle_since = turn.now;
                let led = core::mem::replace(&mut told.leads, *leader == Some(self.config.me));
                if told.leads && !led {
                    (self.own.elected_at, self.own.published) = (turn.now, None);
                }
                if core::mem::replace(&mut told.leader, *leader) != *leader {
                    self.hurry(|_| true);
                }
            }
            Input::CaughtUp(caught_up) => told.caught_up = *caught_up,
            Input::Retire => told.retire = true,
            Input::RetireDead { server } => _ = told.dead.insert(*server),
            Input::Approve { aggregator } => self.name_aggregator(*aggregator),
            Input::ClientJudged { client, admitted }
                if self.log.clients.get(&client.peer).map(PadParty::from) == Some(*client) =>
            {
                told.verdicts.insert(*client, *admitted);
                self.hurry_signature();
            }
            Input::ClientJudged { .. } => {}
            Input::Refuse { clients } => told.unwanted.clone_from(clients),
            Input::Pins(pins) => told.pins.clone_from(pins),
        }
        Ok(())
    }

    fn link(&mut self, peer: PeerId, role: Role) {
        self.told.links.insert(peer, role);
        self.told.failures.remove(&peer);
        self.keys.after_partial.remove(&peer);
        self.lives(&peer);
        if self.told.leader == Some(peer) {
            self.hurry(|_| true);
        }
        if self.log.aggregator == Some(peer) {
            self.own.published = None;
            self.owe_live([peer]);
            self.owe_farewells();
            self.owe_disclaimers(peer);
            self.mail
                .extend(self.own.countersigned.iter().map(|topic| (peer, Item::Countersignature(*topic))));
        }
    }

    fn lives(&mut self, server: &PeerId) {
        self.told.dead.remove(server);
        self.told.reported.remove(server);
    }

    /// Applies the result of a keyring job.
    fn finish(&mut self, done: &Done, turn: &Turn<'_>) -> Verdict {
        let (own, open) = (&mut self.own, self.log.open.as_ref().map(|open| open.digest));
        match done {
            Done::BundleMade(bundle) => {
                self.take_key(bundle, turn.now);
                self.hurry(|deed| *deed == Deed::Announce(AnnouncedState::Registered));
            }
            Done::KeyPrepared(bundle) => return self.take_next_key(bundle, turn),
            Done::NextKeyAgreed(epoch) => return self.judge_announcement(*epoch, true, turn),
            Done::Announced(said) if said.standing == AnnouncedState::Registered => {
                if self.keys.signed(said.epoch) {
                    return Ok(());
                }
                let has_key = own.key.as_ref().is_some_and(|(bundle, _)| bundle.epoch == said.epoch);
                let proposes = turn.effects.iter().any(|it| {
                    matches!(it, Effect::Propose(Command::RegisterServer { announcement, .. }) if announcement == said)
                });
                return exactly(
                    &[(has_key, "it no longer has that key")],
                    proposes,
                    "propose its registration",
                );
            }
            // Its departure or farewell goes to the other servers too, unless the leader can be expected to log it.
            Done::Announced(_) => {
                let Told { leader, leads, links, stop, .. } = &self.told;
                let has_leader = *leads || leader.is_some_and(|leader| links.contains_key(&leader));
                if !has_leader || stop.is_some_and(|since| since.after(self.config.resend) <= turn.now) {
                    let mut others = self.linked_servers();
                    others.retain(|server| Some(*server) != *leader);
                    self.owe(others, &[Item::Proposal]);
                }
            }
            Done::Countersigned(Some(set)) => {
                own.countersigned.retain(|topic| *topic != set.topic);
                keep(&mut own.countersigned, set.topic, COUNTERSIGNATURES_KEPT);
                self.owe(self.aggregator(), &[Item::Countersignature(set.topic)]);
            }
            Done::KeyForgotten => own.key = None,
            Done::HeaderSigned(one) if open == Some(one.header) => {
                own.promise = own.promise.map(|so_far| so_far.max(Promise::Signed))
            }
            Done::PartialMade(one) if open == Some(one.header) => {
                own.promise = own.promise.and(Some(Promise::Unblinded))
            }
            Done::Withheld { header, .. } => {
                own.disclaiming.remove(header);
                own.promise.take_if(|_| open == Some(*header));
            }
            Done::Disclaimed(one) => {
                own.disclaiming.remove(&one.header);
                keep(&mut own.disclaimed, one.header, DISCLAIMERS_KEPT);
                self.owe(
                    self.standbys().into_iter().chain(self.aggregator()),
                    &[Item::Disclaimer(one.header)],
                );
            }
            _ => {}
        }
        Ok(())
    }

    fn apply(&mut self, command: &Command, turn: &Turn<'_>) -> Verdict {
        let (before, awaited) = (self.log.open.as_ref().map(|open| open.digest), self.awaited().to_vec());
        let listed = self.log.open.as_ref().map(|open| roster(&open.header)).unwrap_or_default();
        let (lack, was_news) = (self.lack(), self.own.round_is_news);
        let changes = self.log.enter(&self.config.committee, command, turn)?;
        self.judge_news(Some(command), turn)?;
        let Some(changes) = changes else {
            if let Command::OpenRound(_) = command {
                self.hurry(|deed| matches!(deed, Deed::Open(_)));
            }
            return Ok(());
        };
        let conditions = [
            (changes.contains(&Change::Abandoned), "this entry abandons none"),
            (
                self.own.promise == Some(Promise::Signed),
                "it has not signed the header, or has begun its partial",
            ),
        ];
        let must = obstacle(&conditions).is_none();
        exactly(&conditions, turn.jobs().any(|job| matches!(job, Job::Disclaim { .. })), "disclaim a round")?;
        self.own.disclaiming.extend(before.filter(|_| must));
        for change in changes {
            if change == Change::Finalized {
                self.judge_release(turn)?;
            } else if change == Change::Abandoned {
                self.keys.forget_held();
            }
            if matches!(change, Change::Finalized | Change::Abandoned) {
                self.keys.idle_since = turn.now;
            }
            match change {
                Change::Live => {
                    self.own.advanced_at = turn.now;
                    self.owe_live(self.standbys().into_iter().chain(self.aggregator()));
                }
                Change::Finalized => {
                    (self.own.promise, self.own.finalized_at) = (None, turn.now);
                    self.count_round(&listed, &[]);
                    self.forget_clients();
                }
                Change::Abandoned => {
                    self.own.promise = None;
                    self.count_idle_round(lack, was_news, turn.now);
                    self.abandon(lack, &listed, &awaited, turn)?;
                }
                Change::Retired { server, .. } => {
                    self.own.pauses.remove(&server);
                    self.lives(&server);
                }
                Change::Aggregator => {
                    let in_use = self.log.aggregator.and_then(|peer| self.log.aggregators.get(&peer));
                    self.told
                        .offer
                        .take_if(|offer| self.config.aggregator.is_none() || in_use == Some(&*offer));
                    self.aggregator().into_iter().for_each(|peer| self.owe_registry(peer));
                    let linked = self.others_listed().filter(|peer| self.told.links.contains_key(peer));
                    Vec::from_iter(linked).into_iter().for_each(|peer| self.owe_stand_by(peer));
                }
                Change::Clients(_) => {
                    self.forget_clients();
                    match (self.aggregator(), command) {
                        (Some(peer), Command::RefuseClient(_)) => self.owe_registry(peer),
                        (peer, _) => self.owe(peer, &[Item::RegistryChange]),
                    }
                }
                Change::Confirmed => {}
            }
        }
        match command {
            Command::OpenRound(header) => {
                (self.own.newcomer, self.own.round_at, self.told.aggregate) = (false, turn.now, None);
                if header.repeat.is_none() {
                    self.clock.opened(header.ticks(), turn.now);
                }
                self.own.signed_at = None;
                self.own.promise = self.suits(header, turn).then_some(Promise::Fit);
                self.told.outgoing = self.told.outgoing.filter(|_| !self.is_named(&header.aggregator));
                let conditions = [
                    (roster(header).contains(&self.config.me), "it is not in the roster"),
                    (self.own.promise.is_none(), "it can sign it"),
                ];
                let declines = turn.reports().any(|report| matches!(report, Report::HeaderDeclined { .. }));
                exactly(&conditions, declines, "decline a header")?;
            }
            Command::SubmitAggregate(_) => {
                (self.own.advanced_at, self.told.aggregate) = (turn.now, None);
                self.failover.idle_rounds.clear();
                self.owe(self.aggregator(), &[Item::Acknowledgement]);
            }
            Command::RegisterServer { bundle, .. } => {
                self.judge_activation(bundle, turn)?;
                if bundle.peer == self.config.me && self.is_registered() {
                    self.own.followed.get_or_insert(self.log.opened);
                    self.own.has_joined = true;
                }
                if let Some(pause) = self.own.pauses.get_mut(&bundle.peer) {
                    pause.left = 0;
                }
                self.own.newcomer |=
                    self.log.open.as_ref().is_some_and(|open| !roster(&open.header).contains(&bundle.peer));
                self.lives(&bundle.peer);
            }
            Command::RetireServer(said) if self.log.servers.contains_key(&said.server) => {
                self.owe_farewells()
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks the report of an abandoned round. Only a round that has taken long counts against a server.
    fn abandon(
        &mut self,
        lack: Abandonment,
        listed: &[PeerId],
        awaited: &[PeerId],
        turn: &Turn<'_>,
    ) -> Verdict {
        let is_long = |since| 2 * turn.now.since(since) >= self.config.round_deadline;
        let (was_dragged, was_late) =
            (is_long(self.round_began()), turn.now.since(self.step_began()) >= LATE);
        if !awaited.is_empty() && (was_dragged || was_late) {
            self.count_round(listed, awaited);
        } else if was_dragged {
            self.count_round(&[], &[]);
        }
        self.forget_clients();
        let is_true = |report: &Report| match report {
            Report::Applied(Transition::RoundAbandoned { reason, missing, .. }) => {
                *reason == lack && missing == awaited
            }
            _ => false,
        };
        need(turn.reports().any(is_true), "misreports what an abandoned round has lacked")
    }

    /// Whether it may take part under a header that the log has just accepted. The log has checked the registered floors.
    fn suits(&self, header: &Header, turn: &Turn<'_>) -> bool {
        let past = header.previous;
        // The model lacks the state digest during a series, but each record corresponds to exactly one state.
        let signed = self.own.past.filter(|known| known.record == past.record).map(|known| known.state);
        let has_state = match self.log.state.or(signed) {
            Some(known) => known == past.state,
            None => !turn
                .reports()
                .any(|told| matches!(told, Report::HeaderDeclined { reason: Refused::WrongPrevious, .. })),
        };
        let is_named = self.is_named(&header.aggregator) || self.told.outgoing == Some(header.aggregator);
        (self.told.stop.is_none() || header.repeat.is_some())
            && (self.config.aggregator.is_none() || is_named)
            && self
                .own
                .key
                .as_ref()
                .is_some_and(|(bundle, _)| header.servers.contains(&RosterServer::from(bundle)))
            && (past.round, past.record) == self.log.previous()
            && has_state
    }

    /// Checks the contents of a job. `duties` checks whether it is due.
    fn judge_job(&mut self, job: &Job, now: Time) -> Verdict {
        match (job, &self.log.open) {
            (Job::SignHeader { refused, .. }, Some(open)) => {
                if open.header.repeat.is_none() && self.own.signed != Some(open.digest) {
                    let counted = self.told.allowed.as_ref().filter(|_| !self.told.pending.is_empty());
                    self.own.required = counted.map(|counted| (counted.clone(), self.floor()));
                }
                (self.own.signed, self.own.past) = (Some(open.digest), Some(open.header.previous));
                if open.header.repeat.is_some() {
                    return need(refused.is_empty(), "excludes a client from a repeat");
                }
                need(!self.is_below_floor(), "signs a header that allows more absent clients than it does")?;
                need(
                    self.awaits_evidence(now).is_none(),
                    "signs a header without waiting for a client's evidence",
                )?;
                let due =
                    self.excluded(&open.clients).ok_or("signs although it must exclude too many clients")?;
                (0..).zip(open.clients.bundles()).try_for_each(|(place, client)| {
                    let conditions =
                        [(due.contains(&client.peer), "that client is admitted, or beyond the quota")];
                    exactly(&conditions, refused.get(place), "exclude a client")
                })
            }
            (Job::MakePartial { aggregate, clients, .. }, Some(open)) => {
                let (digest, participants) =
                    open.aggregate.as_ref().ok_or("unblinds without an aggregate")?;
                let ends = participants
                    .iter_ones()
                    .filter_map(|place| Some(PadParty::from(open.clients.at(place)?.1)));
                need(
                    digest == aggregate && ends.eq(clients.iter().copied()),
                    "unblinds a set of clients that differs from the participants",
                )?;
                self.own.unblinded = Some(open.digest);
                let promise = self.own.promise.replace(Promise::Unblinding);
                need(promise.is_some(), "unblinds a round whose header it has not signed")?;
                need(promise == Some(Promise::Signed), "unblinds a round that it has already dealt with")
            }
            (Job::Approve { bundle, .. }, _) => {
                let mut offers = self.told.offer.iter().chain(self.failover.offers.get(&bundle.peer));
                need(offers.any(|offer| offer == bundle), "approves a bundle that is not on offer")?;
                need(self.told.links.contains_key(&bundle.peer), "approves an aggregator that is not linked")
            }
            _ => self.judge_key_job(job, now),
        }
    }

    /// A boot key countersigns the server's header signatures, its disclaimers, and the records of its partials.
    fn judge_countersigning(&self, turn: &Turn<'_>) -> Verdict {
        let is_due = |effect: &&Effect| match effect {
            Effect::Work(Job::SignHeader { .. } | Job::Disclaim { .. }) => true,
            Effect::Report(Report::Applied(told)) | Effect::Past(Report::Applied(told)) => {
                matches!(told, Transition::RoundFinalized { record, .. } if self.own.unblinded == Some(record.header))
            }
            _ => false,
        };
        let due = if self.own.has_boot_key { turn.effects.iter().filter(is_due).count() } else { 0 };
        let requested = turn.jobs().filter(|job| matches!(job, Job::Countersign(_))).count();
        need(requested == due, "requests other countersignatures than those of what it has made")
    }

    fn judge_stop(&mut self, turn: &Turn<'_>) -> Verdict {
        self.own.stopped = turn.effects.iter().any(|effect| matches!(effect, Effect::Stopped));
        let Some(since) = self.told.stop else { return need(!self.own.stopped, "stops by itself") };
        let (has_left, is_needed) = (!self.takes_part(), self.told.leads && self.log.voters.len() > 1);
        let hands_over = turn.effects.iter().any(|effect| matches!(effect, Effect::HandOver));
        let conditions = [
            (has_left, "it still takes part in rounds"),
            (is_needed, "it does not lead other voters"),
            (!self.own.handed_over, "it has already done so"),
        ];
        exactly(&conditions, hands_over, "transfer leadership")?;
        self.own.handed_over |= hands_over;
        let is_free = has_left && !is_needed && self.own.disclaiming.is_empty();
        turn.at(if is_free { since } else { since.after(self.config.stop_budget) }, self.own.stopped, "end")
    }

    /// When the open round began, for its deadline. A new leader restarts it.
    fn round_began(&self) -> Time {
        self.own.round_at.max(self.own.elected_at)
    }

    fn step_began(&self) -> Time {
        self.round_began().max(self.own.advanced_at)
    }

    fn round_deadline(&self) -> Time {
        self.round_began().after(self.config.round_deadline)
    }

    /// The aggregator's report that the open round has too few envelopes.
    fn turnout(&self) -> Option<&Turnout> {
        self.told
            .turnout
            .as_ref()
            .filter(|it| self.log.open.as_ref().is_some_and(|open| open.digest == it.header))
    }

    /// What the open round lacks.
    fn lack(&self) -> Abandonment {
        match &self.log.open {
            Some(open) if !open.unsigned.is_empty() => Abandonment::Unsigned,
            Some(open) if open.aggregate.is_some() => Abandonment::MissingPartial,
            _ if self.turnout().is_some() && self.told.aggregate.is_none() => Abandonment::TooFewEnvelopes,
            _ => Abandonment::NoAggregate,
        }
    }

    fn linked_servers(&self) -> Vec<PeerId> {
        self.told.links.iter().filter(|(_, role)| **role == Role::Server).map(|(peer, _)| *peer).collect()
    }

    /// The servers that the open round waits for.
    fn awaited(&self) -> &[PeerId] {
        self.log
            .open
            .as_ref()
            .map_or(&[], |open| if open.aggregate.is_some() { &open.blinding } else { &open.unsigned })
    }

    /// The log's aggregator, if it is linked.
    fn aggregator(&self) -> Option<PeerId> {
        self.log.aggregator.filter(|peer| self.told.links.contains_key(peer))
    }

    fn standing(&self) -> Option<AnnouncedState> {
        self.log.servers.get(&self.config.me).map(|own| own.said.standing)
    }

    fn takes_part(&self) -> bool {
        self.standing().is_some_and(|standing| standing != AnnouncedState::Departed)
    }

    fn is_registered(&self) -> bool {
        self.own.key.as_ref().is_some_and(|(own, _)| self.log.present().any(|bundle| bundle == own))
    }
}

/// Appends an item, and drops the oldest ones beyond `most`.
fn keep<T>(kept: &mut VecDeque<T>, item: T, most: usize) {
    kept.push_back(item);
    kept.drain(..kept.len().saturating_sub(most));
}
