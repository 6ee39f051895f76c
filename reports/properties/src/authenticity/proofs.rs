//! Checks the rules that a signed value or a Merkle proof must meet besides its signatures, on altered copies of it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee::{Committee, Config};
use zipnet_core::crypto::key::{PublicKey, Signature};
use zipnet_core::crypto::tree::{self, Tree};
use zipnet_core::signatures::descriptor::Pins;
use zipnet_core::signatures::signed::{Signed as _, SignedRecord};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, Epoch, PeerId, Role, Round};
use zipnet_core::wire::message::{Approval, Bundle, Floors, LiveHeader, Proof, Record, RecordSignature};
use zipnet_core::wire::registry::ClientRegistry;
use zipnet_core::wire::relay::Delegation;

use super::digests::derive;
use super::{Verdict, changed, need};

/// Takes every signature for valid, as if its signer were Byzantine.
#[derive(Clone, Copy, Debug)]
struct AllSigned;

impl Checks for AllSigned {
    fn enforce(&self, _: Check) -> bool {
        true
    }

    fn verify(&self, _: &PeerId, _: &[u8], _: &Signature) -> bool {
        true
    }
}

pub(super) fn approval(approval: &Approval) -> Verdict {
    let floors = Some(Floors { participants: 1, servers: None });
    let key = |low, high| PublicKey(changed(&[0; 32], |key| (key[0], key[31]) = (low, high)));
    for (round_key, is_strong) in
        [(key(1, 0), false), (key(0, 0x80), false), (key(9, 0), true), (key(1, 1), true)]
    {
        for (role, floors) in Role::ALL.into_iter().flat_map(|role| [(role, None), (role, floors)]) {
            let bundle = Bundle { role, floors, round_key, ..approval.bundle.clone() };
            let is_valid = is_strong
                && matches!(
                    (role, floors),
                    (Role::Server, Some(_)) | (Role::Aggregator | Role::Client, None)
                );
            need(bundle.is_sound(&AllSigned) == is_valid, "misjudges the key or the floors of a bundle")?;
            let approval = Approval { bundle, ..approval.clone() };
            need(
                !is_valid || approval.is_sound(&AllSigned) == (role == Role::Aggregator),
                "misjudges the role in an approval",
            )?;
        }
    }
    Ok(())
}

pub(super) fn delegation(it: &Delegation) -> Verdict {
    let is_sound = |last| Delegation { first: Round(1), last: Round(last), ..*it }.is_sound(&AllSigned);
    need([0, 1, 64, 65].map(is_sound) == [false, true, true, false], "misjudges the span of a delegation")
}

pub(super) fn live(live: &LiveHeader) -> Verdict {
    let (Ok(_), Some(last)) = (live.verify(&AllSigned), live.signatures.len().checked_sub(1)) else {
        return Ok(());
    };
    // The signatures follow the change of the header.
    let signed = |change: &dyn Fn(&mut LiveHeader)| {
        let mut live = changed(live, change);
        let digest = live.header.digest();
        live.signatures.iter_mut().for_each(|one| one.header = digest);
        live
    };
    let refusing = |clients, refused| {
        signed(&|it| {
            it.header.clients.count = clients;
            it.signatures.iter_mut().for_each(|one| one.refused = Bitmap::new(clients));
            it.signatures[0].refused = Bitmap::from_ones(clients, 0..refused).unwrap_or_default();
        })
    };
    let invalid = [
        signed(&|it| (it.header.servers, it.signatures) = Default::default()),
        signed(&|it| {
            it.header.servers.push(it.header.servers[last]);
            it.signatures.push(it.signatures[last].clone());
        }),
        changed(live, |it| it.signatures.truncate(last)),
        changed(live, |it| it.signatures[last].server.0[0] ^= 1),
        changed(live, |it| it.signatures[last].round.0 ^= 1),
        changed(live, |it| it.signatures[last].header.0[0] ^= 1),
        changed(live, |it| it.signatures[last].refused = Bitmap::new(it.header.clients.count + 1)),
        refusing(20, 17),
        refusing(80, 21),
    ];
    need(invalid.iter().all(|it| it.verify(&AllSigned).is_err()), "takes an invalid header for live")?;
    let refused =
        [refusing(20, 16), refusing(80, 20)].map(|it| it.verify(&AllSigned).map(|all| all.count_ones()));
    need(refused == [Ok(16), Ok(20)], "overlooks the refusals of a live header")
}

/// Whether the signatures cover the record, and are from different servers of its roster.
fn belong(signatures: &[RecordSignature], record: &Record, digest: Digest) -> bool {
    let mut roster: BTreeSet<_> = record.servers.iter().collect();
    signatures.iter().all(|one| {
        (one.log, one.round, one.record, one.messages) == (record.log, record.round, digest, record.messages)
            && roster.remove(&one.server)
    })
}

pub(super) fn record(record: &Record, signatures: &[RecordSignature]) -> Verdict {
    let (unsigned, Some(first)) = (SignedRecord::new(Arc::new(record.clone())), signatures.first()) else {
        return Ok(());
    };
    let others = [
        vec![*first, *first],
        vec![changed(first, |it| it.server.0[0] ^= 1)],
        vec![changed(first, |it| it.record.0[0] ^= 1)],
        vec![changed(first, |it| it.messages.size ^= 1)],
    ];
    for some in
        (1..=signatures.len()).map(|count| &signatures[..count]).chain(others.iter().map(Vec::as_slice))
    {
        let (mut signed, is_valid) = (unsigned.clone(), belong(some, record, unsigned.digest));
        need(signed.add(some, &AllSigned).is_ok() == is_valid, "misjudges the signatures of a record")?;
        let (count, roster, note) =
            (if is_valid { some.len() } else { 0 }, record.servers.len(), signed.note());
        let is_counted = (signed.provisional(), signed.confirmed()) == (2 * count > roster, count == roster)
            && signed.is_signed_by(&some[0].server) == is_valid;
        need(is_counted, "miscounts the signatures of a record")?;
        need(!is_valid || note.to_string().parse() == Ok(note), "cannot read its own signed note")?;
    }
    Ok(())
}

/// Counts the majorities among a node's pins, also as if they were all local, while one server after another signs.
pub(super) fn pins(pins: &Pins) -> Verdict {
    let local =
        Pins { by_operator: Vec::new(), local: pins.servers.iter().copied().collect(), ..pins.clone() };
    for (pins, signed) in
        (0..=pins.servers.len()).flat_map(|count| [pins, &local].map(|it| (it, &it.servers[..count])))
    {
        let agrees = |group: &BTreeSet<PeerId>| {
            2 * signed.iter().filter(|it| group.contains(it)).count() > group.len()
        };
        let (ayes, noes): (Vec<_>, Vec<_>) = pins.by_operator.iter().partition(|group| agrees(group));
        let is_outvoted = (!noes.is_empty() && noes.len() >= ayes.len())
            || (!pins.local.is_empty() && !agrees(&pins.local));
        need(
            pins.are_convinced(|pin| signed.contains(pin)) != is_outvoted,
            "miscounts the majorities of its pins",
        )?;
    }
    Ok(())
}

/// Whether a snapshot lists a record signature under another record or server.
pub(super) fn has_misplaced_signature(config: &Config, snapshot: &[u8]) -> bool {
    let mut state = Committee::new(config.clone(), AllSigned);
    state.restore(snapshot).is_ok()
        && state.records().iter().any(|kept| {
            let signatures = kept.signatures();
            !belong(&signatures, &kept.record, kept.digest)
                || signatures.iter().any(|one| !kept.is_signed_by(&one.server))
        })
}

fn root(bundles: &[Bundle]) -> Digest {
    match bundles {
        [] => Digest::default(),
        [only] => derive("registry leaf", &[&only.digest(), &only.signature]),
        _ => {
            let (left, right) = bundles.split_at(bundles.len().next_power_of_two() / 2);
            derive("registry node", &[&root(left), &root(right)])
        }
    }
}

/// Applies an unordered batch with repetitions to a registry, and proves the entries of the result.
pub(super) fn registry(before: &ClientRegistry, dice: &[u8; 32]) -> Verdict {
    let old = before.bundles();
    let picks =
        dice[..8].iter().filter_map(|die| Some((old.get(usize::from(*die) % old.len().max(1))?, die >> 7)));
    let expire: Vec<_> =
        picks.clone().take(4).map(|(it, bit)| (it.peer, Epoch(it.epoch.0 ^ u64::from(bit)))).collect();
    let renewed = (0..).zip(picks.skip(4)).map(|(epoch, (it, bit))| {
        changed(it, |it| (it.epoch, it.peer.0[0]) = (Epoch(epoch), it.peer.0[0] ^ (bit << 7)))
    });
    let register: Vec<_> = renewed.collect();
    let kept = old.iter().filter(|it| !expire.contains(&(it.peer, it.epoch)));
    let expected: BTreeMap<_, _> = kept.chain(&register).map(|it| (it.peer, it)).collect();
    let after = changed(before, |it| it.apply(&register, &expire, before.counter()));
    let (new, set) = (after.bundles(), after.set());
    need(
        new.iter().eq(expected.into_values()) && set.root == root(new),
        "applies a batch in another way than specified",
    )?;

    let built = |counter, bundles| ClientRegistry::from_parts(set.version, counter, bundles);
    let is_compared = built(after.counter(), new.to_vec()).as_ref() == Ok(&after)
        && built(changed(&after.counter(), |it| it.0 ^= 1), new.to_vec()).as_ref() != Ok(&after)
        && after != *before;
    need(is_compared, "confuses two registries")?;
    for bundle in new.iter().rev().take(4) {
        need(
            built(after.counter(), vec![bundle.clone(); 2]).is_err(),
            "accepts a registry that lists a client twice",
        )?;
        let proof =
            after.proof(&bundle.peer).filter(|it| it.verify(&set)).ok_or("cannot prove a client's entry")?;
        let invalid: [Proof; 3] = [
            changed(&proof, |it| it.index += set.count.next_power_of_two()),
            changed(&proof, |it| it.path.push(set.root)),
            changed(&proof, |it| it.bundle.epoch.0 ^= 1),
        ];
        need(invalid.iter().all(|it| !it.verify(&set)), "accepts an invalid proof of a client's entry")?;
    }
    Ok(())
}

/// Proves each entry of a message tree with this many entries.
pub(super) fn messages(count: u8) -> Verdict {
    let bytes: Vec<u8> = (0..count).collect();
    let entries: Vec<&[u8]> = bytes.chunks(1).collect();
    let tree = Tree::of(entries.iter().copied());
    for ((index, entry), path) in (0..).zip(&entries).zip(tree::paths(&entries)) {
        let is_exact = tree.includes(entry, index, &path)
            && !tree.includes(&[], index, &path)
            && !tree.includes(entry, index + tree.size.next_power_of_two(), &path)
            && !tree.includes(entry, index, &[&path[..], &[tree.root]].concat());
        need(is_exact, "misjudges an inclusion proof")?;
    }
    Ok(())
}
