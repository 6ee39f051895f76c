//! A committee whose servers require attestation evidence from each other. The nodes run on loopback with simulated
//! platforms, and use the shipped files, verifier and settings.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::fs;
use std::future::ready;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio::runtime::Runtime;
use zipnet_core::signatures::attestation::Rejection;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::{ExitCode, Fact};
use zipnet_link::config::{Build, Config};
use zipnet_link::connection::attestation::{Platform, Quoting, Shows};
use zipnet_link::connection::frame::Refusal;
use zipnet_link::event::Event;
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::manifest::{Manifest, Release, ReleaseSecret};
use zipnet_tdx::measurement::{Measurement, ReportData};
use zipnet_tdx::tcb::Status;
use zipnet_tdx::verifier::Verifier;
use zipnet_tdx_mock::platform::{self, FMSPC, Guest, Machine};
use zipnet_tdx_mock::vendor::{Bulletin, Vendor};
use zipnet_transport::attestation::{Criteria, Trust, now};

use crate::support::PATIENCE;
use crate::support::disk::{Syncs, TestDisk, lock};
use crate::support::world::{Task, variables};

const OLD: Measurement = Measurement([0x11; 48]);
const NEW: Measurement = Measurement([0x22; 48]);

/// A machine on which a guest runs.
#[derive(Debug)]
struct Host(Machine, Guest);

impl Platform for Host {
    fn quote(&self, report_data: [u8; 64]) -> Quoting {
        Box::pin(ready(Ok(self.0.quote(&self.1, &ReportData(report_data)))))
    }
}

/// The simulated vendor, and the release key that signs manifests.
struct Scene {
    vendor: Vendor,
    now: Date,
    release: ReleaseSecret,
    /// Manifest and collateral.
    files: TempDir,
}

impl Scene {
    fn new() -> Self {
        let now = now();
        let vendor = Vendor::new(b"a gated committee", Date(now.0 - 100 * DAY));
        let files = TempDir::new().unwrap();
        let bulletin = Bulletin::quiet(FMSPC, Date(now.0 - DAY));
        fs::write(files.path().join("standard.json"), vendor.collateral(&bulletin)).unwrap();
        Self { vendor, now, release: ReleaseSecret::from_seed(&[7; 32]), files }
    }

    fn manifest(&self) -> PathBuf {
        self.files.path().join("manifest")
    }

    /// Replaces the manifest with one that admits these images.
    fn release(&self, number: u64, images: &[Measurement]) {
        let release = |image: &Measurement| Release {
            label: format!("v{}", image.0[0]),
            mr_td: *image,
            rtmr0: None,
            rtmr1: None,
            rtmr2: None,
            not_before: Date(self.now.0 - DAY),
            not_after: self.now.after(365 * DAY),
        };
        let manifest = Manifest {
            releases: images.iter().map(release).collect(),
            accepted_statuses: vec![Status::UpToDate],
            ..Manifest::new(number, Date(self.now.0 - DAY))
        };
        fs::write(self.manifest(), manifest.sign(&self.release).unwrap().to_json()).unwrap();
    }

    /// Configures a server that runs this image and requires evidence from its peers.
    fn gated(&self, name: &str, image: Measurement, variables: &mut BTreeMap<String, String>) -> Trust {
        let machine = Machine::new(&self.vendor, name, platform::Build::default());
        let files = self.files.path().display().to_string();
        variables.extend(
            [
                ("ZIPNET_ATTESTATION", "tdx".to_owned()),
                ("ZIPNET_MANIFEST", self.manifest().display().to_string()),
                ("ZIPNET_RELEASE_KEY", self.release.public().to_string()),
                ("ZIPNET_COLLATERAL", files),
            ]
            .map(|(name, value)| (name.to_owned(), value)),
        );
        let platform: Arc<dyn Platform> = Arc::new(Host(machine, Guest::new(image)));
        #[expect(clippy::disallowed_methods, reason = "a test may have a root of its own")]
        let verifier = Verifier::new(self.vendor.root());
        Trust { verifier, platform: Some(platform) }
    }
}

/// What a node has reported about its peers.
#[derive(Default)]
struct Told {
    linked: BTreeMap<PeerId, bool>,
    rejected: Vec<(PeerId, Rejection)>,
    refused_by: Vec<(PeerId, Refusal)>,
    /// Its facts about the manifest and collateral.
    criteria: Vec<Fact>,
}

/// A server within this process.
struct Server {
    task: Task,
    peer: PeerId,
    told: Arc<Mutex<Told>>,
    _folder: TempDir,
}

impl Server {
    /// Starts a server that runs an image and requires evidence or, without an image, one that does not use
    /// attestation.
    fn start(scene: &Scene, name: &str, bootstrap: Option<&str>, image: Option<Measurement>) -> Self {
        Self::tuned(scene, name, bootstrap, image, |_| {})
    }

    fn tuned(
        scene: &Scene,
        name: &str,
        bootstrap: Option<&str>,
        image: Option<Measurement>,
        tune: impl FnOnce(&mut Config),
    ) -> Self {
        let folder = TempDir::new().unwrap();
        let mut variables = variables(Role::Server, name, folder.path(), bootstrap);
        let trust = image.map(|image| scene.gated(name, image, &mut variables));
        let (mut config, _) = Config::from_env(Role::Server, &variables, Build::CURRENT).unwrap();
        let criteria = trust.and_then(|trust| Criteria::supply(&mut config, trust).unwrap());
        tune(&mut config);
        let told = Arc::new(Mutex::new(Told::default()));
        let noted = Arc::clone(&told);
        let sink = Arc::new(move |event| {
            let mut told = lock(&noted);
            match event {
                Event::Linked { peer, .. } => drop(told.linked.insert(peer, true)),
                Event::Unlinked { peer, .. } => drop(told.linked.insert(peer, false)),
                Event::EvidenceRejected { peer, rejection } => told.rejected.push((peer, rejection)),
                Event::RefusedByPeer { peer, reason } => told.refused_by.push((peer, reason)),
                _ => {}
            }
        });
        let disk = TestDisk::new(folder.path(), Syncs::Prompt);
        let task = Task::run(config, disk, Arc::new(|_, _, _| None), sink);
        let peer = zipnet_link::config::parse_peer(&task.peer[..64]).unwrap();
        if let Some((criteria, _)) = criteria {
            let noted = Arc::clone(&told);
            let tell = move |fact| lock(&noted).criteria.push(fact);
            drop(tokio::spawn(criteria.watch(task.handle.clone(), tell)));
        }
        Self { task, peer, told, _folder: folder }
    }

    async fn until(&self, what: &str, holds: impl Fn(&Told) -> bool) {
        let end = Instant::now() + PATIENCE;
        while !holds(&lock(&self.told)) {
            assert!(Instant::now() < end, "after {PATIENCE:?}: {what}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn links_with(&self, other: &Self) {
        self.until("it is linked", |told| told.linked.get(&other.peer) == Some(&true)).await;
    }

    /// Waits until this server has admitted the evidence of `count` servers, including itself. Returns their releases.
    async fn releases(&self, count: usize) -> Vec<String> {
        let end = Instant::now() + PATIENCE;
        loop {
            let evidence = self.task.handle.view().await.unwrap().common().evidence.clone();
            if evidence.len() == count {
                return evidence.into_iter().map(|(_, result)| result.unwrap().release).collect();
            }
            assert!(Instant::now() < end, "after {PATIENCE:?}, the evidence is {evidence:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until this server reports that it rejects the changed files, and keeps its previous criteria.
    async fn keeps(&self, why: &str) {
        let is_it = |fact: &Fact| match fact {
            Fact::Warning { text } => {
                text.contains(why) && text.ends_with("keeps its previous manifest and collateral")
            }
            _ => false,
        };
        self.until(why, |told| told.criteria.iter().any(is_it)).await;
    }

    /// Waits until this server refuses the other for this reason, and the other learns of it.
    async fn refuses(&self, other: &Self, reason: &str) {
        let is_it =
            |(peer, rejection): &(PeerId, Rejection)| *peer == other.peer && rejection.reason == reason;
        self.until(reason, |told| {
            told.rejected.iter().any(is_it) && told.linked.get(&other.peer) != Some(&true)
        })
        .await;
        let by = |(peer, reason): &(PeerId, Refusal)| *peer == self.peer && *reason == Refusal::Attestation;
        other.until("it is told so", |told| told.refused_by.iter().any(by)).await;
    }
}

#[test]
fn a_gated_committee_links_with_released_images_and_parts_from_those_that_are_withdrawn() {
    let scene = Scene::new();
    scene.release(1, &[OLD, NEW]);
    let runtime = Runtime::new().unwrap();
    runtime.block_on(async {
        let first = Server::start(&scene, "first", None, Some(NEW));
        let bootstrap = Some(first.task.peer.as_str());
        let second = Server::start(&scene, "second", bootstrap, Some(NEW));
        let third = Server::start(&scene, "third", bootstrap, Some(OLD));
        for (one, other) in [(&first, &second), (&first, &third), (&second, &third)] {
            one.links_with(other).await;
            other.links_with(one).await;
        }
        // Once a server has started its log, it closes the links that it made before, and its peers dial again.
        let mut releases = first.releases(3).await;
        releases.sort();
        assert_eq!(releases, ["v17", "v34", "v34"]);

        // A server with the committee secret is refused if it has no evidence, or runs another image.
        let silent = Server::start(&scene, "silent", bootstrap, None);
        let stranger = Server::start(&scene, "stranger", bootstrap, Some(Measurement([0x33; 48])));
        first.refuses(&silent, "evidence-missing").await;
        first.refuses(&stranger, "measurement-unknown").await;

        // A server that requires evidence does not start without a platform of its own, or if its program drops the
        // settings.
        type Tune = fn(&mut Config);
        let lacking: [Tune; 3] = [
            |config| {
                config.wanted.quotes = false;
                config.attestation.shows = Shows::Unasked;
            },
            |config| config.attestation.shows = Shows::Nothing,
            |config| config.attestation.gate = None,
        ];
        for tune in lacking {
            let undecided = Server::tuned(&scene, "undecided", bootstrap, Some(NEW), tune);
            assert_eq!(undecided.task.stop().await.code, ExitCode::Config);
        }

        // The old image is withdrawn, and its server is linked.
        scene.release(2, &[NEW]);
        first.refuses(&third, "measurement-unknown").await;
        second.refuses(&third, "measurement-unknown").await;
        let taken = |fact: &Fact| match fact {
            Fact::JudgingBy { manifest, releases, .. } => *manifest == 2 && releases.len() == 1,
            _ => false,
        };
        second.until("it says so", |told| told.criteria.iter().any(taken)).await;

        // Forged collateral changes nothing.
        let path = scene.files.path().join("standard.json");
        let genuine = fs::read_to_string(&path).unwrap();
        fs::write(&path, genuine.replacen(&Date(scene.now.0 - DAY).to_string(), &scene.now.to_string(), 1))
            .unwrap();
        first.keeps("collateral-unsound").await;
        fs::write(&path, genuine).unwrap();

        // Neither a truncated manifest nor an older one changes anything.
        let whole = fs::read(scene.manifest()).unwrap();
        fs::write(scene.manifest(), &whole[..whole.len() / 2]).unwrap();
        first.keeps("failed to read the manifest").await;
        scene.release(1, &[OLD, NEW]);
        first.keeps("this node has already seen 2").await;
        first.links_with(&second).await;
        assert!(
            lock(&first.told).rejected.iter().all(|(peer, _)| *peer != second.peer),
            "it runs what is released"
        );
        assert_ne!(lock(&first.told).linked.get(&third.peer), Some(&true), "it does not");

        // The collateral expires, and so does every verdict.
        first.task.ahead.store(40 * DAY, Ordering::Relaxed);
        first.refuses(&second, "collateral-expired").await;

        for server in [silent, stranger, third, second, first] {
            assert_eq!(server.task.stop().await.code, ExitCode::Stopped);
        }
    });
}
