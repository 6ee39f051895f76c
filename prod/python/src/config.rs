//! Builds a configuration from Python's arguments.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use pyo3::prelude::*;
use zipnet::{PeerAddress, Position};

use crate::errors;
use crate::values::ToPython;

#[pyclass(frozen, module = "zipnet._native")]
pub(crate) struct Config(pub(crate) zipnet::Config);

// The constructors release the GIL, because they read files and stretch secrets.
#[pymethods]
impl Config {
    #[staticmethod]
    fn from_variables(py: Python<'_>, variables: BTreeMap<String, String>) -> PyResult<Self> {
        py.detach(|| zipnet::Config::from_variables(&variables)).map(Self).map_err(errors::config)
    }

    #[staticmethod]
    fn from_env(py: Python<'_>) -> PyResult<Self> {
        py.detach(zipnet::Config::from_env).map(Self).map_err(errors::config)
    }

    #[pyo3(signature = (
        *, bootstrap = None, servers = None, min_servers = None, min_participants = None, cadence = None,
        listen = None, state_dir = None, connect_timeout = None, tdx_attestation = false, archives = None,
        archive_wait = None, relays = None, send_delay = None, proxy = None,
    ))]
    #[expect(clippy::too_many_arguments, reason = "these are Python keyword arguments")]
    fn with_options(
        &self,
        bootstrap: Option<Vec<String>>,
        servers: Option<Vec<String>>,
        min_servers: Option<i64>,
        min_participants: Option<i64>,
        cadence: Option<i64>,
        listen: Option<&str>,
        state_dir: Option<PathBuf>,
        connect_timeout: Option<f64>,
        tdx_attestation: bool,
        archives: Option<Vec<PathBuf>>,
        archive_wait: Option<f64>,
        relays: Option<Vec<String>>,
        send_delay: Option<i64>,
        proxy: Option<&str>,
    ) -> PyResult<Self> {
        let mut config = self.0.clone();
        for text in bootstrap.unwrap_or_default() {
            config = config.bootstrap(peer("bootstrap", &text)?);
        }
        for text in servers.unwrap_or_default() {
            config = config.server(peer("servers", &text)?.peer);
        }
        if let Some(value) = min_servers {
            config = config.min_servers(count("min_servers", value)?);
        }
        if let Some(value) = min_participants {
            config = config.min_participants(count("min_participants", value)?);
        }
        if let Some(value) = cadence {
            config = config.cadence(count("cadence", value)?);
        }
        if let Some(value) = send_delay {
            let rounds = u32::try_from(value).ok().filter(|rounds| *rounds <= 1_000);
            let invalid = || errors::config(format!("send_delay must be from 0 to 1000, not {value}"));
            config = config.send_delay(rounds.ok_or_else(invalid)?).map_err(errors::config)?;
        }
        if let Some(text) = listen {
            let invalid =
                |_| errors::config(format!("listen must be an IP address and a port, not {text:?}"));
            config = config.listen(text.parse().map_err(invalid)?);
        }
        if let Some(url) = proxy {
            config = config.proxy(url).map_err(errors::config)?;
        }
        if let Some(folder) = state_dir {
            config = config.state_dir(&folder);
        }
        if let Some(value) = connect_timeout {
            config = config.connect_timeout(seconds("connect_timeout", value)?);
        }
        if tdx_attestation {
            config = config.tdx_attestation();
        }
        // A `PathBuf` accepts both `str` and `os.PathLike`, and leaves a URL unchanged.
        for location in archives.unwrap_or_default() {
            let invalid = || errors::config("archives: a location is not valid UTF-8");
            config = config.archive(location.to_str().ok_or_else(invalid)?);
        }
        if let Some(value) = archive_wait {
            config = config.archive_wait(seconds("archive_wait", value)?);
        }
        for text in relays.unwrap_or_default() {
            let relay = Some(peer("relays", &text)?).filter(|relay| relay.address.is_some());
            config = config.relay(relay.ok_or_else(|| errors::config("relays: expected ID@HOST:PORT"))?);
        }
        Ok(Self(config))
    }

    fn warnings(&self) -> Vec<ToPython<zipnet::Warning>> {
        self.0.warnings().into_iter().map(ToPython).collect()
    }

    fn payload_bytes(&self) -> usize {
        self.0.payload_bytes()
    }
}

fn peer(name: &str, text: &str) -> PyResult<PeerAddress> {
    text.trim().parse().map_err(|reason| errors::config(format!("{name}: {reason}")))
}

fn count(name: &str, value: i64) -> PyResult<NonZeroU32> {
    let count = u32::try_from(value).ok().and_then(NonZeroU32::new);
    count.ok_or_else(|| errors::config(format!("{name} must be from 1 to {}, not {value}", u32::MAX)))
}

pub(crate) fn seconds(name: &str, value: f64) -> PyResult<Duration> {
    Duration::try_from_secs_f64(value)
        .map_err(|_| errors::config(format!("{name} must be a finite number of seconds >= 0, not {value}")))
}

pub(crate) fn position(text: &str) -> PyResult<Position> {
    text.parse().map_err(|reason| errors::config(format!("invalid position: {reason}")))
}

/// Returns the canonical text of a position.
#[pyfunction]
pub(crate) fn parse_position(text: &str) -> PyResult<String> {
    position(text).map(|position| position.to_string())
}
