//! Describes a run that failed or crashed.

use zipnet_reports::report::in_short;
use zipnet_reports_format::words::{one_line, printable};
use zipnet_reports_format::{NOTHING_LEFT_BEHIND, RunResult, Verdict};

use super::lines::{INDENT, verbatim};
use crate::sweep::process::Broken;
use crate::ui::terminal;

/// How many lines are shown from the beginning of a crashed run's output, and from its end.
const SAID: usize = 12;

/// What failed, where, and the command that repeats it, wrapped for the terminal.
pub(crate) fn describe(result: &RunResult) -> String {
    let (prose, to_copy) = parts(result);
    wrapped(&prose, &to_copy)
}

/// [`describe`] with the internal limits of the run.
pub(super) fn describe_verbosely(result: &RunResult) -> String {
    let (mut prose, to_copy) = parts(result);
    prose.extend(tuning(result));
    wrapped(&prose, &to_copy)
}

/// A run whose cluster was explained with the run `first`: its own cause in short, and the command that repeats it.
pub(super) fn mention(result: &RunResult, first: &str) -> String {
    let mut prose = Vec::from_iter(result.failure.iter().flat_map(in_short));
    prose.push(format!("in the same cluster as {first}"));
    let command = result.failure.as_ref().map(|failure| failure.reproduce.clone());
    wrapped(&prose, command.as_slice())
}

fn wrapped(prose: &[String], to_copy: &[String]) -> String {
    let prose = prose.iter().map(|line| terminal::wrap_item(INDENT, line));
    prose.chain(to_copy.iter().map(|line| verbatim(line))).collect::<Vec<_>>().join("\n")
}

/// Explains the name of a verdict, behind which it is printed. Empty if the name is clear.
pub(crate) fn gloss(result: &RunResult) -> &'static str {
    match result.verdict {
        Verdict::Held => " (passed)",
        Verdict::NotConverged
            if result.failure.as_ref().is_some_and(|it| it.property == NOTHING_LEFT_BEHIND) =>
        {
            " (unfinished)"
        }
        // The text of such a failure begins with the command line.
        Verdict::NotConverged if result.failure.as_ref().is_some_and(|it| it.detail.starts_with('`')) => {
            " (a command failed)"
        }
        Verdict::NotConverged => " (timed out)",
        Verdict::Diverged => " (a repetition had other events)",
        Verdict::Violated | Verdict::Inconclusive => "",
    }
}

/// [`describe_verbosely`] for a JUnit file, which does not depend on the terminal.
pub(super) fn unwrapped(result: &RunResult) -> String {
    let (mut prose, to_copy) = parts(result);
    prose.extend(tuning(result));
    let lines = prose.iter().chain(&to_copy).map(|line| format!("{:14}{}", "", printable(line)));
    lines.collect::<Vec<_>>().join("\n")
}

/// The lines that may be wrapped, and those that must stay whole.
fn parts(result: &RunResult) -> (Vec<String>, Vec<String>) {
    let Some(failure) = &result.failure else {
        return (vec!["the run reported no reason".to_owned()], Vec::new());
    };
    let node = failure.node.as_ref().map(|node| format!(", on {node}")).unwrap_or_default();
    let place = if result.live { "line" } else { "event" };
    let mut lines =
        vec![format!("{} at {place} {}, {} s{node}", failure.property, failure.event, failure.at_s)];
    lines.push(one_line(&failure.sentence));
    lines.extend(failure.detail.lines().map(str::to_owned));
    lines.extend(failure.events.iter().map(|event| format!("  {event}")));
    lines.extend(result.strike.clone());
    (lines, vec![format!("{}:{}", failure.file, failure.line), failure.reproduce.clone()])
}

fn tuning(result: &RunResult) -> Option<String> {
    let values = Vec::from_iter(result.tuning.iter().map(|(name, value)| format!("{name} {value}")));
    let lead =
        "internal limits that differ from production in this run (see Tuning in docs/reference/simulator.md)";
    (!values.is_empty()).then(|| format!("{lead}: {}", values.join(", ")))
}

/// A run that ended without a result.
pub(super) fn describe_broken(scenario: &str, seed: u64, broken: &Broken) -> String {
    let mut lines =
        vec![terminal::wrap("error: ", &format!("{scenario} with seed {seed} aborted: {}", broken.what))];
    lines.extend(shortened(&broken.said).iter().map(|line| terminal::wrap("  | ", line)));
    lines.push(format!("  reproduce: {}", printable(&broken.reproduce)));
    lines.join("\n")
}

/// The beginning and the end of a process's output. The first error is the cause of the others.
fn shortened(said: &str) -> Vec<String> {
    let lines: Vec<&str> = said.lines().collect();
    let left_out = lines.len().saturating_sub(2 * SAID);
    let (first, rest) = lines.split_at(if left_out == 0 { lines.len() } else { SAID });
    let gap = (left_out > 0).then(|| format!("… {left_out} more …"));
    let whole = |line: &&str| (*line).to_owned();
    first.iter().map(whole).chain(gap).chain(rest.iter().skip(left_out).map(whole)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::tests::failed;

    #[test]
    fn the_first_words_of_a_broken_run_are_kept_as_well_as_its_last() {
        let said = |count: usize| (0..count).map(|number| format!("{number}\n")).collect::<String>();
        assert_eq!(shortened(&said(2 * SAID)).len(), 2 * SAID);
        let short = shortened(&said(100));
        assert_eq!(short.len(), 2 * SAID + 1);
        assert_eq!((short[0].as_str(), short[SAID].as_str()), ("0", "… 76 more …"));
        assert_eq!(short.last().map(String::as_str), Some("99"));
        assert!(shortened("").is_empty());
    }

    #[test]
    fn a_failure_says_what_where_and_how_to_see_it_again() {
        let text = describe(&failed(7, "agreement"));
        for part in [
            "agreement at event 999, 41.310 s, on server-2",
            "It must hold.",
            "found, it did not",
            "scenarios/runbooks/sample.toml:79",
            "zipnet-sim run scenarios/runbooks/sample.toml --seed 7",
        ] {
            assert!(text.contains(part), "{part} is missing in {text}");
        }
    }

    #[test]
    fn prose_is_wrapped_and_the_command_is_not() {
        let mut result = failed(7, "agreement");
        let command = format!("zipnet-sim run {}a.toml --seed 7", "folder/".repeat(20));
        let failure = result.failure.as_mut().unwrap();
        (failure.detail, failure.reproduce) = ("word ".repeat(300), command.clone());
        let text = describe(&result);
        let (prose, last) = text.rsplit_once('\n').unwrap();
        assert!(prose.lines().all(|line| line.len() <= 80) && prose.matches("word").count() == 300, "{text}");
        assert_eq!(last.trim(), command);
        assert!(unwrapped(&result).contains(&"word ".repeat(300)));
    }
}
