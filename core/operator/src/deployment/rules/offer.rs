//! Judges the descriptions that other operators' nodes offer. None of them is trusted.

use zipnet_core::types::id::PeerId;
use zipnet_facts::untrusted::escape;
use zipnet_link::connection::offer::{Comparison, Offer};

use super::description::{Description, file};

const NAME_LEN_MAX: usize = 80;
const REASON_LEN_MAX: usize = 160;
/// No removal is ever forgotten, so a flood of them would make the receiver's description too long to offer.
const UNKNOWN_REMOVALS_MAX: usize = 10;

/// Why a listed node may have said nothing over its present link.
pub(crate) const NOT_LINKED: &str = "it is down or unreachable, or its operator has yet to run apply";

/// `None` only if the node has said over its present link that it has the same description.
pub(crate) fn difference(own: &Description, offer: &Offer, is_current: bool) -> Option<String> {
    let Comparison { is_ahead, is_behind } = match &offer.description {
        None => own.revision().compare_peer(offer.revision),
        Some(text) => match examine(own, text) {
            Ok((_, comparison)) => comparison,
            Err(reason) => return Some(format!("offers an unusable description: {reason}")),
        },
    };

    let mut parts = Vec::new();
    if is_ahead && offer.description.is_some() {
        parts.push("offers a change that this folder lacks: run zipnet deployment apply".to_owned());
    } else if is_ahead {
        parts.push(format!(
            "says that it has a change that this folder lacks. If no server offers it, ask its operator for {}",
            file::NAME
        ));
    }
    if !is_current {
        parts.push(format!("unknown at present, because {NOT_LINKED}"));
    } else if is_behind {
        parts.push("lacks a change that this folder has".to_owned());
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// Parses a peer's text, and compares it with `own`. It refuses what could clutter `own` for good.
pub(crate) fn examine(own: &Description, text: &str) -> Result<(Description, Comparison), String> {
    let theirs = Description::parse(text).map_err(brief)?;
    if !file::warnings(text).is_empty() || theirs.has_unknown_revision() {
        return Err("it has entries that this release does not know".to_owned());
    }
    let removed_names = theirs.removals.values().filter_map(|removal| removal.name.as_ref());
    let mut names = theirs.nodes.iter().map(|node| &node.name).chain(removed_names);
    if names.any(|name| name.len() > NAME_LEN_MAX) {
        return Err(format!("a node's name has more than {NAME_LEN_MAX} characters"));
    }

    let is_unknown = |peer: &&PeerId| own.kind_of(**peer).is_none() && !own.removals.contains_key(peer);
    let unknown = theirs.removals.keys().filter(is_unknown).count();
    if unknown > UNKNOWN_REMOVALS_MAX {
        return Err(format!("it removes {unknown} ids that were never listed here"));
    }

    let comparison = own.compare_peer(&theirs).map_err(brief)?;
    Ok((theirs, comparison))
}

/// A reason may quote a peer's text, which must not look like further lines of a report.
fn brief(reason: impl ToString) -> String {
    let reason = reason.to_string();
    Vec::from_iter(escape(&reason).split_whitespace()).join(" ").chars().take(REASON_LEN_MAX).collect()
}
