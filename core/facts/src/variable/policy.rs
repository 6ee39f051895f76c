//! How deployments treat a setting. The planner, the installer, the simulator and the manual all follow this.

use zipnet_core::server::MaxAbsent;

use super::{Holds, Variable};
use crate::duration;

/// The policy of one setting. See [`Variable::policy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Policy {
    /// Its value in a new deployment.
    pub recommended: Recommended,
    /// Which nodes should agree on it.
    pub scope: Scope,
    /// Which change leaves a node less protected.
    pub weakens: Weakens,
    /// Whether a running node follows a change.
    pub reload: Reload,
    /// Where a deployment takes the value from.
    pub origin: Origin,
    /// Whether each role has a value of its own, because the setting means something else there.
    pub is_per_role: bool,
    /// Whether a client needs it only for publishing, so that a reader ignores it.
    pub is_for_publishing: bool,
}

impl Policy {
    pub(super) const fn new(
        recommended: Recommended,
        scope: Scope,
        weakens: Weakens,
        reload: Reload,
        origin: Origin,
    ) -> Self {
        Self { recommended, scope, weakens, reload, origin, is_per_role: false, is_for_publishing: false }
    }

    pub(super) const fn per_role(self) -> Self {
        Self { is_per_role: true, ..self }
    }

    pub(super) const fn for_publishing(self) -> Self {
        Self { is_for_publishing: true, ..self }
    }
}

impl Variable {
    /// A value as a number that can be compared, or `None` if it is invalid. A share is taken of `listed` clients.
    #[must_use]
    pub fn amount(&self, text: &str, listed: u32) -> Option<u128> {
        match self.holds {
            Holds::Time => duration::parse(text).ok().map(|time| time.as_millis()),
            Holds::NumberOrShare => text.parse().ok().map(|share: MaxAbsent| share.of(listed).into()),
            _ => text.parse::<u32>().ok().map(u128::from),
        }
    }
}

/// What `zipnet init` and `zipnet deployment create` write, unless a flag says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recommended {
    /// Nothing: the default applies.
    Default,
    /// This value.
    Fixed(&'static str),
    /// The [`recommended_floor`] of the group.
    Floor,
    /// No variable: the descriptor has the coded layout, with the group's [`row_bytes`](crate::deployment::row_bytes).
    Coded,
    /// A name, secret, path, address or list that is particular to the deployment.
    Generated,
}

impl Recommended {
    /// The value, if every deployment gets the same one.
    #[must_use]
    pub const fn fixed(self) -> Option<&'static str> {
        if let Self::Fixed(value) = self { Some(value) } else { None }
    }
}

/// The fixed participant floor of a new group. Clients can verify only this one. It is about half of the list, so that
/// members can be removed without a new descriptor.
#[must_use]
pub fn recommended_floor(listed: u32, max_absent: MaxAbsent) -> u32 {
    listed.div_ceil(2).min(max_absent.floor(listed)).max(2)
}

/// Which nodes should have the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// It belongs to one node, and is never copied to another.
    Own,
    /// Each operator or member chooses it.
    Local,
    /// The nodes of a role should agree on it.
    Shared,
    /// It is shared, and must be equal on all clients, because an unusual value can identify an author.
    Equal,
}

impl Scope {
    /// Whether the nodes of a role should agree.
    #[must_use]
    pub const fn is_shared(self) -> bool {
        matches!(self, Self::Shared | Self::Equal)
    }
}

/// The change of a setting that leaves a node less protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weakens {
    /// No change does.
    Never,
    /// A lower value.
    Lowering,
    /// A higher value.
    Raising,
    /// Unsetting it.
    Dropping,
    /// Unsetting it on a server.
    DroppingOnServer,
    /// Unsetting it, or replacing its value.
    Replacing,
    /// Turning it off.
    Disabling,
    /// Setting it, or turning it on.
    Enabling,
}

/// What a running node does about a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reload {
    /// Nothing: it must be restarted.
    Restart,
    /// Nothing, and it needs no restart, because the value matters only at the next start.
    NextStart,
    /// It reloads the file or folder that the value names. Another path needs a restart.
    Content,
    /// Like [`Self::Content`], and it also reloads a value other than a path from its `--config` file.
    ContentOrValue,
    /// It reloads the value from its `--config` file, and a service gets it from its installation. Setting or unsetting
    /// the variable needs a restart.
    Value,
}

impl Reload {
    /// Whether a running node reloads the file or folder that the value names.
    #[must_use]
    pub const fn follows_content(self) -> bool {
        matches!(self, Self::Content | Self::ContentOrValue)
    }
}

/// Where a deployment takes a setting's value from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The node's own settings.
    Node,
    /// The descriptor, which a node's settings can only repeat or tighten.
    Descriptor,
    /// The settings in `deployment.toml`. No other variable can be set there, so another operator cannot name files or
    /// set arbitrary timeouts.
    Description,
    /// The nodes and members in `deployment.toml`.
    Membership,
    /// The release of an attested instance. A node needs these settings together, to verify the servers.
    Release,
    /// The operators' decision about which nodes are attested.
    Gating,
}

#[cfg(test)]
mod tests {
    use std::string::String;
    use std::vec::Vec;
    use std::{format, vec};

    use super::*;
    use crate::{VARIABLES, deployment, manual};

    #[test]
    fn the_reference_of_policies_is_current() {
        let mut rows = Vec::<(Vec<String>, String)>::new();
        for variable in VARIABLES {
            let (name, cells) = (format!("`{}`", variable.name), cells(variable.policy()));
            match rows.iter_mut().find(|(_, known)| *known == cells) {
                Some((names, _)) => names.push(name),
                None => rows.push((vec![name], cells)),
            }
        }
        let rows = String::from_iter(
            rows.iter().map(|(names, cells)| format!("| {} | {cells} |\n", names.join(", "))),
        );
        let heading =
            "| variable | recommended | scope | weaker if | a change applies |\n|---|---|---|---|---|";
        manual::assert_current("settings.md", "policies", &format!("{heading}\n{rows}"));
    }

    fn cells(policy: Policy) -> String {
        let recommended = match policy.recommended {
            Recommended::Default => "the default",
            Recommended::Fixed(value) => &format!("`{value}`"),
            Recommended::Floor => "half of the clients, at least 2",
            Recommended::Coded => &format!("coded, with rows of at least {} bytes", deployment::row_bytes(0)),
            Recommended::Generated => "generated",
        };
        let weakens = match policy.weakens {
            Weakens::Never => "",
            Weakens::Lowering => "lower",
            Weakens::Raising => "higher",
            Weakens::Dropping => "unset",
            Weakens::DroppingOnServer => "unset on a server",
            Weakens::Replacing => "replaced or unset",
            Weakens::Disabling => "turned off",
            Weakens::Enabling => "set",
        };
        let reload = match policy.reload {
            Reload::Restart => "after a restart",
            Reload::NextStart => "at the next start, which can wait",
            Reload::Content => "when its file changes",
            Reload::ContentOrValue => "when its file or the `--config` file changes",
            Reload::Value => "when the `--config` file changes or is installed",
        };
        [recommended, &format!("{:?}", policy.scope).to_lowercase(), weakens, reload].join(" | ")
    }

    #[test]
    fn the_floor_is_half_of_the_list_within_bounds() {
        for (listed, max_absent, floor) in
            [(2, "20%", 2), (5, "20%", 3), (100, "20%", 50), (100, "70", 30), (3, "9", 2)]
        {
            assert_eq!(recommended_floor(listed, max_absent.parse().expect("the share is valid")), floor);
        }
    }
}
