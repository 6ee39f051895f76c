//! The rows that run the operators' commands. They take the place of those that edit nodes if a scenario
//! [is operated](zipnet_scenarios_format::Scenario::is_operated).
//!
//! Changes to the members overlap with faults and with each other, and reach the other folders by chance. A change to the
//! servers waits for rounds, so it ends everything else first.

use super::instance::{Kind, Node};
use super::procedure::Procedure;
use super::template;

/// With fewer, the floor would let no member be absent.
const MEMBERS_MIN: usize = 5;

const SHARE: &str = "cp $dir/deployment.toml .";
const APPLY: &str = "zipnet deployment apply $dir deployment.toml";
const START: &str = "zipnet deployment apply $dir deployment.toml --fingerprint $fingerprint --start";

/// Each operator keeps its key in a folder of its name, so that it can use the key on any of its machines.
pub(super) fn begin(procedure: &mut Procedure) {
    let servers = procedure.instance.all(Kind::Server);
    procedure.run("keys", &servers, &["mkdir $node && mv ~/operator.key* $node"]);
}

/// Every folder gets every change, and every node must then have the right lists.
pub(super) fn end(procedure: &mut Procedure) {
    agree(procedure);
    procedure.run("check", &procedure.instance.keepers(), &["zipnet deployment check $dir"]);
    let [servers, clients] = [Kind::Server, Kind::Client].map(|kind| procedure.instance.all(kind));
    let [servers, clients] = [servers, clients].map(|nodes| template::argument(&nodes).expect("it has some"));
    let goal = format!("check.runs-with = {{ node = {servers}, servers = {servers}, clients = {clients} }}");
    procedure.expect("lists", "Every server lists exactly the present nodes.", goal);
}

pub(super) fn pass_on(procedure: &mut Procedure, receiver: Node) -> Option<()> {
    let sender = *procedure.random.pick(&procedure.instance.named("other_servers", receiver))?;
    procedure.run("share", &[sender], &[SHARE]);
    procedure.run("pass-on", &[receiver], &[APPLY]);
    Some(())
}

pub(super) fn admit_member(procedure: &mut Procedure, author: Node) -> Option<()> {
    let member = procedure.instance.add(Kind::Client)?;
    let request = "zipnet join descriptor.json --fingerprint $fingerprint --request-to $USER.request";
    procedure.run("request", &[member], &[request, "zipnet join descriptor.json --install-service"]);
    let add = format!("zipnet deployment add $dir client --request user{}.request", member.number);
    procedure.run("admit-member", &[author], &[&add]);
    Some(())
}

/// Only a founding member, whom every folder knows.
pub(super) fn remove_member(procedure: &mut Procedure, author: Node) -> Option<()> {
    let founders = procedure.instance.all(Kind::FoundingClient);
    if founders.len() <= MEMBERS_MIN {
        return None;
    }
    let member = *procedure.random.pick(&founders)?;
    procedure.release(&[member]);
    procedure.instance.remove(member);
    procedure.run("remove-member", &[author], &[&format!("zipnet deployment remove $dir {}", id(member))]);
    procedure.act("leave", member, "STOP");
    Some(())
}

pub(super) fn add_standby(procedure: &mut Procedure, author: Node) -> Option<()> {
    procedure.instance.spare(Kind::Aggregator)?;
    agree(procedure);
    let others = others_than(procedure, author);
    let new = procedure.instance.add(Kind::Aggregator)?;
    let key = key_flag(procedure, author);

    procedure.run("request", &[new], &[&request("aggregator")]);
    let add = format!("zipnet deployment add $dir standby --request new.request {key}");
    procedure.run("add-standby", &[author], &[&add, SHARE]);
    procedure.run("start", &[new], &[START]);
    procedure.run("apply", &others, &[APPLY]);
    procedure.run("publish", &[author], &["zipnet deployment publish $dir"]);
    Some(())
}

pub(super) fn add_server(procedure: &mut Procedure, author: Node) -> Option<()> {
    start_server(procedure, author, "further-server", "add $dir server")
}

pub(super) fn rotate_server(procedure: &mut Procedure, old: Node) -> Option<()> {
    start_server(procedure, old, "rotate-server", &format!("rotate $dir {}", id(old)))?;
    retire(procedure, old);
    Some(())
}

pub(super) fn remove_server(procedure: &mut Procedure, old: Node) -> Option<()> {
    if !procedure.instance.can_do_without(old) {
        return None;
    }
    agree(procedure);
    let remove = format!("zipnet deployment remove $dir {} {}", id(old), key_flag(procedure, old));
    procedure.run("drop-server", &[old], &[&remove, "zipnet deployment publish $dir"]);
    retire(procedure, old);
    Some(())
}

/// Makes a change that names a spare server, starts that server, and publishes the statement.
fn start_server(procedure: &mut Procedure, author: Node, name: &str, change: &str) -> Option<()> {
    procedure.instance.spare(Kind::Server)?;
    agree(procedure);
    let others = others_than(procedure, author);
    let key = key_flag(procedure, author);
    let new = procedure.instance.add(Kind::Server)?;
    procedure.instance.assign(new, procedure.instance.operator_of(author)?);

    procedure.run("request", &[new], &[&request("server")]);
    let change = format!("zipnet deployment {change} --request new.request {key}");
    procedure.run(name, &[author], &[&change, SHARE, "cp $conf.committee-secret committee-secret"]);
    procedure.run("apply", &others, &[APPLY]);
    procedure.run("start", &[new], &[START]);
    procedure.run("publish", &[author], &[&format!("zipnet deployment publish $dir {key}")]);
    Some(())
}

fn retire(procedure: &mut Procedure, old: Node) {
    procedure.run("retire", &[old], &[SHARE, "zipnet deployment retire $dir server"]);
    procedure.instance.remove(old);
    procedure.run("apply", &procedure.instance.keepers(), &[APPLY]);
}

/// Ends every fault, gives every folder every change, and waits for a round.
fn agree(procedure: &mut Procedure) {
    procedure.release(&procedure.instance.all(Kind::Any));
    procedure.await_votes();
    // The description gathers the changes on its first pass, and spreads them on its second.
    procedure.run("share", &procedure.instance.all(Kind::Server)[..1], &[SHARE]);
    procedure.run("gather", &procedure.instance.keepers(), &[APPLY, SHARE]);
    procedure.run("spread", &procedure.instance.keepers(), &[APPLY]);
    let rounds = "until.rounds-finalized = { count = 2, within = '5m' }".to_owned();
    procedure.expect("rounds", "Rounds continue.", rounds);
}

fn others_than(procedure: &Procedure, author: Node) -> Vec<Node> {
    procedure.instance.keepers().into_iter().filter(|node| *node != author).collect()
}

fn key_flag(procedure: &Procedure, server: Node) -> String {
    format!(
        "--key {}/operator.key",
        procedure.instance.operator_of(server).expect("every server has an operator")
    )
}

fn request(kind: &str) -> String {
    format!(
        "rm -f new.request && zipnet deployment request $dir {kind} $HOSTNAME:443 --instance $name --to new.request"
    )
}

/// The variable that has a node's peer id.
fn id(node: Node) -> String {
    format!("${}{}", node.role, node.number)
}
