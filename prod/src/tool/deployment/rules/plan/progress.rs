//! The steps of earlier changes that are unfinished, by the description and by the nodes that run on this machine.

use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::ADVERTISE;

use super::order::{self, Step};
use super::protections::{Difference, Effect};
use crate::tool::deployment::rules::configuration::Configuration;
use crate::tool::deployment::rules::description::Description;
use crate::tool::deployment::rules::local::NodeFolder;
use crate::tool::deployment::rules::node::Kind;

/// What a node has reported of itself.
pub(crate) struct Running<'a> {
    pub(crate) folder: &'a NodeFolder,
    pub(crate) peer: PeerId,
    /// What it started with.
    pub(crate) started: Configuration,
    /// On a server: the voters that are not leaving, and whether it is linked with each.
    pub(crate) voters: BTreeMap<PeerId, bool>,
}

impl Running<'_> {
    /// Whether its files have an address that it does not use yet.
    pub(crate) fn must_move(&self) -> bool {
        self.started.settings.get(ADVERTISE) != self.folder.stored.settings.get(ADVERTISE)
    }
}

/// `is_own` tells the keys that this folder acts for.
pub(crate) fn remaining(
    description: &Description,
    running: &[Running<'_>],
    is_own: impl Fn(PeerId) -> bool,
) -> Vec<Step> {
    let (mut steps, mut last) = (Vec::new(), Vec::new());
    for node in running {
        let (NodeFolder { kind, is_removed, stored, .. }, peer) = (node.folder, node.peer);
        if *is_removed {
            last.push(if *kind == Kind::Server { Step::Retire(peer) } else { Step::Stop(*kind, vec![peer]) });
        } else if node.must_move() {
            steps.push(Step::Move(peer));
        } else if Difference::new(*kind, &node.started, stored).effect == Effect::Restart {
            steps.push(Step::Update { kind: *kind, effect: Effect::Restart });
        }
    }
    steps.dedup();
    if let Some(Running { voters, .. }) = running.iter().find(|node| !node.voters.is_empty()) {
        let unlinked = voters.iter().filter(|(_, is_linked)| !**is_linked).map(|(voter, _)| *voter);
        let dead =
            unlinked.filter(|voter| description.is_removed(*voter) && !description.is_published(*voter));
        steps.extend(dead.map(Step::DeclareDead));

        let own = description.unpublished().filter(|statement| is_own(statement.operator));
        let mut awaited = Vec::from_iter(own.flat_map(|statement| statement.declares.servers.clone()));
        awaited.retain(|server| !voters.contains_key(server) && !description.is_published(*server));
        if !awaited.is_empty() {
            steps.push(Step::Share);
            steps.push(Step::Update { kind: Kind::Server, effect: Effect::Reload });
            steps.push(Step::Start(Kind::Server, awaited));
        }
    }
    [steps, order::remaining(description), last].concat()
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;

    const STORED: &str =
        include_str!("../../../../../tests/fixtures/9ac9bf62/independent/bob/deployment.toml");

    #[test]
    fn dropping_an_operator_is_unfinished_until_the_restart_and_the_retirement() {
        let before = Description::parse(STORED).unwrap();
        let [own, .., gone] = Vec::from_iter(before.of_kind(Kind::Server))[..] else {
            panic!("too few servers")
        };
        let mut after = before.clone();
        after.remove_operator(gone.operator.unwrap()).unwrap();
        let [old, new] = [&before, &after].map(|copy| Configuration {
            descriptor: Some(Rc::new(copy.descriptor.clone())),
            ..Configuration::default()
        });
        let (name, kind, peer) = (own.name.clone(), Kind::Server, own.peer);
        let (stored, next) = (new.clone(), new.clone());
        let folder =
            &NodeFolder { name, kind, peer: Some(peer), is_removed: false, is_new: false, stored, next };
        let (restart, declare) =
            (Step::Update { kind, effect: Effect::Restart }, Step::DeclareDead(gone.peer));
        for (started, voter, expected) in [
            (old, gone.peer, vec![restart, declare.clone()]),
            (new.clone(), gone.peer, vec![declare]),
            (new, peer, vec![]),
        ] {
            let running = Running { folder, peer, started, voters: [(voter, false)].into() };
            assert_eq!(
                remaining(&after, &[running], |_| false),
                [expected, order::remaining(&after)].concat()
            );
        }
    }
}
