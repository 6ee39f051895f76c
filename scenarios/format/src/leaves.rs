//! The entries of `leaves` in `[strict]`.

use crate::body::{Argument, Body, Shape};
use crate::diagnostic::Kind;
use crate::node::{Nodes, Which};
use crate::omission::LeavesKind;
use crate::reader::{Reader, Value};
use crate::scenario::Strict;
use crate::words::Leftover;

/// A leftover that a scenario declares: `"stopped-node"`, or `{ kind = "stopped-node", node = "client-3" }`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredLeftover<K = Leftover> {
    /// What is left behind.
    pub kind: K,
    /// The nodes on which it is accepted, or `None` for all.
    pub node: Option<Nodes>,
    /// There is no warning if it occurs in no seed.
    pub optional: bool,
}

impl Strict {
    /// Every entry of `leaves`.
    #[must_use]
    pub fn declarations(&self) -> Vec<DeclaredLeftover<LeavesKind>> {
        let leftovers = self.leftovers().into_iter().map(|entry| entry.with_kind(entry.kind.into()));
        leftovers.chain(self.omissions.iter().map(|entry| entry.with_kind(entry.kind.into()))).collect()
    }

    /// The entries of `leaves` that are no omissions.
    #[must_use]
    pub fn leftovers(&self) -> Vec<DeclaredLeftover> {
        self.leaves.iter().map(|kind| (*kind).into()).chain(self.qualified_leaves.iter().cloned()).collect()
    }

    /// Adds an entry to `leaves`.
    pub fn declare(&mut self, leftover: DeclaredLeftover) {
        if leftover.is_plain() {
            self.leaves.push(leftover.kind);
        } else {
            self.qualified_leaves.push(leftover);
        }
    }

    pub(crate) fn add(&mut self, entry: &DeclaredLeftover<LeavesKind>) {
        match entry.kind {
            LeavesKind::Leftover(kind) => self.declare(entry.with_kind(kind)),
            LeavesKind::Omission(kind) => self.omissions.push(entry.with_kind(kind)),
        }
    }

    /// Declares a leftover as optional, unless `leaves` already has its kind.
    pub fn allow(&mut self, kind: Leftover) {
        if self.leftovers().iter().all(|leftover| leftover.kind != kind) {
            self.declare(DeclaredLeftover::optional(kind));
        }
    }
}

impl<K> DeclaredLeftover<K> {
    /// A leftover that may occur on any node, or not at all.
    #[must_use]
    pub const fn optional(kind: K) -> Self {
        Self { kind, node: None, optional: true }
    }

    fn with_kind<Other>(&self, kind: Other) -> DeclaredLeftover<Other> {
        DeclaredLeftover { kind, node: self.node.clone(), optional: self.optional }
    }

    const fn is_plain(&self) -> bool {
        self.node.is_none() && !self.optional
    }
}

impl From<Leftover> for DeclaredLeftover {
    fn from(kind: Leftover) -> Self {
        Self { kind, node: None, optional: false }
    }
}

impl Argument for DeclaredLeftover<LeavesKind> {
    fn shape() -> Shape {
        LeavesKind::shape()
    }

    fn read(reader: &mut Reader<'_>, value: &Value<'_>) -> Option<Self> {
        if !value.get_ref().is_table() {
            return LeavesKind::read(reader, value).map(|kind| Self { kind, node: None, optional: false });
        }
        let mut body = Body::of(reader, value, "a table with `kind`")?;
        let kind = body.take("kind", None);
        let node = body.take::<Option<Nodes>>("node", None);
        let optional = body.take::<Option<bool>>("optional", None);
        body.finish();
        let (kind, node, optional) = (kind?, node?, optional?.unwrap_or(false));
        for node in node.iter().flat_map(|nodes| &nodes.0) {
            let expected = match (kind, node.which) {
                (LeavesKind::Leftover(Leftover::LostMessages | Leftover::ExpiredMessages), _) => {
                    "no `node`, because this is about the whole run"
                }
                (_, Which::Number(_) | Which::All) => continue,
                _ => "a node's name, or a whole role such as `client:all`",
            };
            reader.error(Kind::UnknownNode, value.span(), expected, format!("`{node}`"));
            return None;
        }
        Some(Self { kind, node, optional })
    }

    fn write(&self) -> Option<String> {
        let kind = self.kind.write()?;
        let node = self.node.write().map(|nodes| format!(", node = {nodes}")).unwrap_or_default();
        let optional = if self.optional { ", optional = true" } else { "" };
        Some(if self.is_plain() { kind } else { format!("{{ kind = {kind}{node}{optional} }}") })
    }
}
