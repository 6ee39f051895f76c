//! The result of a check.

use crate::cluster::Cluster;
use crate::site::cast::NodeId;
use crate::site::{Judged, Site};

/// `Ok` if a check passes, and otherwise what was observed.
pub(super) type CheckResult = Result<(), String>;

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
