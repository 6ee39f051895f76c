//! Keeps the operator's decisions about pending members in the lists of its servers.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;

use super::Deployment;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;

impl Deployment {
    pub(crate) fn has_server(&self) -> bool {
        self.folders.iter().any(|folder| folder.kind == Kind::Server && !folder.is_removed)
    }

    /// The pending members about which this folder's operator has yet to decide.
    pub(crate) fn undecided(&self) -> Vec<PeerId> {
        if !self.has_server() {
            return Vec::new();
        }
        self.next.pending.iter().copied().filter(|member| !self.newcomers.is_decided(member)).collect()
    }

    /// What it means for the floor if these members count, besides the accepted ones.
    pub(crate) fn outlook(&self, members: &[PeerId]) -> String {
        let mut later = self.with_accepted(&self.next);
        later.pending.retain(|member| !members.contains(member));
        let counted = later.size().counted;
        format!("{counted} members count, of whom {} may be absent", counted.saturating_sub(later.floor()))
    }

    /// Whether the change removes a member that a server here may count. That lowers its floor with some settings, and
    /// the server's own may differ from the description's.
    pub(crate) fn removes_counted(&self) -> bool {
        self.has_server() && !self.with_accepted(&self.applied).counted().is_subset(&self.next.members)
    }

    /// Whether a server here may get a lower floor, however many accepted members it counts by now.
    pub(crate) fn may_lower_floor(&self) -> bool {
        let mut staying = self.with_accepted(&self.next);
        staying.pending.extend(self.next.beyond(&self.applied, Kind::Client));
        let is_lower = self.next.floor() < self.applied.floor()
            || staying.floor() < self.with_accepted(&self.applied).floor();
        self.removes_counted() || self.has_server() && is_lower
    }

    /// Whether a server gets its files here, and none has told it which members its operator has accepted.
    pub(crate) fn gets_first_server(&self) -> bool {
        let is_starting = |folder: &NodeFolder| folder.kind == Kind::Server && folder.is_in_use();
        let is_returning =
            |folder: &NodeFolder| folder.peer.is_some_and(|peer| self.applied.is_removed(peer));
        self.active(Kind::Server).all(is_returning) && self.folders.iter().any(is_starting)
    }

    /// The members that the operator names to count, and has not accepted before. A name may come from another operator.
    pub(crate) fn counted_unseen(&self) -> Vec<PeerId> {
        let named = self.overrides.peers.iter().copied();
        named.filter(|member| !self.newcomers.accepted.contains(member)).collect()
    }

    fn with_accepted(&self, description: &Description) -> Description {
        Description { pending: &description.pending - &self.newcomers.accepted, ..description.clone() }
    }

    /// Without rounds, no server could see the accepted members take part. Returns those that count for this reason.
    pub(super) fn count_if_too_few(&mut self) -> BTreeSet<PeerId> {
        if self.next.size().counted >= self.next.floor() {
            return BTreeSet::new();
        }
        self.next.pending.extract_if(.., |member| self.newcomers.accepted.contains(member)).collect()
    }

    /// Writes the decisions into the servers' lists, and reports the new ones. Call it after planning.
    pub(crate) fn record_newcomers(&mut self) {
        let needed = self.count_if_too_few();
        let mut accepted = BTreeSet::new();
        let mut removed = BTreeSet::new();
        let mut bots = BTreeSet::new();
        for server in self.folders.iter_mut().filter(|it| it.kind == Kind::Server && !it.is_removed) {
            server.next.set_pending(&(&server.next.pending() - &needed));
            server.next.set_newcomers(&self.newcomers);
            let [old, new] = [&server.stored, &server.next].map(|it| it.newcomers());
            accepted.extend(&new.accepted - &old.accepted);
            removed.extend(&old.accepted - &self.next.members);
            bots.extend(&new.bots - &old.bots);
        }
        if !accepted.is_empty() {
            let (names, outlook) = (self.names(&Vec::from_iter(accepted)), self.outlook(&[]));
            self.report.changed("your floor", format!("accepts {names}. Once they take part, {outlook}"));
        }
        if !removed.is_empty() {
            let (names, outlook) = (self.names(&Vec::from_iter(removed)), self.outlook(&[]));
            self.report
                .changed("your floor", format!("loses {names}, whom you had accepted. At most {outlook}"));
        }
        if !bots.is_empty() {
            self.report
                .changed("your floor", format!("leaves out {} for good", self.names(&Vec::from_iter(bots))));
        }
    }
}
