//! A leader that names the wrong time in its first headers.

use zipnet_core::wire::message::Header;
use zipnet_core::wire::ticks::Ticks;

/// Extends each first header's range back to the last round that has a record.
pub(crate) fn cover_failed_rounds() -> impl FnMut(&mut Header) + Send {
    let mut covered = None;
    move |header| {
        if header.repeat.is_some() {
            return;
        }
        if header.previous.round.0.saturating_add(1) == header.round.0 {
            covered = None;
        }

        let ticks = header.ticks();
        let covered = *covered.get_or_insert(ticks.last().saturating_sub(ticks.count.into()));
        let count = ticks.last().saturating_sub(covered).try_into().unwrap_or(u16::MAX);
        Ticks { count, ..ticks }.write(&mut header.nonce);
    }
}
