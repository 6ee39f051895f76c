//! The guest from its start to its reset. This needs Linux.

use std::path::Path;
use std::time::Duration;

use nix::sys::reboot::{RebootMode, reboot};
use zipnet_channel::guest::{Access, Channel, Phase};
use zipnet_facts::ExitCode;

use crate::say;

mod network;
mod node;
mod system;

/// The folder with the host's files: `node.env`, `network`, `resolv.conf`, secrets, the manifest and collateral.
const HOST: &str = "/run/host";
/// The mount point of the state disk. Without a disk, the state is in memory.
const STATE: &str = "/state";
/// The audit logs in this folder are offered to the host.
const AUDIT: &str = "/state/audit";

/// How long the host gets to fetch the exit code and the last audit logs.
const LINGER: Duration = Duration::from_secs(60);

/// Returns only if the machine cannot be reset at the end.
pub(crate) fn boot() {
    if let Err(reason) = system::prepare().and_then(|()| run()) {
        say(&format!("failed to {reason}"));
    }
    system::release_state();
    // Powering off needs the host's ACPI code. QEMU runs with `-no-reboot`, so a reset ends it.
    let Err(reason) = reboot(RebootMode::RB_AUTOBOOT);
    say(&format!("failed to reset the machine: {reason}"));
}

#[tokio::main(flavor = "current_thread")]
async fn run() -> Result<(), String> {
    let settings = node::measured_settings()?;
    let access = Access {
        files: HOST.into(),
        admin_socket: node::admin_socket(&settings),
        audit: AUDIT.into(),
        quote_entry: system::HOST_QUOTE_ENTRY.into(),
        measured: settings.keys().cloned().collect(),
    };
    let channel = Channel::serve(system::open_control_port().await?, access);
    let code = match channel.reached(Phase::Running).await {
        Phase::Running => run_node(&settings, &channel).await.unwrap_or_else(|reason| {
            say(&format!("failed to {reason}"));
            ExitCode::Config.number()
        }),
        Phase::Booting | Phase::Stopping | Phase::Off => 0,
    };
    channel.exited(code);
    drop(tokio::time::timeout(LINGER, channel.reached(Phase::Off)).await);
    Ok(())
}

async fn run_node(settings: &node::Settings, channel: &Channel) -> Result<u8, String> {
    let network = Path::new(HOST).join("network");
    network::set_up(&if network.exists() { read(network)? } else { String::new() }).await?;
    system::close_kernel_console()?;
    node::run(settings, channel.reached(Phase::Stopping)).await
}

fn read(path: impl AsRef<Path>) -> Result<String, String> {
    zipnet_input::text(path.as_ref(), zipnet_input::MIB)
        .map_err(|reason| format!("read {}: {reason}", path.as_ref().display()))
}
