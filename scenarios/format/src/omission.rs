//! What a procedure can omit, and the names that `leaves` of `[end]` takes.

use crate::words::{Leftover, Word};

/// Something that a procedure has not done. A file that tests one mechanism need not declare it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Omission {
    /// The simulator has made an edit for the operator.
    MissingEdit,
    /// A node ends with less protection than it began with.
    WeakerSetting,
    /// A retired server still has its state.
    NotWiped,
    /// A manifest admits an image that was replaced.
    UnusedImage,
    /// No statement ends an earlier log.
    LogNotEnded,
    /// The status note of this name.
    ClientsPending,
    /// The status note of this name.
    StandbyNotLinked,
    /// The status note of this name.
    FewVoters,
    /// The status note of this name.
    RestoredServer,
    /// The status note of this name.
    RefusesTooMany,
    /// The status note of this name.
    NoRelay,
}

impl Word for Omission {
    const ALL: &'static [(Self, &'static str, &'static str)] = &[
        (Self::MissingEdit, "missing-edit", "A real node's files would need an edit that no step has made."),
        (
            Self::WeakerSetting,
            "weaker-setting",
            "A variable or a descriptor's floor protects a node less than at the start.",
        ),
        (Self::NotWiped, "not-wiped", "A server has retired and stopped, but its disk was not wiped."),
        (
            Self::UnusedImage,
            "unused-image",
            "A manifest still admits an image that every guest has replaced.",
        ),
        (
            Self::LogNotEnded,
            "log-not-ended",
            "An archive or resuming reader has seen a new log begin, but no `end-logs` followed.",
        ),
        (Self::ClientsPending, "clients-pending", "A server's allow-list still has pending clients."),
        (Self::StandbyNotLinked, "standby-not-linked", "A server lists a standby that is not connected."),
        (Self::FewVoters, "few-voters", "A committee that began with three or more voters has fewer."),
        (
            Self::RestoredServer,
            "restored-server",
            "Rounds go on without a server whose state is an old copy.",
        ),
        (Self::RefusesTooMany, "refuses-too-many", "A server was told to refuse more clients than it may."),
        (Self::NoRelay, "no-relay", "A client lists relays, but can use none of them."),
    ];
}

/// The kind of an entry of `leaves`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeavesKind {
    /// One that every scenario must declare.
    Leftover(Leftover),
    /// One that every procedure must declare.
    Omission(Omission),
}

impl Word for LeavesKind {
    const ALL: &'static [(Self, &'static str, &'static str)] = &{
        let mut all =
            [(Self::Omission(Omission::MissingEdit), "", ""); Leftover::ALL.len() + Omission::ALL.len()];
        let mut index = 0;
        while index < all.len() {
            all[index] = if index < Leftover::ALL.len() {
                let (kind, name, meaning) = Leftover::ALL[index];
                (Self::Leftover(kind), name, meaning)
            } else {
                let (kind, name, meaning) = Omission::ALL[index - Leftover::ALL.len()];
                (Self::Omission(kind), name, meaning)
            };
            index += 1;
        }
        all
    };
}

impl From<Leftover> for LeavesKind {
    fn from(kind: Leftover) -> Self {
        Self::Leftover(kind)
    }
}

impl From<Omission> for LeavesKind {
    fn from(kind: Omission) -> Self {
        Self::Omission(kind)
    }
}
