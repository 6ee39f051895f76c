//! Checks, for the `status` property, what a member's page would say against what has happened in the whole instance.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round, UniqueId};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::Part;
use zipnet_link::status::{Standing, View};

use super::{Reading, matters};
use crate::cluster::grace;
use crate::lite_set::LiteSet;
use crate::observation::{Answer, Fault, Internal, Request, Seen, Setting, Subject};

/// For how many rounds the participants are remembered.
const ROUNDS_KEPT: usize = 128;

/// What no single node knows.
#[derive(Debug, Default)]
pub(super) struct Truth {
    /// The clients whose pads the servers have removed from each round.
    participants: LiteMap<(Round, LogId), BTreeSet<PeerId>>,
    /// The envelopes of each client's process, oldest first.
    envelopes: LiteMap<usize, Vec<Envelope>>,
    /// Whether each of them was in its round, in the order in which the client got the confirmed records. `None`
    /// if the round's participants are not remembered.
    outcomes: LiteMap<usize, Vec<Option<bool>>>,
    /// The clients whose last vector was for a repeat.
    repeating: LiteSet<usize>,
    /// The instances and round parameters of all processes so far.
    settings: LiteSet<(UniqueId, UniqueId, RoundParams)>,
    /// The nodes on which each identity has run.
    homes: BTreeMap<PeerId, LiteSet<usize>>,
    /// The participant floor of each running server, if it knows a leader.
    floors: LiteMap<usize, Option<u32>>,
    /// When a node last started or ended, had a fault or another list, or was barred for the first time since any of that.
    changed_at: Time,
    /// The clients that were barred since then.
    barred: BTreeSet<PeerId>,
    /// The records that the adversary has made up.
    forged: BTreeSet<Digest>,
}

/// An envelope that a client has sealed.
#[derive(Debug)]
pub(super) struct Envelope {
    round: (Round, LogId),
    pub(super) sealed_at: Time,
    pub(super) is_repeat: bool,
    /// Whether the client has got a confirmed record of the round.
    is_confirmed: bool,
    /// Whether the servers have removed the client's pads. `None` until then, and if the record is a forgery.
    pub(super) is_included: Option<bool>,
}

impl Envelope {
    /// Whether the client has a confirmed record of the round, and the servers' partials do not rule out that it is listed.
    pub(super) fn is_in_record(&self) -> bool {
        self.is_confirmed && self.is_included != Some(false)
    }
}

impl Truth {
    pub(super) fn envelopes(&self, client: usize) -> &[Envelope] {
        self.envelopes.get(&client).map_or(&[], Vec::as_slice)
    }

    /// Whether one of the last two confirmed rounds that a client has sealed for has had it.
    fn is_in_recent(&self, client: usize) -> bool {
        let outcomes = self.outcomes.get(&client).into_iter().flatten();
        outcomes.rev().flatten().take(2).any(|is_included| *is_included)
    }

    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        match seen {
            Seen::Setting(Setting::Config(config)) => {
                self.settings.insert((config.universe, config.instance.id(), config.build.params));
                self.homes.entry(subject.peer).or_default().insert(subject.node);
                self.envelopes.remove(&subject.node);
                self.outcomes.remove(&subject.node);
                self.change(now);
            }
            Seen::Killed | Seen::Exited { .. } => {
                self.floors.remove(&subject.node);
                self.change(now);
            }
            _ if seen.is_fault_change() => self.change(now),
            Seen::Request(Request::Approve(_)) | Seen::Step(Step::Allows(_) | Step::AllowsAbsent(_)) => {
                self.change(now)
            }
            Seen::Fact(Fact::ClientBarred { .. }) if self.barred.insert(subject.peer) => {
                self.changed_at = now
            }
            Seen::Answer(Answer::Status(View::Server(server))) => {
                let is_working = server.consensus.leader.is_some()
                    && server.common.aggregator.is_some_and(|it| server.linked.contains(&it));
                self.floors.insert(subject.node, is_working.then_some(server.own_floor));
            }
            Seen::Internal(Internal::Mixed(Mixed {
                header, pads, what: Mixture::Partial { .. }, ..
            })) => {
                let clients = || pads.iter().map(|(client, _)| *client).collect();
                self.participants.entry((header.round, header.log)).or_insert_with(clients);
                if self.participants.len() > ROUNDS_KEPT {
                    self.participants
                        .retain(|(round, log), _| *log == header.log && round.0 + 64 > header.round.0);
                }
            }
            Seen::Internal(Internal::Mixed(mixed)) if mixed.header.repeat.is_some() => {
                _ = self.repeating.insert(subject.node)
            }
            Seen::Internal(Internal::Mixed(_)) => _ = self.repeating.remove(&subject.node),
            Seen::Fault(Fault::ForgesRecord(digest)) => _ = self.forged.insert(digest),
            Seen::Fact(Fact::Sealed { log, round, .. }) => {
                self.envelopes.entry(subject.node).or_default().push(Envelope {
                    round: (*round, *log),
                    sealed_at: now,
                    is_repeat: self.repeating.contains(&subject.node),
                    is_confirmed: false,
                    is_included: None,
                });
            }
            Seen::Fact(Fact::RecordSeen { log, round, record, confirmed: true, .. }) => {
                self.confirm(subject, (*round, *log), record);
            }
            _ => {}
        }
    }

    fn change(&mut self, now: Time) {
        self.changed_at = now;
        self.barred.clear();
    }

    fn confirm(&mut self, client: &Subject, round: (Round, LogId), record: &Digest) {
        let mut envelopes = self.envelopes.get_mut(&client.node).into_iter().flatten();
        let Some(envelope) = envelopes.rfind(|envelope| envelope.round == round && !envelope.is_confirmed)
        else {
            return;
        };

        let is_included = self.participants.get(&round).map(|all| all.contains(&client.peer));
        let outcomes = self.outcomes.entry(client.node).or_default();
        // A series has one set of participants, so a client that is left out of it has missed one opportunity.
        let is_same_omission =
            envelope.is_repeat && is_included == Some(false) && outcomes.last() == Some(&Some(false));
        if !is_same_omission {
            outcomes.push(is_included);
        }
        envelope.is_confirmed = true;
        if !self.forged.contains(record) {
            envelope.is_included = is_included;
        }
    }
}

/// Checks a page that says "taking part".
pub(super) fn check_claim(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { view, status, own, all, cluster, node, .. } = *reading;
    if !matches!(own.part, Part::Client(_)) || Standing::of(view) != Standing::TakingPart {
        return Ok(());
    }
    if !status.ready {
        return Err("says that it takes part, but is not ready".to_owned());
    }
    // The partial of a Byzantine server says nothing about who was in its round.
    if !all.truth.is_in_recent(node) && !cluster.has_had_byzantine_server() {
        return Err("says that it takes part, but the last records of its envelopes lack it".to_owned());
    }
    Ok(())
}

pub(super) fn check(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, view, status, own, all, cluster, node, .. } = *reading;
    let (Part::Client(_), truth) = (&own.part, &all.truth) else { return Ok(()) };
    if cluster.has_had_byzantine_server() {
        return Ok(());
    }
    let outcomes = truth.outcomes.get(&node).map_or(&[][..], Vec::as_slice);
    let may_be_deceived = cluster.has_had_byzantine_node() || cluster.has_had_tampering();
    let is_settled = !may_be_deceived
        && !cluster.has_faulty_node()
        && now.since(truth.changed_at) >= grace::CLIENT_COUNT
        && truth.settings.len() == 1;
    let online = all.processes.values().filter(|it| matches!(it.part, Part::Client(_))).count();
    let floor = truth.floors.values().try_fold(0, |highest, floor| Some(highest.max((*floor)?)));
    let is_in_rounds = is_settled && own.progress.is_stalled(now) == Some(false) && truth.is_in_recent(node);
    if is_in_rounds && matters(&status.notes).contains_key("members-missing") {
        return Err("has the note members-missing, but it is in rounds".to_owned());
    }
    let standing = Standing::of(view);
    let flaw = match standing {
        Standing::LeftOut
            if outcomes.last() == Some(&Some(true)) && own.progress.is_stalled(now) == Some(false) =>
        {
            "the last record of its envelopes has it"
        }
        Standing::Excluded if !outcomes.contains(&Some(true)) => "it has never been in a round",
        Standing::OutdatedDescriptor if truth.settings.len() == 1 && !may_be_deceived => {
            "all nodes have its parameters"
        }
        Standing::ConnectedElsewhere if truth.homes[&own.peer].len() == 1 && !may_be_deceived => {
            "no other machine has its identity"
        }
        Standing::WaitingForMembers(claim) if is_settled && claim.online as usize > online => {
            "fewer clients run"
        }
        Standing::WaitingForMembers(claim)
            if is_settled && floor.is_some_and(|floor| claim.needed > floor) =>
        {
            "no server needs that many"
        }
        Standing::WaitingForMembers(_) if is_in_rounds => "it is in rounds",
        Standing::Stalled | Standing::Registering
            if is_settled && floor.is_some_and(|floor| online < floor as usize) =>
        {
            "rounds wait for members"
        }
        _ => return Ok(()),
    };
    Err(format!("has the standing {standing:?}, but {flaw}"))
}

#[cfg(test)]
mod tests {
    use super::super::Statuses;
    use super::*;
    use crate::sample::{Judge, first_header, repeat_header, subject};

    #[test]
    fn a_client_that_a_series_lacks_has_missed_it_once() {
        let mut judge = Judge::new(Statuses::default());
        let client = subject("client-1");

        for header in [first_header(1), repeat_header(2, 1, 99), first_header(3)] {
            judge.seal("client-1", &header, (15, None)).unwrap();
            judge.unblind(&header, &["client-2"]).unwrap();
            judge.property.truth.confirm(&client, (header.round, header.log), &Digest::default());
        }

        assert_eq!(judge.property.truth.outcomes[&client.node], [Some(false), Some(false)]);
    }
}
