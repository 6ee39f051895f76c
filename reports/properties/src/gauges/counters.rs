//! Derives the metrics of one process from its log, as an operator would, for the `gauges` property.

use litemap::LiteMap;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::{Config, Part};

use super::noise::Noise;

const BUCKET: &str = "zipnet_round_duration_seconds_bucket";
const CLIENTS: &str = "zipnet_client_registry_size";
const FINALIZED: &str = "zipnet_rounds_finalized_total";
const FOLDED: &str = "zipnet_envelopes_folded_total";
const FORWARDED: &str = "zipnet_aggregates_forwarded_total";
const INDEX: &str = "mosaik_groups_committed_index";
const MISSING: &str = "zipnet_round_envelopes_missing";
const OPENED: &str = "zipnet_rounds_opened_total";
const PARTIALS: &str = "zipnet_partials_submitted_total";
const PARTICIPANTS: &str = "zipnet_round_participants";
const SATURATED: &str = "zipnet_rounds_saturated_total";
const SPOILED: &str = "zipnet_rounds_spoiled_total";
const STALL_CAUSES: &str = "zipnet_round_stall_cause";
/// The gauges that every server has from its start, and whose values the property takes from its state.
const OF_STATE: [&str; 3] =
    ["mosaik_groups_leader_is_local", "zipnet_roster_servers", "zipnet_roster_servers_live"];
/// The metrics that are zero unless the log explains them, besides the counters.
const LOGGED: [&str; 4] = [INDEX, MISSING, STALL_CAUSES, "mosaik_groups_bonds"];

/// A metric's name, and its labels other than the instance as a page spells them.
type Series<'a> = (&'a str, &'a str);

#[derive(Debug, Default)]
pub(super) struct Counters {
    /// The exact value of each series.
    values: LiteMap<(&'static str, String), u64>,
    /// The metrics that no fact gives the exact value of, with the least sum over their labels.
    minima: LiteMap<&'static str, u64>,
    is_server: bool,
    /// When the open round was opened, and when the last one was finalized or else the process started.
    opened_at: Option<Time>,
    finalized_at: Time,
    /// The duration of each round in which it took part, in milliseconds.
    durations: Vec<u64>,
    /// Whether the last coded round announced a repeat.
    awaits_repeat: bool,
    pub(super) noise: Noise,
}

impl Counters {
    /// Alerts need the metrics of a role to exist before their first event.
    pub(super) fn new(now: Time, config: &Config) -> Self {
        let mut counters = Self { finalized_at: now, ..Self::default() };
        counters.minima.insert("zipnet_build_info", 1);
        match &config.part {
            Part::Server(part) => {
                counters.is_server = true;
                for name in OF_STATE.into_iter().chain([SATURATED, SPOILED]) {
                    counters.minima.insert(name, 0);
                }
                counters.noise = Noise::new(config.build.params);
                // A floor that follows the list is also compared with the server's state.
                counters.minima.insert("zipnet_min_participants", part.floors.participants.into());
                for name in [FINALIZED, INDEX, OPENED, PARTIALS, PARTICIPANTS] {
                    counters.add(name, 0);
                }
            }
            Part::Aggregator(part) if part.relay_of.is_empty() => {
                for name in [CLIENTS, FOLDED, FORWARDED] {
                    counters.add(name, 0);
                }
            }
            Part::Aggregator(_) => _ = counters.minima.insert(FOLDED, 0),
            Part::Client(_) | Part::Reader(_) => {}
        }
        counters
    }

    pub(super) fn see(&mut self, now: Time, own: PeerId, fact: &Fact) {
        match fact {
            Fact::RoundOpened { .. } => {
                self.add(OPENED, 1);
                self.opened_at = Some(now);
            }
            Fact::RoundAbandoned { reason, .. } => {
                self.count("zipnet_rounds_abandoned_total", label("reason", reason.name()));
                self.opened_at = None;
            }
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
                self.add(FINALIZED, 1);
                self.set(PARTICIPANTS, String::new(), end.participants.into());
                self.clear(MISSING);
                let opened_at = self.opened_at.take().filter(|_| matches!(fact, Fact::RoundFinalized { .. }));
                self.durations.extend(opened_at.map(|at| milliseconds(at, now)));
                self.finalized_at = now;
            }
            Fact::PartialApplied { server, .. } => self.add(PARTIALS, (*server == own).into()),
            Fact::ClientsChanged { clients, .. } if self.values.contains_key(&(CLIENTS, String::new())) => {
                self.set(CLIENTS, String::new(), (*clients).into());
            }
            Fact::ClientRefused { server, .. } => {
                self.count("zipnet_clients_refused_total", label("server", &server.short()))
            }
            Fact::EvidenceRejected { reason, .. } => {
                self.count("zipnet_attestation_rejected_total", label("reason", reason))
            }
            Fact::Sealed { .. } => self.add("zipnet_envelopes_sealed_total", 1),
            Fact::AggregateForwarded { participants, .. } => {
                self.add(FORWARDED, 1);
                self.add(FOLDED, (*participants).into());
                self.clear(MISSING);
            }
            Fact::SumFolded { participants, .. } => {
                self.minima.entry("zipnet_relayed_envelopes_total").or_insert((*participants).min(1).into());
            }
            Fact::Linked { peer, role } | Fact::Unlinked { peer, role, .. } if *role != Role::Client => {
                self.set(
                    "mosaik_groups_bonds",
                    label("peer", &peer.short()),
                    matches!(fact, Fact::Linked { .. }).into(),
                );
            }
            Fact::Rejected { kind, reason, from } => {
                self.reject(kind, reason);
                if &**kind == "voter" {
                    self.count("zipnet_voter_unlisted_total", label("peer_id", &from.to_string()));
                }
            }
            Fact::Refused { kind, reason, .. } => self.reject(kind, reason.name()),
            Fact::PeerRefused { reason, .. } => self.reject("hello", reason.name()),
            Fact::HeaderDeclined { reason, .. } => self.reject("header", reason.name()),
            Fact::HeaderUntrusted { reason, .. } => self.reject("live-header", reason.name()),
            Fact::ClientBarred { .. } => self.reject("bundle", Refused::Barred.name()),
            Fact::RecordsMissing { .. } => self.reject("record", "missing"),
            Fact::RecordContradicted { .. } => self.reject("record", "contradicted"),
            Fact::RoundDecoded { verdict, repeat, continues, gives_up, messages, bytes, .. } => {
                let was_cut = core::mem::replace(&mut self.awaits_repeat, *continues) && !repeat;
                let kind = label("kind", if *repeat { "repeat" } else { "first" });
                self.add("zipnet_coded_series_incomplete_total", u64::from(was_cut) + u64::from(*gives_up));
                self.count("zipnet_coded_rounds_total", kind + &label("verdict", verdict));
                self.add("zipnet_coded_messages_total", (*messages).into());
                self.add("zipnet_coded_message_bytes_total", *bytes);
                self.minima.insert("zipnet_coded_vector_bytes", 1);
            }
            Fact::TurnoutLow { absent, declined, .. } => {
                self.clear(MISSING);
                for (reason, clients) in
                    declined.iter().map(|(it, clients)| (it.name(), clients)).chain([("absent", absent)])
                {
                    self.set(MISSING, label("reason", reason), (*clients).into());
                }
            }
            Fact::Stalled { causes } => {
                self.clear(STALL_CAUSES);
                causes.iter().for_each(|stall| self.set(STALL_CAUSES, label("cause", &stall.cause), 1));
            }
            Fact::GoesOn => self.clear(STALL_CAUSES),
            Fact::Spawning { .. } => {
                self.clear(STALL_CAUSES);
                self.clear("mosaik_groups_bonds");
            }
            Fact::EntryApplied { index, .. }
            | Fact::MembersChanged { index, .. }
            | Fact::Restored { index, .. }
            | Fact::SnapshotInstalled { index } => {
                let newest = self.values.entry((INDEX, String::new())).or_default();
                *newest = (*index).max(*newest);
            }
            _ => {}
        }
    }

    /// Checks a page in the Prometheus text format. A counter that the log does not explain must be zero.
    pub(super) fn check(&self, now: Time, page: &str) -> Result<(), String> {
        let mut shown = LiteMap::new_vec();
        for line in page.lines().filter(|line| !line.starts_with('#')) {
            let (series, value) =
                parse(line).ok_or_else(|| format!("shows the malformed metric {line:?}"))?;
            if shown.insert(series, value).is_some() {
                return Err(format!("shows {}{} twice", series.0, series.1));
            }
        }
        let sum = |name| {
            shown.iter().filter(|((it, _), _)| *it == name).map(|(_, value)| *value).reduce(|a, b| a + b)
        };
        if let Some((name, least)) = self.minima.iter().find(|(name, least)| sum(**name) < Some(**least)) {
            return Err(format!("lacks {name}, or shows less than {least}"));
        }
        if let Some(name) =
            OF_STATE.into_iter().chain([BUCKET]).find(|name| sum(*name).is_some() != self.is_server)
        {
            return Err(format!("shows or lacks {name}, which exactly the servers have"));
        }
        self.noise.check_counts(sum(SPOILED).unwrap_or(0), sum(SATURATED).unwrap_or(0))?;
        let mut logged =
            Vec::from_iter(self.values.iter().map(|((name, labels), value)| ((*name, &**labels), *value)));
        if self.is_server {
            let within = |bound: u64| self.durations.iter().filter(|it| **it <= bound).count() as u64;
            let bound = |labels: &str| thousandths(labels.split('"').nth(1)?);
            let buckets = shown.keys().filter(|(name, labels)| *name == BUCKET && !labels.contains("Inf"));
            logged.extend(buckets.map(|series| (*series, bound(series.1).map_or(u64::MAX, within))));
            if logged.last().is_none_or(|((name, _), _)| *name != BUCKET) {
                return Err("shows no buckets of round durations".to_owned());
            }
            logged.extend([
                ((BUCKET, r#",le="+Inf""#), within(u64::MAX)),
                (("zipnet_round_duration_seconds_count", ""), within(u64::MAX)),
                (("zipnet_round_duration_seconds_sum", ""), self.durations.iter().sum()),
                (("zipnet_round_stalled_seconds", ""), milliseconds(self.finalized_at, now)),
            ]);
        }
        for (series @ (name, labels), value) in logged {
            match shown.remove(&series) {
                Some(shown) if shown == value => {}
                Some(shown) => {
                    return Err(format!("shows {name}{labels} {shown}, but its log gives {value}"));
                }
                None => return Err(format!("lacks {name}{labels}, for which its log gives {value}")),
            }
        }
        let is_logged = |name: &str| {
            LOGGED.contains(&name) || name.ends_with("_total") && !self.minima.contains_key(name)
        };
        match shown.iter().find(|((name, _), value)| **value > 0 && is_logged(name)) {
            Some(((name, labels), value)) => {
                Err(format!("shows {name}{labels} {value}, but its log gives 0"))
            }
            None => Ok(()),
        }
    }

    fn set(&mut self, name: &'static str, labels: String, value: u64) {
        self.values.insert((name, labels), value);
    }

    fn add(&mut self, name: &'static str, count: u64) {
        *self.values.entry((name, String::new())).or_default() += count;
    }

    fn count(&mut self, name: &'static str, labels: String) {
        *self.values.entry((name, labels)).or_default() += 1;
    }

    fn reject(&mut self, kind: &str, reason: &str) {
        self.count("zipnet_rejected_total", label("kind", kind) + &label("reason", reason));
    }

    fn clear(&mut self, name: &str) {
        self.values.retain(|(it, _), _| *it != name);
    }
}

fn label(name: &str, value: &str) -> String {
    format!(",{name}=\"{value}\"")
}

fn milliseconds(from: Time, to: Time) -> u64 {
    u64::try_from(to.since(from).as_millis()).unwrap_or(u64::MAX)
}

/// Reads a line of a page. Seconds become milliseconds.
fn parse(line: &str) -> Option<(Series<'_>, u64)> {
    let (name, rest) = line.split_once("{instance_name=\"")?;
    let mut is_escaped = false;
    let ends_name = |it: char| {
        let was_escaped = is_escaped;
        is_escaped = it == '\\' && !was_escaped;
        it == '"' && !was_escaped
    };
    let (labels, value) = rest.split_once(ends_name)?.1.rsplit_once("} ")?;
    let is_time = name.ends_with("_seconds") || name.ends_with("_seconds_sum");
    Some(((name, labels), if is_time { thousandths(value)? } else { value.parse().ok()? }))
}

fn thousandths(decimal: &str) -> Option<u64> {
    let (whole, fraction) = decimal.split_once('.').unwrap_or((decimal, ""));
    format!("{whole}{fraction:0<3}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{opened, peer};

    #[test]
    fn a_counter_is_neither_behind_its_log_nor_ahead_of_it() {
        let (mut counters, now) = (Counters::default(), Time::default());
        counters.see(now, peer("server-1"), &opened(1, 1));
        let page = "# HELP\nzipnet_rounds_opened_total{instance_name=\"a b\"} 1\n";
        assert_eq!(counters.check(now, page), Ok(()));
        assert_eq!(
            counters.check(now, &page.repeat(2)).unwrap_err(),
            "shows zipnet_rounds_opened_total twice"
        );
        assert_eq!(
            counters.check(now, "").unwrap_err(),
            "lacks zipnet_rounds_opened_total, for which its log gives 1"
        );
        let rejected = format!("{page}zipnet_rejected_total{{instance_name=\"a b\",kind=\"link\"}} 2\n");
        assert_eq!(
            counters.check(now, &rejected).unwrap_err(),
            "shows zipnet_rejected_total,kind=\"link\" 2, but its log gives 0"
        );
    }
}
