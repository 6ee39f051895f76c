//! The events that a node reports to its observer. [`Event::fact`] gives the part that may be logged.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::committee::Transition;
use zipnet_core::layout::coded::LotRange;
use zipnet_core::machine::Report;
use zipnet_core::signatures::attestation::{Clearance, Rejection};
use zipnet_core::signatures::evidence::Contradiction;
use zipnet_core::types::id::{LogId, PeerId, RaftId, Role, Round, StoreId};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::broadcast::{Contents, Damage, Status, Verdict};
use zipnet_core::wire::message::{Header, Record};
use zipnet_facts::{Change, ExitCode, Fact, Line, RoundEnd, Stall};

use crate::committee::consensus;
use crate::connection::frame::{Farewell, Refusal};
use crate::connection::limits::TurnedAway;
use crate::connection::transport::Address;
use crate::status::{Cause, HistoryStatus};

/// Something that happened inside a node.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Event {
    /// The process has read its configuration and starts the node.
    Spawning { role: Role, peer: PeerId },
    /// The node listens.
    Up {
        /// The universe, as the operator wrote it.
        network: String,
        instance: String,
        peer: PeerId,
        /// Its dialable address; `None` for a client.
        address: Option<Address>,
        role: Role,
    },
    /// The node waits for the others.
    Booting { role: Role },
    /// This server has opened its store, and found this log position and term.
    Opened {
        store: StoreId,
        /// The last entry of the log.
        last_log: Option<u64>,
        /// The highest term in which it voted or followed.
        term: u64,
    },
    /// The state of an earlier process was restored. Its contents are not reported again.
    Restored {
        /// The last applied position.
        index: u64,
        clients: u32,
        /// Registered, undeparted servers.
        servers: Vec<PeerId>,
    },
    /// A log entry or a snapshot has changed this server's replicated state.
    Holds(Holds),
    /// A report of the role's state machine.
    Core(Report),
    /// A round was finalized. Repeats the preceding report, with the term of the log entry that finalized it.
    Finished {
        /// The report; always [`Transition::RoundFinalized`].
        report: Report,
        term: u64,
    },
    /// The round that was just finished is a coded one, with this result.
    Decoded(Decoding),
    /// The round that was just finished was spoiled or saturated.
    Damaged(Damage),
    /// This server's participant floor has this value from now on. Also reported at the start.
    FloorChanged(u32),
    /// A report about a log entry from before this process took part. Metrics do not count it.
    Past(Report),
    /// An event of the consensus layer.
    Consensus(consensus::Event),
    /// This server is the leader, and its header for the next round is in the log.
    OpeningRound { index: u64 },
    /// This server's partial is in the log.
    PartialSubmitted { index: u64 },
    /// A connection is up and both hellos were accepted.
    Linked { peer: PeerId, role: Role },
    /// The last connection with a peer is gone.
    Unlinked {
        peer: PeerId,
        role: Role,
        /// The reason in its goodbye, if it sent one.
        farewell: Option<Farewell>,
    },
    /// This node refused a peer.
    PeerRefused { peer: PeerId, reason: Refusal },
    /// A peer's attestation evidence was accepted.
    EvidenceAdmitted { peer: PeerId, role: Role, clearance: Clearance },
    /// A peer's attestation evidence was rejected or is missing.
    EvidenceRejected { peer: PeerId, rejection: Rejection },
    /// The number of nodes whose evidence is accepted but will be refused later, by reason. Reported when it changes.
    EvidenceEnding(BTreeMap<&'static str, u64>),
    /// A peer's message was refused before it reached a state machine, so nothing changed.
    Rejected {
        kind: &'static str,
        /// The stable name of the reason.
        reason: &'static str,
        peer: PeerId,
    },
    /// The transport's limits have cost further connections, whose peers are unknown. This only updates the metrics.
    TurnedAway(TurnedAway),
    /// A peer refused this node.
    RefusedByPeer { peer: PeerId, reason: Refusal },
    /// A second node with a linked peer's identity appeared; the older connection must answer to keep it.
    Challenged { peer: PeerId },
    /// A member has sent a checkpoint of its audit log, given here as a signed note.
    Witnessed { peer: PeerId, checkpoint: String },
    /// A dial did not reach the expected peer.
    DialFailed {
        /// That peer, if known.
        peer: Option<PeerId>,
        /// The dialled address. Only servers and the aggregator are ever dialled.
        address: Address,
    },
    /// Gossip considers a peer alive.
    GossipAlive { peer: PeerId },
    /// Gossip considers a peer dead or departed.
    GossipDead { peer: PeerId },
    /// A newer statement of an operator is stored and in force.
    StatementAccepted { operator: PeerId, sequence: u64, servers: Vec<PeerId> },
    /// This leader asks for a change of the Raft membership.
    MembershipChange(Change),
    /// No round was finalized for longer than a round may take, or the causes of that have changed.
    Stalled { causes: Vec<Cause> },
    /// Rounds have resumed after a stall.
    GoesOn,
    /// This server founds a log with the servers that had a vote in the one that was set aside.
    Founding { voters: Vec<PeerId> },
    /// This server found another log of its committee and gives up its own, which has no records.
    LogYielded {
        /// The log that it gave up.
        own: LogId,
        /// The log that it joins.
        other: LogId,
        /// The id of its replacement store.
        store: StoreId,
    },
    /// A graceful stop was requested.
    Departing,
    /// The node ends.
    Exiting { code: ExitCode, reason: String },
    /// Something that works but that an operator should know.
    Warned(String),
    /// A warning that a small file of the state folder could not be read or written. The node goes on.
    FileFailed(String),
    /// An invariant broke or the disk failed; the node stops on purpose.
    Fatal(String),
    /// An aggregator has checked its history. This only updates the metrics.
    HistoryChecked(Box<HistoryStatus>),
}

/// The parts of the replicated state that are exported as gauges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holds {
    /// Registered, undeparted servers.
    pub servers: u32,
    /// Clients in the registry.
    pub clients: u32,
    /// The servers of the last opened round, according to the replicated state.
    pub roster: Vec<PeerId>,
}

/// The result of a coded round, in numbers. All of it is public.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decoding {
    /// The round.
    pub round: Round,
    /// Its verdict, and its place in its series.
    pub status: Status,
    /// Whether the series ends here although it has not delivered all lots.
    pub gives_up: bool,
    /// The number of delivered messages.
    pub messages: u32,
    /// Their total length.
    pub bytes: u64,
    /// The number of messages that failed their check.
    pub dropped: u32,
    /// The size of the vector.
    pub vector_bytes: u64,
}

impl Decoding {
    /// Summarizes the record of the round with this header. `None` for the slot layout.
    #[must_use]
    pub fn of(header: &Header, record: &Record) -> Option<Self> {
        let code = header.params.code()?;
        let Contents { messages, garbled, status } = Contents::of(&header.params, record)?;
        let status = status?;
        let completes = status.verdict == Verdict::Delivered && header.lots().end == LotRange::ALL.end;
        Some(Self {
            round: record.round,
            status,
            gives_up: !status.continues && !completes,
            messages: messages.len().try_into().ok()?,
            bytes: messages.iter().map(|message| message.payload.len()).sum::<usize>().try_into().ok()?,
            dropped: garbled,
            vector_bytes: code.vector_bytes().try_into().ok()?,
        })
    }
}

impl Event {
    /// The line that operators see, if there is one.
    #[must_use]
    pub fn line(&self) -> Option<Line> {
        self.fact().map(|fact| fact.line())
    }

    /// The fact to log; `None` for events that only metrics and checks use.
    #[must_use]
    pub fn fact(&self) -> Option<Fact> {
        Some(match self {
            Self::Spawning { role, peer } => Fact::Spawning { role: *role, peer: *peer },
            Self::Up { network, instance, peer, address, role } => Fact::Up {
                network: network.clone(),
                instance: instance.clone(),
                peer: *peer,
                address: address.as_ref().map(|address| address.0.clone()),
                role: *role,
            },
            Self::Booting { role } => Fact::Booting { role: *role },
            Self::Opened { store, last_log, term } => {
                Fact::Opened { store: *store, last_log: *last_log, term: *term }
            }
            Self::Restored { index, clients, servers } => {
                Fact::Restored { index: *index, servers: servers.clone(), clients: *clients }
            }
            // Logged with its term.
            Self::Core(Report::Applied(Transition::RoundFinalized { .. })) => return None,
            Self::Core(report) => report_fact(report, None),
            Self::Finished { report, term } => {
                let has_term = matches!(report, Report::Applied(Transition::RoundFinalized { .. }));
                assert!(has_term, "a report other than a finalized round carries a term");
                report_fact(report, Some(*term))
            }
            Self::Decoded(Decoding { round, status, gives_up, messages, bytes, dropped, .. }) => {
                Fact::RoundDecoded {
                    round: *round,
                    verdict: status.verdict.name().into(),
                    repeat: status.is_repeat,
                    continues: status.continues,
                    gives_up: *gives_up,
                    messages: *messages,
                    bytes: *bytes,
                    dropped: *dropped,
                }
            }
            Self::Past(report) => Fact::ReadAgain { again: Box::new(report_fact(report, None)) },
            Self::Consensus(event) => return consensus_fact(event),
            Self::OpeningRound { index } => Fact::OpeningRound { index: *index },
            Self::PartialSubmitted { index } => Fact::PartialSubmitted { index: *index },
            Self::Linked { peer, role } => Fact::Linked { peer: *peer, role: *role },
            Self::Unlinked { peer, role, farewell } => {
                Fact::Unlinked { peer: *peer, role: *role, reason: *farewell }
            }
            Self::PeerRefused { peer, reason } => Fact::PeerRefused { peer: *peer, reason: *reason },
            Self::EvidenceAdmitted { peer, role, clearance } => Fact::EvidenceAdmitted {
                peer: *peer,
                role: *role,
                release: clearance.release.clone(),
                until: clearance.until,
            },
            Self::EvidenceRejected { peer, rejection } => Fact::EvidenceRejected {
                peer: *peer,
                reason: rejection.reason.into(),
                have: rejection.have.clone(),
                need: rejection.need.clone(),
                remedy: rejection.remedy.to_owned(),
            },
            Self::Rejected { kind, reason, peer } => {
                Fact::Rejected { kind: (*kind).into(), reason: (*reason).into(), from: *peer }
            }
            Self::RefusedByPeer { peer, reason } => Fact::RefusedByPeer { peer: *peer, reason: *reason },
            Self::Challenged { peer } => Fact::Challenged { peer: *peer },
            Self::Witnessed { peer, checkpoint } => {
                Fact::Witnessed { peer: *peer, checkpoint: checkpoint.clone() }
            }
            Self::DialFailed { peer, address } => {
                Fact::DialFailed { peer: *peer, address: address.0.clone() }
            }
            Self::GossipAlive { peer } => Fact::GossipAlive { peer: *peer },
            Self::GossipDead { peer } => Fact::GossipDead { peer: *peer },
            Self::StatementAccepted { operator, sequence, servers } => {
                Fact::StatementAccepted { operator: *operator, sequence: *sequence, servers: servers.clone() }
            }
            Self::MembershipChange(change) => Fact::MembershipChange { change: *change },
            Self::Stalled { causes } => {
                let stall = |cause: &Cause| Stall {
                    cause: cause.name().into(),
                    peers: cause.peers(),
                    text: cause.to_string(),
                };
                Fact::Stalled { causes: causes.iter().map(stall).collect() }
            }
            Self::GoesOn => Fact::GoesOn,
            Self::Founding { voters } => Fact::Founding { voters: voters.clone() },
            Self::LogYielded { own, other, store } => {
                Fact::LogYielded { own: *own, other: *other, store: *store }
            }
            Self::Departing => Fact::Departing,
            Self::Exiting { code, reason } => Fact::Exiting { code: *code, reason: reason.clone() },
            Self::Warned(text) | Self::FileFailed(text) => Fact::Warning { text: text.clone() },
            Self::Fatal(text) => Fact::Fatal { text: text.clone() },
            Self::EvidenceEnding(_)
            | Self::Holds(_)
            | Self::Damaged(_)
            | Self::FloorChanged(_)
            | Self::TurnedAway(_)
            | Self::HistoryChecked(_) => {
                return None;
            }
        })
    }
}

/// The fact to log for a report, with the term of its log entry if known.
fn report_fact(report: &Report, term: Option<u64>) -> Fact {
    match report {
        Report::Applied(transition) => transition_fact(transition, term),
        Report::Refused { kind: "bundle", reason: Refused::Barred, from: Some(from) } => {
            Fact::ClientBarred { from: *from }
        }
        Report::Refused { kind, reason, from } => {
            Fact::Refused { kind: (*kind).into(), reason: *reason, from: *from }
        }
        Report::HeaderSigned { round, header } => Fact::HeaderSigned { round: *round, header: *header },
        Report::HeaderDeclined { round, header, reason } => {
            Fact::HeaderDeclined { round: *round, header: *header, reason: *reason }
        }
        Report::PartialMade { log, round, header, aggregate, participants, floor } => Fact::PartialMade {
            log: *log,
            round: *round,
            header: *header,
            aggregate: *aggregate,
            participants: *participants,
            floor: *floor,
        },
        Report::Disclaimed { round, header } => Fact::Disclaimed { round: *round, header: *header },
        Report::AggregateForwarded { round, participants } => {
            Fact::AggregateForwarded { round: *round, participants: *participants }
        }
        Report::RelayDelegated { relay, first, last } => {
            Fact::RelayDelegated { relay: *relay, first: *first, last: *last }
        }
        Report::SumForwarded { round, participants, added: _ } => {
            Fact::SumForwarded { round: *round, participants: *participants }
        }
        Report::SumFolded { relay, round, participants, added: _ } => {
            Fact::SumFolded { relay: *relay, round: *round, participants: *participants }
        }
        Report::RepeatMissed { client, round } => Fact::RepeatMissed { client: *client, round: *round },
        Report::TurnoutLow { floor, turnout } => Fact::TurnoutLow {
            round: turnout.round,
            header: turnout.header,
            envelopes: turnout.envelopes,
            floor: *floor,
            absent: turnout.absent,
            declined: turnout.declined.iter().copied().collect(),
        },
        Report::ClientSeen { client } => Fact::ClientSeen { client: *client },
        Report::ServersBelieved { servers } => Fact::ServersBelieved { servers: servers.clone() },
        Report::Enrolled { version } => Fact::Enrolled { version: *version },
        Report::Sealed { log, round, header, servers, envelope: _, request: _ } => {
            Fact::Sealed { log: *log, round: *round, header: *header, servers: servers.clone() }
        }
        Report::HeaderUntrusted { round, reason } => Fact::HeaderUntrusted { round: *round, reason: *reason },
        Report::Published { request, outcome, round } => {
            Fact::Published { request: *request, outcome: *outcome, round: *round }
        }
        Report::RecordSeen { record, digest, confirmed, note: _ } => Fact::RecordSeen {
            log: record.log,
            round: record.round,
            record: *digest,
            participants: record.participants.count_ones(),
            confirmed: *confirmed,
        },
        Report::RecordsMissing { log, from, oldest } => {
            Fact::RecordsMissing { log: *log, from: *from, oldest: *oldest }
        }
        Report::RecordContradicted { log, round, seen, other, servers, evidence } => {
            Fact::RecordContradicted {
                log: *log,
                round: *round,
                seen: *seen,
                other: *other,
                servers: servers.clone(),
                both: evidence.iter().map(Contradiction::server).collect(),
            }
        }
    }
}

fn transition_fact(transition: &Transition, term: Option<u64>) -> Fact {
    match transition {
        Transition::LogStarted { log } => Fact::LogStarted { log: *log },
        Transition::RoundOpened { index, header, digest } => Fact::RoundOpened {
            log: header.log,
            round: header.round,
            index: *index,
            header: *digest,
            servers: header.servers.iter().map(|server| server.peer).collect(),
            clients: header.clients.count,
            min_participants: header.min_participants,
            aggregator: header.aggregator,
        },
        Transition::HeaderLive { round, header, refused } => {
            Fact::RoundLive { round: *round, header: *header, refused: refused.count_ones() }
        }
        Transition::AggregateApplied { index, round, header, aggregate, participants } => {
            Fact::AggregateApplied {
                round: *round,
                index: *index,
                header: *header,
                aggregate: *aggregate,
                participants: participants.count_ones(),
            }
        }
        Transition::PartialApplied { index, round, header, aggregate, server } => Fact::PartialApplied {
            round: *round,
            index: *index,
            header: *header,
            aggregate: *aggregate,
            server: *server,
        },
        Transition::RoundFinalized { index, record, digest, signed, partials, rostered } => {
            let end = RoundEnd {
                log: record.log,
                round: record.round,
                index: *index,
                term,
                header: record.header,
                record: *digest,
                previous: record.previous,
                participants: record.participants.count_ones(),
                servers: record.servers.clone(),
                signed: signed.clone(),
                partials: partials.clone(),
            };
            if *rostered { Fact::RoundFinalized { end } } else { Fact::RoundApplied { end } }
        }
        Transition::RoundAbandoned { index, round, header, reason, missing } => Fact::RoundAbandoned {
            round: *round,
            index: *index,
            header: *header,
            reason: *reason,
            missing: missing.clone(),
        },
        Transition::RecordConfirmed { round, record } => {
            Fact::RecordConfirmed { round: *round, record: *record }
        }
        Transition::ServerRegistered { server, epoch } => {
            Fact::ServerRegistered { server: *server, epoch: *epoch }
        }
        Transition::ServerDeparted { server } => Fact::ServerDeparted { server: *server },
        Transition::ServerLeaving { server } => Fact::ServerLeaving { server: *server },
        Transition::ServerTestified { server, witness } => {
            Fact::ServerTestified { server: *server, witness: *witness }
        }
        Transition::ServerRetired { server, forced } => {
            Fact::ServerRetired { server: *server, forced: *forced }
        }
        Transition::AggregatorRegistered { aggregator } => {
            Fact::AggregatorRegistered { aggregator: *aggregator }
        }
        Transition::ClientsChanged { version, count } => {
            Fact::ClientsChanged { version: *version, clients: *count }
        }
        Transition::ClientRefused { server, client } => {
            Fact::ClientRefused { client: *client, server: *server }
        }
        Transition::RefusalWithdrawn { server, client } => {
            Fact::RefusalWithdrawn { client: *client, server: *server }
        }
    }
}

fn consensus_fact(event: &consensus::Event) -> Option<Fact> {
    Some(match event {
        consensus::Event::Leader { term, leader, me } => Fact::Leader {
            leader: leader.map(|leader| leader.peer),
            store: leader.map(|leader| leader.store),
            term: *term,
            local: *me,
        },
        consensus::Event::MembersChanged { index, members } => {
            let peers = |ids: &BTreeSet<RaftId>| ids.iter().map(|id| id.peer).collect();
            Fact::MembersChanged {
                index: *index,
                voters: peers(&members.voters),
                stores: members.voters.iter().map(|id| id.store).collect(),
                learners: peers(&members.learners),
                joint: members.joint,
            }
        }
        consensus::Event::VoteSynced { term, candidate } => {
            Fact::VoteSynced { term: *term, candidate: candidate.peer, store: candidate.store }
        }
        consensus::Event::Appended { last_index, term } => Fact::Appended { index: *last_index, term: *term },
        consensus::Event::Applied { index, term, digest } => {
            Fact::EntryApplied { index: *index, term: *term, digest: *digest }
        }
        consensus::Event::Truncated { after } => Fact::Truncated { after: *after },
        consensus::Event::SnapshotTaken { index } => Fact::SnapshotTaken { index: *index },
        consensus::Event::SnapshotInstalled { index } => Fact::SnapshotInstalled { index: *index },
        consensus::Event::SnapshotRefused { from, reason } => {
            Fact::Warning { text: format!("refused a snapshot from server {}: {reason}", from.peer.short()) }
        }
        consensus::Event::Failed { reason, .. } => Fact::ConsensusFailed { reason: reason.clone() },
        // Only their consequences are logged.
        consensus::Event::Voted { .. } | consensus::Event::Refused { .. } => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    use zipnet_core::committee::Abandonment;
    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::crypto::tree::Tree;
    use zipnet_core::layout::params::RoundParams;
    use zipnet_core::machine::{Outcome, RequestId};
    use zipnet_core::signatures::signed::SignedRecord;
    use zipnet_core::types::bitmap::Bitmap;
    use zipnet_core::types::id::{Digest, Epoch, GroupId, RaftId, RegistryVersion, Round};
    use zipnet_core::types::refused::Refused;
    use zipnet_core::wire::message::{ClientSet, Header, Previous, Record, RosterServer, Turnout};
    use zipnet_facts::Account;

    use super::*;
    use crate::connection::admit::evidence::Flaw;
    use crate::sample::{self, peer};

    fn header() -> Arc<Header> {
        let server = |number| RosterServer {
            peer: peer(number),
            epoch: Epoch(1),
            round_key: PublicKey([0xee; 32]),
            boot: None,
        };
        Arc::new(Header {
            log: LogId([1; 32]),
            round: Round(7),
            nonce: [0xdd; 32],
            group: GroupId([2; 32]),
            params: RoundParams::DEFAULT,
            previous: Previous { round: Round(6), record: Digest([3; 32]), state: Digest([4; 32]) },
            servers: (1..=3).map(server).collect(),
            clients: ClientSet { version: RegistryVersion(5), count: 4, root: Digest([5; 32]) },
            min_participants: 2,
            aggregator: peer(9),
            repeat: None,
        })
    }

    fn record() -> Arc<Record> {
        Arc::new(Record {
            log: LogId([1; 32]),
            round: Round(7),
            header: Digest([6; 32]),
            participants: participants(),
            servers: (1..=3).map(peer).collect(),
            broadcast: vec![0xbb; 32],
            messages: Tree::default(),
            previous: Digest::default(),
            aggregate: Digest([7; 32]),
            partials: vec![Digest([8; 32]); 3],
            index: 70,
            chain: Digest([9; 32]),
        })
    }

    fn participants() -> Bitmap {
        Bitmap::from_ones(4, [0, 2, 3]).expect("within the length")
    }

    fn finalized(rostered: bool) -> Report {
        Report::Applied(Transition::RoundFinalized {
            index: 43,
            record: record(),
            digest: Digest([9; 32]),
            signed: vec![peer(1)],
            partials: vec![peer(1)],
            rostered,
        })
    }

    fn reports() -> Vec<Report> {
        let (round, header_digest, log) = (Round(7), Digest([6; 32]), LogId([1; 32]));
        vec![
            Report::Applied(Transition::LogStarted { log }),
            Report::Applied(Transition::RoundOpened { index: 40, header: header(), digest: header_digest }),
            Report::Applied(Transition::HeaderLive { round, header: header_digest, refused: Bitmap::new(4) }),
            Report::Applied(Transition::AggregateApplied {
                index: 41,
                round,
                header: header_digest,
                aggregate: Digest([8; 32]),
                participants: participants(),
            }),
            Report::Applied(Transition::PartialApplied {
                index: 42,
                round,
                header: header_digest,
                aggregate: Digest([8; 32]),
                server: peer(2),
            }),
            finalized(true),
            finalized(false),
            Report::Applied(Transition::RoundAbandoned {
                index: 44,
                round,
                header: header_digest,
                reason: Abandonment::MissingPartial,
                missing: vec![peer(2), peer(3)],
            }),
            Report::Applied(Transition::RoundAbandoned {
                index: 45,
                round,
                header: header_digest,
                reason: Abandonment::NoAggregate,
                missing: vec![],
            }),
            Report::Applied(Transition::RecordConfirmed { round, record: Digest([9; 32]) }),
            Report::Applied(Transition::ServerRegistered { server: peer(2), epoch: Epoch(3) }),
            Report::Applied(Transition::ServerDeparted { server: peer(2) }),
            Report::Applied(Transition::ServerLeaving { server: peer(2) }),
            Report::Applied(Transition::ServerTestified { server: peer(2), witness: peer(3) }),
            Report::Applied(Transition::ServerRetired { server: peer(2), forced: true }),
            Report::Applied(Transition::AggregatorRegistered { aggregator: peer(9) }),
            Report::Applied(Transition::ClientsChanged { version: RegistryVersion(5), count: 4 }),
            Report::Applied(Transition::ClientRefused { server: peer(2), client: peer(0xc1) }),
            Report::Applied(Transition::RefusalWithdrawn { server: peer(2), client: peer(0xc1) }),
            Report::Refused { kind: "bundle", reason: Refused::Barred, from: Some(peer(9)) },
            Report::Refused { kind: "partial", reason: Refused::WrongRound, from: Some(peer(3)) },
            Report::Refused { kind: "open-round", reason: Refused::BelowFloor, from: None },
            Report::HeaderSigned { round, header: header_digest },
            Report::HeaderDeclined { round, header: header_digest, reason: Refused::WrongPrevious },
            Report::PartialMade {
                log,
                round,
                header: header_digest,
                aggregate: Digest([8; 32]),
                participants: 3,
                floor: 2,
            },
            Report::Disclaimed { round, header: header_digest },
            Report::AggregateForwarded { round, participants: 3 },
            Report::RelayDelegated { relay: peer(4), first: round, last: Round(70) },
            Report::SumForwarded { round, participants: 3, added: 1 },
            Report::SumFolded { relay: peer(4), round, participants: 3, added: 1 },
            Report::RepeatMissed { client: peer(0xc1), round },
            Report::TurnoutLow {
                floor: 2,
                turnout: Turnout {
                    round,
                    header: header_digest,
                    envelopes: 1,
                    absent: 2,
                    declined: vec![(Refused::RosterTooSmall, 3), (Refused::PinMissing, 1)],
                },
            },
            Report::ClientSeen { client: peer(0xc1) },
            Report::ServersBelieved { servers: vec![peer(1), peer(2)] },
            Report::Enrolled { version: RegistryVersion(5) },
            Report::Sealed {
                log,
                round,
                header: header_digest,
                envelope: Digest([0xaa; 32]),
                servers: vec![peer(1)],
                request: Some(RequestId(1)),
            },
            Report::HeaderUntrusted { round, reason: Refused::PinMissing },
            Report::HeaderUntrusted { round, reason: Refused::RefusedClient },
            Report::Published { request: RequestId(1), outcome: Outcome::Landed, round },
            Report::Published { request: RequestId(2), outcome: Outcome::Unknown, round },
            Report::RecordSeen {
                record: record(),
                digest: Digest([9; 32]),
                confirmed: true,
                note: SignedRecord::new(record()).note().into(),
            },
            Report::RecordsMissing { log, from: round, oldest: Round(9) },
            Report::RecordContradicted {
                log,
                round,
                seen: Digest([9; 32]),
                other: Digest([8; 32]),
                servers: vec![peer(1), peer(2)],
                evidence: vec![],
            },
        ]
    }

    fn every_event() -> Vec<Event> {
        let raft = |number, store| RaftId { peer: peer(number), store: StoreId(store) };
        let address = || Address("10.0.0.7:4000".to_owned());
        let mut events = vec![
            Event::Spawning { role: Role::Server, peer: peer(1) },
            Event::Spawning { role: Role::Aggregator, peer: peer(9) },
            Event::Spawning { role: Role::Client, peer: peer(0xc1) },
            Event::Up {
                network: "mosaik.universe".to_owned(),
                instance: "acme.mainnet".to_owned(),
                peer: peer(1),
                address: Some(address()),
                role: Role::Server,
            },
            Event::Up {
                network: "mosaik.universe".to_owned(),
                instance: "acme.mainnet".to_owned(),
                peer: peer(0xc1),
                address: None,
                role: Role::Client,
            },
            Event::Booting { role: Role::Server },
            Event::Booting { role: Role::Aggregator },
            Event::Booting { role: Role::Client },
            Event::Opened { store: StoreId(10), last_log: Some(39), term: 2 },
            Event::Opened { store: StoreId(10), last_log: None, term: 0 },
            Event::Restored { index: 39, clients: 4, servers: vec![peer(1), peer(2)] },
            Event::OpeningRound { index: 40 },
            Event::PartialSubmitted { index: 42 },
            Event::Linked { peer: peer(2), role: Role::Server },
            Event::Linked { peer: peer(0xc1), role: Role::Client },
            Event::Unlinked { peer: peer(2), role: Role::Server, farewell: Some(Farewell::Departing) },
            Event::Unlinked { peer: peer(9), role: Role::Aggregator, farewell: None },
            Event::PeerRefused { peer: peer(4), reason: Refusal::GroupProof },
            Event::EvidenceAdmitted { peer: peer(4), role: Role::Server, clearance: sample::clearance() },
            Event::EvidenceRejected { peer: peer(4), rejection: Flaw::Missing.into() },
            Event::Rejected { kind: "consensus", reason: "impersonation", peer: peer(4) },
            Event::RefusedByPeer { peer: peer(4), reason: Refusal::Parameters },
            Event::Challenged { peer: peer(2) },
            Event::Witnessed { peer: peer(2), checkpoint: "a note".to_owned() },
            Event::DialFailed { peer: Some(peer(2)), address: address() },
            Event::DialFailed { peer: None, address: address() },
            Event::GossipAlive { peer: peer(2) },
            Event::GossipDead { peer: peer(2) },
            Event::StatementAccepted { operator: peer(9), sequence: 2, servers: vec![peer(2)] },
            Event::Stalled {
                causes: vec![
                    Cause::TooFewClients { clients: 1, floor: 2 },
                    Cause::Unsigned { round: Round(7), missing: vec![(peer(3), false)] },
                ],
            },
            Event::GoesOn,
            Event::MembershipChange(Change::AddLearner(raft(4, 10))),
            Event::MembershipChange(Change::Promote(raft(4, 10))),
            Event::MembershipChange(Change::ReplaceStore { old: raft(4, 10), new: raft(4, 11) }),
            Event::MembershipChange(Change::RemoveVoter(raft(4, 11))),
            Event::MembershipChange(Change::RemoveLearner(raft(4, 10))),
            Event::Founding { voters: vec![peer(1), peer(2), peer(3)] },
            Event::LogYielded { own: LogId([2; 32]), other: LogId([1; 32]), store: StoreId(12) },
            Event::Departing,
            Event::Exiting { code: ExitCode::Stopped, reason: "stopped".to_owned() },
            Event::Exiting { code: ExitCode::Refused, reason: Refusal::GroupProof.to_string() },
            Event::Warned("something works, but".to_owned()),
            Event::Fatal("the disk failed".to_owned()),
        ];
        let members = consensus::Members { voters: BTreeSet::from([raft(1, 1)]), ..Default::default() };
        events.extend(
            [
                consensus::Event::Leader { term: 3, leader: Some(raft(1, 1)), me: true },
                consensus::Event::Leader { term: 4, leader: None, me: false },
                consensus::Event::Voted { term: 3, candidate: raft(1, 1) },
                consensus::Event::VoteSynced { term: 3, candidate: raft(1, 1) },
                consensus::Event::Appended { last_index: 9, term: 3 },
                consensus::Event::Truncated { after: Some(8) },
                consensus::Event::Truncated { after: None },
                consensus::Event::Applied { index: 9, term: 3, digest: Digest::default() },
                consensus::Event::MembersChanged { index: 10, members },
                consensus::Event::SnapshotTaken { index: 10 },
                consensus::Event::SnapshotInstalled { index: 10 },
                consensus::Event::Refused { from: raft(4, 1), refusal: consensus::Refusal::Contradiction },
                consensus::Event::Failed {
                    fault: consensus::Fault::Disk,
                    reason: "the disk failed".to_owned(),
                },
            ]
            .map(Event::Consensus),
        );
        events.extend(reports().into_iter().map(|report| match report {
            Report::Applied(Transition::RoundFinalized { .. }) => Event::Finished { report, term: 3 },
            report => Event::Core(report),
        }));
        events.extend(reports().into_iter().take(1).map(Event::Past));
        events.push(Event::Decoded(Decoding {
            round: Round(7),
            status: Status { verdict: Verdict::Full, is_repeat: false, continues: true },
            gives_up: false,
            messages: 0,
            bytes: 0,
            dropped: 0,
            vector_bytes: 16_384,
        }));
        events.push(Event::Holds(Holds::default()));
        events.extend([Event::Damaged(Damage::Spoiled), Event::FloorChanged(2)]);
        events.push(Event::EvidenceEnding(BTreeMap::new()));
        events
    }

    #[test]
    fn a_fact_is_read_as_it_was_written() {
        for fact in every_event().iter().filter_map(Event::fact) {
            let account = Account { process: "07".repeat(8), seq: 7, node: Some(peer(1)), fact };
            let text = serde_json::to_string(&account).expect("it is data");
            assert_eq!(serde_json::from_str::<Account>(&text).expect(&text), account, "{text}");
            let json: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");
            assert_eq!(json["event"], account.fact.name(), "{text}");
        }
    }

    #[test]
    fn the_schema_of_lines_has_the_fields_of_each() {
        let schema: serde_json::Value =
            serde_json::from_str(include_str!("../../../docs/lines.schema.json")).expect("it is JSON");
        let facts = schema["$defs"]["fact"]["oneOf"].as_array().expect("a list");
        let of = |name: &str| facts.iter().find(|fact| fact["properties"]["event"]["const"] == name);
        for fact in every_event().iter().filter_map(Event::fact) {
            let json = serde_json::to_value(&fact).expect("it is data");
            let logged: BTreeSet<_> = json.as_object().expect("an object").keys().collect();
            let fields = &of(fact.name()).expect("each fact has an entry")["properties"];
            let known: BTreeSet<_> = fields.as_object().expect("an object").keys().collect();
            assert_eq!(logged, known, "{}", fact.name());
        }
    }

    #[test]
    fn a_finished_round_tells_its_fields() {
        let event = Event::Finished { report: finalized(true), term: 3 };
        let json = serde_json::to_value(event.fact().expect("it is logged")).expect("it is data");
        let log = LogId([1; 32]).to_string();
        for (field, value) in [
            ("event", serde_json::json!("round-finalized")),
            ("round", serde_json::json!(7)),
            ("participants", serde_json::json!(3)),
            ("log", serde_json::json!(log)),
            ("term", serde_json::json!(3)),
        ] {
            assert_eq!(json[field], value, "{json}");
        }
    }

    fn printed(event: &Event) -> Option<String> {
        let line = event.line()?;
        Some(format!("{} {}: {} [{}]\n", line.level.name(), line.target, line.text, line.name))
    }

    #[test]
    fn lines_are_an_interface() {
        let lines: String = every_event().iter().filter_map(printed).collect();
        let expected = include_str!("event/lines.txt");
        assert_eq!(lines, expected);
    }

    #[test]
    fn no_line_tells_a_key_or_an_envelope() {
        for event in every_event() {
            let json = event.fact().map(|fact| serde_json::to_string(&fact).expect("it is data"));
            let line = printed(&event).unwrap_or_default() + &json.unwrap_or_default();
            for secret in ["eeeeee", "dddddd", "bbbbbb", "aaaaaa"] {
                assert!(!line.contains(secret), "{line}");
            }
        }
    }

    #[test]
    fn a_message_and_cover_traffic_read_alike() {
        let sealed = |request| {
            Event::Core(Report::Sealed {
                log: LogId::default(),
                round: Round(7),
                header: Digest::default(),
                envelope: Digest::default(),
                servers: vec![],
                request,
            })
        };
        assert_eq!(sealed(Some(RequestId(1))).line(), sealed(None).line());
    }

    #[test]
    fn one_name_belongs_to_one_target_unless_roles_share_it() {
        let mut targets: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for line in every_event().iter().filter_map(Event::line) {
            targets.entry(line.name).or_default().insert(line.target);
        }
        targets.retain(|_, targets| targets.len() > 1);
        assert_eq!(targets.into_keys().collect::<Vec<_>>(), ["booting", "spawning"]);
    }
}
