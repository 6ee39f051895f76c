//! The table `[end]`, in which a scenario declares what the final checks would otherwise fail for.

use crate::body::{Argument, Body, Shape};
use crate::diagnostic::Kind;
use crate::node::{Nodes, Which};
use crate::omission::{LeavesKind, Omission};
use crate::reader::{Place, Reader, Value};
use crate::words::{Cause, Leftover, Word as _};

/// What a scenario declares about its end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct End {
    /// Why the file is no procedure, but tests one mechanism. Its omissions are then not checked.
    pub mechanism: Option<String>,
    /// Why the instance need not deliver a message at the end.
    pub ends_stalled: Option<String>,
    /// What the procedure may leave behind or omit.
    pub leaves: Vec<DeclaredLeftover>,
    /// Where `leaves` is written, if it has entries.
    pub place: Option<Place>,
    /// The stall causes that nodes may keep reporting.
    pub causes: Vec<Cause>,
}

/// A leftover that a scenario declares: `"stopped-node"`, or `{ kind = "stopped-node", node = "client-3" }`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredLeftover {
    /// What is left behind.
    pub kind: LeavesKind,
    /// The nodes on which it is accepted, or `None` for all.
    pub node: Option<Nodes>,
    /// The variable or descriptor's floor that a `weaker-setting` is limited to.
    pub setting: Option<String>,
    /// There is no warning if it occurs in no seed.
    pub optional: bool,
}

impl End {
    /// Whether `leaves` has an entry of this kind.
    #[must_use]
    pub fn declares(&self, kind: Leftover) -> bool {
        self.leaves.iter().any(|entry| entry.kind == kind.into())
    }

    /// Declares a leftover as optional, unless `leaves` already has its kind.
    pub fn allow(&mut self, kind: Leftover) {
        if !self.declares(kind) {
            self.leaves.push(DeclaredLeftover::optional(kind));
        }
    }
}

impl DeclaredLeftover {
    /// A leftover that may occur on any node, or not at all.
    #[must_use]
    pub fn optional(kind: Leftover) -> Self {
        Self { kind: kind.into(), node: None, setting: None, optional: true }
    }

    /// Its kind and setting, in words.
    #[must_use]
    pub fn subject(&self) -> String {
        let kind = self.kind.name();
        self.setting.as_ref().map_or_else(|| kind.to_owned(), |setting| format!("{kind} {setting}"))
    }

    /// Whether it is written as only the name of its kind.
    #[must_use]
    pub const fn is_plain(&self) -> bool {
        self.node.is_none() && self.setting.is_none() && !self.optional
    }
}

impl Argument for DeclaredLeftover {
    fn shape() -> Shape {
        LeavesKind::shape()
    }

    fn read(reader: &mut Reader<'_>, value: &Value<'_>) -> Option<Self> {
        if !value.get_ref().is_table() {
            return LeavesKind::read(reader, value).map(|kind| Self {
                kind,
                node: None,
                setting: None,
                optional: false,
            });
        }
        let mut body = Body::of(reader, value, "a table with `kind`")?;
        let kind = body.take::<LeavesKind>("kind", None);
        let node = body.take::<Option<Nodes>>("node", None);
        let setting = body.take::<Option<String>>("setting", None);
        let optional = body.take::<Option<bool>>("optional", None);
        body.finish();
        let entry =
            Self { kind: kind?, node: node?, setting: setting?, optional: optional?.unwrap_or(false) };

        if entry.setting.is_some() && entry.kind != Omission::WeakerSetting.into() {
            let expected = "`setting` only with the kind `weaker-setting`";
            reader.error(Kind::UnknownKey, value.span(), expected, format!("`{}`", entry.kind.name()));
            return None;
        }
        for node in entry.node.iter().flat_map(|nodes| &nodes.0) {
            let expected = match (entry.kind, node.which) {
                (
                    LeavesKind::Leftover(
                        Leftover::LostMessages | Leftover::ExpiredMessages | Leftover::LostLog,
                    ),
                    _,
                ) => "no `node`, because this is about the whole run",
                (_, Which::Number(_) | Which::All) => continue,
                _ => "a node's name, or a whole role such as `client:all`",
            };
            reader.error(Kind::UnknownNode, value.span(), expected, format!("`{node}`"));
            return None;
        }
        Some(entry)
    }

    fn write(&self) -> Option<String> {
        let kind = self.kind.write()?;
        let node = self.node.write().map(|nodes| format!(", node = {nodes}")).unwrap_or_default();
        let setting = self.setting.write().map(|name| format!(", setting = {name}")).unwrap_or_default();
        let optional = if self.optional { ", optional = true" } else { "" };
        Some(if self.is_plain() { kind } else { format!("{{ kind = {kind}{node}{setting}{optional} }}") })
    }
}
