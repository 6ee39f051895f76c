//! The result of a check.

use crate::cluster::Cluster;
use crate::failure::Past;
use crate::site::cast::NodeId;
use crate::site::{Judged, Site};

/// `Ok` if a check passes, and otherwise what was observed.
pub(super) type CheckResult = Result<(), String>;

/// What a check that looks back in time has found.
pub(super) struct Violation {
    pub(super) node: Option<NodeId>,
    pub(super) how: String,
    /// `None` if something is missing, which has no time.
    pub(super) past: Option<Past>,
}

impl Violation {
    pub(super) const fn at(past: Past, how: String) -> Self {
        Self { node: None, how, past: Some(past) }
    }

    pub(super) fn missing(how: &str) -> Self {
        Self { node: None, how: how.to_owned(), past: None }
    }

    /// The same at one node, whose name then begins the text.
    pub(super) fn of_node<S: Site>(self, cluster: &Cluster<S>, node: NodeId) -> Self {
        Self { node: Some(node), how: format!("{} {}", cluster.name(node), self.how), ..self }
    }
}

/// Applies a check to several nodes, and reports the first that fails. Its error follows that node's name.
pub(super) fn check_each<S: Site>(
    cluster: &Cluster<S>,
    nodes: &[NodeId],
    check: impl Fn(NodeId) -> CheckResult,
) -> Judged {
    for &node in nodes {
        if let Err(how) = check(node) {
            return Judged::Fails { node: Some(node), how: format!("{} {how}", cluster.name(node)) };
        }
    }
    Judged::Holds
}

pub(super) fn expect_equal(what: &str, found: u64, expected: u64) -> CheckResult {
    if found == expected { Ok(()) } else { Err(format!("{what}: {found}, expected {expected}")) }
}
