//! Whether the instance, as it is now, can bear a mild fault.

use zipnet_core::server::MaxAbsent;
use zipnet_facts::variable::{MAX_ABSENT, MIN_PARTICIPANTS};
use zipnet_scenarios_format::node::Role;

use crate::cluster::{Cluster, MAIN};
use crate::pauses;
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::{Cast, NodeId};
use crate::site::effective::Effective;

/// Whether rounds have followed everything that steps have done, and all nodes are honest and connected.
pub(super) fn is_undisturbed<S: Site>(run: &Run<'_, S>) -> bool {
    let cluster = &run.cluster;
    let Some(last_round) = cluster.observed().rounds().last_finalized_at() else { return false };
    let is_recent = cluster.now().since(last_round) < pauses::bound(cluster.cast()) / 2;

    is_recent
        && run.pauses.unconfirmed_steps(MAIN).is_empty()
        && run.faults.partitions().next().is_none()
        && (0..cluster.cast().len()).all(|node| !cluster.node(node).is_byzantine())
}

/// How many clients took part in the last round.
pub(super) fn participants<S: Site>(cluster: &Cluster<S>) -> u32 {
    cluster.observed().rounds().last().map_or(0, |last| last.participants)
}

/// The members of which any one may be away.
pub(super) fn spare_members<S: Site>(run: &Run<'_, S>) -> Vec<NodeId> {
    let cast = run.cluster.cast();
    let participants = participants(&run.cluster);
    let mut running = (0..cast.len()).filter(|node| run.cluster.is_up(*node));

    // A node that awaits a restart may run with another floor, and a crash would restart it in place of a step.
    if !running.all(|node| !awaits_restart(run, node) && participants > needed_participants(cast, node)) {
        return Vec::new();
    }
    let mut members = run.cluster.running(MAIN, Role::Client);
    members.retain(|client| !cast.reads(*client));
    members
}

fn awaits_restart<S: Site>(run: &Run<'_, S>, node: NodeId) -> bool {
    let cast = run.cluster.cast();
    let machine = run.machines.of(node);
    let has_other_descriptor = machine.descriptor_terms != cast.descriptor_terms(node);
    cast.has_unread_settings(node) || machine.awaits_restart.is_some() || has_other_descriptor
}

/// The number of participants with which a node's floors are met, even if all pending members are among them.
fn needed_participants(cast: &Cast, node: NodeId) -> u32 {
    let count = |len: usize| u32::try_from(len).unwrap_or(u32::MAX);
    let pending = count(cast.pending_clients(node).len());
    let listed = cast.allow_list(node, Role::Client).map_or(0, |clients| count(clients.len()));

    let own = Effective::of(cast.settings(node), MIN_PARTICIPANTS).number();
    let described = cast.descriptor_terms(node).map(|([.., participants], _)| participants);
    let max_absent = cast.settings(node).get(MAX_ABSENT).and_then(|text| text.parse::<MaxAbsent>().ok());
    let present = max_absent.map(|absent| absent.floor(listed.saturating_sub(pending)));
    own.max(described).max(present).unwrap_or(1).saturating_add(pending)
}
