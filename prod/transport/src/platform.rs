//! Obtains quotes for the TDX guest that this process runs in.
//!
//! The host's quote service is tried first: it answers in milliseconds, but only if it listens on vsock. The fallback
//! is the kernel's configfs-tsm interface, which takes about a second.

use core::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use zipnet_link::connection::attestation::{self as node, Quoting};
use zipnet_tdx::measurement::ReportData;
use zipnet_tdx::quote::Quote;
use zipnet_tdx::verifier::Verifier;

use crate::attestation::Trust;

pub mod kernel;
#[cfg(target_os = "linux")]
mod linux;
pub mod service;
#[cfg(not(target_os = "linux"))]
mod unsupported;

#[cfg(target_os = "linux")]
use linux as os;
use service::{Report, Service};
#[cfg(not(target_os = "linux"))]
use unsupported as os;

/// The timeout of a node's quote request. It is below the minute after which the node itself gives up.
const FOR_A_NODE: Duration = Duration::from_secs(50);

/// The trust settings of shipped nodes: Intel's root for verifying quotes, and this machine for generating them.
#[must_use]
pub fn trust() -> Trust {
    let platform = Platform::new("/".into(), Service::HOST);
    Trust { verifier: Verifier::intel(), platform: Some(Arc::new(platform)) }
}

/// The sources of a guest's quotes. Tests substitute a plain folder, a mock service and a mock processor.
#[derive(Clone, Debug)]
pub struct Platform {
    /// The folder that contains `dev` and `sys`.
    pub root: PathBuf,
    /// The host's quote service.
    pub service: Service,
    /// Gets the processor's report on this guest, with the given report data.
    pub report: fn(&Path, &ReportData) -> io::Result<Report>,
}

impl Platform {
    /// The platform of this machine.
    #[must_use]
    pub fn new(root: PathBuf, service: Service) -> Self {
        Self { root, service, report: service::report }
    }

    /// Requests a quote with this report data. The request runs on its own thread, which finishes it even after a
    /// timeout.
    ///
    /// # Errors
    /// If the request times out, or both sources fail. In that case the error is the kernel's, which is tried last.
    pub fn quote(&self, report_data: &ReportData, within: Duration) -> Result<(Vec<u8>, Way), QuoteError> {
        let (platform, asked) = (self.clone(), *report_data);
        let (done, answer) = channel();
        let work = move || {
            // The service gets a third of the time, so that the kernel can still be tried.
            let taken = match platform.ask_service(&asked, within / 3) {
                Ok(quote) => Ok((quote, Way::Service)),
                Err(_) => kernel::take(&platform.root, &asked).map(|quote| (quote, Way::Kernel)),
            };
            // The receiver is gone if the caller has timed out.
            drop(done.send(taken));
        };
        thread::Builder::new()
            .name("quote".to_owned())
            .spawn(work)
            .map_err(|reason| QuoteError::System("start a thread", reason))?;
        match answer.recv_timeout(within) {
            Ok(taken) => taken,
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => Err(QuoteError::Late(within)),
        }
    }

    fn ask_service(&self, asked: &ReportData, within: Duration) -> Result<Vec<u8>, QuoteError> {
        let report = (self.report)(&self.root, asked)
            .map_err(|reason| QuoteError::System("get the TD report from the processor", reason))?;
        checked(self.service.quote(&report, within)?, asked)
    }
}

impl node::Platform for Platform {
    fn quote(&self, report_data: [u8; 64]) -> Quoting {
        let platform = self.clone();
        Box::pin(async move {
            let asked = move || Self::quote(&platform, &ReportData(report_data), FOR_A_NODE);
            let taken = tokio::task::spawn_blocking(asked).await.map_err(|reason| reason.to_string());
            let taken = taken.and_then(|taken| taken.map_err(|reason| reason.to_string()));
            taken.map(|(quote, _)| quote).map_err(|reason| format!("get a quote: {reason}"))
        })
    }
}

/// The source of a quote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// From the host's quote service.
    Service,
    /// From the kernel.
    Kernel,
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Service => "directly from the quote service",
            Self::Kernel => "through the kernel",
        })
    }
}

/// Checks that the response is a quote with the requested report data. Its signatures are not verified.
fn checked(quote: Vec<u8>, asked: &ReportData) -> Result<Vec<u8>, QuoteError> {
    if quote.is_empty() {
        return Err(QuoteError::Empty);
    }
    let read = Quote::read(&quote).map_err(|refused| QuoteError::Foreign(refused.to_string()))?;
    if read.report_data() != *asked {
        return Err(QuoteError::Foreign("its report data is different".to_owned()));
    }
    Ok(quote)
}

/// Why no quote could be obtained.
#[derive(Debug, thiserror::Error)]
pub enum QuoteError {
    /// The configfs folder for report entries is missing.
    #[error("{} is missing: mount configfs, and load the modules tsm and tdx-guest", .0.display())]
    NoReports(PathBuf),
    /// The kernel has no provider of quotes.
    #[error("this is not a TDX guest: its kernel has no quote provider")]
    NotTdx,
    /// The kernel's quote provider is not TDX.
    #[error("the platform is {0:?} and not {ours}: load the module tdx-guest", ours = kernel::PROVIDER)]
    Provider(String),
    /// The platform returned an empty quote.
    #[error(
        "the quote is empty: the host's quote service does not answer, or the host is not registered with Intel"
    )]
    Empty,
    /// Another process wrote to the configfs entry during the request.
    #[error(
        "another process is using the configfs entry: its generation is {0}, which is not that of this request"
    )]
    Generation(String),
    /// The quote service returned this error code.
    #[error("the quote service refuses with error {0:#x}: see its log on the host")]
    Refused(u32),
    /// The request timed out.
    #[error("no quote within {} s: the host's quote service hangs", .0.as_secs())]
    Late(Duration),
    /// The response is not a quote, or has other report data.
    #[error("the response is not the requested quote: {0}")]
    Foreign(String),
    /// A system call failed.
    #[error("failed to {0}: {1}")]
    System(&'static str, #[source] io::Error),
}
