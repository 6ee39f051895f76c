//! `zipnet deployment install`: installs or updates a node as a systemd service.

use std::path::PathBuf;
use std::process;

use zipnet_facts::ExitCode;
use zipnet_link::connection::offer;
use zipnet_process::terminal;

use super::arguments::kind;
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::install::machine::{Machine, Service};
use crate::tool::deployment::files::install::probe;
use crate::tool::deployment::files::install::site::Site;
use crate::tool::deployment::files::install::source::{self, Source};
use crate::tool::deployment::rules::local::NodeFolder;
use crate::tool::deployment::rules::node::{self, Kind};
use crate::tool::deployment::rules::plan::installation::Decision;
use crate::tool::deployment::rules::plan::{Effect, Step, risk};
use crate::tool::shell::word;

#[derive(Default)]
struct Options<'a> {
    name: Option<&'a str>,
    is_forced: bool,
    is_dry: bool,
    starts: bool,
}

/// The package does not create this user.
const ADD_ARCHIVE_USER: &str = "useradd --system zipnet-archive";

/// Install or update a node as a systemd service; run it as root.
#[derive(clap::Args)]
#[command(
    after_help = "An update needs no secrets. It installs the lists, the descriptor and the settings that have \
        changed in node.env, and keeps the other settings of this machine. DESTDIR names another root \
        folder."
)]
pub(crate) struct Arguments {
    /// The node's folder.
    folder: PathBuf,
    /// The service is zipnet-ROLE@NAME. Each node on a machine needs its own [default: the instance's name]
    name: Option<String>,
    /// The kind of node [default: as in the heading of node.env]
    #[arg(long, value_parser = kind(&["server", "aggregator", "relay", "client", "archive"]))]
    kind: Option<Kind>,
    /// Install even an outdated copy, a weaker setting, or a peer that was dropped.
    #[arg(long)]
    force: bool,
    /// Check and print the changes, and write nothing.
    #[arg(long)]
    dry_run: bool,
    /// Install, and also enable and start the service. A running one is not restarted.
    #[arg(long, conflicts_with = "dry_run")]
    start: bool,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome {
    let name = arguments.name.as_deref();
    if name.is_some_and(|name| !node::is_plain(name)) {
        return Err("NAME may contain only letters, digits, '.', '_' and '-'")
            .exit_code(ExitCode::Usage.number());
    }
    let &Arguments { force: is_forced, dry_run: is_dry, start: starts, .. } = arguments;
    install(&Source::read(&arguments.folder, arguments.kind)?, &Options { name, is_forced, is_dry, starts })
        .map(|()| 0)
}

/// The kinds of nodes that can be installed at once, in the planner's order. An update that comes after the end of a node
/// has to wait while that node runs here.
pub(crate) fn due(deployment: &Deployment, steps: &[Step]) -> Vec<Kind> {
    let runs = |peer| {
        let site = deployment.folder(peer).and_then(|folder| Site::find(&deployment.files, folder));
        site.is_some_and(|site| deployment.files.exists(site.state.join("admin.sock")))
    };
    let blocks = |step: &Step| match step {
        Step::Retire(server) => runs(*server),
        Step::Stop(_, peers) => peers.iter().copied().any(runs),
        _ => false,
    };
    let place =
        |own: &Kind| steps.iter().position(|step| matches!(step, Step::Update { kind, .. } if kind == own));
    let end = steps.iter().position(blocks).unwrap_or(steps.len());
    let mut kinds = Vec::from_iter(Kind::ALL.into_iter().filter(|kind| place(kind) < Some(end)));
    kinds.sort_by_key(place);
    kinds
}

/// Updates those nodes of a deployment that are installed on this machine, or installs its only node. This is never
/// forced, because the operator has not seen the installation's own risks.
pub(crate) fn all(deployment: &Deployment, due: &[Kind], starts: bool) -> Outcome {
    let run = || -> Result<(), CliError> {
        install_last_offers(deployment)?;
        let (installed, mut others) = partition(deployment)?;
        let is_alone = installed.is_empty() && others.len() == 1;
        let chosen = if is_alone { std::mem::take(&mut others) } else { installed };
        match others.iter().find(|it| it.is_new).or(others.first()) {
            Some(other) if chosen.is_empty() || starts => {
                let script = word(&deployment.files.root().join(other.path("install")));
                bail!("several nodes are here, so give each new one a name of its own: {script} --start NAME")
            }
            None if chosen.is_empty() && !deployment.folders.iter().any(|folder| folder.is_removed) => {
                bail!("the folder has no node that is in use")
            }
            Some(_) | None => {}
        }
        for folder in chosen.iter().filter(|folder| !due.contains(&folder.kind)) {
            terminal::to_stdout(&format!(
                "\n{} is not updated yet, because other steps come first.\n",
                folder.name
            ));
        }
        due.iter().flat_map(|kind| chosen.iter().filter(|folder| folder.kind == *kind)).try_for_each(
            |folder| {
                terminal::to_stdout(&format!("\nInstalling {}:\n", folder.name));
                install(&source(deployment, folder)?, &Options { starts, ..Options::default() })
            },
        )
    };
    run().context("the folder is saved, but installing has failed").map(|()| 0)
}

/// Lets the removed servers that are installed here offer the description that removes them.
fn install_last_offers(deployment: &Deployment) -> Result<(), CliError> {
    let removed = deployment.folders.iter().filter(|folder| folder.is_removed && folder.kind == Kind::Server);
    for folder in removed {
        let service = Site::find(&deployment.files, folder).and_then(|site| site.service);
        let offer = deployment.files.text(&folder.path(offer::FILE))?;
        if let (Some(name), Some(text)) = (service, offer) {
            Machine::lock()?.install_offer(&name, &text)?;
        }
    }
    Ok(())
}

/// The folders that differ from what this machine has installed, each with the difference.
pub(crate) fn outdated(deployment: &Deployment) -> Vec<(String, String)> {
    let compare = |folder: &NodeFolder| -> Result<Option<&str>, CliError> {
        let (source, mut machine) = (source(deployment, folder)?, Machine::read());
        let service = machine.service(&source, None)?;
        let decision = machine.prepare(&source, &service)?;
        Ok(if decision.difference.effect != Effect::None {
            Some("this machine has other files: install it")
        } else {
            machine
                .awaits_restart(&service)
                .then_some("it is installed, but may not have been restarted since")
        })
    };
    let (installed, _) = partition(deployment).unwrap_or_else(|reason| {
        terminal::to_stderr(&format!("warning: the installed nodes are not checked: {reason}"));
        Default::default()
    });
    let text =
        |folder| compare(folder).map_or_else(|reason| Some(reason.to_string()), |it| it.map(str::to_owned));
    installed.into_iter().filter_map(|folder| Some((folder.name.clone(), text(folder)?))).collect()
}

/// The nodes in use that are installed on this machine, and the others.
fn partition(deployment: &Deployment) -> Result<(Vec<&NodeFolder>, Vec<&NodeFolder>), CliError> {
    let installed = Machine::read().identities()?;
    let in_use = deployment.folders.iter().filter(|it| it.is_in_use());
    Ok(in_use.partition(|it| {
        source::identity(it.peer, &it.next.settings).is_some_and(|it| installed.contains_key(&it))
    }))
}

fn source(deployment: &Deployment, folder: &NodeFolder) -> Result<Source, CliError> {
    Source::read(&deployment.files.root().join(&folder.name), Some(folder.kind))
}

fn install(source: &Source, options: &Options<'_>) -> Result<(), CliError> {
    let &Options { name, is_forced, is_dry, starts } = options;
    source.verify_own_key()?;
    let mut machine = if is_dry { Machine::read() } else { Machine::lock()? };
    let service = machine.service(source, name)?;
    let mut decision = machine.prepare(source, &service)?;
    probe::ask(&machine, &service, &decision.settings)?;
    decision.compare(source.kind, &source.node, source.beside());
    if !is_forced && !decision.risks.is_empty() {
        let (risks, script) = (risk::lines(&decision.risks), word(&source.folder().join("install")));
        bail!("{risks}\nNothing was installed. If this is intended, run {script} --force");
    }
    decision.risks.iter().for_each(|risk| terminal::to_stderr(&format!("warning: {risk}")));
    let needs_restart = decision.difference.effect == Effect::Restart || machine.awaits_restart(&service);
    let mut lines = decision.lines(service.is_installed(), if is_dry { "would update" } else { "updated" });
    if is_dry {
        lines.push("nothing was changed, because this is a dry run".to_owned());
    } else {
        machine.commit(&service, &decision)?;
        lines.extend(next_steps(&service, &decision, needs_restart, starts));
    }
    terminal::to_stdout(&(lines.join("\n") + "\n"));
    if starts { start(&service) } else { Ok(()) }
}

fn next_steps(service: &Service, decision: &Decision, needs_restart: bool, starts: bool) -> Vec<String> {
    let unit = service.unit();
    let restart = format!("  systemctl restart {unit}");
    match (service.is_installed(), needs_restart) {
        (false, _) if starts => vec![format!("installed {unit}")],
        (false, _) => {
            let user =
                if service.kind == Kind::Archive { format!("  {ADD_ARCHIVE_USER}\n") } else { String::new() };
            vec![format!(
                "installed; start it with:\n{user}  systemctl daemon-reload\n  systemctl enable --now {unit}"
            )]
        }
        (true, false) => vec![format!("{unit} is up to date, and needs no restart")],
        _ if decision.difference.effect == Effect::Restart => {
            vec!["this takes effect at the next start:".to_owned(), restart]
        }
        _ => vec!["an earlier update needs a restart, unless there has been one since:".to_owned(), restart],
    }
}

fn start(service: &Service) -> Result<(), CliError> {
    let unit = service.unit();
    systemctl(&["daemon-reload"])?;

    let mut advice = format!("see journalctl -u {unit}");
    if service.kind == Kind::Archive {
        advice += &format!(". If its user is missing, run {ADD_ARCHIVE_USER}");
    }
    systemctl(&["enable", "--now", &unit]).advice(advice)?;
    terminal::to_stdout(&format!("started {unit}\n"));
    Ok(())
}

pub(super) fn systemctl(arguments: &[&str]) -> Result<(), CliError> {
    let command = format!("systemctl {}", arguments.join(" "));
    if !process::Command::new("systemctl")
        .args(arguments)
        .status()
        .context(format!("failed to run {command}"))?
        .success()
    {
        bail!("{command} has failed");
    }
    Ok(())
}
