//! `zipnet deployment rotate`: replaces a node's key. The successor is added first, so that rounds never wait.

use clap::{ArgMatches, Command};
use zipnet_process::flags;

use super::add::{add, address_argument, request_flag};
use super::arguments::{key_flag, node_argument, subcommand};
use super::select;
use crate::error::{CliError, bail};
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::Step;

pub(crate) fn command() -> Command {
    subcommand(
        "rotate",
        "Start replacing a node's key: add a successor with a new key, and leave the old node for you \
         to remove later",
    )
    .after_help("A server's request that is signed with a new key replaces the old server's operator.")
    .arg(node_argument())
    .arg(address_argument(
        "The successor's address as HOST:PORT. Both run for a while, so it must be a new one",
    ))
    .arg(key_flag())
    .arg(request_flag())
    .arg(flags::switch("pending").help(
        "For a member that has lost its secret: remove its old key now, and admit the new one as pending, which \
         does not count for the floor yet",
    ))
}

/// Returns a client's last step. The planner cannot know it, because the description does not link a member's keys.
pub(crate) fn run(deployment: &mut Deployment, matches: &ArgMatches) -> Result<Option<Step>, CliError> {
    let old = select::find(deployment, matches.get_one::<String>("node").expect("clap requires it"))?;
    let peer = old.peer.ok_or_else(|| format!("{} has no key", old.name))?;
    let is_pending = matches.get_flag("pending");
    if is_pending && old.kind != Kind::Client {
        bail!("only a client can be pending");
    }

    // The old key goes first, so that the new one can have its name.
    if is_pending {
        deployment.next.remove(peer, &deployment.name(peer));
    }
    add(deployment, old.kind, Some(peer), matches)?;
    if is_pending && deployment.next.kind_of(peer).is_some() {
        bail!("that request has the old key, and a successor needs a new one");
    }
    Ok((old.kind == Kind::Client && !is_pending).then_some(Step::Remove(peer)))
}
