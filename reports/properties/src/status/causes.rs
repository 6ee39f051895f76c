//! Checks, for the `status` property, that each stall cause applies, and that an obvious one is not left out.
//!
//! The meanings are those of `docs/reference/stall-causes.md`. The `blame` property checks that an accused node had a
//! fault. A cause that follows from the node's view alone is left to the unit tests of `zipnet_link::status`.

use std::collections::BTreeSet;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_link::config::{Part, ServerPart};
use zipnet_link::status::{Cause, ServerView, causes};

use super::process::{Process, Stage};
use super::{Matters, RELINKED, Reading, matters, same};

/// The causes that are reported alone, or that replace others.
const HIDING: [&str; 6] =
    ["catching-up", "diverged", "evidence-refused", "not-in-committee", "resuming", "retired"];
/// The causes that only a lack of rounds shows.
const OF_STALLS: [&str; 11] = [
    "aggregator-away",
    "deadline-too-short",
    "lists-differ",
    "missing-partial",
    "no-aggregate",
    "no-broadcast",
    "no-header",
    "no-rounds",
    "restored-server",
    "too-few-counted",
    "unsigned",
];

pub(super) fn check(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, status, own, .. } = *reading;
    let shown = matters(&status.causes);
    let is_stalled = own.progress.is_stalled(now);
    if is_stalled == Some(false) {
        each_applies(&shown, |cause, _| !OF_STALLS.contains(&cause))
            .map_err(|text| format!("{text}: {}", own.progress.age(now)))?;
    }
    if let (Part::Client(part), Some(_)) = (&own.part, own.contributed) {
        let is_cover_only = part.min_participants > status.min_participants;
        same("whether it sends only cover", &shown.contains_key("cover-only"), &is_cover_only)?;
    }
    match &own.part {
        Part::Server(part) => check_server(reading, part, &shown),
        _ if now.since(own.relinked_at) >= RELINKED => check_links(own, &shown),
        _ => Ok(()),
    }
}

/// Checks the causes of a node other than a server, which follow from its links and from what it has declined.
pub(super) fn check_links(own: &Process, shown: &Matters<'_>) -> Result<(), String> {
    let (servers, aggregators) = (own.linked(Role::Server), own.linked(Role::Aggregator));
    let client = if let Part::Client(part) = &own.part { Some(part) } else { None };
    let relays = BTreeSet::from_iter(client.iter().flat_map(|part| &part.relays).map(|relay| relay.peer));
    each_applies(shown, |cause, peers| match cause {
        "no-server" => servers.is_empty(),
        "strangers-only" | "not-approved" | "no-header" | "untrusted-roster" => !servers.is_empty(),
        "nobody-linked" => servers.is_empty() && aggregators.is_empty(),
        "no-aggregator-known" => aggregators.is_empty(),
        "aggregator-unreachable" => peers.is_disjoint(&aggregators),
        "no-usable-relay" => !relays.is_empty() && *peers == relays,
        "relay-unused" => peers.is_subset(&aggregators),
        "barred" => own.is_barred,
        "declines" => own.declined.is_some(),
        "maybe-unlisted" => own.is_barred || own.declined.is_some(),
        "not-countersigned" => client.is_some_and(|part| part.requires_countersignatures),
        "evidence-refused" => !peers.is_empty() && peers.is_subset(&own.unattested),
        _ => true,
    })?;
    match own.part {
        Part::Aggregator(_) if own.is_relay() && aggregators.is_empty() => has_one(shown, &["relay-unused"]),
        Part::Aggregator(_) if !own.is_relay() && servers.is_empty() => has_one(shown, &["no-server"]),
        Part::Reader(_) if servers.is_empty() && aggregators.is_empty() => has_one(shown, &["nobody-linked"]),
        Part::Client(_) if aggregators.is_empty() && relays.is_empty() => {
            has_one(shown, &["no-aggregator-known", "aggregator-unreachable"])
        }
        _ => Ok(()),
    }
}

/// Checks a server's causes against its settings, its links and the rounds that it has logged.
fn check_server(reading: &Reading<'_>, part: &ServerPart, shown: &Matters<'_>) -> Result<(), String> {
    let Reading { now, view, status, own, all, cluster, .. } = *reading;
    let Some(server @ ServerView { consensus, .. }) = view.server() else { return Ok(()) };
    let (me, voters) = (&own.peer, &consensus.voters);
    let standing = |peer: &PeerId| {
        let row = status.servers.iter().find(|row| row.peer == peer.to_string());
        row.map_or("unknown", |row| &*row.standing)
    };
    let unable: BTreeSet<_> =
        voters.iter().filter(|it| !own.reaches(it) || consensus.old_disks.contains(it)).copied().collect();
    let has_quorum = 2 * unable.len() < voters.len();
    let active =
        status.servers.iter().filter(|row| ["registered", "leaving"].contains(&&*row.standing)).count();
    let is_aggregator_away = view.common().aggregator.is_some_and(|aggregator| !own.reaches(&aggregator));
    // The cause is what the open round waits for, or what an abandoned one lacked. Before a round was finalized,
    // that may be one whose opening the server has not logged.
    let rounds = || own.applied.round.iter().chain(&own.applied.abandoned);
    let was_awaited = |stage, peers: &BTreeSet<PeerId>| {
        own.applied.missed.is_empty()
            || rounds().any(|it| it.stage == stage && peers.is_subset(&it.lacking()))
    };
    let hides_peers = shown.contains_key("evidence-refused");
    each_applies(shown, |cause, peers| match cause {
        "no-quorum" => !has_quorum && (*peers == unable || hides_peers && peers.is_subset(&unable)),
        "election" => view.leader().is_none() && has_quorum,
        "link-cut" => {
            // A link that only one end has accepted is still cut.
            let is_linked = |peer: &PeerId| {
                let has_link =
                    |one: &Process, other| one.reaches(other) && one.link_age(other, now) >= RELINKED;
                has_link(own, peer) && reading.all.process_of(peer).is_none_or(|other| has_link(other, me))
            };
            let are_voters = peers.is_subset(voters) || now.since(own.relinked_at) < RELINKED;
            are_voters && !(peers.contains(me) && peers.iter().all(is_linked))
        }
        "bundles-missing" => {
            let is_missing = |it: &PeerId| it != me && own.reaches(it) && standing(it) == "unknown";
            !peers.is_empty() && peers.is_subset(voters) && peers.iter().all(is_missing)
        }
        "first-voters" => voters.len() < part.first_voters as usize && own.progress.count == 0,
        "aggregator-away" => is_aggregator_away,
        "aggregator-not-named" => {
            own.approved.or(part.aggregator).is_some_and(|it| view.common().aggregator != Some(it))
        }
        // Rounds can lack servers only if an operator has asked for a minimum.
        "too-few-servers" => {
            (all.has_roster_floor || cluster.has_had_byzantine_node())
                && server.round.open.is_none()
                && active < server.roster_floor
        }
        "unlisted-clients" => own.has_client_list && ["registered", "leaving"].contains(&standing(me)),
        "too-few-counted" => own.has_had_pending && was_awaited(Stage::Partials, &[*me].into()),
        "lists-differ" => own.has_client_list && !peers.is_empty() && !peers.contains(me),
        "unsigned" => !peers.is_empty() && was_awaited(Stage::Signatures, peers),
        "missing-partial" => !peers.is_empty() && was_awaited(Stage::Partials, peers),
        "no-aggregate" => !is_aggregator_away && was_awaited(Stage::Aggregate, &BTreeSet::new()),
        "evidence-refused" => !peers.is_empty() && peers.is_subset(&own.unattested),
        _ => true,
    })?;
    for cause in causes(view) {
        if let Cause::Unsigned { missing, .. } | Cause::MissingPartial { missing, .. } = cause {
            let truth = missing.iter().map(|(peer, _)| (*peer, own.reaches(peer))).collect();
            same("the awaited servers and whether they are linked", &missing, &truth)?;
        }
    }
    let is_stalled = own.progress.is_stalled(now) == Some(true);
    // The voters that a new disk has received so far say nothing about the majority of today's voters.
    let is_catching_up =
        consensus.old_disks.contains(me) && consensus.voters_are_outdated && !consensus.leader_is_silent;
    if !has_quorum && !is_catching_up && (is_stalled || view.leader().is_none()) {
        has_one(shown, &["no-quorum"])?;
    }
    if is_stalled && is_aggregator_away {
        has_one(shown, &["no-aggregator", "aggregator-away", "aggregator-not-named"])?;
    }
    Ok(())
}

fn each_applies(
    shown: &Matters<'_>,
    applies: impl Fn(&str, &BTreeSet<PeerId>) -> bool,
) -> Result<(), String> {
    let Some((cause, peers)) = shown.iter().find(|(cause, peers)| !applies(cause, peers)) else {
        return Ok(());
    };
    let peers: String = peers.iter().map(|peer| format!(" {}", peer.short())).collect();
    Err(format!("reports the cause {cause}{peers}, which does not apply"))
}

fn has_one(shown: &Matters<'_>, causes: &[&str]) -> Result<(), String> {
    if causes.iter().chain(&HIDING).any(|cause| shown.contains_key(cause)) {
        return Ok(());
    }
    Err(format!("reports the causes {:?}, but not {}", Vec::from_iter(shown.keys()), causes.join(" or ")))
}
