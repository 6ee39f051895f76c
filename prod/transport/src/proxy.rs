//! Chooses the proxy of every client and reader, and stores the choice of the user's account.
//!
//! A direct connection shows the operators a member's address. So no source is ignored in favor of another: unless the
//! choice is explicit, all that say anything must agree.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use zipnet_core::types::id::{Digest, Role};
use zipnet_facts::variable::PROXY;
use zipnet_input::Replacement;
use zipnet_link::config::{ConfigError, Proxy, ProxyChoice, ProxyProtocol, ProxySettings, ProxySource};

use crate::settings::Sources;
use crate::system;

/// The variables with which a shell sends all programs through a proxy.
pub const ALL_PROXY: [&str; 2] = ["all_proxy", "ALL_PROXY"];

/// The file with the account's choice. It is not in the folder `zipnet`, whose entries are instances.
const FILE: &str = "zipnet-proxy";

/// The file in which a member's folder keeps the proxy with which it last ran.
pub const COPY: &str = "proxy";
/// The settings of `zipnet-client`, which may share a member's folder.
const SETTINGS: &str = "node.env";
/// Tor takes the password of this user as a label, and gives streams with different labels different circuits.
const TOR_ISOLATION_USER: &str = "<torS0X>0";

/// Chooses from a client's settings, the variables of this process, and the account's stored choice.
///
/// # Errors
/// Unless the choice is explicit, if the sources disagree or one cannot be used.
pub fn choose(settings: &ProxySettings) -> Result<ProxyChoice, ConfigError> {
    choose_with(settings, Vec::new())
}

/// Like [`choose`], with the copies of a choice that the account's memberships keep.
///
/// # Errors
/// See [`choose`].
pub fn choose_with(settings: &ProxySettings, copies: Vec<ProxySource>) -> Result<ProxyChoice, ConfigError> {
    // The variable comes before the stored choices, because it is how a new password is given.
    let mut sources = settings.sources.clone();
    sources.extend(variable(PROXY));
    sources.extend(settings.folder.as_deref().into_iter().flat_map(in_folder));
    sources.extend(copies);

    // `all_proxy` is meant for all programs, so a user must be able to exempt this one.
    let is_exempt = sources.iter().any(|source| source.choice == Ok(ProxyChoice::Direct));
    if !is_exempt {
        sources.extend(ALL_PROXY.into_iter().filter_map(variable));
    }

    sources.extend(places().iter().filter_map(|path| read(path)));
    decide(settings.explicit.as_ref(), &sources).map_err(|reason| ConfigError::UnclearProxy { reason })
}

fn decide(explicit: Option<&ProxyChoice>, sources: &[ProxySource]) -> Result<ProxyChoice, String> {
    let chosen = match explicit {
        Some(choice) => choice.clone(),
        None => agreed(sources)?,
    };
    if chosen.proxy().is_none_or(|proxy| proxy.credentials.is_some()) {
        return Ok(chosen);
    }

    // A flag cannot hold a password, so that comes from the first source that has one for this proxy.
    let mut choices = sources.iter().filter_map(|source| source.choice.as_ref().ok());
    let has_credentials = |choice: &ProxyChoice| choice.proxy().is_some_and(|it| it.credentials.is_some());
    let complete = choices.find(|choice| is_same_route(choice, &chosen) && has_credentials(choice));
    Ok(complete.cloned().unwrap_or(chosen))
}

fn agreed(sources: &[ProxySource]) -> Result<ProxyChoice, String> {
    let mut first = None;
    for ProxySource { name, choice } in sources {
        let choice = choice.as_ref().map_err(|reason| format!("{name} is invalid as a proxy: {reason}"))?;
        let (first_name, first_choice) = *first.get_or_insert((name, choice));
        if !is_same_route(first_choice, choice) {
            return Err(format!("the proxy is {first_choice} in {first_name}, but {choice} in {name}"));
        }
    }
    Ok(first.map_or(ProxyChoice::Direct, |(_, choice)| choice.clone()))
}

/// Whether the choices differ at most in their credentials, which are not printed.
fn is_same_route(one: &ProxyChoice, other: &ProxyChoice) -> bool {
    one.to_string() == other.to_string()
}

/// A variable of this process, unless it is unset or empty.
#[must_use]
pub fn variable(name: &str) -> Option<ProxySource> {
    let value = std::env::var_os(name).filter(|value| !value.is_empty())?;
    Some(ProxySource::new(name, &value.to_string_lossy()))
}

/// What a member's folder says. It goes with the member's key, also to another account.
#[must_use]
pub fn in_folder(folder: &Path) -> Vec<ProxySource> {
    let (settings, copy) = (folder.join(SETTINGS), folder.join(COPY));
    let collected =
        settings.exists().then(|| Sources::collect(Role::Client, Some(settings), &BTreeMap::new()));
    let mut sources = match collected {
        None => Vec::new(),
        Some(Ok(settings)) => settings.proxy.sources,
        Some(Err(file)) => vec![ProxySource { name: file.path, choice: Err(file.reasons.join("; ")) }],
    };
    if !copy.is_dir() {
        sources.extend(read(&copy));
    }
    sources
}

/// A file with a proxy's URL, unless it does not exist. One that cannot be read never means a direct connection.
#[must_use]
pub fn read(path: &Path) -> Option<ProxySource> {
    let is_absent =
        |reason: io::Error| matches!(reason.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    if path.symlink_metadata().is_err_and(is_absent) {
        return None;
    }

    let name = path.display().to_string();
    Some(match zipnet_input::text(path, zipnet_input::FILE_BYTES_MAX) {
        Ok(text) => ProxySource::new(name, &text),
        Err(reason) => ProxySource { name, choice: Err(reason.to_string()) },
    })
}

/// Makes a file that [`read`] reads hold this proxy. For a direct connection, it deletes the file.
///
/// # Errors
/// If the file must change and cannot. The error names it.
pub fn write(path: &Path, choice: &ProxyChoice) -> io::Result<()> {
    let current = read(path).map_or(Ok(ProxyChoice::Direct), |source| source.choice);
    if current.as_ref() == Ok(choice) {
        return Ok(());
    }

    let written = match choice {
        ProxyChoice::Direct => std::fs::remove_file(path),
        ProxyChoice::Through(_) => path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| {
            Replacement::of(path).private().write(format!("{}\n", choice.danger_text()).as_bytes())
        }),
    };
    written.map_err(|reason| io::Error::new(reason.kind(), format!("{}: {reason}", path.display())))
}

/// Stores the choice for all of the account's programs.
///
/// # Errors
/// If no place can be written, or one keeps another choice. The kind is `Unsupported` if the account has no place.
pub fn store(choice: &ProxyChoice) -> io::Result<()> {
    let mut stored = Err(io::Error::new(ErrorKind::Unsupported, "neither HOME nor XDG_STATE_HOME is set"));
    for path in places() {
        // Every place that is in use must agree. A later one is otherwise only for a read-only home folder.
        if read(&path).is_some() {
            write(&path, choice)?;
            stored = Ok(());
        } else if stored.is_err() {
            stored = write(&path, choice);
        }
    }
    if *choice == ProxyChoice::Direct { Ok(()) } else { stored }
}

/// The home folder comes first, because another shell or a service may lack `XDG_STATE_HOME`.
fn places() -> Vec<PathBuf> {
    let folder = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let in_home = folder("HOME").map(|home| home.join(".local/state"));
    in_home.into_iter().chain(folder("XDG_STATE_HOME")).map(|folder| folder.join(FILE)).collect()
}

/// A random label for all streams of one client or reader, with which Tor keeps them apart from other programs'.
#[derive(Clone)]
pub(crate) struct Isolation(String);

impl Isolation {
    pub(crate) fn draw() -> Self {
        Self(Digest(system::random()).to_string())
    }

    pub(crate) fn label(&self) -> &str {
        &self.0
    }

    /// A SOCKS proxy without credentials, with the label in their place.
    pub(crate) fn apply(&self, proxy: &Proxy) -> Option<Proxy> {
        if proxy.protocol != ProxyProtocol::Socks5 || proxy.credentials.is_some() {
            return None;
        }
        Some(Proxy { credentials: Some((TOR_ISOLATION_USER.to_owned(), self.0.clone())), ..proxy.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOR: &str = "socks5://127.0.0.1:9050";
    const OFFICE: &str = "http://proxy.example:3128";
    const LOGIN: &str = "http://me:old@proxy.example:3128";

    fn decided(explicit: Option<&str>, texts: &[&str]) -> Result<String, String> {
        let explicit = explicit.map(|text| text.parse().unwrap());
        let sources =
            Vec::from_iter(texts.iter().zip(["a", "b"]).map(|(text, name)| ProxySource::new(name, text)));
        decide(explicit.as_ref(), &sources).map(|choice| choice.danger_text())
    }

    #[test]
    fn sources_that_agree_or_an_explicit_choice_decide() {
        let renewed = "http://me:new@proxy.example:3128";
        for (explicit, sources, chosen) in [
            (None, &[][..], "none"),
            (None, &[TOR, "socks5h://localhost:9050/"], TOR),
            (None, &[OFFICE, LOGIN], LOGIN),
            (None, &[renewed, LOGIN], renewed),
            (Some(OFFICE), &[TOR, LOGIN], LOGIN),
            (Some(TOR), &[LOGIN, "socks4://a:1"], TOR),
            (Some("none"), &[TOR], "none"),
        ] {
            assert_eq!(decided(explicit, sources).as_deref(), Ok(chosen), "{explicit:?} {sources:?}");
        }
    }

    #[test]
    fn no_source_is_ignored() {
        assert_eq!(decided(None, &[LOGIN, TOR]), Err(format!("the proxy is {OFFICE} in a, but {TOR} in b")));
        assert_eq!(decided(None, &["none", TOR]), Err(format!("the proxy is none in a, but {TOR} in b")));
        let error = decided(None, &[TOR, "socks4://me:secret@a:1"]).unwrap_err();
        assert!(error.starts_with("b is invalid") && !error.contains("secret"), "{error}");
    }
}
