//! `zipnet deployment install`: installs or updates a node as a systemd service.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zipnet_facts::ExitCode;
use zipnet_facts::variable::MAX_ABSENT;
use zipnet_link::admin::Started;
use zipnet_link::connection::offer;

use super::arguments::kind;
use super::{consent, publish};
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::machine::{Machine, Service};
use crate::deployment::files::install::probe;
use crate::deployment::files::install::site::Site;
use crate::deployment::files::install::source::{self, Source};
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::{self, Kind};
use crate::deployment::rules::plan::installation::Decision;
use crate::deployment::rules::plan::protections::Changed;
use crate::deployment::rules::plan::{Effect, Step, risk};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::node::Target;
use crate::shell::word;
use crate::system::Host;

#[derive(Default)]
struct Options<'a> {
    name: Option<&'a str>,
    is_forced: bool,
    is_dry: bool,
    starts: bool,
    /// The change that this installation is part of. Its command restarts the service, or prints that step.
    change: Option<&'a Deployment>,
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

pub(crate) async fn run(host: &Host, arguments: &Arguments) -> Outcome {
    let name = arguments.name.as_deref();
    if name.is_some_and(|name| !node::is_plain(name)) {
        return Err("NAME may contain only letters, digits, '.', '_' and '-'")
            .exit_code(ExitCode::Usage.number());
    }
    let &Arguments { force: is_forced, dry_run: is_dry, start: starts, .. } = arguments;
    let options = Options { name, is_forced, is_dry, starts, change: None };
    install(&Source::read(host, &arguments.folder, arguments.kind)?, &options).await.map(|()| 0)
}

/// The kinds of nodes that can be installed at once, in the planner's order. An update that comes after the end of a node
/// or of the log has to wait while that node runs here.
pub(crate) fn due(deployment: &Deployment, steps: &[Step]) -> Vec<Kind> {
    let mut steps = steps.to_vec();
    publish::resume(deployment, &mut steps);
    let runs = |peer| {
        let site = deployment.folder(peer).and_then(|folder| Site::find(&deployment.files, folder));
        site.is_some_and(|site| deployment.files.exists(site.state.join("admin.sock")))
    };
    let blocks = |step: &Step| match step {
        Step::StopAll => deployment.folders.iter().filter_map(|folder| folder.peer).any(runs),
        Step::Retire(server) => runs(*server),
        Step::Stop(_, peers) => peers.iter().copied().any(runs),
        _ => false,
    };
    let place =
        |own: &Kind| steps.iter().position(|step| matches!(step, Step::Update { kind, .. } if kind == own));
    let end = steps.iter().position(blocks).unwrap_or(steps.len());
    if steps.get(end) == Some(&Step::StopAll) {
        return Vec::new();
    }
    let mut kinds = Vec::from_iter(Kind::ALL.into_iter().filter(|kind| place(kind) < Some(end)));
    kinds.sort_by_key(place);
    kinds
}

/// Whether a node of this folder is installed on this machine, as far as this user can see.
pub(super) fn has_service(deployment: &Deployment) -> bool {
    let installed = Machine::read(deployment.host()).identities().unwrap_or_default();
    !installed.is_empty() && deployment.folders.iter().any(|folder| is_among(&installed, folder))
}

fn is_among(installed: &BTreeMap<String, String>, folder: &NodeFolder) -> bool {
    source::identity(folder.peer, &folder.next.settings)
        .is_some_and(|identity| installed.contains_key(&identity))
}

/// Updates those nodes of a deployment that are installed on this machine. If it `starts` them, it may install the
/// folder's only node. `is_forced` accepts the risks that only the machine has.
pub(super) async fn all(
    deployment: &Deployment,
    due: &[Kind],
    starts: bool,
    is_forced: bool,
) -> Result<(), CliError> {
    install_last_offers(deployment)?;
    let (mut chosen, others) = partition(deployment)?;
    match others.iter().find(|it| it.is_new).or(others.first()) {
        _ if !starts => {}
        Some(only) if chosen.is_empty() && others.len() == 1 => chosen.push(only),
        Some(other) => {
            let script = word(&deployment.files.root().join(other.path("install")));
            bail!("several nodes are here, so give each new one a name of its own: {script} --start NAME")
        }
        None if chosen.is_empty() => bail!("the folder has no node that is in use"),
        None => {}
    }
    for folder in chosen.iter().filter(|folder| !due.contains(&folder.kind)) {
        deployment
            .host()
            .to_stdout(&format!("\n{} is not updated yet, because other steps come first.\n", folder.name));
    }
    let options = Options { is_forced, starts, change: Some(deployment), ..Options::default() };
    for kind in due {
        for folder in chosen.iter().filter(|folder| folder.kind == *kind) {
            install(&source(deployment, folder)?, &options).await?;
        }
    }
    Ok(())
}

/// Lets the removed servers that are installed here offer the description that removes them.
fn install_last_offers(deployment: &Deployment) -> Result<(), CliError> {
    let removed = deployment.folders.iter().filter(|folder| folder.is_removed && folder.kind == Kind::Server);
    for folder in removed {
        let service = Site::find(&deployment.files, folder).and_then(|site| site.service);
        let offer = deployment.files.text(&folder.path(offer::FILE))?;
        if let (Some(name), Some(text)) = (service, offer) {
            Machine::lock(deployment.host())?.install_offer(&name, &text)?;
        }
    }
    Ok(())
}

/// The folders that differ from what this machine has installed, each with the difference.
pub(crate) fn outdated(deployment: &Deployment) -> Vec<(String, String)> {
    let compare = |folder: &NodeFolder| -> Result<Option<&str>, CliError> {
        let source = source(deployment, folder)?;
        let mut machine = Machine::read(deployment.host());
        let service = machine.service(&source, None)?;
        let decision = machine.prepare(&source, &service)?;
        Ok(if decision.difference.effect != Effect::None {
            Some("this machine has other files: run zipnet deployment apply")
        } else {
            machine
                .awaits_restart(&service)
                .then_some("it is installed, but may not have been restarted since")
        })
    };
    let (installed, _) = partition(deployment).unwrap_or_else(|reason| {
        deployment.host().to_stderr(&format!("warning: the installed nodes are not checked: {reason}"));
        Default::default()
    });
    let text =
        |folder| compare(folder).map_or_else(|reason| Some(reason.to_string()), |it| it.map(str::to_owned));
    installed.into_iter().filter_map(|folder| Some((folder.name.clone(), text(folder)?))).collect()
}

/// The nodes in use that are installed on this machine, and the others.
fn partition(deployment: &Deployment) -> Result<(Vec<&NodeFolder>, Vec<&NodeFolder>), CliError> {
    let installed = Machine::read(deployment.host()).identities()?;
    let in_use = deployment.folders.iter().filter(|it| it.is_in_use());
    Ok(in_use.partition(|folder| is_among(&installed, folder)))
}

fn source(deployment: &Deployment, folder: &NodeFolder) -> Result<Source, CliError> {
    Source::read(deployment.host(), &deployment.files.root().join(&folder.name), Some(folder.kind))
}

async fn install(source: &Source, options: &Options<'_>) -> Result<(), CliError> {
    let &Options { name, is_dry, starts, change, .. } = options;
    let host = source.host();
    source.verify_own_key()?;
    let mut machine = if is_dry { Machine::read(host) } else { Machine::lock(host)? };
    let service = machine.service(source, name)?;
    let mut decision = machine.prepare(source, &service)?;
    probe::ask(&machine, &service, &decision.settings)?;
    decision.compare(source.kind, &source.node, source.beside());
    accept_risks(source, &decision, options)?;

    let max_absent = decision.difference.settings.iter().find(|setting| setting.variable == MAX_ABSENT);
    if let Some(change) = max_absent
        && !is_dry
        && !tell_max_absent(&Target::local(host, &machine.state(service.name())), change).await
    {
        decision.difference.needs(Effect::Restart);
    }
    let needs_restart = decision.difference.effect == Effect::Restart || machine.awaits_restart(&service);
    let mut lines = decision.lines(service.is_installed(), if is_dry { "would update" } else { "updated" });
    if is_dry {
        lines.push("nothing was changed, because this is a dry run".to_owned());
    } else {
        machine.commit(&service, &decision)?;
    }
    if change.is_some() && !lines.is_empty() {
        lines.insert(0, format!("\nInstalling {}:", service.unit()));
    } else if change.is_none() && !is_dry {
        lines.extend(next_steps(&service, &decision, needs_restart, starts));
    }
    host.to_stdout(&String::from_iter(lines.into_iter().map(|line| line + "\n")));
    if starts { start(host, &service).await } else { Ok(()) }
}

/// The consent to a change covers its installation, but not what only this machine would lose.
fn accept_risks(source: &Source, decision: &Decision, options: &Options<'_>) -> Result<(), CliError> {
    let host = source.host();
    let mut risks = decision.risks.clone();
    if let Some(Deployment { risks: agreed, applied, next, .. }) = options.change {
        risks.retain(|risk| !risk.is_agreed(agreed, [applied, next]));
    }
    if options.is_forced {
        risks.iter().for_each(|risk| host.to_stderr(&format!("warning: {risk}")));
        return Ok(());
    }
    let may_ask = options.change.is_some() && host.can_ask();
    if risks.is_empty() || may_ask && consent::accepts_all(host, &risks)? {
        return Ok(());
    }
    let script = word(&source.folder().join("install"));
    bail!("{}\nNothing was installed. If this is intended, run {script} --force", risk::lines(&risks))
}

/// A service cannot read its settings again. Returns whether a running server has taken the new value.
async fn tell_max_absent(server: &Target, Changed { old, new, .. }: &Changed) -> bool {
    let Ok(Started { settings, .. }) = server.page("/started").await else { return false };
    // Any other value comes from a flag, and may be stricter than the operator has been told.
    if settings.get(MAX_ABSENT) != old.as_ref() {
        return false;
    }
    let Some(new) = new else { return false };
    server.order_with("/max-absent", new.as_str().into()).await.flatten().is_ok()
}

/// Whether a node's service has been updated in a way that needs a restart, and has had none since.
pub(super) fn awaits_restart(deployment: &Deployment, folder: &NodeFolder) -> Result<bool, CliError> {
    let machine = Machine::read(deployment.host());
    Ok(machine.awaits_restart(&machine.service(&source(deployment, folder)?, None)?))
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

async fn start(host: &Host, service: &Service) -> Result<(), CliError> {
    let unit = service.unit();
    host.services().systemctl(&["daemon-reload"]).await?;

    let mut advice = format!("see journalctl -u {unit}");
    if service.kind == Kind::Archive {
        advice += &format!(". If its user is missing, run {ADD_ARCHIVE_USER}");
    }
    host.services().systemctl(&["enable", "--now", &unit]).await.advice(advice)?;
    host.to_stdout(&format!("started {unit}\n"));
    Ok(())
}
