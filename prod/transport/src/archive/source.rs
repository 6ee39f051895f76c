//! Fetches the files of an archive from a web server or a folder.

use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;
use std::{fmt, fs};

use ureq::Agent;
use zipnet_core::archive::{File, Index};
use zipnet_core::id::LogId;
use zipnet_core::params::RoundParams;

use super::{INDEX, PARTIAL, SEALED, file_name};
use crate::http;

/// How long a download may take.
const TIMEOUT: Duration = Duration::from_secs(120);
/// How long a server may take to accept a connection, and then to begin its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// An archive to read from. Its methods block, and their errors are sentences.
///
/// It only fetches whole files, because a request for one round would reveal interest in it.
#[derive(Debug)]
pub struct Source {
    location: String,
    /// `None` for a folder.
    agent: Option<Agent>,
}

impl Source {
    /// The archive at an `http://` or `https://` URL, or else in a folder.
    #[must_use]
    pub fn new(location: &str) -> Self {
        let is_http = |scheme: &str| ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
        let is_url = location.split_once("://").is_some_and(|(scheme, _)| is_http(scheme));
        let agent = is_url.then(|| http::agent("zipnet", None, false, TIMEOUT));
        Self { location: location.to_owned(), agent }
    }

    /// Fetches the index.
    ///
    /// # Errors
    /// If it is unavailable or malformed, or belongs to another instance.
    pub fn index(&self, instance: &str) -> Result<Index, String> {
        let bytes = self.get(INDEX, Index::BYTES_MAX)?.ok_or("it has no index; check the URL or path")?;
        let index = Index::parse(&bytes).map_err(|flaw| format!("its index is unusable: {flaw}"))?;
        if index.instance != instance {
            return Err(format!("it belongs to instance {}", index.instance));
        }
        Ok(index)
    }

    /// Fetches a record file; `None` if it does not exist.
    ///
    /// # Errors
    /// If it cannot be fetched, or is too large.
    pub fn file(&self, log: LogId, number: u64, params: &RoundParams) -> Result<Option<File>, String> {
        // The file may be sealed between the first two requests.
        for extension in [SEALED, PARTIAL, SEALED] {
            if let Some(bytes) = self.get(&file_name(log, number, extension), File::bytes_max(params))? {
                return Ok(Some(File::parse(bytes, log, number, params)));
            }
        }
        Ok(None)
    }

    fn get(&self, name: &str, bytes_max: u64) -> Result<Option<Vec<u8>>, String> {
        let read = |body: Box<dyn Read>| {
            let mut bytes = Vec::new();
            if body.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
                return Err(io::Error::other(format!("it exceeds {bytes_max} bytes")));
            }
            Ok(bytes)
        };
        let bytes = self.open(name).and_then(|body| body.map(read).transpose());
        bytes.map_err(|reason| format!("failed to read {name}: {reason}"))
    }

    fn open(&self, name: &str) -> io::Result<Option<Box<dyn Read>>> {
        let Some(agent) = &self.agent else {
            return match fs::File::open(Path::new(&self.location).join(name)) {
                Ok(file) => Ok(Some(Box::new(file))),
                Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(reason) => Err(reason),
            };
        };
        let request = agent.get(format!("{}/{name}", self.location.trim_end_matches('/'))).config();
        let request = request.timeout_connect(Some(RESPONSE_TIMEOUT));
        let request = request.timeout_recv_response(Some(RESPONSE_TIMEOUT)).build();
        let response = request.call().map_err(io::Error::other)?;
        match response.status().as_u16() {
            200 => Ok(Some(Box::new(response.into_body().into_reader()))),
            // Object stores answer 403 for a missing file unless they allow listing.
            403 if name != INDEX => Ok(None),
            404 | 410 => Ok(None),
            status => Err(io::Error::other(format!("the server answered {status}"))),
        }
    }
}

/// Its location, without a user and password.
impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = self.location.split_once("://").filter(|_| self.agent.is_some());
        let Some((scheme, rest)) = url else { return f.write_str(&self.location) };
        let authority = rest.split('/').next().unwrap_or(rest);
        write!(f, "{scheme}://{}", &rest[authority.rfind('@').map_or(0, |at| at + 1)..])
    }
}
