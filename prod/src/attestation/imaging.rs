//! Images: built from the sources, and started in a virtual machine.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use clap::{Arg, ArgAction, ArgMatches, Command};
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;
use tokio::process::{Child, Command as Process};
use tokio::signal::unix::{SignalKind, signal};

use super::{Outcome, file_argument, path};
use crate::flags;

mod build;

const MACHINE: &str = "qemu-system-x86_64";

pub(super) fn command() -> Command {
    let more = || Arg::new("more").value_name("ARGUMENT").action(ArgAction::Append);
    Command::new("image")
        .about("Build and boot TDX guest images, which contain a node and firmware that boots only that node")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(build::command())
        .subcommand(
            Command::new("boot")
                .about("Boot an image in QEMU; SIGTERM stops the node gracefully")
                .arg(file_argument("image", "FOLDER", "Output folder of `image build`").required(true))
                .arg(
                    file_argument("host", "FOLDER", "Files for the guest: node.env, network, secrets")
                        .long("host")
                        .required(true),
                )
                .arg(
                    file_argument(
                        "state",
                        "FILE",
                        "State disk with an ext4 file system; without it, the state is lost at shutdown",
                    )
                    .long("state"),
                )
                .arg(
                    flags::switch("emulated")
                        .help("Boot an emulated machine instead of a trust domain; this gives no protection"),
                )
                .arg(
                    flags::option("netdev", "BACKEND")
                        .default_value("user")
                        .help("Network backend, as for QEMU's -netdev"),
                )
                .arg(flags::option("memory", "SIZE").default_value("2G").help("Memory size of the guest"))
                .arg(more().last(true).help("Extra arguments for QEMU")),
        )
}

pub(super) fn act(matches: &ArgMatches) -> Outcome {
    match matches.subcommand() {
        Some(("build", matches)) => build::build(matches),
        Some(("boot", matches)) => boot(matches),
        _ => unreachable!("clap requires one of the commands"),
    }
}

fn boot(matches: &ArgMatches) -> Outcome {
    let monitor = std::env::temp_dir().join(format!("zipnet-image-{}.monitor", std::process::id()));
    let arguments = arguments(matches, &monitor)?;
    let failed = |reason| format!("failed to run {MACHINE}: {reason}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let ended = runtime.block_on(async {
        // Not in our group: what is typed at a terminal is for us.
        let machine = Process::new(MACHINE)
            .args(arguments)
            .stdin(Stdio::null())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        attend(machine, &monitor).await
    });
    // QEMU may have removed it.
    drop(fs::remove_file(&monitor));
    ended.map(|is_well| u8::from(!is_well)).map_err(failed)
}

/// Waits for the machine. The first signal presses its power button, the next one pulls the plug.
async fn attend(mut machine: Child, monitor: &Path) -> io::Result<bool> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let mut is_asked = false;
    loop {
        tokio::select! {
            ended = machine.wait() => return Ok(ended?.success()),
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        // A machine that has no monitor yet has no node either.
        if is_asked || press_power_button(monitor).await.is_err() {
            machine.start_kill()?;
        }
        is_asked = true;
    }
}

async fn press_power_button(monitor: &Path) -> io::Result<()> {
    UnixStream::connect(monitor).await?.write_all(b"system_powerdown\n").await
}

/// What QEMU is started with.
fn arguments(matches: &ArgMatches, monitor: &Path) -> Result<Vec<String>, String> {
    let (image, host) = (path(matches, "image"), path(matches, "host"));
    let text = |name: &str| matches.get_one::<String>(name).expect("it has a default").clone();
    let mut arguments = Vec::new();
    let mut put = |name: &str, value: String| arguments.extend([format!("-{name}"), value]);
    if matches.get_flag("emulated") {
        put("accel", "tcg".to_owned());
        put("cpu", "max".to_owned());
        put("machine", "q35".to_owned());
    } else {
        put("accel", "kvm".to_owned());
        put("cpu", "host".to_owned());
        put("machine", "q35,kernel-irqchip=split,confidential-guest-support=tdx".to_owned());
        let service = r#"{"type":"unix","path":"/var/run/tdx-qgs/qgs.socket"}"#;
        put(
            "object",
            format!(r#"{{"qom-type":"tdx-guest","id":"tdx","quote-generation-socket":{service}}}"#),
        );
    }
    put("m", text("memory"));
    put("bios", image.join("firmware.fd").display().to_string());
    put("kernel", image.join("image.efi").display().to_string());
    put("netdev", format!("{},id=net", text("netdev")));
    put("device", "virtio-net-pci,netdev=net,romfile=".to_owned());
    for (name, file) in
        files(host).map_err(|reason| format!("failed to read {}: {reason}", host.display()))?
    {
        put("fw_cfg", format!("name=opt/org.zipnet/{name},file={}", quoted(&file)));
    }
    if let Some(state) = matches.get_one::<PathBuf>("state") {
        put("drive", format!("if=none,id=state,format=raw,file={}", quoted(state)));
        put("device", "virtio-blk-pci,drive=state,serial=zipnet-state".to_owned());
    }
    put("monitor", format!("unix:{},server=on,wait=off", quoted(monitor)));
    put("serial", "stdio".to_owned());
    put("display", "none".to_owned());
    arguments.extend(["-nodefaults", "-no-user-config", "-no-reboot"].map(str::to_owned));
    arguments.extend(matches.get_many::<String>("more").into_iter().flatten().cloned());
    Ok(arguments)
}

/// The files of a folder and of those in it, by name.
fn files(folder: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if path.is_file() {
            found.push((name, path));
        } else if entry.file_type()?.is_dir() {
            let inner = files(&path)?.into_iter();
            found.extend(inner.map(|(inner, path)| (format!("{name}/{inner}"), path)));
        }
    }
    found.sort();
    Ok(found)
}

/// QEMU ends a value at a comma, unless there are two.
fn quoted(path: &Path) -> String {
    path.display().to_string().replace(',', ",,")
}
