//! Every state that the log can produce is a valid snapshot, whatever numbers the other nodes sign.

use proptest::prelude::*;

use super::*;
use crate::crypto::key::Identity;
use crate::signatures::signed::Signed;

const NUMBERS: [u64; 9] = [0, 1, 2, 0xffff_ffff, (1 << 62) - 1, 1 << 62, 1 << 63, u64::MAX - 1, u64::MAX];

/// Evaluates to the message with the member's signature. A keyring would refuse to sign some of them.
macro_rules! signed {
    ($member:expr, $message:expr) => {
        changed(&$message, |message| {
            let identity = Identity::from_secret(&fixture::secret(&$member.name));
            message.signature = identity.sign(&message.signed_digest());
        })
    };
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Register,
    Depart,
    Retire,
    Testify,
    Approve,
    Enroll,
    Expire,
    Refuse,
    Round,
}

/// A few commands of one kind.
#[derive(Clone, Debug)]
struct Deed {
    kind: Kind,
    /// Never the first server, which receives the snapshots and so signs no extreme numbers of its own.
    server: usize,
    client: usize,
    epoch: Epoch,
    counter: Counter,
    floors: Floors,
    /// Whether fields that have only one valid value get it.
    is_valid: bool,
}

fn deed() -> impl Strategy<Value = Deed> {
    use Kind::*;
    let kind =
        prop::sample::select(&[Register, Depart, Retire, Testify, Approve, Enroll, Expire, Refuse, Round]);
    let (number, floor) = (|| prop::sample::select(&NUMBERS), || prop::sample::select(&[0, 1, 2, u32::MAX]));
    let floors = (floor(), prop::option::of(floor()))
        .prop_map(|(participants, servers)| Floors { participants, servers });
    (
        kind,
        1..3_usize,
        0..4_usize,
        number().prop_map(Epoch),
        number().prop_map(Counter),
        floors,
        prop::bool::weighted(0.8),
    )
        .prop_map(|(kind, server, client, epoch, counter, floors, is_valid)| Deed {
            kind,
            server,
            client,
            epoch,
            counter,
            floors,
            is_valid,
        })
}

impl Deed {
    fn commands(&self, cast: &Cast, machine: &Committee<Strict>) -> Vec<Command> {
        let Self { epoch, counter, .. } = *self;
        let (log, signature) = (LOG, Signature::default());
        let (signer, client) = (&cast.servers[self.server], &cast.clients[self.client]);
        let (server, aggregators) = (signer.peer(), [&cast.aggregator, &cast.rival]);
        let elected = aggregators[usize::from(machine.aggregator().unwrap().peer == cast.rival.peer())];
        let epoch_of =
            |known: Option<&Bundle>| known.filter(|_| self.is_valid).map_or(epoch, |known| known.epoch);
        let server_epoch = epoch_of(machine.servers().get(&server).map(|entry| &entry.bundle));
        let client_epoch = epoch_of(machine.clients().get(&client.peer()));
        let bundle = |member: &Member| {
            signed!(
                member,
                Bundle {
                    epoch,
                    floors: member.bundle.floors.and(Some(self.floors)),
                    ..member.bundle.clone()
                }
            )
        };
        let announce = |epoch, standing| {
            signed!(signer, Announcement { log, server, epoch, counter, standing, signature })
        };
        let batch = |register, expire| {
            let counter = if self.is_valid { machine.clients().counter().next() } else { counter };
            vec![Command::ChangeClients(signed!(
                elected,
                ClientBatch { log, counter, register, expire, signature }
            ))]
        };
        let voters = cast.servers[..3].iter();
        match self.kind {
            Kind::Register => {
                let announcement = announce(epoch, AnnouncedState::Registered);
                vec![Command::RegisterServer { bundle: bundle(signer), announcement }]
            }
            Kind::Depart => vec![Command::DepartServer(announce(server_epoch, AnnouncedState::Departed))],
            Kind::Retire => vec![Command::RetireServer(announce(server_epoch, AnnouncedState::Leaving))],
            Kind::Testify => Vec::from_iter(voters.map(|voter| {
                let testimony =
                    Testimony { log, server, epoch: server_epoch, witness: voter.peer(), signature };
                Command::TestifyDead(signed!(voter, testimony))
            })),
            Kind::Approve => Vec::from_iter(voters.map(|voter| {
                let (bundle, server) = (bundle(aggregators[self.client % 2]), voter.peer());
                Command::ApproveAggregator(signed!(voter, Approval { log, bundle, server, signature }))
            })),
            Kind::Enroll => batch(vec![bundle(client)], vec![]),
            Kind::Expire => batch(vec![], vec![(client.peer(), client_epoch)]),
            Kind::Refuse => {
                let (client, epoch, refuse) = (client.peer(), client_epoch, self.is_valid);
                let refusal = ClientRefusal { log, server, counter, client, epoch, refuse, signature };
                vec![Command::RefuseClient(signed!(signer, refusal))]
            }
            Kind::Round => {
                let mut header = cast.header(machine);
                header.previous.round = Round(epoch.0);
                if !self.is_valid {
                    match self.client {
                        0 => header.round = Round(counter.0),
                        1 => header.clients.version = RegistryVersion(counter.0),
                        2 => header.clients.count = self.floors.participants,
                        _ => header.min_participants = self.floors.participants,
                    }
                }
                round(header, machine.clients().len(), &cast.servers[..3], elected)
            }
        }
    }
}

/// The commands that finalize a round in which every bit of every vector is set.
fn round(opening: Header, clients: u32, servers: &[Member], aggregator: &Member) -> Vec<Command> {
    let (log, round, header, signature) = (LOG, opening.round, opening.digest(), Signature::default());
    let (body, participants) =
        (vec![0xff; opening.params.vector_bytes()], Bitmap::from_ones(clients, 0..clients).unwrap());
    let sum =
        signed!(aggregator, Aggregate { log, round, header, participants, body: body.clone(), signature });
    let aggregate = sum.digest();
    let mut commands = vec![Command::OpenRound(opening)];
    commands.extend(servers.iter().map(|signer| {
        let (server, refused) = (signer.peer(), Bitmap::new(clients));
        let unsigned = HeaderSignature { log, round, header, server, refused, signature };
        Command::SignHeader(signed!(signer, unsigned))
    }));
    commands.push(Command::SubmitAggregate(sum));
    commands.extend(servers.iter().map(|signer| {
        let (server, body) = (signer.peer(), body.clone());
        let unsigned = Partial { log, round, header, aggregate, server, body, signature };
        Command::SubmitPartial(signed!(signer, unsigned))
    }));
    commands
}

/// Applies the deeds, and offers each state to a server with one of the earlier states, the first of which is empty.
/// Returns the kinds of the accepted commands.
fn check(deeds: &[Deed], lag: usize) -> BTreeSet<u8> {
    let Stage { mut cast, mut machine, .. } = Stage::at(Step::Enrolled);
    let mut states = vec![Committee::new(Cast::config(), Strict), machine.clone()];
    let mut accepted = BTreeSet::new();
    for deed in deeds {
        let record_signature = cast.next(&machine, Step::Confirmed);
        for command in record_signature.into_iter().chain(deed.commands(&cast, &machine)) {
            if machine.apply(states.len() as u64, &command, &mut Vec::new()).is_err() {
                continue;
            }
            let (snapshot, receiver) = (machine.snapshot(), &states[states.len().saturating_sub(lag)]);
            let taken = receiver.examine(&snapshot, &cast.server(0));
            assert_eq!(taken.map(|taken| taken.snapshot() == snapshot), Ok(true), "after {command:?}");
            accepted.insert(crate::wire::command_kind(&command));
            states.push(machine.clone());
        }
    }
    accepted
}

#[test]
fn the_log_accepts_extremes_in_every_kind_of_command() {
    use Kind::*;
    let kinds = [Register, Approve, Approve, Enroll, Round, Refuse, Retire, Depart, Testify];
    let deeds = kinds.into_iter().zip(0..).map(|(kind, place): (_, u8)| Deed {
        kind,
        server: if matches!(kind, Testify) { 2 } else { 1 },
        client: usize::from(place % 2),
        epoch: Epoch(u64::MAX),
        counter: Counter(u64::MAX - 8 + u64::from(place)),
        floors: Floors { participants: 0, servers: Some(0) },
        is_valid: true,
    });
    let accepted = check(&Vec::from_iter(deeds), 1);
    assert_eq!(accepted.len(), 12, "all but the start of the log: {accepted:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_state_is_a_valid_snapshot(deeds in prop::collection::vec(deed(), 1..20), lag in 1..16_usize) {
        check(&deeds, lag);
    }
}
