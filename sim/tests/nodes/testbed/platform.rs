//! Attestation without signatures: a quote is the report data, followed by the time at which it expires.

use std::sync::{Arc, Mutex};

use zipnet_core::signatures::attestation::{Clearance, Clock, Edition, Gate, Rejection};
use zipnet_link::connection::attestation::{Attestation, Platform, Quoting, Shows};
use zipnet_sim_world::WALL_CLOCK_START;
use zipnet_sim_world::util::lock;

const YEAR_S: u64 = 365 * 24 * 60 * 60;

/// Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct FakePlatform(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    until: u64,
    /// Replaces every quote.
    answer: Option<Result<Vec<u8>, String>>,
    hangs: bool,
    requests: usize,
}

impl FakePlatform {
    pub(crate) fn new() -> Self {
        Self::expiring_after(YEAR_S)
    }

    /// Its quotes expire this many seconds after the start of the test.
    pub(crate) fn expiring_after(seconds: u64) -> Self {
        let state = State { until: WALL_CLOCK_START + seconds, answer: None, hangs: false, requests: 0 };
        Self(Arc::new(Mutex::new(state)))
    }

    /// `None` restores the true quotes.
    pub(crate) fn answer_with(&self, answer: Option<Result<Vec<u8>, String>>) {
        lock(&self.0).answer = answer;
    }

    pub(crate) fn hang(&self) {
        lock(&self.0).hangs = true;
    }

    pub(crate) fn requests(&self) -> usize {
        lock(&self.0).requests
    }

    /// The settings of a node that presents its quotes and verifies none.
    pub(crate) fn attestation(&self) -> Attestation {
        Attestation { shows: Shows::Quotes(Arc::new(self.clone())), ..Attestation::default() }
    }

    pub(super) fn quote_of(&self, report_data: [u8; 64]) -> Vec<u8> {
        [&report_data[..], &lock(&self.0).until.to_le_bytes()].concat()
    }
}

impl Platform for FakePlatform {
    fn quote(&self, report_data: [u8; 64]) -> Quoting {
        let quote = self.quote_of(report_data);
        let mut state = lock(&self.0);
        state.requests += 1;
        if state.hangs {
            return Box::pin(std::future::pending());
        }
        Box::pin(std::future::ready(state.answer.clone().unwrap_or(Ok(quote))))
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct FakeGate {
    /// The number of its manifest.
    pub(crate) number: u64,
    /// Whether it rejects every quote.
    pub(crate) revokes_all: bool,
    /// Whether early collateral would do so.
    pub(crate) will_revoke_all: bool,
    /// How many quotes it and its clones have verified.
    pub(crate) verifications: Arc<Mutex<usize>>,
}

impl FakeGate {
    /// What a rejection says about the machine.
    pub(crate) const MACHINE: &str = "serial number 4711";

    /// The settings of a node that verifies the quotes of servers, and presents none.
    pub(crate) fn attestation(&self) -> Attestation {
        Attestation { gate: Some(Arc::new(self.clone())), ..Attestation::default() }
    }

    fn rejection(reason: &'static str) -> Rejection {
        Rejection { reason, have: Self::MACHINE.to_owned(), need: "another".to_owned(), remedy: "update it" }
    }
}

impl Gate for FakeGate {
    fn judge(&self, quote: &[u8], report_data: &[u8; 64], clock: Clock) -> Result<Clearance, Rejection> {
        *lock(&self.verifications) += 1;
        let until = quote.strip_prefix(report_data).and_then(|rest| rest.try_into().ok());
        let until = u64::from_le_bytes(until.ok_or_else(|| Self::rejection("other-process"))?);
        if self.revokes_all {
            return Err(Self::rejection("revoked"));
        }
        if until <= clock.now {
            return Err(Self::rejection("expired"));
        }

        Ok(Clearance {
            release: "v1".to_owned(),
            status: "UpToDate".to_owned(),
            until,
            then: Self::rejection("expired"),
            early: self.will_revoke_all.then(|| Self::rejection("revoked")),
        })
    }

    fn edition(&self) -> Edition {
        Edition { newest: WALL_CLOCK_START, numbers: [("manifest".to_owned(), self.number)].into() }
    }
}
