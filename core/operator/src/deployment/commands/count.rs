//! `zipnet deployment count`: makes pending members count for the floor of this folder's servers at once.

use std::path::PathBuf;

use zipnet_facts::pasted;

use super::arguments::ChangeFlags;
use super::select::NodeIndex;
use crate::deployment::files::folder::Deployment;
use crate::deployment::rules::node::Kind;
use crate::error::{CliError, bail};

/// Make pending members count for the participant floor of your own servers, without waiting until they take part.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// Its name or peer id.
    #[arg(required = true)]
    member: Vec<String>,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

pub(crate) fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<(), CliError> {
    if deployment.active(Kind::Server).next().is_none() {
        bail!("only servers count members, and this folder has none");
    }
    let index = NodeIndex::new(deployment)?;
    let mut members = Vec::new();
    for name in &arguments.member {
        let member = index.find(name)?.peer.ok_or_else(|| format!("{name} is not a member"))?;
        // Another operator may have chosen the name.
        let is_known = deployment.newcomers.accepted.contains(&member) || deployment.folder(member).is_some();
        let is_id = member.to_string().starts_with(&pasted::digits(name).to_lowercase());
        if !is_known && !is_id && !deployment.host().can_ask() && deployment.next.pending.contains(&member) {
            bail!(
                "you have not accepted {name}, so use a terminal, or give the id that this member has told you"
            );
        }
        members.push(member);
    }
    for member in members {
        deployment.next.count(member)?;
        deployment.overrides.peers.insert(member);
    }
    Ok(())
}
