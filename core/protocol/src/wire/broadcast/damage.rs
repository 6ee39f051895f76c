//! Tells from a public record whether noise has damaged its round, and whether load could explain that.

use super::{Contents, Verdict};
use crate::layout::coded::ENTRIES_MAX;
use crate::layout::params::RoundParams;
use crate::wire::message::Record;

/// Why a round has delivered less than it should. Neither kind shows who is responsible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// No choice of messages by honest participants gives this record, so a node has added noise.
    Spoiled,
    /// The vector was too full to deliver much. Overload and noise both do that.
    Saturated,
}

impl Damage {
    /// Examines a record whose message tree matches its broadcast. `None` for an ordinary round, which includes one
    /// with no more garbled slots than collisions explain. Computes no tags.
    #[must_use]
    pub fn of(params: &RoundParams, record: &Record) -> Option<Self> {
        // An honest participant writes at most one message in a round.
        let writers_max = u64::from(record.participants.count_ones());
        let (is_spoiled, is_saturated) = if params.code().is_some() {
            let Contents { garbled, status, .. } = Contents::of(params, record)?;
            let verdict = status?.verdict;
            let is_spoiled = match verdict {
                Verdict::Delivered => garbled > 0 || record.messages.size > writers_max,
                Verdict::Full => false,
                Verdict::Unreadable => usize::try_from(writers_max).is_ok_and(|most| most <= ENTRIES_MAX),
                Verdict::Garbled => true,
            };
            (is_spoiled, verdict != Verdict::Delivered)
        } else {
            let slots = record.broadcast.chunks_exact(params.slot_bytes());
            // No early exit, so that the compiler vectorizes the loop.
            let used = slots.filter(|slot| slot.iter().fold(0, |bits, byte| bits | byte) != 0).count();
            let used = u64::try_from(used).ok()?;
            let garbled = used.saturating_sub(record.messages.size);
            // A used slot has a writer, and a garbled one has at least a second.
            let is_spoiled = used.saturating_add(garbled) > writers_max;
            // Collisions garble three quarters of the slots at 2.7 messages per slot, of which 7 % land.
            (is_spoiled, garbled.saturating_mul(4) > u64::from(params.num_slots()).saturating_mul(3))
        };
        if is_spoiled { Some(Self::Spoiled) } else { is_saturated.then_some(Self::Saturated) }
    }
}
