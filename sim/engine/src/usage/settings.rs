//! What a node was given apart from lists of peers: variables, a descriptor, a binary, a manifest and collateral.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_facts::variable::{Holds, NEW_LOG, Origin};
use zipnet_facts::{VARIABLES, Variable};
use zipnet_reports_format::words::counted;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Leftover::{DifferingBinaries, DifferingSettings, ManifestMismatch};

use super::{Among, Given};
use crate::Run;
use crate::leftover::grouped;
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::site::effective::Effective;

impl<S: Site> Run<'_, S> {
    pub(super) fn settings_of(&self, node: NodeId) -> impl Iterator<Item = Given> {
        let variables = VARIABLES.iter().map(move |variable| self.variable(node, variable));
        let others = [self.binary(node), self.manifest(node), self.collateral(node)];
        variables.chain(others).flatten().chain(self.descriptor_terms(node))
    }

    fn variable(&self, node: NodeId, variable: &Variable) -> Option<Given> {
        let (cast, policy, name) = (self.site.cast(), variable.policy(), variable.name);
        let role = cast.get(node).role;
        // `NEW_LOG` is one server's own, but only for one start.
        let is_shared = policy.scope.is_shared() || name == NEW_LOG;
        if !is_shared
            || !variable.roles.contains(&role)
            || variable.holds == Holds::Peers
            || policy.is_for_publishing && cast.reads(node)
        {
            return None;
        }
        let text = |settings: &BTreeMap<_, _>| match Effective::of(settings, name) {
            value if value == Effective::of(&BTreeMap::new(), name) => "the default".to_owned(),
            Effective::Time(time) => format!("{time:?}"),
            Effective::Text(_) | Effective::Unset => settings[name].clone(),
        };
        // A role may choose its own floor or timing, but a gate works only if every role enforces it.
        let among = if policy.origin == Origin::Gating && !policy.is_per_role {
            let first = cast.deployment(node).env_of(role).get(name).map(|value| (name, value.to_owned()));
            Among::BeganWith(text(&BTreeMap::from_iter(first)))
        } else {
            self.same_role(node)
        };
        Some(Given::new(name, among, Some(DifferingSettings), text(cast.settings(node))).in_a_sentence())
    }

    /// The statements in descriptors may differ, because nodes pass the newest ones on.
    fn descriptor_terms(&self, node: NodeId) -> impl Iterator<Item = Given> {
        let names = [
            "the descriptor's min_operators",
            "the descriptor's min_servers",
            "the descriptor's min_participants",
            "the descriptor's list of operators",
        ];
        let values = self.site.cast().descriptor_terms(node).map(|(floors, operators)| {
            floors.map(|floor| floor.to_string()).into_iter().chain([self.ranges(operators)])
        });
        values.into_iter().flatten().zip(names).map(move |(value, what)| {
            Given::new(what, self.same_role(node), Some(DifferingSettings), value).in_a_sentence()
        })
    }

    /// Members upgrade their clients at their own pace, and a rolling upgrade may not have reached a node yet.
    fn binary(&self, node: NodeId) -> Option<Given> {
        let (cast, binaries) = (self.site.cast(), &self.machines.binaries);
        let differing =
            (self.each.is_none() && cast.get(node).role != Role::Client).then_some(DifferingBinaries);
        if let Some(image) = self.machines.images.get(&node).or_else(|| cast.image(node)) {
            return Some(Given::new("image", self.same_role(node), differing, image.0.clone()));
        }
        let first = binaries.iter().find(|(_, binary)| binaries.get(&node) == Some(binary));
        let value = match first {
            None => "the original".to_owned(),
            Some((_, own)) if binaries.values().all(|binary| binary == own) => "the upgrade".to_owned(),
            Some((first, _)) => format!("{}'s upgrade", self.name(*first)),
        };
        Some(Given::new("the binary", self.same_role(node), Some(differing?), value).in_a_sentence())
    }

    fn manifest(&self, node: NodeId) -> Option<Given> {
        let cast = self.site.cast();
        let first = core::slice::from_ref(cast.image(node)?);
        let admitted = self.machines.manifests.get(&node).map_or(first, Vec::as_slice);
        let guests =
            self.in_service().into_iter().filter(|guest| cast.get(*guest).home == cast.get(node).home);
        let unadmitted = guests.filter_map(|guest| {
            let image = self.machines.images.get(&guest).or_else(|| cast.image(guest))?;
            (!admitted.contains(image)).then_some((&image.0, guest))
        });
        let names = Vec::from_iter(BTreeSet::from_iter(admitted.iter().map(|image| image.0.as_str())));
        let given = Given::new("manifest", Among::All, Some(ManifestMismatch), names.join(", "));
        let is_left_out = self.machines.manifest.as_ref().is_some_and(|(_, nodes)| !nodes.contains(&node));
        let given = given.flawed(Some(ManifestMismatch), is_left_out.then(|| "is not the newest".to_owned()));
        Some(grouped(unadmitted).into_iter().fold(given, |given, (image, guests)| {
            given.flawed(
                Some(ManifestMismatch),
                Some(format!("lacks image {image} of {}", self.ranges(guests))),
            )
        }))
    }

    /// Every node of a gated deployment verifies evidence, also if it is no guest. Each may fetch on a day of its own,
    /// so only a guest that has never fetched is a leftover.
    fn collateral(&self, node: NodeId) -> Option<Given> {
        self.site.cast().deployment(node).gated.as_ref().filter(|_| self.machines.day > 0)?;
        let fetched = self.machines.collateral.get(&node).copied().unwrap_or(0);
        let is_left_out = self.machines.collateral.values().any(|day| *day > fetched);
        let age = format!("{} old", counted(self.machines.day - fetched, "day"));
        Some(Given::new("collateral", Among::All, None, age).flawed(
            (fetched == 0 && self.site.cast().image(node).is_some()).then_some(DifferingSettings),
            is_left_out.then(|| "was left out of the last fetch-collateral".to_owned()),
        ))
    }
}
