//! `zipnet deployment retire`: ends a removed node on this machine.

use std::path::{Path, PathBuf};

use zipnet_facts::variable::{COMMITTEE_SECRET_FILE, SECRET_FILE};

use crate::control::{leave, stop};
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::machine::Machine;
use crate::deployment::files::install::site::Site;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::error::{Outcome, bail};
use crate::system::Host;
use crate::tools::Tools;
use crate::writes::Files;

/// Stop a removed node for good, wipe its state, and delete its secrets.
#[derive(clap::Args)]
#[command(after_help = "A server first leaves the committee. A service is disabled, which takes root.")]
pub(crate) struct Arguments {
    /// The deployment folder.
    folder: PathBuf,
    /// Name of the node or of its folder.
    node: String,
    /// Continue although the node is not found here, or a server does not run.
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let Deployment { mut files, applied, folders, .. } =
        Deployment::open(Files::lock(host, &arguments.folder)?)?;
    let name = arguments.node.trim_end_matches('/');
    let recorded = |folder: &NodeFolder| applied.removals.get(&folder.peer?)?.name.as_deref();
    let found = folders
        .iter()
        .find(|folder| folder.is_removed && (folder.name == name || recorded(folder) == Some(name)));
    let Some((folder, peer)) = found.and_then(|folder| Some((folder, folder.peer?))) else {
        bail!(
            "no removed node of this name has its folder here: run zipnet deployment remove first, or publish if \
             it has a successor"
        );
    };
    if applied.is_published(peer) {
        bail!("clients still wait for {name}: run zipnet deployment publish first");
    }
    let is_server = folder.kind == Kind::Server;
    let is_forced = arguments.force;
    let has_secret = folder.file(SECRET_FILE).is_none_or(|path| files.exists(path));
    if let Some(Site { service, state }) = Site::find(&files, folder) {
        let state = Path::new(".").join(files.root()).join(state);
        match (host.nodes().is_answered(&state).await, is_server) {
            (true, true) => leave::leave(host, &state).await?,
            (true, false) => stop::stop(host, &state).await?,
            (false, true) if !is_forced => bail!(
                "{name} does not run. Unless it has left already, start it, or have the other servers run zipnet \
                 retire --dead {}. Then pass --force",
                peer.short()
            ),
            (false, _) => {}
        }
        if let Some(service) = &service {
            host.services()
                .systemctl(&["disable", "--now", &format!("zipnet-{}@{service}", folder.kind.unit())])
                .await?;
        }
        if !Files::new(host, &state).names(Path::new(""))?.is_empty() {
            tools.wipe(&state).await?;
        }
        service.map_or(Ok(()), |service| Machine::lock(host)?.uninstall(&service))?;
    } else if !is_forced && !has_secret {
        bail!(
            "{name} has neither state nor a secret here: it is retired already, unless it runs elsewhere or as root"
        );
    } else if !is_forced {
        bail!(
            "{name} is not found on this machine: run this as root where it ran, or pass --force if it never did"
        );
    }
    [SECRET_FILE, COMMITTEE_SECRET_FILE]
        .into_iter()
        .filter_map(|variable| folder.file(variable))
        .for_each(|path| files.delete(path));
    files.commit(|| ())?;
    host.to_stdout(&format!(
        "{name} is retired, and its secret files here are deleted.\nDestroy any backups of them.\n"
    ));
    Ok(0)
}
