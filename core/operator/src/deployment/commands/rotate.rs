//! `zipnet deployment rotate`: replaces a node's key. A node's successor is added first, so that rounds never wait.

use std::path::PathBuf;

use super::add::{Newcomer, add};
use super::arguments::ChangeFlags;
use super::select;
use crate::deployment::files::folder::Deployment;
use crate::deployment::rules::node::Kind;
use crate::descriptor::Fingerprint;
use crate::error::{CliError, bail};

/// Replace a member's key, or start replacing a node's by adding a successor with a new one.
#[derive(clap::Args)]
#[command(
    after_help = "A server's request that is signed with a new key replaces the old server's operator."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// Name of the node, its folder or its member, such as server-3, or at least six digits of its peer id.
    node: String,
    /// The successor's address as HOST:PORT. Both run for a while, so it must be a new one.
    address: Option<String>,
    /// The operator's offline key [default: one in FOLDER/offline]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// What zipnet deployment request has written for a node that keeps its own secret.
    #[arg(long, value_name = "FILE", conflicts_with = "address")]
    request: Option<PathBuf>,

    #[command(flatten)]
    pub(super) fingerprint: Fingerprint,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

pub(crate) fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<(), CliError> {
    let old = select::find(deployment, &arguments.node)?;
    let peer = old.peer.ok_or_else(|| format!("{} has no key", old.name))?;
    let is_member = old.kind == Kind::Client;
    let counts = !deployment.next.pending.contains(&peer) || deployment.newcomers.accepted.contains(&peer);

    // The old key goes first, so that the new one can have its name.
    if is_member {
        deployment.next.remove(peer, &deployment.name(peer));
    }
    let newcomer = Newcomer {
        address: arguments.address.as_ref(),
        requests: arguments.request.as_slice(),
        key: arguments.key.as_ref(),
        counts,
        id: None,
    };
    add(deployment, old.kind, Some(peer), &newcomer)?;
    if is_member && deployment.next.kind_of(peer).is_some() {
        bail!("that request has the old key, and a successor needs a new one");
    }
    Ok(())
}
