//! The reference model of a server: what it signs, proposes and sends, and when.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use litemap::LiteMap;
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::machine::{self, Done, Effect, Job, Report};
use zipnet_core::server::{Config, Input};
use zipnet_core::step::{self, Step};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Bundle, Command, Header, Message, Previous, RosterServer,
};
use zipnet_core::wire::registry::ClientRegistry;

use super::log::{Change, Log};
use super::turn::{Broken, Turn, Verdict, exactly, need, obstacle};
use super::words::{are_most, refused_max, roster, signatures};
use crate::hash;

mod duties;
mod failover;
mod series;

use self::duties::Deed;
use self::failover::Failover;

/// After this many failed probes, a server counts as unreachable.
const PROBES: u32 = 3;

/// How many snapshots are kept per server. A slow disk or follower may lag this far.
const SNAPSHOTS_KEPT: usize = 8;

/// The newest snapshots of each node: the hash, the state, and the last round in it that came from a peer.
pub(super) type Snapshots = BTreeMap<usize, VecDeque<(Digest, Log, Round)>>;

#[derive(Debug)]
pub(super) struct Server {
    config: Config,
    log: Log,
    told: Told,
    own: Own,
    failover: Failover,
}

/// What a process has heard from its operator, its links and consensus.
#[derive(Debug, Default)]
struct Told {
    links: LiteMap<PeerId, Role>,
    failures: LiteMap<PeerId, u32>,
    leads: bool,
    caught_up: bool,
    retire: bool,
    stop: Option<Time>,
    unwanted: BTreeSet<PeerId>,
    allowed: Option<BTreeSet<PeerId>>,
    verdicts: LiteMap<PadParty, bool>,
    /// The servers that its operator has declared dead, and since when other servers have reported each as dead.
    dead: BTreeSet<PeerId>,
    reported: LiteMap<PeerId, Time>,
    entrusted: LiteMap<PeerId, Announcement>,
    /// The aggregators that offered themselves while the log had no other one.
    first_come: BTreeSet<PeerId>,
    /// The aggregator that was in use when its operator named another one, until a round of that one opens.
    outgoing: Option<PeerId>,
    /// A header under which, by the aggregator's count, too few clients are left: for the floor, or for a repeat.
    hopeless: Option<Digest>,
    /// The last header under which the aggregator has reported too few envelopes.
    lacking: Option<Digest>,
    /// Since when it has held an aggregate that is not in the log.
    aggregate: Option<Time>,
}

/// What the process has observed and done itself.
#[derive(Debug, Default)]
struct Own {
    key: Option<(Bundle, Time)>,
    /// `None` unless it may take part in the open round.
    promise: Option<Promise>,
    /// The last header that it has begun to sign.
    signed: Option<Digest>,
    /// The `previous` field of the last header that it has signed.
    past: Option<Previous>,
    followed: Option<Round>,
    adopted: Round,
    /// When it last saw a first round opened, was elected, saw a round finalized, and saw a series begin.
    opened_at: Option<Time>,
    elected_at: Time,
    finalized_at: Time,
    series_at: Time,
    newcomer: bool,
    /// The servers that have ever kept a round waiting.
    late: BTreeSet<PeerId>,
    disclaiming: BTreeSet<Digest>,
    disclaimed: Option<Digest>,
    /// The last record that it has sent to the aggregator, and whether that had all signatures.
    published: Option<(Digest, bool)>,
    tried: LiteMap<Deed, Time>,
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
            told: Told::default(),
            own: Own::default(),
            failover: Failover::new(config),
        }
    }

    pub(super) fn allow(&mut self, clients: &BTreeSet<PeerId>) {
        self.told.allowed = Some(clients.clone());
    }

    /// The bundles in the model's log are all verified, so only the id matters.
    fn is_unlisted(&self, client: &PeerId) -> bool {
        self.told.allowed.as_ref().is_some_and(|allowed| !allowed.contains(client))
    }

    /// How many clients of a registry are not on the allow-list; `None` if they exceed the quota.
    fn unlisted(&self, clients: &ClientRegistry) -> Option<usize> {
        if self.told.allowed.is_none() {
            return Some(0);
        }
        let (kept_out, quota) = (self.log.kept_out(&self.config.me), refused_max(clients.len()));
        let unlisted = || clients.iter().filter(|(client, _)| self.is_unlisted(client));
        let more = unlisted().filter(|(client, _)| !kept_out.contains(*client)).count();
        Some(unlisted().count()).filter(|all| *all <= quota && more <= quota.saturating_sub(kept_out.len()))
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
        }
        let kept = snapshots.entry(node).or_default();
        kept.push_back((name, self.log.clone(), own.adopted));
        kept.drain(..kept.len().saturating_sub(SNAPSHOTS_KEPT));
        Ok(true)
    }

    pub(super) fn judge(&mut self, turn: &Turn<'_>) -> Verdict {
        let step::Input::Server(input) = turn.input else { return Ok(()) };
        self.failover.hear(input, turn);
        self.hear(input, turn)?;
        self.follow_aggregator();
        if self.own.stopped {
            return Ok(());
        }
        self.told.entrusted.retain(|_, said| self.log.allows_word(said, said.standing).is_ok());
        self.judge_key(turn)?;
        turn.jobs().try_for_each(|job| self.judge_job(job, turn.now))?;
        self.judge_stop(turn)?;
        if self.own.stopped {
            return Ok(());
        }
        self.judge_deeds(turn)?;
        self.judge_approvals(turn)?;
        self.judge_publication(turn)
    }

    fn hear(&mut self, input: &Input, turn: &Turn<'_>) -> Verdict {
        let told = &mut self.told;
        match input {
            Input::Common(machine::Input::Tick | machine::Input::Exchanged { .. })
            | Input::Answered { .. }
            | Input::StartLog { .. } => {}
            Input::Common(machine::Input::Received { .. }) => return self.receive(turn),
            Input::Common(machine::Input::Linked { peer, role }) => return self.link(*peer, *role, turn),
            Input::Common(machine::Input::Unlinked { peer }) => _ = told.links.remove(peer),
            Input::Common(machine::Input::Done(done)) => return self.finish(done, turn),
            Input::Common(machine::Input::Stop) => told.stop = told.stop.or(Some(turn.now)),
            Input::ProbesFailed { peer, failures } => _ = told.failures.insert(*peer, *failures),
            Input::Unlocated { peer } => _ = told.failures.insert(*peer, PROBES),
            Input::Committed { command, .. } => {
                return wire::decode_command(command).map_or(Ok(()), |command| self.apply(&command, turn));
            }
            Input::Voters { voters } => self.log.voters.clone_from(voters),
            Input::Led { leader } => {
                let led = core::mem::replace(&mut told.leads, *leader == Some(self.config.me));
                if told.leads && !led {
                    (self.own.elected_at, self.own.published) = (turn.now, None);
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
            }
            Input::ClientJudged { .. } => {}
            Input::Refuse { clients } => told.unwanted.clone_from(clients),
        }
        Ok(())
    }

    fn link(&mut self, peer: PeerId, role: Role, turn: &Turn<'_>) -> Verdict {
        self.told.links.insert(peer, role);
        self.told.failures.remove(&peer);
        self.lives(&peer);
        if self.log.aggregator != Some(peer) {
            return Ok(());
        }
        self.own.published = None;
        self.tells_live(turn)?;
        self.tells_farewell(turn)?;
        self.tells_disclaimer(turn)
    }

    fn lives(&mut self, server: &PeerId) {
        self.told.dead.remove(server);
        self.told.reported.remove(server);
    }

    fn receive(&mut self, turn: &Turn<'_>) -> Verdict {
        let Some((from, message)) = &turn.received else { return Ok(()) };
        let (told, log) = (&mut self.told, &self.log);
        let is_server = told.links.get(from) == Some(&Role::Server);
        match message {
            Message::Propose(command) => {
                let is_server = is_server && !log.retired.contains(from);
                let is_valid = || log.allows(&self.config.committee, command).is_ok();
                if let Command::DepartServer(said) | Command::RetireServer(said) = command
                    && is_server
                    && said.server == *from
                    && is_valid()
                {
                    told.entrusted.insert(*from, *said);
                }
                let may = match command {
                    Command::StartLog { .. } | Command::OpenRound(_) => false,
                    Command::ChangeClients(_) => is_server || log.aggregator == Some(*from),
                    _ => is_server,
                };
                if turn
                    .effects
                    .iter()
                    .any(|effect| matches!(effect, Effect::Propose(same) if same == command))
                {
                    return need(may, "forwards a proposal that its sender may not make");
                }
                need(!(may && (told.leads || !is_server) && is_valid()), "drops a valid proposal")
            }
            Message::TestifyWanted { server } => {
                if is_server
                    && log.voters.contains(from)
                    && log.servers.contains_key(server)
                    && !told.links.contains_key(server)
                {
                    told.reported.entry(*server).or_insert(turn.now);
                }
                Ok(())
            }
            Message::Aggregate(aggregate) => {
                let Some(open) = log.open.as_ref().filter(|open| open.header.aggregator == *from) else {
                    return Ok(());
                };
                if open.aggregate.is_some() {
                    let is_answered =
                        turn.tells(from, |told| matches!(told, Message::AggregateApplied { .. }));
                    return exactly(
                        &[(
                            (aggregate.round, aggregate.header) == (log.opened, open.digest),
                            "it is of another round",
                        )],
                        is_answered,
                        "acknowledge an aggregate",
                    );
                }
                if turn.refusal().is_none() {
                    told.aggregate.get_or_insert(turn.now);
                    return Ok(());
                }
                let command = Command::SubmitAggregate(aggregate.clone());
                need(log.allows(&self.config.committee, &command).is_err(), "refuses a valid aggregate")
            }
            Message::Turnout(turnout) => {
                let is_taken = turn.reports().any(|report| matches!(report, Report::TurnoutLow { .. }));
                if let Some(open) = log.open.as_ref().filter(|_| is_taken) {
                    let declined: u64 = turnout.declined.iter().map(|(_, clients)| u64::from(*clients)).sum();
                    let left =
                        u64::from(open.clients.len()).saturating_sub(declined + u64::from(turnout.absent));
                    let is_hopeless = match open.header.repeat {
                        None => left < open.header.min_participants.into(),
                        Some(_) => turnout.absent > 0 || !turnout.declined.is_empty(),
                    };
                    told.hopeless = is_hopeless.then_some(open.digest);
                    told.lacking = Some(open.digest);
                }
                Ok(())
            }
            Message::Bundle(_) => {
                told.first_come.extend(log.aggregator.is_none_or(|known| known == *from).then_some(*from));
                let is_turned_away =
                    matches!(turn.refusal(), Some(Refused::AggregatorNotConfigured | Refused::NotAggregator));
                need(
                    !is_turned_away || !self.is_named(from),
                    "rejects the aggregator that its operator configured",
                )
            }
            // It may ignore a request, but an answer must be complete.
            Message::RecordsWanted { from: first }
                if !told.leads && turn.tells(from, |told| !signatures(told).is_empty()) =>
            {
                let mut wanted =
                    log.records.iter().filter(|kept| kept.record.round >= *first && kept.unsigned.is_empty());
                let is_sent =
                    |record| turn.tells(from, |told| signatures(told).iter().any(|one| one.record == record));
                need(wanted.all(|kept| is_sent(kept.digest)), "omits a record that it was asked for")
            }
            _ => Ok(()),
        }
    }

    /// Applies the result of a keyring job.
    fn finish(&mut self, done: &Done, turn: &Turn<'_>) -> Verdict {
        let (own, open) = (&mut self.own, self.log.open.as_ref().map(|open| open.digest));
        match done {
            Done::BundleMade(bundle) => own.key = Some((bundle.clone(), turn.now)),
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
                own.disclaimed = Some(one.header);
                self.tells_standbys(turn, |told| matches!(told, Message::Disclaimed { .. }))?;
                return self.tells_disclaimer(turn);
            }
            _ => {}
        }
        Ok(())
    }

    fn apply(&mut self, command: &Command, turn: &Turn<'_>) -> Verdict {
        let (before, awaited) = (self.log.open.as_ref().map(|open| open.digest), self.awaited().to_vec());
        let was_folding =
            self.log.open.as_ref().is_some_and(|it| it.unsigned.is_empty() && it.aggregate.is_none());
        let (in_use, was_repeat) = (self.log.aggregator, self.log.series().is_some());
        let Some(changes) = self.log.enter(&self.config.committee, command, turn)? else { return Ok(()) };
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
            match change {
                Change::Live => {
                    self.tells_live(turn)?;
                    self.tells_standbys(turn, |told| matches!(told, Message::Live(_)))?;
                }
                Change::Finalized => {
                    (self.own.promise, self.own.finalized_at) = (None, turn.now);
                    if !was_repeat && self.log.series().is_some() {
                        self.own.series_at = turn.now;
                    }
                }
                Change::Abandoned => {
                    self.own.promise = None;
                    self.own.late.extend(&awaited);
                    self.failover.idle_rounds += u32::from(was_folding);
                }
                Change::Retired { server, .. } => self.lives(&server),
                Change::Aggregator | Change::Clients(_) => {
                    self.tells(turn, "of the registry", |told| {
                        matches!(told, Message::Registry { .. } | Message::RegistryChanged { .. })
                    })?;
                }
                Change::Confirmed => {}
            }
        }
        if in_use != self.log.aggregator || matches!(command, Command::SubmitAggregate(_)) {
            self.failover.idle_rounds = 0;
        }
        match command {
            Command::OpenRound(header) => {
                (self.own.newcomer, self.told.aggregate) = (false, None);
                if header.repeat.is_none() {
                    self.own.opened_at = Some(turn.now);
                }
                self.own.promise = self.suits(header, turn).then_some(Promise::Fit);
                self.told.outgoing = self.told.outgoing.filter(|_| !self.is_named(&header.aggregator));
            }
            Command::SubmitAggregate(_) => self.tells(turn, "that its aggregate was committed", |told| {
                matches!(told, Message::AggregateApplied { .. })
            })?,
            Command::RegisterServer { bundle, .. } => {
                if bundle.peer == self.config.me && self.is_registered() {
                    self.own.followed.get_or_insert(self.log.opened);
                }
                self.own.newcomer |=
                    self.log.open.as_ref().is_some_and(|open| !roster(&open.header).contains(&bundle.peer));
                self.lives(&bundle.peer);
            }
            Command::RetireServer(said) if self.log.servers.contains_key(&said.server) => {
                self.tells_farewell(turn)?
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether it may take part under a header that the log has just accepted. The log has checked the floors.
    fn suits(&self, header: &Header, turn: &Turn<'_>) -> bool {
        let past = header.previous;
        // Only the core can compute the state digest, but each record corresponds to exactly one state.
        let has_state = match self.own.past.filter(|known| known.record == past.record) {
            Some(known) => known == past,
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

    fn judge_key(&mut self, turn: &Turn<'_>) -> Verdict {
        let Some((_, made)) = self.own.key else { return Ok(()) };
        let is_idle = self.log.open.is_none()
            && !self.is_in_series()
            && self.standing() != Some(AnnouncedState::Leaving);
        let end = made.after(if is_idle { self.config.rekey_after } else { self.config.key_age_max });
        if end <= turn.now {
            (self.own.key, self.own.promise) = (None, None);
        } else if turn.effects.iter().any(|effect| matches!(effect, Effect::Stopped)) {
            return Ok(());
        }
        turn.at(end, turn.jobs().any(|job| *job == Job::ForgetKey), "wipe its round key")
    }

    /// Checks the contents of a job. `duties` checks whether it is due.
    fn judge_job(&mut self, job: &Job, now: Time) -> Verdict {
        match (job, &self.log.open) {
            (Job::MakeBundle { fresh_key, .. }, _) => need(*fresh_key, "registers with an old round key"),
            (Job::SignHeader { refused, .. }, Some(open)) => {
                (self.own.signed, self.own.past) = (Some(open.digest), Some(open.header.previous));
                match open.header.repeat {
                    None => self.judge_refusals(refused, open.clients.bundles()),
                    Some(_) => need(refused.is_empty(), "excludes a client from a repeat"),
                }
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
                let promise = self.own.promise.replace(Promise::Unblinding);
                need(promise.is_some(), "unblinds a round whose header it has not signed")?;
                need(promise == Some(Promise::Signed), "unblinds a round that it has already dealt with")
            }
            (Job::Approve { bundle, .. }, _) if self.failover.lists(&bundle.peer) => {
                need(
                    self.told.links.contains_key(&bundle.peer),
                    "approves an aggregator that is not linked",
                )?;
                self.judge_listed_approval(bundle.peer, now)
            }
            (Job::Approve { bundle, .. }, _) => {
                let may = self
                    .config
                    .aggregator
                    .map_or(self.told.first_come.contains(&bundle.peer), |chosen| chosen == bundle.peer);
                need(may, "approves an aggregator that is neither its operator's choice nor the first")?;
                need(self.told.links.contains_key(&bundle.peer), "approves an aggregator that is not linked")
            }
            (Job::Refuse { client, refuse, .. }, _) => {
                let conditions =
                    [(self.told.unwanted.contains(client), "its operator does not refuse that one")];
                exactly(&conditions, *refuse, "refuse a client")
            }
            _ => Ok(()),
        }
    }

    fn judge_refusals(&self, refused: &Bitmap, clients: &[Bundle]) -> Verdict {
        let (told, gates) = (&self.told, self.config.gates_clients);
        let has_room = self.log.kept_out(&self.config.me).len() + refused.iter_ones().count()
            < refused_max(refused.len());
        (0..).zip(clients).try_for_each(|(place, client)| {
            let is_unwanted = told.unwanted.contains(&client.peer);
            let is_unlisted = self.is_unlisted(&client.peer);
            if refused.get(place) {
                return need(
                    is_unwanted || is_unlisted || gates,
                    "excludes a client that is neither refused nor unlisted",
                );
            }
            need(!is_unlisted, "admits a client that is not on its allow-list")?;
            need(!(is_unwanted && has_room), "admits a client that its operator refuses")?;
            need(
                !gates || told.verdicts.get(&PadParty::from(client)) == Some(&true),
                "admits a client without attestation evidence",
            )
        })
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

    fn judge_publication(&mut self, turn: &Turn<'_>) -> Verdict {
        let (Some(aggregator), Some(kept), true) =
            (self.aggregator(), self.log.records.back(), self.told.leads)
        else {
            return Ok(());
        };
        let (all, state) = (kept.record.servers.len(), Some((kept.digest, kept.unsigned.is_empty())));
        if turn.tells(&aggregator, |told| signatures(told).iter().any(|one| one.record == kept.digest)) {
            self.own.published = state;
        }
        if self.own.published == state || !are_most(all - kept.unsigned.len(), all) {
            return Ok(());
        }
        let due =
            if kept.unsigned.is_empty() { turn.now } else { self.own.finalized_at.after(self.config.resend) };
        turn.by(due, "publish its newest record")
    }

    fn tells(&self, turn: &Turn<'_>, what: &str, is_it: impl Fn(&Message) -> bool) -> Verdict {
        let is_told = self.aggregator().is_none_or(|aggregator| turn.tells(&aggregator, is_it));
        if is_told { Ok(()) } else { Err(Broken::from(format!("fails to notify the aggregator {what}"))) }
    }

    fn tells_live(&self, turn: &Turn<'_>) -> Verdict {
        let mut live =
            self.log.open.iter().filter(|open| open.unsigned.is_empty() && open.aggregate.is_none());
        live.try_for_each(|_| {
            self.tells(turn, "that a round is live", |told| matches!(told, Message::Live(_)))
        })
    }

    fn tells_farewell(&self, turn: &Turn<'_>) -> Verdict {
        let Some(last) = &self.log.farewell else { return Ok(()) };
        self.tells(
            turn,
            "of a retirement notice",
            |told| matches!(told, Message::Retired { announcements } if announcements.contains(last)),
        )
    }

    fn tells_disclaimer(&self, turn: &Turn<'_>) -> Verdict {
        let Some(last) = self.own.disclaimed else { return Ok(()) };
        self.tells(turn, "of its disclaimer", |told| {
            matches!(told, Message::Disclaimed { disclaimers } if disclaimers.iter().any(|one| one.header == last))
        })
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
