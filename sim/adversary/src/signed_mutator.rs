//! An adversary that signs anything: its own messages with one field changed, and unsolicited commands.
//!
//! A forgery fails signature verification, so it never reaches the validation behind that check. These messages do.

use bytes::Bytes;
use litemap::LiteMap;
use zipnet_core::crypto::key::Signature;
use zipnet_core::types::id::{Counter, Epoch, PeerId, Role};
use zipnet_core::wire;
use zipnet_core::wire::message::{
    Aggregate, AnnouncedState, Announcement, Approval, Bundle, ClientBatch, ClientRefusal, Command, Floors,
    Header, HeaderSignature, Message, Testimony,
};
use zipnet_link::connection::transport::Channel;
use zipnet_sim_world::random::Random;

use super::mutation::Mutator;
use super::parts::{protocol, some_of};
use super::replayer::commands;
use super::ring::Ring;
use super::series::other_repeat;

/// Permille of messages that are preceded by a mutated copy, and of replies to the leader preceded by a command.
const CHANGED_PERMILLE: u32 = 300;
const INVENTED_PERMILLE: u32 = 400;

pub(super) struct SignedMutator {
    random: Random,
    /// Set by `Liar::share_key`, because a node can get its identity after it has begun to deviate.
    pub(super) own: PeerId,
    ring: Ring,
    mutator: Mutator,
    /// From the log: the newest header, the newest bundle and counter of each peer, and the counter of the client registry.
    header: Option<Header>,
    bundles: LiteMap<PeerId, Bundle>,
    counters: LiteMap<PeerId, Counter>,
    batches: Counter,
    /// The commands that it fabricated. The log also contains rejected commands.
    invented: Vec<Command>,
}

impl SignedMutator {
    pub(super) fn new(random: Random, ring: Ring, mutator: Mutator) -> Self {
        let (own, header, bundles, counters, batches, invented) = Default::default();
        Self { random, own, ring, mutator, header, bundles, counters, batches, invented }
    }

    pub(super) fn hears(&mut self, channel: Channel, message: &[u8]) {
        for command in
            commands(channel, message).into_iter().filter(|command| !self.invented.contains(command))
        {
            match command {
                Command::OpenRound(header) => self.header = Some(header),
                Command::RegisterServer { announcement, .. } => {
                    _ = self.counters.insert(announcement.server, announcement.counter)
                }
                Command::ApproveAggregator(Approval { bundle, .. }) => {
                    _ = self.bundles.insert(bundle.peer, bundle)
                }
                Command::ChangeClients(batch) => {
                    self.batches = batch.counter;
                    for bundle in batch.register {
                        self.bundles.insert(bundle.peer, bundle);
                    }
                }
                _ => {}
            }
        }
    }

    /// The messages to inject before this one.
    pub(super) fn says(&mut self, channel: Channel, message: &[u8]) -> Option<(Channel, Bytes)> {
        let lie = match channel {
            Channel::Protocol if self.random.permille(CHANGED_PERMILLE) => {
                let mut lie = wire::decode(message).ok()?;
                self.mutator.mutate(&mut lie, &mut self.random);
                self.ring.sign(&mut lie, &self.own);
                lie
            }
            Channel::Consensus if self.random.permille(100) => {
                Message::TestifyWanted { server: self.random.pick(&self.header.as_ref()?.servers)?.peer }
            }
            Channel::Consensus | Channel::Bulk if self.random.permille(INVENTED_PERMILLE) => {
                let mut command = self.invent()?;
                if self.random.permille(700) {
                    self.mutator.mutate(&mut command, &mut self.random);
                }
                self.ring.sign_command(&mut command, &self.header.as_ref()?.aggregator);
                self.invented.push(command.clone());
                Message::Propose(command)
            }
            _ => return None,
        };
        Some(protocol(&lie))
    }

    /// A valid or almost valid command.
    fn invent(&mut self) -> Option<Command> {
        let (random, header) = (&mut self.random, self.header.as_ref()?);
        let (log, round, signature) = (header.log, header.round, Signature::default());
        let (anybody, liar) = (*random.pick(&header.servers)?, *random.pick(&self.ring.peers())?);
        let server = *random.pick(&[self.own, self.own, liar, anybody.peer])?;
        let epoch = header
            .servers
            .iter()
            .find(|listed| listed.peer == server)
            .map_or(Epoch(1), |listed| listed.epoch);
        let counter = self.counters.get(&server).copied().unwrap_or_default().checked_next()?;
        let said = |standing, epoch| Announcement { log, server, epoch, counter, standing, signature };
        let known = (*random.pick(&Vec::from_iter(self.bundles.values()))?).clone();
        let made_up = |peer, role, epoch| Bundle { peer, role, epoch, ..known.clone() };
        let some = some_of(header.clients.count, 400, random)?;
        Some(match random.below(100) {
            0..20 => {
                let (nonce, repeat) = (random.bytes(), other_repeat(header, random));
                Command::OpenRound(Header { round: round.checked_next()?, nonce, repeat, ..header.clone() })
            }
            20..30 => Command::SignHeader(HeaderSignature {
                log,
                round,
                header: header.digest(),
                server,
                refused: some,
                signature,
            }),
            30..45 => {
                let body = vec![0; header.params.vector_bytes()];
                Command::SubmitAggregate(Aggregate {
                    log,
                    round,
                    header: header.digest(),
                    participants: some,
                    body,
                    signature,
                })
            }
            45..55 => {
                let floors = Some(Floors { participants: 1, servers: Some(1) });
                let bundle = Bundle { floors, ..made_up(server, Role::Server, epoch.checked_next()?) };
                Command::RegisterServer {
                    bundle,
                    announcement: said(AnnouncedState::Registered, epoch.checked_next()?),
                }
            }
            55..63 => Command::DepartServer(said(AnnouncedState::Departed, epoch)),
            63 => Command::RetireServer(said(AnnouncedState::Leaving, epoch)),
            64..74 => Command::TestifyDead(Testimony {
                log,
                server: anybody.peer,
                epoch: anybody.epoch,
                witness: server,
                signature,
            }),
            74..82 => {
                let bundle =
                    if random.permille(500) { made_up(liar, Role::Aggregator, epoch) } else { known };
                Command::ApproveAggregator(Approval { log, bundle, server, signature })
            }
            82..92 => {
                let expire = vec![(known.peer, Epoch(known.epoch.0.saturating_sub(1)))];
                let register =
                    vec![if random.permille(500) { made_up(liar, Role::Client, epoch) } else { known }];
                Command::ChangeClients(ClientBatch {
                    log,
                    counter: self.batches.checked_next()?,
                    register,
                    expire,
                    signature,
                })
            }
            92..99 => {
                let (client, epoch, refuse) = (known.peer, known.epoch, random.permille(500));
                Command::RefuseClient(ClientRefusal {
                    log,
                    server,
                    counter: Counter(round.0),
                    client,
                    epoch,
                    refuse,
                    signature,
                })
            }
            _ => Command::StartLog { log },
        })
    }
}
