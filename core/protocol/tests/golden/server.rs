//! Interprets the input lines of the server's golden conversations. The server under test is `server-1`, and lines that
//! begin with `log` commit a command.

use std::collections::VecDeque;

use zipnet_core::checks::Strict;
use zipnet_core::committee::Transition;
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::machine::{Done, Effect, Job, Report};
use zipnet_core::server::{Input, Server, kind};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, PeerId};
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{AnnouncedState, Command, Header, Message};

use super::runner;
use super::words::{common_input, effects, index, list, names, number, waits};
use crate::fixture::{GROUP, LOG, done};
use crate::roles::cast::{Cast, Play};

pub(crate) struct Stage {
    play: Play<Server<Strict>>,
    index: u64,
    /// The server's proposals that are not yet committed.
    proposed: VecDeque<Command>,
}

impl Stage {
    pub(crate) fn new() -> Self {
        let cast = Cast::new();
        let machine = Server::new(cast.server_config(), Strict, [0x55; 32]);
        Self { play: Play::new(cast, machine), index: 0, proposed: VecDeque::new() }
    }

    fn act(&mut self, words: &[&str]) -> Vec<Effect> {
        let play = &mut self.play;
        match *words {
            ["retire"] => play.feed(Input::Retire),
            ["caught-up"] => play.feed(Input::CaughtUp(true)),
            ["start-log"] => play.feed(Input::StartLog { log: LOG }),
            ["voters", ..] => {
                let voters = list(words, "servers", &[0, 1, 2]);
                let voters = voters.into_iter().map(|server| play.cast.server(server)).collect();
                play.feed(Input::Voters { voters })
            }
            ["leads", name] => play.feed(Input::Led { leader: Some(play.cast.peer(name)) }),
            ["refuse", ref names @ ..] => {
                let clients = names.iter().map(|name| play.cast.peer(name)).collect();
                play.feed(Input::Refuse { clients })
            }
            ["retire-dead", name] => play.feed(Input::RetireDead { server: play.cast.peer(name) }),
            ["probe-failed", name, ..] => {
                let failures = u32::try_from(number(words, "times", 1)).unwrap();
                let peer = play.cast.peer(name);
                play.feed(Input::ProbesFailed { peer, failures })
            }
            [name, "sends", what, ..] => {
                let from = play.cast.peer(name);
                let message = self.message(what);
                self.play.hear(from, &message)
            }
            // The server's oldest proposal is either lost or committed.
            ["lost"] => {
                self.proposed.pop_front().expect("something was proposed");
                vec![]
            }
            ["log", "proposed"] => {
                let command = self.proposed.pop_front().expect("something was proposed");
                self.commit(&command)
            }
            ["log", what, ..] => {
                let command = self.command(what, words);
                self.commit(&command)
            }
            _ => play.feed(common_input(&play.cast, words)),
        }
    }

    fn commit(&mut self, command: &Command) -> Vec<Effect> {
        self.index += 1;
        let command = wire::encode_command(command).to_vec();
        self.play.feed(Input::Committed { index: self.index, command })
    }

    fn message(&mut self, what: &str) -> Message {
        let cast = &mut self.play.cast;
        match what {
            "bundle" => Message::Bundle(cast.aggregator.bundle.clone()),
            "registry-wanted" => Message::RegistryWanted,
            "batch" => Message::Propose(self.command("clients", &["come=3"])),
            "aggregate" => match self.command("aggregate", &[]) {
                Command::SubmitAggregate(aggregate) => Message::Aggregate(aggregate),
                other => panic!("{other:?}"),
            },
            _ => panic!("`{what}` is no message"),
        }
    }

    /// The command of another peer that a `log` line describes.
    fn command(&mut self, what: &str, words: &[&str]) -> Command {
        let Play { cast, machine, .. } = &mut self.play;
        let committee = machine.committee();
        let server = words.get(2).filter(|name| name.starts_with("server-")).map(|name| index(name));
        let open = committee.open();
        let job = match what {
            "start" => return Command::StartLog { log: LOG },
            "open" => {
                let servers = committee.roster();
                let mut previous = committee.previous();
                if words.contains(&"other-past") {
                    previous.state.0[0] ^= 1;
                }
                return Command::OpenRound(Header {
                    log: LOG,
                    round: committee.opened().next(),
                    nonce: [0x20; 32],
                    group: GROUP,
                    params: cast.params,
                    previous,
                    servers,
                    clients: committee.clients().set(),
                    min_participants: u32::try_from(number(words, "participants", 2)).unwrap(),
                    aggregator: cast.aggregator.keyring.peer(),
                    repeat: None,
                });
            }
            "register" => {
                let member = &mut cast.servers[server.unwrap()];
                member.bundle = member.make_bundle(number(words, "epoch", 1), true);
                let (epoch, counter) = (member.bundle.epoch, Counter(number(words, "counter", 1)));
                let job = Job::Announce { log: LOG, epoch, counter, standing: AnnouncedState::Registered };
                let announcement = done!(member, job, Announced);
                return Command::RegisterServer { bundle: member.bundle.clone(), announcement };
            }
            "depart" => Job::Announce {
                log: LOG,
                epoch: cast.servers[server.unwrap()].bundle.epoch,
                counter: Counter(number(words, "counter", 2)),
                standing: AnnouncedState::Departed,
            },
            "testify" => {
                let dead = cast.server(list(words, "dead", &[2])[0]);
                Job::Testify { log: LOG, server: dead, epoch: committee.servers()[&dead].bundle.epoch }
            }
            "approve" => Job::Approve { log: LOG, bundle: cast.aggregator.bundle.clone() },
            "clients" => {
                let register = list(words, "come", &[0, 1, 2]);
                let register =
                    register.into_iter().map(|client| cast.clients[client].bundle.clone()).collect();
                let counter = committee.clients().counter().next();
                let job = Job::SignBatch { log: LOG, counter, register, expire: vec![] };
                return Command::ChangeClients(*done!(cast.aggregator, job, BatchSigned));
            }
            "sign" => {
                let open = open.expect("a round is open");
                let refused = Bitmap::new(open.header.clients.count);
                let key_epoch = cast.servers[server.unwrap()].bundle.epoch;
                let (round, header) = (open.header.round, open.digest);
                Job::SignHeader { key_epoch, log: LOG, round, header, refused }
            }
            "aggregate" => {
                let open = open.expect("a round is open");
                let participants = Bitmap::from_ones(open.header.clients.count, [0, 1]).unwrap();
                let body = vec![0; cast.params.vector_bytes()];
                let (round, header) = (open.header.round, open.digest);
                let job = Job::SignAggregate { log: LOG, round, header, participants, body };
                return Command::SubmitAggregate(*done!(cast.aggregator, job, AggregateSigned));
            }
            "partial" => {
                let open = open.expect("a round is open");
                let applied = open.aggregate.as_ref().expect("the aggregate is in");
                let end = |place| PadParty::from(open.clients.at(place).unwrap().1);
                let clients = applied.participants.iter_ones().map(end).collect();
                let key_epoch = cast.servers[server.unwrap()].bundle.epoch;
                let (header, aggregate) = (open.header.clone(), applied.digest);
                Job::MakePartial { key_epoch, header, aggregate, clients, registry: open.clients.clone() }
            }
            "sign-record" => {
                let kept = committee.records().back().expect("there is a record");
                let (round, messages) = (kept.record.round, kept.record.messages);
                Job::SignRecord { log: LOG, round, record: kept.digest, messages }
            }
            _ => panic!("`{what}` is no command"),
        };
        match cast.servers[server.expect("a server says it")].keyring.perform(&job, || [0x5a; 32]) {
            Done::HeaderSigned(signature) => Command::SignHeader(signature),
            Done::PartialMade(partial) => Command::SubmitPartial(*partial),
            Done::RecordSigned(signature) => Command::SignRecord(signature),
            Done::Announced(announcement) => Command::DepartServer(announcement),
            Done::Testified(testimony) => Command::TestifyDead(testimony),
            Done::Approved(approval) => Command::ApproveAggregator(approval),
            other => panic!("{other:?}"),
        }
    }

    fn words(&self, effect: &Effect) -> Vec<String> {
        let cast = &self.play.cast;
        let common = || effects(cast, std::slice::from_ref(effect));
        let name = |peer: &PeerId| cast.name(peer);
        let line = match effect {
            Effect::Propose(Command::OpenRound(header)) => {
                format!("propose open-round {} with {}", header.round, roster(cast, header))
            }
            Effect::Propose(command) => format!("propose {}", kind(command)),
            Effect::Work(Job::MakeBundle { .. }) => return common(),
            Effect::Work(Job::MakePartial { header, clients, .. }) => {
                format!("work: partial of {} for {} clients", header.round, clients.len())
            }
            // Signing jobs are omitted, because their results appear in proposals.
            Effect::Work(_) => return vec![],
            Effect::Report(report) => match report {
                Report::Applied(transition) => format!("report: {}", applied(cast, transition)),
                Report::HeaderSigned { round, .. } => format!("report: {round} signed"),
                Report::HeaderDeclined { round, reason, .. } => format!("report: {round} declined: {reason}"),
                Report::PartialMade { round, .. } => format!("report: partial of {round} made"),
                Report::Refused { kind, reason, from: None } => format!("report: refused {kind}: {reason}"),
                _ => return common(),
            },
            Effect::Send { to, bytes } => match wire::decode(bytes).unwrap() {
                Message::Live(live) => format!("to {}: {} is live", name(to), live.header.round),
                Message::Registry { clients, .. } => {
                    format!("to {}: registry of {} clients", name(to), clients.len())
                }
                Message::RegistryChanged { version, .. } => {
                    format!("to {}: registry changed to version {}", name(to), version.0)
                }
                Message::AggregateApplied { round, .. } => {
                    format!("to {}: aggregate of {round} applied", name(to))
                }
                Message::TestifyWanted { server } => {
                    format!("to {}: testimony about {} wanted", name(to), name(&server))
                }
                Message::BundleRefused { reason, last: Some(bundle) } => {
                    format!("to {}: bundle of {} refused: {reason}", name(to), name(&bundle.peer))
                }
                _ => return common(),
            },
            // A replayed report is printed like a live one, with another prefix.
            Effect::Past(report) => {
                let told = self.words(&Effect::Report(report.clone()));
                return told.iter().map(|line| line.replacen("report: ", "past: ", 1)).collect();
            }
            Effect::Exchange { .. } | Effect::HandOver | Effect::Stopped => return common(),
        };
        vec![line]
    }
}

fn roster(cast: &Cast, header: &Header) -> String {
    names(cast, header.servers.iter().map(|server| &server.peer))
}

fn applied(cast: &Cast, transition: &Transition) -> String {
    let name = |peer: &PeerId| cast.name(peer);
    match transition {
        Transition::LogStarted { .. } => "log started".into(),
        Transition::RoundOpened { header, .. } => {
            format!("{} opened with {}", header.round, roster(cast, header))
        }
        Transition::HeaderLive { round, refused, .. } if refused.is_empty() => {
            format!("{round} live")
        }
        Transition::HeaderLive { round, refused, .. } => {
            format!("{round} live without places {:?}", refused.iter_ones().collect::<Vec<_>>())
        }
        Transition::ClientRefused { server, client } => {
            format!("{} refuses {}", name(server), name(client))
        }
        Transition::RefusalWithdrawn { server, client } => {
            format!("{} refuses {} no more", name(server), name(client))
        }
        Transition::AggregateApplied { round, participants, .. } => {
            format!("aggregate of {round} applied with {} envelopes", participants.count_ones())
        }
        Transition::PartialApplied { server, .. } => {
            format!("partial of {} applied", name(server))
        }
        Transition::RoundFinalized { record, .. } => {
            format!("{} finalized", record.round)
        }
        Transition::RoundAbandoned { round, reason, missing, .. } => {
            format!("{round} abandoned, {reason:?} [{}]", names(cast, missing))
        }
        Transition::RecordConfirmed { round, .. } => {
            format!("record of {round} confirmed")
        }
        Transition::ServerRegistered { server, epoch } => {
            format!("{} registered with epoch {}", name(server), epoch.0)
        }
        Transition::ServerDeparted { server } => {
            format!("{} departed", name(server))
        }
        Transition::ServerLeaving { server } => {
            format!("{} leaves for good", name(server))
        }
        Transition::ServerTestified { server, witness } => {
            format!("{} says that {} is dead", name(witness), name(server))
        }
        Transition::ServerRetired { server, forced } => {
            format!("{} retired{}", name(server), if *forced { " by force" } else { "" })
        }
        Transition::AggregatorRegistered { aggregator } => {
            format!("{} registered", name(aggregator))
        }
        Transition::ClientsChanged { count, .. } => {
            format!("{count} clients")
        }
    }
}

impl runner::Stage for Stage {
    fn act(&mut self, now: Time, words: &[&str]) -> Vec<String> {
        self.play.now = now;
        let done = self.act(words);
        for effect in &done {
            if let Effect::Propose(command) = effect {
                // A proposal replaces a pending one of the same kind.
                match self.proposed.iter_mut().find(|earlier| kind(earlier) == kind(command)) {
                    Some(earlier) => *earlier = command.clone(),
                    None => self.proposed.push_back(command.clone()),
                }
            }
        }
        done.iter().flat_map(|effect| self.words(effect)).collect()
    }

    fn waits(&self) -> String {
        waits(self.play.machine.deadline())
    }
}
