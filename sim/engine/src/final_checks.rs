//! The checks that end a run. They fail a strict scenario, and otherwise add warnings.
//!
//! 1. `delivery`: each instance delivers a new message.
//! 2. `lasting_causes`: no node keeps reporting a stall cause.
//! 3. [`leftovers`]: the procedure has left nothing behind. `declarations` applies the `leaves` of `[strict]` to that.
//! 4. The procedure has omitted nothing, and no `lasting_notes` ask for action. This fails only a complete scenario.
//!
//! The check of `offers` is about the nodes and not the procedure, so it fails any scenario.

use zipnet_reports_format::{Class, Verdict};
use zipnet_scenarios_format::words::Word as _;

use crate::failure::{Finding, StallCauses, StepResult};
use crate::leftovers::{self, Note, Survey};
use crate::run::Run;
use crate::site::Site;

mod declarations;
mod delivery;
mod lasting_causes;
mod lasting_notes;
mod offers;
mod timeout;

/// The name of the check for what a procedure leaves behind.
pub const NOTHING_LEFT_BEHIND: &str = "nothing-left-behind";
const SENTENCE: &str = "The procedure leaves nothing behind that `[strict]` does not declare.";

pub(crate) async fn run_all<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    let is_wanted = run.site().begin_ending();
    let declared = run.scenario().strict.clone().unwrap_or_default();
    if !is_wanted || declared.ends_stalled.is_some() {
        return Ok(());
    }
    run.cluster.site().note("final checks");

    // The check of delivery adds messages of its own.
    let losses = delivery::losses(run.cluster.observed().totals(), &declared);
    let delivers = delivery::check(run).await?;
    if delivers {
        offers::check(run).await?;
    }
    // Without rounds, nearly every node has a cause.
    let causes = if delivers { lasting_causes::find(run, &declared).await? } else { StallCauses::new() };
    let mut omissions = if delivers { lasting_notes::find(run, &declared).await? } else { Vec::new() };

    let survey = Survey::new(&run.cluster, &run.progress, &run.machines);
    omissions.extend(leftovers::omissions(&survey));
    let mut notes = find_leftovers(run, &survey);
    notes.extend(losses);

    let cast = run.cluster.cast();
    let all = Vec::from_iter(notes.iter().chain(&omissions));
    declarations::note_items(cast, &declared, &all, &mut run.effects);
    let mut notes = declarations::undeclared(cast, &declared, notes);
    for omission in declarations::undeclared(cast, &declared, omissions) {
        if declared.complete {
            notes.push(omission);
        } else {
            run.caveats.warn(omission.kind.name(), omission.text);
        }
    }
    report(run, notes, &causes)
}

fn find_leftovers<S: Site>(run: &Run<'_, S>, survey: &Survey<'_>) -> Vec<Note> {
    let mut notes = leftovers::unfinished(survey);
    notes.extend(leftovers::inconsistencies(survey));
    notes.extend(leftovers::half_done_changes(survey));
    notes.extend(leftovers::open_partitions(survey, run.faults.partitions()));
    notes
}

fn report<S: Site>(run: &mut Run<'_, S>, notes: Vec<Note>, causes: &StallCauses) -> StepResult {
    let cast = run.cluster.cast();
    let mut keys = Vec::new();
    if !notes.is_empty() {
        keys.push("`leaves`");
    }
    if !causes.is_empty() {
        keys.push("`causes`");
    }

    // Each finding is a kind and a text.
    let mut findings = Vec::from_iter(notes.into_iter().map(|note| (note.kind.name(), note.text)));
    for (name, cause) in causes {
        findings.push((name, format!("{}: {}", cast.names(&cause.nodes), cast.with_names(&cause.text))));
    }
    if findings.is_empty() || run.scenario().strict.is_none() {
        for (kind, text) in findings {
            run.caveats.warn(kind, text);
        }
        return Ok(());
    }

    let mut lines = Vec::from_iter(findings.iter().map(|(kind, text)| format!("{kind}: {text}")));
    lines.push(format!("note: if this is intended, name it in {} of `[strict]`", keys.join(" or ")));
    let detail = lines.join("\n") + &run.failures().timeline();
    let kinds = findings.iter().map(|(kind, _)| (*kind).to_owned()).collect();

    // The procedure is unfinished after its last step.
    let line = run.scenario().steps.last().map_or(1, |step| step.place.line);
    let finding = Finding::new(Verdict::NotConverged, NOTHING_LEFT_BEHIND, SENTENCE, detail)
        .at_line(line)
        .of_class(Class { causes: kinds, ..Class::of(NOTHING_LEFT_BEHIND) });
    Err(finding.into())
}
