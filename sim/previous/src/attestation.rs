//! The simulated TDX platform and this release's verifier, behind the previous release's traits.

use std::sync::Arc;

use old_node::attestation as old;
use zipnet_core::signatures::attestation::{Clearance, Clock, Edition, Gate, Rejection};
use zipnet_link::connection::attestation::{Attestation, Platform, Shows};

use crate::Old;

pub(crate) fn of(attestation: &Attestation) -> old::Attestation {
    old::Attestation {
        shows: match &attestation.shows {
            Shows::Unasked => old::Shows::Unasked,
            Shows::Nothing => old::Shows::Nothing,
            Shows::Quotes(platform) => old::Shows::Quotes(Arc::new(Old(Arc::clone(platform)))),
        },
        gate: attestation.gate.clone().map(gate),
        gates_clients: attestation.gates_clients,
        exempts_readers: attestation.exempts_readers,
    }
}

pub(crate) fn gate(gate: Arc<dyn Gate>) -> Arc<dyn old::Gate> {
    Arc::new(Old(gate))
}

impl old::Platform for Old<Arc<dyn Platform>> {
    fn quote(&self, report_data: [u8; 64]) -> old::Quoting {
        self.0.quote(report_data)
    }
}

impl old::Gate for Old<Arc<dyn Gate>> {
    fn judge(
        &self,
        quote: &[u8],
        data: &[u8; 64],
        clock: old::Clock,
    ) -> Result<old::Clearance, old::Rejection> {
        let clock = Clock { now: clock.now, floor: clock.floor };
        let Clearance { release, status, until, then, early } =
            self.0.judge(quote, data, clock).map_err(rejection)?;
        Ok(old::Clearance { release, status, until, then: rejection(then), early: early.map(rejection) })
    }

    fn edition(&self) -> old::Edition {
        let Edition { newest, numbers } = self.0.edition();
        old::Edition { newest, numbers }
    }
}

fn rejection(Rejection { reason, have, need, remedy }: Rejection) -> old::Rejection {
    old::Rejection { reason, have, need, remedy }
}
