//! The machines' part in a run with two releases: which nodes can run the previous one, and what the result says of it.

use std::sync::Arc;

use zipnet_reports_format::PreviousRelease;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::Apply;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::runtime::now;

use crate::machines::Machines;
use crate::previous::{Installed, Observer, Release, Releases};

impl Machines {
    /// Lets nodes run the previous release. Call it after any defect is planted, and before the first start.
    pub(super) fn add_release(
        &mut self,
        scenario: &Scenario,
        release: &'static dyn Release,
        releases: Releases,
    ) {
        self.release = Some(release);
        self.cast.keep_old_descriptors();
        let acts = scenario.steps.iter().flat_map(|step| &step.acts);
        let liars = acts.filter_map(|act| match &act.verb {
            Do::Lie { node, .. } | Do::Upgrade { node, apply: Apply::Drifted, .. } => Some(&node.0),
            _ => None,
        });
        let liars = Vec::from_iter(liars.flatten().flat_map(|reference| self.cast.matching(reference)));
        let kept = self.cast.all().filter_map(|(node, member)| {
            let reason = if self.planted.defect.is_some() {
                "has a planted defect"
            } else if liars.contains(&node) {
                "may deviate"
            } else if self.cast.reads(node) || self.is_member(node) {
                "reads"
            } else {
                release.lacks(scenario, member.role)?
            };
            Some((node, format!("the previous release on any {} that {reason}", member.role)))
        });
        let installed = Installed::new(releases, kept.collect(), self.simulation.random("releases"));
        self.collector.add_release(installed, release.waivers());
    }

    /// The previous release, if the process that is about to start runs it.
    pub(super) fn draw_release(&self, node: NodeId) -> Option<&'static dyn Release> {
        let (name, starts) = (self.cast.name(node), self.get(node).host.incarnation());
        let release =
            self.collector.installed(|it| it.start(node, name, starts))?.then_some(self.release?)?;
        self.simulation.note(&format!("{name} runs release {:.8}", release.commit()));
        Some(release)
    }

    /// Receives the events of a process of the previous release.
    pub(super) fn observer(&self, node: NodeId) -> Observer {
        let collector = self.collector.clone();
        Arc::new(move |fact, supplement| collector.observe_fact(node, now(), fact, supplement))
    }

    /// What a failure says about the nodes that run the previous release, if any do.
    pub(super) fn name_previous_nodes(&self) -> Option<String> {
        let nodes = self.collector.installed(|it| it.previous_nodes()).filter(|nodes| !nodes.is_empty())?;
        let names = Vec::from_iter(nodes.into_iter().map(|node| self.cast.name(node))).join(", ");
        Some(format!("on release {:.8}: {names}", self.release?.commit()))
    }

    pub(super) fn previous_release(&self) -> Option<PreviousRelease> {
        let [other_processes, processes] = self.collector.installed(|it| it.processes)?;
        let judged =
            if processes > 0 { self.collector.judged_previous() } else { PreviousRelease::default() };
        Some(PreviousRelease {
            commit: self.release?.commit().to_owned(),
            processes,
            other_processes,
            ..judged
        })
    }
}
