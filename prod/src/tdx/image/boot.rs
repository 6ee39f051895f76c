//! `zipnet-tdx image boot`: runs an image in QEMU until its node ends.

use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{fs, io};

use clap::value_parser;
use tokio::net::UnixListener;
use tokio::process::{Child, Command as Process};
use tokio::signal::unix::{Signal, SignalKind, signal};
use zipnet_channel::host::Guest;
use zipnet_facts::ExitCode;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_process::{flags, terminal};
use zipnet_transport::platform::service::Service;
use zipnet_world::disk::Folder;

use self::host_folder::HostFolder;
use self::qemu::QEMU;
use crate::tdx::quote_service::{self, ServiceFlag};

mod host_folder;
mod qemu;
mod session;

/// How long a guest may take to unmount its disk and end.
const POWER_OFF_WITHIN: Duration = Duration::from_secs(20);

/// Run an image in QEMU until its node exits, and pass on the node's exit code if the guest reports one.
#[derive(clap::Args)]
#[command(after_help = "The first SIGTERM or SIGINT stops the node gracefully. The second cuts the power.")]
pub(crate) struct Arguments {
    /// Output folder of `image build`.
    #[arg(value_name = "FOLDER")]
    image: PathBuf,
    /// Files for the guest: node.env, network, secrets; a new manifest or collateral reaches the running guest.
    #[arg(long, value_name = "FOLDER")]
    host: PathBuf,
    /// State disk with an ext4 file system; without it, the state is lost at shutdown.
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    /// Offer the node to `zipnet --state-dir FOLDER`, and save its audit logs and quote.bin there.
    #[arg(long, value_name = "FOLDER")]
    state_dir: Option<PathBuf>,
    /// Boot an emulated machine instead of a trust domain; this gives no protection.
    #[arg(long, conflicts_with = "quote_service")]
    emulated: bool,
    #[command(flatten)]
    service: ServiceFlag,
    /// Network backend, as for QEMU's -netdev.
    #[arg(long, value_name = "BACKEND", default_value = "user")]
    netdev: String,
    /// Memory size of the guest.
    #[arg(long, value_name = "SIZE", default_value = "2G")]
    memory: String,
    /// Processors of the guest.
    #[arg(long, value_name = "N", default_value = "1", value_parser = value_parser!(u8).range(1..))]
    cpus: u8,
    /// Give up if the guest has not booted after this time.
    #[arg(long, value_name = "TIME", value_parser = flags::duration, default_value = "5m")]
    within: Duration,
    /// Extra arguments for QEMU.
    #[arg(value_name = "ARGUMENT", last = true)]
    more: Vec<String>,
}

pub(super) fn run(arguments: &Arguments) -> Outcome {
    let image = arguments.image.join("image.efi");
    if !has_channel(&fs::read(&image).path_context("failed to read", &image)?) {
        bail!("{} has no control channel: build the image again", image.display());
    }
    let host = HostFolder::open(&arguments.host)?;
    if let Some(disk) = &arguments.state {
        check_disk(disk)?;
    }
    let state_dir = arguments.state_dir.as_ref();

    // These failures may go away, so their exit code lets systemd try again.
    let run = || -> Outcome {
        // `zipnet leave --wait` watches the lock.
        let folder = state_dir.map(|path| Folder::open(path)).transpose();
        let folder = folder
            .map_err(|reason| format!("failed to {reason}").replace("ZIPNET_STATE_DIR", "--state-dir"))?;
        let service = (!arguments.emulated).then(|| find_quote_service(arguments)).transpose()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let running = run_guest(arguments, service.as_ref(), host, folder.as_ref().map(Folder::path));
        runtime.context("failed to start a runtime")?.block_on(running)
    };
    run().exit_code(ExitCode::Failed.number())
}

/// An image names its control port in its os-release section.
fn has_channel(image: &[u8]) -> bool {
    let line = format!("\nZIPNET_CONTROL_PORT={}", zipnet_channel::PORT);
    memchr::memmem::find(image, line.as_bytes()).is_some()
}

/// The guest would report a disk without a file system only after booting, and less clearly.
fn check_disk(path: &Path) -> Result<(), CliError> {
    const MAGIC_OFFSET: u64 = 1080;
    let (name, mut magic) = (path.display(), [0; 2]);
    let disk = fs::File::open(path).with_context(|| format!("failed to open the state disk {name}"))?;
    if disk.read_exact_at(&mut magic, MAGIC_OFFSET).is_err() || magic != [0x53, 0xef] {
        bail!("{name} is not a raw ext4 image: create a new state disk with `mkfs.ext4 FILE 4G`");
    }
    Ok(())
}

/// An address that the operator chose is used even if nothing listens there yet.
fn find_quote_service(arguments: &Arguments) -> Result<Service, CliError> {
    let Some(chosen) = &arguments.service.quote_service else {
        return quote_service::find(quote_service::usual())
            .context("failed to find the quote service")
            .advice("start qgsd, or pass --quote-service");
    };
    if let Err(reason) = quote_service::find(vec![chosen.clone()]) {
        terminal::to_stderr(&format!("warning: the guest gets no quotes while {reason}"));
    }
    Ok(chosen.clone())
}

/// Starts QEMU, which connects to the socket. Without a quote service, the machine is emulated.
fn start(arguments: &Arguments, service: Option<&Service>, socket: &Path) -> Result<Child, CliError> {
    Process::new(QEMU)
        .args(qemu::arguments(arguments, service, socket))
        .stdin(Stdio::null())
        // Ctrl-C at a terminal must reach only this process.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("failed to run {QEMU}"))
}

/// SIGTERM and SIGINT.
struct Signals(Signal, Signal);

impl Signals {
    fn listen() -> io::Result<Self> {
        Ok(Self(signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?))
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.0.recv() => {}
            _ = self.1.recv() => {}
        }
    }
}

async fn run_guest(
    arguments: &Arguments,
    service: Option<&Service>,
    host: HostFolder,
    state_dir: Option<&Path>,
) -> Outcome {
    let (sockets, mut signals) = (private_folder()?, Signals::listen()?);
    let socket = sockets.path().join("control");
    let listener = UnixListener::bind(&socket)?;
    let mut qemu = start(arguments, service, &socket)?;
    terminal::to_stderr("booting the guest");

    let connecting = async { Guest::connect(listener.accept().await?.0).await };
    let ended = async {
        let guest = tokio::select! {
            () = signals.next() => return Ok(0),
            status = qemu.wait() => {
                bail!("the guest ended while booting (QEMU's {})", status?);
            }
            guest = tokio::time::timeout(arguments.within, connecting) => match guest {
                Ok(Err(reason)) if reason.kind() == io::ErrorKind::UnexpectedEof => {
                    bail!("the guest ended while booting");
                }
                Ok(guest) => guest?,
                Err(_) => bail!("timed out waiting for the guest to boot"),
            },
        };
        if service.is_some()
            && let Some(folder) = state_dir
        {
            session::save_quote(&guest, folder).await;
        }
        let code = session::run(&guest, host, state_dir, &mut signals).await?;
        let power_off = async {
            guest.power_off().await;
            qemu.wait().await
        };
        drop(tokio::time::timeout(POWER_OFF_WITHIN, power_off).await);
        Ok(code)
    };
    let ended: Outcome = ended.await;
    // The next boot needs the disk and the ports. This fails only if QEMU has already ended.
    drop(qemu.kill().await);
    ended
}

/// A temporary folder for sockets that only this user can reach.
fn private_folder() -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix("zipnet-").permissions(fs::Permissions::from_mode(0o700)).tempdir()
}
