//! The list of all properties.

use crate::checker::{Checker, Standalone};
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
    checkers().into_iter().map(alone).collect()
}

/// Gives a checker its own record of the cluster.
pub(crate) fn alone(checker: Box<dyn Checker>) -> Box<dyn Property> {
    Box::new(Standalone::new(checker))
}

/// The checkers of [`all`].
pub(crate) fn checkers() -> Vec<Box<dyn Checker>> {
    vec![
        Box::new(complete_roster::CompleteRosterChecker::default()),
        Box::new(participant_floor::ParticipantFloor::default()),
        Box::new(round_numbers::RoundNumbers::default()),
        Box::new(keystream_once::KeystreamOnceChecker::default()),
        Box::new(chain_of_records::ChainOfRecords::default()),
        Box::new(agreement::Agreement::default()),
        Box::new(validity::ValidityChecker::default()),
        Box::new(durability::DurabilityChecker::default()),
        Box::new(one_leader::OneLeader::default()),
        Box::new(anonymity::Anonymity::default()),
        Box::new(receipts::ReceiptsChecker::default()),
        Box::new(disclaimers::DisclaimersChecker::default()),
        Box::new(fresh_keys::FreshKeysChecker::default()),
        Box::new(slots::Slots::default()),
        Box::new(votes::VotesChecker::default()),
        Box::new(authenticity::Authenticity::default()),
        Box::new(manners::MannersChecker::default()),
        Box::new(admitted_images::AdmittedImages::default()),
        Box::new(blame::BlameChecker::default()),
        Box::new(participation::ParticipationChecker::default()),
        Box::new(calm::CalmChecker::default()),
        Box::new(consent::ConsentChecker::default()),
        Box::new(gauges::Gauges::default()),
        Box::new(model::ModelChecker::default()),
        Box::new(pace::PaceChecker::default()),
        Box::new(links::LinksChecker::default()),
        Box::new(reading::ReadingChecker::default()),
        Box::new(status::StatusChecker::default()),
        Box::new(access::AccessChecker::default()),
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
        self.checkers().into_iter().map(alone).collect()
    }

    pub(crate) fn checkers(self) -> Vec<Box<dyn Checker>> {
        let mut properties: Vec<Box<dyn Checker>> = Vec::new();
        if let Some(below) = self.never_unblinded_below {
            properties.push(Box::new(never_unblinded::NeverUnblinded::new(below)));
        }
        if self.no_mixed_groups {
            properties.push(Box::new(no_mixed_groups::NoMixedGroups::default()));
        }
        properties
    }
}
