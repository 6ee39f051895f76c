//! What the simulator needs of a node's event besides its fact.

use zipnet_core::committee::Transition;
use zipnet_core::machine::{Report, RequestId};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire::message::{Header, Record};
use zipnet_facts::ExitCode;
use zipnet_link::event::Event;
use zipnet_node::consensus;

/// The part of an event that no log line has. A node of another release supplies it in place of an [`Event`].
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the fields are those of the events")]
pub enum Supplement<'a> {
    /// A server has applied the opening of a round.
    Opened { header: &'a Header, digest: Digest },
    /// A server has finalized a round.
    Finalized(&'a Record),
    /// A client has sealed an envelope.
    Sealed { header: Digest, request: Option<RequestId> },
    /// A client or reader has got a record. It is past if the node has only caught up on it.
    RecordSeen { record: &'a Record, confirmed: bool, is_past: bool },
    /// A server has voted.
    Voted { term: u64, candidate: PeerId },
    /// A small file could not be read or written.
    FileFailed,
    /// The process ends.
    Exiting(ExitCode),
}

impl<'a> Supplement<'a> {
    /// That of an event of this release, if it has one.
    #[must_use]
    pub fn of(event: &'a Event) -> Option<Self> {
        let report = match event {
            // `Finished` follows with the same report.
            Event::Core(Report::Applied(Transition::RoundFinalized { .. })) => return None,
            Event::Core(report) | Event::Past(report) | Event::Finished { report, .. } => report,
            Event::Consensus(consensus::Event::Voted { term, candidate }) => {
                return Some(Self::Voted { term: *term, candidate: candidate.peer });
            }
            Event::FileFailed(_) => return Some(Self::FileFailed),
            Event::Exiting { code, .. } => return Some(Self::Exiting(*code)),
            _ => return None,
        };
        Some(match report {
            Report::Applied(Transition::RoundOpened { header, digest, .. }) => {
                Self::Opened { header, digest: *digest }
            }
            Report::Applied(Transition::RoundFinalized { record, .. }) => Self::Finalized(record),
            Report::Sealed { header, request, .. } => Self::Sealed { header: *header, request: *request },
            Report::RecordSeen { record, confirmed, .. } => {
                Self::RecordSeen { record, confirmed: *confirmed, is_past: matches!(event, Event::Past(_)) }
            }
            _ => return None,
        })
    }
}
