//! Checks that the nodes know which operators lack a change, and hold only the descriptions that they may.

use core::time::Duration;

use zipnet_reports_format::Verdict;
use zipnet_scenarios_format::words::{Property, Word as _};

use super::lasting_causes::INTERVAL;
use crate::failure::{Finding, StepResult};
use crate::run::Run;
use crate::site::Site;

const SENTENCE: &str = "A node's status says which peers have applied another description, and it holds only \
                        descriptions that listed servers have offered to it.";

/// A node repeats a dropped offer after a minute.
const TIME_TO_AGREE: Duration = Duration::from_secs(70);

pub(super) async fn check<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    let deadline = run.now().after(TIME_TO_AGREE);
    loop {
        let cluster = &run.cluster;
        let mut honest = Vec::from_iter(0..cluster.cast().len());
        honest.retain(|node| cluster.is_up(*node) && !cluster.node(*node).is_byzantine());

        let violation = |detail| Finding::new(Verdict::Violated, Property::Status.name(), SENTENCE, detail);
        if let Some(detail) = cluster.site().find_forbidden_offer(&honest).await {
            return Err(violation(detail).into());
        }
        let Some(detail) = cluster.site().find_wrong_offer_note(&honest).await else { return Ok(()) };
        if run.now() >= deadline {
            return Err(violation(detail).into());
        }
        run.wait(INTERVAL).await?;
    }
}
