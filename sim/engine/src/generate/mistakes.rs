//! Starts with one wrong setting that is then corrected, for every variable that a scenario can set.

use zipnet_facts::variable::{GATED_READERS, Holds, PROXY, RELAY_OF, RELAYS, TCP};
use zipnet_facts::{VARIABLES, Variable};
use zipnet_scenarios_format::node::Role;

use super::{Committee, name, names};

/// Wrong values of a variable. There are none for what the engine sets itself: paths, addresses and formats.
fn wrong_values(variable: &Variable) -> &'static [&'static str] {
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
        Holds::Flag if variable.name == GATED_READERS => &[],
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

impl Committee {
    /// Restarts any number of the nodes that read a variable with a wrong value of it, and then with the right one. The
    /// log must be the same afterwards.
    pub(super) fn mistake(&mut self) {
        // Variables that determine which log a server has are drawn about as often as all others together.
        let decides =
            |variable: &&Variable| matches!(variable.holds, Holds::Name | Holds::Secret | Holds::Flag);
        let is_narrow = self.random.permille(400);
        let variables = VARIABLES.iter().filter(|variable| !wrong_values(variable).is_empty());
        let variables: Vec<_> = variables.filter(|variable| !is_narrow || decides(variable)).collect();
        let variable = *self.random.pick(&variables).expect("there are some");
        let value = *self.random.pick(wrong_values(variable)).expect("it has some");
        let reads = |node: &(Role, u32)| variable.roles.iter().any(|role| role.name() == node.0.to_string());
        let mut nodes: Vec<_> = self.up.keys().copied().filter(reads).collect();
        let (share, first) =
            (self.random.range(0, 1_000), *self.random.pick(&nodes).expect("each role has a node"));
        nodes.retain(|node| *node == first || self.random.range(0, 999) < share);

        self.settle();
        let before = self.last_step.clone();
        let (setting, signal) = (format!("{} = \"{value}\"", variable.name), self.signal());
        let millis = if self.random.permille(300) {
            self.random.range(1, 1_000)
        } else {
            self.random.range(1_000, 40_000)
        };
        let who: Vec<_> = nodes.iter().map(|node| name(*node)).collect();
        self.step(
            "mistake",
            &format!("Restart {} with {}={value} by mistake.", who.join(", "), variable.name),
            &format!(
                "do = [\n  {{ stop = {{ node = {0} }} }},\n  \
                 {{ try-start = {{ node = {0}, env = {{ {setting} }}, for = \"{millis}ms\", signal = \"{signal}\" }} }},\n]",
                names(&nodes)
            ),
        );
        self.up.extend(nodes.into_iter().map(|node| (node, false)));
        self.settle();
        self.step(
            "corrected",
            "With the setting corrected, the committee continues its log.",
            &format!(
                "check.log-id = {{ node = {}, since = \"{before}\", changed = false }}",
                names(&self.servers())
            ),
        );
        self.is_settled = true;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::generate::whole;

    #[test]
    fn every_setting_is_mistaken_and_on_any_number_of_servers() {
        let text = include_str!("../../../../scenarios/faults/corrected-mistakes.toml");
        let scenario =
            zipnet_scenarios_format::read("mistakes", text).unwrap_or_else(|wrong| panic!("{}", wrong[0]));
        let steps = (0..200).flat_map(|seed| whole(&scenario, seed).into_owned().steps);
        let said: Vec<_> = steps.filter(|step| step.id.starts_with("mistake")).map(|step| step.say).collect();
        for variable in VARIABLES.iter().filter(|variable| !wrong_values(variable).is_empty()) {
            assert!(
                said.iter().any(|say| say.contains(&format!(" {}=", variable.name))),
                "{}",
                variable.name
            );
        }
        let secrets = said.iter().filter(|say| say.contains("ZIPNET_COMMITTEE_SECRET"));
        let counts: BTreeSet<_> = secrets.map(|say| say.matches("server-").count()).collect();
        assert!(counts.is_superset(&[1, 2, 3].into()), "{counts:?}");
    }
}
