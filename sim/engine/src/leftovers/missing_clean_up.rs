//! What a change has made obsolete, and no step has removed or closed.

use std::collections::BTreeSet;

use zipnet_scenarios_format::scenario::{Image, Omission};

use super::note::{Note, grouped};
use super::survey::Survey;
use super::usage::image;
use crate::site::cast::NodeId;

pub(super) fn missing_clean_up(survey: &Survey<'_>) -> Vec<Note> {
    let mut notes = Vec::from_iter(unwiped_servers(survey));
    notes.extend(replaced_images(survey));
    notes.extend((0..survey.cast.deployments().len()).filter_map(|home| open_log(survey, home)));
    notes
}

/// A server that was declared dead may be out of its operator's reach.
fn unwiped_servers(survey: &Survey<'_>) -> Option<Note> {
    let servers = survey.nodes_where(|node| {
        let has_left = survey.observed.has_announced_retirement(node) && !survey.is_up(node);
        has_left && survey.machines.of(node).has_state
    });
    if servers.is_empty() {
        return None;
    }

    let text = format!("retired and stopped, but never wiped: {}", survey.cast.names(&servers));
    Some(Note::on(Omission::NotWiped, servers, text))
}

fn replaced_images(survey: &Survey<'_>) -> Vec<Note> {
    let admitting = survey.in_service.iter().filter_map(|&guest| {
        let Image(name) = admitted_replaced_image(survey, guest)?;
        Some((name, guest))
    });

    let mut notes = Vec::new();
    for (name, guests) in grouped(admitting) {
        let text = format!(
            "the manifest on {} still admits {name}, which no guest runs any more; drop it with `admit`",
            survey.cast.names(&guests)
        );
        notes.push(Note::on(Omission::UnusedImage, guests, text));
    }
    notes
}

/// A guest's first image, if its manifest still admits it although every guest has replaced it.
fn admitted_replaced_image<'r>(survey: &Survey<'r>, guest: NodeId) -> Option<&'r Image> {
    let first = survey.cast.image(guest)?;
    let is_admitted = survey.machines.of(guest).manifest.as_ref()?.contains(first);
    let is_run = survey.in_service.iter().any(|other| image(survey, *other) == Some(first));
    (is_admitted && !is_run).then_some(first)
}

/// Only an archive or a resuming reader can tell the operators where a log ends.
fn open_log(survey: &Survey<'_>, home: usize) -> Option<Note> {
    let cast = survey.cast;
    let mut readers = survey.in_service.clone();
    readers.retain(|node| cast.get(*node).home == home && (cast.is_archive(*node) || cast.resumes(*node)));

    let opened = survey.observed.rounds().opened().iter().filter(|round| round.home == home);
    let live = opened.clone().next_back()?.log;
    let earlier = BTreeSet::from_iter(opened.map(|round| round.log).filter(|log| *log != live));
    if !cast.is_hardened() || readers.is_empty() || earlier.iter().all(|log| cast.is_log_ended(*log)) {
        return None;
    }

    let text = format!(
        "a new log has begun, but no statement says where the old one ends; declare that with `end-logs` from {}",
        cast.name(readers[0])
    );
    Some(Note::on(Omission::LogNotEnded, readers, text))
}
