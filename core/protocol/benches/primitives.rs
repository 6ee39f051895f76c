//! Benchmarks of the hot paths, each beside a reference operation that bounds its speed. Absolute times vary between
//! machines and runs. The ratios, which are printed first, vary far less.
//!
//! `cargo bench -p zipnet-core` runs it, and a word after `--` selects cases by name. Without `--bench`, only the code
//! for the ratios runs, once.

#[cfg(target_arch = "x86_64")]
#[path = "primitives/by_hand.rs"]
mod by_hand;
#[path = "support/timing.rs"]
mod timing;

use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use aes::Aes128;
use aes::cipher::{KeyIvInit, StreamCipher};
use criterion::{Criterion, Throughput};
use ctr::{Ctr64BE, Ctr128BE};
use ed25519_dalek::{Signer as _, SigningKey};
use zipnet_core::checks::{Check, Checks};
use zipnet_core::crypto::key::{Identity, NodeSecret, PublicKey, RoundSecret, verify};
use zipnet_core::crypto::pad::{PadParty, PairKey, pair_key, xor_pad};
use zipnet_core::crypto::tree::Tree;
use zipnet_core::keyring::Keyring;
use zipnet_core::layout::fold::xor_into;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::layout::partial::{finalise, partial_body};
use zipnet_core::layout::seal::seal;
use zipnet_core::layout::slot::{Payload, message_tree, write_slot};
use zipnet_core::machine::{Done, Job};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, Epoch, GroupId, LogId, PeerId, RegistryVersion, Role, Round, UniqueId};
use zipnet_core::wire::message::{Bundle, ClientSet, Floors, Header, Previous, Record, RosterServer};

use self::timing::compare;

const PARAMS: RoundParams = RoundParams::DEFAULT;
const HEADER: Digest = Digest([3; 32]);
const CLIENTS: usize = 8000;

/// An operation and its reference. Each call performs the whole operation once.
struct Pair {
    name: &'static str,
    /// How many units, such as clients or envelopes, one call processes.
    per_call: u32,
    target: &'static str,
    /// Whether the run fails if the two times differ by more than 3 %.
    even: bool,
    ours: Box<dyn FnMut()>,
    reference: Box<dyn FnMut()>,
}

fn end(number: u8) -> PadParty {
    PadParty { peer: PeerId([number; 32]), round_key: PublicKey([number; 32]) }
}

fn pair_keys(count: usize) -> Vec<PairKey> {
    let key = |number: usize| *blake3::hash(&number.to_le_bytes()).as_bytes();
    (0..count).map(|number| pair_key(&key(number), &end(1), &end(2), &GroupId([3; 32]))).collect()
}

fn bytes(seed: u8) -> Vec<u8> {
    let mut bytes = vec![0; PARAMS.vector_bytes()];
    blake3::Hasher::new().update(&[seed]).finalize_xof().fill(&mut bytes);
    bytes
}

/// A pad made with the stock crates: one keyed hash, the key schedule, and the key stream XORed into `acc`.
fn bare_pad(key: &[u8; 32], acc: &mut [u8]) {
    let hash = blake3::keyed_hash(key, &HEADER.0);
    let round: &[u8; 16] = hash.as_bytes().first_chunk().expect("32 bytes have a first half");
    Ctr64BE::<Aes128>::new(round.into(), &[0; 16].into()).apply_keystream(acc);
}

fn bare_xor(acc: &mut [u8], body: &[u8]) {
    acc.iter_mut().zip(body).for_each(|(byte, more)| *byte ^= more);
}

/// XORs the pad of a key into a vector.
type XorPad = Box<dyn FnMut(&[u8; 32], &mut [u8])>;

/// A pad made with keyed BLAKE3 and a loop of AES intrinsics, with its target. Its speed does not depend on how the
/// other crates were compiled, so it exposes a bad build profile. `None` if the processor lacks the instructions.
#[cfg(target_arch = "x86_64")]
fn by_hand() -> Option<(&'static str, XorPad)> {
    let kernel = by_hand::Kernel::detect()?;
    let target = match kernel.width() {
        by_hand::Width::Vaes512 => "<= 1.05 x keyed blake3 + 512-bit VAES by hand",
        by_hand::Width::Vaes256 => "<= 1.05 x keyed blake3 + 256-bit VAES by hand",
        by_hand::Width::AesNi => "<= 1.05 x keyed blake3 + AES-NI by hand",
    };
    let pad = move |key: &[u8; 32], acc: &mut [u8]| {
        let hash = blake3::keyed_hash(key, &HEADER.0);
        kernel.xor_key_stream(hash.as_bytes().first_chunk().expect("32 bytes have a first half"), acc);
    };
    let (mut same, mut acc) = (bytes(1), bytes(1));
    bare_pad(&[7; 32], &mut same);
    pad(&[7; 32], &mut acc);
    assert_eq!(same, acc, "the loop makes the pads of the protocol");
    Some((target, Box::new(pad)))
}

#[cfg(not(target_arch = "x86_64"))]
const fn by_hand() -> Option<(&'static str, XorPad)> {
    None
}

/// The fastest bare pad that this processor has, and the target that it sets for a partial.
fn fastest_pad() -> (&'static str, XorPad) {
    by_hand().unwrap_or(("<= 1.25 x keyed blake3 + Ctr64BE", Box::new(bare_pad)))
}

/// The reference for a partial, and its target.
fn pads() -> (&'static str, Box<dyn FnMut()>) {
    let (target, mut pad) = fastest_pad();
    let keys: Vec<[u8; 32]> =
        (0..CLIENTS).map(|number| *blake3::hash(&number.to_le_bytes()).as_bytes()).collect();
    let mut acc = vec![0; PARAMS.vector_bytes()];
    let reference = move || {
        for key in black_box(&keys) {
            pad(key, &mut acc);
        }
        black_box(&mut acc);
    };
    (target, Box::new(reference))
}

fn partial() -> Pair {
    let pairs = pair_keys(CLIENTS);
    let (target, reference) = pads();
    Pair {
        name: "partial, per client",
        per_call: CLIENTS as u32,
        even: false,
        target,
        ours: Box::new(move || {
            black_box(partial_body(&PARAMS, &HEADER, black_box(&pairs), |_| {}));
        }),
        reference,
    }
}

/// Lets a keyring make the partial for one header repeatedly.
#[derive(Clone, Copy, Debug)]
struct Again;

impl Checks for Again {
    fn enforce(&self, check: Check) -> bool {
        check != Check::PromiseKept
    }
}

/// A keyring with a round key, and its bundle.
fn keyring(name: &str, role: Role) -> (Keyring<Again>, Bundle) {
    let secret = NodeSecret::from_bytes(UniqueId::from_text(name).0);
    let floors = (role == Role::Server).then_some(Floors { participants: 1, servers: None });
    let mut keyring = Keyring::with_checks(Again, &secret, role, UniqueId::default(), None, floors, [1; 32]);

    let job = Job::MakeBundle { epoch: Epoch(1), fresh_key: true };
    let Done::BundleMade(bundle) = keyring.perform(&job, || UniqueId::from_text(name).0) else {
        unreachable!("a bundle was asked for")
    };
    (keyring, bundle)
}

fn header(servers: Vec<RosterServer>) -> Header {
    Header {
        log: LogId([1; 32]),
        round: Round(1),
        nonce: [1; 32],
        group: GroupId([3; 32]),
        params: PARAMS,
        previous: Previous { round: Round(0), record: HEADER, state: HEADER },
        servers,
        clients: ClientSet { version: RegistryVersion(1), count: CLIENTS as u32, root: HEADER },
        min_participants: 1,
        aggregator: PeerId([4; 32]),
        repeat: None,
    }
}

/// An envelope as a client makes it: with cached pair keys, and including digests and signature.
fn envelope() -> Pair {
    let servers = ["one", "two", "three"].map(|name| RosterServer::from(&keyring(name, Role::Server).1));
    let (mut keyring, bundle) = keyring("a client", Role::Client);
    let payload = Payload::new(b"a message", &PARAMS).expect("it fits");
    let job =
        Job::Seal { header: Arc::new(header(servers.into())), epoch: bundle.epoch, payload, cover: false };

    let (_, mut pad) = fastest_pad();
    let key = SigningKey::from_bytes(&[1; 32]);
    let mut acc = vec![0; PARAMS.vector_bytes()];
    Pair {
        name: "seal and sign for 3 servers, as a job of the keyring",
        per_call: 1,
        even: false,
        target: "<= 1.25 x 3 bare pads + blake3 + Ed25519",
        ours: Box::new(move || {
            let done = keyring.perform(black_box(&job), || [0x5a; 32]);
            assert!(matches!(black_box(done), Done::Sealed { .. }));
        }),
        reference: Box::new(move || {
            for server in 0..3 {
                pad(black_box(&[server; 32]), &mut acc);
            }
            black_box(key.sign(blake3::hash(&acc).as_bytes()));
        }),
    }
}

/// Clients in no particular order.
fn shuffled_clients() -> Vec<PadParty> {
    let seed = |number: usize| *blake3::hash(&number.to_le_bytes()).as_bytes();
    let client = |number: usize| PadParty {
        peer: PeerId(seed(number)),
        round_key: RoundSecret::from_seed(&seed(number)).public(),
    };
    (0..CLIENTS).map(client).collect()
}

/// Clients in the registry's order, in which a server passes them to its keyring.
fn sorted_clients() -> Vec<PadParty> {
    let mut clients = shuffled_clients();
    clients.sort_unstable();
    clients
}

/// A partial as a server makes it: with cached pair keys, and including digests and signature.
fn job(name: &'static str, clients: Vec<PadParty>) -> Pair {
    let (mut keyring, bundle) = keyring("a server", Role::Server);
    let header = header(vec![RosterServer::from(&bundle)]);
    let (key_epoch, clients) = (bundle.epoch, clients.into());
    let job = Job::MakePartial {
        key_epoch,
        header: Arc::new(header),
        aggregate: HEADER,
        clients,
        registry: Default::default(),
    };
    let (target, reference) = pads();
    Pair {
        name,
        per_call: CLIENTS as u32,
        even: false,
        target,
        ours: Box::new(move || {
            black_box(keyring.perform(black_box(&job), || [0x5a; 32]));
        }),
        reference,
    }
}

fn record(broadcast: Vec<u8>) -> Record {
    Record {
        log: LogId([1; 32]),
        round: Round(1),
        header: HEADER,
        participants: Bitmap::new(1000),
        servers: (0..5).map(|number| PeerId([number; 32])).collect(),
        broadcast,
        messages: Tree::default(),
        previous: HEADER,
        aggregate: HEADER,
        partials: vec![HEADER; 5],
        index: 700,
        chain: HEADER,
    }
}

fn finish() -> Pair {
    let (aggregate, partials) = (bytes(0), (1..6).map(bytes).collect::<Vec<_>>());
    let (mut acc, others) = (aggregate.clone(), partials.clone());
    let kept = record(aggregate.clone());
    Pair {
        name: "finalise 5 servers, record digest included",
        per_call: 1,
        target: "<= 2 x 5 XORs + digest of the record",
        even: false,
        ours: Box::new(move || {
            let broadcast = finalise(black_box(&aggregate), partials.iter().map(Vec::as_slice));
            black_box(record(broadcast).digest());
        }),
        reference: Box::new(move || {
            for _ in 0..2 {
                for partial in black_box(&others) {
                    bare_xor(&mut acc, partial);
                }
            }
            black_box(kept.digest());
        }),
    }
}

fn tree() -> Pair {
    let (payload, mut broadcast) = (vec![7; PARAMS.payload_bytes()], vec![0; PARAMS.vector_bytes()]);
    (0..PARAMS.num_slots())
        .for_each(|slot| write_slot(&PARAMS, &HEADER, slot, &payload, 0xff, &mut broadcast));
    let identity = Identity::from_secret(&NodeSecret::from_bytes([1; 32]));
    let (peer, signature) = (identity.peer(), identity.sign(&HEADER));
    Pair {
        name: "message tree of a full broadcast, beside verifying a signature",
        per_call: 1,
        target: "none",
        even: false,
        ours: Box::new(move || {
            black_box(message_tree(&PARAMS, &HEADER, black_box(&broadcast)));
        }),
        reference: Box::new(move || assert!(verify(&peer, black_box(&HEADER), &signature))),
    }
}

fn client() -> Pair {
    let (pairs, bare) = (pair_keys(3), pair_keys(3));
    let payload = vec![7; PARAMS.payload_bytes()];
    let mut acc = vec![0; PARAMS.vector_bytes()];
    Pair {
        name: "seal for 3 servers, slot included",
        per_call: 1,
        target: "<= 1.3 x 3 pads",
        even: false,
        ours: Box::new(move || {
            black_box(seal(&PARAMS, &HEADER, black_box(&pairs), 11, &payload, false, |_| {}));
        }),
        reference: Box::new(move || {
            for pair in black_box(&bare) {
                xor_pad(pair, &HEADER, &mut acc);
            }
            black_box(&mut acc);
        }),
    }
}

/// Checks that sealing time does not distinguish a message from cover traffic.
fn cover(name: &'static str, params: RoundParams) -> Pair {
    let (pairs, same) = (pair_keys(3), pair_keys(3));
    let (blank, payload) = (vec![0; params.payload_bytes()], vec![7; params.payload_bytes()]);
    Pair {
        name,
        per_call: 1,
        target: "0.97 to 1.03 x a message",
        even: true,
        ours: Box::new(move || {
            black_box(seal(&params, &HEADER, black_box(&pairs), 3, &blank, black_box(true), |_| {}));
        }),
        reference: Box::new(move || {
            black_box(seal(&params, &HEADER, black_box(&same), 3, &payload, black_box(false), |_| {}));
        }),
    }
}

fn xors() -> Pair {
    let (body, other) = (bytes(1), bytes(1));
    let (mut acc, mut copy) = (bytes(2), bytes(2));
    Pair {
        name: "XOR of a vector",
        per_call: 1,
        target: "none; the reference is a copy",
        even: false,
        ours: Box::new(move || xor_into(black_box(&mut acc), black_box(&body))),
        reference: Box::new(move || black_box(&mut copy).copy_from_slice(black_box(&other))),
    }
}

/// The rejected alternative: a 128-bit counter.
fn wide_counter() -> Pair {
    let key = [5; 16];
    let (mut acc, mut other) = (bytes(1), bytes(1));
    Pair {
        name: "Ctr128BE into the accumulator",
        per_call: 1,
        target: "none; the reference is Ctr64BE",
        even: false,
        ours: Box::new(move || {
            Ctr128BE::<Aes128>::new((&key).into(), &[0; 16].into()).apply_keystream(black_box(&mut acc));
        }),
        reference: Box::new(move || {
            Ctr64BE::<Aes128>::new((&key).into(), &[0; 16].into()).apply_keystream(black_box(&mut other));
        }),
    }
}

/// The fallback for processors without a kernel.
fn counter() -> Pair {
    let (key, pair) = ([5; 32], pair_keys(1));
    let (mut acc, mut other) = (bytes(1), bytes(1));
    Pair {
        name: "Ctr64BE into the accumulator",
        per_call: 1,
        target: "none; the reference is a pad",
        even: false,
        ours: Box::new(move || bare_pad(black_box(&key), black_box(&mut acc))),
        reference: Box::new(move || xor_pad(&pair[0], &HEADER, black_box(&mut other))),
    }
}

/// The key agreement that caching a pair key saves.
fn agreement() -> Pair {
    let (own, peer) = (RoundSecret::from_seed(&[1; 32]), RoundSecret::from_seed(&[2; 32]).public());
    let pair = pair_keys(1);
    let mut acc = vec![0; PARAMS.vector_bytes()];
    Pair {
        name: "X25519 agreement",
        per_call: 1,
        target: "none; the reference is a pad",
        even: false,
        ours: Box::new(move || {
            black_box(own.agree(black_box(&peer)));
        }),
        reference: Box::new(move || xor_pad(&pair[0], &HEADER, black_box(&mut acc))),
    }
}

fn all() -> [Pair; 13] {
    let large = RoundParams::new(4, 256 << 10, 16).expect("the parameters are good");
    [
        partial(),
        job("partial as a job of the keyring, per client", sorted_clients()),
        job("partial as a job with unsorted clients, per client", shuffled_clients()),
        finish(),
        tree(),
        client(),
        envelope(),
        cover("seal cover, beside a message", PARAMS),
        cover("seal cover in large slots, beside a message", large),
        xors(),
        wide_counter(),
        counter(),
        agreement(),
    ]
}

/// Compares each operation with its reference for `budget`. Returns whether all pairs marked `even` are within their limit.
fn ratios(budget: Duration) -> bool {
    let mut even = true;
    for mut pair in all() {
        let (micros, ratio) = compare(budget, &mut pair.ours, &mut pair.reference);
        let (name, target, nanos) = (pair.name, pair.target, micros * 1e3 / f64::from(pair.per_call));
        report(&format!("{name}: {nanos:.0} ns, {ratio:.3} x the reference (target {target})"));
        even &= !pair.even || (0.97..=1.03).contains(&ratio);
    }
    even
}

#[expect(clippy::print_stdout, reason = "the results are the benchmark's output")]
fn report(line: &str) {
    println!("{line}");
}

fn main() {
    if !std::env::args().any(|word| word == "--bench") {
        ratios(Duration::ZERO);
        return;
    }
    assert!(ratios(Duration::from_secs(2)), "sealing time reveals whether an envelope has a message");
    let mut criterion = Criterion::default().configure_from_args();
    for mut pair in all() {
        let mut group = criterion.benchmark_group(pair.name);
        group.throughput(Throughput::Elements(u64::from(pair.per_call)));
        group
            .sample_size(30)
            .measurement_time(Duration::from_secs(2))
            .warm_up_time(Duration::from_millis(500));
        group.bench_function("ours", |bencher| bencher.iter(&mut pair.ours));
        group.bench_function("reference", |bencher| bencher.iter(&mut pair.reference));
        group.finish();
    }
    criterion.final_summary();
}
