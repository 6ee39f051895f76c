//! Compares every kernel that this processor supports with the `aes` and `ctr` crates. `.ci/pad` runs these tests on
//! emulated processors. None of those has AVX-512, so `model-512` runs the same loop with four blocks per register.

extern crate std;

use std::boxed::Box;
use std::slice::from_ref;
use std::vec;
use std::vec::Vec;

use aes::Aes128;
use aes::cipher::{KeyIvInit, StreamCipher};
use ctr::Ctr128BE;
use proptest::prelude::*;

/// The example key of FIPS 197, appendix A.1.
const KEY: [u8; 16] = 0x2b7e_1516_28ae_d2a6_abf7_1588_09cf_4f3c_u128.to_be_bytes();

type Xor = Box<dyn Fn(&[u8; 16], &mut [u8])>;

fn kernels() -> Vec<(&'static str, Xor)> {
    let portable = |key: &[u8; 16], vector: &mut [u8]| crate::portable(from_ref(key), vector, &mut |_| {});
    let always: [(_, Xor); 2] =
        [("chosen", Box::new(crate::xor_key_stream)), ("portable", Box::new(portable))];
    let kernels = always.into_iter();
    #[cfg(target_arch = "x86_64")]
    let kernels = {
        use crate::x86::Kernel;
        let detected = [
            ("aes-ni", Kernel::aes_ni()),
            ("vaes-256", Kernel::vaes_256()),
            ("vaes-512", Kernel::vaes_512()),
            ("model-512", Kernel::model_512()),
        ];
        kernels.chain(detected.into_iter().filter_map(|(name, kernel)| {
            let kernel = kernel?;
            let xor = move |key: &[u8; 16], vector: &mut [u8]| kernel.xor(from_ref(key), vector, &mut |_| {});
            Some((name, Box::new(xor) as Xor))
        }))
    };
    kernels.collect()
}

fn oracle(key: &[u8; 16], vector: &mut [u8]) {
    Ctr128BE::<Aes128>::new(key.into(), &[0; 16].into()).apply_keystream(vector);
}

fn data(length: usize) -> Vec<u8> {
    let mut data = vec![0; length];
    oracle(&[1; 16], &mut data);
    data
}

/// Also checks that the bytes before and after the vector are unchanged.
fn compare(key: &[u8; 16], offset: usize, length: usize) {
    let before = data(offset + length + 64);
    let mut expected = before.clone();
    oracle(key, &mut expected[offset..][..length]);
    for (name, xor) in kernels() {
        let mut found = before.clone();
        xor(key, &mut found[offset..][..length]);
        assert!(found == expected, "{name}: {length} bytes at offset {offset}");
    }
}

proptest! {
    #[test]
    fn kernels_match_the_oracle(key: [u8; 16], offset in 0..64_usize, length in 0..50_000_usize) {
        compare(&key, offset, length);
    }
}

#[test]
fn every_length_up_to_a_stripe_and_a_batch_matches() {
    let before = data((16 << 10) + 513);
    let mut expected = before.clone();
    oracle(&KEY, &mut expected);
    for (name, xor) in kernels() {
        // Other tests cover the two entries that only delegate.
        let step = if matches!(name, "chosen" | "portable") { 61 } else { 1 };
        for length in (0..before.len()).step_by(step) {
            let mut found = before.clone();
            xor(&KEY, &mut found[..length]);
            assert!(found[..length] == expected[..length], "{name}: {length} bytes");
            assert!(found[length..] == before[length..], "{name}: wrote beyond {length} bytes");
        }
    }
}

#[test]
fn several_keys_are_applied_in_turn() {
    let keys = [KEY, [1; 16], [2; 16]];
    let mut vector = data(1000);
    let expected = keys.map(|key| {
        oracle(&key, &mut vector);
        vector.clone()
    });
    for xor in [crate::xor_key_streams, crate::portable] {
        let mut seen = Vec::new();
        xor(&keys, &mut data(1000), &mut |vector| seen.push(vector.to_vec()));
        assert_eq!(seen, expected);
    }
}

#[test]
fn every_alignment_matches() {
    for offset in 0..64 {
        compare(&KEY, offset, 4096 + 300);
    }
}

#[test]
fn the_counter_carries_into_its_third_byte() {
    compare(&KEY, 0, (1 << 20) + (16 << 10) + 17);
}

/// The expected blocks are H, the tag of test case 1 and the ciphertext of test case 2 in the GCM specification. They
/// do not depend on the processor's AES instructions, which the oracle also uses.
#[test]
fn the_zero_key_gives_the_published_blocks() {
    let expected = [
        0x66e9_4bd4_ef8a_2c3b_884c_fa59_ca34_2b2e_u128,
        0x58e2_fcce_fa7e_3061_367f_1d57_a4e7_455a,
        0x0388_dace_60b6_a392_f328_c2b9_71b2_fe78,
    ];
    for (name, xor) in kernels() {
        let mut found = [0; 48];
        xor(&[0; 16], &mut found);
        assert_eq!(found, expected.map(u128::to_be_bytes).as_flattened(), "{name}");
    }
}

/// `PAD_KERNELS` lists the kernels that an emulated processor must have, so that none is skipped unnoticed. Without it,
/// this reports each kernel that the other tests leave out.
#[cfg(target_arch = "x86_64")]
#[test]
fn the_supported_kernels_are_detected() {
    use std::io::Write as _;
    use std::is_x86_feature_detected as has;

    let names = kernels().into_iter().map(|(name, _)| name);
    let detected: Vec<_> =
        names.filter(|name| !matches!(*name, "chosen" | "portable" | "model-512")).collect();
    if let Ok(expected) = std::env::var("PAD_KERNELS") {
        return assert_eq!(detected.join(","), expected);
    }

    for (name, is_supported) in [
        ("aes-ni", has!("aes") && has!("ssse3")),
        ("vaes-256", has!("vaes") && has!("avx2")),
        ("vaes-512", has!("vaes") && has!("avx512f") && has!("avx512bw")),
    ] {
        assert_eq!(detected.contains(&name), is_supported, "{name}");
        if !is_supported {
            // The harness would hide `eprintln!`, and may be in the middle of a line of its own.
            let line = std::format!(
                "\nleft out: the tests of the pad kernel {name}: this processor cannot run it\n"
            );
            std::io::stderr().write_all(line.as_bytes()).expect("a test can write to its standard error");
        }
    }
}

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[test]
fn no_round_key_or_key_stream_stays_on_the_stack() {
    use std::hint::black_box;
    use std::os::unix::fs::FileExt;

    const AREA: usize = 32 << 10;

    /// Calls `work` far enough down that reading the stack does not overwrite its frames. Returns their upper end.
    #[inline(never)]
    fn deep(work: &mut dyn FnMut()) -> usize {
        let padding = [0_u8; AREA];
        let end = black_box(&padding).as_ptr().addr();
        zeroize::zeroize_stack::<AREA>();
        work();
        black_box(end)
    }

    // The key, its last round key from FIPS 197, and every block of the key stream.
    let mut secrets = vec![0; 5120];
    oracle(&KEY, &mut secrets);
    secrets.extend(KEY);
    secrets.extend(0xd014_f9a8_c9ee_2589_e13f_0cc8_b663_0ca6_u128.to_be_bytes());
    let secrets: std::collections::BTreeSet<_> = secrets.chunks(16).collect();
    let leaks = |xor: &dyn Fn(&[u8; 16], &mut [u8])| {
        let mut vector = vec![0xff; 5000];
        let end = deep(&mut || xor(&KEY, &mut vector));
        let mut stack = vec![0; AREA];
        let memory = std::fs::File::open("/proc/self/mem").expect("a process can read its own memory");
        memory.read_exact_at(&mut stack, (end - AREA) as u64).expect("the stack is mapped");
        stack.windows(16).any(|window| secrets.contains(window))
    };
    assert!(leaks(&|key, _| _ = black_box(&mut [*key; 8])), "the search misses a copy of the key");
    for (name, xor) in kernels() {
        assert!(!leaks(&xor), "{name}");
    }
}
