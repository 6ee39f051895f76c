//! The subcommand `check`, which predicts what a start would do. It changes nothing, and works beside a running node.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;

use nix::unistd::{AccessFlags, access};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::ExitCode;
use zipnet_link::config::{Config, Part};
use zipnet_link::connection::transport::Address;
use zipnet_link::status::Status;
use zipnet_node::server::kept::{self, Kept, Reason};
use zipnet_transport::attestation::Trust;
use zipnet_transport::folder::{FolderError, PORT};
use zipnet_transport::startup::StartupError;
use zipnet_transport::startup::proxy_of;
use zipnet_transport::{addresses, network};
use zipnet_world::disk::Folder;
use zipnet_world::ground::{Resolved, guess_warning};
use zipnet_world::migration::{Plan, owner};

use super::NoStart;
use crate::admin::{self, Listening};
use crate::refusals::Refusals;
use crate::{journal, observation, terminal};

fn warn(text: impl std::fmt::Display) {
    terminal::to_stderr(&format!("warning: {text}"));
}

/// Prints the warnings of a start, and `ok` if it would succeed.
pub(super) async fn run(
    config: Config,
    warnings: &[String],
    environment: &BTreeMap<String, String>,
    trust: &Trust,
) -> Result<(), NoStart> {
    warnings.iter().for_each(warn);
    journal::parse_filter(&config.log_filter).map_err(|sentence| NoStart::new(ExitCode::Config, sentence))?;
    let Resolved { config, identity, path, derivation_warnings, .. } =
        Resolved::of(config, environment, trust.clone())?;
    derivation_warnings.iter().for_each(warn);
    let me = identity.peer();
    let unusable = |reason| StartupError::Folder(FolderError::Unusable { path: path.clone(), reason });
    can_write(&path).map_err(unusable)?;
    Folder::check_links(&path).map_err(StartupError::Folder)?;
    let running = running_node(&path).await?;
    addresses::bootstrap_from(&path, &config.bootstrap).map_err(StartupError::Bootstrap)?;
    let address = ports(&config, &path, running.as_ref()).await?;
    guess_warning(&config, &address).iter().for_each(warn);
    state(&config, &path, me, running.is_some())?;
    if let Part::Server(part) = &config.part {
        if part.aggregator.is_some() && running.is_some() {
            compare_aggregator(&path, part.aggregators().map(|named| named.short()).collect()).await;
        }
        Refusals::check_in(&path).map_err(|sentence| NoStart::new(ExitCode::Config, sentence))?;
    }
    if let Some(folder) = config.audit_log.as_deref().filter(|_| config.role() != Role::Client)
        && let Err(reason) = can_write(Path::new(folder))
    {
        warn(format!(
            "ZIPNET_AUDIT_LOG={folder} cannot be written: {reason}; the node would run without an audit log"
        ));
    }
    terminal::to_stdout(&format!("ok: {me}@{address} with its state in {}\n", path.display()));
    Ok(())
}

/// Whether this user could create the folder if needed, and files in it.
fn can_write(folder: &Path) -> std::io::Result<()> {
    let folder = std::path::absolute(folder)?;
    let nearest = folder.ancestors().find(|path| path.symlink_metadata().is_ok()).unwrap_or(&folder);
    if !nearest.metadata()?.is_dir() {
        return Err(ErrorKind::NotADirectory.into());
    }
    // `access` grants root everything, but no folder can be created in these file systems.
    if nearest.starts_with("/proc") || nearest.starts_with("/sys") {
        return Err(ErrorKind::ReadOnlyFilesystem.into());
    }
    Ok(access(nearest, AccessFlags::W_OK | AccessFlags::X_OK)?)
}

/// The ports of the node that runs in the folder, if one does. Release 8f9bb1c does not report them.
async fn running_node(folder: &Path) -> Result<Option<Option<Listening>>, NoStart> {
    if !admin::is_answered(folder).await {
        Folder::check_free(folder).map_err(StartupError::Folder)?;
        return Ok(None);
    }
    terminal::to_stderr(
        "note: a node is running in this state folder; checking what a start would do after it has stopped",
    );
    let answer = admin::ask(folder, "/listening", None).await.ok();
    Ok(Some(answer.and_then(|answer| serde_json::from_str(&answer.body).ok())))
}

/// Warns if the server that is running has another aggregator than those that the settings name.
async fn compare_aggregator(folder: &Path, named: Vec<String>) {
    let answer = admin::ask(folder, "/status", None).await.ok();
    let status = answer.and_then(|answer| serde_json::from_str::<Status>(&answer.body).ok());
    if let Some(in_use) = status.and_then(|status| status.aggregator).filter(|in_use| !named.contains(in_use))
    {
        warn(format!(
            "ZIPNET_AGGREGATOR names {}, but the committee uses {in_use}: this server would not sign any \
             round",
            named.join(", ")
        ));
    }
}

/// Binds both ports for a moment, and gives the address that others would dial.
async fn ports(
    config: &Config,
    folder: &Path,
    running: Option<&Option<Listening>>,
) -> Result<Address, NoStart> {
    let will_be_free = |error: &std::io::Error, wanted: SocketAddr, port: fn(&Listening) -> Option<u16>| {
        let is_held =
            |node: &Option<Listening>| node.as_ref().is_none_or(|node| port(node) == Some(wanted.port()));
        error.kind() == ErrorKind::AddrInUse && running.is_some_and(is_held)
    };
    if let Some(address) = &config.metrics {
        let wanted = addresses::resolve(address).map_err(StartupError::Listen)?;
        if let Some(warning) = super::ports::shared_port(config, address) {
            warn(warning);
        } else if let Err(error) = observation::listen(&wanted.to_string()).await
            && !will_be_free(&error, wanted, |node| node.metrics_port)
        {
            return Err(NoStart::metrics(address, &error));
        }
    }
    if proxy_of(config)?.proxy().is_some() {
        // It opens no port.
        return Ok(Address("0.0.0.0:0".to_owned()));
    }

    let mut wanted = addresses::resolve(&config.listen).map_err(StartupError::Listen)?;
    if let Err(error) = network::bind_socket(wanted)
        && !will_be_free(&error, wanted, |node| node.udp_port)
    {
        return Err(StartupError::Listen(addresses::not_bound(wanted, &error)).into());
    }
    if super::ports::listens_on_tcp(config)
        && running.is_none()
        && let Err(reason) = std::net::TcpListener::bind(wanted)
        && reason.kind() == ErrorKind::AddrInUse
    {
        warn(addresses::tcp_not_bound(wanted, &reason));
    }
    let saved = std::fs::read_to_string(folder.join(PORT)).ok().and_then(|port| port.trim().parse().ok());
    if let (0, Some(port)) = (wanted.port(), saved) {
        wanted.set_port(port);
    }
    Ok(config.advertise.clone().unwrap_or_else(|| Address(network::reachable(wanted).to_string())))
}

/// What the start would do with the log in the folder.
fn state(config: &Config, folder: &Path, me: PeerId, is_running: bool) -> Result<(), NoStart> {
    let (Part::Server(part), Some(group)) = (&config.part, config.group()) else { return Ok(()) };
    match Plan::of(folder, config, me) {
        Ok(Plan::Keep) => {}
        Ok(plan) => {
            if plan.migrates() {
                warn(
                    "the state folder has format 1: the next start migrates it. All nodes of the instance \
                     must be upgraded together; see docs/operating/upgrading.md",
                );
            }
            return Ok(());
        }
        // Files that are being written may look damaged.
        Err(error) if is_running => warn(format!("while the node is running: {error}")),
        Err(error) => return Err(error.into()),
    }
    if part.new_log {
        return Ok(());
    }
    let data = |reason: String| NoStart::new(ExitCode::Data, format!("failed to {reason}"));
    let present = owner(folder).map_err(|error| data(error.to_string()))?;
    if present.is_some_and(|(peer, _)| peer != me) {
        return Err(data(zipnet_node::node::other_peer(me)));
    }
    let kept = Kept::from_text(&std::fs::read_to_string(folder.join(kept::FILE)).unwrap_or_default());
    if present.is_some_and(|(_, other)| other != group) {
        warn(if kept.lists(group, Reason::OtherGroup) {
            "starting would restore the log that was set aside for these settings"
        } else {
            "the state folder belongs to a different committee secret, instance, build or round parameters: \
             starting would set its log aside until the previous settings return. Unless you intend that, \
             check ZIPNET_COMMITTEE_SECRET, ZIPNET_INSTANCE, ZIPNET_DESCRIPTOR, and ZIPNET_LAYOUT with its sizes"
        });
    } else if kept.lists(group, Reason::NewLog) {
        warn(
            "starting would restore the previous log, unless another server has joined the log that \
             ZIPNET_NEW_LOG started",
        );
    }
    Ok(())
}
