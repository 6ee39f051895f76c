//! Encodes a node's reports as the JSON objects in chains and traces: see [`zipnet_reports_format::effect`].

use serde::Serialize;
use zipnet_core::machine::RequestId;
use zipnet_core::types::id::Digest;
use zipnet_facts::Fact;
use zipnet_reports_format::effect::{Effect, Unlogged};

use crate::chain::{View, without_digests};
use crate::supplement::Supplement;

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
pub(super) fn detail(fact: Option<&Fact>, supplement: Option<Supplement<'_>>, view: View) -> Option<String> {
    let json = |fact: &Fact, more| serde_json::to_string(&Recorded { fact, more }).expect("it is plain data");
    match (view, fact, supplement) {
        // Only the publisher learns what became of a message.
        (View::Outside, Some(Fact::Published { .. }), _) => None,
        (View::Outside, ..) => fact.map(|fact| without_digests(&json(fact, None))),
        (View::Whole, _, Some(Supplement::Voted { term, candidate })) => {
            Some(Effect::Unlogged(Unlogged::Voted { term, candidate }).to_json())
        }
        (View::Whole, ..) => fact.map(|fact| json(fact, supplement.and_then(more))),
    }
}

const fn more(supplement: Supplement<'_>) -> Option<More> {
    Some(match supplement {
        Supplement::Opened { header, .. } => More::Opened { previous: header.previous.record },
        Supplement::Finalized(record) => More::Finalized { aggregate: record.aggregate },
        Supplement::Sealed { request, .. } => More::Sealed { request },
        Supplement::RecordSeen { record, .. } => More::Seen { header: record.header },
        Supplement::Voted { .. } | Supplement::FileFailed | Supplement::Exiting(_) => return None,
    })
}
