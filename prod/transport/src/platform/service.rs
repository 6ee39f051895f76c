//! Obtains a quote from the host's quote service (Intel's `qgsd`) over vsock.
//!
//! The processor creates a report on the guest that only this machine can verify. The service verifies it and turns it
//! into a quote. A message consists of a big-endian length prefix, a 16-byte header, two lengths, and the two fields
//! that they describe.

use core::str::FromStr;
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use socket2::Socket;
use zipnet_core::signatures::attestation::QUOTE_BYTES_MAX;
use zipnet_tdx::measurement::ReportData;

use super::{QuoteError, os};

/// The TDX guest device, relative to the root.
pub const DEVICE: &str = "dev/tdx_guest";

/// The processor's report on a guest (`TDREPORT`).
pub type Report = [u8; 1024];

/// The size of the header and both lengths.
const PRELUDE: usize = 24;
/// Version 1.1, as QEMU speaks it.
const VERSION: [u8; 4] = [1, 0, 1, 0];
const GET_QUOTE: u32 = 0;
const QUOTE: u32 = 1;

/// Where a quote service listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Service {
    /// A vsock address. The host has context id 2.
    Vsock {
        /// The context id.
        cid: u32,
        /// The port.
        port: u32,
    },
    /// The path of a Unix socket.
    Unix(PathBuf),
}

impl Service {
    /// The address at which a guest finds its host's quote service.
    pub const HOST: Self = Self::Vsock { cid: 2, port: 4_050 };
}

impl FromStr for Service {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || "expected an address like vsock:2:4050 or unix:/var/run/tdx-qgs/qgs.socket".to_owned();
        match text.split_once(':') {
            Some(("unix", path)) if !path.is_empty() => Ok(Self::Unix(path.into())),
            Some(("vsock", rest)) => {
                let (cid, port) = rest.split_once(':').ok_or_else(wrong)?;
                let number = |digits: &str| digits.parse().map_err(|_| wrong());
                Ok(Self::Vsock { cid: number(cid)?, port: number(port)? })
            }
            _ => Err(wrong()),
        }
    }
}

impl Service {
    /// Opens a connection to the service.
    ///
    /// # Errors
    /// If the service is not listening.
    pub fn connect(&self) -> io::Result<OwnedFd> {
        match self {
            Self::Unix(path) => UnixStream::connect(path).map(OwnedFd::from),
            Self::Vsock { cid, port } => os::connect_vsock(*cid, *port),
        }
    }

    /// Asks the service to turn a report into a quote. `within` is the timeout of each step.
    ///
    /// # Errors
    /// If the service is not listening, or returns no quote.
    pub fn quote(&self, report: &Report, within: Duration) -> Result<Vec<u8>, QuoteError> {
        let failed = |reason| QuoteError::System("ask the quote service", reason);
        let mut stream = Socket::from(self.connect().map_err(failed)?);
        stream.set_write_timeout(Some(within)).map_err(failed)?;
        stream.set_read_timeout(Some(within)).map_err(failed)?;
        stream.write_all(&request(report)).map_err(failed)?;
        let mut len = [0; 4];
        stream.read_exact(&mut len).map_err(failed)?;
        let len = u32::from_be_bytes(len) as usize;
        if !(PRELUDE..=PRELUDE + QUOTE_BYTES_MAX).contains(&len) {
            return Err(QuoteError::Foreign(format!("an answer of {len} bytes")));
        }
        let mut answer = vec![0; len];
        stream.read_exact(&mut answer).map_err(failed)?;
        read(&answer)
    }
}

fn request(report: &Report) -> Vec<u8> {
    let len = PRELUDE as u32 + report.len() as u32;
    let mut message = len.to_be_bytes().to_vec();
    message.extend(VERSION);
    // The type, the total length, an error code of 0, the report's length, and that of the omitted list of keys.
    for word in [GET_QUOTE, len, 0, report.len() as u32, 0] {
        message.extend(word.to_le_bytes());
    }
    message.extend(report);
    message
}

fn read(answer: &[u8]) -> Result<Vec<u8>, QuoteError> {
    let word = |at: usize| {
        let bytes = answer.get(at..at + 4).and_then(|bytes| bytes.try_into().ok());
        u32::from_le_bytes(bytes.expect("the quote service's answer is shorter than its header"))
    };
    let (kind, error, id, quote) = (word(4), word(12), word(16), word(20) as usize);
    if answer[..4] != VERSION || kind != QUOTE {
        return Err(QuoteError::Foreign(format!("an answer of version {:?} and type {kind}", &answer[..4])));
    }
    if error != 0 {
        return Err(QuoteError::Refused(error));
    }
    if id != 0 || PRELUDE + quote != answer.len() {
        return Err(QuoteError::Foreign("an answer with inconsistent lengths".to_owned()));
    }
    Ok(answer[PRELUDE..].to_vec())
}

/// Gets the processor's report on this guest.
///
/// # Errors
/// If this process is not in a TDX guest.
pub fn report(root: &Path, report_data: &ReportData) -> io::Result<Report> {
    os::td_report(&root.join(DEVICE), report_data.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_a_quote_service_are_read() {
        assert_eq!("vsock:2:4050".parse(), Ok(Service::Vsock { cid: 2, port: 4_050 }));
        assert_eq!("unix:/run/q".parse(), Ok(Service::Unix("/run/q".into())));
        for wrong in ["", "vsock", "vsock:2", "vsock:two:4050", "unix:", "tcp:1:2", "vsock:2:4050:1"] {
            assert!(wrong.parse::<Service>().is_err(), "{wrong}");
        }
    }
}
