//! Attestation as operators enable it, with files, settings and processes. The processes trust a simulated vendor
//! instead of Intel, and are otherwise the shipped code.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod gated;
mod library;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;
use zipnet_core::signatures::attestation::{BootKey, Prover, report_data};
use zipnet_core::types::id::Role;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::{Address, Channel, Connection, Link};
use zipnet_process::{flags, process};
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::measurement::{Measurement, ReportData};
use zipnet_tdx::verifier::Verifier;
use zipnet_tdx_mock::platform::{Build, FMSPC, Guest, Machine};
use zipnet_tdx_mock::vendor::{Bulletin, Vendor};
use zipnet_transport::attestation::{Trust, now};
use zipnet_transport::network::QuicConnection;
use zipnet_transport::platform::Platform;
use zipnet_transport::platform::service::{self, Service};

use crate::support::attacker::{Attacker, address, hear, try_say};
use crate::support::kernel::Kernel;
use crate::support::{
    Instance, Line, Node, Process, cpu_turn, run, server_variables, until, until_fits, variables,
};

const OLD: Measurement = Measurement([0x11; 48]);
const NEW: Measurement = Measurement([0x22; 48]);

/// Extra variables for a node process: the root certificate that it trusts, and the folder of its simulated kernel.
const ROOT: &str = "TEST_ROOT";
const KERNEL: &str = "TEST_KERNEL";
const ROLE: &str = "TEST_ROLE";
/// The subcommand that it runs, if any.
const COMMAND: &str = "TEST_COMMAND";

/// The test that runs as a node when the test binary executes itself.
const NODE: &str = "attestation::an_instance_that_is_gated_throughout_follows_its_manifest";

/// If this process was started as a node, runs one that trusts a simulated vendor, and does not return.
fn be_a_node() {
    let set = |name| std::env::var_os(name).map(PathBuf::from);
    let (Some(role), Some(root), Some(kernel)) = (set(ROLE), set(ROOT), set(KERNEL)) else { return };
    let role = Role::ALL.into_iter().find(|known| role.as_os_str() == known.name()).unwrap();
    let matches = flags::command(role)
        .get_matches_from([flags::binary(role)].into_iter().chain(std::env::var(COMMAND)));
    let code = process::act(role, &matches, &trust(&root, &kernel));
    std::process::exit(code.into());
}

/// The simulated vendor's root in this file, and the simulated kernel in this folder.
fn trust(root: &Path, kernel: &Path) -> Trust {
    let service = Service::Unix(kernel.join("no.socket"));
    let platform = Platform { root: kernel.to_owned(), service, report: service::report };
    #[expect(clippy::disallowed_methods, reason = "a test may have a root of its own")]
    let verifier = Verifier::new(fs::read(root).unwrap());
    Trust { verifier, platform: Some(Arc::new(platform)) }
}

/// The files that operators make with `zipnet-tdx` and fetch from Intel.
struct Fixture {
    folder: TempDir,
    key: String,
    vendor: Vendor,
}

impl Fixture {
    /// Collateral is valid for 30 days, and is so many days old. The manifest has admitted `images` for a day.
    fn new(age_days: u64, images: &[Measurement]) -> Self {
        let (folder, now) = (tempfile::tempdir().unwrap(), now());
        let key =
            tool(&["manifest", "key", "--to", &folder.path().join("release.key").display().to_string()]);
        let vendor = Vendor::new(b"the platforms of these tests", Date(now.0 - 100 * DAY));
        let desk = Self { folder, key: key.trim().to_owned(), vendor };
        fs::create_dir(desk.path("collateral")).unwrap();
        desk.issue_collateral(Date(now.0 - age_days * DAY));
        fs::write(desk.path("root"), desk.vendor.root()).unwrap();
        desk.release(Date(now.0 - DAY), images);
        desk
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn text(&self, name: &str) -> String {
        self.path(name).display().to_string()
    }

    /// Writes the collateral that nodes read.
    fn issue_collateral(&self, issued: Date) {
        let collateral = self.vendor.collateral(&Bulletin::quiet(FMSPC, issued));
        fs::write(self.path("collateral/standard.json"), collateral).unwrap();
    }

    /// Signs the next manifest, which admits these images from `since` on, and replaces the file with it.
    fn release(&self, since: Date, images: &[Measurement]) {
        let (draft, manifest, releases) =
            (self.text("draft.json"), self.text("manifest.json"), self.text("releases.json"));
        let until = now().after(365 * DAY);
        let entries = images.iter().map(|image| {
            let label = format!("v{}", image.0[0]);
            json!({ "label": label, "mr_td": image, "not_before": since, "not_after": until })
        });
        fs::write(&releases, entries.collect::<Value>().to_string()).unwrap();
        let since = since.to_string();
        let mut new = vec!["manifest", "new", "--releases", &releases, "--at", &since];
        if self.path("manifest.json").exists() {
            new.extend(["--from", &manifest]);
        }
        let mut value: Value = serde_json::from_str(&tool(&new)).unwrap();
        // The releases of the previous manifest are withdrawn.
        let all = value["releases"].as_array_mut().unwrap();
        all.drain(..all.len() - images.len());
        fs::write(&draft, value.to_string()).unwrap();
        let signed = tool(&["manifest", "sign", &draft, "--secret-file", &self.text("release.key")]);
        fs::write(self.path("signed.json"), signed).unwrap();
        fs::rename(self.path("signed.json"), &manifest).unwrap();
    }

    /// The variables of a node that requires attestation evidence.
    fn gate(&self) -> BTreeMap<String, String> {
        variables([
            ("ZIPNET_MANIFEST", &self.text("manifest.json")),
            ("ZIPNET_RELEASE_KEY", &self.key),
            ("ZIPNET_COLLATERAL", &self.text("collateral")),
        ])
    }

    /// A kernel on a simulated machine, in a guest that runs this image.
    fn guest(&self, image: Measurement) -> Kernel {
        let machine = Machine::new(&self.vendor, "machine", Build::default());
        Kernel::start("tdx_guest", "1", move |asked| machine.quote(&Guest::new(image), asked))
    }

    /// Makes a node run in this guest, and trust the simulated vendor.
    fn place(&self, node: &mut Node, guest: &Kernel) {
        let own = std::env::current_exe().unwrap();
        node.program = Some((own, vec![NODE, "--exact", "--nocapture"]));
        node.variables.extend(variables([
            (ROLE, node.role),
            (ROOT, &self.text("root")),
            (KERNEL, &guest.root.path().display().to_string()),
            ("ZIPNET_ATTESTATION", "tdx"),
        ]));
    }

    /// Like `place`, in an instance that requires evidence from every node.
    fn enrol(&self, node: &mut Node, guest: &Kernel) {
        self.place(node, guest);
        node.variables.extend(self.gate());
        if node.role != "client" {
            node.set("ZIPNET_GATED_CLIENTS", "true");
        }
    }
}

fn tool(arguments: &[&str]) -> String {
    let ended = run("zipnet-tdx", arguments, &BTreeMap::new());
    assert_eq!(ended.code, 0, "{arguments:?}: {}", ended.stderr);
    ended.stdout
}

#[test]
fn what_is_wrong_with_manifest_or_collateral_is_said_before_a_node_starts() {
    type Spoil = fn(&Fixture, &mut BTreeMap<String, String>);
    let cases: [(Spoil, &str); 15] = [
        (
            |_, all| drop(all.remove("ZIPNET_RELEASE_KEY")),
            "ZIPNET_RELEASE_KEY is not: set ZIPNET_RELEASE_KEY=HEX as well",
        ),
        (
            |_, all| drop(all.remove("ZIPNET_ATTESTATION")),
            "ZIPNET_ATTESTATION is not: set ZIPNET_ATTESTATION=tdx|none as well",
        ),
        (
            |_, all| drop(all.insert("ZIPNET_RELEASE_KEY".into(), "ab".repeat(32))),
            "manifest.json: manifest-key: have signed by ",
        ),
        (
            |desk, _| fs::remove_file(desk.path("manifest.json")).unwrap(),
            "manifest.json cannot be read: No such file",
        ),
        (
            |desk, _| fs::write(desk.path("manifest.json"), "{").unwrap(),
            "manifest.json: failed to read the manifest: EOF",
        ),
        (
            |desk, _| fs::rename(desk.path("draft.json"), desk.path("manifest.json")).unwrap(),
            "manifest.json: manifest-unsigned: ",
        ),
        (
            |desk, _| {
                let signed = fs::read_to_string(desk.path("manifest.json")).unwrap();
                fs::write(desk.path("manifest.json"), signed.replace("\"v34\"", "\"v35\"")).unwrap();
            },
            "manifest.json: manifest-signature: ",
        ),
        (|desk, _| desk.release(now().after(DAY), &[NEW]), "clock-turned-back: "),
        (
            |desk, _| fs::remove_dir_all(desk.path("collateral")).unwrap(),
            "collateral cannot be read: No such file",
        ),
        (
            |_, all| drop(all.insert("ZIPNET_COLLATERAL".into(), "/dev/null".into())),
            "ZIPNET_COLLATERAL=/dev/null cannot be read: Not a dir",
        ),
        (
            |desk, _| {
                fs::rename(desk.path("collateral/standard.json"), desk.path("collateral/early.json")).unwrap()
            },
            "collateral has no collateral that is in force: fetch it",
        ),
        (
            |desk, _| fs::write(desk.path("collateral/other.json"), "{}").unwrap(),
            "other.json: failed to read collateral: ",
        ),
        (
            |desk, _| fs::create_dir(desk.path("collateral/other.json")).unwrap(),
            "other.json cannot be read: it is not a regular file",
        ),
        (
            |desk, _| desk.issue_collateral(Date(now().0 - 31 * DAY)),
            "collateral-expired: have TCB info, valid before ",
        ),
        (|desk, _| desk.issue_collateral(now().after(DAY)), "collateral-from-the-future: "),
    ];
    let state = tempfile::tempdir().unwrap();
    let settings = |desk: &Fixture| {
        let mut all = server_variables("server-1", &state.path().join("state"));
        all.extend(variables([("ZIPNET_ATTESTATION", "none")]));
        all.extend(desk.gate());
        all
    };
    let check = |desk: &Fixture, spoil: Spoil| {
        let (mut all, root) = (settings(desk), desk.text("root"));
        all.extend(variables([
            (ROLE, "server"),
            (COMMAND, "check"),
            (ROOT, &root),
            (KERNEL, &desk.text("none")),
        ]));
        spoil(desk, &mut all);
        let mut own = std::process::Command::new(std::env::current_exe().unwrap());
        Process::start("server", own.args([NODE, "--exact", "--nocapture"]), &all)
    };
    for (spoil, sentence) in cases {
        let desk = Fixture::new(1, &[NEW]);
        let mut process = check(&desk, spoil);
        process.wait_text(sentence);
        process.assert_exits(78);
        assert!(!state.path().join("state").exists(), "nothing was written");
    }
    let desk = Fixture::new(1, &[NEW]);
    check(&desk, |_, _| {}).assert_exits(0);
    // The shipped binary trusts only Intel's root.
    run("server", &["check"], &settings(&desk))
        .assert_stderr("standard.json: foreign-root: ")
        .assert_code(78);
}

#[test]
fn an_instance_that_is_gated_throughout_follows_its_manifest() {
    be_a_node();
    let desk = Fixture::new(1, &[OLD, NEW]);
    let (old, new) = (desk.guest(OLD), desk.guest(NEW));
    let mut instance =
        Instance::new(2, |node| desk.enrol(node, if node.name == "server-3" { &old } else { &new }));
    instance.start_all();
    let judging = instance.servers[0].process().wait_event("judging-by");
    assert!(
        judging.message.contains("manifest 1, which admits v17, v34; collateral for "),
        "{}",
        judging.raw
    );
    let evidence = |node: &Node| node.data("/status")["evidence"].as_array().cloned().unwrap_or_default();
    let runs =
        |release: &str, node: &Node| evidence(node).iter().filter(|one| one["release"] == release).count();
    let counts = || ["v34", "v17"].map(|release| runs(release, &instance.servers[0]));
    until_fits("the evidence of all servers", counts, |counts| *counts == [2, 1]);

    // A server with the committee secret but no evidence is refused, and so is a client without evidence.
    let (server, client) = (&instance.servers[0], &instance.clients[0]);
    let aggregator = &instance.aggregator;
    for (node, name, asks) in
        [(server, "silent-server", server), (client, "client-4", server), (client, "client-5", aggregator)]
    {
        let mut silent = node.sibling(name);
        silent.program = None;
        for name in [
            ROLE,
            ROOT,
            KERNEL,
            "ZIPNET_MANIFEST",
            "ZIPNET_RELEASE_KEY",
            "ZIPNET_COLLATERAL",
            "ZIPNET_GATED_CLIENTS",
        ] {
            silent.variables.remove(name);
        }
        silent.set("ZIPNET_ATTESTATION", "none");
        silent.set("ZIPNET_BOOTSTRAP", asks.peer.clone());
        silent.begin();
        silent.process().wait_text("attestation none: this node presents no attestation evidence");
        let refused = silent.process().wait_event("refused-by-peer");
        assert_eq!(refused.field("reason"), Some("attestation;"), "{}", refused.raw);
        silent.stop();
    }

    // A truncated manifest changes nothing. A complete one withdraws the old image.
    let manifest = fs::read_to_string(desk.path("manifest.json")).unwrap();
    fs::write(desk.path("manifest.json"), &manifest[..manifest.len() / 2]).unwrap();
    let warned = instance.servers[0].process().wait_text("keeps its previous manifest and collateral");
    assert_eq!((warned.event.as_str(), warned.level.as_str()), ("warning", "WARN"), "{}", warned.raw);
    instance.wait_rounds(1);
    fs::write(desk.path("manifest.json"), &manifest).unwrap();
    desk.release(Date(now().0 - 100), &[NEW]);
    for server in &instance.servers[..2] {
        server.process().wait_text("verifying evidence against manifest 2, which admits v34;");
        server.process().wait_for(0, "the old image is refused", |line: &Line| {
            line.event == "evidence-rejected" && line.message.contains("reason=measurement-unknown")
        });
    }
    instance.servers[2].process().wait_event("refused-by-peer");
    let told = until("status names it", || {
        let (_, table) = instance.servers[0].page("/status?table")?;
        table.contains("is refused: measurement-unknown").then_some(table)
    });
    assert!(told.contains("runs v34, UpToDate"), "{told}");
    assert!(instance.servers[0].metric("zipnet_attestation_rejected_total", "measurement-unknown") > 0);

    // The server's host upgrades to the new image.
    let late = &mut instance.servers[2];
    late.stop();
    desk.place(late, &new);
    late.start();
    instance.wait_rounds(2);
    until("all servers run the new image", || (runs("v34", &instance.servers[0]) == 3).then_some(()));
    for node in instance.nodes_mut() {
        node.stop();
    }

    // The stored record of the newest manifest prevents a rollback to an older one.
    fs::write(desk.path("manifest.json"), &manifest).unwrap();
    let first = &mut instance.servers[0];
    first.begin();
    first.process_mut().assert_exits(78);
    first.process().wait_text("has number 1, but this node has already seen 2; install the newest ones");
}

#[test]
fn operators_are_told_before_evidence_ends() {
    let desk = Fixture::new(20, &[NEW]);
    let guest = desk.guest(NEW);
    let mut instance = Instance::new(0, |node| {
        desk.place(node, &guest);
        node.variables.extend(desk.gate());
    });
    let server = &mut instance.servers[0];
    server.start();
    let warned = server.process().wait_text("days the evidence of");
    assert!(warned.message.contains("will be refused: collateral-expired"), "{}", warned.raw);
    until("status says it", || {
        let (_, table) = server.page("/status?table")?;
        table.contains("note: in 9 days the evidence of").then_some(())
    });
    assert_eq!(server.metric("zipnet_evidence_ending", "collateral-expired"), 1);

    // Fresh collateral causes no warning.
    desk.issue_collateral(Date(now().0 - DAY));
    until("nothing ends any more", || (server.metric("zipnet_evidence_ending", "") == 0).then_some(()));
    server.stop();
}

/// An unregistered peer that claims to be a client, and has a genuine quote.
struct Stranger {
    attacker: Attacker,
    boot: BootKey,
    quote: Vec<u8>,
}

impl Stranger {
    /// Binds its own loopback address.
    fn new(machine: &Machine, number: u8, image: Measurement) -> Self {
        let from = Ipv4Addr::new(127, 0, 1, number);
        let attacker = Attacker::from(from, &format!("stranger {number}"), Role::Client, None);
        let boot = BootKey::from_seed(&[number; 32]);
        let data = ReportData(report_data(&attacker.own.instance, &attacker.own.peer, &boot.public()));
        Self { attacker, boot, quote: machine.quote(&Guest::new(image), &data) }
    }

    /// Sends a hello with evidence that is valid for this connection.
    fn greet(&self, connection: &QuicConnection) {
        let (exporter, peer, verifier) = (connection.exporter(), self.attacker.own.peer, connection.peer());
        let link = Prover { exporter: &exporter, role: Role::Client, peer: &peer, verifier: &verifier };
        let mut hello = self.attacker.hello(connection);
        hello.attestation = Some(self.boot.evidence(&link, &self.quote).encode());
        try_say(connection, &Frame::Hello(Box::new(hello)));
    }

    /// The time from the first packet to the welcome.
    async fn enter(&self, to: &Address) -> Duration {
        let began = Instant::now();
        let connection = self.attacker.dial(to).await;
        self.greet(&connection);
        loop {
            let (channel, frame) = hear(&connection).await.unwrap();
            if channel == Channel::Control && matches!(Frame::decode(&frame), Ok(Frame::Welcome)) {
                return began.elapsed();
            }
        }
    }
}

/// Repeatedly presents a genuine quote of an unreleased image. Each costs the node a verification.
///
/// Only the holders of a permit dial. On a slow machine, 200 handshakes at once would all time out, and no quote would arrive.
async fn show_quotes(machine: Arc<Machine>, number: u8, to: Address, handshakes: Arc<Semaphore>) {
    let stranger = Stranger::new(&machine, number, OLD);
    loop {
        let permit = handshakes.acquire().await.unwrap();
        let Ok(connection) = stranger.attacker.link.dial(&to).await else { continue };
        stranger.greet(&connection);
        // The node's hello shows that its end of the handshake is complete too.
        drop((connection.receive().await, permit));
        while connection.receive().await.is_ok() {}
    }
}

/// Prints the times with `cargo test moments -- --nocapture`.
#[test]
#[expect(clippy::print_stderr, reason = "whoever measures wants to read it")]
fn whoever_shows_a_quote_is_welcome_within_moments() {
    let _turn = cpu_turn();
    let desk = Fixture::new(1, &[NEW]);
    let guest = desk.guest(NEW);
    let mut instance = Instance::new(0, |node| desk.enrol(node, &guest));
    let server = &mut instance.servers[0];
    server.start();
    let to = address(server);
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let machine = Machine::new(&desk.vendor, "another", Build::default());
    let strangers: Vec<_> = (1..=200).map(|number| Stranger::new(&machine, number, NEW)).collect();
    let median = || {
        let mut taken: Vec<_> =
            strangers.iter().map(|stranger| runtime.block_on(stranger.enter(&to))).collect();
        taken.sort_unstable();
        taken[taken.len() / 2]
    };
    // The second time, the node remembers its verdicts.
    let (judged, known) = (median(), median());
    eprintln!("median of 200 starts: {judged:?} with a quote that is new, {known:?} with one that is known");
    assert!(judged < Duration::from_secs(1), "{judged:?}");
}

#[test]
fn strangers_with_quotes_cost_no_rounds() {
    const STRANGERS: u8 = 200;
    const PERIOD: Duration = Duration::from_millis(300);
    let _turn = cpu_turn();
    let desk = Fixture::new(1, &[NEW]);
    let guest = desk.guest(NEW);
    let instance = Instance::start(2, |node| {
        desk.enrol(node, &guest);
        // Rounds get the default deadline.
        node.variables.remove("ZIPNET_ROUND_DEADLINE");
    });
    let server = &instance.servers[0];
    let abandoned = || server.metric("zipnet_rounds_abandoned_total", "");
    let finalized = || server.metric("zipnet_rounds_finalized_total", "");
    let abandoned_before = abandoned();

    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let machine = Arc::new(Machine::new(&desk.vendor, "another", Build::default()));
    let (to, handshakes) = (address(server), Arc::new(Semaphore::new(16)));
    let strangers = (1..=STRANGERS).map(|number| {
        runtime.spawn(show_quotes(Arc::clone(&machine), number, to.clone(), Arc::clone(&handshakes)))
    });
    let strangers: Vec<_> = strangers.collect();
    let judged = || server.metric("zipnet_attestation_rejected_total", "measurement-unknown");
    until("the flood", || (judged() > 0).then_some(()));
    let (began, verdicts_before, rounds_before) = (Instant::now(), judged(), finalized());
    let (verdicts, rounds) = until("100 verdicts and ten rounds", || {
        let (verdicts, rounds) = (judged() - verdicts_before, finalized() - rounds_before);
        (verdicts > 100 && rounds >= 10).then_some((verdicts, rounds))
    });
    let (took, lost) = (began.elapsed(), abandoned() - abandoned_before);
    assert!(!strangers.iter().any(|stranger| stranger.is_finished()), "a stranger has failed");
    assert_eq!(lost, 0, "rounds were abandoned");
    // Slow rounds are the machine's doing if the verdicts were slow too. A round that had to queue behind the strangers
    // would take at least one verdict for each of them.
    let keeps_pace = took <= PERIOD * 3 * u32::try_from(rounds).unwrap();
    let overtakes_strangers = verdicts < rounds * u64::from(STRANGERS);
    assert!(keeps_pace || overtakes_strangers, "{rounds} rounds and {verdicts} verdicts in {took:?}");
}
