//! The state in which a procedure has left machines, processes and the committee. [`usage`](crate::usage) compares what
//! the nodes were given.

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::types::time::Time;
use zipnet_facts::{Variable, duration, variable};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Image;
use zipnet_scenarios_format::words::{Disk, Hosting, Leftover, Platform, Word as _};

use super::Run;
use super::examine::shown;
use crate::leftover::{Note, grouped};
use crate::site::cast::{Cast, NodeId};
use crate::site::{Site, Upgrade};

/// The floors and the operators of a descriptor.
type DescriptorTerms = ([u32; 3], Vec<NodeId>);

/// How many nodes a list names.
const NAMED_MAX: usize = 3;

/// A deadline below this is suspect once `ABANDONED_MANY` consecutive rounds were abandoned.
const DEADLINE_SHORT: Duration = Duration::from_secs(1);
const ABANDONED_MANY: u64 = 10;

/// A duration that differs from its default by this factor may have the wrong unit.
const FAR_FROM_DEFAULT: u32 = 50;

/// The changes that steps have made to machines and their nodes.
#[derive(Debug, Default)]
pub(super) struct Machines {
    pub(super) disks: LiteMap<NodeId, Disk>,
    pub(super) platforms: LiteMap<NodeId, Platform>,
    pub(super) images: LiteMap<NodeId, Image>,
    pub(super) binaries: LiteMap<NodeId, Upgrade>,
    /// By server: the aggregator that its operator approved last.
    pub(super) approvals: LiteMap<NodeId, NodeId>,
    /// Pairs of a client and a server whose operator refuses it.
    pub(super) refusals: BTreeSet<(NodeId, NodeId)>,
    /// By archive: how its web server answers.
    pub(super) hostings: LiteMap<NodeId, Hosting>,
    /// By node: the images that its last manifest admits.
    pub(super) manifests: LiteMap<NodeId, Vec<Image>>,
    /// The days that steps have skipped, and by node the day on which it last fetched collateral.
    pub(super) day: u64,
    pub(super) collateral: LiteMap<NodeId, u64>,
    /// By node: the verb that changed its platform or binary, which takes effect at its next start.
    pub(super) unbooted: LiteMap<NodeId, &'static str>,
    /// By node: the terms of the descriptor with which its latest process started.
    pub(super) descriptors: LiteMap<NodeId, Option<DescriptorTerms>>,
    /// The last server that a step has stopped on its own, until a step has waited after its start.
    pub(super) restarting: Option<NodeId>,
    archives: Vec<NodeId>,
    /// When an archive was last seen running, and the longest time after that in which none was.
    archived_at: Option<Time>,
    unarchived: (Time, Time),
    /// The images that the newest manifest admits, and the nodes that were given it.
    pub(super) manifest: Option<(Vec<Image>, BTreeSet<NodeId>)>,
}

impl Machines {
    pub(super) fn new(cast: &Cast) -> Self {
        Self { archives: (0..cast.len()).filter(|node| cast.is_archive(*node)).collect(), ..Self::default() }
    }

    pub(super) fn watch_archives(&mut self, now: Time, is_up: impl Fn(NodeId) -> bool) {
        let (from, to) = self.unarchived;
        if self.archives.iter().any(|node| is_up(*node)) {
            self.archived_at = Some(now);
        } else if let Some(since) = self.archived_at.filter(|since| now.since(*since) > to.since(from)) {
            self.unarchived = (since, now);
        }
    }

    pub(super) fn give_manifest(&mut self, images: &[Image], nodes: &[NodeId]) {
        self.manifests.extend(nodes.iter().map(|node| (*node, images.to_vec())));
        self.manifest.take_if(|(admitted, _)| admitted != images);
        self.manifest.get_or_insert_with(|| (images.to_vec(), BTreeSet::new())).1.extend(nodes);
    }
}

impl<S: Site> Run<'_, S> {
    /// The nodes that have started, and that no step has left stopped.
    pub(super) fn in_service(&self) -> Vec<NodeId> {
        let cast = self.site.cast();
        let has_started = |node: NodeId| self.site.is_up(node) || self.site.exit(node).is_some();
        (0..cast.len()).filter(|node| has_started(*node) && !cast.is_kept_down(*node)).collect()
    }

    /// Inconsistencies between the nodes in service, a sentence each.
    pub(super) fn inconsistencies(&self) -> Vec<Note> {
        let cast = self.site.cast();
        let nodes = self.in_service();
        let mut found = Vec::new();
        for same in grouped(nodes.iter().map(|node| (cast.peer(*node), *node))).values() {
            if same.len() > 1 {
                let text = format!("{} have the same identity (ZIPNET_SECRET)", self.names(same));
                found.push(Note::between(
                    Leftover::SharedIdentity,
                    same.iter().map(|node| vec![*node]),
                    text,
                ));
            }
        }
        let disks = self.machines.disks.iter().filter(|(_, it)| **it != Disk::Sound);
        for (state, nodes) in grouped(disks.map(|(node, it)| (it.name(), *node))) {
            let text = format!("the disk of {} was never repaired: it is still {state}", self.names(&nodes));
            found.push(Note::on(Leftover::FaultyDisk, nodes, text));
        }
        let platforms = self.machines.platforms.iter().filter(|(_, it)| **it != Platform::Sound);
        for (state, nodes) in grouped(platforms.map(|(node, it)| (it.name(), *node))) {
            let text = format!("the platform of {} is still in state {state}", self.names(&nodes));
            found.push(Note::on(Leftover::FaultyPlatform, nodes, text));
        }
        let hostings = self.machines.hostings.iter().filter(|(_, it)| **it != Hosting::Sound);
        for (state, nodes) in grouped(hostings.map(|(node, it)| (it.name(), *node))) {
            let text = format!("the web server of the archive {} is still {state}", self.names(&nodes));
            found.push(Note::on(Leftover::FaultyWebServer, nodes, text));
        }
        if let (from, to) = self.machines.unarchived
            && from < to
        {
            let archives = self.names(&self.machines.archives);
            let text = format!("no archive ({archives}) was running from {} to {}", shown(from), shown(to));
            found.push(Note::on(Leftover::ArchiveOutage, self.machines.archives.clone(), text));
        }
        found.extend(self.old_votes(&nodes).chain(self.outdated_statements()).chain(self.unnamed_servers()));
        found.extend(
            self.ignored_settings().chain(self.short_deadlines(&nodes)).chain(self.unusual_times(&nodes)),
        );
        found
    }

    /// The nodes that steps have left down, or running with outdated settings.
    pub(super) fn left_undone(&self) -> Vec<Note> {
        let cast = self.site.cast();
        let has_aggregator = |home| {
            cast.of_role(home, Role::Aggregator).any(|node| self.site.is_up(node) && !cast.is_relay(node))
        };
        let is_missed = |node: NodeId| match cast.get(node).role {
            Role::Server => !self.witness.is_retired(node),
            Role::Aggregator => !has_aggregator(cast.get(node).home),
            Role::Client => true,
        };
        let line = |kind: Leftover, what: &str, applies: &dyn Fn(NodeId) -> bool| {
            let nodes: Vec<_> = cast.all().map(|(node, _)| node).filter(|node| applies(*node)).collect();
            let text = format!("{what}: {}", self.names(&nodes));
            (!nodes.is_empty()).then(|| Note::on(kind, nodes, text))
        };
        let is_down = |node| cast.is_kept_down(node) && !self.site.is_up(node) && is_missed(node);
        // A rolling restart may not have reached the node yet.
        let is_stale = |node| self.each.is_none() && self.has_stale_settings(node);
        let has_old_descriptor = |node| {
            let has_changed =
                self.machines.descriptors.get(&node).is_some_and(|read| *read != cast.descriptor_terms(node));
            self.each.is_none() && self.site.is_up(node) && has_changed
        };
        let is_leaving = |node| self.witness.has_left(node) && self.site.is_up(node);
        let nodes = [
            line(Leftover::RetiredServer, "retired but never stopped", &is_leaving),
            line(Leftover::StoppedNode, "stopped and not started again", &is_down)
                .map(|note| self.with_votes(note)),
            line(Leftover::NotRestarted, "not restarted after set-env", &is_stale),
            line(Leftover::NotRestarted, "not restarted after set-descriptor", &has_old_descriptor),
        ];
        let unbooted =
            self.machines.unbooted.iter().filter(|(node, _)| self.each.is_none() && self.site.is_up(**node));
        let unbooted =
            grouped(unbooted.map(|(node, verb)| (*verb, *node))).into_iter().map(|(verb, nodes)| {
                let text = format!("not restarted after {verb}: {}", self.names(&nodes));
                Note::on(Leftover::NotRestarted, nodes, text)
            });
        let in_force = self.machines.refusals.iter().filter(|(_, server)| !self.witness.is_retired(*server));
        let refusals = grouped(in_force.copied()).into_iter().map(|(client, servers)| {
            let text = format!("{} is still refused by {}", self.name(client), self.names(&servers));
            Note::between(Leftover::RefusedClient, [vec![client], servers], text)
        });
        let approvals = self.missing_approvals().chain(self.temporary_approvals());
        nodes.into_iter().flatten().chain(unbooted).chain(approvals).chain(refusals).collect()
    }

    /// Adds to a note about stopped nodes which of them the running servers still count as voters.
    fn with_votes(&self, mut note: Note) -> Note {
        let cast = self.site.cast();
        let has_vote = |node: &NodeId| {
            let servers = self.servers_up(cast.get(*node).home).into_iter();
            let members = servers.filter_map(|server| self.witness.of(server).members.as_ref());
            members.flat_map(|members| &members.voters).any(|(peer, _)| *peer == cast.peer(*node))
        };
        let voters = Vec::from_iter((0..cast.len()).filter(|node| note.concerns(*node)).filter(has_vote));
        if !voters.is_empty() {
            note.text.push_str(&format!(
                "; {}{} was never retired and still has a vote: start it again, or `retire` it (with \
                 `dead = true` once it is down)",
                if voters.len() > 1 { "each of " } else { "" },
                self.names(&voters)
            ));
        }
        note
    }

    /// The paths between running nodes that a step has cut and none has healed. A failure has them in its timeline.
    pub(super) fn open_partitions(&self) -> impl Iterator<Item = Note> {
        let open =
            self.wires.partitions().filter(|(from, to)| self.site.is_up(*from) && self.site.is_up(*to));
        open.map(|(from, to)| {
            let text = format!("{} is still cut off from {}", self.name(from), self.name(to));
            Note::between(Leftover::Partition, [vec![from], vec![to]], text)
        })
    }

    /// The settings of hosts that had no effect on their guests.
    pub(super) fn ignored_settings(&self) -> impl Iterator<Item = Note> {
        grouped(self.site.cast().images.ignored()).into_iter().map(|((name, image), nodes)| {
            let text = format!(
                "{name} of {} is measured with image {image}, and the host's value is ignored",
                self.names(&nodes)
            );
            Note::on(Leftover::IgnoredSetting, nodes, text)
        })
    }

    pub(super) fn has_stale_settings(&self, node: NodeId) -> bool {
        self.site.cast().has_unread_settings(node) && self.site.is_up(node)
    }

    /// Servers that were given another identity while the old one is still a voter.
    fn old_votes(&self, nodes: &[NodeId]) -> impl Iterator<Item = Note> {
        let cast = self.site.cast();
        let members = nodes.iter().filter_map(|node| self.witness.of(*node).members.as_ref());
        let voters = members.max_by_key(|it| it.voters.len()).into_iter().flat_map(|it| &it.voters);
        let gone: BTreeSet<_> =
            voters.map(|(peer, _)| *peer).filter(|peer| cast.node_of(peer).is_none()).collect();
        nodes.iter().filter(move |node| !cast.get(**node).former_peers.is_disjoint(&gone)).map(|node| {
            let text = format!(
                "{} has another identity (ZIPNET_SECRET) now, and its old one still has a vote",
                self.name(*node)
            );
            Note::on(Leftover::OldVote, vec![*node], text)
        })
    }

    fn outdated_statements(&self) -> impl Iterator<Item = Note> {
        let statements =
            (0..self.site.cast().deployments().len()).flat_map(|home| self.site.cast().statements(home));
        statements.filter_map(|(operator, mut servers)| {
            servers.retain(|server| self.witness.has_left(*server));
            let (operator, retired) = (self.name(operator), self.names(&servers));
            let text = format!("the statement of {operator}'s operator still names the retired {retired}");
            (!servers.is_empty()).then(|| Note::on(Leftover::OutdatedStatement, servers, text))
        })
    }

    /// The added servers in a roster that no client pins, because no operator has published them.
    fn unnamed_servers(&self) -> impl Iterator<Item = Note> {
        let cast = self.site.cast();
        (0..cast.deployments().len()).filter(|_| cast.is_hardened()).filter_map(|home| {
            let (statements, mut servers) = (cast.statements(home), self.servers_up(home));
            let founders = Vec::from_iter(cast.operators(home).flat_map(|(_, servers)| servers));
            let clients = cast.of_role(home, Role::Client);
            let pinned =
                BTreeSet::from_iter(clients.flat_map(|client| cast.given_list(client, variable::SERVERS)));
            servers.retain(|server| {
                !founders.contains(&cast.peer(*server))
                    && !pinned.contains(server)
                    && self.witness.roster(home).contains(&cast.peer(*server))
                    && !self.witness.is_retired(*server)
                    && statements.iter().all(|(_, named)| !named.contains(server))
            });
            let text = format!("in the committee, but in no operator's statement: {}", self.names(&servers));
            (!servers.is_empty()).then(|| Note::on(Leftover::OutdatedList, servers, text))
        })
    }

    fn missing_approvals(&self) -> impl Iterator<Item = Note> {
        let approvals = grouped(self.machines.approvals.iter().map(|(server, it)| (*it, *server)));
        approvals.into_iter().filter_map(|(aggregator, servers)| {
            let mut others = self.servers_up(self.site.cast().get(aggregator).home);
            others.retain(|server| !servers.contains(server));
            let (name, given, missing) = (self.name(aggregator), self.names(&servers), self.names(&others));
            let text = format!("{name} was approved on {given}, but not on {missing}");
            (!others.is_empty()).then(|| Note::between(Leftover::PartialApproval, [others, servers], text))
        })
    }

    /// An approval lasts only until the next restart, unless the server's settings agree with it.
    fn temporary_approvals(&self) -> impl Iterator<Item = Note> {
        let outdated = self.machines.approvals.iter().filter_map(|(server, approved)| {
            let named = self.site.cast().settings(*server).get(variable::AGGREGATOR)?;
            let is_listed = named.split(',').any(|listed| listed.trim() == self.name(*approved));
            (!named.is_empty() && !is_listed).then_some(((named, *approved), *server))
        });
        grouped(outdated).into_iter().map(|((named, approved), servers)| {
            let (names, approved) = (self.names(&servers), self.name(approved));
            let text =
                format!("ZIPNET_AGGREGATOR on {names} still names {named}, not the approved {approved}");
            Note::on(Leftover::PartialApproval, servers, text)
        })
    }

    fn short_deadlines(&self, nodes: &[NodeId]) -> impl Iterator<Item = Note> {
        let is_failing = self.witness.last_round().is_some_and(|last| last.abandoned_since >= ABANDONED_MANY);
        let short = nodes.iter().filter(|_| is_failing).filter_map(|node| {
            let deadline = self.site.cast().settings(*node).get(variable::ROUND_DEADLINE)?;
            (duration::parse(deadline).ok()? < DEADLINE_SHORT).then_some((deadline, *node))
        });
        grouped(short).into_iter().map(|(deadline, nodes)| {
            let text = format!(
                "rounds keep expiring, and ZIPNET_ROUND_DEADLINE is only {deadline} on {}",
                self.names(&nodes)
            );
            Note::on(Leftover::UnusualDuration, nodes, text)
        })
    }

    /// Suspicious durations that steps have set. Those of the topology already worked in the earlier steps.
    fn unusual_times(&self, nodes: &[NodeId]) -> impl Iterator<Item = Note> {
        let cast = self.site.cast();
        let settings =
            nodes.iter().flat_map(|node| cast.settings(*node).iter().map(|setting| (setting, *node)));
        let unusual = grouped(settings).into_iter().filter_map(move |((name, value), mut nodes)| {
            let default = Variable::named(name)?.default()?;
            let (time, usual) = (duration::parse(value).ok()?, duration::parse(default).ok()?);
            nodes.retain(|node| cast.deployment(*node).env_of(cast.get(*node).role).get(name) != Some(value));
            let is_far = time.min(usual).saturating_mul(FAR_FROM_DEFAULT) <= time.max(usual);
            (is_far && !nodes.is_empty()).then_some((name, value, default, nodes))
        });
        unusual.map(|(name, value, default, nodes)| {
            let text =
                format!("{name} is {value} on {}, far from its default of {default}", self.names(&nodes));
            Note::on(Leftover::UnusualDuration, nodes, text)
        })
    }

    /// The first few names, and how many more there are.
    pub(super) fn names(&self, nodes: &[NodeId]) -> String {
        let (first, more) = nodes.split_at(nodes.len().min(NAMED_MAX));
        let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
        Vec::from_iter(first.iter().map(|node| self.name(*node))).join(", ") + &more
    }
}
