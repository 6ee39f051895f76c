//! The check `runs-with`: whether a node's process has what the procedure was to give it.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::Holds;
use zipnet_scenarios_format::env::Env;
use zipnet_scenarios_format::verbs::Check;

use super::result::check_each;
use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::cast::{Cast, NodeId};
use crate::site::effective::Effective;
use crate::site::{Judged, Site};

pub(super) async fn check<S: Site>(
    run: &mut Run<'_, S>,
    check: &Check,
    nodes: &[NodeId],
) -> StepResult<Judged> {
    let Check::RunsWith {
        env,
        new_process,
        new_binary,
        new_key,
        new_address,
        new_state,
        servers,
        clients,
        ..
    } = check
    else {
        unreachable!("the caller has matched it")
    };
    let mut lists = Vec::new();
    for (role, listed) in [(Role::Server, servers), (Role::Client, clients)] {
        if let Some(listed) = listed {
            lists.push((role, select::nodes(run, listed, Purpose::Configure).await?));
        }
    }
    let cast = run.cluster.cast();
    Ok(check_each(&run.cluster, nodes, |node| {
        let processes = run.machines.of(node).processes.as_ref();
        let [first, last] = processes.filter(|_| run.cluster.is_up(node)).ok_or("does not run")?;
        let parts = [
            ("process", new_process, last.follows_a_stop),
            ("binary", new_binary, last.is_upgraded),
            ("key", new_key, last.peer != first.peer),
            ("address", new_address, last.address != first.address),
            ("state folder", new_state, last.follows_a_wipe),
        ];
        if let Some((part, _, is_new)) =
            parts.into_iter().find(|(_, wanted, is_new)| **wanted == Some(!is_new))
        {
            return Err(format!("has {} {part}", if is_new { "a new" } else { "its old" }));
        }
        lists.iter().try_for_each(|(role, listed)| has_list(cast, node, *role, listed))?;
        has_variables(cast, node, env)
    }))
}

fn has_list(cast: &Cast, node: NodeId, role: Role, wanted: &[NodeId]) -> Result<(), String> {
    let listed = cast.allow_list(node, role).ok_or_else(|| format!("has no allow-list of {role}s"))?;
    if listed == wanted.iter().map(|other| cast.peer(*other)).collect() {
        return Ok(());
    }
    let names = BTreeSet::from_iter(listed.iter().map(|peer| cast.name_of_peer(peer)));
    Err(format!("lists the {role}s {}", Vec::from_iter(names).join(", ")))
}

fn has_variables(cast: &Cast, node: NodeId, env: &Env) -> Result<(), String> {
    let wanted = BTreeMap::from_iter(env.0.iter().map(|(name, value)| (*name, value.text().to_owned())));
    for (name, value) in &wanted {
        let actual = cast.value_in_use(node, name);
        let names_peers =
            Variable::named(name).is_some_and(|it| matches!(it.holds, Holds::Peer | Holds::Peers));
        let is_equal = match actual {
            Effective::Text(text) if names_peers => cast.named(text) == cast.named(value),
            _ => actual == Effective::of(&wanted, name),
        };
        if !is_equal {
            return Err(format!("runs with {name} {actual}"));
        }
    }
    Ok(())
}
