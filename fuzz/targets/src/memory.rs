//! A counting allocator, and the allocation bound that every decoder must keep.
//!
//! To check the bound, a binary makes [`Meter`] its global allocator. Otherwise nothing is counted, and [`bounded`]
//! only calls the decoder.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// The allowance for any input. A list preallocates its declared length, up to serde's cap of 1 MiB, and no decoder has
/// more than two lists open at a time.
const ALWAYS: usize = 3 << 20;

/// The allowance per input byte, because a list element is larger in memory than on the wire.
const PER_BYTE: usize = 8;

thread_local! {
    static HELD: Cell<usize> = const { Cell::new(0) };
    static PEAK: Cell<usize> = const { Cell::new(0) };
}

/// The system allocator, with a per-thread count of allocated bytes.
#[derive(Clone, Copy, Debug)]
pub struct Meter;

fn add(len: usize) {
    // The counter may already be destroyed while a thread exits.
    let _gone = HELD.try_with(|held| {
        held.set(held.get().wrapping_add(len));
        PEAK.with(|peak| peak.set(peak.get().max(held.get())));
    });
}

fn subtract(len: usize) {
    // This thread may free memory that another one allocated, so the subtraction saturates.
    let _gone = HELD.try_with(|held| held.set(held.get().saturating_sub(len)));
}

#[expect(
    unsafe_code,
    reason = "an allocator is unsafe by its trait; this one passes everything on as it came"
)]
// SAFETY: every call is passed on to the system's allocator with the arguments that it came with.
unsafe impl GlobalAlloc for Meter {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        add(layout.size());
        // SAFETY: the caller keeps the rules of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        subtract(layout.size());
        // SAFETY: the caller keeps the rules of `dealloc`.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Calls a decoder, and asserts that its peak allocation is within the bound for the input's length.
///
/// # Panics
/// If it allocates more.
pub fn bounded<T>(input: &[u8], decode: impl FnOnce() -> T) -> T {
    bounded_besides(0, input, decode)
}

/// Like [`bounded`], for a decoder that needs `needed` more bytes regardless of its input.
///
/// # Panics
/// If it allocates more.
pub fn bounded_besides<T>(needed: usize, input: &[u8], decode: impl FnOnce() -> T) -> T {
    let before = HELD.get();
    PEAK.set(before);
    let value = decode();
    let allocated = PEAK.get().saturating_sub(before);
    let most = ALWAYS.saturating_add(needed).saturating_add(input.len().saturating_mul(PER_BYTE));
    assert!(allocated <= most, "{} bytes made a decoder allocate {allocated}", input.len());
    value
}
