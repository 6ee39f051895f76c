//! Checks, for the `blame` property, what a node reports after it was frozen or suspended.

use std::time::Duration;

use litemap::LiteMap;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use super::BLAMES;
use crate::cluster::{Cluster, grace};
use crate::observation::{Fault, Seen, Subject};

/// How long a healthy peer may wait before it dials again.
const REDIAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Freezes {
    /// When each node's wall clock was last set forward, which looks like a suspension to it.
    jumped: LiteMap<usize, Time>,
}

impl Freezes {
    pub(super) fn see(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        cluster: &Cluster,
    ) -> Result<(), String> {
        let (node, name) = (subject.node, &subject.name);
        match seen {
            Seen::Fault(Fault::WallClockJumps(_)) => _ = self.jumped.insert(node, now),
            Seen::Fact(Fact::Stalled { causes }) => {
                let has_just_resumed = cluster.resumed_at(node).is_some_and(|at| now.since(at) < REDIAL);
                let had_fault = cluster.was_faulty_within(node, grace::BLAME, now)
                    || cluster.clock_wrong_until(node).is_some()
                    || self.jumped.get(&node).is_some_and(|at| now.since(*at) < grace::BLAME);
                for cause in causes.iter().map(|stall| &*stall.cause) {
                    if cause == "resuming" && !had_fault {
                        return Err(format!(
                            "{name} reports that it was frozen, but it has had no recent fault"
                        ));
                    }
                    // A client declines a header for its contents, and not for a peer's silence.
                    if has_just_resumed && BLAMES.contains(&cause) && cause != "declines" {
                        return Err(format!(
                            "{name} blames another node for {cause}, but was itself frozen until a moment ago"
                        ));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
