//! Shares equal pages between all simulated disks.
//!
//! Every server writes the same log entries at about the same time, and redb pads them with pages of zeros. A page is copied
//! before it is changed, so sharing affects only the memory of a run.

use core::cell::RefCell;
use std::sync::Arc;

pub(super) const PAGE: usize = 4_096;

pub(super) type Page = Arc<[u8; PAGE]>;

thread_local! {
    /// The last page that was written with each fingerprint.
    static RECENT: RefCell<[Option<Page>; 256]> = const { RefCell::new([const { None }; 256]) };
}

/// A page with these bytes: a recent one if it is equal, and a new one otherwise.
pub(super) fn shared(bytes: &[u8; PAGE]) -> Page {
    RECENT.with_borrow_mut(|recent| match &mut recent[usize::from(fingerprint(bytes))] {
        Some(page) if **page == *bytes => Arc::clone(page),
        slot => Arc::clone(slot.insert(Arc::new(*bytes))),
    })
}

/// A multiplicative hash of every 64th word.
fn fingerprint(bytes: &[u8; PAGE]) -> u8 {
    let words = bytes.as_chunks().0.iter().step_by(64).map(|word| u64::from_le_bytes(*word));
    words.fold(0, |hash: u64, word| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15)).to_be_bytes()[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_pages_are_shared() {
        let (one, mut other) = ([7; PAGE], [7; PAGE]);
        other[9] = 8;
        assert_eq!(fingerprint(&one), fingerprint(&other));
        assert!(Arc::ptr_eq(&shared(&one), &shared(&one)));
        assert_eq!(*shared(&other), other);
        assert_eq!(*shared(&one), one);
    }
}
