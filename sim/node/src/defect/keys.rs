//! Tests the property `anonymity` against real keyrings, with and without the rules that anonymity depends on.

use std::sync::{Arc, Mutex};

use zipnet_core::checks::Check;
use zipnet_core::committee::Abandonment;
use zipnet_core::crypto::key::NodeSecret;
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::keyring::Keyring;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::layout::slot::Payload;
use zipnet_core::machine::{Done, Job, RequestId};
use zipnet_core::types::id::{Digest, Epoch, GroupId, LogId, PeerId, RegistryVersion, Role, Round, UniqueId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, ClientSet, Floors, Header, Previous, RosterServer};
use zipnet_facts::Fact;
use zipnet_properties::anonymity::Anonymity;
use zipnet_properties::{Cluster, Internal, Property as _, Seen, Subject};
use zipnet_sim_world::util::lock;

use super::{Announced, Defects, PropertyProbe};

const GROUP: GroupId = GroupId([2; 32]);

/// The property checker and its first violation.
type Watched = Arc<Mutex<(Anonymity, Cluster, Result<(), String>)>>;

struct Member {
    name: &'static str,
    keyring: Keyring<Defects>,
    bundle: Bundle,
    announced: Announced,
}

/// Two servers and three clients. The second server and the third client may lie.
struct Play {
    watched: Watched,
    servers: Vec<Member>,
    clients: Vec<Member>,
}

fn params() -> RoundParams {
    RoundParams::new(4, 48, 16).expect("they fit")
}

fn subject(name: &str, peer: PeerId, is_byzantine: bool) -> Subject {
    let role = if name.starts_with("client") { Role::Client } else { Role::Server };
    Subject { node: 0, name: name.to_owned(), peer, role, is_byzantine }
}

fn see(watched: &Watched, subject: &Subject, seen: Seen<'_>) {
    let (property, cluster, found) = &mut *lock(watched);
    cluster.see(Time::default(), subject, seen);
    let verdict = property.see(Time::default(), subject, seen, cluster);
    if found.is_ok() {
        *found = verdict;
    }
}

fn member(
    watched: &Watched,
    name: &'static str,
    without: Option<Check>,
    copied: Option<&Announced>,
) -> Member {
    let role = if name.starts_with("client") { Role::Client } else { Role::Server };
    let (announced, own) = (Announced::default(), watched.clone());
    announced.copy(copied.cloned());
    let liar = copied.is_some();
    let look = move |seen: Seen<'_>| {
        if let Seen::Internal(Internal::Mixed(mixed)) = seen {
            see(&own, &subject(name, mixed.peer, liar), seen);
        }
    };
    let defects = Defects::default().announcing(announced.clone()).watched_by(PropertyProbe::new(look));
    let defects = without.into_iter().fold(defects, Defects::without);
    let server = role == Role::Server;
    let mut keyring = Keyring::with_checks(
        defects,
        &NodeSecret::from_bytes(UniqueId::from_text(name).0),
        role,
        UniqueId::from_text("the instance of the tests"),
        server.then_some(GROUP),
        server.then_some(Floors { participants: 2, servers: None }),
        *blake3::hash(name.as_bytes()).as_bytes(),
    );
    let job = Job::MakeBundle { epoch: Epoch(1), fresh_key: true };
    let Done::BundleMade(bundle) = keyring.perform(&job, || [7; 32]) else { unreachable!("it makes one") };
    Member { name, keyring, bundle, announced }
}

impl Play {
    /// `copied`: whether the second server and the third client announce the keys of the first ones.
    fn new(without: Option<Check>, copied: [bool; 2]) -> Self {
        let watched = Watched::new(Mutex::new((Anonymity::default(), Cluster::default(), Ok(()))));
        let make = |name, copied| member(&watched, name, without, copied);
        let (first, client) = (make("server-1", None), make("client-1", None));
        let second = make("server-2", copied[0].then_some(&first.announced));
        let third = make("client-3", copied[1].then_some(&client.announced));
        let other = make("client-2", None);
        Self { servers: vec![first, second], clients: vec![client, other, third], watched }
    }

    fn header(&self, round: u64) -> Arc<Header> {
        Arc::new(Header {
            log: LogId([1; 32]),
            round: Round(round),
            nonce: [0; 32],
            group: GROUP,
            params: params(),
            previous: Previous::default(),
            servers: self.servers.iter().map(|server| RosterServer::from(&server.bundle)).collect(),
            clients: ClientSet { version: RegistryVersion(1), count: 3, root: Digest::default() },
            min_participants: 2,
            aggregator: PeerId::default(),
            repeat: None,
        })
    }

    /// Every client seals an envelope. Only the first one has a message.
    fn seal(&mut self, round: u64) {
        let header = self.header(round);
        for client in &mut self.clients {
            let payload = Payload::new(b"words", &params()).expect("they fit");
            let cover = client.name != "client-1";
            let job = Job::Seal { header: Arc::clone(&header), epoch: Epoch(1), payload, cover };
            assert!(matches!(client.keyring.perform(&job, || [7; 32]), Done::Sealed { .. }));
        }
        let (request, header) = (RequestId(1), header.digest());
        let client = &self.clients[0];
        let subject = subject(client.name, client.keyring.peer(), false);
        see(&self.watched, &subject, Seen::Internal(Internal::Sealed { request, header }));
    }

    fn promise(&mut self, round: u64) {
        let header = self.header(round);
        let job = Job::SignHeader {
            key_epoch: Epoch(1),
            log: header.log,
            round: header.round,
            header: header.digest(),
            refused: zipnet_core::types::bitmap::Bitmap::new(3),
        };
        assert!(matches!(self.servers[0].keyring.perform(&job, || [7; 32]), Done::HeaderSigned(_)));
    }

    /// Asks the first server for a partial over these clients, and returns whether it gives one.
    fn unblind(&mut self, round: u64, clients: &[usize]) -> bool {
        let job = Job::MakePartial {
            key_epoch: Epoch(1),
            header: self.header(round),
            aggregate: Digest::default(),
            clients: clients.iter().map(|client| PadParty::from(&self.clients[*client].bundle)).collect(),
            registry: zipnet_core::wire::registry::ClientRegistry::new(),
        };
        matches!(self.servers[0].keyring.perform(&job, || [7; 32]), Done::PartialMade(_))
    }

    /// Asks the first server for a signed abort, and returns whether it gives one.
    fn disclaim(&mut self, round: u64) -> bool {
        let header = self.header(round);
        let job = Job::Disclaim {
            key_epoch: Epoch(1),
            log: header.log,
            round: header.round,
            header: header.digest(),
        };
        matches!(self.servers[0].keyring.perform(&job, || [7; 32]), Done::Disclaimed(_))
    }

    /// Round 1, up to the first server's partial for all three clients.
    fn first_round(&mut self) {
        self.promise(1);
        self.seal(1);
        assert!(self.unblind(1, &[0, 1, 2]));
    }

    /// Ends the round, and returns the first violation so far.
    fn end(&self, round: u64) -> Result<(), String> {
        let (header, reason) = (self.header(round).digest(), Abandonment::MissingPartial);
        let round = Round(round);
        let abandoned = Fact::RoundAbandoned { index: 1, round, header, reason, missing: Vec::new() };
        let server = &self.servers[0];
        let subject = subject(server.name, server.keyring.peer(), false);
        see(&self.watched, &subject, Seen::Fact(&abandoned));
        lock(&self.watched).2.clone()
    }
}

#[test]
fn a_whole_round_of_real_keys_holds() {
    let mut play = Play::new(None, [false, false]);
    play.first_round();
    play.end(1).expect("a sum of three");
}

#[test]
fn a_copied_server_key_is_found_where_pads_belong_to_keys() {
    for (without, found) in [(None, false), (Some(Check::PadEnds), true)] {
        let mut play = Play::new(without, [true, false]);
        assert_eq!(play.servers[0].bundle.round_key, play.servers[1].bundle.round_key);
        play.first_round();
        assert_eq!(play.end(1).is_err(), found, "without {without:?}");
    }
}

#[test]
fn a_copied_client_key_is_found_where_pads_belong_to_keys() {
    for (without, found) in [(None, false), (Some(Check::PadEnds), true)] {
        let mut play = Play::new(without, [false, true]);
        assert_eq!(play.clients[0].bundle.round_key, play.clients[2].bundle.round_key);
        play.first_round();
        assert_eq!(play.end(1).is_err(), found, "without {without:?}");
    }
}

#[test]
fn a_second_partial_is_found_where_promises_are_forgotten() {
    for (without, found) in [(None, false), (Some(Check::PromiseKept), true)] {
        let mut play = Play::new(without, [false, false]);
        play.first_round();
        assert_eq!(play.unblind(1, &[0, 1]), found);
        assert_eq!(play.end(1).is_err(), found, "without {without:?}");
    }
}

#[test]
fn a_false_disclaimer_is_found_where_promises_are_forgotten() {
    for (without, found) in [(None, false), (Some(Check::PromiseKept), true)] {
        let mut play = Play::new(without, [false, false]);
        play.first_round();
        play.end(1).expect("a sum of three");
        // The client trusts the abort, and seals its message again.
        if play.disclaim(1) {
            play.seal(2);
        }
        assert_eq!(play.end(2).is_err(), found, "without {without:?}");
    }
}
