//! Prepares the guest's mounts, drivers and devices before the node starts.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _};
use std::net::Shutdown;
use std::os::unix::fs::lchown;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::kmod::{ModuleInitFlags, finit_module};
use nix::mount::{MsFlags, mount, umount};
use tokio::net::UnixStream;

use super::node::USER;
use super::{HOST, STATE, read};
use crate::say;

/// Kernel modules, one path per line, in load order.
const MODULES: &str = "/etc/zipnet/modules";
/// The measured kernel command line.
const PARAMETERS: &str = "/etc/zipnet/cmdline";
/// The serial number that identifies the state disk.
const STATE_SERIAL: &str = "zipnet-state";
/// The configfs entry through which the node asks for quotes.
const QUOTE_ENTRY: &str = "/sys/kernel/config/tsm/report/zipnet";
/// The entry for the quote that the control channel offers.
pub(crate) const HOST_QUOTE_ENTRY: &str = "/sys/kernel/config/tsm/report/host";

/// Prepares everything that does not depend on the host's files.
pub(crate) fn prepare() -> Result<(), String> {
    for (kind, target) in [("proc", "/proc"), ("sysfs", "/sys"), ("devtmpfs", "/dev")] {
        attach(kind, kind, target, MsFlags::empty())?;
    }
    check_kernel()?;
    load_modules()?;
    attach("configfs", "configfs", "/sys/kernel/config", MsFlags::empty())?;
    grant_quotes().map_err(|reason| format!("give the node access to quotes: {reason}"))?;
    sysctl("net/ipv4/ip_unprivileged_port_start", "0")?;
    fs::create_dir_all(HOST).map_err(|reason| format!("create {HOST}: {reason}"))?;
    mount_state()
}

/// Stops the kernel from writing to the console, which the host reads. A stack trace shows registers, and these can hold
/// keys once the node runs.
pub(crate) fn close_kernel_console() -> Result<(), String> {
    sysctl("kernel/printk", "0")
}

pub(crate) fn release_state() {
    nix::unistd::sync();
    if let Err(reason) = umount(STATE)
        && reason != Errno::EINVAL
    {
        say(&format!("failed to unmount the state disk: {reason}"));
    }
}

/// Opens the control port. The host announces its name shortly after the driver has started.
pub(crate) async fn open_control_port() -> Result<UnixStream, String> {
    for _ in 0..100 {
        if let Some(device) = find_device("/sys/class/virtio-ports", "name", zipnet_channel::PORT) {
            return bridge(&device).map_err(|reason| format!("open the control port: {reason}"));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Err("find the control port: boot this image with zipnet-tdx of the same release or a newer one"
        .to_owned())
}

/// Connects the port to a socket, with blocking copies. Tokio's pipes cannot drive a port directly: they take a short read
/// to mean that no more data is waiting.
fn bridge(device: &Path) -> io::Result<UnixStream> {
    let port = OpenOptions::new().read(true).write(true).open(device)?;
    let (socket, ours) = std::os::unix::net::UnixStream::pair()?;
    thread::spawn(move || {
        // A read would fail until the host is connected, whereas a write waits for it.
        io::copy(&mut (&socket).take(1), &mut &port)?;
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &socket, &mut &port));
            drop(io::copy(&mut &port, &mut &socket));
            socket.shutdown(Shutdown::Both)
        })
    });
    ours.set_nonblocking(true)?;
    UnixStream::from_std(ours)
}

fn attach(source: impl AsRef<Path>, kind: &str, target: &str, flags: MsFlags) -> Result<(), String> {
    let source = source.as_ref();
    mount(Some(source), target, Some(kind), flags | MsFlags::MS_NOSUID, None::<&str>)
        .map_err(|reason| format!("mount {} at {target}: {reason}", source.display()))
}

fn sysctl(name: &str, value: &str) -> Result<(), String> {
    fs::write(format!("/proc/sys/{name}"), value).map_err(|reason| format!("set {name}: {reason}"))
}

/// The image's loader ignores parameters from the host only in a trust domain; this check applies everywhere. It also
/// catches a new kernel on which the measured parameters no longer disable the ACPI interpreter.
fn check_kernel() -> Result<(), String> {
    let (given, expected) = (read("/proc/cmdline")?, read(PARAMETERS)?);
    let (given, expected) = (given.trim(), expected.trim());
    if given != expected {
        return Err(format!("boot with the kernel parameters {given:?}: the image requires {expected:?}"));
    }
    if Path::new("/sys/firmware/acpi").exists() {
        return Err("boot safely: the kernel has run the host's ACPI code".to_owned());
    }
    Ok(())
}

/// A driver does not load without its device. In an emulated guest, that applies to the TDX driver.
fn load_modules() -> Result<(), String> {
    for path in read(MODULES)?.lines() {
        let module = File::open(path).map_err(|reason| format!("open {path}: {reason}"))?;
        match finit_module(&module, c"", ModuleInitFlags::empty()) {
            Ok(()) => {}
            Err(Errno::ENODEV) if path.ends_with("/tdx-guest.ko") => say("this is not a trust domain"),
            Err(reason) => say(&format!("{path} is not loaded: {reason}")),
        }
    }
    Ok(())
}

/// Only root can create configfs entries, so the node gets one in advance. An emulated guest has nothing to grant.
fn grant_quotes() -> io::Result<()> {
    let device = Path::new("/dev/tdx_guest");
    if device.exists() {
        give_to_node(device)?;
        fs::create_dir(HOST_QUOTE_ENTRY)?;
        fs::create_dir(QUOTE_ENTRY)?;
        give_to_node(&Path::new(QUOTE_ENTRY).join("inblob"))?;
    }
    Ok(())
}

fn mount_state() -> Result<(), String> {
    // The host writes the disk: a link on it must not lead to /proc or /sys.
    let flags = MsFlags::MS_NODEV | MsFlags::MS_NOEXEC | MsFlags::from_bits_retain(nix::libc::MS_NOSYMFOLLOW);
    // An image that was built without the disk driver finds none.
    if let Some(disk) = find_device("/sys/block", "serial", STATE_SERIAL) {
        attach(&disk, "ext4", STATE, flags)?;
        say(&format!("state: on {}", disk.display()));
    } else {
        attach("tmpfs", "tmpfs", STATE, flags)?;
        say("state: in memory, and lost when the guest ends");
    }
    // A new disk belongs to root, and so does one from an image whose node ran as root.
    give_to_node(Path::new(STATE)).map_err(|reason| format!("give {STATE} to the node's user: {reason}"))
}

/// Changes the owner recursively, without following links.
fn give_to_node(path: &Path) -> io::Result<()> {
    lchown(path, Some(USER), Some(USER))?;
    if fs::symlink_metadata(path)?.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| give_to_node(&entry?.path()))?;
    }
    Ok(())
}

/// The device file of the member of a sysfs `class` whose `attribute` has this value.
fn find_device(class: &str, attribute: &str, value: &str) -> Option<PathBuf> {
    let matches = |device: &fs::DirEntry| {
        fs::read_to_string(device.path().join(attribute)).is_ok_and(|text| text.trim() == value)
    };
    let device = fs::read_dir(class).ok()?.flatten().find(matches)?;
    Some(Path::new("/dev").join(device.file_name()))
}
