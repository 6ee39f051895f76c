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
        let acts = scenario.steps.iter().flat_map(|step| &step.acts);
        let liars = acts.filter_map(|act| match &act.verb {
            Do::Lie { node, .. } | Do::Upgrade { node, apply: Apply::Drifted, .. } => Some(&node.0),
            _ => None,
        });
        let liars = Vec::from_iter(liars.flatten().flat_map(|reference| self.cast.matching(reference)));
        let kept = self.cast.all().filter_map(|(node, member)| {
            let reason = if self.planted.defect.is_some() {
                "planted defects"
            } else if liars.contains(&node) {
                "nodes that may deviate"
            } else if self.cast.reads(node) || self.is_member(node) {
                "nodes that read"
            } else {
                release.lacks(scenario, member.role)?
            };
            Some((node, reason))
        });
        // With the title, one seed gives each scenario of a suite other releases.
        let random = self.simulation.random("releases").fork(&scenario.title);
        self.releases = Some((release, Installed::new(releases, kept.collect(), random)));
        self.collector.expect(release.waivers());
    }

    /// The previous release, if the process that is about to start runs it.
    pub(super) fn draw_release(&mut self, node: NodeId) -> Option<&'static dyn Release> {
        let (release, installed) = self.releases.as_mut()?;
        let release = installed.start(node).then_some(*release)?;
        self.simulation.note(&format!("{} runs release {:.8}", self.cast.name(node), release.commit()));
        Some(release)
    }

    /// Receives the events of a process of the previous release.
    pub(super) fn observer(&self, node: NodeId) -> Observer {
        let collector = self.collector.clone();
        Arc::new(move |fact, supplement| collector.observe_fact(node, now(), fact, supplement))
    }

    /// What the run lists as not controlled because of nodes that cannot run the previous release.
    pub(super) fn without_previous_release(&self) -> impl Iterator<Item = String> {
        let reasons = self.releases.iter().flat_map(|(_, installed)| installed.reasons());
        reasons.map(|reason| format!("the previous release for {reason}"))
    }

    pub(super) fn previous_release(&self) -> Option<PreviousRelease> {
        let (release, installed) = self.releases.as_ref()?;
        let [other_processes, processes] = installed.processes;
        let judged =
            if processes > 0 { self.collector.judged_previous() } else { PreviousRelease::default() };
        Some(PreviousRelease { commit: release.commit().to_owned(), processes, other_processes, ..judged })
    }
}
