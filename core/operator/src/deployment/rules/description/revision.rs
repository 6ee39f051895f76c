//! Compares two operators' copies of the description, apart from what each folder decides alone.

use serde_json::json;
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::types::id::Digest;
use zipnet_link::connection::offer::{Comparison, Offer, Revision};

use super::Description;
use super::edit::PENDING;
use crate::deployment::rules::error::Error;
use crate::deployment::rules::node::Kind;

/// Dropping an operator also drops its statements' numbers, so that change must count for more than those.
const OPERATOR_CHANGE: u64 = 1 << 32;

impl Description {
    /// What this folder's servers offer. It is written anew, so it has none of an operator's comments.
    pub(crate) fn offer(&self) -> Offer {
        Offer::new(self.revision(), &self.text())
    }

    pub(crate) fn revision(&self) -> Revision {
        let finished = self.finished();
        Revision { changes: finished.changes(), digest: finished.shared_digest() }
    }

    /// What it becomes once its statements are published. Each folder follows that by itself, so it is no further change.
    fn finished(&self) -> Self {
        let mut finished = self.clone();
        finished.descriptor.operators = self.planned.clone();
        self.replaced_servers().into_iter().for_each(|server| finished.remove(server, ""));
        finished
    }

    /// Unlike a comparison of revisions, this also finds that each copy lacks a change of the other.
    pub(crate) fn compare_peer(&self, peer: &Self) -> Result<Comparison, Error> {
        Ok(Comparison { is_ahead: self.lacks_change_of(peer)?, is_behind: peer.lacks_change_of(self)? })
    }

    fn lacks_change_of(&self, other: &Self) -> Result<bool, Error> {
        let mut merged = self.clone();
        merged.merge(other, &other.older_settings(self))?;
        merged.follow_statements()?;
        Ok(merged.revision().digest != self.revision().digest)
    }

    /// A removal counts twice, because its entry no longer does.
    fn changes(&self) -> u64 {
        let entries = (self.nodes.len() + self.members.len()) as u64;
        let removals = self.removals.values().map(|removal| 2 * u64::from(removal.changes));
        let statements =
            self.planned.sequences().into_values().chain(self.descriptor.operators.sequences().into_values());
        let settings = self.revisions.iter().map(|(key, count)| match key.as_str() {
            PENDING => 0,
            "operators" => u64::from(*count) * OPERATOR_CHANGE,
            _ => u64::from(*count),
        });
        removals.chain(statements).chain(settings).fold(entries, u64::saturating_add)
    }

    /// Leaves out the pending members, the names, and the order of all nodes but the aggregators.
    fn shared_digest(&self) -> Digest {
        let nodes_of = |kind| {
            let mut nodes = Vec::from_iter(self.of_kind(kind).map(|node| (node.peer, &node.address)));
            if kind != Kind::Aggregator {
                nodes.sort();
            }
            nodes
        };
        let removals = Vec::from_iter(self.removals.iter().map(|(peer, removal)| (peer, removal.changes)));
        let statements = |operators: &Operators| Vec::from_iter(operators.statements().map(|it| it.digest()));

        // A higher count wins a later merge, so it is a difference even where the values agree.
        let revisions =
            Vec::from_iter(self.revisions.iter().filter(|(key, count)| *key != PENDING && **count > 0));

        // Without readers, the digest is the one that release 0.1.4 offers.
        let kinds = Kind::ALL.into_iter().filter(|it| *it != Kind::Reader || !nodes_of(*it).is_empty());

        let content = json!({
            "revisions": revisions,
            "nodes": Vec::from_iter(kinds.map(nodes_of)),
            "members": self.members,
            "removals": removals,
            "published": statements(&self.descriptor.operators),
            "planned": statements(&self.planned),
            "settings": self.settings,
            "fingerprint": self.descriptor.fingerprint(),
            "archives": self.descriptor.archives,
        });
        Digest(*blake3::hash(content.to_string().as_bytes()).as_bytes())
    }
}
