//! The reference model of an aggregator: what it folds, forwards and registers.

mod batches;
pub(super) mod common;
mod extension;
mod outcomes;
mod relays;
mod replica;
mod series;
mod servers;

use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use litemap::LiteMap;
use zipnet_core::aggregator::{Config, STAND_BY};
use zipnet_core::machine::{Done, Input, Job, Report};
use zipnet_core::types::id::{Counter, Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, Envelope, Header, LiveHeader, Message, Turnout};
use zipnet_core::wire::registry::ClientRegistry;

use self::batches::Batch;
use self::common::{Envelopes, Records, is_granted, judge_malformed, judge_sender, place_of};
use self::outcomes::{Countersigned, Known};
use self::relays::Relays;
use self::replica::Replica;
use self::servers::Servers;
use super::log::sound;
use super::turn::{PAUSE_MAX, Turn, Verdict, exactly, need, obstacle};
use super::words::{are_most, is_live, roster};

const REGISTRIES_KEPT: usize = 16;

#[derive(Debug)]
pub(super) struct Aggregator {
    config: Config,
    servers: Servers,
    clients: LiteMap<PeerId, Client>,
    relays: Relays,
    allowed: Option<BTreeSet<PeerId>>,
    newest: LiteMap<LogId, Round>,
    log: Log,
    countersigned: Countersigned,
}

#[derive(Debug, Default)]
struct Client {
    bundle: Option<Bundle>,
    /// When it was last sent records on request, and the header in answer to its bundle.
    asked_at: Option<Time>,
    shown_at: Option<Time>,
}

/// What it knows of the log that it serves.
#[derive(Debug, Default)]
struct Log {
    id: Option<LogId>,
    registries: Vec<ClientRegistry>,
    replica: Replica,
    /// Whether the registered or linked clients have changed since the registry was last checked.
    is_stirred: bool,
    /// Since when each registered client has been unlinked, and whether a linked client awaits registration.
    absent: LiteMap<PeerId, Time>,
    lacks_client: bool,
    /// A registered client is not on the allow-list.
    has_unlisted: bool,
    /// When it last worked on the registry, or had a reason to wait.
    busy_at: Time,
    batch: Option<Batch>,
    /// Until when the clients that have spoiled a batch are not registered.
    deferred: BTreeMap<PeerId, Time>,
    /// By client: who has barred it since its last expiry.
    barring: BTreeMap<PeerId, batches::Barring>,
    fold: Option<Fold>,
    /// The newest headers, oldest first.
    headers: VecDeque<Known>,
    records: Records,
    farewells: LiteMap<PeerId, Counter>,
}

#[derive(Debug)]
struct Fold {
    header: Header,
    digest: Digest,
    since: Time,
    deadline: core::time::Duration,
    clients: Option<ClientRegistry>,
    refused: BTreeSet<u32>,
    heard: BTreeSet<u32>,
    envelopes: Envelopes,
    declined: BTreeMap<u32, Refused>,
    /// The declines that a relay has reported for a client before the model has learned its path.
    unassigned_declines: BTreeMap<u32, Refused>,
    /// When its turnout is sent next, and the last one that was.
    turnout_at: Time,
    turnout: Option<Turnout>,
    /// When the aggregate was last sent to all servers that lack it.
    forwarded_at: Option<Time>,
    /// The relay or aggregator through which each client takes part in this series, where known.
    paths: BTreeMap<u32, PeerId>,
    /// The clients that each relay was told to fold in this round.
    assigned: LiteMap<PeerId, BTreeSet<u32>>,
    /// How many envelopes it needs.
    floor: usize,
    /// Its deadline has passed.
    is_late: bool,
    /// When it reached its floor.
    floor_at: Option<Time>,
    stage: Stage,
}

impl Fold {
    /// How many envelopes it can still get in all. A client keeps only a header that a statement, an attestation or its
    /// own place can still make acceptable, so every other decline is final.
    fn expected(&self) -> RangeInclusive<usize> {
        let is_lost = |(place, reason): &(&u32, &Refused)| {
            let is_kept =
                [Refused::RosterTooSmall, Refused::UnfitServer, Refused::NotInRegistry].contains(reason);
            !is_kept && !self.heard.contains(place) && !self.refused.contains(place)
        };
        let known = self.declined.iter().filter(is_lost).count();
        let all = self.declined.iter().chain(&self.unassigned_declines).filter(is_lost);
        let claimed = BTreeSet::from_iter(all.map(|(place, _)| *place)).len();
        let eligible = self.eligible_count();
        eligible.saturating_sub(claimed)..=eligible.saturating_sub(known)
    }

    fn eligible_count(&self) -> usize {
        (self.header.clients.count as usize).saturating_sub(self.refused.len())
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Stage {
    Folding,
    Signing,
    /// The deadline for sending the aggregate to each server that has not acknowledged it.
    Forwarding(BTreeMap<PeerId, Time>),
    Over,
}

impl Aggregator {
    pub(super) fn new(config: &Config) -> Self {
        let (clients, newest, log, countersigned) = Default::default();
        Self {
            config: config.clone(),
            servers: Servers::new(config),
            clients,
            relays: Relays::default(),
            allowed: None,
            newest,
            log,
            countersigned,
        }
    }

    pub(super) fn allow(&mut self, clients: &BTreeSet<PeerId>) {
        (self.allowed, self.log.is_stirred) = (Some(clients.clone()), true);
    }

    pub(super) fn state(&mut self, by_operator: &[BTreeSet<PeerId>]) {
        self.servers.stated = by_operator.to_vec();
    }

    pub(super) fn serve(&mut self, id: Option<LogId>, registry: Option<&ClientRegistry>) {
        if self.log.id != id {
            self.log = Log { id, ..Log::default() };
        }
        let known = &mut self.log.registries;
        self.log.replica.before = known.last().cloned();
        if known.last() != registry {
            known.retain(|old| registry.is_some_and(|new| old.version() < new.version()));
            known.extend(registry.cloned());
            known.drain(..known.len().saturating_sub(REGISTRIES_KEPT));
            self.log.is_stirred = true;
        }
    }

    pub(super) fn judge(&mut self, turn: &Turn<'_>) -> Verdict {
        judge_malformed(turn)?;
        self.servers.follow(turn);
        match (turn.common, &turn.received) {
            (Some(Input::Linked { peer, role: Role::Client }), _) => {
                let client = self.clients.entry(*peer).or_default();
                (client.asked_at, client.shown_at, self.log.is_stirred) = (None, None, true);
                self.greets(*peer, turn)?;
            }
            (Some(Input::Unlinked { peer }), _) => {
                self.log.deferred.remove(peer);
                self.log.is_stirred |= self.clients.remove(peer).is_some();
            }
            (Some(Input::Done(Done::AggregateSigned(_))), _) => {
                if let Some(fold) = &mut self.log.fold {
                    fold.stage = Stage::Forwarding(
                        roster(&fold.header).into_iter().map(|server| (server, turn.now)).collect(),
                    );
                }
            }
            (_, Some((from, message))) => self.hear(*from, message, turn)?,
            _ => {}
        }
        need(self.log.id == self.servers.log, "does not serve the log that most trusted servers name")?;
        self.judge_countersignatures(turn)?;
        self.follow_relays(turn)?;
        self.judge_fold(turn)?;
        self.judge_turnout(turn)?;
        self.judge_assignments(turn)?;
        self.servers.judge_bundles(self.is_standby(), self.config.resend, turn)?;
        self.judge_requests(turn)?;
        self.judge_batch(turn)?;
        self.judge_replica(turn)?;
        self.judge_registry(turn)
    }

    fn is_standby(&self) -> bool {
        let Self { log, servers, .. } = self;
        log.registries.is_empty()
            && log.fold.is_none()
            && servers.standby_of.iter().any(|it| servers.trusts(it))
    }

    /// Whether a client is linked with it or with one of its relays.
    fn knows_client(&self, peer: &PeerId) -> bool {
        self.clients.contains_key(peer) || self.relays.serve(peer)
    }

    fn hear(&mut self, from: PeerId, message: &Message, turn: &Turn<'_>) -> Verdict {
        if self.relays.linked.contains_key(&from) {
            return self.hear_relay(from, message, turn);
        }
        let may_send = match message {
            Message::Bundle(_)
            | Message::Envelope(_)
            | Message::Declined { .. }
            | Message::RecordsWanted { .. } => self.knows_client(&from),
            Message::BundleRefused { reason: STAND_BY, .. } => self.servers.linked.contains_key(&from),
            Message::BundleRefused { .. }
            | Message::Live(_)
            | Message::AggregateApplied { .. }
            | Message::Registry { .. }
            | Message::RegistryChanged { .. }
            | Message::Record { .. }
            | Message::RecordSigned { .. }
            | Message::Retired { .. }
            | Message::Disclaimed { .. } => self.servers.trusts(&from),
            _ => false,
        };
        judge_sender(may_send, turn)?;
        match (may_send, self.clients.contains_key(&from)) {
            (true, true) => self.hear_client(from, message, turn),
            (true, false) => self.hear_server(from, message, turn),
            (false, _) => Ok(()),
        }
    }

    fn hear_client(&mut self, from: PeerId, message: &Message, turn: &Turn<'_>) -> Verdict {
        let client = self.clients.entry(from).or_default();
        match message {
            Message::Envelope(envelope) => {
                let Some(fold) = &mut self.log.fold else {
                    return Envelopes::default().judge(None, false, turn);
                };
                // The client may have been assigned to a relay before it learned of that.
                let is_relayed =
                    self.relays.has_served(&from) && turn.refusal() == Some(Refused::NotAggregator);
                let place = fold.place_of(&from, envelope).filter(|_| !is_relayed);
                fold.envelopes.judge(place, fold.stage == Stage::Folding, turn)?;
                if let (Some(place), Stage::Folding) = (place, &fold.stage) {
                    fold.takes(place, self.config.me)?;
                    fold.heard.insert(place);
                }
            }
            Message::Declined { header, reason, .. } => {
                if let Some(fold) = self.log.fold.as_mut().filter(|fold| fold.digest == *header) {
                    let place = fold.clients.as_ref().and_then(|clients| clients.index_of(&from));
                    let counts = |place: &u32| fold.header.repeat.is_none() || !fold.refused.contains(place);
                    fold.declined.extend(place.filter(counts).map(|place| (place, *reason)));
                }
            }
            Message::Bundle(bundle) => {
                let is_unlisted = self.allowed.as_ref().is_some_and(|allowed| !allowed.contains(&from));
                let is_barred = turn.tells(&from, is_barring);
                exactly(
                    &[(is_unlisted, "it is on the allow-list")],
                    is_barred,
                    "tell a client that it is unlisted",
                )?;
                let is_sound =
                    bundle.peer == from && sound(self.config.instance, bundle, Role::Client).is_ok();
                let registered = self.log.registries.last().and_then(|registry| registry.get(&from));
                let is_stale = |last: &Bundle| last != bundle && last.epoch >= bundle.epoch;
                if turn.refusal().is_some() {
                    let is_told = turn.tells(&from, |told| matches!(told, Message::BundleRefused { last: Some(last), .. } if is_stale(last)));
                    return need(!is_sound || is_told, "refuses a bundle without naming a later one");
                }
                need(is_sound, "accepts an invalid bundle")?;
                need(!client.bundle.iter().chain(registered).any(is_stale), "accepts an outdated bundle")?;
                let is_new = client.bundle.replace(bundle.clone()).as_ref() != Some(bundle);
                if is_new {
                    self.log.is_stirred = true;
                    self.log.deferred.remove(&from);
                }
                client.shown_at.take_if(|_| is_new && registered == Some(bundle));
                let fold = self
                    .log
                    .fold
                    .as_ref()
                    .filter(|fold| fold.stage == Stage::Folding && fold.clients.is_some());
                // During a key change, the header lists an earlier bundle of the client.
                let is_owed = (registered == Some(bundle) || fold.is_some_and(|fold| fold.lacks(&from)))
                    && is_granted(&mut client.shown_at, self.config.resend, turn.now);
                let shows = turn.tells(&from, |told| matches!(told, Message::LiveFor { .. }));
                // A relay may have passed on the same bundle before.
                let is_relayed = self.relays.has_served(&from)
                    || self.relays.has_just_passed_on(bundle, turn.now, self.config.resend);
                if !self.relays.is_used || (is_new && is_owed && !is_relayed) {
                    let conditions = [
                        (fold.is_some(), "none is open"),
                        (is_owed, "it is neither registered nor awaited, or has just got it"),
                    ];
                    exactly(&conditions, shows, "answer a client's bundle with the live round")?;
                }
            }
            Message::RecordsWanted { from: first } => {
                let first = is_granted(&mut client.asked_at, self.config.resend, turn.now).then_some(*first);
                self.answers(from, first, turn)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn hear_server(&mut self, from: PeerId, message: &Message, turn: &Turn<'_>) -> Verdict {
        let spoken = match message {
            Message::Live(live) => Some(live.header.log),
            Message::Registry { log, version, counter, .. } if version.0.max(counter.0) < u64::MAX => {
                Some(*log)
            }
            Message::RegistryChanged { batch, .. } => Some(batch.log),
            _ => None,
        };
        let is_live = matches!((message, &self.log.fold), (Message::Live(live), Some(fold)) if fold.header == live.header);
        if spoken.is_some() {
            self.servers.linked.entry(from).or_default().log = spoken;
            if !is_live {
                self.servers.choose_log();
            }
        }
        match message {
            Message::Live(_) if is_live => {
                need(turn.refusal().is_none(), "refuses the header that it folds")?
            }
            Message::Live(live) => self.judge_header(from, live, turn)?,
            Message::BundleRefused { reason: STAND_BY, last } => {
                self.servers.standby_of.insert(from);
                let is_used = self.servers.trusts(&from) && last.is_some() && *last == self.servers.bundle;
                let renews = turn.jobs().any(|job| matches!(job, Job::MakeBundle { .. }));
                exactly(
                    &[(is_used, "no trusted server says that it was used")],
                    renews,
                    "replace its bundle",
                )?;
            }
            Message::BundleRefused { reason: Refused::StaleEpoch, .. }
            | Message::BundleRefused { reason: Refused::Barred, last: Some(_) } => {}
            Message::BundleRefused { reason, .. } => {
                self.servers.standby_of.remove(&from);
                need(turn.refusal() == Some(*reason), "does not report why a server refuses its bundle")?;
            }
            Message::AggregateApplied { round, header } => {
                if let Some(fold) = &mut self.log.fold
                    && let Stage::Forwarding(missing) = &mut fold.stage
                    && (fold.header.round, fold.digest) == (*round, *header)
                {
                    missing.remove(&from);
                }
            }
            Message::Record { .. } | Message::RecordSigned { .. } => self.record(message, turn)?,
            Message::Retired { announcements } => self.retire(announcements, turn)?,
            Message::Disclaimed { disclaimers } => self.disclaim(disclaimers, turn)?,
            _ => {}
        }
        Ok(())
    }

    fn judge_header(&mut self, from: PeerId, live: &LiveHeader, turn: &Turn<'_>) -> Verdict {
        let (log, servers, header, digest) =
            (&self.log, &mut self.servers, &live.header, live.header.digest());
        if log.headers.back().is_some_and(|known| known.digest == digest) {
            return Ok(());
        }
        let mut conditions = vec![
            (
                (Some(header.log), header.params) == (log.id, self.config.params),
                "it has another log or parameters",
            ),
            (header.aggregator == self.config.me || servers.standby_of.contains(&from), "it is not its own"),
            (self.newest.get(&header.log) < Some(&header.round), "it is not of a later round"),
        ];
        conditions.push((obstacle(&conditions).is_none() && is_live(live, digest), "it is not live"));
        if obstacle(&conditions).is_none() {
            servers.linked.entry(from).or_default().header = Some(digest);
            let reporters =
                servers.trusted().filter(|(_, it)| it.header == Some(digest)).map(|(peer, _)| *peer);
            let supporters = reporters.chain(roster(header)).collect();
            let is_supported = servers.suffice(&supporters, |it| log.farewells.contains_key(it));
            conditions.push((is_supported, "too few trusted servers support it"));
        }
        exactly(&conditions, turn.refusal().is_none(), "accept a header")?;
        if turn.refusal().is_some() { Ok(()) } else { self.open(live, digest, turn) }
    }

    fn open(&mut self, live: &LiveHeader, digest: Digest, turn: &Turn<'_>) -> Verdict {
        let (header, is_own) = (&live.header, live.header.aggregator == self.config.me);
        self.newest.insert(header.log, header.round);
        self.servers.learn(&roster(header), turn)?;
        self.remember(header, digest, turn)?;
        let log = &mut self.log;
        log.batch = None;
        if header.repeat.is_none() {
            log.replica.compare(header.clients, &log.registries);
            if is_own && log.registries.iter().all(|known| known.set() != header.clients) {
                log.replica.ask_by(turn.now.after(self.config.resend));
            }
        }
        let refused = live.signatures.iter().flat_map(|one| one.refused.iter_ones()).collect();
        let previous = log.fold.take();
        let of_period = header.ticks().period().saturating_mul(2) / 3;
        let inherited = previous.as_ref().filter(|_| header.repeat.is_some()).map(|fold| fold.deadline);
        let [least, most] = [2, 6].map(core::time::Duration::from_secs);
        let deadline = self.config.fold_deadline.or(inherited).unwrap_or(of_period.clamp(least, most));
        log.fold = is_own.then(|| Fold {
            header: header.clone(),
            digest,
            since: turn.now,
            deadline,
            clients: None,
            refused,
            heard: BTreeSet::new(),
            envelopes: Envelopes::default(),
            declined: BTreeMap::new(),
            unassigned_declines: BTreeMap::new(),
            turnout_at: turn.now.after(deadline),
            turnout: None,
            forwarded_at: None,
            paths: BTreeMap::new(),
            assigned: LiteMap::new(),
            floor: header.min_participants.max(1) as usize,
            is_late: false,
            floor_at: None,
            stage: Stage::Folding,
        });
        if let Some(fold) = &mut log.fold {
            if header.repeat.is_none() {
                self.relays.begin_series(self.clients.keys());
            }
            previous.iter().try_for_each(|previous| previous.judge_missed_repeat(turn))?;
            if header.repeat.is_some() {
                fold.clients = fold.repeat(previous);
                fold.shows(self.clients.keys().filter(|client| !self.relays.has_served(client)), turn)?;
            }
        }
        if !is_own {
            need(log.registries.is_empty(), "keeps its registry as a standby")?;
            log.absent = LiteMap::new();
        }
        Ok(())
    }

    fn judge_fold(&mut self, turn: &Turn<'_>) -> Verdict {
        let Some(fold) = &mut self.log.fold else { return Ok(()) };
        let servers = fold.header.servers.len();
        match &mut fold.stage {
            Stage::Folding => {
                if fold.clients.is_none()
                    && fold.header.repeat.is_none()
                    && let Some(pinned) =
                        self.log.registries.iter().find(|registry| registry.set() == fold.header.clients)
                {
                    fold.clients = Some(pinned.clone());
                    fold.shows(self.clients.keys(), turn)?;
                }
                fold.is_late = fold.since.after(fold.deadline) <= turn.now;
                let expected = fold.expected();
                let folded = turn.jobs().find_map(|job| {
                    if let Job::SignAggregate { participants, .. } = job { Some(participants) } else { None }
                });
                if let Some(participants) = folded {
                    need(
                        participants.iter_ones().eq(fold.heard.iter().copied()),
                        "does not fold exactly the valid envelopes",
                    )?;
                    fold.stage = Stage::Signing;
                }
                let has_ended = folded.is_some();
                match fold.heard.len() {
                    heard if heard < fold.floor => turn.at(Time::NEVER, has_ended, "end the fold"),
                    heard if heard == *expected.end() => turn.at(turn.now, has_ended, "end the fold"),
                    heard if has_ended && expected.contains(&heard) => Ok(()),
                    _ => {
                        let floor_at = *fold.floor_at.get_or_insert(turn.now);
                        extension::check_end(turn, fold.since, floor_at, fold.deadline, has_ended)
                    }
                }
            }
            Stage::Forwarding(missing) if !are_most(servers - missing.len(), servers) => {
                let mut sent = turn.told(|told| matches!(told, Message::Aggregate(_)));
                for (server, due) in
                    missing.iter_mut().filter(|(server, _)| self.servers.linked.contains_key(server))
                {
                    if sent.contains(server) {
                        *due = turn.now.after(self.config.resend * PAUSE_MAX);
                    }
                    turn.by(*due, "send the aggregate")?;
                }
                if let Some(Input::Linked { peer, role: Role::Server }) = turn.common {
                    let conditions = [(self.servers.trusts(peer), "it is not trusted")];
                    exactly(
                        &conditions,
                        sent.remove(peer),
                        "send the aggregate to a server that has just linked",
                    )?;
                }
                let lacks_it = |it: &PeerId| missing.contains_key(it) || !roster(&fold.header).contains(it);
                need(
                    sent.iter().all(|it| self.servers.trusts(it) && lacks_it(it)),
                    "sends the aggregate to a server that has it or is not trusted",
                )?;
                let is_paced =
                    sent.is_empty() || is_granted(&mut fold.forwarded_at, self.config.resend, turn.now);
                need(is_paced, "repeats the aggregate too soon")
            }
            Stage::Forwarding(_) | Stage::Signing | Stage::Over => need(
                !turn.says(|sent| matches!(sent, Message::Aggregate(_))),
                "sends an aggregate when none is due",
            ),
        }
    }

    /// A fold that is below its floor tells the trusted servers what it lacks, once it is late or cannot reach the floor.
    /// It repeats that every two resend intervals.
    fn judge_turnout(&mut self, turn: &Turn<'_>) -> Verdict {
        let sent = turn.told(|told| matches!(told, Message::Turnout(_)));
        let is_short = |fold: &&mut Fold| fold.stage == Stage::Folding && fold.heard.len() < fold.floor;
        let Some(fold) = self.log.fold.as_mut().filter(is_short) else {
            return need(sent.is_empty(), "sends a turnout although no envelopes are lacking");
        };
        let expected = if sent.is_empty() { *fold.expected().end() } else { *fold.expected().start() };
        let has_declines = expected < fold.eligible_count();
        let is_hopeless = has_declines && expected < fold.floor && fold.turnout.is_none();
        let is_due = is_hopeless || fold.turnout_at <= turn.now;
        if is_due {
            fold.turnout_at = turn.now.after(self.config.resend * 2);
        }
        // A node that was Byzantine earlier in the round may have taken a single envelope for the floor.
        let is_owed = fold.heard.is_empty();
        turn.by(if is_owed { fold.turnout_at } else { Time::NEVER }, "send its turnout")?;
        if !is_due || (fold.clients.is_none() && fold.header.repeat.is_none()) {
            return need(sent.is_empty(), "sends a turnout when none is due");
        }
        let reported = turn
            .reports()
            .find_map(|it| if let Report::TurnoutLow { turnout, .. } = it { Some(turnout) } else { None });
        if !is_owed && sent.is_empty() && reported.is_none() {
            return Ok(());
        }
        need(reported.is_none() || reported != fold.turnout.as_ref(), "reports the same turnout again")?;
        let turnout = reported.cloned().or(fold.turnout.take()).ok_or("fails to report a low turnout")?;
        let receivers = turn.told(|told| matches!(told, Message::Turnout(it) if *it == turnout));
        need(receivers.iter().eq(self.servers.trusted().map(|(peer, _)| peer)), "misdirects its turnout")?;
        let is_linked = |client: &PeerId| self.clients.contains_key(client) || self.relays.serve(client);
        let is_absent = |(place, client): &(u32, PeerId)| !fold.heard.contains(place) && !is_linked(client);
        let all = fold.header.clients.count as usize;
        let absent = if fold.clients.is_some() { fold.eligible().filter(is_absent).count() } else { all };
        let mut declined = BTreeMap::<Refused, u32>::new();
        for (_, reason) in fold.declined.iter().filter(|(place, _)| !fold.heard.contains(place)) {
            *declined.entry(*reason).or_default() += 1;
        }
        // The model learns a client's path only from an assignment, and a relay may report a decline before that.
        let is_true = (turnout.envelopes as usize, turnout.absent as usize) == (fold.heard.len(), absent)
            && (self.relays.is_used || turnout.declined.iter().copied().eq(declined));
        fold.turnout = Some(turnout);
        need(is_true, "miscounts its turnout")
    }

    fn judge_registry(&mut self, turn: &Turn<'_>) -> Verdict {
        let Self { config, clients, relays, servers, allowed, log, .. } = self;
        let is_listed = |client: &PeerId| allowed.as_ref().is_none_or(|allowed| allowed.contains(client));
        let Some(registry) = log.registries.last() else { return Ok(()) };
        if core::mem::take(&mut log.is_stirred) {
            let absent =
                registry.iter().filter(|(peer, _)| !clients.contains_key(peer) && !relays.serve(peer));
            log.absent =
                absent.map(|(peer, _)| (*peer, log.absent.get(peer).copied().unwrap_or(turn.now))).collect();
            let mut bundles = clients
                .values()
                .filter_map(|client| client.bundle.as_ref())
                .chain(relays.bundles())
                .filter(|new| is_listed(&new.peer));
            log.has_unlisted = !registry.iter().all(|(client, _)| is_listed(client));
            log.lacks_client =
                bundles.any(|new| registry.get(&new.peer).is_none_or(|old| old.epoch < new.epoch));
            log.busy_at = turn.now;
        }
        let expiry = |since: &Time| since.after(config.expire_after);
        for job in turn.jobs() {
            let Job::SignBatch { register, expire, .. } = job else { continue };
            need(
                register.iter().all(|new| is_listed(&new.peer)),
                "registers a client that is not on its allow-list",
            )?;
            let is_due = |client| log.absent.get(client).is_some_and(|since| expiry(since) <= turn.now);
            for (client, _) in expire {
                let is_barred = log.barring.remove(client).is_some_and(|barring| barring.is_by_majority);
                need(is_due(client) || is_barred || !is_listed(client), "expires a client too early")?;
            }
            return Ok(());
        }
        // It requests the registry when it gives up a batch, and a barred client has to wait.
        let works = turn.sent.iter().any(|(to, sent)| match **sent {
            Message::Propose(_) | Message::RegistryWanted => true,
            Message::BundleRefused { .. } => is_listed(to),
            _ => false,
        });
        if works
            || relays::bars_listed(turn, is_listed)
            || matches!(turn.received, Some((_, Message::Registry { .. })))
        {
            log.busy_at = turn.now;
        }
        if servers.of_log().next().is_none() {
            log.busy_at = Time::NEVER;
            return Ok(());
        }
        log.busy_at = log.busy_at.min(turn.now);
        let due = if log.lacks_client || log.has_unlisted {
            log.busy_at
        } else {
            log.absent.values().min().map_or(Time::NEVER, expiry)
        };
        turn.by(due.max(log.busy_at).after(config.resend * 2 * PAUSE_MAX), "bring the registry up to date")
    }
}

impl Fold {
    /// Checks that linked clients are sent their positions, in the step in which the round's registry becomes known.
    fn shows<'a>(&self, mut linked: impl Iterator<Item = &'a PeerId>, turn: &Turn<'_>) -> Verdict {
        let Some(pinned) = &self.clients else { return Ok(()) };
        let shows = |client| {
            turn.tells(
                client,
                |told| matches!(told, Message::LiveFor { place, .. } if *place == pinned.proof(client)),
            )
        };
        need(linked.all(shows), "fails to send a client its position in a live round")
    }

    /// Whether a client may take part and has not done so yet.
    fn lacks(&self, client: &PeerId) -> bool {
        let place = self.clients.as_ref().and_then(|clients| clients.index_of(client));
        place.is_some_and(|place| !self.refused.contains(&place) && !self.heard.contains(&place))
    }

    /// A client's position in the registry, if its envelope is valid.
    fn place_of(&self, client: &PeerId, envelope: &Envelope) -> Option<u32> {
        place_of((&self.header, self.digest), self.clients.as_ref()?, (client, envelope))
            .filter(|place| !self.refused.contains(place))
    }
}

pub(super) fn is_barring(message: &Message) -> bool {
    matches!(message, Message::BundleRefused { reason: Refused::Barred, .. })
}
