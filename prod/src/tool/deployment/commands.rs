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

use clap::{ArgMatches, Command};
use zipnet_process::{flags, terminal};

use self::arguments::root;
use super::files::folder::{Deployment, MissingOffer};
use super::files::writes::Files;
use super::rules::description::file;
use super::rules::node::Kind;
use super::rules::plan::operators::turnover;
use super::rules::plan::pauses::{Cause, pauses};
use super::rules::plan::risk::{self, Consent, Refusal};
use super::rules::plan::{Step, review};
use super::rules::words::fill;
use super::rules::{settings, traffic};
use crate::error::{CliError, Outcome, bail};
use crate::tool::descriptor::changes;
use crate::tool::descriptor::show::announcement;
use crate::tool::descriptor::verify::fingerprint_flag;

pub(crate) fn command() -> Command {
    let changing = |command: Command| {
        command
            .arg(
                flags::switch("dry-run").help("Print the changes and the remaining steps, and write nothing"),
            )
            .arg(changes::force_flag())
            .arg(rehearse::flag())
            .arg(
                flags::switch("install")
                    .conflicts_with("dry-run")
                    .help("Then install or update the nodes of this machine"),
            )
            .arg(install::start_flag().conflicts_with("dry-run"))
    };
    let changes = [
        create::command(),
        add::command().arg(fingerprint_flag()),
        remove::command().arg(fingerprint_flag()),
        rotate::command().arg(fingerprint_flag()),
        count::command(),
        relocate::command(),
        set::command(),
        publish::command(),
        apply::command().arg(fingerprint_flag()),
        cancel::command(),
    ];
    Command::new("deployment")
        .about("Set up, change, check and install the nodes that a deployment.toml describes")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(request::command())
        .subcommands(changes.map(changing))
        .subcommands([check::command(), install::command(), retire::command()])
        .subcommand(Command::new("schema").about("Print the JSON schema of deployment.toml"))
}

pub(crate) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    match matches.subcommand().expect("clap requires it") {
        ("schema", _) => {
            terminal::raw_to_stdout(&file::schema());
            Ok(0)
        }
        ("request", matches) => request::run(matches, environment),
        ("retire", matches) => retire::run(matches).await,
        ("install", matches) => install::run(matches),
        ("check", matches) => check::run(Files::lock(root(matches))?, matches).await,
        (name, matches) => change(name, matches, environment).await,
    }
}

/// Makes a change in memory, and saves it unless it is refused or a dry run.
async fn change(name: &str, matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let Edited { mut deployment, last_step, origin } = edit(name, matches, environment).await?;
    let own = deployment.verify_own_key()?;
    if deployment.is_first {
        deployment.note_unverified_keys(&own);
    }
    let mut steps = deployment.plan()?;
    deployment.report_offers(MissingOffer::Change);
    steps.extend(last_step);
    let is_received = name == "apply" && matches.contains_id("source");
    // No other folder takes over which members count here.
    if is_received || name == "count" && deployment.applied.members == deployment.next.members {
        steps.retain(|step| *step != Step::Share);
    } else if name == "publish" {
        publish::resume(&deployment, &mut steps);
    }
    let may_restart = name == "apply" && matches.get_flag("restart");
    let installs = may_restart || matches.get_flag("install") || matches.get_flag("start");
    // The author of a description can cause steps, by leaving out a server that a statement names.
    let is_start = deployment.is_first && (name == "apply" || steps.is_empty());
    let summary = if is_start { summarize(&mut deployment, installs)? } else { String::new() };
    if let Some(origin) = &origin {
        terminal::to_stdout(&format!("{origin}\n\n"));
        risk::check_offer(&deployment.risks)?;
    }
    consent(&deployment, matches, is_received)?;
    if let Some(note) = traffic::narrowed_delay(&deployment.applied, &deployment.next) {
        deployment.report.note(file::NAME, &note);
    }

    let rehearsal = rehearse::write(&deployment, &steps, matches)?;
    let due = if installs { install::due(&deployment, &steps) } else { Vec::new() };
    let mut own_steps = steps.clone();
    let restarts = if may_restart { restart::take(&deployment, &mut own_steps, &due)? } else { Vec::new() };
    deployment.describe(&own_steps, &due);

    // The author of a change has announced the interruptions that this folder has no part in.
    let applies = |cause: &Cause| match cause {
        Cause::Counting => name == "count" && matches.contains_id("member"),
        Cause::Interruption => !is_received || !restarts.is_empty() || deployment.report.has_steps(),
        _ => true,
    };
    terminal::to_stdout(&forecast(&deployment, &steps, applies));

    let is_dry = matches.get_flag("dry-run");
    if let Some(origin) = &origin {
        terminal::to_stdout(&deployment.report.text(deployment.files.root(), true));
        if !is_dry && deployment.next != deployment.applied {
            apply::confirm(origin, matches)?;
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

    let mut outcome =
        if installs { install::all(&deployment, &due, matches.get_flag("start")) } else { Ok(0) };
    if outcome.is_ok() {
        outcome = restart::all(&restarts).await.map(|()| 0);
    }
    terminal::to_stdout(&(deployment.report.steps(deployment.files.root()) + &rehearsal));
    outcome
}

/// Fails unless the flags accept every risk.
fn consent(deployment: &Deployment, matches: &ArgMatches, is_received: bool) -> Result<(), CliError> {
    let Deployment { applied, next, risks, .. } = deployment;
    let fingerprint = matches.try_get_one("fingerprint").ok().flatten().copied();
    let consent = Consent { fingerprint, is_forced: matches.get_flag("force") };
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
    name: &str,
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Result<Edited, CliError> {
    let mut files = Files::lock(root(matches))?;
    let command = match name {
        "create" => return Ok(create::run(files, matches, environment)?.into()),
        "apply" => {
            let (deployment, origin) = apply::run(files, matches).await?;
            return Ok(Edited { origin, ..deployment.into() });
        }
        "cancel" if matches.get_flag("edits") => {
            let restored = cancel::restore(&mut files)?;
            let mut deployment = Deployment::open(files)?;
            restored.iter().for_each(|name| deployment.report.changed(name, "restored".to_owned()));
            return Ok(deployment.into());
        }
        "rotate" => {
            let mut deployment = Deployment::open(files)?;
            return rotate::run(&mut deployment, matches)
                .map(|last_step| Edited { last_step, ..deployment.into() });
        }
        "count" => {
            let mut deployment = Deployment::open(files)?;
            return count::run(&mut deployment, matches).await.map(|()| deployment.into());
        }
        "publish" => return Ok(publish::run(Deployment::open(files)?, matches).await?.into()),
        "move" => relocate::run,
        "add" => add::run,
        "remove" => remove::run,
        "set" => set::run,
        "cancel" => cancel::run,
        _ => unreachable!("clap requires one of the commands"),
    };
    let mut deployment = Deployment::open(files)?;
    command(&mut deployment, matches).map(|()| deployment.into())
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
