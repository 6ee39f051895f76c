//! A member must fetch the records of a gap once the histories can supply them.
//!
//! The manual lets it wait about as long again as the gap has lasted.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::time::Time;

use super::Place;

/// The time for the shortest pause between two attempts, and for the download.
const ATTEMPT: Duration = Duration::from_secs(20);

/// The records that a member has reported as missing.
#[derive(Debug, Default)]
pub(super) struct Gaps(BTreeMap<Place, MissingRecord>);

#[derive(Debug)]
struct MissingRecord {
    reported_at: Time,
    /// When the member must have begun an attempt, if the record stays available.
    due: Option<Time>,
    /// The first round after that. A member makes attempts only while rounds arrive.
    prompted_at: Option<Time>,
}

impl Gaps {
    pub(super) fn add(&mut self, now: Time, place: Place) {
        self.0.insert(place, MissingRecord { reported_at: now, due: None, prompted_at: None });
    }

    pub(super) fn remove(&mut self, place: &Place) {
        self.0.remove(place);
    }

    /// The member was busy with something else, or had restarted.
    pub(super) fn interrupt(&mut self) {
        for record in self.0.values_mut() {
            record.prompted_at = None;
        }
    }

    /// The member gets a confirmed round. Returns a record that it should have fetched by now.
    pub(super) fn find_overdue(&mut self, now: Time, is_available: impl Fn(&Place) -> bool) -> Option<Place> {
        for (place, record) in &mut self.0 {
            if !is_available(place) {
                record.due = None;
                record.prompted_at = None;
                continue;
            }

            let due = *record.due.get_or_insert(now.after(now.since(record.reported_at)));
            if due <= now && now.since(*record.prompted_at.get_or_insert(now)) > ATTEMPT {
                return Some(*place);
            }
        }
        None
    }
}
