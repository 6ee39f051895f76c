//! The client registry: its order, its versions, its root and the proofs under it.

use std::collections::BTreeMap;

use proptest::prelude::*;
use zipnet_core::types::id::{Counter, Epoch, PeerId, RegistryVersion, Role};
use zipnet_core::wire::message::Bundle;
use zipnet_core::wire::registry::{Changes, ClientRegistry, Disordered};

use super::sample::{bundle, identities, registry};
use crate::fixture::changed;

#[test]
fn every_client_of_every_size_has_a_proof() {
    let all = registry(34).bundles().to_vec();
    for size in 0..=34 {
        let part = ClientRegistry::from_parts(RegistryVersion(1), Counter(1), all[..size].to_vec())
            .expect("a part is in order as well");
        let set = part.set();
        assert_eq!(set.count as usize, size);
        for (place, bundle) in (0u32..).zip(&all[..size]) {
            let proof = part.proof(&bundle.peer).expect("it is registered");
            assert_eq!((proof.index, &proof.bundle), (place, bundle));
            assert!(proof.verify(&set), "{place} of {size}");
            assert_eq!(part.index_of(&bundle.peer), Some(place));
            assert_eq!(part.at(place), Some((&bundle.peer, bundle)));
        }
        assert_eq!(part.at(set.count), None);
        if let Some(stranger) = all.get(size) {
            assert_eq!(part.proof(&stranger.peer), None);
        }
    }
}

#[test]
fn a_proof_of_anything_else_is_refused() {
    let registry = registry(11);
    let set = registry.set();
    for (client, _) in registry.iter() {
        let proof = registry.proof(client).expect("it is registered");
        for place in (0..20).filter(|place| *place != proof.index) {
            assert!(!changed(&proof, |it| it.index = place).verify(&set), "{} moved to {place}", proof.index);
        }
        for step in 0..proof.path.len() {
            assert!(!changed(&proof, |it| it.path[step].0[0] ^= 1).verify(&set));
            assert!(!changed(&proof, |it| _ = it.path.remove(step)).verify(&set));
        }
        assert!(!changed(&proof, |it| it.path.push(set.root)).verify(&set));
        assert!(!changed(&proof, |it| it.path = vec![set.root; 1000]).verify(&set));
        assert!(!changed(&proof, |it| it.bundle.epoch = it.bundle.epoch.next()).verify(&set));
        assert!(!changed(&proof, |it| it.bundle.signature.0[0] ^= 1).verify(&set));
        for count in (0..30).filter(|count| *count != set.count) {
            // A proof can verify under another count that gives the same Merkle path. The header's digest covers both
            // the root and the count.
            let other = zipnet_core::wire::message::ClientSet { count, ..set };
            if proof.verify(&other) {
                assert!(count > proof.index);
            }
        }
    }
}

#[test]
fn lists_out_of_order_are_refused() {
    let good = registry(3).bundles().to_vec();
    let try_parts =
        |bundles: Vec<Bundle>| ClientRegistry::from_parts(RegistryVersion(1), Counter(1), bundles);
    let mut swapped = good.clone();
    swapped.swap(0, 1);
    assert_eq!(try_parts(swapped.clone()), Err(Disordered));
    let twice = vec![good[0].clone(), good[0].clone()];
    assert_eq!(try_parts(twice), Err(Disordered));
    // Decoding checks the order too, because snapshots contain registries.
    let bytes = postcard::to_vec(&(RegistryVersion(1), Counter(1), swapped)).expect("it is encoded");
    assert!(postcard::from_bytes::<ClientRegistry>(&bytes).is_err());
}

#[test]
fn a_registry_survives_its_encoding() {
    let registry = registry(9);
    let bytes = postcard::to_vec(&registry).expect("it is encoded");
    let back: ClientRegistry = postcard::from_bytes(&bytes).expect("it was just encoded");
    assert_eq!(back, registry);
    assert_eq!(back.bundles(), registry.bundles());
}

#[test]
fn an_expiry_of_an_older_epoch_changes_nothing() {
    let client = &identities("client", 1)[0];
    let mut registry = ClientRegistry::new();
    registry.apply(&[bundle(client, Role::Client, 5)], &[], Counter(1));
    registry.apply(&[], &[(client.peer(), Epoch(4))], Counter(2));
    assert_eq!((registry.len(), registry.version(), registry.counter()), (1, RegistryVersion(2), Counter(2)));
    registry.apply(&[], &[(client.peer(), Epoch(5))], Counter(3));
    assert_eq!((registry.len(), registry.version()), (0, RegistryVersion(3)));
    // One batch may expire and register again: the registration stays.
    registry.apply(&[bundle(client, Role::Client, 6)], &[], Counter(4));
    registry.apply(&[bundle(client, Role::Client, 7)], &[(client.peer(), Epoch(6))], Counter(5));
    assert_eq!(registry.get(&client.peer()).map(|bundle| bundle.epoch), Some(Epoch(7)));
}

#[test]
fn a_copy_keeps_its_version_while_the_original_moves_on() {
    let mut registry = registry(4);
    let (pinned, before) = (registry.clone(), registry.set());
    registry.apply(&[bundle(&identities("late", 1)[0], Role::Client, 1)], &[], Counter(6));
    assert_eq!(pinned.set(), before);
    assert_ne!(registry.set().root, before.root);
    assert_eq!(registry.set().count, before.count + 1);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Applying batches matches a map as the model. The registries have from none to several pages.
    #[test]
    fn batches_make_a_map(
        size in prop::sample::select(vec![0, 5, 63, 64, 65, 128, 200, 320]),
        batches in prop::collection::vec(
            (prop::collection::vec((0usize..999, 1u64..4), 0..8), prop::collection::vec((0usize..999, 1u64..4), 0..5)),
            1..8,
        )
    ) {
        let sample = bundle(&identities("client", 1)[0], Role::Client, 1);
        let client = |who: usize, epoch| {
            let peer = PeerId(*blake3::hash(&(who % (size + 12)).to_le_bytes()).as_bytes());
            Bundle { peer, epoch: Epoch(epoch), ..sample.clone() }
        };
        let (mut registry, mut map) = (ClientRegistry::new(), BTreeMap::new());
        let first = (Vec::from_iter((0..size).map(|who| (who, 1))), Vec::new());
        for (counter, (register, expire)) in (1..).zip([first].iter().chain(&batches)) {
            let (earlier, earlier_map) = (registry.clone(), map.clone());
            let register = Vec::from_iter(register.iter().map(|(who, epoch)| client(*who, *epoch)));
            let expire = Vec::from_iter(expire.iter().map(|(who, epoch)| (client(*who, 1).peer, Epoch(*epoch))));
            registry.apply(&register, &expire, Counter(counter));
            map.retain(|peer, bundle: &mut Bundle| !expire.contains(&(*peer, bundle.epoch)));
            map.extend(register.into_iter().map(|bundle| (bundle.peer, bundle)));
            let changes = Changes {
                registered: map.values().filter(|it| earlier_map.get(&it.peer) != Some(it)).collect(),
                removed: earlier_map.values().filter(|it| !map.contains_key(&it.peer)).collect(),
            };
            prop_assert_eq!(registry.changes_since(&earlier), changes);
            prop_assert!(registry.iter().eq(&map) && earlier.iter().eq(&earlier_map));
        }
        // Verification knows nothing of pages.
        prop_assert!(map.keys().all(|peer| registry.proof(peer).is_some_and(|it| it.verify(&registry.set()))));
        let at_once = ClientRegistry::from_parts(registry.version(), registry.counter(), registry.bundles().to_vec());
        prop_assert_eq!(at_once.map(|other| other.set()), Ok(registry.set()));
    }
}
