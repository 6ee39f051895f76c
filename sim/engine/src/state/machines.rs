//! What steps have done to the machines, as an operator's notes would have it. The final checks compare these notes.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::config::ClientList;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Image;
use zipnet_scenarios_format::words::{Disk, Hosting, Platform};

use super::PeerLists;
use super::initial::InitialSetup;
use crate::site::Upgrade;
use crate::site::cast::{Cast, Hint, NodeId};

#[derive(Debug, Default)]
pub(crate) struct Machines {
    /// By node.
    machines: Vec<Machine>,
    /// By node.
    initial: Vec<InitialSetup>,
    peer_lists: PeerLists,
    /// Pairs of a client and a server whose operator refuses it.
    refusals: BTreeSet<(NodeId, NodeId)>,
    newest_manifest: Option<Manifest>,
    /// The days that steps have skipped.
    day: u64,
    /// How many actions have changed the collateral that Intel publishes.
    collateral_changes: u64,
    /// How many damaged disks were replaced.
    disks_replaced: u64,
    is_migrated: bool,
    /// The servers that a step has started, until a step has waited for them.
    awaited_servers: BTreeSet<NodeId>,
    archives: ArchiveCoverage,
}

/// The notes on one machine. `None` means that no step has changed that part. Only [`Machines`] changes them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Machine {
    /// Whether its node has started since its disk was last empty.
    pub(crate) has_state: bool,
    /// Whether a state folder of it has been emptied.
    was_wiped: bool,
    pub(crate) is_damaged: bool,
    pub(crate) disk: Option<Disk>,
    pub(crate) platform: Option<Platform>,
    pub(crate) image: Option<Image>,
    pub(crate) binary: Option<Upgrade>,
    /// The verb that changed its platform or binary, which takes effect at its next start.
    pub(crate) awaits_restart: Option<&'static str>,
    /// The images that its last manifest admits.
    pub(crate) manifest: Option<Vec<Image>>,
    /// The day on which it last fetched collateral.
    pub(crate) collateral_day: u64,
    /// On a server: the aggregator that its operator approved last.
    pub(crate) approved: Option<NodeId>,
    /// On a server: the identities that its operator has refused at any time.
    ever_refused: BTreeSet<PeerId>,
    /// The roles whose allow-lists a step has written.
    pub(crate) written_allow_lists: BTreeSet<Role>,
    /// The clients that a step has taken off its allow-list without adding another.
    pub(crate) removed_clients: BTreeSet<PeerId>,
    /// Whether the simulator has emptied its damaged disk, in place of a step.
    pub(crate) has_replaced_disk: bool,
    /// The new servers that it had admitted to the committee before a step first wrote its allow-list.
    pub(crate) servers_before_list: Vec<NodeId>,
    /// Whether a step has given it a descriptor.
    pub(crate) has_new_descriptor: bool,
    /// On an archive: how its web server answers.
    pub(crate) hosting: Option<Hosting>,
    /// The bootstrap peers of its last start, which a restart reuses.
    pub(crate) bootstrap: Option<Hint>,
    /// The floors and the operators of the descriptor with which its latest process started.
    pub(crate) descriptor_terms: Option<([u32; 3], Vec<NodeId>)>,
    /// What its first process ran with, and what its latest one does.
    pub(crate) processes: Option<[Process; 2]>,
}

/// What a process runs with.
#[derive(Clone, Debug)]
pub(crate) struct Process {
    pub(crate) peer: PeerId,
    pub(crate) address: String,
    pub(crate) is_upgraded: bool,
    /// Whether a step has stopped an earlier process of its node.
    pub(crate) follows_a_stop: bool,
    /// Whether the machine's first state folder is gone.
    pub(crate) follows_a_wipe: bool,
}

#[derive(Debug)]
struct Manifest {
    images: Vec<Image>,
    given_to: BTreeSet<NodeId>,
}

#[derive(Debug, Default)]
struct ArchiveCoverage {
    nodes: Vec<NodeId>,
    /// When one of them was last seen running.
    last_up: Option<Time>,
    /// The longest time after that in which none was.
    longest_outage: (Time, Time),
}

impl Machines {
    pub(crate) fn new(cast: &Cast) -> Self {
        let nodes = (0..cast.len()).filter(|node| cast.is_archive(*node)).collect();
        Self {
            machines: vec![Machine::default(); cast.len()],
            initial: (0..cast.len()).map(|node| InitialSetup::of(cast, node)).collect(),
            peer_lists: PeerLists::new(cast),
            archives: ArchiveCoverage { nodes, ..ArchiveCoverage::default() },
            ..Self::default()
        }
    }

    pub(crate) fn of(&self, node: NodeId) -> &Machine {
        &self.machines[node]
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (NodeId, &Machine)> {
        self.machines.iter().enumerate()
    }

    // Files.

    pub(crate) fn initial_setup(&self, node: NodeId) -> &InitialSetup {
        &self.initial[node]
    }

    /// Called when commands have installed a node's first files.
    pub(crate) fn record_installation(&mut self, cast: &Cast, node: NodeId) {
        self.initial[node] = InitialSetup::of(cast, node);
    }

    pub(crate) const fn peer_lists(&self) -> &PeerLists {
        &self.peer_lists
    }

    pub(crate) const fn peer_lists_mut(&mut self) -> &mut PeerLists {
        &mut self.peer_lists
    }

    pub(crate) fn write_client_list(&mut self, node: NodeId, old: &ClientList, new: &ClientList) {
        let counts_another = !new.counted.is_subset(&old.counted);
        let old = old.admitted();
        let new = new.admitted();

        let machine = &mut self.machines[node];
        machine.written_allow_lists.insert(Role::Client);

        machine.removed_clients.retain(|client| !new.contains(client));
        // A list that admits or counts another client has more likely forgotten a member than removed it.
        if new.is_subset(&old) && !counts_another {
            machine.removed_clients.extend(old.difference(&new));
        }
    }

    /// `admitted` has the new servers that the node's list has admitted to the committee so far.
    pub(crate) fn write_server_list(&mut self, node: NodeId, admitted: Vec<NodeId>) {
        let machine = &mut self.machines[node];
        if machine.written_allow_lists.insert(Role::Server) {
            machine.servers_before_list = admitted;
        }
    }

    pub(crate) fn give_descriptor(&mut self, node: NodeId) {
        self.machines[node].has_new_descriptor = true;
    }

    /// Whether a node has been in this deployment from the beginning, with the identity that it has now.
    pub(crate) fn is_founder(&self, cast: &Cast, node: NodeId, home: usize) -> bool {
        cast.get(node).home == home && !cast.is_newcomer(node) && cast.peer(node) == self.initial[node].peer
    }

    // Processes.

    /// Called before a node starts, which may still fail.
    pub(crate) fn prepare_start(&mut self, node: NodeId, bootstrap: &Hint, cast: &Cast) {
        let machine = &mut self.machines[node];
        machine.bootstrap = Some(bootstrap.clone());
        machine.awaits_restart = None;
        machine.descriptor_terms = cast.descriptor_terms(node);
    }

    pub(crate) fn record_start(&mut self, node: NodeId, peer: PeerId, address: String, was_stopped: bool) {
        let machine = &mut self.machines[node];
        machine.has_state = true;
        let earlier = machine.processes.take();
        let follows_a_stop = earlier.as_ref().is_some_and(|[_, last]| was_stopped || last.follows_a_stop);
        let is_upgraded = machine.binary.is_some();
        let process =
            Process { peer, address, is_upgraded, follows_a_stop, follows_a_wipe: machine.was_wiped };
        machine.processes = Some([earlier.map_or_else(|| process.clone(), |[first, _]| first), process]);
    }

    pub(crate) fn set_bootstrap(&mut self, node: NodeId, bootstrap: Hint) {
        self.machines[node].bootstrap = Some(bootstrap);
    }

    pub(crate) fn take_bootstrap(&mut self, node: NodeId) -> Option<Hint> {
        self.machines[node].bootstrap.take()
    }

    /// The servers that a step has started, and that no step has waited for.
    pub(crate) fn awaited_servers(&self) -> impl Iterator<Item = NodeId> {
        self.awaited_servers.iter().copied()
    }

    pub(crate) fn await_server(&mut self, server: NodeId) {
        self.awaited_servers.insert(server);
    }

    pub(crate) fn retain_awaited_servers(&mut self, keep: impl Fn(NodeId) -> bool) {
        self.awaited_servers.retain(|server| keep(*server));
    }

    // Disks.

    pub(crate) fn set_disk(&mut self, node: NodeId, state: Disk) {
        self.machines[node].disk = Some(state);
    }

    pub(crate) fn record_damage(&mut self, node: NodeId) {
        self.machines[node].is_damaged = true;
    }

    /// A server's refusals are on its disk.
    pub(crate) fn record_wipe(&mut self, node: NodeId) {
        let machine = &mut self.machines[node];
        machine.is_damaged = false;
        machine.has_state = false;
        machine.was_wiped = true;
        machine.disk = None;
        self.refusals.retain(|(_, server)| *server != node);
    }

    pub(crate) fn record_replaced_disk(&mut self, node: NodeId) {
        self.machines[node].has_replaced_disk = true;
        self.disks_replaced += 1;
    }

    pub(crate) const fn disks_replaced(&self) -> u64 {
        self.disks_replaced
    }

    pub(crate) const fn is_migrated(&self) -> bool {
        self.is_migrated
    }

    pub(crate) const fn record_migration(&mut self) {
        self.is_migrated = true;
    }

    // Operators' commands.

    pub(crate) fn approve(&mut self, server: NodeId, aggregator: NodeId) {
        self.machines[server].approved = Some(aggregator);
    }

    /// Returns whether the refusal is new.
    pub(crate) fn refuse(&mut self, client: NodeId, identity: PeerId, server: NodeId) -> bool {
        self.machines[server].ever_refused.insert(identity);
        self.refusals.insert((client, server))
    }

    pub(crate) fn withdraw_refusal(&mut self, client: NodeId, server: NodeId) {
        self.refusals.remove(&(client, server));
    }

    pub(crate) fn has_ever_refused(&self, server: NodeId, client: PeerId) -> bool {
        self.machines[server].ever_refused.contains(&client)
    }

    /// Pairs of a client and a server whose operator refuses it.
    pub(crate) fn refusals(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.refusals.iter().copied()
    }

    // Binaries and attestation.

    pub(crate) fn set_binary(&mut self, node: NodeId, binary: Upgrade) {
        self.machines[node].binary = Some(binary);
    }

    pub(crate) fn set_image(&mut self, node: NodeId, image: Image) {
        self.machines[node].image = Some(image);
    }

    pub(crate) fn set_platform(&mut self, node: NodeId, state: Platform) {
        self.machines[node].platform = Some(state);
    }

    /// Notes that the change which `verb` has made takes effect only at the node's next start.
    pub(crate) fn require_restart(&mut self, node: NodeId, verb: &'static str) {
        self.machines[node].awaits_restart = Some(verb);
    }

    pub(crate) fn give_manifest(&mut self, images: &[Image], nodes: &[NodeId]) {
        for node in nodes {
            self.machines[*node].manifest = Some(images.to_vec());
        }

        self.newest_manifest.take_if(|newest| newest.images != images);
        let newest = self
            .newest_manifest
            .get_or_insert_with(|| Manifest { images: images.to_vec(), given_to: BTreeSet::new() });
        newest.given_to.extend(nodes);
    }

    /// Whether other nodes were given a manifest that this one was not.
    pub(crate) fn lacks_newest_manifest(&self, node: NodeId) -> bool {
        self.newest_manifest.as_ref().is_some_and(|newest| !newest.given_to.contains(&node))
    }

    /// The days that steps have skipped.
    pub(crate) const fn day(&self) -> u64 {
        self.day
    }

    pub(crate) const fn skip_days(&mut self, days: u64) {
        self.day += days;
    }

    /// How many actions have changed the collateral that Intel publishes.
    pub(crate) const fn collateral_changes(&self) -> u64 {
        self.collateral_changes
    }

    pub(crate) const fn count_collateral_change(&mut self) {
        self.collateral_changes += 1;
    }

    pub(crate) fn fetch_collateral(&mut self, node: NodeId) {
        self.machines[node].collateral_day = self.day;
    }

    // Archives.

    pub(crate) fn set_hosting(&mut self, node: NodeId, state: Hosting) {
        self.machines[node].hosting = Some(state);
    }

    pub(crate) fn archives(&self) -> &[NodeId] {
        &self.archives.nodes
    }

    /// Called at each poll.
    pub(crate) fn watch_archives(&mut self, now: Time, is_up: impl Fn(NodeId) -> bool) {
        let archives = &mut self.archives;
        if archives.nodes.iter().any(|node| is_up(*node)) {
            archives.last_up = Some(now);
            return;
        }

        let (from, to) = archives.longest_outage;
        if let Some(since) = archives.last_up
            && now.since(since) > to.since(from)
        {
            archives.longest_outage = (since, now);
        }
    }

    /// The beginning and the end of the longest time in which no archive ran, after one had.
    pub(crate) fn longest_archive_outage(&self) -> Option<(Time, Time)> {
        let (from, to) = self.archives.longest_outage;
        (from < to).then_some((from, to))
    }
}
