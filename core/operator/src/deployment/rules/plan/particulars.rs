//! Spells out what a plan abbreviates or leaves out, for an operator who has no file to read.

use std::collections::BTreeMap;

use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_facts::plural::counted_len;

use crate::deployment::rules::description::{Description, PENDING, PRIVATE};
use crate::deployment::rules::node::Kind;

/// One line for each such change. `names` are those of the members.
pub(crate) fn lines(
    before: &Description,
    after: &Description,
    names: &BTreeMap<PeerId, String>,
) -> Vec<String> {
    let others = [settings, nodes, statements].into_iter().flat_map(|part| part(before, after));
    removals(before, after, names).into_iter().chain(others).collect()
}

fn removals(before: &Description, after: &Description, names: &BTreeMap<PeerId, String>) -> Vec<String> {
    let mut lines = Vec::new();
    for (peer, removal) in &after.removals {
        if before.removals.get(peer) == Some(removal) {
            continue;
        }
        if after.is_removed(*peer)
            && before.members.contains(peer)
            && let Some(name) = names.get(peer)
        {
            lines.push(format!("removes {name:?}, who is {peer}"));
        } else if after.is_removed(*peer) {
            let kind = before.kind_of(*peer).map_or("an id that is not listed here,", Kind::name);
            let name =
                removal.name.as_ref().map(|name| format!(", under the name {name}")).unwrap_or_default();
            lines.push(format!("removes {kind} {peer}{name}"));
        } else {
            lines.push(format!(
                "claims that {peer} was removed and admitted again, which overrides a removal by anybody else"
            ));
        }
    }
    lines
}

fn settings(before: &Description, after: &Description) -> Vec<String> {
    let mut lines = Vec::new();

    let changed = after.other_settings(before);
    for (key, count) in &after.revisions {
        let rise = count.saturating_sub(before.revisions.get(key).copied().unwrap_or(0));
        if rise > u32::from(changed.contains(key) || [PENDING, PRIVATE].contains(&key.as_str())) {
            let changes = counted_len(rise as usize, "change");
            lines.push(format!(
                "claims {changes} of {key} that you have not seen, which override as many by anybody else"
            ));
        }
    }
    lines
}

fn nodes(before: &Description, after: &Description) -> Vec<String> {
    let mut lines = Vec::new();
    for node in &before.nodes {
        if let Some(renamed) = after.node(node.peer).filter(|it| it.name != node.name) {
            lines.push(format!(
                "takes the name {} from the node that has it now, which becomes {}",
                node.name, renamed.name
            ));
        }
    }

    for node in after.nodes.iter().filter(|node| before.node(node.peer).is_none()) {
        if node.kind == Kind::Reader {
            lines.push(format!("lets {} read every message: {}", node.name, node.peer));
            continue;
        }
        let address = node.address.as_deref().unwrap_or("no address");
        let replaced =
            node.replaces.map(|old| format!(", to replace {}", before.name(old))).unwrap_or_default();
        let operator = node.operator.map(|key| format!(", of operator {}", key.short())).unwrap_or_default();
        lines.push(format!("adds {} at {address}{operator}{replaced}: {}", node.name, node.peer));
    }

    for old in after.replaced_servers().into_iter().filter(|old| !before.replaced_servers().contains(old)) {
        lines.push(format!(
            "removes {} without asking again, once that statement is published. A server waits until it has left",
            after.name(old)
        ));
    }

    for node in before.nodes.iter().filter(|node| node.address.is_none()) {
        if let Some(address) = after.node(node.peer).and_then(|it| it.address.as_ref()) {
            lines.push(format!("gives {} the address {address}", node.name));
        }
    }
    lines
}

fn statements(before: &Description, after: &Description) -> Vec<String> {
    let mut lines = Vec::new();
    let published = &after.descriptor.operators;
    for statement in published.statements() {
        if before.descriptor.operators.get(&statement.operator) != Some(statement) {
            lines.push(format!("publishes {}", contents(statement, after)));
        }
    }
    for statement in after.planned.statements() {
        let is_new = before.planned.get(&statement.operator) != Some(statement);
        if is_new && published.get(&statement.operator) != Some(statement) {
            lines.push(format!("has the unpublished {}", contents(statement, after)));
        }
    }
    lines
}

/// An address is any text that its operator has signed, so it is quoted.
fn contents(statement: &Statement, description: &Description) -> String {
    let Declaration { sequence, servers, addresses, ended_logs, .. } = &statement.declares;
    let servers = Vec::from_iter(servers.iter().map(|server| description.name(*server)));
    let addresses =
        addresses.iter().map(|(node, address)| format!("{} at {address:?}", description.name(*node)));
    let mut ends = String::new();
    for (log, (round, digest)) in ended_logs {
        ends += &format!(", and ends log {} at {round} with the record {}", log.short(), digest.short());
    }
    format!(
        "statement {sequence} of operator {}, with the servers [{}] and the addresses [{}]{ends}",
        statement.operator.short(),
        servers.join(", "),
        Vec::from_iter(addresses).join(", "),
    )
}
