//! Images without a control channel, such as those of release 8f9bb1c. They read the host's files from QEMU's fw_cfg at
//! boot, and stop when the power button is pressed.

use std::io;
use std::path::Path;

use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;

use super::host_folder::HostFolder;
use super::qemu::Wiring;
use super::{Machine, Signals, private_folder};
use crate::error::Outcome;

/// Returns 0 if QEMU succeeds, as the node's exit code is not available.
pub(super) async fn run(machine: &Machine<'_>, host: &HostFolder) -> Outcome {
    let (sockets, mut signals) = (private_folder()?, Signals::listen()?);
    let monitor = sockets.path().join("monitor");
    let mut qemu = machine.start(&Wiring::Legacy { monitor: &monitor, host })?;
    let mut is_stopping = false;
    loop {
        tokio::select! {
            status = qemu.wait() => return Ok(u8::from(!status?.success())),
            () = signals.next() => {}
        }
        // A machine that has no monitor yet has no node either.
        if is_stopping || press_power_button(&monitor).await.is_err() {
            qemu.start_kill()?;
        }
        is_stopping = true;
    }
}

async fn press_power_button(monitor: &Path) -> io::Result<()> {
    UnixStream::connect(monitor).await?.write_all(b"system_powerdown\n").await
}
