//! The probes of the instrumented copy, in which this is a module of `zipnet-core`. sites.py inserts the calls.

extern crate std;

use core::cmp::Ordering;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicBool, AtomicUsize};

/// Which slots this process has set. The size is fixed, so that other probes do not change this crate.
pub static SLOTS: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];
/// The slot of the mutant that is switched on, or `usize::MAX` for none.
pub static ACTIVE: AtomicUsize = AtomicUsize::new(UNSET);
const UNSET: usize = usize::MAX - 1;

/// Sets a slot.
#[inline(always)]
pub fn hit(slot: usize) {
    if !SLOTS[slot].load(Relaxed) {
        SLOTS[slot].store(true, Relaxed);
    }
}

/// Whether the mutant of a slot is switched on.
#[inline(always)]
pub fn is_active(slot: usize) -> bool {
    let active = ACTIVE.load(Relaxed);
    active == slot || active == UNSET && read_active() == slot
}

/// A test binary has no `main` of its own that could set [`ACTIVE`], so its first probe does.
#[cold]
fn read_active() -> usize {
    let slot = std::env::var("MUTANT_SLOT").map_or(usize::MAX, |slot| slot.parse().expect("it is a number"));
    ACTIVE.store(slot, Relaxed);
    slot
}

/// Whether to execute a statement.
#[inline(never)]
pub fn keeps(slot: usize) -> bool {
    hit(slot);
    !is_active(slot)
}

/// A condition. Its three mutants are always true, always false and negated.
#[inline(never)]
pub fn decide(first: usize, value: bool) -> bool {
    value ^ !(keeps(first + usize::from(value)) & keeps(first + 2))
}

/// Whether to evaluate the right operand of `&&` or `||`. The mutant is the other operator.
#[inline(never)]
pub fn continues(slot: usize, is_or: bool, left: bool) -> bool {
    left ^ is_or ^ !keeps(slot)
}

/// A comparison. The mutant differs for equal operands.
#[inline(never)]
pub fn compare(slot: usize, wanted: Ordering, or_equal: bool, found: Option<Ordering>) -> bool {
    if found == Some(Ordering::Equal) { or_equal ^ !keeps(slot) } else { found == Some(wanted) }
}
