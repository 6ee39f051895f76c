//! A production node, and what it has reported.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_link::config::{Build, Config, read_files};
use zipnet_link::connection::attestation::Attestation;
use zipnet_link::connection::transport::Address;
use zipnet_link::control::{Archive, Consumer, Exit, Handle, control};
use zipnet_link::event::Event;
use zipnet_link::state_files::remembered;
use zipnet_link::status::View;
use zipnet_node::world::Disk as _;
use zipnet_sim_node::defect::Defects;
use zipnet_sim_world::Process;
use zipnet_sim_world::disk::Crash;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::util::lock;

use super::{Events, Machine, settle, sleep_ms};

pub(crate) struct Node {
    machine: Machine,
    role: Role,
    settings: BTreeMap<String, String>,
    /// The files that settings name, by path.
    files: BTreeMap<String, String>,
    attestation: Option<Attestation>,
    is_reader: bool,
    archive: Option<Arc<dyn Archive>>,
    consumer: Option<Arc<dyn Consumer>>,
    running: Option<Running>,
    events: Events,
}

struct Running {
    handle: Handle,
    process: Process<Exit>,
}

impl Node {
    pub(super) fn new(machine: Machine, role: Role, events: Events) -> Self {
        let settings = machine.required_settings(role);
        let files = BTreeMap::new();
        Self {
            machine,
            role,
            settings,
            files,
            attestation: None,
            is_reader: false,
            archive: None,
            consumer: None,
            running: None,
            events,
        }
    }

    pub(crate) fn with(mut self, variable: &str, value: impl ToString) -> Self {
        self.set(variable, value);
        self
    }

    /// Sets a variable to the path of a file with this text.
    pub(crate) fn with_file(mut self, variable: &str, text: impl ToString) -> Self {
        let path = format!("./{}", variable.to_lowercase());
        self.files.insert(path.clone(), text.to_string());
        self.with(variable, path)
    }

    pub(crate) fn with_attestation(mut self, attestation: Attestation) -> Self {
        self.set_attestation(attestation);
        self
    }

    pub(crate) fn into_reader(self) -> Self {
        Self { is_reader: true, ..self }
    }

    /// Takes effect at the next start.
    pub(crate) fn set(&mut self, variable: &str, value: impl ToString) {
        self.settings.insert(variable.to_owned(), value.to_string());
    }

    /// Takes effect at the next start.
    pub(crate) fn set_attestation(&mut self, attestation: Attestation) {
        self.attestation = Some(attestation);
    }

    /// Takes effect at the next start.
    pub(crate) fn set_tap(&mut self, tap: Arc<dyn Tap>) {
        self.machine.host.set_tap(Some(tap));
    }

    /// Takes effect at the next start.
    pub(crate) fn set_archive(&mut self, archive: Arc<dyn Archive>) {
        self.archive = Some(archive);
    }

    /// Takes effect at the next start.
    pub(crate) fn set_consumer(&mut self, consumer: Arc<dyn Consumer>) {
        self.consumer = Some(consumer);
    }

    pub(crate) async fn started(mut self) -> Self {
        self.start().await;
        self
    }

    pub(crate) async fn start(&mut self) {
        let config = self.config();
        let (handle, mut controls) = control();
        if let Some(archive) = &self.archive {
            controls.archive_in(Arc::clone(archive));
        }
        if let Some(consumer) = &self.consumer {
            controls.read_with(Arc::clone(consumer));
        }

        let program = |world| zipnet_sim_node::run(world, Defects::default(), config, controls);
        self.running = Some(Running { handle, process: self.machine.host.start(program) });

        // A server opens its databases first.
        sleep_ms(if self.role == Role::Server { 300 } else { 100 }).await;
    }

    fn config(&self) -> Config {
        let mut settings = self.settings.clone();
        read_files(&mut settings, |path| Ok(self.files[path].clone())).unwrap();
        let (mut config, _) = Config::from_env(self.role, &settings, Build::CURRENT).unwrap();
        if let Some(attestation) = &self.attestation {
            config.attestation = attestation.clone();
        }
        if self.is_reader { config.into_reader(None) } else { config }
    }

    /// Stops it as SIGTERM does.
    pub(crate) async fn stop(&mut self) {
        let Running { handle, process } = self.running.take().unwrap();
        handle.stop();
        assert_eq!(process.await, Exit::clean());
        settle().await;
    }

    pub(crate) fn kill(&mut self) {
        self.machine.host.kill(Crash::KeepAll);
        self.running = None;
    }

    /// Stops and starts it, and forgets the events of the first process.
    pub(crate) async fn restart(&mut self) {
        self.stop().await;
        self.forget_events();
        self.start().await;
    }

    /// How it has ended by itself. `None` while it runs.
    pub(crate) fn exit(&self) -> Option<Exit> {
        self.running().process.take()
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.running().handle
    }

    fn running(&self) -> &Running {
        self.running.as_ref().unwrap()
    }

    pub(crate) async fn relay_in_use(&self) -> Option<PeerId> {
        self.view().await.client()?.routing.as_ref()?.in_use
    }

    pub(crate) async fn view(&self) -> View {
        self.handle().view().await.unwrap()
    }

    /// Whether a warning in its status contains this text.
    pub(crate) async fn shows_warning(&self, text: &str) -> bool {
        self.view().await.common().warnings.iter().any(|warning| warning.contains(text))
    }

    /// A file of its state folder.
    pub(crate) fn file(&self, name: &str) -> Option<String> {
        self.host.platter().text(name)
    }

    pub(crate) fn write_file(&self, name: &str, text: &str) {
        self.host.platter().mount().write(name, text).unwrap();
    }

    pub(crate) fn saved_addresses(&self) -> BTreeMap<PeerId, Address> {
        remembered::peers(&self.file(remembered::FILE).unwrap_or_default())
    }

    pub(crate) fn forget_events(&self) {
        lock(&self.events).retain(|(node, _)| *node != self.host.index());
    }

    pub(crate) fn events(&self) -> Vec<Event> {
        let all = lock(&self.events);
        let own = all.iter().filter(|(node, _)| *node == self.host.index());
        own.map(|(_, event)| event.clone()).collect()
    }

    pub(crate) fn count(&self, is_wanted: impl Fn(&Event) -> bool) -> usize {
        self.events().into_iter().filter(is_wanted).count()
    }

    /// How many of its logged warnings contain this text.
    pub(crate) fn warnings_with(&self, text: &str) -> usize {
        self.count(|event| matches!(event, Event::Warned(warning) if warning.contains(text)))
    }

    /// The kind and the reason of each message that it has rejected.
    pub(crate) fn rejections(&self) -> Vec<(&'static str, &'static str)> {
        let mut rejections = Vec::new();
        for event in self.events() {
            if let Event::Rejected { kind, reason, .. } = event {
                rejections.push((kind, reason));
            }
        }
        rejections
    }

    /// The addresses at which a dial has failed.
    pub(crate) fn unanswered(&self) -> BTreeSet<Address> {
        let mut addresses = BTreeSet::new();
        for event in self.events() {
            if let Event::DialFailed { address, .. } = event {
                addresses.insert(address);
            }
        }
        addresses
    }

    /// Whether its last event about this peer is the start of a link.
    pub(crate) fn is_linked(&self, other: &Machine) -> bool {
        let change = |event: &Event| match event {
            Event::Linked { peer, .. } if *peer == other.id() => Some(true),
            Event::Unlinked { peer, .. } if *peer == other.id() => Some(false),
            _ => None,
        };
        self.events().iter().rev().find_map(change).unwrap_or(false)
    }
}

impl Deref for Node {
    type Target = Machine;

    fn deref(&self) -> &Machine {
        &self.machine
    }
}
