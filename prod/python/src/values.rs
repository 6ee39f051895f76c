//! Converts the library's values into the dataclasses of `zipnet._values`.

use pyo3::call::PyCallArgs;
use pyo3::prelude::*;
use pyo3::types::PyTuple;
use zipnet::{Broadcast, Decoding, Delivery, Doubt, PeerId, Status, Warning};

/// Delays the conversion until PyO3 holds the GIL.
pub(crate) struct ToPython<T>(pub(crate) T);

type Object<'py> = PyResult<Bound<'py, PyAny>>;

pub(crate) trait Value {
    fn to_python<'py>(&self, py: Python<'py>) -> Object<'py>;
}

impl<'py, T: Value> IntoPyObject<'py> for ToPython<T> {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> Object<'py> {
        self.0.to_python(py)
    }
}

fn new<'py>(py: Python<'py>, class: &str, fields: impl PyCallArgs<'py>) -> Object<'py> {
    py.import("zipnet._values")?.getattr(class)?.call1(fields)
}

fn peers<'py>(py: Python<'py>, peers: &[PeerId]) -> PyResult<Bound<'py, PyTuple>> {
    PyTuple::new(py, peers.iter().map(ToString::to_string))
}

impl Value for Warning {
    fn to_python<'py>(&self, py: Python<'py>) -> Object<'py> {
        new(py, "Notice", (self.name(), self.to_string()))
    }
}

impl Value for Status {
    fn to_python<'py>(&self, py: Python<'py>) -> Object<'py> {
        let notices = |warnings: Vec<Warning>| PyTuple::new(py, warnings.into_iter().map(ToPython));
        let fields = (
            self.is_ready(),
            notices(self.causes())?,
            notices(self.notes())?,
            self.last_round().map(|round| round.0),
            self.last_participants(),
            self.last_round_age().map(|age| age.as_secs()),
            self.to_string(),
            self.route(),
        );
        new(py, "Status", fields)
    }
}

impl Value for Delivery {
    fn to_python<'py>(&self, py: Python<'py>) -> Object<'py> {
        let outcome = new(py, "Outcome", (self.outcome.name(),))?;
        new(py, "Delivery", (outcome, self.round.map(|round| round.0), self.participants))
    }
}

impl Value for Result<Broadcast, Doubt> {
    fn to_python<'py>(&self, py: Python<'py>) -> Object<'py> {
        match self {
            Ok(broadcast) => broadcast.to_python(py),
            Err(doubt) => doubt.to_python(py),
        }
    }
}

impl Value for Decoding {
    fn to_python<'py>(&self, py: Python<'py>) -> Object<'py> {
        let verdict = new(py, "Verdict", (self.verdict.name(),))?;
        new(py, "Decoding", (verdict, self.is_repeat, self.continues))
    }
}

impl Value for Broadcast {
    fn to_python<'py>(&self, py: Python<'py>) -> Object<'py> {
        let messages = self.messages.iter().zip(self.payloads());
        let messages = messages.map(|(it, data)| new(py, "Message", (it.slot, data, &it.bytes)));
        let fields = (
            self.log.to_string(),
            self.round.0,
            self.digest.to_string(),
            self.previous.to_string(),
            self.confirmed,
            self.participants,
            peers(py, &self.servers)?,
            PyTuple::new(py, messages.collect::<PyResult<Vec<_>>>()?)?,
            self.garbled,
            self.decoding.map(ToPython),
        );
        new(py, "Broadcast", fields)
    }
}

impl Value for Doubt {
    fn to_python<'py>(&self, py: Python<'py>) -> Object<'py> {
        let text = self.to_string();
        match self {
            Self::Missing { log, from, oldest } => {
                new(py, "Missing", (text, log.to_string(), from.0, oldest.0))
            }
            Self::Contradicted { log, round, seen, other, servers, evidence: _ } => {
                let (log, seen, other) = (log.to_string(), seen.to_string(), other.to_string());
                new(py, "Contradicted", (text, log, round.0, seen, other, peers(py, servers)?))
            }
            Self::Refused { reason, from } => new(py, "Refused", (text, reason.name(), from.to_string())),
            Self::Unconfirmed { broadcast } => new(py, "Unconfirmed", (text, broadcast.to_python(py)?)),
            Self::Behind { lost } => new(py, "Behind", (text, lost)),
            _ => new(py, "Doubt", (text,)),
        }
    }
}
