//! The library and `zipnet tail` against an instance that gates its clients.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use tokio::runtime::Runtime;
use tokio::time::timeout;
use zipnet::{Config, ConnectError, Outcome, Publisher, Reader, Refusal};
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_tdx::date::Date;
use zipnet_transport::attestation::now;

use super::{Fixture, KERNEL, NEW, OLD, ROOT, trust};
use crate::support::kernel::Kernel;
use crate::support::{
    Instance, NAME, Node, PATIENCE, Process, REFUSED_FOR, WITHIN_REFUSED_FOR, patient, secret_of, variables,
    zipnet,
};

fn config(bootstrap: &Node) -> Config {
    let bare = variables([("ZIPNET_INSTANCE", NAME), ("DANGER_ZIPNET_TEST", "true")]);
    let config = Config::from_variables(&bare)
        .unwrap()
        .proxy("none")
        .unwrap()
        .bootstrap(bootstrap.peer.parse().unwrap());
    config.listen("127.0.0.1:0".parse().unwrap()).connect_timeout(PATIENCE)
}

fn secret(name: &str) -> NodeSecret {
    NodeSecret::from_text(&secret_of(name), &zipnet_core::types::instance::Instance::new(NAME).unwrap())
}

#[track_caller]
fn assert_refused(error: &ConnectError) {
    assert!(matches!(error, ConnectError::Refused { reason: Refusal::Attestation, .. }), "{error}");
}

/// Publishes `text` through `publisher`, and waits until `reader` has it.
async fn publish_and_read(publisher: &Publisher, reader: &mut Reader, text: &str) {
    let read = async {
        assert_eq!(publisher.send(text).await.unwrap().await.outcome, Outcome::Landed);
        loop {
            let Ok(broadcast) = reader.next().await.unwrap() else { continue };
            if broadcast.messages.iter().any(|message| message.trimmed() == text.as_bytes()) {
                return;
            }
        }
    };
    timeout(PATIENCE, read).await.unwrap();
}

#[test]
fn gated_clients_publish_and_read_with_quotes_only() {
    let desk = Fixture::new(1, &[NEW]);
    let (old, new) = (desk.guest(OLD), desk.guest(NEW));
    let instance = Instance::start(2, |node| {
        patient(node);
        desk.enrol(node, &new);
    });
    let server = &instance.servers[0];
    let attested = |guest: &Kernel| {
        config(server).tdx_attestation().trust_for_tests(trust(&desk.path("root"), guest.root.path()))
    };
    // Its timeout runs beside the rest.
    let peer = server.peer.clone();
    let tail = std::thread::spawn(move || {
        zipnet(&[
            "tail",
            "--instance",
            NAME,
            "--bootstrap",
            &peer,
            "--listen",
            "127.0.0.1:0",
            WITHIN_REFUSED_FOR,
        ])
    });
    Runtime::new().unwrap().block_on(async {
        let publisher = Publisher::connect(attested(&new)).await.unwrap();
        let mut reader = Reader::connect(attested(&new)).await.unwrap();
        publish_and_read(&publisher, &mut reader, "from a guest").await;

        let error = Reader::connect(attested(&old).connect_timeout(REFUSED_FOR)).await.unwrap_err();
        assert_refused(&error);
    });

    let refused = tail.join().unwrap();
    refused.assert_code(1).assert_stderr("this reader presents no attestation evidence");
    let error = refused.stderr.lines().find(|line| line.starts_with("error")).unwrap();
    assert!(
        error.contains("ZIPNET_ATTESTATION=tdx") && error.contains("ZIPNET_GATED_READERS=false"),
        "{error}"
    );
}

#[test]
fn exempt_readers_read_but_get_no_rights_of_a_client() {
    let desk = Fixture::new(1, &[NEW]);
    let guest = desk.guest(NEW);
    let instance = Instance::start(2, |node| {
        patient(node);
        desk.enrol(node, &guest);
        if node.role != "client" {
            node.set("ZIPNET_GATED_READERS", "false");
        }
    });
    let (server, aggregator) = (&instance.servers[0], &instance.aggregator);
    Runtime::new().unwrap().block_on(async {
        let attested = trust(&desk.path("root"), guest.root.path());
        let publisher = Publisher::connect(config(server).tdx_attestation().trust_for_tests(attested));
        let mut reader = Reader::connect(config(server)).await.unwrap();
        publish_and_read(&publisher.await.unwrap(), &mut reader, "for all to read").await;

        // It links as a reader would, and is refused when it asks to be registered.
        let unattested = async {
            let error = match Publisher::connect(config(aggregator).connect_timeout(REFUSED_FOR)).await {
                Ok(mut publisher) => publisher.ready().await.unwrap_err(),
                Err(error) => error,
            };
            assert_refused(&error);
        };

        // The secret of a registered client does not work without evidence. `Reader::connect` would not use it.
        let outside = async |node: &Node| {
            let outside = config(node).secret(secret(&instance.clients[0].name));
            let outside = outside.state_dir(&desk.path(&node.name)).connect_timeout(REFUSED_FOR);
            assert_refused(&Reader::connect_alone(outside).await.unwrap_err());
        };
        tokio::join!(unattested, outside(server), outside(aggregator));
    });
}

const PROGRAM: &str = "attestation::library::a_program_reads_the_environment_of_an_image";

/// In a process that was started as the program of an image, runs a publisher until the process is killed.
#[expect(clippy::print_stderr, reason = "the test reads it")]
fn be_the_program() {
    let set = |name| std::env::var_os(name).map(PathBuf::from);
    let (Some(root), Some(kernel)) = (set(ROOT), set(KERNEL)) else { return };
    let config = Config::from_env().unwrap().trust_for_tests(trust(&root, &kernel)).connect_timeout(PATIENCE);
    Runtime::new().unwrap().block_on(async {
        let config = config.on_warning(|warning| eprintln!("warning: {warning}"));
        let mut publisher = Publisher::connect(config).await.unwrap();
        publisher.ready().await.unwrap();
        eprintln!("program is ready");
        std::future::pending::<()>().await;
    });
}

#[test]
fn a_program_reads_the_environment_of_an_image() {
    be_the_program();
    let desk = Fixture::new(1, &[NEW]);
    let guest = desk.guest(NEW);
    // The nodes keep the first manifest.
    fs::copy(desk.path("manifest.json"), desk.path("first.json")).unwrap();
    let instance = Instance::start(2, |node| {
        desk.enrol(node, &guest);
        node.set("ZIPNET_MANIFEST", desk.text("first.json"));
        if node.role == "aggregator" {
            node.set("RUST_LOG", "info,zipnet_node::links=debug");
        }
    });
    let server = &instance.servers[0];
    let node_env = format!(
        "ZIPNET_INSTANCE={NAME}\nZIPNET_BOOTSTRAP={}\nZIPNET_LISTEN=127.0.0.1:0\nZIPNET_ATTESTATION=none\nPATH=/\n",
        server.peer
    );
    fs::write(desk.path("node.env"), node_env).unwrap();
    fs::write(desk.path("zipnet-secret"), secret_of("program")).unwrap();
    let manifest = desk.path("manifest.json");
    let mut environment = desk.gate();
    environment.extend(variables([
        (ROOT, &desk.text("root")),
        (KERNEL, &guest.root.path().display().to_string()),
        ("ZIPNET_ATTESTATION", "tdx"),
        ("ZIPNET_STATE_DIR", &desk.text("state")),
        ("ZIPNET_CONFIG", &desk.text("node.env")),
        ("CREDENTIALS_DIRECTORY", &desk.text("")),
    ]));
    let mut command = Command::new(std::env::current_exe().unwrap());
    let program = Process::start("program", command.args([PROGRAM, "--exact", "--nocapture"]), &environment);
    program.wait_text("line 5: PATH is ignored");
    // It is admitted, so the variable has won over the file's `none`.
    program.wait_text("program is ready");
    let peer = Identity::from_secret(&secret("program")).peer().short();
    instance
        .aggregator
        .process()
        .wait_for(0, "the identity of the credential", |line| line.raw.contains(&peer));

    fs::write(&manifest, "{").unwrap();
    program.wait_text("keeps its previous manifest and collateral");
    fs::copy(desk.path("first.json"), &manifest).unwrap();
    desk.release(Date(now().0 - 100), &[OLD]);
    program.wait_text("measurement-unknown");
}
