//! Encodes a node's reports as the JSON objects in chains and traces: see [`zipnet_reports_format::effect`].

use serde::Serialize;
use zipnet_core::committee::Transition;
use zipnet_core::machine::{Report, RequestId};
use zipnet_core::types::id::Digest;
use zipnet_facts::Fact;
use zipnet_node::consensus;
use zipnet_node::event::Event;
use zipnet_reports_format::effect::{Effect, Unlogged};

use crate::chain::{View, without_digests};

/// A log line, and what the monitor in `reports/monitor` needs beyond it.
#[derive(Serialize)]
struct Recorded<'a> {
    #[serde(flatten)]
    fact: &'a Fact,
    #[serde(flatten)]
    more: Option<More>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum More {
    Opened { previous: Digest },
    Finalized { aggregate: Digest },
    Sealed { request: Option<RequestId> },
    Seen { header: Digest },
}

/// `None` if the view excludes the event.
pub(super) fn detail(event: &Event, view: View) -> Option<String> {
    let json = |fact: &Fact, more| serde_json::to_string(&Recorded { fact, more }).expect("it is plain data");
    match (view, event) {
        // Only the publisher learns what became of a message.
        (View::Outside, Event::Core(Report::Published { .. })) => None,
        (View::Outside, _) => event.fact().map(|fact| without_digests(&json(&fact, None))),
        (View::Whole, Event::Consensus(consensus::Event::Voted { term, candidate })) => {
            Some(Effect::Unlogged(Unlogged::Voted { term: *term, candidate: candidate.peer }).to_json())
        }
        (View::Whole, _) => event.fact().map(|fact| json(&fact, more(event))),
    }
}

fn more(event: &Event) -> Option<More> {
    let (Event::Core(report) | Event::Past(report) | Event::Finished { report, .. }) = event else {
        return None;
    };
    Some(match report {
        Report::Applied(Transition::RoundOpened { header, .. }) => {
            More::Opened { previous: header.previous.record }
        }
        Report::Applied(Transition::RoundFinalized { record, .. }) => {
            More::Finalized { aggregate: record.aggregate }
        }
        Report::Sealed { request, .. } => More::Sealed { request: *request },
        Report::RecordSeen { record, .. } => More::Seen { header: record.header },
        _ => return None,
    })
}
