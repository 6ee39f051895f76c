//! A publisher that several Python tasks can share.

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use pyo3::prelude::*;
use tokio::sync::RwLock;
use zipnet::{Delivery, SendError, Withdrawer};

use crate::config::{Config, seconds};
use crate::errors;
use crate::runtime::{awaitable, shielded};
use crate::values::ToPython;
use crate::warnings::Warnings;

/// Holds `None` once it is closed.
#[pyclass(frozen, module = "zipnet._native")]
pub(crate) struct Publisher(Arc<RwLock<Option<zipnet::Publisher>>>);

#[pymethods]
impl Publisher {
    #[staticmethod]
    fn connect<'py>(
        py: Python<'py>,
        config: &Config,
        warnings: &Warnings,
        wait_ready: bool,
    ) -> PyResult<Bound<'py, PyAny>> {
        let config = warnings.attach(config);
        awaitable(py, async move {
            let mut publisher = zipnet::Publisher::connect(config).await.map_err(errors::connect)?;
            if wait_ready && let Err(error) = publisher.ready().await {
                // Frees the port and the state folder for a retry. The first error is the one to report.
                publisher.close().await.ok();
                return Err(errors::connect(error));
            }
            Ok(Self(Arc::new(RwLock::new(Some(publisher)))))
        })
    }

    fn send<'py>(&self, py: Python<'py>, payload: &[u8], within: Option<f64>) -> PyResult<Bound<'py, PyAny>> {
        let within = within.map(|value| seconds("within", value)).transpose()?;
        let (publisher, payload) = (Arc::clone(&self.0), payload.to_vec());
        // Cancelling the call does not withdraw the message.
        shielded(py, async move {
            let receipt = match (&*publisher.read().await, within) {
                (None, _) => Err(SendError::Closed),
                (Some(publisher), None) => publisher.send(payload).await,
                (Some(publisher), Some(within)) => publisher.send_within(payload, within).await,
            };
            let receipt = receipt.map_err(errors::send)?;
            Ok(Receipt { withdrawer: receipt.withdrawer(), delivery: receipt.delivery().boxed().shared() })
        })
    }

    fn status<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let publisher = Arc::clone(&self.0);
        awaitable(py, async move {
            match &*publisher.read().await {
                Some(publisher) => Ok(publisher.status().await.map(ToPython)),
                None => Ok(None),
            }
        })
    }

    fn linger<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let publisher = Arc::clone(&self.0);
        awaitable(py, async move {
            if let Some(publisher) = &*publisher.read().await {
                publisher.linger().await;
            }
            Ok(())
        })
    }

    fn close<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let publisher = Arc::clone(&self.0);
        shielded(py, async move {
            // The lock stays held, so that a concurrent call also waits for the end.
            let mut slot = publisher.write().await;
            match slot.take() {
                Some(publisher) => publisher.close().await.map_err(errors::stopped),
                None => Ok(()),
            }
        })
    }
}

#[pyclass(frozen, module = "zipnet._native")]
pub(crate) struct Receipt {
    withdrawer: Withdrawer,
    delivery: Shared<BoxFuture<'static, Delivery>>,
}

#[pymethods]
impl Receipt {
    fn delivery<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        awaitable(py, self.delivery.clone().map(|delivery| Ok(ToPython(delivery))))
    }

    fn withdraw(&self) {
        self.withdrawer.withdraw();
    }
}
