//! The reference model of the replicated log: which commands are valid, and how they change the committee's state.

mod series;
mod validity;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use litemap::LiteMap;
use zipnet_core::committee::{Config, Transition};
use zipnet_core::crypto::digest::state_digest;
use zipnet_core::machine::Report;
use zipnet_core::server::kind;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Digest, Epoch, LogId, PeerId, Role, Round, UniqueId};
use zipnet_core::wire;
use zipnet_core::wire::message::{AnnouncedState, Announcement, Approval, Bundle, Command, Header, Record};
use zipnet_core::wire::registry::ClientRegistry;

use self::series::Series;
pub(super) use self::validity::{Validity, rule};
use super::signatures::is_signed;
use super::turn::{Broken, Turn, Verdict, need};
use super::words::{are_most, roster};

const RECORDS_KEPT: usize = 8;
const BARRED_ROUNDS: u64 = 16;
const FAREWELLS_KEPT: usize = 16;

/// The state after the entries applied so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    pub(super) id: Option<LogId>,
    pub(super) voters: BTreeSet<PeerId>,
    pub(super) servers: LiteMap<PeerId, Member>,
    pub(super) retired: BTreeSet<PeerId>,
    pub(super) farewells: VecDeque<Announcement>,
    pub(super) aggregator: Option<PeerId>,
    /// The last bundle of every current and former aggregator.
    pub(super) aggregators: LiteMap<PeerId, Bundle>,
    /// The approvals since the last aggregator was chosen.
    approvals: Vec<Approval>,
    pub(super) clients: ClientRegistry,
    /// By server and client: whether the refusal still stands, and until which round the client is barred otherwise.
    bars: LiteMap<(PeerId, PeerId), (bool, Round)>,
    /// The last opened round at the newest refusal, which has removed the bars that had ended.
    refused_in: Round,
    pub(super) opened: Round,
    pub(super) open: Option<Open>,
    pub(super) records: VecDeque<Kept>,
    /// The state digest after the newest record. `None` if there is none, or if a series continued from it.
    pub(super) state: Option<Digest>,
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
            (Err(due), None) => {
                return Err(Broken::from(format!("applies {kind}, which it must reject as {}", due.name())));
            }
            (Ok(()), Some(reason)) => {
                return Err(Broken::from(format!("refuses a valid {kind}: {}", reason.name())));
            }
            (Err(due), Some(told)) if due != told => {
                return Err(Broken::from(format!(
                    "rejects {kind} as {} instead of {}",
                    told.name(),
                    due.name()
                )));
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
            self.state = self.series.is_none().then(|| self.digest());
        }
        Ok(Some(due))
    }

    /// The state digest, as section 9 of `docs/protocol.md` defines it.
    fn digest(&self) -> Digest {
        let servers = Vec::from_iter(self.servers.iter().map(|(peer, member)| {
            (
                peer,
                &member.bundle,
                member.said.counter,
                member.said.standing,
                &member.witnesses,
                member.refusals,
            )
        }));
        let in_use = self.aggregator.and_then(|peer| self.aggregators.get(&peer));
        let replaced =
            Vec::from_iter(self.aggregators.iter().filter(|(peer, _)| self.aggregator != Some(**peer)));
        let mut candidates = BTreeMap::new();
        for Approval { bundle, server, .. } in &self.approvals {
            candidates.entry(bundle.peer).or_insert((bundle, BTreeSet::new())).1.insert(server);
        }
        let (mut refusals, mut barred) = (BTreeMap::new(), BTreeMap::new());
        for ((server, client), (stands, until)) in self.bars.iter() {
            if *stands {
                refusals.entry(client).or_insert_with(Vec::new).push(server);
            }
            if self.refused_in < *until {
                barred.entry(client).or_insert_with(Vec::new).push((server, until));
            }
        }
        let state = (
            (self.id, &self.voters, servers, &self.retired, &self.farewells),
            (in_use, replaced, candidates),
            (self.clients.set(), self.clients.counter(), refusals, barred),
            (self.opened, self.previous()),
        );
        state_digest(&wire::append(&state, Vec::new()))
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
                    AnnouncedState::Leaving => {
                        self.farewells.push_back(*said);
                        self.farewells.drain(..self.farewells.len().saturating_sub(FAREWELLS_KEPT));
                    }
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
                    self.refused_in = self.opened;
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
        self.aggregators.insert(bundle.peer, bundle.clone());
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

    /// The clients whose refusal by this server still stands.
    pub(super) fn refused_by(&self, server: PeerId) -> impl Iterator<Item = &PeerId> {
        self.bars
            .iter()
            .filter(move |((by, _), (stands, _))| *by == server && *stands)
            .map(|((_, client), _)| client)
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
