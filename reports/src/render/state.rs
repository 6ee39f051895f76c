//! The state of each node during a run, as far as its reports in a trace show it.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::Fact;
use zipnet_reports_format::effect::Effect;
use zipnet_reports_format::words::{shortened, with_names};

use crate::events::{Event, Events};

const LETTERS_MAX: usize = 200;

/// The fields that a process does not have to report again after its start.
const LASTING: [&str; 3] = ["process", "disk", "vote"];

/// The changed fields with their values. An empty value means that the field is unknown.
pub(super) type Changes = Vec<(&'static str, String)>;

/// The known fields of each node.
#[derive(Default)]
pub(super) struct States {
    fields: BTreeMap<String, BTreeMap<&'static str, String>>,
    /// The short ids of each node's linked servers and aggregators.
    links: BTreeMap<String, BTreeSet<String>>,
}

impl States {
    pub(super) const fn all(&self) -> &BTreeMap<String, BTreeMap<&'static str, String>> {
        &self.fields
    }

    /// Applies the next event, and returns what it changes at its node.
    pub(super) fn apply(&mut self, events: &Events<'_>, event: &Event<'_>) -> Changes {
        if !event.is_at_machine() || !event.is_notable() {
            return Changes::new();
        }
        let node = events.name(event.node);
        let fields = self.fields.entry(node.to_owned()).or_default();
        let links = self.links.entry(node.to_owned()).or_default();
        let process = |state: &str| vec![("process", state.to_owned())];
        let mut changes = match (event.kind, event.detail.split(' ').next().unwrap_or_default()) {
            ("note", verb @ ("start" | "kill" | "exit")) => {
                links.clear();
                let state = match verb {
                    "start" => "running",
                    "kill" => "crashed",
                    _ => "stopped",
                };
                let lost = fields.keys().filter(|field| !LASTING.contains(field));
                lost.map(|field| (*field, String::new())).chain(process(state)).collect()
            }
            ("note", "pause") => process("paused"),
            ("note", "resume") => process("running"),
            ("fault", _) => vec![("disk", event.detail.to_owned())],
            ("effect", _) => match Effect::read(event.detail) {
                Some(Effect::Logged(fact)) => reported(&fact, links),
                Some(Effect::Unlogged(_)) | None => Changes::new(),
            },
            _ => Changes::new(),
        };
        changes.retain_mut(|(field, value)| {
            *value = shortened(&with_names(value, |word| events.known_name(word)), LETTERS_MAX);
            let before =
                if value.is_empty() { fields.remove(field) } else { fields.insert(field, value.clone()) };
            before.unwrap_or_default() != *value
        });
        changes
    }
}

fn reported(fact: &Fact, links: &mut BTreeSet<String>) -> Changes {
    let listed = |names: Vec<String>| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    let peers = |peers: &[PeerId]| listed(peers.iter().map(PeerId::short).collect());
    let one = |field, value: String| vec![(field, value)];
    match fact {
        Fact::ReadAgain { again } => reported(again, links),
        Fact::Linked { peer, role } | Fact::Unlinked { peer, role, .. } if *role != Role::Client => {
            if matches!(fact, Fact::Linked { .. }) {
                links.insert(peer.short())
            } else {
                links.remove(&peer.short())
            };
            one("links", listed(links.iter().cloned().collect()))
        }
        Fact::Opened { last_log, term, .. } => {
            vec![("term", term.to_string()), ("log ends at", last_log.unwrap_or(0).to_string())]
        }
        Fact::Leader { leader, term, .. } => {
            vec![("term", term.to_string()), ("leader", peers(leader.as_slice()))]
        }
        Fact::MembersChanged { voters, .. } | Fact::Founding { voters } => one("voters", peers(voters)),
        Fact::VoteSynced { term, candidate, .. } => {
            one("vote", format!("{} in term {term}", candidate.short()))
        }
        Fact::Appended { index, .. } => one("log ends at", index.to_string()),
        Fact::Truncated { after } => one("log ends at", after.unwrap_or(0).to_string()),
        Fact::EntryApplied { index, .. }
        | Fact::SnapshotInstalled { index }
        | Fact::Restored { index, .. } => one("applied", index.to_string()),
        Fact::RoundOpened { round, servers, aggregator, .. } => {
            vec![
                ("round", format!("{round} open")),
                ("roster", peers(servers)),
                ("aggregator", aggregator.short()),
            ]
        }
        Fact::Sealed { round, servers, .. } => {
            vec![("round", format!("{round} sealed")), ("roster", peers(servers))]
        }
        Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
            vec![
                ("round", format!("{} finalized", end.round)),
                ("last record", format!("{} {}", end.round, end.record.short())),
            ]
        }
        Fact::RecordSeen { round, record, .. } => one("last record", format!("{round} {}", record.short())),
        Fact::RoundLive { round, .. } => one("round", format!("{round} live")),
        Fact::AggregateApplied { round, .. } => one("round", format!("{round} aggregated")),
        Fact::RoundAbandoned { round, .. } => one("round", format!("{round} abandoned")),
        Fact::AggregateForwarded { round, .. } | Fact::SumForwarded { round, .. } => {
            one("round", format!("{round} forwarded"))
        }
        Fact::HeaderDeclined { round, reason, .. } | Fact::HeaderUntrusted { round, reason } => {
            one("round", format!("{round} declined: {reason}"))
        }
        Fact::ClientsChanged { clients, .. } => one("clients", clients.to_string()),
        Fact::ServersBelieved { servers } => one("trusted servers", peers(servers)),
        Fact::JudgingBy { releases, .. } => one("admitted images", listed(releases.clone())),
        Fact::Stalled { causes } => {
            one("stalled", listed(causes.iter().map(|it| it.cause.to_string()).collect()))
        }
        Fact::GoesOn => one("stalled", "no".to_owned()),
        _ => Changes::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_keeps_only_what_is_on_the_disk() {
        let peer = "ab".repeat(32);
        let lines = format!(
            r#"0 0 server-1 note start server-1 1 #00
1 0 server-1 effect {{"event":"spawning","role":"server","peer":"{peer}"}} #00
2 1 server-1 effect {{"event":"appended","index":7,"term":2}} #00
3 2 server-1 effect {{"event":"appended","index":7,"term":2}} #00
4 3 server-1 fault the disk is full #00
5 4 server-1 effect {{"event":"founding","voters":["{peer}"]}} #00
6 5 server-1 note kill server-1 torn #00
"#
        );
        let (events, mut states) = (Events::read(&lines), States::default());
        let changes: Vec<_> = events.all().iter().map(|event| states.apply(&events, event)).collect();
        assert_eq!(changes[2], [("log ends at", "7".to_owned())]);
        assert_eq!(changes[3], []);
        assert_eq!(changes[5], [("voters", "server-1".to_owned())]);
        let left = [("disk", "the disk is full".to_owned()), ("process", "crashed".to_owned())];
        assert_eq!(states.all()["server-1"], left.into());
    }
}
