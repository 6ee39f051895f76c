//! The risks to a node whose folder is here. They can go beyond the description's, because the folder may have edits.

use zipnet_facts::variable::{ALLOWED_CLIENTS, DESCRIPTOR, MANIFEST, MAX_ABSENT, MIN_SERVERS};

use super::protections::Difference;
use super::risk::{NodeRisk, Risk};
use crate::deployment::rules::configuration::Configuration;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;

/// `difference` leads from the folder's stored configuration to `next`.
pub(crate) fn risks(
    [before, after]: [&Description; 2],
    folder: &NodeFolder,
    next: &Configuration,
    difference: &Difference,
) -> Vec<Risk> {
    let mut risks = Vec::new();
    let (count, floor) = (next.peers(ALLOWED_CLIENTS).unwrap_or_default().len(), next.floor());
    let shrinks = difference
        .lists
        .iter()
        .any(|list| list.kind == Kind::Client && list.dropped.len() > list.admitted.len());
    if shrinks && folder.kind != Kind::Relay && count < floor {
        risks.push(NodeRisk::List(Risk::TooFew { kind: Kind::Client, count, floor }.into()));
    }
    if !difference.uncounted.is_empty() {
        risks.push(NodeRisk::List(Risk::Uncounted(difference.uncounted.clone()).into()));
    }
    for setting in difference.settings.iter().filter(|setting| setting.weakens) {
        let [old, new] =
            [&setting.old, &setting.new].map(|value| value.as_deref().unwrap_or("unset").to_owned());
        risks.push(NodeRisk::WeakerSetting { variable: setting.variable.clone(), old, new });
    }
    let file = next.settings.get(DESCRIPTOR).unwrap_or_default().trim_start_matches("./");
    risks.extend(
        difference
            .descriptor_risks
            .iter()
            .map(|risk| NodeRisk::Descriptor(file.to_owned(), risk.clone().into())),
    );
    risks.extend(obstacle(folder.kind, next).filter(|_| obstacle(folder.kind, &folder.stored).is_none()));

    let too_few = next.settings.get(MIN_SERVERS).and_then(|value| {
        let (count, floor) = (after.pins().len(), value.parse().ok()?);
        (count < before.pins().len().min(floor)).then_some(Risk::TooFew { kind: Kind::Server, count, floor })
    });
    risks.into_iter().map(|risk| Risk::Node { name: folder.name.clone(), risk }).chain(too_few).collect()
}

/// Why a node cannot start.
fn obstacle(kind: Kind, node: &Configuration) -> Option<NodeRisk> {
    let has = |variable| node.settings.get(variable).is_some();
    let is_attested = node.descriptor.as_ref().is_some_and(|descriptor| descriptor.attestation.is_some());
    if matches!(kind, Kind::Client | Kind::Archive) && is_attested && !has(MANIFEST) {
        Some(NodeRisk::NoManifest)
    } else {
        (has(MAX_ABSENT) && !has(ALLOWED_CLIENTS)).then_some(NodeRisk::NoClientList)
    }
}
