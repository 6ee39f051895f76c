//! `zipnet deployment rotate`: replaces a node's key. The successor is added first, so that rounds never wait.

use std::path::PathBuf;

use super::add::{Newcomer, add};
use super::arguments::ChangeFlags;
use super::select;
use crate::error::{CliError, bail};
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::Step;
use crate::tool::descriptor::verify::Fingerprint;

/// Start replacing a node's key: add a successor with a new key, and leave the old node for you to remove later.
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
    /// For a member that has lost its secret: remove its old key now, and admit the new one as pending, which does
    /// not count for the floor yet.
    #[arg(long)]
    pending: bool,
    #[command(flatten)]
    pub(super) fingerprint: Fingerprint,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

/// Returns a client's last step. The planner cannot know it, because the description does not link a member's keys.
pub(crate) fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<Option<Step>, CliError> {
    let old = select::find(deployment, &arguments.node)?;
    let peer = old.peer.ok_or_else(|| format!("{} has no key", old.name))?;
    let is_pending = arguments.pending;
    if is_pending && old.kind != Kind::Client {
        bail!("only a client can be pending");
    }

    // The old key goes first, so that the new one can have its name.
    if is_pending {
        deployment.next.remove(peer, &deployment.name(peer));
    }
    let newcomer = Newcomer {
        address: arguments.address.as_ref(),
        requests: arguments.request.as_slice(),
        key: arguments.key.as_ref(),
        is_pending,
        id: None,
    };
    add(deployment, old.kind, Some(peer), &newcomer)?;
    if is_pending && deployment.next.kind_of(peer).is_some() {
        bail!("that request has the old key, and a successor needs a new one");
    }
    Ok((old.kind == Kind::Client && !is_pending).then_some(Step::Remove(peer)))
}
