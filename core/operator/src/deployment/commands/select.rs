//! Finds the node that a command's argument names.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use zipnet_core::types::id::PeerId;
use zipnet_facts::pasted;
use zipnet_facts::url::redacted;

use crate::deployment::files::folder::Deployment;
use crate::deployment::files::member_names::MemberNames;
use crate::deployment::rules::adopt::Listed;
use crate::deployment::rules::configuration::ids;
use crate::deployment::rules::names::DIGITS_MIN;
use crate::deployment::rules::node::Kind;
use crate::error::{CliError, bail};
use crate::words::names;

/// A node under one of its names.
#[derive(Clone, Debug)]
pub(crate) struct Selected {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) peer: Option<PeerId>,
    /// Where an archive is served.
    pub(crate) url: Option<String>,
}

/// Finds one node. A command that takes several builds one [`NodeIndex`] for all of them.
pub(crate) fn find(deployment: &Deployment, written: &str) -> Result<Selected, CliError> {
    NodeIndex::new(deployment)?.find(written)
}

/// The nodes of a deployment, by everything that can name them.
pub(crate) struct NodeIndex<'a> {
    deployment: &'a Deployment,
    member_names: MemberNames,
    /// A node can be here under several names, of which the first is preferred. The maps hold positions in this list.
    nodes: Vec<Selected>,
    by_name: BTreeMap<String, Vec<usize>>,
    by_url: BTreeMap<String, Vec<usize>>,
    by_peer: BTreeMap<PeerId, Vec<usize>>,
}

impl<'a> NodeIndex<'a> {
    pub(crate) fn new(deployment: &'a Deployment) -> Result<Self, CliError> {
        let member_names = MemberNames::read(&deployment.files)?;
        let nodes = all(deployment);
        let by_name = positions_by(&nodes, |node| Some(node.name.clone()));
        let by_url = positions_by(&nodes, |node| node.url.clone());
        let by_peer = positions_by(&nodes, |node| node.peer);
        Ok(Self { deployment, member_names, nodes, by_name, by_url, by_peer })
    }

    /// Fails unless the argument names exactly one node.
    pub(crate) fn find(&self, written: &str) -> Result<Selected, CliError> {
        let argument = Argument::parse(written);
        let name = argument.name;
        let found = self.matching(&argument);

        let distinct = BTreeSet::from_iter(found.iter().map(|node| (node.peer, &node.url)));
        if distinct.len() > 1 {
            let peers = distinct.iter().filter_map(|(peer, _)| *peer);
            let ids = Vec::from_iter(peers.map(|peer| format!("{:.16}", peer.to_string())));
            bail!("several nodes match {name}, so give more digits of its peer id: {}", names(&ids));
        }
        if let Some(&node) = found.first() {
            return Ok(node.clone());
        }
        if self.was_removed(&argument) {
            bail!("{name} has been removed already; zipnet deployment check shows what is left to do");
        }
        bail!("the deployment has no such node; it has {}", names(&self.known_names()));
    }

    /// The entries that match, in the order of the list.
    fn matching(&self, argument: &Argument<'_>) -> Vec<&Selected> {
        let mut positions = BTreeSet::<usize>::new();
        positions.extend(self.by_name.get(argument.name).into_iter().flatten());
        positions.extend(self.by_url.get(argument.written).into_iter().flatten());
        for member in self.member_names.peers(argument.name) {
            positions.extend(self.by_peer.get(member).into_iter().flatten());
        }
        if let Some(ids) = argument.ids.clone() {
            positions.extend(self.by_peer.range(ids).flat_map(|(_, entries)| entries));
        }
        positions.into_iter().map(|position| &self.nodes[position]).collect()
    }

    fn was_removed(&self, argument: &Argument<'_>) -> bool {
        let Argument { name, ids, .. } = argument;
        let Deployment { next, folders, .. } = self.deployment;
        let has_id = |peer| ids.as_ref().is_some_and(|ids| ids.contains(peer));
        self.member_names.peers(name).iter().any(|member| next.removals.contains_key(member))
            || next
                .removals
                .iter()
                .any(|(peer, removal)| has_id(peer) || removal.name.as_deref() == Some(name))
            || folders.iter().any(|folder| folder.is_removed && folder.name == *name)
    }

    /// One name of each node. Members without a private name come last, because a long list is cut short.
    fn known_names(&self) -> Vec<String> {
        let private_name = |node: &Selected| node.peer.and_then(|peer| self.member_names.name(peer));
        let mut seen = BTreeSet::new();
        let mut nodes = Vec::from_iter(self.nodes.iter().filter(|node| seen.insert((node.peer, &node.url))));
        nodes.sort_by_key(|node| node.kind == Kind::Client && private_name(node).is_none());
        nodes.into_iter().map(|node| private_name(node).unwrap_or(&node.name).to_owned()).collect()
    }
}

/// The ways to read an argument.
struct Argument<'a> {
    /// An archive's URL must match this.
    written: &'a str,
    name: &'a str,
    /// The peer ids that begin with it.
    ids: Option<RangeInclusive<PeerId>>,
}

impl<'a> Argument<'a> {
    fn parse(written: &'a str) -> Self {
        // A shell completes the name as a path.
        let path = written.trim_end_matches('/');
        let name = match path.rsplit_once('/') {
            Some((_, last)) if !path.contains("://") => last,
            _ => path,
        };
        Self { written, name, ids: ids_beginning_with(&pasted::digits(written)) }
    }
}

/// `None` unless the text is the beginning of a peer id, and long enough.
fn ids_beginning_with(digits: &str) -> Option<RangeInclusive<PeerId>> {
    if digits.len() < DIGITS_MIN {
        return None;
    }
    let lowest = hex::FromHex::from_hex(format!("{digits:0<64}")).ok()?;
    let highest = hex::FromHex::from_hex(format!("{digits:f<64}")).ok()?;
    Some(PeerId(lowest)..=PeerId(highest))
}

fn positions_by<K: Ord>(
    nodes: &[Selected],
    key_of: impl Fn(&Selected) -> Option<K>,
) -> BTreeMap<K, Vec<usize>> {
    let mut positions = BTreeMap::<K, Vec<usize>>::new();
    for (position, node) in nodes.iter().enumerate() {
        if let Some(key) = key_of(node) {
            positions.entry(key).or_default().push(position);
        }
    }
    positions
}

/// The nodes of the description, those with a folder, and those that only a list names.
fn all(deployment: &Deployment) -> Vec<Selected> {
    let description = &deployment.next;
    let node = |name: String, kind, peer| Selected { name, kind, peer, url: None };
    let mut all =
        Vec::from_iter(description.nodes.iter().map(|it| node(it.name.clone(), it.kind, Some(it.peer))));
    for folder in deployment.folders.iter().filter(|it| it.is_active()) {
        all.push(Selected {
            url: folder.url().map(str::to_owned),
            ..node(folder.name.clone(), folder.kind, folder.peer)
        });
    }
    for kind in Kind::ALL {
        let mut peers = ids(&description.entries(kind));
        peers.extend(Listed::new(&deployment.folders, kind).into_iter().flat_map(|it| it.by_any));
        all.extend(peers.into_iter().map(|peer| node(peer.short(), kind, Some(peer))));
    }
    let archives = description.descriptor.archives.iter();
    all.extend(
        archives.map(|url| Selected { url: Some(url.clone()), ..node(redacted(url), Kind::Archive, None) }),
    );
    all
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::deployment::rules::description::Description;
    use crate::system::Mode;
    use crate::writes::Files;

    const STORED: &str =
        include_str!("../../../../../prod/tests/fixtures/9ac9bf62/independent/bob/deployment.toml");
    const ARCHIVE: &str = "https://archive.example/records/";

    /// The id that begins with these digits, and continues with `filler`.
    fn id(digits: &str, filler: &str) -> PeerId {
        let text = digits.to_owned() + &filler.repeat(64 - digits.len());
        PeerId(hex::FromHex::from_hex(text).unwrap())
    }

    fn ann() -> PeerId {
        id("abcdef0", "0")
    }

    fn bob() -> PeerId {
        id("abcdeff", "f")
    }

    /// Two members are named Kim. Lee has been removed, and so has Ann's former key.
    fn deployment() -> Deployment {
        let members = [(ann(), "ann"), (bob(), "bob"), (id("", "1"), "kim"), (id("", "2"), "kim")];
        let removed = [(id("", "3"), "lee"), (id("", "4"), "ann")];
        let mut description = Description::parse(STORED).unwrap();
        description.members = members.iter().map(|(peer, _)| *peer).collect();
        description.members.insert(id("", "0"));
        description.descriptor.archives = vec![ARCHIVE.to_owned()];
        description.remove(removed[0].0, "client-7");
        description.remove(removed[1].0, "");

        let lines = members.iter().chain(&removed).map(|(peer, name)| format!("{peer} # {name}\n"));
        let mut files = Files::new(&crate::system::sample::host().0, Path::new("never-saved"));
        files.write("member-names", String::from_iter(lines), Mode::Secret);
        Deployment::new(files, description, Vec::new())
    }

    fn refusal(written: &str) -> String {
        find(&deployment(), written).unwrap_err().to_string()
    }

    #[test]
    fn a_member_is_found_by_its_name_request_or_id() {
        let deployment = deployment();
        let index = NodeIndex::new(&deployment).unwrap();
        for (written, member) in [
            ("ann", ann()),
            ("requests/bob.request", bob()),
            ("abcdef0", ann()),
            ("ABCD EFF", bob()),
            (&ann().to_string(), ann()),
            (&bob().to_string(), bob()),
            ("222222", id("", "2")),
        ] {
            let found = index.find(written).unwrap();
            assert_eq!((found.kind, found.peer), (Kind::Client, Some(member)), "{written}");
        }
    }

    #[test]
    fn a_node_is_found_under_its_described_name() {
        let deployment = deployment();
        let index = NodeIndex::new(&deployment).unwrap();
        let node = &deployment.next.nodes[0];
        for written in [node.name.clone(), format!("./folder/{}/", node.name), node.peer.short()] {
            assert_eq!(index.find(&written).unwrap().name, node.name, "{written}");
        }
        assert_eq!(index.find(ARCHIVE).unwrap().kind, Kind::Archive);
    }

    #[test]
    fn an_ambiguous_argument_lists_the_candidates() {
        for (written, candidates) in
            [("kim", "1111111111111111, 2222222222222222"), ("abcdef", "abcdef0000000000, abcdefffffffffff")]
        {
            let expected =
                format!("several nodes match {written}, so give more digits of its peer id: {candidates}");
            assert_eq!(refusal(written), expected);
        }
    }

    #[test]
    fn a_removed_member_is_reported_as_removed() {
        for written in ["lee", "client-7", "333333"] {
            assert!(
                refusal(written).starts_with(&format!("{written} has been removed already")),
                "{written}"
            );
        }
    }

    #[test]
    fn an_unknown_argument_lists_the_known_names() {
        let too_long = format!("{}0", ann());
        for written in ["nobody", "", "Ann", "11111", "abcdef1", "abcdeg", "ééééééé", &too_long] {
            let refusal = refusal(written);
            assert!(refusal.starts_with("the deployment has no such node; it has "), "{written}: {refusal}");
            assert!(refusal.contains("kim, kim, ann"), "{written}: {refusal}");
        }
    }
}
