//! The list of all properties.

use crate::property::Property;
use crate::{
    access, admitted_images, agreement, anonymity, authenticity, blame, calm, chain_of_records,
    complete_roster, consent, disclaimers, durability, fresh_keys, gauges, keystream_once, links, manners,
    model, never_unblinded, no_mixed_groups, one_leader, pace, participant_floor, participation, reading,
    receipts, round_numbers, slots, status, validity, votes,
};

/// Every property that is always enabled, in the order in which they are checked.
#[must_use]
pub fn all() -> Vec<Box<dyn Property>> {
    vec![
        Box::new(complete_roster::CompleteRoster::default()),
        Box::new(participant_floor::ParticipantFloor::default()),
        Box::new(round_numbers::RoundNumbers::default()),
        Box::new(keystream_once::KeystreamOnce::default()),
        Box::new(chain_of_records::ChainOfRecords::default()),
        Box::new(agreement::Agreement::default()),
        Box::new(validity::Validity::default()),
        Box::new(durability::Durability::default()),
        Box::new(one_leader::OneLeader::default()),
        Box::new(anonymity::Anonymity::default()),
        Box::new(receipts::Receipts::default()),
        Box::new(disclaimers::Disclaimers::default()),
        Box::new(fresh_keys::FreshKeys::default()),
        Box::new(slots::Slots::default()),
        Box::new(votes::Votes::default()),
        Box::new(authenticity::Authenticity::default()),
        Box::new(manners::Manners::default()),
        Box::new(admitted_images::AdmittedImages::default()),
        Box::new(blame::Blame::default()),
        Box::new(participation::Participation::default()),
        Box::new(calm::Calm::default()),
        Box::new(consent::Consent::default()),
        Box::new(gauges::Gauges::default()),
        Box::new(model::Model::default()),
        Box::new(pace::Pace::default()),
        Box::new(links::Links::default()),
        Box::new(reading::Reading::default()),
        Box::new(status::Statuses::default()),
        Box::new(access::Readership::default()),
    ]
}

/// The optional properties, which a scenario enables by naming them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Named {
    /// Enables `no-mixed-groups`: no record combines contributions from two groups or logs.
    pub no_mixed_groups: bool,
    /// Enables `never-unblinded`: no aggregate with fewer participants than this is unblinded.
    pub never_unblinded_below: Option<u32>,
}

impl Named {
    /// The enabled properties, in the order in which they are checked.
    #[must_use]
    pub fn properties(self) -> Vec<Box<dyn Property>> {
        let mut properties: Vec<Box<dyn Property>> = Vec::new();
        if let Some(below) = self.never_unblinded_below {
            properties.push(Box::new(never_unblinded::NeverUnblinded::new(below)));
        }
        if self.no_mixed_groups {
            properties.push(Box::new(no_mixed_groups::NoMixedGroups::default()));
        }
        properties
    }
}
