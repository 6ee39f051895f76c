//! Which clients a server with an allow-list admits.

use core::sync::atomic::{AtomicUsize, Ordering};

use super::refusing::{left_out, registry};
use super::*;
use crate::crypto::key::Signature;
use crate::types::id::{RegistryVersion, UniqueId};

fn allow<C: Checks>(play: &mut Play<C>, clients: &[usize]) -> Vec<Effect> {
    let clients = clients.iter().map(|client| play.cast.client(*client)).collect();
    play.server.allow_clients(Arc::new(clients));
    play.feed(machine::Input::Tick)
}

#[test]
fn unlisted_clients_are_excluded_from_the_next_header_on() {
    let mut play = Play::at(Step::Enrolled);
    allow(&mut play, &[0, 2]);
    assert_eq!(left_out(&play.open_next()), [[1]]);
    assert_eq!(play.server.unlisted_clients(), None, "two clients are enough");
    assert!(allow(&mut play, &[0, 1]).is_empty());
    assert_eq!(left_out(&play.wait(RESEND)), [[1]], "the signature is repeated unchanged");
    assert_eq!(left_out(&play.open_next()), [[2]]);
    allow(&mut play, &[]);
    assert_eq!(left_out(&play.open_next()), [[0, 1, 2]]);
    assert_eq!(play.server.unlisted_clients(), Some(3));
}

#[test]
fn a_listed_id_with_a_forged_bundle_is_excluded() {
    let mut play = Play::at(Step::Enrolled);
    allow(&mut play, &[0, 1, 2]);
    let genuine = play.server.committee().clients().bundles().to_vec();
    let mut forged = genuine.clone();
    forged[1].round_key = genuine[0].round_key;
    let forged = ClientRegistry::from_parts(RegistryVersion(1), Counter(1), forged).unwrap();
    assert_eq!(play.server.leaves_out(&forged), Bitmap::from_ones(3, [1]));

    // A genuine bundle of another role or instance does not count either.
    let server = play.cast.servers[1].bundle.clone();
    play.server.allow_clients(Arc::new([server.peer].into()));
    let posing = ClientRegistry::from_parts(RegistryVersion(1), Counter(1), vec![server]).unwrap();
    assert_eq!(*play.server.unlisted(&posing), [0]);
    let mut config = config(&play.cast);
    config.committee.instance = UniqueId::from_text("another instance");
    let mut other = Server::new(config, Strict, [0; 32]);
    other.allow_clients(Arc::new(genuine.iter().map(|bundle| bundle.peer).collect()));
    assert_eq!(*other.unlisted(play.server.committee().clients()), [0, 1, 2]);
}

#[test]
fn a_server_does_not_sign_if_unlisted_clients_exceed_its_quota() {
    let mut play = Play::at(Step::Enrolled);
    allow(&mut play, &[]);
    for (count, signs) in [(16, true), (17, false)] {
        let left_out = play.server.leaves_out(&registry(&play.cast.clients[0].bundle, count));
        assert_eq!(left_out.map(|places| places.count_ones()), signs.then_some(count.into()));
    }
}

#[test]
fn a_leader_opens_a_round_once_enough_clients_are_listed() {
    let mut play = Play::at(Step::Enrolled);
    allow(&mut play, &[0]);
    assert!(opened(&play.lead(0)).is_empty());
    assert_eq!(play.server.unlisted_clients(), Some(2));
    assert_eq!(opened(&allow(&mut play, &[0, 1])).len(), 1);
}

#[test]
fn a_pending_client_takes_part_but_never_fills_in() {
    // The list under which the header was signed decides, whatever becomes of the pending client afterwards.
    for later in [None, Some(&[0, 1][..]), Some(&[0, 1, 2])] {
        for (participants, is_unmasked) in [(&[0, 1][..], true), (&[0, 1, 2], true), (&[0, 2], false)] {
            let mut play = Play::at(Step::Enrolled);
            let [one, two, newcomer] = [0, 1, 2].map(|client| play.cast.client(client));
            play.server.config.max_absent = Some(MaxAbsent::Clients(0));
            play.server.list_clients(Arc::new([one, two].into()), &[two, newcomer].into());
            play.feed(machine::Input::Tick);
            assert_eq!(play.server.participant_floor(), 2);
            play.go(Step::Live);
            if let Some(clients) = later {
                allow(&mut play, clients);
            }
            let open = play.open();
            let aggregate = play.cast.fold(&open, participants, b"message");
            let effects = play.commit(&Command::SubmitAggregate(aggregate));
            assert_eq!(
                kinds(&effects).contains(&"submit-partial"),
                is_unmasked,
                "{participants:?}, {later:?}"
            );
            let shortfall = Shortfall { round: open.header.round, counted: 1, floor: 2 };
            assert_eq!(play.server.shortfall(), (!is_unmasked).then_some(shortfall));
            if later.is_none() {
                assert_eq!(play.server.pending_clients(), [(newcomer, participants.contains(&2))].into());
                assert_reported!(usize::from(!is_unmasked), play.open_next(), Report::Disclaimed { .. });
            }
        }
    }
}

#[test]
fn a_pending_client_is_active_after_three_confirmed_rounds_in_a_row() {
    let mut play = Play::at(Step::Enrolled);
    let [one, two, newcomer] = [0, 1, 2].map(|client| play.cast.client(client));
    play.server.list_clients(Arc::new([one, two].into()), &[newcomer].into());
    let with: &[_] = &[0, 1, 2];
    let without: &[_] = &[0, 1];

    for (participants, is_active) in
        [(with, false), (with, false), (without, false), (with, false), (with, false), (with, true)]
    {
        play.open_next();
        play.settle();
        play.take(Step::Live);
        let open = play.open();
        let aggregate = play.cast.fold(&open, participants, b"message");
        play.commit(&Command::SubmitAggregate(aggregate));
        play.settle();
        play.take(Step::Finalized);
        assert_eq!(play.server.active_pending_clients().count(), 0, "before the signatures");
        play.take(Step::Confirmed);
        assert_eq!(
            Vec::from_iter(play.server.active_pending_clients()),
            Vec::from_iter(is_active.then_some(newcomer))
        );
    }
}

/// Counts the verifications of one peer's signatures.
#[derive(Clone, Debug)]
struct Counting(PeerId, Arc<AtomicUsize>);

impl Checks for Counting {
    fn enforce(&self, _: Check) -> bool {
        true
    }

    fn verify(&self, peer: &PeerId, signed: &[u8], signature: &Signature) -> bool {
        self.1.fetch_add(usize::from(*peer == self.0), Ordering::Relaxed);
        Strict.verify(peer, signed, signature)
    }
}

#[test]
fn a_listed_bundle_is_verified_once() {
    let (cast, count) = (Cast::new(), Arc::new(AtomicUsize::new(0)));
    let checks = Counting(cast.client(0), Arc::clone(&count));
    let mut play = Play::with(cast, checks);
    play.go(Step::Enrolled);
    count.store(0, Ordering::Relaxed);
    allow(&mut play, &[0, 1, 2]);
    play.open_next();
    let Bundle { peer, epoch, .. } = play.cast.clients[2].bundle;
    play.change_clients(vec![], vec![(peer, epoch)]);
    allow(&mut play, &[0, 1]);
    assert_eq!(left_out(&play.open_next()), [[0_u32; 0]]);
    assert_eq!(count.load(Ordering::Relaxed), 1);
}
