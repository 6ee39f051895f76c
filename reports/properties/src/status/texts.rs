//! Checks, for the `status` property, the details and remedies in the sentences of a status.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::refused::Refused;
use zipnet_link::committee::members::ServerState;
use zipnet_link::config::Part;
use zipnet_link::status::{Awaits, Diagnostic};

use super::{Reading, is_overdue, peer_of, same};

pub(super) fn check(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { view, status, own, .. } = *reading;
    if let (Some(open), Some(text)) = (&view.open, &status.awaits) {
        let lacks_envelopes = view.turnout.as_ref().is_some_and(|it| it.round == open.round);
        says(text, "waiting for clients", open.awaits == Awaits::Aggregate && lacks_envelopes)?;
    }
    for Diagnostic { name, peers, text } in &status.causes {
        let peers = peers.iter().map(|peer| peer_of(peer)).collect();
        check_cause(reading, name, &peers, text)?;
    }
    for Diagnostic { name, peers, text } in &status.notes {
        match (&**name, &own.part) {
            ("list-missing", _) => same("whether a missing list names peers", &!peers.is_empty(), &true)?,
            ("another-aggregator", Part::Server(part)) => {
                says(text, "the listed ones", !part.standbys.is_empty())?
            }
            ("vote-of-old-disk", _) => {
                let is_hindered = view.leader.is_none() || is_overdue(view);
                says(text, "until it votes", !is_hindered || 2 * view.old_disks.len() < view.voters.len())?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn check_cause(
    reading: &Reading<'_>,
    cause: &str,
    peers: &BTreeSet<PeerId>,
    text: &str,
) -> Result<(), String> {
    let Reading { view, own, all, .. } = *reading;
    match (cause, &view.turnout, &view.declined) {
        ("unsigned" | "missing-partial", ..) => {
            let away = peers.iter().filter(|it| !own.reaches(it)).count();
            says(text, "start it again", away > 0)?;
            says(text, "which are linked", away == 0 && peers.len() > 1)?;
            let (awaited, remedy) = text.split_once(';').unwrap_or((text, ""));
            peers.iter().try_for_each(|peer| {
                says(awaited, &peer.short(), true)?;
                says(remedy, &peer.short(), !own.reaches(peer) && away < peers.len())
            })
        }
        ("too-few-envelopes", Some(turnout), _) => {
            let repeat = view.repeat.filter(|(round, _)| *round == turnout.round);
            let needed = repeat.map_or(view.min_participants, |(_, participants)| participants);
            says(text, &format!(" {} of {needed} envelopes", turnout.envelopes), true)?;
            says(text, &format!("not linked with the aggregator: {}", turnout.absent), turnout.absent > 0)?;
            for (reason, clients) in &turnout.declined {
                says(text, &format!("{clients} declined, reason {reason}"), true)?;
            }
            says(text, "servers that are away", view.servers.values().any(|it| *it == ServerState::Departed))
        }
        ("declines", _, Some(declined)) => {
            let is_about_servers = [Refused::RosterTooSmall, Refused::PinMissing, Refused::UnfitServer];
            let names_servers = is_about_servers.contains(&declined.reason) && !declined.missing.is_empty();
            same("whether it names missing servers", &!peers.is_empty(), &names_servers)
        }
        ("not-in-committee", ..) if !view.unlisted_by.is_empty() => {
            same("the servers that do not list it", peers, &view.unlisted_by)
        }
        ("evidence-refused", ..) => view.unfit_for.iter().try_for_each(|peer| {
            let is_configured = view.uplinks.contains(peer) || view.relays.iter().any(|(it, _)| it == peer);
            let is_known = view.aggregator == Some(*peer) || view.refusing_aggregators.contains(peer);
            let is_aggregator = if is_configured { own.is_relay() } else { is_known };
            let role = match all.process_of(peer).map(|other| (&other.part, other.is_relay())) {
                Some((Part::Server(_), _)) if !is_configured && !is_known => "server",
                Some((_, true)) if is_configured && !own.is_relay() => "relay",
                Some((Part::Aggregator(_), false)) if is_aggregator => "aggregator",
                _ => return Ok(()),
            };
            says(text, &format!("{role}-{}", peer.short()), true)
        }),
        _ => Ok(()),
    }
}

/// Checks that a sentence has these words exactly if they apply.
fn says(text: &str, words: &str, applies: bool) -> Result<(), String> {
    if text.contains(words) == applies {
        return Ok(());
    }
    Err(format!("says {text:?}, which should {} {words:?}", if applies { "have" } else { "not have" }))
}
