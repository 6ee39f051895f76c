//! Detects, for the `blame` property, servers that reject round openings which another server accepts.
//!
//! All servers apply the same openings in the same order, so counting them shows which one a rejection refers to.

use std::collections::BTreeMap;
use std::time::Duration;

use litemap::LiteMap;
use zipnet_core::types::id::Digest;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_facts::fact::Name;

use super::BLAMES;
use crate::observation::{Seen, Subject};

/// How many openings a server must miss to notice its divergence. The first may still have the expected round number.
const MISSED_MIN: usize = 3;

/// How long it may then take to report other causes.
const NOTICE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Divergence {
    /// By header: the next header that a server has accepted, and how many openings later it came.
    next: BTreeMap<Digest, (Digest, u64)>,
    servers: LiteMap<usize, Server>,
}

/// What one process has reported.
#[derive(Debug, Default)]
struct Server {
    /// The header that it accepted last, and how many openings it has rejected since.
    position: Option<(Digest, u64)>,
    /// When it had missed enough openings to notice.
    diverged_at: Option<Time>,
    /// A cause of its last stall report that blames another node.
    blames: Option<Name>,
}

impl Divergence {
    /// Returns the cause for which a server blames another node, if it has had time to notice its divergence.
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Option<&Name> {
        if seen.begins() || seen.is_gap() {
            self.servers.remove(&subject.node);
        }
        let fact = seen.fact()?;
        let server = self.servers.entry(subject.node).or_default();
        match fact {
            Fact::RoundOpened { header, .. } => {
                if let Some((last, rejected)) = server.position.replace((*header, 0)) {
                    self.next.entry(last).or_insert((*header, rejected + 1));
                }
                server.diverged_at = None;
            }
            Fact::Refused { kind, from: None, .. } if kind == "open-round" => {
                let (last, rejected) = server.position.as_mut()?;
                *rejected += 1;
                if openings_until_noticed(&self.next, *last).is_some_and(|needed| *rejected >= needed) {
                    server.diverged_at.get_or_insert(now);
                }
            }
            Fact::SnapshotInstalled { .. } => (server.position, server.diverged_at) = (None, None),
            Fact::Stalled { causes } => {
                let blaming = causes.iter().find(|stall| BLAMES.contains(&&*stall.cause));
                server.blames = blaming.map(|stall| stall.cause.clone());
            }
            Fact::GoesOn => server.blames = None,
            _ => return None,
        }
        server.blames.as_ref().filter(|_| server.diverged_at.is_some_and(|at| now >= at.after(NOTICE)))
    }
}

/// How many openings follow a header until other servers have accepted [`MISSED_MIN`] of them.
fn openings_until_noticed(next: &BTreeMap<Digest, (Digest, u64)>, header: Digest) -> Option<u64> {
    let step = |(header, openings): (Digest, u64), _| {
        next.get(&header).map(|(following, later)| (*following, openings + later))
    };
    (0..MISSED_MIN).try_fold((header, 0), step).map(|(_, openings)| openings)
}
