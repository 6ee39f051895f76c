//! Detects at run time which AES kernels an x86-64 processor supports, and wraps them in a safe interface.
#![expect(unsafe_code, reason = "calls to functions with target features, and conversions of SIMD registers")]

mod kernels;

use core::arch::asm;
use core::arch::x86_64::__cpuid_count;
use core::sync::atomic::{AtomicU8, Ordering};

use zeroize::zeroize_stack;

cpufeatures::new!(has_aes_ni, "aes", "ssse3");
cpufeatures::new!(has_avx2, "aes", "avx2");
cpufeatures::new!(has_avx512, "avx512f", "avx512bw");

/// A kernel that this processor supports.
#[derive(Clone, Copy)]
pub(crate) struct Kernel {
    xor: unsafe fn(&[u8; 16], &mut [u8]),
    /// Wipes the stack frame of `xor`, into which the compiler spills the key schedule and the cipher state.
    wipe: unsafe fn(),
}

impl Kernel {
    pub(crate) fn widest() -> Option<Self> {
        Self::vaes_512().or_else(Self::vaes_256).or_else(Self::aes_ni)
    }

    pub(crate) fn vaes_512() -> Option<Self> {
        static USABLE: CachedCheck = CachedCheck::new();
        let kernel = Self { xor: kernels::vaes_512::xor, wipe: wipe_512 };
        USABLE.get(|| has_vaes() && has_avx512::get() && kernel.passes_self_test()).then_some(kernel)
    }

    pub(crate) fn vaes_256() -> Option<Self> {
        static USABLE: CachedCheck = CachedCheck::new();
        let kernel = Self { xor: kernels::vaes_256::xor, wipe: zeroize_stack::<2048> };
        USABLE.get(|| has_vaes() && kernel.passes_self_test()).then_some(kernel)
    }

    pub(crate) fn aes_ni() -> Option<Self> {
        has_aes_ni::get().then_some(Self { xor: kernels::aes_ni::xor, wipe: zeroize_stack::<2048> })
    }

    #[cfg(test)]
    pub(crate) fn model_512() -> Option<Self> {
        has_aes_ni::get().then_some(Self { xor: kernels::model_512::xor, wipe: zeroize_stack::<8192> })
    }

    pub(crate) fn xor(self, keys: &[[u8; 16]], vector: &mut [u8], seen: &mut dyn FnMut(&[u8])) {
        for key in keys {
            // SAFETY: the function is unsafe only for its target features, and a `Kernel` is used only after
            // detecting them.
            unsafe { (self.xor)(key, vector) };
            seen(vector);
        }
        // SAFETY: as above.
        unsafe { (self.wipe)() };
    }

    /// QEMU 7.2 computes both halves of a register from the lower one, so a pad would repeat its blocks.
    #[cold]
    fn passes_self_test(self) -> bool {
        let (mut found, mut expected) = ([0; 64], [0; 64]);
        self.xor(&[[0; 16]], &mut found, &mut |_| {});
        crate::portable(&[[0; 16]], &mut expected, &mut |_| {});
        found == expected
    }
}

/// The result of a check that runs CPUID. A virtual machine traps that instruction, which takes longer than a pad.
struct CachedCheck(AtomicU8);

impl CachedCheck {
    const UNKNOWN: u8 = 2;

    const fn new() -> Self {
        Self(AtomicU8::new(Self::UNKNOWN))
    }

    fn get(&self, check: impl FnOnce() -> bool) -> bool {
        if self.0.load(Ordering::Relaxed) == Self::UNKNOWN {
            self.0.store(check().into(), Ordering::Relaxed);
        }
        self.0.load(Ordering::Relaxed) == 1
    }
}

/// `cpufeatures` reports VAES only together with AVX-512, which Zen 3, Alder Lake and QEMU lack.
#[cold]
fn has_vaes() -> bool {
    // AVX2 implies that CPUID has leaf 7. SGX enclaves cannot execute CPUID.
    !cfg!(target_env = "sgx") && has_avx2::get() && __cpuid_count(7, 0).ecx & (1 << 9) != 0
}

/// Also clears the sixteen registers that only AVX-512 has. Little other code overwrites them, so they would keep round
/// keys for a long time.
#[target_feature(enable = "avx512f")]
fn wipe_512() {
    // SAFETY: the instructions write only these registers, which no calling convention preserves.
    unsafe {
        asm!(
            ".irp number, 16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31",
            r"vpxord zmm\number, zmm\number, zmm\number",
            ".endr",
            clobber_abi("C"),
            options(nomem, nostack, preserves_flags),
        );
    }
    zeroize_stack::<4096>();
}
