//! The `links` property: nodes that need and can reach each other are linked, and a link delivers what is sent.
//!
//! The protocol resends lost messages, so a bug in the link layer often costs only time, and no other property notices.
//!
//! - `nodes`: which processes run, and since when without a fault
//! - `dialing`: a node gets the links that it needs, and the sooner the shorter the outage was
//! - `delivery`: messages arrive unchanged and in order

mod delivery;
mod dialing;
mod nodes;
#[cfg(test)]
mod tests;

use core::time::Duration;

use zipnet_core::types::time::Time;

use self::delivery::Delivery;
use self::dialing::Dialing;
use self::nodes::Nodes;
use crate::observation::{Seen, Subject};
use crate::property::Property;

/// The longest time for a link or a delivery. It covers the idle timeout of a dead link, a failed dial and its backoff,
/// or the messages that are still queued when a fault ends.
const WITHIN: Duration = Duration::from_secs(30);

const CHECKED_EVERY: Duration = Duration::from_millis(200);

/// Checks dialing and delivery between honest nodes. Only a simulation can check this, because it sees every fault.
#[derive(Debug, Default)]
pub struct Links {
    nodes: Nodes,
    dialing: Dialing,
    delivery: Delivery,
    checked_at: Time,
    rule: &'static str,
}

impl Property for Links {
    fn name(&self) -> &'static str {
        "links"
    }

    fn sentence(&self) -> &'static str {
        "Without a fault at either end, a node gets the links that it needs, and a link delivers what is sent."
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), String> {
        self.nodes.see(now, subject, seen);
        self.dialing.see(now, subject, seen, &self.nodes);
        self.delivery.see(now, subject, seen, &self.nodes).inspect_err(|_| self.rule = "delivery")?;
        if !self.nodes.faults.simulated || now < self.checked_at.after(CHECKED_EVERY) {
            return Ok(());
        }
        self.checked_at = now;
        self.dialing.check(now, &self.nodes).inspect_err(|_| self.rule = "dialing")?;
        self.delivery.check(now, &self.nodes).inspect_err(|_| self.rule = "delivery")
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

    fn cannot_tell(&self) -> Option<&'static str> {
        self.nodes.faults.cannot_tell()
    }
}
