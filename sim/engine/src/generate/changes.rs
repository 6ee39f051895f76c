//! The rows that change which nodes an instance has, or that act on all servers together.
//!
//! Each returns after its first actions. What remains is a row that ends later, so that others can come in between.

use zipnet_scenarios_format::node::Role;

use super::instance::{Given, Kind, Node};
use super::procedure::Procedure;
use super::row::{Needs, Row};
use super::table::{LIST_ALL_CLIENTS, STATE_SERVERS};

/// A node that an earlier step has stopped starts after a while.
const STOPPED: Row = Row::does("stopped", &[], "").down_until("START");

pub(super) fn add_client(procedure: &mut Procedure, _: Node) -> Option<()> {
    let client = procedure.instance.add(Kind::Client)?;
    procedure.begin(Row::does("join", &[], "START").until(LIST_ALL_CLIENTS), client)
}

/// Only once, so that the addresses in the descriptor still lead to the instance.
pub(super) fn change_address(procedure: &mut Procedure, node: Node) -> Option<()> {
    // A relay has the addresses of its aggregators in its settings.
    if node.role == Role::Aggregator && procedure.instance.has(Given::Relays) {
        return None;
    }
    // Each spare server can take another of those addresses away.
    if node.role == Role::Server {
        procedure.instance.take_spare(Kind::Server)?;
    }
    procedure.begin(
        Row::does("move", &[], "<STOP|CRASH>; change-address = { node = $node }").down_until("START"),
        node,
    )
}

pub(super) fn replace_aggregator(procedure: &mut Procedure, old: Node) -> Option<()> {
    procedure.instance.spare(Kind::Aggregator)?;
    procedure.release(&[vec![old], procedure.instance.all(Kind::Relay)].concat());
    procedure.release_servers();
    procedure.act("lose-aggregator", old, "CRASH; wipe = { node = $node }");
    procedure.instance.remove(old);

    // A server fails over only among the aggregators that it has read at its start, and so does a relay.
    let new = procedure.instance.add(Kind::Aggregator)?;
    let actions = "allow-clients = { node = $keepers, clients = $clients }; START;
        approve = { node = $servers, aggregator = $node };
        set-env = { node = 'server:all', env = { ZIPNET_AGGREGATOR = @aggregators } };
        restart = { node = $relays, within = '2m' }; restart = { node = $servers, within = '2m' }";
    procedure.act("replace-aggregator", new, actions);
    Some(())
}

pub(super) fn transfer_leadership(procedure: &mut Procedure, server: Node) -> Option<()> {
    procedure.await_majority()?;
    procedure.act("transfer", server, "transfer-leadership = {}");
    Some(())
}

/// The operator of `sibling` names the new server after a while.
pub(super) fn add_server(procedure: &mut Procedure, sibling: Node) -> Option<()> {
    let operator = procedure.instance.operator_of(sibling);
    let new = start_server(procedure, operator)?;
    procedure.begin(Row::does("unnamed", &[], "").until(STATE_SERVERS), new)
}

/// A server that starts before it is listed is refused, and tries again.
fn start_server(procedure: &mut Procedure, operator: Option<Node>) -> Option<Node> {
    let new = procedure.instance.add(Kind::Server)?;
    if let Some(operator) = operator {
        procedure.instance.assign(new, operator);
    }
    let lists = "allow-servers = { node = $servers, servers = $listed_servers };
        allow-clients = { node = $node, clients = $listed_clients }";
    procedure.act("add-server", new, &format!("<START; {lists}|{lists}; START>"));
    Some(new)
}

pub(super) fn remove_server(procedure: &mut Procedure, server: Node) -> Option<()> {
    if !procedure.instance.can_do_without(server) || procedure.instance.has_lost_an_unstated_server() {
        return None;
    }
    procedure.await_votes();
    procedure.release(&[server]);
    let remaining = procedure.instance.named("stated", server).into_iter().find(|other| *other != server);
    procedure.instance.remove(server);
    if let Some(sibling) = remaining {
        procedure.act("unname", sibling, STATE_SERVERS);
    }

    let row = if procedure.random.permille(500) {
        Row::does("retire", &[], "retire = { node = $node }")
            .ending(Needs::Servers, "stop = { node = $node, within = '2m' }")
    } else {
        Row::does("lose-server", &[], "CRASH; wipe = { node = $node }")
            .ending(Needs::Servers, "retire = { node = $node, dead = true }")
    };
    procedure.begin(row, server)
}

/// One statement names the new server and drops the old one.
pub(super) fn replace_server(procedure: &mut Procedure, old: Node) -> Option<()> {
    if procedure.instance.spare(Kind::Server).is_none() || procedure.instance.has_lost_an_unstated_server() {
        return None;
    }
    procedure.await_majority()?;
    start_server(procedure, procedure.instance.operator_of(old))?;
    remove_server(procedure, old)
}

/// Every node gets a descriptor in which a new operator, with a new server, replaces one that has a single server.
pub(super) fn replace_operator(procedure: &mut Procedure, old: Node) -> Option<()> {
    let operator = procedure.instance.operator_of(old)?;
    let new = procedure.instance.spare(Kind::Server)?;
    if procedure.instance.named("stated", old) != [old] {
        return None;
    }
    procedure.await_majority()?;
    start_server(procedure, Some(new))?;
    procedure.await_votes();

    procedure.instance.dismiss(operator);
    let describe =
        "set-descriptor = { node = ['server:all', 'aggregator:all', 'client:all'], operators = $operators }";
    procedure.act("replace-operator", new, describe);
    for node in procedure.instance.all(Kind::Any) {
        procedure.release(&[node]);
        procedure.act("restart", node, "RESTART");
    }
    remove_server(procedure, old)
}

pub(super) fn change_secret(procedure: &mut Procedure, server: Node) -> Option<()> {
    procedure.await_votes();
    let actions = "stop = { node = $servers, within = '2m' };
        set-env = { node = 'server:all', env = { ZIPNET_COMMITTEE_SECRET = 'secret:committee-<1000..1000000000>' } }";
    procedure.act("new-secret", server, actions);
    start_later(procedure, &procedure.instance.all(Kind::Server))
}

/// All servers lose their disks, and one of them starts a new log.
pub(super) fn start_new_log(procedure: &mut Procedure, first: Node) -> Option<()> {
    if procedure.instance.all(Kind::Server).len() < procedure.instance.first_voters() {
        return None;
    }
    procedure.await_votes();
    procedure.loses_log = true;
    let actions = "crash = { node = $servers }; wipe = { node = $servers };
        set-env = { node = $node, env = { ZIPNET_NEW_LOG = 'true' } }; START;
        start = { node = $other_servers, bootstrap = $node }";
    procedure.act("new-log", first, actions);
    procedure.await_votes();
    procedure.act("keep-log", first, "set-env = { node = $node, env = { ZIPNET_NEW_LOG = '' } }; RESTART");
    Some(())
}

/// All nodes start from state format 1. Its release had no guests, and no statements.
pub(super) fn migrate(procedure: &mut Procedure, server: Node) -> Option<()> {
    if !procedure.instance.all(Kind::Guest).is_empty() {
        return None;
    }
    let nodes = procedure.instance.all(Kind::Any);
    procedure.release(&nodes);
    procedure.await_votes();
    let actions = "stop = { node = $nodes, signal = '<TERM|KILL>', within = '2m' };
        start = { node = $nodes, state = 'format-1', bootstrap = $servers }";
    procedure.act("migrate", server, actions);
    for server in procedure.instance.all(Kind::Server) {
        procedure.act("restate", server, STATE_SERVERS);
    }
    Some(())
}

pub(super) fn start_later(procedure: &mut Procedure, nodes: &[Node]) -> Option<()> {
    nodes.iter().try_for_each(|node| procedure.begin(STOPPED, *node))
}
