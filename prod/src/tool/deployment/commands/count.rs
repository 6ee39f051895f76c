//! `zipnet deployment count`: makes pending members count for the floor of this folder's servers.

use std::path::PathBuf;

use serde_json::Value;
use zipnet_core::types::id::PeerId;

use super::arguments::ChangeFlags;
use super::select::NodeIndex;
use crate::error::{CliError, Context as _, bail};
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::install::site::Site;
use crate::tool::deployment::rules::description::file;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::node::page;
use crate::tool::words::short_ids;

/// Make pending members count for the participant floor of your own servers.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// Its name or peer id [default: those that took part in your running server's last round]
    pub(super) member: Vec<String>,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

pub(crate) async fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<(), CliError> {
    if deployment.active(Kind::Server).next().is_none() {
        bail!("only servers count members, and this folder has none");
    }
    let mut members = Vec::new();
    if !arguments.member.is_empty() {
        let index = NodeIndex::new(deployment)?;
        for name in &arguments.member {
            members.push(index.find(name)?.peer.ok_or_else(|| format!("{name} is not a member"))?);
        }
    }
    if members.is_empty() && !deployment.next.pending.is_empty() {
        members = taking_part(deployment).await.advice("to count members regardless, name them")?;
    }
    for member in members {
        deployment.next.count(member)?;
        deployment.overrides.peers.insert(member);
    }
    if !deployment.next.pending.is_empty() {
        deployment
            .report
            .note(file::NAME, &format!("still pending: {}", short_ids(&deployment.next.pending)));
    }
    Ok(())
}

/// The pending members that were in the last round. Every node has admitted them, so counting them stops no round.
async fn taking_part(deployment: &Deployment) -> Result<Vec<PeerId>, CliError> {
    let Deployment { files, next, .. } = deployment;
    let site = deployment.active(Kind::Server).find_map(|server| Site::find(files, server));
    let site = site.ok_or("no server of this folder runs here, or only root can ask it")?;
    let status: Value = page(&files.root().join(site.state), "/status").await?;
    let present = Vec::from_iter(
        next.pending.iter().copied().filter(|member| status["pending_clients"][member.to_string()] == true),
    );
    if present.is_empty() {
        bail!(
            "no pending member took part in the last round: wait until all operators have admitted one that is online"
        );
    }
    Ok(present)
}
