//! Detects at run time which AES kernels an x86-64 processor supports, and wraps them in a safe interface.
#![expect(unsafe_code, reason = "calls to functions with target features, and conversions of SIMD registers")]

mod kernels;

use core::arch::x86_64::__cpuid_count;
use core::sync::atomic::{AtomicU8, Ordering};

use zeroize::zeroize_stack;

cpufeatures::new!(has_aes_ni, "aes", "ssse3");
cpufeatures::new!(has_avx2, "aes", "avx2");

/// A kernel that this processor supports.
#[derive(Clone, Copy)]
pub(crate) struct Kernel(unsafe fn(&[u8; 16], &mut [u8]));

impl Kernel {
    pub(crate) fn vaes() -> Option<Self> {
        const UNKNOWN: u8 = 2;
        // A virtual machine traps CPUID, which takes longer than a pad.
        static USABLE: AtomicU8 = AtomicU8::new(UNKNOWN);
        if USABLE.load(Ordering::Relaxed) == UNKNOWN {
            USABLE.store(detect_vaes().into(), Ordering::Relaxed);
        }
        (USABLE.load(Ordering::Relaxed) == 1).then_some(Self(kernels::vaes::xor))
    }

    pub(crate) fn aes_ni() -> Option<Self> {
        has_aes_ni::get().then_some(Self(kernels::aes_ni::xor))
    }

    pub(crate) fn xor(self, key: &[u8; 16], vector: &mut [u8]) {
        // SAFETY: the function is unsafe only for its target features, and a `Kernel` is made only after
        // detecting them.
        unsafe { self.0(key, vector) };
        // The compiler spills the key schedule and cipher state into the kernel's stack frame.
        zeroize_stack::<2048>();
    }
}

/// `cpufeatures` reports VAES only together with AVX-512, which Zen 3, Alder Lake and QEMU lack.
#[cold]
fn detect_vaes() -> bool {
    // AVX2 implies that CPUID has leaf 7. SGX enclaves cannot execute CPUID.
    if cfg!(target_env = "sgx") || !has_avx2::get() || __cpuid_count(7, 0).ecx & (1 << 9) == 0 {
        return false;
    }
    // QEMU 7.2 computes both halves of a register from the lower one, so a pad would repeat its blocks.
    let (mut found, mut expected) = ([0; 32], [0; 32]);
    Kernel(kernels::vaes::xor).xor(&[0; 16], &mut found);
    crate::portable(&[0; 16], &mut expected);
    found == expected
}
