//! `zipnet descriptor keygen`: creates an operator's offline key.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::error::{CliError, Outcome};
use crate::secret::{fresh_secret, identity};
use crate::system::Host;
use zipnet_core::crypto::key::Identity;

/// Generate an operator's offline key, write it to a new file, and print its public key.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Key file to create; it must not exist.
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

pub(super) fn run(host: &Host, arguments: &Arguments) -> Outcome {
    let path = &arguments.to;
    host.to_stdout(&format!("{}\n", new_key(host, path)?.peer()));
    host.to_stderr(&format!(
        "wrote {}: keep it offline, and never use it as a node's secret",
        path.display()
    ));
    Ok(0)
}

/// Writes a random secret to a new file that only its owner can read, and returns its identity.
fn new_key(host: &Host, path: &Path) -> Result<Identity, CliError> {
    let secret = fresh_secret(host);
    host.create_secret(path, secret.as_bytes()).map_err(|reason| match reason.kind() {
        ErrorKind::AlreadyExists => {
            format!("{} exists, and a key is never overwritten", path.display()).into()
        }
        _ => CliError::from(reason).context(format!("failed to write {}", path.display())),
    })?;
    Ok(identity(&secret).expect("a fresh secret has 64 hexadecimal digits"))
}
