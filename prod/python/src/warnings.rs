//! Queues the warnings of one connection, because the library's handler must not wait for the GIL.

use pyo3::prelude::*;

use crate::config::Config;
use crate::inbox::Inbox;
use crate::values::ToPython;

#[pyclass(frozen, module = "zipnet._native")]
pub(crate) struct Warnings(Inbox<zipnet::Warning>);

impl Warnings {
    /// A copy of `config` that reports here.
    pub(crate) fn attach(&self, config: &Config) -> zipnet::Config {
        let sender = self.0.sender();
        config.0.clone().on_warning(move |warning| sender.push(warning.clone()))
    }
}

#[pymethods]
impl Warnings {
    #[new]
    fn new() -> Self {
        Self(Inbox::new())
    }

    fn wait<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.0.wait(py)
    }

    fn take(&self) -> Option<ToPython<zipnet::Warning>> {
        self.0.take().map(ToPython)
    }
}
