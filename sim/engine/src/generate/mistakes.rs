//! Starts with one wrong setting that is then corrected, for every variable that a scenario can set.

use zipnet_facts::variable::{FOUNDER, GATED_READERS, Holds, NEW_LOG, PROXY, RELAY_OF, RELAYS, TCP};
use zipnet_facts::{VARIABLES, Variable};

use super::instance::{Kind, Node};
use super::procedure::Procedure;
use super::{changes, template};

/// Wrong values of a variable. There are none for what the engine sets itself: paths, addresses and formats.
pub(super) fn wrong_values(variable: &Variable) -> &'static [&'static str] {
    match variable.holds {
        _ if [TCP, PROXY].contains(&variable.name) => &[],
        Holds::Name => &["acme.typo"],
        Holds::Message => &["typo"],
        Holds::Secret => &["secret:typo", "secret:typo-2"],
        Holds::Peer => &["client-1"],
        Holds::Peers if variable.name == zipnet_facts::variable::AGGREGATOR => &["client-1"],
        // Only some generated topologies have relays, and those change their lists by an action of their own.
        Holds::Peers if [RELAYS, RELAY_OF].contains(&variable.name) => &[],
        Holds::Peers => &["client-1", "server-1"],
        Holds::Time => &["300ms", "300s"],
        Holds::Count { .. } => &["1", "30"],
        Holds::Rounds => &["30"],
        Holds::NumberOrShare => &["0", "90%"],
        Holds::Flag if [FOUNDER, GATED_READERS].contains(&variable.name) => &[],
        Holds::Flag => &["true"],
        Holds::Filter => &["error"],
        Holds::SecretFile
        | Holds::File
        | Holds::Folder
        | Holds::Key
        | Holds::Address
        | Holds::Format
        | Holds::Derivation
        | Holds::Layout
        | Holds::Size
        | Holds::Platform => &[],
    }
}

/// Runs some of the nodes of a role with a wrong value of a variable that they read. They get the right one later.
pub(super) fn start_with_a_wrong_setting(procedure: &mut Procedure, node: Node) -> Option<()> {
    // Variables that determine which log a server has are drawn about as often as all others together.
    let is_narrow = procedure.random.permille(400);
    let is_candidate = |variable: &&Variable| {
        let decides = matches!(variable.holds, Holds::Name | Holds::Secret | Holds::Flag);
        // A new log may have no record yet, and would then rightly give way to a newer one.
        let ends_log = variable.name == NEW_LOG && procedure.loses_log;
        let is_possible = variable.roles.contains(&node.role) && !wrong_values(variable).is_empty();
        is_possible && !ends_log && (decides || !is_narrow)
    };
    let variable = *procedure.random.pick(&Vec::from_iter(VARIABLES.iter().filter(is_candidate)))?;
    let value = *procedure.random.pick(wrong_values(variable))?;

    let mut nodes = procedure.instance.all(Kind::Any);
    nodes.retain(|other| *other == node || other.role == node.role && procedure.random.permille(400));
    procedure.release(&nodes);
    let names = template::argument(&nodes)?;
    let actions = format!(
        "stop = {{ node = {names}, within = '2m' }};
         try-start = {{ node = {names}, env = {{ {} = '{value}' }}, for = '<100..30000>ms', signal = '<TERM|KILL>', \
         within = '2m' }}",
        variable.name
    );
    procedure.act("mistake", node, &actions);
    changes::start_later(procedure, &nodes)
}
