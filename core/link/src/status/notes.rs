//! Notes: what an operator should know about a node even while rounds finish. Each role has its own.

use std::collections::BTreeSet;

use zipnet_core::committee::BARRED_ROUNDS;
use zipnet_core::server::ACTIVE_ROUNDS;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::refused::Refused;
use zipnet_facts::variable::{ALLOWED_CLIENTS, ALLOWED_SERVERS, FOLD_DEADLINE, MAX_ABSENT, TEST_SWITCH};

use super::Diagnostic;
use super::aggregator::AggregatorView;
use super::cause::text::decline_hint;
use super::client::ClientView;
use super::reader::ReaderView;
use super::server::{AggregatorChoice, Exclusions, ServerView};
use super::view::View;
use crate::committee::members::ServerState;
use crate::connection::frame::Shortage;
use crate::connection::offer::OfferView;

/// How many absent clients a note names.
const ABSENT_NAMED_MAX: usize = 16;

pub(super) fn notes(view: &View) -> Vec<Diagnostic> {
    let warnings = view.common().warnings.iter();
    let mut notes =
        Notes(warnings.map(|warning| Diagnostic::new("warning", &[], warning.as_str())).collect());
    notes.0.extend(view.common().link_notes.iter().cloned());
    if view.common().is_test {
        let text = format!("{TEST_SWITCH} is set, so this node does not protect authors or readers");
        notes.add("test-mode", &[], text);
    }
    match view {
        View::Server(view) => of_server(view, &mut notes),
        View::Aggregator(view) => of_aggregator(view, &mut notes),
        View::Relay(view) => {
            notes.add(
                "relay",
                &[view.common.me],
                format!("this relay serves {} clients", view.served_clients),
            );
            notes.client_list_missing(&view.with_client_list);
        }
        View::Client(view) => of_client(view, &mut notes),
        View::Reader(view) => of_reader(view, &mut notes),
    }
    notes.offers(&view.common().offers);
    notes.0
}

struct Notes(Vec<Diagnostic>);

impl Notes {
    fn add(&mut self, name: &'static str, peers: &[PeerId], text: String) {
        self.0.push(Diagnostic::new(name, peers, text));
    }

    fn offers(&mut self, view: &OfferView) {
        for (name, peers, text) in [
            ("change-offered", &view.ahead, "this node's description lacks a change that is offered by"),
            ("change-awaited", &view.behind, "a change of this node's description has not been applied on"),
            ("description-unknown", &view.unknown, "this node cannot compare its description with that of"),
        ] {
            if !peers.is_empty() {
                let ids = Vec::from_iter(peers.iter().map(PeerId::short)).join(", ");
                let text = format!("{text} {ids}: see zipnet deployment check");
                self.add(name, &Vec::from_iter(peers.iter().copied()), text);
            }
        }
    }

    fn client_list_missing(&mut self, peers: &BTreeSet<PeerId>) {
        self.list_missing(ALLOWED_CLIENTS, peers, "this node accepts any client");
    }

    fn list_missing(&mut self, variable: &str, peers: &BTreeSet<PeerId>, risk: &str) {
        if !peers.is_empty() {
            let others = Vec::from_iter(peers.iter().map(PeerId::short)).join(", ");
            let text = format!("{variable} is set on {others}, but not here: {risk}. Set it, and restart");
            self.add("list-missing", &Vec::from_iter(peers.iter().copied()), text);
        }
    }
}

fn of_server(view: &ServerView, notes: &mut Notes) {
    notes.0.extend(view.damage.note());
    if !view.common.progress.is_stalled() {
        notes.0.extend(view.restored_server().as_ref().map(Diagnostic::of));
    }
    let pending = u32::try_from(view.admission.pending.len()).unwrap_or(u32::MAX);
    if pending > 0 {
        let present = view.admission.pending.values().filter(|is_present| **is_present).count();
        let text = format!(
            "{present} of {pending} bots and pending members took part in the last round. They do not count toward \
             this server's floor. An accepted member counts after {ACTIVE_ROUNDS} rounds in a row"
        );
        notes.add("clients-pending", &[], text);
    }
    // Pending clients can meet another server's floor.
    let is_too_short = |listed: &u32| {
        *listed < view.own_floor || listed.saturating_add(pending) < view.round.min_participants
    };
    if let Some(listed) = view.listed_clients.filter(is_too_short) {
        let advice = if view.own_floor > listed {
            "check that the list is complete"
        } else {
            "that floor is another server's, so compare the lists and the floors of all servers"
        };
        let text = format!(
            "the participant floor is {}, but {ALLOWED_CLIENTS} lists only {listed} clients, so this server can \
             finish no round: {advice}",
            view.round.min_participants
        );
        notes.add("floor-exceeds-list", &[], text);
    }
    of_voters(view, notes);
    of_aggregator_choice(view, notes);
    let risk = "as the leader, this server admits any server with the committee secret";
    notes.list_missing(ALLOWED_SERVERS, &view.with_server_list, risk);
    notes.client_list_missing(&view.with_client_list);
    if view.new_log {
        let text = "ZIPNET_NEW_LOG is set: remove it once the others have joined, or this server will start another log if it loses its state";
        notes.add("new-log-set", &[], text.to_owned());
    }
    // While rounds stall, a cause reports the missing clients.
    if view.missed_clients > 0 && !view.common.progress.is_stalled() {
        let text = format!(
            "{} of the registered clients did not take part in the last two rounds: they stopped, \
             restarted with a new identity, or declined (see the aggregator's status)",
            view.missed_clients
        );
        notes.add("clients-missing", &[], text);
    }
    let Exclusions { quota, quota_used, refusals, pending, .. } = &view.exclusions;
    let refused = refusals.get(&view.common.me).map_or(0, BTreeSet::len);
    if !pending.is_empty() && quota_used >= quota {
        let withdrawn = if *quota_used > refused {
            format!(", and a withdrawn refusal counts until it is {BARRED_ROUNDS} rounds old")
        } else {
            String::new()
        };
        let text = format!(
            "{} of the clients that this server should refuse are still admitted: each server may refuse \
             at most {quota}{withdrawn}",
            pending.len()
        );
        notes.add("refuses-too-many", &[], text);
    }
    let voters = view.consensus.voters.len();
    if (1..3).contains(&voters) {
        let text = format!(
            "{voters} of the recommended 3 servers have a vote: rounds and membership changes stop if any \
             of them stops"
        );
        notes.add("few-voters", &[], text);
    } else if voters > 0 && voters.is_multiple_of(2) {
        let fewer = voters - 1;
        let text =
            format!("{voters} servers have a vote: an even number tolerates no more failures than {fewer}");
        notes.add("even-voters", &[], text);
    }
    of_roster(view, notes);
}

/// Notes that rounds go on without a server that is expected to take part.
fn of_roster(view: &ServerView, notes: &mut Notes) {
    let roster = &view.round.roster;
    let Some(floor) = view.min_servers.filter(|_| !roster.is_empty()) else { return };
    let expected = view.servers.iter().filter(|(_, state)| **state != ServerState::Retired);
    let missing = expected.filter(|(server, _)| !roster.contains(server)).count();
    if missing > 0 {
        let (present, known) = (roster.len(), roster.len() + missing);
        let text =
            format!("the roster has {present} of {known} known servers; at least {floor} are required");
        notes.add("roster-incomplete", &[], text);
    }
}

/// Notes the voters that cannot vote.
fn of_voters(view: &ServerView, notes: &mut Notes) {
    for voter in &view.consensus.voters {
        let name = voter.short();
        if view.consensus.old_disks.contains(voter) && *voter != view.common.me {
            // Without a majority it will never vote, so there is nothing to wait for.
            let advice =
                if view.is_majority_lost() { "" } else { ": do not replace another disk until it votes" };
            let text =
                format!("server {name} has a new disk, and its vote still belongs to the old disk{advice}");
            notes.add("vote-of-old-disk", &[*voter], text);
        }
        if view.reaches(voter) {
            continue;
        }
        match view.servers.get(voter) {
            Some(ServerState::Departed) => notes.add(
                "vote-still-counts",
                &[*voter],
                format!(
                    "server {name} has departed and is expected back; its vote still counts: if it was removed, run zipnet \
                     retire --dead"
                ),
            ),
            Some(ServerState::Registered) | None => notes.add(
                "vote-still-counts",
                &[*voter],
                format!(
                    "server {name} is not reachable and did not announce its departure; its vote still counts"
                ),
            ),
            Some(ServerState::Leaving | ServerState::Retired) => notes.add(
                "vote-about-to-be-removed",
                &[*voter],
                format!("server {name} is retired; its vote is about to be removed"),
            ),
        }
    }
}

fn of_aggregator_choice(view: &ServerView, notes: &mut Notes) {
    let AggregatorChoice { configured, listed, standbys, appointed, .. } = &view.aggregators;
    if let Some(approved) = appointed.filter(|appointed| *configured != Some(*appointed)) {
        let then = match *configured {
            Some(_) if !listed.is_empty() => "it will sign only for the listed ones".to_owned(),
            Some(configured) => format!("it will sign only for {}", configured.short()),
            None => "it will sign for any aggregator that a majority chooses".to_owned(),
        };
        let text = format!(
            "zipnet approve selected the aggregator {}: set ZIPNET_AGGREGATOR to it before this server \
             restarts, or {then}",
            approved.short()
        );
        notes.add("another-aggregator", &[approved].into_iter().chain(*configured).collect::<Vec<_>>(), text);
    }
    for standby in standbys.iter().filter(|it| view.common.aggregator.is_some() && !view.linked.contains(it))
    {
        let text = format!("standby aggregator {} is not linked, so it cannot take over", standby.short());
        notes.add("standby-not-linked", &[*standby], text);
    }
}

fn of_aggregator(view: &AggregatorView, notes: &mut Notes) {
    if let Some(in_use) = view.stands_by_for() {
        notes.add("standby", &[in_use], format!("this aggregator is a standby for {}", in_use.short()));
    }
    for (relay, clients) in &view.relays {
        let name = relay.short();
        match clients {
            Some(clients) => notes.add("relay", &[*relay], format!("relay {name} serves {clients} clients")),
            None => notes.add(
                "relay-not-linked",
                &[*relay],
                format!("relay {name} is not linked, or was not accepted"),
            ),
        }
    }
    notes.client_list_missing(&view.with_client_list);
    if view.unlisted_applicants > 0 && view.common.progress.is_stalled() {
        let text = format!(
            "{} linked clients are not in this aggregator's {ALLOWED_CLIENTS}. If a server counts them, they are \
             absent until both have the same list",
            view.unlisted_applicants
        );
        notes.add("clients-unlisted", &[], text);
    }
    let declines = || view.declines.iter().filter(|(reason, _)| *reason != Refused::NotInRegistry);
    if !view.absent.is_empty() {
        let (named, others) = view.absent.split_at(view.absent.len().min(ABSENT_NAMED_MAX));
        let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        let declined: u32 = declines().map(|(_, clients)| clients).sum();
        let first = if declined == 0 {
            "Ask these members".to_owned()
        } else {
            format!("Correct the reason for which {declined} decline rounds. Ask any other members")
        };
        let text = format!(
            "clients absent from the last attempt at a round: {}{more}. {first} over another channel to start \
             or reconnect their clients, unless a server refuses them. An aggregator or the network can make \
             any client look absent, so remove a member or raise {MAX_ABSENT} only after its answer",
            Vec::from_iter(named.iter().map(PeerId::short)).join(", ")
        );
        notes.add("clients-absent", named, text);
    }
    // While rounds stall, a cause reports the declines.
    if !view.common.progress.is_stalled() {
        for (reason, clients) in declines() {
            let text = format!(
                "{clients} of {} clients decline rounds, reason {reason}: {}",
                view.round.clients,
                decline_hint(*reason)
            );
            notes.add("clients-decline", &[], text);
        }
    }
}

fn of_client(view: &ClientView, notes: &mut Notes) {
    if let Some(Shortage { online, needed }) = view.attendance.shortage {
        let text =
            format!("the aggregator says that rounds wait for members: {online} online, {needed} needed");
        notes.add("members-missing", &[], text);
    }
    if let Some(period) = view.other_period {
        let text = format!(
            "rounds have a period of {} s, unlike this client's descriptor, so its messages may stand out or be \
             dropped: ask the operators for the current descriptor",
            period.as_secs_f64()
        );
        notes.add("other-period", &[], text);
    }
    let misses_rounds = view.attendance.left_out > 0 || !view.attendance.is_recently_included;
    if misses_rounds
        && let Some(path) = view.common.path
        && let Some(deadline) = path.fold_deadline_needed()
    {
        let text = format!(
            "a round trip {} takes {:.1} s, so this client's envelopes may be late: use a faster connection, or ask \
             the operators for a {FOLD_DEADLINE} of at least {deadline}s",
            path.route,
            path.round_trip.as_secs_f64()
        );
        notes.add("slow-link", &[], text);
    }
    if let Some(relay) = view.routing.as_ref().and_then(|routing| routing.in_use) {
        notes.add("relay", &[relay], format!("this client uses relay {}", relay.short()));
    } else if view.routing.is_some() {
        notes.add("no-relay", &[], "no relay is usable, so this client dials the aggregator".to_owned());
    }
}

fn of_reader(view: &ReaderView, notes: &mut Notes) {
    if !view.linked.is_empty() {
        match view.common.aggregator {
            None => notes.add(
                "no-aggregator-linked",
                &[],
                "no aggregator is linked: servers keep only the 8 most recent broadcasts, and send them \
                 only on request"
                    .to_owned(),
            ),
            Some(aggregator)
                if view.linked.iter().all(|peer| *peer == aggregator || view.standbys.contains(peer)) =>
            {
                notes.add(
                    "no-server-linked",
                    &Vec::from_iter(view.linked.iter().copied()),
                    "no server is linked: the aggregator alone decides which broadcasts are seen".to_owned(),
                )
            }
            Some(_) => {}
        }
    }
    notes.0.extend(start_ahead_of_log(view.behind_start));
}

/// The note for a reader whose first round is two or more rounds ahead of the log. The reader also logs it.
pub(crate) fn start_ahead_of_log(behind_start: Option<(Round, LogId, Round)>) -> Option<Diagnostic> {
    let (from, log, newest) = behind_start?;
    let text = format!(
        "waiting for {from}, but log {} has only reached {newest}: if {from} is a position in an earlier log, the rounds \
         before it are being skipped; resume from a saved, unedited position instead (zipnet tail --resume)",
        log.short()
    );
    Some(Diagnostic::new("start-ahead-of-log", &[], text))
}
