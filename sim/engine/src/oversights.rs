//! What a procedure has left inconsistent or unfinished. It is often the operator's mistake, so every run reports it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::time::Time;
use zipnet_facts::{Variable, duration, variable};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Image;
use zipnet_scenarios_format::words::{Disk, Hosting, Leftover, Platform, Word as _};

use super::examine::shown;
use super::{Run, usage};
use crate::site::cast::{Cast, NodeId};
use crate::site::effective::Effective;
use crate::site::{Site, Upgrade};

/// How many nodes a list names.
const NAMED_MAX: usize = 3;

/// A deadline below this is suspect once `ABANDONED_MANY` consecutive rounds were abandoned.
const DEADLINE_SHORT: Duration = Duration::from_secs(1);
const ABANDONED_MANY: u64 = 10;

/// A duration that differs from its default by this factor may have the wrong unit.
const FAR_FROM_DEFAULT: u32 = 50;

/// Variables that differ between the nodes of a healthy instance.
const INDIVIDUAL: [&str; 5] =
    [variable::SECRET, variable::BOOTSTRAP, variable::MESSAGE, variable::CADENCE, variable::RUST_LOG];

/// Something that a procedure has left behind, and a sentence about it.
pub(super) type Note = (Leftover, String);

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
    archives: Vec<NodeId>,
    /// When an archive was last seen running, and the longest time after that in which none was.
    archived_at: Option<Time>,
    unarchived: (Time, Time),
    /// The images that the newest manifest admits, and the nodes that were given it.
    manifest: Option<(Vec<Image>, BTreeSet<NodeId>)>,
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
    /// Inconsistencies between the nodes in service, a sentence each.
    pub(super) fn inconsistencies(&self) -> Vec<Note> {
        let cast = self.site.cast();
        let has_started = |node: NodeId| self.site.is_up(node) || self.site.exit(node).is_some();
        let all = cast.all().map(|(node, _)| node);
        let nodes: Vec<_> = all.filter(|node| has_started(*node) && !cast.is_kept_down(*node)).collect();
        let mut found = Vec::new();
        for same in grouped(nodes.iter().map(|node| (cast.peer(*node), *node))).values() {
            if same.len() > 1 {
                let text = format!("{} have the same identity (ZIPNET_SECRET)", self.names(same));
                found.push((Leftover::SharedIdentity, text));
            }
        }
        let disks = self.machines.disks.iter().filter(|(_, it)| **it != Disk::Sound);
        for (state, nodes) in grouped(disks.map(|(node, it)| (it.name(), *node))) {
            let text = format!("the disk of {} was never repaired: it is still {state}", self.names(&nodes));
            found.push((Leftover::FaultyDisk, text));
        }
        let platforms = self.machines.platforms.iter().filter(|(_, it)| **it != Platform::Sound);
        for (state, nodes) in grouped(platforms.map(|(node, it)| (it.name(), *node))) {
            let text = format!("the platform of {} is still in state {state}", self.names(&nodes));
            found.push((Leftover::FaultyPlatform, text));
        }
        let hostings = self.machines.hostings.iter().filter(|(_, it)| **it != Hosting::Sound);
        for (state, nodes) in grouped(hostings.map(|(node, it)| (it.name(), *node))) {
            let text = format!("the web server of the archive {} is still {state}", self.names(&nodes));
            found.push((Leftover::FaultyWebServer, text));
        }
        if let (from, to) = self.machines.unarchived
            && from < to
        {
            let archives = self.names(&self.machines.archives);
            let text = format!("no archive ({archives}) was running from {} to {}", shown(from), shown(to));
            found.push((Leftover::ArchiveOutage, text));
        }
        found.extend(of_kind(Leftover::OldVote, self.old_votes(&nodes)));
        found.extend(of_kind(Leftover::OutdatedStatement, self.outdated_statements()));
        found.extend(of_kind(Leftover::IgnoredSetting, self.ignored_settings()));
        found.extend(of_kind(Leftover::ManifestMismatch, self.manifest_mismatches(&nodes)));
        found.extend(of_kind(Leftover::UnusualDuration, self.short_deadlines(&nodes)));
        found.extend(of_kind(Leftover::UnusualDuration, self.unusual_times(&nodes)));
        // Relays and readers have other settings than the rest of their role.
        let kind = |node: &NodeId| {
            (
                (cast.get(*node).home, cast.get(*node).role, cast.runs_as_relay(*node), cast.reads(*node)),
                *node,
            )
        };
        for peers in grouped(nodes.iter().map(kind)).values() {
            found.extend(of_kind(Leftover::DifferingSettings, self.differing_settings(peers)));
            found.extend(of_kind(Leftover::DifferingBinaries, self.differing_binaries(peers)));
        }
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
            (!nodes.is_empty()).then(|| (kind, format!("{what}: {}", self.names(&nodes))))
        };
        let is_down = |node| cast.is_kept_down(node) && !self.site.is_up(node) && is_missed(node);
        // A rolling restart may not have reached the node yet.
        let is_stale = |node| self.each.is_none() && self.has_stale_settings(node);
        let is_leaving = |node| self.witness.has_left(node) && self.site.is_up(node);
        let nodes = [
            line(Leftover::RetiredServer, "retired but never stopped", &is_leaving),
            line(Leftover::StoppedNode, "stopped and not started again", &is_down),
            line(Leftover::NotRestarted, "not restarted after set-env", &is_stale),
        ];
        let unbooted =
            self.machines.unbooted.iter().filter(|(node, _)| self.each.is_none() && self.site.is_up(**node));
        let unbooted = grouped(unbooted.map(|(node, verb)| (*verb, *node)))
            .into_iter()
            .map(|(verb, nodes)| format!("not restarted after {verb}: {}", self.names(&nodes)));
        let in_force = self.machines.refusals.iter().filter(|(_, server)| !self.witness.is_retired(*server));
        let refusals = grouped(in_force.copied()).into_iter().map(|(client, servers)| {
            format!("{} is still refused by {}", self.name(client), self.names(&servers))
        });
        nodes
            .into_iter()
            .flatten()
            .chain(of_kind(Leftover::NotRestarted, unbooted))
            .chain(of_kind(
                Leftover::PartialApproval,
                self.missing_approvals().chain(self.temporary_approvals()),
            ))
            .chain(of_kind(Leftover::RefusedClient, refusals))
            .collect()
    }

    /// The first path between running nodes that a step has cut and none has healed. A failure has it in its timeline.
    pub(super) fn open_partition(&self) -> Option<Note> {
        let (from, to) =
            self.wires.partitions().find(|(from, to)| self.site.is_up(*from) && self.site.is_up(*to))?;
        Some((Leftover::Partition, format!("{} is still cut off from {}", self.name(from), self.name(to))))
    }

    /// The settings of hosts that had no effect on their guests.
    pub(super) fn ignored_settings(&self) -> impl Iterator<Item = String> {
        grouped(self.site.cast().images.ignored()).into_iter().map(|((name, image), nodes)| {
            format!(
                "{name} of {} is measured with image {image}, and the host's value is ignored",
                self.names(&nodes)
            )
        })
    }

    pub(super) fn has_stale_settings(&self, node: NodeId) -> bool {
        self.site.cast().has_unread_settings(node) && self.site.is_up(node)
    }

    /// Servers that were given another identity while the old one is still a voter.
    fn old_votes(&self, nodes: &[NodeId]) -> impl Iterator<Item = String> {
        let cast = self.site.cast();
        let members = nodes.iter().filter_map(|node| self.witness.of(*node).members.as_ref());
        let voters = members.max_by_key(|it| it.voters.len()).into_iter().flat_map(|it| &it.voters);
        let gone: BTreeSet<_> =
            voters.map(|(peer, _)| *peer).filter(|peer| cast.node_of(peer).is_none()).collect();
        nodes.iter().filter(move |node| !cast.get(**node).former_peers.is_disjoint(&gone)).map(|node| {
            format!(
                "{} has another identity (ZIPNET_SECRET) now, and its old one still has a vote",
                self.name(*node)
            )
        })
    }

    fn outdated_statements(&self) -> impl Iterator<Item = String> {
        let statements =
            (0..self.site.cast().deployments().len()).flat_map(|home| self.site.cast().statements(home));
        statements.filter_map(|(operator, mut servers)| {
            servers.retain(|server| self.witness.has_left(*server));
            let (operator, retired) = (self.name(operator), self.names(&servers));
            (!servers.is_empty())
                .then(|| format!("the statement of {operator}'s operator still names the retired {retired}"))
        })
    }

    fn missing_approvals(&self) -> impl Iterator<Item = String> {
        let approvals = grouped(self.machines.approvals.iter().map(|(server, it)| (*it, *server)));
        approvals.into_iter().filter_map(|(aggregator, servers)| {
            let mut others = self.servers_up(self.site.cast().get(aggregator).home);
            others.retain(|server| !servers.contains(server));
            let (name, given, missing) = (self.name(aggregator), self.names(&servers), self.names(&others));
            (!others.is_empty()).then(|| format!("{name} was approved on {given}, but not on {missing}"))
        })
    }

    /// An approval lasts only until the next restart, unless the server's settings agree with it.
    fn temporary_approvals(&self) -> impl Iterator<Item = String> {
        let outdated = self.machines.approvals.iter().filter_map(|(server, approved)| {
            let named = self.site.cast().settings(*server).get(variable::AGGREGATOR)?;
            let is_listed = named.split(',').any(|listed| listed.trim() == self.name(*approved));
            (!named.is_empty() && !is_listed).then_some(((named, *approved), *server))
        });
        grouped(outdated).into_iter().map(|((named, approved), servers)| {
            let (servers, approved) = (self.names(&servers), self.name(approved));
            format!("ZIPNET_AGGREGATOR on {servers} still names {named}, not the approved {approved}")
        })
    }

    fn short_deadlines(&self, nodes: &[NodeId]) -> impl Iterator<Item = String> {
        let is_failing = self.witness.last_round().is_some_and(|last| last.abandoned_since >= ABANDONED_MANY);
        let short = nodes.iter().filter(|_| is_failing).filter_map(|node| {
            let deadline = self.site.cast().settings(*node).get(variable::ROUND_DEADLINE)?;
            (duration::parse(deadline).ok()? < DEADLINE_SHORT).then_some((deadline, *node))
        });
        grouped(short).into_iter().map(|(deadline, nodes)| {
            format!(
                "rounds keep expiring, and ZIPNET_ROUND_DEADLINE is only {deadline} on {}",
                self.names(&nodes)
            )
        })
    }

    /// Suspicious durations that steps have set. Those of the topology already worked in the earlier steps.
    fn unusual_times(&self, nodes: &[NodeId]) -> impl Iterator<Item = String> {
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
            format!("{name} is {value} on {}, far from its default of {default}", self.names(&nodes))
        })
    }

    fn manifest_mismatches(&self, nodes: &[NodeId]) -> Vec<String> {
        let cast = self.site.cast();
        let guests = || nodes.iter().filter_map(|node| Some((*node, cast.image(*node)?)));
        let mut found = Vec::new();
        let unadmitted = guests().filter_map(|(node, first)| {
            let image = self.machines.images.get(&node).unwrap_or(first);
            let admitted =
                self.machines.manifest.as_ref().map_or(image == first, |(all, _)| all.contains(image));
            (!admitted).then_some((&image.0, node))
        });
        for (image, nodes) in grouped(unadmitted) {
            found.push(format!("the newest manifest does not admit image {image} of {}", self.names(&nodes)));
        }
        if let Some((_, given)) = &self.machines.manifest {
            let others: Vec<_> =
                guests().map(|(node, _)| node).filter(|node| !given.contains(node)).collect();
            if !others.is_empty() {
                found.push(format!("the newest manifest was not given to {}", self.names(&others)));
            }
        }
        found
    }

    /// The variables on which nodes of one role disagree, with the rarest value first.
    fn differing_settings(&self, nodes: &[NodeId]) -> Vec<String> {
        let settings = |node: &NodeId| self.site.cast().settings(*node);
        let names: BTreeSet<_> = nodes.iter().flat_map(|node| settings(node).keys()).collect();
        let shared =
            names.into_iter().filter(|name| !INDIVIDUAL.contains(name) && !usage::SHOWN.contains(name));
        shared
            .filter_map(|name| {
                let value = |node| Effective::of(settings(node), name);
                let mut values =
                    Vec::from_iter(grouped(nodes.iter().map(|node| (value(node), *node))).into_values());
                values.sort_by_key(Vec::len);
                let described = values.iter().map(|nodes| {
                    let text = settings(&nodes[0]).get(name).filter(|text| !text.is_empty());
                    format!("{} on {}", text.map_or("the default", String::as_str), self.names(nodes))
                });
                (values.len() > 1)
                    .then(|| format!("{name} differs: {}", Vec::from_iter(described).join("; ")))
            })
            .collect()
    }

    /// The nodes of one role whose binary differs from that of the first. Members upgrade their clients at their own pace,
    /// and a rolling upgrade may not have reached a node yet.
    fn differing_binaries(&self, nodes: &[NodeId]) -> Option<String> {
        let binary = |node: &NodeId| self.machines.binaries.get(node).filter(|it| !it.is_original);
        let (same, others): (Vec<_>, Vec<_>) =
            nodes.iter().partition(|node| binary(node) == binary(&nodes[0]));
        (!others.is_empty() && self.each.is_none() && self.site.cast().get(nodes[0]).role != Role::Client)
            .then(|| {
                format!("the binary of {} differs from that of {}", self.names(&others), self.names(&same))
            })
    }

    /// The first few names, and how many more there are.
    pub(super) fn names(&self, nodes: &[NodeId]) -> String {
        let (first, more) = nodes.split_at(nodes.len().min(NAMED_MAX));
        let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
        Vec::from_iter(first.iter().map(|node| self.name(*node))).join(", ") + &more
    }
}

fn grouped<K: Ord>(nodes: impl Iterator<Item = (K, NodeId)>) -> BTreeMap<K, Vec<NodeId>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (key, node) in nodes {
        groups.entry(key).or_default().push(node);
    }
    groups
}

fn of_kind(kind: Leftover, sentences: impl IntoIterator<Item = String>) -> impl Iterator<Item = Note> {
    sentences.into_iter().map(move |sentence| (kind, sentence))
}
