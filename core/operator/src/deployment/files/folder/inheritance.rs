//! The edits that a new node inherits from the nodes whose folders are here.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    ALLOWED_CLIENTS, COMMITTEE_SECRET, COMMITTEE_SECRET_FILE, INSTANCE, MANIFEST, Origin, Policy,
    RELEASE_KEY, Scope, Weakens,
};

use super::Deployment;
use crate::deployment::files::node_folder;
use crate::deployment::rules::configuration::{Configuration, lists_of};
use crate::deployment::rules::derive;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::group::usual;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::settings::weakens;
use crate::error::CliError;
use crate::system::Mode;

/// Gives a new node the settings of its relatives, with the files that they name.
pub(crate) fn inherit(
    deployment: &mut Deployment,
    new: &mut NodeFolder,
    replaced: Option<PeerId>,
) -> Result<(), CliError> {
    let (nodes, is_own) = relatives(deployment, new, replaced);
    let Some(first) = nodes.first().copied() else { return Ok(()) };
    let predecessor = Some(first).filter(|node| replaced.is_some() && node.peer == replaced);
    let relatives = Relatives {
        description: &deployment.next,
        heir: new.kind,
        kind: first.kind,
        nodes,
        predecessor,
        is_own,
    };
    let (release, mut copies) = (relatives.release(), Vec::new());
    let names = BTreeSet::from_iter(relatives.nodes.iter().flat_map(|node| node.stored.settings.names()));
    for variable in names {
        let policy = Policy::of(variable);
        if policy.origin == Origin::Release {
            let Some(source) = release else { continue };
            new.next.settings.set(variable, source.stored.settings.get(variable).unwrap_or_default());
            copies.extend(
                source.file(variable).zip(new.file(variable)).filter(|_| policy.reload.follows_content()),
            );
        } else if let Some(value) = relatives.value(variable) {
            new.next.settings.set(variable, value);
        }
    }
    if new.next.settings.get(COMMITTEE_SECRET).is_some() {
        new.next.settings.set(COMMITTEE_SECRET_FILE, "");
    }
    for (from, to) in copies {
        for (path, content) in deployment.files.copies(&from, &to)? {
            deployment.files.write(path, content, Mode::Public);
        }
    }
    // If the copies differ, some are from before a rotation.
    let paths = deployment.active(Kind::Server).filter_map(|server| server.file(COMMITTEE_SECRET_FILE));
    let mut secrets =
        BTreeSet::from_iter(paths.filter_map(|path| node_folder::secret(&deployment.files, &path)));
    if let (Some(path), Some(secret), true) =
        (new.file(COMMITTEE_SECRET_FILE), secrets.pop_first(), secrets.is_empty())
    {
        deployment.files.write(path, format!("{secret}\n"), Mode::Secret);
    }
    Ok(())
}

/// Keeps a new node's allow-lists in line with its operator's other nodes. It omits a client that they have dropped by hand.
/// If they all keep a list elsewhere or have none, the description may not know its entries, so the node does the same.
pub(crate) fn follow_lists(deployment: &Deployment, new: &NodeFolder, node: &mut Configuration) {
    let is_allow_list =
        |name: &&str| Policy::of(name).weakens == Weakens::Dropping && node.settings.get(name).is_some();
    let lists = Vec::from_iter(lists_of(new.kind).map(|list| list.variable).filter(is_allow_list));
    let Some((relatives, true)) = (!lists.is_empty()).then(|| relatives(deployment, new, None)) else {
        return;
    };
    for variable in lists {
        let theirs = Vec::from_iter(relatives.iter().filter_map(|it| it.stored.peers(variable)));
        if deployment.active(relatives[0].kind).all(|it| it.stored.entries(variable).is_none()) {
            node.settings.set(variable, relatives[0].stored.settings.get(variable).unwrap_or_default());
            node.files.remove(variable);
        } else if variable == ALLOWED_CLIENTS {
            let mut entries = deployment.next.entries(Kind::Client);
            entries.retain(|it| {
                !deployment.applied.members.contains(&it.peer)
                    || theirs.iter().all(|list| list.contains(&it.peer))
            });
            node.set_entries(variable, &entries);
        }
    }
}

/// The nodes of the nearest kind that are here, with a predecessor first, and whether they are its own operator's.
fn relatives<'a>(
    deployment: &'a Deployment,
    new: &NodeFolder,
    replaced: Option<PeerId>,
) -> (Vec<&'a NodeFolder>, bool) {
    let nearest = if matches!(new.kind, Kind::Client | Kind::Archive) {
        Kind::Client
    } else {
        new.kind.min(Kind::Aggregator)
    };
    let kinds = [new.kind, nearest, Kind::Server].into_iter();
    let mut all = kinds
        .map(|kind| Vec::from_iter(deployment.active(kind)))
        .find(|all| !all.is_empty())
        .unwrap_or_default();
    all.sort_by_key(|it| it.peer != replaced);
    let operator = |folder: &NodeFolder| deployment.next.node(folder.peer?)?.operator;
    let is_own = |it: &&NodeFolder| {
        it.peer == replaced || operator(it).zip(operator(new)).is_none_or(|(one, other)| one == other)
    };
    let own = Vec::from_iter(all.iter().copied().filter(is_own));
    if own.is_empty() { (all, false) } else { (own, true) }
}

/// The nodes from which a new node inherits.
struct Relatives<'a> {
    description: &'a Description,
    /// The kind of the new node.
    heir: Kind,
    kind: Kind,
    nodes: Vec<&'a NodeFolder>,
    predecessor: Option<&'a NodeFolder>,
    /// Whether they belong to the new node's operator.
    is_own: bool,
}

impl<'a> Relatives<'a> {
    /// The one node from which the manifest, its key and its collateral come.
    fn release(&self) -> Option<&'a NodeFolder> {
        let verifies = |node: &&NodeFolder| node.stored.settings.get(MANIFEST).is_some();
        let verifying = Vec::from_iter(self.nodes.iter().copied().filter(verifies));
        let is_deviation = self.kind == Kind::Client
            && self.description.descriptor.attestation.is_none()
            && 2 * verifying.len() <= self.nodes.len();
        let (key, _) = usual(&verifying, RELEASE_KEY);
        let typical = verifying.into_iter().find(|node| node.stored.settings.get(RELEASE_KEY) == key);
        self.predecessor.filter(verifies).or(typical.filter(|_| !is_deviation))
    }

    /// A node other than a client gets its predecessor's value or else the usual one, unless a relative has a stricter one.
    fn value(&self, variable: &str) -> Option<&'a str> {
        if !self.passes_on(variable) {
            return None;
        } else if self.heir == Kind::Client {
            return self.value_for_client(variable);
        }
        let of = |node: &'a NodeFolder| node.stored.settings.get(variable);
        let base = self.predecessor.map_or_else(|| usual(&self.nodes, variable).0, of);
        self.nodes.iter().copied().filter_map(of).map(Some).fold(base, |best, value| {
            if weakens(self.heir, variable, value, best, self.description.size()) { value } else { best }
        })
    }

    /// Clients belong to different members, so what only one of them has is no setting of the group, even if it is stricter.
    fn value_for_client(&self, variable: &str) -> Option<&'a str> {
        let (policy, (value, count)) = (Policy::of(variable), usual(&self.nodes, variable));
        let is_described = derive::variables(Kind::Client).any(|name| name == variable);
        let follows_group = policy.scope == Scope::Equal && (is_described || self.nodes.len() > 1);
        if let Some(predecessor) = self.predecessor.filter(|_| !follows_group) {
            return predecessor.stored.settings.get(variable);
        }
        let is_of_group = match (self.kind, is_described) {
            // A member whose folder is elsewhere has the description's value. The new one is listed already.
            (Kind::Client, true) => count > 1 && 2 * count >= self.description.members.len(),
            (Kind::Client, false) => count > 1 || policy.origin == Origin::Gating,
            _ => !is_described && policy.scope == Scope::Shared,
        };
        value.filter(|_| is_of_group)
    }

    fn passes_on(&self, variable: &str) -> bool {
        let (policy, role) = (Policy::of(variable), self.heir.role());
        let is_derived = policy.origin == Origin::Membership || variable == INSTANCE;
        let is_read = Variable::named(variable).is_none_or(|known| known.roles.contains(&role));
        let is_alike =
            is_read && self.heir != Kind::Archive && (!policy.is_per_role || self.kind.role() == role);
        // Another operator passes on only what a node needs to take part in an attested instance.
        let is_accepted = self.is_own || policy.origin == Origin::Gating;
        policy.scope != Scope::Own && !is_derived && (self.kind == self.heir || is_alike) && is_accepted
    }
}
