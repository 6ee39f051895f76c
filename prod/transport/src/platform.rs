//! A quote from the platform that a guest runs on.
//!
//! There are two ways. Straight to the host's quote service it takes milliseconds, where that listens on vsock; over the kernel it
//! takes about a second and needs nothing but the kernel. The first is tried first.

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

/// How long a quote for a node may take. After a minute, the node gives it up.
const FOR_A_NODE: Duration = Duration::from_secs(50);

/// What the nodes that ship trust: platforms below Intel's root, and the one of this machine for their own quotes.
#[must_use]
pub fn trust() -> Trust {
    let platform = Platform::new("/".into(), Service::HOST);
    Trust { verifier: Verifier::intel(), platform: Some(Arc::new(platform)) }
}

/// Where a guest asks for quotes. Tests put folders of files, a service and a processor of their own in these places.
#[derive(Clone, Debug)]
pub struct Platform {
    /// Where the folders `dev` and `sys` are.
    pub root: PathBuf,
    /// The host's quote service.
    pub service: Service,
    /// Has the processor report on this guest, with these data in the report.
    pub report: fn(&Path, &ReportData) -> io::Result<Report>,
}

impl Platform {
    /// The platform of this machine.
    #[must_use]
    pub fn new(root: PathBuf, service: Service) -> Self {
        Self { root, service, report: service::report }
    }

    /// Asks for a quote with this in it. Works in a thread of its own, which ends whatever it began, however long that takes.
    ///
    /// # Errors
    /// If there is none within this time; the reason is that of the kernel, which was asked last.
    pub fn quote(&self, report_data: &ReportData, within: Duration) -> Result<(Vec<u8>, Way), QuoteError> {
        let (platform, asked) = (self.clone(), *report_data);
        let (done, answer) = channel();
        let work = move || {
            // Time is left for the kernel.
            let taken = match platform.ask_service(&asked, within / 3) {
                Ok(quote) => Ok((quote, Way::Service)),
                Err(_) => kernel::take(&platform.root, &asked).map(|quote| (quote, Way::Kernel)),
            };
            // Nobody waits any more if it is late.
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

/// Over which way a quote came.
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

/// What came, if it is the quote that was asked for. Whether it is genuine is another question.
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

/// Why there is no quote.
#[derive(Debug, thiserror::Error)]
pub enum QuoteError {
    /// The folder for entries is not there.
    #[error("{} is missing: mount configfs, and load the modules tsm and tdx-guest", .0.display())]
    NoReports(PathBuf),
    /// The kernel has no provider of quotes.
    #[error("this is not a TDX guest: its kernel has no quote provider")]
    NotTdx,
    /// The kernel asks another platform.
    #[error("the platform is {0:?} and not {ours}: load the module tdx-guest", ours = kernel::PROVIDER)]
    Provider(String),
    /// The platform gave nothing.
    #[error(
        "the quote is empty: the host's quote service does not answer, or the host is not registered with Intel"
    )]
    Empty,
    /// Somebody else wrote to the entry.
    #[error(
        "another process is using the configfs entry: its generation is {0}, which is not that of this request"
    )]
    Generation(String),
    /// The quote service refuses; its number for the reason.
    #[error("the quote service refuses with error {0:#x}: see its log on the host")]
    Refused(u32),
    /// It took too long.
    #[error("no quote within {} s: the host's quote service hangs", .0.as_secs())]
    Late(Duration),
    /// What came is no quote, or one that says something else.
    #[error("the response is not the requested quote: {0}")]
    Foreign(String),
    /// The operating system refused something.
    #[error("failed to {0}: {1}")]
    System(&'static str, #[source] io::Error),
}
