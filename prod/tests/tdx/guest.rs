//! `zipnet-tdx image boot`, with a stand-in for QEMU. The test plays the guest's init process, in front of a real
//! server. `tdx/image/test` covers real guests.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::sync::Arc;

use nix::sys::signal::Signal;
use tempfile::TempDir;
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use zipnet_channel::guest::{Access, Channel, Phase};

use crate::support::{Process, server_variables, until, variables, zipnet};

const IMAGE: &str = "ID=zipnet\nZIPNET_CONTROL_PORT=org.zipnet.control";
const ARGUMENTS: &str = "bin/qemu-system-x86_64.args";

struct Host(TempDir);

impl Host {
    fn new(image: &str) -> Self {
        let host = Self(TempDir::new().unwrap());
        host.write("image/image.efi", image);
        host.write("host/node.env", "first");
        fs::create_dir(host.path("bin")).unwrap();
        let qemu = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/qemu");
        symlink(qemu, host.path("bin/qemu-system-x86_64")).unwrap();
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn text(&self, name: &str) -> String {
        self.path(name).display().to_string()
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn wait_for(&self, name: &str, text: Option<&str>) {
        until(name, || (fs::read_to_string(self.path(name)).ok().as_deref() == text).then_some(()));
    }

    fn boot(&self, options: &[&str]) -> Process {
        let (image, host, state) = (self.text("image"), self.text("host"), self.text("state"));
        let arguments =
            [&["image", "boot", &image, "--host", &host, "--state-dir", &state], options].concat();
        Process::of("zipnet-tdx", &arguments, &variables([("PATH", &(self.text("bin") + ":/usr/bin:/bin"))]))
    }

    fn qemu_arguments(&self) -> String {
        until("QEMU starts", || fs::read_to_string(self.path(ARGUMENTS)).ok())
    }

    /// Opens the guest's end of the channel, and waits until the host starts the node.
    fn connect(&self, runtime: &Runtime) -> Arc<Channel> {
        let arguments = self.qemu_arguments();
        let socket =
            arguments.split(' ').find_map(|word| word.strip_prefix("socket,id=control,path=")).unwrap();
        let access = Access {
            files: self.path("guest/files"),
            admin_socket: self.path("guest/node/admin.sock"),
            audit: self.path("guest/audit"),
            quote_entry: self.path("guest/tsm"),
            measured: ["ZIPNET_AGGREGATOR".to_owned()].into(),
        };
        runtime.block_on(async {
            let channel = Channel::serve(UnixStream::connect(socket).await.unwrap(), access);
            assert_eq!(channel.reached(Phase::Running).await, Phase::Running);
            channel
        })
    }
}

#[test]
fn a_guest_takes_files_and_commands_and_returns_audit_logs_and_its_exit_code() {
    let (host, runtime) = (Host::new(IMAGE), Runtime::new().unwrap());
    (0..40).for_each(|number| host.write(&format!("host/collateral/{number:060}.json"), "old"));
    host.write("guest/tsm/outblob", "a quote");
    let mut boot = host.boot(&["--quote-service", &format!("unix:{}", host.text("qgs")), "--cpus", "3"]);
    let channel = host.connect(&runtime);
    host.wait_for("state/quote.bin", Some("a quote"));
    assert!(host.qemu_arguments().contains(" -smp 3 "));
    assert!(host.qemu_arguments().contains(&format!(r#"{{"path":"{}","type":"unix"}}"#, host.text("qgs"))));
    boot.wait_text("the guest gets no quotes while nothing is listening");
    assert_eq!(fs::read_dir(host.path("guest/files/collateral")).unwrap().count(), 40);

    let mut settings = server_variables("guest", &host.path("guest/node"));
    settings.insert("ZIPNET_AUDIT_LOG".to_owned(), host.text("guest/audit"));
    settings.insert("ZIPNET_FIRST_VOTERS".to_owned(), "1".to_owned());
    let mut node = Process::of("server", &[], &settings);
    let state = host.text("state");
    let tool = |arguments: &[&str]| zipnet(&[arguments, &["--state-dir", &state]].concat());
    tool(&["wait", "leader"]).assert_code(0);
    assert_eq!(tool(&["status", "--format", "json"]).json()["role"], "server");
    for command in ["members", "nodes", "rounds", "refuse"] {
        tool(&[command]).assert_code(0);
    }
    tool(&["approve", &"1".repeat(64)]).assert_code(1).assert_stderr("override ZIPNET_AGGREGATOR");
    tool(&["backup", "--to", &host.text("backup")]).assert_code(1).assert_stderr("not a node's state folder");
    let mut second = host.boot(&["--emulated"]);
    second.wait_text("another process holds it");
    second.assert_exits(1);

    let removed = format!("collateral/{:060}.json", 0);
    host.write("host/node.env", "second");
    host.write("host/release-manifest.json", "new");
    fs::remove_file(host.path("host").join(&removed)).unwrap();
    host.wait_for("guest/files/release-manifest.json", Some("new"));
    host.wait_for(&format!("guest/files/{removed}"), None);
    host.wait_for("guest/files/node.env", Some("first"));

    boot.signal(Signal::SIGTERM);
    runtime.block_on(channel.reached(Phase::Stopping));
    node.stop();
    let log = fs::read_dir(host.path("guest/audit")).unwrap().next().unwrap().unwrap();
    let content = fs::read(log.path()).unwrap();
    channel.exited(77);
    runtime.block_on(channel.reached(Phase::Off));
    fs::remove_file(host.path(ARGUMENTS)).unwrap();
    boot.assert_exits(77);
    assert_eq!(fs::read(host.path("state/audit").join(log.file_name())).unwrap(), content);
    assert!(!host.path("state/admin.sock").exists());
}

#[test]
fn a_guest_that_does_not_boot_or_stop_is_a_failure() {
    let host = Host::new(IMAGE);
    let mut boot = host.boot(&["--emulated", "--within", "100ms"]);
    boot.wait_text("timed out waiting for the guest to boot");
    boot.assert_exits(1);

    let host = Host::new(IMAGE);
    let mut boot = host.boot(&["--emulated"]);
    host.qemu_arguments();
    fs::remove_file(host.path(ARGUMENTS)).unwrap();
    boot.wait_text("the guest ended while booting");
    boot.assert_exits(1);

    let (host, runtime) = (Host::new(IMAGE), Runtime::new().unwrap());
    let mut boot = host.boot(&["--emulated"]);
    let channel = host.connect(&runtime);
    boot.signal(Signal::SIGTERM);
    runtime.block_on(channel.reached(Phase::Stopping));
    boot.signal(Signal::SIGINT);
    boot.wait_text("cut the guest's power");
    boot.assert_exits(1);
}

#[test]
fn mistakes_on_the_host_are_reported_before_the_boot() {
    let host = Host::new(IMAGE);
    host.write("host/committee-secret", "misnamed");
    host.write("raw.img", &"\0".repeat(4096));
    for (disk, message) in
        [("raw.img", "is not a raw ext4 image"), ("none.img", "failed to open the state disk")]
    {
        let mut boot = host.boot(&["--emulated", "--state", &host.text(disk)]);
        boot.wait_text("nodes do not read committee-secret");
        boot.wait_text(message);
        boot.assert_exits(65);
    }
    assert!(!host.path(ARGUMENTS).exists());
}

#[test]
fn an_image_without_a_control_channel_is_refused() {
    let host = Host::new("ID=zipnet");
    let mut boot = host.boot(&["--emulated"]);
    boot.wait_text("has no control channel");
    boot.assert_exits(65);
}
