//! Finds Intel's quote service (`qgsd`) on a TDX host.

use zipnet_operator::error::CliError;
use zipnet_transport::platform::service::Service;

/// `--quote-service`, for commands that run on a host.
#[derive(clap::Args)]
pub(super) struct ServiceFlag {
    /// The host's quote service: vsock:CID:PORT or unix:PATH [default: unix:/var/run/tdx-qgs/qgs.socket, then
    /// vsock:2:4050]
    #[arg(long, value_name = "ADDRESS")]
    pub(super) quote_service: Option<Service>,
}

/// Where `qgsd` listens without and with a `port` in its `qgs.conf`.
pub(super) fn usual() -> Vec<Service> {
    vec![Service::Unix("/var/run/tdx-qgs/qgs.socket".into()), Service::HOST]
}

/// The address as `--quote-service` takes it.
pub(super) fn address(service: &Service) -> String {
    match service {
        Service::Unix(path) => format!("unix:{}", path.display()),
        Service::Vsock { cid, port } => format!("vsock:{cid}:{port}"),
    }
}

/// The first of the candidates that accepts a connection. Only a guest can find out whether it also issues quotes.
pub(super) fn find(candidates: Vec<Service>) -> Result<Service, CliError> {
    let mut failures = Vec::new();
    for service in candidates {
        match service.connect() {
            Ok(_) => return Ok(service),
            Err(reason) => failures.push(format!("at {}: {reason}", address(&service))),
        }
    }
    Err(format!("nothing is listening {}", failures.join(", or ")).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_address_that_listens_is_used_and_a_failure_names_all() {
        let scratch = tempfile::tempdir().unwrap();
        let candidates = ["a", "b"].map(|name| Service::Unix(scratch.path().join(name))).to_vec();
        let failure = find(candidates.clone()).unwrap_err().to_string();
        assert!(candidates.iter().all(|service| failure.contains(&address(service))), "{failure}");
        let _listener = std::os::unix::net::UnixListener::bind(scratch.path().join("b")).unwrap();
        assert_eq!(find(candidates.clone()).as_ref(), Ok(&candidates[1]));
    }
}
