//! The reference model of an aggregator: what it folds, forwards and registers.
//!
//! The model relies on the aggregator's own choice of trusted servers.

mod extension;
mod relays;
mod series;

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::aggregator::{Config, STAND_BY};
use zipnet_core::machine::{Done, Input, Job};
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, Envelope, Header, LiveHeader, Message, Record, RecordSignature};
use zipnet_core::wire::registry::ClientRegistry;

use self::extension::Extension;
use self::relays::Relays;
use self::series::Absentees;
use super::log::sound;
use super::signatures::is_signed;
use super::turn::{PAUSE_MAX, Turn, Verdict, exactly, need};
use super::words::{are_most, is_farewell, is_live, roster, signatures, signers};

const REGISTRIES_KEPT: usize = 8;
/// For how many rounds an aggregator is guaranteed to keep records and disclaimers.
const ROUNDS_KEPT: u64 = 32;

#[derive(Debug)]
pub(super) struct Aggregator {
    config: Config,
    /// The linked servers, and whether each has sent a message about the served log.
    servers: LiteMap<PeerId, bool>,
    /// The servers that have told it to stand by.
    standby_of: BTreeSet<PeerId>,
    clients: LiteMap<PeerId, Client>,
    relays: Relays,
    allowed: Option<BTreeSet<PeerId>>,
    newest: LiteMap<LogId, Round>,
    log: Log,
    absentees: Absentees,
    stopped: bool,
}

#[derive(Debug, Default)]
struct Client {
    bundle: Option<Bundle>,
    asked_at: Option<Time>,
}

/// What it knows of the log that it serves.
#[derive(Debug, Default)]
struct Log {
    id: Option<LogId>,
    registries: Vec<ClientRegistry>,
    /// Whether the registered or linked clients have changed since the registry was last checked.
    is_stirred: bool,
    /// Since when each registered client has been unlinked, and whether a linked client awaits registration.
    absent: LiteMap<PeerId, Time>,
    lacks_client: bool,
    /// A registered client is not on the allow-list.
    has_unlisted: bool,
    /// When it last worked on the registry, or had a reason to wait.
    busy_at: Time,
    fold: Option<Fold>,
    /// The newest header of another aggregator that it has kept as a standby.
    followed: Option<Digest>,
    /// The servers that have not yet disclaimed each header.
    undisclaimed: BTreeMap<(Round, Digest), Vec<PeerId>>,
    records: BTreeMap<Round, (Record, Digest, BTreeSet<PeerId>)>,
    farewells: BTreeSet<PeerId>,
}

#[derive(Debug)]
struct Fold {
    header: Header,
    digest: Digest,
    since: Time,
    clients: Option<ClientRegistry>,
    refused: BTreeSet<u32>,
    heard: BTreeSet<u32>,
    declined: BTreeSet<u32>,
    /// The relay or aggregator through which each client takes part in this series, where known.
    paths: BTreeMap<u32, PeerId>,
    /// The clients that each relay was told to fold in this round.
    assigned: LiteMap<PeerId, BTreeSet<u32>>,
    /// How many envelopes it needs.
    floor: usize,
    /// Clients that have missed a repeat, as long as the floor does not need them.
    left_out: BTreeSet<PeerId>,
    /// Its deadline has passed.
    is_late: bool,
    extension: Extension,
    stage: Stage,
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
        let (servers, standby_of, clients, newest, log) = Default::default();
        Self {
            config: config.clone(),
            servers,
            standby_of,
            clients,
            relays: Relays::default(),
            allowed: None,
            newest,
            log,
            absentees: Absentees::default(),
            stopped: false,
        }
    }

    pub(super) fn allow(&mut self, clients: &BTreeSet<PeerId>) {
        (self.allowed, self.log.is_stirred) = (Some(clients.clone()), true);
    }

    pub(super) fn serve(&mut self, id: Option<LogId>, registry: Option<&ClientRegistry>) {
        if self.log.id != id {
            self.log = Log { id, ..Log::default() };
            self.servers.iter_mut().for_each(|(_, speaks)| *speaks = false);
        }
        let known = &mut self.log.registries;
        if known.last() != registry {
            known.retain(|old| registry.is_some_and(|new| old.version() < new.version()));
            known.extend(registry.cloned());
            known.drain(..known.len().saturating_sub(REGISTRIES_KEPT));
            self.log.is_stirred = true;
        }
    }

    pub(super) fn judge(&mut self, turn: &Turn<'_>) -> Verdict {
        self.stopped |= matches!(turn.common, Some(Input::Stop));
        match (turn.common, &turn.received) {
            _ if self.stopped => return Ok(()),
            (Some(Input::Linked { peer, role: Role::Server }), _) => _ = self.servers.insert(*peer, false),
            (Some(Input::Linked { peer, role: Role::Client }), _) => self.greet(*peer, turn)?,
            (Some(Input::Unlinked { peer }), _) => {
                self.servers.remove(peer);
                self.standby_of.remove(peer);
                self.log.is_stirred |= self.clients.remove(peer).is_some();
            }
            (Some(Input::Done(Done::BundleMade(_))), _) => {
                self.servers.iter_mut().for_each(|(_, speaks)| *speaks = false)
            }
            (Some(Input::Done(Done::AggregateSigned(_))), _) => {
                if let Some(fold) = &mut self.log.fold {
                    fold.stage = Stage::Forwarding(
                        roster(&fold.header).into_iter().map(|server| (server, turn.now)).collect(),
                    );
                }
            }
            (_, Some((from, message))) if self.clients.contains_key(from) => {
                self.hear_client(*from, message, turn)?
            }
            (_, Some((from, message))) if self.servers.contains_key(from) => {
                self.hear_server(*from, message, turn)?
            }
            _ => {}
        }
        self.follow_relays(turn)?;
        self.judge_fold(turn)?;
        self.judge_assignments(turn)?;
        self.judge_registry(turn)
    }

    fn greet(&mut self, client: PeerId, turn: &Turn<'_>) -> Verdict {
        self.clients.entry(client).or_default().asked_at = None;
        self.log.is_stirred = true;
        let is_told = turn.tells(&client, |told| matches!(told, Message::Retired { .. }));
        need(is_told || self.log.farewells.is_empty(), "fails to send retirement notices to a new client")?;
        self.tells_disclaimers(client, Round(0), turn)
    }

    fn tells_disclaimers(&self, client: PeerId, first: Round, turn: &Turn<'_>) -> Verdict {
        let newest =
            self.log.undisclaimed.iter().rfind(|((round, _), missing)| *round >= first && missing.is_empty());
        let is_told =
            newest.is_none_or(|((_, header), _)| turn.tells(&client, |told| disclaims(told, *header)));
        need(is_told, "fails to send the newest disclaimers to a client")
    }

    fn tells_all(&self, turn: &Turn<'_>, what: &str, is_it: impl Fn(&Message) -> bool) -> Verdict {
        exactly(
            &[],
            self.clients.keys().chain(&self.relays.linked).all(|client| turn.tells(client, &is_it)),
            what,
        )
    }

    /// Checks that a message is forwarded to all clients and relays. A standby sends records only on request.
    fn forwards(&self, turn: &Turn<'_>, what: &str, is_it: impl Fn(&Message) -> bool) -> Verdict {
        let is_standby =
            !self.standby_of.is_empty() && self.log.registries.is_empty() && self.log.fold.is_none();
        if is_standby { Ok(()) } else { self.tells_all(turn, what, is_it) }
    }

    fn hear_client(&mut self, from: PeerId, message: &Message, turn: &Turn<'_>) -> Verdict {
        let client = self.clients.entry(from).or_default();
        match message {
            Message::Envelope(envelope) => {
                if let Some(fold) = self.log.fold.as_mut().filter(|fold| fold.stage == Stage::Folding) {
                    // The client may have been assigned to a relay before it learned of that.
                    let is_relayed = self.relays.is_used && turn.refusal() == Some(Refused::NotAggregator);
                    let place = fold.place_of(&from, envelope).filter(|_| !is_relayed);
                    place.iter().try_for_each(|place| fold.takes(*place, self.config.me))?;
                    fold.heard.extend(place);
                }
            }
            Message::Declined { header, .. } => {
                if let Some(fold) = self.log.fold.as_mut().filter(|fold| fold.digest == *header) {
                    fold.declined.extend(fold.clients.as_ref().and_then(|clients| clients.index_of(&from)));
                }
            }
            Message::Bundle(bundle) => {
                if self.allowed.as_ref().is_some_and(|allowed| !allowed.contains(&from)) {
                    need(
                        turn.tells(&from, is_barring),
                        "fails to notify a client that is not on its allow-list",
                    )?;
                }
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
                if client.bundle.replace(bundle.clone()).as_ref() != Some(bundle) {
                    self.log.is_stirred = true;
                    let folds = self.log.fold.as_ref().is_some_and(|fold| {
                        fold.stage == Stage::Folding
                            && fold.clients.is_some()
                            && !fold.left_out.contains(&from)
                    });
                    let shows = turn.tells(&from, |told| matches!(told, Message::LiveFor { .. }));
                    need(
                        shows || !folds || registered != Some(bundle) || self.relays.has_served(&from),
                        "fails to send the live round to a client that reconnected",
                    )?;
                }
            }
            Message::RecordsWanted { from: first }
                if client.asked_at.is_none_or(|at| at.after(self.config.resend) <= turn.now) =>
            {
                client.asked_at = Some(turn.now);
                let is_sent = turn.tells(
                    &from,
                    |told| matches!(told, Message::Record { record, .. } if record.round == *first),
                );
                need(
                    is_sent || !self.log.records.contains_key(first),
                    "fails to send a record that a client asks for",
                )?;
                self.tells_disclaimers(from, *first, turn)?;
            }
            Message::RecordsWanted { .. } => {
                need(!turn.tells(&from, |told| !signatures(told).is_empty()), "answers a client too often")?
            }
            _ => {}
        }
        Ok(())
    }

    fn hear_server(&mut self, from: PeerId, message: &Message, turn: &Turn<'_>) -> Verdict {
        let spoken = match message {
            Message::Live(live) => Some(live.header.log),
            Message::Registry { log, .. } => Some(*log),
            Message::RegistryChanged { batch, .. } => Some(batch.log),
            _ => None,
        };
        if spoken.is_some() {
            self.servers.insert(from, spoken == self.log.id && turn.refusal().is_none());
        }
        match (message, turn.refusal()) {
            (Message::Live(live), None) => self.open(from, live, turn)?,
            (Message::BundleRefused { reason: STAND_BY, .. }, None) => _ = self.standby_of.insert(from),
            (Message::Live(LiveHeader { header, .. }), Some(Refused::WrongRound | Refused::Equivocation)) => {
                need(
                    self.newest.get(&header.log) >= Some(&header.round),
                    "refuses a header that is newer than all others",
                )?;
            }
            // It may have accepted a prefix of a list that it refuses.
            (Message::Disclaimed { disclaimers }, Some(_)) => {
                self.log
                    .undisclaimed
                    .retain(|(_, header), _| disclaimers.iter().all(|one| one.header != *header));
            }
            (_, Some(_)) => {}
            (Message::AggregateApplied { round, header }, None) => {
                if let Some(fold) = &mut self.log.fold
                    && let Stage::Forwarding(missing) = &mut fold.stage
                    && (fold.header.round, fold.digest) == (*round, *header)
                {
                    missing.remove(&from);
                }
            }
            (Message::Record { record, signatures }, None) => self.record(record, signatures, turn)?,
            (Message::RecordSigned { signatures }, None) => self.sign(signatures, turn)?,
            (Message::Retired { announcements }, None) => {
                for said in announcements {
                    if Some(said.log) == self.log.id
                        && is_farewell(said)
                        && self.log.farewells.insert(said.server)
                    {
                        self.tells_all(turn, "forward a retirement notice", |told| {
matches!(told, Message::Retired { announcements } if announcements.iter().any(|one| one.server == said.server))
                        })?;
                    }
                }
            }
            (Message::Disclaimed { disclaimers }, None) => {
                for one in disclaimers.iter().filter(|one| Some(one.log) == self.log.id && is_signed(*one)) {
                    let Some(missing) = self.log.undisclaimed.get_mut(&(one.round, one.header)) else {
                        continue;
                    };
                    if missing.extract_if(.., |server| *server == one.server).count() > 0
                        && missing.is_empty()
                    {
                        self.tells_all(turn, "forward disclaimers", |told| disclaims(told, one.header))?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn open(&mut self, from: PeerId, live: &LiveHeader, turn: &Turn<'_>) -> Verdict {
        if self.log.fold.as_ref().is_some_and(|fold| fold.header == live.header) {
            return Ok(());
        }
        let (log, header, digest) = (&mut self.log, &live.header, live.header.digest());
        if log.followed == Some(digest) {
            return Ok(());
        }
        let is_own = header.aggregator == self.config.me;
        let fits = (Some(header.log), header.params) == (log.id, self.config.params);
        need(fits && (is_own || self.standby_of.contains(&from)), "accepts a header that is not its own")?;
        need(is_live(live, digest), "accepts a header that is not live")?;
        need(
            self.newest.insert(header.log, header.round) < Some(header.round),
            "goes back to an earlier round",
        )?;
        let oldest = Round(header.round.0.saturating_sub(ROUNDS_KEPT));
        log.records.retain(|round, _| *round >= oldest);
        log.undisclaimed.retain(|(round, _), _| *round >= oldest);
        log.undisclaimed.insert((header.round, digest), roster(header));
        let refused = live.signatures.iter().flat_map(|one| one.refused.iter_ones()).collect();
        let previous = log.fold.take();
        let fate = previous.as_ref().map(|it| (&it.extension, header.previous.round >= it.header.round));
        log.fold = is_own.then(|| Fold {
            header: header.clone(),
            digest,
            since: turn.now,
            clients: None,
            refused,
            heard: BTreeSet::new(),
            declined: BTreeSet::new(),
            paths: BTreeMap::new(),
            assigned: LiteMap::new(),
            floor: header.min_participants.max(1) as usize,
            left_out: BTreeSet::new(),
            is_late: false,
            extension: Extension::new(turn.now, self.config.fold_deadline, fate),
            stage: Stage::Folding,
        });
        if let Some(fold) = &mut log.fold {
            if header.repeat.is_none() {
                self.relays.begin_series();
            }
            previous.iter().try_for_each(|previous| self.absentees.note(previous, turn))?;
            if header.repeat.is_some() {
                fold.clients = fold.repeat(previous);
                fold.shows(self.clients.keys().filter(|client| !self.relays.has_served(client)), turn)?;
            }
        }
        if !is_own {
            need(log.registries.is_empty(), "keeps its registry as a standby")?;
            (log.followed, log.absent) = (Some(digest), LiteMap::new());
        }
        let last = header.previous.round;
        let has_last = last <= oldest
            || log.records.get(&last).is_some_and(|(record, _, signed)| signed.len() == record.servers.len());
        need(
            has_last || turn.says(|sent| matches!(sent, Message::RecordsWanted { from } if *from <= last)),
            "fails to ask for the last record",
        )
    }

    fn record(&mut self, record: &Record, signatures: &[RecordSignature], turn: &Turn<'_>) -> Verdict {
        if self
            .newest
            .get(&record.log)
            .is_some_and(|newest| record.round.0 < newest.0.saturating_sub(ROUNDS_KEPT))
        {
            return Ok(());
        }
        if let Some((known, ..)) = self.log.records.get(&record.round) {
            need(known == record, "accepts a second record of a round")?;
            return self.sign(signatures, turn);
        }
        let digest = record.digest();
        let signed = signers(signatures, record, digest);
        need(
            Some(record.log) == self.log.id && are_most(signed.len(), record.servers.len()),
            "accepts a record without enough signatures",
        )?;
        self.log.records.insert(record.round, (record.clone(), digest, signed));
        if let Some(fold) = self.log.fold.as_mut().filter(|fold| fold.digest == record.header) {
            fold.stage = Stage::Over;
        }
        self.forwards(turn, "forward a record", |told| matches!(told, Message::Record { .. }))
    }

    fn sign(&mut self, more: &[RecordSignature], turn: &Turn<'_>) -> Verdict {
        let known = more.first().and_then(|first| {
            self.log.records.get_mut(&first.round).filter(|(_, digest, _)| *digest == first.record)
        });
        let Some((record, digest, signed)) = known else { return Ok(()) };
        let (before, all) = (signed.len(), record.servers.len());
        signed.extend(signers(more, record, *digest));
        if before < all && signed.len() == all {
            self.forwards(turn, "forward the last signatures of a record", |told| {
                signatures(told).len() == all
            })?;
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
                    self.absentees.leave_out(fold, turn)?;
                    fold.shows(self.clients.keys(), turn)?;
                }
                fold.is_late = fold.since.after(self.config.fold_deadline) <= turn.now;
                let is_direct =
                    |client: &PeerId| self.clients.contains_key(client) && !self.relays.has_served(client);
                fold.judge_left_out(is_direct, turn)?;
                let excluded = fold.refused.len() + fold.left_out.len();
                let due = match fold.heard.len() {
                    heard if heard < fold.floor => Time::NEVER,
                    heard => fold.extension.due(
                        turn.now,
                        heard,
                        (fold.header.clients.count as usize).saturating_sub(excluded),
                    ),
                };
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
                turn.at(due, folded.is_some(), "end the fold")
            }
            Stage::Forwarding(missing) if !are_most(servers - missing.len(), servers) => missing
                .iter_mut()
                .filter(|(server, _)| self.servers.contains_key(server))
                .try_for_each(|(server, due)| {
                    if turn.tells(server, |told| matches!(told, Message::Aggregate(_))) {
                        *due = turn.now.after(self.config.resend * PAUSE_MAX);
                    }
                    turn.by(*due, "send the aggregate")
                }),
            Stage::Forwarding(_) | Stage::Signing | Stage::Over => need(
                !turn.says(|sent| matches!(sent, Message::Aggregate(_))),
                "sends an aggregate when none is due",
            ),
        }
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
            return need(
                expire.iter().all(|(client, _)| is_due(client) || !is_listed(client)),
                "expires a client too early",
            );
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
        if !servers.values().any(|speaks| *speaks) {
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
    fn shows<'a>(&self, linked: impl Iterator<Item = &'a PeerId>, turn: &Turn<'_>) -> Verdict {
        let Some(pinned) = &self.clients else { return Ok(()) };
        let shows = |client| {
            turn.tells(
                client,
                |told| matches!(told, Message::LiveFor { place, .. } if *place == pinned.proof(client)),
            )
        };
        need(
            linked.filter(|client| !self.left_out.contains(client)).all(shows),
            "fails to send a client its position in a live round",
        )
    }

    /// A client's position in the registry, if its envelope is valid.
    fn place_of(&self, client: &PeerId, envelope: &Envelope) -> Option<u32> {
        let (header, clients) = (&self.header, self.clients.as_ref()?);
        let fits = (envelope.log, envelope.round, envelope.header) == (header.log, header.round, self.digest)
            && (envelope.epoch, envelope.body.len())
                == (clients.get(client)?.epoch, header.params.vector_bytes());
        clients
            .index_of(client)
            .filter(|place| fits && !self.refused.contains(place) && !self.left_out.contains(client))
    }
}

fn is_barring(message: &Message) -> bool {
    matches!(message, Message::BundleRefused { reason: Refused::Barred, .. })
}

fn disclaims(message: &Message, header: Digest) -> bool {
    matches!(message, Message::Disclaimed { disclaimers } if disclaimers.iter().all(|one| one.header == header))
}
