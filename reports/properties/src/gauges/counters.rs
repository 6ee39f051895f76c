//! Derives the metrics of one process from its log, as an operator would, for the `gauges` property.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_facts::Fact;

const INDEX: &str = "mosaik_groups_committed_index";
const FOLDED: &str = "zipnet_envelopes_folded_total";
const MISSING: &str = "zipnet_round_envelopes_missing";
const STALL_CAUSES: &str = "zipnet_round_stall_cause";
/// The counters that no fact gives the exact value of.
const UNLOGGED: [&str; 2] = [FOLDED, "zipnet_relayed_envelopes_total"];

/// By metric: the sum over its labels.
#[derive(Debug, Default)]
pub(super) struct Counters {
    sums: BTreeMap<&'static str, u64>,
    /// Whether the last coded round announced a repeat.
    awaits_repeat: bool,
}

impl Counters {
    pub(super) fn see(&mut self, own: PeerId, fact: &Fact) {
        let mut add = |name, count: u64| *self.sums.entry(name).or_default() += count;
        match fact {
            Fact::RoundOpened { .. } => add("zipnet_rounds_opened_total", 1),
            Fact::RoundAbandoned { .. } => add("zipnet_rounds_abandoned_total", 1),
            Fact::RoundFinalized { .. } | Fact::RoundApplied { .. } => {
                add("zipnet_rounds_finalized_total", 1);
                self.sums.insert(MISSING, 0);
            }
            Fact::PartialApplied { server, .. } => {
                add("zipnet_partials_submitted_total", (*server == own).into())
            }
            Fact::ClientRefused { .. } => add("zipnet_clients_refused_total", 1),
            Fact::ClientsLeftOut { count, .. } => add("zipnet_clients_left_out_total", (*count).into()),
            Fact::EvidenceRejected { .. } => add("zipnet_attestation_rejected_total", 1),
            Fact::Sealed { .. } => add("zipnet_envelopes_sealed_total", 1),
            Fact::AggregateForwarded { participants, .. } => {
                add("zipnet_aggregates_forwarded_total", 1);
                add(FOLDED, (*participants).into());
                self.sums.insert(MISSING, 0);
            }
            Fact::Rejected { .. }
            | Fact::Refused { .. }
            | Fact::PeerRefused { .. }
            | Fact::HeaderDeclined { .. }
            | Fact::HeaderUntrusted { .. }
            | Fact::ClientBarred { .. }
            | Fact::RecordsMissing { .. }
            | Fact::RecordContradicted { .. } => add("zipnet_rejected_total", 1),
            Fact::RoundDecoded { repeat, continues, gives_up, messages, bytes, .. } => {
                let was_cut = core::mem::replace(&mut self.awaits_repeat, *continues) && !repeat;
                add("zipnet_coded_series_incomplete_total", u64::from(was_cut) + u64::from(*gives_up));
                add("zipnet_coded_rounds_total", 1);
                add("zipnet_coded_messages_total", (*messages).into());
                add("zipnet_coded_message_bytes_total", *bytes);
            }
            Fact::TurnoutLow { absent, declined, .. } => {
                self.sums.insert(MISSING, declined.values().chain([absent]).map(|it| u64::from(*it)).sum());
            }
            Fact::Stalled { causes } => {
                let names = BTreeSet::from_iter(causes.iter().map(|stall| &stall.cause));
                self.sums.insert(STALL_CAUSES, names.len() as u64);
            }
            Fact::GoesOn => _ = self.sums.insert(STALL_CAUSES, 0),
            Fact::EntryApplied { index, .. }
            | Fact::Restored { index, .. }
            | Fact::SnapshotInstalled { index } => {
                let newest = self.sums.entry(INDEX).or_default();
                *newest = (*index).max(*newest);
            }
            _ => {}
        }
    }

    /// Checks a page in the Prometheus text format. A counter that the log does not explain must be zero.
    pub(super) fn check(&self, page: &str) -> Result<(), String> {
        let mut shown = BTreeMap::<&str, u64>::new();
        for line in page.lines().filter(|line| !line.starts_with('#')) {
            if let (Some((name, _)), Some((_, value))) = (line.split_once('{'), line.rsplit_once(' ')) {
                *shown.entry(name).or_default() += value.parse::<u64>().unwrap_or(0);
            }
        }
        let counters = shown.keys().filter(|name| name.ends_with("_total") && !UNLOGGED.contains(name));
        for name in counters.chain(self.sums.keys()) {
            let [shown, logged] = [shown.get(name), self.sums.get(name)].map(|sum| sum.copied().unwrap_or(0));
            if shown != logged {
                return Err(format!("shows {name} {shown}, but its log gives {logged}"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{opened, peer};

    #[test]
    fn a_counter_is_neither_behind_its_log_nor_ahead_of_it() {
        let mut counters = Counters::default();
        counters.see(peer("server-1"), &opened(1, 1));
        let page = "# HELP\nzipnet_rounds_opened_total{instance_name=\"a b\"} 1\n";
        assert_eq!(counters.check(page), Ok(()));
        assert_eq!(
            counters.check("").unwrap_err(),
            "shows zipnet_rounds_opened_total 0, but its log gives 1"
        );
        let rejected = format!("{page}zipnet_rejected_total{{kind=\"link\"}} 2\n");
        assert_eq!(
            counters.check(&rejected).unwrap_err(),
            "shows zipnet_rejected_total 2, but its log gives 0"
        );
    }
}
