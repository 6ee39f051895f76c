//! Attestation at the endpoint: producing this node's quotes and verifying those of its peers.

mod invariants;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use zipnet_core::checks::{Check, Checks};
use zipnet_core::signatures::attestation::{
    BootKey, Clearance, Clock, Edition, Gate, Prover, QUOTE_BYTES_MAX, Rejection,
};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;

use super::Endpoint;
use super::inbox::LoopEvent;
use super::written::Written;
use crate::config::Config;
use crate::connection::admit::evidence::{
    Flaw, Judged, Question, Subject, VerificationQueue, examine, process,
};
use crate::connection::admit::{ConnectionId, Heard, Own, edition};
use crate::connection::attestation::{Platform, Shows};
use crate::connection::frame::Refusal;
use crate::control::{Exit, NotTaken};
use crate::endpoint::driver::Driver;
use crate::event::Event;
use crate::host::{Files, Host, with_files};

/// How long startup waits for the first quote before connecting to peers. Platforms take about a second.
const FIRST_QUOTE: Duration = Duration::from_secs(3);
/// The timeout for later quotes.
const QUOTE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often the quote is renewed, since the host may have been updated.
const QUOTE_REFRESH: Duration = Duration::from_secs(60 * 60);
/// The delay before a failed quote request is retried.
const QUOTE_RETRY: Duration = Duration::from_secs(10);
/// How many seconds before its expiry evidence triggers a warning: two weeks.
const EXPIRY_WARNING: u64 = 14 * 24 * 60 * 60;
/// Stands in for the unknown date on which early collateral takes effect.
const IN_FORCE_SOME_DAY: u64 = u64::MAX;
/// How many rejected peers the status page lists.
const REJECTED_MAX: usize = 64;
/// How long a rejection stays listed.
const REJECTED_TTL: Duration = Duration::from_secs(60);

const _: () = assert!(EXPIRY_WARNING >= 7 * 24 * 60 * 60, "operators have a week");

/// The attestation state of a node.
#[derive(Debug)]
pub(super) struct Attesting {
    /// Generated at startup, if the node has a platform.
    boot: Option<BootKey>,
    /// The platform's newest quote.
    quote: Option<Arc<[u8]>>,
    quoted_at: Time,
    quoting: bool,
    /// When to request the next quote.
    quote_at: Time,
    pub(super) queue: VerificationQueue,
    /// Whether a verification is running.
    is_verifying: bool,
    /// Counts gate replacements, so that results from an earlier gate are discarded.
    generation: u64,
    /// The newest manifest and collateral versions seen.
    seen: Edition,
    /// The versions that are saved in the state folder.
    kept: Written<Edition>,
    /// The result of verifying this node's own quote.
    own: Option<Result<Clearance, Rejection>>,
    /// Servers whose evidence was rejected, with reason and time.
    rejected: BTreeMap<PeerId, (Rejection, Time)>,
    /// Expiries that have been warned about, by time and reason.
    announced: BTreeSet<(u64, &'static str)>,
    /// Current warnings about evidence that expires soon.
    ending: Vec<String>,
    /// The number of nodes affected, by reason.
    ending_nodes: BTreeMap<&'static str, u64>,
    /// Why the last quote request failed.
    no_quote: Option<String>,
}

/// The result of a background attestation task.
#[expect(clippy::large_enum_variant, reason = "each is moved once, through the queue of the loop")]
#[derive(Debug)]
pub(super) enum News {
    /// A quote request finished.
    Quoted(Result<Vec<u8>, String>),
    /// A verification finished.
    Judged { subject: Subject, question: Question, generation: u64, result: Result<Judged, Rejection> },
    /// A write of the edition file finished.
    Kept(io::Result<()>),
}

impl Attesting {
    /// Checks the gate against rollback, then generates a boot key and requests the first quote if the node has a
    /// platform.
    pub(super) async fn start<H: Host>(host: &H, config: &Config, own: &Own) -> Result<Self, Exit> {
        let checks = host.checks();
        let failed = |reason: String| Exit { code: ExitCode::Config, reason: format!("failed to {reason}") };
        let Config { attestation: config, wanted, .. } = config;
        let lacks_quotes = wanted.quotes && !matches!(config.shows, Shows::Quotes(_));
        if lacks_quotes || wanted.gate.is_some() && config.gate.is_none() {
            return Err(failed(NOT_SUPPLIED.to_owned()));
        }
        if own.role == Role::Server && config.gate.is_some() && matches!(config.shows, Shows::Unasked) {
            return Err(failed(NOT_CONFIGURED.to_owned()));
        }
        let (mut seen, mut kept) = (Edition::default(), Written::default());
        if let Some(gate) = &config.gate {
            seen = load(host).await;
            kept = Written::new(seen.clone());
            edition::follow(&mut seen, &gate.edition(), checks).map_err(|older| failed(older.to_string()))?;
        }
        let mut attesting = Self {
            boot: None,
            quote: None,
            quoted_at: host.now(),
            quoting: false,
            quote_at: host.now(),
            queue: VerificationQueue::new(),
            is_verifying: false,
            generation: 0,
            seen,
            kept,
            own: None,
            rejected: BTreeMap::new(),
            announced: BTreeSet::new(),
            ending: Vec::new(),
            ending_nodes: BTreeMap::new(),
            no_quote: None,
        };
        match &config.shows {
            Shows::Unasked => {}
            Shows::Nothing => host.observe(Event::Warned(NOTHING_SHOWN.to_owned())),
            Shows::Quotes(platform) => {
                let boot = BootKey::from_seed(&host.entropy());
                let data = process(&own.instance, &own.peer, &boot.public(), checks);
                attesting.boot = Some(boot);
                let quote = quote::<H>(&**platform, data, FIRST_QUOTE).await;
                attesting.quoted(host, quote);
            }
        }
        Ok(attesting)
    }

    /// Handles the result of a quote request. After a failure the previous quote stays in use.
    fn quoted<H: Host>(&mut self, host: &H, quote: Result<Vec<u8>, String>) {
        self.quoting = false;
        let wait = match quote {
            Ok(quote) => {
                (self.quote, self.quoted_at) = (Some(quote.into()), host.now());
                self.no_quote = None;
                self.queue.enter(Subject::Own);
                QUOTE_REFRESH
            }
            Err(reason) => {
                let text = format!(
                    "failed to {reason}; peers that ask this node for a quote get {}; retrying",
                    if self.quote.is_some() { "the previous one" } else { "none, and refuse this node" }
                );
                if self.no_quote.as_ref() != Some(&text) {
                    host.observe(Event::Warned(text.clone()));
                }
                self.no_quote = Some(text);
                QUOTE_RETRY
            }
        };
        self.quote_at = host.now().after(wait);
    }

    /// The boot key of this process, if it has a platform.
    pub(super) const fn boot(&self) -> Option<&BootKey> {
        self.boot.as_ref()
    }

    /// The quote, unless it is older than `at`.
    pub(super) fn quote_since(&self, at: Time) -> Option<&[u8]> {
        self.quote.as_deref().filter(|_| self.quoted_at >= at)
    }

    /// The warnings that currently apply.
    pub(super) fn warnings(&self) -> impl Iterator<Item = &String> {
        self.no_quote.iter().chain(&self.ending)
    }
}

/// The error for attestation settings that this build cannot honour. Ignoring them would let the operator assume that
/// evidence is verified.
const NOT_SUPPLIED: &str =
    "attest: this program is configured to present or verify quotes, but does not support attestation";

/// The error for a server that requires evidence but leaves its own attestation unconfigured.
const NOT_CONFIGURED: &str = "attest: this server requires evidence from other nodes, but its own attestation is \
     not configured; set ZIPNET_ATTESTATION to tdx or none";

/// The warning for attestation that is switched off.
pub(super) const NOTHING_SHOWN: &str = "attestation none: this node presents no attestation evidence, and \
     committees that require it refuse this node";

/// Requests a quote from the platform, with a timeout.
async fn quote<H: Host>(
    platform: &dyn Platform,
    data: [u8; 64],
    timeout: Duration,
) -> Result<Vec<u8>, String> {
    let late = |_| Err(format!("get a quote: the platform has not answered for {} s", timeout.as_secs()));
    let quote = H::Runtime::timeout(timeout, platform.quote(data)).await.unwrap_or_else(late)?;
    let len = quote.len();
    if (1..=QUOTE_BYTES_MAX).contains(&len) {
        Ok(quote)
    } else {
        Err(format!("get a quote: the platform returned {len} bytes, expected 1 to {QUOTE_BYTES_MAX}"))
    }
}

/// Loads the manifest and collateral versions that an earlier process saved.
async fn load<H: Host>(host: &H) -> Edition {
    let read = with_files::<H::Runtime, _, _>(host.files(), |files| files.read(edition::FILE)).await;
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "it is damaged");
    let read = read.and_then(|text| {
        text.map_or(Ok(Edition::default()), |text| edition::read(&text).ok_or_else(damaged))
    });
    read.unwrap_or_else(|reason| {
        let text = format!(
            "failed to read {} in the state folder: {reason}; this node does not know which release manifest and collateral \
             it has seen before",
            edition::FILE
        );
        host.observe(Event::Warned(text));
        Edition::default()
    })
}

impl<H: Host> Endpoint<H> {
    /// The Unix time for expiry checks. It is never before the newest signed date, which bounds a clock rollback.
    pub(super) fn wall(&self) -> u64 {
        self.host.wall_clock().max(self.attesting.seen.newest)
    }

    /// This node's evidence for a connection.
    pub(super) fn evidence(&self, exporter: &[u8; 32], peer: &PeerId) -> Option<Vec<u8>> {
        let boot = self.attesting.boot.as_ref()?;
        let own = Prover { exporter, role: self.own.role, peer: &self.own.peer, verifier: peer };
        Some(boot.evidence(&own, self.attesting.quote.as_deref().unwrap_or_default()).encode())
    }

    /// Checks a peer's evidence and queues its quote for verification, if evidence is required.
    pub(super) fn examine(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        peer: PeerId,
        exporter: &[u8; 32],
        mut heard: Heard,
    ) {
        let shown = heard.take_evidence();
        let role = heard.hello().role;
        let prover = Prover { exporter, role, peer: &peer, verifier: &self.own.peer };
        let asks = self.asks_of(driver, &peer, shown.is_some());
        let examined = examine(shown.as_deref(), asks, &prover, &self.own.instance, self.host.checks());
        if let Some(entry) = self.links.get_mut(id) {
            driver.examined(entry, shown.as_deref(), examined.as_ref().ok().and_then(Option::as_ref));
        }
        match examined {
            Ok(None) => self.admit_peer(driver, id, peer, heard, None),
            Ok(Some(question)) => {
                let known = self.attesting.queue.recall(&question, self.wall(), self.host.checks());
                if known.is_some() {
                    return self.admit_peer(driver, id, peer, heard, known);
                }
                let standing = self.standing(driver, &peer, role);
                if let Some(entry) = self.links.get_mut(id) {
                    entry.examine(heard, question);
                }
                self.attesting.queue.enter(Subject::Peer(standing, id));
                self.judge_next();
            }
            Err(flaw) => self.reject(driver, id, peer, role, flaw.into()),
        }
    }

    /// Starts the next queued verification on a blocking thread.
    pub(super) fn judge_next(&mut self) {
        let Some(gate) = self.config.attestation.gate.clone() else { return };
        while !self.attesting.is_verifying
            && let Some(subject) = self.attesting.queue.call()
        {
            // Skip subjects that are gone.
            let Some(question) = self.question(subject) else { continue };
            self.attesting.is_verifying = true;
            let clock = Clock { now: self.host.wall_clock(), floor: self.attesting.seen.newest };
            let (gate, generation) = (Arc::clone(&gate), self.attesting.generation);
            let asked = question.clone();
            self.spawn(async move {
                let result = H::Runtime::spawn_blocking(move || question.judge(&*gate, clock)).await;
                let result = result.unwrap_or_else(|_| Err(Flaw::Unjudged.into()));
                LoopEvent::Evidence(News::Judged { subject, question: asked, generation, result })
            });
        }
    }

    fn question(&self, subject: Subject) -> Option<Question> {
        match subject {
            Subject::Own => {
                let public = self.attesting.boot.as_ref()?.public();
                let data = process(&self.own.instance, &self.own.peer, &public, self.host.checks());
                Some(Question::new(self.attesting.quote.clone()?, data))
            }
            Subject::Peer(_, id) => self.links.get(id)?.question().cloned(),
            Subject::Counterpart(peer) => self.counterparts.question(&peer),
        }
    }

    pub(super) fn evidence_news(&mut self, driver: &mut dyn Driver<H>, news: News) {
        match news {
            News::Quoted(quote) => {
                if let Ok(quote) = &quote {
                    let aggregators = self.links.of_role(Role::Aggregator);
                    aggregators.into_iter().for_each(|id| self.show_quote(id, quote));
                }
                self.attesting.quoted(&self.host, quote);
            }
            News::Judged { subject, question, generation, result } => {
                self.attesting.is_verifying = false;
                match subject {
                    _ if generation != self.attesting.generation => self.attesting.queue.enter(subject),
                    Subject::Own => self.own_verified(result),
                    Subject::Peer(_, id) => self.peer_verified(driver, id, result),
                    Subject::Counterpart(peer) => self.counterpart_judged(driver, peer, &question, result),
                }
            }
            News::Kept(result) => {
                self.attesting.kept.end();
                if let Err(reason) = result {
                    let text = format!(
                        "failed to save which release manifest and collateral this node has seen: \
                         {reason}; check the disk of the state folder"
                    );
                    self.host.observe(Event::Warned(text));
                }
            }
        }
        self.judge_next();
    }

    fn own_verified(&mut self, result: Result<Judged, Rejection>) {
        let own = result.map(|judged| judged.clearance().clone());
        if let Err(rejection) = &own
            && self.attesting.own.as_ref().is_none_or(|known| known.as_ref().err() != Some(rejection))
        {
            let text = format!(
                "this node's own evidence is refused by its own manifest and collateral: {rejection}"
            );
            self.host.observe(Event::Warned(text));
        }
        self.attesting.own = Some(own);
    }

    fn peer_verified(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        result: Result<Judged, Rejection>,
    ) {
        let Some(entry) = self.links.get_mut(id) else { return };
        let (peer, Some(role)) = (entry.peer, entry.role()) else { return };
        match result {
            Ok(judged) => {
                self.attesting.queue.remember(&judged);
                let clearance = judged.clearance().clone();
                if let Some((heard, judged)) = entry.judged(judged) {
                    self.host.observe(Event::EvidenceAdmitted { peer, role, clearance });
                    self.admit_peer(driver, id, peer, heard, Some(judged));
                }
            }
            Err(rejection) => self.reject(driver, id, peer, role, rejection),
        }
    }

    /// Refuses a peer whose evidence is invalid or has expired.
    pub(super) fn reject(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        peer: PeerId,
        role: Role,
        mut rejection: Rejection,
    ) {
        if role == Role::Client {
            rejection = rejection.of_client();
        }
        self.host.observe(Event::EvidenceRejected { peer, rejection: rejection.clone() });
        let rejected = &mut self.attesting.rejected;
        let has_room = rejected.len() < REJECTED_MAX || self.members.contains(&peer);
        if role == Role::Server && (has_room || rejected.contains_key(&peer)) {
            rejected.insert(peer, (rejection, self.host.now()));
        }
        self.refuse(driver, id, peer, Refusal::Attestation);
    }

    /// Switches to another manifest or other collateral, and verifies all admitted peers again.
    pub(super) fn judge_by(&mut self, driver: &dyn Driver<H>, gate: Arc<dyn Gate>) -> Result<(), NotTaken> {
        if self.config.attestation.gate.is_none() {
            return Err(NotTaken::NoGate);
        }
        edition::follow(&mut self.attesting.seen, &gate.edition(), self.host.checks())
            .map_err(NotTaken::Older)?;
        self.config.attestation.gate = Some(gate);
        self.attesting.generation = self.attesting.generation.wrapping_add(1);
        self.attesting.queue.forget(self.host.checks());
        self.attesting.queue.enter(Subject::Own);
        if self.host.checks().enforce(Check::VerdictsEnd) {
            let admitted =
                self.links.iter().filter_map(|(id, entry)| Some((id, entry.peer, entry.hello()?.role)));
            let admitted: Vec<_> = admitted.collect();
            for (id, peer, role) in admitted {
                self.attesting.queue.enter(Subject::Peer(self.standing(driver, &peer, role), id));
            }
            let counterparts = self.counterparts.shown();
            counterparts.for_each(|peer| self.attesting.queue.enter(Subject::Counterpart(peer)));
        }
        self.judge_next();
        Ok(())
    }

    /// Renews the quote when due, disconnects peers whose evidence has expired, and warns of upcoming expiries.
    pub(super) fn review_evidence(&mut self, driver: &mut dyn Driver<H>, now: Time) {
        self.take_quote(now);
        if self.config.attestation.gate.is_none() {
            return;
        }
        let wall = self.wall();
        let over = self.links.iter().filter_map(|(id, entry)| {
            let judged =
                entry.admitted()?.judged().filter(|judged| !judged.holds(wall, self.host.checks()))?;
            Some((id, entry.peer, entry.role()?, judged.clearance().then.clone()))
        });
        let over: Vec<_> = over.collect();
        for (id, peer, role, then) in over {
            self.reject(driver, id, peer, role, then);
        }
        self.attesting.rejected.retain(|_, (_, at)| now.since(*at) < REJECTED_TTL);
        self.warn_of_expiry(wall);
        self.save_edition();
        self.judge_next();
    }

    fn take_quote(&mut self, now: Time) {
        let (Shows::Quotes(platform), Some(boot)) = (&self.config.attestation.shows, &self.attesting.boot)
        else {
            return;
        };
        if self.attesting.quoting || now < self.attesting.quote_at {
            return;
        }
        let data = process(&self.own.instance, &self.own.peer, &boot.public(), self.host.checks());
        let platform = Arc::clone(platform);
        self.attesting.quoting = true;
        self.spawn(async move {
            LoopEvent::Evidence(News::Quoted(quote::<H>(&*platform, data, QUOTE_TIMEOUT).await))
        });
    }

    /// The linked servers whose evidence was admitted.
    fn cleared(&self) -> impl Iterator<Item = (PeerId, &Clearance)> {
        self.judged()
            .filter(|(_, role, _)| *role == Role::Server)
            .map(|(peer, _, clearance)| (peer, clearance))
    }

    /// The verification results for servers, and for this node if it verifies its own quote.
    pub(super) fn evidence_seen(&self) -> Vec<(PeerId, Result<Clearance, Rejection>)> {
        let own = self.attesting.own.iter().map(|own| (self.own.peer, own.clone()));
        let cleared = self.cleared().map(|(peer, clearance)| (peer, Ok(clearance.clone())));
        let rejected = self.attesting.rejected.iter();
        let rejected = rejected.map(|(peer, (rejection, _))| (*peer, Err(rejection.clone())));
        own.chain(cleared).chain(rejected).collect()
    }

    /// The links whose evidence was admitted.
    fn judged(&self) -> impl Iterator<Item = (PeerId, Role, &Clearance)> {
        let links = self.links.linked_entries();
        links.filter_map(|link| {
            Some((link.entry.peer, link.hello.role, link.entry.admitted()?.judged()?.clearance()))
        })
    }

    /// Warns once per expiry time and reason about evidence that is valid now but will be rejected.
    fn warn_of_expiry(&mut self, wall: u64) {
        let own =
            self.attesting.own.iter().flatten().map(|clearance| (self.own.peer, self.own.role, clearance));
        let mut ends: BTreeMap<(u64, &'static str), Expiring<'_>> = BTreeMap::new();
        for (peer, role, clearance) in own.chain(self.judged()) {
            let soon = clearance.until <= wall.saturating_add(EXPIRY_WARNING);
            let end = soon.then_some((clearance.until, &clearance.then));
            let early = clearance.early.iter().map(|early| (IN_FORCE_SOME_DAY, early));
            for (at, why) in end.into_iter().chain(early) {
                let is_named = role != Role::Client || peer == self.own.peer;
                let ending = Expiring { named: Vec::new(), clients: 0, why };
                ends.entry((at, why.reason)).or_insert(ending).add(peer, is_named, why);
            }
        }
        let current = Vec::from_iter(ends.keys().copied());
        let (mut ending, mut ending_nodes, mut news) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for (end, nodes) in ends {
            *ending_nodes.entry(end.1).or_insert(0) += nodes.count();
            let text = expiry_warning(&nodes, end.0, wall);
            if !self.attesting.announced.contains(&end) {
                news.insert(end, text.clone());
            }
            ending.push(text);
        }
        // This node's own result is kept beyond its expiry, until the next quote is verified.
        self.attesting.announced.retain(|end| end.0 > wall || current.contains(end));
        self.attesting.announced.extend(news.keys());
        self.attesting.ending = ending;
        for text in news.into_values() {
            self.host.observe(Event::Warned(text));
        }
        if self.attesting.ending_nodes != ending_nodes {
            self.attesting.ending_nodes.clone_from(&ending_nodes);
            self.host.observe(Event::EvidenceEnding(ending_nodes));
        }
    }

    /// Saves changed manifest and collateral versions, one background write at a time.
    fn save_edition(&mut self) {
        if !self.attesting.kept.begin(&self.attesting.seen) {
            return;
        }
        self.save(edition::FILE, edition::text(&self.attesting.seen), |saved| {
            LoopEvent::Evidence(News::Kept(saved))
        });
    }
}

/// The nodes whose evidence expires at the same time for the same reason.
#[derive(Debug)]
struct Expiring<'a> {
    named: Vec<String>,
    /// Clients are counted, never named.
    clients: u64,
    why: &'a Rejection,
}

impl<'a> Expiring<'a> {
    fn add(&mut self, peer: PeerId, is_named: bool, why: &'a Rejection) {
        if is_named {
            self.named.push(peer.short());
            self.why = why;
        } else {
            self.clients += 1;
        }
    }

    fn count(&self) -> u64 {
        u64::try_from(self.named.len()).unwrap_or(u64::MAX).saturating_add(self.clients)
    }
}

/// The warning text for an upcoming expiry.
fn expiry_warning(nodes: &Expiring<'_>, at: u64, now: u64) -> String {
    let clients = match nodes.clients {
        0 => None,
        1 => Some("1 client".to_owned()),
        many => Some(format!("{many} clients")),
    };
    let names = nodes.named.iter().cloned().chain(clients).collect::<Vec<_>>().join(", ");
    let why = if nodes.named.is_empty() {
        // The other fields may name the machine, which could identify a client.
        format!("{}; remedy: {}", nodes.why.reason, nodes.why.remedy)
    } else {
        nodes.why.to_string()
    };
    if at == IN_FORCE_SOME_DAY {
        return format!(
            "the evidence of {names} will be refused once the early collateral is in force: {why}"
        );
    }
    let days = at.saturating_sub(now) / (24 * 60 * 60);
    format!("in {days} days the evidence of {names} will be refused: {why}")
}
