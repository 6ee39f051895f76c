//! Shows the properties what an old node reports, and what its keyring makes.

use core::fmt;
use std::sync::{Arc, Mutex};

use old_core::checks as old;
use old_core::committee::Transition;
use old_core::crypto::key::{PublicKey, Signature};
use old_core::machine::Report;
use old_core::types::id::{Digest, PeerId};
use old_core::types::time::Time;
use old_node::consensus;
use old_node::event::Event;
use old_node::metrics::Metrics;
use zipnet_core::checks::{Checks as _, Mixed, Mixture};
use zipnet_facts::Fact;
use zipnet_sim_node::defect::Defects;
use zipnet_sim_simulated::previous::Observer;
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::supplement::Supplement;
use zipnet_sim_world::util::lock;

use crate::{Old, by_json, by_wire};

/// Where the events of one process go.
#[derive(Clone)]
pub(crate) struct Events {
    pub(crate) metrics: Arc<Mutex<Metrics>>,
    pub(crate) observer: Observer,
}

impl Events {
    pub(crate) fn observe(&self, machine: &SimWorld, event: &Event) {
        lock(&self.metrics).observe(Time(now().0), event);
        let fact: Option<Fact> = event.fact().as_ref().map(by_json);
        with_supplement(event, |supplement| {
            machine.record(fact.as_ref(), supplement);
            (self.observer)(fact, supplement);
        });
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Events")
    }
}

/// Like [`Supplement::of`].
fn with_supplement(event: &Event, take: impl FnOnce(Option<Supplement<'_>>)) {
    let report = match event {
        Event::Core(Report::Applied(Transition::RoundFinalized { .. })) => return take(None),
        Event::Core(report) | Event::Past(report) | Event::Finished { report, .. } => report,
        Event::Consensus(consensus::Event::Voted { term, candidate }) => {
            return take(Some(Supplement::Voted { term: *term, candidate: by_wire(&candidate.peer) }));
        }
        Event::FileFailed(_) => return take(Some(Supplement::FileFailed)),
        Event::Exiting { code, .. } => return take(Some(Supplement::Exiting(by_json(code)))),
        _ => return take(None),
    };
    match report {
        Report::Applied(Transition::RoundOpened { header, digest, .. }) => {
            take(Some(Supplement::Opened { header: &by_wire(header), digest: by_wire(digest) }));
        }
        Report::Applied(Transition::RoundFinalized { record, .. }) => {
            take(Some(Supplement::Finalized(&by_wire(record))));
        }
        Report::Sealed { header, request, .. } => {
            take(Some(Supplement::Sealed { header: by_wire(header), request: by_wire(request) }));
        }
        Report::RecordSeen { record, confirmed, .. } => {
            take(Some(Supplement::RecordSeen {
                record: &by_wire(record),
                confirmed: *confirmed,
                is_past: matches!(event, Event::Past(_)),
            }));
        }
        _ => take(None),
    }
}

/// An old node enforces every rule.
impl old::Checks for Old<Defects> {
    const OBSERVES: bool = true;

    fn enforce(&self, _: old::Check) -> bool {
        true
    }

    fn mixed(&self, mixed: &old::Mixed<'_>) {
        self.0.mixed(&Mixed {
            peer: by_wire(&mixed.peer),
            key: by_wire(&mixed.key),
            header: &by_wire(mixed.header),
            digest: by_wire(&mixed.digest),
            what: match mixed.what {
                old::Mixture::Envelope { payload } => Mixture::Envelope { payload },
                old::Mixture::Partial { aggregate } => Mixture::Partial { aggregate: by_wire(&aggregate) },
            },
            pads: &by_wire::<Vec<_>>(&mixed.pads),
            body: mixed.body,
        });
    }

    fn signed(&self, record: &Digest) {
        self.0.signed(&by_wire(record));
    }

    fn announced(&self, own: PublicKey) -> PublicKey {
        by_wire(&self.0.announced(by_wire(&own)))
    }

    /// The nodes of a run share these results.
    fn verify(&self, peer: &PeerId, signed: &[u8], signature: &Signature) -> bool {
        self.0.verify(&by_wire(peer), signed, &by_wire(signature))
    }
}
