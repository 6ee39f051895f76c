//! A Byzantine relay that falsifies its sums. They are not signed, so the aggregator can check only which clients they
//! list.

use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::relay::RelayMessage;
use zipnet_scenarios_values::words::Deviation;

use super::parts::seeded_by;

#[derive(Default)]
pub(super) struct RelayAttack {
    /// The clients of its newest assignment.
    assigned: Bitmap,
}

impl RelayAttack {
    pub(super) fn hears(&mut self, message: &[u8]) {
        if let Some(Ok(RelayMessage::Assignment(assignment))) = RelayMessage::decode(message) {
            self.assigned = assignment.clients;
        }
    }

    /// What is sent instead of a protocol message. `None` if it is sent unchanged.
    pub(super) fn says(&self, deviation: Deviation, message: &[u8]) -> Option<RelayMessage> {
        let Ok(RelayMessage::Sum(mut sum)) = RelayMessage::decode(message)? else { return None };
        match deviation {
            Deviation::ForgeParticipants => sum.participants = self.assigned.clone(),
            Deviation::ExcludeClient => {
                let missing = self.assigned.iter_ones().filter(|place| !sum.participants.get(*place));
                sum.declined = missing.map(|place| (place, Refused::WrongRoster)).collect();
            }
            Deviation::WriteNoise => seeded_by(&sum.header.0).fill(&mut sum.body),
            _ => return None,
        }
        Some(RelayMessage::Sum(sum))
    }
}
