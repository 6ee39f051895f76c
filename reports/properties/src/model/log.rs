//! The reference model of the replicated log: which commands are valid, and how they change the committee's state.

mod series;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use litemap::LiteMap;
use zipnet_core::committee::{Config, Transition};
use zipnet_core::machine::Report;
use zipnet_core::server::kind;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Digest, Epoch, LogId, PeerId, Role, Round, UniqueId};
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Approval, Bundle, Command, Header, Record, RosterServer,
};
use zipnet_core::wire::registry::ClientRegistry;

use self::series::Series;
use super::signatures::{is_signed, is_signed_by};
use super::turn::{Broken, Turn, Verdict, need};
use super::words::{are_most, is_roster, refused_max, roster, signers};

const RECORDS_KEPT: usize = 8;
const BARRED_ROUNDS: u64 = 16;
const CANDIDATES_MAX: usize = 8;

/// The state after the entries applied so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    pub(super) id: Option<LogId>,
    pub(super) voters: BTreeSet<PeerId>,
    pub(super) servers: LiteMap<PeerId, Member>,
    pub(super) retired: BTreeSet<PeerId>,
    pub(super) farewell: Option<Announcement>,
    pub(super) aggregator: Option<PeerId>,
    /// The epoch of every current and former aggregator.
    epochs: LiteMap<PeerId, Epoch>,
    /// The approvals since the last aggregator was chosen.
    approvals: Vec<Approval>,
    pub(super) clients: ClientRegistry,
    /// By server and client: whether the refusal still stands, and until which round the client is barred otherwise.
    bars: LiteMap<(PeerId, PeerId), (bool, Round)>,
    pub(super) opened: Round,
    pub(super) open: Option<Open>,
    pub(super) records: VecDeque<Kept>,
    series: Option<Series>,
}

#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) bundle: Bundle,
    pub(super) said: Announcement,
    pub(super) witnesses: BTreeSet<PeerId>,
    refusals: Counter,
}

#[derive(Clone, Debug)]
pub(super) struct Open {
    pub(super) header: Header,
    pub(super) digest: Digest,
    pub(super) clients: ClientRegistry,
    /// The servers whose header signature is missing, and those whose partial is.
    pub(super) unsigned: Vec<PeerId>,
    pub(super) blinding: Vec<PeerId>,
    refused: BTreeSet<u32>,
    pub(super) aggregate: Option<(Digest, Bitmap)>,
    /// In a coded instance: the XOR of the aggregate and the partials so far.
    sum: Vec<u8>,
}

impl Open {
    fn add(&mut self, body: &[u8]) {
        self.sum.iter_mut().zip(body).for_each(|(sum, byte)| *sum ^= byte);
    }
}

#[derive(Clone, Debug)]
pub(super) struct Kept {
    /// Without its broadcast, which is checked when the record is made, and which every snapshot would keep alive.
    pub(super) record: Arc<Record>,
    pub(super) digest: Digest,
    pub(super) unsigned: Vec<PeerId>,
}

/// A state transition that a command causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Live,
    Finalized,
    Abandoned,
    Confirmed,
    Retired { server: PeerId, forced: bool },
    Aggregator,
    Clients(u32),
}

impl Change {
    /// Describes the changes for a violation's message.
    fn list(changes: &[Self]) -> String {
        let words = changes.iter().map(|change| match change {
            Self::Live => "a live round".to_owned(),
            Self::Finalized => "a finalized round".to_owned(),
            Self::Abandoned => "an abandoned round".to_owned(),
            Self::Confirmed => "a confirmed record".to_owned(),
            Self::Retired { server, forced: true } => format!("the forced retirement of {}", server.short()),
            Self::Retired { server, forced: false } => format!("the retirement of {}", server.short()),
            Self::Aggregator => "a new aggregator".to_owned(),
            Self::Clients(count) => format!("{count} registered clients"),
        });
        if changes.is_empty() { "no change".to_owned() } else { words.collect::<Vec<_>>().join(" and ") }
    }

    fn told(report: &Report) -> Option<Self> {
        let Report::Applied(transition) = report else { return None };
        Some(match *transition {
            Transition::HeaderLive { .. } => Self::Live,
            Transition::RoundFinalized { .. } => Self::Finalized,
            Transition::RoundAbandoned { .. } => Self::Abandoned,
            Transition::RecordConfirmed { .. } => Self::Confirmed,
            Transition::ServerRetired { server, forced } => Self::Retired { server, forced },
            Transition::AggregatorRegistered { .. } => Self::Aggregator,
            Transition::ClientsChanged { count, .. } => Self::Clients(count),
            _ => return None,
        })
    }
}

impl Log {
    /// Applies a command, and compares the result with the server's reports. Returns `None` if the command is invalid.
    pub(super) fn enter(
        &mut self,
        config: &Config,
        command: &Command,
        turn: &Turn<'_>,
    ) -> Result<Option<Vec<Change>>, Broken> {
        let kind = kind(command);
        match (self.allows(config, command), turn.refusal()) {
            (Err(why), None) => return Err(why.after(&format!("applies {kind}, although"))),
            (Ok(()), Some(reason)) => {
                return Err(Broken::from(format!("refuses a valid {kind}: {}", reason.name())));
            }
            (Err(_), Some(_)) => return Ok(None),
            (Ok(()), None) => {}
        }
        let (due, told) = (self.apply(command), Vec::from_iter(turn.reports().filter_map(Change::told)));
        if due != told {
            let (told, due) = (Change::list(&told), Change::list(&due));
            return Err(Broken::from(format!("applies {kind} and reports {told}, but the rules give {due}")));
        }
        for report in turn.reports() {
            let Report::Applied(Transition::RoundFinalized { record, digest, .. }) = report else { continue };
            let open = self.open.take().ok_or("finalizes a round that is not open")?;
            let is_true = (record.header, record.previous) == (open.digest, self.previous().1)
                && record.servers == roster(&open.header)
                && open.aggregate == Some((record.aggregate, record.participants.clone()));
            need(is_true, "makes a record that does not follow from its round")?;
            if let Some(code) = config.params.code() {
                self.decode(&code, open, record)?;
            }
            self.records.push_back(Kept {
                record: Arc::new(Record { broadcast: Vec::new(), ..Record::clone(record) }),
                digest: *digest,
                unsigned: record.servers.clone(),
            });
            self.records.drain(..self.records.len().saturating_sub(RECORDS_KEPT));
        }
        Ok(Some(due))
    }

    /// Checks that a command is valid in this state.
    pub(super) fn allows(&self, config: &Config, command: &Command) -> Verdict {
        let signed = |is_signed| need(is_signed, "it is not signed");
        let vector =
            |body: &[u8]| need(body.len() == config.params.vector_bytes(), "its vector has the wrong length");
        match command {
            Command::StartLog { .. } => need(self.id.is_none(), "the log has already started"),
            Command::OpenRound(header) => self.allows_header(config, header),
            Command::SignHeader(one) => {
                let open = self.round(one.log, one.round, one.header)?;
                need(open.unsigned.contains(&one.server), "it is not expected")?;
                need(one.refused.len() == open.clients.len(), "it covers different clients")?;
                need(
                    open.header.repeat.is_none() || one.refused.is_empty(),
                    "it refuses clients in a repeat",
                )?;
                let named = one
                    .refused
                    .iter_ones()
                    .filter_map(|place| Some(*open.clients.at(place)?.0))
                    .collect::<BTreeSet<_>>();
                let before = self.kept_out(&one.server);
                let counted =
                    if named.is_subset(&before) { named.len() } else { named.union(&before).count() };
                need(counted <= refused_max(open.clients.len()), "it refuses too many clients")?;
                signed(is_signed(one))
            }
            Command::SubmitAggregate(one) => {
                let (open, clients) = (self.round(one.log, one.round, one.header)?, &one.participants);
                need(open.unsigned.is_empty() && open.aggregate.is_none(), "it is not expected")?;
                need(clients.len() == open.clients.len(), "it covers different clients")?;
                need(
                    clients.iter_ones().all(|place| !open.refused.contains(&place)),
                    "a refused client is in it",
                )?;
                need(clients.count_ones() >= open.header.min_participants, "it has too few participants")?;
                need(
                    self.series().is_none_or(|series| series.participants == *clients),
                    "its participants are not those of the first round",
                )?;
                vector(&one.body)?;
                signed(is_signed_by(one, &open.header.aggregator))
            }
            Command::SubmitPartial(one) => {
                let open = self.round(one.log, one.round, one.header)?;
                need(open.blinding.contains(&one.server), "it is not expected")?;
                need(
                    open.aggregate.as_ref().is_some_and(|(digest, _)| *digest == one.aggregate),
                    "it is for another aggregate",
                )?;
                vector(&one.body)?;
                signed(is_signed(one))
            }
            Command::SignRecord(one) => {
                let waits = |kept: &&Kept| kept.digest == one.record && kept.unsigned.contains(&one.server);
                let kept = self.records.iter().find(waits).ok_or("it is not expected")?;
                signed(!signers(&[*one], &kept.record, kept.digest).is_empty())
            }
            Command::RegisterServer { bundle, announcement: said } => {
                self.is(said.log)?;
                need(
                    (said.server, said.epoch, said.standing)
                        == (bundle.peer, bundle.epoch, AnnouncedState::Registered),
                    "its announcement does not match",
                )?;
                need(self.electorate().contains(&bundle.peer), "that server has no vote")?;
                if let Some(Member { said: last, .. }) = self.servers.get(&bundle.peer) {
                    need(last.epoch < said.epoch && last.counter < said.counter, "it is stale")?;
                    need(last.standing != AnnouncedState::Leaving, "that server is leaving")?;
                }
                sound(config.instance, bundle, Role::Server)?;
                signed(is_signed(said))
            }
            Command::DepartServer(said) => self.allows_word(said, AnnouncedState::Departed),
            Command::RetireServer(said) => self.allows_word(said, AnnouncedState::Leaving),
            Command::TestifyDead(one) => {
                let accused = self.member(one.log, &one.server)?;
                need(
                    one.witness != one.server && self.electorate().contains(&one.witness),
                    "the witness has no vote",
                )?;
                need(
                    one.epoch == accused.said.epoch && !accused.witnesses.contains(&one.witness),
                    "it is stale",
                )?;
                signed(is_signed(one))
            }
            Command::ApproveAggregator(one) => self.allows_approval(config, one),
            Command::ChangeClients(batch) => {
                self.is(batch.log)?;
                need(
                    batch.counter.0.checked_sub(1) == Some(self.clients.counter().0),
                    "it is not the next change",
                )?;
                signed(self.aggregator.is_some_and(|peer| is_signed_by(batch, &peer)))?;
                batch.register.iter().try_for_each(|bundle| {
                    need(
                        self.clients.get(&bundle.peer).is_none_or(|last| last.epoch < bundle.epoch),
                        "a bundle is stale",
                    )?;
                    need(!self.is_barred(&bundle.peer), "a client is barred")?;
                    sound(config.instance, bundle, Role::Client)
                })
            }
            Command::RefuseClient(one) => {
                let member = self.member(one.log, &one.server)?;
                need(
                    member.said.standing != AnnouncedState::Departed && member.refusals < one.counter,
                    "it is stale",
                )?;
                if one.refuse {
                    need(
                        self.clients.get(&one.client).is_some_and(|client| client.epoch == one.epoch),
                        "that client is not registered",
                    )?;
                    let out = self.kept_out(&one.server).union(&[one.client].into()).count();
                    need(out <= refused_max(self.clients.len()), "it refuses too many clients")?;
                }
                signed(is_signed(one))
            }
        }
    }

    fn allows_header(&self, config: &Config, header: &Header) -> Verdict {
        self.is(header.log)?;
        need(
            (header.group, header.params) == (config.group, config.params),
            "it belongs to another committee",
        )?;
        need(header.round.0 == self.opened.0 + 1, "it is not the next round")?;
        if let Some(repeat) = header.repeat {
            return self.allows_repeat(header, repeat);
        }
        need(header.clients == self.clients.set(), "it pins other clients")?;
        need(Some(header.aggregator) == self.aggregator, "it names another aggregator")?;
        let is_present =
            |listed: &RosterServer| self.present().any(|bundle| RosterServer::from(bundle) == *listed);
        need(
            is_roster(&roster(header)) && header.servers.iter().all(is_present),
            "its roster does not match the registry",
        )?;
        need(header.servers.len() >= self.roster_floor(), "its roster is too small")?;
        let floors = self.participant_floor(&roster(header))..=header.clients.count;
        if floors.contains(&header.min_participants) {
            return Ok(());
        }
        let (floor, least, most) = (header.min_participants, floors.start(), floors.end());
        Err(Broken::from(format!(
            "its floor is {floor}, while its servers require {least} and {most} clients are registered"
        )))
    }

    /// Checks that a server's announcement of its departure or retirement is valid.
    pub(super) fn allows_word(&self, said: &Announcement, standing: AnnouncedState) -> Verdict {
        let last = self.member(said.log, &said.server)?.said;
        need(said.standing == standing, "its announcement does not match")?;
        need(
            last.standing != standing && last.epoch == said.epoch && last.counter < said.counter,
            "it is stale",
        )?;
        need(is_signed(said), "it is not signed")
    }

    /// Whether a server's approval of this bundle still waits for a majority.
    pub(super) fn has_approval(&self, server: &PeerId, bundle: &Bundle) -> bool {
        self.approvals.iter().any(|one| one.server == *server && one.bundle == *bundle)
    }

    fn allows_approval(&self, config: &Config, one: &Approval) -> Verdict {
        let Approval { bundle, server, .. } = one;
        self.is(one.log)?;
        need(self.electorate().contains(server), "that server has no vote")?;
        let outdates = |other: &Approval| {
            other.bundle.peer == bundle.peer && other.bundle.epoch > bundle.epoch
                || (&other.bundle, &other.server) == (bundle, server)
        };
        need(
            self.epochs.get(&bundle.peer) < Some(&bundle.epoch) && !self.approvals.iter().any(outdates),
            "it is stale",
        )?;
        let others =
            self.approvals.iter().filter(|other| other.server == *server && other.bundle.peer != bundle.peer);
        need(others.count() < CANDIDATES_MAX, "that server approves too many aggregators")?;
        sound(config.instance, bundle, Role::Aggregator)?;
        need(is_signed(one), "it is not signed")
    }

    /// Applies a valid command.
    fn apply(&mut self, command: &Command) -> Vec<Change> {
        let mut changes = Vec::new();
        match (command, &mut self.open) {
            (Command::StartLog { log }, _) => self.id = Some(*log),
            (Command::OpenRound(header), open) => {
                self.series.take_if(|_| header.repeat.is_none());
                let next = Open {
                    header: header.clone(),
                    digest: header.digest(),
                    clients: self.series.as_ref().map_or(&self.clients, |series| &series.clients).clone(),
                    unsigned: roster(header),
                    blinding: roster(header),
                    refused: BTreeSet::new(),
                    aggregate: None,
                    sum: vec![0; header.params.code().map_or(0, |code| code.vector_bytes())],
                };
                changes.extend(open.replace(next).map(|_| Change::Abandoned));
                self.opened = header.round;
            }
            (Command::SignHeader(one), Some(open)) => {
                open.refused.extend(one.refused.iter_ones());
                changes.extend(is_last(&mut open.unsigned, &one.server).then_some(Change::Live));
            }
            (Command::SubmitAggregate(one), Some(open)) => {
                open.add(&one.body);
                open.aggregate = Some((one.digest(), one.participants.clone()))
            }
            (Command::SubmitPartial(one), Some(open)) => {
                open.add(&one.body);
                changes.extend(is_last(&mut open.blinding, &one.server).then_some(Change::Finalized))
            }
            (Command::SignHeader(_) | Command::SubmitAggregate(_) | Command::SubmitPartial(_), None) => {}
            (Command::SignRecord(one), _) => {
                for kept in self.records.iter_mut().filter(|kept| kept.digest == one.record) {
                    changes.extend(is_last(&mut kept.unsigned, &one.server).then_some(Change::Confirmed));
                }
            }
            (Command::RegisterServer { bundle, announcement }, _) => {
                let refusals = self.servers.get(&bundle.peer).map(|last| last.refusals).unwrap_or_default();
                let member = Member {
                    bundle: bundle.clone(),
                    said: *announcement,
                    witnesses: BTreeSet::new(),
                    refusals,
                };
                self.servers.insert(bundle.peer, member);
                changes.extend(self.lose(&bundle.peer));
            }
            (Command::DepartServer(said) | Command::RetireServer(said), _) => {
                let last = core::mem::replace(&mut self.known(&said.server).said, *said);
                match said.standing {
                    AnnouncedState::Leaving => self.farewell = Some(*said),
                    AnnouncedState::Departed | AnnouncedState::Registered => {
                        changes.extend(self.lose(&said.server))
                    }
                }
                changes.extend(
                    (last.standing != AnnouncedState::Registered).then(|| self.retire(said.server, false)),
                );
            }
            (Command::TestifyDead(one), _) => {
                let others = &self.electorate() - &[one.server].into();
                let accused = self.known(&one.server);
                accused.witnesses.insert(one.witness);
                let forced = accused.said.standing != AnnouncedState::Leaving;
                if are_most(accused.witnesses.intersection(&others).count(), others.len()) {
                    changes.extend(self.lose(&one.server));
                    changes.push(self.retire(one.server, forced));
                }
            }
            (Command::ApproveAggregator(one), _) => changes = self.approve(one),
            (Command::ChangeClients(batch), _) => {
                changes.push(self.change_clients(&batch.register, &batch.expire, batch.counter))
            }
            (Command::RefuseClient(one), _) => {
                self.known(&one.server).refusals = one.counter;
                let (stands, until) = self.bars.entry((one.server, one.client)).or_default();
                *stands = one.refuse;
                if one.refuse {
                    *until = Round(self.opened.0 + BARRED_ROUNDS);
                    changes.push(self.change_clients(
                        &[],
                        &[(one.client, one.epoch)],
                        self.clients.counter(),
                    ));
                }
            }
        }
        self.series.take_if(|_| changes.contains(&Change::Abandoned));
        changes
    }

    fn approve(&mut self, one: &Approval) -> Vec<Change> {
        let (electorate, bundle) = (self.electorate(), &one.bundle);
        self.approvals.retain(|other| {
            electorate.contains(&other.server)
                && (other.bundle.peer != bundle.peer || other.bundle == *bundle)
        });
        self.approvals.push(one.clone());
        if !are_most(self.approvals.iter().filter(|other| other.bundle == *bundle).count(), electorate.len())
        {
            return Vec::new();
        }
        self.approvals.clear();
        self.epochs.insert(bundle.peer, bundle.epoch);
        let is_another = self.aggregator.replace(bundle.peer) != Some(bundle.peer);
        let orphaned = self.open.take_if(|open| is_another && open.aggregate.is_none());
        orphaned.map(|_| Change::Abandoned).into_iter().chain([Change::Aggregator]).collect()
    }

    fn change_clients(
        &mut self,
        register: &[Bundle],
        expire: &[(PeerId, Epoch)],
        counter: Counter,
    ) -> Change {
        let staying =
            self.clients.bundles().iter().filter(|client| !expire.contains(&(client.peer, client.epoch)));
        let clients: BTreeMap<_, _> =
            staying.chain(register).map(|client| (client.peer, client.clone())).collect();
        self.clients = ClientRegistry::from_parts(
            self.clients.version().next(),
            counter,
            clients.into_values().collect(),
        )
        .expect("a map has them in order");
        Change::Clients(self.clients.len())
    }

    /// Handles the end of a server's process, which takes its round key and its refusals with it.
    fn lose(&mut self, server: &PeerId) -> Option<Change> {
        self.bars.iter_mut().for_each(|((by, _), (stands, _))| *stands &= by != server);
        self.open.take_if(|open| open.blinding.contains(server)).map(|_| Change::Abandoned)
    }

    fn retire(&mut self, server: PeerId, forced: bool) -> Change {
        self.servers.remove(&server);
        self.retired.insert(server);
        Change::Retired { server, forced }
    }

    fn is(&self, log: LogId) -> Verdict {
        need(self.id == Some(log), "it belongs to another log")
    }

    fn round(&self, log: LogId, round: Round, header: Digest) -> Result<&Open, &'static str> {
        let is_named =
            |open: &&Open| (open.header.log, open.header.round, open.digest) == (log, round, header);
        self.open.as_ref().filter(is_named).ok_or("it does not belong to the open round")
    }

    fn member(&self, log: LogId, server: &PeerId) -> Result<&Member, Broken> {
        self.is(log)?;
        Ok(self.servers.get(server).ok_or("that server is not registered")?)
    }

    fn known(&mut self, server: &PeerId) -> &mut Member {
        self.servers.get_mut(server).expect("the command counts")
    }

    fn electorate(&self) -> BTreeSet<PeerId> {
        &self.voters - &self.retired
    }

    pub(super) fn kept_out(&self, server: &PeerId) -> BTreeSet<PeerId> {
        let bars = self
            .bars
            .iter()
            .filter(|((by, _), (stands, until))| by == server && (*stands || self.opened < *until));
        bars.map(|((_, client), _)| *client).collect()
    }

    pub(super) fn is_barred(&self, client: &PeerId) -> bool {
        let rounds_go_on = self.clients.len() >= self.participant_floor(self.servers.keys());
        self.bars.iter().any(|((_, whom), (stands, until))| {
            whom == client && (*stands || rounds_go_on && self.opened < *until)
        })
    }

    /// The servers that have not departed.
    pub(super) fn present(&self) -> impl Iterator<Item = &Bundle> {
        self.servers
            .values()
            .filter(|member| member.said.standing != AnnouncedState::Departed)
            .map(|member| &member.bundle)
    }

    pub(super) fn roster_floor(&self) -> usize {
        let floors = self.present().map(|bundle| bundle.floors.and_then(|floors| floors.servers));
        floors
            .map(|floor| floor.map_or_else(|| self.present().count(), |floor| floor as usize))
            .fold(1, usize::max)
    }

    pub(super) fn participant_floor<'a>(&self, servers: impl IntoIterator<Item = &'a PeerId>) -> u32 {
        servers
            .into_iter()
            .filter_map(|peer| Some(self.servers.get(peer)?.bundle.floors?.participants))
            .fold(0, u32::max)
    }

    /// The round and digest of the newest record.
    pub(super) fn previous(&self) -> (Round, Digest) {
        self.records.back().map(|kept| (kept.record.round, kept.digest)).unwrap_or_default()
    }
}

/// Removes a server from the missing ones, and returns whether none is left.
fn is_last(missing: &mut Vec<PeerId>, server: &PeerId) -> bool {
    missing.retain(|other| other != server);
    missing.is_empty()
}

/// Checks that a bundle is signed, has a strong key, and is for this instance and role.
pub(super) fn sound(instance: UniqueId, bundle: &Bundle, role: Role) -> Verdict {
    need(bundle.role == role, "a bundle is for another role")?;
    need(bundle.instance == instance, "a bundle is for another instance")?;
    need(bundle.round_key.is_contributory(), "a bundle has a weak key")?;
    need(bundle.floors.is_some() == (role == Role::Server), "a bundle's floors do not fit its role")?;
    need(is_signed(bundle), "a bundle is not signed")
}
