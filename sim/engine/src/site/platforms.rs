//! Mock attestation: TDX machines of a fictitious vendor, images, and the release key that admits them. Quotes
//! are checked by the production verifier; only the root of trust differs.
//!
//! A simulation uses these values directly. Real processes get them as files: those that operators create, and one that
//! describes the platform of the process.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};

use litemap::LiteMap;
use zipnet_core::signatures::attestation::Gate;
use zipnet_core::types::time::Time;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Image;
use zipnet_scenarios_format::words::{self, Update};
use zipnet_sim_world::random::Random;
use zipnet_sim_world::util::lock;
use zipnet_tdx::collateral::{Collateral, Verified};
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::gate::TdxGate;
use zipnet_tdx::manifest::{Manifest, Release, ReleaseKey, ReleaseSecret, SignedManifest};
use zipnet_tdx::measurement::Measurement;
use zipnet_tdx::tcb::Status;
use zipnet_tdx::verifier::Verifier;
use zipnet_tdx_mock::placement::{Placement, Quotes};
use zipnet_tdx_mock::platform::{Build, FMSPC, Guest, Machine};
use zipnet_tdx_mock::timeline::{Recovery, Timeline, Update as Set};
use zipnet_tdx_mock::vendor::{Level, Vendor};

use crate::site::cast::{Cast, NodeId};
use crate::site::{PlatformChange, Refusal};

/// The vendor's age when a run begins. It publishes daily, most recently half a day earlier, so that a slightly slow clock
/// never sees a signature dated in its future.
const IN_BUSINESS: u64 = 100 * DAY + DAY / 2;

/// The validity period of a release manifest.
const RELEASED: u64 = 365 * DAY;

/// The sources of the nodes' attestation evidence, and the manifests and collateral that it is verified against.
pub struct Platforms {
    /// Seconds since 1970 when the run began.
    began: u64,
    seed: [u8; 32],
    vendor: Vendor,
    timeline: Timeline,
    /// The TCB level of a fully updated machine.
    newest: Level,
    /// Seconds that were skipped.
    skipped: u64,
    release: ReleaseSecret,
    /// By number.
    manifests: BTreeMap<u64, Admitted>,
    /// The collateral returned by each fetch.
    fetched: Vec<Fetched>,
    hosts: LiteMap<NodeId, Host>,
    /// The newest quote issued to any guest, for Byzantine nodes to reuse.
    stolen_quote: StolenQuote,
}

/// The newest quote that any guest was given.
pub(crate) type StolenQuote = Arc<Mutex<Vec<u8>>>;

struct Admitted {
    manifest: SignedManifest,
    images: BTreeSet<String>,
}

struct Fetched {
    standard: Published,
    /// The early-update collateral, if it differs from the standard one.
    early: Option<Published>,
}

/// Collateral, both as published text and verified. It is verified once for all nodes.
struct Published {
    text: String,
    collateral: Verified,
}

/// The machine under a node.
struct Host {
    name: String,
    build: Build,
    machine: Arc<Machine>,
    state: Arc<Mutex<words::Platform>>,
    image: String,
    /// The number of the manifest that its node verifies against.
    manifest: u64,
    /// The highest number that its node was ever given.
    manifest_max: u64,
    /// The index of the collateral that its node verifies against.
    collateral: usize,
    /// Its node asks clients for evidence as well.
    gates_clients: bool,
}

impl Host {
    /// What boots next.
    fn guest(&self) -> Guest {
        let guest = Guest::new(measurement(&self.image));
        if *lock(&self.state) == words::Platform::Debug { guest.debugged() } else { guest }
    }
}

/// The platform state that a process starts with.
#[derive(Debug)]
pub struct Begun {
    /// The machine that makes its quotes.
    pub machine: Arc<Machine>,
    /// The guest that it runs in.
    pub guest: Guest,
    /// The current state of the platform.
    pub state: Arc<Mutex<words::Platform>>,
    /// The quote of another node that it presents as its own.
    pub stolen_quote: StolenQuote,
    /// What it runs, if evidence could prove that.
    pub image: Option<String>,
}

/// The files that operators give a node for verifying attestation evidence.
#[derive(Debug)]
pub struct Files {
    /// The signed release manifest.
    pub manifest: String,
    /// By the name of the file.
    pub collateral: Vec<(&'static str, String)>,
}

impl Platforms {
    /// The machines of a scenario that begins at this time, in seconds since 1970; none if no node runs in a guest.
    pub fn new(scenario: &Scenario, cast: &Cast, random: &Random, began: u64) -> Option<Self> {
        let gated = || {
            scenario
                .deployments
                .iter()
                .enumerate()
                .filter_map(|(home, one)| Some((home, one.gated.as_ref()?)))
        };
        gated().next()?;
        let since = Date(began - IN_BUSINESS);
        let seed = random.fork("vendor").bytes();
        let mut platforms = Self {
            began,
            seed,
            vendor: Vendor::new(&seed, since),
            timeline: Timeline::quiet(FMSPC, since),
            newest: Level::default_at(since),
            skipped: 0,
            release: ReleaseSecret::from_seed(&random.fork("release key").bytes()),
            manifests: BTreeMap::new(),
            fetched: Vec::new(),
            hosts: LiteMap::new(),
            stolen_quote: StolenQuote::default(),
        };
        let collateral = platforms.fetch(Time::default());
        for (home, gated) in gated() {
            let manifest = platforms.sign(core::slice::from_ref(&gated.image), None, None, Time::default());
            let guests =
                cast.all().filter(|(node, member)| member.home == home && cast.image(*node).is_some());
            for (node, member) in guests {
                let host = Host {
                    name: member.name.clone(),
                    build: Build::default(),
                    machine: Arc::new(Machine::new(&platforms.vendor, &member.name, Build::default())),
                    state: Arc::new(Mutex::new(words::Platform::Sound)),
                    image: gated.image.0.clone(),
                    manifest,
                    manifest_max: manifest,
                    collateral,
                    gates_clients: false,
                };
                platforms.hosts.insert(node, host);
            }
        }
        Some(platforms)
    }

    /// Whether a node runs in a guest.
    pub fn is_guest(&self, node: NodeId) -> bool {
        self.hosts.contains_key(&node)
    }

    /// What a process on this node begins with, if it runs in a guest.
    pub fn begin(&mut self, node: NodeId, gates_clients: bool) -> Option<Begun> {
        let host = self.hosts.get_mut(&node)?;
        host.gates_clients = gates_clients;
        let state = *lock(&host.state);
        let proves = matches!(state, words::Platform::Sound | words::Platform::Silent);
        Some(Begun {
            machine: Arc::clone(&host.machine),
            guest: host.guest(),
            state: Arc::clone(&host.state),
            stolen_quote: Arc::clone(&self.stolen_quote),
            image: proves.then(|| host.image.clone()),
        })
    }

    /// The same for a real process, which reads everything but the manifest and collateral from the placement.
    pub fn placement(&self, node: NodeId, stolen_quote: &Path) -> Option<Placement> {
        let host = self.hosts.get(&node)?;
        let state = *lock(&host.state);
        Some(Placement {
            vendor: self.seed.to_vec(),
            since: Date(self.began - IN_BUSINESS),
            machine: host.name.clone(),
            sgx: host.build.sgx,
            image: measurement(&host.image),
            debug: state == words::Platform::Debug,
            quotes: match state {
                words::Platform::Sound | words::Platform::Debug => Quotes::Made,
                words::Platform::Silent | words::Platform::Absent => Quotes::Missing,
                words::Platform::Stolen => Quotes::Stolen,
            },
            loot: stolen_quote.to_owned(),
        })
    }

    /// Whether the TDX platform is absent, so that the process on this node presents no evidence.
    pub fn shows_nothing(&self, node: NodeId) -> bool {
        self.hosts.get(&node).is_some_and(|host| *lock(&host.state) == words::Platform::Absent)
    }

    /// A node's manifest and collateral, as its operator's files.
    pub fn files(&self, node: NodeId) -> Option<Files> {
        let host = self.hosts.get(&node)?;
        let manifest = self.manifests.get(&host.manifest)?.manifest.to_json();
        let Fetched { standard, early } = self.fetched.get(host.collateral)?;
        let early = early.iter().map(|early| ("early.json", early.text.clone()));
        let collateral = core::iter::once(("standard.json", standard.text.clone())).chain(early).collect();
        Some(Files { manifest, collateral })
    }

    /// The key that signs manifests.
    pub fn release_key(&self) -> ReleaseKey {
        self.release.public()
    }

    /// A node's attestation verifier.
    pub fn gate(&self, node: NodeId) -> Option<Arc<dyn Gate>> {
        let host = self.hosts.get(&node)?;
        let manifest = self.manifests.get(&host.manifest)?.manifest.clone();
        let Fetched { standard, early } = self.fetched.get(host.collateral)?;
        let verifier = Verifier::new(self.vendor.root());
        let standard = vec![standard.collateral.clone()];
        let early = early.iter().map(|early| early.collateral.clone()).collect();
        let gate = TdxGate::from_verified(verifier, manifest, self.release.public(), standard, early);
        Some(Arc::new(gate.expect("the key has signed it")))
    }

    /// The number of the newest manifest that a node was ever given.
    pub fn newest_manifest(&self, node: NodeId) -> Option<u64> {
        self.hosts.get(&node).map(|host| host.manifest_max)
    }

    /// The images of the newest manifest that a node was ever given, and whether it has to ask clients as well.
    pub fn admitted(&self, node: NodeId) -> Option<(&BTreeSet<String>, bool)> {
        let host = self.hosts.get(&node)?;
        Some((&self.manifests.get(&host.manifest_max)?.images, host.gates_clients))
    }

    /// Applies a change, and returns the nodes whose attestation policy changed.
    ///
    /// # Errors
    /// If none of the nodes runs in a guest.
    pub fn change(
        &mut self,
        nodes: &[NodeId],
        change: &PlatformChange,
        now: Time,
    ) -> Result<Vec<NodeId>, Refusal> {
        let guests: Vec<_> = nodes.iter().copied().filter(|node| self.hosts.contains_key(node)).collect();
        if guests.is_empty() && !matches!(change, PlatformChange::RaiseBar(_) | PlatformChange::SkipDays(_)) {
            return Err(Refusal::no_guest());
        }
        let today = self.published(now);
        match change {
            PlatformChange::Admit { images, number, first_retires_in_days } => {
                let manifest = self.sign(images, *number, *first_retires_in_days, now);
                self.each(&guests, |host| {
                    host.manifest = manifest;
                    host.manifest_max = host.manifest_max.max(manifest);
                });
                return Ok(guests);
            }
            PlatformChange::FetchCollateral => {
                let collateral = self.fetch(now);
                self.each(&guests, |host| host.collateral = collateral);
                return Ok(guests);
            }
            PlatformChange::Boot(Image(image)) => self.each(&guests, |host| host.image.clone_from(image)),
            PlatformChange::State(state) => {
                self.each(&guests, |host| *lock(&host.state) = *state);
                if *state == words::Platform::Sound {
                    self.update(&guests);
                }
            }
            PlatformChange::Revoke => {
                let serials = guests.iter().filter_map(|node| Some(self.hosts.get(node)?.machine.serial()));
                self.timeline.revoked.extend(serials.map(|serial| (today, serial)));
            }
            PlatformChange::RaiseBar(update) => self.raise_bar(*update, today),
            PlatformChange::SkipDays(days) => self.skipped += days * DAY,
        }
        Ok(Vec::new())
    }

    fn each(&mut self, nodes: &[NodeId], change: impl Fn(&mut Host)) {
        self.hosts.iter_mut().filter(|(node, _)| nodes.contains(node)).for_each(|(_, host)| change(host));
    }

    /// Installs the newest BIOS, microcode and TDX module.
    fn update(&mut self, nodes: &[NodeId]) {
        let build = Build { sgx: self.newest.sgx, ..Build::default() };
        for (_, host) in self.hosts.iter_mut().filter(|(node, _)| nodes.contains(node)) {
            host.build = build;
            host.machine = Arc::new(Machine::new(&self.vendor, &host.name, build));
        }
    }

    /// Brings an early TCB recovery into force, or starts a new one with a new advisory.
    fn raise_bar(&mut self, update: Update, today: Date) {
        let recoveries = &mut self.timeline.recoveries;
        if update == Update::Standard
            && let Some(recovery) = recoveries.iter_mut().find(|recovery| recovery.standard > today)
        {
            recovery.standard = today;
            return;
        }
        self.newest.sgx[1] += 1;
        self.newest.date = today;
        let standard = if update == Update::Early { Date(u64::MAX) } else { today };
        let advisory = format!("INTEL-SA-{:05}", 9_000 + recoveries.len());
        recoveries.push(Recovery { early: today, standard, level: self.newest.clone(), advisory });
    }

    /// The true date, without clock faults.
    fn date(&self, now: Time) -> Date {
        Date(self.began + now.0 / 1_000_000_000 + self.skipped)
    }

    /// When the collateral was made that is fetched at this time.
    fn published(&self, now: Time) -> Date {
        self.timeline.fetch(self.date(now), Set::Standard).issued
    }

    /// Signs a manifest and returns its number. One that has been signed before is the same again.
    fn sign(
        &mut self,
        images: &[Image],
        number: Option<u64>,
        first_retires_in_days: Option<u64>,
        now: Time,
    ) -> u64 {
        let next = self.manifests.last_key_value().map_or(1, |(last, _)| last + 1);
        let number = number.unwrap_or(next);
        if self.manifests.contains_key(&number) {
            return number;
        }
        // It was signed before it was distributed.
        let issued = self.published(now);
        let release = |Image(label): &Image| Release {
            label: label.clone(),
            mr_td: measurement(label),
            rtmr0: None,
            rtmr1: None,
            rtmr2: None,
            not_before: issued,
            not_after: issued.after(RELEASED),
        };
        let mut releases = Vec::from_iter(images.iter().map(release));
        if let (Some(first), Some(days)) = (releases.first_mut(), first_retires_in_days) {
            first.not_after = self.date(now).after(days * DAY);
        }
        let manifest =
            Manifest { releases, accepted_statuses: vec![Status::UpToDate], ..Manifest::new(number, issued) };
        let manifest = manifest.sign(&self.release).expect("a few releases make a manifest");
        let images = images.iter().map(|Image(image)| image.clone()).collect();
        self.manifests.insert(number, Admitted { manifest, images });
        number
    }

    /// Fetches the published collateral and returns its index.
    fn fetch(&mut self, now: Time) -> usize {
        let date = self.date(now);
        let get = |set| {
            let text = self.vendor.collateral(&self.timeline.fetch(date, set));
            let collateral = Collateral::from_json(&text).expect("the vendor publishes collateral");
            let verified = Verifier::new(self.vendor.root()).verify_collateral(collateral);
            Published { text, collateral: verified.expect("the vendor has signed it") }
        };
        let differs = self.timeline.recoveries.iter().any(|recovery| recovery.standard > date);
        let fetched = Fetched { standard: get(Set::Standard), early: differs.then(|| get(Set::Early)) };
        self.fetched.push(fetched);
        self.fetched.len() - 1
    }
}

impl fmt::Debug for Platforms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Platforms({} machines)", self.hosts.len())
    }
}

/// What the platform measures of an image before it runs.
fn measurement(image: &str) -> Measurement {
    let mut bytes = [0; 48];
    blake3::Hasher::new().update(image.as_bytes()).finalize_xof().fill(&mut bytes);
    Measurement(bytes)
}
