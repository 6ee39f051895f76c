//! Fetches the files of an archive from a web server or a folder.

use std::path::Path;
use std::time::Duration;
use std::{fmt, fs, io};

use zipnet_core::archive::{File, Index};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::LogId;
use zipnet_facts::url::redacted;
use zipnet_link::config::ProxyChoice;
use zipnet_reader::layout::{FileSize, INDEX, PARTIAL, SEALED, file_name, parse_index};
use zipnet_reader::{FetchError, Limits};

use crate::http::{Client, answer, read_limited, retry_after};

/// How long a server may send nothing.
const SILENCE: Duration = Duration::from_secs(30);

/// An archive to read from. Its methods block, and their errors are sentences.
///
/// It only fetches whole files, because a request for one round would reveal interest in it.
pub struct Source {
    location: String,
    /// `None` for a folder.
    client: Option<Client>,
}

impl Source {
    /// The archive at an `http://` or `https://` URL, which is fetched as the reader has chosen, or else in a folder.
    #[must_use]
    pub fn new(location: &str, proxy: &ProxyChoice) -> Self {
        let is_http = |scheme: &str| ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
        let is_url = location.split_once("://").is_some_and(|(scheme, _)| is_http(scheme));
        let client = is_url.then(|| {
            Client::new("zipnet", None, false, Limits::patient(0).time)
                .silence(SILENCE)
                .through(proxy.clone())
        });
        Self { location: location.to_owned(), client }
    }

    /// The archive in a folder.
    #[must_use]
    pub fn folder(path: &Path) -> Self {
        Self { location: path.to_string_lossy().into_owned(), client: None }
    }

    /// Fetches the index.
    ///
    /// # Errors
    /// If it is unavailable or malformed, or belongs to another instance.
    pub fn index(&self, instance: &str) -> Result<Index, String> {
        let bytes = self.get(INDEX, Index::BYTES_MAX)?.ok_or("it has no index; check the URL or path")?;
        let index = parse_index(&bytes).map_err(|flaw| format!("its index is unusable: {flaw}"))?;
        if !index.is_of(instance) {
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
                return Ok(Some(FileSize::default().parse(bytes, log, number, params)));
            }
        }
        Ok(None)
    }

    fn get(&self, name: &str, bytes_max: u64) -> Result<Option<Vec<u8>>, String> {
        match self.fetch(name, Limits::patient(bytes_max)) {
            Err(FetchError::NotFound(_)) => Ok(None),
            fetched => fetched.map(Some).map_err(|reason| format!("failed to read {name}: {reason}")),
        }
    }

    /// Fetches the file with this path below the archive's root.
    ///
    /// # Errors
    /// See [`FetchError`].
    pub fn fetch(&self, name: &str, limits: Limits) -> Result<Vec<u8>, FetchError> {
        let bytes_max = limits.bytes;
        let advice = if name == INDEX { "; check the URL or path" } else { "" };
        let not_found = |cause: &str| FetchError::NotFound(format!("{cause}{advice}"));
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => not_found("no such file"),
            io::ErrorKind::FileTooLarge => FetchError::TooLarge(bytes_max),
            _ => FetchError::Unavailable { cause: error.to_string(), retry_after: None },
        };
        let Some(client) = &self.client else {
            let file = fs::File::open(Path::new(&self.location).join(name));
            return file.and_then(|file| read_limited(file, bytes_max)).map_err(failed);
        };
        let (base, query) =
            self.location.split_at(self.location.find(['?', '#']).unwrap_or(self.location.len()));
        let url = format!("{}/{name}{query}", base.trim_end_matches('/'));
        let response = client.get_within(&url, limits.time).map_err(failed)?;
        let cause = answer(&response);
        match response.status().as_u16() {
            200 => read_limited(response.into_body().into_reader(), bytes_max).map_err(failed),
            // Object stores answer 403 for a missing file unless they allow listing.
            403 if name != INDEX => Err(not_found(&cause)),
            404 | 410 => Err(not_found(&cause)),
            _ => Err(FetchError::Unavailable { cause, retry_after: retry_after(response.headers()) }),
        }
    }
}

/// Its location, without credentials.
impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&redacted(&self.location))
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Source({self})")
    }
}
