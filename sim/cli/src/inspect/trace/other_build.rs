//! Replays a trace from another build. The seed gives a different run in this build, so the recorded choices and tuning
//! are used.

use zipnet_reports::cluster::Alike;
use zipnet_reports_format::{Build, Exit, RunResult};
use zipnet_scenarios_format::tuning;
use zipnet_sim_world::chance;

use super::conclude;
use super::replay::{ReplayFlags, again};
use crate::about;
use crate::sweep::one::quoted_path;
use crate::sweep::process::Job;
use crate::ui::streams::to_stdout;
use crate::ui::terminal;

/// The releases whose traces name no commit, by the first digits of the digest of their lock file.
const RELEASES: [(&str, &str); 1] = [("53043471d8b94b0a", "8f9bb1c67dc2526cc625663c986b6e2df4882496")];

/// Says that the build differs, and how to install the one that wrote the trace.
pub(super) fn introduce(original: &Build) {
    let text = format!("This is a different build, which may behave differently: {}", about::build());
    to_stdout(&format!("\n{}", terminal::wrap("", &text)));
    to_stdout(&match commit(original) {
        Some(commit) if original.previous_release.is_some() => {
            format!("To get the original one, check out this commit and run `.ci/releases`:\n    {commit}\n")
        }
        Some(commit) => format!(
            "To install the original one as old/bin/zipnet-sim, from zipnet's git URL:\n    \
             RUSTFLAGS=\"--cfg madsim\" cargo install --locked --root old --git URL \\\n        --rev {commit} zipnet-sim\n"
        ),
        None => "The trace names no commit, so ask its sender for the original binary.\n".to_owned(),
    });
}

/// The trace is untrusted, and the result goes into a command.
fn commit(build: &Build) -> Option<&str> {
    let release =
        || RELEASES.iter().find(|(lock, _)| build.lock.starts_with(lock)).map(|(_, commit)| *commit);
    let is_commit =
        |text: &&str| (7..=64).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_hexdigit());
    build.commit.as_deref().or_else(release).filter(is_commit)
}

/// Prints whether the failure of `before` recurs. `seeded` is the run of `job`, which has only the seed in common with it.
pub(super) fn replay(
    flags: &ReplayFlags,
    before: &RunResult,
    job: &Job,
    seeded: RunResult,
) -> Result<(), Exit> {
    let is_same = |now: &RunResult| now.failure.is_some() && Alike::of(now) == Alike::of(before);
    let (out, pinned) = (flags.out.as_deref(), pinned(job, before));
    let followed = pinned.as_ref().map(|job| again(job, out, false)).transpose()?.map(|(_, result)| result);
    let (how, now) = match followed {
        Some(mut now) if is_same(&now) || !is_same(&seeded) => {
            if let Some(failure) = &mut now.failure {
                // The choices have taken the first line of the text.
                failure.line = failure.line.saturating_sub(1).max(1);
                failure.reproduce = format!("zipnet-sim replay {}", quoted_path(&flags.file));
            }
            ("with the choices and the tuning of the trace", now)
        }
        Some(_) | None => {
            ("with the seed of the trace", if out.is_some() { again(job, out, false)?.1 } else { seeded })
        }
    };
    to_stdout(&format!("\n{how}:"));
    conclude(&now);
    say_applied(before, &now);
    let mut steps = before.steps.iter().zip(&now.steps);
    if before.strike != now.strike || steps.any(|(one, other)| one.say != other.say) {
        to_stdout("note: this build draws other steps or faults from the seed");
    }
    let verdict = match Alike::of(&now) {
        Some(alike) if is_same(&now) => format!("the same failure: {alike}"),
        Some(alike) => format!("another failure: {alike}"),
        None => "no failure".to_owned(),
    };
    to_stdout(&format!("\na different run, now {}\n{verdict}", now.verdict));
    Ok(())
}

/// The job with the choices and the tuning of an earlier run in its scenario, unless that has its own. `None` if this build
/// does not accept them.
fn pinned(job: &Job, before: &RunResult) -> Option<Job> {
    let read = |text: &str| zipnet_scenarios_format::read_recorded("", text).ok();
    let scenario = read(&job.text)?;
    let choices = Vec::from_iter(chance::read(&before.choices).iter().map(ToString::to_string));
    let choices = scenario.choices.is_none().then(|| format!("choices = {}", serde_json::json!(choices)));
    let values = tuning::all().filter_map(|(name, least, most)| {
        Some(format!("{name} = {}\n", before.tuning.get(name)?.clamp(&least, &most)))
    });
    let tuning = scenario.tuning.is_none().then(|| format!("\n[tuning]\n{}", String::from_iter(values)));
    let text = format!("{}\n{}{}", choices.unwrap_or_default(), job.text, tuning.unwrap_or_default());
    read(&text).map(|_| Job { text: text.into(), ..job.clone() })
}

/// Prints how many choices of one run were also made in another.
pub(super) fn say_applied(before: &RunResult, now: &RunResult) {
    let (applied, all) =
        (chance::applied(&chance::read(&before.choices), &chance::read(&now.choices)), before.choices.len());
    if let Some(percent) = (100 * applied).checked_div(all) {
        to_stdout(&format!("{applied} of the trace's {all} choices applied ({percent} %)"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_commit_gets_into_the_command() {
        let build = |commit: Option<&str>, lock: &str| Build {
            commit: commit.map(str::to_owned),
            lock: lock.to_owned(),
            ..about::build().clone()
        };
        assert_eq!(commit(&build(Some("07d5a64b"), "")), Some("07d5a64b"));
        assert_eq!(commit(&build(Some("07d5a64b; rm x"), "")), None);
        assert_eq!(commit(&build(None, "53043471d8b94b0a99")), Some(RELEASES[0].1));
        assert_eq!(commit(&build(None, "unknown")), None);
    }
}
