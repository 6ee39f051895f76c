//! `zipnet deployment move`: gives a node another address.

use std::path::PathBuf;

use super::arguments::ChangeFlags;
use super::select;
use crate::deployment::files::folder::Deployment;
use crate::deployment::rules::error::Error;
use crate::deployment::rules::node;
use crate::error::CliError;

/// Give a server, aggregator or relay another address, and print the remaining steps.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// Name of the node, its folder or its member, such as server-3, or at least six digits of its peer id.
    node: String,
    /// Its new address as HOST:PORT.
    address: String,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

pub(crate) fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<(), CliError> {
    let peer = select::find(deployment, &arguments.node)?.peer.ok_or(Error::NoAddress)?;
    Ok(deployment.next.relocate(peer, &node::address(&arguments.address)?)?)
}
