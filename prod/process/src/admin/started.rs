//! The page `/started`, by which `zipnet deployment check` finds a node that still needs a restart, and the order
//! `/max-absent`, which saves a server one.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{get, post};
use zipnet_core::server::MaxAbsent;
use zipnet_link::admin::Started;
use zipnet_link::control::Handle;
use zipnet_link::host::lock;

use crate::observation::json;

/// Shows [`Started`], and keeps it true when a server takes another `ZIPNET_MAX_ABSENT`.
#[derive(Clone)]
pub(crate) struct InForce {
    shown: Arc<Mutex<Started>>,
    handle: Handle,
}

impl InForce {
    pub(crate) fn new(started: Started, handle: Handle) -> Self {
        Self { shown: Arc::new(Mutex::new(started)), handle }
    }

    pub(crate) fn routes(self) -> Router {
        let shown = Arc::clone(&self.shown);
        let order = async move |value: String| {
            let is_taken = value.parse().is_ok_and(|most| self.allow_absent(most));
            if is_taken { StatusCode::OK } else { StatusCode::CONFLICT }
        };
        Router::new()
            .route("/started", get(async move || json(&*lock(&shown))))
            .route("/max-absent", post(order))
    }

    /// See [`Started::allow_absent`].
    pub(crate) fn allow_absent(&self, most: MaxAbsent) -> bool {
        lock(&self.shown).allow_absent(&self.handle, most)
    }
}
