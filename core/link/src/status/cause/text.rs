//! The wording of each [`Cause`]: a sentence that names the problem and, unless it is obvious, the remedy.

use core::fmt;

use zipnet_core::server::Shortfall;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::Turnout;

use super::Cause;
use crate::committee::founding::{MAJORITY_LOST, explain};
use crate::committee::members::majority;
use crate::status::connect_timeout;

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotInCommittee { unlisted_by, .. } if !unlisted_by.is_empty() => write!(
                f,
                "not in the committee: this server is not in ZIPNET_ALLOWED_SERVERS of {}; ask their \
                 operators to add its peer id",
                names(unlisted_by)
            ),
            Self::NotInCommittee { astray, .. } => f.write_str(
                &astray
                    .as_ref()
                    .and_then(explain)
                    .unwrap_or_else(|| "not in the committee yet: waiting for a leader to send the log".to_owned()),
            ),
            Self::NoQuorum { led, alive, voters, absent, forgot } => {
                let what = if *led { "no majority" } else { "no leader" };
                let needed = majority(*voters);
                write!(f, "{what}: {alive} of {voters} voters are reachable and {needed} are needed")?;
                if !absent.is_empty() {
                    write!(f, "; not reachable: {}", names(absent))?;
                }
                if !forgot.is_empty() {
                    write!(f, "; lost the disk that holds its vote: {}", names(forgot))?;
                }
                Ok(())
            }
            Self::Election { far } if far.is_empty() => f.write_str("no leader: an election is in progress"),
            Self::Election { far } => write!(
                f,
                "no leader: an election is in progress, and the latency between {} and this server is too \
                 high for either to lead: check the network between them, or move one closer to the others",
                names(far)
            ),
            Self::LinkCut { one, other } => write!(
                f,
                "{} and {} cannot reach each other, although other servers reach both: check the network \
                 between them",
                names([one]),
                names([other])
            ),
            Self::VoteOfOldDisk => f.write_str(
                "this server has a new disk and is catching up; its vote still belongs to the old disk: do \
                 not replace another disk until it votes",
            ),
            Self::CatchingUp => f.write_str("this server has no vote yet: it is catching up with the log"),
            Self::Leaving => f.write_str("this server is leaving permanently"),
            Self::Retired => f.write_str("this server was retired; its identity is barred"),
            Self::NotRegistered => {
                f.write_str("bundles are not replicated: this server's bundle is not in the registry")
            }
            Self::BundlesMissing(missing) => {
                write!(f, "bundles are not replicated: not in the registry: {}", names(missing))
            }
            Self::FirstVoters { voters, wanted } => {
                write!(f, "the first round is waiting for servers: {voters} of {wanted} have a vote")
            }
            Self::NoAggregator => {
                f.write_str("no aggregator is registered: start one; if ZIPNET_AGGREGATOR is set, it must \
                     be the one named there")
            }
            Self::AggregatorAway(aggregator) => write!(
                f,
                "the aggregator {} is not linked with this server: start it again, or if it is permanently \
                 down, start another one and run zipnet approve on every server",
                aggregator.short()
            ),
            Self::TooFewClients { clients, floor } => {
                write!(f, "too few clients: {clients} registered, but the participant floor is {floor}")
            }
            Self::UnfitClients(clients) => write!(
                f,
                "{clients} registered clients have not proved to this server that they run an admitted \
                 image, and it cannot exclude that many, or too few would remain: run admitted images on \
                 them, set ZIPNET_GATED_CLIENTS on the aggregator as well, and withdraw any client \
                 refusals that are not needed"
            ),
            Self::UnlistedClients { clients, quota } => write!(
                f,
                "this server takes part in no round: {clients} registered clients are not in its \
                 ZIPNET_ALLOWED_CLIENTS or have invalid bundles, and either that exceeds its quota of {quota} \
                 exclusions, refusals included, or too few would remain: if they were removed, the other servers \
                 and the aggregator must apply that too; otherwise, add them to this server's list"
            ),
            Self::TooFewCounted(Shortfall { round, counted, floor }) => write!(
                f,
                "round {round} has {counted} of the {floor} counted clients that this server requires, and \
                 pending ones do not fill in: call the absent members"
            ),
            Self::ListsDiffer { excluding, floor, other_floors } => {
                f.write_str("the servers disagree about the clients: ")?;
                if !excluding.is_empty() {
                    write!(f, "clients that count here are excluded by {}; ", names(excluding))?;
                }
                for (server, other) in other_floors {
                    write!(f, "{} requires {other} participants instead of {floor}; ", names([server]))?;
                }
                f.write_str(if excluding.is_empty() {
                    "call the absent members. Floors differ if an operator is late, or has declined a newcomer"
                } else {
                    "every server and the aggregator must apply the newest list of members"
                })
            }
            Self::RestoredServer(servers) => write!(
                f,
                "acknowledged log entries are missing on {}: its state folder was restored from an old copy, \
                 or its disk has lost writes. Its operator must stop it and start it with an empty state \
                 folder (docs/procedures/replace-a-lost-disk.md)",
                names(servers)
            ),
            Self::TooFewServers { servers, floor } => write!(
                f,
                "too few servers: {servers} take part, and the largest ZIPNET_MIN_SERVERS among them is {floor}"
            ),
            Self::Unsigned { round, missing } => {
                write!(f, "round {round} is waiting for the header signature of ")?;
                awaited_servers(f, missing)
            }
            Self::TooFewEnvelopes { floor, turnout, away } => envelopes(f, *floor, turnout, away),
            Self::NoAggregate { round, aggregator } => match aggregator {
                Some(aggregator) => write!(
                    f,
                    "round {round} is waiting for the aggregate of {}, which is linked: see its status for \
                     the cause",
                    aggregator.short()
                ),
                None => write!(f, "round {round} is waiting for an aggregate"),
            },
            Self::MissingPartial { round, missing } => {
                write!(f, "round {round} is waiting for the partial of ")?;
                awaited_servers(f, missing)
            }
            Self::NoRounds => f.write_str(
                "no round was finalized within the time that this server expects: see the leader's log, \
                 compare its ZIPNET_ROUND_PERIOD with this server's, and check that ZIPNET_ROUND_DEADLINE \
                 leaves time for a round",
            ),
            Self::Resuming { .. } => f.write_str(
                "this node was frozen or suspended, and is waiting to hear from its peers again: if this \
                 recurs, check the load and the power settings of its machine",
            ),
            Self::DeadlineTooShort => f.write_str(
                "rounds are abandoned, and this server's ZIPNET_ROUND_DEADLINE is below 1 s, which healthy nodes \
                 can miss: raise it on every server",
            ),
            Self::NoAnonymity => f.write_str(
                "no anonymity: ZIPNET_MIN_PARTICIPANTS is 1, so a round with one participant reveals its \
                 author",
            ),
            Self::NoServer => f.write_str("no server is linked: check ZIPNET_BOOTSTRAP"),
            Self::StrangersOnly => f.write_str(
                "no trusted server is linked: check ZIPNET_SERVERS; if all servers were replaced, restart \
                 this aggregator with ZIPNET_BOOTSTRAP",
            ),
            Self::UntrustedRoster(round) => write!(
                f,
                "round {round} is not folded, because too few of the servers that this aggregator trusts \
                 take part in it: start the missing servers, or confirm the roster with the servers' \
                 operators and restart this aggregator with it in ZIPNET_SERVERS"
            ),
            Self::NotApproved { refused } => {
                f.write_str("not approved yet: a majority of the servers must approve this aggregator")?;
                for (server, reason) in refused {
                    let hint = match reason {
                        Refused::AggregatorNotConfigured => "its ZIPNET_AGGREGATOR names a different \
                             aggregator",
                        Refused::NotAggregator => "the committee uses a different aggregator",
                        _ => "see its log for details",
                    };
                    write!(f, "; {} reports {reason}: {hint}", names([server]))?;
                }
                if refused.is_empty() {
                    return Ok(());
                }
                f.write_str("; to replace the current aggregator, run zipnet approve on every server")
            }
            Self::AggregateNotApplied { round, missing } => write!(
                f,
                "the aggregate of round {round} was sent but is not in the log: waiting for {}; see the \
                 status of a server",
                names(missing)
            ),
            Self::NoHeader => f.write_str(
                "no round was finalized within the expected time, and no round is waiting for this \
                 aggregator: see the status of a server",
            ),
            Self::ConnectTimeout { instance, answers } => f.write_str(&connect_timeout(instance, *answers)),
            Self::NoAggregatorKnown => {
                f.write_str("no aggregator is known: check ZIPNET_BOOTSTRAP and ZIPNET_INSTANCE")
            }
            Self::AggregatorUnreachable(aggregator) => {
                write!(f, "the aggregator {} is not reachable", aggregator.short())
            }
            Self::Barred => f.write_str(
                "refused: this client is not on the allow-list, or a server's operator has refused it within the last 16 rounds",
            ),
            Self::MaybeUnlisted(client) => write!(
                f,
                "this client may not be on the allow-list: ask the operators to add its peer id {client} to \
                 ZIPNET_ALLOWED_CLIENTS; without ZIPNET_SECRET, the id changes at every start"
            ),
            Self::NotEnrolled => f.write_str(
                "this client is waiting for a round that lists it; if this lasts, see the status of a server",
            ),
            Self::Declines { reason: Refused::RosterTooSmall, servers, floor, missing } => write!(
                f,
                "this client declines rounds, reason {}: the roster has {servers} servers, and it requires \
                 {floor}{}; it waits for a larger roster; to accept this one, restart the client or set \
                 ZIPNET_MIN_SERVERS",
                Refused::RosterTooSmall,
                and_missing(missing)
            ),
            Self::Declines { reason: Refused::PinMissing, missing, .. } if missing.is_empty() => write!(
                f,
                "this client declines rounds, reason {}: too many operators have resigned; get a new descriptor",
                Refused::PinMissing
            ),
            Self::Declines { reason: Refused::PinMissing, missing, .. } => write!(
                f,
                "this client declines rounds, reason {}: its descriptor or ZIPNET_SERVERS pins servers that \
                 are not in the roster{}",
                Refused::PinMissing,
                and_missing(missing)
            ),
            Self::Declines { reason: Refused::ParamsMismatch, .. } => write!(
                f,
                "this client declines rounds, reason {}: its round parameters differ from the servers'",
                Refused::ParamsMismatch
            ),
            Self::Declines { reason: Refused::UnfitServer, .. } => write!(
                f,
                "this client declines rounds, reason {}: a server in the roster has not proved that it \
                 runs an admitted image; see this client's log for the server and the reason",
                Refused::UnfitServer
            ),
            Self::Declines { reason: Refused::RefusedClient, .. } => write!(
                f,
                "this client declines rounds, reason {}: a server does not accept it, either because its \
                 operator refuses it or because this client has not proved that it runs an admitted image",
                Refused::RefusedClient
            ),
            Self::Declines { reason, .. } => write!(f, "this client declines rounds, reason {reason}"),
            Self::NoBroadcast => f.write_str(
                "no broadcast was received within the expected time: see the status of a server or of the \
                 aggregator",
            ),
            Self::LeftOut { has_sealed: true } => f.write_str(
                "rounds finish without this client's envelopes: its uplink is too slow for the aggregator's \
                 fold deadline, or the aggregator leaves it out",
            ),
            Self::LeftOut { has_sealed: false } => f.write_str(
                "rounds finish without this client, because it is shown none of their headers: see the \
                 aggregator's status",
            ),
            Self::AwaitingRound { age: None } => {
                f.write_str("this node has seen no round finish since it started")
            }
            Self::AwaitingRound { age: Some(age) } => write!(
                f,
                "the last round finished up to {} s ago, and it is too early to tell what the next one lacks: \
                 ask again in a few seconds",
                age.as_secs()
            ),
            Self::AwaitingInclusion => {
                f.write_str("this client is waiting for a confirmed round that has it as a participant")
            }
            Self::Unconfirmed => f.write_str(
                "this client cannot tell whether it takes part, because recent rounds lack a server's \
                 signature: that server is late, or the aggregator or a relay withholds it; tell the \
                 operators",
            ),
            Self::Diverged(round) => write!(
                f,
                "this server's state has diverged from the leader's since round {round}: a server is \
                 dishonest or has a defect. Stop this server and keep a copy of its state folder and audit \
                 log as evidence; do not wipe it before the operators have found the cause"
            ),
            Self::MajorityLost(_) => f.write_str(MAJORITY_LOST),
            Self::AggregatorNotNamed { in_log, named } => write!(
                f,
                "this server is not signing rounds: the committee's aggregator is {}, but this server's \
                 operator chose {}. If you agreed to that change, run zipnet approve here; if not, the \
                 committee secret may have been stolen",
                in_log.short(),
                named.short()
            ),
            Self::CoverOnly { floor, round_floor } => write!(
                f,
                "this client sends only cover traffic: its ZIPNET_MIN_PARTICIPANTS is {floor}, but the \
                 servers guarantee only {round_floor}; ask their operators to raise theirs, or lower this \
                 one"
            ),
            Self::NotCountersigned { round, missing } => write!(
                f,
                "this client skips rounds because it sets ZIPNET_REQUIRE_COUNTERSIGNATURES: round {round} has \
                 no valid countersignature of {}; check that these servers and the aggregator run a release \
                 that sends them, and are linked. If so, a host may be forging its guest's signatures",
                names(missing)
            ),
            Self::RelayUnused(unaccepted_by) => match unaccepted_by.first() {
                None => f.write_str("the aggregator in use is not linked with this relay: check ZIPNET_RELAY_OF"),
                Some(aggregator) => write!(
                    f,
                    "the aggregator {} has not accepted this relay: add the relay to its ZIPNET_RELAYS; if it sets \
                     ZIPNET_GATED_CLIENTS, set that here too",
                    aggregator.short()
                ),
            },
            Self::NoUsableRelay(relays) => write!(
                f,
                "no relay is usable, so this client falls back to the aggregator: see the status of {}",
                Vec::from_iter(relays.iter().map(|relay| format!("relay {}", relay.short()))).join(", ")
            ),
            Self::ProxyFailed(answer) => f.write_str(answer),
            Self::NobodyLinked => f.write_str(
                "no server and no aggregator is linked: check ZIPNET_BOOTSTRAP and ZIPNET_INSTANCE",
            ),
            Self::EvidenceRefused { refused, by, roles } => {
                let name = |peer: &PeerId| format!("{}-{}", roles.get(peer).unwrap_or(&"server"), peer.short());
                let names = |peers: &[PeerId]| Vec::from_iter(peers.iter().map(name)).join(", ");
                f.write_str("attestation evidence is refused: ")?;
                if !refused.is_empty() {
                    write!(f, "this node refuses the evidence of {}", names(refused))?;
                }
                if !by.is_empty() {
                    let and = if refused.is_empty() { "" } else { "; " };
                    write!(f, "{and}this node's evidence is refused by {}", names(by))?;
                }
                f.write_str("; see the status of the refusing node for the reason and the remedy")
            }
        }
    }
}

/// Names the servers that a round waits for. The remedy depends on whether they are linked.
fn awaited_servers(f: &mut fmt::Formatter<'_>, missing: &[(PeerId, bool)]) -> fmt::Result {
    f.write_str(&names(missing.iter().map(|(peer, _)| peer)))?;
    let gone: Vec<&PeerId> = missing.iter().filter(|(_, linked)| !linked).map(|(peer, _)| peer).collect();
    if gone.is_empty() {
        let which = if missing.len() == 1 {
            "which is linked: see the log of that server"
        } else {
            "which are linked: see their logs"
        };
        return write!(f, ", {which}");
    }
    let which = if gone.len() == missing.len() { String::new() } else { format!(" {}", names(gone)) };
    write!(
        f,
        "; not reachable{which}: start it again, or retire it with zipnet retire --dead if it is \
         permanently down"
    )
}

/// The explanation and remedy for a client's reason to decline, shared by all roles.
pub(in crate::status) const fn decline_hint(reason: Refused) -> &'static str {
    match reason {
        Refused::RosterTooSmall => {
            "the roster is smaller than they accept: bring the missing server back or add one, restart the \
             clients, or set ZIPNET_MIN_SERVERS on them"
        }
        Refused::PinMissing => {
            "a server that they pin is not in the roster, or too many operators have resigned"
        }
        Refused::ParamsMismatch => "they use different round parameters",
        Refused::UnfitServer => {
            "a server in the roster has not proved to them that it runs an admitted image"
        }
        Refused::NotInRegistry => "they are waiting to be registered",
        Refused::RefusedClient => {
            "a server does not accept them: they are not in its ZIPNET_ALLOWED_CLIENTS, its operator refuses \
             them, or its log gives the reason"
        }
        Refused::NotAggregator => "they are not linked with the round's aggregator",
        Refused::WrongLog => {
            "they follow a different log: check whether they are configured for two committees"
        }
        Refused::WrongTime => "its header has reached them too late, or covers the time of an earlier round",
        _ => "see their status for details",
    }
}

fn envelopes(f: &mut fmt::Formatter<'_>, floor: u32, turnout: &Turnout, away: &[PeerId]) -> fmt::Result {
    let Turnout { round, envelopes, absent, declined, .. } = turnout;
    write!(f, "round {round} is waiting for clients: {envelopes} of {floor} envelopes received")?;
    if *absent > 0 {
        write!(f, "; registered clients not linked with the aggregator: {absent}")?;
    }
    for (reason, clients) in declined {
        write!(f, "; {clients} declined, reason {reason}: {}", decline_hint(*reason))?;
    }
    if !away.is_empty() {
        write!(f, "; servers that are away: {}", names(away))?;
    }
    Ok(())
}

fn and_missing(missing: &[PeerId]) -> String {
    if missing.is_empty() { String::new() } else { format!("; missing: {}", names(missing)) }
}

/// A list of servers, by their short ids.
pub(in crate::status) fn names<'a>(peers: impl IntoIterator<Item = &'a PeerId>) -> String {
    let names: Vec<_> = peers.into_iter().map(|peer| format!("server-{}", peer.short())).collect();
    names.join(", ")
}
