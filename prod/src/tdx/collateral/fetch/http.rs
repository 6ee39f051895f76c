//! HTTP GET with a timeout, a size limit and retries.

use std::path::Path;
use std::time::Duration;
use std::{io, thread};

use ureq::http::{HeaderMap, StatusCode, Uri};
use zipnet_operator::error::{CliError, bail};
use zipnet_process::terminal;
use zipnet_tdx::collateral::COLLATERAL_BYTES_MAX;
use zipnet_transport::http::{self, retry_after};

use crate::tdx::input::read;

/// How often a request is sent to a service that is busy or failing.
const ATTEMPTS: u32 = 3;
/// The wait between attempts without a `Retry-After` header.
const PAUSE: Duration = Duration::from_secs(1);
/// A longer `Retry-After` is left to the next run.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The largest file of CA certificates.
const BUNDLE_BYTES_MAX: usize = 4 << 20;

/// Validates the value of a flag.
pub(super) fn url(text: &str) -> Result<String, &'static str> {
    let uri = text.parse::<Uri>().ok().filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
    match uri.as_ref().and_then(Uri::authority) {
        None => Err("expected an address such as https://pccs.example:8081"),
        // Addresses appear in error messages.
        Some(authority) if authority.as_str().contains('@') => Err("a user or password is not supported"),
        Some(_) => Ok(text.to_owned()),
    }
}

pub(super) struct Client(http::Client);

/// A successful response.
pub(super) struct Response {
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

impl Client {
    /// Trusts the certificates in the file `ca`, or else the system's.
    pub(super) fn new(ca: Option<&Path>, is_insecure: bool, timeout: Duration) -> Result<Self, CliError> {
        let (program, roots) =
            (concat!("zipnet-tdx/", env!("CARGO_PKG_VERSION")), ca.map(certificates).transpose()?);
        Ok(Self(http::Client::new(program, roots, is_insecure, timeout)))
    }

    pub(super) fn get(&self, url: &str) -> Result<Response, CliError> {
        let failed = |error: io::Error| {
            let is_tls = error.to_string().contains("certificate");
            let error = CliError::from(error).context(format!("failed to get {url}"));
            if is_tls {
                error.advice(
                    "install the system's CA certificates, or use --tls-ca or --tls-insecure for a PCCS",
                )
            } else {
                error
            }
        };
        let mut attempt = 1;
        loop {
            let (head, body) = self.0.get(url).map_err(failed)?.into_parts();
            let (status, headers) = (head.status, head.headers);
            // Intel announces the end of an API version this way.
            if let Some(warning) = header(&headers, "Warning") {
                terminal::to_stderr(&format!("warning: {url}: {warning}"));
            }
            if status == StatusCode::OK {
                let body = http::read_limited(body.into_reader(), COLLATERAL_BYTES_MAX as u64);
                return Ok(Response { headers, body: body.map_err(failed)? });
            }
            let pause = retry_after(&headers).unwrap_or(PAUSE);
            let is_temporary = status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error();
            if !is_temporary || attempt == ATTEMPTS || pause > PAUSE_MAX {
                bail!("{url} answered {}", explain(status, &headers));
            }
            thread::sleep(pause);
            attempt += 1;
        }
    }
}

fn certificates(path: &Path) -> Result<Vec<Vec<u8>>, CliError> {
    let blocks = pem::parse_many(read(path, BUNDLE_BYTES_MAX)?).unwrap_or_default();
    let certificates = blocks.into_iter().filter(|block| block.tag() == "CERTIFICATE");
    Some(certificates.map(pem::Pem::into_contents).collect::<Vec<_>>())
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("{} contains no PEM certificate", path.display()).into())
}

pub(super) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// What a status means for Intel's PCS or a PCCS, with the details that the PCS sends as headers.
fn explain(status: StatusCode, headers: &HeaderMap) -> String {
    let meaning = match status.as_u16() {
        400 => "the service rejected the request as invalid",
        401 | 403 => "the service denied access",
        404 | 461 => "the service has no such data; check the FMSPC and the address",
        410 => "this data or API version is no longer available",
        429 => "too many requests; try again later",
        502 | 504 => "the cache cannot reach Intel; try again later",
        500.. => "the service is unavailable; try again later",
        _ => "an unexpected status",
    };
    let details = ["Error-Code", "Error-Message", "Retry-After", "Request-ID"]
        .into_iter()
        .filter_map(|name| Some(format!(" ({name}: {:.200})", header(headers, name)?)));
    format!("{}: {meaning}{}", status.as_u16(), details.collect::<String>())
}
