//! The HTTP client that fetches collateral and archives.

use std::sync::Arc;
use std::time::Duration;

use ureq::Agent;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

/// A blocking client that trusts these DER certificates, or else the system's. `timeout` covers a whole request, and no
/// status counts as an error.
#[must_use]
pub fn agent(program: &str, roots: Option<Vec<Vec<u8>>>, is_insecure: bool, timeout: Duration) -> Agent {
    let system = || rustls_native_certs::load_native_certs().certs.iter().map(|der| der.to_vec()).collect();
    let roots = roots.unwrap_or_else(system);
    let roots: Vec<_> = roots.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .root_certs(RootCerts::new_with_certs(&roots))
        .disable_verification(is_insecure);
    let config = Agent::config_builder()
        .tls_config(tls.build())
        .timeout_global(Some(timeout))
        .http_status_as_error(false)
        .user_agent(program);
    config.build().new_agent()
}
