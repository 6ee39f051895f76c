//! What each deviation needs in order to change anything: a role, a layout, and sometimes another Byzantine node.

use super::timeline::executed;
use crate::node::{NodeRef, Role};
use crate::scenario::Scenario;
use crate::verbs::Do;
use crate::words::{Deviation, Layout};

/// The deviations with which an aggregator signs with the keys of servers.
const USE_KEYS: [Deviation; 6] = [
    Deviation::StageRounds,
    Deviation::ForgeOutcomes,
    Deviation::ForgeFutureRecords,
    Deviation::ForgeNextRecords,
    Deviation::AlterRepeats,
    Deviation::ForgeBootSignature,
];

/// The deviations that give the node's key to the other Byzantine nodes.
const GIVE_KEYS: [Deviation; 4] =
    [Deviation::LeakIdentityKey, Deviation::StageRounds, Deviation::AlterRepeats, Deviation::SignAnything];

/// What is missing for this deviation to take effect on the node with this number, if anything is.
pub(super) fn lacks(
    scenario: &Scenario,
    deviation: Deviation,
    (node, number): &(NodeRef, u32),
) -> Option<&'static str> {
    use Deviation as D;
    let (deployment, role) = (scenario.deployment(node), node.role);
    let (is_server, is_aggregator) = (role == Role::Server, role == Role::Aggregator);
    let writes = role == Role::Client && !deployment.reads(role, *number);
    let has = |role, deviations: &[D]| has_byzantine(scenario, role, deviations);
    let any_key_is_used = Role::ALL.into_iter().any(|role| has(role, &[D::SignAnything]));
    let key_is_used = any_key_is_used || is_server && has(Role::Aggregator, &USE_KEYS);
    let (suits, who) = match deviation {
        D::Honest
        | D::ClaimLog
        | D::RefuseEverybody
        | D::Flood
        | D::Babble
        | D::SayNothing
        | D::ForgeOffers
        | D::SignAnything
        | D::SignExtremes
        | D::ForgeSignatures => return None,
        D::ReplayEvidence | D::ReflectEvidence | D::ForgeBootSignature
            if scenario.deployments.iter().all(|it| it.gated.is_none()) =>
        {
            (false, "`image` in `[topology]`")
        }
        D::ReplayEvidence | D::ReflectEvidence => return None,
        D::ForgeBootSignature => (
            writes && deployment.image(role, *number).is_some()
                || is_aggregator && has(Role::Server, &GIVE_KEYS),
            "a client in a guest, or an aggregator with servers that leak their keys",
        ),
        D::StalePartial
        | D::LeadUninvited
        | D::ForkLog
        | D::TakeBackAggregate
        | D::TakeBackParticipant
        | D::TakeBackRecord
        | D::ReplayApprovals
        | D::ForgeGroupProof => (is_server && deployment.servers > 1, "one of several servers"),
        // Both copy the key of another node of the same role.
        D::CopyServerKey | D::CopyClientKey => {
            ((is_server || writes) && deployment.count(role) > 1, "one of several servers or writing clients")
        }
        D::ExcludeClient | D::InventCommittee | D::WithholdRecords | D::WithholdRepeats => {
            (is_aggregator, "an aggregator")
        }
        D::ReplayBundles | D::SendJunkHeaders | D::StripSignatures => (is_aggregator, "an aggregator"),
        // A server accepts what such an aggregator sends.
        D::SingleParticipant | D::ForgeParticipants | D::DropFromRepeats => {
            (is_aggregator || is_server && has(Role::Aggregator, &[deviation]), "an aggregator")
        }
        D::ForgeOutcomes | D::ForgeFutureRecords | D::ForgeNextRecords | D::WithholdStatements => {
            (is_aggregator || is_server, "an aggregator or a server")
        }
        D::StageRounds => (is_aggregator || key_is_used, "an aggregator"),
        D::LeakIdentityKey => (key_is_used, "a server, and an aggregator that uses its key"),
        D::SignTwoRecords => (is_server || is_aggregator && has(Role::Server, &[deviation]), "a server"),
        D::Usurp => (
            !is_aggregator && has(Role::Server, &[deviation]) && has(Role::Client, &[deviation]),
            "both a server and a client",
        ),
        D::AlterRepeats => (is_server || is_aggregator && has(Role::Server, &GIVE_KEYS), "a server"),
        D::CoverFailedRounds => (is_server, "a server"),
        D::MissRepeats | D::Overfill => (writes, "a client that writes"),
        D::WriteNoise => (writes || deployment.is_relay(role, *number), "a client that writes, or a relay"),
    };
    let needs_repeats = matches!(
        deviation,
        D::DropFromRepeats | D::WithholdRepeats | D::AlterRepeats | D::MissRepeats | D::Overfill
    );
    if !suits {
        Some(who)
    } else {
        (needs_repeats && deployment.params.layout != Layout::Coded).then_some("the coded layout")
    }
}

/// Whether a step gives a node of this role one of these deviations.
fn has_byzantine(scenario: &Scenario, role: Role, deviations: &[Deviation]) -> bool {
    executed(scenario).flat_map(|step| &step.acts).any(|act| {
        matches!(&act.verb, Do::Lie { node, deviation }
            if deviations.contains(deviation) && node.0.iter().any(|node| node.role == role))
    })
}
