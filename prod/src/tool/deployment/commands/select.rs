//! Finds the node that a command's argument names.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::pasted;
use zipnet_transport::http::redacted;

use crate::error::{CliError, bail};
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::member_names;
use crate::tool::deployment::rules::adopt::Listed;
use crate::tool::deployment::rules::configuration::ids;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::words::names;

/// Fewer digits of a peer id could match another node after a typing mistake.
const DIGITS_MIN: usize = 6;

/// A node under one of its names.
pub(crate) struct Selected {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) peer: Option<PeerId>,
    /// Where an archive is served.
    pub(crate) url: Option<String>,
}

pub(crate) fn find(deployment: &Deployment, written: &str) -> Result<Selected, CliError> {
    // A shell completes the name as a path.
    let name = written.trim_end_matches('/');
    let (name, digits) = (
        name.rsplit('/').next().filter(|_| !name.contains("://")).unwrap_or(name),
        pasted::digits(written).to_ascii_lowercase(),
    );
    let is_id = digits.len() >= DIGITS_MIN && digits.chars().all(|it| it.is_ascii_hexdigit());
    let private = member_names::find(&deployment.files, name)?;
    let has_id = |peer: PeerId| private.contains(&peer) || is_id && peer.to_string().starts_with(&digits);
    let is_named =
        |it: &Selected| it.name == name || it.url.as_deref() == Some(written) || it.peer.is_some_and(has_id);
    let (mut found, others): (Vec<_>, Vec<_>) = all(deployment).into_iter().partition(is_named);
    let distinct = BTreeSet::from_iter(found.iter().map(|it| (it.peer, &it.url)));
    let mut removed = deployment.next.removals.iter();
    if distinct.len() > 1 {
        let ids = Vec::from_iter(
            distinct.iter().filter_map(|(peer, _)| Some(format!("{:.16}", peer.as_ref()?.to_string()))),
        );
        bail!("several nodes match {name}, so give more digits of its peer id: {}", names(&ids));
    } else if !found.is_empty() {
        Ok(found.swap_remove(0))
    } else if removed.any(|(peer, it)| has_id(*peer) || it.name.as_deref() == Some(name))
        || deployment.folders.iter().any(|it| it.is_removed && it.name == name)
    {
        bail!("{name} has been removed already; zipnet deployment check shows what is left to do");
    } else {
        let mut seen = BTreeSet::new();
        let others = others.into_iter().filter(|it| seen.insert((it.peer, it.url.clone())));
        let mut private = member_names::all(&deployment.files)?;
        let mut others = Vec::from_iter(others);
        others.sort_by_key(|node| {
            node.kind == Kind::Client && node.peer.is_none_or(|peer| !private.contains_key(&peer))
        });
        let known = others
            .into_iter()
            .map(|node| node.peer.and_then(|peer| private.remove(&peer)).unwrap_or(node.name));
        bail!("the deployment has no such node; it has {}", names(&Vec::from_iter(known)));
    }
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
