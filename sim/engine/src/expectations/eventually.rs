//! The `eventually` expectations that are awaited in the background.

use zipnet_core::types::time::Time;
use zipnet_reports_format::Verdict;
use zipnet_scenarios_format::scenario::Expect;
use zipnet_scenarios_format::value::Span;

use crate::cluster::Cluster;
use crate::conditions::{Conditions, Wait};
use crate::failure::{Finding, StepResult};
use crate::site::Site;

/// Those whose timeouts have started.
#[derive(Default)]
pub(crate) struct Eventually<'a>(Vec<Awaited<'a>>);

struct Awaited<'a> {
    expect: &'a Expect,
    wait: Wait,
    within: Span,
    deadline: Time,
}

impl<'a> Eventually<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Starts the timeout of an expectation. In a loop, it starts again.
    pub(crate) fn begin(&mut self, expect: &'a Expect, wait: Wait, within: Span, now: Time) {
        self.0.retain(|awaited| awaited.expect.id != expect.id);
        self.0.push(Awaited { expect, wait, within, deadline: now.after(within.duration()) });
    }

    /// Returns those that are not met yet, and fails the run if one has timed out.
    pub(crate) async fn poll<S: Site>(
        self,
        cluster: &Cluster<S>,
        conditions: &Conditions<'_, S>,
    ) -> StepResult<Self> {
        let mut unmet = Vec::new();
        for awaited in self.0 {
            let Awaited { expect, wait, within, deadline } = &awaited;
            if conditions.is_met(wait, expect.place.line).await? {
                continue;
            }
            if cluster.now() >= *deadline {
                let stall = conditions.explain_timeout(wait, *within).await;
                let finding = Finding::new(Verdict::NotConverged, &expect.id, &expect.say, stall.detail)
                    .at_line(expect.place.line)
                    .on_node(wait.main_node().map(|node| cluster.name(node)))
                    .of_class(stall.class);
                return Err(finding.into());
            }
            unmet.push(awaited);
        }
        Ok(Self(unmet))
    }
}
