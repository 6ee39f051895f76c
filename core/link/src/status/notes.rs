//! What an operator should know although rounds may finish.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::refused::Refused;
use zipnet_facts::variable::{ALLOWED_CLIENTS, ALLOWED_SERVERS};

use super::cause::decline_hint;
use super::{Awaits, Diagnostic, OpenRound, View};
use crate::committee::members::ServerState;
use crate::config::Warning;

pub(super) fn notes(view: &View) -> Vec<Diagnostic> {
    let mut notes: Vec<_> =
        view.warnings.iter().map(|warning| Diagnostic::new("warning", &[], warning.as_str())).collect();
    let mut note = |name, peers: &[PeerId], text: String| notes.push(Diagnostic::new(name, peers, text));
    if view.reads && !view.linked.is_empty() {
        match view.aggregator {
            None => note(
                "no-aggregator-linked",
                &[],
                "no aggregator is linked: servers keep only the 8 most recent broadcasts, and send them \
                 only on request"
                    .to_owned(),
            ),
            Some(aggregator) if view.linked.iter().all(|peer| *peer == aggregator) => note(
                "no-server-linked",
                &[aggregator],
                "no server is linked: the aggregator alone decides which broadcasts are seen".to_owned(),
            ),
            Some(_) => {}
        }
    }
    for voter in &view.voters {
        let name = voter.short();
        if view.old_disks.contains(voter) && *voter != view.me {
            // Without a majority it will never vote, so there is nothing to wait for.
            let advice =
                if view.is_majority_lost() { "" } else { ": do not replace another disk until it votes" };
            let text =
                format!("server {name} has a new disk, and its vote still belongs to the old disk{advice}");
            note("vote-of-old-disk", &[*voter], text);
        }
        if view.answers(voter) {
            continue;
        }
        match view.servers.get(voter) {
            Some(ServerState::Departed) => note(
                "vote-still-counts",
                &[*voter],
                format!(
                    "server {name} has departed and is expected back; its vote still counts: if it was removed, run zipnet \
                     retire --dead"
                ),
            ),
            Some(ServerState::Registered) | None => note(
                "vote-still-counts",
                &[*voter],
                format!(
                    "server {name} is not reachable and did not announce its departure; its vote still counts"
                ),
            ),
            Some(ServerState::Leaving | ServerState::Retired) => note(
                "vote-about-to-be-removed",
                &[*voter],
                format!("server {name} is retired; its vote is about to be removed"),
            ),
        }
    }
    if let Some(approved) = view.appointed.filter(|appointed| view.configured != Some(*appointed)) {
        let then = match view.configured {
            Some(_) if !view.listed.is_empty() => "it will sign only for the listed ones".to_owned(),
            Some(configured) => format!("it will sign only for {}", configured.short()),
            None => "it will sign for any aggregator that a majority chooses".to_owned(),
        };
        let text = format!(
            "zipnet approve selected the aggregator {}: set ZIPNET_AGGREGATOR to it before this server \
             restarts, or {then}",
            approved.short()
        );
        note("another-aggregator", &[approved].into_iter().chain(view.configured).collect::<Vec<_>>(), text);
    }
    if let Some(in_use) = view.stands_by_for() {
        note("standby", &[in_use], format!("this aggregator is a standby for {}", in_use.short()));
    }
    for standby in view.standbys.iter().filter(|it| view.aggregator.is_some() && !view.linked.contains(it)) {
        let text = format!("standby aggregator {} is not linked, so it cannot take over", standby.short());
        note("standby-not-linked", &[*standby], text);
    }
    for (relay, clients) in &view.relays {
        let name = relay.short();
        match clients {
            Some(clients) => note("relay", &[*relay], format!("relay {name} serves {clients} clients")),
            None => note(
                "relay-not-linked",
                &[*relay],
                format!("relay {name} is not linked, or was not accepted"),
            ),
        }
    }
    if let Some(relaying) = &view.relaying {
        note("relay", &[view.me], format!("this relay serves {} clients", relaying.clients));
    }
    if let Some(relay) = view.relay {
        note("relay", &[relay], format!("this client uses relay {}", relay.short()));
    } else if view.has_relays {
        note("no-relay", &[], "no relay is usable, so this client dials the aggregator".to_owned());
    }
    for (variable, peers, risk) in [
        (
            ALLOWED_SERVERS,
            &view.with_server_list,
            "as the leader, this server admits any server with the committee secret",
        ),
        (ALLOWED_CLIENTS, &view.with_client_list, "this node accepts any client"),
    ] {
        if !peers.is_empty() {
            let others = Vec::from_iter(peers.iter().map(PeerId::short)).join(", ");
            let text = format!("{variable} is set on {others}, but not here: {risk}. Set it, and restart");
            note("list-missing", &Vec::from_iter(peers.iter().copied()), text);
        }
    }
    if view.unpinned {
        note("no-pins", &[], Warning::NoPins.to_string());
    }
    if view.new_log {
        let text = "ZIPNET_NEW_LOG is set: remove it once the others have joined, or this server will start another log if it loses its state";
        note("new-log-set", &[], text.to_owned());
    }
    // While rounds stall, a cause says the same.
    if !view.is_stalled() {
        for (reason, clients) in view.declines.iter().filter(|(reason, _)| *reason != Refused::NotInRegistry)
        {
            let text = format!(
                "{clients} of {} clients decline rounds, reason {reason}: {}",
                view.clients,
                decline_hint(*reason)
            );
            note("clients-decline", &[], text);
        }
        if view.missed_clients > 0 {
            let text = format!(
                "{} of the registered clients did not take part in the last two rounds: they stopped, \
                 restarted with a new identity, or declined (see the aggregator's status)",
                view.missed_clients
            );
            note("clients-missing", &[], text);
        }
    }
    for (name, text) in unsafe_settings(view) {
        note(name, &[], text);
    }
    let refused = view.refusals.get(&view.me).map_or(0, BTreeSet::len);
    if !view.unrefused.is_empty() && refused >= view.refused_max {
        let text = format!(
            "{} of the clients that this server should refuse are still admitted: each server may refuse \
             at most {}",
            view.unrefused.len(),
            view.refused_max
        );
        note("refuses-too-many", &[], text);
    }
    let voters = view.voters.len();
    if (1..3).contains(&voters) {
        let text = format!(
            "{voters} of the recommended 3 servers have a vote: rounds and membership changes stop if any \
             of them stops"
        );
        note("few-voters", &[], text);
    } else if voters > 0 && voters.is_multiple_of(2) {
        let fewer = voters - 1;
        let text =
            format!("{voters} servers have a vote: an even number tolerates no more failures than {fewer}");
        note("even-voters", &[], text);
    }
    if let Some(floor) = view.min_servers
        && !view.roster.is_empty()
        && count(view.roster.len()) < count(view.servers.len())
    {
        let text = format!(
            "the roster has {} of {} known servers; at least {floor} are required",
            view.roster.len(),
            view.servers.len()
        );
        note("roster-incomplete", &[], text);
    }
    notes
}

/// What the user of a client or a reader must not miss, by name. It is logged as well. Nothing in it depends on whether a
/// client writes.
pub(crate) fn unsafe_settings(view: &View) -> Vec<(&'static str, String)> {
    let mut found = Vec::new();
    if view.client_floors.is_some_and(|(own, of_round)| own.max(of_round) < 2) {
        let text = "the servers allow rounds with one participant, which reveal the author: set \
             ZIPNET_MIN_PARTICIPANTS on this client to keep its messages out of them";
        found.push(("no-participant-floor", text.to_owned()));
    }
    if let Some((from, log, newest)) = view.behind_start {
        let text = format!(
            "waiting for {from}, but log {} has only reached {newest}: if {from} is a position in an earlier log, the rounds \
             before it are being skipped; resume from a saved, unedited position instead (zipnet tail --resume)",
            log.short()
        );
        found.push(("start-ahead-of-log", text));
    }
    found
}

/// What the open round waits for.
pub(super) fn awaited(view: &View, open: &OpenRound) -> String {
    match &open.awaits {
        Awaits::HeaderSignatures(from) => format!("waiting for the header signature of {}", names(from)),
        Awaits::Aggregate => match (&view.turnout, view.aggregator) {
            (Some(turnout), _) if turnout.round == open.round => format!(
                "waiting for clients: {} of {} envelopes received",
                turnout.envelopes,
                view.envelopes_needed(open.round)
            ),
            (_, Some(aggregator)) => format!("waiting for the aggregate of {}", aggregator.short()),
            (_, None) => "waiting for an aggregate".to_owned(),
        },
        Awaits::Partials(from) => format!("waiting for the partial of {}", names(from)),
        Awaits::Servers(from) => format!("waiting for {} to append the aggregate to the log", names(from)),
    }
}

pub(super) fn names<'a>(peers: impl IntoIterator<Item = &'a PeerId>) -> String {
    let names: Vec<_> = peers.into_iter().map(|peer| format!("server-{}", peer.short())).collect();
    names.join(", ")
}

pub(super) fn count(len: usize) -> u32 {
    u32::try_from(len).unwrap_or(u32::MAX)
}
