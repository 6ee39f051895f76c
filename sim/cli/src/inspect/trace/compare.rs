//! Compares the contents of two traces.

use std::collections::BTreeSet;

use serde_json::Value;
use zipnet_reports::events::Event;
use zipnet_reports_format::trace::Trace;
use zipnet_reports_format::words::counted_len;
use zipnet_reports_format::{RunResult, Seconds};

use crate::sweep::one;

/// The fields in which two results differ, apart from measured times and the build.
pub(super) fn fields(one: &RunResult, other: &RunResult) -> Vec<String> {
    let is_same_build = one.build == other.build;
    let [one, other] = [one, other].map(|result| {
        let result =
            RunResult { cpu_s: Seconds::ZERO, wall_s: Seconds::ZERO, build: String::new(), ..result.clone() };
        serde_json::to_value(result).expect("a result is plain data")
    });
    let names = [&one, &other].into_iter().filter_map(Value::as_object).flat_map(|fields| fields.keys());
    let names: BTreeSet<_> = names.filter(|name| one[name] != other[name]).cloned().collect();
    // 9ac9bf62 and earlier releases do not record these.
    let is_comparable =
        |name: &String| is_same_build || !["items", "strict", "waived"].contains(&name.as_str());
    names.into_iter().filter(is_comparable).collect()
}

/// Differences between the recorded trace (`claims`) and its replay (`now`). A truncated trace is compared up to its end.
pub(super) fn differences(claims: &Trace, now: &Trace) -> Vec<String> {
    let mut differences =
        claims.result.as_ref().zip(now.result.as_ref()).map(|(a, b)| fields(a, b)).unwrap_or_default();
    let (build, own) = (&claims.header.build, &now.header.build);
    if claims.result.as_ref().is_some_and(|result| result.build != build.short())
        || (build.binary == own.binary && build != own)
    {
        differences.push("build".to_owned());
    }
    let from = claims.header.whole_from;
    let is_kept =
        |line: &&str| Event::read(line).is_none_or(|event| event.number >= from || event.is_landmark());
    let most = if claims.damage.is_some() { claims.events.lines().count() } else { usize::MAX };
    let is_usual =
        from == 0 || now.result.as_ref().is_some_and(|result| from == one::whole_from(result.events));
    if !is_usual || !now.events.lines().filter(is_kept).take(most).eq(claims.events.lines()) {
        differences.push("the list of events".to_owned());
    }
    differences
}

/// Whether a run, whose window has all events up to `event`, is that of the trace so far. `None` if the trace does not tell.
pub(super) fn agree_until(trace: &Trace, now: &RunResult, event: u64) -> Option<bool> {
    let from = trace.header.whole_from;
    let is_kept = |line: &&str| Event::read(line).is_none_or(|it| it.number >= from || it.is_landmark());
    let made: Vec<_> = now.window.iter().map(String::as_str).filter(is_kept).collect();
    let claimed: Vec<_> = trace.events.lines().take(made.len()).collect();
    if !made.starts_with(&claimed) {
        return Some(false);
    }
    let Some(before) = &trace.result else { return (claimed == made && event >= from).then_some(true) };
    if event >= now.events {
        return Some(before.events == now.events && claimed == made);
    }
    // A checkpoint covers all events before it, also those that the trace omits.
    let checkpoint = before.checkpoints.iter().find(|it| it.events > event);
    let is_covered =
        event >= from || checkpoint.map_or(before.chain == now.chain, |it| now.checkpoints.contains(it));
    Some(claimed == made && is_covered)
}

/// Whether a trace has a line for each event that it should have kept, and no other lines.
pub(super) fn has_all_events(trace: &Trace, result: &RunResult) -> bool {
    let from = trace.header.whole_from;
    let numbers = trace.events.lines().map(|line| Event::read(line).map(|event| event.number));
    [0, one::whole_from(result.events)].contains(&from)
        && numbers.filter(|number| number.is_none_or(|it| it >= from)).eq((from..result.events).map(Some))
}

/// What of a trace is compared, from this event on.
pub(super) fn covered(trace: &Trace, from: u64) -> String {
    let last = trace.events.lines().next_back().and_then(Event::read).filter(|last| last.number >= from);
    let events =
        last.map_or_else(|| "no events".to_owned(), |last| format!("events {from} to {}", last.number));
    trace.result.as_ref().map_or_else(
        || format!("{events}, and no result"),
        |result| {
            let (choices, checkpoints) = (result.choices.len(), result.checkpoints.len());
            format!(
                "the result, {}, {}, {events}",
                counted_len(choices, "choice"),
                counted_len(checkpoints, "checkpoint")
            )
        },
    )
}
