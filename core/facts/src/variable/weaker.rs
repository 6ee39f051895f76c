//! Which of two values of a setting is the weaker one.

use zipnet_core::types::id::Role;

use super::{Holds, Unset, Variable, Weakens};

/// The numbers of members for which a share is compared with a number.
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupSize {
    /// Those that count for the floor.
    pub counted: u32,
    /// The counted and the pending ones.
    pub listed: u32,
}

impl GroupSize {
    /// The size of a list, of whose members some are pending.
    #[must_use]
    pub fn new(listed: usize, pending: usize) -> Self {
        let clamped = |count| u32::try_from(count).unwrap_or(u32::MAX);
        Self { counted: clamped(listed.saturating_sub(pending)), listed: clamped(listed) }
    }
}

impl Variable {
    /// Whether a node with a list of this many clients is less protected by the new value.
    #[must_use]
    pub fn is_weakened(&self, role: Role, old: Option<&str>, new: Option<&str>, size: GroupSize) -> bool {
        // The floor is over the counted members. A larger share may make no difference until more of them count.
        let is_below = |one, other| {
            [size.counted, size.listed, size.listed.max(100)]
                .into_iter()
                .any(|listed| self.comparable(role, one, listed) < self.comparable(role, other, listed))
        };
        let is_dropped = old.is_some() && new.is_none();

        match self.policy().weakens {
            Weakens::Never => false,
            Weakens::Lowering => is_below(new, old),
            Weakens::Raising => is_below(old, new),
            Weakens::Dropping => is_dropped,
            Weakens::DroppingOnServer => role == Role::Server && is_dropped,
            Weakens::Replacing => old.is_some() && old != new,
            Weakens::Disabling => self.may_be_on(old) && !self.may_be_on(new),
            Weakens::Enabling => !self.may_be_on(old) && self.may_be_on(new),
        }
    }

    fn may_be_on(&self, value: Option<&str>) -> bool {
        match value {
            Some(text) => !["false", "0", "no", "off", "none"].contains(&&*text.to_lowercase()),
            // A flag that follows another one may be on.
            None => self.holds == Holds::Flag && self.unset != Unset::Value("false"),
        }
    }

    /// A value as a number that can be compared. An invalid one counts as the weakest.
    fn comparable(&self, role: Role, value: Option<&str>, listed: u32) -> u128 {
        let ((Some(text), _) | (None, Unset::Value(text))) = (value, self.unset) else {
            // Without a number, a server waits for all other servers, and lets all clients be absent.
            return if role == Role::Server { u128::MAX } else { 0 };
        };
        let weakest = if self.policy().weakens == Weakens::Raising { u128::MAX } else { 0 };
        self.amount(text, listed).unwrap_or(weakest)
    }
}
