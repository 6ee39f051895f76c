//! The course of every change: edit the folder in memory, plan, get consent, save, install and restart.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zipnet_core::types::id::Digest;

use super::apply::{self, Sender};
use super::arguments::ChangeFlags;
use super::questions::{Invocation, Source, Subject};
use super::{
    add, cancel, count, create, install, offers, publish, rehearse, relocate, remove, restart, rotate,
    running, set, summary,
};
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::report::APPLIED;
use crate::deployment::rules::description::file;
use crate::deployment::rules::plan::pauses::Cause;
use crate::deployment::rules::plan::risk::{self, Consent};
use crate::deployment::rules::plan::{Step, order, progress};
use crate::deployment::rules::traffic;
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::system::Host;
use crate::tools::Tools;
use crate::words::fill;
use crate::writes::Files;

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

pub(super) async fn run(
    host: &Host,
    tools: &dyn Tools,
    command: &Change,
    environment: &BTreeMap<String, String>,
) -> Outcome {
    let is_dry = command.shared().1.dry_run;
    let pass = Pass { host, tools, command, environment, sender: None, is_dry, has_left_offers: false };
    let sender = match command {
        Change::Apply(apply) if !apply.has_source() => return pass.with_every_offer().await,
        Change::Apply(apply) => apply.from.as_deref().map(|server| Sender { server, start: None }),
        _ => None,
    };
    Pass { sender, ..pass }.run().await
}

/// One change of the folder. `apply` makes one for each offer.
#[derive(Clone, Copy)]
struct Pass<'a> {
    host: &'a Host,
    tools: &'a dyn Tools,
    command: &'a Change,
    environment: &'a BTreeMap<String, String>,
    sender: Option<Sender<'a>>,
    is_dry: bool,
    /// Whether an earlier pass has shown an offer that was not taken.
    has_left_offers: bool,
}

/// The operator has answered no.
struct Declined;

/// A planned change that the operator has agreed to.
struct Agreed {
    deployment: Deployment,
    steps: Vec<Step>,
    /// What is left to print of it.
    report: String,
    rehearsal: String,
}

impl Pass<'_> {
    /// Shows each offer, and takes those that the operator agrees to. No offer can hold up another one, or the
    /// folder's own changes.
    async fn with_every_offer(self) -> Outcome {
        let root = self.command.shared().0;
        let is_dry = self.is_dry || !self.host.can_ask();
        let mut start = None;
        let mut seen = BTreeSet::new();
        let mut asked = BTreeSet::new();
        let mut outcome: Option<Result<(), CliError>> = None;
        while offers::are_exchanged(self.host, root)? {
            let deployment = running::open(Files::lock(self.host, root)?).await?;
            let Some((peer, offer)) = offers::next_sender(&deployment, &seen, &asked).await? else { break };
            let name = deployment.name(peer);
            let start = start.get_or_insert_with(|| deployment.applied.clone());
            drop(deployment);
            seen.insert(offer);
            asked.insert(peer);

            let sender = Some(Sender { server: &peer.to_string(), start: Some(start) });
            let pass = Pass { sender, is_dry, ..self };
            match pass.agree().await {
                Ok(Ok(agreed)) if !is_dry => {
                    let before = outcome.unwrap_or(Ok(()));
                    outcome = Some(before.and(pass.carry_out(agreed).await));
                }
                Ok(Ok(agreed)) => {
                    let mut advice = "This offer is not taken. To take it, use a terminal".to_owned();
                    if agreed.deployment.may_lower_floor() || !agreed.deployment.risks.is_empty() {
                        advice += ".";
                    } else {
                        advice += &format!(", or --from {name} --yes.");
                    }
                    self.host.to_stdout(&format!("\n{}\n\n", fill(&advice, "", "")));
                }
                Ok(Err(Declined)) => self.host.to_stdout("This offer is not taken.\n\n"),
                Err(reason) => {
                    self.host.to_stderr(&format!("warning: the offer of {name} is not taken: {reason}"))
                }
            }
        }
        match outcome {
            Some(outcome) => outcome.map(|()| 0),
            None => Pass { has_left_offers: !asked.is_empty(), ..self }.run().await,
        }
    }

    async fn run(self) -> Outcome {
        let Ok(agreed) = self.agree().await? else { bail!("nothing was changed") };
        self.carry_out(agreed).await.map(|()| 0)
    }

    /// Plans the change in memory, shows what the operator must know, and asks.
    async fn agree(self) -> Result<Result<Agreed, Declined>, CliError> {
        let (_, flags, _) = self.command.shared();
        let (mut deployment, origin) = self.edit().await?;
        let steps = self.plan(&mut deployment).await?;
        // The author of a description can cause steps, by leaving out a server that a statement names.
        let is_start = deployment.is_first && (matches!(self.command, Change::Apply(_)) || steps.is_empty());
        let summary = if is_start { summary::first(&mut deployment, flags.start)? } else { String::new() };
        if let Some(origin) = &origin {
            self.host.to_stdout(&format!("{origin}\n\n"));
            risk::check_offer(&deployment.risks)?;
        }
        let questions = self.invocation().questions(&deployment, origin.as_deref())?;
        if let Some(note) = traffic::narrowed_delay(&deployment.applied, &deployment.next) {
            deployment.report.note(file::NAME, &note);
        }
        if self.has_left_offers {
            deployment.report.note(file::NAME, "lacks a change that another server offers");
        }
        let mut rehearsed = steps.clone();
        if matches!(self.command, Change::Publish(_)) {
            // A dry run has published nothing, so the plan lacks that step.
            let awaited = publish::unpublished(&deployment).into_iter().map(Step::Publish);
            rehearsed.extend(awaited.filter(|step| !steps.contains(step)));
        }
        let rehearsal = rehearse::write(&deployment, &rehearsed, flags.scenario.as_deref())?;

        // The author of a change has announced the interruptions that this folder has no part in.
        let applies = |cause: &Cause| match cause {
            Cause::Counting => matches!(self.command, Change::Count(_)),
            Cause::Interruption => {
                matches!(self.command, Change::Publish(_))
                    || steps.contains(&Step::Share)
                    || deployment.has_part_in(&steps)
            }
            _ => true,
        };
        self.host.to_stdout(&(summary::forecast(&deployment, &steps, applies) + &summary));

        deployment.record_newcomers();
        let is_shown = origin.is_some() || questions.has_any();
        let mut report = deployment.report.text(deployment.files.root(), self.is_dry || is_shown);
        if is_shown {
            self.host.to_stdout(&std::mem::take(&mut report));
        }

        if !questions.ask(&mut deployment)? {
            return Ok(Err(Declined));
        }
        if is_shown && !self.is_dry && deployment.report.has_changes() {
            report = format!("\n{APPLIED}\n");
        }
        Ok(Ok(Agreed { deployment, steps, report, rehearsal }))
    }

    /// Also returns whose offer was merged, in words.
    async fn edit(self) -> Result<(Deployment, Option<String>), CliError> {
        let mut files = Files::lock(self.host, self.command.shared().0)?;
        let deployment = match self.command {
            Change::Create(arguments) => create::run(files, arguments, self.environment)?,
            Change::Apply(arguments) => return apply::run(files, arguments, self.sender).await,
            Change::Cancel(arguments) if arguments.edits => {
                let restored = cancel::restore(&mut files)?;
                let mut deployment = Deployment::open(files)?;
                restored.iter().for_each(|name| deployment.report.changed(name, "restored".to_owned()));
                deployment
            }
            Change::Publish(arguments) => {
                publish::run(self.tools, Deployment::open(files)?, arguments).await?
            }
            Change::Rotate(arguments) => open_and_edit(files, arguments, rotate::run).await?,
            Change::Count(arguments) => open_and_edit(files, arguments, count::run).await?,
            Change::Move(arguments) => open_and_edit(files, arguments, relocate::run).await?,
            Change::Add(arguments) => open_and_edit(files, arguments, add::run).await?,
            Change::Remove(arguments) => open_and_edit(files, arguments, remove::run).await?,
            Change::Set(arguments) => open_and_edit(files, arguments, set::run).await?,
            Change::Cancel(arguments) => open_and_edit(files, arguments, cancel::run).await?,
        };
        Ok((deployment, None))
    }

    async fn plan(self, deployment: &mut Deployment) -> Result<Vec<Step>, CliError> {
        let own = deployment.verify_own_key()?;
        if deployment.is_first {
            deployment.note_unverified_keys(&own);
        }
        let mut steps = deployment.plan()?;
        deployment.report_offers()?;

        let is_publication = matches!(self.command, Change::Publish(_));
        if is_publication {
            publish::resume(deployment, &mut steps);
        }
        let is_news = deployment.next.revision().digest != deployment.applied.revision().digest
            || is_publication && offers::is_any_behind(deployment).await;
        if self.is_received() || !is_news {
            steps.retain(|step| *step != Step::Share);
        }
        // An earlier change may still wait for its maintenance window.
        let running = running::ask(deployment).await;
        if !steps.contains(&Step::StopAll) && running.iter().any(|node| node.needs_new_log(&deployment.next))
        {
            steps.insert(0, Step::StopAll);
        }
        // A dead voter may leave no majority for a restart, so the operators must be told again what comes first.
        let mut unfinished = progress::remaining(&deployment.next, &running, |_| false);
        unfinished.retain(|step| matches!(step, Step::Update { .. } | Step::DeclareDead(_)));
        if order::precede_restarts(&unfinished) && !order::precede_restarts(&steps) {
            steps.splice(..0, unfinished);
        }
        if matches!(self.command, Change::Apply(_))
            && !steps.iter().any(|step| matches!(step, Step::Count(_)))
        {
            steps.extend(Some(deployment.undecided()).filter(|members| !members.is_empty()).map(Step::Count));
        }
        Ok(steps)
    }

    const fn is_received(self) -> bool {
        self.sender.is_some() || matches!(self.command, Change::Apply(apply) if apply.has_source())
    }

    fn invocation(self) -> Invocation {
        let (_, flags, fingerprint) = self.command.shared();
        let source = match self.sender {
            Some(_) => Source::Offer,
            None if self.is_received() => Source::File,
            None => Source::Own,
        };
        let subject = match self.command {
            Change::Create(_) => Subject::Founding,
            Change::Apply(_) => Subject::Newcomers,
            Change::Count(_) => Subject::NamedMembers,
            _ => Subject::Other,
        };
        Invocation {
            source,
            subject,
            flags: Consent { fingerprint, is_forced: flags.is_forced() },
            is_dry: self.is_dry,
            is_scripted: matches!(self.command, Change::Apply(apply) if apply.yes),
        }
    }

    /// Saves, installs and restarts, and prints the steps that remain.
    async fn carry_out(self, agreed: Agreed) -> Result<(), CliError> {
        let Agreed { mut deployment, mut steps, report, rehearsal } = agreed;
        let (_, flags, _) = self.command.shared();
        if !self.is_dry {
            deployment.save()?;
        }
        self.host.to_stdout(&report);

        let due = install::due(&deployment, &steps);
        let installs = flags.start || !deployment.is_first && install::has_service(&deployment);
        let mut outcome = Ok(());
        if !self.is_dry {
            // If the folder has no risk, --force can be meant only for the machine.
            let is_forced = flags.is_forced() && deployment.risks.is_empty() && !self.is_received();
            // An interrupted command may have saved a change, and not installed it.
            let is_news = steps.contains(&Step::Share)
                || !self.is_received() && installs && offers::is_outdated(&deployment).await;
            if installs {
                outcome = install::all(&deployment, &due, flags.start, is_forced)
                    .await
                    .context("the folder is saved, but installing has failed");
            }
            if outcome.is_ok() {
                outcome = restart::all(&deployment, &mut steps, &due).await;
            }
            if outcome.is_ok() && is_news {
                offers::await_sending(&deployment).await;
            }
        }
        deployment.describe(&steps, if installs { &due } else { &[] });
        self.host.to_stdout(&(deployment.report.steps(deployment.files.root()) + &rehearsal));
        outcome
    }
}

async fn open_and_edit<A>(
    files: Files,
    arguments: &A,
    edit: fn(&mut Deployment, &A) -> Result<(), CliError>,
) -> Result<Deployment, CliError> {
    let mut deployment = running::open(files).await?;
    edit(&mut deployment, arguments)?;
    Ok(deployment)
}
