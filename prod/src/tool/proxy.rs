//! The proxy of the commands that dial as a client or a reader.
//!
//! Besides the account's choice, a member's folder keeps the proxy with which it last ran. The folder therefore does not
//! connect directly in another account, or under release 0.1.4, which knows only that file.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use zipnet_facts::variable::PROXY;
use zipnet_link::config::{ConfigError, ProxyChoice, ProxySettings};
use zipnet_operator::error::CliError;
use zipnet_operator::words::fill;
use zipnet_transport::addresses::homes;
use zipnet_transport::proxy::{self, COPY};

use super::memberships;

/// Chooses for a command with the flag [`ProxyFlag`]. `folder` has the key with which it dials.
pub(super) fn choose(
    flags: &BTreeMap<String, String>,
    folder: Option<&Path>,
) -> Result<ProxyChoice, CliError> {
    let refuse = |text: String| CliError::config([fill(&text, "error: ", "").trim_start_matches("error: ")]);
    let explicit = flags.get(PROXY).map(|text| text.parse()).transpose();
    let explicit =
        explicit.map_err(|mistake: ConfigError| refuse(mistake.to_string().replace(PROXY, "--proxy")))?;

    let folder = folder.map(Path::to_owned);
    let copies = copies().filter_map(|path| proxy::read(&path)).collect();
    proxy::choose_with(&ProxySettings { explicit, sources: Vec::new(), folder }, copies)
        .map_err(|mistake| refuse(mistake.to_string()))
}

/// Makes this the choice of the account, and of the member in this folder.
pub(super) fn store(choice: &ProxyChoice, folder: &Path) -> io::Result<()> {
    proxy::write(&folder.join(COPY), choice)?;
    for path in copies().filter(|path| path.exists()) {
        proxy::write(&path, choice)?;
    }
    match proxy::store(choice) {
        Err(reason) if reason.kind() == ErrorKind::Unsupported => Ok(()),
        stored => stored,
    }
}

fn copies() -> impl Iterator<Item = PathBuf> {
    memberships::folders(&homes()).map(|folder| folder.join(COPY))
}
