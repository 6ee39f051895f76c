//! Converts the library's errors into the exceptions of `zipnet._errors`.

use std::fmt::Display;

use pyo3::{PyErr, import_exception};
use zipnet::{ConnectError, Ended, SendError};

import_exception!(zipnet._errors, ClosedError);
import_exception!(zipnet._errors, ConfigError);
import_exception!(zipnet._errors, ConnectTimeoutError);
import_exception!(zipnet._errors, MessageTooLongError);
import_exception!(zipnet._errors, QueueFullError);
import_exception!(zipnet._errors, RefusedError);
import_exception!(zipnet._errors, StartupError);
import_exception!(zipnet._errors, StoppedError);

/// Those whose names the library has too.
mod exceptions {
    pyo3::import_exception!(zipnet._errors, SendError);
}

pub(crate) fn config(reason: impl Display) -> PyErr {
    ConfigError::new_err(reason.to_string())
}

pub(crate) fn connect(error: ConnectError) -> PyErr {
    let text = error.to_string();
    match error {
        ConnectError::Config(mistakes) => config(mistakes),
        ConnectError::ConnectTimeout { answered, .. } => {
            let text = text.trim_start_matches("ConnectTimeout: ").to_owned();
            ConnectTimeoutError::new_err((text, answered))
        }
        ConnectError::Refused { peer, reason } => {
            RefusedError::new_err((text, peer.to_string(), reason.name()))
        }
        ConnectError::Ended(ended) => stopped(ended),
        _ => StartupError::new_err(text),
    }
}

pub(crate) fn send(error: SendError) -> PyErr {
    let text = format!("failed to {error}");
    match error {
        SendError::TooLong { bytes, payload_bytes } => {
            MessageTooLongError::new_err((text, bytes, payload_bytes))
        }
        SendError::QueueFull { queue_max } => QueueFullError::new_err((text, queue_max)),
        SendError::Closed => ClosedError::new_err(text),
        _ => exceptions::SendError::new_err(text),
    }
}

pub(crate) fn stopped(ended: Ended) -> PyErr {
    StoppedError::new_err((ended.to_string(), ended.code.number()))
}
