//! Continues from a description that another operator may have written.

use zipnet_link::config::descriptor::Descriptor;

use super::agreement::{self, Change};
use super::operators::turnover;
use super::review::{self, Holder};
use super::risk::{self, Risk};
use crate::deployment::rules::description::Description;
use crate::deployment::rules::error::Error;
use crate::deployment::rules::node::Kind;
use crate::words::{names, short_ids};

pub(crate) struct Received {
    pub(crate) description: Description,
    /// The reasons not to accept it, besides those of its plan.
    pub(crate) risks: Vec<Risk>,
    pub(crate) notes: Vec<String>,
}

/// Merges another copy into `known`, which is `applied` with any edits.
pub(crate) fn merge(
    applied: &Description,
    known: &Description,
    other: &Description,
    keeps_settings: bool,
    holder: &Holder,
) -> Result<Received, Error> {
    let differing = known.other_settings(other);
    if let Some(key) = (&known.other_settings(applied) & &differing).pop_first() {
        return Err(Error::UnappliedEdit(key));
    }
    let kept = if keeps_settings { differing.clone() } else { other.older_settings(known) };
    let is_simultaneous =
        |key: &String| known.revisions.get(key).is_some_and(|own| other.revisions.get(key) == Some(own));
    let conflicting = Vec::from_iter((&differing - &kept).into_iter().filter(is_simultaneous));

    let mut merged = known.clone();
    merged.merge(other, &kept)?;
    let mut received = replace(known, merged, &Holder { is_central: false, ..holder.clone() })?;
    // With equal revisions, the other operator has not seen this list, and so has not removed anything from it.
    if known.revisions.get("archives") == other.revisions.get("archives") {
        let dropped = known
            .descriptor
            .archives
            .iter()
            .filter(|url| !received.description.descriptor.archives.contains(url));
        received.risks.extend(dropped.cloned().map(Risk::LostArchive));
    }
    if !kept.is_empty() {
        received.notes.push(format!(
            "keeps its own {}, which the other operator has yet to apply",
            names(&Vec::from_iter(kept))
        ));
    }
    let outcounted = Vec::from_iter(
        known
            .members
            .iter()
            .copied()
            .filter(|member| other.is_removed(*member) && received.description.members.contains(member)),
    );
    if !outcounted.is_empty() {
        received.notes.push(format!(
            "keeps {}, although the other copy has removed it, because this folder counts a later admission. If that is \
             wrong, remove it here too",
            short_ids(&outcounted)
        ));
    }
    if !conflicting.is_empty() {
        received.notes.push(format!(
            "replaces your own change of {}, which was made at the same time. Agree on one value: if both of you apply \
             the other's, you only exchange them",
            names(&conflicting)
        ));
    }
    Ok(received)
}

/// Takes a file that was edited, or copied over `known`. No statement and no removal is forgotten.
pub(crate) fn replace(
    known: &Description,
    mut description: Description,
    holder: &Holder,
) -> Result<Received, Error> {
    if description == *known {
        return Ok(Received { description, risks: Vec::new(), notes: Vec::new() });
    }
    known.check_instance(description.instance())?;
    description.merge_statements(&known.descriptor.operators, &known.planned)?;
    for node in description.nodes.iter_mut().filter(|node| node.address.is_none()) {
        node.address = known.node(node.peer).and_then(|earlier| earlier.address.clone());
    }
    // A member admits no peer, so an outdated copy brings none back.
    for peer in description.readmitted_since(known) {
        if holder.is_member && description.removals.get(&peer) < known.removals.get(&peer) {
            description.remove(peer, "");
        }
    }
    description.follow_statements()?;
    for kind in Kind::ALL {
        for peer in known.beyond(&description, kind) {
            description.kind_of(peer).map_or(Ok(()), |other| Err(Error::TwoKinds(peer, kind, other)))?;
        }
    }
    if known.of_kind(Kind::Server).any(|server| holder.nodes.contains(&server.peer)) {
        description.keep_counted(known);
    } else {
        description.pending = &description.pending - &known.counted();
    }
    let (mut risks, mut notes) = (review::risks(known, &description, &holder.nodes), Vec::new());
    if !holder.accepted.is_empty() {
        risk::collect(&mut risks, review::large_turnover_with(&holder.accepted, known, &description));
    }
    let concerns =
        |change: &Change| if change.concerns_clients() { !holder.is_central } else { !holder.is_member };
    risks.extend(agreement::changes(known, &description).into_iter().filter(concerns).map(Risk::Unconfirmed));
    let stays_public = description.has_chosen_audience() && !description.descriptor.is_private;
    if stays_public && !known.has_chosen_audience() && !holder.is_member {
        risks.push(Risk::StaysPublic);
    }
    if !holder.is_central {
        risks
            .extend(turnover(&known.descriptor, &description.descriptor).map(|_| Risk::UnconfirmedOperators));
        notes = agreement::routes(known, &description);
    }
    let mut earlier = known.clone();
    // A member removes no peer, so whatever this copy lacks may come with the next one.
    if holder.is_member {
        earlier.members.clear();
        earlier.nodes.clear();
    }
    description.continue_removals(&earlier);
    Ok(Received { description, risks, notes })
}

/// Takes a descriptor with another fingerprint. An operator can edit that file, but a member has been sent it.
pub(crate) fn descriptor(known: &Description, new: Descriptor, holder: &Holder) -> Result<Received, Error> {
    let (mut description, mut risks) = (known.clone(), Vec::new());
    if holder.is_member {
        risks.push(Risk::Unconfirmed(Change::Fingerprint));
        risks.extend(turnover(&known.descriptor, &new).map(|_| Risk::UnconfirmedOperators));
    }
    description.set_descriptor(new)?;
    description.take_client_settings();
    Ok(Received { description, risks, notes: Vec::new() })
}
