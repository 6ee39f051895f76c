//! The checks that end every run.
//!
//! 1. `delivery`: each instance delivers a new message.
//! 2. `offers`: the nodes know which operators lack a change.
//! 3. `lasting_causes`: no node keeps reporting a stall cause.
//! 4. [`leftovers`]: the procedure has left nothing behind, and has lost no log.
//! 5. The procedure has omitted nothing, and no `lasting_notes` ask for action. A test of one mechanism is exempt.
//! 6. `attendance`: every entitled client is in the rounds. It comes last, because a leftover explains an absence better.
//!
//! `declarations` applies the file's `[end]` to the findings, and writes the entries that would declare the others.

use zipnet_reports_format::{Class, NOTHING_LEFT_BEHIND, Verdict};
use zipnet_scenarios_format::words::{Leftover, Word as _};

use crate::failure::{Finding, StallCauses, StepResult};
use crate::leftovers::{self, Note, Survey};
use crate::run::Run;
use crate::site::Site;

mod attendance;
mod declarations;
mod delivery;
mod lasting_causes;
mod lasting_notes;
mod offers;
mod timeout;

const SENTENCE: &str = "The procedure leaves and omits nothing but what its file declares.";

pub(crate) async fn run_all<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    if !run.site().begin_ending() {
        return Ok(());
    }
    run.cluster.site().note("final checks");
    let declared = &run.scenario().end;
    let is_procedure = declared.mechanism.is_none();

    // Without rounds, messages are lost, and nearly every node has a cause or a note.
    let mut notes = Vec::new();
    let mut causes = StallCauses::new();
    if declared.ends_stalled.is_none() {
        // The check of delivery adds messages of its own.
        notes.extend(delivery::losses(run.cluster.observed().totals(), declared));
        delivery::check(run).await?;
        offers::check(run).await?;
        causes = lasting_causes::find(run, declared).await?;
        if is_procedure {
            notes.extend(lasting_notes::find(run, declared).await?);
        }
    }

    let survey = Survey::new(&run.cluster, &run.progress, &run.machines);
    notes.splice(0..0, find_leftovers(run, &survey));
    if is_procedure {
        notes.extend(leftovers::omissions(&survey));
    }

    let cast = run.cluster.cast();
    declarations::note_items(cast, declared, &notes, &mut run.effects);
    let notes = declarations::undeclared(cast, declared, notes);
    if !notes.is_empty() || !causes.is_empty() {
        return Err(failure(run, &notes, &causes).into());
    }

    if declared.ends_stalled.is_some() { Ok(()) } else { attendance::check(run, declared).await }
}

fn find_leftovers<S: Site>(run: &Run<'_, S>, survey: &Survey<'_>) -> Vec<Note> {
    let mut notes = leftovers::unfinished(survey);
    notes.extend(leftovers::inconsistencies(survey));
    notes.extend(leftovers::lost_logs(survey));
    notes.extend(leftovers::half_done_changes(survey));
    notes.extend(leftovers::open_partitions(survey, run.faults.partitions()));
    notes
}

fn failure<S: Site>(run: &Run<'_, S>, notes: &[Note], causes: &StallCauses) -> Finding {
    let cast = run.cluster.cast();
    let mut shown = Vec::from_iter(notes);
    // One path is enough to show a partition.
    shown.dedup_by(|one, other| one.kind == other.kind && one.kind == Leftover::Partition.into());

    let mut lines = Vec::from_iter(shown.iter().map(|note| format!("{}: {}", note.kind.name(), note.text)));
    for (name, cause) in causes {
        lines.push(format!("{name}: {}: {}", cast.names(&cause.nodes), cast.with_names(&cause.text)));
    }
    let entries = declarations::entries(cast, notes, causes.keys().map(String::as_str));
    let detail =
        lines.join("\n") + &declarations::advice(run.scenario(), &entries) + &run.failures().timeline();

    let kinds = notes.iter().map(|note| note.kind.name()).chain(causes.keys().map(String::as_str));
    let class = Class { causes: kinds.map(str::to_owned).collect(), ..Class::of(NOTHING_LEFT_BEHIND) };

    // The procedure is unfinished after its last step.
    let line = run.scenario().steps.last().map_or(1, |step| step.place.line);
    Finding::new(Verdict::NotConverged, NOTHING_LEFT_BEHIND, SENTENCE, detail).at_line(line).of_class(class)
}
