//! The commands. Each has a module of its name (`relocate` for `move`),
//! and those that change the description share [`change`].
//!
//! They also share `arguments`, `founding`, `offers`, `restart`, `running` and `select`.
//! `steps` and `rehearse` turn a plan into output.

mod add;
mod apply;
mod arguments;
mod cancel;
mod check;
mod count;
mod create;
mod founding;
pub(crate) mod init;
mod install;
mod offers;
mod publish;
mod rehearse;
mod relocate;
mod remove;
mod request;
mod restart;
mod retire;
mod rotate;
mod running;
mod select;
mod set;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zipnet_core::types::id::Digest;
use zipnet_process::terminal;

use self::arguments::ChangeFlags;
use super::files::folder::Deployment;
use super::rules::description::file;
use super::rules::node::Kind;
use super::rules::plan::operators::turnover;
use super::rules::plan::pauses::{Cause, pauses};
use super::rules::plan::risk::{self, Consent, Refusal};
use super::rules::plan::{Step, review};
use super::rules::{settings, traffic};
use crate::error::{CliError, Outcome, bail};
use crate::tool::descriptor::show::announcement;
use crate::tool::words::fill;
use crate::tool::writes::Files;

/// Set up, change, check and install the nodes that a deployment.toml describes.
#[derive(clap::Subcommand)]
pub(crate) enum Command {
    Request(request::Arguments),
    #[command(flatten)]
    Change(Change),
    Check(check::Arguments),
    Install(install::Arguments),
    Retire(retire::Arguments),
    /// Print the JSON schema of deployment.toml.
    Schema,
}

#[derive(clap::Subcommand)]
pub(crate) enum Change {
    Create(create::Arguments),
    Add(add::Arguments),
    Remove(remove::Arguments),
    Rotate(rotate::Arguments),
    Count(count::Arguments),
    Move(relocate::Arguments),
    Set(set::Arguments),
    Publish(publish::Arguments),
    Apply(apply::Arguments),
    Cancel(cancel::Arguments),
}

impl Change {
    /// The folder, the flags that all changes have, and the fingerprint that the operator expects.
    fn shared(&self) -> (&Path, &ChangeFlags, Option<Digest>) {
        match self {
            Self::Create(it) => (&it.folder, &it.change, None),
            Self::Add(it) => (&it.folder, &it.change, it.fingerprint.expected),
            Self::Remove(it) => (&it.folder, &it.change, it.fingerprint.expected),
            Self::Rotate(it) => (&it.folder, &it.change, it.fingerprint.expected),
            Self::Count(it) => (&it.folder, &it.change, None),
            Self::Move(it) => (&it.folder, &it.change, None),
            Self::Set(it) => (&it.folder, &it.change, None),
            Self::Publish(it) => (&it.folder, &it.change, None),
            Self::Apply(it) => (&it.folder, &it.change, it.fingerprint.expected),
            Self::Cancel(it) => (&it.folder, &it.change, None),
        }
    }
}

pub(crate) async fn run(command: &Command, environment: &BTreeMap<String, String>) -> Outcome {
    match command {
        Command::Schema => {
            terminal::raw_to_stdout(&file::schema());
            Ok(0)
        }
        Command::Request(arguments) => request::run(arguments, environment),
        Command::Retire(arguments) => retire::run(arguments).await,
        Command::Install(arguments) => install::run(arguments),
        Command::Check(arguments) => check::run(arguments).await,
        Command::Change(command) => change(command, environment).await,
    }
}

/// Makes a change in memory, and saves it unless it is refused or a dry run.
async fn change(command: &Change, environment: &BTreeMap<String, String>) -> Outcome {
    let (root, flags, fingerprint) = command.shared();
    let Edited { mut deployment, last_step, origin } = edit(command, Files::lock(root)?, environment).await?;
    let own = deployment.verify_own_key()?;
    if deployment.is_first {
        deployment.note_unverified_keys(&own);
    }
    let mut steps = deployment.plan()?;
    deployment.report_offers();
    steps.extend(last_step);
    let is_received = matches!(command, Change::Apply(apply) if apply.has_source());
    // No other folder takes over which members count here.
    if is_received
        || matches!(command, Change::Count(_)) && deployment.applied.members == deployment.next.members
    {
        steps.retain(|step| *step != Step::Share);
    } else if matches!(command, Change::Publish(_)) {
        publish::resume(&deployment, &mut steps);
    }
    let may_restart = matches!(command, Change::Apply(apply) if apply.restart);
    let installs = may_restart || flags.install || flags.start;
    // The author of a description can cause steps, by leaving out a server that a statement names.
    let is_start = deployment.is_first && (matches!(command, Change::Apply(_)) || steps.is_empty());
    let summary = if is_start { summarize(&mut deployment, installs)? } else { String::new() };
    if let Some(origin) = &origin {
        terminal::to_stdout(&format!("{origin}\n\n"));
        risk::check_offer(&deployment.risks)?;
    }
    consent(&deployment, Consent { fingerprint, is_forced: flags.is_forced() }, is_received)?;
    if let Some(note) = traffic::narrowed_delay(&deployment.applied, &deployment.next) {
        deployment.report.note(file::NAME, &note);
    }

    let rehearsal = rehearse::write(&deployment, &steps, flags.scenario.as_deref())?;
    let due = if installs { install::due(&deployment, &steps) } else { Vec::new() };
    let mut own_steps = steps.clone();
    let restarts = if may_restart { restart::take(&deployment, &mut own_steps, &due)? } else { Vec::new() };
    deployment.describe(&own_steps, &due);

    // The author of a change has announced the interruptions that this folder has no part in.
    let applies = |cause: &Cause| match cause {
        Cause::Counting => matches!(command, Change::Count(count) if !count.member.is_empty()),
        Cause::Interruption => !is_received || !restarts.is_empty() || deployment.report.has_steps(),
        _ => true,
    };
    terminal::to_stdout(&forecast(&deployment, &steps, applies));

    let is_dry = flags.dry_run;
    if let Some(origin) = &origin {
        terminal::to_stdout(&deployment.report.text(deployment.files.root(), true));
        let is_agreed = matches!(command, Change::Apply(apply) if apply.yes);
        if !is_dry && !is_agreed && deployment.next != deployment.applied {
            apply::confirm(origin)?;
        }
    }
    if !is_dry {
        deployment.save()?;
    }
    if origin.is_none() {
        terminal::to_stdout(&(summary + &deployment.report.text(deployment.files.root(), is_dry)));
    } else if !is_dry && deployment.report.has_changes() {
        terminal::to_stdout("\nApplied.\n");
    }

    let mut outcome = if installs { install::all(&deployment, &due, flags.start) } else { Ok(0) };
    if outcome.is_ok() {
        outcome = restart::all(&restarts).await.map(|()| 0);
    }
    terminal::to_stdout(&(deployment.report.steps(deployment.files.root()) + &rehearsal));
    outcome
}

/// Fails unless the flags accept every risk.
fn consent(deployment: &Deployment, consent: Consent, is_received: bool) -> Result<(), CliError> {
    let Deployment { applied, next, risks, .. } = deployment;

    match consent.decide(risks.clone(), next) {
        Err(refusal @ Refusal::Risks(_)) if is_received && !next.other_settings(applied).is_empty() => {
            bail!("{refusal}\n--keep-settings takes only the other copy's nodes, members and statements.")
        }
        forced => forced?.iter().for_each(|risk| terminal::to_stderr(&format!("warning: {risk}"))),
    }
    Ok(())
}

/// The pauses, and any other operators and fingerprint.
fn forecast(deployment: &Deployment, steps: &[Step], applies: impl Fn(&Cause) -> bool) -> String {
    let Deployment { applied, next, .. } = deployment;
    let mut causes = BTreeSet::from_iter(pauses(applied, next, steps).into_iter().map(|pause| pause.cause));
    causes.retain(applies);
    let mut paragraphs = Vec::from_iter(causes.iter().map(|cause| fill(&cause.to_string(), "", "")));
    paragraphs.extend(
        turnover(&applied.descriptor, &next.descriptor)
            .map(|change| format!("The operators change:\n{change}")),
    );
    paragraphs.extend(steps.contains(&Step::Announce).then(|| announcement(&next.descriptor)));
    paragraphs.into_iter().map(|paragraph| paragraph + "\n\n").collect()
}

/// A folder in memory, with a command's change.
struct Edited {
    deployment: Deployment,
    /// A step that the planner cannot know.
    last_step: Option<Step>,
    /// Whose offer was merged, in words.
    origin: Option<String>,
}

impl From<Deployment> for Edited {
    fn from(deployment: Deployment) -> Self {
        Self { deployment, last_step: None, origin: None }
    }
}

async fn edit(
    command: &Change,
    mut files: Files,
    environment: &BTreeMap<String, String>,
) -> Result<Edited, CliError> {
    let deployment = match command {
        Change::Create(arguments) => create::run(files, arguments, environment)?,
        Change::Apply(arguments) => {
            let (deployment, origin) = apply::run(files, arguments).await?;
            return Ok(Edited { origin, ..deployment.into() });
        }
        Change::Cancel(arguments) if arguments.edits => {
            let restored = cancel::restore(&mut files)?;
            let mut deployment = Deployment::open(files)?;
            restored.iter().for_each(|name| deployment.report.changed(name, "restored".to_owned()));
            deployment
        }
        Change::Rotate(arguments) => {
            let mut deployment = Deployment::open(files)?;
            let last_step = rotate::run(&mut deployment, arguments)?;
            return Ok(Edited { last_step, ..deployment.into() });
        }
        Change::Count(arguments) => {
            let mut deployment = Deployment::open(files)?;
            count::run(&mut deployment, arguments).await?;
            deployment
        }
        Change::Publish(arguments) => publish::run(Deployment::open(files)?, arguments).await?,
        Change::Move(arguments) => open_and_edit(files, arguments, relocate::run)?,
        Change::Add(arguments) => open_and_edit(files, arguments, add::run)?,
        Change::Remove(arguments) => open_and_edit(files, arguments, remove::run)?,
        Change::Set(arguments) => open_and_edit(files, arguments, set::run)?,
        Change::Cancel(arguments) => open_and_edit(files, arguments, cancel::run)?,
    };
    Ok(deployment.into())
}

fn open_and_edit<A>(
    files: Files,
    arguments: &A,
    edit: fn(&mut Deployment, &A) -> Result<(), CliError>,
) -> Result<Deployment, CliError> {
    let mut deployment = Deployment::open(files)?;
    edit(&mut deployment, arguments)?;
    Ok(deployment)
}

/// What an operator or member agrees to with a folder's first description.
fn summarize(deployment: &mut Deployment, installs: bool) -> Result<String, CliError> {
    if let Some(folder) = deployment
        .folders
        .first()
        .filter(|_| deployment.folders.iter().all(|it| it.next.descriptor.is_none()))
    {
        bail!(
            "the description does not list the {} in this folder: give its request to an operator",
            folder.kind.name()
        );
    }
    deployment.describe_start(installs);
    let is_member = deployment.is_member();
    let Deployment { next, report, risks, folders, .. } = deployment;
    let has_server = folders.iter().any(|it| it.kind == Kind::Server);
    report.changed(file::NAME, "new".to_owned());
    risks.extend(review::first(next, has_server));
    if !is_member {
        report.note(
            file::NAME,
            "compare the keys, ids and addresses above with those that their owners have told you",
        );
    }
    review::unlike_defaults(next).iter().for_each(|note| report.note(file::NAME, note));
    founding::warn_of_stalls(next);
    let shown = |it: &settings::Shared| {
        let value = next.settings.get(it.variable).map(String::as_str);
        Some(format!("{} {}", it.key(), value.or((!settings::is_optional(it.variable)).then_some("unset"))?))
    };
    let mut settings = vec![format!("min_participants {}", next.descriptor.min_participants)];
    settings.extend(settings::SHARED.iter().filter_map(shown));
    let settings = fill(&settings.join(", "), "settings: ", "  ");
    let (instance, counts, promise) = (next.instance(), founding::counts(next), founding::promise(next));
    Ok(format!(
        "instance: {instance}\n{counts}\n{settings}\n{}\n\n{}\n\n{promise}\n\n",
        announcement(&next.descriptor),
        founding::particulars(next, is_member)
    ))
}
