//! The `links` property: nodes that need and can reach each other are linked, and a link delivers what is sent.
//!
//! The protocol resends lost messages, so a bug in the link layer often costs only time, and no other property notices.
//!
//! - `nodes`: which processes can make links
//! - `dialing`: a node gets the links that it needs, and the sooner the shorter the outage was
//! - `delivery`: a node passes on what its state machine emits, in that order

mod delivery;
mod dialing;
mod nodes;
#[cfg(test)]
mod tests;

use core::time::Duration;

use zipnet_core::types::time::Time;

use self::delivery::Delivery;
use self::dialing::Dialing;
use self::nodes::{Nodes, Processes};
use crate::cluster::Cluster;
use crate::observation::{Seen, Subject};
use crate::property::Property;

const CHECKED_EVERY: Duration = Duration::from_millis(200);

/// Checks dialing and delivery between honest nodes. Only a simulation can check this, because it sees every fault.
#[derive(Debug, Default)]
pub(crate) struct Links {
    processes: Processes,
    dialing: Dialing,
    delivery: Delivery,
    checked_at: Time,
    rule: &'static str,
}

impl Property for Links {
    fn name(&self) -> &'static str {
        "links"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        self.processes.see(now, subject, seen);
        let nodes = &Nodes { tracked: &self.processes, cluster };

        self.dialing.see(now, subject, seen, nodes);
        self.delivery.see(now, subject, seen, nodes).inspect_err(|_| self.rule = "delivery")?;
        if !cluster.is_simulated() || now < self.checked_at.after(CHECKED_EVERY) {
            return Ok(());
        }
        self.checked_at = now;
        self.dialing.check(now, nodes).inspect_err(|_| self.rule = "dialing")?;
        self.delivery.check(now, nodes).inspect_err(|_| self.rule = "delivery")
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn needs_internals(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.delivery.delivered
    }

    fn rule(&self) -> Option<String> {
        Some(self.rule.to_owned())
    }

    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str> {
        cluster.cannot_tell()
    }
}
