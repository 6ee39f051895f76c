//! The steps of earlier changes that are unfinished, by the description and by the nodes that run on this machine.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{ADVERTISE, MAX_ABSENT};

use super::order::{self, Step};
use super::protections::{Difference, Effect};
use crate::deployment::rules::configuration::Configuration;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::error::Error;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::descriptor::adoption::adopt;

/// What a node has reported of itself.
pub(crate) struct Running<'a> {
    pub(crate) folder: &'a NodeFolder,
    pub(crate) peer: PeerId,
    /// What it started with.
    pub(crate) started: Configuration,
    /// On a server: the voters that are not leaving, and whether it is linked with each.
    pub(crate) voters: BTreeMap<PeerId, bool>,
    pub(crate) seen: Seen,
}

/// What one of the folder's own nodes has verified.
#[derive(Clone, Default)]
pub(crate) struct Seen {
    /// The statements that it has stored.
    pub(crate) statements: Vec<Statement>,
    /// On a server: the accepted members that it counts.
    pub(crate) counted: BTreeSet<PeerId>,
    /// On a server with a vote: all servers in its log's membership.
    pub(crate) committee: Option<BTreeSet<PeerId>>,
    pub(crate) has_had_round: bool,
}

impl Running<'_> {
    /// Whether it cannot follow this description without a new log.
    pub(crate) fn needs_new_log(&self, description: &Description) -> bool {
        let new = &description.descriptor;
        self.started
            .descriptor
            .as_ref()
            .is_some_and(|old| old.params != new.params || old.universe != new.universe)
    }

    /// Whether its files have an address that it does not use yet.
    pub(crate) fn must_move(&self) -> bool {
        self.started.settings.get(ADVERTISE) != self.folder.stored.settings.get(ADVERTISE)
    }
}

/// What a node still needs to run with the `wanted` files, as far as it reports what it has `started` with.
pub(crate) fn lag(kind: Kind, started: &Configuration, wanted: &Configuration) -> Effect {
    if Difference::new(kind, started, wanted).effect == Effect::Restart {
        Effect::Restart
    } else if started.settings.get(MAX_ABSENT) != wanted.settings.get(MAX_ABSENT) {
        Effect::Reload
    } else {
        Effect::None
    }
}

/// Does what the operator has agreed to earlier, as far as its own nodes have seen the conditions met.
pub(crate) fn catch_up(
    description: &mut Description,
    seen: &[Seen],
    folders: &[NodeFolder],
) -> Result<(), Error> {
    let counted = BTreeSet::from_iter(seen.iter().flat_map(|node| &node.counted));
    description.pending.retain(|member| !counted.contains(member));

    for statement in Vec::from_iter(description.unpublished().cloned()) {
        if seen.iter().any(|node| node.statements.contains(&statement)) {
            adopt(&mut description.descriptor.operators, &statement)?;
        }
    }

    // A successor must admit the old server for as long as that may lead. Its own folder retires it.
    let has_server = folders.iter().any(|folder| folder.kind == Kind::Server && folder.is_active());
    for server in description.replaced_servers() {
        let has_left =
            |node: &Seen| node.committee.as_ref().map_or(!has_server, |all| !all.contains(&server));
        let is_here = folders.iter().any(|folder| folder.peer == Some(server));
        if !description.is_published(server) && !is_here && seen.iter().any(has_left) {
            description.remove(server, &description.name(server));
        }
    }
    Ok(())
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
        } else if node.needs_new_log(description) {
            steps.extend([
                Step::StopAll,
                Step::Update { kind: *kind, effect: Effect::Reload },
                Step::StartAll,
            ]);
        } else if node.must_move() {
            steps.push(Step::Move(peer));
        } else if lag(*kind, &node.started, stored) != Effect::None {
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

    use zipnet_core::signatures::descriptor::Declaration;

    use super::*;
    use crate::deployment::rules::node::Node;
    use crate::secret::identity;

    const STORED: &str =
        include_str!("../../../../../../prod/tests/fixtures/9ac9bf62/independent/bob/deployment.toml");

    #[test]
    fn a_rotation_finishes_only_with_the_planned_statement_and_without_the_old_vote() {
        let mut planned = Description::parse(STORED).unwrap();
        let old = planned.of_kind(Kind::Server).last().unwrap().clone();
        let key = identity(&"7".repeat(64)).unwrap();
        let sign = |sequence, server| {
            let instance = planned.instance().to_owned();
            Declaration { instance, sequence, servers: [server].into(), ..Declaration::default() }.sign(&key)
        };
        let [first, second] = [1, 2].map(|byte| PeerId([byte; 32]));
        let [published, rotation, other] = [sign(1, first), sign(2, second), sign(2, old.peer)];
        planned.add_operator(&published).unwrap();
        planned.admit(Node { replaces: Some(first), ..Node::new(Kind::Server, second, None) }).unwrap();
        planned.plan_statement(&rotation).unwrap();

        for (statement, voter, is_finished) in [
            (&rotation, second, true),
            (&rotation, first, false),
            (&published, second, false),
            (&other, second, false),
        ] {
            let seen = Seen {
                statements: vec![statement.clone()],
                committee: Some([voter].into()),
                ..Seen::default()
            };
            let mut description = planned.clone();
            catch_up(&mut description, &[seen], &[]).unwrap();

            assert_eq!(description.is_removed(first), is_finished);
            assert_eq!(description.revision().digest, planned.revision().digest);
        }
    }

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
            let running =
                Running { folder, peer, started, voters: [(voter, false)].into(), seen: Seen::default() };
            assert_eq!(
                remaining(&after, &[running], |_| false),
                [expected, order::remaining(&after)].concat()
            );
        }
    }
}
