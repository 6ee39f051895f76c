//! Determinism check: the same scenario and seed must produce the same run.
//!
//! A sample of runs is repeated in a new process, and the hash chains are compared. The sample is derived from
//! their names, so that the same command repeats the same ones on every machine.

use core::ops::Range;

use zipnet_core::types::time::Time;
use zipnet_reports::events::{Event, Events};
use zipnet_reports_format::words::shortened;
use zipnet_reports_format::{Class, Failure, RunResult, Seconds, Verdict};
use zipnet_sim_world::chain::{self, Checkpoint};

use crate::sweep::choice::Permille;

/// The name under which a run that diverges is reported.
const PROPERTY: &str = "determinism";

/// The name under which a run is reported that differs from its silent run.
const UNLINKABLE: &str = "unlinkable";

/// How often a pair is rerun to capture the differing events as text. A nondeterministic pair can
/// differ earlier than the pair before, outside the window that was asked for.
const ATTEMPTS: u32 = 4;

/// Lines shown before and after the first different event.
const CONTEXT: usize = 5;

/// How many characters are shown where two long lines differ.
const LETTERS: usize = 100;

/// Whether this run belongs to the share that is repeated.
pub(crate) fn is_selected(scenario: &str, seed: u64, share: Permille) -> bool {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&seed.to_le_bytes());
    hasher.update(scenario.as_bytes());
    let digest = hasher.finalize();
    let bytes = digest.as_bytes().first_chunk().expect("a digest has 32 bytes");
    u64::from_le_bytes(*bytes) % 1_000 < u64::from(share.0)
}

/// Whether a failure comes from comparing two runs.
pub(crate) fn is_comparison(failure: &Failure) -> bool {
    [PROPERTY, UNLINKABLE].contains(&failure.property.as_str())
}

/// Whether two runs have the same events and verdict.
pub(crate) fn agree(one: &RunResult, other: &RunResult) -> bool {
    (one.events, &one.chain, one.verdict) == (other.events, &other.chain, other.verdict)
}

/// The events among which two runs differ for the first time.
pub(crate) fn difference(one: &RunResult, other: &RunResult) -> Option<Range<u64>> {
    chain::first_difference(&checkpoints(one), &checkpoints(other))
}

/// The result for two runs that diverged: the first one's result, and the point of divergence.
///
/// `pair` repeats both runs and records the events of a window as text.
pub(crate) fn diverged<E>(
    one: RunResult,
    other: &RunResult,
    reproduce: String,
    pair: impl FnMut(Range<u64>) -> Result<(RunResult, RunResult), E>,
) -> Result<RunResult, E> {
    let ends = format!(
        "run: {} events, {}, chain {}; repeat: {} events, {}, chain {}",
        one.events, one.verdict, one.chain, other.events, other.verdict, other.chain
    );
    let sentence = "The same scenario with the same seed produces the same events every time.";
    let reproduce = format!("{reproduce} --check-determinism 1");
    let parting = parting(["run", "repeat"], (&one, other), pair)?;
    let failure = parting.into_failure(&one, PROPERTY, sentence, &ends, reproduce);
    Ok(RunResult { verdict: Verdict::Diverged, failure: Some(failure), repeated: true, ..one })
}

/// The result for a run that an observer can distinguish from one in which a client does not write. `pair` as above.
pub(crate) fn told_apart<E>(
    run: RunResult,
    (writes, silent): (RunResult, &RunResult),
    reproduce: &str,
    pair: impl FnMut(Range<u64>) -> Result<(RunResult, RunResult), E>,
) -> Result<RunResult, E> {
    let sentence = "An outside observer cannot tell whether a client publishes.";
    let summary = "the observable behavior depends on what clients publish";
    let parting = parting(["writes", "silent"], (&writes, silent), pair)?;
    let failure = parting.into_failure(&run, UNLINKABLE, sentence, summary, format!("{reproduce} --unlink"));
    Ok(RunResult { verdict: Verdict::Violated, failure: Some(failure), ..run })
}

/// The first event in which two runs differ.
pub(crate) struct Parting {
    pub(crate) event: u64,
    at_s: Seconds,
    node: Option<String>,
    /// The surrounding events of both runs, as text.
    pub(crate) shown: String,
}

impl Parting {
    /// The failure of a property that compares `run` with another run.
    fn into_failure(
        self,
        run: &RunResult,
        property: &str,
        sentence: &str,
        summary: &str,
        reproduce: String,
    ) -> Failure {
        Failure {
            property: property.to_owned(),
            event: self.event,
            at_s: self.at_s,
            node: self.node,
            class: Class::default(),
            events: Vec::new(),
            sentence: sentence.to_owned(),
            file: run.scenario.clone(),
            line: 1,
            detail: format!("{summary}\n{}", self.shown),
            reproduce,
        }
    }
}

fn parting<E>(
    names: [&str; 2],
    (one, other): (&RunResult, &RunResult),
    mut pair: impl FnMut(Range<u64>) -> Result<(RunResult, RunResult), E>,
) -> Result<Parting, E> {
    let mut window = difference(one, other).unwrap_or(0..one.events.max(other.events).max(1));
    for _ in 0..ATTEMPTS {
        let (left, right) = pair(window.clone())?;
        if let Some(found) = first_line(names, &left.window, &right.window, window.start) {
            return Ok(found);
        }
        match difference(&left, &right) {
            Some(earlier) => window = earlier,
            // This pair of runs agreed, but the next may not.
            None => continue,
        }
    }
    let (start, end) = (window.start, window.end);
    let shown = format!("between events {start} and {end}; further runs did not find the exact event\n");
    Ok(Parting { event: start, at_s: Seconds::ZERO, node: None, shown })
}

fn checkpoints(result: &RunResult) -> Vec<Checkpoint> {
    result
        .checkpoints
        .iter()
        .map(|checkpoint| Checkpoint {
            events: checkpoint.events,
            time: Time(checkpoint.at_ns),
            // Hash an invalid digest, so that two of them are equal only if their texts are.
            chain: blake3::Hash::from_hex(&checkpoint.chain)
                .unwrap_or_else(|_| blake3::hash(checkpoint.chain.as_bytes()))
                .into(),
        })
        .collect()
}

/// The number of the first line in which two windows differ, and both with their surroundings.
pub(crate) fn first_line(names: [&str; 2], left: &[String], right: &[String], start: u64) -> Option<Parting> {
    let longest = left.len().max(right.len());
    let first = (0..longest).find(|at| left.get(*at) != right.get(*at))?;
    let all = left.join("\n");
    let events = Events::read(&all);
    // Two events can differ in their bytes alone.
    let words = |line: &str| {
        Event::read(line)
            .map_or_else(|| line.to_owned(), |it| format!("{} #{}", events.words(&it).trim_start(), it.hash))
    };
    let mut shown = String::new();
    let mut show = |name: &str, text: &str| shown.push_str(&format!("    {name:7} {text}\n"));
    for line in left.iter().take(first).skip(first.saturating_sub(CONTEXT)) {
        show("both", &words(line));
    }
    for (name, lines) in names.into_iter().zip([left, right]) {
        lines.iter().skip(first).take(CONTEXT).for_each(|line| show(name, &words(line)));
        if lines.len() < first + CONTEXT {
            show(name, "(nothing more)");
        }
    }
    // Long lines are shortened, and may differ only in what is left out.
    if let Some((one, other)) = left.get(first).zip(right.get(first)) {
        if let Some((one, other)) =
            Event::read(one).zip(Event::read(other)).filter(|_| words(one) == words(other))
        {
            show("both", &format!("(the times differ by {} ns)", one.nanos.abs_diff(other.nanos)));
        }
        let same = one.bytes().zip(other.bytes()).take_while(|(one, other)| one == other).count();
        let word = one.as_bytes()[..same].iter().rposition(|byte| *byte == b' ').map_or(0, |at| at + 1);
        let is_hidden = same > LETTERS && !one[word..].starts_with('#');
        for (name, line) in names.into_iter().zip([one, other]).filter(|_| is_hidden) {
            // The value of a metric is the word after its name.
            let from = line[..word.saturating_sub(1)].rfind(' ').map_or(0, |at| at + 1);
            show(name, &format!("…{}", shortened(&line[from..], LETTERS)));
        }
    }
    let earlier = [left, right]
        .into_iter()
        .filter_map(|lines| Event::read(lines.get(first)?))
        .min_by_key(|it| it.nanos);
    Some(Parting {
        event: start.saturating_add(u64::try_from(first).unwrap_or(u64::MAX)),
        at_s: Seconds::from_nanos(earlier.map_or(0, |event| event.nanos)),
        node: earlier.filter(Event::is_at_machine).map(|event| event.node.to_owned()),
        shown,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::tests::result;

    fn lines(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    fn with_chains(chains: &[&str]) -> RunResult {
        let checkpoints = chains.iter().zip(1..).map(|(chain, block)| zipnet_reports_format::Checkpoint {
            events: block * 1_024,
            at_ns: block,
            chain: (*chain).to_owned(),
        });
        let checkpoints: Vec<_> = checkpoints.collect();
        RunResult {
            events: checkpoints.last().map_or(0, |last| last.events),
            chain: chains.last().map_or_else(String::new, |last| (*last).to_owned()),
            checkpoints,
            ..result(0, Verdict::Held)
        }
    }

    #[test]
    fn the_share_is_about_what_was_asked_for_and_always_the_same() {
        let count = |share| (0..2_000).filter(|seed| is_selected("a.toml", *seed, Permille(share))).count();
        assert_eq!(count(0), 0);
        assert_eq!(count(1_000), 2_000);
        assert!((60..140).contains(&count(50)), "{}", count(50));
        assert_eq!(count(50), count(50));
        let seeds = |name| (0..200).filter(|seed| is_selected(name, *seed, Permille(50))).collect::<Vec<_>>();
        assert_ne!(seeds("a.toml"), seeds("b.toml"), "scenarios do not all repeat the same seeds");
    }

    #[test]
    fn the_first_different_event_is_shown_from_both_sides() {
        let one = with_chains(&["aa", "bb"]);
        let other = with_chains(&["aa", "cc"]);
        assert!(!agree(&one, &other));
        let mut asked = Vec::new();
        let diverged = diverged(one.clone(), &other, "zipnet-sim run x --seed 0".into(), |window| {
            asked.push(Some(window));
            let left = RunResult { window: lines(&["p", "q", "r"]), ..one.clone() };
            let right = RunResult { window: lines(&["p", "X", "r"]), ..other.clone() };
            Ok::<_, ()>((left, right))
        })
        .unwrap();
        assert_eq!(asked, vec![Some(1_024..2_048)]);
        assert_eq!(diverged.verdict, Verdict::Diverged);
        let failure = diverged.failure.unwrap();
        assert_eq!(failure.event, 1_025);
        for line in ["both    p", "run     q", "repeat  X"] {
            assert!(failure.detail.contains(line), "{line} is missing in {}", failure.detail);
        }
    }

    #[test]
    fn a_difference_has_its_time_and_its_node() {
        let (left, right) =
            (lines(&["7 18002000000 client-2 timer  #aa"]), lines(&["7 19000000000 server-1 timer  #aa"]));
        let Parting { at_s, node, shown, .. } = first_line(["a", "b"], &left, &right, 7).unwrap();
        assert_eq!((at_s, node.as_deref()), (Seconds::from_millis(18_002), Some("client-2")));
        assert!(shown.contains("18.002 s  client-2"), "{shown}");
    }

    #[test]
    fn a_difference_that_moves_is_followed() {
        let one = with_chains(&["aa", "bb"]);
        let other = with_chains(&["aa", "cc"]);
        let moved = with_chains(&["dd", "cc"]);
        let mut asked = Vec::new();
        let diverged = diverged(one.clone(), &other, String::new(), |window| {
            asked.push(window.clone());
            let (left, right) = if window.start == 0 { (["p"], ["X"]) } else { (["q"], ["q"]) };
            let left = RunResult { window: lines(&left), ..one.clone() };
            Ok::<_, ()>((left, RunResult { window: lines(&right), ..moved.clone() }))
        })
        .unwrap();
        assert_eq!(asked, [1_024..2_048, 0..1_024]);
        assert_eq!(diverged.failure.unwrap().event, 0);
    }

    #[test]
    fn a_difference_that_never_shows_again_is_still_a_divergence() {
        let one = with_chains(&["aa"]);
        let other = with_chains(&["bb"]);
        let diverged =
            diverged(one.clone(), &other, String::new(), |_| Ok::<_, ()>((one.clone(), one.clone())));
        let diverged = diverged.unwrap();
        assert_eq!(diverged.verdict, Verdict::Diverged);
        assert!(diverged.failure.unwrap().detail.contains("between events 0 and 1024"));
    }
}
