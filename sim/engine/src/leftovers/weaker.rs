//! Which of two values of a setting is the weaker one.

use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::{Holds, Unset, Weakens};

/// The numbers of members for which a share is compared with a number.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct GroupSize {
    counted: u32,
    /// The counted and the pending ones.
    listed: u32,
}

impl GroupSize {
    pub(super) fn new(listed: usize, pending: usize) -> Self {
        let clamped = |count| u32::try_from(count).unwrap_or(u32::MAX);
        Self { counted: clamped(listed.saturating_sub(pending)), listed: clamped(listed) }
    }
}

/// Whether a node with a list of this many clients is less protected by the new value of a setting.
pub(super) fn weakens(
    variable: &Variable,
    role: Role,
    old: Option<&str>,
    new: Option<&str>,
    size: GroupSize,
) -> bool {
    let is_on = |value: Option<&str>| match value {
        Some(text) => !["false", "0", "no", "off", "none"].contains(&&*text.to_lowercase()),
        // A flag that follows another one may be on.
        None => variable.holds == Holds::Flag && variable.unset != Unset::Value("false"),
    };
    // The floor is over the counted members. A larger share may make no difference until more of them count.
    let is_below = |one, other| {
        [size.counted, size.listed, size.listed.max(100)]
            .into_iter()
            .any(|listed| amount(role, variable, one, listed) < amount(role, variable, other, listed))
    };
    let is_dropped = old.is_some() && new.is_none();
    match variable.policy().weakens {
        Weakens::Never => false,
        Weakens::Lowering => is_below(new, old),
        Weakens::Raising => is_below(old, new),
        Weakens::Dropping => is_dropped,
        Weakens::DroppingOnServer => role == Role::Server && is_dropped,
        Weakens::Replacing => old.is_some() && old != new,
        Weakens::Disabling => is_on(old) && !is_on(new),
        Weakens::Enabling => !is_on(old) && is_on(new),
    }
}

/// A value as a number that can be compared. An invalid one counts as the weakest.
fn amount(role: Role, variable: &Variable, value: Option<&str>, listed: u32) -> u128 {
    let ((Some(text), _) | (None, Unset::Value(text))) = (value, variable.unset) else {
        // Without a number, a server waits for all other servers, and lets all clients be absent.
        return if role == Role::Server { u128::MAX } else { 0 };
    };
    variable.amount(text, listed).unwrap_or(if variable.policy().weakens == Weakens::Raising {
        u128::MAX
    } else {
        0
    })
}
