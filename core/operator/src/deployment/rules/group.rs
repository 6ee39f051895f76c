//! The settings that most nodes of a kind have, and the nodes that deviate from them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use zipnet_facts::Variable;
use zipnet_facts::variable::{Holds, Origin, Scope, Unset, Weakens};
use zipnet_link::config::parse_duration;

use super::configuration::Configuration;
use super::derive;
use super::description::Description;
use super::local::NodeFolder;
use super::node::Kind;

/// The most frequent value of a setting, and how many nodes have it. A tie goes to the default, or else to the first.
pub(crate) fn usual<'a>(nodes: &[&'a NodeFolder], variable: &str) -> (Option<&'a str>, usize) {
    let mut counts = BTreeMap::new();
    for (index, node) in nodes.iter().enumerate() {
        let value = node.stored.settings.get(variable);
        let (count, ..) = counts.entry(meaning(variable, value)).or_insert((0, index, value));
        *count += 1;
    }
    let most = counts
        .into_iter()
        .max_by_key(|(meaning, (count, first, _))| (*count, meaning.is_none(), Reverse(*first)));
    most.map_or((None, 0), |(_, (count, _, value))| (value, count))
}

/// A text that is the same for all spellings of a value. `None` stands for the default.
fn meaning(name: &str, value: Option<&str>) -> Option<String> {
    let value = value?;
    let Some(variable) = Variable::named(name) else { return Some(value.to_owned()) };
    let normalize = |text: &str| {
        let normal = match variable.holds {
            Holds::Time => parse_duration(text).map(|time| format!("{time:?}")),
            Holds::Count { .. } | Holds::Rounds => text.parse().ok().map(|number: u64| number.to_string()),
            Holds::Flag => Some(matches!(text, "true" | "1").to_string()),
            Holds::Key => Some(text.to_ascii_lowercase()),
            // Each machine has its own paths.
            Holds::File | Holds::Folder => Some(String::new()),
            _ => None,
        };
        normal.unwrap_or_else(|| text.to_owned())
    };
    let normal = normalize(value);
    (!matches!(variable.unset, Unset::Value(default) if normalize(default) == normal)).then_some(normal)
}

/// The usual value of a setting that the description leaves to the nodes of a kind.
pub(crate) struct Norm<'a> {
    kind: Kind,
    pub(crate) variable: &'static Variable,
    pub(crate) value: Option<&'a str>,
}

/// The norms among the folders of a kind.
pub(crate) fn norms<'a>(description: &Description, folders: &'a [NodeFolder], kind: Kind) -> Vec<Norm<'a>> {
    let nodes = Vec::from_iter(folders.iter().filter(|folder| folder.kind == kind && folder.is_active()));
    let is_compared = |variable: &&Variable| {
        let policy = variable.policy();
        policy.scope != Scope::Own
            && policy.origin != Origin::Membership
            && !is_fixed_by_descriptor(variable)
            && !matches!(variable.holds, Holds::Secret | Holds::SecretFile)
            && derive::described(description, kind).all(|name| name != variable.name)
    };
    let norm = |variable: &'static Variable| Norm { kind, variable, value: usual(&nodes, variable.name).0 };
    kind.variables().filter(is_compared).map(norm).collect()
}

/// Whether a node can only repeat the descriptor's value.
pub(crate) fn is_fixed_by_descriptor(variable: &Variable) -> bool {
    let policy = variable.policy();
    policy.origin == Origin::Descriptor && policy.weakens == Weakens::Never
}

impl Norm<'_> {
    /// Whether a deviation can identify an author.
    pub(crate) fn is_required(&self) -> bool {
        self.kind == Kind::Client && self.variable.policy().scope == Scope::Equal
    }

    pub(crate) fn is_default(&self) -> bool {
        meaning(self.variable.name, self.value).is_none()
    }

    /// How a node deviates. The text follows the node's name.
    pub(crate) fn deviation(&self, node: &Configuration) -> Option<String> {
        let (name, kind) = (self.variable.name, self.kind.name());
        let own = node.settings.get(name);
        if meaning(name, own) == meaning(name, self.value) {
            return None;
        } else if matches!(self.variable.holds, Holds::Peers | Holds::Key) {
            return Some(format!("{name} differs from that of other {kind}s"));
        }
        let [own, usual] = [own, self.value].map(|value| value.unwrap_or("unset"));
        let risk = if self.is_required() { ", which can identify an author" } else { "" };
        Some(format!("{name} is {own}, but {usual} on other {kind}s{risk}"))
    }
}
